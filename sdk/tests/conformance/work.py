# SPDX-License-Identifier: MIT
"""What the scenarios about timers and tasks share."""

import datetime
import json

from support.wait import wait_until

from .harness import op

HOUR, DAY = 3600, 24 * 3600
# NOTE appends the log's time to the table "runs".
NOTE = op.set("runs", op.size("runs"), {"at": op.now()})
NOTES_N = op.size("runs")
# Fails until the test creates the file "fixed".
BROKEN = op.when(op.exists("fixed"), False, ["raise", "out of order"])
REFUSED = op.when(op.exists("fixed"), False, op.refuse(409, "out of order"))
FOREVER = op.until("never")


def service(tables={}, **members):
    return {
        "tables": {"runs": {"key": "int", "row": {"at": "time"}}, **tables},
        "commands": {"ring": {"internal": True}},
        **members,
    }


def args(*program, **more):
    """The arguments with which a timer or a task runs these instructions."""
    return {"program": json.dumps(op.do(None, *program)), **more}


def timer(key, when, *program, **more):
    return op.set_timer(key, when, "ring", args(*program, **more))


def again(key, when):
    """For a timer: sets the next timer of a chain."""
    return op.set_timer(key, when, "ring", {"program": op.program()})


def task(name, *program, **more):
    return op.enqueue(name, args(*program, **more))


def ring(*program):
    """For a task: runs the instructions as an internal command."""
    return op.call("ring", args(*program))


def seconds_of(text):
    return datetime.datetime.fromisoformat(text.replace("Z", "+00:00")).timestamp()


def noted(driver):
    """The times at which NOTE has run, in seconds since 1970."""
    return [row["at"][1] / 1000 for row in driver.query(op.rows(op.search("runs")))]


def events(mesh, event=None, **members):
    """The matching lines of the file "attempts", which all processes share."""
    path = mesh.dir / "attempts"
    lines = map(json.loads, path.read_text().split("\n")[:-1] if path.exists() else [])
    wanted = members | ({"event": event} if event else {})
    return [line for line in lines if wanted.items() <= line.items()]


def wait_for_events(mesh, count, event, **members):
    return wait_until(
        lambda: len(found := events(mesh, event, **members)) >= count and found,
        60,
        f"{count} attempts {event}",
    )


def stored(driver, state="any", **options):
    """The items of a real service."""
    return driver.operator("work", state=state, **options)


def wait_drained(driver):
    wait_until(lambda: not stored(driver), 60, "all work is done")
