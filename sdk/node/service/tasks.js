// SPDX-License-Identifier: MIT
/* Runs the attempts of tasks in the program's event loop, outside of any transaction. */
import { printError } from "../errors.js";
import { BLOCKING_MS_MAX, TimeoutError, runWithin } from "./deadline.js";
import { isA, storedArguments, textOf } from "./executor.js";
import { NotYet } from "./rows.js";
import { watchAttempt } from "./watchdog.js";
import { DONE, FAILED, POSTPONED, TASK, outcomeOf } from "./work.js";

/* Calls the function of a task. Throws NotYet if the task has arguments of a later release. */
export function invoke(definition, { id, name, call, attempt }, service, signal) {
    const { run } = definition.tasks.get(name);
    return run(storedArguments(definition, call), { id, attempt, signal, service });
}

export function outcomeOfError(claim, error) {
    if (isA(error, NotYet)) return outcomeOf(claim, POSTPONED, error.message);
    return outcomeOf(claim, FAILED, textOf(error));
}

export class Runner {
    /* Gets the outcome of each attempt. */
    onEnd = () => {};
    #definition;
    #caller;
    #counters;
    /* An attempt leaves this set at its timeout, even if it ignores its signal. Otherwise a few
     * tasks that wait for ever would stop all tasks of their function. */
    #running = new Set();

    /* `caller` becomes `task.service`. */
    constructor(definition, caller, counters) {
        this.#definition = definition;
        this.#caller = caller;
        this.#counters = counters;
    }

    get claims() {
        return Array.from(this.#running, ({ claim }) => claim);
    }

    /* How many attempts of each task may start now. */
    slots() {
        const slots = {};
        for (const [name, { concurrency }] of this.#definition.tasks) slots[name] = concurrency;
        for (const { name } of this.claims) slots[name]--;
        return slots;
    }

    /* It never rejects. */
    async run(claim) {
        const { timeout } = this.#definition.tasks.get(claim.name);
        const controller = new AbortController();
        const attempt = { claim, controller, startedAt: performance.now() };
        const fail = (error) => {
            this.#end(attempt, outcomeOfError(claim, error), error);
            if (isA(error, TimeoutError)) controller.abort(error);
        };
        const late = `it did not finish within its timeout of ${timeout / 1000} s`;
        attempt.timer = setTimeout(() => fail(new TimeoutError(late)), timeout);
        this.#running.add(attempt);
        try {
            attempt.unwatch = watchAttempt(timeout);
            await runWithin(Math.min(timeout, BLOCKING_MS_MAX), () =>
                invoke(this.#definition, claim, this.#caller, controller.signal),
            );
            this.#end(attempt, outcomeOf(claim, DONE));
        } catch (error) {
            fail(error);
        }
    }

    #end(attempt, outcome, error = undefined) {
        if (!this.#running.delete(attempt)) return;
        clearTimeout(attempt.timer);
        attempt.unwatch?.();
        this.onEnd(outcome);
        if (outcome.result === POSTPONED) return;
        const { name, id, attempt: number } = attempt.claim;
        this.#counters.add(TASK, name, attempt.startedAt, outcome.result === FAILED);
        if (outcome.result === DONE) return;
        const text = `${this.#definition.name}: attempt ${number} of the task ${name} (${id})`;
        try {
            printError(`${text} has failed:`, error);
        } catch {
            printError(`${text} has failed:`, outcome.error);
        }
    }

    /* Aborts the attempts that are still running. They get no outcome. */
    close() {
        for (const { controller, timer, unwatch } of this.#running) {
            clearTimeout(timer);
            unwatch();
            controller.abort();
        }
        this.#running.clear();
    }
}
