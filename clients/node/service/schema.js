// SPDX-License-Identifier: MIT
/* A schema, as in docs/reference/service-protocol.md: all that is known of a service without
 * types. That is its version, the names of its commands and queries, and its fields' defaults. */
import { STATUS, errorOf } from "../errors.js";
import { canonicalJson, copyField, decode, isPlainObject } from "./values.js";

const PARTS = { fields: "field", commands: "command", queries: "query" };

export const isName = (name) => /^[A-Za-z_]\w*$/.test(name) && name !== "__proto__";

export function makeSchema({ version, defaults, commands, queries }) {
    const untyped = (methods) =>
        Object.fromEntries(Array.from(methods.keys(), (name) => [name, { args: {}, result: {} }]));
    const fields = Array.from(defaults, ([name, encoded]) => [name, { default: encoded }]);
    return {
        version,
        fields: Object.fromEntries(fields),
        commands: untyped(commands),
        queries: untyped(queries),
        $defs: {},
    };
}

function hasDefault([name, field]) {
    try {
        copyField(name, decode(field.default), new Set());
        return Object.hasOwn(field, "default");
    } catch {
        return false;
    }
}

/* Any client can append one. */
export function isSchema(schema) {
    const hasNames = (part) => isPlainObject(part) && Object.keys(part).every(isName);
    return (
        isPlainObject(schema) &&
        Number.isSafeInteger(schema.version) &&
        schema.version >= 1 &&
        Object.keys(PARTS).every((part) => hasNames(schema[part])) &&
        Object.entries(schema.fields).every(hasDefault)
    );
}

/* Each is { text, isRemoval }. */
function differences(before, after) {
    const found = [];
    for (const [part, noun] of Object.entries(PARTS)) {
        for (const name of Object.keys(before[part])) {
            if (!Object.hasOwn(after[part], name))
                found.push({ text: `the ${noun} ${name} is gone`, isRemoval: true });
            else if (canonicalJson(before[part][name]) !== canonicalJson(after[part][name]))
                found.push({ text: `the ${noun} ${name} has changed`, isRemoval: false });
        }
        for (const name of Object.keys(after[part]))
            if (!Object.hasOwn(before[part], name))
                found.push({ text: `the ${noun} ${name} is new`, isRemoval: false });
    }
    return found;
}

export const isSame = (a, b) => a.version === b.version && differences(a, b).length === 0;

export const removals = (before, after) =>
    differences(before, after).filter(({ isRemoval }) => isRemoval);

function objection({ name, version, schema }, inEffect, isSole) {
    if (version < inEffect.version)
        return (
            `${name} has the version ${version}, but ${inEffect.version} is in effect: ` +
            "start the newer program, or restore a backup from before it"
        );
    if (isSole) return undefined;
    const changes = differences(inEffect, schema);
    const gone = removals(inEffect, schema);
    const list = (some) => some.map(({ text }) => text).join("; ");
    if (gone.length > 0)
        return (
            `${name} cannot follow version ${inEffect.version}, which is in effect: ` +
            `${list(gone)}. Keep what that version has, and add to it`
        );
    if (changes.length > 0 && version === inEffect.version)
        return (
            `${name} has changed, but its version has not: ${list(changes)}. ` +
            `Write \`version: ${version + 1}\` into the service`
        );
    return undefined;
}

/* Throws if the service must not run in a log with the schema `inEffect`. */
export function checkFit(definition, inEffect, isSole) {
    const why = objection(definition, inEffect, isSole);
    if (why) throw errorOf(STATUS.ECONFIG, why);
}
