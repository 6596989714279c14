# SPDX-License-Identifier: MIT
"""Machines create a cluster, join it with a token, and leave it."""

import shutil
import socket

import pytest

from support import env
from support.cluster import Cluster
from support.log import Log
from support.proc import zmqnet
from support.wait import wait_until

pytestmark = pytest.mark.limit(90)


@pytest.mark.quick
def test_three_machines_join_without_a_restart_and_outlast_the_loss_of_one():
    with Cluster() as cluster:
        cluster.create("alpha")
        cluster.append("one")
        cluster.add("bravo")
        cluster.add("charlie", by="bravo")
        cluster.wait_members(*cluster.names)
        cluster.kill("alpha")
        cluster.append("two", at="charlie")
        for name in "bravo", "charlie":
            cluster.wait_applied("two", name)
            assert cluster.texts(name) == ["one", "two"]


def test_a_broadcast_reaches_each_machine():
    with Cluster() as cluster:
        cluster.form()
        done = cluster.at("bravo", "send", "--json", "-t", "20s", "hello")
        assert done.code == 0, done
        for name in cluster.names:
            cluster.wait_delivered(name, "hello")


def test_the_default_name_is_the_host_name():
    with Cluster(1) as cluster:
        cluster.begin("alpha", "--create")
        assert list(cluster.roles("alpha")) == [socket.gethostname().split(".")[0]]


def test_a_directory_without_a_cluster_needs_create_or_a_token():
    with Cluster(1) as cluster:
        assert "Add --create" in cluster.refusal("alpha", "-n", "alpha")
        assert not (cluster.dir / "alpha").exists()


def test_a_restart_needs_no_option_and_ignores_the_token():
    with Cluster() as cluster:
        cluster.form()
        cluster.append("one")
        for name in cluster.names:
            cluster.kill(name)
        cluster.begin("alpha")
        cluster.begin("bravo", token=cluster.tokens[0])
        cluster.begin("charlie", token=cluster.tokens[0])
        cluster.append("two")
        cluster.wait_applied("two", *cluster.names)
        assert not any(map(cluster.set_aside, cluster.names))


def test_a_copy_of_the_first_machine_does_not_ignore_its_token():
    with Cluster(2) as cluster:
        cluster.create("alpha")
        assert cluster.end("alpha") == 0
        shutil.copytree(cluster.dir / "alpha", cluster.dir / "bravo")
        cluster.begin("alpha")
        cluster.launch("bravo", "-n", "bravo", token=cluster.invite())
        cluster.wait_members("alpha", "bravo")
        assert cluster.public_key("alpha") != cluster.public_key("bravo")


def test_a_join_logs_no_alarm_about_keys():
    with Cluster() as cluster:
        cluster.form(2)
        cluster.create("charlie")
        cluster.operate("join", cluster.invite(), at="charlie")
        for proc in cluster.procs.values():
            assert not proc.err.matching(" warn .*(key does not match|wrong_key)")


def test_the_health_report_says_why_a_join_does_not_succeed():
    with Cluster(2) as cluster:
        cluster.create("alpha")
        token = cluster.invite()
        cluster.kill("alpha")
        cluster.launch("bravo", "-n", "bravo", token=token)
        cluster.reports(
            "changing", remedy=cluster.listen("alpha"), source=cluster.health_at("bravo")
        )
        cluster.begin("alpha")
        cluster.wait_members("alpha", "bravo")


def test_a_used_token_admits_no_second_machine():
    with Cluster() as cluster:
        cluster.form(2)
        error = cluster.refusal("charlie", "-n", "charlie", token=cluster.tokens[0])
        assert "has already been used" in error
        assert list(cluster.roles("alpha")) == ["alpha", "bravo"]


def test_only_one_of_several_machines_gets_in_with_the_same_token():
    with Cluster(5) as cluster:
        cluster.create("alpha")
        token = cluster.invite()
        joiners = [cluster.launch(name, "-n", name, token=token) for name in cluster.names[1:]]
        wait_until(lambda: sum(proc.code is None for proc in joiners) == 1, 60, "three are refused")
        cluster.wait_members(*cluster.running())


def test_a_mistyped_token_is_refused_before_anything_is_stored():
    with Cluster(2) as cluster:
        cluster.create("alpha")
        token = cluster.invite()
        for wrong in token[:-5], token[:20] + token[21:], "nonsense":
            assert "mistyped" in cluster.refusal("bravo", token=wrong)
            assert not (cluster.dir / "bravo").exists()


def test_a_token_of_another_cluster_is_refused_and_creates_no_cluster():
    with Cluster(2) as cluster:
        cluster.create("alpha")
        token = cluster.invite()
        cluster.kill("alpha")
        (cluster.dir / "alpha").rename(cluster.dir / "previous")
        cluster.create("alpha")
        assert "belongs to another cluster" in cluster.refusal("bravo", "-n", "bravo", token=token)
        assert "belongs to no cluster" in cluster.refusal("bravo")
        cluster.add("bravo")


def test_a_name_that_is_taken_does_not_use_up_the_token():
    with Cluster(2) as cluster:
        cluster.create("alpha")
        token = cluster.invite()
        assert "the name alpha is taken" in cluster.refusal("bravo", "-n", "alpha", token=token)
        cluster.begin("bravo", "-n", "bravo", token=token)
        cluster.wait_members("alpha", "bravo")
        assert not cluster.set_aside("bravo")


def test_a_repeated_join_deletes_no_file_of_the_user():
    with Cluster(2) as cluster:
        cluster.create("alpha")
        token = cluster.invite()
        (cluster.dir / "bravo/log").mkdir(parents=True)
        (cluster.dir / "bravo/log/notes.txt").write_text("mine")
        assert "is taken" in cluster.refusal("bravo", "-n", "alpha", token=token)
        cluster.begin("bravo", "-n", "bravo", token=token)
        cluster.wait_members("alpha", "bravo")
        assert [file.read_text() for file in cluster.dir.glob("bravo/*/notes.txt")] == ["mine"]


def test_a_join_leaves_data_of_an_earlier_format_alone():
    with Cluster(2) as cluster:
        cluster.create("alpha")
        token = cluster.invite()
        (cluster.dir / "bravo/log").mkdir(parents=True)
        (cluster.dir / "bravo/log/log-1").write_text("entries")
        for _ in range(2):
            assert "earlier storage format" in cluster.refusal("bravo", "-n", "bravo", token=token)
        assert [path.name for path in (cluster.dir / "bravo").rglob("*")] == ["log", "log-1"]


@pytest.mark.parametrize("role", ["observer", "witness", "none"])
def test_an_invitation_may_name_a_role(role):
    with Cluster() as cluster:
        cluster.form(2)
        cluster.add("charlie", "--role", role)
        assert cluster.roles("charlie")["charlie"] == role
        cluster.append("one", at="charlie")
        cluster.operate("remove", "charlie")


def test_two_machines_report_that_there_is_no_failover():
    with Cluster() as cluster:
        cluster.form(2)
        cluster.reports("no_failover", remedy="add a third machine", needs_person=False)
        cluster.add("charlie")
        wait_until(lambda: not cluster.health()["problems"], 30, "the cluster is healthy")


def test_a_running_machine_sets_its_data_aside_only_on_request():
    with Cluster(2) as cluster:
        cluster.create("alpha")
        cluster.create("bravo")
        cluster.append("of alpha")
        cluster.append("of bravo", at="bravo")
        token = cluster.invite()
        assert "already has data" in cluster.fails("join", token, at="bravo")
        cluster.append("still of bravo", at="bravo")
        assert not cluster.set_aside("bravo")

        cluster.operate("join", token, "--set-aside", at="bravo")
        cluster.wait_applied("of alpha", "bravo")
        [previous] = cluster.set_aside("bravo")
        assert any(b"still of bravo" in file.read_bytes() for file in previous.glob("wal-*"))


def test_a_failed_join_leaves_a_running_machine_as_it_was():
    with Cluster(2) as cluster:
        cluster.create("alpha")
        cluster.create("bravo")
        cluster.append("one", at="bravo")
        token = cluster.invite()
        cluster.kill("alpha")
        error = cluster.fails("join", token, "--set-aside", "-t", "2s", at="bravo")
        assert "no machine of the cluster answers" in error
        cluster.append("two", at="bravo")
        cluster.wait_applied("two", "bravo")
        assert cluster.texts("bravo") == ["one", "two"] and not cluster.set_aside("bravo")


def test_the_logs_of_another_cluster_are_set_aside_only_after_the_join_has_committed():
    """Here the machine has lost its file and the copy."""
    with Cluster() as cluster:
        cluster.form()
        cluster.append("one")
        cluster.kill("charlie")
        for file in (cluster.dir / "charlie").glob("cluster*.json"):
            file.unlink()
        token = cluster.invite()
        assert "has other members" in cluster.refusal("charlie", "-n", "charlie", token=token)
        assert "is taken" in cluster.refusal("charlie", "-n", "charlie", "--set-aside", token=token)
        assert not cluster.set_aside("charlie")

        cluster.operate("remove", "charlie")
        cluster.begin("charlie", "-n", "charlie", "--set-aside", token=token)
        cluster.wait_applied("one", "charlie")
        [previous] = cluster.set_aside("charlie")
        assert any(b"alpha" in file.read_bytes() for file in previous.glob("wal-*"))
        assert not (cluster.dir / "charlie/joining").exists()


def test_the_data_directory_of_a_peers_file_is_refused():
    with Log(1) as log:
        log.begin("alpha")
        log.finish()
        refused = zmqnet("serve", "--create", "--data", log.dir / "alpha")
        assert refused.code != 0 and "a replica of a peers file" in refused.err, refused
        assert not (log.dir / "alpha/cluster.json").exists()


def test_a_member_of_a_larger_cluster_must_leave_it_first():
    with Cluster() as cluster:
        cluster.form(2)
        cluster.create("charlie")
        token = cluster.invite(at="charlie")
        assert "Remove it" in cluster.fails("join", token, "--set-aside", at="bravo")
        cluster.operate("remove", "bravo")
        cluster.operate("join", token, at="bravo")
        cluster.wait_members("bravo", "charlie")


@pytest.mark.parametrize("leaving", ["alpha", "bravo"])
@pytest.mark.parametrize("caller", ["alpha", "bravo"])
def test_two_machines_shrink_to_one(leaving, caller):
    with Cluster(2) as cluster:
        cluster.form(2)
        [staying] = set(cluster.names) - {leaving}
        cluster.operate("remove", leaving, at=caller)
        cluster.reports("fenced", leaving, source=cluster.health_at(leaving))
        cluster.kill(leaving)
        cluster.append("one", at=staying)
        assert "the last member" in cluster.fails("remove", staying, at=staying)


def test_a_dead_machine_is_replaced_under_its_name():
    with Cluster() as cluster:
        cluster.form()
        cluster.append("one")
        cluster.kill("charlie")
        cluster.operate("remove", "charlie")
        (cluster.dir / "charlie").rename(cluster.dir / "previous")
        cluster.add("charlie")
        cluster.wait_members(*cluster.names)
        cluster.kill("alpha")
        cluster.append("two", at="charlie")
        cluster.wait_applied("two", "charlie")
        assert cluster.texts("charlie") == ["one", "two"]


def test_a_removal_that_leaves_no_majority_is_refused_and_names_the_way_out():
    with Cluster() as cluster:
        cluster.form()
        cluster.kill("charlie")
        wait_until(
            lambda: "charlie. Start them. If they are lost for good, remove them first"
            in cluster.fails("remove", "bravo"),
            60,
            "only charlie is missing",
        )
        cluster.append("one")
        cluster.operate("remove", "charlie")
        cluster.kill("bravo")
        assert "`recover`" in cluster.fails("remove", "bravo")
        assert "no machine delta" in cluster.fails("remove", "delta")


def test_a_machine_that_was_removed_while_it_was_down_is_fenced_and_joins_again():
    with Cluster() as cluster:
        cluster.form()
        old_key = cluster.public_key("charlie")
        cluster.kill("charlie")
        cluster.operate("remove", "charlie")
        cluster.append("one")
        cluster.launch("charlie")
        wait_until(lambda: cluster.procs["charlie"].err.matching("cluster.fenced"), 20, "a fence")
        cluster.reports("machine_removed", "charlie", "token", True, cluster.health_at("charlie"))
        assert not cluster.procs["charlie"].out.matching("^ready")
        for args in ("send", "hello"), ("send", "--ordered", "hello"):
            assert cluster.at("charlie", *args, "-t", "1s").code != 0

        cluster.operate("join", cluster.invite(), at="charlie")
        cluster.wait_applied("one", "charlie")
        assert cluster.public_key("charlie") != old_key
        assert not cluster.deliveries("charlie") and "hello" not in cluster.texts("charlie")


def test_a_machine_whose_system_log_is_destroyed_repairs_it():
    with Cluster() as cluster:
        cluster.form()
        cluster.kill("charlie")
        for file in (cluster.dir / "charlie/cluster").rglob("*"):
            if file.is_file():
                file.write_bytes(b"\xa5" * file.stat().st_size)
        cluster.begin("charlie")
        cluster.operate("remove", "alpha", at="charlie")
        cluster.wait_members("bravo", "charlie")
        cluster.invite(at="charlie")


@pytest.mark.parametrize("damaged", ["cluster.json", "cluster.copy.json"])
def test_a_machine_repairs_its_file_from_the_copy(damaged):
    with Cluster(2) as cluster:
        cluster.form(2)
        cluster.kill("bravo")
        path = cluster.dir / "bravo" / damaged
        path.write_text(path.read_text().replace('"alpha"', '"alphb"', 1))
        cluster.begin("bravo")
        cluster.append("one", at="bravo")
        assert "alphb" not in path.read_text()


def test_a_running_machine_rewrites_its_deleted_key():
    """Regression: the machine was healthy, but could not return after its next restart."""
    with Cluster(2) as cluster:
        cluster.form(2)
        files = [cluster.dir / "bravo" / name for name in ("cluster.copy.json", "cluster.json")]
        for path in files:
            path.unlink()
        wait_until(lambda: all(path.exists() for path in files), 60, "the files are back")
        cluster.kill("bravo")
        cluster.begin("bravo")
        cluster.append("one", at="bravo")


def test_wait_follows_a_machine_that_joins_meanwhile():
    """Regression: `wait` kept the list from before the join, in which the machine was alone."""
    with Cluster(2) as cluster:
        cluster.create("alpha")
        token = cluster.invite()
        cluster.pause("alpha")
        cluster.launch("bravo", "-n", "bravo", token=token)
        wait = cluster.spawn(env.ZMQNET, "wait", "--log", "-t", "60s", "--data", "bravo")
        wait_until(lambda: wait.out.matching("bravo +1/1"), 30, "`wait` has the first list")
        cluster.resume("alpha")
        assert wait.wait(70) == 0
        assert wait.out.matching("bravo +2/2")
