# SPDX-License-Identifier: MIT
"""A copy of a machine's directory runs at another port, beside its original."""

import shutil

import pytest

from support import ports, python
from support.cluster import Cluster
from support.wait import wait_until

pytestmark = pytest.mark.limit(120)

# Unlike the command and a service, a Replica keeps running during a clash of names.
PROGRAM = """
import os, signal, sys, threading, zmqnet

class Nothing:
    def apply(self, entry): pass
    def save(self): return "."
    def load(self, file): pass

signal.signal(signal.SIGTERM, lambda *_: sys.exit())
directory, listen, name, token = sys.argv[1:]
ended = threading.Event()
while True:
    with zmqnet.Replica(
        zmqnet.Cluster(directory), name or None, listen=listen, state=Nothing(),
        create=not token, join=token or None, on_end=lambda _: ended.set(),
    ):
        print("ready ", flush=True)
        ended.wait()
    ended.clear()
"""


class Replicas(Cluster):
    def launch(self, name, *args, token=None):
        given_name = name if "-n" in args else ""
        argv = name, self.listen(name), given_name, token or ""
        self.adopt(name, python.start(self, PROGRAM, *argv))
        return self.procs[name]


def make_clone(cluster, name):
    cluster.pause(name)
    shutil.copytree(
        cluster.dir / name, cluster.dir / "clone", ignore=shutil.ignore_patterns("*.sock")
    )
    cluster.resume(name)
    [cluster.port["clone"]] = ports.take(1)


def stored(cluster, name):
    return cluster.state(name)["state"]


def wait_rejected(cluster, *names):
    epoch = cluster.state("clone")["epochs"][1]
    for name in names:
        wait_until(
            lambda name=name: stored(cluster, name).get("rejected_epochs") == [epoch],
            30,
            f"{name} rejects the clone's epoch",
        )


def recover_clone_in_isolation(cluster):
    """Afterwards no machine runs."""
    cluster.form()
    cluster.append("before")
    assert cluster.at("alpha", "backup", "old.backup").code == 0
    make_clone(cluster, "charlie")
    for name in cluster.names:
        cluster.kill(name)
    cluster.begin("clone")
    cluster.operate("recover", "old.backup", at="clone")
    cluster.kill("clone")


@python.unsanitized
def test_neither_a_clone_nor_its_original_recovers_or_redirects_the_cluster():
    with Replicas() as cluster:
        cluster.form()
        assert cluster.at("alpha", "backup", "old.backup").code == 0
        make_clone(cluster, "charlie")
        cluster.wait_members(*cluster.names)
        key = cluster.public_key("charlie")
        cluster.begin("clone")
        for name in "clone", "charlie":
            error = cluster.fails("recover", "old.backup", at=name)
            assert "another process runs as charlie" in error and "empty directory" in error
        assert "may be a clone" in cluster.fails("rotate", at="clone")
        assert "may be a clone" in cluster.fails("remove", "bravo", at="clone")
        cluster.append("after")
        assert cluster.public_key("charlie") == key
        assert stored(cluster, "alpha")["addresses"]["charlie"] == cluster.listen("charlie")


def test_a_machine_that_has_moved_recovers_although_its_links_are_stale():
    with Cluster() as cluster:
        cluster.form()
        assert cluster.at("alpha", "backup", "old.backup").code == 0
        make_clone(cluster, "charlie")
        cluster.pause("charlie")  # like a dead host, it closes no connection
        cluster.begin("clone")
        cluster.operate("recover", "old.backup", at="clone")
        for name in "alpha", "bravo":
            wait_until(
                lambda name=name: stored(cluster, name)["standing"] == "superseded",
                30,
                f"{name} is fenced",
            )
        cluster.kill("charlie")


def test_both_sides_report_a_clone_that_has_recovered_until_it_is_stopped():
    with Cluster() as cluster:
        recover_clone_in_isolation(cluster)
        for name in cluster.names:
            cluster.launch(name)
        cluster.wait_members(*cluster.names)
        cluster.begin("clone")
        cluster.reports("split_cluster", remedy=f"clone of charlie at {cluster.listen('clone')}")
        cluster.reports("split_cluster", source=cluster.health_at("clone"))
        assert cluster.procs["alpha"].err.matching("cluster.clone")
        cluster.append("after")
        cluster.kill("clone")
        wait_until(lambda: not cluster.health()["problems"], 60, "the cluster is healthy")


def test_a_rejection_reaches_an_absent_machine_and_outlasts_the_original():
    with Cluster() as cluster:
        recover_clone_in_isolation(cluster)
        for name in "alpha", "charlie":
            cluster.launch(name)
        cluster.health()  # waits until alpha answers
        cluster.append("without bravo")
        cluster.begin("clone")
        wait_rejected(cluster, "alpha")
        cluster.operate("recover", "old.backup", at="clone")  # a descendant of the rejected epoch
        cluster.kill("clone")
        cluster.launch("bravo")
        wait_rejected(cluster, "bravo")

        for name in cluster.names:
            cluster.kill(name)
        cluster.launch("bravo")
        cluster.begin("clone")
        wait_until(
            lambda: cluster.procs["bravo"].err.matching("cluster.clone"), 60, "bravo sees the clone"
        )
        cluster.launch("alpha")
        cluster.health()  # waits until alpha answers
        cluster.append("without charlie")
