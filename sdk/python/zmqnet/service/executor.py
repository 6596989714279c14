# SPDX-License-Identifier: MIT
"""Runs the calls of a service as transactions: docs/reference/service-protocol.md."""

from __future__ import annotations

import contextlib
import contextvars
import decimal
import functools
import hmac
import math
import queue
import secrets
import time
import traceback
import typing

from pydantic_core import from_json, to_json

from .. import _native as lib
from .._answers import logger
from .._threads import Mailbox
from ..results import CODE_MAX, Refused, refusal_of
from . import admin, deploy, idempotency, layout, work
from .catalog import Catalog, read_schema
from .deadline import DeadlineExceeded, Detached, Quarantine, Watchdog
from .definition import Definition, Signature
from .idempotency import KEY_MAX, Outcome
from .methods import Stamp
from .metrics import Counters
from .schema import Misfit
from .state import Call, StateClass
from .store import Store
from .transaction import NotYet
from .values import HALF_PAIR, Json, Mismatch, Scope, UnknownField, has_half_pair, is_unicode, show

MALFORMED = 400
KEY_REUSED = 422
NOT_YET = 501  # the caller tries again
FAILED = CODE_MAX
ABORTED = (lib.ENOSPACE, lib.EABORTED)  # the statuses of a command that the library has failed

SCHEMA_QUERY = b'{"schema":null}'
QUERY_MEMBERS = frozenset({"call", "args", "optional"})
COMMAND_MEMBERS = QUERY_MEMBERS | {"key"}
FORM = 'a call is JSON of the form {"call": "name", "args": {...}}'
ADMIN_QUERY_SECONDS = 10.0
TIMER_SECONDS = 5.0  # half of the default timeout of the calls that wait meanwhile
RUN_SECONDS_MIN = 0.1  # a command that has waited for most of its timeout still gets this long
ANSWER_SECONDS = 0.3  # at most this much of the timeout is reserved for reporting the interruption
TEXT_CHARACTERS_MAX = 1000
AT_DEADLINE = "it was interrupted at its deadline, after {:.1f} s"
AT_CALLERS_DEADLINE = AT_DEADLINE + ". To give it longer, raise the `timeout` of the call"
REMEDY = "Split the work into smaller calls, or raise `run_timeout` of open()"
AT_LIMIT = "it was interrupted after {:g} s, the service's limit. " + REMEDY
QUARANTINED = (
    "{} has failed: it was interrupted twice in a row with these arguments, so this replica does "
    "not run it for {:g} s. " + REMEDY
)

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
        self.counters = Counters(definition)
        # Gets the seconds until new work is due. That work has not committed yet.
        self.on_due: typing.Callable[[float], object] = lambda seconds: None
        # Only this process can have its leader run a step. No client knows the secret.
        self._secret = secrets.token_hex(16)
        self._classes = StateClass(definition)
        self._context = context
        self._watchdog = watchdog
        self._limit_seconds = watchdog.limit_seconds if watchdog else math.inf
        self.quarantine = Quarantine(self._limit_seconds)
        self._catalog: Catalog | None = None
        self._why_not_yet = f"{definition.name} is starting"

    def entry_of(self, step: Json) -> bytes:
        return to_json({**step, "secret": self._secret})

    def execute(self, body: bytes, store: Store, stamp: Stamp, timeout: float) -> Reply:
        seconds = max(RUN_SECONDS_MIN, timeout - min(ANSWER_SECONDS, timeout / 4))
        message = parse(body)
        if is_call(message, COMMAND_MEMBERS):
            run = self._run_once if "key" in message else self._command
            name, since = message["call"], time.monotonic()
            reply, _ = self._limited(seconds, run, message, store, stamp)
            return self._count("command", name, since, reply)
        if admin.is_request(message):
            return self._attempt("the request", seconds, self._administer, message, store, stamp)
        secret = str(message.get("secret")).encode() if type(message) is dict else b""
        if not hmac.compare_digest(secret, self._secret.encode()):
            return malformed(body)
        if message["step"] == "fire":
            return self._fire(message, store, stamp, seconds)
        run = self._dispatch if message["step"] in ("dispatch", "settle") else self._step
        return self._attempt(self._title_of(message, store), seconds, run, message, store, stamp)

    def query(self, body: bytes, store: Store) -> Reply:
        """Returns CANNOT_APPLY for a query that another replica can answer."""
        message = parse(body)
        if message == {"schema": None}:
            return 0, store.get(layout.SCHEMA) or b"null"
        if is_call(message, QUERY_MEMBERS):
            name, since = message["call"], time.monotonic()
            if body in self.quarantine:
                reply = FAILED, QUARANTINED.format(name, self.quarantine.seconds).encode()
            else:
                reply, was_interrupted = self._limited(math.inf, self._query, message, store, None)
                self.quarantine.record(name, body, was_interrupted)
            return self._count("query", name, since, reply)
        if not admin.is_request(message):
            return malformed(body)
        return self._attempt(
            "the request", ADMIN_QUERY_SECONDS, self._administer, message, store, None
        )

    def begin_query(self, store: Store) -> Call:
        """For a tool that reads the state directly."""
        return Call(self._classes, store, self._current_catalog(store), None)

    # ---- outcomes ----

    def _count(self, kind: str, name: str, since: float, reply: Reply) -> Reply:
        code = reply[0]
        if code not in (NOT_YET, lib.CANNOT_APPLY):
            has_failed = code < 0 or code == FAILED
            self.counters.add(kind, name, time.monotonic() - since, has_failed, 0 < code < FAILED)
        return reply

    def _limited(
        self,
        caller_seconds: float,
        run: typing.Callable[..., Reply],
        message: Json,
        store: Store,
        stamp: Stamp | None,
    ) -> tuple[Reply, bool]:
        """Runs a caller's command or query within its time, and also returns whether it was
        interrupted. The limit includes the handling of an exception, whose __str__() is also code
        of the program."""
        name, is_command, watchdog = message["call"], stamp is not None, self._watchdog
        seconds = min(caller_seconds, self._limit_seconds)

        def attempt() -> Reply:
            try:
                return self._context.copy().run(run, message, store, stamp)
            except DeadlineExceeded:
                raise
            except BaseException as error:  # also sys.exit(), which could only end this thread
                store.fail()
                return self._reply_to(name, error, seconds, is_command)

        try:
            reply = watchdog.run(seconds, attempt, is_call=True) if watchdog else attempt()
            return reply, False
        except DeadlineExceeded as error:
            store.fail()
            error.__context__ = None  # which may be the exception that cannot be printed
            why = AT_CALLERS_DEADLINE if seconds == caller_seconds else AT_LIMIT
            return self._failure(name, error, why.format(seconds), is_command), True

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
        except BaseException as error:  # also sys.exit(), which could only end this thread
            store.fail()
            return self._reply_to(name, error, seconds, stamp is not None)

    def _reply_to(self, name: str, error: BaseException, seconds: float, is_command: bool) -> Reply:
        if isinstance(error, NotYet):
            return NOT_YET if is_command else lib.CANNOT_APPLY, str(error).encode()
        if isinstance(error, lib.WriteFailed):
            return error.status, b""
        if isinstance(error, KeyboardInterrupt) and not self._watchdog:
            raise error
        if isinstance(error, DeadlineExceeded):
            return self._failure(name, error, AT_DEADLINE.format(seconds), is_command)
        return refusal(error) or self._failure(name, error, text_of(error), is_command)

    def _failure(self, name: str, error: BaseException, why: str, is_command: bool) -> Reply:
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
        return 0, self._commit(signature, call, decode_args(signature, message))

    def _commit(self, signature: Signature, call: Call, args: dict[str, object]) -> bytes:
        reply = run(signature, call, args)
        if call.first_due_us is not None and call.stamp:
            self.on_due((call.first_due_us - call.stamp.time_us) / work.SECOND_US)
        return reply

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
            code, reply = 0, self._commit(signature, call, args)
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

    def _administer(self, message: Json, store: Store, stamp: Stamp | None) -> Reply:
        if not stamp:
            return 0, to_json(admin.answer(message, store, self.definition))
        catalog = self._stored_catalog(store)
        result = admin.perform(message, store, self.definition, catalog, stamp.time_us)
        if "import" not in self._stored_catalog(store).schema:
            self.on_due(0)
        return 0, to_json(result)

    # ---- timers and tasks: the steps of the scheduler ----

    def _dispatch(self, message: Json, store: Store, stamp: Stamp) -> Reply:
        """With `is_full`, it does nothing that needs more space. Without `slots`, it claims no
        items. The step `settle` has only the outcomes of a former leader."""
        definition, now_us = self.definition, stamp.time_us
        schema, is_full = self._stored_catalog(store).schema, message.get("is_full")
        reply: Json = {"time_us": now_us, "next_us": None, "claims": [], "suspended": []}
        if "import" in schema:
            return 0, to_json(reply)
        outcomes = [{**o, "error": ""} if is_full else o for o in message["outcomes"]]
        suspended = [work.settle(store, o, definition.attempts, now_us) for o in outcomes]
        if message["step"] == "dispatch":
            suspended += work.recover(store, set(message["held"]), stamp.term, now_us)
        reply["suspended"] = work.report_suspensions([item for item in suspended if item])
        if message.get("slots") is None:
            return 0, to_json(reply)

        if not is_full:
            announced = {name for m in schema["members"].values() for name in m.get("periodic", ())}
            work.declare_periodic(store, definition.intervals_us, announced, now_us)
        slots = dict.fromkeys(definition.attempts, work.BATCH_MAX)
        slots.update({(work.TASK, name): free_n for name, free_n in message["slots"].items()})
        takes_suspect = message["takes_suspect"]
        reply["claims"] = work.claim_due(store, slots, takes_suspect, stamp.term, now_us)
        reply["next_us"] = work.next_due_us(store, slots, takes_suspect)
        return 0, to_json(reply)

    def _fire(self, step: Json, store: Store, stamp: Stamp, seconds: float) -> Reply:
        """The reply is whether the timer has ended. A command may have cancelled or replaced the
        timer since it was claimed."""
        item, since = work.find(store, step["id"]), time.monotonic()
        if not item or (item.serial, item.state) != (step["serial"], work.RUNNING):
            return 0, b"true"
        if self._watchdog and seconds < TIMER_SECONDS:
            return 0, b"false"
        try:
            catalog = self._current_catalog(store)
            in_context: typing.Callable[..., Reply] = self._context.copy().run
            run = functools.partial(in_context, self._run_timer, item, catalog, stamp)
            reply = run_detached(run, store) if isinstance(store, lib.Txn) else run(store)
        except BaseException as error:
            store.fail()
            reply = self._reply_to(item.name, error, TIMER_SECONDS, True)
        return self._count("command", item.name, since, reply)

    def _run_timer(self, item: work.Item, catalog: Catalog, stamp: Stamp, store: Store) -> Reply:
        signature = self._find(item.name, self.definition.commands)
        call, intervals_us = (
            Call(self._classes, store, catalog, stamp),
            self.definition.intervals_us,
        )
        try:
            args = decode_args(signature, from_json(item.call))
        except Refused as error:  # which is not a decision of the command, so the timer must stay
            raise error if error.code == NOT_YET else ValueError(error.text) from None
        savepoint = store.savepoint()
        # First, so that the command can set a timer with the same key.
        if next_us := work.finish_timer(store, item, intervals_us, stamp.time_us):
            self.on_due((next_us - stamp.time_us) / work.SECOND_US)
        try:
            self._commit(signature, call, args)
        except Refused as error:
            if not (refused := refusal(error)) or refused[0] == NOT_YET:
                raise
            store.refuse_but_commit(savepoint)
            work.finish_timer(store, item, intervals_us, stamp.time_us)
            text = "%s: %s has refused its timer (%s) with the code %d: %s"
            logger.warning(text, self.definition.name, item.name, item.id, error.code, error)
            return refused
        return 0, b"true"

    # ---- the stored schema ----

    def _current_catalog(self, store: Store) -> Catalog:
        """Raises NotYet unless the program's code may run on this state."""
        catalog = self._stored_catalog(store)
        if "import" in catalog.schema:
            raise NotYet(deploy.IMPORTING)
        return catalog

    def _stored_catalog(self, store: Store) -> Catalog:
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
            self.definition.note_origins(fields)
            self._catalog = Catalog(schema)

    def _title_of(self, step: Json, store: Store) -> str:
        if step["step"] != "migrate":
            return f"the step {step['step']}"
        version = read_schema(store)["version"] + 1
        function = self.definition.migrations.get(version)
        return f"migration {version}" + (f" ({function.__name__})" if function else "")

    def _step(self, message: Json, store: Store, stamp: Stamp) -> Reply:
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
            deploy.perform(message, read_schema(store), store, migrate)
        except (Refused, Mismatch) as error:
            if message["step"] != "build":
                raise
            return FAILED, str(error).encode(errors="replace")
        if message["step"] in ("announce", "migrate"):  # which may add or remove work
            self.on_due(0)
        return 0, b"null"


def parse(body: bytes) -> Json:
    try:
        return from_json(body, allow_inf_nan=False)
    except ValueError:
        return None


def malformed(body: bytes) -> Reply:
    return MALFORMED, (f"the call {HALF_PAIR}" if has_half_pair(body) else FORM).encode()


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
    scope.is_untrusted = True
    if optional := message.get("optional"):
        scope.ignorable = frozenset(name for name in optional if type(name) is str)
    try:
        args: dict[str, object] = signature.args.plan.read(to_json(message.get("args", {})), scope)
    except Mismatch as mismatch:
        code = NOT_YET if isinstance(mismatch, UnknownField) else MALFORMED
        raise Refused(code, mismatch.at(signature.name)) from None
    return args


def run(signature: Signature, call: Call, args: dict[str, object]) -> bytes:
    try:
        result = signature.function(call.state, **args)
        try:
            reply = signature.result.plan.write(result, call)
        except Mismatch as mismatch:
            raise mismatch.at("the result")
        if call.is_writable:
            if len(reply) > lib.ENTRY_MAX:
                raise Mismatch(f"has {len(reply)} bytes, but the limit is 1 MiB", "the result")
            call.commit()
        return reply
    except Refused as refused:
        if not is_unicode(str(getattr(refused, "text", ""))):
            raise Mismatch(HALF_PAIR, "the text of the refusal") from refused
        raise
    finally:
        call.end()


def run_detached(function: typing.Callable[[Store], Reply], store: lib.Txn) -> Reply:
    """Runs the command of a timer in another thread, which can be abandoned. Each new leader tries
    a timer again, so a timer that is blocked in C would otherwise stop one replica after another.
    """
    ended = Mailbox()

    def run() -> Reply:
        store.borrow()
        return function(store)

    try:
        store.lend()
        thread = Detached(run, lambda: ended.put(None), may_wait=False)
        with contextlib.suppress(queue.Empty):
            ended.get(TIMER_SECONDS)
        outcome = thread.outcome
    finally:
        store.take_back()
    reply, error = outcome or (None, thread.interrupt())
    if error is not None:
        raise error
    return typing.cast(Reply, reply)


def timer_outcome(claim: Json, reply: Reply) -> Json:
    """What the next dispatch must store after the step `fire`. None if there is nothing."""
    code, text = reply
    if code not in (NOT_YET, FAILED, *ABORTED):
        return None
    result = work.POSTPONED if code == NOT_YET else work.FAILED
    return work.outcome_of(claim, result, text.decode(errors="replace"))


def text_of(error: BaseException) -> str:
    if isinstance(error, Mismatch):
        return str(error)
    return traceback.format_exception_only(type(error), error)[-1].strip()


def refusal(error: BaseException) -> Reply | None:
    """None if the error is a failure. That includes a Refused with a code that is reserved."""
    if not isinstance(error, Refused):
        return None
    try:
        code, text = refusal_of(error)
    except Exception:  # a subclass may have set anything
        return None
    return (code, text) if code < FAILED else None
