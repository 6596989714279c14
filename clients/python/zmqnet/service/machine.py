# SPDX-License-Identifier: MIT
"""The State behind the log of a service.

  1. The schema in effect decides which calls there are, their defaults, and the fields of results
     and snapshots. So a replica with a newer class does as the older ones do.
  2. A version begins at the entry with its schema. There its new fields get their defaults,
     whatever a newer class has put into them so far, and then the migrations run.
  3. A reply has no words of Python or pydantic, which differ between their releases: the replicas
     compare their replies.
  4. Any client can append a schema, and a wrong one would reset fields. So after the first, one
     counts only if it is that of the class; for a later class in a replay, if it only adds."""

from __future__ import annotations

import hashlib
import json
import typing

import pydantic
from pydantic_core import from_json, to_json

from .._answers import logger
from ..results import Refused, refusal_of
from ..state import Entry, Stop, Writer
from . import snapshot
from .definition import Definition, Signature
from .keys import KEY_MAX
from .methods import Context, current
from .schema import FAILED, KEY_REUSED, MALFORMED, NOT_IN_FORCE, SHOWN_MAX
from .schema import NUMBER_MAX, Defaults, Json, Mismatch, Schema, changes, is_same
from .snapshot import Contents
from .upgrade import Upgrade

SCHEMA_QUERY = b'{"schema":null}'
QUERY_MEMBERS = frozenset({"call", "args"})
COMMAND_MEMBERS = QUERY_MEMBERS | {"key"}
FORM = 'a call is JSON of the form {"call": "name", "args": {...}}'
HASH_DIGITS = 16
HALVES = (slice(HASH_DIGITS), slice(HASH_DIGITS, None))
LOCAL = (Stop, MemoryError)


class Route:
    """A method of the class, under the schema in effect."""

    def __init__(self, definition: Definition, signature: Signature, schema: Schema) -> None:
        types = (schema.commands if signature.is_command else schema.queries)[signature.name]
        self.signature = signature
        self._schema = schema
        self._args = types["args"]
        self._result = types["result"]
        # To the letter, since the order of fields shows in a reply.
        self._is_own = to_json(schema.data) == to_json(definition.schema.data)
        has_sets = schema.mentions(self._result, "uniqueItems")
        self._projects = not self._is_own or has_sets or definition.has_typed_dicts
        self._plain = signature.plain if self._is_own else None

    def decode(self, args: dict[str, Json]) -> dict[str, object]:
        """Raises Refused."""
        if self._plain is not None and len(args) == len(self._plain):
            for name, value in args.items():
                cls = type(value)
                if cls is not self._plain.get(name) or (cls is int and abs(value) > NUMBER_MAX):
                    break
            else:
                return args
        name = self.signature.name
        try:
            self._schema.check(args, self._args)
            values: dict[str, object] = self.signature.args.decode(to_json(self._complete(args)))
            return values
        except Mismatch as mismatch:
            text = f"{name}{mismatch.path} {mismatch.what}"
            if mismatch.code == NOT_IN_FORCE:
                text += f" in version {self._schema.version}, which is in effect"
            raise Refused(mismatch.code, text) from None
        except pydantic.ValidationError as error:
            first = error.errors()[0]
            path = "".join(f".{str(part)[:SHOWN_MAX]}" for part in first["loc"][1:2])
            raise Refused(MALFORMED, f"{name}{path} is not valid: {first['type']}") from None

    def _complete(self, args: dict[str, Json]) -> Json:
        """With the defaults of the schema. Those of records are left to their classes where that
        gives the same, so that a model knows what was set, and a factory can use context()."""
        fields = self._args["properties"].items()
        args = {**{name: type_["default"] for name, type_ in fields if "default" in type_}, **args}
        if self._is_own:
            return args
        filled = self._schema.project(args, self._args, Defaults.FILL)
        is_alike = filled == self._schema.project(self.signature.filled(args), self._args)
        return args if is_alike else filled

    def hashes(self, args: Json) -> str:
        """Two halves: of the call as it is, and without what are defaults now. If either is equal,
        it is the same call, also after a default has changed."""
        texts = (
            json.dumps(
                [self.signature.name, self._schema.project(args, self._args, defaults)],
                sort_keys=True,
            )
            for defaults in (Defaults.KEEP, Defaults.DROP)
        )
        return "".join(hashlib.sha256(text.encode()).hexdigest()[:HASH_DIGITS] for text in texts)

    def encode(self, result: object) -> bytes:
        text = self.signature.result.encode(result)
        if self._projects:
            return to_json(self._schema.project(from_json(text), self._result))
        return text


class Machine:
    """`is_strict` is for tests: an unexpected exception is raised, and there is no fork()."""

    def __init__(self, definition: Definition, is_strict: bool = False) -> None:
        self.definition = definition
        self.load_error = ""
        self._is_strict = is_strict
        self._adopt(Contents(definition.build({})))

    def _adopt(self, contents: Contents) -> None:
        own, schema = self.definition, contents.schema
        self._is_current = schema is not None and is_same(schema, own.schema)
        self._commands: dict[str, Route] = {}
        self._queries: dict[str, Route] = {}
        self._early_fields: list[str] = []  # of the class, but not yet in effect
        if schema:
            for name in own.commands.keys() & schema.commands.keys():
                self._commands[name] = Route(own, own.commands[name], schema)
            for name in own.queries.keys() & schema.queries.keys():
                self._queries[name] = Route(own, own.queries[name], schema)
            self._early_fields = [name for name in own.fields if name not in schema.fields]
        self.contents = contents

    # ---- calls ----

    def apply(self, entry: Entry) -> bytes:
        message = parse(entry.body)
        schema = self.contents.schema
        token = current.set(Context(entry, schema.version if schema else 0))
        try:
            if "schema" in message:
                return self._begin_version(message, entry)
            route, args = self._route(message, self._commands, COMMAND_MEMBERS)
            key = message.get("key")
            if key is None:
                return self._run(route, route.decode(args))
            return self._run_once(route, args, key, entry.time_us)
        except BaseException as error:
            self._raise_outcome(error, "apply")
        finally:
            current.reset(token)

    def query(self, body: bytes) -> bytes:
        message = parse(body)
        if message == {"schema": None}:
            return to_json(self.contents.schema and self.contents.schema.data)
        try:
            route, args = self._route(message, self._queries, QUERY_MEMBERS)
            return self._run(route, route.decode(args))
        except BaseException as error:
            self._raise_outcome(error, "query")

    def _route(
        self, message: dict[str, Json], routes: dict[str, Route], members: frozenset[str]
    ) -> tuple[Route, Json]:
        name, args = message.get("call"), message.get("args", {})
        if type(name) is not str or type(args) is not dict or not members.issuperset(message):
            raise Refused(MALFORMED, FORM)
        if route := routes.get(name):
            return route, args
        schema = self.contents.schema
        if not schema:
            raise Refused(NOT_IN_FORCE, "the service has no schema yet")
        kind = "command" if routes is self._commands else "query"
        if name in schema.commands and kind == "query":
            raise Refused(NOT_IN_FORCE, f"{name} is a command: append it, as by `send --ordered`")
        where = f"in version {schema.version}, which is in effect"
        raise Refused(NOT_IN_FORCE, f"there is no {kind} {name[:SHOWN_MAX]!a} {where}")

    def _run(self, route: Route, args: dict[str, object]) -> bytes:
        try:
            return route.encode(route.signature.function(self.contents.state, **args))
        except BaseException as error:
            self._raise_outcome(error, route.signature.name)
        finally:
            # They differ with the time at which each replica was upgraded.
            for name in self._early_fields:
                object.__setattr__(self.contents.state, name, self._own_default(name))

    def _run_once(self, route: Route, args: Json, key: object, time_us: int) -> bytes:
        if type(key) is not str or not 1 <= len(key) <= KEY_MAX:
            raise Refused(MALFORMED, f"a key is a string of 1 to {KEY_MAX} characters")
        values, call = route.decode(args), route.hashes(args)
        keys = self.contents.keys
        keys.expire(time_us)
        if not (outcome := keys.outcomes.get(key)):
            try:
                outcome = (time_us, call, 0, self._run(route, values))
            except Refused as refused:
                outcome = (time_us, call, *refusal_of(refused))
            keys.add(key, outcome)
        _, first_call, code, reply = outcome
        if not any(first_call[half] == call[half] for half in HALVES):
            raise Refused(KEY_REUSED, "this key was used for another command or other arguments")
        if code:
            raise Refused(code, reply.decode())
        return reply

    def _raise_outcome(self, error: BaseException, name: str) -> typing.NoReturn:
        """A plain Refused, or what stops the replica."""
        if isinstance(error, Refused):
            try:
                code, text = refusal_of(error)
            except Exception as invalid:  # a subclass may have set anything
                error = invalid
            else:
                raise Refused(min(code, FAILED), text.decode())
        if isinstance(error, LOCAL) or self._is_strict:
            raise error
        logger.error("%s.%s has failed", self.definition.name, name, exc_info=error)
        what = f"{name} has failed with {type(error).__name__}"
        raise Refused(FAILED, f"{what}; the log of a replica has the traceback")

    # ---- versions ----

    def _begin_version(self, message: dict[str, Json], entry: Entry) -> bytes:
        old = self.contents
        try:
            schema = Schema(message["schema"])
        except ValueError as error:
            raise Refused(MALFORMED, error) from None
        if schema.version > entry.version or not self._follows(schema, message.get("sole") is True):
            raise Refused(MALFORMED, "this schema does not follow the one in effect")

        current.set(Context(entry, schema.version))
        values = Upgrade(self.definition, old.schema, schema).values(old.state)
        self._adopt(Contents(self.definition.build(values), schema, old.keys))
        failed = []
        for version, migrate in self.definition.migrations:
            if old.schema and old.schema.version < version <= schema.version:
                try:
                    migrate(self.contents.state)
                except LOCAL:
                    raise
                except BaseException:
                    logger.exception("the migration %s has failed", migrate.__name__)
                    failed.append(migrate.__name__)
        if failed:
            raise Refused(FAILED, f"the migration {', '.join(failed)} has failed")
        return b"null"

    def _follows(self, schema: Schema, is_of_sole_member: bool) -> bool:
        """Rule 4."""
        in_effect, own = self.contents.schema, self.definition.schema
        if not in_effect:
            return schema.version > 0
        if schema.version == in_effect.version:
            return is_of_sole_member and not self._is_current and is_same(schema, own)
        if schema.version == own.version:
            return is_same(schema, own)
        is_between = in_effect.version < schema.version < own.version
        return is_between and not any(change.is_breaking for change in changes(in_effect, schema))

    def _own_default(self, name: str) -> object:
        default = self.definition.schema.fields[name]["default"]
        return self.definition.codecs[name].decode(to_json(default))

    # ---- snapshots ----

    def save(self) -> bytes | Writer:
        return snapshot.save(self.definition, self.contents, self._is_current, not self._is_strict)

    def load(self, file: typing.BinaryIO) -> None:
        try:
            self._adopt(snapshot.load(self.definition, iter(file)))
        except (snapshot.Unrestorable, ValueError) as error:
            self.load_error = str(error)
            raise


def parse(body: bytes) -> dict[str, Json]:
    try:
        message = from_json(body, allow_inf_nan=False)
    except ValueError:
        message = None
    if type(message) is not dict:
        raise Refused(MALFORMED, FORM)
    return message
