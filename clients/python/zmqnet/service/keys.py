# SPDX-License-Identifier: MIT
"""Idempotency keys, as in the IETF's draft of the Idempotency-Key header.

They are replicated state, so these limits are part of the protocol: two replicas with different
ones would diverge."""

from __future__ import annotations

import collections
import typing

KEY_MAX = 255  # characters
KEYS_MAX = 100_000
AGE_MAX_US = 24 * 3600 * 1_000_000
REPLY_BYTES_MAX = 64 << 20  # of all together

# The time in microseconds, the hash of the call, the code and the reply. The garbage collector
# soon ignores a plain tuple.
Outcome = tuple[int, str, int, bytes]


class Keys:
    """The oldest first."""

    def __init__(self) -> None:
        self.outcomes: typing.OrderedDict[str, Outcome] = collections.OrderedDict()
        self._reply_bytes = 0

    def add(self, key: str, outcome: Outcome) -> None:
        self.outcomes[key] = outcome
        self._reply_bytes += len(outcome[3])
        while len(self.outcomes) > KEYS_MAX or self._reply_bytes > REPLY_BYTES_MAX:
            self._drop_oldest()

    def expire(self, now_us: int) -> None:
        while self.outcomes and next(iter(self.outcomes.values()))[0] + AGE_MAX_US < now_us:
            self._drop_oldest()

    def _drop_oldest(self) -> None:
        _, outcome = self.outcomes.popitem(last=False)
        self._reply_bytes -= len(outcome[3])
