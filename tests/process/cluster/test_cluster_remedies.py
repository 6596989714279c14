# SPDX-License-Identifier: MIT
"""The remedies of the health report fit a managed cluster, and work as they are written."""

import shutil

import pytest

from support.cluster import Cluster
from support.wait import wait_until

pytestmark = pytest.mark.limit(240)


def wait_healthy(cluster, at):
    wait_until(lambda: cluster.health(at)["verdict"] == "healthy", 60, "the cluster is healthy")


def test_a_machine_that_returns_empty_is_removed_and_joins_again():
    with Cluster() as cluster:
        cluster.form()
        cluster.append("first")
        cluster.kill("alpha")
        shutil.rmtree(cluster.dir / "alpha")
        cluster.create("alpha")
        problem = cluster.reports(
            "machine_down", "alpha", "another key", True, source=cluster.health_at("bravo")
        )
        assert "peers file" not in problem["remedy"]
        assert "cluster remove" in problem["remedy"]
        health = wait_until(
            lambda: (health := cluster.health("bravo"))["verdict"] == "degraded" and health,
            60,
            "writes work",
        )
        down = {p["machine"]: p for p in health["problems"] if p["code"] == "machine_down"}
        assert down["alpha"]["action"] == "replace"
        cluster.operate("remove", "alpha", at="bravo")
        cluster.operate("join", cluster.invite(at="bravo"), at="alpha")
        wait_healthy(cluster, "bravo")
        cluster.wait_applied("first", "alpha")


def test_a_recovery_ends_the_wait_for_the_only_member_with_the_latest_data():
    with Cluster() as cluster:
        cluster.form(2)
        cluster.add("charlie", "--role", "witness")
        wait_until(lambda: cluster.health()["may_fail"] == 1, 60, "the witness votes")
        wait_until(lambda: cluster.at("charlie", "wait", "--log").code == 0, 60, "it has joined")
        cluster.append("first")
        cluster.wait_applied("first", "bravo")
        cluster.kill("bravo")
        cluster.append("second")
        cluster.kill("alpha")
        cluster.launch("bravo")
        problem = cluster.reports(
            "latest_data_missing",
            remedy="zmqnet cluster recover",
            source=cluster.health_at("bravo"),
        )
        assert (problem["action"], problem["fallback"]) == ("fix_causes", "recover")
        cluster.operate("recover", at="bravo")
        cluster.append("third", at="bravo")
        wait_healthy(cluster, "bravo")


def test_a_wait_for_the_log_of_a_fenced_machine_ends_at_once():
    with Cluster() as cluster:
        cluster.form()
        cluster.operate("remove", "charlie")
        cluster.reports("fenced", "charlie", source=cluster.health_at("charlie"))
        done = cluster.at("charlie", "wait", "--log", "-t", "1h")
        assert done.code == 4 and "charlie has been removed" in done.err, done


def test_a_system_log_that_has_lost_its_majority_is_named_and_recovered():
    with Cluster() as cluster:
        cluster.form(2)
        cluster.append("first")
        cluster.end("alpha")
        for path in (cluster.dir / "alpha/cluster").iterdir():
            if path.is_file():
                path.write_bytes(b"U" * min(path.stat().st_size, 20000))
        cluster.begin("alpha")
        problem = cluster.reports("change_blocked", "alpha", "system log was damaged")
        assert problem["action"] == "recover"
        cluster.operate("recover", at=problem["machine"])
        cluster.reports("fenced", "bravo", source=cluster.health_at("bravo"))
        cluster.operate("join", "--set-aside", cluster.invite(), at="bravo")
        wait_healthy(cluster, "bravo")
        cluster.append("second")
        cluster.operate("grant", "door", "door.json")
