// SPDX-License-Identifier: MIT
/* Checks all stored data against a definition, after its migrations or for a tool. */
import { printError } from "../errors.js";
import { Catalog } from "./catalog.js";
import { storedArguments } from "./deferred.js";
import { checkConstants } from "./foreign.js";
import { FIELD, TABLE, bytesOf, endOf, fromBytes } from "./layout.js";
import { rangeOf, splitRow, tablePrefix } from "./layout.js";
import { checkMigrated, declaredBy } from "./renames.js";
import { Rows, encodeKey } from "./rows.js";
import { checkDefaults, misfit, own, readSchema, rowFieldsOf, textOfSchema } from "./schema.js";
import { Mismatch, at, isPlainObject } from "./values.js";

export const storedFieldNames = (store) =>
    Array.from(store.scan(...rangeOf(FIELD)), ([key]) => fromBytes(key.slice(FIELD.length)));

/* Of the tables that have rows. A name has no bytes that a key part would escape. */
export function storedTableNames(store) {
    const names = [];
    for (let low = TABLE; ; low = endOf(tablePrefix(names.at(-1)))) {
        const [first] = store.scan(low, endOf(TABLE));
        if (!first) return names;
        names.push(fromBytes(first[0].slice(TABLE.length + 1, first[0].indexOf("\0"))));
    }
}

/* Yields a Mismatch for each row of a TableType that a command could not find or write. Calls
 * visit(row) with each other row, as it is stored. */
export function* invalidRows(store, catalog, type, visit = () => {}) {
    const rows = new Rows(type, { catalog }, false);
    for (const [storeKey, record] of store.scan(...rangeOf(type.prefix))) {
        const [keyText, text] = splitRow(record);
        try {
            at(`${type.name}[${keyText.slice(0, 100)}]`, () => {
                const key = catalog.read(type.storedName, keyText);
                if (type.prefix + encodeKey(key, type.name) !== storeKey)
                    throw new Mismatch(
                        "has a key that Python has encoded in another way, so this release " +
                            "would not find the row. In a migration, copy the rows to a new table",
                    );
                rows.checkStored(text);
                visit(catalog.read(type.storedName, text));
            });
        } catch (error) {
            if (!(error instanceof Mismatch)) throw error;
            yield error;
        }
    }
}

/* Yields a sentence for each timer and task whose arguments the definition does not accept. */
export function* invalidWork(items, definition) {
    for (const { id, kind, call: name, body } of items) {
        if (!definition.canRun(kind, name)) continue;
        try {
            storedArguments(definition, body);
        } catch (error) {
            yield `the ${kind} ${id} could not run: ${error.message}`;
        }
    }
}

function* itemsIn(store) {
    let page;
    do {
        page = store.ask({ admin: "list", state: "any", after: page?.after });
        yield* page.items;
    } while (page.after);
}

function checkKinds(definition, fieldNames, tableNames) {
    const tables = new Set(Array.from(definition.tables.values(), (type) => type.storedName));
    const fields = new Set(definition.fields.values());
    for (const name of fieldNames)
        if (tables.has(name) || (tableNames.includes(name) && !fields.has(name)))
            throw misfit(
                `${name} is a table, but an ordinary field with that name is still stored. In ` +
                    `the migration, call data.fields.delete("${name}")`,
            );
    for (const name of tableNames)
        if (fields.has(name))
            throw misfit(
                `${name} is an ordinary field, but a table with that name still has rows. In ` +
                    `the migration, call data.dropTable("${name}")`,
            );
}

/* Returns the table's new part of the schema. It keeps the fields that the definition lacks while
 * any row has them, so that a command preserves them when it replaces that row. */
function validateTable(store, catalog, type, old) {
    const declared = rowFieldsOf(type.described);
    const unseen = new Set(Object.keys(rowFieldsOf(old)).filter((n) => !own(declared, n)));
    const kept = [];
    const visit = (row) => {
        for (const name of isPlainObject(row) ? unseen : [])
            if (Object.hasOwn(row, name) && unseen.delete(name)) kept.push(name);
    };
    for (const error of invalidRows(store, catalog, type, visit)) throw error;
    return type.describedWith(kept.sort().map((name) => [name, rowFieldsOf(old)[name]]));
}

/* Throws unless the definition can use the migrated data. Returns the text of the new schema. */
export function validate(definition, attempt, checksRenames) {
    const { store } = attempt;
    const [fieldNames, tableNames] = [storedFieldNames(store), storedTableNames(store)];
    checkKinds(definition, fieldNames, tableNames);

    const isWanted = ([name], names) => names.includes(name) || own(definition.described, name);
    const old = Object.fromEntries([
        ...[...attempt.fields].filter((entry) => !tableNames.includes(entry[0])),
        ...[...attempt.tables].filter((e) => !fieldNames.includes(e[0]) && isWanted(e, tableNames)),
    ]);
    checkDefaults(store, old, definition);
    const ownTables = Array.from(definition.tables.values(), (type) => type.storedName);
    for (const [name, source] of attempt.sources(ownTables))
        checkDefaults(store, { [name]: source }, definition);

    const catalog = new Catalog({ fields: old });
    const fields = { ...definition.described };
    for (const [name, storedName] of definition.fields) {
        const text = store.get(FIELD + bytesOf(storedName));
        if (text !== undefined) at(name, () => catalog.read(storedName, text));
    }
    for (const type of definition.tables.values())
        fields[type.storedName] = validateTable(store, catalog, type, own(old, type.storedName));
    for (const problem of invalidWork(itemsIn(store), definition)) throw misfit(problem);
    if (checksRenames) {
        const remains = [
            ...fieldNames.map((name) => [name, attempt.describe(name)]),
            ...tableNames.map((name) => [name, attempt.describe(name, true)]),
        ];
        checkMigrated(store, definition, attempt.schema, Object.fromEntries(remains));
    }

    // Data that the definition lacks stays in exports, and its name cannot get another meaning.
    for (const name of fieldNames) if (!own(fields, name)) fields[name] = attempt.describe(name);
    for (const name of tableNames.filter((name) => !own(fields, name))) {
        if (!definition.removed.includes(name))
            printError(
                `after the migration, the table ${name} has rows, but ${definition.name} does ` +
                    "not have that table. If that is not intended, check the names of the " +
                    "tables in the migration",
            );
        fields[name] = attempt.describe(name, true);
    }
    checkConstants(fields);
    // An unfinished import cannot continue, because the rest of its file has the old version.
    const unfinished = readSchema(store)?.import;
    const [{ version }, declared] = [definition, declaredBy(definition)];
    return textOfSchema({
        version,
        fields,
        declared,
        import: unfinished && { ...unfinished, id: "" },
    });
}
