# SPDX-License-Identifier: MIT
"""What scripts/check/platforms asks of each build."""

import contextlib
import os
import socket

import pytest

from support import env, recorded
from support.mesh import Mesh
from support.proc import run
from support.smoke import smoke
from support.wait import wait_until
from support.web import Web

COMMAND = [*os.environ.get("ZN_EMULATOR", "").split(), env.ZMQNET]

pytestmark = pytest.mark.limit(120)


def test_the_replicated_log_passes_the_smoke_test():
    smoke(*COMMAND)


def test_a_backup_is_queried_with_sql(tmp_path):
    recorded.unpack("0.4.0", tmp_path, "node.backup")
    query = "SELECT max(deadline), sum(priority * 0.1) FROM jobs"
    done = run(*COMMAND, "sql", "--backup", "node.backup", query, cwd=tmp_path)
    if env.option("sqlite") == "disabled":
        assert "built without SQLite" in done.err, done
    else:
        assert done.out.split()[-3:] == ["2032-01-01", "00:00:00", "5.0"], done
    done = run(*COMMAND, "export", "--backup", "node.backup", "-", cwd=tmp_path)
    assert done.jsons[-1] == {"type": "end"}, done


def test_http_answers_despite_slow_connections():
    with Mesh(1, run=0) as mesh, contextlib.ExitStack() as connections:
        web = Web(mesh)
        serve = [
            *COMMAND,
            "-p",
            mesh.path,
            "serve",
            "-n",
            "alpha",
            "--http",
            f"localhost:{web.port['alpha']}",
        ]
        if env.option("http") == "disabled":
            assert "built without libmicrohttpd" in run(*serve).err
            return
        mesh.start("alpha", argv=serve)
        assert web.post("alpha", "/send", "hello").code == 200
        assert "zmqnet_" in web.get("alpha", "/metrics").text

        # Evicting these needs their descriptors, which libmicrohttpd 1.0 reports in another way.
        for i in range(300):
            slow = socket.create_connection(
                ("127.0.0.1", web.port["alpha"]), 60, (f"127.0.0.{2 + i % 2}", 0)
            )
            connections.enter_context(slow).sendall(b"GET /livez HTTP/1.1\r\nX-Slow: ")

        def is_live():
            with contextlib.suppress(ConnectionError):
                return web.get("alpha", "/livez").code == 200

        wait_until(is_live, 5, "/livez answers")
