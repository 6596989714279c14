// SPDX-License-Identifier: MIT
/* Tables, their indexes, and ranges of both, as a call sees them. */
import { Refused } from "../errors.js";
import { encodePart, endOf } from "./layout.js";
import { MISSING, NotYet } from "./rows.js";
import { BINARY, REVERSE } from "./store.js";
import { at, isPlainObject, readStored } from "./values.js";

const BAD_CURSOR = 400;
/* For each bound: whether it is a lower one, and whether it includes its value. */
const BOUNDS = { gt: [true, false], gte: [true, true], lt: [false, false], lte: [false, true] };

const max = (a, b) => (a > b ? a : b);
const min = (a, b) => (a < b ? a : b);

/* A span is the keys from `low` up to `high`, in the table or index with the prefix `base`. Each
 * row appears once, even if the loop changes it so that it moves ahead. */
function* scan({ rows, index, base, low, high, reverse }) {
    const isIndex = index !== undefined;
    const seen = new Set();
    rows.flush(index);
    const mode = (reverse ? REVERSE : 0) | (isIndex ? BINARY : 0);
    for (const [key, record] of rows.call.store.scan(low, high, mode)) {
        if (isIndex && (seen.has(record) || rows.hasMoved(record, key))) continue;
        if (isIndex) seen.add(record);
        const row = isIndex ? rows.at(record) : rows.at(key.slice(base.length), record);
        if (row.value !== MISSING) yield [key, row];
    }
}

function after(span, cursor) {
    if (typeof cursor !== "string" || !/^[\w-]*$/.test(cursor))
        throw new Refused(BAD_CURSOR, "this is not a cursor from page()");
    const key = span.base + Buffer.from(cursor, "base64url").toString("latin1");
    if (span.reverse) return { ...span, high: min(span.high, key) };
    return { ...span, low: max(span.low, `${key}\0`) };
}

class View {
    #span;
    #read;

    constructor(span, read) {
        this.#span = span;
        this.#read = read;
    }

    *[Symbol.iterator]() {
        for (const [, row] of scan(this.#span)) yield this.#read(row);
    }

    get size() {
        const { rows, index, low, high } = this.#span;
        rows.flush(index);
        return rows.call.store.count(low, high);
    }

    first() {
        const [item] = this;
        return item;
    }

    page(limit, cursor = null) {
        if (!Number.isInteger(limit) || limit < 1)
            throw new RangeError(`the limit of a page must be at least 1, not ${limit}`);
        const items = [];
        let last;
        for (const [key, row] of scan(cursor ? after(this.#span, cursor) : this.#span)) {
            if (items.length === limit) {
                const position = Buffer.from(last.slice(this.#span.base.length), "latin1");
                return { items, cursor: position.toString("base64url") };
            }
            items.push(this.#read(row));
            last = key;
        }
        return { items, cursor: null };
    }
}

class Range extends View {
    #span;

    constructor(span) {
        super(span, (row) => span.rows.valueOf(row));
        this.#span = span;
    }

    keys() {
        return new View(this.#span, (row) => readStored(row.keyText));
    }

    entries() {
        const { rows } = this.#span;
        return new View(this.#span, (row) => [readStored(row.keyText), rows.valueOf(row)]);
    }
}

/* What a Table and an Index have in common. */
class Sorted {
    #rows;
    #index; // an IndexType, or undefined

    constructor(rows, index) {
        this.#rows = rows;
        this.#index = index;
    }

    range(...search) {
        const { reverse = false, ...bounds } = isPlainObject(search.at(-1)) ? search.pop() : {};
        const given = Object.entries(bounds).filter(([, value]) => value !== undefined);
        const { name, parts } = this.#index ?? this.#rows.type;
        if (given.some(([bound]) => !Object.hasOwn(BOUNDS, bound)))
            throw new TypeError("the options of a search are gt, gte, lt, lte and reverse");
        if (parts && search.length + Math.sign(given.length) > parts.length)
            throw new TypeError(`the key of ${name} has only ${parts.length} parts`);
        const encode = (value, i) =>
            at(`a value in a search of ${name}`, () => encodePart(value, parts?.[i].descending));

        const base = this.#base();
        const start = base + search.map(encode).join("");
        let [low, high] = [start, endOf(start)];
        for (const [bound, value] of given.length > 0 ? [["gt", null], ...given] : []) {
            const [isLower, isInclusive] = BOUNDS[bound];
            const before = start + encode(value, search.length);
            if (isLower !== Boolean(parts?.[search.length].descending))
                low = max(low, isInclusive ? before : endOf(before));
            else high = min(high, isInclusive ? endOf(before) : before);
        }
        return new Range({
            rows: this.#rows,
            index: this.#index,
            base,
            low,
            high: max(low, high),
            reverse,
        });
    }

    first(...search) {
        return this.range(...search).first();
    }

    count(...search) {
        return this.range(...search).size;
    }

    #base() {
        if (!this.#index) return this.#rows.type.prefix;
        const stored = this.#rows.call.catalog.indexes.get(this.#index.identity);
        if (!stored?.isBuilt)
            throw new NotYet(`the index ${this.#index.name} is still being built`);
        return stored.prefix;
    }
}

export class Index extends Sorted {}

export class Table extends Sorted {
    #rows;

    constructor(rows) {
        super(rows, undefined);
        this.#rows = rows;
    }

    get size() {
        return this.count();
    }

    get(key) {
        const value = this.#rows.valueOf(this.#rows.find(key));
        return value === MISSING ? undefined : value;
    }

    has(key) {
        return this.#rows.find(key).value !== MISSING;
    }

    set(key, value) {
        this.#rows.assign(this.#rows.find(key), value);
        return this;
    }

    delete(key) {
        const row = this.#rows.find(key);
        const existed = row.value !== MISSING;
        this.#rows.assign(row, MISSING);
        return existed;
    }

    clear() {
        for (const key of this.keys()) this.delete(key);
    }

    keys() {
        return this.range().keys();
    }

    values() {
        return this.range();
    }

    entries() {
        return this.range().entries();
    }

    [Symbol.iterator]() {
        return this.entries()[Symbol.iterator]();
    }
}
