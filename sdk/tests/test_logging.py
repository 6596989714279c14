# SPDX-License-Identifier: MIT
"""What the bindings log neither ends a replica while standard error fails, nor stays away afterwards."""

import sys

import pytest

from support import machine, nodejs, python
from support.mesh import Mesh
from support.wait import wait_until

pytestmark = python.unsanitized

PYTHON = """
import sys, zmqnet
class State:
    def apply(self, entry): pass
    def query(self, query): raise ValueError(query)
    def save(self): return b""
    def load(self, file): pass
with zmqnet.Replica("peers.json", "alpha", state=State(), timeout=60) as replica:
    for line in sys.stdin:
        try:
            replica.read(line)
        except zmqnet.Refused:
            print("refused", line, flush=True)
"""
WORKER = 'process.stdin.pipe(new (require("node:worker_threads").Worker)("./program.mjs", { stdin: true }).stdin)'
COMMANDS = {
    "python": [sys.executable, "-c", PYTHON],
    "node": ["node", "program.mjs"],
    "worker": ["node", "-e", WORKER],
}


@pytest.mark.parametrize("kind", machine.OUTPUTS)
@pytest.mark.parametrize("language", COMMANDS)
def test_standard_error_fails_for_a_while(language, kind):
    def log(text):
        proc.write(text + "\n")
        wait_until(lambda: proc.out.matching("refused " + text) or proc.code is not None, 60, text)
        assert proc.code is None

    with Mesh(1, run=0) as mesh, kind(mesh.dir) as err:
        if language != "python":
            nodejs.install(mesh)
            nodejs.copy("logging_replica.mjs", mesh.dir / "program.mjs")
        proc = mesh.spawn(
            *err.redirect(2),
            *COMMANDS[language],
            extra_env=python.ENVIRONMENT | {"PYTHONUNBUFFERED": ""},
        )
        log("before")
        with err.failing(proc):
            for n in range(4):
                log(f"during-{n}")
        log("afterwards")
        err.wait_for("afterwards")
