# SPDX-License-Identifier: MIT
"""Replicas on three continents."""

import pytest

from support.wan import WanMesh

pytestmark = pytest.mark.needs("emulated lines")


def test_commands_and_failover_work_across_a_wan():
    """Some commands took a replica far away for a silent one, and the log had no leader for seconds when one had ended."""
    with WanMesh(300, jitter_ms=20, loss=0.01, run=0) as mesh:
        for name in mesh.names:
            mesh.start(name, args=("--data", mesh.dir / name, "--create"))
        assert mesh.zmqnet("wait", "-t", "20s", at="client", seconds=25).code == 0
        assert "3/3" in mesh.zmqnet("status", at="client").out
        for text in ("before", "after"):
            sent = mesh.zmqnet(
                "send", "--ordered", "-t", "20s", "-r", "1", text, at="client", seconds=25
            )
            assert sent.code == 0, sent
            if text == "before":
                mesh.kill(mesh.names[0])
