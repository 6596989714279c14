# SPDX-License-Identifier: MIT
"""Unit tests for services.

Sandbox runs the class of a service in the test's own thread:

    def test_shop():
        shop = zmqnet.testing.Sandbox(Shop)
        assert shop.call(Shop.sell, "tea", 2) == 8
"""

from .service.testing import Sandbox

__all__ = ["Sandbox"]
