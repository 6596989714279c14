# SPDX-License-Identifier: MIT
"""How a release takes effect. Each replica reads the stored schema, and asks the leader for the
next step until there is none. The steps are:

  announce  Store this member's release, with the fields and indexes that it adds. Indexes that no
            member declares any more are dropped.
  build     Add one batch of rows to a new index.
  migrate   Run the next migration, once every member has announced it.
  sweep     Delete one batch of the entries of a dropped index.
  fail      Store why a build or a migration has failed.

A step names the revision of the schema on which it is based, and does nothing at any other
revision. So any replica may ask for any step, any number of times. Except for `migrate`, the leader
needs nothing of its own class for a step, so it may run an older release."""

from __future__ import annotations

import secrets
import typing

from .._answers import logger
from .catalog import FORMAT, Catalog, delete_entries, empty_schema, identity_of
from .catalog import check_defaults, write_schema
from .definition import Definition
from .schema import Fields, Merger, Misfit
from .store import Store
from .values import Json

REASON_CHARACTERS_MAX = 400
IMPORTING = (
    "an import has not finished, so the service takes no calls. If the import was interrupted, run "
    "it again"
)


class Plan(typing.NamedTuple):
    step: Json = None
    waits_for: str = ""  # the replica is not ready until this is empty
    problem: str = ""  # for the operator
    lagging: tuple[str, ...] = ()  # the members that do not have the next migration yet


def merge(definition: Definition, schema: Json) -> tuple[Fields, Merger]:
    """The stored fields, with those that the class adds. Raises Misfit."""
    name, version = definition.name, schema["version"]
    if schema["format"] != FORMAT:
        raise Misfit(f"the data of {name} was written by a later zmqnet. Upgrade this package")
    if definition.version < version:
        raise Misfit(
            f"the data of {name} has been migrated to version {version}, but this release does not "
            f"have @zmqnet.migration({version}). Deploy a release that has it, or restore a backup "
            "from before the migration"
        )
    merger = Merger(definition.stored.records, is_migrating=definition.version > version)
    return merger.fields(schema["fields"], definition.described, name), merger


def check_next_migration(definition: Definition, schema: Json) -> None:
    version = schema["version"] + 1
    if version <= definition.version and version not in definition.migrations:
        raise Misfit(
            f"the data of {definition.name} has version {version - 1}, but this release does "
            f"not have @zmqnet.migration({version}). Deploy a release that has it first"
        )


class Release:
    """One run of a class as the replica `member`. That replica runs all of `services`."""

    def __init__(
        self,
        definition: Definition,
        member: str,
        services: typing.Iterable[str] = (),
        is_paused: bool = False,
    ) -> None:
        self._definition = definition
        self._member = member
        self._warnings: set[str] = set()  # that were logged
        self._indexes = {index.identity: index for index in definition.indexes.values()}
        self._announcement = {
            "run": secrets.token_hex(8),
            "release": definition.code.hash[:16],
            "version": definition.version,
            "indexes": list(self._indexes),
            "queries": list(definition.queries),
            "periodic": list(definition.periodic),
            "services": list(services),
            "paused": int(is_paused),  # a number, so that a full store can still change it
        }

    def plan(self, schema: Json, members: list[str]) -> Plan:
        """`members` are the replicas that keep the state. Raises Misfit."""
        definition, is_member = self._definition, self._member in members
        if not schema and not is_member:
            return Plan(waits_for="no member has started yet")
        schema = schema or empty_schema(definition.version)
        fields, merger = merge(definition, schema)
        for text in set(merger.warnings) - self._warnings:
            self._warnings.add(text)
            logger.warning("%s", text)
        if not is_member:  # a witness, for example, which runs no calls
            return Plan()
        version = schema["version"] + 1
        check_next_migration(definition, schema)

        def step(kind: str, **more: Json) -> Json:
            return {"step": kind, "revision": schema["revision"], **more}

        stored = {identity_of(index): index for index in schema["indexes"]}
        is_announced = schema["members"].get(self._member) == self._announcement
        if not is_announced or fields != schema["fields"] or self._indexes.keys() - stored.keys():
            announce = step("announce", schema=self._announced(schema, fields, members))
            return Plan(announce, "the leader has not stored its schema yet")
        for identity, index in self._indexes.items():
            if error := stored[identity].get("error"):
                raise Misfit(
                    f"the index {index.name} cannot be built: {error}. Correct the data with a "
                    "release that does not have this index"
                )
            if "cursor" in stored[identity]:
                build = step("build", index=stored[identity]["id"])
                return Plan(build, f"the index {index.name} is being built")

        if "import" in schema:
            return Plan(problem=IMPORTING)
        sweep = step("sweep") if schema["dropped"] else None
        if version > definition.version:
            return Plan(sweep)
        announced = {name: schema["members"].get(name, {"version": 0}) for name in members}
        if lagging := tuple(name for name in members if announced[name]["version"] < version):
            return Plan(sweep, lagging=lagging)
        failure = schema["failure"]
        if not failure or all(a["run"] not in failure["runs"] for a in announced.values()):
            return Plan(step("migrate"), f"the migration to version {version} is running")
        # While a corrected release is rolling out, `zmqnet wait --log` must succeed.
        is_unchanged = all(a["release"] in failure["releases"] for a in announced.values())
        return Plan(sweep, problem=failure["reason"] if is_unchanged else "")

    def _announced(self, schema: Json, fields: Fields, members: list[str]) -> Json:
        announced = {name: a for name, a in schema["members"].items() if name in members}
        announced[self._member] = self._announcement
        declared = {identity for a in announced.values() for identity in a["indexes"]}
        missing = {identity: index.declaration for identity, index in self._indexes.items()}
        indexes, dropped, last_id = [], list(schema["dropped"]), schema["last_index_id"]
        for index in schema["indexes"]:
            identity = identity_of(index)
            if identity not in declared or ("error" in index and identity in missing):
                dropped.append(index["id"])
            else:
                check_defaults(index, schema["fields"], fields)
                indexes.append(index)
                missing.pop(identity, None)
        for declaration in missing.values():
            last_id += 1
            indexes.append({**declaration, "id": last_id, "cursor": ""})
        changes = {"indexes": indexes, "dropped": dropped, "last_index_id": last_id}
        return {**schema, **changes, "fields": fields, "members": announced}


def failure_of(step: Json, reason: str) -> Json:
    """The step that stores why `step` has failed. None if it should simply be tried again."""
    if step["step"] not in ("build", "migrate"):
        return None
    return {**step, "step": "fail", "reason": reason[:REASON_CHARACTERS_MAX]}


def perform(step: Json, schema: Json, store: Store, migrate: typing.Callable[[int], None]) -> None:
    """Runs a step at the leader. `migrate` runs the migration to a version."""
    if step["revision"] != (schema["revision"] if schema else ""):
        return
    kind = step["step"]
    index: Json = "index" in step and next(i for i in schema["indexes"] if i["id"] == step["index"])
    if kind == "announce":
        schema = step["schema"]
    elif kind == "build":
        index["cursor"] = Catalog(schema).indexes[identity_of(index)].build(store, index["cursor"])
        if index["cursor"] is None:
            del index["cursor"]
    elif kind == "sweep":
        if delete_entries(store, schema["dropped"][0]):
            del schema["dropped"][0]
    elif kind == "migrate":
        migrate(schema["version"] + 1)
        schema.update(version=schema["version"] + 1, failure=None)
    elif index:
        index["error"] = step["reason"]
    else:
        members = schema["members"].values()
        runs, releases = ([member[key] for member in members] for key in ("run", "release"))
        schema["failure"] = {"reason": step["reason"], "runs": runs, "releases": releases}
    write_schema(store, schema)
