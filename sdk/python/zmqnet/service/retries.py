# SPDX-License-Identifier: MIT
"""When a call of a service is tried again."""

import contextlib
import queue

from .. import _native as lib
from .._threads import Mailbox
from ..results import Error, Unknown
from ..watch import is_outage

PAUSE_SECONDS = 0.05  # between two tries


def pause(seconds: float) -> None:
    with contextlib.suppress(queue.Empty):
        Mailbox().get(seconds)  # lets other greenlets run


def is_transient(error: Error, is_command: bool) -> bool:
    """Whether another try is safe, and may succeed."""
    if (
        isinstance(error, Unknown)
        and is_command
        and not getattr(error.receipt, "retry_token", None)
    ):
        return False
    return is_outage(error) or error.status in (lib.EAPPLY, lib.ECLOSED)
