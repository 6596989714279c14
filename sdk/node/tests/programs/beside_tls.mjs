// SPDX-License-Identifier: MIT
// A mesh with keys encrypts through OpenSSL, and so does the TLS that runs before, beside and
// after it. Prints the libraries that the package loads.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import tls from "node:tls";

async function echoOverTls() {
    const psk = Buffer.alloc(32, 7),
        ciphers = "PSK-AES256-GCM-SHA384";
    const server = tls.createServer({ ciphers, pskCallback: () => psk }, (socket) =>
        socket.pipe(socket),
    );
    await once(server.listen(0, "127.0.0.1"), "listening");
    const socket = tls.connect({
        host: "127.0.0.1",
        port: server.address().port,
        ciphers,
        maxVersion: "TLSv1.2",
        checkServerIdentity() {},
        pskCallback: () => ({ psk, identity: "test" }),
    });
    socket.end("hello");
    assert.equal(String(await once(socket, "data")), "hello");
    server.close();
}
const libraries = () =>
    new Set(readFileSync("/proc/self/maps", "utf8").match(/\/\S+\.(so|node)\b\S*/g));

await echoOverTls();
const before = libraries();
const { Client, Replica, initKeys } = await import("zmqnet");
const loaded = [...libraries()].filter((path) => !before.has(path));

initKeys("peers.json");
const http = process.argv[2],
    state = () => ({ apply: ({ body }) => body, save: () => "", load() {} });
const replicas = [
    new Replica("peers.json", "alpha", { state: state(), http }),
    new Replica("peers.json", "bravo", { state: state() }),
];
const client = new Client("peers.json", { timeout: 60000 }),
    entry = Buffer.alloc(100000, "x");
for (let i = 0; i < 5; i++) {
    const [{ reply }] = await Promise.all([client.append(entry), echoOverTls()]);
    assert.ok(reply.equals(entry));
}
assert.ok((await fetch(`http://${http}/livez`)).ok);
await Promise.all([client, ...replicas].map((node) => node.close()));
await echoOverTls();
console.log(JSON.stringify(loaded));
