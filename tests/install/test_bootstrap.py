# SPDX-License-Identifier: MIT
"""scripts/bootstrap on a system without apt. scripts/platforms tries it on fresh Debians."""

import shutil

from support import env
from support.proc import run

TOOLS = "bash dirname sed sort grep cc make meson ninja pkg-config".split()


def bootstrap(path, without=()):
    for tool in set(TOOLS) - {"pkg-config", *without}:
        (path / tool).symlink_to(shutil.which(tool))
    refusals = "".join(f'case "$*" in *{name}*) exit 1;; esac\n' for name in without)
    (path / "pkg-config").write_text(f'#!/bin/sh\n{refusals}exec {shutil.which("pkg-config")} "$@"\n')
    (path / "pkg-config").chmod(0o755)
    return run(env.ROOT / "scripts/bootstrap", "build", extra_env={"PATH": str(path)})


def test_goes_on_if_nothing_is_missing(tmp_path):
    done = bootstrap(tmp_path)
    assert done.code == 0, done


def test_names_only_what_is_missing(tmp_path):
    done = bootstrap(tmp_path, without=["ninja", "libsodium"])
    assert done.code == 1, done
    assert "ninja" in done.err and "libsodium" in done.err, done
    assert "meson" not in done.err and "jansson" not in done.err, done


def test_goes_on_without_optional_libraries(tmp_path):
    done = bootstrap(tmp_path, without=["liburing", "libmicrohttpd"])
    assert done.code == 0, done
    assert "liburing" in done.err and "libmicrohttpd" in done.err, done
