// SPDX-License-Identifier: MIT
/* A copy of a service's state in this process. It comes from a backup, so it is consistent, and
 * reading it puts no load on the replicas. */
import { mkdtempSync, rmSync } from "node:fs";
import { constants, tmpdir } from "node:os";
import { join } from "node:path";
import { MeshError } from "../errors.js";
import { readBackup } from "../service/backups.js";
import { say } from "./output.js";

const NEWLINE = 10;

/* Removes `path` after `run`, even if the process is interrupted. */
async function withTemporary(path, run) {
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

/* Without a `backup`, it takes one from the running service. */
export async function copyState(target, { backup }) {
    if (backup !== undefined) return readBackup(backup, target.name);
    // This fails soon if nothing runs, whereas a backup has no timeout.
    await target.query({ schema: null });
    const directory = mkdtempSync(join(tmpdir(), "zmqnet-"));
    return withTemporary(directory, async () => {
        say(`copying the state of ${target.name} ...`);
        const client = await target.connect();
        await client.backup(join(directory, "backup"));
        return readBackup(join(directory, "backup"), target.name);
    });
}
