# SPDX-License-Identifier: MIT
"""Replicas start from data directories that zmqnet 0.4.0 wrote. Each directory contains snapshots, and later entries in its WAL.

`make record` writes an archive in tests/recorded only if it is missing. Never record the archive of a tagged release again."""

import os
import tarfile

import pytest

from support import env, kv, nodejs, proc, python
from support.mesh import Mesh
from support.shards import ShardedMesh
from support.wait import wait_until

pytestmark = [python.unsanitized, pytest.mark.limit(90)]


def unpack(name, mesh, record):
    archive = env.ROOT / f"tests/recorded/{name}.tar.xz"
    if "ZMQNET_RECORD" in os.environ and not archive.exists():
        record(archive)
    assert proc.run("tar", "xf", archive, "--no-same-owner", cwd=mesh.dir, seconds=60).code == 0


def pack(mesh, archive):
    assert list(mesh.dir.glob("alpha/**/snapshot-*"))
    with tarfile.open(archive, "w:xz") as tar:
        tar.add(mesh.dir / "alpha", "alpha")


# ---- a service ----

JOBS = """
import os, zmqnet
from dataclasses import dataclass

@dataclass
class Job:
    priority: int

@dataclass
class Jobs:
    last_id: int = 0
    jobs: zmqnet.Table[int, Job] = zmqnet.table()
    by_urgency = zmqnet.index(jobs, lambda job: -job.priority)

    @zmqnet.command
    def submit(self, priority: int) -> int:
        self.last_id += 1
        self.jobs[self.last_id] = Job(priority)
        return self.last_id

    @zmqnet.command
    def postpone(self, id: int) -> None:
        zmqnet.set_timer("later", 0, Jobs.submit, self.jobs.pop(id).priority)

    @zmqnet.query
    def queue(self) -> list[list[int]]:
        return [[id, self.jobs[id].priority] for id in self.by_urgency.range().keys()]

def start(**options):
    return zmqnet.open(Jobs, name="alpha", data_dir="alpha", timeout=60, **options)
"""
# This program needs release 0.4.0, because it patches a module of that release.
WRITE = """
# The idempotency key is dated in the year 2096, because it would otherwise expire after a day.
from zmqnet.service import idempotency
add = idempotency.add
idempotency.add = lambda store, key, outcome: add(store, key, outcome._replace(time_us=4 * 10**15))

with start() as jobs:  # a clean stop takes a snapshot
    jobs.using(key="first").call(Jobs.submit, 10)
    jobs.call(Jobs.submit, 20)
jobs = start(paused=True)
jobs.call(Jobs.submit, 30)
jobs.call(Jobs.postpone, 2)
os._exit(0)
"""


def run_python(mesh, text):
    program = python.start(mesh, JOBS + text)
    assert program.wait(60) == 0, program.err.text()


def record_service(archive):
    with Mesh(1, run=0) as mesh:
        run_python(mesh, WRITE)
        pack(mesh, archive)


def check_in_python(mesh):
    run_python(
        mesh,
        """
with start() as jobs:
    assert jobs.using(key="first").call(Jobs.submit, 10) == 1
    after_timer = next(queue for queue in jobs.watch(Jobs.queue) if len(queue) != 2)
    assert after_timer == [[3, 30], [4, 20], [1, 10]], after_timer
""",
    )


def check_in_node(mesh):
    nodejs.run(
        mesh,
        "recorded_service.mjs",
    )


@pytest.mark.parametrize(
    "check", [check_in_python, pytest.param(check_in_node, marks=nodejs.unsanitized)]
)
@pytest.mark.quick
def test_a_service_keeps_its_table_index_timer_and_idempotency_key(check):
    with Mesh(1, run=0) as mesh:
        unpack("service-0.4.0", mesh, record_service)
        check(mesh)


# ---- a sharded log ----


def two_shards():
    return ShardedMesh(1, shards=2, replicas=1)


def ask(mesh, request):
    with kv.Client(mesh) as client:
        return wait_until(
            lambda: (reply := client.ask(request)) != "not done" and reply, 30, request
        )


def record_shards(archive):
    with two_shards() as mesh:
        for numbers, stop in (range(8), mesh.end), (range(8, 16), mesh.kill):
            mesh.run()
            for i in numbers:
                assert ask(mesh, f"put key{i} value{i}") == "ok"
            stop("alpha")
        pack(mesh, archive)


def test_a_sharded_log_keeps_its_contents():
    with two_shards() as mesh:
        unpack("shards-0.4.0", mesh, record_shards)
        mesh.run()
        assert [ask(mesh, f"get key{i}") for i in range(16)] == [f"value{i}" for i in range(16)]
