# SPDX-License-Identifier: MIT
"""Runs the calls of a service as transactions: docs/reference/service-protocol.md."""

import contextlib
import contextvars
import decimal
import json
import math
import queue
import typing

from pydantic_core import from_json, to_json

from .. import _native as lib
from .._answers import logger
from .._threads import Mailbox
from ..results import CODE_MAX, Refused, refusal_of
from . import admin, layout
from .catalog import IMPORTING, Catalog, announced, read_schema, with_manifest
from .deadline import DeadlineExceeded, Interruptible, Pool, Quarantine, Watchdog
from .definition import Definition, Signature
from .methods import KEY_MAX, Stamp
from .release import merge
from .schema import Misfit
from .state import Call, StateClass
from .store import Store
from .transaction import NotYet
from .values import HALF_PAIR, Json, Mismatch, UnknownField, has_half_pair, is_unicode, show
from .values import text_of

MALFORMED = 400
NOT_YET = 501  # the caller tries again
FAILED = CODE_MAX
ABORTED = (lib.ENOSPACE, lib.EABORTED)  # the statuses of a command that the library has failed

SCHEMA_QUERY = b'{"schema":null}'
QUERY_MEMBERS = frozenset({"call", "args", "optional", "version", "since"})
COMMAND_MEMBERS = QUERY_MEMBERS | {"key", "task"}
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

# How a call is spelt for its idempotency key. The packages share this form, and it is on disk.
PLAIN_TYPES = frozenset((str, int, bool, type(None)))
canonical = json.JSONEncoder(
    sort_keys=True, separators=(",", ":"), ensure_ascii=False, check_circular=False
).encode


def spelling_of(name: str, args: Json) -> bytes:
    """What identifies a call under an idempotency key. The faster encoder gives the same bytes,
    except that it sorts no nested object, and writes floats differently."""
    if PLAIN_TYPES.issuperset(map(type, args.values())):
        return to_json((name, dict(sorted(args.items()))))
    return canonical([name, args]).encode()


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
        # An import has begun here, and the replica has not read that in the stored schema yet.
        self.expects_import = False
        self.last_error: BaseException | None = None  # only kept without a watchdog, for tests
        self._classes = StateClass(definition)
        self._context = context
        self._watchdog = watchdog
        self._timer_threads = Pool(may_wait=False)
        self._limit_seconds = watchdog.limit_seconds if watchdog else math.inf
        self.quarantine = Quarantine(self._limit_seconds)
        self._catalog: Catalog | None = None
        self._why_not_yet = f"{definition.name} is starting"

    def close(self) -> None:
        self._timer_threads.close()

    def execute(self, body: bytes, store: Store, stamp: Stamp, timeout: float) -> Reply:
        seconds = max(RUN_SECONDS_MIN, timeout - min(ANSWER_SECONDS, timeout / 4))
        message, authority = parse(body), store.authority()
        if authority == lib.AUTHORITY_OPERATOR:
            return self._attempt("the request", seconds, self._administer, message, store, stamp)
        if is_call(message, COMMAND_MEMBERS):
            if authority == lib.AUTHORITY_TIMER:
                return self._fire(message, store, stamp)
            run = self._run_once if "key" in message else self._command
            return self._limited(seconds, run, message, store, stamp)[0]
        if authority == lib.AUTHORITY_TIMER:
            return NOT_YET, b"this release cannot read the stored call"
        return malformed(body)

    def query(self, body: bytes, store: Store) -> Reply:
        """Returns CANNOT_APPLY for a query that another replica can answer."""
        message = parse(body)
        if message == {"schema": None}:
            return self._attempt("the query", ADMIN_QUERY_SECONDS, show_schema, None, store, None)
        if store.authority() == lib.AUTHORITY_OPERATOR:
            return self._attempt(
                "the request", ADMIN_QUERY_SECONDS, self._administer, message, store, None
            )
        if not is_call(message, QUERY_MEMBERS):
            return malformed(body)
        name = message["call"]
        if name in self.definition.queries and (refused := self._enter(message, store)):
            return refused
        if body in self.quarantine:
            return FAILED, QUARANTINED.format(name, self.quarantine.seconds).encode()
        reply, was_interrupted = self._limited(math.inf, self._query, message, store, None)
        self.quarantine.record(name, body, was_interrupted)
        return reply

    def begin_query(self, store: Store) -> Call:
        """For a tool that reads the state directly."""
        return Call(self._classes, store, self._current_catalog(store), None)

    # ---- outcomes ----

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
                return self._reply_to(name, error, seconds, is_command)

        try:
            reply = watchdog.run(seconds, attempt, is_call=True) if watchdog else attempt()
            return reply, False
        except DeadlineExceeded as error:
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

    def _enter(self, message: Json, store: Store) -> Reply | None:
        """Returns the refusal, if the core refuses the call of a function that this release has."""
        name, version, since = message["call"], message.get("version", 0), message.get("since", 0)
        if not (code := store.enter(name, version, since)):
            return None
        own = (self.definition.commands.get(name) or self.definition.queries[name]).since
        if code != NOT_YET:
            text = f"{name} is internal, so only the timers and tasks of the service can call it"
        elif max(version, 1) < own:
            text = (
                f"the meaning of {name} has changed with version {own} of the data, but the caller "
                f"was written for version {max(version, 1)}. Upgrade the caller"
            )
        else:
            text = (
                f"the caller means {name} of version {since}, but the data still has version "
                f"{self.definition.version}. Try again when the migration has finished"
            )
        return code, text.encode()

    def _command(self, message: Json, store: Store, stamp: Stamp) -> Reply:
        if message["call"] in self.definition.commands and (refused := self._enter(message, store)):
            return refused
        catalog = self._current_catalog(store)
        signature = self._find(message["call"], self.definition.commands)
        call = Call(self._classes, store, catalog, stamp)
        return 0, run(signature, call, decode_args(signature, message))

    def _query(self, message: Json, store: Store, _: None) -> Reply:
        catalog, name = self._current_catalog(store), message["call"]
        if name not in self.definition.queries:
            others = announced(catalog.schema, "queries", self.definition.version)
            if any(name in queries for queries in others):
                raise NotYet(f"another replica has the query {name}")
        signature = self._find(name, self.definition.queries)
        call = Call(self._classes, store, catalog, None)
        return 0, run(signature, call, decode_args(signature, message))

    def _run_once(self, message: Json, store: Store, stamp: Stamp) -> Reply:
        key, name = message["key"], message["call"]
        if type(key) is not str or not 1 <= len(key) <= KEY_MAX:
            raise Refused(MALFORMED, f"a key must be a string of 1 to {KEY_MAX} characters")
        if type(task := message.get("task", "")) is not str or len(task) > KEY_MAX:
            raise Refused(MALFORMED, f"`task` must be a string of at most {KEY_MAX} characters")
        if name in self.definition.commands and (refused := self._enter(message, store)):
            return refused
        # The core answers a repeat, even if this release would no longer accept the call.
        sent = message.get("args", {})
        if store.is_repeat(key, task, spelling_of(name, sent), False):
            return 0, b""

        catalog = self._current_catalog(store)
        signature = self._find(name, self.definition.commands)
        call = Call(self._classes, store, catalog, stamp)
        args = decode_args(signature, message)
        normal = signature.normal_form(args, sent)
        if store.is_repeat(key, task, b"" if normal is None else spelling_of(name, normal), True):
            return 0, b""
        return 0, run(signature, call, args)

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
        is_replica = self._watchdog is not None
        result = admin.perform(message, store, self.definition, catalog, stamp.time_us, is_replica)
        if message["admin"] != "import":
            self.expects_import = message["admin"] == "begin_import" and bool(result)
        return 0, to_json(result)

    # ---- timers ----

    def _fire(self, message: Json, store: Store, stamp: Stamp) -> Reply:
        """Runs the command of a timer. What this release cannot read makes the timer wait."""
        name = message["call"]
        try:
            catalog = self._current_catalog(store)
            signature = self._find(name, self.definition.commands)

            def run_command() -> bytes:
                call = Call(self._classes, store, catalog, stamp)
                return run(signature, call, decode_stored_args(signature, message))

            def in_context() -> bytes:
                return self._context.copy().run(run_command)

            return 0, self._run_detached(in_context, store) if self._watchdog else in_context()
        except BaseException as error:
            if isinstance(error, Mismatch) and error.is_stored:
                return NOT_YET, str(error).encode(errors="replace")
            return self._reply_to(name, error, TIMER_SECONDS, True)

    def _run_detached(self, function: typing.Callable[[], bytes], store: Store) -> bytes:
        """Runs the command of a timer in another thread, which can be abandoned. Each new leader
        tries a timer again, so a timer that is blocked in C would otherwise stop one replica after
        another."""

        def borrow_and_run() -> bytes:
            store.borrow()
            return function()

        job, ended = Interruptible(borrow_and_run), Mailbox()
        try:
            store.lend()
            self._timer_threads.start(job, lambda: ended.put(None))
            with contextlib.suppress(queue.Empty):
                ended.get(TIMER_SECONDS)
            outcome = job.outcome
        finally:
            store.take_back()
        reply, error = outcome or (None, job.interrupt())
        if error is not None:
            raise error
        return typing.cast(bytes, reply)

    # ---- the stored schema ----

    def _current_catalog(self, store: Store) -> Catalog:
        """Raises NotYet unless the program's code may run on this state."""
        catalog = self._stored_catalog(store)
        if "import" in catalog.schema:
            raise NotYet(IMPORTING)
        return catalog

    def _stored_catalog(self, store: Store) -> Catalog:
        """Raises NotYet unless the stored schema has all the fields of this release."""
        revision = store.get(layout.REVISION)
        if revision != self.revision:
            self._catalog = self.revision = None  # in case the call is interrupted
            self._adopt(store)
            self.revision = revision
        if not self._catalog:
            raise NotYet(self._why_not_yet)
        return self._catalog

    def _adopt(self, store: Store) -> None:
        self._why_not_yet = f"this release of {self.definition.name} is starting"
        if not (schema := read_schema(store)):
            return
        try:
            fields, merger = merge(self.definition, schema)
        except Misfit as misfit:
            self._why_not_yet = str(misfit)
            return
        if fields == schema["fields"]:
            merger.bind()
            self.definition.note_origins(fields)
            self._catalog = Catalog(with_manifest(schema, store))


def show_schema(_message: None, store: Store, _stamp: None) -> Reply:
    """Uses the module `json`, because a default from Node.js may have half of a surrogate pair."""
    if not (text := store.get(layout.SCHEMA)):
        return 0, b"null"
    return 0, json.dumps(with_manifest(json.loads(text), store), separators=(",", ":")).encode()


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
        and is_version(message.get("version", 0))
        and is_version(message.get("since", 0))
    )


def is_version(json: Json) -> bool:
    return type(json) is int and 0 <= json < 1 << 32


def decode_args(signature: Signature, message: Json) -> dict[str, object]:
    try:
        return signature.decode_args(message)
    except Mismatch as mismatch:
        code = NOT_YET if isinstance(mismatch, UnknownField) else MALFORMED
        raise Refused(code, mismatch) from None


def decode_stored_args(signature: Signature, message: Json) -> dict[str, object]:
    """For a timer or a task. Some release has accepted the arguments, so they wait for that one."""
    try:
        return decode_args(signature, message)
    except Refused as refused:
        raise NotYet(refused.text) from None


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


def refusal(error: BaseException) -> Reply | None:
    """None if the error is a failure. That includes a Refused with a code that is reserved."""
    if not isinstance(error, Refused):
        return None
    try:
        code, text = refusal_of(error)
    except Exception:  # a subclass may have set anything
        return None
    return (code, text) if code < FAILED else None
