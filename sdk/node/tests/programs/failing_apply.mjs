// SPDX-License-Identifier: MIT
// `apply` fails in the way that the first argument names. The second argument is "stops" if the
// log must stop, and "refuses" if it must refuse the entry.

import assert from "node:assert/strict";
import * as fs from "node:fs";
import { Refused, Stop } from "zmqnet";
import { alpha, state, until } from "../support/replicas.mjs";

const failures = {
    stop() {
        throw new Stop("why");
    },
    full_disk() {
        fs.writeFileSync("/dev/full", "x");
    },
    wrapped_system_error() {
        try {
            fs.readFileSync("missing");
        } catch (cause) {
            throw new Error("wrapped", { cause });
        }
    },
    out_of_memory() {
        new ArrayBuffer(2 ** 52);
    },
    syntax_error() {
        JSON.parse("{");
    },
    range_error() {
        new Array(-1);
    },
    null_thrown() {
        throw null;
    },
    refusal_with_system_cause() {
        throw Object.assign(new Refused(400), { cause: { syscall: "open" } });
    },
};
const fail = failures[process.argv[2]],
    stops = process.argv[3] === "stops";
assert.ok(fail);

const replica = alpha({
    state: state({
        apply() {
            fail();
        },
    }),
});
await assert.rejects(replica.append("x"), { name: stops ? "Unknown" : "Refused" });
if (stops) await until(() => replica.logStatus().stoppedIndex > 0);
else await replica.barrier();
await replica.close();

console.log("the end");
