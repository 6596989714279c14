// SPDX-License-Identifier: MIT
// A worker thread that waits for a machine which is not running.

import { parentPort } from "node:worker_threads";
import { Cluster } from "zmqnet";

new Cluster("shop.data").wait({ timeout: 600000 });
parentPort.postMessage("waiting");
