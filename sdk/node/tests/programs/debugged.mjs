// SPDX-License-Identifier: MIT
// Runs under --inspect, where a breakpoint may hold a command for any time, in any thread.

import { once } from "node:events";
import { Worker, isMainThread } from "node:worker_threads";
import { open } from "zmqnet";
import { bells, patient, within } from "../support/bells.mjs";

const s = await open(bells(), { ...patient, runTimeout: 1 });
await within(s, () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 500));
await s.close();
if (isMainThread) await once(new Worker(new URL(import.meta.url)), "exit");
