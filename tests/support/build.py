# SPDX-License-Identifier: MIT
"""C programs of the tests, compiled against the library of a build directory."""

import functools
import pathlib
import subprocess
import tempfile

from support import env

_scratch = tempfile.TemporaryDirectory(prefix="zmqnet-test-bin-")


@functools.cache
def program(source, root=env.ROOT, build=env.BUILD, libraries=()):
    """Compile tests/support/SOURCE once per session; returns the path of the program. root, build: the
    directories of the library."""
    source = pathlib.Path(__file__).parent / source
    out = pathlib.Path(tempfile.mkdtemp(dir=_scratch.name)) / source.stem
    flags = [f"-fsanitize={env.sanitizers()}"] if env.sanitizers() else []
    subprocess.run(
        [
            "cc",
            "-std=gnu23",
            *env.warnings(),
            "-g",
            *flags,
            f"-I{root / 'include'}",
            source,
            "-o",
            out,
            f"-L{build}",
            f"-L{build / 'src'}",
            f"-Wl,-rpath,{build}:{build / 'src'}",
            *libraries,
            "-lzmqnet",
        ],
        check=True,
    )
    return out


@functools.cache
def preload(source):
    """Compile tests/support/SOURCE for LD_PRELOAD; returns the path of the library."""
    out = pathlib.Path(_scratch.name, source).with_suffix(".so")
    subprocess.run(
        [
            "cc",
            "-std=gnu23",
            *env.warnings(),
            "-shared",
            "-fPIC",
            pathlib.Path(__file__).parent / source,
            "-o",
            out,
            "-ldl",
        ],
        check=True,
    )
    return out
