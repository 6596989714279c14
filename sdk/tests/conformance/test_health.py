# SPDX-License-Identifier: MIT
"""health() of a service, and what open() says while the service is not ready."""

import shutil
import socket

import pytest

from support.services import as_operator
from support.wait import holds_for, wait_until

from .harness import CallError, Driver, op

pytestmark = pytest.mark.limit(180)

SHOP = {"name": "Shop", "tables": {"stock": {"key": "str", "row": {"n": "int"}}}}
COUNT = op.size("stock")


@pytest.fixture
def start(mesh, language):
    """Starts a process that opens the service. Does not wait."""
    return lambda name, **options: Driver(mesh, language).start(
        SHOP, **({"name": name, "data_dir": name} if name else {}), **options
    )


def codes(health):
    return [problem["code"] for problem in health["problems"]]


def health_with(driver, expected):
    return wait_until(
        lambda: codes(health := driver.ask("health")) == expected and health, 60, f"{expected}"
    )


@pytest.mark.quick
def test_any_worker_gets_the_report_of_the_command(mesh, start):
    replicas = [start(name) for name in mesh.names]
    alpha, bravo, charlie = [replica.ready() for replica in replicas]
    worker, client = start("alpha").ready(), start(None, peers="peers.json").ready()
    drivers = alpha, worker, client
    assert sum(driver.ask("is_replica") for driver in drivers) == 1
    for driver in drivers:
        wait_until(
            lambda d=driver: (health := d.ask("health")) == mesh.health()
            and (health["verdict"], health["may_fail"]) == ("healthy", 1),
            60,
            "the same report",
        )

    bravo.proc.kill()
    charlie.proc.kill()
    for driver in drivers:
        health = health_with(driver, ["no_majority", "machine_down", "machine_down"])
        assert health["verdict"] == "unavailable" and health["needs_person"]
        assert [problem["machine"] for problem in health["problems"]] == ["", "bravo", "charlie"]
        assert health["problems"][0]["log"] == "Shop"
        assert [member["is_up"] for member in health["members"]] == [True, False, False]


def test_a_program_gets_its_handle_before_the_service_is_ready(mesh, start):
    alpha = start("alpha", wait=False).ready()
    health_with(alpha, ["not_set_up", "machine_down", "machine_down"])

    def failure():
        with pytest.raises(CallError, match="^NoLeader: Shop is not ready: ") as raised:
            alpha.query(COUNT, timeout=0.5)
        return raised.value.text

    wait_until(lambda: "not set up yet" in failure(), 60, "a call says why it fails")
    alpha.send("query", program=COUNT, options={})
    for name in "bravo", "charlie":
        start(name)
    assert alpha.receive() == 0
    health_with(alpha, [])


def test_the_first_report_of_a_sole_replica_calls_nobody(mesh, language):
    mesh.path.unlink()
    shop = Driver(mesh, language).start(SHOP, wait=False)
    shop.send("health", timeout=60)
    health = shop.ready().receive()
    assert not health["needs_person"] and health["members"][0]["is_up"], health


def test_a_handle_that_never_became_ready_can_be_closed(start):
    alpha = start("alpha", wait=False).ready()
    health_with(alpha, ["not_set_up", "machine_down", "machine_down"])
    alpha.close()
    with pytest.raises(CallError) as raised:
        alpha.ask("health")
    assert raised.value.status == "ECLOSED"


def test_a_startup_that_fails_later_fails_the_calls_until_it_succeeds(mesh, start):
    def status_of(request, **members):
        try:
            alpha.ask(request, **members)
        except CallError as error:
            return error.status

    with socket.create_server(("127.0.0.1", mesh.port["alpha"])):
        alpha = start("alpha", wait=False).ready()
        assert status_of("query", program=COUNT, options={}) == "EADDRINUSE"
        assert status_of("health") == "EADDRINUSE"
    wait_until(lambda: status_of("health") is None, 60, "the replica starts on the free port")
    health_with(alpha, ["not_set_up", "machine_down", "machine_down"])


def test_open_says_that_lost_data_needs_an_administrator(mesh, start):
    """Regression: open() claimed for ever that its replica was catching up."""
    replicas = [start(name) for name in mesh.names]
    replicas[0].ready().command(op.set("stock", "tea", {"n": 1}))
    for replica in replicas:
        replica.proc.kill()
    for name in "bravo", "charlie":
        shutil.rmtree(mesh.dir / name)
    alpha, *_ = [start(name, replace=True) for name in mesh.names]
    mesh.reports("majority_lost", needs_person=True)
    wait_until(
        lambda: alpha.proc.err.matching(
            r"Shop is not ready: Writes have.*\[majority_lost\] No lea"
        ),
        60,
        "the log has the remedy",
    )

    def failure():
        with pytest.raises(CallError) as raised:
            start("alpha", ready_timeout=3).ready()
        return raised.value.text

    text = wait_until(lambda: "administrator" in (text := failure()) and text, 60, "open() says so")
    assert text.startswith("Shop is not ready: Writes have stopped") and "zmqnet" not in text
    assert "is starting" not in text and "catching up" not in text


def test_a_new_leader_reports_an_unfinished_import_without_any_call(mesh, start):
    replicas = dict(zip(mesh.names, [r.ready() for r in [start(name) for name in mesh.names]]))
    code, reply = as_operator(mesh, {"admin": "begin_import", "id": "first"}, "Shop", "alpha")
    assert code == 0, reply
    leader = mesh.reports("program", remedy="import")["machine"]
    replicas[leader].proc.kill()
    wait_until(
        lambda: any(
            p["action"] == "repeat_import" and p["machine"] != leader
            for p in mesh.health()["problems"]
        ),
        60,
        "another machine reports the import",
    )


def test_an_import_that_has_only_begun_is_reported_without_any_call(mesh, start):
    for replica in [r.ready() for r in [start(name) for name in mesh.names]]:
        assert replica.query(COUNT) == 0
    wait_until(lambda: mesh.health()["verdict"] == "healthy", 60, "all is well")
    holds_for(lambda: "import" not in str(mesh.health()), 1, "the replicas are idle")
    code, reply = as_operator(mesh, {"admin": "begin_import", "id": "first"}, "Shop", "alpha")
    assert code == 0, reply
    assert mesh.reports("program", remedy="import")["action"] == "repeat_import"
