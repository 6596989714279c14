# SPDX-License-Identifier: MIT
"""Runs the calls of a service as transactions: docs/reference/service-protocol.md."""

from __future__ import annotations

import contextvars
import decimal
import hmac
import secrets
import traceback
import typing

from pydantic_core import from_json, to_json

from .. import _library as lib
from .._answers import logger
from ..results import CODE_MAX, Refused, refusal_of
from . import deploy, idempotency, layout
from .catalog import Catalog, read_schema
from .deadline import DeadlineExceeded, Watchdog
from .definition import Definition, Signature
from .idempotency import KEY_MAX, Outcome
from .methods import Stamp
from .schema import Misfit
from .state import Call, StateClass
from .store import Store, WriteFailed
from .transaction import NotYet, dump
from .values import Json, Mismatch, Scope, UnknownField, show

MALFORMED = 400
KEY_REUSED = 422
NOT_YET = 501  # the caller tries again
FAILED = CODE_MAX

SCHEMA_QUERY = b'{"schema":null}'
QUERY_MEMBERS = frozenset({"call", "args", "optional"})
COMMAND_MEMBERS = QUERY_MEMBERS | {"key"}
FORM = 'a call is JSON of the form {"call": "name", "args": {...}}'
QUERY_SECONDS = 10.0
RUN_SECONDS_MIN = 0.1  # a command that has waited for most of its timeout still gets this long
ANSWER_SECONDS = 0.3  # at most this much of the timeout is reserved for reporting the interruption
TEXT_CHARACTERS_MAX = 1000

Reply = tuple[int, bytes]  # with its code, which is 0 for a result


def capture_context() -> contextvars.Context:
    """Calls run in a thread of the library, but with the context variables of the program."""
    decimal.getcontext()  # creates it, so that later changes to it are shared
    return contextvars.copy_context()


class Executor:
    """Runs one call at a time. Without a `watchdog`, no call is interrupted."""

    def __init__(
        self, definition: Definition, context: contextvars.Context, watchdog: Watchdog | None
    ) -> None:
        self.definition = definition
        self.revision: bytes | None = None  # of the schema, as the last call saw it
        self.last_error: BaseException | None = None  # only kept without a watchdog, for tests
        # Only this process can have its leader run a step of a deploy. No client knows the secret.
        self._secret = secrets.token_hex(16)
        self._classes = StateClass(definition)
        self._context = context
        self._watchdog = watchdog
        self._catalog: Catalog | None = None
        self._why_not_yet = f"{definition.name} is starting"

    def entry_of(self, step: Json) -> bytes:
        return to_json({**step, "secret": self._secret})

    def execute(self, body: bytes, store: Store, stamp: Stamp, timeout: float) -> Reply:
        seconds = max(RUN_SECONDS_MIN, timeout - min(ANSWER_SECONDS, timeout / 4))
        message = parse(body)
        if not is_call(message, COMMAND_MEMBERS):
            secret = str(message.get("secret")).encode() if type(message) is dict else b""
            if not hmac.compare_digest(secret, self._secret.encode()):
                return MALFORMED, FORM.encode()
            title = self._title_of(message, store)
            return self._attempt(title, seconds, self._step, message, store, stamp)
        run = self._run_once if "key" in message else self._command
        return self._attempt(message["call"], seconds, run, message, store, stamp)

    def query(self, body: bytes, store: Store) -> Reply:
        """Returns CANNOT_APPLY for a query that another replica can answer."""
        message = parse(body)
        if message == {"schema": None}:
            return 0, store.get(layout.SCHEMA) or b"null"
        if not is_call(message, QUERY_MEMBERS):
            return MALFORMED, FORM.encode()
        return self._attempt(message["call"], QUERY_SECONDS, self._query, message, store, None)

    # ---- outcomes ----

    def _attempt(
        self,
        name: str,
        seconds: float,
        run: typing.Callable[..., Reply],
        message: Json,
        store: Store,
        stamp: Stamp | None,
    ) -> Reply:
        in_context: typing.Callable[..., Reply] = self._context.copy().run
        try:
            if self._watchdog:
                return self._watchdog.run(seconds, in_context, run, message, store, stamp)
            return in_context(run, message, store, stamp)
        except NotYet as reason:
            return NOT_YET if stamp else lib.CANNOT_APPLY, str(reason).encode()
        except WriteFailed as failure:
            return failure.status, b""
        except BaseException as error:  # also sys.exit(), which could only end this thread
            if isinstance(error, KeyboardInterrupt) and not self._watchdog:
                raise
            return refusal(error) or self._failure(name, error, seconds, stamp is not None)

    def _failure(self, name: str, error: BaseException, seconds: float, is_command: bool) -> Reply:
        if isinstance(error, DeadlineExceeded):
            why = f"it was interrupted at its deadline, after {seconds:.1f} s"
        elif isinstance(error, Mismatch):
            why = str(error)
        else:
            why = traceback.format_exception_only(type(error), error)[-1].strip()
        if self._watchdog:
            logger.error("%s: %s has failed", self.definition.name, name, exc_info=error)
        else:
            self.last_error = error
        consequence = ", and nothing was changed" if is_command else ""
        text = f"{name} has failed{consequence}: {why}"
        return FAILED, text[:TEXT_CHARACTERS_MAX].encode(errors="replace")

    # ---- calls ----

    def _command(self, message: Json, store: Store, stamp: Stamp) -> Reply:
        catalog = self._current_catalog(store)
        signature = self._find(message["call"], self.definition.commands)
        call = Call(self._classes, store, catalog, stamp)
        return 0, run(signature, call, decode_args(signature, message))

    def _query(self, message: Json, store: Store, _: None) -> Reply:
        catalog, name = self._current_catalog(store), message["call"]
        members = catalog.schema["members"].values()
        if name not in self.definition.queries and any(name in m["queries"] for m in members):
            raise NotYet(f"another replica has the query {name}")
        signature = self._find(name, self.definition.queries)
        call = Call(self._classes, store, catalog, None)
        return 0, run(signature, call, decode_args(signature, message))

    def _run_once(self, message: Json, store: Store, stamp: Stamp) -> Reply:
        key, name = message["key"], message["call"]
        if type(key) is not str or not 1 <= len(key) <= KEY_MAX:
            raise Refused(MALFORMED, f"a key must be a string of 1 to {KEY_MAX} characters")
        # A repeat gets its outcome even if this release would no longer accept the call.
        first = idempotency.find(store, key, stamp.time_us)
        exact_hash = idempotency.hash_of(name, message.get("args", {}))
        if first and exact_hash in first.hashes:
            return first.code, first.reply

        catalog = self._current_catalog(store)
        signature = self._find(name, self.definition.commands)
        call = Call(self._classes, store, catalog, stamp)
        args = decode_args(signature, message)
        hashes = [exact_hash, idempotency.hash_of(name, signature.without_defaults(args)[0])]
        if first:
            if hashes[1] not in first.hashes:
                raise Refused(
                    KEY_REUSED, "this key was used for another command or other arguments"
                )
            return first.code, first.reply
        savepoint = store.savepoint()
        try:
            code, reply = 0, run(signature, call, args)
        except Refused as error:
            if not (refused := refusal(error)) or refused[0] == NOT_YET:
                raise
            code, reply = refused
            store.refuse_but_commit(savepoint)
        if (size := len(reply)) > lib.RECORD_VALUE_MAX - idempotency.HEADER_BYTES_MAX:
            raise Mismatch(f"has {size} bytes, which is too much to store with a key", "the result")
        idempotency.add(store, key, Outcome(stamp.time_us, code, hashes, reply))
        return code, reply

    def _find(self, name: str, methods: dict[str, Signature]) -> Signature:
        if signature := methods.get(name):
            return signature
        service = self.definition.name
        if name in self.definition.commands:
            raise Refused(MALFORMED, f"{name} is a command. Send it with `zmqnet send --ordered`")
        if name in self.definition.queries:
            raise Refused(MALFORMED, f"{name} is a query. Send it with `zmqnet query`")
        if methods is self.definition.queries:
            raise Refused(NOT_YET, f"no running release of {service} has the query {show(name)}")
        raise Refused(
            NOT_YET,
            f"the leader runs a release of {service} that has no command {show(name)}. If you are "
            "deploying it, try again when the leader has been restarted",
        )

    # ---- the stored schema ----

    def _current_catalog(self, store: Store) -> Catalog:
        """Raises NotYet unless the stored schema has all the fields of this release."""
        revision = store.get(layout.REVISION)
        if revision != self.revision:
            self._catalog = self.revision = None  # in case the call is interrupted
            self._adopt(read_schema(store))
            self.revision = revision
        if not self._catalog:
            raise NotYet(self._why_not_yet)
        return self._catalog

    def _adopt(self, schema: Json) -> None:
        self._classes.removed_types.clear()
        self._why_not_yet = f"this release of {self.definition.name} is starting"
        if not schema:
            return
        try:
            fields, merger = deploy.merge(self.definition, schema)
        except Misfit as misfit:
            self._why_not_yet = str(misfit)
            return
        if fields == schema["fields"]:
            merger.bind()
            self._catalog = Catalog(schema)

    def _title_of(self, step: Json, store: Store) -> str:
        if step["step"] != "migrate":
            return f"the step {step['step']}"
        version = read_schema(store)["version"] + 1
        function = self.definition.migrations.get(version)
        return f"migration {version}" + (f" ({function.__name__})" if function else "")

    def _step(self, step: Json, store: Store, stamp: Stamp) -> Reply:
        def migrate(version: int) -> None:
            call = Call(self._classes, store, self._current_catalog(store), stamp)
            if version not in self.definition.migrations:
                raise NotYet("the leader's release does not have the migration")
            call.is_migration = True
            try:
                self.definition.migrations[version](call.state)
                call.commit()
            except Refused as refused:
                raise RuntimeError(f"it was refused with {refused.code}: {refused}") from refused
            finally:
                call.end()

        try:
            deploy.perform(step, read_schema(store), store, migrate)
        except (Refused, Mismatch) as error:
            if step["step"] != "build":
                raise
            return FAILED, str(error).encode(errors="replace")
        return 0, b"null"


def parse(body: bytes) -> Json:
    try:
        return from_json(body, allow_inf_nan=False)
    except ValueError:
        return None


def is_call(message: Json, members: frozenset[str]) -> bool:
    return (
        type(message) is dict
        and members.issuperset(message)
        and type(message.get("call")) is str
        and type(message.get("args", {})) is dict
        and type(message.get("optional", [])) is list
    )


def decode_args(signature: Signature, message: Json) -> dict[str, object]:
    scope = Scope()
    scope.ignorable = message.get("optional", ())
    try:
        args: dict[str, object] = signature.args.decode(message.get("args", {}), scope)
    except Mismatch as mismatch:
        code = NOT_YET if isinstance(mismatch, UnknownField) else MALFORMED
        raise Refused(code, mismatch.at(signature.name)) from None
    return args


def run(signature: Signature, call: Call, args: dict[str, object]) -> bytes:
    try:
        result = signature.function(call.state, **args)
        try:
            reply = dump(signature.result.encode(result, call))
        except Mismatch as mismatch:
            raise mismatch.at("the result")
        if call.is_writable:
            if len(reply) > lib.ENTRY_MAX:
                raise Mismatch(f"has {len(reply)} bytes, but the limit is 1 MiB", "the result")
            call.commit()
        return reply
    finally:
        call.end()


def refusal(error: BaseException) -> Reply | None:
    """None if the error is a failure. That includes a Refused with a code that is reserved."""
    if not isinstance(error, Refused):
        return None
    try:
        code, text = refusal_of(error)
    except Exception:  # a subclass may have set anything
        return None
    return (code, text) if code < FAILED else None
