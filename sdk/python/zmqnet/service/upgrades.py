# SPDX-License-Identifier: MIT
"""rehearse() and check_upgrades(), which try a release on copies of older data."""

import contextlib
import dataclasses
import itertools
import pathlib
import re
import time
import typing

from .. import _native as lib
from ..node import Client
from ..results import Error, Path
from . import layout
from .audit import Audit
from .backups import deploy_on, read_source
from .catalog import read_schema
from .definition import Definition
from .handle import Failed
from .opening import program_of
from .release import merge, rows_of
from .renames import place_of
from .schema import Merger, Misfit
from .store import Store
from .testing import Sandbox
from .values import Json

PROBLEMS_MAX = 1000
PROBLEMS_SHOWN = 10
STATUS_SECONDS = 2.0
NO_LIMIT = 2**53 - 1
SUFFIXES = (".json", ".jsonl", ".backup")  # of the files that check_upgrades() reads
RUNNING = "that limit is from a running replica"
ASSUMED = (
    "that limit is assumed from the memory of this machine. If production has another one, pass "
    "it as --records-bytes-max or `records_bytes_max`"
)


@dataclasses.dataclass(frozen=True)
class Rehearsal:
    """The result of rehearse(). Its str() is a report for a person."""

    from_version: int  #: Of the data.
    to_version: int  #: Of the class.
    migrations: dict[int, str]  #: The names of the migrations that have run, by their numbers.
    #: For how long commands would wait, which is 0 without a migration. A replica also needs the
    #: time to write the backup, and to replicate the changes.
    pause_seconds: float
    peak_memory_bytes: int  #: What the upgrade has added to the memory of this process, at most.
    bytes_before: int  #: The size of the state, as the size limit counts it.
    bytes_after: int  #: The size of the state after the upgrade.
    bytes_max: int  #: The size limit.
    #: Whether that limit is only the default of this machine, which production may not have.
    is_limit_assumed: bool
    #: Why the release must not be installed, although it would start: records that it cannot read,
    #: tables that it lacks, and timers or tasks that it cannot run. Empty if there is no problem.
    problems: list[str]

    def __str__(self) -> str:
        lines = [f"the data has version {self.from_version}"]
        lines += [f"migration {n} ({name}) has succeeded" for n, name in self.migrations.items()]
        lines.append(f"pause: {self.pause_seconds:.1f} s")
        lines.append(f"added memory: {size_text(self.peak_memory_bytes)}")
        lines.append(
            f"size: {size_text(self.bytes_before)} before, {size_text(self.bytes_after)} after, "
            f"with a limit of {size_text(self.bytes_max)}"
        )
        lines += [ASSUMED] if self.is_limit_assumed else []
        success = "this release can read all records, and has the functions of all timers and tasks"
        return "\n".join(lines + (self.problems[:PROBLEMS_SHOWN] or [success]))


def size_text(size_bytes: int) -> str:
    unit, shift = ("KiB", 10) if size_bytes < 1 << 20 else ("MiB", 20)
    return f"{size_bytes / (1 << shift):,.1f} {unit}"


def rehearse(
    service: type,
    source: Path,
    *,
    program: str | None = None,
    records_bytes_max: int | None = None,
    unused: typing.Collection[str] = (),
) -> Rehearsal:
    """Try a release on a copy of the data in memory, and return what its upgrade would cost.

        if problems := zmqnet.rehearse(Shop, "shop.data").problems:
            sys.exit(problems[0])

    A failed migration is an outage unless the old release is still running, so an installer should
    call this before it replaces that release. Nothing is changed, and no timer or task runs.

    source             A backup, an export, or the data directory of a running or stopped replica.
    program            The name of the service, if that is not the name of the class.
    records_bytes_max  The size limit, as for open(). By default it is the limit of the running
                       replicas if `source` is a data directory, or else this machine's default.
    unused             The tables that may keep their rows although the class lacks them, such as
                       "Shop.coupons". Any other such table is a problem, unless it is in Removed.

    Raises Failed if a migration fails, or if a migration or a new index exceeds the size limit.
    Raises Error if the release would be refused, or if the source cannot be read."""
    services_n = max(1, len(lib.stored_services(bytes(pathlib.Path(source)))))
    return rehearse_among(services_n, service, source, program, records_bytes_max, unused)


def running_limit(source: Path, name: str) -> int | None:
    """The lowest limit of the replicas that answer through a directory. Any of them may lead."""
    limits = []
    if pathlib.Path(source).is_dir():
        with contextlib.suppress(Error), Client(log=name, data_dir=source) as client:
            for replica in client.peers.replicas:
                with contextlib.suppress(Error, KeyError):
                    log = client.status(replica, timeout=STATUS_SECONDS).logs[name]
                    limits.append(log.records_bytes_max)
    return min(filter(None, limits), default=None)


def rehearse_among(
    services_n: int,
    service: type,
    source: Path,
    program: str | None,
    given_limit: int | None,
    unused: typing.Collection[str],
) -> Rehearsal:
    """`services_n` services share the default limit."""
    definition = Definition(service)
    world = read_source(source, name := program_of(definition, program))
    version, bytes_before = read_schema(world.read())["version"], world.read().size()
    known_limit = given_limit or running_limit(source, name)
    limit = known_limit or lib.default_records_limit() // services_n
    has_migrations = version < definition.version
    world.set_limit(limit if has_migrations else NO_LIMIT)  # so that an index shows its full size
    memory_before, since = reset_peak_memory(), time.monotonic()
    try:
        indexed_bytes = deploy_on(world, service)._indexed_bytes
    except Error as error:
        raise type(error)(f"the deploy would fail: {error}") from error.__cause__
    seconds, peak_bytes = time.monotonic() - since, memory_bytes("VmHWM") - memory_before
    # The final size would be too low, because a replaced index stays until the deploy has ended.
    if not has_migrations and indexed_bytes > limit:
        note = RUNNING if known_limit else ASSUMED
        origin = "" if given_limit else f"; {note}"
        raise Failed(
            f"the new indexes would grow the store from {size_text(bytes_before)} to "
            f"{size_text(indexed_bytes)}, but the limit is {size_text(limit)}{origin}. Commands "
            "that add data would fail from the upgrade of the first machine on. Delete records, "
            "or raise `records_bytes_max` at every machine, before you add the indexes"
        )

    store = world.read()
    migrations = {
        n: m.function.__name__ for n, m in sorted(definition.migrations.items()) if n > version
    }
    problems = [] if migrations else problems_in(store, service)[0]  # a migration is validated
    lacking = sorted(read_schema(store)["fields"].keys() - definition.described.keys())
    hidden = [f"{definition.name}.{table}" for table in lacking if store.count(*rows_of(table))]
    problems[:0] = unknown_problems(hidden, definition, unused)
    return Rehearsal(
        from_version=version,
        to_version=definition.version,
        migrations=migrations,
        pause_seconds=seconds if migrations else 0.0,
        peak_memory_bytes=max(peak_bytes, 0),
        bytes_before=bytes_before,
        bytes_after=store.size(),
        bytes_max=limit,
        is_limit_assumed=not known_limit,
        problems=problems,
    )


def memory_bytes(name: str) -> int:
    """A line of /proc/self/status, or 0 without that file."""
    with contextlib.suppress(OSError):
        if found := re.search(
            rf"{name}:\s*(\d+) kB", pathlib.Path("/proc/self/status").read_text()
        ):
            return int(found[1]) << 10
    return 0


def reset_peak_memory() -> int:
    """Returns the memory in use. Where the peak cannot be reset, the result may be too high."""
    with contextlib.suppress(OSError):
        pathlib.Path("/proc/self/clear_refs").write_text("5")  # see proc_pid_clear_refs(5)
    return memory_bytes("VmRSS")


def problems_in(store: Store, cls: type) -> tuple[list[str], list[str]]:
    """For data on which the class has been deployed. Returns what it cannot read or run, and the
    paths of the fields that it lacks."""
    schema = read_schema(store)
    audit = Audit(cls, {})
    definition = audit.definition
    merge(definition, schema)[1].bind()
    definition.note_origins(schema["fields"])
    problems = itertools.chain(audit.unreadable(store), audit.unrunnable(store))
    listed = list(itertools.islice(problems, PROBLEMS_MAX))
    unknown = [f"{pair.path}.{name}" for pair, name, _ in audit.unknown_fields()]
    for name in sorted(schema["fields"].keys() - definition.described.keys()):
        if store.count(*rows_of(name)) or store.get(layout.FIELD + name.encode()):
            unknown.append(f"{definition.name}.{name}")
    return listed, unknown


def unknown_problems(
    paths: list[str], definition: Definition, unused: typing.Collection[str]
) -> list[str]:
    return [
        f"{path} is stored, but the class does not have it. If it was renamed, use "
        "zmqnet.StoredAs. Otherwise delete it in a migration, or list it in zmqnet.Removed"
        for path in paths
        if path not in set(unused) and place_of(path) not in definition.removed
    ]


def schema_after(saved: Json, other: Json) -> Json:
    """The schema of saved data on which the release of `other` has been installed. None if that
    release would have been refused, or would have added nothing."""
    if other["version"] != saved["version"]:
        return other if other["version"] > saved["version"] else None
    try:
        fields = Merger([]).fields(saved["fields"], other["fields"], "")
    except Misfit:
        return None
    return None if fields == saved["fields"] else {**saved, "fields": fields}


def check_upgrades(
    service: type,
    directory: Path,
    *,
    program: str | None = None,
    unused: typing.Collection[str] = (),
) -> None:
    """Upgrade the saved state of each earlier release to this class, as a customer's replica would.

        def test_upgrades():
            zmqnet.testing.check_upgrades(Shop, "releases/")

    directory  Has one file for each release: *.json from Sandbox.save(), an export as *.jsonl, or a
               backup as *.backup. Only the rows, timers and tasks in these files are tested.
    program    The name of the service in the backups, if that is not the name of the class.
    unused     The fields that may stay in the data although the class lacks them, as the error
               names them, such as "Shop.orders[].note". Those in Removed may stay too.

    Raises AssertionError with the problems of each file: a refusal, a failed migration, a record or
    stored work that the class cannot read, a field that the class lacks, or a changed default. Each
    file is also upgraded by way of each other saved release that could have followed it, because
    that release may have given a default to a field that the rows lack. A directory without such
    files fails too."""
    __tracebackhide__ = True
    name = program_of(definition := Definition(service), program)
    paths = sorted(path for path in pathlib.Path(directory).glob("*") if path.suffix in SUFFIXES)
    if not paths:
        raise AssertionError(
            f"{directory} has no saved release. Write one with sandbox.save("
            f'"{pathlib.Path(directory, "1.0.json")}")'
        )
    problems: dict[pathlib.Path, list[str]] = {path: [] for path in paths}
    schemas: dict[pathlib.Path, Json] = {}
    upgraded: dict[pathlib.Path, Store] = {}
    cause = None
    for path in paths:
        try:
            world = read_source(path, name)
            schemas[path] = read_schema(world.read())
            deploy_on(world, service)
        except Error as error:
            problems[path].append(str(error))
            cause = cause or error.__cause__
            continue
        upgraded[path] = world.read()
        problems[path], unknown = problems_in(upgraded[path], service)
        problems[path] += unknown_problems(unknown, definition, unused)

    audits = {path: Audit(service, schema["fields"]) for path, schema in schemas.items()}
    for (path, store), other in itertools.product(upgraded.items(), schemas):
        if schemas[other]["version"] == definition.version:  # so no migration follows it
            # A migration may fill the field in. Otherwise it is absent from any older row.
            audit, has_migrated = audits[other], schemas[path]["version"] < definition.version
            fields = audit.changed.keys() & (set() if has_migrated else audits[path].added)
            found = [audit.changed[field] for field in sorted(fields)]
            for problem in found or itertools.islice(audit.unreadable(store, only_changed=True), 1):
                problems[path].append(f"compared with {other.name}, {problem}")
        elif via := schema_after(schemas[path], schemas[other]):
            try:
                Sandbox._on(read_source(path, name), service, via)
            except Error as error:
                problems[path].append(f"by way of {other.name}, {error}")
                cause = cause or error.__cause__

    lines = [f"{path}: {text}" for path in paths for text in problems[path][:PROBLEMS_SHOWN]]
    if lines:
        raise AssertionError(
            "\n".join([f"{name} cannot upgrade every release:", *lines])
        ) from cause
