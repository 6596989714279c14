# SPDX-License-Identifier: MIT
"""The flags with which `make install` compiles."""

import json
import os
import subprocess

import pytest

from support.env import ROOT


@pytest.mark.limit(120)
def test_the_release_build_keeps_the_flags_of_the_user(tmp_path):
    release = tmp_path / "release"
    subprocess.run(
        ["make", "-C", ROOT, f"RELEASE={release}", release / "build.ninja"],
        env={**os.environ, "MAKEFLAGS": "", "CFLAGS": "-DUSER_C", "CPPFLAGS": "-DUSER_CPP"},
        check=True,
    )
    entries = json.loads((release / "compile_commands.json").read_text())
    assert entries
    for entry in entries:
        assert {"-g1", "-DUSER_C", "-DUSER_CPP"} <= set(entry["command"].split()), entry["file"]
