# SPDX-License-Identifier: MIT
"""Replicas of `python -m zmqnet serve`, their tools, and a service whose timers and tasks obey the test."""

import contextlib
import json
import os
import sys

from support import env, proc, python, wire
from support.mesh import Mesh
from support.wait import wait_until

# Each timer and task executes `code` first, unless the file "fixed" exists.
WORKSHOP = """
import asyncio, os, sys, threading, time, zmqnet
from dataclasses import dataclass

def obey(name, code):
    with open("attempts", "a") as file:
        file.write(name + "\\n")
    if not os.path.exists("fixed"):
        exec(code)

def until(path):
    while not os.path.exists(path):
        threading.Event().wait(0.01)

@dataclass
class Workshop:
    rung: zmqnet.Table[str, int] = zmqnet.table()

    @zmqnet.command
    def add(self, work: list[tuple[str, str, str]], delay: float = 0) -> None:
        for function, name, code in work:
            if function == "ring":
                zmqnet.set_timer(name, delay, Workshop.ring, name, code)
            else:
                zmqnet.enqueue(getattr(Workshop, function), name, code)

    @zmqnet.command
    def ring(self, name: str, code: str = "") -> None:
        self.note(name)
        len(self.rung)  # which writes the row to the store
        obey(name, code)

    @zmqnet.command
    def note(self, name: str) -> None:
        self.rung[name] = self.rung.get(name, 0) + 1

    @zmqnet.query
    def notes(self) -> dict[str, int]:
        return dict(self.rung)

    @zmqnet.task(timeout=600, concurrency=2, attempts=2)
    def patient(task: zmqnet.Task, name: str, code: str) -> None:
        obey(name, code)
        task.call(Workshop.note, name)

    @zmqnet.task(timeout=0.5, concurrency=1, attempts=2)
    def hasty(task: zmqnet.Task, name: str, code: str) -> None:
        obey(name, code)

    @zmqnet.task(timeout=600, attempts=2)
    async def patient_async(task: zmqnet.Task, name: str, code: str) -> None:
        obey(name, code)
        await task.call_async(Workshop.note, name)

    @zmqnet.task(timeout=3, attempts=1)
    async def hasty_async(task: zmqnet.Task, name: str, code: str) -> None:
        try:
            await asyncio.Event().wait()
        finally:
            obey(name, code)
"""
AUTHORITY_OPERATOR = 2
ENVIRONMENT = python.ENVIRONMENT | {
    "PATH": f"{env.ZMQNET.parent}{os.pathsep}{os.environ['PATH']}",
    "ZMQNET_PEERS": "peers.json",
}


def as_operator(mesh, request, log=None, via="alpha"):
    """Sends a request of the tools as it is, which no public function does. Returns the code and
    the reply."""
    message = wire.proto("zmqnet_log").Request(
        operation="APPEND",
        log=log,
        authority=AUTHORITY_OPERATOR,
        body=json.dumps(request).encode(),
        since=1,
        timeout_ms=60_000,
        leader_wait_ms=60_000,
    )
    with mesh.client(via) as client:
        fields = {"channel": wire.LOG_CHANNEL, "target": via, "budget_ms": 60_000}
        answer = client.ask(
            client.submit_body("", message=message.SerializeToString(), **fields), 70
        )
    response = wire.log_response(answer)
    assert response.operation and not response.status, answer
    return response.code, response.reply.decode()


class Services(Mesh):
    def __init__(self, count=3, keyed=True):
        super().__init__(count, run=0, keyed=keyed)
        self.servers = {}
        self._package = python.import_package()
        self._calls = self._package.Client(self.path, timeout=60)

    def __exit__(self, *exception):
        self._calls.close()
        return super().__exit__(*exception)

    def write(self, module, source):
        (self.dir / f"{module}.py").write_text(source)

    def launch(self, name, *args, data=""):
        if name in self.servers:
            self.servers[name].kill()
        self.servers[name] = self.spawn(
            sys.executable,
            "-m",
            "zmqnet",
            "serve",
            *args,
            "-n",
            name,
            "--data",
            f"{name}.data{data}",
            extra_env=ENVIRONMENT,
        )
        return self.servers[name]

    def serve(self, *args, names=None, data=""):
        """Kills these replicas, or all, and starts them again. Another `data` gives them other directories."""
        for name in set(names or self.names) & set(self.servers):
            self.servers[name].kill()
        for server in [self.launch(name, *args, data=data) for name in names or self.names]:
            wait_until(
                lambda: server.out.all() or server.code is not None, 60, "the replica is ready"
            )
            assert server.code is None

    def tool(self, *args, stdin=""):
        return proc.run(
            sys.executable,
            "-m",
            "zmqnet",
            *args,
            cwd=self.dir,
            extra_env=ENVIRONMENT,
            stdin=stdin.encode(),
            seconds=400,
        )

    def append(self, request, log="Workshop"):
        return json.loads(self._calls.append(json.dumps(request), log=log).reply)

    def read(self, request, log="Workshop"):
        def answered():
            with contextlib.suppress(self._package.Error):
                return [json.loads(self._calls.read(json.dumps(request), log=log).reply)]

        return wait_until(answered, 60, f"an answer to {request}")[0]

    def operate(self, request, log="Workshop"):
        """Appends a request of the tools. Raises Refused, as append() does."""
        via = next(name for name, server in self.servers.items() if server.code is None)
        code, reply = as_operator(self, request, log, via)
        if code:
            raise self._package.Refused(code, reply)
        return json.loads(reply)

    def stored(self, state="any", log="Workshop"):
        """The timers and tasks that `zmqnet work` lists."""
        command = "work", "--log-name", log, "--state", state, "--json"
        return wait_until(
            lambda: (done := self.zmqnet(*command, seconds=70)).code == 0 and done, 60, "a list"
        ).jsons

    def leader(self, log="Workshop"):
        def known():
            for name in self.names:
                with contextlib.suppress(self._package.Error):
                    if self._calls.status(name, timeout=2).logs[log].leader == name:
                        return name

        return wait_until(known, 60, "a leader")

    # ---- of WORKSHOP ----

    def add(self, *work, delay=0):
        self.append({"call": "add", "args": {"work": work, "delay": delay}})

    def notes(self):
        return self.read({"call": "notes"})

    def items(self, state):
        return {item["args"]["name"]: item for item in self.stored(state)}

    def attempts(self):
        path = self.dir / "attempts"
        return path.read_text().split() if path.exists() else []

    def wait_drained(self):
        wait_until(lambda: not self.stored(), 60, "all work is done")
