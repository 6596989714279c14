# SPDX-License-Identifier: MIT
"""The check of histories itself: histories of a correct store pass, and injected anomalies are found."""

import importlib
import itertools
import math
import random

import pytest

from support import linear
from support.linear import UNKNOWN, Op


def history(*lines):
    """Each line: BEGIN END VERB [ARGS...] RESULT."""
    ops = []
    for line in lines:
        begin, end, verb, *args, result = line.split()
        result = {"none": None, "?": UNKNOWN}.get(result, result)
        ops.append(Op(float(begin), float(end), verb, "x", tuple(args), result))
    return ops


WRONG = {
    "a lost write": ["1 2 put a ok", "3 4 get none"],
    "an old value": ["1 2 put a ok", "3 4 put b ok", "5 6 get a"],
    "a value from nowhere": ["1 2 put a ok", "3 4 get b"],
    "back to the old value": ["1 2 put a ok", "3 9 put b ok", "4 5 get b", "6 7 get a"],
    "a swap applied twice": ["1 2 put a ok", "3 4 swap a b ok", "5 6 put a ok", "7 8 get b"],
    "two swaps of one value": ["1 2 put a ok", "3 9 swap a b ok", "4 8 swap a c ok"],
    "a wrong refusal": ["1 2 put a ok", "3 4 swap a b refused"],
    "a swap of another value": ["1 2 put a ok", "3 4 swap b c ok"],
    "a value after its end": ["1 2 put a ok", "3 4 delete ok", "5 6 get a"],
    "an unknown write seen too early": ["1 2 get a", "3 inf put a ?"],
    "an unknown write that happens twice": [
        "1 inf put a ?",
        "2 3 get a",
        "4 5 put b ok",
        "6 7 get b",
        "8 9 get a",
    ],
}

RIGHT = {
    "overlapping writes": ["1 4 put a ok", "2 3 put b ok", "5 6 get a"],
    "the other order": ["1 4 put a ok", "2 3 put b ok", "5 6 get b"],
    "an unknown write that happened late": ["1 inf put a ?", "2 3 get none", "4 5 get a"],
    "an unknown write that never happened": ["1 inf put a ?", "2 3 put b ok", "4 5 get b"],
    "a refusal because of an unknown swap": [
        "1 2 put a ok",
        "3 inf swap a b ?",
        "4 5 swap a c refused",
        "6 7 get b",
    ],
}


@pytest.mark.parametrize("lines", WRONG.values(), ids=WRONG)
def test_a_history_that_is_not_linearizable_is_rejected(lines):
    assert linear.check(history(*lines))


@pytest.mark.parametrize("lines", RIGHT.values(), ids=RIGHT)
def test_a_linearizable_history_is_accepted(lines):
    assert linear.check(history(*lines)) is None


def explained(ops):
    """The same by trying every order; an unknown operation may be left out."""
    unknown = [op for op in ops if op.result is UNKNOWN]
    known = [op for op in ops if op.result is not UNKNOWN]
    for n in range(len(unknown) + 1):
        for some in itertools.combinations(unknown, n):
            for order in itertools.permutations([*known, *some]):
                if any(b.end < a.begin for a, b in itertools.combinations(order, 2)):
                    continue
                values = {None}
                for op in order:
                    values = {new for value in values for new in linear.after(value, op)}
                if values:
                    return True
    return False


def test_the_check_agrees_with_brute_force_on_small_histories():
    """The check agrees with a trial of every order, for random histories, right and wrong."""
    draw, seen = random.Random(1), set()
    for _ in range(1500):
        ops = []
        for _ in range(draw.randint(2, 5)):
            begin = draw.random()
            verb = draw.choice(["get", "get", "put", "swap", "delete"])
            args = tuple(draw.choice("ab") for _ in range({"put": 1, "swap": 2}.get(verb, 0)))
            result = draw.choice([None, "a", "b"]) if verb == "get" else "ok"
            if verb == "swap" and draw.random() < 0.3:
                result = "refused"
            if verb != "get" and draw.random() < 0.2:
                result = UNKNOWN
            end = math.inf if result is UNKNOWN else begin + draw.random()
            ops.append(Op(begin, end, verb, "x", args, result))
        right = explained(ops)
        seen.add(right)
        assert (linear.check(ops) is None) == right, "\n".join(map(linear.show, ops))
    assert seen == {True, False}


def test_the_tests_of_porcupine_can_be_imported():
    """Only `make faults` runs those tests, and they import the histories of this file."""
    importlib.import_module("porcupine.test_porcupine")
