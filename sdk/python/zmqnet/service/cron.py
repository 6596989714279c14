# SPDX-License-Identifier: MIT
"""The schedule of a periodic command that has a cron expression. src/service/core/cron.c has the
rules, and this module gives it the time zones of Python."""

import datetime
import functools
import time
import zoneinfo

from .. import _native as lib


@functools.cache
def zone_names() -> dict[str, str]:
    """The names of the IANA database, by their lower case, because Node.js ignores the case. Each
    begins with a capital, unlike the files that systems add, such as "localtime"."""
    names = zoneinfo.available_timezones() - {"Factory"}  # which stands for an unknown zone
    return {name.lower(): name for name in names if name[0].isupper()}


class Cron:
    """Raises ValueError for an expression or a time zone that is not valid."""

    def __init__(self, expression: str, timezone: str | zoneinfo.ZoneInfo) -> None:
        given = str(getattr(timezone, "key", timezone))
        name = zone_names().get(given.lower()) if given.isascii() else None
        self._expression = expression
        self._zone = zoneinfo.ZoneInfo(name) if name else None
        offset_at = self._offset_at if name else None
        if refusal := lib.cron_check(expression, given, offset_at, time.time_ns() // 1000):
            raise ValueError(refusal)

    def next_us(self, after_us: int) -> int:
        return lib.cron_next_us(self._expression, self._offset_at, after_us)

    def _offset_at(self, time_s: int) -> int:
        offset = datetime.datetime.fromtimestamp(time_s, self._zone).utcoffset()
        assert offset is not None
        return int(offset.total_seconds())
