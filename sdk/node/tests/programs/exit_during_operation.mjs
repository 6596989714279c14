// SPDX-License-Identifier: MIT
// Exits while the threads of several operations are talking to a machine.

import { Cluster, Replica } from "zmqnet";

const state = { apply() {}, save: () => "", load() {} };
const { cluster } = new Replica(new Cluster("alpha"), "alpha", { create: true, state });
await cluster.wait({ timeout: 60000 });
await Promise.any(Array.from({ length: 8 }, () => cluster.wait({ timeout: 60000 })));
new Cluster(".").wait({ timeout: 600000 }).catch(() => {});
process.exit(7);
