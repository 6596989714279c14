# SPDX-License-Identifier: MIT
"""The callbacks through which the core rolls a release out: src/service/core/release.h.

The core decides when each of them runs. They do only what needs the types of the class, or JSON."""

import contextlib
import contextvars
import itertools
import queue
import typing

from pydantic_core import to_json

from .. import _native as lib
from .._answers import logger
from .._threads import Mailbox
from ..results import CODE_MAX, Refused
from . import foreign, layout
from .audit import Audit, describe_remains
from .catalog import FORMAT, StoredIndex, read_schema, schema_text
from .deadline import TICK_SECONDS, DeadlineExceeded, Interruptible, Pool
from .definition import Definition
from .migrations import Chain, StoredData, describe_table
from .renames import check_migrated, declared_by, find_refusal, suspects_among
from .schema import Fields, Merger, Misfit
from .store import Store
from .values import Json, Mismatch, from_text, text_of


class Report(typing.NamedTuple):
    """A struct zn_rollout_report."""

    data_version: int
    executes: bool
    has_failed: bool  # its migration has
    is_misfit: bool  # the release does not fit the data, and waiting may not change that
    is_ready: bool
    is_fatal: bool
    why: str


def check_format(name: str, schema: Json) -> None:
    if schema["format"] != FORMAT:
        raise Misfit(f"the data of {name} was written by a later zmqnet. Upgrade this package")


def merge(
    definition: Definition, schema: Json, changed: typing.Container[int] = ()
) -> tuple[Fields, Merger]:
    """The stored fields, with those that the class adds. Raises Misfit."""
    name, version = definition.name, schema["version"]
    check_format(name, schema)
    if definition.version < version:
        raise Misfit(
            f"the data of {name} has been migrated to version {version}, but this release does not "
            f"have @zmqnet.migration({version}). Deploy a release that has it, or restore a backup "
            "from before the migration"
        )
    if definition.version > version:
        raise Misfit(
            f"the data of {name} has version {version}, and has not yet been migrated to version "
            f"{definition.version}"
        )
    merger = Merger(definition.stored.records, changed, {f"{name}.{p}" for p in definition.removed})
    return merger.fields(schema["fields"], definition.described, name), merger


def compare(definition: Definition, store: Store) -> bytes:
    """Returns the stored schema with the additions of the class. Raises Misfit."""
    schema = read_schema(store)
    if not schema:
        return schema_text(definition.version, definition.described, declared_by(definition))
    fields, merger = merge(definition, schema)
    if schema["fields"] != definition.described:
        audit = Audit(definition.cls, schema["fields"])
        for problem in audit.unreadable(store, only_changed=True):
            raise Misfit(problem)
        if audit.changed:
            fields = merge(audit.definition, schema, audit.changed_ids)[0]
    suspects = suspects_among(merger.omissions, definition, schema.get("declared"))
    if refusal := find_refusal(store, suspects):
        if "declared" in schema:
            raise Misfit(refusal)
        logger.warning("%s. The release is accepted, because that removal may be old", refusal)
    return schema_text(definition.version, fields, declared_by(definition), schema.get("import"))


def validate(cls: type, store: Store, chain: Chain, checks_renames: bool) -> bytes:
    """Returns the schema of the migrated data. Raises Misfit."""
    # Moving a list into a table of the same name leaves both descriptions, but only one has data.
    tables = {n: t for n, t in chain.tables.items() if store.count(*rows_of(n))}
    values = {key[1:].decode(): text for key, text in store.scan(*layout.range_of(layout.FIELD))}
    old = {**chain.tables, **chain.fields, **tables}
    audit = Audit(cls, old)
    definition, fields = audit.definition, audit.definition.described
    own_tables = {table.stored_name for table in definition.tables.values()}
    for name, source in chain.sources(own_tables):
        audit.compare_with_source(name, source)
    for name in values.keys() & (own_tables | tables.keys()):
        raise Misfit(f'{name} is a table, but also an ordinary field. Delete data.fields["{name}"]')
    for name in tables.keys() & (fields.keys() - own_tables):
        raise Misfit(
            f'{name} is an ordinary field, but also a table. Call data.drop_table("{name}")'
        )
    for name in fields.keys() & old.keys():
        if foreign.is_untyped(old[name]["type"]) or old[name].get("origin") == "node":
            fields[name]["origin"] = "node"
    definition.note_origins(fields)
    for problem in itertools.chain(audit.unreadable(store), audit.unrunnable(store)):
        raise Misfit(problem)
    if checks_renames:
        remains = {name: chain.fields.get(name) for name in values} | tables
        check_migrated(store, audit, chain.schema, remains)

    declared = declared_by(definition)

    # What remains of other releases keeps its name, so that no later release misreads it.
    for pair, name, classes in audit.unknown_fields():
        pair.own[name] = describe_remains((pair.old or {}).get(name), classes)
    for name in sorted(values.keys() - fields.keys()):
        fields[name] = describe_remains(chain.fields.get(name), {type(from_text(values[name]))})
    for name in sorted(tables.keys() - fields.keys()):
        if name not in definition.removed:
            logger.warning(
                "after the migration, the table %s has rows, but %s does not have that table. If "
                "that is not intended, check the names of the tables in the migration",
                name,
                definition.name,
            )
        is_written = name in chain.written_tables
        fields[name] = (
            describe_table(tables[name]["type"][0]["key"]) if is_written else tables[name]
        )
    # An unfinished import cannot continue, because the rest of its file has the old version.
    importing = chain.schema.get("import")
    return schema_text(definition.version, fields, declared, importing and {**importing, "id": ""})


def rows_of(table: str) -> tuple[bytes, bytes]:
    return layout.range_of(layout.table_prefix(table))


class Release:
    """native/core.c reads `options`, and calls run(). `services` are all those of the replica.

    `via` is the schema of an earlier release, for check_upgrades(). The migrations after its
    version run as if that release had been installed in between."""

    def __init__(
        self,
        definition: Definition,
        context: contextvars.Context,
        is_at_replica: bool,
        services: typing.Iterable[str] = (),
        is_paused: bool = False,
        backs_up: bool = True,
        via: Json = None,
    ) -> None:
        self.last_error: BaseException | None = None  # only kept in a sandbox
        self.indexed_bytes = 0  # the size of the store after the last batch of an index
        self._definition = definition
        self._context = context
        self._is_at_replica = is_at_replica
        self._via = via
        self._chain: Chain | None = None
        info = {
            "queries": list(definition.queries),
            "services": list(services),
            "paused": int(is_paused),
        }
        self.options = (
            definition.version,
            min(definition.migrations, default=2) - 1,
            definition.code.hash[:16].encode(),
            to_json(info),
            list(dict.fromkeys(index.declaration for index in definition.indexes.values())),
            not backs_up,
            definition.key_lifetime_ms,
        )

    def run(self, callback: str, store: Store, args: tuple[object, ...]) -> tuple[int, bytes]:
        """Returns 0 and the callback's output, or a code and the reason for its failure."""

        def call() -> bytes:
            output: bytes = self._context.copy().run(getattr(self, f"_{callback}"), store, *args)
            return output

        try:
            is_job = self._is_at_replica and callback != "build_index"
            return 0, run_until_cancelled(call, store) if is_job else call()
        except (Misfit, Mismatch, Refused, lib.WriteFailed) as error:
            why, cause = str(error), error.__cause__
        except DeadlineExceeded as error:
            why, cause = "it was cancelled", error
        except BaseException as error:
            why, cause = text_of(error), error
        if not self._is_at_replica:
            self.last_error = cause
        elif cause:
            logger.error("%s: %s", self._definition.name, why, exc_info=cause)
        return CODE_MAX, why.encode(errors="replace")

    def _compare(self, store: Store) -> bytes:
        return compare(self._definition, store)

    def _migrate(self, store: Store, version: int) -> bytes:
        chain, self._chain, text = self._chain, None, store.get(layout.SCHEMA)
        if not chain or (chain.version + 1, chain.schema_text) != (version, text):
            chain = Chain(text)
            if text:
                check_format(self._definition.name, chain.schema)
        if self._via and self._via["version"] == version - 1:
            chain.begin_with({**chain.tables, **chain.fields, **self._via["fields"]})
        data, function = StoredData(store, chain), self._definition.migrations[version].function
        chain.names.version = version
        try:
            if (result := function(data)) is None:
                chain.loans.close_all()
        except lib.WriteFailed:
            raise
        except (Exception, SystemExit) as error:
            place = f" at {data._failure[1]}" if data._failure[0] is error else ""
            raise Misfit(f"{function.__name__}{place}: {text_of(error).strip()}") from error
        if result is not None:
            raise Misfit(f"{function.__name__} has returned a value. It must change `data` instead")
        if version == self._definition.version:
            chain.names.check(self._definition)
        store.release_replaced()  # which also raises if this thread has been abandoned
        chain.version, self._chain = version, chain
        return b""

    def _validate(self, store: Store) -> bytes:
        chain, self._chain = self._chain, None
        chain = chain or Chain(store.get(layout.SCHEMA))
        # The stored `declared` says nothing about `via`, whose own data is checked too.
        return validate(self._definition.cls, store, chain, checks_renames=not self._via)

    def _build_index(self, store: Store, id: int, declaration: bytes, cursor: bytes) -> bytes:
        cursor = StoredIndex(id, declaration).build(store, cursor)
        self.indexed_bytes = store.size()
        return cursor


def run_until_cancelled(function: typing.Callable[[], bytes], store: Store) -> bytes:
    """Runs the program's code in another thread, which can be abandoned even while it is blocked in
    C. Otherwise a stuck migration would keep the service from closing, and from trying again."""

    def borrow_and_run() -> bytes:
        store.borrow()
        return function()

    job, ended, pool = Interruptible(borrow_and_run), Mailbox(), Pool(may_wait=False)
    try:
        store.lend()
        pool.start(job, lambda: ended.put(None))
        while not job.outcome and not store.is_cancelled():
            with contextlib.suppress(queue.Empty):
                ended.get_in_thread(TICK_SECONDS)
        outcome = job.outcome
    finally:
        store.take_back()
        pool.close()
    output, error = outcome or (None, job.interrupt())
    if error is not None:
        raise error
    return typing.cast(bytes, output)
