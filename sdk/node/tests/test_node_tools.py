# SPDX-License-Identifier: MIT
"""zmqnet-service, and that it agrees with `python -m zmqnet`."""

import json
import os
import sys

import pytest

from support import built, env, nodejs, ports, proc, python
from support.mesh import Mesh
from support.wait import wait_until

pytestmark = nodejs.unsanitized


IN_PYTHON = """
import dataclasses, sys, zmqnet

@dataclasses.dataclass
class App:
    n: int = 2**70 + 1
    x: float = 1.0

    @zmqnet.command
    def fill(self, n: int, x: float) -> None:
        self.n = n
        zmqnet.set_timer("é", 1e6, App.fill, n, x)
        zmqnet.enqueue(App.send, 1)
        zmqnet.enqueue(App.send, n)

    @zmqnet.task(attempts=1)
    @staticmethod
    def send(task: zmqnet.Task, n: int) -> None:
        open("fixed").close()

zmqnet.open(App, data_dir="first", timeout=60).using(key="k").call(App.fill, 2**64 + 1, 2.0)
print("ready")
sys.stdin.read()
"""


@pytest.fixture
def mesh():
    with Mesh(1, run=0) as mesh:
        (mesh.dir / "peers.json").unlink()
        nodejs.install(mesh)
        nodejs.install_zod()
        nodejs.copy("tools_app.mjs", mesh.dir / "app.mjs")
        (mesh.dir / "port").write_text(str(ports.take(1)[0]))
        yield mesh


def tool(mesh, *args, language="node", code=0, **more):
    command = (
        [built.package_node() / "tools/main.mjs"]
        if language == "node"
        else [sys.executable, "-m", "zmqnet"]
    )
    environment = python.ENVIRONMENT | {"PATH": f"{env.BUILD}:{os.environ['PATH']}"}
    done = proc.run(*command, *args, cwd=mesh.dir, extra_env=environment, seconds=60, **more)
    assert done.code == code, done
    return done


def ready(program):
    wait_until(lambda: program.out.matching("ready"), 30, "the service is open")


def fill(mesh, language="node"):
    """Waits until two tasks are suspended."""
    ready(
        mesh.spawn("node", "app.mjs", "first", "fill")
        if language == "node"
        else python.start(mesh, IN_PYTHON)
    )

    def suspended():
        return (
            tool(mesh, "export", "App", "-", "--data", "first").out.count('"suspended":true') == 2
        )

    wait_until(suspended, 30, "both tasks are suspended")


@pytest.mark.slow
@pytest.mark.limit(120)
@pytest.mark.parametrize("language", ["node", "python"])
def test_the_exports_of_both_languages_agree(mesh, language):
    fill(mesh, language)
    export = "export", "App", "-", "--data", "first"
    assert tool(mesh, *export).out == tool(mesh, *export, language="python").out != ""


@pytest.mark.slow
@pytest.mark.limit(120)
def test_an_import_restores_what_was_exported(mesh):
    fill(mesh)
    (mesh.dir / "all.jsonl").write_text("mine")
    assert "was not replaced" in tool(mesh, "export", "./app.mjs:App", "all.jsonl", code=2).err
    tool(mesh, "export", "./app.mjs:App", "--force", "all.jsonl")
    exported = (mesh.dir / "all.jsonl").read_text()
    assert (mesh.dir / "all.jsonl").stat().st_mode & 0o777 == 0o600
    assert "already has data" in tool(mesh, "import", "app.mjs:App", "all.jsonl", code=1).err

    tool(mesh, "import", "app.mjs:App", "all.jsonl", "--data", "new")
    for directory in "new", "running":
        ready(mesh.spawn("node", "app.mjs", directory))
    load = "import", "app.mjs:App", "-", "--data", "running"
    assert (
        "is incomplete"
        in tool(mesh, *load, stdin=exported.removesuffix('{"type":"end"}\n').encode(), code=1).err
    )
    assert "the input is empty" in tool(mesh, *load, code=1).err
    tool(mesh, *load, stdin=exported.encode())
    for directory in "new", "running":
        assert tool(mesh, "export", "app.mjs:App", "-", "--data", directory).out == exported


@pytest.mark.slow
@pytest.mark.limit(120)
def test_an_older_export_is_migrated_before_it_is_imported(mesh):
    fill(mesh)
    tool(mesh, "export", "./app.mjs:App", "all.jsonl")
    done = tool(mesh, "import", "app.mjs:Broken", "all.jsonl", "--data", "new", code=1)
    assert "Nothing was imported" in done.err and not (mesh.dir / "new").exists()
    tool(mesh, "import", "app.mjs:Next", "all.jsonl", "--data", "new")

    ready(mesh.spawn("node", "app.mjs", "old"))
    done = tool(mesh, "import", "app.mjs:Next", "all.jsonl", "--data", "old", code=1)
    assert "the file has version 2, but App has version 1" in done.err


@pytest.mark.slow
@pytest.mark.limit(120)
def test_an_invalid_file_changes_nothing(mesh):
    def row(key, value, table="users"):
        return json.dumps({"type": "row", "table": table, "key": key, "value": value}).encode()

    first = (
        b"\xef\xbb\xbf"
        + row(1, {"name": "ada", "born": {"$date": "1815-12-10T12:00:00+01:00"}})
        + b"\r\n\n"
    )
    for line, problem in (
        (b"{", "not valid JSON"),
        (b'"\xff"', "not valid UTF-8"),
        (b'{"type": "task", "call": "sned"}', "has no task sned"),
        (b'{"type": "timer", "call": "tick", "due": "2030-01-01T12:00:00"}', "must be a time"),
        (row(2, {"name": 1}), "users[2].name is not valid"),
        (row(2, {"name": "", "nmae": ""}), "users[2].nmae does not exist"),
        (row(1, {"name": "bob"}), "appears twice"),
        (row(2, {"name": "ada"}), "must be unique"),
        (row(2**53 + 1, 0, "any"), "would be rounded"),
        (row("\ud800", 0, "any"), "surrogate"),
        (row(1, 0, "__proto__"), "has no table"),
        (row(1, {"$date": "2030-02-30T00:00:00Z"}, "any"), "must be a time"),
        (row(1, {"$bigint": 1.5}, "any"), "string of digits"),
    ):
        done = tool(mesh, "import", "app.mjs:App", "-", stdin=first + line, code=1)
        assert "line 3" in done.err and problem in done.err, done
    assert not (mesh.dir / "first").exists()
    done = tool(
        mesh, "import", "app.mjs:App", "-", stdin=first + b'{"type": "task", "call": "send"}'
    )
    assert "rows: 1, fields: 0, timers and tasks: 1" in done.err and "has failed" not in done.err


@pytest.mark.slow
@pytest.mark.limit(120)
def test_an_import_fills_in_defaults_and_a_child_of_the_module_opens_nothing(mesh):
    app = mesh.dir / "app.mjs"
    app.write_text(
        app.read_text().replace(
            "born:",
            'plan: z.object({ days: z.number().default(7) }), role: z.string().default("guest"), born:',
            1,
        )
    )
    nodejs.copy("tools_child.mjs", mesh.dir / "child.mjs")
    nodejs.copy("tools_parent.mjs", mesh.dir / "parent.mjs")
    row = {"type": "row", "table": "users", "key": 1, "value": {"name": "ada", "plan": {}}}
    assert (
        "keep their defaults: note"
        in tool(mesh, "import", "parent.mjs:App", "-", stdin=json.dumps(row).encode()).err
    )
    assert not (mesh.dir / "child.data").exists()
    ready(mesh.spawn("node", "app.mjs", "first"))
    assert tool(mesh, "export", "app.mjs:App", "-").jsons[1]["value"] == {
        "name": "ada",
        "plan": {"days": 7},
        "role": "guest",
    }


@pytest.mark.slow
def test_rehearse_reports_whether_a_deploy_would_succeed(mesh):
    fill(mesh)
    for source in "last.backup", "first":
        out = tool(mesh, "rehearse", "app.mjs:Next", source).out
        for part in "migration 2 has succeeded", "pause: ", "peak memory: ", "final size: ":
            assert part in out
    done = tool(mesh, "rehearse", "app.mjs:Broken", "last.backup", code=1)
    assert (
        "the deploy would fail" in done.err and "TypeError" in done.err and "app.mjs:" in done.err
    )
    done = tool(mesh, "rehearse", "app.mjs:Unfit", "last.backup", code=1)
    assert (
        'users["é"].age is not valid' in done.out
        and "its tasks would wait (2 are stored)" in done.out
    )
    hiding = "rehearse", "app.mjs:Hiding", "last.backup"
    assert "App.typo is stored, but unknown" in tool(mesh, *hiding, code=1).out
    tool(mesh, *hiding, "--unused", "App.typo", "--unused", "App.other")
    assert "cannot be read" in tool(mesh, "rehearse", "app.mjs:Next", "app.mjs", code=2).err
    for wrong in (
        ["App"],
        ["app.mjs:Missing"],
        ["app.mjs:Next", "--program", "Other"],
        ["app.mjs:Next", "--all"],
    ):
        tool(mesh, "rehearse", *wrong, "last.backup", code=2)


@pytest.mark.parametrize("language", ["node", "python"])
def test_a_suggested_command_can_be_pasted(language):
    with Mesh(1, run=0) as mesh:
        data = mesh.dir / "it's $(here); now"
        mesh.start(
            "alpha", argv=[env.ZMQNET, "-p", mesh.path, "serve", "-n", "alpha", "--data", data]
        )
        assert mesh.zmqnet("wait", "--log", "-t", "60s", seconds=70).code == 0
        done = tool(mesh, "export", "--data", data, "Absent", "-", language=language, code=2)
        command = done.err.partition("run: ")[2]
        pasted = proc.run("sh", "-c", f"PATH={env.BUILD}; {command}")
        assert pasted.code == 0 and "alpha" in pasted.out, (command, pasted)


COUNTER = """
import { service, table } from "zmqnet";
const state = () => ({ total: 0, rows: table({ defaults: { n: 0 } }) });
export const Old = service({ name: "S", state });
const migrations = { 2: (data) => void data.fields.set("total", "five") };
export const New = service({ name: "S", state, migrations });
"""


def test_an_edited_export_keeps_its_types_unless_a_migration_follows(mesh):
    (mesh.dir / "counter.mjs").write_text(COUNTER)

    def load(name, line, code):
        fields = {"total": {"type": [{"kind": "unknown"}], "default": 0}}
        header = {"type": "schema", "format": 1, "version": 1, "fields": fields}
        lines = header, line, {"type": "end"}
        (mesh.dir / "in.jsonl").write_text("".join(json.dumps(each) + "\n" for each in lines))
        return tool(mesh, "import", f"counter.mjs:{name}", "in.jsonl", "--data", "new", code=code)

    row = {"type": "row", "table": "rows", "key": 1, "value": {"n": {"$number": "NaN"}}}
    field = {"type": "field", "name": "total", "value": "5"}
    assert "rows[1].n would change from a finite number to NaN" in load("Old", row, 1).err
    assert "total would change from a number to a string" in load("Old", field, 1).err
    assert not (mesh.dir / "new").exists()
    assert "imported S" in load("New", field, 0).err
