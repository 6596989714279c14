# SPDX-License-Identifier: MIT
"""Builds the codec for a type annotation, and refuses the types that JSON would change."""

import collections
import collections.abc
import dataclasses
import datetime
import enum
import inspect
import itertools
import types
import typing

import pydantic
from pydantic.fields import FieldInfo
from pydantic_core import from_json
from typing_extensions import is_typeddict  # which also knows the TypedDict of typing_extensions

from . import schema, values
from .methods import IfAbsent, StoredAs
from .records import ArgumentRecord, Field, Record
from .values import Codec, Mismatch, NoneType, Scope

Annotation = typing.Any

TEXT_KINDS = {kind.cls: name for name, kind in values.TEXT_KINDS.items()}
COLLECTIONS = (list, collections.deque, set, frozenset, tuple)
MAPPINGS = (dict, collections.OrderedDict, collections.defaultdict, collections.Counter)
UNIONS = (typing.Union, types.UnionType)
QUALIFIERS = (
    typing.Final,
    typing.Required,
    typing.NotRequired,
    typing.ReadOnly,
)
CONSTRAINTS = "gt ge lt le multiple_of min_length max_length pattern max_digits decimal_places"
CLOCKS = ("date.today", "datetime.today", "datetime.now", "datetime.utcnow")
SERIALIZERS = (pydantic.PlainSerializer, pydantic.WrapSerializer)
SECRETS = (pydantic.Secret, pydantic.SecretStr, pydantic.SecretBytes)
# These only tell pydantic how to parse, which the codecs have done already.
PARSER_HINTS = (pydantic.Strict, pydantic.Discriminator, pydantic.FailFast, pydantic.Tag)
OWN_NOTES = (IfAbsent, StoredAs)
# Classes of pydantic that stand for a plain type with a validator.
VALIDATED: dict[Annotation, type] = {
    pydantic.AwareDatetime: datetime.datetime,
    pydantic.NaiveDatetime: datetime.datetime,
    pydantic.PastDatetime: datetime.datetime,
    pydantic.FutureDatetime: datetime.datetime,
    pydantic.PastDate: datetime.date,
    pydantic.FutureDate: datetime.date,
    pydantic.EmailStr: str,
}


class Use(enum.Enum):
    STORED = enum.auto()
    KEY = enum.auto()  # of a table
    ARGUMENT = enum.auto()
    RESULT = enum.auto()


class Declared(typing.NamedTuple):
    """A field or a parameter, as the program declares it."""

    annotation: Annotation
    factory: typing.Callable[[], object] | None = None
    is_required: bool = True


def with_default(annotation: Annotation, default: object) -> Declared:
    return Declared(annotation, lambda: default, False)


def origin_of(annotation: Annotation) -> Annotation:
    """list for list[int]. mypy would take the result of get_origin() for a ParamSpec."""
    return typing.get_origin(annotation)


def is_subclass(annotation: Annotation, base: type | tuple[type, ...]) -> bool:
    is_class = isinstance(annotation, type) and not typing.get_args(annotation)
    return is_class and issubclass(annotation, base)


def is_named_tuple(cls: Annotation) -> bool:
    return is_subclass(cls, tuple) and hasattr(cls, "_fields")


def is_record(cls: Annotation) -> bool:
    if origin_of(cls):
        return False
    is_model = dataclasses.is_dataclass(cls) or is_subclass(cls, pydantic.BaseModel)
    return is_model or is_named_tuple(cls) or is_typeddict(cls)


def type_hints(owner: typing.Any, cls: type) -> dict[str, Annotation]:
    try:
        names = {name: value for name, value in vars(cls).items() if isinstance(value, type)}
        return typing.get_type_hints(owner, None, {cls.__name__: cls, **names}, True)
    except NameError as error:
        raise TypeError(
            f"{owner.__qualname__}: {error}. Define its types at the top level of their module"
        ) from None


def split_annotated(annotation: Annotation) -> tuple[Annotation, list[object]]:
    """The type inside of Annotated and of the QUALIFIERS, and the metadata."""
    notes: list[object] = []
    while origin_of(annotation) in (typing.Annotated, *QUALIFIERS):
        annotation, *metadata = typing.get_args(annotation)
        for note in metadata:
            notes += note.metadata if isinstance(note, FieldInfo) else [note]
    return annotation, notes


def annotated(inner: Annotation, notes: list[object]) -> Annotation:
    arguments = (inner, *notes)
    return typing.Annotated[arguments]


def stored_name(name: str, annotation: Annotation) -> str:
    notes = split_annotated(annotation)[1]
    return next((note.name for note in notes if isinstance(note, StoredAs)), name)


def if_absent(annotation: Annotation) -> IfAbsent | None:
    notes = split_annotated(annotation)[1]
    return next((note for note in notes if isinstance(note, IfAbsent)), None)


def fields_of(cls: typing.Any) -> dict[str, Declared]:
    """Of a dataclass, a BaseModel, a NamedTuple or a TypedDict."""
    if is_subclass(cls, pydantic.BaseModel):
        cls.model_rebuild()
        return {name: declared_by(info) for name, info in cls.model_fields.items()}
    hints = type_hints(cls, cls)
    if is_typeddict(cls):
        return {name: Declared(hints[name], None, is_required(cls, name, hints)) for name in hints}
    if is_named_tuple(cls):
        hints = {name: hints.get(name, typing.Any) for name in cls._fields}
        given = {name: with_default(hints[name], v) for name, v in cls._field_defaults.items()}
        return {name: given.get(name) or Declared(hints[name]) for name in hints}
    fields = {}
    for field in dataclasses.fields(cls):
        annotation = hints[field.name]
        if isinstance(field.default, FieldInfo):
            info = FieldInfo.from_annotated_attribute(annotation, field.default)
            fields[field.name] = declared_by(info)
        elif field.default_factory is not dataclasses.MISSING:
            fields[field.name] = Declared(annotation, field.default_factory, False)
        elif field.default is not dataclasses.MISSING:
            fields[field.name] = with_default(annotation, field.default)
        else:
            fields[field.name] = Declared(annotation, None, field.init)
    return fields


def is_required(typed_dict: typing.Any, name: str, hints: dict[str, Annotation]) -> bool:
    """`__required_keys__` does not see a qualifier in an annotation that is a string."""
    qualifier = origin_of(hints[name])
    if qualifier in (typing.Required, typing.NotRequired):
        return qualifier is typing.Required
    return name in typed_dict.__required_keys__


def declared_by(info: FieldInfo) -> Declared:
    annotation = info.rebuild_annotation()
    if info.is_required() or info.default_factory_takes_validated_data:
        return Declared(annotation, None, info.is_required())
    factory: typing.Any = info.default_factory or info.get_default
    return Declared(annotation, factory, False)


class Place(typing.NamedTuple):
    """Where a type stands in a class."""

    path: str  # for errors, as in "Shop.orders[]"
    # The enclosing types that may contain themselves, each with the Recursions that refer to it.
    ancestors: tuple[tuple[Annotation, list[values.Recursion]], ...] = ()
    model: typing.Any = None  # the class of pydantic that validates this value, if any

    def at(self, step: str) -> Place:
        return self._replace(path=self.path + step)

    def refuse(self, why: str) -> TypeError:
        return TypeError(f"{self.path}: {why}")


class Compiler:
    """Builds codecs for one use. Its methods raise TypeError with the place and the remedy."""

    def __init__(self, use: Use) -> None:
        self.use = use
        self.records: list[Record] = []
        self._defaults: list[tuple[Record, Field, Place]] = []

    def compile(self, annotation: Annotation, path: str) -> Codec:
        codec = self._codec(annotation, Place(path))
        self._encode_defaults()
        return codec

    def compile_parameters(self, title: str, parameters: dict[str, Declared]) -> Record:
        codec = self._record(title, dict, parameters, Place(title))
        self._encode_defaults()
        return codec

    def _codec(self, annotation: Annotation, place: Place) -> Codec:
        inner, notes = split_annotated(annotation)
        if inner is not annotation:
            return self._annotated(inner, notes, place)
        origin, args = origin_of(annotation), typing.get_args(annotation)
        if annotation is None or annotation in (*values.Plain.KINDS, float):
            return values.Float() if annotation is float else values.Plain(annotation or NoneType)
        if annotation in (typing.Any, object, pydantic.JsonValue):
            return values.AnyJson()
        if origin is typing.Literal:
            name = f"one of {', '.join(map(repr, args))}"
            return self._choice(name, [(getattr(arg, "name", None), arg) for arg in args], place)
        if hasattr(annotation, "__supertype__"):  # a NewType
            return self._codec(annotation.__supertype__, place)
        if is_record(annotation) or type(annotation).__name__ == "TypeAliasType":
            return self._recursive(annotation, place)
        if origin in UNIONS:
            # Otherwise n classes that contain this union would be compiled in n! orders.
            has_records = sum(map(is_record, args)) > 1
            return self._recursive(annotation, place) if has_records else self._union(args, place)
        if isinstance(origin or annotation, type):
            return self._class(origin or annotation, args, place)
        raise place.refuse(f"a service cannot store or send values of the type {annotation!r}")

    def _annotated(self, inner: Annotation, notes: list[typing.Any], place: Place) -> Codec:
        notes = [note for note in notes if not isinstance(note, (*OWN_NOTES, str, *PARSER_HINTS))]
        if any(isinstance(note, SERIALIZERS) for note in notes):
            return self._custom(inner, annotated(inner, notes), place)
        codec = self._codec(inner, place)
        if self.use is Use.STORED:
            bounds = {
                name: getattr(note, name)
                for note in notes
                for name in CONSTRAINTS.split()
                if getattr(note, name, None) is not None
            }
            notes = [pydantic.Field(**bounds)] if bounds else []
        elif self.use is not Use.ARGUMENT or place.model:
            notes = []
        if not notes:
            return codec
        # The items of a container have their own codecs, and must not be validated twice.
        is_scalar = isinstance(codec, (values.Plain, values.Float, values.Text, values.Custom))
        base = inner if is_scalar and inner not in VALIDATED else typing.Optional[typing.Any]
        adapter = pydantic.TypeAdapter(annotated(base, notes))
        return values.Checked(codec, adapter, self.use is Use.ARGUMENT)

    def _recursive(self, annotation: Annotation, place: Place) -> Codec:
        for levels_up, (ancestor, recursions) in enumerate(reversed(place.ancestors), 1):
            if ancestor == annotation:
                name = getattr(annotation, "__name__", "a union")
                recursions.append(values.Recursion(name, levels_up))
                return recursions[-1]
        recursions = []
        place = place._replace(ancestors=(*place.ancestors, (annotation, recursions)))
        if is_record(annotation):
            codec = self._record_class(annotation, place)
        elif origin_of(annotation) in UNIONS:
            codec = self._union(typing.get_args(annotation), place)
        else:
            holder = type("Alias", (), {"__annotations__": {"value": annotation.__value__}})
            holder.__module__, holder.__qualname__ = annotation.__module__, annotation.__name__
            codec = self._codec(type_hints(holder, holder)["value"], place)
        for recursion in recursions:
            recursion.inner = codec
        return codec

    def _union(self, annotations: tuple[Annotation, ...], place: Place) -> Codec:
        members = [self._codec(member, place) for member in annotations if member is not NoneType]
        if any(isinstance(member, values.AnyJson) for member in members):
            return values.AnyJson()
        codec = members[0] if len(members) == 1 else values.Union(members)
        for one, other in itertools.combinations(codec.type, 2):
            kinds = {one["kind"], other["kind"]}
            # The fields of a call can tell two records apart. Stored fields may change.
            is_checked_later = kinds == {"record"} and self.use is not Use.STORED
            is_literal = "enum" in kinds and not any(
                member["name"] for branch in (one, other) for member in branch.get("members", ())
            )
            if schema.look_alike(one, other) and not is_checked_later and not is_literal:
                raise place.refuse(
                    f"two members of {codec.name} look alike in JSON, so one could be read as the "
                    'other. Use classes that each have a field such as `kind: Literal["card"]`'
                )
        has_null = any(branch["kind"] == "null" for branch in codec.type)
        return values.Nullable(codec) if NoneType in annotations and not has_null else codec

    def _choice(self, name: str, members: list[tuple[str | None, object]], place: Place) -> Codec:
        keeps_values = getattr(place.model, "model_config", {}).get("use_enum_values")
        described = []
        for member_name, member in members:
            json = member.value if isinstance(member, enum.Enum) else member
            if type(json) not in (*values.Plain.KINDS, float):
                raise place.refuse(f"the value of {member!r} must be a string or a number")
            described.append((member_name, json, json if keeps_values else member))
        return values.Choice(name, described)

    def _class(self, cls: typing.Any, args: tuple[Annotation, ...], place: Place) -> Codec:
        if cls in TEXT_KINDS:
            return values.Text(TEXT_KINDS[cls])
        if cls in VALIDATED:
            codec = self._codec(VALIDATED[cls], place)
            is_validated_here = self.use is Use.ARGUMENT and not place.model
            return (
                values.Checked(codec, pydantic.TypeAdapter(cls), True)
                if is_validated_here
                else codec
            )
        if issubclass(cls, enum.Flag):
            return values.Flags(cls)
        if issubclass(cls, enum.Enum):
            return self._choice(cls.__name__, list(cls.__members__.items()), place)
        if cls is tuple and args and args[-1] is not ...:
            items = [self._codec(a, place.at(f"[{i}]")) for i, a in enumerate(args) if a != ()]
            return values.Tuple(tuple, items)

        is_stored = self.use is Use.STORED
        if cls in COLLECTIONS or (cls is collections.abc.Sequence and not is_stored):
            item = self._codec(args[0] if args else typing.Any, place.at("[]"))
            return values.Collection((cls,) if cls in COLLECTIONS else (list, tuple), item)
        if cls in MAPPINGS or (cls is collections.abc.Mapping and not is_stored):
            return self._mapping(cls if cls in MAPPINGS else dict, args, place)
        if cls.__module__ == "collections.abc":
            raise place.refuse(
                f"a {cls.__name__} does not say which class to create when it is read. Use list, "
                "dict or set"
            )
        if cls.__name__ == "Table" and cls.__module__.startswith(__package__):
            raise place.refuse("a Table can only be a field of the service itself")
        if issubclass(cls, SECRETS):
            raise place.refuse(f"pydantic writes a {cls.__name__} as asterisks. Use str or bytes")
        if args or cls is pydantic.ImportString:
            raise place.refuse(f"{cls.__name__} is not supported. Use a class that is not generic")
        return self._custom(cls, cls, place)

    def _mapping(self, cls: typing.Any, args: tuple[Annotation, ...], place: Place) -> Codec:
        key_type, item_type = (*args, int)[:2] if args else (str, typing.Any)  # Counter has one
        key = self._codec(key_type, place.at(", its key"))
        classes = set(key.json_classes)
        if len(classes) != 1 or classes & {list, dict, NoneType}:
            raise place.refuse(
                f"{key.name} cannot be the key of a dict, because JSON has only strings as keys. "
                "Use two nested dicts, or a Table, whose keys may be tuples"
            )
        item = self._codec(item_type, place.at("[]"))
        if cls is not collections.defaultdict:
            # In a call, an equal dict serves as well. In the state, its behaviour would change.
            return values.Mapping((cls,) if self.use is Use.STORED else (cls, *MAPPINGS), key, item)
        bare = split_annotated(item_type)[0]
        return values.Mapping((cls,), key, item, origin_of(bare) or bare)

    def _custom(self, cls: Annotation, annotation: Annotation, place: Place) -> Codec:
        name = getattr(cls, "__name__", str(cls))
        try:
            return values.Custom(name, origin_of(cls) or cls, pydantic.TypeAdapter(annotation))
        except pydantic.PydanticUserError:
            raise place.refuse(f"{name} cannot be converted to JSON. Make it a dataclass") from None

    def _record_class(self, cls: typing.Any, place: Place) -> Codec:
        declared = fields_of(cls)
        if is_named_tuple(cls) and self.use is not Use.STORED:
            items = [
                self._codec(d.annotation, place.at(f".{name}")) for name, d in declared.items()
            ]
            return values.Tuple(cls, items)
        if getattr(cls, "__private_attributes__", None) and self.use is not Use.ARGUMENT:
            raise place.refuse(f"the private attributes of {cls.__name__} would be lost")
        if is_subclass(cls, pydantic.BaseModel) or pydantic.dataclasses.is_pydantic_dataclass(cls):
            place = place._replace(model=cls)
        elif not is_typeddict(cls):
            place = place._replace(model=None)
        is_dict = is_typeddict(cls)
        return self._record(cls.__name__, dict if is_dict else cls, declared, place)

    def _record(
        self, name: str, cls: typing.Any, declared: dict[str, Declared], place: Place
    ) -> Record:
        fields: list[Field] = []
        for field_name, (annotation, factory, is_needed) in declared.items():
            key = stored_name(field_name, annotation) if self.use is Use.STORED else field_name
            if any(key == field.key for field in fields):
                raise place.refuse(f"two fields of {name} are both stored as {key!r}")
            codec = self._codec(annotation, place.at(f".{field_name}"))
            if self.use is Use.STORED and (note := if_absent(annotation)):
                factory = with_default(annotation, note.value).factory
            fields.append(Field(field_name, key, codec, factory, is_needed))
        record = (ArgumentRecord if self.use is Use.ARGUMENT else Record)(name, cls, fields)
        self.records.append(record)
        self._defaults += [(record, field, place.at(f".{field.name}")) for field in fields]
        return record

    def _encode_defaults(self) -> None:
        """This needs the complete codecs, because a type may contain itself."""
        defaults, self._defaults = self._defaults, []
        for record, field, place in defaults:
            try:
                field.default = constant_default(field.codec, field.factory)
            except Mismatch as mismatch:
                if self.use is Use.STORED:
                    raise place.refuse(f"its default{mismatch}") from None
            described = record.type[0]["fields"][field.key]
            if field.default is not None:
                described["default"] = from_json(field.default)
            elif record.cls is dict and not field.is_required:
                described["optional"] = True


def constant_default(codec: Codec, factory: typing.Callable[[], object] | None) -> bytes | None:
    """The JSON of a default. Returns None if there is none, or if it may differ between calls."""
    if not factory or getattr(factory, "__qualname__", "") in CLOCKS:
        return None
    if inspect.isfunction(factory) and {"now", "today", "time"} & {*factory.__code__.co_names}:
        return None  # two calls of a clock may well give the same date or second
    try:
        defaults = factory(), factory()
    except RuntimeError:  # it calls context()
        return None
    scope = Scope()
    scope.checks_constraints = False
    first, second = (values.to_text(codec.encode(default, scope)) for default in defaults)
    return first if first == second else None
