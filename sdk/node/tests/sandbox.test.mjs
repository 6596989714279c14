// SPDX-License-Identifier: MIT
// Services without a log: values, transactions, tables, keys, and changes of the definition.
// test_node_unit.py says how to run this file.

import assert from "node:assert/strict";
import * as fs from "node:fs";
import { test } from "node:test";
import { inspect } from "node:util";
import { runInNewContext } from "node:vm";
import { Refused, index, service, table } from "zmqnet";
import { sandbox } from "zmqnet/testing";
import { importInternal } from "./support/scratch.mjs";
import { command, define, fails, look, rows, withTable } from "./support/scripted.mjs";

// pytest: quick
test("a value is preserved or refused", () => {
    const box = sandbox(
        define(() => ({ a: null, t: table() }), { commands: { echo: (args) => args } }),
    );
    const kept = () => [
        NaN,
        -0,
        -Infinity,
        1e21,
        2n ** 70n,
        undefined,
        { a: undefined },
        new Date(1),
        Buffer.from([255]),
        "\\ud800\n",
        { $map: [] },
        { $$set: { $date: 1 } },
        { $$set: 1, $: 2 },
        JSON.parse('{"__proto__": {"a": 1}}'),
        new Map([[NaN, new Set([1n])]]),
        { b: 1, a: 2 },
    ];
    command(box, (s) => ((s.a = kept()), s.t.set(1, kept())));
    assert.equal(
        inspect(
            look(box, (s) => [s.a, s.t.get(1)]),
            { depth: null },
        ),
        inspect([kept(), kept()], { depth: null }),
    );
    command(
        box,
        (s) => (s.a = runInNewContext("({ list: [1], map: new Map([[1, new Date(0)]]) })")),
    );
    assert.deepEqual(
        look(box, (s) => s.a),
        { list: [1], map: new Map([[1, new Date(0)]]) },
    );
    assert.deepEqual(box.echo(runInNewContext("({ a: [-0], $map: 1, b: { $date: 'x' } })")), {
        a: [-0],
        $map: 1,
        b: { $date: "x" },
    });

    const cycle = {};
    cycle.next = cycle;
    class Order {}
    for (const [value, message] of [
        [
            new Map([["x y", [new Order()]]]),
            /\["x y"\]\[0\] is an instance of Order, which cannot be stored/,
        ],
        [cycle, /has a cycle/],
        [new Set([{}]), /has an object as a key/],
        [{ f() {} }, /\.f is a function/],
        [new Date("never"), /is an invalid Date/],
        [Object.create(null), /is an object without a class/],
        [new (class Stock extends Map {})(), /is an instance of Stock/],
        [new (class List extends Array {})(), /is an instance of List/],
        [new Uint8Array(1), /is an instance of Uint8Array/],
        [[1, , 3], /\[1\] is a hole/],
        ...[
            { [Symbol()]: 1 },
            Object.defineProperty({}, "c", { value: 1 }),
            Object.assign([], { [Symbol()]: 1 }),
            ...[[1], new Map(), new Set(), new Date(0)].map((b) => Object.assign(b, { tea: 1 })),
        ].map((b) => [b, /would be lost/]),
    ]) {
        fails(() => command(box, (s) => (s.a = value)), message);
        fails(() => command(box, (s) => s.t.set(2, value)), message);
        assert.throws(() => define(() => ({ value })), message);
    }
    for (const value of [new Date(), NaN, 1n, new Map(), [undefined], Buffer.alloc(1)])
        assert.throws(() => box.echo({ value }), /TypeError: args.value.* JSON cannot carry/);
});

// pytest: quick
test("an invalid definition is refused with the reason", () => {
    const refuses = (more, text) =>
        assert.throws(() => service({ name: "A", state: () => ({}), ...more }), text);
    refuses({ commands: { async a() {} } }, /the command a is async/);
    refuses({ queries: { *a() {} } }, /the query a is async or a generator/);
    refuses({ commands: { close() {} } }, /Rename the command/);
    refuses({ queries: { then() {} } }, /Rename the query/);
    refuses({ commands: { a() {} }, queries: { a() {} } }, /Rename the query/);
    refuses({ commands: { ["__proto__"]() {} } }, /not a valid name for a command/);
    refuses({ migrations: { 1() {} } }, /the first migration is 2/);
    refuses({ migrations: { 2() {}, 4() {} } }, /lacks migration 3/);
    refuses({ comands: {} }, /not an option/);
    refuses({ state: () => [] }, /plain object/);
    refuses({ state: () => ({ since: new Date() }) }, /since needs a constant default/);
    refuses({ state: () => ({ i: index(table(), ["a"]) }) }, /must be a field of the same state/);
    refuses({ state: () => ({ t: index(table(), "a") }) }, /needs the names of its fields/);
    refuses({ state: () => ({ a: { t: table() } }) }, /cannot be stored/);
    refuses({ state: () => ({ a: 1, b: 1 }), storedAs: { b: "a" } }, /both stored as a/);
    refuses({ args: { a: {} } }, /no such command, query or task/);
    refuses({ commands: { a() {} }, args: { a: {} } }, /must be a Standard Schema/);
});

test("keys have the same bytes as in Python", async () => {
    const { encodePart } = await importInternal("service/layout.js");
    const { readStored } = await importInternal("service/values.js");
    const keys = fs.readFileSync(new URL("../../tests/service_keys.json", import.meta.url), "utf8");
    for (const [value, isDescending, key] of readStored(keys))
        assert.equal(Buffer.from(encodePart(value, isDescending), "latin1").toString("hex"), key);

    const sorted = [
        null,
        false,
        true,
        -Infinity,
        -(10n ** 30n),
        -1e21,
        -10,
        -9.5,
        -1e-9,
        0,
        5e-324,
        1,
        1.5,
        2n,
        10,
        2 ** 60,
        Infinity,
        Buffer.from([]),
        Buffer.from([0]),
        "",
        "\0",
        "\x01",
        "a",
        "a\0",
        "\uffff",
        "\u{1f600}",
        new Date(-1),
        new Date(1),
    ];
    const box = sandbox(withTable({}, (t) => ({ down: index(t, ["-key"]) })));
    command(box, (s) => [...sorted].reverse().forEach((key) => s.t.set(key, { key })));
    assert.deepEqual(
        look(box, (s) => [[...s.t.keys()], [...s.down.all().reverse().keys()]]),
        [sorted, sorted],
    );
});

test("a command that searches for its own changes takes linear work", () => {
    const box = sandbox(withTable({}, (t) => ({ byN: index(t, ["n"]) })));
    command(box, (s) => {
        for (let i = 0; i < 3000; i++) s.t.set(i, { n: 100 + (i % 10) });
    });
    let reads = 0;
    const { is } = Object;
    Object.is = (a, b) => (reads++, is(a, b));
    command(box, (s) => {
        for (let row; (row = s.byN.all().gte(100).first());) row.n -= 100;
    });
    Object.is = is;
    assert.ok(reads > 3000 && reads < 100 * 3000, `${reads}`);
});

test("a row without an indexed field is found when it gets the field", () => {
    const box = sandbox(withTable({}, (t) => ({ i: index(t, ["owner.name"]) })));
    const count = (s) => s.i.count("ada");
    command(box, (s) => {
        const rows = Array.from({ length: 100 }, (_, i) => (i % 2 ? {} : { owner: null }));
        rows.forEach((row, i) => count(s) + s.t.set(i, row).size);
        rows.forEach((row, i) => ((row.owner = { name: "ada" }), assert.equal(count(s), i + 1)));
    });
    assert.equal(look(box, count), 100);
});

test("an index finds a change that no setter notices", () => {
    const box = sandbox(withTable({}, (t) => ({ i: index(t, ["until"]) })));
    command(box, (s) => {
        for (let i = 0; i < 100; i++) s.t.set(i, { until: new Date(5) }) && s.i.count(null);
        delete s.t.get(0).until;
        s.t.get(1).until.setTime(6);
        assert.deepEqual([s.i.count(null), s.i.count(new Date(6))], [1, 1]);
    });
});

test("rows that share an object still do so after a long scan", () => {
    const box = sandbox(withTable());
    command(box, (s) => {
        for (let i = 0; i < 2000; i++)
            s.t.set(i, { tags: [], text: "x".repeat(10000), bytes: Buffer.from("abcd") });
    });
    const share = (s) => void (s.t.get(0).tags = s.t.get(1).tags);
    command(box, (s) => {
        share(s);
        // A shared pool of bytes would keep the rows too.
        for (const { bytes } of s.t.values()) assert.equal(bytes.buffer.byteLength, 4);
        s.t.get(0).tags.push(1);
    });
    look(box, (s) => assert.deepEqual(s.t.get(1).tags, [1]));
});

test("a search needs a value, and a bound must have the type of every row", () => {
    const box = sandbox(withTable({}, (t) => ({ i: index(t, ["-until"]) })));
    command(box, (s) => s.t.set(1, { until: 5 }).set(2, { until: 6n }).set(3, {}));
    for (const source of ["t", "i"])
        for (const method of ["range", "first", "count"])
            fails(() => look(box, (s) => s[source][method](...[])), /needs a value.*use all\(\)/);
    const purge = (s) => s.i.all().lt(9).size;
    assert.equal(look(box, purge), 2);
    for (const until of ["7", new Date(7), Buffer.from("7"), false])
        fails(
            () => command(box, (s) => (s.t.set(4, { until }), purge(s))),
            /a bound in a search of i is a number, but t\[4\] has a \w+ there/,
        );
});

test("a long scan keeps a row while the command refers to any object in it", () => {
    const box = sandbox(withTable());
    const row = () => ({
        date: new Date(0),
        bytes: Buffer.alloc(10000),
        map: new Map([["a", { n: 0 }]]),
        set: new Set(),
    });
    command(box, (s) => {
        for (let i = 0; i < 2000; i++) s.t.set(i, row());
    });
    const holds = [
        ({ date }) => date.setTime.bind(date, 1),
        ({ bytes }) => Buffer.prototype.fill.bind(bytes.subarray(1), 1),
        ({ map }) => Object.assign.bind(null, map.get("a"), { n: 1 }),
        ({ set }) => set.add.bind(set, 1),
    ];
    command(box, (s) => {
        const changes = Array.from(s.t, ([key, value]) => holds[key]?.(value));
        for (const change of changes) change?.();
    });
    const expected = holds.map(row);
    holds.forEach((hold, key) => hold(expected[key])());
    look(box, (s) => assert.deepEqual([...s.t.all().lt(4)], expected));
});

test("a rollback preserves what it does not know", () => {
    const Old = withTable({}, () => ({ n: 0 }));
    const New = (b) =>
        withTable({ defaults: { b, note: undefined } }, (t) => ({
            n: 0,
            u: table(),
            byB: index(t, ["b", "a"]),
        }));
    const old = sandbox(Old);
    command(old, (s) => s.t.set(0, { a: 0 }));
    const next = old.upgrade(New("none"));
    command(next, (s) =>
        [1, 2, 3].forEach((a) => s.t.set(a, { a, b: `b${a}`, note: "x" }), s.u.set(1, 2)),
    );
    command(old, (s) => {
        s.t.get(1).a = 10;
        s.t.set(2, { a: 20 });
        s.t.set(4, s.t.get(3)).delete(3);
        s.t.set(5, { a: 50 });
    });
    const expected = {
        0: { a: 0, b: "none" },
        1: { a: 10, b: "b1", note: "x" },
        2: { a: 20, b: "b2", note: "x" },
        4: { a: 3, b: "b3", note: "x" },
        5: { a: 50, b: "none" },
    };
    assert.deepEqual(
        [rows(next), look(next, (s) => [...s.byB.all().keys()])],
        [expected, [1, 2, 4, 0, 5]],
    );
    command(next.upgrade(Old), (s) => (s.t.get(0).a = 60));
    assert.throws(() => old.upgrade(New("edited")), /has changed from "none" to "edited"/);
    const again = old.upgrade(New("none"));
    assert.deepEqual(
        look(again, (s) => [s.n, s.u.get(1), [...s.byB.range("none").keys()]]),
        [0, 2, [5, 0]],
    );

    const renamed = again.upgrade(
        define(
            () => {
                const jobs = table({ storedAs: { z: "a" } });
                return { jobs, m: 0, byZ: index(jobs, ["z"]) };
            },
            { storedAs: { jobs: "t", m: "n" } },
        ),
    );
    command(renamed, (s) => ((s.byZ.first(60).z = 61), s.m++));
    assert.deepEqual(
        look(old, (s) => [s.t.get(0).a, s.n]),
        [61, 1],
    );

    assert.throws(() => old.upgrade(define(() => ({ t: new Map() }))), /S.t is stored as a table/);
    assert.throws(() => old.upgrade(define(() => ({ other: 0 }))), /shares no field/);
    command(old, (s) => s.t.set(6, { a: 50 }));
    const Unique = withTable({}, (t) => ({ i: index(t, ["a"], { unique: true }) }));
    assert.throws(
        () => old.upgrade(Unique),
        /an index cannot be built: a must be unique in t, but two rows have 50/,
    );
    command(old, (s) => s.t.delete(6));
    assert.equal(
        look(old.upgrade(Unique), (s) => s.i.all().size),
        5,
    );
});

test("a field that is indexed gets a default", () => {
    const release = (defaults) => withTable({ defaults }, (t) => ({ i: index(t, ["p"]) }));
    const old = sandbox(release());
    command(old, (s) => s.t.set(0, {}).set(1, {}).set(2, { p: 5 }));
    const next = old.upgrade(release({ p: 7 }));
    assert.deepEqual(
        look(next, (s) => [...s.i.all().keys()]),
        [2, 0, 1],
    );
    const skipped = (s) => Array.from(s.i.all().lt(9).keys(), (key) => ((s.t.get(0).p = 9), key));
    assert.deepEqual(command(next, skipped), [2, 1]);
    assert.equal(
        command(next, (s) => (s.t.clear(), s.i.all().size)),
        0,
    );
});

// pytest: slow, zod
test("schemas check arguments and commits but not reads", async () => {
    const { z } = await import("zod");
    const Row = z.object({ n: z.number().min(0) });
    const release = (schema) =>
        withTable({ schema }, () => ({}), {
            args: {
                put: z.object({
                    key: z.number(),
                    n: z.number().default(1),
                    more: z.array(z.object({})).optional(),
                }),
                rename: z.object({ a: z.number().optional() }).transform(({ a }) => ({ b: a })),
                later: z.object({}).refine(async () => true),
            },
            commands: {
                put({ key, n }) {
                    this.t.set(key, { n });
                },
                rename: (args) => args,
                later() {},
            },
        });
    const box = sandbox(release(Row));
    box.put({ key: 1 });
    assert.throws(() => box.put({ key: "1" }), { code: 400, text: /^put.key is not valid: / });
    assert.throws(() => box.put({ key: 1, more: [{ note: "x" }] }), {
        code: 501,
        text: "put.more[0].note does not exist in this release",
    });
    assert.deepEqual(box.rename({ a: 1 }), { b: 1 });
    fails(() => box.later({}), /a schema is async/);
    fails(() => box.put({ key: 2, n: -1 }), /t\[2\].n is not valid/);
    fails(() => command(box, (s) => (s.t.get(1).n = "1")), /t\[1\].n is not valid/);

    const stricter = box.upgrade(
        release(z.object({ n: z.number().min(5), note: z.string().optional() })),
    );
    assert.equal(
        command(stricter, (s) => s.t.get(1).n),
        1,
    );
    command(stricter, (s) => s.t.set(2, { n: 5, note: "only the schema names this field" }));
    box.put({ key: 2, n: 6 });
    assert.deepEqual(rows(stricter)[2], { n: 6, note: "only the schema names this field" });
});

test("a sandbox keeps many rows in order", () => {
    const box = sandbox(withTable()),
        all = [...Array(5000).keys()],
        isKept = (n) => n > 1200 && (n < 2000 || n > 4000);
    command(box, (s) => all.forEach((n) => s.t.set((n * 7919) % 5000, 0)));
    command(box, (s) => all.forEach((n) => isKept(n) || s.t.delete(n)));
    assert.deepEqual(
        look(box, (s) => [
            [...s.t.keys()],
            [...s.t.all().reverse().keys()],
            s.t.all().gte(1990).lte(4900).size,
        ]),
        [all.filter(isKept), all.filter(isKept).reverse(), 910],
    );
});
