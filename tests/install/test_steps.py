# SPDX-License-Identifier: MIT
"""The selection of steps and subjects in scripts/check/test."""

import re
import runpy
import subprocess

from support.env import BUILD, ROOT

SCRIPT = ROOT / "scripts/check/test"
RUNNER = runpy.run_path(str(SCRIPT))


def test_the_workflow_has_a_job_for_every_step():
    workflow = (ROOT / ".github/workflows/ci.yml").read_text()
    jobs = re.search(r"step: \[(.*)\]", workflow)[1].split(", ")
    assert jobs == [*RUNNER["STEPS"], "compilers"]


def test_make_test_has_a_quick_test_of_every_subject():
    def has_quick_test(directory):
        texts = (path.read_text() for path in (ROOT / directory).rglob("test_*.py"))
        return any(re.search(r"(?m)^@pytest.mark.quick$", text) for text in texts)

    directories = RUNNER["process_subjects"]().values()
    assert [directory for directory in directories if not has_quick_test(directory)] == []


def test_a_subject_selects_exactly_the_unit_tests_in_its_directory():
    layers = RUNNER["directories_with"]("test_*.c", "tests/unit")
    assert layers.issuperset(RUNNER["LAYERS_WITH_THREADS"])
    built = {test["name"] for test in RUNNER["Build"](BUILD).unit_tests()}
    for layer in layers:
        sources = (ROOT / "tests/unit" / layer).rglob("test_*.c")
        selected = {test["name"] for test in RUNNER["Build"](BUILD, layers=[layer]).unit_tests()}
        assert selected == built & {path.stem.removeprefix("test_") for path in sources}, layer


def test_an_unknown_name_fails_and_lists_the_known_names():
    done = subprocess.run([SCRIPT, "bakcup"], capture_output=True, text=True)
    assert done.returncode == 1 and " backup " in done.stderr and " asan " in done.stderr
