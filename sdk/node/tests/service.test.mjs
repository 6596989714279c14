// SPDX-License-Identifier: MIT
// Typed services in one process, with a real log. test_node_unit.py says how to run this file.

import assert from "node:assert/strict";
import * as fs from "node:fs";
import { beforeEach, test } from "node:test";
import * as zmqnet from "zmqnet";
import { Failed, Refused, Stop, context, open } from "zmqnet";
import { until } from "./support/replicas.mjs";
import { enterScratchDirectory } from "./support/scratch.mjs";
import { oneTea, shop, tea } from "./support/shop.mjs";

beforeEach(enterScratchDirectory);

test("a service without any setup serves commands, queries and watches", async () => {
    const Shop = shop(1, {
        commands: {
            crash() {
                this.stock.set("tea", 99);
                null.x;
            },
            keep() {
                globalThis.kept = this.stock;
            },
            misspell() {
                this.stok = 1;
            },
            later: () => Promise.reject(new Error("late")),
            map: () => ({ all: new Map() }),
            nothing() {},
            draw() {
                const { random, uuid, time, token, version } = context();
                return {
                    numbers: [random(), random()],
                    id: uuid(),
                    time: time.getTime(),
                    token,
                    version,
                };
            },
        },
        queries: { now: () => context().timeUs },
    });
    let s = await open(Shop, { timeout: 60000 });
    assert.equal(s.isReplica, true);
    assert.equal(s.client.peers().security, "required");

    const watch = s.watch.left(tea);
    assert.deepEqual(await watch.next(), { value: 0, done: false });
    assert.equal(await s.add({ item: "tea", n: 5 }), 5);
    assert.equal((await watch.next()).value, 5);
    const waiting = watch.next();
    await watch.return();
    assert.ok((await waiting).done);
    assert.equal(s.watch.add, undefined);

    await assert.rejects(s.add({ item: "tea", n: -6 }), {
        name: "Refused",
        code: 409,
        text: "sold out",
    });
    for (const call of [s.misspell, s.later, s.map, s.now, () => s.watch.now().next(), s.crash])
        await assert.rejects(
            call,
            (error) => error instanceof Failed && !(error instanceof Refused),
        );
    await assert.rejects(
        s.crash(),
        /crash has failed, and nothing was changed: TypeError: Cannot read/,
    );
    assert.equal(await s.add({ item: "tea", n: 94 }), 99);
    assert.equal(await s.nothing(), null);
    await s.keep();
    assert.throws(() => kept.get("rum"), /only while its command or query is running/);
    await assert.rejects(
        s.add({ item: new Date(), n: 1 }),
        /TypeError: args.item is an instance of Date/,
    );
    await assert.rejects(s.add({ item: "tea", n: NaN }), /args.n is NaN/);
    await assert.rejects(
        s.using({ signal: AbortSignal.abort(new Error("mine")) }).left(tea),
        /mine/,
    );

    const [a, b] = [await s.draw(), await s.draw()];
    assert.equal(new Set([...a.numbers, ...b.numbers].filter((x) => x >= 0 && x < 1)).size, 4);
    assert.match(a.id, /^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/);
    assert.ok(a.id !== b.id && a.token[1] < b.token[1] && a.time > 1e12);

    let runs = 0;
    await new Promise((resolve) =>
        s.whileLeading(() => (++runs === 1 ? Promise.reject(new Error()) : resolve())),
    );

    const keyed = (key) => s.using({ key }).using({ timeout: 60000 });
    assert.equal(await keyed("a").add(oneTea), 100);
    await assert.rejects(keyed("b").add({ item: "tea", n: -101 }), { code: 409 });
    const open_ = s.watch.left(tea);
    await open_.next();
    const last = open_.next();
    await s[Symbol.asyncDispose]();
    assert.ok((await last).done);
    await assert.rejects(s.left(tea), { kind: "ECLOSED" });

    s = await open(Shop, { timeout: 60000 });
    assert.equal(await s.add(oneTea), 101);
    assert.equal(await keyed("a").add({ n: 1, item: "tea" }), 100);
    await assert.rejects(keyed("a").add({ item: "tea", n: 2 }), { code: 422 });
    await assert.rejects(keyed("b").add({ item: "tea", n: -101 }), { code: 409 });
    assert.equal(await s.left(tea), 101);
    await s.close();
});

test("no entry stops a replica", async () => {
    const s = await open(
        shop(1, {
            commands: {
                raise({ what }) {
                    const { proxy, revoke } = Proxy.revocable({}, {});
                    revoke();
                    const recurse = () => recurse() + 1;
                    if (what === "file") fs.readFileSync("/no/such/file");
                    if (what === "stack") recurse();
                    this.stock.clear();
                    const getter = Object.defineProperty(new Error(), "message", {
                        get() {
                            throw getter;
                        },
                    });
                    throw {
                        getter,
                        null: null,
                        text: "text",
                        proxy,
                        cause: new Stop(),
                        code: Object.assign(new Refused(), { code: 65534 }),
                    }[what];
                },
            },
        }),
        { timeout: 60000 },
    );
    await s.add(oneTea);
    for (const what of ["file", "stack", "getter", "null", "text", "proxy", "cause", "code"])
        await assert.rejects(s.raise({ what }), Failed, what);

    const add = (args) => `{"call": "add", "args": ${args}}`;
    const malformed = [
        add('{"item": "tea", "n": 1e999}'),
        add('{"item": "tea", "n": 9007199254740993}'),
        add('{"a": [{"__proto__": {}}]}'),
        add(`{"item": ${"[".repeat(300000)}${"]".repeat(300000)}}`),
    ];
    for (const body of malformed)
        for (const call of ["append", "read"])
            await assert.rejects(
                s.client[call](body),
                { code: 400 },
                `${call} ${body.slice(0, 200)}`,
            );
    const nested = (levels) =>
        `{"item": "deep", "n": 1, "a": ${"[".repeat(levels - 1)}0${"]".repeat(levels - 1)}}`;
    await assert.rejects(s.client.append(add(nested(191))), { code: 400 });
    await assert.rejects(
        s.add(JSON.parse(nested(191))),
        /TypeError: args.* has a cycle, or more than 190 levels/,
    );
    assert.equal(await s.add(JSON.parse(nested(190))), 1);
    assert.equal(await s.add(oneTea), 2);
    await s.client.backup("last.backup");
    await s.close();
});

// The addon takes short values as strings, and passes a request as a string if it is ASCII.
test("text of any length is stored and returned unchanged", async () => {
    const swap = function ({ text }) {
        return ([text, this.text] = [this.text, text])[0];
    };
    const s = await open(shop(1, { fields: { text: "" }, commands: { swap } }), { timeout: 60000 });
    const texts = [
        "",
        ...["a", "\u20ac"].flatMap((c) =>
            [1, 1363, 1364, 1365, 4094, 4095].map((n) => c.repeat(n)),
        ),
        "",
    ];
    for (let i = 1; i < texts.length; i++)
        assert.equal(await s.swap({ text: texts[i] }), texts[i - 1]);
    await s.close();
});

test("a restored backup is migrated", async () => {
    let s = await open(shop(), { timeout: 60000 });
    await s.using({ key: "k" }).add(oneTea);
    await s.client.backup("last.backup");
    await s.close();
    s = await open(shop(2), { timeout: 60000, dataDir: "restored", restore: "last.backup" });
    assert.deepEqual([await s.using({ key: "k" }).add(oneTea), await s.news()], [1, [0, 1]]);
    await s.close();
});

test("a closed watch is cancelled at the replica", async (t) => {
    const s = await open(shop(), { timeout: 60000 });
    const [{ name }] = (await s.health()).members;
    const held = async (n) =>
        until(async () => (await s.client.status(name)).logs[0].heldQueries === n);
    const stop = new AbortController();
    const watches = Array.from({ length: 200 }, (_, i) =>
        (i % 2 ? s : s.using({ signal: stop.signal })).watch.left({ item: `${i}` }),
    );
    for (const watch of watches) await watch.next();
    watches.forEach((watch) => watch.next().catch(() => {}));
    await held(200);
    const limit = setTimeout(() => process.exit(1), 25000).unref(); // before the queries would time out
    t.after(() => clearTimeout(limit));
    stop.abort();
    await held(100);
    await Promise.all(watches.map((watch) => watch.return()));
    await held(0);
    await s.close();
});

// The text of the definition is the same, and the old handle is never closed.
test("a hot reload runs the latest definition", async () => {
    const load = (edition) =>
        open(shop(1, { queries: { edition: () => edition } }), { timeout: 60000 });
    const handles = [];
    for (const edition of [1, 2, 3]) {
        handles.push(await load(edition));
        assert.deepEqual(
            [
                await handles.at(-1).add(oneTea),
                await handles.at(-1).edition(),
                await handles[0].edition(),
            ],
            [edition, edition, edition],
        );
    }
    await Promise.all(handles.map((handle) => handle.close()));
});
