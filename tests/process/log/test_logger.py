# SPDX-License-Identifier: MIT
"""What an operator finds in the morning: the log lines and the histograms of a replicated log."""

import re

import pytest

from support.log import Log
from support.wait import wait_until
from support.web import Web


def recorded(log, name, pattern):
    return wait_until(
        lambda: log.procs[name].err.matching(pattern), 20, f"{name} records {pattern}"
    )


def test_leaders_members_and_snapshots_are_logged():
    with Log(4) as log:
        log.keep(*log.names[:3])
        log.begin(*log.names[:3])
        log.wait_complete()
        old = log.append("one").json["leader"]
        for name in log.names[:3]:
            assert len(recorded(log, name, " log.role ")) == 1 and not log.procs[name].err.matching(
                " log.members "
            )
        stays, _ = [name for name in log.names[:3] if name != old]
        log.kill(old)
        recorded(log, stays, rf' log.leader leader=\w+ term=\d+ was={old} cause="\w')
        log.begin(old)
        recorded(log, old, ' log.role role=member was=none cause="this replica has started"')

        leader = log.append("two").json["leader"]  # a follower may see both changes at once
        log.keep(*log.names)
        log.begin("delta")
        log.reload()
        assert (
            len(
                recorded(
                    log,
                    leader,
                    ' log.members replica=delta role=learner was=none .*"it was added"',
                )
            )
            == 1
        )
        assert (
            len(
                recorded(
                    log,
                    leader,
                    ' log.members replica=delta role=member was=learner .*"it has caught up"',
                )
            )
            == 1
        )
        recorded(log, "delta", " log.role role=member ")

        assert log.zmqnet("backup", "-n", stays, log.dir / "copy").code == 0
        recorded(log, stays, r" log.snapshot entry=\d+ bytes=\d+ took_ms=\d+ cause=")


def test_the_end_of_a_problem_is_logged():
    with Log(2) as log:
        log.begin(*log.names)
        log.wait_complete()
        log.kill("bravo")
        cause = '"this replica has no contact with the leading machine"'
        recorded(log, "alpha", f" log.unready cause={cause}")
        log.begin("bravo")
        recorded(log, "alpha", rf" log.ready after_ms=\d+ was={cause}")


@pytest.mark.quick
def test_the_metrics_contain_consistent_histograms():
    with Log(1) as log:
        web = Web(log)
        log.begin("alpha", args=("--http", f"localhost:{web.port['alpha']}"))
        assert log.append("one").code == 0
        assert log.zmqnet("backup", log.dir / "copy").code == 0
        metrics = web.get("alpha", "/metrics").text
        for kind in "commit", "fsync", "apply", "snapshot":
            name = f"zmqnet_log_{kind}_seconds"
            buckets = [
                int(n) for n in re.findall(rf'(?m)^{name}_bucket{{le="[^"]+"}} (\d+)$', metrics)
            ]
            assert f"# TYPE {name} histogram" in metrics and buckets == sorted(buckets)
            assert buckets[-1] > 0 and f"\n{name}_count {buckets[-1]}\n" in metrics, kind


def test_a_former_member_tells_nothing_of_the_day_when_it_left():
    with Log(3) as log:
        log.begin(*log.names)
        log.wait_complete()
        log.edit_peers(lambda file: file["replicas"][2].update(log="none"))
        log.reload()
        log.wait_complete()
        wait_until(
            lambda: "kept by other replicas" in log.zmqnet("status", "-n", "charlie").out,
            20,
            "charlie has left",
        )
        assert "start it" not in log.zmqnet("status", "-n", "charlie").out.lower()
