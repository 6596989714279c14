// SPDX-License-Identifier: MIT
// Fails commands and queries in a sandbox, and then grows a field until zmqnet warns about it.

import assert from "node:assert/strict";
import { Refused, context, index } from "zmqnet";
import { sandbox } from "zmqnet/testing";
import { command, fails, look, withTable } from "../support/scripted.mjs";

const box = sandbox(
    withTable({}, (t) => ({ n: 0, i: index(t, ["a"]) })),
    { time: new Date(5000) },
);
for (const [act, message] of [
    [() => null.x, /do has failed, and nothing was changed: TypeError: Cannot read/],
    [(s) => (s.m = 1), /m is not a field/],
    [(s) => delete s.n, /cannot be deleted/],
    [(s) => (s.t = new Map()), /cannot be replaced/],
    [(s) => s.t.set(2, undefined), /t\[2\] is undefined/],
    [(s) => s.t.get(undefined), /a key of t is undefined/],
    [(s) => s.t.get(["a"]), /a key of t is an array with fewer than two parts/],
    [(s) => s.t.set(2, { a: [] }), /t\[2\], in the index on a, is an instance of Array/],
    [(s) => s.t.set("k".repeat(5000), {}), /the limit is 4096/],
    [(s) => s.t.set(2, { a: "k".repeat(5000) }), /in the index on a, but the limit/],
    [(s) => (s.n = "x".repeat(1 << 20)), /n has \d+ bytes as JSON/],
    [(s) => s.i.range(1, 2), /has only 1 parts/],
    [(s) => s.i.range({ from: 1 }), /Bounds and the direction are methods/],
])
    fails(() => command(box, (s) => (s.n++, s.t.set(1, { a: 1 }).size, act(s))), message);
assert.throws(
    () =>
        command(box, (s) => {
            s.n++;
            s.t.set(1, {}).size;
            throw new Refused(409, "no");
        }),
    { code: 409, text: "no" },
);
assert.throws(
    () => command(box, () => null.x),
    (error) => error.cause instanceof TypeError,
);
fails(() => look(box, (s) => s.n++), /a query cannot assign to n/);
fails(() => look(box, (s) => s.t.delete(1)), /t is read-only/);
fails(() => look(box, () => context().time), /a query has no time/);
assert.deepEqual(
    look(box, (s) => [s.n, s.t.size, s.i.all().size, Object.keys(s)]),
    [0, 0, 0, ["t", "n", "i"]],
);
assert.throws(context, /zmqnet\/testing/);
box.advance(250);
assert.deepEqual([box.time, command(box, () => context().time)], [new Date(5250), new Date(5250)]);
command(box, (s) => (s.n = null));
for (let i = 1; i <= 40; i++) command(box, (s) => (s.n = "x".repeat(1000 * i)));

console.log("the end");
