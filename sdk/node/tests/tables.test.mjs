// SPDX-License-Identifier: MIT
// The types of stored values, and what a table has in common with a Map.
// test_node_unit.py says how to run this file.

import assert from "node:assert/strict";
import { test } from "node:test";
import { index, table } from "zmqnet";
import { sandbox } from "zmqnet/testing";
import { command, define, fails, look, rows, withTable } from "./support/scripted.mjs";

/* Runs the change on a field that has its default, on a row in place, and on a replaced row. */
function changeEverywhere(before, after, expect) {
    const box = sandbox(define(() => ({ a: { v: before }, t: table() })));
    command(box, (s) => s.t.set(1, { v: before }).set(2, before));
    expect(() => command(box, (s) => (s.a.v = after)), "a.v");
    expect(() => command(box, (s) => (s.t.get(1).v = after)), "t[1].v");
    expect(() => command(box, (s) => s.t.set(2, after)), "t[2]");
}

// pytest: quick
test("a change of a type names the place, both types and the remedy", () => {
    const changes = [
        [1, 1n, " would change from a number to a bigint"],
        [1n, "1", " would change from a bigint to a string"],
        [false, 0, " would change from a boolean to a number"],
        [1, NaN, " would change from a finite number to NaN"],
        [NaN, "1", " would change from a number to a string"],
        [new Map([[7, { n: 1 }]]), new Map([[7, { n: "1" }]]), "[7].n would change"],
        [[0, 0], [0, "05"], "[1] would change"],
        [["a", 1], ["a", "15"], "[1] would change"],
        [[{ n: 1 }], [{ n: NaN }, { n: 2 }], "[0].n would change"],
    ];
    for (const [before, after, text] of changes)
        changeEverywhere(before, after, (run, place) =>
            fails(run, new RegExp(`${RegExp.escape(place + text)}.*\`args\`.*migration`)),
        );
});

test("other changes are free", () => {
    const changes = [
        [1, null],
        [null, NaN],
        [{ n: 1 }, { n: undefined }],
        [{ n: undefined }, { n: "1" }],
        [{ constructor: 1 }, { m: "1" }],
        [1, Infinity],
        [Infinity, NaN],
        [NaN, 1],
        [1, { n: 1 }],
        [new Date(0), "never"],
        [new Set([1]), new Set(["1"])],
        [new Map([[1, 1]]), new Map([["1", "1"]])],
        [
            [1, "a"],
            ["a", 2],
        ],
        [[1], ["a", 1]],
        [[{ v: 1 }, { v: "a" }], [{ v: "a", isFirst: true }]],
    ];
    for (const [before, after] of changes) changeEverywhere(before, after, (run) => run());
});

test("a default, a renamed field and an inserted value have types, which a migration may change", () => {
    const box = sandbox(withTable({ defaults: { n: 0 }, storedAs: { n: "count" } }));
    command(box, (s) => s.t.set(1, {}));
    fails(() => command(box, (s) => (s.t.get(1).n += "5")), /t\[1\]\.n would change/);
    fails(() => command(box, (s) => s.t.set(1, { n: "5" })), /t\[1\]\.n would change/);
    const add = (s) => (s.t.getOrInsert(2, { sum: { cents: 0 } }).sum.cents += undefined);
    fails(() => command(box, add), /t\[2\]\.sum\.cents would change/);

    const migrations = { 2: (data) => data.table("t").update(() => ({ count: "5" })) };
    const next = box.upgrade(withTable({ storedAs: { n: "count" } }, undefined, { migrations }));
    command(next, (s) => (s.t.get(1).n += "5"));
    assert.deepEqual(rows(next), { 1: { n: "55" } });
});

test("a row keeps its types when it moves", () => {
    const box = sandbox(define(() => ({ t: table(), paid: table(), log: [] })));
    command(box, (s) => s.t.set(1, { cents: 10 }));
    const move = (tip, store) =>
        command(box, (s) => {
            const order = s.t.get(1);
            order.cents += tip;
            s.t.set(1, order).delete(1);
            store(s, order);
        });
    const places = {
        "paid[1]": (s, order) => s.paid.set(1, order),
        "t[2]": (s, order) => s.t.set(2, order),
        "paid[1].order": (s, order) => s.paid.set(1, { order }),
        "log[0]": (s, order) => s.log.push(order),
    };
    for (const [place, store] of Object.entries(places))
        fails(() => move("5", store), new RegExp(RegExp.escape(`${place}.cents would change`)));
    move(5, (s, order) => s.t.set(1, order));
    assert.deepEqual(rows(box), { 1: { cents: 15 } });
    move("5", () => {});
    assert.deepEqual(rows(box), {});
});

test("an object keeps its types when its array changes", () => {
    const queue = () => [{ qty: "all" }, { qty: 10 }, { qty: true }];
    const box = sandbox(define(() => ({ queue: queue(), t: table() })));
    command(box, (s) => s.t.set(1, { queue: queue() }));
    const changes = [
        (owner) => owner.queue.shift(),
        (owner) => owner.queue.pop(),
        (owner) => owner.queue.push(owner.queue.shift()),
        (owner) => owner.queue.unshift({ qty: null }),
        (owner) => (owner.queue = owner.queue.filter(({ qty }) => qty !== "all")),
    ];
    for (const ownerOf of [(s) => s, (s) => s.t.get(1)])
        for (const change of changes) {
            const add = (n) => (s) => ((ownerOf(s).queue[1].qty += n), change(ownerOf(s)));
            fails(() => command(box, add("5")), /queue\[\d\]\.qty would change from a number/);
            command(box, add(5));
            command(box, (s) => (ownerOf(s).queue = null));
            command(box, (s) => (ownerOf(s).queue = queue()));
        }
    // Every element is changed or new, so only the identity of an object shows that it has moved.
    command(box, ({ queue }) => {
        queue.shift();
        queue.push({ qty: 1 });
        for (const item of queue) item.isSeen = true;
    });
});

/* Returns what a program sees of an empty Map or table. */
function useAsMap(map) {
    const seen = [Reflect.ownKeys(Map.prototype).filter((name) => !(name in map))];
    seen.push(map.getOrInsert(1, { n: 1 }).n++, map.getOrInsert(1, { n: 9 }).n);
    seen.push(map.getOrInsertComputed(2, (key) => ({ n: 10 * key })).n++);
    seen.push(map.getOrInsertComputed(2, assert.fail).n);
    seen.push(map.getOrInsertComputed(3, () => (map.set(3, { n: 0 }), { n: 3 })).n);
    seen.push(map.set(4, null).getOrInsert(4, { n: 4 }), map.delete(4));
    assert.throws(() => map.getOrInsertComputed(1, {}), TypeError);
    assert.throws(() => map.getOrInsertComputed(5, assert.fail), assert.AssertionError);
    assert.throws(() => map.forEach(), TypeError);
    map.forEach(function (row, key, owner) {
        this.push([row.n++, key, owner === map]);
    }, seen);
    for (const name of ["keys", "values", "entries", Symbol.iterator]) {
        const begin = () => map[name]();
        seen.push(Reflect.ownKeys(Iterator.prototype).filter((name) => !(name in begin())));
        seen.push(begin() instanceof Iterator, begin().drop(1).take(1).toArray());
        seen.push(
            [...begin().map((item, i) => [i, item])],
            begin().reduce((n) => n + 1, 0),
        );
        const iterator = begin();
        seen.push(iterator.next(), iterator.filter(Boolean).toArray(), iterator.next());
    }
    return structuredClone(seen);
}

test("a table behaves like a Map, in a command and in a migration", () => {
    const map = new Map();
    const expected = useAsMap(map);
    const box = sandbox(withTable());
    assert.deepEqual(
        command(box, (s) => useAsMap(s.t)),
        expected,
    );
    assert.deepEqual(rows(box), Object.fromEntries(map));
    assert.equal(
        look(box, (s) => s.t.getOrInsert(1, {}).n),
        3,
    );
    fails(() => look(box, (s) => s.t.getOrInsert(9, {})), /read-only/);
    fails(() => command(box, (s) => s.t.forEach(async () => {})), /cannot wait/);

    let seen;
    const migrations = { 2: (data) => void (seen = useAsMap(data.table("t"))) };
    const migrated = sandbox(withTable()).upgrade(withTable({}, undefined, { migrations }));
    assert.deepEqual([seen, rows(migrated)], [expected, Object.fromEntries(map)]);
});

test("the fields of a migration have the methods of a Map", () => {
    function migrate({ fields }) {
        const missing = Reflect.ownKeys(Map.prototype).filter((name) => !(name in fields));
        fields.set("a", 0).clear();
        fields.getOrInsert("a", { n: 1 }).n++;
        fields.getOrInsertComputed("b", (name) => ({ n: name.length }));
        fields.forEach((value) => (value.n *= 10));
        assert.deepEqual([missing, fields.size, fields.values().toArray().length], [[], 2, 2]);
    }
    const state = () => ({ a: null, b: null });
    const box = sandbox(define(state)).upgrade(define(state, { migrations: { 2: migrate } }));
    assert.deepEqual(
        look(box, (s) => [s.a.n, s.b.n]),
        [20, 10],
    );
});

test("a search has the helpers of an iterator, and can be read again", () => {
    const box = sandbox(withTable({}, (t) => ({ byN: index(t, ["-n"]) })));
    command(box, (s) => [1, 2, 3].forEach((n) => s.t.set(n, { n })));
    command(box, (s) => {
        const range = s.byN.all().gte(2);
        assert.deepEqual(range.map(({ n }) => n).toArray(), [3, 2]);
        assert.deepEqual(range.keys().take(1).toArray(), [3]);
        assert.deepEqual([range.next().value.n, range.first().n, range.size], [3, 3, 2]);
        s.t.forEach((row, key) => s.t.set(key + 10, { n: (row.n *= 2) })); // and it ends
    });
    assert.deepEqual(Object.keys(rows(box)), ["1", "2", "3", "11", "12", "13"]);
    const kept = look(box, (s) => s.t.values().map(({ n }) => n));
    assert.throws(() => kept.toArray(), /only while its command or query is running/);
});

test("an assignment to a property of a table fails, because it would store nothing", () => {
    const box = sandbox(withTable({}));
    assert.throws(() => command(box, (s) => void (s.t["tea"] = 5)), /Use set\(key, value\)/);
});
