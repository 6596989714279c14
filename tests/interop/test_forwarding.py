# SPDX-License-Identifier: MIT
"""A returning machine forwards its program's calls before it learns that its peers now have an unrelated log."""

import pytest

from support import python
from support.shards import ShardedMesh, holders, shard_of

pytestmark = [python.unsanitized, pytest.mark.slow, pytest.mark.limit(120)]

REPLICA = """
import concurrent.futures, sys, time, zmqnet
name, directory, shards, *keys = sys.argv[1:]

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
    try:
        function(key, timeout=0.3 if function is watch else 60, **({"shard_key": key} if int(shards) else {}))
    except zmqnet.Error as error:
        return f"{function.__name__} {type(error).__name__} {error}"
    return "served"

state = zmqnet.Shards(State) if int(shards) else State()
with zmqnet.Replica("peers.json", name, state=state, log="kv", data_dir=directory) as replica:
    for outcome in concurrent.futures.ThreadPoolExecutor(64).map(call, range(len(keys)), keys):
        print(outcome)
    sys.stdin.read()
"""


def finish(replica):
    replica.close_stdin()
    assert replica.wait(60) == 0, replica.err.text()
    replica.out.finish()
    return replica.out.all()


@pytest.mark.parametrize("shards", [0, 8], ids=["witness", "sharded"])
def test_forwarded_calls_never_reach_an_unrelated_log(shards):
    with ShardedMesh(5, listed=5, shards=shards) as mesh:
        def start(name, log, *keys):
            return python.start(mesh, REPLICA, name, f"{name}.{log}", shards, *keys)

        keys = [f"key{i}" for i in range(48)]
        if shards:
            keys = [key for key in keys if "delta" not in holders(mesh.shard_name(shard_of(key, shards)), mesh.names)]
        else:
            mesh.rows["delta"]["log"] = "witness"
            mesh.list("alpha", "bravo", "delta")
            mesh.edit_peers(lambda file: file.pop("logs"))
        old = [start(name, "old") for name in mesh.listed]
        mesh.settle()
        for replica in old:
            finish(replica)
        new = {name: start(name, "new") for name in mesh.listed}
        mesh.settle()
        finish(new.pop("delta"))

        for _ in range(10):  # the order of the connections and the reports varies
            outcomes = finish(start("delta", "old", *keys))
            assert len(outcomes) == len(keys) > 0
            for outcome in outcomes:
                # A watch retries until its timeout. An append may be on its way when the conflict begins.
                assert "unrelated copies" in outcome or outcome.startswith(("watch ", "append Unknown ")), outcome
        assert [line for replica in new.values() for line in finish(replica)] == []
