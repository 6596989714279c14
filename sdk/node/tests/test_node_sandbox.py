# SPDX-License-Identifier: MIT
"""Services in a sandbox, where the test checks what the program prints. sandbox.test.mjs has the other tests."""

import re

import pytest

from support import nodejs
from support.mesh import Mesh
from support.pages import blocks

pytestmark = nodejs.unsanitized


@pytest.mark.quick
def test_a_failure_changes_nothing_and_says_why():
    program = nodejs.run_alone("sandbox_failures.mjs")
    assert [line[:25] for line in program.err.matching("has grown")] == [
        "S.n has grown to 16 KiB. ",
        "S.n has grown to 34 KiB. ",
    ]


def test_the_timer_example_of_the_guide_prints_its_result():
    (text,) = (
        block.text
        for block in blocks("guides/services-node.md")
        if block.section == "Timers and tasks"
    )
    without_types = re.sub(r"(?<=\}): \{.*?\}|<number, string>", "", text)
    with Mesh(1, run=0) as mesh:
        program = nodejs.start_text(mesh, without_types)
        assert program.wait(60) == 0, program.err.text()
        assert program.out.all()[0] == "confirmed expired"
