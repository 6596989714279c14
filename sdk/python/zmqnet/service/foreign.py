# SPDX-License-Identifier: MIT
"""The fields that a release in Node.js has created.

Some JSON means one thing in Node.js and another in Python. A field keeps the meaning of the
language that created it, so Python neither reads nor writes such JSON in a field from Node.js.
The package for Node.js has the opposite rules."""

import re
import typing

from .values import Json, Mismatch, Type, show

TAG = re.compile(r"\$+(map|set|date|bytes|bigint|number|undefined)")
SUSPECT = re.compile(rb'"\$|\d{16}')  # a text without these needs no check
REMEDY = "Convert it to plain JSON in Node.js, or use a field that Python has created"


def is_untyped(type_: Type) -> bool:
    """Node.js has no types at run time."""
    return bool(type_[0].get("key", type_)[0]["kind"] == "unknown")


def walk(json: Json) -> typing.Iterator[Json]:
    pending = [json]
    while pending:
        yield (item := pending.pop())
        if type(item) in (dict, list):
            pending += item.values() if type(item) is dict else item


def check_no_tags(json: Json) -> None:
    for item in walk(json):
        if type(item) is dict and len(item) == 1 and TAG.fullmatch(*item):
            raise Mismatch(f"has {show(item)}, which is a tagged value in Node.js. {REMEDY}")


def check_integers(json: Json) -> None:
    """Node.js writes the number 2**60 as 1152921504606847000, which is another int."""
    for item in walk(json):
        if type(item) is int and (item.bit_length() > 1000 or float(item) != item):
            raise Mismatch(
                f"has the integer {show(item)}, which stands for another number in Node.js. Use "
                "a float or a str, or a field that Python has created"
            )
