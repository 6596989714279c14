// SPDX-License-Identifier: MIT
// The state stops in the given method, and a backup by the given command must then fail.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { Stop } from "zmqnet";
import { alpha, state, until } from "../support/replicas.mjs";

const [method, command] = process.argv.slice(2);
const replica = alpha({
    state: state({
        [method]() {
            throw new Stop("half way");
        },
    }),
});
await assert.rejects(replica.append("x"));
await until(() => replica.logStatus().stoppedIndex > 0);
await assert.rejects(
    promisify(execFile)(command, ["backup", "-n", "alpha", "copy"]),
    /the state cannot be saved/,
);
await replica.close();

console.log("the end");
