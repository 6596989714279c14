# SPDX-License-Identifier: MIT
"""Random release histories of a service, with the source of each release in both languages.

A history also keeps the data that the service must show after each release. That oracle applies each
change directly to complete rows, so it knows nothing of defaults, absent fields or migrations."""

import copy
import dataclasses
import json
import random

REQUIRED = ...  # in place of a default


@dataclasses.dataclass
class Release:
    """A table maps each field to its type and its default. An index is (table, field, is_unique)."""

    tables: dict = dataclasses.field(default_factory=dict)
    indexes: list = dataclasses.field(default_factory=list)
    settings: dict = dataclasses.field(default_factory=dict)  # the default of each ordinary field
    migrations: list = dataclasses.field(default_factory=list)  # each is a list of operations
    removed: list = dataclasses.field(default_factory=list)  # the paths of removed row fields
    filled: list = dataclasses.field(default_factory=list)  # the fields that a migration has filled
    argument: str = "n"  # of the timer's command
    since: int = 0

    @property
    def version(self):
        return len(self.migrations) + 1


class History:
    """`writes[i]` are the calls that every customer makes with release i. If there are none, a
    customer may skip that release."""

    def __init__(self, seed, releases_n):
        self._random = random.Random(seed)
        self._names_n = 0
        self._release = Release()
        self._rows, self._settings, self._timers = {}, {}, {}
        self.releases, self.writes = [], []
        # The fields that a migration has written, and that a release has removed without one.
        self.abandoned_fields, self._migrated_fields = set(), set()
        for change in self._add_table, self._add_table, self._add_setting:
            change()
        while len(self.releases) < releases_n:
            self.releases.append(copy.deepcopy(self._release))
            is_used = len(self.releases) == 1 or self._random.random() < 0.25
            self.writes.append(self._write() if is_used else [])
            if len(self.releases) < releases_n:
                self._change()

    def expected(self):
        """What the last release's `show` returns, after all timers have fired."""
        rows = {name: sorted(table.items()) for name, table in self._rows.items()}
        view = {
            "tables": rows,
            "indexes": [
                [key for key, _ in sorted(rows[table], key=lambda item: item[1][field])]
                for table, field, _ in self._release.indexes
            ],
            "settings": self._settings,
            "fired": sum(self._timers.values()),
        }
        return json.loads(json.dumps(view))

    # ---- choosing ----

    def _name(self, prefix):
        self._names_n += 1
        return f"{prefix}{self._names_n}"

    def _value(self, type_, is_unique=False):
        number = int(self._name("")) + 100 if is_unique else self._random.randrange(4)
        return number if type_ == "int" else str(number)

    def _table(self):
        return self._random.choice(list(self._release.tables))

    def _field(self, needs_default=False):
        """Returns a table, a field or None, and the field's type and default. The field `id` stays,
        so that no row is empty."""
        fields = self._release.tables[table := self._table()]
        names = [
            n for n in fields if n != "id" and not (needs_default and fields[n][1] is REQUIRED)
        ]
        name = self._random.choice(names) if names else None
        return table, name, *fields.get(name, (None, None))

    def _write(self):
        release, calls = self._release, []
        for table, fields in release.tables.items():
            for key in self._random.sample(range(12), 5):
                row = {
                    name: self._value(type_, (table, name, True) in release.indexes)
                    for name, (type_, _) in fields.items()
                }
                self._rows[table][key] = row
                calls.append(["put", {"table": table, "key": key, "row": json.dumps(row)}])
        for name in release.settings:
            if self._random.random() < 0.5:
                self._settings[name] = self._value("int")
                calls.append(["assign", {"name": name, "value": self._settings[name]}])
        self._timers[key := self._name("timer")] = 1 + self._value("int")
        return [*calls, ["schedule", {"key": key, "value": self._timers[key]}]]

    def _change(self):
        additive = [self._add_table, self._add_setting, self._add_index, self._drop_index]
        additive += [self._add_field, self._add_field, self._remove_field]
        migrating = [self._retype, self._rename_field, self._drop_field, self._require_field]
        migrating += [self._change_default, self._make_unique, self._rename_table]
        migrating += [self._drop_table, self._raise_setting, self._change_argument]
        for change in self._random.choices(additive, k=self._random.randrange(1, 4)):
            change()
        if self._random.random() < 0.6:
            self._release.migrations.append([])
            for change in self._random.choices(migrating, k=self._random.randrange(1, 4)):
                change()

    # ---- additive changes ----

    def _add_table(self):
        fields = {"id": ("int", REQUIRED), self._name("f"): ("str", REQUIRED)}
        self._release.tables[name := self._name("t")] = fields
        self._rows[name] = {}

    def _add_setting(self):
        name = self._name("s")
        self._release.settings[name] = self._settings[name] = self._value("int")

    def _add_field(self):
        table, name, type_ = self._table(), self._name("f"), self._random.choice(["int", "str"])
        self._release.tables[table][name] = type_, (default := self._value(type_))
        for row in self._rows[table].values():
            row[name] = default

    def _forget_field(self, table, name):
        del self._release.tables[table][name]
        self._release.indexes = [i for i in self._release.indexes if i[:2] != (table, name)]
        for row in self._rows[table].values():
            del row[name]

    def _remove_field(self):
        table, name, _, _ = self._field(needs_default=True)
        if name:
            self._forget_field(table, name)
            self._release.removed.append(f"{table}[].{name}")
            self.abandoned_fields |= {name} & self._migrated_fields

    def _add_index(self):
        table, name, _, _ = self._field()
        if name and all(index[:2] != (table, name) for index in self._release.indexes):
            self._release.indexes.append((table, name, False))

    def _drop_index(self):
        self._release.indexes = self._release.indexes[1:]

    # ---- changes that need a migration ----

    def _migrate(self, *operation):
        self._release.migrations[-1].append(operation)

    def _fill(self, table, name, default):
        if default is not REQUIRED:
            self._migrate("fill", table, name, default)
            self._release.filled.append(name)
            self._migrated_fields.add(name)

    def _retype(self):
        table, name, type_, default = self._field()
        if name:
            self._fill(table, name, default)
            self._migrate("to_str" if type_ == "int" else "to_int", table, name)
            self._release.tables[table][name] = "str" if type_ == "int" else "int", REQUIRED
            for row in self._rows[table].values():
                row[name] = str(row[name]) if type_ == "int" else int(row[name])

    def _rename_field(self):
        table, name, _, _ = self._field()
        if name:
            self._migrate("rename_field", table, name, new := self._name("f"))
            self._migrated_fields.add(new)
            for fields in self._release.tables[table], *self._rows[table].values():
                fields[new] = fields.pop(name)
            indexes = self._release.indexes
            indexes[:] = [(t, new if (t, f) == (table, name) else f, u) for t, f, u in indexes]

    def _drop_field(self):
        table, name, _, _ = self._field()
        if name:
            self._migrate("drop_field", table, name)
            self._forget_field(table, name)

    def _require_field(self):
        table, name, type_, default = self._field(needs_default=True)
        if name:
            self._fill(table, name, default)
            self._release.tables[table][name] = type_, REQUIRED

    def _change_default(self):
        table, name, type_, default = self._field(needs_default=True)
        if name:
            self._fill(table, name, default)
            self._release.tables[table][name] = type_, self._value(type_)

    def _make_unique(self):
        table, name, _, default = self._field()
        if name:
            self._migrate("deduplicate", table, name, None if default is REQUIRED else default)
            indexes = self._release.indexes
            indexes[:] = [i for i in indexes if i[:2] != (table, name)] + [(table, name, True)]
            first = {row[name]: key for key, row in sorted(self._rows[table].items(), reverse=True)}
            self._rows[table] = {key: self._rows[table][key] for key in first.values()}

    def _rename_table(self):
        self._migrate("rename_table", table := self._table(), new := self._name("t"))
        for tables in self._release.tables, self._rows:
            tables[new] = tables.pop(table)
        indexes = self._release.indexes
        indexes[:] = [(new if t == table else t, f, u) for t, f, u in indexes]
        removed = self._release.removed
        removed[:] = [path.replace(f"{table}[]", f"{new}[]") for path in removed]

    def _drop_table(self):
        if len(self._release.tables) > 1:
            self._migrate("drop_table", table := self._table())
            del self._release.tables[table], self._rows[table]
            self._release.indexes = [i for i in self._release.indexes if i[0] != table]

    def _raise_setting(self):
        name = self._random.choice(list(self._release.settings))
        self._migrate("raise_setting", name, self._release.settings[name])
        self._settings[name] += 1

    def _change_argument(self):
        release = self._release
        self._migrate("change_argument", release.argument, new := self._name("n"))
        release.argument, release.since = new, release.version
        self._timers = {key: 10 * value for key, value in self._timers.items()}


# ---- the source of a release; programs/upgrade_paths.* has the operations of the migrations ----


def python_source(release):
    lines = ["import json", "from dataclasses import asdict, dataclass", "import zmqnet"]
    lines += ["from __main__ import migrate"]
    for table, fields in release.tables.items():
        lines += ["@dataclass(kw_only=True)", f"class Row_{table}:"]
        for name, (type_, default) in fields.items():
            lines += [f"    {name}: {type_}" + ("" if default is REQUIRED else f" = {default!r}")]
    lines += ["@dataclass", "class App:", "    fired: int = 0"]
    lines += [f"    removed = zmqnet.Removed(*{release.removed})"]
    lines += [f"    {name}: int = {default}" for name, default in release.settings.items()]
    lines += [f"    {t}: zmqnet.Table[int, Row_{t}] = zmqnet.table()" for t in release.tables]
    for i, (table, field, is_unique) in enumerate(release.indexes):
        lines += [f"    i{i} = zmqnet.index({table}, lambda row: row.{field}, unique={is_unique})"]
    for version, operations in enumerate(release.migrations, 2):
        lines += [f"    @zmqnet.migration({version})", f"    def to_{version}(data):"]
        lines += [f"        migrate(data, {operations!r})"]
    since = f"(since={release.since})" if release.since else ""
    return "\n".join(lines) + (f"""
    @zmqnet.command
    def put(self, table: str, key: int, row: str) -> None:
        getattr(self, table)[key] = globals()["Row_" + table](**json.loads(row))
    @zmqnet.command
    def assign(self, name: str, value: int) -> None:
        setattr(self, name, value)
    @zmqnet.command
    def schedule(self, key: str, value: int) -> None:
        zmqnet.set_timer(key, 60, App.fire, value)
    @zmqnet.command{since}
    def fire(self, {release.argument}: int) -> None:
        self.fired += {release.argument}
    @zmqnet.query
    def show(self) -> str:
        return json.dumps(dict(
            tables={{t: [[key, asdict(row)] for key, row in getattr(self, t).items()]
                    for t in {list(release.tables)}}},
            indexes=[list(getattr(self, f"i{{i}}").range().keys())
                     for i in range({len(release.indexes)})],
            settings={{name: getattr(self, name) for name in {list(release.settings)}}},
            fired=self.fired))
""")


def node_description(release):
    """Node.js has no types, so its program builds each release from this JSON."""
    tables = {
        table: {
            "fields": list(fields),
            "defaults": {name: d for name, (_, d) in fields.items() if d is not REQUIRED},
            # A field that leaves `defaults` would count as removed.
            "filled": [name for name in fields if name in release.filled],
        }
        for table, fields in release.tables.items()
    }
    return {**dataclasses.asdict(release), "tables": tables}
