// SPDX-License-Identifier: MIT
/*
 * Finds misspelt names in migrations. sdk/python/zmqnet/service/names.py has the same rules.
 *
 * A migration may use a name that neither the data nor the release has, because a customer may have
 * skipped the release that had it. Some migration then declares that name: it creates, renames or
 * drops the table. So the names are checked only after the last migration.
 *
 * A release may remove a field or a function without any migration. Such a name is therefore an
 * error only if it is also one typing error away from a name that exists.
 */
import { Mismatch } from "./values.js";

/** @import { Definition } from "./definition.js" */

/**
 * @typedef {object} Kind
 * @property {(definition: Definition) => Iterable<[string, string]>} own The names that the release
 *     has, each with its stored name.
 * @property {(name: string) => string} remedy How a migration declares a name.
 * @property {RegExp} declarations Finds such declarations in the source of a migration.
 */

const NEAR_MISS_CHARACTERS_MIN = 4; // shorter names are often similar on purpose

/* In the result of outline(), the calls that declare their literal arguments. */
const TABLE_CALLS = /\.(?:create|rename|drop)Table\("(\p{XIDC}+)"(?:,"(\p{XIDC}+)")?/gu;
const FIELD_CALLS = /\.fields\.delete\("(\p{XIDC}+)"/gu;
const WORK_CALLS = /\.work\("(\p{XIDC}+)"\)\.(?:discard\(\)|rename\((?:"(\p{XIDC}+)")?)/gu;

/** @type {Record<"table" | "field" | "function", Kind>} */
const KINDS = {
    table: {
        own: ({ tables }) => Array.from(tables, ([name, type]) => [name, type.storedName]),
        remedy: (name) => `data.createTable("${name}") or data.dropTable("${name}")`,
        declarations: TABLE_CALLS,
    },
    field: {
        own: ({ fields }) => fields,
        remedy: (name) => `data.fields.delete("${name}")`,
        declarations: FIELD_CALLS,
    },
    function: {
        own: ({ commands, tasks }) => [...commands.keys(), ...tasks.keys()].map((n) => [n, n]),
        remedy: (name) => `data.work("${name}").discard()`,
        declarations: WORK_CALLS,
    },
};

/* The names of one kind that the migrations of one attempt have used. */
export class Names {
    #kind;
    /** @type {Set<string>} */
    #stored = new Set(); // in the old data
    /** @type {Set<string>} */
    #declared = new Set();
    /** @type {Map<string, number>} */
    #absent = new Map(); // with the first migration that used each

    /** @param {keyof typeof KINDS} kind */
    constructor(kind) {
        this.#kind = kind;
    }

    /** @param {Iterable<string>} names */
    noteStored(names) {
        for (const name of names) this.#stored.add(name);
    }

    /**
     * Only the first use counts, because a write puts even a misspelt name into the data.
     * @param {string} name
     * @param {number} version
     * @param {() => boolean} isInData
     */
    use(name, version, isInData) {
        if (this.#stored.has(name) || this.#absent.has(name)) return;
        if (isInData()) this.#stored.add(name);
        else this.#absent.set(name, version);
    }

    /** @param {string[]} names */
    declare(...names) {
        for (const name of names) this.#declared.add(name);
    }

    /**
     * Throws Mismatch.
     * @param {Definition} definition
     */
    check(definition) {
        const kind = KINDS[this.#kind];
        const own = new Map(kind.own(definition));
        const existing = [...own.values(), ...this.#stored].sort();
        for (const [name, version] of this.#absent) {
            if (existing.includes(name) || this.#declared.has(name)) continue;
            if (isDeclaredInCode(kind, name, definition)) continue;
            const [nearest] = existing.toSorted((a, b) => distance(name, a) - distance(name, b));
            if (this.#kind !== "table" && !own.has(name) && !isNearMiss(name, nearest)) continue;
            const hint = nearest ? `Did you mean "${own.get(name) ?? nearest}"? ` : "";
            throw new Mismatch(
                `migration ${version} uses the ${this.#kind} "${name}", which neither the data ` +
                    `nor this release has. ${hint}If the name is right, call ` +
                    `${kind.remedy(name)} in a migration`,
            );
        }
    }
}

/**
 * Finds the calls that this attempt has not made, because their migration ran in an earlier
 * upgrade, or because they depend on a condition.
 * @param {Kind} kind
 * @param {string} name
 * @param {Definition} definition
 */
function isDeclaredInCode({ declarations }, name, { migrations }) {
    const calls = [...migrations.values()].flatMap((m) => [...outline(m).matchAll(declarations)]);
    return calls.some((call) => call.includes(name));
}

/**
 * The source of a function, without white space, and with one kind of quotes.
 * @param {Function} run
 */
const outline = (run) => String(run).replace(/\s/g, "").replace(/['`]/g, '"');

/** @param {string} name */
const isNearMiss = (name, other = "") =>
    Math.max(name.length, other.length) >= NEAR_MISS_CHARACTERS_MIN && distance(name, other) <= 1;

/**
 * The number of characters to insert, delete, replace or swap, apart from their case (the optimal
 * string alignment distance).
 * @param {string} first
 * @param {string} second
 */
function distance(first, second) {
    const [a, b] = [first.toLowerCase(), second.toLowerCase()];
    const rows = [Array.from({ length: b.length + 1 }, (_, j) => j)];
    for (let i = 1; i <= a.length; i++) {
        const row = (rows[i] = [i]);
        for (let j = 1; j <= b.length; j++) {
            const replaced = rows[i - 1][j - 1] + Number(a[i - 1] !== b[j - 1]);
            row[j] = Math.min(row[j - 1] + 1, rows[i - 1][j] + 1, replaced);
            if (i > 1 && j > 1 && a[i - 2] === b[j - 1] && a[i - 1] === b[j - 2])
                row[j] = Math.min(row[j], rows[i - 2][j - 2] + 1);
        }
    }
    return rows[a.length][b.length];
}
