// SPDX-License-Identifier: MIT
// What the *.test.mjs files need from their surroundings.

import { once } from "node:events";
import * as fs from "node:fs";
import { createRequire } from "node:module";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";

// pytest reserves ports, because it runs tests in parallel. Otherwise the kernel chooses them.
const reservedPorts = process.env.ZN_TEST_PORTS?.split(",") ?? [];
const directories = [];

process.on("exit", () => {
    for (const directory of directories) fs.rmSync(directory, { recursive: true, force: true });
});

/** Returns "host:port" for a port that is not in use. */
export async function freeAddress() {
    if (reservedPorts.length > 0) return `127.0.0.1:${reservedPorts.shift()}`;
    const server = createServer().listen(0, "127.0.0.1");
    await once(server, "listening");
    const { port } = server.address();
    await once(server.close(), "close");
    return `127.0.0.1:${port}`;
}

/** Changes to a new directory that contains only a peers file, with the replica alpha. */
export async function enterScratchDirectory() {
    directories.push(fs.mkdtempSync(join(tmpdir(), "zmqnet-test-")));
    process.chdir(directories.at(-1));
    const replicas = [{ name: "alpha", address: await freeAddress() }];
    fs.writeFileSync("peers.json", JSON.stringify({ replicas }));
}

/** Imports a module that the package does not export, such as "service/store.js". */
export function importInternal(path) {
    const index = createRequire(import.meta.url).resolve("zmqnet");
    return import(new URL(path, pathToFileURL(index)));
}
