// SPDX-License-Identifier: MIT
/*
 * How a release takes effect. Each replica reads the stored schema, and asks the leader for the
 * next step until there is none. The steps are:
 *
 *     announce  Store this member's release, with the fields and indexes that it adds. Indexes that
 *               no member declares any more are dropped.
 *     build     Add one batch of rows to a new index.
 *     migrate   Run the next migration, once every member has announced it.
 *     sweep     Delete one batch of the entries of a dropped index.
 *     fail      Store why a build or a migration has failed.
 *
 * A step names the revision of the schema on which it is based, and does nothing at any other
 * revision. So any replica may ask for any step, any number of times. Except for `migrate`, the
 * leader needs nothing of its own definition for a step, so it may run an older release.
 */
import { randomBytes } from "node:crypto";
import { STATUS, errorOf } from "../errors.js";
import { Catalog, FORMAT, deleteEntries, emptySchema, identityOf, own } from "./catalog.js";
import { partWithNewDefault, writeSchema } from "./catalog.js";
import { checkConstants, checkKeys } from "./foreign.js";
import { canonicalJson } from "./values.js";

const REASON_CHARACTERS_MAX = 400;
export const IMPORTING =
    "an import has not finished, so the service takes no calls. If the import was interrupted, " +
    "run it again";

export const isSame = (one, other) => canonicalJson(one ?? null) === canonicalJson(other);
const kindOf = ({ kind }) => (kind === "table" ? "a table" : "an ordinary field");
const misfit = (text) => errorOf(STATUS.ECONFIG, text);

/* The stored schema only grows, and a field keeps the default with which it was added. */
function mergeFields(stored, fields, path) {
    const merge = ([name, field]) => {
        const known = own(stored, name);
        if (!known) return [name, field];
        const [before, now] = [known.type[0], field.type[0]];
        if (kindOf(before) !== kindOf(now))
            throw misfit(
                `${path}.${name} is stored as ${kindOf(before)}, but this release has ` +
                    `${kindOf(now)}. Add a field with a new name and fill it in a migration, ` +
                    "which can read the old field with removed()",
            );
        if (now.kind !== "table") return [name, { ...field, ...known }];
        checkKeys(known, `${path}.${name}`);
        const [row, ...others] = before.item;
        const merged = mergeFields(row.fields ?? {}, now.item[0].fields, `${path}.${name}[]`);
        const item = row.fields ? [{ ...row, fields: merged }, ...others] : before.item;
        return [name, { ...known, type: [{ ...before, item }] }];
    };
    return { ...stored, ...Object.fromEntries(Object.entries(fields).map(merge)) };
}

/* The stored fields, with those that the definition adds. Throws if it would misread the data. */
export function merge({ name, version, described }, schema) {
    if (schema.format !== FORMAT)
        throw misfit(`the data of ${name} was written by a later zmqnet. Upgrade this package`);
    if (version < schema.version)
        throw misfit(
            `the data of ${name} has been migrated to version ${schema.version}, but this ` +
                `release does not have migration ${schema.version}. Deploy a release that has ` +
                "it, or restore a backup from before the migration",
        );
    const stored = Object.keys(schema.fields);
    const isRelated = stored.some((field) => Object.hasOwn(described, field));
    if (stored.length > 0 && !isRelated && version === schema.version)
        throw misfit(
            `${name} shares no field with the stored data, which has ${stored.join(", ")}. ` +
                "If this is another service, give it its own name or data directory. If you have " +
                "renamed the fields, keep their stored names with `storedAs`",
        );
    checkConstants(schema.fields);
    return mergeFields(schema.fields, described, name);
}

export function checkNextMigration(definition, schema) {
    const version = schema.version + 1;
    if (version <= definition.version && !definition.migrations.has(version))
        throw misfit(
            `the data of ${definition.name} has version ${schema.version}, but this release ` +
                `does not have migration ${version}. Deploy a release that has it first`,
        );
}

/* One run of a definition as the replica `member`. That replica runs all of `services`. */
export class Release {
    #definition;
    #member;
    #indexes;
    #announcement;

    constructor(definition, member, services = [], isPaused = false) {
        this.#definition = definition;
        this.#member = member;
        this.#indexes = new Map(Array.from(definition.indexes.values(), (i) => [i.identity, i]));
        this.#announcement = {
            run: randomBytes(8).toString("hex"),
            release: definition.code.hash.slice(0, 16),
            version: definition.version,
            indexes: [...this.#indexes.keys()],
            queries: [...definition.queries.keys()],
            periodic: [...definition.periodic.keys()],
            services,
            paused: Number(isPaused), // a number, so that a full store can still change it
        };
    }

    /* `members` are the replicas that keep the state. Returns { step, waitsFor, problem }, each of
     * which may be missing. The replica is not ready while there is a `waitsFor`. */
    plan(stored, members) {
        const definition = this.#definition;
        const isMember = members.includes(this.#member);
        if (!stored && !isMember) return { waitsFor: "no member has started yet" };
        const schema = stored ?? emptySchema(definition.version);
        const fields = merge(definition, schema);
        if (!isMember) return {}; // a witness, for example, which runs no calls
        const version = schema.version + 1;
        checkNextMigration(definition, schema);
        const stepOf = (step, more) => ({ step, revision: schema.revision, ...more });

        const indexes = new Map(schema.indexes.map((index) => [identityOf(index), index]));
        const isAnnounced =
            isSame(own(schema.members, this.#member), this.#announcement) &&
            isSame(schema.fields, fields) &&
            this.#announcement.indexes.every((identity) => indexes.has(identity));
        if (!isAnnounced) {
            const step = stepOf("announce", {
                schema: this.#announced(schema, fields, members),
            });
            return { step, waitsFor: "the leader has not stored its schema yet" };
        }
        for (const [identity, { name }] of this.#indexes) {
            const { id, cursor, error } = indexes.get(identity);
            if (error !== undefined)
                throw misfit(
                    `the index ${name} cannot be built: ${error}. Correct the data with a ` +
                        "release that does not have this index",
                );
            if (cursor !== undefined)
                return {
                    step: stepOf("build", { index: id }),
                    waitsFor: `the index ${name} is being built`,
                };
        }

        if (schema.import) return { problem: IMPORTING };
        const step = schema.dropped.length > 0 ? stepOf("sweep") : undefined;
        const announced = members.map((name) => own(schema.members, name));
        if (!announced.every((member) => member?.version >= version)) return { step };
        const { failure } = schema;
        if (!failure || announced.every(({ run }) => !failure.runs.includes(run)))
            return {
                step: stepOf("migrate"),
                waitsFor: `the migration to version ${version} is running`,
            };
        // While a corrected release is rolling out, `zmqnet wait --log` must succeed.
        const isUnchanged = announced.every(({ release }) => failure.releases.includes(release));
        return { step, problem: isUnchanged ? failure.reason : undefined };
    }

    #announced(schema, fields, names) {
        const others = Object.entries(schema.members).filter(([name]) => names.includes(name));
        const members = Object.fromEntries([...others, [this.#member, this.#announcement]]);
        const declared = Object.values(members).flatMap((member) => member.indexes);
        const missing = new Map(Array.from(this.#indexes, ([key, i]) => [key, i.declaration]));
        const [indexes, dropped] = [[], [...schema.dropped]];
        for (const index of schema.indexes) {
            const identity = identityOf(index);
            const isRetried = index.error !== undefined && missing.has(identity);
            if (!declared.includes(identity) || isRetried) {
                dropped.push(index.id);
                continue;
            }
            const part = partWithNewDefault(index, schema.fields, fields);
            if (part)
                throw misfit(
                    `${index.table}[].${part.path.join(".")} cannot get a default while it is ` +
                        "indexed. First deploy a release without that index to all replicas",
                );
            indexes.push(index);
            missing.delete(identity);
        }
        let lastId = schema.last_index_id;
        for (const declaration of missing.values())
            indexes.push({ ...declaration, id: ++lastId, cursor: "" });
        return { ...schema, fields, members, indexes, dropped, last_index_id: lastId };
    }
}

/* The step that stores why `step` has failed. Undefined if it should simply be tried again. */
export function failureOf(step, reason) {
    if (!["build", "migrate"].includes(step.step)) return undefined;
    return {
        ...step,
        step: "fail",
        reason: Array.from(reason).slice(0, REASON_CHARACTERS_MAX).join(""),
    };
}

/* Runs a step at the leader. migrate(version) runs the migration to a version. */
export function perform(step, schema, store, migrate) {
    if (step.revision !== (schema?.revision ?? "")) return;
    const index = schema?.indexes.find(({ id }) => id === step.index);
    if (step.step === "announce") {
        schema = step.schema;
    } else if (step.step === "build") {
        index.cursor = new Catalog(schema).indexes
            .get(identityOf(index))
            .build(store, index.cursor);
    } else if (step.step === "sweep") {
        if (deleteEntries(store, schema.dropped[0])) schema.dropped.shift();
    } else if (step.step === "migrate") {
        migrate(++schema.version);
        schema.failure = null;
    } else if (index) {
        index.error = step.reason;
    } else {
        const all = (key) => Object.values(schema.members).map((member) => member[key]);
        schema.failure = { reason: step.reason, runs: all("run"), releases: all("release") };
    }
    checkConstants(schema.fields); // the step may come from a replica in Python
    writeSchema(store, schema);
}
