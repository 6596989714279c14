# SPDX-License-Identifier: MIT
"""The load on a job queue: either examples/jobs, or the same queue in PostgreSQL. Prints one line of JSON.

    job_queue.py zmqnet PEERS WORKERS SECONDS
    job_queue.py PostgreSQL URL WORKERS SECONDS

Each worker submits a job, claims the most urgent job, and completes it. Those are three durable transactions.
Afterwards, each worker reads one job after the other by its id.
"""

import asyncio
import contextlib
import itertools
import json
import statistics
import sys
import time

from jobs import Jobs

import zmqnet

QUEUE, PAYLOAD, RESULT = "mail", "x" * 100, "sent"
PRIORITIES = 10
BACKLOG = 1000  # jobs that are ready at all times, so that every claim finds one
WARMUP_SECONDS = 1
TIMEOUT_SECONDS = 60

# The column `due` and its index stand for the example's timers, which end a lease or delete an old job.
SCHEMA = """
    CREATE TABLE jobs (
        id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
        queue text NOT NULL,
        payload text NOT NULL,
        priority int NOT NULL,
        attempts_max int NOT NULL DEFAULT 3,
        webhook text,
        state text NOT NULL DEFAULT 'ready',
        attempts int NOT NULL DEFAULT 0,
        token uuid,
        outcome text NOT NULL DEFAULT '',
        due timestamptz);
    CREATE INDEX by_urgency ON jobs (state, queue, priority DESC, id);
    CREATE INDEX by_due ON jobs (due) WHERE due IS NOT NULL"""
SUBMIT = "INSERT INTO jobs (queue, payload, priority) VALUES ($1, $2, $3) RETURNING id"
CLAIM = """
    UPDATE jobs SET state = 'leased', token = gen_random_uuid(), attempts = attempts + 1, due = now() + '30 seconds'
    WHERE id = (SELECT id FROM jobs WHERE state = 'ready' AND queue = $1
                ORDER BY priority DESC, id LIMIT 1 FOR UPDATE SKIP LOCKED)
    RETURNING *"""
COMPLETE = """
    UPDATE jobs SET state = 'done', token = NULL, outcome = $3, due = now() + '7 days'
    WHERE id = $1 AND token = $2"""
GET = "SELECT * FROM jobs WHERE id = $1"


class ServiceQueue:
    def __init__(self, service):
        self._call = service.call

    async def submit(self, priority):
        await self._call(Jobs.submit, QUEUE, PAYLOAD, priority)

    async def claim_and_complete(self):
        job = await self._call(Jobs.claim, QUEUE)
        await self._call(Jobs.complete, job.id, job.token, RESULT)

    async def get(self, id):
        return (await self._call(Jobs.get, id)).id

    async def counts(self):
        return {state: n for state, n in (await self._call(Jobs.counts, QUEUE)).items() if n}


class SqlQueue:
    """Each transaction is one prepared statement, and takes one round trip."""

    def __init__(self, connection):
        self._connection = connection

    async def submit(self, priority):
        await self._connection.fetchval(SUBMIT, QUEUE, PAYLOAD, priority)

    async def claim_and_complete(self):
        job = await self._connection.fetchrow(CLAIM, QUEUE)
        await self._connection.execute(COMPLETE, job["id"], job["token"], RESULT)

    async def get(self, id):
        return (await self._connection.fetchrow(GET, id))["id"]

    async def counts(self):
        return dict(await self._connection.fetch("SELECT state, count(*) FROM jobs GROUP BY state"))


@contextlib.asynccontextmanager
async def open_service(peers, workers):
    """Yields a queue for each worker. The workers share one client."""
    async with zmqnet.open(Jobs, peers, timeout=TIMEOUT_SECONDS) as service:
        yield [ServiceQueue(service)] * workers


@contextlib.asynccontextmanager
async def open_sql(url, workers):
    """Yields a queue for each worker. Each worker has a connection of its own."""
    import asyncpg

    connections = [await asyncpg.connect(url) for _ in range(workers)]
    await connections[0].execute(SCHEMA)
    yield [SqlQueue(connection) for connection in connections]
    for connection in connections:
        await connection.close()


async def run_workers(queues, seconds):
    """Returns the duration of each job, in seconds."""
    durations, end = [], time.monotonic() + seconds

    async def work(queue):
        while True:
            begin = time.monotonic()
            await queue.submit(len(durations) % PRIORITIES)
            await queue.claim_and_complete()
            durations.append(time.monotonic() - begin)
            if time.monotonic() >= end:
                return

    await asyncio.gather(*map(work, queues))
    return durations


async def query_rate(queues, seconds):
    begin, numbers = time.monotonic(), itertools.count()

    async def work(queue):
        while time.monotonic() < begin + seconds:
            id = 1 + next(numbers) % BACKLOG
            assert await queue.get(id) == id

    await asyncio.gather(*map(work, queues))
    return next(numbers) / (time.monotonic() - begin)


async def main(system, address, workers, seconds):
    async with {"zmqnet": open_service, "PostgreSQL": open_sql}[system](
        address, int(workers)
    ) as queues:
        for i in range(BACKLOG):
            await queues[0].submit(i % PRIORITIES)
        warmup = await run_workers(queues, WARMUP_SECONDS)
        begin = time.monotonic()
        durations = await run_workers(queues, float(seconds))
        rate = len(durations) / (time.monotonic() - begin)

        counts, expected = await queues[0].counts(), {
            "ready": BACKLOG,
            "done": len(warmup) + len(durations),
        }
        assert (
            counts == expected
        ), f"the queue contains {counts}, but the workers have counted {expected}"
        result = {"rate": rate, "median_ms": 1000 * statistics.median(durations)}
        result["query_rate"] = await query_rate(queues, float(seconds) / 3)
        print(json.dumps(result), flush=True)


asyncio.run(main(*sys.argv[1:]))
