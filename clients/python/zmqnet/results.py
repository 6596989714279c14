# SPDX-License-Identifier: MIT
"""What became of a message or an entry, and the exceptions that carry it."""

from __future__ import annotations

import copyreg
import ctypes
import dataclasses
import typing

from . import _library as lib

INVALID = -1
CLOSED = -11
NO_QUORUM = -14
UNKNOWN = -15
NEVER_SENT = -16
REFUSED = -17
NO_LEADER = -25
NO_LOG = -26
REPLY_LOST = -28
CODE_MAX = 65532  # of a refusal


class Delivery(typing.NamedTuple):
    """The message at one replica."""

    name: str
    outcome: str  # "self", "acked", "refused", "unknown": it may have happened, "never_sent"
    rtt_us: int
    code: int  # refused: the handler's own
    why: str  # unknown, never_sent
    reply: bytes


class UnreadReceipt:
    """Owns a receipt of the library."""

    __slots__ = ("address",)
    _free = lib.quick.receipt_free  # the module may be gone when the last one is deleted

    def __init__(self, address):
        self.address = ctypes.c_void_p(address)

    def __del__(self):
        self._free(self.address)


@dataclasses.dataclass(init=False)
class Receipt:
    """What became of a message at each replica."""

    status: int  # 0: success, or an error of zmqnet.h
    id: str  # as logs and commands show it
    via: str  # the coordinator; "": none answered
    why: str  # of a failure, if known
    need: int  # the quorum
    have: int
    deliveries: dict[str, Delivery]  # by the name of the replica

    def __init__(self, address):
        self._unread = UnreadReceipt(address)

    def __getstate__(self):
        """For pickle and copy, which must not get the library's memory."""
        return {name: getattr(self, name) for name in Receipt.__annotations__}

    def __getattr__(self, name):
        """Programs inspect few of their receipts, so the fields are decoded on first access."""
        if name not in Receipt.__annotations__:
            raise AttributeError(name)
        unread = self.__dict__.get("_unread")
        if unread:  # else another thread has read them a moment ago
            self.__dict__.update(zip(Receipt.__annotations__, read_receipt(unread.address)))
            self.__dict__.pop("_unread", None)
        return self.__dict__[name]

    @property
    def ok(self) -> bool:
        return self.status == 0

    @property
    def reply(self) -> bytes:
        """What the only replica that was asked has answered."""
        return next(iter(self.deliveries.values())).reply if len(self.deliveries) == 1 else b""


class Result(typing.NamedTuple):
    """What became of an entry of the replicated log, or of a query."""

    status: int
    id: str
    index: int  # of the entry
    code: int  # of a refusal by `apply`
    reply: bytes  # of `apply`
    ticket: bytes = b""  # of an append that is Unknown: what its retry needs; opaque

    @property
    def ok(self) -> bool:
        return self.status == 0


class Error(Exception):
    """A call has failed. `status`: the error of zmqnet.h. `receipt`: what became of the message or
    entry; None: it never left this program."""

    def __init__(self, text: str, status: int = 0, receipt: Receipt | Result | None = None):
        super().__init__(text)
        self.status = status
        self.receipt = receipt

    def __reduce__(self):
        """For pickle, which would give the text to __init__() of Refused as its code."""
        return copyreg.__newobj__, (type(self), *self.args), self.__dict__


class NoQuorum(Error):
    """Too few replicas have acked."""


class NoLeader(Error):
    """The replicated log has no leader. The entry was not applied, and never will be."""


class ReplyLost(Error):
    """The entry was applied, or the query answered, but the reply was too long."""


class Unknown(Error):
    """It may have happened, or may still happen."""


class NeverSent(Error):
    """It has not happened, and never will."""


class Refused(Error):
    """A handler raises this to refuse a message, or `apply` an entry, and the caller gets it with
    the same code, 1 to 65532, and text."""

    def __init__(self, code: int = 1, text: object = "", receipt: Receipt | Result | None = None):
        if not isinstance(code, int):
            raise TypeError(
                "the code of Refused has to be a whole number, and its text comes second"
            )
        if receipt is None and not 1 <= code <= CODE_MAX:
            raise ValueError(f"the code of a refusal is 1 to {CODE_MAX}, not {code}")
        text = str(text)
        super().__init__(text or f"refused with code {code}", REFUSED, receipt)
        self.code = code
        self.text = text


ERRORS = {
    NO_QUORUM: NoQuorum,
    UNKNOWN: Unknown,
    NEVER_SENT: NeverSent,
    NO_LEADER: NoLeader,
    REPLY_LOST: ReplyLost,
}
OF_LOG = {  # what an error means for an entry or a query
    NO_LEADER: "the replicated log has no leader",
    NEVER_SENT: "never sent: no replica was reached; `zmqnet status` shows why",
    NO_LOG: (
        "the replicas keep no such log, or it takes no clients or queries; "
        "with several logs, give log="
    ),
}


def id_text(id_):
    return f"{id_.origin:016x}-{id_.seq}"


def to_bytes(value, what):
    if isinstance(value, (bytes, bytearray, memoryview)):
        return bytes(value)
    if isinstance(value, str):
        return value.encode()
    raise TypeError(f"{what} is {type(value).__name__}, not bytes or str")


def refusal_of(refused):
    """The code and the reply. Checked again: a subclass may have set them, or the library, which
    has more codes."""
    valid = Refused(refused.code, refused.text)
    return valid.code, valid.text.encode(errors="replace")


def failure(status, result=None):
    """The exception for a status that is not 0."""
    text = lib.error_text(status)
    if isinstance(result, Receipt):
        failed = [d for d in result.deliveries.values() if d.outcome not in ("self", "acked")]
        refusal = next((d for d in failed if d.outcome == "refused"), None)
        if status == REFUSED and refusal:
            return Refused(refusal.code, refusal.reply.decode(errors="replace"), result)
        if status == INVALID:
            text += ": `quorum` can be at most the number of replicas in the peers file"
        elif status == NEVER_SENT and not result.via:
            text += f": {result.why}; `zmqnet status` shows why"
        elif failed:
            text += "".join(f"; {d.name}: {d.why or d.outcome}" for d in failed)
        elif result.why:
            text += f"; {result.why}"
    else:
        text = OF_LOG.get(status, text)
    return ERRORS.get(status, Error)(text, status, result)


def result_of(status, data, take):
    """data: the address of a receipt, or none. Returns None if another receipt follows."""
    if not data:
        raise failure(status)
    result = take(data.value if isinstance(data, ctypes.c_void_p) else data)
    if status != 0 and result is not None:
        raise failure(status, result)
    return result


def take_receipt(address):
    """Takes over the library's memory. None: another one follows."""
    receipt = Receipt(address)
    return None if lib.Receipt.from_address(address).follows else receipt


def read_receipt(address):
    """The fields of a Receipt."""

    def reason(cause):
        return lib.quick.cause_text(cause).decode() if cause else ""

    r = lib.Receipt.from_address(address.value)
    deliveries = {}
    for i in range(r.deliveries_n):
        d = lib.quick.receipt_delivery(address, i).contents
        name, reply = d.name.decode(), lib.memory(d.reply, d.reply_bytes)
        deliveries[name] = Delivery(
            name, OUTCOMES[d.outcome], d.rtt_us, d.code, reason(d.cause), reply
        )
    return r.status, id_text(r.id), r.via.decode(), reason(r.cause), r.need, r.have, deliveries


def take_result(address):
    """Of an entry or a query, whose memory is freed. Raises what the result says."""
    r = lib.Result.from_address(address)
    ticket = bytes(r.ticket) if r.status == UNKNOWN and r.ticket.since else b""
    result = Result(
        r.status, id_text(r.id), r.index, r.code, lib.memory(r.reply, r.reply_bytes), ticket
    )
    lib.quick.result_free(ctypes.c_void_p(address))
    return checked(result)


def checked(result):
    if result.status != 0:
        raise failure(result.status, result)
    if result.code != 0:
        raise Refused(result.code, result.reply.decode(errors="replace"), result)
    return result


def ticket_of(unknown):
    """Of an append that has raised Unknown, for the library."""
    ticket = getattr(getattr(unknown, "receipt", None), "ticket", None)
    if not ticket:
        raise TypeError("`retry` has to be the Unknown that append() has raised")
    return lib.Ticket.from_buffer_copy(ticket)


OUTCOMES = [lib.quick.outcome_name(number).decode() for number in range(6)]
