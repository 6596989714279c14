# SPDX-License-Identifier: MIT
"""A machine that other machines can reach starts nothing until somebody creates, joins or
restores."""

import shutil

import pytest

from support import env
from support.cluster import Counters

pytestmark = pytest.mark.limit(120)


class Reachable(Counters):
    def listen(self, name):
        return f"0.0.0.0:{self.port[name]}"

    def begin_waiting(self, name):
        self.begin(name)
        self.reports("not_set_up", None, "cluster create", True, self.health_at(name))
        assert self.at(name, "send", "--ordered", "-t", "300ms", "next").code != 0

    def lose_disk(self, name):
        self.kill(name)
        shutil.rmtree(self.dir / name)


@pytest.mark.quick
def test_a_machine_waits_for_its_creation_and_waits_again_without_its_disk():
    with Reachable(1) as cluster:
        cluster.begin_waiting("alpha")
        assert "is not set up" in cluster.fails("invite")
        assert "is not set up" in cluster.fails("recover")
        cluster.kill("alpha")
        cluster.begin_waiting("alpha")
        for count in 1, 2:
            cluster.operate("create")
            assert cluster.count() == count
        cluster.kill("alpha")
        cluster.begin("alpha")
        assert cluster.count() == 3
        cluster.lose_disk("alpha")
        cluster.begin_waiting("alpha")


def test_a_request_before_the_first_start_is_used_once():
    with Reachable(1) as cluster:
        cluster.operate("create")
        cluster.begin("alpha")
        assert cluster.count() == 1
        assert not list((cluster.dir / "alpha").glob("*create*"))
        cluster.kill("alpha")
        shutil.rmtree(cluster.dir / "alpha/log")
        assert "will be created" not in cluster.operate("create").out
        cluster.begin("alpha")
        cluster.reports("data_lost", "alpha", source=cluster.health_at("alpha"))
        assert "has lost the data" in cluster.fails("create")


def test_a_creation_in_an_unreadable_directory_fails_and_can_be_repeated():
    with Reachable(1) as cluster:
        log = cluster.dir / "alpha/log/raft"
        log.parent.mkdir(parents=True)
        log.symlink_to("raft")  # a loop, which even root cannot open
        assert "cannot be read" in cluster.fails("create")
        log.unlink()
        cluster.operate("create")
        cluster.begin("alpha")
        assert cluster.count() == 1


def begin_with(cluster, **variables):
    variables = {f"ZMQNET_{key}": value for key, value in {"DATA": "alpha", **variables}.items()}
    cluster.adopt("alpha", cluster.spawn(env.BUILD / "service-counter", extra_env=variables))
    cluster.health()


@pytest.mark.parametrize("has_listened", [False, True])
def test_a_machine_that_is_meant_for_the_network_waits_even_if_it_does_not_listen(has_listened):
    with Reachable(1) as cluster:
        if has_listened:
            cluster.begin_waiting("alpha")
            cluster.kill("alpha")
        begin_with(cluster, **{} if has_listened else {"ADVERTISE": "192.0.2.1"})
        cluster.reports("not_set_up", None, "cluster create", True, cluster.health_at("alpha"))
        cluster.operate("create")
        assert cluster.count() == 1


def test_a_machine_that_may_only_join_refuses_a_creation():
    with Reachable(1) as cluster:
        begin_with(cluster, NAME="alpha", LISTEN=cluster.listen("alpha"), REPLACE="1")
        assert "the option `replace`" in cluster.fails("create")
        cluster.kill("alpha")
        cluster.begin_waiting("alpha")


def test_a_backup_sets_a_machine_up():
    with Reachable(1) as cluster:
        cluster.begin("alpha")
        cluster.operate("create")
        assert cluster.count() == 1
        assert cluster.at("alpha", "backup", "one.backup").code == 0
        cluster.lose_disk("alpha")
        cluster.begin_waiting("alpha")
        cluster.operate("recover", "one.backup")
        assert cluster.count() == 2


@pytest.mark.parametrize("restarts", [False, True])
def test_a_token_sets_a_machine_up_without_consent_to_set_data_aside(restarts):
    with Reachable(2) as cluster:
        cluster.begin("alpha")
        cluster.operate("create")
        assert cluster.count() == 1
        cluster.begin_waiting("bravo")
        if restarts:
            cluster.kill("bravo")
            cluster.begin("bravo", token=cluster.invite())
        else:
            cluster.operate("join", cluster.invite(), at="bravo")
        cluster.wait_members("alpha", "bravo")
        assert cluster.count("bravo") == 2
