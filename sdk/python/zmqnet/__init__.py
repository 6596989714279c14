# SPDX-License-Identifier: MIT
"""Replicated state and messaging inside your own processes.

To write a service, define a dataclass whose methods are marked with command() and query(), and pass
the class to open(). The leader runs each command as a transaction, and zmqnet stores the state.

    shop = zmqnet.open(Shop)
    shop.call(Shop.sell, "tea", 2)

To replicate a hand-written state machine, implement State and pass an instance to Replica.

To send messages without a replicated log, use Client and Replica.

    mesh = zmqnet.Client("peers.json")
    receipt = mesh.send("this is a test message")
    print(receipt.deliveries["alpha"].outcome)
"""

import contextlib
import importlib
import typing

# A process has one libcrypto.so.3. If ours were loaded first, and were older than that of the
# interpreter, as it is in conda, `import ssl` would fail. A portable wheel has renamed its own.
with contextlib.suppress(ImportError):
    importlib.import_module("ssl")

try:
    from ._native import VERSION as library_version
except ImportError as error:
    raise ImportError(
        f"the compiled part of zmqnet cannot be loaded from {__path__[0]} ({error}). Install "
        "zmqnet with pip. If that directory is in a checkout, it hides an installed package, so "
        "start Python elsewhere, or run `make`"
    ) from None
from ._inbox import Message
from .cluster import AsyncCluster, Cluster, OldCopy, Recovery
from .health import Health, Machine, Problem
from .log import BackupSchedule, Log
from .node import Client, Node
from .peers import KeyOwner, Peer, Peers, init_keys, new_key, shard_of
from .replica import Replica
from .results import (
    Delivery,
    Error,
    HasData,
    NeverSent,
    NoLeader,
    NoQuorum,
    Receipt,
    Refused,
    ReplyLost,
    Result,
    Unchanged,
    Unknown,
)
from .state import Entry, Query, Shard, Shards, Snapshot, State, Stop, save_version
from .status import (
    Connection,
    Heard,
    FunctionStatus,
    LogEvent,
    LogStatus,
    Member,
    PeerEvent,
    PeerStatus,
    Status,
    Step,
    Timing,
    Timings,
    counter_text,
)
from .watch import Watch

if typing.TYPE_CHECKING:
    from .service import (
        AsyncOperator,
        AsyncService,
        AsyncServiceWatch,
        AsyncServices,
        Backup,
        BackupFile,
        CommandMethod,
        Context,
        Failed,
        IfAbsent,
        Index,
        Leadership,
        Method,
        Migration,
        Operator,
        PermanentFailure,
        QueryMethod,
        Range,
        Rehearsal,
        Removed,
        Retry,
        Service,
        ServiceWatch,
        Services,
        StoredAs,
        StoredData,
        StoredFields,
        StoredTable,
        StoredWork,
        Table,
        Task,
        TaskFunction,
        View,
        cancel_timer,
        command,
        context,
        descending,
        enqueue,
        export,
        index,
        key_lifetime,
        migration,
        open,
        open_all,
        open_backup,
        periodic,
        query,
        rehearse,
        set_timer,
        sql,
        table,
        task,
    )
else:

    def __getattr__(name):
        """Only services need pydantic, whose import takes longer than all the rest."""
        if name not in __all__:
            raise AttributeError(f"module 'zmqnet' has no attribute {name!r}")
        value = globals()[name] = getattr(importlib.import_module(".service", __name__), name)
        return value


__version__ = "0.6.0.dev0"

__all__ = [
    "AsyncCluster",
    "AsyncOperator",
    "AsyncService",
    "AsyncServiceWatch",
    "AsyncServices",
    "Backup",
    "BackupFile",
    "BackupSchedule",
    "Client",
    "Cluster",
    "CommandMethod",
    "Connection",
    "Context",
    "Delivery",
    "Entry",
    "Error",
    "Failed",
    "FunctionStatus",
    "HasData",
    "Health",
    "Heard",
    "IfAbsent",
    "Index",
    "KeyOwner",
    "Leadership",
    "Log",
    "LogEvent",
    "LogStatus",
    "Machine",
    "Member",
    "Message",
    "Method",
    "Migration",
    "NeverSent",
    "NoLeader",
    "NoQuorum",
    "Node",
    "OldCopy",
    "Operator",
    "Peer",
    "PeerEvent",
    "PeerStatus",
    "Peers",
    "PermanentFailure",
    "Problem",
    "Query",
    "QueryMethod",
    "Range",
    "Receipt",
    "Recovery",
    "Refused",
    "Rehearsal",
    "Removed",
    "Replica",
    "ReplyLost",
    "Result",
    "Retry",
    "Service",
    "ServiceWatch",
    "Services",
    "Shard",
    "Shards",
    "Snapshot",
    "State",
    "Status",
    "Step",
    "Stop",
    "StoredAs",
    "StoredData",
    "StoredFields",
    "StoredTable",
    "StoredWork",
    "Table",
    "Task",
    "TaskFunction",
    "Timing",
    "Timings",
    "Unchanged",
    "Unknown",
    "View",
    "Watch",
    "cancel_timer",
    "command",
    "context",
    "counter_text",
    "descending",
    "enqueue",
    "export",
    "index",
    "init_keys",
    "key_lifetime",
    "library_version",
    "migration",
    "new_key",
    "open",
    "open_all",
    "open_backup",
    "periodic",
    "query",
    "rehearse",
    "save_version",
    "set_timer",
    "shard_of",
    "sql",
    "table",
    "task",
]
