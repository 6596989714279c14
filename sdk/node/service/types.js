// SPDX-License-Identifier: MIT
/*
 * A stored value keeps its type. JavaScript computes "105" for 10 + "5", and NaN for
 * 10 + undefined, so a single wrong argument would otherwise corrupt a number for good.
 *
 * Nothing declares the types. So a value is compared with the value that it replaces.
 */
import { types } from "node:util";
import { Mismatch, isPlainObject, stepOf, writeStored } from "./values.js";

const KEPT_TYPES = new Set(["number", "string", "boolean", "bigint"]);

const isObject = (value) => typeof value === "object" && value !== null;
const isContainer = (value) => Array.isArray(value) || isPlainObject(value) || types.isMap(value);

const changed = (from, to) =>
    new Mismatch(
        `would change from ${from} to ${to}. If a caller has sent the value, give the method a ` +
            "schema in `args`. To change the type on purpose, write a migration",
    );

/* The functions below return a Mismatch, or undefined. */

function findInObject(before, after) {
    for (const key of Object.keys(before)) {
        const found = Object.hasOwn(after, key) && find(before[key], after[key]);
        if (found) return found.at(stepOf(key));
    }
    return undefined;
}

function findInMap(before, after) {
    for (const [key, item] of before) {
        const found = find(item, after.get(key));
        if (found) return found.at(stepOf(key));
    }
    return undefined;
}

/* A position identifies an element only if no element has been removed or moved. */
function findInArray(before, after) {
    if (after.length < before.length) return undefined;
    for (let i = 0; i < before.length; i++) {
        const found = find(before[i], after[i]);
        if (found) return hasMoved(before, after) ? undefined : found.at(stepOf(i));
    }
    return undefined;
}

/* Whether an element has left its position, and has appeared in another one. */
function hasMoved(before, after) {
    const [oldTexts, newTexts] = [before, after].map((array) => array.map(writeStored));
    const left = new Set(oldTexts.filter((text, i) => text !== newTexts[i]));
    return newTexts.some((text, i) => text !== oldTexts[i] && left.has(text));
}

function find(before, after) {
    if (before === after) return undefined;
    const [from, to] = [typeof before, typeof after];
    if (from !== to)
        return KEPT_TYPES.has(from) && KEPT_TYPES.has(to)
            ? changed(`a ${from}`, `a ${to}`)
            : undefined;
    if (Number.isNaN(after) && Number.isFinite(before)) return changed("a finite number", "NaN");
    if (from !== "object") return undefined;
    if (isPlainObject(before) && isPlainObject(after)) return findInObject(before, after);
    if (Array.isArray(before) && Array.isArray(after)) return findInArray(before, after);
    return types.isMap(before) && types.isMap(after) ? findInMap(before, after) : undefined;
}

function findInMoved(value, originals) {
    const found = originals.has(value) && find(originals.get(value)(), value);
    if (found) return found;
    if (!isContainer(value)) return undefined;
    for (const [key, item] of isPlainObject(value) ? Object.entries(value) : value.entries()) {
        const inner = isObject(item) && findInMoved(item, originals);
        if (inner) return inner.at(stepOf(key));
    }
    return undefined;
}

/* Throws Mismatch if `value` contains an object that has left its row, and has changed a type.
 * `originals` is Call.displaced. writeStored() must accept the value. */
export function checkMoved(value, originals) {
    const found = originals && findInMoved(value, originals);
    if (found) throw found;
}

/* Throws Mismatch if a place that exists in both values has changed its type. writeStored() must
 * accept both values. */
export function checkTypes(before, after) {
    const found = find(before, after);
    if (found) throw found;
}
