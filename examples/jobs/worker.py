# SPDX-License-Identifier: MIT
"""Runs the jobs of one queue: `python worker.py QUEUE [LEASE_SECONDS]`."""

import sys
import time

import zmqnet
from jobs import Job, Jobs

RETRY_SECONDS = 1


def run(payload: str) -> str:
    """The work itself. It may run twice for a job, if a worker dies before it has reported."""
    return str(sum(int(word) for word in payload.split()))


def work_on(jobs: zmqnet.Service[Jobs], job: Job) -> None:
    assert job.token
    try:
        result = run(job.payload)
    except Exception as error:
        jobs.call(Jobs.fail, job.id, job.token, repr(error))
        print(f"job {job.id}, attempt {job.attempts}: {error!r}", flush=True)
    else:
        jobs.call(Jobs.complete, job.id, job.token, result)
        print(f"job {job.id} is done: {result}", flush=True)


def main(queue: str, lease: str = "30") -> None:
    jobs = zmqnet.open(Jobs, replica=False)
    while True:
        try:
            if job := jobs.call(Jobs.claim, queue, float(lease)):
                work_on(jobs, job)
            else:
                any(jobs.watch(Jobs.has_work, queue))  # blocks until the answer is True
        except zmqnet.Error as error:  # the lease will expire, so the job is not lost
            print(error, file=sys.stderr)
            time.sleep(RETRY_SECONDS)


if __name__ == "__main__":
    main(*sys.argv[1:])
