# SPDX-License-Identifier: MIT
"""The peers file, and its keys."""

import os
import typing

from . import _native as lib
from .results import Body, Path, check, failure, to_bytes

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
    may: str  # a client's right: "status", "read", "send" or "operate"; "" for a replica
    keys: list[str]  # the public keys


class Peers:
    """The immutable contents of a peers file. Create it with load() or parse()."""

    replicas: dict[str, Peer]  # by name, in the order of the file
    owners: list[KeyOwner]
    mesh: str  # the name of the mesh, or ""
    security: str  # whether keys are used: "none", "moving" or "required"
    hash: int  # a hash of everything that zmqnet reads from the file
    keys_hash: int  # a hash of only the names, keys and rights, or 0 if there are no keys
    is_managed: bool  # whether a managed cluster has written the file, as for Cluster.grant()
    warnings: list[str]

    def __init__(self, file: lib.PeersFile, warnings: typing.Iterable[str] = ()) -> None:
        self._file = file
        self.warnings = list(warnings)
        vars(self).update(fields := file.fields())
        self.replicas = {replica["name"]: Peer(**replica) for replica in fields["replicas"]}
        self.owners = [KeyOwner(**owner) for owner in fields["owners"]]

    @staticmethod
    def load(path: Path) -> Peers:
        """Read a peers file. Raises Error, whose message has one line for each mistake."""
        return _peers_of(*lib.peers_load(os.fsencode(path)))

    @staticmethod
    def parse(text: str) -> Peers:
        """Parse the JSON text of a peers file. Raises Error as load() does."""
        return _peers_of(*lib.peers_parse(text.encode()))

    def role(self, name: str, log: str = "") -> str:
        """Return the role that the file assigns to the replica `name` in `log`. See Peer.role."""
        return self._file.role(log, name)

    def shards(self, log: str) -> int:
        """Return the number of shards of `log`, or 0 if the log is not sharded."""
        return self._file.shards(log)


def shard_of(key: Body, shards: int) -> int:
    """Return the number of the shard that `key` belongs to, from 0 to `shards` - 1. The hash
    function is the same in every release."""
    if not 1 <= shards <= SHARDS_MAX:
        raise ValueError(f"`shards` must be from 1 to {SHARDS_MAX}, not {shards!r}")
    return lib.shard_of(to_bytes(key, "the key"), shards)


def _peers_of(status: int, file: lib.PeersFile | None, texts: list[str]) -> Peers:
    if not file:
        raise failure(status, "\n".join(texts))
    return Peers(file, texts)


def init_keys(peers: Path, directory: Path) -> None:
    """Create a key for each replica and client in the peers file that lacks one, as `zmqnet keys
    init` does.

    Each secret key is written to NAME.key in `directory`, and the public keys are added to the
    peers file. Raises Error on failure."""
    check(*lib.keys_init(os.fsencode(peers), os.fsencode(directory)))


def new_key(path: Path) -> str:
    """Write a new secret key to `path`, and return the public key for the peers file. Raises Error
    if the file already exists or cannot be written."""
    status, text = lib.key_new(os.fsencode(path))
    check(status, text)
    return text
