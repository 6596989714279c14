// SPDX-License-Identifier: MIT
// Prints the messages of calls that fail, one on each line.

import { client, until } from "../../node/tests/support/replicas.mjs";

const show = (error) => console.log(error.message);
await client().append(Buffer.alloc(1500000)).catch(show);
await client({ messageMax: 1000 }).send(Buffer.alloc(2000)).catch(show);
await client().ask("zulu", "x").catch(show);
await client().status("zulu").catch(show);
await client().send("x", { quorum: 9 }).catch(show);
await client().send("x", { channel: 200 }).catch(show);
const legacy = client({ via: "charlie", timeout: 1000 });
let error;
await until(
    async () => (error = await legacy.send("x").catch((e) => e)).receipt.cause === "LEGACY",
);
show(error);
await (async () => client({ messageMax: 2 ** 29 }))().catch(show);

console.log("the end");
