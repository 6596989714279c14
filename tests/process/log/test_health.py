# SPDX-License-Identifier: MIT
"""The health report of running replicas. The tests of a subject, such as a full disk, check the problems of that
subject. tests/unit/log/admin/test_diagnosis.c has the rules that depend on time."""

import shutil
import signal
import socket

import pytest

from support import wire
from support.fake import FakeReplica
from support.log import Log, Tally, log_with
from support.mesh import Mesh
from support.wait import wait_until
from support.web import Web

pytestmark = pytest.mark.limit(120)


def codes(health):
    return [problem["code"] for problem in health["problems"]]


def healthy(mesh):
    return wait_until(
        lambda: (health := mesh.health())["verdict"] == "healthy" and health, 30, "all is well"
    )


@pytest.mark.quick
def test_the_verdict_follows_the_machines_that_fail():
    with Log() as log:
        log.reports("no_answer", needs_person=True)
        log.begin("alpha")
        log.reports("not_set_up", needs_person=True)
        log.begin("bravo", "charlie")
        health = healthy(log)
        assert (health["may_fail"], health["needs_person"], codes(health)) == (1, False, [])
        assert [member["name"] for member in health["members"]] == list(log.names)
        assert all(m["is_ready"] and m["role"] == "member" for m in health["members"])
        assert sum(member["is_leader"] for member in health["members"]) == 1

        log.kill("bravo")
        health = wait_until(
            lambda: codes(health := log.health()) == ["machine_down"] and health, 30, "one is down"
        )
        assert (health["verdict"], health["may_fail"]) == ("degraded", 0)
        assert health["summary"].startswith("Writes continue, but another failure may stop them.")
        assert [member["is_up"] for member in health["members"]] == [True, False, True]

        log.kill("charlie")
        log.reports("no_majority", needs_person=True)
        log.reports("machine_down", "charlie", "start charlie", needs_person=True)
        health = log.health()
        assert codes(health) == ["no_majority", "machine_down", "machine_down"]
        assert health["summary"].startswith("Writes have stopped")
        text = log.zmqnet("status").out
        assert text.startswith("health: unavailable\n  Writes have stopped"), text

        log.begin("bravo", "charlie")
        healthy(log)


def test_a_mesh_without_a_log_needs_a_majority_too():
    with Mesh() as mesh:
        assert healthy(mesh)["may_fail"] == 1
        mesh.kill("bravo")
        mesh.kill("charlie")
        mesh.reports("no_majority")


def test_two_machines_are_healthy_although_neither_may_fail():
    with Log(2) as log:
        log.begin(*log.names)
        assert healthy(log)["may_fail"] == 0


def test_a_replica_that_waits_for_an_operator_says_for_what():
    with Log() as log:
        log.begin(*log.names, args=["--replace"])
        log.reports("machine_blocked", "bravo", "the option `replace` is set", needs_person=True)
        log.reports("not_set_up", needs_person=True)
        for name in log.names:
            log.end(name)
        log.begin(*log.names)
        healthy(log)


def test_a_wait_that_has_ended_is_not_reported_later():
    """The replica is not ready for a second time, and for another reason."""
    with Log() as log:
        log.begin("alpha", "bravo")
        log.begin("charlie", args=["--replace"])
        log.reports("machine_blocked", "alpha", "charlie may only join")
        log.end("charlie")
        log.begin("charlie")
        healthy(log)
        log.kill("bravo")
        log.kill("charlie")
        wait_until(lambda: not log.health()["members"][0]["is_ready"], 30, "alpha is not ready")
        assert "machine_blocked" not in codes(log.health())


def test_a_replica_without_the_log_is_named():
    with log_with("one") as log:
        log.end("charlie")
        log.start("charlie")
        log.reports("log_not_open", "charlie", "--data DIR", needs_person=True)


def test_calls_continue_while_one_replica_lacks_their_log():
    paris = "--log-name", "paris", "-t", "30s"
    with Tally() as log:
        log.run(*log.names, log="users", second_log="paris", queries=1)
        log.wait_complete()
        log.end("alpha")
        log.run("alpha", log="users", queries=1)
        log.reports("log_not_open", "alpha")
        watches = [
            log.spawn_zmqnet("query", "--watch", "--json", *paris, "count") for _ in range(12)
        ]
        for watch in watches:
            wait_until(lambda w=watch: w.out.all() or w.code is not None, 60, "the first answer")
        for _ in range(12):
            done = log.zmqnet("send", "--ordered", *paris, "one", seconds=60)
            assert done.code == 0, done
        for watch in watches:
            wait_until(lambda w=watch: len(w.out.all()) > 1 or w.code is not None, 60, "a change")
            assert watch.code is None, watch
        log.kill("charlie")
        rome = "--log-name", "rome", "-t", "1h", "one"
        calls = [("send", "--ordered"), ("query",)] * 10
        for mistyped in [log.spawn_zmqnet(*call, *rome) for call in calls]:
            assert mistyped.wait(30) == 2, mistyped.err.text()


def test_a_sole_member_that_cannot_apply_serves_nobody():
    with Tally(1) as log:
        log.run("alpha", full=1)
        log.wait_complete()
        assert log.append("grow", "-t", "1s").code != 0
        log.reports("not_serving", needs_person=True)
        assert codes(log.health()) == ["not_serving", "cannot_apply"]


@pytest.mark.parametrize("keyed", [False, True])
def test_a_replica_serves_the_report_and_its_metrics(keyed):
    """The replica asks the other replicas, with its own key."""
    with Log(keyed=keyed) as log:
        web, token = Web(log), "0123456789abcdef"
        (log.dir / "token").touch(0o600)
        (log.dir / "token").write_text(token)
        address = f"localhost:{web.port['alpha']}"
        log.begin("alpha", args=["--http", address, "--http-token", log.dir / "token"])
        log.begin("bravo", "charlie")

        def get(path):
            return web.get("alpha", path, Authorization=f"Bearer {token}")

        assert web.get("alpha", "/health").code == 401
        wait_until(lambda: get("/health").json == {"v": 1, **healthy(log)}, 30, "the same report")
        log.kill("bravo")
        log.kill("charlie")
        expected = {
            'zmqnet_health{verdict="healthy"} 0',
            'zmqnet_health{verdict="unavailable"} 1',
            "zmqnet_health_needs_person 1",
            "zmqnet_health_may_fail 0",
            'zmqnet_health_problems{code="no_majority"} 1',
            'zmqnet_health_problems{code="machine_down"} 2',
        }
        wait_until(lambda: expected <= set(get("/metrics").text.splitlines()), 30, "the metrics")


def test_a_removed_replica_reports_its_removal():
    """Nobody else asks it, because it is not in the peers file."""
    with Log() as log:
        web = Web(log)
        log.begin("alpha", "bravo")
        log.begin("charlie", args=["--http", f"localhost:{web.port['charlie']}"])
        log.wait_complete()
        log.kill("alpha")
        log.kill("bravo")
        log.keep("alpha", "bravo")
        log.procs["charlie"].signal(signal.SIGHUP)
        log.reports("machine_removed", "charlie", source=lambda: web.get("charlie", "/health").json)


def test_states_that_pass_too_quickly_to_be_held():
    """Scripted replicas report them. The simulator reaches these states with real replicas."""
    peers = [{"name": name, "state": 2} for name in ("alpha", "bravo")]
    members = [{"name": peer["name"], "role": 1} for peer in peers]
    sound = {"leader": "alpha", "term": 1, "ready": True, "members": members}
    with (
        Mesh(2, run=0) as mesh,
        FakeReplica(mesh, "alpha") as alpha,
        FakeReplica(mesh, "bravo") as bravo,
    ):

        def script(of_alpha, of_bravo):
            for fake, fields in (alpha, of_alpha), (bravo, of_bravo):
                fake.status = wire.proto().StatusView(
                    name=fake.name, peers=peers, logs=[sound | fields]
                )

        leaderless = {"leader": "", "ready": False}
        script(leaderless, leaderless)
        mesh.reports("no_leader", needs_person=False)
        script({}, leaderless)
        mesh.reports("cut_off", "bravo", needs_person=False)
        script({}, {"ready": False})
        mesh.reports("catching_up", "bravo", needs_person=False)
        script({"lagging": "bravo"}, {})
        mesh.reports("lagging", "bravo", needs_person=True)


def test_the_service_manager_hears_of_a_conflict_and_of_its_end():
    with Log() as log, socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        for generation in "old", "new":
            log.begin(*log.names)
            log.wait_complete()
            for name in log.names:
                log.end(name)
            if generation == "old":
                for name in log.names:
                    (log.dir / name).rename(log.dir / f"{name}.old")
        shutil.rmtree(log.dir / "charlie")
        (log.dir / "charlie.old").rename(log.dir / "charlie")
        log.begin("alpha", "bravo")

        manager.bind(str(log.dir / "notify"))
        manager.settimeout(120)
        log.environment["NOTIFY_SOCKET"] = str(log.dir / "notify")
        log.spawn_replicas("charlie")
        while not manager.recv(1024).startswith(b"READY=1\nSTATUS=this machine refuses requests"):
            pass
        log.end("alpha")
        log.end("bravo")
        assert manager.recv(1024) == b"STATUS="
        log.wait_ready("charlie")
