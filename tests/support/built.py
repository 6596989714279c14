# SPDX-License-Identifier: MIT
"""The clients of examples/clients, built as their README.md says, once per session.

The Node.js client is installed from its lock file, which takes seconds and the npm registry, and so
is kept in a directory outside the tree that is named after what it was made from.
"""

import fcntl
import functools
import hashlib
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile

import pytest

from support import needs
from support.env import BUILD, ROOT, clean, warnings

CLIENTS = ROOT / "examples/clients"
SCHEMAS = ("zmqnet.proto", "zmqnet_log.proto")
_scratch = tempfile.TemporaryDirectory(prefix="zmqnet-test-clients-")


def _compile(*argv):
    subprocess.run([str(arg) for arg in argv], check=True)


@functools.cache
def python_path():
    """A directory with zmqnet_pb2.py and zmqnet_log_pb2.py."""
    out = pathlib.Path(_scratch.name) / "python"
    out.mkdir()
    _compile("protoc", "-I", ROOT / "proto", f"--python_out={out}", *SCHEMAS)
    return out


def python(program, *args):
    """The command line of a program that imports zmqnet_pb2."""
    return ["env", f"PYTHONPATH={python_path()}", sys.executable, "-B", program, *args]


@functools.cache
def client_c():
    out = pathlib.Path(_scratch.name) / "c"
    out.mkdir()
    _compile("protoc-c", "-I", ROOT / "proto", f"--c_out={out}", *SCHEMAS)
    _compile(
        "cc",
        "-std=gnu23",
        *warnings(),
        f"-I{out}",
        CLIENTS / "client.c",
        out / "zmqnet.pb-c.c",
        out / "zmqnet_log.pb-c.c",
        "-lzmq",
        "-lprotobuf-c",
        "-o",
        out / "client",
    )
    return out / "client"


def client_node():
    """client.mjs in a copy of the two directories that it takes, with its modules beside it."""
    return _node_copy(CLIENTS, *(ROOT / "proto" / name for name in SCHEMAS)) / "client.mjs"


@functools.cache
def package_node():
    """A copy of sdk/node, with the addon of this build."""
    addon = BUILD / "sdk/node/zmqnet.node"
    if not addon.exists():
        pytest.fail(
            f"{addon} is not there: run scripts/bootstrap, and `meson setup --reconfigure {BUILD}`"
        )
    copy = pathlib.Path(_scratch.name, "node_modules/zmqnet")
    ignore = shutil.ignore_patterns("node_modules", "tests", addon.name)
    shutil.copytree(ROOT / "sdk/node", copy, ignore=ignore)
    (copy / addon.name).symlink_to(addon)
    return copy


def node_types():
    """A node_modules with TypeScript and the types of Node.js."""
    return _node_copy(ROOT / "sdk/node") / "node_modules"


@functools.cache
def _node_copy(folder, *others):
    for tool in ("node", "npm"):
        if not shutil.which(tool):
            pytest.fail(f"{tool} is not there: run scripts/bootstrap")
    sources = [*others, *sorted(folder.glob("*.*js*"))]
    digest = hashlib.sha256(b"".join(path.read_bytes() for path in sources)).hexdigest()[:16]
    copy = pathlib.Path(tempfile.gettempdir()) / f"zmqnet-test-node.{os.getuid()}.{digest}"
    if not (copy / "complete").exists():
        needs.check("npm registry")
    with open(f"{copy}.lock", "a") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (copy / "complete").exists():
            shutil.rmtree(copy, ignore_errors=True)
            _install(sources, copy, copy / folder.relative_to(ROOT))
            (copy / "complete").touch()
    return copy / folder.relative_to(ROOT)


def _install(sources, copy, folder):
    for source in sources:
        target = copy / source.relative_to(ROOT)
        target.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(source, target)
    # npm alone would go on trying for minutes.
    npm = subprocess.run(
        [
            "timeout",
            "100",
            "npm",
            "ci",
            "--ignore-scripts",
            "--no-audit",
            "--no-fund",
            "--prefer-offline",
            "--fetch-retries=1",
            "--fetch-retry-mintimeout=1000",
            "--fetch-timeout=30000",
        ],
        cwd=folder,
        env=clean(),
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        check=False,
    )
    if npm.returncode != 0:
        pytest.fail(
            f"npm ci could not install the modules of a Node.js client:\n{npm.stdout.decode()}"
        )


def command(language, *args):
    """The command line of a client."""
    if language == "python":
        return python(CLIENTS / "client.py", *args)
    if language == "node":
        return ["node", client_node(), *args]
    return [client_c(), *args]
