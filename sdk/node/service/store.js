// SPDX-License-Identifier: MIT
/*
 * The record store during one transaction, as in include/zmqnet_txn.h. Keys are binary strings, and
 * values are text, except for the entries of an index, which are binary too. A range includes `low`
 * and excludes `high`. A scan may put and delete records between two steps.
 */
import { addon } from "../addon.cjs";
import { Refused, errorOf } from "../errors.js";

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

/* `log` is the number of a replica's log, or 0 if `native` is a sandbox. The number is negative in
 * a callback of the rollout. The library frees the transaction when its callback returns. */
export class Store {
    #native;
    #log;

    constructor(native, log) {
        this.#native = native;
        this.#log = log;
    }

    end() {
        this.#native = undefined;
    }

    get isOfReplica() {
        return this.#log !== 0;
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

    /* ---- the service core: include/zmqnet_service.h and src/service/core/core.h ---- */

    /* Counts the call under this name. Returns 0, or the code with which to refuse the call. */
    enter(name, version, since) {
        return addon.txnEnter(this.#live, this.#log, name, version, since);
    }

    isRepeat(key, task, spelling, isFinal) {
        return addon.txnIsRepeat(this.#live, this.#log, key, task, spelling, isFinal);
    }

    /* `key` may be null. A `timeUs` other than 0 takes the place of the delay. */
    setTimer(key, command, body, delayUs, timeUs) {
        check(addon.txnSetTimer(this.#live, this.#log, key, command, body, delayUs, timeUs));
    }

    cancelTimer(key) {
        return addon.txnCancelTimer(this.#live, this.#log, key);
    }

    enqueue(task, body) {
        const idOrStatus = addon.txnEnqueue(this.#live, this.#log, task, body);
        if (typeof idOrStatus === "number") check(idOrStatus);
        return idOrStatus;
    }

    /* convert(id, body) returns [name, body], or undefined to discard the item. */
    migrateWork(name, convert) {
        check(addon.txnMigrateWork(this.#live, this.#log, name, convert));
    }

    releaseReplaced() {
        addon.txnReleaseReplaced(this.#live, this.#log);
    }

    runUntilCancelled(watchdog, run) {
        return addon.txnRunUntilCancelled(this.#live, this.#log, watchdog, run);
    }

    /* Takes the JSON of a request in src/service/core/requests.h. Returns { code, reply }. */
    request(json) {
        return addon.txnRequest(this.#live, this.#log, json);
    }

    /* As request(), with objects. Throws Refused. */
    ask(request) {
        const { code, reply } = this.request(JSON.stringify(request));
        if (code > 0) throw new Refused(code, reply);
        check(code);
        return JSON.parse(reply);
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

    firstFrom(low) {
        const [chunk, position] = this.#find(low);
        return this.#chunks[chunk][position] ?? this.#chunks[chunk + 1]?.[0];
    }

    lastBelow(high) {
        const [chunk, position] = this.#find(high);
        return this.#chunks[chunk][position - 1] ?? this.#chunks[chunk - 1]?.at(-1);
    }
}
