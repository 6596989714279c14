# SPDX-License-Identifier: MIT
"""The keys of a service's records. The package for Node.js uses the same bytes, and they are on
disk, so they must never change. docs/reference/service-protocol.md specifies them."""

import datetime
import decimal
import typing

from .. import _native as lib
from .values import HALF_PAIR, TEXT_KINDS, Json, Mismatch, Type, show

SCHEMA = b"s"
REVISION = b"r"  # a short record that changes with the schema or the manifest
FIELD = b"f"
TABLE = b"t"
INDEX = b"i"
PART = b"p"  # of a long line, during an import
# The service core (src/service/core/store.h) writes the schema and the revision. It also owns the
# keys that begin with b, c, e, h, k, l, m, n, q and w.

# The first byte of an ascending part that is a time. src/records/key_part.h describes the parts.
INSTANT, LOCAL_TIME = bytes([lib.KEY_INSTANT]), bytes([lib.KEY_LOCAL_TIME])

INVERSION = bytes(range(255, -1, -1))
MICROSECOND = datetime.timedelta(microseconds=1)
EPOCH = datetime.datetime(1970, 1, 1, tzinfo=datetime.UTC)

KINDS = {type(None): lib.KEY_NULL, int: lib.KEY_NUMBER, bytes: lib.KEY_BYTES, str: lib.KEY_STRING}
# The kinds of values whose JSON strings do not sort as the values do.
ORDERS: dict[str, typing.Callable[[str], object]] = {
    "number": float,  # "Infinity"
    **{
        kind: TEXT_KINDS[kind].parse
        for kind in ("bytes", "decimal", "date-time", "time", "duration")
    },
}


def to_us(time: datetime.datetime) -> int:
    return (time - EPOCH) // MICROSECOND


def time_of(time_us: int) -> datetime.datetime:
    return EPOCH + time_us * MICROSECOND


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
    kind = KINDS.get(type(value))
    if kind is None:
        kind, value = kind_and_data(value)
    try:
        return lib.key_part(kind, value, is_descending)
    except UnicodeEncodeError:
        raise Mismatch(HALF_PAIR) from None
    except OverflowError:
        raise Mismatch("is too large or too small a number for a key") from None


def orders_of(key_type: Type) -> list[str]:
    """The `order` of each part of a table's key, by the key's type in the stored schema."""
    parts = key_type[0].get("items") or [key_type]
    return [next((b["kind"] for b in part if b["kind"] in ORDERS), "") for part in parts]


def encode_stored_key(key: Json, orders: list[str]) -> bytes:
    """Encodes the JSON of a table's key without the help of a class."""
    parts = key if type(key) in (list, tuple) else [key]
    if not any(orders):
        return b"".join(map(encode_part, parts))
    if len(parts) != len(orders):
        raise Mismatch(f"must have {len(orders)} parts, but it is {show(key)}")
    try:
        return b"".join(map(encode_part, parts, orders))
    except ValueError, ArithmeticError:
        kinds = ", ".join(filter(None, orders))
        raise Mismatch(f"is {show(key)}, which is not a valid {kinds}") from None


def kind_and_data(value: typing.Any) -> tuple[int, object]:
    """For the values that are not the data of their own part."""
    cls = type(value)
    if cls is bool:
        return lib.KEY_TRUE if value else lib.KEY_FALSE, b""
    if cls in (float, decimal.Decimal):
        number = decimal.Decimal(repr(value)) if cls is float else value
        if number.is_nan():
            raise Mismatch("is NaN, which has no sort order")
        return lib.KEY_NUMBER, number
    if cls is datetime.timedelta:
        return lib.KEY_NUMBER, value // MICROSECOND
    if cls not in (datetime.datetime, datetime.time):
        raise Mismatch(f"is {show(value)}, which has no sort order")
    time = datetime.datetime.combine(EPOCH, value) if cls is datetime.time else value
    if time.tzinfo:
        return lib.KEY_INSTANT, (time - EPOCH) // MICROSECOND
    return lib.KEY_LOCAL_TIME, (time - EPOCH.replace(tzinfo=None)) // MICROSECOND
