// SPDX-License-Identifier: MIT
// Opens a service with wrong options, without a majority, and on ports that are in use.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:net";
import * as zmqnet from "zmqnet";
import { open } from "zmqnet";
import { oneTea, shop, tea } from "../support/shop.mjs";

const Shop = shop();
await assert.rejects(open(Shop, { peers: "missing.json" }), /missing.json/);
await assert.rejects(open(Shop, { name: "nobody" }), /nobody/);
await assert.rejects(
    open(Shop, { name: "alpha", dataDir: "a", readyTimeout: 300 }),
    /Shop is not ready: /,
);
const block = async (port) => once(createServer().listen(port, "127.0.0.1").unref(), "listening");
await block(zmqnet.readPeers("peers.json").replicas[1].port);
await assert.rejects(open(Shop, { name: "bravo", dataDir: "b" }), { kind: "EADDRINUSE" });

let s = await open(Shop, { timeout: 60000 });
await assert.rejects(open(Shop, { name: "alpha" }), /Give each replica its own/);
await s.add(oneTea);
const caller = await open(Shop, { timeout: 60000, replica: false });
await s.close();
await block(zmqnet.readPeers("shop.data/peers.json").replicas[0].port);
s = await open(Shop, { timeout: 60000 });
assert.deepEqual([await s.left(tea), await caller.left(tea)], [1, 1]);
await s.close();

console.log("the end");
