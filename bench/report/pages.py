# SPDX-License-Identifier: MIT
"""Puts the results of one part of bench/run into the pages.

The tables go between the comments with the part's name. The goals of all parts share one table.

A figure is the median of the rounds. A ratio is the median of the ratios within the rounds, because
both sides of such a ratio had the same minute of the machine.
"""

import collections
import json
import re
import statistics

from support import env

PAGE = env.ROOT / "docs" / "benchmarks.md"  # the plots are beside it
GOALS_PAGE = env.ROOT / "bench" / "README.md"
OTHER_CORES_MAX = 0.1  # above this, other work has disturbed the run
MIB = 1 << 20
GOALS_HEAD = ["part", "what is measured", "goal", "result", "reached", "version"]

# text: for PAGE. goals: [(what, "at least" or "under", goal, result, unit)]. plots: {file name: SVG}.
Report = collections.namedtuple("Report", "text goals plots", defaults=("", (), {}))


class Results:
    """The records of one run of a part."""

    def __init__(self, path):
        with open(path, encoding="ascii") as file:
            self._records = [json.loads(line) for line in file]
        self.machine, self.end = self._records[0], self._records[-1]

    def of(self, section, **having):
        return [r for r in self._records if r["section"] == section and having.items() <= r.items()]


def median(values):
    return statistics.median(values) if values else None


def ratios(ours, theirs):
    """Of two {round: figure}."""
    return [ours[r] / theirs[r] for r in ours if r in theirs]


def number(value, digits=0):
    return "–" if value is None else f"{value:,.{digits}f}".replace(",", "\N{NO-BREAK SPACE}")


def extremes(values, digits=0):
    return f"{number(min(values), digits)}–{number(max(values), digits)}" if values else "–"


def spread(values, digits=0):
    return f"{number(median(values), digits)} ({extremes(values, digits)})" if values else "–"


def table(head, rows):
    """Markdown with columns as wide as their widest cell, so that a terminal can show it too."""
    widths = [max(map(len, column)) for column in zip(head, *rows)]
    lines = [[cell.ljust(width) for cell, width in zip(row, widths)] for row in [head, *rows]]
    lines.insert(1, ["-" * width for width in widths])
    return "".join("| " + " | ".join(line) + " |\n" for line in lines)


def lead(what, factors):
    """[a line for ahead()] if another system is better in the median, else []. factors: how many times better it is, in each round."""
    if not factors or median(factors) <= 1:
        return []
    return [f"{what}, by a factor of {spread(factors, 2)}"]


def ahead(leads):
    if not leads:
        return "\nNo other system that has figures here is ahead.\n"
    return "\n**Where another system is ahead:**\n\n" + "".join(f"- {line}\n" for line in leads)


def _goal_rows(part, results, goals):
    def reached(bound, goal, value):
        if value is None:
            return "not measured"
        return "yes" if (value >= goal if bound == "at least" else value < goal) else "**no**"

    version = results.machine["version"]
    if results.end["other_cores"] > OTHER_CORES_MAX:
        version += ", busy machine"
    return [
        [
            part,
            what,
            f"{bound} {goal:g} {unit}",
            number(value, 3 if value and value < 10 else 1),
            reached(bound, goal, value),
            version,
        ]
        for what, bound, goal, value, unit in goals
    ]


def _origin(part, results):
    m, others = results.machine, results.end["other_cores"]
    failed = collections.Counter(r["system"] for r in results.of("failed"))
    gaps = "".join(
        f" Runs of {system} that failed, and are left out: {count}."
        for system, count in failed.items()
    )
    return (
        f"<sub>`make bench ONLY={part}`, zmqnet {m['version']} at commit {m['commit']}, {m['date']}. "
        f"{m['cpu']}, {m['cores']} cores, {m['kernel']}; "
        f"{m['disk']}. Load average {m['load_average']:.1f} before and {results.end['load_average']:.1f} after; "
        f"other work took {others:.2f} cores{', which disturbs the figures' if others > OTHER_CORES_MAX else ''}."
        f"{'' if m['pinned'] else ' No process could be pinned to a core.'}{gaps}</sub>\n"
    )


def _replace(page, part, text):
    begin, end = f"<!-- {part} -->\n", f"<!-- end of {part} -->"
    head, rest = page.read_text(encoding="utf-8").split(begin)
    _, tail = rest.split(end)
    page.write_text(f"{head}{begin}\n{text}\n{end}{tail}", encoding="utf-8")


def _series(version):
    """0.3.0-dev and 0.3.1 both belong to the series "0.3."."""
    major, minor, _ = version.split(".")
    return f"{major}.{minor}."


def _replace_goals(part, rows, version):
    """Keeps the rows of the other parts, unless they belong to another series of versions."""
    text = GOALS_PAGE.read_text(encoding="utf-8")
    lines = re.search(r"<!-- goals -->\n(.*)<!-- end of goals -->", text, re.S)[1].strip()
    old = [[cell.strip() for cell in line.strip("|").split("|")] for line in lines.splitlines()[2:]]
    kept = [row for row in old if row[0] != part and row[-1].startswith(_series(version))]
    _replace(GOALS_PAGE, "goals", table(GOALS_HEAD, sorted(kept + rows, key=lambda row: row[0])))


def drop_other_versions(page, version):
    """So that a run of some parts leaves no figures of an earlier version beside its own."""
    for part, text in re.findall(
        r"<!-- (\w+) -->\n(.*?)<!-- end of \1 -->", page.read_text(encoding="utf-8"), re.S
    ):
        if f", zmqnet {_series(version)}" not in text:
            for plot in re.findall(r"\]\(([\w-]+\.svg)\)", text):
                (page.parent / plot).unlink(missing_ok=True)
            _replace(
                page,
                part,
                f"Not measured for this version. `make bench ONLY={part}` writes the figures here.\n",
            )


def write(part, results, report, drafts):
    """Returns the text for the terminal. A quick run changes no page, and its plots go to the folder `drafts`."""
    is_quick, origin = results.machine["quick"], _origin(part, results)
    goals = _goal_rows(part, results, report.goals)
    for name, svg in report.plots.items():
        ((drafts if is_quick else PAGE.parent) / name).write_text(svg, encoding="utf-8")
    if not is_quick:
        if report.text:
            _replace(PAGE, part, f"{report.text}\n{origin}")
        drop_other_versions(PAGE, results.machine["version"])
        _replace_goals(part, goals, results.machine["version"])
    return "\n".join(filter(None, [report.text, goals and table(GOALS_HEAD, goals), origin]))
