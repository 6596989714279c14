// SPDX-License-Identifier: MIT
/* A replicated log at a replica: runs the program's state for the callbacks of addon/log.c, each of
 * which waits for an answer: an object with a `code`, or a string as the reply with the code 0. */
import { types } from "node:util";
import { addon } from "./addon.cjs";
import { Shards, Transactions, checkBackups, checkOptions, toBytes } from "./arguments.js";
import { MeshError, Refused, STATUS, Stop, checkCode, printError } from "./errors.js";

export const LOG_OPTIONS = [
    "state",
    "log",
    "dataDir",
    "program",
    "version",
    "announcedVersion",
    "replace",
    "restore",
    "restoreAsCopy",
    "restoreOtherLog",
    "backups",
    "clients",
    "leases",
    "stopOnDivergence",
];

const LATER = -1000; // ZMQNET_LATER
export const CANNOT_APPLY = -1001; // ZMQNET_CANNOT_APPLY
export const ENTRY_MAX = 1 << 20; // ZMQNET_ENTRY_MAX
const SHARD_NUMBERS = 1024; // as in addon/handle.h
const CAUSES_MAX = 16; // a chain of `cause` may be a circle
const DONE = { code: 0 };
const FAILED = { code: -1 };

const usedStates = new WeakSet();

const isPromise = (value) => typeof value?.then === "function";

/* Whether it is within the limit for certain: a character takes at most three bytes of UTF-8. */
const isShortReply = (result) =>
    result === undefined || (typeof result === "string" && 3 * result.length <= ENTRY_MAX);

function isOutOfMemory(error) {
    if (error.code === "ERR_MEMORY_ALLOCATION_FAILED") return true;
    // V8 gives these no code.
    const said = /allocation failed|could not allocate memory|out of memory/i;
    return types.isNativeError(error) && error.name === "RangeError" && said.test(error.message);
}

/* Whether the exception may be one that other replicas do not get for the same entry. */
function isLocalFailure(error) {
    if (error instanceof Refused) return false;
    for (let i = 0; i < CAUSES_MAX && error; i++) {
        if (error instanceof Stop || typeof error.syscall === "string" || isOutOfMemory(error))
            return true;
        error = error.cause;
    }
    return false;
}

/* The method has done its work, so a result that cannot be sent is no refusal. */
function answerOf(name, result) {
    if (result === undefined) return DONE;
    try {
        return { code: 0, reply: toBytes(result, "it") };
    } catch (error) {
        if (isLocalFailure(error)) throw error;
        printError(
            `the reply of \`${name}\` is lost, and the caller gets ReplyLost: ${error.message}`,
        );
        return { code: STATUS.EREPLY };
    }
}

/* The reply has to be the same at every replica, which a message or a stack is not. */
function refusalOf(name, error) {
    if (error instanceof Refused) {
        try {
            checkCode(error.code); // a subclass may have set it, or it is that of another call
            return { code: error.code, reply: Buffer.from(String(error.text)) };
        } catch (wrongCode) {
            error = wrongCode;
        }
    }
    printError(`\`${name}\` has failed:`, error);
    return { code: 1, reply: Buffer.from(typeof error?.name === "string" ? error.name : "Error") };
}

function stopAt(entry, error) {
    printError(
        `entry ${entry.index} cannot be applied, so this replica has stopped applying ` +
            "entries. Fix the following cause, and restart the replica:",
        error,
    );
    return { code: CANNOT_APPLY, reply: Buffer.from(String(error)) };
}

/* After a local failure, a client asks another replica. */
function failureOfQuery(error) {
    if (!isLocalFailure(error)) return refusalOf("query", error);
    printError("`query` has failed:", error);
    return { code: CANNOT_APPLY };
}

/* For the callbacks that only succeed or fail. */
function attempt(name, run) {
    try {
        return run();
    } catch (error) {
        printError(`\`${name}\` has failed:`, error);
        return FAILED;
    }
}

export class Log {
    /* For the addon: from 1. */
    number;
    name;
    dataDir;
    #options;
    #state;
    #methods; // of the state, or of those of the shards
    #native; // undefined once a shard is dropped
    #leadership; // an AbortController, while this replica leads

    /* `replicaName` is undefined in a managed cluster, where the library chooses the directory. */
    constructor(number, replicaName, given) {
        const options = checkOptions(given, LOG_OPTIONS);
        const { state, log = "", dataDir } = options;
        if (!state) throw new TypeError("a replicated log needs the option `state`");
        this.#methods = state instanceof Shards ? state.stateClass.prototype : state;
        for (const name of ["apply", "save", "load", "digest", "sync"])
            if (types.isAsyncFunction(this.#methods[name]))
                throw new TypeError(
                    `\`${name}\` of the state is async, but the log cannot await it. Make it ` +
                        "a plain function",
                );
        if (usedStates.has(state))
            throw new MeshError(
                "this state has been used by a replica before, so entries would be applied " +
                    "to it twice. Create a new state",
            );
        this.number = number;
        this.name = log;
        this.dataDir = dataDir;
        if (replicaName !== undefined)
            this.dataDir ??= [replicaName, log, "log"].filter(Boolean).join(".");
        this.#options = { ...options, backups: checkBackups(options.backups) };
        this.#state = state;
    }

    open(native, create) {
        this.#native = native;
        addon.openLog(native, this.number, {
            ...this.#options,
            create,
            dataDir: this.dataDir,
            backupDir: this.#options.backups?.dir,
            backupSeconds: (this.#options.backups?.every ?? 0) / 1000,
            backupsKept: this.#options.backups?.keep,
            clients: this.#options.clients ?? true,
            hasQuery: this.#methods.query !== undefined,
            hasSync: this.#methods.sync !== undefined,
            isSharded: this.#state instanceof Shards,
            ...(this.#state instanceof Transactions && this.#state.options),
        });
        if (this.#state instanceof Transactions) this.#state.runner.attach(native, this.number);
    }

    /* Once its node has started. Until then the program may try again with the same state. */
    markUsed() {
        if (!(this.#state instanceof Shards)) usedStates.add(this.#state);
    }

    /* Adds it to `logs`, a Map by number. */
    createShard({ number, count, name }, logs) {
        return attempt(this.#state.stateClass.name, () => {
            const state = new this.#state.stateClass({ number, count, name });
            const shard = new Log(this.number * SHARD_NUMBERS + number, "", { state, log: name });
            shard.#native = this.#native;
            logs.set(shard.number, shard);
            return DONE;
        });
    }

    dropShard({ hasLeft }, logs) {
        logs.delete(this.number);
        this.#native = undefined;
        return attempt("drop", () => {
            if (isPromise(this.#state.drop?.({ hasLeft })))
                throw new TypeError(
                    "`drop` returned a promise, but the log cannot await it. Finish the work " +
                        "before returning",
                );
            return DONE;
        });
    }

    get isHere() {
        return this.#native !== undefined;
    }

    apply(entry) {
        let answer;
        try {
            const result = this.#state.apply(entry);
            if (!this.#state.digest && isShortReply(result)) return result ?? "";
            answer = answerOf("apply", result);
        } catch (error) {
            if (isLocalFailure(error)) return stopAt(entry, error);
            answer = refusalOf("apply", error);
        }
        if (answer.reply?.length > ENTRY_MAX)
            printError(
                `the reply of \`apply\` is ${answer.reply.length} bytes, but the limit is 1 ` +
                    "MiB. The entry was applied, and the caller gets ReplyLost",
            );
        if (!this.#state.digest) return answer;
        try {
            return { ...answer, digest: BigInt.asUintN(64, BigInt(this.#state.digest())) };
        } catch (error) {
            return stopAt(entry, error);
        }
    }

    execute(request) {
        return this.#state.execute(request, this.#native, this.number);
    }

    rollout(job) {
        return this.#state.rollout(job, this.#native, -this.number);
    }

    nextTime(question) {
        return this.#state.nextTime(question);
    }

    wake() {
        this.#state.runner.wake();
    }

    query(query) {
        if (this.#state instanceof Transactions)
            return this.#state.query(query, this.#native, this.number);
        const { body, token, version } = query;
        try {
            const result = this.#state.query(body, { version });
            if (!isPromise(result)) return answerOf("query", result);
            this.#answerLater(token, result);
            return { code: LATER };
        } catch (error) {
            return failureOfQuery(error);
        }
    }

    async #answerLater(token, promise) {
        let answer;
        try {
            answer = answerOf("query", await promise);
        } catch (error) {
            answer = failureOfQuery(error);
        }
        if (!this.isHere) return;
        try {
            addon.answerQuery(this.#native, this.number, token, answer.code, answer.reply);
        } catch (error) {
            if (error.status !== STATUS.ECLOSED) throw error;
        }
    }

    save(version) {
        const save = () => toBytes(this.#state.save({ version }), "the result of `save`");
        return attempt("save", () => ({ code: 0, reply: save() }));
    }

    load({ saved, ...snapshot }) {
        return attempt("load", () => {
            if (isPromise(this.#state.load(saved, snapshot)))
                throw new TypeError(
                    "`load` returned a promise, but the log cannot await it. Finish the work " +
                        "before returning",
                );
            return DONE;
        });
    }

    sync() {
        return attempt("sync", () => {
            const position = this.#state.sync();
            if (position === undefined) return DONE;
            const { logId, index } = position;
            if (!/^[0-9a-f]{16}$/.test(logId) || !Number.isSafeInteger(index) || index < 0)
                throw new TypeError(
                    "`sync` must return the `logId` and `index` of the last applied entry, " +
                        "or undefined if there is none",
                );
            return { code: 0, logId: BigInt(`0x${logId}`), index };
        });
    }

    /* Returns what listeners get; undefined for the term 0, with which a leadership ends. */
    changeLeadership(term) {
        this.#leadership?.abort();
        this.#leadership = term === 0 ? undefined : new AbortController();
        return this.#leadership && { log: this.name, term, signal: this.#leadership.signal };
    }
}
