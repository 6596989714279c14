// SPDX-License-Identifier: MIT
// Checks the changes, refusals and failures that a watch reports.

import assert from "node:assert/strict";
import * as zmqnet from "zmqnet";
import { until } from "../../node/tests/support/replicas.mjs";
import { held, next, node, replica } from "./register.mjs";

const { hash } = await node.read("");
await until(() =>
    node
        .read("", { knownHash: hash, timeout: 200 })
        .then(assert.fail, (error) => error instanceof zmqnet.Unchanged),
);
await assert.rejects(node.read("", { knownHash: 7 }), TypeError);
assert.throws(() => node.watch("", { refusal: true }), TypeError);
await assert.rejects(node.watch("", { log: "other" }).next(), { kind: "ENOLOG" });

const { watch, change } = await held();
(await node.append("0"), await node.append("1"));
assert.equal(await change, "1");
assert.notEqual((await node.read("", { knownHash: hash })).hash, hash);
(await node.append("2"), await node.append("3"));
assert.equal(await next(watch), "3");

await node.append("gone");
await assert.rejects(watch.next(), { name: "Refused", code: 404, text: "gone" });
const codes = [];
for await (const { code } of node.watch("", { refusals: true })) {
    if (codes.push(code) === 2) break;
    await node.append("4");
}
assert.deepEqual(codes, [404, 0]);

const own = replica.watch("");
(await own.next(), await node.append("fail"));
await assert.rejects(own.next(), { kind: "EAPPLY" });
await replica.close();

console.log("the end");
