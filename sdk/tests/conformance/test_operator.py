# SPDX-License-Identifier: MIT
"""What an operator can do with stored work and with the log's time, and that nobody else can."""

import json
import re
import time

import pytest

from support import machine
from support.wait import wait_until

from .harness import CallError, Driver, op
from .work import BROKEN, DAY, HOUR, NOTE, NOTES_N, REFUSED
from .work import again, args, ring, service, stored, task, timer

pytestmark = pytest.mark.limit(180)

SHOP = service(tasks={"mail": {}, "pay": {"attempts": 1}})
ALPHA = {"name": "alpha", "data_dir": "alpha"}


@pytest.fixture(autouse=True)
def _one_replica(mesh):
    mesh.edit_peers(lambda file: file.update(info={}, replicas=file["replicas"][:1]))


def error_of(call, *args, **options):
    with pytest.raises(CallError) as raised:
        call(*args, **options)
    return raised.value


def ids_of(items):
    return {item["id"] for item in items}


# ---- stored work ----


@pytest.mark.quick
def test_an_operator_lists_retries_and_discards_work(mesh, driver):
    driver.start(SHOP, **ALPHA).ready()
    payments = [driver.command(task("pay", BROKEN, ring(NOTE))) for _ in range(3)]
    mail = driver.command(task("mail", op.fail_for_good("no such address")))
    driver.command(timer("rent", DAY, NOTE))
    wait_until(lambda: len(stored(driver, "suspended")) == 4, 60, "the tasks are suspended")

    counts = {
        (row["kind"], row["call"]): (row["pending"], row["suspended"])
        for row in driver.operator("backlog")
    }
    assert counts == {("task", "pay"): (0, 3), ("task", "mail"): (0, 1), ("timer", "ring"): (1, 0)}
    assert ids_of(driver.operator("work")) == {*payments, mail}
    [item] = driver.operator("work", call="mail")
    assert item.keys() == {"id", "kind", "call", "args", "state", "due", "failures", "error"}
    assert item["args"]["program"] == args(op.fail_for_good("no such address"))["program"]

    for name in "retry", "discard":
        error_of(driver.operator, name)  # nothing is selected
        assert error_of(driver.operator, name, ids=[mail, "unknown"]).code == 404
    assert error_of(driver.operator, "retry", ids=["timer:rent"]).code == 409
    assert len(stored(driver, "suspended")) == 4

    (mesh.dir / "fixed").touch()
    assert driver.operator("retry", ids=payments[:1]) == 1
    assert driver.operator("retry", call="pay") == 2
    wait_until(lambda: not stored(driver, call="pay"), 60, "the retries succeed")
    assert driver.query(NOTES_N) == 3
    assert driver.operator("discard", all=True) == 1
    assert ids_of(stored(driver)) == {"timer:rent"}
    assert driver.operator("discard", call="ring", state="any") == 1
    assert stored(driver) == []
    for text in "an operator has retried 2", "an operator has discarded .*timer:rent":
        wait_until(lambda: driver.proc.err.matching(text), 60, "the change is logged")


def test_an_operator_reaches_more_items_than_fit_into_a_reply(driver):
    driver.start(SHOP, **ALPHA).ready()
    driver.command(op.repeat(0, 5000, "i", timer(None, DAY)))
    assert len(ids_of(stored(driver))) == 5000
    assert driver.operator("discard", all=True, state="pending") == 5000


def test_work_that_keeps_failing_is_a_problem_that_does_not_block_a_deploy(mesh, driver):
    driver.start(service(periodic={"sweep": {"every": 0.1, "program": BROKEN}}), **ALPHA).ready()
    driver.command(timer("nightly", 0, again("nightly", DAY), REFUSED, NOTE))
    mesh.reports("work_failing", remedy="sweep")
    for command in ["status"], ["wait", "--log", "-t", "60s"]:
        assert mesh.zmqnet(*command, seconds=70).code == 0
    wait_until(
        lambda: ids_of(driver.operator("work")) == {"periodic:sweep", "timer:nightly"},
        60,
        "both are listed as failing",
    )
    listed = mesh.zmqnet("work")
    assert listed.code == 0 and "timer:nightly" in listed.out and "out of order" in listed.out

    (mesh.dir / "fixed").touch()
    assert mesh.zmqnet("retry", "--call", "ring").code == 0
    wait_until(lambda: not mesh.health()["problems"], 60, "the problem ends")
    wait_until(lambda: driver.query(NOTES_N) == 1, 60, "the timer fires")


# ---- a copy ----


def test_a_copy_is_paused_until_an_operator_resumes_it(mesh, driver):
    def restore(name, **options):
        driver.ask("backup", path=f"{name}.backup")
        driver.close()
        driver.start(SHOP, name="alpha", data_dir=name, restore=f"{name}.backup", **options).ready()

    def assert_paused(notes_n):
        mesh.reports("work_paused", remedy="zmqnet resume")
        assert len(stored(driver)) == 2 and driver.query(NOTES_N) == notes_n

    def await_notes(notes_n):
        wait_until(lambda: not stored(driver) and driver.query(NOTES_N) == notes_n, 60, "the work")

    work = timer(None, 0, NOTE), task("mail", ring(NOTE))
    driver.start(SHOP, **ALPHA, paused=True).ready().command(*work)
    assert driver.operator("resume") is False

    restore("copy", restore_as_copy=True)
    assert_paused(0)
    driver.close()
    driver.start(SHOP, name="alpha", data_dir="copy").ready()
    assert_paused(0)
    restore("restored")  # the backup of a paused copy
    assert_paused(0)
    assert driver.operator("resume") is True and driver.operator("resume") is False
    await_notes(2)

    restore("restored-again")
    driver.command(*work)
    await_notes(4)

    restore("second-copy", restore_as_copy=True)
    driver.command(*work)
    assert_paused(4)


# ---- a wrong clock ----


@pytest.mark.parametrize("remedy", ["call", "subcommand", "restore"])
def test_work_continues_after_a_start_with_a_wrong_date(mesh, language, driver, remedy):
    (mesh.dir / "clock").symlink_to(str(365 * DAY))
    wrong = Driver(mesh, language, [*machine.preloaded(), f"CLOCK_FILE={mesh.dir / 'clock'}"])
    wrong.start(SHOP, **ALPHA).ready().command(None, key="from the future")
    wrong.close()

    driver.start(SHOP, **ALPHA).ready()
    busy_at_first = op.when(op.attempt_number(), 1, ["raise", "busy"])
    in_two_years = op.time(1000 * int(time.time() + 730 * DAY))
    driver.command(timer("soon", 0.1, NOTE), timer("later", HOUR), timer("fixed", in_two_years))
    driver.command(task("mail", busy_at_first, ring(NOTE)))
    wait_until(lambda: stored(driver, call="mail")[0]["failures"], 60, "the task fails")
    mesh.reports("time_stopped", remedy="zmqnet reset-clock")
    assert mesh.zmqnet("status").code != 0 and driver.query(NOTES_N) == 0
    [fixed] = (item for item in stored(driver) if item["id"] == "timer:fixed")

    if remedy == "call":
        assert round(driver.operator("reset_clock") / DAY) == 365
        assert driver.operator("reset_clock") == 0
    elif remedy == "subcommand":
        assert mesh.zmqnet("reset-clock").code == 0
    else:
        driver.ask("backup", path="shop.backup")
        driver.close()
        driver.start(SHOP, name="alpha", data_dir="restored", restore="shop.backup").ready()
    wait_until(
        lambda: ids_of(stored(driver)) == {"timer:later", "timer:fixed"}, 60, "the delays end"
    )
    assert driver.query(NOTES_N) == 2
    assert stored(driver, "future") == [fixed]
    assert error_of(driver.command, NOTE, key="from the future").code == 422
    wait_until(lambda: not mesh.health()["problems"], 60, "the problem ends")


# ---- rights ----

GUARDED = service(
    tasks={"pay": {}},
    periodic={
        "bill": {"every": DAY, "program": NOTE},
        "refresh": {"every": DAY, "program": NOTE, "internal": False},
    },
)
DENIED = 'the key that was used does not allow this|the right "operate"'
PAYMENT = json.dumps({"type": "task", "call": "pay", "args": args(ring(NOTE))})
REQUESTS = [
    {"admin": "backlog"},
    {"admin": "list", "state": "any"},
    {"admin": "list_keys"},
    {"admin": "discard", "ids": ["timer:rent"]},
    {"admin": "resume"},
    {"admin": "reset_clock"},
    {"admin": "clear"},
    {"admin": "begin_import", "id": "a"},
    {"admin": "import", "id": "a", "text": PAYMENT + "\n"},
    {"admin": "finish_import", "id": "a"},
]


@pytest.fixture
def guarded(mesh, driver):
    """A replica with a timer, in a mesh that has a client for each right."""
    rights = {"client": "operate", "sender": "send", "reader": "read"}
    clients = [{"name": name, "may": right} for name, right in rights.items()]
    mesh.edit_peers(lambda file: file.update(clients=clients))
    mesh.make_keys()
    driver.start(GUARDED, **ALPHA).ready().command(timer("rent", DAY))
    return driver


def client(mesh, language, name):
    options = {"peers": "peers.json", "key_file": f"keys/{name}.key"}
    return Driver(mesh, language).start(GUARDED, **options).ready()


@pytest.mark.quick
def test_an_ordinary_call_gains_no_rights_from_its_body_or_its_route(mesh, language, guarded):
    worker = Driver(mesh, language).start(GUARDED, **ALPHA).ready()
    before = wait_until(lambda: len(found := stored(guarded)) == 3 and found, 60, "the schedules")
    for caller in guarded, worker, *(client(mesh, language, name) for name in ("sender", "client")):
        for request in REQUESTS:
            for kind in "append", "read":
                assert error_of(caller.raw, kind, request).code == 400, request
        for name, arguments in ("ring", args(NOTE)), ("bill", {}):
            assert error_of(caller.ask, "call", name=name, args=arguments).code == 403
            call = {"call": name, "args": arguments, "key": "k"}
            assert error_of(caller.raw, "append", call).code == 403
    assert guarded.query(NOTES_N) == 0 and stored(worker) == before

    worker.ask("call", name="refresh", args={})
    worker.command(timer(None, 0, NOTE), task("pay", ring(NOTE)))
    wait_until(lambda: guarded.query(NOTES_N) == 3, 60, "a timer and a task may call it")


def test_only_a_key_with_the_right_operate_is_an_operator(mesh, language, guarded):
    calls = {
        "backlog": {},
        "work": {"state": "any"},
        "retry": {"all": True},
        "resume": {},
        "reset_clock": {},
        "discard": {"ids": ["timer:rent"]},
    }
    reader, sender = (client(mesh, language, name) for name in ("reader", "sender"))
    assert re.search(DENIED, error_of(reader.command, NOTE).text)
    sender.command(NOTE)
    for key, caller in ("reader", reader), ("sender", sender):
        assert caller.query(NOTES_N) == 1
        for name, options in calls.items():
            assert re.search(DENIED, error_of(caller.operator, name, **options).text), name
        assert "operate" in error_of(caller.ask, "backup", path="copy").text
        refused = mesh.zmqnet("discard", "--key", mesh.key_of(key), "timer:rent")
        assert refused.code != 0 and "operate" in refused.err, refused
    operator = client(mesh, language, "client")
    results = [operator.operator(name, **options) for name, options in calls.items()]
    assert results[2:] == [0, False, 0, 1]
