// SPDX-License-Identifier: MIT
/* What a call can know besides its arguments. */
import { randomUUID } from "node:crypto";

let current;

class Context {
    #stamp; // undefined in a query

    constructor(stamp, version) {
        this.#stamp = stamp;
        this.version = version;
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

    random() {
        return Math.random();
    }

    uuid() {
        return randomUUID();
    }
}

export function context() {
    if (current) return current;
    throw new Error(
        "context() works only while a service runs a call. In a test, make the call through " +
            'sandbox() of "zmqnet/testing"',
    );
}

export function withContext(stamp, version, run) {
    const outer = current;
    current = new Context(stamp, version);
    try {
        return run();
    } finally {
        current = outer;
    }
}
