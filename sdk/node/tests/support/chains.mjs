// SPDX-License-Identifier: MIT
// A service in which each timer sets the next timer and enqueues a task.

import * as zmqnet from "zmqnet";
import { context, service, table } from "zmqnet";

export const chains = () =>
    service({
        name: "Chains",
        state: () => ({ fired: 0, early: 0, sent: table(), isOn: true, set: 0 }),
        commands: {
            link({ dueUs }) {
                if (dueUs) {
                    zmqnet.enqueue("send", { n: ++this.fired });
                    this.early += context().timeUs < dueUs;
                }
                if (this.isOn) {
                    zmqnet.setTimer(null, 50, "link", { dueUs: context().timeUs + 50000 });
                    this.set++;
                }
            },
            note({ n }) {
                this.sent.set(n, true);
            },
            stop() {
                this.isOn = false;
            },
        },
        queries: {
            counts() {
                return {
                    set: this.set,
                    fired: this.fired,
                    sent: this.sent.size,
                    early: this.early,
                };
            },
        },
        tasks: { send: (args, task) => task.service.note(args) },
    });
