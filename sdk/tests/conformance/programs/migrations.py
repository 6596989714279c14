# SPDX-License-Identifier: MIT
"""Runs each case of the file in the argument (test_migrations.py) in a sandbox of its own."""

import dataclasses
import json
import pathlib
import sys
import textwrap
import tracemalloc
import typing

import zmqnet
from zmqnet.testing import Sandbox


def heap_mib() -> int:
    """What has been allocated since the first call, and is still in use."""
    tracemalloc.start()
    return tracemalloc.get_traced_memory()[0] >> 20


def release(sources: list[str]) -> typing.Any:
    @dataclasses.dataclass
    class Shop:
        orders: zmqnet.Table[int, typing.Any] = zmqnet.table()
        archive: zmqnet.Table[int, typing.Any] = zmqnet.table()
        pairs: zmqnet.Table[tuple[int, int], int] = zmqnet.table()
        notes: list[str] = dataclasses.field(default_factory=list)
        total: int = 0

        @zmqnet.command
        def fill(self) -> None:
            self.orders[1] = {"price": 4, "tags": []}
            self.orders[2] = {"price": 5, "tags": []}
            self.pairs[1, 2] = 3
            self.notes.append("a")
            zmqnet.set_timer("k", 60, Shop.remind, [])

        @zmqnet.command
        def remind(self, tags: list[str]) -> None:
            pass

    scope: dict[str, typing.Any] = {"kept": [], "heap_mib": heap_mib}
    for version, source in enumerate(sources, 2):
        body = textwrap.indent("orders = data.table('orders')\n" + textwrap.dedent(source), " ")
        exec(f"def to_{version}(data):\n{body}", scope)  # noqa: S102 (the test sends source code)
        setattr(Shop, f"to_{version}", zmqnet.migration(version)(scope[f"to_{version}"]))
    return Shop


for number, case in enumerate(json.loads(pathlib.Path(sys.argv[1]).read_text())):
    sandbox = Sandbox(old := release(case["migrations"][: case["applied_n"]]))
    sandbox.call(old.fill)
    try:
        sandbox.upgrade(release(case["migrations"])).save(f"{number}.json")
        print("null")
    except zmqnet.Failed as error:
        print(json.dumps(str(error)))
    tracemalloc.stop()
