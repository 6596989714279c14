// SPDX-License-Identifier: MIT
// Options are the own properties of a plain object, and nothing else is taken for them.
// test_node_unit.py says how to run this file.

import assert from "node:assert/strict";
import * as fs from "node:fs";
import { beforeEach, test } from "node:test";
import { Client, Replica, index, open, readPeers, service, table } from "zmqnet";
import { sandbox } from "zmqnet/testing";
import { state } from "./support/replicas.mjs";
import { enterScratchDirectory } from "./support/scratch.mjs";
import { oneTea, shop, tea } from "./support/shop.mjs";

beforeEach(enterScratchDirectory);

const peers = { replicas: [{ name: "alpha", address: "127.0.0.1:1" }] };
// Object.assign() makes a prototype of a key "__proto__" from JSON.
const inheriting = Object.assign({}, JSON.parse('{"__proto__": {"key": "k", "replace": true}}'));
const NO_OPTIONS = [[], new Date(), new Map(), new AbortController().signal, inheriting];

// pytest: quick
test("only a plain object is taken for options", async () => {
    const client = new Client(peers, { timeout: 1 });
    const box = sandbox(shop());
    const takers = [
        (options) => client.append("entry", options),
        (options) => client.read("query", options),
        (options) => client.send("message", options),
        (options) => client.ask("alpha", "message", options),
        (options) => client.watch("query", options),
        (options) => client.updatePeers(peers, options),
        (options) => client.close(options),
        (options) => new Client(peers, options),
        (options) => new Replica(peers, "alpha", options),
        (options) => new Replica(peers, "alpha", { state: state(), logs: [options] }),
        (options) => readPeers(peers, options),
        (options) => open(shop(), options),
        (options) => table(options),
        (options) => index(table(), ["a"], options),
        (options) => sandbox(shop(), options),
        (options) => box.using(options),
        (options) => box.advance(0, options),
    ];
    for (const take of takers) {
        for (const options of NO_OPTIONS)
            await assert.rejects(async () => take(options), /must be a plain object/, `${take}`);
        for (const text of ['{"misspelt": 1}', '{"constructor": 1}', '{"__proto__": {}}'])
            await assert.rejects(async () => take(JSON.parse(text)), /not an option/, `${take}`);
    }
    await client.close(Object.create(null));
});

test("a definition does not silently lose members of a Map or a class", () => {
    class Methods {
        add() {}
    }
    const define = (more) => service({ name: "Shop", state: () => ({ n: 0 }), ...more });
    for (const members of [new Map([["add", () => {}]]), new Methods(), []]) {
        for (const name of ["commands", "queries", "args", "storedAs"])
            assert.throws(() => define({ [name]: members }), /must be a plain object/);
        assert.throws(() => table({ defaults: members }), /must be a plain object/);
    }
});

test("the options of a service are not inherited from the root prototype", async (t) => {
    const inherited = { key: "k", restore: "missing.backup", dataDir: "elsewhere" };
    for (const [name, value] of Object.entries(inherited))
        Object.defineProperty(Object.prototype, name, {
            value,
            configurable: true,
            writable: true,
        });
    t.after(() => Object.keys(inherited).forEach((name) => delete Object.prototype[name]));
    const s = await open(shop(), { timeout: 60000 });
    t.after(s.close);
    for (const [i, caller] of [s, s, s.using({}), s.using({})].entries())
        assert.equal(await caller.add(oneTea), i + 1);
    assert.ok(fs.existsSync("shop.data") && !fs.existsSync("elsewhere"));
});

test("options after the arguments of a call are refused instead of ignored", async (t) => {
    const s = await open(shop(), { timeout: 60000 });
    t.after(s.close);
    const box = sandbox(shop());
    for (const call of [s.add, s.left, s.watch.left, box.add, box.left])
        await assert.rejects(async () => call(oneTea, { key: "k" }), /Pass call options to using/);
    // map() also passes an index and the array.
    assert.deepEqual(await Promise.all([tea, tea].map(s.left)), [0, 0]);
});

test("a handle of a sandbox keeps its key as a real handle does", () => {
    const keyed = sandbox(shop()).using({ key: "k" });
    assert.deepEqual([keyed.add(oneTea), keyed.using({}).add(oneTea)], [1, 1]);
});

test("commands and fields may have the names of inherited properties", () => {
    const box = sandbox(
        service({
            name: "Shop",
            state: () => ({ constructor: 0, then: 5 }),
            commands: {
                toString({ valueOf }) {
                    return (this.constructor += valueOf + this.then);
                },
            },
            queries: {
                constructor() {
                    return { then: this.constructor, inherited: this.valueOf ?? null };
                },
            },
        }),
    );
    assert.equal(box.toString({ valueOf: 2 }), 7);
    assert.deepEqual(box.constructor(), { then: 7, inherited: null });
});
