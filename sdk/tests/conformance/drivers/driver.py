# SPDX-License-Identifier: MIT
"""The driver of the package for Python. ../README.md describes its requests and instructions."""

import concurrent.futures
import contextlib
import contextvars
import copy
import dataclasses
import datetime
import decimal
import itertools
import json
import re
import os
import pathlib
import signal
import subprocess
import sys
import threading
import typing

import pydantic

import zmqnet
import zmqnet.testing

ROUNDS_MAX = 1_000_000
POLL_SECONDS = 0.02
EPOCH = datetime.datetime(1970, 1, 1, tzinfo=datetime.UTC)
MILLISECOND = datetime.timedelta(milliseconds=1)
TYPES = {
    "any": typing.Any,
    "bool": bool,
    "bytes": bytes,
    "decimal": decimal.Decimal,
    "float": float,
    "int": int,
    "list": list[int],
    "natural": typing.Annotated[int, pydantic.Field(ge=0)],
    "str": str,
    "time": datetime.datetime,
}

# ---- the service ----


def annotation_of(described, has_dicts=False, defaults={}):
    if isinstance(described, list):
        return tuple[tuple(map(annotation_of, described))]
    if isinstance(described, dict):
        fields = {name: annotation_of(field, has_dicts) for name, field in described.items()}
        if has_dicts:
            return typing.TypedDict("Row", fields)
        return dataclasses.make_dataclass(
            "Row", [(n, t, defaults[n]) if n in defaults else (n, t) for n, t in fields.items()]
        )
    if "|" in described:
        return typing.Literal[tuple(described.split("|"))]
    annotation = TYPES[described.rstrip("?")]
    return typing.Optional[annotation] if described.endswith("?") else annotation


def build(annotation, value):
    """Converts the dicts in a value to the dataclasses of its type."""
    if not (dataclasses.is_dataclass(annotation) and isinstance(value, dict)):
        return value
    fields = dataclasses.fields(annotation)
    return annotation(**{field.name: build(field.type, value[field.name]) for field in fields})


def column(row, field):
    for name in field.lstrip("-").split("."):
        row = row[name]
    return -row if field.startswith("-") else row


def fail_if_broken():
    if os.path.exists("broken-migration"):
        raise ValueError("the migration is broken")


def migrate(data, moves):
    fail_if_broken()
    for kind, old, new, *table in moves:
        if kind == "table":
            data.rename_table(old, new)
        elif kind == "field":
            data.fields[new] = data.fields.pop(old)
        else:
            data.table(*table).update(lambda row: {new if n == old else n: row[n] for n in row})


tenant = contextvars.ContextVar("tenant", default=None)
of_thread = threading.local()


def record(event, task, **members):
    line = {"event": event, "id": task.id, "attempt": task.attempt, "pid": os.getpid(), **members}
    with open("attempts", "a") as file:
        file.write(json.dumps(line) + "\n")


def make_work(described, row_types):
    """The further commands, the periodic commands and the tasks."""
    members = {}

    def run(state, program, task=None):
        Interpreter(state, row_types, members, program, task).evaluate(json.loads(program))

    def declare(name, function, decorator, **annotations):
        function.__name__ = function.__qualname__ = name
        function.__annotations__ = annotations | {"return": None}
        members[name] = decorator(function)

    choice_type = typing.Optional[annotation_of(described.get("choice", "str"))]
    for name, options in described.get("commands", {}).items():

        def command(self, program, choice=None):
            run(self, program)

        declare(name, command, zmqnet.command(**options), program=str, choice=choice_type)

    def declare_periodic(name, program, every=None, cron=None, **options):
        decorator = zmqnet.periodic(every or cron, **options)
        declare(name, lambda self: run(self, json.dumps(program)), decorator)

    for name, options in described.get("periodic", {}).items():
        declare_periodic(name, **options)

    for name, options in described.get("tasks", {}).items():

        def attempt(task, program, choice=None):
            thread = vars(of_thread).setdefault("name", task.id)
            record("start", task, inherited=tenant.get(), thread=thread)
            tenant.set(task.id)
            try:
                run(None, program, task)
            except BaseException:
                record("raise", task)
                raise
            record("return", task)

        annotations = {"task": zmqnet.Task, "program": str, "choice": choice_type}
        declare(name, attempt, zmqnet.task(**options), **annotations)
    return members


def make_service(described):
    members, annotations, row_types = {}, {}, {}
    for name, table in described["tables"].items():
        row_types[name] = annotation_of(
            table["row"], table.get("has_dicts"), table.get("defaults", {})
        )
        annotations[name] = zmqnet.Table[annotation_of(table["key"]), row_types[name]]
        members[name] = zmqnet.table()
    for name, (type_, default) in described.get("fields", {}).items():
        annotations[name], members[name] = annotation_of(type_), default
    for name, stored in described.get("stored_as", {}).items():
        annotations[name] = typing.Annotated[annotations[name], zmqnet.StoredAs(stored)]
    if "removed" in described:
        members["removed"] = zmqnet.Removed(*described["removed"])
    for name, index in described.get("indexes", {}).items():
        members[name] = zmqnet.index(
            members[index["table"]],
            lambda row: tuple(column(row, field) for field in index["fields"]),
            unique=index.get("unique", False),
        )

    members.update(make_work(described, row_types))

    def interpret(state, program):
        interpreter = Interpreter(state, row_types, members, program)
        return json.dumps(plain(interpreter.evaluate(json.loads(program))))

    def command(self, program: str) -> str:
        return interpret(self, program)

    def query(self, program: str) -> str:
        return interpret(self, program)

    members.update(command=zmqnet.command(command), query=zmqnet.query(query))

    def relay(self, program: str, value: typing.Any) -> typing.Any:
        first = ["let", "value", ["json", json.dumps(value)]]
        return Interpreter(self, row_types).evaluate(["do", first, json.loads(program)])

    members["relay"] = zmqnet.command(relay)
    for version in range(2, described.get("version", 1) + 1):
        members[f"to_{version}"] = zmqnet.migration(version)(
            lambda data: migrate(data, described.get("moves", ()))
        )
    members["__annotations__"] = annotations
    cls = dataclasses.dataclass(type(described.get("name", "Suite"), (), members))
    lifetime = described.get("key_lifetime")
    return zmqnet.key_lifetime(lifetime)(cls) if lifetime else cls


# ---- instructions ----


def plain(value):
    """The JSON that stands for a result."""
    if dataclasses.is_dataclass(value):
        value = vars(value)
    if isinstance(value, dict):
        return {name: plain(item) for name, item in value.items()}
    if isinstance(value, (list, tuple)):
        return [plain(item) for item in value]
    if isinstance(value, datetime.datetime):
        return ["time", (value - EPOCH) // MILLISECOND]
    if isinstance(value, pathlib.Path):
        return str(value)
    return ["bytes", value.hex()] if isinstance(value, bytes) else value


def assign(owner, name, value):
    if isinstance(owner, dict):
        owner[name] = value
    else:
        setattr(owner, name, value)


def raise_endless():
    class Endless(Exception):
        def __str__(self):
            while True:
                pass

    raise Endless


def refuse(code, text):
    raise zmqnet.Refused(code, text)


def throw(error):
    raise error


def until(path):
    while not os.path.exists(path):
        threading.Event().wait(POLL_SECONDS)


def until_interrupted():
    with contextlib.suppress(BaseException):
        until("")


def until_in_spite_of_interruptions(path):
    subprocess.run(["sh", "-c", f'until [ -e "$0" ]; do sleep {POLL_SECONDS}; done', path])


class Interpreter:
    def __init__(self, state, row_types, members=None, program=None, task=None):
        self._variables = variables = {}

        def source(name):
            return getattr(state, name)

        def set_row(table, key, row):
            source(table)[key] = build(row_types[table], row)

        def delete(table, key):
            return key in source(table) and source(table).__delitem__(key) is None

        # These get the values of their operands.
        self._functions = {
            "do": lambda *values: values[-1],
            "list": lambda *values: list(values),
            "key": lambda *values: values,
            "time": lambda ms: EPOCH + ms * MILLISECOND,
            "bytes": bytes.fromhex,
            "missing": lambda: None,
            "json": json.loads,
            "state": lambda: state,
            "refuse": refuse,
            "add": lambda a, b: a + b,
            "let": variables.__setitem__,
            "var": variables.__getitem__,
            "same": lambda a, b: a is b,
            "copy": copy.deepcopy,
            "field": lambda o, name: o[name] if isinstance(o, (dict, list)) else getattr(o, name),
            "assign": assign,
            "push": list.append,
            "get": lambda table, key: source(table).get(key),
            "has": lambda table, key: key in source(table),
            "set": set_row,
            "delete": delete,
            "clear": lambda table: source(table).clear(),
            "size": lambda table: len(source(table)),
            "search": lambda name, values, bounds: source(name).range(*values, **bounds),
            "first_of": lambda name, *values: source(name).first(*values),
            "count_of": lambda name, *values: source(name).count(*values),
            "block": lambda: threading.Event().wait(),
            "backtrack": lambda: bool(re.match("(a+)+b", "a" * 100)),
            "stop": lambda: signal.raise_signal(signal.SIGSTOP),
            "raise_endless": raise_endless,
            "first": lambda found: found.first(),
            "count": len,
            "keys": lambda found: list(found.keys()),
            "rows": list,
            "page": lambda found, limit, cursor: found.keys().page(limit, cursor),
            "now": lambda: zmqnet.context().time,
            "log_id": lambda: f"{zmqnet.context().log_id:016x}",
            "program": lambda: program,
            "exists": os.path.exists,
            "raise": lambda text: throw(OSError(text)),
            "set_timer": lambda key, when, name, args: zmqnet.set_timer(
                key, when, members[name], **args
            ),
            "enqueue": lambda name, args: zmqnet.enqueue(members[name], **args),
            "attempt_number": lambda: task.attempt,
            "call": lambda name, args: task.call(members[name], **args),
            "call_once": lambda key, name, args: task.using(key=key.format(id=task.id)).call(
                members[name], **args
            ),
            "call_as_program": lambda key, name, args: Driver.handle.using(key=key).call(
                getattr(Driver.service, name), **args
            ),
            "retry": lambda after, text: throw(zmqnet.Retry(after, text)),
            "fail_for_good": lambda text: throw(zmqnet.PermanentFailure(text)),
            "until": until,
            "until_interrupted": until_interrupted,
            "hang": until_in_spite_of_interruptions,
            "die": lambda: os.kill(os.getpid(), signal.SIGKILL),
            "exit": lambda: os._exit(1),
        }

    def evaluate(self, expression):
        if isinstance(expression, dict):
            return {name: self.evaluate(item) for name, item in expression.items()}
        if not isinstance(expression, list):
            return expression
        name, *operands = expression
        if name in self._functions:
            return self._functions[name](*map(self.evaluate, operands))
        return getattr(self, f"_{name}")(*operands)

    # These evaluate their operands by themselves.

    def _each(self, search, key_name, row_name, body):
        items = self.evaluate(search).items()
        rounds_n = 0
        for key, row in itertools.islice(items, ROUNDS_MAX):
            self._variables.update({key_name: key, row_name: row})
            self.evaluate(body)
            rounds_n += 1
        return rounds_n

    def _repeat(self, low, high, name, body):
        for self._variables[name] in range(low, high):
            self.evaluate(body)

    def _forever(self, body):
        while True:
            self.evaluate(body)

    def _when(self, a, b, body):
        return self.evaluate(body) if self.evaluate(a) == self.evaluate(b) else None

    def _attempt(self, body):
        try:
            return {"value": self.evaluate(body)}
        except Exception as error:
            return {"error": str(error)}

    def _crash(self, path):
        if os.path.exists(path):
            os.unlink(path)
            os.kill(os.getpid(), signal.SIGKILL)


# ---- requests ----


class Driver:
    handle = None

    def sandbox(self, service, time=None):
        cls = make_service(service)
        deploy = self.handle.upgrade if self.handle and not time else zmqnet.testing.Sandbox
        options = {"time": datetime.datetime.fromisoformat(time)} if time else {}
        Driver.handle, Driver.service = deploy(cls, **options), cls

    def open(self, service, options):
        Driver.service = make_service(service)
        Driver.handle = zmqnet.open(self.service, **options)

    def close(self):
        self.handle.close()

    def command(self, program, options):
        return self._call(self.service.command, program, options)

    def query(self, program, options):
        return self._call(self.service.query, program, options)

    def watch(self, program):
        for _ in self.handle.watch(self.service.query, json.dumps(program)):
            print("answered", file=sys.stderr, flush=True)

    def follow(self, program):
        def run():
            for answer in self.handle.watch(self.service.query, json.dumps(program)):
                sys.stderr.write(f"followed {answer}\n")

        threading.Thread(target=run, daemon=True).start()

    def lead(self):
        self.handle.while_leading(lambda leadership: sys.stderr.write("leading\n"))

    def relay(self, program, value, options):
        handle = self.handle.using(**options) if options else self.handle
        return handle.call(self.service.relay, json.dumps(program, separators=",:"), value)

    def begin(self, program, options):
        thread = concurrent.futures.ThreadPoolExecutor(1)
        self.pending = thread.submit(self.command, program, options)

    def finish(self):
        return self.pending.result()

    def raw(self, kind, hex):
        return getattr(self.handle.client, kind)(bytes.fromhex(hex), timeout=120).reply.decode()

    def backup(self, path):
        return self.handle.client.backup(path)

    def save(self, path):
        self.handle.save(path)

    def check_upgrades(self, service, directory):
        zmqnet.testing.check_upgrades(make_service(service), directory)

    def rehearse(self, service, source, options={}):
        return dataclasses.asdict(zmqnet.rehearse(make_service(service), source, **options))

    def sql(self, query):
        return zmqnet.sql(self.handle, query)

    def health(self, **options):
        health = dataclasses.asdict(self.handle.health(**options))
        return health | {"members": list(health["members"].values())}

    def is_replica(self):
        return self.handle.is_replica

    def advance(self, seconds, **options):
        self.handle.advance(seconds, **options)

    def work(self):
        return self.handle.work()

    def call(self, name, args):
        return self.handle.call(getattr(self.service, name), **args)

    def operator(self, name, options):
        result = getattr(self.handle.operator, name)(*options.pop("ids", ()), **options)
        if name == "backups":
            return [vars(f) | {"path": str(f.path), "time": f.time.isoformat()} for f in result]
        return result.total_seconds() if isinstance(result, datetime.timedelta) else result

    def cluster(self, name, args, options):
        return plain(getattr(self.handle.cluster, name)(*args, **options))

    def gate(self, path):
        from zmqnet.service.release import Release

        run = Release.run

        def gated_run(release, callback, store, args):
            cursor = f"at {args[-1].hex()}" if callback == "build_index" else None
            if not cursor or pathlib.Path(path).read_text() in ("*", cursor):
                return run(release, callback, store, args)
            with open(f"{path}.waiting", "a") as waiting:
                print(cursor, file=waiting)
            return 501, b"the gate is closed"

        Release.run = gated_run

    def _call(self, method, program, options):
        handle = self.handle.using(**options) if options else self.handle
        return json.loads(handle.call(method, json.dumps(program)))


def main():
    driver = Driver()
    for line in sys.stdin:
        members = json.loads(line)
        try:
            reply = {"value": getattr(driver, members.pop("request"))(**members)}
        except Exception as error:
            code = error.code if isinstance(error, zmqnet.Refused) else None
            reply = {"error": {"kind": type(error).__name__, "code": code, "text": str(error)}}
            reply["error"]["status"] = error.name if isinstance(error, zmqnet.Error) else None
        print(json.dumps(reply), flush=True)


main()
