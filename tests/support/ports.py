# SPDX-License-Identifier: MIT
"""Free ports; no two tests of this machine share a port.

The ports lie below the ephemeral range, because there a reconnecting loopback socket could connect
to itself. A port is taken until the process exits: the registry is a locked file of "port pid"
lines.
"""

import fcntl
import os
import random
import socket
import tempfile

FIRST, LAST = 20000, 32000
_registry = os.path.join(tempfile.gettempdir(), f"zmqnet-test-ports.{os.getuid()}")
_random = random.SystemRandom()


def _alive(pid):
    return os.path.exists(f"/proc/{pid}")


def _is_free(port):
    with socket.socket() as s:
        s.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            s.bind(("", port))
        except OSError:
            return False
        return True


def take(count, above=()):
    """`count` free ports, reserved until this process exits. The ports at these distances `above`
    each port are reserved too."""
    with open(_registry, "a+") as f:
        fcntl.flock(f, fcntl.LOCK_EX)
        f.seek(0)
        taken = {int(port): int(pid) for port, pid in (line.split() for line in f)}
        living = set(filter(_alive, set(taken.values())))
        taken = {port: pid for port, pid in taken.items() if pid in living}
        ours = []
        while len(ours) < count:
            port = _random.randrange(FIRST, LAST - max(above, default=0))
            group = [port, *(port + more for more in above)]
            if all(p not in taken and _is_free(p) for p in group):
                taken.update(dict.fromkeys(group, os.getpid()))
                ours.append(port)
        f.truncate(0)
        f.writelines(f"{port} {pid}\n" for port, pid in taken.items())
    return ours
