# SPDX-License-Identifier: MIT
"""A table and its indexes in SQLite. Each method takes a step in SQLite, and returns the
instruction that takes the same step in a service."""

import sqlite3

from .harness import op

COLUMNS = ("team", "id", "state", "priority", "owner", "weight", "due", "blob")
ROW = {
    "state": "str",
    "priority": "int",
    "owner": {"name": "str?"},
    "weight": "float",
    "due": "time?",
    "blob": "bytes",
}
# The columns by which each source is sorted. A minus sign means descending.
SOURCES = {
    "jobs": ["team", "id"],
    "by_urgency": ["state", "-priority"],
    "by_owner": ["owner"],
    "by_due": ["-due", "weight"],
    "by_blob": ["blob", "-owner"],
}
OPERATORS = {"gt": ">", "ge": ">=", "lt": "<", "le": "<="}


def service(has_dicts=False):
    indexes = {
        name: {"table": "jobs", "fields": [c.replace("owner", "owner.name") for c in columns]}
        for name, columns in SOURCES.items()
        if name != "jobs"
    }
    jobs = {"key": ["str", "int"], "row": ROW, "has_dicts": has_dicts}
    return {"tables": {"jobs": jobs}, "indexes": indexes}


def literal(column, value):
    """The instruction for a value of SQLite. A result has the same form."""
    if isinstance(value, bytes):
        return op.bytes(value.hex())
    return op.time(value) if column == "due" and value is not None else value


def row_of(values):
    row = {column: literal(column, value) for column, value in zip(COLUMNS[2:], values)}
    return {**row, "owner": {"name": row["owner"]}}


class Oracle:
    def __init__(self):
        self.sql = sqlite3.connect(":memory:")
        self.sql.execute(f"CREATE TABLE jobs({', '.join(COLUMNS)}, PRIMARY KEY (team, id))")

    def has(self, key):
        return bool(self.keys("jobs", key, {}))

    def set(self, key, values):
        self.sql.execute("REPLACE INTO jobs VALUES (?, ?, ?, ?, ?, ?, ?, ?)", (*key, *values))
        return op.set("jobs", op.key(*key), row_of(values))

    def delete(self, key):
        self.sql.execute("DELETE FROM jobs WHERE team = ? AND id = ?", key)
        return op.delete("jobs", op.key(*key))

    def update(self, key, column, value):
        """Changes an existing row in place."""
        self.sql.execute(f"UPDATE jobs SET {column} = ? WHERE team = ? AND id = ?", (value, *key))
        row = op.get("jobs", op.key(*key))
        if column == "owner":
            return op.assign(op.field(row, "owner"), "name", value)
        return op.assign(row, column, literal(column, value))

    def select(self, source, values, bounds):
        """The rows of SQLite. Both SQLite and zmqnet sort null first, and strings by their UTF-8."""
        columns = [column.lstrip("-") for column in SOURCES[source]]
        limits = {OPERATORS[name]: value for name, value in bounds.items() if name != "reverse"}
        tests = [f"{column} IS ?" for column in columns[: len(values)]]
        tests += [f"{columns[len(values)]} {operator} ?" for operator in limits]
        order = [
            f"{c.lstrip('-')} {'DESC' if c.startswith('-') != bounds.get('reverse', False) else ''}"
            for c in SOURCES[source] + SOURCES["jobs"]
        ]
        text = f"SELECT * FROM jobs WHERE {' AND '.join(tests) or 1} ORDER BY {', '.join(order)}"
        return self.sql.execute(text, (*values, *limits.values())).fetchall()

    def keys(self, source, values, bounds):
        return [list(row[:2]) for row in self.select(source, values, bounds)]


def search(source, values, bounds):
    """The instruction for the same arguments as those of Oracle.select()."""
    columns = [column.lstrip("-") for column in SOURCES[source]]
    limits = {
        name: value if name == "reverse" else literal(columns[len(values)], value)
        for name, value in bounds.items()
    }
    return op.search(source, *map(literal, columns, values), **limits)
