# SPDX-License-Identifier: MIT
"""The metrics of services, in the text format of Prometheus: docs/reference/metrics.md."""

from __future__ import annotations

import collections
import typing

from .definition import Definition
from .values import Json

HELP = {
    "calls_total": "Runs of a command, a query or a task at this replica.",
    "refusals_total": "Runs that ended with a refusal.",
    "failures_total": "Runs that failed.",
    "seconds_total": "Time that the runs have taken.",
    "work_pending": "Timers or tasks that wait for their next attempt.",
    "work_due": "Pending timers or tasks whose time has come.",
    "work_running": "Timers or tasks that are running.",
    "work_suspended": "Timers or tasks that wait for an operator.",
    "work_late_seconds": "For how long the oldest pending timer or task has been due.",
    "paused": "Whether this replica was opened with timers and tasks paused.",
}
COUNTERS = [name for name in HELP if name.endswith("_total")]

Sample = tuple[str, str, float]  # the metric, its labels, and its value


class Counters:
    """Only the functions of the class are counted, so a client cannot create new series. Each
    function is counted by a single thread."""

    def __init__(self, definition: Definition) -> None:
        self.totals: dict[tuple[str, str], list[float]] = {}  # in the order of COUNTERS
        for kind, names in (
            ("command", list(definition.commands)),
            ("query", list(definition.queries)),
            ("task", list(definition.tasks)),
        ):
            self.totals.update({(kind, name): [0, 0, 0, 0] for name in names})

    def add(
        self, kind: str, name: str, seconds: float, has_failed: bool, is_refused: bool = False
    ) -> None:
        if totals := self.totals.get((kind, name)):
            totals[0] += 1
            totals[1] += is_refused
            totals[2] += has_failed
            totals[3] += seconds


def samples_of(
    log: str, counters: Counters, backlog: list[Json], is_paused: bool
) -> typing.Iterator[Sample]:
    yield "paused", f'log="{log}"', is_paused
    for (kind, name), totals in counters.totals.items():
        for metric, total in zip(COUNTERS, totals):
            yield metric, f'log="{log}",kind="{kind}",call="{name}"', total
    for row in backlog:
        labels = f'log="{log}",kind="{row["kind"]}",call="{row["call"]}"'
        for state in "pending", "due", "running", "suspended":
            yield f"work_{state}", labels, row[state]
        yield "work_late_seconds", labels, row["late_us"] / 1e6


def render(samples: typing.Iterable[Sample]) -> str:
    """The format requires that the samples of one metric are adjacent."""
    lines = collections.defaultdict(list)
    for metric, labels, value in samples:
        lines[metric].append(f"zmqnet_service_{metric}{{{labels}}} {value:.15g}\n")
    return "".join(
        f"# HELP zmqnet_service_{metric} {text}\n"
        f"# TYPE zmqnet_service_{metric} {'counter' if metric in COUNTERS else 'gauge'}\n"
        + "".join(lines[metric])
        for metric, text in HELP.items()
    )
