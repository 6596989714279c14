# SPDX-License-Identifier: MIT
"""Unit tests for pytest. They need no replica, and they control the clock."""

import pytest

import zmqnet
from jobs import Job, Jobs
from zmqnet.testing import Sandbox


def claim(jobs: Sandbox[Jobs]) -> Job:
    job = jobs.call(Jobs.claim, "mail")
    assert job
    return job


def wait(jobs: Sandbox[Jobs], seconds: float) -> None:
    jobs.advance(seconds)
    jobs.call(Jobs.handle_overdue)


def test_the_most_urgent_job_runs_first() -> None:
    jobs = Sandbox(Jobs)
    for payload, priority in ("old", 0), ("urgent", 5), ("new", 0):
        jobs.call(Jobs.submit, "mail", payload, priority)
    assert [claim(jobs).payload for _ in range(3)] == ["urgent", "old", "new"]
    assert jobs.call(Jobs.claim, "mail") is None


def test_a_worker_whose_lease_has_expired_cannot_complete_the_job() -> None:
    jobs = Sandbox(Jobs)
    id = jobs.call(Jobs.submit, "mail", "hello")
    slow = claim(jobs)
    wait(jobs, 30)
    wait(jobs, 1)
    quick = claim(jobs)
    assert slow.token and quick.token
    with pytest.raises(zmqnet.Refused):
        jobs.call(Jobs.complete, id, slow.token, "late")
    jobs.call(Jobs.complete, id, quick.token, "sent")
    assert jobs.call(Jobs.counts, "mail")["done"] == 1


def test_a_job_fails_after_its_last_attempt() -> None:
    jobs = Sandbox(Jobs)
    id = jobs.call(Jobs.submit, "mail", "hello", attempts_max=2)
    for _ in range(2):
        token = claim(jobs).token
        assert token
        jobs.call(Jobs.fail, id, token, "no such address")
        assert not jobs.call(Jobs.has_work, "mail")
        wait(jobs, 1)
    failed, _ = jobs.call(Jobs.browse, "failed")
    assert [job.outcome for job in failed] == ["no such address"]
