# SPDX-License-Identifier: MIT
"""A program does not depend on the sizes of the structs that the library creates."""

import subprocess

import pytest

from support import build, env, ports
from support.mesh import peers_text

INCLUDE = env.ROOT / "include"
pytestmark = pytest.mark.skipif(
    env.option("b_coverage") or env.sanitizers() != "", reason="this build is not for installing"
)


def test_http_library_refuses_another_release(tmp_path):
    """Unlike a program, it indexes the arrays of a status."""
    subprocess.run(
        [
            "cc",
            "-I",
            INCLUDE,
            env.ROOT / "examples/http/votes.c",
            "-L",
            env.BUILD / "src",
            "-lzmqnet-http",
            "-lzmqnet",
            "-o",
            tmp_path / "votes",
        ],
        check=True,
    )
    port, http_port = ports.take(2)
    (tmp_path / "peers.json").write_text(peers_text({"alpha": port}))
    done = subprocess.run(
        [tmp_path / "votes", "peers.json", "alpha", f"127.0.0.1:{http_port}"],
        cwd=tmp_path,
        input="",
        capture_output=True,
        text=True,
        check=False,
        env={"LD_LIBRARY_PATH": env.BUILD / "src", "LD_PRELOAD": build.preload("other_release.c")},
    )
    assert done.returncode == 1 and "libzmqnet is version 99.0.0" in done.stderr, done


@pytest.mark.parametrize(
    "array",
    [
        "receipt->deliveries",
        "status->peers",
        "status->counters",
        "status->heard",
        "status->logs",
        "status->steps",
        "log->members",
    ],
)
def test_array_cannot_be_indexed(array):
    def compiles(expression):
        source = (
            "#include <zmqnet.h>\nsize_t f(zmqnet_receipt *receipt, zmqnet_status *status, "
            f"struct zmqnet_raft_status *log) {{ return sizeof {expression}; }}"
        )
        return (
            subprocess.run(
                ["cc", "-fsyntax-only", "-I", INCLUDE, "-xc", "-"],
                input=source,
                text=True,
                stderr=subprocess.DEVNULL,
                check=False,
            ).returncode
            == 0
        )

    assert compiles(f"{array}_n") and not compiles(f"{array}[1]")
