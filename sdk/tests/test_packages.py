# SPDX-License-Identifier: MIT
"""sdk/python and sdk/node: programs as users write them, with the library of this build."""

import contextlib
import json
import os
import re
import shlex
import signal
import sys

import pytest

from support import env, kv, nodejs, ports
from support.mesh import Mesh, peers_text
from support.wait import wait_until
from support.web import Web

PACKAGE = env.ROOT / "sdk/python"
pytestmark = pytest.mark.skipif(
    env.sanitizers() != "", reason="interpreters cannot load a sanitized library"
)


def python(mesh, text, *args):
    """Start a program beside the peers file."""
    return mesh.spawn(
        "env",
        f"PYTHONPATH={PACKAGE}",
        f"LD_LIBRARY_PATH={env.BUILD / 'src'}",
        sys.executable,
        "-B",
        "-c",
        text,
        *args,
    )


def node(mesh, program, *args):
    """Start a file of programs/ beside the peers file."""
    return nodejs.start(mesh, program, *args)


def run(mesh, text, *args):
    """Its output as JSON, at its end."""
    proc = python(mesh, "import asyncio, json, os, sys, threading, zmqnet\n" + text, *args)
    assert proc.wait() == 0, proc.err.text()
    proc.out.finish()
    return json.loads(proc.out.text())


def readme(package, title):
    """The program below a heading."""
    text = (env.ROOT / "sdk" / package / "README.md").read_text()
    return re.search(f"^#+ {title}\n.*?```\\w+\n(.*?)```", text, re.S | re.M)[1]


@pytest.mark.quick
def test_a_failed_call_raises_an_exception_with_its_outcome():
    """Each failure is an exception that has the outcome."""
    with Mesh(obedient=("bravo",)) as mesh:
        said = run(
            mesh,
            """
def outcome(call, *args, **more):
    try:
        return [call(*args, **more).reply.decode()]
    except zmqnet.Error as error:
        return [type(error).__name__, str(error), {d.name: d.outcome for d in error.receipt.deliveries.values()}]
with zmqnet.Client("peers.json") as mesh:
    print(json.dumps([outcome(mesh.ask, "bravo", text) for text in ("hello", "refuse 42 no thanks")]
        + [outcome(mesh.send, b"refuse 42 at bravo")]))
""",
        )
        assert said[0] == ["got hello"]
        assert said[1] == ["Refused", "no thanks", {"bravo": "refused"}]
        assert said[2][0] in ("NoQuorum", "Refused") and said[2][2]["bravo"] == "refused"


def test_a_call_without_any_replica_raises_never_sent():
    with Mesh(run=0) as mesh:
        assert (
            run(
                mesh,
                """
try:
    zmqnet.Client("peers.json", timeout=0.3).send("hello")
except zmqnet.NeverSent as error:
    print(json.dumps(error.receipt.via))""",
            )
            == ""
        )


def test_errors_of_a_log_say_what_to_do():
    """Regression: "the node is closing", "the quorum was not reached", or code 1 in place of 70000."""
    with Mesh(1, run=0) as mesh:
        said = run(
            mesh,
            """
class State:
    loads = True
    def apply(self, entry):
        raise KeyError("colour") if entry.body == b"key" else zmqnet.Refused(404, "no such item")
    def save(self):
        return "saved"
    def load(self, file):
        assert self.loads
said = []
def note(call, *args, **more):
    try:
        call(*args, **more)
    except (zmqnet.Error, TypeError, ValueError) as error:
        said.append(str(error))
    return said[-1]
note(zmqnet.Replica, "peers.json", "alpha", state={})
note(zmqnet.Refused, 70000)
with zmqnet.Replica("peers.json", "alpha") as replica, zmqnet.Client("peers.json") as client:
    note(replica.append, "x")
    note(client.append, "x")
replica = zmqnet.Replica("peers.json", "alpha", state=State())
with replica:
    note(replica.append, "key", timeout=20)
    note(replica.append, "no", timeout=20)
    os.system(sys.argv[1])  # a snapshot is taken
State.loads = False
with zmqnet.Replica("peers.json", "alpha", state=State()) as replica:
    while "has stopped at this replica" not in note(replica.append, "no"):
        said.pop()
print(json.dumps(said))""",
            f"{shlex.quote(str(env.ZMQNET))} -p peers.json backup copy >&2",
        )
        assert said[:6] == [
            "the state dict has no method `apply`. A state must define `apply`, `save` and `load`",
            "the code of a refusal must be from 1 to 65532, not 70000",
            "this replica has no replicated log. Create the Replica with state=",
            "the replicated log was not found, or does not accept this entry. If there are several logs, select one with `log`. "
            "Pass `shard_key` if and only if the log is sharded, and use a peers file with the same number of shards as the "
            "replicas. A log also rejects clients if `clients` is false, and queries if its state lacks `query`",
            "apply has failed: KeyError",
            "no such item",
        ]
        assert re.fullmatch(
            "the replicated log has stopped at this replica: .*the snapshot cannot be loaded.*",
            said[6],
        )


PREAMBLE = """
import asyncio, os, pickle, sys, zmqnet
def say(call, *args, **more):
    try:
        print(call(*args, **more), flush=True)
    except Exception as error:
        print(type(error).__name__, error, flush=True)
def state(**more):
    return type("State", (), {"apply": lambda s, e: None, "save": lambda s: "", "load": lambda s, f: None, **more})()
alpha, client = lambda **more: zmqnet.Replica("peers.json", "alpha", **more), zmqnet.Client("peers.json", timeout=20)
"""
MISTAKES = {  # what a user would have seen: the language, what is said now (output, then errors), the program
    "entries twice, a lost reply, an empty snapshot": (
        python,
        "ReplyLost.*been used.*been used.*1 MiB.*written nothing",
        PREAMBLE + """
with alpha(state=(used := state(apply=lambda s, e: bytes(2 << 20), save=lambda s: lambda file: "data"))) as replica:
    say(client.append, "x"), os.system(sys.argv[1])
say(replica.start), say(alpha(state=used).start)""",
    ),
    "entries twice, a lost reply, a late load": (
        node,
        "ReplyLost.*been used.*`load` of the state is async.*1 MiB",
        "mistakes_of_a_state.mjs",
    ),
    "a handler is dead after a refusal, which cannot be pickled": (
        python,
        "Refused no..Refused no",
        PREAMBLE + """
def refuse(*_):
    raise pickle.loads(pickle.dumps(zmqnet.Refused(404, ValueError("no" + chr(0xd800)))))
with alpha(state=state(apply=refuse)) as replica:
    replica.handler(refuse), say(client.ask, "alpha", "x"), say(client.append, "x")""",
    ),
    "a refusal is a success, or ends the process": (
        node,
        "Refused: RangeError.Refused: .object",
        "mistakes_in_refusals.mjs",
    ),
    "a crash at close, a port in use after a failed start": (
        node,
        "nowhere.*from 1 to 65532.*replica is closed",
        "mistakes_at_start_and_close.mjs",
    ),
    "a child hangs, a replica cannot stop itself": (
        python,
        r"Use a Client in the child\n0\n.*None(?!.*Traceback)",
        PREAMBLE + """
with alpha(state=state(apply=lambda s, e: replica.close())) as replica:
    if os.fork() == 0:
        sys.exit(say(replica.append, "x"))
    print(os.wait()[1]), say(client.append, "x", timeout=3)
with alpha() as replica:
    replica.handler(lambda message: say(replica.stop)), say(client.ask, "alpha", "x", timeout=3)""",
    ),
    "an async handler keeps the port": (
        python,
        "^1.None",
        PREAMBLE + """
async def main():
    replica, began = alpha(), asyncio.Event()
    @replica.handler
    async def wait(message):
        began.set(), await asyncio.Event().wait()
    async with replica:
        client.ask_async("alpha", "x").cancel(), await began.wait()
    print(len(asyncio.all_tasks())), say(alpha().start)
asyncio.run(main())""",
    ),
    "invalid argument, and no more": (
        python,
        "300 seconds.*number of replicas in.*majority.*state=dict",
        PREAMBLE
        + """
with alpha():
    say(client.send, "x", timeout=5000), say(client.send, "x", 9), say(client.send, "x", "most"), say(alpha, state=dict)""",
    ),
    "a wrong option does nothing, or ends the process": (
        node,
        "`timeout`.*`quorum`.*`quorum`.*be an object.*`qourum`.*`name`.*`state`.*`http`",
        "mistakes_in_options.mjs",
    ),
}


@pytest.mark.parametrize("seen", MISTAKES)
def test_a_mistake_in_a_program_gets_a_clear_error(seen):
    start, said, program = MISTAKES[seen]
    with Mesh(1, run=0) as mesh:
        proc = start(
            mesh,
            program,
            f"{shlex.quote(str(env.ZMQNET))} -p peers.json backup copy >&2",
        )
        assert proc.wait() == 0, proc.err.text()
        proc.out.finish(), proc.err.finish()
        assert re.search(said, proc.out.text() + proc.err.text(), re.S), (
            proc.out.text() + proc.err.text()
        )


JOBS = {
    python: PREAMBLE
    + """
import queue, subprocess
jobs = queue.Queue()
with alpha(state=state(), on_leadership=lambda term: term and jobs.put(subprocess.Popen("cat", stdin=subprocess.PIPE))):
    job = jobs.get()
    job.terminate(), job.stdin.close()
    print(job.wait() == -15)
""",
    node: "job_of_the_leader.mjs",
}


@pytest.mark.parametrize("start", JOBS)
def test_a_job_of_the_leader_can_be_terminated(start):
    with Mesh(1, run=0) as mesh:
        proc = start(mesh, JOBS[start])
        assert proc.wait(30) == 0 and proc.out.text().lower() == "true"


def test_a_replica_restarts_beside_the_workers_of_its_predecessor():
    program = PREAMBLE + """
with alpha(state=state(), http=sys.argv[1]) as replica:
    replica.append("x", timeout=20)
    if os.fork() == 0:
        print("worker", flush=True)
    os.read(0, 1)
    os._exit(0)
"""
    address = f"127.0.0.1:{ports.take(1)[0]}"
    with Mesh(1, run=0) as mesh, contextlib.ExitStack() as workers:
        for _ in range(2):
            proc = python(mesh, program, address)
            workers.callback(proc.close_stdin)
            wait_until(lambda: proc.out.all() or proc.code is not None, 30, "the worker")
            assert proc.code is None, proc.err.text()
            proc.signal(signal.SIGKILL)
            wait_until(lambda: proc.code is not None, 10, "the end of the replica")


def test_threads_loops_and_processes_share_a_client():
    """Regression: the process aborts, or workers of a web server lose three of four messages."""
    with Mesh() as mesh:
        acked = run(
            mesh,
            """
mesh, acked = zmqnet.Client("peers.json"), []
def work(text):
    acked.extend(mesh.send(f"{text}-{i}").have for i in range(20))
    async def loop():
        acked.extend(r.have for r in await asyncio.gather(*(mesh.send_async(f"{text}-loop-{i}") for i in range(20))))
    asyncio.run(loop())
def all_threads(name):
    threads = [threading.Thread(target=work, args=(f"{name}-{i}",)) for i in range(4)]
    [t.start() for t in threads], [t.join() for t in threads]
    return acked == [3] * 160
all_threads("parent")
for i in range(3):
    if (pid := os.fork()) == 0:
        acked.clear()
        os._exit(not all_threads(f"child-{i}"))
    assert os.waitpid(pid, 0)[1] == 0
acked.clear()
print(json.dumps(all_threads("again")))
""",
        )
        assert acked is True
        wait_until(
            lambda: len({d.text for d in mesh.deliveries("charlie")}) == 5 * 160, 10, "all messages"
        )


REPLICA = """
import logging, sys, zmqnet
logging.basicConfig(level=logging.ERROR)
replica = zmqnet.Replica("peers.json", sys.argv[1])

@replica.handler
def deliver(message):
    return {"int": 7, "dict": {}, "list": [1], "text": "grüße", "bytes": bytearray(b"ok"), "none": None,
            "large": bytes(17 << 20)}[message.body.decode()]

with replica:
    print("ready", sys.argv[1], flush=True)
    for line in sys.stdin:
        receipt = replica.send(line.strip())
        print(receipt.have, *(d.outcome for d in receipt.deliveries.values()), flush=True)
"""


@pytest.mark.parametrize("keyed", [False, True], ids=["no_keys", "keys"])
def test_a_handler_result_of_the_wrong_type_is_a_refusal(keyed):
    """Regression: after a handler has returned a dict, the replica never answers again."""
    with Mesh(run=0, keyed=keyed) as mesh:
        mesh.adopt("alpha", python(mesh, REPLICA, "alpha"))
        mesh.wait_ready("alpha")
        mesh.start("bravo", "charlie")
        mesh.linked()

        def answer(text):
            (peer,) = mesh.send(text, "--to", "alpha").json["peers"]
            return peer["outcome"], peer.get("reply", "")

        assert mesh.zmqnet("reload").code == 0
        for text, reply in (("text", "grüße"), ("bytes", "ok"), ("none", "")):
            assert answer(text) == ("acked", reply)
        for text, why in (
            ("int", "the result of the handler must be bytes or str, not int"),
            ("dict", "not dict"),
            ("list", "not list"),
            ("large", "limit"),
            ("unknown", "KeyError"),
        ):
            outcome, reply = answer(text)
            assert outcome == "refused" and why in reply, reply
        wait_until(lambda: mesh.procs["alpha"].err.matching("Traceback"), 10, "the traceback")
        mesh.procs["alpha"].write("none\n")
        wait_until(
            lambda: mesh.procs["alpha"].out.matching("^3 self acked acked$"), 10, "the receipt"
        )
        mesh.procs["alpha"].close_stdin()
        assert mesh.procs["alpha"].wait() == 0


def test_a_replica_starts_again_in_its_process():
    """Although the program keeps an exception, whose traceback refers to everything that was called."""
    with Mesh(1, run=0) as mesh:
        assert (
            run(
                mesh,
                """
kept = []
async def fail(replica):
    await replica.ask_async("alpha", "x")
for i in range(3):
    replica = zmqnet.Replica("peers.json", "alpha")
    @replica.handler
    def refuse(message):
        raise zmqnet.Refused(7)
    with replica:
        for call in (lambda: replica.ask("alpha", "x")), (lambda: asyncio.run(fail(replica))):
            try:
                call()
            except zmqnet.Refused as error:
                kept.append(error)
print(json.dumps([error.code for error in kept]))""",
            )
            == [7] * 6
        )


@pytest.mark.parametrize(
    "start, program",
    [
        (
            python,
            """
import sys, urllib.request, zmqnet
with zmqnet.Replica("peers.json", "alpha", http=sys.argv[1]) as replica:
    replica.number("jobs_total", 7, "jobs that were done")
    print(urllib.request.urlopen(f"http://{sys.argv[1]}/metrics").read().decode())
""",
        ),
        (
            node,
            "own_metrics.mjs",
        ),
    ],
    ids=["python", "node"],
)
def test_a_program_adds_its_own_metrics(start, program):
    """A program shows its own figures beside those of the replica."""
    with Mesh(1, run=0) as mesh:
        proc = start(mesh, program, f"localhost:{ports.take(1)[0]}")
        assert proc.wait() == 0, proc.err.text()
        proc.out.finish()
        assert "jobs_total 7" in proc.out.all()


def test_a_slow_handler_keeps_its_replica_up():
    """Regression: while a handler computes, the others report its replica as down. An async one answers
    meanwhile."""
    with Mesh(run=0) as mesh:
        mesh.adopt(
            "alpha",
            python(
                mesh,
                """
import asyncio, sys, threading, zmqnet
replica, goes_on = zmqnet.Replica("peers.json", "alpha"), asyncio.Event()

@replica.handler
async def deliver(message):
    if message.body == b"wait":
        await goes_on.wait()
    goes_on.set()
    return message.body

async def main():
    async with replica:
        print("ready alpha", flush=True)
        await asyncio.get_running_loop().run_in_executor(None, sys.stdin.read)
asyncio.run(main())""",
            ),
        )
        mesh.wait_ready("alpha")
        mesh.start("bravo")
        mesh.wait_up("bravo", ("alpha",))
        waits = mesh.spawn_zmqnet("send", "-n", "bravo", "--to", "alpha", "wait")
        mesh.wait_counted("bravo", "delivered", 0)
        wait_until(lambda: mesh.send("go", "--to", "alpha").code == 0, 10, "the second answer")
        assert waits.wait() == 0
        mesh.procs["alpha"].close_stdin()
        assert mesh.procs["alpha"].wait() == 0


@pytest.mark.parametrize(
    "start_program, program",
    [
        (python, readme("python", "A replicated dict")),
        (nodejs.start_text, readme("node", "A replica with a replicated map")),
    ],
    ids=["python", "node"],
)
def test_the_dict_of_the_readme_survives_the_failure_of_each_replica(start_program, program):
    """The programs of the README.md files, through a failure of each replica."""

    def start(name):
        mesh.adopt(name, start_program(mesh, program, name))

    def ask(name, line):
        proc = mesh.procs[name]
        before = len(proc.out.all())
        proc.write(line + "\n")
        return wait_until(lambda: proc.out.all()[before:], 20, f"{name} answers {line}")[0]

    with Mesh(run=0) as mesh:
        for name in mesh.names:
            start(name)
        assert ask("alpha", "sky=blue") == "sky blue"
        assert mesh.zmqnet("reload").code == 0
        for i, name in enumerate(mesh.names):
            mesh.kill(name)
            others = [other for other in mesh.names if other != name]
            assert ask(others[0], f"sky={i}") == f"sky {i}"
            assert ask(others[1], "sky") == f"sky {i}"
            start(name)
            assert ask(name, "sky") == f"sky {i}"
        for name in mesh.names:
            mesh.procs[name].close_stdin()
            assert mesh.procs[name].wait() == 0


CLIENTS = {
    python: """
import asyncio, sys, zmqnet
mesh = zmqnet.Client("peers.json")
async def main():
    print((await mesh.append_async("put sea green")).reply, (await mesh.read_async("get sea")).reply.decode())
asyncio.run(main())
try:
    mesh.ask("alpha", "put sea red")
except zmqnet.Refused as error:
    print(mesh.read("get sea").reply.decode(), error.receipt.deliveries["alpha"].outcome)
try:
    mesh.append("nonsense")
except zmqnet.Refused as error:
    print(error.code, error.receipt.index > 0)
""",
    node: "kv_client.mjs",
}


@pytest.mark.parametrize(
    "start, program",
    [
        (
            python,
            """
import zmqnet
with zmqnet.Replica("peers.json", "alpha") as alpha:
    alpha.handler(lambda message: None)
    print(alpha.send("x", 1, wait_all=True).have)
try:
    zmqnet.Client("peers.json").send("x", wait_all=True)
except TypeError as error:
    print(error)
""",
        ),
        (
            node,
            "wait_all.mjs",
        ),
    ],
    ids=["python", "node"],
)
def test_wait_all_reports_every_outcome_but_only_at_a_replica(start, program):
    """One replica is enough, and the receipt has all. A client cannot have them, and is told."""
    with Mesh(run=0) as mesh:
        mesh.start("bravo", "charlie")
        proc = start(mesh, program)
        assert proc.wait() == 0, proc.err.text()
        proc.out.finish()
        have, error = proc.out.all()
        assert have == "3" and "works only at a replica" in error


@pytest.mark.parametrize("start", CLIENTS, ids=["python", "node"])
def test_a_client_appends_to_and_reads_a_log_in_c(start):
    """In front of the key-value store in C."""
    with Mesh(run=0) as mesh:
        kv.start(mesh, *mesh.names)
        mesh.linked()
        proc = start(mesh, CLIENTS[start])
        assert proc.wait() == 0, proc.err.text()
        proc.out.finish()
        lines = proc.out.all()
        assert lines == ["b'' green", "green refused", "1 True"]


def test_a_failed_append_can_be_retried():
    """Without a majority the outcome is unknown. The same entry, under the same id, is applied once."""
    program = """
import asyncio, sys, zmqnet
async def append(line):  # in an event loop, a retry once raised RuntimeError
    replica.append(line, retry=unknown)
class Lines(list):
    def apply(self, entry):
        self.append(entry.body.decode())
    def query(self, body):
        return " ".join(self)
    def save(self):
        copy = list(self)
        return lambda file: file.write("\\n".join(copy).encode())
    def load(self, file):
        self[:] = file.read().decode().split("\\n")
with zmqnet.Replica("peers.json", sys.argv[1], state=Lines(), data_dir=sys.argv[1], timeout=1) as replica:
    unknown = None
    print("ready", sys.argv[1], flush=True)
    for line in sys.stdin:
        try:
            asyncio.run(append(line.strip()))
            print(replica.read("").reply.decode(), flush=True)
            unknown = None
        except zmqnet.Unknown as error:
            unknown = error
            print("unknown", flush=True)
        except zmqnet.NoLeader:
            print("no leader", flush=True)
"""
    with Mesh(run=0) as mesh:
        for name in mesh.names:
            mesh.adopt(name, python(mesh, program, name))

        def say(line):
            mesh.procs["alpha"].write(line + "\n")
            return wait_until(
                lambda: mesh.procs["alpha"].out.all()[said[0] :], 20, f"an answer to {line}"
            )[0]

        said = [1]
        while (answer := say("one")) != "one":
            said[0] += 1
        mesh.pause("bravo"), mesh.pause("charlie")
        said[0] += 1
        while say("two") != "unknown":
            said[0] += 1
        mesh.resume("bravo"), mesh.resume("charlie")
        said[0] += 1
        while (answer := say("two")) in ("unknown", "no leader"):
            said[0] += 1
        assert answer == "one two"
        for name in mesh.names:
            mesh.procs[name].close_stdin()
            assert mesh.procs[name].wait() == 0


@pytest.mark.parametrize(
    "start, program",
    [
        (
            python,
            PREAMBLE + """
with alpha(state=state(apply=lambda s, e: "done"), log="jobs") as replica:
    replica.handler(lambda message: None)
    for log in "jobs", None, "other":
        say(lambda: zmqnet.Client("peers.json", timeout=20, log=log).append("x").reply.decode())
    print(pickle.loads(pickle.dumps(client.ask("alpha", "x"))).deliveries["alpha"].outcome)""",
        ),
        (
            node,
            "named_log.mjs",
        ),
    ],
    ids=["python", "node"],
)
def test_a_log_has_a_name(start, program):
    with Mesh(1, run=0) as mesh:
        proc = start(mesh, program)
        assert proc.wait() == 0, proc.err.text()
        proc.out.finish()
        assert re.fullmatch(
            r'done done .*log "other" was not found.* self', " ".join(proc.out.all())
        )


@pytest.mark.parametrize(
    "start, program",
    [
        (
            python,
            PREAMBLE + """
with alpha(state=state()):
    if sys.argv[1] == "append":
        client.append("x")""",
        ),
        (
            node,
            "start_and_close.mjs",
        ),
    ],
    ids=["python", "node"],
)
def test_a_member_starts_with_the_file_that_removes_it(start, program):
    with Mesh(1, run=0) as mesh:
        proc = start(mesh, program, "append")
        assert proc.wait() == 0, proc.err.text()
        (mesh.dir / "peers.json").write_text(peers_text({"bravo": ports.take(1)[0]}))
        proc = start(mesh, program, "only start")
        assert proc.wait() == 0, proc.err.text()


STAGING_COPIES = {
    python: PREAMBLE
    + """
with alpha(state=state(), data_dir="copy", restore="backup", restore_as_copy=True, http=sys.argv[1]) as replica:
    sys.stdin.read()
    say(replica.append, "refused", timeout=20)""",
    node: "staging_copy.mjs",
}


@pytest.mark.parametrize("language", [python, node])
def test_a_staging_copy_that_meets_its_original_refuses_calls(language):
    original = PREAMBLE + """
with zmqnet.Replica("peers.json", sys.argv[1], state=state(), data_dir=sys.argv[1]):
    sys.stdin.read()"""
    with Mesh(run=0) as mesh:

        def start_original(names):
            for name in names:
                mesh.adopt(name, python(mesh, original, name))

        def append_via(name):
            wait_until(
                lambda: mesh.zmqnet("send", "--ordered", "-n", name, "x").code == 0,
                30,
                f"{name} serves",
            )

        web, everybody = Web(mesh), mesh.path.read_text()
        start_original(mesh.names)
        for name in mesh.names:
            append_via(name)
        assert mesh.zmqnet("wait", "--log", "-t", "30s", seconds=40).code == 0
        assert mesh.zmqnet("backup", "backup").code == 0
        for name in mesh.names:
            mesh.kill(name)

        mesh.path.write_text(json.dumps({"replicas": json.loads(everybody)["replicas"][:1]}))
        copy = language(mesh, STAGING_COPIES[language], f"localhost:{web.port['alpha']}")
        append_via("alpha")
        mesh.path.write_text(everybody)
        wait_until(
            lambda: mesh.zmqnet("reload", "-n", "alpha").code == 0,
            30,
            "the copy lists the other replicas",
        )
        start_original(mesh.names[1:])
        wait_until(
            lambda: web.get("alpha", "/readyz").text
            == "not ready: refuses calls because of an unrelated log\n",
            30,
            "the copy is not ready",
        )
        append_via("bravo")
        copy.close_stdin()
        assert copy.wait() == 0, copy.err.text()
        copy.out.finish()
        assert re.search(
            "was not run, because the replicas have unrelated copies.* Choose one", copy.out.text()
        )
        for name in mesh.names[1:]:
            mesh.kill(name)


def test_node_retries_with_the_retry_token():
    """A slow `apply` at alpha leaves the first try unknown."""
    with Mesh(1, run=0) as mesh:
        alpha = python(
            mesh,
            PREAMBLE + """
import threading
applied = []
def apply(_, entry):
    applied.append(entry.body)
    if entry.body == b"slow":
        sys.stdin.readline()
    return str(applied.count(b"slow"))
with alpha(state=state(apply=apply)):
    threading.Event().wait()""",
        )
        client = node(
            mesh,
            "retry_unknown.mjs",
        )
        wait_until(client.out.all, 30, "the first try has ended")
        alpha.close_stdin()
        assert client.wait() == 0, client.err.text()
        client.out.finish()
        assert client.out.all() == ["unknown", "true 1"]


def test_nondeterministic_apply_is_detected():
    """Regression: months later, the answer depends on the replica that is asked."""
    program = """
import sys, zmqnet
class Jobs:
    def apply(self, entry):
        if entry.body == b"never":
            raise zmqnet.Refused(7)
        return "14:59:59" if b"when" in entry.body and sys.argv[1] == "charlie" else "15:00:00"
    def save(self):
        return b""
    def load(self, file):
        pass
with zmqnet.Replica("peers.json", sys.argv[1], state=Jobs(), data_dir=sys.argv[1], http=sys.argv[2]):
    print("ready", sys.argv[1], flush=True)
    sys.stdin.read()
"""
    with Mesh(run=0) as mesh:
        web = Web(mesh)
        for name in mesh.names:
            mesh.adopt(name, python(mesh, program, name, f"localhost:{web.port[name]}"))
        index = [
            mesh.zmqnet("send", "-n", "alpha", "--ordered", "--json", "-t", "5s", text).json[
                "index"
            ]
            for text in ("one", "when?", "two")
        ][1]
        wait_until(
            lambda: web.get("charlie", "/readyz").text == f"not ready: diverged at entry {index}\n",
            20,
            "charlie is not ready",
        )
        wait_until(lambda: web.get("alpha", "/readyz").code == 200, 20, "the others are")
        assert f"\nzmqnet_log_diverged_index {index}\n" in web.get("charlie", "/metrics").text
        assert re.search(rf"charlie .* diverged at entry {index}\n", mesh.zmqnet("status").out)
        mesh.reports("diverged", "charlie", f"zmqnet diff {index}..", needs_person=True)
        wait_until(
            lambda: mesh.procs["charlie"].err.matching(
                f"has differed from the state of the majority since entry {index}. "
            ),
            20,
            "charlie says so",
        )
        shown = mesh.zmqnet("diff", f"{index}..{index}")
        assert re.fullmatch(
            rf"{index}  [0-9a-f]+-\d+  when\?\n  alpha    (\w+)  15:00:00\n  bravo    \1  15:00:00\n"
            r"  charlie  (?!\1)\w+  14:59:59\n",
            shown.out,
        ), shown
        entries = [
            json.loads(line)
            for line in mesh.zmqnet("diff", "--json", f"1..{index + 9}").out.splitlines()
        ]
        assert [entry["message"] for entry in entries] == ["one", "when?", "two"]
        assert web.post("alpha", "/send?ordered=1", "never").code == 422  # a user saw 200, and "ok"
        assert [reply["reply"] for reply in entries[1]["replies"]] == [
            "15:00:00",
            "15:00:00",
            "14:59:59",
        ]

        refused = mesh.zmqnet("send", "-n", "charlie", "--ordered", "three")
        assert refused.code == 1 and "its state differs" in refused.err, refused
        taken = mesh.zmqnet("backup", "-n", "charlie", mesh.dir / "copy")
        assert (
            taken.code == 0
            and "the state of charlie differs" in taken.err
            and "no leader" not in taken.err
        ), taken
        missed = mesh.zmqnet("diff", "--accept", "1..1")
        assert missed.code != 0 and f"diverged at entry {index}" in missed.err, missed
        assert mesh.zmqnet("diff", "--accept", f"{index}..{index}").code == 0
        assert mesh.zmqnet("wait", "--log", "-t", "20s").code == 0
        for name in mesh.names:
            mesh.procs[name].close_stdin()
            assert mesh.procs[name].wait() == 0


def test_a_dispute_fails_the_status_and_the_backup():
    """Of two members, neither serves."""
    program = """
import sys, zmqnet
class Named:
    def apply(self, entry):
        return sys.argv[1]
    def save(self):
        return bytes(4 << 20)
    def load(self, file):
        pass
with zmqnet.Replica("peers.json", sys.argv[1], state=Named(), data_dir=sys.argv[1]):
    print("ready", sys.argv[1], flush=True)
    sys.stdin.read()
"""
    with Mesh(2, run=0) as mesh:
        for name in mesh.names:
            mesh.adopt(name, python(mesh, program, name))
        assert mesh.zmqnet("wait", "--log", "-t", "20s").code == 0
        os.mkfifo(mesh.dir / "pipe")
        under_way = mesh.spawn_zmqnet("backup", "pipe")
        with open(mesh.dir / "pipe", "rb") as pipe:
            assert pipe.read(1)
            assert mesh.zmqnet("send", "--ordered", "-t", "20s", "who?").code == 0
            wait_until(
                lambda: mesh.zmqnet("status").out.count(", disputed") == 2, 30, "both have an alarm"
            )
            pipe.read()
        assert under_way.wait() == 1 and "is disputed" in under_way.err.text()
        assert mesh.zmqnet("status").code == 3
        assert mesh.zmqnet("send", "--ordered", "-t", "20s", "still there?").code == 1

        (mesh.dir / "copy").write_text("zmqnetSN, a truncated backup")
        for args in (
            ["copy"],
            ["--force", "copy"],
            ["--survivors", "copy"],
            ["-"],
            ["--all", "copies"],
        ):
            done = mesh.zmqnet("backup", *args)
            assert (done.code, done.out) == (1, "") and "backup -n NAME" in done.err, done
        assert (mesh.dir / "copy").read_text() == "zmqnetSN, a truncated backup"
        done = mesh.zmqnet("backup", "-n", "bravo", "copy")
        assert done.code == 0 and "only if you trust bravo" in done.err, done

        mesh.kill("bravo")
        assert "no alarm was cleared" in mesh.zmqnet("diff", "--accept", "1..100").err
        assert ", disputed" in mesh.zmqnet("status").out
        mesh.procs["alpha"].close_stdin()
        assert mesh.procs["alpha"].wait() == 0
