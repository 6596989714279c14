# SPDX-License-Identifier: MIT
"""A peers file and its replicas, as processes of the built command."""

import collections
import json
import pathlib
import re
import signal
import tempfile

from support import build, env, ports, wire
from support.proc import Proc, zmqnet
from support.wait import wait_until

NAMES = (
    "alpha",
    "bravo",
    "charlie",
    "delta",
    "echo",
    "foxtrot",
    "golf",
    "hotel",
    "india",
    "juliett",
    "kilo",
    "lima",
    "mike",
    "november",
    "oscar",
    "papa",
    "quebec",
    "romeo",
    "sierra",
    "tango",
    *(f"r{i}" for i in range(21, 67)),
)

UP, DOWN, SUSPECT = 2, 3, 5  # states of a peer, with the numbers of proto/zmqnet.proto

NEVER = "100s"  # for each of the three tries of `zmqnet send`: run() kills the command before

Delivery = collections.namedtuple("Delivery", "origin id text")


def peers_text(port_of, host="127.0.0.1"):
    """A peers file in the shape of the legacy program."""
    replicas = [
        {
            "pid": 1000 + i,
            "name": name,
            "address": f"{host}:{port}",
            "host": "apollo",
            "ipaddr": "127.0.0.1",
            "port": port,
        }
        for i, (name, port) in enumerate(port_of.items())
    ]
    info = {"num_replicas": len(replicas), "updated": "2017-07-13T13:36:53.158Z"}
    return json.dumps({"info": info, "replicas": replicas}, indent=2) + "\n"


class Mesh:
    """Replicas of a peers file, in a directory of their own.

    with Mesh(3) as mesh: all three run and are connected.  Mesh(3, run=1): only alpha runs.
    obedient: names of the replicas that run replica.c.
    keyed: with the keys of `keys init`; client() uses the key of "client".
    After a successful block each running replica must exit with 0 on SIGTERM. After a failure the output of
    all processes is printed. All processes are killed in both cases.
    """

    def __init__(self, count=3, run=None, host="127.0.0.1", obedient=(), keyed=False):
        self.names = NAMES[:count]
        self._obedient = obedient
        self._run = self.names[: count if run is None else run]
        self._scratch = tempfile.TemporaryDirectory(prefix="zmqnet-test-")
        self.dir = pathlib.Path(self._scratch.name)
        self.port = dict(zip(self.names, ports.take(count)))
        self.path = self.dir / "peers.json"
        self.path.write_text(peers_text(self.port, host))
        if keyed:
            self.make_keys()
        self.environment = {}  # of every process that spawn() starts
        self.procs = {}
        self.kills = collections.Counter()
        self._incarnations = collections.defaultdict(list)
        self._all = []

    def make_keys(self):
        made = self.zmqnet("keys", "init")
        assert made.code == 0, made

    def edit_peers(self, change):
        """Replace the peers file: `change` gets it as a dict."""
        file = json.loads(self.path.read_text())
        change(file)
        new = self.path.with_suffix(".new")
        new.write_text(json.dumps(file, indent=2))
        new.replace(self.path)

    def key_of(self, name):
        """The file with its secret key."""
        return self.dir / "keys" / f"{name}.key"

    def public_key(self, name):
        """What the peers file says; None: nothing."""
        replicas = json.loads(self.path.read_text())["replicas"]
        return next((r.get("key") for r in replicas if r["name"] == name), None)

    def endpoint(self, name):
        return f"tcp://127.0.0.1:{self.port[name]}"

    # ---- processes ----

    def spawn(self, *argv, **kwargs):
        """Start any process; the mesh prints its output after a failure, and kills it at the end."""
        kwargs.setdefault("cwd", self.dir)
        kwargs["extra_env"] = self.environment | (kwargs.get("extra_env") or {})
        proc = Proc(argv, **kwargs)
        self._all.append(proc)
        return proc

    def path_of(self, name):
        """The peers file of this replica."""
        return self.path

    def spawn_zmqnet(self, *args, **kwargs):
        return self.spawn(env.ZMQNET, "-p", self.path, *args, **kwargs)

    def start(self, *names, args=(), argv=None):
        """Start replicas, and return when each is ready. argv: another program."""
        for name in names:
            command = argv or [env.ZMQNET, "-p", self.path_of(name), "serve", "-n", name, *args]
            self.adopt(name, self.spawn_at(name, *command))
        for name in names:
            self.wait_ready(name)

    def spawn_at(self, _name, *argv):
        """Start a process on the machine of this replica."""
        return self.spawn(*argv)

    def adopt(self, name, proc):
        """This process is the replica `name` from now on."""
        self.procs[name] = proc
        self._incarnations[name].append(proc)

    def start_obedient(self, *names):
        """Start replicas whose handler obeys the message (replica.c). A line on stdin releases held
        answers."""
        for name in names:
            self.start(name, argv=[build.program("replica.c"), self.path_of(name), name])

    def wait_ready(self, name):
        proc = self.procs[name]
        said = r'^ready |"event":"ready"'
        wait_until(lambda: proc.out.matching(said) or proc.code is not None, 5, f"{name} is ready")
        assert proc.code is None, f"{proc} ended"

    def running(self):
        return [name for name, proc in self.procs.items() if proc.code is None]

    def linked(self, *names):
        """Return when each of these replicas (default: all running ones) sees the others up."""
        names = names or self.running()
        for name in names:
            self.wait_up(name, names)

    def wait_up(self, name, others):
        """Return when replica `name` sees all of the others up, or suspect."""
        others = set(others) - {name}

        def up():
            return {peer.name for peer in client.status().peers if peer.state in (UP, SUSPECT)}

        with self.client(name) as client:
            wait_until(lambda: others <= up(), 10, f"{name} sees {sorted(others)} up")

    def wait_refused(self, name, other):
        """Return when replica `name` has found the port of `other` closed."""

        def refused():
            peers = {peer.name: peer for peer in client.status().peers}
            return peers[other].state == DOWN and wire.cause(peers[other]) == "REFUSED"

        with self.client(name) as client:
            wait_until(refused, 10, f"{name} sees {other} down")

    def kill(self, name):
        """SIGKILL. The others may not know yet."""
        self.kills[name] += 1
        self.procs[name].kill()

    def lose(self, name):
        """SIGKILL; return when the other running replicas know."""
        self.kill(name)
        for other in self.running():
            self.wait_refused(other, name)

    def pause(self, name):
        self.procs[name].pause()

    def resume(self, name):
        self.procs[name].signal(signal.SIGCONT)

    def end(self, name):
        """SIGTERM; returns the exit code."""
        self.procs[name].signal(signal.SIGTERM)
        return self.procs[name].wait()

    def finish(self):
        """SIGTERM to all running replicas; each must exit with 0. After this deliveries() is
        complete."""
        names = self.running()
        for name in names:
            self.resume(name)
            self.procs[name].signal(signal.SIGTERM)
        codes = {name: self.procs[name].wait() for name in names}
        assert not any(codes.values()), f"exit codes on SIGTERM: {codes}"

    # ---- what it says ----

    def zmqnet(self, *args, **kwargs):
        """Run a command on this mesh to completion."""
        kwargs.setdefault("cwd", self.dir)
        return zmqnet("-p", self.path, *args, **kwargs)

    def health(self, *args):
        """The health report of `zmqnet status`. With -n, there is none until the replica answers."""
        return wait_until(
            lambda: self.zmqnet("status", "--json", *args).json.get("health"), 30, "a health report"
        )

    def reports(self, code, machine=None, remedy="", needs_person=None, source=None):
        """Wait until the health report has such a problem, and return the problem. `source` is a
        function that gets the report in another way than health()."""
        health = None

        def find():
            nonlocal health
            health = (source or self.health)()
            for problem in health["problems"]:
                assert not re.search(
                    "zmqnet|`|replica|shard|option|entry|director", problem["text"]
                ), problem
                if (
                    problem["code"] == code
                    and machine in (None, problem["machine"])
                    and remedy.lower() in problem["remedy"].lower()
                    and needs_person in (None, problem["needs_person"])
                ):
                    return problem

        try:
            return wait_until(find, 60, f"the health report has {code}")
        except AssertionError as error:
            raise AssertionError(f"{error}\nThe last report: {health}") from None

    def send(self, *args, via="bravo", **kwargs):
        return self.zmqnet("send", "-n", via, "--json", *args, **kwargs)

    def send_for(self, code, *args, **kwargs):
        """Send until the exit code is `code`, and return this result. On a busy machine the receipt may come after
        the time limit of the command."""
        return wait_until(
            lambda: (done := self.send(*args, **kwargs)).code == code and done,
            5,
            f"a message with exit code {code}",
        )

    def client(self, name, sort="req", key="client"):
        """key: whose key is used if the mesh has keys."""
        server_key = self.public_key(name)
        return wire.Client(
            self.port[name], sort, key=server_key and self.key_of(key), server_key=server_key
        )

    def deliveries(self, name, text=None):
        """Messages that the handler of `name` got in this incarnation, or only those with this
        text."""
        return [d for d in _deliveries(self.procs[name]) if text is None or d.text == text]

    def deliveries_ever(self, name):
        """The same for all incarnations since the first start()."""
        return [d for proc in self._incarnations[name] for d in _deliveries(proc)]

    def wait_delivered(self, name, text, seconds=5):
        return wait_until(lambda: self.deliveries(name, text), seconds, f"{name} delivers {text!r}")

    def view(self, name):
        """The output of `status --json -n NAME`. On a busy machine the first query may fail."""

        def answered():
            printed = self.zmqnet("status", "--json", "-n", name).json
            return printed if "peers" in printed else None

        return wait_until(answered, 5, f"{name} answers status")

    def counters(self, name):
        return self.view(name)["counters"]

    def wait_counted(self, name, counter, at_least=1):
        return wait_until(
            lambda: self.counters(name)[counter] >= at_least,
            5,
            f"{name} counts {at_least} {counter}",
        )

    def peer(self, name, of):
        """The delivery of `of` in the view of `name`."""
        return peers_of(self.view(name))[of]

    def member(self, name, of):
        """`of` in the only log of `name`; with the role "none" if it is not in the configuration."""
        [log] = self.view(name)["logs"]
        return next(
            (member for member in log["members"] if member["name"] == of),
            {"role": "none", "match_index": 0},
        )

    def wire_peer(self, name, of):
        """The same as a message of the wire, without running the command."""
        with self.client(name) as client:
            return next(peer for peer in client.status().peers if peer.name == of)

    # ---- incarnation ----

    def __enter__(self):
        try:
            if self._run:
                self.start(*(name for name in self._run if name not in self._obedient))
                self.start_obedient(*self._obedient)
                self.linked()
        except BaseException:
            self._close(failed=True)
            raise
        return self

    def __exit__(self, kind, _value, _trace):
        failed = True
        try:
            if kind is None:
                self.finish()
                self._check()
                failed = False
        finally:
            self._close(failed)

    def _check(self):
        """Rules for every test: no sanitizer report, and no incarnation ran a handler twice for the
        same id."""
        for proc in self._all:
            assert not proc.crash_lines(), proc.crash_lines()
            ids = [d.id for d in _deliveries(proc) if not d.id.startswith("0" * 16)]
            assert len(ids) == len(set(ids)), f"{proc} ran a handler twice for one id"

    def _close(self, failed):
        for proc in self._all:
            proc.kill()
        for proc in self._all if failed else ():
            proc.show()
        self._scratch.cleanup()


def _deliveries(proc):
    split = (line.split(" ", 3) for line in proc.out.matching("^deliver ")) if proc.out else ()
    return [Delivery(*(parts[1:] + [""])[:3]) for parts in split]


def peers_of(view):
    return {peer["name"]: peer for peer in view["peers"]}
