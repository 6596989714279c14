# SPDX-License-Identifier: MIT
"""What a replica knows about the mesh and its logs. The fields are those of include/zmqnet.h, which
explains them. Names that end in _us are microseconds, those in _s seconds."""

from __future__ import annotations

import ctypes
import dataclasses
import typing

from . import _library as lib
from .results import cause_text

T = typing.TypeVar("T")


@dataclasses.dataclass
class PeerEvent:
    """The replica `peer` has changed its state."""

    peer: str
    state: str  # "connecting", "up", "suspect", "closing", "down" or "self"
    why: str
    clash: bool  # instead: another process runs under this replica's name, so this one should stop


@dataclasses.dataclass
class LogEvent:
    """Something about a replicated log that an operator has to hear of."""

    log: str  # its name, or that of the shard
    kind: str  # "diverged", "cannot_apply", "disk_error", ...: see include/zmqnet_raft.h
    fatal: bool  # the log has stopped at this replica, which should exit
    index: int  # the entry that it is about; 0: none
    text: str  # for people, with the remedy


@dataclasses.dataclass
class PeerStatus:
    """A replica, as another one sees it."""

    name: str
    endpoint: str
    state: str  # as in PeerEvent
    since_us: int
    why: str
    rtt_us: int
    queue_messages: int
    queue_bytes: int
    inflight: int
    sent: int
    acked: int
    refused: int
    unknown: int
    never_sent: int
    retries: int
    late: int
    config_differs: bool
    without_key: bool


@dataclasses.dataclass
class Member:
    """A replica in the configuration of a replicated log."""

    name: str
    role: str  # "member", "learner", "observer" or "witness"
    match_index: int  # the last entry on its disk; 0: not known
    catch_up_percent: int
    catch_up_eta_s: int
    clock_skew_s: int  # at the leader: how far its clock is off, if that is far


@dataclasses.dataclass
class LogStatus:
    """A replicated log, as one replica knows it."""

    name: str
    leader: str  # "" while none is known
    term: int
    last_index: int
    commit_index: int
    applied_index: int
    disk_bytes: int
    sync_p99_us: int
    ready: bool
    recovering: bool
    change: str  # why the configuration does not match the peers file; said of `changing`
    changing: str
    diverged_index: int  # the entry at which the states have diverged; 0: none
    diverged: bool  # and a majority contradicts this replica
    witness_index: int
    disk_error: int  # an errno, or 0
    absent: str
    program: str
    version: int  # the one in effect
    announced_version: int
    outdated: str
    stopped_index: int  # the entry that this replica cannot apply; 0: none
    members: dict[str, Member]
    stuck: str  # a method of the state that does not return; "": none
    stuck_s: int
    lagging: str
    throttled: bool
    one_disk: bool
    snapshot_failures: int  # in a row; 0: the last snapshot has succeeded
    snapshot_error: int  # of the last of them: an errno, or 0
    snapshot_signal: int  # that has killed its process, or 0
    snapshot_index: int  # the last entry of the latest snapshot
    held_queries: int  # blocking queries that wait at this replica
    time_ahead_s: int  # at the leader: for how long the time of entries stands still
    replay_diverged_to: int  # its replay from diverged_index to here contradicts its record; or 0
    shards: int  # not 0: the log has so many, which the following sum up
    shards_held: int  # that vote at this replica
    shards_led: int  # by this replica
    shards_moving: int  # of all: their members are not yet those of the peers file
    shards_leaderless: int
    shards_degraded: int  # too few of their members are up and listed
    shards_impaired: int  # a replica of theirs has stopped, diverged, or is impaired
    leaderless: str  # their numbers, as many as fit: "3,17,200-255"
    degraded: str
    impaired: str
    yielded: bool  # to another log of this name, so the replica neither serves nor votes
    records: int  # in the record store of a transactional log
    records_bytes: int
    records_bytes_max: int  # the size limit of that store
    problem: str  # what the program has reported to the operator, or ""
    shards_unavailable: int  # without a leader, or working at no replica of the peers file
    shards_working: int  # held by this replica, and ready here
    shard_map: str  # a letter for each shard, as described in zmqnet.h
    shards_diverged: int  # at this replica
    diverged_shard: str  # the shard that `diverged_index` is about
    shards_stopped: int  # at this replica
    stopped_shard: str  # the shard that `stopped_index` is about
    shards_stuck: int  # at this replica
    stuck_shard: str  # the shard that `stuck` is about
    shards_unsaved: int  # at this replica: their snapshots fail
    unsaved_shard: str  # the shard that `snapshot_failures` is about
    short_of_space: bool  # its disk has no room for entries, beside what compaction needs
    shards_awaiting_space: int  # they cannot move, because a disk has no room
    without_room: str  # the replicas with those disks, with commas


@dataclasses.dataclass
class Connection:
    """A connection, as the replica at one end reports it."""

    state: str  # as in PeerEvent; "": not known
    why: str


@dataclasses.dataclass
class Heard:
    """Another replica's last report about its connections."""

    name: str
    age_us: int
    connections: dict[str, Connection]


@dataclasses.dataclass
class Step:
    """A step of a message, as a replica remembers it."""

    kind: str  # "outcome", "receipt", "handled", "late", "open", "waiting", "sent" or "running"
    peer: str  # "": none, or a client
    age_us: int
    took_us: int
    outcome: str  # as in Delivery; "": none
    why: str
    code: int


@dataclasses.dataclass
class Status:
    """A replica's view."""

    name: str  # "" for a client
    incarnation: int
    uptime_us: int
    peers_hash: int
    keys_hash: int
    unlisted: str
    peers: dict[str, PeerStatus]
    counters: dict[str, int]  # counter_text() explains each
    heard: dict[str, Heard]
    logs: dict[str, LogStatus]  # by name, which is "" for a log without one
    steps: list[Step]  # only from trace(); the newest first
    steps_age_us: int


@dataclasses.dataclass
class Timing:
    """A histogram: counts[i] durations were at most 32 << i microseconds, and above the bound
    before. The last bucket has no bound."""

    counts: list[int]
    sum_us: int


@dataclasses.dataclass
class Timings:
    """Durations at a replicated log since it was opened."""

    commit: Timing
    fsync: Timing
    apply: Timing
    snapshot: Timing


def counter_text(name: str) -> str:
    """The meaning of a counter of Status; "" for an unknown name."""
    return lib.text(lib.quick.counter_text(name.encode()))


NAMERS = {
    "state": lib.quick.state_name,
    "outcome": lib.quick.outcome_name,
    "role": lib.quick.role_name,
    "change": lib.quick.change_text,
}


def convert(cls: type[T], struct: typing.Any, **fields: object) -> T:
    """A dataclass from the structure with the same members, except for the given `fields`."""
    for name in getattr(cls, "__dataclass_fields__").keys() - fields.keys():
        value = cause_text(struct.cause) if name == "why" else getattr(struct, name)
        if name in NAMERS:
            is_unset = value == 0 and name in ("state", "outcome")
            value = None if is_unset else NAMERS[name](value)
        fields[name] = lib.text(value) if value is None or isinstance(value, bytes) else value
    return cls(**fields)


def read_log_status(log: lib.LogStatus) -> LogStatus:
    members = [convert(Member, m) for m in lib.elements(lib.quick.raft_status_member, log)]
    return convert(LogStatus, log, members={member.name: member for member in members})


def read_timings(timings: lib.LogTimings) -> Timings:
    histograms = (getattr(timings, field.name) for field in dataclasses.fields(Timings))
    return Timings(*(Timing(list(h.counts), h.sum_us) for h in histograms))


def take_status(address: int) -> Status:
    """Frees the library's memory."""
    try:
        return read_status(address)
    finally:
        lib.quick.status_free(ctypes.c_void_p(address))


def read_status(address: int) -> Status:
    peers = [convert(PeerStatus, p) for p in lib.elements(lib.quick.status_peer, address)]
    names = [peer.name for peer in peers]
    logs = map(read_log_status, lib.elements(lib.quick.status_log, address))
    counters = lib.elements(lib.quick.status_counter, address)

    heard = {}
    for report in lib.elements(lib.quick.status_heard, address):
        ends = {name: convert(Connection, report.connections[i]) for i, name in enumerate(names)}
        heard[lib.text(report.name)] = convert(Heard, report, connections=ends)

    steps = []
    for step in lib.elements(lib.quick.status_step, address):
        peer = names[step.peer] if 0 <= step.peer < len(names) else ""
        steps.append(convert(Step, step, kind=lib.text(lib.quick.step_name(step.kind)), peer=peer))

    return convert(
        Status,
        lib.Status.from_address(address),
        peers=dict(zip(names, peers)),
        counters={lib.text(counter.name): counter.value for counter in counters},
        heard=heard,
        logs={log.name: log for log in logs},
        steps=steps,
    )
