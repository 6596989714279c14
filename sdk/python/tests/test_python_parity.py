# SPDX-License-Identifier: MIT
"""The package for Python has a counterpart of all that the C headers declare, or a reason."""

import ast
import re
import shutil
import subprocess
import sys

import pytest

from support import env, public, python

pytestmark = python.unsanitized

# A name in the package, or a function with a parameter: the names in C, without "zmqnet_".
COUNTERPARTS = {
    "library_version": "version",
    "Error": "error_text",
    "Error.name": "error_name",
    "Peers.load": "peers_load peers_free",
    "Peers.parse": "peers_parse",
    "Peers.replicas": "peers_count peers_get peers_find role_name",
    "Peers.hash": "peers_hash",
    "Peers.keys_hash": "peers_keys_hash",
    "Peers.role": "peers_role",
    "Peers.shards": "peers_shards",
    "shard_of": "shard_of",
    "Peers.mesh": "peers_mesh",
    "Peers.security": "peers_security",
    "Peers.owners": "peers_owner right_name",
    "init_keys": "keys_init",
    "new_key": "key_new",
    "Client": "open options.queued",
    "Client(via)": "options.via",
    "Client(data_dir)": "options.data_dir",
    "Client(local_replica)": "options.local_replica",
    "Client(key)": "options.key",
    "Client(message_max)": "options.message_max",
    "Client.close": "close",
    "Client.trace_async": "trace_async",
    "Client(peers)": "cluster_connect",
    "Cluster": "cluster_options.dir",
    **{
        f"Cluster.{name}": f"cluster_{name}"
        for name in "create invite join wait remove meet rotate grant revoke recover old_copies".split()
    },
    "Cluster.recover(set_aside)": "cluster_recover_with",
    "Replica(peers)": "cluster_open",
    "Replica.cluster_state": "cluster_check",
    **{
        f"Replica({name})": f"cluster_options.{name}"
        for name in "await_set_up join set_aside advertise on_end".split()
    },
    "Replica(create)": "cluster_options.create raft_options.create",
    **{f"open({name})": f"service_options.{name}" for name in ("join", "set_aside", "advertise")},
    "Node.peers": "node_peers",
    "Node.name": "node_name",
    "Node.update_peers": "peers_update",
    "Node.reload": "reload",
    "Node.send": "broadcast in_callback",
    "Node.send(timeout)": "call.timeout_ms",
    "Node.send(attempts)": "call.attempts",
    "Node.send(quorum)": "call.quorum",
    "Node.send(idempotent)": "call.idempotent",
    "Node.send(channel)": "call.channel",
    "Node.send(progress)": "call.progress",
    "Node.send(wait_all)": "call.follow_up",
    "Node.send_async": "broadcast_async fd process take queue_fd item_free",
    "Node.ask": "request",
    "Node.ask_async": "request_async",
    "Node.append": "raft_append raft_submit",
    "Node.append(timeout)": "raft_call.timeout_ms",
    "Node.append(shard_key)": "raft_call.key raft_call.key_bytes",
    "Node.append(retry)": "raft_call.retry",
    "Node.append_async": "raft_append_async raft_submit_async",
    "Node.read": "raft_query",
    "Node.read(known_hash)": "raft_call.known_hash",
    "Node.read_async": "raft_query_async",
    "Node.backup": "raft_backup raft_backup_until",
    "save_version": "raft_save_version",
    "Node.status": "status_get status_free",
    "Node.status_async": "status_async",
    "Receipt": "receipt_copy receipt_free",
    "Receipt.deliveries": "receipt_delivery",
    "Delivery.outcome": "outcome_name",
    "Delivery.why": "cause_text",
    "Result": "result_copy result_free",
    "Replica": "raft_open_node options.logger options.log_level",  # log lines go to `logging`
    "Replica(name)": "options.name",
    "Replica(listen)": "options.listen",
    "Replica(stop_snapshot_timeout)": "options.stop_snapshot_ms",
    "Replica(on_event)": "options.on_event",
    "Replica(on_reload)": "options.on_reload reload_file",
    "Replica(on_log_event)": "raft_options.on_event",
    "Replica(http)": "http_open http_close",
    "Replica.start": "start",
    "Replica.stop": "stop raft_transfer_leadership raft_close",
    "Replica.handler": "options.handler answer",
    "Replica.channel": "open_channel channel_options.handler",
    "Replica.read_local": "raft_read",
    "Replica.read_local_async": "raft_read_async",
    "Replica.snapshot": "raft_snapshot",
    "Replica.set_problem": "raft_set_problem",
    "Replica.log_status": "raft_status_get",
    "Replica.timings": "raft_timings_get",
    "Replica(http_write_token)": "http_admit_writers",
    "Replica.set_ready": "http_ready",
    "Replica.number": "http_number",
    "Replica.set_metrics": "http_metrics",
    "Replica.log_line": "http_log",
    "Log": "raft_open",
    **{
        f"Log({name})": f"raft_options.{name}"
        for name in """data_dir name program version announced_version replace
       restore restore_as_copy restore_other_log clients leases stop_on_divergence on_leadership
       backups""".split()
    },
    "State": "raft_options.sync raft_options.digest",
    "Shards": "raft_options.create_shard raft_options.drop_shard",
    "State.apply": "raft_options.apply",
    "State.save": "raft_options.save raft_options.save_begin",
    "State.load": "raft_options.load",
    "Query": "raft_options.query raft_answer",
    "command": "raft_options.execute",
    "open(records_bytes_max)": "raft_options.records_bytes_max",
    "open": "service_open service_run service_close service_options.node",
    "open(peers)": "service_options.peers",
    "open(http)": "service_options.http",
    "open(http_token)": "service_options.http_token",
    "open(http_write_token)": "service_options.http_write_token",
    "open(paused)": "service_options.core",
    "set_timer": "timer_set",
    "cancel_timer": "timer_cancel",
    "enqueue": "task_enqueue",
    "command(internal)": "txn_enter",
    "Task.call": "raft_call.authority",
    "open_backup": "backup_open backup_close",
    "Operator.backups": "backup_list backup_list_with",
    "Watch.close": "raft_cancel_query raft_call.cancel_id",
    "counter_text": "counter_text",
    "Node.health": "health_get health_free",
    "Health.verdict": "verdict_name",
    "Health.members": "health_member",
    "Health.problems": "health_problem",
    "Problem.code": "problem_name",
    "Problem.action": "action_name",
    "LogStatus.condition": "condition_name",
    "Status.peers": "status_peer",
    "Status.counters": "status_counter",
    "Status.heard": "status_heard",
    "Status.logs": "status_log",
    "Status.steps": "status_step",
    "Step.kind": "step_name",
    "LogStatus.members": "raft_status_member",
    "LogStatus.change": "change_text",
    "PeerEvent.state": "state_name",
    "LogEvent.kind": "raft_event_name",
}

# The package's README.md says the same to users.
LEFT_OUT = {
    "raft_options.apply_in_loop": "the node's loop must not wait for the GIL",
    "txn_is_repeat": "a service looks up the idempotency key of each call by itself",
    "txn_enter_versioned": "each call carries its version and its function's `since` by itself",
    "migrate_work": "a migration has `data.work()`",
    "task_wait": "a task is interrupted or cancelled, so it need not ask",
    "service_list_work service_retry_work service_discard_work service_resume service_reset_clock service_shorten_keys": "the command `zmqnet` does this",
    "service_options.keep_running service_options.on_reopen": "a handle outlives the replica by itself",
    "raft_txn": "a service reads its records only in queries",
    "raft_copy_reply": "the package keeps a reply alive for as long as the library needs it",
    "observe callbacks.logger callbacks.log_level callbacks.on_event callbacks.on_close": "for C libraries; the HTTP server is the only user, and a program has `on_event` and `logging`",
}

# What the library gives: the struct, its class, and the members that have another name there, or none.
RECORDS = {
    "replica": ("Peer", ""),
    "key_owner": ("KeyOwner", ""),
    "delivery": ("Delivery", ""),
    "receipt": ("Receipt", "follows="),  # a call returns the last receipt
    "message": ("Message", "from=origin sender=from_client token="),  # a future answers later
    "event": ("PeerEvent", "code=clash"),
    "peer_status": ("PeerStatus", ""),
    "raft_member": ("Member", ""),
    "raft_status": ("LogStatus", ""),
    "function_status": ("FunctionStatus", ""),
    "connection": ("Connection", ""),
    "heard": ("Heard", ""),
    "step": ("Step", ""),
    "status": ("Status", ""),
    "health": ("Health", ""),
    "member": ("Machine", "status="),  # for the HTTP server; a program calls status()
    "problem": ("Problem", ""),
    "entry": ("Entry", ""),
    "query": ("Query", "authority= body= token= txn="),  # it is the body
    "snapshot": ("Snapshot", ""),
    "shard": ("Shard", "raft= has_left="),  # its name leads to the log; `drop` is told
    "raft_event": ("LogEvent", ""),
    "result": ("Result", ""),
    "recovery": ("Recovery", ""),
    "timing": ("Timing", ""),
    "raft_timings": ("Timings", ""),
}


def run(program, *args):
    return subprocess.run(
        [sys.executable, "-c", program, *args],
        env=env.clean(python.ENVIRONMENT),
        check=True,
        stdout=subprocess.PIPE,
        text=True,
    ).stdout


def missing(*paths):
    """Those that the package does not export."""
    return run(
        """
import inspect, re, sys, zmqnet
for path in sys.argv[1:]:
    top, member, parameter = re.fullmatch(r"(\\w+)\\.?(\\w*)\\(?(\\w*)\\)?", path).groups()
    found = getattr(zmqnet, top) if top in zmqnet.__all__ else None
    if member and member not in getattr(found, "__annotations__", ()):
        found = getattr(found, member, None)
    if found is None or parameter and parameter not in inspect.signature(found).parameters:
        print(path)""",
        *paths,
    ).split()


@pytest.mark.quick
def test_every_call_and_option_has_a_counterpart():
    listed = [
        f"zmqnet_{name}" for names in (*COUNTERPARTS.values(), *LEFT_OUT) for name in names.split()
    ]
    assert sorted(listed) == sorted(public.calls() + public.options())
    assert missing(*COUNTERPARTS) == []


def test_a_replica_has_the_options_of_its_log():
    options = [path.replace("Log", "Replica") for path in COUNTERPARTS if path.startswith("Log(")]
    assert missing(*options) == []


def test_every_member_of_a_result_has_a_field():
    paths = []
    for struct, (name, renamed) in RECORDS.items():
        fields = {"cause": "why", **dict(pair.split("=") for pair in renamed.split())}
        for member in public.structs()[f"zmqnet_{struct}"]:
            is_length = member.endswith("_n") or member in ("body_bytes", "reply_bytes")
            field = fields.get(member, member.removeprefix("private_"))
            paths += [f"{name}.{field}"] if field and not is_length else []
    paths += [f"LogStatus.{public.shard_keys()[m]}" for m in public.structs()["zmqnet_raft_shards"]]
    assert missing(*paths) == []


def test_the_stub_declares_what_the_extension_has():
    """Otherwise a type checker would accept calls that fail."""
    stub = ast.parse((python.PACKAGE / "zmqnet/_native.pyi").read_text())
    declared = set()
    for node in stub.body:
        if isinstance(node, ast.AnnAssign) and node.value is None:
            declared.add(node.target.id)
        elif isinstance(node, (ast.FunctionDef, ast.ClassDef)):
            declared.add(node.name)
        if isinstance(node, ast.ClassDef):
            methods = (each.name for each in node.body if isinstance(each, ast.FunctionDef))
            declared |= {f"{node.name}.{name}" for name in methods if name[0] != "_"}
    found = run(
        """
import zmqnet._native as native
for name, value in vars(native).items():
    if name[0] != "_":
        print(name, *(f"{name}.{m}" for m in vars(value) if m[0] != "_") if type(value) is type else ())"""
    )
    assert set(found.split()) == declared


def test_the_extension_uses_only_the_stable_abi():
    """One wheel serves every supported Python only if no private symbol slips in."""
    symbols = subprocess.check_output(["nm", "-D", "--format=posix", python.EXTENSION], text=True)
    rows = [line.split()[:2] for line in symbols.splitlines()]
    assert [name for name, kind in rows if kind not in "Uwv"] == ["PyInit__native"]
    # The stable ABI has these symbols, which its macros use.
    assert {name for name, _ in rows if name.startswith("_Py")} <= {
        "_Py_DecRef",
        "_Py_IncRef",
    }


def test_the_package_does_not_use_ctypes():
    sources = python.PACKAGE.glob("zmqnet/**/*.py")
    assert [path.name for path in sources if "ctypes" in path.read_text()] == []


def test_every_public_function_has_a_docstring():
    assert run("""
import inspect, zmqnet, zmqnet.testing
for module in zmqnet, zmqnet.testing:
    for thing in filter(callable, (getattr(module, name) for name in module.__all__)):
        members = [v for n, v in vars(thing).items() if n[0] != "_" and (inspect.isfunction(v) or type(v) is property)]
        print(*(each for each in (thing, *members) if not each.__doc__))""").split() == []


def test_a_package_without_its_extension_names_the_remedy(tmp_path):
    ignored = shutil.ignore_patterns("*.so")
    shutil.copytree(python.PACKAGE / "zmqnet", tmp_path / "zmqnet", ignore=ignored)
    done = subprocess.run(
        [sys.executable, "-c", "import zmqnet"],
        capture_output=True,
        text=True,
        env=env.clean({"PYTHONPATH": str(tmp_path)}),
    )
    assert re.search("ImportError: the compiled part .* with pip.* run `make`", done.stderr)
