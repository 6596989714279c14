# SPDX-License-Identifier: MIT
"""export, import, shell and rehearse of `python -m zmqnet`."""

import json
import re
import sys
import types

import pytest
from test_python_sandbox import define, do

from support import env, python
from support.disks import flip
from support.services import Services
from support.wait import wait_until

zmqnet = python.import_package()

from zmqnet.service import exchange  # noqa: E402
from zmqnet.testing import Sandbox  # noqa: E402
from zmqnet.service.backups import deploy_on  # noqa: E402
from zmqnet.tools import data  # noqa: E402

OLD = """
import datetime, decimal, typing, uuid, pydantic, zmqnet
from dataclasses import dataclass

@dataclass
class Member:
    name: str
    fee: int
    note: str = ""  # old

@dataclass
class Club:
    motto: str = ""
    year: int = 0  # old
    visits: zmqnet.Table[tuple[datetime.datetime, decimal.Decimal, bytes], float] = zmqnet.table()  # old
    members: zmqnet.Table[int, Member] = zmqnet.table()
    by_name = zmqnet.index(members, lambda member: member.name, unique=True)

    @zmqnet.command
    def fill(self) -> int:
        self.year, self.motto = 1999, '"\\u00e9' * 260_000
        self.visits[zmqnet.context().time, decimal.Decimal("1.50"), b"\\0\\xff"] = float("inf")
        self.members.update({1: Member("Ada", -1, "kept\\n\\u2028"), 2: Member("Bob", 5)})
        zmqnet.enqueue(Club.mail, 1)
        zmqnet.set_timer(None, 0, Club.leave, 1)
        zmqnet.set_timer("a \\0\\n key", 60, Club.leave, 2)
        return 2

    @zmqnet.command
    def leave(self, id: int) -> None:
        open("has-run", "w")

    @zmqnet.task()
    def mail(task: zmqnet.Task, id: int) -> None:
        open("has-run", "w")

    @zmqnet.query
    def fees(self) -> list[int]:
        return [member.fee for member in self.by_name.range()]
"""
NEW = "".join(line for line in OLD.splitlines(True) if "# old" not in line).replace(
    "fee: int\n", "fee: typing.Annotated[int, pydantic.Field(ge=0)]\n    is_new: bool = False\n"
)
NEW += '    removed = zmqnet.Removed("members[].note")\n'
MIGRATION = """
    @zmqnet.migration(2)
    def double(data: zmqnet.StoredData) -> None:
        members = data.table("members")
        members[2] = {**members[2], "fee": 2 * members[2]["fee"]}
"""
ADA = '{"type": "row", "table": "members", "key": 1, "value": {"name": "Ada", "fee": 1}}'


def club(source):
    module = sys.modules["club"] = types.ModuleType("club")
    exec(source, vars(module))
    return module.Club


def load(tmp_path, lines, cls):
    (tmp_path / "file").write_bytes(b"\n".join(lines))
    return data.load_file(str(tmp_path / "file"), cls)


@pytest.mark.quick
def test_an_export_keeps_what_the_release_does_not_know(tmp_path):
    def records(store):
        """An import sets each item anew, for its absolute time. The records say when and how."""
        set_times = {b"w": rb" \d{16} \d{16}(?= \d{4}\n)", b"n": rb" \d{16}"}
        return {
            key: re.sub(set_times.get(key[:1], b"^"), b"", value, count=1)
            for key, value in store.scan(b"", b"\xff")
            if key not in (b"s", b"r", b"m")
        }

    old, new = club(OLD), club(NEW)
    sandbox = Sandbox(old)
    sandbox.using(key="k").call(old.fill)
    store = sandbox.upgrade(new)._world.read()
    lines = list(exchange.lines_of(store))
    copy = load(tmp_path, lines, new)
    assert records(copy) == records(store) and list(exchange.lines_of(copy)) == lines
    with pytest.raises(zmqnet.Error, match="incomplete"):
        load(tmp_path, lines[:-1], new)

    migrating = club(NEW + MIGRATION)
    for _ in range(2):  # the migration runs only the first time
        lines = list(exchange.lines_of(copy := load(tmp_path, lines, migrating)))
        assert deploy_on(zmqnet._native.World(0, copy), migrating).call(migrating.fees) == [-1, 10]
    with pytest.raises(zmqnet.Error, match="migrated to version 2"):
        load(tmp_path, lines, new)


@pytest.mark.parametrize(
    "line, text",
    [
        (ADA, r"members\[1\] appears twice"),
        (ADA.replace('"key": 1', '"key": 2'), "name must be unique"),
        (ADA.replace('"key": 1', '"key": "2"'), "a key of members must be int"),
        (ADA.replace('"fee": 1', '"fee": "1"'), r"members\[1\].fee must be int"),
        (ADA.replace('"fee": 1', '"fee": -1'), "fee is not valid"),
        (ADA.replace('"fee": 1', '"fee": 1, "fees": 2'), "has the field 'fees'"),
        (ADA.replace("members", "motto"), "no table 'motto'. Its tables are stored as members"),
        (ADA.replace('"key"', '"id"'), 'needs the member "key"'),
        (ADA[:-1], "not valid JSON"),
        ("\udcff", "not valid UTF-8"),
        ("[]", "must be an object"),
        pytest.param(
            json.dumps({"type": "field", "name": "motto", "value": "x" * (1 << 20)}),
            "1 MiB",
            id="large",
        ),
        (
            '{"type": "timer", "call": "leave", "args": {"id": 1}, "due": "2030-01-01T00:00:00"}',
            '"due" must be a time',
        ),
        (
            '{"type": "timer", "call": "leave", "due": "2030-01-01T00:00:00Z"}',
            "leave.id is missing",
        ),
        ('{"type": "task", "call": "leave"}', "has no task leave"),
    ],
)
def test_an_invalid_line_is_named(tmp_path, line, text):
    with pytest.raises(zmqnet.Error, match=f"line 3.*{text}.*Nothing was imported"):
        load(tmp_path, [ADA.encode(), b"", line.encode(errors="surrogateescape")], club(NEW))


def test_an_import_refuses_an_undeclared_rename(tmp_path):
    old, new = (f"class S:\n n: int = 0\n {name}: int = 0" for name in ("last_id", "last_order"))
    do(sandbox := Sandbox(define(old)), lambda s: setattr(s, "last_id", 7))
    sandbox.save(tmp_path / "saved.json")
    lines = (tmp_path / "saved.json").read_bytes().splitlines()
    with pytest.raises(zmqnet.Error, match="S.last_order is new, .*Nothing was imported"):
        load(tmp_path, lines, define(new))
    load(tmp_path, lines, define(f"{new}\n removed = zmqnet.Removed('last_id')"))


@pytest.mark.limit(180)
def test_tools_run_no_work_even_if_the_module_opens_the_service():
    opens = "\nprint('noise')\nclub = zmqnet.open(Club, name='alpha', data_dir='alpha.data')\nclub.while_leading(print)\n"
    with Services(1) as mesh:
        for module, source in dict(
            both=OLD + "zmqnet.open_all(Club, type('Bar', (Club,), {}))",
            old=OLD,
            new=NEW + MIGRATION + opens,
            broken=NEW + MIGRATION.replace("[2]", "[3]"),
            misfit=OLD.replace("fee: int", "fee: str"),
            renamed=OLD.replace("def mail", "def post"),
        ).items():
            mesh.write(module, source)
        mesh.serve("old:Club", "--paused")
        mesh.append({"call": "fill"}, "Club")
        assert mesh.zmqnet("backup", "backup").code == 0
        exported = mesh.tool("export", "new:Club", "-").out
        assert (
            exported == mesh.tool("export", "Club", "--backup", "backup", "-").out
            and '"note":"kept' in exported
        )
        assert "already has data" in mesh.tool("import", "new:Club", "-", stdin=ADA).err

        shell = mesh.tool(
            "shell", "new:Club", stdin="print(state.fees(), len(work))\ndel state.members[1]"
        )
        assert (shell.code, shell.out) == (1, "[-1, 10] 3\n") and "read-only" in shell.err
        for module, code, text in [
            ("new", 1, "Club.visits is stored, but the class does not have it"),
            ("broken", 1, "KeyError: 3"),
            ("misfit", 1, "is stored as integer"),
            ("renamed", 1, "does not have mail"),
        ]:
            done = mesh.tool("rehearse", f"{module}:Club", "backup")
            assert done.code == code and text in done.out + done.err, done
        done = mesh.tool("rehearse", "new:Club", "backup", "--unused", "Club.visits")
        assert done.code == 0 and "migration 2 (double) has succeeded" in done.out, done
        assert mesh.tool("export", "both:Club", "--program", "Club", "-").out == exported
        assert mesh.tool("export", "Other", "--backup", "backup", "-").code == 2

        (mesh.dir / "file").write_text(ADA)
        assert mesh.tool("export", "Club", "file").code == 2
        assert mesh.tool("export", "Club", "--force", "file").code == 0
        flip(mesh.dir / "backup", 5000)
        assert mesh.tool("export", "Club", "--backup", "backup", "file").code == 1
        assert (mesh.dir / "file").read_text() == exported and not (mesh.dir / "has-run").exists()


@pytest.mark.limit(180)
def test_an_interrupted_import_is_invisible_and_can_be_repeated():
    task = '{"type": "task", "call": "mail", "args": {"id": 1}}\n'
    with Services(3) as mesh:
        mesh.write("new", NEW)
        mesh.serve("new:Club")
        mesh.operate({"admin": "begin_import", "id": "first"}, "Club")
        mesh.operate({"admin": "import", "id": "first", "text": f"{ADA}\n{task}"}, "Club")
        mesh.serve("new:Club")
        with pytest.raises(zmqnet.Refused, match="an import has not finished"):
            mesh.append({"call": "leave", "args": {"id": 1}}, "Club")
        assert mesh.zmqnet("query", "-t", "1s", '{"call": "fees"}').code != 0
        wait_until(
            lambda: "an import has not finished" in str(mesh.zmqnet("status")),
            30,
            "the status reports it",
        )
        assert mesh.reports("program", needs_person=True)["action"] == "repeat_import"
        mesh.reports("not_serving", remedy="refuses every call", needs_person=True)
        assert mesh.health()["verdict"] == "unavailable"
        assert (
            "incomplete" in mesh.tool("export", "Club", "-").err
            and not (mesh.dir / "has-run").exists()
        )

        assert "the input is empty" in mesh.tool("import", "new:Club", "-").err
        done = mesh.tool("import", "new:Club", "-", stdin=task + ADA.replace("1", "7"))
        assert done.code == 0 and "keep their defaults: motto" in done.err
        with pytest.raises(zmqnet.Refused, match="another import"):
            mesh.operate({"admin": "import", "id": "first", "text": task}, "Club")
        with pytest.raises(zmqnet.Refused, match="already has data"):
            mesh.operate({"admin": "begin_import", "id": "third"}, "Club")
        assert (
            mesh.read({"call": "fees"}, "Club") == [7]
            and mesh.zmqnet("wait", "--log", "-t", "60s", seconds=70).code == 0
        )
        wait_until((mesh.dir / "has-run").exists, 30, "the service runs the imported task")


@pytest.mark.limit(900)
def test_200_000_records_are_the_same_after_an_export_and_an_import():
    def records():
        """The keys of queues contain serial numbers, so timers and tasks are compared through the export."""
        assert mesh.zmqnet("backup", "--force", "backup", seconds=120).code == 0
        lines = mesh.zmqnet("inspect", "--records", "backup", seconds=120).out.splitlines()
        return [line for line in lines if "\t" in line and line[0] in "ftikeb"]

    with Services(1) as mesh:
        mesh.write(
            "jobs",
            (env.ROOT / "examples/jobs/jobs.py").read_text() + """
@dataclass
class Filled(Jobs):
    @zmqnet.command
    def fill(self) -> None:
        for n in range(1000):
            self.submit("mail", str(n), n % 7, webhook="http://localhost/")
        for n in range(2):
            job = self.claim("mail")
            self.complete(job.id, job.token, "sent")
""",
        )
        mesh.serve("jobs:Filled", "--paused")
        for n in range(200):  # small commands, which a busy machine finishes within `run_timeout`
            mesh.append({"call": "fill", "key": str(n)}, "Filled")
        before, summary = (
            records(),
            "rows: 200000, fields: 1, timers and tasks: 800, idempotency keys: 200",
        )
        assert len(before) > 400_000 and summary in mesh.tool("export", "Filled", "first").err
        mesh.serve("jobs:Filled", "--paused", data="2")
        assert summary in mesh.tool("import", "jobs:Filled", "first").err.replace(",000", "000")
        assert mesh.tool("export", "Filled", "second").code == 0
        is_same = (
            records() == before,
            (mesh.dir / "first").read_bytes() == (mesh.dir / "second").read_bytes(),
        )
        assert is_same == (True, True)  # pytest would take minutes to show a difference
