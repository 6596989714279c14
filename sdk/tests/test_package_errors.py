# SPDX-License-Identifier: MIT
"""A failed call names its values, and its advice uses the terms of the caller's package."""

import pytest

import test_python
from test_legacy import start_legacy

from support import nodejs, python
from support.mesh import Mesh

pytestmark = python.unsanitized


def check(program, **options):
    expected = [
        "the entry is 1,500,000 bytes, but the limit is 1 MiB",
        "limit is 1,000 bytes. Send less data, or raise `{message_max}`",
        'no replica "zulu". Its replicas are alpha, bravo, charlie',
        'no replica "zulu". Its replicas are alpha, bravo, charlie',
        "`quorum` is 9,",
        "channel 200 is reserved for replicas",
        "Retrying will not help. Set `via` to a replica that runs zmqnet",
        "`{message_max}`",
    ]
    lines = program.out.text().splitlines()
    assert len(lines) >= len(expected), lines
    for line, text in zip(lines, expected):
        assert text.format(**options) in line


@pytest.mark.quick
def test_python_errors_name_values_and_python_options():
    with Mesh(run=0) as mesh:
        mesh.start("alpha")
        start_legacy(mesh)
        check(
            test_python.passes(
                mesh,
                """
print(raised(client.append, bytes(1500000)))
print(raised(zmqnet.Client("peers.json", message_max=1000).send, bytes(2000)))
print(raised(client.ask, "zulu", "x"))
print(raised(client.status, "zulu"))
print(raised(client.send, "x", 9))
print(raised(client.send, "x", channel=200))
legacy = zmqnet.Client("peers.json", via="charlie", timeout=1)
while "legacy" not in (error := raised(legacy.send, "x")).receipt.why:
    pass
print(error)
print(raised(zmqnet.Client, "peers.json", message_max=1 << 29))
""",
            ),
            message_max="message_max",
        )


def test_node_errors_name_values_and_node_options():
    with Mesh(run=0) as mesh:
        mesh.start("alpha")
        start_legacy(mesh)
        check(
            nodejs.run(
                mesh,
                "print_errors.mjs",
            ),
            message_max="messageMax",
        )
