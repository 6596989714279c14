# SPDX-License-Identifier: MIT
"""Which files count as the code of a release."""

import importlib
import itertools
import sys

import pytest

from support import python

python.import_package()

SERVICE = """
import zmqnet
{statement}

class Shop:
    @zmqnet.command
    def order(self) -> None: ...
"""

_numbers = itertools.count()


@pytest.mark.parametrize(
    "statement, path, is_lazy",
    [
        ("lazy import NAME", "NAME.py", True),
        ("lazy from NAME import RATE as rate", "NAME.py", True),
        ("lazy import NAME.rules.tax", "NAME/rules/tax.py", True),
        ("lazy from NAME.rules import tax", "NAME/rules/tax.py", True),
        ("lazy from . import NAME", "NAME_app/NAME.py", True),
        ("__lazy_modules__ = ['NAME']\nimport NAME", "NAME.py", True),
        ("def price():\n    import NAME", "NAME.py", True),
        ("from NAME import RATE", "NAME.py", False),
    ],
)
def test_an_imported_module_counts_but_is_not_run(tmp_path, monkeypatch, statement, path, is_lazy):
    name = f"prices{next(_numbers)}"
    helper, app = tmp_path / path.replace("NAME", name), tmp_path / f"{name}_app"
    app.mkdir()
    helper.parent.mkdir(parents=True, exist_ok=True)
    statements = statement.replace("NAME", name) + "\nlazy import does_not.exist"
    (app / "shop.py").write_text(SERVICE.format(statement=statements))
    monkeypatch.syspath_prepend(tmp_path)

    def hash_with(rate):
        helper.write_text(f"RATE = {rate}\nassert not {is_lazy}")
        importlib.invalidate_caches()
        module = importlib.import_module(f"{app.name}.shop")
        del sys.modules[module.__name__]
        return module.Shop.__zmqnet_code__.hash

    assert hash_with(1) == hash_with(1) != hash_with(22)
