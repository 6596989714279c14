# SPDX-License-Identifier: MIT
"""What `zmqnet send` and `POST /send` report about a service is true, in every language."""

import pytest

from support import build, nodejs, python
from support.mesh import Mesh
from support.web import Web

pytestmark = pytest.mark.limit(90)

GREET, INSULT = '{"call": "greet"}', '{"call": "insult"}'


def in_c(mesh, http):
    mesh.spawn(build.program("greeter.c", libraries=("-lzmqnet-http",)), http)


def in_python(mesh, http):
    python.start(
        mesh,
        """
import dataclasses, sys, zmqnet

@dataclasses.dataclass
class Greeter:
    @zmqnet.command
    def greet(self) -> str:
        return "hello"

    @zmqnet.command
    def insult(self) -> None:
        raise zmqnet.Refused(403, "go away")

with zmqnet.open(Greeter, name="alpha", http=sys.argv[1], timeout=60):
    sys.stdin.read()
""",
        http,
    )


def in_node(mesh, http):
    nodejs.start(
        mesh,
        "greeter.mjs",
        http,
    )


def serve(mesh, start):
    web = Web(mesh)
    start(mesh, f"localhost:{web.port['alpha']}")
    assert mesh.zmqnet("wait", "--log", "-t", "60s", seconds=70).code == 0
    return web


def send(mesh, *args):
    return mesh.zmqnet("send", "-t", "20s", *args, seconds=70)


each_language = pytest.mark.parametrize(
    "start",
    [
        in_c,
        pytest.param(in_python, marks=python.unsanitized),
        pytest.param(in_node, marks=python.unsanitized),
    ],
)


@each_language
@pytest.mark.quick
def test_a_message_is_refused(start):
    with Mesh(1, run=0) as mesh:
        web = serve(mesh, start)
        for done in send(mesh, GREET), send(mesh, "--to", "alpha", GREET):
            assert done.code == 8 and "quorum 0/1" in done.out and "--ordered" in done.err, done
        posted = web.post("alpha", "/send", GREET)
        assert posted.code == 422 and "ordered=1" in posted.json["error"]["message"], posted


@each_language
def test_an_append_shows_its_reply(start):
    with Mesh(1, run=0) as mesh:
        web = serve(mesh, start)
        assert send(mesh, "--ordered", GREET).out.splitlines()[1:] == ['"hello"']
        for call, status, code, reply in (GREET, 200, None, '"hello"'), (
            INSULT,
            422,
            403,
            "go away",
        ):
            posted, printed = (
                web.post("alpha", "/send?ordered=1", call),
                send(mesh, "--ordered", "--json", call).json,
            )
            assert posted.code == status and list(posted.json) == list(printed), posted
            for answer in posted.json, printed:
                assert (answer.get("code"), answer["reply"]) == (code, reply)


@python.unsanitized
def test_a_lost_reply_is_reported():
    program = """
import sys, zmqnet
class Verbose:
    def apply(self, entry):
        return bytes(2 << 20)
    def save(self):
        return b""
    def load(self, file):
        pass
with zmqnet.Replica("peers.json", "alpha", state=Verbose(), data_dir="alpha", http=sys.argv[1]):
    sys.stdin.read()
"""
    with Mesh(1, run=0) as mesh:
        web = serve(mesh, lambda mesh, http: python.start(mesh, program, http))
        done = send(mesh, "--ordered", "--json", "x")
        assert (
            done.code == 0 and done.json["reply_lost"] and "its reply was too long" in done.err
        ), done
        assert web.post("alpha", "/send?ordered=1", "x").json["reply_lost"]
