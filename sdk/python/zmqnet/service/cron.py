# SPDX-License-Identifier: MIT
"""The schedule of a periodic command that has a cron expression."""

import datetime
import zoneinfo

from .layout import time_of, to_us


class Cron:
    """Raises ValueError for an expression or a time zone that is not valid."""

    def __init__(self, expression: str, timezone: str) -> None:
        import cronsim  # only here, because most services do not need it

        self._times = cronsim.CronSim
        self._expression = expression
        try:
            self._zone = zoneinfo.ZoneInfo(getattr(timezone, "key", timezone))
        except LookupError, ValueError, OSError, TypeError:
            text = f'{timezone!r} is not a time zone. Use a name such as "Europe/Berlin"'
            raise ValueError(text) from None
        try:
            if len(expression.split()) != 5:
                raise cronsim.CronSimError("It must have five fields")
            if not self.next_us(to_us(datetime.datetime.now(datetime.UTC))):
                raise cronsim.CronSimError("It never matches")
        except cronsim.CronSimError as error:
            text = f'{expression!r} is not a cron expression such as "0 3 * * *". {error}'
            raise ValueError(text) from None

    def next_us(self, after_us: int) -> int:
        """Returns 0 if there is no later time. In an hour that the clocks repeat, the library may
        first yield a time of the earlier pass."""
        times = map(to_us, self._times(self._expression, time_of(after_us).astimezone(self._zone)))
        return next((time_us for time_us in times if time_us > after_us), 0)
