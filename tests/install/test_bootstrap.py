# SPDX-License-Identifier: MIT
"""scripts/bootstrap on a system without apt, and its virtual environment. scripts/check/platforms tries it on fresh Debians."""

import shutil

import pytest

from support import env
from support.proc import Proc, run

TOOLS = "bash dirname sed sort grep cc make meson ninja pkg-config".split()


def bootstrap(path, without=()):
    for tool in set(TOOLS) - {"pkg-config", *without}:
        (path / tool).symlink_to(shutil.which(tool))
    refusals = "".join(f'case "$*" in *{name}*) exit 1;; esac\n' for name in without)
    (path / "pkg-config").write_text(
        f'#!/bin/sh\n{refusals}exec {shutil.which("pkg-config")} "$@"\n'
    )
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
    done = bootstrap(tmp_path, without=["liburing", "libmicrohttpd", "sqlite3"])
    assert done.code == 0, done
    assert all(name in done.err for name in ("liburing", "libmicrohttpd", "sqlite3")), done


@pytest.mark.limit(180)
def test_the_virtual_environment_follows_the_lists(tmp_path):
    for directory in "scripts", "packaging":
        (tmp_path / directory).mkdir()
    command = [shutil.copy(env.ROOT / "scripts/venv", tmp_path / "scripts"), "test"]
    requirements = tmp_path / "packaging/requirements-test.txt"
    offline = {"PIP_NO_INDEX": "1"}

    requirements.write_text("pip\n")
    with Proc(command, extra_env=offline) as first, Proc(command, extra_env=offline) as second:
        assert [first.wait(120), second.wait(120)] == [0, 0]
        first.err.finish()
        second.err.finish()
        assert (first.err.text() + second.err.text()).count("installing") == 1
    again = run(*command, extra_env=offline)
    assert (again.code, again.out, again.err) == (0, "", ""), again

    requirements.write_text("absent==1\n")
    for _ in range(2):  # a failure does not count as installed
        done = run(*command, extra_env=offline, seconds=60)
        assert (
            done.code == 1 and "could not install packaging/requirements-test.txt" in done.err
        ), done
