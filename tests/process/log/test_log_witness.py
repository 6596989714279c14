# SPDX-License-Identifier: MIT
"""Two machines and a witness: either machine may fail, and appends go on."""

import re
import shutil

import pytest

from support.log import Log, log_with, texts
from support.wait import wait_until

APPENDS = 40


class Pair(Log):
    """alpha and bravo keep the log, and charlie votes."""

    def __init__(self):
        super().__init__()
        self.edit_peers(lambda file: file["replicas"][2].update(log="witness"))
        self.begin(*self.names)
        self.wait_complete()

    def leader(self):
        done = self.append("who leads?")
        assert done.code == 0, done
        return done.json["leader"]

    def other(self, name):
        return "bravo" if name == "alpha" else "alpha"


@pytest.mark.quick
def test_either_machine_may_fail():
    """What one machine missed comes from the other one, which then may fail."""
    with Pair() as log:
        first = log.leader()
        for name in first, log.other(first):
            log.kill(name)
            assert log.append(f"without {name}").code == 0
            log.begin(name)
            log.wait_complete()
        lines = wait_until(
            lambda: [t for t in texts(log.applied(first)) if "without" in t], 20, "all are there"
        )
        assert lines == [f"without {first}", f"without {log.other(first)}"]
        assert log.applied("charlie") == []
        assert log.append("through the witness", via="charlie").code == 0


def test_a_witness_returns_with_the_data_directory_from_before_it_joined():
    """Such a witness knows no member, so it cannot end its recovery until the leader speaks."""
    with Log() as log:
        log.edit_peers(lambda file: file["replicas"][2].update(log="witness"))
        log.begin("charlie")
        assert log.end("charlie") == 0
        shutil.copytree(log.dir / "charlie", log.dir / "copy")
        log.begin(*log.names)
        log.wait_complete()
        assert log.end("charlie") == 0
        shutil.rmtree(log.dir / "charlie")
        (log.dir / "copy").rename(log.dir / "charlie")
        log.begin("charlie")
        log.wait_complete()
        log.kill("alpha")
        wait_until(lambda: log.append("tea").code == 0, 30, "bravo and the witness commit")


def test_a_backup_comes_from_one_machine():
    """The witness forwarded each chunk by itself, so a backup could mix the chunks of two machines."""
    with Pair() as log:
        log.leader()
        done = log.zmqnet("backup", "-n", "charlie", log.dir / "copy")
        assert (
            done.code != 0
            and "has no copy of the log. Take the backup from another replica" in done.err
        ), done
        for _ in range(10):
            assert log.zmqnet("backup", "--json", log.dir / "copy").json["via"] != "charlie"


def test_a_former_member_is_ready_but_gives_no_backup():
    """Its old state must not replace a good backup. And its /readyz failed for good, though it served its clients."""
    with log_with("old") as log:
        log.edit_peers(lambda file: file["replicas"][2].update(log="none"))
        log.reload()
        assert (
            "Take the backup from another replica"
            in log.zmqnet("backup", "-n", "charlie", log.dir / "copy").err
        )
        wait_until(
            lambda: (own := log.zmqnet("status", "-n", "charlie", "--json").json["logs"][0])[
                "ready"
            ]
            and not own["leader"],
            20,
            "ready",
        )


def test_the_witness_hears_nothing():
    """While both machines are well, the witness only gets pings, and the queries of this test."""
    with Pair() as log:
        leader = log.leader()

        def heard():
            return log.zmqnet("status", "-n", "charlie", "--json").json["counters"]["messages_in"]

        def is_quiet():
            before = heard()
            assert all(log.append("hello", via=leader).code == 0 for _ in range(APPENDS))
            return heard() - before < APPENDS

        wait_until(is_quiet, 60, "appends do not reach the witness")


def test_a_member_becomes_the_witness():
    """Regression: after a restart of the witness, `wait` waits in vain until the leader restarts, too. And a
    witness that takes half a core, because it tries for ever to remove the files that it had as a member. And a founder
    that begins the log once more after its second restart, as its only member."""
    with Log() as log:
        log.edit_peers(
            lambda file: [replica.update(log="none") for replica in file["replicas"][1:]]
        )
        log.begin(*log.names)
        assert log.append("one").code == 0
        log.end("alpha")
        log.begin("alpha")
        assert log.append("two").code == 0
        log.edit_peers(lambda file: [replica.update(log="member") for replica in file["replicas"]])
        log.reload()
        log.edit_peers(lambda file: file["replicas"][0].update(log="witness"))
        assert log.zmqnet("reload").code == 0 and log.zmqnet("wait", "--log", "-t", "60s").code == 0
        for _ in range(2):
            log.end("alpha")
            log.begin("alpha")
            assert log.zmqnet("wait", "-t", "60s").code == 0
            wait_until(
                lambda: not (log.dir / "alpha" / "wal-1").exists(), 20, "the first file is removed"
            )
        assert re.search(r"alpha +\d+ +- .* ready, witness", log.zmqnet("status").out)


def test_missing_entries_are_named():
    """The only machine with the last entries is away: the log waits for it, and status says for which entries."""
    with Pair() as log:
        last = log.leader()
        log.kill(log.other(last))
        index = log.append("only here").json["index"]
        log.kill(last)
        log.begin(log.other(last))
        log.reports("latest_data_missing", remedy=f" to {index} were acknowledged")
        assert log.append("too early", "-t", "1s").code != 0
        log.begin(last)
        assert log.append("again").code == 0


@pytest.mark.parametrize("dead", ["witness", "member"])
def test_a_witness_replaces_a_dead_voter(dead):
    """Regression: the new witness was to join first, which two of four voters cannot commit."""
    with Log(4) as log:
        log.keep("alpha", "bravo", "charlie")
        log.edit_peers(lambda file: file["replicas"][2].update(log=dead))
        log.begin("alpha", "bravo", "charlie")
        log.wait_complete()
        log.kill("charlie")
        log.keep("alpha", "bravo", "delta")
        log.edit_peers(lambda file: file["replicas"][2].update(log="witness"))
        log.begin("delta")
        log.reload()
        log.kill("bravo")
        assert log.append("without bravo", "-t", "30s").code == 0


def test_a_running_member_becomes_the_witness_and_a_member_again():
    """Regression: it took itself for a member without a leader, and was never ready. It applies no entry twice."""
    with log_with("before") as log:
        wait_until(lambda: log.applied("charlie"), 20, "charlie applies")
        log.edit_peers(lambda file: file["replicas"][2].update(log="witness"))
        log.reload()
        assert log.member("charlie", of="charlie")["role"] == "witness"
        assert log.append("meanwhile").code == 0
        log.edit_peers(lambda file: file["replicas"][2].update(log="member"))
        log.reload()
        assert texts(log.wait_equal(2)) == ["before", "meanwhile"]
