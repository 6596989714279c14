# SPDX-License-Identifier: MIT
"""The tests of the packages use the same harness as all other tests; see tests/support."""

from support.plugin import *  # noqa: F401,F403
