# SPDX-License-Identifier: MIT
"""A managed cluster, whose machines are processes of the built command."""

import base64
import json

import zmq
from zmq.utils import z85

from support import env
from support.mesh import Mesh
from support.netns import NetnsMesh
from support.proc import run
from support.wait import wait_until


class Managed:
    """The operations of a managed cluster, for a Mesh or a NetnsMesh. Each machine has the
    directory of its name. No test may log a token."""

    def __init__(self, count=3):
        super().__init__(count, run=0)
        self.path.unlink()
        self.tokens = []

    def listen(self, name):
        return f"127.0.0.1:{self.port[name]}"

    def launch(self, name, *args, token=None):
        """Start the machine, without waiting for it."""
        join = ["env", f"ZMQNET_JOIN={token}"] if token else []
        argv = *join, env.ZMQNET, "serve", "--data", name, "--listen", self.listen(name), *args
        self.adopt(name, self.spawn_at(name, *argv))
        return self.procs[name]

    def begin(self, name, *args, token=None):
        proc = self.launch(name, *args, token=token)
        wait_until(
            lambda: proc.out.matching("^ready ") or proc.code is not None, 30, f"{name} is ready"
        )
        assert proc.code is None, f"{proc} ended"

    def create(self, name):
        self.begin(name, "--create", "-n", name)

    def add(self, name, *args, by="alpha"):
        self.begin(name, "-n", name, token=self.invite(*args, at=by))

    def form(self, count=3):
        """The first machines form a cluster."""
        self.create(self.names[0])
        for name in self.names[1:count]:
            self.add(name)
        self.wait_members(*self.names[:count])

    def refusal(self, name, *args, token=None):
        """Start a machine that must exit with an error, and return its output."""
        proc = self.launch(name, *args, token=token)
        assert proc.wait(40) != 0
        return proc.err.text()

    # ---- commands ----

    def run_at(self, _name, *argv, **kwargs):
        return run(*argv, cwd=self.dir, **kwargs)

    def at(self, name, *args, **kwargs):
        """Run a command through the local socket of this machine."""
        return self.run_at(name, env.ZMQNET, *args, "--data", name, seconds=60, **kwargs)

    def operate(self, *args, at="alpha"):
        """Run `zmqnet cluster`, which must succeed. A busy machine may have made a peer seem to be
        down, so the command is repeated."""
        done = None

        def succeeds():
            nonlocal done
            done = self.at(at, "cluster", *args)
            assert (
                done.code == 0 or "cannot take part" in done.err or "not stored" in done.err
            ), done
            return done.code == 0

        wait_until(succeeds, 30, f"{args[0]} succeeds")
        return done

    def fails(self, *args, at="alpha"):
        """Run `zmqnet cluster`, which must fail, and return its error."""
        done = self.at(at, "cluster", *args)
        assert done.code != 0 and done.out == "", done
        return done.err

    def invite(self, *args, at="alpha"):
        self.tokens.append(self.operate("invite", *args, at=at).out.strip())
        return self.tokens[-1]

    def append(self, text, at="alpha"):
        done = self.at(at, "send", "--ordered", "-t", "40s", text)
        assert done.code == 0, done

    def health(self, at="alpha"):
        """The report of this machine. A machine that is starting may write log lines before its
        local socket exists, so this waits for an answer."""
        return wait_until(
            lambda: self.at(at, "status", "--json").json.get("health"), 30, f"{at} answers"
        )

    def health_at(self, name):
        """For `source` of reports()."""
        return lambda: self.health(name)

    # ---- what the machines know ----

    def file(self, name):
        return json.loads((self.dir / name / "cluster.json").read_text())

    def state(self, name):
        return self.file(name)["zmqnet_cluster"]

    def roles(self, name):
        return {replica["name"]: replica["log"] for replica in self.file(name)["replicas"]}

    def public_key(self, name):
        return zmq.curve_public(self.state(name)["secret_key"].encode()).decode()

    def wait_members(self, *names):
        """Return when these machines vote, according to each of them, and there is no other."""

        def has_them(name):
            logs = self.at(name, "status", "--json", "-n", name).json.get("logs", [])
            members = [{m["name"]: m["role"] for m in log["members"]} for log in logs]
            return members == [self.roles(name)] == [dict.fromkeys(names, "member")]

        for name in names:
            wait_until(lambda name=name: has_them(name), 30, f"{name} knows {names}")
            # Only this command also waits for the machine's vote in the system log.
            wait_until(lambda name=name: self.at(name, "wait", "--log").code == 0, 30, "wait --log")

    def texts(self, name):
        """The entries that the machine's process has applied."""
        return [line.split(" ", 3)[3] for line in self.procs[name].out.matching("^apply ")]

    def wait_applied(self, text, *names):
        for name in names:
            wait_until(lambda name=name: text in self.texts(name), 30, f"{name} applies {text}")

    def set_aside(self, name):
        return sorted((self.dir / name).glob("aside-*"))

    def key_file(self, secret_key):
        """Write a key file for wire.Client."""
        path = self.dir / f"{z85.decode(secret_key).hex()[:8]}.key"
        public_key = zmq.curve_public(secret_key.encode()).decode()
        path.write_text(
            f'curve\n    public-key = "{public_key}"\n    secret-key = "{secret_key}"\n'
        )
        return path

    def _check(self):
        super()._check()
        for proc in self._all:
            output = proc.out.text() + proc.err.text()
            for token in self.tokens:
                assert token[12:54] not in output and secret_key_of(token) not in output, proc


class Cluster(Managed, Mesh):
    """with Cluster() as cluster: no machine runs yet."""


class Counters(Cluster):
    """The machines run examples/service_counter.c."""

    def launch(self, name, *_, token=None):
        variables = {"NAME": name, "DATA": name, "LISTEN": self.listen(name)}
        variables |= {"JOIN": token} if token else {}
        variables = {f"ZMQNET_{key}": value for key, value in variables.items()}
        self.adopt(name, self.spawn(env.BUILD / "service-counter", extra_env=variables))
        return self.procs[name]

    def begin(self, name, *_, token=None):
        self.launch(name, token=token)
        self.health(name)

    def count(self, at="alpha"):
        """Return the next number."""
        done = self.at(at, "send", "--ordered", "--json", "-t", "40s", "next")
        assert done.code == 0, done
        return int(done.json["reply"])


class NetnsCluster(Managed, NetnsMesh):
    """Each machine has a network namespace, and listens on all of its addresses."""

    run_at = NetnsMesh.run_at

    def listen(self, name):
        return "0.0.0.0"

    def move(self, name, address):
        """Replace the machine's address."""
        for words in ("flush",), ("add", f"{address}/24"):
            assert self.run_at(name, "ip", "addr", *words, "dev", "eth0").code == 0
        self.address[name] = address


def secret_key_of(token):
    """The secret key in a token, in Z85."""
    return z85.encode(base64.urlsafe_b64decode(token + "==")[9:41]).decode()
