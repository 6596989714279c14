# SPDX-License-Identifier: MIT
"""Machines rotate their keys, and clients get and lose access."""

import json
import stat

import pytest

from support import env
from support.cluster import Cluster
from support.wait import wait_until

pytestmark = pytest.mark.limit(90)


def as_client(cluster, *args):
    return cluster.run_at("alpha", env.ZMQNET, "-p", "web.json", *args, seconds=60)


def wait_client_appends(cluster, text):
    def appends():
        return as_client(cluster, "send", "--ordered", "-t", "5s", text).code == 0

    wait_until(appends, 30, "the client appends")


def test_each_machine_rotates_its_key():
    with Cluster() as cluster:
        cluster.form()
        for name in cluster.names:
            old_key = cluster.public_key(name)
            cluster.operate("rotate", at=name)
            assert cluster.public_key(name) != old_key
            assert old_key in cluster.state(name)["retired"]
            cluster.append(name, at=name)
        cluster.wait_applied("charlie", *cluster.names)


def test_a_machine_that_has_missed_all_rotations_catches_up():
    with Cluster() as cluster:
        cluster.form()
        cluster.kill("charlie")
        for name in "alpha", "bravo", "alpha", "bravo":
            cluster.operate("rotate", at=name)
        cluster.append("one")
        cluster.begin("charlie")
        cluster.wait_applied("one", "charlie")


def test_a_client_follows_the_cluster_to_other_machines_and_keys():
    with Cluster() as cluster:
        cluster.create("alpha")
        cluster.operate("grant", "web", "web.json")
        path = cluster.dir / "web.json"
        assert stat.S_IMODE(path.stat().st_mode) == 0o600
        assert cluster.state("alpha")["secret_key"] not in path.read_text()

        cluster.add("bravo")
        cluster.add("charlie")
        cluster.operate("rotate")
        wait_client_appends(cluster, "one")
        assert len(json.loads(path.read_text())["replicas"]) == 3
        cluster.operate("remove", "alpha", at="bravo")
        cluster.kill("alpha")
        wait_client_appends(cluster, "two")


def test_a_grant_has_only_its_right_and_overwrites_nothing():
    with Cluster(1) as cluster:
        cluster.create("alpha")
        cluster.operate("grant", "web", "web.json", "--may", "status")
        assert cluster.at("alpha", "wait", "--log", "-t", "50s").code == 0
        assert as_client(cluster, "status").code == 0
        assert as_client(cluster, "send", "--ordered", "one").code != 0
        before = (cluster.dir / "web.json").read_text()
        assert "exists" in cluster.fails("grant", "other", "web.json")
        assert "is taken" in cluster.fails("grant", "web", "other.json")
        assert (cluster.dir / "web.json").read_text() == before
        assert not (cluster.dir / "other.json").exists()
        assert [client["name"] for client in cluster.file("alpha")["clients"]] == ["web"]


def test_a_revocation_fails_until_each_machine_has_stored_it():
    with Cluster() as cluster:
        cluster.form()
        cluster.operate("grant", "web", "web.json")
        wait_client_appends(cluster, "one")
        cluster.kill("charlie")
        wait_until(
            lambda: "may still accept the key: charlie" in cluster.fails("revoke", "web"),
            30,
            "only charlie is missing",
        )
        assert as_client(cluster, "send", "--ordered", "-t", "2s", "two").code != 0
        cluster.begin("charlie")
        cluster.operate("revoke", "web")
        for name in cluster.names:
            assert as_client(cluster, "send", "-n", name, "-t", "1s", "three").code != 0
            assert not cluster.deliveries(name) and "two" not in cluster.texts(name)


def test_a_stolen_key_is_retired_at_once_and_cancels_all_invitations():
    with Cluster(4) as cluster:
        cluster.form()
        token = cluster.invite(at="charlie")
        cluster.operate("remove", "charlie", "--stolen")
        cluster.wait_members("alpha", "bravo")
        cluster.reports("fenced", "charlie", source=cluster.health_at("charlie"))
        assert "was cancelled" in cluster.refusal("delta", "-n", "delta", token=token)
