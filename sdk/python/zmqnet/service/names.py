# SPDX-License-Identifier: MIT
"""Finds misspelt names in migrations. sdk/node/service/names.js has the same rules.

A migration may use a name that neither the data nor the release has, because a customer may have
skipped the release that had it. Some migration then declares that name: it creates, renames or
drops the table. So the names are checked only after the last migration.

A release may remove a field or a function without any migration. Such a name is therefore an error
only if it is also one typing error away from a name that exists."""

import dis
import enum
import re
import types
import typing

from .schema import Misfit

if typing.TYPE_CHECKING:
    from .definition import Definition

NEAR_MISS_CHARACTERS_MIN = 4  # shorter names are often similar on purpose


class Kind(enum.StrEnum):
    TABLE = "table"
    FIELD = "field"
    FUNCTION = "function"


REMEDIES = {
    Kind.TABLE: 'data.create_table("{0}") or data.drop_table("{0}")',
    Kind.FIELD: 'data.fields.pop("{0}", None)',
    Kind.FUNCTION: 'data.work("{0}").discard()',
}
# In the result of outline(), the calls that declare their literal arguments.
DECLARATIONS = {
    Kind.TABLE: r'\.(?:create|rename|drop)_table "(\w+)"(?: "(\w+)")?',
    Kind.FIELD: r'\.fields (?:\.pop "(\w+)"|"(\w+)" DELETE_SUBSCR)',
    Kind.FUNCTION: r'\.work "(\w+)" CALL (?:\.discard CALL|\.rename(?: "(\w+)")?)',
}


class Names:
    """What the migrations of one attempt have used."""

    def __init__(self) -> None:
        self.version = 0  # of the running migration
        self._stored: dict[Kind, set[str]] = {kind: set() for kind in Kind}  # in the old data
        self._declared: dict[Kind, set[str]] = {kind: set() for kind in Kind}
        self._absent: dict[tuple[Kind, str], int] = {}  # with the first migration that used each

    def is_new(self, kind: Kind, name: str) -> bool:
        return name not in self._stored[kind] and (kind, name) not in self._absent

    def note_stored(self, kind: Kind, names: typing.Iterable[str]) -> None:
        self._stored[kind].update(names)

    def use(self, kind: Kind, name: str, is_in_data: bool) -> None:
        """Only the first use counts, because a write puts even a misspelt name into the data."""
        if self.is_new(kind, name):
            if is_in_data:
                self._stored[kind].add(name)
            else:
                self._absent[kind, name] = self.version

    def declare(self, kind: Kind, *names: str) -> None:
        self._declared[kind].update(names)

    def check(self, definition: Definition) -> None:
        """Raises Misfit."""
        # By each name in the class: its stored name.
        own = {
            Kind.TABLE: {name: table.stored_name for name, table in definition.tables.items()},
            Kind.FIELD: {name: field.key for name, field in definition.fields.items()},
            Kind.FUNCTION: {name: name for name in (*definition.commands, *definition.tasks)},
        }
        for (kind, name), version in self._absent.items():
            existing = {*own[kind].values(), *self._stored[kind]}
            if name in existing or name in self._declared[kind]:
                continue
            if is_declared_in_code(kind, name, definition):
                continue
            nearest = min(sorted(existing), key=lambda other: distance(name, other), default="")
            if kind is Kind.TABLE or name in own[kind] or is_near_miss(name, nearest):
                nearest = own[kind].get(name, nearest)
                hint = f'Did you mean "{nearest}"? ' if nearest else ""
                raise Misfit(
                    f'migration {version} uses the {kind} "{name}", which neither the data nor '
                    f"this release has. {hint}If the name is right, call "
                    f"{REMEDIES[kind].format(name)} in a migration"
                )


def is_declared_in_code(kind: Kind, name: str, definition: Definition) -> bool:
    """Finds the calls that this attempt has not made, because their migration ran in an earlier
    upgrade, or because they depend on a condition."""
    outlines = (" ".join(outline(m.function.__code__)) for m in definition.migrations.values())
    return any(name in names for text in outlines for names in re.findall(DECLARATIONS[kind], text))


def outline(code: types.CodeType) -> typing.Iterator[str]:
    """A word for each instruction. A program may be installed without its source."""
    for instruction in dis.get_instructions(code):
        if instruction.opname == "LOAD_ATTR":
            yield f".{instruction.argval}"
        elif isinstance(instruction.argval, types.CodeType):
            yield from outline(instruction.argval)
        elif instruction.opname == "LOAD_CONST":
            yield f'"{instruction.argval}"'
        elif instruction.opname != "EXTENDED_ARG":
            yield instruction.opname


def is_near_miss(name: str, other: str) -> bool:
    return max(len(name), len(other)) >= NEAR_MISS_CHARACTERS_MIN and distance(name, other) <= 1


def distance(a: str, b: str) -> int:
    """The number of characters to insert, delete, replace or swap, apart from their case (the
    optimal string alignment distance)."""
    a, b = a.lower(), b.lower()
    rows = [list(range(len(b) + 1))]
    for i in range(1, len(a) + 1):
        rows.append(row := [i])
        for j in range(1, len(b) + 1):
            costs = [
                row[j - 1] + 1,
                rows[i - 1][j] + 1,
                rows[i - 1][j - 1] + (a[i - 1] != b[j - 1]),
            ]
            if i > 1 and j > 1 and (a[i - 2], a[i - 1]) == (b[j - 1], b[j - 2]):
                costs.append(rows[i - 2][j - 2] + 1)
            row.append(min(costs))
    return rows[-1][-1]
