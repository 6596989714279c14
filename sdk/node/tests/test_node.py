# SPDX-License-Identifier: MIT
"""sdk/node: what is particular to Node.js. test_scenarios.py has what all languages share."""

import itertools
import json
import re
import shutil

from support import built
import pytest

from support import env, ports, proc, public
from support.mesh import Mesh
from support.wait import wait_until

PACKAGE = env.ROOT / "sdk/node"
pytestmark = pytest.mark.skipif(
    env.sanitizers() != "", reason="Node.js cannot load a sanitized library"
)
_programs = itertools.count()

PREAMBLE = """
import assert from "node:assert/strict";
import { once } from "node:events";
import * as fs from "node:fs";
import * as zmqnet from "zmqnet";
const { Client, Refused, Replica, Stop } = zmqnet;
const state = (more) => ({ apply() {}, save: () => "", load() {}, ...more });
const alpha = (more) => new Replica("peers.json", "alpha", { timeout: 60000, ...more });
const client = (more) => new Client("peers.json", { timeout: 60000, ...more });
const serve = async (replica, handle = (message) => message.answer()) => {
    for await (const message of replica) handle(message);
};
const until = async (holds) => {
    while (!(await holds())) await new Promise((resolve) => setTimeout(resolve, 5));
};
"""


def start(mesh, text, *args):
    modules = mesh.dir / "node_modules"
    if not modules.exists():
        modules.symlink_to(built.package_node().parent)
    program = mesh.dir / f"program{next(_programs)}.mjs"
    program.write_text(text)
    return mesh.spawn("node", program, *args)


def run(mesh, text, *args, code=0):
    """A program that checks itself, and has to reach its last line."""
    program = start(mesh, PREAMBLE + text + '\nconsole.log("the end");', *args)
    assert program.wait(60) == code, program.err.text()
    assert code != 0 or program.out.all()[-1:] == ["the end"]
    return program


def run_alone(text, *args, **more):
    with Mesh(1, run=0) as mesh:
        return run(mesh, text, *args, **more)


# ---- parity with the C headers ----

# The counterpart in index.d.ts of each function, without "zmqnet_".
CALLS = {
    "version": "version",
    "error_name": "kind",
    "error_text": "MeshError",
    "cause_text": "why",
    "outcome_name": "Outcome",
    "role_name": "Role",
    "right_name": "may",
    "state_name": "PeerState",
    "step_name": "Step",
    "change_text": "changeText",
    "counter_text": "counters",
    "raft_event_name": "LogEvent",
    "peers_load": "readPeers",
    "peers_parse": "PeersSource",
    "peers_count": "replicas",
    "peers_get": "replicas",
    "peers_hash": "hash",
    "peers_keys_hash": "keysHash",
    "peers_role": "role",
    "peers_mesh": "mesh",
    "peers_security": "security",
    "peers_owner": "owners",
    "keys_init": "initKeys",
    "key_new": "newKey",
    "raft_open_node": "constructor",
    "start": "constructor",
    "open_channel": "channels",
    "node_peers": "peers",
    "peers_update": "updatePeers",
    "reload": "reload",
    "reload_file": "reload",
    "stop": "grace",
    "close": "close",
    "broadcast_async": "send",
    "request_async": "ask",
    "answer": "answer",
    "receipt_delivery": "deliveries",
    "status_async": "status",
    "trace_async": "trace",
    "status_peer": "peers",
    "status_counter": "counters",
    "status_heard": "heard",
    "status_log": "logs",
    "status_step": "steps",
    "raft_status_member": "members",
    "raft_open": "state",
    "raft_close": "close",
    "raft_append_async": "append",
    "raft_submit_async": "append",
    "raft_query_async": "read",
    "raft_answer": "query",
    "raft_read_async": "barrier",
    "raft_snapshot": "snapshot",
    "raft_set_problem": "setProblem",
    "raft_cancel_query": "signal",
    "raft_status_get": "logStatus",
    "raft_timings_get": "timings",
    "raft_transfer_leadership": "transferLeadership",
    "http_open": "http",
    "http_close": "close",
    "http_ready": "setReady",
    "http_number": "number",
    "http_metrics": "setMetrics",
    "http_log": "logLine",
    "raft_backup_until": "backup",
    "raft_save_version": "save",
    "peers_shards": "shards",
    "shard_of": "shardOf",
}
# The counterparts of options and of members of results that are not simply the name in camel case.
RENAMED = {
    "options.handler": "Message",
    "options.logger": "LogLine",
    "options.on_event": "PeerChange",
    "options.on_reload": "reload",
    "channel_options.handler": "channels",
    "call.timeout_ms": "timeout",
    "call.progress": "onProgress",
    "call.follow_up": "waitAll",
    "raft_options.name": "log",
    "raft_options.save_begin": "save",
    "raft_options.on_leadership": "leadership",
    "raft_options.on_event": "logEvent",
    "raft_call.timeout_ms": "timeout",
    "message.from": "origin",
    "event.peer": "name",
    "event.code": "error",
    "options.stop_snapshot_ms": "stopSnapshotTimeout",
    "raft_call.key": "shardKey",
    "raft_call.key_bytes": "shardKey",
    "raft_options.create_shard": "Shards",
    "raft_options.drop_shard": "drop",
    "shard.raft": "barrier",
    "raft_call.cancel_id": "signal",
    "raft_options.records_bytes_max": "open",
}
LEFT_OUT = {
    "a backup can always be aborted": ["raft_backup"],
    "it blocks, and the package uses the asynchronous form": [
        "broadcast",
        "request",
        "status_get",
        "raft_append",
        "raft_submit",
        "raft_query",
        "raft_read",
    ],
    "JavaScript runs in no thread of the library": ["in_callback"],
    "the garbage collector owns all results": [
        "peers_free",
        "receipt_copy",
        "receipt_free",
        "result_copy",
        "result_free",
        "status_free",
    ],
    "the node has its own thread, so that it stays up while JavaScript computes": [
        "fd",
        "process",
        "raft_options.apply_in_loop",
    ],
    "the package's own queue feeds the event loop": [
        "options.queued",
        "queue_fd",
        "take",
        "item_free",
        "item.*",
    ],
    "an EventEmitter takes any number of listeners": ["observe", "callbacks.*"],
    "JavaScript has it at hand": ["open", "node_name", "peers_find"],
    "a promise or a method stands for it": ["receipt.follows", "message.token", "query.token"],
    "a service stands for it": ["raft_options.execute", "raft_txn", "query.txn", r"request\..*"],
    "it is part of a string": ["id.*", "retry_token.*", "diag.*"],
}


def is_left_out(name):
    return any(
        re.fullmatch(pattern, name) for patterns in LEFT_OUT.values() for pattern in patterns
    )


def uncommented(*paths):
    return re.sub(r"/\*.*?\*/", "", "".join(path.read_text() for path in paths), flags=re.S)


def test_parity():
    """Each public name of C is used by the addon, and has its counterpart in the types."""
    addon = uncommented(*PACKAGE.glob("addon/*.c"))
    declared = set(re.findall(r"\w+", uncommented(PACKAGE / "index.d.ts")))
    calls = [name.removeprefix("zmqnet_") for name in public.calls()]
    members = [
        f"{struct.removeprefix('zmqnet_')}.{member}"
        for struct, names in public.structs().items()
        for member in names
        if not re.fullmatch(r"size|(\w+_)?arg|private_\w+|\w+_n|(body|reply)_bytes", member)
    ]

    def has_member(name):
        struct, member = name.split(".")
        if struct == "raft_shards":
            struct, member = "raft_status", public.shard_keys()[member]
        camel_case = re.sub(r"_(\w)", lambda found: found[1].upper(), member)
        is_used = member in public.status_fields().get(f"zmqnet_{struct}", ()) or re.search(
            rf"(\.|->){member}\b", addon
        )
        return is_used and RENAMED.get(name, camel_case) in declared

    missing = [
        name for name in calls if not (f"zmqnet_{name}(" in addon and CALLS.get(name) in declared)
    ]
    missing += [name for name in members if not has_member(name)]
    assert [name for name in missing if not is_left_out(name)] == []
    for pattern in [*CALLS, *RENAMED, *sum(LEFT_OUT.values(), [])]:
        assert any(re.fullmatch(pattern, name) for name in calls + members), f"C has no {pattern}"
    for vocabulary in "STATES", "RAFT_EVENTS", "OUTCOMES", "ROLES", "RIGHTS", "STEPS":
        assert {text for _, text in public.vocabulary(vocabulary).values()} <= declared


def test_constants_are_those_of_the_headers(tmp_path):
    text = "".join(
        path.read_text() for path in [*PACKAGE.glob("*.js"), *PACKAGE.glob("service/*.js")]
    )
    constants = re.findall(r"const \w+ = ([^;{]+); // (ZMQNET_\w+)$", text, re.M)
    assert len(constants) >= 6
    checks = "".join(
        f'_Static_assert({name} == ({value}), "{name}");\n' for value, name in constants
    )
    (tmp_path / "constants.c").write_text("#include <zmqnet_raft.h>\n" + checks)
    done = proc.run("cc", "-fsyntax-only", f"-I{env.ROOT / 'include'}", tmp_path / "constants.c")
    assert done.code == 0, done


def test_the_loader_checks_the_version(tmp_path):
    copy = shutil.copytree(built.package_node(), tmp_path / "zmqnet", symlinks=True)
    (copy / "package.json").write_text(json.dumps({"type": "module", "version": "0.1.9"}))
    assert re.search(
        r"contains the library [\d.]+\S*, but this package is 0.1.9",
        proc.run("node", copy / "index.js").err,
    )
    (copy / "zmqnet.node").unlink()
    assert "make npm" in proc.run("node", copy / "index.js").err


def test_the_addon_shares_no_symbols_and_brings_no_openssl():
    addon = built.package_node() / "zmqnet.node"
    exported = proc.run("nm", "--dynamic", "--defined-only", addon).out
    assert "napi_register_module" in exported and "zmqnet_" not in exported
    assert "libcrypto" not in proc.run("readelf", "--dynamic", addon).out


# ---- the rest of the library ----


def test_peers_and_keys():
    run_alone(
        """
const file = JSON.parse(fs.readFileSync("peers.json"));
assert.equal(zmqnet.readPeers(file).hash, zmqnet.readPeers("peers.json").hash);
assert.throws(() => zmqnet.readPeers({ replicas: [{ name: "a", address: "a:70000" }] }), { kind: "ECONFIG" });
assert.equal(zmqnet.newKey("spare.key").length, 40);
assert.throws(() => zmqnet.newKey("spare.key"), { kind: "ESTATE" });

const replica = new Replica(file, "alpha");
await assert.rejects(replica.reload());
replica.updatePeers({ replicas: [...file.replicas, { name: "bravo", address: "127.0.0.1:1", log: "observer" }] });
assert.deepEqual(replica.peers().replicas.map(({ role }) => role), ["member", "observer"]);
await replica.close();

zmqnet.initKeys("peers.json");
const { security, owners } = zmqnet.readPeers("peers.json");
assert.deepEqual([security, ...owners.map(({ may }) => may)], ["required", undefined, "operate"]);
const keyed = alpha();
process.chdir("/");
assert.equal((await keyed.reload()).name, "alpha");
await keyed.close();"""
    )


def test_channels_progress_status_and_trace():
    with Mesh(run=0) as mesh:
        mesh.start("bravo", "charlie")
        run(
            mesh,
            """
const replica = alpha({ channels: [7], messageMax: 100, logLevel: "debug" }), outside = client();
const [record] = await once(replica, "logLine");
assert.match(record.id, /^\\w+\\.\\w+/);
serve(replica, (message) => message.answer(`${message.channel} ${message.sender}`));
assert.equal(String((await outside.ask("alpha", "x", { channel: 7 })).reply), "7 client");
assert.equal(String((await replica.ask("alpha", "x")).reply), "0 replica");
await assert.rejects(replica.send(Buffer.alloc(101)), { kind: "ETOOBIG" });
assert.equal((await outside.ask(null, "x", { idempotent: true })).of, 1);

await until(async () => (await replica.status()).peers.every(({ state }) => ["self", "up"].includes(state)));
const seen = [];
const receipt = await replica.send("x", { waitAll: true, attempts: 1, onProgress: ({ name }) => seen.push(name) });
assert.deepEqual(seen.sort(), ["alpha", "bravo", "charlie"]);
assert.ok((await outside.trace("bravo", receipt.id)).steps.some(({ kind }) => kind === "handled"));
assert.ok((await outside.status("charlie")).counters.some(({ name, value }) => name === "delivered" && value > 0));
assert.equal((await outside.reload("alpha")).peersHash, replica.peers().hash);
fs.writeFileSync("peers.json", "{");
await assert.rejects(outside.reload("alpha"), /peers.json/);
await replica.close();""",
        )


def test_several_logs():
    run_alone(
        """
const named = (log, more) => ({ log, state: state({ apply: () => log, query: () => log }), ...more });
const replica = alpha({ logs: [named("jobs", { leases: true }), named("own", { clients: false })] });
for (const log of ["jobs", "own"]) {
    const { reply, index } = await replica.append("x", { log });
    await replica.barrier({ log });
    assert.equal(String(reply), log);
    assert.equal(String((await replica.read("x", { log })).reply), log);
    assert.ok(replica.logStatus(log).appliedIndex >= index);
    await until(() => replica.timings(log).fsync.counts.some((count) => count > 0));
    replica.snapshot(log);
    await until(() => replica.logStatus(log).snapshotIndex >= index);
    await replica.transferLeadership(log);
}
const problems = async () => (await replica.status()).logs.map((log) => log.problem);
replica.setProblem("the migration has failed", "own");
assert.deepEqual(await problems(), ["", "the migration has failed"]);
replica.setProblem("", "own");
assert.deepEqual(await problems(), ["", ""]);
assert.equal(String((await client().append("x", { log: "jobs" })).reply), "jobs");
await assert.rejects(client().append("x", { log: "own" }), { kind: "ENOLOG" });
assert.throws(() => replica.logStatus(), { kind: "ENOLOG" });
assert.equal((await replica.status()).logs[1].members[0].name, "alpha");
await replica.close();"""
    )


def test_a_state_on_disk_gets_only_the_entries_that_it_lacks():
    run_alone(
        """
let position;
const applied = [];
const onDisk = () => state({
    apply({ logId, index, body }) { applied.push(String(body)); position = { logId, index }; },
    sync: () => position,
});
for (const entry of ["one", "two"]) {
    const replica = alpha({ state: onDisk() });
    await replica.append(entry);
    await replica.close();
}
assert.deepEqual(applied, ["one", "two"]);"""
    )


def test_an_entry_has_a_time():
    run_alone(
        """
let timeUs;
const replica = alpha({ state: state({ apply(entry) { timeUs = entry.timeUs; } }) });
await replica.append("now");
assert(Number.isSafeInteger(timeUs) && new Date(timeUs / 1000).getFullYear() > 2020);
await replica.close();"""
    )


def test_readiness():
    run_alone(
        """
const replica = alpha({ http: process.argv[2] });
const isReady = async () => (await fetch(`http://${process.argv[2]}/readyz`)).ok;
await until(isReady);
replica.setReady(false);
replica.logLine("warn", "app.paused");
assert.equal(await isReady(), false);
await replica.close();""",
        f"127.0.0.1:{ports.take(1)[0]}",
    )


# ---- failures of the state ----


@pytest.mark.parametrize(
    "failure, stops",
    [
        ('throw new Stop("why")', True),
        ('fs.writeFileSync("/dev/full", "x")', True),
        (
            'try { fs.readFileSync("missing") } catch (cause) { throw new Error("wrapped", { cause }) }',
            True,
        ),
        ("new ArrayBuffer(2 ** 52)", True),
        ('JSON.parse("{")', False),
        ("new Array(-1)", False),
        ("throw null", False),
        ('throw Object.assign(new Refused(400), { cause: { syscall: "open" } })', False),
    ],
)
@pytest.mark.slow
def test_a_local_failure_is_no_result(failure, stops):
    run_alone(
        f"""
const replica = alpha({{ state: state({{ apply() {{ {failure} }} }}) }});
await assert.rejects(replica.append("x"), {{ name: "{'Unknown' if stops else 'Refused'}" }});
if ({json.dumps(stops)}) await until(() => replica.logStatus().stoppedIndex > 0);
else await replica.barrier();
await replica.close();"""
    )


@pytest.mark.parametrize("method", ["apply", "digest"])
@pytest.mark.slow
def test_half_an_entry_is_never_saved(method):
    """Regression: the backup had its changes, and the entry too, which a restore then applied again."""
    run_alone(
        f"""
import {{ execFile }} from "node:child_process";
import {{ promisify }} from "node:util";
const replica = alpha({{ state: state({{ {method}() {{ throw new Stop("half way"); }} }}) }});
await assert.rejects(replica.append("x"));
await until(() => replica.logStatus().stoppedIndex > 0);
await assert.rejects(promisify(execFile)("{env.ZMQNET}", ["backup", "-n", "alpha", "copy"]), /the state cannot be saved/);
await replica.close();"""
    )


@pytest.mark.parametrize("method", ["query", "async query"])
def test_a_local_failure_in_a_query_is_no_result(method):
    run_alone(
        f"""
const attempts = [() => fs.readFileSync("missing"), () => {{ throw new Stop(); }}, () => "answer", () => null.x];
const replica = alpha({{ state: state({{ {method}() {{ return attempts.shift()(); }} }}) }});
assert.equal(String((await client().read("")).reply), "answer");
await assert.rejects(client().read(""), {{ name: "Refused", code: 1 }});
await replica.close();"""
    )


def test_a_retry_that_fails_here_stays_unknown():
    run_alone(
        """
const replica = alpha({ state: state({ apply() { throw new Stop("why"); } }) });
const retry = await replica.append("x").catch((error) => error);
await assert.rejects(client().append("x", { retry }), /The first attempt may have been applied/);
await replica.close();
await assert.rejects(replica.append("x", { retry }), { name: "Unknown", receipt: retry.receipt });"""
    )


@pytest.mark.slow
def test_an_exit_in_apply_is_no_result():
    with Mesh(1, run=0) as mesh:
        run(
            mesh,
            'await alpha({ state: state({ apply: () => process.exit(7) }) }).append("x");',
            code=7,
        )
        run(
            mesh,
            """
const applied = [];
const replica = alpha({ state: state({ apply(entry) { applied.push(String(entry.body)); } }) });
await replica.barrier();
assert.deepEqual(applied, ["x"]);
await replica.close();""",
        )


@pytest.mark.slow
def test_a_log_that_stops_or_a_listener_that_throws_is_an_uncaught_exception():
    with Mesh(1, run=0) as mesh:
        run(
            mesh,
            """
const replica = alpha({ state: state({ save: () => "saved" }) });
await replica.append("x");
const { execFile } = await import("node:child_process");
await once(execFile(process.argv[2], ["backup", "copy"]), "exit");  // takes a snapshot
await replica.close();""",
            env.ZMQNET,
        )
        failed = run(
            mesh, 'alpha({ state: state({ load() { throw new Error("no"); } }) });', code=1
        )
        assert failed.err.matching("MeshError: .*the snapshot cannot be loaded")
        failed = run(
            mesh,
            'alpha({ state: state() }).on("leadership", () => { throw new Error("oops"); });',
            code=1,
        )
        assert failed.err.matching("^Error: oops")


# ---- calls, and their bounds ----


@pytest.mark.slow
@pytest.mark.limit(120)
@pytest.mark.parametrize(
    "call", ['replica.send("x")', 'outside.send("x")', 'replica.append("x")', 'outside.read("x")']
)
def test_50000_calls_wait_their_turn(call):
    with Mesh(2, run=0) as mesh:
        run(
            mesh,
            f"""
const logged = () => ({{ state: state({{ query() {{}} }}) }});
const replica = alpha(logged()), bravo = new Replica("peers.json", "bravo", logged()), outside = client();
serve(replica), serve(bravo);
await until(() => {call}.catch(() => false));
const threads = () => fs.readdirSync("/proc/self/task").length, before = threads();
const {{ signal }} = new AbortController();
const calls = Array.from({{ length: 50000 }}, () => {call.replace('"x"', '"x", { signal }')});
assert.ok(threads() < before + 10);
await Promise.all(calls);
await Promise.all([replica.close(), bravo.close()]);""",
        )


def test_abort():
    """Nobody answers, and the timeouts are longer than the test may take."""
    run_alone(
        """
const replica = alpha({ timeout: 300000 }), controller = new AbortController(), { signal } = controller;
await assert.rejects(replica.send("aborted before", { signal: AbortSignal.abort() }), { name: "AbortError" });
const calls = Array.from({ length: 2000 }, (_, i) => replica.send(String(i), { signal }));
const last = replica.send("last");
controller.abort("enough");
assert.ok((await Promise.allSettled(calls)).every(({ reason }) => reason === "enough"));

const seen = [];
serve(replica, (message) => { seen.push(String(message.body)); message.answer(); });
await last;
assert.deepEqual(seen, [...Array(1024).keys(), "last"].map(String));  // those that waited never left
await replica.close();"""
    )


@pytest.mark.slow
def test_an_outage_does_not_take_a_timeout_for_each_window():
    """The first window times out, and the second stays in flight. The package's clock is the test's."""
    run_alone(
        """
let now = 0;
Object.defineProperty(performance, "now", { value: () => now });
const replica = alpha({ timeout: undefined });  // it never answers
const send = (length, timeout) => Promise.allSettled(Array.from({ length }, () => replica.send("x", { timeout })));
const failures = async (calls) => [...new Set((await calls).map(({ reason }) => reason?.name))];
const first = send(1024, 200), second = send(1024, 300000), others = send(18000);
now = 6000;  // if a timeout counted as an answer, the others would wait for ever
assert.deepEqual(await failures(first), ["NoQuorum"]);
assert.deepEqual(await failures(others), ["Full"]);
await replica.close({ grace: 0 });
await second;"""
    )


def test_a_timeout_includes_the_wait_for_its_turn():
    run_alone(
        """
let now = 0;
Object.defineProperty(performance, "now", { value: () => now });
const replica = alpha({ timeout: undefined });
const first = Array.from({ length: 1024 }, () => replica.send("x", { timeout: 300000 }));
const others = [replica.send("x", { timeout: 100000 }), replica.send("", { timeout: 150200 }), replica.send("x")];
now = 150000;
serve(replica, (message) => message.body.length && message.answer());
assert.deepEqual((await Promise.allSettled(others)).map(({ reason }) => reason?.name), ["Full", "NoQuorum", undefined]);
await Promise.all(first);
await replica.close();"""
    )


@pytest.mark.parametrize("node", ["replica", "client()"])
def test_waiting_reads_hold_up_no_append(node):
    run_alone(
        """
let change, polls = 0;
const changed = new Promise((resolve) => (change = resolve));
const replica = alpha({ state: state({ apply: () => change("changed"), query: () => (polls++, changed) }) }), node = %s;
await replica.barrier();
const reads = Array.from({ length: 1100 }, () => node.read("", { timeout: 300000 }));
await until(() => polls >= 1024);
await replica.barrier();
await node.append("x");
assert.ok((await Promise.all(reads)).every(({ reply }) => String(reply) === "changed"));
await replica.close();"""
        % node
    )


@pytest.mark.slow
def test_a_call_with_time_left_is_not_full():
    """The library turns reads away while an entry takes more than two seconds."""
    run_alone(
        """
let read;
const replica = alpha({ state: state({ query() {}, apply() {
    read = replica.read("");
    while (!(replica.logStatus().stuckS > 2)) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10);
} }) });
await replica.append("x");
await read;
await replica.close();"""
    )


def test_a_reply_of_the_wrong_type_is_no_refusal():
    run_alone(
        """
const wrong = state({ apply: ({ body }) => eval(String(body)), query: (body) => eval(String(body)) });
const replica = alpha({ state: wrong, dataDir: "with/its/parents" });
for (const node of [replica, client()])
    for (const result of ["0", "null", "new Map()", "Promise.resolve(1)"]) {
        await assert.rejects(node.append(result), { name: "ReplyLost" });
        await assert.rejects(node.read(result), { name: "ReplyLost" });
    }
await replica.close();"""
    )


def test_a_waiting_call_does_not_wait_for_the_timeouts_of_others():
    run_alone(
        """
const replica = alpha({ timeout: 300000 });  // it never answers
const calls = Promise.allSettled(Array.from({ length: 2000 }, () => replica.send("x")));
await assert.rejects(replica.send("x", { timeout: 50 }), { name: "Full" });
await replica.close({ grace: 0 });
await calls;"""
    )


def test_close_ends_all_calls():
    run_alone(
        """
const replica = alpha({ timeout: 300000 });
const calls = Promise.allSettled(Array.from({ length: 3000 }, () => replica.send("x")));
await replica.close({ grace: 0 });
assert.ok((await calls).every(({ reason }) => reason instanceof zmqnet.MeshError));
assert.equal((await calls).at(-1).reason.kind, "ECLOSED");"""
    )


def test_appends_that_are_made_together_share_messages():
    """The bound leaves room for retries on a busy machine."""
    run_alone(
        """
const replica = alpha({ state: state({ apply: ({ body }) => body }) }), outside = client();
const sent = async () => (await outside.status()).peers[0].sent;
await outside.append("first");
const before = await sent(), bodies = Array.from({ length: 640 }, (_, i) => String(i));
const results = await Promise.all(bodies.map((body) => outside.append(body)));
assert.deepEqual(results.map(({ reply }) => String(reply)), bodies);
assert.ok((await sent()) - before < bodies.length / 4);
await replica.close();"""
    )


def test_each_append_of_a_batch_has_its_own_outcome():
    run_alone(
        """
const apply = ({ body }) => {
    if (String(body) === "bad") throw new Refused(409);
    return String(body.length);
};
const replica = alpha({ state: state({ apply }) }), outside = client(), controller = new AbortController();
Error.stackTraceLimit = 50;
async function appendTooMuch() { await outside.append(Buffer.alloc(2 ** 20 + 1)); }
const calls = [
    outside.append("first"), outside.append(""), outside.append("bad"), outside.append(Buffer.alloc(2 ** 20)),
    outside.append("x", { shardKey: "" }), outside.append("x", { log: "no name" }), outside.append("x", { signal: controller.signal }),
    appendTooMuch(), outside.append("last"),
];
controller.abort({ kind: "aborted" });
const outcomes = await Promise.allSettled(calls);
assert.deepEqual(outcomes.map(({ value, reason }) => reason?.kind ?? String(value.reply)),
                 ["5", "0", "EREFUSED", "1048576", "ENOLOG", "EINVAL", "aborted", "ETOOBIG", "4"]);
assert.match(outcomes[7].reason.stack, /appendTooMuch/);
await replica.close();"""
    )


@pytest.mark.parametrize("pause", ["", "await null;"])
def test_a_batch_gets_the_grace_of_a_close(pause):
    run_alone(
        """
const replica = alpha({ state: state() }), outside = client();
await outside.append("first");
const calls = Promise.all(Array.from({ length: 100 }, () => outside.append("x")));
%s
await outside.close({ grace: 60000 });
await calls;
await replica.close();"""
        % pause
    )


def test_a_thread_may_end_while_it_gathers_appends():
    gather = 'const outside = client(); for (let i = 0; i < 10; i++) outside.append("x");'
    with Mesh(1, run=0) as mesh:
        (mesh.dir / "worker.mjs").write_text(
            PREAMBLE
            + gather
            + """
import { parentPort } from "node:worker_threads";
for (parentPort.postMessage("now"); ; );"""
        )
        run(
            mesh,
            """
import { Worker } from "node:worker_threads";
const worker = new Worker("./worker.mjs");
await once(worker, "message");
await worker.terminate();"""
            + gather
            + "process.exit(7);",
            code=7,
        )


def test_a_string_is_the_same_reply_as_its_buffer():
    run_alone(
        """
const replies = ["", "a\\0b", "\u00e4\u20ac\U0001f600", "half \\ud800", "\u20ac".repeat(349525), "x".repeat(2 ** 20), "\u20ac".repeat(349526)];
let entry;
const replica = alpha({ state: state({ apply: (given) => replies[(entry = given).body] }) });
for (let i = 0; i < replies.length - 1; i++) {
    const { id, index, reply } = await replica.append(String(i));
    assert.ok(reply.equals(Buffer.from(replies[i])));
    assert.deepEqual([id, index], [entry.id, entry.index]);
    assert.match(id, /^[0-9a-f]{16}-[1-9]\\d*$/);
}
await assert.rejects(replica.append(String(replies.length - 1)), { name: "ReplyLost" });
await replica.close();"""
    )


@pytest.mark.slow
def test_unread_messages_are_bounded():
    run_alone(
        """
const replica = alpha(), body = Buffer.alloc(4 << 20);
const asks = Array.from({ length: 20 }, () => client().ask("alpha", body).catch((error) => error));
assert.equal((await Promise.race(asks)).code, zmqnet.TRY_ANOTHER);
serve(replica);
await Promise.all(asks);
await client().ask("alpha", body);
await replica.close();"""
    )


# ---- the end of a thread ----

WORKER = (
    PREAMBLE
    + """
import { parentPort, workerData } from "node:worker_threads";
const block = (where) => { if (where === workerData) for (parentPort.postMessage("now"); ; ); };
const replica = alpha({ state: state({ apply(entry) { block(String(entry.body)); } }), http: process.env.HTTP });
await replica.barrier();
if (workerData === "in apply") replica.append("in apply");
if (workerData === "busy") for (let i = 0; i < 100; i++) (async () => { for (;;) await replica.append("x"); })();
await replica.append("x");
if (workerData === "closing") replica.close(), block("closing");
if (workerData === "exit") parentPort.postMessage("now"), process.exit();
parentPort.postMessage("now");
"""
)


def test_a_worker_that_is_terminated_in_a_query_gives_no_result():
    with Mesh(1, run=0) as mesh:
        (mesh.dir / "worker.mjs").write_text(
            PREAMBLE
            + """
import { parentPort } from "node:worker_threads";
await alpha({ state: state({ query() { for (parentPort.postMessage("now"); ; ); } }) }).barrier();
parentPort.postMessage("ready");"""
        )
        run(
            mesh,
            """
import { Worker } from "node:worker_threads";
const worker = new Worker("./worker.mjs");
await once(worker, "message");
const outcome = client().read("").catch((error) => error);
await once(worker, "message");
await worker.terminate();
const replica = alpha({ state: state({ query: () => "answer" }) });
assert.ok(!((await outcome) instanceof Refused));
await replica.close();""",
        )


@pytest.mark.parametrize("moment", ["idle", "busy", "in apply", "closing", "exit"])
@pytest.mark.slow
def test_a_terminated_worker_releases_its_replica(moment):
    """Regression: the process aborts."""
    with Mesh(1, run=0) as mesh:
        (mesh.dir / "worker.mjs").write_text(WORKER)
        run(
            mesh,
            """
import { Worker } from "node:worker_threads";
const [moment, HTTP] = process.argv.slice(2);
const worker = new Worker("./worker.mjs", { workerData: moment, env: { HTTP } });
await once(worker, "message");
await worker.terminate();

const applied = new Set();
const replica = alpha({ state: state({ apply(entry) { applied.add(String(entry.body)); } }), http: HTTP });
await replica.barrier();
assert.ok(applied.has(moment === "in apply" ? moment : "x"));
await replica.close();""",
            moment,
            f"127.0.0.1:{ports.take(1)[0]}",
        )


@pytest.mark.slow
def test_the_job_of_the_readme():
    """It runs at the leader only, and its successor has a higher token."""
    readme = (PACKAGE / "README.md").read_text()
    program = re.search(
        r"^### A job that one replica runs\n.*?```js\n(.*?)```", readme, re.S | re.M
    )[1]

    def tokens(name):
        return [int(line.split()[-1]) for line in mesh.procs[name].out.matching("with the token")]

    with Mesh(run=0) as mesh:
        for name in mesh.names:
            mesh.adopt(name, start(mesh, program, name))
        first = wait_until(
            lambda: [name for name in mesh.names if tokens(name)], 20, "the job runs"
        )[0]
        assert mesh.end(first) == 0
        wait_until(
            lambda: [
                token
                for name in mesh.running()
                for token in tokens(name)
                if token > tokens(first)[-1]
            ],
            20,
            "it runs elsewhere",
        )


# ---- backups ----


def test_backup_and_restore():
    """`save` runs in the event loop, so a backup that blocked it would never end."""
    run_alone(
        """
const last = (text = "") => state({
    apply(entry) { text = String(entry.body); }, query: () => text, save: () => text, load(bytes) { text = String(bytes); },
});
const replica = alpha({ state: last(), dataDir: "data" });
const asker = client();
const { index } = await replica.append("kept");
const indexes = await Promise.all([replica.backup("a"), asker.backup("b"), asker.backup("b", { timeout: 3600000 })]);
assert(indexes.every((each) => each >= index));
await assert.rejects(asker.backup("b", { log: "other" }), { kind: "ENOLOG" });
await assert.rejects(replica.backup("no/file"), { kind: "ESYSTEM", message: /No such file/ });
await assert.rejects(replica.backup(7), TypeError);
await replica.close();

const ended = ["a", "b"].map((path) => assert.rejects(asker.backup(path), { kind: /ECLOSED|ENEVERSENT/ }));
await Promise.all([asker.close(), ...ended]);
for (const restore of ["a", "b"]) {
    const restored = alpha({ state: last(), dataDir: `from-${restore}`, restore });
    assert.equal(String((await restored.read("")).reply), "kept");
    await restored.close();
}"""
    )


def test_a_backup_has_the_name_of_its_log_and_the_version_of_its_state():
    run_alone(
        """
let loaded;
const versioned = () => state({
    save: ({ version }) => String(version), load(saved, { version }) { loaded = `${saved} ${version}`; },
});
const replica = alpha({ state: versioned(), dataDir: "data", log: "jobs", version: 3, announcedVersion: 2 });
await replica.append("x");
await replica.backup("copy");
await replica.close();
const options = { dataDir: "new", log: "config", version: 3, restore: "copy" };
assert.throws(() => alpha({ state: versioned(), ...options }), /a backup of the log "jobs"/);
const restored = alpha({ state: versioned(), ...options, restoreOtherLog: true });
await until(() => loaded === "2 2");
await restored.close();"""
    )


def test_an_aborted_backup_ends():
    """Regression: it went on, and the next one had to wait for it."""
    run_alone(
        """
const { existsSync } = await import("node:fs");
const controller = new AbortController();
const replica = alpha({ state: state({ save() { controller.abort(); return ""; } }), dataDir: "data" });
await replica.append("x");
await assert.rejects(replica.backup("aborted", { signal: controller.signal }), { name: "AbortError" });
await replica.backup("next");
assert(!existsSync("aborted"));
await replica.close();"""
    )


@pytest.mark.parametrize("node", ["replica", "client()"])
def test_exit_during_a_backup(node):
    with Mesh(1, run=0) as mesh:
        run(
            mesh,
            """
const replica = alpha({ state: state({ save: () => process.exit(7) }), dataDir: "data" });
await replica.append("one");
await %s.backup("copy");"""
            % node,
            code=7,
        )
        assert not [*mesh.dir.glob(".zmqnet-backup-*"), *mesh.dir.glob("copy")]
