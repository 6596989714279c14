# SPDX-License-Identifier: MIT
"""Programs that use the package of sdk/node, with the addon of this build.

A program is a file in one of the PROGRAMS directories, and a test refers to it by its file name.
It runs from a copy of that directory, in which `import "zmqnet"` finds built.package_node().
"""

import functools
import itertools
import json
import shutil
import signal

import pytest

from support import built, env
from support.mesh import Mesh
from support.wait import wait_until

PACKAGE = env.ROOT / "sdk/node"
PROGRAMS = ("sdk/node/tests/programs", "sdk/tests/programs")

unsanitized = pytest.mark.skipif(
    env.sanitizers() != "", reason="Node.js cannot load a sanitized library"
)
_numbers = itertools.count()


def _modules():
    return built.package_node().parent


@functools.cache
def tree():
    """The root of a copy of the test directories, beside the node_modules that contains zmqnet."""
    root = _modules().parent
    for directory in "sdk/node/tests", "sdk/tests":
        ignore = shutil.ignore_patterns("*.py", "__pycache__")
        shutil.copytree(env.ROOT / directory, root / directory, ignore=ignore)
    return root


def _relative_path(name):
    (path,) = (f"{each}/{name}" for each in PROGRAMS if (env.ROOT / each / name).exists())
    return path


def program(name):
    """The path from which a program can be run."""
    return tree() / _relative_path(name)


def copy(name, target):
    """Copies a program that must be in a directory of the test. It must not import its neighbours."""
    shutil.copy(env.ROOT / _relative_path(name), target)


def install(mesh):
    """Lets the files in the directory of the mesh import "zmqnet"."""
    if not (mesh.dir / "node_modules").exists():
        (mesh.dir / "node_modules").symlink_to(_modules())


@functools.cache
def install_zod():
    """Lets all programs import "zod". Skips the test if zod cannot be downloaded."""
    (_modules() / "zod").symlink_to(built.node_types() / "zod")


def start(mesh, name, *args, **more):
    """Starts a program beside the peers file."""
    return mesh.spawn("node", program(name), *args, **more)


def start_text(mesh, text, *args):
    """Starts a program that was taken from the documentation."""
    install(mesh)
    path = mesh.dir / f"program{next(_numbers)}.mjs"
    path.write_text(text)
    return mesh.spawn("node", path, *args)


def run(mesh, name, *args, code=0):
    """Runs a program that checks itself. To succeed, it must print "the end" in its last line."""
    process = start(mesh, name, *args)
    assert process.wait(60) == code, process.err.text()
    assert code != 0 or process.out.all()[-1:] == ["the end"]
    return process


def run_alone(name, *args, **more):
    """Like run(), with a peers file that lists only alpha."""
    with Mesh(1, run=0) as mesh:
        return run(mesh, name, *args, **more)


class Worker:
    """A process that opens a service, and evaluates one JavaScript expression at a time."""

    def __init__(self, mesh, definition="shop()", extra_env={}, **options):
        """Begins to open the service `s`. With an array of definitions, `all` has their handles."""
        self.proc = start(mesh, "evaluator.mjs", extra_env=extra_env)
        self._lines = 1
        options = json.dumps({"timeout": 120000, **options})
        opening = f"zmqnet.openAll([{definition}].flat(), {options})"
        self.proc.write(f"{opening}.then((opened) => void ([s] = all = opened))\n")

    def _outcome(self, seconds=30):
        wait_until(
            lambda: len(self.proc.out.all()) >= self._lines or self.proc.code is not None,
            seconds,
            "an answer",
        )
        assert self.proc.code is None
        return json.loads(self.proc.out.all()[self._lines - 1])

    def opened(self, seconds=30):
        assert self._outcome(seconds) == {"value": None}
        return self

    def refusal(self):
        """Of open()."""
        return self._outcome()["error"]

    def attempt(self, line):
        self._lines += 1
        self.proc.write(line + "\n")
        return self._outcome()

    def __call__(self, line):
        outcome = self.attempt(line)
        assert "error" not in outcome, outcome
        return outcome["value"]

    def wait(self, condition):
        wait_until(lambda: self(condition), 15, condition)

    def wait_for_load(self):
        self.wait(f"load.results.length > {self('load.results.length')} + 20")

    def stop(self):
        self.proc.signal(signal.SIGTERM)
        assert self.proc.wait(30) == 0


def member(mesh, name, definition="shop()"):
    return Worker(mesh, definition, name=name, dataDir=name)
