# SPDX-License-Identifier: MIT
"""Sharded logs on disks that are too small for their WAL, for their state, or for a move."""

import contextlib
import shutil
import subprocess

import pytest

from support import python
from support.shards import LOG, ShardedMesh
from support.wait import wait_until

pytestmark = [
    python.unsanitized,
    pytest.mark.needs("mounts"),
    pytest.mark.limit(240),
]

MIB = 1 << 20
# An entry that begins with "+" stays in the state. Any other entry only passes through the WAL.
REPLICA = f"""
import signal, sys, zmqnet

class Padding:
    def __init__(self, shard): self.size = 0
    def apply(self, entry): self.size += len(entry.body) if entry.body.startswith(b"+") else 0
    def query(self, query): return str(self.size)
    def save(self): return bytes(self.size)
    def load(self, file): self.size = len(file.read())

with zmqnet.Replica("peers.json", sys.argv[1], log="{LOG}", data_dir=sys.argv[1], state=zmqnet.Shards(Padding)):
    signal.pause()
"""
# Appends to all shards at once, for some rounds or until one fails. Prints their codes.
WRITER = f"""
import asyncio, sys, zmqnet

async def main(prefix, shards, size, window, rounds, timeout):
    async with zmqnet.Client("peers.json") as client:
        for _ in range(rounds):
            calls = [client.append_async(prefix.ljust(size), log=f"{LOG}.{{i}}-of-{{shards}}", timeout=timeout)
                     for i in range(shards) for _ in range(window)]
            results = await asyncio.gather(*calls, return_exceptions=True)
            if failures := {{getattr(result, "name", repr(result)) for result in results if isinstance(result, Exception)}}:
                return print(*failures)

asyncio.run(main(sys.argv[1], *map(int, sys.argv[2:])))
"""


@contextlib.contextmanager
def on_small_disks(mib, **kwargs):
    with ShardedMesh(**kwargs) as mesh, contextlib.ExitStack() as mounts:
        for name in mesh.names:
            (mesh.dir / name).mkdir()
            subprocess.run(
                ["mount", "-t", "tmpfs", "-o", f"size={mib}m,mode=700", "none", mesh.dir / name],
                check=True,
            )
            mounts.callback(subprocess.run, ["umount", "--lazy", mesh.dir / name], check=True)
        mesh.replicas = {name: python.start(mesh, REPLICA, name) for name in mesh.listed}
        mesh.settle()
        yield mesh


def resize(mesh, name, mib):
    subprocess.run(["mount", "-o", f"remount,size={mib}m", mesh.dir / name], check=True)


def write(mesh, prefix, size, total_mib, timeout=30, window=1):
    """Returns the codes of the failures in the first round that had any."""
    rounds = max(1, int(total_mib * MIB) // (size * mesh.shards * window))
    writer = python.start(
        mesh, WRITER, prefix, *map(str, (mesh.shards, size, window, rounds, timeout))
    )
    assert writer.wait(180) == 0, writer.err.text()
    return set(writer.out.text().split())


def test_many_shards_pass_more_than_the_disk_holds():
    with on_small_disks(24, shards=64) as mesh:
        assert not write(mesh, "-", 16_000, total_mib=48)
        assert not any(mesh.log(name)["snapshot_failures"] for name in mesh.listed)


def test_full_disks_refuse_appends_and_still_let_shards_move_to_a_new_machine():
    with on_small_disks(16, count=4, shards=16) as mesh:

        def is_refused():
            return (
                "EFULL" in write(mesh, "+", 8_000, total_mib=32, timeout=3)
                and sum(mesh.log(name)["short_of_space"] for name in mesh.listed) >= 2
            )

        wait_until(is_refused, 60, "the state has filled the disks")
        assert mesh.zmqnet("status").code == 3
        mesh.reports("no_space", needs_person=True)
        mesh.reports("disk_full", needs_person=True)
        refused = mesh.zmqnet("send", "--ordered", "--shard-key", "a", "-", stdin=bytes(1 << 20))
        assert refused.code == 6 and "disks are full" in refused.err, refused
        assert mesh.log("alpha")["disk_bytes"] > 0.8 * shutil.disk_usage(mesh.dir / "alpha").used
        assert int(mesh.zmqnet("query", "--log-name", mesh.shard_name(0), "size").out) > 0

        resize(mesh, "delta", 64)
        mesh.list(*mesh.names)
        python.start(mesh, REPLICA, "delta")
        mesh.reload()
        mesh.settle()
        assert not write(mesh, "-", 100, total_mib=0)


def test_a_growing_state_leaves_room_for_its_own_snapshot():
    """One large shard takes snapshots back to back, and each is larger than the one before."""
    with on_small_disks(48, shards=1) as mesh:
        wait_until(
            lambda: write(mesh, "+", 200_000, total_mib=64, window=16) == {"EFULL"}
            and sum(mesh.log(name)["short_of_space"] for name in mesh.listed) >= 2,
            120,
            "the state has filled the disks",
        )
        assert mesh.zmqnet("backup", "--all", mesh.dir / "backups").code == 0
        assert not any(mesh.log(name)["snapshot_failures"] for name in mesh.listed)


def test_a_move_waits_for_space_and_can_be_taken_back():
    with on_small_disks(64, count=4, shards=16) as mesh:
        assert not write(mesh, "+", 250_000, total_mib=16)
        resize(mesh, "delta", 12)
        mesh.list(*mesh.names)
        python.start(mesh, REPLICA, "delta")
        mesh.reload()
        wait_until(
            lambda: (log := mesh.log("alpha"))["shards_awaiting_space"] == log["shards_moving"] > 0
            and mesh.log("delta")["shards_held"] > 0,
            60,
            "delta has the shards that fit",
        )
        assert mesh.zmqnet("status").code == 3
        problem = mesh.reports("change_blocked", remedy="the move is waiting for space")
        assert "no room on delta" in problem["text"]
        assert "s" in mesh.log("alpha")["shard_map"].lower()
        assert not write(mesh, "-", 16_000, total_mib=8)
        assert shutil.disk_usage(mesh.dir / "delta").free > 0

        mesh.list(*mesh.names[:3])
        mesh.reload()
        mesh.settle()
