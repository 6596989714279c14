// SPDX-License-Identifier: MIT
/* The stored schema, and whether a definition fits it. The service core stores the schema. */
import { STATUS, errorOf } from "../errors.js";
import { checkKeys } from "./foreign.js";
import { FIELD, SCHEMA, bytesOf, rangeOf, splitRow, tablePrefix } from "./layout.js";
import { canonicalJson, isPlainObject, stepOf } from "./values.js";

export const FORMAT = 1;
export const IMPORTING =
    "an import has not finished, so the service takes no calls. If the import was interrupted, " +
    "run it again";

/* Null before the first release has been accepted. */
export const readSchema = (store) => JSON.parse(store.get(SCHEMA) ?? "null");

/* Leaves out the further members that a schema of 0.4.0 has. */
export const textOfSchema = ({ version, fields, declared, import: unfinished }) =>
    JSON.stringify({ format: FORMAT, version, fields, declared, import: unfinished });

/* For names that the program has chosen, such as "constructor". */
export const own = (object, name) => (Object.hasOwn(object, name) ? object[name] : undefined);

export const isTable = (field) => field.type[0].kind === "table";

/* The declared fields of the rows of a table. */
export const rowFieldsOf = (field) =>
    field?.type[0].item?.find((branch) => branch.fields)?.fields ?? {};

export const defaultTextOf = (field) => JSON.stringify(field?.default);

export const isSame = (one, other) => canonicalJson(one ?? null) === canonicalJson(other);
export const misfit = (text) => errorOf(STATUS.ECONFIG, text);
export const nounOf = (field) => (isTable(field) ? "a table" : "an ordinary field");

/* Between two migrations, the stored schema only grows. */
function mergeFields(stored, fields, path) {
    const merge = ([name, field]) => {
        const known = own(stored, name);
        if (!known) return [name, field];
        if (isTable(known) !== isTable(field))
            throw misfit(
                `${path}.${name} is stored as ${nounOf(known)}, but this release has ` +
                    `${nounOf(field)}. Convert the data in a migration`,
            );
        if (!isTable(field)) return [name, known.optional ? known : { ...field, ...known }];
        checkKeys(known, `${path}.${name}`);
        const [before] = known.type;
        const [row, ...others] = before.item;
        const merged = mergeFields(row.fields ?? {}, rowFieldsOf(field), `${path}.${name}[]`);
        const item = row.fields ? [{ ...row, fields: merged }, ...others] : before.item;
        return [name, { ...known, type: [{ ...before, item }] }];
    };
    return { ...stored, ...Object.fromEntries(Object.entries(fields).map(merge)) };
}

export function checkFormat(name, schema) {
    if (schema.format !== FORMAT)
        throw misfit(`the data of ${name} was written by a later zmqnet. Upgrade this package`);
}

/* The stored fields, with those that the definition adds. The data must have the definition's
 * version. Throws if the definition would misread the data, except because of a changed default. */
export function merge({ name, described, removed = [] }, schema) {
    checkFormat(name, schema);
    const stored = Object.keys(schema.fields);
    const isKnown = (field) => Object.hasOwn(described, field) || removed.includes(field);
    if (stored.length > 0 && !stored.some(isKnown))
        throw misfit(
            `${name} shares no field with the stored data, which has ${stored.join(", ")}. ` +
                "If this is another service, give it its own name or data directory. If you have " +
                "renamed the fields, keep their stored names with `storedAs`",
        );
    return mergeFields(schema.fields, described, name);
}

/* ---- the value of an absent field never changes ---- */

/* A field that Python requires is never absent, so it has no such value. */
function absentValueOf(field) {
    if (Object.hasOwn(field, "default")) return canonicalJson(field.default);
    return field.optional ? "undefined" : undefined;
}

/* Yields { table, name, before, after } for each default that differs between two sets of fields.
 * An ordinary field has no `table`. */
export function* changedDefaults(oldFields, newFields, table = undefined) {
    for (const [name, field] of Object.entries(newFields)) {
        const known = own(oldFields, name);
        if (!known || isTable(known) !== isTable(field)) continue;
        const [before, after] = [known, field].map(absentValueOf);
        if (isTable(field)) yield* changedDefaults(rowFieldsOf(known), rowFieldsOf(field), name);
        else if (before !== undefined && before !== after) yield { table, name, before, after };
    }
}

/* Returns the name of a record in which the field is absent, if there is one. */
export function findAbsent(store, { table, name }) {
    if (!table) return store.get(FIELD + bytesOf(name)) === undefined ? name : undefined;
    for (const [, record] of store.scan(...rangeOf(tablePrefix(table)))) {
        const [key, text] = splitRow(record);
        const row = JSON.parse(text);
        if (isPlainObject(row) && !Object.hasOwn(row, name))
            return `${table}[${key.slice(0, 100)}]`;
    }
    return undefined;
}

export const pathOf = ({ table, name }) => (table ? `${table}[]${stepOf(name)}` : name);

/* Returns the changes that are harmless, because no record lacks the field. */
export function checkDefaults(store, storedFields, { name, described }) {
    const changes = [...changedDefaults(storedFields, described)];
    for (const change of changes) {
        const record = findAbsent(store, change);
        if (!record) continue;
        const [before, after] = [change.before, change.after].map((text) => text.slice(0, 80));
        const fact = change.table ? "lacks the field" : "has never been written";
        throw misfit(
            `the default of ${name}.${pathOf(change)} has changed from ${before} to ${after}. ` +
                `${record} ${fact}, so its value would change too. Keep the old default, or ` +
                "store the value in a migration",
        );
    }
    return changes;
}
