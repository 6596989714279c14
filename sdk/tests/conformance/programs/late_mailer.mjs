// SPDX-License-Identifier: MIT
/* Opens its service on import, and has work that is due before that import has finished. */
import { enqueue, open, service, setTimer } from "zmqnet";

const Mailer = service({
    name: "Mailer",
    state: () => ({ callsN: 0 }),
    commands: {
        order() {
            setTimer(null, 0, "ring");
            enqueue("mail");
        },
        count() {
            this.callsN++;
        },
        ring: () => console.log("timer"),
    },
    tasks: { mail: () => console.log("task") },
});

const mailer = await open(Mailer, { timeout: 60000 });
await mailer.order();
// A scheduler that had started would need only two entries.
for (let i = 0; i < 20; i++) await mailer.count();
console.log("imported");
