// SPDX-License-Identifier: MIT
/* A copy of a service's state in this process. It comes from a backup, so it is consistent, and
 * reading it puts no load on the replicas. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, statSync } from "node:fs";
import { constants, tmpdir } from "node:os";
import { join } from "node:path";
import { MeshError } from "../errors.js";
import { FORMAT, readSchema } from "../service/catalog.js";
import { INDEX } from "../service/layout.js";
import { MemoryStore } from "../service/store.js";
import { Sandbox, worldOf } from "../service/testing.js";
import { progress, say } from "./output.js";
import { usageError } from "./target.js";

const NEWLINE = 10;

/* Removes `path` after `run`, even if the process is interrupted. */
export async function withTemporary(path, run) {
    const remove = () => rmSync(path, { recursive: true, force: true });
    const exit = (signal) => process.exit(128 + constants.signals[signal]);
    process.on("exit", remove).on("SIGINT", exit).on("SIGTERM", exit);
    try {
        return await run();
    } finally {
        process.off("exit", remove).off("SIGINT", exit).off("SIGTERM", exit);
        remove();
    }
}

/* node:readline would hide invalid UTF-8, and also ends a line at other characters. */
export async function* linesOf(stream) {
    const utf8 = new TextDecoder("utf-8", { fatal: true }); // which drops a byte order mark
    const parts = [];
    let number = 0;
    const take = () => {
        number++;
        try {
            return utf8.decode(Buffer.concat(parts.splice(0)));
        } catch {
            throw new MeshError(`line ${number} is not valid UTF-8`);
        }
    };
    for await (const chunk of stream) {
        let start = 0;
        for (let end; (end = chunk.indexOf(NEWLINE, start)) >= 0; start = end + 1) {
            parts.push(chunk.subarray(start, end));
            yield take();
        }
        if (start < chunk.length) parts.push(chunk.subarray(start));
    }
    if (parts.length > 0) yield take();
}

/* Without a `backup`, it takes one from the running service. `command` is the path of `zmqnet`. */
export async function copyState(target, { backup, command }) {
    if (backup !== undefined) return readBackup(backup, target.name, command);
    // This fails soon if nothing runs, whereas a backup has no timeout.
    await target.query({ schema: null });
    const directory = mkdtempSync(join(tmpdir(), "zmqnet-"));
    return withTemporary(directory, async () => {
        say(`copying the state of ${target.name} ...`);
        const client = await target.connect();
        await client.backup(join(directory, "backup"));
        return readBackup(join(directory, "backup"), target.name, command);
    });
}

/* `zmqnet inspect` verifies and reads the file, so that its format has only one reader. */
async function* inspect(path, command) {
    const variables = Object.entries(process.env).filter(([name]) => !name.startsWith("ZMQNET_"));
    const reader = spawn(command, ["inspect", "--records", "--json", "--", path], {
        env: Object.fromEntries(variables),
        stdio: ["ignore", "pipe", "ignore"],
    });
    await once(reader, "spawn").catch((error) => {
        if (error.code !== "ENOENT") throw error;
        throw usageError("reading a backup needs the command `zmqnet`, which is not in the PATH");
    });
    const closed = once(reader, "close");
    yield* linesOf(reader.stdout);
    const [code, signal] = await closed;
    if (code !== 0)
        throw new MeshError(
            `\`zmqnet inspect --records ${path}\` has failed with the code ${code ?? signal}`,
        );
}

async function readBackup(path, name, command) {
    if (statSync(path, { throwIfNoEntry: false })?.isDirectory())
        throw usageError(`${path} is a directory. Name the backup file of ${name}`);
    const store = new MemoryStore();
    for await (const text of progress(inspect(path, command), "read {} records")) {
        const line = JSON.parse(text);
        if ("ok" in line) {
            checkSummary(line, path, name);
            continue;
        }
        const key = bytesIn(line, "key").toString("latin1");
        store.put(key, bytesIn(line, "value").toString(key.startsWith(INDEX) ? "latin1" : "utf8"));
        store.end(true);
    }
    const schema = readSchema(store);
    if (schema?.format !== FORMAT)
        throw new MeshError(
            `${path} does not contain a service that this version of zmqnet can read`,
        );
    if (schema.import)
        throw new MeshError(
            `the data of ${name} is incomplete, because an import had not finished`,
        );
    return store;
}

function checkSummary({ ok, logs }, path, name) {
    if (!ok)
        throw new MeshError(
            `${path} cannot be read. It is missing, is damaged, or was not written by ` +
                `\`zmqnet backup\`. \`zmqnet inspect ${path}\` shows the details`,
        );
    const { program } = logs[0];
    if (program !== name)
        throw usageError(
            `${path} is a backup of ${program}, and not of ${name}. If you have renamed the ` +
                `service, give --program ${program}`,
        );
}

const bytesIn = (line, member) =>
    typeof line[member] === "string"
        ? Buffer.from(line[member])
        : Buffer.from(line[`${member}_base64`], "base64");

/* Builds the indexes of the definition, and runs its migrations. No timer or task runs, because no
 * tool advances the clock of the sandbox. */
export const deployOn = (store, definition) => new Sandbox(definition, worldOf(store, Date.now()));
