// SPDX-License-Identifier: MIT
// Exits with 7 while it applies the entry "x".

import { alpha, state } from "../support/replicas.mjs";

await alpha({ state: state({ apply: () => process.exit(7) }) }).append("x");
