# SPDX-License-Identifier: MIT
"""The peers file, and its keys."""

from __future__ import annotations

import ctypes
import os
import typing
import weakref

from . import _library as lib
from .results import Body, Path, check, failure, to_bytes

SECURITY = ("none", "moving", "required")  # enum zmqnet_security
DIAGS_MAX = 32
SHARDS_MAX = 1024


class Peer(typing.NamedTuple):
    """A replica, as the peers file lists it."""

    name: str
    endpoint: str  # "tcp://HOST:PORT"
    host: str
    port: int
    pid: int  # "pid" in the peers file, or -1 if it is not set
    role: str  # in the replicated log: "member", "observer", "witness" or "none"
    lead: int  # the leader preference: 1 for first, -1 for last, 0 for no preference
    zone: str  # the replica's zone, or "". The copies of a shard are spread over zones


class KeyOwner(typing.NamedTuple):
    """A replica or a client that has keys."""

    name: str
    may: str  # a client's right: "status", "send" or "operate". It is "" for a replica
    keys: list[str]  # the public keys


class Peers:
    """The immutable contents of a peers file. Create it with load() or parse()."""

    replicas: dict[str, Peer]  # by name, in the order of the file
    owners: list[KeyOwner]
    mesh: str  # the name of the mesh, or ""
    security: str  # whether keys are used: "none", "moving" or "required"
    hash: int  # a hash of everything that zmqnet reads from the file
    keys_hash: int  # a hash of only the names, keys and rights, or 0 if there are no keys
    warnings: list[str]

    def __init__(self, pointer: ctypes.c_void_p, warnings: typing.Iterable[str] = ()) -> None:
        self._as_parameter_ = pointer
        weakref.finalize(self, lib.quick.peers_free, pointer).atexit = False
        self.warnings = list(warnings)
        self.mesh = lib.text(lib.quick.peers_mesh(self))
        self.security = SECURITY[lib.quick.peers_security(self)]
        self.hash = lib.quick.peers_hash(self)
        self.keys_hash = lib.quick.peers_keys_hash(self)

        self.replicas = {}
        for i in range(lib.quick.peers_count(self)):
            r = lib.quick.peers_get(self, i).contents
            name, endpoint, host, zone = map(lib.text, (r.name, r.endpoint, r.host, r.zone))
            role = lib.text(lib.quick.role_name(r.role))
            self.replicas[name] = Peer(name, endpoint, host, r.port, r.pid, role, r.lead, zone)

        self.owners = []
        owner = lib.KeyOwner()
        while lib.quick.peers_owner(self, len(self.owners), owner, ctypes.sizeof(owner)):
            may = lib.text(lib.quick.right_name(owner.may)) if owner.may else ""
            keys = [lib.text(key.value) for key in owner.keys if key.value]
            self.owners.append(KeyOwner(lib.text(owner.name), may, keys))

    @staticmethod
    def load(path: Path) -> Peers:
        """Read a peers file. Raises Error, whose message has one line for each mistake."""
        return _read(lib.blocking.peers_load, os.fsencode(path))

    @staticmethod
    def parse(text: str) -> Peers:
        """Parse the JSON text of a peers file. Raises Error as load() does."""
        encoded = text.encode()
        return _read(lib.quick.peers_parse, encoded, len(encoded))

    def role(self, name: str, log: str = "") -> str:
        """Return the role that the file assigns to the replica `name` in `log`. See Peer.role."""
        role = lib.quick.peers_role(self, log.encode(), name.encode())
        return lib.text(lib.quick.role_name(role))

    def shards(self, log: str) -> int:
        """Return the number of shards of `log`, or 0 if the log is not sharded."""
        return int(lib.quick.peers_shards(self, log.encode()))


def shard_of(key: Body, shards: int) -> int:
    """Return the number of the shard that `key` belongs to, from 0 to `shards` - 1. The hash
    function is the same in every release."""
    if not 1 <= shards <= SHARDS_MAX:
        raise ValueError(f"`shards` must be from 1 to {SHARDS_MAX}, not {shards!r}")
    data = to_bytes(key, "the key")
    return int(lib.quick.shard_of(data, len(data), shards))


def _read(function: typing.Any, *source: object) -> Peers:
    pointer, diags, n = ctypes.c_void_p(), (lib.Diag * DIAGS_MAX)(), ctypes.c_size_t()
    status = function(*source, pointer, diags, DIAGS_MAX, n)
    found = diags[: min(n.value, DIAGS_MAX)]
    if status != 0:
        raise failure(status, "\n".join(lib.text(diag.text) for diag in found if diag.code))
    return Peers(pointer, (lib.text(diag.text) for diag in found))


def init_keys(peers: Path, directory: Path) -> None:
    """Create a key for each replica and client in the peers file that lacks one, as `zmqnet keys
    init` does.

    Each secret key is written to NAME.key in `directory`, and the public keys are added to the
    peers file. Raises Error on failure."""
    diag = lib.Diag()
    check(lib.blocking.keys_init(os.fsencode(peers), os.fsencode(directory), diag), diag)


def new_key(path: Path) -> str:
    """Write a new secret key to `path`, and return the public key for the peers file. Raises Error
    if the file already exists or cannot be written."""
    public, diag = lib.KeyText(), lib.Diag()
    check(lib.blocking.key_new(os.fsencode(path), public, diag), diag)
    return lib.text(public.value)
