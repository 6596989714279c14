# SPDX-License-Identifier: MIT
"""Python's types as JSON Schema, and the refusal of those that JSON would change.

pydantic has a generator of its own. But what that writes changes with its releases, and an upgrade
of pydantic must not look like a change of the class."""

from __future__ import annotations

import collections
import collections.abc
import dataclasses
import datetime
import decimal
import enum
import itertools
import math
import types
import typing
import uuid

import pydantic
import pydantic_core
import typing_extensions
from pydantic.fields import FieldInfo

from .methods import blank_context
from .schema import KINDS, Json, Schema, Type

Annotation = typing.Any

CONFIG = pydantic.ConfigDict(
    ser_json_inf_nan="strings", ser_json_bytes="base64", val_json_bytes="base64"
)
FORMATS = {
    bytes: "base64url",
    decimal.Decimal: "decimal",
    datetime.datetime: "date-time",
    datetime.date: "date",
    datetime.time: "time",
    datetime.timedelta: "duration",
    uuid.UUID: "uuid",
}
PLAIN = (str, int, bool, type(None))  # most values; they need no more than a look at their class
LISTS = (list, collections.deque)
SETS = (set, frozenset)
DICTS = (dict, collections.OrderedDict, collections.defaultdict, collections.Counter)
UNIONS = (typing.Union, getattr(types, "UnionType", typing.Union))
WRAPPERS = (
    typing.Final,
    typing_extensions.Required,
    typing_extensions.NotRequired,
    typing_extensions.ReadOnly,
)
NUMBER_BOUNDS = {
    "ge": "minimum",
    "le": "maximum",
    "gt": "exclusiveMinimum",
    "lt": "exclusiveMaximum",
    "multiple_of": "multipleOf",
}
LENGTH_BOUNDS = {"min_length": "minLength", "max_length": "maxLength"}
CONSTRAINTS = (*NUMBER_BOUNDS, *LENGTH_BOUNDS, "pattern", "max_digits", "decimal_places")
UNSTEADY = ("FutureDate", "FutureDatetime", "PastDate", "PastDatetime", "PathType", "ImportString")
INFINITIES = (math.inf, -math.inf)
CLOCKS = ("date.today", "datetime.today", "datetime.now", "datetime.utcnow")
SERIALIZERS = (pydantic.PlainSerializer, pydantic.WrapSerializer)
SECRETS = (pydantic.Secret, pydantic.SecretStr, pydantic.SecretBytes)


class Codec:
    """A value of one type to JSON and back. The tuple around it carries CONFIG into a dataclass."""

    def __init__(self, annotation: Annotation) -> None:
        wrapped: Annotation = tuple[annotation]
        adapter: pydantic.TypeAdapter[typing.Any] = pydantic.TypeAdapter(wrapped, config=CONFIG)
        adapter.rebuild()  # raises for a name that is not defined
        self._plain = annotation if annotation in PLAIN else None
        self._serialize = adapter.serializer.to_json
        self._validate = adapter.validator.validate_json

    def encode(self, value: object, warnings: typing.Literal["error", "none"] = "error") -> bytes:
        """Raises ValueError for a value of another type, unless `warnings` is "none"."""
        if type(value) is self._plain:
            return pydantic_core.to_json(value)
        return self._serialize((value,), by_alias=False, round_trip=True, warnings=warnings)[1:-1]

    def encode_set_fields(self, value: object) -> bytes:
        """Without the fields of models that have not been set."""
        return self._serialize((value,), by_alias=False, round_trip=True, exclude_unset=True)[1:-1]

    def decode(self, text: bytes) -> typing.Any:
        """Raises pydantic.ValidationError."""
        return self._validate(b"[%b]" % text, by_name=True, by_alias=False)[0]


class Field(typing.NamedTuple):
    """Of a record, or a parameter of a method."""

    annotation: Annotation
    default: typing.Callable[[], object] | None = None
    is_required: bool = True


class Record(typing.NamedTuple):
    """A class that is an object in JSON."""

    cls: type
    fields: dict[str, Field]
    type: Type
    is_typed_dict: bool


def with_default(annotation: Annotation, default: object) -> Field:
    return Field(annotation, lambda: default, False)


def origin_of(annotation: Annotation) -> Annotation:
    """list for list[int]. mypy would take the result for a ParamSpec."""
    return typing.get_origin(annotation)


def is_subclass(annotation: Annotation, base: type | tuple[type, ...]) -> bool:
    is_class = isinstance(annotation, type) and not typing.get_args(annotation)
    return is_class and issubclass(annotation, base)


def type_hints(owner: typing.Any, cls: type) -> dict[str, Annotation]:
    try:
        names = {name: value for name, value in vars(cls).items() if isinstance(value, type)}
        return typing.get_type_hints(owner, None, {cls.__name__: cls, **names}, True)
    except NameError as error:
        raise TypeError(
            f"{owner.__qualname__}: {error}; define its types at the top level of their module"
        ) from None


def fields_of(cls: typing.Any) -> dict[str, Field]:
    """Of a dataclass, a BaseModel, a NamedTuple or a TypedDict."""
    if is_subclass(cls, pydantic.BaseModel):
        cls.model_rebuild()
        return {name: field_of(info) for name, info in cls.model_fields.items()}
    hints = type_hints(cls, cls)
    if typing_extensions.is_typeddict(cls):
        return {name: Field(hints[name], None, name in cls.__required_keys__) for name in hints}
    if not dataclasses.is_dataclass(cls):
        given = {name: with_default(hints[name], v) for name, v in cls._field_defaults.items()}
        return {name: given.get(name) or Field(hints[name]) for name in cls._fields}
    fields = {}
    for field in dataclasses.fields(cls):
        annotation = hints[field.name]
        if isinstance(field.default, FieldInfo):
            info = FieldInfo.from_annotated_attribute(annotation, field.default)
            fields[field.name] = field_of(info)
        elif field.default_factory is not dataclasses.MISSING:
            fields[field.name] = Field(annotation, field.default_factory, False)
        elif field.default is not dataclasses.MISSING:
            fields[field.name] = with_default(annotation, field.default)
        else:
            fields[field.name] = Field(annotation)
    return fields


def field_of(info: FieldInfo) -> Field:
    annotation = info.rebuild_annotation()
    if info.exclude:
        annotation = typing.Annotated[annotation, pydantic.Field(exclude=True)]
    if info.is_required() or info.default_factory_takes_validated_data:
        return Field(annotation, None, info.is_required())
    factory: typing.Any = info.default_factory or info.get_default
    return Field(annotation, factory, False)


def is_alias(annotation: Annotation) -> bool:
    return type(annotation).__name__ == "TypeAliasType"


def is_record(cls: Annotation) -> bool:
    is_named_tuple = is_subclass(cls, tuple) and hasattr(cls, "_fields")
    is_model = dataclasses.is_dataclass(cls) or is_subclass(cls, pydantic.BaseModel)
    return is_named_tuple or is_model or typing_extensions.is_typeddict(cls)


class Place(typing.NamedTuple):
    """Where in a class a type stands."""

    path: str  # for errors: "Shop.orders[]"
    is_state: bool  # it has to come back from a snapshot as it was
    has_base64: bool = True  # a BaseModel keeps its own configuration

    def at(self, step: str) -> Place:
        return self._replace(path=self.path + step)

    def refuse(self, why: str) -> TypeError:
        return TypeError(f"{self.path}: {why}")


class Describer:
    """Describe the state first: a class is checked only where it is first met."""

    def __init__(self) -> None:
        self.defs: dict[str, Type] = {}
        self.classes: dict[str, type] = {}  # by their "format", beside FORMATS
        self.records: dict[int, Record] = {}  # by the id() of their type
        self._names: dict[object, str] = {}
        self._unions: list[tuple[Type, Place]] = []
        empty: dict[str, Json] = {"fields": {}, "commands": {}, "queries": {}}
        self._schema = Schema({"version": 1, "$defs": self.defs, **empty})
        self._defaults: list[tuple[Type, Field, Place]] = []

    def finish(self) -> None:
        """What needs all types complete, since they may contain each other."""
        for union, place in self._unions:
            for one, other in itertools.combinations(self._schema.branches(union), 2):
                if look_alike(one, other):
                    raise place.refuse(
                        "two members of this union look alike in JSON, so one could come back as "
                        'the other. Use classes with a field such as `kind: Literal["a"]`'
                    )
        for type_, field, place in self._defaults:
            type_["default"] = self._default(type_, field, place)

    def record(self, fields: dict[str, Field], place: Place) -> Type:
        properties = {}
        for name, field in fields.items():
            type_ = properties[name] = dict(self.type(field.annotation, place.at(f".{name}")))
            if field.default:
                self._defaults.append((type_, field, place.at(f".{name}")))
        required = [name for name, field in fields.items() if field.is_required]
        return {"type": "object", "properties": properties, "required": required}

    def _default(self, type_: Type, field: Field, place: Place) -> Json:
        assert field.default
        codec, values = Codec(field.annotation), []
        for _ in range(2):
            with blank_context():
                value = field.default()
                try:  # a parameter for a list may have () as its default
                    text = codec.encode(codec.decode(codec.encode(value, "none")))
                except ValueError:
                    raise place.refuse(f"the default {value!r} is not of this type") from None
            values.append(self._schema.project(pydantic_core.from_json(text), type_))
        if values[0] != values[1] or getattr(field.default, "__qualname__", "") in CLOCKS:
            raise place.refuse(
                "the default is another one each time, and so at each replica. "
                "Use zmqnet.context(), as in default_factory=lambda: zmqnet.context().uuid()"
            )
        return values[0]

    def type(self, annotation: Annotation, place: Place) -> Type:
        """Raises TypeError with the place and the remedy."""
        origin, args = origin_of(annotation), typing.get_args(annotation)
        if annotation is None or annotation in (type(None), bool, int, float, str):
            return {"type": KINDS[annotation or type(None)]}
        if annotation is pydantic.JsonValue:
            return {}
        if annotation in (typing.Any, object):
            if place.is_state:
                raise place.refuse(
                    "a snapshot cannot restore a value of any type. Name its type, as in "
                    "list[int], or use pydantic.JsonValue"
                )
            return {}
        if origin is typing.Annotated:
            return self._annotated(args[0], args[1:], place)
        if origin in WRAPPERS:
            return self.type(args[0], place)
        if origin in UNIONS:
            union = {"anyOf": [self.type(member, place) for member in args]}
            self._unions.append((union, place))
            return union
        if origin in (typing.Literal, typing_extensions.Literal):
            if any(isinstance(arg, enum.Enum) and not isinstance(arg, (str, int)) for arg in args):
                raise place.refuse("pydantic cannot read this: give the enum the base str or int")
            return enumeration(args, place)
        if is_subclass(annotation, enum.Enum) and not is_subclass(annotation, enum.Flag):
            return enumeration(list(annotation), place)
        if hasattr(annotation, "__supertype__"):  # a NewType
            return self.type(annotation.__supertype__, place)
        if is_record(annotation) or is_alias(annotation):
            return self._reference(annotation, place)
        if isinstance(origin or annotation, type):
            return self._class(origin or annotation, args, place)
        raise place.refuse(f"{annotation!r} is not a type that a service can keep or send")

    def _annotated(self, inner: Annotation, metadata: typing.Iterable[Json], place: Place) -> Type:
        notes = []
        for note in metadata:
            if isinstance(note, FieldInfo) and note.exclude:
                raise place.refuse("a field with exclude=True would be lost")
            notes += note.metadata if isinstance(note, FieldInfo) else [note]
        for note in notes:
            check_steady(note if isinstance(note, type) else type(note), place)
        if any(isinstance(note, SERIALIZERS) for note in notes):
            return {}  # its JSON may be anything
        type_ = dict(self.type(inner, place))
        if "anyOf" in type_:
            return {"anyOf": [bounded(member, notes) for member in type_["anyOf"]]}
        return bounded(type_, notes)

    def _class(self, cls: typing.Any, args: tuple[Annotation, ...], place: Place) -> Type:
        check_steady(cls, place)
        if cls is bytes and not place.has_base64:
            raise place.refuse(
                "a BaseModel writes bytes as text. Give it model_config = ConfigDict("
                'ser_json_bytes="base64", val_json_bytes="base64"), or make it a dataclass'
            )
        if cls in FORMATS:
            return {"type": "string", "format": FORMATS[cls]}
        if cls is tuple and args and args[-1] is not ...:
            items = [self.type(arg, place.at(f"[{i}]")) for i, arg in enumerate(args) if arg != ()]
            return {"type": "array", "prefixItems": items}
        if not place.is_state:
            cls = {collections.abc.Sequence: list, collections.abc.Mapping: dict}.get(cls, cls)
        if cls in (*LISTS, *SETS, tuple):
            item = self.type(args[0] if args else typing.Any, place.at("[]"))
            return {
                "type": "array",
                "items": item,
                **({"uniqueItems": True} if cls in SETS else {}),
            }
        if cls in DICTS:
            key, value = (*args, int)[:2] if args else (str, typing.Any)  # a Counter has only a key
            return self._dict(key, value, place)
        if cls.__module__ == "collections.abc":
            raise place.refuse(f"a {cls.__name__} has no certain form: use a list, dict or set")
        if issubclass(cls, SECRETS):
            raise place.refuse(f"pydantic writes a {cls.__name__} as asterisks: use str or bytes")
        if args:
            raise place.refuse(f"the generic {cls.__name__} is not supported: use a plain class")
        try:
            Codec(cls)
        except pydantic.PydanticUserError:
            raise place.refuse(f"pydantic cannot write {cls.__name__}: add @dataclass") from None
        self.classes[cls.__name__] = cls
        if issubclass(cls, enum.Flag):
            return {"format": cls.__name__, "$comment": str(sorted(flag.value for flag in cls))}
        return {"format": cls.__name__}  # a Path, an address: pydantic knows it

    def _dict(self, key: Annotation, value: Annotation, place: Place) -> Type:
        while is_alias(key):
            key = key.__value__
        names = self.type(key, place)
        is_text = names.get("type") == "string"
        is_number = names.get("type") in ("integer", "number", "boolean")
        # pydantic finds the member of an IntEnum for "1", but not that of a Literal.
        is_parsed = is_number and ("enum" not in names or is_subclass(key, int))
        if not (is_text or is_parsed or set(names) == {"format"}):
            raise place.refuse(
                f"the keys of JSON are strings, from which {key} does not come back. "
                "Use str, int, a UUID, an IntEnum or an enum of strings, or nest two dicts"
            )
        type_ = {"type": "object", "additionalProperties": self.type(value, place.at("[]"))}
        if is_number and "enum" in names:
            names = {"type": "string", "enum": [str(number) for number in names["enum"]]}
        elif is_number:
            bounds = " ".join(f"{name}={names[name]}" for name in sorted(names) if name != "type")
            names = {"format": names["type"], **({"$comment": bounds} if bounds else {})}
        return type_ if key is str else {**type_, "propertyNames": names}

    def _reference(self, cls: typing.Any, place: Place) -> Type:
        if cls not in self._names:
            names = (f"{cls.__name__}{number or ''}" for number in itertools.count())
            name = self._names[cls] = next(name for name in names if name not in self.defs)
            self.defs[name] = {}
            self.defs[name] = self._definition(cls, place._replace(path=cls.__name__))
        return {"$ref": f"#/$defs/{self._names[cls]}"}

    def _definition(self, cls: typing.Any, place: Place) -> Type:
        if not is_record(cls):
            return {"anyOf": [self.type(cls.__value__, place)]}
        config = getattr(cls, "model_config", getattr(cls, "__pydantic_config__", None))
        if config is not None:
            encodings = {config.get("ser_json_bytes"), config.get("val_json_bytes")}
            place = place._replace(has_base64=encodings in ({"base64"}, {"hex"}))
            if config.get("extra") == "allow":
                raise place.refuse('extra="allow" gives it fields without a type: use a dict')
        if dataclasses.is_dataclass(cls):
            check_dataclass(cls, place)
        fields = fields_of(cls)
        if decorators := getattr(cls, "__pydantic_decorators__", None):
            if decorators.model_serializers:
                return {}  # its JSON may be anything
            for decorator in decorators.field_serializers.values():
                for name in fields if "*" in decorator.info.fields else decorator.info.fields:
                    fields[name] = Field(pydantic.JsonValue, None, fields[name].is_required)
        record = self.record(fields, place)
        if is_subclass(cls, pydantic.RootModel):
            return {"anyOf": [record["properties"]["root"]]}
        if is_subclass(cls, tuple):
            items = list(record["properties"].values())
            return {"type": "array", "prefixItems": items, "title": " ".join(fields)}
        self.records[id(record)] = Record(cls, fields, record, typing_extensions.is_typeddict(cls))
        return record


def check_steady(cls: type, place: Place) -> None:
    if cls.__module__ == "pydantic.types" and cls.__name__ in UNSTEADY:
        raise place.refuse(
            "whether a value of this type is valid depends on the clock or the machine. "
            "Use the plain type, and check it in the command, with zmqnet.context().time"
        )


def check_dataclass(cls: typing.Any, place: Place) -> None:
    for name, hint in type_hints(cls, cls).items():
        if isinstance(hint, dataclasses.InitVar):
            raise place.at(f".{name}").refuse("JSON does not keep an InitVar: make it a field")
    for field in dataclasses.fields(cls):
        if not field.init and not hasattr(cls, "__post_init__"):
            raise place.at(f".{field.name}").refuse(
                "pydantic does not read a field with init=False"
            )


def enumeration(members: typing.Iterable[object], place: Place) -> Type:
    values = [member.value if isinstance(member, enum.Enum) else member for member in members]
    if not all(value is None or type(value) in (bool, int, float, str) for value in values):
        raise place.refuse("the values of an enum or a Literal have to be strings or numbers")
    kinds = {KINDS[type(value)] for value in values}
    return {"type": kinds.pop(), "enum": values} if len(kinds) == 1 else {"enum": values}


def bounded(type_: Type, notes: list[object]) -> Type:
    """With the constraints of Field() and annotated_types. Those that JSON Schema has no word for
    become a comment, so that a change of them is noticed."""
    keywords: dict[str, str] = {}
    if type_.get("type") in ("integer", "number"):
        keywords = NUMBER_BOUNDS
    elif type_.get("type") in ("string", "array", "object") and "format" not in type_:
        keywords = {**LENGTH_BOUNDS, "pattern": "pattern"}
    type_, others = dict(type_), type_.get("$comment", "").split()
    for note, name in itertools.product(notes, CONSTRAINTS):
        value = getattr(note, name, None)
        if value is None or type_.get("type") == "null":
            continue
        if name in keywords and type(value) in (int, float, str) and value not in INFINITIES:
            type_[keywords[name]] = value
        else:
            others.append(f"{name}={getattr(value, 'pattern', value)}")
    return {**type_, "$comment": " ".join(sorted(others))} if others else type_


def look_alike(one: Type, other: Type) -> bool:
    if "null" in (one.get("type"), other.get("type")):
        return False
    if "enum" in one and "enum" in other:
        return any(value in other["enum"] for value in one["enum"])
    if "type" not in one or "type" not in other:
        return True
    if one["type"] != other["type"]:
        return False
    if "properties" not in one or "properties" not in other:
        return True
    ours, theirs = one["properties"], other["properties"]
    for name in ours.keys() & theirs.keys():
        if "enum" in ours[name] and "enum" in theirs[name]:
            if not look_alike(ours[name], theirs[name]):
                return False
    return set(one["required"]) <= set(theirs) or set(other["required"]) <= set(ours)
