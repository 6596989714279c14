# SPDX-License-Identifier: MIT
"""The package for Python has a counterpart of all that the C headers declare, or a reason."""

import json
import re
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
    "Client(key)": "options.key",
    "Client(message_max)": "options.message_max",
    "Client.close": "close",
    "Client.trace_async": "trace_async",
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
    "Replica.set_ready": "http_ready",
    "Replica.number": "http_number",
    "Replica.set_metrics": "http_metrics",
    "Replica.log_line": "http_log",
    "Log": "raft_open",
    **{
        f"Log({name})": f"raft_options.{name}"
        for name in """data_dir name program version announced_version replace
       restore restore_as_copy restore_other_log clients leases stop_on_divergence on_leadership""".split()
    },
    "State": "raft_options.sync raft_options.digest",
    "Shards": "raft_options.create_shard raft_options.drop_shard",
    "State.apply": "raft_options.apply",
    "State.save": "raft_options.save raft_options.save_begin",
    "State.load": "raft_options.load",
    "Query": "raft_options.query raft_answer",
    "command": "raft_options.execute",
    "open(records_bytes_max)": "raft_options.records_bytes_max",
    "Watch.close": "raft_cancel_query raft_call.cancel_id",
    "counter_text": "counter_text",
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
    "raft_txn": "a service reads its records only in queries",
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
    "connection": ("Connection", ""),
    "heard": ("Heard", ""),
    "step": ("Step", ""),
    "status": ("Status", ""),
    "entry": ("Entry", ""),
    "query": ("Query", "body= token= txn="),  # it is the body
    "snapshot": ("Snapshot", ""),
    "shard": ("Shard", "raft= has_left="),  # its name leads to the log; `drop` is told
    "raft_event": ("LogEvent", ""),
    "result": ("Result", ""),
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


def test_every_event_reaches_the_program():
    """Each goes through the callback that the library calls."""
    states, kinds = public.vocabulary("STATES"), public.vocabulary("RAFT_EVENTS")
    assert len(states) + len(kinds) == len(public.events())
    said = run(
        """
import ctypes, json, logging, sys, zmqnet, zmqnet._library as lib
logging.disable()
states, kinds = json.loads(sys.argv[1])
log = zmqnet.Log(type("State", (), dict.fromkeys(["apply", "save", "load"], print))(), "unused")
log._report = lambda event: print(event.kind)
for number, _ in states.values():
    print(zmqnet.replica.read_event(lib.Event(state=number)).state)
for number, _ in kinds.values():
    log._on_event(ctypes.pointer(lib.LogEvent(kind=number)), None)""",
        json.dumps([states, kinds]),
    )
    assert said.split() == [text for _, text in (*states.values(), *kinds.values())]


def test_structures_and_constants_are_those_of_the_headers(tmp_path):
    lines = run(
        """
import ctypes, re, zmqnet._library as lib
def equal(one, other):
    print(f'_Static_assert({one} == {other}, "{one}");')
for name, value in vars(lib).items():
    if isinstance(value, type) and issubclass(value, ctypes.Structure) and value is not lib.Sized:
        struct = "struct zmqnet" + re.sub("([A-Z])", r"_\\1", name.replace("Log", "Raft")).lower()
        for field, _ in value._fields_:
            equal(f"offsetof({struct}, {field.rstrip('_')})", getattr(value, field).offset)
            equal(f"sizeof(({struct} *)0)->{field.rstrip('_')}", getattr(value, field).size)
        equal(f"sizeof({struct})", ctypes.sizeof(value))
    elif type(value) is int:
        kind = "QUEUE_" * (name in ("MESSAGES", "RESULTS")) + "ITEM_" * (name in ("MESSAGE", "LOG_LINE", "RECEIPT", "RESULT"))
        equal(f"ZMQNET_{kind}{name}", value)"""
    )
    assert lines.count("_Static_assert") > 400
    source = tmp_path / "layout.c"
    source.write_text("#include <zmqnet_raft.h>\n" + lines)
    subprocess.run(["cc", "-fsyntax-only", f"-I{env.ROOT / 'include'}", source], check=True)
    # A member in the padding at the end would change no size.
    for struct, members in public.structs().items():
        known = re.findall(rf"_Static_assert\(offsetof\(struct {struct}, (\w+)\)", lines)
        assert known == members or struct == "zmqnet_callbacks", struct


def test_every_public_function_has_a_docstring():
    assert (
        run(
            """
import inspect, zmqnet, zmqnet.testing
for module in zmqnet, zmqnet.testing:
    for thing in filter(callable, (getattr(module, name) for name in module.__all__)):
        members = [v for n, v in vars(thing).items() if n[0] != "_" and (inspect.isfunction(v) or type(v) is property)]
        print(*(each for each in (thing, *members) if not each.__doc__))"""
        ).split()
        == []
    )


def test_the_loader_refuses_an_older_library(tmp_path):
    version = re.search(
        r'#define ZMQNET_VERSION "([\d.]+)', (env.ROOT / "include/zmqnet.h").read_text()
    )[1]
    subprocess.run(
        ["cc", "-shared", "-fPIC", "-xc", "-", "-o", tmp_path / "libzmqnet.so.3"],
        check=True,
        input=b'const char *zmqnet_version(void) { return "0.1.10"; }',
    )
    done = subprocess.run(
        [sys.executable, "-c", "import zmqnet"],
        capture_output=True,
        text=True,
        env=env.clean(python.ENVIRONMENT | {"LD_LIBRARY_PATH": str(tmp_path)}),
    )
    assert f"ImportError: libzmqnet is 0.1.10, but this package needs {version}" in done.stderr
