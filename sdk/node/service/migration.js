// SPDX-License-Identifier: MIT
/*
 * What a migration sees: the stored values, by their stored names, and nothing of the definition.
 *
 * A customer may skip any release, and must end with the same data. So a table that does not exist
 * is the same as an empty one, and no default is filled in. No row is kept between two steps of a
 * scan, because a table may be much larger than the heap.
 */
import { checkBody } from "./deferred.js";
import { TableType, UNKNOWN } from "./declarations.js";
import { checkName } from "./definition.js";
import { checkKeys, checkerOf } from "./foreign.js";
import { FIELD, bytesOf, fromBytes, rangeOf, splitRow, tablePrefix } from "./layout.js";
import { checkKeySize, checkValueSize, encodeKey } from "./rows.js";
import { isTable } from "./schema.js";
import { Mismatch, at, findRoundedInteger, halfPair, hasHalfPair, rawMember } from "./values.js";
import { readStored, show, writeArguments, writeStored } from "./values.js";

const WRITES_PER_RELEASE = 64; // so that replaced records take at most 64 MiB

function checkStoredName(name, noun) {
    // Python allows more names than a definition does.
    if (typeof name !== "string" || !/^[\p{XID_Start}_]\p{XID_Continue}*$/u.test(name))
        throw new TypeError(`${show(name)} is not the stored name of a ${noun}`);
}

function checkFunction(run, method) {
    if (typeof run !== "function") throw new TypeError(`${method}() needs a function`);
}

/* Reads and writes the JSON of one field or table, by the rules of the language that created it. */
class Codec {
    #check;

    constructor(field) {
        this.#check = field && checkerOf(field);
    }

    read(text) {
        this.#check?.(text);
        return readStored(text);
    }

    /* Returns `old` if the value is the same. Python writes some values in another way. */
    write(value, old = undefined) {
        const text = writeStored(value);
        if (text === old) return old;
        if (this.#check && old !== undefined && text === writeStored(readStored(old))) return old;
        if (hasHalfPair(text) && !hasHalfPair(old ?? "")) throw halfPair();
        this.#check?.(text);
        return text;
    }
}

/* What the migrations of one attempt share. */
export class Attempt {
    store; // of the running callback
    /* The parts of the old schema that still describe the data, by their present names. */
    fields;
    tables;
    written; // the present names of the tables in which a row has been stored
    #oldTables;
    #used; // the parts of the schema whose tables a migration has asked for
    isConvertingWork = false; // the core then points into a record, which must not be freed
    #codecs = new Map(); // by the part of the schema
    #writesN = 0;
    #blamed; // the last exception of a converter, and the record that it was given

    constructor(schema) {
        this.beginWith(schema.fields);
    }

    /* Takes these fields of a schema for those of the data, as it is now. */
    beginWith(described) {
        [this.fields, this.tables] = [new Map(), new Map()];
        for (const [name, field] of Object.entries(described))
            (isTable(field) ? this.tables : this.fields).set(name, field);
        this.#oldTables = new Map(this.tables);
        [this.written, this.#used] = [new Set(), new Set()];
    }

    noteUse(name) {
        this.#used.add(this.tables.get(name));
    }

    /* Yields each written table of the definition, with each old table from which its rows may have
     * been copied: the one that had its name, and those that a migration has used and given up. */
    *sources(ownTables) {
        const kept = new Set(ownTables.map((name) => this.tables.get(name)));
        for (const name of ownTables.filter((name) => this.written.has(name)))
            for (const [oldName, old] of this.#oldTables)
                if (oldName === name || (this.#used.has(old) && !kept.has(old))) yield [name, old];
    }

    codecOf(field) {
        if (!this.#codecs.has(field)) this.#codecs.set(field, new Codec(field));
        return this.#codecs.get(field);
    }

    /* The part of the schema for data that the definition lacks. */
    describe(name, isOfTable) {
        if (isOfTable) return this.tables.get(name) ?? new TableType(name, name).described;
        return this.fields.get(name) ?? { type: [UNKNOWN] };
    }

    blame(error, record) {
        if (this.#blamed?.error !== error) this.#blamed = { error, record };
    }

    culpritOf(error) {
        return this.#blamed?.error === error ? this.#blamed?.record : undefined;
    }

    put(key, record) {
        checkKeySize(key);
        checkValueSize(record);
        this.store.put(key, record);
        this.#countWrite();
    }

    delete(key) {
        this.store.delete(key);
        this.#countWrite();
    }

    #countWrite() {
        if (++this.#writesN < WRITES_PER_RELEASE || this.isConvertingWork) return;
        this.#writesN = 0;
        this.store.releaseReplaced();
    }
}

class StoredFields {
    #attempt;

    constructor(attempt) {
        this.#attempt = attempt;
        Object.freeze(this); // so that `fields.total = 1` fails, instead of storing nothing
    }

    #keyOf(name) {
        checkStoredName(name, "field");
        return FIELD + bytesOf(name);
    }

    #codecOf(name) {
        return this.#attempt.codecOf(this.#attempt.fields.get(name));
    }

    has(name) {
        return this.#attempt.store.get(this.#keyOf(name)) !== undefined;
    }

    get(name) {
        const text = this.#attempt.store.get(this.#keyOf(name));
        return text === undefined ? undefined : at(name, () => this.#codecOf(name).read(text));
    }

    set(name, value) {
        const key = this.#keyOf(name);
        const old = this.#attempt.store.get(key);
        at(name, () => this.#attempt.put(key, this.#codecOf(name).write(value, old)));
        return this;
    }

    /* Also forgets the default, so that a later release may use the name for something else. */
    delete(name) {
        const existed = this.has(name);
        this.#attempt.delete(this.#keyOf(name));
        this.#attempt.fields.delete(name);
        return existed;
    }

    *keys() {
        for (const [key] of this.#attempt.store.scan(...rangeOf(FIELD)))
            yield fromBytes(key.slice(FIELD.length));
    }

    *[Symbol.iterator]() {
        for (const name of this.keys()) yield [name, this.get(name)];
    }
}

class StoredTable {
    #attempt;
    #name;
    #prefix;

    constructor(attempt, name) {
        checkStoredName(name, "table");
        attempt.noteUse(name);
        this.#attempt = attempt;
        this.#name = name;
        this.#prefix = tablePrefix(name);
        Object.freeze(this);
    }

    get #codec() {
        return this.#attempt.codecOf(this.#attempt.tables.get(this.#name));
    }

    #keyOf(key) {
        const field = this.#attempt.tables.get(this.#name);
        if (field) checkKeys(field, this.#name);
        return this.#prefix + encodeKey(key, this.#name);
    }

    #at(keyText, run) {
        return at(`${this.#name}[${keyText.slice(0, 100)}]`, run);
    }

    #read(keyText, text) {
        return this.#at(keyText, () => this.#codec.read(text));
    }

    #write(storeKey, keyText, row, old) {
        this.#at(keyText, () => {
            if (row === undefined) throw new Mismatch("is undefined. To remove a row, delete it");
            const text = this.#codec.write(row, old);
            if (text === old) return;
            this.#attempt.put(storeKey, `${keyText}\n${text}`);
            this.#attempt.written.add(this.#name);
        });
    }

    /* Yields the key in the store, the JSON of the key, and the JSON of the row. */
    *#scan() {
        for (const [storeKey, record] of this.#attempt.store.scan(...rangeOf(this.#prefix)))
            yield [storeKey, ...splitRow(record)];
    }

    /* Calls the program's function for a row, and remembers that row for the error message. */
    #visit(run, keyText, text) {
        const [key, row] = [this.#read(keyText, keyText), this.#read(keyText, text)];
        try {
            return run(row, key);
        } catch (error) {
            this.#attempt.blame(error, `${this.#name}[${keyText.slice(0, 100)}]`);
            throw error;
        }
    }

    get size() {
        return this.#attempt.store.count(...rangeOf(this.#prefix));
    }

    has(key) {
        return this.#attempt.store.get(this.#keyOf(key)) !== undefined;
    }

    get(key) {
        const record = this.#attempt.store.get(this.#keyOf(key));
        return record === undefined ? undefined : this.#read(...splitRow(record));
    }

    set(key, row) {
        const storeKey = this.#keyOf(key);
        const record = this.#attempt.store.get(storeKey);
        const [keyText, old] =
            record === undefined
                ? [at(`a key of ${this.#name}`, () => this.#codec.write(key))]
                : splitRow(record);
        this.#write(storeKey, keyText, row, old);
        return this;
    }

    delete(key) {
        const existed = this.has(key);
        if (existed) this.#attempt.delete(this.#keyOf(key));
        return existed;
    }

    clear() {
        for (const [storeKey] of this.#scan()) this.#attempt.delete(storeKey);
    }

    update(convert) {
        checkFunction(convert, "update");
        for (const [storeKey, keyText, text] of this.#scan()) {
            const row = this.#visit(convert, keyText, text);
            if (row === undefined)
                throw new TypeError(
                    `the function for update() of ${this.#name} has returned nothing. It must ` +
                        "return the row. To remove rows, use deleteWhere()",
                );
            // `text` is out of date if the function has itself written or deleted the row.
            const record = this.#attempt.store.get(storeKey);
            this.#write(storeKey, keyText, row, record && splitRow(record)[1]);
        }
    }

    deleteWhere(test) {
        checkFunction(test, "deleteWhere");
        for (const [storeKey, keyText, text] of this.#scan())
            if (isTrue(this.#visit(test, keyText, text))) this.#attempt.delete(storeKey);
    }

    *keys() {
        for (const [, keyText] of this.#scan()) yield this.#read(keyText, keyText);
    }

    *values() {
        for (const [, keyText, text] of this.#scan()) yield this.#read(keyText, text);
    }

    *entries() {
        for (const [, keyText, text] of this.#scan())
            yield [this.#read(keyText, keyText), this.#read(keyText, text)];
    }

    [Symbol.iterator]() {
        return this.entries();
    }
}

/* A promise is truthy, so an async test would delete everything. */
function isTrue(result) {
    if (typeof result?.then !== "function") return Boolean(result);
    result.then(undefined, () => {});
    throw new TypeError("the test is async, but a migration cannot wait");
}

/* The stored timers and tasks of one function. */
const UNCONVERTED = true;

class StoredWork {
    #attempt;
    #name;

    constructor(attempt, name) {
        checkStoredName(name, "command or a task");
        this.#attempt = attempt;
        this.#name = name;
    }

    /* change(body) returns [name, body], or undefined to discard the item. A third element,
     * UNCONVERTED, says that the arguments still have their old meaning. */
    #convert(change) {
        const attempt = this.#attempt;
        if (attempt.isConvertingWork)
            throw new TypeError("stored work cannot be converted during another such conversion");
        attempt.isConvertingWork = true;
        try {
            attempt.store.migrateWork(this.#name, (id, body) => {
                try {
                    return change(body);
                } catch (error) {
                    attempt.blame(error, `the call of ${this.#name} with the id ${id}`);
                    throw error;
                }
            });
        } finally {
            attempt.isConvertingWork = false;
        }
    }

    #argumentsOf(body) {
        const rounded = findRoundedInteger(body);
        if (rounded) throw new Mismatch(`would get a rounded value for ${rounded}`).at(this.#name);
        return JSON.parse(body).args ?? {};
    }

    update(convert) {
        checkFunction(convert, "update");
        const name = this.#name;
        this.#convert((body) => {
            const args = convert(this.#argumentsOf(body));
            if (args === undefined)
                throw new TypeError(
                    `the function for update() of ${name} has returned nothing. It must return ` +
                        "the arguments. To remove work, use discard()",
                );
            const text = writeArguments(args);
            if (text === writeArguments(this.#argumentsOf(body))) return [name, body];
            const converted = `{"call":"${name}","args":${text}}`;
            checkBody("call of", name, converted);
            return [name, converted];
        });
    }

    discard(test = undefined) {
        if (test !== undefined) checkFunction(test, "discard");
        const isKept = (body) => test && !isTrue(test(this.#argumentsOf(body)));
        this.#convert((body) => (isKept(body) ? [this.#name, body, UNCONVERTED] : undefined));
    }

    rename(name) {
        checkName(name, "command or a task");
        this.#convert((body) => {
            const optional = rawMember(body, "optional");
            const tail = optional ? `,"optional":${optional}` : "";
            const args = rawMember(body, "args") ?? "{}";
            return [name, `{"call":"${name}","args":${args}${tail}}`, UNCONVERTED];
        });
    }
}

/* The argument of a migration. */
export class StoredData {
    #attempt;

    constructor(attempt) {
        this.#attempt = attempt;
        this.fields = new StoredFields(attempt);
        Object.freeze(this);
    }

    table(name) {
        return new StoredTable(this.#attempt, name);
    }

    /* The encoding of a key follows from its value, so an empty table needs no record. */
    createTable(name) {
        return this.table(name);
    }

    dropTable(name) {
        this.table(name).clear();
        this.#attempt.tables.delete(name);
    }

    renameTable(from, to) {
        const attempt = this.#attempt;
        const [source, target] = [this.table(from), this.table(to)];
        if (from === to || (source.size === 0 && target.size > 0)) return;
        if (target.size > 0)
            throw new TypeError(`${from} cannot be renamed to ${to}, because both have rows`);
        const [prefix, newPrefix] = [tablePrefix(from), tablePrefix(to)];
        for (const [key, record] of attempt.store.scan(...rangeOf(prefix))) {
            attempt.delete(key);
            at(`a row of ${to}`, () => attempt.put(newPrefix + key.slice(prefix.length), record));
        }
        attempt.tables.delete(to);
        if (attempt.tables.has(from)) attempt.tables.set(to, attempt.tables.get(from));
        attempt.tables.delete(from);
        attempt.written.delete(to);
        if (attempt.written.delete(from)) attempt.written.add(to);
    }

    work(name) {
        return new StoredWork(this.#attempt, name);
    }
}
