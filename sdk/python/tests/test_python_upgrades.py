# SPDX-License-Identifier: MIT
"""Upgrades of services in Python, in real processes. Each one either completes, or changes nothing."""

import json
import re
import signal
import sys

import pytest
from test_python_service import HEAD, Program, is_healthy, replica, three

from support import proc, python, recorded
from support.mesh import Mesh
from support.wait import wait_until

pytestmark = [python.unsanitized, pytest.mark.limit(150)]


def release(row, more=""):
    return f"""
@dataclass
class Row:
    {row}

@dataclass
class Shop:
    rows: zmqnet.Table[int, Row] = zmqnet.table()

    @zmqnet.command
    def add(self, row: Row, n: int = 1) -> int:
        for key in range(len(self.rows), len(self.rows) + n):
            self.rows[key] = row
        return len(self.rows)

    @zmqnet.command
    def delete(self, key: int) -> None:
        del self.rows[key]

    @zmqnet.query
    def first(self, n: int = 10) -> list[Row]:
        return self.rows.values().page(n)[0]

    @zmqnet.query
    def count(self) -> int:
        return len(self.rows)

    @zmqnet.query
    def where(self) -> int:
        return os.getpid()
{more}
"""


def migration(*lines):
    """Each attempt adds a line to the file "attempts"."""
    return """
    @zmqnet.migration(2)
    def convert(data):
        with open("attempts", "a") as attempts:
            print(os.getpid(), file=attempts)
        rows = data.table("rows")
""" + "".join(f"        {line}\n" for line in lines)


TO_CENTS = 'rows.update(lambda row: {"cents": 100 * int(row["euros"])})'
EUROS = release(
    "euros: str",
    """
    @zmqnet.command
    def deposit(self, euros: int) -> int:
        self.rows[0].euros = str(int(self.rows[0].euros) + euros)
        return int(self.rows[0].euros)
""",
)
DEPOSIT_CENTS = """
    @zmqnet.command(since=2)
    def deposit(self, cents: int) -> int:
        self.rows[0].cents += cents
        return self.rows[0].cents
"""
CENTS = release("cents: int", DEPOSIT_CENTS + migration(TO_CENTS))
FAILURE = r"migration 2.*convert at rows\[1\]: ValueError"


def attempts_n(mesh):
    path = mesh.dir / "attempts"
    return len(path.read_text().split()) if path.exists() else 0


def add_accounts(program, *euros):
    assert program(f"[shop.call(Shop.add, Row(euros)) for euros in {euros}][-1]") == str(len(euros))


def restart(mesh, programs, name, source):
    programs[name].proc.kill()
    programs[name] = replica(mesh, source, name)
    return programs[name]


def wait_for_failure(program, pattern=FAILURE):
    """The replica keeps running, and open() keeps waiting."""
    wait_until(lambda: program.proc.err.matching(f"not ready.*{pattern}"), 60, "the reason")
    assert program.proc.code is None and not program.proc.out.all()


def peak_bytes(program):
    with open(f"/proc/{program.proc.pid}/status") as status:
        return int(re.search(r"VmHWM:\s*(\d+)", status.read())[1]) << 10


# ---- a sole replica ----


def test_the_backup_before_a_migration_does_not_count_its_attempt_as_lost():
    dies_once = migration("if len(open('attempts').read().split()) == 1: os._exit(9)", TO_CENTS)
    dies_once = dies_once.replace("file=attempts)", "file=attempts, flush=True)")
    source = release("cents: int", dies_once)
    with Mesh(run=0) as mesh:
        old = Program(mesh, EUROS)
        add_accounts(old, "1")
        old.end()
        assert Program(mesh, source).proc.wait(60) == 9
        new = Program(mesh, source)
        assert new.answer() == "None"
        (backup,) = (mesh.dir / "shop.data/upgrades").iterdir()
        assert new(f"zmqnet.rehearse(Shop, '{backup}').problems") == "[]"


def test_a_higher_limit_ends_the_back_off_of_a_migration_that_did_not_fit():
    grows = release("euros: str", migration('rows.update(lambda row: {"euros": "1" * 900000})'))
    with Mesh(run=0) as mesh:
        old = Program(mesh, EUROS)
        add_accounts(old, "1", "2")
        old.end()
        assert "limit" in Program(mesh, grows, "records_bytes_max=1 << 20").answer()
        assert Program(mesh, grows, "records_bytes_max=4 << 20").answer() == "None"


def test_a_full_store_accepts_the_release_that_purges_it():
    purge = "    @zmqnet.periodic(1)\n    def purge(self) -> None:\n        self.rows.clear()"
    with Mesh(run=0) as mesh:
        old = Program(mesh, release("text: str"), "records_bytes_max=2 << 20")
        for size in 100000, 10000, 1000, 100, 10:
            while (answer := old(f"shop.call(Shop.add, Row('x' * {size}))")).isdigit():
                pass
        assert "limit" in answer
        old.end()
        new = Program(mesh, release("text: str", purge), "records_bytes_max=2 << 20")
        wait_until(lambda: new("shop.call(Shop.count)") == "0", 60, "the purge")


def test_a_refused_release_leaves_nothing_that_would_refuse_its_correction():
    index = "    by_email = zmqnet.index(rows, lambda row: row.email, unique=True)"
    with Mesh(run=0) as mesh:
        first = Program(mesh, release("name: str"))
        assert first("shop.call(Shop.add, Row('ada'), 2)") == "2"
        first.end()
        wrong = Program(mesh, release("name: str; email: str = ''", index))
        assert "must be unique" in wrong.answer()
        right = Program(mesh, release("name: str; email: str | None = None", index))
        assert right("shop.call(Shop.first, 1)") == "[Row(name='ada', email=None)]"


WITHOUT_DUPLICATES = (
    "    by_euros = zmqnet.index(rows, lambda row: row.euros, unique=True)\n"
    + migration(
        "seen = set()",
        "rows.delete_where(lambda row: row['euros'] in seen or seen.add(row['euros']))",
    )
)


@pytest.mark.parametrize(
    "third, expected",
    [
        (CENTS, "[Row(cents=400), Row(cents=400)]"),
        (release("euros: str", WITHOUT_DUPLICATES), "[Row(euros='4')]"),
    ],
    ids=["field", "index"],
)
def test_a_customer_may_skip_the_release_between(third, expected):
    with Mesh(run=0) as mesh:
        add_accounts(old := Program(mesh, EUROS), "4", "4")
        old.end()
        assert Program(mesh, third)("shop.call(Shop.first)") == expected


@pytest.mark.parametrize("options, backups_n", [("", 1), ("upgrade_backup=False", 0)])
def test_the_old_data_is_backed_up_before_a_migration(options, backups_n):
    with Mesh(run=0) as mesh:
        add_accounts(old := Program(mesh, EUROS), "4")
        old.end()
        assert Program(mesh, CENTS, options)("shop.call(Shop.first)") == "[Row(cents=400)]"
        backups = list((mesh.dir / "shop.data").rglob("*.backup"))
        assert len(backups) == backups_n
        for backup in backups:
            restored = Program(mesh, EUROS, f"data_dir='restored', restore='{backup}'")
            assert restored("shop.call(Shop.first)") == "[Row(euros='4')]"


def test_a_migration_adds_less_memory_than_four_times_the_records():
    row = "euros: str; customer: str = 'a customer with a long name'; cents: int = 0"
    convert = 'rows.update(lambda row: {**row, "cents": 100 * int(row["euros"])})'
    with Mesh(run=0) as mesh:
        old = Program(mesh, release(row))
        assert old("[shop.call(Shop.add, Row('12'), 2000) for _ in range(100)][-1]") == "200000"
        size = int(
            old("shop.client.status(*shop.client.peers.replicas).logs['Shop'].records_bytes")
        )
        old.end()
        old = Program(mesh, release(row))
        assert old("shop.call(Shop.count)") == "200000"
        before = peak_bytes(old)
        old.end()
        new = Program(mesh, release(row, migration(convert)))
        assert new("shop.call(Shop.first, 1)[0].cents") == "1200"
        assert peak_bytes(new) - before < 4 * size


@pytest.mark.parametrize(
    "stuck", ["while True: pass", "threading.Event().wait()"], ids=["busy", "blocked"]
)
def test_a_stuck_migration_does_not_keep_the_service_from_closing(stuck):
    with Mesh(run=0) as mesh:
        add_accounts(old := Program(mesh, EUROS), "4")
        old.end()
        new = Program(mesh, release("cents: int", migration(TO_CENTS, stuck)), "wait=False")
        wait_until(lambda: attempts_n(mesh), 60, "the migration runs")
        assert new("shop.close()") == "None"
        assert Program(mesh, EUROS)("shop.call(Shop.first)") == "[Row(euros='4')]"


def test_a_rehearsal_reads_a_running_or_a_stopped_replica():
    program = HEAD + CENTS + "print(zmqnet.rehearse(Shop, 'shop.data').migrations)"

    def rehearse():
        return proc.run(
            sys.executable, "-c", program, cwd=mesh.dir, extra_env=python.ENVIRONMENT, seconds=60
        )

    with Mesh(run=0) as mesh:
        add_accounts(old := Program(mesh, EUROS), "4")
        assert rehearse().out == "{2: 'convert'}\n"
        old.proc.kill()  # before its first snapshot
        old.proc.wait(30)
        assert rehearse().out == "{2: 'convert'}\n"
        assert (old := Program(mesh, EUROS))("shop.call(Shop.add, Row('n/a'))") == "2"
        old.end()
        assert re.search(f"the deploy would fail.*{FAILURE}", rehearse().err)
        assert (old := Program(mesh, EUROS))("shop.call(Shop.delete, 1)") == "None"
        old.proc.kill()  # so the snapshot still has the row
        old.proc.wait(30)
        assert rehearse().out == "{2: 'convert'}\n"


def test_a_backup_of_0_4_0_is_migrated_when_it_is_restored_or_opened():
    source = """
import datetime

@dataclass
class Job:
    title: str
    price: int

@dataclass
class Shop:
    jobs: zmqnet.Table[int, Job] = zmqnet.table()
    by_title = zmqnet.index(jobs, lambda job: job.title, unique=True)

    @zmqnet.migration(3)
    def simplify(data):
        data.table("jobs").update(lambda job: dict(title=job["title"], price=int(job["price"])))
        for name in "ring", "once", "often":
            data.work(name).discard()

    @zmqnet.command(since=3)
    def submit(self, title: str, priority: int) -> int:
        return 0

    @zmqnet.query
    def price(self, title: str) -> int:
        return self.by_title.first(title).price
"""
    with Mesh(run=0) as mesh:
        recorded.unpack("0.4.0", mesh.dir, "python.backup")
        restored = Program(
            mesh, source, "program='Jobs', restore='python.backup', restore_as_copy=True"
        )
        assert restored("shop.call(Shop.price, 'thé'), shop.operator.backlog()") == f"({2**70}, [])"
        opened = "zmqnet.open_backup(Shop, 'python.backup', program='Jobs')"
        assert restored(f"{opened}.call(Shop.price, 'thé')") == str(2**70)


# ---- one process with several services, and one replica with several workers ----


def both(shop, other):
    other = other.replace("class Shop", "class Other").replace("Row", "OtherRow")
    opens = "zmqnet.open = lambda _, **options: globals().update(both=zmqnet.open_all(Other, Shop, **options)) or both[Shop]"
    return f"{other}\n{shop}\n{opens}"


def test_no_service_is_migrated_if_the_migration_of_another_one_fails():
    show = "[service.call(cls.first) for service, cls in zip(both, (Other, Shop))]"
    with Mesh(run=0) as mesh:
        add_accounts(old := Program(mesh, both(EUROS, EUROS)), "1", "n/a")
        assert old("both[Other].call(Other.add, OtherRow('2'))") == "1"
        old.end()
        assert re.search(FAILURE, Program(mesh, both(CENTS, CENTS)).answer())

        old = Program(mesh, both(EUROS, EUROS))
        assert old(show) == "[[OtherRow(euros='2')], [Row(euros='1'), Row(euros='n/a')]]"
        old.end()
        corrected = CENTS.replace('int(row["euros"])', 'int(row["euros"].replace("n/a", "0"))')
        new = Program(mesh, both(corrected, CENTS))
        assert new(show) == "[[OtherRow(cents=200)], [Row(cents=100), Row(cents=0)]]"


@pytest.mark.parametrize("replicas_n", [1, 2])
def test_workers_whose_migration_fails_hand_the_replica_back(replicas_n):
    with Mesh(replicas_n, run=0) as mesh:
        old, *_ = [replica(mesh, EUROS, name) for name in mesh.names]
        add_accounts(old, "100", "n/a")
        for worker in [replica(mesh, CENTS, "alpha") for _ in range(2)]:
            assert re.search(FAILURE, worker.answer())
        assert old("shop.call(Shop.deposit, 20), shop.call(Shop.delete, 1)") == "(120, None)"
        wait_until(lambda: old("shop.is_replica") == "True", 60, "the old worker has the replica")

        workers = [replica(mesh, CENTS + "# another build", "alpha") for _ in range(2)]
        assert [worker("shop.call(Shop.deposit, 1)") for worker in workers] == ["12001", "12002"]
        assert old("shop.call(Shop.count), shop.is_replica") == "(1, False)"


# ---- several machines ----


def test_a_failed_migration_and_a_rollback_lose_no_write():
    with Mesh(run=0) as mesh:
        programs = three(mesh, EUROS)
        add_accounts(programs["charlie"], "100", "n/a")
        wait_for_failure(restart(mesh, programs, "alpha", CENTS))
        assert programs["charlie"]("shop.call(Shop.deposit, 20)") == "120"
        rolled_back = restart(mesh, programs, "alpha", EUROS)
        assert rolled_back("shop.call(Shop.deposit, 3), shop.call(Shop.delete, 1)") == "(123, None)"
        for name in mesh.names:
            new = restart(mesh, programs, name, CENTS + "# another build")
            assert new("shop.call(Shop.deposit, 0)") == "12300" and is_healthy(mesh)


def test_a_failed_migration_keeps_the_quorum_of_two_machines():
    with Mesh(2, run=0) as mesh:
        programs = {name: replica(mesh, EUROS, name) for name in mesh.names}
        add_accounts(programs["bravo"], "100", "n/a")
        wait_for_failure(restart(mesh, programs, "alpha", CENTS))
        assert programs["bravo"]("shop.call(Shop.deposit, 20)") == "120"
        wait_until(lambda: re.search(FAILURE, mesh.zmqnet("status").out), 60, "the status says why")


def test_a_replica_whose_migration_has_failed_forwards_the_calls_that_keep_their_meaning():
    with Mesh(2, run=0) as mesh:
        programs = {name: replica(mesh, EUROS, name) for name in mesh.names}
        add_accounts(programs["bravo"], "100", "n/a")
        programs["alpha"].proc.kill()
        workers = [replica(mesh, CENTS, "alpha", "wait=False") for _ in range(2)]
        for worker in workers:
            assert worker("shop.call(Shop.where)") == str(programs["bravo"].proc.pid)
        changed = "shop.using(timeout=5).call(Shop.deposit, 1)"
        wait_until(lambda: workers[0](changed).startswith("Refused 501"), 60, "a refusal")
        assert workers[0]("shop.call(Shop.delete, 1), shop.call(Shop.count)") == "(None, 1)"
        assert programs["bravo"]("shop.call(Shop.deposit, 0)") == "100"


def test_a_rolling_deploy_adds_a_service_and_migrates_another_one():
    with Mesh(run=0) as mesh:
        programs = three(mesh, EUROS)
        add_accounts(programs["charlie"], "1")
        for name in mesh.names:
            new = restart(mesh, programs, name, both(CENTS, EUROS))
            assert new("shop.call(Shop.deposit, 0)") == "100"
        assert new("both[Other].call(Other.add, OtherRow('2'))") == "1"


def test_one_handled_sigterm_ends_the_wait_after_a_failed_migration():
    waits = """
import signal, sys
signal.signal(signal.SIGTERM, lambda *_: None)
with zmqnet.open(Shop, name="alpha", data_dir="alpha"):
    sys.exit(0)
"""
    with Mesh(2, run=0) as mesh:
        programs = {name: replica(mesh, EUROS, name) for name in mesh.names}
        add_accounts(programs["bravo"], "100", "n/a")
        wait_for_failure(failed := restart(mesh, programs, "alpha", CENTS + waits))
        failed.proc.signal(signal.SIGTERM)
        assert failed.proc.wait(60) == 0


def test_an_outdated_replica_restarts_and_forwards_the_calls_that_keep_their_meaning():
    with Mesh(2, run=0) as mesh:
        programs = {name: replica(mesh, EUROS, name) for name in mesh.names}
        add_accounts(programs["bravo"], "1", "2")
        new = restart(mesh, programs, "alpha", CENTS)
        assert new("shop.call(Shop.deposit, 5)") == "105"
        outdated = restart(mesh, programs, "bravo", EUROS)
        assert (
            outdated("shop.call(Shop.delete, 1), shop.call(Shop.count), shop.is_replica")
            == "(None, 1, True)"
        )
        assert outdated("shop.call(Shop.where)") == str(new.proc.pid)
        assert replica(mesh, EUROS, "bravo")("shop.call(Shop.count)") == "1"  # a second worker
        old_call = '{"call": "deposit", "args": {"euros": 1}}'
        assert "Upgrade the caller" in mesh.send("--ordered", "-t", "60s", old_call).err
        assert new("shop.call(Shop.deposit, 0)") == "105" and is_healthy(mesh)


def test_a_migration_that_holds_the_interpreter_lock_does_not_depose_its_leader():
    slow = release("cents: int", migration("import ctypes", "ctypes.PyDLL(None).sleep(4)"))
    with Mesh(run=0) as mesh:
        programs = three(mesh, EUROS)
        for name in mesh.names:
            restart(mesh, programs, name, slow)
        wait_until(lambda: all(p.proc.out.all() for p in programs.values()), 90, "all are open")
        assert [program.answer() for program in programs.values()] == ["None"] * 3
        assert attempts_n(mesh) <= 3  # a stall of this machine may cause an election


def test_a_migration_that_kills_its_process_is_given_up_until_another_release_arrives():
    deadly = release("cents: int", migration("os.kill(os.getpid(), 9)"))

    def has_backed_off():
        for name, program in programs.items():
            if program.proc.code is not None:  # as a supervisor does
                programs[name] = replica(mesh, deadly, name)
        return all(
            program.proc.err.matching("not ready.*migration.*lost") for program in programs.values()
        )

    with Mesh(run=0) as mesh:
        programs = three(mesh, EUROS)
        add_accounts(programs["alpha"], "4")
        for name in mesh.names:
            restart(mesh, programs, name, deadly)
        wait_until(has_backed_off, 90, "the release backs off")
        assert attempts_n(mesh) == 2
        assert (
            restart(mesh, programs, "alpha", CENTS)("shop.call(Shop.first)") == "[Row(cents=400)]"
        )


def test_a_unique_index_ends_with_the_last_member_that_declares_it():
    index = "    by_name = zmqnet.index(rows, lambda row: row.name, unique=True)"
    order = "shop.call(Shop.add, Row('ada'))"
    with Mesh(run=0) as mesh:
        programs = three(mesh, release("name: str", index))
        assert programs["alpha"](order) == "1"
        for name in "alpha", "bravo":
            assert restart(mesh, programs, name, release("name: str")).answer() == "None"
        programs["charlie"].proc.kill()
        assert programs["alpha"](order).startswith("Refused 409")
        peers = json.loads(mesh.path.read_text())
        mesh.path.write_text(json.dumps({**peers, "replicas": peers["replicas"][:2]}))
        assert mesh.zmqnet("reload").code == 0 and is_healthy(mesh)
        wait_until(lambda: programs["alpha"](order) == "2", 60, "a second order is accepted")
