// SPDX-License-Identifier: MIT
/*
 * Runs the calls of a service as transactions: docs/reference/service-protocol.md. Each public
 * method returns { code, reply }, where the code of a result is 0. The service core stands between
 * the log and this file. It stores the outcomes of idempotency keys, and fires the timers.
 */
import { types } from "node:util";
import { AUTHORITIES, isKey, ownOptions } from "../arguments.js";
import { CODE_FAILED, MeshError, Refused, STATUS } from "../errors.js";
import { CANNOT_APPLY } from "../log.js";
import * as admin from "./admin.js";
import { Catalog } from "./catalog.js";
import { abandonContext, withContext } from "./context.js";
import { BLOCKING_MS_MAX, Quarantine, TimeoutError, runCall, runWithin } from "./deadline.js";
import { storedArguments } from "./deferred.js";
import { REVISION, SCHEMA, VALUE_BYTES_MAX } from "./layout.js";
import { NotYet } from "./rows.js";
import { IMPORTING, isSame, merge, readSchema } from "./schema.js";
import { Call } from "./state.js";
import { WriteFailed } from "./store.js";
import { Mismatch, UnknownField, isA, isPlainObject, rawMember, textOf } from "./values.js";
import { findInexactInteger, halfPair, isUnicode, writeArguments, writeResult } from "./values.js";
import { canonicalJson } from "./values.js";

export const MALFORMED = 400;
export const NOT_YET = 501; // the caller tries again
/* The statuses of a command that the library has failed. */
export const ABORTED = [STATUS.ENOSPACE, STATUS.EABORTED];

export const SCHEMA_QUERY = '{"schema":null}';
const QUERY_MEMBERS = ["call", "args", "optional", "version", "since"];
const COMMAND_MEMBERS = [...QUERY_MEMBERS, "key", "task"];
const FORM = {
    code: MALFORMED,
    reply: 'a call is JSON of the form {"call": "name", "args": {...}}',
};
const REQUEST_FORM = {
    code: MALFORMED,
    reply: 'the request of an operator is JSON of the form {"admin": "name", ...}',
};
const REPEAT = { code: 0, reply: "" }; // which the core replaces with the first outcome
const RUN_MS_MIN = 100; // a command that has waited for most of its timeout still gets this long
const ANSWER_MS = 300; // at most this much of a timeout is reserved for reporting an interruption
const NAME_CHARACTERS_MAX = 100;
const TEXT_CHARACTERS_MAX = 1000;
const REMEDY = "Split the work into smaller calls, or raise `runTimeout` of open()";

const utf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/* Returns the message, and an integer of it that is too long for a number, if there is one. */
function parse(body) {
    try {
        const text = typeof body === "string" ? body : utf8.decode(body);
        return [JSON.parse(text), findInexactInteger(text)];
    } catch {
        return [];
    }
}

const isVersion = (value = 0) => Number.isInteger(value) && 0 <= value && value < 2 ** 32;

const isCall = (message, members) =>
    isPlainObject(message) &&
    typeof message.call === "string" &&
    (message.args === undefined || isPlainObject(message.args)) &&
    (message.optional === undefined || Array.isArray(message.optional)) &&
    isVersion(message.version) &&
    isVersion(message.since) &&
    Object.keys(message).every((name) => members.includes(name));

const success = (json) => ({ code: 0, reply: JSON.stringify(json ?? null) });

/* Undefined if the error is a failure. That includes a Refused with a code that is reserved. */
function refusalOf(error) {
    const isRefusal = isA(error, Refused) && Number.isInteger(error.code);
    if (!isRefusal || error.code < 1 || error.code >= CODE_FAILED) return undefined;
    return { code: error.code, reply: String(error.text) };
}

/* The reply to SCHEMA_QUERY. The fields keep their text, which may have large integers. */
function describeSchema(store) {
    const text = store.get(SCHEMA);
    if (text === undefined) return "null";
    const { format, version, declared, import: unfinished } = JSON.parse(text);
    const { indexes, members } = store.ask({ admin: "manifest" });
    const rest = JSON.stringify({ declared, import: unfinished, indexes, members }).slice(1);
    return `{"format":${format},"version":${version},"fields":${rawMember(text, "fields")},${rest}`;
}

/* Runs one call at a time. onFailure(name, error) gets each unexpected exception. Without
 * `runTimeout`, no command, query or timer is interrupted. */
export class Executor {
    /* Of the schema, as the last call saw it. */
    revision;
    /* An import has begun here, and the replica has not read that in the stored schema yet. */
    expectsImport = false;
    /* Gets a sentence when an import begins, and when it finishes. */
    onImport = () => {};
    /* Only a sandbox takes an older export, because it can migrate it before any call runs. */
    importsOlder = false;
    quarantine; // undefined without a `runTimeout`
    #onFailure;
    #runTimeout;
    #call; // while its method runs
    #catalog;
    #whyNotYet; // undefined if the stored schema has all the fields of this release
    #warnedBytes = new Map();

    constructor(definition, onFailure, runTimeout = undefined) {
        this.definition = definition;
        this.#onFailure = onFailure;
        this.#runTimeout = runTimeout;
        this.quarantine = runTimeout && new Quarantine(runTimeout);
        this.#whyNotYet = `${definition.name} is starting`;
    }

    /* The `stamp` has the body as a Buffer or a string, its authority, and the timeUs, term and
     * index of the transaction. Its timeoutMs is the time for which the caller still waits. */
    execute(stamp, store) {
        const { body, authority } = stamp;
        if (authority === AUTHORITIES.timer) return this.#fire(String(body), store, stamp);
        const [message, rounded] = parse(body);
        if (authority === AUTHORITIES.operator)
            return admin.isRequest(message)
                ? this.#attempt("the request", true, () => this.#administer(message, store, stamp))
                : REQUEST_FORM;
        if (!isCall(message, COMMAND_MEMBERS)) return FORM;
        return this.#limited(message.call, body, stamp, () =>
            this.#command(message, rounded, store, stamp),
        );
    }

    /* Returns CANNOT_APPLY for a query that another replica can answer. */
    query({ body, authority }, store) {
        const [message, rounded] = parse(body);
        if (message?.schema === null && Object.keys(message).length === 1)
            return { code: 0, reply: describeSchema(store) };
        if (authority === AUTHORITIES.operator) {
            const answer = () => success(admin.answer(message, store, this.definition));
            if (!admin.isRequest(message)) return REQUEST_FORM;
            return this.#attempt("the request", false, answer);
        }
        if (!isCall(message, QUERY_MEMBERS)) return FORM;
        return this.#limited(message.call, body, undefined, () => {
            const { call: name } = message;
            if (this.definition.queries.has(name)) this.#enter(message, store);
            const catalog = this.#currentCatalog(store);
            const isElsewhere = () =>
                catalog.announcements.some(({ queries }) => queries?.includes(name));
            if (!this.definition.queries.has(name) && isElsewhere())
                throw new NotYet(`another replica has the query ${name}`);
            const query = this.#prepare(message, rounded, this.definition.queries);
            return {
                code: 0,
                reply: this.#run(query, new Call(this.definition, store, catalog, false)),
            };
        });
    }

    /* The next run of a command with a cron expression, as addon/core.h wants it. */
    nextTime({ number, afterUs }) {
        const { functions, periodic } = this.definition;
        const reply = Buffer.alloc(8);
        reply.writeBigUInt64LE(periodic.get(functions[number].name).schedule.nextUs(afterUs));
        return { code: 0, reply };
    }

    /* Runs a caller's command or query within its time. A query has no `stamp`. The limit includes
     * the handling of an exception, whose getters are also code of the program. */
    #limited(name, body, stamp, run) {
        const [isCommand, limitMs] = [stamp !== undefined, this.#runTimeout];
        const attempt = () => this.#attempt(name, isCommand, run);
        if (!limitMs) return attempt();
        const leftMs = stamp?.timeoutMs ?? Infinity;
        const callerMs = Math.max(RUN_MS_MIN, leftMs - Math.min(ANSWER_MS, leftMs / 4));
        const ms = Math.min(limitMs, callerMs);
        if (!isCommand && this.quarantine.has(body)) return this.#quarantined(name);
        const outcome = runCall(ms, limitMs, attempt);
        if (!isCommand) this.quarantine.record(name, body, outcome === undefined);
        return outcome ?? this.#interrupted(name, isCommand, ms);
    }

    #quarantined(name) {
        const reply =
            `${name} has failed: it was interrupted twice in a row with these arguments, so this ` +
            `replica does not run it for ${this.quarantine.ms / 1000} s. ${REMEDY}`;
        return { code: CODE_FAILED, reply };
    }

    #interrupted(name, isCommand, ms) {
        abandonContext();
        this.#call?.end();
        this.#call = undefined;
        const why =
            ms < this.#runTimeout
                ? `it was interrupted at its deadline, after ${(ms / 1000).toFixed(1)} s. ` +
                  "To give it longer, raise the `timeout` of the call"
                : `it was interrupted after ${ms / 1000} s, the service's limit. ${REMEDY}`;
        return this.#failure(name, isCommand, new TimeoutError(why), why);
    }

    #attempt(name, isCommand, run) {
        try {
            return run();
        } catch (error) {
            if (isA(error, NotYet))
                return { code: isCommand ? NOT_YET : CANNOT_APPLY, reply: error.message };
            if (isA(error, WriteFailed)) return { code: error.status, reply: "" };
            return refusalOf(error) ?? this.#failure(name, isCommand, error);
        }
    }

    #failure(name, isCommand, error, why = textOf(error)) {
        this.#onFailure(name, error);
        const text = `${name} has failed${isCommand ? ", and nothing was changed" : ""}: ${why}`;
        return { code: CODE_FAILED, reply: text.slice(0, TEXT_CHARACTERS_MAX) };
    }

    /* ---- calls ---- */

    #enter(message, store) {
        const { call: name, version = 0, since = 0 } = ownOptions(message);
        const code = store.enter(name, version, since);
        if (code === 0) return;
        if (code !== NOT_YET)
            throw new Refused(
                code,
                `${name} is internal, so only the timers and tasks of the service can call it`,
            );
        const { version: ownVersion, since: changes } = this.definition;
        const changed = changes.get(name) ?? 0;
        throw new Refused(
            code,
            changed > version
                ? `the meaning of ${name} has changed in version ${changed}, but the call has ` +
                      `version ${version || 1}. Upgrade the caller`
                : `the caller means ${name} as it is since version ${since}, but the data has ` +
                      `version ${ownVersion}. Try again when the service has been upgraded`,
        );
    }

    #command(message, rounded, store, stamp) {
        const { call: name, args = {}, key, task = "" } = ownOptions(message);
        if (this.definition.commands.has(name)) this.#enter(message, store);
        if (key !== undefined && !isKey(key))
            throw new Refused(
                MALFORMED,
                "a key must be a string of 1 to 255 characters, without half of a surrogate pair",
            );
        if (key && task !== "" && !isKey(task))
            throw new Refused(MALFORMED, "`task` must be a string of at most 255 characters");
        if (key !== undefined) this.#checkValues(name, args, rounded);
        // A repeat gets its outcome even if this release would no longer accept the call.
        if (key && store.isRepeat(key, task, canonicalJson([name, args]), false)) return REPEAT;
        const call = new Call(this.definition, store, this.#currentCatalog(store), true);
        const command = this.#prepare(message, rounded, this.definition.commands);
        if (key && store.isRepeat(key, task, "", true)) return REPEAT;
        return { code: 0, reply: this.#run(command, call, stamp) };
    }

    #checkValues(name, args, rounded) {
        if (rounded)
            throw new Refused(
                MALFORMED,
                `${name} would get a rounded value for ${rounded.slice(0, NAME_CHARACTERS_MAX)}. ` +
                    "Send that integer as a string",
            );
        try {
            writeArguments(args);
        } catch (error) {
            throw new Refused(MALFORMED, error.message);
        }
    }

    /* Returns a function of the state that runs the method with its arguments. */
    #prepare({ call: name, args = {} }, rounded, methods) {
        const { name: service, commands, queries } = this.definition;
        const method = methods.get(name);
        if (!method) {
            const shown = JSON.stringify(name.slice(0, NAME_CHARACTERS_MAX));
            if (commands.has(name))
                throw new Refused(
                    MALFORMED,
                    `${name} is a command. Send it with \`zmqnet send --ordered\``,
                );
            if (queries.has(name))
                throw new Refused(MALFORMED, `${name} is a query. Send it with \`zmqnet query\``);
            if (methods === queries)
                throw new Refused(
                    NOT_YET,
                    `no running release of ${service} has the query ${shown}`,
                );
            throw new Refused(
                NOT_YET,
                `the leader runs a release of ${service} that has no command ${shown}. If you ` +
                    "are deploying it, try again when the leader has been restarted",
            );
        }
        this.#checkValues(name, args, rounded);
        try {
            const checked = this.definition.checkArguments(name, args);
            return (state) => method.call(state, checked);
        } catch (error) {
            if (!isA(error, Mismatch)) throw error;
            throw new Refused(isA(error, UnknownField) ? NOT_YET : MALFORMED, error.message);
        }
    }

    /* A query has no `stamp`. */
    #run(method, call, stamp = undefined) {
        this.#call = call;
        try {
            const result = withContext(call, stamp, () => method(call.state));
            // A promise is refused below, and its rejection must not end the process.
            if (types.isPromise(result)) result.catch(() => {});
            const reply = writeResult(result);
            if (
                stamp &&
                3 * reply.length > VALUE_BYTES_MAX &&
                Buffer.byteLength(reply) > VALUE_BYTES_MAX
            )
                throw new Mismatch(
                    `has ${Buffer.byteLength(reply)} bytes, but the limit is 1 MiB`,
                ).at("the result");
            if (stamp) call.commit(this.#warnedBytes);
            return reply;
        } catch (error) {
            if (isUnicode(refusalOf(error)?.reply ?? "")) throw error;
            throw halfPair().at("the text of the refusal");
        } finally {
            call.end();
            this.#call = undefined;
        }
    }

    #administer(request, store, stamp) {
        const catalog = this.#storedCatalog(store);
        const { definition, importsOlder } = this;
        if (!catalog || catalog.schema.version > definition.version)
            throw new NotYet(this.#whyNotYet);
        const target = { definition, catalog, importsOlder };
        const result = admin.perform(request, store, target, stamp.timeUs);
        if (request.admin !== "import")
            this.expectsImport = request.admin === "begin_import" && Boolean(result);
        if (request.admin === "begin_import" && result)
            this.onImport("an operator has begun an import. No calls run until it has finished");
        if (request.admin === "finish_import") this.onImport("an operator has finished an import");
        return success(result);
    }

    /* Runs the stored call of a timer or a periodic command. */
    #fire(body, store, stamp) {
        const { definition } = this;
        const { call: name } = JSON.parse(body);
        return this.#attempt(name, true, () => {
            const call = new Call(definition, store, this.#currentCatalog(store), true);
            const command = (state) =>
                definition.commands.get(name).call(state, storedArguments(definition, body));
            const run = () => this.#run(command, call, stamp);
            try {
                // An interruption skips the cleanup of #run(), so the context and call end here.
                if (!this.#runTimeout) run();
                else withContext(call, stamp, () => runWithin(BLOCKING_MS_MAX, run));
                return success(null);
            } catch (error) {
                throw isA(error, Mismatch) && error.isOfStored ? new NotYet(error.message) : error;
            } finally {
                call.end();
            }
        });
    }

    /* ---- the stored schema ---- */

    /* Throws NotYet unless the program's code may run on this state. The core has already checked
     * the version and the indexes. */
    #currentCatalog(store) {
        const catalog = this.#storedCatalog(store);
        if (catalog?.schema.import) throw new NotYet(IMPORTING);
        if (this.#whyNotYet) throw new NotYet(this.#whyNotYet);
        return catalog;
    }

    /* Undefined if no schema is stored. */
    #storedCatalog(store) {
        const revision = store.get(REVISION);
        if (revision === this.revision) return this.#catalog;
        this.#catalog = this.revision = undefined; // in case the call is interrupted
        this.#whyNotYet = `this release of ${this.definition.name} is starting`;
        const schema = readSchema(store);
        if (schema) this.#catalog = new Catalog(schema, store.ask({ admin: "manifest" }));
        try {
            const hasVersion = schema?.version === this.definition.version;
            if (hasVersion && isSame(schema.fields, merge(this.definition, schema)))
                this.#whyNotYet = undefined;
        } catch (error) {
            if (!(error instanceof MeshError)) throw error;
            this.#whyNotYet = error.message;
        }
        this.revision = revision;
        return this.#catalog;
    }
}
