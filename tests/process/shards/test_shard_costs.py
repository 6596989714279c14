# SPDX-License-Identifier: MIT
"""Costs that must not multiply with the number of shards: syncs, forks and stored replies."""

import contextlib
import signal

from support import build
from support.shards import ShardedMesh
from support.wait import wait_until


@contextlib.contextmanager
def one_replica(shards, descriptors=1024, **variables):
    """A replica of support/sharded.c, with entries in each shard."""
    with ShardedMesh(count=1, listed=1, shards=shards, replicas=1) as mesh:
        mesh.kv_program = [
            *(f"{name}={value}" for name, value in variables.items()),
            "prlimit",
            f"--nofile={descriptors}",
            build.program("sharded.c"),
        ]
        mesh.run()
        mesh.settle()
        replica = mesh.procs["alpha"]
        replica.signal(signal.SIGUSR2)
        wait_until(lambda: lines(replica, "appended"), 120, "all shards have their entries")
        assert not lines(replica, "failed")
        yield mesh, replica


def lines(replica, word):
    return [line for line in replica.out.text().splitlines() if line.startswith(word)]


def snapshots(mesh):
    """The file of each shard that has a snapshot, by its number."""
    return {
        int(path.parent.name.split(".")[1].split("-")[0]): path
        for path in (mesh.dir / "alpha").glob("raft-*/snapshot-*")
    }


def append(mesh, number, body):
    sent = mesh.zmqnet("send", "--ordered", "--log-name", mesh.shard_name(number), body)
    assert sent.code == 0, sent


def stop(replica):
    replica.signal(signal.SIGTERM)
    assert replica.wait(90) == 0


def test_a_stop_shares_its_forks_and_a_startup_syncs_no_shard():
    with one_replica(256, descriptors=256) as (mesh, replica):
        stop(replica)
        assert len(snapshots(mesh)) == 256
        assert (
            len(lines(replica, "fork")) <= 128
        )  # about 16 with so few descriptors, unless the machine is slow
        mesh.run()
        assert int(lines(mesh.procs["alpha"], "syncs")[0].split()[1]) < 32


def test_the_backups_of_all_shards_share_their_forks():
    with one_replica(64) as (mesh, replica):
        done = mesh.zmqnet("backup", "--all", mesh.dir / "backups", seconds=120)
        assert done.code == 0, done
        assert len(list((mesh.dir / "backups").iterdir())) == 64
        assert len(lines(replica, "fork")) <= 48  # a few, unless the machine is slow


def test_plain_logs_share_their_forks():
    with one_replica(2, PLAIN_LOGS=32) as (mesh, replica):
        replica.signal(signal.SIGUSR1)
        wait_until(
            lambda: len(list(mesh.dir.glob("alpha/raft-plain*/snapshot-*"))) == 32,
            60,
            "all logs are saved",
        )
        assert len(lines(replica, "fork")) <= 24  # a few, unless the machine is slow
        stop(replica)


def test_a_callback_that_fails_or_hangs_costs_only_its_own_shard_the_snapshot():
    with one_replica(32) as (mesh, replica):
        for number, body in (3, "crash"), (9, "fail"), (14, "hang"):
            append(mesh, number, body)
        mesh.spawn_zmqnet("send", "--ordered", "--log-name", mesh.shard_name(20), "block")
        wait_until(lambda: lines(replica, "blocked"), 30, "`apply` hangs")
        replica.signal(signal.SIGUSR1)
        wait_until(
            lambda: set(snapshots(mesh)) == set(range(32)) - {3, 9, 14, 20},
            30,
            "the others are saved",
        )

        def failures():
            return {
                line.split()[1]: line for line in lines(replica, "event") if "is not saved" in line
            }

        wait_until(lambda: len(failures()) >= 2, 30, "the failures are reported")
        assert set(failures()) == {"kv.3-of-32:", "kv.9-of-32:"}
        assert "killed by signal 9" in failures()["kv.3-of-32:"]
        assert "was not written completely" in failures()["kv.9-of-32:"]
        assert "save_begin" not in failures()["kv.9-of-32:"]  # only C has it
        append(mesh, 3, "mended")
        wait_until(lambda: 3 in snapshots(mesh), 60, "the snapshot is retried")
        mesh.kill("alpha")


def test_several_hanging_saves_do_not_cost_the_others_their_closing_snapshots():
    hanging = {0, 1, 2, 3, 4}
    with one_replica(16) as (mesh, replica):
        for number in hanging:
            append(mesh, number, "hang")
        replica.signal(signal.SIGTERM)
        replica.wait(60)
        assert set(snapshots(mesh)) == set(range(16)) - hanging


def test_the_confirmations_of_a_client_reach_each_shard():
    """The appends to 128 shards end in any order. Snapshots contain the client sessions, so they show what is kept."""
    reply_bytes = 8 << 10
    with one_replica(128, ROUNDS=32, REPLY_BYTES=reply_bytes) as (mesh, replica):
        stop(replica)
        # A reply can be confirmed only when it has arrived, and the client has 64 appends in flight.
        kept = sum(path.stat().st_size // reply_bytes for path in snapshots(mesh).values())
        assert 128 <= kept <= 4 * 128


def test_the_longest_reply_works_although_it_exceeds_the_part_of_a_shard():
    with one_replica(256, ROUNDS=0, REPLY_BYTES=1 << 20) as (mesh, _):
        for _ in range(2):
            append(mesh, 7, "entry")
