// SPDX-License-Identifier: MIT
// Blocks the event loop in a task ("frozen"), in a timer ("read"), or in a slow command ("wait").

import * as fs from "node:fs";
import { enqueue, open, setTimer } from "zmqnet";
import { bells, within } from "../support/bells.mjs";
import { until } from "../support/replicas.mjs";

const block = (ms) => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
let hasStarted;
const s = await open(
    bells({
        commands: {
            read() {
                fs.readFileSync("fifo");
            },
        },
        tasks: {
            frozen: {
                timeout: 3000,
                async run() {
                    await null;
                    block(Infinity);
                },
            },
            wait: { timeout: 3000, attempts: 1, run: () => new Promise(() => (hasStarted = true)) },
        },
    }),
    { timeout: 120000, runTimeout: 120000, dataDir: process.argv[2] },
);
await within(
    s,
    () => void (process.argv[2] === "read" ? setTimer(null, 0, "read") : enqueue(process.argv[2])),
);
await until(() => hasStarted);
await within(s, () => block(23000));
await s.close();
