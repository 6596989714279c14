// SPDX-License-Identifier: MIT
/* The subcommands export, import and rehearse: docs/guides/service-data.md. */
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import * as fs from "node:fs";
import { MeshError } from "../errors.js";
import { Catalog, readSchema, splitRow } from "../service/catalog.js";
import { servicesIn } from "../service/election.js";
import { END, countLines, linesOfWorld } from "../service/exchange.js";
import { storedArguments, textOf } from "../service/executor.js";
import { FIELD, TABLE, rangeOf } from "../service/layout.js";
import { start } from "../service/opening.js";
import { STEP_MS } from "../service/replica.js";
import { routesTo, startCommand } from "../service/reports.js";
import { Rows } from "../service/rows.js";
import { Sandbox } from "../service/testing.js";
import { at } from "../service/values.js";
import { World } from "../service/world.js";
import { copyState, linesOf } from "./copies.js";
import { print, progress, say, withCommas } from "./output.js";

/* Of one request of an import. A character takes at most 6 bytes in JSON, so it fits into 1 MiB. */
const BATCH_CHARACTERS = 128 << 10;
const PROBLEMS_SHOWN = 10;

function summaryOf(world) {
    const [rows, fields] = [TABLE, FIELD].map((prefix) => world.store.count(...rangeOf(prefix)));
    const { items, keys } = world.count();
    const counts = { rows, fields, "timers and tasks": items, "idempotency keys": keys };
    return Object.entries(counts)
        .map(([noun, n]) => `${noun}: ${withCommas(n)}`)
        .join(", ");
}

/* Keeps the `cause`, which is the exception of a migration. */
function reworded(error, text) {
    if (!(error instanceof MeshError)) return error;
    return Object.assign(new MeshError(text), { cause: error.cause });
}

/* ---- export ---- */

/* Finds the service, and leaves the rest to `zmqnet export`. */
export async function exportData(target, { backup, file }) {
    if (backup === undefined) await target.query({ schema: null }); // explains a failure better
    const place =
        backup === undefined
            ? routesTo(target.route, target.name).at(-1)
            : [`--backup=${backup}`, `--log-name=${target.name}`];
    const child = await startCommand(["export", "--jsonl", ...place, "--", file], "inherit");
    for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => child.kill(signal));
    const [code] = await once(child, "exit");
    process.exit(code ?? 1);
}

/* ---- import ---- */

/* Loads the file into a copy first. So an invalid file, or a migration that fails on its data,
 * changes nothing in the service. */
export async function importData(target, { file }) {
    const { isSolo, directory } = target.settings;
    const isNew = isSolo && servicesIn(directory).length === 0;
    if (!isNew) await target.query({ admin: "check_import" });
    const world = await loadFile(file, target.definition);
    if (isNew) say(`creating a new service in ${directory}`);
    const options = { ...target.options, replica: true, paused: true, logLevel: "warn" };
    const [opened] = isNew ? await start(target.definitions, options) : [];
    try {
        const lines = progress(linesOfWorld(world), "sent {} lines", countLines(world));
        await loadLines(lines, (request) => target.command(request));
    } finally {
        await opened?.close();
    }
    say(`imported ${target.name} (${summaryOf(world)})`);
}

async function loadFile(path, definition) {
    const world = new World(Date.now());
    const sandbox = new Sandbox(definition, world);
    try {
        const input = path === "-" ? process.stdin : fs.createReadStream(path);
        const lines = linesOf(input);
        await loadLines(progress(lines, "checked {} lines"), (request) =>
            sandbox.administer(request),
        );
        // The producer of an empty input has probably failed.
        if (!input.readableDidRead && path !== "/dev/null")
            throw new MeshError("the input is empty");
        new Sandbox(definition, world);
    } catch (error) {
        throw reworded(error, `${path}: ${error.message}. Nothing was imported`);
    }
    const absent = [...definition.fields.values()].filter((name) => !world.store.get(FIELD + name));
    if (absent.length > 0)
        say(`these fields are not in the file, and keep their defaults: ${absent.join(", ")}`);
    return world;
}

async function loadLines(lines, send) {
    const id = randomBytes(8).toString("hex");
    const { value: first = "" } = await lines.next();
    const header = parse(first)?.type === "schema" ? parse(first) : null;
    async function* records() {
        yield header ? "" : first; // an empty line keeps the numbers of the others
        yield* lines;
    }
    while (!(await send({ admin: "begin_import", id, header })));
    for await (const [line, batch] of batches(records(), header !== null))
        for (const text of partsOf(batch)) await send({ admin: "import", id, line, text });
    await send({ admin: "finish_import", id });
}

/* An invalid line gives undefined here, and an error when it is loaded. */
function parse(line) {
    try {
        return JSON.parse(line);
    } catch {
        return undefined;
    }
}

/* The number of the first line of each batch, and its text. */
async function* batches(lines, isExport) {
    let [first, number, text, hasEnded] = [1, 0, "", false];
    for await (const line of lines) {
        number++;
        if (hasEnded && line.trim())
            throw new MeshError(`line ${number} follows the line of the type end`);
        hasEnded ||= /^\s*\{\s*"type"\s*:\s*"end"\s*\}\s*$/.test(line);
        if (hasEnded) continue;
        if (text && text.length + line.length >= BATCH_CHARACTERS) {
            yield [first, text];
            [first, text] = [number, ""];
        }
        text += `${line}\n`;
    }
    if (isExport && !hasEnded)
        throw new MeshError(`the file is incomplete, because it does not end with ${END}`);
    yield [first, text];
}

/* A part is stored as UTF-8, so it must not end inside of a surrogate pair. */
function* partsOf(text) {
    for (let start = 0, end; start < text.length; start = end) {
        end = start + BATCH_CHARACTERS;
        if (text.codePointAt(end - 1) > 0xffff) end++;
        yield text.slice(start, end);
    }
}

/* ---- rehearse ---- */

export async function rehearse(target, args) {
    const { definition } = target;
    const world = await copyState(target, args);
    const { version } = readSchema(world.store);
    await print(`the backup has version ${version} (${summaryOf(world)})`);
    const startedAt = performance.now();
    try {
        new Sandbox(definition, world);
    } catch (error) {
        throw reworded(error, `the deploy would fail: ${error.message}`);
    }
    const ms = performance.now() - startedAt;
    for (let number = version + 1; number <= definition.version; number++)
        await print(`migration ${number} has succeeded`);
    await print(`new indexes and migrations have taken ${(ms / 1000).toFixed(1)} s`);
    if (ms > STEP_MS) say(`warning: a single migration may take at most ${STEP_MS / 1000} s`);

    let problemsN = 0;
    for (const find of [invalidRows, unrunnableWork])
        for await (const problem of find(world, definition))
            if (problemsN++ < PROBLEMS_SHOWN) await print(problem);
    if (problemsN > 0)
        throw new MeshError(
            `this release does not fit the data (problems: ${withCommas(problemsN)})`,
        );
    await print("this release can read all records, and has the functions of all timers and tasks");
}

/* A command that changed such a row would fail. */
async function* invalidRows({ store }, definition) {
    const catalog = new Catalog(readSchema(store));
    for (const type of definition.tables.values()) {
        const [rows, range] = [new Rows(type, { catalog }, false), rangeOf(type.prefix)];
        const what = `checked {} rows of ${type.name}`;
        for await (const [, record] of progress(
            store.scan(...range),
            what,
            store.count(...range),
        )) {
            const [key, row] = splitRow(record);
            try {
                at(`${type.name}[${key.slice(0, 100)}]`, () => rows.checkStored(row));
            } catch (error) {
                yield textOf(error);
            }
        }
    }
}

function* unrunnableWork(world, definition) {
    const missing = new Map();
    for (const { id, kind, call: name, body } of world.items()) {
        const fn = `${kind} ${name}`;
        if (kind === "periodic") continue; // which a release may simply drop
        try {
            if (definition.canRun(kind, name)) storedArguments(definition, body);
            else missing.set(fn, { kind, name, n: (missing.get(fn)?.n ?? 0) + 1 });
        } catch (error) {
            yield `the ${kind} ${id} could not run: ${error.message}`;
        }
    }
    for (const { kind, name, n } of missing.values())
        yield `this release does not have ${name}, so its ${kind}s would wait ` +
            `(${withCommas(n)} are stored)`;
}
