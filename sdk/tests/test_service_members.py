# SPDX-License-Identifier: MIT
"""A service in Python or Node.js whose name is not in the peers file."""

import pytest
import test_python_service as py

from support import nodejs, python
from support.mesh import Mesh
from support.wait import wait_until

pytestmark = [python.unsanitized, pytest.mark.limit(90)]


def start_python(mesh, name, directory):
    """Returns the process, which prints the outcome of open() as its first line."""
    return py.Program(mesh, py.V1, f"name='{name}', data_dir='{directory}'").proc


def start_node(mesh, name, directory):
    return nodejs.Worker(mesh, name=name, dataDir=directory).proc


def outcome(proc):
    return wait_until(proc.out.all, 30, "open() returns")[0]


@pytest.mark.parametrize(
    "start", [start_python, pytest.param(start_node, marks=nodejs.unsanitized)]
)
@pytest.mark.quick
def test_an_unlisted_replica_starts_to_vote_for_its_removal(start):
    with Mesh(2, run=0, keyed=True) as mesh:
        for proc in [start(mesh, name, name) for name in mesh.names]:
            assert outcome(proc) in ("None", '{"value":null}')
        proc.kill()
        mesh.edit_peers(lambda file: (file.pop("info"), file["replicas"].pop()))
        assert mesh.zmqnet("reload", "--force").code == 0

        for directory in ("bravo", "new"):
            assert "has no replica brovo, only alpha" in outcome(
                start(mesh, "brovo", directory)
            ).replace("'", "")
        assert not (mesh.dir / "new").exists()

        bravo = start(mesh, "bravo", "bravo")
        wait_until(
            lambda: bravo.out.matching("has no replica")
            or mesh.zmqnet("wait", "--log", "-t", "1s").code == 0,
            30,
            "the removal",
        )
        assert not bravo.out.matching("has no replica")
        bravo.kill()
        assert (
            mesh.zmqnet(
                "send", "--ordered", "-t", "10s", '{"call": "add", "args": {"item": "tea", "n": 1}}'
            ).code
            == 0
        )

        bravo = start(mesh, "bravo", "bravo")
        wait_until(
            lambda: bravo.err.matching("bravo is not in the peers file.*Stop it when"),
            30,
            "bravo says why it is not ready",
        )
