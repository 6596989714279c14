# SPDX-License-Identifier: MIT
"""What may block or fail below a replicated log: a file system that is frozen, as during a backup, or full, and a callback
of the program. The replica goes on answering all other messages."""

import contextlib
import shutil

import pytest

from support import build, env
from support.disks import SICK, file_system, frozen, full
from support.log import Log, texts
from support.wait import wait_until


@pytest.mark.needs("loop devices")
@pytest.mark.slow
def test_frozen_file_system():
    """The replica has its log and its output there, and answers all messages meanwhile."""
    with Log() as log, file_system(log.dir) as disk:
        log.begin("alpha", "charlie")
        script = 'exec "$@" > "$0/out" 2> "$0/err"'
        bravo = log.spawn("sh", "-c", script, disk, env.ZMQNET, "-p", log.path, "serve", "-n", "bravo",
                          "--data", disk / "data")
        wait_until(lambda: log.zmqnet("status").code == 0, 20, "all reach each other")
        assert log.append("one").code == 0
        with frozen(disk):
            assert log.append("two").code == 0
            for text in ("three", "four"):
                sent = log.zmqnet("send", "-n", "alpha", text)
                assert sent.code == 0, sent
        assert log.append("five").code == 0

        def applied():
            lines = (disk / "out").read_text().splitlines()
            return texts([line for line in lines if line.startswith("apply ")])
        wait_until(lambda: applied() == ["one", "two", "five"], 20, "bravo applies all")
        bravo.kill()


@pytest.mark.needs("loop devices")
@pytest.mark.slow
def test_full_disk():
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
            wait_until(lambda: "make room on the disk" in bravo.err.text(), 20, "bravo says why its log waits")
            sent = log.zmqnet("send", "-n", "alpha", "hello")
            assert sent.code == 0, sent
            wait_until(lambda: (status := log.zmqnet("status")).code == 3 and
                       "disk error: No space left on device" in status.out, 20, "status says why bravo is not ready")
            log.kill("charlie")
            assert log.append("too much", "-t", "1s").code == 5
            assert "nothing is appended: only 1 of 3 members can write" in log.zmqnet("status").out
            log.begin("charlie")
        wait_until(lambda: bravo.err.matching("info +log.disk .*the disk works again"), 20, "good news is no error")
        wait_until(lambda: len(log.applied("bravo")) > len(entries), 20, "bravo applies all")


def test_removed_data_dir():
    """Regression: "make the folder above it", which changes nothing."""
    with Log() as log:
        log.begin(*log.names)
        shutil.rmtree(log.dir / "bravo")
        wait_until(lambda: log.append("x" * 100_000).code == 0 and
                   "was removed while the replica ran: restart" in log.procs["bravo"].err.text(), 20, "the remedy")
        log.kill("bravo")
        log.begin("bravo")
        assert log.zmqnet("wait", "-t", "60s").code == 0


@pytest.mark.needs("loop devices")
@pytest.mark.parametrize("sick", SICK)
@pytest.mark.slow
def test_leader_with_a_failing_disk(sick):
    """The other two commit without it. The leader transfers leadership before its log in memory is full, and all writes go on."""
    with Log() as log, contextlib.ExitStack() as stack:
        disks = {name: stack.enter_context(file_system(log.dir, name)) for name in log.names}
        log.begin(*log.names)

        def leader():
            seen = [replica["log"] for replica in log.zmqnet("status", "--json").json["replicas"] if "log" in replica]
            return max(((state["term"], state["leader"]) for state in seen), default=(0, ""))[1]
        first = wait_until(leader, 20, "a leader")

        def another_leads():
            assert log.append("x" * 100_000).code == 0
            return leader() not in ("", first)
        with SICK[sick](disks[first]):
            wait_until(another_leads, 20, "a replica whose disk works leads")
            wait_until(lambda: " log.disk " in log.procs[first].err.text(), 20, f"{first} reports its disk")
        for proc in log.procs.values():
            proc.kill()


@pytest.mark.needs("loop devices")
@pytest.mark.slow
def test_small_disk():
    """Compaction runs early enough that the WAL never fills the disk."""
    with Log() as log, file_system(log.dir) as disk:
        log.begin("alpha", "charlie")
        bravo = log.spawn_zmqnet("serve", "-n", "bravo", "--data", disk / "data")
        log.adopt("bravo", bravo)
        for _ in range(32):  # twice as much as the disk takes
            assert log.zmqnet("send", "--ordered", "-t", "5s", stdin=b"x" * 1_000_000).code == 0
        wait_until(lambda: len(log.applied("bravo")) == 32, 20, "bravo applies all")
        assert "log.disk" not in bravo.err.text()


@pytest.mark.slow
def test_slow_callback():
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
            wait_until(lambda n=name: log.applied(n) == ["apply slow"] * 2, 20, f"{name} applies both")
