# SPDX-License-Identifier: MIT
"""The C library: its structures and functions, as the headers in include/ describe them."""

from __future__ import annotations

import contextlib
import ctypes
import functools
import importlib
import pathlib
import re
import struct
import sys
import typing
from ctypes import (
    POINTER,
    c_bool,
    c_char,
    c_char_p,
    c_double,
    c_int,
    c_int32,
    c_int64,
    c_size_t,
    c_uint,
    c_uint8,
    c_uint16,
    c_uint32,
    c_uint64,
    c_void_p,
)

VERSION = "0.5.0"  # the oldest library that has all of this file


class Sized(ctypes.Structure):
    """A structure that we fill in. Its size tells a later library which members we know."""

    def __init__(self, **members: object) -> None:
        super().__init__(size=ctypes.sizeof(self), **members)


class Id(ctypes.Structure):
    _fields_ = [("origin", c_uint64), ("seq", c_uint64)]


class Diag(ctypes.Structure):
    _fields_ = [("code", c_int), ("line", c_int), ("column", c_int), ("text", c_char * 512)]


class Message(ctypes.Structure):
    _fields_ = [
        ("from_", c_char_p),
        ("sender", c_int),
        ("id", Id),
        ("body", c_void_p),
        ("body_bytes", c_size_t),
        ("token", c_uint64),
    ]


class Delivery(ctypes.Structure):
    _fields_ = [
        ("name", c_char_p),
        ("outcome", c_int),
        ("rtt_us", c_uint32),
        ("code", c_int32),
        ("cause", c_int),
        ("reply", c_void_p),
        ("reply_bytes", c_size_t),
    ]


class Receipt(ctypes.Structure):
    _fields_ = [
        ("status", c_int),
        ("cause", c_int),
        ("id", Id),
        ("via", c_char_p),
        ("need", c_uint32),
        ("have", c_uint32),
        ("of", c_uint32),
        ("elapsed_us", c_uint64),
        ("attempts", c_uint32),
        ("follows", c_bool),
        ("peers_hash", c_uint64),
        ("config_differs", c_bool),
        ("deliveries_n", c_size_t),
        ("private_deliveries", c_void_p),
    ]


class Call(Sized):
    _fields_ = [
        ("size", c_size_t),
        ("timeout_ms", c_uint32),
        ("attempts", c_uint32),
        ("quorum", c_int),
        ("idempotent", c_bool),
        ("channel", c_uint),
        ("progress", c_void_p),
        ("progress_arg", c_void_p),
        ("follow_up", c_bool),
    ]


class Options(Sized):
    _fields_ = [
        ("size", c_size_t),
        ("name", c_char_p),
        ("via", c_char_p),
        ("key", c_char_p),
        ("listen", c_char_p),
        ("message_max", c_size_t),
        ("handler", c_void_p),
        ("handler_arg", c_void_p),
        ("logger", c_void_p),
        ("logger_arg", c_void_p),
        ("log_level", c_int),
        ("on_event", c_void_p),
        ("event_arg", c_void_p),
        ("on_reload", c_void_p),
        ("reload_arg", c_void_p),
        ("queued", c_bool),
        ("stop_snapshot_ms", c_uint32),
    ]


class Item(ctypes.Structure):
    _fields_ = [("kind", c_int), ("status", c_int), ("arg", c_void_p), ("data", c_void_p)]


class Entry(ctypes.Structure):
    _fields_ = [
        ("index", c_uint64),
        ("id", Id),
        ("body", c_void_p),
        ("body_bytes", c_size_t),
        ("term", c_uint64),
        ("log_id", c_uint64),
        ("version", c_uint32),
        ("time_us", c_uint64),
    ]


class Request(ctypes.Structure):
    _fields_ = [
        ("id", Id),
        ("body", c_void_p),
        ("body_bytes", c_size_t),
        ("term", c_uint64),
        ("index", c_uint64),
        ("log_id", c_uint64),
        ("time_us", c_uint64),
        ("version", c_uint32),
        ("timeout_ms", c_uint32),
    ]


class Record(ctypes.Structure):
    _fields_ = [
        ("key", c_void_p),
        ("key_bytes", c_size_t),
        ("value", c_void_p),
        ("value_bytes", c_size_t),
    ]


class KeyRange(ctypes.Structure):
    _fields_ = [
        ("prefix", c_char_p),
        ("prefix_bytes", c_size_t),
        ("from_", c_char_p),
        ("from_bytes", c_size_t),
        ("to", c_char_p),
        ("to_bytes", c_size_t),
        ("reverse", c_bool),
    ]


class Query(ctypes.Structure):
    _fields_ = [
        ("body", c_void_p),
        ("body_bytes", c_size_t),
        ("token", c_uint64),
        ("version", c_uint32),
        ("txn", c_void_p),
    ]


class LogEvent(ctypes.Structure):
    _fields_ = [
        ("kind", c_int),
        ("fatal", c_bool),
        ("index", c_uint64),
        ("text", c_char_p),
        ("log", c_char_p),
    ]


class Shard(ctypes.Structure):
    _fields_ = [
        ("number", c_uint32),
        ("count", c_uint32),
        ("name", c_char_p),
        ("raft", c_void_p),
        ("has_left", c_bool),
    ]


class RetryToken(ctypes.Structure):
    _fields_ = [("id", Id), ("since", c_uint64)]


class LogCall(Sized):
    _fields_ = [
        ("size", c_size_t),
        ("timeout_ms", c_uint32),
        ("retry", RetryToken),
        ("known_hash", c_uint64),
        ("key", c_char_p),
        ("key_bytes", c_size_t),
        ("cancel_id", c_uint64),
    ]


class Result(ctypes.Structure):
    _fields_ = [
        ("status", c_int),
        ("cause", c_int),
        ("id", Id),
        ("index", c_uint64),
        ("code", c_int),
        ("reply", c_void_p),
        ("reply_bytes", c_size_t),
        ("retry_token", RetryToken),
        ("hash", c_uint64),
    ]


class LogOptions(Sized):
    _fields_ = [
        ("size", c_size_t),
        ("data_dir", c_char_p),
        ("name", c_char_p),
        ("program", c_char_p),
        ("version", c_uint32),
        ("announced_version", c_uint32),
        ("replace", c_bool),
        ("restore", c_char_p),
        ("apply", c_void_p),
        ("query", c_void_p),
        ("save", c_void_p),
        ("save_begin", c_void_p),
        ("sync", c_void_p),
        ("load", c_void_p),
        ("digest", c_void_p),
        ("on_leadership", c_void_p),
        ("on_event", c_void_p),
        ("arg", c_void_p),
        ("clients", c_bool),
        ("apply_in_loop", c_bool),
        ("leases", c_bool),
        ("stop_on_divergence", c_bool),
        ("restore_other_log", c_bool),
        ("restore_as_copy", c_bool),
        ("create_shard", c_void_p),
        ("drop_shard", c_void_p),
        ("execute", c_void_p),
        ("records_bytes_max", c_uint64),
    ]


class Snapshot(ctypes.Structure):
    _fields_ = [("index", c_uint64), ("log_id", c_uint64), ("version", c_uint32)]


class Position(ctypes.Structure):
    _fields_ = [("log_id", c_uint64), ("index", c_uint64)]


class ChannelOptions(Sized):
    _fields_ = [("size", c_size_t), ("handler", c_void_p), ("arg", c_void_p)]


class Event(ctypes.Structure):
    _fields_ = [("code", c_int), ("peer", c_char_p), ("state", c_int), ("cause", c_int)]


class Replica(ctypes.Structure):
    _fields_ = [
        ("name", c_char_p),
        ("endpoint", c_char_p),
        ("host", c_char_p),
        ("port", c_uint16),
        ("pid", c_int64),
        ("role", c_int),
        ("lead", c_int),
        ("zone", c_char_p),
    ]


KeyText = c_char * 41


class KeyOwner(ctypes.Structure):
    _fields_ = [("name", c_char_p), ("may", c_int), ("keys", KeyText * 2)]


class Counter(ctypes.Structure):
    _fields_ = [("name", c_char_p), ("value", c_uint64)]


class PeerStatus(ctypes.Structure):
    _fields_ = [
        ("name", c_char_p),
        ("endpoint", c_char_p),
        ("state", c_int),
        ("since_us", c_uint64),
        ("cause", c_int),
        ("rtt_us", c_uint32),
        ("queue_messages", c_uint64),
        ("queue_bytes", c_uint64),
        ("inflight", c_uint64),
        ("sent", c_uint64),
        ("acked", c_uint64),
        ("refused", c_uint64),
        ("unknown", c_uint64),
        ("never_sent", c_uint64),
        ("retries", c_uint64),
        ("late", c_uint64),
        ("config_differs", c_bool),
        ("without_key", c_bool),
    ]


# BEGIN GENERATED by scripts/generate/status-fields. Do not edit: run `make record`.
class LogMember(ctypes.Structure):
    _fields_ = [
        ("name", c_char_p),
        ("role", c_int),
        ("match_index", c_uint64),
        ("catch_up_percent", c_uint32),
        ("catch_up_eta_s", c_uint32),
        ("clock_skew_s", c_uint32),
    ]


class LogShards(ctypes.Structure):
    _fields_ = [
        ("count", c_uint32),
        ("held_n", c_uint32),
        ("working_n", c_uint32),
        ("led_n", c_uint32),
        ("unavailable_n", c_uint32),
        ("leaderless_n", c_uint32),
        ("degraded_n", c_uint32),
        ("impaired_n", c_uint32),
        ("moving_n", c_uint32),
        ("awaiting_space_n", c_uint32),
        ("without_room", c_char_p),
        ("leaderless", c_char_p),
        ("degraded", c_char_p),
        ("impaired", c_char_p),
        ("map", c_char_p),
        ("diverged_n", c_uint32),
        ("worst_diverged", c_char_p),
        ("stopped_n", c_uint32),
        ("worst_stopped", c_char_p),
        ("stuck_n", c_uint32),
        ("worst_stuck", c_char_p),
        ("unsaved_n", c_uint32),
        ("worst_unsaved", c_char_p),
    ]


class LogStatus(ctypes.Structure):
    _fields_ = [
        ("name", c_char_p),
        ("leader", c_char_p),
        ("term", c_uint64),
        ("last_index", c_uint64),
        ("commit_index", c_uint64),
        ("applied_index", c_uint64),
        ("disk_bytes", c_uint64),
        ("sync_p99_us", c_uint32),
        ("ready", c_bool),
        ("recovering", c_bool),
        ("change", c_int),
        ("changing", c_char_p),
        ("diverged_index", c_uint64),
        ("diverged", c_bool),
        ("witness_index", c_uint64),
        ("disk_error", c_uint32),
        ("absent", c_char_p),
        ("program", c_char_p),
        ("version", c_uint32),
        ("announced_version", c_uint32),
        ("outdated", c_char_p),
        ("stopped_index", c_uint64),
        ("members_n", c_size_t),
        ("private_members", c_void_p),
        ("stuck", c_char_p),
        ("stuck_s", c_uint32),
        ("lagging", c_char_p),
        ("throttled", c_bool),
        ("one_disk", c_bool),
        ("snapshot_failures", c_uint32),
        ("snapshot_error", c_uint32),
        ("snapshot_signal", c_uint32),
        ("snapshot_index", c_uint64),
        ("held_queries", c_uint32),
        ("time_ahead_s", c_uint32),
        ("replay_diverged_to", c_uint64),
        ("shards", LogShards),
        ("yielded", c_bool),
        ("records", c_uint64),
        ("records_bytes", c_uint64),
        ("records_bytes_max", c_uint64),
        ("problem", c_char_p),
        ("short_of_space", c_bool),
        ("unrelated", c_char_p),
        ("conflict", c_bool),
    ]


# END GENERATED


class Connection(ctypes.Structure):
    _fields_ = [("state", c_uint8), ("cause", c_uint8)]


class Heard(ctypes.Structure):
    _fields_ = [("name", c_char_p), ("age_us", c_uint64), ("connections", POINTER(Connection))]


class Step(ctypes.Structure):
    _fields_ = [
        ("kind", c_int),
        ("peer", c_int),
        ("age_us", c_uint64),
        ("took_us", c_uint32),
        ("outcome", c_int),
        ("cause", c_int),
        ("code", c_int32),
    ]


class Status(ctypes.Structure):
    _fields_ = [
        ("name", c_char_p),
        ("incarnation", c_uint64),
        ("uptime_us", c_uint64),
        ("peers_hash", c_uint64),
        ("keys_hash", c_uint64),
        ("unlisted", c_char_p),
        ("peers_n", c_size_t),
        ("private_peers", c_void_p),
        ("counters_n", c_size_t),
        ("private_counters", c_void_p),
        ("heard_n", c_size_t),
        ("private_heard", c_void_p),
        ("logs_n", c_size_t),
        ("private_logs", c_void_p),
        ("steps_n", c_size_t),
        ("private_steps", c_void_p),
        ("steps_age_us", c_uint64),
    ]


class Timing(ctypes.Structure):
    _fields_ = [("counts", c_uint64 * 22), ("sum_us", c_uint64)]


class LogTimings(ctypes.Structure):
    _fields_ = [("commit", Timing), ("fsync", Timing), ("apply", Timing), ("snapshot", Timing)]


MESSAGES, RESULTS = 0, 1  # enum zmqnet_queue
MESSAGE, LOG_LINE, RECEIPT, RESULT = 1, 2, 3, 4  # enum zmqnet_item_kind
CAUSE_MESH, CAUSE_NO_RIGHT = 36, 40  # the first and the last that is about keys

# Constants of the headers, without "ZMQNET_".
EINVAL = -1
ENOMEM = -2
ECONFIG = -3
ENOPEER = -4
ESTATE = -9
EDEADLK = -10
ECLOSED = -11
EFULL = -12
ETOOBIG = -13
ENOQUORUM = -14
EUNKNOWN = -15
ENEVERSENT = -16
EREFUSED = -17
ECLASH = -21
ESECURITY = -23
EDIVERGED = -24
ENOLEADER = -25
ENOLOG = -26
EAPPLY = -27
EREPLY = -28
EUNCHANGED = -29
ENOSPACE = -30
EABORTED = -31
ECONFLICT = -32
LATER = -1000
CANNOT_APPLY = -1001
CODE_MAYBE_DONE = 65533
CODE_TRY_ANOTHER = 65534
ENTRY_MAX = 1 << 20
RECORD_KEY_MAX = 4096
RECORD_VALUE_MAX = 1 << 20
SENDER_CLIENT = 1
LEVEL_DEBUG = 0
LEVEL_INFO = 1
LEVEL_ERROR = 3
QUORUM_ALL = 0
QUORUM_MAJORITY = -1
TIMEOUT_MS = 6000
TIMEOUT_MAX_MS = 300000
ATTEMPTS_MAX = 100
NO_SNAPSHOT = 2**32 - 1
CHANNEL_REPLICAS = 128
CHANNEL_MAX = 255
MESSAGE_MAX = 16 << 20
CAUSE_LEGACY = 17
CAUSE_TOO_OLD = 24

NODE = RAFT = TXN = PEERS = FILE = ARG = c_void_p
OUT = POINTER(c_void_p)
DIAG = POINTER(Diag)
REPLY = (c_void_p, c_void_p)  # the addresses of a pointer and of a size_t

# Callbacks.
HANDLER = ctypes.CFUNCTYPE(c_int, NODE, POINTER(Message), ARG)
ON_EVENT = ctypes.CFUNCTYPE(None, NODE, POINTER(Event), ARG)
ON_RELOAD = ctypes.CFUNCTYPE(c_int, NODE, c_bool, DIAG, ARG)
PROGRESS = ctypes.CFUNCTYPE(None, NODE, Id, POINTER(Delivery), ARG)
GOT_STATUS = ctypes.CFUNCTYPE(None, NODE, c_int, c_void_p, c_int, ARG)
APPLY = ctypes.CFUNCTYPE(c_int, c_void_p, *REPLY, ARG)  # the address of an Entry
EXECUTE = ctypes.CFUNCTYPE(c_int, c_void_p, TXN, *REPLY, ARG)  # the address of a Request
QUERY = ctypes.CFUNCTYPE(c_int, POINTER(Query), *REPLY, ARG)
SAVE = ctypes.CFUNCTYPE(c_int, FILE, ARG)
IS_CANCELLED = ctypes.CFUNCTYPE(c_bool, ARG)
SAVE_BEGIN = ctypes.CFUNCTYPE(c_int, ARG)
SYNC = ctypes.CFUNCTYPE(c_int, POINTER(Position), ARG)
LOAD = ctypes.CFUNCTYPE(c_int, FILE, POINTER(Snapshot), ARG)
DIGEST = ctypes.CFUNCTYPE(c_uint64, ARG)
ON_LEADERSHIP = ctypes.CFUNCTYPE(None, c_uint64, ARG)
ON_LOG_EVENT = ctypes.CFUNCTYPE(None, POINTER(LogEvent), ARG)
CREATE_SHARD = ctypes.CFUNCTYPE(c_int, POINTER(Shard), OUT, ARG)
DROP_SHARD = ctypes.CFUNCTYPE(None, POINTER(Shard), c_void_p, ARG)
READER = ctypes.CFUNCTYPE(None, c_int, ARG)

BODY = (c_char_p, c_size_t)
DONE = (c_void_p, ARG)
CALL = (*BODY, POINTER(Call), *DONE)
LOG_CALL = (*BODY, POINTER(LogCall), *DONE)
PEERS_READ = (OUT, DIAG, c_size_t, POINTER(c_size_t))

# Functions, without "zmqnet_": the result, and then the parameters.
Prototypes = dict[str, tuple[typing.Any, ...]]
BLOCKING: Prototypes = {
    "peers_load": (c_int, c_char_p, *PEERS_READ),
    "peers_update": (c_int, NODE, PEERS, c_char_p, c_bool, DIAG),
    "keys_init": (c_int, c_char_p, c_char_p, DIAG),
    "key_new": (c_int, c_char_p, c_char_p, DIAG),
    "reload": (c_int, NODE, c_char_p, c_bool, c_uint32, OUT, POINTER(c_int), DIAG),
    "stop": (c_int, NODE, c_uint32),
    "close": (None, OUT),
    "take": (c_int, NODE, c_int, c_void_p, c_size_t, c_int),
    "raft_open_node": (c_int, OUT, PEERS, POINTER(Options), c_char_p, DIAG),
    "raft_open": (c_int, OUT, NODE, POINTER(LogOptions), DIAG),
    "raft_backup_until": (
        c_int,
        NODE,
        c_char_p,
        c_char_p,
        c_uint32,
        IS_CANCELLED,
        ARG,
        POINTER(c_uint64),
        DIAG,
    ),
    "raft_transfer_leadership": (None, RAFT),
    "raft_close": (None, OUT),
}
QUICK: Prototypes = {
    "error_name": (c_char_p, c_int),
    "error_text": (c_char_p, c_int),
    "cause_text": (c_char_p, c_int),
    "change_text": (c_char_p, c_int),
    "counter_text": (c_char_p, c_char_p),
    "outcome_name": (c_char_p, c_int),
    "raft_event_name": (c_char_p, c_int),
    "right_name": (c_char_p, c_int),
    "role_name": (c_char_p, c_int),
    "state_name": (c_char_p, c_int),
    "step_name": (c_char_p, c_int),
    "peers_parse": (c_int, *BODY, *PEERS_READ),
    "peers_count": (c_size_t, PEERS),
    "peers_get": (POINTER(Replica), PEERS, c_size_t),
    "peers_hash": (c_uint64, PEERS),
    "peers_keys_hash": (c_uint64, PEERS),
    "peers_mesh": (c_char_p, PEERS),
    "peers_owner": (c_bool, PEERS, c_size_t, POINTER(KeyOwner), c_size_t),
    "peers_role": (c_int, PEERS, c_char_p, c_char_p),
    "peers_security": (c_int, PEERS),
    "peers_shards": (c_uint32, PEERS, c_char_p),
    "shard_of": (c_uint32, *BODY, c_uint32),
    "peers_free": (None, OUT),
    "node_peers": (PEERS, NODE),
    "open_channel": (c_int, NODE, c_uint, POINTER(ChannelOptions)),
    "in_callback": (c_bool,),
    "start": (c_int, NODE),
    "fd": (c_int, NODE),
    "process": (c_int, NODE),
    "take": BLOCKING["take"],
    "item_free": (None, POINTER(Item)),
    "answer": (c_int, NODE, c_uint64, c_int, *BODY),
    "broadcast_async": (c_int, NODE, *CALL),
    "request_async": (c_int, NODE, c_char_p, *CALL),
    "receipt_delivery": (POINTER(Delivery), c_void_p, c_size_t),
    "receipt_free": (None, OUT),
    "raft_append_async": (c_int, RAFT, *LOG_CALL),
    "raft_submit_async": (c_int, NODE, c_char_p, *LOG_CALL),
    "raft_query_async": (c_int, NODE, c_char_p, *LOG_CALL),
    "raft_cancel_query": (c_int, NODE, c_uint64),
    "raft_read_async": (c_int, RAFT, POINTER(LogCall), READER, ARG),
    "raft_answer": (c_int, RAFT, c_uint64, c_int, *BODY),
    "raft_save_version": (c_uint32,),
    "raft_snapshot": (None, RAFT),
    "raft_set_problem": (None, RAFT, c_char_p),
    "raft_status_get": (None, RAFT, POINTER(LogStatus), c_size_t),
    "raft_status_member": (POINTER(LogMember), POINTER(LogStatus), c_size_t),
    "raft_timings_get": (c_int, NODE, c_char_p, POINTER(LogTimings), c_size_t),
    "txn_get": (c_bool, TXN, *BODY, POINTER(Record)),
    "txn_next": (c_bool, TXN, POINTER(KeyRange), POINTER(Record)),
    "txn_count": (c_uint64, TXN, POINTER(KeyRange)),
    "txn_put": (c_int, TXN, *BODY, *BODY),
    "txn_delete": (c_int, TXN, *BODY),
    "txn_savepoint": (c_uint64, TXN),
    "txn_rollback": (c_int, TXN, c_uint64),
    "txn_commit_on_refusal": (None, TXN),
    "result_free": (None, OUT),
    "status_async": (c_int, NODE, c_char_p, c_uint32, GOT_STATUS, ARG),
    "trace_async": (c_int, NODE, c_char_p, Id, c_uint32, GOT_STATUS, ARG),
    "status_peer": (POINTER(PeerStatus), c_void_p, c_size_t),
    "status_counter": (POINTER(Counter), c_void_p, c_size_t),
    "status_heard": (POINTER(Heard), c_void_p, c_size_t),
    "status_log": (POINTER(LogStatus), c_void_p, c_size_t),
    "status_step": (POINTER(Step), c_void_p, c_size_t),
    "status_free": (None, OUT),
}
HTTP: Prototypes = {
    "http_open": (c_int, OUT, NODE, RAFT, c_char_p, c_char_p, DIAG),
    "http_close": (None, OUT),
    "http_ready": (None, c_void_p, c_bool),
    "http_number": (c_int, c_void_p, c_char_p, c_char_p, c_double),
    "http_metrics": (c_int, c_void_p, c_char_p),
    "http_log": (None, c_void_p, c_int, c_char_p, c_char_p),
}


class Functions:
    """Functions of a library, as attributes."""

    def __init__(self, library: ctypes.CDLL, prototypes: Prototypes, prefix: str = "zmqnet_"):
        for name, (result, *parameters) in prototypes.items():
            function = library[prefix + name]
            function.argtypes = parameters
            function.restype = result
            setattr(self, name, function)

    if typing.TYPE_CHECKING:

        def __getattr__(self, name: str) -> typing.Any:
            ...


def path_of(name: str) -> str:
    """A wheel has the libraries in the package. Otherwise they are those of the system."""
    directory = pathlib.Path(__file__).parent / "lib"
    file = f"lib{name}.so.3"
    return str(directory / file) if directory.is_dir() else file


def _load() -> tuple[ctypes.CDLL, str]:
    """The soversion excludes a library that is too new, but not one that is too old."""

    def numbers(version: str) -> list[int]:
        return [int(number) for number in re.findall(r"\d+", version)[:3]]

    # A process has one libcrypto.so.3. If ours were first, and older than that of the interpreter,
    # as it is in conda, `import ssl` would fail. A portable wheel has renamed its own.
    with contextlib.suppress(ImportError):
        importlib.import_module("ssl")
    try:
        library = ctypes.CDLL(path_of("zmqnet"))
    except OSError as error:
        raise ImportError(
            f"the zmqnet library cannot be loaded ({error}). Install zmqnet with pip, or run "
            "`make install`"
        ) from None
    library.zmqnet_version.restype = c_char_p
    version = library.zmqnet_version().decode()
    if numbers(version) < numbers(VERSION):
        raise ImportError(
            f"libzmqnet is {version}, but this package needs {VERSION} or later. Upgrade the "
            "library"
        )
    return library, version


_library, version = _load()
blocking = Functions(_library, BLOCKING)  # these release the GIL
quick = Functions(ctypes.PyDLL(path_of("zmqnet")), QUICK)  # these hold it, which is cheaper


@functools.cache
def http() -> Functions:
    return Functions(ctypes.CDLL(path_of("zmqnet-http")), HTTP)


def address_of(callback: typing.Any) -> int | None:
    """For a structure. The caller keeps the callback alive."""
    return ctypes.cast(callback, c_void_p).value


def text(string: bytes | None) -> str:
    return string.decode(errors="replace") if string else ""


# The memory from an address on. A slice of it takes a third of the time of ctypes.string_at().
memory_at: typing.Callable[[int], typing.Any] = (c_char * sys.maxsize).from_address


def memory(address: int, size: int) -> bytes:
    return memory_at(address)[:size] if size else b""


def layout_of(structure: typing.Any) -> struct.Struct:
    """Reads all members of a structure in one step, which is faster than its attributes are. The
    members of an inner structure take its place, and NULL is 0."""
    members = (member for _, member in structure._fields_)
    codes = (layout_of(m).format if hasattr(m, "_fields_") else m._type_ for m in members)
    return struct.Struct("".join(codes))


def elements(accessor: typing.Any, owner: object) -> list[typing.Any]:
    """The structures of an array, whose accessor gives NULL behind the last one."""
    found: list[typing.Any] = []
    while element := accessor(owner, len(found)):
        found.append(element.contents)
    return found
