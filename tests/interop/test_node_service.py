# SPDX-License-Identifier: MIT
"""clients/node/service: typed services, in real processes. test_node_types.py has their types."""

import json
import signal

import pytest
from test_node import pytestmark, run, run_alone, start  # noqa: F401 - the skip is ours too

from support import python
from support.mesh import Mesh
from support.wait import holds_for, wait_until

# shop(1) and shop(2) are two versions. In the second, an old command counts in a new field.
SHOP = """
const { Failed, context, open, service } = zmqnet;
const shop = (version = 1, { fields, commands, queries, migrations, as = version } = {}) => service({
    name: "Shop",
    version: as,
    state: () => ({ stock: new Map(), ...(version >= 2 && { calls: 0, opened: null }), ...fields }),
    commands: {
        add({ item, n }) {
            const left = (this.stock.get(item) ?? 0) + n;
            if (left < 0) throw new Refused(409, "sold out");
            if (version >= 2) this.calls++;
            this.stock.set(item, left);
            return left;
        },
        ...(version >= 2 && { clear() { this.stock.clear(); } }),
        ...commands,
    },
    queries: {
        left({ item }) { return this.stock.get(item) ?? 0; },
        ...(version >= 2 && { news() { return [this.calls, this.opened]; } }),
        ...queries,
    },
    migrations: migrations ?? (as >= 2 ? { 2() { this.opened = this.stock.get("tea"); } } : {}),
});
const tea = { item: "tea" }, oneTea = { item: "tea", n: 1 };
"""

# A process that evaluates each line of its input, and prints the result.
WORKER = """
import { createInterface } from "node:readline";
import * as zmqnet from "zmqnet";
const { Refused } = zmqnet;
""" + SHOP + """
let s, load;
const leaderships = [], watched = [];
function startLoad() {
    load = { results: [], isOn: true };
    const loop = async () => { while (load.isOn) load.results.push(await s.add(oneTea)); };
    load.done = Promise.all([loop(), loop(), loop()]);
}
async function stopLoad() {
    load.isOn = false;
    await load.done;
    return load.results;
}
async function watchTea() {
    for await (const n of s.watch.left(tea)) watched.push(n);
}
process.on("SIGTERM", () => s.close().then(() => process.exit()));
for await (const line of createInterface({ input: process.stdin })) {
    try {
        console.log(JSON.stringify({ value: (await eval(line)) ?? null }));
    } catch (error) {
        console.log(JSON.stringify({ error: `${error.code ?? error.name}: ${error.message}` }));
    }
}
"""


class Worker:
    def __init__(self, mesh, definition="shop()", **options):
        """Begins to open the service."""
        self.proc = start(mesh, WORKER)
        self._lines = 1
        options = json.dumps({"timeout": 120000, **options})
        self.proc.write(f"open({definition}, {options}).then((opened) => void (s = opened))\n")

    def _outcome(self):
        wait_until(lambda: len(self.proc.out.all()) >= self._lines or self.proc.code is not None, 30, "an answer")
        assert self.proc.code is None
        return json.loads(self.proc.out.all()[self._lines - 1])

    def opened(self):
        assert self._outcome() == {"value": None}
        return self

    def refusal(self):
        """Of open()."""
        return self._outcome()["error"]

    def attempt(self, line):
        self._lines += 1
        self.proc.write(line + "\n")
        return self._outcome()

    def __call__(self, line):
        outcome = self.attempt(line)
        assert "error" not in outcome, outcome
        return outcome["value"]

    def wait(self, condition):
        wait_until(lambda: self(condition), 15, condition)

    def wait_for_load(self):
        self.wait(f"load.results.length > {self('load.results.length')} + 20")

    def stop(self):
        self.proc.signal(signal.SIGTERM)
        assert self.proc.wait(30) == 0


def member(mesh, name, definition="shop()"):
    return Worker(mesh, definition, name=name, dataDir=name)


def assert_once_each(results, total):
    """Each add() of 1 gives another number, and they leave no gap."""
    assert sorted(results) == list(range(1, total + 1))


# ---- one process ----

def test_calls_without_any_setup():
    run_alone(SHOP + """
const Shop = shop(1, { commands: {
    crash() { this.stock.set("tea", 99); null.x; },
    misspell() { this.stok = 1; },
    later: () => Promise.reject(new Error("late")),
    map: () => ({ all: new Map() }),
    nothing() {},
    draw() {
        const { random, uuid, time, token, version } = context();
        return { numbers: [random(), random()], id: uuid(), time: time.getTime(), token, version };
    },
}, queries: { now: () => context().timeUs } });
let s = await open(Shop, { timeout: 60000 });
assert.equal(s.isReplica, true);
assert.equal(fs.statSync("shop.data").mode & 0o777, 0o700);
assert.equal(zmqnet.readPeers("shop.data/peers.json").security, "required");

const watch = s.watch.left(tea);
assert.deepEqual(await watch.next(), { value: 0, done: false });
assert.equal(await s.add({ item: "tea", n: 5 }), 5);
assert.equal((await watch.next()).value, 5);
const waiting = watch.next();
await watch.return();
assert.ok((await waiting).done);
assert.equal(s.watch.add, undefined);

await assert.rejects(s.add({ item: "tea", n: -6 }), { name: "Refused", code: 409, text: "sold out" });
for (const call of [s.misspell, s.later, s.map, s.now, () => s.watch.now().next(), s.crash])
    await assert.rejects(call, (error) => error instanceof Failed && !(error instanceof Refused));
await assert.rejects(s.crash(), /crash has failed with TypeError/);
assert.equal(await s.left(tea), 99);
assert.equal(await s.nothing(), null);
await assert.rejects(s.add({ item: new Date(), n: 1 }), /TypeError: args.item is an instance of Date/);
await assert.rejects(s.add({ item: "tea", n: NaN }), /args.n is NaN/);
await assert.rejects(s.using({ signal: AbortSignal.abort(new Error("mine")) }).left(tea), /mine/);

const [a, b] = [await s.draw(), await s.draw()];
assert.equal(new Set([...a.numbers, ...b.numbers].filter((x) => x >= 0 && x < 1)).size, 4);
assert.match(a.id, /^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/);
assert.ok(a.id !== b.id && a.token[1] < b.token[1] && a.version === 1 && a.time > 1e12);

let runs = 0;
await new Promise((resolve) => s.whileLeading(() => (++runs === 1 ? Promise.reject(new Error()) : resolve())));

const keyed = (key) => s.using({ key }).using({ timeout: 60000 });
assert.equal(await keyed("a").add(oneTea), 100);
await assert.rejects(keyed("b").add({ item: "tea", n: -101 }), { code: 409 });
const open_ = s.watch.left(tea);
await open_.next();
const last = open_.next();
await s[Symbol.asyncDispose ?? Symbol.for("nodejs.asyncDispose")]();
assert.ok((await last).done);
await assert.rejects(s.left(tea), { kind: "ECLOSED" });

s = await open(Shop, { timeout: 60000 });
assert.equal(await s.add(oneTea), 101);
assert.equal(await keyed("a").add({ n: 1, item: "tea" }), 100);
await assert.rejects(keyed("a").add({ item: "tea", n: 2 }), { code: 422 });
await assert.rejects(keyed("b").add({ item: "tea", n: -101 }), { code: 409 });
assert.equal(await s.left(tea), 101);
await s.close();
""")


def test_no_entry_stops_a_replica():
    run_alone(SHOP + r"""
const s = await open(shop(1, { commands: { raise({ what }) {
    const { proxy, revoke } = Proxy.revocable({}, {});
    revoke();
    const recurse = () => recurse() + 1;
    if (what === "file") fs.readFileSync("/no/such/file");
    if (what === "stack") recurse();
    throw { null: null, text: "text", proxy, cause: new Error("", { cause: new Stop() }),
            code: Object.assign(new Refused(), { code: 65534 }) }[what];
} } }), { timeout: 60000 });
await s.add(oneTea);
for (const what of ["file", "stack", "null", "text", "proxy", "cause", "code"])
    await assert.rejects(s.raise({ what }), Failed, what);

const schema = JSON.parse((await s.client.read('{"schema": null}')).reply);
const bogus = (change) => JSON.stringify({ schema: { ...schema, ...change } });
const add = (args) => `{"call": "add", "args": ${args}}`;
const malformed = [
    "", "{", "null", "[]", "7", "{}", Buffer.from('{"call": "\xff"}', "latin1"), '{"call": 1}',
    '{"call": "add", "more": 1}', '{"call": "add", "__proto__": {}}', '{"call": "add", "key": 1}',
    '{"call": "add", "key": ""}', `{"call": "add", "key": "${"k".repeat(256)}"}`,
    add("null"), add("[]"), add('{"item": "tea", "n": 1e999}'), add('{"a": [{"__proto__": {}}]}'),
    add(`{"item": ${"[".repeat(300000)}${"]".repeat(300000)}}`),
    '{"schema": 1}', '{"schema": {}}', '{"schema": null, "more": 1}',
    bogus({}), bogus({ fields: {} }), bogus({ version: 0 }), bogus({ version: 2 }), bogus({ commands: [] }),
    bogus({ fields: { stock: null } }), bogus({ fields: { stock: {} } }), bogus({ fields: { "a b": { default: 1 } } }),
    bogus({ fields: { a: { default: { $map: 1 } } } }), bogus({ fields: { a: { default: { $date: "x" } } } }),
];
for (const body of malformed)
    for (const call of ["append", "read"])
        await assert.rejects(s.client[call](body), { code: 400 }, `${call} ${body.slice(0, 200)}`);
for (const name of ["__proto__", "constructor", "toString", "", "x".repeat(1000000)])
    for (const call of ["append", "read"])
        await assert.rejects(s.client[call](JSON.stringify({ call: name })), { code: 501 });
await assert.rejects(s.client.append('{"call": "left"}'), { code: 501 });
await assert.rejects(s.client.read('{"call": "add"}'), { code: 501 });

for (const name of ["__proto__", "constructor", "\ud800\n"])
    assert.equal(await s.using({ key: name }).add({ item: name, n: 1 }), 1);
const nested = (levels) => `{"item": "deep", "n": 1, "a": ${"[".repeat(levels - 1)}0${"]".repeat(levels - 1)}}`;
await assert.rejects(s.client.append(add(nested(65))), { code: 400 });
await assert.rejects(s.add(JSON.parse(nested(65))), /TypeError: args has a circle, or more than 64 levels/);
assert.equal(await s.add(JSON.parse(nested(64))), 1);
assert.equal(await s.add(oneTea), 2);
await s.client.backup("last.backup");
await s.close();
""")


def test_stop_stops_the_replica_and_its_next_start():
    with Mesh(1, run=0) as mesh:
        definition = "shop(1, { commands: { stop() { throw new zmqnet.Stop('no room'); } } })"
        first = Worker(mesh, definition).opened()
        first("void s.stop().catch(() => {})")
        wait_until(lambda: first.proc.err.matching("cannot be applied"), 10, "the replica stops")
        first.stop()
        assert "no room" in Worker(mesh, definition).refusal()


def test_definitions_that_are_refused():
    run_alone(SHOP + r"""
const refuses = (more, text) => assert.throws(() => service({ name: "A", state: () => ({}), ...more }), text);
refuses({ commands: { async a() {} } }, /the command a is async/);
refuses({ queries: { *a() {} } }, /the query a is async or a generator/);
refuses({ commands: { close() {} } }, /rename the command/);
refuses({ queries: { then() {} } }, /rename the query/);
refuses({ commands: { a() {} }, queries: { a() {} } }, /rename the query/);
refuses({ commands: { ["__proto__"]() {} } }, /no name for a command/);
refuses({ migrations: { 2() {} } }, /the migration 2 would never run/);
refuses({ comands: {} }, /no option/);
refuses({ state: () => [] }, /plain object/);

const shared = [], circle = {};
circle.next = circle;
class Order {}
for (const [a, text] of [
    [new Map([["x y", [new Order()]]]), /a\["x y"\]\[0\] is an instance of Order.*use a plain object/],
    [{ b: shared, c: shared }, /a.c is an object that the state has in another place.*store a copy/],
    [circle, /a.next is an object/],
    [new Set([{}]), /a has an object as a key/],
    [{ f() {} }, /a.f is a function/],
    [{ get g() { return 1; } }, /a.g is a getter/],
    [new Date("never"), /a is an invalid Date/],
    [Object.create(null), /a is an object without a class/],
    [new (class Stock extends Map {})(), /a is an instance of Stock/],
    [[1, , 3], /a would be different after a snapshot/],
    [{ [Symbol()]: 1 }, /a would be different/],
    [Object.assign(new Map(), { tea: 1 }), /a would be different/],
    [{ b: [1, , 3] }, /a would be different/],
    [[{ [Symbol()]: 1 }], /a would be different/],
    [{ b: Object.defineProperty({}, "c", { value: 1 }) }, /a.b.c is a getter, or hidden/],
    ...[[1], new Set(), new Date(0), Buffer.alloc(1)].map((b) => [{ b: Object.assign(b, { tea: 1 }) }, /a.b would be different/]),
    [{ b: Object.assign([], { [Symbol()]: 1 }) }, /a.b would be different/],
    [JSON.parse("[".repeat(5000) + "]".repeat(5000)), /a has more than 400 levels/],
])
    refuses({ state: () => ({ a }) }, text);
refuses({ state: () => ({ a: shared, b: shared }) }, /b is an object that/);
""")


def test_a_snapshot_restores_the_state_or_does_not_count():
    program = run_alone(SHOP + r"""
import { inspect } from "node:util";
const many = Array.from({ length: 4500 }, (_, i) => (i * 7919) % 4500);
const values = () => ({
    list: [...many], set: new Set(many), map: new Map(many.map((i) => [i, { i }])),
    object: Object.fromEntries(many.flatMap((i) => [[`k${i}`, i], [i, i]])),
    odd: [NaN, -0, -Infinity, 2n ** 70n, undefined, { a: undefined }, new Date(1), Buffer.from([255]), "\ud800\n",
          { $map: [] }, { $$set: 1, $: 2 }, JSON.parse('{"__proto__": {"a": 1}}'), new Map([[NaN, new Set([1n])]])],
});
const show = (value) => inspect(value, { depth: null, maxArrayLength: null }); // with the order of keys
const Shop = shop(1, {
    fields: { list: null, set: null, map: null, object: null, odd: null },
    commands: { fill() { Object.assign(this, values()); }, share() { this.odd = this.list; } },
    queries: { show() { const { stock, ...rest } = this; return show(rest); } },
});
let s = await open(Shop, { timeout: 60000 });
await s.fill();
await s.client.backup("last.backup");
await s.close();
s = await open(Shop, { timeout: 60000, dataDir: "restored", restore: "last.backup" });
assert.ok((await s.show()) === show(values()));
await s.share();
await s.close();
""")
    assert program.err.matching("odd is an object that the state has in another place")


@pytest.mark.slow
def test_calls_go_on_during_a_snapshot_and_do_not_get_into_it():
    program = run_alone(SHOP + r"""
const Shop = shop(1, {
    fields: { rows: [] },
    commands: {
        fill() { this.rows = Array.from({ length: 20000 }, () => ({ n: [0] })); },
        count() { return [++this.rows[0].n[0], ++this.rows.at(-1).n[0]]; },
        spoil() { delete this.rows[19000]; },
    },
});
let s = await open(Shop, { timeout: 60000 });
await s.fill();

// Only the writer of a snapshot gives JSON.stringify() an array of rows.
const { stringify } = JSON, countsByLine = [];
let counts = 0, isOn = true;
JSON.stringify = (value, ...more) => (value?.[0]?.n && countsByLine.push(counts), stringify(value, ...more));
const load = (async () => { while (isOn) [counts] = await s.count(); })();
while (new Set(countsByLine).size < 3) { // on a busy machine, one snapshot may be over sooner than a call
    countsByLine.length = 0;
    await s.client.backup("last.backup");
}
isOn = false;
await load;
await s.spoil();
await assert.rejects(s.client.backup("spoilt.backup"), /cannot be saved/);
await s.close();

s = await open(Shop, { timeout: 60000, dataDir: "restored", restore: "last.backup" });
const [first, last] = await s.count();
assert.equal(first, last);
await s.close();
""")
    assert program.err.matching("rows would be different after a snapshot")


def test_keys_are_kept_for_a_time_and_a_number():
    run_alone("""
import { Keys } from "./node_modules/zmqnet/service/keys.js";
const day = 24 * 3600e6, record = (key, timeUs, reply = "") => ({ key, timeUs, hash: "", code: 0, reply });
let keys = new Keys();
for (let i = 0; i <= 100000; i++) keys.add(record(`k${i}`, i));
keys = new Keys(keys.toRows());
assert.ok(!keys.find("k0", 0) && keys.find("k1", day + 1));
assert.ok(!keys.find("k1", day + 2) && keys.find("k2", day + 2));
for (let i = 0; i <= 64; i++) keys.add(record(`big${i}`, day, "x".repeat(1 << 20)));
assert.ok(!keys.find("big0", day) && keys.find("big1", day));
""")


def test_a_sole_member_changes_without_a_version_and_migrates_with_one():
    run_alone(SHOP + """
const opened = (...args) => open(shop(...args), { timeout: 60000 });
let s = await opened(1, { fields: { gone: 1 } });
await s.add(oneTea);
await s.close();
s = await opened(2, { as: 1 });
await s.add(oneTea);
assert.deepEqual(await s.news(), [1, null]);
await s.close();
const migrations = { 3() { this.opened.push(context().version); }, 2() { this.opened = [this.calls]; } };
for (const _ of [1, 2]) {
    s = await opened(2, { as: 3, migrations });
    assert.deepEqual(await s.news(), [1, [1, 3]]);
    await s.close();
}
await assert.rejects(opened(2), /Shop has the version 2, but 3 is in effect/);
""")


def test_what_open_refuses_or_waits_for():
    with Mesh(3, run=0) as mesh:
        run(mesh, SHOP + """
import { createServer } from "node:net";
const Shop = shop();
await assert.rejects(open(Shop, { peers: "missing.json" }), /missing.json/);
await assert.rejects(open(Shop, { name: "nobody" }), /nobody/);
await assert.rejects(open(Shop, { name: "alpha", dataDir: "a", readyTimeout: 300 }), /Shop is not ready: /);
const block = async (port) => once(createServer().listen(port, "127.0.0.1").unref(), "listening");
await block(zmqnet.readPeers("peers.json").replicas[1].port);
await assert.rejects(open(Shop, { name: "bravo", dataDir: "b" }), { kind: "EADDRINUSE" });

let s = await open(Shop, { timeout: 60000 });
await assert.rejects(open(Shop, { name: "alpha" }), /give each replica its own/);
await s.add(oneTea);
const caller = await open(Shop, { timeout: 60000, replica: false });
await s.close();
await block(zmqnet.readPeers("shop.data/peers.json").replicas[0].port);
s = await open(Shop, { timeout: 60000 });
assert.deepEqual([await s.left(tea), await caller.left(tea)], [1, 1]);
await s.close();
""")


def test_a_replay_that_differs_is_refused():
    with Mesh(1, run=0) as mesh:
        first = Worker(mesh, stopSnapshotTimeout=0).opened()
        first("s.add(oneTea)")
        first.stop()
        assert "replay" in Worker(mesh, "shop(1, { commands: { add: () => 7 } })").refusal()
        assert Worker(mesh).opened()("s.left(tea)") == 1


# ---- workers ----

@pytest.mark.slow
def test_a_worker_thread_is_never_the_replica():
    with Mesh(1, run=0) as mesh:
        (mesh.dir / "thread.mjs").write_text("""
import { parentPort } from "node:worker_threads";
import * as zmqnet from "zmqnet";""" + SHOP + """
const s = await open(shop(), { timeout: 60000 });
parentPort.postMessage(await s.add(oneTea));
parentPort.on("message", () => s.using({ timeout: 1000 }).left(tea).then(
    () => parentPort.postMessage("answered"), () => parentPort.postMessage(s.isReplica)));
""")
        run(mesh, SHOP + """
import { Worker } from "node:worker_threads";
const s = await open(shop(), { timeout: 60000 });
const thread = new Worker("./thread.mjs");
assert.deepEqual(await once(thread, "message"), [1]);
await s.close();
thread.postMessage("");
assert.deepEqual(await once(thread, "message"), [false]);
await thread.terminate();
""")


@pytest.mark.slow
def test_calls_watches_and_the_leaders_task_survive_a_takeover():
    with Mesh(1, run=0) as mesh:
        first = Worker(mesh).opened()
        second = Worker(mesh).opened()
        lead = "s.whileLeading((leading) => void leaderships.push(leading))"
        first(lead), second(lead)
        first.wait("leaderships.length === 1")
        assert second("[s.isReplica, leaderships]") == [False, []]
        token = first("leaderships[0].token")
        second("watchTea(), startLoad()")
        second.wait_for_load()
        first.proc.kill()
        second.wait(f"s.isReplica && leaderships[0]?.token > {token}")
        second.wait_for_load()
        results = second("stopLoad()")
        assert_once_each(results, second("s.left(tea)"))
        second.wait(f"watched.at(-1) === {len(results)}")
        assert second("watched") == sorted(set(second("watched")))
        assert second("s.close().then(() => leaderships.map(({ signal }) => signal.aborted))") == [True]


@pytest.mark.slow
def test_a_call_without_an_answer_ends_at_its_timeout_or_at_close():
    with Mesh(1, run=0) as mesh:
        replica, caller = Worker(mesh).opened(), Worker(mesh, replica=False).opened()
        caller("s.add(oneTea)")
        replica.proc.pause()
        caller("void (load = s.using({ timeout: 300000 }).add(oneTea).catch((error) => error.name))")
        assert caller.attempt("s.using({ timeout: 300 }).add(oneTea)")["error"].startswith(("Unknown", "NeverSent"))
        assert caller("s.close().then(() => load)") in ("Unknown", "NeverSent", "MeshError")


@pytest.mark.slow
def test_new_code_takes_over_and_old_code_does_not_take_it_back():
    with Mesh(1, run=0) as mesh:
        code = "shop(1, {{ queries: {{ code: () => '{}' }} }})".format
        old = Worker(mesh, code("old")).opened()
        old("startLoad()")
        new = Worker(mesh, code("new")).opened()
        assert new("s.code()") == "new" and new("s.isReplica")
        new.proc.kill()
        holds_for(lambda: not old("s.isReplica"), 1, "the old code waits")
        Worker(mesh, code("new")).opened()
        old.wait_for_load()
        assert old("s.code()") == "new"
        assert_once_each(old("stopLoad()"), old("s.left(tea)"))


@pytest.mark.slow
def test_new_code_that_is_gone_before_it_was_ready_leaves_the_replica_to_the_old():
    with Mesh(1, run=0) as mesh:
        code = "shop(1, {{ queries: {{ code: () => '{}' }} }})".format
        old = Worker(mesh, code("old")).opened()
        old.proc.pause()
        claim = (mesh.dir / "shop.data/claim.json").read_text
        of_old = claim()
        killed = Worker(mesh, code("new"))
        wait_until(lambda: claim() != of_old, 30, "the claim of the new code")
        killed.proc.kill()
        assert "not ready" in Worker(mesh, code("new"), readyTimeout=100).refusal()
        old.proc.signal(signal.SIGCONT)
        holds_for(lambda: old("s.isReplica"), 1, "the old code is the replica")


@pytest.mark.slow
@pytest.mark.limit(120)
def test_cluster():
    """The primary opens first, and calls throughout. Each worker that becomes the replica is killed."""
    run_alone(SHOP + """
import cluster from "node:cluster";
const s = await open(shop(), { timeout: 120000 });
if (cluster.isWorker) {
    s.whileLeading(() => process.send("leads"));
    process.send("open");
    await new Promise(() => {});
}
assert.ok(s.isReplica);
const results = [], leaders = [];
let isOn = true, opened = 0;
const load = Promise.all([1, 2, 3].map(async () => { while (isOn) results.push(await s.add(oneTea)); }));
cluster.on("message", (worker, text) => (text === "open" ? opened++ : leaders.push(worker)));
for (const _ of [1, 2, 3]) cluster.fork();
await until(() => opened === 3);
for (const i of [0, 1, 2]) {
    await until(() => leaders[i]);
    const before = results.length;
    await until(() => results.length > before + 20);
    assert.ok(!s.isReplica);
    leaders[i].process.kill("SIGKILL");
}
await until(() => s.isReplica); // without workers it is better than none
isOn = false;
await load;
assert.deepEqual(results.sort((a, b) => a - b), Array.from({ length: await s.left(tea) }, (_, i) => i + 1));
await s.close();
""")


# ---- three replicas ----

def log_of(mesh, name):
    return mesh.view(name)["logs"][0]


@pytest.mark.slow
@pytest.mark.limit(180)
def test_rolling_deploy():
    with Mesh(3, run=0, keyed=True) as mesh:
        workers = {name: member(mesh, name) for name in mesh.names}
        everyone = [worker.opened() for worker in workers.values()]
        caller = Worker(mesh, "shop(2)", peers="peers.json").opened()
        caller("startLoad()")

        assert "the field calls is new" in member(mesh, "alpha", "shop(2, { as: 1 })").refusal()
        lacking = "service({ name: 'Shop', version: 2, state: () => ({}) })"
        assert "the command add is gone" in member(mesh, "alpha", lacking).refusal()
        assert workers["alpha"]("s.isReplica")

        for name in mesh.names:
            assert caller.attempt("s.clear()")["error"].startswith("501")
            workers[name].stop()
            workers[name] = member(mesh, name, "shop(2)").opened()
            everyone.append(workers[name])
            caller.wait_for_load()
            if name == "alpha":  # the old program loads the snapshot of the new one
                workers[name].stop()
                member(mesh, name).opened().stop()
                workers[name] = member(mesh, name, "shop(2)").opened()
        wait_until(lambda: "value" in caller.attempt("s.news()"), 15, "version 2 is in effect")
        caller.wait_for_load()
        results = caller("stopLoad()")
        assert_once_each(results, caller("s.left(tea)"))

        # At each replica, the new field has counted from the same entry on.
        news = [mesh.zmqnet("query", "-n", name, '{"call": "news"}').json for name in mesh.names]
        calls, opened = news[0]
        assert news == [news[0]] * 3 and calls > 0 and opened + calls == len(results)
        assert caller("s.clear()") is None
        assert not any(log_of(mesh, name)["diverged_index"] for name in mesh.names)
        assert not [line for worker in everyone for line in worker.proc.err.matching("differ|diverg|has failed")]


@pytest.mark.slow
@pytest.mark.limit(120)
def test_growth_from_one_to_three():
    with Mesh(3, run=0, keyed=True) as mesh:
        # The new members cannot replay what earlier programs have done.
        for earlier in "shop(1, { commands: { old() {} } })", "shop(1, { commands: { old: () => 1 }, fields: { a: 1 } })":
            solo = Worker(mesh, earlier).opened()
            solo("s.old()")
            solo.stop()
        solo = Worker(mesh).opened()
        solo("s.using({ key: 'first' }).add(oneTea)")
        solo.stop()
        alpha = Worker(mesh, name="alpha")
        others = [member(mesh, name) for name in ("bravo", "charlie")]
        for worker in alpha, *others:
            worker.opened()
        wait_until(lambda: [m["role"] for m in log_of(mesh, "alpha")["members"]] == ["member"] * 3, 30, "three members")
        assert mesh.zmqnet("wait", "-t", "60s", seconds=60).code == 0
        assert not any(log_of(mesh, name)["diverged_index"] for name in mesh.names)
        alpha.proc.kill()
        assert others[0]("s.using({ key: 'first' }).add(oneTea)") == 1
        assert others[1]("s.add(oneTea)") == 2


# ---- other languages ----

PYTHON_SHOP = """
import dataclasses, sys, zmqnet

@dataclasses.dataclass
class Shop:
    stock: dict[str, int] = dataclasses.field(default_factory=dict)

    @zmqnet.command
    def add(self, item: str, n: int) -> int:
        if self.stock.get(item, 0) + n < 0:
            raise zmqnet.Refused(409, "sold out")
        self.stock[item] = self.stock.get(item, 0) + n
        return self.stock[item]

    @zmqnet.command
    def crash(self) -> None:
        raise KeyError

    @zmqnet.query
    def left(self, item: str) -> int:
        return self.stock.get(item, 0)

with zmqnet.open(Shop, "peers.json", *sys.argv[1:], timeout=120) as shop:
    assert shop.using(key="first").call(Shop.add, "té", 3) == 3
    assert next(iter(shop.watch(Shop.left, "té"))) == 3
    for call, expected in ((Shop.add, "té", -4), zmqnet.Refused), ((Shop.crash,), zmqnet.Failed):
        try:
            shop.call(*call)
            sys.exit(f"no {expected}")
        except expected:
            pass
    print("called")
    sys.stdin.read()
"""


@pytest.mark.slow
@pytest.mark.parametrize("server", ["node", "python"])
def test_calls_across_languages(server):
    with Mesh(1, run=0, keyed=True) as mesh:
        definition = "shop(1, { commands: { crash() { null.x; } } })"
        node = Worker(mesh, definition, peers="peers.json", **({"name": "alpha"} if server == "node" else {}))
        other = python.start(mesh, PYTHON_SHOP, *(["alpha"] if server == "python" else []))
        node.opened()
        wait_until(lambda: other.out.all() or other.code is not None, 30, "Python has called")
        assert other.out.all() == ["called"]

        assert node("s.using({ key: 'first' }).add({ n: 3, item: 'té' })") == 3
        assert node.attempt("s.add({ item: 'té', n: -4 })") == {"error": "409: sold out"}
        assert node.attempt("s.crash()")["error"].startswith("Failed: crash has failed with")
        assert mesh.zmqnet("send", "--ordered", '{"call": "add", "args": {"item": "té", "n": 2}}').code == 0
        assert mesh.zmqnet("query", '{"call": "left", "args": {"item": "té"}}').json == 5
        assert node("s.watch.left({ item: 'té' }).next()")["value"] == 5


@pytest.mark.slow
def test_an_older_program_is_refused_without_the_record_of_the_schema():
    with Mesh(3, run=0) as mesh:
        workers = [member(mesh, name, "shop(2)") for name in mesh.names]
        [worker.opened() for worker in workers][0].stop()
        (mesh.dir / "alpha/replica.json").unlink()
        assert "needs version 2 of the program" in member(mesh, "alpha").refusal()


def test_only_the_schema_of_the_program_takes_effect():
    run_alone(SHOP + """
const { Machine } = await import("./node_modules/zmqnet/service/machine.js");
const begin = (machine, message) => machine.apply({ body: Buffer.from(JSON.stringify(message)), version: 2 });
const refuses = (machine, message) => assert.throws(() => begin(machine, message), { code: 400 });
for (const own of [shop(2), shop(2, { as: 3 })]) {
    const machine = new Machine(own);
    begin(machine, { schema: shop().schema });
    refuses(machine, { schema: { ...shop(2).schema, fields: {} } });
    begin(machine, { schema: shop(2).schema });
}
const changed = shop(2, { as: 1 }), second = new Machine(changed);
begin(second, { schema: shop().schema });
refuses(second, { schema: changed.schema });
begin(second, { schema: changed.schema, sole: true });
assert.throws(() => service({ name: "S", state: () => ({ since: new Date() }) }), /field since is another one each time/);
""")
