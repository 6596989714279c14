// SPDX-License-Identifier: MIT
// The worker thread of terminate_in_query.mjs. Its query never returns.

import { parentPort } from "node:worker_threads";
import { alpha, state } from "../support/replicas.mjs";

await alpha({
    state: state({
        query() {
            for (parentPort.postMessage("now"); ;);
        },
    }),
}).barrier();
parentPort.postMessage("ready");
