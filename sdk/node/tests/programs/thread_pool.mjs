// SPDX-License-Identifier: MIT
// Only starts a worker thread.

import { Worker } from "node:worker_threads";

new Worker(new URL("yielding_thread.mjs", import.meta.url));
