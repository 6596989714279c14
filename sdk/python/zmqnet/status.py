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
    why: str  # the cause of the change
    clash: bool  # if true, another process uses this replica's name, and this process should stop


@dataclasses.dataclass
class LogEvent:
    """An event in a replicated log that an operator should know about."""

    log: str  # the name of the log or the shard
    kind: str  # "diverged", "cannot_apply", "disk_error", ...: see include/zmqnet_raft.h
    fatal: bool  # the log has stopped at this replica, which should exit
    index: int  # the entry that the event concerns, or 0
    text: str  # a readable description, including the remedy


@dataclasses.dataclass
class PeerStatus:
    """The state of a replica as another node sees it, with counts of the deliveries to it."""

    name: str
    endpoint: str
    state: str  # as in PeerEvent
    since_us: int  # how long the peer has been in this state
    why: str  # the cause of this state
    rtt_us: int
    queue_messages: int
    queue_bytes: int
    inflight: int  # deliveries that were sent but not yet answered
    sent: int
    acked: int
    refused: int
    unknown: int
    never_sent: int
    retries: int
    late: int  # answers that arrived after their call had completed
    config_differs: bool  # whether the peer uses a different peers file
    without_key: bool  # the mesh is moving to keys, and this connection does not use one yet


@dataclasses.dataclass
class Member:
    """A replica in the configuration of a replicated log."""

    name: str
    role: str  # "member", "learner", "observer" or "witness"
    match_index: int  # the last entry on the member's disk, or 0 if unknown
    catch_up_percent: int
    catch_up_eta_s: int
    clock_skew_s: int  # leader only: the offset of the member's clock if above 5 s, otherwise 0


@dataclasses.dataclass
class LogStatus:
    """One replica's view of a replicated log. Fields that end in `_us` are in microseconds, and
    fields that end in `_s` are in seconds. Lists of names are separated by commas."""

    name: str
    leader: str  # "" while none is known
    term: int
    last_index: int
    commit_index: int
    applied_index: int
    disk_bytes: int
    sync_p99_us: int
    ready: bool  # whether the replica can serve clients
    recovering: bool  # the replica lost data, and counts towards no quorum until it catches up
    change: str  # why the configuration does not match the peers file yet
    changing: str  # the replica that `change` refers to, or ""
    diverged_index: int  # the first entry at which the states diverged, or 0
    diverged: bool  # whether a majority disagrees with this replica
    witness_index: int  # the index that this replica must reach to get the witness's vote, or 0
    disk_error: int  # an errno, or 0
    absent: str  # voters that are down and no longer in the peers file
    program: str
    version: int  # the program version in effect
    announced_version: int
    outdated: str  # leader only: the members whose lower version blocks an upgrade
    stopped_index: int  # the entry that this replica cannot apply, or 0
    members: dict[str, Member]
    stuck: str  # the name of a callback that has been running for too long, or ""
    stuck_s: int
    lagging: str  # leader only: a follower whose lag is not shrinking, or ""
    throttled: bool  # whether writers are being slowed so that `lagging` can catch up
    one_disk: bool  # leader only: the latest acknowledged entries are only on the leader's disk
    snapshot_failures: int  # the number of consecutive failed snapshots
    snapshot_error: int  # the errno of the last failed snapshot, or 0
    snapshot_signal: int  # the signal that killed the snapshot process, or 0
    snapshot_index: int  # the last entry of the latest snapshot
    held_queries: int  # blocking queries that wait at this replica
    time_ahead_s: int  # leader only: how far the log's time is ahead of the majority's clocks
    replay_diverged_to: int  # if not 0, replay gave new results from `diverged_index` up to here
    shards: int  # the number of shards, or 0 if the log is not sharded
    shards_held: int  # shards in which this replica votes
    shards_led: int  # shards that this replica leads
    shards_moving: int  # shards whose members do not match the peers file yet
    shards_leaderless: int
    shards_degraded: int  # shards with too few members that are up and listed
    shards_impaired: int  # shards that are stopped, diverged or impaired at some replica
    leaderless: str  # the leaderless shards, such as "3,17,200-255". A long list is truncated
    degraded: str
    impaired: str
    yielded: bool  # another log of this name replaced this copy, which neither serves nor votes
    records: int  # the number of records in a service's record store
    records_bytes: int
    records_bytes_max: int  # the size limit of that store
    problem: str  # what the program has reported to the operator, or ""
    shards_unavailable: int  # shards that have no leader, or work at no listed replica
    shards_working: int  # shards that this replica holds and is ready to serve
    shard_map: str  # a letter for each shard, as described in zmqnet.h
    shards_diverged: int  # shards that have diverged at this replica
    diverged_shard: str  # the shard that `diverged_index` is about
    shards_stopped: int  # shards that have stopped at this replica
    stopped_shard: str  # the shard that `stopped_index` is about
    shards_stuck: int  # shards with a stuck callback at this replica
    stuck_shard: str  # the shard that `stuck` is about
    shards_unsaved: int  # shards whose snapshots fail at this replica
    unsaved_shard: str  # the shard that `snapshot_failures` is about
    short_of_space: bool  # the disk has no room for entries beyond what compaction needs
    shards_awaiting_space: int  # shards that cannot move, because a disk has no room
    without_room: str  # the replicas whose disks have no room for those shards
    unrelated: str  # the peers that have an unrelated log of the same name
    conflict: bool  # calls fail with ECONFLICT until the replicas of one of those logs stop


@dataclasses.dataclass
class Connection:
    """A connection, as the replica at one end reports it."""

    state: str  # as in PeerEvent, or "" if unknown
    why: str


@dataclasses.dataclass
class Heard:
    """Another replica's last report about its connections."""

    name: str
    age_us: int
    connections: dict[str, Connection]


@dataclasses.dataclass
class Step:
    """One step in the processing of a message, as reported by Client.trace()."""

    kind: str  # "outcome", "receipt", "handled", "late", "open", "waiting", "sent" or "running"
    peer: str  # the other replica, or "" if there is none or it is a client
    age_us: int
    took_us: int
    outcome: str  # as in Delivery, or ""
    why: str
    code: int


@dataclasses.dataclass
class Status:
    """A node's view of the mesh and of its replicated logs."""

    name: str  # "" for a client
    incarnation: int  # a random number that identifies this run of the process
    uptime_us: int
    peers_hash: int
    keys_hash: int
    unlisted: str  # members of a log that the peers file does not list
    peers: dict[str, PeerStatus]
    counters: dict[str, int]  # counter_text() explains each
    heard: dict[str, Heard]
    logs: dict[str, LogStatus]  # by name, which is "" for a log without one
    steps: list[Step]  # filled in only by trace(), newest first
    steps_age_us: int  # the replica remembers every step that is younger than this


@dataclasses.dataclass
class Timing:
    """A histogram of durations. `counts[i]` is the number of durations above the previous bucket's
    bound, and up to `32 << i` microseconds. The last bucket has no upper bound."""

    counts: list[int]
    sum_us: int


@dataclasses.dataclass
class Timings:
    """Histograms of how long a replicated log's operations took since the log was opened."""

    commit: Timing
    fsync: Timing
    apply: Timing
    snapshot: Timing


def counter_text(name: str) -> str:
    """Return the description of a counter in Status.counters, or "" for an unknown name."""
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
