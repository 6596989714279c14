# SPDX-License-Identifier: MIT
"""sdk/node: what is particular to Node.js. test_scenarios.py has what all languages share.

The programs are in programs/. Tests that need only one Node.js process are in *.test.mjs.
"""

import json
import re
import shutil

import pytest

from support import built, env, nodejs, ports, proc, public
from support.mesh import Mesh
from support.wait import wait_until

PACKAGE = env.ROOT / "sdk/node"
pytestmark = nodejs.unsanitized


# ---- parity with the C headers ----

# The counterpart in index.d.ts of each function, without "zmqnet_".
CALLS = {
    "version": "version",
    "error_name": "kind",
    "error_text": "MeshError",
    "cause_text": "why",
    "health_get": "health",
    "health_free": "Health",
    "health_member": "Machine",
    "health_problem": "Problem",
    "verdict_name": "verdict",
    "problem_name": "code",
    "action_name": "action",
    "condition_name": "condition",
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
    "http_admit_writers": "httpWriteToken",
    "http_close": "close",
    "http_ready": "setReady",
    "http_number": "number",
    "http_metrics": "setMetrics",
    "http_log": "logLine",
    "raft_backup_until": "backup",
    "raft_save_version": "save",
    "peers_shards": "shards",
    "shard_of": "shardOf",
    "backup_open": "openBackup",
    "backup_list_with": "backups",
    "node_name": "name",
    "cluster_open": "Cluster",
    "cluster_connect": "Cluster",
    "cluster_check": "clusterState",
    "cluster_create": "create",
    "cluster_invite": "invite",
    "cluster_join": "join",
    "cluster_wait": "wait",
    "cluster_remove": "remove",
    "cluster_meet": "meet",
    "cluster_rotate": "rotate",
    "cluster_grant": "grant",
    "cluster_revoke": "revoke",
    "cluster_old_copies": "oldCopies",
    "cluster_recover_with": "recover",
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
    "backup_schedule.interval_s": "every",
    "backup_file.bytes": "size",
    "old_copy.bytes": "size",
    "cluster_options.dir": "dataDir",
    "cluster_options.on_end": "error",
}
LEFT_OUT = {
    "the addon calls the longer form": ["backup_list"],
    "a backup can always be aborted": ["raft_backup"],
    "the addon uses the form that takes options": ["cluster_recover"],
    "the addon uses the internal form, which also takes the path of a key": ["reload_file"],
    "it blocks, and the package uses the asynchronous form": [
        "broadcast",
        "request",
        "status_get",
        "raft_append",
        "raft_submit",
        "raft_query",
        "raft_read",
    ],
    "it serves the HTTP server, and a program calls status()": ["member.status"],
    "JavaScript runs in no thread of the library": ["in_callback"],
    "the garbage collector owns all results": [
        "backup_close",
        "peers_free",
        "raft_copy_reply",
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
    "JavaScript has it at hand": ["open", "peers_find"],
    "a promise or a method stands for it": ["receipt.follows", "message.token", "query.token"],
    "open() elects a worker between the steps of this call": [
        "service_open",
        "service_run",
        "service_close",
        r"service(_options)?\..*",
    ],
    "openBackup() stands for it": [r"backup\..*"],
    "a service stands for it": ["raft_options.execute", "raft_txn", "query.txn", r"request\..*"],
    "the definition of a service, and the context of its calls, stand for it": [
        r"(core_options|function|migration|stored_work|task|timer)\..*",
        "migrate_work",
        "(raft_call|query).authority",
        "timer_set",
        "timer_cancel",
        "task_enqueue",
        "task_wait",
        "txn_enter(_versioned)?",
        "txn_is_repeat",
    ],
    "the command `zmqnet` does this": [
        "service_(list|retry|discard)_work",
        "service_(reset_clock|resume|shorten_keys)",
        r"(operator|work_selection|work_item)\..*",
    ],
    "it is part of a string": ["id.*", "retry_token.*", "diag.*"],
}


def is_left_out(name):
    return any(
        re.fullmatch(pattern, name) for patterns in LEFT_OUT.values() for pattern in patterns
    )


def uncommented(*paths):
    return re.sub(r"/\*.*?\*/", "", "".join(path.read_text() for path in paths), flags=re.S)


@pytest.mark.quick
def test_each_public_name_of_c_has_a_counterpart():
    """Each public name of C is used by the addon, and has its counterpart in the types."""
    addon = uncommented(*PACKAGE.glob("addon/*.c"))
    # The addon uses the internal variant of this call, which also reads a stopped replica's data.
    addon = addon.replace("zn_backup_open_any(", "zmqnet_backup_open(")
    declared = set(re.findall(r"\w+", uncommented(*PACKAGE.glob("**/index.d.ts"))))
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
    for vocabulary in "STATES", "RAFT_EVENTS", "OUTCOMES", "ROLES", "RIGHTS", "STEPS", "VERDICTS":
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
    (tmp_path / "constants.c").write_text("#include <zmqnet_service.h>\n" + checks)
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


def test_a_replica_serves_channels_and_reports_progress_status_and_trace():
    with Mesh(run=0) as mesh:
        mesh.start("bravo", "charlie")
        nodejs.run(
            mesh,
            "channels_status_and_trace.mjs",
        )


# ---- failures of the state ----


@pytest.mark.parametrize(
    "failure, stops",
    [
        ("stop", True),
        ("full_disk", True),
        ("wrapped_system_error", True),
        ("out_of_memory", True),
        ("syntax_error", False),
        ("range_error", False),
        ("null_thrown", False),
        ("refusal_with_system_cause", False),
    ],
)
@pytest.mark.slow
def test_a_local_failure_is_no_result(failure, stops):
    nodejs.run_alone("failing_apply.mjs", failure, "stops" if stops else "refuses")


@pytest.mark.parametrize("method", ["apply", "digest"])
@pytest.mark.slow
def test_half_an_entry_is_never_saved(method):
    """Regression: the backup had its changes, and the entry too, which a restore then applied again."""
    nodejs.run_alone("stop_half_way.mjs", method, env.ZMQNET)


@pytest.mark.parametrize("method", ["query", "async query"])
def test_a_local_failure_in_a_query_is_no_result(method):
    nodejs.run_alone("failing_query.mjs", method)


@pytest.mark.slow
def test_an_exit_in_apply_is_no_result():
    with Mesh(1, run=0) as mesh:
        nodejs.run(
            mesh,
            "exit_in_apply.mjs",
            code=7,
        )
        nodejs.run(
            mesh,
            "after_exit_in_apply.mjs",
        )


@pytest.mark.slow
def test_a_log_that_stops_or_a_listener_that_throws_is_an_uncaught_exception():
    with Mesh(1, run=0) as mesh:
        nodejs.run(
            mesh,
            "take_snapshot.mjs",
            env.ZMQNET,
        )
        failed = nodejs.run(mesh, "failing_load.mjs", code=1)
        assert failed.err.matching("MeshError: .*the snapshot cannot be loaded")
        failed = nodejs.run(
            mesh,
            "throwing_listener.mjs",
            code=1,
        )
        assert failed.err.matching("^Error: oops")


def test_a_listener_that_throws_among_entries_ends_the_process():
    with Mesh(1, run=0) as mesh:
        nodejs.start(mesh, "throw_among_entries.mjs", "prepare").wait(60)
        failed = nodejs.run(mesh, "throw_among_entries.mjs", code=1)
        assert failed.err.matching("^Error: oops")


# ---- calls, and their bounds ----


@pytest.mark.slow
@pytest.mark.limit(120)
@pytest.mark.parametrize("call", ["replica.send", "outside.send", "replica.append", "outside.read"])
def test_50000_calls_wait_their_turn(call):
    with Mesh(2, run=0) as mesh:
        nodejs.run(
            mesh,
            "many_calls.mjs",
            *call.split("."),
        )


@pytest.mark.parametrize("node", ["replica", "client"])
def test_waiting_reads_hold_up_no_append(node):
    nodejs.run_alone("waiting_reads.mjs", node)


@pytest.mark.parametrize("moment", ["at once", "after a microtask"])
def test_a_batch_gets_the_grace_of_a_close(moment):
    nodejs.run_alone("close_with_a_batch.mjs", moment)


def test_a_thread_may_end_while_it_gathers_appends():
    with Mesh(1, run=0) as mesh:
        nodejs.run(
            mesh,
            "end_while_gathering.mjs",
            code=7,
        )


# ---- the end of a thread ----


def test_a_worker_that_is_terminated_in_a_query_gives_no_result():
    with Mesh(1, run=0) as mesh:
        nodejs.run(
            mesh,
            "terminate_in_query.mjs",
        )


@pytest.mark.parametrize("moment", ["idle", "busy", "in apply", "closing", "exit"])
@pytest.mark.slow
def test_a_terminated_worker_releases_its_replica(moment):
    """Regression: the process aborts."""
    with Mesh(1, run=0) as mesh:
        nodejs.run(
            mesh,
            "terminate_replica_thread.mjs",
            moment,
            f"127.0.0.1:{ports.take(1)[0]}",
        )


@pytest.mark.slow
def test_the_job_of_the_readme_moves_with_the_leader():
    """It runs at the leader only, and its successor has a higher token."""
    readme = (PACKAGE / "README.md").read_text()
    program = re.search(
        r"^### A job that one replica runs\n.*?```js\n(.*?)```", readme, re.S | re.M
    )[1]

    def tokens(name):
        return [int(line.split()[-1]) for line in mesh.procs[name].out.matching("with the token")]

    with Mesh(run=0) as mesh:
        for name in mesh.names:
            mesh.adopt(name, nodejs.start_text(mesh, program, name))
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


def test_an_exit_does_not_wait_for_the_operations_of_a_cluster():
    nodejs.run_alone("exit_during_operation.mjs", code=7)


# ---- backups ----


@pytest.mark.parametrize("node", ["replica", "client"])
def test_an_exit_during_a_backup_leaves_no_file(node):
    with Mesh(1, run=0) as mesh:
        nodejs.run(
            mesh,
            "exit_during_backup.mjs",
            node,
            code=7,
        )
        assert not [*mesh.dir.glob(".zmqnet-backup-*"), *mesh.dir.glob("copy")]
