# SPDX-License-Identifier: MIT
"""Snapshots of a service.

pydantic can write what it cannot read, and changes some values in silence. The log deletes the
entries that a snapshot covers, so each one is read back and compared before it counts.

For a large state that takes seconds, in which a thread would hold the GIL. So a child of fork()
does it, on its own copy of the memory, and sends the lines through a pipe."""

from __future__ import annotations

import collections
import contextlib
import dataclasses
import datetime
import decimal
import enum
import gc
import itertools
import os
import pathlib
import posix
import signal
import sys
import typing
import uuid
import warnings

import pydantic
from pydantic_core import from_json, to_json

from .._simulation import attributes_of
from ..state import Writer
from .definition import Definition
from .describe import origin_of
from .keys import Keys
from .methods import blank_context
from .schema import Schema

FORMAT = 1
KEYS = b"#keys"
CHUNK = 2000  # items of a line. pydantic holds the GIL for a whole one
SMALL_BYTES = 256 << 10  # of objects: such a state is done in a few milliseconds
DONE = b"#done\n"  # from the child; an exit status may be taken by a server that reaps children
FAILED = b"#failed "
SHOWN_MAX = 60  # characters of a value

PLAIN = frozenset({type(None), bool, int, str, bytes})
NUMBERS = (bool, int, float)
ATOMS = (enum.Enum, decimal.Decimal, datetime.date, datetime.timedelta, uuid.UUID, pathlib.PurePath)

# The child takes no lock of another thread.
warnings.filterwarnings("ignore", "This process .* multi-threaded", DeprecationWarning, __name__)


@dataclasses.dataclass
class Contents:
    """All that is replicated."""

    state: typing.Any
    schema: Schema | None = None  # the one in effect
    keys: Keys = dataclasses.field(default_factory=Keys)


class Unrestorable(Exception):
    """The state would not come back as it is. `path` grows while the stack unwinds."""

    def __init__(self, what: str, path: str = "") -> None:
        self.what = what
        self.path = path

    def __str__(self) -> str:
        return f"{self.path} {self.what}".strip()


# ---- writing ----


def save(
    definition: Definition, contents: Contents, is_current: bool, may_fork: bool
) -> bytes | Writer:
    """`is_current`: the schema in effect is that of the class. Raises Unrestorable, here or in the
    writer."""
    lines = verified_lines(definition, contents, is_current)
    if may_fork and not is_small(contents):
        # Memory may be short, and Python 3.12 does not fork at exit.
        with contextlib.suppress(OSError, RuntimeError):
            return in_child(lines)
    return b"".join(lines)


def check_initial_state(definition: Definition) -> None:
    try:
        save(definition, Contents(definition.build({})), is_current=True, may_fork=False)
    except Unrestorable as error:
        raise TypeError(f"a snapshot cannot restore even the initial state: {error}") from None


def verified_lines(
    definition: Definition, contents: Contents, is_current: bool
) -> typing.Iterator[bytes]:
    schema = contents.schema
    header = {"format": FORMAT, "schema": schema and schema.data}
    yield to_json(header) + b"\n"
    values: dict[str, typing.Any] = {}
    for name, text in encode_fields(definition, contents.state):
        decode_part(definition, values, name, text)
        if schema and name in schema.fields:
            if not is_current:
                text = to_json(schema.project(from_json(text), schema.fields[name]))
            yield b"%b %b\n" % (name.encode(), text)
    for part in chunks(contents.keys.outcomes.items()):
        yield b"%b %b\n" % (KEYS, to_json([(key, *outcome) for key, outcome in part]))
    try:
        compare(contents.state, definition.build(values), set())
    except Unrestorable as error:
        raise Unrestorable(error.what, definition.name + error.path) from None


def chunks(items: typing.Iterable[typing.Any]) -> typing.Iterator[list[typing.Any]]:
    iterator = iter(items)
    while part := list(itertools.islice(iterator, CHUNK)):
        yield part


def encode_fields(definition: Definition, state: object) -> typing.Iterator[tuple[str, bytes]]:
    for name, field in definition.fields.items():
        value = getattr(state, name)
        parts: typing.Iterable[object] = [value]
        if type(value) is origin_of(field.annotation):  # so it has no constraints
            if type(value) is dict and value:
                parts = map(dict, chunks(value.items()))
            elif type(value) is list and value:
                parts = chunks(value)
        for part in parts:
            try:
                yield name, definition.codecs[name].encode(part, "none")
            except ValueError as error:
                path = f"{definition.name}.{name}"
                raise Unrestorable(f"cannot be written: {error}", path) from None


def is_small(contents: Contents) -> bool:
    size, pending = 0, [contents.state, contents.keys.outcomes]
    while pending and size <= SMALL_BYTES:
        value = pending.pop()
        size += sys.getsizeof(value)
        if size <= SMALL_BYTES and not isinstance(value, (type, enum.Enum)):
            pending += gc.get_referents(value)
    return size <= SMALL_BYTES


def in_child(lines: typing.Iterator[bytes]) -> Writer:
    """By `posix`, which gevent does not patch."""
    reading, writing = os.pipe()
    try:
        pid = posix.fork()
        if pid == 0:
            run_child(lines, writing)
    except BaseException:
        posix.close(reading)
        raise
    finally:
        posix.close(writing)

    def copy(file: typing.BinaryIO) -> None:
        try:
            with open(reading, "rb") as pipe:
                for line in pipe:
                    if line == DONE:
                        return
                    if line.startswith(FAILED):
                        raise Unrestorable(line[len(FAILED) :].decode())
                    file.write(line)
            raise OSError("the process that takes the snapshot was killed; is memory short?")
        finally:  # without a reader, the child fails at its next line
            with contextlib.suppress(ChildProcessError):
                posix.waitpid(pid, 0)

    return copy


def run_child(lines: typing.Iterator[bytes], fd: int) -> typing.NoReturn:
    try:
        # The handlers and finalizers are the parent's business, and its ports must close with it.
        signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
        gc.disable()
        os.closerange(3, fd)
        os.closerange(fd + 1, max(map(int, os.listdir("/proc/self/fd"))) + 1)
        with open(fd, "wb") as pipe:
            try:
                pipe.writelines(lines)
                pipe.write(DONE)
            except Exception as error:
                pipe.write(FAILED + (str(error) or repr(error)).encode(errors="replace"))
    finally:
        os._exit(0)


# ---- reading ----


def load(definition: Definition, lines: typing.Iterator[bytes]) -> Contents:
    """Fields that the class lacks are dropped. Raises Unrestorable or ValueError."""
    header = from_json(next(lines, b"null"))
    if not isinstance(header, dict) or header.get("format") != FORMAT:
        raise ValueError("this is not the snapshot of a service, or one of a later zmqnet")
    values: dict[str, typing.Any] = {}
    keys = Keys()
    with collector_off():
        for line in lines:
            name, _, text = line.partition(b" ")
            if name == KEYS:
                for key, time_us, call, code, reply in from_json(text):
                    keys.add(key, (time_us, call, code, reply.encode()))
            elif name.decode() in definition.fields:
                decode_part(definition, values, name.decode(), text)
    schema = header["schema"] and Schema(header["schema"])
    contents = Contents(definition.build(values), schema, keys)
    if not is_small(contents):
        gc.freeze()  # or each full collection would visit all of it, while calls wait
    return contents


@contextlib.contextmanager
def collector_off() -> typing.Iterator[None]:
    was_on = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if was_on:
            gc.enable()


def decode_part(
    definition: Definition, values: dict[str, typing.Any], name: str, text: bytes
) -> None:
    try:
        with blank_context():
            part = definition.codecs[name].decode(text)
    except pydantic.ValidationError as error:
        first = error.errors()[0]
        path = ".".join(map(str, [definition.name, name, *first["loc"][1:]]))
        what = f"is written as {show(first['input'])}, and cannot be read: {first['msg']}"
        raise Unrestorable(what, path) from None
    if name not in values:
        values[name] = part
    elif isinstance(part, (dict, set)):
        values[name].update(part)
    else:
        values[name] += part


# ---- comparing ----


def show(value: object) -> str:
    return repr(value)[:SHOWN_MAX]


def compare(old: typing.Any, new: typing.Any, seen: set[int]) -> None:
    """Raises Unrestorable unless a command could not tell them apart; `==` misses too much. `seen`
    has the id() of each mutable object so far."""
    kind = type(old)
    if kind in PLAIN or kind is float:
        # `total: float = 0` comes back as 0.0, which is too common to refuse.
        is_alike = kind is type(new) or (kind in NUMBERS and type(new) in NUMBERS)
        if not is_alike or (old != new and (old == old or new == new)):
            raise Unrestorable(f"is {show(old)}, and would come back as {show(new)}")
        return
    if kind is not type(new):
        raise Unrestorable(f"is a {kind.__name__}, and would come back as a {type(new).__name__}")
    if isinstance(old, (datetime.datetime, datetime.time)):
        if old.tzinfo and old.tzinfo.utcoffset(None) is None:
            raise Unrestorable(f"would lose its time zone, {old.tzinfo}: keep times in UTC")
    if isinstance(old, ATOMS):
        if old != new:
            raise Unrestorable(f"is {show(old)}, and would come back as {show(new)}")
        return

    is_record = hasattr(kind, "__dataclass_fields__") or isinstance(old, pydantic.BaseModel)
    if isinstance(old, (dict, list, set, collections.deque)) or (is_record and is_mutable(kind)):
        if id(old) in seen:
            raise Unrestorable(
                "is an object that the state also has in another place, and a snapshot would "
                "make two of it: store a copy, or its key"
            )
        seen.add(id(old))
    for name, one, other in pairs(old, new, is_record):
        if type(one) in PLAIN and type(one) is type(other) and one == other:
            continue
        try:
            compare(one, other, seen)
        except Unrestorable as error:
            error.path = (f".{name}" if is_record else f"[{show(name)}]") + error.path
            raise


def is_mutable(record: typing.Any) -> bool:
    if issubclass(record, pydantic.BaseModel):
        return not record.model_config.get("frozen")
    return not record.__dataclass_params__.frozen


def pairs(
    old: typing.Any, new: typing.Any, is_record: bool
) -> typing.Iterable[tuple[object, object, object]]:
    """The parts of two values of one type, each with its name."""
    if is_record:
        ours, theirs = attributes(old), attributes(new)
        if ours.keys() != theirs.keys():
            name = min(ours.keys() ^ theirs.keys())
            raise Unrestorable("is no field, so a snapshot lacks it: give it a type", f".{name}")
        return zip(ours, ours.values(), map(theirs.__getitem__, ours))
    if not isinstance(old, (dict, list, tuple, collections.deque)):
        if old != new and (isinstance(old, (set, frozenset)) or " at 0x" not in repr(old)):
            raise Unrestorable(f"is {show(old)}, and would come back as {show(new)}")
        return ()
    if len(old) != len(new):
        raise Unrestorable(f"has {len(old)} items, and would come back with {len(new)}")
    if isinstance(old, collections.deque) and old.maxlen != new.maxlen:
        raise Unrestorable("would lose its maxlen: shorten it in the command")
    if not isinstance(old, dict):
        return zip(itertools.count(), old, new)
    if isinstance(old, collections.defaultdict) and old.default_factory != new.default_factory:
        raise Unrestorable("would lose its default_factory: use a dict, and setdefault()")
    if list(old) != list(new) and old.keys() == new.keys():
        new = {key: new[key] for key in old}  # a TypedDict comes back in the order of its class
    return itertools.chain(zip(old, old, new), zip(old, old.values(), new.values()))


def attributes(record: object) -> dict[str, object]:
    if isinstance(record, pydantic.BaseModel):
        return {**vars(record), **(record.__pydantic_private__ or {})}
    return attributes_of(record) if hasattr(record, "__slots__") else vars(record)
