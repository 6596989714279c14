# SPDX-License-Identifier: MIT
"""What an operator sees of snapshots. unit/log/protocols/test_snapshot_policy.c has when they are due."""

import sys

import pytest

from support import python
from support.log import Log, Tally
from support.wait import wait_until


def has_snapshot(log):
    return list((log.dir / "alpha").glob("raft/snapshot-*"))


@pytest.mark.quick
def test_a_snapshot_covers_the_apply_that_asks_for_it():
    with Tally(1) as log:
        log.run("alpha")
        log.wait_complete()
        assert log.append("snapshot").code == 0
        wait_until(lambda: log.view("alpha")["logs"][0]["snapshot_index"], 20, "a snapshot")
        log.kill("alpha")
        log.run("alpha")
        log.prints("alpha", "^load 1 ")


@pytest.mark.limit(90)
def test_failing_snapshots_show_their_cause_until_one_succeeds():
    with Tally(1) as log:
        (log.dir / "alpha.oom").touch()
        log.run("alpha")
        log.wait_complete()
        (log.dir / "alpha" / "raft/snapshot.new").mkdir()
        assert log.append("snapshot").code == 0
        log.reports("snapshots_fail", "alpha", "Is a directory")
        (log.dir / "alpha" / "raft/snapshot.new").rmdir()
        wait_until(
            lambda: log.procs["alpha"].err.matching("killed by signal 9.*OOM killer"),
            60,
            "the event",
        )
        log.reports("snapshots_fail", "alpha", "the snapshot process was killed by signal 9")
        (log.dir / "alpha.oom").unlink()
        wait_until(
            lambda: log.procs["alpha"].err.matching("snapshots can be taken again"), 60, "a retry"
        )
        assert has_snapshot(log) and "snapshots_fail" not in log.zmqnet("status").out


ON_DISK = """
import threading, zmqnet
class State:
    position = 0, 0
    def apply(self, entry):
        self.position = entry.log_id, entry.index
        if entry.body == b"snapshot":
            replica.snapshot()
    def sync(self): return self.position
    def save(self): raise OSError("no room for a copy")
    def load(self, file): pass
with zmqnet.Replica("peers.json", "alpha", state=State()) as replica:
    print("ready", flush=True)
    threading.Event().wait()
"""


@python.unsanitized
@pytest.mark.limit(180)
def test_a_failed_backup_of_a_state_on_disk_leaves_no_problem():
    with Log(1) as log:
        proc = log.spawn(sys.executable, "-c", ON_DISK, extra_env=python.ENVIRONMENT)
        wait_until(proc.out.all, 60, "its start")
        assert log.append("one").code == 0
        assert "cannot be saved" in log.zmqnet("backup", log.dir / "copy").err
        wait_until(
            lambda: "snapshots_fail" not in log.zmqnet("status").out, 90, "the end of the problem"
        )
        before = set(log.dir.glob("alpha.log/raft/snapshot-*"))
        assert log.append("snapshot").code == 0
        wait_until(
            lambda: set(log.dir.glob("alpha.log/raft/snapshot-*")) - before,
            60,
            "a snapshot without the state",
        )
