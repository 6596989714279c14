# SPDX-License-Identifier: MIT
"""Machines return with a log that has been replaced meanwhile: docs/guides/backup.md."""

import shutil

import pytest

from support import env, kv
from support.shards import ShardedMesh, holders, shard_of
from support.wait import holds_for, wait_until

pytestmark = [pytest.mark.limit(120)]

KEYS = [f"key{i}" for i in range(24)]


def write(mesh, value, keys=KEYS):
    with kv.Client(mesh) as client:
        for key in keys:
            wait_until(lambda: client.ask(f"put {key} {value}") == "ok", 30, f"{key} is written")


def read(mesh, via=None):
    with kv.Client(mesh, via) as client:
        return {
            wait_until(
                lambda: (value := client.ask(f"get {key}")) != "not done" and value,
                30,
                f"{key} is read",
            )
            for key in KEYS
        }


def says(mesh, name, text):
    wait_until(lambda: mesh.procs[name].err.matching(text), 30, f"{name} says: {text}")


def list_replicas(mesh, *names):
    mesh.list(*names)
    if not mesh.shards:
        mesh.edit_peers(lambda file: file.pop("logs"))


def replace_log(mesh, kept, restores):
    """Lose the machines `kept`, and restore the log on them this often. With 0 restores, they start an unrelated log.
    The other machines stay down."""
    list_replicas(mesh, *mesh.names)
    mesh.run()
    write(mesh, "old")
    mesh.settle()
    for _ in range(max(restores, 1)):
        assert mesh.zmqnet("backup", "--all", "backups", seconds=60).code == 0
        for name in mesh.listed:
            mesh.kill(name)
        for name in kept:
            shutil.rmtree(mesh.dir / name)
        list_replicas(mesh, *kept)
        mesh.run(restore=[mesh.dir / "backups"] if restores else [])
        mesh.settle()
    write(mesh, "new")
    mesh.settle()


def bring_back(mesh, kept, gone):
    list_replicas(mesh, *mesh.names)
    for name in kept:
        wait_until(
            lambda: mesh.zmqnet("reload", "-n", name).code == 0, 30, f"{name} takes the peers file"
        )
    return [mesh.spawn(env.BUILD / "kv-replica", mesh.path, name, mesh.dir / name) for name in gone]


def inspect(mesh, name):
    return mesh.zmqnet("inspect", "--json", mesh.dir / name).json["logs"]


@pytest.mark.parametrize("restores", [1, 3])
@pytest.mark.parametrize("shards", [0, 8], ids=["plain", "sharded"])
def test_a_returning_majority_yields(shards, restores):
    with ShardedMesh(5, shards=shards) as mesh:
        kept, gone = mesh.names[:2], mesh.names[2:]
        replace_log(mesh, kept, restores)
        for name in kept:  # the ancestors must come from the disk
            mesh.kill(name)
            assert {len(log["ancestors"]) for log in inspect(mesh, name)} == {restores}
            mesh.run(name)
        before = {name: [log["name"] for log in inspect(mesh, name)] for name in gone}
        for old in bring_back(mesh, kept, gone):
            assert old.wait() == 1
            assert "was restored from a backup of this replica" in old.err.text()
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


def meet_unrelated_log(mesh, kept, returning, refusing):
    replace_log(mesh, kept, restores=0)
    for name, old in zip(returning, bring_back(mesh, kept, returning)):
        mesh.adopt(name, old)
        mesh.wait_ready(name)
    for name in refusing:
        says(mesh, name, "refuses all calls, because .* an unrelated log")
    for name in returning:
        wait_until(
            lambda: mesh.log(name)["unrelated"] == ",".join(kept),
            30,
            f"{name} knows of the other log",
        )


@pytest.mark.parametrize("choice", ["old", "new"])
@pytest.mark.parametrize("shards", [0, 1], ids=["plain", "sharded"])
def test_unrelated_logs_refuse_calls_until_the_operator_chooses_one(shards, choice):
    with ShardedMesh(5, shards=shards, replicas=5) as mesh:
        kept, gone = mesh.names[:2], mesh.names[2:]
        meet_unrelated_log(mesh, kept, gone, refusing=mesh.names)
        log = ["--log-name", mesh.shard_name(0)] if shards else []
        for name in mesh.names:
            assert mesh.log(name)["conflict"] and not mesh.log(name)["ready"]
            for call in ["send", "--ordered", "put key0 refused"], ["query", "get key0"]:
                refused = mesh.zmqnet(*call, "-n", name, *log)
                assert refused.code == 1 and "unrelated log" in refused.err, refused
        status = mesh.zmqnet("status")
        assert status.code != 0 and status.out.count("refuses calls") == 5, status
        mesh.reports("conflict", needs_person=True)
        assert mesh.zmqnet("backup", *log, "either.backup").code == 1
        assert mesh.zmqnet("backup", *log, "-n", "alpha", "new.backup", seconds=60).code == 0

        losers = kept if choice == "old" else gone
        for name in losers:
            assert mesh.end(name) == 0
            shutil.rmtree(mesh.dir / name)
        assert read(mesh) == {choice}
        mesh.run(*losers)
        mesh.settle()
        assert read(mesh, losers[0]) == {choice}


@pytest.mark.parametrize("shards", [0, 8], ids=["plain", "sharded"])
def test_a_stray_sole_voter_pauses_only_itself_and_gets_no_recruits(shards):
    with ShardedMesh(5, shards=shards, replicas=5) as mesh:
        meet_unrelated_log(mesh, ["alpha"], mesh.names[1:4], refusing=["alpha"])
        assert read(mesh) == {"old"}
        shutil.rmtree(mesh.dir / "echo")
        mesh.run("echo")
        says(mesh, "echo", "the other replicas have different logs")
        assert [name for name in mesh.names if mesh.log(name)["conflict"]] == ["alpha"]
        mesh.kill("alpha")
        wait_until(lambda: mesh.log("echo")["ready"], 60, "echo joins the remaining log")
        assert read(mesh, "echo") == {"old"}


@pytest.mark.parametrize("shards", [0, 8], ids=["plain", "sharded"])
def test_a_newcomer_says_why_it_does_not_join_a_sole_voter_yet(shards):
    with ShardedMesh(5, shards=shards, replicas=5) as mesh:
        list_replicas(mesh, "alpha")
        mesh.run()
        write(mesh, "alone")
        assert mesh.end("alpha") == 0
        list_replicas(mesh, *mesh.names)
        mesh.run("alpha", "bravo")
        says(mesh, "bravo", "has no log yet, and charlie has not opened the log")
        assert not mesh.log("bravo")["ready"]
        mesh.run(*mesh.names[2:])
        mesh.settle()
        assert read(mesh, "bravo") == {"alone"}


@pytest.mark.parametrize("shards", [0, 8], ids=["plain", "sharded"])
def test_a_copy_that_has_yielded_serves_again_only_when_the_other_log_is_gone(shards):
    with ShardedMesh(4, shards=shards) as mesh:
        kept, gone = mesh.names[:1], mesh.names[1:]
        replace_log(mesh, kept, restores=1)
        assert [old.wait() for old in bring_back(mesh, kept, gone)] == [1, 1, 1]
        mesh.kill("alpha")
        mesh.run(*gone)
        says(mesh, "bravo", "has yielded to another log.* alpha does not respond")
        for name in gone:
            mesh.reports("superseded", name, needs_person=True)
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
        lost = [
            mesh.shard_name(number)
            for number in range(mesh.shards)
            if set(gone) <= set(members[number])
        ]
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
            write(
                mesh,
                "new",
                [key for key in KEYS if mesh.shard_name(shard_of(key, mesh.shards)) == shard],
            )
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
        wait_until(
            lambda: mesh.log(bystander)["shards_leaderless"] == 0,
            30,
            "the bystander has heard of the shard",
        )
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
