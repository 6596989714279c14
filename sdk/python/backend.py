# SPDX-License-Identifier: MIT
"""The build backend of the package (PEP 517). It compiles the C libraries and the command with
Meson, from the checkout around this file or from the copy in an sdist, and puts them into the
wheel. With ZMQNET_BUILD_DIR it takes those of a build directory that exists.

Such a wheel uses jansson, libsodium and OpenSSL of the machine, as its tag says. `make platforms
ONLY=python` has auditwheel make a portable one of it."""

import base64
import calendar
import configparser
import hashlib
import io
import json
import os
import pathlib
import re
import shutil
import subprocess
import sysconfig
import tarfile
import tempfile
import zipfile

HERE = pathlib.Path(__file__).resolve().parent
SOURCES = HERE / "native" if (HERE / "native").is_dir() else HERE.parents[1]
# What Meson reads of a subproject.
SOURCE_PATHS = (
    "LICENSE",
    "meson.build",
    "meson_options.txt",
    "include",
    "src",
    "packaging/pch",
    "scripts/generate/embed",
)
LIBRARIES = ("zmqnet", "zmqnet-http")
MODULES = ("zmqnet", "_zmqnet_command.py")
COMMAND = "zmqnet/bin/zmqnet"  # in the wheel
DATE = (2020, 1, 1, 0, 0, 0)  # of all files in the archives
NEEDS = (
    "zmqnet cannot be compiled. It needs a C compiler, pkg-config, and the headers of jansson, "
    "libsodium, OpenSSL and xxHash; for `http`, those of libmicrohttpd. In a checkout, "
    "`scripts/bootstrap build` installs them."
)


def _table(name="project"):
    """A table of pyproject.toml. Python 3.9 has no parser for TOML, so that file keeps to what is
    also an INI file whose values are JSON."""
    tables = configparser.ConfigParser(interpolation=None)
    tables.read(HERE / "pyproject.toml", encoding="utf-8")
    return {key: json.loads(value) for key, value in tables[name].items()}


def _metadata(project):
    lines = [
        "Metadata-Version: 2.1",
        f"Name: {project['name']}",
        f"Version: {project['version']}",
        f"Summary: {project['description']}",
        "License: MIT",
        f"Requires-Python: {project['requires-python']}",
        "Description-Content-Type: text/markdown",
    ]
    lines += [f"Requires-Dist: {requirement}" for requirement in project["dependencies"]]
    return "\n".join(lines).encode() + b"\n\n" + (HERE / "README.md").read_bytes()


def _entry_points():
    lines = [f"{name} = {function}\n" for name, function in _table("project.scripts").items()]
    return "".join(["[console_scripts]\n", *lines]).encode()


def _files(root, *paths):
    """{name below root: path} of these files and directories."""
    found = (file for path in paths for file in (root / path, *sorted((root / path).rglob("*"))))
    return {
        str(file.relative_to(root)): file
        for file in found
        if file.is_file() and "__pycache__" not in file.parts
    }


# ---- the libraries and the command ----


def _run(tool, *arguments):
    environment = dict(os.environ)
    if "pip-build-env" not in (shutil.which(tool) or ""):
        environment.pop("PYTHONPATH", None)  # by which pip hides the modules of the system's Meson
    try:
        subprocess.run([tool, *arguments], env=environment, check=True)
    except (OSError, subprocess.CalledProcessError) as error:
        raise SystemExit(f"{error}\n{NEEDS}") from None


def _configure(scratch):
    """As a subproject, zmqnet needs neither its tests nor its manual. Returns the build directory,
    and the targets in it."""
    (scratch / "meson.build").write_text("project('wheel', 'c')\nsubproject('zmqnet')\n")
    (scratch / "subprojects").mkdir()
    (scratch / "subprojects/zmqnet").symlink_to(SOURCES)
    build = scratch / "build"
    # -O3 takes much longer to compile, and saves about 1% of the instructions of an append.
    _run("meson", "setup", "-Doptimization=2", "-Ddebug=false", build, scratch)
    # Meson has made the link to each library that it can build. These lead nowhere yet.
    links = (build / f"subprojects/zmqnet/src/lib{name}.so.3" for name in LIBRARIES)
    libraries = [link.resolve().relative_to(build.resolve()) for link in links if link.is_symlink()]
    return build, [*libraries, "subprojects/zmqnet/zmqnet"]


def _read_binaries(build):
    found = {}
    for name in LIBRARIES:
        file = f"lib{name}.so.3"
        if (build / "src" / file).exists():
            found[f"zmqnet/lib/{file}"] = (build / "src" / file).read_bytes()
    if "zmqnet/lib/libzmqnet.so.3" not in found or not (build / "zmqnet").exists():
        raise SystemExit(f"{build} lacks libzmqnet.so.3 or the command: run `ninja -C {build}`")
    found[COMMAND] = (build / "zmqnet").read_bytes()
    return found


def _binaries():
    if "ZMQNET_BUILD_DIR" in os.environ:
        return _read_binaries(pathlib.Path(os.environ["ZMQNET_BUILD_DIR"]))
    with tempfile.TemporaryDirectory() as scratch:
        build, targets = _configure(pathlib.Path(scratch))
        _run("ninja", "-C", build, *targets)
        return _read_binaries(build / "subprojects/zmqnet")


# ---- the hooks of PEP 517 ----


def get_requires_for_build_wheel(config_settings=None):
    """No package index is needed on a machine that has both."""
    return [tool for tool in ("meson", "ninja") if not shutil.which(tool)]


def _record_line(name, data):
    digest = base64.urlsafe_b64encode(hashlib.sha256(data).digest()).rstrip(b"=").decode()
    return f"{name},sha256={digest},{len(data)}\n"


def build_wheel(wheel_directory, config_settings=None, metadata_directory=None):
    project = _table()
    release = f"{project['name']}-{project['version']}"
    tag = "py3-none-" + re.sub(r"\W", "_", sysconfig.get_platform())
    info = f"{release}.dist-info"
    header = f"Wheel-Version: 1.0\nGenerator: zmqnet\nRoot-Is-Purelib: false\nTag: {tag}\n"

    files = {name: path.read_bytes() for name, path in _files(HERE, *MODULES).items()}
    files |= _binaries()
    files[f"{info}/licenses/LICENSE"] = (SOURCES / "LICENSE").read_bytes()
    files[f"{info}/METADATA"] = _metadata(project)
    files[f"{info}/WHEEL"] = header.encode()
    files[f"{info}/entry_points.txt"] = _entry_points()
    record = "".join(_record_line(name, data) for name, data in files.items())
    files[f"{info}/RECORD"] = f"{record}{info}/RECORD,,\n".encode()

    wheel = f"{release}-{tag}.whl"
    with zipfile.ZipFile(pathlib.Path(wheel_directory) / wheel, "w") as out:
        for name, data in files.items():
            member = zipfile.ZipInfo(name, DATE)
            member.external_attr = (0o100755 if name == COMMAND else 0o100644) << 16
            out.writestr(member, data, zipfile.ZIP_DEFLATED)
    return wheel


def build_sdist(sdist_directory, config_settings=None):
    project = _table()
    release = f"{project['name']}-{project['version']}"
    paths = _files(HERE, "README.md", "backend.py", "pyproject.toml", *MODULES)
    paths |= {f"native/{name}": path for name, path in _files(SOURCES, *SOURCE_PATHS).items()}
    paths["LICENSE"] = SOURCES / "LICENSE"

    def add(name, data, mode):
        member = tarfile.TarInfo(f"{release}/{name}")
        member.size, member.mode, member.mtime = len(data), mode, calendar.timegm(DATE)
        out.addfile(member, io.BytesIO(data))

    sdist = f"{release}.tar.gz"
    with tarfile.open(pathlib.Path(sdist_directory) / sdist, "w:gz") as out:
        add("PKG-INFO", _metadata(project), 0o644)
        for name, path in paths.items():
            add(name, path.read_bytes(), 0o755 if path.stat().st_mode & 0o100 else 0o644)
    return sdist
