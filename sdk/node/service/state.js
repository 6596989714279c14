// SPDX-License-Identifier: MIT
/* `this` of a command or a query, and its commit. */
import { printError } from "../errors.js";
import { FIELD, bytesOf } from "./layout.js";
import { Rows, checkValueSize } from "./rows.js";
import { defaultTextOf } from "./schema.js";
import { ENDED } from "./store.js";
import { Index, Table } from "./tables.js";
import { checkMoved, checkTypes, elementsOf } from "./types.js";
import { at, atStored, readStored, writeStored } from "./values.js";

const LARGE_FIELD_BYTES = 16 << 10;
const CALL = Symbol("the call behind `this`");

/* `this` is a proxy, which reads each field from the store on first use. */
const HANDLER = {
    get: (target, name) => target[CALL].get(name),
    set: (target, name, value) => target[CALL].set(name, value),
    has: (target, name) => target[CALL].definition.names.includes(name),
    ownKeys: (target) => target[CALL].definition.names,
    getOwnPropertyDescriptor(target, name) {
        if (!this.has(target, name)) return undefined;
        return { get: () => target[CALL].get(name), enumerable: true, configurable: true };
    },
    defineProperty: (target, name, { value }) => target[CALL].set(name, value),
    deleteProperty(_target, name) {
        throw new TypeError(`the field ${String(name)} cannot be deleted. Set it to null`);
    },
};

/* One run of a command or a query. */
export class Call {
    /* The objects that were read as rows. */
    decoded = new WeakSet();
    /* Once such an object has been deleted or replaced: a WeakMap from each of those to a function
     * that decodes it as it was stored. */
    displaced;
    /* Checked at the commit, so that a command can swap the values of two rows. */
    uniqueChecks = new Map();
    #isWritable;
    #isRunning = true;
    #fields = new Map(); // by name: { value, stored, elements }, the last two if it was read
    #tables = new Map(); // Rows, by name

    constructor(definition, store, catalog, isWritable) {
        this.definition = definition;
        this.store = store;
        this.catalog = catalog;
        this.#isWritable = isWritable;
        this.state = new Proxy({ [CALL]: this }, HANDLER);
    }

    end() {
        this.#isRunning = false;
    }

    checkRunning() {
        if (!this.#isRunning) throw new Error(ENDED);
    }

    get(name) {
        this.checkRunning();
        const { fields, tables, indexes } = this.definition;
        if (tables.has(name)) return new Table(this.#rowsOf(tables.get(name)));
        if (indexes.has(name))
            return new Index(this.#rowsOf(indexes.get(name).table), indexes.get(name));
        if (!fields.has(name)) return undefined;
        if (!this.#fields.has(name)) {
            const stored = this.#storedText(fields.get(name));
            const value = atStored(`the stored ${name}`, () =>
                this.catalog.read(fields.get(name), stored),
            );
            const elements = this.#isWritable ? elementsOf(value, stored) : undefined;
            this.#fields.set(name, { value, stored, elements });
        }
        return this.#fields.get(name).value;
    }

    set(name, value) {
        this.checkRunning();
        const { fields, names } = this.definition;
        if (!this.#isWritable)
            throw new TypeError(
                `a query cannot assign to ${String(name)}. Only a command can change the state`,
            );
        if (!names.includes(name))
            throw new TypeError(
                `${String(name)} is not a field of the state, so it would not be stored`,
            );
        if (!fields.has(name))
            throw new TypeError(`${name} cannot be replaced. Use clear() and set() of the table`);
        this.#fields.set(name, { ...this.#fields.get(name), value });
        return true;
    }

    #storedText(storedName) {
        const text = this.store.get(FIELD + bytesOf(storedName));
        return text ?? defaultTextOf(this.definition.described[storedName]);
    }

    #rowsOf(type) {
        if (!this.#tables.has(type.name))
            this.#tables.set(type.name, new Rows(type, this, this.#isWritable));
        return this.#tables.get(type.name);
    }

    /* Writes what has changed. Throws Mismatch, or Refused for a unique index. `warnedBytes` has
     * the size at which each field was last reported. */
    commit(warnedBytes) {
        for (const [name, { value, stored, elements }] of this.#fields) {
            const text = at(name, () => writeStored(value));
            if (text === stored) continue;
            const storedName = this.definition.fields.get(name);
            // Python writes some values in another way, such as 1.0. Reading must not change them.
            const isFromPython = stored !== undefined && this.catalog.isFromPython(storedName);
            if (isFromPython && text === writeStored(readStored(stored))) continue;
            at(name, () => {
                this.catalog.checkWrite(storedName, text, stored);
                checkValueSize(text);
                const oldText = stored ?? this.#storedText(storedName);
                checkTypes(this.catalog.readIfPossible(storedName, oldText), value, elements);
                checkMoved(value, this.displaced);
            });
            if (text.length > Math.max(LARGE_FIELD_BYTES, 2 * (warnedBytes.get(name) ?? 0))) {
                warnedBytes.set(name, text.length);
                this.#warnOfSize(name, text.length);
            }
            this.store.put(FIELD + bytesOf(storedName), text);
        }
        for (const rows of this.#tables.values()) rows.commit();
        for (const [key, { index, values }] of this.uniqueChecks)
            index.maintain(this.store, "", () => index.checkUnique(this.store, key, values));
    }

    #warnOfSize(name, size) {
        printError(
            `${this.definition.name}.${name} has grown to ${size >> 10} KiB. It is one record, ` +
                "so each call that uses it reads all of it, and each change rewrites all of it. " +
                "Commands will fail when it reaches 1 MiB. Move its items to a table(), as the " +
                "guide on changing a service shows",
        );
    }
}
