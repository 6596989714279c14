// SPDX-License-Identifier: MIT
// Retries an append whose outcome is unknown.

import { client } from "./preamble.mjs";

await client.append("first");
let retry;
while (retry?.name !== "Unknown")
    retry = await client.append("slow", { timeout: 500 }).catch((error) => error);
console.log("unknown");
const retried = await client.append("slow", { retry });
console.log(retried.id === retry.receipt.id, String((await client.append("last")).reply));
