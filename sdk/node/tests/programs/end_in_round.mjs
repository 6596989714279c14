// SPDX-License-Identifier: MIT
// Ends a thread in the middle of a command, which is in the middle of a round. The arguments are
// how it ends (exit or terminate), and which thread runs the replica (main or worker).
// Without arguments, it only checks the state that an earlier run has left.

import assert from "node:assert/strict";
import { once } from "node:events";
import * as fs from "node:fs";
import { Worker, isMainThread, parentPort } from "node:worker_threads";
import { open, service, table } from "zmqnet";

const [how, where] = process.argv.slice(2);
const ENDS = {
    exit: () => process.exit(7),
    terminate() {
        for (parentPort.postMessage("now"); ;);
    },
};
let inRound = 0;

const Pairs = service({
    name: "Pairs",
    state: () => ({ left: table(), right: table() }),
    commands: {
        add() {
            const n = this.left.size + 1;
            this.left.set(n, n);
            assert.equal(this.left.size, n); // passes the write to the library
            if (inRound++ === 0) queueMicrotask(() => (inRound = 0));
            if (inRound === 3 && n > 100) ENDS[how]?.();
            this.right.set(n, n);
            return n;
        },
    },
    queries: {
        sizes() {
            return [this.left.size, this.right.size];
        },
    },
});

async function addForEver() {
    const s = await open(Pairs, { timeout: 60000 });
    for (;;) {
        const results = await Promise.all(Array.from({ length: 64 }, () => s.add()));
        fs.writeFileSync("acknowledged.new", String(Math.max(...results)));
        fs.renameSync("acknowledged.new", "acknowledged");
    }
}

async function check() {
    const s = await open(Pairs, { timeout: 60000 });
    const [left, right] = await s.sizes();
    assert.equal(left, right);
    assert.ok(left >= Number(fs.readFileSync("acknowledged", "utf8")));
    await s.close();
    console.log("the end");
}

if (where === "main" || !isMainThread) await addForEver();
if (where === "worker") {
    const worker = new Worker(new URL(import.meta.url), { argv: [how] });
    worker.on("message", () => worker.terminate());
    assert.deepEqual(await once(worker, "exit"), [how === "exit" ? 7 : 1]);
}
await check();
