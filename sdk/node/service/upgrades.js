// SPDX-License-Identifier: MIT
/* rehearse() and checkUpgrades(): try a release on a copy of older data, in this process. */
import { AssertionError } from "node:assert";
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { addon } from "../addon.cjs";
import { SERVICE_RULES, checkOptions, checkRequired } from "../arguments.js";
import { Failed, MeshError, STATUS, errorOf } from "../errors.js";
import { reword } from "../explain.js";
import { Client } from "../nodes.js";
import { readBackup, readRecords } from "./backups.js";
import { Catalog } from "./catalog.js";
import { Definition } from "./definition.js";
import { rangeOf, splitRow } from "./layout.js";
import { linesOfFile } from "./loading.js";
import { Rows } from "./rows.js";
import { changedDefaults, findAbsent, isSame, merge, own, pathOf } from "./schema.js";
import { readSchema, rowFieldsOf } from "./schema.js";
import { Sandbox, WorldLoader } from "./testing.js";
import { invalidRows, invalidWork, storedFieldNames, storedTableNames } from "./validation.js";
import { isPlainObject, tryValidate } from "./values.js";

const PROBLEMS_MAX = 10;
const STATUS_MS = 2000;
export const ASSUMED =
    "that limit is assumed from the memory of this machine. If production has another one, pass " +
    "it as `recordsBytesMax`";
/* A file that starts like this is meant as an export, and not as a backup. */
const START_OF_TEXT = /^((\xef\xbb\xbf)?\s*[{[]|\xff\xfe|\xfe\xff)/;

function checkDefinition(definition, caller) {
    if (!(definition instanceof Definition))
        throw new TypeError(`${caller}() needs a definition from service()`);
}

function loadExport(definition, path) {
    const loader = new WorldLoader(definition);
    for (const line of linesOfFile(path)) loader.add(line);
    const world = loader.end();
    // An export has no indexes, so any index may be new. The import has filled them.
    if (definition.indexes.size > 0) world.indexedBytes = world.bytes;
    return world;
}

/* What a release that has started would still fail at. Without a migration, nothing has checked the
 * rows and the stored work. */
function* problemsOf(world, definition) {
    const catalog = new Catalog(readSchema(world.store));
    for (const type of definition.tables.values())
        for (const { message } of invalidRows(world.store, catalog, type)) yield message;
    const items = world.items();
    yield* invalidWork(items, definition);
    const missing = new Map();
    for (const { kind, call: name } of items) {
        // A release may simply drop a periodic command.
        if (kind === "periodic" || definition.canRun(kind, name)) continue;
        const key = `${name}, so its ${kind}s would wait`;
        missing.set(key, (missing.get(key) ?? 0) + 1);
    }
    for (const [text, n] of missing) yield `this release does not have ${text} (${n} are stored)`;
}

/* Yields a sentence for each of the paths of data that the release would ignore, as after a rename
 * without `storedAs`. */
function* unknownProblems(paths, definition, unused = []) {
    const undeclared = paths.filter((path) => !definition.removed.includes(path));
    for (const path of undeclared.map((path) => `${definition.name}.${path}`))
        if (!unused.includes(path))
            yield (
                `${path} is stored, but unknown. If it was renamed, use \`storedAs\`. ` +
                "Otherwise delete it in a migration, or list it in `removed`"
            );
}

const lacking = (definition, names) => names.filter((name) => !own(definition.described, name));

/* Returns the first problems, and a sentence with the number of the others. */
function summarize(problems) {
    const first = [];
    let n = 0;
    for (const problem of problems) if (++n <= PROBLEMS_MAX) first.push(problem);
    return n > PROBLEMS_MAX ? [...first, `and ${n - PROBLEMS_MAX} more problems`] : first;
}

/* ---- rehearse() ---- */

function isExport(path) {
    const start = Buffer.alloc(4096);
    const fd = fs.openSync(path, "r");
    try {
        fs.readSync(fd, start);
    } finally {
        fs.closeSync(fd);
    }
    return START_OF_TEXT.test(start.toString("latin1"));
}

async function copyDirectory(dataDir, program) {
    if (!addon.storedServices(dataDir).includes(program))
        throw errorOf(STATUS.ECONFIG, `${dataDir} is not a data directory of ${program}`);
    let client;
    try {
        client = new Client(null, { dataDir, log: program });
    } catch (error) {
        if (error.status !== STATUS.ENEVERSENT) throw error;
        return readRecords(join(dataDir, "log", `raft-${program}`), program);
    }
    const directory = fs.mkdtempSync(join(tmpdir(), "zmqnet-"));
    try {
        await client.backup(join(directory, "backup")).catch((error) => {
            const problem = `the replica in ${dataDir} cannot copy its data (${error.message})`;
            reword(error, `${problem}. Stop that replica, or name a backup`);
            throw error;
        });
        return readBackup(join(directory, "backup"), program);
    } finally {
        fs.rmSync(directory, { recursive: true, force: true });
        await client.close();
    }
}

/* Returns a World with the data of a backup, an export, or the replica in a directory. */
export async function copyOf(definition, source, program) {
    const stat = fs.statSync(source, { throwIfNoEntry: false });
    if (stat?.isDirectory()) return copyDirectory(source, program);
    return stat && isExport(source) ? loadExport(definition, source) : readBackup(source, program);
}

export const sizeText = (bytes) =>
    bytes < 2 ** 20 ? `${(bytes / 2 ** 10).toFixed(1)} KiB` : `${(bytes / 2 ** 20).toFixed(1)} MiB`;

/* The lowest limit of the replicas that answer through a data directory. Any of them may lead. */
async function runningLimit(dataDir, log) {
    if (!fs.statSync(dataDir).isDirectory()) return undefined;
    let client;
    try {
        client = new Client(null, { dataDir, log });
        const ask = ({ name }) => client.status(name, { timeout: STATUS_MS });
        const answers = await Promise.allSettled(client.peers().replicas.map(ask));
        const logs = answers.flatMap(({ value }) => value?.logs ?? []);
        const limits = logs.filter(({ name }) => name === log).map((own) => own.recordsBytesMax);
        return limits.filter(Boolean).sort((a, b) => a - b)[0];
    } catch (error) {
        if (!(error instanceof MeshError)) throw error;
        return undefined;
    } finally {
        await client?.close();
    }
}

/* Returns { limitBytes, isLimitAssumed, origin }, where `origin` is for an error. `servicesN`
 * services share the memory, unless they have their own limits. */
export async function limitOf(source, program, givenBytes, servicesN) {
    const limitBytes = givenBytes ?? (await runningLimit(source, program));
    const origin = givenBytes ? "" : "; that limit is from a running replica";
    if (limitBytes) return { limitBytes, isLimitAssumed: false, origin };
    const defaultBytes = Math.floor(addon.defaultRecordsLimit() / servicesN);
    return { limitBytes: defaultBytes, isLimitAssumed: true, origin: `; ${ASSUMED}` };
}

export function rehearseOn(world, definition, { limitBytes, isLimitAssumed, origin }, unused) {
    const { version } = readSchema(world.store);
    const [hasMigrations, bytesBefore] = [version < definition.version, world.bytes];
    if (hasMigrations) world.setLimit(limitBytes); // otherwise an index may show its full size
    const [startedAt, residentBytes] = [performance.now(), process.memoryUsage.rss()];
    new Sandbox(definition, world);
    const duration = performance.now() - startedAt;
    // The final size would be too low, because a replaced index stays until the deploy has ended.
    if (!hasMigrations && world.indexedBytes > limitBytes) {
        const from = bytesBefore < world.indexedBytes ? ` from ${sizeText(bytesBefore)}` : "";
        throw new Failed(
            `the new indexes would grow the store${from} to ${sizeText(world.indexedBytes)}, but ` +
                `the limit is ${sizeText(limitBytes)}${origin}. Commands that add data would ` +
                "fail from the upgrade of the first machine on. Delete records, or raise " +
                "`recordsBytesMax` at every machine, before you add the indexes",
            STATUS.EREFUSED,
        );
    }
    const hidden = lacking(definition, storedTableNames(world.store));
    return {
        fromVersion: version,
        toVersion: definition.version,
        // Without a migration, the previous release serves while the new indexes are built.
        pause: hasMigrations ? duration : 0,
        peakMemoryBytes: Math.max(0, 1024 * process.resourceUsage().maxRSS - residentBytes),
        finalBytes: world.bytes,
        limitBytes,
        isLimitAssumed,
        problems: [
            ...unknownProblems(hidden, definition, unused),
            ...summarize(problemsOf(world, definition)),
        ],
    };
}

export async function rehearse(definition, source, given) {
    checkDefinition(definition, "rehearse");
    checkRequired({ path: source });
    const options = checkOptions(given, ["program", "recordsBytesMax", "unused"], SERVICE_RULES);
    const program = options.program || definition.name;
    const world = await copyOf(definition, source, program);
    const servicesN = Math.max(1, addon.storedServices(source).length);
    const limit = await limitOf(source, program, options.recordsBytesMax, servicesN);
    return rehearseOn(world, definition, limit, options.unused);
}

/* ---- checkUpgrades() ---- */

function* unknownPaths({ store }, definition) {
    const schema = readSchema(store);
    yield* lacking(definition, [...storedFieldNames(store), ...storedTableNames(store)]);
    for (const type of definition.tables.values())
        for (const name of unknownRowFields(store, schema, type))
            yield pathOf({ table: type.storedName, name });
}

/* Only a schema says which fields a row has. Without one, these are the fields that an earlier
 * release has listed in `defaults`. */
function unknownRowFields(store, schema, type) {
    const rows = new Rows(type, { catalog: new Catalog(schema) }, false);
    const listed = rowFieldsOf(schema.fields[type.storedName]);
    const unknown = new Set();
    for (const [key, record] of store.scan(...rangeOf(type.prefix))) {
        const stored = JSON.parse(splitRow(record)[1]);
        if (!isPlainObject(stored)) continue;
        const row = type.schema && rows.valueOf(rows.at(key.slice(type.prefix.length), record));
        const { value: known } = type.schema ? tryValidate(type.schema, row) : {};
        for (const name of Object.keys(stored)) {
            const isKnown = isPlainObject(known)
                ? Object.hasOwn(known, type.renames.get(name) ?? name)
                : !own(listed, name);
            if (!isKnown && !type.declared.has(name)) unknown.add(name);
        }
    }
    return unknown;
}

/* The schema of saved data on which the release of `other` has been installed. Undefined if that
 * release would have been refused, or would have added nothing. */
function schemaAfter(saved, other) {
    if (other.version !== saved.version) return other.version > saved.version ? other : undefined;
    try {
        const fields = merge({ name: "", described: other.fields }, saved);
        return isSame(fields, saved.fields) ? undefined : { ...saved, fields };
    } catch (error) {
        if (!(error instanceof MeshError)) throw error;
        return undefined;
    }
}

/* A customer who installs `other` in between reads its default for an absent field. The data of a
 * customer who skips it has no trace of that default, so no replica could refuse the change. */
function* problemsByWayOf(other, saved, definition) {
    if (other.schema.version === definition.version) {
        // No migration follows, so each table keeps its name.
        for (const change of changedDefaults(other.schema.fields, definition.described)) {
            const record = findAbsent(saved.world.store, change);
            if (record)
                yield (
                    `the default of ${pathOf(change)} is ${change.before} in ${other.file}, ` +
                    `but ${change.after} now, so the value of ${record} depends on whether that ` +
                    "release was skipped. Keep the old default, or store the value in a migration"
                );
        }
        return;
    }
    const via = schemaAfter(saved.schema, other.schema);
    try {
        if (via) new Sandbox(definition, loadExport(definition, saved.path), { via });
    } catch (error) {
        if (!(error instanceof MeshError)) throw error;
        yield `by way of ${other.file}, ${error.message}`;
    }
}

export function checkUpgrades(definition, directory, given) {
    checkDefinition(definition, "checkUpgrades");
    checkRequired({ dir: directory });
    const { unused } = checkOptions(given, ["unused"], SERVICE_RULES);
    const files = fs.existsSync(directory) ? fs.readdirSync(directory).sort() : [];
    const all = files
        .filter((file) => /\.jsonl?$/.test(file))
        .map((file) => ({ file, path: join(directory, file) }));
    if (all.length === 0)
        throw new AssertionError({
            message:
                `${directory} has no saved release, so nothing was checked. For each release, ` +
                `fill a sandbox, and call its save("${join(directory, "VERSION.json")}")`,
        });

    for (const saved of all) {
        try {
            const world = loadExport(definition, saved.path);
            saved.schema = readSchema(world.store);
            new Sandbox(definition, world);
            saved.world = world;
        } catch (error) {
            if (!(error instanceof MeshError)) throw error;
            saved.error = error;
        }
    }
    const lines = all.flatMap((saved) => {
        const others = all.filter((other) => other !== saved && other.schema);
        const problems = saved.error
            ? [saved.error.message]
            : [
                  ...others.flatMap((other) => [...problemsByWayOf(other, saved, definition)]),
                  ...summarize(problemsOf(saved.world, definition)),
                  ...unknownProblems(
                      [...unknownPaths(saved.world, definition)],
                      definition,
                      unused,
                  ),
              ];
        return problems.map((problem) => `\n  ${saved.file}: ${problem}`);
    });
    if (lines.length === 0) return;
    const message = `${definition.name} cannot upgrade every saved release:${lines.join("")}`;
    const cause = all.find(({ error }) => error?.cause)?.error.cause;
    throw Object.assign(new AssertionError({ message }), cause && { cause });
}
