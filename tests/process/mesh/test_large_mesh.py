# SPDX-License-Identifier: MIT
"""A mesh with more replicas than a machine word has bits."""

import signal

import pytest

from support import env
from support.mesh import Mesh
from support.wait import wait_until


@pytest.mark.skipif(env.sanitizers() != "", reason="the processes would take gigabytes")
def test_a_mesh_may_have_more_than_64_replicas():
    with Mesh(66, run=0) as mesh:
        last = mesh.names[-1]
        up = mesh.spawn_zmqnet("up")
        wait_until(lambda: mesh.zmqnet("wait", "-t", "5s", seconds=60).code == 0, 60, "all see all")
        done = mesh.send_for(0, "hello", "--quorum", "all", via=last)
        assert {row["name"]: row["outcome"] for row in done.json["peers"]} == {
            name: "self" if name == last else "acked" for name in mesh.names
        }

        def handled():
            steps = mesh.zmqnet("trace", done.json["id"], "--json").json.get("steps", ())
            return {step["name"] for step in steps if step["step"] == "handled"}

        wait_until(lambda: handled() == set(mesh.names[:-1]), 20, "trace has the step of each")
        wait_until(
            lambda: len(mesh.zmqnet("trace", done.json["id"]).out.splitlines()) < 10,
            20,
            "a short text",
        )
        whole = "66/66 replicas answer\nall replicas reach each other\n"
        wait_until(lambda: mesh.zmqnet("status").out.endswith(whole), 20, "status has all")

        up.signal(signal.SIGTERM)
        up.wait()  # 1 if a busy machine needs more than the time that `up` gives
