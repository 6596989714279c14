# SPDX-License-Identifier: MIT
"""A replicated service as one class, on top of Client and Replica. A module uses only later ones:

    testing     for zmqnet.testing: calls from the types
    handle      open(), and calls with their retries
    host        the thread that runs the replica while this worker is elected; the leader's tasks
    election    which worker that is: the locks and files in the service's directory
    process     what kind of process this is; its signals
    machine     the State behind the log: entries, queries, and the start of a version
    upgrade     the defaults of a version's new fields
    snapshot    its snapshots, which are read back before they count
    keys        idempotency keys
    definition  a class, as a schema and the codecs of its fields and methods
    describe    Python's types as JSON Schema; refuses those that JSON would change
    schema      JSON against a schema, and one schema against another
    methods     the decorators, and context()

docs/reference/service-protocol.md has the formats."""

from .handle import AsyncService, AsyncServiceWatch, Failed, Service, ServiceWatch, open
from .host import Leadership
from .methods import CommandMethod, Context, Method, QueryMethod, command, context, migration, query

__all__ = [
    "AsyncService",
    "AsyncServiceWatch",
    "CommandMethod",
    "Context",
    "Failed",
    "Leadership",
    "Method",
    "QueryMethod",
    "Service",
    "ServiceWatch",
    "command",
    "context",
    "migration",
    "open",
    "query",
]
