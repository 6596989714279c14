# SPDX-License-Identifier: MIT
"""The subcommands export, import, shell and rehearse: docs/guides/service-data.md."""

from __future__ import annotations

import argparse
import code
import collections
import contextlib
import itertools
import os
import secrets
import sys
import time
import typing

from pydantic_core import from_json, to_json

from .. import _native as lib
from ..results import Error, Refused
from ..service import exchange, layout, opening, reports
from ..service.backups import deploy_on, now_us, read_backup
from ..service.catalog import read_schema
from ..service.election import services_in
from ..service.executor import decode_args
from ..service.operators import describe
from ..service.replica import STEP_SECONDS
from ..service.state import Call
from ..service.store import Store, request, stored_items
from ..service.testing import Sandbox
from ..service.values import Json, Mismatch
from .copies import copy_state, progress, say
from .target import Target

# Of one request of an import. A character takes at most 6 bytes in JSON, so it fits into 1 MiB.
BATCH_CHARACTERS = 128 << 10
PROBLEMS_SHOWN = 10
END = {"type": "end"}


def summary_of(store: Store) -> str:
    of_core = request(store, {"admin": "count"})
    counts = {
        "rows": store.count(*layout.range_of(layout.TABLE)),
        "fields": store.count(*layout.range_of(layout.FIELD)),
        "timers and tasks": of_core["items"],
        "idempotency keys": of_core["keys"],
    }
    return ", ".join(f"{noun}: {count:,}" for noun, count in counts.items())


# ---- export ----


def export(arguments: argparse.Namespace) -> None:
    """Finds the service, and then becomes `zmqnet export`."""
    target = Target(arguments)
    if arguments.backup:
        options = [f"--backup={arguments.backup}", f"--log-name={target.name}"]
    else:
        target.query({"schema": None})  # explains better why a service does not answer
        options = reports.routes_to(target.route, target.name)[-1]
    command = [reports.find_command(), "export", "--jsonl", *options, "--", arguments.file]
    os.execve(command[0], command, reports.environment())


# ---- import ----


def import_(arguments: argparse.Namespace) -> None:
    """Loads the file into a copy first. So an invalid file, or a migration that fails on its data,
    changes nothing in the service."""
    target = Target(arguments, needs_class=True)
    settings = target.settings
    is_new = settings.is_solo and not services_in(settings.directory)
    if not is_new:
        target.query({"admin": "check_import"})
    store = load_file(arguments.file, target.cls)
    with contextlib.ExitStack() as stack:
        if is_new:
            say(f"creating a new service in {settings.directory}")
            opening.launcher.intercepted = None
            options = target.options | {"replica": True, "paused": True}
            stack.enter_context(opening.open_all(*target.classes, **options))
        total = exchange.count_lines(store)
        load_lines(progress(exchange.lines_of(store), "sent {} lines", total), target.command)
    say(f"imported {target.name} ({summary_of(store)})")


def load_file(path: str, cls: type) -> Store:
    world = lib.World(now_us())
    sandbox: Sandbox[object] = deploy_on(world, cls)

    def send(body: Json) -> Json:
        return from_json(sandbox._reply(sandbox._send(to_json(body), True, lib.AUTHORITY_OPERATOR)))

    try:
        with open(sys.stdin.fileno() if path == "-" else path, "rb") as file:
            if not file.peek(1) and path != os.devnull:  # its producer has probably failed
                raise Error("the input is empty")
            load_lines(progress(file, "checked {} lines"), send)
        deploy_on(world, cls)
    except Error as error:
        raise Error(f"{path}: {error}. Nothing was imported") from error.__cause__
    store, fields = world.read(), sandbox._executor.definition.fields.values()
    if absent := [
        field.key for field in fields if not store.get(layout.FIELD + field.key.encode())
    ]:
        say(f"these fields are not in the file, and keep their defaults: {', '.join(absent)}")
    return store


def load_lines(lines: typing.Iterator[bytes], send: typing.Callable[[Json], Json]) -> None:
    id = secrets.token_hex(8)
    first = next(lines, b"").removeprefix(b"\xef\xbb\xbf")  # a byte order mark
    header = parse(first)
    if header.get("type") != "schema":
        header, lines = None, itertools.chain([first], lines)
    while not send({"admin": "begin_import", "id": id, "header": header}):
        pass
    for number, text in batches(lines, is_export=bool(header)):
        for start in range(0, len(text), BATCH_CHARACTERS):
            part = text[start : start + BATCH_CHARACTERS]
            send({"admin": "import", "id": id, "line": number, "text": part})
    send({"admin": "finish_import", "id": id})


def parse(line: bytes) -> Json:
    """An invalid line gives an empty object here, and an error when it is loaded."""
    with contextlib.suppress(Mismatch):
        if type(json := exchange.parse_line(line)) is dict:
            return json
    return {}


def batches(lines: typing.Iterator[bytes], is_export: bool) -> typing.Iterator[tuple[int, str]]:
    """The number of the first line of each batch, and its text."""
    first, text, has_ended = 1 + is_export, "", False
    for number, line in enumerate(lines, first):
        if has_ended and line.strip():
            raise Error(f"line {number} follows the line of the type end")
        if has_ended := has_ended or (b'"end"' in line and parse(line) == END):
            continue
        if text and len(text) + len(line) >= BATCH_CHARACTERS:
            yield first, text
            first, text = number, ""
        try:
            text += line.decode().rstrip("\n") + "\n"
        except UnicodeDecodeError:
            raise Error(f"line {number} is not valid UTF-8") from None
    if is_export and not has_ended:
        raise Error('the file is incomplete, because it does not end with {"type":"end"}')
    yield first, text


# ---- shell ----


def shell(arguments: argparse.Namespace) -> None:
    target = Target(arguments, needs_class=True)
    world = copy_state(target, arguments.backup)
    version = read_schema(world.read())["version"]
    call = deploy_on(world, target.cls)._executor.begin_query(world.read())
    definition = call.definition
    if definition.version > version:
        say(f"the copy has been migrated from version {version} to version {definition.version}")
    names = {
        **vars(sys.modules[target.cls.__module__]),
        "__name__": "__main__",
        "state": call.state,
    }
    names["work"] = list(map(describe, stored_items(call.store)))
    if not sys.stdin.isatty():
        exec(compile(sys.stdin.read(), "<stdin>", "exec"), names)
        return
    with contextlib.suppress(ImportError):
        import readline
        import rlcompleter

        readline.set_completer(rlcompleter.Completer(names).complete)
        readline.parse_and_bind("tab: complete")
    members = [*definition.fields, *definition.tables, *definition.indexes]
    members += [f"{name}()" for name in definition.queries]
    banner = (
        f"`state` is a read-only copy of {target.name}. It has {', '.join(members)}.\n"
        "`work` is a list of its timers and tasks. Press Ctrl-D to exit."
    )
    code.interact(banner, local=names, exitmsg="")


# ---- rehearse ----


def rehearse(arguments: argparse.Namespace) -> None:
    target = Target(arguments, needs_class=True)
    world = read_backup(arguments.backup, target.name)
    version, since = read_schema(world.read())["version"], time.monotonic()
    print(f"the backup has version {version} ({summary_of(world.read())})", flush=True)
    try:
        call = deploy_on(world, target.cls)._executor.begin_query(world.read())
    except Error as error:
        raise Error(f"the deploy would fail: {error}") from error.__cause__
    seconds, migrations = time.monotonic() - since, call.definition.migrations
    for number in range(version + 1, call.definition.version + 1):
        print(f"migration {number} ({migrations[number].__name__}) has succeeded")
    print(f"new indexes and migrations have taken {seconds:.1f} s", flush=True)
    if seconds > STEP_SECONDS:
        say(f"warning: a replica interrupts any single migration after {STEP_SECONDS:g} s")

    problems = [*unreadable_records(call), *unrunnable_work(call)]
    for problem in problems[:PROBLEMS_SHOWN]:
        print(problem, flush=True)
    if problems:
        raise Error(f"this release does not fit the data (problems: {len(problems):,})")
    print("this release can read all records, and has the functions of all timers and tasks")


def unreadable_records(call: Call) -> typing.Iterator[str]:
    for field in call.definition.fields.values():
        try:
            call.load(field)
        except Mismatch as mismatch:
            yield str(mismatch)
    for table in call.definition.tables.values():
        rows, keys = call.rows_of(table), layout.range_of(table.prefix)
        what = f"checked {{}} rows of {table.name}"
        for key, record in progress(call.store.scan(*keys), what, call.store.count(*keys)):
            try:
                rows.key_of(row := rows.at(key[len(table.prefix) :], record))
                rows.value_of(row)
            except Mismatch as mismatch:
                yield str(mismatch)
            call.extras.clear()


def unrunnable_work(call: Call) -> typing.Iterator[str]:
    definition = call.definition
    missing: collections.Counter[tuple[str, str]] = collections.Counter()
    for item in stored_items(call.store):
        kind, name = item["kind"], item["call"]
        if kind == exchange.PERIODIC:  # which a release may simply drop
            continue
        signatures = definition.tasks if kind == exchange.TASK else definition.commands
        if name not in signatures:
            missing[kind, name] += 1
            continue
        try:
            decode_args(signatures[name], from_json(item["body"]))
        except Refused as refused:
            yield f"the {kind} {item['id']} could not run: {refused}"
    for (kind, name), count in missing.items():
        yield f"this release does not have {name}, so its {kind}s would wait ({count:,} are stored)"
