// SPDX-License-Identifier: MIT
// Opens a service through a helper, and defines what its task needs only after many commands.

import { enqueue, open } from "zmqnet";
import { bells, list, patient, within } from "../support/bells.mjs";

const send = { attempts: 1, run: (_, task) => task.service.ring({ id: late }) };
const openBells = async () => await open(bells({ tasks: { send } }), patient);

export const s = await openBells();
export const statesDuringImport = new Set();
await within(s, () => enqueue("send"));
for (let i = 0; i < 10; i++) {
    await s.ring();
    statesDuringImport.add((await list(s, "any"))[0]?.state);
}
const late = "sent";
