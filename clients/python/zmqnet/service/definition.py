# SPDX-License-Identifier: MIT
"""The class of a service, as its schema and the codecs of its fields and methods."""

from __future__ import annotations

import collections
import contextlib
import dataclasses
import hashlib
import inspect
import json
import typing

import pydantic
import typing_extensions
from pydantic_core import to_json

from .. import _library as lib
from ..log import VERSION_MAX
from .describe import PLAIN, Annotation, Codec, Describer, Field, Place
from .describe import fields_of, is_subclass, origin_of, type_hints, with_default
from .methods import Code, CommandMethod, Method, blank_context
from .schema import Defaults, Json, Schema


class Signature:
    """A command or a query."""

    def __init__(self, cls: type, name: str, method: Method[typing.Any, ..., typing.Any]) -> None:
        self.name = name
        self.title = f"{cls.__name__}.{name}"
        self.head = b'{"call":"%b","args":' % name.encode()  # of its entries
        self.function = method.function
        self.is_command = isinstance(method, CommandMethod)
        hints = type_hints(self.function, cls)
        if "return" not in hints:
            raise TypeError(f"{self.title}: give its result a type, as in `-> int` or `-> None`")
        self.returns: Annotation = hints["return"]
        self.parameters: dict[str, Field] = {}
        parameters = list(inspect.signature(self.function).parameters.values())[1:]
        for p in parameters:
            if p.kind not in (p.POSITIONAL_OR_KEYWORD, p.KEYWORD_ONLY):
                raise TypeError(f"{self.title}: arguments are sent by name, so `{p}` cannot be")
            if p.name not in hints:
                raise TypeError(f"{self.title}: give `{p.name}` a type, as in `{p.name}: int`")
            self.parameters[p.name] = Field(hints[p.name])
            if p.default is not p.empty:
                self.parameters[p.name] = with_default(hints[p.name], p.default)
        self._positional = [p.name for p in parameters if p.kind == p.POSITIONAL_OR_KEYWORD]
        self._signature = inspect.Signature(parameters)
        classes = {name: field.annotation for name, field in self.parameters.items()}
        self.plain = classes if all(cls in PLAIN for cls in classes.values()) else None
        is_simple = self.plain is not None and len(self._positional) == len(parameters)
        self._plain_args = list(classes.values()) if is_simple else None

    def compile(self, schema: Schema, has_models: bool) -> None:
        """After describe.py has had its say, whose errors are clearer than those of pydantic."""
        self.types = (schema.commands if self.is_command else schema.queries)[self.name]
        self._schema = schema
        records = (schema.mentions(t, "$ref") for t in self.types["args"]["properties"].values())
        self._may_have_models = has_models and any(records)
        annotations = {name: field.annotation for name, field in self.parameters.items()}
        typed_dict: typing.Any = typing_extensions.TypedDict
        self.args = Codec(typed_dict(self.name, annotations, total=False))
        self.result = Codec(self.returns)

    def encode_args(self, args: tuple[object, ...], kwargs: dict[str, object]) -> bytes:
        """Those that the caller has given: the schema in effect has the defaults of the others."""
        if [*map(type, args)] == self._plain_args and not kwargs:
            try:
                return to_json(dict(zip(self._positional, args)))
            except ValueError:  # a str with a surrogate, which gets its error below
                pass
        try:
            given = self._signature.bind(*args, **kwargs).arguments
        except TypeError as error:
            hint = "; options go to using()" if {"key", "timeout"} & kwargs.keys() else ""
            raise TypeError(f"{self.title}: {error}{hint}") from None
        try:
            text = self.args.encode(given)
        except ValueError as error:
            expected = ", ".join(f"{name}: {self._name_of_type(name)}" for name in given)
            raise TypeError(f"{self.title} takes ({expected}), not {given!r:.200}") from error
        if self._may_have_models:
            # For `exclude_unset` in the command. But a default may have been changed in place, or
            # be the tag of a union.
            with contextlib.suppress(ValueError, RuntimeError):
                short = self.args.encode_set_fields(given)
                if self.args.encode(self.args.decode(short)) == text:
                    return short
        return text

    def _name_of_type(self, name: str) -> str:
        return inspect.formatannotation(self.parameters[name].annotation)

    def filled(self, args: Json) -> Json:
        """With the defaults of the class."""
        return self._schema.project(args, self.types["args"], Defaults.FILL)


class Definition:
    """Raises TypeError, with the place and the remedy, for a class that cannot be a service."""

    def __init__(self, cls: typing.Any) -> None:
        if not isinstance(cls, type):
            raise TypeError(f"a service is a class, not an object: give {type(cls).__name__}")
        self.cls: typing.Any = cls
        self.name = cls.__name__
        if not dataclasses.is_dataclass(cls) and not is_subclass(cls, pydantic.BaseModel):
            raise TypeError(f"{self.name} has to name its fields: add @dataclass")
        version = getattr(cls, "__version__", 1)
        if type(version) is not int or not 1 <= version <= VERSION_MAX:
            raise TypeError(f"{self.name}.__version__ is a whole number from 1, not {version!r}")
        self.version = version

        self.fields = fields_of(cls)
        self.fields.pop("__version__", None)  # if it has an annotation
        for name, field in self.fields.items():
            if not field.default:
                raise TypeError(f"{self.name}.{name} needs a default: a service begins with those")
        members = {name: m for base in reversed(cls.__mro__) for name, m in vars(base).items()}
        self._check_attributes(members)
        self.signatures = {
            method: Signature(cls, name, method)
            for name, method in members.items()
            if isinstance(method, Method)
        }
        self.commands = {s.name: s for s in self.signatures.values() if s.is_command}
        self.queries = {s.name: s for s in self.signatures.values() if not s.is_command}
        if not self.commands:
            raise TypeError(f"{self.name} has no command: mark a method with @zmqnet.command")
        self.migrations = self._find_migrations(members.values())

        try:
            self._compile()
        except pydantic.PydanticUserError as error:
            raise TypeError(f"{self.name}: {error.message}") from None
        source: Code = getattr(cls, "__zmqnet_code__")
        text = source.hash + json.dumps(self.schema.data, sort_keys=True)
        self.code = source._replace(hash=hashlib.sha256(text.encode()).hexdigest())

    def build(self, values: dict[str, object]) -> typing.Any:
        """A state. The fields that are missing get their defaults."""
        with blank_context():
            if is_subclass(self.cls, pydantic.BaseModel):
                return self.cls.model_construct(**values)
            late = [field.name for field in dataclasses.fields(self.cls) if not field.init]
            state = self.cls(**{name: value for name, value in values.items() if name not in late})
        for name in values.keys() & late:
            object.__setattr__(state, name, values[name])
        return state

    def _check_attributes(self, members: dict[str, object]) -> None:
        """What looks like a field and is none would be in no snapshot."""
        hints = {} if is_subclass(self.cls, pydantic.BaseModel) else type_hints(self.cls, self.cls)
        for name in members.keys() - self.fields.keys():
            is_constant = name.isupper() or name.startswith(("__", "model_", "_abc_"))
            if is_constant or typing.ClassVar in (hints.get(name), origin_of(hints.get(name))):
                continue
            if name in hints and "__dataclass_fields__" not in vars(self.cls):
                raise TypeError(f"{self.name} has fields of its own: add @dataclass")
            if isinstance(members[name], (list, dict, set, collections.deque)):
                raise TypeError(
                    f"{self.name}.{name} is no field, so no snapshot would have it: give it a type "
                    "and a default_factory. Write a constant in capitals, or as a ClassVar"
                )

    def _compile(self) -> None:
        describer = Describer()
        self.schema = self._describe(describer)
        if (size := len(to_json({"schema": self.schema.data, "sole": True}))) > lib.ENTRY_MAX:
            raise TypeError(
                f"{self.name}: the schema has {size} bytes with its defaults, and an entry at most "
                f"{lib.ENTRY_MAX}: let a command fill the state"
            )
        self.classes, self.records = describer.classes, describer.records
        self.has_typed_dicts = any(record.is_typed_dict for record in self.records.values())
        has_models = any(is_subclass(r.cls, pydantic.BaseModel) for r in self.records.values())
        self.codecs = {name: Codec(field.annotation) for name, field in self.fields.items()}
        for signature in self.signatures.values():
            signature.compile(self.schema, has_models)

    def _find_migrations(
        self, members: typing.Iterable[object]
    ) -> list[tuple[int, typing.Callable[[object], None]]]:
        found = []
        for function in filter(inspect.isfunction, members):
            version = getattr(function, "__zmqnet_migration__", 0)
            if version > self.version:
                raise TypeError(
                    f"{function.__qualname__} leads to version {version}: "
                    f"write `__version__ = {version}` into the class"
                )
            if version:
                found.append((version, function))
        return sorted(found, key=lambda migration: migration[0])

    def _describe(self, describer: Describer) -> Schema:
        def method(signature: Signature) -> object:
            place = Place(signature.title, is_state=False)
            return {
                "args": describer.record(signature.parameters, place),
                "result": describer.type(signature.returns, place.at(", its result")),
            }

        data = {
            "version": self.version,
            "fields": describer.record(self.fields, Place(self.name, is_state=True))["properties"],
            "commands": {name: method(signature) for name, signature in self.commands.items()},
            "queries": {name: method(signature) for name, signature in self.queries.items()},
            "$defs": describer.defs,
        }
        describer.finish()
        return Schema(data)
