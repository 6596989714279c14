// SPDX-License-Identifier: MIT
/*
 * Values to JSON and back. Arguments and results are plain JSON. A record may hold more, so there
 * an object whose only key is "$map", "$set" and so on is a tag. A real object that looks like a
 * tag gets another "$".
 *
 * JSON.stringify() alone would silently change or drop what is refused here. Classes are recognised
 * by their shape, because a test runner such as Jest makes its objects in another realm.
 */
import { inspect, isDeepStrictEqual, types } from "node:util";

const DEPTH_MAX = 190; // the parser of the package for Python accepts 200 levels
const PATH_CHARACTERS_MAX = 200;
export const TAG = /^\$+(map|set|date|bytes|bigint|number|undefined)$/;
const TOKENS = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;
const STRUCTURE = /"[^"\\]*(?:\\.[^"\\]*)*"|[[\]{},:]/g;
/* JSON.stringify() escapes a surrogate only if its other half is missing. */
const ESCAPED_SURROGATE = /(?<!\\)(?:\\\\)*\\ud[89a-f]/;
const INSTANT = /^(\d{4}-\d\d-\d\d|[+-]\d{6}-\d\d-\d\d)[T ]([\d:]{5,8})\.?(\d*)(Z|[+-]\d\d:\d\d)$/;

/* A value cannot be stored or sent. The message is a sentence whose subject is `path`. */
export class Mismatch extends TypeError {
    /* It is about data that is already stored, which another release may have written. */
    isOfStored = false;
    #path = "";
    #problem;

    constructor(problem) {
        super(problem);
        this.#problem = problem;
    }

    at(step) {
        this.#path = (step + this.#path).slice(0, PATH_CHARACTERS_MAX);
        this.message = `${this.#path} ${this.#problem}`;
        return this;
    }
}

/* A value has a field that its schema does not know. It may come from a later release. */
export class UnknownField extends Mismatch {}

/* Anything can be thrown, and `instanceof` itself throws for a revoked proxy. */
export const isA = (error, type) => !types.isProxy(error) && error instanceof type;

export function textOf(error) {
    try {
        if (isA(error, Mismatch)) return error.message;
        if (!types.isNativeError(error)) return inspect(error);
        // fetch() says only "fetch failed", and has the error of the network as its cause.
        const code = typeof error.cause?.code === "string" ? ` (${error.cause.code})` : "";
        return `${error.name}: ${error.message}${code}`;
    } catch {
        return "it has thrown something that cannot be printed";
    }
}

/* A short form of any value, for a message. */
export const show = (value) =>
    inspect(value, { depth: 1, maxArrayLength: 6, maxStringLength: 80, breakLength: Infinity });

/* UTF-8 cannot encode half of a surrogate pair. */
export const isUnicode = (text) => !/\p{Surrogate}/u.test(text);

/* The same question for a text that this package has written as JSON. */
export const hasHalfPair = (text) => text.includes("\\ud") && ESCAPED_SURROGATE.test(text);

export const halfPair = () =>
    new Mismatch(
        "has half of a surrogate pair, which is not valid Unicode. slice() may have cut a " +
            "character in two. Cut Array.from(text) instead",
    );

/* Runs `run`, and puts `step` in front of the path of a Mismatch. */
export function at(step, run) {
    try {
        return run();
    } catch (error) {
        throw error instanceof Mismatch ? error.at(step) : error;
    }
}

/* As at(), for reading what is stored. */
export function atStored(step, run) {
    try {
        return at(step, run);
    } catch (error) {
        if (error instanceof Mismatch) error.isOfStored = true;
        throw error;
    }
}

export function stepOf(key) {
    if (typeof key !== "string") return `[${String(key)}]`;
    return /^[A-Za-z_]\w*$/.test(key) ? `.${key}` : `[${JSON.stringify(key)}]`;
}

const isRootPrototype = (prototype) =>
    prototype === Object.prototype ||
    (prototype !== null &&
        Object.getPrototypeOf(prototype) === null &&
        Object.hasOwn(prototype, "isPrototypeOf"));

export const isPlainObject = (value) =>
    typeof value === "object" && value !== null && isRootPrototype(Object.getPrototypeOf(value));

/* For an array, a Map, a Set or a Date: whether it is not an instance of a subclass. */
const isBuiltIn = (value) =>
    Object.getPrototypeOf(value) !== null &&
    isRootPrototype(Object.getPrototypeOf(Object.getPrototypeOf(value)));

export function describe(value) {
    if (typeof value === "number" || value === undefined || value === null) return String(value);
    if (typeof value !== "object") return `a ${typeof value}`;
    const name = Object.getPrototypeOf(value)?.constructor?.name;
    return name ? `an instance of ${name}` : "an object without a class";
}

export function checkFunction(run, method) {
    if (typeof run !== "function") throw new TypeError(`${method}() needs a function`);
}

/* ---- writing ---- */

const hasLostProperties = () =>
    new Mismatch("has a property that would be lost, such as a symbol or a hidden one");

/* A record of 0.4.0 may have half of a pair, and must stay readable. So records are checked only
 * when they change, by Catalog.checkWrite(). */
function writeString(string, rules) {
    const text = JSON.stringify(string);
    if (!rules.hasTags && hasHalfPair(text)) throw halfPair();
    return text;
}

/* String(2 ** 60) is 1152921504606847000, which other languages would take for that integer. In a
 * record, the stored schema tells them that Node.js has written it. */
function writeNumber(number, rules) {
    if (Object.is(number, -0)) return "-0.0";
    const text = String(number);
    const isLarge = Math.abs(number) > Number.MAX_SAFE_INTEGER && !text.includes("e");
    return isLarge && !rules.hasTags ? String(BigInt(number)) : text;
}

function writeAt(key, value, rules, depth) {
    try {
        return write(value, rules, depth + 1);
    } catch (error) {
        throw error instanceof Mismatch ? error.at(stepOf(key)) : error;
    }
}

function writeArray(array, rules, depth) {
    let text = "";
    for (let i = 0; i < array.length; i++) {
        if (!(i in array)) throw new Mismatch("is a hole in an array").at(stepOf(i));
        text += (i > 0 ? "," : "") + writeAt(i, array[i], rules, depth);
    }
    // Reflect.ownKeys() would make a string of each index.
    if (Object.values(array).length > array.length || Object.getOwnPropertySymbols(array).length)
        throw hasLostProperties();
    return `[${text}]`;
}

function writeObject(object, rules, depth) {
    const keys = Object.keys(object);
    if (Reflect.ownKeys(object).length !== keys.length) throw hasLostProperties();
    const escape = rules.hasTags && keys.length === 1 && TAG.test(keys[0]) ? "$" : "";
    let text = "";
    for (const key of keys) {
        // A command that copied this key would change a prototype.
        if (key === "__proto__" && !rules.mayHaveProto)
            throw new Mismatch("is not allowed as a key").at(stepOf(key));
        const value = object[key];
        if (value === undefined && !rules.hasTags) continue; // it still reads as undefined
        if (text) text += ",";
        text += `${writeString(escape + key, rules)}:${writeAt(key, value, rules, depth)}`;
    }
    return `{${text}}`;
}

/* An object as a key counts by its identity, which a record does not keep. */
function writeMapKey(key, rules, depth) {
    if (typeof key === "object" && key !== null)
        throw new Mismatch("has an object as a key. Use a string or a number, such as its id");
    return write(key, rules, depth);
}

/* Returns undefined for a value that has no tag either. */
function writeTagged(value, rules, depth) {
    if (value === undefined) return '{"$undefined":null}';
    if (typeof value === "bigint") return `{"$bigint":"${value}"}`;
    if (typeof value === "number") return `{"$number":"${value}"}`;
    if (Buffer.isBuffer(value)) return `{"$bytes":"${value.toString("base64")}"}`;
    const isMap = types.isMap(value);
    const isSet = !isMap && types.isSet(value);
    if (!(isMap || isSet || types.isDate(value)) || !isBuiltIn(value)) return undefined;
    if (Reflect.ownKeys(value).length > 0) throw hasLostProperties();
    if (isMap || isSet) {
        let text = "";
        value.forEach((item, key) => {
            const keyText = writeMapKey(key, rules, depth);
            if (text) text += ",";
            text += isMap ? `[${keyText},${writeAt(key, item, rules, depth + 2)}]` : keyText;
        });
        return `{"${isMap ? "$map" : "$set"}":[${text}]}`;
    }
    if (Number.isNaN(value.getTime())) throw new Mismatch("is an invalid Date");
    return `{"$date":"${value.toISOString()}"}`;
}

function write(value, rules, depth) {
    if (typeof value === "string") return writeString(value, rules);
    if (Number.isFinite(value)) return writeNumber(value, rules);
    if (value === null || typeof value === "boolean") return String(value);
    if (depth >= DEPTH_MAX) throw new Mismatch(`has a cycle, or more than ${DEPTH_MAX} levels`);
    if (Array.isArray(value) && isBuiltIn(value)) return writeArray(value, rules, depth);
    const isBare = typeof value === "object" && Object.getPrototypeOf(value) === null;
    if (isPlainObject(value) || (isBare && !rules.hasTags)) return writeObject(value, rules, depth);
    const text = rules.hasTags ? writeTagged(value, rules, depth) : undefined;
    if (text === undefined) throw new Mismatch(`is ${describe(value)}, ${rules.remedy}`);
    return text;
}

const CALL_REMEDY =
    "which JSON cannot carry. Use a string, a finite number, an array or a plain object";
const ARGUMENTS = { hasTags: false, mayHaveProto: false, remedy: CALL_REMEDY };
const RESULT = { hasTags: false, mayHaveProto: true, remedy: CALL_REMEDY };
const STORED = {
    hasTags: true,
    mayHaveProto: true,
    remedy: "which cannot be stored. Use a plain object, an array, a Map, Set, Date or Buffer",
};

export function writeArguments(args) {
    if (typeof args !== "object" || args === null || Array.isArray(args))
        throw new Mismatch("must be an object, as in `{ n: 1 }`").at("args");
    return at("args", () => write(args, ARGUMENTS, 0));
}

export const writeResult = (result) => at("the result", () => write(result ?? null, RESULT, 0));

export const writeStored = (value) => write(value, STORED, 0);

/* With sorted keys, so that their order does not matter. */
export function canonicalJson(json) {
    if (typeof json !== "object" || json === null) return JSON.stringify(json);
    if (Array.isArray(json)) return `[${json.map(canonicalJson)}]`;
    const member = (key) => `${JSON.stringify(key)}:${canonicalJson(json[key])}`;
    return `{${Object.keys(json).sort().map(member)}}`;
}

/* ---- reading ---- */

/* Not from the pool of Buffer.from(), because a pool would tie the lifetimes of many rows. */
function decodeBytes(text) {
    const bytes = Buffer.alloc(Buffer.byteLength(text, "base64"));
    const length = bytes.write(text, "base64");
    return length < bytes.length ? bytes.subarray(0, length) : bytes;
}

const DECODERS = new Map([
    ["$map", (entries) => new Map(revive(entries))],
    ["$set", (items) => new Set(revive(items))],
    ["$date", (text) => new Date(text)],
    ["$bytes", decodeBytes],
    ["$number", Number],
    ["$bigint", BigInt],
    ["$undefined", () => undefined],
]);

/* Replaces the tags in parsed JSON, which it may change. */
export function revive(json) {
    if (typeof json !== "object" || json === null) return json;
    if (Array.isArray(json)) return json.map(revive);
    const keys = Object.keys(json);
    if (keys.length === 1 && TAG.test(keys[0])) {
        const decode = DECODERS.get(keys[0]);
        return decode ? decode(json[keys[0]]) : { [keys[0].slice(1)]: revive(json[keys[0]]) };
    }
    for (const key of keys) json[key] = revive(json[key]);
    return json;
}

/* Throws Mismatch for an integer from Python that would be written back with other digits. */
export function readStored(text) {
    const integer = findLongInteger(text, changesDigits);
    if (integer) throw roundedInteger(integer);
    return text.includes('"$') ? revive(JSON.parse(text)) : JSON.parse(text);
}

/* Microseconds since 1970, or NaN. Date.parse() alone would accept February 30, and would take a
 * time without an offset for local time. */
export function parseInstant(text) {
    const [, day, time, fraction, offset] = INSTANT.exec(text) ?? [];
    if (!day || !new Date(`${day}T00:00Z`).toJSON()?.startsWith(day)) return NaN;
    return (
        1000 * Date.parse(`${day}T${time}${offset}`) + Number(fraction.padEnd(6, "0").slice(0, 6))
    );
}

/* The reverse of parseInstant(). */
export function writeInstant(timeUs) {
    const fraction = timeUs % 1e6;
    const seconds = new Date((timeUs - fraction) / 1000).toISOString().slice(0, -5);
    return fraction ? `${seconds}.${String(fraction).padStart(6, "0")}Z` : `${seconds}Z`;
}

const matches = (pattern) => (json) => typeof json === "string" && pattern.test(json);
const isPair = (json) => Array.isArray(json) && json.length === 2;
/* For the contents of each tag: a test, and what it wants. */
const TAG_RULES = new Map([
    ["$map", [(json) => Array.isArray(json) && json.every(isPair), "an array of pairs"]],
    ["$set", [Array.isArray, "an array"]],
    [
        "$date",
        [
            (json) => typeof json === "string" && !Number.isNaN(parseInstant(json)),
            "a time such as 2030-01-01T12:00:00Z",
        ],
    ],
    ["$bytes", [matches(/^[\w+/-]*={0,2}$/), "a string in Base64"]],
    ["$number", [matches(/^(NaN|-?Infinity)$/), '"NaN", "Infinity" or "-Infinity"']],
    ["$bigint", [matches(/^-?\d+$/), "a string of digits"]],
    ["$undefined", [(json) => json === null, "null"]],
]);

function checkForeign(json, depth) {
    if (json === Infinity || json === -Infinity) throw new Mismatch("is too large a number");
    if (typeof json !== "object" || json === null) return;
    // Only to protect the stack. writeStored() applies the exact limit.
    if (depth > 2 * DEPTH_MAX) throw new Mismatch(`has more than ${DEPTH_MAX} levels`);
    const entries = Array.isArray(json) ? [...json.entries()] : Object.entries(json);
    for (const [key, value] of entries) {
        const [isRight, what] = (entries.length === 1 && TAG_RULES.get(key)) || [];
        if (isRight && !isRight(value))
            throw new Mismatch(`has the ${key} ${show(value)}, which must be ${what}`);
        at(stepOf(key), () => checkForeign(value, depth + 1));
    }
}

/* As readStored(), for parsed JSON that another program may have written. Throws Mismatch. */
export function readForeign(json) {
    checkForeign(json, 0);
    return revive(json);
}

/* The texts of the items of a valid JSON array. For an object, keys and values alternate. Unlike
 * JSON.parse(), this preserves every number. */
function rawItems(text) {
    const items = [];
    let [depth, start] = [0, 1];
    for (const { 0: token, index } of text.matchAll(STRUCTURE)) {
        if (depth === 1 && ",:]}".includes(token) && index > start) {
            items.push(text.slice(start, index));
            start = index + 1;
        }
        if ("[{".includes(token)) depth++;
        if ("]}".includes(token)) depth--;
    }
    return items;
}

/* The text of a member that this JSON object has. */
export const rawMember = (text, name) =>
    rawItems(text).find((_, i, items) => i % 2 === 1 && JSON.parse(items[i - 1]) === name);

/* ---- integers that a number cannot hold ---- */

const changesDigits = (digits) => String(Number(digits)) !== digits;
const isInexact = (digits) =>
    !Number.isFinite(Number(digits)) || BigInt(Number(digits)) !== BigInt(digits);

function findLongInteger(text, isWanted) {
    if (!/\d{16}/.test(text)) return undefined;
    return text.match(TOKENS).find((token) => /^-?\d{16,}$/.test(token) && isWanted(token));
}

/* Returns an integer in this JSON text that JSON.parse() would round, if there is one. */
export const findInexactInteger = (text) => findLongInteger(text, isInexact);

/* The same for a text that may be a record of Node.js, so it accepts the digits of String(). */
export const findRoundedInteger = (text) =>
    findLongInteger(text, (digits) => changesDigits(digits) && isInexact(digits));

/* Puts each integer that is not safe into the tag $bigint. */
export function tagBigInts(text) {
    if (!/\d{16}/.test(text)) return text;
    const isUnsafe = (token) => /^-?\d+$/.test(token) && !Number.isSafeInteger(Number(token));
    return text.replace(TOKENS, (token) => (isUnsafe(token) ? `{"$bigint":"${token}"}` : token));
}

export const roundedInteger = (digits) =>
    new Mismatch(
        `has the integer ${digits.slice(0, 100)}, which Node.js would round. Use a string for it`,
    );

/* ---- Standard Schema (standardschema.dev) ---- */

export const isSchema = (schema) => typeof schema?.["~standard"]?.validate === "function";

/* Returns { value } or { issues }. */
export function tryValidate(schema, value) {
    const result = schema["~standard"].validate(value);
    if (!types.isPromise(result)) return result;
    result.catch(() => {});
    throw new TypeError("a schema is async or has thrown, but a transaction cannot wait");
}

/* Returns what the schema makes of the value. Throws Mismatch. */
export function validate(schema, value) {
    const result = tryValidate(schema, value);
    if (!result.issues) return result.value;
    const [{ message, path = [] }] = result.issues;
    const steps = Array.from(path, (part) => stepOf(typeof part === "object" ? part.key : part));
    throw new Mismatch(`is not valid: ${message}`).at(steps.join(""));
}

/* `given` without the keys that a schema has dropped from it. Their paths go to `dropped`. */
function withoutDropped(given, parsed, path, dropped) {
    const keep = (key) => withoutDropped(given[key], parsed[key], path + stepOf(key), dropped);
    if (Array.isArray(given) && Array.isArray(parsed)) return given.map((_, i) => keep(i));
    if (!isPlainObject(given) || !isPlainObject(parsed)) return given;
    const keys = Object.keys(given);
    for (const key of keys) if (!Object.hasOwn(parsed, key)) dropped.push(path + stepOf(key));
    return Object.fromEntries(
        keys.filter((key) => Object.hasOwn(parsed, key)).map((k) => [k, keep(k)]),
    );
}

/* Most schemas silently drop the keys that they do not know, whereas this throws UnknownField. A
 * transformation may drop keys too, but it does not ignore them. */
export function validateStrictly(schema, value) {
    const parsed = validate(schema, value);
    const dropped = [];
    const known = withoutDropped(value, parsed, "", dropped);
    if (dropped.length > 0 && isDeepStrictEqual(tryValidate(schema, known).value, parsed))
        throw new UnknownField("does not exist in this release").at(dropped[0]);
    return parsed;
}

function refuseAssignment(_target, name) {
    throw new TypeError(
        `an assignment to ${String(name)} would store nothing. Use set(key, value)`,
    );
}

/* Makes `fields.total = 1` fail. Outside of strict mode, a frozen object would ignore it. */
export class Unassignable {
    static {
        Object.setPrototypeOf(this.prototype, new Proxy({}, { set: refuseAssignment }));
    }
}
