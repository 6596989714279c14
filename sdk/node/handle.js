// SPDX-License-Identifier: MIT
/* A node of the library from open to close, and its calls as promises. */
import { performance } from "node:perf_hooks";
import * as timers from "node:timers";
import { addon } from "./addon.cjs";
import { STATUS, errorOf, respell } from "./errors.js";
import { explain } from "./explain.js";
import { ENTRY_MAX } from "./log.js";
import "./structs.js";
import { TIMEOUT_MS, Window } from "./window.js";

/* The logs depend on this function, so a test that fakes the timers later must not replace it. */
const { setImmediate } = timers;

/* What fits into the send queue for a peer, also on a small machine. */
const WINDOW_CALLS = 1024;
const WINDOW_BYTES = 16 << 20;
/* After the logs have worked for this long, the event loop gets a turn. */
const WORK_MS = 5; // ZN_APPLIER_SLICE_US
const MESSAGE_MAX = 16 << 20; // ZMQNET_MESSAGE_MAX
const NOUNS = {
    mesh: "message",
    append: "entry",
    read: "query",
    blockingQuery: "query",
    barrier: "read",
};
/* The results of calls that may have taken their whole timeout. */
const UNANSWERED = ["EUNKNOWN", "ENEVERSENT", "ENOQUORUM", "ENOLEADER", "EFULL"].map(
    (name) => STATUS[name],
);

/* process.exit() runs no cleanup hook, and would free OpenSSL under the library's threads. */
const unclosed = new Set();
let isExiting = false;
process.on("exit", () => {
    isExiting = true;
    unclosed.forEach((handle) => handle.destroy());
});

/* One listener for each signal: adding one takes time in proportion to those that are there. */
const callsOfSignals = new WeakMap();

export function callsOf(signal) {
    if (!callsOfSignals.has(signal)) {
        const calls = new Set();
        callsOfSignals.set(signal, calls);
        signal.addEventListener("abort", () => calls.forEach((call) => call.abort(signal.reason)));
    }
    return callsOfSignals.get(signal);
}

export class Handle {
    /* For the addon's functions. */
    native;
    messageMax;
    /* Undefined for a client. It is "" until a deferred node has been opened. */
    name;
    /* With `isDeferred`, a job opens the node. Do not use the handle before this has resolved. */
    opened;
    /* The addon calls these by name, with a subject, a value and a status. Owners add more. */
    handlers = {
        completed: (number, value, status) => this.#complete(number, value, status),
        progress: (number, delivery) => this.#inFlight.get(number).onProgress?.(delivery),
        work: () => this.#work(),
    };
    /* Each kind of call has its window, since messages and reads may wait for an append. */
    #windows = {
        mesh: new Window(WINDOW_CALLS, WINDOW_BYTES),
        append: new Window(WINDOW_CALLS, WINDOW_BYTES),
        read: new Window(WINDOW_CALLS, WINDOW_BYTES),
        blockingQuery: new Window(Infinity), // a turn would come only with the timeouts of others
        barrier: new Window(WINDOW_CALLS),
        status: new Window(WINDOW_CALLS),
        job: new Window(1),
        backup: new Window(1),
    };
    #inFlight = new Map();
    #lastNumber = 0;
    /* What keeps the event loop running: open calls, and a replica itself. */
    #holds = 1;
    #closed;
    #hasGathered = false;
    #workedMs; // in this turn of the event loop; undefined if the logs have not worked in it

    constructor(peers, options) {
        this.native = addon.open(peers, options, this.handlers);
        this.messageMax = options.messageMax ?? MESSAGE_MAX;
        unclosed.add(this);
        if (options.isReplica) this.name = options.isDeferred ? "" : addon.nodeName(this.native);
        if (options.isDeferred) this.opened = this.#openLater(options);
    }

    async #openLater(options) {
        const start = (native, number) => addon.openLater(native, number, options);
        await this.call("job", { timeout: Infinity }, start, (text, status) => {
            if (status !== 0) throw errorOf(status, respell(text));
        });
        this.name = addon.nodeName(this.native);
    }

    get isClosing() {
        return this.#closed !== undefined;
    }

    hold() {
        if (this.#holds++ === 0) addon.keepAlive(this.native, true);
    }

    release() {
        if (--this.#holds === 0) addon.keepAlive(this.native, false);
    }

    /*
     * start(native, number, timeout) starts the call in the addon, with the time that is left.
     * settle(value, status) makes the promise's value of its completion, or throws.
     * cancel(native, number) ends a call that is aborted after its start.
     * mayRestart: whether it starts again after "full".
     */
    call(kind, options, start, settle) {
        const { bytes = 0, timeout, signal, onProgress, cancel } = options;
        // For a job or a backup, "full" may be permanent.
        const mayRestart = options.mayRestart ?? (kind !== "job" && kind !== "backup");
        return new Promise((resolve, reject) => {
            signal?.throwIfAborted();
            const window = this.#windows[kind];
            let number; // of its latest start
            const end = (report, outcome) => {
                if (call.isSettled) return;
                call.isSettled = true;
                call.onProgress = undefined;
                if (signal) callsOf(signal).delete(call);
                this.release();
                report(outcome);
            };
            const call = {
                window,
                bytes,
                timeout,
                isSettled: false,
                mayRestart,
                onProgress,
                settle,
                start: (left) => {
                    number = ++this.#lastNumber;
                    start(this.native, number, left);
                    this.#inFlight.set(number, call);
                },
                resolve: (value) => end(resolve, value),
                reject: (error) => end(reject, this.#explain(error, kind, options)),
                abort: (reason) => {
                    window.cancel(call);
                    if (this.#inFlight.has(number) && !this.#closed && unclosed.has(this))
                        cancel?.(this.native, number);
                    end(reject, reason);
                },
            };
            this.hold();
            if (signal) callsOf(signal).add(call);
            window.add(call);
        });
    }

    #explain(error, kind, { bytes, timeout = TIMEOUT_MS, peer, log, quorum, channel }) {
        const noun = NOUNS[kind] ?? "request";
        const facts = {
            noun,
            timeout,
            size: bytes,
            limit: kind === "mesh" ? this.messageMax : Math.min(this.messageMax, ENTRY_MAX),
            target: noun === "message" || noun === "request" ? peer : log,
            ownName: this.name,
            quorum,
            channel,
        };
        if (error?.kind === "ENOPEER" && !this.#closed && this.name !== "")
            facts.replicas = addon.peers(this.native).replicas.map(({ name }) => name);
        return explain(error, facts);
    }

    /* Whether the append that is starting should wait in the addon until the next microtask, to
     * share a message with the appends that follow. It does not wait if no other append is in
     * flight. */
    gathersAppend() {
        if (this.#windows.append.inFlight === 1 || this.#closed) return false;
        if (!this.#hasGathered) Promise.resolve().then(() => this.#submitGathered());
        this.#hasGathered = true;
        return true;
    }

    #submitGathered() {
        if (this.#hasGathered && unclosed.has(this)) addon.submitAppends(this.native);
        this.#hasGathered = false;
    }

    /* A call without a value, that waits for its turn however long. */
    job(start) {
        return this.call("job", { timeout: Infinity }, start, checkStatus);
    }

    #complete(number, value, status) {
        const call = this.#inFlight.get(number);
        this.#inFlight.delete(number);
        if (!this.#closed && call.window.pause(call, status)) return;
        try {
            call.resolve(call.settle(value, status));
        } catch (error) {
            call.reject(error);
        }
        call.window.complete(call, !UNANSWERED.includes(status));
    }

    /* Runs a series of a log's callbacks, such as a round of commands. Node.js delivers up to 1000
     * events of the addon in one turn, including those that arrive meanwhile. So without a limit, a
     * busy log could keep timers and sockets waiting for 1000 rounds. */
    #work() {
        if (this.#workedMs >= WORK_MS) {
            setImmediate(() => this.#work());
            return;
        }
        if (this.#workedMs === undefined) {
            this.#workedMs = 0;
            setImmediate(() => (this.#workedMs = undefined));
        }
        const startedAt = performance.now();
        addon.work(this.native);
        // A callback has called process.exit(), but was interrupted, or a listener has thrown. The
        // replica has already stopped, so the process must not go on without it.
        if (isExiting) process.exit();
        this.#workedMs += performance.now() - startedAt;
    }

    close(graceMs) {
        return (this.#closed ??= this.#close(graceMs));
    }

    async #close(graceMs) {
        try {
            this.#submitGathered();
            addon.httpReady(this.native, false);
            await this.job((native, number) => addon.stop(native, number, graceMs));
            await this.job(addon.close);
        } finally {
            this.destroy();
        }
    }

    /* Blocks until the library is closed. No handler runs afterwards. */
    destroy() {
        unclosed.delete(this);
        addon.destroy(this.native);
    }
}

export function checkStatus(_value, status) {
    if (status !== 0) throw errorOf(status);
}
