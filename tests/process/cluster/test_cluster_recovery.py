# SPDX-License-Identifier: MIT
"""A cluster continues with one machine, and fences the others."""

import fcntl
import json
import shutil

import pytest

from support import build, env, ports
from support.cluster import Cluster, Counters
from support.wait import wait_until

pytestmark = pytest.mark.limit(120)


def recover(cluster, *args, at="alpha"):
    return cluster.operate("recover", "--json", *args, at=at).json


def wait_fenced(cluster, name):
    wait_until(
        lambda: cluster.procs[name].err.matching("with a new token|with that token"),
        30,
        f"{name} is fenced",
    )
    cluster.reports("superseded", name, "token", True, cluster.health_at(name))


def test_a_cluster_with_a_majority_refuses_to_recover():
    with Counters() as cluster:
        cluster.form()
        cluster.kill("charlie")
        cluster.count()
        assert "still has a majority" in cluster.fails("recover")
        cluster.count()


@pytest.mark.parametrize("survivor", ["alpha", "bravo"])
def test_either_of_two_machines_recovers_without_a_loss(survivor):
    with Counters(2) as cluster:
        cluster.form(2)
        assert cluster.count() == 1
        [lost] = set(cluster.names) - {survivor}
        cluster.kill(lost)
        cluster.reports("no_majority", remedy="cluster recover", source=cluster.health_at(survivor))
        report = recover(cluster, at=survivor)
        assert not report["may_have_lost_writes"] and report["dropped"] == 1
        assert cluster.count(survivor) == 2


def test_an_old_majority_that_returns_is_fenced_and_joins_again():
    with Counters() as cluster:
        cluster.form()
        assert cluster.count() == 1
        for name in "bravo", "charlie":
            cluster.kill(name)
        report = recover(cluster)
        assert report["may_have_lost_writes"] and report["dropped"] == 2
        assert cluster.count() == 2

        for name in "bravo", "charlie":
            cluster.launch(name)
        for name in "bravo", "charlie":
            wait_fenced(cluster, name)
            assert cluster.at(name, "send", "--ordered", "-t", "1s", "old").code != 0
        cluster.kill("alpha")
        cluster.kill("bravo")
        cluster.launch("bravo")
        wait_fenced(cluster, "bravo")

        cluster.begin("alpha")
        for name in "bravo", "charlie":
            cluster.operate("join", cluster.invite(), at=name)
        cluster.wait_members(*cluster.names)
        assert cluster.count("charlie") == 3


def test_the_data_of_a_fenced_machine_and_data_that_was_set_aside_can_be_saved():
    """As in the guide."""

    def save(directory):
        done = cluster.at(directory, "backup", "--survivors", f"{directory}.backup")
        assert done.code == 0, done
        query = "--backup", f"{directory}.backup", "--json", "SELECT value FROM records"
        return cluster.run_at("alpha", env.ZMQNET, "sql", *query).jsons[0]["row"]

    with Counters(2) as cluster:
        cluster.form(2)
        assert [cluster.count() for _ in range(7)][-1] == 7
        cluster.kill("bravo")
        recover(cluster)
        assert cluster.count() == 8
        cluster.launch("bravo")
        wait_fenced(cluster, "bravo")
        assert save("bravo") == {"value": "7"}

        [previous] = cluster.set_aside("alpha")
        shutil.copytree(previous, cluster.dir / "old/log", ignore=sockets)
        replica = {"name": "alpha", "address": f"127.0.0.1:{ports.take(1)[0]}"}
        (cluster.dir / "old.json").write_text(json.dumps({"replicas": [replica]}))
        variables = {"ZMQNET_DATA": "old", "ZMQNET_NAME": "alpha", "ZMQNET_PEERS": "old.json"}
        cluster.spawn(env.BUILD / "service-counter", extra_env=variables)
        cluster.health("old")
        assert save("old") == {"value": "7"}


def test_two_recoveries_report_each_other_and_fence_nobody():
    with Counters(2) as cluster:
        cluster.form(2)
        cluster.kill("bravo")
        recover(cluster)
        cluster.kill("alpha")
        cluster.begin("bravo")
        recover(cluster, at="bravo")
        cluster.begin("alpha")
        cluster.reports("split_cluster", remedy="bravo continues without", needs_person=True)
        assert [cluster.count(name) for name in cluster.names] == [1, 1]

        cluster.operate("join", cluster.invite(), "--set-aside", at="bravo")
        wait_until(
            lambda: [p["code"] for p in cluster.health()["problems"]] == ["no_failover"],
            90,
            "the split has ended",
        )


def test_machines_whose_keys_the_survivor_has_never_seen_are_fenced():
    with Counters() as cluster:
        cluster.form()
        cluster.kill("charlie")
        for name in "alpha", "bravo":
            cluster.operate("rotate", at=name)
        for name in "alpha", "bravo":
            cluster.kill(name)
        cluster.begin("charlie")
        recover(cluster, at="charlie")
        for name in "alpha", "bravo":
            cluster.launch(name)
            wait_fenced(cluster, name)


def test_a_survivor_that_the_others_had_removed_reports_the_split():
    with Counters() as cluster:
        cluster.form()
        cluster.kill("alpha")
        cluster.operate("remove", "alpha", at="bravo")
        for name in "bravo", "charlie":
            cluster.kill(name)
        cluster.begin("alpha")
        recover(cluster)
        cluster.begin("bravo")
        cluster.reports("split_cluster", remedy="bravo continues without")


def test_a_recovery_from_a_backup_keeps_the_clients_and_the_revocations():
    def sends(client):
        args = "-p", f"{client}.json", "send", "--ordered", "-t", "3s", client
        return cluster.run_at("alpha", env.ZMQNET, *args).code == 0

    with Counters(2) as cluster:
        cluster.form(2)
        cluster.operate("grant", "revoked", "revoked.json")
        assert cluster.count() == 1
        assert cluster.at("alpha", "backup", "one.backup").code == 0
        cluster.operate("revoke", "revoked")
        cluster.operate("grant", "later", "later.json")
        assert cluster.count() == 2

        report = recover(cluster, "one.backup")
        assert report["may_have_lost_writes"] and "later writes are lost" in report["text"]
        for detail in "entry", "aside-", "revocations":
            assert detail in report["details"] and detail not in report["text"], report
        assert cluster.count() == 2
        wait_fenced(cluster, "bravo")
        wait_until(lambda: sends("later"), 30, "the client follows")
        assert not sends("revoked")
        refused = cluster.run_at(
            "alpha", env.ZMQNET, "-p", "revoked.json", "send", "-n", "alpha", "x"
        )
        assert "does not know the key" in refused.out + refused.err, refused


def test_a_bad_backup_changes_nothing():
    with Counters(2) as cluster:
        cluster.form(2)
        assert cluster.count() == 1
        assert cluster.at("alpha", "backup", "one.backup").code == 0
        path = cluster.dir / "one.backup"
        path.write_bytes(path.read_bytes()[:-1])
        for backup in "one.backup", "missing.backup":
            assert "Nothing was changed" in cluster.fails("recover", backup)
        assert cluster.count("bravo") == 2 and not cluster.set_aside("alpha")


def test_a_recovery_on_an_empty_machine_fences_nobody_and_says_so():
    with Counters() as cluster:
        cluster.form(2)
        assert cluster.count() == 1
        assert cluster.at("alpha", "backup", "one.backup").code == 0
        cluster.create("charlie")
        report = recover(cluster, "one.backup", at="charlie")
        assert report["dropped"] == 0 and "fences nobody" in report["details"]
        assert cluster.state("charlie")["id"] != cluster.state("alpha")["id"]
        assert [cluster.count(name) for name in cluster.names] == [2, 3, 2]


def test_machines_that_were_all_reverted_to_snapshots_recover():
    """The snapshots are from different moments, and are restored as copies of the files."""
    with Counters() as cluster:
        cluster.form()
        for name in cluster.names:
            cluster.count()
            cluster.pause(name)
            shutil.copytree(cluster.dir / name, cluster.dir / f"{name}.snapshot", ignore=sockets)
            cluster.resume(name)
        assert cluster.at("alpha", "backup", "three.backup").code == 0
        cluster.count()
        for name in cluster.names:
            cluster.kill(name)
            shutil.rmtree(cluster.dir / name)
            (cluster.dir / f"{name}.snapshot").rename(cluster.dir / name)
        for name in cluster.names:
            cluster.begin(name)
        recover(cluster, "three.backup")
        assert cluster.count() == 4
        for name in "bravo", "charlie":
            wait_fenced(cluster, name)


def sockets(directory, names):
    return [name for name in names if (env.ROOT / directory / name).is_socket()]


# ---- a service in C with migrations ----


class Purses(Cluster):
    """The machine runs support/purse.c."""

    def __init__(self):
        super().__init__(1)

    def deploy(self, version, **variables):
        if self.running():
            assert self.end("alpha") == 0
        variables |= {"VERSION": str(version), "ZMQNET_DATA": "alpha", "ZMQNET_NAME": "alpha"}
        program = build.program("purse.c", libraries=("-lzmqnet-http",))
        self.adopt("alpha", self.spawn(program, extra_env=variables))

    def balance(self):
        assert self.at("alpha", "wait", "--log", "-t", "50s").code == 0
        return self.at("alpha", "query", "balance", "-t", "40s").out.strip()

    def upgrade(self):
        """Returns the backup from before the upgrade, which has 20 euros."""
        self.deploy(1)
        self.balance()
        self.append("1 deposit 20")
        self.deploy(2)
        self.balance()
        self.append("2 deposit 5")
        [backup] = (self.dir / "alpha/upgrades").iterdir()
        return backup


def test_a_recovery_rehearses_the_migrations():
    with Purses() as cluster:
        backup = cluster.upgrade()
        cluster.deploy(2, FAULT="fail")
        assert cluster.balance() == "2005 ct"
        assert "migration 2 has failed" in cluster.fails("recover", backup)
        assert cluster.balance() == "2005 ct" and not cluster.set_aside("alpha")
        (cluster.dir / "fixed").touch()
        cluster.operate("recover", backup)
        assert cluster.balance() == "2000 ct"


def test_the_timeout_of_a_recovery_ends_a_rehearsal_that_hangs():
    with Purses() as cluster, (cluster.dir / "gate").open("w") as gate:
        backup = cluster.upgrade()
        fcntl.flock(gate, fcntl.LOCK_EX)
        cluster.deploy(2, FAULT="hold")
        before = cluster.balance()
        wait_until(
            lambda: "still running" in cluster.fails("recover", backup, "-t", "2s"),
            60,
            "a rehearsal has outlasted its recovery",
        )
        assert cluster.balance() == before and not cluster.set_aside("alpha")


@pytest.mark.parametrize("way", ["STAYS", "KEEPS_RUNNING"])
def test_the_previous_release_can_stay_to_undo_the_upgrade(way):
    with Purses() as cluster:
        backup = cluster.upgrade()
        cluster.deploy(1, **{way: "1"})
        wait_until(
            lambda: "no_release" in cluster.at("alpha", "status", "--json").out, 60, "a report"
        )
        cluster.operate("recover", backup)
        assert cluster.balance() == "20 EUR"
