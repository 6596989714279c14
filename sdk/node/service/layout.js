// SPDX-License-Identifier: MIT
/*
 * The keys of a service's records, as strings with one character for each byte. The package for
 * Python uses the same bytes, and they are on disk, so they must never change.
 * docs/reference/service-protocol.md specifies them. The first bytes b, c, e, k, m, n, q, r, s and
 * w belong to the service core.
 */
import { types } from "node:util";
import { addon } from "../addon.cjs";
import { Mismatch, describe, halfPair, isUnicode } from "./values.js";

export const SCHEMA = "s";
export const REVISION = "r"; // it changes with the schema and the indexes
export const FIELD = "f";
export const TABLE = "t";
export const INDEX = "i";
export const PART = "p"; // of a long line, during an import

export const KEY_BYTES_MAX = 4096; // ZMQNET_RECORD_KEY_MAX
export const VALUE_BYTES_MAX = 1 << 20; // ZMQNET_RECORD_VALUE_MAX

/* The first byte of each part of a key. src/records/key_part.h describes the parts. */
const [NULL, FALSE, TRUE, NEGATIVE, NUMBER, POSITIVE, BYTES, STRING, INSTANT, LOCAL_TIME] =
    "\x01\x02\x03\x04\x05\x06\x07\x08\x09\x0a";

export const bytesOf = (text) =>
    /^[\0-\x7f]*$/.test(text) ? text : Buffer.from(text).toString("latin1");

export const fromBytes = (bytes) => Buffer.from(bytes, "latin1").toString();

function bigEndian(number, length) {
    let bytes = "";
    for (let rest = number; bytes.length < length; rest = Math.floor(rest / 256))
        bytes = String.fromCharCode(rest % 256) + bytes;
    return bytes;
}

export const tablePrefix = (storedName) => TABLE + encodePart(storedName);
export const indexPrefix = (id) => INDEX + bigEndian(id, 4);

/* The JSON of the key, and that of the row. */
export function splitRow(record) {
    const end = record.indexOf("\n");
    return [record.slice(0, end), record.slice(end + 1)];
}

/* The lowest key that is above all keys with this prefix. */
export function endOf(prefix) {
    let last = prefix.length - 1;
    while (prefix[last] === "\xff") last--;
    return prefix.slice(0, last) + String.fromCharCode(prefix.charCodeAt(last) + 1);
}

export const rangeOf = (prefix) => [prefix, endOf(prefix)];

function invert(bytes) {
    let inverted = "";
    for (let i = 0; i < bytes.length; i++)
        inverted += String.fromCharCode(255 - bytes.charCodeAt(i));
    return inverted;
}

function encode(kind, data, isDescending) {
    const part = addon.keyPart(kind.charCodeAt(0), data, isDescending);
    if (part === undefined) throw new Mismatch("is too large a number for a key");
    return part;
}

/* Each kind of value has a name, and the lowest and the highest first byte of its key parts. */
const KINDS = [
    ["a boolean", FALSE, TRUE],
    ["a number", NEGATIVE, POSITIVE],
    ["a Buffer", BYTES, BYTES],
    ["a string", STRING, STRING],
    ["a Date", INSTANT, INSTANT],
    ["a time without a zone", LOCAL_TIME, LOCAL_TIME],
];
const ASCENDING_KINDS = KINDS.map(([name, low, last]) => ({ name, low, high: endOf(last) }));
const DESCENDING_KINDS = KINDS.map(([name, last, low]) => ({
    name,
    low: invert(low),
    high: endOf(invert(last)),
}));

/* For an encoded part that is not null: the name of its kind, and the range of all such parts. */
export const kindOf = (part, isDescending) =>
    (isDescending ? DESCENDING_KINDS : ASCENDING_KINDS).find((k) => k.low <= part && part < k.high);

/* Encodes one part of a key, so that the bytes sort as the values do. No encoding is a prefix of
 * another one, so parts can be concatenated, and inverting a part reverses its order. */
export function encodePart(value, isDescending = false) {
    if (typeof value === "string") {
        if (!isUnicode(value)) throw halfPair();
        return encode(STRING, value, isDescending);
    }
    const isNumber = typeof value === "number" && !Number.isNaN(value);
    if (isNumber || typeof value === "bigint") return encode(NUMBER, String(value), isDescending);
    if (typeof value === "boolean") return encode(value ? TRUE : FALSE, "", isDescending);
    if (value === null) return encode(NULL, "", isDescending);
    if (types.isDate(value) && !Number.isNaN(value.getTime()))
        return encode(INSTANT, `${value.getTime()}e3`, isDescending);
    if (Buffer.isBuffer(value)) return encode(BYTES, value, isDescending);
    throw new Mismatch(`is ${describe(value)}, which has no sort order`);
}
