# SPDX-License-Identifier: MIT
"""Plain JSON, as a migration reads and writes it."""

import math
import typing

from pydantic_core import to_json

from .values import Json, Mismatch, dump, from_text, show

SCALARS = frozenset((str, int, bool, type(None)))
CONTAINERS = frozenset((dict, list, tuple))


def check_plain(value: object) -> None:
    """to_json() would also convert other values, in ways that the classes may not read."""
    items: typing.Iterable[tuple[object, object]] = ()
    if type(value) is dict:
        if not {str}.issuperset(map(type, value)):
            raise Mismatch("has a key that is not a str")
        items = value.items()
    elif type(value) is list or type(value) is tuple:
        items = enumerate(value)
    elif type(value) not in SCALARS and not (type(value) is float and math.isfinite(value)):
        raise Mismatch(
            f"is {show(value)}, which is not plain JSON. Convert it to the form in which it is "
            "stored, for example with str()"
        )
    for name, item in items:
        if type(item) not in SCALARS:
            try:
                check_plain(item)
            except Mismatch as mismatch:
                mismatch.at(f"[{name!r}]")
                raise


def changed_text(value: Json, old: bytes | None) -> bytes | None:
    """The JSON to store, or None if the old text has the same value and can stay."""
    check_plain(value)
    text = dump(value)
    return None if old and (text == old or text == to_json(from_text(old))) else text


def parts_of(value: Json) -> dict[int, Json]:
    """By their id(), the objects through which a dict, a list or a tuple can be changed."""
    parts, pending = {id(value): value}, [value]
    for part in pending:
        for item in part.values() if type(part) is dict else part:
            if type(item) not in CONTAINERS or id(item) in parts:
                continue
            if type(item) is not tuple or not CONTAINERS.isdisjoint(map(type, item)):
                parts[id(item)] = item
                pending.append(item)
    return parts
