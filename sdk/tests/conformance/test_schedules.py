# SPDX-License-Identifier: MIT
"""When timers, periodic commands and tasks run, and run again: docs/guides/timers-and-tasks.md.
These scenarios use sandboxes, so every time in them is simulated."""

import pytest

from .harness import CallError, op
from .work import BROKEN, DAY, HOUR, NOTE, NOTES_N, REFUSED
from .work import again, events, noted, ring, seconds_of, service, task, timer

pytestmark = pytest.mark.limit(120)

START = seconds_of("2030-01-01T00:00:00Z")  # of a sandbox


def advance(driver, seconds):
    driver.ask("advance", seconds=seconds, ignore_failures=True)


def work(driver):
    return {item["id"]: item for item in driver.ask("work")}


# ---- a schedule outlives a bad run ----


@pytest.mark.quick
def test_a_periodic_command_runs_again_after_any_number_of_failures(mesh, driver):
    driver.sandbox(service(periodic={"sweep": {"every": 60, "program": op.do(NOTE, BROKEN)}}))
    advance(driver, 3 * HOUR - 0.001)
    [item] = driver.ask("work")
    assert item["state"] == "pending" and "out of order" in item["error"]
    assert item["failures"] > 110, "a timer would be suspended by now"
    (mesh.dir / "fixed").touch()
    advance(driver, 121)
    assert noted(driver) == [START + 3 * HOUR + 60 * i for i in range(3)]
    assert work(driver)["periodic:sweep"]["failures"] == 0


def test_a_refusal_ends_a_timer_but_only_one_run_of_a_periodic_command(mesh, driver):
    driver.sandbox(service(periodic={"sweep": {"every": 60, "program": op.do(NOTE, REFUSED)}}))
    driver.command(timer("once", 1, NOTE, REFUSED))
    driver.ask("advance", seconds=150)
    (mesh.dir / "fixed").touch()
    driver.ask("advance", seconds=60)
    assert noted(driver) == [START + 180] and list(work(driver)) == ["periodic:sweep"]


def test_a_chain_of_timers_survives_a_refusal(mesh, driver):
    """A refusal also rolls back the next timer, so the refused timer must stay."""
    reports = {"reports": {"key": "int", "row": {"night": "int"}}}
    by_night = {"by_night": {"table": "reports", "fields": ["night"], "unique": True}}
    driver.sandbox(service(reports, indexes=by_night))
    report = op.set("reports", NOTES_N, {"night": NOTES_N})
    driver.command(
        op.set("reports", -1, {"night": 2}),
        timer("nightly", DAY, again("nightly", DAY), report, NOTE),
    )
    advance(driver, 3 * DAY + HOUR)
    item = work(driver)["timer:nightly"]
    assert driver.query(NOTES_N) == 2
    assert (
        item["state"] == "pending" and item["failures"] >= 5 and "must be unique" in item["error"]
    )
    driver.command(op.delete("reports", -1))
    advance(driver, 2 * DAY + HOUR)
    assert driver.query(NOTES_N) == 5


# ---- retries ----


def test_failing_work_is_retried_for_about_three_days_and_not_in_step(mesh, driver):
    driver.sandbox(service(tasks={"mail": {}}))
    driver.command(
        *(work for i in range(3) for work in (timer(f"t{i}", 0, BROKEN), task("mail", BROKEN)))
    )
    advance(driver, 0)
    first_retries = {seconds_of(item["due"]) - START for item in driver.ask("work")}
    assert len(first_retries) == 6 and all(0.5 <= delay <= 1 for delay in first_retries)
    advance(driver, 2.5 * DAY)
    assert [item["state"] for item in driver.ask("work")] == ["pending"] * 6
    advance(driver, 1.5 * DAY)
    outcomes = [(item["state"], item["failures"]) for item in driver.ask("work")]
    assert outcomes == [("suspended", 110)] * 6
    assert len(events(mesh, "start")) == 3 * 110


@pytest.mark.quick
def test_a_task_names_the_time_of_its_retry(driver):
    driver.sandbox(service(tasks={"mail": {"attempts": 3}}))
    delays = {1: 90, 2: op.time(1000 * int(START + DAY)), 3: 1}
    retries = [
        op.when(op.attempt_number(), n, op.retry(when, "busy")) for n, when in delays.items()
    ]
    driver.command(task("mail", ring(NOTE), *retries))
    advance(driver, 2 * DAY)
    assert noted(driver) == [START, START + 90, START + DAY]
    [item] = driver.ask("work")
    assert (item["state"], item["failures"]) == ("suspended", 3) and "busy" in item["error"]


def test_short_retries_do_not_use_up_the_default_attempts(driver):
    driver.sandbox(service(tasks={"mail": {}}))
    driver.command(task("mail", op.retry(1, "busy")))
    advance(driver, 200)
    [item] = driver.ask("work")
    assert (item["state"], item["failures"]) == ("pending", 201)


def test_an_outage_after_many_short_retries_is_still_retried(driver):
    driver.sandbox(service(tasks={"mail": {}}))
    outage = op.when(op.attempt_number(), 150, BROKEN)
    driver.command(task("mail", outage, op.retry(1, "busy")))
    advance(driver, 160)
    [item] = driver.ask("work")
    assert item["state"] == "pending" and item["failures"] > 160


def test_a_permanent_failure_is_not_retried(mesh, driver):
    driver.sandbox(service(tasks={"mail": {}}))
    driver.command(task("mail", op.fail_for_good("no such address")))
    with pytest.raises(CallError, match="^Failed: .*no such address"):
        driver.ask("advance", seconds=0)
    driver.ask("advance", seconds=DAY)
    [item] = driver.ask("work")
    assert (item["state"], item["failures"]) == ("suspended", 1)
    assert "no such address" in item["error"] and len(events(mesh, "start")) == 1


# ---- rollbacks ----


def roll_back_and_return(driver, old, new, items_n):
    """The sandbox contains work that the release `new` has stored. Each item notes its run."""
    driver.sandbox(old).ask("advance", seconds=HOUR + 60)  # which raises after a failure
    assert driver.query(NOTES_N) == 0
    outcomes = [(item["state"], item["failures"]) for item in driver.ask("work")]
    assert outcomes == [("pending", 0)] * items_n
    driver.sandbox(new).ask("advance", seconds=60)
    assert driver.query(NOTES_N) == items_n


@pytest.mark.parametrize(
    "types, value",
    [(("free|gold", "free|gold|team"), "team"), (("natural", "int"), -1)],
    ids=["enum member", "looser constraint"],
)
def test_work_with_the_arguments_of_a_later_release_waits_for_it(driver, types, value):
    old, new = (service(choice=each, tasks={"mail": {"attempts": 1}}) for each in types)
    driver.sandbox(old).sandbox(new)
    driver.command(timer("a", 1, NOTE, choice=value), task("mail", ring(NOTE), choice=value))
    roll_back_and_return(driver, old, new, 2)


def test_work_that_changes_a_row_of_a_later_release_waits_for_it(driver):
    """Python cannot read that row, and Node.js cannot write it."""
    change = op.assign(op.get("members", "ada"), "billed_n", op.add(NOTES_N, 1))
    periodic = {"bill": {"every": HOUR, "program": op.do(change, NOTE)}}
    old, new = (
        service(
            {"members": {"key": "str", "row": {"plan": plan, "billed_n": "int"}}}, periodic=periodic
        )
        for plan in ("free|gold", "free|gold|team")
    )
    driver.sandbox(old).sandbox(new)
    driver.command(
        op.set("members", "ada", {"plan": "team", "billed_n": 0}), timer("a", 1, change, NOTE)
    )
    roll_back_and_return(driver, old, new, 2)


# ---- rights ----


def test_a_sandbox_runs_internal_commands_for_timers_and_tasks(driver):
    driver.sandbox(service(tasks={"mail": {}}))
    driver.command(timer("a", 1, NOTE), task("mail", ring(NOTE)))
    driver.ask("advance", seconds=1)
    assert noted(driver) == [START, START + 1]
