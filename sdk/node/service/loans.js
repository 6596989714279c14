// SPDX-License-Identifier: MIT
/*
 * The values that a migration may still change in place.
 *
 * Each object that a migration reads or stores is a loan. An open loan is written back if it has
 * changed. A closed loan can no longer be stored, so a change of it fails the migration.
 *
 * A command keeps its changed rows until its end, but a migration may change millions. So the loans
 * are written back whenever they exceed a budget, and those that the migration cannot reach any
 * more are forgotten. The next read of such a record decodes a new object. That must not change the
 * result, so a loan that shares an object with another loan is never handed out a second time
 * either.
 */
import { types } from "node:util";
import { tablePrefix } from "./layout.js";
import { budgetBytes, keepTied } from "./reachable.js";
import { Mismatch, isPlainObject, readStored, writeStored } from "./values.js";

/** @typedef {any} Value Whatever a program stores, so only checks at run time can narrow it. */

const LOAN_OVERHEAD_BYTES = 800; // roughly the objects of a small row
const SHARERS_MAX = 16; // the loans that one object may keep in memory
const INVALID_MAX = 1000; // the loans that are kept because the migration may still correct them

const OUTDATED =
    "was changed through an outdated value, because the record has been read again since. Change " +
    "the value from the latest read";
const EARLIER = "was changed through a value from an earlier migration. Read the record again";
const CROWDED =
    "has an object that is part of many records, and that was changed afterwards. Give each " +
    "record a copy of its own, with structuredClone()";
const KEY_CHANGED =
    "was changed, but that does not move the row. Delete the row, and set it under the new key";

/** @param {unknown} value */
export const isObject = (value) => typeof value === "object" && value !== null;

/**
 * @param {object} object
 * @returns {Iterable<Value>}
 */
export function itemsOf(object) {
    if (Array.isArray(object)) return object;
    return isPlainObject(object) || !types.isMap(object) ? Object.values(object) : object.values();
}

/**
 * Calls visit(object, loan) with each object through which `value` can be changed, including
 * itself. It skips the contents of an object for which that call returns false.
 * @param {object} value
 * @param {Loan} loan
 * @param {(part: object, loan: Loan) => unknown} visit
 */
function visitParts(value, loan, visit) {
    if (!visit(value, loan) || ArrayBuffer.isView(value)) return;
    for (const item of itemsOf(value)) if (isObject(item)) visitParts(item, loan, visit);
}

/* Where a value is stored. `name` is that of the table or the field. Only a row has a `keyText`. */
export class Place {
    /**
     * @param {string} storeKey
     * @param {string} name
     * @param {string} [keyText]
     */
    constructor(storeKey, name, keyText = undefined) {
        this.storeKey = storeKey;
        this.name = name;
        this.keyText = keyText;
    }

    toString() {
        const { name, keyText } = this;
        return keyText === undefined ? name : `${name}[${keyText.slice(0, 100)}]`;
    }
}

export class Loan {
    isShared = false; // another loan has one of its objects
    hasEnded = false; // the record was replaced or deleted, so a change has no effect

    /**
     * `text` is the JSON that is stored. `whyClosed` is the error for a change.
     * @param {Place} place
     * @param {Value} value
     * @param {string} text
     */
    constructor(place, value, text, whyClosed = "", encode = writeStored) {
        this.place = place;
        this.value = value;
        this.text = text;
        this.whyClosed = whyClosed;
        this.encode = encode;
    }

    /* An estimate of its memory. */
    get sizeBytes() {
        return LOAN_OVERHEAD_BYTES + 2 * this.text.length;
    }

    /* Python writes some values in another way, so another text does not prove a change. */
    hasChanged() {
        const text = this.encode(this.value);
        return text !== this.text && text !== this.encode(readStored(this.text));
    }
}

/* Of all migrations of one attempt. */
export class Loans {
    /** @type {Map<string, Loan>} */
    open = new Map(); // by the key in the store
    /** @type {Loan[]} */
    #closed = [];
    /** @type {Map<object, Loan>} */
    #assigned = new Map(); // by its value, unless that is read again
    /** @type {Map<object, Loan>} */
    #keys = new Map(); // the loan of each key that is an object
    /** @type {Map<object, Loan>} */
    #owners = new Map(); // for each object, the last loan in which it was seen
    /** @type {Loan[]} */
    #unseen = []; // the loans that `#owners` does not yet include
    #bytesUntilRelease = budgetBytes(false);
    #write;

    /**
     * `write` stores a value, and returns its text.
     * @param {(place: Place, value: Value, oldText: string) => string} write
     */
    constructor(write) {
        this.#write = write;
    }

    /**
     * An open loan replaces the previous loan of its record.
     * @param {Loan} loan
     */
    lend(loan, isAssigned = false) {
        if (!loan.whyClosed) this.end(loan.place.storeKey);
        if (!isObject(loan.value)) return;
        if (this.#bytesUntilRelease < 0) this.#release();
        this.#bytesUntilRelease -= loan.sizeBytes;
        this.#keep(loan);
        if (isAssigned) this.#assigned.set(loan.value, loan);
    }

    /**
     * Returns false if the value of this open loan must not be handed out again.
     * @param {Loan} loan
     */
    lendAgain(loan) {
        for (const one of this.#unseen.splice(0)) if (!one.hasEnded) this.#noteParts(one);
        this.#assigned.delete(loan.value);
        return !loan.isShared;
    }

    /**
     * @param {Place & { keyText: string }} place
     * @param {unknown} key
     */
    lendKey({ name, keyText }, key) {
        if (!isObject(key)) return;
        this.lend(
            new Loan(new Place("", `the key of ${name}`, keyText), key, keyText, KEY_CHANGED),
        );
    }

    /**
     * A migration may change a key that it has read, in order to address another row.
     * @param {Value} key
     */
    noteUseOfKey(key) {
        const loan = this.#keys.get(key);
        if (loan) loan.text = writeStored(key);
    }

    /** @param {string} storeKey */
    end(storeKey) {
        const loan = this.open.get(storeKey);
        if (!loan) return;
        loan.hasEnded = true;
        this.open.delete(storeKey);
        if (loan !== this.#unseen.at(-1)) return;
        // A loop usually replaces the row that it has just read, which then needs no memory.
        this.#unseen.pop();
        this.#assigned.delete(loan.value);
        if (!this.#owners.has(loan.value)) this.#bytesUntilRelease += loan.sizeBytes;
    }

    /**
     * Closes an open loan, so that its record can be lent again. Returns the stored JSON.
     * @param {Loan} loan
     */
    retire(loan) {
        this.#writeBack(loan);
        loan.whyClosed = OUTDATED;
        this.open.delete(loan.place.storeKey);
        this.#closed.push(loan);
        return loan.text;
    }

    /* At the end of a migration. A customer may run the next migration in another process, so that
     * migration must not change the data through the values of this one. */
    closeAll() {
        const loans = [...this.open.values(), ...this.#closed];
        for (const loan of loans) {
            this.#writeBack(loan);
            loan.whyClosed = EARLIER;
        }
        this.#closed = loans;
        this.open.clear();
    }

    /**
     * @param {string} from
     * @param {string} to
     */
    renameTable(from, to) {
        const [prefix, newPrefix] = [tablePrefix(from), tablePrefix(to)];
        for (const [key, loan] of [...this.open].filter(([key]) => key.startsWith(prefix))) {
            loan.place = new Place(newPrefix + key.slice(prefix.length), to, loan.place.keyText);
            this.open.delete(key);
            this.open.set(loan.place.storeKey, loan);
        }
    }

    /**
     * Throws Mismatch if one object is filled and stored again and again, because all of those
     * records would end with its last contents.
     * @param {Place} place
     * @param {Value} value
     */
    checkNotReused(place, value) {
        const loan = this.#assigned.get(value);
        if (!loan || loan.hasEnded || loan.whyClosed) return;
        if (loan.place.storeKey !== place.storeKey && loan.hasChanged())
            throw new Mismatch(
                `is the same object as ${loan.place}, and has been changed since it was stored ` +
                    "there. Store a new object in each record",
            );
    }

    /**
     * After the migration may have put the objects of another loan into this record.
     * @param {string} storeKey
     */
    review(storeKey) {
        const loan = this.open.get(storeKey);
        if (!loan || loan === this.#unseen.at(-1)) return;
        this.#unseen.push(loan);
        this.#bytesUntilRelease -= LOAN_OVERHEAD_BYTES;
    }

    /** @param {Loan} loan */
    #keep(loan) {
        if (loan.whyClosed) this.#closed.push(loan);
        else this.open.set(loan.place.storeKey, loan);
        if (loan.whyClosed === KEY_CHANGED) this.#keys.set(loan.value, loan);
        this.#unseen.push(loan);
    }

    /** @param {Loan} loan */
    #noteParts(loan) {
        const seen = new Set(); // the value may have a cycle
        visitParts(loan.value, loan, (part) => {
            if (seen.has(part)) return false;
            const other = this.#owners.get(part) ?? loan;
            if (other !== loan && (other.isShared || !other.hasEnded))
                loan.isShared = other.isShared = true;
            this.#owners.set(part, loan);
            return seen.add(part);
        });
    }

    /** @param {Loan} loan */
    #writeBack(loan) {
        try {
            if (!loan.hasChanged()) return;
            if (loan.whyClosed) throw new Mismatch(loan.whyClosed);
            loan.text = this.#write(loan.place, loan.value, loan.text);
        } catch (error) {
            throw error instanceof Mismatch ? error.at(String(loan.place)) : error;
        }
    }

    #release() {
        const { loans, invalid, ties } = this.#takeAll();
        keepTied(loans, ties);
        for (const loan of [...invalid, ...loans]) this.#keep(loan);
        this.#bytesUntilRelease = budgetBytes(true);
    }

    /* In a function of its own, so that no variable refers to a loan during the collection. */
    #takeAll() {
        /** @type {[Loan[], Loan[]]} */
        const [loans, invalid] = [[], []];
        for (const loan of [...this.#closed, ...this.open.values()]) {
            try {
                this.#writeBack(loan);
                loans.push(loan);
            } catch (error) {
                if (!(error instanceof Mismatch) || invalid.push(loan) > INVALID_MAX) throw error;
            }
        }
        this.open.clear();
        this.#closed = [];
        this.#unseen = [];
        for (const known of [this.#assigned, this.#keys, this.#owners]) known.clear();
        return { loans, invalid, ties: tie(loans) };
    }
}

/**
 * Returns a WeakMap through which each object keeps its loans alive. It may add loans.
 * @param {Loan[]} loans
 */
function tie(loans) {
    const ties = new WeakMap();
    /** @type {object[]} */
    const crowded = [];
    /** @type {(part: object, loan: Loan) => boolean} */
    const tieTo = (part, loan) => {
        const sharers = ties.get(part);
        if (sharers?.at(-1) === loan) return false;
        if (!sharers) ties.set(part, [loan]);
        else if (sharers.push(loan) === SHARERS_MAX + 1) crowded.push(part);
        // The migration may have made another view of the same bytes.
        if (Buffer.isBuffer(part) && part.length === part.buffer.byteLength)
            ties.set(part.buffer, part);
        return true;
    };
    for (const loan of loans) visitParts(loan.value, loan, tieTo);
    // Such as a constant that each row gets. One loan takes the place of them all.
    for (const part of crowded) {
        const [{ place, encode }] = ties.get(part);
        loans.push(new Loan(place, part, encode(part), CROWDED, encode));
        ties.set(part, loans.at(-1));
    }
    return ties;
}
