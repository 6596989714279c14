# SPDX-License-Identifier: MIT
"""Watches and blocking queries in Python and Node.js; and, with the command, through outages."""

import pytest
import test_python

from support import nodejs, python
from support.mesh import Mesh
from support.wait import wait_until

pytestmark = python.unsanitized

# ---- Python ----

REGISTER = """
class Register(Sum):
    value, runs = b"0", 0
    def apply(self, entry):
        self.value = entry.body
    def query(self, query):
        self.runs += 1
        if self.value == b"gone":
            raise zmqnet.Refused(404, "gone")
        if self.value == b"fail":
            raise zmqnet.Stop("no disk")
        return 7 if self.value == b"no bytes" else self.value
    def save(self):
        return self.value
    def load(self, file):
        self.value = file.read()
state = Register()
"""
AT_ALPHA = REGISTER + """
alpha = replica(state=state)
alpha.start()
node = alpha if "replica" in sys.argv else client
pool = concurrent.futures.ThreadPoolExecutor()
def begun(node=node, **options):
    watch = node.watch("", **options)
    next(watch)
    return watch
def held(function, *args):
    runs = state.runs
    future = pool.submit(function, *args)
    until(lambda: state.runs > runs)
    return future
"""
at_both = pytest.mark.parametrize("node", ["client", "replica"])


def in_python(program, *args):
    return test_python.alone(AT_ALPHA + program, *args)


@at_both
@pytest.mark.quick
def test_a_python_watch_reports_changes_and_refusals(node):
    in_python(
        """
watch = node.watch("")
assert next(watch).reply == b"0"
change = held(next, watch)
assert isinstance(raised(next, watch), RuntimeError)
node.append("0"), node.append("1")
assert change.result().reply == b"1"
node.append("2"), node.append("3")
assert next(watch).reply == b"3", "no backlog"

node.append("gone")
assert raised(next, watch).code == 404 == next(node.watch("", refusals=True)).code
change = held(next, watch)
node.append("4")
assert change.result().reply == b"4", "a refusal is raised once"
node.append("no bytes")
assert isinstance(raised(next, watch), zmqnet.ReplyLost)
assert raised(next, node.watch("", log="other")).name == "ENOLOG"
assert isinstance(raised(node.watch, 7), TypeError) and isinstance(raised(node.watch, "", timeout=0), ValueError)""",
        node,
    )


@at_both
def test_a_python_read_with_a_known_hash_waits_for_a_change(node):
    in_python(
        """
known = node.read("").hash
until(lambda: isinstance(raised(node.read, "", known_hash=known, timeout=0.2), zmqnet.Unchanged))
assert isinstance(raised(node.read, "", known_hash=-1), ValueError)
zmqnet.watch.HOLD_SECONDS = 0.1
change = held(next, begun())
runs = state.runs
until(lambda: state.runs > runs + 2)
node.append("1")
assert change.result().hash == node.read("", known_hash=known).hash != known""",
        node,
    )


@at_both
def test_a_python_watch_ends_when_closed_or_interrupted(node):
    in_python(
        """
watch = begun()
rest = held(list, watch)
watch.close()
assert rest.result() == [] == list(watch)

def signalled(number):
    runs = state.runs
    pool.submit(lambda: until(lambda: state.runs > runs) and signal.pthread_kill(threading.main_thread().ident, number))
    return list(watch)
watch = begun()
signal.signal(signal.SIGINT, signal.default_int_handler)
signal.signal(signal.SIGTERM, lambda *_: watch.close())
try:
    signalled(signal.SIGINT)
    assert False
except KeyboardInterrupt:
    assert signalled(signal.SIGTERM) == []

rest = held(list, begun())
node.close()
assert rest.result() == [] and raised(node.watch, "").name == "ECLOSED" """,
        node,
    )


def test_python_fails_at_first_and_at_an_impaired_replica():
    in_python(
        """
watch = begun(alpha)
alpha.append("fail")
assert raised(next, watch).name == "EAPPLY"
alpha.stop()
assert isinstance(raised(next, zmqnet.Client("peers.json").watch("", timeout=0.05)), zmqnet.NeverSent)"""
    )


def test_a_python_watch_survives_a_fork_and_does_not_block_exit():
    assert "Traceback" not in in_python("""
watch, own = begun(), begun(alpha)
if (pid := os.fork()) == 0:
    assert "fork" in str(raised(next, own))
    os._exit(next(watch).reply != b"1")
alpha.append("1")
assert os.waitpid(pid, 0)[1] == 0 and next(watch).reply == next(own).reply == b"1"
for each in watch, own:
    held(threading.Thread(target=list, args=[each], daemon=True).start)""").err.text()


@at_both
def test_an_asyncio_watch_can_be_cancelled(node):
    assert (
        "never retrieved"
        not in in_python(
            """
async def cancel(watch):
    task = asyncio.ensure_future(watch.__anext__())
    await asyncio.sleep(0)
    task.cancel()
    await asyncio.wait([task])
async def rest(watch):
    return [result async for result in watch]
async def main():
    for _ in range(100):
        await cancel(watch)
    await node.append_async("1")
    assert (await watch.__anext__()).reply == b"1" and state.runs < 50, "one query serves all waits"
    task = asyncio.create_task(rest(watch))
    await asyncio.sleep(0)
    watch.close()
    assert await task == []
    await cancel(begun())
    task = asyncio.create_task(rest(begun()))
    await asyncio.sleep(0)
    node.close()
    assert await task == []
watch = begun()
asyncio.run(cancel(watch))
asyncio.run(main())""",
            node,
        ).err.text()
    )


@at_both
def test_thousands_of_asyncio_watches_hold_up_no_call(node):
    """More than a lane holds. All are held at once, and hold up no other call."""
    in_python(
        """
zmqnet.watch.HOLD_SECONDS = zmqnet.watch.RETRY_SECONDS = 300
async def main():
    watches = [node.watch(str(i)) for i in range(3000)]
    await asyncio.gather(*(watch.__anext__() for watch in watches))
    state.runs = 0
    changes = asyncio.gather(*(watch.__anext__() for watch in watches))
    while state.runs < len(watches):
        await asyncio.sleep(0.01)
    assert len(os.listdir("/proc/self/task")) < 50
    await node.read_async(""), await node.append_async("1")
    assert {result.reply for result in await changes} == {b"1"}
asyncio.run(main())""",
        node,
    )


def test_watches_wait_and_end_under_gevent():
    assert "Traceback" not in test_python.under_gevent(AT_ALPHA + """
watches = [begun() for _ in range(50)]
with gevent.Timeout(0.01, False):
    next(watches[0])
*others, killed, closed = [gevent.spawn(next, watch, None) for watch in watches]
client.read(""), killed.kill(), watches[-1].close()
assert closed.get() is None
client.append("1")
assert {greenlet.get().reply for greenlet in others} == {b"1"}
alpha.stop()""")


# ---- Node.js ----


def in_node(program, *args):
    done = nodejs.run_alone(
        program,
        *args,
    )
    assert "Warning" not in done.err.text()


@at_both
def test_a_node_watch_reports_changes_and_refusals(node):
    in_node(
        "watch_answers.mjs",
        node,
    )


@at_both
def test_a_node_watch_ends_on_return_abort_or_close(node):
    in_node(
        "watch_ends.mjs",
        node,
    )


@at_both
def test_thousands_of_node_watches_hold_up_no_call(node):
    """With one signal. The process exits although nobody ends them."""
    in_node(
        "watch_thousands.mjs",
        node,
    )


# ---- outages ----

SERVICE = test_python.PREAMBLE + REGISTER + """
signal.signal(signal.SIGTERM, lambda *_: sys.exit())
with replica(sys.argv[1], state=state) as own:
    for result in own.watch(""):
        print(result.reply.decode())"""


def serve(mesh, *names):
    for name in names:
        mesh.adopt(name, python.start(mesh, SERVICE, name))


def start_watchers(mesh):
    """The command comes first."""
    return [
        mesh.spawn_zmqnet("query", "--watch", "-t", "60s", ""),
        python.start(
            mesh,
            test_python.PREAMBLE + """
zmqnet.watch.HOLD_SECONDS = 1
for result in client.watch(""):
    print(result.reply.decode())""",
        ),
        python.start(
            mesh,
            test_python.PREAMBLE + """
zmqnet.watch.HOLD_SECONDS = 1
async def main():
    async for result in client.watch(""):
        print(result.reply.decode())
asyncio.run(main())""",
        ),
        nodejs.start(
            mesh,
            "watcher.mjs",
        ),
    ]


def change(mesh, watchers, value):
    test_python.command(mesh, "send", "--ordered", "-t", "15s", value)
    for watcher in [*watchers, *map(mesh.procs.get, mesh.running())]:
        wait_until(lambda: watcher.out.all()[-1:] == [value], 60, f"{watcher} sees {value}")


@pytest.mark.limit(180)
def test_watches_continue_through_elections_and_restarts():
    with Mesh(run=0) as mesh:
        serve(mesh, *mesh.names)
        watchers = start_watchers(mesh)
        change(mesh, watchers, "0")
        for name, end in zip(mesh.names, (mesh.kill, mesh.end, mesh.kill)):
            end(name)
            change(mesh, watchers, name)
            serve(mesh, name)
        for name in mesh.names:
            mesh.kill(name)
        wait_until(
            lambda: watchers[0].err.matching("may be stale"), 60, "the command reports the outage"
        )
        serve(mesh, *mesh.names)
        wait_until(lambda: "watching again" in watchers[0].err.all()[-1], 60, "and its end")
        change(mesh, watchers, "last")
        assert {tuple(watcher.out.all()) for watcher in watchers} == {("0", *mesh.names, "last")}


@pytest.mark.limit(180)
def test_a_revoked_key_ends_a_watch():
    with Mesh(1, run=0, keyed=True) as mesh:
        serve(mesh, "alpha")
        watchers = start_watchers(mesh)
        change(mesh, watchers, "0")
        mesh.kill("alpha")
        mesh.edit_peers(lambda file: file.pop("clients"))
        serve(mesh, "alpha")
        assert [watcher.wait(90) for watcher in watchers] == [7, 1, 1, 1]
        assert all(watcher.err.matching("key|NeverSent") for watcher in watchers)
