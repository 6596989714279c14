# SPDX-License-Identifier: MIT
"""A service in C, with a nearly full record store, runs in 256 MiB: docs/reference/limits.md. `pytest -s` prints the peaks."""

import json

import pytest

from support import build, bursts, kv, python
from support.bursts import MIB
from support.log import Log
from support.shards import ShardedMesh
from support.wait import wait_until

pytestmark = [pytest.mark.limit(300), python.unsanitized]

MEMORY_MIB = 256
SMALL = [
    "prlimit",
    f"--data={MEMORY_MIB * MIB}",
]  # stricter than a control group, because untouched pages count too
SMALL_RECORDS = [f"RECORDS_BYTES_MAX={MEMORY_MIB * MIB // 5}"]
LARGE = []

CLIENTS = """
import asyncio, json, sys, zmqnet

async def burst(lines, method="append", inflight=8, padding=0, logs=(None,), may_fail=False):
    clients = [zmqnet.Client("peers.json", timeout=5 if may_fail else 100, log=log) for log in logs]
    numbered = enumerate(lines)

    async def call():
        for i, line in numbered:
            try:
                await getattr(clients[i % len(clients)], method + "_async")(line.encode() + b" " * padding)
            except zmqnet.Error:
                if not may_fail:
                    raise
    await asyncio.gather(*(call() for _ in range(inflight)))

asyncio.run(burst(**json.loads(sys.argv[1])))
"""


def start(mesh, machine, *names):
    mesh.kv_program = [*machine, build.program("records.c")]
    kv.start(mesh, *names)


def call(mesh, lines, **options):
    clients = python.start(mesh, CLIENTS, json.dumps({"lines": lines, **options}))
    assert clients.wait(200) == 0, clients.err.text()


def overwrite(mesh, rounds, **options):
    """Each round writes 48 MB, which is 90% of the size limit."""
    call(mesh, [f"fill k{i}- 200 5000" for i in range(48)] * rounds, **options)


def check(mesh, *names):
    """The replicas agree, and these have never needed more than their memory."""
    done = mesh.zmqnet("wait", "--log", "-t", "120s", seconds=130)
    assert done.code == 0, done
    wait_until(
        lambda: len({mesh.view(name)["logs"][0]["records_bytes"] for name in mesh.names}) == 1,
        120,
        "all replicas have the records",
    )
    peaks = bursts.resident_mib(mesh, "VmHWM")
    print(peaks)
    assert all(peaks[name] < MEMORY_MIB for name in names or mesh.names), peaks


@pytest.mark.parametrize("machine", [SMALL, SMALL_RECORDS], ids=["memory", "record limit"])
def test_a_follower_catches_up_after_a_stall_and_a_kill(machine):
    with Log() as mesh:
        start(mesh, machine, *mesh.names)
        follower = min(set(mesh.names) - {kv.leader(mesh)})
        mesh.pause(follower)
        overwrite(mesh, 2)
        mesh.resume(follower)
        check(mesh)
        mesh.kill(follower)
        overwrite(mesh, 5)
        start(mesh, machine, follower)
        overwrite(mesh, 1)
        check(mesh)


def test_many_clients_with_long_calls_and_unconfirmed_replies_beside_a_large_replica():
    with Log() as mesh:
        start(mesh, SMALL, "alpha", "bravo")
        start(mesh, LARGE, "charlie")
        overwrite(mesh, 1)
        call(mesh, ["fill long 1 1000000"])
        many = {"inflight": 300, "logs": [None] * 100, "may_fail": True}
        call(mesh, ["put a b"] * 300, padding=1000000, **many)
        call(mesh, ["get long00000000"] * 300, **many)
        call(mesh, ["get long00000000"] * 300, method="read", **many)
        overwrite(mesh, 1)
        check(mesh, "alpha", "bravo")


def test_large_transactions_fit_a_small_machine():
    with Log() as mesh:
        start(mesh, SMALL_RECORDS, *mesh.names)
        call(mesh, [f"fill k{i}- 3400 5000" for i in range(3)] * 5, inflight=1)
        check(mesh)


def test_groups_share_the_memory():
    with ShardedMesh(shards=8) as mesh:
        start(mesh, SMALL_RECORDS, *mesh.names)
        mesh.settle()
        overwrite(mesh, 6, logs=[mesh.shard_name(number) for number in range(8)])
        check(mesh)
        mesh.kill("charlie")
        start(mesh, SMALL_RECORDS, "charlie")
        check(mesh)
