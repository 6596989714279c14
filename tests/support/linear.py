# SPDX-License-Identifier: MIT
"""Checks whether a history of a key-value store is linearizable.

A history is linearizable if each operation could have happened at a single moment between its begin and its
end. Names are independent of each other, so each name is checked alone.

The check walks through the history and keeps all possible situations: the value, and the open operations that
have happened already. An operation must have happened when it ends. Until then, no operation is assumed to have
happened unless a later one needs that (Lowe, "Testing for linearizability", 2017).
"""

import collections
import json
import math

# result: "ok", "refused", of a get the value or None; UNKNOWN: perhaps it happens at some time after `begin`.
Op = collections.namedtuple("Op", "begin end verb name args result")
UNKNOWN = object()


def after(value, op):
    """The value after the operation, in a tuple; () if the operation cannot have this result now."""
    is_open = op.result is UNKNOWN
    if op.verb == "get":
        return (value,) if op.result == value else ()
    if op.verb == "swap":
        fits = value == op.args[0]
        return (op.args[1] if fits else value,) if is_open or fits == (op.result == "ok") else ()
    return (op.args[0] if op.verb == "put" else None,)


def _happened(situations, op, is_open):
    """All situations in which `op` has happened, after any of the open operations."""
    found, seen, todo = set(), set(situations), list(situations)
    while todo:
        value, done = todo.pop()
        if op in done:
            found.add((value, done - {op}))
            continue
        for other in is_open - done:
            for new in after(value, other):
                situation = (new, done | {other})
                if situation not in seen:
                    seen.add(situation)
                    todo.append(situation)
    return found


def _check_name(ops):
    """The first operation that no order explains, or None."""
    ops = [op for op in ops if op.verb != "get" or op.result is not UNKNOWN]
    events = sorted(
        [(op.begin, 0, i) for i, op in enumerate(ops)]
        + [(op.end, 1, i) for i, op in enumerate(ops) if op.result is not UNKNOWN]
    )
    situations, is_open = {(None, frozenset())}, set()
    for _, is_end, i in events:
        if not is_end:
            is_open.add(ops[i])
            continue
        situations = _happened(situations, ops[i], is_open)
        is_open.remove(ops[i])
        if not situations:
            return ops[i]
    return None


def check(ops):
    """None, or a text with the operation that cannot be explained and the history of its name until then."""
    names = collections.defaultdict(list)
    for op in ops:
        names[op.name].append(op)
    for name, of_name in names.items():
        wrong = _check_name(of_name)
        if wrong:
            before = sorted(
                (op for op in of_name if op.begin <= wrong.end and op != wrong),
                key=lambda op: op.begin,
            )
            return f"{name}: no order explains the last line:\n" + "\n".join(
                map(show, [*before, wrong])
            )
    return None


def save(ops, path):
    """Writes a history for tests/porcupine."""

    def record(op):
        call = {"begin": round(op.begin * 1e9), "verb": op.verb, "name": op.name, "args": op.args}
        return (
            call
            if op.result is UNKNOWN
            else {**call, "end": round(op.end * 1e9), "result": op.result or ""}
        )

    path.write_text("[\n" + ",\n".join(json.dumps(record(op)) for op in ops) + "\n]\n")


def show(op):
    end = "" if op.end == math.inf else f"{op.end:.6f}"
    result = "?" if op.result is UNKNOWN else op.result
    return f"  {op.begin:.6f} {end:>12}  {op.verb} {' '.join(map(str, op.args))} -> {result}"
