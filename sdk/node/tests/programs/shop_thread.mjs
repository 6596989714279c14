// SPDX-License-Identifier: MIT
// The worker thread of threads_and_main.mjs. It posts the result of one call, and whether it is
// the replica.

import { pathToFileURL } from "node:url";
import { parentPort } from "node:worker_threads";
import { open } from "zmqnet";

const { oneTea, shop } = await import(pathToFileURL("bundled_shop.mjs"));

const s = await open(shop(), { timeout: 60000 });
parentPort.postMessage([await s.add(oneTea), s.isReplica]);
parentPort.on("message", () => {});
