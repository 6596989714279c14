// SPDX-License-Identifier: MIT
// Opens a service in worker threads, first alone and then beside the main thread.

import assert from "node:assert/strict";
import { once } from "node:events";
import { Worker } from "node:worker_threads";
import { open } from "zmqnet";
import { shop } from "../support/shop.mjs";

for (const n of [1, 2]) {
    const thread = new Worker(new URL("shop_thread.mjs", import.meta.url));
    assert.deepEqual(await once(thread, "message"), [[n, true]]);
    await thread.terminate();
}
const s = await open(shop(), { timeout: 60000 });
const thread = new Worker(new URL("shop_thread.mjs", import.meta.url));
assert.deepEqual(await once(thread, "message"), [[3, false]]);
await thread.terminate();
await s.close();

console.log("the end");
