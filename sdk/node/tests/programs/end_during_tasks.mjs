// SPDX-License-Identifier: MIT
// A worker thread or the process ends while some attempts wait, and others keep starting and
// finishing. After a thread, the main thread takes over, and repeats the attempts.

import assert from "node:assert/strict";
import { once } from "node:events";
import { Worker, isMainThread, parentPort, workerData } from "node:worker_threads";
import { enqueue, open } from "zmqnet";
import { bells, patient, within } from "../support/bells.mjs";
import { until } from "../support/replicas.mjs";

const end = workerData ?? process.argv[2];

async function runTasks() {
    let waitingN = 0;
    const tasks = {
        wait: () => new Promise(() => waitingN++),
        chain: (_, task) => task.service.link(),
    };
    const s = await open(bells({ tasks, commands: { link: () => enqueue("chain") } }), patient);
    await within(s, () => ["wait", "wait", "chain", "chain"].map((name) => enqueue(name)));
    await until(() => waitingN === 2);
}

if (!isMainThread) {
    await runTasks();
    if (end === "terminate") parentPort.postMessage("running");
    else process.exit();
} else if (end === "exit of the process") {
    await runTasks();
    console.log("the end");
    process.exit();
} else {
    const worker = new Worker(new URL(import.meta.url), { workerData: end });
    worker.once("message", () => worker.terminate());
    await once(worker, "exit");
    const s = await open(bells({ tasks: { wait: (_, task) => task.service.ring() } }), patient);
    await until(async () => (await s.rung()).tick >= 2);
    assert.deepEqual(await s.operator.work(), []);
    await s.close();
    console.log("the end");
}
