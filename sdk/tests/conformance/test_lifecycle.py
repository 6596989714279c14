# SPDX-License-Identifier: MIT
"""How a service starts, stops, moves between workers, and grows."""

import signal
import socket
import stat

import pytest

from support import ports
from support.wait import holds_for, wait_until

from .harness import CallError, Driver, op

pytestmark = pytest.mark.limit(120)

TABLE = {"key": "str", "row": {"n": "int"}}
SHOP = {"name": "Shop", "tables": {"stock": TABLE}}
NEW_SHOP = {"name": "Shop", "tables": {"stock": TABLE, "added": TABLE}}
COUNT = op.size("stock")
POLLS_SECONDS = 0.5  # in which a worker looks at the election and the peers file several times


def add(key):
    """Adds a row, and returns the number of rows. Fails if it runs for a second time."""
    again = op.when(op.has("stock", key), True, op.refuse(409, "it has run twice"))
    return op.do(again, op.set("stock", key, {"n": 1}), COUNT)


@pytest.fixture
def start(mesh, language):
    """Starts a process that opens a service. Does not wait."""
    return lambda service=SHOP, **options: Driver(mesh, language).start(service, **options)


def start_three(mesh, start):
    replicas = {name: start(name=name, data_dir=name) for name in mesh.names}
    return {name: replica.ready() for name, replica in replicas.items()}


def refused(driver, pattern):
    with pytest.raises(CallError, match=pattern) as raised:
        driver.ready()
    return raised.value


def said(driver, pattern):
    wait_until(lambda: driver.proc.err.matching(pattern), 60, pattern)


def assert_healthy(mesh):
    done = mesh.zmqnet("wait", "--log", "-t", "60s", seconds=70)
    assert done.code == 0, done


# ---- starting ----


@pytest.mark.quick
def test_a_service_starts_without_setup_and_keeps_its_data(mesh, start):
    mesh.path.unlink()
    shop = start().ready()
    assert shop.ask("is_replica") and shop.command(add("tea")) == 1
    assert stat.S_IMODE((mesh.dir / "shop.data").stat().st_mode) == 0o700
    shop.close()
    assert not shop.ask("is_replica")
    assert shop.start(SHOP).ready().command(add("rum")) == 2


def test_a_peers_file_that_is_not_named_is_ignored_with_a_warning(start):
    shop = start().ready()
    assert shop.ask("is_replica")
    said(shop, "Shop is starting as a new service in .*shop.data, and ignores ./peers.json")


def test_a_client_without_a_service_of_its_own_uses_the_peers_file(mesh, start):
    start_three(mesh, start)
    assert start(replica=False).ready().command(add("tea")) == 1
    assert not (mesh.dir / "shop.data").exists()


@pytest.mark.quick
def test_wrong_options_are_refused_before_anything_is_created(mesh, driver):
    for options, pattern in [
        ({"peers": "missing.json"}, "missing.json"),
        ({"name": "zulu"}, "has no replica '?zulu'?, only alpha, bravo, charlie"),
        ({"program": "a/b"}, "must be 1 to 64 of A-Za-z0-9._-"),
        ({"datadir": "x"}, "TypeError: .*datadir"),
        ({"timeout": 301}, "`timeout` must be"),
        ({"ready_timeout": -1}, "`ready_?[tT]imeout` must be"),
        ({"records_bytes_max": -1}, "`records_?[bB]ytes_?[mM]ax` must be"),
        ({"records_bytes_max": "1"}, "`records_?[bB]ytes_?[mM]ax` must be"),
        # Such a text comes from a configuration file or the environment, and would count as true.
        ({"replace": "false"}, "TypeError: `replace` must be"),
        ({"replica": "false"}, "TypeError: `replica` must be"),
        ({"paused": "false"}, "TypeError: `paused` must be"),
        ({"restore_as_copy": "false"}, "TypeError: `restore_?[aA]s_?[cC]opy` must be"),
    ]:
        refused(driver.start(SHOP, **options), pattern)
        assert [path.name for path in mesh.dir.iterdir()] == ["peers.json"]


def test_a_wrong_peers_file_in_the_environment_is_refused(mesh, language):
    refused(Driver(mesh, language, ZMQNET_PEERS="missing.json").start(SHOP), "missing.json")
    assert not (mesh.dir / "shop.data").exists()


def test_open_says_what_it_waits_for(start):
    client = start(peers="peers.json", ready_timeout=0.1)
    refused(client, "Shop is not ready: .*this process is only a client of .*peers.json")
    alpha = start(name="alpha", data_dir="alpha")
    said(alpha, "Shop is not ready: .*bravo.*charlie")
    assert not alpha.has_reply()
    for name in "bravo", "charlie":
        start(name=name, data_dir=name)
    assert alpha.ready().command(add("tea")) == 1


def test_a_refused_start_leaves_nothing_running(mesh, start):
    first = start(name="alpha", data_dir="alpha", ready_timeout=0.3)
    refused(first, "Shop is not ready: ")
    with socket.create_server(("127.0.0.1", mesh.port["bravo"])):
        error = refused(first.start(SHOP, name="bravo", data_dir="bravo"), str(mesh.port["bravo"]))
        assert error.status == "EADDRINUSE"
    refused(first.start(SHOP, data_dir="other", restore="missing.backup"), "missing.backup")

    # The process still runs, but its ports and directories are free.
    assert start_three(mesh, start)["alpha"].command(add("tea")) == 1
    assert start(data_dir="other").ready().ask("is_replica")
    first.proc.close_stdin()
    assert first.proc.wait(30) == 0


def test_a_directory_serves_one_replica(start):
    shop = start().ready()
    refused(start(name="alpha"), "in use for the replica of Shop.* Give each replica its own")
    assert shop.command(add("tea")) == 1


def test_a_second_replica_of_the_same_name_stops(mesh, start):
    replicas = start_three(mesh, start)
    assert_healthy(mesh)
    (port,) = ports.take(1)
    twin = start(name="charlie", data_dir="twin", listen=f"127.0.0.1:{port}")
    assert refused(twin, "another process is running as the replica charlie").status == "ECLASH"
    assert replicas["charlie"].command(add("tea")) == 1


def test_a_port_that_is_taken_after_a_restart_is_replaced(mesh, start):
    port = mesh.port["alpha"]
    first = start(listen=f"127.0.0.1:{port}").ready()
    client = start(replica=False).ready()
    assert client.command(add("tea")) == 1
    first.close()
    with socket.create_server(("127.0.0.1", port)):
        start(listen="127.0.0.1").ready()
        assert client.command(add("rum")) == 2


def test_a_renamed_service_keeps_its_data_and_a_namesake_is_refused(mesh, start):
    shop, store = start().ready(), {**SHOP, "name": "Store"}
    shop.command(add("tea"))
    namesake = start({"name": "Shop", "tables": {"sent": TABLE}})
    refused(namesake, "Shop shares no field with the stored data, which has stock")
    assert shop.ask("is_replica")
    shop.close()
    remedy = 'has the data of the service Shop.*set its option `program` to "Shop"'
    refused(shop.start(store, data_dir="shop.data"), remedy)
    assert shop.start(store, program="Shop").ready().command(add("rum")) == 2
    assert [path.name for path in mesh.dir.glob("*.data/log/raft-*")] == ["raft-Shop"]


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGKILL], ids=["term", "kill"])
def test_a_process_may_be_ended_during_its_start_or_afterwards(mesh, start, number):
    def end(driver):
        driver.proc.signal(number)
        assert driver.proc.wait(30) == -number

    for path in "workers.lock", "log", "log/raft-Shop":
        starting = start()
        wait_until((mesh.dir / "shop.data" / path).exists, 60, path)
        end(starting)
    shop = start().ready()
    assert shop.command(add("tea")) == 1
    end(shop)
    assert start(NEW_SHOP).ready().command(add("rum")) == 2


# ---- backups and space ----


def test_a_backup_has_the_rows_the_schema_and_the_keys(start):
    shop, options = start().ready(), {"data_dir": "restored", "restore": "last.backup"}
    assert shop.command(add("tea"), key="k") == 1 and shop.ask("backup", path="last.backup") > 0
    refused(start({"name": "Shop", "tables": {"sent": TABLE}}, **options), "shares no field")
    restored = start(NEW_SHOP, **options).ready()
    assert restored.command(add("tea"), key="k") == 1 and restored.command(add("rum")) == 2
    restored.close()
    assert start(NEW_SHOP, **options).ready().query(COUNT) == 2, "a restart does not restore again"


def test_a_full_store_refuses_to_grow(start):
    numbered = {"name": "Shop", "tables": {"stock": TABLE, "many": {**TABLE, "key": "int"}}}
    shop = start(numbered, records_bytes_max=100_000).ready()

    def fill(low, high):
        shop.command(op.repeat(low, high, "i", op.set("many", op.var("i"), {"n": 1})))

    failure = "Failed: .* has failed, and nothing was changed: .*limit.*records_bytes_max"
    with pytest.raises(CallError, match=failure) as raised:
        fill(0, 20_000)
    assert raised.value.status == "ENOSPACE"
    with pytest.raises(CallError, match=failure):  # now only the sum is too large
        for low in range(0, 100_000, 100):
            fill(low, low + 100)
    assert shop.query(op.size("many")) == low > 0
    shop.command(op.clear("many"))
    assert shop.command(add("tea")) == 1


def test_idempotency_keys_work_in_a_full_store(start):
    numbered = {"name": "Shop", "tables": {"stock": TABLE, "many": {**TABLE, "key": "int"}}}
    shop = start(numbered, records_bytes_max=100_000).ready()
    assert shop.command(add("tea"), key="early") == 1
    low = 0
    for step in 100, 1:
        with pytest.raises(CallError, match="records_bytes_max"):
            for low in range(low, 100_000, step):
                shop.command(op.repeat(low, low + step, "i", op.set("many", op.var("i"), {"n": 1})))

    assert shop.command(add("tea"), key="early") == 1, "a repeat needs no space"
    with pytest.raises(CallError, match="nothing was changed: .*records_bytes_max"):
        shop.command(add("rum"), key="late")
    shop.command(op.clear("many"), key="purge")
    assert [shop.command(add("rum"), key="late") for _ in range(2)] == [2, 2]


# ---- closing ----


def test_close_ends_the_calls_in_flight_and_refuses_later_ones(start):
    replica = start().ready()
    client = start(replica=False).ready()
    client.command(add("tea"))
    replica.proc.pause()
    client.ask("begin", program=add("rum"), options={"timeout": 300})
    with pytest.raises(CallError, match="^(Unknown|NeverSent)"):
        client.command(add("gin"), timeout=0.3)
    client.close()
    with pytest.raises(CallError, match="^(Unknown|NeverSent)|is closed"):
        client.ask("finish")

    replica.proc.signal(signal.SIGCONT)
    for closed in client, replica:
        closed.close()
        closed.close()
        for call in closed.command, closed.query:
            with pytest.raises(CallError, match="is closed"):
                call(COUNT)
        closed.proc.close_stdin()
        assert closed.proc.wait(30) == 0


# ---- workers ----


def test_another_worker_takes_over_and_a_call_counts_once(mesh, start):
    first = start().ready()
    second, third = start().ready(), start().ready()
    assert [worker.ask("is_replica") for worker in (first, second, third)] == [True, False, False]
    (mesh.dir / "fuse").touch()
    assert second.command(add("tea"), op.crash("fuse"), COUNT) == 1  # the first try kills `first`
    assert first.proc.wait() == -signal.SIGKILL

    waiting, running = sorted([second, third], key=lambda worker: worker.ask("is_replica"))
    running.close()
    assert waiting.command(add("rum")) == 2 and waiting.ask("is_replica")


def test_new_code_keeps_the_replica_for_as_long_as_it_runs(start):
    old = start().ready()
    old.command(add("tea"))
    new = start(NEW_SHOP).ready()
    assert new.ask("is_replica") and old.command(add("rum"), op.size("added")) == 0
    holds_for(lambda: not old.ask("is_replica"), POLLS_SECONDS, "the old code waits")
    new.proc.pause()

    def is_never_sent():
        """At first, the client may not know that its replica is silent."""
        with pytest.raises(CallError) as raised:
            old.command(COUNT, timeout=0.5)
        return raised.value.kind == "NeverSent" and raised.value.text

    text = wait_until(is_never_sent, 60, "a call that cannot be sent")
    assert "does not run the replica, because a process with newer code has opened" in text
    new.proc.kill()
    assert old.command(add("gin")) == 3 and old.ask("is_replica")


def test_new_code_that_fails_to_start_gives_the_replica_back(mesh, start):
    old, port = start().ready(), mesh.port["alpha"]
    with socket.create_server(("127.0.0.1", port)):
        for failing in [start(NEW_SHOP, listen=f"127.0.0.1:{port}") for _ in range(2)]:
            refused(failing, str(port))
    assert old.command(add("tea")) == 1 and old.ask("is_replica")


@pytest.mark.parametrize("end", ["SIGTERM", "SIGKILL", "ready_timeout"])
def test_new_code_that_stops_waiting_gives_the_replica_back(start, end):
    old, waiting = start().ready(), "not ready: .* another worker runs the replica"
    old.proc.pause()
    if end == "ready_timeout":
        refused(start(NEW_SHOP, ready_timeout=0.1), "Shop is not ready: ")
    else:
        said(new := start(NEW_SHOP), waiting)
        new.proc.signal(signal.Signals[end])
        assert new.proc.wait(30) == -signal.Signals[end]
    old.proc.signal(signal.SIGCONT)
    holds_for(lambda: old.ask("is_replica"), POLLS_SECONDS, "the old code is the replica")


def test_a_replica_keeps_running_while_its_peers_file_cannot_be_read(mesh, start):
    alpha = start_three(mesh, start)["alpha"]
    mesh.path.unlink()
    mesh.path.symlink_to(mesh.path)  # unlike permissions, a loop also stops root
    holds_for(lambda: alpha.ask("is_replica"), POLLS_SECONDS, "alpha runs")
    assert alpha.command(add("tea")) == 1


# ---- three replicas ----


def test_a_service_keeps_its_data_when_it_grows_to_three_replicas(mesh, language, start):
    mesh.make_keys()
    for service in SHOP, NEW_SHOP:
        alone = start(service).ready()
        assert alone.command(add("tea"), key="k") == 1
        alone.close()
    others = [start(NEW_SHOP, name=name, data_dir=name) for name in ("alpha", "charlie")]
    bravo = Driver(mesh, language, ZMQNET_NAME="bravo").start(NEW_SHOP)
    assert bravo.ready().command(add("rum")) == 2
    alpha, charlie = (other.ready() for other in others)

    def roles():
        return [member["role"] for member in mesh.view("bravo")["logs"][0]["members"]]

    wait_until(lambda: roles() == ["member"] * 3, 60, "three members")
    assert_healthy(mesh)
    assert not any(mesh.view(name)["logs"][0]["diverged_index"] for name in mesh.names)
    bravo.proc.kill()
    assert alpha.command(add("tea"), key="k") == 1 and charlie.command(add("gin")) == 3
    refused(start(NEW_SHOP), "peers file")


def test_calls_count_once_while_replicas_are_killed(mesh, start):
    replicas, calls_n = start_three(mesh, start), 1
    client = start(peers="peers.json").ready()
    assert replicas["alpha"].command(add("tea"), key="k") == 1
    for killed in *([name] for name in mesh.names), mesh.names:
        expected = range(calls_n + 1, calls_n + 101)
        for n in expected:
            client.send("command", program=add(str(n)), options={})
        assert client.receive() == expected[0]
        for name in killed:
            replicas[name].proc.kill()
        replicas.update({name: start(name=name, data_dir=name) for name in killed})
        for name in killed:
            assert replicas[name].ready().command(add("tea"), key="k") == 1
        counts = {expected[0]}
        for _ in expected[1:]:
            try:
                count = client.receive()
            except CallError as error:  # the call was in two of the processes, and may have run
                assert len(killed) > 1 and "two processes have crashed" in error.text
                counts |= {n + 1 for n in counts}
            else:
                assert count - 1 in counts
                counts = {count}
        calls_n = expected[-1]


def test_an_empty_option_counts_as_not_given(mesh, driver):
    """A configuration file often supplies an empty string for a setting that it lacks."""
    empty = dict.fromkeys(["name", "peers", "data_dir", "key_file", "restore", "program"], "")
    driver.start({"tables": {"rows": {"key": "int", "row": "int"}}}, **empty).ready()
    assert driver.ask("is_replica") and (mesh.dir / "suite.data/log").is_dir()
