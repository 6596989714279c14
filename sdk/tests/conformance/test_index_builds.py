# SPDX-License-Identifier: MIT
"""Indexes that are added to a table with rows, and dropped again. SQLite is the oracle."""

import contextlib
import random
import re
import sqlite3

import pytest

from support.wait import wait_until

from .harness import CallError, Driver, op

pytestmark = pytest.mark.limit(180)

BATCH_ROWS_MAX = 4096  # docs/reference/limits.md
ROWS_N = 3 * BATCH_ROWS_MAX + 500  # so a build takes at least four batches on any machine
OLD = {"tables": {"items": {"key": "str", "row": {"shop": "str", "n": "int"}}}}


def with_index(unique=False):
    index = {"table": "items", "fields": ["shop", "-n"], "unique": unique}
    return {**OLD, "indexes": {"by_n": index}}


class Items:
    """The table of the service, and its copy in SQLite. The first rows have the even numbers."""

    def __init__(self, caller):
        self.caller = caller
        self._random = random.Random(1)
        self._sql = sqlite3.connect(":memory:")
        self._sql.execute("CREATE TABLE items (key TEXT PRIMARY KEY, n INTEGER)")
        for low in range(0, ROWS_N, 2000):
            self.write({2 * i: 7919 * i % ROWS_N for i in range(low, min(low + 2000, ROWS_N))})

    def write(self, changes):
        """One command. `changes` maps the number of a row to its n, or to None to delete it."""
        rows = [(f"k{number:06}", n) for number, n in changes.items()]
        self.caller.command(
            *(
                (
                    op.delete("items", key)
                    if n is None
                    else op.set("items", key, {"shop": "a", "n": n})
                )
                for key, n in rows
            )
        )
        self._sql.executemany("REPLACE INTO items VALUES (?, ?)", rows)
        self._sql.execute("DELETE FROM items WHERE n IS NULL")

    def write_around(self, cursor):
        """Inserts, updates and deletes rows on both sides of the row with this number. That row
        stays untouched, because a write would hide that the build has skipped it."""
        changes = {}
        for side in range(cursor - 2, -1, -2), range(cursor + 2, 2 * ROWS_N, 2):
            for number in [*side[:2], *self._random.sample(side, min(4, len(side)))]:
                is_deleted = len(changes) % 4 == 0
                changes[number] = None if is_deleted else self._random.randrange(ROWS_N)
                changes[number + 1] = self._random.randrange(ROWS_N)
        self.write(changes)

    def check_index(self):
        expected = self._sql.execute("SELECT key, n FROM items ORDER BY n DESC, key").fetchall()
        search = op.search("by_n", "a")
        keys, count = self.caller.query(op.list(op.keys(search), op.count(search)))
        assert set(keys) ^ {key for key, _ in expected} == set()
        assert count == len(keys) == len(expected)
        is_in_order = keys == [key for key, _ in expected]  # pytest's diff would take minutes
        assert is_in_order


class Cluster:
    """Three replicas of the old release and a client. The test decides when each batch runs."""

    def __init__(self, mesh, language):
        self._mesh, self._language = mesh, language
        self._permit("")
        self.replicas = {}
        for replica in [self.restart(name, OLD) for name in mesh.names]:
            replica.ready()
        self.client = Driver(mesh, language).start(OLD, peers="peers.json").ready()

    def restart(self, name, service):
        """Does not wait for the new process."""
        if name in self.replicas:
            self.replicas[name].proc.kill()
        replica = self.replicas[name] = Driver(self._mesh, self._language)
        replica.ask("gate", path="gate")
        return replica.start(service, name=name, data_dir=name)

    def log(self):
        """The status of the leader's log."""

        def of_leader():
            views = (self._mesh.zmqnet("status", "--json", "-n", name) for name in self._running())
            logs = ((view.json.get("name"), view.json.get("logs")) for view in views)
            return next((log[0] for name, log in logs if log and log[0]["leader"] == name), None)

        return wait_until(of_leader, 60, "a leader")

    def _running(self):
        return [name for name, replica in self.replicas.items() if replica.proc.code is None]

    def schema(self):
        def answer():
            with contextlib.suppress(CallError):  # the plain client does not outlast every outage
                return self.client.raw("read", {"schema": None})

        return wait_until(answer, 60, "the schema")

    def _permit(self, cursor):
        (self._mesh.dir / "gate.new").write_text(cursor)
        (self._mesh.dir / "gate.new").replace(self._mesh.dir / "gate")

    def _waiting_cursor(self):
        path = self._mesh.dir / "gate.waiting"
        lines = path.read_text().split("\n")[:-1] if path.exists() else []
        return lines[-1] if lines else None

    def begin_batch(self):
        """Permits exactly one batch. Returns the cursor before it."""
        self._permit(cursor := wait_until(self._waiting_cursor, 60, "the build waits"))
        return cursor

    def end_batch(self, before):
        """Returns the number of the row at which the next batch will start."""
        cursor = wait_until(lambda: (c := self._waiting_cursor()) > before and c, 60, "the batch")
        key = bytes.fromhex(cursor.removeprefix("at "))
        return int(re.search(rb"k(\d{6})", key)[1]) // 2 * 2

    def run_batch(self):
        return self.end_batch(self.begin_batch())

    def open_gate(self):
        self._permit("*")


def test_an_index_is_built_in_batches_during_writes_and_a_rolling_deploy(mesh, language):
    cluster, new = Cluster(mesh, language), with_index()
    items = Items(cluster.client)
    first, *others = sorted(mesh.names, key=cluster.log()["leader"].__eq__)

    builder = cluster.restart(first, new)
    for _ in range(2):
        items.write_around(cursor := cluster.run_batch())
    assert not builder.has_reply(), "a release is not ready until its index is complete"
    mesh.reports("starting", first, needs_person=False)

    # Now only releases that do not declare the index are running.
    builder.proc.kill()
    items.write_around(cursor)
    builder = cluster.restart(first, new)
    assert cluster.run_batch() >= cursor, "the build continues where it has stopped"

    cluster.open_gate()
    while not builder.has_reply():
        items.write_around(cursor)
    builder.ready()
    for name in others:
        items.write_around(cursor)
        cluster.restart(name, new).ready()
    items.check_index()
    items.write_around(cursor)
    items.check_index()


def test_a_build_survives_the_death_of_its_leader(mesh, language):
    cluster, new = Cluster(mesh, language), with_index()
    items = Items(cluster.client)
    builder = cluster.restart("alpha", new)
    items.write_around(cluster.run_batch())
    for _ in range(2):
        # Commands have just run, so the leader has the old release.
        leader, before = cluster.log()["leader"], cluster.begin_batch()
        cluster.restart(leader, OLD)
        items.write_around(cluster.end_batch(before))
    cluster.open_gate()
    builder.ready()
    for name in "bravo", "charlie":
        cluster.restart(name, new).ready()
    items.check_index()


def test_an_index_is_dropped_when_no_member_declares_it(mesh, language):
    cluster = Cluster(mesh, language)
    items = Items(cluster.client)
    cluster.open_gate()
    for name in mesh.names:
        cluster.restart(name, with_index()).ready()
    for name in mesh.names:
        assert len(cluster.schema()["indexes"]) == 1
        cluster.restart(name, OLD).ready()
        items.write_around(ROWS_N)
    wait_until(lambda: cluster.schema()["indexes"] == [], 60, "the leader drops the index")

    rows_n = cluster.client.query(op.size("items"))
    # The other three records are the schema, the manifest and their revision.
    wait_until(lambda: cluster.log()["records"] == rows_n + 3, 60, "only the rows remain")
    for name in mesh.names:
        cluster.restart(name, with_index()).ready()
    items.check_index()


@pytest.mark.quick
def test_a_build_includes_every_row(driver):
    items = Items(driver.sandbox(OLD))
    driver.sandbox(with_index())
    items.check_index()


def test_a_unique_index_on_duplicates_is_refused_and_can_be_deployed_later(driver):
    items = Items(driver.sandbox(OLD))
    last = 2 * ROWS_N
    items.write({0: -7, last: -7})  # in the first batch and in the last one
    said = "cannot be built: .*shop, n must be unique in items, but two rows have 'a', -7"
    with pytest.raises(CallError, match=said):
        driver.sandbox(with_index(unique=True))
    items.write({1: -7})  # the failed index constrains nothing
    items.write({1: -8, last: -9})
    driver.sandbox(with_index(unique=True))
    items.check_index()
    with pytest.raises(CallError) as raised:
        items.write({3: -9})
    assert raised.value.code == 409


@pytest.mark.parametrize("is_indexed", [True, False])
def test_a_duplicate_that_is_written_during_a_unique_build_fails_only_the_build(
    mesh, language, is_indexed
):
    cluster = Cluster(mesh, language)
    items = Items(cluster.client)
    builder = cluster.restart("alpha", with_index(unique=True))
    cluster.run_batch()
    # The index already has the first row, but not yet the last one.
    items.write({1: 0 if is_indexed else 7919 * (ROWS_N - 1) % ROWS_N})

    cluster.open_gate()
    with pytest.raises(CallError, match="cannot be built: .*must be unique"):
        builder.ready()
    items.write({1: None})
    for name in mesh.names:
        cluster.restart(name, with_index(unique=True)).ready()
    items.check_index()


def test_a_rehearsal_fails_if_a_new_index_exceeds_the_size_limit(driver):
    def indexed(*fields):
        table = {"key": "int", "row": {"a": "int", "b": "int"}}
        indexes = {field: {"table": "rows", "fields": [field]} for field in fields}
        return {"tables": {"rows": table}, "indexes": indexes}

    def rehearse(service, source, **options):
        return driver.ask("rehearse", service=service, source=source, options=options)

    driver.open(indexed("a"), records_bytes_max=1 << 20)
    with pytest.raises(CallError, match="limit"):
        for low in range(0, 100_000, 500):
            row = op.set("rows", op.var("i"), {"a": 1, "b": 2})
            driver.command(op.repeat(low, low + 500, "i", row))
    driver.ask("backup", path="last.backup")

    sizes = r"Failed: .* from [\d,.]+ KiB to 1\.\d MiB, but the limit is 1\.0 MiB"
    # The index that a release replaces stays until the last machine has been upgraded.
    for service in indexed("a", "b"), indexed("b"):
        with pytest.raises(CallError, match=f"{sizes}.*running replica.*Delete records, or raise"):
            rehearse(service, "suite.data")
    with pytest.raises(CallError, match="but the limit is 100.0 KiB"):
        rehearse(indexed("b"), "last.backup", records_bytes_max=100 << 10)
    assert not rehearse(indexed("b"), "suite.data", records_bytes_max=2 << 20)["is_limit_assumed"]
    assert rehearse(indexed("b"), "last.backup")["is_limit_assumed"]
    assert rehearse(indexed("a"), "last.backup", records_bytes_max=100 << 10)["problems"] == []
