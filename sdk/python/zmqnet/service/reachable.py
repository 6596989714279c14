# SPDX-License-Identifier: MIT
"""Finds out which rows a command can still change, so that it can forget the other rows.

A command may change a row for as long as it refers to any object in that row. Lists and dicts do
not support weak references, so this module reads the reference counts instead. A reference that it
cannot explain only causes the row to be kept."""

import datetime
import enum
import gc
import ipaddress
import pathlib
import re
import sys
import types
import typing

from .values import TEXT_KINDS

IMMUTABLE = frozenset({type(None), bool, int, float, str, *(k.cls for k in TEXT_KINDS.values())})
# These cannot change either, and they share objects with other rows.
CONSTANT_BASES = (
    *(type, types.FunctionType, enum.Enum, re.Pattern, datetime.tzinfo, pathlib.PurePath),
    *(ipaddress.IPv4Address, ipaddress.IPv6Address, ipaddress.IPv4Network, ipaddress.IPv6Network),
)


def is_constant(item: object) -> bool:
    return isinstance(item, CONSTANT_BASES) or (type(item) in (tuple, frozenset) and not item)


def reference_counts(objects: list[object]) -> list[int]:
    return list(map(sys.getrefcount, objects))


# The count of an object that only the list refers to. It differs between versions of Python.
UNREFERENCED = reference_counts([[]])[0]


def have_one_owner(objects: list[object], also_held: typing.Container[int] = ()) -> bool:
    """Whether each object has exactly one reference besides the list. An object whose id() is in
    `also_held` has one more reference, which does not count."""
    counts = zip(reference_counts(objects), map(id, objects))
    return all(count - (id_ in also_held) == UNREFERENCED + 1 for count, id_ in counts)


def private_ids(objects: list[object], also_held: typing.Container[int]) -> list[int] | None:
    """Returns the id() of everything through which a command could change these objects, including
    the objects themselves. Returns None if any of that has a second owner.

    The list must be the only reference of the caller, apart from that of the owner."""
    ids: list[int] = []
    while objects:
        objects[:] = [o for o in objects if type(o) not in IMMUTABLE and not is_constant(o)]
        if not have_one_owner(objects, also_held):
            return None
        ids += map(id, objects)
        objects[:] = gc.get_referents(*objects)
    return ids
