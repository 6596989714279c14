# SPDX-License-Identifier: MIT
"""The subcommands work, retry and discard: docs/guides/timers-and-tasks.md."""

from __future__ import annotations

import argparse
import itertools
import json
import typing

from .. import _native as lib
from ..results import Error
from ..service.values import Json
from ..service.work import BATCH_MAX
from .copies import say
from .target import Target

COLUMNS = ("kind", "call", "pending", "due", "running", "suspended")
STATES = ("suspended", "pending", "running")
ANY = "any"
ITEMS_SHOWN = 20
ARGS_CHARACTERS_MAX = 200


def states_of(state: str) -> tuple[str, ...]:
    return STATES if state == ANY else (state,)


def backlog_of(target: Target, name: str | None) -> list[Json]:
    return [row for row in target.query({"admin": "backlog"}) if name in (None, row["call"])]


def count(rows: list[Json], state: str) -> int:
    return sum(row[each] for row in rows for each in states_of(state))


def items_of(target: Target, state: str, name: str | None) -> typing.Iterator[Json]:
    for each in states_of(state):
        request = {"admin": "list", "state": each, "name": name}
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
    rows = backlog_of(target, arguments.call)
    if rows:
        print_table(rows)
    else:
        print(f"{arguments.call or target.name} has no timers or tasks")
    members = (target.query({"schema": None}) or {}).get("members", {})
    if paused := sorted(name for name, member in members.items() if member.get("paused")):
        print(f"timers and tasks are paused at {', '.join(paused)}")
    for item in itertools.islice(items_of(target, state, arguments.call), ITEMS_SHOWN):
        print_item(item)
    if (more_n := count(rows, state) - ITEMS_SHOWN) > 0:
        print(f"\n{more_n:,} more are not shown. The option --json lists all of them")


def chosen_ids(target: Target, arguments: argparse.Namespace, action: str) -> list[str]:
    if [bool(arguments.ids), arguments.all, bool(arguments.call)].count(True) != 1:
        raise Error(
            f"nothing is selected to {action}. Pass ids, --call NAME, or --all", lib.ECONFIG
        )
    if not arguments.ids:
        rows, state = backlog_of(target, arguments.call), arguments.state
        if arguments.call and not rows:
            raise Error(f"{target.name} has no timers or tasks for a function {arguments.call}")
        if action == "discard" and (others_n := count(rows, ANY) - count(rows, state)):
            say(
                f"items that are kept because they are not {state}: {others_n:,}. "
                "To discard them too, add --state any"
            )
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
    state = None if arguments.ids or arguments.state == ANY else arguments.state
    batches = (ids[start : start + BATCH_MAX] for start in range(0, len(ids), BATCH_MAX))
    return sum(target.command({"admin": action, "ids": batch, "state": state}) for batch in batches)


def retry(arguments: argparse.Namespace) -> None:
    print(f"{change(arguments, 'retry'):,} will be retried")


def discard(arguments: argparse.Namespace) -> None:
    print(f"{change(arguments, 'discard'):,} discarded")
