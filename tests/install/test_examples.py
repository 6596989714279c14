# SPDX-License-Identifier: MIT
"""The examples, built with the installed library as their first comment says, do what it says."""

import subprocess

import pytest
from test_install import Installed, pytestmark  # noqa: F401 - the skip is ours too

from support import env
from support.mesh import Mesh
from support.wait import wait_until
from support.web import Web


@pytest.fixture(name="example", scope="module")
def _example(tmp_path_factory):
    """Compiles an example; returns what has to stand in front of its arguments."""
    installed = Installed(tmp_path_factory.mktemp("destdir"))
    out = tmp_path_factory.mktemp("bin")

    def compile_(name, *libraries, more=()):
        flags = installed.pkg_config("--cflags", "--libs", *libraries)
        program = out / name.replace("/", "-")
        sources = [env.ROOT / "examples" / f"{source}.c" for source in (name, *more)]
        subprocess.run(
            ["cc", "-std=gnu23", *env.warnings(), *sources, "-o", program, *flags], check=True
        )
        return ["env", f"LD_LIBRARY_PATH={installed.lib}", program]

    return compile_


def _tell(proc, line):
    """The next line of output after this line of input."""
    seen = len(proc.out.all())
    proc.write(line + "\n")
    wait_until(lambda: len(proc.out.all()) > seen, 20, f"an answer to {line}")
    return proc.out.all()[seen]


def _ask_value(proc):
    """The counter's value now: an empty line shows it."""
    return int(_tell(proc, ""))


def test_counter_is_equal_everywhere(example):
    counter = example("counter")
    with Mesh(run=0) as mesh:
        procs = [mesh.spawn(*counter, mesh.path, name) for name in mesh.names]
        for name in mesh.names:
            mesh.wait_up(name, mesh.names)
        for number in range(1, 11):
            for proc in procs:
                proc.write(f"{number}\n")
        for proc in procs:
            wait_until(lambda: len(proc.out.all()) == 10, 20, "ten broadcasts are complete")
        assert [_ask_value(proc) for proc in procs] == [3 * sum(range(1, 11))] * 3
        procs[1].write("-65\n")
        wait_until(lambda: len(procs[1].out.all()) == 12, 20, "one more")
        assert [_ask_value(proc) for proc in procs] == [100] * 3
        procs[2].write("a lot\n")
        wait_until(lambda: procs[2].err.matching("^a lot: "), 20, "what is no number is refused")
        for proc in procs:
            proc.close_stdin()
        assert [proc.wait() for proc in procs] == [0, 0, 0]


@pytest.mark.quick
def test_counter_reports_what_is_missing(example):
    counter = example("counter")
    with Mesh(run=0) as mesh:
        proc = mesh.spawn(*counter, mesh.path, "alpha")
        proc.write("5\n")
        missing = "^  (bravo|charlie): never_sent connection refused"
        wait_until(lambda: proc.err.matching(missing), 20, "one is missing")
        assert _ask_value(proc) == 5
        proc.close_stdin()
        assert proc.wait() == 0


def test_an_embedded_node_sends_and_receives(example):
    embed = example("embed")
    with Mesh(run=2) as mesh:
        proc = mesh.spawn(*embed, mesh.path, "charlie")
        for name in mesh.names:
            mesh.wait_up(name, mesh.names)
        assert mesh.send("to all").code == 0
        wait_until(lambda: proc.out.matching("^deliver bravo to all$"), 20, "charlie delivers")
        proc.write("from charlie\n")
        wait_until(lambda: proc.out.matching("^receipt 3/3 "), 20, "the receipt")
        assert mesh.wait_delivered("alpha", "from charlie")[0].origin == "charlie"
        proc.close_stdin()
        assert proc.wait() == 0


def test_a_program_serves_its_numbers_over_http(example):
    """Its numbers stand beside those of the mesh; only a program that asks for HTTP gets libmicrohttpd."""
    votes = example("http/votes", "zmqnet-http")
    with Mesh(run=0) as mesh:
        web = Web(mesh)
        procs = [
            mesh.spawn(*votes, mesh.path, name, f"localhost:{web.port[name]}")
            for name in mesh.names
        ]
        for name in mesh.names:
            mesh.wait_up(name, mesh.names)
        assert [web.post("alpha", "/send", vote).code for vote in ("yes", "yes", "perhaps")] == [
            200,
            200,
            422,
        ]
        assert web.get("bravo", "/readyz").code == 200
        assert "\nyes_total 2\n" in web.get("bravo", "/metrics").text
        assert web.get("charlie", "/status").json["numbers"] == [
            {"name": "yes_total", "help": "Votes in favour.", "value": 2}
        ]
        for proc in procs:
            proc.close_stdin()
        assert [proc.wait() for proc in procs] == [0, 0, 0]
    *environment, plain = example("counter")
    needed = subprocess.run(
        [*environment, "ldd", plain], check=True, stdout=subprocess.PIPE, text=True
    ).stdout
    assert "jansson" in needed and "microhttpd" not in needed


def test_sqlite_database_is_equal_everywhere(example):
    """Also after a crash, and in a new mesh that begins with a backup. Nothing that would differ between the replicas gets
    into the database."""
    if subprocess.run(["pkg-config", "--exists", "sqlite3"], check=False).returncode != 0:
        pytest.skip("SQLite is not installed")
    replica = example("sqlite/replica", "sqlite3", more=["sqlite/database", "sqlite/sandbox"])
    with Mesh(run=0) as mesh:

        def start(name, *backup):
            return mesh.spawn(
                *replica, mesh.path, name, mesh.dir / (name + "-new" * len(backup)), *backup
            )

        def end_equal(procs):
            for proc in procs:
                assert _tell(proc, "SELECT group_concat(id || word) FROM t") == "1one!,2two!,3three"
            for proc in procs:
                proc.close_stdin()
            assert [proc.wait() for proc in procs] == [0, 0, 0]

        alpha, bravo, charlie = procs = [start(name) for name in mesh.names]
        wait_until(
            lambda: _tell(alpha, "CREATE TABLE IF NOT EXISTS t (id INTEGER PRIMARY KEY, word)")
            == "ok",
            20,
            "a leader",
        )
        assert _tell(bravo, "INSERT INTO t (word) VALUES ('one'), ('two')") == "ok"
        for refused in (
            "INSERT INTO t VALUES (1, 'again')",
            "INSERT INTO t (word) VALUES (random())",
            "INSERT INTO t (word) VALUES ('half'); COMMIT",
            "UPDATE log SET last = 0",
        ):
            assert _tell(alpha, refused).startswith("refused: "), refused
        charlie.kill()
        assert _tell(alpha, "UPDATE t SET word = word || '!'") == "ok"
        procs[2] = start("charlie")
        assert _tell(procs[2], "INSERT INTO t (word) VALUES ('three')") == "ok"
        backup = mesh.dir / "backup"
        assert mesh.zmqnet("backup", backup).code == 0
        end_equal(procs)
        procs = [start(name, backup) for name in mesh.names]
        wait_until(lambda: _tell(procs[0], "SELECT 1") == "1", 20, "a leader of the new log")
        end_equal(procs)
