# SPDX-License-Identifier: MIT
"""Reads all data of a service with a class, and writes nothing.

This validates the result of a migration. It also enforces that the value of an absent field never
changes: a field may get another default only if it is present in every stored value."""

import collections
import json
import typing

from pydantic_core import from_json, to_json

from . import layout
from .catalog import Catalog, split_row
from .declarations import TableType
from .definition import Definition
from .records import Field
from .schema import JSON_CLASSES, Fields, have_same_tags
from .store import Store, each_item
from .transaction import Transaction
from .values import Branch, Json, Mismatch, Scope, Type, from_text


class Pair(typing.NamedTuple):
    """A record in the types of a class, and the record that was stored at the same place."""

    path: str
    own: Fields
    old: Fields | None


def pairs_of(old: Type, own: Type, path: str) -> typing.Iterator[Pair]:
    """Yields inner records first. The types may differ in any way, as they do in a migration."""
    for branch in own:
        other = counterpart(old, branch)
        if "item" in branch:
            yield from pairs_of(other.get("item", []), branch["item"], f"{path}[]")
        for number, item in enumerate(branch.get("items", ())):
            items = other.get("items", [])
            yield from pairs_of(items[number] if items[number:] else [], item, f"{path}[{number}]")
        if "fields" in branch:
            for name, field in branch["fields"].items():
                known = other.get("fields", {}).get(name, {})
                yield from pairs_of(known.get("type", []), field["type"], f"{path}.{name}")
            yield Pair(path, branch["fields"], other.get("fields"))


def counterpart(old: Type, own: Branch) -> Branch:
    contents = next((name for name in ("fields", "item", "items") if name in own), None)
    similar = [branch for branch in old if contents in branch]
    if contents == "fields" and len(similar) > 1:
        similar = [branch for branch in similar if have_same_tags(branch, own)]
    return similar[0] if similar else {}


def text_of_default(field: Json) -> str:
    return to_json(field["default"]).decode()[:60] if "default" in field else "none"


def may_describe(type_: Type, classes: set[type]) -> bool:
    """Whether JSON values of these classes may still have this type."""
    possible: set[type] = set()
    for branch in type_:
        if branch["kind"] in ("any", "unknown", "custom", "recursion"):
            return True
        possible |= {type(member["value"]) for member in branch.get("members", ())}
        possible.add(JSON_CLASSES.get(branch["kind"], str))
    return classes <= possible


def describe_remains(old: Json, classes: set[type]) -> Json:
    """For the stored schema: a field that the data still has, but the class lacks."""
    if not old or not may_describe(old["type"], classes):
        return {"type": [{"kind": "any"}], "optional": True}
    kept = {name: value for name, value in old.items() if name != "was_required"}
    return kept if "default" in kept else {**kept, "optional": True}


class Audit:
    """`old` are the fields of the schema with which the data was written. An audit compiles the
    class again, because the codecs of a running release belong to the thread of its calls."""

    def __init__(self, cls: type, old: Fields) -> None:
        self.definition = definition = Definition(cls)
        self.changed: dict[str, str] = {}  # by the path of a field: how its default has changed
        self.changed_ids: set[int] = set()  # the id() of the description of each such field
        self.added: set[str] = set()  # the paths of the fields that old records lack
        self._must_be_present: dict[Field, str] = {}
        # By the id() of a record's `removed`, the unknown fields with the classes of their values.
        self._unknown: dict[int, dict[str, set[type]]] = collections.defaultdict(dict)
        self._records = {id(r.type[0]["fields"]): r for r in definition.stored.records}
        root, old_root = [{"fields": definition.described}], [{"fields": old}]
        self._pairs = list(pairs_of(old_root, root, definition.name))
        for pair in self._pairs:
            if pair.old is not None:
                self._compare_defaults(pair, pair.old)

    def compare_with_source(self, table: str, source: Json) -> None:
        """Also keeps the defaults of an old table, whose rows may have been copied to `table`."""
        own, path = self.definition.described[table], f"{self.definition.name}.{table}"
        for pair in pairs_of(source["type"], own["type"], path):
            if pair.old is not None:
                self._compare_defaults(pair, pair.old)

    def _compare_defaults(self, pair: Pair, old: Fields) -> None:
        record, indexes = self._records.get(id(pair.own)), self.definition.indexes.values()
        indexed = {field for index in indexes for path in index.paths for field in path}
        for field in (record or self.definition).fields.values():
            path, known = f"{pair.path}.{field.key}", old.get(field.key)
            if known is None:
                self.added.add(path)
            # Without a default of its own, a field keeps the stored one. An index cannot do that,
            # because its declaration comes from the class.
            elif "default" in known and (field.default is not None or field in indexed):
                if not self._has_default(field, known["default"]):
                    self._note_change(path, field, known, pair.own[field.key], bool(record))

    def _has_default(self, field: Field, old: Json) -> bool:
        """Compares the values, because a record in the old default may lack newer fields."""
        scope, unchecked = Scope(), Scope()
        scope.must_be_present, unchecked.checks_constraints = self._must_be_present, False
        try:
            value = field.codec.encode(
                field.codec.decode(from_json(to_json(old)), scope), unchecked
            )
        except Mismatch:
            return False
        if field.default is None:
            return value is None
        texts = (json.dumps(one, sort_keys=True) for one in (value, from_json(field.default)))
        return len(set(texts)) == 1

    def _note_change(
        self, path: str, field: Field, old: Json, own: Json, is_in_record: bool
    ) -> None:
        change = f"from {text_of_default(old)} to {text_of_default(own)}"
        remedy = "store the old value in a @zmqnet.migration"
        if is_in_record:
            remedy = f"declare the old value with zmqnet.IfAbsent(...), or {remedy}"
        self.changed[path] = (
            f"the default of {path} has changed {change}. Keep the default, or {remedy}"
        )
        self.changed_ids.add(id(own))
        self._must_be_present[field] = f"is not stored, and {self.changed[path]}"

    # ---- reading the data ----

    def unreadable(self, store: Store, only_changed: bool = False) -> typing.Iterator[str]:
        """Yields a sentence for each field and row that the class cannot read, or would misread.
        With `only_changed`, it reads only the fields and tables in which a default has changed."""
        definition = self.definition
        reader = Transaction(store, Catalog({"fields": {}, "indexes": []}), False)
        reader.must_be_present = self._must_be_present

        def is_wanted(name: str) -> bool:
            prefix = f"{definition.name}.{name}"
            return not only_changed or any(
                path == prefix or path.startswith((f"{prefix}.", f"{prefix}["))
                for path in self.changed
            )

        for field in definition.fields.values():
            if is_wanted(field.key):
                yield from self._read_field(reader, field)
        for table in definition.tables.values():
            if is_wanted(table.stored_name):
                yield from self._read_table(reader, table)

    def _read_field(self, reader: Transaction, field: Field) -> typing.Iterator[str]:
        try:
            if text := reader.store.get(layout.FIELD + field.key.encode()):
                reader.decode(field.codec, text)
                self._note_unknown(reader)
            elif field in self._must_be_present:
                raise Mismatch(self._must_be_present[field])
        except Mismatch as mismatch:
            yield str(mismatch.at(field.key))

    def _read_table(self, reader: Transaction, table: TableType) -> typing.Iterator[str]:
        reader.checks_constraints = False
        for key, record in reader.store.scan(*layout.range_of(table.prefix)):
            key_text, text = split_row(record)
            try:
                try:
                    encoded = table.encode_key(reader.decode(table.key, key_text), reader)[0]
                except Mismatch as mismatch:
                    raise Mismatch(f"has a key that {mismatch.problem}") from None
                if table.prefix + encoded != key:
                    raise Mismatch(
                        f"has a key that is not encoded as {table.key.name}. In a migration, "
                        "copy the rows to a table from data.create_table(name, key=...)"
                    )
                reader.decode(table.row, text)
            except Mismatch as mismatch:
                yield str(
                    mismatch.at(f"{table.stored_name}[{key_text[:100].decode(errors='ignore')}]")
                )
            if reader.extras:
                self._note_unknown(reader)

    def _note_unknown(self, reader: Transaction) -> None:
        for extras in reader.extras.values():
            for name, value in extras.fields.items():
                self._unknown[id(extras.removed)].setdefault(name, set()).add(type(value))
        reader.extras.clear()

    def unknown_fields(self) -> typing.Iterator[tuple[Pair, str, set[type]]]:
        """The fields that unreadable() has seen in records whose classes lack them."""
        for pair in self._pairs:
            if record := self._records.get(id(pair.own)):
                for name, classes in sorted(self._unknown[id(record.removed)].items()):
                    yield pair, name, classes

    def unrunnable(self, store: Store) -> typing.Iterator[str]:
        """Yields a sentence for each stored timer or task that the class could not run."""
        definition = self.definition
        missing: collections.Counter[tuple[str, str]] = collections.Counter()
        for item in each_item(store):
            kind, name = item["kind"], item["call"]
            if kind == "periodic":  # which a release may simply drop
                continue
            signature = (definition.tasks if kind == "task" else definition.commands).get(name)
            if not signature:
                missing[kind, name] += 1
                continue
            try:
                signature.decode_args(from_text(item["body"].encode()))
            except Mismatch as mismatch:
                yield f"the {kind} {item['id']} could not run: {mismatch}"
        for (kind, name), count in missing.items():
            yield f"this release does not have {name}, so its {count:,} stored {kind}s would wait"
