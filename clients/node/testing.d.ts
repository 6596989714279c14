// SPDX-License-Identifier: MIT
import { Definition, Methods, Returned } from "./index.js";

/** Commands and queries as plain functions. They throw what those of a real handle reject with. The
 * `cause` of a `Failed` is the exception of the method. */
export type SyncCalls<M extends Methods> = {
    readonly [Name in keyof M]: (...args: Parameters<M[Name]>) => Returned<ReturnType<M[Name]>>;
};

/** What a {@link Sandbox} has beside its commands and queries. */
export interface SandboxBase<Commands extends Methods, Queries extends Methods> {
    /** What `context().time` returns. */
    readonly time: Date;
    /** Moves the clock forward. */
    advance(milliseconds: number): void;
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
