# SPDX-License-Identifier: MIT
"""pyproject.toml and sdk/python/meson.build. `make platforms` also compiles the sdist, and tries the
portable wheel."""

import os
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
    project = tomllib.loads((env.ROOT / "pyproject.toml").read_text())["project"]
    assert package == project["version"] == str(Version(library))


def build_wheel(directory):
    """With the pinned meson-python of the tests, so that no package index is needed. The
    compiler does not optimise, because that would take minutes and change no file name."""
    path = os.pathsep.join([str(Path(sys.executable).parent), os.environ["PATH"]])
    subprocess.run(
        [sys.executable, "-m", "pip", "wheel", "--no-index", "--no-deps", "--no-build-isolation"]
        + [
            f"--config-settings=build-dir={directory / 'build'}",
            "--config-settings=setup-args=-Doptimization=0",
            "--wheel-dir",
            directory,
            env.ROOT,
        ],
        env=env.clean({"PATH": path}),
        check=True,
    )
    (wheel,) = directory.glob("*.whl")
    return wheel


@pytest.mark.limit(1500)
def test_pip_installs_all_modules_and_the_command(tmp_path):
    """Without pydantic, which only the typed layer needs."""
    wheel = build_wheel(tmp_path)
    assert "-abi3-linux_" in wheel.name
    # A copy of libcrypto would replace that of the module ssl, and the tag would be false.
    names = [name for name in zipfile.ZipFile(wheel).namelist() if ".dist-info/" not in name]
    assert sorted(name for name in names if not name.endswith((".py", "/"))) == [
        "zmqnet/_native.abi3.so",
        "zmqnet/_native.pyi",
        "zmqnet/bin/zmqnet",
        "zmqnet/py.typed",
    ]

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
    assert "pydantic>=2.14" in requirements

    # The process is the C program itself, so its pid takes signals.
    with Mesh(1, run=0) as mesh:
        alpha = mesh.spawn("env", "-i", venv / "bin/zmqnet", "serve", "-n", "alpha")
        assert mesh.zmqnet("wait", "-t", "20s").code == 0
        assert Path(f"/proc/{alpha.pid}/exe").readlink() == installed / "zmqnet/bin/zmqnet"
