# SPDX-License-Identifier: MIT
"""wait_until(), the only way in which a test waits."""

import time

from support.env import DEADLINE_SCALE

POLL_SECONDS = 0.004
LONGEST_PAUSE_SECONDS = 0.1
STALL_SECONDS = (
    2  # one poll counts at most this long, so a machine that stalls uses up no time limit
)


def wait_until(condition, seconds, what, longest_pause=LONGEST_PAUSE_SECONDS):
    """Return the first true value of condition(); fail if there is none within `seconds`.

    `what` names the thing that was waited for. The limit is scaled for slow builds and busy machines.

    A condition that starts a process would keep a processor busy. So the pause after a poll grows
    to ten times the duration of the poll, but only to a fifth of the time that has passed.
    """
    begin = now = time.monotonic()
    left = seconds * DEADLINE_SCALE
    while not (value := condition()):
        assert left > 0, f"not within {seconds * DEADLINE_SCALE:g} s: {what}"
        polled = time.monotonic()
        pause = min(10 * (polled - now), (polled - begin) / 5, longest_pause)
        time.sleep(max(pause, POLL_SECONDS))
        before, now = now, time.monotonic()
        left -= min(now - before, STALL_SECONDS)
    return value


def repeat_until(step, seconds, what):
    """As wait_until(), for a step that itself causes the progress, and so must not be slowed."""
    return wait_until(step, seconds, what, longest_pause=POLL_SECONDS)


def holds_for(condition, seconds, what):
    """Fail as soon as condition() is false; return after `seconds`, which are not scaled."""
    limit = time.monotonic() + seconds
    while time.monotonic() < limit:
        assert condition(), f"did not stay so for {seconds:g} s: {what}"
        time.sleep(POLL_SECONDS)
