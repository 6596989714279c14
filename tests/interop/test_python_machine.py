# SPDX-License-Identifier: MIT
"""The state machine of a service in Python, without a log: types, entries, keys, versions and snapshots."""

import collections
import dataclasses
import datetime
import decimal
import enum
import gc
import io
import itertools
import json
import math
import os
import pathlib
import signal
import typing
import uuid
from dataclasses import dataclass, field
from typing import Annotated, Any, Literal

import hypothesis
import pydantic
import pytest
import typing_extensions
from hypothesis import strategies as st

from support import python

zmqnet = python.import_package()

from zmqnet import state as states  # noqa: E402
from zmqnet.service import keys, snapshot  # noqa: E402
from zmqnet.service.definition import Definition  # noqa: E402
from zmqnet.service.machine import Machine  # noqa: E402
from zmqnet.service.schema import objection  # noqa: E402

FAILED = 65532
HOUR_US = 3600 * 10**6


class Member:
    """A machine, as the log drives it. Its schema is in effect, unless it begins with that of another class."""

    def __init__(self, cls, first=None):
        self.machine = Machine(Definition(cls))
        self.index, self.time_us, self.version = 0, 10**15, 1
        assert self.begin(first or cls) == (0, "null")

    @property
    def state(self):
        return self.machine.contents.state

    def apply(self, body):
        self.index += 1
        body = body if isinstance(body, bytes) else json.dumps(body).encode()
        entry = zmqnet.Entry(self.index, f"1-{self.index}", body, 7, 1, self.version, self.time_us)
        code, reply = states.apply(self.machine, entry)
        return code, reply.decode()

    def begin(self, cls):
        schema = Definition(cls).schema
        self.version = schema.version
        return self.apply({"schema": schema.data})

    def call(self, name, key=None, /, **args):
        return self.apply({"call": name, "args": args, **({"key": key} if key else {})})

    def ask(self, name, /, **args):
        code, reply = states.query(self.machine, json.dumps({"call": name, "args": args}).encode())
        return code, reply.decode()

    def save(self):
        file = io.BytesIO()
        states.write_snapshot(states.take_snapshot(self.machine), file)
        return file.getvalue()

    def load(self, data):
        self.machine.load(io.BytesIO(data))
        return self


def holder(annotation, make):
    """A service with one field, `value`."""
    def put(self, value):
        self.value = value
        return self.value
    put.__annotations__ = {"value": annotation, "return": annotation}
    return dataclasses.make_dataclass("Holder", [("value", annotation, field(default_factory=make))],
                                      namespace={"put": zmqnet.command(put)})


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


class Riap(typing.NamedTuple):
    right: int
    left: str = "r"


class Sizes(enum.IntEnum):
    SMALL = 1
    LARGE = 2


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
    (datetime.datetime, datetime.datetime(2020, 1, 2, tzinfo=datetime.timezone.utc)),
    (datetime.timedelta, datetime.timedelta(1, 2, 3)),
    (pathlib.Path, pathlib.Path("a/b")),
    (pydantic.JsonValue, {"a": [1, None, 1.5]}),
    (Annotated[int, pydantic.Field(gt=0)], 10**30),
    (Annotated[float, pydantic.Field(lt=math.inf)], 1.5),
    (dict[typing_extensions.TypeAliasType("Name", str), int], {"a": 1}),
    (list[Row], [{"b": 1, "a": 2}]),
    (pydantic.RootModel[list[int]], pydantic.RootModel[list[int]]([1])),
]


@pytest.mark.parametrize("annotation, value", KEPT, ids=lambda _: "")
def test_a_type_survives_a_call_and_a_snapshot(annotation, value):
    cls = holder(annotation, lambda: value)
    member = Member(cls)
    put = member.machine.definition.commands["put"]
    code, reply = member.apply(put.head + put.encode_args((value,), {}) + b"}")
    assert code == 0 and put.result.decode(reply.encode()) == value
    restored = Member(cls).load(member.save()).state.value
    assert restored == value and type(restored) is type(value)


@pytest.mark.parametrize("annotation, make, why", [
    (dict[tuple[int, int], str], dict, "Holder.value: the keys of JSON are strings"),
    (dict[int | None, str], dict, "keys of JSON"),
    (dict[Literal[1, 2], str], dict, "keys of JSON"),
    (dict, dict, r"Holder.value\[\]: a snapshot cannot restore a value of any type"),
    (list[Any], list, "any type"),
    (list[Point | Twin], list, "look alike"),
    (list[Point | Spot], list, "look alike"),
    (list[str | uuid.UUID], list, "look alike"),
    (list[str | Colour], list, "look alike"),
    (list[list[int] | set[int] | None], list, "look alike"),
    (list[dict[str, int] | Point], list, "look alike"),
    (typing.Sequence[int], list, "no certain form"),
    (list[typing.Callable[[], int]], list, "no certain form"),
    (list[pydantic.SecretStr], list, "asterisks"),
    (list[Blob], list, "Blob.data: a BaseModel writes bytes as text"),
    (list[Hidden], list, "Hidden.secret: .* would be lost"),
    (list[Late], list, "Late.n: .*init=False"),
    (list[Stamped], list, "Stamped.id: the default is another one each time"),
    (list[Plain], list, "add @dataclass"),
    (list[pydantic.FutureDatetime], list, "depends on the clock or the machine"),
    (list[pydantic.FilePath], list, "depends on the clock or the machine"),
    (list[Literal[Colour.RED]], list, "give the enum the base str or int"),
    (collections.defaultdict[str, decimal.Decimal], dict, "Holder: .*default factory"),
    (datetime.date, datetime.date.today, "the default is another one each time"),
    (str, lambda: "x" * (1 << 20), "the schema has .* bytes"),
    (int, lambda: None, "the default None is not of this type"),
], ids=lambda _: "")
def test_a_type_that_would_not_come_back_is_refused(annotation, make, why):
    with pytest.raises(TypeError, match=why):
        Definition(holder(annotation, make))


@pytest.mark.parametrize("source, why", [
    ("class S:\n @command\n def f(self) -> None: ...", "add @dataclass"),
    ("@dataclass\nclass S:\n n: int = 0", "has no command"),
    ("@dataclass\nclass S:\n n: int\n @command\n def f(self) -> None: ...", "S.n needs a default"),
    ("@dataclass\nclass S:\n @command\n def f(self, n) -> None: ...", "give `n` a type"),
    ("@dataclass\nclass S:\n @command\n def f(self): ...", "give its result a type"),
    ("@dataclass\nclass S:\n orders = []\n @command\n def f(self) -> None: ...", "S.orders is no field"),
    ("@dataclass\nclass B: ...\nclass S(B):\n n: int = 0\n @command\n def f(self) -> None: ...", "add @dataclass"),
    ("@dataclass\nclass S:\n @command\n def f(self, *n: int) -> None: ...", "sent by name"),
    ("@dataclass\nclass S:\n @command\n def f(self, n: 'Missing'): ...", "S.f: name 'Missing' is not defined"),
    ("@dataclass\nclass S:\n @command\n async def f(self): ...", "is async"),
    ("@dataclass\nclass S:\n __version__ = '2'\n @command\n def f(self): ...", "whole number"),
    ("@dataclass\nclass S:\n @command\n def f(self) -> None: ...\n @migration(2)\n def m(self): ...", "__version__ = 2"),
])
def test_a_mistake_in_the_class_is_named(source, why):
    names = {"__name__": __name__, "dataclass": dataclass, "command": zmqnet.command, "migration": zmqnet.migration}
    with pytest.raises(TypeError, match=why):
        exec(source, names)
        Definition(names["S"])


def test_a_model_can_be_the_service():
    class Model(pydantic.BaseModel):
        names: list[str] = []

        @zmqnet.command
        def add(self, name: str) -> int:
            self.names.append(name)
            return self.count()

        @zmqnet.query
        def count(self) -> int:
            return len(self.names)
    member = Member(Model)
    assert member.call("add", name="a") == (0, "1")
    assert Member(Model).load(member.save()).ask("count") == (0, "1")


# ---- entries ----

@dataclass
class Shop:
    stock: dict[str, int] = field(default_factory=dict)
    points: list[Point] = field(default_factory=list)

    @zmqnet.command
    def add(self, item: str, n: Annotated[int, pydantic.Field(ge=0)] = 1) -> int:
        self.stock[item] = self.stock.get(item, 0) + n
        return self.stock[item]

    @zmqnet.command
    def mark(self, point: Point, tags: set[str] = frozenset(), when: datetime.date | None = None) -> set[str]:
        self.points.append(point)
        return set(tags)

    @zmqnet.command
    def fail(self, how: str) -> int:
        self.add("tried")
        return eval(how)

    @zmqnet.command
    def draw(self) -> tuple[datetime.datetime, int, tuple[int, int], float, uuid.UUID, uuid.UUID]:
        context = zmqnet.context()
        return context.time, context.version, context.token, context.random.random(), context.uuid(), context.uuid()

    @zmqnet.query
    def peek(self, how: str) -> int:
        return eval(how)


def throw(error):
    raise error


@pytest.mark.parametrize("body, code, text", [
    (b"", 400, "a call is JSON"),
    (b"\xff", 400, "a call is JSON"),
    (b"[" * 100_000, 400, "a call is JSON"),
    (b'["add"]', 400, "a call is JSON"),
    (b'{"call": ["add"]}', 400, "a call is JSON"),
    (b'{"call": "add", "args": ["tea"]}', 400, "a call is JSON"),
    (b'{"call": "add", "args": {"item": "tea"}, "keys": "k"}', 400, "a call is JSON"),
    (b'{"call": "add", "args": {"item": "\\ud800"}}', 400, "a call is JSON"),
    (b'{"call": "add", "args": {"item": "tea", "n": %s}}' % (b"9" * 5000), 400, "a call is JSON"),
    (b'{"call": "add", "args": {"item": "tea"}, "key": 1}', 400, "a key is a string"),
    (b'{"call": "add", "args": {"item": "tea"}, "key": ""}', 400, "a key is a string"),
    (b'{"call": "add"}', 400, "add lacks 'item'"),
    (b'{"call": "add", "args": {"item": "tea", "n": "1"}}', 400, "add.n has to be of the type integer, not string"),
    (b'{"call": "add", "args": {"item": "tea", "n": true}}', 400, "not boolean"),
    (b'{"call": "add", "args": {"item": "tea", "n": -1}}', 400, "add.n has to be at least 0"),
    (b'{"call": "add", "args": {"item": "tea", "n": %s}}' % (b"9" * 400), 400, "add.n is too large"),
    (b'{"call": "mark", "args": {"point": {"x": 1, "y": 1e999}}}', 400, "mark.point.y is too large"),
    (b'{"call": "mark", "args": {"point": {"x": 1, "y": 1%s}}}' % (b"0" * 400), 400, "mark.point.y is too large"),
    (b'{"call": "mark", "args": {"point": {"x": 1, "y": NaN}}}', 400, "a call is JSON"),
    (b'{"call": "mark", "args": {"point": {"x": 1}, "when": "today"}}', 400, "mark.when is not valid"),
    (b'{"call": "mark", "args": {"point": {"x": 1, "z": 1}}}', 501, "mark.point has no 'z' in version 1"),
    (b'{"call": "peek", "args": {"how": "1"}}', 501, "there is no command 'peek' in version 1"),
    (b'{"call": "__init__"}', 501, "there is no command"),
    (b'{"schema": null}', 400, "no schema"),
    (b'{"schema": {"version": 1, "fields": {}, "commands": {}, "queries": {}, "$defs": {}}}', 400, "does not follow"),
    (b'{"schema": {"version": 2, "fields": {}, "commands": {}, "queries": {}, "$defs": {}}}', 400, "does not follow"),
], ids=lambda value: str(value)[:60])
def test_a_malformed_entry_is_refused(body, code, text):
    member = Member(Shop)
    before = member.save()
    refusal = member.apply(body)
    assert refusal[0] == code and text in refusal[1], refusal
    assert member.save() == before


NAMES = st.sampled_from(["call", "args", "key", "schema", "add", "mark", "item", "n", "point", "tags", "x", "y", "when"])
VALUES = st.recursive(st.none() | st.booleans() | st.integers() | st.floats() | st.text(max_size=3) | NAMES,
                      lambda inner: st.lists(inner, max_size=3) | st.dictionaries(NAMES, inner, max_size=3), max_leaves=8)
CALLS = st.fixed_dictionaries({"call": st.sampled_from(["add", "mark"]), "args": st.dictionaries(NAMES, VALUES, max_size=2)})


def test_no_entry_fails_or_spoils_the_snapshot():
    member = Member(Shop)

    @hypothesis.settings(max_examples=300, derandomize=True, database=None, deadline=None,
                         suppress_health_check=list(hypothesis.HealthCheck))
    @hypothesis.given(VALUES | CALLS)
    def apply(message):
        assert member.apply(message)[0] in (0, 400, 501)
    apply()
    member.save()


@pytest.mark.parametrize("how, name", [
    ("{}[1]", "KeyError"), ("open('/')", "IsADirectoryError"), ("throw(SystemExit())", "SystemExit"),
    ("throw(KeyboardInterrupt())", "KeyboardInterrupt"), ("throw(SystemError())", "SystemError"),
    ("(lambda f: f(f))(lambda f: f(f))", "RecursionError"), ("'text'", "PydanticSerializationError"),
])
def test_an_exception_is_a_failure_and_the_changes_stay(how, name):
    member = Member(Shop)
    for code, text in member.call("fail", how=how), member.ask("peek", how=how):
        assert code == FAILED and f"has failed with {name};" in text
    assert member.state.stock == {"tried": 1}


@pytest.mark.parametrize("error", ["zmqnet.Stop", "MemoryError"])
def test_only_two_exceptions_stop_the_replica(error):
    with pytest.raises(eval(error)):
        Member(Shop).call("fail", how=f"throw({error}())")


def test_an_argument_cannot_be_too_deep_for_a_snapshot():
    member = Member(holder(pydantic.JsonValue, list))
    codes = [member.apply(b'{"call":"put","args":{"value":%s%s}}' % (b"[" * n, b"]" * n))[0] for n in (64, 65)]
    assert codes == [0, 400] and member.save()


def test_plain_arguments_are_checked_too():
    member = Member(holder(int, int))
    codes = [member.call("put", **args)[0] for args in ({"value": 1}, {"value": True}, {"value": 9**400}, {}, {"value": 1, "x": 1})]
    assert codes == [0, 400, 400, 400, 501]


class Patch(pydantic.BaseModel):
    name: str | None = None
    mail: str | None = None
    tags: list[str] = []


@dataclass
class Made:
    id: uuid.UUID = field(default_factory=lambda: zmqnet.context().uuid())


@dataclass
class Users:
    LIMITS = {"a constant": 1}

    @zmqnet.command
    def patch(self, patch: Patch) -> tuple[set[str], list[str]]:
        return patch.model_fields_set, patch.tags

    @zmqnet.command
    def make(self, made: Made) -> uuid.UUID:
        return made.id


@dataclass
class LaterUsers(Users):
    __version__ = 2
    more: int = 0


@pytest.mark.parametrize("cls", [Users, LaterUsers])
def test_a_model_arrives_with_the_fields_that_were_set(cls):
    member = Member(cls, first=Users)
    patch = member.machine.definition.commands["patch"]

    def send(value):
        return json.loads(member.apply(patch.head + patch.encode_args((value,), {}) + b"}")[1])
    assert send(Patch(name=None)) == [["name"], []]
    changed = Patch()
    changed.tags.append("in place")
    assert send(changed)[1] == ["in place"]
    assert member.call("make", made={}) != member.call("make", made={})


def test_a_refusal_keeps_its_code():
    assert Member(Shop).call("fail", how="throw(zmqnet.Refused(409, 'sold out'))") == (409, "sold out")


def test_a_set_is_sent_sorted():
    tags = [f"tag {i}" for i in range(10)]
    assert json.loads(Member(Shop).call("mark", point={"x": 1}, tags=tags[::-1])[1]) == tags


def test_the_context_is_that_of_the_entry():
    one, other = Member(Shop), Member(Shop)
    first, second = one.call("draw"), one.call("draw")
    assert [first, second] == [other.call("draw"), other.call("draw")]
    first, second = json.loads(first[1]), json.loads(second[1])
    assert first[:3] == ["2001-09-09T01:46:40Z", 1, [7, 2]]
    assert len({*first[3:], *second[3:]}) == 6
    assert one.ask("peek", how="zmqnet.context()")[0] == FAILED
    with pytest.raises(RuntimeError, match="only while a service runs a command"):
        zmqnet.context()


# ---- idempotency keys ----

def test_a_key_runs_once():
    member = Member(Shop)
    assert member.call("add", "k", item="tea") == (0, "1")
    assert member.call("add", item="tea") == (0, "2")
    for same in member, Member(Shop).load(member.save()):
        assert same.call("add", "k", n=1, item="tea") == (0, "1")
        assert same.call("add", "k", item="tea", n=2)[0] == same.call("draw", "k")[0] == 422
        assert same.state.stock == {"tea": 2}
    assert member.call("mark", "m", point={"x": 1}, tags=["a", "b"]) == member.call("mark", "m", tags=["b", "a"], point={"x": 1, "y": 0})
    assert len(member.state.points) == 1


@pytest.mark.parametrize("how", ["throw(zmqnet.Refused(409, 'no'))", "1 / 0"])
def test_a_key_keeps_a_refusal_and_a_failure(how):
    member = Member(Shop)
    assert member.call("fail", "k", how=how) == member.call("fail", "k", how=how) != (0, "1")
    assert member.state.stock == {"tried": 1}


def test_a_malformed_call_does_not_use_up_its_key():
    member = Member(Shop)
    assert member.call("add", "k", item=1)[0] == 400
    assert member.call("add", "k", item="tea") == (0, "1")


def test_a_key_is_kept_for_a_day():
    member = Member(Shop)
    replies = []
    for step_us in 0, 24 * HOUR_US, 1:
        member.time_us += step_us
        replies.append(member.call("add", "k", item="tea")[1])
    assert replies == ["1", "1", "2"]


@pytest.mark.parametrize("reply, kept", [(b"", 100_000), (bytes(1 << 20), 64)], ids=["number", "bytes"])
def test_the_oldest_keys_make_room(reply, kept):
    table = keys.Keys()
    for i in range(kept + 2):
        table.add(str(i), (0, "", 0, reply))
    assert len(table.outcomes) == kept and next(iter(table.outcomes)) == "2"


# ---- versions ----

@dataclass
class OrderV1:
    item: str


@dataclass
class V1:
    orders: list[OrderV1] = field(default_factory=list)

    @zmqnet.command
    def order(self, order: OrderV1, n: int = 1, size: Literal["s"] = "s") -> list[OrderV1]:
        self.orders += [dataclasses.replace(order) for _ in range(n)]
        return self.orders


@dataclass
class OrderV2:
    item: str
    seen: int = 0


@dataclass
class V2:
    __version__ = 2
    orders: list[OrderV2] = field(default_factory=list)
    calls: int = 10
    migrated: list[str] = field(default_factory=list)

    @zmqnet.command
    def order(self, order: OrderV2, n: int = 2, size: Literal["s", "l"] = "s", note: str = "") -> list[OrderV2]:
        """A docstring is no change."""
        self.calls += 1
        self.orders += [dataclasses.replace(order) for _ in range(n)]
        for each in self.orders:
            each.seen += 1
        return self.orders

    @zmqnet.command
    def clear(self) -> None:
        self.orders.clear()

    @zmqnet.query
    def count(self) -> int:
        return self.calls

    @zmqnet.migration(2)
    def to_2(self) -> None:
        self.migrated.append(f"2 with {self.calls} in {zmqnet.context().version}")


@dataclass
class V3(V2):
    __version__ = 3
    calls: int = 20

    @zmqnet.migration(3)
    def to_3(self) -> None:
        self.migrated.append("3")


TEA = {"item": "tea"}


def test_a_newer_class_follows_the_schema_in_effect():
    old, new = Member(V1), Member(V2, first=V1)
    calls = [(0, "order", {"order": TEA}), (501, "clear", {}), (501, "order", {"order": TEA, "note": "x"}),
             (501, "order", {"order": {**TEA, "seen": 1}}), (400, "order", {"order": TEA, "size": "l"})]
    for code, name, args in calls:
        outcome = old.call(name, **args)
        assert outcome[0] == code and new.call(name, **args) == outcome
    assert new.ask("count") == old.ask("count") and old.ask("count")[0] == 501
    assert new.state.calls == 10
    assert new.save() == old.save()


def test_a_version_begins_alike_whenever_a_replica_was_upgraded():
    old, early, latest = Member(V1), Member(V2, first=V1), Member(V3, first=V1)
    for member in old, early, latest:
        member.call("order", "k", order=TEA)
    late = Member(V2, first=V1).load(old.save())
    for member in early, late, latest:
        member.call("order", order=TEA)
        assert member.begin(V2) == (0, "null")
        assert (member.state.orders, member.state.calls) == ([OrderV2("tea")] * 2, 10)
        assert member.state.migrated == ["2 with 10 in 2"]
        assert member.begin(V2)[0] == 400
        assert member.call("order", "k", order=TEA, note="") == (0, '[{"item":"tea"}]')
        assert len(json.loads(member.call("order", order=TEA, size="l")[1])) == 4
    assert early.save() == late.save() == latest.save()


def test_migrations_run_for_each_version_but_not_in_a_new_log():
    member = Member(V3, first=V1)
    member.begin(V3)
    assert member.state.migrated == ["2 with 20 in 3", "3"]
    assert Member(V3).state.migrated == []


def test_a_migration_that_fails_stops_nothing():
    @dataclass
    class Broken(V2):
        @zmqnet.migration(2)
        def to_2(self) -> None:
            raise OSError
    member = Member(Broken, first=V1)
    assert member.begin(Broken)[0] == FAILED
    assert member.call("clear") == (0, "null")


def test_a_forged_schema_takes_no_effect():
    for member in Member(V2, first=V1), Member(V3, first=V1):
        member.version = 2
        assert member.apply({"schema": {"version": 2, "fields": {}, "commands": {}, "queries": {}, "$defs": {}}})[0] == 400
    member = Member(V2, first=V1)
    member.version = 2
    assert member.apply({"schema": {**Definition(V1).schema.data, "version": 2}})[0] == 400
    assert member.begin(V2)[0] == 0


def test_a_class_that_was_second_at_the_founding_does_not_take_its_own_schema():
    member, schema = Member(Users, first=V1), Definition(Users).schema.data
    assert member.apply({"schema": schema})[0] == 400
    assert member.apply({"schema": schema, "sole": True})[0] == 0


@dataclass
class OrderV4(OrderV2):
    id: uuid.UUID = field(default_factory=lambda: zmqnet.context().uuid())


class RowV2(Row):
    c: typing_extensions.NotRequired[int]


def test_a_version_begins_in_place():
    """So it neither changes a state that no snapshot could restore, nor fails for it."""
    old = holder(dict[str, tuple[OrderV2 | Point | None, Row]], dict)
    new = holder(dict[str, tuple[OrderV4 | Point | None, RowV2]], dict)
    new.__version__ = 2
    member, row = Member(new, first=old), {"a": None, "b": 1, "c": 1}
    orders = [OrderV4("tea", None, uuid.UUID(int=0)) for _ in range(2)]
    member.state.value = {"a": (orders[0], row), "b": (orders[1], row), "c": (None, row), "d": (Point(1), row)}
    assert member.begin(new)[0] == 0
    assert member.state.value["a"] == (orders[0], {"a": None, "b": 1}) and orders[0].seen is None
    assert len({uuid.UUID(int=0), orders[0].id, orders[1].id}) == 3


def test_all_migrations_run():
    @dataclass
    class Refusing(V3):
        @zmqnet.migration(2)
        def to_2(self) -> None:
            raise zmqnet.Refused
    member = Member(Refusing, first=V1)
    assert member.begin(Refusing)[0] == FAILED and member.state.migrated == ["3"]


def test_a_key_outlasts_the_change_of_a_default():
    member = Member(V2, first=V1)
    first = member.call("order", "k", order=TEA, n=1)
    member.begin(V2)
    assert member.call("order", "k", order=TEA, n=1) == first


@dataclass
class Tniop:
    y: float = 0
    x: int = field(kw_only=True)


def test_replies_do_not_depend_on_the_order_of_fields():
    old, new = holder(Point | None, lambda: None), holder(Tniop | None, lambda: None)
    assert Member(new, first=old).call("put", value={"x": 1}) == Member(old).call("put", value={"x": 1})
    member = Member(holder(Row | None, lambda: None))
    member.machine.definition.commands["put"].function = lambda state, value: {"b": 1, "a": 2}
    assert member.call("put", value=None) == (0, '{"a":2,"b":1}')


def service(version=1, fields="n: int = 0", signature="a: int", result="int", more=""):
    names = {**globals()}
    exec(f"@dataclass\nclass S:\n __version__ = {version}\n {fields}\n"
         f" @zmqnet.command\n def f(self, {signature}) -> {result}: ...\n {more}", names)
    return Definition(names["S"]).schema


QUERY = "@zmqnet.query\n def q(self) -> int: ..."
COMMAND = "@zmqnet.command\n def c(self) -> int: ..."


@pytest.mark.parametrize("old, new, change, is_breaking", [
    ({}, {"fields": "n: int = 0; m: int = 0"}, "the field m is new", False),
    ({}, {"fields": "n: int = 1"}, "the default of the field n has changed", False),
    ({}, {"fields": "n: int | None = 0"}, "the type of the field n is wider", False),
    ({}, {"signature": "a: int, b: str = ''"}, "the parameter f.b is new", False),
    ({}, {"signature": "a: int = 1"}, "the default of the parameter f.a has changed", False),
    ({}, {"more": COMMAND}, "the command c is new", False),
    ({"more": QUERY}, {}, "the query q is gone", False),
    ({"signature": "a: list[OrderV1]"}, {"signature": "a: list[OrderV2]"}, "the parameter f.a[].seen is new", False),
    ({"signature": "a: Literal[1]"}, {"signature": "a: Literal[1, 2]"}, "the values of the parameter f.a", False),
    ({"signature": "a: Dog"}, {"signature": "a: Cat | Dog"}, "the type of the parameter f.a is wider", False),
    ({"signature": "a: pydantic.PositiveInt"}, {}, "the exclusiveMinimum of the parameter f.a", False),
    ({"signature": "a: dict[Size, int]"}, {"signature": "a: dict[Sizes, int]"}, "the values of the parameter f.a", False),
    ({"signature": "a: pydantic.condecimal(le=1)"}, {"signature": "a: pydantic.condecimal(le=2)"}, "the constraints of", True),
    ({"signature": "a: pydantic.conbytes(max_length=1) | None"}, {"signature": "a: bytes | None"}, "the constraints of", True),
    ({}, {"signature": "a: pydantic.PositiveInt"}, "the exclusiveMinimum of the parameter f.a", True),
    ({"signature": "a: Literal[1, 2]"}, {"signature": "a: Literal[1, 3]"}, "the values of the parameter f.a", True),
    ({"signature": "a: list[int]"}, {"signature": "a: set[int]"}, "uniqueItems", True),
    ({"signature": "a: int = 1"}, {}, "the parameter f.a has lost its default", True),
    ({}, {"signature": "a: int, b: str"}, "the parameter f.b is new, and has no default", True),
    ({}, {"fields": "m: int = 0"}, "the field n is gone", True),
    ({}, {"fields": "n: str = ''"}, "the type of the field n has changed", True),
    ({}, {"result": "str"}, "the type of the result of f has changed", True),
    ({"more": COMMAND}, {}, "the command c is gone", True),
], ids=lambda _: "")
def test_a_change_needs_a_version_and_has_to_add(old, new, change, is_breaking):
    old = service(**old)
    assert change in objection("S", old, service(**new), is_sole=False)
    raised = objection("S", old, service(2, **new), is_sole=False)
    assert change in raised if is_breaking else raised == ""
    assert objection("S", old, service(**new), is_sole=True) == ""


def test_names_of_classes_and_the_order_of_fields_are_no_change():
    old = service(fields="a: Tree | None = None; b: Point | None = None")
    assert objection("S", old, service(fields="b: None | Twin = None; a: Tree | None = None"), is_sole=False) == ""


def test_not_even_a_sole_member_may_reorder_a_named_tuple():
    old, new = (service(fields=f"a: {name} | None = None") for name in ("Pair", "Riap"))
    assert "the fields of the NamedTuple in the field a have changed" in objection("S", old, new, is_sole=True)


def test_an_older_class_is_refused():
    assert "S has the version 1, but 2 is in effect" in objection("S", service(2), service(1), is_sole=True)


# ---- snapshots ----

def shared():
    point = Point(1)
    return [point, point]


def with_attribute():
    point = Point(1)
    point.cache = 1
    return [point]


def moody():
    dog = Dog()
    dog._mood = 1
    return [dog]


@pytest.mark.parametrize("annotation, make, why", [
    (list[int], lambda: [1, None], "Holder.value.1 is written as None, and cannot be read"),
    (list[int], lambda: ["1"], r"Holder.value\[0\] is '1', and would come back as 1"),
    (list[int], lambda: (1,), "is a tuple, and would come back as a list"),
    (list[str], lambda: ["\ud800"], "cannot be written"),
    (list[Point], lambda: [Spot(1)], "is a Spot, and would come back as a Point"),
    (list[Point], shared, r"Holder.value\[1\] is an object that the state also has in another place"),
    (list[list[int]], lambda: [[]] * 2, "in another place"),
    (list[Point], with_attribute, r"Holder.value\[0\].cache is no field"),
    (list[Dog], moody, r"_mood is 1, and would come back as 0"),
    (list[Dog], lambda: [Dog(weight=1e308 * 10)], "weight is written as None"),
    (dict[str, int], lambda: {1: 1}, "is 1, and would come back as '1'"),
    (dict[str, int], lambda: {1: 1, "1": 2}, "has 2 items"),
    (dict[str, int], lambda: collections.defaultdict(int), "is a defaultdict"),
    (collections.deque[int], lambda: collections.deque([], 3), "maxlen"),
    (list[datetime.datetime], lambda: [datetime.datetime(2020, 1, 1, tzinfo=Berlin())], "would lose its time zone"),
], ids=lambda _: "")
def test_a_snapshot_that_would_change_the_state_fails(annotation, make, why):
    member = Member(holder(annotation, lambda: (typing.get_origin(annotation))()))
    member.state.value = make()
    with pytest.raises(snapshot.Unrestorable, match=why):
        member.save()


def test_infinity_and_nan_are_kept():
    cls = holder(list[float], list)
    member = Member(cls)
    member.state.value = [math.inf, -math.inf, math.nan, -0.0]
    assert repr(Member(cls).load(member.save()).state.value) == "[inf, -inf, nan, -0.0]"


@pytest.fixture(name="large")
def _large():
    member = Member(Shop)
    member.state.stock = {str(i): i for i in range(3 * snapshot.CHUNK, 0, -1)}
    member.state.points = [Point(i) for i in range(snapshot.CHUNK + 1)]
    for key in map(str, range(snapshot.CHUNK + 1)):
        member.call("add", key, item="tea")
    yield member
    gc.unfreeze()


def test_a_large_snapshot_is_of_the_moment_at_which_it_began(large):
    writer, stock = large.machine.save(), dict(large.state.stock)
    large.call("add", item="later")
    writer(file := io.BytesIO())
    restored = Member(Shop).load(file.getvalue())
    assert list(restored.state.stock.items()) == list(stock.items()) and restored.state.points == large.state.points
    assert restored.machine.contents.keys.outcomes == large.machine.contents.keys.outcomes
    names = [line.split()[0] for line in file.getvalue().splitlines()[1:]]
    assert [len(list(run)) for _, run in itertools.groupby(names)] == [4, 2, 2]


def test_a_large_snapshot_is_read_back_too(large):
    large.state.points.append(large.state.points[0])
    with pytest.raises(snapshot.Unrestorable, match=r"Shop.points\[2001\] is an object that"):
        large.save()


def test_a_snapshot_whose_process_is_killed_fails(large, monkeypatch):
    monkeypatch.setattr(snapshot, "compare", lambda *_: os.kill(os.getpid(), signal.SIGKILL))
    assert not snapshot.is_small(large.machine.contents)
    with pytest.raises(OSError, match="was killed"):
        large.save()
