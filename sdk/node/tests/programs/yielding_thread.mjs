// SPDX-License-Identifier: MIT
// The worker thread of thread_pool.mjs. It calls the service, and reports when it becomes the
// replica.

import { pathToFileURL } from "node:url";
import { open } from "zmqnet";

const { oneTea, shop, tea } = await import(pathToFileURL("bundled_shop.mjs"));

const s = await open(shop(), { timeout: 120000 });
console.log(await s.add(oneTea));
for await (const n of s.watch.left(tea)) if (n === 2) break;
while (!s.isReplica) await new Promise((resolve) => setTimeout(resolve, 5));
console.log("the thread is the replica");
