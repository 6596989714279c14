# SPDX-License-Identifier: MIT
"""sdk/node/service: typed services, in real processes. test_node_sandbox.py has what needs no log, test_node_types.py the types."""

import json
import signal

import pytest
from test_node import pytestmark, run, run_alone, start  # noqa: F401 - the skip is ours too

from support import python
from support.mesh import Mesh
from support.wait import holds_for, wait_until
from support.web import Web

# shop(1) and shop(2) are two releases. In the second, an old command counts in a new field, which a migration sets to 0.
SHOP = """
const { Failed, context, index, open, service, table } = zmqnet;
const shop = (release = 1, { fields, commands, queries, migrations, name = "Shop" } = {}) => service({
    name,
    state: () => ({ stock: table(), ...(release >= 2 && { calls: 0, opened: null }), ...fields }),
    commands: {
        add({ item, n }) {
            const left = (this.stock.get(item) ?? 0) + n;
            this.stock.set(item, left);
            if (left < 0) throw new Refused(409, "sold out");
            if (release >= 2) this.calls++;
            return left;
        },
        ...(release >= 2 && { clear() { this.stock.delete("rum"); } }),
        ...commands,
    },
    queries: {
        left({ item }) { return this.stock.get(item) ?? 0; },
        ...(release >= 2 && { news() { return [this.calls, this.opened]; } }),
        ...queries,
    },
    migrations: migrations ?? (release >= 2 ? { 2() { [this.calls, this.opened] = [0, this.stock.get("tea")]; } } : {}),
});
const tea = { item: "tea" }, oneTea = { item: "tea", n: 1 };
"""

# A process that evaluates each line of its input, and prints the result.
WORKER = (
    """
import * as fs from "node:fs";
import { createInterface } from "node:readline";
import * as zmqnet from "zmqnet";
const { Refused } = zmqnet;
"""
    + SHOP
    + """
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
)


class Worker:
    def __init__(self, mesh, definition="shop()", **options):
        """Begins to open the service."""
        self.proc = start(mesh, WORKER)
        self._lines = 1
        options = json.dumps({"timeout": 120000, **options})
        self.proc.write(f"open({definition}, {options}).then((opened) => void (s = opened))\n")

    def _outcome(self):
        wait_until(
            lambda: len(self.proc.out.all()) >= self._lines or self.proc.code is not None,
            30,
            "an answer",
        )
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
    run_alone(
        SHOP
        + """
const Shop = shop(1, { commands: {
    crash() { this.stock.set("tea", 99); null.x; },
    keep() { globalThis.kept = this.stock; },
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
await assert.rejects(s.crash(), /crash has failed, and nothing was changed: TypeError: Cannot read/);
assert.equal(await s.add({ item: "tea", n: 94 }), 99);
assert.equal(await s.nothing(), null);
await s.keep();
assert.throws(() => kept.get("rum"), /only while its command or query is running/);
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
"""
    )


def test_no_entry_stops_a_replica():
    run_alone(
        SHOP
        + r"""
const s = await open(shop(1, { commands: { raise({ what }) {
    const { proxy, revoke } = Proxy.revocable({}, {});
    revoke();
    const recurse = () => recurse() + 1;
    if (what === "file") fs.readFileSync("/no/such/file");
    if (what === "stack") recurse();
    this.stock.clear();
    const getter = Object.defineProperty(new Error(), "message", { get() { throw getter; } });
    throw { getter, null: null, text: "text", proxy, cause: new Stop(),
            code: Object.assign(new Refused(), { code: 65534 }) }[what];
} } }), { timeout: 60000 });
await s.add(oneTea);
for (const what of ["file", "stack", "getter", "null", "text", "proxy", "cause", "code"])
    await assert.rejects(s.raise({ what }), Failed, what);

const schema = JSON.parse((await s.client.read('{"schema": null}')).reply);
const step = (secret) => JSON.stringify({ step: "announce", revision: schema.revision, schema: { ...schema, version: 9 }, secret });
const add = (args) => `{"call": "add", "args": ${args}}`;
const malformed = [
    "", "{", "null", "[]", "7", "{}", Buffer.from('{"call": "\xff"}', "latin1"), '{"call": 1}',
    '{"call": "add", "more": 1}', '{"call": "add", "__proto__": {}}', '{"call": "add", "key": 1}',
    '{"call": "add", "key": ""}', `{"call": "add", "key": "${"k".repeat(256)}"}`,
    add("null"), add("[]"), add('{"item": "tea", "n": 1e999}'), add('{"item": "tea", "n": 9007199254740993}'), add('{"a": [{"__proto__": {}}]}'),
    add(`{"item": ${"[".repeat(300000)}${"]".repeat(300000)}}`),
    '{"schema": 1}', '{"schema": {}}', '{"schema": null, "more": 1}',
    step(undefined), step(""), step("0".repeat(32)), step({}),
];
for (const body of malformed)
    for (const call of ["append", "read"])
        await assert.rejects(s.client[call](body), { code: 400 }, `${call} ${body.slice(0, 200)}`);
for (const name of ["__proto__", "constructor", "toString", "", "x".repeat(1000000)])
    for (const call of ["append", "read"])
        await assert.rejects(s.client[call](JSON.stringify({ call: name })), { code: 501 });
await assert.rejects(s.client.append('{"call": "left"}'), { code: 400, message: /is a query/ });
await assert.rejects(s.client.read('{"call": "add"}'), { code: 400, message: /is a command/ });

for (const name of ["__proto__", "constructor", "é\0\n"])
    assert.equal(await s.using({ key: name }).add({ item: name, n: 1 }), 1);
const nested = (levels) => `{"item": "deep", "n": 1, "a": ${"[".repeat(levels - 1)}0${"]".repeat(levels - 1)}}`;
await assert.rejects(s.client.append(add(nested(191))), { code: 400 });
await assert.rejects(s.add(JSON.parse(nested(191))), /TypeError: args.* has a cycle, or more than 190 levels/);
assert.equal(await s.add(JSON.parse(nested(190))), 1);
assert.equal(await s.add(oneTea), 2);
await s.client.backup("last.backup");
await s.close();
"""
    )


def test_text_of_any_length_is_stored_and_returned_unchanged():
    """The addon takes short values as strings, and passes a request as a string if it is ASCII."""
    run_alone(
        SHOP
        + """
const swap = function ({ text }) { return ([text, this.text] = [this.text, text])[0]; };
const s = await open(shop(1, { fields: { text: "" }, commands: { swap } }), { timeout: 60000 });
const texts = ["", ...["a", "\\u20ac"].flatMap((c) => [1, 1363, 1364, 1365, 4094, 4095].map((n) => c.repeat(n))), ""];
for (let i = 1; i < texts.length; i++) assert.equal(await s.swap({ text: texts[i] }), texts[i - 1]);
await s.close();
"""
    )


def test_a_backup_has_the_records_and_the_keys():
    run_alone(
        SHOP
        + """
let s = await open(shop(), { timeout: 60000 });
await s.using({ key: "k" }).add(oneTea);
await s.client.backup("last.backup");
await s.close();
s = await open(shop(2), { timeout: 60000, dataDir: "restored", restore: "last.backup" });
assert.deepEqual([await s.using({ key: "k" }).add(oneTea), await s.news()], [1, [0, 1]]);
await s.close();
"""
    )


def test_a_full_store_refuses_to_grow():
    run_alone(
        SHOP
        + """
const s = await open(shop(1, { commands: { fill() { for (let i = 0; i < 9999; i++) this.stock.set(`${i}`, i); } } }),
                     { timeout: 60000, recordsBytesMax: 100000 });
await assert.rejects(s.fill(), (error) => error instanceof Failed && error.kind === "ENOSPACE" && /limit/.test(error.message));
assert.equal(await s.add(oneTea), 1);
await s.close();
"""
    )


def test_a_closed_watch_is_cancelled_at_the_replica():
    run_alone(
        SHOP
        + """
const s = await open(shop(), { timeout: 60000 });
const held = async (n) => until(async () => (await s.client.status("solo")).logs[0].heldQueries === n);
const stop = new AbortController();
const watches = Array.from({ length: 200 }, (_, i) => (i % 2 ? s : s.using({ signal: stop.signal })).watch.left({ item: `${i}` }));
for (const watch of watches) await watch.next();
watches.forEach((watch) => watch.next().catch(() => {}));
await held(200);
setTimeout(() => process.exit(1), 25000).unref(); // before the queries would time out
stop.abort();
await held(100);
await Promise.all(watches.map((watch) => watch.return()));
await held(0);
await s.close();
"""
    )


def test_a_renamed_service_and_another_one_with_the_same_name():
    run_alone(
        SHOP
        + """
let s = await open(shop(), { timeout: 60000 });
await s.add(oneTea);
await assert.rejects(open(service({ name: "Shop", state: () => ({ sent: 0 }) })), /Shop shares no field with the stored data/);
assert.ok(s.isReplica);
await s.close();
const Store = shop(1, { name: "Store" });
await assert.rejects(open(Store, { dataDir: "shop.data" }), /has the data of the service Shop.*program: "Shop"/);
s = await open(Store, { timeout: 60000, program: "Shop" });
assert.deepEqual([await s.left(tea), (await s.client.status("solo")).logs[0].name], [1, "Shop"]);
await s.close();
"""
    )


def test_a_hot_reload_runs_the_latest_definition():
    """The text of the definition is the same, and the old handle is never closed."""
    run_alone(
        SHOP
        + """
const load = (edition) => open(shop(1, { queries: { edition: () => edition } }), { timeout: 60000 });
const handles = [];
for (const edition of [1, 2, 3]) {
    handles.push(await load(edition));
    assert.deepEqual([await handles.at(-1).add(oneTea), await handles.at(-1).edition(), await handles[0].edition()], [edition, edition, edition]);
}
await Promise.all(handles.map((handle) => handle.close()));
"""
    )


def test_what_open_refuses_or_waits_for():
    with Mesh(3, run=0) as mesh:
        run(
            mesh,
            SHOP
            + """
import { createServer } from "node:net";
const Shop = shop();
await assert.rejects(open(Shop, { peers: "missing.json" }), /missing.json/);
await assert.rejects(open(Shop, { name: "nobody" }), /nobody/);
await assert.rejects(open(Shop, { name: "alpha", dataDir: "a", readyTimeout: 300 }), /Shop is not ready: /);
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
""",
        )


@pytest.mark.parametrize(
    "end",
    [
        "process.kill(process.pid, 'SIGKILL')",
        "process.kill(process.pid, 'SIGUSR2')",
        "process.exit()",
    ],
)
def test_changed_code_starts_however_the_old_process_has_ended(end):
    with Mesh(1, run=0) as mesh:
        first = Worker(mesh).opened()
        first.proc.write(f"s.add(oneTea).then(() => {end})\n")
        first.proc.wait(30)
        assert Worker(mesh, "shop(1, { commands: { add: () => 7 } })").opened()("s.left(tea)") == 1


def test_a_process_that_exits_inside_a_command_commits_none_of_it():
    with Mesh(1, run=0) as mesh:
        first = Worker(
            mesh,
            "shop(1, { commands: { quit() { this.stock.set('tea', this.stock.size + 9).size; process.exit(3); } } })",
        ).opened()
        first.proc.write("s.quit()\n")
        assert first.proc.wait(30) == 3
        assert Worker(mesh).opened()("s.left(tea)") == 0


# ---- workers ----


@pytest.mark.slow
@pytest.mark.limit(120)
@pytest.mark.parametrize("first", ["main", "thread"])
def test_a_worker_thread_with_later_code_of_its_own_yields_to_a_main_thread(first):
    """As when a bundler makes one file for the main thread and another one for the workers."""

    def open_in_main():
        main("open(defined, { timeout: 120000 }).then((opened) => void (s = opened))")

    with Mesh(1, run=0) as mesh:
        (mesh.dir / "thread.mjs").write_text(
            'import * as zmqnet from "zmqnet";'
            + SHOP
            + """
const s = await open(shop(), { timeout: 120000 });
console.log(await s.add(oneTea));
for await (const n of s.watch.left(tea)) if (n === 2) break;
while (!s.isReplica) await new Promise((resolve) => setTimeout(resolve, 5));
console.log("the thread is the replica");
"""
        )
        main = Worker(mesh, dataDir="unused").opened()
        main("s.close().then(() => void (globalThis.defined = shop()))")
        if first == "main":
            open_in_main()
        pool = start(
            mesh, 'import { Worker } from "node:worker_threads"; new Worker("./thread.mjs");'
        )
        wait_until(pool.out.all, 30, "the thread has made a call")
        if first == "thread":
            open_in_main()
        wait_until(lambda: main("s.isReplica"), 30, "the main thread is the replica")
        holds_for(lambda: main("s.isReplica"), 1, "the main thread keeps the replica")
        assert main("s.add(oneTea)") == 2
        main.stop()
        wait_until(
            lambda: pool.out.matching("the thread is the replica"), 30, "the thread takes over"
        )


@pytest.mark.slow
def test_a_worker_thread_runs_the_replica_unless_a_main_thread_does():
    with Mesh(1, run=0) as mesh:
        (mesh.dir / "thread.mjs").write_text(
            """
import { parentPort } from "node:worker_threads";
import * as zmqnet from "zmqnet";"""
            + SHOP
            + """
const s = await open(shop(), { timeout: 60000 });
parentPort.postMessage([await s.add(oneTea), s.isReplica]);
parentPort.on("message", () => {});
"""
        )
        run(
            mesh,
            SHOP
            + """
import { Worker } from "node:worker_threads";
for (const n of [1, 2]) {
    const thread = new Worker("./thread.mjs");
    assert.deepEqual(await once(thread, "message"), [[n, true]]);
    await thread.terminate();
}
const s = await open(shop(), { timeout: 60000 });
const thread = new Worker("./thread.mjs");
assert.deepEqual(await once(thread, "message"), [[3, false]]);
await thread.terminate();
await s.close();
""",
        )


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
        assert second("s.close().then(() => leaderships.map(({ signal }) => signal.aborted))") == [
            True
        ]


@pytest.mark.slow
def test_a_call_without_an_answer_ends_at_its_timeout_or_at_close():
    with Mesh(1, run=0) as mesh:
        replica, caller = Worker(mesh).opened(), Worker(mesh, replica=False).opened()
        caller("s.add(oneTea)")
        replica.proc.pause()
        caller(
            "void (load = s.using({ timeout: 300000 }).add(oneTea).catch((error) => error.name))"
        )
        assert caller.attempt("s.using({ timeout: 300 }).add(oneTea)")["error"].startswith(
            ("Unknown", "NeverSent")
        )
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
    run_alone(
        SHOP
        + """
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
"""
    )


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

        misreading = "service({ name: 'Shop', state: () => ({ stock: new Map() }) })"
        assert "Shop.stock is stored as a table" in member(mesh, "alpha", misreading).refusal()
        assert workers["alpha"]("s.isReplica")
        assert (
            "with code 501"
            in mesh.zmqnet("send", "--ordered", "-t", "60s", '{"call": "clear"}').err
        )

        for name in mesh.names:
            workers[name].stop()
            workers[name] = member(mesh, name, "shop(2)").opened()
            everyone.append(workers[name])
            caller.wait_for_load()
            if name == "alpha":  # a new query works at once, and the old release can come back
                assert caller("s.news()")[1] is None
                workers[name].proc.kill()
                member(mesh, name).opened().stop()
                workers[name] = member(mesh, name, "shop(2)").opened()
        assert caller("s.news()")[1] is not None
        caller.wait_for_load()
        results = caller("stopLoad()")
        assert_once_each(results, caller("s.left(tea)"))

        # At each replica, the new field has counted from the same entry on.
        news = [mesh.zmqnet("query", "-n", name, '{"call": "news"}').json for name in mesh.names]
        calls, opened = news[0]
        assert news == [news[0]] * 3 and calls > 0 and opened + calls == len(results)
        assert caller("s.clear()") is None
        assert not any(log_of(mesh, name)["diverged_index"] for name in mesh.names)
        assert not [
            line
            for worker in everyone
            for line in worker.proc.err.matching("differ|diverg|has failed")
        ]


@pytest.mark.slow
@pytest.mark.limit(120)
def test_a_replica_is_not_ready_until_its_migration_has_committed():
    held = "shop(2, { migrations: { 2() { fs.writeFileSync('hold', ''); while (fs.existsSync('hold')); } } })"
    with Mesh(1, run=0) as mesh:
        web = Web(mesh)
        member(mesh, "alpha").opened().stop()
        Worker(mesh, held, name="alpha", dataDir="alpha", http=f"localhost:{web.port['alpha']}")
        wait_until((mesh.dir / "hold").exists, 30, "the migration runs")
        holds_for(lambda: web.get("alpha", "/readyz").code == 503, 0.5, "alpha is not ready")
        (mesh.dir / "hold").unlink()
        wait_until(lambda: web.get("alpha", "/readyz").code == 200, 30, "alpha is ready")


@pytest.mark.slow
@pytest.mark.limit(180)
def test_a_migration_that_throws_changes_nothing_and_is_reported():
    with Mesh(3, run=0) as mesh:
        workers = {name: member(mesh, name) for name in mesh.names}
        [worker.opened() for worker in workers.values()][0]("s.add(oneTea)")

        def deploy(definition, *names):
            for name in names:
                workers[name].proc.kill()
                workers[name] = member(mesh, name, definition).opened()

        broken = "shop(2, { migrations: { 2() { this.stock.clear(); this.stock.size; throw new RangeError('n/a'); } } })"
        deploy(broken, *mesh.names)
        for done in mesh.zmqnet("status"), mesh.zmqnet("wait", "--log", "-t", "3s"):
            assert (
                done.code != 0
                and "migration 2 has failed, and nothing was changed: RangeError: n/a"
                in done.out + done.err
            ), done
        assert workers["alpha"]("s.add(oneTea)") == 2
        deploy("shop()", "bravo")
        assert mesh.zmqnet("wait", "--log", "-t", "60s", seconds=70).code == 0
        deploy("shop(2)", *mesh.names)
        assert (
            workers["alpha"]("s.news()") == [0, 2]
            and mesh.zmqnet("wait", "--log", "-t", "60s", seconds=70).code == 0
        )


@pytest.mark.slow
@pytest.mark.limit(120)
def test_growth_from_one_to_three():
    with Mesh(3, run=0, keyed=True) as mesh:
        for earlier in (
            "shop(1, { commands: { old() {} } })",
            "shop(1, { commands: { old: () => 1 }, fields: { a: 1 } })",
        ):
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
        wait_until(
            lambda: [m["role"] for m in log_of(mesh, "alpha")["members"]] == ["member"] * 3,
            30,
            "three members",
        )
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
        node = Worker(
            mesh, definition, peers="peers.json", **({"name": "alpha"} if server == "node" else {})
        )
        other = python.start(mesh, PYTHON_SHOP, *(["alpha"] if server == "python" else []))
        node.opened()
        wait_until(lambda: other.out.all() or other.code is not None, 30, "Python has called")
        assert other.out.all() == ["called"]

        assert node("s.using({ key: 'first' }).add({ n: 3, item: 'té' })") == 3
        assert node.attempt("s.add({ item: 'té', n: -4 })") == {"error": "409: sold out"}
        assert node.attempt("s.crash()")["error"].startswith(
            "Failed: crash has failed, and nothing was changed"
        )
        assert (
            mesh.zmqnet("send", "--ordered", '{"call": "add", "args": {"item": "té", "n": 2}}').code
            == 0
        )
        assert mesh.zmqnet("query", '{"call": "left", "args": {"item": "té"}}').json == 5
        assert node("s.watch.left({ item: 'té' }).next()")["value"] == 5


@pytest.mark.slow
def test_an_older_program_is_refused_without_the_record_of_the_schema():
    with Mesh(3, run=0) as mesh:
        workers = [member(mesh, name, "shop(2)") for name in mesh.names]
        [worker.opened() for worker in workers][0].stop()
        (mesh.dir / "alpha/replica.json").unlink()
        assert "has been migrated to version 2" in member(mesh, "alpha").refusal()


PYTHON_JOBS = """
import dataclasses, sys, zmqnet

@dataclasses.dataclass
class Job:
    state: str
    priority: int = 5

@dataclasses.dataclass
class Jobs:
    last_id: int = 0
    jobs: zmqnet.Table[tuple[str, int], Job] = zmqnet.table()
    by_urgency = zmqnet.index(jobs, lambda job: (job.state, -job.priority))

    @zmqnet.command
    def submit(self, priority: int) -> list[int]:
        self.last_id += 1
        self.jobs["é", self.last_id] = Job("ready", priority)
        return [id for _, id in self.by_urgency.range("ready").keys()]

with zmqnet.open(Jobs, timeout=120) as jobs:
    print(jobs.using(key="k").call(Jobs.submit, 10), jobs.call(Jobs.submit, int(sys.argv[1])))
"""


@pytest.mark.slow
def test_both_languages_have_the_same_records():
    with Mesh(1, run=0) as mesh:

        def run_python(priority):
            program = python.start(mesh, PYTHON_JOBS, priority)
            assert program.wait(60) == 0, program.err.text()
            return program.out.all()

        assert run_python("-3") == ["[1] [1, 2]"]
        run(
            mesh,
            """
const { index, open, service, table } = zmqnet;
const s = await open(service({
    name: "Jobs",
    state() {
        const jobs = table();
        return { last_id: 0, jobs, byUrgency: index(jobs, ["state", "-priority"]) };
    },
    commands: { submit({ priority }) {
        this.jobs.set(["é", ++this.last_id], { state: "ready", priority });
        return Array.from(this.byUrgency.range("ready").keys(), ([, id]) => id);
    } },
}), { timeout: 60000 });
assert.deepEqual([await s.using({ key: "k" }).submit({ priority: 10 }), await s.submit({ priority: 2 })], [[1], [1, 3, 2]]);
assert.equal(JSON.parse((await s.client.read('{"schema": null}')).reply).last_index_id, 1);
await s.close();
""",
        )
        assert run_python("0") == ["[1] [1, 3, 4, 2]"]
