// SPDX-License-Identifier: MIT
/*
 * What a migration sees: the stored values, by their stored names, and nothing of the definition.
 *
 * A customer may skip any release, and must end with the same data. So a table that does not exist
 * is the same as an empty one, and no default is filled in. A table may be much larger than the
 * heap, so a row is kept only while the migration can still change it (see loans.js).
 */
import { types } from "node:util";
import { checkBody } from "./deferred.js";
import { TableType, UNKNOWN } from "./declarations.js";
import { checkName } from "./definition.js";
import { checkKeys, checkerOf } from "./foreign.js";
import { FIELD, bytesOf, fromBytes, rangeOf, splitRow, tablePrefix } from "./layout.js";
import { Loan, Loans, Place, isObject, itemsOf } from "./loans.js";
import { Names } from "./names.js";
import { checkKeySize, checkValueSize, encodeKey } from "./rows.js";
import { isTable } from "./schema.js";
import { Mismatch, at, findRoundedInteger, halfPair, hasHalfPair, rawMember } from "./values.js";
import { Unassignable, checkFunction, readStored, show } from "./values.js";
import { writeArguments, writeResult, writeStored } from "./values.js";

const WRITES_PER_RELEASE = 64; // so that replaced records take at most 64 MiB
const ARGUMENTS_KEPT =
    "was changed after its function had returned. Use update() to change arguments";

function checkStoredName(name, noun) {
    // Python allows more names than a definition does.
    if (typeof name !== "string" || !/^[\p{XID_Start}_]\p{XID_Continue}*$/u.test(name))
        throw new TypeError(`${show(name)} is not the stored name of a ${noun}`);
}

/* Fails even if there is nothing to convert, so that a test without data finds the mistake. */
function checkPlainFunction(run, method) {
    checkFunction(run, method);
    if (types.isAsyncFunction(run) || types.isGeneratorFunction(run))
        throw new TypeError(
            `the function for ${method}() is async or a generator, but a migration cannot wait. ` +
                "Make it a plain function",
        );
}

/* Finds a function that returns something by accident, as `(row) => (row.price *= 100)` does.
 * `given` is the Loan of its argument, as it was before the call. */
function checkResult(result, given, noun) {
    if (result === undefined)
        throw new TypeError(
            `the function for update() has returned nothing. It must return the ${noun}. To ` +
                `delete, use ${noun === "row" ? "deleteWhere" : "discard"}()`,
        );
    const { value } = given;
    if (result === value || !isObject(value)) return;
    const isAlike = isObject(result) && Array.isArray(result) === Array.isArray(value);
    if ((!isAlike || [...itemsOf(value)].includes(result)) && given.hasChanged())
        throw new TypeError(
            "the function for update() has changed its argument, but has returned " +
                `${show(result)}. Return the changed ${noun}, or compute the result without ` +
                "changing the argument",
        );
}

/* An iterator does nothing until it is consumed. */
export const isIterator = (value) => isObject(value) && typeof value.next === "function";

/* A promise or an iterator is truthy, so such a test would delete everything. */
function isTrue(result) {
    if (typeof result?.then === "function") result.then(undefined, () => {});
    else if (!isIterator(result)) return Boolean(result);
    throw new TypeError("the test has returned a promise or an iterator, but it cannot wait");
}

/* Reads and writes the JSON of one field or table, by the rules of the language that created it. */
class Codec {
    #check;
    #unchecked; // the part of the schema, until its keys have been checked

    constructor(field) {
        this.#check = field && checkerOf(field);
        this.#unchecked = field;
    }

    checkKeys(tableName) {
        if (this.#unchecked) checkKeys(this.#unchecked, tableName);
        this.#unchecked = undefined;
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
    schema; // from before the first migration
    /* The parts of the old schema that still describe the data, by their present names. */
    fields;
    tables;
    written; // the present names of the tables in which a row has been stored
    version; // of the running migration
    loans = new Loans((place, value, old) => this.#write(place, value, old));
    names = {
        table: new Names("table"),
        field: new Names("field"),
        function: new Names("function"),
    };
    #oldTables;
    #used; // the parts of the schema whose tables a migration has asked for
    isConvertingWork = false; // the core then points into a record, which must not be freed
    #codecs = new Map(); // by the part of the schema
    #writesN = 0;
    #blamed; // the last exception of a converter, and the record that it was given

    constructor(schema) {
        this.schema = schema;
        this.beginWith(schema.fields);
    }

    /* Takes these fields of a schema for those of the data, as it is now. */
    beginWith(described) {
        [this.fields, this.tables] = [new Map(), new Map()];
        for (const [name, field] of Object.entries(described))
            (isTable(field) ? this.tables : this.fields).set(name, field);
        this.names.field.noteStored(this.fields.keys());
        this.names.table.noteStored(this.tables.keys());
        this.#oldTables = new Map(this.tables);
        [this.written, this.#used] = [new Set(), new Set()];
    }

    noteUse(name) {
        this.#used.add(this.tables.get(name));
        const hasRows = () => this.store.count(...rangeOf(tablePrefix(name))) > 0;
        this.names.table.use(name, this.version, hasRows);
    }

    /* Yields each written table of the definition, with each old table from which its rows may have
     * been copied: the one that had its name, and those that a migration has used and given up. */
    *sources(ownTables) {
        const kept = new Set(ownTables.map((name) => this.tables.get(name)));
        for (const name of ownTables.filter((name) => this.written.has(name)))
            for (const [oldName, old] of this.#oldTables)
                if (oldName === name || (this.#used.has(old) && !kept.has(old))) yield [name, old];
    }

    #codecAt({ name, keyText }) {
        return this.codecOf((keyText === undefined ? this.fields : this.tables).get(name));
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

    /* The value of a record that has this text in the store. */
    read(place, stored) {
        const loan = this.loans.open.get(place.storeKey);
        if (loan && this.loans.lendAgain(loan)) return loan.value;
        const text = loan ? this.loans.retire(loan) : stored;
        const value = at(place, () => this.#codecAt(place).read(text));
        this.loans.lend(new Loan(place, value, text));
        return value;
    }

    assign(place, value, old) {
        const text = at(place, () => {
            this.loans.checkNotReused(place, value);
            return this.#write(place, value, old);
        });
        this.loans.lend(new Loan(place, value, text), true);
    }

    #write(place, value, old) {
        const { storeKey, name, keyText } = place;
        const text = this.#codecAt(place).write(value, old);
        if (text === old) return text;
        this.put(storeKey, keyText === undefined ? text : `${keyText}\n${text}`);
        if (keyText !== undefined) this.written.add(name);
        return text;
    }

    put(key, record) {
        checkKeySize(key);
        checkValueSize(record);
        this.store.put(key, record);
        this.#countWrite();
    }

    delete(key) {
        this.loans.end(key);
        this.store.delete(key);
        this.#countWrite();
    }

    #countWrite() {
        if (++this.#writesN < WRITES_PER_RELEASE || this.isConvertingWork) return;
        this.#writesN = 0;
        this.store.releaseReplaced();
    }
}

/* The methods of a Map that follow from has(), get(), set() and entries(). */
class StoredMap extends Unassignable {
    getOrInsert(key, value) {
        return this.getOrInsertComputed(key, () => value);
    }

    getOrInsertComputed(key, compute) {
        checkPlainFunction(compute, "getOrInsertComputed");
        if (!this.has(key)) this.set(key, compute(key));
        return this.get(key);
    }

    forEach(visit, thisArg = undefined) {
        checkPlainFunction(visit, "forEach");
        for (const [key, value] of this) visit.call(thisArg, value, key, this);
    }

    [Symbol.iterator]() {
        return this.entries();
    }

    get [Symbol.toStringTag]() {
        return this.constructor.name;
    }
}

class StoredFields extends StoredMap {
    #attempt;

    constructor(attempt) {
        super();
        this.#attempt = attempt;
    }

    /* Returns the Place, and the text if the field is stored. */
    #find(name) {
        checkStoredName(name, "field");
        const { store, names, version } = this.#attempt;
        const place = new Place(FIELD + bytesOf(name), name);
        const text = store.get(place.storeKey);
        names.field.use(name, version, () => text !== undefined);
        return [place, text];
    }

    has(name) {
        return this.#find(name)[1] !== undefined;
    }

    get(name) {
        const [place, text] = this.#find(name);
        return text === undefined ? undefined : this.#attempt.read(place, text);
    }

    set(name, value) {
        const [place, old] = this.#find(name);
        this.#attempt.assign(place, value, old);
        return this;
    }

    /* Also forgets the default, so that a later release may use the name for something else. */
    delete(name) {
        const [place, text] = this.#find(name);
        this.#attempt.delete(place.storeKey);
        this.#attempt.fields.delete(name);
        this.#attempt.names.field.declare(name);
        return text !== undefined;
    }

    *keys() {
        for (const [key] of this.#attempt.store.scan(...rangeOf(FIELD)))
            yield fromBytes(key.slice(FIELD.length));
    }

    *values() {
        for (const name of this.keys()) yield this.get(name);
    }

    *entries() {
        for (const name of this.keys()) yield [name, this.get(name)];
    }

    get size() {
        return this.#attempt.store.count(...rangeOf(FIELD));
    }

    clear() {
        for (const name of this.keys()) this.delete(name);
    }
}

class StoredTable extends StoredMap {
    #attempt;
    #name;
    #prefix;

    constructor(attempt, name) {
        super();
        checkStoredName(name, "table");
        attempt.noteUse(name);
        this.#attempt = attempt;
        this.#name = name;
        this.#prefix = tablePrefix(name);
    }

    get #codec() {
        return this.#attempt.codecOf(this.#attempt.tables.get(this.#name));
    }

    #keyOf(key) {
        this.#codec.checkKeys(this.#name);
        const storeKey = this.#prefix + encodeKey(key, this.#name);
        this.#attempt.loans.noteUseOfKey(key);
        return storeKey;
    }

    /* Returns the Place, and the JSON of the row. */
    #split(storeKey, record) {
        const [keyText, text] = splitRow(record);
        return [new Place(storeKey, this.#name, keyText), text];
    }

    #newPlace(storeKey, key) {
        const keyText = at(`a key of ${this.#name}`, () => this.#codec.write(key));
        return new Place(storeKey, this.#name, keyText);
    }

    *#scan() {
        for (const [storeKey, record] of this.#attempt.store.scan(...rangeOf(this.#prefix)))
            yield this.#split(storeKey, record);
    }

    #keyAt(place) {
        const key = at(place, () => this.#codec.read(place.keyText));
        this.#attempt.loans.lendKey(place, key);
        return key;
    }

    /* Remembers the row for the error message. */
    #visitAll(visit) {
        for (const [place, text] of this.#scan()) {
            try {
                visit(place, text);
            } catch (error) {
                this.#attempt.blame(error, String(place));
                throw error;
            }
        }
    }

    #assign(place, row, old) {
        if (row === undefined)
            throw new Mismatch("is undefined. To remove a row, delete it").at(place);
        this.#attempt.assign(place, row, old);
    }

    get size() {
        return this.#attempt.store.count(...rangeOf(this.#prefix));
    }

    has(key) {
        return this.#attempt.store.get(this.#keyOf(key)) !== undefined;
    }

    get(key) {
        const storeKey = this.#keyOf(key);
        const record = this.#attempt.store.get(storeKey);
        return record && this.#attempt.read(...this.#split(storeKey, record));
    }

    set(key, row) {
        const storeKey = this.#keyOf(key);
        const record = this.#attempt.store.get(storeKey);
        const [place, old] = record
            ? this.#split(storeKey, record)
            : [this.#newPlace(storeKey, key)];
        this.#assign(place, row, old);
        return this;
    }

    delete(key) {
        const existed = this.has(key);
        if (existed) this.#attempt.delete(this.#keyOf(key));
        return existed;
    }

    clear() {
        for (const [place] of this.#scan()) this.#attempt.delete(place.storeKey);
    }

    update(convert) {
        checkPlainFunction(convert, "update");
        const attempt = this.#attempt;
        this.#visitAll((place, stored) => {
            const loan = attempt.loans.open.get(place.storeKey);
            const text = loan ? attempt.loans.retire(loan) : stored;
            const given = new Loan(place, attempt.read(place, text), text);
            const row = convert(given.value, this.#keyAt(place));
            checkResult(row, given, "row");
            // `text` is out of date if the row has been written or deleted meanwhile.
            const record = attempt.store.get(place.storeKey);
            this.#assign(place, row, record && splitRow(record)[1]);
        });
    }

    deleteWhere(test) {
        checkPlainFunction(test, "deleteWhere");
        const attempt = this.#attempt;
        this.#visitAll((place, text) => {
            if (isTrue(test(attempt.read(place, text), this.#keyAt(place))))
                attempt.delete(place.storeKey);
        });
    }

    *keys() {
        for (const [place] of this.#scan()) yield this.#keyAt(place);
    }

    *#rows() {
        for (const [place, text] of this.#scan()) {
            yield [place, this.#attempt.read(place, text)];
            this.#attempt.loans.review(place.storeKey);
        }
    }

    *values() {
        for (const [, row] of this.#rows()) yield row;
    }

    *entries() {
        for (const [place, row] of this.#rows()) yield [this.#keyAt(place), row];
    }
}

/* The stored timers and tasks of one function. */
const UNCONVERTED = true;

class StoredWork extends Unassignable {
    #attempt;
    #name;

    constructor(attempt, name) {
        super();
        checkStoredName(name, "command or a task");
        this.#attempt = attempt;
        this.#name = name;
    }

    /* change(body, place) returns [name, body], or undefined to discard the item. A third element,
     * UNCONVERTED, says that the arguments still have their old meaning. */
    #convert(change) {
        const attempt = this.#attempt;
        if (attempt.isConvertingWork)
            throw new TypeError("stored work cannot be converted during another such conversion");
        attempt.isConvertingWork = true;
        let hasWork = false;
        try {
            attempt.store.migrateWork(this.#name, (id, body) => {
                const place = new Place("", `the call of ${this.#name} with the id ${id}`);
                hasWork = true;
                try {
                    return change(body, place);
                } catch (error) {
                    attempt.blame(error, place.name);
                    throw error;
                }
            });
        } finally {
            attempt.isConvertingWork = false;
        }
        attempt.names.function.use(this.#name, attempt.version, () => hasWork);
    }

    #argumentsOf(body) {
        const rounded = findRoundedInteger(body);
        if (rounded) throw new Mismatch(`would get a rounded value for ${rounded}`).at(this.#name);
        return JSON.parse(body).args ?? {};
    }

    /* Returns the body with these arguments. */
    #bodyWith(args, body, place) {
        const text = writeArguments(args);
        this.#attempt.loans.lend(new Loan(place, args, text, ARGUMENTS_KEPT, writeResult));
        if (text === writeArguments(this.#argumentsOf(body))) return body;
        const converted = `{"call":"${this.#name}","args":${text}}`;
        checkBody("call of", this.#name, converted);
        return converted;
    }

    update(convert) {
        checkPlainFunction(convert, "update");
        this.#convert((body, place) => {
            const old = this.#argumentsOf(body);
            const given = new Loan(place, old, writeResult(old), "", writeResult);
            const args = convert(old);
            checkResult(args, given, "arguments");
            return [this.#name, this.#bodyWith(args, body, place)];
        });
    }

    discard(test = undefined) {
        if (test === undefined) this.#attempt.names.function.declare(this.#name);
        else checkPlainFunction(test, "discard");
        this.#convert((body, place) => {
            const args = test && this.#argumentsOf(body);
            if (!test || isTrue(test(args))) return undefined;
            return [this.#name, this.#bodyWith(args, body, place), UNCONVERTED];
        });
    }

    rename(name) {
        checkName(name, "command or a task");
        this.#attempt.names.function.declare(this.#name, name);
        this.#convert((body) => {
            const optional = rawMember(body, "optional");
            const tail = optional ? `,"optional":${optional}` : "";
            const args = rawMember(body, "args") ?? "{}";
            return [name, `{"call":"${name}","args":${args}${tail}}`, UNCONVERTED];
        });
    }
}

/* The argument of a migration. */
export class StoredData extends Unassignable {
    #attempt;
    #fields;

    constructor(attempt) {
        super();
        this.#attempt = attempt;
        this.#fields = new StoredFields(attempt);
    }

    get fields() {
        return this.#fields;
    }

    set fields(_) {
        refuseAssignment(this, "fields");
    }

    table(name) {
        return new StoredTable(this.#attempt, name);
    }

    /* The encoding of a key follows from its value, so an empty table needs no record. */
    createTable(name) {
        this.#attempt.names.table.declare(name);
        return this.table(name);
    }

    dropTable(name) {
        this.table(name).clear();
        this.#attempt.tables.delete(name);
        this.#attempt.names.table.declare(name);
    }

    renameTable(from, to) {
        const attempt = this.#attempt;
        const [source, target] = [this.table(from), this.table(to)];
        attempt.names.table.declare(from, to);
        if (from === to || (source.size === 0 && target.size > 0)) return;
        if (target.size > 0)
            throw new TypeError(`${from} cannot be renamed to ${to}, because both have rows`);
        const [prefix, newPrefix] = [tablePrefix(from), tablePrefix(to)];
        attempt.loans.renameTable(from, to);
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
