# SPDX-License-Identifier: MIT
"""Imports JSON Lines: docs/guides/service-data.md has the format.

An import takes many transactions, so the stored schema marks it as unfinished until the last one.
Meanwhile the service runs no calls and no work. The leader checks each line and computes the index
entries itself, so a client never writes raw records."""

import codecs
import contextlib
import itertools
import re
import typing
import uuid

from pydantic_core import from_json, to_json

from ..results import Error, Refused
from . import foreign, layout
from .catalog import FORMAT, Catalog, read_schema, schema_text, split_row, timed
from .definition import Definition
from .methods import ATTEMPTS_MAX, KEY_MAX
from .release import merge
from .renames import Suspect, declared_by, find_refusal, suspects_among
from .rows import check_sizes
from .store import Store, pages, request, stored_items
from .values import HALF_PAIR, TEXT_KINDS, Codec, Json, Mismatch, Scope, dump, format_time
from .values import has_half_pair, show

DATA = (layout.FIELD, layout.TABLE)
DERIVED = (layout.INDEX, layout.PART)
TIMER, PERIODIC, TASK = KINDS_OF_WORK = ("timer", "periodic", "task")
PARTS_MAX = 128
CONFLICT = 409
# Of one request of an import. A character takes at most 6 bytes in JSON, so it fits into 1 MiB.
BATCH_CHARACTERS = 128 << 10
END = {"type": "end"}

# The members of each type of line, with their classes: the required ones, and the optional ones.
OF_WORK = {"args": dict, "optional": list, "failures": int, "suspended": bool, "error": str}
MEMBERS: dict[str, tuple[dict[str, type], dict[str, type]]] = {
    "schema": ({"format": int, "version": int, "fields": dict}, {"declared": dict}),
    "field": ({"name": str, "value": object}, {}),
    "row": ({"table": str, "key": object, "value": object}, {}),
    "timer": ({"call": str, "due": str}, {**OF_WORK, "id": str, "key": str}),
    "periodic": ({"call": str, "due": str}, OF_WORK),
    "task": ({"call": str}, {**OF_WORK, "id": str, "due": str}),
    "idempotency_key": (
        {"key": str, "time": str, "code": int, "hashes": list, "reply": str},
        {"version": int},
    ),
    "key_hold": ({"key": str, "task": str}, {"until": str}),
    "end": ({}, {}),
}
CLASS_NAMES = {
    dict: "an object",
    list: "an array",
    int: "an integer",
    bool: "true or false",
    str: "a string",
}

# The usual reasons why a line is not a JSON object, for its error. The first match counts.
UTF_16 = re.compile(rb"\xff\xfe|\xfe\xff|[^\0]\0|\0[^\0]")
MISTAKES = {
    r"^\[": "must be an object, but it starts a JSON array. Write one object on each line, "
    "without the brackets and the commas between them",
    r"^(#|//|/\*)": "is a comment, which JSON does not allow. Remove it",
    r"^```": "is a code fence of Markdown. Remove it",
    r"\}\r\s*\{": "has several objects, because a CR alone does not end a line. "
    "Convert the line ends to LF",
    r",\s*[]}]+$|\},$": "has a trailing comma, which JSON does not allow. Remove it",
    r"[{\[,]$": "has only a part of an object, as in pretty-printed JSON. "
    "Write each object on one line",
}


# ---- from the checked copy to the service ----


def count_lines(store: Store) -> int:
    counts = request(store, {"admin": "count"})
    return int(2 + count_data(store) + counts["items"] + counts["keys"] + counts["holds"])


def count_data(store: Store) -> int:
    return sum(store.count(*layout.range_of(prefix)) for prefix in DATA)


def time_text(time_us: int) -> str:
    return format_time(layout.time_of(time_us))


def lines_of(store: Store) -> typing.Iterator[bytes]:
    """The lines that an import sends to the service, after it has checked and migrated the file in
    memory. They are those that `zmqnet export` would write for this store."""
    schema = read_schema(store)
    names = [name for members in MEMBERS["schema"] for name in members if name in schema]
    yield to_json({"type": "schema", **{name: schema[name] for name in names}})
    for key, text in store.scan(*layout.range_of(layout.FIELD)):
        yield b'{"type":"field","name":%b,"value":%b}' % (to_json(key[1:].decode()), text)
    for name in sorted(schema["fields"]):
        head = b'{"type":"row","table":%b' % to_json(name)
        for _, record in store.scan(*layout.range_of(layout.table_prefix(name))):
            yield b'%b,"key":%b,"value":%b}' % (head, *split_row(record))
    for item in stored_items(store):
        yield to_json(line_of(item))
    for page in pages(lambda body: request(store, body), {"admin": "list_keys"}):
        for outcome in page["keys"]:
            time = time_text(outcome.pop("time_us"))
            yield to_json(
                {"type": "idempotency_key", "key": outcome["key"], "time": time, **outcome}
            )
    for page in pages(lambda body: request(store, body), {"admin": "list_holds"}):
        for hold in page["holds"]:
            until = {"until": time_text(until_us)} if (until_us := hold.pop("until_us")) else {}
            yield to_json({"type": "key_hold", **hold, **until})
    yield b'{"type":"end"}'


def line_of(item: Json) -> Json:
    line: Json = {"type": item["kind"]}
    if item["id"].startswith(f"{TIMER}:"):
        line["key"] = item["id"].partition(":")[2]
    elif item["kind"] != PERIODIC:
        line["id"] = item["id"]
    line.update(from_json(item["body"]), due=time_text(item["due_us"]))
    is_suspended = item["state"] == "suspended"
    history = dict(failures=item["failures"], suspended=is_suspended, error=item["error"])
    return {**line, **{name: value for name, value in history.items() if value}}


# ---- import ----


def parse_line(text: bytes) -> Json:
    try:
        return from_json(text, allow_inf_nan=False)
    except ValueError as error:
        if has_half_pair(text):
            raise Mismatch(HALF_PAIR, "it") from None
        why = str(error).replace("at line 1 column", "at column")
        raise Mismatch(f"is not valid JSON: {why}", "it") from None


def read_lines(file: typing.Iterable[bytes]) -> typing.Iterator[bytes]:
    """Checks the syntax of each line of a file, so that an error names the first mistake, and not
    one of its consequences. Raises Error."""
    is_empty = True
    for number, line in enumerate(file, 1):
        line = line.removeprefix(codecs.BOM_UTF8)
        try:
            if line.strip():
                is_empty = False
                json = parse_line(line)
                if type(json) is not dict or json.get("type") == "schema":
                    check_line(json)
        except Mismatch as mismatch:
            raise Error(f"line {number}{explain(line, mismatch)}") from None
        yield line
    if is_empty:  # its producer has probably failed
        raise Error("the input is empty")


def explain(line: bytes, mismatch: Mismatch) -> str:
    """The text that follows the number of an invalid line."""
    if UTF_16.match(line):
        return " is in UTF-16. Convert the file to UTF-8"
    is_cut = not line.endswith(b"\n") and line.startswith(b"{") and b"\r" not in line
    ending = ". The file ends in this line, so it may be incomplete" if is_cut else ""
    try:
        text = line.decode().strip()
    except UnicodeDecodeError:
        return " is not valid UTF-8" + (ending or ". Convert the file to UTF-8, or unpack it")
    for pattern, mistake in MISTAKES.items():
        if re.search(pattern, text) and not is_cut:
            return f" {mistake}"
    return f": {mismatch}{ending}"


def peek(line: bytes) -> Json:
    """An invalid line gives an empty object here, and an error when it is loaded."""
    with contextlib.suppress(Mismatch):
        if type(json := parse_line(line)) is dict:
            return json
    return {}


def batches(lines: typing.Iterator[bytes], is_export: bool) -> typing.Iterator[tuple[int, str]]:
    """The number of the first line of each batch, and its text."""
    first, number, text, has_ended = 1 + is_export, 1, "", False
    for number, line in enumerate(lines, first):
        if has_ended and line.strip():
            raise Error(f"line {number} follows the line of the type end")
        if has_ended := has_ended or (b'"end"' in line and peek(line) == END):
            continue
        if text and len(text) + len(line) >= BATCH_CHARACTERS:
            yield first, text
            first, text = number, ""
        text += line.decode().rstrip("\n") + "\n"
    if is_export and not has_ended:
        raise Error(f'the file is incomplete, because {{"type":"end"}} must follow line {number}')
    yield first, text


def split_header(lines: typing.Iterator[bytes]) -> tuple[Json, typing.Iterator[bytes]]:
    """The line of the type schema, or None if the file is not an export, and the other lines."""
    blank_n, first = next(((n, line) for n, line in enumerate(lines) if line.strip()), (0, b""))
    header, blanks = peek(first), itertools.repeat(b"", blank_n)  # they keep the line numbers
    if header.get("type") == "schema":
        return header, itertools.chain(blanks, lines)
    return None, itertools.chain(blanks, [first], lines)


def join_parts(store: Store, text: str) -> bytes:
    """Returns whole lines. The line of a large record does not fit into one request. So a text that
    does not end with a newline is stored, until the rest arrives."""
    parts = list(store.scan(*layout.range_of(layout.PART)))
    if not text.endswith("\n"):
        if len(parts) == PARTS_MAX:
            raise Mismatch("is much longer than a record may be, which is 1 MiB", "a line")
        store.put(layout.PART + bytes([len(parts)]), text.encode())
        return b""
    for key, _ in parts:
        store.delete(key)
    return b"".join([part for _, part in parts]) + text.encode()


def check_line(line: Json) -> str:
    """Returns its type. Raises Mismatch."""
    kind = line.get("type") if type(line) is dict else None
    if type(kind) is not str or kind not in MEMBERS:
        found = "" if kind is None else f", and not {show(kind)}"
        types = ", ".join(MEMBERS)
        raise Mismatch(f'must be an object whose "type" is one of {types}{found}', "a line")
    required, optional = MEMBERS[kind]
    for name in required.keys() - line.keys():
        raise Mismatch(f'needs the member "{name}"', f"a line of the type {kind}")
    for name in line.keys() - {"type"}:
        cls = required.get(name) or optional.get(name)
        if not cls:
            raise Mismatch(f"cannot have the member {show(name)}", f"a line of the type {kind}")
        if cls not in (object, type(line[name])):
            raise Mismatch(f"must be {CLASS_NAMES[cls]}, but it is {show(line[name])}", f'"{name}"')
    return kind


def check_empty(store: Store, name: str) -> None:
    """Periodic commands do not count as data, and neither does an unfinished import."""
    counts = request(store, {"admin": "count"})
    records_n = count_data(store) + counts["items"] - counts["periodic"] + counts["keys"]
    if records_n > 0 and "import" not in read_schema(store):
        raise Refused(
            CONFLICT,
            f"{name} already has data, and an import needs an empty service. Nothing was changed. "
            "Start the service with new data directories. If its periodic commands write data, "
            "start it with ZMQNET_PAUSED=1",
        )


@contextlib.contextmanager
def reading_header() -> typing.Iterator[None]:
    """The types in a header come from outside, so they may have any shape."""
    try:
        yield
    except LookupError, TypeError, AttributeError:
        raise Mismatch("do not match the export format", 'the "fields" of the schema') from None


def write_schema(store: Store, schema: Json, importing: Json = None) -> None:
    version = schema["version"]
    text = schema_text(version, schema["fields"], schema.get("declared"), importing).decode()
    request(store, {"admin": "set_schema", "version": version, "schema": text})
    request(store, {"admin": "hold", "held": bool(importing)})


def begin_import(store: Store, definition: Definition, id: str, header: Json) -> bool:
    """Returns False if it must be called again, to delete more of what an interrupted import has
    left behind. `header` is the line of the type schema, or None. Raises Misfit or Mismatch."""
    check_empty(store, definition.name)
    if header is not None and check_line(header) != "schema":
        raise Mismatch("must have the type schema", "the header")
    schema = header or {"format": FORMAT, "version": definition.version, "fields": {}}
    with reading_header():
        fields, merger = merge(definition, schema)
        suspects = suspects_among(merger.omissions, definition, schema.get("declared", {}))
        Catalog({"fields": fields, "indexes": []})
    merged = {"version": definition.version, "fields": fields, "declared": declared_by(definition)}
    write_schema(store, merged, {"id": id, "is_export": bool(header), "suspects": suspects})

    records = (pair for prefix in DATA + DERIVED for pair in store.scan(*layout.range_of(prefix)))
    for key, record in timed(records):
        store.delete(key)
        if record is None:
            return False
    return bool(request(store, {"admin": "clear"}))


def finish_import(store: Store) -> None:
    schema = read_schema(store)
    suspects = (Suspect(*suspect) for suspect in schema["import"].get("suspects", ()))
    if refusal := find_refusal(store, suspects):
        raise Refused(CONFLICT, refusal)
    write_schema(store, schema)


class Loader:
    """Stores the lines of an import. Its methods raise Mismatch, or Refused for a unique index.

    An export may contain whatever a service can store: removed fields, rows from before a
    constraint was added, and work for functions of another release. In any other file, those are
    mistakes. Without a `definition`, the lines of an export are stored as they are."""

    def __init__(
        self, store: Store, definition: Definition | None, catalog: Catalog, now_us: int
    ) -> None:
        self._store = store
        self._definition = definition
        self._catalog = catalog
        self._now_us = now_us
        self._name = definition.name if definition else "the schema"
        self._is_export = not definition or catalog.schema["import"]["is_export"]
        self._fields = {f.key: f for f in definition.fields.values()} if definition else {}
        self._tables = {t.stored_name: t for t in definition.tables.values()} if definition else {}

    def load_text(self, text: bytes, first_number: int) -> None:
        """Loads whole lines. Raises Mismatch with the number of the line."""
        for number, line in enumerate(text.split(b"\n"), first_number):
            try:
                if line.strip():
                    self.load(parse_line(line))
            except (Mismatch, Refused) as error:
                raise Mismatch(str(error), f"line {number}:") from None

    def load(self, line: Json) -> None:
        kind = check_line(line)
        if kind == "row":
            self._load_row(line["table"], line["key"], line["value"])
        elif kind == "field":
            self._load_field(line["name"], line["value"])
        elif kind in KINDS_OF_WORK:
            self._load_work(line)
        elif kind == "idempotency_key":
            self._load_outcome(line)
        elif kind == "key_hold":
            self._load_hold(line)
        else:
            place = "first" if kind == "schema" else "last"
            raise Mismatch(f"must be the {place} line", f"the line of the type {kind}")

    def _stored_type(self, name: str, is_table: bool) -> Json:
        types = {key: field["type"][0] for key, field in self._catalog.schema["fields"].items()}
        names = [key for key in types if (types[key]["kind"] == "table") == is_table]
        if name not in names:
            noun = "table" if is_table else "ordinary field"
            known = f"Its {noun}s are stored as {', '.join(names)}" if names else "It has none"
            raise Mismatch(f"has no {noun} {show(name)}. {known}", self._name)
        return types[name]

    def _checked(self, codec: Codec, json: Json) -> Json:
        """The JSON as a command would store it. An exported record stays as it is, if that is
        equivalent."""
        scope = Scope()
        scope.checks_constraints = not self._is_export
        encoded = codec.encode(codec.decode(json, scope), scope)
        if codec.is_from_node:
            foreign.check_no_tags(json)
            foreign.check_integers(encoded)
        for extras in scope.extras.values():
            for name in extras.fields.keys() - extras.removed.keys():
                if not self._is_export:
                    raise Mismatch(f"has the field {show(name)}, which its class does not have")
        return json if self._is_export and is_part_of(json, encoded) else encoded

    def _add(self, key: bytes, record: bytes) -> None:
        check_sizes(len(key), len(record))
        if self._store.get(key) is not None:
            raise Mismatch("appears twice in the file")
        self._store.put(key, record)

    def _load_field(self, name: str, json: Json) -> None:
        self._stored_type(name, is_table=False)
        try:
            if field := self._fields.get(name):
                json = self._checked(field.codec, json)
            self._add(layout.FIELD + name.encode(), dump(json))
        except Mismatch as mismatch:
            raise mismatch.at(name)

    def _load_row(self, name: str, key: Json, row: Json) -> None:
        table = self._tables.get(name)
        stored_key: Json = None if table else self._stored_type(name, is_table=True)["key"]
        try:
            if table:
                scope = Scope()
                scope.checks_constraints = not self._is_export
                row_key, key = table.encode_key(table.key.decode(key, scope), scope)
                if table.key.is_from_node:
                    foreign.check_integers(key)
            else:
                row_key = layout.encode_stored_key(key, layout.orders_of(stored_key))
        except Mismatch as mismatch:
            raise Mismatch(mismatch.problem, f"a key of {name}") from None
        try:
            row = self._checked(table.row, row) if table else row
            self._add(layout.table_prefix(name) + row_key, b"%b\n%b" % (dump(key), dump(row)))
            for index in self._catalog.indexes_of.get(name, ()):
                try:
                    index.add(self._store, row_key, row)
                except (Mismatch, Refused) as error:
                    index.reject(self._store, error)
        except Mismatch as mismatch:
            raise mismatch.at(f"{name}[{show(key)}]")

    def _load_work(self, line: Json) -> None:
        kind, name = line["type"], line["call"]
        call = {"call": name, "args": line.get("args", {})}
        if not name.isidentifier() or len(name) > KEY_MAX:
            raise Mismatch("is not the name of a function", show(name))
        if self._definition and not self._is_export:
            self._check_call(self._definition, kind, name, call["args"])
        if "optional" in line:
            call["optional"] = line["optional"]

        due_us = parse_time(line, "due") if "due" in line else self._now_us
        item = {
            "id": id_of(line),
            "kind": kind,
            "call": name,
            "body": dump(call).decode(),
            "due_us": max(due_us, 0),
            "failures": min(max(line.get("failures", 0), 0), ATTEMPTS_MAX),
            "error": line.get("error", ""),
            "suspended": line.get("suspended", False),
        }
        if item["due_us"] >= 2**53:
            raise Mismatch("must be due before the year 2255", f"the {kind} {name}")
        self._put("put_item", item, f"the id {show(item['id'])}")

    def _put(self, action: str, members: Json, what: str) -> None:
        try:
            request(self._store, {"admin": action, **members})
        except Refused as refused:
            if refused.code == CONFLICT:
                raise Mismatch("appears twice in the file", what) from None
            raise Mismatch(f"does not match the export format: {refused}", what) from None

    def _check_call(self, definition: Definition, kind: str, name: str, args: Json) -> None:
        signature = (definition.tasks if kind == TASK else definition.commands).get(name)
        if not signature or (kind == PERIODIC and name not in definition.periodic):
            noun = {TIMER: "command", PERIODIC: "periodic command", TASK: "task"}
            raise Mismatch(f"has no {noun[kind]} {name}", definition.name)
        try:
            signature.args.decode(args, Scope())
        except Mismatch as mismatch:
            raise mismatch.at(name)

    def _load_outcome(self, line: Json) -> None:
        outcome = {
            name: line[name] for name in ("code", "hashes", "reply", "version") if name in line
        }
        outcome.update(key=parse_key(line), time_us=max(parse_time(line, "time"), 0))
        self._put("put_key", outcome, f"the idempotency key {show(outcome['key'])}")

    def _load_hold(self, line: Json) -> None:
        until_us = max(parse_time(line, "until"), 1) if "until" in line else 0
        hold = {"key": parse_key(line), "task": line["task"], "until_us": until_us}
        self._put("put_hold", hold, f"the hold on the key {show(hold['key'])}")


def is_part_of(json: Json, whole: Json) -> bool:
    """Whether `whole` differs only by further fields, which are the defaults of an old record."""
    if type(json) is not type(whole):
        return False
    if type(json) is dict:
        return all(key in whole and is_part_of(item, whole[key]) for key, item in json.items())
    if type(json) is list:
        return len(json) == len(whole) and all(map(is_part_of, json, whole))
    return bool(json == whole)


def id_of(line: Json) -> str:
    if line["type"] == PERIODIC:
        return f"{PERIODIC}:{line['call']}"
    if "key" in line:
        return f"{TIMER}:{parse_key(line)}"
    id: str = line.get("id", str(uuid.uuid4()))
    if not re.fullmatch(r"[\w.-]{1,255}", id, re.ASCII):
        text = f"must have 1 to 255 characters from A-Za-z0-9._-, but it is {show(id)}"
        raise Mismatch(text, '"id"')
    return id


def parse_key(line: Json) -> str:
    if not 1 <= len(line["key"]) <= KEY_MAX:
        raise Mismatch(f"must have 1 to {KEY_MAX} characters", '"key"')
    return str(line["key"])


def parse_time(line: Json, member: str) -> int:
    try:
        return layout.to_us(TEXT_KINDS["date-time"].parse(line[member]))
    except ValueError, TypeError:
        text = f"must be a time such as 2030-01-01T12:00:00Z, but it is {show(line[member])}"
        raise Mismatch(text, f'"{member}"') from None
