// SPDX-License-Identifier: MIT
/// <reference types="node" />
import { EventEmitter } from "node:events";

export * from "./service/index.js";

/** The bytes of a message, an entry or a reply. A string is encoded as UTF-8. */
export type Body = string | Uint8Array;

/** The version of the library, and of this package. */
export const version: string;

/* ---- errors ---- */

/** An error from the library. An invalid argument causes a TypeError or RangeError instead. */
export class MeshError extends Error {
    /** The library's error code. `kind` is the name of that code, such as "ENOLOG". */
    readonly status: number;
    readonly kind: string;
    /** The outcome of the message or entry, or undefined if it never left this program. */
    readonly receipt?: Receipt | Result;
    /** If a service was not ready in time, the last health report, which explains why. */
    readonly health?: Health;
}
/** Too few replicas have acked. */
export class NoQuorum extends MeshError {}
/** The replicated log has no leader. The entry was not applied, and never will be. */
export class NoLeader extends MeshError {}
/** The entry was applied, or the query answered, but the reply was too long or of a wrong type. */
export class ReplyLost extends MeshError {}
/** The call may have taken effect, or may still take effect. */
export class Unknown extends MeshError {}
/** The call has had no effect, and never will. */
export class NeverSent extends MeshError {}
/** This node or the log had no capacity for the call in time. The call has had no effect. */
export class Full extends MeshError {}
/** A read with `knownHash` reached its timeout without a change in the answer. */
export class Unchanged extends MeshError {}
/** A join, or the backup of another installation, was refused, because the application has written
 * data on this machine. Nothing was changed. Ask the user, and repeat the call with `setAside`. */
export class HasData extends MeshError {}
/** Throw this error in a command, a query or `apply` to refuse a call. The caller gets the same
 * code and text. The sender of a message also gets this error after Message.refuse(). */
export class Refused extends MeshError {
    /** @param code 1 to 65532. The default is 1 */
    constructor(code?: number, text?: string);
    readonly code: number;
    readonly text: string;
}
/** Throw this error in `apply` after a local failure, such as a full disk. The replica stops
 * applying entries, and tries this entry again when it is restarted. */
export class Stop extends Error {}

/** The reason for a failure or for a peer's state, if a reason is known. */
export interface Reason {
    /** A name that programs can compare, such as "TOO_OLD" or "NONE". ZMQNET_CAUSES in zmqnet.h
     * lists the names. */
    cause: string;
    /** An explanation for people to read. May be "". */
    why: string;
}

/* ---- peers and keys ---- */

/** The path of a peers file, or its contents. Only a file can be reloaded. A client may also pass
 * the path of a file from `cluster.grant()`. */
export type PeersSource = string | { replicas: object[]; [field: string]: unknown };

export type Role = "none" | "member" | "observer" | "learner" | "witness";

/** What a client may do. Each right includes the previous ones. */
export type Right = "status" | "read" | "send" | "operate";

export interface Peers {
    /** The name of the mesh, or "" if it has no name. */
    mesh: string;
    security: "none" | "moving" | "required";
    /** Whether these are the peers of a managed cluster, whose nodes refuse updatePeers(). */
    isManaged: boolean;
    /** A hash of everything that zmqnet reads from the file. `keysHash` covers only the names, keys
     * and rights. Each hash is 16 hex digits. */
    hash: string;
    keysHash: string;
    replicas: {
        name: string;
        endpoint: string;
        host: string;
        port: number;
        /** The replica's `pid` in the peers file, or -1 if the file gives none. */
        pid: number;
        role: Role;
        /** The preference for this replica as leader: 1 for first, -1 for last, or 0 for none. */
        lead: number;
        /** The replica's zone, or "". The members of a shard are spread across zones. */
        zone: string;
    }[];
    /** The number of shards of the log that the option `log` selects, or 0 if it is not sharded. */
    shards: number;
    /** The replicas and clients that have public keys. `may` is set only for clients. */
    owners: { name: string; may?: Right; keys: string[] }[];
}

/**
 * Read and check a peers file.
 * @param options.log report each replica's role in this log, instead of its default role
 * @throws {MeshError} ECONFIG, which describes the first error in the file
 */
export function readPeers(
    peers: PeersSource,
    options?: { log?: string },
): Peers & { warnings: string[] };

/**
 * Generate the keys that the peers file lacks, as `zmqnet keys init` does.
 * @param dir the directory for the secret keys, by default `keys` beside the peers file
 * @throws {MeshError} ECONFIG, ESECURITY, ESYSTEM
 */
export function initKeys(path: string, dir?: string): void;

/**
 * Write a secret key to a new file, and return the public key.
 * @throws {MeshError} ESTATE (the file exists), ESYSTEM
 */
export function newKey(path: string): string;

/** Return the number of the shard that holds this key, from 0 to `shards` - 1. The hash function
 * never changes. */
export function shardOf(shardKey: Body, shards: number): number;

/* ---- managed clusters: docs/guides/cluster.md ---- */

/** A "joining" machine is presenting its token, or is catching up. A "fenced" machine was removed,
 * or its cluster has recovered without it. It serves nothing until it joins with a new token. A
 * machine that is "not_set_up" has no data, and waits for create(), join() or recover(). */
export type ClusterState = "unmanaged" | "not_set_up" | "joining" | "member" | "fenced";

export interface ClusterCallOptions {
    /** The timeout in whole milliseconds. The default is 30000, except that recover() has none. */
    timeout?: number;
}

/** Data that a join, a recovery, a repair or `zmqnet remove` has set aside. */
export interface OldCopy {
    path: string;
    /** The size in bytes. */
    size: number;
    /** When it was set aside. */
    time: Date;
}

/** What a recovery has done. */
export interface Recovery {
    /** False only if the survivors are known to have stored every acknowledged write. */
    mayHaveLostWrites: boolean;
    /** The number of machines that were dropped. Each is fenced when it reaches this machine. */
    dropped: number;
    /** For the users of a product: where the data comes from, what may have been lost, and which
     * machines were dropped. */
    text: string;
    /** The same report for the operator, with entries, files and further steps. */
    details: string;
}

/**
 * The operations of a managed cluster. They reach the running replica through the socket in its
 * directory, so any process that may write there can call them. Each may reject with:
 *
 * - `NeverSent`: no replica is running in the directory
 * - `NoQuorum`: too few machines are running for this change. Nothing was changed
 * - `Unknown`: the operation has timed out. It may still finish, and repeating it is safe
 * - `MeshError`: ECONFIG (a peers file is in use), ESTATE (the machine has not joined, has left, or
 *   does not listen on the network), or ESECURITY (this user may not write to the directory)
 */
declare class ClusterOperations {
    /**
     * Start a new installation. Call it once, at one machine, when a person asks for it. If a
     * program called it at every start, a boot without the disk would start again from nothing.
     *
     * A replica that other machines can reach and that has no data reports `not_set_up` until this
     * call, a join or a recovery. The call never changes existing data, so it is safe to repeat.
     *
     * Unlike the other operations, it also works before the first start, and in the data directory
     * of a replica with a peers file. The `cluster` of a service in a managed cluster resolves when
     * the service runs. With a peers file, the call does not wait for the other replicas.
     * @throws {MeshError} ECONFIG (the replica has the option `replace`, or stores no log), ESTATE
     * (the replica has no data, but knows that its log exists)
     */
    create(options?: ClusterCallOptions): Promise<void>;
    /**
     * Create a token with which one machine can join within an hour. Until the token is used, it is
     * as valuable as a machine's key.
     * @param options.role by default, the machine votes if it is among the first seven
     */
    invite(options?: ClusterCallOptions & { role?: Exclude<Role, "learner"> }): Promise<string>;
    /**
     * Make this machine join another cluster. It must be not set up, alone in its own cluster, or
     * fenced. If the join fails, the machine continues as before.
     *
     * The `cluster` of a service resolves when the machine serves again. A program with a `Replica`
     * gets the error event "EREOPEN" instead, and must create a new replica.
     * @param options.name the machine's name in the new cluster, by default its present name
     * @param options.setAside join even if the application has written data here. That data is kept
     * in a subdirectory, and is no longer served
     * @throws {HasData | NeverSent | MeshError} EINVAL (the token is mistyped), ESECURITY (it has
     * expired or was used), ECONFIG (the name is taken, or the services differ), ESTATE
     */
    join(
        token: string,
        options?: ClusterCallOptions & { name?: string; setAside?: boolean },
    ): Promise<void>;
    /** Wait until the machine is running, is a member, and is ready in all of its logs. */
    wait(options?: ClusterCallOptions): Promise<void>;
    /**
     * Remove a machine, which may be dead, or may be this machine.
     * @param options.stolen retire the machine's key at once, and cancel all invitations
     * @throws {NoQuorum | MeshError} ENOPEER, ESTATE (the cluster cannot do without the machine)
     */
    remove(name: string, options?: ClusterCallOptions & { stolen?: boolean }): Promise<void>;
    /**
     * Tell this machine where the other machines are, after all addresses have changed.
     * @param addresses 1 to 16 strings of the form "HOST[:PORT]"
     * @throws {MeshError} ENOPEER if no machine of this cluster has answered at an address
     */
    meet(addresses: readonly string[], options?: ClusterCallOptions): Promise<void>;
    /** Give this machine a new key, and retire its old key. */
    rotate(options?: ClusterCallOptions): Promise<void>;
    /**
     * Give a client access, and write the one file that the client needs. The client uses that file
     * as its peers file, and follows later changes of members, keys and addresses.
     * @param path a new file. Only its owner can read it, because it contains a secret key
     * @throws {MeshError} ECONFIG (the name is taken), ESTATE (the file exists)
     */
    grant(name: string, right: Right, path: string, options?: ClusterCallOptions): Promise<void>;
    /**
     * End a client's access.
     * @throws {Unknown | MeshError} Unknown while a machine is down. ENOPEER for an unknown name
     */
    revoke(name: string, options?: ClusterCallOptions): Promise<void>;
    /**
     * Continue with this machine alone, after a majority was lost, or from a backup. Clients keep
     * their access, and the other machines need new tokens. The promise resolves as for join().
     * @param options.backup a backup file, or a directory of backups. From a directory, each log
     * takes its newest backup that this release can run
     * @param options.setAside let a sole machine that has data take the backup of another
     * installation
     * @throws {HasData | MeshError} ESTATE (the machine is fenced, or no recovery is needed),
     * ECONFIG (a log has no source that this release can run on), ENOSPACE
     */
    recover(
        options?: ClusterCallOptions & { backup?: string; setAside?: boolean },
    ): Promise<Recovery>;
    /**
     * List the data that was set aside on this machine. Nothing deletes it by itself. On a
     * `Cluster`, the replica need not be running, and may use a peers file.
     * @param options.delete "all", or the path of a copy. The call then returns the deleted copies
     * @throws {MeshError} ECONFIG (there is no such copy), ESYSTEM
     */
    oldCopies(options?: { delete?: string }): Promise<OldCopy[]>;
}
export type { ClusterOperations };

/** A managed cluster, as reached through the directory of a machine on this host. A `Replica` or a
 * `Client` takes it in place of a peers file. The constructor does not touch the directory. */
export class Cluster extends ClusterOperations {
    constructor(dataDir: string);
    /** The absolute path of the directory. The logs are stored in its subdirectory `log`. */
    readonly dataDir: string;
}

/** How a machine joins its cluster. */
export interface JoinOptions {
    /** A token from `cluster.invite()`. It is ignored once this machine has joined, unless the
     * machine is fenced and the token is new. */
    join?: string;
    /** Join even if the application has written data here, as in `cluster.join()`. */
    setAside?: boolean;
    /** The "HOST[:PORT]" under which the others reach this machine. It is needed only behind NAT,
     * or to follow a name in DNS. */
    advertise?: string;
}

/* ---- results ---- */

/** How a delivery ended. After "unknown", the handler may have run. After "never_sent", the handler
 * has not run, and never will. */
export type Outcome = "self" | "acked" | "refused" | "unknown" | "never_sent";

export interface Delivery extends Reason {
    name: string;
    outcome: Outcome;
    rttUs: number;
    /** The code of a refusal, or 0 for any other outcome. */
    code: number;
    reply: Buffer;
}

/** The outcome of a message at each replica. */
export interface Receipt extends Reason {
    /** 0 for success, or the library's error code. */
    status: number;
    /** The id of the message, as it appears in log lines and in the output of `zmqnet`. */
    id: string;
    /** The name of the coordinator, or "" if no replica answered. */
    via: string;
    /** The number of acks that the quorum needs. `have` is the number of acks received, and `of` is
     * the number of replicas asked. */
    need: number;
    have: number;
    of: number;
    elapsedUs: number;
    attempts: number;
    /** The hash of the coordinator's peers file. `configDiffers` is true if the client uses a
     * different peers file. */
    peersHash: string;
    configDiffers: boolean;
    /** The deliveries, keyed by the name of the replica. */
    deliveries: Record<string, Delivery>;
    /** The reply, if only one replica was asked. */
    reply: Buffer;
}

/** The result of an append or a query. */
export interface Result extends Reason {
    status: number;
    id: string;
    /** The index of the entry, or 0 for a query. */
    index: number;
    code: number;
    reply: Buffer;
    /** An opaque token for retrying an append. It is set if the append ended with Unknown. */
    retryToken?: string;
    /** A hash of a query's code and reply, as 16 hex digits. Pass it as `knownHash`. */
    hash?: string;
}

/** The result of a query that was answered. */
export interface Answer extends Result {
    hash: string;
}

/** The answers to a watched query. A watch sends the query only while the program is waiting for
 * the next answer, so answers never pile up. */
export interface Watch extends AsyncIterableIterator<Answer> {
    /** End the watch, as `break` does. This also works while a next() is pending. */
    return(): Promise<IteratorResult<Answer>>;
}

/* ---- status: zmqnet.h explains the fields. Lists of names look like "charlie,delta". ---- */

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
    // BEGIN GENERATED by scripts/generate/status-fields. Do not edit: run `make record`.
    /** The name of the replica. */
    name: string;
    /** The role in the configuration: "member", "learner", "observer" or "witness". */
    role: Role;
    /** The last entry on a member's disk, or 0 if unknown. */
    matchIndex: number;
    /** Leader only: how much of the log a learner has received, or 0 if unknown. */
    catchUpPercent: number;
    /** Leader only: the estimated time until a learner has caught up, or 0 if unknown. */
    catchUpEtaS: number;
    /** Leader only: the offset of the member's clock if it is above 5 s, otherwise 0. */
    clockSkewS: number;
    // END GENERATED
}

/** One function of a service: its runs at one replica, and its stored timers or tasks. */
export interface FunctionStatus {
    // BEGIN GENERATED by scripts/generate/status-fields. Do not edit: run `make record`.
    /** One of "command", "query", "timer", "periodic" and "task". */
    kind: string;
    /** The name of the function. */
    name: string;
    /** Runs of a command, a query or a task at this replica. */
    calls: number;
    /** Runs that ended with a refusal. */
    refusals: number;
    /** Runs that failed. */
    failures: number;
    /** Time that the runs have taken. */
    durationUs: number;
    /** Timers or tasks that wait for their next attempt. */
    pending: number;
    /** Pending timers or tasks whose time has come. */
    due: number;
    /** Timers or tasks that are running. */
    running: number;
    /** Timers or tasks that keep failing, and are still retried. */
    failing: number;
    /** Pending timers or tasks that this release cannot read or run. */
    waiting: number;
    /** Timers or tasks that wait for an operator. */
    suspended: number;
    /** For how long the oldest pending timer or task has been due. */
    lateUs: number;
    /** Attempts of a task at this replica that are still alive after their timeout. */
    overdue: number;
    // END GENERATED
}

export interface LogStatus {
    // BEGIN GENERATED by scripts/generate/status-fields. Do not edit: run `make record`.
    /** The name of the log, or "" for an unnamed log. */
    name: string;
    /** The name of the leader, or "" while no leader is known. */
    leader: string;
    /** The current Raft term. */
    term: number;
    /** The last entry in the log of this replica. */
    lastIndex: number;
    /** The last entry known to be durable on a majority. */
    commitIndex: number;
    /** The last entry that this replica has applied. */
    appliedIndex: number;
    /** The size of the log's subdirectory plus the WAL. */
    diskBytes: number;
    /** 99th percentile of recent disk sync latency. */
    syncP99Us: number;
    /** Whether the replica can serve clients. */
    ready: boolean;
    /** The replica has lost data, and does not count towards a quorum until it has caught up. */
    recovering: boolean;
    /** The state of a membership change, which tells why the configuration does not match the
     * peers file yet (see ZMQNET_CHANGES in zmqnet.h). */
    change: string;
    /** The replica that the membership change waits for, or "". */
    changing: string;
    /** The first entry at which the states diverged, or 0. */
    divergedIndex: number;
    /** Whether this replica's results differ from a majority's, or from its own earlier results. */
    diverged: boolean;
    /** The index that this replica must reach to get the witness's vote, or 0. */
    witnessIndex: number;
    /** The errno of a failing disk, or 0. */
    diskError: number;
    /** The voters that are down and no longer in the peers file. */
    absent: string;
    /** The name of the program, from the options of this replica. */
    program: string;
    /** The program version that is in effect. */
    version: number;
    /** The program version that this replica announces. */
    announcedVersion: number;
    /** Leader only: the members whose lower version blocks an upgrade. */
    outdated: string;
    /** The entry that cannot be applied, or 0. */
    stoppedIndex: number;
    /** The replicas that are both in the peers file and in the configuration. */
    members: LogMember[];
    /** The name of a callback that has been running for too long, or "". */
    stuck: string;
    /** How long a callback has been stuck, or 0. */
    stuckS: number;
    /** Leader only: a follower whose lag is not shrinking, or "". */
    lagging: string;
    /** Whether writers are being slowed so that `lagging` can catch up. */
    throttled: boolean;
    /** Leader only: the latest acknowledged entries are only on the leader's disk. */
    oneDisk: boolean;
    /** The number of consecutive failed snapshots. */
    snapshotFailures: number;
    /** The errno of the last failed snapshot, or 0. */
    snapshotError: number;
    /** The signal that killed the snapshot process, or 0. */
    snapshotSignal: number;
    /** The last entry of the latest snapshot. */
    snapshotIndex: number;
    /** Blocking queries waiting at this replica. */
    heldQueries: number;
    /** Leader only: how far the log's time is ahead of the majority's clocks. */
    timeAheadS: number;
    /** If not 0, replaying the entries from `divergedIndex` to this index did not reproduce the
     * results that this replica had recorded. */
    replayDivergedTo: number;
    /** The number of shards, or 0 if the log is not sharded. */
    shards: number;
    /** The number of shards in which this replica votes. */
    shardsHeld: number;
    /** The number of shards that this replica leads. */
    shardsLed: number;
    /** How many of the log's shards have members that do not match the peers file yet. */
    shardsMoving: number;
    /** How many of the log's shards have no known leader. */
    shardsLeaderless: number;
    /** How many of the log's shards have too few members that are up and in the peers file. */
    shardsDegraded: number;
    /** How many of the log's shards are stopped, diverged or impaired at some replica. */
    shardsImpaired: number;
    /** The leaderless shards, as in "3,17,200-255". A long list is cut off. */
    leaderless: string;
    /** The degraded shards, in the same format as `leaderless`. */
    degraded: string;
    /** The impaired shards, in the same format as `leaderless`. */
    impaired: string;
    /** Another log of the same name has replaced this copy, which neither serves nor votes. */
    yielded: boolean;
    /** The number of records in a service's record store. */
    records: number;
    /** The size of the record store. */
    recordsBytes: number;
    /** The size limit of the record store. */
    recordsBytesMax: number;
    /** What the program has reported to the operator, or "". */
    problem: string;
    /** The number of shards that have no leader, or that work at no replica in the peers file. */
    shardsUnavailable: number;
    /** The number of shards that this replica holds, and for which it is ready. */
    shardsWorking: number;
    /** A letter for each shard, as described at struct zmqnet_raft_shards in zmqnet.h. */
    shardMap: string;
    /** The number of shards that have diverged at this replica. */
    shardsDiverged: number;
    /** The shard that `divergedIndex` is about. */
    divergedShard: string;
    /** The number of shards that have stopped at this replica. */
    shardsStopped: number;
    /** The shard that `stoppedIndex` is about. */
    stoppedShard: string;
    /** The number of shards with a stuck callback at this replica. */
    shardsStuck: number;
    /** The shard that `stuck` is about. */
    stuckShard: string;
    /** The number of shards whose snapshots are failing at this replica. */
    shardsUnsaved: number;
    /** The shard that `snapshotFailures` is about. */
    unsavedShard: string;
    /** The disk has no room for new entries, apart from the space that compaction needs. */
    shortOfSpace: boolean;
    /** The number of shards that cannot move because a disk has no room for them. */
    shardsAwaitingSpace: number;
    /** The replicas that lack the space for `shardsAwaitingSpace`, separated by commas. */
    withoutRoom: string;
    /** The peers that have an unrelated log of the same name. */
    unrelated: string;
    /** Calls fail with ECONFLICT until the replicas of one of two unrelated logs stop. */
    conflict: boolean;
    /** The value of the code under which a health report lists `problem`, or 0. */
    problemCode: number;
    /** How long the replica has not been ready, or has known of an unavailable shard. */
    waitingS: number;
    /** Why the log waits for an operator or has stopped at this replica, or "". */
    blocker: string;
    /** The last entry of this replica's newest scheduled backup, or 0. */
    backupIndex: number;
    /** Whether a scheduled backup of this replica is overdue. */
    backupOverdue: boolean;
    /** Why the last scheduled backup has failed, or "". */
    backupError: string;
    /** The seconds for which a slow transaction has been running, until it counts as stuck. */
    executingS: number;
    /** The log uses the service core, which provides timers, tasks and idempotency keys. */
    usesCore: boolean;
    /** This replica of the service runs no timers and no tasks. */
    paused: boolean;
    /** The service's commands, queries and tasks, and its stored work. */
    functions: FunctionStatus[];
    /** How the service's release at this replica stands to the data: "executing", "starting",
     * "indexing", "waiting", "migrating", "failed", "outdated", "refused" or "stateless". It is
     * "" or "outdated" without the service core. */
    standing: string;
    /** Why the release does not execute and what to do, or "". */
    standingReason: string;
    /** The version of a service's data at this replica, or 0 if it is unknown. */
    dataVersion: number;
    /** The version of the data on which the release at this replica runs. */
    releaseVersion: number;
    /** While this replica migrates: "migrating", "validating", "indexing", "backing_up" or
     * "publishing". Otherwise "". */
    migrationPhase: string;
    /** The number of the migration that this replica is running, or 0. */
    migration: number;
    /** The records that the running migration has handled in its present phase. */
    migrationRows: number;
    /** The time until a failed migration is tried again. */
    migrationRetryUs: number;
    /** The size of a service's idempotency keys. They may take half of the size limit. */
    keysBytes: number;
    /** The lifetime of a new idempotency key. */
    keyLifetimeUs: number;
    /** 0 while the idempotency keys have enough room. Otherwise a lifetime that would fit. */
    fittingKeyLifetimeUs: number;
    /** The kind and the name of the function that was running when the previous process ended,
     * such as "command sell". It is "" if there was none, and after 24 hours. */
    crashSuspect: string;
    /** The replica has no data, and refuses calls until somebody creates, joins or restores. */
    awaitsSetUp: boolean;
    /** What the replica can do, as a sum: 1 vote, 2 store, 4 apply, 8 execute and 16 serve. */
    can: number;
    /** The main cause that hinders the replica, such as "no_leader", or "fit". */
    condition: string;
    /** How long the condition has lasted. */
    conditionS: number;
    // END GENERATED
    /** A description of `change`, which is itself a name such as "COMPLETE". */
    changeText: string;
}

export interface Step extends Reason {
    kind: "outcome" | "receipt" | "handled" | "late" | "open" | "waiting" | "sent" | "running";
    /** The other replica in this step, or "" if the step involves a client or no peer. */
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
    /** What the other replicas have reported about their connections, in the order of `peers`. */
    heard: { name: string; ageUs: number; connections: (Reason & { state: PeerState | "?" })[] }[];
    logs: LogStatus[];
    /** The steps of a message, newest first. Only trace() fills this list. */
    steps: Step[];
    stepsAgeUs: number;
    /** What a machine of a managed cluster reports about its membership: the value of a problem's
     * code and the details, or 0 and "". */
    clusterProblemCode: number;
    clusterProblem: string;
    /** The cause of that problem, such as "removed", or "fit". */
    clusterCondition: string;
    /** How long that has lasted. */
    clusterConditionS: number;
}

/** One problem of an installation. Act on `code`, because the wording may change. */
export interface Problem {
    /** Such as "no_majority". docs/guides/runbook.md explains each code. */
    code: string;
    /** The replica that has the problem, or "". */
    machine: string;
    /** The log or the service that has the problem, or "" if it is not about one. */
    log: string;
    /** The problem will not end unless somebody acts. */
    needsPerson: boolean;
    /** A sentence for the users of your product, which never mentions zmqnet. */
    text: string;
    /** For the operator: the technical details, and what to do. */
    remedy: string;
    /** The remedy as a name, such as "start". docs/guides/health.md lists the names. */
    action: string;
    /** The action if a machine or a disk is lost for good, or "none". */
    fallback: string;
}

/** A replica of the peers file, as a health report shows it. */
export interface Machine {
    name: string;
    role: Role;
    isUp: boolean;
    isReady: boolean;
    isLeader: boolean;
}

/** Whether an installation works, and what is wrong with it. */
export interface Health {
    verdict: "healthy" | "degraded" | "unavailable";
    /** For the users of your product: the consequence, and then the main causes. */
    summary: string;
    /** Whether any problem needs a person. */
    needsPerson: boolean;
    /** How many more machines may fail before writes stop. */
    mayFail: number;
    members: Machine[];
    /** The most important problem comes first. */
    problems: Problem[];
}

/** A histogram. counts[i] is the number of durations that exceed the previous bound and are at most
 * boundsUs[i]. The last bucket has no upper bound. */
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

/** A line of diagnostic output. docs/reference/events.md lists the ids. */
export interface LogLine {
    level: Level;
    id: string;
    text: string;
}

export interface Leadership {
    /** The name of the log or shard. */
    log: string;
    /** The fencing token. Any system that the leader writes to should refuse a term that is lower
     * than the highest term it has seen. */
    term: number;
    /** Aborted when this replica learns that it no longer leads, which may be late. */
    signal: AbortSignal;
}

export interface LogEvent {
    /** The name of the log or shard. */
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
    /** If true, the log has stopped at this replica, and an "error" event follows. */
    fatal: boolean;
    /** The entry concerned, or 0. For "dropped", the number of events that were dropped. */
    index: number;
    /** What has happened, and the remedy. */
    text: string;
}

/** The events of clients and replicas. While the event loop is blocked, about 1 MiB of "peer" and
 * "logLine" events are queued, and further ones are dropped. */
export interface NodeEvents {
    peer: [PeerChange];
    /** Without a listener, log lines go to console.error(). */
    logLine: [LogLine];
    /** Another replica runs under this name, a log has stopped, or the option `join` has failed.
     * The `kind` "EREOPEN" means that a join or a recovery has replaced the machine's data: close
     * the replica, and create a new one with new states. As always in Node.js, the process exits
     * unless there is a listener. */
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
    /** The timeout in whole milliseconds, from 1 to 300000, including any time that the call is
     * queued behind other calls. The default is the node's `timeout`. If neither is set, the call
     * gets 6000 ms from the moment at which it leaves the queue. */
    timeout?: number;
    /** Aborting the signal rejects the call immediately, with the signal's reason. A call that has
     * already left the queue may still take effect. */
    signal?: AbortSignal;
}

export interface AskOptions extends CallOptions {
    /** The number of attempts, from 1 to 100, which share the timeout equally. The default is 3. */
    attempts?: number;
    /** Set this if handling the message twice is harmless. The message may then be sent again to a
     * replica that has restarted. */
    idempotent?: boolean;
    /** The channel of the message: 0, which is the default, or one of the replicas' `channels`. */
    channel?: number;
}

export interface SendOptions extends AskOptions {
    /** How many replicas must ack. The default is "all". */
    quorum?: "all" | "majority" | number;
    /** Wait for all outcomes, even after the quorum is reached. Only a replica can use this. */
    waitAll?: boolean;
    /** Called with each outcome as it arrives. Only a replica can use this. */
    onProgress?: (delivery: Delivery) => void;
}

export interface ReadOptions extends CallOptions {
    /** The name of the log. The default is the node's option `log`, or else the only log. */
    log?: string;
}

export interface ShardOptions extends ReadOptions {
    /** The key that selects the shard. The key itself is not sent. A sharded log requires a key,
     * and any other log forbids it. */
    shardKey?: Body;
}

export interface QueryOptions extends ShardOptions {
    /** Pass the `hash` of an earlier answer to make a blocking query. The query waits for a
     * different answer, and rejects with Unchanged if none arrives before the timeout. */
    knownHash?: string;
}

export interface WatchOptions extends ShardOptions {
    /** The timeout for the first answer, in milliseconds. */
    timeout?: number;
    /** Aborting the signal ends the watch, and the `for await` loop throws the signal's reason. */
    signal?: AbortSignal;
    /** If true, a refusal is yielded as an answer with its `code`. Otherwise a refusal ends the
     * watch with Refused. */
    refusals?: boolean;
}

export interface BackupOptions extends ReadOptions {
    /** The timeout for the whole backup in milliseconds, including any wait for earlier backups. It
     * may exceed 300000. By default there is no timeout. */
    timeout?: number;
}

export interface AppendOptions extends ShardOptions {
    /** To retry an append, pass the error of the earlier attempt, and send the same entry. The
     * entry is applied at most once across all attempts. */
    retry?: Unknown;
}

export interface NodeOptions {
    /** The file that contains the secret key. The default is keys/NAME.key for a replica, or
     * keys/client.key for a client, if that file exists beside the peers file. */
    key?: string;
    /** The default `timeout` for calls, in milliseconds. */
    timeout?: number;
    /** The name of the log that calls use by default. It also names the log of `state`. */
    log?: string;
    /** The size limit of a message or a reply, in bytes. The default is 16 MiB. */
    messageMax?: number;
    /** The lowest level of log lines to report. By default, a replica uses "info", and a client
     * reports no log lines. */
    logLevel?: Level;
}

/** What clients and replicas have in common. Every call may also reject with Full, or with a
 * MeshError such as ECLOSED or ETOOBIG. */
declare class MeshNode<
    Events extends Record<keyof Events, unknown[]>,
> extends EventEmitter<Events> {
    /**
     * Broadcast a message to all replicas.
     * @throws {NoQuorum | Refused | Unknown | NeverSent}
     */
    send(message: Body, options?: SendOptions): Promise<Receipt>;
    /**
     * Send a request to one replica.
     * @param name the name of the replica. A client may pass null to ask any replica
     * @throws {Refused | Unknown | NeverSent}
     */
    ask(name: string | null, message: Body, options?: AskOptions): Promise<Receipt>;
    /**
     * Append an entry of at most 1 MiB, and wait until it is durable on a majority and applied. If
     * a client already has an append in flight, it sends the new entry in the next microtask.
     * @throws {Refused | Unknown | NoLeader | NeverSent | ReplyLost}
     */
    append(entry: Body, options?: AppendOptions): Promise<Result>;
    /**
     * Run the state's `query`, which sees every entry that was acknowledged before this call.
     * @throws {Refused | NoLeader | NeverSent | ReplyLost | Unchanged}
     */
    read(query: Body, options?: QueryOptions): Promise<Answer>;
    /**
     * Watch a query with `for await`. The watch yields the current answer, and then a new answer
     * whenever the answer changes. It may skip answers, but never goes back to an older answer. It
     * ends when the node is closed.
     *
     * Until its first answer, a watch fails in the same way as read(). Afterwards, it resumes after
     * an outage of any length, unless two processes in a row have crashed while they had the query.
     * @throws {Refused | ReplyLost | MeshError} for errors that no retry would fix: the node's key
     * is refused, the log no longer exists, or this replica is impaired
     */
    watch(query: Body, options?: WatchOptions): Watch;
    /**
     * Write a backup for `restore`, as `zmqnet backup` does. The backup covers every entry that was
     * acknowledged before this call. A replica backs up its own state. The backups of one node run
     * one at a time. Aborting the `signal` stops a running backup.
     * @param path a regular file. An existing file is replaced only if it is an earlier backup, and
     * only by a complete, verified backup
     * @returns the index of the backup's last entry
     * @throws {NoLeader | NeverSent | Unknown | MeshError} Unknown means that the backup timed out
     */
    backup(path: string, options?: BackupOptions): Promise<number>;
    /**
     * Ask the replicas for their status, and diagnose the installation. The call needs neither a
     * leader nor a majority. A replica that does not answer is a problem in the report, and not an
     * error. Each call makes its own connections, so call it at most about once a second.
     * @param options.log the only log to examine. By default, all logs are examined
     * @param options.timeout how many milliseconds to wait for a silent replica (default: 2000)
     * @throws {MeshError} if this node is closed
     */
    health(options?: { log?: string; timeout?: number }): Promise<Health>;
    /**
     * Get the status of this node. A client can pass `name` to get the status of that replica.
     * @throws {Unknown | NeverSent}
     */
    status(name?: string, options?: CallOptions): Promise<Status>;
    /**
     * Make this replica reload its peers file and key. A client passes the `name` of a replica.
     * @param options.force reload even if majorities of the old and the new file might not
     * intersect
     * @throws {MeshError} with the reason that the replica gives
     */
    reload(name?: string, options?: CallOptions & { force?: boolean }): Promise<Status>;
    /** The peers that this node is using, in the format of readPeers(). */
    peers(options?: { log?: string }): Peers;
    /**
     * Replace this node's peers. Pending calls continue.
     * @throws {MeshError} ECONFIG, ESECURITY or EADDRINUSE, in which case nothing has changed
     */
    updatePeers(peers: PeersSource, options?: { key?: string; force?: boolean }): void;
    /**
     * Transfer leadership, finish pending work, and release all resources. It is safe to call
     * close() more than once.
     * @param options.grace how long pending calls and messages may take to finish, from 0 to 60000
     * ms. The default is 1000 at a replica, and 0 at a client
     */
    close(options?: { grace?: number }): Promise<void>;
}

export interface ClientOptions extends NodeOptions {
    /** The only replica to use as coordinator. By default, the client may use any replica. */
    via?: string;
    /** The data directory of a replica or a service on this machine. The client connects to the
     * socket in that directory, and has an operator's rights. */
    dataDir?: string;
    /** The name of the replica in `dataDir`. The client then reaches the other replicas over the
     * network, with `key`. By default, the local replica relays the connections to the other
     * replicas, so the client needs neither the network nor a key. */
    localReplica?: string;
}

/** A client of a mesh. It keeps the process running only while calls are pending. */
export class Client extends MeshNode<NodeEvents> {
    /** @throws {MeshError} ECONFIG, ENOPEER, ESECURITY */
    constructor(peers: PeersSource, options?: ClientOptions);
    /**
     * Ask the replica in `dataDir` for its peers file. Blocks for at most 5 seconds.
     * @throws {MeshError | NeverSent} ECONFIG, ENOPEER, ESECURITY
     */
    constructor(peers: null, options: ClientOptions & { dataDir: string });
    /** Connect with the key of the machine in `cluster.dataDir`, which need not be running yet. The
     * client follows all changes of the cluster. */
    constructor(cluster: Cluster, options?: Omit<NodeOptions, "key">);
    /**
     * Get the status of a replica, including the `steps` that it remembers for the message `id`.
     * @throws {Unknown | NeverSent}
     */
    trace(name: string, id: string, options?: CallOptions): Promise<Status>;
}

/* ---- replicas ---- */

/** Codes for Message.refuse(), for a replica that cannot handle a message now. TRY_ANOTHER means
 * that the message has had no effect, and MAYBE_DONE means that it may have had an effect. After
 * either code, a client's idempotent ask(null, ...) tries another replica. */
export const TRY_ANOTHER: 65534;
export const MAYBE_DONE: 65533;

export interface Message {
    /** The name of the replica through which the message came. */
    readonly origin: string;
    /** Whether the message was sent by a client of `origin`, or by the replica `origin` itself. */
    readonly sender: "client" | "replica";
    readonly id: string;
    readonly channel: number;
    readonly body: Buffer;
    /**
     * Ack the message, with an optional reply.
     * @throws {MeshError} ETOOBIG or EFULL, in which case the message remains unanswered
     */
    answer(reply?: Body): void;
    /**
     * Refuse the message.
     * @param code 1 to 65532, TRY_ANOTHER or MAYBE_DONE. The default is 1
     */
    refuse(code?: number, text?: string): void;
}

/** The position of a state in a log: the last entry that the state includes. */
export interface Position {
    /** The id of the log, as 16 hex digits. It differs for each log, and after a restore. */
    logId: string;
    index: number;
}

export interface Snapshot extends Position {
    /** The program version in effect at `index`. */
    version: number;
}

/** An entry, as passed to `apply`. All fields are the same at every replica and in every replay.
 * The pair (term, index) can serve as a fencing token. */
export interface Entry extends Snapshot {
    id: string;
    body: Buffer;
    term: number;
    /** When the entry was appended, in microseconds since 1970, by the clocks of a majority. It
     * never decreases within a log. Convert it with `new Date(entry.timeUs / 1000)`. */
    timeUs: number;
}

/** A hand-written state machine. The same state and entry must give the same result at every
 * replica. Only `query` may be async. */
export interface State {
    /**
     * Apply an entry to the state, without any other effect. Returns a reply of at most 1 MiB.
     *
     * Throwing Stop, the error of a system call, or an out-of-memory error stops the replica. Any
     * other unexpected exception refuses the entry with the code 1.
     * @throws {Refused} to refuse the entry. Changes that were already made are not undone
     */
    apply(entry: Entry): Body | void;
    /** Return the whole state, in a format that the given `version` of the program can load. `load`
     * will receive the same version. If `save` throws, the log tries again later. */
    save(snapshot: { version: number }): Body;
    /** Replace the whole state. An exception stops the log. */
    load(saved: Buffer, snapshot: Snapshot): void;
    /** Answer read() without changing the state. May throw Refused. An exception that would stop
     * the replica in `apply` only redirects the client to another replica. */
    query?(body: Buffer, query: { version: number }): Body | void | Promise<Body | void>;
    /** Return a 64-bit hash of the state, which the replicas compare. This method runs after each
     * entry, so maintain the hash incrementally in `apply`. */
    digest?(): bigint | number;
    /** Make an on-disk state durable, and return the position that `apply` or `load` last stored,
     * if any. The first call happens in the constructor of the replica. Omit this method if the
     * state is in memory. See `sync` in zmqnet_raft.h for the full rules. */
    sync?(): Position | undefined;
}

/** A shard at this replica. It holds the keys for which shardOf() returns its `number`. */
export interface Shard {
    number: number;
    count: number;
    /** The name of the shard's log, as in "users.17-of-256". You can pass it to barrier(),
     * logStatus() and snapshot(). */
    name: string;
}

export interface ShardState extends State {
    /** Called after all other methods of the shard's state. If `hasLeft` is true, the shard has
     * moved to other replicas, so delete its data on disk. Otherwise the replica is only
     * closing. */
    drop?(how: { hasLeft: boolean }): void;
}

/** The `state` of a log to which the peers file gives "shards". */
export class Shards {
    /** @param stateClass constructs the empty state of each shard at this replica */
    constructor(stateClass: new (shard: Shard) => ShardState);
    readonly stateClass: new (shard: Shard) => ShardState;
}

/** Each replica that holds the state writes its own backups, and removes the oldest one after a
 * newer one is safe. */
export interface BackupSchedule {
    /** The directory, which is created if its parent exists. Several services and replicas may use
     * the same directory. */
    dir: string;
    /** The milliseconds between two backups. They must be a whole number of seconds, and at most a
     * year. The default is a day. */
    every?: number;
    /** How many backups each replica keeps, from 1 to 1000. The default is 7. */
    keep?: number;
}

export interface LogOptions {
    state: State | Shards;
    /** The name of the log. By default, the log is unnamed. */
    log?: string;
    /** The data directory, which is created if it is missing. The parents of an absolute path must
     * exist. The default is NAME.log, or NAME.LOG.log for a named log, in the current directory. */
    dataDir?: string;
    /** The name of the program. A replica that runs a different program cannot hold this state. */
    program?: string;
    /** The highest program version whose entries this replica can apply. The default is 1. */
    version?: number;
    /** The version that this replica announces to the leader, by default `version`. Announce a
     * lower version to keep a rollback possible. */
    announcedVersion?: number;
    /** Only join an existing log, and never bootstrap a new log. */
    replace?: boolean;
    /** A file or directory written by `zmqnet backup`, from which a new log is bootstrapped. */
    restore?: string;
    /** Make the restored log a copy that never supersedes the original, as for staging. */
    restoreAsCopy?: boolean;
    /** Allow `restore` to be the backup of a log with a different name. */
    restoreOtherLog?: boolean;
    /** Take backups regularly. A sharded log cannot have this option. */
    backups?: BackupSchedule;
    /** Whether clients may append and read. The default is true. */
    clients?: boolean;
    /** Enable leader leases. Reads become faster, but their correctness then depends on clocks. */
    leases?: boolean;
    /** Stop the log at this replica if its state diverges from that of a majority. */
    stopOnDivergence?: boolean;
}

export interface ReplicaOptions extends NodeOptions, Partial<LogOptions> {
    /** Start each log that no replica has. Beyond loopback, a log otherwise waits for one
     * `zmqnet cluster create`, so that a missing disk starts nothing. */
    create?: boolean;
    /** The "ADDRESS[:PORT]" to listen on. The default is the address in the peers file. */
    listen?: string;
    /** How long close() may spend on the snapshots of all logs, in milliseconds. These snapshots
     * let a changed program start without replaying old entries. The default is 10000. With 0,
     * close() takes no snapshots. */
    stopSnapshotTimeout?: number;
    /** The channels, from 1 to 255, on which this replica receives messages in addition to channel
     * 0. Only replicas can send on channels 128 and above. Logs use the channels 127 and 255. */
    channels?: number[];
    /** Additional logs, each with its own name. Logs with the same `dataDir` share disk writes. */
    logs?: LogOptions[];
    /** "ADDRESS:PORT" for the page, health checks and metrics (docs/reference/http.md). */
    http?: string;
    /** The file with the token that may read the status and the metrics over HTTP. */
    httpToken?: string;
    /** The file with the token that may also use `POST /send`. */
    httpWriteToken?: string;
}

/** A replica of a mesh. It starts when it is constructed, and keeps the process running until
 * close(). A method that takes the name of a log throws ENOLOG if this replica lacks that log. */
export class Replica extends MeshNode<ReplicaEvents> implements AsyncIterable<Message> {
    /** @throws {MeshError} ECONFIG, ENOPEER, EADDRINUSE, ESECURITY, ESYSTEM */
    constructor(peers: PeersSource, name: string, options?: ReplicaOptions);
    /**
     * Start a machine of a managed cluster. Blocks for up to a second while the machine asks the
     * others whether it is still a member. The logs must have no `dataDir`, and no shards.
     * @param name by default, the name in the directory, or else the host name
     * @param options.create without `join`, create a cluster of one if the directory has none
     * @param options.awaitSetUp without `create` and `join`, open a directory that belongs to no
     *     cluster. Its logs then wait as they would with a peers file
     * @param options.listen without it, a cluster of one cannot be reached, and so cannot invite
     * @throws {MeshError} EINVAL (the token is mistyped), ECONFIG, EADDRINUSE, ESYSTEM
     */
    constructor(
        cluster: Cluster,
        name?: string | null,
        options?: Omit<ReplicaOptions, "key" | "dataDir"> & JoinOptions & { awaitSetUp?: boolean },
    );
    readonly name: string;
    /** The operations of a managed cluster. With a peers file, only create() works. */
    readonly cluster: ClusterOperations;
    /**
     * Get the state of this machine in its cluster.
     * @throws {MeshError} the error of the event "error", if the cluster requires a new replica
     */
    clusterState(): ClusterState;
    /** Iterate over the messages that this replica receives. The iteration ends at close().
     * While no iteration is open, the replica refuses every message, including its own
     * broadcasts. */
    [Symbol.asyncIterator](): AsyncIterator<Message>;
    /**
     * Wait until this replica has applied every entry that was acknowledged before this call.
     * Reading the state directly is then linearizable. A replica that stores no entries, such as a
     * witness, must use read() instead.
     * @throws {NoLeader | MeshError} EDIVERGED, EAPPLY, ECONFLICT, ECLUSTER
     */
    barrier(options?: ReadOptions): Promise<void>;
    /** Get the status of a log synchronously. Unlike status(), this method does not fill `members`,
     * `absent`, `outdated`, `problem`, `shardMap` and `withoutRoom`. */
    logStatus(log?: string): LogStatus;
    /** Request a snapshot at this replica. `snapshotIndex` of logStatus() shows when the snapshot
     * is durable. */
    snapshot(log?: string): void;
    /** Report a problem that an operator must solve. health() and `zmqnet status` list it with the
     * code "program", and `zmqnet wait --log` does not succeed. The replica continues to serve. An
     * empty text clears the problem, and so does a restart. */
    setProblem(text: string, log?: string): void;
    /** Get histograms of the latencies that were measured since the log was opened. */
    timings(log?: string): Timings;
    /** Transfer leadership, if another replica can take over. Takes at most half a second. */
    transferLeadership(log?: string): Promise<void>;
    /** Set whether /readyz may report the replica as ready. The initial value is true. */
    setReady(ready: boolean): void;
    /**
     * Show a number on the status page and in /metrics.
     * @param name a Prometheus metric name. End it with "_total" if the number only grows
     * @throws {MeshError} EINVAL (the name is invalid), EFULL (there are more than 64 names)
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
