# SPDX-License-Identifier: MIT
"""Machines find each other again after their addresses have changed."""

import pytest

from support import ports
from support.cluster import Cluster, NetnsCluster
from support.netns import NETWORK

pytestmark = pytest.mark.limit(120)


def test_a_machine_with_another_port_rejoins_even_if_the_majority_needs_it():
    with Cluster(2) as cluster:
        cluster.form(2)
        cluster.kill("bravo")
        [cluster.port["bravo"]] = ports.take(1)
        cluster.begin("bravo")
        cluster.append("one")


def test_meet_names_the_address_at_which_nobody_answers():
    with Cluster() as cluster:
        cluster.form(2)
        cluster.create("charlie")
        assert cluster.listen("charlie") in cluster.fails("meet", cluster.listen("charlie"))
        cluster.append("one")


@pytest.mark.needs("IPv6")
def test_a_machine_on_ipv4_cannot_join_a_cluster_on_ipv6():
    with Cluster(2) as cluster:
        host = {"alpha": "[::1]", "bravo": "0.0.0.0"}
        cluster.listen = lambda name: f"{host[name]}:{cluster.port[name]}"
        cluster.create("alpha")
        token = cluster.invite()
        assert "listens only on IPv4" in cluster.refusal("bravo", "-n", "bravo", token=token)
        host["bravo"] = "[::]"
        cluster.begin("bravo", "-n", "bravo", token=token)
        cluster.wait_members("alpha", "bravo")


@pytest.mark.needs("network namespaces")
def test_a_running_machine_whose_address_changes_rejoins():
    with NetnsCluster() as cluster:
        cluster.form()
        cluster.move("charlie", f"{NETWORK}.13")
        cluster.append("one")
        cluster.wait_applied("one", "charlie")
        cluster.kill("alpha")
        cluster.append("two", at="bravo")


@pytest.mark.needs("network namespaces")
@pytest.mark.parametrize("restarts", [False, True])
def test_one_meet_repairs_a_cluster_whose_addresses_have_all_changed(restarts):
    with NetnsCluster() as cluster:
        cluster.form()
        for n, name in enumerate(cluster.names, 1):
            if restarts:
                cluster.kill(name)
            cluster.move(name, f"198.18.1.{n}")
        for name in cluster.names if restarts else ():
            cluster.begin(name)
        cluster.operate("meet", cluster.address["bravo"], cluster.address["charlie"])
        cluster.append("one")
        cluster.wait_applied("one", *cluster.names)
        cluster.kill("alpha")
        cluster.append("two", at="bravo")
