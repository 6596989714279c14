# SPDX-License-Identifier: MIT
"""examples/jobs: through five releases under load, through failovers with its timers and tasks, and as its README says."""

import collections
import contextlib
import http.server
import itertools
import json
import os
import re
import shutil
import sys
import threading

import pytest

from support import env, python
from support.mesh import Mesh
from support.pages import Reader, edited
from support.services import ENVIRONMENT, Services
from support.wait import repeat_until, wait_until

zmqnet = python.import_package()
pytestmark = python.unsanitized

EXAMPLE = env.ROOT / "examples/jobs"
LEASE_SECONDS = "2"
COMPLETE = """         end(self.leased(id, token), "done", result)\n"""

# It raises after it has changed the job.
BUG = COMPLETE + """\
+        assert len(self.jobs) and id % 20 != 0, "the bug"
"""
NEW_FIELD = """\
     outcome: str = ""  # the result, or the last error
+    origin: str = "unknown"
@@
     by_urgency = zmqnet.index(jobs, lambda job: (job.state, job.queue, -job.priority))
+    by_origin = zmqnet.index(jobs, lambda job: job.origin)
+
+    @zmqnet.query
+    def from_origin(self, origin: str) -> list[int]:
+        return list(self.by_origin.range(origin).keys())
@@
-        return self.last_id
+        self.jobs[self.last_id].origin = "new"
+        return self.last_id
"""
MIGRATION = NEW_FIELD + """\
@@
     def leased(self, id: int, token: UUID) -> Job:
-        \"""A worker whose lease has ended must not overwrite the work of its successor.\"""
+        return self.checked(id, token)
+
+    @zmqnet.migration(2)
+    def name_origins(data: zmqnet.StoredData) -> None:
+        jobs = data.table("jobs")
+        for id, job in jobs.items():
+            if job.get("origin", "unknown") == "unknown":
+                jobs[id] = job | dict(origin="old")
+            {}
+
+    def checked(self, id: int, token: UUID) -> Job:
"""
RELEASES = {
    "bug": BUG,
    "fix": None,
    "field": NEW_FIELD,
    "broken": MIGRATION.format("1 // (id - 10)"),
    "corrected": MIGRATION.format(""),
}


class Queue(Mesh):
    def __init__(self):
        super().__init__(3, run=0, keyed=True)
        self.servers = {}
        for release, change in RELEASES.items():
            directory = shutil.copytree(EXAMPLE, self.dir / release)
            if change:
                (directory / "jobs.py").write_text(
                    edited("change", (EXAMPLE / "jobs.py").read_text(), change)
                )

    def python(self, release, *args, **more):
        path = os.pathsep.join([str(self.dir / release), python.ENVIRONMENT["PYTHONPATH"]])
        return self.spawn(
            sys.executable, *args, extra_env=python.ENVIRONMENT | {"PYTHONPATH": path} | more
        )

    def launch(self, name, release):
        if name in self.servers:
            self.servers[name].kill()
        self.servers[name] = self.python(
            release, "-m", "zmqnet", "serve", "jobs:Jobs", "-n", name, "--data", f"{name}.data"
        )
        return self.servers[name]

    def replace(self, name, release):
        server = self.launch(name, release)
        wait_until(
            lambda: server.out.all() or server.code is not None,
            60,
            f"{name} is ready with the release {release}",
        )
        assert server.code is None

    def worker(self):
        return self.python(
            "fix", self.dir / "fix/worker.py", "sums", LEASE_SECONDS, ZMQNET_PEERS="peers.json"
        )

    def is_healthy(self):
        return self.zmqnet("wait", "--log", "-t", "60s", seconds=70).code == 0


class Load(contextlib.AbstractContextManager):
    """A producer that retries with idempotency keys, and two workers."""

    PAUSE_SECONDS = 0.02  # the servers need the CPU to start

    def __init__(self, queue):
        self.client = zmqnet.Client(queue.dir / "peers.json", timeout=20)
        self.payloads = {}  # by the id of each acknowledged job
        self.workers = [queue.worker(), queue.worker()]
        self._queue = queue
        self._is_over = threading.Event()
        self._producer = threading.Thread(target=self._produce, daemon=True)
        self._producer.start()

    def _produce(self):
        for n in itertools.takewhile(
            lambda _: not self._is_over.wait(self.PAUSE_SECONDS), itertools.count()
        ):
            args = {
                "queue": "sums",
                "payload": f"{n} 1000",
                "priority": n % 3,
                "attempts_max": 1000,
            }
            while True:
                with contextlib.suppress(zmqnet.Error):
                    self.payloads[
                        int(
                            self.client.append(
                                json.dumps({"call": "submit", "args": args, "key": str(n)})
                            ).reply
                        )
                    ] = args["payload"]
                    break
                self._is_over.wait(self.PAUSE_SECONDS)

    def ask(self, name, **args):
        def answered():
            with contextlib.suppress(zmqnet.Error):
                return [
                    json.loads(self.client.read(json.dumps({"call": name, "args": args})).reply)
                ]

        return wait_until(answered, 60, f"an answer to {name}")[0]

    def completions(self):
        return [
            int(found[1])
            for worker in self.workers
            for line in worker.out.all()
            if (found := re.match(r"job (\d+) is done", line))
        ]

    def goes_on(self):
        submitted, completed = len(self.payloads), len(self.completions())
        wait_until(
            lambda: len(self.payloads) > submitted + 5 and len(self.completions()) > completed + 5,
            60,
            "jobs are submitted and done",
        )

    def kill_a_worker(self):
        self.workers[-1].kill()
        self.workers.append(self._queue.worker())

    def stop_producing(self):
        self._is_over.set()
        wait_until(lambda: not self._producer.is_alive(), 60, "the producer has its last answer")

    def __exit__(self, *_):
        self._is_over.set()


@pytest.mark.limit(400)
def test_no_job_is_lost_or_completed_twice_in_five_releases():
    with Queue() as queue, Load(queue) as load:

        def deploy(release):
            for name in queue.names:
                queue.replace(name, release)
                assert queue.is_healthy()
                load.goes_on()
            load.kill_a_worker()

        for name in queue.names:
            queue.launch(name, "bug")
        wait_until(
            lambda: any(
                worker.err.matching("nothing was changed: AssertionError: the bug")
                for worker in load.workers
            ),
            60,
            "the bug",
        )
        assert load.ask("get", id=20)["state"] != "done"
        deploy("fix")

        deploy("field")
        marked = load.ask("from_origin", origin="new")
        assert marked and 1 in load.ask("from_origin", origin="unknown")
        deploy("fix")

        broken = queue.launch("alpha", "broken")
        failure = "migration 2.*name_origins.*ZeroDivisionError"
        wait_until(lambda: broken.err.matching(failure), 60, "the migration fails")
        load.goes_on()
        wait_until(
            lambda: re.search(failure, queue.zmqnet("status").out), 60, "the status says why"
        )
        assert broken.code is None and not broken.out.all()

        queue.replace("alpha", "corrected")
        assert queue.is_healthy()
        for name in "bravo", "charlie":
            queue.replace(name, "corrected")
            assert queue.is_healthy()
            load.goes_on()
        assert set(marked) <= set(load.ask("from_origin", origin="new"))
        assert (
            1 in load.ask("from_origin", origin="old")
            and load.ask("from_origin", origin="unknown") == []
        )
        queue.replace("alpha", "field")  # which is outdated, and only votes
        load.goes_on()
        queue.replace("alpha", "corrected")

        load.stop_producing()
        total = len(load.payloads)
        wait_until(
            lambda: load.ask("counts", queue="sums")["done"] == total, 180, "all jobs are done"
        )
        jobs, cursor = load.ask("browse", state="done")
        while cursor:
            more, cursor = load.ask("browse", state="done", cursor=cursor)
            jobs += more
        assert {job["id"]: job["payload"] for job in jobs} == load.payloads and sum(
            load.ask("counts", queue="sums").values()
        ) == total
        assert all(int(job["outcome"]) == sum(map(int, job["payload"].split())) for job in jobs)
        assert max(collections.Counter(load.completions()).values()) == 1
        assert queue.is_healthy()


# The example, with a ledger of the timers that have committed. Each process is a worker of one replica.
AUDITED = """
import os, sys, zmqnet, jobs
from dataclasses import dataclass

@dataclass
class Jobs(jobs.Jobs):
    ledger: zmqnet.Table[int, list[tuple[str, float, str]]] = zmqnet.table()

    def record(self, id, event):
        self.ledger.setdefault(id, []).append((event, zmqnet.context().time.timestamp(), "RELEASE"))

    @zmqnet.command
    def claim_all(self) -> None:
        while job := self.claim("idle", 0.5):
            self.record(job.id, "claim")

    @zmqnet.command
    def expire(self, id: int) -> None:
        self.record(id, "expire")
        super().expire(id)

    @zmqnet.command
    def release(self, id: int) -> None:
        self.record(id, "release")
        super().release(id)

    @zmqnet.query
    def audit(self) -> dict[int, list[tuple[str, float, str]]]:
        return dict(self.ledger)

service = zmqnet.open(Jobs, name=sys.argv[1], data_dir=sys.argv[1])
service.while_leading(lambda leadership: print("leads", leadership.token))
print("ready")
sys.stdin.read()
"""


class Receiver(http.server.ThreadingHTTPServer):
    """Of webhooks. It rejects the first call for every third job, and holds all calls while `is_open` is cleared."""

    request_queue_size = 128

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            server, id = (
                self.server,
                json.loads(self.rfile.read(int(self.headers["Content-Length"])))["id"],
            )
            server.keys[id].append(self.headers["Idempotency-Key"])
            is_accepted = server.is_open.is_set() and (id % 3 or len(server.keys[id]) > 1)
            if is_accepted:
                server.accepted.add(id)
            elif not server.is_open.is_set():
                server.is_holding.set()
                server.is_open.wait()
            self.send_response_only(204 if is_accepted else 503)
            self.end_headers()

    def __init__(self):
        super().__init__(("127.0.0.1", 0), self.Handler)
        self.keys, self.accepted = collections.defaultdict(list), set()
        self.is_open, self.is_holding = threading.Event(), threading.Event()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def __exit__(self, *_):
        self.is_open.set()
        self.shutdown()
        self.server_close()


@pytest.mark.limit(600)
def test_timers_commit_once_and_tasks_run_while_leaders_are_killed_and_a_release_is_rolled_out():
    """Nobody completes a job. So both of its leases expire, and its webhook reports the failure."""

    def start(name, release):
        worker = mesh.spawn(
            sys.executable, f"{release}/worker.py", name, extra_env=ENVIRONMENT | {"no_proxy": "*"}
        )
        workers[worker] = name, release

    def call(name, key=None, **args):
        def answered():
            with contextlib.suppress(zmqnet.Error):
                return [
                    mesh.append(
                        {"call": name, "args": args, **({"key": key} if key else {})}, "Jobs"
                    )
                ]

        return wait_until(answered, 60, f"an answer to {name}")[0]

    def load_until(condition, what, submits=True):
        def turn():
            if submits and len(ids) < len(receiver.accepted) + 200:
                ids.append(
                    call(
                        "submit",
                        str(len(ids)),
                        queue="idle",
                        payload="",
                        attempts_max=2,
                        webhook=url,
                    )
                )
            call("claim_all")
            return condition() or threading.Event().wait(Load.PAUSE_SECONDS)

        repeat_until(turn, 120, what)

    def kill_the_leader():
        """During a task, which must then succeed at a later leader."""
        receiver.is_holding.clear()
        receiver.is_open.clear()
        load_until(
            lambda: receiver.is_holding.is_set() and any(w.out.matching("leads") for w in workers),
            "a webhook is being called",
        )
        leader = max(
            workers,
            key=lambda worker: [int(line.split()[1]) for line in worker.out.matching("leads")[-1:]],
        )
        leader.kill()
        start(*workers.pop(leader))
        receiver.is_open.set()
        called = set(receiver.keys)
        load_until(lambda: called <= receiver.accepted, "the webhooks are called again")

    def are_ready():
        return all(worker.out.matching("ready") for worker in workers)

    with Services(3) as mesh, Receiver() as receiver:
        workers, ids, url = {}, [], f"http://127.0.0.1:{receiver.server_port}/"
        for release in "old", "new":
            (mesh.dir / release).mkdir()
            shutil.copy(EXAMPLE / "jobs.py", mesh.dir / release)
        mesh.write("old/worker", AUDITED.replace("RELEASE", "old"))
        mesh.write(
            "new/worker",
            AUDITED.replace("RELEASE", "new").replace(
                "    ledger:", "    added: int = 0\n    ledger:"
            ),
        )
        for name in mesh.names * 3:
            start(name, "old")
        wait_until(are_ready, 120, "nine workers are ready")
        kill_the_leader()
        for name in mesh.names:
            load_until(are_ready, "the restarted worker is ready")
            for _ in range(3):
                start(name, "new")
            load_until(are_ready, f"the new workers of {name} are ready")
            for worker in [worker for worker in workers if workers[worker] == (name, "old")]:
                worker.close_stdin()
                del workers[worker]
            kill_the_leader()
        load_until(
            lambda: receiver.accepted == set(ids), "every webhook has been accepted", submits=False
        )

        ledger = mesh.read({"call": "audit"}, "Jobs")
        assert list(map(int, ledger)) == ids
        for events in ledger.values():
            names, times, _ = zip(*events)
            assert names == ("claim", "expire", "release", "claim", "expire")
            assert all(
                round(later - earlier, 6) >= delay
                for earlier, later, delay in zip(times, times[1:], (0.5, 1, 0, 0.5))
            )
        assert {release for events in ledger.values() for _, _, release in events} == {"old", "new"}
        assert all(len(set(keys)) == 1 for keys in receiver.keys.values()) and len(
            {keys[0] for keys in receiver.keys.values()}
        ) == len(ids)
        wait_until(
            lambda: [(item["call"], item["state"]) for item in mesh.stored(log="Jobs")]
            == [("forget", "pending")] * len(ids),
            60,
            "only the timers for the retention remain",
        )


@pytest.mark.limit(120)
def test_the_commands_of_the_readme_work(tmp_path):
    path = os.pathsep.join(
        [os.path.dirname(sys.executable), str(env.ZMQNET.parent), os.environ["PATH"]]
    )
    with Reader(tmp_path, python.ENVIRONMENT | {"PATH": path}) as reader:
        shutil.copytree(EXAMPLE, reader.dir, dirs_exist_ok=True)
        reader.follow(EXAMPLE / "README.md")
