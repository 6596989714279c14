// SPDX-License-Identifier: MIT
/* The results of calls with an idempotency key. They are replicated state, so these limits are
 * part of the protocol: two replicas with different ones would diverge. */

const KEPT_US = 24 * 3600 * 1e6;
const KEYS_MAX = 100000;
const REPLY_BYTES_MAX = 64 << 20;

/* A record is { key, timeUs, hash, code, reply }. */
export class Keys {
    #byKey = new Map();
    /* By position, as in window.js: to find the first item of #byKey, V8 would pass all that have
     * been deleted before it. */
    #byAge = new Map();
    #oldest = 0;
    #replyBytes = 0;

    constructor(rows = []) {
        for (const [key, timeUs, hash, code, reply] of rows)
            this.add({ key, timeUs, hash, code, reply });
    }

    /* For the constructor. */
    toRows() {
        const toRow = ({ key, timeUs, hash, code, reply }) => [key, timeUs, hash, code, reply];
        return Array.from(this.#byAge.values(), toRow);
    }

    find(key, nowUs) {
        while (this.#byKey.size > 0 && this.#byAge.get(this.#oldest).timeUs + KEPT_US < nowUs)
            this.#evict();
        return this.#byKey.get(key);
    }

    /* Its key is not there yet. */
    add(record) {
        this.#byAge.set(this.#oldest + this.#byAge.size, record);
        this.#byKey.set(record.key, record);
        this.#replyBytes += Buffer.byteLength(record.reply);
        while (this.#byKey.size > KEYS_MAX || this.#replyBytes > REPLY_BYTES_MAX) this.#evict();
    }

    #evict() {
        const { key, reply } = this.#byAge.get(this.#oldest);
        this.#byAge.delete(this.#oldest++);
        this.#byKey.delete(key);
        this.#replyBytes -= Buffer.byteLength(reply);
    }
}
