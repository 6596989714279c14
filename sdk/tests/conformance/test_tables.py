# SPDX-License-Identifier: MIT
"""Tables and indexes answer as SQLite does, also inside of the command that changes them."""

import random

import pytest

from . import oracle
from .harness import CallError, op
from .oracle import COLUMNS, SOURCES, Oracle

# Few values, so that rows are often equal in a column. Each list has the edges of its encoding.
VALUES = {
    "team": ["", "a", "a\0", "b"],
    "id": [-(2**53) + 1, -10, -1, *range(20), 100, 2**53 - 1],
    "state": ["done", "ready", "ready\x01", "\uffff", "\U0001f600"],
    "priority": [-100, -9, 0, 1, 9, 10],
    "owner": [None, None, "", "ada", "adam", "é"],
    "weight": [-1e21, -1.5, -1e-9, 0.0, 5e-324, 1.0, 1.25, 1e21],
    "due": [None, -1, 0, 1, 1_900_000_000_000],
    "blob": [b"", b"\0", b"\0\0", b"\1", b"\xff", b"\xff\xff"],
}


class Random(random.Random):
    """Draws the steps of a scenario."""

    def key(self):
        return self.choice(VALUES["team"]), self.choice(VALUES["id"])

    def change(self, model):
        key, kind = self.key(), self.randrange(6)
        if kind == 0:
            return model.delete(key)
        if kind == 1 or not model.has(key):
            return model.set(key, [self.choice(VALUES[column]) for column in COLUMNS[2:]])
        column = self.choice(COLUMNS[2:])
        return model.update(key, column, self.choice(VALUES[column]))

    def search(self, values_max=2):
        source = self.choice(list(SOURCES))
        columns = [column.lstrip("-") for column in SOURCES[source]]
        values_n = self.randint(0, min(values_max, len(columns)))
        bounds = {"reverse": self.random() < 0.4}
        if values_n < len(columns):
            limits = [value for value in VALUES[columns[values_n]] if value is not None]
            for name in self.sample(list(oracle.OPERATORS), self.choice([0, 0, 1, 1, 2, 3])):
                bounds[name] = self.choice(limits)
        return source, [self.choice(VALUES[column]) for column in columns[:values_n]], bounds

    def read(self, model):
        """Returns an instruction, and the result that SQLite expects."""
        arguments = self.search()
        found, selected = oracle.search(*arguments), model.select(*arguments)
        rows = [oracle.row_of(row[2:]) for row in selected]
        return self.choice(
            [
                (op.keys(found), [list(row[:2]) for row in selected]),
                (op.rows(found), rows),
                (op.count(found), len(rows)),
                (op.first(found), rows[0] if rows else None),
            ]
        )


def recorded(name, instruction):
    """Stores a copy of the result, because later instructions may change the rows in it."""
    return op.push(op.var(name), op.copy(instruction))


def start(driver, store, service):
    if store == "sandbox":
        driver.sandbox(service)
    else:
        driver.open(service, timeout=120)


def check_all(driver, model):
    found = driver.query(op.list(*(op.keys(op.search(source)) for source in SOURCES)))
    assert found == [model.keys(source, [], {}) for source in SOURCES]
    rows = [oracle.row_of(row[2:]) for row in model.select("jobs", [], {})]
    assert driver.query(op.rows(op.search("jobs"))) == rows


@pytest.mark.parametrize(
    "seed, store, has_dicts",
    [
        pytest.param(1, "sandbox", False, marks=pytest.mark.quick),
        (2, "sandbox", True),
        (3, "replica", False),
        (4, "replica", False),
    ],
)
@pytest.mark.limit(120)
def test_searches_agree_with_sqlite(driver, seed, store, has_dicts):
    draw, model = Random(seed), Oracle()
    start(driver, store, oracle.service(has_dicts))
    for _ in range(20):
        program, expected = [op.let("found", op.list())], []
        for _ in range(draw.randrange(200)):
            program.append(draw.change(model))
            if draw.random() < 0.3:
                instruction, result = draw.read(model)
                program.append(recorded("found", instruction))
                expected.append(result)
        if draw.random() < 0.2:
            with pytest.raises(CallError, match="Failed"):
                driver.command(*program, op.field(None, "of nothing"))
            model.sql.rollback()
        else:
            assert driver.command(*program, op.var("found")) == expected
            model.sql.commit()
        reads, results = zip(*(draw.read(model) for _ in range(20)))
        assert driver.query(op.list(*reads)) == list(results)
        check_all(driver, model)


@pytest.mark.parametrize("seed, store", [(1, "sandbox"), (2, "replica")])
@pytest.mark.limit(120)
def test_a_loop_visits_the_rows_that_it_began_with_whatever_it_reads(driver, seed, store):
    """The loop changes other rows as it goes. It must skip only those that have left its range."""
    draw, model = Random(seed), Oracle()
    start(driver, store, oracle.service())
    driver.command(*(draw.change(model) for _ in range(200)))
    for _ in range(60):
        arguments, reads_rate = draw.search(values_max=1), draw.choice([0, 0.5, 1])
        before = [draw.change(model) for _ in range(draw.randrange(5))]
        rounds, visited, results = [], [], []
        for key in model.keys(*arguments):
            if key not in model.keys(*arguments):
                continue
            steps = [None]
            for _ in range(draw.randrange(6)):
                steps.append(draw.change(model))
                if draw.random() < reads_rate:
                    count = draw.choice([arguments, draw.search()])
                    steps.append(recorded("counts", op.count(oracle.search(*count))))
                    results.append(len(model.select(*count)))
            rounds.append(op.when(op.var("n"), len(visited), op.do(*steps)))
            visited.append(key)
        body = op.do(recorded("keys", op.var("key")), *rounds, op.let("n", op.add(op.var("n"), 1)))
        assert driver.command(
            *before,
            *(op.let("keys", op.list()), op.let("counts", op.list()), op.let("n", 0)),
            op.each(oracle.search(*arguments), "key", "row", body),
            op.list(op.var("keys"), op.var("counts")),
        ) == [visited, results]
        check_all(driver, model)


def test_pages_survive_changes_between_them(driver):
    draw, model = Random(1), Oracle()
    driver.sandbox(oracle.service()).command(*(draw.change(model) for _ in range(200)))
    for _ in range(30):
        arguments, limit = draw.search(values_max=1), draw.randint(1, 12)
        expected, found, cursor = model.keys(*arguments), [], None
        while True:
            keys, cursor = driver.query(op.page(oracle.search(*arguments), limit, cursor))
            found += keys
            if cursor is None:
                break
            assert len(keys) == limit
            driver.command(model.delete(keys[-1]))
        assert found == expected
        driver.command(*(draw.change(model) for _ in range(20)))


USERS = {
    "tables": {"users": {"key": "int", "row": {"name": "str?"}}},
    "indexes": {"by_name": {"table": "users", "fields": ["name"], "unique": True}},
}


def rename(user, name):
    return op.assign(op.get("users", user), "name", name)


@pytest.mark.parametrize("read", [None, op.count_of("by_name", "ada")])
def test_a_unique_index_refuses_a_duplicate_only_at_the_commit(driver, read):
    names = ["ada", "bob", None, None]
    driver.sandbox(USERS).command(*(op.set("users", i, {"name": n}) for i, n in enumerate(names)))
    assert driver.command(
        op.list(rename(0, "bob"), op.count_of("by_name", "bob"), rename(1, "ada"))
    ) == [None, 2, None]
    for duplicate in op.set("users", 9, {"name": "ada"}), rename(2, "ada"):
        with pytest.raises(CallError, match="name must be unique in users, but two rows") as raised:
            driver.command(duplicate, read)
        assert raised.value.code == 409 and "'ada'" in raised.value.text
    assert driver.query(op.keys(op.search("by_name"))) == [2, 3, 1, 0]

    driver.command(op.clear("users"), read)
    assert driver.query(op.list(op.size("users"), op.count(op.search("by_name")))) == [0, 0]
