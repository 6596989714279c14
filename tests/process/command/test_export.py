# SPDX-License-Identifier: MIT
"""`zmqnet export` and `zmqnet sql`, mostly on the backups of 0.4.0. sdk/tests/test_sql.py tests the
types of the packages."""

import contextlib
import json
import os
import sqlite3

import pytest

from support import env, kv, proc, recorded
from support.disks import contents, flip
from support.mesh import Mesh
from support.wait import wait_until


class Directory:
    """Contains the recorded backups, and the $TMPDIR of the command."""

    def __init__(self, path):
        self.path = path
        recorded.unpack("0.4.0", path)
        (path / "tmp").mkdir()

    def zmqnet(self, *args, code=0, before=(), stdin=b""):
        variables = {"TMPDIR": str(self.path / "tmp")}
        done = proc.run(*before, env.ZMQNET, *args, cwd=self.path, extra_env=variables, stdin=stdin)
        assert done.code == code and not os.listdir(self.path / "tmp"), done
        return done

    def sql(self, *args, backup="python.backup", **more):
        return self.zmqnet("sql", "--backup", backup, *args, **more)

    def rows(self, *args, **more):
        *lines, verdict = self.sql("--json", *args, **more).jsons
        assert verdict["ok"] and verdict["rows"] == len(lines)
        return [tuple(line["row"].values()) for line in lines]

    def export(self, *args, backup="python.backup", **more):
        return self.zmqnet("export", "--backup", backup, *args, **more)


@pytest.fixture(name="here")
def _here(tmp_path):
    return Directory(tmp_path)


def rows_in_file(path, query):
    with contextlib.closing(sqlite3.connect(path)) as database:
        return database.execute(query).fetchall()


@pytest.mark.quick
@pytest.mark.parametrize("language", ["python", "node"])
def test_a_service_of_0_4_0_is_exported(here, language):
    backup = f"{language}.backup"
    verdict = here.export("--json", "jobs.db", backup=backup).json
    assert (verdict["log"], verdict["rows"], verdict["idempotency_keys"]) == ("Jobs", 3, 2)
    assert "jobs.price has numbers with more than 15 digits" in verdict["warnings"][0]
    database = here.path / "jobs.db"
    assert database.stat().st_mode & 0o777 == 0o600
    assert rows_in_file(database, "PRAGMA integrity_check") == [("ok",)]
    query = "SELECT _key, title, deadline, price, token, tags FROM jobs ORDER BY deadline, title"
    assert rows_in_file(database, query) == [
        (key, title, f"{year}-01-01 00:00:00", str(2**70), b"\0\xff", '["a","b"]')
        for key, title, year in [(3, "milk", 2030), (1, "thé", 2030), (2, "cake", 2032)]
    ]

    listed = json.loads((here.path / f"{language}-work.json").read_text()).values()
    assert sorted(rows_in_file(database, "SELECT id, state, failures FROM _work")) == sorted(
        (item["id"], item["state"], item["failures"]) for item in listed
    )
    lines = here.export("-", backup=backup).jsons
    assert (lines[0]["type"], lines[0]["version"], lines[-1]) == ("schema", 2, {"type": "end"})
    due = [line["due"][:19] for line in lines if "due" in line]
    assert len(due) == len(listed) and due == sorted(due)


@pytest.mark.parametrize(
    "backup, large_n", [("records.backup", 0), ("records-survivors.backup", 30)]
)
def test_the_records_of_a_service_in_c_include_the_entries_of_a_backup(here, backup, large_n):
    counts = "SELECT sum(key LIKE 'small%'), sum(key LIKE 'deleted%'), sum(key LIKE 'large%')"
    assert here.rows(f"{counts} FROM records", backup=backup) == [(500, 0, large_n)]
    query = "SELECT value FROM records WHERE key = ?"
    assert here.rows(query, "colour", backup=backup) == [("green",)]
    assert "has no schema" in here.export("x.jsonl", backup=backup, code=2).err


def test_a_running_service_is_read_as_backup_reads_it(here):
    def ask(*args, code=0):
        query = "SELECT * FROM records WHERE key LIKE 'c%'"
        return here.zmqnet("-p", mesh.path, "sql", query, *args, code=code)

    with Mesh(2, run=0) as mesh:
        ask(code=6)
        kv.use_transactions(mesh)
        for name in mesh.names:
            kv.start(mesh, name)
        with kv.Client(mesh) as client:
            wait_until(lambda: client.ask("put colour red") == "ok", 30, "the put")
        assert ask().out == "key     value\ncolour  red\n"
        ask("--log-name", "other", code=2)
        mesh.kill("bravo")
        done = ask("--survivors")
        assert "colour  red" in done.out


def test_the_result_is_a_table_or_json(here):
    query = "SELECT 'é' AS a, 0.1 * 3 AS a, NULL AS n, x'00ff' AS b, 2.0 AS r, char(27, 9) AS c"
    assert here.sql("--quiet", query).out.splitlines() == [
        "a  a_2  n     b        r    c",
        "é  0.3  NULL  x'00ff'  2.0  \\x1b\\t",
    ]
    assert here.sql("--json", query).out.splitlines()[0] == (
        '{"v":1,"row":{"a":"é","a_2":0.30000000000000004,"n":null,"b":{"$bytes":"AP8="},"r":2.0,'
        '"c":"\\u001b\\t"}}'
    )
    assert here.rows("SELECT value FROM jobs, json_each(tags) WHERE _key = ?", "1") == [
        ("a",),
        ("b",),
    ]
    endless = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i FROM n) SELECT i FROM n"
    head = "bash", "-c", 'set -o pipefail; "$@" | head -1', "-"
    assert here.sql("--quiet", endless, before=head).out == "i\n"


@pytest.mark.parametrize(
    "values, number, text",
    [
        ("(0.1), (0.2), (NULL)", 0.3, "0.3"),
        ("(-0.5), (0.25)", -0.25, "-0.25"),
        ("(-5), (-5)", -10, "-10"),
        ("(99.99), (0.01)", 100.0, "100.00"),
        ("(1e20), (0.01), (-1e20)", 0.01, "0.01"),
        ("('1E-3'), (9007199254740991.0)", 9007199254740991.0, "9007199254740991.001"),
        ("(9223372036854775807), (1), (-2)", 2**63 - 2, str(2**63 - 2)),
        ("(9e999), (1)", float("inf"), "Infinity"),
        ("(NULL)", None, None),
    ],
)
def test_sums_are_exact(here, values, number, text):
    found = here.rows(f"SELECT sum(column1), decimal_sum(column1) FROM (VALUES {values})")
    assert repr(found) == repr([(number, text)])


@pytest.mark.parametrize(
    "query, text",
    [
        ("DELETE FROM jobs", "may only read"),
        ("CREATE TEMP TABLE t (a)", "may only read"),
        ("UPDATE sqlite_master SET sql = ''", "may not be modified"),
        ("ATTACH 'new.db' AS other", "may only read"),
        ("VACUUM INTO 'new.db'", "may only read"),
        ("PRAGMA temp_store_directory = '.'", "may only read"),
        ("SELECT load_extension('x')", "load_extension"),
        ("SELECT 1; ATTACH 'new.db' AS other", "exactly one"),
        ("-- nothing", "exactly one"),
        ('SELECT "titel" FROM jobs', "no such column"),
        ("SELECT ?", "has 1 parameter, but the number of values is 0"),
        ("SELECT sum(title) FROM jobs", "'thé', because it is not a number"),
        ("SELECT sum('1e400')", "too many digits"),
        ("SELECT sum(9223372036854775807) FROM jobs", "Use decimal_sum()"),
    ],
)
def test_a_query_that_writes_or_is_wrong_is_refused(here, query, text):
    before = contents(here.path)
    done = here.sql("--", query, code=2)
    assert text in done.err and done.out == "" and contents(here.path) == before, done


def test_a_failed_export_changes_no_file(here):
    for name in "old.db", "old.jsonl", "open.db":
        here.export(name)
    (here.path / "open.db-wal").write_text("changes")
    (here.path / "damaged").write_bytes(b"?" + (here.path / "python.backup").read_bytes()[1:])
    large = here.path / "records-survivors.backup"
    (here.path / "truncated").write_bytes(large.read_bytes()[:-1])
    flip(large, large.stat().st_size - 20)
    before = contents(here.path)

    for backup, code, text in [
        (large, 1, "checksum"),
        ("truncated", 1, "its size is"),
        ("record.py", 1, "does not start with a backup header"),
        ("missing", 2, "No such file"),
        ("records-shards", 2, "not a regular file"),
        ("tally.backup", 2, "not transactional"),
    ]:
        assert text in here.export("old.db", backup=backup, code=code).err
        assert here.sql("SELECT 1", backup=backup, code=code).out == ""
    for args, code, text in [
        (["node.backup"], 2, "it is a backup, and not a SQLite database"),
        (["python.backup"], 2, "it is the backup that is to be exported"),
        (["--force", "./python.backup"], 2, "it is the backup that is to be exported"),
        (["--force", "--jsonl", "python.backup"], 2, "it is the backup that is to be exported"),
        (["--jsonl", "truncated"], 2, "it is a backup, and not an export in JSON Lines"),
        (["damaged"], 2, "it is not a SQLite database"),
        (["open.db"], 1, "its journal open.db-wal exists"),
        (["--force", "open.db"], 1, "its journal open.db-wal exists"),
        (["/dev/null"], 2, "not a regular file"),
        (["missing/new.db"], 1, "No such file"),
        (["--log-name", "Other", "old.db"], 2, "a backup of Jobs, and not of Other"),
    ]:
        assert text in here.export(*args, code=code).err
    for name in "old.db", "old.jsonl":
        done = here.export(name, code=1, before=["prlimit", "--fsize=1000"])
        assert "cannot be written: File too large" in done.err, done
    assert contents(here.path) == before


def run_script(path, script):
    with contextlib.closing(sqlite3.connect(path)) as database:
        database.executescript(script)


def test_an_export_replaces_only_an_export(here):
    for name in "extended.db", "export-as-database":
        here.export(name)
    here.export("--jsonl", "export-as-lines")
    run_script(here.path / "extended.db", "CREATE TABLE notes (text)")
    run_script(here.path / "same-table.db", "CREATE TABLE records (key, value)")
    run_script(here.path / "wal.db", "PRAGMA journal_mode = WAL; CREATE TABLE users (name)")
    (here.path / "import.jsonl").write_text('{"type":"field","name":"a","value":1}\n')
    (here.path / "link").symlink_to("same-table.db")
    others = [
        *(["extended.db"], ["link"], ["same-table.db"], ["wal.db"], ["import.jsonl"]),
        *(["export-as-lines"], ["--jsonl", "export-as-database"], ["--jsonl", "node-work.json"]),
    ]
    before = contents(here.path)
    for args in others:
        done = here.export(*args, code=2, before=["env", "ZMQNET_FORCE=no"])
        assert "was not replaced" in done.err and "--force" in done.err, done
    assert contents(here.path) == before
    for args in others:
        here.export("--force", *args)
        here.export(*args)


def test_an_export_replaces_an_earlier_export_and_an_empty_file(here):
    for name in "100% ?#.db", "nightly.jsonl":
        (here.path / name).touch()
        for backup in "python.backup", "node.backup":
            here.export(name, backup=backup)
    run_script(
        here.path / "100% ?#.db",
        "CREATE INDEX i ON jobs (title); CREATE VIEW v AS SELECT 1; ANALYZE; VACUUM",
    )
    for _ in range(2):
        here.export("100% ?#.db", backup="records.backup")
    os.truncate(here.path / "nightly.jsonl", 100)
    here.export("nightly.jsonl")
    assert here.export("--jsonl", "/dev/stdout").out == (here.path / "nightly.jsonl").read_text()


def test_a_query_and_its_values_can_come_from_standard_input(here):
    script = b"\xef\xbb\xbf-- a comment\r\nSELECT ?,\r\n  2;\r\n"
    assert here.rows("-", "a", stdin=script) == [("a", 2)]
    array = json.dumps(["SELECT ?, ?,\n?", "17", None, "a\0b"]).encode()
    assert here.rows("-", stdin=array + b"\n") == [("17", None, "a\0b")]
    for stdin, values, text in [
        (b"\n", [], "standard input is empty"),
        (b"SELECT 1\0 WHERE 0", [], "NUL"),
        (b'["SELECT 1\\u0000 WHERE 0"]', [], "NUL"),
        ("SELECT 1".encode("utf-16"), [], "UTF-16"),
        (array[:-1], [], "not valid JSON"),
        (b"[]", [], "does not start with the text of a query"),
        (b"[1]", [], "does not start with the text of a query"),
        (b'[""]', [], "exactly one"),
        (b'["SELECT ?"]', ["1"], "values cannot be arguments"),
    ]:
        assert text in here.sql("-", *values, stdin=stdin, code=2).err


def test_an_export_follows_a_link_into_a_long_path(here):
    directory = here.path.joinpath(*["d" * 200] * 4)
    directory.mkdir(parents=True)
    (here.path / "link").symlink_to(directory / "file:?.db")
    here.export("link")
    assert (here.path / "link").is_symlink() and os.listdir(directory) == ["file:?.db"]


def test_only_the_command_links_sqlite():
    binaries = [*env.BUILD.glob("src/**/*.so"), *env.BUILD.glob("sdk/*/*.so")]
    binaries += env.BUILD.glob("sdk/*/*.node")
    assert len(binaries) >= 2
    for binary in env.ZMQNET, *binaries:
        has_sqlite = "sqlite" in proc.run("readelf", "--dynamic", "--dyn-syms", binary).out
        assert has_sqlite == (binary == env.ZMQNET), binary


def test_a_name_that_promises_another_format_is_refused(here):
    for args in ["x.json"], ["x.csv"], ["--jsonl", "x.db"]:
        assert "does not match its name" in here.export(*args, code=2).err
    assert not list(here.path.glob("x.*"))
    assert "as JSON Lines" in here.export("--jsonl", "x.json").err
