# SPDX-License-Identifier: MIT
"""A service in either language takes scheduled backups, and reads one without running its work."""

import sys

import pytest

from support import nodejs, python
from support.mesh import Mesh
from support.share import Share

pytestmark = [python.unsanitized, pytest.mark.limit(90)]

PROGRAM = """
import pathlib, sys, threading, zmqnet
from dataclasses import dataclass
from pytest import raises

@dataclass
class Notes:
    notes: zmqnet.Table[str, str] = zmqnet.table()

    @zmqnet.command
    def put(self, key: str, text: str) -> None:
        self.notes[key] = text
        zmqnet.set_timer(key, 0, Notes.drop, key)
        zmqnet.enqueue(Notes.mark)

    @zmqnet.command
    def drop(self, key: str) -> None:
        del self.notes[key]

    @zmqnet.query
    def get(self, key: str) -> str | None:
        return self.notes.get(key)

    @zmqnet.task()
    def mark(task: zmqnet.Task) -> None:
        pathlib.Path("marked").touch()

with raises(TypeError, match="BackupSchedule"):
    zmqnet.open(Notes, backups="backups")
for wrong in {"every": 1.5}, {"every": 0}, {"every": "1h"}, {"keep": 0}, {"keep": True}:
    with raises(ValueError):
        zmqnet.BackupSchedule("backups", **wrong)

backups = zmqnet.BackupSchedule("backups", every=1, keep=500) if sys.argv[1] == "option" else None
with zmqnet.open(Notes, name="alpha", backups=backups, paused=True, timeout=60) as notes:
    notes.call(Notes.put, "a", "kept")
    assert notes.operator.machine_name() == "alpha"
    index = notes.client.status("alpha").logs["Notes"].applied_index
    while notes.client.status("alpha").logs["Notes"].backup_index < index:
        threading.Event().wait(0.01)

newest = max(pathlib.Path("backups").glob("Notes-alpha-*"))
before = newest.read_bytes()
backup = zmqnet.open_backup(Notes, newest)
assert backup.call(Notes.get, "a") == "kept"
with raises(TypeError, match="a backup is read-only"):
    backup.call(Notes.drop, "a")
assert not pathlib.Path("marked").exists() and newest.read_bytes() == before

@dataclass
class Renamed(Notes):
    pass

with raises(zmqnet.Error, match="is a backup of Notes"):
    zmqnet.open_backup(Renamed, newest)
assert zmqnet.open_backup(Renamed, newest, program="Notes").call(Renamed.get, "a") == "kept"
pathlib.Path("corrupt").write_bytes(before[:-20] + bytes([before[-20] ^ 1]) + before[-19:])
for path in "corrupt", "missing":
    with raises(zmqnet.Error, match="cannot be read as a backup"):
        zmqnet.open_backup(Notes, path)

def is_foreign(service):
    return next(file.is_foreign for file in service.operator.backups() if file.path.samefile(newest))

assert not is_foreign(notes)
zmqnet.Cluster("other").create()
with zmqnet.open(Notes, data_dir="other", backups=backups, paused=True, timeout=60) as other:
    assert other.operator.machine_name() in other.health().members
    assert is_foreign(other)
    other.cluster.recover(newest)
    assert not is_foreign(other)
print("the end")
"""


@pytest.mark.parametrize("source", ["option", "variable"])
@pytest.mark.parametrize("language", ["Python", "Node.js"])
def test_a_scheduled_backup_is_read_without_running_its_work(language, source):
    with Mesh(1, run=0) as mesh:
        mesh.path.unlink()
        # The option takes precedence over the variable.
        directory = "unused" if source == "option" else "backups"
        variables = python.ENVIRONMENT | {"ZMQNET_BACKUPS": f"{directory},every=1s"}
        if language == "Python":
            (mesh.dir / "notes.py").write_text(PROGRAM)
            argv = sys.executable, "notes.py"
        else:
            argv = "node", nodejs.program("backups_of_a_service.mjs")
        program = mesh.spawn(*argv, source, extra_env=variables)
        assert program.wait(60) == 0 and program.out.all() == ["the end"]
        assert not (mesh.dir / "unused").exists()


ON_A_SHARE = """
import asyncio, pathlib, zmqnet
from dataclasses import dataclass

@dataclass
class Notes:
    notes: zmqnet.Table[str, str] = zmqnet.table()

    @zmqnet.command
    def put(self, key: str) -> None:
        self.notes[key] = key

async def exists(name):
    while not pathlib.Path(name).exists():
        await asyncio.sleep(0.01)

async def main():
    async with zmqnet.open(Notes, name="alpha", timeout=60) as notes:
        await exists("share.hung")
        pathlib.Path("share.hang").write_text("list")
        listing = asyncio.create_task(notes.operator.backups())
        while pathlib.Path("share.hang").exists():
            await asyncio.sleep(0.01)
        await notes.call(Notes.put, "a")
        assert not listing.done()
    with zmqnet.open(Notes, name="alpha", timeout=60) as notes:
        notes.call(Notes.put, "b")

asyncio.run(main())
print("the end")
"""


@pytest.mark.parametrize("language", ["Python", "Node.js"])
def test_a_service_writes_closes_and_reopens_while_a_backup_and_a_listing_hang(language):
    with Mesh(1, run=0) as mesh:
        mesh.path.unlink()
        share = Share(mesh.dir)
        share.arm("write")
        variables = python.ENVIRONMENT | share.variables | {"ZMQNET_BACKUPS": str(share.path)}
        if language == "Python":
            (mesh.dir / "notes.py").write_text(ON_A_SHARE)
            argv = sys.executable, "notes.py"
        else:
            argv = "node", nodejs.program("backups_on_a_share.mjs")
        program = mesh.spawn(*argv, extra_env=variables)
        assert program.wait(60) == 0 and program.out.all() == ["the end"]
