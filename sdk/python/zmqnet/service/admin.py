# SPDX-License-Identifier: MIT
"""The requests of the operator's tools, as a replica answers them. They have the form
{"admin": "name", ...}, and docs/reference/service-protocol.md lists them."""

from __future__ import annotations

import time
import typing

from ..results import Refused
from . import exchange, work
from .catalog import Catalog
from .definition import Definition
from .exchange import CONFLICT
from .schema import Misfit
from .store import Store
from .values import Json, Mismatch, show

MALFORMED = 400
NOT_FOUND = 404


def is_request(message: Json) -> bool:
    return type(message) is dict and type(message.get("admin")) is str and "call" not in message


def member(request: Json, name: str, cls: type, is_required: bool = False) -> typing.Any:
    value = request.get(name)
    if type(value) is not cls and (is_required or value is not None):
        raise Refused(MALFORMED, f'"{name}" must be {exchange.CLASS_NAMES[cls]}')
    return value


def answer(request: Json, store: Store, definition: Definition) -> Json:
    if request["admin"] == "backlog":
        rows = work.backlog(store, time.time_ns() // 1000)
        return [
            {**r, "is_missing": (r["kind"], r["call"]) not in definition.attempts} for r in rows
        ]
    if request["admin"] == "check_import":
        exchange.check_empty(store, definition.name)
        return None
    if request["admin"] != "list":
        raise Refused(MALFORMED, f"there is no query {show(request['admin'])} for operators")
    items = select(request, store)
    return {"items": list(map(work.describe, items)), "after": cursor_after(items)}


def select(request: Json, store: Store) -> list[work.Item]:
    if (id := member(request, "id", str)) is not None:
        if not (item := work.find(store, id)):
            raise Refused(NOT_FOUND, f"there is no timer or task with the id {show(id)}")
        return [item]
    wanted = member(request, "state", str, is_required=True)
    states = "".join(state for state, name in work.STATE_NAMES.items() if name == wanted)
    try:
        after = bytes.fromhex(member(request, "after", str) or "")
    except ValueError:
        raise Refused(MALFORMED, '"after" must be from the previous reply') from None
    return work.select(store, states, member(request, "name", str), after)


def cursor_after(items: list[work.Item]) -> str | None:
    return items[-1].entry().hex() if items else None


def perform(
    request: Json, store: Store, definition: Definition, catalog: Catalog, now_us: int
) -> Json:
    action = request["admin"]
    if action in ("retry", "discard"):
        return change_work(request, store, now_us)
    if action not in ("begin_import", "import", "finish_import"):
        raise Refused(MALFORMED, f"there is no command {show(action)} for operators")

    id = member(request, "id", str, is_required=True)
    if action == "begin_import":
        try:
            return exchange.begin_import(store, definition, id, member(request, "header", dict))
        except (Misfit, Mismatch) as error:
            raise Refused(CONFLICT, error) from None
    if catalog.schema.get("import", {}).get("id") != id:
        raise Refused(CONFLICT, "another import has replaced this one")
    if action == "finish_import":
        exchange.finish_import(store)
        return None
    text = exchange.join_parts(store, member(request, "text", str, is_required=True))
    loader = exchange.Loader(store, definition, catalog, now_us)
    for number, line in enumerate(text.split(b"\n"), member(request, "line", int) or 1):
        try:
            if line.strip():
                loader.load(exchange.parse_line(line))
        except (Mismatch, Refused) as error:
            raise Refused(MALFORMED, f"line {number}: {error}") from None
    return None


def change_work(request: Json, store: Store, now_us: int) -> int:
    """Returns the number of items that it has changed. Only a suspended item can be retried,
    because a pending timer must not fire early."""
    is_retry = request["admin"] == "retry"
    state = "suspended" if is_retry else member(request, "state", str)
    changed_n = 0
    for id in dict.fromkeys(map(str, member(request, "ids", list, is_required=True))):
        item = work.find(store, id)
        if not item or state not in (None, work.STATE_NAMES[item.state]):
            continue
        if is_retry:
            work.resume(store, item, now_us)
        else:
            work.delete(store, item)
        changed_n += 1
    return changed_n
