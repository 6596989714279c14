// SPDX-License-Identifier: MIT
// Terminates a worker thread while its replica runs a query.

import assert from "node:assert/strict";
import { once } from "node:events";
import { Worker } from "node:worker_threads";
import { Refused } from "zmqnet";
import { alpha, client, state } from "../support/replicas.mjs";

const worker = new Worker(new URL("query_thread.mjs", import.meta.url));
await once(worker, "message");
const outcome = client()
    .read("")
    .catch((error) => error);
await once(worker, "message");
await worker.terminate();
const replica = alpha({ state: state({ query: () => "answer" }) });
assert.ok(!((await outcome) instanceof Refused));
await replica.close();

console.log("the end");
