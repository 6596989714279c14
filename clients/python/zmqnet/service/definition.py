# SPDX-License-Identifier: MIT
"""The class of a service, as its schema and the codecs of its fields and methods."""

from __future__ import annotations

import dataclasses
import hashlib
import inspect
import json
import typing

import pydantic
import typing_extensions

from ..log import VERSION_MAX
from .describe import Annotation, Codec, Describer, Field, Place
from .describe import fields_of, is_subclass, type_hints, with_default
from .methods import Code, CommandMethod, Method, blank_context
from .schema import Schema


class Signature:
    """A command or a query."""

    def __init__(self, cls: type, name: str, method: Method[typing.Any, ..., typing.Any]) -> None:
        self.name = name
        self.title = f"{cls.__name__}.{name}"
        self.head = b'{"call":"%b","args":' % name.encode()  # of its entries
        self.function = method.function
        self.is_command = isinstance(method, CommandMethod)
        hints = type_hints(self.function, cls)
        self.returns: Annotation = hints.get("return", typing.Any)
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
        self._has_keyword_only = len(self._positional) < len(parameters)
        self._signature = inspect.Signature(parameters)

    def compile(self) -> None:
        """After describe.py has had its say, whose errors are clearer than those of pydantic."""
        annotations = {name: field.annotation for name, field in self.parameters.items()}
        typed_dict: typing.Any = typing_extensions.TypedDict
        self.args = Codec(typed_dict(self.name, annotations, total=False))
        self.result = Codec(self.returns)

    def encode_args(self, args: tuple[object, ...], kwargs: dict[str, object]) -> bytes:
        """Those that the caller has given: the schema in force has the defaults of the others."""
        try:
            if kwargs or len(args) != len(self._positional) or self._has_keyword_only:
                return self.args.encode(self._signature.bind(*args, **kwargs).arguments)
            return self.args.encode(dict(zip(self._positional, args)))
        except (TypeError, ValueError) as error:
            raise TypeError(f"{self.title}: {error}") from None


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

        describer = Describer()
        self.schema = self._describe(describer)
        self.classes = describer.classes
        self.codecs = {name: Codec(field.annotation) for name, field in self.fields.items()}
        for signature in self.signatures.values():
            signature.compile()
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
