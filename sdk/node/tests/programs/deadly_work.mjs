// SPDX-License-Identifier: MIT
// A task and a timer exit with 7. After enough restarts both are suspended, and the program
// succeeds.

import assert from "node:assert/strict";
import { enqueue, open, setTimer } from "zmqnet";
import { bells, drained, list, patient, within } from "../support/bells.mjs";

const s = await open(
    bells({
        commands: {
            exit() {
                process.exit(7);
            },
        },
        tasks: { die: () => process.exit(7), send: (args, task) => task.service.ring(args) },
    }),
    patient,
);
await within(
    s.using({ key: "once" }),
    () =>
        void [
            enqueue("send", { id: "sent" }),
            enqueue("die"),
            setTimer(null, 0, "exit"),
            setTimer(null, 0, "ring"),
        ],
);
await drained(s);
assert.deepEqual((await list(s, "suspended")).map((item) => item.call).sort(), ["die", "exit"]);
const { tick, sent } = await s.rung();
assert.ok(tick === 1 && sent >= 1);
await s.close();
