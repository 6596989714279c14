# SPDX-License-Identifier: MIT
"""Runs fuzz_codec.py. Unlike the other tests of the package, this one also runs in the build with
the sanitizers."""

import json
import pathlib
import random
import subprocess
import sys

import pytest

from support import env, python

ROUNDS = 20_000


@pytest.mark.limit(600)
def test_the_native_codec_agrees_with_python(tmp_path):
    variables = {"PYTHONPATH": python.with_extension(python.EXTENSION, tmp_path)}
    if "address" in env.sanitizers():
        runtime = subprocess.check_output(["cc", "-print-file-name=libasan.so"], text=True).strip()
        # The interpreter frees little at its exit, and its own allocator would hide overflows.
        variables |= {"LD_PRELOAD": runtime, "LSAN_OPTIONS": "detect_leaks=0"}
        variables |= {"PYTHONMALLOC": "malloc"}
    program, seed = pathlib.Path(__file__).with_name("fuzz_codec.py"), random.getrandbits(32)
    print("seed", seed)
    output = subprocess.check_output(
        [sys.executable, "-B", program, str(seed), str(ROUNDS)], env=env.clean(variables)
    )
    seen = json.loads(output)
    # Caches explain a few blocks. A lost reference on a common path leaks one in many rounds.
    assert seen.pop("leaked blocks") < ROUNDS // 100
    assert len(seen) == 5 and min(seen.values()) > ROUNDS // 1000, seen
