# SPDX-License-Identifier: MIT
"""The stored types, and the rules by which a release may extend them.

The stored schema describes every field that any release of the data's version has had. It only
grows until the next migration. So a release that fitted it once still fits it later, which is what
makes a rollback safe.

A type is a list of branches, one for each member of a union. A branch is {"kind": ...}, with
"item", "key", "items", "fields" or "members" for its contents. A branch or a member of an enum that
was not there from the beginning is marked as "added". A release may lack those, and then fails only
the calls that meet such a value. docs/reference/service-protocol.md has the details."""

import json
import typing

from . import foreign, layout
from .records import Record
from .values import Branch, Json, Mismatch, Type

Fields = dict[str, Json]  # by stored name: {"type": ..., "default": ...}

JSON_CLASSES = {
    "null": type(None),
    "boolean": bool,
    "integer": int,
    "flags": int,
    "number": float,
    **dict.fromkeys(("list", "set", "tuple"), list),
    **dict.fromkeys(("map", "record"), dict),
}
MIGRATE = "Convert the stored data in a @zmqnet.migration"


class Misfit(Exception):
    """A release would misread the stored data. The text says why, and what to do."""


class Omission(typing.NamedTuple):
    """A stored field that a release lacks, in a record to which that release adds fields."""

    path: str  # of the record
    name: str
    field: Json  # its stored description, if it has one
    added: Fields


def describe(type_: Type) -> str:
    return " or ".join(branch["kind"] for branch in type_)


def tags_of(record: Branch) -> dict[str, Json]:
    """The fields that have only one possible value, such as `kind: Literal["card"]`."""
    only_branches = {name: f["type"][0] for name, f in record["fields"].items()}
    return {
        name: branch["members"][0]["value"]
        for name, branch in only_branches.items()
        if branch["kind"] == "enum" and len(branch["members"]) == 1
    }


def have_same_tags(one: Branch, other: Branch) -> bool | None:
    """None if the two records have no tag in common."""
    ours, theirs = tags_of(one), tags_of(other)
    common = ours.keys() & theirs.keys()
    return all(ours[name] == theirs[name] for name in common) if common else None


def look_alike(one: Branch, other: Branch) -> bool:
    """Whether the same JSON could belong to both branches."""

    def classes(branch: Branch) -> set[type]:
        if branch["kind"] == "enum":
            return {type(member["value"]) for member in branch["members"]}
        return set() if branch["kind"] == "recursion" else {JSON_CLASSES.get(branch["kind"], str)}

    if one["kind"] == other["kind"] == "record":
        return have_same_tags(one, other) is not False
    return bool(classes(one) & classes(other))


def fields_in(type_: Type) -> Fields:
    """The fields of the record in a type, which may be optional."""
    return next((branch["fields"] for branch in type_ if "fields" in branch), {})


class Merger:
    """Merges the types of a release into the stored types. Its methods raise Misfit.

    records  the codecs of the release, for bind().
    changed  the id() of the description of each field whose new default replaces the stored one.
    removed  the paths of the fields that the release declares as removed."""

    def __init__(
        self,
        records: typing.Iterable[Record],
        changed: typing.Container[int] = (),
        removed: typing.Container[str] = (),
    ) -> None:
        self._records = {id(record.type[0]): record for record in records}
        self._changed_defaults = changed
        self._removed = removed
        self._pairs: list[tuple[Record, Branch]] = []
        self.omissions: list[Omission] = []  # each may be a rename

    def bind(self) -> None:
        """Tells each codec the result of the merge."""
        for record, merged in self._pairs:
            record.bind(merged)

    def fields(self, stored: Fields, own: Fields, path: str) -> Fields:
        if stored and own and not any(n in own or f"{path}.{n}" in self._removed for n in stored):
            raise Misfit(
                f"{path} shares no field with the stored data, which has {', '.join(stored)}. If "
                "this is another service, give it its own name or data directory. If you have "
                'renamed the fields, keep their stored names with zmqnet.StoredAs("old_name")'
            )
        if added := {name: field for name, field in own.items() if name not in stored}:
            self.omissions += [Omission(path, n, stored[n], added) for n in stored if n not in own]
        merged = dict(stored)
        for name, field in stored.items():
            if name not in own and (not may_be_absent(field) or "was_required" in field):
                raise Misfit(
                    f"{path}.{name} is stored as a required field, but this release does not have "
                    "it. An earlier release could not read the records that this one writes. To "
                    f'rename the field, annotate it with zmqnet.StoredAs("{name}"). To remove it, '
                    "delete it in a @zmqnet.migration"
                )
        for name, field in own.items():
            known = stored.get(name)
            is_sometimes_absent = not known or ("optional" in known and "default" not in known)
            if is_sometimes_absent and not may_be_absent(field):
                raise Misfit(
                    f"{path}.{name} needs a constant default, because the stored records do not "
                    "have this field. Give it one, such as None, or fill it in a migration"
                )
            if known:
                type_ = self.type(known["type"], field["type"], f"{path}.{name}")
                if may_be_absent(field) and not may_be_absent(known):
                    known = {**known, "was_required": True}
                if id(field) in self._changed_defaults and "default" in field:
                    known = {**known, "default": field["default"]}
                field = {**field, **known, "type": type_}
                if foreign.is_untyped(known["type"]):
                    check_default(known, f"{path}.{name}")
                    field["origin"] = "node"
            merged[name] = field
        return merged

    def type(self, stored: Type, own: Type, path: str) -> Type:
        if stored[0]["kind"] == "unknown":
            declared = stored[0].get("fields", {})
            return with_defaults_of_node(declared, own, path, self._changed_defaults)
        is_one_record = all(sum("fields" in b for b in type_) == 1 for type_ in (stored, own))
        merged, new = [], list(own)
        for old in stored:
            found = next((b for b in new if is_same_branch(old, b, is_one_record)), None)
            if found:
                new = [branch for branch in new if branch is not found]
                merged.append(self._branch(old, found, path))
            elif old.get("added"):
                merged.append(old)
            else:
                raise self._changed(stored, own, path)
        # A float that is not finite is stored as a string.
        kinds = {(branch["kind"], old["kind"]) for branch in new for old in merged}
        if ("string", "number") in kinds or any(look_alike(b, old) for b in new for old in merged):
            raise self._changed(stored, own, path)
        return merged + [{**branch, "added": True} for branch in new]

    def _changed(self, stored: Type, own: Type, path: str) -> Misfit:
        before, after = describe(stored), describe(own)
        what = f"another {after}" if before == after else after
        return Misfit(f"{path} is stored as {before}, but this release has {what}. {MIGRATE}")

    def _branch(self, stored: Branch, own: Branch, path: str) -> Branch:
        merged = dict(stored)
        if "key" in stored:
            if foreign.is_untyped(stored["key"]):
                check_key_for_node(own["key"], path)
            merged["key"] = self.type(stored["key"], own["key"], f"in {path}, key")
        if "item" in stored:
            merged["item"] = self.type(stored["item"], own["item"], f"{path}[]")
        if "items" in stored:
            pairs = enumerate(zip(stored["items"], own["items"]))
            merged["items"] = [self.type(old, new, f"{path}[{i}]") for i, (old, new) in pairs]
        if "members" in stored:
            merged["members"] = merge_members(stored["members"], own["members"], path)
        if "fields" in stored:
            merged["fields"] = self.fields(stored["fields"], own["fields"], path)
            if record := self._records.get(id(own)):
                self._pairs.append((record, merged))
        return merged


def check_default(field: Json, path: str) -> None:
    try:
        foreign.check_no_tags(field.get("default"))
    except Mismatch as mismatch:
        raise Misfit(
            f"the default of {path} {mismatch.problem.removesuffix(foreign.REMEDY)}In Node.js, "
            "copy the data to a new field as plain JSON, and use that field"
        ) from None


def check_key_for_node(key: Type, path: str) -> None:
    for part in key[0].get("items", [key]):
        if kind := next((b["kind"] for b in part if b["kind"] in layout.ORDERS), None):
            raise Misfit(
                f"{path} was created by Node.js, which encodes a key of the kind {kind} in another "
                "way, so this release would not find its rows. Declare that key as str or int. If "
                "it is neither, copy the rows to a new table in a migration"
            )


def with_defaults_of_node(
    declared: Fields, own: Type, path: str, changed: typing.Container[int]
) -> Type:
    """The type for a value from Node.js. Old rows keep the `declared` defaults of their table."""
    if not any("default" in field for field in declared.values()):
        return own
    if sum("fields" in branch for branch in own) != 1:
        raise Misfit(
            f"{path} has defaults from Node.js for {', '.join(declared)}, which this release would "
            "not apply. Declare the rows as a dataclass"
        )
    fields = {**declared, **fields_in(own)}
    for name in declared.keys() & fields_in(own).keys():
        check_default(declared[name], f"{path}.{name}")
        if "default" in declared[name] and id(fields[name]) not in changed:
            fields[name] = {**fields[name], "default": declared[name]["default"]}
    return [{**branch, "fields": fields} if "fields" in branch else branch for branch in own]


def may_be_absent(field: Json) -> bool:
    return "default" in field or "optional" in field


def is_same_branch(stored: Branch, own: Branch, is_one_record: bool) -> bool:
    if stored["kind"] != own["kind"] or stored.get("name") != own.get("name"):
        return False
    if stored["kind"] == "record":
        return is_one_record or bool(have_same_tags(stored, own))
    return len(stored.get("items", ())) == len(own.get("items", ()))


def merge_members(stored: list[Json], own: list[Json], path: str) -> list[Json]:
    """The members of an enum are stored by value, so a value must keep its meaning."""

    def pairs(members: list[Json]) -> list[tuple[str | None, str]]:
        return [(member["name"], json.dumps(member["value"])) for member in members]

    def names_of(value: str, members: list[tuple[str | None, str]]) -> set[str]:
        return {name for name, other in members if name and other == value}

    old, new = pairs(stored), pairs(own)
    remedy = "Give each member the value that it had, and give new members new values"
    for name, value in new:
        before = [other for old_name, other in old if name and old_name == name]
        if before and value not in before:
            raise Misfit(
                f"{path}: {name} is stored as {before[0]}, but its value is now {value}. {remedy}"
            )
        # A string says what it means, so its name may change.
        was, now = names_of(value, old), names_of(value, new)
        if was and now and not was & now and not value.startswith('"'):
            raise Misfit(
                f"{path}: the stored value {value} means {min(was)}, but this release would read "
                f"it as {name}. {remedy}. To rename a member, keep the old name as an alias"
            )
    for member, (name, value) in zip(stored, old):
        if not member.get("added") and all(value != other for _, other in new):
            raise Misfit(
                f"{path}: stored records may contain {name or value}, but this release could not "
                "read that value. Keep the member, or replace its values in a @zmqnet.migration"
            )
    return stored + [{**m, "added": True} for m, pair in zip(own, new) if pair not in old]
