// SPDX-License-Identifier: MIT
// Interrupts commands in the main thread and in a worker thread. An interruption skips all `finally`
// blocks, but it must leave nothing behind.

import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { once } from "node:events";
import { Worker, isMainThread } from "node:worker_threads";
import { context, open } from "zmqnet";
import { bells, patient, within } from "../support/bells.mjs";

function spin() {
    for (;;);
}

function printForEver() {
    process.stdout._write = () => {
        delete process.stdout._write;
        spin();
    };
    console.log("lost");
}

const validate = spin;
const args = { ring: { "~standard": { version: 1, vendor: "test", validate } } };
const s = await open(bells({ args }), { ...patient, runTimeout: 1000 });
const INTERRUPTED = { name: "Failed", message: /interrupted after 1 s/ };
let kept;
const commands = [
    (state) => spin((kept = state)),
    () => new AsyncLocalStorage().run("store", spin),
    () => Object.defineProperty({}, "result", { get: spin, enumerable: true }),
    printForEver,
];
for (const command of isMainThread ? commands : commands.slice(0, 1)) {
    await assert.rejects(within(s, command), INTERRUPTED);
    assert.throws(context, /only while/);
    assert.throws(() => kept.rung, /only while/);
}
await assert.rejects(s.ring(), INTERRUPTED);
assert.equal(await within(s, () => 7), 7);
await s.close();

if (isMainThread) {
    assert.deepEqual(await once(new Worker(new URL(import.meta.url)), "exit"), [0]);
    console.log("the end");
}
