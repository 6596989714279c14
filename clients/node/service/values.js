// SPDX-License-Identifier: MIT
/*
 * Arguments and results are plain JSON. The state may hold more, so in snapshots and defaults an
 * object with the one key "$map", "$set" and so on is a tag, and a real key gets a second "$".
 *
 * JSON.stringify() alone would change or drop in silence what is refused here.
 */
import { isDeepStrictEqual } from "node:util";

/* Far below the limit of any stack, which differs between replicas. A command may nest its
 * arguments further, so the state may be deeper. */
const ARGUMENTS = { depthMax: 64, mayHaveProto: false }; // as deep as in Python
const RESULT = { depthMax: 200, mayHaveProto: true };
const STATE_DEPTH_MAX = 400;
const PATH_CHARACTERS_MAX = 200;

export const isPlainObject = (value) =>
    typeof value === "object" &&
    value !== null &&
    Object.getPrototypeOf(value) === Object.prototype;

/* `path` is the name of the whole, and the keys below it. */
function misfit([name, ...keys], problem) {
    const stepOf = (key) => {
        if (typeof key !== "string") return `[${key}]`;
        return /^[A-Za-z_]\w*$/.test(key) ? `.${key}` : `[${JSON.stringify(key)}]`;
    };
    return new TypeError(
        `${(name + keys.map(stepOf).join("")).slice(0, PATH_CHARACTERS_MAX)} ${problem}`,
    );
}

function describe(value) {
    if (typeof value === "number" || value === undefined) return String(value);
    if (typeof value !== "object") return `a ${typeof value}`;
    const name = Object.getPrototypeOf(value)?.constructor?.name;
    return name ? `an instance of ${name}` : "an object without a class";
}

/* ---- arguments and results ---- */

function checkJson(value, path, rules) {
    if (path.length - 1 > rules.depthMax)
        throw misfit([path[0]], `has a circle, or more than ${rules.depthMax} levels`);
    if (value === null || ["string", "boolean"].includes(typeof value) || Number.isFinite(value))
        return;

    const isArray = Array.isArray(value);
    const isObject =
        typeof value === "object" && (isPlainObject(value) || !Object.getPrototypeOf(value));
    if (!isArray && !isObject)
        throw misfit(
            path,
            `is ${describe(value)}, which JSON cannot carry: use a string, a finite number, ` +
                "an array or a plain object",
        );
    for (const key of isArray ? value.keys() : Object.keys(value)) {
        path.push(key);
        if (key === "__proto__" && !rules.mayHaveProto)
            throw misfit(path, "is not allowed as a key");
        if (isArray || value[key] !== undefined) checkJson(value[key], path, rules);
        path.pop();
    }
}

/* A command that copied the key "__proto__" would change a prototype, at every replica. */
export function checkArguments(args) {
    if (typeof args !== "object" || args === null || Array.isArray(args))
        throw new TypeError("args has to be one object, with the arguments by name");
    checkJson(args, ["args"], ARGUMENTS);
}

export function writeResult(result = null) {
    checkJson(result, ["result"], RESULT);
    return JSON.stringify(result);
}

/* Equal for values that differ only in the order of their keys. */
export function canonicalJson(value) {
    const byKey = ([a], [b]) => (a < b ? -1 : 1);
    return JSON.stringify(value, (_, item) =>
        isPlainObject(item) ? Object.fromEntries(Object.entries(item).sort(byKey)) : item,
    );
}

/* ---- the state ---- */

export const WOULD_DIFFER =
    "would be different after a snapshot: leave no holes in arrays, use no symbols as keys, and " +
    "put properties only on plain objects";

/*
 * An exact copy, or a TypeError with the path. Holes in arrays and the symbols of plain objects are
 * copied too, and left to the read back. `seen` has the objects of the fields before this one.
 *
 * All calls wait for this pass, so it does nothing that can be done later with the copy.
 */
export function copyField(name, field, seen) {
    const path = [name];

    function copyAt(key, value) {
        path.push(key);
        const copied = copy(value);
        path.pop();
        return copied;
    }

    /* An object as a key counts by its identity, which no snapshot has. */
    function copyKey(key) {
        if (typeof key === "object" && key !== null)
            throw misfit(path, "has an object as a key: use a string or number, such as its id");
        return copy(key);
    }

    function copyPlainObject(object) {
        const keys = Object.getOwnPropertyNames(object);
        for (const key of keys) {
            const property = Object.getOwnPropertyDescriptor(object, key);
            if (!("value" in property) || !property.enumerable)
                throw misfit([...path, key], "is a getter, or hidden: use a plain property");
        }
        const copied = { ...object };
        for (const key of keys) copied[key] = copyAt(key, copied[key]);
        return copied;
    }

    function copyArray(array) {
        let itemsN = 0;
        const copied = array.map((item, i) => {
            itemsN++;
            return copyAt(i, item);
        });
        // Reflect.ownKeys() would make a string of each index.
        if (Object.values(array).length > itemsN || Object.getOwnPropertySymbols(array).length > 0)
            throw misfit(path, WOULD_DIFFER);
        return copied;
    }

    function copyBuffer(buffer) {
        const copied = Buffer.from(buffer);
        if (!isDeepStrictEqual(buffer, copied)) throw misfit(path, WOULD_DIFFER);
        return copied;
    }

    function checkBare(value) {
        if (Reflect.ownKeys(value).length > 0) throw misfit(path, WOULD_DIFFER);
    }

    function copyObject(value) {
        const seenN = seen.size;
        if (seen.add(value).size === seenN)
            throw misfit(
                path,
                "is an object that the state has in another place too: store a copy, or its id",
            );
        if (path.length > STATE_DEPTH_MAX)
            throw misfit([name], `has more than ${STATE_DEPTH_MAX} levels: use a Map of ids`);

        switch (Object.getPrototypeOf(value)) {
            case Object.prototype:
                return copyPlainObject(value);
            case Array.prototype:
                return copyArray(value);
            case Map.prototype: {
                checkBare(value);
                const copied = new Map();
                value.forEach((item, key) => copied.set(copyKey(key), copyAt(key, item)));
                return copied;
            }
            case Set.prototype:
                checkBare(value);
                return new Set(Array.from(value, copyKey));
            case Date.prototype:
                checkBare(value);
                if (Number.isNaN(value.getTime()))
                    throw misfit(path, "is an invalid Date: check it before you store it");
                return new Date(value);
            case Buffer.prototype:
                return copyBuffer(value);
            default:
                throw unsupported(value);
        }
    }

    function copy(value) {
        if (typeof value === "function" || typeof value === "symbol") throw unsupported(value);
        return typeof value === "object" && value !== null ? copyObject(value) : value;
    }

    function unsupported(value) {
        return misfit(
            path,
            `is ${describe(value)}, which a snapshot cannot restore: use a plain object, ` +
                "an array, a Map, a Set, a Date or a Buffer",
        );
    }

    return copy(field);
}

const hasDollar = (key) => key.startsWith("$");

/* `rename` is for the keys with a "$". Without any, a spread is several times as fast. */
function mapObject(object, keys, rename, convert) {
    if (keys.some(hasDollar))
        return Object.fromEntries(
            keys.map((key) => [hasDollar(key) ? rename(key) : key, convert(object[key])]),
        );
    const mapped = { ...object };
    for (const key of keys) mapped[key] = convert(mapped[key]);
    return mapped;
}

/* Turns what copyField() accepts into what JSON.stringify() can write. */
export function encode(value) {
    if (value === undefined) return { $undefined: null };
    if (typeof value === "bigint") return { $bigint: String(value) };
    if (Object.is(value, -0)) return { $number: "-0" };
    if (typeof value === "number" && !Number.isFinite(value)) return { $number: String(value) };
    if (typeof value !== "object" || value === null) return value;

    if (Array.isArray(value)) return value.map(encode);
    if (value instanceof Map) return { $map: Array.from(value, encode) };
    if (value instanceof Set) return { $set: Array.from(value, encode) };
    if (value instanceof Date) return { $date: value.toISOString() };
    if (value instanceof Buffer) return { $bytes: value.toString("base64") };
    return mapObject(value, Object.keys(value), (key) => `$${key}`, encode);
}

const DECODERS = new Map([
    ["$map", (entries) => new Map(entries.map(([key, item]) => [decode(key), decode(item)]))],
    ["$set", (items) => new Set(items.map(decode))],
    ["$date", (text) => new Date(text)],
    ["$bytes", (text) => Buffer.from(text, "base64")],
    ["$number", Number],
    ["$bigint", BigInt],
    ["$undefined", () => undefined],
]);

/* Shares no object with `encoded`. */
export function decode(encoded) {
    if (typeof encoded !== "object" || encoded === null) return encoded;
    if (Array.isArray(encoded)) return encoded.map(decode);
    const keys = Object.keys(encoded);
    const [tag] = keys;
    if (DECODERS.has(tag)) return DECODERS.get(tag)(encoded[tag]);
    return mapObject(encoded, keys, (key) => key.slice(1), decode);
}
