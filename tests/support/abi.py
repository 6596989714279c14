# SPDX-License-Identifier: MIT
"""Which public structs may grow: all but those whose comment says that they never do."""

import re

from support import env

STRUCT = re.compile(
    r"^(?P<comment>/\*(?:[^*]|\*(?!/))*\*/\n)?(?:#define .*\n)*"
    r"(?:typedef )?struct (?P<name>\w+) \{\n(?:(?!\}).*\n)*",
    re.M,
)


def may_grow(struct):
    """`struct` is a match of STRUCT, which ends before the closing brace."""
    return not re.search(r"Never[\s*]+grows", struct["comment"] or "")


def growable():
    text = "".join(path.read_text() for path in (env.ROOT / "include").glob("*.h"))
    return {struct["name"] for struct in STRUCT.finditer(text) if may_grow(struct)}


def grown(header):
    """The text of a header as a later release might have it."""
    return STRUCT.sub(
        lambda struct: struct[0] + "    uint64_t grown[3];\n" * may_grow(struct), header
    )
