// SPDX-License-Identifier: MIT
// Holds 3,000 watches with one signal, and never ends them.

import assert from "node:assert/strict";
import { until } from "../../node/tests/support/replicas.mjs";
import { next, node, queries, replica } from "./register.mjs";

const { signal } = new AbortController();
const watches = Array.from({ length: 3000 }, (_, i) => node.watch(String(i), { signal }));
await Promise.all(watches.map(next));
queries.runs = 0;
const changes = Promise.all(watches.map(next));
await until(() => queries.runs >= watches.length);
(await node.read(""), await node.append("1"));
assert.deepEqual(new Set(await changes), new Set(["1"]));
await replica.close();

console.log("the end");
