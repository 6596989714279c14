# SPDX-License-Identifier: MIT
"""Timers, tasks and several services in Node.js, across restarts. work.test.mjs has the other tests."""

import os

import pytest

from support import nodejs
from support.mesh import Mesh
from support.wait import wait_until

pytestmark = nodejs.unsanitized


@pytest.mark.slow
@pytest.mark.limit(180)
def test_only_work_that_kills_its_process_is_suspended():
    with Mesh(1, run=0) as mesh:
        codes = (nodejs.start(mesh, "deadly_work.mjs").wait(60) for _ in range(11))
        assert next(code for code in codes if code != 7) == 0


@pytest.mark.slow
@pytest.mark.limit(180)
def test_work_that_freezes_the_event_loop_kills_its_process_but_a_slow_command_does_not():
    with Mesh(1, run=0) as mesh:
        os.mkfifo(mesh.dir / "fifo")
        *frozen, slow = [
            nodejs.start(mesh, "blocking_work.mjs", name) for name in ("frozen", "read", "wait")
        ]
        assert all(
            proc.wait(90) == -9 and proc.err.matching("the event loop is still blocked")
            for proc in frozen
        )
        assert slow.wait(90) == 0


@pytest.mark.slow
@pytest.mark.limit(180)
@pytest.mark.needs("containers")
def test_frozen_work_also_ends_the_first_process_of_a_container():
    with Mesh(1, run=0) as mesh:
        container = "unshare", "--pid", "--kill-child"
        proc = mesh.spawn(*container, "node", nodejs.program("blocking_work.mjs"), "frozen")
        assert proc.wait(90) == 128 + 9
        assert len(proc.err.matching("the event loop is still blocked")) == 1


@pytest.mark.slow
@pytest.mark.limit(180)
def test_no_timer_or_task_is_lost_when_leaders_are_killed():
    with Mesh(run=0) as mesh:
        workers = {name: nodejs.member(mesh, name, "chains()") for name in mesh.names}
        client = nodejs.Worker(mesh, "chains()", peers="peers.json").opened()
        client("Promise.all(Array.from({ length: 10 }, () => s.link()))")
        for _ in range(3):
            client.wait(
                f"s.counts().then(({{ fired }}) => fired > {client('s.counts()')['fired']} + 50)"
            )
            leader = wait_until(
                lambda: client.attempt(
                    "s.client.status('alpha').then(({ logs }) => logs[0].leader)"
                ).get("value"),
                30,
                "a leader",
            )
            workers[leader].proc.kill()
            workers[leader] = nodejs.member(mesh, leader, "chains()").opened()
        client("s.stop()")
        wait_until(lambda: client("s.operator.backlog()") == [], 60, "no work is left")
        counts = client("s.counts()")
        assert counts["set"] == counts["fired"] == counts["sent"] and counts["early"] == 0


def test_work_starts_when_the_module_that_opens_the_service_is_imported():
    nodejs.run_alone("imports_its_service.mjs")


@pytest.mark.parametrize("end", ["terminate", "exit of the thread", "exit of the process"])
def test_a_thread_or_a_process_ends_while_its_tasks_run(end):
    nodejs.run_alone("end_during_tasks.mjs", end)


# ---- several services ----


@pytest.mark.slow
@pytest.mark.limit(120)
@pytest.mark.parametrize("release", [1, 2])  # the second one has a migration
def test_a_rolling_deploy_adds_a_service(release):
    with Mesh(run=0) as mesh:
        workers = {name: nodejs.member(mesh, name) for name in mesh.names}
        for worker in workers.values():
            worker.opened()
        for name, worker in workers.items():
            worker("s.close()")
            worker(
                f"zmqnet.openAll([shop({release}), shop(1, {{ name: 'Bar' }})], {{ name: '{name}', dataDir: '{name}', timeout: 60000 }})"
                ".then((all) => void ([s, globalThis.bar] = all))"
            )
            worker("s.add(oneTea)")
        assert workers["alpha"]("Promise.all([s.left(tea), bar.add(oneTea)])") == [3, 1]
