# SPDX-License-Identifier: MIT
"""A time limit for every test, and turns: a test that measures time runs alone on the machine."""

import contextlib
import fcntl
import itertools
import os
import signal
import tempfile

import pytest

from support import needs
from support.env import DEADLINE_SCALE, STRICT, ZMQNET

LIMIT_SECONDS = 30
LIMIT_PARTS = 4

# These tests compare times, so other work could make them fail.
collect_ignore = [] if STRICT else ["process/mesh/test_speed.py"]


def _lock_path(name):
    return os.path.join(tempfile.gettempdir(), f"zmqnet-test-{name}.{os.getuid()}")


@contextlib.contextmanager
def _turn(alone):
    """Hold the machine, together with other tests or alone. The gate stops new tests while a test
    waits to run alone."""
    with open(_lock_path("machine"), "a") as machine:
        with open(_lock_path("gate"), "a") as gate:
            fcntl.flock(gate, fcntl.LOCK_EX)
            fcntl.flock(machine, fcntl.LOCK_EX if alone else fcntl.LOCK_SH)
        yield


@contextlib.contextmanager
def _limit(seconds):
    """The time has several parts, because a machine that stalls, however long, uses up only one."""
    parts = itertools.count(1)

    def expire(_signal, _frame):
        if next(parts) == LIMIT_PARTS:
            pytest.fail(f"the test took longer than {seconds:g} s")

    before = signal.signal(signal.SIGALRM, expire)
    signal.setitimer(signal.ITIMER_REAL, seconds / LIMIT_PARTS, seconds / LIMIT_PARTS)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)
        signal.signal(signal.SIGALRM, before)


def pytest_runtest_setup(item):
    for marker in item.iter_markers("needs"):
        needs.check(*marker.args)


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_call(item):
    limit = item.get_closest_marker("limit")
    seconds = limit.args[0] if limit else LIMIT_SECONDS
    with _turn(item.get_closest_marker("alone") is not None), _limit(seconds * DEADLINE_SCALE):
        yield


def pytest_collection_modifyitems(items):
    """Tests that run alone come last, so that no other test waits for them."""
    items.sort(key=lambda item: item.get_closest_marker("alone") is not None)


def pytest_sessionstart(session):
    if not os.access(ZMQNET, os.X_OK):
        pytest.exit(f"{ZMQNET} is not there: run `make` first", returncode=2)
