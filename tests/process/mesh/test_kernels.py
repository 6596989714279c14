# SPDX-License-Identifier: MIT
"""Older kernels and sandboxes, imitated by refusing what they lack."""

import errno

import pytest

from support import build, env, proc
from support.smoke import smoke

# The same numbers on x86 and Arm.
CALLS = {"io_uring_setup": 425, "io_uring_enter": 426, "io_uring_register": 427, "close_range": 436}
AFTER_LINUX_4_18 = (424, 1023)

pytestmark = pytest.mark.limit(60)


def test_the_system_calls_of_linux_4_18_are_enough():
    smoke(build.program("refuse.c"), *AFTER_LINUX_4_18, errno.ENOSYS, env.ZMQNET)


@pytest.mark.parametrize("call", CALLS)
def test_zmqnet_works_in_a_sandbox_that_forbids_a_call(call):
    smoke(build.program("refuse.c"), CALLS[call], CALLS[call], errno.EPERM, env.ZMQNET)


@pytest.mark.parametrize("call", ["io_uring_setup", "io_uring_enter"])
def test_a_node_that_the_program_drives_needs_no_ring(call):
    done = proc.run(
        build.program("refuse.c"),
        CALLS[call],
        CALLS[call],
        errno.EPERM,
        env.BUILD / "tests/test_contracts",
        "another_thread_goes_on_driving",
        seconds=50,
    )
    assert done.code == 0 and "PASSED  ] 1 test" in done.err, done


@pytest.mark.parametrize("variables", [["WITHOUT_WRITE=1"], []], ids=["5.4", "5.6"])
def test_the_log_works_with_the_io_uring_of_older_kernels(variables):
    smoke("env", f"LD_PRELOAD={build.preload('old_uring.c')}", *variables, env.ZMQNET)
