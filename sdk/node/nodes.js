// SPDX-License-Identifier: MIT
/* Clients and replicas of a zmqnet mesh. index.d.ts documents all that is public here. */
import { EventEmitter } from "node:events";
import { existsSync } from "node:fs";
import { dirname, isAbsolute, join, resolve } from "node:path";
import { addon } from "./addon.cjs";
import {
    AUTHORITY,
    BACKUP_RULES,
    LEVELS,
    QUORUMS,
    checkOptions,
    checkRequired,
    toBytes,
    toPeers,
} from "./arguments.js";
import { Cluster, noCluster } from "./cluster.js";
import {
    STATUS,
    errorOf,
    errorOfReceipt,
    errorOfResult,
    errorOfRetry,
    errorOfStatus,
    printError,
    respell,
} from "./errors.js";
import { Handle, checkStatus } from "./handle.js";
import { ENTRY_MAX, LOG_OPTIONS, Log } from "./log.js";
import { Inbox, Message } from "./messages.js";
import { Watch } from "./watch.js";

const NODE_OPTIONS = ["key", "timeout", "log", "messageMax", "logLevel"];
const CLIENT_OPTIONS = [...NODE_OPTIONS, "via", "dataDir", "localReplica"];
const REPLICA_OPTIONS = [
    ...NODE_OPTIONS,
    "listen",
    "channels",
    "http",
    "httpToken",
    "httpWriteToken",
    "logs",
    "stopSnapshotTimeout",
    "create",
];
const MACHINE_OPTIONS = ["awaitSetUp", "join", "advertise", "setAside"];
const CALL_OPTIONS = ["timeout", "signal"];
const ASK_OPTIONS = [...CALL_OPTIONS, "attempts", "idempotent", "channel"];
const SEND_OPTIONS = [...ASK_OPTIONS, "quorum", "waitAll", "onProgress"];
const READ_OPTIONS = [...CALL_OPTIONS, "log"];
const APPEND_OPTIONS = [...READ_OPTIONS, "shardKey", "retry"];
const QUERY_OPTIONS = [...READ_OPTIONS, "shardKey", "knownHash"];
const WATCH_OPTIONS = [...READ_OPTIONS, "shardKey", "refusals"];
const GRACE_MS = 1000;
const NO_SNAPSHOT = 0xffffffff; // ZMQNET_NO_SNAPSHOT

/* For services only. With this option, the Replica of a Cluster is opened in another thread, and
 * must not be used before its promise STARTED has resolved. */
export const DEFERRED = Symbol("deferred");
export const STARTED = Symbol("started");

export const version = addon.version;

/* ---- peers and keys ---- */

export function readPeers(peers, options) {
    return addon.readPeers(toPeers(peers), checkOptions(options, ["log"]).log);
}

export function initKeys(path, dir = join(dirname(path), "keys")) {
    checkRequired({ path, dir });
    addon.initKeys(path, dir);
}

export function newKey(path) {
    checkRequired({ path });
    return addon.newKey(path);
}

export function shardOf(shardKey, shards) {
    checkRequired({ shardKey, shards });
    return addon.shardOf(Buffer.from(shardKey), shards);
}

/* As the addon takes it. A copy, since a call may wait. */
const copyKey = ({ shardKey }) => (shardKey === undefined ? undefined : Buffer.from(shardKey));

/* Where `zmqnet keys init` has put the key; undefined if it is not there. */
function keyBeside(peers, owner) {
    if (typeof peers !== "string") return undefined;
    const path = join(dirname(peers), "keys", `${owner}.key`);
    return existsSync(path) ? path : undefined;
}

/* ---- completions. Without a value, memory was short, and the status says Unknown. ---- */

function settleReceipt(receipt, status) {
    if (!receipt) throw errorOf(status);
    const all = receipt.deliveries;
    receipt.deliveries = Object.fromEntries(all.map((delivery) => [delivery.name, delivery]));
    receipt.reply = all.length === 1 ? all[0].reply : Buffer.alloc(0);
    if (status !== 0) throw errorOfReceipt(receipt);
    return receipt;
}

function settleResult(result, status) {
    if (!result) throw errorOf(status);
    if (status !== 0 || result.code !== 0) throw errorOfResult(result);
    return result;
}

function settleStatus(value, status) {
    if (!value) throw errorOf(status);
    if (status !== 0) throw errorOfStatus(status, value);
    return value;
}

function settleHealth(health, status) {
    checkStatus(health, status);
    return health;
}

function settleBackup(indexOrText, status) {
    if (status !== 0) throw errorOf(status, indexOrText);
    return indexOrText;
}

/* ---- what clients and replicas have in common ---- */

/* The addon's options that say where a node's peers and keys are. */
function placeOf(peers, name, { key, create, awaitSetUp, join, advertise, setAside }, dataDir) {
    const ofMachine = { create, awaitSetUp, join, advertise, setAside };
    if (peers instanceof Cluster) return { machineDir: peers.dataDir, ...ofMachine, key, dataDir };
    const reloads = name !== undefined && typeof peers === "string";
    return {
        key: key ?? keyBeside(peers, name ?? "client"),
        dataDir,
        // Absolute, since the program may change its directory.
        reloadPeers: reloads ? resolve(peers) : undefined,
        reloadKey: reloads && key !== undefined ? resolve(key) : undefined,
    };
}

/* A node that has yet to start. `name` is undefined for a client, and may be in a Cluster. */
function open(peers, { isReplica, name, dataDir }, options) {
    const { via, localReplica, listen, messageMax, logLevel, stopSnapshotTimeout } = options;
    const asksForPeers = peers === null && !isReplica && dataDir !== undefined;
    return new Handle(asksForPeers || peers instanceof Cluster ? null : toPeers(peers), {
        ...placeOf(peers, name, options, dataDir),
        isReplica,
        isDeferred: options[DEFERRED],
        name,
        via,
        localReplica,
        listen,
        messageMax,
        stopSnapshotMs: stopSnapshotTimeout === 0 ? NO_SNAPSHOT : stopSnapshotTimeout,
        logLevel: logLevel === undefined ? LEVELS.length : LEVELS.indexOf(logLevel),
    });
}

class MeshNode extends EventEmitter {
    #handle;
    #key;
    #timeout;
    #logName;
    #logs;
    #healthCalls = new Map(); // those in flight, by their options

    constructor(handle, { key, timeout, log }, logs) {
        super();
        this.#handle = handle;
        this.#key = key === undefined ? undefined : resolve(key);
        this.#timeout = timeout;
        this.#logName = log;
        this.#logs = logs;
        handle.handlers.logLine = (level, { id, text }) => {
            const isHeard = this.emit("logLine", { level: LEVELS[level], id, text });
            if (!isHeard) printError(`${id} ${text}`);
        };
        handle.handlers.peer = (_, change, status) => {
            if (status === 0) this.emit("peer", change);
            else
                this.emit(
                    "error",
                    errorOf(
                        status,
                        `another process is running as the replica ${handle.name}. Stop this ` +
                            "process, and give each replica its own name",
                    ),
                );
        };
    }

    /* With the defaults of this node. */
    #options(given, names) {
        const options = checkOptions(given, names);
        options.timeout ??= this.#timeout;
        options.log ??= this.#logName;
        return options;
    }

    async send(message, given) {
        const options = this.#options(given, SEND_OPTIONS);
        for (const name of ["waitAll", "onProgress"])
            if (options[name] && this.#handle.name === undefined)
                throw new TypeError(
                    `\`${name}\` works only at a replica, because a client gets only the ` +
                        "outcomes that are known when the quorum is reached",
                );
        options.isBroadcast = true;
        options.quorum = QUORUMS[options.quorum] ?? options.quorum;
        options.hasProgress = options.onProgress !== undefined;
        return this.#send(undefined, message, options);
    }

    async ask(name, message, given) {
        if (name !== null || this.#handle.name !== undefined) checkRequired({ name });
        return this.#send(name, message, this.#options(given, ASK_OPTIONS));
    }

    #send(peer, message, options) {
        const body = toBytes(message, "the message");
        options.peer = peer;
        options.bytes = body.length;
        const start = (native, call, left) =>
            addon.send(native, call, { ...options, timeout: left }, body, peer);
        return this.#handle.call("mesh", options, start, settleReceipt);
    }

    async append(entry, given) {
        const options = this.#options(given, APPEND_OPTIONS);
        const body = toBytes(entry, "the entry");
        const shardKey = copyKey(options);
        const { log, [AUTHORITY]: authority } = options;
        const own = shardKey ? undefined : this.#logs.find(({ name }) => name === log);
        options.bytes = body.length;
        const retryToken = options.retry?.receipt?.retryToken;
        // The library should refuse a wrong retry or a long entry at once, with the caller's stack.
        const mayGather =
            this.#handle.name === undefined && !retryToken && body.length <= ENTRY_MAX;
        const start = (native, call, left) => {
            if (mayGather && this.#handle.gathersAppend())
                addon.gatherAppend(native, call, left, authority, body, log, shardKey);
            else
                addon.append(
                    native,
                    call,
                    left,
                    authority,
                    body,
                    log,
                    shardKey,
                    retryToken,
                    own?.number,
                );
        };
        try {
            return await this.#handle.call("append", options, start, settleResult);
        } catch (error) {
            throw options.retry ? errorOfRetry(error, options.retry) : error;
        }
    }

    async read(query, given) {
        const options = this.#options(given, QUERY_OPTIONS);
        return this.#query(toBytes(query, "the query"), options);
    }

    watch(query, given) {
        const options = this.#options(given, WATCH_OPTIONS);
        const body = toBytes(query, "the query");
        if (this.#handle.isClosing)
            throw errorOf(STATUS.ECLOSED, "this client or replica is closed");
        const shardKey = copyKey(options);
        const ask = (more) => this.#query(body, { log: options.log, shardKey, ...more });
        return new Watch(this.#handle, this.#handle.name !== undefined, ask, options);
    }

    #query(body, options) {
        const knownHash = options.knownHash && BigInt(`0x${options.knownHash}`);
        options.bytes = body.length;
        const shardKey = copyKey(options);
        const start = (native, call, left) =>
            addon.query(
                native,
                call,
                left,
                options[AUTHORITY],
                body,
                options.log,
                shardKey,
                knownHash,
            );
        if (knownHash) options.cancel = addon.cancelQuery;
        const kind = knownHash ? "blockingQuery" : "read";
        return this.#handle.call(kind, options, start, settleResult);
    }

    async backup(path, given) {
        checkRequired({ path });
        // The program may change its directory. resolve() would be wrong about "link/..".
        if (!isAbsolute(path)) return this.backup(`${process.cwd()}/${path}`, given);
        const options = checkOptions(given, READ_OPTIONS, BACKUP_RULES);
        const { log = this.#logName, signal, timeout = Infinity } = options;
        const start = (native, call, left) => addon.backup(native, call, left, path, log);
        const call = { signal, timeout, cancel: addon.cancelBackup };
        return this.#handle.call("backup", call, start, settleBackup);
    }

    /* The jobs of a node run one at a time, and each may wait for a replica that is silent. So
     * equal calls share a job, or a busy web server would queue them without end. */
    async health(given) {
        const { log, timeout } = checkOptions(given, ["log", "timeout"]);
        const key = JSON.stringify([log, timeout]);
        if (!this.#healthCalls.has(key)) {
            const start = (native, call) => addon.health(native, call, timeout, log);
            const call = this.#handle.call("job", { timeout: Infinity }, start, settleHealth);
            this.#healthCalls.set(
                key,
                call.finally(() => this.#healthCalls.delete(key)),
            );
        }
        return this.#healthCalls.get(key);
    }

    async status(name, given) {
        if (name !== undefined) checkRequired({ name });
        const options = this.#options(given, CALL_OPTIONS);
        const start = (native, call, left) => addon.status(native, call, { timeout: left }, name);
        return this.#handle.call("status", { ...options, peer: name }, start, settleStatus);
    }

    async reload(name, given) {
        if (name !== undefined) checkRequired({ name });
        const options = this.#options(given, [...CALL_OPTIONS, "force"]);
        const start = (native, call, left) =>
            addon.reload(native, call, { ...options, timeout: left }, name);
        return this.#handle.call("job", { ...options, peer: name }, start, settleStatus);
    }

    peers(options) {
        return addon.peers(this.#handle.native, checkOptions(options, ["log"]).log);
    }

    updatePeers(peers, options) {
        const { force, key = this.#key } = checkOptions(options, ["force", "key"]);
        const keyPath = key ?? keyBeside(peers, this.#handle.name ?? "client");
        addon.updatePeers(this.#handle.native, toPeers(peers), keyPath, force);
    }
}

export class Client extends MeshNode {
    #handle;
    #timeout;

    constructor(peers, given) {
        const options = checkOptions(given, CLIENT_OPTIONS);
        const handle = open(peers, { isReplica: false, dataDir: options.dataDir }, options);
        super(handle, options, []);
        this.#handle = handle;
        this.#timeout = options.timeout;
        try {
            addon.start(handle.native);
        } catch (error) {
            handle.destroy();
            throw error;
        }
        handle.release(); // a program without open calls may exit
    }

    async trace(name, id, given) {
        checkRequired({ name, id });
        if (!/^(?!0{16})[0-9a-f]{16}-\d+$/.test(id))
            throw new TypeError(
                `"${id}" is not a message id. Pass the \`id\` of a receipt or a message, ` +
                    `such as "817bdfa49b2965e7-1"`,
            );
        const { signal, timeout = this.#timeout } = checkOptions(given, CALL_OPTIONS);
        const start = (native, call, left) =>
            addon.status(native, call, { timeout: left }, name, id);
        return this.#handle.call("status", { signal, timeout, peer: name }, start, settleStatus);
    }

    close(options) {
        return this.#handle.close(checkOptions(options, ["grace"]).grace ?? 0);
    }
}

/* The log whose options stand among those of the replica, if any, and those of `logs`. */
function logsOf(replicaName, options) {
    const given = LOG_OPTIONS.filter((name) => options[name] !== undefined);
    const first = Object.fromEntries(given.map((name) => [name, options[name]]));
    const hasFirst = given.some((name) => name !== "log"); // `log` alone is the default of calls
    const all = [...(hasFirst ? [first] : []), ...(options.logs ?? [])];
    return all.map((log, i) => new Log(i + 1, replicaName, log));
}

export class Replica extends MeshNode {
    #handle;
    #timeout;
    #logName;
    #logs;
    #shards = new Map(); // that are here, by their number for the addon
    #inbox;

    constructor(peers, name, given) {
        const isManaged = peers instanceof Cluster;
        if (isManaged) name ??= undefined;
        if (!isManaged || name !== undefined) checkRequired({ name });
        const ofMachine = isManaged ? MACHINE_OPTIONS : [];
        const options = checkOptions(given, [...REPLICA_OPTIONS, ...ofMachine, ...LOG_OPTIONS]);
        const logs = logsOf(isManaged ? undefined : name, options);
        options.logLevel ??= "info";
        if (options.state || logs.length === 1) options.log ??= logs[0].name;
        const handle = open(peers, { isReplica: true, name, dataDir: logs[0]?.dataDir }, options);
        super(handle, options, logs);
        const local = !isManaged && logs.length > 0 && new Cluster(logs[0].dataDir);
        const create = local && ((_, { timeout }) => local.create({ timeout }));
        this.cluster = isManaged ? peers : noCluster(peers, create);
        this.#handle = handle;
        this.#timeout = options.timeout;
        this.#logName = options.log;
        this.#logs = logs;
        this.#inbox = new Inbox(logs.length > 0);
        this.#addHandlers();
        const fail = (error) => {
            handle.destroy(); // the program may try again, and needs the ports and the directory
            throw error;
        };
        try {
            if (handle.opened)
                this[STARTED] = handle.opened.then(() => this.#start(options)).catch(fail);
            else this.#start(options);
        } catch (error) {
            fail(error);
        }
    }

    clusterState() {
        return addon.checkCluster(this.#handle.native);
    }

    #addHandlers() {
        const { handlers } = this.#handle;
        const logOf = (number) => this.#logs[number - 1] ?? this.#shards.get(number);
        for (const callback of [
            "apply",
            "execute",
            "query",
            "save",
            "load",
            "sync",
            "nextTime",
            "rollout",
            "wake",
        ])
            handlers[callback] = (number, value) => logOf(number)[callback](value);
        for (const callback of ["createShard", "dropShard"])
            handlers[callback] = (number, shard) => logOf(number)[callback](shard, this.#shards);
        handlers.message = (channel, message) =>
            this.#inbox.add(new Message(this.#handle, channel, message));
        handlers.leadership = (number, term) => {
            const leadership = logOf(number).changeLeadership(term);
            if (leadership) this.emit("leadership", leadership);
            return { code: 0 };
        };
        handlers.end = (_, text, status) => this.emit("error", errorOf(status, respell(text)));
        handlers.logEvent = (_, event) => {
            const isHeard = this.emit("logEvent", event);
            if (event.fatal) this.emit("error", errorOf(STATUS.ECLOSED, event.text));
            else if (!isHeard) printError(event.text);
            return { code: 0 };
        };
    }

    #start({ channels = [], create, http, httpToken, httpWriteToken }) {
        const { native } = this.#handle;
        this.name = this.#handle.name;
        for (const channel of channels) addon.openChannel(native, channel);
        const createsLogs = create && !(this.cluster instanceof Cluster); // else the machine does
        for (const log of this.#logs) log.open(native, createsLogs);
        const appendedTo = this.#logs.find(({ name }) => name === this.#logName);
        if (http !== undefined)
            addon.openHttp(native, appendedTo?.number, http, httpToken, httpWriteToken);
        addon.start(native);
        for (const log of this.#logs) log.markUsed();
    }

    [Symbol.asyncIterator]() {
        return this.#inbox.openLoop();
    }

    /* ---- its own logs ---- */

    #ownLog(wanted = this.#logName) {
        const log = [...this.#logs, ...this.#shards.values()].find(({ name }) => name === wanted);
        if (log) return log;
        const names = this.#logs.map(({ name }) => `"${name}"`).join(", ");
        if (!names)
            throw errorOf(
                STATUS.ENOLOG,
                "this replica has no replicated log. Create the Replica with `state`",
            );
        const problem =
            wanted === undefined ? "several logs" : `no replicated log or shard "${wanted}"`;
        throw errorOf(STATUS.ENOLOG, `this replica has ${problem}. Set \`log\` to one of ${names}`);
    }

    async barrier(given) {
        const { log, signal, timeout = this.#timeout } = checkOptions(given, READ_OPTIONS);
        this.#ownLog(log);
        // Again at its turn: a shard may have left by then.
        const start = (native, call, left) =>
            addon.barrier(native, call, left, this.#ownLog(log).number);
        return this.#handle.call("barrier", { signal, timeout, log }, start, checkStatus);
    }

    logStatus(log) {
        return addon.logStatus(this.#handle.native, this.#ownLog(log).number);
    }

    snapshot(log) {
        addon.snapshot(this.#handle.native, this.#ownLog(log).number);
    }

    /* Only a service passes `code`, a value of ZMQNET_PROBLEMS. */
    setProblem(text, log, code = undefined) {
        checkRequired({ text });
        addon.setProblem(this.#handle.native, this.#ownLog(log).number, text, code);
    }

    timings(log) {
        return addon.timings(this.#handle.native, this.#ownLog(log).name);
    }

    async transferLeadership(log) {
        const { number } = this.#ownLog(log);
        // A shard could leave under the job.
        if (this.#shards.has(number))
            throw new TypeError(`\`log\` must name the whole sharded log, not the shard ${log}`);
        return this.#handle.job((native, call) => addon.transferLeadership(native, call, number));
    }

    /* ---- HTTP ---- */

    setReady(ready) {
        checkRequired({ ready });
        addon.httpReady(this.#handle.native, ready);
    }

    number(name, value, help = "") {
        checkRequired({ name, value, help });
        addon.httpNumber(this.#handle.native, name, help, value);
    }

    setMetrics(text) {
        if (typeof text !== "string" || text.includes("\0"))
            throw new TypeError("`text` must be a string without NUL");
        addon.httpMetrics(this.#handle.native, Buffer.from(`${text}\0`));
    }

    logLine(level, id, text = "") {
        checkRequired({ level, id, text });
        addon.httpLog(this.#handle.native, LEVELS.indexOf(level), id, text);
    }

    close(options) {
        const { grace = GRACE_MS } = checkOptions(options, ["grace"]);
        return this.#handle.close(grace).finally(() => this.#inbox.end());
    }
}
