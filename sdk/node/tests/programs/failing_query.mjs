// SPDX-License-Identifier: MIT
// A query fails locally twice before it answers. The argument is "query" or "async query".

import assert from "node:assert/strict";
import * as fs from "node:fs";
import { Stop } from "zmqnet";
import { alpha, client, state } from "../support/replicas.mjs";

const attempts = [
    () => fs.readFileSync("missing"),
    () => {
        throw new Stop();
    },
    () => "answer",
    () => null.x,
];
const query = { query: () => attempts.shift()(), "async query": async () => attempts.shift()() }[
    process.argv[2]
];
const replica = alpha({ state: state({ query }) });
assert.equal(String((await client().read("")).reply), "answer");
await assert.rejects(client().read(""), { name: "Refused", code: 1 });
await replica.close();

console.log("the end");
