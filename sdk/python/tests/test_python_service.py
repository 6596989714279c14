# SPDX-License-Identifier: MIT
"""Services in Python, in real processes: from no set-up to three replicas, through crashes and deploys."""

import itertools
import json
import re
import subprocess
import sys

import pytest

from support import env, python
from support.disks import file_system, full, nearly_full
from support.log import Log, texts
from support.mesh import Mesh
from support.proc import zmqnet
from support.wait import holds_for, repeat_until, wait_until
from support.web import Web

pytestmark = [python.unsanitized, pytest.mark.limit(90)]

V1 = """
@dataclass
class Line:
    item: str
    n: int

@dataclass
class Shop:
    stock: dict[str, int] = field(default_factory=dict)

    @zmqnet.command
    def add(self, item: str, n: int = 1) -> int:
        if self.stock.get(item, 0) + n < 0:
            raise zmqnet.Refused(409, "sold out")
        self.stock[item] = self.stock.get(item, 0) + n
        return self.stock[item]

    @zmqnet.command
    def order(self, line: Line) -> Line:
        return line

    @zmqnet.command
    def fail(self) -> None:
        self.stock.clear()
        open("/")

    @zmqnet.query
    def left(self, item: str) -> int:
        return self.stock.get(item, 0)
"""
# A new field that an old command counts up, a field of an argument, a parameter, a command, and a migration.
CHANGED = (
    V1.replace("    n: int\n", "    n: int\n    note: str = ''\n").replace(
        "n: int = 1) -> int:\n", "n: int = 1, by: str = '') -> int:\n        self.calls += 1\n"
    )
    + """
    calls: int = 0

    @zmqnet.command
    def count(self) -> int:
        return self.calls
"""
)
V2 = CHANGED + """
    @zmqnet.migration(2)
    def begin_counting(data: zmqnet.StoredData) -> None:
        data.fields["calls"] = data.fields.get("calls", 0) + 1000000
"""
HEAD = "import asyncio, decimal, os, sys, threading, time, zmqnet\nfrom dataclasses import dataclass, field\n"
# Evaluates each line of its input.
TAIL = """
def outcome(function):
    try:
        return repr(function())
    except zmqnet.Refused as refused:
        return f"Refused {refused.code} {refused.text}"
    except Exception as error:
        return f"{type(error).__name__} {error}".replace("\\n", " ")

class Load(threading.Thread):
    calls, is_wanted, error = 0, True, None
    def run(self):
        try:
            while self.is_wanted:
                shop.call(Shop.add, "load")
                self.calls += 1
        except Exception as error:
            self.error = error
    def end(self):
        self.is_wanted = False
        self.join()
        return self.error or self.calls
load = Load(daemon=True)

print(outcome(lambda: globals().update(shop=eval(f"zmqnet.open(Shop, timeout=120, {sys.argv[1]})"))), flush=True)
for line in sys.stdin:
    print(outcome(lambda: eval(line)), flush=True)
"""
numbers = itertools.count()


class Program:
    def __init__(self, mesh, source, options="", **environment):
        path = mesh.dir / f"release{next(numbers)}/program.py"
        path.parent.mkdir()
        path.write_text(HEAD + source + TAIL)
        self.proc = mesh.spawn(
            sys.executable, path, options, extra_env=python.ENVIRONMENT | environment
        )
        self._lines = 1

    def answer(self):
        """To the last line; at first, the outcome of open()."""
        wait_until(lambda: len(self.proc.out.all()) >= self._lines, 30, "an answer")
        return self.proc.out.all()[self._lines - 1]

    def __call__(self, line):
        assert self._lines > 1 or self.answer() == "None"
        self._lines += 1
        self.proc.write(line + "\n")
        return self.answer()

    def end(self):
        self.proc.close_stdin()
        assert self.proc.wait(30) == 0


def replica(mesh, source, name, more=""):
    return Program(mesh, source, f"name='{name}', data_dir='{name}', {more}")


def three(mesh, source):
    programs = {name: replica(mesh, source, name) for name in mesh.names}
    assert [program.answer() for program in programs.values()] == ["None"] * 3
    return programs


def is_healthy(mesh):
    return mesh.zmqnet("wait", "--log", "-t", "60s", seconds=70).code == 0


def test_a_result_of_none_for_an_int_fails_the_command():
    forgets_to_return = V1.replace("        return self.stock[item]\n", "")
    with Mesh(run=0) as mesh:
        program = Program(mesh, forgets_to_return)
        assert program("shop.call(Shop.add, 'tea')").startswith(
            "Failed add has failed, and nothing was changed: the result must be int"
        )
        assert program("shop.call(Shop.left, 'tea')") == "0"


@pytest.mark.quick
def test_typed_calls_and_the_command_line_reach_a_service():
    with Mesh(run=0) as mesh:  # whose peers.json is not named, and so not used
        program = Program(mesh, V1)
        assert (
            program(
                "shop.call(Shop.add, 'tea', n=3), shop.call(Shop.left, item='tea'), shop.is_replica"
            )
            == "(3, 3, True)"
        )
        assert program("shop.call(Shop.order, Line('tea', 1))") == "Line(item='tea', n=1)"
        assert program("shop.call(Shop.add, 'tea', -4)") == "Refused 409 sold out"
        assert program("shop.call(Shop.fail)").startswith(
            "Failed fail has failed, and nothing was changed: IsADirectoryError"
        )
        assert program("issubclass(zmqnet.Failed, zmqnet.Refused)") == "False"
        assert (
            program("shop.call(Shop.add, 'tea', '1')")
            == "TypeError Shop.add: n must be int, but it is '1'"
        )
        assert program("shop.add('tea')").endswith("Write .call(Shop.add, ...)")
        assert program("shop.call(Shop.add, 'tea', key='k')").endswith(
            "Pass call options to using()"
        )
        assert program("shop.call(Shop.add)").startswith(
            "TypeError Shop.add: missing a required argument: 'item'"
        )
        assert program("shop.call(Shop.__init__)").endswith("is not a command or a query of Shop")
        assert (
            program("shop.watch(Shop.add, 'tea')")
            == "TypeError Shop.add is a command, and only a query can be watched"
        )
        assert program("shop.using(key='')").startswith("ValueError")

        directory = mesh.dir / "shop.data"
        command = ("--data", directory, "-t", "60s")
        assert (
            zmqnet(
                "send",
                *command,
                "--ordered",
                '{"call": "add", "args": {"item": "tea"}, "key": "k"}',
                "--json",
            ).json["reply"]
            == "4"
        )
        refused = zmqnet("send", *command, "--ordered", "nonsense")
        assert refused.code == 8 and "with code 400: a call is JSON" in refused.err
        assert zmqnet("query", *command, '{"call": "left", "args": {"item": "tea"}}').out == "4\n"

        program.proc.kill()
        program = Program(mesh, V1)
        assert (
            program("shop.using(key='k').call(Shop.add, 'tea'), shop.call(Shop.left, 'tea')")
            == "(4, 4)"
        )


@pytest.mark.quick
def test_a_service_can_be_called_and_watched_with_asyncio():
    program = HEAD + V1 + """
async def main():
    async with zmqnet.open(Shop, timeout=120) as shop:
        watch = shop.watch(Shop.left, "tea")
        print(await watch.__anext__())
        print(sorted(await asyncio.gather(*(shop.call(Shop.add, "tea") for _ in range(50)))) == [*range(1, 51)])
        async for n in watch:
            if n == 50:
                break
    shop = await zmqnet.open(Shop, timeout=120)
    print(await shop.using(key="k").call(Shop.add, "tea"))
    await shop.close()
asyncio.run(main())
with zmqnet.open(Shop, timeout=120) as shop:
    print(next(shop.watch(Shop.left, "tea")), asyncio.run(shop.aio.call(Shop.left, "tea")))
"""
    with Mesh(run=0) as mesh:
        proc = python.start(mesh, program)
        assert proc.wait(60) == 0 and proc.out.all() == ["0", "True", "51", "51 51"]


def test_an_initial_state_of_the_wrong_type_is_refused():
    source = V1 + "    def __post_init__(self):\n        self.stock['tea'] = None\n"
    with Mesh(run=0) as mesh:
        assert re.match(
            "TypeError Shop.stock: its default\\['tea'\\] must be int",
            Program(mesh, source).answer(),
        )


def test_uvicorn_does_not_start_with_a_class_that_is_refused():
    """It loads the application in a running event loop, where open() does not wait."""
    with Mesh(run=0) as mesh:
        assert Program(mesh, V1).answer() == "None"
        (mesh.dir / "app.py").write_text(
            HEAD
            + V1.replace("[str, int]", "[str, str]")
            + "def make():\n    zmqnet.open(Shop)\n    return print"
        )
        server = mesh.spawn(
            sys.executable,
            "-m",
            "uvicorn",
            "--factory",
            "app:make",
            "--port",
            "0",
            extra_env=python.ENVIRONMENT,
        )
        assert server.wait(30) != 0 and server.err.matching(r"Shop.stock\[\] is stored as integer")


def test_a_call_waits_for_a_start_that_nobody_has_awaited():
    program = HEAD + V1 + """
async def main():
    print(await zmqnet.open(Shop, timeout=120).aio.call(Shop.add, "tea"))
    zmqnet.open(Shop, data_dir="other", restore="missing.backup", timeout=120).call(Shop.add, "tea")
asyncio.run(main())
"""
    with Mesh(run=0) as mesh:
        proc = python.start(mesh, program)
        assert (
            proc.wait(60) == 1
            and proc.out.all() == ["1"]
            and "missing.backup" in proc.err.all()[-1]
        )


UNRULY = V1 + """
    rows: zmqnet.Table[int, str] = zmqnet.table()

    @zmqnet.command
    def run(self, code: str) -> str:
        self.stock["tea"], self.rows[0] = 99, "written"
        len(self.rows)
        exec(code, globals(), names := {"self": self, "result": ""})
        return str(names["result"])
decimal.getcontext().rounding = decimal.ROUND_HALF_UP
"""


@pytest.mark.limit(120)
def test_a_command_that_catches_its_interruption_ends_the_process_unless_it_is_in_a_debugger():
    stubborn = "import select\nwhile True:\n try:\n  while True: select.select([], [], [], 1)\n except BaseException: pass"
    with Mesh(run=0) as mesh:
        debugged, ended = [
            Program(mesh, UNRULY, f"run_timeout={i}, data_dir='data{i}'") for i in (1, 3)
        ]
        for program in debugged, ended:
            assert program("shop.call(Shop.add, 'tea')") == "1"
        debugger = "import os, pdb; pdb.Pdb(stdin=open(os.pipe()[0])).set_trace()\nresult = 1"
        debugged.proc.write(f"shop.call(Shop.run, {debugger!r})\n")
        ended.proc.write(f"shop.call(Shop.run, {stubborn!r})\n")
        assert ended.proc.wait(60) < 0 and ended.proc.err.matching("cannot be interrupted")
        assert debugged.proc.code is None


def test_the_traceback_of_an_interruption_is_logged():
    with Mesh(run=0) as mesh:
        program = Program(mesh, UNRULY, "run_timeout=1")
        assert "interrupted" in program("shop.call(Shop.run, 'while True: pass')")
        wait_until(lambda: program.proc.err.matching("DeadlineExceeded"), 10, "the traceback")


def test_a_command_has_the_decimal_context_and_cannot_keep_its_tables():
    with Mesh(run=0) as mesh:
        program = Program(mesh, UNRULY)
        assert (
            program("shop.call(Shop.run, 'result = round(decimal.Decimal(125) / 1000, 2)')")
            == "'0.13'"
        )
        assert program("shop.call(Shop.run, 'sys.kept = self.rows')") == "''"
        assert "cannot close its own service" in program("shop.call(Shop.run, 'shop.close()')")
        assert "only while its command or query is running" in program("sys.kept.get(1)")
        assert "only while its command or query is running" in program(
            "shop.call(Shop.run, 'len(sys.kept)')"
        )


@pytest.mark.needs("loop devices")
@pytest.mark.parametrize(
    "shortage, reason",
    [
        # A write fails, unless the replica measures the disk while the test is still filling it.
        (full, "Free some disk space|nearly full.*Enlarge the disk"),
        (nearly_full, "nearly full.*Enlarge the disk"),
    ],
    ids=["full", "nearly_full"],
)
def test_a_command_on_a_full_disk_counts_once_when_there_is_space_again(shortage, reason):
    def add(key, timeout=120):
        return program(f"shop.using(key='{key}', timeout={timeout}).call(Shop.add, 'x' * 200_000)")

    def is_stuck():
        """The WAL has preallocated some space, so the first commands may still succeed. On a busy machine, a command may
        also time out for no reason, and is then tried again."""
        nonlocal key
        if add(key, timeout=2) == str(key):
            key += 1
            return False
        return program.proc.err.matching(reason)

    key = 2
    with Mesh(run=0) as mesh, file_system(mesh.dir) as disk:
        program = Program(mesh, V1, "data_dir='disk/shop'")
        assert add(1) == "1"
        with shortage(disk):
            repeat_until(is_stuck, 30, "a command is not committed, and the replica says why")
        assert add(key) == str(key) and add(key + 1) == str(key + 1)

        program.proc.kill()
        program = Program(mesh, V1, "data_dir='disk/shop'")
        assert add(key) == str(key) and program("shop.call(Shop.left, 'x' * 200_000)") == str(
            key + 1
        )


def test_a_closed_or_abandoned_watch_is_cancelled_at_the_replica():
    program = HEAD + V1 + """
async def held(shop, n):
    [name] = shop.client.peers.replicas
    while (await shop.client.status_async(name)).logs["Shop"].held_queries != n:
        await asyncio.sleep(0.01)

async def follow(watch):
    async for _ in watch: ...

async def main():
    async with zmqnet.open(Shop, timeout=120) as shop:
        await shop.call(Shop.left, "tea")  # afterwards the client knows the machine's name
        kept = [shop.watch(Shop.left, f"kept {i}") for i in range(100)]
        tasks = [asyncio.create_task(follow(watch)) for watch in [*kept, *(shop.watch(Shop.left, str(i)) for i in range(100))]]
        await held(shop, 200)
        for watch in kept:
            watch.close()
        await asyncio.wait_for(held(shop, 100), 25)  # before the queries would time out
        while tasks:
            tasks.pop().cancel()
        await asyncio.wait_for(held(shop, 0), 25)
asyncio.run(main())
"""
    with Mesh(run=0) as mesh:
        proc = python.start(mesh, program)
        assert proc.wait(80) == 0, proc.err.text()


CELL = (
    HEAD
    + V1
    + "shop = zmqnet.open(Shop, timeout=120)\nprint(shop.call(Shop.add, 'tea', 0) + shop.call(Shop.left, 'tea'))"
)
# IPython runs its cells in one namespace without a file. Jupyter does that in a running event loop.
KERNELS = {
    "terminal": "run()",
    "jupyter": "async def main(): run()\nimport asyncio; asyncio.run(main())",
}


@pytest.mark.parametrize("kernel", KERNELS)
def test_a_notebook_runs_the_class_that_was_defined_last(kernel):
    cells = [
        CELL.replace("return self.stock.get(item, 0)", f"return {result}")
        for result in ("1", "2", "1")
    ]
    cells += [
        f"N = {n}\n"
        + CELL.replace(
            "self, item: str) -> int:\n        return self.stock.get(item, 0)",
            "self, item: str, n: int = N) -> int:\n        return n",
        )
        for n in (3, 4)
    ]
    with Mesh(run=0) as mesh:
        proc = python.start(
            mesh,
            f"import sys\ndef run():\n for cell in sys.argv[1:]: exec(cell, globals())\n{KERNELS[kernel]}",
            *cells,
        )
        assert proc.wait(60) == 0 and proc.out.all() == ["1", "2", "1", "3", "4"]


def test_the_directory_and_the_backup_of_an_unnamed_log_are_refused_untouched():
    earlier = """
import zmqnet
class State:
    def apply(self, entry): ...
    def save(self): return "{}"
    def load(self, file): ...
with zmqnet.Replica("peers.json", "alpha", state=State(), data_dir="shop.data/log", program="Shop", timeout=120) as replica:
    replica.append("entry")
    replica.backup("old.backup")
"""
    with Mesh(1, run=0) as mesh:

        def files():
            return {
                path: path.is_file() and path.read_bytes()
                for path in [*(mesh.dir / "shop.data").rglob("*"), mesh.dir / "old.backup"]
            }

        assert python.start(mesh, earlier).wait(60) == 0
        before = files()
        assert "contains an unnamed log" in Program(mesh, V1, "name='alpha'").answer()
        assert re.match(
            "Error .*old.backup", Program(mesh, V1, "data_dir='new', restore='old.backup'").answer()
        )
        assert files() == before


def test_a_rolling_deploy_migrates_the_data():
    with Mesh(run=0) as mesh:
        programs = three(mesh, V1)
        client = Program(mesh, V1, "peers='peers.json'")
        client("load.start()")
        leader = mesh.view("alpha")["logs"][0]["leader"]
        first, second = (name for name in mesh.names if name != leader)

        def restart(name, source):
            programs[name].proc.kill()
            programs[name] = replica(mesh, source, name)
            assert programs[name].answer() == "None" and is_healthy(mesh)
            return programs[name]

        # New code can call an old leader, unless it uses something new.
        new = restart(first, CHANGED)
        assert (
            new("shop.call(Shop.add, 'tea', 0, by=''), shop.call(Shop.order, Line('tea', 1))")
            == "(0, Line(item='tea', n=1, note=''))"
        )
        new(
            "globals().update(calls=[], waiting=threading.Thread(target=lambda: calls.append(shop.call(Shop.count)))), waiting.start()"
        )
        if (
            mesh.view("alpha")["logs"][0]["leader"] == leader
        ):  # a stall of this machine may have caused an election
            refused = mesh.send(
                "--ordered", "-t", "60s", '{"call": "add", "args": {"item": "tea", "by": "me"}}'
            )
            assert (
                "with code 501: add.by does not exist" in refused.err
                or mesh.view("alpha")["logs"][0]["leader"] != leader
            )

        restart(second, CHANGED)
        restart(second, V1)
        assert json.loads(mesh.zmqnet("query", "-t", "60s", '{"schema": null}').out)["version"] == 1
        assert int(restart(leader, V2)("shop.call(Shop.count)")) // 1000000 == 1
        assert new("waiting.join(), len(calls)") == "(None, 1)"
        restart(first, V2)
        restart(second, V2)
        assert client("load.end()") == client("shop.call(Shop.left, 'load')")


def test_a_class_that_misreads_cannot_join_with_an_empty_directory():
    with Mesh(run=0) as mesh:
        programs = three(mesh, V1)
        assert programs["bravo"]("shop.call(Shop.add, 'tea')") == "1"
        programs["alpha"].end()
        wrong = Program(
            mesh, V1.replace("[str, int]", "[str, str]"), "name='alpha', data_dir='empty'"
        )
        assert "is stored as integer" in wrong.answer()
        assert (
            Program(mesh, V1, "name='alpha', data_dir='empty'")("shop.call(Shop.add, 'tea')") == "2"
        )
        assert is_healthy(mesh)


@pytest.mark.parametrize("role", ["witness", "observer", "none"])
def test_only_a_full_member_starts_a_migration(role):
    indexed = UNRULY.replace(
        "zmqnet.table()", "zmqnet.table()\n    by_text = zmqnet.index(rows, lambda text: text)"
    )
    migrated = indexed.replace(
        "\ndecimal.",
        "\n    @zmqnet.migration(2)\n    def fill(data): data.fields['stock'] = dict(tea=7)\ndecimal.",
    )
    with Mesh(run=0) as mesh:
        peers = json.loads((mesh.dir / "peers.json").read_text())
        peers["replicas"][2]["log"] = role
        (mesh.dir / "peers.json").write_text(json.dumps(peers))
        programs = three(mesh, UNRULY)
        assert programs["alpha"]("shop.call(Shop.add, 'tea')") == "1"
        programs["charlie"].end()
        programs["charlie"] = replica(mesh, migrated, "charlie", "wait=False")
        assert programs["charlie"].answer() == "None"
        holds_for(
            lambda: programs["alpha"]("shop.call(Shop.left, 'tea')") == "1", 2, "no migration"
        )
        for name in "alpha", "bravo":
            programs[name].end()
            programs[name] = replica(mesh, migrated, name)
            assert programs[name]("shop.call(Shop.left, 'tea')") == "7"
        assert programs["charlie"]("shop.call(Shop.left, 'tea')") == "7" and is_healthy(mesh)


def test_a_replica_is_not_ready_until_its_migration_has_committed():
    held = (
        V2
        + "        open('hold', 'w').close()\n        while os.path.exists('hold'): os.sched_yield()\n"
    )
    with Mesh(1, run=0) as mesh:
        web, old = Web(mesh), replica(mesh, V1, "alpha")
        assert old.answer() == "None"
        old.end()
        replica(mesh, held, "alpha", f"http='localhost:{web.port['alpha']}'")
        wait_until((mesh.dir / "hold").exists, 30, "the migration runs")
        holds_for(lambda: web.get("alpha", "/readyz").code == 503, 0.5, "alpha is not ready")
        (mesh.dir / "hold").unlink()
        wait_until(lambda: web.get("alpha", "/readyz").code == 200, 30, "alpha is ready")


def test_a_sole_member_reports_a_failed_migration_and_can_be_rolled_back():
    with Mesh(run=0) as mesh:

        def run(source, line):
            program = Program(mesh, source)
            answer, status = program(line), zmqnet("--data", mesh.dir / "shop.data", "status")
            program.proc.kill()
            return answer, status.code, "migration" in status.out

        assert run(V1, "shop.call(Shop.add, 'tea', -1), 1") == ("Refused 409 sold out", 0, False)
        assert run(
            CHANGED.replace("< 0", "< -5"),
            "shop.call(Shop.add, 'tea', by='me'), shop.call(Shop.count)",
        ) == ("(1, 1)", 0, False)
        assert re.match(
            "Error .*migration 2.*begin_counting: OSError",
            Program(mesh, V2 + "        raise OSError").answer(),
        )
        assert run(V1, "shop.call(Shop.add, 'tea')") == ("2", 0, False)
        assert (
            run(V2, "shop.call(Shop.count)")
            == run(V2, "shop.call(Shop.count)")
            == ("1000001", 0, False)
        )


def test_a_restored_backup_is_checked_against_the_types_and_migrated():
    with Mesh(run=0) as mesh:
        program = Program(mesh, V1)
        assert (
            program(
                "shop.using(key='k').call(Shop.add, 'tea'), shop.client.backup('last.backup') > 0"
            )
            == "(1, True)"
        )
        assert (
            "is stored as integer"
            in Program(
                mesh,
                V1.replace("[str, int]", "[str, str]"),
                "data_dir='restored', restore='last.backup'",
            ).answer()
        )
        restored = Program(mesh, V2, "data_dir='restored', restore='last.backup'")
        assert (
            restored("shop.using(key='k').call(Shop.add, 'tea'), shop.call(Shop.count)")
            == "(1, 1000000)"
        )


TYPES = HEAD + "from zmqnet.testing import Sandbox\n" + V1 + """
    def plain(self) -> int:
        return self.left("tea")

@dataclass
class Other:
    @zmqnet.command
    def go(self) -> None: ...

    lines: zmqnet.Table[int, Line] = zmqnet.table()
    by_item = zmqnet.index(lines, lambda line: (zmqnet.descending(line.item), -line.n))
    by_name = zmqnet.index(lines, lambda line: line.name)  # wrong

    def use(self) -> int:
        self.lines["1"] = Line("tea", 1)  # wrong
        self.by_item.first("tea").n  # wrong
        self.by_item.count(ge="tea") + self.lines.count(gt=1, le=2.5)
        self.lines.count(lt=self.lines.range().keys().first())  # wrong
        texts: list[str] = self.by_item.range().keys().page(5)[0]  # wrong
        return sum(key + line.n for key, line in self.lines.items())

    @zmqnet.query(since=2)
    def total(self) -> int:
        return self.total() + self.total(1)  # wrong

    @zmqnet.migration(2)
    @staticmethod
    def convert(data: zmqnet.StoredData) -> None:
        data.table("lines").update(lambda row: {**row, "n": data.fields["n"]})
        data.work("go").rename(1)  # wrong

async def main() -> None:
    with zmqnet.open(Shop) as blocking:
        n: int = blocking.using(key="k").call(Shop.add, "tea", n=1)
        for n in blocking.watch(Shop.left, "tea"): ...
        blocking.call(Shop.add, 1)  # wrong
    async with zmqnet.open(Shop) as shop:
        line: Line = await shop.using(timeout=1).call(Shop.order, Line("tea", 1))
        async for n in shop.watch(Shop.left, "tea"): ...
        await shop.call(Shop.add)  # wrong
        await shop.call(Shop.add, "tea", m=1)  # wrong
        text: str = await shop.call(Shop.left, "tea")  # wrong
        await shop.call(Shop.plain)  # wrong
        await shop.call(Other.go)  # wrong
        shop.watch(Shop.add, "tea")  # wrong
    Shop().add(1)  # wrong
    Sandbox(Shop).upgrade(Other).call(Other.go)
    Sandbox(Shop).call(Other.go)  # wrong
"""


def test_mypy_checks_arguments_and_results(tmp_path):
    pytest.importorskip("mypy", reason="no mypy here: `make check` installs it")
    (tmp_path / "typed.py").write_text(TYPES)
    done = subprocess.run(
        [sys.executable, "-m", "mypy", "--strict", "--follow-imports=silent", "typed.py"],
        cwd=tmp_path,
        env=env.clean({"MYPYPATH": str(python.PACKAGE)}),
        text=True,
        capture_output=True,
        check=False,
    )
    wrong = {
        number for number, line in enumerate(TYPES.splitlines(), 1) if line.endswith("# wrong")
    }
    assert set(map(int, re.findall(r"^typed.py:(\d+): error", done.stdout, re.M))) == wrong, (
        done.stdout + done.stderr
    )


# ---- the local socket ----


def test_old_code_does_not_take_migrated_data_back():
    with Mesh(1, run=0) as mesh:
        old = Program(mesh, V1)
        assert old("shop.call(Shop.add, 'tea')") == "1"
        new = Program(mesh, V2)
        assert new("shop.call(Shop.count)") == "1000000"
        new.proc.kill()
        wait_until(lambda: old.proc.err.matching("version"), 30, "the old code says why it fails")
        assert not old("shop.using(timeout=1).call(Shop.add, 'tea')").isdigit()
        assert Program(mesh, V2)("shop.call(Shop.count)") == "1000000"
        assert old("shop.call(Shop.left, 'tea')") == "1"


FORKING_CLIENT = """
import os, zmqnet
client = zmqnet.Client(data_dir="alpha", timeout=60)
os.chdir("/")
client.append("before")
if os.fork() == 0:
    client.append("child")
    os._exit(0)
assert os.wait()[1] == 0
client.append("after")
client.reload("alpha")
"""


def test_a_client_of_the_socket_survives_chdir_and_fork():
    with Log(keyed=True) as log:
        log.begin(*log.names)
        assert python.start(log, FORKING_CLIENT).wait(60) == 0
        assert texts(log.wait_equal(3)) == ["before", "child", "after"]
