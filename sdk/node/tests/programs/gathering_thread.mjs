// SPDX-License-Identifier: MIT
// The worker thread of end_while_gathering.mjs.

import { parentPort } from "node:worker_threads";
import { client } from "../support/replicas.mjs";

const outside = client();
for (let i = 0; i < 10; i++) outside.append("x");

for (parentPort.postMessage("now"); ;);
