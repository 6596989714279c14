// SPDX-License-Identifier: MIT
/* What a command may know of its entry. */
import { createHash } from "node:crypto";

let current;

class Context {
    #draws = 0;

    constructor({ timeUs, term, index }, version) {
        Object.assign(this, { timeUs, term, index, version });
    }

    get time() {
        return new Date(this.timeUs / 1000);
    }

    get token() {
        return [this.term, this.index];
    }

    /* Arrow functions, for `const { random } = context()`. */
    random = () => this.#draw().readUIntBE(0, 6) / 2 ** 48;

    uuid = () => {
        const bytes = this.#draw().subarray(0, 16);
        bytes[6] = (bytes[6] & 0x0f) | 0x40; // the version and the variant: RFC 9562, 5.4
        bytes[8] = (bytes[8] & 0x3f) | 0x80;
        return bytes.toString("hex").replace(/(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-");
    };

    /* A hash in counter mode. Replays depend on it, so it can never change. */
    #draw() {
        const seed = `${this.term} ${this.index} ${this.timeUs} ${this.#draws++}`;
        return createHash("sha256").update(seed).digest();
    }
}

export function context() {
    if (!current)
        throw new Error("context() is only for commands and migrations: only they have an entry");
    return current;
}

export function withContext(entry, version, run) {
    current = new Context(entry, version);
    try {
        return run();
    } finally {
        current = undefined;
    }
}
