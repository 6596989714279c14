# SPDX-License-Identifier: MIT
"""Replicas of support/chores.c, a service in C whose timers and tasks go wrong on request."""

from support import build
from support.log import Log
from support.web import Web


class Chores(Log):
    def __init__(self, count=3):
        super().__init__(count)
        self.web = Web(self)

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

    def metrics(self, name):
        """Return the service's samples at one replica, without the prefix of their names."""
        lines = self.web.get(name, "/metrics").text.splitlines()
        samples = (line.rsplit(" ", 1) for line in lines if line.startswith("zmqnet_service_"))
        return {key.removeprefix("zmqnet_service_"): float(value) for key, value in samples}
