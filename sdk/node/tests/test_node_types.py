# SPDX-License-Identifier: MIT
"""`tsc --strict` accepts all JavaScript and TypeScript of the pages, and the node_*types.ts beside this file."""

import re
import shutil

from support import built
import pytest

from support import env, pages, proc

SUFFIXES = {"js": ".mjs", "javascript": ".mjs", "ts": ".mts", "typescript": ".mts"}
PAGES = ("*.md", "docs/**/*.md", "sdk/*/*.md", "examples/**/*.md", "deploy/**/*.md")
# Their diffs change a file of another page.
BUILDS_ON = {
    "docs/guides/upgrades.md": ("docs/guides/state-machine-node.md", "stock.mjs", "stock2.mjs")
}


def write_programs(page, directory):
    """Into one directory for each block: the files of the page, as they are after that block."""
    files = {}
    if base := BUILDS_ON.get(str(page.relative_to(env.ROOT))):
        files[base[2]] = write_programs(env.ROOT / base[0], directory / "base")[base[1]]
    for number, block in enumerate(pages.blocks(page)):
        verb, name = block.edit or ("create", f"block{SUFFIXES.get(block.language, '')}")
        if block.language not in SUFFIXES and not re.search(r"\.m?[jt]s$", name):
            continue
        files[name] = pages.edited(verb, files.get(name), block.text)
        (directory / str(number)).mkdir(parents=True)
        for name, text in files.items():
            (directory / str(number) / name).write_text(text)
    return files


@pytest.mark.slow
@pytest.mark.limit(120)
def test_the_documented_programs_pass_the_type_checker(tmp_path):
    shutil.copytree(
        env.ROOT / "sdk/node",
        tmp_path / "node_modules/zmqnet",
        ignore=shutil.ignore_patterns("node_modules", "tests"),
    )
    for name in "@types", "undici-types", "zod":
        shutil.copytree(built.node_types() / name, tmp_path / "node_modules" / name)
    (tmp_path / "package.json").write_text('{"type": "module"}')

    programs = tmp_path / "programs"
    found = {
        str(page.relative_to(env.ROOT))
        for pattern in PAGES
        for page in env.ROOT.glob(pattern)
        if "node_modules" not in page.parts
        and write_programs(page, programs / page.relative_to(env.ROOT))
    }
    assert {
        "sdk/node/README.md",
        "docs/tutorials/node.md",
        "docs/guides/services-node.md",
        "docs/guides/watch.md",
        *BUILDS_ON,
    } <= found
    for name in "node_types.ts", "node_service_types.ts":
        shutil.copy(env.ROOT / "sdk/node/tests" / name, programs)

    done = proc.run(
        built.node_types() / ".bin/tsc",
        "--strict",
        "--noEmit",
        "--allowJs",
        "--checkJs",
        "--module",
        "nodenext",
        "--target",
        "esnext",
        "--lib",
        "esnext",
        "--types",
        "node",
        *programs.rglob("*.*s"),
        cwd=tmp_path,
        seconds=100,
    )
    assert done.code == 0, done.out
