// SPDX-License-Identifier: MIT
// Checks that the entry of exit_in_apply.mjs is applied after a restart.

import assert from "node:assert/strict";
import { alpha, state } from "../support/replicas.mjs";

const applied = [];
const replica = alpha({
    state: state({
        apply(entry) {
            applied.push(String(entry.body));
        },
    }),
});
await replica.barrier();
assert.deepEqual(applied, ["x"]);
await replica.close();

console.log("the end");
