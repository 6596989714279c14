// SPDX-License-Identifier: MIT
/* Runs the attempts of tasks in the program's event loop, as the service core orders. The core
 * decides everything else: src/service/core/scheduler.h. */
import { AsyncLocalStorage, AsyncResource } from "node:async_hooks";
import { performance } from "node:perf_hooks";
import * as timers from "node:timers";
import { types } from "node:util";
import { addon } from "../addon.cjs";
import { PermanentFailure, Retry, printError } from "../errors.js";
import { BLOCKING_MS_MAX, TimeoutError, runWithin } from "./deadline.js";
import { storedArguments } from "./deferred.js";
import { NotYet } from "./rows.js";
import { isA, textOf } from "./values.js";
import { watchAttempt } from "./watchdog.js";

/* A test that fakes the timers later must not stop the tasks. */
const { setImmediate, setTimeout, clearTimeout } = timers;

const [START, TIME_OUT] = [0, 1]; // enum zn_order_kind
const [DONE, FAILED, FAILED_FOR_GOOD, POSTPONED] = [0, 1, 2, 3]; // enum zn_attempt_result
export const SUCCESS = { result: DONE };
const STARTING_MS = 5; // after so long, calls get a turn between the starts of two attempts
const STOP_MS = 10000; // longer than any drain, for a loop that no longer runs

/* The async context in which this package was loaded. No code of the program ever runs in it. */
const root = new AsyncResource("zmqnet");

/* An async context that inherits nothing from open(), from a request, or from another attempt. */
export const freshContext = () => root.runInAsyncScope(() => new AsyncResource("zmqnet.task"));

/* The id of the task whose attempt is running in this async context. */
export const runningTask = new AsyncLocalStorage();

/* Calls the function of a task. Throws NotYet if this release cannot read the arguments. */
export function invoke(definition, { functionNumber, id, body, attempt }, caller, signal) {
    const { run } = definition.tasks.get(definition.functions[functionNumber].name);
    // The callback of a connection pool, for example, runs outside of the attempt's context.
    const service = { ...caller, using: (given) => runningTask.run(id, caller.using, given) };
    return runningTask.run(id, run, storedArguments(definition, body), {
        id,
        attempt,
        signal,
        service,
    });
}

export function outcomeOfError(error) {
    if (isA(error, NotYet)) return { result: POSTPONED, error: error.message };
    const result = isA(error, PermanentFailure) ? FAILED_FOR_GOOD : FAILED;
    const outcome = { result, error: textOf(error) };
    if (!isA(error, Retry)) return outcome;
    // To the core, 0 means that the task has not chosen a time.
    const us = Math.min(Math.max(1, Math.ceil(1000 * error.after)), Number.MAX_SAFE_INTEGER);
    return { ...outcome, [types.isDate(error.after) ? "atUs" : "delayUs"]: us };
}

export const isFailure = ({ result }) => result === FAILED || result === FAILED_FOR_GOOD;

export class Runner {
    log = []; // the handle and the number of the log, for the addon
    #definition;
    #caller;
    #attempts = new Map(); // by their number, until they end or are aborted
    #isYielding = false;
    #onStopped;

    /* `caller` becomes `task.service`. */
    constructor(definition, caller) {
        this.#definition = definition;
        this.#caller = caller;
    }

    attach(native, log) {
        this.log = [native, log];
    }

    startWork() {
        addon.startWork(...this.log);
    }

    /* The core has orders, or has stopped. */
    wake() {
        if (this.#isYielding) return;
        const end = performance.now() + STARTING_MS;
        for (let order; (order = addon.takeOrder(...this.log));) {
            if (order.kind === START) this.#run(order);
            else this.#abort(order.number, order.kind === TIME_OUT);
            if (performance.now() > end) return this.#yield();
        }
        if (this.#onStopped && addon.hasStopped(...this.log)) this.#onStopped();
    }

    #yield() {
        this.#isYielding = true;
        setImmediate(() => {
            this.#isYielding = false;
            this.wake();
        });
    }

    /* From now on no task starts, and a failure does not count. */
    beginStop() {
        addon.beginStop(...this.log);
    }

    /* Gives the running attempts a few seconds, and then aborts them. */
    async stop() {
        let timer;
        await new Promise((resolve) => {
            this.#onStopped = resolve;
            timer = setTimeout(resolve, STOP_MS);
            this.beginStop();
            this.wake();
        });
        clearTimeout(timer);
        for (const number of this.#attempts.keys()) this.#abort(number, false);
    }

    /* It never rejects. The attempt keeps its slot until its function has ended. */
    async #run(order) {
        const { name, timeout } = this.#definition.functions[order.functionNumber];
        const [controller, context] = [new AbortController(), freshContext()];
        const attempt = { order, name, timeout, controller, context };
        const call = () => invoke(this.#definition, order, this.#caller, controller.signal);
        let outcome = SUCCESS;
        this.#attempts.set(order.number, attempt);
        try {
            attempt.unwatch = watchAttempt(timeout);
            // In this order, because an interruption would skip the exit from an inner scope.
            await context.runInAsyncScope(
                runWithin,
                null,
                Math.min(timeout, BLOCKING_MS_MAX),
                call,
            );
        } catch (error) {
            outcome = outcomeOfError(error);
            if (this.#attempts.has(order.number) && isFailure(outcome))
                this.#report(attempt, error);
            if (isA(error, TimeoutError)) context.runInAsyncScope(() => controller.abort(error));
        }
        if (this.#attempts.delete(order.number)) attempt.unwatch?.();
        addon.finishAttempt(...this.log, order.number, outcome);
    }

    /* The core ignores what the function returns after this. */
    #abort(number, isLate) {
        const attempt = this.#attempts.get(number);
        if (!this.#attempts.delete(number)) return;
        attempt.unwatch?.();
        const late = `it did not finish within its timeout of ${attempt.timeout / 1000} s`;
        const reason = isLate ? new TimeoutError(late) : undefined;
        if (isLate) this.#report(attempt, reason);
        attempt.context.runInAsyncScope(() => attempt.controller.abort(reason));
    }

    #report({ name, order }, error) {
        const what = `attempt ${order.attempt} of the task ${name} (${order.id})`;
        const text = `${this.#definition.name}: ${what} has failed:`;
        try {
            // A Retry is no bug, so its stack would not help.
            printError(text, isA(error, Retry) ? textOf(error) : error);
        } catch {
            printError(text, textOf(error));
        }
    }
}
