# SPDX-License-Identifier: MIT
"""The codecs of classes with named fields."""

import functools
import typing

import pydantic
from pydantic_core import from_json, to_json

from .. import _native as lib
from .values import EXACT, MISSING, NO_MATCH, PLAUSIBLE, SAME_CLASS, Branch, Codec, Extras, Json
from .values import Mismatch, Plain, Scope, UnknownField, Violation, invalid, wrong_class


class Field:
    """A field of a record, or a parameter of a method."""

    def __init__(
        self,
        name: str,
        key: str,
        codec: Codec,
        factory: typing.Callable[[], object] | None = None,
        is_required: bool = True,
    ) -> None:
        self.name = name
        self.key = key  # its name in JSON
        self.codec = codec
        self.factory = factory  # of the default that the class declares
        self.is_required = is_required
        # The JSON of its default, if that is constant. For a stored field, this is its value where
        # it is absent, and Record.bind() replaces it by that of the stored schema.
        self.default: bytes | None = None

    def is_default(self, json: Json) -> bool:
        """The first comparison ends early for a large value. The second tells 1 from True."""
        default = self.default
        return default is not None and json == from_json(default) and to_json(json) == default


class Record(Codec):
    """A dataclass, a model of pydantic, a TypedDict or a NamedTuple, as an object in JSON. Decoding
    runs no code of the class."""

    json_classes = (dict,)

    def __init__(self, name: str, cls: typing.Any, fields: list[Field]) -> None:
        """`cls` is dict for a TypedDict."""
        self.name = name
        self.cls = cls
        self.classes = (cls,)
        self.fields = {field.name: field for field in fields}
        self.type = [{"kind": "record", "fields": {f.key: {"type": f.codec.type} for f in fields}}]
        self.removed: dict[str, Json] = {}  # the stored fields that the class does not have
        self._keys = {field.key for field in fields}
        self._is_model = issubclass(cls, pydantic.BaseModel)
        slots = (vars(base).get("__slots__") for base in cls.__mro__)
        lacks_dict = cls is not dict and not cls.__dictoffset__  # as with slots and no fields
        self._has_slots = not self._is_model and (any(slots) or lacks_dict)
        self._was_always_tagged = False
        # Most values are Plain, and need no more than a look at their class.
        self._steps = [
            (f.name, f.key, f.codec.cls if type(f.codec) is Plain else None, f) for f in fields
        ]
        self._tags = [
            (field.key, field.codec)
            for field in fields
            if field.codec.type[0]["kind"] == "enum" and len(field.codec.type[0]["members"]) == 1
        ]

    def bind(self, stored: Branch) -> None:
        """Adopts what the stored schema says about this record."""
        self.removed = {key: f for key, f in stored["fields"].items() if key not in self._keys}
        self._was_always_tagged = stored.get("added", False)
        for field in self.fields.values():
            known = stored["fields"][field.key]
            field.default = to_json(known["default"]) if "default" in known else None

    def encode(self, value: typing.Any, scope: Scope) -> Json:
        if type(value) is not self.cls:
            raise wrong_class(value, self.name)
        members = self.members_of(value)
        json = {}
        try:
            for name, key, plain, field in self._steps:
                item = members.get(name, MISSING)
                if type(item) is plain:
                    json[key] = item
                elif item is not MISSING:
                    json[key] = field.codec.encode(item, scope)
                elif field.is_required or self.cls is not dict:
                    raise Mismatch("is missing")
        except Mismatch as mismatch:
            raise mismatch.at(f".{name}")
        if len(members) != len(json):
            self._check_attributes(members)
        if scope.extras and (extras := scope.extras.get(id(value))):
            json.update(self._extras_to_keep(extras))
        return json

    def decode(self, json: Json, scope: Scope) -> typing.Any:
        if type(json) is not dict:
            raise wrong_class(json, self.name)
        values = {}
        absent_n = 0
        try:
            for name, key, plain, field in self._steps:
                item = json.get(key, MISSING)
                if type(item) is plain:
                    values[name] = item
                elif item is not MISSING:
                    values[name] = field.codec.decode(item, scope)
                else:
                    absent_n += 1
                    self.fill(values, field, scope)
        except Mismatch as mismatch:
            raise mismatch.at(f".{name}")
        if self.removed or len(json) + absent_n != len(self._steps):
            unknown = {key: item for key, item in json.items() if key not in self._keys}
            return self.build_with(values, unknown, scope)
        return self.build(values)

    def holds(self, value: typing.Any) -> bool:
        if type(value) is not self.cls or self.cls is not dict:
            return type(value) is self.cls
        # All TypedDicts have the same class, so their keys and tags must tell them apart.
        return value.keys() <= self.fields.keys() and all(
            (
                not field.is_required
                if name not in value
                else (field.key, field.codec) not in self._tags or field.codec.holds(value[name])
            )
            for name, field in self.fields.items()
        )

    def match(self, json: Json) -> int:
        if type(json) is not dict:
            return NO_MATCH
        for key, tag in self._tags:
            is_wrong = tag.match(json[key]) != EXACT if key in json else self._was_always_tagged
            if is_wrong:
                return SAME_CLASS
        if any(key in json for key, _ in self._tags):
            return EXACT
        if any(f.is_required and f.key not in json for f in self.fields.values()):
            return SAME_CLASS
        return EXACT if self._keys.issuperset(json) else PLAUSIBLE

    def describe_plan(self) -> tuple[typing.Any, ...]:
        """The plan reads `removed`, and calls members_of(), fill(), build() and build_with()."""
        fields = tuple(
            (
                f.name,
                f.key,
                to_json(f.key) + b":",
                self.cls is dict and not f.is_required,
                f.codec.plan,
                f,
            )
            for f in self.fields.values()
        )
        is_plain = not (self._is_model or self._has_slots or issubclass(self.cls, tuple))
        return lib.PLAN_RECORD, self.cls, is_plain, fields

    def _extras_to_keep(self, extras: Extras) -> dict[str, Json]:
        """An object that moves takes along only the fields that the stored schema has at its new
        place. Otherwise a later release could declare such a name with another type."""
        if extras.removed is self.removed:
            return extras.fields

        kept = {}
        for key, source in extras.removed.items():
            target = self.removed.get(key)
            value = extras.fields.get(key, source.get("default", MISSING))
            if target is None or value is MISSING:
                continue
            if without_history(source["type"]) != without_history(target["type"]):
                why = "is a removed field that has another type here. Store a new object instead"
                raise Mismatch(why, f".{key}")
            kept[key] = value
        return kept

    def members_of(self, value: typing.Any) -> dict[str, object]:
        if self.cls is dict:
            return typing.cast("dict[str, object]", value)
        if self._is_model and value.model_extra:
            return {**vars(value), **value.model_extra}
        if not self._has_slots and not isinstance(value, tuple):
            members: dict[str, object] = vars(value)
            if members.keys() >= self.fields.keys():  # a default may be only in the class
                return members
        fields = {name: getattr(value, name) for name in self.fields if hasattr(value, name)}
        return {**getattr(value, "__dict__", {}), **fields}

    def _check_attributes(self, members: dict[str, object]) -> None:
        for name in members.keys() - self.fields.keys():
            if self.cls is dict or not is_transient(self.cls, name):
                raise Mismatch(f"is not a field of {self.name}, so it would be lost", f".{name}")

    def fill(self, values: dict[str, object], field: Field, scope: Scope) -> None:
        if field in scope.must_be_present:
            raise Mismatch(scope.must_be_present[field])
        if field.default is not None:
            values[field.name] = field.codec.decode(from_json(field.default), scope)
        elif field.is_required or self.cls is not dict:
            raise Mismatch("is missing")

    def build_with(
        self, values: dict[str, object], unknown: dict[str, Json], scope: Scope
    ) -> typing.Any:
        value = self.build(values)
        scope.extras[id(value)] = Extras(value, self.removed, unknown)
        return value

    def build(self, values: dict[str, object]) -> typing.Any:
        if self.cls is dict:
            return values
        if issubclass(self.cls, tuple):
            return tuple.__new__(self.cls, values.values())
        value = object.__new__(self.cls)
        if self._is_model:  # as pickle does, because model_construct() runs model_post_init()
            value.__setstate__(
                {
                    "__dict__": values,
                    "__pydantic_fields_set__": set(values),
                    "__pydantic_extra__": None,
                    "__pydantic_private__": None,
                }
            )
        elif self._has_slots:
            for name, item in values.items():
                object.__setattr__(value, name, item)
        else:
            vars(value).update(values)
        return value


def without_history(description: Json) -> Json:
    """A part of the stored schema, without the marks of what was added later."""
    if type(description) is list:
        return [without_history(item) for item in description]
    if type(description) is dict:
        items = description.items()
        return {key: without_history(item) for key, item in items if (key, item) != ("added", True)}
    return description


def is_transient(cls: type, name: str) -> bool:
    """Whether an attribute that is not a field may be dropped."""
    return name.startswith("__") or isinstance(getattr(cls, name, None), functools.cached_property)


class ArgumentRecord(Record):
    """A record in the arguments of a call, or those arguments themselves. Its constructor runs, and
    with it the validators of the class."""

    def encode(self, value: typing.Any, scope: Scope) -> Json:
        json = super().encode(value, scope)
        if not self._is_model and scope.defaulted is None:
            return json
        for name, field in self.fields.items():
            if name not in json or (name, field.codec) in self._tags:
                continue
            is_default = field.is_default(json[name])
            if scope.defaulted is not None:
                scope.defaulted[name] = is_default and scope.defaulted.get(name, True)
            # A model knows which of its fields were set, for `exclude_unset` in the command.
            if is_default and (scope.defaulted is not None or name not in value.model_fields_set):
                del json[name]
        return json

    def describe_plan(self) -> tuple[typing.Any, ...]:
        """A plan must not be used with `scope.defaulted`."""
        kind, cls, _, fields = super().describe_plan()
        return kind, None if self._is_model else cls, cls is dict, fields

    def _check_attributes(self, members: dict[str, object]) -> None:
        if not hasattr(self.cls, "__post_init__"):  # which will set them again
            super()._check_attributes(members)

    def fill(self, values: dict[str, object], field: Field, scope: Scope) -> None:
        if field.is_required:
            raise Mismatch("is missing")
        if field.factory and not self._is_model and self.cls is not dict:
            values[field.name] = field.factory()

    def build_with(
        self, values: dict[str, object], unknown: dict[str, Json], scope: Scope
    ) -> typing.Any:
        for name in unknown:
            if name not in scope.ignorable:
                raise UnknownField("does not exist in this release", f".{name}")
        return self.build(values)

    def build(self, values: dict[str, object]) -> typing.Any:
        if self.cls is dict:
            return values
        try:
            if self._is_model:
                given = values["root"] if issubclass(self.cls, pydantic.RootModel) else values
                return self.cls.model_validate(given, by_name=True, by_alias=False)
            late = {name for name in values if not self.cls.__dataclass_fields__[name].init}
            value = self.cls(**{name: item for name, item in values.items() if name not in late})
        except pydantic.ValidationError as error:
            raise invalid(error) from None
        except (ValueError, AssertionError) as error:
            raise Violation(f"is not valid: {error}") from None
        for name in late:
            object.__setattr__(value, name, values[name])
        return value
