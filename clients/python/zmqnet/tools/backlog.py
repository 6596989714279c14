# SPDX-License-Identifier: MIT
"""The subcommands work, retry and discard: docs/guides/timers-and-tasks.md."""

from __future__ import annotations

import argparse
import itertools
import json
import typing

from .. import _library as lib
from ..results import Error
from ..service.values import Json
from ..service.work import BATCH_MAX
from .target import Target

COLUMNS = ("kind", "call", "pending", "due", "running", "suspended")
ITEMS_SHOWN = 20
ARGS_CHARACTERS_MAX = 200


def items_of(target: Target, state: str, name: str | None) -> typing.Iterator[Json]:
    request = {"admin": "list", "state": state, "name": name}
    while (page := target.query(request))["items"]:
        yield from page["items"]
        request["after"] = page["after"]


def printable(text: str) -> str:
    """Keys and errors may come from the users of the service, and must not control the terminal."""
    return "".join(c if c.isprintable() else ascii(c)[1:-1] for c in text)


def print_table(rows: list[Json]) -> None:
    table = [list(COLUMNS), *([str(row[column]) for column in COLUMNS] for row in rows)]
    widths = [max(map(len, column)) for column in zip(*table)]
    for cells in table:
        names, numbers = map(str.ljust, cells[:2], widths), map(str.rjust, cells[2:], widths[2:])
        print(*names, *numbers, sep="  ")
    for row in rows:
        if row["is_missing"]:
            print(f"{row['call']} waits for a release that has it")


def print_item(item: Json) -> None:
    args = json.dumps(item["args"], ensure_ascii=False)
    if len(args) > ARGS_CHARACTERS_MAX:
        args = args[:ARGS_CHARACTERS_MAX] + " ..."
    when = "suspended since" if item["state"] == "suspended" else f"{item['state']}, due at"
    print(f"\n{printable(item['id'])}  {when} {item['due']}")
    print(f"  {item['kind']} {item['call']} {printable(args)}")
    if item["error"]:
        print(f"  {printable(item['error'])}")


def work(arguments: argparse.Namespace) -> None:
    target, state = Target(arguments), arguments.state
    if arguments.json:
        for item in items_of(target, state, arguments.call):
            print(json.dumps(item))
        return
    rows = [r for r in target.query({"admin": "backlog"}) if arguments.call in (None, r["call"])]
    if rows:
        print_table(rows)
    else:
        print(f"{arguments.call or target.name} has no timers or tasks")
    members = (target.query({"schema": None}) or {}).get("members", {})
    if paused := sorted(name for name, member in members.items() if member.get("paused")):
        print(f"timers and tasks are paused at {', '.join(paused)}")
    for item in itertools.islice(items_of(target, state, arguments.call), ITEMS_SHOWN):
        print_item(item)
    if (more_n := sum(row[state] for row in rows) - ITEMS_SHOWN) > 0:
        print(f"\n{more_n:,} more are {state}. The option --json lists all of them")


def chosen_ids(target: Target, arguments: argparse.Namespace, action: str) -> list[str]:
    state = getattr(arguments, "state", "suspended")
    if [bool(arguments.ids), arguments.all, bool(arguments.call)].count(True) != 1:
        raise Error(f"say what to {action}: give ids, or --call NAME, or --all", lib.ECONFIG)
    if not arguments.ids:
        return [item["id"] for item in items_of(target, state, arguments.call)]
    for id in arguments.ids:
        [item] = target.query({"admin": "list", "id": id})["items"]
        if action == "retry" and item["state"] != "suspended":
            raise Error(f"{id} is {item['state']}. Only a suspended timer or task can be retried")
    return list(arguments.ids)


def change(arguments: argparse.Namespace, action: str) -> int:
    target = Target(arguments)
    ids = chosen_ids(target, arguments, action)
    # A command may replace a timer meanwhile, and the new timer must not be discarded with it.
    state = None if arguments.ids else getattr(arguments, "state", None)
    batches = (ids[start : start + BATCH_MAX] for start in range(0, len(ids), BATCH_MAX))
    return sum(target.command({"admin": action, "ids": batch, "state": state}) for batch in batches)


def retry(arguments: argparse.Namespace) -> None:
    print(f"{change(arguments, 'retry'):,} will be retried")


def discard(arguments: argparse.Namespace) -> None:
    print(f"{change(arguments, 'discard'):,} discarded")
