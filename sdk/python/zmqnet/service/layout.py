# SPDX-License-Identifier: MIT
"""The keys of a service's records. The package for Node.js uses the same bytes, and they are on
disk, so they must never change. docs/reference/service-protocol.md specifies them."""

from __future__ import annotations

import datetime
import decimal
import typing

from .values import HALF_PAIR, TEXT_KINDS, Json, Mismatch, show

SCHEMA = b"s"
REVISION = b"r"  # a hash of the schema, so that a call notices a change without reading it
FIELD = b"f"
TABLE = b"t"
INDEX = b"i"
OUTCOME = b"k"  # by idempotency key
OUTCOME_BY_TIME = b"e"
OUTCOME_BYTES = b"b"
WORK = b"w"  # a timer or a task, by its id
QUEUE = b"q"
LAST_SERIAL = b"n"
PART = b"p"  # of a long line, during an import

# The first byte of each part of a key.
NULL, FALSE, TRUE = b"\x01", b"\x02", b"\x03"
NEGATIVE, ZERO, POSITIVE = b"\x04", b"\x05", b"\x06"
BYTES, STRING, INSTANT, LOCAL_TIME = b"\x07", b"\x08", b"\x09", b"\x0a"

EXPONENT_BIAS = 0x8000
INFINITE = b"\xff\xff\x00"
INVERSION = bytes(range(255, -1, -1))
MICROSECOND = datetime.timedelta(microseconds=1)
EPOCH = datetime.datetime(1970, 1, 1, tzinfo=datetime.timezone.utc)

# The kinds of values whose JSON strings do not sort as the values do.
ORDERS: dict[str, typing.Callable[[str], object]] = {
    "number": float,  # "Infinity"
    **{
        kind: TEXT_KINDS[kind].parse
        for kind in ("bytes", "decimal", "date-time", "time", "duration")
    },
}


def table_prefix(stored_name: str) -> bytes:
    return TABLE + encode_part(stored_name)


def index_prefix(index_id: int) -> bytes:
    return INDEX + index_id.to_bytes(4, "big")


def end_of(prefix: bytes) -> bytes:
    """The lowest key that is above all keys with this prefix."""
    prefix = prefix.rstrip(b"\xff")
    return prefix[:-1] + bytes([prefix[-1] + 1])


def range_of(prefix: bytes) -> tuple[bytes, bytes]:
    return prefix, end_of(prefix)


def encode_part(json: Json, order: str = "", is_descending: bool = False) -> bytes:
    """Encodes one part of a key, so that the bytes sort as the values do. No encoding is a prefix
    of another one, so parts can be concatenated, and inverting a part reverses its order."""
    value = ORDERS[order](json) if order and type(json) is str else json
    encoder = ENCODERS.get(type(value))
    if not encoder:
        raise Mismatch(f"is {show(value)}, which has no sort order")
    return encoder(value).translate(INVERSION) if is_descending else encoder(value)


def encode_bytes(data: bytes) -> bytes:
    return data.replace(b"\x01", b"\x01\x02").replace(b"\x00", b"\x01\x01") + b"\x00"


def encode_string(text: str) -> bytes:
    try:
        return STRING + encode_bytes(text.encode())
    except UnicodeEncodeError:
        raise Mismatch(HALF_PAIR) from None


def encode_digits(is_negative: bool, digits: str, exponent: int) -> bytes:
    """The number is 0.DIGITS times 10 ** exponent. All types of numbers share this encoding."""
    if abs(exponent) >= EXPONENT_BIAS - 1:
        raise Mismatch("is too large or too small a number for a key")
    magnitude = (exponent + EXPONENT_BIAS).to_bytes(2, "big") + digits.rstrip("0").encode() + b"\0"
    return NEGATIVE + magnitude.translate(INVERSION) if is_negative else POSITIVE + magnitude


def encode_integer(number: int) -> bytes:
    digits = str(abs(number))
    return encode_digits(number < 0, digits, len(digits)) if number else ZERO


def encode_decimal(number: decimal.Decimal) -> bytes:
    if number.is_nan():
        raise Mismatch("is NaN, which has no sort order")
    if number.is_infinite():
        return NEGATIVE + INFINITE.translate(INVERSION) if number < 0 else POSITIVE + INFINITE
    if not number:
        return ZERO
    digits = "".join(map(str, number.as_tuple().digits))
    return encode_digits(number.is_signed(), digits, number.adjusted() + 1)


def encode_time(time: datetime.datetime) -> bytes:
    if time.tzinfo:
        return INSTANT + encode_integer((time - EPOCH) // MICROSECOND)
    return LOCAL_TIME + encode_integer((time - EPOCH.replace(tzinfo=None)) // MICROSECOND)


ENCODERS: dict[type, typing.Callable[[typing.Any], bytes]] = {
    type(None): lambda _: NULL,
    bool: lambda flag: TRUE if flag else FALSE,
    int: encode_integer,
    float: lambda number: encode_decimal(decimal.Decimal(repr(number))),
    decimal.Decimal: encode_decimal,
    bytes: lambda data: BYTES + encode_bytes(data),
    str: encode_string,
    datetime.datetime: encode_time,
    datetime.time: lambda time: encode_time(datetime.datetime.combine(EPOCH, time)),
    datetime.timedelta: lambda duration: encode_integer(duration // MICROSECOND),
}
