// SPDX-License-Identifier: MIT
/* Interrupts synchronous code. Each new leader tries a timer or a task again, so an endless loop
 * would otherwise stop one replica after another. */
import { Script, createContext } from "node:vm";
import { watchAttempt, withExcuse } from "./watchdog.js";

/* For a timer, and for a task until it first waits. It is half of the default timeout of the calls
 * that wait meanwhile. */
export const BLOCKING_MS_MAX = 5000;

export class TimeoutError extends Error {
    name = "TimeoutError";
}

const script = new Script("run()", { filename: "zmqnet:deadline" });
let globals;

/* Returns or throws what `run` does, or throws TimeoutError. An interruption skips all `catch` and
 * `finally` blocks inside of `run`, so the caller must clean up. */
export function runWithin(ms, run) {
    let report = () => {
        throw new TimeoutError(
            `it was interrupted after it had blocked the event loop for ${ms / 1000} s`,
        );
    };
    globals ??= createContext({});
    globals.run = () => {
        try {
            const result = run();
            report = () => result;
        } catch (error) {
            report = () => {
                throw error;
            };
        }
    };
    const unwatch = watchAttempt(ms);
    try {
        withExcuse(false, () => script.runInContext(globals, { timeout: ms }));
    } catch (error) {
        if (error?.code !== "ERR_SCRIPT_EXECUTION_TIMEOUT") throw error;
    } finally {
        globals.run = undefined;
        unwatch();
    }
    return report();
}
