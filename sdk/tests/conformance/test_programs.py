# SPDX-License-Identifier: MIT
"""Which program may take the replica of a directory that several programs have opened."""

import json

import pytest

from support.wait import holds_for, wait_until

from .harness import CallError, Driver, op

pytestmark = pytest.mark.limit(120)

SHOP = {"name": "Shop", "tables": {"stock": {"key": "str", "row": {"n": "int"}}}}
MIGRATED = SHOP | {"version": 2}
POLLS_SECONDS = 0.7  # in which a worker looks at the election several times


@pytest.fixture
def run(mesh, language):
    """Opens a service in a process whose main script has this path."""
    return lambda script, service=SHOP: Driver(mesh, language, script=script).start(service).ready()


def add(worker, key):
    """Returns the number of rows."""
    return worker.command(op.set("stock", key, {"n": 1}), op.size("stock"))


def stays_a_client(worker):
    holds_for(lambda: not worker.ask("is_replica"), POLLS_SECONDS, "the worker is a client")


def becomes_the_replica(worker):
    wait_until(lambda: worker.ask("is_replica"), 60, "the worker runs the replica")


def test_a_script_migrates_nothing_during_a_recovery_or_a_restart(mesh, run):
    server = run("server")
    assert add(server, "tea") == 1
    script = run("report", MIGRATED)
    warning = 'only a client, because the replica belongs to the program "server"'
    wait_until(lambda: script.proc.err.matching(warning), 60, "the warning")
    stays_a_client(script)

    server.ask("backup", path="shop.backup")
    server.cluster("recover", backup="shop.backup", timeout=120)
    assert add(server, "rum") == 2

    server.proc.kill()
    stays_a_client(script)

    def names_the_server():
        """At first, the client may not know that its replica is gone."""
        with pytest.raises(CallError) as raised:
            script.query(op.size("stock"), timeout=0.5)
        return 'belongs to the program "server"' in raised.value.text

    wait_until(names_the_server, 60, "a failed call says why there is no replica")
    server = run("server")
    assert add(server, "gin") == 3 and server.ask("is_replica")


def test_a_release_in_another_directory_takes_the_replica(run):
    old = run("releases/1/server")
    new = run("releases/2/server", MIGRATED)
    assert add(new, "tea") == 1 and new.ask("is_replica") and not old.ask("is_replica")


def test_a_program_with_the_same_code_stands_in_until_the_server_returns(run):
    server, queue = run("server"), run("queue")
    server.close()
    becomes_the_replica(queue)
    script = run("report", MIGRATED)
    stays_a_client(script)
    assert add(queue, "tea") == 1

    server = run("server", MIGRATED)
    assert add(server, "rum") == 2 and server.ask("is_replica")
    server.close()
    becomes_the_replica(script)  # its code is now the code that ran last
    stays_a_client(queue)


def test_a_program_that_stands_in_can_deploy_its_next_release(run):
    server, queue = run("server"), run("queue")
    server.close()
    becomes_the_replica(queue)
    assert add(queue, "tea") == 1
    run("report")  # returns when the other workers can see that the replica is ready
    assert run("queue", MIGRATED).ask("is_replica")


def test_a_worker_that_has_published_no_name_keeps_the_replica_until_it_leaves(mesh, run):
    old = run("server")
    path = mesh.dir / "shop.data/claim.json"
    claim = json.loads(path.read_text())
    del claim["program"]  # as in 0.5.0
    path.with_suffix(".old").write_text(json.dumps(claim))
    path.with_suffix(".old").replace(path)

    new = run("server", MIGRATED)
    stays_a_client(new)
    assert add(old, "tea") == 1
    old.close()
    assert add(new, "rum") == 2 and new.ask("is_replica")
