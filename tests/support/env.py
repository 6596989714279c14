# SPDX-License-Identifier: MIT
"""Where things are, and how slow this build is."""

import functools
import json
import os
import pathlib

ROOT = pathlib.Path(__file__).resolve().parents[2]
BUILD = ROOT / os.environ.get("ZN_BUILD", os.environ.get("BUILD", "build"))
ZMQNET = ROOT / os.environ.get("ZN_COMMAND", BUILD / "zmqnet")

# Multiplies every time limit; sanitizer builds and slow machines set a value above 1.
SCALE = float(os.environ.get("ZN_TEST_SCALE", "1"))

# `scripts/check/faults --strict`: nothing else runs on this machine, so times can be compared.
STRICT = "ZN_FAULTS_STRICT" in os.environ

# Deadlines only catch hangs, so they are several times as long if other programs may use the
# machine.
DEADLINE_SCALE = SCALE if STRICT else max(SCALE, 4)


@functools.cache
def option(name):
    """The value of one of Meson's options in the build directory."""
    options = (BUILD / "meson-info/intro-buildoptions.json").read_text()
    return {o["name"]: o["value"] for o in json.loads(options)}[name]


def warnings():
    """For programs that tests compile. Only `make check` fails for a compiler's new opinions."""
    return ["-Wall", "-Wextra", *(["-Werror"] if option("werror") else [])]


def sanitizers():
    """The sanitizers of the build directory, in the form of -fsanitize=; "" for none."""
    value = option("b_sanitize")
    value = ",".join(value) if isinstance(value, list) else value
    return "" if value == "none" else value


def clean(extra=None):
    """An environment without the variables of the tests, for the command."""
    env = {
        k: v
        for k, v in os.environ.items()
        if not k.startswith("ZMQNET_") and k not in ("PEERS_PATH", "NO_COLOR", "NOTIFY_SOCKET")
    }
    env.update(LC_ALL="C.UTF-8", TERM="dumb")
    env.update(extra or {})
    return env
