# SPDX-License-Identifier: MIT
"""Services in Python, without a log: types, transactions, tables, keys, and changes of the class."""

import collections
import contextvars
import dataclasses
import datetime
import decimal
import enum
import functools
import ipaddress
import json
import logging
import math
import pathlib
import random
import re
import sys
import types
import typing
import unittest.mock
import uuid
import weakref
import zoneinfo
from dataclasses import dataclass, field
from typing import Annotated, Any, Literal, Optional

import hypothesis
import pydantic
import pytest
import typing_extensions
from hypothesis import strategies as st

from support import python

zmqnet = python.import_package()

from zmqnet import Failed, IfAbsent, Refused, StoredAs, Table  # noqa: E402
from zmqnet.service import catalog, layout  # noqa: E402
from zmqnet.service.deadline import DeadlineExceeded, Watchdog  # noqa: E402
from zmqnet.service.definition import Definition  # noqa: E402
from zmqnet.service.transaction import Transaction  # noqa: E402
from zmqnet.service.store import Store  # noqa: E402
from zmqnet.testing import Sandbox  # noqa: E402

FAILED = 65532
UTC = datetime.UTC
actions = []


@dataclass
class Scripted:
    """Runs the functions of a test as commands and queries."""

    @zmqnet.command
    def do(self) -> None:
        actions.append(actions.pop()(self))

    @zmqnet.query
    def look(self) -> None:
        actions.append(actions.pop()(self))


def do(sandbox, action, method=Scripted.do):
    actions[:] = [action]
    sandbox.call(method)
    return actions.pop()


def look(sandbox, action):
    return do(sandbox, action, Scripted.look)


def records(sandbox):
    return dict(sandbox._world.read().scan(b"", b"\xff"))


def send(sandbox, body):
    """As a client of the JSON protocol."""
    code, reply = sandbox._execute(body if isinstance(body, bytes) else json.dumps(body).encode())
    return code, reply.decode()


def call(sandbox, name, key=None, /, **args):
    return send(sandbox, {"call": name, "args": args, **({"key": key} if key else {})})


def define(source):
    """The class S of a release. Its fields are the indented lines at the end of `source`."""
    module = sys.modules["release"] = types.ModuleType("release")
    vars(module).update({**globals(), "__name__": "release"})
    exec(source.replace("class S:", "@dataclass\nclass S(Scripted):"), vars(module))
    return module.S


def holder(annotation, make):
    """A service with one field, `value`."""

    def put(self, value):
        self.value = value
        return self.value

    put.__annotations__ = {"value": annotation, "return": annotation}
    return dataclasses.make_dataclass(
        "Holder",
        [("value", annotation, field(default_factory=make))],
        bases=(Scripted,),
        namespace={"put": zmqnet.command(put)},
    )


# ---- types ----


class Colour(enum.Enum):
    RED = "red"
    GREEN = "green"


class Size(enum.IntEnum):
    SMALL = 1


@dataclass
class Point:
    x: int
    y: float = 0


@dataclass
class Spot(Point):
    name: str = ""


@dataclass
class Twin:
    x: int
    y: float = 0


@dataclass(frozen=True, slots=True)
class Frozen:
    data: bytes


class Cat(pydantic.BaseModel):
    kind: Literal["cat"] = "cat"
    first_name: str = pydantic.Field("", alias="firstName")

    @pydantic.computed_field
    def loud(self) -> str:
        return self.first_name.upper()


class Dog(pydantic.BaseModel):
    kind: Literal["dog"] = "dog"
    weight: float = 0


class Moody(pydantic.BaseModel):
    _mood: int = 0


class Blob(pydantic.BaseModel):
    data: bytes


class Hidden(pydantic.BaseModel):
    secret: int = pydantic.Field(0, exclude=True)


class Pair(typing.NamedTuple):
    left: int
    right: str = "r"


@dataclass
class Tree:
    children: list["Tree"] = field(default_factory=list)


@dataclass
class Stamped:
    id: uuid.UUID = field(default_factory=uuid.uuid4)


@dataclass
class Late:
    n: int = field(default=0, init=False)


class Row(typing_extensions.TypedDict):
    a: int
    b: int


class Void(enum.Enum):
    NOTHING = None


class Rights(enum.Flag):
    READ = 1
    WRITE = 2


@dataclass
class Doubling:
    n: int

    def __post_init__(self):
        self.n *= 2


class Plain:
    pass


class Berlin(datetime.tzinfo):
    def utcoffset(self, time):
        return time and datetime.timedelta(hours=1)


KEPT = [
    (dict[int, list[str]], {2: ["b"], 1: []}),
    (dict[Colour, Size], {Colour.RED: Size.SMALL}),
    (dict[Size, bool], {Size.SMALL: True}),
    (dict[uuid.UUID, datetime.date], {uuid.UUID(int=1): datetime.date(2020, 1, 2)}),
    (tuple[int, str | None], (1, None)),
    (frozenset[tuple[int, ...]], frozenset({(1,), (2, 3)})),
    (set[str], {"b", "a", "c"}),
    (collections.deque[Point], collections.deque([Point(1, 0.1)])),
    (collections.Counter[str], collections.Counter("aab")),
    (collections.defaultdict[str, list[int]], collections.defaultdict(list, a=[1])),
    (list[Cat | Dog], [Dog(), Cat(firstName="tom")]),
    (Annotated[Cat | Dog, pydantic.Field(discriminator="kind")], Cat()),
    (list[int | float | str], [1, 1.0, "1"]),
    (Frozen, Frozen(b"\xff\0")),
    (Pair, Pair(1)),
    (Tree, Tree([Tree([Tree()])])),
    (decimal.Decimal, decimal.Decimal("1.10")),
    (datetime.datetime, datetime.datetime(2020, 1, 2, tzinfo=datetime.UTC)),
    (datetime.timedelta, datetime.timedelta(1, 2, 3)),
    (pathlib.Path, pathlib.Path("a/b")),
    (pydantic.JsonValue, {"a": [1, None, 1.5]}),
    (Annotated[int, pydantic.Field(gt=0)], 10**30),
    (Annotated[float, pydantic.Field(lt=math.inf)], 1.5),
    (dict[typing_extensions.TypeAliasType("Name", str), int], {"a": 1}),
    (list[Row], [{"b": 1, "a": 2}]),
    (pydantic.RootModel[list[int]], pydantic.RootModel[list[int]]([1])),
    (list[float], [-0.0, 1e16, 5e-324, math.inf, -math.inf]),
    (Rights, Rights.READ | Rights.WRITE),
    (dict[Literal[1, 2], str], {2: "b"}),
    (list[Literal[Colour.RED] | int], [Colour.RED, 1]),
    (dict[str, Any], {"a": [1, 1.0, True, None]}),
    (list[Blob | None], [Blob(data=b"\xff"), None]),
    (Hidden, Hidden(secret=1)),
    (list[Late], [Late()]),
    (list[Stamped], [Stamped(uuid.UUID(int=1))]),
    (datetime.datetime, datetime.datetime(2020, 1, 2, 3, 4, 5, 6000)),
    (datetime.time, datetime.time(1, 2, 3, 4)),
    (str, "\0\n\U0001f600"),
]


@pytest.mark.parametrize("annotation, value", KEPT, ids=lambda _: "")
def test_a_value_survives_a_call_a_record_and_a_result(annotation, value):
    cls = holder(Optional[annotation], lambda: None)
    sandbox = Sandbox(cls)
    for copy in sandbox.call(cls.put, value), look(sandbox, lambda s: s.value):
        assert copy == value and type(copy) is type(value)
        assert repr(copy) == repr(value) or annotation not in (
            list[float],
            list[int | float | str],
            dict[str, Any],
            decimal.Decimal,
        )
    assert look(Sandbox(holder(annotation, lambda: value)), lambda s: s.value) == value


@pytest.mark.parametrize(
    "annotation, make, why",
    [
        (dict[tuple[int, int], str], dict, "Holder.value: .* cannot be the key of a dict"),
        (dict[int | None, str], dict, "cannot be the key"),
        (list[Point | Twin], list, "look alike"),
        (list[Point | Spot], list, "look alike"),
        (list[str | uuid.UUID], list, "look alike"),
        (list[str | Colour], list, "look alike"),
        (list[list[int] | set[int] | None], list, "look alike"),
        (list[dict[str, int] | Point], list, "look alike"),
        (typing.Sequence[int], list, "which class to create"),
        (list[typing.Callable[[], int]], list, "which class to create"),
        (list[pydantic.SecretStr], list, "asterisks"),
        (list[Moody], list, "private attributes of Moody would be lost"),
        (list[Plain], list, "Make it a dataclass"),
        (list[Table[int, int]], list, "a Table can only be a field of the service itself"),
        (datetime.date, datetime.date.today, "needs a constant default"),
        (uuid.UUID, uuid.uuid4, "needs a constant default"),
        (str, lambda: "x" * (1 << 20), "take .* bytes"),
        (int, lambda: None, "its default must be int, but it is None"),
    ],
    ids=lambda _: "",
)
def test_a_type_that_would_not_come_back_is_refused(annotation, make, why):
    with pytest.raises(TypeError, match=why):
        Definition(holder(annotation, make))


def with_attribute():
    point = Point(1)
    point.cache = 1
    return point


def zone(seconds, *name):
    return datetime.timezone(datetime.timedelta(seconds=seconds), *name)


def nested(depth):
    return functools.reduce(lambda inner, _: [inner], range(depth), [])


@pytest.mark.parametrize(
    "annotation, value, why",
    [
        (list[int], [1, None], r"value\[1\] must be int, but it is None"),
        (dict[str, int], {"a": "1"}, r"value\['a'\] must be int, but it is '1'"),
        (dict[int, int], {"1": 1}, "has a key that must be int"),
        (int, True, "must be int"),
        (int, 1.0, "must be int"),
        (int, 10**5000, "cannot be written"),
        (float, 2**53 + 1, "cannot represent exactly"),
        (set[str], {"\ud800"}, "half of a surrogate pair"),
        (dict[float, int], {float("nan"): 1, float("nan"): 2}, "convert to the same key"),
        (complex, complex(-0.0, 1), "would be read back"),
        (datetime.datetime, datetime.datetime(2020, 10, 25, 2, 30, fold=1), "fold=1"),
        (datetime.time, datetime.time(2, tzinfo=zone(3600, "CET")), "time zone CET"),
        (datetime.time, datetime.time(2, tzinfo=zone(0.5)), "in whole seconds"),
        (str, Colour.RED, "must be str"),
        (Colour, "red", "must be Colour"),
        (decimal.Decimal, 0.1, "must be Decimal"),
        (datetime.date, datetime.datetime(2020, 1, 2, 3), "must be date"),
        (datetime.datetime, datetime.datetime(2020, 1, 2, tzinfo=Berlin()), "only an offset"),
        (list[int], (1,), r"must be list\[int\]"),
        (collections.deque[int], collections.deque([1], 5), "maxlen"),
        (Point, Spot(1), "must be Point"),
        (Point, with_attribute(), "value.cache is not a field of Point"),
        (Row, {"a": 1}, "value.b is missing"),
        (Row, {"a": 1, "b": 1, "c": 1}, "value.c is not a field"),
        (pydantic.JsonValue, [math.inf], "not plain JSON"),
        (Any, {1: 2}, "not plain JSON"),
        (Any, (1, 2), "not plain JSON"),
        (Any, nested(220), "cannot be written"),
        (Void, Void.NOTHING, "would be read back as None"),
        (float | str, math.inf, "would be read back as str"),
        (pathlib.Path, "a/b", "must be Path|would be read back"),
    ],
    ids=lambda _: "",
)
def test_a_value_that_would_change_is_refused(annotation, value, why):
    cls = holder(Optional[annotation], lambda: None)
    sandbox = Sandbox(cls)
    before = records(sandbox)
    with pytest.raises(TypeError, match=why):
        sandbox.call(cls.put, value)
    with pytest.raises(Failed, match=why):
        do(sandbox, lambda s: setattr(s, "value", value))
    cls.put.function = lambda self, value_=value, **_: value_
    sandbox._executor.definition.commands["put"].function = cls.put.function
    with pytest.raises(Failed, match="the result"):
        sandbox.call(cls.put, None)
    assert records(sandbox) == before


def test_a_constructor_that_changes_its_fields_is_refused_in_a_call_and_never_runs_on_a_record():
    cls = holder(Optional[Doubling], lambda: None)
    sandbox = Sandbox(cls)
    with pytest.raises(TypeError, match="would be changed by its own constructor"):
        sandbox.call(cls.put, Doubling(1))
    do(sandbox, lambda s: setattr(s, "value", Doubling(1)))
    assert look(sandbox, lambda s: s.value.n) == 2


@pytest.mark.parametrize(
    "source, why",
    [
        ("class S(object):\n @command\n def f(self) -> None: ...", "Add @dataclass"),
        ("class S(pydantic.BaseModel):\n n: int = 0", "must be a dataclass"),
        ("@dataclass\nclass S():\n n: int = 0", "has no command"),
        ("class S:\n n: int", "S.n needs a default"),
        ("class S:\n t: Table[int, int]", r"as in `= zmqnet.table\(\)`"),
        ("class S:\n t: Table = zmqnet.table()", "give the types of the keys and rows"),
        ("class S:\n t: Table[list[int], int] = zmqnet.table()", "has no sort order"),
        ("class S:\n @command\n def f(self, n) -> None: ...", "give `n` a type"),
        ("class S:\n @command\n def f(self): ...", "give its result a type"),
        ("class S:\n orders = []", "S.orders is not a field"),
        ("class S:\n def __post_init__(self): self.cache = 1", "S.cache is not a field"),
        ("class S(Scripted):\n n: int = 0", "Add @dataclass"),
        ("class S:\n @command\n def f(self, *n: int) -> None: ...", "sent by name"),
        (
            "class S:\n @command\n def f(self, n: 'Missing'): ...",
            "S.f: name 'Missing' is not defined",
        ),
        ("class S:\n @command\n async def f(self): ...", "is async"),
        ("class S:\n @zmqnet.migration(2)\n def m(self): ...", "A migration has no `self`"),
        (
            "class S:\n @zmqnet.query(since=2)\n def q(self) -> None: ...",
            r"there is no @zmqnet.migration\(2\)",
        ),
        ("class S:\n n: Annotated[int, IfAbsent(1)] = 2", "S.n cannot have IfAbsent"),
        (
            "class S:\n @zmqnet.migration(1)\n def m(self): ...",
            r"the first migration is @zmqnet.migration\(2\)",
        ),
        (
            "class S:\n @zmqnet.migration(2)\n def m(data): ...\n @zmqnet.migration(4)\n def n(data): ...",
            r"lacks @zmqnet.migration\(3\)",
        ),
        ("class S:\n a: int = 0\n b: Annotated[int, StoredAs('a')] = 0", "both stored as 'a'"),
        (
            "class S:\n t: Table[int, Point] = zmqnet.table()\n i = zmqnet.index(t, lambda p: p.z)",
            "Point has no field 'z'",
        ),
        (
            "class S:\n t: Table[int, Point] = zmqnet.table()\n i = zmqnet.index(t, lambda p: p.x + 1)",
            "can only name fields",
        ),
        (
            "class S:\n t: Table[int, Point] = zmqnet.table()\n i = zmqnet.index(t, lambda p: p.x or p.y)",
            "can only name fields",
        ),
        (
            "class S:\n t: Table[int, Point] = zmqnet.table()\n i = zmqnet.index(t, lambda p: p.x is None)",
            "can only name fields",
        ),
        (
            "class S:\n t: Table[int, Tree] = zmqnet.table()\n i = zmqnet.index(t, lambda t: t.children)",
            "has no sort order",
        ),
        (
            "@dataclass\nclass R:\n p: int\n n: Optional['R']\nclass S:\n t: Table[int, R] = zmqnet.table()\n i = zmqnet.index(t, lambda r: r.n.p)",
            "inside of itself",
        ),
        (
            "class S:\n t: Table[int, int] = zmqnet.table()\n i: zmqnet.Index = zmqnet.index(t, lambda n: n)",
            "Remove its annotation",
        ),
        (
            "class S:\n n: int = 0\n i = zmqnet.index(n, lambda n: n)",
            r"declared with zmqnet.table\(\)",
        ),
    ],
)
def test_a_mistake_in_the_class_is_named(source, why):
    with pytest.raises(TypeError, match=why):
        Definition(define("command = zmqnet.command\n" + source))


def test_types_that_contain_each_other_compile_quickly():
    names = [f"N{i}" for i in range(12)]
    source = "".join(
        f"@dataclass\nclass {n}:\n child: Optional['Node'] = None\n kind: Literal['{n}'] = '{n}'\n"
        for n in names
    )
    sandbox = Sandbox(
        define(
            f"{source}Node = typing.Union[{', '.join(names)}]\nclass S:\n root: Optional[Node] = None"
        )
    )
    module = sys.modules["release"]
    tree = module.N3(module.N7(module.N3(module.N0())))
    do(sandbox, lambda s: setattr(s, "root", tree))
    assert look(sandbox, lambda s: s.root) == tree


# ---- calls ----


@dataclass
class Shop(Scripted):
    stock: dict[str, int] = field(default_factory=dict)
    points: Table[int, Point] = zmqnet.table()
    total: Annotated[int, pydantic.Field(ge=0)] = 0

    @zmqnet.command
    def add(self, item: str, n: Annotated[int, pydantic.Field(ge=0)] = 1) -> int:
        self.stock[item] = self.stock.get(item, 0) + n
        return self.stock[item]

    @zmqnet.command
    def mark(
        self, point: Point, tags: set[str] = frozenset(), when: datetime.date | None = None
    ) -> set[str]:
        self.points[len(self.points)] = point
        return set(tags)

    @zmqnet.command
    def fail(self, how: str) -> int:
        self.add("tried")
        self.mark(Point(1))
        assert len(self.points) > 0  # which writes the row
        return eval(how)

    @zmqnet.query
    def peek(self, how: str) -> int:
        return eval(how)


def throw(error):
    raise error


@pytest.mark.parametrize(
    "body, code, text",
    [
        (b'{"call": "add", "args": {"item": "\\ud800"}}', 400, "half of a surrogate pair"),
        (
            b'{"call": "add", "args": {"item": "tea", "n": %s}}' % (b"9" * 5000),
            400,
            "a call is JSON",
        ),
        (b'{"call": "add"}', 400, "add.item is missing"),
        (
            b'{"call": "add", "args": {"item": "tea", "n": "1"}}',
            400,
            "add.n must be int, but it is '1'",
        ),
        (
            b'{"call": "add", "args": {"item": "tea", "n": true}}',
            400,
            "add.n must be int, but it is True",
        ),
        (
            b'{"call": "add", "args": {"item": "tea", "n": -1}}',
            400,
            "add.n is not valid: Input should be greater than or equal to 0",
        ),
        (
            b'{"call": "mark", "args": {"point": {"x": 1, "y": 1e999}}}',
            400,
            "mark.point.y is too large",
        ),
        (
            b'{"call": "mark", "args": {"point": {"x": 1, "y": 1%s}}}' % (b"0" * 400),
            400,
            "cannot represent exactly",
        ),
        (b'{"call": "mark", "args": {"point": {"x": 1, "y": NaN}}}', 400, "a call is JSON"),
        (
            b'{"call": "mark", "args": {"point": {"x": 1}, "when": "today"}}',
            400,
            "mark.when must be a date",
        ),
        (
            b'{"call": "mark", "args": {"point": {"x": 1, "z": 1}}}',
            501,
            "mark.point.z does not exist in this release",
        ),
    ],
    ids=lambda value: str(value)[:60],
)
def test_a_malformed_call_is_refused(body, code, text):
    shop = Sandbox(Shop)
    before = records(shop)
    refusal = send(shop, body)
    assert refusal[0] == code and text in refusal[1], refusal
    assert records(shop) == before


NAMES = st.sampled_from(
    [
        "call",
        "args",
        "key",
        "optional",
        "secret",
        "add",
        "mark",
        "item",
        "n",
        "point",
        "tags",
        "x",
        "y",
        "when",
    ]
)
VALUES = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats() | st.text(max_size=3) | NAMES,
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(NAMES, inner, max_size=3),
    max_leaves=8,
)
CALLS = st.fixed_dictionaries(
    {"call": st.sampled_from(["add", "mark"]), "args": st.dictionaries(NAMES, VALUES, max_size=2)},
    optional={"key": VALUES, "optional": VALUES},
)
examples = hypothesis.settings(
    max_examples=300,
    derandomize=True,
    database=None,
    deadline=None,
    suppress_health_check=list(hypothesis.HealthCheck),
)


def test_no_message_makes_a_call_fail():
    shop = Sandbox(Shop)

    @examples
    @hypothesis.given(VALUES | CALLS)
    def apply(message):
        assert send(shop, message)[0] in (0, 400, 422, 501)

    apply()


@pytest.mark.parametrize(
    "how, why",
    [
        ("{}[1]", "KeyError: 1"),
        ("open('/')", "IsADirectoryError"),
        ("throw(SystemExit())", "SystemExit"),
        ("throw(zmqnet.Stop())", "Stop"),
        ("throw(MemoryError())", "MemoryError"),
        ("throw(Refused(65532))", "Refused"),
        ("(lambda f: f(f))(lambda f: f(f))", "RecursionError"),
        ("'text'", "the result must be int"),
        ("None", "the result must be int"),
        ("setattr(self, 'total', -1) or 0", "total is not valid|cannot assign"),
        ("setattr(self, 'totl', 1) or 0", "totl"),
        ("setattr(self, 'points', {}) or 0", "cannot be replaced|cannot assign"),
        ("self.points.update({7: 'text'}) or 0", r"points\[7\] must be Point|read-only"),
        ("self.points['7']", "in the table points, key must be int"),
    ],
)
def test_a_failure_changes_nothing_and_says_why(how, why):
    shop = Sandbox(Shop)
    before = records(shop)
    for method in Shop.fail, Shop.peek:
        with pytest.raises(Failed, match=why):
            shop.call(method, how)
    assert records(shop) == before


def test_a_refusal_changes_nothing_and_keeps_its_code():
    shop = Sandbox(Shop)
    before = records(shop)
    assert call(shop, "fail", how="throw(Refused(409, 'sold out'))") == (409, "sold out")
    assert records(shop) == before


def test_a_query_cannot_change_the_state():
    shop = Sandbox(Shop)
    shop.call(Shop.mark, Point(1))
    before = records(shop)
    look(shop, lambda s: (s.stock.update(tea=1), setattr(s.points[0], "x", 2)))
    assert records(shop) == before and look(shop, lambda s: (s.stock, s.points[0].x)) == ({}, 1)


def test_a_test_sees_the_exception_of_a_failure():
    with pytest.raises(Failed) as raised:
        Sandbox(Shop).call(Shop.fail, "1 // 0")
    assert isinstance(raised.value.__cause__, ZeroDivisionError)


@pytest.mark.parametrize(
    "action, why",
    [
        (
            lambda s: s.stock.update({str(i) * 100: i for i in range(5000)}),
            "stock has .* bytes as JSON, but the limit of a record is 1 MiB",
        ),
        (
            lambda s: s.names.update({"k" * 5000: ""}),
            "has a key of 5.* bytes, but the limit is 4096",
        ),
        (lambda s: s.names.update(k="v" * 5000), "in the index on the row, but the limit is 4096"),
    ],
)
def test_a_limit_is_named(action, why):
    cls = define(
        "class S:\n stock: dict[str, int] = field(default_factory=dict)\n names: Table[str, str] = zmqnet.table()\n"
        " by_name = zmqnet.index(names, lambda name: name)"
    )
    with pytest.raises(Failed, match=why):
        do(Sandbox(cls), action)


def test_a_timer_is_refused_unless_its_stored_call_can_be_parsed():
    cls = define(
        "class S:\n rung: int = 0\n @zmqnet.command\n def ring(self, event: Any) -> None: self.rung += 1"
    )
    sandbox, event, accepted_n = Sandbox(cls), [], 0
    with pytest.raises(Failed):
        for accepted_n in range(1000):
            event = [event]
            do(sandbox, lambda _: zmqnet.set_timer(None, 1, cls.ring, event))
    sandbox.advance(2)
    assert look(sandbox, lambda s: s.rung) == accepted_n > 100


def test_a_growing_field_is_reported_early_and_rarely(caplog):
    shop = Sandbox(Shop)
    with caplog.at_level(logging.WARNING, "zmqnet"):
        for i in range(70):
            shop.call(Shop.add, f"{i:01000}")
    assert [record.getMessage()[:32] for record in caplog.records] == [
        f"Shop.stock has grown to {n} KiB. " for n in (16, 34)
    ]


class Patch(pydantic.BaseModel):
    name: str | None = None
    mail: Annotated[str, pydantic.AfterValidator(str.lower)] | None = None
    tags: list[str] = []


@dataclass
class Made:
    id: uuid.UUID = field(default_factory=lambda: zmqnet.context().uuid())


@dataclass
class Users:
    LIMITS = {"a constant": 1}

    @zmqnet.command
    def patch(self, patch: Patch) -> tuple[set[str], list[str], str | None]:
        return patch.model_fields_set, patch.tags, patch.mail

    @zmqnet.command
    def make(
        self, made: Made, name: Annotated[str, pydantic.StringConstraints(to_lower=True)] = ""
    ) -> str:
        return name or str(made.id)


def test_arguments_are_validated_and_a_model_knows_which_fields_were_set():
    users = Sandbox(Users)
    assert users.call(Users.patch, Patch(name=None)) == ({"name"}, [], None)
    changed = Patch()
    changed.tags.append("in place")
    assert users.call(Users.patch, changed)[1] == ["in place"]
    assert call(users, "patch", patch={"mail": "ADA"}) == (0, '[["mail"],[],"ada"]')
    assert call(users, "make", made={}) != call(users, "make", made={})
    assert call(users, "make", made={}, name="ADA") == (0, '"ada"')


def test_a_set_is_sent_sorted():
    tags = [f"tag {i}" for i in range(10)]
    assert json.loads(call(Sandbox(Shop), "mark", point={"x": 1}, tags=tags[::-1])[1]) == tags


def test_the_test_controls_the_clock():
    start = datetime.datetime(2001, 2, 3, tzinfo=UTC)
    shop = Sandbox(Shop, time=start)
    first = do(shop, lambda _: zmqnet.context())
    shop.advance(datetime.timedelta(hours=1))
    shop.using(key="k").advance(0.5)
    second = do(shop, lambda _: zmqnet.context())
    assert (first.time, second.time) == (start, shop.time) and (
        shop.time - start
    ).total_seconds() == 3600.5
    assert first.token < second.token
    with pytest.raises(Failed, match="a query has no time"):
        look(shop, lambda _: zmqnet.context().time)
    with pytest.raises(RuntimeError, match="zmqnet.testing.Sandbox"):
        zmqnet.context()
    with pytest.raises(RuntimeError, match="zmqnet.testing.Sandbox"):
        len(Shop().points)


def test_a_call_sees_the_context_variables_of_the_opener_and_leaks_none():
    variable = contextvars.ContextVar("tenant")
    variable.set("ours")
    shop = Sandbox(Shop)
    assert [do(shop, lambda _: (variable.get(), variable.set("changed"))[0]) for _ in range(2)] == [
        "ours",
        "ours",
    ]


@pytest.mark.parametrize("catches", [False, True])
def test_the_watchdog_interrupts_a_call_and_no_later_one(catches):
    def spin():
        try:
            while True:
                pass
        except DeadlineExceeded:
            if not catches:
                raise

    watchdog = Watchdog(3600)
    for _ in range(3):
        with pytest.raises(DeadlineExceeded):
            watchdog.run(0, spin)
        assert all(watchdog.run(3600, sum, range(100)) == 4950 for _ in range(5000))
    watchdog.close()


# ---- idempotency keys ----


def test_a_key_ignores_defaults_and_the_order_of_a_set():
    shop = Sandbox(Shop)
    assert call(shop, "add", "k", item="tea") == (0, "1")
    assert call(shop, "add", item="tea") == (0, "2")
    assert (
        call(shop, "add", "k", n=1, item="tea") == (0, "1")
        and shop.using(key="k").call(Shop.add, "tea") == 1
    )
    assert call(shop, "add", "k", item="tea", n=2)[0] == call(shop, "do", "k")[0] == 422
    assert call(shop, "mark", "m", point={"x": 1}, tags=["a", "b"]) == call(
        shop, "mark", "m", tags=["b", "a"], point={"x": 1, "y": 0}
    )
    assert look(shop, lambda s: (s.stock, len(s.points))) == ({"tea": 2}, 1)


def test_a_key_outlasts_its_command():
    source = "class S:\n n: int = 0\n @zmqnet.command\n def add(self) -> int:\n  return 1"
    first = Sandbox(define(source))
    assert call(first, "add", "k") == (0, "1")
    assert call(first.upgrade(define("class S:\n n: int = 0")), "add", "k") == (0, "1")


def test_a_malformed_call_does_not_use_up_its_key():
    shop = Sandbox(Shop)
    assert call(shop, "add", "k", item=1)[0] == 400
    assert call(shop, "add", "k", item="tea") == (0, "1")


def test_the_records_of_an_expired_key_are_deleted():
    shop = Sandbox(Shop)
    call(shop, "add", "k", item="tea")
    shop.advance(25 * 3600)
    call(shop, "add", "other", item="tea")
    assert [key for key in records(shop) if key[:1] in b"ke" and key.endswith(b"k")] == []


def test_large_results_evict_no_key():
    size, keys_n = (1 << 20) - 200, 66
    runs = collections.Counter()

    @dataclass
    class Echo:
        @zmqnet.command
        def echo(self, n: int) -> str:
            runs[n] += 1
            return "x" * size

    echo = Sandbox(Echo)
    for n in [*range(keys_n), 2, 1]:
        assert call(echo, "echo", f"{n:06}", n=n)[0] == 0
    store = echo._world.read()
    assert store.count(b"k", b"l") == store.count(b"e", b"f") == keys_n
    assert set(runs.values()) == {1}


# ---- tables ----

ORDERED = [
    (Optional[int], st.none() | st.integers()),
    (float, st.floats(allow_nan=False)),
    (decimal.Decimal, st.decimals(allow_nan=False)),
    (str, st.text("\0\1\2a\xff\uffff\U0001f600", max_size=3)),
    (bytes, st.binary(max_size=3)),
    (bool, st.booleans()),
    (
        datetime.datetime,
        st.datetimes(
            timezones=st.sampled_from([UTC, datetime.timezone(datetime.timedelta(hours=-7))])
        ),
    ),
    (datetime.datetime, st.datetimes()),
    (datetime.date, st.dates()),
    (datetime.time, st.times()),
    (
        datetime.time,
        st.times(timezones=st.sampled_from([UTC, datetime.timezone(datetime.timedelta(hours=-7))])),
    ),
    (datetime.timedelta, st.timedeltas()),
    (uuid.UUID, st.uuids()),
]


@pytest.mark.parametrize("annotation, strategy", ORDERED, ids=lambda _: "")
def test_keys_and_indexes_sort_as_their_values_do(annotation, strategy):
    def rank(value):
        return value is not None, value

    globals()["Key"] = annotation
    cls = define(
        "class S:\n t: Table[tuple[Key, int], Key] = zmqnet.table()\n down = zmqnet.index(t, zmqnet.descending)"
    )

    @hypothesis.settings(examples, max_examples=40)
    @hypothesis.given(st.lists(strategy, max_size=8))
    def check(keys):
        keys = [key.replace(fold=0) if hasattr(key, "fold") else key for key in keys]
        sandbox = Sandbox(cls)
        do(sandbox, lambda s: s.t.update({(key, -i): key for i, key in enumerate(keys)}))
        assert look(sandbox, lambda s: [key for key, _ in s.t]) == sorted(keys, key=rank)
        assert look(sandbox, lambda s: list(s.down.range())) == sorted(keys, key=rank, reverse=True)
        for key in keys:
            assert (
                look(sandbox, lambda s: (s.t.count(key), s.down.count(key)))
                == (keys.count(key),) * 2
            )

    check()


def test_the_keys_on_disk_never_change():
    for value, is_descending, key in json.loads(
        (pathlib.Path(__file__).parents[2] / "tests/service_keys.json").read_text()
    ):
        order = (
            {"$date": "date-time", "$bytes": "bytes"}.get(next(iter(value)))
            if isinstance(value, dict)
            else ""
        )
        assert (
            layout.encode_part(
                next(iter(value.values())) if order else value, order, is_descending
            ).hex()
            == key
        )


@dataclass
class Owner:
    name: str


@dataclass
class Job:
    state: Literal["ready", "done"] = "ready"
    priority: int = 0
    owner: Optional[Owner] = None
    tags: list[str] = field(default_factory=list)


@dataclass
class Jobs(Scripted):
    jobs: Table[int, Job] = zmqnet.table()
    by_urgency = zmqnet.index(jobs, lambda job: (job.state, -job.priority))
    by_owner = zmqnet.index(jobs, lambda job: job.owner.name, unique=True)


def filled(n):
    sandbox = Sandbox(Jobs)
    do(sandbox, lambda s: s.jobs.update({i: Job(priority=i % 10) for i in range(n)}))
    return sandbox


def test_a_table_is_a_mapping():
    def use(s):
        assert not s.jobs and s.jobs.get(1) is None and s.jobs.first() is None
        s.jobs[2] = s.jobs.setdefault(3, Job(priority=3))
        s.jobs[1] = Job()
        s.jobs[1].tags.append("in place")
        assert s.jobs[1] is s.jobs[1] and 1 in s.jobs and 4 not in s.jobs and len(s.jobs) == 3
        assert list(s.jobs) == list(s.jobs.keys()) == [1, 2, 3] and list(reversed(s.jobs)) == [
            3,
            2,
            1,
        ]
        assert s.jobs.pop(3).priority == 3
        for missing in s.jobs.__getitem__, s.jobs.__delitem__:
            with pytest.raises(KeyError):
                missing(3)

    sandbox = Sandbox(Jobs)
    do(sandbox, use)
    assert look(sandbox, lambda s: dict(s.jobs.items())) == {
        1: Job(tags=["in place"]),
        2: Job(priority=3),
    }
    do(sandbox, lambda s: s.jobs.clear())
    assert records(sandbox).keys() == {layout.SCHEMA, layout.REVISION, b"m"}


def test_an_index_follows_a_change_from_false_to_zero():
    """The two are equal in Python, but they are different keys."""
    sandbox = Sandbox(
        define(
            "class S:\n t: Table[int, Literal[False, 0]] = zmqnet.table()\n i = zmqnet.index(t, lambda row: row)"
        )
    )
    for value in False, 0:
        do(sandbox, lambda s: s.t.update({1: value}))
    assert look(sandbox, lambda s: (s.i.count(False), s.i.count(0))) == (0, 1)


def test_a_number_finds_its_row_and_a_key_keeps_its_spelling():
    def use(s):
        assert decimal.Decimal("1.000") not in s.t
        s.t[decimal.Decimal("1")] = 2**60
        return s.i.count(2**60), str(*s.t)

    assert do(
        Sandbox(
            define(
                "class S:\n t: Table[decimal.Decimal, float] = zmqnet.table()\n i = zmqnet.index(t, lambda x: x)"
            )
        ),
        use,
    ) == (1, "1")


@pytest.mark.parametrize(
    "search, why",
    [
        (lambda s: s.by_urgency.first("redy"), "must be one of 'ready', 'done'"),
        (lambda s: s.by_urgency.count("ready", ge="1"), "must be int"),
        (lambda s: s.by_urgency.range("ready", reverse="false"), "must be True or False"),
    ],
)
def test_a_search_for_the_wrong_type_fails(search, why):
    with pytest.raises(Failed, match=why):
        look(filled(1), search)


@pytest.mark.parametrize("stored, bound", [(UTC, None), (None, UTC)])
def test_times_with_and_without_a_zone_cannot_be_compared(stored, bound):
    sandbox = Sandbox(
        define(
            "class S:\n t: Table[int, datetime.datetime] = zmqnet.table()\n i = zmqnet.index(t, zmqnet.descending)"
        )
    )
    do(sandbox, lambda s: s.t.update({1: datetime.datetime(2020, 1, 1, tzinfo=stored)}))
    assert look(sandbox, lambda s: s.i.count(lt=datetime.datetime.now(stored))) == 1
    with pytest.raises(Failed, match="cannot be compared with the stored times"):
        look(sandbox, lambda s: s.i.count(lt=datetime.datetime.now(bound)))


def test_a_time_of_day_with_a_zone_cannot_be_compared_with_one_without():
    sandbox = Sandbox(define("class S:\n t: Table[datetime.time, int] = zmqnet.table()"))
    do(sandbox, lambda s: s.t.update({datetime.time(9, tzinfo=UTC): 1}))
    with pytest.raises(Failed, match="cannot be compared with the stored times"):
        look(sandbox, lambda s: s.t.count(lt=datetime.time(8)))


def test_a_row_whose_object_is_missing_is_indexed_under_none():
    def use(s):
        assert s.by_owner.count(None) == 3
        s.jobs[1].owner = Owner("ada")
        assert s.by_owner.first("ada") is s.jobs[1]
        s.jobs[1].owner.name = "zoe"
        assert (s.by_owner.count("ada"), s.by_owner.count(ge="n")) == (0, 1)
        s.jobs[1].owner = None
        return s.by_owner.count(None), s.by_owner.count(le="~")

    assert do(filled(3), use) == (3, 0)


@pytest.mark.parametrize(
    "change",
    [
        lambda job: vars(job).update(state="done"),
        lambda job: object.__setattr__(job, "state", "done"),
        lambda job: contextvars.Context().run(setattr, job, "state", "done"),  # as in a thread
    ],
)
def test_an_index_finds_a_change_that_the_row_does_not_report(change):
    def use(s):
        recent = [job for job in s.jobs.values() if s.by_urgency.count("ready")][-1]
        change(recent)
        assert s.by_urgency.count("done") == 1
        change(s.jobs[0])
        assert s.by_urgency.count("done") == 2

    do(filled(100), use)


def test_an_index_finds_the_changes_to_rows_that_a_command_has_kept_for_long():
    def use(s):
        jobs = [job for job in s.jobs.values() if s.by_owner.count(None)]
        for n, job in enumerate(jobs):
            job.owner = Owner(f"a{n}")
            assert s.by_owner.count(lt="b") == n + 1
        for n, job in enumerate(jobs):
            job.owner.name = f"z{n}"
            assert s.by_owner.count(gt="b") == n + 1

    do(filled(100), use)


@pytest.mark.parametrize(
    "value", [pathlib.Path("a/b"), ipaddress.ip_network("10.0.0.0/8"), re.compile("a")]
)
def test_a_scan_forgets_the_rows_that_share_constants(value, monkeypatch):
    monkeypatch.setattr("zmqnet.service.rows.BUDGET_BYTES_MIN", 20_000)
    cls = pathlib.Path if isinstance(value, pathlib.Path) else type(value)
    Constant = dataclasses.make_dataclass("Constant", [("value", cls)])
    fields = [("t", Table[int, Constant], zmqnet.table())]
    sandbox = Sandbox(dataclasses.make_dataclass("S", fields, bases=(Scripted,)))
    do(sandbox, lambda s: s.t.update({i: Constant(value) for i in range(1000)}))

    def scan(s):
        return sum(ref() is not None for ref in [weakref.ref(row) for row in s.t.values()])

    assert do(sandbox, scan) < 100


@pytest.mark.parametrize("call", [do, look])
def test_a_scan_forgets_the_rows_that_have_unknown_fields(call, monkeypatch):
    monkeypatch.setattr("zmqnet.service.rows.BUDGET_BYTES_MIN", 20_000)
    newer = Sandbox(row_release("a: int\n b: int = 0\n c: list[int] = field(default_factory=list)"))
    do(newer, lambda s: s.t.update({i: row_class(newer)(i, 7) for i in range(1000)}))
    older = newer.upgrade(row_release("a: int\n c: list[int] = field(default_factory=list)"))

    def scan(s):
        first, alive = s.t[0], [weakref.ref(row) for row in s.t.values()]
        first.a = -1
        return sum(reference() is not None for reference in alive)

    assert call(older, scan) < 100
    again = older.upgrade(newer._executor.definition.cls)
    assert rows(again)[0] == (-1 if call is do else 0, 7, [])


@pytest.fixture(name="work")
def _work(monkeypatch):
    """Counts the rows that are encoded or decoded, and the operations on the store."""
    counter = collections.Counter()
    for cls, names in (
        (Transaction, ("changed_text", "decode")),
        (Store, ("get", "put", "delete", "count")),
    ):
        for name in names:

            def counted(*args, function=getattr(cls, name), name=name):
                counter[name] += 1
                return function(*args)

            monkeypatch.setattr(cls, name, counted)
    return counter


def claim(s):
    job = s.by_urgency.first("ready")
    job.state = "done"
    return len(s.jobs)


def test_the_work_of_a_call_does_not_depend_on_the_size_of_the_table(work):
    counts = []
    for sandbox in filled(20), filled(2000):
        work.clear()
        do(sandbox, claim)
        counts.append(dict(work))
    assert counts[0] == counts[1]


def test_a_command_that_reads_its_own_writes_takes_linear_work(work):
    sandbox = filled(1000)
    work.clear()
    do(sandbox, lambda s: [claim(s) for _ in range(1000)])
    assert look(sandbox, lambda s: s.by_urgency.count("done")) == 1000
    assert 0 < work["changed_text"] < 10_000 and 0 < work["get"] < 10_000


# ---- changing the class ----


def row_release(row, more="", table="t: Table[int, R] = zmqnet.table()"):
    return define(f"@dataclass\nclass R:\n {row}\nclass S:\n {table}\n {more}")


def row_class(sandbox):
    return next(iter(sandbox._executor.definition.tables.values())).row.cls


def put_row(sandbox, key, *args, **kwargs):
    do(sandbox, lambda s: s.t.update({key: row_class(sandbox)(*args, **kwargs)}))


def rows(sandbox):
    return look(sandbox, lambda s: {key: dataclasses.astuple(row) for key, row in s.t.items()})


def test_a_rollback_preserves_the_fields_tables_and_indexes_that_it_does_not_know():
    old_class = row_release("a: int")
    new_class = row_release(
        "a: int; b: str = 'none'",
        "n: int = 0\n u: Table[int, int] = zmqnet.table()\n by_b = zmqnet.index(t, lambda r: (r.b, r.a))",
    )
    old = Sandbox(old_class)
    put_row(old, 0, 0)
    new = old.upgrade(new_class)
    for key in 1, 2, 3:
        put_row(new, key, key, f"b{key}")
    do(new, lambda s: (setattr(s, "n", 5), s.u.update({1: 2})))

    def old_code(s):
        s.t[1].a = 10  # in place
        s.t[2] = dataclasses.replace(s.t[2], a=20)  # replaced
        s.t[4] = s.t.pop(3)  # moved
        s.t[5] = row_class(old)(50)

    do(old, old_code)  # as an old leader during the deploy
    expected = {0: (0, "none"), 1: (10, "b1"), 2: (20, "b2"), 4: (3, "b3"), 5: (50, "none")}
    assert rows(new) == expected and look(new, lambda s: list(s.by_b.range().keys())) == [
        1,
        2,
        4,
        0,
        5,
    ]

    back = new.upgrade(old_class)
    assert not [key for key in records(back) if key.startswith(layout.INDEX)]
    do(back, lambda s: setattr(s.t[0], "a", 60))
    again = back.upgrade(new_class)
    assert look(again, lambda s: (s.n, s.u[1], list(s.by_b.range("none").keys()))) == (5, 2, [5, 0])


def test_unknown_fields_move_with_their_objects():
    source = "@dataclass\nclass L:\n n: int{}\n@dataclass\nclass C:\n lines: list[L]{}\nclass S:\n c: Optional[C] = None"
    old = Sandbox(define(source.format("", "")))
    new = old.upgrade(define(source.format("; gift: bool = False", "; note: str = ''")))
    module = sys.modules["release"]
    do(
        new,
        lambda s: setattr(
            s, "c", module.C([module.L(1), module.L(2, True), module.L(3)], "fragile")
        ),
    )
    do(old, lambda s: setattr(s, "c", type(s.c)(s.c.lines[1:])))
    assert look(new, lambda s: dataclasses.astuple(s.c)) == ([(2, True), (3, False)], "fragile")


def test_the_value_of_an_absent_field_never_changes():
    sandbox, index = Sandbox(row_release("a: int")), "by_b = zmqnet.index(t, lambda r: r.b)"
    put_row(sandbox, 0, 0)
    sandbox = sandbox.upgrade(row_release("a: int; b: int = 1"))
    for changed in row_release("a: int; b: int = 2"), row_release("a: int; b: int", index):
        with pytest.raises(zmqnet.Error, match=r"t\[0\].b is not stored, .* from 1 to .*IfAbsent"):
            sandbox.upgrade(changed)
    sandbox = sandbox.upgrade(row_release("a: int; b: Annotated[int, IfAbsent(1)] = 2", index))
    put_row(sandbox, 1, 0)
    assert rows(sandbox) == {0: (0, 1), 1: (0, 2)} and look(sandbox, lambda s: s.by_b.count(1)) == 1


def test_a_default_may_change_once_the_field_is_present_everywhere():
    first = Sandbox(row_release("a: int"))
    second = first.upgrade(row_release("a: int; b: int = 1", "n: int = 1"))
    put_row(second, 0, 0)
    third_class = row_release("a: int; b: int = 2", "n: int = 2")
    with pytest.raises(zmqnet.Error, match="n is not stored, and the default of S.n has changed"):
        second.upgrade(third_class)
    do(second, lambda s: setattr(s, "n", 5))
    third = second.upgrade(third_class)
    put_row(first, 1, 0)
    assert rows(third) == rows(second) == {0: (0, 1), 1: (0, 2)}


def test_a_default_that_is_a_record_may_get_fields_but_no_other_values():
    source = "@dataclass\nclass C:\n {}\nclass S:\n c: C = field(default_factory=C)"
    sandbox = Sandbox(define(source.format("a: int = 1")))
    sandbox = sandbox.upgrade(define(source.format("a: int = 1; b: int = 2")))
    with pytest.raises(zmqnet.Error, match="c is not stored"):
        sandbox.upgrade(define(source.format("a: int = 1; b: int = 3")))


def test_removing_a_field_that_was_once_required_needs_a_migration():
    sandbox = Sandbox(row_release("a: int; b: int")).upgrade(row_release("a: int; b: int = 0"))
    with pytest.raises(zmqnet.Error, match="b is stored as a required field.*migration"):
        sandbox.upgrade(row_release("a: int"))


@pytest.mark.parametrize("unique", [False, True])
def test_an_index_is_built_again_when_its_optional_field_gets_a_default(unique):
    before, after = (
        "class R(typing_extensions.TypedDict, total=False):\n p: int\n",
        "@dataclass\nclass R:\n p: int = 7\n",
    )
    table, index = (
        "class S:\n t: Table[int, R] = zmqnet.table()\n",
        f" i = zmqnet.index(t, lambda r: r['p'], unique={unique})",
    )
    old = Sandbox(define(before + table + index))
    do(old, lambda s: s.t.update({0: {}, 2: {"p": 5}}))
    new = old.upgrade(define(after + table + index))
    assert look(new, lambda s: list(s.i.range().keys())) == [2, 0]
    do(new, lambda s: s.t.clear())
    assert not [key for key in records(new) if key.startswith(layout.INDEX)]


TWO_TABLES = "t: Table[int, R] = zmqnet.table()\n u: Table[int, R] = zmqnet.table()"


def test_a_row_that_moves_keeps_the_default_of_a_removed_field():
    sandbox = Sandbox(row_release("a: int"))
    latest = define(
        "@dataclass\nclass R:\n a: int; b: str = 'post'\n@dataclass\nclass W:\n a: int; b: str = 'web'\n"
        "class S:\n t: Table[int, R] = zmqnet.table()\n u: Table[int, W] = zmqnet.table()"
    )
    put_row(sandbox, 0, 1)
    sandbox = (
        sandbox.upgrade(row_release("a: int; b: str = 'post'"))
        .upgrade(latest)
        .upgrade(row_release("a: int", table=TWO_TABLES))
    )
    do(sandbox, lambda s: s.u.update(s.t))
    assert look(sandbox.upgrade(latest), lambda s: s.u[0].b) == "post"


def test_a_row_cannot_move_to_where_a_removed_field_has_another_type():
    sandbox = Sandbox(row_release("a: int; b: list[str] = field(default_factory=list)"))
    put_row(sandbox, 0, 1, ["x"])
    sandbox = sandbox.upgrade(row_release("a: int", table=TWO_TABLES))
    sandbox = sandbox.upgrade(
        row_release(
            "a: int; b: list[int] = field(default_factory=list)",
            table="u: Table[int, R] = zmqnet.table()",
        )
    )
    with pytest.raises(Failed, match="u.0..b is a removed field that has another type here"):
        do(sandbox.upgrade(row_release("a: int", table=TWO_TABLES)), lambda s: s.u.update(s.t))


def test_a_removed_field_does_not_move_to_a_table_that_has_never_had_it():
    old = Sandbox(row_release("a: int; price: str = ''"))
    put_row(old, 0, 1, "4.50")
    new = old.upgrade(row_release("a: int", "u: Table[int, R] = zmqnet.table()"))
    do(new, lambda s: s.u.update(s.t))
    later = new.upgrade(
        row_release("a: int; price: int = 0", table="u: Table[int, R] = zmqnet.table()")
    )
    assert look(later, lambda s: s.u[0].price) == 0 and rows(old) == {0: (1, "4.50")}


def test_reading_an_old_record_neither_rewrites_nor_validates_it():
    sandbox = Sandbox(row_release("a: int; s: str"))
    put_row(sandbox, 0, -1, "Ada")
    sandbox = sandbox.upgrade(
        row_release(
            "s: Annotated[str, pydantic.StringConstraints(to_lower=True)]; a: pydantic.PositiveInt; b: int = 0\n"
            " def __post_init__(self): raise ValueError"
        )
    )
    before = records(sandbox)
    assert do(sandbox, lambda s: (s.t[0].a, s.t[0].s)) == (-1, "Ada") and records(sandbox) == before
    with pytest.raises(Failed, match=r"t\[0\].a is not valid"):
        do(sandbox, lambda s: setattr(s.t[0], "b", 1))
    do(sandbox, lambda s: s.t.pop(0))


def test_the_validator_of_a_model_does_not_run_on_stored_data():
    class Task(pydantic.BaseModel):
        due: Annotated[
            int,
            pydantic.AfterValidator(
                lambda due: due if due > now else throw(ValueError("too late"))
            ),
        ]

    now, cls = 0, holder(Optional[Task], lambda: None)
    sandbox, task = Sandbox(cls), Task(due=1)
    sandbox.call(cls.put, task)
    now = 2
    assert do(sandbox, lambda s: s.value) == task
    with pytest.raises(Refused, match="too late"):
        sandbox.call(cls.put, task)


def test_a_rename_keeps_the_stored_name_and_the_index():
    old = Sandbox(row_release("a: int", "n: int = 0\n i = zmqnet.index(t, lambda r: r.a)"))
    put_row(old, 0, 7)
    entries = [key for key in records(old) if key.startswith(layout.INDEX)]
    new = old.upgrade(
        row_release(
            "z: Annotated[int, StoredAs('a')]",
            "m: Annotated[int, StoredAs('n')] = 0\n j = zmqnet.index(u, lambda r: r.z)",
            "u: Annotated[Table[int, R], StoredAs('t')] = zmqnet.table()",
        )
    )
    assert entries == [key for key in records(new) if key.startswith(layout.INDEX)]
    do(new, lambda s: (setattr(s.j.first(7), "z", 8), setattr(s, "m", 1)))
    assert look(old, lambda s: (s.i.first(8).a, s.n)) == (8, 1)


def enum_release(members, base="enum.Enum", annotation="E"):
    return f"class E({base}):\n {members}\nclass S:\n f: list[{annotation}] = field(default_factory=list)"


def field_release(annotation):
    return f"class S:\n f: list[{annotation}] = field(default_factory=list)"


def record_release(fields):
    return f"@dataclass\nclass R:\n {fields}\n" + field_release("R")


@pytest.mark.parametrize(
    "old, new, why",
    [
        (
            field_release("int"),
            field_release("str"),
            r"S.f\[\] is stored as integer, but this release has string. .*migration",
        ),
        (field_release("int"), field_release("float"), "stored as integer"),
        (field_release("Optional[int]"), field_release("int"), "stored as integer or null"),
        (field_release("str"), field_release("Literal['a']"), "stored as string"),
        (field_release("float"), field_release("float | str"), "stored as number"),
        (field_release("str"), field_release("uuid.UUID"), "stored as string"),
        (field_release("list[int]"), field_release("set[int]"), "stored as list"),
        (field_release("tuple[int, int]"), field_release("tuple[int, int, int]"), "another tuple"),
        (
            field_release("dict[int, int]"),
            field_release("dict[str, int]"),
            "in S.f.., key is stored as integer",
        ),
        (field_release("Cat | Dog"), field_release("Cat"), "stored as record or record"),
        (
            field_release("int"),
            "class S:\n f: Table[int, int] = zmqnet.table()",
            "stored as list, but this release has table",
        ),
        (
            field_release("int"),
            "class S:\n g: int = 0",
            "S shares no field with the stored data, which has f",
        ),
        (record_release("a: int = 0"), record_release("b: int = 0"), "shares no field"),
        (
            record_release("a: int"),
            record_release("a: int; b: int"),
            r"S.f\[\].b needs a constant default",
        ),
        (
            record_release("a: int"),
            record_release("a: int; b: uuid.UUID = field(default_factory=uuid.uuid4)"),
            "needs a constant default",
        ),
        (
            record_release("a: int"),
            record_release(
                "a: int; b: datetime.date = field(default_factory=lambda: datetime.date.today())"
            ),
            "constant",
        ),
        (
            record_release("a: int; b: int"),
            record_release("a: int; c: int = 0"),
            r'StoredAs\("b"\)',
        ),
        (
            enum_release("A = enum.auto(); B = enum.auto()"),
            enum_release("A = enum.auto(); N = enum.auto(); B = enum.auto()"),
            "means B",
        ),
        (
            enum_release("A = 1; B = 2"),
            enum_release("A = 2; B = 1"),
            "A is stored as 1, but its value is now 2",
        ),
        (enum_release("A = 'a'; B = 'b'"), enum_release("A = 'b'; B = 'a'"), "its value is now"),
        (
            enum_release("A = 1; B = 2", "enum.IntEnum"),
            enum_release("A = 1; C = 2", "enum.IntEnum"),
            "keep the old name as an alias",
        ),
        (
            enum_release("A = 1; B = 2", "enum.Flag"),
            enum_release("B = 1; A = 2", "enum.Flag"),
            "its value is now",
        ),
        (
            enum_release("A = 1; B = 2", annotation="dict[E, int]"),
            enum_release("B = 1; A = 2", annotation="dict[E, int]"),
            "its value is now",
        ),
        (enum_release("A = 1; B = 2"), enum_release("A = 1"), "may contain B"),
    ],
    ids=lambda _: "",
)
def test_a_class_that_would_misread_the_data_is_refused(old, new, why):
    sandbox = Sandbox(define(old))
    with pytest.raises(zmqnet.Error, match=why):
        sandbox.upgrade(define(new))
    assert look(sandbox, lambda s: s.f) == []


@pytest.mark.parametrize(
    "old, new",
    [
        (field_release("int"), field_release("Optional[int]")),
        (field_release("int"), field_release("pydantic.PositiveInt")),
        (field_release("Point"), field_release("Twin")),
        (field_release("Tree"), field_release("Optional[Tree]")),
        (field_release("Cat"), field_release("Dog | Cat")),
        (field_release("list[int]"), field_release("tuple[int, ...]")),
        (field_release("Literal['a']"), field_release("Literal['b', 'a']")),
        (record_release("a: int; b: int"), record_release("b: int; a: int = 0")),
        (record_release("a: int; b: int = 0"), record_release("a: int")),
        (enum_release("A = 1"), enum_release("B = 2; A = 1")),
        (enum_release("A = 1"), enum_release("Z = 1; A = 1")),
        (enum_release("A = 'a'"), enum_release("Z = 'a'")),
        (
            enum_release("A = 1; ALL = 1", "enum.Flag"),
            enum_release("A = 1; B = 2; ALL = 1", "enum.Flag"),
        ),
    ],
    ids=lambda _: "",
)
def test_a_compatible_change_can_be_deployed_and_rolled_back(old, new):
    Sandbox(define(old)).upgrade(define(new)).upgrade(define(old)).upgrade(define(new))


def test_old_code_fails_only_for_the_records_with_a_new_enum_member():
    old = Sandbox(row_release("a: Literal['x']"))
    new = old.upgrade(row_release("a: Literal['x', 'y']"))
    put_row(new, 0, "x"), put_row(new, 1, "y"), put_row(new, 2, "y")
    assert do(old, lambda s: (s.t[0].a, len(s.t), list(s.t), 1 in s.t)) == ("x", 3, [0, 1, 2], True)
    with pytest.raises(
        Failed, match=r"the stored t\[1\].a is 'y', which is not a value of .* in this release"
    ):
        look(old, lambda s: s.t[1])
    do(old, lambda s: s.t.__delitem__(2))
    assert rows(new) == {0: ("x",), 1: ("y",)}


def test_an_index_is_built_in_batches(monkeypatch):
    def three_at_a_time(found):
        for n, (key, record) in enumerate(found):
            yield key, (record if n < 3 else None)

    monkeypatch.setattr(catalog, "timed", three_at_a_time)
    old, source = Sandbox(row_release("a: int")), random.Random(1)
    for key in range(30):
        put_row(old, key, source.randrange(100))
    new = old.upgrade(row_release("a: int", "i = zmqnet.index(t, lambda r: -r.a)"))
    assert look(new, lambda s: [(r.a,) for r in s.i.range()]) == sorted(
        rows(new).values(), reverse=True
    )


def test_the_zone_of_a_cron_expression_may_be_an_object():
    @dataclass
    class Nightly:
        runs: list[datetime.datetime] = field(default_factory=list)

        @zmqnet.periodic("0 3 * * *", timezone=zoneinfo.ZoneInfo("Asia/Tokyo"))
        def run(self) -> None:
            self.runs.append(zmqnet.context().time)

        @zmqnet.query
        def last(self) -> datetime.datetime:
            return self.runs[-1]

    sandbox = Sandbox(Nightly)
    sandbox.advance(24 * 3600)
    assert sandbox.call(Nightly.last).astimezone(UTC).hour == 18
