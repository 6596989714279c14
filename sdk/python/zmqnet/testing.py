# SPDX-License-Identifier: MIT
"""Unit tests for services.

Sandbox runs the class of a service in the test's own thread:

    def test_shop():
        shop = zmqnet.testing.Sandbox(Shop)
        assert shop.call(Shop.sell, "tea", 2) == 8

check_upgrades() tries the class on the states that Sandbox.save() has written for earlier releases.
"""

from .service.testing import Sandbox
from .service.upgrades import check_upgrades

__all__ = ["Sandbox", "check_upgrades"]
