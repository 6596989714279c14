# SPDX-License-Identifier: MIT
"""The counters of the README, followed to the letter with the installed library (support/pages.py)."""

import pytest
from test_guides import _environment, _reader, pytestmark  # noqa: F401 - the skip is ours too

from support import env

README = env.ROOT / "README.md"


@pytest.mark.limit(120)
def test_the_counters_count_and_grow_to_three_replicas(reader):
    with reader:
        reader.follow(README)
