// SPDX-License-Identifier: MIT
// Appends while 1,100 reads wait. The argument is the caller: "replica" or "client".

import assert from "node:assert/strict";
import { alpha, client, state, until } from "../support/replicas.mjs";

let change,
    polls = 0;
const changed = new Promise((resolve) => (change = resolve));
const replica = alpha({
        state: state({ apply: () => change("changed"), query: () => (polls++, changed) }),
    }),
    node = process.argv[2] === "replica" ? replica : client();
await replica.barrier();
const reads = Array.from({ length: 1100 }, () => node.read("", { timeout: 300000 }));
await until(() => polls >= 1024);
await replica.barrier();
await node.append("x");
assert.ok((await Promise.all(reads)).every(({ reply }) => String(reply) === "changed"));
await replica.close();

console.log("the end");
