# SPDX-License-Identifier: MIT
"""Unit tests for pytest. They need no replica, and they control the clock."""

from unittest import mock

import pytest

import zmqnet
from jobs import RETENTION, Job, Jobs
from zmqnet.testing import Sandbox


def claim(jobs: Sandbox[Jobs]) -> Job:
    job = jobs.call(Jobs.claim, "mail")
    assert job
    return job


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
    jobs.advance(31)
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
        jobs.advance(1)
    failed, _ = jobs.call(Jobs.browse, "failed")
    assert [job.outcome for job in failed] == ["no such address"]


def test_a_job_that_has_ended_calls_its_webhook_and_is_forgotten() -> None:
    jobs = Sandbox(Jobs)
    id = jobs.call(Jobs.submit, "mail", "hello", attempts_max=1, webhook="https://example.org/")
    claim(jobs)
    with mock.patch("jobs.urlopen") as urlopen:
        jobs.advance(30)
    assert urlopen.call_args.args[0].data == b'{"id": 1, "state": "failed"}'
    jobs.advance(RETENTION)
    assert jobs.call(Jobs.get, id) is None
