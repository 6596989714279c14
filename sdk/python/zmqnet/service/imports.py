# SPDX-License-Identifier: MIT
"""Finds the files that a module imports, without running them. The module's globals do not tell,
because an import may be lazy, may be inside a function, or may bind only a constant."""

import ast
import contextlib
import functools
import importlib.util
import warnings
from collections.abc import Iterator
from importlib.machinery import ModuleSpec, PathFinder


def imported_files(source: bytes, package: str | None) -> Iterator[str]:
    for name in imported_names(source):
        # A finder may raise anything. The import itself reports that, if it ever runs.
        with contextlib.suppress(Exception):
            for spec in specs_on_the_way(importlib.util.resolve_name(name, package)):
                if spec.has_location and spec.origin:
                    yield spec.origin


@functools.lru_cache(maxsize=8)  # each migration asks again
def imported_names(source: bytes) -> frozenset[str]:
    """`from a import b` gives "a.b", although b need not be a module."""
    try:
        with warnings.catch_warnings(action="ignore"):  # Python has already shown them
            tree = ast.parse(source)
    except SyntaxError, ValueError:  # the file contains bytecode
        return frozenset()
    names: set[str] = set()
    for node in ast.walk(tree):
        if isinstance(node, ast.Import):
            names.update(alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            start = "." * node.level + (f"{node.module}." if node.module else "")
            names.update(start + alias.name for alias in node.names)
    return frozenset(names)


def specs_on_the_way(name: str) -> Iterator[ModuleSpec]:
    """For a dotted name, importlib.util.find_spec() would run the enclosing packages."""
    first, *others = name.split(".")
    spec = importlib.util.find_spec(first)
    while spec:
        yield spec
        if not others or spec.submodule_search_locations is None:
            return
        spec = PathFinder.find_spec(others.pop(0), list(spec.submodule_search_locations))
