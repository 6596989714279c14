// SPDX-License-Identifier: MIT
// The primary of node:cluster calls a service throughout, and kills each worker that becomes the
// replica.

import assert from "node:assert/strict";
import cluster from "node:cluster";
import { open } from "zmqnet";
import { until } from "../support/replicas.mjs";
import { oneTea, shop, tea } from "../support/shop.mjs";

const s = await open(shop(), { timeout: 120000 });
if (cluster.isWorker) {
    s.whileLeading(() => process.send("leads"));
    process.send("open");
    await new Promise(() => {});
}
assert.ok(s.isReplica);
const results = [],
    leaders = [];
let isOn = true,
    opened = 0;
const load = Promise.all(
    [1, 2, 3].map(async () => {
        while (isOn) results.push(await s.add(oneTea));
    }),
);
cluster.on("message", (worker, text) => (text === "open" ? opened++ : leaders.push(worker)));
for (const _ of [1, 2, 3]) cluster.fork();
await until(() => opened === 3);
for (const i of [0, 1, 2]) {
    await until(() => leaders[i]);
    const before = results.length;
    await until(() => results.length > before + 20);
    assert.ok(!s.isReplica);
    leaders[i].process.kill("SIGKILL");
}
await until(() => s.isReplica); // without workers it is better than none
isOn = false;
await load;
assert.deepEqual(
    results.sort((a, b) => a - b),
    Array.from({ length: await s.left(tea) }, (_, i) => i + 1),
);
await s.close();

console.log("the end");
