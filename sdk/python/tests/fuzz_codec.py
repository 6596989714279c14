# SPDX-License-Identifier: MIT
"""usage: fuzz_codec.py SEED ROUNDS

Fuzzes the codec of the extension module. It has two oracles: Python's `json` for plain JSON, and
the package's codecs in Python for typed values and for the texts of errors. test_python_fuzz.py
runs this program, also under the sanitizers."""

import collections
import dataclasses
import datetime
import decimal
import enum
import gc
import json
import math
import random
import struct
import sys
import uuid
from typing import Annotated, Any, Literal, NamedTuple

import pydantic
from pydantic_core import to_json
from typing_extensions import NotRequired, TypedDict

from zmqnet.service import layout
from zmqnet.service.annotations import Compiler, Use
from zmqnet.service.values import Mismatch, Scope

SEED, ROUNDS = map(int, sys.argv[1:])
rng = random.Random()
seen = collections.Counter()

# ---- plain values and texts ----

CHARACTERS = 'a\0\1\x1f\x7f"\\/\b\f\n\r\t \xe9\u07ff\u0800\u2028\uffff\U00010000\U0010ffff'
TOKENS = [
    *(
        b"{",
        b"}",
        b"[",
        b"]",
        b",",
        b":",
        b'"',
        b"\\",
        b" ",
        b"\n",
        b"\0",
        b"\xff",
        b"\xed\xa0\x80",
    ),
    *(b"null", b"true", b"false", b"nul", b"NaN", b"-Infinity", b'"NaN"', b"{}", b"[]", b'""'),
    *(b"-", b"0", b"-0", b"01", b"1.", b".5", b"1e", b"1E+2", b"1e999", b"9" * 19, b"9" * 70),
    *(b"\\u0041", b"\\ud83d", b"\\ude00", b"\\ud83d\\ude00", b"\\u00", b"\\uD83D\\u0041", b"\\x"),
    *(b'"n":1,', b'"other":[1],', b"[" * 70, b'{"a":' * 70),
]


def some(make, most=4):
    return [make() for _ in range(rng.randrange(most))]


def text():
    body = "".join(rng.choices(rng.choice(["abc", CHARACTERS]), k=rng.choice([0, 1, 5, 5, 5, 700])))
    return body + "\ud800" * (rng.random() < 0.01)


def integer():
    edge = rng.choice([0, 0, 10**18, 2**63, 2**64, 10**63, 10 ** rng.randrange(20)])
    return rng.choice([1, -1]) * (edge + rng.randrange(-2, 3))


def number():
    bits = struct.unpack("d", rng.randbytes(8))[0]
    return rng.choice([bits, rng.random(), rng.randrange(99) / 4, -0.0, 1e16, 1e-5, 5e-324])


def plain(depth=3):
    makers = [text, integer, number, lambda: rng.choice([None, True, False])]
    if depth:
        makers += [
            lambda: some(lambda: plain(depth - 1)),
            lambda: dict(some(lambda: (text(), plain(depth - 1)))),
        ]
    return rng.choice(makers)()


def mutated(data):
    for _ in range(rng.randrange(3)):
        at = rng.randrange(len(data) + 1)
        end = rng.choice([at, at, at + 1, at + rng.randrange(8), len(data)])
        data = data[:at] + rng.choice([b"", rng.randbytes(1), *TOKENS]) + data[end:]
    return data


# ---- typed values ----


class Colour(enum.Enum):
    RED = "red"
    GREEN = 'gr"een'


class Options(TypedDict):
    n: int
    note: NotRequired[str]


class Pair(NamedTuple):
    n: int
    ratio: float


class Model(pydantic.BaseModel):
    n: int = 7
    id: uuid.UUID | None = None


@dataclasses.dataclass(slots=True)
class Slotted:
    colour: Colour = Colour.RED


@dataclasses.dataclass
class Row:
    n: Annotated[int, pydantic.Field(ge=-1)]
    name: str
    id: uuid.UUID | None
    state: Literal["ready", "done"]
    options: list[Options]
    models: dict[str, Model]
    slotted: Slotted
    is_set: bool = False


@dataclasses.dataclass
class Rare:
    pair: Pair
    time: datetime.date
    numbers: set[int]
    anything: Any
    next: "Rare | None" = None


def odd(make):
    """Sometimes a value has the wrong type."""
    return rng.choice([plain(1), math.inf, Colour.RED, ()]) if rng.random() < 0.01 else make()


def an_id():
    return rng.choice([None, uuid.UUID(int=rng.getrandbits(rng.choice([1, 64, 128])))])


def options():
    return {"n": odd(integer), **dict(some(lambda: ("note", odd(text)), 2))}


def row():
    made = Row(
        odd(lambda: abs(integer()) - 2),
        odd(text),
        odd(an_id),
        odd(lambda: rng.choice(["ready", "done"])),
        odd(lambda: some(options)),
        odd(lambda: dict(some(lambda: (text(), Model(n=integer(), id=an_id()))))),
        odd(lambda: Slotted(rng.choice(list(Colour)))),
    )
    if rng.random() < 0.02:
        setattr(made, rng.choice(["other", "__other"]), 1)
    if rng.random() < 0.02:
        delattr(made, rng.choice(["name", "is_set"]))
    return made


def rare():
    day = datetime.date.fromordinal(rng.randrange(1, 10**6))
    following = rare() if rng.random() < 0.3 else None
    return Rare(Pair(integer(), odd(number)), odd(lambda: day), {1, 2}, plain(2), following)


TYPES = [(Row, row), (Rare, rare), (list[float], lambda: some(number)), (Any, plain)]
CODECS = [
    (Compiler(use).compile(annotation, "it"), make)
    for use in (Use.STORED, Use.ARGUMENT, Use.RESULT)
    for annotation, make in TYPES
]

# ---- the checks ----


def outcome(function, argument):
    """The result or the text of the error, the unknown fields, and the scope."""
    scope = Scope()
    try:
        result = function(argument, scope)
    except Mismatch as mismatch:
        return f"{type(mismatch).__name__}: {mismatch}", None, scope
    extras = scope.extras.get(id(result))
    return result, extras and extras.fields, scope


def check_typed(codec, value):
    data = outcome(codec.plan.write, value)[0]
    assert data == outcome(codec.write_in_python, value)[0], value
    if type(data) is not bytes:
        seen["refused values"] += 1
        return
    data = mutated(data)
    value, extras, scope = outcome(codec.plan.read, data)
    assert repr((value, extras)) == repr(outcome(codec.read_in_python, data)[:2]), data
    if type(value) is Row and not scope.has_read_irregular:
        seen["regular texts"] += 1
        scope.checks_constraints = False
        assert codec is not CODECS[0][0] or codec.plan.write(value, scope) == data, data


class Declined(Exception):
    pass


def decline(*_):
    raise Declined


BARE = Compiler(Use.RESULT).compile(Any, "it")  # shows what the C code does by itself
BARE.read_in_python = BARE.write_in_python = decline
BARE.encode = BARE.decode = lambda value, scope: value


def check_plain(value):
    try:
        data = BARE.plan.write(value, Scope())
        assert data == to_json(value) and repr(json.loads(data)) == repr(value), value
        seen["written in C"] += 1
    except Declined:
        pass
    data = json.dumps(value, indent=rng.choice([None, 1]), ensure_ascii=rng.random() < 0.5)
    data = mutated(data.encode(errors="surrogatepass"))
    try:
        found = BARE.plan.read(data, Scope())
    except Declined:
        seen["declined texts"] += 1
        return
    assert repr(found) == repr(json.loads(data.decode(), parse_constant=decline)), data
    seen["read in C"] += 1


def check_keys():
    """The parts sort as the numbers do, whatever their classes."""

    def make():
        scaled = decimal.Decimal(integer()).scaleb(rng.randrange(-40, 40))
        return rng.choice([integer(), number(), scaled, math.inf, -math.inf])

    values = [value for value in (make(), make()) if value == value]
    exact = [decimal.Decimal(repr(value)) if type(value) is float else value for value in values]
    keys = [layout.encode_part(value) for value in values]
    assert (exact[:1] < exact[1:], exact[:1] == exact[1:]) == (
        keys[:1] < keys[1:],
        keys[:1] == keys[1:],
    ), values


def run(rounds):
    rng.seed(SEED)
    for _ in range(rounds):
        codec, make = rng.choice(CODECS)
        check_typed(codec, make())
        check_plain(plain())
        check_keys()


def count_blocks():
    gc.collect()
    return sys.getallocatedblocks()


run(ROUNDS)
run(ROUNDS // 4)
blocks_n = count_blocks()
run(ROUNDS // 4)  # the same values again, so that no cache grows
print(json.dumps({**seen, "leaked blocks": count_blocks() - blocks_n}))
