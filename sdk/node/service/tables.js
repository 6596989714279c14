// SPDX-License-Identifier: MIT
/*
 * Tables, their indexes, and ranges of both, as a call sees them.
 *
 * The arguments of a search often come from a request, and nothing checks their types. So every
 * argument is a value of a key, and the program's text alone decides everything else: bounds and
 * the direction are methods, and only all() selects all rows.
 */
import { types } from "node:util";
import { Refused } from "../errors.js";
import { encodePart, endOf, kindOf } from "./layout.js";
import { MISSING } from "./rows.js";
import { Mismatch, Unassignable, at, checkFunction, describe, isPlainObject } from "./values.js";

const BAD_CURSOR = 400;

const max = (a, b) => (a > b ? a : b);
const min = (a, b) => (a < b ? a : b);

/* The keys from `low` up to `high`, in a table or in one of its indexes. */
class Span {
    kind; // what kindOf() returns for the bounds, if there are any
    isReverse = false;

    /* `index` is an IndexType, or undefined. `base` is the prefix of the table or the index, and
     * `start` is that prefix followed by the `valuesN` values of the search. */
    constructor({ rows, index, base, start, valuesN, low, high }) {
        this.rows = rows;
        this.index = index;
        this.base = base;
        this.start = start;
        this.valuesN = valuesN;
        this.low = low;
        this.high = high;
    }

    copy() {
        const span = new Span(this);
        span.kind = this.kind;
        span.isReverse = this.isReverse;
        return span;
    }

    /* Of the part that bounds apply to. */
    get isDescending() {
        return Boolean(this.index?.parts[this.valuesN].descending);
    }

    get subject() {
        return `a bound in a search of ${(this.index ?? this.rows.type).name}`;
    }
}

function checkPartsN(index, partsN) {
    if (index && partsN > index.parts.length)
        throw new TypeError(`the key of ${index.name} has only ${index.parts.length} parts`);
}

/* The range of the keys that have the values of the search, and then a part that is not null. */
function rangeWithoutNull({ start, isDescending }) {
    const nulls = start + encodePart(null, isDescending);
    return isDescending ? [`${start}\0`, nulls] : [endOf(nulls), endOf(start)];
}

function bound(span, value, isLower, isInclusive) {
    checkPartsN(span.index, span.valuesN + 1);
    const part = at(span.subject, () => {
        if (value === undefined || value === null)
            throw new Mismatch(`is ${value}. To search without this bound, do not call its method`);
        return encodePart(value, span.isDescending);
    });
    const kind = kindOf(part, span.isDescending);
    if (span.kind && span.kind !== kind)
        throw new Mismatch(`is ${kind.name}, but the other bound is ${span.kind.name}`).at(
            span.subject,
        );
    // Only values of the same kind can be within the bound. That also excludes null.
    let [low, high] = [span.start + kind.low, span.start + kind.high];
    const key = span.start + part;
    if (isLower !== span.isDescending) low = isInclusive ? key : endOf(key);
    else high = isInclusive ? endOf(key) : key;
    return Object.assign(span.copy(), {
        kind,
        low: max(span.low, low),
        high: min(span.high, high),
    });
}

/* All numbers sort before all Dates, for example, which says nothing about their meaning. So a
 * bound cannot decide whether a row with a value of another kind is meant. */
function checkKind(span) {
    const { rows, index, start, kind } = span;
    const { store } = rows.call;
    const [low, high] = rangeWithoutNull(span);
    const [kindLow, kindHigh] = [start + kind.low, start + kind.high];
    const hasLower = store.count(low, kindLow) > 0;
    if (!hasLower && store.count(kindHigh, high) === 0) return;
    const [[key, row]] = rows.scan(index, hasLower ? low : kindHigh, high, false);
    const { name } = kindOf(key.slice(start.length), span.isDescending);
    throw new Mismatch(
        `is ${kind.name}, but ${rows.nameOf(row)} has ${name} there. A bound and the stored ` +
            "values must have the same type",
    ).at(span.subject);
}

/* Prepares the store for reading the span, and returns the end of its range. */
function prepare(span) {
    span.rows.sync(span.index);
    if (span.kind) checkKind(span);
    return max(span.low, span.high);
}

const scan = (span) => span.rows.scan(span.index, span.low, prepare(span), span.isReverse);

/* A cursor comes from outside too. Whatever it contains, it can only make the span smaller. */
function after(span, cursor) {
    if (cursor === null || cursor === "") return span;
    if (typeof cursor !== "string" || !/^[\w-]*$/.test(cursor))
        throw new Refused(BAD_CURSOR, "this is not a cursor from page()");
    const key = span.base + Buffer.from(cursor, "base64url").toString("latin1");
    const rest = span.copy();
    if (span.isReverse) rest.high = min(span.high, key);
    else rest.low = max(span.low, `${key}\0`);
    return rest;
}

/* Unlike the iterator of a Map, a view can be read again, unless the program has called next(). */
class View extends Iterator {
    #span;
    #read;
    #started; // what next() reads

    /* The inherited helpers, such as map(), would call next(). */
    static {
        for (const name of Object.getOwnPropertyNames(Iterator.prototype)) {
            if (name === "constructor") continue;
            Object.defineProperty(this.prototype, name, {
                ...Object.getOwnPropertyDescriptor(Iterator.prototype, name),
                value(...args) {
                    return this[Symbol.iterator]()[name](...args);
                },
            });
        }
    }

    constructor(span, read) {
        super();
        this.#span = span;
        this.#read = read;
    }

    *#items() {
        for (const [, row] of scan(this.#span)) yield this.#read(row);
    }

    next() {
        return (this.#started ??= this.#items()).next();
    }

    /* Has no return() after a start, so that a `break` does not end the view. */
    [Symbol.iterator]() {
        return this.#started ? Iterator.from({ next: () => this.next() }) : this.#items();
    }

    get size() {
        return this.#span.rows.call.store.count(this.#span.low, prepare(this.#span));
    }

    first() {
        const [item] = this.#items();
        return item;
    }

    page(limit, cursor = null) {
        if (!Number.isInteger(limit) || limit < 1)
            throw new RangeError(`the limit of a page must be at least 1, not ${describe(limit)}`);
        const items = [];
        let last;
        for (const [key, row] of scan(after(this.#span, cursor))) {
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

    gt(value) {
        return new Range(bound(this.#span, value, true, false));
    }

    gte(value) {
        return new Range(bound(this.#span, value, true, true));
    }

    lt(value) {
        return new Range(bound(this.#span, value, false, false));
    }

    lte(value) {
        return new Range(bound(this.#span, value, false, true));
    }

    reverse() {
        return new Range(Object.assign(this.#span.copy(), { isReverse: !this.#span.isReverse }));
    }

    keys() {
        return new View(this.#span, (row) => this.#span.rows.keyOf(row));
    }

    entries() {
        const { rows } = this.#span;
        return new View(this.#span, (row) => [rows.keyOf(row), rows.valueOf(row)]);
    }
}

/* What a Table and an Index have in common. */
class Sorted extends Unassignable {
    #rows;
    #index; // an IndexType, or undefined

    constructor(rows, index) {
        super();
        this.#rows = rows;
        this.#index = index;
    }

    all() {
        return this.#select([]);
    }

    range(...values) {
        // An empty array from a request, spread into the arguments, must not select all rows.
        if (values.length === 0)
            throw new TypeError(
                `a search of ${this.#name} needs a value. To select all rows, use all()`,
            );
        return this.#select(values);
    }

    first(...values) {
        // Otherwise the token null would sign a caller in as any user who has no token.
        if (this.#index?.isUnique && values.includes(null))
            throw new TypeError(
                `null does not identify a row of the unique index ${this.#name}, because any ` +
                    "number of rows may have it. Check for null before the search",
            );
        return this.range(...values).first();
    }

    count(...values) {
        return this.range(...values).size;
    }

    get #name() {
        return (this.#index ?? this.#rows.type).name;
    }

    #select(values) {
        const [rows, index] = [this.#rows, this.#index];
        const encode = (value, i) => {
            if (isPlainObject(value))
                throw new Mismatch(
                    "is an object. If it comes from a caller, give the method a schema in " +
                        "`args`. Bounds and the direction are methods, as in range(owner).gte(5)",
                );
            return encodePart(value, index?.parts[i]?.descending);
        };
        const parts = at(`a value in a search of ${this.#name}`, () => values.map(encode));
        checkPartsN(index, values.length);
        const base = this.#base();
        const start = base + parts.join("");
        const [low, high] = [start, endOf(start)];
        return new Range(new Span({ rows, index, base, start, valuesN: values.length, low, high }));
    }

    #base() {
        if (!this.#index) return this.#rows.type.prefix;
        return this.#rows.call.catalog.indexes.get(this.#index.identity).prefix;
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
        return this.all().size;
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

    getOrInsert(key, value) {
        return this.getOrInsertComputed(key, () => value);
    }

    getOrInsertComputed(key, compute) {
        checkFunction(compute, "getOrInsertComputed");
        if (!this.has(key)) {
            const value = compute(key);
            this.#rows.insert(this.#rows.find(key), value);
        }
        return this.get(key);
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
        return this.all().keys();
    }

    values() {
        return this.all();
    }

    entries() {
        return this.all().entries();
    }

    forEach(visit, thisArg = undefined) {
        checkFunction(visit, "forEach");
        // Its changes after an `await` would miss the commit.
        if (types.isAsyncFunction(visit))
            throw new TypeError("the function for forEach() is async, but a call cannot wait");
        for (const [key, row] of this) visit.call(thisArg, row, key, this);
    }

    [Symbol.iterator]() {
        return this.entries()[Symbol.iterator]();
    }

    get [Symbol.toStringTag]() {
        return "Table";
    }
}
