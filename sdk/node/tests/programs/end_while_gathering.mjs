// SPDX-License-Identifier: MIT
// Terminates a worker thread, and then exits with 7, each while it gathers appends.

import { once } from "node:events";
import { Worker } from "node:worker_threads";
import { client } from "../support/replicas.mjs";

const worker = new Worker(new URL("gathering_thread.mjs", import.meta.url));
await once(worker, "message");
await worker.terminate();
const outside = client();
for (let i = 0; i < 10; i++) outside.append("x");
process.exit(7);
