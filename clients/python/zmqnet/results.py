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
CODE_MAX = 65532  # of a refusal


class Delivery(typing.NamedTuple):
    """The message at one replica."""

    name: str
    outcome: str  # "self", "acked", "refused", "unknown": it may have happened, "never_sent"
    rtt_us: int
    code: int  # refused: the handler's own
    why: str  # unknown, never_sent
    reply: bytes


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

    def __init__(self, address, memory):
        self._unread = address, memory

    def __getattr__(self, name):
        """Programs inspect few of their receipts, so the fields are decoded on first access."""
        if name not in Receipt.__annotations__:
            raise AttributeError(name)
        unread = self.__dict__.get("_unread")
        if unread:  # else another thread has read them a moment ago
            self.__dict__.update(zip(Receipt.__annotations__, read_receipt(*unread)))
            self.__dict__.pop("_unread", None)
        return self.__dict__[name]

    @property
    def ok(self) -> bool:
        return self.status == 0

    @property
    def reply(self) -> bytes:
        """What the only replica that was asked has answered."""
        return next(iter(self.deliveries.values())).reply if len(self.deliveries) == 1 else b""


class Applied(typing.NamedTuple):
    """What became of an entry of the replicated log."""

    status: int
    id: str
    index: int  # of the entry
    code: int  # of a refusal by `apply`
    reply: bytes  # of `apply`

    @property
    def ok(self) -> bool:
        return self.status == 0


class Error(Exception):
    """A call has failed. `status`: the error of zmqnet.h. `receipt`: what became of the message or
    entry; None: it never left this program."""

    def __init__(self, text: str, status: int = 0, receipt: Receipt | Applied | None = None):
        super().__init__(text)
        self.status = status
        self.receipt = receipt

    def __reduce__(self):
        """For pickle, which would give the text to __init__() of Refused as its code."""
        return copyreg.__newobj__, (type(self), *self.args), self.__dict__


class NoQuorum(Error):
    """Too few replicas have acked, or the log has no leader."""


class Unknown(Error):
    """It may have happened, or may still happen."""


class NeverSent(Error):
    """It has not happened, and never will."""


class Refused(Error):
    """A handler raises this to refuse a message, or `apply` an entry, and the caller gets it with
    the same code, 1 to 65532, and text."""

    def __init__(self, code: int = 1, text: object = "", receipt: Receipt | Applied | None = None):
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


ERRORS = {NO_QUORUM: NoQuorum, UNKNOWN: Unknown, NEVER_SENT: NeverSent}
OF_LOG = {  # what an error means for an entry or a query
    NO_QUORUM: "the replicated log has no leader",
    NEVER_SENT: "never sent: no replica was reached; `zmqnet status` shows why",
    REFUSED: "the replicas keep no replicated log, or answer no queries about its state",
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
    """Out of the library's memory, which is freed. None: another one follows."""
    memory = ctypes.string_at(address, lib.malloc_usable_size(address))
    lib.free(address)
    return None if memory[lib.Receipt.follows.offset] else Receipt(address, memory)


def read_receipt(address, memory):
    """The fields of a Receipt. `memory` is a copy of what was at the address, where its pointers
    lead."""

    def text(pointer):
        return memory[pointer - address : memory.index(0, pointer - address)].decode()

    def reason(cause):
        return lib.quick.cause_text(cause).decode() if cause else ""

    r = lib.Receipt.from_buffer_copy(memory)
    deliveries = {}
    for d in (lib.Delivery * r.deliveries_n).from_buffer_copy(memory, r.deliveries - address):
        name, begin = text(d.name), (d.reply or address) - address
        deliveries[name] = Delivery(
            name,
            OUTCOMES[d.outcome],
            d.rtt_us,
            d.code,
            reason(d.cause),
            memory[begin : begin + d.reply_bytes],
        )
    return r.status, id_text(r.id), text(r.via), reason(r.cause), r.need, r.have, deliveries


def take_applied(address):
    """As take_receipt(), of an entry or a query. Raises what the result says."""
    a = lib.Applied.from_address(address)
    applied = Applied(a.status, id_text(a.id), a.index, a.code, lib.memory(a.reply, a.reply_bytes))
    lib.free(address)
    return checked(applied)


def checked(applied):
    if applied.status != 0:
        raise failure(applied.status, applied)
    if applied.code != 0:
        raise Refused(applied.code, applied.reply.decode(errors="replace"), applied)
    return applied


def retry_of(unknown):
    """An append that has raised Unknown, for the library."""
    if not isinstance(getattr(unknown, "receipt", None), Applied):
        raise TypeError("`again` has to be the Unknown that append() has raised")
    origin, _, seq = unknown.receipt.id.partition("-")
    return lib.Applied(id=lib.Id(int(origin, 16), int(seq)), index=unknown.receipt.index)


OUTCOMES = [lib.quick.outcome_name(number).decode() for number in range(6)]
