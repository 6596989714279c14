# SPDX-License-Identifier: MIT
"""Each tool of scripts/check/lint rejects a fault in a new file, and ignores it in an older file.

The tests run the real tools with the real rules, in a small repository of their own.
"""

import json
import re
import shutil

import pytest

from support import env, proc

pytestmark = pytest.mark.limit(120)

# Only the named tool objects to each of these.
C = "int half(int n)\n{\n    return n == n;\n}\n"
C_NULL = "static inline int first(void)\n{\n    int *none = nullptr;\n    return *none;\n}\n"
UNUSED_PY = "import os\n"
UNTYPED_PY = "def half(n):\n    return n / 2\n\n\nONE = 1\n"
UNUSED_JS = "const unused = 1;\n"
MISTYPED_JS = 'export const one = Math.abs("1");\n'

FAULTS = [
    ("clang-tidy", "src/a.c", f"static {C}", "misc-redundant-expression"),
    ("clang-tidy", "src/a.h", C_NULL, "clang-analyzer-core.NullDereference"),
    ("clang-tidy", "tests/not built.c", C_NULL, "clang-analyzer-core.NullDereference"),
    ("clang-tidy", "bench/a.c", '#include "absent.h"\n', "file not found"),
    ("ruff", "tests/test_a.py", UNUSED_PY, "F401"),
    ("ruff", "scripts/a-script", f"#!/usr/bin/env python3\n{UNUSED_PY}", "F401"),
    ("ruff", "scripts/upgrade-0.6", f"#!/usr/bin/env -S uv run\n{UNUSED_PY}", "F401"),
    ("mypy", "examples/a.py", UNTYPED_PY, "no-untyped-def"),
    ("mypy", "scripts/a-script", f"#!/usr/bin/env python3\n{UNTYPED_PY}", "no-untyped-def"),
    ("eslint", "sdk/tests/a.mjs", UNUSED_JS, "no-unused-vars"),
    ("eslint", "bench/a.cjs", UNUSED_JS, "no-unused-vars"),
    ("eslint", "sdk/a.ts", "export const one: any = 1;\n", "no-explicit-any"),
    ("tsc", "sdk/a.js", MISTYPED_JS, "TS2345"),
    ("tsc", "examples/a.mts", MISTYPED_JS, "TS2345"),
]
OLDER = {f"old/{tool}/{name}": text for tool, name, text, _ in FAULTS}


class Repository:
    """Its first commit takes the place of release 0.5.0, and has every fault."""

    def __init__(self, root):
        self.root = root
        rules = shutil.ignore_patterns("node_modules")
        shutil.copytree(env.ROOT / "packaging/lint", root / "packaging/lint", ignore=rules)
        for name in ".venv", "packaging/lint/node_modules":
            (root / name).symlink_to(env.ROOT / name)
        for name in ".clang-tidy", ".gitignore":
            shutil.copy(env.ROOT / name, root)
        compiled = [{"file": "../src/a.c", "command": "cc -std=gnu2x -I.. -c ../src/a.c"}]
        self.write(OLDER | {"scripts/check/lint": "", "package.json": '{"type": "module"}'})
        self.write({"build/compile_commands.json": json.dumps(compiled)})
        self.git("init")
        baseline = self.commit()
        script = (env.ROOT / "scripts/check/lint").read_text()
        self.write({"scripts/check/lint": re.sub("[0-9a-f]{40}", baseline, script)})

    def write(self, files):
        for name, text in files.items():
            (self.root / name).parent.mkdir(parents=True, exist_ok=True)
            (self.root / name).write_text(text)
            (self.root / name).chmod(0o755 if text.startswith("#!") else 0o644)

    def git(self, *arguments):
        identity = ["-c", "user.name=Test", "-c", "user.email=test@example.com"]
        done = proc.run("git", *identity, *arguments, cwd=self.root)
        assert done.code == 0, done
        return done.out.strip()

    def commit(self):
        self.git("add", "--all")
        self.git("commit", "--no-gpg-sign", "--message=test")
        return self.git("rev-parse", "HEAD")

    def lint(self, *paths):
        return proc.run(self.root / "scripts/check/lint", *paths, seconds=100)


@pytest.fixture
def repository(tmp_path):
    return Repository(tmp_path)


def failed_tools(done):
    assert done.code == 1, done
    return re.findall(r"(?m)^(\S+): FAILED", done.out)


@pytest.mark.parametrize(
    "tool, name, text, rule", FAULTS, ids=[f"{tool} {name}" for tool, name, *_ in FAULTS]
)
def test_a_fault_in_a_new_file_is_rejected(repository, tool, name, text, rule):
    repository.write({name: text})
    done = repository.lint()
    assert failed_tools(done) == [tool], done
    assert name in done.out and rule in done.out and "old/" not in done.out, done


def test_older_files_are_ignored_even_if_new_files_use_them(repository):
    repository.write(
        {
            "src/a.c": '#include "old/clang-tidy/src/a.h"\n\nint main(void) { return first(); }\n',
            "old/mypy/examples/new.py": "import a\n\nprint(a.ONE)\n",
            "new.mjs": 'export { one } from "./old/tsc/sdk/a.js";\n',
        }
    )
    done = repository.lint()
    assert done.code == 0 and done.out.count("passed (1 checked)") == 5, done


@pytest.mark.parametrize(
    "name, comment, text",
    [
        ("a.c", "//", "NOLINTBEGIN(misc-redundant-expression)"),
        ("a.c", "//", "NOLINT"),
        ("a.py", "#", "ruff: noqa"),
        ("a.py", "#", "mypy: ignore-errors"),
        ("a.mjs", "//", "eslint-disable-next-line"),
        ("a.mjs", "//", "@ts-nocheck"),
    ],
)
def test_a_blanket_suppression_is_rejected(repository, name, comment, text):
    repository.write({name: f"{comment} {text}\n"})
    done = repository.lint()
    assert done.code == 1 and f"{name}:1: this suppresses too much" in done.out, done


def test_a_script_for_node_needs_an_extension(repository):
    repository.write({"scripts/a-script": "#!/usr/bin/env node\n"})
    done = repository.lint()
    assert done.code == 1 and "Add .mjs to its name" in done.out, done


def test_tests_need_no_types(repository):
    repository.write({"tests/a.py": UNTYPED_PY, "sdk/node/tests/a.mjs": MISTYPED_JS})
    done = repository.lint()
    assert done.code == 0 and done.out.count("passed (1 checked)") == 2, done


def test_a_renamed_file_is_new(repository):
    repository.git("mv", "old/ruff/tests/test_a.py", "old/ruff/tests/test_b.py")
    repository.commit()
    assert failed_tools(repository.lint()) == ["ruff"]


def test_paths_select_among_the_new_files(repository):
    repository.write({"tests/bad/a.py": UNUSED_PY, "tests/good/a.py": UNTYPED_PY})
    assert repository.lint("tests/good", "old").code == 0
    assert failed_tools(repository.lint("tests/bad/a.py")) == ["ruff"]
    assert repository.lint("tests/absent").code == 2


def test_a_missing_tool_fails(repository):
    repository.write({"tests/a.py": UNTYPED_PY})
    (repository.root / ".venv").unlink()
    done = repository.lint()
    assert failed_tools(done) == ["ruff"] and "scripts/bootstrap" in done.out, done


@pytest.mark.parametrize(
    "tool, rules, name",
    [("clang-tidy", ".clang-tidy", "a.h"), ("tsc", "packaging/lint/tsconfig.json", "a.mjs")],
)
def test_broken_rules_fail(repository, tool, rules, name):
    repository.write({rules: '{"compilerOptions": {"misspelt": true}}', name: ""})
    assert failed_tools(repository.lint()) == [tool]


def test_a_tree_without_the_history_fails(repository):
    shutil.rmtree(repository.root / ".git")
    done = repository.lint()
    assert done.code == 1 and "git fetch --unshallow" in done.err, done


def test_tsc_has_the_version_that_checks_the_package():
    ours, package = (
        json.loads((env.ROOT / directory / "package.json").read_text())["devDependencies"]
        for directory in ("packaging/lint", "sdk/node")
    )
    assert ours["typescript-7"] == f"npm:typescript@{package['typescript']}"
    assert ours["@types/node"] == package["@types/node"]
