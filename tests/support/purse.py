# SPDX-License-Identifier: MIT
"""Replicas of support/purse.c, a service in C with four releases."""

import fcntl

from support import build
from support.log import Log
from support.wait import wait_until
from support.web import Web

NOT_YET = 501


class Purse(Log):
    def __init__(self, count=1, **variables):
        super().__init__(count)
        self.variables = variables
        self.web = Web(self)
        self._gate = (self.dir / "gate").open("w")
        fcntl.flock(self._gate, fcntl.LOCK_EX)

    def __exit__(self, *exception):
        self._gate.close()  # a replica cannot stop while its migration is held
        return super().__exit__(*exception)

    def launch(self, version, *names, **variables):
        """Start or restart these replicas (default: all), without waiting for them. All of them
        have stopped before the first one starts."""
        program = build.program("purse.c", libraries=("-lzmqnet-http",))
        names = names or self.names
        for name in set(names) & set(self.running()):
            assert self.end(name) == 0
        for name in names:
            settings = {
                "version": version,
                "zmqnet_name": name,
                "zmqnet_data": name,
                "zmqnet_http": f"localhost:{self.web.port[name]}",
                **self.variables,
                **variables,
            }
            argv = (f"{key.upper()}={value}" for key, value in settings.items())
            self.adopt(name, self.spawn("env", *argv, program))

    def deploy(self, version, *names, **variables):
        """One step of a deploy script. Returns the result of `zmqnet wait --log`."""
        self.launch(version, *names, **variables)
        done = self.zmqnet("wait", "--log", "-t", "60s", seconds=90)
        assert done.code == 0, done
        return done

    def refusal(self, version, **variables):
        """The only replica must refuse to run. Returns its last line."""
        self.launch(version, **variables)
        assert self.procs["alpha"].wait(30) == 1
        return self.procs["alpha"].err.all()[-1]

    def attempt(self, line):
        return self.append(line, "-t", "30s").json

    def do(self, line):
        """Repeats the call while the leader's release cannot run it, as a client must."""
        result = wait_until(
            lambda: (result := self.attempt(line)).get("code") != NOT_YET and result, 60, line
        )
        assert result["ok"], result
        return result["reply"]

    def balance(self):
        done = self.zmqnet("query", "balance", "-t", "30s", seconds=60)
        assert done.code == 0, done
        return done.out.strip()

    def fix(self):
        """Remove the cause of every fault."""
        (self.dir / "fixed").touch()
        self._gate.close()

    def migrations(self):
        """The numbers of the migrations that have run to their end, in all processes so far."""
        lines = (line for proc in self._all for line in proc.out.matching("^migration "))
        return [int(line.split()[1]) for line in lines]

    def status(self, name):
        return self.view(name)["logs"][0]

    def wait_standing(self, name, standing):
        wait_until(lambda: self.status(name)["standing"] == standing, 60, f"{name} is {standing}")

    def codes(self):
        return [(problem["code"], problem["machine"]) for problem in self.health()["problems"]]

    def wait_codes(self, *codes):
        """Wait until the health report has exactly these pairs of a code and a machine."""
        try:
            wait_until(lambda: self.codes() == list(codes), 30, f"the problems are {codes}")
        except AssertionError as error:
            raise AssertionError(f"{error}\n{self.zmqnet('status').out}") from None

    def probes(self, name):
        """The HTTP statuses of the liveness probe and the readiness probe."""
        return [self.web.get(name, path).code for path in ("/livez", "/readyz")]

    def backups(self, name="alpha"):
        return sorted((self.dir / name / "upgrades").iterdir())
