// SPDX-License-Identifier: MIT
import { Definition, Methods, Returned, WorkItem } from "./index.js";

export type { WorkItem };

/** Commands and queries as synchronous functions. They throw the errors with which real calls would
 * reject. The `cause` of a `Failed` is the exception that the method threw. */
export type SyncCalls<M extends Methods> = {
    readonly [Name in keyof M]: (...args: Parameters<M[Name]>) => Returned<ReturnType<M[Name]>>;
};

/** The built-in members of a {@link Sandbox}. */
export interface SandboxBase<Commands extends Methods, Queries extends Methods> {
    /** What `context().time` returns. */
    readonly time: Date;
    /**
     * Moves the clock forward, and runs each timer and task when the clock reaches its due time.
     * They run one at a time, without a timeout.
     *
     * @param milliseconds by default 0, which runs the timers and tasks that are due now
     * @param options with `ignoreFailures`, work is retried and suspended as in production
     * @returns a promise if an async task has started, in which case you must await the promise.
     * Otherwise all due work has finished when `advance()` returns
     * @throws {Failed} if a timer or a task fails. The clock stays at the time of the failure. If
     * `advance()` has returned a promise, the promise rejects instead
     */
    advance(milliseconds?: number, options?: { ignoreFailures?: boolean }): Promise<void> | void;
    /** The stored timers and tasks, the earliest first. */
    work(): WorkItem[];
    /** Returns a handle to the same sandbox, whose commands carry this idempotency key. */
    using(options: { key: string }): Sandbox<Commands, Queries>;
    /**
     * Deploys another definition on the same data, and returns a sandbox for it. The deploy builds
     * the definition's indexes and runs its migrations. Pass an earlier definition of the same
     * version to test a rollback. If `upgrade()` throws, this sandbox keeps working.
     * @throws {MeshError} if the definition would be refused at startup
     * @throws {Failed} if a migration fails
     */
    upgrade<C extends Methods, Q extends Methods>(definition: Definition<C, Q>): Sandbox<C, Q>;
    /** Writes the data, the timers and the tasks as an export, for {@link checkUpgrades}. Throws
     * `MeshError` if another kind of file is at that path. */
    save(path: string): void;
}

/** What {@link sandbox} returns. A command or a query hides a member of the same name. */
export type Sandbox<Commands extends Methods, Queries extends Methods> = SyncCalls<Commands> &
    SyncCalls<Queries> &
    Omit<SandboxBase<Commands, Queries>, keyof Commands | keyof Queries>;

/**
 * Runs a service in the calling thread, for a unit test. Arguments, records and results go through
 * the same encoding, checks and record store as in production, but there is no disk and no port.
 * The test is an ordinary caller, so it cannot call internal commands.
 *
 * @param options `time` is what `context().time` returns at first. The clock moves only by
 * `advance()`.
 */
export function sandbox<Commands extends Methods, Queries extends Methods>(
    definition: Definition<Commands, Queries>,
    options?: { time?: Date },
): Sandbox<Commands, Queries>;

/**
 * Upgrades each `.json` or `.jsonl` file that {@link SandboxBase.save} has written to the
 * directory, as for a customer who skips all releases in between. Each file is also upgraded by way
 * of each other saved release that could have followed it.
 *
 * @param options `unused` lists the data that may stay although the definition lacks it, as the
 * error names it, such as "Shop.coupons" or "Shop.orders[].note"
 * @throws {AssertionError} if the directory has no such file. Otherwise the error lists, for each
 * file: a refusal, a failed migration, changed defaults, and data that the definition does not know
 */
export function checkUpgrades(
    definition: Definition<any, any>,
    directory: string,
    options?: { unused?: readonly string[] },
): void;
