# SPDX-License-Identifier: MIT
"""Copies of a service's state in this process: from a backup, an export or a data directory."""

import contextlib
import os
import pathlib
import re
import tempfile
import time
import typing

from .. import _native as lib
from ..node import Client
from ..results import Error, NeverSent, Path, Refused, check
from . import exchange
from .catalog import FORMAT, Catalog, read_schema
from .definition import Definition
from .executor import FAILED, Reply
from .methods import CommandMethod, QueryMethod
from .opening import program_of
from .store import Store
from .testing import Sandbox
from .values import Json, Mismatch

# A file that starts like this is meant as an export, and not as a backup.
START_OF_TEXT = re.compile(rb"(\xef\xbb\xbf)?\s*[{\[]|\xff\xfe|\xfe\xff")


class Backup[S]:
    """A backup that open_backup() has loaded into memory. One thread at a time may use it."""

    def __init__(self, sandbox: Sandbox[S]) -> None:
        self._sandbox = sandbox

    def call[**P, R](self, method: QueryMethod[S, P, R], /, *args: P.args, **kwargs: P.kwargs) -> R:
        """Runs a query on the backup, as Service.call() does. Raises TypeError for a command."""
        __tracebackhide__ = True
        if isinstance(method, CommandMethod):
            raise TypeError(
                f"{method!r} is a command, but a backup is read-only. Read the data with a "
                "query, and pass it to a command of the running service"
            )
        return self._sandbox.call(method, *args, **kwargs)


def open_backup[S](service: type[S], path: Path, *, program: str | None = None) -> Backup[S]:
    """Load a backup of a service, and return a Backup that answers the service's queries.

        yesterday = zmqnet.open_backup(Shop, "monday.backup")
        order = yesterday.call(Shop.order, 4711)

    No replica is involved, no timer and no task runs, and the file is not changed. If the class has
    migrations or indexes that the backup lacks, they are applied to the copy in memory.

    program  The name of the service, if that is not the name of the class.

    Raises Error if the file is not a valid backup of this service, or if the class would misread
    it. Raises Failed if a migration fails."""
    world = read_backup(path, program_of(Definition(service), program))
    return Backup(deploy_on(world, service))


def read_backup(path: Path, name: str) -> lib.World:
    if os.path.isdir(path):
        raise Error(f"{path} is a directory. Name the backup file of {name}", lib.ECONFIG)
    return read_records(path, name)


def read_records(path: Path, name: str) -> lib.World:
    """`path` is a backup, or the subdirectory of a log whose replica is not running."""
    worlds: list[lib.World] = []
    status, text, program = lib.read_backup(
        os.fsencode(path), lambda records: worlds.append(lib.World(now_us(), records))
    )
    check(status, text)
    if program != name:
        raise Error(
            f"{path} is a backup of {program}, and not of {name}. If you have renamed the class, "
            f"set the option `program` to {program}",
            lib.ECONFIG,
        )
    schema = read_schema(worlds[0].read())
    if not schema or schema["format"] != FORMAT:
        raise Error(f"{path} does not contain a service that this version of zmqnet can read")
    if "import" in schema:
        raise Error(f"the data of {name} is incomplete, because an import had not finished")
    return worlds[0]


def read_export(header: Json, lines: typing.Iterator[bytes]) -> lib.World:
    """Stores the lines as they are. No class can check them, because they may have any version."""
    world = lib.World(time_us := now_us())

    def begin(store: Store) -> None:
        exchange.check_line(header)
        if header["format"] != FORMAT:
            raise Mismatch("was written by a later zmqnet. Upgrade this package", "the file")
        exchange.write_schema(store, header)

    def execute(body: bytes, store: Store, *_: int) -> Reply:
        number, _newline, text = body.partition(b"\n")
        try:
            with exchange.reading_header():
                if not number:
                    begin(store)
                else:
                    catalog = Catalog({"fields": header["fields"], "indexes": []})
                    exchange.Loader(store, None, catalog, time_us).load_text(text, int(number))
        except (Mismatch, Refused, lib.WriteFailed) as error:
            return FAILED, str(error).encode(errors="replace")
        return 0, b""

    def send(body: bytes) -> None:
        code, why = release.call(body, True, lib.AUTHORITY_OPERATOR)
        if code:
            raise Error(why.decode(errors="replace") or lib.error_text(code))

    release = lib.Release(world, [], {"execute": execute})
    send(b"\n")
    for number, text in exchange.batches(lines, is_export=True):
        send(b"%d\n%b" % (number, text.encode()))
    return world


def read_directory(directory: pathlib.Path, name: str) -> lib.World:
    """Takes a backup from the running replica. Of a stopped one, it reads the files."""
    if not (log := directory / "log" / f"raft-{name}").is_dir():
        raise Error(f"{directory} is not a data directory of {name}", lib.ECONFIG)
    try:
        client = Client(log=name, data_dir=directory)
    except NeverSent:
        return read_records(log, name)
    with client, tempfile.TemporaryDirectory() as scratch:
        try:
            client.backup(path := os.path.join(scratch, "backup"))
        except Error as error:
            remedy = "Stop that replica, or name a backup"
            error.args = (f"the replica in {directory} cannot copy its data ({error}). {remedy}",)
            raise
        return read_backup(path, name)


def read_source(source: Path, name: str) -> lib.World:
    """`source` is a backup, an export or a data directory."""
    if os.path.isdir(source):
        return read_directory(pathlib.Path(source), name)
    with contextlib.suppress(FileNotFoundError), open(source, "rb") as file:
        if START_OF_TEXT.match(file.peek()):
            header, lines = exchange.split_header(exchange.read_lines(file))
            if not header:
                raise Error(f"{source} is not an export, because its first line is not the schema")
            return read_export(header, lines)
    return read_backup(source, name)


def now_us() -> int:
    return time.time_ns() // 1000


def deploy_on[S](world: lib.World, cls: type[S]) -> Sandbox[S]:
    """Builds the indexes of the class, and runs its migrations. No timer or task runs unless the
    caller advances the clock of the sandbox."""
    return Sandbox._on(world, cls)
