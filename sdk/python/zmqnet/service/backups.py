# SPDX-License-Identifier: MIT
"""open_backup(): a copy of a service's state in this process."""

from __future__ import annotations

import os
import time
import typing

from .. import _native as lib
from ..results import Error, Path, check
from .catalog import FORMAT, read_schema
from .definition import Definition
from .methods import CommandMethod, P, QueryMethod, R, S
from .opening import program_of
from .testing import Sandbox


class Backup(typing.Generic[S]):
    """A backup that open_backup() has loaded into memory. One thread at a time may use it."""

    def __init__(self, sandbox: Sandbox[S]) -> None:
        self._sandbox = sandbox

    def call(self, method: QueryMethod[S, P, R], /, *args: P.args, **kwargs: P.kwargs) -> R:
        """Runs a query on the backup, as Service.call() does. Raises TypeError for a command."""
        __tracebackhide__ = True
        if isinstance(method, CommandMethod):
            raise TypeError(
                f"{method!r} is a command, but a backup is read-only. Read the data with a "
                "query, and pass it to a command of the running service"
            )
        return self._sandbox.call(method, *args, **kwargs)


def open_backup(service: type[S], path: Path, *, program: str | None = None) -> Backup[S]:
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


def now_us() -> int:
    return time.time_ns() // 1000


def deploy_on(world: lib.World, cls: type[S]) -> Sandbox[S]:
    """Builds the indexes of the class, and runs its migrations. No timer or task runs unless the
    caller advances the clock of the sandbox."""
    return Sandbox._on(world, cls)
