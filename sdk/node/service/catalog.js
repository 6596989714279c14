// SPDX-License-Identifier: MIT
/*
 * The stored schema, in the form that a transaction needs.
 *
 * An index is a stored declaration, and its entries are computed from the stored rows. So every
 * release can build and maintain every index, including those that it does not declare itself.
 */
import { inspect } from "node:util";
import { Refused } from "../errors.js";
import { checkerOf } from "./foreign.js";
import { KEY_BYTES_MAX, encodePart, endOf, indexPrefix, splitRow, tablePrefix } from "./layout.js";
import { isTable, rowFieldsOf } from "./schema.js";
import { Mismatch, at, halfPair, hasHalfPair, isPlainObject, readStored } from "./values.js";
import { findRoundedInteger, revive } from "./values.js";

const DUPLICATE = 409; // the code of a refusal by a unique index
export const BATCH_MS = 20; // of work on an index, for which commands have to wait
const BATCH_RECORDS_MAX = 4096;

/* Not a Mismatch, which would mean that the row has no entry to delete. */
export class ForeignOrder extends TypeError {}

/* What each member has announced in the `info` of its release, if that release has at least the
 * version `since`. */
export const announcementsOf = ({ members }, since = 0) =>
    Object.values(members)
        .filter(({ version }) => version >= since)
        .map(({ info }) => JSON.parse(info || "{}"));

export class StoredIndex {
    #parts;
    #rounded; // a default from Python, with which the entries would be wrong

    /* Takes an index of the request `manifest`. */
    constructor({ id, state, declaration }) {
        const { table, unique, parts } = JSON.parse(declaration);
        this.#rounded = findRoundedInteger(declaration);
        this.id = id;
        this.table = table;
        this.prefix = indexPrefix(id);
        this.isUnique = unique;
        this.isInUse = state === "in_use";
        this.columns = parts.map(({ path }) => path.join(".") || "the row").join(", ");
        this.#parts = parts.map((part) => ({
            ...part,
            steps: part.path.map((name, i) => [name, revive(part.defaults[i])]),
        }));
    }

    /* Runs a change of the entries, and returns its result. Only an index that is in use may fail a
     * command. Any other index belongs to a release that has not started, and fails instead. */
    maintain(store, rowName, change) {
        if (this.isInUse) return change();
        try {
            return at(rowName, change);
        } catch (error) {
            if (![Mismatch, Refused, ForeignOrder].some((type) => error instanceof type))
                throw error;
            const text = Buffer.from(error.message).toString(); // without half of a pair
            store.ask({ admin: "fail_index", id: this.id, error: text });
            return undefined;
        }
    }

    /* `row` has its stored names. */
    valuesOf(row) {
        return this.#parts.map(({ steps }) => {
            let value = row;
            for (const [name, fallback] of steps) {
                if (!isPlainObject(value)) return null;
                value = Object.hasOwn(value, name) ? value[name] : fallback;
            }
            return value ?? null;
        });
    }

    /* The key of an entry is this, followed by the key of the row. */
    keyOf(values) {
        if (this.#rounded)
            throw new ForeignOrder(
                `the index on ${this.columns} of ${this.table} has the default ${this.#rounded}, ` +
                    "which Node.js would round. The index is dropped when no member declares it",
            );
        const encode = ({ order, descending }, i) => {
            if (order && typeof values[i] === "string")
                throw new ForeignOrder(
                    `the index on ${this.columns} of ${this.table} has a ${order}, which only ` +
                        "Python can sort. The index is dropped when no member declares it",
                );
            return encodePart(values[i], descending);
        };
        return (
            this.prefix +
            at(`, in the index on ${this.columns},`, () => this.#parts.map(encode).join(""))
        );
    }

    checkSize(key, rowKey) {
        if (key.length + rowKey.length > KEY_BYTES_MAX)
            throw new Mismatch(
                `needs a key of ${key.length + rowKey.length} bytes in the index on ` +
                    `${this.columns}, but the limit is ${KEY_BYTES_MAX}. Limit the length of the ` +
                    "indexed values",
            );
    }

    /* As in SQL, any number of rows may have null. */
    mustBeUnique(values) {
        return this.isUnique && !values.includes(null);
    }

    checkUnique(store, key, values) {
        if (store.count(key, endOf(key)) <= 1) return;
        const shown = values.map((value) => inspect(value, { maxStringLength: 80 })).join(", ");
        throw new Refused(
            DUPLICATE,
            `${this.columns} must be unique in ${this.table}, but two rows have ${shown}`,
        );
    }

    add(store, rowKey, row) {
        const values = this.valuesOf(row);
        const entry = this.keyOf(values);
        this.checkSize(entry, rowKey);
        store.put(entry + rowKey, rowKey, "latin1");
        if (this.mustBeUnique(values)) this.checkUnique(store, entry, values);
    }

    /* Indexes the next rows from `cursor` on. Returns the new cursor, or "" at the end.
     * Commands maintain the index meanwhile, so a row behind the cursor is never missed. */
    build(store, cursor) {
        const prefix = tablePrefix(this.table);
        const low = prefix + cursor;
        for (const [key, record] of timed(store.scan(low, endOf(prefix)))) {
            const rowKey = key.slice(prefix.length);
            if (record === undefined) return rowKey;
            const [keyText, row] = splitRow(record);
            at(`${this.table}[${keyText}]`, () => this.add(store, rowKey, readStored(row)));
        }
        return "";
    }
}

/* One batch of records. If the batch ends before the records do, the last item is the next key,
 * without its record. A batch has at least one record, so that a slow machine makes progress. */
function* timed(records) {
    const end = performance.now() + BATCH_MS;
    let takenN = 0;
    for (const [key, record] of records) {
        if (takenN === BATCH_RECORDS_MAX || (takenN > 0 && performance.now() > end))
            return yield [key];
        takenN++;
        yield [key, record];
    }
}

export class Catalog {
    indexes = new Map(); // by their declarations
    indexesOf = new Map(); // by the stored name of the table
    rowFields = new Map(); // for each table, the names that any release has declared for its rows
    #checkers; // by stored name: see checkerOf()

    constructor(schema, manifest = { indexes: [], members: {} }) {
        this.schema = schema;
        this.announcements = announcementsOf(manifest, schema.version);
        this.#checkers = new Map(Object.entries(schema.fields).map(([n, f]) => [n, checkerOf(f)]));
        for (const [name, field] of Object.entries(schema.fields))
            if (isTable(field)) this.rowFields.set(name, Object.keys(rowFieldsOf(field)));
        for (const stored of manifest.indexes.filter(({ state }) => state !== "failed")) {
            const index = new StoredIndex(stored);
            this.indexes.set(stored.declaration, index);
            this.indexesOf.set(index.table, [...(this.indexesOf.get(index.table) ?? []), index]);
        }
    }

    isFromPython(storedName) {
        return this.#checkers.get(storedName) !== undefined;
    }

    /* The value of the stored JSON of a field, or of a row or a key in it. Throws Mismatch. */
    read(storedName, text) {
        this.#checkers.get(storedName)?.(text);
        return readStored(text);
    }

    /* Returns undefined instead of throwing, because a command may replace what it cannot read. */
    readIfPossible(storedName, text) {
        try {
            return this.read(storedName, text);
        } catch (error) {
            if (error instanceof Mismatch) return undefined;
            throw error;
        }
    }

    /* Throws Mismatch unless this JSON may replace `old`. */
    checkWrite(storedName, text, old = "") {
        if (hasHalfPair(text) && !hasHalfPair(old)) throw halfPair();
        this.#checkers.get(storedName)?.(text);
    }
}
