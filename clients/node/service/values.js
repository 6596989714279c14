// SPDX-License-Identifier: MIT
/*
 * Arguments and results are plain JSON. The state may hold more, so in snapshots and defaults an
 * object with the one key "$map", "$set" and so on is a tag, and a real key gets a second "$".
 *
 * JSON.stringify() alone would change or drop in silence what is refused here.
 */

/* Far below the limit of any stack, which differs between replicas. A command may nest its
 * arguments further, so the state may be deeper. */
const JSON_DEPTH_MAX = 200;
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

function checkJson(value, path, mayHaveProto) {
    if (value === null || ["string", "boolean"].includes(typeof value) || Number.isFinite(value))
        return;
    if (path.length > JSON_DEPTH_MAX)
        throw misfit([path[0]], `has a circle, or more than ${JSON_DEPTH_MAX} levels`);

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
        if (key === "__proto__" && !mayHaveProto) throw misfit(path, "is not allowed as a key");
        if (isArray || value[key] !== undefined) checkJson(value[key], path, mayHaveProto);
        path.pop();
    }
}

/* A command that copied the key "__proto__" would change a prototype, at every replica. */
export function checkArguments(args) {
    if (typeof args !== "object" || args === null || Array.isArray(args))
        throw new TypeError("args has to be one object, with the arguments by name");
    checkJson(args, ["args"], false);
}

export function writeResult(result = null) {
    checkJson(result, ["result"], true);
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

/* Gives what JSON.stringify() can write. `seen` has the objects of the fields before this one. */
export function encodeField(name, field, seen) {
    const path = [name];

    function encodeAt(key, value) {
        path.push(key);
        const encoded = encode(value);
        path.pop();
        return encoded;
    }

    /* An object as a key counts by its identity, which no snapshot has. */
    function encodeKey(key) {
        if (typeof key === "object" && key !== null)
            throw misfit(path, "has an object as a key: use a string or number, such as its id");
        return encode(key);
    }

    function encodeProperty(object, key) {
        const property = Object.getOwnPropertyDescriptor(object, key);
        if (!("value" in property) || !property.enumerable)
            throw misfit([...path, key], "is a getter, or hidden: use a plain property");
        return [key.startsWith("$") ? `$${key}` : key, encodeAt(key, property.value)];
    }

    function encodeObject(value) {
        if (seen.has(value))
            throw misfit(
                path,
                "is an object that the state has in another place too: store a copy, or its id",
            );
        seen.add(value);
        if (path.length > STATE_DEPTH_MAX)
            throw misfit([name], `has more than ${STATE_DEPTH_MAX} levels: use a Map of ids`);

        switch (Object.getPrototypeOf(value)) {
            case Object.prototype:
                return Object.fromEntries(
                    Object.getOwnPropertyNames(value).map((key) => encodeProperty(value, key)),
                );
            case Array.prototype:
                return value.map((item, i) => encodeAt(i, item));
            case Map.prototype:
                return {
                    $map: Array.from(value, ([k, item]) => [encodeKey(k), encodeAt(k, item)]),
                };
            case Set.prototype:
                return { $set: Array.from(value, encodeKey) };
            case Date.prototype:
                if (Number.isNaN(value.getTime()))
                    throw misfit(path, "is an invalid Date: check it before you store it");
                return { $date: value.toISOString() };
            case Buffer.prototype:
                return { $bytes: value.toString("base64") };
            default:
                throw unsupported(value);
        }
    }

    function encode(value) {
        switch (typeof value) {
            case "string":
            case "boolean":
                return value;
            case "number":
                if (Object.is(value, -0)) return { $number: "-0" };
                return Number.isFinite(value) ? value : { $number: String(value) };
            case "bigint":
                return { $bigint: String(value) };
            case "undefined":
                return { $undefined: null };
            case "object":
                return value && encodeObject(value);
            default:
                throw unsupported(value);
        }
    }

    function unsupported(value) {
        return misfit(
            path,
            `is ${describe(value)}, which a snapshot cannot restore: use a plain object, ` +
                "an array, a Map, a Set, a Date or a Buffer",
        );
    }

    return encode(field);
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
    const entries = Object.entries(encoded);
    const [tag, content] = entries[0] ?? [];
    if (DECODERS.has(tag)) return DECODERS.get(tag)(content);
    return Object.fromEntries(
        entries.map(([key, item]) => [key.startsWith("$") ? key.slice(1) : key, decode(item)]),
    );
}
