// SPDX-License-Identifier: MIT
// Calls the key-value store of examples/kv, and prints what its counterpart in Python prints.

import { Client, Refused } from "zmqnet";

const mesh = new Client("peers.json");
console.log(
    `b'${(await mesh.append("put sea green")).reply}'`,
    String((await mesh.read("get sea")).reply),
);
const { receipt } = await mesh.ask("alpha", "put sea red").catch((error) => error);
console.log(String((await mesh.read("get sea")).reply), receipt.deliveries.alpha.outcome);
await mesh
    .append("nonsense")
    .catch((error) =>
        console.log(error.code, error instanceof Refused && error.receipt.index > 0 && "True"),
    );
