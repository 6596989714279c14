// SPDX-License-Identifier: MIT
// Terminates a worker thread at the given moment, and then runs its replica at the same HTTP
// address.

import assert from "node:assert/strict";
import { once } from "node:events";
import { Worker } from "node:worker_threads";
import { alpha, state } from "../support/replicas.mjs";

const [moment, HTTP] = process.argv.slice(2);
const worker = new Worker(new URL("replica_thread.mjs", import.meta.url), {
    workerData: moment,
    env: { HTTP },
});
await once(worker, "message");
await worker.terminate();

const applied = new Set();
const replica = alpha({
    state: state({
        apply(entry) {
            applied.add(String(entry.body));
        },
    }),
    http: HTTP,
});
await replica.barrier();
assert.ok(applied.has(moment === "in apply" ? moment : "x"));
await replica.close();

console.log("the end");
