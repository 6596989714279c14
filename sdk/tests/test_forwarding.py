# SPDX-License-Identifier: MIT
"""A returning machine forwards its program's calls before it learns that its peers have another log."""

import shutil

import pytest

from support import python
from support.shards import ShardedMesh, holders, shard_of
from support.wait import wait_until

pytestmark = [python.unsanitized, pytest.mark.limit(120)]

KEYS = [f"key{i}" for i in range(48)]
REPLICA = """
import concurrent.futures, sys, time, zmqnet
name, directory, shards, restore, timeout, *keys = sys.argv[1:]

class State:
    def __init__(self, shard=None): pass
    def apply(self, entry): print("apply", flush=True)
    def query(self, query): print("query", flush=True)
    def save(self): return b""
    def load(self, file): pass

def watch(body, **options):
    return next(replica.watch(body, **options))

def call(number, key):
    time.sleep(number * 0.0003)  # spreads the calls over the time in which the connections come up
    function = (replica.append, replica.read, watch)[number % 3]
    options = {"shard_key": key} if int(shards) else {}
    try:
        function(key, timeout=0.3 if function is watch else float(timeout), **options)
    except zmqnet.Error as error:
        return f"{function.__name__} {type(error).__name__} {error}"
    return "served"

state = zmqnet.Shards(State) if int(shards) else State()
with zmqnet.Replica("peers.json", name, state=state, log="kv", data_dir=directory, restore=restore or None) as replica:
    for outcome in concurrent.futures.ThreadPoolExecutor(64).map(call, range(len(keys)), keys):
        print(outcome)
    sys.stdin.read()
"""


def start(mesh, name, copy, *keys, restore="", timeout=60):
    return python.start(mesh, REPLICA, name, f"{name}.{copy}", mesh.shards, restore, timeout, *keys)


def settle_and_stop(mesh, copy, **options):
    replicas = [start(mesh, name, copy, **options) for name in mesh.listed]
    mesh.settle()
    for replica in replicas:
        finish(replica)


def finish(replica):
    replica.close_stdin()
    assert replica.wait(60) == 0, replica.err.text()
    replica.out.finish()
    return replica.out.all()


@pytest.mark.parametrize("shards", [0, 8], ids=["witness", "sharded"])
def test_forwarded_calls_never_reach_an_unrelated_log(shards):
    with ShardedMesh(5, listed=5, shards=shards) as mesh:
        keys = KEYS
        if shards:
            keys = [
                key
                for key in keys
                if "delta" not in holders(mesh.shard_name(shard_of(key, shards)), mesh.names)
            ]
        else:
            mesh.rows["delta"]["log"] = "witness"
            mesh.list("alpha", "bravo", "delta")
            mesh.edit_peers(lambda file: file.pop("logs"))
        settle_and_stop(mesh, "old")
        new = {name: start(mesh, name, "new") for name in mesh.listed}
        mesh.settle()
        finish(new.pop("delta"))

        for _ in range(10):  # the order of the connections and the reports varies
            outcomes = finish(start(mesh, "delta", "old", *keys))
            assert len(outcomes) == len(keys) > 0
            for outcome in outcomes:
                # A watch retries until its timeout. An append may be on its way when the conflict begins.
                assert "unrelated copies" in outcome or outcome.startswith(
                    ("watch ", "append Unknown ")
                ), outcome
        assert [line for replica in new.values() for line in finish(replica)] == []


def test_forwarded_calls_never_reach_a_copy_from_before_the_restore_of_a_shard():
    with ShardedMesh(shards=1, replicas=1) as mesh:
        shard = mesh.shard_name(0)
        old, new, bystander = holders(shard, mesh.names, 3)
        replicas = [start(mesh, name, "data") for name in mesh.names]
        mesh.settle()
        assert mesh.zmqnet("backup", "--all", "backups", seconds=60).code == 0
        for replica in replicas:
            finish(replica)

        mesh.list(new, bystander)
        replicas = [
            start(mesh, name, "data", restore=f"backups/raft-{shard}.backup")
            for name in mesh.listed
        ]
        mesh.settle()
        wait_until(
            lambda: mesh.log(bystander)["shards_leaderless"] == 0,
            30,
            "the bystander has heard of the shard",
        )
        for replica in replicas:
            finish(replica)

        mesh.list(*mesh.names)
        for copy in range(3):  # each stale copy yields when it hears from the bystander
            shutil.copytree(mesh.dir / f"{old}.data", mesh.dir / f"{old}.{copy}")
            stale = start(mesh, old, copy)
            wait_until(
                lambda: mesh.zmqnet("query", "-n", old, "--log-name", shard, "x").code == 0,
                30,
                "it serves",
            )
            outcomes = finish(start(mesh, bystander, "data", *KEYS, timeout=1))
            assert len(outcomes) == len(KEYS) and "served" not in outcomes
            assert "apply" not in finish(stale)


def test_a_stray_log_with_another_shard_count_counts_as_an_unavailable_holder():
    with ShardedMesh(2, listed=2, shards=1, replicas=1) as mesh:
        holder, caller = holders(mesh.shard_name(0), mesh.names, 2)
        settle_and_stop(mesh, "data")
        mesh.list(holder, shards=2)
        settle_and_stop(mesh, "stray")
        mesh.list(*mesh.names, shards=2)
        start(mesh, holder, "stray")
        wait_until(
            lambda: mesh.zmqnet("query", "-n", holder, "--shard-key", "x", "x").code == 0,
            30,
            "it serves",
        )
        mesh.list(*mesh.names)
        outcomes = finish(start(mesh, caller, "data", *KEYS, timeout=1))
        assert len(outcomes) == len(KEYS)
        assert [
            outcome for outcome in outcomes if outcome == "served" or "was not found" in outcome
        ] == []
