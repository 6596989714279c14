# SPDX-License-Identifier: MIT
"""What the class of a service is written with: three decorators, StoredAs, and context()."""

from __future__ import annotations

import contextlib
import contextvars
import dataclasses
import datetime
import hashlib
import inspect
import pathlib
import random
import sys
import time
import types
import typing
import uuid

from typing_extensions import Concatenate, ParamSpec, Self

S = typing.TypeVar("S")
P = ParamSpec("P")
R = typing.TypeVar("R")

EPOCH = datetime.datetime(1970, 1, 1, tzinfo=datetime.timezone.utc)


class Code(typing.NamedTuple):
    """The source of a class, as it was when this process loaded it."""

    hash: str
    loaded_ns: int  # by the monotonic clock, which all processes of a machine share


class Method(typing.Generic[S, P, R]):
    """A command or a query of the class S. At an instance it is the plain method, so methods can
    call each other."""

    def __init__(self, function: typing.Callable[Concatenate[S, P], R]) -> None:
        self.function = plain(function)
        self.__doc__ = function.__doc__

    def __set_name__(self, owner: type, name: str) -> None:
        if "__zmqnet_code__" not in vars(owner):
            setattr(owner, "__zmqnet_code__", read_code(owner, self.function.__globals__))

    @typing.overload
    def __get__(self, state: None, owner: type | None = None) -> Self:
        ...

    @typing.overload
    def __get__(self, state: S, owner: type | None = None) -> typing.Callable[P, R]:
        ...

    def __get__(self, state: object, owner: type | None = None) -> object:
        return self if state is None else types.MethodType(self.function, state)

    def __repr__(self) -> str:
        return self.function.__qualname__


class CommandMethod(Method[S, P, R]):
    """What @command makes."""


class QueryMethod(Method[S, P, R]):
    """What @query makes."""


def command(function: typing.Callable[Concatenate[S, P], R]) -> CommandMethod[S, P, R]:
    """Marks a method that changes the state. Its parameters and its result need types.

    The leader runs the commands one at a time, each as a transaction. If a command raises an
    exception, runs past its caller's timeout, or stores a value that does not fit its type, nothing
    changes, and the caller gets Failed. `raise Refused(code, text)` also changes nothing.

    A command may use clocks and random numbers. It may run again after a failover, but it commits
    at most once. So it must not have other effects, such as sending an e-mail."""
    return CommandMethod(function)


def query(function: typing.Callable[Concatenate[S, P], R]) -> QueryMethod[S, P, R]:
    """Marks a method that only reads the state. It runs at any one replica, and sees every command
    that was acknowledged before the call. It is interrupted after 10 seconds."""
    return QueryMethod(function)


def migration(
    version: int,
) -> typing.Callable[[typing.Callable[[S], None]], typing.Callable[[S], None]]:
    """`@migration(2)` marks the method that takes the data from version 1 to version 2.

    A migration is one transaction. It runs once, when every member has a release that contains it.
    After it has committed, releases without it are refused. A new service starts at the version of
    its last migration, and does not run any."""
    if type(version) is not int or version < 2:
        raise TypeError(
            "a migration names the version of the data that it produces. The data starts at "
            "version 1, so the first migration is @zmqnet.migration(2)"
        )

    def mark(function: typing.Callable[[S], None]) -> typing.Callable[[S], None]:
        setattr(plain(function), "__zmqnet_migration__", version)
        return function

    return mark


@dataclasses.dataclass(frozen=True)
class StoredAs:
    """Renames a field or a table without touching its data, which stays under the old name:

    title: Annotated[str, zmqnet.StoredAs("subject")]"""

    name: str


def plain(function: object) -> types.FunctionType:
    if not isinstance(function, types.FunctionType):
        raise TypeError(f"{function!r} is not a plain method")
    kinds = (inspect.iscoroutinefunction, inspect.isgeneratorfunction, inspect.isasyncgenfunction)
    if any(is_kind(function) for is_kind in kinds):
        raise TypeError(
            f"{function.__qualname__} is async or a generator, but a transaction cannot wait. "
            "Make it a plain method"
        )
    return function


def read_code(cls: type, names: dict[str, typing.Any]) -> Code:
    """Hashes the module with these globals, and the modules that it has imported from. They are
    read while the class is being defined, because the files may be replaced right afterwards."""
    paths = {names.get("__file__")}
    for value in list(names.values()):
        if issubclass(type(value), (type, types.FunctionType)):
            value = sys.modules.get(value.__module__)
        if type(value) is types.ModuleType:
            paths.add(vars(value).get("__file__"))
    hashes = []
    if not names.get("__file__"):  # the cell of a notebook
        functions = [getattr(member, "function", member) for member in vars(cls).values()]
        hashes += [digest_of(f.__code__) for f in functions if isinstance(f, types.FunctionType)]
    for path in filter(None, paths):
        with contextlib.suppress(OSError):
            hashes.append(hashlib.sha256(pathlib.Path(path).read_bytes()).digest())
    return Code(hashlib.sha256(b"".join(sorted(hashes))).hexdigest(), time.monotonic_ns())


def digest_of(code: types.CodeType) -> bytes:
    constants = [digest_of(c) if isinstance(c, types.CodeType) else c for c in code.co_consts]
    return hashlib.sha256(repr((code.co_code, code.co_names, constants)).encode()).digest()


# ---- the context of a call ----


class Stamp(typing.NamedTuple):
    """The place of a command in the log."""

    time_us: int
    term: int
    position: int  # the index of its entry


class Context:
    """What a command can know besides its arguments. A query can read only `version`."""

    def __init__(self, stamp: Stamp | None, version: int) -> None:
        self._stamp = stamp
        self._version = version

    @property
    def version(self) -> int:
        """The version of the data: 1, or the number of the last migration that has committed."""
        return self._version

    @property
    def time(self) -> datetime.datetime:
        """The log's time, in UTC. Unlike the clock of the leader, it never goes back in a failover,
        and a test can set it."""
        return EPOCH + datetime.timedelta(microseconds=self._of_command().time_us)

    @property
    def term(self) -> int:
        """The term of the leader that runs the command, which is its Leadership.token."""
        return self._of_command().term

    @property
    def token(self) -> tuple[int, int]:
        """A fencing token, (term, index). It grows with each command, also across a restore."""
        return self._of_command().term, self._of_command().position

    @property
    def random(self) -> random.Random:
        """Random numbers from the operating system. Any other source is allowed too."""
        return random.SystemRandom()

    def uuid(self) -> uuid.UUID:
        """The same as uuid.uuid4()."""
        return uuid.uuid4()

    def _of_command(self) -> Stamp:
        if not self._stamp:
            raise RuntimeError(
                "a query has no time or token, because a watch would not notice that they change. "
                "Pass the time as an argument"
            )
        return self._stamp


current: contextvars.ContextVar[Context] = contextvars.ContextVar("context")


def context() -> Context:
    """The context of the running command, query or migration. Raises RuntimeError elsewhere."""
    try:
        return current.get()
    except LookupError:
        raise RuntimeError(
            "zmqnet.context() works only while a service runs a call. In a test, make the call "
            "through zmqnet.testing.Sandbox"
        ) from None
