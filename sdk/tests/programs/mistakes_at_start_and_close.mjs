// SPDX-License-Identifier: MIT
// Fails to start twice, closes twice, and uses a closed replica.

import { alpha, client, say, state } from "./preamble.mjs";

for (const wrong of [{ dataDir: "peers.json/x" }, { http: "nowhere" }])
    await say(() => alpha({ state: state(), ...wrong }));
const replica = alpha({ state: state() });
client.ask("alpha", "x").catch(() => {});
for await (const message of replica) {
    await Promise.all([replica.close(), replica.close()]);
    message.answer();
    await say(() => message.refuse(0));
    await say(() => replica.read("x"));
}
