# SPDX-License-Identifier: MIT
"""Generated values of the types that only Python has, and the cost of decoding a call.

sdk/tests/conformance/test_values.py has the rules that both packages share."""

import collections
import dataclasses
import datetime
import decimal
import enum
import fractions
import ipaddress
import json
import pathlib
import typing
import unittest.mock
import uuid
from typing import Any, Literal, Optional

import hypothesis
import pydantic
import pytest
from hypothesis import strategies as st
from typing_extensions import TypedDict

from support import python

zmqnet = python.import_package()

from zmqnet.service import records  # noqa: E402
from zmqnet.testing import Sandbox  # noqa: E402

MODULUS = 2**61 - 1  # of the hashes of numbers


class Colour(enum.Enum):
    RED = "red"
    ONE = 1
    HALF = 0.5


class Size(enum.IntEnum):
    SMALL = 1
    LARGE = 2**70


class Rights(enum.Flag):
    READ = 1
    WRITE = 4


class Bits(enum.IntFlag):
    LOW = 1


@dataclasses.dataclass(frozen=True)
class Point:
    x: float = 0.0
    y: Any = 1


class Pair(typing.NamedTuple):
    left: int
    right: bytes


class Price(pydantic.BaseModel):
    amount: float = 0.0


class Left(TypedDict):
    child: "Branch"
    kind: Literal["left"]


class Right(TypedDict):
    child: "Branch"
    kind: Literal["right"]


Branch = typing.Union[Left, Right, None]


@dataclasses.dataclass
class Chain:
    text: str = ""
    next: Optional["Chain"] = None


def holder(annotation, is_key=False):
    """A service that keeps a value in a field and in a row, and perhaps as a key."""

    def put(self, value):
        self.rows.clear()
        self.value = self.rows[value if is_key else 0] = value
        assert not is_key or value in self.rows

    def copies(self):
        ((key, row),) = self.rows.items()
        assert key in self.rows
        return [self.value, row, key if is_key else row]

    put.__annotations__ = {"value": annotation, "return": None}
    copies.__annotations__ = {"return": list[annotation]}
    table = zmqnet.Table[annotation if is_key else int, annotation]
    fields = [("value", Optional[annotation], None), ("rows", table, zmqnet.table())]
    namespace = {"put": zmqnet.command(put), "copies": zmqnet.query(copies)}
    return dataclasses.make_dataclass("Holder", fields, namespace=namespace)


def meaning(value):
    """What a program can observe. == would miss -0.0, 1.00, True, a fold and the order of a dict."""
    if isinstance(value, (set, frozenset)):
        return type(value), sorted(map(repr, map(meaning, value)))
    if isinstance(value, dict):
        return type(value), [(meaning(key), meaning(item)) for key, item in value.items()]
    if isinstance(value, (list, tuple, collections.deque)):
        return type(value), list(map(meaning, value))
    if isinstance(value, (datetime.datetime, datetime.time)):
        return value.isoformat(), value.fold, value.tzname()
    return type(value), repr(value)


DAY = datetime.timedelta(days=1, microseconds=-1)
OFFSETS = st.integers(-86399, 86399).map(lambda n: datetime.timedelta(seconds=n))
ZONES = st.one_of(
    st.none(),
    st.builds(datetime.timezone, OFFSETS),
    st.builds(datetime.timezone, st.timedeltas(-DAY, DAY)),
    st.builds(datetime.timezone, OFFSETS, st.just("CET")),
)
INTEGERS = st.integers() | st.integers(-(10**400), 10**400)
FLOATS = st.floats() | st.builds(float, st.sampled_from(["-0.0", "nan", "1.0", "1e16"]))
TEXTS = st.text(st.characters(exclude_categories=[]), max_size=5)
DECIMALS = st.decimals() | st.from_regex(r"\A-?[0-9]{1,40}(\.0{1,3})?(E-?[0-9]{1,6})?\Z").map(
    decimal.Decimal
)
DURATIONS = st.timedeltas() | st.sampled_from([datetime.timedelta.min, datetime.timedelta.max])
TIMES = st.datetimes(timezones=ZONES)
NUMBERS = st.sampled_from([0, 0.0, -0.0, False, 1, 1.0, True]) | INTEGERS | st.floats(0, 1e300)
JSON = st.recursive(
    st.none() | NUMBERS | TEXTS,
    lambda inner: st.lists(inner) | st.dictionaries(TEXTS, inner),
    max_leaves=6,
)
KEYS = {
    bool: st.booleans(),
    int: INTEGERS,
    float: FLOATS,
    str: TEXTS,
    bytes: st.binary(),
    decimal.Decimal: DECIMALS,
    datetime.datetime: TIMES,
    datetime.date: st.dates(),
    datetime.time: st.times(timezones=ZONES),
    datetime.timedelta: DURATIONS,
    uuid.UUID: st.uuids(),
    Colour: st.sampled_from(Colour),
    Size: st.sampled_from(Size),
    Rights: st.sampled_from([0, 1, 4, 5]).map(Rights),
    Bits: st.integers(0, 2**64 - 1).map(Bits),
    tuple[Optional[int], str]: st.tuples(st.none() | INTEGERS, TEXTS),
}
COUNTS = st.dictionaries(TEXTS, INTEGERS, max_size=4)
OTHERS = {
    **KEYS,
    **{
        dict[key, int]: st.lists(KEYS[key].filter(lambda k: "sNaN" not in repr(k)), max_size=4).map(
            lambda keys: dict.fromkeys(keys, 1)
        )
        for key in KEYS.keys() - {Colour, tuple[Optional[int], str]}
    },
    Any: JSON,
    Literal[1, True, "1"]: st.sampled_from([1, True, "1"]),
    list[typing.Union[bool, int, float]]: st.lists(NUMBERS),
    set[float]: st.lists(FLOATS).map(set),
    frozenset[tuple[str, ...]]: st.frozensets(st.lists(TEXTS).map(tuple)),
    collections.deque[int]: st.builds(collections.deque, st.lists(INTEGERS)),
    collections.OrderedDict[str, int]: COUNTS.map(collections.OrderedDict),
    collections.Counter[str]: COUNTS.map(collections.Counter),
    collections.defaultdict[str, int]: COUNTS.map(lambda d: collections.defaultdict(int, d)),
    Point: st.builds(Point, FLOATS, NUMBERS),
    Pair: st.builds(Pair, INTEGERS, st.binary()),
    Price: st.builds(Price, amount=FLOATS),
    Chain: st.builds(Chain, TEXTS, st.builds(Chain, TEXTS)),
    complex: st.builds(complex, FLOATS, FLOATS),
    fractions.Fraction: st.fractions(),
    pathlib.PurePosixPath: TEXTS.map(pathlib.PurePosixPath),
    ipaddress.IPv6Address: st.ip_addresses(v=6),
}
CASES = [(key, True) for key in KEYS] + [(other, False) for other in sorted(OTHERS, key=repr)]


@pytest.mark.parametrize("annotation, is_key", CASES, ids=str)
def test_a_generated_value_keeps_its_meaning_or_is_refused(annotation, is_key):
    cls = holder(annotation, is_key)
    sandbox, kept = Sandbox(cls), []

    @hypothesis.settings(
        max_examples=60,
        derandomize=True,
        database=None,
        deadline=None,
        suppress_health_check=list(hypothesis.HealthCheck),
    )
    @hypothesis.given(OTHERS[annotation])
    def check(value):
        try:
            sandbox.call(cls.put, value)
        except TypeError:
            return
        except zmqnet.Failed as failed:
            assert is_key and ("no sort order" in str(failed) or "for a key" in str(failed))
            return
        assert meaning(sandbox.call(cls.copies)) == meaning([value] * 3)
        kept.append(value)

    check()
    assert kept


def send(annotation, value, **members):
    body = json.dumps({"call": "put", "args": {"value": value}, **members})
    code, reply = Sandbox(holder(annotation))._execute(body.encode())
    return code, reply.decode()


@pytest.mark.parametrize(
    "annotation, text",
    [
        (datetime.datetime, "2030-01-01T00:00:00,1234567"),
        (datetime.time, "00:00:00.1234567"),
        (datetime.timedelta, "PT1.0000015S"),
    ],
)
def test_a_fraction_of_a_microsecond_is_refused(annotation, text):
    assert send(annotation, text)[0] == 400


# ---- decoding takes linear time ----

COLLIDING = [n * MODULUS for n in range(25_000)]  # inserting them all would take seconds


def one_probe_sequence():
    """Small integers that fill the slots which a set of CPython tries for 0, and then many zeros."""
    items, slot, mask = {}, 0, 2**17 - 1
    while len(items) < 75_000:
        items.update(
            dict.fromkeys(slot + i or mask + 1 for i in range(10 if slot + 9 <= mask else 1))
        )
        slot = (5 * slot + 1) & mask
    return [*items] + [0] * 150_000


@pytest.mark.parametrize(
    "annotation, value",
    [
        (set[int], COLLIDING),
        (set[int], one_probe_sequence()),
        (dict[int, int], dict.fromkeys(map(str, COLLIDING), 0)),
        (frozenset[tuple[int, str]], [(n, "") for n in COLLIDING]),
        (set[decimal.Decimal], list(map(str, COLLIDING))),
        (set[uuid.UUID], [str(uuid.UUID(int=n)) for n in COLLIDING]),
    ],
    ids=lambda _: "",
)
def test_items_whose_hashes_collide_are_refused(annotation, value):
    code, text = send(annotation, value)
    assert code == 400 and "whose hashes collide" in text


def test_other_sets_and_flags():
    assert send(set[int], COLLIDING[:100] * 5)[0] == send(set[int], list(range(100_000)))[0] == 0
    assert send(set[decimal.Decimal], ["sNaN"])[0] == 400
    assert send(Bits, 100 * MODULUS)[0] == 400


def test_a_union_that_contains_itself_encodes_each_level_once():
    value = None
    for _ in range(12):
        value = {"child": value, "kind": "right"}
    spy = unittest.mock.patch.object(
        records.Record, "encode", autospec=True, side_effect=records.Record.encode
    )
    with spy as encode:
        assert send(Branch, value, key="k")[0] == 0
    assert encode.call_count < 100


def test_the_hash_of_a_call_does_not_write_a_value_once_for_each_level():
    value = {"text": "x" * 10_000}
    for _ in range(100):
        value = {"next": value}
    with unittest.mock.patch.object(records, "to_json", wraps=records.to_json) as to_json:
        assert send(Chain, value, key="k")[0] == 0
    assert sum(len(str(call.args)) for call in to_json.call_args_list) < 100_000
