# SPDX-License-Identifier: MIT
"""A replica of the queue: `python -m zmqnet serve server:Jobs`."""

from datetime import datetime, timezone

import zmqnet
from jobs import Jobs

POLL_SECONDS = 0.2

jobs = zmqnet.open(Jobs)


def watch_the_clock(leadership: zmqnet.Leadership) -> None:
    """It asks first, because every command is written to disk, even if it changes nothing."""
    while not leadership.wait(POLL_SECONDS):
        if jobs.call(Jobs.is_overdue, datetime.now(timezone.utc)):
            jobs.call(Jobs.handle_overdue)


jobs.while_leading(watch_the_clock)
