# SPDX-License-Identifier: MIT
"""Starts the drivers and talks to them. README.md describes the requests and the instructions."""

import functools
import json
import os
import pathlib
import shutil
import sys

from support import built, nodejs, python
from support.wait import wait_until

from . import mutant

LANGUAGES = ("python", "node")
HERE = pathlib.Path(__file__).parent
# On a busy machine, a large command can exceed the default `run_timeout`.
DEFAULT_OPTIONS = {"run_timeout": 120}


class CallError(Exception):
    """A request has raised an exception in the driver. `kind` is the name of its class, and
    `status` is the name of the library's status, such as ENOSPACE."""

    def __init__(self, kind, code, text, status=None):
        super().__init__(f"{kind}: {text}")
        self.kind, self.code, self.text, self.status = kind, code, text, status


class Instructions:
    """`op.get("jobs", 1)` builds the instruction ["get", "jobs", 1]."""

    def __getattr__(self, name):
        return lambda *operands: [name, *operands]

    def search(self, source, *values, **bounds):
        """`bounds` may contain gt, ge, lt, le and reverse."""
        return ["search", source, ["list", *values], bounds]


op = Instructions()


@functools.cache
def _launcher(language):
    """The command and the environment of a driver. The mutant, if any, is planted in a copy."""
    if language == "node":
        mutant.plant_chosen("sdk/node", built.package_node())
        return ["node", nodejs.tree() / "sdk/tests/conformance/drivers/driver.mjs"], {}
    environment = python.ENVIRONMENT
    if mutant.VARIABLE in os.environ:
        copy = nodejs.tree() / "mutated"
        shutil.copytree(python.PACKAGE / "zmqnet", copy / "zmqnet")
        mutant.plant_chosen("sdk/python", copy)
        environment = environment | {"PYTHONPATH": str(copy)}
    return [sys.executable, HERE / "drivers/driver.py"], environment


def start_program(mesh, language, name, *args):
    """Starts a program of programs/ with the same package as a driver."""
    (interpreter, driver), environment = _launcher(language)
    program = (driver.parent.parent / "programs" / name).with_suffix(driver.suffix)
    return mesh.spawn(interpreter, program, *args, extra_env=environment)


class Driver:
    """A process that runs one service, in a sandbox or as a replica. `before` is put in front of
    its command. `script` is another path for its main script, without the extension."""

    def __init__(self, mesh, language, before=(), script=None, **environment):
        self.language = language
        argv, inherited = _launcher(language)
        if script:
            link = (mesh.dir / script).with_suffix(argv[-1].suffix)
            link.parent.mkdir(parents=True, exist_ok=True)
            if not link.exists():
                link.symlink_to(argv[-1])
            argv = [*argv[:-1], link]
        self.proc = mesh.spawn(*before, *argv, extra_env=inherited | environment)
        self._replies_n = 0

    def send(self, request, **members):
        """Does not wait. The driver answers its requests in order."""
        self.proc.write(json.dumps({"request": request, **members}) + "\n")

    def has_reply(self):
        return len(self.proc.out.all()) > self._replies_n

    def receive(self, seconds=60):
        """Returns the result of the oldest unanswered request, or raises CallError."""
        wait_until(lambda: self.has_reply() or self.proc.code is not None, seconds, "a reply")
        if not self.has_reply():
            self.proc.wait()  # for the last lines
        what = f"the driver has exited after {self._replies_n} replies"
        assert self.has_reply(), f"{what}:\n{self.proc.err.text()}"
        reply = json.loads(self.proc.out.all()[self._replies_n])
        self._replies_n += 1
        if "error" in reply:
            raise CallError(**reply["error"])
        return reply["value"]

    def ask(self, request, **members):
        self.send(request, **members)
        return self.receive()

    def sandbox(self, service, **options):
        """Upgrades the sandbox to this service. Creates a sandbox if there is none, or if the
        options contain its `time`."""
        self.ask("sandbox", service=service, **options)
        return self

    def open(self, service, **options):
        """The options have the names and units that they have in Python."""
        self.ask("open", service=service, options={**DEFAULT_OPTIONS, **options})
        return self

    def start(self, service, **options):
        """Like open(), but does not wait. Calls get a timeout that suits a busy machine."""
        self.send("open", service=service, options={**DEFAULT_OPTIONS, "timeout": 120, **options})
        return self

    def ready(self):
        """Waits for the end of start()."""
        self.receive()
        return self

    def raw(self, kind, body):
        """Sends bytes or JSON with the client's `append` or `read`. Returns the reply's JSON."""
        data = body if isinstance(body, bytes) else json.dumps(body).encode()
        return json.loads(self.ask("raw", kind=kind, hex=data.hex()))

    def operator(self, name, **options):
        """Calls that method of `service.operator`."""
        return self.ask("operator", name=name, options=options)

    def cluster(self, method, *args, **options):
        """Calls that method of `service.cluster`, with the arguments that it has in Python."""
        return self.ask("cluster", name=method, args=args, options=options)

    def close(self):
        self.ask("close")

    def command(self, *program, **options):
        """Runs the instructions as one command. Returns the result of the last instruction."""
        return self.ask("command", program=op.do(*program), options=options)

    def relay(self, value, *program, **options):
        """As command(), but the variable "value" is a real argument, and the result a real result."""
        return self.ask("relay", program=op.do(*program), value=value, options=options)

    def query(self, *program, **options):
        return self.ask("query", program=op.do(*program), options=options)
