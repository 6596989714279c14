// SPDX-License-Identifier: MIT
// Ends watches by return(), by a signal, and by close().

import assert from "node:assert/strict";
import { held, node, replica } from "./register.mjs";

const returned = await held();
await returned.watch.return();
assert.equal(await returned.change, "the end");

const controller = new AbortController(),
    { signal } = controller;
const aborted = await held({ signal });
controller.abort(new Error("enough"));
await assert.rejects(aborted.change, /enough/);
await assert.rejects(node.watch("", { signal }).next(), /enough/);

const closed = await held();
await node.close();
assert.equal(await closed.change, "the end");
assert.throws(() => node.watch(""), { kind: "ECLOSED" });
await replica.close();

console.log("the end");
