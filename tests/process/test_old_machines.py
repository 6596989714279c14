# SPDX-License-Identifier: MIT
"""Machines return with a log that has been replaced meanwhile: docs/guides/backup.md."""

import shutil

import pytest

from support import env, kv
from support.shards import ShardedMesh, holders, shard_of
from support.wait import holds_for, wait_until

pytestmark = [pytest.mark.slow, pytest.mark.limit(120)]

KEYS = [f"key{i}" for i in range(24)]


def write(mesh, value, keys=KEYS):
    with kv.Client(mesh) as client:
        for key in keys:
            wait_until(lambda: client.ask(f"put {key} {value}") == "ok", 30, f"{key} is written")


def read(mesh, via=None):
    with kv.Client(mesh, via) as client:
        return {wait_until(lambda: (value := client.ask(f"get {key}")) != "not done" and value, 30, f"{key} is read")
                for key in KEYS}


def says(mesh, name, text):
    wait_until(lambda: mesh.procs[name].err.matching(text), 30, f"{name} says: {text}")


def list_replicas(mesh, *names):
    mesh.list(*names)
    if not mesh.shards:
        mesh.edit_peers(lambda file: file.pop("logs"))


def replace_log(mesh, kept, restores):
    """Lose the machines `kept`, and start a new log on them. The other machines stay down."""
    list_replicas(mesh, *mesh.names)
    mesh.run()
    write(mesh, "old")
    mesh.settle()
    assert mesh.zmqnet("backup", "--all", "backups", seconds=60).code == 0
    for name in mesh.names:
        mesh.kill(name)
    for name in kept:
        shutil.rmtree(mesh.dir / name)
    list_replicas(mesh, *kept)
    mesh.run(restore=[mesh.dir / "backups"] if restores else [])
    write(mesh, "new")
    mesh.settle()


def bring_back(mesh, kept, gone):
    list_replicas(mesh, *mesh.names)
    for name in kept:
        wait_until(lambda: mesh.zmqnet("reload", "-n", name).code == 0, 30, f"{name} takes the peers file")
    return [mesh.spawn(env.BUILD / "kv-replica", mesh.path, name, mesh.dir / name) for name in gone]


def inspect(mesh, name):
    return mesh.zmqnet("inspect", "--json", mesh.dir / name).json["logs"]


@pytest.mark.parametrize("restores", [True, False], ids=["restored", "unrelated"])
@pytest.mark.parametrize("shards", [0, 8], ids=["plain", "sharded"])
def test_a_returning_majority_yields(shards, restores):
    with ShardedMesh(5, shards=shards) as mesh:
        kept, gone = mesh.names[:2], mesh.names[2:]
        replace_log(mesh, kept, restores)
        before = {name: [log["name"] for log in inspect(mesh, name)] for name in gone}
        for old in bring_back(mesh, kept, gone):
            assert old.wait() == 1
            assert ("was restored from a backup of this replica" if restores else "was already serving") in old.err.text()
        assert read(mesh) == {"new"}
        for name in gone:
            logs = inspect(mesh, name)
            assert [log["name"] for log in logs] == before[name], "nothing is deleted"
            assert len({log["log_id"] for log in logs}) == 1, "all shards carry the id of their log"
            assert any(log.get("yielded") for log in logs)

        for name in gone:
            shutil.rmtree(mesh.dir / name)
        mesh.run(*gone)
        mesh.settle()
        assert read(mesh, gone[0]) == {"new"}


@pytest.mark.parametrize("shards", [0, 8], ids=["plain", "sharded"])
def test_a_copy_that_has_yielded_serves_again_only_when_the_other_log_is_gone(shards):
    with ShardedMesh(4, shards=shards) as mesh:
        kept, gone = mesh.names[:1], mesh.names[1:]
        replace_log(mesh, kept, restores=True)
        assert [old.wait() for old in bring_back(mesh, kept, gone)] == [1, 1, 1]
        mesh.kill("alpha")
        mesh.run(*gone)
        says(mesh, "bravo", "has yielded to another log.* alpha does not respond")
        assert mesh.zmqnet("status").out.count("has yielded to another log") == len(gone)
        with kv.Client(mesh) as client:
            holds_for(lambda: client.ask("get key0") == "not done", 2, "the old log is not served")

        shutil.rmtree(mesh.dir / "alpha")
        mesh.run("alpha")
        assert read(mesh) == {"old"}


def test_old_copies_of_a_restored_shard_yield_and_the_other_shards_continue():
    with ShardedMesh(5, listed=5, shards=4) as mesh:
        members = [holders(mesh.shard_name(number), mesh.names) for number in range(mesh.shards)]
        gone = members[0][:2]
        kept = [name for name in mesh.names if name not in gone]
        lost = [mesh.shard_name(number) for number in range(mesh.shards) if set(gone) <= set(members[number])]
        assert len(lost) < mesh.shards
        mesh.run()
        write(mesh, "old")
        mesh.settle()
        assert mesh.zmqnet("backup", "--all", "backups", seconds=60).code == 0
        for name in gone:
            mesh.kill(name)
        mesh.list(*kept)
        for shard in lost:
            for name in kept:
                assert mesh.end(name) == 0
                assert mesh.zmqnet("remove", name, "--log-name", shard).code == 0
                mesh.run(name, restore=[mesh.dir / f"backups/raft-{shard}.backup"])
            write(mesh, "new", [key for key in KEYS if mesh.shard_name(shard_of(key, mesh.shards)) == shard])
        write(mesh, "new")
        mesh.settle()

        for name, old in zip(gone, bring_back(mesh, kept, gone)):
            mesh.adopt(name, old)
        for name in gone:
            for shard in lost:
                says(mesh, name, f"from before the shard was restored.* --log-name {shard}`")
            assert read(mesh, name) == {"new"}
        assert read(mesh) == {"new"}

        for name in gone:
            assert mesh.end(name) == 0
            assert {log["name"] for log in inspect(mesh, name) if log.get("yielded")} == set(lost)
            for shard in lost:
                assert mesh.zmqnet("remove", name, "--log-name", shard).code == 0
            mesh.run(name)
        mesh.settle()
        assert read(mesh) == {"new"}


def test_a_restarted_replica_remembers_the_generation_of_a_shard_that_it_does_not_hold():
    with ShardedMesh(3, shards=1, replicas=1) as mesh:
        shard = mesh.shard_name(0)
        old, new, bystander = holders(shard, mesh.names, 3)
        mesh.run()
        write(mesh, "old")
        assert mesh.zmqnet("backup", "--all", "backups", seconds=60).code == 0
        for name in mesh.names:
            mesh.kill(name)
        mesh.list(new, bystander)
        mesh.run(restore=[mesh.dir / f"backups/raft-{shard}.backup"])
        write(mesh, "new")
        wait_until(lambda: mesh.log(bystander)["shards_leaderless"] == 0, 30, "the bystander has heard of the shard")
        assert mesh.end(new) == 0 and mesh.end(bystander) == 0
        mesh.list(*mesh.names)
        mesh.run(bystander, old)
        says(mesh, old, "from before the shard was restored")


def test_the_backup_of_one_shard_starts_no_log():
    with ShardedMesh(shards=2) as mesh:
        mesh.run()
        mesh.settle()
        assert mesh.zmqnet("backup", "--all", "backups", seconds=60).code == 0
        for name in mesh.names:
            mesh.kill(name)
            shutil.rmtree(mesh.dir / name)
        mesh.run(restore=[mesh.dir / f"backups/raft-{mesh.shard_name(0)}.backup"])
        says(mesh, "alpha", "with a backup of the whole log")
        assert not any(log["log_id"] for log in inspect(mesh, "alpha"))
