# SPDX-License-Identifier: MIT
"""A job queue with priorities, leases and retries.

A job is `ready` until a worker claims it. It is then `leased` to that worker for a limited time. If
the worker reports an error, or lets the lease expire, the job is `waiting` for its next attempt.
It ends as `done`, or as `failed` after its last attempt."""

from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Annotated, Literal, get_args
from uuid import UUID, uuid4

from pydantic import Field

import zmqnet

State = Literal["ready", "leased", "waiting", "done", "failed"]
Seconds = Annotated[float, Field(gt=0, le=24 * 3600)]
Name = Annotated[str, Field(max_length=100)]

BACKOFF_MAX_SECONDS = 3600
BATCH = 100


@dataclass
class Job:
    id: int
    queue: str
    payload: str
    priority: int  # the highest runs first
    attempts_max: int
    state: State = "ready"
    attempts: int = 0
    token: UUID | None = None  # identifies the lease
    due: datetime | None = None  # the end of the lease, or of the wait
    outcome: str = ""  # the result, or the last error


@dataclass
class Jobs:
    last_id: int = 0
    jobs: zmqnet.Table[int, Job] = zmqnet.table()
    by_urgency = zmqnet.index(jobs, lambda job: (job.state, job.queue, -job.priority))
    by_due = zmqnet.index(jobs, lambda job: job.due)

    @zmqnet.command
    def submit(self, queue: Name, payload: str, priority: int = 0, attempts_max: int = 3) -> int:
        self.last_id += 1
        self.jobs[self.last_id] = Job(self.last_id, queue, payload, priority, attempts_max)
        return self.last_id

    @zmqnet.command
    def claim(self, queue: Name, lease: Seconds = 30) -> Job | None:
        """Leases the most urgent job. Of jobs with equal priority, the oldest comes first."""
        job = self.by_urgency.first("ready", queue)
        if job:
            job.state, job.token, job.due = "leased", uuid4(), after(lease)
            job.attempts += 1
        return job

    @zmqnet.command
    def complete(self, id: int, token: UUID, result: str) -> None:
        job = self.leased(id, token)
        job.state, job.token, job.due, job.outcome = "done", None, None, result

    @zmqnet.command
    def fail(self, id: int, token: UUID, error: str) -> None:
        retry(self.leased(id, token), error)

    @zmqnet.command
    def handle_overdue(self) -> None:
        """Ends the leases and the waits whose time has passed, one batch at a time."""
        overdue, _ = self.by_due.range(le=zmqnet.context().time).page(BATCH)
        for job in overdue:
            if job.state == "leased":
                retry(job, "the lease has expired")
            else:
                job.state, job.due = "ready", None

    @zmqnet.query
    def is_overdue(self, now: datetime) -> bool:
        return self.by_due.count(le=now) > 0

    @zmqnet.query
    def has_work(self, queue: Name) -> bool:
        return self.by_urgency.count("ready", queue) > 0

    @zmqnet.query
    def get(self, id: int) -> Job | None:
        return self.jobs.get(id)

    @zmqnet.query
    def counts(self, queue: Name) -> dict[State, int]:
        return {state: self.by_urgency.count(state, queue) for state in get_args(State)}

    @zmqnet.query
    def browse(self, state: State, cursor: str | None = None) -> tuple[list[Job], str | None]:
        return self.by_urgency.range(state).page(BATCH, cursor)

    def leased(self, id: int, token: UUID) -> Job:
        """A worker whose lease has ended must not overwrite the work of its successor."""
        job = self.jobs.get(id)
        if not job or job.token != token:
            raise zmqnet.Refused(409, f"the lease on job {id} has ended")
        return job


def after(seconds: float) -> datetime:
    return zmqnet.context().time + timedelta(seconds=seconds)


def retry(job: Job, error: str) -> None:
    job.token, job.outcome = None, error
    if job.attempts < job.attempts_max:
        job.state, job.due = "waiting", after(min(2 ** (job.attempts - 1), BACKOFF_MAX_SECONDS))
    else:
        job.state, job.due = "failed", None
