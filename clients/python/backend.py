# SPDX-License-Identifier: MIT
"""Builds the wheel, with the library and the shared libraries that it needs (PEP 517). Needs no
other package:

    pip install --no-index .

The library is that of $ZMQNET_LIBRARY, or the one that `make release` has built."""

import base64
import hashlib
import os
import pathlib
import platform
import re
import shutil
import subprocess
import zipfile

HERE = pathlib.Path(__file__).resolve().parent
LIBRARY = HERE.parents[1] / "build-release/src/libzmqnet.so.1"
# Every Linux has these.
GLIBC = re.compile(r"(ld-linux|libc\.|libm\.|libdl\.|libpthread\.|librt\.|linux-vdso)")


def _project():
    """The lines `name = "value"` of pyproject.toml, for which older versions of Python have no
    parser."""
    text = (HERE / "pyproject.toml").read_text(encoding="utf-8")
    return dict(re.findall(r'^([\w-]+) = "(.*)"$', text, re.M))


def _libraries(path):
    """{name: path}, each behind those that it needs, so that a program can load one after the
    other."""
    found = {}
    ordered = {}
    linked = subprocess.check_output(["ldd", path], text=True)
    for name, where in re.findall(r"(\S+) => (/\S+)", linked):
        if not GLIBC.match(name):
            found[name] = where

    def add(name, where):
        dynamic_section = subprocess.check_output(["readelf", "-d", where], text=True)
        for needed in re.findall(r"NEEDED.*\[(.*)\]", dynamic_section):
            if needed in found and needed not in ordered:
                add(needed, found[needed])
        ordered[name] = where

    add("libzmqnet.so.1", path)
    return ordered


def _licences(libraries):
    """{file name: text}: ours, and those of the Debian packages that the other libraries come
    from."""
    found = {"zmqnet": (HERE.parents[1] / "LICENSE").read_bytes()}
    if not shutil.which("dpkg"):
        return found
    for name, path in libraries.items():
        owner = subprocess.run(
            ["dpkg", "-S", f"*/{pathlib.Path(path).resolve().name}"], capture_output=True, text=True
        ).stdout
        text = pathlib.Path("/usr/share/doc", owner.partition(":")[0], "copyright")
        if owner and text.exists():
            found[name] = text.read_bytes()
    return found


def _metadata(project):
    return (
        f"Metadata-Version: 2.1\nName: {project['name']}\nVersion: {project['version']}\n"
        f"Summary: {project['description']}\nLicense: MIT\n"
        f"Requires-Python: {project['requires-python']}\n"
        "Description-Content-Type: text/markdown\n\n"
        + (HERE / "README.md").read_text(encoding="utf-8")
    )


def _record_line(name, data):
    digest = base64.urlsafe_b64encode(hashlib.sha256(data).digest()).rstrip(b"=").decode()
    return f"{name},sha256={digest},{len(data)}\n"


def build_wheel(wheel_directory, config_settings=None, metadata_directory=None):
    project = _project()
    library = pathlib.Path(os.environ.get("ZMQNET_LIBRARY", LIBRARY))
    if not library.exists():
        raise SystemExit(
            f"{library} is not there: run `make release`, or name the library in ZMQNET_LIBRARY"
        )
    libraries = _libraries(library)
    files = {
        f"zmqnet/{path.name}": path.read_bytes()
        for path in (HERE / "zmqnet").iterdir()
        if path.is_file()
    }
    files |= {
        f"zmqnet/lib/{name}": pathlib.Path(path).read_bytes() for name, path in libraries.items()
    }
    files["zmqnet/lib/order"] = "\n".join(libraries).encode()
    tag = f"py3-none-manylinux_{platform.libc_ver()[1].replace('.', '_')}_{platform.machine()}"
    info = f"{project['name']}-{project['version']}.dist-info"
    files |= {f"{info}/licenses/{name}": text for name, text in _licences(libraries).items()}
    files[f"{info}/METADATA"] = _metadata(project).encode()
    header = f"Wheel-Version: 1.0\nGenerator: zmqnet\nRoot-Is-Purelib: false\nTag: {tag}\n"
    files[f"{info}/WHEEL"] = header.encode()
    record = "".join(_record_line(name, data) for name, data in files.items())
    files[f"{info}/RECORD"] = f"{record}{info}/RECORD,,\n".encode()
    wheel = f"{project['name']}-{project['version']}-{tag}.whl"
    with zipfile.ZipFile(pathlib.Path(wheel_directory) / wheel, "w", zipfile.ZIP_DEFLATED) as out:
        for name, data in files.items():
            out.writestr(name, data)
    return wheel


def build_sdist(sdist_directory, config_settings=None):
    raise NotImplementedError("the sources are those of zmqnet: build a wheel")
