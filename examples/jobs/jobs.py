# SPDX-License-Identifier: MIT
"""A job queue with priorities, leases, retries and webhooks.

A job is `ready` until a worker claims it. It is then `leased` to that worker for a limited time. If
the worker reports an error, or lets the lease expire, the job is `waiting` for its next attempt.
It ends as `done`, or as `failed` after its last attempt. Its webhook is then called."""

import json
from dataclasses import dataclass
from datetime import timedelta
from typing import Annotated, Literal, get_args
from urllib.request import Request, urlopen
from uuid import UUID, uuid4

from pydantic import Field

import zmqnet

State = Literal["ready", "leased", "waiting", "done", "failed"]
Seconds = Annotated[float, Field(gt=0, le=24 * 3600)]
Name = Annotated[str, Field(max_length=100)]
Url = Annotated[str, Field(pattern="^https?://", max_length=2000)]

BACKOFF_MAX_SECONDS = 3600
RETENTION = timedelta(days=7)  # of a job that has ended
PAGE = 100


@dataclass
class Job:
    id: int
    queue: str
    payload: str
    priority: int  # the highest runs first
    attempts_max: int
    webhook: str | None = None
    state: State = "ready"
    attempts: int = 0
    token: UUID | None = None  # identifies the lease
    outcome: str = ""  # the result, or the last error


@dataclass
class Jobs:
    last_id: int = 0
    jobs: zmqnet.Table[int, Job] = zmqnet.table()
    by_urgency = zmqnet.index(jobs, lambda job: (job.state, job.queue, -job.priority))

    @zmqnet.command
    def submit(
        self,
        queue: Name,
        payload: str,
        priority: int = 0,
        attempts_max: int = 3,
        webhook: Url | None = None,
    ) -> int:
        self.last_id += 1
        self.jobs[self.last_id] = Job(self.last_id, queue, payload, priority, attempts_max, webhook)
        return self.last_id

    @zmqnet.command
    def claim(self, queue: Name, lease: Seconds = 30) -> Job | None:
        """Leases the most urgent job. Of jobs with equal priority, the oldest comes first."""
        job = self.by_urgency.first("ready", queue)
        if job:
            job.state, job.token = "leased", uuid4()
            job.attempts += 1
            zmqnet.set_timer(timer_of(job), lease, Jobs.expire, job.id)
        return job

    @zmqnet.command
    def complete(self, id: int, token: UUID, result: str) -> None:
        end(self.leased(id, token), "done", result)

    @zmqnet.command
    def fail(self, id: int, token: UUID, error: str) -> None:
        retry(self.leased(id, token), error)

    @zmqnet.command(internal=True)
    def expire(self, id: int) -> None:
        retry(self.jobs[id], "the lease has expired")

    @zmqnet.command(internal=True)
    def release(self, id: int) -> None:
        self.jobs[id].state = "ready"

    @zmqnet.command(internal=True)
    def forget(self, id: int) -> None:
        del self.jobs[id]

    @zmqnet.task(timeout=15)
    @staticmethod
    def call_webhook(task: zmqnet.Task, url: str, id: int, state: State) -> None:
        """It may run twice, so the receiver gets a key with which it can detect a repeat."""
        headers = {"Content-Type": "application/json", "Idempotency-Key": task.id}
        body = json.dumps({"id": id, "state": state}).encode()
        urlopen(Request(url, body, headers), timeout=10).close()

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
        return self.by_urgency.range(state).page(PAGE, cursor)

    def leased(self, id: int, token: UUID) -> Job:
        """A worker whose lease has ended must not overwrite the work of its successor."""
        job = self.jobs.get(id)
        if not job or job.token != token:
            raise zmqnet.Refused(409, f"the lease on job {id} has ended")
        return job


def timer_of(job: Job) -> str:
    """A job has at most one timer. So each change of its state replaces the previous timer."""
    return f"job {job.id}"


def retry(job: Job, error: str) -> None:
    if job.attempts >= job.attempts_max:
        end(job, "failed", error)
        return
    job.state, job.token, job.outcome = "waiting", None, error
    seconds = min(2 ** (job.attempts - 1), BACKOFF_MAX_SECONDS)
    zmqnet.set_timer(timer_of(job), seconds, Jobs.release, job.id)


def end(job: Job, state: State, outcome: str) -> None:
    job.state, job.token, job.outcome = state, None, outcome
    zmqnet.set_timer(timer_of(job), RETENTION, Jobs.forget, job.id)
    if job.webhook:
        zmqnet.enqueue(Jobs.call_webhook, job.webhook, job.id, state)
