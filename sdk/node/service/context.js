// SPDX-License-Identifier: MIT
/* What a call can know besides its arguments. */
import { randomUUID } from "node:crypto";

let current; // the running Call, and its stamp

class Context {
    #stamp; // undefined in a query

    constructor(stamp) {
        this.#stamp = stamp;
    }

    get #ofCommand() {
        if (this.#stamp) return this.#stamp;
        throw new Error(
            "a query has no time or token, because a watch would not notice that they change. " +
                "Pass the time as an argument",
        );
    }

    get timeUs() {
        return this.#ofCommand.timeUs;
    }

    get time() {
        return new Date(this.timeUs / 1000);
    }

    get term() {
        return this.#ofCommand.term;
    }

    get index() {
        return this.#ofCommand.index;
    }

    get token() {
        return [this.term, this.index];
    }

    get logId() {
        return this.#ofCommand.logId;
    }

    random() {
        return Math.random();
    }

    uuid() {
        return randomUUID();
    }
}

function running(caller) {
    if (current) return current;
    throw new Error(
        `${caller}() works only while a service runs a call. In a test, make the call through ` +
            'sandbox() of "zmqnet/testing"',
    );
}

export function context() {
    const { call, stamp } = running("context");
    if (!call.isMigration) return new Context(stamp);
    throw new Error(
        "a migration has no context(), because its result must not depend on when it runs",
    );
}

/* Returns { call, stamp }. `caller` is the name of the public function that needs them. */
export function runningCommand(caller) {
    if (running(caller).stamp) return current;
    throw new Error(`a query cannot call ${caller}(). Only a command can`);
}

/* Does the cleanup that an interruption has skipped. */
export function abandonContext() {
    current = undefined;
}

export function withContext(call, stamp, run) {
    const outer = current;
    current = { call, stamp };
    try {
        return run();
    } finally {
        current = outer;
    }
}
