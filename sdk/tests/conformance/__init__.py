# SPDX-License-Identifier: MIT
"""The scenarios that both packages must pass. See README.md."""
