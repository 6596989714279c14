# SPDX-License-Identifier: MIT
"""The `zmqnet` that pip installs: it becomes the C program. That one lies inside the package,
because in a portable wheel it finds its libraries by a relative path. This module lies beside the
package, whose import would take longer than most commands."""

import os
import signal
import sys


def main() -> None:
    # Python ignores these two, which the program would inherit.
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    signal.signal(signal.SIGXFSZ, signal.SIG_DFL)
    program = os.path.join(os.path.dirname(__file__), "zmqnet", "bin", "zmqnet")
    os.execv(program, [program, *sys.argv[1:]])
