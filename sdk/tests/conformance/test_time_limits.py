# SPDX-License-Identifier: MIT
"""The service, and not only the caller, limits how long a command or query may run."""

import concurrent.futures
import pathlib
import signal
import threading

import pytest

from support.wait import wait_until

from .harness import CallError, Driver, op

SERVICE = {"tables": {"jobs": {"key": "int", "row": {"n": "int"}}}}
NAMES = ("alpha", "bravo", "charlie")
LIMIT = 1  # seconds. Ordinary calls must meet it on a busy machine
AT_LIMIT = f"interrupted after {LIMIT} s, the service's limit.*(run_timeout|runTimeout)"
SPIN = op.forever(None)


def alone(driver, run_timeout=LIMIT, data_dir="data"):
    return driver.open(SERVICE, data_dir=data_dir, timeout=300, run_timeout=run_timeout)


def three(mesh, language, run_timeout):
    """Returns the replicas and a client."""
    replicas = [Driver(mesh, language) for _ in NAMES]
    for name, replica in zip(NAMES, replicas):
        options = {"name": name, "data_dir": name, "run_timeout": run_timeout}
        replica.send("open", service=SERVICE, options=options)
    for replica in replicas:
        replica.receive()
    return replicas, Driver(mesh, language).open(SERVICE, peers="peers.json", timeout=300)


def is_stopped(pid):
    return pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2][0] == "T"


def failure_of(call, *program):
    try:
        call(*program)
    except CallError as error:
        return str(error)
    return ""


def assert_interrupted(call, *program, **options):
    with pytest.raises(CallError, match=f"^Failed: .*{AT_LIMIT}"):
        call(*program, **options)


@pytest.mark.quick
def test_an_endless_command_fails_and_changes_nothing(driver):
    alone(driver)
    assert_interrupted(driver.command, op.set("jobs", 1, {"n": 1}), SPIN, timeout=20)
    assert driver.command(op.size("jobs")) == 0


@pytest.mark.parametrize("kind", ["command", "query"])
def test_no_kind_of_loop_escapes_the_limit(driver, kind):
    call = getattr(alone(driver), kind)
    for endless in SPIN, op.forever(op.attempt(op.size("jobs"))), op.raise_endless():
        assert_interrupted(call, endless)
        assert call(op.size("jobs")) == 0


def test_an_interrupted_command_does_not_use_up_its_key(driver):
    assert_interrupted(alone(driver).command, SPIN, key="once")
    assert driver.command(7, key="once") == 7


def test_the_callers_timeout_may_shorten_the_limit(driver):
    alone(driver, run_timeout=300)
    # On a busy machine, the caller may stop waiting before the answer arrives.
    with pytest.raises(CallError, match="^Failed: .*interrupted at its deadline|^Unknown"):
        driver.command(op.set("jobs", 1, {"n": 1}), SPIN, timeout=3)
    assert driver.command(op.size("jobs")) == 0


@pytest.mark.parametrize("run_timeout", [0, -1, 301])
def test_a_wrong_limit_is_refused(driver, run_timeout):
    with pytest.raises(CallError, match="run_timeout|runTimeout"):
        alone(driver, run_timeout)


@pytest.mark.limit(120)
def test_a_query_that_was_interrupted_twice_is_not_run_again(driver):
    alone(driver)
    endless = op.when(op.size("jobs"), 0, SPIN)
    assert_interrupted(driver.query, endless)
    driver.command(op.set("jobs", 1, {"n": 1}))
    driver.query(endless)  # which ends the series
    driver.command(op.clear("jobs"))
    assert_interrupted(driver.query, endless)
    assert_interrupted(driver.query, endless)
    # On a busy machine, the quarantine may end before the next call arrives.
    wait_until(lambda: "twice in a row" in failure_of(driver.query, endless), 60, "the quarantine")
    assert driver.query(op.size("jobs")) == 0
    driver.command(op.set("jobs", 1, {"n": 1}))
    wait_until(lambda: not failure_of(driver.query, endless), 60, "the end of the quarantine")


@pytest.mark.limit(180)
def test_a_query_that_is_not_run_again_is_a_health_problem(mesh, language):
    _, client = three(mesh, language, LIMIT)
    is_seen = threading.Event()

    def keep_asking():
        """A quarantine ends by itself, on a busy machine perhaps before it is seen."""
        wait_until(lambda: failure_of(client.query, SPIN) and is_seen.is_set(), 90, "the report")

    with concurrent.futures.ThreadPoolExecutor(1) as thread:
        asking = thread.submit(keep_asking)
        mesh.reports("query_suspended", remedy="the query query was interrupted twice")
        is_seen.set()
        asking.result()
    wait_until(lambda: mesh.health()["verdict"] == "healthy", 60, "the end of the quarantine")


@pytest.mark.limit(180)
@pytest.mark.parametrize("kind", ["command", "query", "watch"])
def test_a_patient_caller_stops_no_replica(mesh, language, kind):
    """The limit is above the 2 s after which a replica is stuck, and its callers move on."""
    replicas, client = three(mesh, language, run_timeout=4)
    endless = op.when(op.size("jobs"), 1, SPIN)
    if kind == "watch":
        client.send("watch", program=endless)
        wait_until(lambda: client.proc.err.matching("^answered$"), 60, "the first answer")
    replicas[0].command(op.set("jobs", 1, {"n": 1}), timeout=300)
    if kind != "watch":
        client.send(kind, program=endless, options={})
    with pytest.raises(CallError, match="^Failed: .*interrupted"):
        client.receive(120)
    for replica in replicas:
        assert replica.command(op.size("jobs"), timeout=300) == 1


@pytest.mark.limit(120)
def test_a_call_that_cannot_be_interrupted_ends_its_process_but_a_stop_does_not(mesh, language):
    """The three processes run at the same time, so the first two show when the time has passed."""
    stopped, blocked, backtracking = drivers = [Driver(mesh, language) for _ in range(3)]
    for number, driver in enumerate(drivers):
        alone(driver, data_dir=f"data{number}")
    stopped.send("command", program=op.do(op.stop(), op.repeat(0, 10**6, "i", None)), options={})
    wait_until(lambda: is_stopped(stopped.proc.pid), 60, "the stop")
    blocked.send("command", program=op.block(), options={})
    backtracking.send("query", program=op.backtrack(), options={})

    def assert_ended(driver):
        assert driver.proc.wait(100) < 0 and driver.proc.err.matching("cannot be interrupted")

    assert_ended(blocked)
    if language == "python":  # whose regular expressions hold the GIL
        assert_ended(backtracking)
    else:
        assert_interrupted(backtracking.receive)

    stopped.proc.signal(signal.SIGCONT)
    failure_of(stopped.receive)  # the command itself may fail
    assert stopped.command(op.size("jobs")) == 0
