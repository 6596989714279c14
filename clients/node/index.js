// SPDX-License-Identifier: MIT
/*
 * Clients and replicas of a zmqnet mesh. The library has a thread of its own for each, which never
 * waits for JavaScript: results and messages wait in queues, each with a pipe that wakes the event
 * loop.
 */
import { existsSync } from "node:fs";
import { Socket } from "node:net";
import { dirname, join } from "node:path";
import { types } from "node:util";
import {
    bytesAt,
    dup,
    functions,
    httpFunctions,
    read,
    reloadFile,
    sized,
    textAt,
} from "./library.js";
import { Log } from "./log.js";
import {
    CLOSED,
    MeshError,
    answered,
    failure,
    readReceipt,
    readResult,
    refusalOf,
    ticketOf,
    toBytes,
} from "./results.js";

export {
    MeshError,
    NeverSent,
    NoLeader,
    NoQuorum,
    Refused,
    ReplyLost,
    Unknown,
} from "./results.js";

// enum zmqnet_queue
const MESSAGES = 0;
const RESULTS = 1;
// enum zmqnet_item_kind
const MESSAGE = 1;
const RECEIPT = 3;
// struct zmqnet_item: int kind, int status, arg, data
const ITEM_BYTES = 24;
const ITEMS_MAX = 64;
// enum zmqnet_level, and more than all
const INFO = 1;
const NOTHING = 4;
const QUORUMS = { all: 0, majority: -1 };
const GRACE_MS = 1000;
const TIMEOUT_MAX_MS = 300000;

const TEXT = [(value) => typeof value === "string", "a string"];
const FLAG = [(value) => typeof value === "boolean", "true or false"];
const ARGUMENTS = {
    name: TEXT,
    via: TEXT,
    key: TEXT,
    dataDir: TEXT,
    log: TEXT,
    http: TEXT,
    httpToken: TEXT,
    help: TEXT,
    idempotent: FLAG,
    waitAll: FLAG,
    timeout: [
        (value) => Number.isInteger(value) && value > 0 && value <= TIMEOUT_MAX_MS,
        `a whole number of milliseconds, 1 to ${TIMEOUT_MAX_MS}`,
    ],
    retry: [
        (value) => !value || (value instanceof MeshError && value.receipt?.ticket !== undefined),
        "the Unknown of an append",
    ],
    quorum: [
        (value) =>
            Object.hasOwn(QUORUMS, value) ||
            (Number.isInteger(value) && value > 0 && value < 2 ** 31),
        '"all", "majority" or a number of replicas',
    ],
    state: [
        (value) => ["apply", "save", "load"].every((name) => typeof value?.[name] === "function"),
        "an object with the functions `apply`, `save` and `load`, such as `new State()`",
    ],
};

/* koffi aborts the process when a field of a structure gets a value of another type. An argument
 * may be undefined. */
function check(values) {
    for (const [name, value] of Object.entries(values)) {
        const [isRight, what] = ARGUMENTS[name];
        if (value !== undefined && !isRight(value))
            throw new TypeError(`\`${name}\` has to be ${what}`);
    }
}

/* Returns the options of a call, which has those of `names`. One that is misspelt would do
 * nothing. */
function checked(options = {}, ...names) {
    if (typeof options !== "object" || options === null)
        throw new TypeError(`the options have to be an object: { ${names.join(", ")} }`);
    for (const name of Object.keys(options))
        if (!names.includes(name))
            throw new TypeError(`\`${name}\` is no option here; there are ${names.join(", ")}`);
    check(Object.fromEntries(names.map((name) => [name, options[name]])));
    return options;
}

const usedStates = new WeakSet();

function checkState(state) {
    for (const name of ["apply", "save", "load", "query"])
        if (types.isAsyncFunction(state[name]))
            throw new TypeError(
                `\`${name}\` of the state is async, and the log awaits nothing: ` +
                    "make it a plain function",
            );
    if (usedStates.has(state))
        throw new MeshError(
            "the state has been used, and would get its entries twice: make a new state",
        );
}

function open(peersPath, name, via, key, dataDir = null) {
    const peers = [null];
    const node = [null];
    const diag = {};
    const beside = join(dirname(peersPath), "keys", `${name ?? "client"}.key`);
    const options = sized("zmqnet_options", {
        name,
        via,
        key: key ?? (existsSync(beside) ? beside : null),
        queued: true,
        log_level: name ? INFO : NOTHING,
        ...(name && !key ? reloadFile(peersPath) : {}),
    });
    let status = functions.peers_load(peersPath, peers, diag, 1, null);
    if (status === 0) status = functions.raft_open_node(node, peers[0], options, dataDir, diag);
    functions.peers_free(peers);
    if (status !== 0) throw new MeshError(diag.text || functions.error_text(status), status);
    return node[0];
}

/* Calls `each` with the members of a struct zmqnet_item, whose data is freed afterwards. */
function consume(item, each) {
    try {
        each(
            item.readInt32LE(0),
            item.readInt32LE(4),
            item.readBigUInt64LE(8),
            item.readBigUInt64LE(16),
        );
    } finally {
        functions.item_free(item);
    }
}

/* Calls `each` for all that comes into a queue. */
function watch(node, queue, each) {
    const items = Buffer.alloc(ITEMS_MAX * ITEM_BYTES);
    const pipe = new Socket({
        fd: dup(functions.queue_fd(node, queue)),
        readable: true,
        writable: false,
    });
    const takeAll = () => {
        let n;
        while (!pipe.destroyed && (n = functions.take(node, queue, items, ITEMS_MAX, 0)) > 0)
            for (let at = 0; at < n * ITEM_BYTES; at += ITEM_BYTES)
                consume(items.subarray(at, at + ITEM_BYTES), each);
    };
    pipe.on("data", takeAll);
    const end = () => {
        takeAll();
        pipe.destroy();
    };
    return Object.assign(pipe, { end });
}

/* What clients and replicas can ask. Each call is a promise of what became of it, or rejects with a
 * MeshError that has it. */
class Calls {
    #open = new Map();
    #number = 0n;
    #timeout;
    #logName;
    #results;

    constructor(timeout, logName = null) {
        this.#logName = logName;
        this.#timeout = timeout;
    }

    _start(node, log) {
        this._node = node;
        this._log = log;
        const status = functions.start(node);
        if (status !== 0) throw failure(status);
        this.#results = watch(node, RESULTS, (kind, status, number, data) => {
            const call = this.#open.get(number);
            try {
                if (data === 0n) throw failure(status);
                const result = kind === RECEIPT ? readReceipt(data) : readResult(data);
                if (result === undefined) return;
                call.resolve(result);
            } catch (error) {
                call.reject(error);
            }
            this.#forget(number);
        });
        this.#results.unref(); // a program without open calls may exit
    }

    /* The node has stopped. */
    _stop() {
        this.#results.end();
        for (const [number, call] of this.#open) {
            call.reject(failure(-15));
            this.#forget(number);
        }
        this._node = undefined;
    }

    /* The library must never get a node that is freed. */
    _checkOpen() {
        if (this._node === undefined) throw new MeshError("it is closed");
    }

    #forget(number) {
        this.#open.delete(number);
        if (this.#open.size === 0) this.#results.unref();
    }

    #begin(run) {
        return new Promise((resolve, reject) => {
            this._checkOpen();
            const number = ++this.#number;
            const status = run(null, number);
            if (status !== 0) throw failure(status);
            this.#open.set(number, { resolve, reject });
            this.#results.ref();
        });
    }

    #call({ quorum = "all", idempotent = false, waitAll = false, timeout = this.#timeout }) {
        if (waitAll && this instanceof Client)
            throw new TypeError(
                "`waitAll` is for replicas: a client gets the outcomes that are known " +
                    "when the quorum is reached",
            );
        return sized("zmqnet_call", {
            timeout_ms: timeout,
            quorum: QUORUMS[quorum] ?? quorum,
            idempotent,
            follow_up: waitAll,
        });
    }

    async send(message, options) {
        const body = toBytes(message, "the message");
        const call = this.#call(checked(options, "quorum", "idempotent", "waitAll", "timeout"));
        return this.#begin((...done) =>
            functions.broadcast_async(this._node, body, body.length, call, ...done),
        );
    }

    async ask(name, message, options) {
        check({ name: name ?? null });
        const body = toBytes(message, "the message");
        const call = this.#call(checked(options, "idempotent", "waitAll", "timeout"));
        return this.#begin((...done) =>
            functions.request_async(this._node, name, body, body.length, call, ...done),
        );
    }

    async append(entry, options) {
        const { retry, timeout = this.#timeout } = checked(options, "retry", "timeout");
        const body = toBytes(entry, "the entry");
        const call = sized("zmqnet_raft_call", { timeout_ms: timeout });
        if (retry) call.retry = ticketOf(retry);
        return this.#begin((...done) => {
            const what = [body, body.length, call, ...done];
            return this._log
                ? functions.raft_append_async(this._log.raft, ...what)
                : functions.raft_submit_async(this._node, this.#logName, ...what);
        });
    }

    async read(query, options) {
        const { timeout = this.#timeout } = checked(options, "timeout");
        const body = toBytes(query, "the query");
        const call = sized("zmqnet_raft_call", { timeout_ms: timeout });
        this._checkOpen();
        if (this._log) return answered(await this._log.read(body, call));
        return this.#begin((...done) =>
            functions.raft_query_async(this._node, this.#logName, body, body.length, call, ...done),
        );
    }
}

export class Client extends Calls {
    constructor(peers, options) {
        const { via, key, timeout = 6000, log } = checked(options, "via", "key", "timeout", "log");
        super(timeout, log);
        const node = open(peers, null, via, key);
        try {
            this._start(node);
        } catch (error) {
            functions.close([node]);
            throw error;
        }
    }

    close() {
        const node = this._node;
        if (node === undefined) return;
        functions.stop(node, 0);
        this._stop();
        functions.close([node]);
    }
}

/* A message for this replica. */
class Message {
    #node;
    #token;

    constructor(node, address) {
        const m = read(address, "zmqnet_message");
        this.#node = node;
        this.#token = m.token;
        this.origin = m.from;
        this.body = bytesAt(m.body, m.body_bytes);
    }

    answer(reply = "") {
        this.#give(0, toBytes(reply, "the answer"));
    }

    refuse(code = 1, text = "") {
        this.#give(...refusalOf({ code, text }));
    }

    /* After close() the sender has its outcome already, and the answer is dropped. */
    #give(code, reply) {
        const node = this.#node();
        const status =
            node === undefined
                ? CLOSED
                : functions.answer(node, this.#token, code, reply, reply.length);
        if (status !== 0 && status !== CLOSED) throw failure(status);
    }
}

export class Replica extends Calls {
    #messages = [];
    #waiting = [];
    #pipe;
    #http = [null];
    #closed;

    constructor(peers, name, options) {
        const {
            key,
            timeout = 6000,
            state,
            dataDir = `${name}.log`,
            log: logName,
            http,
            httpToken,
        } = checked(options, "key", "timeout", "state", "dataDir", "log", "http", "httpToken");
        super(timeout, logName);
        check({ name: name ?? null });
        if (state) checkState(state);
        const node = open(peers, name, null, key, state ? dataDir : null);
        const diag = {};
        let log;
        try {
            log = state && new Log(state, dataDir, logName, node);
            const status = http
                ? httpFunctions().http_open(
                      this.#http,
                      node,
                      log?.raft ?? null,
                      http,
                      httpToken ?? null,
                      diag,
                  )
                : 0;
            if (status !== 0) throw new MeshError(diag.text, status);
            this._start(node, log);
        } catch (error) {
            // the program may try again, and needs the ports and the data directory
            log?.discard();
            functions.close([node]);
            if (this.#http[0] !== null) httpFunctions().http_close(this.#http);
            throw error;
        }
        if (state) usedStates.add(state);
        this.#pipe = watch(node, MESSAGES, (kind, _status, _arg, data) => {
            if (kind === MESSAGE) this.#give(new Message(() => this._node, data));
            else console.error(textAt(data));
        });
    }

    #give(message) {
        const waiting = this.#waiting.shift();
        if (waiting) waiting({ value: message, done: false });
        else this.#messages.push(message);
    }

    /* for await (const message of replica) message.answer("noted"); */
    [Symbol.asyncIterator]() {
        return {
            next: () =>
                new Promise((resolve) => {
                    if (this.#messages.length > 0)
                        resolve({ value: this.#messages.shift(), done: false });
                    else if (this._node === undefined) resolve({ value: undefined, done: true });
                    else this.#waiting.push(resolve);
                }),
        };
    }

    /* For the page and /metrics. */
    number(name, value, help = "") {
        check({ name: name ?? null, help });
        this._checkOpen();
        const status =
            this.#http[0] === null
                ? 0
                : httpFunctions().http_number(this.#http[0], name, help, value);
        if (status !== 0) throw failure(status);
    }

    /* Finish what is open, within a second, and end. All calls get the same promise. */
    close() {
        return (this.#closed ??= this.#close());
    }

    async #close() {
        const node = this._node;
        const log = this._log;
        if (this.#http[0] !== null) httpFunctions().http_ready(this.#http[0], false);
        await log?.transferLeadership();
        await new Promise((resolve) => functions.stop.async(node, GRACE_MS, resolve));
        this._stop();
        this.#pipe.end();
        await log?.close();
        functions.close([node]);
        if (this.#http[0] !== null)
            await new Promise((resolve) => httpFunctions().http_close.async(this.#http, resolve));
        for (const waiting of this.#waiting.splice(0)) waiting({ value: undefined, done: true });
    }
}
