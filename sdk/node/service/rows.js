// SPDX-License-Identifier: MIT
/*
 * The rows of one table that a call has used.
 *
 * A row is decoded when the call first uses it. A command keeps the decoded objects, because it may
 * change them in place. At its end it encodes them again, and writes those that have changed. No
 * object outlives its call, so a failed command and a query cannot leave anything behind.
 *
 * Only the commit encodes, checks and writes rows. Before that, a search updates only the keys that
 * it is about to read (see sync()). So a read cannot change what the command commits.
 */
import { types } from "node:util";
import { ForeignOrder } from "./catalog.js";
import { Journal } from "./journal.js";
import { KEY_BYTES_MAX, VALUE_BYTES_MAX, encodePart, splitRow } from "./layout.js";
import { budgetBytes, keepReachable } from "./reachable.js";
import { BINARY, REVERSE } from "./store.js";
import { checkMoved, checkTypes, elementsOf } from "./types.js";
import { Mismatch, at, isPlainObject, readStored, tryValidate, validate } from "./values.js";
import { atStored, stepOf, writeStored } from "./values.js";

export const MISSING = Symbol("there is no such row");
const UNREAD = Symbol("the row has not been decoded yet");
const POLLED_MAX = 32; // see #poll()
const ROW_OVERHEAD_BYTES = 400; // roughly the objects of a small row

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
    stored; // the JSON that the row had when the call began, if it existed
    value = MISSING;
    isDecoded = false; // `value` is the object that a command has decoded from `stored`
    elements; // see elementsOf()
    isReplaced = false; // the command has set or deleted the row
    wasDeleted = false; // at any time during the command
    wasChanged = false; // #release() has seen a change, and need not look again
    extras; // the fields of the replaced row that this release does not know
    inserted; // the JSON with which getOrInsert() has created the row
    isListed = false; // the store has the key now
    moved; // for each StoredIndex in which sync() has moved the row: its entry now, if it has one
    notify; // what its setters call; see #poll()

    constructor(key, record) {
        this.key = key; // without the prefix of the table
        if (record === undefined) return;
        [this.keyText, this.stored] = splitRow(record);
        this.value = UNREAD;
        this.isListed = true;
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
    if (Buffer.isBuffer(value)) return value.toString("latin1");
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
    #rows = new Map(); // by key. A query keeps none, so its scans need little memory
    #journal;
    #unlisted = new Set(); // the keys of the rows that were set or deleted since the last sync()
    /* For each IndexType that the command has searched: `dirty`, the keys of the rows that may have
     * moved since, and `polled`, the last indexed values of the rows that may move unnoticed. */
    #searched = new Map();
    #bytesUntilRelease = budgetBytes(false);
    /* Counts the calls of sync() and #release() that have not returned. One of them can end in a
     * stack overflow, which the command may catch. */
    #unfinishedN = 0;
    #undeclared; // the stored names of the fields that only other releases have declared

    /* `type` is a TableType. */
    constructor(type, call, isWritable) {
        this.type = type;
        this.call = call;
        this.#isWritable = isWritable;
        if (isWritable) this.#journal = new Journal(call.store);
        const known = call.catalog.rowFields.get(type.storedName) ?? [];
        this.#undeclared = known.filter((name) => !type.declared.has(name));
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
        if (!this.#isWritable) return row;
        this.#bytesUntilRelease -=
            ROW_OVERHEAD_BYTES + 2 * (key.length + (row.stored?.length ?? 0));
        if (this.#bytesUntilRelease < 0) this.#release();
        this.#rows.set(key, row);
        return row;
    }

    keyOf(row) {
        const { name, storedName } = this.type;
        return atStored(`a stored key of ${name}`, () =>
            this.call.catalog.read(storedName, row.keyText),
        );
    }

    valueOf(row) {
        if (row.value !== UNREAD) {
            // The command may change the row in a way that a setter cannot notice.
            for (const { dirty, polled } of this.#searched.values()) {
                const values = polled.get(row.key);
                if (polled.delete(row.key)) polled.set(row.key, values);
                else dirty.add(row.key);
            }
            return row.value;
        }
        row.value = atStored(`the stored ${this.nameOf(row)}`, () => this.#decode(row.stored));
        if (this.#isWritable) {
            row.isDecoded = typeof row.value === "object" && row.value !== null;
            row.elements = elementsOf(row.value, row.stored);
            if (row.isDecoded) this.call.decoded.add(row.value);
            for (const [index, { polled }] of this.#searched) remember(row, index, polled);
        }
        return row.value;
    }

    /* Throws Mismatch if the schema of the table would not let a command write this stored row. */
    checkStored(text, check = validate) {
        const { schema } = this.type;
        return schema && check(schema, this.#withoutUndeclared(this.#decode(text)));
    }

    /* Throws Mismatch if a new row contradicts the types of the table's `defaults`. */
    checkNew(storedForm) {
        for (const [name, fallback] of isPlainObject(storedForm) ? this.type.declared : [])
            if (fallback !== undefined && Object.hasOwn(storedForm, name))
                at(stepOf(this.type.renames.get(name) ?? name), () =>
                    checkTypes(readStored(fallback), storedForm[name]),
                );
    }

    /* As assign(), for a row that is missing. Like a default, the value decides its types. */
    insert(row, value) {
        this.assign(row, value);
        row.inserted = at(this.nameOf(row), () => writeStored(value));
    }

    /* MISSING deletes the row. */
    assign(row, value) {
        this.call.checkRunning();
        if (!this.#isWritable)
            throw new TypeError(
                `${this.type.name} is read-only here. Only a command can change it`,
            );
        if (value !== MISSING) at(this.nameOf(row), () => checkKeySize(this.type.prefix + row.key));
        if (row.isDecoded && value !== row.value)
            (this.call.displaced ??= new WeakMap()).set(row.value, this.#originalOf(row));
        // An object that was read from a row has its own unknown fields.
        const inherits =
            row.value !== MISSING && isPlainObject(value) && !this.call.decoded.has(value);
        row.extras = inherits ? { ...row.extras, ...this.#unknownFieldsOf(row) } : undefined;
        row.isDecoded &&= value === row.value;
        if (value === MISSING) row.elements = undefined; // a deleted row needs little memory
        row.value = value;
        row.isReplaced = true;
        row.wasDeleted ||= value === MISSING;
        this.#unlisted.add(row.key);
        markDirty(this.#searched, row.key);
    }

    nameOf(row) {
        return `${this.type.name}[${row.keyText.slice(0, 100)}]`;
    }

    /* Those that another release has declared, and those that our schema would drop. */
    #unknownFieldsOf(row) {
        const { schema } = this.type;
        if (!schema && this.#undeclared.length === 0) return undefined;
        const old = this.valueOf(row);
        if (!isPlainObject(old)) return undefined;
        const { value: known } = schema ? tryValidate(schema, this.#withoutUndeclared(old)) : {};
        const isUnknown = (name) =>
            this.#isUndeclared(name) || (isPlainObject(known) && !Object.hasOwn(known, name));
        return Object.fromEntries(Object.entries(old).filter(([name]) => isUnknown(name)));
    }

    #isUndeclared(name) {
        return this.#undeclared.includes(this.type.renames.get(name) ?? name);
    }

    #withoutUndeclared(value) {
        if (this.#undeclared.length === 0 || !isPlainObject(value)) return value;
        return Object.fromEntries(Object.entries(value).filter(([n]) => !this.#isUndeclared(n)));
    }

    #decode(text) {
        return this.#completed(this.call.catalog.read(this.type.storedName, text));
    }

    /* Adds the defaults to a stored row, and gives it the names in the program. */
    #completed(row) {
        for (const [name, fallback] of isPlainObject(row) ? this.type.declared : [])
            if (fallback !== undefined && !Object.hasOwn(row, name))
                row[name] = readStored(fallback);
        return rename(row, this.type.renames);
    }

    /* The value with its stored names, and with the fields that it has inherited. */
    #storedForm({ value, extras }) {
        const inherited = Object.entries(extras ?? {}).filter(([n]) => !Object.hasOwn(value, n));
        const whole = inherited.length > 0 ? { ...value, ...Object.fromEntries(inherited) } : value;
        return rename(whole, this.type.renames);
    }

    /* ---- searching ---- */

    /* Yields the key in the store and the Row, for each row that is in the range at the first step.
     * It skips the rows that the command has since deleted, or moved out of the range. `index` is
     * an IndexType, or undefined for the table itself. Call sync() first. */
    *scan(index, low, high, isReverse) {
        const mode = (isReverse ? REVERSE : 0) | (index ? BINARY : 0);
        const prefixLength = this.type.prefix.length;
        for (const [key, record] of (this.#journal ?? this.call.store).scan(low, high, mode)) {
            const row = index ? this.at(record) : this.at(key.slice(prefixLength), record);
            if (row.value === MISSING) continue;
            if (index && row.value !== UNREAD) {
                const entry = this.#currentEntry(row, this.#storedIndex(index));
                if (entry === undefined || entry < low || entry >= high) continue;
            }
            yield [key, row];
        }
    }

    /* Updates the keys of the table, or those of an IndexType, to match the command's changes. */
    sync(index) {
        if (this.#rows.size === 0) return;
        this.#unfinishedN++;
        if (index) this.#syncIndex(index);
        else this.#syncTable();
        this.#unfinishedN--;
    }

    #syncTable() {
        for (const key of this.#unlisted) {
            const row = this.#rows.get(key);
            if (row.isListed === (row.value !== MISSING)) continue;
            // Nobody reads these values, because `#rows` has the row.
            if (row.isListed) this.#journal.delete(this.type.prefix + key, "");
            else this.#journal.insert(this.type.prefix + key, "");
            row.isListed = !row.isListed;
        }
        this.#unlisted.clear();
    }

    #syncIndex(index) {
        if (!this.#searched.has(index))
            this.#searched.set(index, { dirty: new Set(this.#rows.keys()), polled: new Map() });
        const { dirty, polled } = this.#searched.get(index);
        const stored = this.#storedIndex(index);
        if (polled.size > 0) this.#poll(index, dirty, polled);
        if (dirty.size === 0) return;
        for (const key of dirty) {
            const row = this.#rows.get(key);
            if (!row || row.value === UNREAD) continue;
            remember(row, index, polled);
            const before = row.moved?.has(stored)
                ? row.moved.get(stored)
                : entryIfAny(stored, parseIfAny(row.stored), key);
            const after = this.#currentEntry(row, stored);
            if (before === after) continue;
            if (before) this.#journal.delete(before, key);
            if (after) this.#journal.insert(after, key);
            (row.moved ??= new Map()).set(stored, after);
        }
        dirty.clear();
    }

    /* A command must find its own changes through an index. So each search compares the indexed
     * fields of the rows that the command has used. To keep a loop from taking quadratic time, the
     * older rows get setters instead, if they have those fields. The commit depends on neither. */
    #poll({ paths }, dirty, polled) {
        let excess = polled.size - POLLED_MAX;
        for (const [key, values] of polled) {
            const row = this.#rows.get(key);
            if (row.value === MISSING) {
                polled.delete(key);
            } else if (paths.some((path, i) => !Object.is(valueAt(row.value, path), values[i]))) {
                dirty.add(key);
            } else if (excess-- > 0) {
                const notify = (row.notify ??= markDirty.bind(undefined, this.#searched, key));
                if (paths.every((path) => observePath(row.value, path, notify))) polled.delete(key);
            }
        }
    }

    #storedIndex(index) {
        return this.call.catalog.indexes.get(index.identity);
    }

    #currentEntry(row, stored) {
        return row.value === MISSING
            ? undefined
            : entryIfAny(stored, this.#storedForm(row), row.key);
    }

    /* ---- forgetting ---- */

    /* Forgets the unchanged rows to which the command no longer refers, because a scan would
     * otherwise keep the whole table in memory. Such a row is decoded again if it is used again. */
    #release() {
        this.#unfinishedN++;
        const rows = this.#takeUnchanged();
        const keys = rows.map(({ key }) => key);
        if (rows.length > 0) keepReachable(rows);
        for (const row of rows) this.#rows.set(row.key, row);
        for (const key of keys.filter((key) => !this.#rows.has(key)))
            for (const { dirty, polled } of this.#searched.values()) {
                dirty.delete(key);
                polled.delete(key);
            }
        this.#bytesUntilRelease = budgetBytes(true);
        this.#unfinishedN--;
    }

    #takeUnchanged() {
        const rows = [...this.#rows.values()].filter((row) => this.#isUnchanged(row));
        for (const { key } of rows) this.#rows.delete(key);
        return rows;
    }

    #isUnchanged(row) {
        if (row.isReplaced || row.wasChanged || row.moved) return false;
        try {
            row.wasChanged = this.#textOf(row, this.#originalOf(row)) !== row.stored;
            return !row.wasChanged;
        } catch (error) {
            if (error instanceof Mismatch) return false; // the command may still correct the row
            throw error;
        }
    }

    /* ---- writing ---- */

    commit() {
        if (this.#unfinishedN > 0)
            throw new Error(`it has caught an error that left ${this.type.name} inconsistent`);
        for (const row of this.#rows.values())
            if (row.value !== UNREAD) at(this.nameOf(row), () => this.#write(row));
    }

    #write(row) {
        const { store, catalog } = this.call;
        const { prefix, schema, storedName } = this.type;
        const original = this.#originalOf(row);
        const text = this.#textOf(row, original);
        if (text === undefined) {
            if (row.isListed) store.delete(prefix + row.key);
        } else if (text !== row.stored || row.wasDeleted) {
            if (schema && text !== row.stored) this.#validate(row);
            const record = `${row.keyText}\n${text}`;
            if (text !== row.stored) this.#checkTypes(row, original);
            catalog.checkWrite(storedName, text, row.stored);
            catalog.checkWrite(storedName, row.keyText);
            checkValueSize(record);
            store.put(prefix + row.key, record);
        }
        if (text !== row.stored || row.moved) this.#updateIndexes(row, text);
    }

    #checkTypes(row, original) {
        checkMoved(row.value, this.call.displaced);
        if (row.stored !== undefined) return checkTypes(original(), row.value, row.elements);
        if (this.type.declared.size > 0) this.checkNew(this.#storedForm(row));
        if (row.inserted !== undefined) checkTypes(readStored(row.inserted), row.value);
    }

    /* Returns a function that decodes the row as it was when the call began, at most once. */
    #originalOf({ stored }) {
        const { catalog } = this.call;
        let value;
        return () =>
            (value ??= this.#completed(catalog.readIfPossible(this.type.storedName, stored)));
    }

    /* If the row was already invalid, another release has written it, and the command is not to
     * blame. */
    #validate({ value, stored }) {
        const { schema } = this.type;
        try {
            validate(schema, this.#withoutUndeclared(value));
        } catch (error) {
            if (error instanceof Mismatch && stored !== undefined) {
                try {
                    this.checkStored(stored);
                } catch {
                    error.isOfStored = true;
                }
            }
            throw error;
        }
    }

    /* Returns the stored text if the row has not changed. The comparison is with the original as
     * this release would encode it. Otherwise, merely reading an old row would rewrite it, or would
     * fail because of a stricter schema. */
    #textOf(row, original) {
        const { value, stored, isReplaced } = row;
        if (value === UNREAD) return stored;
        if (value === MISSING) return undefined;
        if (value === undefined) throw new Mismatch("is undefined. To remove a row, use delete()");
        let text = writeStored(value); // which also refuses what a copy would hide
        const form = this.#storedForm(row);
        if (form !== value) text = writeStored(form);
        if (text === stored || isReplaced) return text;
        return text === writeStored(rename(original(), this.type.renames)) ? stored : text;
    }

    #updateIndexes(row, text) {
        const { store, catalog, uniqueChecks } = this.call;
        const indexes = catalog.indexesOf.get(this.type.storedName);
        if (!indexes) return;
        const [before, after] = [row.stored, text].map(parseIfAny);
        for (const index of indexes) {
            const original = entryIfAny(index, before, row.key);
            const values = after === MISSING ? undefined : index.valuesOf(after);
            const keyOf = () => {
                const key = index.keyOf(values);
                index.checkSize(key, row.key);
                return key;
            };
            const newKey = values && index.maintain(store, this.nameOf(row), keyOf);
            const entry = newKey && newKey + row.key;
            if (entry && entry !== original && index.mustBeUnique(values))
                uniqueChecks.set(newKey, { index, values });

            const present = row.moved?.has(index) ? row.moved.get(index) : original;
            if (present === entry) continue;
            if (present) store.delete(present);
            if (entry) store.put(entry, row.key, "latin1");
        }
    }
}

const parseIfAny = (text) => (text === undefined ? MISSING : readStored(text));

function markDirty(searched, key) {
    for (const { dirty } of searched.values()) dirty.add(key);
}

function remember(row, { paths }, polled) {
    if (row.value === MISSING) return;
    const values = paths.map((path) => valueAt(row.value, path));
    polled.set(row.key, values);
}

/* The entry of a row in a StoredIndex. A row has none if the index cannot contain one of its
 * values, such as NaN. That is possible before the commit, and while the index is being built. */
function entryIfAny(index, row, rowKey) {
    if (row === MISSING) return undefined;
    try {
        const entry = index.keyOf(index.valuesOf(row)) + rowKey;
        return entry.length > KEY_BYTES_MAX ? undefined : entry;
    } catch (error) {
        if (error instanceof Mismatch) return undefined;
        if (error instanceof ForeignOrder && !index.isInUse) return undefined;
        throw error;
    }
}
