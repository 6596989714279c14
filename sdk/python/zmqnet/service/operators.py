# SPDX-License-Identifier: MIT
"""The operator's side of a service: its stored work, its clock, and its backups.
docs/reference/service-protocol.md lists the requests to the core."""

import asyncio
import concurrent.futures
import contextlib
import dataclasses
import datetime
import json
import os
import pathlib
import threading
import time
import typing

from pydantic_core import from_json, to_json

from .. import _native as lib
from .._explain import Facts, explain
from ..node import Client
from ..results import Error, Path, Result, Unknown, check
from .executor import NOT_YET
from .layout import MICROSECOND, time_of
from .methods import Duration, key_lifetime_us
from .replica import Hosted
from .retries import PAUSE_SECONDS, is_transient, pause
from .store import pages
from .values import Json, format_time

State = typing.Literal["failing", "suspended", "pending", "running", "future", "any"]


def send(client: Client, body: Json, is_command: bool, timeout: float) -> Json:
    """Retries through elections and restarts. A command takes effect at most once."""
    text, authority = to_json(body), lib.AUTHORITY_OPERATOR
    deadline = time.monotonic() + timeout
    unknown: Error | None = None
    while True:
        seconds = max(deadline - time.monotonic(), PAUSE_SECONDS)
        try:
            if is_command:
                call = client._append(text, None, None, unknown, seconds, authority)
            else:
                call = client._query(text, None, None, seconds, 0, authority)
            return json.loads(typing.cast(Result, client._calls.wait(call)).reply)
        except Error as error:
            explain(error, Facts("request", size=len(text), is_service=True))
            if not may_succeed_later(error, is_command):
                raise
            if time.monotonic() + 2 * PAUSE_SECONDS > deadline:
                raise
            unknown = error if isinstance(error, Unknown) else None
        pause(PAUSE_SECONDS)


def may_succeed_later(error: Error, is_command: bool) -> bool:
    return is_transient(error, is_command) or getattr(error, "code", 0) == NOT_YET


def describe(item: Json) -> dict[str, typing.Any]:
    return {
        **{name: item[name] for name in ("id", "kind", "call")},
        "args": from_json(item["body"])["args"],
        "state": item["state"],
        "due": format_time(time_of(item["due_us"])),
        "failures": item["failures"],
        "error": item["error"],
    }


@dataclasses.dataclass(frozen=True)
class BackupFile:
    """A backup on this machine. Pass `path` to open_backup(), or to Cluster.recover()."""

    path: pathlib.Path
    time: datetime.datetime  # the backup has the writes up to this time of the log, in UTC
    index: int  # of its last entry
    size: int  # in bytes
    is_before_upgrade: bool  # a migration has written it, so it has the previous release's data
    # It belongs to another installation than this machine's data, for example because it was taken
    # before a join. Always False while the machine has no data.
    is_foreign: bool = False


class Operator:
    """What an operator can do with the timers, the tasks, the keys, the clock and the backups of a
    service. Get it from `service.operator`. Over the network, it needs the right `operate`.

    The methods block, and raise the errors of Service.call(). The leader logs each change.

    A `state` is "failing", "suspended", "pending", "running", "future" or "any". "failing" means
    the items that are suspended, or that have failed 5 times in a row. "future" means the timers
    that were set for an absolute time while the clock was wrong."""

    def __init__(
        self,
        hosted: Hosted,
        directory: pathlib.Path,
        timeout: float,
        machine_name: typing.Callable[[], str],
    ) -> None:
        self._hosted = hosted
        self._directory = directory
        self._machine_name = machine_name
        self._client = hosted.client
        self._timeout = timeout

    def backlog(self) -> list[dict[str, typing.Any]]:
        """Return a row for each function that has stored work. A row has the members kind, call,
        pending, due, running, failing, waiting, suspended, late_us and is_missing."""
        rows = list(self._query({"admin": "backlog"}))
        # While the releases differ, only the leader knows what it can run. It executes commands.
        if [row for row in rows if row.pop("is_tentative", False)]:
            with contextlib.suppress(Error):
                return list(self._command({"admin": "backlog"}))
        return rows

    def work(
        self, state: State = "failing", *, call: str | None = None
    ) -> list[dict[str, typing.Any]]:
        """Return the timers and tasks in a state, optionally only those of the function `call`.
        Each has the members id, kind, call, args, state, due, failures and error."""
        listed = pages(self._query, {"admin": "list", "state": state, "call": call})
        return [describe(item) for page in listed for item in page["items"]]

    def retry(self, *ids: str, call: str | None = None, all: bool = False) -> int:
        """Make failed items due now, with all of their attempts, and return their number. Select
        them by their ids, or select the failing items of the function `call`, or `all` failing
        items. Raises Refused if an id is unknown, or if its item has not failed."""
        return self._change("retry", ids, call, all, "failing")

    def discard(
        self, *ids: str, call: str | None = None, all: bool = False, state: State = "suspended"
    ) -> int:
        """Delete items, and return their number. `call` and `all` select the items in `state`. A
        running task is not interrupted. Raises Refused if an id is unknown."""
        return self._change("discard", ids, call, all, state)

    def resume(self) -> bool:
        """Let a service that was restored as a copy run its timers and tasks from now on. Returns
        whether it was a paused copy. The option `paused` of a replica still applies."""
        return bool(self._command({"admin": "resume"})["was_paused"])

    def reset_clock(self) -> datetime.timedelta:
        """Set the log's time back to the clocks of the majority, and return by how much it went
        back. Correct those clocks first. Delays that began in the future start again. Timers that
        have fired and idempotency keys that have expired are not restored."""
        reply = self._command({"admin": "reset_clock"})
        return MICROSECOND * int(reply["from_us"] - reply["to_us"])

    def shorten_keys(self, lifetime: Duration | None) -> datetime.timedelta:
        """Limit the lifetime of all idempotency keys, including the stored ones, and return the
        lifetime that a new key now gets. A call that is repeated after that time runs again. The
        keys of tasks are not affected. The limit stays until a call with None removes it. Raises
        Refused if `lifetime` is above the declared lifetime."""
        lifetime_us = None if lifetime is None else key_lifetime_us(lifetime)
        reply = self._command({"admin": "shorten_keys", "lifetime_us": lifetime_us})
        return MICROSECOND * int(reply["lifetime_us"])

    def machine_name(self) -> str:
        """Return the name under which the health report lists this machine. A join may change it.
        The name is "" in a client, and before the first start of a machine without the option
        `name`. The call needs no running replica."""
        return self._machine_name()

    def backups(self) -> list[BackupFile]:
        """Return the service's backups on this machine, with the latest data first. These are the
        files *.backup in the directory of the option `backups`, and the backups from before the
        last upgrades. The call needs no running replica. It reads only the start of each file, and
        omits a file whose start is corrupt."""
        files = self._list_backups(self._directory / "upgrades", True)
        if self._hosted.backups:
            files += self._list_backups(self._hosted.backups.directory, False)
        return sorted(files, key=lambda file: (file.time, file.index), reverse=True)

    def _list_backups(self, directory: Path, is_before_upgrade: bool) -> list[BackupFile]:
        status, text, files = lib.list_backups(
            os.fsencode(directory), self._hosted.program, os.fsencode(self._directory)
        )
        check(status, text)
        return [
            BackupFile(
                pathlib.Path(directory, name), time_of(us), index, size, is_before_upgrade, foreign
            )
            for name, size, us, index, foreign in files
        ]

    def _change(
        self, action: str, ids: tuple[str, ...], call: str | None, is_all: bool, state: State
    ) -> int:
        if [bool(ids), bool(call), is_all].count(True) != 1:
            raise TypeError(f"{action}() needs exactly one of ids, call=NAME and all=True")
        selection = {"ids": ids} if ids else {"call": call, "state": state}
        return sum(page["changed"] for page in pages(self._command, {"admin": action, **selection}))

    def _query(self, body: Json) -> Json:
        return send(self._client, body, False, self._timeout)

    def _command(self, body: Json) -> Json:
        return send(self._client, body, True, self._timeout)


class AsyncOperator:
    """The asyncio version of Operator. A change may still be made after a cancellation."""

    def __init__(self, operator: Operator) -> None:
        self._operator = operator

    async def backlog(self) -> list[dict[str, typing.Any]]:
        """See Operator.backlog()."""
        return await asyncio.to_thread(self._operator.backlog)

    async def work(
        self, state: State = "failing", *, call: str | None = None
    ) -> list[dict[str, typing.Any]]:
        """See Operator.work()."""
        return await asyncio.to_thread(self._operator.work, state, call=call)

    async def retry(self, *ids: str, call: str | None = None, all: bool = False) -> int:
        """See Operator.retry()."""
        return await asyncio.to_thread(self._operator.retry, *ids, call=call, all=all)

    async def discard(
        self, *ids: str, call: str | None = None, all: bool = False, state: State = "suspended"
    ) -> int:
        """See Operator.discard()."""
        discard = self._operator.discard
        return await asyncio.to_thread(discard, *ids, call=call, all=all, state=state)

    async def resume(self) -> bool:
        """See Operator.resume()."""
        return await asyncio.to_thread(self._operator.resume)

    async def reset_clock(self) -> datetime.timedelta:
        """See Operator.reset_clock()."""
        return await asyncio.to_thread(self._operator.reset_clock)

    async def shorten_keys(self, lifetime: Duration | None) -> datetime.timedelta:
        """See Operator.shorten_keys()."""
        return await asyncio.to_thread(self._operator.shorten_keys, lifetime)

    async def machine_name(self) -> str:
        """See Operator.machine_name()."""
        return await asyncio.to_thread(self._operator.machine_name)

    async def backups(self) -> list[BackupFile]:
        """See Operator.backups()."""
        # The directory may be on a share that hangs. Python waits for the threads of an executor
        # before it exits, but not for a daemon thread.
        listed = concurrent.futures.Future[list[BackupFile]]()

        def list_files() -> None:
            if listed.set_running_or_notify_cancel():
                try:
                    listed.set_result(self._operator.backups())
                except Exception as error:
                    listed.set_exception(error)

        threading.Thread(target=list_files, name="zmqnet-backups", daemon=True).start()
        return await asyncio.wrap_future(listed)
