// SPDX-License-Identifier: MIT
// Starts alpha and closes it. With the argument "append", it appends an entry in between.

import { alpha, client, state } from "./preamble.mjs";

const replica = alpha({ state: state() });
if (process.argv[2] === "append") await client.append("x");
await replica.close();
