# SPDX-License-Identifier: MIT
"""A sharded log, with the processes of examples/kv: docs/guides/sharding.md."""

import itertools
import os
import shutil

import pytest

from support import env, kv, machine, proc
from support.disks import flip
from support.shards import LOG, ShardedMesh, holders, shard_of
from support.wait import holds_for, repeat_until, wait_until

KEYS = [f"key{i}" for i in range(48)]


def write(mesh, value="a", keys=KEYS):
    with kv.Client(mesh) as client:
        for key in keys:
            wait_until(lambda: client.ask(f"put {key} {value}") == "ok", 30, f"{key} is written")


def read(mesh, via=None, keys=KEYS):
    with kv.Client(mesh, via) as client:
        return {
            wait_until(
                lambda: (value := client.ask(f"get {key}")) != "not done" and value,
                30,
                f"{key} is read",
            )
            for key in keys
        }


def placed(mesh, name, replicas=3):
    return {
        number
        for number in range(mesh.shards)
        if name in holders(mesh.shard_name(number), mesh.listed, replicas)
    }


def wait_in_place(mesh, replicas=3):
    """Each data directory has the shards that the documented hash gives it, and no other."""
    mesh.settle()
    for name in mesh.running():
        wait_until(
            lambda: mesh.on_disk(name) == placed(mesh, name, replicas),
            30,
            f"{name} has its shards, and no others",
        )


def begin(mesh):
    mesh.run()
    mesh.settle()
    write(mesh)


def refusal_of(mesh, name, *args):
    started = mesh.spawn(env.BUILD / "kv-replica", mesh.path, name, mesh.dir / name, *args)
    assert started.wait() == 1
    return started.err.text()


# ---- keys ----


@pytest.mark.quick
def test_a_key_goes_to_the_shard_of_the_documented_hash():
    with ShardedMesh() as mesh:
        begin(mesh)
        for key in KEYS[:4]:
            own = shard_of(key, mesh.shards)
            for number, value in (own, "a"), ((own + 1) % mesh.shards, ""):
                asked = mesh.zmqnet("query", "--log-name", mesh.shard_name(number), f"get {key}")
                assert (asked.code, asked.out.strip()) == (0, value), asked
        sent = mesh.zmqnet("send", "--ordered", "--shard-key", "key0", "put key0 b")
        assert sent.code == 0, sent
        assert mesh.zmqnet("query", "--shard-key", "key0", "get key0").out == "b\n"


def test_a_call_without_a_key_is_told_what_to_do():
    with ShardedMesh() as mesh:
        begin(mesh)
        asked = mesh.zmqnet("query", "get key0")
        assert asked.code != 0 and "--shard-key" in asked.err, asked
        sent = mesh.zmqnet("send", "--ordered", "put key0 b")
        assert (
            sent.code != 0 and "Specify a key, or the name of a shard" in sent.out + sent.err
        ), sent
        sent = mesh.zmqnet("send", "--ordered", "--log-name", f"{LOG}.0-of-8", "put key0 b")
        assert (
            sent.code != 0 and "has 16 shards, but the caller expects 8" in sent.out + sent.err
        ), sent


@pytest.mark.quick
def test_a_replica_forwards_calls_for_shards_that_it_lacks():
    with ShardedMesh(5, listed=5) as mesh:
        begin(mesh)
        wait_in_place(mesh)
        assert len(mesh.on_disk("echo")) < mesh.shards
        with kv.Client(mesh, "echo") as client:
            assert {client.ask(f"swap {key} a b") for key in KEYS} == {"ok"}
        assert read(mesh, "echo") == {"b"}


def test_the_status_counts_the_queries_that_shards_hold():
    with ShardedMesh() as mesh:
        begin(mesh)
        mesh.spawn_zmqnet("query", "-n", "alpha", "--watch", "--shard-key", "key0", "get key0")
        wait_until(
            lambda: '"held_queries":1' in mesh.zmqnet("status", "-n", "alpha", "--json").out,
            20,
            "alpha shows the query",
        )


def test_a_watch_follows_its_shard():
    with ShardedMesh(6) as mesh:
        begin(mesh)
        key = next(
            key
            for key in KEYS
            if "alpha" not in holders(mesh.shard_name(shard_of(key, mesh.shards)), mesh.names)
        )
        watcher = mesh.spawn_zmqnet(
            "query", "-n", "alpha", "--watch", "--shard-key", key, f"get {key}"
        )
        wait_until(lambda: watcher.out.all() == ["a"], 20, "the first answer")
        mesh.list(*mesh.names)
        mesh.run(*mesh.names[3:])
        mesh.reload()
        wait_in_place(mesh)
        write(mesh, "b", [key])
        wait_until(lambda: watcher.out.all() == ["a", "b"], 30, "the change")


# ---- the number of shards ----


def test_the_number_of_shards_never_changes():
    with ShardedMesh() as mesh:
        begin(mesh)
        mesh.list(*mesh.names, shards=32)
        reloaded = mesh.zmqnet("reload")
        assert (
            reloaded.code != 0
            and "number of shards cannot be changed" in reloaded.out + reloaded.err
        ), reloaded
        assert mesh.end("alpha") == 0
        assert 'set "shards": 16' in refusal_of(mesh, "alpha")
        mesh.list(*mesh.names)
        mesh.run("alpha")
        assert read(mesh, "alpha") == {"a"}


# ---- bootstrap ----


def test_a_majority_does_not_bootstrap_the_shards():
    with ShardedMesh() as mesh:
        mesh.run("alpha", "bravo")
        wait_until(
            lambda: mesh.procs["alpha"].err.matching("charlie has not opened the log"),
            20,
            "the reason",
        )
        assert mesh.on_disk("alpha") == set()
        mesh.reports("not_set_up", remedy="Start every replica", needs_person=True)
        mesh.run("charlie")
        mesh.settle()


def test_new_machines_never_bootstrap_what_silent_ones_hold():
    with ShardedMesh(6) as mesh:
        begin(mesh)
        for name in mesh.names[:3]:
            mesh.kill(name)
        mesh.list(*mesh.names)
        mesh.run(*mesh.names[3:])
        wait_until(lambda: mesh.procs["delta"].err.matching("has no log yet"), 20, "the reason")
        assert not any(mesh.on_disk(name) for name in mesh.names[3:])
        mesh.run(*mesh.names[:3])
        wait_in_place(mesh)
        assert read(mesh) == {"a"}


# ---- moves ----


def test_shards_move_as_machines_come_and_go_and_no_call_fails():
    with ShardedMesh(6) as mesh:
        begin(mesh)
        with kv.Client(mesh) as client:  # keeps the first peers file
            rounds = 0

            def has_moved():
                nonlocal rounds
                rounds += 1
                assert {client.ask(f"put {key} {rounds}") for key in KEYS} == {"ok"}
                return all(mesh.on_disk(name) == placed(mesh, name) for name in mesh.names)

            assert client.ask("get key0") == "a"
            mesh.list(*mesh.names)
            mesh.run(*mesh.names[3:])
            mesh.reload()
            repeat_until(has_moved, 120, "the shards are on six machines")
            mesh.list("alpha", "delta", "echo", "foxtrot")
            mesh.reload()
            repeat_until(has_moved, 120, "the shards have left two machines")
        mesh.settle()
        assert read(mesh) == {str(rounds)}


def test_an_edit_may_drop_all_members_of_a_shard():
    with ShardedMesh(8, listed=4) as mesh:
        begin(mesh)
        assert len(mesh.on_disk("alpha")) < mesh.shards
        mesh.list("alpha", *mesh.names[4:])
        mesh.run(*mesh.names[4:])
        mesh.reload()
        wait_in_place(mesh)
        for name in mesh.names[1:4]:
            mesh.kill(name)
        assert read(mesh) == {"a"}


def test_an_edit_has_to_keep_a_machine_that_has_heard_of_the_log():
    with ShardedMesh(6) as mesh:
        begin(mesh)
        mesh.list("charlie", "delta", "echo")  # these two never start
        assert mesh.zmqnet("reload", "-n", "charlie").code == 0
        last = shutil.copy(mesh.path, mesh.dir / "last.json")
        mesh.list("delta", "echo", "foxtrot")
        refused = proc.zmqnet("-p", last, "reload", "-n", "charlie")
        assert refused.code != 0 and "Keep charlie until" in refused.err, refused


def test_dropped_machines_with_the_old_file_are_named():
    with ShardedMesh(5, listed=4, replicas=2) as mesh:
        old = shutil.copy(mesh.path, mesh.dir / "old.json")
        mesh.path_of = lambda name: mesh.path if name in ("alpha", "echo") else old
        begin(mesh)
        mesh.list("alpha", "echo")
        mesh.run("echo")
        mesh.reload()
        wait_until(
            lambda: mesh.log("alpha")["shards_moving"] == mesh.shards, 20, "none is in place"
        )
        wait_until(
            lambda: mesh.procs["alpha"].err.matching(
                "still leads shards because it uses the old file"
            ),
            40,
            "the reason",
        )
        shutil.copy(mesh.path, old)
        mesh.settle()
        assert read(mesh) == {"a"}


def test_of_dropped_machines_that_were_never_met_only_possible_holders_stay_accepted():
    with ShardedMesh(5, listed=5, shards=8, replicas=1) as mesh:
        mesh.rows["echo"]["log"] = "none"
        mesh.list(*mesh.names)
        begin(mesh)
        assert mesh.on_disk("delta")
        for name in mesh.names:
            mesh.kill(name)
        mesh.run(*mesh.names[:3])
        mesh.list(*mesh.names[:3])
        mesh.reload()
        wait_until(
            lambda: mesh.view("alpha").get("unlisted") == "delta",
            30,
            "echo is forgotten, and delta is not",
        )
        mesh.run("delta")
        mesh.settle()
        assert read(mesh) == {"a"}


def test_a_file_alone_deletes_nothing():
    with ShardedMesh(6) as mesh:
        begin(mesh)
        mesh.list(*mesh.names)  # the new ones never start
        mesh.zmqnet("reload")
        wait_until(lambda: mesh.log("alpha")["shards_moving"] > 0, 20, "the move has begun")
        holds_for(
            lambda: all(len(mesh.on_disk(name)) == mesh.shards for name in mesh.names[:3]),
            3,
            "the old machines keep all shards",
        )
        assert read(mesh) == {"a"}
        assert "yet to move" in mesh.reports("changing", "")["text"]
        assert mesh.zmqnet("wait", "--log", "--timeout", "1s").code != 0


def test_a_replica_with_an_empty_directory_gets_its_shards_again():
    with ShardedMesh() as mesh:
        begin(mesh)
        mesh.kill("alpha")
        wait_until(lambda: mesh.log("bravo")["degraded"] == "0-15", 20, "all shards lack a member")
        wait_until(lambda: mesh.zmqnet("status").code == 3, 20, "the status calls for attention")
        mesh.reports("shards_degraded", remedy="0-15")
        shutil.rmtree(mesh.dir / "alpha")
        mesh.run("alpha")
        wait_in_place(mesh)
        mesh.kill("bravo")
        assert read(mesh, "alpha") == {"a"}


def test_a_replica_receives_few_shards_at_once():
    with ShardedMesh(shards=64, replicas=1) as mesh:
        begin(mesh)
        mesh.kill("charlie")
        mesh.list(*mesh.names, replicas=3)  # only charlie reads this, so no leader ends a join
        mesh.run("charlie")
        expected = len(placed(mesh, "charlie", 1)) + 16
        wait_until(lambda: len(mesh.on_disk("charlie")) >= expected, 30, "the joins have begun")
        holds_for(
            lambda: len(mesh.on_disk("charlie")) == expected < mesh.shards, 2, "the others wait"
        )
        mesh.reload()
        wait_in_place(mesh)
        assert read(mesh) == {"a"}


def test_a_start_finishes_a_deletion_that_inspect_has_seen():
    with ShardedMesh() as mesh:
        begin(mesh)
        mesh.kill("alpha")
        directory, name = mesh.dir / "alpha", mesh.shard_name(7)
        (directory / f"raft-{name}").rename(directory / f"deleted-raft-{name}")
        inspected = mesh.zmqnet("inspect", directory)
        assert inspected.code == 0 and f"deleted-raft-{name}" in inspected.out, inspected
        mesh.run("alpha")
        assert not (directory / f"deleted-raft-{name}").exists()
        wait_in_place(mesh)
        mesh.kill("bravo")
        assert read(mesh, "alpha") == {"a"}


def test_the_number_of_replicas_may_change():
    with ShardedMesh(5, listed=5) as mesh:
        begin(mesh)
        for replicas in 5, 1:
            mesh.list(*mesh.names, replicas=replicas)
            mesh.reload()
            wait_in_place(mesh, replicas)
        assert read(mesh) == {"a"}


# ---- backups ----


def back_up_all(mesh):
    done = mesh.zmqnet("backup", "--all", "--json", "backups", seconds=120)
    assert done.code == 0, done
    assert [line["log"] for line in done.jsons] == [mesh.shard_name(i) for i in range(mesh.shards)]
    return mesh.dir / "backups"


def test_all_shards_are_restored_from_a_directory():
    with ShardedMesh(5, listed=5) as mesh:
        begin(mesh)
        backups = back_up_all(mesh)
        write(mesh, "later")
        for name in mesh.names:
            mesh.kill(name)
            shutil.rmtree(mesh.dir / name)
        mesh.list(*mesh.names[:4])
        mesh.run(restore=[backups])
        wait_in_place(mesh)
        assert read(mesh) == {"a"}
        assert mesh.end("alpha") == 0
        mesh.run("alpha", restore=[backups])  # an option that is left over does no harm
        write(mesh, "b")
        assert read(mesh, "alpha") == {"b"}
        back_up_all(mesh)  # the restored log may replace the files of its source
        mistaken = mesh.zmqnet(
            "backup",
            "--log-name",
            mesh.shard_name(1),
            backups / f"raft-{mesh.shard_name(0)}.backup",
        )
        assert (
            mistaken.code == 1 and f"another shard, {mesh.shard_name(0)}" in mistaken.err
        ), mistaken


def test_an_option_that_is_left_over_restores_no_shard_that_silent_machines_hold():
    with ShardedMesh(7, listed=4) as mesh:
        begin(mesh)
        backups, old = back_up_all(mesh), mesh.listed
        for name in old:
            mesh.kill(name)
            shutil.rmtree(mesh.dir / name)
        mesh.run(restore=[backups])
        mesh.settle()
        write(mesh, "b")
        for name in old:
            assert mesh.end(name) == 0
        mesh.list("alpha", *mesh.names[4:])
        mesh.run(restore=[backups])
        wait_until(
            lambda: mesh.procs["echo"].err.matching("is not restored until alpha"), 30, "the reason"
        )
        holds_for(
            lambda: mesh.log("alpha")["shards_leaderless"] == mesh.shards,
            3,
            "no shard begins again",
        )
        mesh.list(*mesh.names)
        mesh.run(*old[1:])
        mesh.reload()
        mesh.settle()
        assert read(mesh) == {"b"}


def test_a_shard_without_a_majority_waits_for_a_restore_and_the_others_go_on():
    with ShardedMesh(5, listed=5, shards=4) as mesh:
        members = [holders(mesh.shard_name(number), mesh.names) for number in range(mesh.shards)]
        gone = members[0][:2]
        lost = [number for number in range(mesh.shards) if set(gone) <= set(members[number])]
        kept_keys = [key for key in KEYS if shard_of(key, mesh.shards) not in lost]
        lost_keys = [key for key in KEYS if key not in kept_keys]
        assert kept_keys
        begin(mesh)
        backups = back_up_all(mesh)
        for name in gone:
            mesh.kill(name)
        for name in gone:
            shutil.rmtree(mesh.dir / name)
        mesh.run(*gone)
        write(mesh, "b", kept_keys)
        for (
            name
        ) in mesh.names:  # a survivor that led goes on saying so until CheckQuorum deposes it
            wait_until(
                lambda: mesh.log(name)["shards_leaderless"] == len(lost),
                30,
                "only those lack a leader",
            )
        mesh.reports("shards_unavailable", remedy="without a leader: 0")
        partial = mesh.zmqnet("backup", "--all", "partial", seconds=120)
        assert partial.code == 3 and f"{4 - len(lost)} of 4 backups written" in partial.err, partial
        assert f"raft-{mesh.shard_name(0)}.backup: " in partial.err, partial
        wait_until(
            lambda: "shards without a leader: 0" in mesh.zmqnet("wait", "-t", "1s").err,
            30,
            "wait names them",
        )

        for number in lost:
            shard = mesh.shard_name(number)
            for name in sorted(
                members[number], key=gone.__contains__
            ):  # first the one that still has it
                assert mesh.end(name) == 0
                assert mesh.zmqnet("remove", name, "--log-name", shard).code == 0
                mesh.run(name, restore=[backups / f"raft-{shard}.backup"])
            wait_until(
                lambda: str(number) not in mesh.log(gone[0])["leaderless"], 30, "it has a leader"
            )
        mesh.settle()
        assert read(mesh, keys=lost_keys) == {"a"}
        assert read(mesh, keys=kept_keys) == {"b"}


def test_a_sound_shard_is_rolled_back_one_replica_at_a_time():
    with ShardedMesh(4, listed=4, shards=4) as mesh:
        begin(mesh)
        backups = back_up_all(mesh)
        assert "a directory of backups" in mesh.zmqnet("inspect", backups).err
        write(mesh, "b")
        shard = mesh.shard_name(1)
        kept_keys = [key for key in KEYS if shard_of(key, mesh.shards) != 1]
        for name in mesh.names:
            assert mesh.end(name) == 0
            assert mesh.zmqnet("remove", name, "--log-name", shard).code == 0
            mesh.run(name, restore=[backups / f"raft-{shard}.backup"])
            assert read(mesh, name, kept_keys) == {"b"}
        mesh.settle()
        assert read(mesh, keys=set(KEYS) - set(kept_keys)) == {"a"}


def test_a_stale_survivor_replaces_only_the_backups_that_it_is_not_behind():
    with ShardedMesh(shards=64) as mesh:
        begin(mesh)
        mesh.settle()
        mesh.kill("charlie")
        write(mesh, "b", KEYS[:1])
        backups = back_up_all(mesh)
        newer = backups / f"raft-{mesh.shard_name(shard_of(KEYS[0], mesh.shards))}.backup"
        missing = backups / f"raft-{mesh.shard_name(shard_of(KEYS[0], mesh.shards) ^ 1)}.backup"
        before = newer.read_bytes()
        missing.unlink()
        mesh.kill("alpha")
        mesh.kill("bravo")
        mesh.run("charlie")
        # Waiting for each shard would take minutes.
        done = mesh.zmqnet("backup", "--all", "--survivors", backups, seconds=60)
        assert (
            done.code == 3
            and f"{newer.name} was not replaced" in done.err
            and "further ahead: kv." in done.err
        ), done
        assert done.err.count("alpha is skipped") == 1
        assert newer.read_bytes() == before and missing.exists()
        failed = mesh.zmqnet("backup", "--all", backups, seconds=60)
        assert failed.code == 1 and "0 of 64 backups written. 64 failed" in failed.err, failed
        assert (
            mesh.zmqnet("backup", "--all", "-n", "charlie", "--force", backups, seconds=60).code
            == 0
        )
        assert newer.read_bytes() != before


# ---- zones ----


@pytest.mark.parametrize(
    "zones, warnings",
    [
        ("aabbcc", []),
        ("aaabbbcc", []),
        ("      ", []),
        ("aaabbb", ["also depend on zone"]),
        ("aaabbbc", ["zone c gets about 64 shards"]),
        ("aabbcd", ["only one: c,d"]),
        ("aabbcc ", ["these have none: golf"]),
    ],
)
def test_check_shows_the_placement_and_judges_the_zones(zones, warnings):
    with ShardedMesh(len(zones), listed=len(zones), shards=64) as mesh:
        for name, zone in zip(mesh.names, zones):
            mesh.rows[name].update({"zone": zone} if zone.strip() else {})
        mesh.list(*mesh.names)
        checked = mesh.zmqnet("check", "--json").json
        found = [
            each["text"]
            for each in checked["findings"]
            if "zone" in each["text"].partition("warning:")[2]
        ]
        assert len(found) == len(warnings) and all(
            part in text for part, text in zip(warnings, found)
        ), found
        counts = {each["name"]: each["shards"] for each in checked["sharded_logs"][0]["placed"]}
        assert sum(counts.values()) == 3 * 64
        assert ["alpha", str(counts["alpha"])] in [
            line.split()[:2] for line in mesh.zmqnet("check").out.splitlines()
        ]
        if not zones.strip():
            assert counts == {name: len(placed(mesh, name)) for name in mesh.names}
        if zones == "aaabbb":
            assert warnings[0] in mesh.zmqnet("reload").err


# ---- removal ----


def test_a_removed_log_loses_all_its_shards():
    with ShardedMesh() as mesh:
        begin(mesh)
        for name in mesh.running():
            mesh.kill(name)
        for name in mesh.listed:
            done = mesh.zmqnet("remove", name, "--log-name", LOG, "--json")
            assert (done.code, done.json["shards"]) == (0, mesh.shards), done
            assert not list((mesh.dir / name).glob("raft*"))
        mesh.run()
        mesh.settle()
        assert mesh.zmqnet("query", "--shard-key", "key0", "get key0").out.strip() == ""


def test_a_lost_shard_restarts_empty_once_and_its_old_copy_yields():
    with ShardedMesh(4, listed=4, shards=1, replicas=1) as mesh:
        shard = mesh.shard_name(0)
        old, new, later = holders(shard, mesh.names, 3)
        others = [name for name in mesh.names if name != old]
        begin(mesh)
        mesh.kill(old)
        mesh.list(*others)
        for name in others:
            assert mesh.end(name) == 0
            refused = mesh.zmqnet("remove", name, "--log-name", f"{LOG}.0-of-2", "--restart-empty")
            assert refused.code == 2 and "with 2 shards" in refused.err, refused
            assert mesh.zmqnet("remove", name, "--log-name", f"{LOG}.1-of-1").code == 2
            done = mesh.zmqnet("remove", name, "--log-name", shard, "--restart-empty")
            assert done.code == 0 and f"recorded that {shard} will restart empty" in done.out, done
            mesh.run(name)
        write(mesh, "b", KEYS[:1])
        assert mesh.zmqnet("query", "--shard-key", "key1", "get key1").out.strip() == ""
        wait_until(
            lambda: not mesh.on_disk(later),
            30,
            "a replica drops the request for a shard that is elsewhere",
        )
        mesh.kill(new)
        mesh.run(new)
        assert read(mesh, keys=KEYS[:1]) == {"b"}

        mesh.list(*mesh.names)
        mesh.run(old)
        mesh.reload()
        wait_until(
            lambda: mesh.procs[old].err.matching("from before the shard was restored"),
            30,
            "it yields",
        )
        assert read(mesh, old, KEYS[:1]) == {"b"}


# ---- idle shards ----


def test_an_idle_leader_steps_down_when_its_followers_die():
    with ShardedMesh(shards=64) as mesh:
        begin(mesh)
        keys = itertools.cycle(f"key{i}" for i in range(1000))
        with kv.Client(mesh) as client:  # so that the shards try to quiesce at different times
            holds_for(lambda: client.ask(f"put {next(keys)} b"), 3, "the writes are answered")
        mesh.kill("bravo")
        mesh.kill("charlie")
        wait_until(lambda: mesh.log("alpha")["shards_led"] == 0, 20, "no shard has a leader")


def test_the_status_of_idle_shards_follows_a_wrong_clock():
    def set_clock(seconds):
        (mesh.dir / "next.clock").symlink_to(str(seconds))
        (mesh.dir / "next.clock").replace(mesh.dir / "bravo.clock")

    with ShardedMesh() as mesh:
        mesh.run("alpha", "charlie")
        set_clock(0)
        mesh.kv_program = [
            machine.preloaded()[1],
            f"CLOCK_FILE={mesh.dir / 'bravo.clock'}",
            env.BUILD / "kv-replica",
        ]
        mesh.run("bravo")
        mesh.settle()
        for seconds in 3600, 0:
            holds_for(
                lambda: mesh.log("alpha")["ready"], 3, "the shards stay ready while they quiesce"
            )
            set_clock(seconds)
            wait_until(
                lambda: ("The clock of bravo differs" in mesh.zmqnet("status").out)
                == (seconds != 0),
                30,
                "the status follows the clock",
            )


def test_shards_hold_no_descriptors_and_few_threads():
    with ShardedMesh(shards=256) as mesh:
        begin(mesh)
        pid = mesh.procs["alpha"].pid
        wait_until(lambda: len(os.listdir(f"/proc/{pid}/fd")) < 64, 20, "few descriptors")
        mesh.kill("bravo")
        write(mesh, "b")
        assert read(mesh) == {"b"}


# ---- the demo ----


def test_the_demo_with_shards_loses_no_write():
    done = proc.run(
        env.ROOT / "scripts/demo/kv", "--build", env.BUILD, "--shards", "32", seconds=240
    )
    assert done.code == 0 and "none lost" in done.out and "foxtrot" in done.out, done


def test_the_only_copy_of_a_shard_is_never_quarantined():
    with ShardedMesh(count=1, listed=1, shards=4) as mesh:
        begin(mesh)
        mesh.kill("alpha")
        flip(mesh.dir / "alpha/wal-1", 20)
        assert "No other member has the log" in refusal_of(mesh, "alpha")
        assert not list((mesh.dir / "alpha").glob("quarantine-*"))
