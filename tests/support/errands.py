# SPDX-License-Identifier: MIT
"""Replicas of support/errands.c, a service in C with timers and tasks."""

from support import build
from support.log import Log
from support.wait import wait_until

HOUR_MS = 3_600_000


class Errands(Log):
    def __init__(self, count=1, keyed=False, **variables):
        super().__init__(count, keyed)
        self.variables = variables

    def spawn_replica(self, name, **variables):
        variables = {"zmqnet_name": name, "zmqnet_data": name, **self.variables, **variables}
        settings = (f"{key.upper()}={value}" for key, value in variables.items())
        return self.spawn("env", *settings, build.program("errands.c"))

    def run(self, *names, **variables):
        for name in names or self.names:
            if name in self.running():
                assert self.end(name) == 0
            self.adopt(name, self.spawn_replica(name, **variables))
        self.wait_complete()

    def attempt(self, line):
        """The result of an append, whatever it is."""
        return self.append(line, "-t", "15s").json

    def do(self, line):
        result = self.attempt(line)
        assert result["ok"], result
        return result.get("reply")

    def tool(self, *args):
        """The output of a subcommand that must succeed."""
        done = self.zmqnet(*args, "-t", "60s", seconds=120)
        assert done.code == 0, done
        return done

    def count(self, name):
        return int(self.tool("query", f"count {name}").out)

    def wait_count(self, name, n):
        wait_until(lambda: self.count(name) >= n, 30, f"{name} is counted {n} times")

    def items(self, state="any", *args):
        return self.tool("work", "--json", "--state", state, *args).jsons

    def wait_items(self, state, n, *args):
        def listed():
            items = self.items(state, *args)
            return len(items) == n and [items]

        return wait_until(listed, 60, f"{n} items are in the state {state}")[0]

    def attempts(self, id=""):
        """The numbers of a task's attempts, in all processes so far."""
        lines = (line for proc in self._all for line in proc.out.matching(f"^attempt {id}"))
        return [int(line.split()[2]) for line in lines]

    def repair(self):
        (self.dir / "repaired").touch()
