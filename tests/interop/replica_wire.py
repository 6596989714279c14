# SPDX-License-Identifier: MIT
"""What replica.py knows of docs/reference/wire.md without sockets: limits, frames, and the peers file."""

import hashlib
import ipaddress
import json
import struct

from google.protobuf.message import DecodeError
from zmqnet_pb2 import BOUNCE, ERROR, LEGACY, NEVER_SENT, PART, SELF, SINGLE, Body

EINVAL, ENOPEER, ECLOSED, EFULL, ENOQUORUM, EUNKNOWN = -1, -4, -11, -12, -14, -15
ENEVERSENT, EREFUSED, EINCARNATION, ETOOOLD, EHELLO, EPROTO = -16, -17, -18, -19, -20, -22

VERSION = 1
ENVELOPE_FRAMES, ENVELOPE_BYTES = 8, 512
PART_BYTES = 64 * 1024


class Refusal(Exception):
    """What the replica itself says no to: a code of section 9 and a sentence."""

    def __init__(self, code, text):
        super().__init__(text)
        self.code, self.text = code, text


def read_peers(path):
    """{name: (host, port)} in the order of the file, and its hash."""
    with open(path, encoding="utf-8") as file:
        replicas = json.load(file)["replicas"]
    peers = {r["name"]: tuple(r["address"].rsplit(":", 1)) for r in replicas}
    value = 0xCBF29CE484222325
    for name, (host, port) in sorted(peers.items(), key=lambda peer: peer[0].encode()):
        for byte in f"{name}\0{host}\0{port}\n".encode():
            value = (value ^ byte) * 0x100000001B3 % 2**64
    return peers, value


def head_of_hash(*numbers):
    return struct.unpack(
        "<Q", hashlib.sha256(struct.pack(f"<{len(numbers)}Q", *numbers)).digest()[:8]
    )[0]


def proved(secret):
    return head_of_hash(secret) | 1 << 63


def unproved(owner, origin):
    return head_of_hash(owner, origin) & ~(1 << 63) | 1


def owner_of(address):
    ip = ipaddress.ip_address(address)
    if ip.is_loopback:
        return 1 << 63 | (int(ip) if ip.version == 4 else 0x7F000001)
    return int(ip) if ip.version == 4 else int(ip) >> 64


def split(frames):
    """(envelope, body) of what a ROUTER has received; None if it is neither form of section 1."""
    empty = frames.index(b"") if b"" in frames[:-1] else 0
    envelope, rest = tuple(frames[: empty + 1]), frames[empty + 1 :]
    if (
        len(rest) != 1
        or len(envelope) > ENVELOPE_FRAMES
        or sum(map(len, envelope)) > ENVELOPE_BYTES
    ):
        return None
    return envelope, rest[0]


def decode(data):
    """The message, None if it cannot be read (section 2)."""
    try:
        message = Body.FromString(data)
    except DecodeError:
        return None
    ok = (
        data
        and message.type in (SINGLE, BOUNCE, ERROR)
        and LEGACY <= message.kind <= PART
        and len(message.sender.encode()) <= 64
        and len(message.target.encode()) <= 64
        and len(message.deliveries) <= 64
        and all(SELF <= delivery.outcome <= NEVER_SENT for delivery in message.deliveries)
    )
    return message if ok else None


def in_parts(message):
    """The messages that carry a long one between replicas (section 4, "Long messages")."""
    text = message.message
    if len(text) <= PART_BYTES:
        return [message]
    first = Body()
    first.CopyFrom(message)
    first.message, first.body_bytes = text[:PART_BYTES], len(text)
    return [
        first,
        *(
            Body(type=BOUNCE, kind=PART, message=text[at : at + PART_BYTES])
            for at in range(PART_BYTES, len(text), PART_BYTES)
        ),
    ]
