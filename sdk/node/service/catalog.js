// SPDX-License-Identifier: MIT
/*
 * The stored schema, in the form that a transaction needs.
 *
 * An index is a stored declaration, and its entries are computed from the stored rows. So every
 * release can build and maintain every index, including those that it does not declare itself.
 */
import { createHash } from "node:crypto";
import { inspect, isDeepStrictEqual } from "node:util";
import { Refused } from "../errors.js";
import { checkerOf } from "./foreign.js";
import { KEY_BYTES_MAX, REVISION, SCHEMA, encodePart, endOf } from "./layout.js";
import { indexPrefix, tablePrefix } from "./layout.js";
import { BINARY } from "./store.js";
import { Mismatch, at, halfPair, hasHalfPair, isPlainObject, readStored } from "./values.js";

export const FORMAT = 1;
const DUPLICATE = 409; // the code of a refusal by a unique index
export const BATCH_MS = 20; // of work on an index, for which commands have to wait
const BATCH_RECORDS_MAX = 4096;

export const emptySchema = (version) => ({
    format: FORMAT,
    revision: "",
    version,
    fields: {},
    indexes: [],
    last_index_id: 0,
    dropped: [],
    members: {},
    failure: null,
});

/* Null before the first release has announced itself. */
export const readSchema = (store) => JSON.parse(store.get(SCHEMA) ?? "null");

/* The new revision is a hash of the contents, which include the previous revision. The service
 * core cannot read the schema, so it is told what concerns it. */
export function writeSchema(store, schema) {
    const revision = createHash("sha256").update(JSON.stringify(schema)).digest("hex").slice(0, 16);
    store.put(SCHEMA, JSON.stringify({ ...schema, revision }));
    store.put(REVISION, revision);
    const periodic = Object.values(schema.members).flatMap((member) => member.periodic ?? []);
    store.ask({ admin: "follow", held: Boolean(schema.import), periodic });
}

/* An index has no stored name, so renaming it in the service costs nothing. */
export const identityOf = ({ table, parts, unique }) =>
    JSON.stringify([table, parts.map((p) => [p.path, p.order, p.descending]), unique]);

/* The JSON of the key, and that of the row. */
export function splitRow(record) {
    const end = record.indexOf("\n");
    return [record.slice(0, end), record.slice(end + 1)];
}

/* The declared fields of the record in a type. */
export const fieldsIn = (type = []) => type.find((branch) => branch.fields)?.fields ?? {};

/* For names that the program has chosen, such as "constructor". */
export const own = (object, name) => (Object.hasOwn(object, name) ? object[name] : undefined);

export const defaultTextOf = (field) => JSON.stringify(field?.default);

/* Each name of the path, with the default for rows that are older than that field. */
function stepsOf(path, type) {
    return path.map((name) => {
        const field = own(fieldsIn(type), name);
        type = field?.type;
        return [name, readStored(defaultTextOf(field) ?? "null")];
    });
}

/* A row that lacks a field is indexed under the field's default. So the entries would become wrong
 * if such a field got a default. Returns the part of the index for which that is so, if any. */
export function partWithNewDefault({ table, parts }, oldFields, newFields) {
    const stepsIn = (fields, path) => stepsOf(path, fields[table].type[0].item);
    return parts.find(
        ({ path }) => !isDeepStrictEqual(stepsIn(oldFields, path), stepsIn(newFields, path)),
    );
}

class StoredIndex {
    #parts;

    constructor(stored, rowType) {
        this.table = stored.table;
        this.prefix = indexPrefix(stored.id);
        this.isUnique = stored.unique;
        this.isBuilt = stored.cursor === undefined;
        this.columns = stored.parts.map(({ path }) => path.join(".") || "the row").join(", ");
        this.#parts = stored.parts.map((part) => ({ ...part, steps: stepsOf(part.path, rowType) }));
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
        const encode = ({ order, descending }, i) => {
            // Not a Mismatch, which would mean that the row has no entry to delete.
            if (order && typeof values[i] === "string")
                throw new TypeError(
                    `the index on ${this.columns} of ${this.table} has a ${order}, which only ` +
                        "Python can sort. First deploy a release in Python without that index",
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

    /* Indexes the next rows from `cursor` on. Returns the new cursor, or undefined at the end.
     * Commands maintain the index meanwhile, so a row behind the cursor is never missed. */
    build(store, cursor) {
        const prefix = tablePrefix(this.table);
        const low = prefix + Buffer.from(cursor, "hex").toString("latin1");
        for (const [key, record] of timed(store.scan(low, endOf(prefix)))) {
            const rowKey = key.slice(prefix.length);
            if (record === undefined) return Buffer.from(rowKey, "latin1").toString("hex");
            const [keyText, row] = splitRow(record);
            at(`${this.table}[${keyText}]`, () => this.add(store, rowKey, readStored(row)));
        }
        return undefined;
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

/* Deletes one batch of the entries of a dropped index. Returns whether none are left. */
export function deleteEntries(store, id) {
    const prefix = indexPrefix(id);
    for (const [key, record] of timed(store.scan(prefix, endOf(prefix), BINARY))) {
        store.delete(key);
        if (record === undefined) return false;
    }
    return true;
}

export class Catalog {
    indexes = new Map(); // by identityOf()
    indexesOf = new Map(); // by the stored name of the table
    defaults; // a Map of JSON, by the stored name of an ordinary field
    rowDefaults = new Map(); // for each table, such a Map of the declared fields of its rows
    #checkers; // by stored name: see checkerOf()

    constructor(schema) {
        this.schema = schema;
        this.version = schema.version;
        const textsOf = (fields) => Object.entries(fields).map(([n, f]) => [n, defaultTextOf(f)]);
        this.defaults = new Map(textsOf(schema.fields));
        this.#checkers = new Map(Object.entries(schema.fields).map(([n, f]) => [n, checkerOf(f)]));
        for (const [name, { type }] of Object.entries(schema.fields))
            if (type[0].kind === "table")
                this.rowDefaults.set(name, new Map(textsOf(fieldsIn(type[0].item))));
        for (const stored of schema.indexes.filter(({ error }) => error === undefined)) {
            const index = new StoredIndex(stored, schema.fields[stored.table].type[0].item);
            this.indexes.set(identityOf(stored), index);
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

    /* Throws Mismatch unless this JSON may replace `old`. */
    checkWrite(storedName, text, old = "") {
        if (hasHalfPair(text) && !hasHalfPair(old)) throw halfPair();
        this.#checkers.get(storedName)?.(text);
    }
}
