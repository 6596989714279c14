# SPDX-License-Identifier: MIT
"""Two logs in one data directory, below real replicas: docs/guides/several-logs.md."""

import shutil

import pytest

from support.disks import contents, flip
from support.log import Tally
from support.wait import wait_until

BOTH = {"shared": 1, "queries": 1, "log": "users", "second_log": ".."}
FIRST = {"shared": 1, "queries": 1, "log": "users"}
FIRST_RECORD = 4096 + 60


def append(log, name, text="one"):
    assert log.append(text, "--log-name", name, "-t", "20s").code == 0


def count(log, name):
    return log.zmqnet("query", "--json", "--log-name", name, "-t", "20s", "count").json["code"]


def says(log, name, pattern):
    wait_until(lambda: log.procs[name].err.matching(pattern), 60, f"{name} says: {pattern}")


def begin(log):
    """With one entry in the first log, and two in the second. Then all replicas are killed."""
    log.run(*log.names, **BOTH)
    for name in "users", "..", "..":
        append(log, name)
    log.wait_complete()
    for name in log.names:
        log.kill(name)


@pytest.mark.quick
def test_the_logs_share_a_wal_and_inspect_tells_them_apart():
    with Tally(1) as log:
        begin(log)
        assert sorted(contents(log.dir / "alpha")) == [
            "MANIFEST",
            "lock",
            "raft-../METADATA",
            "raft-users/METADATA",
            "wal-1",
        ]
        found = log.zmqnet("inspect", "--json", "alpha").json
        assert found["ok"] and [(each["name"], each["last_index"]) for each in found["logs"]] == [
            ("users", 3),
            ("..", 4),
        ]
        assert {"name": "wal-1", "verdict": "valid", "detail": "records of 2 logs"} in found[
            "files"
        ]
        one = log.zmqnet("inspect", "--entries", "1..9", "alpha/raft-users")
        assert one.code == 0 and one.out.count(" one\n") == 1 and "raft-.." not in one.out, one
        assert log.zmqnet("inspect", "--entries", "1..9", "alpha").out.count("\nusers  ") == 3
        assert log.zmqnet("inspect", "--entries", "1..9", "alpha/wal-1").out.count(" one\n") == 3
        log.run("alpha", **BOTH)
        assert (count(log, "users"), count(log, "..")) == (1, 2)


def test_a_removal_is_reported_and_so_is_a_mistyped_one():
    with Tally(1) as log:
        begin(log)
        before = contents(log.dir / "alpha")
        mistyped = log.zmqnet("remove", "alpha", "--log-name", "user")
        assert (
            mistyped.code == 0
            and "nothing was removed" in mistyped.out
            and "It contains: users,.." in mistyped.out
        ), mistyped
        unnamed = log.zmqnet("remove", "alpha")
        assert unnamed.code == 2 and "--log-name" in unnamed.err, unnamed
        assert sorted(contents(log.dir / "alpha")) == sorted(before)
        done = log.zmqnet("remove", "alpha", "--log-name", "..")
        assert (
            done.code == 0 and 'removed the log ".."' in done.out and "alpha/removed-" in done.out
        ), done
        assert log.zmqnet("remove", "alpha", "--log-name", "..", "--json").json["removed"] is False
        log.run("alpha", **BOTH)
        says(log, "alpha", r"alpha/raft-\.\.: a new log begins, because the subdirectories")
        assert (count(log, "users"), count(log, "..")) == (1, 0)
        removed = log.zmqnet("inspect", *log.dir.glob("alpha/removed-*"))
        assert removed.code == 2 and "a removed or copied subdirectory" in removed.err, removed


@pytest.mark.limit(120)
def test_a_log_that_is_not_opened_keeps_its_data_and_holds_up_nothing():
    with Tally(1) as log:
        begin(log)
        log.run("alpha", **FIRST)
        says(
            log,
            "alpha",
            r'the log "\.\." is not open.* misspells .* `zmqnet remove \S+ --log-name \.\.`',
        )
        for _ in range(5):
            for _ in range(20):
                assert (
                    log.zmqnet(
                        "send",
                        "--ordered",
                        "--log-name",
                        "users",
                        "-t",
                        "20s",
                        "-",
                        stdin=b"x" * 1_000_000,
                    ).code
                    == 0
                )
            append(log, "users", "snapshot")
        wait_until(lambda: not (log.dir / "alpha/wal-1").exists(), 60, "the first segment is gone")
        assert (log.dir / "alpha/raft-../moved-1").stat().st_size == 8192
        log.kill("alpha")
        assert log.zmqnet("inspect", "alpha").code == 0
        log.run("alpha", **BOTH)
        assert (count(log, "users"), count(log, "..")) == (106, 2)


def test_one_log_is_restored_or_begun_anew():
    with Tally() as log:
        begin(log)
        log.run(*log.names, **BOTH)
        assert log.zmqnet("backup", "--log-name", "..", "-t", "20s", "copy").code == 0
        append(log, "..")
        append(log, "users")
        log.kill("alpha")
        assert " --log-name ..`" in log.refusal("alpha", **BOTH, second_restore="copy")

        for options, expected in ({"second_restore": "copy"}, 2), ({}, 0):
            for name in log.running():
                log.kill(name)
            for name in log.names:
                assert log.zmqnet("remove", name, "--log-name", "..").code == 0
            for _ in range(2):  # its old records are still in the WAL
                log.run(*log.names, **BOTH, **options)
                assert (count(log, "users"), count(log, "..")) == (2, expected)
                log.wait_complete()
        assert len(list(log.dir.glob("alpha/removed-*-raft-.."))) == 2


@pytest.mark.limit(90)
def test_a_quarantine_stays_for_the_log_that_has_missed_it():
    with Tally() as log:
        begin(log)
        flip(log.dir / "bravo/wal-1", FIRST_RECORD)
        log.run("alpha", "charlie", **BOTH)
        log.run("bravo", **FIRST)
        says(log, "bravo", "wal-1 is corrupt.* are quarantined")
        log.prints("bravo", "^apply 1 ")
        log.run("bravo", **BOTH)
        says(log, "bravo", r"raft-\.\.: the WAL has lost records of this log.* new member id")
        says(log, "bravo", "quarantined files are no longer needed")
        log.wait_complete()
        assert not list(log.dir.glob("bravo/quarantine-*"))
        log.kill("alpha")
        assert (count(log, "users"), count(log, "..")) == (1, 2)


def test_wait_names_the_log_that_cannot_spare_a_member():
    with Tally() as log:
        begin(log)
        log.run("alpha", "charlie", **BOTH)
        log.run("bravo", **FIRST)
        wait_until(
            lambda: "log .. cannot yet tolerate the loss of a member: 2 of 3"
            in log.zmqnet("wait", "-t", "1s").err,
            60,
            "wait names the log",
        )


def test_a_lost_subdirectory_comes_back_from_the_others():
    with Tally() as log:
        begin(log)
        shutil.rmtree(log.dir / "bravo/raft-..")
        log.run(*log.names, **BOTH)
        says(log, "bravo", r"raft-\.\.: it is missing")
        log.wait_complete()
        assert not log.procs["bravo"].err.matching("raft-users")
        log.kill("alpha")
        assert (count(log, "users"), count(log, "..")) == (1, 2)


@pytest.mark.limit(90)
@pytest.mark.parametrize(
    "lose",
    [shutil.rmtree, lambda path: path.rename(path.parent.parent / "away")],
    ids=["deleted", "renamed"],
)
def test_a_running_replica_makes_a_lost_subdirectory_again(lose):
    with Tally(1) as log:
        begin(log)
        log.run("alpha", **BOTH)
        assert count(log, "..") == 2
        lose(log.dir / "alpha/raft-..")
        wait_until(lambda: log.zmqnet("inspect", "alpha").code == 0, 60, "the repair")
        log.kill("alpha")
        log.run("alpha", **BOTH)
        assert (count(log, "users"), count(log, "..")) == (1, 2)


def test_a_corrupt_snapshot_asks_to_give_up_only_its_log():
    with Tally(1) as log:
        begin(log)
        log.run("alpha", **BOTH)
        append(log, "users", "snapshot")
        wait_until(lambda: "up to entry" in log.zmqnet("inspect", "alpha").out, 60, "a snapshot")
        log.kill("alpha")
        flip(*log.dir.glob("alpha/raft-users/snapshot-*"), 20)
        assert " --log-name users`" in log.refusal("alpha", **BOTH)


def test_a_removal_refuses_a_running_replica_and_a_wrong_path():
    with Tally(1) as log:
        begin(log)
        log.run("alpha", **BOTH)
        assert count(log, "users") == 1
        for path, why in (
            ("alpha", "another process is using"),
            ("nowhere", "not a data directory"),
            (".", "not a data directory"),
        ):
            refused = log.zmqnet("remove", path, "--log-name", "users")
            assert refused.code == 2 and why in refused.err, refused
        assert (log.dir / "alpha/raft-users").exists() and not (log.dir / "nowhere").exists()


@pytest.mark.parametrize("lost", ["raft-..", "raft-../METADATA", "MANIFEST wal-1"])
def test_a_sole_member_never_begins_again_in_silence(lost):
    with Tally(1) as log:
        begin(log)
        for path in (log.dir / "alpha" / name for name in lost.split()):
            shutil.rmtree(path) if path.is_dir() else path.unlink()
        assert log.zmqnet("inspect", "alpha").code == 1
        for _ in range(2):
            assert "No other member has the log" in log.refusal("alpha", **BOTH)
        if lost != "MANIFEST wal-1":
            log.run("alpha", **FIRST)
            assert count(log, "users") == 1
