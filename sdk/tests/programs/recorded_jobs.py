# SPDX-License-Identifier: MIT
"""The service whose data is in tests/recorded. recorded_jobs.mjs is the same service in Node.js.

$JOBS_VERSION selects the version of the data. The files "NAME.crashes", "NAME.fails" and
"NAME.hangs" keep the work with that name from finishing."""

import os
import signal
import threading
from dataclasses import dataclass
from datetime import datetime, timedelta, timezone, UTC
from decimal import Decimal

import zmqnet

VERSION = int(os.environ["JOBS_VERSION"])
PRICE = Decimal(2**69 if VERSION == 1 else 2**70)


@dataclass
class Job:
    title: str
    priority: int
    deadline: datetime
    price: Decimal
    token: bytes
    tags: set[str]


def obey(name):
    if os.path.exists(f"{name}.crashes"):
        os.kill(os.getpid(), signal.SIGKILL)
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

    if VERSION >= 2:

        @zmqnet.migration(2)
        def double_prices(data: zmqnet.StoredData) -> None:
            data.table("jobs").update(lambda job: {**job, "price": str(2 * int(job["price"]))})

    if VERSION >= 3:

        @zmqnet.migration(3)
        def shout(data: zmqnet.StoredData) -> None:
            data.table("jobs").update(lambda job: {**job, "title": job["title"].upper()})
            data.work("ring").update(lambda args: {"name": args["name"].upper()})

    @zmqnet.command(**({"since": 3} if VERSION >= 3 else {}))
    def submit(self, title: str, priority: int, year: int = 2030) -> int:
        if priority < 0:
            raise zmqnet.Refused(403, f"refused after job {self.last_id}")
        self.last_id += 1
        deadline = datetime(year, 1, 1, tzinfo=UTC)
        self.jobs[self.last_id] = Job(title, priority, deadline, PRICE, bytes([0, 255]), {"a", "b"})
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
        tags = ",".join(sorted(job.tags))
        return f"{job.title} {job.deadline.year} {job.price + 1} {job.token.hex()} {tags}"

    @zmqnet.query
    def indexed(self) -> list[list[int]]:
        return [list(index.range().keys()) for index in (self.by_title, self.by_urgency)]

    @zmqnet.query
    def finished(self) -> dict[str, int]:
        return dict(self.runs)


if __name__ == "__main__":
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
    with zmqnet.open(Jobs, timeout=60):
        print("ready")
        signal.sigwait([signal.SIGTERM])
