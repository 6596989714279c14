# SPDX-License-Identifier: MIT
"""A copy of a service's state in this process. It comes from a backup, so it is consistent, and
reading it puts no load on the replicas."""

import os
import sys
import tempfile
import time
import typing

from .. import _native as lib
from ..service.backups import read_backup
from .target import Target

PROGRESS_SECONDS = 2.0


def say(text: str) -> None:
    print(text, file=sys.stderr, flush=True)


def progress[T](items: typing.Iterable[T], what: str, total: int = 0) -> typing.Iterator[T]:
    """`what` has a place for the number, as in "read {} records"."""
    report_at = time.monotonic() + PROGRESS_SECONDS
    for done_n, item in enumerate(items):
        if time.monotonic() > report_at:
            say(what.format(f"{done_n:,} of {total:,}" if total else f"{done_n:,}") + " ...")
            report_at = time.monotonic() + PROGRESS_SECONDS
        yield item


def copy_state(target: Target, backup: str | None) -> lib.World:
    """Without a `backup`, it takes one from the running service."""
    if backup:
        return read_backup(backup, target.name)
    target.query({"schema": None})  # fails soon if nothing runs, whereas a backup has no timeout
    with tempfile.TemporaryDirectory() as directory:
        say(f"copying the state of {target.name} ...")
        target.client.backup(path := os.path.join(directory, "backup"))
        return read_backup(path, target.name)
