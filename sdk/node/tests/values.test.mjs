// SPDX-License-Identifier: MIT
// Generated values of the types that only Node.js has. sdk/tests/conformance/test_values.py has the
// rules that both packages share. test_node_unit.py says how to run this file.

import assert from "node:assert/strict";
import { test } from "node:test";
import { inspect } from "node:util";
import { table } from "zmqnet";
import { sandbox } from "zmqnet/testing";
import { command, define, look } from "./support/scripted.mjs";

/* Unlike deepEqual(), this shows the order of a Map, a Set and an object. */
const meaning = (value) => inspect(value, { depth: null, maxArrayLength: null });

function generator(seed) {
    const below = (n) => (seed = (seed * 48271) % 2147483647) % n;
    const pick = (...choices) => choices[below(choices.length)];
    const several = (make) => Array.from({ length: below(4) }, make);
    const bytes = (length) => Buffer.from(Array.from({ length }, () => pick(0, 1, below(256))));
    const names = ["$map", "$$set", "$", "$number", "10", "2", "-1", "constructor", "toJSON"];
    const pieces = ['"', "\\", "\\ud800", "\0\n", "é😀", "$date", "12345678901234567"];
    const text = () => pick(pick(...names), several(() => pick(...pieces)).join(""));
    const finite = (number) => (Number.isFinite(number) ? number : 0);
    const large = () => (below(2e9) + 1) * 2 ** (25 + below(30));
    const number = () =>
        pick(-0, 0, 5e-324, 1e20, 1e21, large(), -large(), finite(bytes(8).readDoubleLE()));
    const plain = () => pick(null, true, false, text(), number(), number());
    const bigint = () => BigInt(below(3) - 1) * 10n ** BigInt(below(40)) + BigInt(below(2));
    const date = () => new Date(pick(-8.64e15, 8.64e15, -1, below(2e9) * 1001));
    const part = () => pick(plain(), bigint(), date(), bytes(below(5)), Infinity, -Infinity);
    const primitive = () => pick(plain(), bigint(), undefined, NaN, -Infinity);
    const object = (make) => Object.fromEntries(several(() => [text(), make()]));

    function json(depth) {
        const inner = () => json(depth - 1);
        return depth === 0
            ? plain()
            : pick(
                  plain,
                  () => several(inner),
                  () => object(inner),
              )();
    }

    function stored(depth) {
        const inner = () => stored(depth - 1);
        const map = () => new Map(several(() => [primitive(), inner()]));
        const containers = [() => several(inner), () => object(inner), map];
        const leaves = [primitive, part, () => new Set(several(primitive))];
        return pick(...leaves, ...(depth > 0 ? [...containers, ...containers] : []))();
    }
    return { json, stored, key: () => pick(part(), [part(), part()]) };
}

test("generated values keep their meaning", () => {
    const box = sandbox(
        define(() => ({ a: null, t: table() }), { commands: { echo: ({ value }) => value } }),
    );
    const make = generator(1);
    for (let i = 0; i < 2000; i++) {
        const [json, key, value] = [make.json(3), make.key(), [make.stored(3)]];
        assert.equal(meaning(box.echo({ value: json })), meaning(json));
        command(box, (s) => ((s.a = null), s.t.clear()));
        command(box, (s) => ((s.a = value), s.t.set(key, value)));
        const copies = look(box, (s) => [s.a, s.t.get(key), ...s.t.keys()]);
        assert.equal(meaning(copies), meaning([value, value, key]));
    }
});

test("generated defaults keep their meaning", () => {
    const make = generator(2);
    const values = [-0, ...Array.from({ length: 300 }, () => make.stored(3))];
    const box = sandbox(define(() => ({ values, t: table({ defaults: { values } }) })));
    command(box, (s) => s.t.set(1, {}));
    const copies = look(box, (s) => [s.values, s.t.get(1).values]);
    assert.equal(meaning(copies), meaning([values, values]));
});

test("a call may have more unknown fields than a function has arguments", () => {
    const drop = { "~standard": { validate: () => ({ value: {} }) } };
    const box = sandbox(define(() => ({ a: 0 }), { commands: { f() {} }, args: { f: drop } }));
    const args = Object.fromEntries(Array.from({ length: 110000 }, (_, i) => [i.toString(36), 0]));
    assert.throws(() => box.f(args), { code: 501 });
});
