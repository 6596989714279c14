// SPDX-License-Identifier: MIT
// Checks the data directory "service-killed" of tests/recorded/release-0.4.0.tar.xz.

import assert from "node:assert/strict";
import * as zmqnet from "zmqnet";
import { until } from "../../node/tests/support/replicas.mjs";

const s = await zmqnet.open(
    zmqnet.service({
        name: "Jobs",
        state() {
            const jobs = zmqnet.table();
            return { last_id: 0, jobs, byUrgency: zmqnet.index(jobs, ["-priority"]) };
        },
        commands: {
            submit({ priority }) {
                this.jobs.set(++this.last_id, { priority });
                return this.last_id;
            },
        },
        queries: {
            queue() {
                return Array.from(this.byUrgency.all().keys(), (id) => [
                    id,
                    this.jobs.get(id).priority,
                ]);
            },
        },
    }),
    { name: "alpha", dataDir: "alpha", timeout: 60000 },
);
assert.equal(await s.using({ key: "first" }).submit({ priority: 10 }), 1);
await until(async () => (await s.queue()).length !== 2);
assert.deepEqual(await s.queue(), [
    [3, 30],
    [4, 20],
    [1, 10],
]);
await s.close();

console.log("the end");
