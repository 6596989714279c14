# SPDX-License-Identifier: MIT
"""Codecs between Python's values and JSON. annotations.py builds a tree of them for each type.

A codec either preserves a value or refuses it with Mismatch. That is why this is not left to
pydantic, which converts values, runs the program's validators on stored data, and drops the fields
that it does not know.

encode() and decode() define what a codec does. To convert from or to text, use `plan`, which does
the same in C for the common types, and calls those methods for everything else."""

import base64
import collections
import contextlib
import datetime
import decimal
import enum
import functools
import math
import re
import reprlib
import traceback
import typing
import uuid
from time import thread_time

import pydantic
from pydantic_core import from_json, to_json

from .. import _native as lib

Json = typing.Any
Branch = dict[str, Json]
Type = list[Branch]  # the description of a type; see schema.py

MISSING: typing.Any = object()
NoneType = type(None)
NON_FINITE = ("Infinity", "-Infinity", "NaN")
HALF_PAIR = "has half of a surrogate pair, which is not valid Unicode"
# A shorter text cannot exceed the parser's limits of 200 levels and 4,300 digits.
ALWAYS_PARSES_BYTES = 400
COLLISION_SECONDS_MAX = 0.25  # of CPU time, for all sets and dicts in the arguments of a call
INSERTION_COST_IN_HASHES = 10  # generously, so that a slow machine or a slow __eq__() is no attack
HASH_CHUNK_ITEMS = 256
UNMEASURED_ITEMS_MAX = 16
BELOW_A_MICROSECOND = re.compile(r"[.,]\d{6}0*[1-9]")
NAME_OF_AN_OFFSET = re.compile(r"(UTC|GMT|Z)?[-+:.\d]*")

# How well JSON matches a member of a union.
NO_MATCH, SAME_CLASS, PLAUSIBLE, EXACT = range(4)

shortener = reprlib.Repr()
shortener.maxstring = shortener.maxother = 80
show = shortener.repr


class Mismatch(ValueError):
    """A value does not fit its type. The text is a sentence whose subject is `path`."""

    is_stored = False  # the value was read from the store, so another release may have written it

    def __init__(self, problem: str, path: str = "") -> None:
        super().__init__()
        self.problem = problem
        self.path = path

    def at(self, step: str) -> Mismatch:
        self.path = step + self.path
        return self

    def at_stored(self, step: str) -> Mismatch:
        self.is_stored = True
        return self.at(step)

    def __str__(self) -> str:
        return f"{self.path[:300]} {self.problem}"


class Violation(Mismatch):
    """The value has the right class, but violates a constraint."""


class UnknownField(Mismatch):
    """A call has a parameter or a field that this release does not have."""


class Extras(typing.NamedTuple):
    """The stored fields of an object that its class does not have."""

    owner: object  # keeps its id() unique
    removed: dict[str, Json]  # the descriptions of all such fields in the stored schema
    fields: dict[str, Json]


class Scope:
    """What the codecs share during one call."""

    checks_constraints = True
    # A plan sets this if it has read a text that it might write differently. Examples are a text
    # from an older release, and one that contains a float.
    has_read_irregular = False
    # Decoding arguments: the sender may have chosen values that are slow to decode.
    is_untrusted = False
    collision_seconds = 0.0  # see check_hashes()
    # Decoding arguments: the unknown fields that may be ignored.
    ignorable: frozenset[str] = frozenset()
    # Encoding arguments: if this is not None, fields that have their defaults are left out. It then
    # tells for each name whether all fields of that name had their defaults.
    defaulted: dict[str, bool] | None = None
    # Decoding stored values: the fields that must not be absent, each with the reason (audit.py).
    must_be_present: typing.Mapping[typing.Any, str] = {}

    def __init__(self) -> None:
        self.extras: dict[int, Extras] = {}  # by the id() of the owner


def text_of(error: BaseException) -> str:
    if isinstance(error, Mismatch):
        return str(error)
    return traceback.format_exception_only(type(error), error)[-1].strip()


def wrong_class(value: object, expected: str) -> Mismatch:
    return Mismatch(f"must be {expected}, but it is {show(value)}")


def to_text(json: Json) -> bytes:
    """As to_json(), but raises Mismatch."""
    try:
        return to_json(json)
    except ValueError as error:
        if "surrogates not allowed" in str(error):
            raise Mismatch(f"{HALF_PAIR}. Remove it, or use bytes") from None
        raise Mismatch(f"cannot be written as JSON: {error}") from None


def dump(json: Json) -> bytes:
    """Raises Mismatch for what could not be read back."""
    text = to_text(json)
    try:
        if len(text) > ALWAYS_PARSES_BYTES:
            from_json(text)
    except ValueError as error:
        raise Mismatch(f"cannot be written as JSON: {error}") from None
    return text


def from_text(text: bytes) -> Json:
    """As from_json(), for what another program may have written. Raises Mismatch."""
    try:
        return from_json(text)
    except ValueError as error:
        if has_half_pair(text):
            remedy = "Correct it in Node.js, for example with toWellFormed()"
            raise Mismatch(f"{HALF_PAIR}. {remedy}") from None
        raise Mismatch(f"is not valid JSON: {error}") from None


def has_half_pair(text: bytes) -> bool:
    """Whether a JSON text has the escape of a surrogate without that of its other half."""
    escapes = re.finditer(rb"(?i)\\(?:ud[89ab]..\\ud[c-f]|(ud[89a-f])|.)", text)
    return any(escape[1] for escape in escapes)


def is_unicode(text: str) -> bool:
    return text.isascii() or not re.search("[\ud800-\udfff]", text)


class Codec:
    """Converts the values of one type."""

    name: str  # of the type, for messages
    type: Type
    classes: tuple[typing.Any, ...] = ()  # of the values
    json_classes: tuple[typing.Any, ...] = ()
    # The classes of the values that are their own JSON, for the fast paths of containers.
    plain: frozenset[typing.Any] = frozenset()
    # Of a whole field, row or key: a release in Node.js has created the field. See foreign.py.
    is_from_node = False

    def encode(self, value: typing.Any, scope: Scope) -> Json:
        raise NotImplementedError

    def decode(self, json: Json, scope: Scope) -> typing.Any:
        """The value may share objects with `json`."""
        raise NotImplementedError

    def write_in_python(self, value: typing.Any, scope: Scope) -> bytes:
        return dump(self.encode(value, scope))

    def read_in_python(self, text: bytes, scope: Scope) -> typing.Any:
        scope.has_read_irregular = True
        return self.decode(from_text(text), scope)

    @functools.cached_property
    def plan(self) -> lib.Plan:
        """Its write() and read() are fast versions of the two methods above."""
        kind, *details = self.describe_plan()
        return lib.Plan(kind, self, tuple(details))

    def describe_plan(self) -> tuple[typing.Any, ...]:
        """The kind and the details of the plan, which sdk/python/native/plan.c lists."""
        return (lib.PLAN_OTHER,)

    def holds(self, value: object) -> bool:
        """Whether this member of a union is meant for the value."""
        return type(value) in self.classes

    def match(self, json: Json) -> int:
        return EXACT if type(json) in self.json_classes else NO_MATCH

    @functools.cached_property
    def has_records(self) -> bool:
        """If not, every release writes a value in the same way."""
        return b'"kind":"record"' in to_json(self.type)

    def core(self) -> Codec:
        """The codec without its constraints, and without None."""
        return self


# ---- scalars ----


class Plain(Codec):
    """None, bool, int or str. Subclasses are refused, because they would not come back."""

    KINDS = {NoneType: "null", bool: "boolean", int: "integer", str: "string"}

    def __init__(self, cls: typing.Any) -> None:
        self.cls = cls
        self.name = "None" if cls is NoneType else cls.__name__
        self.type = [{"kind": self.KINDS[cls]}]
        self.classes = self.json_classes = (cls,)
        self.plain = frozenset([cls])

    def encode(self, value: typing.Any, scope: Scope) -> Json:
        if type(value) is not self.cls:
            raise wrong_class(value, self.name)
        return value

    decode = encode  # type: ignore[assignment]

    def describe_plan(self) -> tuple[typing.Any, ...]:
        return lib.PLAN_PLAIN, self.cls


class Float(Codec):
    """Accepts an int that a float represents exactly, as type checkers do."""

    name = "float"
    classes = json_classes = (float,)

    def __init__(self) -> None:
        self.type = [{"kind": "number"}]

    def encode(self, value: typing.Any, scope: Scope) -> Json:
        number = self._exact(value)
        if math.isfinite(number):
            return number
        return "NaN" if math.isnan(number) else NON_FINITE[number < 0]

    def decode(self, json: Json, scope: Scope) -> typing.Any:
        return float(json) if json in NON_FINITE else self._exact(json, is_json=True)

    def match(self, json: Json) -> int:
        return SAME_CLASS if type(json) is int or json in NON_FINITE else super().match(json)

    def describe_plan(self) -> tuple[typing.Any, ...]:
        return lib.PLAN_PLAIN, float

    def _exact(self, value: object, is_json: bool = False) -> float:
        if type(value) is float:
            if is_json and not math.isfinite(value):
                raise Mismatch("is too large for a float")
            return value
        if type(value) is not int:
            raise wrong_class(value, "float")
        if value.bit_length() <= 1000:
            number = float(value)
            # JavaScript writes a large float as its shortest digits, followed by zeros.
            if number == value or (is_json and decimal.Decimal(repr(number)) == value):
                return number
        raise Mismatch(f"is {show(value)}, which a float cannot represent exactly")


class TextKind(typing.NamedTuple):
    cls: type
    format: typing.Callable[[typing.Any], str]
    parse: typing.Callable[[str], typing.Any]


def format_time(time: datetime.datetime | datetime.time) -> str:
    if time.tzinfo and time.tzinfo is not datetime.UTC:
        offset = time.tzinfo.utcoffset(None)
        # fromisoformat() takes an offset of less than a second for UTC.
        is_offset = offset is not None and not offset.microseconds
        if not is_offset or not NAME_OF_AN_OFFSET.fullmatch(time.tzname() or ""):
            raise Mismatch(
                f"is in the time zone {time.tzinfo}, but only an offset in whole seconds, without "
                "a name, can be stored or sent. Convert it with astimezone(timezone.utc)"
            )
    if time.fold:
        raise Mismatch(
            "has fold=1, which would be lost. Convert it with astimezone(timezone.utc), or use "
            "replace(fold=0)"
        )
    text = time.isoformat()
    return text[:-6] + "Z" if text.endswith("+00:00") else text


def time_parser(cls: typing.Any) -> typing.Callable[[str], typing.Any]:
    def parse(text: str) -> typing.Any:
        if BELOW_A_MICROSECOND.search(text):
            raise ValueError
        if "." in text:  # earlier releases accepted any number of digits, even none
            whole, _, fraction = text.partition(".")
            zone = fraction.lstrip("0123456789")
            digits = fraction[: len(fraction) - len(zone)].rstrip("0")
            text = f"{whole}.{digits:0<6}{zone}"
        return cls.fromisoformat(text.replace("Z", "+00:00"))

    return parse


def parse_decimal(text: str) -> decimal.Decimal:
    # With a context of its own, because the program may have disabled the trap for bad input.
    return decimal.Decimal(text, decimal.BasicContext)


def parse_duration(text: str) -> datetime.timedelta:
    if BELOW_A_MICROSECOND.search(text):
        raise ValueError
    return DURATION.validate_python(text)


DURATION = pydantic.TypeAdapter(datetime.timedelta)
TEXT_KINDS = {
    "bytes": TextKind(
        bytes,
        lambda data: base64.urlsafe_b64encode(data).decode(),
        lambda text: base64.b64decode(text + "=" * (-len(text) % 4), b"-_", validate=True),
    ),
    "decimal": TextKind(decimal.Decimal, str, parse_decimal),
    "date-time": TextKind(datetime.datetime, format_time, time_parser(datetime.datetime)),
    "date": TextKind(datetime.date, datetime.date.isoformat, datetime.date.fromisoformat),
    "time": TextKind(datetime.time, format_time, time_parser(datetime.time)),
    "duration": TextKind(
        datetime.timedelta,
        lambda duration: DURATION.dump_python(duration, mode="json"),
        parse_duration,
    ),
    "uuid": TextKind(uuid.UUID, str, uuid.UUID),
}


class Text(Codec):
    """A value of one of the TEXT_KINDS, which is a string in JSON."""

    json_classes = (str,)

    def __init__(self, kind: str) -> None:
        self._cls, self._format, self._parse = TEXT_KINDS[kind]
        self.name = self._cls.__name__
        self.type = [{"kind": kind}]
        self.classes = (self._cls,)

    def encode(self, value: typing.Any, scope: Scope) -> Json:
        if type(value) is self._cls:
            return self._format(value)
        if type(value) is int and self._cls is decimal.Decimal:  # such as the sum of no prices
            return str(value)
        raise wrong_class(value, self.name)

    def decode(self, json: Json, scope: Scope) -> typing.Any:
        if type(json) is str:
            try:
                return self._parse(json)
            except ValueError, ArithmeticError:
                pass
        raise wrong_class(json, f"a {self.name} in a string")

    def describe_plan(self) -> tuple[typing.Any, ...]:
        if self._cls is uuid.UUID:
            return lib.PLAN_UUID, uuid.UUID, uuid.SafeUUID.unknown
        return super().describe_plan()


class Choice(Codec):
    """An enum or a Literal. `members` has the name, if any, the JSON and the value of each."""

    def __init__(self, name: str, members: list[tuple[str | None, Json, object]]) -> None:
        self.name = name
        described = [{"name": member, "value": json} for member, json, _ in members]
        self.type = [{"kind": "enum", "members": described}]
        # With the class in the key, because 1 == True.
        self._json = {(type(value), value): json for _, json, value in members}
        self._values = {(type(json), json): value for _, json, value in members}
        self.classes = tuple({cls for cls, _ in self._json})
        self.json_classes = tuple({cls for cls, _ in self._values})

    def encode(self, value: typing.Any, scope: Scope) -> Json:
        if not self.holds(value):
            raise wrong_class(value, self.name)
        return self._json[type(value), value]

    def decode(self, json: Json, scope: Scope) -> typing.Any:
        if self.match(json) != EXACT:
            raise Mismatch(f"is {show(json)}, which is not a value of {self.name} in this release")
        return self._values[type(json), json]

    def holds(self, value: object) -> bool:
        return type(value) in self.classes and (type(value), value) in self._json

    def match(self, json: Json) -> int:
        if type(json) not in self.json_classes:
            return NO_MATCH
        return EXACT if (type(json), json) in self._values else SAME_CLASS

    def describe_plan(self) -> tuple[typing.Any, ...]:
        if len(self.classes) != 1 or self.json_classes != (str,):
            return super().describe_plan()
        values = {json: value for (_, json), value in self._values.items()}
        strings = {value: json for (_, value), json in self._json.items()}
        return lib.PLAN_CHOICE, self.classes[0], values, strings


class Flags(Codec):
    json_classes = (int,)

    def __init__(self, cls: type[enum.Flag]) -> None:
        bits = [(name, flag.value) for name, flag in cls.__members__.items()]
        members = [{"name": name, "value": bit} for name, bit in bits if bin(bit).count("1") == 1]
        self.name = cls.__name__
        self.type = [{"kind": "flags", "members": members}]
        self.classes = (cls,)
        # An IntFlag keeps every value that it has seen in a dict, and wider integers can collide.
        self._bits_max = max([64, *(bit.bit_length() for _, bit in bits)])

    def encode(self, value: typing.Any, scope: Scope) -> Json:
        if not self.holds(value):
            raise wrong_class(value, self.name)
        return value.value

    def decode(self, json: Json, scope: Scope) -> typing.Any:
        fits = type(json) is int and not (scope.is_untrusted and json.bit_length() > self._bits_max)
        try:
            if fits and (flags := self.classes[0](json)).value == json:
                return flags
        except ValueError:
            pass
        raise Mismatch(f"is {show(json)}, which is not a value of {self.name} in this release")


class Custom(Codec):
    """A type that only pydantic can convert, such as a Path. Each value is read back as a check."""

    json_classes = (str,)

    def __init__(self, name: str, cls: object, adapter: pydantic.TypeAdapter[typing.Any]) -> None:
        self.name = name
        self.type = [{"kind": "custom", "name": name}]
        self.classes = (cls,) if isinstance(cls, type) else ()
        self._adapter = adapter

    def encode(self, value: typing.Any, scope: Scope) -> Json:
        try:
            text = self._adapter.dump_json(value, round_trip=True, warnings="error")
            copy = self._adapter.validate_json(text)
        except ValueError:
            raise wrong_class(value, self.name) from None
        if copy != value or (type(value) is complex and repr(copy) != repr(value)):  # as in -0.0
            raise Mismatch(f"is {show(value)}, which would be read back as {show(copy)}")
        return from_json(text)

    def decode(self, json: Json, scope: Scope) -> typing.Any:
        try:
            return self._adapter.validate_json(to_json(json))
        except pydantic.ValidationError as error:
            raise invalid(error) from None

    def holds(self, value: object) -> bool:
        return isinstance(value, self.classes)


class AnyJson(Codec):
    """Any, object or JsonValue: only what JSON itself can represent."""

    name = "JSON"

    def __init__(self) -> None:
        self.type = [{"kind": "any"}]

    def encode(self, value: typing.Any, scope: Scope) -> Json:
        cls = type(value)
        if cls in Plain.KINDS or (cls is float and math.isfinite(value)):
            return value
        if cls is list:
            return convert_items(self.encode, value, scope)
        if cls is not dict or not all(type(key) is str for key in value):
            raise Mismatch(f"is {show(value)}, which is not plain JSON. Declare its exact type")
        return dict(zip(value, convert_items(self.encode, value.values(), scope, value)))

    decode = encode  # type: ignore[assignment]


# ---- containers ----


def convert_items(
    convert: typing.Callable[[typing.Any, Scope], typing.Any],
    items: typing.Iterable[typing.Any],
    scope: Scope,
    keys: typing.Iterable[object] = (),
) -> list[typing.Any]:
    """`keys` name the items in an error. By default their positions do."""
    converted: list[typing.Any] = []
    try:
        for item in items:
            converted.append(convert(item, scope))
    except Mismatch as mismatch:
        position = len(converted)
        raise mismatch.at(f"[{show(list(keys)[position]) if keys else position}]")
    return converted


def check_hashes(items: list[typing.Any], scope: Scope, is_dict: bool) -> None:
    """Python does not randomise the hashes of numbers. So a caller can choose items that collide,
    and a set or a dict of those takes quadratic time to build. Different hashes collide too, in a
    way that depends on the interpreter. So this builds a trial set or dict, and measures it."""
    is_small = len(items) <= UNMEASURED_ITEMS_MAX
    began = 0 if is_small else thread_time()
    try:
        hash(tuple(items))
    except TypeError as error:  # as for Decimal("sNaN")
        raise Mismatch(f"has an item without a hash: {error}") from None
    if is_small:
        return
    hashed = thread_time()
    expected_end = hashed + INSERTION_COST_IN_HASHES * (hashed - began)
    trial: typing.Any = {} if is_dict else set()
    for start in range(0, len(items), HASH_CHUNK_ITEMS):
        chunk = items[start : start + HASH_CHUNK_ITEMS]
        trial.update(zip(chunk, chunk) if is_dict else chunk)
        if scope.collision_seconds + thread_time() - expected_end > COLLISION_SECONDS_MAX:
            raise Mismatch("has too many items whose hashes collide. Use a list")
    scope.collision_seconds += max(0, thread_time() - expected_end)


class Collection(Codec):
    """A list, a deque, a set, a frozenset, or a tuple of any length."""

    json_classes = (list,)

    def __init__(self, classes: tuple[typing.Any, ...], item: Codec) -> None:
        self.classes = classes  # the first is the class of decoded values
        self.name = f"{classes[0].__name__}[{item.name}]"
        self._is_set = classes[0] in (set, frozenset)
        self.type = [{"kind": "set" if self._is_set else "list", "item": item.type}]
        self._item = item

    def encode(self, value: typing.Any, scope: Scope) -> Json:
        if type(value) not in self.classes:
            raise wrong_class(value, self.name)
        if type(value) is collections.deque and value.maxlen is not None:
            raise Mismatch("has a maxlen, which would be lost. Remove the old items yourself")
        is_plain = self._item.plain.issuperset(map(type, value))
        items = list(value) if is_plain else convert_items(self._item.encode, value, scope)
        if self._is_set:  # so that equal sets give equal bytes
            items.sort(key=lambda item: (0, item) if type(item) is int else (1, to_text(item)))
        return items

    def decode(self, json: Json, scope: Scope) -> typing.Any:
        if type(json) is not list:
            raise wrong_class(json, self.name)
        is_plain = self._item.plain.issuperset(map(type, json))
        items = json if is_plain else convert_items(self._item.decode, json, scope)
        if self._is_set and scope.is_untrusted:
            check_hashes(items, scope, is_dict=False)
        return items if self.classes[0] is list else self.classes[0](items)

    def describe_plan(self) -> tuple[typing.Any, ...]:
        if self.classes[0] is list:
            return lib.PLAN_LIST, self._item.plan
        return super().describe_plan()


class Tuple(Codec):
    """A tuple of fixed length. Outside of stored values, also a NamedTuple."""

    json_classes = (list,)

    def __init__(self, cls: typing.Any, items: list[Codec]) -> None:
        self.items = items
        self.classes = (cls, tuple)
        self.name = f"{cls.__name__}[{', '.join(item.name for item in items)}]"
        self.type = [{"kind": "tuple", "items": [item.type for item in items]}]
        self._make = getattr(cls, "_make", tuple)
        if cls is not tuple:
            self.type[0]["name"] = " ".join(cls._fields)

    def encode(self, value: typing.Any, scope: Scope) -> Json:
        if type(value) not in self.classes or len(value) != len(self.items):
            raise wrong_class(value, self.name)
        pairs = zip(self.items, value)
        return convert_items(lambda pair, scope: pair[0].encode(pair[1], scope), pairs, scope)

    def decode(self, json: Json, scope: Scope) -> typing.Any:
        if type(json) is not list or len(json) != len(self.items):
            raise wrong_class(json, self.name)
        pairs = zip(self.items, json)
        items = convert_items(lambda pair, scope: pair[0].decode(pair[1], scope), pairs, scope)
        return self._make(items)


class Mapping(Codec):
    """A dict or one of its relatives. A key that is not a string becomes its JSON text."""

    json_classes = (dict,)

    def __init__(
        self, classes: tuple[typing.Any, ...], key: Codec, item: Codec, factory: object = None
    ) -> None:
        self.classes = classes  # the first is the class of decoded values
        self.name = f"{classes[0].__name__}[{key.name}, {item.name}]"
        self.type = [{"kind": "map", "key": key.type, "item": item.type}]
        self._key = key
        self._item = item
        self._factory = factory  # of a defaultdict

    def encode(self, value: typing.Any, scope: Scope) -> Json:
        if type(value) not in self.classes:
            raise wrong_class(value, self.name)
        if self._factory and value.default_factory is not self._factory:
            raise Mismatch(f"must have the default_factory {self._factory!r}, but it has another")
        if self._is_plain(value):
            return dict(value)
        keys = convert_items(self._encode_key, value, scope, value)
        json = dict(zip(keys, convert_items(self._item.encode, value.values(), scope, value)))
        if len(json) != len(value):  # such as two NaNs
            raise Mismatch("has two keys that convert to the same key")
        return json

    def decode(self, json: Json, scope: Scope) -> typing.Any:
        if type(json) is not dict:
            raise wrong_class(json, self.name)
        items = json
        if not self._is_plain(json):
            keys = convert_items(self._decode_key, json, scope, json)
            if scope.is_untrusted:
                check_hashes(keys, scope, is_dict=True)
            items = dict(zip(keys, convert_items(self._item.decode, json.values(), scope, json)))
        if len(items) != len(json):
            raise Mismatch("has two keys that convert to the same key")
        if self._factory:
            return self.classes[0](self._factory, items)
        return items if self.classes[0] is dict else self.classes[0](items)

    def describe_plan(self) -> tuple[typing.Any, ...]:
        if self.classes[0] is dict and type(self._key) is Plain and self._key.cls is str:
            return lib.PLAN_DICT, self._item.plan
        return super().describe_plan()

    def _is_plain(self, items: dict[object, object]) -> bool:
        keys = self._key.plain
        has_text_keys = str in keys and keys.issuperset(map(type, items))
        return has_text_keys and self._item.plain.issuperset(map(type, items.values()))

    def _encode_key(self, key: object, scope: Scope) -> str:
        try:
            json = self._key.encode(key, scope)
        except Mismatch as mismatch:
            mismatch.problem = f"has a key that {mismatch.problem}"
            raise
        return json if type(json) is str else to_json(json).decode()

    def _decode_key(self, text: str, scope: Scope) -> object:
        if str in self._key.json_classes or text in NON_FINITE:
            return self._key.decode(text, scope)
        try:
            json = from_json(text)
        except ValueError:
            json = text
        return self._key.decode(json, scope)


# ---- unions and other wrappers ----


class Wrapper(Codec):
    """Leaves the choice among the members of a union to `inner`."""

    inner: Codec

    def encode(self, value: typing.Any, scope: Scope) -> Json:
        return self.inner.encode(value, scope)

    def decode(self, json: Json, scope: Scope) -> typing.Any:
        return self.inner.decode(json, scope)

    def holds(self, value: object) -> bool:
        return self.inner.holds(value)

    def match(self, json: Json) -> int:
        return self.inner.match(json)

    def core(self) -> Codec:
        return self.inner.core()


class Recursion(Wrapper):
    """A type inside of itself. `inner` is set when that type is complete."""

    def __init__(self, name: str, levels_up: int) -> None:
        self.name = name
        self.type = [{"kind": "recursion", "name": str(levels_up)}]


class Nullable(Wrapper):
    def __init__(self, inner: Codec) -> None:
        self.inner = inner
        self.name = f"{inner.name} | None"
        self.type = [*inner.type, {"kind": "null"}]

    def encode(self, value: typing.Any, scope: Scope) -> Json:
        json = None if value is None else self.inner.encode(value, scope)
        if json is None and value is not None:
            raise Mismatch(f"is {show(value)}, which would be read back as None")
        return json

    def decode(self, json: Json, scope: Scope) -> typing.Any:
        return None if json is None else self.inner.decode(json, scope)

    def holds(self, value: object) -> bool:
        return value is None or self.inner.holds(value)

    def match(self, json: Json) -> int:
        return EXACT if json is None else self.inner.match(json)

    def describe_plan(self) -> tuple[typing.Any, ...]:
        return lib.PLAN_NULLABLE, self.inner.plan


class Union(Codec):
    def __init__(self, members: list[Codec]) -> None:
        self.members = members
        self.name = " | ".join(member.name for member in members)
        branches = [branch for member in members for branch in member.type]
        self.type = [branch for branch in branches if branch["kind"] != "enum"]
        if values := [m for b in branches if b["kind"] == "enum" for m in b["members"]]:
            self.type.append({"kind": "enum", "members": values})

    def encode(self, value: typing.Any, scope: Scope) -> Json:
        # Only one member may look inside of the value. Otherwise a union that contains itself would
        # take exponential time.
        holder = next((member for member in self.members if member.holds(value)), None)
        if not holder and type(value) is dict and self.match(value):
            holder = self._reader(value)  # for its error
        if holder:
            json = holder.encode(value, scope)
            if (reader := self._reader(json)) is not holder:
                raise Mismatch(f"is {show(value)}, which would be read back as {reader.name}")
            return json
        for member in self.members:  # a float accepts an int, for example
            with contextlib.suppress(Mismatch):
                return member.encode(value, scope)
        raise wrong_class(value, self.name)

    def decode(self, json: Json, scope: Scope) -> typing.Any:
        if not self.match(json):
            raise wrong_class(json, self.name)
        return self._reader(json).decode(json, scope)

    def holds(self, value: object) -> bool:
        return any(member.holds(value) for member in self.members)

    def match(self, json: Json) -> int:
        return max(member.match(json) for member in self.members)

    def _reader(self, json: Json) -> Codec:
        return max(self.members, key=lambda member: member.match(json))


def invalid(error: pydantic.ValidationError) -> Violation:
    first = error.errors()[0]
    path = "".join(f".{part}" for part in first["loc"])
    return Violation(f"is not valid: {first['msg']}, but it is {show(first['input'])}", path)


class Checked(Wrapper):
    """A type with constraints or validators, which `adapter` applies. An argument is validated when
    it arrives. A stored value is checked when it is written, and never when it is read."""

    def __init__(
        self, inner: Codec, adapter: pydantic.TypeAdapter[typing.Any], is_argument: bool
    ) -> None:
        self.inner = inner
        self.name, self.type, self.json_classes = inner.name, inner.type, inner.json_classes
        self._adapter = adapter
        self._is_argument = is_argument

    def encode(self, value: typing.Any, scope: Scope) -> Json:
        json = self.inner.encode(value, scope)
        if not self._is_argument:
            self._check(value, scope)
        return json

    def decode(self, json: Json, scope: Scope) -> typing.Any:
        value = self.inner.decode(json, scope)
        return self._validate(value, scope) if self._is_argument else value

    def describe_plan(self) -> tuple[typing.Any, ...]:
        hooks = (None, self._validate) if self._is_argument else (self._check, None)
        return lib.PLAN_CHECKED, self.inner.plan, *hooks

    def _check(self, value: object, scope: Scope) -> None:
        if scope.checks_constraints:
            self._validate(value, scope)

    def _validate(self, value: object, _scope: Scope) -> typing.Any:
        try:
            return self._adapter.validator.validate_python(value)
        except pydantic.ValidationError as error:
            raise invalid(error) from None
