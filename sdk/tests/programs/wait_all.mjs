// SPDX-License-Identifier: MIT
// Uses `waitAll` at a replica and at a client.

import { Client, Replica } from "zmqnet";

const alpha = new Replica("peers.json", "alpha");
(async () => {
    for await (const message of alpha) message.answer();
})();
console.log((await alpha.send("x", { quorum: 1, waitAll: true })).have);
await alpha.close();
await new Client("peers.json")
    .send("x", { waitAll: true })
    .catch((error) => console.log(error.message));
