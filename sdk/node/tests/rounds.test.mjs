// SPDX-License-Identifier: MIT
// Calls that wait together run together, in one turn of the event loop. test_node_unit.py says how
// to run this file.
//
// A stall of the machine can end any series of calls early. So these tests repeat their calls until
// they have seen one long series.

import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { beforeEach, test } from "node:test";
import { Refused, open, service } from "zmqnet";
import { bells, patient, within } from "./support/bells.mjs";
import { alpha, client, state } from "./support/replicas.mjs";
import { enterScratchDirectory } from "./support/scratch.mjs";

beforeEach(enterScratchDirectory);

const CALLS = 64;
const SERIES_MIN = 4;
const BURSTS_MAX = 500;

const all = (call) => Promise.all(Array.from({ length: CALLS }, (_, i) => call(i)));

function spin(ms) {
    for (const end = performance.now() + ms; performance.now() < end;);
}

/** Calls `step` in each turn of the event loop, until the result is called. */
function inEachTurn(step) {
    let immediate;
    (function turn() {
        immediate = setImmediate(turn);
        step();
    })();
    return () => clearImmediate(immediate);
}

/** Counts the calls of note() that no microtask has separated. They have shared a turn. */
class Series {
    longest = 0;
    #length = 0;

    note() {
        if (this.#length++ === 0) queueMicrotask(() => (this.#length = 0));
        this.longest = Math.max(this.longest, this.#length);
    }

    async expect(burst) {
        for (let i = 0; i < BURSTS_MAX && this.longest < SERIES_MIN; i++) await burst();
        assert.ok(this.longest >= SERIES_MIN, `at most ${this.longest} calls have shared a turn`);
    }
}

/** `add` calls `onAdd`, and `get` calls `onGet`, with their argument `id`. */
function openCounter({ onAdd = () => {}, onGet = () => {} }) {
    const Counter = service({
        name: "Counter",
        state: () => ({ n: 0 }),
        commands: {
            add({ id }) {
                this.n++;
                onAdd(id);
                return this.n;
            },
        },
        queries: {
            get({ id }) {
                onGet(id);
                return this.n;
            },
        },
    });
    return open(Counter, patient);
}

test("commands share a turn", async () => {
    const series = new Series();
    const s = await openCounter({ onAdd: () => series.note() });
    await series.expect(() => all(() => s.add())).finally(() => s.close());
});

test("queries share a turn", async () => {
    const series = new Series();
    const s = await openCounter({ onGet: () => series.note() });
    await series.expect(() => all(() => s.get())).finally(() => s.close());
});

test("watches share a turn", async () => {
    let series = new Series();
    const s = await openCounter({ onGet: () => series.note() });
    const watches = await all((id) => s.watch.get({ id }));
    await all((id) => watches[id].next());
    series = new Series();
    const change = async () => {
        const n = await s.add();
        for (const { value } of await all((id) => watches[id].next())) assert.equal(value, n);
    };
    await series.expect(change).finally(() => s.close());
});

test("the entries and the queries of a state machine share a turn", async () => {
    const [entries, queries] = [new Series(), new Series()];
    const replica = alpha({
        state: state({ apply: () => entries.note(), query: () => queries.note() }),
    });
    const caller = client();
    try {
        await entries.expect(() => all(() => caller.append("x")));
        await queries.expect(() => all(() => caller.read("x")));
    } finally {
        await Promise.all([caller.close(), replica.close()]);
    }
});

/** Returns the most calls that have run between two turns. Each call takes at least `ms`. */
async function mostInOneTurn(method, ms) {
    let [inTurn, most] = [0, 0];
    function onCall() {
        most = Math.max(most, ++inTurn);
        spin(ms);
    }
    const s = await openCounter({ onAdd: onCall, onGet: onCall });
    const stop = inEachTurn(() => (inTurn = 0));
    // While a result is handled, the next series arrives. Node.js delivers it in the same turn.
    await all(() => s[method]().then(() => spin(3)));
    stop();
    await s.close();
    return most;
}

// The package's allowance of 5 ms is renewed at most twice between two turns of the test.
const ALLOWANCES = 3;

test("slow commands leave turns for the rest of the program", async () => {
    const most = await mostInOneTurn("add", 26); // two of them use up the longest time slice
    assert.ok(most <= 2 * ALLOWANCES, `${most} commands have shared a turn`);
});

test("slow queries leave turns for the rest of the program", async () => {
    const most = await mostInOneTurn("get", 3); // an allowance may cover one, and then two more
    assert.ok(most <= 3 * ALLOWANCES, `${most} queries have shared a turn`);
});

test("a command that fails does not harm the others of its round", async () => {
    const series = new Series();
    const s = await openCounter({
        onAdd(id) {
            series.note();
            if (id % 2 === 1) throw new Refused(409, "odd");
        },
    });
    const results = [];
    const add = (id) =>
        s.add({ id }).then(
            (n) => results.push(n),
            (error) => assert.equal(error.code, 409),
        );
    await series.expect(() => all(add));
    assert.equal(await s.get(), results.length);
    assert.equal(new Set(results).size, results.length);
    await s.close();
});

test("what a command defers runs outside of all commands", async () => {
    const storage = new AsyncLocalStorage();
    const s = await open(bells(), patient);
    const deferred = [];
    const command = (state) => {
        const use = () => assert.throws(() => state.rung, /only while/);
        deferred.push(Promise.resolve().then(use), new Promise(process.nextTick).then(use));
        const before = storage.getStore() ?? null;
        storage.run("of a command", () => {});
        return before;
    };
    const stores = await all(() => storage.run("of a caller", () => within(s, command)));
    assert.deepEqual(stores, Array(CALLS).fill(null));
    await Promise.all(deferred);
    await s.close();
});

test("a command may close its service", async () => {
    let closed;
    let s = await openCounter({ onAdd: (id) => id === CALLS / 2 && (closed ??= s.close()) });
    const outcomes = await all((id) => s.add({ id }).catch(() => undefined));
    await closed;
    s = await openCounter({});
    const n = await s.get();
    assert.ok(outcomes.every((outcome) => outcome === undefined || outcome <= n));
    assert.ok(n <= CALLS);
    await s.close();
});
