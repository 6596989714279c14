# SPDX-License-Identifier: MIT
"""How tasks behave in a real process, and during deploys: docs/guides/timers-and-tasks.md."""

import signal

import pytest

from support import nodejs, python
from support.wait import wait_until

from .harness import HERE, Driver, op
from .work import FOREVER, NOTE, NOTES_N
from .work import events, ring, service, stored, task, wait_drained, wait_for_events

pytestmark = pytest.mark.limit(240)

# With a single attempt, any failure that is counted suspends the task.
FRAGILE = service(tasks={"convert": {"timeout": 3600, "attempts": 1}})


class Cluster:
    """The first `count` replicas of the mesh, each in a driver."""

    def __init__(self, mesh, language, count, described=FRAGILE):
        self._mesh, self._language, self._described = mesh, language, described
        mesh.edit_peers(lambda file: file.update(info={}, replicas=file["replicas"][:count]))
        self.drivers = {}
        for driver in [self.start(name) for name in mesh.names[:count]]:
            driver.ready()

    def start(self, name):
        driver = Driver(self._mesh, self._language)
        self.drivers[name] = driver.start(self._described, name=name, data_dir=name)
        return driver

    def name_of(self, event):
        [name] = (name for name, each in self.drivers.items() if each.proc.pid == event["pid"])
        return name

    def log_of(self, name):
        [log] = self._mesh.view(name)["logs"]
        return log

    def wait_for_drain(self, name, begin):
        """A drain begins with an entry, and the log is idle otherwise."""
        before = self.log_of(name)["commit_index"]
        begin()
        wait_until(lambda: self.log_of(name)["commit_index"] > before, 60, "the drain begins")


def history(mesh, cluster, id):
    return [(event["event"], cluster.name_of(event)) for event in events(mesh, id=id)]


# ---- in the process ----


@pytest.mark.quick
def test_attempts_share_their_threads_but_not_their_context(mesh, driver):
    driver.start(service(tasks={"mail": {"concurrency": 4}})).ready()
    driver.command(op.repeat(0, 100, "i", task("mail", ring(NOTE))))
    wait_drained(driver)
    starts = events(mesh, "start")
    assert driver.query(NOTES_N) == len(starts) == 100
    assert {start["inherited"] for start in starts} == {None}
    if driver.language == "python":
        assert len({start["thread"] for start in starts}) <= 2 * 4


def test_a_rate_holds_back_only_its_own_function(mesh, driver):
    driver.start(service(tasks={"daily": {"rate": 1e-4}, "steady": {"rate": 20}})).ready()
    driver.command(op.repeat(0, 10, "i", op.do(task("daily"), task("steady"))))
    wait_until(lambda: not stored(driver, call="steady"), 60, "the faster tasks have run")
    assert len(events(mesh, "start")) == 10 + 1
    assert [(item["state"], item["failures"]) for item in stored(driver)] == [("pending", 0)] * 9


def test_an_attempt_that_outlives_its_timeout_keeps_its_slot_and_is_reported(mesh, driver):
    tasks = {"convert": {"timeout": 1, "concurrency": 1, "attempts": 1}, "other": {}}
    driver.start(service(tasks=tasks)).ready()
    hanging = driver.command(task("convert", op.hang("released")))
    waiting = driver.command(task("convert"))
    [item] = wait_until(lambda: stored(driver, "suspended"), 60, "the timeout counts")
    assert item["id"] == hanging and "timeout" in item["error"]
    mesh.reports("task_overdue", remedy="convert", source=lambda: driver.ask("health"))

    # The dispatch that starts this task would start the waiting task too, if it had a slot.
    wait_for_events(mesh, 1, "return", id=driver.command(task("other")))
    assert [item["id"] for item in stored(driver, "pending")] == [waiting]
    assert not events(mesh, id=waiting)

    (mesh.dir / "released").touch()
    wait_for_events(mesh, 1, "return", id=waiting)
    wait_until(lambda: "task_overdue" not in str(driver.ask("health")), 60, "the report ends")
    assert [item["id"] for item in stored(driver, "suspended")] == [hanging]


def test_an_attempt_is_interrupted_at_its_timeout(mesh, driver):
    driver.start(
        service(tasks={"convert": {"timeout": 1, "concurrency": 1, "attempts": 2}})
    ).ready()
    driver.command(task("convert", op.until_interrupted()))
    [item] = wait_until(lambda: stored(driver, "suspended"), 60, "the late results do not count")
    assert item["failures"] == 2 and "timeout" in item["error"]
    assert [event["attempt"] for event in wait_for_events(mesh, 2, "return")] == [1, 2]


def test_no_work_runs_while_the_module_that_opens_the_service_is_imported(mesh, language):
    if language == "python":
        path = f"{python.PACKAGE}:{HERE / 'programs'}"
        program = python.start(mesh, "import late_mailer; input()", PYTHONPATH=path)
    else:
        module = nodejs.tree() / "sdk/tests/conformance/programs/late_mailer.mjs"
        program = nodejs.start_text(mesh, f'import "{module}";\n')
    wait_until(lambda: len(program.out.all()) >= 3 or program.code is not None, 60, "the work runs")
    assert program.out.all()[0] == "imported", program.out.all()
    assert sorted(program.out.all()[1:]) == ["task", "timer"]


# ---- a deploy is not a crash ----


@pytest.mark.parametrize("replicas_n, tasks_n", [(3, 8), (3, 1), (1, 8)])
def test_restarts_with_a_plain_sigterm_leave_all_tasks_running(mesh, language, replicas_n, tasks_n):
    """Two crashes would make the tasks run one at a time, and five would suspend them."""
    cluster = Cluster(mesh, language, replicas_n)
    cluster.drivers["alpha"].command(op.repeat(0, tasks_n, "i", task("convert", FOREVER)))

    def leader():
        for name, driver in cluster.drivers.items():
            of_process = [event["event"] for event in events(mesh, pid=driver.proc.pid)]
            if of_process.count("start") - of_process.count("raise") == tasks_n:
                return name

    for _ in range(6):
        name = wait_until(leader, 60, "all tasks run at once")
        cluster.drivers[name].proc.signal(signal.SIGTERM)
        assert cluster.drivers[name].proc.wait(60) == -signal.SIGTERM
        cluster.start(name).ready()
    items = stored(cluster.drivers[wait_until(leader, 60, "all tasks run at once")])
    assert [(item["state"], item["failures"]) for item in items] == [("running", 0)] * tasks_n


def test_a_task_that_kills_its_process_is_isolated(mesh, language):
    cluster = Cluster(mesh, language, 1)
    alpha = cluster.drivers["alpha"]
    killer = alpha.command(task("convert", op.until("armed"), op.die()))
    harmless = alpha.command(task("convert", op.until("done"), ring(NOTE)))
    wait_for_events(mesh, 2, "start")
    (mesh.dir / "armed").touch()
    for crashes_n in range(1, 6):
        assert alpha.proc.wait(60) == -signal.SIGKILL
        if crashes_n == 2:  # from now on, the two tasks no longer run together
            (mesh.dir / "done").touch()
        alpha = cluster.start("alpha")
    alpha.ready()
    wait_until(
        lambda: [(item["id"], item["state"]) for item in stored(alpha)] == [(killer, "suspended")],
        60,
        "only the killer is left",
    )
    assert len(events(mesh, "start", id=killer)) == 5 and events(mesh, "return", id=harmless)


def test_a_close_lets_tasks_finish_and_counts_no_failure(mesh, language):
    """A program may close its database first, and so make its tasks fail."""
    cluster = Cluster(mesh, language, 1)
    alpha = cluster.drivers["alpha"]
    finishing = alpha.command(task("convert", op.until("closing"), ring(NOTE)))
    failing = alpha.command(task("convert", op.until("closing"), ["raise", "closed"]))
    endless = alpha.command(task("convert", FOREVER))
    wait_for_events(mesh, 3, "start")
    cluster.wait_for_drain("alpha", lambda: alpha.send("close"))
    (mesh.dir / "closing").touch()
    alpha.receive()
    wait_for_events(mesh, 2, "raise")
    assert [event["id"] for event in events(mesh, "return")] == [finishing]

    alpha.start(FRAGILE, name="alpha", data_dir="alpha", paused=True).ready()
    items = {item["id"]: (item["state"], item["failures"]) for item in stored(alpha)}
    assert items == {failing: ("pending", 0), endless: ("pending", 0)}
    assert alpha.query(NOTES_N) == 1


@pytest.mark.parametrize("cause", ["peers file", "close"])
def test_a_planned_transfer_finishes_or_cancels_the_attempts_first(mesh, language, cause):
    cluster = Cluster(mesh, language, 3)
    short = cluster.drivers["alpha"].command(task("convert", op.until("draining"), ring(NOTE)))
    long = cluster.drivers["alpha"].command(task("convert", FOREVER))
    [old] = {cluster.name_of(start) for start in wait_for_events(mesh, 2, "start")}
    other = cluster.drivers[min(set(mesh.names) - {old})]

    def begin():
        if cause == "close":
            return cluster.drivers[old].send("close")
        mesh.edit_peers(lambda file: file["replicas"][mesh.names.index(old)].update(lead="last"))
        assert mesh.zmqnet("reload").code == 0

    cluster.wait_for_drain(old, begin)
    other.command(NOTE)
    assert cluster.log_of(old)["leader"] == old, "the leader serves while it drains"
    (mesh.dir / "draining").touch()

    new = cluster.name_of(wait_for_events(mesh, 2, "start", id=long)[1])
    assert new != old
    assert history(mesh, cluster, long) == [("start", old), ("raise", old), ("start", new)]
    assert history(mesh, cluster, short) == [("start", old), ("return", old)]
    assert [(item["id"], item["failures"]) for item in stored(other)] == [(long, 0)]


def test_a_former_leader_cancels_its_attempt_and_ignores_the_result(mesh, language):
    cluster = Cluster(mesh, language, 3)
    id = cluster.drivers["alpha"].command(task("convert", op.until_interrupted()))
    old = cluster.drivers[cluster.name_of(wait_for_events(mesh, 1, "start")[0])]
    old.proc.pause()
    wait_for_events(mesh, 2, "start")
    old.proc.signal(signal.SIGCONT)
    wait_for_events(mesh, 1, "return", pid=old.proc.pid)
    old.close()  # which waits until the outcome has been reported
    other = next(driver for driver in cluster.drivers.values() if driver is not old)
    assert [(item["id"], item["failures"]) for item in stored(other)] == [(id, 0)]
