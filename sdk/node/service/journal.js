// SPDX-License-Identifier: MIT
/*
 * The writes that a command makes before its commit, and scans that do not see them.
 *
 * A search must find the command's own changes, so it first puts and deletes keys in the store.
 * A loop that is already running must not notice that. Otherwise a read inside of the loop would
 * change which rows the loop visits, and a loop that inserts rows would never end.
 */
import { REVERSE, SortedKeys } from "./store.js";

export class Journal {
    #store;
    #changes = []; // each key, with the value that it had before, or undefined

    constructor(store) {
        this.#store = store;
    }

    /* The key must not exist. */
    insert(key, value) {
        this.#store.put(key, value, "latin1");
        this.#changes.push([key, undefined]);
    }

    /* The key must exist. A running scan still yields the key, with `value`. */
    delete(key, value) {
        this.#store.delete(key);
        this.#changes.push([key, value]);
    }

    /* As scan() of the store, but yields the keys that existed at the first step. */
    *scan(low, high, mode) {
        const isReverse = Boolean(mode & REVERSE);
        const records = this.#store.scan(low, high, mode);
        let changed; // a Map with the original values of the keys that have changed ahead
        let deleted; // the SortedKeys of those that existed
        let readN = this.#changes.length;
        let next; // from `records`, and not yet yielded
        for (;;) {
            for (; readN < this.#changes.length; readN++) {
                const [key, value] = this.#changes[readN];
                if (key < low || key >= high || changed?.has(key)) continue;
                (changed ??= new Map()).set(key, value);
                if (value !== undefined) (deleted ??= new SortedKeys()).add(key);
            }
            next ??= records.next().value;
            while (next && changed?.has(next[0])) next = records.next().value;

            let record = next;
            const key = isReverse ? deleted?.lastBelow(high) : deleted?.firstFrom(low);
            if (key !== undefined && (!next || (isReverse ? key > next[0] : key < next[0])))
                record = [key, changed.get(key)];
            else next = undefined;
            if (!record) return;
            if (isReverse) high = record[0];
            else low = `${record[0]}\0`;
            yield record;
        }
    }
}
