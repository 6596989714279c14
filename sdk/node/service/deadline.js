// SPDX-License-Identifier: MIT
/* Interrupts synchronous code. Each new leader tries a call, a timer or a task again, so an endless
 * loop would otherwise stop one replica after another. */
import { createHash } from "node:crypto";
import { Script, createContext } from "node:vm";
import { addon } from "../addon.cjs";
import { hasDebugger, watchAttempt, withExcuse } from "./watchdog.js";

/* After the service's limit, for a call that cannot be interrupted. Then the process is killed. */
const GRACE_MS = 10000;
const QUARANTINE_FACTOR = 10; // times the service's limit
const QUARANTINE_QUERIES_MAX = 1000;

/* For a timer, and for a task until it first waits. It is half of the default timeout of the calls
 * that wait meanwhile. */
export const BLOCKING_MS_MAX = 5000;

export class TimeoutError extends Error {
    name = "TimeoutError";
}

const script = new Script("run()", { filename: "zmqnet:deadline" });
let globals;
let watchdog;

/* For a command or a query. Returns what `run` does, or undefined if `run` was interrupted after
 * `ms`. `limitMs` is the service's limit, which is at least `ms`. An interruption skips all `catch`
 * and `finally` blocks inside of `run`, so the caller must clean up. */
export function runCall(ms, limitMs, run) {
    if (hasDebugger()) return run();
    watchdog ??= addon.newWatchdog();
    const result = addon.runWatched(watchdog, run, ms, limitMs + GRACE_MS);
    if (result === undefined) [process.stdout, process.stderr].forEach(finishWrite);
    return result;
}

/* For a callback of the rollout. Returns what `run` does, or undefined if `run` was interrupted
 * because the core has cancelled the job to which `store` belongs. */
export function runUntilCancelled(store, run) {
    if (hasDebugger() || !store.isOfReplica) return run();
    watchdog ??= addon.newWatchdog();
    const result = store.runUntilCancelled(watchdog, run);
    if (result === undefined) [process.stdout, process.stderr].forEach(finishWrite);
    return result;
}

/* A loop that prints is usually interrupted inside of a write. The stream would wait for the end of
 * that write for ever, and print nothing more. No public method ends a write. */
function finishWrite({ _writableState: state }) {
    if (state?.writing && state.sync) state.onwrite();
}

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

const digestOf = (body) => createHash("sha256").update(body).digest("latin1");

/* The queries whose last run was interrupted. A watch repeats its query by itself, at one replica
 * after the other, so an endless query would otherwise keep all replicas busy for good. One
 * interruption is not enough for a quarantine, because a stall of the machine may be its cause. */
export class Quarantine {
    #untilByDigest = new Map();
    #latest = { name: "", until: 0 }; // the last query to enter, and when it leaves

    constructor(limitMs) {
        this.ms = QUARANTINE_FACTOR * limitMs;
    }

    has(body) {
        const all = this.#untilByDigest;
        return all.size > 0 && performance.now() < all.get(digestOf(body));
    }

    /* For the health report. It is "" if no query is in quarantine. */
    get problem() {
        if (performance.now() >= this.#latest.until) return "";
        return (
            `the query ${this.#latest.name} was interrupted twice in a row, and is suspended for ` +
            `these arguments for ${this.ms / 1000} s. Correct the query, or raise \`runTimeout\``
        );
    }

    record(name, body, wasInterrupted) {
        const all = this.#untilByDigest;
        if (all.size === 0 && !wasInterrupted) return;
        const digest = digestOf(body);
        const isRepeat = all.delete(digest);
        if (wasInterrupted) all.set(digest, isRepeat ? performance.now() + this.ms : 0);
        if (wasInterrupted && isRepeat) this.#latest = { name, until: all.get(digest) };
        if (all.size > QUARANTINE_QUERIES_MAX) all.delete(all.keys().next().value);
    }
}
