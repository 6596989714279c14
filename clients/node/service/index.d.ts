// SPDX-License-Identifier: MIT
/// <reference types="node" />
import { Client, Leadership, MeshError } from "../index.js";

/* ---- defining a service ---- */

/**
 * `T`, if JSON can carry it. Where it cannot, the compiler asks for `never`: for a promise, a Map,
 * a Date, a bigint or a function.
 */
export type Json<T> = unknown extends T
    ? T
    : T extends string | number | boolean | null | undefined | void
      ? T
      : T extends Function | bigint | symbol
        ? never
        : { [Key in keyof T]: Json<T[Key]> };

/** The state as a query sees it: read-only at any depth. */
export type ReadonlyState<T> =
    T extends Map<infer Key, infer Value>
        ? ReadonlyMap<Key, ReadonlyState<Value>>
        : T extends Set<infer Item>
          ? ReadonlySet<Item>
          : T extends Date | Uint8Array
            ? T
            : { readonly [Key in keyof T]: ReadonlyState<T[Key]> };

/** Commands or queries by name. Each takes one object of named arguments, or nothing. */
export type Methods = Record<string, (args: any) => any>;

/** For each command or query that {@link service} does not accept, the compiler's message. */
export type Mistakes<M extends Methods> = {
    [Name in keyof M & string]: Name extends keyof ServiceBase<{}, {}> | "then"
        ? `the name ${Name} is reserved`
        : [Parameters<M[Name]>, ReturnType<M[Name]>] extends [
                Json<Parameters<M[Name]>> & [args?: object],
                Json<ReturnType<M[Name]>>,
            ]
          ? never
          : `${Name} has to take one object of JSON, return JSON, and not be async`;
}[keyof M & string];

/** The argument of {@link service}. In all of its functions but `state`, `this` is the state. */
export interface ServiceOptions<State, Commands extends Methods, Queries extends Methods> {
    /** The name of the program, such as "Shop": at most 64 characters of `A-Za-z0-9._-`. */
    name: string;
    /** 1 by default. Raise it when you add a field, a command or a query, or change a default. The
     * new version takes effect once all members run it. A sole member needs none. */
    version?: number;
    /**
     * The fields, with their defaults. They may hold what JSON can, and Map, Set, Date, Buffer,
     * bigint, undefined, NaN and Infinity. The keys of a Map and the items of a Set are primitives.
     * No instances of other classes, no functions, and no object in two places: a snapshot could
     * not restore those, and fails with their path.
     */
    state: () => State;
    /**
     * They change the state, at every replica and again in each replay. So they are deterministic
     * and change nothing else; {@link context} has the time and random numbers. A command may throw
     * `Refused`. Any other exception reaches the caller as {@link Failed}, except `Stop`, which
     * stops this replica. **Nothing is rolled back**: check first, and change afterwards.
     *
     * Types do not exist at run time, so check arguments that come from outside your program.
     */
    commands?: Commands & ThisType<State>;
    /** They read the state, linearizably, and change nothing. They may throw `Refused`. */
    queries?: Queries & ThisType<ReadonlyState<State>>;
    /** By version. Each runs once, as a command does, when its version takes effect: after new
     * fields have got their defaults. None runs for a new log. */
    migrations?: Record<number, (this: State) => undefined>;
}

declare const methods: unique symbol;

/** What {@link service} returns, and {@link open} takes. */
export interface Definition<Commands extends Methods, Queries extends Methods> {
    readonly name: string;
    readonly version: number;
    /** @hidden Only for the compiler. */
    readonly [methods]?: [Commands, Queries];
}

/**
 * Define a replicated service: a state, commands that change it, and queries that read it.
 *
 * @example
 * ```ts
 * const Counter = service({
 *     name: "Counter",
 *     state: () => ({ total: 0 }),
 *     commands: {
 *         add({ n }: { n: number }) {
 *             return (this.total += n);
 *         },
 *     },
 * });
 * await using counter = await open(Counter);
 * console.log(await counter.add({ n: 2 }));
 * ```
 * @throws {TypeError} a function is async, a name is reserved or used twice, or a snapshot could
 * not restore the initial state
 */
export function service<
    State extends object,
    Commands extends Methods = {},
    Queries extends Methods = {},
>(
    options: ServiceOptions<State, Commands, Queries> & {
        name: [Mistakes<Commands> | Mistakes<Queries>] extends [never]
            ? string
            : { mistake: Mistakes<Commands> | Mistakes<Queries> };
    },
): Definition<Commands, Queries>;

/** Of the entry that is being applied. The same at every replica, and in every replay. */
export interface Context {
    /** When the entry was appended, by the clocks of a majority. It never decreases in a log. */
    readonly time: Date;
    /** The same in microseconds since 1970. */
    readonly timeUs: number;
    /** Of the schema in effect. During a rolling deploy it is still the previous one. */
    readonly version: number;
    readonly term: number;
    readonly index: number;
    /** A fencing token: it grows from entry to entry, compared term first. */
    readonly token: readonly [term: number, index: number];
    /** As `Math.random()`. Not for secrets: whoever can read the log can compute it. */
    random(): number;
    /** A UUID of version 4, from the same source. */
    uuid(): string;
}

/**
 * In a command or a migration: what takes the place of clocks and random numbers.
 * @throws {Error} anywhere else, also in a query
 */
export function context(): Context;

/** A command or query has thrown an unexpected exception, whose stack is in the replica's own log.
 * What the command had changed stays changed. */
export class Failed extends MeshError {}

/* ---- running and calling it ---- */

/** The options of {@link open}. Each `$VARIABLE` is the default, from the environment. */
export interface OpenOptions {
    /** The path of the peers file: `$ZMQNET_PEERS`, `$PEERS_PATH`, or with a name `peers.json`. */
    peers?: string;
    /** The replica of the peers file that runs here: `$ZMQNET_NAME`. */
    name?: string;
    /** `$ZMQNET_DATA`, or for the service "Shop" `shop.data`. All workers of a replica share it,
     * and each replica needs its own. */
    dataDir?: string;
    /** The file with the secret key: `$ZMQNET_KEY`, or `keys/NAME.key` beside the peers file;
     * without a name `keys/client.key`. */
    keyFile?: string;
    /** With false this process only calls, and never becomes the replica. */
    replica?: boolean;
    /** Whole milliseconds for each call, with its retries: 1 to 300000, by default 10000. */
    timeout?: number;
    /** Whole milliseconds after which `open` gives up; by default it never does. */
    readyTimeout?: number;
    /** "ADDRESS[:PORT]": `$ZMQNET_LISTEN`, or the address in the peers file. */
    listen?: string;
    /** "ADDRESS:PORT" for the page, health checks and metrics: `$ZMQNET_HTTP`. */
    http?: string;
    /** The file with the token that those HTTP requests need: `$ZMQNET_HTTP_TOKEN`. */
    httpToken?: string;
    /** Join an existing log, and never begin one: `$ZMQNET_REPLACE`. */
    replace?: boolean;
    /** A file from `zmqnet backup`, with which a new log begins: `$ZMQNET_RESTORE`. */
    restore?: string;
    /** By default the service's `version`. A lower one keeps a rollback possible. */
    announcedVersion?: number;
    /** Milliseconds that the snapshot of a clean stop may take; by default 10000. */
    stopSnapshotTimeout?: number;
}

/** The options of {@link Caller.using}. */
export interface UsingOptions {
    /** An idempotency key of 1 to 255 characters, such as the id of a request. For 24 hours, or
     * 100 000 keys, the same command with the same arguments gets the first result again, and does
     * not run. Another one gets `Refused` with 422. Queries ignore the key. */
    key?: string;
    /** Whole milliseconds for each call, with its retries; for a watch, for its first answer. */
    timeout?: number;
    /** Rejects calls and ends watches, with its reason. A command may still take effect. */
    signal?: AbortSignal;
}

/** A result at the caller: JSON has `null` for `undefined`. */
export type Returned<T> = T extends void ? null : T;

/**
 * Commands and queries as async functions. A call retries until its timeout, and takes effect once
 * at most. It rejects with:
 *
 * - `Refused`: by the command; or 400 (malformed), 422 (see `key`), 501 (not yet in effect)
 * - {@link Failed}: the command has thrown something else
 * - `Unknown`: the time is up, and the command may take effect. Call again with the same `key`
 * - `NoLeader`, `NeverSent`, `Full`: the time is up, and the command has had no effect
 * - `ReplyLost`: the command has run, but its result has more than 1 MiB
 * - `TypeError`: the arguments are no JSON
 */
export type Calls<M extends Methods> = {
    readonly [Name in keyof M]: (
        ...args: Parameters<M[Name]>
    ) => Promise<Returned<ReturnType<M[Name]>>>;
};

/**
 * Queries for `for await`: the present result, and then each different one. A watch may skip
 * results, but never goes back to an older one. It outlasts outages and takeovers, and ends with
 * `break`, its `return()`, or `close()`. It throws `Refused` or {@link Failed} if the query does.
 */
export type Watches<Queries extends Methods> = {
    readonly [Name in keyof Queries]: (
        ...args: Parameters<Queries[Name]>
    ) => AsyncIterableIterator<Returned<ReturnType<Queries[Name]>>>;
};

/** What a handle has beside {@link Calls}, also after `using()`. */
export interface Caller<Commands extends Methods, Queries extends Methods> {
    /** `for await (const n of shop.watch.left({ item: "tea" }))` */
    readonly watch: Watches<Queries>;
    /** The same calls with other options: `shop.using({ key }).sell({ item: "tea", n: 1 })`. */
    using(options: UsingOptions): Calls<Commands> & Calls<Queries> & Caller<Commands, Queries>;
}

/** What the task of {@link ServiceBase.whileLeading} gets. */
export interface Leading extends Pick<Leadership, "signal"> {
    /** The term, as a fencing token: have whatever the task writes to refuse lower ones. */
    token: number;
}

/** What a {@link Service} has beside its commands and queries, which cannot have these names. */
export interface ServiceBase<Commands extends Methods, Queries extends Methods>
    extends Caller<Commands, Queries> {
    /** Whether this process is the replica at the moment. */
    readonly isReplica: boolean;
    /** Makes all calls of this handle. For `backup()` and `status()`. */
    readonly client: Client;
    /**
     * Run a task whenever this process is the replica and leads. Its `signal` is aborted when that
     * ends, which the replica may learn late: so use the `token`. A task that throws is logged, and
     * runs again after a second. No run begins before the previous one has ended.
     */
    whileLeading(task: (leading: Leading) => unknown): void;
    /** Stop the replica cleanly, if it runs here, and let another worker take over. Open calls
     * reject. It does not wait for the tasks that it aborts. May be repeated. */
    close(): Promise<void>;
    /** `close()`, for `await using`. */
    [Symbol.asyncDispose](): Promise<void>;
}

/** An open service: its commands and queries as {@link Calls}, and {@link ServiceBase}. */
export type Service<D> =
    D extends Definition<infer Commands, infer Queries>
        ? Calls<Commands> & Calls<Queries> & ServiceBase<Commands, Queries>
        : never;

/**
 * Run a service, or connect to it. Resolves when it is ready, and meanwhile says on standard error
 * what it waits for.
 *
 * | given | this process is |
 * |---|---|
 * | nothing | a worker of a sole replica on a free loopback port, with keys of its own |
 * | `name` | a worker of that replica of the peers file |
 * | only `peers`, or `replica: false` | a client |
 *
 * Of the workers with one `dataDir`, one is the replica, and another takes over when it exits. The
 * one whose code was loaded last is preferred, and a `node:cluster` primary yields to its workers.
 * A worker thread is only ever a client. A worker keeps its process running until `close()`. If the
 * replica fails later, that is logged, and the workers start it again.
 *
 * @throws {MeshError} the peers file is missing; the port is taken; the data directory is another
 * replica's; the schema has changed without a new version; a replay differs; `readyTimeout`
 */
export function open<Commands extends Methods, Queries extends Methods>(
    definition: Definition<Commands, Queries>,
    options?: OpenOptions,
): Promise<Service<Definition<Commands, Queries>>>;

export {};
