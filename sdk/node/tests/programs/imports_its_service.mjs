// SPDX-License-Identifier: MIT
// A task that is due while its module is being imported succeeds at its first attempt. This module
// is the main one, so work does not wait for its end.

import assert from "node:assert/strict";
import { drained, list } from "../support/bells.mjs";
import { s, statesDuringImport } from "./opens_on_import.mjs";

assert.deepEqual([...statesDuringImport], ["pending"]);
await drained(s);
assert.deepEqual([await list(s, "suspended"), (await s.rung()).sent], [[], 1]);
await s.close();

console.log("the end");
