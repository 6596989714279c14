# SPDX-License-Identifier: MIT
"""What an operator sees of snapshots. unit/cluster/test_snapshot_policy.c has when they are due."""

import pytest

from support.log import Tally
from support.wait import wait_until


def has_snapshot(log):
    return list((log.dir / "alpha").glob("snapshot-*"))


def test_a_snapshot_covers_the_apply_that_asks_for_it():
    with Tally(1) as log:
        log.run("alpha")
        log.wait_complete()
        assert log.append("snapshot").code == 0
        wait_until(lambda: "snapshot_index" in log.zmqnet("status", "--json").out, 20, "a snapshot")
        log.kill("alpha")
        log.run("alpha")
        log.prints("alpha", "^load 1 ")


@pytest.mark.slow
@pytest.mark.limit(90)
def test_failing_snapshots_show_their_cause_until_one_succeeds():
    with Tally(1) as log:
        (log.dir / "alpha.oom").touch()
        log.run("alpha")
        log.wait_complete()
        (log.dir / "alpha" / "snapshot.new").mkdir()
        assert log.append("snapshot").code == 0
        assert "Is a directory" in log.status_says("snapshots fail at alpha").out
        (log.dir / "alpha" / "snapshot.new").rmdir()
        wait_until(lambda: log.procs["alpha"].err.matching("killed by signal 9.*OOM killer"), 60, "the event")
        log.status_says("`save` was killed by signal 9")
        (log.dir / "alpha.oom").unlink()
        wait_until(lambda: log.procs["alpha"].err.matching("snapshots can be taken again"), 60, "a retry")
        assert has_snapshot(log) and "snapshots fail" not in log.zmqnet("status").out
