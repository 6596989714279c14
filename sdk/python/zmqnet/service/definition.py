# SPDX-License-Identifier: MIT
"""The class of a service: its fields, tables, indexes, methods, tasks and migrations."""

import collections
import dataclasses
import hashlib
import inspect
import math
import typing

import pydantic
from pydantic_core import from_json, to_json

from .. import _native as lib
from .annotations import Compiler, Declared, Use, constant_default, fields_of, origin_of
from .annotations import if_absent, split_annotated, stored_name, type_hints, with_default
from .declarations import IndexType, TableType
from .methods import Code, CommandMethod, Method, Migration, Removed, Task, TaskFunction
from .records import Field, is_transient
from .schema import Fields
from .tables import Index, Table
from .values import ALWAYS_PARSES_BYTES, Json, Mismatch, Plain, Scope, dump, from_text

SCHEMA_BYTES_MAX = 512 << 10  # leaves half of the record to the fields of other releases
INTERVAL_OF_PACKAGE = 2**64 - 1  # as in src/service/core/release.h


class Signature:
    """A command or a query."""

    def __init__(
        self, cls: type, name: str, method: Method[typing.Any, ..., typing.Any] | TaskFunction[...]
    ) -> None:
        self.name = name
        self.title = f"{cls.__name__}.{name}"
        self.since = method.since
        self._stored_head = b'{"call":%b,"args":' % to_json(name)  # of its timers or tasks
        self.head = self._stored_head  # of its calls
        self.function = method.function
        self.is_command = isinstance(method, CommandMethod)
        hints = type_hints(self.function, cls)
        if isinstance(method, TaskFunction):
            hints["return"] = None  # its result is ignored
        if "return" not in hints:
            raise TypeError(f"{self.title}: give its result a type, as in `-> int` or `-> None`")
        parameters = list(inspect.signature(self.function).parameters.values())[1:]
        declared = {}
        for p in parameters:
            if p.kind not in (p.POSITIONAL_OR_KEYWORD, p.KEYWORD_ONLY):
                raise TypeError(
                    f"{self.title}: arguments are sent by name, so the parameter `{p}` is not "
                    "supported"
                )
            if p.name not in hints:
                raise TypeError(f"{self.title}: give `{p.name}` a type, as in `{p.name}: int`")
            declared[p.name] = Declared(hints[p.name])
            if p.default is not p.empty:
                declared[p.name] = with_default(hints[p.name], p.default)
        compiler = Compiler(Use.ARGUMENT)
        self.args = compiler.compile_parameters(self.title, declared)
        self.result = Compiler(Use.RESULT).compile(hints["return"], f"{self.title}, its result")
        self._signature = inspect.Signature(parameters)
        self._positional = [p.name for p in parameters if p.kind == p.POSITIONAL_OR_KEYWORD]
        required = [number for number, p in enumerate(parameters, 1) if p.default is p.empty]
        self._required_n = max(required, default=0)  # of positional arguments, if there is no other
        self._runs_constructors = any(record.cls is not dict for record in compiler.records)
        fields = (field for record in compiler.records for field in record.fields.values())
        self._has_defaults = any(field.default is not None for field in fields)
        self._is_plain = all(type(field.codec) is Plain for field in self.args.fields.values())

    def set_version(self, version: int) -> None:
        """Makes each call say which version of the data its caller has been written for."""
        if self.since > version:
            raise TypeError(
                f"{self.title} has since={self.since}, but there is no "
                f"@zmqnet.migration({self.since}). Add that migration, even if it does nothing"
            )
        head: dict[str, object] = {"call": self.name}
        if version > 1:
            head["version"] = version
        if self.since:
            head["since"] = self.since
        self.head = to_json(head)[:-1] + b',"args":'

    def bind(self, args: tuple[object, ...], kwargs: dict[str, object]) -> dict[str, object]:
        """The arguments by name. The replica supplies the defaults of those that are missing."""
        if not kwargs and self._required_n <= len(args) <= len(self._positional):
            return dict(zip(self._positional, args))
        try:
            return self._signature.bind(*args, **kwargs).arguments
        except TypeError as error:
            hint = ". Pass call options to using()" if {"key", "timeout"} & kwargs.keys() else ""
            raise TypeError(f"{self.title}: {error}{hint}") from None

    def encode_args(self, given: dict[str, object]) -> bytes:
        """Raises TypeError unless the method would receive the same values."""
        scope = Scope()
        try:
            if not self._runs_constructors:
                return self.args.plan.write(given, scope)
            json = self.args.encode(given, scope)
            self._check_constructors(json, scope)
            return dump(json)
        except Mismatch as mismatch:
            mismatch.path = mismatch.path.removeprefix(".") or "an argument"
            raise TypeError(f"{self.title}: {mismatch}") from None

    def decode_args(self, call: Json) -> dict[str, object]:
        """The arguments of a call that has been sent or stored. Raises Mismatch."""
        scope = Scope()
        scope.is_untrusted = True
        if optional := call.get("optional"):
            scope.ignorable = frozenset(name for name in optional if type(name) is str)
        try:
            args: dict[str, object] = self.args.plan.read(to_json(call.get("args", {})), scope)
        except Mismatch as mismatch:
            raise mismatch.at(self.name)
        return args

    def _check_constructors(self, json: dict[str, Json], scope: Scope) -> None:
        """The replica constructs each record again, which runs __post_init__() a second time."""
        for name, item in json.items():
            codec = self.args.fields[name].codec
            if type(item) not in (dict, list):
                continue
            try:
                again = codec.encode(codec.decode(from_json(to_json(item)), scope), scope)
            except Exception:  # the replica will refuse it
                continue
            if again != item:
                raise Mismatch("would be changed by its own constructor or validators", name)

    def without_defaults(self, given: dict[str, object]) -> tuple[Json, list[str]]:
        """The JSON of the arguments without the fields that have their defaults, and the names of
        those fields."""
        scope = Scope()
        defaulted: dict[str, bool] = {}
        scope.defaulted = defaulted
        json = self.args.encode(given, scope)
        return json, [name for name, is_default in defaulted.items() if is_default]

    def normal_form(self, given: dict[str, object], sent: Json) -> Json:
        """The JSON that all spellings of these arguments share, or None if that is `sent`."""
        if self._has_defaults:
            return self.without_defaults(given)[0]
        if self._is_plain and len(given) == len(sent):  # such values have only one spelling
            return None
        text = self.args.plan.write(given, Scope())
        return None if text == to_json(sent) else from_json(text)

    def stored_call(self, given: dict[str, object]) -> bytes:
        """The call of a timer or a task. It names the fields that have their defaults, so that the
        previous release can still run it after a rollback."""
        args = self.encode_args(given)
        optional = self._has_defaults and self.without_defaults(given)[1]
        text = (
            self._stored_head
            + args
            + (b',"optional":%b}' % to_json(optional) if optional else b"}")
        )
        try:  # checks the call now, because later there is no caller who could be told
            self.args.plan.read(args, Scope())
            if len(text) > ALWAYS_PARSES_BYTES:  # it is one level deeper than its arguments
                from_text(text)
        except Mismatch as mismatch:
            raise mismatch.at(self.name)
        return text


class TaskSignature(Signature):
    def __init__(self, cls: type, name: str, task: TaskFunction[...]) -> None:
        first = next(iter(inspect.signature(task.function).parameters), "")
        if type_hints(task.function, cls).get(first) is not Task:
            raise TypeError(
                f"{cls.__name__}.{name}: its first parameter must be `task: zmqnet.Task`. A task "
                "has no `self`, because it runs outside of any transaction"
            )
        super().__init__(cls, name, task)
        self.timeout = task.timeout
        self.concurrency = task.concurrency
        self.attempts = task.attempts
        self.rate = task.rate


class Definition:
    """Raises TypeError, with the place and the remedy, for a class that cannot be a service."""

    def __init__(self, cls: typing.Any) -> None:
        if not isinstance(cls, type):
            raise TypeError(f"a service is a class, not an object. Pass {type(cls).__name__}")
        self.cls: typing.Any = cls
        self.name = cls.__name__
        if not dataclasses.is_dataclass(cls):
            raise TypeError(f"{self.name} must be a dataclass. Add @dataclass")
        members = {name: m for base in reversed(cls.__mro__) for name, m in vars(base).items()}
        self.stored = Compiler(Use.STORED)
        self.fields: dict[str, Field] = {}  # the ordinary ones
        self.tables: dict[str, TableType] = {}
        self.indexes: dict[str, IndexType] = {}
        self.described: Fields = {}  # the fields and tables, for the stored schema
        try:
            self._compile_state(members)
            self.signatures = {
                method: Signature(cls, name, method)
                for name, method in members.items()
                if isinstance(method, Method)
            }
            self.tasks = {
                name: TaskSignature(cls, name, task)
                for name in members
                if isinstance(task := getattr(cls, name, None), TaskFunction)
            }
        except pydantic.PydanticUserError as error:
            raise TypeError(f"{self.name}: {error.message}") from None
        self.removed = {p for m in members.values() if isinstance(m, Removed) for p in m.paths}
        for path in sorted(self.removed & self.described.keys()):
            raise TypeError(f"{self.name} declares {path} as removed, but still has that name")
        self.commands = {s.name: s for s in self.signatures.values() if s.is_command}
        self.queries = {s.name: s for s in self.signatures.values() if not s.is_command}
        if not self.commands:
            raise TypeError(f"{self.name} has no command. Mark a method with @zmqnet.command")
        # By the id() of a command's or a task's function, its names in the class and in its bases.
        self.names_of: dict[int, list[str]] = {}
        for name, member in (item for base in cls.__mro__ for item in vars(base).items()):
            if isinstance(member, (Method, TaskFunction)):
                self.names_of.setdefault(id(member.function), []).append(name)
        self.periodic = self._find_periodic(members)
        # As the core numbers them.
        self.functions: list[Signature] = [*self.signatures.values(), *self.tasks.values()]
        self.declarations = [(*declaration_of(s, members[s.name]), s.since) for s in self.functions]
        self.migrations = self._find_migrations(getattr(cls, name, None) for name in members)
        self.version = max(self.migrations, default=1)
        self.key_lifetime_ms: int = getattr(cls, "__zmqnet_key_lifetime_ms__", 0)
        for signature in self.functions:
            signature.set_version(self.version)

        text = to_json(self.described)
        if len(text) > SCHEMA_BYTES_MAX:
            raise TypeError(
                f"the types and defaults of {self.name} take {len(text)} bytes, but the limit is "
                f"{SCHEMA_BYTES_MAX}. Let a command fill the state"
            )
        source: Code = getattr(cls, "__zmqnet_code__")
        indexes = [index.declaration for index in self.indexes.values()]
        migrations = [(m.version, m.code_hash) for m in self.migrations.values()]
        declared = self.declarations, sorted(self.removed), self.key_lifetime_ms
        parts = source.hash, text, indexes, migrations, declared
        self.code = source._replace(hash=hashlib.sha256(repr(parts).encode()).hexdigest())

    def note_origins(self, stored: Fields) -> None:
        """Tells the codecs which of the stored fields Node.js has created."""
        codecs = [(field.key, field.codec) for field in self.fields.values()]
        codecs += [(t.stored_name, codec) for t in self.tables.values() for codec in (t.key, t.row)]
        for name, codec in codecs:
            codec.is_from_node = stored[name].get("origin") == "node"

    def _compile_state(self, members: dict[str, object]) -> None:
        declared = fields_of(self.cls)
        self._check_attributes(members, declared)
        for name, field in declared.items():
            if isinstance(members.get(name), Index):
                raise TypeError(
                    f"{self.name}.{name} is an index, not a field. Remove its annotation"
                )
            if if_absent(field.annotation):
                raise TypeError(
                    f"{self.name}.{name} cannot have IfAbsent, because a new service would also "
                    "start with that value. To change its default, store the old value in a "
                    f'migration, with data.fields.setdefault("{name}", ...)'
                )
            if not field.factory:
                example = "zmqnet.table()" if is_table(field.annotation) else "0"
                raise TypeError(f"{self.name}.{name} needs a default, as in `= {example}`")
        states = self._initial_state(), self._initial_state()
        for name, field in declared.items():
            key, path = stored_name(name, field.annotation), f"{self.name}.{name}"
            if key in self.described:
                raise TypeError(f"two fields of {self.name} are both stored as {key!r}")
            if is_table(field.annotation):
                self.tables[name] = compile_table(self.stored, field.annotation, name, key, path)
                self.described[key] = {"type": self.tables[name].type, "optional": True}
            else:
                self.fields[name] = Field(name, key, self.stored.compile(field.annotation, path))
                default = self._default_of(self.fields[name], field, states)
                self.fields[name].default = to_json(default)
                self.described[key] = {"type": self.fields[name].codec.type, "default": default}
        for name, index in members.items():
            if isinstance(index, Index):
                table = self.tables.get(getattr(index._table, "name", ""))
                if not table:
                    raise TypeError(
                        f"{self.name}.{name} must index a field of the type zmqnet.Table"
                    )
                self.indexes[name] = IndexType(name, table, index._columns, index._is_unique)

    def _initial_state(self) -> object:
        """The only instance for which __post_init__() runs."""
        try:
            state = self.cls()
        except RuntimeError as error:
            raise TypeError(f"the initial state of {self.name} must be constant: {error}") from None
        for name in getattr(state, "__dict__", {}).keys() - self.cls.__dataclass_fields__.keys():
            if not is_transient(self.cls, name):
                raise TypeError(f"{self.name}.{name} is not a field, so it would not be stored")
        return state

    def _default_of(self, field: Field, declared: Declared, states: tuple[object, object]) -> Json:
        values = (getattr(state, field.name) for state in states)
        is_model_field = isinstance(getattr(states[0], field.name), pydantic.fields.FieldInfo)
        try:
            default = constant_default(field.codec, declared.factory)
            if default is not None and not is_model_field:
                default = constant_default(field.codec, values.__next__)
        except Mismatch as mismatch:
            raise TypeError(f"{self.name}.{field.name}: its default{mismatch}") from None
        if default is None:
            raise TypeError(
                f"{self.name}.{field.name} needs a constant default. Use None, and set the field "
                "in a command"
            )
        return from_json(default)

    def _check_attributes(self, members: dict[str, object], fields: dict[str, Declared]) -> None:
        """An attribute that looks like a field, but is none, would not be stored."""
        hints = type_hints(self.cls, self.cls)
        for name in members.keys() - fields.keys():
            is_constant = name.isupper() or name.startswith(("__", "_abc_"))
            if is_constant or typing.ClassVar in (hints.get(name), origin_of(hints.get(name))):
                continue
            if name in hints and "__dataclass_fields__" not in vars(self.cls):
                raise TypeError(f"{self.name} has fields of its own. Add @dataclass")
            if isinstance(members[name], (list, dict, set, collections.deque)):
                raise TypeError(
                    f"{self.name}.{name} is not a field, so it would not be stored. Give it a type "
                    "and a default_factory. Write a constant in capitals, or as a ClassVar"
                )

    def _find_periodic(
        self, members: dict[str, typing.Any]
    ) -> dict[str, CommandMethod[typing.Any, ..., typing.Any]]:
        periodic = {n: m for n in self.commands if (m := members[n]).interval_us or m.cron}
        for name in periodic:
            for field in self.commands[name].args.fields.values():
                if field.is_required:
                    raise TypeError(
                        f"{self.name}.{name} is periodic, so `{field.name}` needs a default"
                    )
        return periodic

    def next_time_us(self, function: int, after_us: int) -> int:
        """The core's callback for a periodic command with a cron expression."""
        cron = self.periodic[self.functions[function].name].cron
        return cron.next_us(after_us) if cron else 0

    def _find_migrations(self, members: typing.Iterable[object]) -> dict[int, Migration]:
        found: dict[int, Migration] = {}
        for member in members:
            if isinstance(member, Migration) and found.setdefault(member.version, member) != member:
                raise TypeError(f"{self.name} has two migrations to version {member.version}")
        for version in found:
            if version < max(found) and version + 1 not in found:
                raise TypeError(f"{self.name} lacks @zmqnet.migration({version + 1})")
        return found


def declaration_of(signature: Signature, method: typing.Any) -> tuple[object, ...]:
    """A struct zmqnet_function, as native/core.c reads it, except for `since`."""
    if isinstance(signature, TaskSignature):
        timeout_ms = math.ceil(round(1000 * signature.timeout, 3))
        limits = signature.attempts, timeout_ms, signature.concurrency, signature.rate or 0.0
        return signature.name, lib.FUNCTION_TASK, False, 0, *limits
    if not signature.is_command:
        return signature.name, lib.FUNCTION_QUERY, False, 0, 0, 0, 0, 0.0
    interval_ms = INTERVAL_OF_PACKAGE if method.cron else -(-method.interval_us // 1000)
    return signature.name, lib.FUNCTION_COMMAND, method.is_internal, interval_ms, 0, 0, 0, 0.0


def is_table(annotation: object) -> bool:
    bare = split_annotated(annotation)[0]
    return Table in (bare, origin_of(bare))


def compile_table(rows: Compiler, annotation: object, name: str, key: str, path: str) -> TableType:
    args = typing.get_args(split_annotated(annotation)[0])
    if len(args) != 2:
        raise TypeError(f"{path}: give the types of the keys and rows, as in Table[int, Job]")
    key_codec = Compiler(Use.KEY).compile(args[0], f"the key of {path}")
    return TableType(name, key, key_codec, rows.compile(args[1], f"{path}[]"))
