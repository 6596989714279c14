# SPDX-License-Identifier: MIT
"""sql() and export(). They run the command `zmqnet`, because only the command contains SQLite."""

import base64
import contextlib
import datetime
import decimal
import enum
import json
import math
import os
import pathlib
import shutil
import subprocess
import typing
import uuid

from .. import _native as lib
from .._answers import logger
from ..results import Error, NeverSent, failure
from .handle import Handle
from .replica import Settings
from .values import Json, show

Path = str | os.PathLike[str]
Source = Handle[typing.Any] | Path

# For the codes of the command's errors.
STATUSES = {
    "usage": lib.EINVAL,
    "config": lib.ECONFIG,
    "no_quorum": lib.ENOLEADER,
    "unknown": lib.EUNKNOWN,
    "never_sent": lib.ENEVERSENT,
    "security": lib.ESECURITY,
}


def sql(
    source: Source, query: str, /, *values: object, timeout: float | None = None
) -> list[dict[str, typing.Any]]:
    """Run a read-only SQL query on a temporary copy of a service's data, and return its rows.

        zmqnet.sql(shop, "SELECT item, sum(total) AS total FROM orders GROUP BY item")

    source   An open service, or the path of a backup.
    values   One value for each ? in the query. Times, decimals and bytes are converted as they are
             in the columns.
    timeout  Seconds for the copy and the query. By default there is no limit.

    A row maps the name of each column to None, an int, a float, a str or bytes. A decimal with
    more than 15 digits is a str, because a float would round it.

    The copy includes every command that was acknowledged before the call. Each call copies all
    data, so use it for reports, and not for every request. The call blocks, so use
    asyncio.to_thread() in asyncio.

    Raises Error with the name "EINVAL" if the query is wrong, and Unknown after a timeout. It can
    also raise NoLeader, NeverSent or another Error."""
    request = json.dumps([query, *map(json_of, values)], ensure_ascii=False).encode()
    lines = run("sql", source, "-", request, timeout)
    return [{name: value_of(cell) for name, cell in line["row"].items()} for line in lines]


def export(source: Source, path: Path, /, *, timeout: float | None = None) -> None:
    """Write a service's data to a SQLite file, or as JSON Lines if `path` ends with ".jsonl".

    Only its owner can read the file. An existing file is replaced only if it is an export in the
    same format, and only by a complete export.

    `source`, `timeout` and the errors are as for sql()."""
    run("export", source, os.path.join(os.curdir, path), b"", timeout)


def json_of(value: object) -> Json:
    """The command reads the tags of Node.js."""
    if isinstance(value, enum.Enum):
        value = value.value
    if isinstance(value, decimal.Decimal):
        return {"$decimal": str(value)}
    if isinstance(value, datetime.timedelta):
        value = value.total_seconds()
    if isinstance(value, float) and not math.isfinite(value):
        value = {"$number": json.dumps(value)}
    elif isinstance(value, bytes):
        value = {"$bytes": base64.b64encode(value).decode()}
    elif isinstance(value, datetime.datetime):
        value = {"$date": value.isoformat()}
    elif isinstance(value, datetime.time):
        moment = datetime.datetime.combine(datetime.date(2000, 1, 1), value)
        value = str((moment - (value.utcoffset() or datetime.timedelta())).time())
    elif isinstance(value, (datetime.date, uuid.UUID)):
        value = str(value)
    elif not isinstance(value, (type(None), int, float, str)):
        raise TypeError(f"{show(value)} cannot be a value in SQL. Convert it to a str or a number")
    return value


def value_of(cell: Json) -> typing.Any:
    return base64.b64decode(cell["$bytes"]) if type(cell) is dict else cell


# ---- the command ----


def find_command() -> str:
    """A wheel contains the command. Otherwise it is installed beside the library."""
    bundled = pathlib.Path(__file__).parents[1] / "bin/zmqnet"
    if command := str(bundled) if bundled.exists() else shutil.which("zmqnet"):
        return command
    raise Error("SQL and exports need the command `zmqnet`, which is not in the PATH", lib.ECONFIG)


def environment() -> dict[str, str]:
    """Without the variables that the command would take for its own options."""
    return {name: value for name, value in os.environ.items() if not name.startswith("ZMQNET_")}


def routes_to(settings: Settings, name: str) -> list[list[str]]:
    """The options with which the command reaches this running service, in the order of preference.
    Like a call, the command uses the network while the local replica is down."""
    key = [f"--key={settings.key_file}"] if settings.key_file else []
    local = [f"--data={settings.directory}", f"--log-name={name}"]
    network = [f"--peers={settings.peers}", f"--log-name={name}", *key]
    if settings.asks_for_peers or settings.is_managed:
        return [local]
    return [local, network] if settings.uses_socket else [network]


def run(verb: str, source: Source, operand: str, input: bytes, timeout: float | None) -> list[Json]:
    """Returns the objects that the command prints before its verdict. The user's data belongs in
    `input`, because other users can see the arguments of a process."""
    if not isinstance(source, Handle):
        return run_with([f"--backup={os.fspath(source)}"], verb, operand, input, timeout)
    *preferred, last = routes_to(source._host.settings, source._hosted.program)
    for options in preferred:
        with contextlib.suppress(NeverSent):
            return run_with(options, verb, operand, input, timeout)
    return run_with(last, verb, operand, input, timeout)


def run_with(
    options: list[str], verb: str, operand: str, input: bytes, timeout: float | None
) -> list[Json]:
    command = [find_command(), verb, "--json", "--quiet", *options, "--", operand]
    with subprocess.Popen(
        command,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        env=environment(),
    ) as process:
        try:
            output, errors = process.communicate(input, timeout)
        except subprocess.TimeoutExpired:
            raise failure(lib.EUNKNOWN, f"{verb}() has not finished within {timeout} s") from None
        finally:
            process.terminate()  # not kill(), so that the command removes its temporary files

    *lines, rest = output.split(b"\n")
    objects = [json.loads(line) for line in lines]
    if rest or not objects or "ok" not in objects[-1]:
        why = errors.decode(errors="replace").strip()
        raise Error(f"`zmqnet {verb}` has ended with the code {process.returncode}. {why}".strip())
    verdict = objects.pop()
    if error := verdict.get("error"):
        hint = error["hint"] and f". {error['hint'][0].upper()}{error['hint'][1:]}"
        raise failure(STATUSES.get(error["code"], lib.ESYSTEM), error["message"] + hint)
    for warning in verdict["warnings"]:
        logger.warning("%s", warning)
    return objects
