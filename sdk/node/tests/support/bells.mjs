// SPDX-License-Identifier: MIT
// A service for timers and tasks. The command `do` runs a function of the test. `ring` counts how
// often it has committed for each id.

import * as zmqnet from "zmqnet";
import { until } from "./replicas.mjs";

let script;
export const bells = ({ commands, ...more } = {}) =>
    zmqnet.service({
        name: "Bells",
        state: () => ({ rung: zmqnet.table() }),
        commands: {
            do() {
                return script(this);
            },
            ring({ id = "tick" }) {
                this.rung.set(id, (this.rung.get(id) ?? 0) + 1);
            },
            ...commands,
        },
        queries: {
            rung() {
                return Object.fromEntries(this.rung);
            },
        },
        ...more,
    });
export const within = (s, given) => ((script = given), s.do());
export const list = (s, state) => s.operator.work({ state });
export const drained = (s) =>
    until(async () => (await s.operator.backlog()).every((row) => row.pending + row.running === 0));
export const patient = { timeout: 60000 };
