# SPDX-License-Identifier: MIT
"""sdk/python/backend.py. `make platforms` compiles the sdist, and tries the portable wheel."""

import subprocess
import sys
import tomllib
import zipfile
from pathlib import Path

import pytest
from packaging.version import Version

from support import env, python
from support.mesh import Mesh

pytestmark = python.unsanitized


def run(program, cwd, **environment):
    return subprocess.run(
        [sys.executable, "-Bc", program],
        cwd=cwd,
        env=env.clean(environment),
        check=True,
        stdout=subprocess.PIPE,
        text=True,
    ).stdout.strip()


def test_the_versions_agree():
    """PEP 440 writes 0.3.0-dev as 0.3.0.dev0."""
    package, library = run(
        "import zmqnet; print(zmqnet.__version__, zmqnet.library_version)",
        env.ROOT,
        **python.ENVIRONMENT,
    ).split()
    project = tomllib.loads((python.PACKAGE / "pyproject.toml").read_text())["project"]
    assert package == project["version"] == str(Version(library))


@pytest.fixture(name="wheel", scope="module")
def _wheel(tmp_path_factory):
    directory = tmp_path_factory.mktemp("wheel")
    return directory / run(
        f"import backend; print(backend.build_wheel({str(directory)!r}))",
        python.PACKAGE,
        ZMQNET_BUILD_DIR=str(env.BUILD),
    )


def test_a_wheel_carries_our_libraries_and_no_others(wheel, tmp_path):
    """Regression: its copy of libcrypto replaces that of the module ssl, and its tag is false."""
    assert "-py3-none-linux_" in wheel.name
    zipfile.ZipFile(wheel).extractall(tmp_path)
    assert sorted(path.name for path in tmp_path.rglob("*.so*")) == [
        "libzmqnet-http.so.3",
        "libzmqnet.so.3",
    ]
    maps = run(
        "import zmqnet; zmqnet._library.http(); print(open('/proc/self/maps').read())", tmp_path
    )
    assert {line.split(maxsplit=5)[5] for line in maps.splitlines() if "libzmqnet" in line} == {
        f"{tmp_path}/zmqnet/lib/libzmqnet{name}.so.3" for name in ("", "-http")
    }


@pytest.mark.limit(120)
def test_pip_installs_all_modules_and_the_command(wheel, tmp_path):
    """Without pydantic, which only the typed layer needs."""
    venv = tmp_path / "my venv"
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", venv], check=True)
    subprocess.run(
        [
            sys.executable,
            "-m",
            "pip",
            "--python",
            venv / "bin/python",
            "install",
            "--no-index",
            "--no-deps",
            wheel,
        ],
        env=env.clean(),
        check=True,
    )
    (installed,) = venv.glob("lib/*/site-packages")
    assert {path.relative_to(installed) for path in installed.rglob("*.py")} == {
        path.relative_to(python.PACKAGE) for path in python.PACKAGE.glob("zmqnet/**/*.py")
    } | {Path("_zmqnet_command.py")}

    requirements = subprocess.check_output(
        [
            venv / "bin/python",
            "-c",
            "import importlib.metadata, zmqnet; print(*importlib.metadata.requires('zmqnet'), sep='\\n')",
        ],
        env={},
        text=True,
    ).splitlines()
    assert "pydantic>=2.12" in requirements

    # The process is the C program itself, so its pid takes signals.
    with Mesh(1, run=0) as mesh:
        alpha = mesh.spawn("env", "-i", venv / "bin/zmqnet", "serve", "-n", "alpha")
        assert mesh.zmqnet("wait", "-t", "20s").code == 0
        assert Path(f"/proc/{alpha.pid}/exe").readlink() == installed / "zmqnet/bin/zmqnet"


@pytest.mark.limit(120)
def test_the_sdist_has_all_that_meson_needs(tmp_path):
    sdist = run(f"import backend; print(backend.build_sdist({str(tmp_path)!r}))", python.PACKAGE)
    subprocess.run(["tar", "xf", sdist], cwd=tmp_path, check=True)
    (tmp_path / "scratch").mkdir()
    planned = run(
        f"""
import backend, pathlib
build, targets = backend._configure(pathlib.Path({str(tmp_path / 'scratch')!r}))
backend._run("ninja", "-C", build, "-n", *targets)""",
        tmp_path / sdist.removesuffix(".tar.gz"),
    )
    assert planned.count("Linking target") >= 3 and "libzmqnet-http.so" in planned, planned
    assert "libzmqnet-test" not in planned and "src/sim/" not in planned, planned
    assert (tmp_path / sdist.removesuffix(".tar.gz") / "_zmqnet_command.py").exists()
