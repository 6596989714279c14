# SPDX-License-Identifier: MIT
"""examples/locks, examples/log_counter.c and examples/sqlite, with real processes."""

import re
import sqlite3

import pytest

from support import env, wire
from support.mesh import Mesh
from support.wait import wait_until

HELD, NOT_HELD = 2, 3  # enum locks_code
INTERNAL = 403


def start(mesh, program, name):
    return mesh.spawn(env.BUILD / program, mesh.path, name, mesh.dir / name)


def tell(proc, line):
    """The next line of output after this line of input."""
    seen = len(proc.out.all())
    proc.write(line + "\n")
    wait_until(lambda: len(proc.out.all()) > seen, 30, f"an answer to {line}")
    return proc.out.all()[seen]


def append(mesh, via, line):
    """(code, reply) of an entry, or None if it has failed."""
    with mesh.client(via) as client:
        client.send(client.append_body(line, 10000, target=via))
        answer = client.recv(15)
    if not answer or answer.code != 0:
        return None
    response = wire.log_response(answer)
    return None if response.status else (response.code, response.reply.decode())


def job_terms(procs):
    """The terms in which each replica has run the job."""
    return {
        name: {int(term) for term in re.findall(r"in term (\d+)", proc.out.text())}
        for name, proc in procs.items()
    }


@pytest.mark.limit(90)
@pytest.mark.quick
def test_lock_outlives_the_leader_and_then_expires():
    with Mesh(run=0) as mesh:
        procs = {name: start(mesh, "locks-replica", name) for name in mesh.names}
        wait_until(lambda: any(job_terms(procs).values()), 30, "a replica runs the job")
        term, leader = max((max(terms), name) for name, terms in job_terms(procs).items() if terms)
        other = next(name for name in mesh.names if name != leader)
        code, lasting = append(mesh, other, "acquire lasting 3600000")
        assert code == 0
        code, brief = append(mesh, other, "acquire brief 300")
        assert code == 0

        procs[leader].kill()
        wait_until(
            lambda: max(set().union(*job_terms(procs).values())) > term,
            30,
            "another one runs the job",
        )
        assert append(mesh, other, "expire lasting")[0] == INTERNAL
        assert append(mesh, other, "acquire lasting 300")[0] == HELD
        assert append(mesh, other, f"work lasting {lasting}") == (0, "1")

        def acquire():
            code, token = append(mesh, other, "acquire brief 3600000")
            return code == 0 and token

        successor = wait_until(acquire, 30, "the brief lock expires")
        assert [*map(int, successor.split("."))] > [*map(int, brief.split("."))]
        assert append(mesh, other, f"work brief {brief}")[0] == NOT_HELD
        assert append(mesh, other, f"work brief {successor}") == (0, "2")
        terms = [term for of_one in job_terms(procs).values() for term in of_one]
        assert len(terms) == len(set(terms)), "one replica in each term"


@pytest.mark.limit(90)
def test_counter_survives_a_crash_of_all_replicas():
    with Mesh(run=0) as mesh:

        def start_all():
            procs = [start(mesh, "log-counter", name) for name in mesh.names]
            wait_until(lambda: not tell(procs[0], "").startswith("not read"), 30, "a leader")
            return procs

        procs = start_all()
        assert [tell(proc, "5") for proc in procs] == ["5", "10", "15"]
        for refused in ("many", str(2**63 - 1)):
            assert tell(procs[0], refused).startswith("refused: ")
        for proc in procs:
            proc.kill()
        procs = start_all()
        assert [tell(proc, "") for proc in procs] == ["15"] * 3
        for proc in procs:
            proc.close_stdin()
        assert [proc.wait() for proc in procs] == [0, 0, 0]


HIGHEST = 2**63 - 1
HOSTILE_SQL = {
    "CREATE TEMP TABLE Log (message)": "not authorized",
    "CREATE TABLE temp.s (w)": "not authorized",
    "CREATE TRIGGER g AFTER INSERT ON t BEGIN DELETE FROM log; END": "not authorized",
    "CREATE VIEW v AS SELECT 1": "not authorized",
    "CREATE VIRTUAL TABLE f USING fts5(w)": "not authorized",
    "CREATE UNIQUE INDEX i ON LOG (last)": "not authorized",
    "ALTER TABLE t RENAME TO u": "not authorized",
    "ANALYZE": "not authorized",
    "INSERT INTO t (word) SELECT file FROM pragma_database_list": "prohibited|not authorized",
    "INSERT INTO t (word) SELECT count(*) FROM dbstat": "no such table",
    "INSERT INTO t (word) VALUES (sqlite_version())": "not authorized",
    "CREATE TABLE d (w DEFAULT CURRENT_TIMESTAMP); INSERT INTO d DEFAULT VALUES": "a default value",
    "CREATE TABLE d (w DEFAULT (random())); INSERT INTO d DEFAULT VALUES": "a default value",
    f"INSERT INTO t VALUES ({HIGHEST}, 'last'); INSERT INTO t (word) VALUES ('next')": "row id",
    f"UPDATE t SET id = {HIGHEST} WHERE id = 1": "row id",
    f"UPDATE sqlite_sequence SET seq = {HIGHEST}; INSERT INTO t (word) VALUES ('next')": "full",
    "WITH RECURSIVE r(n) AS (VALUES (1) UNION ALL SELECT 3 - n FROM r) DELETE FROM t WHERE id IN r": "WITH",
    "SELECT a + a FROM (SELECT id + id AS a FROM t)": "one SELECT",
    "SELECT /* ' */ (SELECT 1) /* ' */": "comments",
    "SELECT count(*) FROM t" + "".join(f", t t{n}" for n in range(40)): "too many steps",
    "INSERT INTO t (word) VALUES (zeroblob(900000000))": "too big",
    "DELETE FROM t; COMMIT": "not authorized",
    "VACUUM INTO 'copy'": "transaction",
}


@pytest.fixture(name="database")
def _database():
    if not (env.BUILD / "sqlite-replica").exists():
        pytest.skip("needs SQLite")
    with Mesh(1, run=0) as mesh:
        proc = start(mesh, "sqlite-replica", "alpha")
        wait_until(lambda: tell(proc, "SELECT 1") == "1", 30, "a leader")
        assert (
            tell(proc, "CREATE TABLE t (id INTEGER PRIMARY KEY AUTOINCREMENT, word UNIQUE)") == "ok"
        )
        assert tell(proc, "INSERT INTO t (word) VALUES ('with'), ('select; select')") == "ok"
        yield mesh, proc


def test_sqlite_refuses_hostile_statements(database):
    _, proc = database
    for sql, why in HOSTILE_SQL.items():
        answer = tell(proc, "; " + sql)  # a line that begins with SELECT would be a local read
        assert re.match(f"refused: .*({why})", answer), sql
    for sql in (
        "CREATE TABLE u (log PRIMARY KEY) WITHOUT ROWID",
        "CREATE INDEX i ON t (lower(word))",
        "INSERT INTO u SELECT word FROM t WHERE word LIKE 'w%'",
        "DROP INDEX i",
        "DROP TABLE t",
    ):
        assert tell(proc, sql) == "ok", sql
    assert tell(proc, "SELECT * FROM u") == "with"


@pytest.mark.limit(90)
def test_sqlite_stops_at_a_local_failure_and_tries_again(database):
    mesh, proc = database
    writer = sqlite3.connect(mesh.dir / "alpha" / "state.db", isolation_level=None)
    writer.execute("BEGIN IMMEDIATE")
    assert tell(proc, "INSERT INTO t (word) VALUES ('late')") == "unknown"
    wait_until(
        lambda: proc.err.matching("database is locked"), 30, "the replica says why it has stopped"
    )
    writer.close()
    proc.close_stdin()
    assert proc.wait() == 0
    proc = start(mesh, "sqlite-replica", "alpha")
    wait_until(
        lambda: tell(proc, "SELECT count(*) FROM t WHERE word = 'late'") == "1",
        30,
        "the entry is applied",
    )
