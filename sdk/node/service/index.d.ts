// SPDX-License-Identifier: MIT
/// <reference types="node" />
import {
    BackupSchedule,
    Client,
    ClusterOperations,
    Health,
    JoinOptions,
    Leadership,
    MeshError,
} from "../index.js";

/* ---- defining a service ---- */

/** `T`, if JSON can represent it. A promise, a Map, a Date, a bigint or a function causes a
 * compiler error that mentions `never`. */
export type Json<T> = unknown extends T
    ? T
    : T extends string | number | boolean | null | undefined | void
      ? T
      : T extends Function | bigint | symbol
        ? never
        : { [Key in keyof T]: Json<T[Key]> };

/** The state as a query sees it: read-only at any depth. */
export type ReadonlyState<T> =
    T extends Table<infer K, infer Row>
        ? ReadonlyTable<K, ReadonlyState<Row>>
        : T extends Index<infer K, infer Row, infer Parts>
          ? Index<K, ReadonlyState<Row>, Parts>
          : T extends Map<infer K, infer Value>
            ? ReadonlyMap<K, ReadonlyState<Value>>
            : T extends Set<infer Item>
              ? ReadonlySet<Item>
              : T extends Date | Uint8Array
                ? T
                : { readonly [Name in keyof T]: ReadonlyState<T[Name]> };

/** A schema of any library that implements [Standard Schema](https://standardschema.dev), such as
 * zod, valibot or arktype. It must not be async. */
export interface Schema<Input = unknown, Output = Input> {
    readonly "~standard": {
        readonly validate: (value: unknown) => unknown;
        readonly types?: { readonly input: Input; readonly output: Output } | undefined;
    };
}

/** Commands or queries by name. Each takes one object of named arguments, or nothing. */
export type Methods = Record<string, (...args: any) => any>;

/** The compiler's error message for each command or query that {@link service} does not accept. */
export type Mistakes<M extends Methods> = {
    [Name in keyof M & string]: Name extends keyof ServiceBase<{}, {}> | "then"
        ? `the name ${Name} is reserved`
        : [Parameters<M[Name]>, ReturnType<M[Name]>] extends [
                Json<Parameters<M[Name]>> & [args?: object],
                Json<ReturnType<M[Name]>>,
            ]
          ? never
          : `${Name} must take one object and not be async. JSON has no Date, Map or bigint`;
}[keyof M & string];

/** A method with a validation schema receives the schema's output type. */
export type Checked<Args> = {
    [Name in keyof Args]?: (args: Args[Name] extends Schema<any, infer Out> ? Out : never) => any;
};

/** The methods as their callers see them. A method with a validation schema takes the schema's
 * input type. */
export type Called<M extends Methods, Args> = {
    [Name in keyof M]: Name extends keyof Args
        ? (args: Args[Name] extends Schema<infer In, any> ? In : never) => ReturnType<M[Name]>
        : M[Name];
};

/** The argument of {@link service}. In commands and queries, `this` is the state. */
export interface ServiceOptions<State, Commands extends Methods, Queries extends Methods, Args> {
    /** The name of the service and of its log, such as "Shop". It consists of 1 to 64 characters
     * from `A-Za-z0-9._-`. */
    name: string;
    /**
     * The fields with their defaults, the tables, and the indexes. An ordinary field is stored as
     * one record, so put anything that grows into a {@link table}.
     *
     * A record may hold JSON values, and Map, Set, Date, Buffer, bigint, undefined, NaN and
     * Infinity. The keys of a Map and the items of a Set must be primitives. A command that stores
     * anything else fails. An object that is stored in two places becomes two objects.
     *
     * A command also fails if it changes a stored value between number, string, boolean and bigint,
     * or from a finite number to NaN. Only a migration may do that.
     */
    state: () => State;
    /**
     * The leader runs the commands one at a time, each as a transaction. If a command throws,
     * nothing changes. The caller gets a `Refused` as it was thrown, and anything else as
     * {@link Failed}.
     *
     * A command may use clocks and random numbers. It may run again after a failover, but it
     * commits at most once. So it must not have other effects, such as sending an e-mail. Use a
     * task for side effects.
     */
    commands?: Commands & NoInfer<Checked<Args>> & ThisType<State>;
    /** Queries only read the state. They see every command that was acknowledged before the
     * call. */
    queries?: Queries & NoInfer<Checked<Args>> & ThisType<ReadonlyState<State>>;
    /**
     * Commands that also run by themselves, without arguments: `{ purge: 3600000 }`. An interval is
     * in milliseconds, from 10 ms to 10 years. For other schedules, see {@link Periodic}. A
     * periodic command is internal by default.
     *
     * The first run is one interval after the deploy. Restarts and later deploys keep the schedule.
     * After an outage the command runs once, however many intervals have passed. A run that fails
     * never ends the schedule.
     */
    periodic?: { [Name in keyof NoInfer<Commands>]?: number | Periodic };
    /** The commands that only the service's own timers and tasks may call. Any other caller is
     * refused with the code 403. `service()` checks these names, but the compiler does not. */
    internal?: readonly string[];
    /**
     * Functions that may have side effects, and may be async. A command starts one with
     * {@link enqueue}. It then runs at least once, in the process of the leader. It runs outside of
     * any transaction, so it has no `this`.
     *
     * Write `tasks` after `commands` and `queries`, so that the compiler knows `task.service`.
     */
    tasks?: Tasks<Args, NoInfer<TaskService<Called<Commands, Args>, Called<Queries, Args>>>>;
    /** Validation schemas for arguments, keyed by the name of a command, a query or a task. If the
     * arguments do not fit, the replica refuses the call with the code 400. Without a schema,
     * nothing checks the arguments at run time. */
    args?: Args & Record<string, Schema<any, any>>;
    /**
     * `2(data) { ... }` converts the stored data from version 1 to version 2, and so on. A release
     * runs only on data of its own version, so the first replica that has a new migration runs it
     * inside {@link open}. Either all pending migrations take effect, or none does. Afterwards,
     * releases that lack them no longer run calls. A new service runs no migrations.
     *
     * A migration blocks the event loop. It may run again, so it must have no other effects.
     */
    migrations?: Record<number, (this: void, data: StoredData) => undefined>;
    /** For each command, query or task whose arguments or result have changed their meaning, the
     * number of the migration with which they last did: `{ refund: 2 }`. Older callers are then
     * refused with the code 501. That migration must update or discard the function's stored timers
     * and tasks, with {@link StoredData.work}. */
    since?: Record<string, number>;
    /** For how many milliseconds the service keeps each idempotency key, from 1 s to 10 years. The
     * default is 24 hours. Keys that were stored with a longer lifetime keep it. */
    keyLifetime?: number;
    /** Renames fields and tables without touching their data: `{ newName: "oldName" }`. */
    storedAs?: { [Name in keyof NoInfer<State>]?: string };
    /** The tables and fields that the service no longer has, and whose data stays stored:
     * `["coupons", "orders[].note"]`. A release needs this only if it also adds a name, because
     * that would look like a rename. Keep the entries for as long as a customer may upgrade from a
     * release that had the old names. */
    removed?: readonly string[];
}

/** The argument of a migration: exactly what is stored, by the stored names. No default is filled
 * in, and no schema runs. You can change rows and fields in place until the migration returns. */
export interface StoredData {
    /** The ordinary fields. A field that was never written is absent. */
    readonly fields: StoredFields;
    /** A table that does not exist is empty. Its name must occur in the data, in the state, or in
     * a call of `createTable()`, `renameTable()` or `dropTable()` in any migration. */
    table<K extends Key = any, Row = any>(name: string): StoredTable<K, Row>;
    /** As `table(name)`, for a table that the data and the state may both lack. */
    createTable<K extends Key = any, Row = any>(name: string): StoredTable<K, Row>;
    /** Does nothing if `from` does not exist.
     * @throws {TypeError} if both tables have rows */
    renameTable(from: string, to: string): void;
    /** Does nothing if the table does not exist. */
    dropTable(name: string): void;
    /** The stored timers and tasks of a function, which this release need not have. */
    work<Args extends object = any>(name: string): StoredWork<Args>;
}

/** The methods of a Map, for the fields or for a table in a migration. */
export interface StoredMap<K, Value> extends Iterable<[K, Value]> {
    readonly size: number;
    get(key: K): Value | undefined;
    has(key: K): boolean;
    set(key: K, value: unknown): this;
    getOrInsert(key: K, value: Value): Value;
    getOrInsertComputed(key: K, compute: (key: K) => Value): Value;
    delete(key: K): boolean;
    clear(): void;
    keys(): IteratorObject<K, undefined>;
    values(): IteratorObject<Value, undefined>;
    entries(): IteratorObject<[K, Value], undefined>;
    forEach(visit: (value: Value, key: K, map: this) => void, thisArg?: unknown): void;
}

/** The ordinary fields in a migration. */
export interface StoredFields extends StoredMap<string, any> {
    get<T = any>(name: string): T | undefined;
}

/** A table in a migration, like a Map in the order of its keys. A loop reads one row at a time. It
 * also visits the rows that it inserts ahead of itself. */
export interface StoredTable<K, Row> extends StoredMap<K, Row> {
    /** Replaces each row by what `convert` returns.
     * @throws {TypeError} if `convert` returns nothing, or changes the row and returns something
     * else than a row */
    update(convert: (row: Row, key: K) => {} | null): void;
    deleteWhere(test: (row: Row, key: K) => boolean): void;
}

/** The stored timers and tasks of one function, in a migration. They keep their ids and times. */
export interface StoredWork<Args> {
    /** Replaces the arguments of each item by what `convert` returns. */
    update(convert: (args: Args) => object): void;
    /** Deletes the items that pass the test, or all items. */
    discard(test?: (args: Args) => boolean): void;
    /** Gives the items to another function. */
    rename(name: string): void;
}

/** The schedule of a periodic command: an interval, or a cron expression. */
export type Periodic = (
    | {
          /** The interval, in milliseconds. */
          every: number;
          cron?: never;
          timezone?: never;
      }
    | {
          /** Five fields, as in "0 3 * * *": minute, hour, day, month and day of the week. They
           * mean what they mean to Debian's cron, also when the clocks change. The rules are in
           * docs/reference/cron.md. */
          cron: string;
          /** A name such as "Europe/Berlin". The default is "UTC". */
          timezone?: string;
          every?: never;
      }
) & {
    /** If false, any client may also call the command. */
    internal?: boolean;
};

declare const methods: unique symbol;

/** What {@link service} returns, and {@link open} takes. */
export interface Definition<Commands extends Methods, Queries extends Methods> {
    readonly name: string;
    /** The version of the service's data: 1, or the number of its last migration. */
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
 * @throws {TypeError} a function is async, a name is reserved or used twice, or the initial state
 * is not constant or cannot be stored
 */
export function service<
    State extends object,
    Commands extends Methods = {},
    Queries extends Methods = {},
    Args extends object = {},
>(
    options: ServiceOptions<State, Commands, Queries, Args> & {
        name: [Mistakes<Called<Commands, Args>> | Mistakes<Called<Queries, Args>>] extends [never]
            ? string
            : { mistake: Mistakes<Called<Commands, Args>> | Mistakes<Called<Queries, Args>> };
    },
): Definition<Called<Commands, Args>, Called<Queries, Args>>;

/** Information about the running command. A query cannot read its time or its token. */
export interface Context {
    /** The log's time. Unlike the clock of the leader, it never goes back in a failover, and a test
     * can set it. */
    readonly time: Date;
    /** The log's time, in microseconds since 1970. */
    readonly timeUs: number;
    readonly term: number;
    readonly index: number;
    /** A fencing token, which increases from command to command. Compare the terms first, and then
     * the indexes. */
    readonly token: readonly [term: number, index: number];
    /** Identifies the log, as 16 hexadecimal digits. It changes with each restore and each
     * recovery. A service that stores it can therefore notice that it may have lost writes. */
    readonly logId: string;
    /** The same as `Math.random()`. */
    random(): number;
    /** The same as `crypto.randomUUID()`. */
    uuid(): string;
}

/**
 * Returns the context of the running command or query.
 * @throws {Error} outside of a command or a query
 */
export function context(): Context;

/** A command or a query has failed, and nothing was changed. It has thrown an unexpected exception,
 * has stored or returned a value that is not allowed, or has exceeded a size limit. The message
 * says which, and the replica logs the stack. */
export class Failed extends MeshError {}

/* ---- timers and tasks ---- */

/**
 * Schedules a command of the same service. Call it in a command or a migration.
 *
 * The timer exists only if the calling command commits. It never fires before its time, by the
 * log's clock, and its command commits exactly once. That command is interrupted after 5 seconds.
 * If it fails, it is retried for about three days, and is then suspended. A refusal ends the timer.
 *
 * @example
 * ```ts
 * setTimer(`order ${id}`, 15 * 60000, "expire", { id });
 * ```
 * @param key 1 to 255 characters. The timer replaces any timer of the service that has the same
 * key. With null, the timer cannot be replaced or cancelled.
 * @param when a time, or a delay in milliseconds
 * @param command the name of the command
 * @param args its arguments, which may take at most 256 KiB as JSON
 * @throws {TypeError} there is no such command, or an argument is wrong
 * @throws {Error} outside of a command or a migration
 */
export function setTimer<Args extends object>(
    key: string | null,
    when: Date | number,
    command: string,
    args?: Args & Json<Args>,
): void;

/**
 * Deletes the timer with this key, and returns whether there was one. If the calling command
 * commits, the timer never fires, even if it is already due.
 * @throws {Error} outside of a command or a migration
 */
export function cancelTimer(key: string): boolean;

/**
 * Stores a task, which starts after the calling command has committed.
 *
 * @param task its name in `tasks`
 * @param args its arguments, which may take at most 256 KiB as JSON
 * @returns its {@link Task.id}
 * @throws {TypeError} there is no such task, or the arguments are wrong
 * @throws {Error} outside of a command or a migration
 */
export function enqueue<Args extends object>(task: string, args?: Args & Json<Args>): string;

/** The calls that a task can make to its own service. */
export type TaskService<Commands extends Methods, Queries extends Methods> = Calls<Commands> &
    Calls<Queries> & {
        /** As {@link Caller.using}. */
        using(options: UsingOptions): TaskService<Commands, Queries>;
    };

/** One attempt of a task. It is the second argument of the task's function. */
export interface Task<Own = any> {
    /** The task's unique id, which is the same in all attempts. Give it to the receiver of the side
     * effect, for example as an Idempotency-Key, so that the receiver can detect repeats. */
    readonly id: string;
    /** 1, plus the number of attempts that have failed. A repeat after a crash does not count. */
    readonly attempt: number;
    /** Aborted at the timeout, when the replica no longer leads, and 5 seconds after it has begun
     * to stop or to hand over. The function's result is then ignored. Pass the signal to `fetch()`
     * and similar functions, because nothing else can stop a task that is waiting. */
    readonly signal: AbortSignal;
    /** A handle for calling the task's own service, which also works in a sandbox. It may call
     * internal commands. A retry of the task repeats its calls, so each command must tolerate a
     * repeat. */
    readonly service: Own;
}

/** The attempt fails if the function throws or rejects. Its result is ignored. It is interrupted if
 * it blocks the event loop for 5 seconds before its first `await`. Each attempt starts in an
 * async context of its own, so it inherits nothing from an `AsyncLocalStorage`. */
export type TaskFunction<Args, Own> = (this: void, args: Args, task: Task<Own>) => unknown;

/** A task with its own limits instead of the defaults. */
export interface TaskOptions<Args, Own> {
    run: TaskFunction<Args, Own>;
    /** The timeout of each attempt, in whole milliseconds. The default is 60000, and the maximum is
     * one day. An attempt that takes longer counts as failed. */
    timeout?: number;
    /** How many attempts of this task the leader runs at a time: 1 to 1000, by default 10. An
     * attempt counts until its promise settles, even after its timeout. */
    concurrency?: number;
    /** The number of failures after which the task is suspended: 1 to 1000, by default 110, which
     * last for about three days. The delay after a failure starts at one second, and doubles up to
     * one hour. Jitter shortens it by up to half. */
    attempts?: number;
    /** How many attempts may start per second. By default there is no limit. */
    rate?: number;
}

/** A task throws this to choose the time of its next attempt, as for a `Retry-After` header. The
 * attempt counts as a failure, but suspends the task only if the task has set `attempts`. */
export class Retry extends Error {
    /** @param after a time, or a delay in milliseconds */
    constructor(after: Date | number, text?: string);
    readonly after: Date | number;
}

/** A task throws this if no retry can succeed. The task is then suspended at once. */
export class PermanentFailure extends Error {}

/** A stored timer or task. */
export interface WorkItem {
    /** The id of the item. For a timer with a key, the id is "timer:KEY". */
    id: string;
    kind: "timer" | "periodic" | "task";
    /** The name of the command or the task. */
    call: string;
    args: Record<string, unknown>;
    state: "pending" | "running" | "suspended";
    /** The time of its next attempt or of its suspension, such as "2030-01-01T12:00:00Z". */
    due: string;
    /** The number of attempts that have failed. */
    failures: number;
    /** Why the last attempt has failed, or "". */
    error: string;
}

/** The numbers of the stored timers or tasks of one function. */
export interface BacklogRow extends Pick<WorkItem, "kind" | "call"> {
    pending: number;
    /** The pending items whose time has come. */
    due: number;
    running: number;
    /** The items that have failed at least five times, and are still being retried. */
    failing: number;
    /** The items that wait for a release that can read them. */
    waiting: number;
    suspended: number;
    /** For how long the oldest pending item has been due, in microseconds. */
    lateUs: number;
    /** Whether the release that has answered lacks the function. */
    isMissing: boolean;
}

/** Selects timers and tasks. "failing" includes the suspended items. "future" selects the timers
 * for an absolute time that were set before the clock was reset, in what is now the future. */
export type WorkState = WorkItem["state"] | "failing" | "future" | "any";

/** Some items by their ids, the items of one command or task, or the items of all functions. */
export type WorkSelection = { ids: readonly string[] } | { call: string } | { all: true };

/** What `zmqnet work`, `retry`, `discard`, `resume` and `reset-clock` do. These calls need a key
 * with the right `operate`, or the replica's local socket. The leader logs each change. */
export interface Operator {
    /** Returns a row for each function that has stored work. */
    backlog(): Promise<BacklogRow[]>;
    /** Returns the items in a state, by default "failing", with the earliest first. */
    work(options?: { state?: WorkState; call?: string }): Promise<WorkItem[]>;
    /** Makes failed items due now, with all of their attempts, and returns their number. `call` and
     * `all` select the items that are failing or suspended.
     * @throws {Refused} if an id is unknown, or if its item has not failed */
    retry(selection: WorkSelection): Promise<number>;
    /** Deletes items, and returns their number. `call` and `all` select the items in `state`, by
     * default "suspended". A running task is not interrupted.
     * @throws {Refused} if an id is unknown */
    discard(selection: WorkSelection & { state?: WorkState }): Promise<number>;
    /** Lets a service that was restored as a copy run its timers and tasks from now on. Returns
     * whether it was a paused copy. The option `paused` of a replica still applies. */
    resume(): Promise<boolean>;
    /** Sets the log's time back to the clocks of the majority, and returns by how many milliseconds
     * it went back. Correct those clocks first. Timers that have fired and idempotency keys that
     * have expired are not restored. */
    resetClock(): Promise<number>;
    /** Limits the lifetime of all idempotency keys, including the stored ones, and returns the
     * lifetime that a new key now gets. Both are in milliseconds. A call that is repeated after
     * that time runs again. The keys of tasks are not affected. The limit stays until a call with
     * `null` removes it. A limit above the declared lifetime is refused. */
    shortenKeys(lifetime: number | null): Promise<number>;
    /** Returns the name under which the health report lists this machine. A join may change it.
     * The name is "" in a client, and before the first start of a machine without the option
     * `name`. The call needs no running replica. */
    machineName(): Promise<string>;
    /** Returns the service's backups on this machine, with the latest data first. These are the
     * files `*.backup` in the directory of the option `backups`, and the backups from before the
     * last upgrades. The call needs no running replica. It reads only the start of each file, and
     * omits a file whose start is corrupt. */
    backups(): Promise<BackupFile[]>;
}

/** A backup on this machine. Pass `path` to `openBackup()`, or to `cluster.recover()`. */
export interface BackupFile {
    path: string;
    /** The backup has the writes up to this time of the log. */
    time: Date;
    /** The index of its last entry. */
    index: number;
    /** The size in bytes. */
    size: number;
    /** A migration has written the backup, so it has the previous release's data. */
    isBeforeUpgrade: boolean;
    /** The backup belongs to another installation than this machine's data, for example because it
     * was taken before a join. Always false while the machine has no data. */
    isForeign: boolean;
}

/** A member of `tasks`. */
export type TaskOf<Args, Own> = TaskFunction<Args, Own> | TaskOptions<Args, Own>;

/** Tasks, keyed by name. A task with a validation schema receives the schema's output type. */
export type Tasks<Args, Own> = {
    [Name in (keyof Args & string) | (string & {})]?: TaskOf<
        Name extends keyof Args ? (Args[Name] extends Schema<any, infer Out> ? Out : never) : any,
        Own
    >;
};

/* ---- tables ---- */

/** One part of a key. Numbers and bigints sort together. Strings sort by their code points. */
export type KeyPart = string | number | bigint | boolean | Date | Buffer | null;

/** The key of a row: one part, or an array of parts. */
export type Key = KeyPart | readonly KeyPart[];

/** The values of one or more of the first parts of a key. Do not negate the value of a descending
 * part. */
export type Search<Parts> = Parts extends readonly [infer First, ...infer Rest]
    ? [Exclude<First, undefined>] | [Exclude<First, undefined>, ...Search<Rest>]
    : never;

/** The type of a bound for the part of a key that follows the `Values`. */
export type Bound<Parts, Values extends readonly unknown[]> = Parts extends readonly unknown[]
    ? NonNullable<Parts[Values["length"]]>
    : never;

/** Rows, keys or entries in sorted order. They are read only as you iterate. A loop visits the rows
 * that were selected when it began, except for those that it has since deleted or moved out of the
 * range.
 *
 * Each loop, and each helper such as `map()` or `toArray()`, starts at the first item. After a call
 * of `next()`, they continue from there instead, as with the iterator of a Map. */
export interface View<T> extends IteratorObject<T, undefined> {
    /** The number of items. Counting does not read the items. */
    readonly size: number;
    first(): T | undefined;
    /** Returns up to `limit` items, and the cursor for the next page, which is null after the last
     * page. A cursor is a URL-safe string. It stays valid while rows are added or deleted. */
    page(limit: number, cursor?: string | null): { items: T[]; cursor: string | null };
}

/** The rows that `range()` or `all()` has selected. The bounds apply to the next part of the key,
 * and exclude the rows in which that part is null. Each method returns a new range.
 *
 * A bound throws a TypeError if it is null or undefined. Reading the range throws a TypeError if a
 * stored value has another type than the bound, such as a number and a Date. */
export interface Range<K, Row, B = never> extends View<Row> {
    /** Only the rows with a greater value. */
    gt(bound: B): Range<K, Row, B>;
    /** Only the rows with a greater or equal value. */
    gte(bound: B): Range<K, Row, B>;
    /** Only the rows with a lesser value. */
    lt(bound: B): Range<K, Row, B>;
    /** Only the rows with a lesser or equal value. */
    lte(bound: B): Range<K, Row, B>;
    /** The same rows in the opposite order. */
    reverse(): Range<K, Row, B>;
    /** The keys under which these rows are stored in their table. */
    keys(): View<K>;
    entries(): View<[K, Row]>;
}

/** What a table and an index have in common. */
export interface Sorted<K, Row, Parts> {
    /** Selects all rows, as in `jobs.all().gte(100)`. */
    all(): Range<K, Row, Bound<Parts, []>>;
    /** Selects the rows whose key starts with these values, as in `byUrgency.range("ready").gt(5)`.
     * Throws a TypeError if there is no value, or if one is not a {@link KeyPart}. */
    range<Values extends Search<Parts>>(...values: Values): Range<K, Row, Bound<Parts, Values>>;
    /** Returns the first row that `range()` would select. In a unique index, it throws a TypeError
     * for null, because null does not identify a row. */
    first(...values: Search<Parts>): Row | undefined;
    /** Counts the rows that `range()` would select, without reading them. */
    count(...values: Search<Parts>): number;
}

/** A {@link Table} in a query. */
export interface ReadonlyTable<K, Row>
    extends Sorted<K, Row, [K] extends [readonly unknown[]] ? K : [K]>, Iterable<[K, Row]> {
    readonly size: number;
    get(key: K): Row | undefined;
    has(key: K): boolean;
    keys(): View<K>;
    values(): View<Row>;
    entries(): View<[K, Row]>;
    /** Visits the same rows as a loop over the table. */
    forEach(visit: (row: Row, key: K, table: this) => void, thisArg?: unknown): void;
    [Symbol.iterator](): IteratorObject<[K, Row], undefined>;
}

/** Like a Map, but sorted by key, and with each row in a record of its own. So the cost of a call
 * depends only on the rows that it uses. A command may change a row in place. */
export interface Table<K, Row> extends ReadonlyTable<K, Row> {
    set(key: K, row: Row): this;
    /** Returns the row with this key, after inserting `row` if there is none. */
    getOrInsert(key: K, row: Row): Row;
    /** As {@link getOrInsert}, but calls `compute` only if the row is missing. */
    getOrInsertComputed(key: K, compute: (key: K) => Row): Row;
    delete(key: K): boolean;
    clear(): void;
}

declare const parts: unique symbol;

/** The rows of a table, sorted by some of their fields. Rows that are equal in those fields are
 * sorted by their keys. */
export interface Index<K, Row, Parts> extends Sorted<K, Row, Parts> {
    /** @hidden Only for the compiler. */
    readonly [parts]: Parts;
}

/** The options of {@link table}. */
export interface TableOptions<Row> {
    /** Checks each row that a command writes. It never changes a row, and never runs on a read. */
    schema?: Schema<any, Row>;
    /** The fields that you have added since the first release, each with the value that older rows
     * get. Use `undefined` for an optional field. A release that does not know such a field
     * preserves it. */
    defaults?: Partial<NoInfer<Row>>;
    /** Renames fields of the rows without touching their data: `{ newName: "oldName" }`. */
    storedAs?: { [Name in keyof NoInfer<Row>]?: string };
}

/** Declares a table in `state`: `jobs: table<number, Job>()`. */
export function table<K extends Key, Row>(options?: TableOptions<Row>): Table<K, Row>;

/** The fields of `T` that have a sort order. A nested field is written as "owner.name". */
export type Path<T, Depth extends unknown[] = []> = Depth["length"] extends 3
    ? never
    : {
          [Name in keyof T & string]-?: NonNullable<T[Name]> extends KeyPart
              ? Name
              : NonNullable<T[Name]> extends Iterable<unknown>
                ? never
                : `${Name}.${Path<NonNullable<T[Name]>, [...Depth, unknown]>}`;
      }[keyof T & string];

/** The type of the field with that {@link Path}. */
export type ValueAt<T, P> = P extends `-${infer Name}`
    ? ValueAt<T, Name>
    : P extends `${infer Name extends keyof T & string}.${infer Rest}`
      ? ValueAt<NonNullable<T[Name]>, Rest> | null
      : T[P & keyof T] | (undefined extends T[P & keyof T] ? null : never);

/**
 * Declares an index in `state`, beside its table.
 *
 * @example
 * ```ts
 * state() {
 *     const jobs = table<number, Job>();
 *     return { jobs, byUrgency: index(jobs, ["state", "-priority"]) };
 * }
 * ```
 * @param fields a "-" reverses the order of a field. A missing field counts as null.
 * @param options with `unique`, a command that leaves two rows with equal values is refused with
 * the code 409. A row with null in one of the fields never counts as a duplicate.
 */
export function index<K, Row, const Fields extends readonly (Path<Row> | `-${Path<Row>}`)[]>(
    table: Table<K, Row>,
    fields: Fields,
    options?: { unique?: boolean },
): Index<K, Row, { [I in keyof Fields]: ValueAt<Row, Fields[I]> }>;

/* ---- running and calling it ---- */

/** The options of {@link open}. `$NAME` stands for an environment variable. The defaults of `join`,
 * `setAside` and `advertise` are `$ZMQNET_JOIN`, `$ZMQNET_SET_ASIDE` and `$ZMQNET_ADVERTISE`.
 * `$ZMQNET_JOIN_FILE` names a file with the token. A new machine whose token is empty refuses to
 * start, and a misspelt variable is an error. */
export interface OpenOptions extends JoinOptions {
    /** The path of the peers file. The default is `$ZMQNET_PEERS`, then `$PEERS_PATH`, and then
     * `peers.json` if that file exists and a replica name is given. A client may pass a file from
     * `cluster.grant()`. Without a peers file, this is a machine of a managed cluster. */
    peers?: string;
    /** The name of the replica to run, from the peers file. The default is `$ZMQNET_NAME`. In a
     * managed cluster, it is otherwise the stored name, or else the host name. */
    name?: string;
    /** The data directory. The default is `$ZMQNET_DATA`, or else `shop.data` for a service named
     * "Shop". All workers of a replica share the directory, and each replica needs its own. */
    dataDir?: string;
    /** The file that contains the secret key. The default is `$ZMQNET_KEY`, or else `keys/NAME.key`
     * beside the peers file. Without a replica name, that file is `keys/client.key`. */
    keyFile?: string;
    /** If false, this process is only a client, and never runs the replica. Without `peers`, it
     * calls the machine in `dataDir`, or else the replicas in `./peers.json`. */
    replica?: boolean;
    /** The timeout of each call including its retries, in whole milliseconds from 1 to 300000. The
     * default is 10000. */
    timeout?: number;
    /** How long `open` waits for the service to become ready, in whole milliseconds. By default, it
     * waits indefinitely. */
    readyTimeout?: number;
    /** The "ADDRESS[:PORT]" to listen on. The default is `$ZMQNET_LISTEN`, or else the address in
     * the peers file. The sole machine of a managed cluster needs it to invite other machines. */
    listen?: string;
    /** The "ADDRESS:PORT" for the status page, health checks and metrics. The default is
     * `$ZMQNET_HTTP`. */
    http?: string;
    /** The file with the token that may read the status and the metrics over HTTP. The default is
     * `$ZMQNET_HTTP_TOKEN`. */
    httpToken?: string;
    /** The file with the token that may also use `POST /send`. The default is
     * `$ZMQNET_HTTP_WRITE_TOKEN`. */
    httpWriteToken?: string;
    /** Only join an existing log, and never bootstrap one. The default is `$ZMQNET_REPLACE`. */
    replace?: boolean;
    /** A file written by `zmqnet backup`, from which a new log is bootstrapped. The default is
     * `$ZMQNET_RESTORE`. */
    restore?: string;
    /** Make the restored log a copy that never supersedes the original, as for staging. It runs
     * no timers or tasks until `operator.resume()`. The default is `$ZMQNET_RESTORE_AS_COPY`. */
    restoreAsCopy?: boolean;
    /** Take backups regularly. The default is `$ZMQNET_BACKUPS`, or no backups. */
    backups?: BackupSchedule;
    /** If false, the replica does not back up the old data before it publishes a migration. */
    upgradeBackup?: boolean;
    /** The name under which the data is stored, by default the service's `name`. If you rename the
     * service, give its old name here. */
    program?: string;
    /** The size limit of the state, in bytes. The default is a fifth of the memory. */
    recordsBytesMax?: number;
    /** How many milliseconds a command or query may run at this replica, whatever its caller's
     * timeout. It is then interrupted, and fails. The default is 10,000, and the maximum is
     * 300,000. */
    runTimeout?: number;
    /** If true, this replica runs no timers or tasks. Set it at every replica, because any replica
     * may become the leader. The default is `$ZMQNET_PAUSED`. */
    paused?: boolean;
    /** If false, `open` does not wait until the service is ready. Calls then wait for the service
     * within their timeout, and `health()` says what it lacks. */
    wait?: boolean;
    /** The lowest level of log lines that the replica prints on standard error. The default is
     * "info". Use "warn" in tests. */
    logLevel?: "debug" | "info" | "warn" | "error";
    /** The time limit for the snapshot at shutdown, in milliseconds. The default is 10000. */
    stopSnapshotTimeout?: number;
}

/** The options of {@link Caller.using}. */
export interface UsingOptions {
    /**
     * An idempotency key of 1 to 255 characters, such as the id of a request. If a call repeats the
     * key with the same command and arguments, it gets the first result or refusal, and the command
     * does not run again. A different call with the same key is refused with the code 422.
     *
     * A key is kept for 24 hours, unless the service declares another `keyLifetime`. A key that a
     * task has used also lasts as long as that task, or for its whole period of retries if the task
     * belongs to another service. If there is no room for a new key, the call is refused with the
     * code 503, and may be repeated later. A failure is not stored, so a retry runs the command
     * again. Queries ignore the key.
     */
    key?: string;
    /** The timeout of each call including its retries, in whole milliseconds. For a watch, it
     * applies only to the first result. */
    timeout?: number;
    /** Aborting the signal rejects calls and ends watches, with the signal's reason. An aborted
     * command may still take effect. */
    signal?: AbortSignal;
}

/** A result as the caller receives it. JSON turns `undefined` into `null`. */
export type Returned<T> = T extends void ? null : T;

/**
 * Commands and queries as async functions. A call retries until its timeout, and takes effect at
 * most once. It can reject with these errors:
 *
 * - `Refused`: the method refused the call, or zmqnet did. zmqnet uses the codes 400 (the arguments
 *   do not fit), 403 (the command is internal),
 *   409 (a duplicate in a unique index), 410 (the `key` was applied before the command's `since`),
 *   422 (the `key` was used for a different call) and 501 (at the timeout, the leader's release
 *   still lacked the command, or meant something else by it)
 * - {@link Failed}: the command failed, and nothing was changed
 * - `Unknown`: the call timed out, and the command may have committed or may still commit. It is
 *   safe to repeat the command only if both calls carry the same `key`
 * - `NoLeader`, `NeverSent`, `Full`: the call timed out, and the command has had no effect
 * - `TypeError`: the arguments cannot be represented as JSON
 */
export type Calls<M extends Methods> = {
    readonly [Name in keyof M]: (
        ...args: Parameters<M[Name]>
    ) => Promise<Returned<ReturnType<M[Name]>>>;
};

/**
 * Queries as watches, for `for await`. A watch yields the current result, and then a new result
 * whenever the result changes. It may skip results, but never goes back to an older result.
 *
 * A watch resumes after outages and takeovers. It ends with `break`, its `return()`, or `close()`.
 * It throws `Refused` or {@link Failed} if the query refuses or fails, and `Unknown` if two
 * processes in a row have crashed while they had the query.
 */
export type Watches<Queries extends Methods> = {
    readonly [Name in keyof Queries]: (
        ...args: Parameters<Queries[Name]>
    ) => AsyncIterableIterator<Returned<ReturnType<Queries[Name]>>>;
};

/** The members of a handle other than {@link Calls}. The result of `using()` also provides them. */
export interface Caller<Commands extends Methods, Queries extends Methods> {
    /** `for await (const n of shop.watch.left({ item: "tea" }))` */
    readonly watch: Watches<Queries>;
    /** The same calls with other options: `shop.using({ key }).sell({ item: "tea", n: 1 })`. */
    using(options: UsingOptions): Calls<Commands> & Calls<Queries> & Caller<Commands, Queries>;
}

/** The argument that the job of {@link ServiceBase.whileLeading} receives. */
export interface Leading extends Pick<Leadership, "signal"> {
    /** The term, as a fencing token. Any system that the job writes to should refuse a token that
     * is lower than the highest token it has seen. */
    token: number;
}

/** The built-in members of a {@link Service}. Commands and queries cannot use these names. */
export interface ServiceBase<Commands extends Methods, Queries extends Methods> extends Caller<
    Commands,
    Queries
> {
    /** Whether this process currently runs the replica. */
    readonly isReplica: boolean;
    /** The client through which this handle makes its calls. Use it for `backup()` and
     * `status()`. */
    readonly client: Client;
    /** Lists, retries and discards timers and tasks, and resets the clock. */
    readonly operator: Operator;
    /** Creates the installation, invites, joins and removes machines, grants access, and recovers.
     * Any worker may use it. With a peers file, all operations but create() reject with ECONFIG. */
    readonly cluster: ClusterOperations;
    /**
     * Get the health of the service: a verdict, the machines, and the problems. Any worker may call
     * this method, also before the service is ready, and without a majority.
     * @param options.timeout how many milliseconds to wait for a silent replica (default: 2000)
     * @throws {MeshError} if the service is closed, or if its startup has failed after
     * `wait: false`
     */
    health(options?: { timeout?: number }): Promise<Health>;
    /**
     * Run a job whenever this process runs the leading replica. The job's `signal` is aborted when
     * the leadership ends. The replica may learn that late, so fence the job's writes with `token`.
     *
     * If the job throws, the error is logged, and the job is restarted after one second. In this
     * process, a run never starts before the previous run has ended.
     */
    whileLeading(job: (leading: Leading) => unknown): void;
    /** Stop the replica cleanly, if it runs here, and let another worker take over. Running tasks
     * get 5 seconds to finish, and then pending calls reject. `close()` does not wait for the jobs
     * of `whileLeading()`. It is safe to call it more than once. */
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
 * Run a service, or connect to it. The promise resolves when the service is ready. Until then,
 * `open` reports on standard error what it is waiting for.
 *
 * | given | this process is |
 * |---|---|
 * | no peers file | a worker of a machine in a managed cluster, which at first is alone |
 * | `join` | a worker of a machine that joins the cluster of that token |
 * | `name` and a peers file | a worker of that replica of the peers file |
 * | only `peers`, or `replica: false` | a client |
 *
 * Among the workers that share a `dataDir`, one runs the replica, and another takes over when that
 * worker exits. The worker with the most recently loaded code is preferred. A `node:cluster`
 * primary leaves the replica to its workers, and a worker thread leaves it to any main thread. A
 * process is only a client if its main script has another name than that of the running replica.
 *
 * A worker keeps its process running until `close()`, and may be killed at any time. If the replica
 * fails later, the failure is logged, and the workers restart the replica.
 *
 * On a machine that its cluster has fenced, `open` resolves although all calls fail, so that the
 * program can show `health()` and call `cluster.join()`.
 *
 * @throws {MeshError} if the peers file is missing, the port is in use, the data directory belongs
 * to another replica or service, this release would misread the stored data, or `readyTimeout`
 * expires. If `join` fails, `open` rejects with the errors of `cluster.join()`
 */
export function open<Commands extends Methods, Queries extends Methods>(
    definition: Definition<Commands, Queries>,
    options?: OpenOptions,
): Promise<Service<Definition<Commands, Queries>>>;

/** The options of {@link openAll}. `program`, `replace`, `restore`, `recordsBytesMax`,
 * `runTimeout` and `paused` may also be objects that are keyed by service name, as in
 * `restore: { Rota: "rota.backup" }`. */
export type OpenAllOptions = {
    [Name in keyof OpenOptions]: Name extends
        | "program"
        | "replace"
        | "restore"
        | "recordsBytesMax"
        | "runTimeout"
        | "paused"
        | "upgradeBackup"
        ? OpenOptions[Name] | Record<string, OpenOptions[Name]>
        : OpenOptions[Name];
};

/**
 * Opens several services with one replica, so they share the peers file, the port, the keys and the
 * data directory. Each service has its own log, and no transaction spans two of them.
 *
 * It waits and fails as {@link open} does. The default `dataDir` is named after the first service,
 * unless another listed service already has a directory. Closing one service closes all of them.
 *
 * @example
 * ```ts
 * const [jobs, rota] = await openAll([Jobs, Rota]);
 * ```
 */
export function openAll<const Definitions extends readonly Definition<any, any>[]>(
    definitions: Definitions,
    options?: OpenAllOptions,
): Promise<{ -readonly [I in keyof Definitions]: Service<Definitions[I]> }>;

/** The queries of a service, as synchronous functions that read a backup. */
export type Backup<Queries extends Methods> = {
    readonly [Name in keyof Queries]: (
        ...args: Parameters<Queries[Name]>
    ) => Returned<ReturnType<Queries[Name]>>;
};

/**
 * Load a backup of a service into memory, and return the service's queries on it. No replica is
 * involved, no timer and no task runs, and the file is not changed. If the definition has
 * migrations or indexes that the backup lacks, they are applied to the copy in memory. The call
 * blocks the event loop while it reads the file.
 *
 * @param options `program` is the name under which the data is stored, as for {@link open}
 * @throws {MeshError} if the file is not a valid backup of this service, or if the definition would
 * misread it
 * @throws {Failed} if a migration fails
 * @example
 * const order = openBackup(Shop, "monday.backup").order({ id: 4711 });
 */
export function openBackup<Commands extends Methods, Queries extends Methods>(
    definition: Definition<Commands, Queries>,
    path: string,
    options?: { program?: string },
): Backup<Queries>;

/** What {@link rehearse} has measured. */
export interface Rehearsal {
    fromVersion: number;
    toVersion: number;
    /** For how many milliseconds commands would wait for the migrations. The backup and the
     * replication of the result add to that. */
    pause: number;
    /** What the upgrade has added to the memory of this process, at most. */
    peakMemoryBytes: number;
    /** The size of the data after the upgrade. */
    finalBytes: number;
    limitBytes: number;
    /** Whether that limit is only the default of this machine, which production may not have. */
    isLimitAssumed: boolean;
    /** The tables that the release lacks, and the first rows, timers and tasks that it could not
     * use, although it would start. */
    problems: string[];
}

/**
 * Tries an upgrade on a copy of the data in this process, and changes nothing. An installer should
 * call it before it replaces the installed release. The migrations block the event loop.
 *
 * @param source a backup, an export, or the data directory of a running or stopped replica
 * @param options as for {@link open}. `unused` lists the tables that may keep their rows although
 * the definition lacks them, such as "Shop.coupons". Any other such table is a problem, unless it
 * is in `removed`. The default of `recordsBytesMax` is the limit of the running replicas if
 * `source` is a data directory, or else the default of this machine
 * @throws {MeshError} if the definition would be refused, or the source cannot be read
 * @throws {Failed} if a migration fails, or if a migration or a new index exceeds the size limit
 */
export function rehearse(
    definition: Definition<any, any>,
    source: string,
    options?: Pick<OpenOptions, "program" | "recordsBytesMax"> & { unused?: readonly string[] },
): Promise<Rehearsal>;

export {};

/** An open service, or the path of a backup. */
export type DataSource = { readonly client: Client } | string;

/** The options of {@link sql} and {@link exportData}. */
export interface ReportOptions {
    /** Stops the copy and the query, as in `AbortSignal.timeout(60_000)`. By default there is no
     * time limit. */
    signal?: AbortSignal;
}

/** A value in the result of {@link sql}. An integer is a `bigint` only if it is not safe. No stored
 * number is rounded, so a decimal with more than 15 digits is a string. So is an integer of more
 * than 64 bits that a function returns, such as `max()` or `json_extract()`. */
export type SqlValue = null | number | bigint | string | Buffer;

/**
 * Run a read-only SQL query on a temporary copy of a service's data, and return its rows.
 *
 * The copy includes every command that was acknowledged before the call. Each call copies all data,
 * so use it for reports, and not for every request.
 *
 * @param values - One value for each `?` in the query. A `Date` is converted as it is in the
 * columns.
 * @throws `MeshError` of the kind `"EINVAL"` if the query is wrong. It can also throw `NoLeader`,
 * `NeverSent` or another `MeshError`.
 */
export function sql<Row = Record<string, SqlValue>>(
    source: DataSource,
    query: string,
    values?: readonly (SqlValue | boolean | Date)[],
    options?: ReportOptions,
): Promise<Row[]>;

/**
 * Write a service's data to a SQLite file, or as JSON Lines if `path` ends with ".jsonl".
 *
 * Only its owner can read the file. An existing file is replaced only if it is an export in the
 * same format, and only by a complete export. The errors are those of {@link sql}.
 */
export function exportData(
    source: DataSource,
    path: string,
    options?: ReportOptions,
): Promise<void>;
