# SPDX-License-Identifier: MIT
"""Programs that use the package of sdk/python, with the extension module of this build."""

import importlib
import re
import sys

import pytest

from support import env

PACKAGE = env.ROOT / "sdk/python"
EXTENSION = env.BUILD / "sdk/python/_native.abi3.so"  # `make` links it into the package
ENVIRONMENT = {
    "PYTHONPATH": str(PACKAGE),
    "PYTHONUNBUFFERED": "1",
    "PYTHONDONTWRITEBYTECODE": "1",
    "LD_LIBRARY_PATH": f"{env.BUILD / 'src'}:{env.BUILD / 'src/sim'}",
}

unsanitized = pytest.mark.skipif(
    env.sanitizers() != "", reason="interpreters cannot load a sanitized library"
)


def start(mesh, program, *args, **environment):
    """Beside the peers file."""
    return mesh.spawn(sys.executable, "-c", program, *args, extra_env=ENVIRONMENT | environment)


def with_extension(extension, directory):
    """Returns a PYTHONPATH for the package with the extension module of another build."""
    package = directory / "zmqnet"
    package.mkdir(parents=True)
    for path in (PACKAGE / "zmqnet").iterdir():
        if path.name != extension.name:
            (package / path.name).symlink_to(path)
    (package / extension.name).symlink_to(extension)
    return str(directory)


def readme(title):
    """The program below a heading."""
    text = (PACKAGE / "README.md").read_text()
    return re.search(f"^#+ {title}\n.*?```python\n(.*?)```", text, re.S | re.M)[1]


def import_package():
    """Into the process of the tests, for the parts that need no replica. Skips the module if that cannot be."""
    if env.sanitizers():
        pytest.skip(unsanitized.kwargs["reason"], allow_module_level=True)
    sys.path.insert(0, str(PACKAGE))
    return importlib.import_module("zmqnet")
