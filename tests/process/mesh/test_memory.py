# SPDX-License-Identifier: MIT
"""An idle replica gives back the memory that a burst took."""

import re

import pytest

from support import bursts, env, python
from support.log import Log
from support.wait import wait_until

MANIFEST = (env.ROOT / "deploy/kubernetes/zmqnet.yml").read_text()
REQUEST_MIB = int(re.search(r"requests: .*memory: (\d+)Mi", MANIFEST)[1])


@pytest.mark.limit(120)
@python.unsanitized
@pytest.mark.parametrize(
    "burst, limit_mib",
    [
        (bursts.lagging_follower, REQUEST_MIB // 2),  # a single log leaves half to its state
        (bursts.many_clients, REQUEST_MIB // 2),
        (bursts.several_logs, REQUEST_MIB),
    ],
)
def test_an_idle_replica_fits_the_request_of_our_manifest(burst, limit_mib):
    with Log() as log:
        burst(log)
        wait_until(
            lambda: max(bursts.resident_mib(log).values()) < limit_mib,
            30,
            "the memory is given back",
        )
