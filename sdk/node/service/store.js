// SPDX-License-Identifier: MIT
/*
 * The record store during one transaction, as in include/zmqnet_txn.h. Keys are binary strings, and
 * values are text, except for the entries of an index, which are binary too. A range includes `low`
 * and excludes `high`. A scan may put and delete records between two steps.
 */
import { addon } from "../addon.cjs";
import { errorOf } from "../errors.js";

/* The bits of the `mode` of a scan. */
export const REVERSE = 1;
export const BINARY = 2;

const TEXT_BYTES_MAX = 4096; // of a string for txnPut(), as in addon/txn.c
const CHUNK_MAX = 1000;

export const ENDED =
    "the state of a service can be used only while its command or query is running. Return the " +
    "values that you need, instead of keeping a table or `this`";

/* The library has refused a write. It explains the reason to the caller by itself. */
export class WriteFailed extends Error {
    constructor(status) {
        super(errorOf(status).message);
        this.status = status;
    }
}

function check(status) {
    if (status !== 0) throw new WriteFailed(status);
}

/* The store of a replicated log. The library frees the transaction when its callback returns. */
export class LogStore {
    #native;
    #log;
    #commitsRefusal = false;

    constructor(native, log) {
        this.#native = native;
        this.#log = log;
    }

    end() {
        this.#native = undefined;
    }

    get #live() {
        if (!this.#native) throw new Error(ENDED);
        return this.#native;
    }

    get(key) {
        return addon.txnGet(this.#live, this.#log, key);
    }

    *scan(low, high, mode = 0) {
        let pair;
        while ((pair = addon.txnNext(this.#live, this.#log, low, high, pair?.[0], mode)))
            yield pair;
    }

    count(low, high) {
        return addon.txnCount(this.#live, this.#log, low, high);
    }

    put(key, value, encoding = "utf8") {
        const isShortText = encoding === "utf8" && 3 * value.length <= TEXT_BYTES_MAX;
        const given = isShortText ? value : Buffer.from(value, encoding);
        check(addon.txnPut(this.#live, this.#log, key, given));
    }

    delete(key) {
        check(addon.txnDelete(this.#live, this.#log, key));
    }

    /* Takes back all writes so far. Later writes commit even though the call is refused. */
    refuseButCommit() {
        this.#commitsRefusal = true;
        check(addon.txnRefuseButCommit(this.#live, this.#log));
    }

    /* Takes back the writes that refuseButCommit() would commit. To the library, a failure is a
     * refusal too, and an interruption may have left those writes incomplete. */
    fail() {
        if (this.#commitsRefusal) this.refuseButCommit();
    }
}

/* The number of lower keys in a sorted array. */
function rank(keys, key) {
    let [low, high] = [0, keys.length];
    while (low < high) {
        const middle = (low + high) >> 1;
        if (keys[middle] < key) low = middle + 1;
        else high = middle;
    }
    return low;
}

/* A sorted list in chunks. With a single array, inserting a million keys would take minutes. */
export class SortedKeys {
    #chunks = [[]]; // only the first one may be empty
    #lows = [""]; // the lower bound of each chunk

    #find(key) {
        const above = rank(this.#lows, key);
        const chunk = this.#lows[above] === key ? above : above - 1;
        return [chunk, rank(this.#chunks[chunk], key)];
    }

    add(key) {
        const [chunk, position] = this.#find(key);
        const keys = this.#chunks[chunk];
        keys.splice(position, 0, key);
        if (keys.length <= CHUNK_MAX) return;
        const upper = keys.splice(CHUNK_MAX / 2);
        this.#chunks.splice(chunk + 1, 0, upper);
        this.#lows.splice(chunk + 1, 0, upper[0]);
    }

    delete(key) {
        const [chunk, position] = this.#find(key);
        this.#chunks[chunk].splice(position, 1);
        if (chunk === 0 || this.#chunks[chunk].length > 0) return;
        this.#chunks.splice(chunk, 1);
        this.#lows.splice(chunk, 1);
    }

    count(low, high) {
        if (high <= low) return 0;
        const [[first, start], [last, end]] = [this.#find(low), this.#find(high)];
        return this.#chunks.slice(first, last).reduce((n, keys) => n + keys.length, end - start);
    }

    firstFrom(low) {
        const [chunk, position] = this.#find(low);
        return this.#chunks[chunk][position] ?? this.#chunks[chunk + 1]?.[0];
    }

    lastBelow(high) {
        const [chunk, position] = this.#find(high);
        return this.#chunks[chunk][position - 1] ?? this.#chunks[chunk - 1]?.at(-1);
    }
}

/* The store of a sandbox or a tool. A transaction lasts from one call of end() to the next. */
export class MemoryStore {
    #values = new Map();
    #keys = new SortedKeys();
    #undo = new Map();
    #commitsRefusal = false;

    end(hasSucceeded) {
        if (!hasSucceeded && !this.#commitsRefusal) this.#rollBack();
        this.#undo = new Map();
        this.#commitsRefusal = false;
    }

    get(key) {
        return this.#values.get(key);
    }

    *scan(low, high, mode = 0) {
        for (;;) {
            const key = mode & REVERSE ? this.#keys.lastBelow(high) : this.#keys.firstFrom(low);
            if (key === undefined || key < low || key >= high) return;
            if (mode & REVERSE) high = key;
            else low = `${key}\0`;
            yield [key, this.#values.get(key)];
        }
    }

    count(low, high) {
        return this.#keys.count(low, high);
    }

    put(key, value) {
        if (!this.#undo.has(key)) this.#undo.set(key, this.#values.get(key));
        if (!this.#values.has(key)) this.#keys.add(key);
        this.#values.set(key, value);
    }

    delete(key) {
        if (!this.#values.has(key)) return;
        if (!this.#undo.has(key)) this.#undo.set(key, this.#values.get(key));
        this.#values.delete(key);
        this.#keys.delete(key);
    }

    refuseButCommit() {
        this.#rollBack();
        this.#commitsRefusal = true;
    }

    #rollBack() {
        for (const [key, value] of this.#undo) {
            if (value === undefined) this.delete(key);
            else this.put(key, value);
        }
    }
}
