// SPDX-License-Identifier: MIT
/// <reference types="node" />
import { EventEmitter } from "node:events";

export * from "./service/index.js";

/** A string goes as UTF-8. */
export type Body = string | Uint8Array;

/** The version of the library, and of this package. */
export const version: string;

/* ---- errors ---- */

/** What the library reports. A wrong argument is a TypeError or RangeError instead. */
export class MeshError extends Error {
    /** The error of zmqnet.h: its number, and its name, such as "ENOLOG". */
    readonly status: number;
    readonly kind: string;
    /** What became of the message or entry; undefined: it never left this program. */
    readonly receipt?: Receipt | Result;
}
/** Too few replicas have acked. */
export class NoQuorum extends MeshError {}
/** The replicated log has no leader. The entry was not applied, and never will be. */
export class NoLeader extends MeshError {}
/** The entry was applied, or the query answered, but the reply was too long or of a wrong type. */
export class ReplyLost extends MeshError {}
/** It may have happened, or may still happen. */
export class Unknown extends MeshError {}
/** It has not happened, and never will. */
export class NeverSent extends MeshError {}
/** There was no room for the call in time, here or in the log. It has done nothing. */
export class Full extends MeshError {}
/** At the timeout of a read with `knownHash`, the answer was still the same. */
export class Unchanged extends MeshError {}
/** `apply` or `query` throws this to refuse. The caller gets it, as after Message.refuse(). */
export class Refused extends MeshError {
    /** @param code 1 to 65532; 1 by default */
    constructor(code?: number, text?: string);
    readonly code: number;
    readonly text: string;
}
/** `apply` throws this if it fails for a reason of this replica. The replica stops before the
 * entry, and tries again at its next start. */
export class Stop extends Error {}

/** The reason of a failure or of a state, if one is known. */
export interface Reason {
    /** For programs: a name of ZMQNET_CAUSES in zmqnet.h, such as "TOO_OLD", or "NONE". */
    cause: string;
    /** For people; may be "". */
    why: string;
}

/* ---- peers and keys ---- */

/** The path of a peers file, or its contents. Only a file can be reloaded. */
export type PeersSource = string | { replicas: object[]; [field: string]: unknown };

export type Role = "none" | "member" | "observer" | "learner" | "witness";

export interface Peers {
    /** "" if it has no name. */
    mesh: string;
    security: "none" | "moving" | "required";
    /** Of all that zmqnet reads in the file; of names, keys and rights alone. 16 hex digits. */
    hash: string;
    keysHash: string;
    replicas: {
        name: string;
        endpoint: string;
        host: string;
        port: number;
        /** -1: none. */
        pid: number;
        role: Role;
        /** The leader preference: 1 first, -1 last, 0 none. */
        lead: number;
        /** A shard is kept in different ones; "": none. */
        zone: string;
    }[];
    /** Of the log that `log` has named; 0: it is not sharded. */
    shards: number;
    /** Who has public keys. Only clients have `may`. */
    owners: { name: string; may?: "status" | "send" | "operate"; keys: string[] }[];
}

/**
 * Read and check a peers file.
 * @param options.log gives the roles in this log, and not the replicas' own
 * @throws {MeshError} ECONFIG, with the first error of the file
 */
export function readPeers(
    peers: PeersSource,
    options?: { log?: string },
): Peers & { warnings: string[] };

/**
 * Make the keys that the peers file lacks, as `zmqnet keys init`.
 * @param dir for the secret keys; by default `keys` beside the file
 * @throws {MeshError} ECONFIG, ESECURITY, ESYSTEM
 */
export function initKeys(path: string, dir?: string): void;

/**
 * Write a secret key to a new file, and return the public one.
 * @throws {MeshError} ESTATE (the file exists), ESYSTEM
 */
export function newKey(path: string): string;

/** Which of so many shards has this key: 0 to `shards` - 1. The hash never changes. */
export function shardOf(shardKey: Body, shards: number): number;

/* ---- results ---- */

/** After "unknown" the handler may have run; after "never_sent" it has not, and never will. */
export type Outcome = "self" | "acked" | "refused" | "unknown" | "never_sent";

export interface Delivery extends Reason {
    name: string;
    outcome: Outcome;
    rttUs: number;
    /** Of a refusal; else 0. */
    code: number;
    reply: Buffer;
}

/** What became of a message at each replica. */
export interface Receipt extends Reason {
    /** 0, or an error of zmqnet.h. */
    status: number;
    /** As log lines and commands show it. */
    id: string;
    /** The coordinator; "": none answered. */
    via: string;
    /** Acks that the quorum needs, acks received, and replicas asked. */
    need: number;
    have: number;
    of: number;
    elapsedUs: number;
    attempts: number;
    /** Of the coordinator's peers file; whether a client has a different one. */
    peersHash: string;
    configDiffers: boolean;
    /** By the name of the replica. */
    deliveries: Record<string, Delivery>;
    /** Of the only replica that was asked. */
    reply: Buffer;
}

/** What became of an entry of the replicated log, or of a query. */
export interface Result extends Reason {
    status: number;
    id: string;
    /** Of the entry; 0 for a query. */
    index: number;
    code: number;
    reply: Buffer;
    /** Of an append that is Unknown: what its retry needs. Opaque. */
    retryToken?: string;
    /** Of the code and the reply of a query, for `knownHash`. 16 hex digits. */
    hash?: string;
}

/** The result of a query that was answered. */
export interface Answer extends Result {
    hash: string;
}

/** Asks only while the program waits for the next answer, so it has no backlog. */
export interface Watch extends AsyncIterableIterator<Answer> {
    /** End it, as `break` does; also while a next() waits. */
    return(): Promise<IteratorResult<Answer>>;
}

/* ---- status: zmqnet.h explains the members. Lists of names read "charlie,delta". ---- */

export type PeerState = "connecting" | "up" | "down" | "self" | "suspect" | "closing";

export interface PeerChange extends Reason {
    name: string;
    state: PeerState;
}

export interface PeerStatus extends PeerChange {
    endpoint: string;
    sinceUs: number;
    rttUs: number;
    queueMessages: number;
    queueBytes: number;
    inflight: number;
    sent: number;
    acked: number;
    refused: number;
    unknown: number;
    neverSent: number;
    retries: number;
    late: number;
    configDiffers: boolean;
    withoutKey: boolean;
}

export interface LogMember {
    name: string;
    role: Role;
    matchIndex: number;
    catchUpPercent: number;
    catchUpEtaS: number;
    clockSkewS: number;
}

export interface LogStatus {
    name: string;
    /** "" while none is known. */
    leader: string;
    term: number;
    lastIndex: number;
    commitIndex: number;
    appliedIndex: number;
    diskBytes: number;
    syncP99Us: number;
    ready: boolean;
    recovering: boolean;
    /** A name of ZMQNET_CHANGES, such as "COMPLETE"; its text; the replica that it is about. */
    change: string;
    changeText: string;
    changing: string;
    divergedIndex: number;
    diverged: boolean;
    witnessIndex: number;
    /** An errno, or 0. */
    diskError: number;
    absent: string;
    program: string;
    /** The one in effect. */
    version: number;
    announcedVersion: number;
    outdated: string;
    /** The entry that this replica cannot apply, or 0. */
    stoppedIndex: number;
    members: LogMember[];
    stuck: string;
    stuckS: number;
    lagging: string;
    throttled: boolean;
    oneDisk: boolean;
    snapshotFailures: number;
    snapshotError: number;
    snapshotSignal: number;
    snapshotIndex: number;
    heldQueries: number;
    timeAheadS: number;
    /** Its replay from `divergedIndex` to this entry contradicts its own record; or 0. */
    replayDivergedTo: number;
    /** Not 0: the log has so many shards, which the following sum up. */
    shards: number;
    /** That vote at this replica; that it leads. */
    shardsHeld: number;
    shardsLed: number;
    /** Of all: their members are not yet those of the peers file. */
    shardsMoving: number;
    shardsLeaderless: number;
    /** Too few of their members are up and listed. */
    shardsDegraded: number;
    /** A replica of theirs has stopped, diverged, or is impaired. */
    shardsImpaired: number;
    /** Their numbers, as many as fit: "3,17,200-255". */
    leaderless: string;
    degraded: string;
    impaired: string;
    /** This copy has yielded to another log of the same name. It neither serves nor votes. */
    yielded: boolean;
    /** The number of records in the record store of a transactional log. */
    records: number;
    recordsBytes: number;
    /** The size limit of that store. */
    recordsBytesMax: number;
    /** What the program has reported to the operator, or "". */
    problem: string;
    /** Without a leader, or working at no replica of the peers file. */
    shardsUnavailable: number;
    /** Held by this replica, and ready here. */
    shardsWorking: number;
    /** A letter for each shard, as described in zmqnet.h. */
    shardMap: string;
    /** At this replica. */
    shardsDiverged: number;
    /** The shard that `divergedIndex` is about. */
    divergedShard: string;
    /** At this replica. */
    shardsStopped: number;
    /** The shard that `stoppedIndex` is about. */
    stoppedShard: string;
    /** At this replica. */
    shardsStuck: number;
    /** The shard that `stuck` is about. */
    stuckShard: string;
    /** At this replica: their snapshots fail. */
    shardsUnsaved: number;
    /** The shard that `snapshotFailures` is about. */
    unsavedShard: string;
    /** The disk has no room for entries, beside what compaction needs. */
    shortOfSpace: boolean;
    /** Shards that cannot move, because a disk has no room. */
    shardsAwaitingSpace: number;
    /** The replicas with those disks, with commas. */
    withoutRoom: string;
}

export interface Step extends Reason {
    kind: "outcome" | "receipt" | "handled" | "late" | "open" | "waiting" | "sent" | "running";
    /** "": none, or a client. */
    peer: string;
    ageUs: number;
    tookUs: number;
    outcome?: Outcome;
    code: number;
}

export interface Status {
    name: string;
    incarnation: string;
    uptimeUs: number;
    peersHash: string;
    keysHash: string;
    unlisted: string;
    peers: PeerStatus[];
    counters: { name: string; value: number; text: string }[];
    /** What other replicas have said of their connections, in the order of `peers`. */
    heard: { name: string; ageUs: number; connections: (Reason & { state: PeerState | "?" })[] }[];
    logs: LogStatus[];
    /** Only from trace(): the newest first. */
    steps: Step[];
    stepsAgeUs: number;
}

/** A histogram: counts[i] durations were at most boundsUs[i]. The last bucket has no bound. */
export interface Timing {
    counts: number[];
    boundsUs: number[];
    sumUs: number;
}

export interface Timings {
    commit: Timing;
    fsync: Timing;
    apply: Timing;
    snapshot: Timing;
}

/* ---- events ---- */

export type Level = "debug" | "info" | "warn" | "error";

/** docs/reference/events.md lists the ids. */
export interface LogLine {
    level: Level;
    id: string;
    text: string;
}

export interface Leadership {
    /** Its name, or that of the shard. */
    log: string;
    /** The fencing token: have whatever the leader writes to refuse lower ones. */
    term: number;
    /** Aborted when this replica learns that it no longer leads, which may be late. */
    signal: AbortSignal;
}

export interface LogEvent {
    /** Its name, or that of the shard. */
    log: string;
    kind:
        | "bootstrapped"
        | "joining"
        | "waiting"
        | "mismatch"
        | "corruption"
        | "disk_error"
        | "recovered"
        | "bad_message"
        | "diverged"
        | "cannot_apply"
        | "slow_callback"
        | "no_memory"
        | "dropped";
    /** The log has stopped at this replica. "error" follows. */
    fatal: boolean;
    /** The entry that it is about, or 0. For "dropped", the number of events that were left out. */
    index: number;
    /** What has happened, and the remedy. */
    text: string;
}

/** While the event loop is blocked, about 1 MiB of "peer" and "logLine" wait. More are dropped. */
export interface NodeEvents {
    peer: [PeerChange];
    /** Without a listener, log lines go to console.error(). */
    logLine: [LogLine];
    /** Another replica runs under this name, or a log has stopped. As always in Node.js, the
     * process exits unless there is a listener. */
    error: [MeshError];
}

export interface ReplicaEvents extends NodeEvents {
    /** This replica leads, and has applied all entries of earlier terms. */
    leadership: [Leadership];
    /** Without a listener, the text goes to console.error(). */
    logEvent: [LogEvent];
}

/* ---- calls ---- */

export interface CallOptions {
    /** Whole milliseconds, 1 to 300000, including the wait for the call's turn; by default that of
     * the node. Without either, 6000 from its turn on. */
    timeout?: number;
    /** Rejects the call at once, with the signal's reason. If it has had its turn, it may still
     * take effect. */
    signal?: AbortSignal;
}

export interface AskOptions extends CallOptions {
    /** 1 to 100, in equal parts of the timeout; 3 by default. */
    attempts?: number;
    /** A second run does no harm, so a replica that has restarted may be asked again. */
    idempotent?: boolean;
    /** One of the replicas' `channels`; 0 by default. */
    channel?: number;
}

export interface SendOptions extends AskOptions {
    /** How many have to ack; "all" by default. */
    quorum?: "all" | "majority" | number;
    /** Only at a replica: wait for every last outcome, though the quorum is reached earlier. */
    waitAll?: boolean;
    /** Only at a replica: gets each outcome as it comes. */
    onProgress?: (delivery: Delivery) => void;
}

export interface ReadOptions extends CallOptions {
    /** The name of the log; by default that of the node, or the only one. */
    log?: string;
}

export interface ShardOptions extends ReadOptions {
    /** For a sharded log, and only for one: it chooses the shard, and is not sent. */
    shardKey?: Body;
}

export interface QueryOptions extends ShardOptions {
    /** The `hash` of an earlier answer makes this a blocking query: it waits for a different
     * answer, and rejects with Unchanged at the timeout. */
    knownHash?: string;
}

export interface WatchOptions extends ShardOptions {
    /** Milliseconds for the first answer. */
    timeout?: number;
    /** The loop throws the signal's reason. */
    signal?: AbortSignal;
    /** A refusal is an answer with its `code`, instead of ending the watch with Refused. */
    refusals?: boolean;
}

export interface BackupOptions extends ReadOptions {
    /** Milliseconds for the whole backup, with any wait, also above 300000; by default none. */
    timeout?: number;
}

export interface AppendOptions extends ShardOptions {
    /** The error of an earlier try with the same entry. All tries are applied once at most. */
    retry?: Unknown;
}

export interface NodeOptions {
    /** The file with the secret key; by default keys/NAME.key or keys/client.key beside the peers
     * file, if it is there. */
    key?: string;
    /** As `timeout` of each call that has none. */
    timeout?: number;
    /** The name of the log that calls use; also of the log of `state`. */
    log?: string;
    /** Bytes of the largest message or reply; 16 MiB by default. */
    messageMax?: number;
    /** The lowest level of log lines; by default "info" at a replica, and none at a client. */
    logLevel?: Level;
}

/** What clients and replicas have in common. Every call may also reject with Full, or with a
 * MeshError such as ECLOSED or ETOOBIG. */
declare class MeshNode<
    Events extends Record<keyof Events, unknown[]>,
> extends EventEmitter<Events> {
    /**
     * Hand a message to every replica.
     * @throws {NoQuorum | Refused | Unknown | NeverSent}
     */
    send(message: Body, options?: SendOptions): Promise<Receipt>;
    /**
     * Ask one replica.
     * @param name at a client, null is any replica
     * @throws {Refused | Unknown | NeverSent}
     */
    ask(name: string | null, message: Body, options?: AskOptions): Promise<Receipt>;
    /**
     * Append an entry of at most 1 MiB, and wait until a majority has it on disk and it is applied.
     * If a client already has an append in flight, it sends this one in the next microtask.
     * @throws {Refused | Unknown | NoLeader | NeverSent | ReplyLost}
     */
    append(entry: Body, options?: AppendOptions): Promise<Result>;
    /**
     * Ask `query` of a state that has every entry that was acknowledged before.
     * @throws {Refused | NoLeader | NeverSent | ReplyLost | Unchanged}
     */
    read(query: Body, options?: QueryOptions): Promise<Answer>;
    /**
     * For `for await`: the present answer to a query, and then each different one. It may skip
     * answers, but never goes back to an older one. Ends with close().
     *
     * The first answer fails as read() does. After that a watch outlasts any outage.
     * @throws {Refused | ReplyLost | MeshError} what no retry would fix: a key that is refused, a
     * log that is gone, or that this replica is impaired
     */
    watch(query: Body, options?: WatchOptions): Watch;
    /**
     * As `zmqnet backup`: write a file for `restore`, with every entry that was acknowledged
     * before. A replica takes its own state. Backups of one node run one at a time; aborting one
     * ends it.
     * @param path a regular file, which only a whole and verified backup replaces
     * @returns the index of its last entry
     * @throws {NoLeader | NeverSent | Unknown | MeshError} Unknown: a timeout
     */
    backup(path: string, options?: BackupOptions): Promise<number>;
    /**
     * The view of this node; or, at a client, that of the replica `name`.
     * @throws {Unknown | NeverSent}
     */
    status(name?: string, options?: CallOptions): Promise<Status>;
    /**
     * Have this replica, or from a client the replica `name`, read its peers file and key again.
     * @param options.force even if majorities of the old and the new file might not intersect
     * @throws {MeshError} with the replica's reason
     */
    reload(name?: string, options?: CallOptions & { force?: boolean }): Promise<Status>;
    /** The peers in use, as from readPeers(). */
    peers(options?: { log?: string }): Peers;
    /**
     * Use other peers from now on, while calls go on.
     * @throws {MeshError} ECONFIG, ESECURITY, EADDRINUSE: nothing has changed
     */
    updatePeers(peers: PeersSource, options?: { key?: string; force?: boolean }): void;
    /**
     * Transfer leadership, finish what is open, and release everything. May be repeated.
     * @param options.grace milliseconds for open calls and messages, 0 to 60000; by default 1000
     * at a replica, and 0 at a client
     */
    close(options?: { grace?: number }): Promise<void>;
}

export interface ClientOptions extends NodeOptions {
    /** The only replica to use as coordinator; by default any. */
    via?: string;
}

/** Keeps the process running only while it has open calls. */
export class Client extends MeshNode<NodeEvents> {
    /** @throws {MeshError} ECONFIG, ENOPEER, ESECURITY */
    constructor(peers: PeersSource, options?: ClientOptions);
    /**
     * The view of a replica, with the `steps` that it remembers of the message `id`.
     * @throws {Unknown | NeverSent}
     */
    trace(name: string, id: string, options?: CallOptions): Promise<Status>;
}

/* ---- replicas ---- */

/** Codes for Message.refuse(): the replica cannot handle the message now, and has done nothing; or
 * may have done something. A client's idempotent ask(null, ...) then goes to another replica. */
export const TRY_ANOTHER: 65534;
export const MAYBE_DONE: 65533;

export interface Message {
    /** The replica that it came through. */
    readonly origin: string;
    /** Who wrote it: a client of `origin`, or `origin` itself. */
    readonly sender: "client" | "replica";
    readonly id: string;
    readonly channel: number;
    readonly body: Buffer;
    /** @throws {MeshError} ETOOBIG, EFULL: the message stays open */
    answer(reply?: Body): void;
    /** @param code 1 to 65532, TRY_ANOTHER or MAYBE_DONE; 1 by default */
    refuse(code?: number, text?: string): void;
}

/** Where a state is in a log. */
export interface Position {
    /** 16 hex digits; new for each log, also for a restored one. */
    logId: string;
    index: number;
}

export interface Snapshot extends Position {
    /** Of the program: the one in effect. */
    version: number;
}

/** The same at every replica, and on every replay. (term, index) is a fencing token. */
export interface Entry extends Snapshot {
    id: string;
    body: Buffer;
    term: number;
    /** When it was appended, by the clocks of a majority: `new Date(entry.timeUs / 1000)`. It never
     * decreases within a log. */
    timeUs: number;
}

/** The same state and entry must give the same result at every replica. Only `query` may be
 * async. */
export interface State {
    /**
     * Change the state, and nothing else. Returns the reply, of at most 1 MiB.
     * @throws {Refused} the caller gets it. So it does, with code 1, after any other exception,
     * except these, which stop the replica: Stop, an error of a system call, and out of memory.
     */
    apply(entry: Entry): Body | void;
    /** The whole state, in a format that this version of the program can load: `load` is told the
     * same. After an exception the log tries again later. */
    save(snapshot: { version: number }): Body;
    /** Replace the whole state. An exception stops the log. */
    load(saved: Buffer, snapshot: Snapshot): void;
    /** Answer read(), and change nothing. May throw Refused. An exception that would stop the
     * replica in `apply` only sends a client to another one. */
    query?(body: Buffer, query: { version: number }): Body | void | Promise<Body | void>;
    /** A 64-bit hash of the state, which the replicas compare. Runs after each entry, so keep it
     * up to date in `apply`. */
    digest?(): bigint | number;
    /** For a state on disk (`sync` in zmqnet_raft.h): make it durable, and return the position that
     * `apply` or `load` has stored last, if any. First runs in the constructor of the replica. */
    sync?(): Position | undefined;
}

/** A shard at this replica. It has the keys for which shardOf() gives its number. */
export interface Shard {
    number: number;
    count: number;
    /** Of its log, as in "users.17-of-256". barrier(), logStatus() and snapshot() take it. */
    name: string;
}

export interface ShardState extends State {
    /** Its last call. With `hasLeft` the shard has moved elsewhere, so delete what it has on disk.
     * Otherwise the replica only closes. */
    drop?(how: { hasLeft: boolean }): void;
}

/** The `state` of a log to which the peers file gives "shards". */
export class Shards {
    /** @param stateClass makes the empty state of each shard that is here */
    constructor(stateClass: new (shard: Shard) => ShardState);
    readonly stateClass: new (shard: Shard) => ShardState;
}

export interface LogOptions {
    state: State | Shards;
    /** The name of the log; it need not have one. */
    log?: string;
    /** By default NAME.log, or NAME.LOG.log, in the current directory. Made with its parents. */
    dataDir?: string;
    /** The name of the program. A replica of another one cannot hold this state. */
    program?: string;
    /** The highest version of entries that this program can apply; 1 by default. */
    version?: number;
    /** By default `version`. A lower one keeps a rollback possible. */
    announcedVersion?: number;
    /** Join an existing log, and never begin one. */
    replace?: boolean;
    /** A file or directory from `zmqnet backup`, with which a new log begins. */
    restore?: string;
    /** That may be the backup of a log with another name. */
    restoreOtherLog?: boolean;
    /** Whether clients may append and read; true by default. */
    clients?: boolean;
    /** Leader leases: faster reads, which depend on clocks. */
    leases?: boolean;
    /** Stop the log at this replica if its state diverges from that of a majority. */
    stopOnDivergence?: boolean;
}

export interface ReplicaOptions extends NodeOptions, Partial<LogOptions> {
    /** "ADDRESS[:PORT]"; by default the address in the peers file. */
    listen?: string;
    /** How long close() may take for the snapshots of all logs, from which a changed program can
     * start. In milliseconds; by default 10 000. With 0 it takes none. */
    stopSnapshotTimeout?: number;
    /** Take the messages of these channels, 1 to 255, beside those of 0. From 128 on only replicas
     * can send. Logs use 127 and 255. */
    channels?: number[];
    /** More logs, each with a name of its own. Those with the same `dataDir` share its writes. */
    logs?: LogOptions[];
    /** "ADDRESS:PORT" for the page, health checks and metrics (docs/reference/http.md). */
    http?: string;
    /** The file with the token that HTTP requests need. */
    httpToken?: string;
}

/** Runs from its construction, and keeps the process running until close(). The methods that take
 * the name of a log throw ENOLOG if this replica does not keep it. */
export class Replica extends MeshNode<ReplicaEvents> implements AsyncIterable<Message> {
    /** @throws {MeshError} ECONFIG, ENOPEER, EADDRINUSE, ESECURITY, ESYSTEM */
    constructor(peers: PeersSource, name: string, options?: ReplicaOptions);
    readonly name: string;
    /** The messages for this replica. Ends with close(). */
    [Symbol.asyncIterator](): AsyncIterator<Message>;
    /**
     * Wait until this replica's state has every entry that was acknowledged before. Reading the
     * state is then linearizable. Not at a witness, or another replica that keeps no entries.
     * @throws {NoLeader | MeshError} EDIVERGED, EAPPLY
     */
    barrier(options?: ReadOptions): Promise<void>;
    /** As in status(), but at once, and without `members`, `absent` and `outdated`. */
    logStatus(log?: string): LogStatus;
    /** Take a snapshot here now. `snapshotIndex` of logStatus() shows when it is durable. */
    snapshot(log?: string): void;
    /**
     * Report a problem that an operator has to solve. `zmqnet status` shows it and fails, and
     * `zmqnet wait --log` does not succeed. The replica goes on serving. An empty text ends the
     * problem, and so does a restart.
     */
    setProblem(text: string, log?: string): void;
    /** Durations since the log was opened. */
    timings(log?: string): Timings;
    /** Let another replica lead, if one can. Takes half a second at most. */
    transferLeadership(log?: string): Promise<void>;
    /** Whether /readyz may say that the replica is ready; true at first. */
    setReady(ready: boolean): void;
    /**
     * Show a number on the page and in /metrics.
     * @param name of a Prometheus metric; ends with "_total" if the number only grows
     * @throws {MeshError} EINVAL (the name), EFULL (more than 64 names)
     */
    number(name: string, value: number, help?: string): void;
    /**
     * Add metrics with labels to /metrics. The page does not show them.
     * @param text whole lines in the text format of Prometheus. It replaces the previous text, and
     * its syntax is not checked
     * @throws {MeshError} EINVAL (it does not end with a newline), ETOOBIG (more than 16 MiB)
     */
    setMetrics(text: string): void;
    /** Add a log line of the program to /events. */
    logLine(level: Level, id: string, text?: string): void;
}

export {};
