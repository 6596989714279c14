// SPDX-License-Identifier: MIT
/*
 * A stored value keeps its type. JavaScript computes "105" for 10 + "5", and NaN for
 * 10 + undefined, so a single wrong argument would otherwise corrupt a number for good.
 *
 * Nothing declares the types. So a value is compared with the value that it replaces.
 */
import { types } from "node:util";
import { Mismatch, isPlainObject, stepOf, writeStored } from "./values.js";

/** @typedef {any} Value Whatever a program stores, so only checks at run time can narrow it. */
/** @typedef {Map<object, Value>} Own The stored value of each element that a command has read. */
/** @typedef {WeakMap<object, () => Value>} Originals Call.displaced. */

const KEPT_TYPES = new Set(["number", "string", "boolean", "bigint"]);

/** @param {unknown} value */
const isObject = (value) => typeof value === "object" && value !== null;
/** @param {unknown} value */
const isContainer = (value) => Array.isArray(value) || isPlainObject(value) || types.isMap(value);

/**
 * @param {string} from
 * @param {string} to
 */
const changed = (from, to) =>
    new Mismatch(
        `would change from ${from} to ${to}. If a caller has sent the value, give the method a ` +
            "schema in `args`. To change the type on purpose, write a migration",
    );

/**
 * @param {Value} value
 * @param {object[]} elements
 */
function collectElements(value, elements) {
    if (Array.isArray(value)) {
        for (const item of value) {
            if (!isObject(item)) continue;
            elements.push(item);
            collectElements(item, elements);
        }
    } else if (isPlainObject(value)) {
        for (const key in value) if (isObject(value[key])) collectElements(value[key], elements);
    } else if (types.isMap(value)) {
        for (const item of value.values()) collectElements(item, elements);
    }
    return elements;
}

/**
 * The objects that are elements of arrays in a value that has just been decoded from `text`.
 * @param {Value} value
 * @param {string} text
 */
export const elementsOf = (value, text) =>
    text.includes("[") ? collectElements(value, []) : undefined;

/**
 * @param {Record<string, Value>} before
 * @param {Record<string, Value>} after
 * @param {Own} [own]
 */
function findInObject(before, after, own) {
    for (const key of Object.keys(before)) {
        const found = Object.hasOwn(after, key) && find(before[key], after[key], own);
        if (found) return found.at(stepOf(key));
    }
    return undefined;
}

/**
 * @param {Map<Value, Value>} before
 * @param {Map<Value, Value>} after
 * @param {Own} [own]
 */
function findInMap(before, after, own) {
    for (const [key, item] of before) {
        const found = find(item, after.get(key), own);
        if (found) return found.at(stepOf(key));
    }
    return undefined;
}

/**
 * An object that was read is compared with its own stored value. A position identifies any other
 * element only if no element has been removed or moved.
 * @param {Value[]} before
 * @param {Value[]} after
 * @param {Own} [own]
 */
function findInArray(before, after, own) {
    const stored = own && after.map((item) => own.get(item));
    let hasPositions =
        after.length >= before.length && !stored?.some((item, i) => item && item !== before[i]);
    for (let i = 0; i < after.length; i++) {
        const found = find(stored?.[i] ?? (hasPositions ? before[i] : undefined), after[i], own);
        if (!found) continue;
        if (stored?.[i] || !hasMoved(before, after)) return found.at(stepOf(i));
        hasPositions = false;
    }
    return undefined;
}

/**
 * Whether an element has left its position, and has appeared in another one.
 * @param {Value[]} before
 * @param {Value[]} after
 */
function hasMoved(before, after) {
    const [oldTexts, newTexts] = [before, after].map((array) => array.map(writeStored));
    const left = new Set(oldTexts.filter((text, i) => text !== newTexts[i]));
    return newTexts.some((text, i) => text !== oldTexts[i] && left.has(text));
}

/**
 * @param {Value} before
 * @param {Value} after
 * @param {Own} [own]
 * @returns {Mismatch | undefined}
 */
function find(before, after, own) {
    if (before === after) return undefined;
    const [from, to] = [typeof before, typeof after];
    if (from !== to)
        return KEPT_TYPES.has(from) && KEPT_TYPES.has(to)
            ? changed(`a ${from}`, `a ${to}`)
            : undefined;
    if (Number.isNaN(after) && Number.isFinite(before)) return changed("a finite number", "NaN");
    if (from !== "object") return undefined;
    if (isPlainObject(before) && isPlainObject(after)) return findInObject(before, after, own);
    if (Array.isArray(before) && Array.isArray(after)) return findInArray(before, after, own);
    return types.isMap(before) && types.isMap(after) ? findInMap(before, after, own) : undefined;
}

/**
 * @param {Value} value
 * @param {Originals} originals
 * @returns {Mismatch | undefined}
 */
function findInMoved(value, originals) {
    const original = originals.get(value);
    const found = original && find(original(), value);
    if (found) return found;
    if (!isContainer(value)) return undefined;
    for (const [key, item] of isPlainObject(value) ? Object.entries(value) : value.entries()) {
        const inner = isObject(item) && findInMoved(item, originals);
        if (inner) return inner.at(stepOf(key));
    }
    return undefined;
}

/**
 * Throws Mismatch if `value` contains an object that has left its row, and has changed a type.
 * writeStored() must accept the value.
 * @param {Value} value
 * @param {Originals} [originals]
 */
export function checkMoved(value, originals) {
    const found = originals && findInMoved(value, originals);
    if (found) throw found;
}

/**
 * Throws Mismatch if a place that exists in both values has changed its type. writeStored() must
 * accept both values. `elements` is from elementsOf(), if the command has read `before`.
 * @param {Value} before
 * @param {Value} after
 * @param {object[]} [elements]
 */
export function checkTypes(before, after, elements = undefined) {
    const own = elements?.length
        ? new Map(collectElements(before, []).map((stored, i) => [elements[i], stored]))
        : undefined;
    const found = find(before, after, own);
    if (found) throw found;
}
