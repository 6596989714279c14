# SPDX-License-Identifier: MIT
"""Clients whose ZeroMQ is not built on libzmq. scripts/check/platforms builds a relay, and names it in ZN_RELAY:

    relay req|dealer ENDPOINT FILE...

A relay sends each file as one message, and writes the next message that it receives to FILE.answer. So it needs no protobuf.
"""

import os
import shlex

import pytest

from support import wire
from support.mesh import Mesh
from support.proc import run

# A replica needs several reads for a large message, and then reports its progress to clients that understand that.
SIZES = (10, 300_000, 10, 4000, 40_000, 5_000_000, 10)


@pytest.mark.limit(120)
@pytest.mark.parametrize("sort", ["req", "dealer"])
def test_each_request_gets_its_own_receipt(sort, tmp_path):
    """Regression: a client with ZMTP 3.0 took a PING for the receipt, and then got each receipt one request late."""
    kinds, origin = wire.proto(), wire.new_origin()
    paths = {seq: tmp_path / str(seq) for seq in range(1, len(SIZES) + 1)}
    for (seq, path), size in zip(paths.items(), SIZES):
        request = wire.body(
            type=kinds.SINGLE,
            kind=kinds.SUBMIT,
            message=b"x" * size,
            origin=origin,
            seq=seq,
            budget_ms=30_000,
        )
        path.write_bytes(request.SerializeToString())

    with Mesh() as mesh:
        done = run(
            *shlex.split(os.environ["ZN_RELAY"]),
            sort,
            mesh.endpoint("bravo"),
            *paths.values(),
            seconds=90,
        )
    assert done.code == 0, done
    for seq, path in paths.items():
        receipt = wire.decode(path.with_suffix(".answer").read_bytes())
        assert (receipt.origin, receipt.seq) == (origin, seq)
        assert wire.is_complete(receipt, mesh.names), receipt
