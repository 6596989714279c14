# SPDX-License-Identifier: MIT
"""A copy of a service's state in this process. It comes from a backup, so it is consistent, and
reading it puts no load on the replicas."""

from __future__ import annotations

import base64
import datetime
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import time
import typing

from pydantic_core import from_json

from .. import _native as lib
from ..results import Error
from ..service.catalog import FORMAT, read_schema
from ..service.store import MemoryStore
from ..service.testing import Sandbox, World
from ..service.values import Json
from .target import Target

T = typing.TypeVar("T")

PROGRESS_SECONDS = 2.0


def say(text: str) -> None:
    print(text, file=sys.stderr, flush=True)


def progress(items: typing.Iterable[T], what: str, total: int = 0) -> typing.Iterator[T]:
    """`what` has a place for the number, as in "read {} records"."""
    report_at = time.monotonic() + PROGRESS_SECONDS
    for done_n, item in enumerate(items):
        if time.monotonic() > report_at:
            say(what.format(f"{done_n:,} of {total:,}" if total else f"{done_n:,}") + " ...")
            report_at = time.monotonic() + PROGRESS_SECONDS
        yield item


def copy_state(target: Target, backup: str | None) -> MemoryStore:
    """Without a `backup`, it takes one from the running service."""
    if backup:
        return read_backup(backup, target.name)
    target.query({"schema": None})  # fails soon if nothing runs, whereas a backup has no timeout
    with tempfile.TemporaryDirectory() as directory:
        say(f"copying the state of {target.name} ...")
        target.client.backup(path := os.path.join(directory, "backup"))
        return read_backup(path, target.name)


def find_command() -> str:
    """A wheel contains the command. Otherwise it is installed beside the library."""
    bundled = pathlib.Path(__file__).parents[1] / "bin/zmqnet"
    if command := str(bundled) if bundled.exists() else shutil.which("zmqnet"):
        return command
    raise Error(
        "reading a backup needs the command `zmqnet`, which is not in the PATH", lib.ECONFIG
    )


def read_backup(path: str, name: str) -> MemoryStore:
    """`zmqnet inspect` verifies and reads the file, so that its format has only one reader."""
    if os.path.isdir(path):
        raise Error(f"{path} is a directory. Name the backup file of {name}", lib.ECONFIG)
    store = MemoryStore()
    command = [find_command(), "inspect", "--records", "--json", "--", path]
    environment = {key: v for key, v in os.environ.items() if not key.startswith("ZMQNET_")}
    with subprocess.Popen(
        command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, env=environment
    ) as reader:
        assert reader.stdout
        for line in progress(map(from_json, reader.stdout), "read {} records"):
            if "ok" in line:
                check_summary(line, path, name)
            else:
                store.put(bytes_of(line, "key"), bytes_of(line, "value"))
                store.end(has_succeeded=True)
    if reader.returncode != 0:
        raise Error(
            f"`zmqnet inspect --records {path}` has failed with the code {reader.returncode}"
        )
    schema = read_schema(store)
    if not schema or schema["format"] != FORMAT:
        raise Error(f"{path} does not contain a service that this version of zmqnet can read")
    if "import" in schema:
        raise Error(f"the data of {name} is incomplete, because an import had not finished")
    return store


def check_summary(summary: Json, path: str, name: str) -> None:
    if not summary["ok"]:
        raise Error(
            f"{path} cannot be read. It is missing, is damaged, or was not written by `zmqnet "
            f"backup`. `zmqnet inspect {path}` shows the details"
        )
    if (program := summary["logs"][0].get("program")) != name:
        raise Error(
            f"{path} is a backup of {program}, and not of {name}. If you have renamed the class, "
            f"give --program {program}",
            lib.ECONFIG,
        )


def bytes_of(line: Json, member: str) -> bytes:
    text: str | None = line.get(member)
    return base64.b64decode(line[f"{member}_base64"]) if text is None else text.encode()


def deploy_on(store: MemoryStore, cls: type[T]) -> Sandbox[T]:
    """Builds the indexes of the class, and runs its migrations. No timer or task runs, because no
    tool advances the clock of the sandbox."""
    return Sandbox._on(World(store, datetime.datetime.now(datetime.timezone.utc)), cls)
