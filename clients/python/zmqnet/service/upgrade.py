# SPDX-License-Identifier: MIT
"""The start of a version: its new fields get their defaults, at any depth.

A replica's class may have had these fields for a while, and its commands may have changed them,
each replica for another time. The objects are changed in place: a way through JSON would take
longer, and would damage a state that snapshots refuse."""

from __future__ import annotations

import collections
import typing

from pydantic_core import to_json

from .definition import Definition
from .describe import Codec, Field
from .schema import Comparison, Schema, Type, item_type

Maker = typing.Callable[[], object]


class Upgrade:
    """From `old` to `new`. The class may be later than both, in a replay."""

    def __init__(self, definition: Definition, old: Schema | None, new: Schema) -> None:
        self._definition = definition
        self._own = own = definition.schema
        self._old_fields = old.fields if old else {}
        self._new_fields = new.fields
        # By the id() of a record's type: its new fields. None: one without a default.
        self._added: dict[int, dict[str, Maker | None]] = {}
        new_records = Comparison(new, own).records
        for key, before in Comparison(old, own).records.items() if old else ():
            after = new_records.get(key, {}).get("properties", {})
            record = definition.records[key]
            ours, fields = record.type["properties"], record.fields
            names = [name for name in fields if name not in before["properties"]]
            self._added[key] = {n: maker(fields[n], ours[n], after.get(n)) for n in names}

    def values(self, state: object) -> dict[str, object]:
        """Of the state's fields."""
        values = {}
        for name, type_ in self._own.fields.items():
            if name in self._old_fields and name in self._new_fields:
                values[name] = getattr(state, name)
                if any(self._added.values()):
                    self._visit(values[name], type_)
            elif make := maker(self._definition.fields[name], type_, self._new_fields.get(name)):
                values[name] = make()
        return values

    def _visit(self, value: typing.Any, type_: Type) -> None:
        if value is None or isinstance(value, (str, int, float)):
            return
        for branch in self._own.branches(type_):
            if "properties" in branch:
                self._visit_record(value, branch)
            elif "additionalProperties" in branch and isinstance(value, dict):
                for item in value.values():
                    self._visit(item, branch["additionalProperties"])
            elif branch.get("type") != "array":
                continue
            elif isinstance(value, (list, tuple, set, frozenset, collections.deque)):
                for i, item in enumerate(value):
                    self._visit(item, item_type(branch, i))

    def _visit_record(self, value: typing.Any, type_: Type) -> None:
        record = self._definition.records[id(type_)]
        is_dict = type(value) is dict
        if record.is_typed_dict:
            if not is_dict or not self._own.belongs(value, type_):
                return
        elif not isinstance(value, record.cls):
            return
        added = self._added.get(id(type_), {})
        for name, field in type_["properties"].items():
            if name not in added:
                self._visit(value.get(name) if is_dict else getattr(value, name), field)
            elif is_dict:
                value.pop(name, None)
            elif make := added[name]:
                object.__setattr__(value, name, make())


def maker(field: Field, ours: Type, in_schema: Type | None) -> Maker | None:
    """Of a default: that of the class, which may use context(), unless the schema has another."""
    if not in_schema or in_schema.get("default", ...) in (..., ours.get("default", ...)):
        return field.default
    codec, text = Codec(field.annotation), to_json(in_schema["default"])
    return lambda: codec.decode(text)
