# SPDX-License-Identifier: MIT
"""The requests of an import and of a new worker, as a replica answers them. The core answers all
other requests of the tools. docs/reference/service-protocol.md lists them."""

import typing

from .._answers import logger
from ..results import Refused
from . import exchange
from .catalog import Catalog
from .definition import Definition
from .exchange import CONFLICT
from .renames import has_data
from .schema import Misfit
from .store import Store
from .values import Json, Mismatch, show

MALFORMED = 400


def name_of(request: Json) -> str:
    if type(request) is not dict or type(request.get("admin")) is not str:
        raise Refused(MALFORMED, 'a request is JSON of the form {"admin": "name", ...}')
    return str(request["admin"])


def member(request: Json, name: str, cls: type, is_required: bool = False) -> typing.Any:
    value = request.get(name)
    if type(value) is not cls and (is_required or value is not None):
        raise Refused(MALFORMED, f'"{name}" must be {exchange.CLASS_NAMES[cls]}')
    return value


def answer(request: Json, store: Store, definition: Definition) -> Json:
    if name_of(request) == "has_data":
        name = member(request, "name", str, is_required=True)
        return has_data(store, name, member(request, "member", str))
    if name_of(request) != "check_import":
        raise Refused(MALFORMED, f"there is no query {show(request['admin'])} for operators")
    exchange.check_empty(store, definition.name)
    return None


def perform(
    request: Json,
    store: Store,
    definition: Definition,
    catalog: Catalog,
    now_us: int,
    is_logged: bool,
) -> Json:
    action = name_of(request)
    if action not in ("begin_import", "import", "finish_import"):
        raise Refused(MALFORMED, f"there is no command {show(action)} for operators")

    id = member(request, "id", str, is_required=True)
    if action == "begin_import":
        header, declared = member(request, "header", dict), member(request, "declared", dict)
        if header and declared:
            header = {**header, "declared": declared}
        try:
            is_ready = exchange.begin_import(store, definition, id, header)
        except (Misfit, Mismatch) as error:
            raise Refused(CONFLICT, error) from None
        if is_ready and is_logged:
            logger.warning("%s: an operator has begun an import", definition.name)
        return is_ready
    if catalog.schema.get("import", {}).get("id") != id:
        raise Refused(CONFLICT, "another import has replaced this one")
    if action == "finish_import":
        exchange.finish_import(store)
        if is_logged:
            logger.warning("%s: an operator has finished an import", definition.name)
        return None
    text = exchange.join_parts(store, member(request, "text", str, is_required=True))
    loader = exchange.Loader(store, definition, catalog, now_us)
    try:
        loader.load_text(text, member(request, "line", int) or 1)
    except Mismatch as error:
        raise Refused(MALFORMED, error) from None
    return None
