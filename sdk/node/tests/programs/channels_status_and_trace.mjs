// SPDX-License-Identifier: MIT
// Runs alpha beside bravo and charlie, and checks channels, progress, status, trace and reload.

import assert from "node:assert/strict";
import { once } from "node:events";
import * as fs from "node:fs";
import { alpha, client, serve, until } from "../support/replicas.mjs";

const replica = alpha({ channels: [7], messageMax: 100, logLevel: "debug" }),
    outside = client();
const [record] = await once(replica, "logLine");
assert.match(record.id, /^\w+\.\w+/);
serve(replica, (message) => message.answer(`${message.channel} ${message.sender}`));
assert.equal(String((await outside.ask("alpha", "x", { channel: 7 })).reply), "7 client");
assert.equal(String((await replica.ask("alpha", "x")).reply), "0 replica");
await assert.rejects(replica.send(Buffer.alloc(101)), { kind: "ETOOBIG" });
assert.equal((await outside.ask(null, "x", { idempotent: true })).of, 1);

await until(async () =>
    (await replica.status()).peers.every(({ state }) => ["self", "up"].includes(state)),
);
const seen = [];
const receipt = await replica.send("x", {
    waitAll: true,
    attempts: 1,
    onProgress: ({ name }) => seen.push(name),
});
assert.deepEqual(seen.sort(), ["alpha", "bravo", "charlie"]);
assert.ok((await outside.trace("bravo", receipt.id)).steps.some(({ kind }) => kind === "handled"));
assert.ok(
    (await outside.status("charlie")).counters.some(
        ({ name, value }) => name === "delivered" && value > 0,
    ),
);
assert.equal((await outside.reload("alpha")).peersHash, replica.peers().hash);
fs.writeFileSync("peers.json", "{");
await assert.rejects(outside.reload("alpha"), /peers.json/);
await replica.close();

console.log("the end");
