# SPDX-License-Identifier: MIT
"""How long idempotency keys last: docs/reference/service-protocol.md#idempotency-keys."""

import json

import pytest

from support.wait import wait_until

from .harness import CallError, op
from .work import BROKEN, DAY, HOUR, NOTE, NOTES_N, args, service, stored, task

ALPHA = {"name": "alpha", "data_dir": "alpha"}
BANK = service(tasks={"pay": {}})
COUNT = op.do(NOTE, NOTES_N)
WITH_KEYS = [
    op.call_once("{id}", "ring", args(NOTE)),
    op.call_once("{id}:credit", "ring", args(NOTE)),
    op.call_once("order-17", "ring", args(NOTE)),
    op.call_as_program("order-18", "command", args(NOTE)),
]


def code_of(call, *args, **options):
    with pytest.raises(CallError) as raised:
        call(*args, **options)
    return raised.value.code


def test_a_key_lasts_for_the_lifetime_with_which_it_was_stored(driver):
    driver.sandbox(BANK | {"key_lifetime": 7 * DAY})
    assert driver.command(COUNT, key="long") == 1
    driver.ask("advance", seconds=1)
    driver.sandbox(BANK | {"key_lifetime": HOUR})
    assert driver.command(COUNT, key="short") == 2
    driver.ask("advance", seconds=7 * DAY - 1)
    assert [driver.command(COUNT, key=key) for key in ("long", "short")] == [1, 3]
    driver.ask("advance", seconds=1)
    assert driver.command(COUNT, key="long") == 4


@pytest.mark.quick
def test_the_keys_of_a_task_last_as_long_as_the_task(mesh, driver):
    driver.sandbox(BANK).command(task("pay", *WITH_KEYS, BROKEN))
    driver.ask("advance", seconds=2 * DAY, ignore_failures=True)
    assert driver.query(NOTES_N) == len(WITH_KEYS)
    (mesh.dir / "fixed").touch()
    driver.ask("advance", seconds=2 * HOUR)
    assert driver.query(NOTES_N) == len(WITH_KEYS) and not driver.ask("work")
    driver.ask("advance", seconds=DAY)
    assert driver.command(COUNT, key="order-17") == len(WITH_KEYS) + 1


def test_a_task_whose_result_is_gone_never_runs_its_command_again(driver):
    driver.sandbox(BANK).command(task("pay", WITH_KEYS[2], BROKEN))
    driver.ask("advance", seconds=0, ignore_failures=True)
    driver.sandbox(BANK | {"version": 2, "commands": {"ring": {"internal": True, "since": 2}}})
    driver.ask("advance", seconds=30 * DAY, ignore_failures=True)
    [item] = driver.ask("work")
    assert item["state"] == "suspended" and "already applied" in item["error"]
    assert driver.query(NOTES_N) == 1


def test_full_keys_refuse_only_new_keys_until_an_operator_shortens_them(mesh, driver):
    mesh.edit_peers(lambda file: file.update(info={}, replicas=file["replicas"][:1]))
    driver.open(BANK, records_bytes_max=100_000, timeout=120, **ALPHA)
    driver.command(
        task("pay", *WITH_KEYS, op.when(op.exists("fixed"), False, op.fail_for_good("no")))
    )
    [item] = wait_until(lambda: stored(driver, "suspended"), 60, "the task is suspended")
    foreign = {"call": "command", "args": args(COUNT), "key": "theirs", "task": "their-task"}
    their_reply = driver.raw("append", foreign)
    assert mesh.zmqnet("export", mesh.dir / "bank.jsonl").code == 0
    lines = map(json.loads, (mesh.dir / "bank.jsonl").read_text().splitlines())
    holds = [(line["task"], "until" in line) for line in lines if line["type"] == "key_hold"]
    assert sorted(holds) == [(item["id"], False)] * len(WITH_KEYS) + [("their-task", True)]

    def pay(number):
        return driver.command(op.list(COUNT, "x" * 4000), key=str(number))[0]

    first = [pay(number) for number in range(7)]
    problem = mesh.reports("keys_full", remedy="zmqnet shorten-keys")
    assert "% full" in problem["text"] and "kept for 24h" in problem["remedy"]
    with pytest.raises(CallError, match=r"was not run.*Try again later") as raised:
        for number in range(7, 15):
            first.append(pay(number))
    assert raised.value.code == 503 and driver.query(NOTES_N) == first[-1]
    assert [pay(number) for number in range(len(first))] == first
    driver.command(task("pay", op.call_once("{id}", "ring", args(NOTE))))
    wait_until(lambda: driver.query(NOTES_N) == first[-1] + 1, 60, "another task runs")

    assert code_of(driver.operator, "shorten_keys", lifetime=2 * DAY) == 400
    assert driver.operator("shorten_keys", lifetime=1) == 1

    def has_room():
        try:
            return pay("new")
        except CallError as error:
            assert error.code == 503

    count = wait_until(has_room, 60, "a key has expired")
    wait_until(lambda: pay("new") > count, 60, "all earlier keys have expired")
    count = driver.query(NOTES_N)
    (mesh.dir / "fixed").touch()
    driver.operator("retry", ids=[item["id"]])
    wait_until(lambda: not stored(driver), 60, "the task is done")
    assert driver.raw("append", foreign) == their_reply and driver.query(NOTES_N) == count
    assert driver.operator("shorten_keys", lifetime=None) == DAY


def test_a_refusal_with_400_reaches_a_task(mesh, driver):
    """The package repeats such a call without `task`, a member that a leader of 0.5.0 refuses."""
    mesh.edit_peers(lambda file: file.update(info={}, replicas=file["replicas"][:1]))
    driver.open(service(tasks={"pay": {"attempts": 1}}), timeout=120, **ALPHA)
    driver.command(task("pay", op.call_once("k", "ring", args(NOTE, op.refuse(400, "too late")))))
    [item] = wait_until(lambda: stored(driver, "suspended"), 60, "the task is suspended")
    assert "too late" in item["error"] and driver.query(NOTES_N) == 0
    for task_id in 7, "x" * 256:
        call = {"call": "command", "args": args(NOTE), "key": "other", "task": task_id}
        assert code_of(driver.raw, "append", call) == 400
