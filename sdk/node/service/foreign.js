// SPDX-License-Identifier: MIT
/*
 * The fields that a release in Python has created.
 *
 * Some JSON means one thing in Python and another in Node.js. A field keeps the meaning of the
 * language that created it, so Node.js neither reads nor writes such JSON in a field from Python.
 * The package for Python has the opposite rules.
 */
import { STATUS, errorOf } from "../errors.js";
import { Mismatch, TAG, findInexactInteger, roundedInteger, show } from "./values.js";

/* The JSON of such a key is a string, or can be one, but Python does not sort it as a string. */
const PARSED_KINDS = ["number", "bytes", "decimal", "date-time", "time", "duration"];

const isFromPython = ({ type: [branch], origin }) =>
    origin !== "node" && (branch.key?.[0] ?? branch).kind !== "unknown";

/* Every value in parsed JSON, including the whole. */
function* walk(json) {
    for (const pending = [json]; pending.length > 0;) {
        const item = pending.pop();
        yield item;
        if (typeof item === "object" && item !== null)
            for (const inner of Object.values(item)) pending.push(inner);
    }
}

const find = (json, isWanted) => Array.from(walk(json)).find(isWanted);
const hasKind = (type, kinds) => Boolean(find(type, (item) => kinds.includes(item?.kind)));
const mayHaveIntegers = (type) => hasKind(type, ["integer", "flags", "enum", "any", "custom"]);
const mayHaveDicts = (type) => hasKind(type, ["map", "any", "custom"]);

function isTagged(json) {
    const keys = typeof json === "object" && json !== null ? Object.keys(json) : [];
    return keys.length === 1 && TAG.test(keys[0]);
}

function checkNoTags(json) {
    const tagged = find(json, isTagged);
    if (tagged)
        throw new Mismatch(
            `has ${show(tagged)}, which is a dict in Python but a tagged value in Node.js. Use ` +
                "plain JSON with other names, or a field that Node.js has created",
        );
}

/* For a field of the stored schema, returns a function that checks the JSON text of a value, a row
 * or a key, and throws Mismatch. Returns undefined if Node.js has created the field. */
export function checkerOf(field) {
    if (!isFromPython(field)) return undefined;
    const [hasIntegers, hasDicts] = [mayHaveIntegers(field.type), mayHaveDicts(field.type)];
    return (text) => {
        const integer = hasIntegers && findInexactInteger(text);
        if (integer) throw roundedInteger(integer);
        if (hasDicts && text.includes('{"$')) checkNoTags(JSON.parse(text));
    };
}

/* Throws if Node.js could not look up the keys of this field of the stored schema. */
export function checkKeys({ type: [{ key = [] }] }, path) {
    const kind = PARSED_KINDS.find((kind) => hasKind(key, [kind]));
    if (kind)
        throw errorOf(
            STATUS.ECONFIG,
            `${path} was created by Python, which encodes a key of the kind ${kind} in another ` +
                "way, so this release would not find its rows. In a migration, copy the rows to " +
                "a new table, and drop this one",
        );
}

/* Throws if Node.js would change a default or a member of an enum by storing the schema again.
 * JSON.parse() has rounded them already, so this refuses all integers that it may have rounded. */
export function checkConstants(fields) {
    const isUnsafe = (json) => typeof json === "number" && Math.abs(json) > Number.MAX_SAFE_INTEGER;
    const wouldChange = (item) =>
        (Array.isArray(item?.members) && item.members.some((member) => isUnsafe(member?.value))) ||
        (Array.isArray(item?.type) && find(item.default, isUnsafe) && mayHaveIntegers(item.type));
    for (const [name, field] of Object.entries(fields)) {
        if (!isFromPython(field)) continue;
        if (Array.from(walk(field)).some((item) => Object.is(item, -0) || wouldChange(item)))
            throw errorOf(
                STATUS.ECONFIG,
                `the stored schema of ${name} has a default or a member of an enum that Node.js ` +
                    "would round: -0.0, or an integer above 2 ** 53 - 1. Keep the service in " +
                    "Python, or export its data and import it without that value",
            );
    }
}
