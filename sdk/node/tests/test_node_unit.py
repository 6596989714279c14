# SPDX-License-Identifier: MIT
"""Runs each node:test case of *.test.mjs as one pytest test, in a process of its own.

To run one file by hand, give the package its addon and zod first:

    ln -s ../../build/sdk/node/zmqnet.node sdk/node/
    npm ci --prefix sdk/node
    node --test sdk/node/tests/sandbox.test.mjs

A case must start a line with `test("its title"`. A comment on the line before it sets its marks,
as in `// pytest: slow, limit(120), zod`, where `zod` says that the case needs that module.
"""

import pathlib
import re

import pytest

from support import nodejs, ports
from support.mesh import Mesh

pytestmark = nodejs.unsanitized

CASE = re.compile(r'^(?:// pytest: (.*)\n)?test\(\s*"([\w ,]+)"', re.M)


def mark_of(word):
    if limit := re.fullmatch(r"limit\((\d+)\)", word):
        return pytest.mark.limit(int(limit[1]))
    return getattr(pytest.mark, word)


def cases():
    for path in sorted(pathlib.Path(__file__).parent.glob("*.test.mjs")):
        text = path.read_text()
        found = CASE.findall(text)
        calls = re.findall(r"(?<![\w.])(?:test|it|describe|suite)(?:\.\w+)?\(", text)
        assert len(found) == len(calls) > 0, f"{path} has a case that pytest cannot collect"
        for comment, title in found:
            words = comment.split(", ") if comment else []
            yield pytest.param(
                path.name,
                title,
                "zod" in words,
                marks=[mark_of(word) for word in words if word != "zod"],
                id=path.name.removesuffix(".test.mjs") + "-" + re.sub(r"\W+", "_", title),
            )


@pytest.mark.parametrize("file, title, needs_zod", list(cases()))
def test_node_case(file, title, needs_zod):
    if needs_zod:
        nodejs.install_zod()  # which skips the test unless zod can be downloaded
    with Mesh(1, run=0) as mesh:
        process = mesh.spawn(
            "node",
            "--test-reporter=tap",
            f"--test-name-pattern=^{title}$",
            nodejs.tree() / "sdk/node/tests" / file,
            extra_env={
                "TMPDIR": str(mesh.dir),
                "ZN_TEST_PORTS": ",".join(map(str, ports.take(3))),
            },
        )
        code = process.wait(60)
        report = process.out.text()
        assert code == 0, report + process.err.text()
        # A case that was skipped has "# SKIP" after its title.
        assert re.search(rf"^ok \d+ - {title}$", report, re.M), report
        assert "asynchronous activity after the test ended" not in report
