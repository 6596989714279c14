# SPDX-License-Identifier: MIT
"""Plants a bug from mutants/ in a copy of a package. README.md describes the format."""

import os
import pathlib
import re

VARIABLE = "ZN_TEST_MUTANT"
DIRECTORY = pathlib.Path(__file__).parent / "mutants"


def parse(name):
    """Returns the test that must catch the mutant, and a list of (path, old text, new text)."""
    text = re.sub(r"(?m)^#.*\n", "", (DIRECTORY / f"{name}.txt").read_text())
    header, body = text.split("\n", 1)
    changes = []
    for change in body.strip("\n").split("\n\n"):
        path, *lines = change.split("\n")
        old, new = ("".join(f"{line[1:]}\n" for line in lines if line[0] == sign) for sign in "-+")
        changes.append((path, old, new))
    return header.removeprefix("test "), changes


def plant_chosen(package, copy):
    """Applies the changes to `package` of the mutant that the environment names, if it names one."""
    if VARIABLE not in os.environ:
        return
    for path, old, new in parse(os.environ[VARIABLE])[1]:
        if path.startswith(f"{package}/"):
            file = copy / path.removeprefix(f"{package}/")
            file.write_text(file.read_text().replace(old, new))
