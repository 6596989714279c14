// SPDX-License-Identifier: MIT
// Starts a child process at the leader, and prints whether SIGTERM ended it.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { alpha, state } from "./preamble.mjs";

const replica = alpha({ state: state() });
await once(replica, "leadership");
const job = spawn("cat");
(job.kill(), job.stdin.end());
console.log((await once(job, "exit"))[1] === "SIGTERM");
await replica.close();
