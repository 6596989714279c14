# SPDX-License-Identifier: MIT
"""A refusal is prompt, and names the right cause. A call with the timeout LONG would outlast its
process, so its end proves that it has not waited."""

import shutil
import socket

import pytest
import zmq

from support import build, env
from support.cluster import Cluster
from support.share import Share
from support.wait import wait_until

pytestmark = pytest.mark.limit(120)

LONG = "-t", "90s"
NEVER_SENT, SECURITY = 6, 7
ALARMING = "unknown_key", "wrong_key", "no_right"


class Purses(Cluster):
    """The machines run support/purse.c."""

    def launch(self, name, *_, token=None):
        variables = {"NAME": name, "DATA": name, "LISTEN": self.listen(name)}
        variables |= {"JOIN": token} if token else {}
        variables = {f"ZMQNET_{key}": value for key, value in variables.items()} | {"VERSION": "1"}
        program = build.program("purse.c", libraries=("-lzmqnet-http",))
        self.adopt(name, self.spawn(program, extra_env=variables))

    def begin(self, name, *_, token=None):
        self.launch(name, token=token)
        wait_until(lambda: self.at(name, "wait", "--log").code == 0, 30, f"{name} is ready")


def as_client(cluster, *args):
    return cluster.run_at("alpha", env.ZMQNET, "-p", "web.json", *args, seconds=60)


def wait_fenced(cluster, name):
    cluster.reports("fenced", name, source=cluster.health_at(name))


def fence(cluster, name):
    cluster.operate("remove", name)
    wait_fenced(cluster, name)


def counters(cluster, name):
    return cluster.at(name, "status", "--json", "-n", name).json["counters"]


def be_fenced(cluster):
    cluster.operate("grant", "web", "web.json")
    fence(cluster, "bravo")


def be_set_up_again(cluster):
    cluster.operate("grant", "web", "web.json")
    cluster.kill("bravo")
    shutil.rmtree(cluster.dir / "bravo")
    cluster.create("bravo")


def be_joining(cluster):
    cluster.operate("grant", "web", "web.json")
    token = cluster.invite()
    cluster.kill("alpha")
    cluster.kill("bravo")
    cluster.kill("charlie")
    shutil.rmtree(cluster.dir / "bravo")
    cluster.launch("bravo", "-n", "bravo", token=token)
    cluster.health("bravo")


def miss_the_grant(cluster):
    cluster.kill("bravo")
    cluster.operate("grant", "web", "web.json")
    cluster.kill("alpha")
    cluster.kill("charlie")
    cluster.launch("bravo")
    cluster.health("bravo")


@pytest.mark.parametrize("fate", [be_fenced, be_set_up_again, be_joining, miss_the_grant])
def test_a_valid_client_waits_for_the_machines_that_know_it(fate):
    with Cluster() as cluster:
        cluster.form()
        fate(cluster)
        for name in "alpha", "charlie":
            if name in cluster.running():
                cluster.kill(name)
        done = as_client(cluster, "send", "--ordered", "-t", "1s", "one")
        assert done.code == NEVER_SENT, done


def test_a_watch_outlives_the_removal_of_its_machine_and_an_outage():
    with Purses(2) as cluster:
        cluster.form(2)
        cluster.operate("grant", "web", "web.json")
        shutil.copy(cluster.dir / "web.json", cluster.dir / "old.json")
        watch = cluster.spawn(env.ZMQNET, "-p", "web.json", "query", "--watch", "balance")
        wait_until(watch.out.all, 30, "the first answer")
        fence(cluster, "bravo")
        cluster.kill("alpha")
        late = cluster.spawn(env.ZMQNET, "-p", "old.json", "query", "--watch", "balance")
        done = cluster.run_at("", env.ZMQNET, "-p", "old.json", "query", "-t", "1s", "balance")
        assert done.code == NEVER_SENT, done
        cluster.begin("alpha")
        first = watch.out.all()[0]
        cluster.append("1 deposit 20")
        for proc in watch, late:
            wait_until(lambda proc=proc: set(proc.out.all()) - {first}, 30, "the watch continues")


def test_a_revoked_client_is_told_at_once_by_a_single_machine():
    with Cluster() as cluster:
        cluster.form()
        cluster.operate("grant", "web", "web.json")
        cluster.operate("revoke", "web")
        cluster.kill("alpha")
        cluster.kill("charlie")
        done = as_client(cluster, "send", "--ordered", *LONG, "one")
        assert done.code == SECURITY and "does not know the key" in done.err, done


def test_a_client_that_knows_only_a_fenced_machine_does_not_wait():
    with Cluster(2) as cluster:
        cluster.create("bravo")
        cluster.operate("grant", "web", "web.json", at="bravo")
        cluster.add("alpha", by="bravo")
        fence(cluster, "bravo")
        done = as_client(cluster, "send", "--ordered", *LONG, "one")
        assert done.code == NEVER_SENT and "removed" in done.err, done
        assert counters(cluster, "bravo")["unknown_key"] == 0


def test_a_stranger_is_logged_and_counted_also_by_a_fenced_machine():
    with Cluster(2) as cluster:
        cluster.form(2)
        fence(cluster, "bravo")
        for name in "alpha", "bravo":
            with zmq.Context() as context, context.socket(zmq.DEALER) as stranger:
                stranger.linger = 0
                stranger.curve_publickey, stranger.curve_secretkey = zmq.curve_keypair()
                stranger.curve_serverkey = cluster.public_key(name).encode()
                stranger.connect(f"tcp://{cluster.listen(name)}")
                log = cluster.procs[name].err
                wait_until(lambda log=log: log.matching("warn.*unknown_key"), 30, "a warning")
            assert counters(cluster, name)["unknown_key"] > 0


@pytest.mark.parametrize(
    "call",
    [
        ("send", "--ordered", "next"),
        ("query", "balance"),
        ("query", "--watch", "balance"),
        ("work",),
    ],
    ids=" ".join,
)
def test_a_call_at_a_fenced_machine_fails_at_once(call):
    with Purses(2) as cluster:
        cluster.form(2)
        fence(cluster, "bravo")
        done = cluster.at("bravo", *call, *LONG)
        assert done.code != 0 and "no longer belongs to its cluster" in done.err, done


def assert_no_alarm(cluster):
    for name in cluster.running():
        found = counters(cluster, name)
        assert {counter: found[counter] for counter in ALARMING} == dict.fromkeys(ALARMING, 0), name
        log = cluster.procs[name].err
        assert not log.matching("unknown_key|wrong_key|key that was used|its key does"), name


def test_changes_of_the_cluster_do_not_look_like_attacks():
    with Cluster(4) as cluster:
        cluster.form()
        assert_no_alarm(cluster)
        cluster.create("delta")
        cluster.operate("join", cluster.invite(), at="delta")
        cluster.wait_members(*cluster.names)
        assert_no_alarm(cluster)
        for name in cluster.names:
            cluster.operate("rotate", at=name)
        assert_no_alarm(cluster)
        fence(cluster, "delta")
        assert_no_alarm(cluster)
        cluster.operate("join", cluster.invite(), at="delta")
        cluster.wait_members(*cluster.names)
        assert_no_alarm(cluster)
        cluster.kill("bravo")
        cluster.kill("charlie")
        cluster.operate("recover")
        wait_fenced(cluster, "delta")
        cluster.launch("bravo")
        wait_fenced(cluster, "bravo")
        cluster.operate("join", cluster.invite(), at="bravo")
        cluster.wait_members("alpha", "bravo")
        assert_no_alarm(cluster)


def test_a_joiner_dials_no_machine_that_is_still_storing_its_key():
    def has_been_answered():
        """After an election, bravo may hang at a file of its log, and still store charlie's key."""
        assert not cluster.procs["bravo"].err.matching("unknown_key")
        is_waiting = "keeps trying" in str(cluster.health("charlie"))
        return is_waiting or "charlie" in cluster.roles("bravo")

    with Cluster() as cluster:
        disk = Share(cluster.dir, "bravo")
        cluster.environment |= disk.variables
        cluster.form(2)
        token = cluster.invite()
        version = cluster.state("alpha")["version"]
        wait_until(lambda: cluster.state("bravo")["version"] >= version, 30, "bravo has the token")
        disk.arm("rename")
        cluster.launch("charlie", "-n", "charlie", token=token)
        disk.wait_hung()
        wait_until(has_been_answered, 60, "charlie has an answer")
        disk.resume()
        cluster.wait_members(*cluster.names)
        assert_no_alarm(cluster)


def test_a_machine_that_has_joined_again_is_not_probed_with_its_old_key():
    with Cluster() as cluster:
        cluster.form()
        cluster.kill("bravo")
        cluster.kill("charlie")
        cluster.operate("recover")
        cluster.launch("bravo")
        wait_fenced(cluster, "bravo")
        cluster.operate("join", cluster.invite(), at="bravo")
        cluster.wait_members("alpha", "bravo")
        with socket.create_server(("127.0.0.1", cluster.port["charlie"])) as charlie:
            charlie.settimeout(60)
            charlie.accept()[0].close()
        cluster.invite()  # alpha serves this only after that round of probes
        assert_no_alarm(cluster)
