# SPDX-License-Identifier: MIT
"""The subcommands export, import, shell and rehearse: docs/guides/service-data.md."""

import argparse
import code
import contextlib
import os
import secrets
import sys
import typing

from pydantic_core import from_json, to_json

from .. import _native as lib
from ..results import Error
from ..service import exchange, layout, opening, reports, upgrades
from ..service.backups import deploy_on, now_us, read_export
from ..service.catalog import read_schema
from ..service.definition import Definition
from ..service.operators import describe
from ..service.release import compare
from ..service.schema import Misfit
from ..service.store import Store, request, stored_items
from ..service.testing import Sandbox
from ..service.values import Json
from .copies import copy_state, progress, say
from .target import Target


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
    if arguments.force:
        options.append("--force")
    command = [reports.find_command(), "export", "--jsonl", *options, "--", arguments.file]
    os.execve(command[0], command, reports.environment())


# ---- import ----


def import_(arguments: argparse.Namespace) -> None:
    """Loads the file into a copy first. So an invalid file, or a migration that fails on its data,
    changes nothing in the service."""
    target = Target(arguments, needs_class=True)
    settings = target.settings
    creates_cluster = settings.is_managed and not settings.options["join"]
    is_new = creates_cluster and not lib.stored_services(bytes(settings.directory))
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
        lines = progress(exchange.lines_of(store), "sent {} lines", total)
        load_lines(*exchange.split_header(lines), target.command)
    say(f"imported {target.name} ({summary_of(store)})")


def load_file(path: str, cls: type) -> Store:
    definition = Definition(cls)
    try:
        with open(sys.stdin.fileno() if path == "-" else path, "rb") as file:
            lines = iter(()) if path == os.devnull else exchange.read_lines(file)
            header, lines = exchange.split_header(progress(lines, "checked {} lines"))
            if header and header.get("version") in range(1, definition.version):
                deploy_on(world := read_export(header, lines), cls)
            else:
                world = load_with_class(header, lines, cls)
                compare(definition, world.read())  # only now can it tell which fields are absent
    except (Error, Misfit) as error:
        raise Error(f"{path}: {error}. Nothing was imported") from error.__cause__
    store, fields = world.read(), definition.fields.values()
    if absent := [
        field.key for field in fields if not store.get(layout.FIELD + field.key.encode())
    ]:
        say(f"these fields are not in the file, and keep their defaults: {', '.join(absent)}")
    return store


def load_with_class(header: Json, lines: typing.Iterator[bytes], cls: type) -> lib.World:
    """Sends the lines to a sandbox, which checks them as a replica does."""
    world = lib.World(now_us())
    sandbox: Sandbox[object] = deploy_on(world, cls)

    def send(body: Json) -> Json:
        return from_json(sandbox._reply(sandbox._send(to_json(body), True, lib.AUTHORITY_OPERATOR)))

    load_lines(header, lines, send)
    return world


def load_lines(
    header: Json, lines: typing.Iterator[bytes], send: typing.Callable[[Json], Json]
) -> None:
    id = secrets.token_hex(8)
    declared = header and header.pop("declared", None)  # a leader of 0.5.0 refuses it in the header
    while not send({"admin": "begin_import", "id": id, "header": header, "declared": declared}):
        pass
    for number, text in exchange.batches(lines, is_export=bool(header)):
        for start in range(0, len(text), exchange.BATCH_CHARACTERS):
            part = text[start : start + exchange.BATCH_CHARACTERS]
            send({"admin": "import", "id": id, "line": number, "text": part})
    send({"admin": "finish_import", "id": id})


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
    limit = target.options["records_bytes_max"]
    limit = limit.get(target.cls) if isinstance(limit, dict) else limit
    result = upgrades.rehearse_among(
        len(target.classes), target.cls, arguments.source, target.name, limit, arguments.unused
    )
    print(result, flush=True)
    if result.problems:
        raise Error(f"this release does not fit the data (problems: {len(result.problems):,})")
