// SPDX-License-Identifier: MIT
import { Definition, Methods, Returned } from "./index.js";

/** Commands and queries as plain functions. They throw what those of a real handle reject with. The
 * `cause` of a `Failed` is the exception of the method. */
export type SyncCalls<M extends Methods> = {
    readonly [Name in keyof M]: (...args: Parameters<M[Name]>) => Returned<ReturnType<M[Name]>>;
};

/** A stored timer or task. */
export interface WorkItem {
    /** For a timer with a key, "timer:" and that key. */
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

/** What a {@link Sandbox} has beside its commands and queries. */
export interface SandboxBase<Commands extends Methods, Queries extends Methods> {
    /** What `context().time` returns. */
    readonly time: Date;
    /**
     * Moves the clock forward. On the way it runs each timer and task at its due time, one after
     * the other and without a timeout.
     *
     * @param milliseconds by default 0, which runs the timers and tasks that are due now
     * @param options with `ignoreFailures`, work is retried and suspended as in production
     * @returns a promise if it has reached an async task, and then you must await it. Otherwise it
     * has finished when it returns
     * @throws {Failed} a timer or a task has failed. The clock stays at that time. After an async
     * task, the promise rejects instead
     */
    advance(milliseconds?: number, options?: { ignoreFailures?: boolean }): Promise<void> | void;
    /** The stored timers and tasks, the earliest first. */
    work(): WorkItem[];
    /** The same service, for commands with an idempotency key. */
    using(options: { key: string }): Sandbox<Commands, Queries>;
    /**
     * Deploys another definition on the same data, and returns its sandbox. This builds its indexes
     * and runs its migrations. Pass an earlier definition to test a rollback.
     * @throws {MeshError} the definition would be refused at startup; or `Failed`, if a migration
     * fails. In both cases this sandbox keeps working
     */
    upgrade<C extends Methods, Q extends Methods>(definition: Definition<C, Q>): Sandbox<C, Q>;
}

/** What {@link sandbox} returns. A command or a query hides a member of the same name. */
export type Sandbox<Commands extends Methods, Queries extends Methods> = SyncCalls<Commands> &
    SyncCalls<Queries> &
    Omit<SandboxBase<Commands, Queries>, keyof Commands | keyof Queries>;

/**
 * Runs a service in the calling thread, for a unit test. Arguments, records and results go through
 * the same encoding and checks as in production, but there is no disk and no port.
 *
 * @param options `time` is what `context().time` returns at first. The clock moves only by
 * `advance()`.
 */
export function sandbox<Commands extends Methods, Queries extends Methods>(
    definition: Definition<Commands, Queries>,
    options?: { time?: Date },
): Sandbox<Commands, Queries>;
