// SPDX-License-Identifier: MIT
// Restores a backup as a copy, and appends when its input ends. The argument is the HTTP address.

import { alpha, say, state } from "./preamble.mjs";

const replica = alpha({
    state: state(),
    dataDir: "copy",
    restore: "backup",
    restoreAsCopy: true,
    http: process.argv[2],
});
for await (const _ of process.stdin);
await say(() => replica.append("refused", { timeout: 20000 }));
await replica.close();
