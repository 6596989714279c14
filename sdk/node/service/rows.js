// SPDX-License-Identifier: MIT
/*
 * The rows of one table that a call has used.
 *
 * A row is decoded when the call first uses it. A command keeps the decoded objects until it ends.
 * It then encodes them again, and writes those that have changed. No object outlives its call, so a
 * failed command and a query cannot leave anything behind.
 */
import { types } from "node:util";
import { splitRow } from "./catalog.js";
import { KEY_BYTES_MAX, VALUE_BYTES_MAX, encodePart } from "./layout.js";
import { Mismatch, at, isPlainObject, readStored, tryValidate, validate } from "./values.js";
import { writeStored } from "./values.js";

export const MISSING = Symbol("there is no such row");
const UNREAD = Symbol("the row has not been decoded yet");
const POLLED_MAX = 32; // see #observe()

/* This release cannot serve the call yet. A retry, or another replica, will. */
export class NotYet extends Error {}

export function checkValueSize(text) {
    if (3 * text.length > VALUE_BYTES_MAX && Buffer.byteLength(text) > VALUE_BYTES_MAX)
        throw new Mismatch(
            `has ${Buffer.byteLength(text)} bytes as JSON, but the limit of a record is 1 MiB. ` +
                "Store its items as rows of a table()",
        );
}

export function checkKeySize(key) {
    if (key.length > KEY_BYTES_MAX)
        throw new Mismatch(`has a key of ${key.length} bytes, but the limit is ${KEY_BYTES_MAX}`);
}

export const encodeKey = (key, tableName) =>
    at(`a key of ${tableName}`, () => {
        if (!Array.isArray(key)) return encodePart(key);
        if (key.length < 2) throw new Mismatch("is an array with fewer than two parts");
        return key.map((part) => encodePart(part)).join("");
    });

/* A key of a table, during one call. */
class Row {
    keyText = ""; // its JSON
    stored; // the JSON of the row in the store, if it is there
    value = MISSING;
    isReplaced = false; // `value` was assigned since the last write
    extras; // the fields of the replaced row that this release does not know

    constructor(key, record) {
        this.key = key; // without the prefix of the table
        if (record === undefined) return;
        [this.keyText, this.stored] = splitRow(record);
        this.value = UNREAD;
    }
}

/* Exchanges the names in the program and the stored names, in either direction. */
function rename(row, renames) {
    if (renames.size === 0 || !isPlainObject(row)) return row;
    return Object.fromEntries(
        Object.entries(row).map(([n, value]) => [renames.get(n) ?? n, value]),
    );
}

function valueAt(row, path) {
    const value = path.reduce((object, name) => object?.[name], row);
    return types.isDate(value) ? value.getTime() : value;
}

/* Makes each property on the path call `notify` when it is set. Returns false if it cannot. */
function observePath(object, [name, ...rest], notify) {
    if (name === undefined || typeof object !== "object" || object === null) return true;
    const property = Object.getOwnPropertyDescriptor(object, name);
    if (!property?.configurable)
        return Object.isFrozen(object) && observePath(object[name], rest, notify);
    let { value } = property;
    const { get = () => value, set = (given) => (value = given) } = property;
    if (!set.notifies?.has(notify)) {
        const observer = (given) => {
            set.call(object, given);
            notify();
        };
        observer.notifies = new Set([...(set.notifies ?? []), notify]);
        Object.defineProperty(object, name, { get, set: observer });
    }
    return observePath(object[name], rest, notify);
}

export class Rows {
    #isWritable;
    #rows = new Map(); // a query keeps none, so its scans need little memory
    #dirty = new Set(); // those that are known to differ from the store
    /* For each IndexType: the rows that may change without notice, with their last values. */
    #polled;
    #notifiers = new Map(); // by row
    #defaults;

    /* `type` is a TableType. */
    constructor(type, call, isWritable) {
        this.type = type;
        this.call = call;
        this.#isWritable = isWritable;
        if (isWritable) this.#polled = new Map(type.indexes.map((index) => [index, new Map()]));
        this.#defaults = call.catalog.rowDefaults.get(type.storedName);
    }

    find(key) {
        const row = this.at(encodeKey(key, this.type.name));
        if (row.value === MISSING) row.keyText = writeStored(key);
        return row;
    }

    at(key, record = undefined) {
        const { store } = this.call;
        let row = this.#rows.get(key);
        if (row) return row;
        row = new Row(key, record ?? store.get(this.type.prefix + key));
        if (this.#isWritable) this.#rows.set(key, row);
        return row;
    }

    valueOf(row) {
        if (row.value !== UNREAD) return row.value;
        row.value = this.#decode(row.stored);
        if (this.#isWritable) {
            this.call.decoded.add(row.value);
            this.#poll(row);
        }
        return row.value;
    }

    /* Throws Mismatch if the schema of the table would not let a command write this stored row. */
    checkStored(text, check = validate) {
        const { schema } = this.type;
        return schema && check(schema, this.#withoutUndeclared(this.#decode(text)));
    }

    /* MISSING deletes the row. */
    assign(row, value) {
        this.call.checkRunning();
        if (!this.#isWritable)
            throw new TypeError(
                `${this.type.name} is read-only here. Only a command can change it`,
            );
        // An object that was read from a row has its own unknown fields.
        const inherits =
            row.value !== MISSING && isPlainObject(value) && !this.call.decoded.has(value);
        row.extras = inherits ? { ...row.extras, ...this.#unknownFieldsOf(row) } : undefined;
        row.value = value;
        row.isReplaced = true;
        this.#dirty.add(row);
    }

    /* Those that another release has declared, and those that our schema would drop. */
    #unknownFieldsOf(row) {
        const { schema, declared } = this.type;
        if (!schema && this.#defaults.size === declared.size) return undefined;
        const old = this.valueOf(row);
        if (!isPlainObject(old)) return undefined;
        const { value: known } = schema ? tryValidate(schema, this.#withoutUndeclared(old)) : {};
        const isUnknown = (name) =>
            this.#isUndeclared(name) || (isPlainObject(known) && !Object.hasOwn(known, name));
        return Object.fromEntries(Object.entries(old).filter(([name]) => isUnknown(name)));
    }

    #isUndeclared(name) {
        const storedName = this.type.renames.get(name) ?? name;
        return this.#defaults.has(storedName) && !this.type.declared.has(storedName);
    }

    #withoutUndeclared(value) {
        if (this.#defaults.size === this.type.declared.size || !isPlainObject(value)) return value;
        return Object.fromEntries(Object.entries(value).filter(([n]) => !this.#isUndeclared(n)));
    }

    #decode(text) {
        const row = readStored(text);
        for (const name of isPlainObject(row) ? this.type.declared : []) {
            const fallback = this.#defaults.get(name);
            if (fallback !== undefined && !Object.hasOwn(row, name))
                row[name] = readStored(fallback);
        }
        return rename(row, this.type.renames);
    }

    /* ---- noticing changes in place ---- */

    #poll(row) {
        for (const [{ paths }, polled] of this.#polled)
            polled.set(
                row,
                paths.map((path) => valueAt(row.value, path)),
            );
    }

    /* A command must find its own changes through an index. So each search compares the indexed
     * fields of the rows that the command has used. To keep a loop from taking quadratic time, the
     * older rows get setters instead, if they have those fields. The commit depends on neither. */
    #observe(index) {
        const [{ paths }, polled] = [index, this.#polled.get(index)];
        let excess = polled.size - POLLED_MAX;
        for (const [row, values] of polled) {
            if (row.value === MISSING) {
                polled.delete(row);
            } else if (paths.some((path, i) => !Object.is(valueAt(row.value, path), values[i]))) {
                this.#dirty.add(row);
            } else if (excess-- > 0) {
                if (!this.#notifiers.has(row)) this.#notifiers.set(row, () => this.#dirty.add(row));
                const notify = this.#notifiers.get(row);
                if (paths.every((path) => observePath(row.value, path, notify))) polled.delete(row);
            }
        }
    }

    /* ---- writing ---- */

    /* Brings the store up to date, so that a scan or a count sees the command's changes.
     * `index` is the IndexType that is about to be searched, if any. */
    flush(index) {
        if (index && this.#isWritable) this.#observe(index);
        for (const row of this.#dirty) {
            this.#write(row);
            this.#dirty.delete(row);
            if (row.value !== MISSING) this.#poll(row);
        }
    }

    /* Whether the command has changed a row so that it no longer has this entry of an index. */
    hasMoved(key, entry) {
        const row = this.#rows.get(key);
        if (!row) return false;
        this.#write(row);
        if (row.value !== MISSING && row.value !== UNREAD) this.#poll(row);
        return this.call.store.count(entry, `${entry}\0`) === 0;
    }

    commit() {
        for (const row of this.#rows.values()) this.#write(row);
    }

    #write(row) {
        if (row.value === UNREAD || (row.value === MISSING && row.stored === undefined)) return;
        const { store } = this.call;
        const key = this.type.prefix + row.key;
        at(`${this.type.name}[${row.keyText.slice(0, 100)}]`, () => {
            const text = row.value === MISSING ? undefined : this.#changedText(row);
            if (text === row.stored) return;
            const record = `${row.keyText}\n${text}`;
            checkValueSize(record);
            checkKeySize(key);
            this.#updateIndexes(row, text);
            if (text === undefined) store.delete(key);
            else store.put(key, record);
            row.stored = text;
            row.isReplaced = false;
        });
    }

    /* Returns the stored text if the row has not changed. The comparison is with the original as
     * this release would encode it. Otherwise, merely reading an old row would rewrite it, or would
     * fail because of a stricter schema. */
    #changedText({ value, extras, stored, isReplaced }) {
        const { renames, schema } = this.type;
        if (value === undefined) throw new Mismatch("is undefined. To remove a row, use delete()");
        let text = writeStored(value); // which also refuses what the copies below would hide
        const inherited = Object.entries(extras ?? {}).filter(([n]) => !Object.hasOwn(value, n));
        if (inherited.length > 0 || renames.size > 0) {
            const whole =
                inherited.length > 0 ? { ...value, ...Object.fromEntries(inherited) } : value;
            text = writeStored(rename(whole, renames));
        }
        if (text === stored) return stored;
        if (!isReplaced && text === writeStored(rename(this.#decode(stored), renames)))
            return stored;
        if (schema) validate(schema, this.#withoutUndeclared(value));
        return text;
    }

    /* The command may catch an error and continue, so all checks come before all writes. */
    #updateIndexes(row, text) {
        const { store, catalog, uniqueChecks } = this.call;
        const indexes = catalog.indexesOf.get(this.type.storedName);
        if (!indexes) return;
        const [before, after] = [row.stored, text].map((t) =>
            t === undefined ? MISSING : readStored(t),
        );
        const changes = indexes.map((index) => {
            const values = after === MISSING ? undefined : index.valuesOf(after);
            const newKey = values && index.keyOf(values);
            if (newKey) index.checkSize(newKey, row.key);
            return { index, values, newKey, oldKey: entryIfAny(index, before) };
        });
        for (const { index, values, newKey, oldKey } of changes) {
            if (oldKey === newKey) continue;
            if (oldKey) store.delete(oldKey + row.key);
            if (newKey) store.put(newKey + row.key, row.key, "latin1");
            if (newKey && index.mustBeUnique(values)) uniqueChecks.set(newKey, { index, values });
        }
    }
}

/* While an index is being built, a row may have a value that it cannot contain, such as NaN. */
function entryIfAny(index, row) {
    if (row === MISSING) return undefined;
    try {
        const key = index.keyOf(index.valuesOf(row));
        return key.length > KEY_BYTES_MAX ? undefined : key;
    } catch (error) {
        if (error instanceof Mismatch) return undefined;
        throw error;
    }
}
