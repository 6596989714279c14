# SPDX-License-Identifier: MIT
"""wait_until(), the only way in which a test waits."""

import time

from support.env import DEADLINE_SCALE

POLL_SECONDS = 0.004
STALL_SECONDS = (
    2  # one poll counts at most this long, so a machine that stalls uses up no time limit
)


def wait_until(condition, seconds, what):
    """Return the first true value of condition(); fail if there is none within `seconds`.

    `what` names the thing that was waited for. The limit is scaled for slow builds and busy machines.
    """
    left, now = seconds * DEADLINE_SCALE, time.monotonic()
    while not (value := condition()):
        assert left > 0, f"not within {seconds * DEADLINE_SCALE:g} s: {what}"
        time.sleep(POLL_SECONDS)
        before, now = now, time.monotonic()
        left -= min(now - before, STALL_SECONDS)
    return value


def holds_for(condition, seconds, what):
    """Fail as soon as condition() is false; return after `seconds`, which are not scaled."""
    limit = time.monotonic() + seconds
    while time.monotonic() < limit:
        assert condition(), f"did not stay so for {seconds:g} s: {what}"
        time.sleep(POLL_SECONDS)
