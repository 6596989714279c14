# SPDX-License-Identifier: MIT
"""Services in Python, in real processes: from no set-up to three replicas, through crashes and deploys."""

import itertools
import json
import re
import stat
import subprocess
import sys

import pytest

from support import env, python
from support.mesh import Mesh
from support.proc import zmqnet
from support.wait import wait_until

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
        open("/")

    @zmqnet.query
    def left(self, item: str) -> int:
        return self.stock.get(item, 0)
"""
# A new field that an old command counts up, a field of an argument, a parameter, a command, and a migration.
CHANGED = V1.replace("    n: int\n", "    n: int\n    note: str = ''\n").replace(
    "n: int = 1) -> int:\n", "n: int = 1, by: str = '') -> int:\n        self.calls += 1\n") + """
    calls: int = 0

    @zmqnet.command
    def count(self) -> int:
        return self.calls
"""
V2 = CHANGED + """
    __version__ = 2

    @zmqnet.migration(2)
    def begin_counting(self) -> None:
        self.calls += 100
"""
HEAD = "import asyncio, sys, threading, zmqnet\nfrom dataclasses import dataclass, field\n"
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
        path = mesh.dir / f"program{next(numbers)}.py"
        path.write_text(HEAD + source + TAIL)
        self.proc = mesh.spawn(sys.executable, path, options, extra_env=python.ENVIRONMENT | environment)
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


def test_a_result_of_none_for_an_int_is_lost_though_the_command_has_run():
    forgets_to_return = V1.replace("        return self.stock[item]\n", "")
    with Mesh(run=0) as mesh:
        program = Program(mesh, forgets_to_return)
        assert program("shop.call(Shop.add, 'tea')").startswith("ReplyLost Shop.add has run")
        assert program("shop.call(Shop.left, 'tea')") == "1"


def test_a_service_begins_with_no_set_up():
    with Mesh(run=0) as mesh:  # whose peers.json is not named, and so not used
        program = Program(mesh, V1)
        assert program("shop.call(Shop.add, 'tea', n=3), shop.call(Shop.left, item='tea'), shop.is_replica") == "(3, 3, True)"
        assert program("shop.call(Shop.order, Line('tea', 1))") == "Line(item='tea', n=1)"
        assert program("shop.call(Shop.add, 'tea', -4)") == "Refused 409 sold out"
        assert program("shop.call(Shop.fail)").startswith("Failed fail has failed with IsADirectoryError")
        assert program("issubclass(zmqnet.Failed, zmqnet.Refused)") == "False"
        assert program("shop.call(Shop.add, 'tea', '1')") == "TypeError Shop.add takes (item: str, n: int), not {'item': 'tea', 'n': '1'}"
        assert program("shop.add('tea')").endswith("write .call(Shop.add, ...)")
        assert program("shop.call(Shop.add, 'tea', key='k')").endswith("options go to using()")
        wait_until(lambda: program.proc.err.matching("ignores ./peers.json"), 10, "a warning")
        assert program("shop.call(Shop.add)").startswith("TypeError Shop.add: missing a required argument: 'item'")
        assert program("shop.call(Shop.__init__)").endswith("is not a command or a query of Shop")
        assert program("shop.watch(Shop.add, 'tea')") == "TypeError Shop.add is a command, and only a query can be watched"
        assert program("shop.using(key='')").startswith("ValueError")

        directory = mesh.dir / "shop.data"
        peers = json.loads((directory / "peers.json").read_text())
        assert stat.S_IMODE(directory.stat().st_mode) == 0o700
        assert peers["replicas"][0]["address"].startswith("127.0.0.1:") and peers["replicas"][0]["key"]
        command = ("-p", directory / "peers.json", "-t", "60s")
        assert zmqnet("send", *command, "--ordered", '{"call": "add", "args": {"item": "tea"}, "key": "k"}', "--json").json["reply"] == "4"
        refused = zmqnet("send", *command, "--ordered", "nonsense")
        assert refused.code == 8 and "with code 400: a call is JSON" in refused.err
        assert zmqnet("query", *command, '{"call": "left", "args": {"item": "tea"}}').out == "4\n"

        program.proc.kill()
        program = Program(mesh, V1)
        assert program("shop.using(key='k').call(Shop.add, 'tea'), shop.call(Shop.left, 'tea')") == "(4, 4)"
        assert "it is closed" in program("shop.close(), shop.call(Shop.left, 'tea')")


def test_asyncio():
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


@pytest.mark.parametrize("options, environment, said", [
    ("peers='missing.json'", {}, "Error .*missing.json"),
    ("", {"ZMQNET_PEERS": "missing.json"}, "Error .*missing.json"),
    ("name='zulu'", {}, "Error .*has no replica 'zulu', only alpha, bravo, charlie"),
])
def test_a_wrong_peers_file_is_an_error(options, environment, said):
    with Mesh(run=0) as mesh:
        assert re.match(said, Program(mesh, V1, options, **environment).answer())
        assert not (mesh.dir / "shop.data").exists()


def test_an_initial_state_that_a_snapshot_changes_is_refused():
    source = V1 + "    def __post_init__(self):\n        self.stock['tea'] = None\n"
    with Mesh(run=0) as mesh:
        assert re.match("TypeError .*Shop.stock.tea is written as None", Program(mesh, source).answer())


def test_a_factory_of_uvicorn_waits_for_the_start():
    with Mesh(run=0) as mesh:
        (mesh.dir / "app.py").write_text(HEAD + V1 + "def make():\n    zmqnet.open(Shop, restore='missing.backup')\n    return print")
        server = mesh.spawn(sys.executable, "-m", "uvicorn", "--factory", "app:make", "--port", "0", extra_env=python.ENVIRONMENT)
        assert server.wait(30) != 0 and server.err.matching("missing.backup")


@pytest.mark.slow
def test_open_says_what_it_waits_for():
    with Mesh(run=0) as mesh:
        assert re.match("Error Shop is not ready: it is only a client of .*peers.json",
                        Program(mesh, V1, "peers='peers.json', ready_timeout=0.1").answer())
        alpha = replica(mesh, V1, "alpha")
        wait_until(lambda: alpha.proc.err.matching("Shop is not ready: .*bravo.*charlie"), 30, "alpha names the others")
        assert not alpha.proc.out.all()
        replica(mesh, V1, "bravo"), replica(mesh, V1, "charlie")
        assert alpha("shop.call(Shop.add, 'tea')") == "1"


@pytest.mark.slow
def test_calls_count_once_through_crashes():
    with Mesh(run=0) as mesh:
        programs = three(mesh, V1)
        client = Program(mesh, V1, "replica=False")
        assert programs["alpha"]("shop.using(key='k').call(Shop.add, 'tea', 5)") == "5"
        client("load.start()")
        for name in mesh.names:
            before = int(client("load.calls"))
            wait_until(lambda: int(client("load.calls")) > before, 30, "the load goes on")
            programs[name].proc.kill()
            programs[name] = replica(mesh, V1, name)
            assert programs[name]("shop.using(key='k').call(Shop.add, 'tea', 5)") == "5"
        for program in programs.values():
            program.proc.kill()
        programs = three(mesh, V1)
        assert client("load.end()") == client("shop.call(Shop.left, 'load')")
        assert programs["bravo"]("shop.using(key='k').call(Shop.add, 'tea', 6)").startswith("Refused 422 ")


@pytest.mark.slow
def test_a_call_that_is_unknown_is_retried_with_its_retry_token():
    """The first try is applied, and its answer dies with the replica."""
    source = V1.replace("        return self.stock[item]\n", """        if not os.path.exists("crashed"):
            open("crashed", "w").close()
            os.kill(os.getpid(), 9)
        return self.stock[item]\n""")
    with Mesh(run=0) as mesh:
        first = Program(mesh, "import os\n" + source)
        assert first.answer() == "None"
        assert Program(mesh, "import os\n" + source)("shop.call(Shop.add, 'tea'), shop.call(Shop.left, 'tea')") == "(1, 1)"
        assert first.proc.wait() == -9


@pytest.mark.slow
def test_a_rolling_deploy():
    with Mesh(run=0) as mesh:
        programs = three(mesh, V1)
        client = Program(mesh, V1, "peers='peers.json'")
        client("load.start()")

        programs["alpha"].end()
        refused = replica(mesh, CHANGED, "alpha").answer()
        assert refused.startswith("Error Shop has changed, but its version has not: the field calls is new; "), refused
        assert "the parameter add.by is new" in refused and refused.endswith("Write `__version__ = 2` into the class")

        for name in "alpha", "bravo":
            programs[name].end()
            new = programs[name] = replica(mesh, V2, name)
            assert new("shop.call(Shop.add, 'tea', 0, by=''), shop.call(Shop.order, Line('tea', 1))") == (
                "(0, Line(item='tea', n=1, note=''))")
            assert new("shop.call(Shop.add, 'tea', by='me')") == "Refused 501 add has no 'by' in version 1, which is in effect"
            assert new("shop.call(Shop.order, Line('tea', 1, 'x'))").startswith("Refused 501 order.line has no 'note'")
            assert new("shop.call(Shop.count)").startswith("Refused 501 there is no command 'count'")
            assert is_healthy(mesh)
        programs["bravo"].end()  # back to the old class, from a snapshot of the new one
        programs["bravo"] = replica(mesh, V1, "bravo")
        assert programs["bravo"].answer() == "None" and is_healthy(mesh)
        for name in "bravo", "charlie":
            programs[name].end()
            programs[name] = replica(mesh, V2, name)
            assert programs[name].answer() == "None" and is_healthy(mesh)

        wait_until(lambda: programs["alpha"]("shop.call(Shop.count)").isdigit(), 30, "version 2 is in effect")
        assert client("load.end()") == client("shop.call(Shop.left, 'load')")
        states = {program("shop._host.tenure.replica.read_local(lambda: shop._host.tenure.machine.contents.state)")
                  for program in programs.values()}
        assert len(states) == 1 and int(re.search(r"calls=(\d+)", states.pop())[1]) >= 100
        assert is_healthy(mesh)
        assert not [line for program in programs.values() for line in program.proc.err.matching("differ")]

        programs["alpha"].end()
        assert replica(mesh, V2, "alpha")("shop.close()") == "None"
        assert replica(mesh, V1, "alpha").answer().startswith("Error Shop has the version 1, but 2 is in effect")
        (mesh.dir / "alpha/replica.json").unlink()  # it may lag, so the log has the last word
        assert re.match("Error .*needs version 2 of the program", replica(mesh, V1, "alpha").answer())


@pytest.mark.slow
def test_a_changed_class_cannot_join_with_an_empty_directory():
    with Mesh(run=0) as mesh:
        programs = three(mesh, V1)
        assert programs["bravo"]("shop.call(Shop.add, 'tea')") == "1"
        programs["alpha"].end()
        assert "its version has not" in Program(mesh, CHANGED, "name='alpha', data_dir='empty'").answer()
        assert Program(mesh, V1, "name='alpha', data_dir='empty'")("shop.call(Shop.add, 'tea')") == "2"
        assert is_healthy(mesh)


@pytest.mark.slow
def test_a_sole_member_needs_no_version():
    with Mesh(run=0) as mesh:
        def run(source, line, options=""):
            program = Program(mesh, source, options)
            answer = program(line)
            program.end()
            return answer
        assert run(V1, "shop.call(Shop.add, 'tea')") == "1"
        assert run(CHANGED, "shop.call(Shop.add, 'tea', by='me'), shop.call(Shop.count)") == "(2, 1)"
        assert run(V2, "shop.call(Shop.count)", "announced_version=1") == "1"
        assert run(V2, "shop.call(Shop.count)") == "101"
        refused = Program(mesh, V2.replace("dict[str, int]", "dict[str, str]")).answer()
        assert "Shop.stock.tea is written as 2, and cannot be read" in refused, refused
        assert run(V2, "shop.call(Shop.left, 'tea')") == "2"


@pytest.mark.slow
def test_the_replay_of_a_sole_member_is_checked():
    with Mesh(run=0) as mesh:
        program = Program(mesh, V1)
        # The record of an entry goes to the disk with the next one.
        assert program("shop.call(Shop.add, 'tea', -1)") == "Refused 409 sold out"
        assert program("shop.call(Shop.add, 'rum'), shop.call(Shop.add, 'rum')") == "(1, 2)"
        program.proc.kill()
        assert "replay" in Program(mesh, CHANGED.replace("< 0", "< -5")).answer()
        assert Program(mesh, CHANGED)("shop.call(Shop.left, 'tea'), shop.call(Shop.count)") == "(0, 0)"


@pytest.mark.slow
def test_the_same_directory_grows_to_three_replicas():
    with Mesh(run=0, keyed=True) as mesh:
        for source in V1, CHANGED:  # those who join could not replay what the first class has done
            program = Program(mesh, source.replace("< 0", "< -5") if source is V1 else source)
            assert program("shop.call(Shop.add, 'tea', -1 if 'count' not in dir(Shop) else 3)") in ("-1", "2")
            program.end()
        others = [replica(mesh, CHANGED, name) for name in ("alpha", "charlie")]
        bravo = Program(mesh, CHANGED, ZMQNET_NAME="bravo")
        assert bravo("shop.call(Shop.add, 'tea')") == "3" and is_healthy(mesh)
        bravo.end()
        assert [other("shop.call(Shop.add, 'tea')") for other in others] == ["4", "5"]
        assert re.match("Error .*bravo", Program(mesh, CHANGED).answer())


@pytest.mark.slow
def test_a_backup_has_the_schema_and_the_keys():
    with Mesh(run=0) as mesh:
        program = Program(mesh, V1)
        assert program("shop.using(key='k').call(Shop.add, 'tea'), shop.client.backup('last.backup') > 0") == "(1, True)"
        restored = Program(mesh, V2, "data_dir='restored', restore='last.backup'")
        assert restored("shop.using(key='k').call(Shop.add, 'tea'), shop.call(Shop.count)") == "(1, 100)"


TYPES = HEAD + V1 + """
    def plain(self) -> int:
        return self.left("tea")

@dataclass
class Other:
    @zmqnet.command
    def go(self) -> None: ...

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
"""


@pytest.mark.slow
def test_mypy_checks_arguments_and_results(tmp_path):
    pytest.importorskip("mypy", reason="no mypy here: `make check` installs it")
    (tmp_path / "typed.py").write_text(TYPES)
    done = subprocess.run([sys.executable, "-m", "mypy", "--strict", "--follow-imports=silent", "typed.py"], cwd=tmp_path,
                          env=env.clean({"MYPYPATH": str(python.PACKAGE)}), text=True, capture_output=True, check=False)
    wrong = {number for number, line in enumerate(TYPES.splitlines(), 1) if line.endswith("# wrong")}
    assert set(map(int, re.findall(r"^typed.py:(\d+): error", done.stdout, re.M))) == wrong, done.stdout + done.stderr
