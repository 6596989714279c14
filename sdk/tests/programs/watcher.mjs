// SPDX-License-Identifier: MIT
// Prints each value that it watches.

import { client } from "../../node/tests/support/replicas.mjs";

for await (const { reply } of client().watch("")) console.log(String(reply));
