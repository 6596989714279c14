// SPDX-License-Identifier: MIT
// Continues with the records that PYTHON_JOBS in test_node_service.py has written.

import assert from "node:assert/strict";
import * as zmqnet from "zmqnet";

const { index, open, service, table } = zmqnet;
const s = await open(
    service({
        name: "Jobs",
        state() {
            const jobs = table({ defaults: { priority: 5 } });
            return { last_id: 0, jobs, byUrgency: index(jobs, ["state", "-priority"]) };
        },
        commands: {
            submit({ priority }) {
                this.jobs.set(["é", ++this.last_id], { state: "ready", priority });
                return Array.from(this.byUrgency.range("ready").keys(), ([, id]) => id);
            },
        },
    }),
    { timeout: 60000 },
);
async function indexIds() {
    const { indexes } = JSON.parse((await s.client.read('{"schema": null}')).reply);
    return indexes.map(({ id }) => id);
}
assert.deepEqual(
    [await s.using({ key: "k" }).submit({ priority: 10 }), await s.submit({ priority: 2 })],
    [[1], [1, 3, 2]],
);
assert.deepEqual(await indexIds(), [1], "the index of Python has the same declaration");
await s.close();

console.log("the end");
