// SPDX-License-Identifier: MIT
// The worker thread of terminate_replica_thread.mjs. It posts a message at the moment that
// `workerData` names.

import { parentPort, workerData } from "node:worker_threads";
import { alpha, state } from "../support/replicas.mjs";

const block = (where) => {
    if (where === workerData) for (parentPort.postMessage("now"); ;);
};
const replica = alpha({
    state: state({
        apply(entry) {
            block(String(entry.body));
        },
    }),
    http: process.env.HTTP,
});
await replica.barrier();
if (workerData === "in apply") replica.append("in apply");
if (workerData === "busy")
    for (let i = 0; i < 100; i++)
        (async () => {
            for (;;) await replica.append("x");
        })();
await replica.append("x");
if (workerData === "closing") (replica.close(), block("closing"));
if (workerData === "exit") (parentPort.postMessage("now"), process.exit());
parentPort.postMessage("now");
