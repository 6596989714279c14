// SPDX-License-Identifier: MIT
/*
 * Kills the process if a timer or a task has frozen its event loop. Nothing can interrupt an
 * endless loop after an `await`, or a blocking system call. Each new leader would try that work and
 * freeze too, until no replica is left to suspend it. A dead process, however, is replaced by
 * another worker or by its supervisor, and its attempt counts as lost.
 */
import { createRequire } from "node:module";
import { Worker, isMainThread } from "node:worker_threads";
import { findAddon } from "../addon.cjs";
import { printError } from "../errors.js";

const OVERDUE_SECONDS = 15;
const [DEADLINE, IS_EXCUSED] = [0, 1];
const LAST_WORDS =
    `zmqnet: the event loop is still blocked ${OVERDUE_SECONDS} s after the timeout of a timer ` +
    "or a task, so this process is killed. Look for an endless loop or a blocking call in the " +
    "work that `zmqnet work --state running` lists\n";

/* As text, so that no bundler or coverage tool changes it. It counts its own ticks, because time
 * also passes while the whole process is stopped. */
const THREAD = `
    const { shared, addonPath } = require("node:worker_threads").workerData;
    const addon = require(addonPath);
    let [last, overdueN] = [0, 0];
    setInterval(() => {
        const deadline = Atomics.load(shared, ${DEADLINE});
        const isOverdue = deadline > 0 && deadline === last && deadline <= process.hrtime()[0];
        overdueN = isOverdue && !Atomics.load(shared, ${IS_EXCUSED}) ? overdueN + 1 : 0;
        last = deadline;
        if (overdueN >= ${OVERDUE_SECONDS}) addon.endProcess(${JSON.stringify(LAST_WORDS)});
    }, 1000);`;

/* DEADLINE is the earliest of `deadlines`, in seconds of the monotonic clock, or 0. */
const shared = new Int32Array(new SharedArrayBuffer(8));
const deadlines = [];
let thread;

const publish = () => Atomics.store(shared, DEADLINE, deadlines.length && Math.min(...deadlines));

/* A breakpoint also stops the event loop. Node.js may be built without the module. */
const inspector = process.features.inspector && createRequire("/")("node:inspector");
/* A worker thread cannot see the inspector of its process, but it can see the option. */
const isInspectedWorker =
    !isMainThread &&
    /--inspect(-brk|-wait)?(=| |$)/.test([...process.execArgv, process.env.NODE_OPTIONS].join(" "));
export const hasDebugger = () => isInspectedWorker || Boolean(inspector && inspector.url());

/* Watches an attempt that has a timeout of `ms`. Call the result once, when the attempt ends. */
export function watchAttempt(ms) {
    if (hasDebugger()) return () => {};
    if (!thread) {
        const workerData = { shared, addonPath: findAddon() };
        thread = new Worker(THREAD, { eval: true, workerData, execArgv: [], env: {} });
        thread.on("error", (error) => printError("the watchdog has failed:", error)).unref();
    }
    const deadline = process.hrtime()[0] + Math.ceil(ms / 1000) + 1;
    deadlines.push(deadline);
    publish();
    return () => {
        deadlines.splice(deadlines.indexOf(deadline), 1);
        publish();
    };
}

/* A migration, a command or a query may block the event loop for longer than the timeout of a task
 * that only waits. Commands and queries have their own limit, in deadline.js. */
export function withExcuse(isExcused, run) {
    const before = Atomics.exchange(shared, IS_EXCUSED, Number(isExcused));
    try {
        return run();
    } finally {
        Atomics.store(shared, IS_EXCUSED, before);
    }
}
