// SPDX-License-Identifier: MIT
// Appends to a log by its name, without a name, and by a wrong name.

import { Client } from "zmqnet";
import { alpha, client, say, state } from "./preamble.mjs";

const replica = alpha({ state: state({ apply: () => "done" }), log: "jobs" });
(async () => {
    for await (const message of replica) message.answer();
})();
for (const log of ["jobs", undefined, "other"])
    await say(async () =>
        String((await new Client("peers.json", { timeout: 20000, log }).append("x")).reply),
    );
console.log((await client.ask("alpha", "x")).deliveries.alpha.outcome);
await replica.close();
