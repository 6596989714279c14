// SPDX-License-Identifier: MIT
// Leaves a data directory with a snapshot. The argument is the zmqnet command.

import { once } from "node:events";
import { alpha, state } from "../support/replicas.mjs";

const replica = alpha({ state: state({ save: () => "saved" }) });
await replica.append("x");
const { execFile } = await import("node:child_process");
await once(execFile(process.argv[2], ["backup", "copy"]), "exit"); // takes a snapshot
await replica.close();

console.log("the end");
