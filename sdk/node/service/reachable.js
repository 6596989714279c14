// SPDX-License-Identifier: MIT
/*
 * Finds out which rows a command can still change, so that it can forget the other rows.
 *
 * A command may change a row for as long as it refers to any object in that row, and only the
 * garbage collector knows about such references. A WeakRef cannot tell, because it keeps its target
 * alive until the running JavaScript returns to the event loop. So the addon holds the weak
 * references. If the collector misses an object, the only consequence is that its row is kept.
 */
import { types } from "node:util";
import { getHeapStatistics, setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { addon } from "../addon.cjs";

const BUDGET_BYTES_MIN = 16 << 20;

let collectGarbage;

/* V8 gives the function only to a context that is created while the flag is set. */
function findCollector() {
    const lookUp = () => runInNewContext("globalThis.gc");
    let found = lookUp();
    if (found) return found;
    setFlagsFromString("--expose-gc");
    found = lookUp();
    setFlagsFromString("--no-expose-gc");
    return found ?? (() => {});
}

/* The number of bytes of rows that a command may read until the next collection. A collection takes
 * time in proportion to the heap, so the budget grows with the heap. */
export const budgetBytes = (hasCollected) =>
    Math.max(BUDGET_BYTES_MIN, hasCollected ? getHeapStatistics().used_heap_size : 0);

/* Makes each object in `value` keep `row` alive. */
function tie(value, row, ties) {
    if (typeof value !== "object" || value === null) return;
    // The command may have made another view of the same bytes.
    const object = Buffer.isBuffer(value) ? value.buffer : value;
    // An object that is in two places would be decoded as two objects.
    if (ties.owners.has(object)) ties.sharing.push(row, ties.owners.get(object));
    else ties.owners.set(object, row);
    if (object !== value) return;
    for (const item of types.isMap(value) ? value.values() : Object.values(value))
        tie(item, row, ties);
}

/* In a function of its own, so that no variable refers to the last row during the collection. */
function tieAll(rows) {
    const ties = { owners: new WeakMap(), sharing: [] };
    for (const row of rows) tie(row.value, row, ties);
    return ties;
}

/* Removes the rows from the array if nothing else refers to them or to any object in their `value`.
 * The values must not have cycles. */
export function keepReachable(rows) {
    keepTied(rows, tieAll(rows));
}

/* Removes the items from the array to which nothing else refers. `ties` has weak references. */
export function keepTied(items, ties) {
    collectGarbage ??= findCollector();
    // As an argument, the ties stay alive during the collection.
    addon.keepReachable(items, collectGarbage, ties);
}
