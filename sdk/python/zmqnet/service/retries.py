# SPDX-License-Identifier: MIT
"""When a call of a service is tried again."""

import contextlib
import queue

from .. import _native as lib
from .._threads import Mailbox
from ..results import Error, Unknown
from ..watch import FINAL_CAUSES, OUTAGES

PAUSE_SECONDS = 0.05  # between two tries
TRANSIENT = (*OUTAGES, lib.EAPPLY, lib.ECLOSED)


def pause(seconds: float) -> None:
    with contextlib.suppress(queue.Empty):
        Mailbox().get(seconds)  # lets other greenlets run


def is_transient(error: Error, is_command: bool) -> bool:
    """Whether another try is safe, and may succeed."""
    if error.receipt and error.receipt.why in FINAL_CAUSES:
        return False
    if isinstance(error, Unknown) and is_command:
        return bool(getattr(error.receipt, "retry_token", None))
    return error.status in TRANSIENT
