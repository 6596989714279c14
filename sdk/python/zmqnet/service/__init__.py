# SPDX-License-Identifier: MIT
"""A replicated service as one class, on top of Client and Replica. A module uses only later ones:

    backups       open_backup(), which reads a backup with a class
    testing       Sandbox, which runs a class in a unit test
    opening       open() and open_all(), and their settings
    reports       sql() and export(), which run the command
    handle        calls with their retries
    operators     Operator, which lists and changes stored work
    retries       when a call is tried again
    host          the thread that runs the replica while this worker is elected
    election      which worker that is: the locks and files in the service's directory
    process       what kind of process this is
    replica       the running replica: a transactional log for each service, and its deploy
    tasks         runs the attempts of tasks

    executor      runs each call as a transaction, and turns exceptions into outcomes
    deadline      interrupts a call that runs too long
    admin         the requests of an import
    exchange      import
    deferred      set_timer(), cancel_timer() and enqueue()
    deploy        how a release takes effect: new fields, indexes and migrations
    state         `self` of a call, its commit, and removed fields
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
    cron          the times of a cron expression
    layout        the keys of the records
    records       the codecs of classes with named fields
    values        the other codecs between Python's values and JSON

The rules of timers, tasks and idempotency keys are in C, in src/service/core.
docs/reference/service-protocol.md has the formats, which the package for Node.js shares."""

from .backups import Backup, open_backup
from .declarations import descending
from .deferred import cancel_timer, enqueue, set_timer
from .handle import AsyncService, AsyncServiceWatch, Failed, Service, ServiceWatch
from .methods import CommandMethod, Context, Method, QueryMethod, StoredAs, Task, TaskFunction
from .methods import PermanentFailure, Retry, command, context, migration, periodic, query, task
from .opening import AsyncServices, Services, open, open_all
from .operators import AsyncOperator, Operator
from .replica import Leadership
from .reports import export, sql
from .state import delete_removed, removed
from .tables import Index, Range, Table, View, index, table

__all__ = [
    "AsyncOperator",
    "AsyncService",
    "AsyncServiceWatch",
    "AsyncServices",
    "Backup",
    "CommandMethod",
    "Context",
    "Failed",
    "Index",
    "Leadership",
    "Method",
    "Operator",
    "PermanentFailure",
    "QueryMethod",
    "Range",
    "Retry",
    "Service",
    "ServiceWatch",
    "Services",
    "StoredAs",
    "Table",
    "Task",
    "TaskFunction",
    "View",
    "cancel_timer",
    "command",
    "context",
    "delete_removed",
    "descending",
    "enqueue",
    "export",
    "index",
    "migration",
    "open",
    "open_all",
    "open_backup",
    "periodic",
    "query",
    "removed",
    "set_timer",
    "sql",
    "table",
    "task",
]
