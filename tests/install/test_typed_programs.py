# SPDX-License-Identifier: MIT
"""Every program in Python that the documentation shows passes `mypy --strict`.

A block is a program of its own, unless it makes or edits a file (support/pages.py): then the file is one, after each edit.
A block can also give the one before it a name, by "above in `FILE`". Programs import the files of their page.
"""

import collections
import re
import subprocess
import sys

import pytest

from support import env
from support.pages import blocks, edited

PAGES = [
    env.ROOT / "README.md",
    env.ROOT / "sdk/python/README.md",
    *sorted(env.ROOT.glob("docs/**/*.md")),
    *sorted(env.ROOT.glob("examples/**/README.md")),
]
# Pages whose reader begins with the files of another one.
CONTINUES = {
    "docs/guides/leader-jobs.md": "docs/guides/state-machine-python.md",
    "docs/guides/upgrades.md": "docs/guides/state-machine-python.md",
}

Program = collections.namedtuple("Program", "text files")  # the files that it may import


def read(page, programs):
    """Adds the programs of a page to {module: Program}. Returns {file: module} as the page leaves them."""
    name = str(page.relative_to(env.ROOT))
    files = read(env.ROOT / CONTINUES[name], programs) if name in CONTINUES else {}
    module = None
    for number, block in enumerate(blocks(page), 1):
        if above := re.search(r"above in `(\w+\.py)`", block.lead):
            files[above[1]] = module
        for source, copy in re.findall(r"^\$ cp (\w+\.py) (\w+\.py)$", block.text, re.M):
            files[copy] = files[source]
        verb, file = block.edit or ("create", "")
        if block.language == "python" or file.endswith(".py"):
            module = re.sub(r"\W", "_", f"{name.removesuffix('.md')}_block_{number}")
            before = programs[files[file]].text if file in files else None
            programs[module] = Program(edited(verb, before, block.text), dict(files))
            if file:
                files[file] = module
    return files


def with_unique_imports(program):
    """For one run of mypy, each module needs a name of its own."""
    text = program.text
    for file, module in program.files.items():
        name = re.escape(file.removesuffix(".py"))
        text = re.sub(rf"(?m)^import ({name})$", rf"import {module} as \1", text)
        text = re.sub(rf"(?m)^from {name} import", f"from {module} import", text)
    return text


@pytest.mark.limit(300)
def test_programs_pass_mypy(tmp_path):
    programs = {}
    for page in PAGES:
        read(page, programs)
    for module, program in programs.items():
        (tmp_path / f"{module}.py").write_text(with_unique_imports(program))
    subprocess.run(
        [
            "protoc",
            "-I",
            env.ROOT / "proto",
            f"--pyi_out={tmp_path}",
            "zmqnet.proto",
            "zmqnet_log.proto",
        ],
        check=True,
    )
    for stub in tmp_path.glob("*.pyi"):
        stub.write_text("# mypy: ignore-errors\n" + stub.read_text())  # protoc's own are not strict

    # scripts/check/tidy checks the package itself. `scripts/bootstrap tidy` installs mypy.
    done = subprocess.run(
        [
            sys.executable,
            "-m",
            "mypy",
            "--strict",
            "--pretty",
            "--follow-imports=silent",
            *(f"{module}.py" for module in programs),
        ],
        cwd=tmp_path,
        env=env.clean({"MYPYPATH": str(env.ROOT / "sdk/python")}),
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
    )
    if done.returncode != 0:
        pytest.fail(done.stdout, pytrace=False)
