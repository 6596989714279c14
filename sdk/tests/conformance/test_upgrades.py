# SPDX-License-Identifier: MIT
"""Customers skip releases, and roll back. Every path through a history must give the same data."""

import itertools
import json
import os

from . import histories
from .harness import start_program

RELEASES_N = 6
# For example, HISTORIES=500 tries more of them.
SEEDS = range(int(os.environ.get("HISTORIES", 25)))


def paths_of(history):
    """Each path is a list of releases with their calls. The last path installs each release, and
    also rolls back and forward again wherever no migration lies in between."""
    steps = list(enumerate(history.writes))
    optional = [i for i, calls in steps[1:-1] if not calls]
    for n in range(len(optional) + 1):
        for skipped in itertools.combinations(optional, n):
            yield [step for step in steps if step[0] not in skipped]
    path = steps[:1]
    for i, calls in steps[1:]:
        is_additive = history.releases[i].version == history.releases[i - 1].version
        path += [(i, []), (i - 1, [])] * is_additive + [(i, calls)]
    yield path


def stored_data(file, ignored_fields):
    """The schemas may differ, because they remember the fields of the installed releases."""
    lines = [json.loads(line) for line in file.read_text().splitlines()]
    for line, name in itertools.product(lines, ignored_fields):
        if line["type"] == "row":
            line["value"].pop(name, None)
    return [line for line in lines if line["type"] != "schema"]


def test_every_path_gives_the_same_data(mesh, language):
    describe = histories.python_source if language == "python" else histories.node_description
    drawn = {seed: histories.History(seed, RELEASES_N) for seed in SEEDS}
    plan = {
        seed: {"releases": list(map(describe, history.releases)), "paths": list(paths_of(history))}
        for seed, history in drawn.items()
    }
    (mesh.dir / "plan.json").write_text(json.dumps(plan))
    program = start_program(mesh, language, "upgrade_paths", "plan.json")
    assert program.wait(60 + 4 * len(SEEDS)) == 0, "\n".join(program.err.all()[-40:])

    shown = iter(program.out.all())
    for seed, history in drawn.items():
        # Node.js preserves a removed field in a replaced row only if an installed release has
        # declared that field. It has no types from which it could tell that the field is unknown.
        ignored = history.abandoned_fields if language == "node" else ()
        first = stored_data(mesh.dir / f"{seed}-0.json", ignored)
        for number, path in enumerate(plan[seed]["paths"]):
            where = f"seed {seed}, releases {[release for release, _ in path]}"
            assert json.loads(next(shown)) == history.expected(), where
            assert stored_data(mesh.dir / f"{seed}-{number}.json", ignored) == first, where
