// SPDX-License-Identifier: MIT
// Prints the shard of some keys, as computed and as reported, and checks that all shards are
// dropped at the end.

import assert from "node:assert/strict";
import { Replica, Shards, shardOf } from "zmqnet";

const dropped = [];
class Part {
    last = "";
    constructor(shard) {
        this.shard = shard;
    }
    apply({ body }) {
        this.last = body;
        return String(this.shard.number);
    }
    async query() {
        return this.last;
    }
    save() {
        return this.last;
    }
    load(saved) {
        this.last = saved;
    }
    drop({ hasLeft }) {
        dropped.push([this.shard.name, hasLeft]);
    }
}
assert.throws(() => new Shards(new Part()), /needs a class/);
assert.throws(
    () => new Replica("peers.json", "alpha", { state: new Part(), log: "kv" }),
    /without `create_shard`/,
);
const replica = new Replica("peers.json", "alpha", {
    state: new Shards(Part),
    log: "kv",
    timeout: 60000,
});
assert.equal(replica.peers({ log: "kv" }).shards, 4);
for (const shardKey of ["", "a", Buffer.from("\0b"), "c"])
    console.log(`${shardOf(shardKey, 4)} ${(await replica.append(shardKey, { shardKey })).reply}`);
await assert.rejects(replica.append("x"), /Pass `shardKey`/);
assert.equal(replica.logStatus().shards, 4);
for await (const { reply } of replica.watch("", { shardKey: "c" })) {
    assert.equal(String(reply), "c");
    break;
}
const log = `kv.${shardOf("c", 4)}-of-4`;
await replica.barrier({ log });
assert.equal(replica.logStatus(log).leader, "alpha");
await replica.close();
assert.deepEqual(
    dropped.sort(),
    [0, 1, 2, 3].map((number) => [`kv.${number}-of-4`, false]),
);
