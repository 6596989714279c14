# SPDX-License-Identifier: MIT
"""Backups that zmqnet 0.4.0 wrote can be restored.

No later version can write tests/recorded/backups-0.4.0.tar.xz again, so `make record` leaves that archive alone. The archive also
contains record.py, the script that made the backups. The programs below may follow the API, but the expected data must not change."""

import datetime
import json
import sys
import time

import pytest

from support import env, kv, machine, nodejs, proc, python
from support.log import Tally
from support.mesh import Mesh
from support.services import Services
from support.shards import ShardedMesh
from support.wait import wait_until

pytestmark = pytest.mark.limit(90)


def recorded(mesh, name):
    archive = env.ROOT / "tests/recorded/backups-0.4.0.tar.xz"
    assert (
        proc.run("tar", "xf", archive, "--no-same-owner", name, cwd=mesh.dir, seconds=60).code == 0
    )
    return mesh.dir / name


# ---- programs in C ----


def ask(mesh, *requests):
    with kv.Client(mesh) as client:
        return [
            wait_until(lambda: (reply := client.ask(request)) != "not done" and reply, 30, request)
            for request in requests
        ]


@pytest.mark.parametrize(
    "name, saved_n, tail_n",
    [
        ("tally.backup", 3, 0),
        ("tally-restored.backup", 5, 0),  # of a log that was restored from tally.backup
        ("tally-survivors.backup", 3, 2),  # its tail was never committed
    ],
)
@pytest.mark.quick
def test_a_hand_written_state_machine(name, saved_n, tail_n):
    with Tally(1) as log:
        backup = recorded(log, name)
        assert log.zmqnet("inspect", "--json", backup).json["logs"][0]["name"] == "orders"
        log.run("alpha", restore=backup, log="orders", version=2)
        log.wait_complete()
        assert log.append("new").code == 0
        # The new log descends from the old one, so its backup replaces the old file without --force.
        assert log.zmqnet("backup", backup).code == 0
        log.finish()
        assert [
            line.split(" term=")[0] for line in log.procs["alpha"].out.matching("^(load|apply) ")
        ] == [
            f"load {saved_n} version=2",
            *(f"apply {saved_n + 1 + i} version=2" for i in range(tail_n + 1)),
        ]


@pytest.mark.parametrize(
    "name, large_n",
    [
        ("records.backup", 0),
        (
            "records-survivors.backup",
            30,
        ),  # its tail is a staged transaction, which writes the large records
    ],
)
def test_the_backup_of_a_transactional_service_is_restored(name, large_n):
    with Mesh(1, run=0) as mesh:
        kv.use_transactions(mesh)
        kv.start(mesh, "alpha", restore=[recorded(mesh, name)])
        assert ask(mesh, "get colour", "swap colour green red", "get colour") == [
            "green",
            "ok",
            "red",
        ]
        counts = [
            mesh.zmqnet("query", "-t", "60s", f"count {prefix}").out
            for prefix in ("small", "deleted", "large")
        ]
        assert list(map(int, counts)) == [500, 0, large_n]


@pytest.mark.parametrize("name", ["kv-shards", "kv-shards-restored", "records-shards"])
def test_the_backup_of_a_sharded_log_is_restored(name):
    with ShardedMesh(1, shards=2, replicas=1) as mesh:
        if name == "records-shards":
            kv.use_transactions(mesh)
        mesh.run(restore=[recorded(mesh, name)])
        assert ask(mesh, *(f"get key{i}" for i in range(16))) == [f"value{i}" for i in range(16)]
        assert ask(mesh, *(f"swap key{i} value{i} new" for i in range(16))) == ["ok"] * 16


# ---- services in Python and Node.js ----

# During the recording, the files "NAME.fails" and "NAME.hangs" kept the work with that name from finishing.
JOBS_PY = """
import os, threading, zmqnet
from dataclasses import dataclass
from datetime import datetime, timedelta, timezone
from decimal import Decimal

@dataclass
class Job:
    title: str
    priority: int
    deadline: datetime
    price: Decimal
    token: bytes
    tags: set[str]

def obey(name):
    if os.path.exists(f"{name}.fails"):
        raise OSError("out of order")
    if os.path.exists(f"{name}.hangs"):
        threading.Event().wait()

@dataclass
class Jobs:
    last_id: int = 0
    jobs: zmqnet.Table[int, Job] = zmqnet.table()
    runs: zmqnet.Table[str, int] = zmqnet.table()
    by_title = zmqnet.index(jobs, lambda job: job.title, unique=True)
    by_urgency = zmqnet.index(jobs, lambda job: (-job.priority, job.deadline))

    @zmqnet.migration(2)
    def skip_ids(data: zmqnet.StoredData) -> None:
        data.fields["last_id"] += 100

    if os.environ.get("JOBS_UPGRADED"):
        @zmqnet.migration(3)
        def shout(data: zmqnet.StoredData) -> None:
            data.table("jobs").update(lambda job: {**job, "title": job["title"].upper()})
            data.work("ring").update(lambda args: {"name": args["name"].upper()})

    @zmqnet.command(**({"since": 3} if os.environ.get("JOBS_UPGRADED") else {}))
    def submit(self, title: str, priority: int, year: int = 2030) -> int:
        if priority < 0:
            raise zmqnet.Refused(403, f"refused after job {self.last_id}")
        self.last_id += 1
        deadline = datetime(year, 1, 1, tzinfo=timezone.utc)
        self.jobs[self.last_id] = Job(title, priority, deadline, Decimal(2**70), bytes([0, 255]), {"a", "b"})
        return self.last_id

    @zmqnet.command
    def remove(self, id: int) -> None:
        del self.jobs[id]

    @zmqnet.command
    def schedule(self, name: str, delay_s: int = 0, at: datetime | None = None) -> None:
        zmqnet.set_timer(None if at else name, at or delay_s, Jobs.ring, name)

    @zmqnet.command
    def cancel(self, name: str) -> bool:
        return zmqnet.cancel_timer(name)

    @zmqnet.command
    def enqueue(self, task: str, name: str) -> None:
        zmqnet.enqueue(getattr(Jobs, task), name)

    @zmqnet.command
    def ring(self, name: str) -> None:
        obey(name)
        self.runs[name] = self.runs.get(name, 0) + 1

    @zmqnet.periodic(timedelta(days=1))
    def daily(self) -> None:
        self.ring("daily")

    @zmqnet.task(timeout=600, attempts=1)
    def once(task: zmqnet.Task, name: str) -> None:
        obey(name)
        task.call(Jobs.ring, name)

    @zmqnet.task(timeout=600, attempts=20)
    def often(task: zmqnet.Task, name: str) -> None:
        obey(name)
        task.call(Jobs.ring, name)

    @zmqnet.query
    def describe(self, id: int) -> str:
        job = self.jobs[id]
        return f"{job.title} {job.deadline.year} {job.price + 1} {job.token.hex()} {','.join(sorted(job.tags))}"

    @zmqnet.query
    def indexed(self) -> list[list[int]]:
        return [list(index.range().keys()) for index in (self.by_title, self.by_urgency)]

    @zmqnet.query
    def finished(self) -> dict[str, int]:
        return dict(self.runs)

jobs = zmqnet.open(Jobs, peers="peers.json", name="alpha", data_dir="alpha", timeout=60)
print("ready")
threading.Event().wait()
"""
RECORDED_AT = datetime.datetime(2026, 1, 1, tzinfo=datetime.timezone.utc)


class Jobs(Services):
    """One replica. Its clock is set relative to the recording, because timers and idempotency keys depend on the date."""

    def __init__(self, language):
        super().__init__(1, keyed=False)
        self.language = language
        self.command = [sys.executable, "-c", JOBS_PY]
        if language == "node":
            self.command = ["node", nodejs.program("recorded_jobs.mjs")]

    def restart(self, hours_later, **variables):
        if self.servers:
            self.servers["alpha"].kill()
        clock = self.dir / "clock"
        clock.unlink(missing_ok=True)
        clock.symlink_to(str(round(RECORDED_AT.timestamp() + 3600 * hours_later - time.time())))
        server = self.spawn(
            *machine.preloaded(),
            f"CLOCK_FILE={clock}",
            *self.command,
            extra_env=python.ENVIRONMENT | variables,
        )
        self.servers["alpha"] = server
        wait_until(lambda: server.out.all() or server.code is not None, 60, "the replica is ready")
        assert server.code is None

    def restore(self, **variables):
        self.restart(
            hours_later=1,
            ZMQNET_RESTORE=str(recorded(self, f"{self.language}.backup")),
            **variables,
        )

    def call(self, command, key=None, version=None, **args):
        """Returns the result, or the code and the text of a refusal."""
        request = {"call": command, "args": args} | ({"key": key} if key else {})
        request |= {"version": version} if version else {}
        try:
            return self.append(request, log="Jobs")
        except self._package.Refused as refusal:
            return refusal.code, refusal.text

    def query(self, name, **args):
        return self.read({"call": name, "args": args}, log="Jobs")

    def work(self):
        """By the argument `name`, or else by the function."""
        return {item["args"].get("name", item["call"]): item for item in self.stored(log="Jobs")}

    def wait_finished(self, names):
        wait_until(
            lambda: self.query("finished").keys() >= names
            and not self.work().keys() & (names - {"daily"}),
            60,
            f"{names} run",
        )
        assert self.query("finished") == dict.fromkeys(names, 1)


@pytest.fixture(name="jobs", params=["python", "node"])
def _jobs(request):
    with Jobs(request.param) as jobs:
        yield jobs


def test_a_service_keeps_its_tables_indexes_and_idempotency_keys(jobs):
    jobs.restore(ZMQNET_PAUSED="1")
    assert jobs.query("describe", id=1) == f"thé 2030 {2**70 + 1} 00ff a,b"
    assert jobs.query("indexed") == [[2, 3, 1], [3, 2, 1]]
    assert jobs.call("submit", title="cake", priority=1)[0] == 409

    assert jobs.call("submit", key="accepted", title="thé", priority=10) == 1
    assert jobs.call("submit", key="accepted", title="other", priority=10)[0] == 422
    assert jobs.call("submit", key="refused", title="soup", priority=-1) == (
        403,
        "refused after job 1",
    )

    # New index entries sort among the old ones, and a deletion finds the old ones. The id shows that no migration has run.
    assert jobs.call("submit", title="jam", priority=20, year=2031) == 4
    assert jobs.query("indexed") == [[2, 4, 3, 1], [3, 4, 2, 1]]
    jobs.call("remove", id=1)
    assert jobs.query("indexed") == [[2, 4, 3], [3, 4, 2]]

    jobs.restart(
        hours_later=24.5, ZMQNET_PAUSED="1"
    )  # the keys have expired, although the restore was less than a day ago
    assert jobs.call("submit", key="accepted", title="thé", priority=10) == 5


def test_a_service_keeps_its_timers_and_tasks(jobs):
    jobs.restore(ZMQNET_PAUSED="1")
    work, listed_by_0_4_0 = jobs.work(), json.loads(
        recorded(jobs, f"{jobs.language}-work.json").read_text()
    )
    assert {
        name: {field: item[field] for field in listed_by_0_4_0[name]} for name, item in work.items()
    } == listed_by_0_4_0
    assert jobs.call("cancel", name="cancelled timer") is True

    jobs.restart(hours_later=2)
    finished = {"due timer", "new task", "retried task", "running task"}
    jobs.wait_finished(finished)

    suspended = {"suspended timer", "suspended task"}
    retried = jobs.zmqnet("retry", "--json", *(work[name]["id"] for name in suspended))
    assert retried.json["changed"] == 2
    jobs.wait_finished(finished | suspended)

    jobs.restart(hours_later=24.5)
    jobs.wait_finished(finished | suspended | {"delayed timer", "absolute timer", "daily"})
    assert [(name, item["due"][:13]) for name, item in jobs.work().items()] == [
        ("daily", "2026-01-03T00")
    ]


def test_a_later_release_migrates_the_backup(jobs):
    jobs.restore(ZMQNET_PAUSED="1", JOBS_UPGRADED="1")
    assert jobs.query("describe", id=1) == f"THÉ 2030 {2**70 + 1} 00ff a,b"
    assert jobs.query("indexed") == [[2, 3, 1], [3, 2, 1]]
    assert {"DUE TIMER", "SUSPENDED TIMER", "new task"} <= jobs.work().keys()
    assert jobs.call("submit", key="accepted", version=3, title="thé", priority=10)[0] == 410
    # The id shows that migration 2 has not run again.
    assert jobs.call("submit", version=3, title="thé", priority=10) == 4


@pytest.mark.parametrize("as_copy", [False, True])
def test_a_service_has_ancestors_unless_it_is_restored_as_a_copy(jobs, as_copy):
    jobs.restore(ZMQNET_PAUSED="1", ZMQNET_RESTORE_AS_COPY=str(int(as_copy)))
    assert jobs.zmqnet("backup", "new.backup").code == 0
    assert len(jobs.zmqnet("inspect", "--json", "new.backup").json["logs"][0]["ancestors"]) == (
        0 if as_copy else 1
    )
