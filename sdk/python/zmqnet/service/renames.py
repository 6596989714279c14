# SPDX-License-Identifier: MIT
"""Refuses a rename that a release does not declare, because the new name would start empty.

Such a release has a name that is new to the store. In the same record, or in the service itself, it
omits a name that has data and that the last accepted release declares. The schema lists the names
of that release as `declared`. A rollback has no new name, so it is never refused."""

import typing

from pydantic_core import to_json

from . import layout
from .audit import Audit, pairs_of
from .definition import Definition
from .migrations import is_table
from .schema import Fields, Misfit, Omission, describe
from .store import Store
from .values import Json

DeclaredNames = dict[str, list[str]]  # by the place of each record, as in "orders[]"


class Suspect(typing.NamedTuple):
    """An omitted name that a release would hide if it has data."""

    name: str  # of an ordinary field or a table
    member: str | None  # of a record in that field or table, if only the member is omitted
    refusal: str


def place_of(path: str) -> str:
    """Removes the name of the service, which may change. The service itself has the place ""."""
    return path.partition(".")[2]


def declared_by(definition: Definition) -> DeclaredNames:
    names: dict[str, set[str]] = {}
    for pair in pairs_of([], [{"fields": definition.described}], definition.name):
        names.setdefault(place_of(pair.path), set()).update(pair.own)
    return {place: sorted(names[place]) for place in sorted(names) if names[place]}


def has_data(store: Store, name: str, member: str | None = None) -> bool:
    """A member counts at any depth, so that no record needs parsing, and no recursive type hides
    it. The text of a key cannot occur inside of a string, where its quotes would be escaped."""
    key = b"" if member is None else to_json(member) + b":"
    if (value := store.get(layout.FIELD + name.encode())) and key in value:
        return True
    return any(key in row for _, row in store.scan(*layout.range_of(layout.table_prefix(name))))


def suspects_among(
    omissions: typing.Iterable[Omission], definition: Definition, declared: DeclaredNames | None
) -> list[Suspect]:
    """Without `declared`, which 0.5.0 has not stored, each omission may be years old. It is then
    a suspect, but no reason for a refusal."""
    suspects = []
    for omission in omissions:
        place, old = place_of(omission.path), omission.name
        was_declared = declared is None or old in declared.get(place, ())
        if was_declared and place_of(f"{omission.path}.{old}") not in definition.removed:
            text = explain(omission, definition.name)
            name, member = (owner_of(place, definition), old) if place else (old, None)
            suspects.append(Suspect(name, member, text))
    return suspects


def owner_of(place: str, definition: Definition) -> str:
    """The ordinary field or the table that contains the record at this place."""
    names = (n for n in definition.described if f"{place}.".startswith((f"{n}.", f"{n}[")))
    return max(names, key=len)


def find_refusal(store: Store, suspects: typing.Iterable[Suspect]) -> str | None:
    return next((text for name, member, text in suspects if has_data(store, name, member)), None)


def check_migrated(store: Store, audit: Audit, schema: Json, remains: Fields) -> None:
    """Raises Misfit. `schema` is from before the migrations. `remains` describes the fields and
    tables that have data afterwards, and `audit` has read that data.

    A name that the migrations have created counts as declared, because it may be misspelt. A table
    that they have filled is not new. A field that they have set is, because its value may only be
    the fallback for a misspelt source."""
    definition, before, declared = audit.definition, schema["fields"], schema.get("declared", {})
    own = definition.described

    def check(path: str, name: str, field: Json, added: Fields) -> None:
        omission = Omission(path, name, field, added)
        if added and place_of(f"{path}.{name}") not in definition.removed:
            raise Misfit(f"after the migration, {explain(omission, definition.name)}")

    filled = {name for name, field in remains.items() if field and is_table(field)}
    new = {name: field for name, field in own.items() if name not in before.keys() | filled}
    for name in sorted(remains.keys() - own.keys()):
        if name not in before or name in declared.get("", ()):
            check(definition.name, name, remains[name], new)

    # A renamed table keeps its description. A copied record has none, and may come from anywhere.
    old_names = {n: old for n in remains for old in before if remains[n] is before[old]}
    *records, _root = pairs_of([], [{"fields": before}], definition.name)
    anywhere = {name: field for record in records for name, field in record.own.items()}
    declared_anywhere = [name for place in declared if place for name in declared[place]]
    for pair, name, _ in audit.unknown_fields():
        place = place_of(pair.path)
        owner = owner_of(place, definition)
        if pair.old is None or owner not in old_names:
            old, was_declared = anywhere, declared_anywhere
        else:
            old_place = old_names[owner] + place.removeprefix(owner)
            old, was_declared = pair.old, declared.get(old_place, [])
        if name not in old or name in was_declared:
            added = {n: field for n, field in pair.own.items() if n not in old}
            check(pair.path, name, old.get(name), added)


def explain(omission: Omission, service: str) -> str:
    path, old, field, added = omission
    kind = field and describe(field["type"])
    new = next((name for name in added if describe(added[name]["type"]) == kind), next(iter(added)))
    if kind == "table":
        move = f'data.rename_table("{old}", "{new}")'
    else:
        owner = "record" if place_of(path) else "data.fields"
        move = f'if "{old}" in {owner}: {owner}["{new}"] = {owner}.pop("{old}")'
    return (
        f"{path}.{new} is new, and this release lacks {path}.{old}, which has data. That looks "
        "like a rename, which would hide the data. Keep the stored name with "
        f'`{new}: Annotated[..., zmqnet.StoredAs("{old}")]`, or move the data in a '
        f"@zmqnet.migration with `{move}`. If you have removed {old} on purpose, add "
        f'`removed = zmqnet.Removed("{place_of(f"{path}.{old}")}")` to {service}'
    )
