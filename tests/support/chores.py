# SPDX-License-Identifier: MIT
"""Replicas of support/chores.c, a service in C whose timers and tasks go wrong on request."""

import fcntl

from support import build
from support.log import Log
from support.web import Web


class Chores(Log):
    def __init__(self, count=3):
        super().__init__(count)
        self.web = Web(self)
        self._gate = (self.dir / "gate").open("w")
        fcntl.flock(self._gate, fcntl.LOCK_EX)

    def __exit__(self, *exception):
        self._gate.close()  # a replica cannot stop while its task hangs
        return super().__exit__(*exception)

    def run(self, *names, **options):
        """Start or restart these replicas. `options` are environment variables."""
        program = build.program("chores.c", libraries=("-lzmqnet-http",))
        for name in names:
            if name in self.running():
                assert self.end(name) == 0
            variables = options | {
                "zmqnet_peers": self.path,
                "zmqnet_name": name,
                "zmqnet_data": self.dir / name,
                "zmqnet_http": f"localhost:{self.web.port[name]}",
            }
            settings = (f"{key.upper()}={value}" for key, value in variables.items())
            self.adopt(name, self.spawn("env", *settings, program))

    def call(self, function):
        return self.append(function, "--log-name", "chores", "-t", "30s")

    def fix(self):
        (self.dir / "fixed").touch()
        self._gate.close()

    def metrics(self, name):
        """Return the service's samples at one replica, without the prefix of their names."""
        lines = self.web.get(name, "/metrics").text.splitlines()
        samples = (line.rsplit(" ", 1) for line in lines if line.startswith("zmqnet_service_"))
        return {key.removeprefix("zmqnet_service_"): float(value) for key, value in samples}
