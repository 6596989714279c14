# SPDX-License-Identifier: MIT
"""What became of a message or an entry, and the exceptions that carry it."""

import copyreg
import dataclasses
import os
import typing

from . import _native as lib
from .health import Health
from ._native import cause_text as cause_text

Body = typing.Union[str, bytes, bytearray, memoryview]
Path = typing.Union[str, "os.PathLike[str]"]

CODE_MAX = lib.CODE_MAYBE_DONE - 1  # of those that are free for programs
TIMEOUT_MAX_S = lib.TIMEOUT_MAX_MS // 1000


class Delivery(typing.NamedTuple):
    """The outcome of a message at one replica."""

    name: str
    outcome: str  # "self", "acked", "refused", "never_sent", or "unknown" (it may have run)
    rtt_us: int  # microseconds from first sending the message until its answer, or 0
    code: int  # the handler's code if it refused the message, otherwise 0
    why: str  # the cause of the outcome "unknown" or "never_sent"
    reply: bytes


@dataclasses.dataclass(init=False)
class Receipt:
    """The outcome of send() or ask(), with a Delivery for each replica that was asked."""

    status: int  # 0 for success, or a negative error code
    id: str  # the id of the message, as log lines and the `zmqnet` command show it
    via: str  # the name of the coordinator, or "" if no replica was reached
    why: str  # the cause of a failure, if known
    need: int  # the number of acknowledgements that the quorum requires
    have: int  # the number of acknowledgements received
    of: int  # the number of replicas that were asked
    elapsed_us: int
    attempts: int
    peers_hash: int  # the hash of the coordinator's peers file
    config_differs: bool  # whether the coordinator's peers file differs from this client's
    deliveries: dict[str, Delivery]  # by the name of the replica

    def __init__(self, unread: object) -> None:
        self._unread = unread

    def __getstate__(self) -> dict[str, object]:
        """For pickle and copy, which must not get the library's memory."""
        return {field.name: getattr(self, field.name) for field in dataclasses.fields(self)}

    if not typing.TYPE_CHECKING:  # a type checker would accept every misspelt field

        def __getattr__(self, name):
            """Programs inspect few of their receipts, so the fields are decoded on first access."""
            if name not in self.__dataclass_fields__:
                raise AttributeError(name)
            unread = self.__dict__.get("_unread")
            if unread:  # else another thread has read them a moment ago
                self.__dict__.update(read_receipt(unread))
                self.__dict__.pop("_unread", None)
            return self.__dict__[name]

    @property
    def ok(self) -> bool:
        """Whether the quorum was reached or, for ask(), the replica acknowledged the message."""
        return self.status == 0

    @property
    def reply(self) -> bytes:
        """The reply, if exactly one replica was asked. Otherwise it is empty."""
        return next(iter(self.deliveries.values())).reply if len(self.deliveries) == 1 else b""


@dataclasses.dataclass
class Result:
    """The outcome of an append or a query."""

    status: int  # 0 for success, or a negative error code
    id: str
    index: int  # the index of the appended entry, or 0
    code: int  # the code of a refusal, or 0
    reply: bytes  # what `apply` or `query` returned
    why: str  # the cause of a failure, if known
    retry_token: bytes  # after Unknown, the opaque value that append(retry=...) uses
    hash: int  # a hash of a query's code and reply, for `known_hash`. Otherwise 0

    @property
    def ok(self) -> bool:
        """Whether the entry was applied or the query was answered."""
        return self.status == 0


class Error(Exception):
    """The base class of the exceptions that a failed call raises.

    status   The library's negative error code, or 0 if there is none. See also `name`.
    receipt  The Receipt or Result of the call, or None if the call ended without one.
    health   If a service was not ready in time, the last Health that explains why. Otherwise None.
    """

    health: Health | None = None
    _is_generic = False  # made from a code alone, so explain() may replace the message

    def __init__(self, text: str, status: int = 0, receipt: Receipt | Result | None = None):
        super().__init__(text)
        self.status = status
        self.receipt = receipt

    @property
    def name(self) -> str:
        """The symbolic name of `status`, such as "EFULL", or "" if `status` is 0."""
        return lib.error_name(self.status) if self.status else ""

    def __reduce__(self) -> tuple[typing.Any, ...]:
        """For pickle, which would give the text to __init__() of Refused as its code."""
        return getattr(copyreg, "__newobj__"), (type(self), *self.args), self.__dict__


class NoQuorum(Error):
    """Too few replicas acknowledged a broadcast. Some may have handled it, as `receipt` shows."""


class NoLeader(Error):
    """The replicated log has no leader. The entry was not applied, and never will be."""


class ReplyLost(Error):
    """The entry was applied or the query was run, but the reply is missing, because it was too
    large or of the wrong type."""


class Unknown(Error):
    """The outcome of the call is unknown. It may have taken effect, or may still do so."""


class NeverSent(Error):
    """The call did not take effect and never will, so it is safe to repeat."""


class Unchanged(Error):
    """A read with `known_hash` reached its timeout without the answer changing."""


class HasData(Error):
    """A machine did not join a cluster, or did not take the backup of another installation, because
    the application has written data on it. Nothing was changed. To confirm, pass set_aside=True."""


class Refused(Error):
    """The program rejected a call.

    Raise it in a service's command or query, in a state's `apply` or `query`, or in a message
    handler. The caller gets a Refused with the same `code` (1 to 65532) and `text`. In a service,
    65532 is reserved for Failed.

    A handler can use two more codes to say that this replica cannot handle a message now, so that
    an idempotent request may go to another replica. TRY_ANOTHER means that the handler did nothing,
    and MAYBE_DONE means that it may have done something."""

    TRY_ANOTHER = lib.CODE_TRY_ANOTHER
    MAYBE_DONE = lib.CODE_MAYBE_DONE

    def __init__(self, code: int = 1, text: object = "", receipt: Receipt | Result | None = None):
        if not isinstance(code, int):
            raise TypeError(
                f"the code of a refusal must be an integer, not {code!r:.60}. The text comes "
                'second, as in Refused(1, "sold out")'
            )
        if receipt is None and not 1 <= code <= Refused.TRY_ANOTHER:
            raise ValueError(f"the code of a refusal must be from 1 to {CODE_MAX}, not {code}")
        self.code = code
        self.text = str(text)
        super().__init__(self.text or f"refused with code {code}", lib.EREFUSED, receipt)


ERRORS = {
    lib.ENOQUORUM: NoQuorum,
    lib.EUNKNOWN: Unknown,
    lib.ENEVERSENT: NeverSent,
    lib.ENOLEADER: NoLeader,
    lib.EREPLY: ReplyLost,
    lib.EUNCHANGED: Unchanged,
    lib.EHASDATA: HasData,
}
TURNED_DOWN = (lib.EFULL, lib.ECLOSED, lib.ENOMEM, lib.EDEADLK, lib.ENEVERSENT, lib.EUNKNOWN)


def text_of(reply: bytes) -> str:
    return reply.decode(errors="replace")


def to_bytes(value: object, what: str) -> bytes:
    if type(value) is bytes:
        return value
    if isinstance(value, str):
        return value.encode()
    if isinstance(value, (bytes, bytearray, memoryview)):
        return bytes(value)
    raise TypeError(f"{what} must be bytes or str, not {type(value).__name__}")


def to_ms(seconds: float | None, max_s: int = TIMEOUT_MAX_S, name: str = "timeout") -> int:
    """None is 0, the library's default."""
    if seconds is None:
        return 0
    if not isinstance(seconds, (int, float)) or not 0 < seconds <= max_s:
        raise ValueError(f"`{name}` must be above 0 and at most {max_s} seconds, not {seconds!r}")
    return int(1000 * seconds) or 1


def check_flags(**flags: object) -> None:
    """A text such as "false", from a configuration file or a request, would count as true."""
    for name, value in flags.items():
        if value not in (True, False):
            raise TypeError(f"`{name}` must be True or False, not {value!r:.60}")


def refusal_of(refused: Refused) -> tuple[int, bytes]:
    """The code and the reply. Checked again: a subclass may have set them."""
    valid = Refused(refused.code, refused.text)
    # What another replica has said about its own handler is not true of this one.
    is_passed_on = refused.receipt is not None and valid.code > CODE_MAX
    return 1 if is_passed_on else valid.code, valid.text.encode(errors="replace")


def failure(status: int, text: str = "", result: Receipt | Result | None = None) -> Error:
    """The exception for a status that is not 0."""
    error = ERRORS.get(status, Error)(text or lib.error_text(status), status, result)
    error._is_generic = not text
    return error


def check(status: int, text: str = "") -> None:
    if status != 0:
        raise failure(status, text)


def error_of_receipt(receipt: Receipt) -> Error:
    status = receipt.status
    refusal = next((d for d in receipt.deliveries.values() if d.outcome == "refused"), None)
    if status == lib.EREFUSED and refusal:
        return Refused(refusal.code, text_of(refusal.reply), receipt)
    return failure(status, "", receipt)


def error_of_result(result: Result) -> Error | None:
    if result.status in (lib.ENOSPACE, lib.EABORTED):
        return failure(result.status, text_of(result.reply), result)
    if result.status != 0:
        return failure(result.status, "", result)
    if result.code != 0:
        return Refused(result.code, text_of(result.reply), result)
    return None


def error_of_retry(error: Error, earlier: Error | None) -> Error:
    """For a call that the library has not taken, or not completed. If it retries an append that was
    `earlier` Unknown, it must not say "never applied", nor lose the retry token."""
    if earlier is not None and error.status == lib.EINVAL:
        text = (
            "an append can be retried only with the same arguments, and by the client or replica "
            "that first sent it. The first attempt may have been applied"
        )
        return failure(lib.EINVAL, text, earlier.receipt)
    if earlier is None or error.status not in TURNED_DOWN:
        return error
    return failure(
        lib.EUNKNOWN,
        f"an earlier attempt may have been applied, and this retry failed: {error}",
        earlier.receipt,
    )


def read_receipt(unread: object) -> dict[str, object]:
    """The fields of a Receipt."""
    fields = lib.read_receipt(unread)
    fields["deliveries"] = {each["name"]: Delivery(**each) for each in fields["deliveries"]}
    return fields


def retry_token_of(unknown: Error) -> bytes:
    """Of an append that has raised Unknown, for the library."""
    retry_token = getattr(getattr(unknown, "receipt", None), "retry_token", None)
    if not retry_token:
        raise TypeError("`retry` must be the Unknown exception that append() raised")
    return bytes(retry_token)
