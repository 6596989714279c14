// SPDX-License-Identifier: MIT
// Makes a query that fails, and is therefore logged, for each line of its input.

import { createInterface } from "node:readline";
import { Refused, Replica } from "zmqnet";

const state = {
    apply() {},
    query(query) {
        throw new Error(query);
    },
    save: () => "",
    load() {},
};
const replica = new Replica("peers.json", "alpha", { state, timeout: 60000 });
for await (const line of createInterface(process.stdin))
    await replica
        .read(line)
        .catch((error) => error instanceof Refused && console.log("refused", line));
