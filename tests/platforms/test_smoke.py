# SPDX-License-Identifier: MIT
"""What scripts/platforms asks of each build."""

import os

import pytest

from support import env
from support.mesh import Mesh
from support.proc import run
from support.smoke import smoke
from support.web import Web

COMMAND = [*os.environ.get("ZMQNET_EMULATOR", "").split(), env.ZMQNET]

pytestmark = pytest.mark.limit(120)


def test_replicated_log():
    smoke(*COMMAND)


def test_http():
    with Mesh(1, run=0) as mesh:
        web = Web(mesh)
        serve = [*COMMAND, "-p", mesh.path, "serve", "-n", "alpha",
                 "--http", f"localhost:{web.port['alpha']}"]
        if env.option("http") == "disabled":
            assert "built without libmicrohttpd" in run(*serve).err
            return
        mesh.start("alpha", argv=serve)
        assert web.post("alpha", "/send", "hello").code == 200
        assert "zmqnet_" in web.get("alpha", "/metrics").text
