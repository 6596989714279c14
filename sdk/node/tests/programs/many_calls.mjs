// SPDX-License-Identifier: MIT
// Makes 50,000 calls at once. The arguments are the caller ("replica" or "outside") and the
// method.

import assert from "node:assert/strict";
import * as fs from "node:fs";
import { Replica } from "zmqnet";
import { alpha, client, serve, state, until } from "../support/replicas.mjs";

const logged = () => ({ state: state({ query() {} }) });
const replica = alpha(logged()),
    bravo = new Replica("peers.json", "bravo", logged()),
    outside = client();
const [caller, method] = process.argv.slice(2);
const call = (...options) => ({ replica, outside })[caller][method]("x", ...options);
(serve(replica), serve(bravo));
await until(() => call().catch(() => false));
const threads = () => fs.readdirSync("/proc/self/task").length,
    before = threads();
const { signal } = new AbortController();
const calls = Array.from({ length: 50000 }, () => call({ signal }));
assert.ok(threads() < before + 10);
await Promise.all(calls);
await Promise.all([replica.close(), bravo.close()]);

console.log("the end");
