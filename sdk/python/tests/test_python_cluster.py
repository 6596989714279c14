# SPDX-License-Identifier: MIT
"""Managed clusters, as far as only Python has them: Replica, asyncio, fork() and `serve`. The rules
for services are in sdk/tests/conformance/test_cluster.py."""

import re
import signal
import sys

import pytest

from support import python
from support.mesh import Mesh
from support.wait import wait_until

pytestmark = [python.unsanitized, pytest.mark.limit(120)]

SHOP = """
import dataclasses, zmqnet
@dataclasses.dataclass
class Shop:
    sold: int = 0

    @zmqnet.command
    def sell(self) -> int:
        self.sold += 1
        return self.sold

@dataclasses.dataclass
class Rota:
    turn: int = 0

    @zmqnet.command
    def next(self) -> int:
        self.turn += 1
        return self.turn
"""

PREAMBLE = """
import asyncio, os, queue, sys, time, zmqnet
from pytest import raises
from shop import Rota, Shop
from zmqnet import Client, Cluster, Replica

ADDRESS = dict(zip(("alpha", "bravo", "charlie"), sys.argv[1:]))
def place(name):
    return dict(name=name, data_dir=name, listen=ADDRESS[name], timeout=60)
def machine(name, **options):
    return Replica(Cluster(name), name, listen=ADDRESS[name], timeout=60, **options)
def until(condition):
    while not condition():
        time.sleep(0.01)
class Sum:
    n = 0
    def apply(self, entry):
        self.n += int(entry.body)
        return str(self.n)
    def save(self):
        return str(self.n)
    def load(self, file):
        self.n = int(file.read())
"""


@pytest.fixture
def mesh():
    """Only the directory and the ports."""
    with Mesh(run=0) as mesh:
        mesh.path.unlink()
        (mesh.dir / "shop.py").write_text(SHOP)
        yield mesh


def passes(mesh, program):
    """The program has the assertions."""
    addresses = (f"127.0.0.1:{port}" for port in mesh.port.values())
    proc = python.start(mesh, PREAMBLE + program, *addresses)
    assert proc.wait(90) == 0, proc.err.text()
    assert "Exception ignored" not in proc.err.text()
    return proc


# ---- Replica ----


def test_machines_that_only_send_messages(mesh):
    program = """
def start(name, **options):
    replica = machine(name, on_end=ends.put, **options)
    replica.handler(lambda message: name)
    replica.start()
    return replica

ends = queue.Queue()
alpha = start("alpha", create=True)
bravo = start("bravo", join=alpha.cluster.invite())
until(lambda: not ends.empty() or bravo.cluster_state() == "member")
assert ends.empty(), ends.get()
assert bravo.ask("alpha", "who").reply == b"alpha"

alpha.cluster.grant("app", "send", "app.json")
for client in Client("app.json", timeout=60), Client(Cluster("bravo"), timeout=60):
    assert client.ask("bravo", "who").reply == b"bravo"
    with raises(zmqnet.Error) as raised:
        client.update_peers("app.json")
    assert raised.value.name == "ECONFIG"

alpha.cluster.remove("bravo")
until(lambda: bravo.cluster_state() == "fenced")
assert bravo.status().cluster_problem_code == "machine_removed"
assert list(alpha.send("who").deliveries) == ["alpha"]
"""
    passes(mesh, program)


def test_a_state_machine_is_told_to_open_again(mesh):
    program = """
ends = queue.Queue()
with machine("alpha", create=True, state=Sum()) as alpha:
    assert alpha.append("5").reply == b"5"
    token = alpha.cluster.invite()
    with machine("bravo", create=True, state=Sum(), on_end=ends.put) as bravo:
        bravo.append("100")
        with raises(zmqnet.HasData):
            bravo.cluster.join(token)
        bravo.cluster.join(token, set_aside=True)
        assert ends.get().name == "EREOPEN"
        with raises(zmqnet.Error, match="."):
            bravo.cluster_state()
    with Replica(Cluster("bravo"), state=Sum(), timeout=60) as bravo:
        assert bravo.name == "bravo"
        bravo.cluster.wait(timeout=60)
        assert bravo.append("1").reply == b"6" and ends.empty()

        with machine("charlie", join=token, state=Sum(), on_end=ends.put):
            assert ends.get().name == "ESECURITY"
"""
    passes(mesh, program)


def test_a_reachable_state_machine_is_created_before_or_after_its_start(mesh):
    program = """
def reachable(name):
    listen = ADDRESS[name].replace("127.0.0.1", "0.0.0.0")
    return Replica(Cluster(name), name, await_set_up=True, listen=listen, state=Sum(), timeout=60)

with reachable("alpha") as alpha:
    until(lambda: alpha.cluster_state() == "not_set_up")
    asyncio.run(alpha.cluster.aio.create(timeout=60))
    assert alpha.append("5").reply == b"5" and alpha.cluster_state() == "member"

Cluster("bravo").create()
with reachable("bravo") as bravo:
    assert bravo.append("7").reply == b"7"

with open("sole.json", "w") as file:
    file.write('{"replicas": [{"name": "sole", "address": "%s"}]}' % ADDRESS["charlie"])
with Replica("sole.json", "sole", listen="0.0.0.0", state=Sum(), timeout=60) as sole:
    until(lambda: sole.log_status().awaits_set_up)
    sole.cluster.create(timeout=60)
    assert sole.append("9").reply == b"9"
    with raises(zmqnet.Error, match="uses a peers file"):
        sole.cluster.invite()
"""
    passes(mesh, program)


def test_mistakes_are_refused_without_showing_the_token(mesh):
    program = """
with raises(TypeError, match="Pass zmqnet.Cluster"):
    Replica("peers.json", "alpha", await_set_up=True)
with raises(TypeError, match="`data_dir`"):
    machine("alpha", state=Sum(), data_dir="elsewhere")
with raises(zmqnet.Error) as raised:
    machine("alpha").start()
assert raised.value.name == "ECONFIG"

for token, kind in (b"secret", TypeError), ("secret\\0", ValueError), ("secret" * 999, zmqnet.Error):
    for call in (
        lambda: Cluster("alpha").join(token),
        lambda: machine("alpha", join=token).start(),
        lambda: zmqnet.open(Shop, join=token),
    ):
        with raises(kind) as raised:
            call()
        assert "secret" not in repr(raised.value), raised.value

with zmqnet.open(Shop, **place("alpha")) as alpha:
    token = alpha.cluster.invite()
    with zmqnet.open(Shop, join=token, **place("bravo")) as bravo:
        assert token not in repr([bravo, bravo.cluster, bravo._host.settings])
    with raises(TypeError, match="`stolen` must be"):
        alpha.cluster.remove("bravo", stolen="false")
with raises(zmqnet.NeverSent):
    alpha.cluster.invite()
"""
    passes(mesh, program)


# ---- services ----


def test_several_services_join_together_in_asyncio(mesh):
    program = """
async def main():
    async with zmqnet.open_all(Shop, Rota, **place("alpha")) as (shop, rota):
        assert (await shop.call(Shop.sell), await rota.call(Rota.next)) == (1, 1)
        token = await shop.cluster.invite()
        async with zmqnet.open_all(Shop, Rota, **place("bravo")) as (new_shop, new_rota):
            await new_rota.cluster.join(token, timeout=60)
            assert (await new_shop.call(Shop.sell), await new_rota.call(Rota.next)) == (2, 2)
            await new_shop.cluster.remove("bravo", timeout=60)
        assert await shop.call(Shop.sell) == 3
asyncio.run(main())
"""
    passes(mesh, program)


def test_a_child_of_fork_follows_a_join(mesh):
    program = """
import subprocess
alpha = zmqnet.open(Shop, **place("alpha"))
alpha.call(Shop.sell)
token = alpha.cluster.invite()
serve = [sys.executable, "-m", "zmqnet", "serve", "shop:Shop", "-n", "bravo", "--data", "bravo"]
with subprocess.Popen([*serve, "--listen", ADDRESS["bravo"]]) as replica:
    try:
        bravo = zmqnet.open(Shop, data_dir="bravo", replica=False, timeout=60)
        if (child := os.fork()) == 0:
            bravo.cluster.join(token, timeout=60)
            os._exit(bravo.call(Shop.sell))
        assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 2
        assert bravo.call(Shop.sell) == 3 and replica.poll() is None
    finally:
        replica.terminate()
"""
    passes(mesh, program)


def test_serve_joins_with_a_token(mesh):
    def serve(name, *options):
        place = "-n", name, "--data", name, "--listen", f"127.0.0.1:{mesh.port[name]}"
        argv = sys.executable, "-m", "zmqnet", "serve", "shop:Shop", *place, *options
        return mesh.spawn(*argv, extra_env=python.ENVIRONMENT)

    def is_ready(proc, name):
        return wait_until(proc.out.all, 60, name) == [f"ready {name} {mesh.endpoint(name)}"]

    assert is_ready(serve("alpha"), "alpha")
    invite = python.start(mesh, "import zmqnet; print(zmqnet.Cluster('alpha').invite())")
    assert invite.wait(60) == 0
    [token] = invite.out.all()
    bravo = serve("bravo", "--join", token)
    assert is_ready(bravo, "bravo")
    charlie = serve("charlie", "--join", token)
    assert charlie.wait(60) == 1 and re.search("^zmqnet: .*token", charlie.err.text(), re.M)
    bravo.signal(signal.SIGTERM)
    assert bravo.wait(30) == 0 and token not in bravo.err.text() + charlie.err.text()


# ---- programs whose services differ from those in the directory ----


def test_a_service_that_is_not_open_is_neither_set_aside_nor_lost(mesh):
    program = """
with zmqnet.open_all(Shop, Rota, **place("alpha")) as (shop, rota):
    assert rota.call(Rota.next) == 1
with zmqnet.open(Shop, **place("bravo")) as other, zmqnet.open(Shop, **place("alpha")) as shop:
    with raises(zmqnet.HasData, match='"Rota", which the program has not opened'):
        shop.cluster.join(other.cluster.invite())
    other.client.backup("shop.backup")
    with raises(zmqnet.Error, match='"Rota", which this program has not opened'):
        shop.cluster.recover("shop.backup")
with zmqnet.open_all(Shop, Rota, **place("alpha")) as (shop, rota):
    assert rota.call(Rota.next) == 2
"""
    passes(mesh, program)


def test_the_last_copy_of_a_closed_service_is_not_lost_silently(mesh):
    program = """
with zmqnet.open_all(Shop, Rota, **place("alpha")) as (shop, rota):
    assert rota.call(Rota.next) == 1
alpha = zmqnet.open(Shop, **place("alpha"))
others = [zmqnet.open(Shop, join=alpha.cluster.invite(), **place(n)) for n in ("bravo", "charlie")]
for other in others:
    other.cluster.wait()
alpha.close()
with raises(zmqnet.Error, match='alpha .* the log "Rota"'):
    others[0].cluster.remove("alpha")
others[0].cluster.remove("alpha", stolen=True)
for other in others:
    other.close()
(shop, rota), _ = [zmqnet.open_all(Shop, Rota, wait=False, **place(n)) for n in ("bravo", "charlie")]
until(lambda: "not_set_up" in [problem.code for problem in rota.health().problems])
shop.cluster.create()
assert rota.call(Rota.next) == 1
"""
    passes(mesh, program)


def test_a_service_that_was_added_after_the_loss_starts_empty(mesh):
    program = """
with zmqnet.open(Shop, **place("alpha")) as shop:
    with zmqnet.open(Shop, join=shop.cluster.invite(), **place("bravo")) as other:
        other.cluster.wait()
        assert shop.call(Shop.sell) == 1
with zmqnet.open_all(Shop, Rota, wait=False, **place("alpha")) as (shop, rota):
    assert "ever had data of Rota" in shop.cluster.recover().text
    assert (shop.call(Shop.sell), rota.call(Rota.next)) == (2, 1)
"""
    passes(mesh, program)


def test_the_recovery_of_one_service_does_not_hide_the_loss_of_another(mesh):
    program = """
import shutil
with zmqnet.open_all(Shop, Rota, **place("alpha")) as (shop, rota):
    assert (shop.call(Shop.sell), rota.call(Rota.next)) == (1, 1)
    shop.client.backup("shop.backup", log="Shop")
    shop.client.backup("rota.backup", log="Rota")
shutil.rmtree("alpha/log")
with zmqnet.open(Shop, wait=False, **place("alpha")) as shop:
    shop.cluster.recover("shop.backup")
    assert shop.call(Shop.sell) == 2
for _ in range(2):
    with zmqnet.open_all(Shop, Rota, wait=False, **place("alpha")) as (shop, rota):
        until(lambda: "data_lost" in [problem.code for problem in rota.health().problems])
with zmqnet.open_all(Shop, Rota, wait=False, **place("alpha")) as (shop, rota):
    assert "data of Rota is lost" in shop.cluster.recover("shop.backup").text
    shop.cluster.recover("rota.backup")
    assert (shop.call(Shop.sell), rota.call(Rota.next)) == (2, 2)
"""
    passes(mesh, program)


def test_a_recovery_without_a_backup_restarts_a_lost_service_and_keeps_the_other(mesh):
    program = """
import shutil
with zmqnet.open_all(Shop, Rota, **place("alpha")) as (shop, rota):
    assert (shop.call(Shop.sell), rota.call(Rota.next)) == (1, 1)
shutil.rmtree("alpha/log/raft-Rota")
with zmqnet.open_all(Shop, Rota, wait=False, **place("alpha")) as (shop, rota):
    until(lambda: "data_lost" in [problem.code for problem in rota.health().problems])
    assert "data of Rota is lost" in shop.cluster.recover().text
    assert (shop.call(Shop.sell), rota.call(Rota.next)) == (2, 1)
"""
    passes(mesh, program)


def test_undoing_a_migration_leaves_a_service_that_was_migrated_earlier_alone(mesh):
    program = """
import dataclasses
def migrated(service):
    members = {"to_2": zmqnet.migration(2)(lambda data: None)}
    return dataclasses.dataclass(type(service.__name__, (service,), members))

zmqnet.open_all(Shop, Rota, **place("alpha")).close()
with zmqnet.open_all(Shop, migrated(Rota), **place("alpha")) as (shop, rota):
    assert (shop.call(Shop.sell), rota.call(Rota.next)) == (1, 1)
with zmqnet.open_all(migrated(Shop), migrated(Rota), **place("alpha")) as (shop, rota):
    assert (shop.call(Shop.sell), rota.call(Rota.next)) == (2, 2)
with zmqnet.open_all(Shop, migrated(Rota), wait=False, **place("alpha")) as (shop, rota):
    until(lambda: "no_release" in [problem.code for problem in shop.health().problems])
    with raises(zmqnet.Error, match="upgrades"):
        shop.cluster.recover()
    shop.cluster.recover("alpha/upgrades")
    assert (shop.call(Shop.sell), rota.call(Rota.next)) == (2, 3)
"""
    passes(mesh, program)


def test_a_backup_of_one_service_says_that_later_writes_of_the_others_are_lost(mesh):
    program = """
shop, rota = zmqnet.open_all(Shop, Rota, **place("alpha"))
others = [
    zmqnet.open_all(Shop, Rota, join=shop.cluster.invite(), **place(name))
    for name in ("bravo", "charlie")
]
for other, _ in others:
    other.cluster.wait()
assert (shop.call(Shop.sell), rota.call(Rota.next)) == (1, 1)
shop.client.backup("shop.backup", log="Shop")
report = shop.cluster.recover("shop.backup")
assert report.may_have_lost_writes and "still serving it" in report.text, report
"""
    passes(mesh, program)


def test_a_peers_file_that_lacks_the_machine_does_not_take_it_over(mesh):
    program = """
with zmqnet.open(Shop, **place("alpha")) as shop:
    assert shop.call(Shop.sell) == 1
with open("peers.json", "w") as file:
    file.write('{"replicas": [{"name": "other", "address": "127.0.0.1:1"}]}')
with zmqnet.open(Shop, **place("alpha")) as shop:
    assert shop.call(Shop.sell) == 2 and shop.cluster.invite()
"""
    passes(mesh, program)


def test_a_machine_without_a_log_and_without_an_address_can_be_operated(mesh):
    program = """
with Replica(Cluster("alpha"), "alpha", create=True) as replica:
    replica.cluster.wait()
    with raises(zmqnet.Error, match="does not listen on the network"):
        replica.cluster.invite()
"""
    passes(mesh, program)


def test_a_running_machine_with_the_data_of_a_closed_service_cannot_be_removed(mesh):
    program = """
with zmqnet.open_all(Shop, Rota, **place("alpha")) as (shop, rota):
    assert rota.call(Rota.next) == 1
with zmqnet.open(Shop, **place("alpha")) as shop:
    with zmqnet.open(Shop, join=shop.cluster.invite(), **place("bravo")) as other:
        other.cluster.wait()
        with raises(zmqnet.Error, match='alpha has data of the log "Rota"'):
            other.cluster.remove("alpha")
        shop.cluster.remove("bravo")
"""
    passes(mesh, program)


def test_a_recovery_keeps_the_backup_of_a_service_that_the_next_start_does_not_open(mesh):
    program = """
if os.fork() == 0:
    shop, rota = zmqnet.open_all(Shop, Rota, **place("alpha"))
    assert (shop.call(Shop.sell), rota.call(Rota.next)) == (1, 1)
    shop.client.backup("shop.backup", log="Shop")
    zmqnet.service.host.Host._reopen = lambda *_: os._exit(7)  # a crash after the new epoch
    shop.cluster.recover("shop.backup")
assert os.waitstatus_to_exitcode(os.wait()[1]) == 7

with zmqnet.open(Shop, **place("bravo")) as other, zmqnet.open(Shop, **place("alpha")) as shop:
    assert shop.call(Shop.sell) == 2
    until(lambda: not os.path.exists("alpha/recovery/raft-Shop.backup"))
    assert os.path.exists("alpha/recovery/raft-Rota.backup")
    until(lambda: any("Rota" in problem.remedy for problem in shop.health().problems))
    with raises(zmqnet.Error, match='"Rota", which the program has not opened'):
        shop.cluster.join(other.cluster.invite(), set_aside=True)
with zmqnet.open_all(Shop, Rota, **place("alpha")) as (shop, rota):
    assert (shop.call(Shop.sell), rota.call(Rota.next)) == (3, 2)
    assert shop.cluster.invite() and not os.path.exists("alpha/recovery")
"""
    passes(mesh, program)


def test_the_option_restore_may_stay_after_a_join_and_a_recovery(mesh):
    program = """
with zmqnet.open(Shop, **place("charlie")) as shop:
    shop.client.backup("old.backup")
with zmqnet.open(Shop, **place("alpha")) as shop:
    assert shop.call(Shop.sell) == 1
    with zmqnet.open(Shop, restore="old.backup", **place("bravo")) as other:
        other.cluster.join(shop.cluster.invite(), set_aside=True)
    with zmqnet.open(Shop, restore="old.backup", **place("bravo")) as other:
        assert other.call(Shop.sell) == 2
with zmqnet.open(Shop, restore="old.backup", wait=False, **place("bravo")) as other:
    other.cluster.recover()
with zmqnet.open(Shop, restore="old.backup", **place("bravo")) as other:
    assert other.call(Shop.sell) == 3
"""
    assert passes(mesh, program).err.matching("cluster.restore_ignored")


def test_the_option_restore_can_be_corrected_after_a_recovery(mesh):
    program = """
with zmqnet.open(Rota, **place("charlie")) as rota:
    assert rota.call(Rota.next) == 1
    os.mkdir("saved")
    rota.client.backup("saved/raft-Rota.backup")
with zmqnet.open(Shop, **place("alpha")) as shop:
    shop.client.backup("shop.backup")
    shop.cluster.recover("shop.backup")
    shop.call(Shop.sell)
os.mkdir("mistaken")
with raises(zmqnet.Error, match="mistaken"):
    zmqnet.open_all(Shop, Rota, restore="mistaken", **place("alpha"))
with zmqnet.open_all(Shop, Rota, restore="saved", **place("alpha")) as (shop, rota):
    assert rota.call(Rota.next) == 2
"""
    passes(mesh, program)


def test_a_recovery_refuses_a_backup_that_the_release_cannot_migrate(mesh):
    program = """
def release(*versions):
    members = {f"to_{n}": zmqnet.migration(n)(lambda data: None) for n in versions}
    return dataclasses.dataclass(type("Shop", (Shop,), members))

import dataclasses
with zmqnet.open(Shop, **place("alpha")) as shop:
    shop.client.backup("first.backup")
zmqnet.open(release(2), **place("alpha")).close()
with zmqnet.open(release(3), **place("alpha")) as shop:
    with raises(zmqnet.Error, match="can migrate only from version 2"):
        shop.cluster.recover("first.backup")
    assert shop.call(Shop.sell) == 1
"""
    passes(mesh, program)


def test_a_recovery_frees_the_old_store_without_the_garbage_collector(mesh):
    program = """
import ctypes, dataclasses, gc

@dataclasses.dataclass
class Archive:
    pages: zmqnet.Table[int, str] = zmqnet.table()

    @zmqnet.command
    def put(self, n: int) -> None:
        self.pages[n] = "x" * 200_000

class Statistics(ctypes.Structure):
    _fields_ = [(name, ctypes.c_size_t) for name in "a b c d mapped e f used g h".split()]

def allocated_mb():
    libc = ctypes.CDLL(None)
    libc.mallinfo2.restype = Statistics
    statistics = libc.mallinfo2()
    return (statistics.mapped + statistics.used) / 1e6

gc.disable()
with zmqnet.open(Archive, **place("alpha")) as archive:
    for n in range(50):
        archive.call(Archive.put, n)
    archive.client.backup("archive.backup")
    sizes = []
    for _ in range(4):
        archive.cluster.recover("archive.backup")
        sizes.append(allocated_mb())
    assert sizes[-1] - sizes[0] < 15, sizes  # the store has 10 MB
"""
    passes(mesh, program)
