# SPDX-License-Identifier: MIT
"""The schema of a service, and JSON values against its types.

A replica has only its own classes, but follows the schema in effect, which may be that of an older
program. So whatever all replicas must decide alike is decided here, from the schema alone. Types
are the part of JSON Schema that describe.py writes."""

from __future__ import annotations

import copy
import enum
import json
import operator
import sys
import typing

Json = typing.Any
Type = dict[str, Json]

MALFORMED = 400
KEY_REUSED = 422
NOT_IN_FORCE = 501
FAILED = 65532

ANY: Type = {}
KINDS = {
    type(None): "null",
    bool: "boolean",
    int: "integer",
    float: "number",
    str: "string",
    list: "array",
    dict: "object",
}
BOUNDS = {  # how a value, or its length, compares with the bound
    "minimum": operator.ge,
    "maximum": operator.le,
    "exclusiveMinimum": operator.gt,
    "exclusiveMaximum": operator.lt,
    "minLength": operator.ge,
    "maxLength": operator.le,
}
BOUND_TEXTS = {
    "minimum": "has to be at least",
    "maximum": "has to be at most",
    "exclusiveMinimum": "has to be greater than",
    "exclusiveMaximum": "has to be less than",
    "minLength": "has to have a length of at least",
    "maxLength": "has to have a length of at most",
}
BOUND_NAMES = frozenset(BOUNDS)
FIXED = ("format", "pattern", "multipleOf", "uniqueItems")  # left to pydantic, so they cannot widen
DEPTH_MAX = 64  # of arguments. pydantic reads 200 levels, and a snapshot adds those of the state
NUMBER_MAX = sys.float_info.max  # also of an integer: Python reads none of more than 4300 digits
SHOWN_MAX = 40  # characters of a name from outside


class Mismatch(Exception):
    """A value does not fit its type. `path` grows while the stack unwinds."""

    def __init__(self, code: int, what: str) -> None:
        self.code = code
        self.what = what
        self.path = ""


class Change(typing.NamedTuple):
    text: str
    is_breaking: bool  # the new program could not stand in for the old one
    misreads: bool = False  # and it would read the old one's data wrongly, without an error


class Defaults(enum.Enum):
    KEEP = enum.auto()
    FILL = enum.auto()
    DROP = enum.auto()


class Schema:
    """`data` is as in docs/reference/service-protocol.md. Raises ValueError if it is no schema."""

    def __init__(self, data: Json) -> None:
        try:
            self.data: dict[str, Json] = data
            self.version: int = data["version"]
            self.fields: dict[str, Type] = data["fields"]
            self.commands: dict[str, dict[str, Type]] = data["commands"]
            self.queries: dict[str, dict[str, Type]] = data["queries"]
            self._defs: dict[str, Type] = data["$defs"]
            methods = [*self.commands.values(), *self.queries.values()]
            types = [method[part] for method in methods for part in ("args", "result")]
            types += [*self.fields.values(), *self._defs.values()]
            is_valid = type(self.version) is int and all(type(t) is dict for t in types)
        except (KeyError, TypeError, AttributeError):
            is_valid = False
        if not is_valid:
            raise ValueError("this is no schema")

    def resolve(self, type_: Type) -> Type:
        return self._defs[type_["$ref"].rpartition("/")[2]] if "$ref" in type_ else type_

    def branches(self, type_: Type) -> list[Type]:
        """Of a union; otherwise the type itself."""
        type_ = self.resolve(type_)
        if "anyOf" not in type_:
            return [type_]
        return [branch for member in type_["anyOf"] for branch in self.branches(member)]

    def mentions(self, type_: Type, keyword: str, seen: set[int] | None = None) -> bool:
        seen = set() if seen is None else seen
        if keyword in type_:
            return True
        if id(type_) in seen:
            return False
        seen.add(id(type_))
        inner = [self.resolve(type_), *type_.get("anyOf", ()), *type_.get("prefixItems", ())]
        inner += [*type_.get("properties", {}).values()]
        inner += [type_[part] for part in ("items", "additionalProperties") if part in type_]
        return any(self.mentions(t, keyword, seen) for t in inner)

    # ---- values ----

    def check(self, value: Json, type_: Type, depth: int = 0) -> None:
        """Raises Mismatch. What this lets pass, pydantic checks alike in every version."""
        if depth > DEPTH_MAX:
            raise Mismatch(MALFORMED, f"is nested more than {DEPTH_MAX} levels deep")
        kind = KINDS[type(value)]
        if "$ref" in type_ or "anyOf" in type_:
            type_ = self._branch_for(value, type_)
        wanted = type_.get("type", kind)
        if wanted != kind and (wanted, kind) != ("number", "integer"):
            raise Mismatch(MALFORMED, f"has to be of the type {wanted}, not {kind}")
        if kind in ("integer", "number") and not abs(value) <= NUMBER_MAX:
            raise Mismatch(MALFORMED, "is too large")
        if "enum" in type_ and value not in type_["enum"]:
            raise Mismatch(MALFORMED, f"has to be one of {json.dumps(type_['enum'])}")
        if not BOUND_NAMES.isdisjoint(type_):
            check_bounds(value, type_)
        if kind == "object":
            self._check_object(value, type_, depth)
        elif kind == "array":
            for i, item in enumerate(value):
                self._check_part(i, item, item_type(type_, i), depth)

    def _check_object(self, value: dict[str, Json], type_: Type, depth: int) -> None:
        properties = type_.get("properties")
        if properties is None:
            for name, item in value.items():
                self._check_part(name, name, type_.get("propertyNames", ANY), depth)
                self._check_part(name, item, type_.get("additionalProperties", ANY), depth)
            return
        for name, item in value.items():
            if name not in properties:
                raise Mismatch(NOT_IN_FORCE, f"has no {name[:SHOWN_MAX]!a}")
            self._check_part(name, item, properties[name], depth)
        if len(value) < len(properties):
            for name in type_["required"]:
                if name not in value:
                    raise Mismatch(MALFORMED, f"lacks {name!a}")

    def _check_part(self, name: str | int, value: Json, type_: Type, depth: int) -> None:
        try:
            self.check(value, type_, depth + 1)
        except Mismatch as mismatch:
            mismatch.path = f".{str(name)[:SHOWN_MAX]}{mismatch.path}"
            raise

    def project(self, value: Json, type_: Type, defaults: Defaults = Defaults.KEEP) -> Json:
        """A copy without the fields that this schema lacks, and with its sets sorted. What does not
        fit the type stays as it is."""
        if not isinstance(value, (list, dict)):
            return value
        type_ = self._branch_for(value, type_)
        if isinstance(value, list):
            items = [self.project(v, item_type(type_, i), defaults) for i, v in enumerate(value)]
            return sorted(items, key=sort_key) if type_.get("uniqueItems") else items
        if "properties" not in type_:
            inner = type_.get("additionalProperties", ANY)
            return {name: self.project(item, inner, defaults) for name, item in value.items()}
        record = {}
        for name, field in type_["properties"].items():
            if name in value:
                item = self.project(value[name], field, defaults)
                is_dropped = defaults is Defaults.DROP and "default" in field
                if not (is_dropped and item == self.project(field["default"], field, defaults)):
                    record[name] = item
            elif defaults is Defaults.FILL and "default" in field:
                record[name] = copy.deepcopy(field["default"])
        return record

    def _branch_for(self, value: Json, type_: Type) -> Type:
        """The member of a union that a value belongs to. If there is none, the first."""
        branches = self.branches(type_)
        if len(branches) > 1:
            for branch in branches:
                if self.belongs(value, branch):
                    return branch
        return branches[0]

    def belongs(self, value: Json, type_: Type) -> bool:
        """Enough to tell the members of a union apart."""
        kind = KINDS[type(value)]
        if "enum" in type_:
            return value in type_["enum"]
        if "type" not in type_:
            return True
        if type_["type"] != kind:
            return (type_["type"], kind) == ("number", "integer")
        if "properties" not in type_:
            return True
        tags = {name: t["enum"] for name, t in type_["properties"].items() if "enum" in t}
        has_tags = all(value[name] in tags[name] for name in tags if name in value)
        return has_tags and all(name in value for name in type_["required"])


def item_type(array: Type, i: int) -> Type:
    prefix: list[Type] = array.get("prefixItems", [])
    return prefix[i] if i < len(prefix) else array.get("items", ANY)


def sort_key(value: Json) -> tuple[str, Json]:
    if type(value) in (int, str):
        return KINDS[type(value)], value
    return "other", json.dumps(value, sort_keys=True)


def check_bounds(value: Json, type_: Type) -> None:
    measure = len(value) if isinstance(value, (str, list, dict)) else value
    for name, holds in BOUNDS.items():
        if name in type_ and not holds(measure, type_[name]):
            raise Mismatch(MALFORMED, f"{BOUND_TEXTS[name]} {type_[name]}")


# ---- two schemas ----


class Comparison:
    """By structure: the names of classes, and the order of fields, do not count."""

    def __init__(self, old: Schema, new: Schema) -> None:
        self.changes: list[Change] = []
        self.records: dict[int, Type] = {}  # by the id() of a new one, the old one
        self._old = old
        self._new = new
        self._seen: set[tuple[int, int]] = set()
        self._record("the field ", {"properties": old.fields}, {"properties": new.fields})
        self._methods("command", old.commands, new.commands)
        self._methods("query", old.queries, new.queries)

    def _types(self, path: str, old: Type, new: Type) -> None:
        if self._notes(self._old, old) != self._notes(self._new, new):
            self._note(f"the constraints of {path} have changed", True)
        if old.get("default", ...) != new.get("default", ...):
            self._note(f"the default of {path} has changed", "default" not in new)
        unmatched = self._new.branches(new)
        for branch in self._old.branches(old):
            match = max(unmatched, key=lambda other: likeness(branch, other), default=None)
            if match is None or not likeness(branch, match)[0]:
                self._note(f"the type of {path} has changed", True)
                return
            unmatched = [other for other in unmatched if other is not match]
            if (id(branch), id(match)) not in self._seen:  # a type may contain itself
                self._seen.add((id(branch), id(match)))
                self._branch(path, branch, match)
        if unmatched:
            self._note(f"the type of {path} is wider", False)

    def _notes(self, schema: Schema, type_: Type) -> set[str]:
        """The constraints that only pydantic checks."""
        own = {type_["$comment"]} if "$comment" in type_ else set()
        members = [schema.resolve(type_)] if "$ref" in type_ else type_.get("anyOf", ())
        return own.union(*(self._notes(schema, member) for member in members))

    def _note(self, text: str, is_breaking: bool) -> None:
        self.changes.append(Change(text, is_breaking))

    def _methods(self, kind: str, old: dict[str, Json], new: dict[str, Json]) -> None:
        for name in {**old, **new}:
            if name not in new:  # queries leave no trace in the state
                self._note(f"the {kind} {name} is gone", kind == "command")
            elif name not in old:
                self._note(f"the {kind} {name} is new", False)
            else:
                self._record(f"the parameter {name}.", old[name]["args"], new[name]["args"])
                self._types(f"the result of {name}", old[name]["result"], new[name]["result"])

    def _record(self, prefix: str, old: Type, new: Type) -> None:
        before, after = old.get("properties", {}), new.get("properties", {})
        for name in {**before, **after}:
            path = prefix + name
            is_required = name in new.get("required", ())
            if name not in after:
                self._note(f"{path} is gone", True)
            elif name not in before:
                self._note(f"{path} is new" + ", and has no default" * is_required, is_required)
            elif is_required and name not in old.get("required", ()):
                self._note(f"{path} has lost its default", True)
            else:
                self._types(path, before[name], after[name])

    def _branch(self, path: str, old: Type, new: Type) -> None:
        if "enum" in old:
            values = new.get("enum")
            is_lost = values is not None and any(value not in values for value in old["enum"])
            if values is None or is_lost or len(values) != len(old["enum"]):
                self._note(f"the values of {path} have changed", is_lost)
        elif "enum" in new:
            self._note(f"the type of {path} has changed", True)
        for name in (*BOUNDS, *FIXED):
            if old.get(name) != new.get(name):
                is_wider = name in BOUNDS and name in old
                is_wider = is_wider and (name not in new or BOUNDS[name](old[name], new[name]))
                self._note(f"the {name} of {path} has changed", not is_wider)
        if old.get("title") != new.get("title"):
            text = f"the fields of the NamedTuple in {path} have changed"
            self.changes.append(Change(text, True, path.startswith("the field ")))
        if "properties" in old:
            self.records.setdefault(id(new), old)
            self._record(f"{path}.", old, new)
        for i, item in enumerate(old.get("prefixItems", ())):
            self._types(f"{path}[{i}]", item, new["prefixItems"][i])
        for part in "items", "additionalProperties", "propertyNames":
            if part in old or part in new:
                self._types(f"{path}[]", old.get(part, ANY), new.get(part, ANY))


def likeness(old: Type, new: Type) -> tuple[bool, int, int]:
    """Which member of a new union continues that of an old one. False first: this one does not."""

    def shape(type_: Type) -> object:
        return type_.get("type"), "properties" in type_, len(type_.get("prefixItems", ()))

    def tags(type_: Type) -> set[str]:
        holders = {"": type_, **type_.get("properties", {})}
        return {f"{name}={v!r}" for name, t in holders.items() for v in t.get("enum", ())}

    fields = old.get("properties", {}).keys() & new.get("properties", {}).keys()
    return shape(old) == shape(new), len(tags(old) & tags(new)), len(fields)


def changes(old: Schema, new: Schema) -> list[Change]:
    return Comparison(old, new).changes


def is_same(old: Schema, new: Schema) -> bool:
    return old.version == new.version and not changes(old, new)


def objection(name: str, in_effect: Schema, own: Schema, is_sole: bool) -> str:
    """Why the class of that name must not run in a log with this schema; "": it may."""
    if own.version < in_effect.version:
        return (
            f"{name} has the version {own.version}, but {in_effect.version} is in effect: "
            "start the newer program, or restore a backup from before it"
        )
    found = [change for change in changes(in_effect, own) if change.misreads or not is_sole]
    if breaking := [change.text for change in found if change.is_breaking]:
        return (
            f"{name} cannot follow version {in_effect.version}, which is in effect: "
            f"{'; '.join(breaking)}. Keep what that version has, and add to it"
        )
    if found and own.version == in_effect.version:
        return (
            f"{name} has changed, but its version has not: {'; '.join(c.text for c in found)}. "
            f"Write `__version__ = {own.version + 1}` into the class"
        )
    return ""
