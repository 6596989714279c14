// SPDX-License-Identifier: MIT
/* The subcommands export, import and rehearse: docs/guides/service-data.md. */
import { once } from "node:events";
import * as fs from "node:fs";
import { addon } from "../addon.cjs";
import { MeshError } from "../errors.js";
import { checkExportedTypes, countLines, linesOfWorld } from "../service/exchange.js";
import { FIELD, TABLE, rangeOf } from "../service/layout.js";
import { ImportRequests, LineReader } from "../service/loading.js";
import { start } from "../service/opening.js";
import { routesTo, startCommand } from "../service/reports.js";
import { readSchema } from "../service/schema.js";
import { Sandbox, WorldLoader } from "../service/testing.js";
import { ASSUMED, copyOf, limitOf, rehearseOn, sizeText } from "../service/upgrades.js";
import { Mismatch } from "../service/values.js";
import { print, progress, say, withCommas } from "./output.js";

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
    if (!(error instanceof MeshError || error instanceof Mismatch)) return error;
    return Object.assign(new MeshError(text), { cause: error.cause });
}

/* ---- export ---- */

/* Finds the service, and leaves the rest to `zmqnet export`. */
export async function exportData(target, { backup, file, force }) {
    if (backup === undefined) await target.query({ schema: null }); // explains a failure better
    const place =
        backup === undefined
            ? routesTo(target.route, target.name).at(-1)
            : [`--backup=${backup}`, `--log-name=${target.name}`];
    const words = ["export", "--jsonl", ...place, ...(force ? ["--force"] : []), "--", file];
    const child = await startCommand(words, "inherit");
    for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => child.kill(signal));
    const [code] = await once(child, "exit");
    process.exit(code ?? 1);
}

/* ---- import ---- */

/* Loads the file into a copy first. So an invalid file, or a migration that fails on its data,
 * changes nothing in the service. */
export async function importData(target, { file }) {
    const { isManaged, join, directory } = target.settings;
    const isNew = isManaged && !join && addon.storedServices(directory).length === 0;
    if (!isNew) await target.query({ admin: "check_import" });
    const world = await loadFile(file, target.definition);
    if (isNew) say(`creating a new service in ${directory}`);
    const options = { ...target.options, replica: true, paused: true, logLevel: "warn" };
    const [opened] = isNew ? await start(target.definitions, options) : [];
    try {
        const lines = progress(linesOfWorld(world), "sent {} lines", countLines(world));
        await sendLines(lines, target);
    } finally {
        await opened?.close();
    }
    say(`imported ${target.name} (${summaryOf(world)})`);
}

async function* linesOf(stream) {
    const reader = new LineReader();
    for await (const chunk of stream) yield* reader.add(chunk);
    yield* reader.end();
}

async function loadFile(path, definition) {
    const loader = new WorldLoader(definition);
    let world;
    try {
        const input = path === "-" ? process.stdin : fs.createReadStream(path);
        const lines = path === "/dev/null" ? [] : linesOf(input);
        for await (const line of progress(lines, "checked {} lines")) loader.add(line);
        world = loader.end();
        checkExportedTypes(world.store, definition);
        new Sandbox(definition, world);
    } catch (error) {
        throw reworded(error, `${path}: ${error.message}. Nothing was imported`);
    }
    const absent = [...definition.fields.values()].filter((name) => !world.store.get(FIELD + name));
    if (absent.length > 0)
        say(`these fields are not in the file, and keep their defaults: ${absent.join(", ")}`);
    return world;
}

async function sendLines(lines, target) {
    const requests = new ImportRequests();
    async function send(some) {
        for (const request of some) while ((await target.command(request)) === false);
    }
    for await (const line of lines) await send(requests.add(line));
    await send(requests.end());
}

/* ---- rehearse ---- */

export async function rehearse(target, { source, unused }) {
    const { definition, definitions, recordsBytesMax } = target;
    const world = await copyOf(definition, source, target.name);
    await print(`the data has version ${readSchema(world.store).version} (${summaryOf(world)})`);
    const limit = await limitOf(source, target.name, recordsBytesMax, definitions.length);
    let result;
    try {
        result = rehearseOn(world, definition, limit, unused);
    } catch (error) {
        throw reworded(error, `the deploy would fail: ${error.message}`);
    }
    for (let number = result.fromVersion + 1; number <= result.toVersion; number++)
        await print(`migration ${number} has succeeded`);
    await print(`pause: ${(result.pause / 1000).toFixed(1)} s`);
    await print(`peak memory: ${sizeText(result.peakMemoryBytes)}`);
    await print(
        `final size: ${sizeText(result.finalBytes)} of at most ${sizeText(result.limitBytes)}`,
    );
    if (result.isLimitAssumed) await print(ASSUMED);
    for (const problem of result.problems) await print(problem);
    if (result.problems.length > 0) throw new MeshError("this release does not fit the data");
    await print("this release can read all records, and has the functions of all timers and tasks");
}
