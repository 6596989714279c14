// SPDX-License-Identifier: MIT
/* The lines of a snapshot: docs/reference/service-protocol.md. */
import { isDeepStrictEqual } from "node:util";
import { decode, encodeField, isPlainObject } from "./values.js";

const FORMAT = 1;
const ITEMS_PER_LINE = 2000; // a string has at most 512 MiB, and a state may have more

function* slices(items) {
    for (let i = 0; i === 0 || i < items.length; i += ITEMS_PER_LINE)
        yield items.slice(i, i + ITEMS_PER_LINE);
}

function split(value, encoded) {
    if (Array.isArray(value)) return slices(encoded);
    if (value instanceof Map) return Array.from(slices(encoded.$map), ($map) => ({ $map }));
    if (value instanceof Set) return Array.from(slices(encoded.$set), ($set) => ({ $set }));
    if (!isPlainObject(value)) return [encoded];
    return Array.from(slices(Object.entries(encoded)), Object.fromEntries);
}

function join(chunks) {
    const [first] = chunks;
    if (chunks.length === 1) return first;
    if (Array.isArray(first)) return chunks.flat();
    if (first instanceof Map) return new Map(chunks.flatMap((chunk) => [...chunk]));
    if (first instanceof Set) return new Set(chunks.flatMap((chunk) => [...chunk]));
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

/* Returns the header, and a Map with the value of each name. */
export function readSnapshot(bytes) {
    const lines = linesOf(bytes);
    const header = JSON.parse(lines.next().value);
    if (header?.format !== FORMAT)
        throw new Error("the snapshot is not that of a service, or needs a newer zmqnet");
    const chunks = new Map();
    for (const line of lines) {
        const name = line.slice(0, line.indexOf(" "));
        if (!chunks.has(name)) chunks.set(name, []);
        chunks.get(name).push(decode(JSON.parse(line.slice(name.length))));
    }
    return { header, values: new Map(Array.from(chunks, ([name, all]) => [name, join(all)])) };
}

/* The log deletes the entries before a snapshot, so one that loads differently would lose data:
 * throws a TypeError unless it has been read back equal. */
export function writeSnapshot(header, values) {
    const lines = [Buffer.from(JSON.stringify({ format: FORMAT, ...header }) + "\n")];
    const seen = new Set();
    for (const [name, value] of values)
        for (const chunk of split(value, encodeField(name, value, seen)))
            lines.push(Buffer.from(`${name} ${JSON.stringify(chunk)}\n`));
    const bytes = Buffer.concat(lines);

    for (const [name, value] of readSnapshot(bytes).values)
        if (!isDeepStrictEqual(value, values.get(name)))
            throw new TypeError(
                `${name} would be different after a snapshot: leave no holes in arrays, use no ` +
                    "symbols as keys, and put properties only on plain objects",
            );
    return bytes;
}
