// SPDX-License-Identifier: MIT
// Passes invalid options, and prints the errors.

import { alpha, client, say } from "./preamble.mjs";

const replica = alpha();
for (const wrong of [
    { timeout: "2s" },
    { quorum: "half" },
    { quorum: 9 },
    "majority",
    { qourum: 1 },
])
    await say(() => client.send("x", wrong));
await say(() => client.ask(5, "x"));
await replica.close();
for (const wrong of [{ state: { apply() {} } }, { http: 8080 }]) await say(() => alpha(wrong));
