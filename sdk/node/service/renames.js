// SPDX-License-Identifier: MIT
/*
 * Refuses a rename that a release does not declare, because the new name would start empty.
 *
 * Such a release has a name that is new to the store. In the same table's `defaults`, or in the
 * state itself, it omits a name that has data and that the last accepted release declares. The
 * schema lists the names of that release as `declared`. A rollback has no new name, so it is never
 * refused.
 */
import { FIELD, bytesOf, rangeOf, tablePrefix } from "./layout.js";
import { isTable, misfit, own, pathOf, rowFieldsOf } from "./schema.js";

/** @import { Definition } from "./definition.js" */
/** @import { Store } from "./store.js" */

/** @typedef {Record<string, { type: { kind: string }[] }>} Fields A part of a schema. */
/** @typedef {Record<string, string[]>} Declared The names in each place: see placeOf(). */
/** @typedef {{ fields: Fields, declared?: Declared }} Schema */
/** @typedef {[string, Fields[string]]} Entry A field with its name. */
/** @typedef {[name: string, member: string | null, refusal: string]} Suspect */

/**
 * @param {Fields} one
 * @param {Fields} other
 */
const onlyIn = (one, other) => Object.keys(one).filter((name) => !own(other, name));

/**
 * The key of a table's rows in `declared`. That of the state itself is "".
 * @param {string} [table]
 */
const placeOf = (table) => (table ? `${table}[]` : "");

/**
 * @param {Declared} declared
 * @param {string | undefined} table
 * @param {string} name
 */
const isDeclared = (declared, table, name) => own(declared, placeOf(table))?.includes(name);

/**
 * @param {Definition} definition
 * @returns {Declared}
 */
export function declaredBy({ described }) {
    const places = Object.entries(described).map(([n, field]) => [placeOf(n), rowFieldsOf(field)]);
    const entries = [[placeOf(), described], ...places].map(([p, f]) => [p, Object.keys(f).sort()]);
    return Object.fromEntries(entries.filter(([, names]) => names.length > 0));
}

/**
 * Whether an ordinary field or a table has data, or else a `member` of the objects in it. A member
 * counts at any depth, so that no record needs parsing. The text of a key cannot occur inside of a
 * string, where its quotes would be escaped.
 * @param {Store} store
 * @param {string} name
 * @param {string | null} [member]
 */
export function hasData(store, name, member = undefined) {
    const key = typeof member === "string" ? `${JSON.stringify(member)}:` : "";
    if (store.get(FIELD + bytesOf(name))?.includes(key)) return true;
    for (const [, record] of store.scan(...rangeOf(tablePrefix(name))))
        if (record.includes(key)) return true;
    return false;
}

/**
 * Yields each omitted name that the definition would hide if it has data. `stored` are the stored
 * fields of the state, or of the rows of `table`.
 * @param {Definition} definition
 * @param {string | undefined} table
 * @param {Fields} stored
 * @param {Entry[]} omitted
 * @returns {Generator<Suspect>}
 */
function* suspectsIn(definition, table, stored, omitted) {
    const fields = table ? rowFieldsOf(definition.described[table]) : definition.described;
    const added = onlyIn(fields, stored);
    for (const [name, field] of added.length > 0 ? omitted : []) {
        // A table need not list the fields of rows that Python has declared.
        if (table && field.type[0].kind !== "unknown") continue;
        if (own(fields, name) || definition.removed.includes(pathOf({ table, name }))) continue;
        const to = added.find((other) => isTable(fields[other]) === isTable(field)) ?? added[0];
        const refusal = explain(definition.name, table, name, to, isTable(field));
        yield table ? [table, name, refusal] : [name, null, refusal];
    }
}

/**
 * For data of the definition's version. Without `declared`, which 0.5.0 has not stored, each
 * omission may be years old. It is then a suspect, but no reason for a refusal.
 * @param {Definition} definition
 * @param {Schema} schema
 */
export function suspectsOf(definition, { fields, declared }) {
    /** @type {(table: string | undefined, stored: Fields) => Suspect[]} */
    const inPlace = (table, stored) => {
        /** @param {Entry} entry */
        const wasDeclared = ([name]) => !declared || isDeclared(declared, table, name);
        const candidates = Object.entries(stored).filter(wasDeclared);
        return [...suspectsIn(definition, table, stored, candidates)];
    };
    const tables = Array.from(definition.tables.values(), (type) => type.storedName);
    return [
        ...inPlace(undefined, fields),
        ...tables.flatMap((table) => inPlace(table, rowFieldsOf(own(fields, table)))),
    ];
}

/**
 * @param {Store} store
 * @param {Suspect[]} suspects
 */
export const findRefusal = (store, suspects) =>
    suspects.find(([name, member]) => hasData(store, name, member))?.[2];

/**
 * Throws if the definition would hide migrated data. `schema` is from before the migrations, and
 * `remains` describes the fields and tables that have data afterwards. A name that the migrations
 * have created counts as declared, because it may be misspelt. A table that they have filled is not
 * new. A field that they have set is, because its value may only be the fallback for a misspelt
 * source.
 * @param {Store} store
 * @param {Definition} definition
 * @param {Schema} schema
 * @param {Fields} remains
 */
export function checkMigrated(store, definition, { fields, declared = {} }, remains) {
    /** @param {Entry} entry */
    const counts = ([name]) => !own(fields, name) || isDeclared(declared, undefined, name);
    const candidates = Object.entries(remains).filter(counts);
    const filled = Object.fromEntries(Object.entries(remains).filter(([, one]) => isTable(one)));
    const suspects = [...suspectsIn(definition, undefined, { ...fields, ...filled }, candidates)];
    for (const { storedName: table } of definition.tables.values()) {
        // A renamed table keeps its description.
        const oldName = Object.keys(fields).find((name) => fields[name] === own(remains, table));
        const stored = rowFieldsOf(own(remains, table));
        const listed = Object.entries(stored).filter(([n]) => isDeclared(declared, oldName, n));
        if (oldName) suspects.push(...suspectsIn(definition, table, stored, listed));
    }
    const refusal = findRefusal(store, suspects);
    if (refusal) throw misfit(`after the migration, ${refusal}`);
}

/**
 * @param {string} service
 * @param {string | undefined} table
 * @param {string} from
 * @param {string} to
 * @param {boolean} isOfTable
 */
function explain(service, table, from, to, isOfTable) {
    const [fromPath, toPath] = [from, to].map((name) => pathOf({ table, name }));
    let move = `data.renameTable("${from}", "${to}")`;
    if (table) move = `if ("${from}" in row) row.${to} = row.${from}; delete row.${from}`;
    else if (!isOfTable)
        move =
            `if (data.fields.has("${from}")) data.fields.set("${to}", ` +
            `data.fields.get("${from}")); data.fields.delete("${from}")`;
    return (
        `${service}.${toPath} is new, and this release lacks ${service}.${fromPath}, which has ` +
        "data. That looks like a rename, which would hide the data. Keep the stored name with " +
        `\`storedAs: { ${to}: "${from}" }\` in ${table ? "table()" : "service()"}, or move the ` +
        `data in a migration with \`${move}\`. If you have removed ${from} on purpose, add ` +
        `\`removed: [${JSON.stringify(fromPath)}]\` to service()` +
        (table ? `. If the rows still have ${from}, keep it in \`defaults\`` : "")
    );
}
