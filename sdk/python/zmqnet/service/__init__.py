# SPDX-License-Identifier: MIT
"""A replicated service as one class, on top of Client and Replica. A module uses only later ones:

    upgrades      rehearse() and check_upgrades(), which try a release on a copy of the data
    backups       open_backup(), and other copies of a service's state in this process
    testing       Sandbox, which runs a class in a unit test
    opening       open() and open_all(), and their settings
    reports       sql() and export(), which run the command
    handle        calls with their retries
    operators     Operator, which lists and changes stored work
    retries       when a call is tried again
    host          the thread that runs the replica while this worker is elected
    process       what kind of process this is
    replica       the running replica: a transactional log for each service
    tasks         runs the attempts of tasks

    executor      runs each call as a transaction, and turns exceptions into outcomes
    admin         the requests of an import
    exchange      import
    deferred      set_timer(), cancel_timer() and enqueue()
    release       what the core's rollout calls: the schema, indexes and migrations
    renames       refuses a rename that a release does not declare
    audit         reads all data with a class; changed defaults, and unknown fields
    migrations    StoredData, on which a migration works
    deadline      interrupts a call that runs too long
    state         `self` of a call, and its commit
    definition    a class: its fields, tables, indexes and methods
    tables        Table and Index
    rows          the rows that a call has used, and their changes
    journal       the writes before the commit, and scans that do not see them
    reachable     which rows a command can still change
    declarations  the types of tables and indexes
    transaction   what fields and tables share during a call

    catalog       the stored schema, and the entries of stored indexes
    annotations   builds the codec for a type annotation
    schema        the rules by which a release may extend the stored types
    foreign       the fields that Node.js has created, and what Python would misread in them
    store         the record store, and the requests to the core
    methods       the decorators, and context()
    imports       the files that a module imports
    cron          the time zone of a cron expression
    layout        the keys of the records
    records       the codecs of classes with named fields
    values        the other codecs between Python's values and JSON

The rules of timers, tasks, idempotency keys and rollouts are in C, in src/service/core.
docs/reference/service-protocol.md has the formats, which the package for Node.js shares."""

from .backups import Backup, open_backup
from .declarations import descending
from .deferred import cancel_timer, enqueue, set_timer
from .handle import AsyncService, AsyncServiceWatch, Failed, Service, ServiceWatch
from .methods import CommandMethod, Context, Method, QueryMethod, StoredAs, Task, TaskFunction
from .methods import IfAbsent, Migration, PermanentFailure, Retry, command, context, migration
from .methods import Removed, key_lifetime, periodic, query, task
from .migrations import StoredData, StoredFields, StoredTable, StoredWork
from .opening import AsyncServices, Services, open, open_all
from .operators import AsyncOperator, BackupFile, Operator
from .replica import Leadership
from .reports import export, sql
from .tables import Index, Range, Table, View, index, table
from .upgrades import Rehearsal, rehearse

__all__ = [
    "AsyncOperator",
    "AsyncService",
    "AsyncServiceWatch",
    "AsyncServices",
    "Backup",
    "BackupFile",
    "CommandMethod",
    "Context",
    "Failed",
    "IfAbsent",
    "Index",
    "Leadership",
    "Method",
    "Migration",
    "Operator",
    "PermanentFailure",
    "QueryMethod",
    "Range",
    "Rehearsal",
    "Removed",
    "Retry",
    "Service",
    "ServiceWatch",
    "Services",
    "StoredAs",
    "StoredData",
    "StoredFields",
    "StoredTable",
    "StoredWork",
    "Table",
    "Task",
    "TaskFunction",
    "View",
    "cancel_timer",
    "command",
    "context",
    "descending",
    "enqueue",
    "export",
    "index",
    "key_lifetime",
    "migration",
    "open",
    "open_all",
    "open_backup",
    "periodic",
    "query",
    "rehearse",
    "set_timer",
    "sql",
    "table",
    "task",
]
