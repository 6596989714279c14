// SPDX-License-Identifier: MIT
/* The lines of a snapshot: docs/reference/service-protocol.md. */
import { isDeepStrictEqual } from "node:util";
import { WOULD_DIFFER, copyField, decode, encode, isPlainObject } from "./values.js";

const FORMAT = 1;
const ITEMS_PER_LINE = 250; // writing a line blocks the event loop

function* batches(items) {
    let batch = [];
    for (const item of items) {
        if (batch.length === ITEMS_PER_LINE) {
            yield batch;
            batch = [];
        }
        batch.push(item);
    }
    yield batch;
}

function* split(value) {
    if (Array.isArray(value))
        // Not by batches(), which would fill holes.
        for (let i = 0; i === 0 || i < value.length; i += ITEMS_PER_LINE)
            yield value.slice(i, i + ITEMS_PER_LINE);
    else if (value instanceof Map) for (const entries of batches(value)) yield new Map(entries);
    else if (value instanceof Set) for (const items of batches(value)) yield new Set(items);
    else if (!isPlainObject(value)) yield value;
    else
        for (const keys of batches(Reflect.ownKeys(value)))
            yield Object.fromEntries(keys.map((key) => [key, value[key]]));
}

function* concat(iterables) {
    for (const iterable of iterables) yield* iterable;
}

function join(chunks) {
    const [first] = chunks;
    if (chunks.length === 1) return first;
    if (Array.isArray(first)) return chunks.flat();
    if (first instanceof Map) return new Map(concat(chunks));
    if (first instanceof Set) return new Set(concat(chunks));
    return Object.fromEntries(chunks.flatMap(Object.entries));
}

function* linesOf(bytes) {
    for (let start = 0; start < bytes.length; ) {
        const end = bytes.indexOf("\n", start);
        if (end < 0) throw new Error("the last line of the snapshot has no end");
        yield bytes.toString("utf8", start, end);
        start = end + 1;
    }
}

function readLine(line) {
    const name = line.slice(0, line.indexOf(" "));
    return { name, chunk: decode(JSON.parse(line.slice(name.length))) };
}

/* Returns the header, and a Map with the value of each name. */
export function readSnapshot(bytes) {
    const lines = linesOf(bytes);
    const header = JSON.parse(lines.next().value);
    if (header?.format !== FORMAT)
        throw new Error("the snapshot is not that of a service, or needs a newer zmqnet");
    const chunks = new Map();
    for (const line of lines) {
        const { name, chunk } = readLine(line);
        if (!chunks.has(name)) chunks.set(name, []);
        chunks.get(name).push(chunk);
    }
    return { header, values: new Map(Array.from(chunks, ([name, all]) => [name, join(all)])) };
}

/* The log deletes the entries before a snapshot, so one that loads differently would lose data. */
function* writeLines(header, copies) {
    yield Buffer.from(header + "\n");
    for (const [name, copy] of copies)
        for (const chunk of split(copy)) {
            const line = Buffer.from(`${name} ${JSON.stringify(encode(chunk))}\n`);
            if (!isDeepStrictEqual(readLine(String(line)), { name, chunk }))
                throw new TypeError(`${name} ${WOULD_DIFFER}`);
            yield line;
        }
}

/* Copies `values` at once, and returns an iterator of the lines, each of which has been read back
 * equal. Both throw a TypeError for what a snapshot cannot restore. */
export function writeSnapshot(header, values) {
    const seen = new Set();
    const copies = Array.from(values, ([name, value]) => [name, copyField(name, value, seen)]);
    return writeLines(JSON.stringify({ format: FORMAT, ...header }), copies);
}
