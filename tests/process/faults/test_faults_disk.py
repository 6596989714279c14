# SPDX-License-Identifier: MIT
"""What may block or fail below a replicated log: a file system that is frozen, as during a backup, or full, and a callback
of the program. The replica goes on answering all other messages."""

import contextlib
import shutil

import pytest

from support import build, env
from support.disks import SICK, file_system, frozen, full
from support.log import Log, Tally, texts
from support.wait import repeat_until, wait_until


@pytest.mark.needs("loop devices")
def test_a_replica_answers_while_its_file_system_is_frozen():
    """The replica has its log and its output there. It answers, but acks no unprinted message."""
    with Log() as log, file_system(log.dir) as disk:
        log.begin("alpha", "charlie")
        script = 'exec "$@" > "$0/out" 2> "$0/err"'
        bravo = log.spawn(
            "sh",
            "-c",
            script,
            disk,
            env.ZMQNET,
            "-p",
            log.path,
            "serve",
            "-n",
            "bravo",
            "--data",
            disk / "data",
        )
        wait_until(lambda: log.zmqnet("status").code == 0, 20, "all reach each other")
        assert log.append("one").code == 0
        with frozen(disk):
            assert log.append("two").code == 0
            for text in ("three", "four"):
                sent = log.zmqnet("send", "--json", "-n", "alpha", "-q", "2", "-t", "20s", text)
                outcomes = {peer["name"]: peer["outcome"] for peer in sent.json["peers"]}
                assert sent.code == 0 and outcomes["bravo"] == "unknown", sent
            status = log.zmqnet("status", "--json", "-n", "bravo")
            assert status.code in (0, 3) and status.json["logs"], status
        assert log.append("five").code == 0

        def applied():
            lines = (disk / "out").read_text().splitlines()
            return texts([line for line in lines if line.startswith("apply ")])

        wait_until(lambda: applied() == ["one", "two", "five"], 20, "bravo applies all")
        wait_until(lambda: " four\n" in (disk / "out").read_text(), 20, "bravo prints the messages")
        bravo.kill()


@pytest.mark.needs("loop devices")
def test_a_replica_catches_up_when_its_full_disk_has_space():
    """Entries wait at the replica with the full disk, and come when there is space again."""
    with Log() as log, file_system(log.dir) as disk:
        log.begin("alpha", "charlie")
        bravo = log.spawn_zmqnet("serve", "-n", "bravo", "--data", disk / "data")
        log.adopt("bravo", bravo)
        wait_until(lambda: log.zmqnet("status").code == 0, 20, "all reach each other")
        assert log.append("one").code == 0
        entries = [str(i) * 100_000 for i in range(8)]  # more than the WAL has preallocated
        with full(disk):
            for entry in entries:
                assert log.append(entry).code == 0
            wait_until(
                lambda: "Free some disk space" in bravo.err.text(),
                20,
                "bravo says why its log waits",
            )
            sent = log.zmqnet("send", "-n", "alpha", "hello")
            assert sent.code == 0, sent
            wait_until(
                lambda: (status := log.zmqnet("status")).code == 3
                and "disk error: No space left on device" in status.out,
                20,
                "status says why bravo is not ready",
            )
            log.kill("charlie")
            wait_until(
                lambda: log.append("too much", "-t", "1s").code == 6,
                20,
                "the leader refuses appends",
            )
            log.reports("disk_full", "bravo")
            log.begin("charlie")
        wait_until(
            lambda: bravo.err.matching("info +log.recovered .*the disk works again"),
            20,
            "good news is no error",
        )
        wait_until(lambda: len(log.applied("bravo")) > len(entries), 20, "bravo applies all")


@pytest.mark.limit(120)
@pytest.mark.parametrize("count", (1, 3))
def test_a_removed_data_dir_loses_no_entry(count):
    """Regression: "restart the replica", which destroyed the last copy."""
    with Log(count) as log:
        log.begin(*log.names)
        log.wait_complete()
        assert log.append("one").code == 0 and log.zmqnet("backup", "-n", "alpha", "copy").code == 0
        index = log.append("two").json["index"]
        for name in log.names:
            shutil.rmtree(log.dir / name)
        for name in log.names:
            log.reports("disk_failed", name, "was removed. Keep the replica running")
            wait_until(lambda n=name: log.procs[n].err.matching("recreate it"), 20, "the remedy")
            assert not log.procs[name].err.matching(r"\brestart\b")
        for name in log.names:
            (log.dir / name).mkdir(0o700)
        for name in log.names:
            wait_until(lambda n=name: log.zmqnet("inspect", n).code == 0, 60, f"{name} is valid")
        assert log.zmqnet("backup", "copy").code == 0
        for name in log.names:
            log.kill(name)
        log.begin(*log.names)
        log.wait_complete()
        assert log.append("three").json["index"] > index
        assert not any(log.procs[name].err.matching("quarantined|is stale") for name in log.names)


@pytest.mark.limit(120)
def test_apply_stops_while_memory_holds_the_last_copy():
    with Tally(1) as log:
        log.run("alpha", full=1)
        log.wait_complete()
        assert log.append("one").code == 0 and log.append("grow").code != 0
        log.status_says("cannot apply entry")
        shutil.rmtree(log.dir / "alpha")
        log.reports("disk_failed", "alpha", "was removed")
        done = log.zmqnet("backup", "--survivors", "copy")
        assert done.code != 0 and "Keep the replica running" in done.err, done
        (log.dir / "alpha").mkdir(0o700)
        wait_until(lambda: log.zmqnet("backup", "--survivors", "copy").code == 0, 30, "a backup")
        assert b"1 entries of" in (log.dir / "copy").read_bytes()
        assert "grow" in log.zmqnet("inspect", "--entries", "1..99", "copy").out


@pytest.mark.needs("loop devices")
@pytest.mark.parametrize("sick", SICK)
def test_a_leader_with_a_failing_disk_transfers_leadership(sick):
    """The other two commit without it. The leader transfers leadership before its log in memory is full, and all writes go on."""
    with Log() as log, contextlib.ExitStack() as stack:
        disks = {name: stack.enter_context(file_system(log.dir, name)) for name in log.names}
        log.begin(*log.names)

        def leader():
            seen = [
                state
                for replica in log.zmqnet("status", "--json").json["replicas"]
                for state in replica.get("logs", [])
            ]
            return max(((state["term"], state["leader"]) for state in seen), default=(0, ""))[1]

        first = wait_until(leader, 20, "a leader")

        def another_leads():
            assert log.append("x" * 100_000).code == 0
            return leader() not in ("", first)

        with SICK[sick](disks[first]):
            repeat_until(another_leads, 20, "a replica whose disk works leads")
            wait_until(
                lambda: " log.disk_error " in log.procs[first].err.text(),
                20,
                f"{first} reports its disk",
            )
        for proc in log.procs.values():
            proc.kill()


@pytest.mark.needs("loop devices")
def test_compaction_keeps_a_small_disk_from_filling():
    """Compaction keeps the WAL from filling the disk. A follower that waits for its compaction reports no error."""
    with Log() as log, file_system(log.dir) as disk:
        log.begin("alpha", "charlie")
        bravo = log.spawn_zmqnet("serve", "-n", "bravo", "--data", disk / "data")
        log.adopt("bravo", bravo)
        for _ in range(32):  # twice as much as the disk takes
            assert log.zmqnet("send", "--ordered", "-t", "5s", stdin=b"x" * 1_000_000).code == 0
        wait_until(lambda: len(log.applied("bravo")) == 32, 20, "bravo applies all")
        assert not bravo.err.matching("log.disk_error|log.recovered")


def test_a_slow_callback_delays_no_broadcast():
    """A callback takes a second: other messages and the logs of the others do not wait."""
    with Log() as log:
        program = build.program("slow_log.c")
        for name in log.names:
            log.adopt(name, log.spawn(program, log.path, name, log.dir / name))
            log.wait_ready(name)
        wait_until(lambda: log.zmqnet("status").code == 0, 20, "all reach each other")
        assert log.append("slow").code == 0
        slow = log.spawn_zmqnet("send", "--ordered", "-t", "20s", "slow")
        while slow.code is None:
            sent = log.zmqnet("send", "-n", "alpha", "hello")
            assert sent.code == 0, sent
        assert slow.code == 0
        for name in log.names:
            wait_until(
                lambda n=name: log.applied(n) == ["apply slow"] * 2, 20, f"{name} applies both"
            )


@pytest.mark.limit(120)
def test_ready_again_only_when_a_removed_data_dir_is_whole():
    with Log(1) as log:
        log.begin("alpha")
        log.wait_complete()
        assert log.append("one").code == 0
        shutil.rmtree(log.dir / "alpha")
        assert log.zmqnet("backup", "copy").code != 0
        wait_until(
            lambda: log.procs["alpha"].err.matching(
                "owner.*recreate it|alpha: No such.*recreate it"
            ),
            60,
            "it knows",
        )
        assert log.zmqnet("send", "--ordered", "-t", "1s", "two").code != 0
        (log.dir / "alpha").mkdir(0o700)
        log.wait_complete()
        assert log.zmqnet("wait", "--log", "--data", "alpha").code == 0
        log.kill("alpha")
        assert log.zmqnet("inspect", "alpha").code == 0
