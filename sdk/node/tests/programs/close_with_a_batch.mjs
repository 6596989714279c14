// SPDX-License-Identifier: MIT
// Closes a client that has a batch of appends, "at once" or "after a microtask".

import { alpha, client, state } from "../support/replicas.mjs";

const replica = alpha({ state: state() }),
    outside = client();
await outside.append("first");
const calls = Promise.all(Array.from({ length: 100 }, () => outside.append("x")));
if (process.argv[2] === "after a microtask") await null;
await outside.close({ grace: 60000 });
await calls;
await replica.close();

console.log("the end");
