# SPDX-License-Identifier: MIT
"""Clients in Python that know docs/reference/wire.md and the .proto file; one is the program that stands in that document."""

import re
import sys

import pytest

from support import wire
from support.env import ROOT
from support.mesh import Mesh
from support.proc import run


@pytest.mark.quick
def test_a_client_can_say_hello_ping_and_pin_a_request():
    """Sections 4 and 8: a client learns the incarnation of a replica, pins a request to it, and pings."""
    kinds = wire.proto()
    with Mesh() as mesh, mesh.client("alpha", "bare") as client:
        hello = client.ask(
            wire.body(kind=kinds.HELLO, incarnation=client.origin, version=1, target="alpha")
        )
        assert (hello.kind, hello.code, hello.sender) == (kinds.HELLO, 0, "alpha")
        assert hello.incarnation == client.status().incarnation and hello.version == 1
        assert hello.peers_hash == peers_hash(mesh)
        pong = client.ask(wire.body(kind=kinds.PING, incarnation=client.origin, seq=77))
        assert (pong.kind, pong.seq, pong.incarnation) == (kinds.PONG, 77, hello.incarnation)
        assert wire.is_complete(
            client.submit("pinned", to_incarnation=hello.incarnation), mesh.names
        )


def peers_hash(mesh):
    """Section 4."""
    value = 0xCBF29CE484222325
    for name in sorted(mesh.names):
        for byte in f"{name}\x00127.0.0.1\x00{mesh.port[name]}\n".encode():
            value = (value ^ byte) * 0x100000001B3 & (1 << 64) - 1
    return value


def test_wrong_target_is_refused():
    kinds = wire.proto()
    with Mesh() as mesh, mesh.client("alpha", "bare") as client:
        answer = client.submit("hello", target="zulu")
        assert (answer.type, answer.code) == (kinds.ERROR, -4)
        answer = client.submit("hello", quorum=4)
        assert (answer.type, answer.code) == (kinds.ERROR, -1)


def test_the_program_of_the_wire_reference_runs(tmp_path):
    """The Python in docs/reference/wire.md runs as it stands there, but for the port."""
    text = (ROOT / "docs/reference/wire.md").read_text()
    program = next(
        block for block in re.findall(r"```python\n(.*?)```", text, re.S) if "SUBMIT" in block
    )
    with Mesh() as mesh:
        assert "localhost:3265" in program
        program = program.replace("localhost:3265", f"127.0.0.1:{mesh.port['bravo']}")
        (tmp_path / "client.py").write_text(program)
        assert (
            run(
                "protoc",
                f"--python_out={tmp_path}",
                f"-I{ROOT / 'proto'}",
                ROOT / "proto/zmqnet.proto",
            ).code
            == 0
        )
        done = run(sys.executable, tmp_path / "client.py", "hello from the document")
        assert done.code == 0 and "code 0" in done.out, done
        for name in mesh.names:
            assert name in done.out
        assert mesh.wait_delivered("bravo", "hello from the document")
