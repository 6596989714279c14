# SPDX-License-Identifier: MIT
"""clients/python/backend.py. `make platforms` compiles the sdist, and tries the portable wheel."""

import subprocess
import sys
import zipfile

import pytest

from support import env, python

pytestmark = python.unsanitized


def run(program, cwd, **environment):
    return subprocess.run([sys.executable, "-Bc", program], cwd=cwd, env=env.clean(environment), check=True,
                          stdout=subprocess.PIPE, text=True).stdout.strip()


@pytest.mark.slow
def test_a_wheel_carries_our_libraries_and_no_others(tmp_path):
    """Regression: its copy of libcrypto replaces that of the module ssl, and its tag is false."""
    wheel = run(f"import backend; print(backend.build_wheel({str(tmp_path)!r}))", python.PACKAGE,
                ZMQNET_BUILD_DIR=str(env.BUILD))
    assert "-py3-none-linux_" in wheel
    zipfile.ZipFile(tmp_path / wheel).extractall(tmp_path)
    assert sorted(path.name for path in tmp_path.rglob("*.so*")) == [
        "libzmqnet-http.so.1", "libzmqnet-test.so.1", "libzmqnet.so.1"]
    maps = run("import zmqnet; zmqnet._library.http(); print(open('/proc/self/maps').read())", tmp_path)
    assert {line.split(maxsplit=5)[5] for line in maps.splitlines() if "libzmqnet" in line} == {
        f"{tmp_path}/zmqnet/lib/libzmqnet{name}.so.1" for name in ("", "-http")}


@pytest.mark.slow
@pytest.mark.limit(120)
def test_the_sdist_has_all_that_meson_needs(tmp_path):
    sdist = run(f"import backend; print(backend.build_sdist({str(tmp_path)!r}))", python.PACKAGE)
    subprocess.run(["tar", "xf", sdist], cwd=tmp_path, check=True)
    (tmp_path / "scratch").mkdir()
    planned = run(f"""
import backend, pathlib
build, targets = backend._configure(pathlib.Path({str(tmp_path / 'scratch')!r}))
backend._run("ninja", "-C", build, "-n", *targets)""", tmp_path / sdist.removesuffix(".tar.gz"))
    assert planned.count("Linking target") >= 3 and "libzmqnet-test.so" in planned, planned
