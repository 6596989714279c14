# SPDX-License-Identifier: MIT
"""What the health report and the metrics say about the functions of a service."""

import pytest

from support import machine
from support.chores import Chores
from support.wait import wait_until

pytestmark = pytest.mark.limit(120)


def codes(mesh):
    return [problem["code"] for problem in mesh.health()["problems"]]


def follow_remedy(mesh, problem):
    """Run the command with which the remedy ends, and wait until the problem is gone."""
    done = mesh.zmqnet(*problem["remedy"].rpartition(": zmqnet ")[2].split())
    assert done.code == 0, done
    wait_until(lambda: problem["code"] not in codes(mesh), 30, "the problem has ended")


def assert_allows_a_deploy(mesh, code):
    mesh.wait_complete()
    mesh.reload()
    wait_until(lambda: mesh.zmqnet("status", "-n", "alpha").code == 0, 30, "status -n succeeds")
    done = wait_until(lambda: (d := mesh.zmqnet("status")).code == 0 and d, 30, "status succeeds")
    assert f"[{code}" in done.out, done


def test_failing_work_is_reported_once_and_allows_a_deploy():
    with Chores() as mesh:
        mesh.run(*mesh.names)
        mesh.wait_complete()
        assert mesh.call("doomed").code == 0
        problem = mesh.reports("work_failing", "", "retried: 1 (task doomed)", needs_person=True)
        assert codes(mesh).count("work_failing") == 1
        assert mesh.health()["verdict"] == "degraded"
        assert_allows_a_deploy(mesh, "work_failing")

        mesh.kill("charlie")
        mesh.reports("machine_down", "charlie")
        assert mesh.zmqnet("status").code == 3

        mesh.run("charlie")
        mesh.wait_complete()
        mesh.fix()
        follow_remedy(mesh, problem)


def test_work_that_is_still_retried_needs_a_person_only_if_it_is_periodic():
    with Chores(1) as mesh:
        mesh.run("alpha")
        mesh.wait_complete()
        assert mesh.call("flaky").code == 0
        mesh.reports("work_failing", remedy="still retried: 1 (task flaky)", needs_person=False)
        mesh.run("alpha", sweep=1)
        mesh.reports("work_failing", remedy="periodic sweep", needs_person=True)
        mesh.fix()
        wait_until(lambda: codes(mesh) == [], 60, "the problem ends by itself")


def test_an_attempt_that_outlives_its_timeout_is_reported_at_its_machine():
    with Chores() as mesh:
        mesh.run(*mesh.names)
        mesh.wait_complete()
        assert mesh.call("hang").code == 0
        name = mesh.reports("task_overdue", remedy="(task hang)")["machine"]
        assert mesh.metrics(name)['work_overdue{log="chores",kind="task",call="hang"}'] == 1
        assert_allows_a_deploy(mesh, "task_overdue")
        mesh.fix()
        wait_until(lambda: "task_overdue" not in codes(mesh), 30, "the attempt has ended")


def test_a_pause_is_reported_once_work_is_due():
    with Chores(1) as mesh:
        mesh.run("alpha", zmqnet_paused=1)
        mesh.wait_complete()
        wait_until(lambda: codes(mesh) == [], 30, "the service is healthy")
        assert mesh.call("flaky").code == 0
        mesh.reports("work_paused", "alpha", "task flaky", needs_person=True)
        assert_allows_a_deploy(mesh, "work_paused")
        mesh.fix()
        mesh.run("alpha")
        wait_until(lambda: codes(mesh) == [], 60, "the work has run")


def test_work_for_another_release_leaves_the_service_healthy():
    with Chores(1) as mesh:
        mesh.run("alpha")
        mesh.wait_complete()
        assert mesh.call("unreadable").code == 0
        mesh.reports("work_waiting", remedy="(task unreadable)", needs_person=False)
        assert mesh.health()["verdict"] == "healthy"
        assert_allows_a_deploy(mesh, "work_waiting")


def test_a_sole_replica_that_once_ran_in_the_future_asks_for_a_reset():
    with Chores(1) as mesh:
        (mesh.dir / "clock").symlink_to(str(10 * 366 * 86400))
        preload = machine.preloaded()[1].partition("=")[2]
        mesh.run("alpha", ld_preload=preload, clock_file=mesh.dir / "clock")
        mesh.wait_complete()
        assert mesh.call("work").code == 0
        mesh.run("alpha")
        problem = mesh.reports("time_stopped", remedy="zmqnet reset-clock", needs_person=True)
        assert "10 years ahead" in problem["text"] and "backup" not in problem["remedy"]
        follow_remedy(mesh, problem)


def test_the_metrics_count_runs_and_stored_work():
    with Chores(1) as mesh:
        mesh.run("alpha", zmqnet_paused=1)
        mesh.wait_complete()
        for function in "work", "work", "refuse", "fail", "later", "flaky":
            mesh.call(function)

        def key(metric, kind, call):
            return f'{metric}{{log="chores",kind="{kind}",call="{call}"}}'

        due = key("work_due", "task", "flaky")
        metrics = wait_until(lambda: (m := mesh.metrics("alpha"))[due] and m, 30, "a backlog")
        assert metrics['paused{log="chores"}'] == 1
        assert metrics[key("calls_total", "command", "work")] == 2
        assert metrics[key("failures_total", "command", "work")] == 0
        assert metrics[key("refusals_total", "command", "refuse")] == 1
        assert metrics[key("failures_total", "command", "fail")] == 1
        assert metrics[key("calls_total", "task", "flaky")] == 0
        assert metrics[key("work_pending", "timer", "work")] == 1
        assert metrics[key("work_due", "timer", "work")] == 0
        assert key("work_pending", "command", "work") not in metrics
        assert key("calls_total", "timer", "work") not in metrics
