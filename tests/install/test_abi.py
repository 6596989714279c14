# SPDX-License-Identifier: MIT
"""A program that is built today runs with a library whose structs have grown."""

import concurrent.futures
import os
import subprocess

import pytest

from support import abi, build, env, ports
from support.mesh import peers_text

INCLUDE = env.ROOT / "include"
pytestmark = pytest.mark.skipif(
    env.option("b_coverage") or env.sanitizers() != "", reason="this build is not for installing"
)


def build_grown_library(directory):
    for header in INCLUDE.glob("*.h"):
        (directory / header.name).write_text(abi.grown(header.read_text()))
    src = env.ROOT / "src"
    sources = [
        path
        for path in sorted(src.rglob("*.c"))
        if path.relative_to(src).parts[0] not in ("tools", "sim") and path.name != "uring.c"
    ]

    def compile_one(source):
        output = directory / ("_".join(source.relative_to(src).parts) + ".o")
        subprocess.run(
            [
                "cc",
                "-std=gnu23",
                "-D_GNU_SOURCE",
                "-DZMQNET_INTERNAL",
                "-O0",
                "-w",
                "-fPIC",
                "-fvisibility=hidden",
                "-I",
                directory,
                "-I",
                src,
                "-c",
                source,
                "-o",
                output,
            ],
            check=True,
        )
        return output

    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        objects = list(pool.map(compile_one, sources))
    subprocess.run(
        [
            "cc",
            "-shared",
            "-pthread",
            f"-Wl,-soname,libzmqnet.so.3,--version-script={src / 'zmqnet.map'}",
            *objects,
            "-lcrypto",
            "-ljansson",
            "-lsodium",
            "-o",
            directory / "libzmqnet.so.3",
        ],
        check=True,
    )


@pytest.mark.parametrize(
    "grown",
    [False, pytest.param(True, marks=[pytest.mark.limit(300)])],
    ids=["present", "grown"],
)
def test_an_old_program_runs_with_a_grown_library(tmp_path, grown):
    subprocess.run(
        [
            "cc",
            "-std=gnu23",
            *env.warnings(),
            "-I",
            INCLUDE,
            env.ROOT / "tests/install/old_program.c",
            "-L",
            env.BUILD / "src",
            "-lzmqnet",
            "-o",
            tmp_path / "program",
        ],
        check=True,
    )
    if grown:
        build_grown_library(tmp_path)
    (tmp_path / "peers.json").write_text(peers_text(dict(zip(("alpha", "bravo"), ports.take(2)))))
    done = subprocess.run(
        [tmp_path / "program"],
        cwd=tmp_path,
        capture_output=True,
        text=True,
        check=False,
        env={**os.environ, "LD_LIBRARY_PATH": str(tmp_path if grown else env.BUILD / "src")},
    )
    assert (done.returncode, done.stdout) == (
        0,
        f"a delivery has grown by {24 * grown} bytes\n",
    ), done.stderr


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


def test_only_small_values_never_grow():
    names = {
        struct["name"]
        for header in ("zmqnet.h", "zmqnet_raft.h", "zmqnet_service.h")
        for struct in abi.STRUCT.finditer((INCLUDE / header).read_text())
    }
    assert names - abi.growable() == {
        f"zmqnet_{name}"
        for name in (
            "backup_schedule",
            "connection",
            "core_options",
            "diag",
            "function",
            "function_status",
            "id",
            "item",
            "migration",
            "operator",
            "position",
            "raft_shards",
            "retry_token",
            "stored_work",
            "timer",
            "timing",
            "work_selection",
        )
    }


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
