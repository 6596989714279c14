# SPDX-License-Identifier: MIT
"""What only the package for Python has to get right: exceptions, threads, asyncio and signals; and
a service in Python through the recipes of docs/guides/."""

import json
import shutil
import signal

import pytest

from support import env, ports, python, recorded
from support.mesh import Mesh
from support.wait import wait_until

pytestmark = python.unsanitized

PREAMBLE = """
import asyncio, concurrent.futures, json, os, queue, signal, subprocess, sys, threading, time, zmqnet
class Sum:
    n = 0
    def apply(self, entry):
        self.n += int(entry.body)
        return str(self.n)
    def query(self, query):
        return str(self.n)
    def save(self):
        return str(self.n)
    def load(self, file):
        self.n = int(file.read())
def replica(name="alpha", **options):
    return zmqnet.Replica("peers.json", name, **{"timeout": 60, **options})
def raised(call, *args, **options):
    try:
        call(*args, **options)
    except Exception as error:
        return error
    raise AssertionError("nothing was raised")
def until(condition):
    while not (result := condition()):
        time.sleep(0.01)
    return result
client = zmqnet.Client("peers.json", timeout=60)
"""


def passes(mesh, program, *args):
    """The program has the assertions."""
    proc = python.start(mesh, PREAMBLE + program, *args)
    assert proc.wait(60) == 0, proc.err.text()
    assert "Exception ignored" not in proc.err.text()
    return proc


def alone(program, *args):
    with Mesh(1, run=0) as mesh:
        return passes(mesh, program, *args)


def command(mesh, *args):
    done = mesh.zmqnet(*args, seconds=60)
    assert done.code == 0, done
    return done


# ---- a local failure is no result ----


def test_only_local_failures_in_apply_stop_a_replica():
    """Its next start applies the entry."""
    alone("""
def wrapped():
    raise RuntimeError("of a database") from OSError(28, "full")
def throw(error):
    raise error
def failing(fail):
    class Failing(Sum):
        def apply(self, entry):
            if entry.body == b"7":
                fail()
            return super().apply(entry)
    return Failing()
local = [lambda: bytes(1 << 60), lambda: open("/nowhere"), sys.exit, wrapped,
         lambda: throw(zmqnet.Stop("no room")), lambda: throw(KeyboardInterrupt())]
for i, fail in enumerate(local):
    events = queue.Queue()
    with replica(state=failing(fail), data_dir=str(i), on_log_event=events.put) as alpha:
        before = alpha.append("1").index
        error = raised(alpha.append, "7", timeout=1)
        assert not isinstance(error, zmqnet.Refused)
        event = next(event for event in iter(events.get, None) if event.kind == "cannot_apply")
        assert event.index == until(lambda: alpha.log_status().stopped_index) > before
        assert raised(alpha.read, "").name == "EAPPLY"
    with replica(state=Sum(), data_dir=str(i)) as alpha:
        assert alpha.read("").reply == b"8"
with replica(state=failing(lambda: throw(RecursionError()))) as alpha:
    assert [raised(alpha.append, entry).code for entry in ("7", "x")] == [1, 1]
    assert alpha.append("2").reply == b"2"
""")


@pytest.mark.parametrize("failure", ["MemoryError", "zmqnet.Stop", "zmqnet.Stop from OSError()"])
def test_half_an_entry_is_never_saved(failure):
    """Regression: the backup had its changes, and the entry too, which a restore then applied again."""
    alone(
        f"""
class Torn(Sum):
    def apply(self, entry):
        super().apply(entry)
        raise {failure}
with replica(state=Torn()) as alpha:
    raised(alpha.append, "1")
    until(lambda: alpha.log_status().stopped_index)
    done = subprocess.run([sys.argv[1], "backup", "-n", "alpha", "copy"], capture_output=True, text=True)
    assert "the state cannot be saved" in done.stderr and not os.path.exists("copy"), done
""",
        env.ZMQNET,
    )


def test_a_refusal_is_one_whatever_its_cause():
    alone("""
class Careful(Sum):
    def apply(self, entry):
        raise zmqnet.Refused(400) from OSError("not a gzipped file")
with replica(state=Careful()) as alpha:
    assert raised(alpha.append, "1").code == 400
""")


@pytest.mark.parametrize("answer", ["attempt()", "pool.submit(attempt)"])
def test_a_local_failure_in_a_query_is_no_result(answer):
    alone(f"""
def attempt():
    if failures:
        raise failures.pop()
    return "answer"
class Failing(Sum):
    def query(self, query):
        return {answer}
with replica(state=Failing()) as alpha, concurrent.futures.ThreadPoolExecutor() as pool:
    failures = [MemoryError, OSError, zmqnet.Stop]
    assert client.read("").reply == b"answer"
    failures = [KeyError]
    assert raised(client.read, "").code == 1
""")


HELD = """
begun, goes_on = threading.Event(), threading.Event()
class Held(Sum):
    def apply(self, entry):
        begun.set()
        goes_on.wait()
        return super().apply(entry)
"""


def test_a_retry_that_fails_here_stays_unknown():
    """Regression: NeverSent and EFULL said that the entry is never applied."""
    alone(HELD + """
def check(error):
    assert isinstance(error, zmqnet.Unknown) and error.receipt.retry_token == first.receipt.retry_token, repr(error)
async def main():
    zmqnet._calls.OPEN_MAX = 0
    late, waiting = (alpha.append_async("1", retry=first, timeout=t) for t in (0.1, 60))
    await asyncio.wait([late])
    check(late.exception())
    zmqnet._calls.Lane.has_room = lambda lane: not lane.waiting
    assert alpha.append("1", retry=late.exception()).reply == b"1"
    alpha.close()
    await asyncio.wait([waiting])
    check(waiting.exception()), check(raised(alpha.append_async, "1", retry=first))
with replica(state=Held()) as alpha:
    alpha.read("")
    first = until(lambda: isinstance(error := raised(alpha.append, "1", timeout=0.2), zmqnet.Unknown) and error)
    goes_on.set()
    asyncio.run(main())
check(raised(alpha.append, "1", retry=first))
assert "The first attempt may have been applied" in str(raised(client.append, "1", retry=first))
""")


def test_read_local_ends_while_apply_hangs():
    alone(HELD + """
with replica(state=Held()) as alpha, concurrent.futures.ThreadPoolExecutor() as pool:
    pool.submit(alpha.append, "1")
    begun.wait()
    ran = []
    assert raised(alpha.read_local, lambda: ran.append(1), timeout=0.1).name == "EFULL"
    async def read():
        await alpha.read_local_async(lambda: ran.append(2), timeout=0.1)
    assert raised(asyncio.run, read()).name == "EFULL"
    goes_on.set()
    assert alpha.read_local(lambda: ran) == []
""")


@pytest.mark.quick
def test_the_others_go_on_without_a_stopped_replica():
    with Mesh(run=0) as mesh:
        passes(
            mesh,
            """
class Short(Sum):
    def apply(self, entry):
        raise MemoryError
with replica(state=Sum()) as alpha, replica("bravo", state=Sum()), replica("charlie", state=Short()) as charlie:
    assert alpha.append("5").reply == b"5"
    until(lambda: charlie.log_status().stopped_index)
    assert raised(charlie.read, "").name == "EAPPLY"
    assert [client.read("").reply for _ in range(6)] == [b"5"] * 6
""",
        )


def test_a_digest_shows_a_difference_without_replies():
    with Mesh(run=0) as mesh:
        passes(
            mesh,
            """
class Silent(Sum):
    def __init__(self, step):
        self.step = step
    def apply(self, entry):
        self.n += self.step
    def digest(self):
        return -self.n
events = queue.Queue()
with replica(state=Silent(1)) as alpha, replica("bravo", state=Silent(1)):
    with replica("charlie", state=Silent(2), on_log_event=events.put, stop_on_divergence=True):
        index = alpha.append("").index
        event = next(event for event in iter(events.get, None) if event.kind == "diverged" and event.fatal)
        assert event.index == index, event
""",
        )


# ---- async is async ----


@pytest.mark.limit(120)
@pytest.mark.parametrize(
    "calls, n",
    [
        ("client.append_async", 50000),
        ("alpha.append_async", 30000),
        ("client.send_async", 10000),
        ("alpha.read_async", 10000),
    ],
)
def test_calls_wait_their_turn(calls, n):
    """Each number is above the library's limit for these calls."""
    alone(
        """
async def main():
    async with replica(state=Sum()) as alpha:
        alpha.handler(lambda message: None)
        await alpha.read_async("")
        threads = len(zmqnet._threads.running)
        futures = list(map(eval(sys.argv[1]), ["1"] * int(sys.argv[2])))
        assert len(zmqnet._threads.running) < threads + 10
        assert all(result.ok for result in await asyncio.gather(*futures))
        assert int((await alpha.read_async("")).reply) == len(futures) * ("append" in sys.argv[1])
asyncio.run(main())""",
        calls,
        n,
    )


def test_an_invalid_name_in_a_waiting_call_fails_only_that_call():
    alone("""
zmqnet._calls.OPEN_MAX = 1
async def main():
    async with replica() as alpha:
        alpha.handler(lambda message: None)
        calls = [client.ask_async(name, "") for name in ("alpha", "al\\0pha", 7, "alpha")]
        results = await asyncio.gather(*calls, return_exceptions=True)
    assert [type(result).__name__ for result in results] == ["Receipt", "ValueError", "TypeError", "Receipt"]
asyncio.run(main())""")


def test_a_shard_may_lack_a_method_of_its_class():
    """The library calls the same callbacks for all shards."""
    alone("""
class Odd(Sum):
    def __init__(self, shard):
        self.sync = self.on_leadership = None
    sync = on_leadership = lambda *_: None
peers = json.load(open("peers.json"))
json.dump({**peers, "logs": [{"name": "odd", "shards": 2}]}, open("peers.json", "w"))
failures = queue.Queue()
import logging
logging.getLogger("zmqnet").addFilter(lambda record: record.exc_info and failures.put(record.exc_info[0]))
raised(lambda: replica(state=zmqnet.Shards(Odd), log="odd").start().append("1", shard_key="a", timeout=1))
assert failures.get(timeout=30) is TypeError""")


def test_long_bodies_wait_their_turn():
    """Together they are above the library's 256 MiB."""
    alone("""
async def main():
    async with replica() as alpha:
        alpha.handler(lambda message: None)
        await asyncio.gather(*map(client.send_async, [bytes(1 << 20)] * 300))
asyncio.run(main())""")


def test_a_call_that_waits_can_be_cancelled_or_expire():
    alone("""
async def main():
    alpha, bodies, goes_on = replica(), [], asyncio.Event()
    @alpha.handler
    async def hold(message):
        bodies.append(message.body)
        await goes_on.wait()
    async with alpha:
        first = [client.send_async("first") for _ in range(zmqnet._calls.OPEN_MAX)]
        cancelled, late, last = client.send_async("no"), client.send_async("no", timeout=0.1), client.send_async("last")
        cancelled.cancel(), first.pop().cancel()
        await asyncio.wait([late])
        assert isinstance(late.exception(), zmqnet.NeverSent)
        goes_on.set()
        await asyncio.gather(*first, last)
        assert set(bodies) == {b"first", b"last"}

        goes_on.clear()
        futures = [client.send_async("x") for _ in range(zmqnet._calls.OPEN_MAX + 1)]
        client.close()
        errors = await asyncio.gather(*futures, return_exceptions=True)
        assert all(isinstance(error, zmqnet.Error) for error in errors) and isinstance(errors[-1], zmqnet.NeverSent)
asyncio.run(main())""")


@pytest.mark.parametrize(
    "call", ["alpha.send_async('', **options)", "asyncio.to_thread(alpha.send, '', **options)"]
)
def test_a_timeout_includes_the_wait_for_its_turn(call):
    """The package's clock is the test's."""
    alone(
        """
import types
now, timeouts, answer = 0, [], concurrent.futures.Future()
zmqnet._calls.OPEN_MAX, zmqnet._calls.time = 1, types.SimpleNamespace(monotonic=lambda: now)
broadcast = zmqnet._native.broadcast
zmqnet._native.broadcast = lambda *a: timeouts.append(a[-2]) or broadcast(*a)
zmqnet._calls.DEFAULT_SECONDS = 300
async def main():
    global now
    calls = []
    for options in {"timeout": 300}, {"timeout": 100}, {"timeout": 200}, {}:
        calls.append(asyncio.ensure_future(eval(sys.argv[1])))
        while sum(lane.open + len(lane.waiting) for lane in alpha._calls._lanes.values()) < len(calls):
            await asyncio.sleep(0)
    now = 150
    answer.set_result("")
    results = await asyncio.gather(*calls, return_exceptions=True)
    assert [type(result).__name__ for result in results] == ["Receipt", "NeverSent", "Receipt", "Receipt"]
    assert timeouts == [300000, 50000, 0]
with replica(timeout=None) as alpha:
    alpha.handler(lambda message: answer)
    asyncio.run(main())""",
        call,
    )


POLLED = """
polls, change = [], concurrent.futures.Future()
class Polled(Sum):
    def query(self, query):
        if query != b"poll":
            return super().query(query)
        polls.append(query)
        return change
    def apply(self, entry):
        change.set_result("changed")
"""


@pytest.mark.parametrize(
    "nodes, held",
    [
        ("[client]", 1000),
        ("[alpha]", 1000),
        ("[zmqnet.Client('peers.json') for _ in range(5)]", 2000),
    ],
)
def test_waiting_reads_hold_up_no_append(nodes, held):
    alone(POLLED + f"""
async def main(nodes):
    reads = [node.read_async("poll", timeout=300) for node in nodes for _ in range(1100)]
    await asyncio.to_thread(until, lambda: len(polls) >= {held})
    await alpha.read_local_async(int)
    await nodes[0].append_async("1", timeout=30)
    assert all(result.reply == b"changed" for result in await asyncio.gather(*reads))
with replica(state=Polled()) as alpha:
    alpha.read("")
    asyncio.run(main({nodes}))""")


def test_a_query_may_be_overtaken_by_more_calls_than_a_replica_remembers():
    """Regression: its next try was too old, and it ended as Unknown."""
    alone("""
asked = queue.Queue()
class Late(Sum):
    def query(self, query):
        if query:
            asked.put(answer := concurrent.futures.Future())
            return answer
async def main():
    late = client.read_async("late")
    first = await asyncio.to_thread(asked.get)
    await asyncio.gather(*map(client.read_async, [""] * 9000))
    Late.query = Sum.query
    first.set_exception(zmqnet.Stop())
    await late
    assert alpha.status().counters["too_old"]
with replica(state=Late()) as alpha:
    asyncio.run(main())""")


@pytest.mark.quick
def test_a_snapshot_is_taken_on_request():
    alone(HELD + """
goes_on.set()
with replica(state=Held()) as alpha:
    index = alpha.append("1").index
    alpha.snapshot()
    until(lambda: alpha.log_status().snapshot_index >= index)""")


def test_a_program_reports_a_problem():
    alone(HELD + """
goes_on.set()
with replica(state=Held()) as alpha:
    for text in "the migration has failed", "":
        alpha.set_problem(text)
        assert alpha.status().logs[""].problem == text""")


def test_a_call_with_time_left_is_not_full():
    """The library turns reads away while an entry takes more than two seconds."""
    alone(HELD + """
async def main():
    append = alpha.append_async("1")
    begun.wait()
    reads = [alpha.read_async(""), asyncio.get_running_loop().run_in_executor(None, alpha.read, "")]
    until(lambda: alpha.log_status().stuck_s > 2)
    goes_on.set()
    assert [result.reply for result in await asyncio.gather(append, *reads)] == [b"1"] * 3
with replica(state=Held()) as alpha:
    asyncio.run(main())""")


@pytest.mark.limit(120)
def test_clients_beyond_their_quota_wait():
    """Regression: an append that was refused for a while became too old, and ended as Unknown."""
    alone(HELD + """
async def main():
    clients = [zmqnet.Client("peers.json", timeout=300) for _ in range(6)]
    appends = [client.append_async("1") for _ in range(3000) for client in clients]
    await asyncio.to_thread(until, lambda: alpha.status().counters["calls_full"] > 12000 or alpha.log_status().stuck)
    goes_on.set()
    await asyncio.gather(*appends)
    assert int(alpha.read("").reply) == len(appends)
with replica(state=Held()) as alpha:
    alpha.read("")
    asyncio.run(main())""")


def test_calls_are_not_full_for_their_bytes():
    alone("""
async def main():
    appends = list(map(client.append_async, [bytes(1 << 20)] * 1100))
    assert all(append.cancel() for append in appends)
asyncio.run(main())""")


def test_a_reply_of_the_wrong_type_is_no_refusal():
    alone("""
class Wrong(Sum):
    def apply(self, entry):
        self.n += 1
        return eval(entry.body)
    def query(self, query):
        return eval(query)
state, pool = Wrong(), concurrent.futures.ThreadPoolExecutor()
with replica(state=state, data_dir="with/its/parents") as alpha:
    for call in alpha.append, client.append, alpha.read, client.read:
        for result in "0", "{}", "chr(0xd800)", "pool.submit(int)":
            assert type(raised(call, result)) is zmqnet.ReplyLost
    assert state.n == 8 and raised(client.append, "0").receipt.index > 8""")


def test_a_call_that_interrupts_any_line_works_or_fails_at_once():
    """A tracer stands for a signal handler or a finalizer, at each line of a call."""
    alone("""
outcomes, seen = set(), set()
def interrupt(frame, *_):
    if "zmqnet" in frame.f_code.co_filename and (line := (frame.f_code, frame.f_lineno)) not in seen:
        seen.add(line)
        for node in client, alpha:
            try:
                outcomes.add(node.send("").ok)
            except zmqnet.Error as error:
                outcomes.add(error.name)
    return interrupt
async def read():
    await client.read_async("")
with replica(state=Sum()) as alpha:
    alpha.handler(lambda message: None)
    sys.settrace(interrupt)
    client.append("1"), asyncio.run(read()), alpha.log_status(), alpha.reload()
    sys.settrace(None)
assert outcomes == {True, "EDEADLK"}, outcomes""")


def test_a_finalizer_at_exit_waits_for_no_frozen_thread():
    proc = alone("""
class Lease:
    def __init__(self, *calls):
        self.calls, self.write = calls, os.write
    def __del__(self):
        for call in self.calls:
            try:
                call()
            except Exception:
                pass
        self.write(1, b"released\\n")
alpha = replica(state=Sum())
alpha.start()
lease = Lease(client.status, alpha.log_status, alpha.stop)
asked, taken = threading.Event(), threading.Event()
steps = [asked.wait, zmqnet._threads.lock.acquire, taken.set, threading.Event().wait]
threading.Thread(target=eval, args=("[step() for step in steps]", {"steps": steps}), daemon=True).start()
import atexit
atexit._run_exitfuncs()
asked.set(), taken.wait()""")
    wait_until(lambda: proc.out.matching("released"), 10, "the finalizer")


def test_an_interrupted_call_leaks_no_lock():
    """A signal handler that raises can skip the end of a `with` (bpo-29988)."""
    alone("""
def interrupted(*_):
    del client._calls._submit
    zmqnet._threads.lock.acquire()
    raise TimeoutError
client._calls._submit = interrupted
assert isinstance(raised(client.status), TimeoutError)
client.status()""")


def test_a_job_that_a_callback_forks_is_an_ordinary_process():
    alone("""
import multiprocessing
jobs = queue.Queue()
def job():
    client.append("1")
    def outlive_main():
        threading.main_thread().join()
        open(f"done-{os.getpid()}", "w").close()
    threading.Thread(target=outlive_main).start()
def start_job(_):
    threading.current_thread()  # as `logging` does
    process = multiprocessing.get_context("fork").Process(target=job)
    process.start()
    jobs.put(process)
def check_job():
    process = jobs.get()
    process.join()
    assert process.exitcode == 0 and os.path.exists(f"done-{process.pid}")
with replica(state=Sum(), on_leadership=lambda term: term and start_job(term)) as alpha:
    check_job()
    alpha.handler(start_job)
    alpha.send("")
    check_job()""")


def test_a_finalizer_may_call_in_any_thread():
    """A callback of the collector runs where finalizers do: here at nearly every allocation."""
    alone("""
import gc
outcomes, main = {}, threading.get_ident()
def finalize(*_):
    if threading.get_ident() != main:
        outcomes[threading.get_ident()] = raised(alpha.send, "", timeout=300).name
with replica(state=Sum()) as alpha:
    alpha.handler(lambda message: None)
    gc.callbacks.append(finalize), gc.set_threshold(1)
    while len(outcomes) < 3:  # `apply`, the handler, the results. The loop runs no Python
        alpha.status(), alpha.append("1"), alpha.send("")
    gc.callbacks.clear()
assert set(outcomes.values()) == {"EDEADLK"}, outcomes""")


def test_calls_of_handlers_do_not_wait_behind_their_callers():
    alone("""
async def main():
    alpha = replica(state=Sum())
    @alpha.handler
    async def append(message):
        await alpha.append_async("1")
    async with alpha:
        await asyncio.gather(*map(alpha.send_async, [""] * 3000))
        assert (await alpha.read_async("")).reply == b"3000"
asyncio.run(main())""")


def test_a_slow_handler_has_a_bounded_backlog():
    """On a channel; the library bounds that of channel 0."""
    alone("""
zmqnet._inbox.BACKLOG_BYTES_MAX = 4 * zmqnet._inbox.BACKLOG_ITEM_BYTES
alpha, goes_on = replica(), threading.Event()
alpha.channel(7)(lambda message: goes_on.wait() and None)
async def main():
    futures = [client.ask_async("alpha", "", channel=7) for _ in range(5)]
    await asyncio.wait(futures, return_when=asyncio.FIRST_COMPLETED)
    goes_on.set()
    results = await asyncio.gather(*futures, return_exceptions=True)
    assert [r.code for r in results if isinstance(r, zmqnet.Refused)] == [zmqnet.Refused.TRY_ANOTHER]
with alpha:
    asyncio.run(main())""")


@pytest.mark.parametrize(
    "call",
    ["alpha.append('1')", "alpha.read('')", "client.ask('alpha', '')", "asyncio.run(append())"],
)
def test_ctrl_c_interrupts_a_waiting_call(call):
    """There is no leader, and the handler never answers. The timeouts are far beyond that of the test."""
    with Mesh(run=0) as mesh:
        proc = python.start(
            mesh,
            PREAMBLE + """
signal.signal(signal.SIGINT, signal.default_int_handler)
async def append():
    await alpha.append_async("1")
def report():
    until(lambda: alpha._calls._open or client._calls._open), print("waits")
client = zmqnet.Client("peers.json", timeout=300)
with replica(state=Sum(), timeout=300) as alpha:
    alpha.handler(lambda message: concurrent.futures.Future())
    threading.Thread(target=report).start()
    eval(sys.argv[1])""",
            call,
        )
        wait_until(proc.out.all, 20, "the call waits")
        proc.signal(signal.SIGINT)
        assert proc.wait(15) == -signal.SIGINT and "KeyboardInterrupt" in proc.err.text()


def test_a_signal_handler_may_stop_a_busy_replica():
    alone("""
for i in range(10):
    with replica() as alpha:
        signal.signal(signal.SIGALRM, lambda *_: alpha.stop(0))
        signal.setitimer(signal.ITIMER_REAL, 0.002 * (i + 1))
        try:
            while True:
                alpha.send(""), alpha.peers
        except zmqnet.Error:
            pass""")


def test_a_client_ends_with_its_last_reference():
    alone("""
def descriptors():
    return len(os.listdir("/proc/self/fd"))
async def send():
    assert (await zmqnet.Client("peers.json", timeout=60).send_async("")).ok
with replica() as alpha:
    alpha.handler(lambda message: None)
    before, threads = descriptors(), len(zmqnet._threads.running)
    for _ in range(5):
        assert zmqnet.Client("peers.json", timeout=60).send("").ok
        asyncio.run(send())
    until(lambda: descriptors() <= before and len(zmqnet._threads.running) <= threads)""")


# ---- the threads of the library ----


REMEMBERS = """
import dataclasses, weakref
local, seen = threading.local(), []
class Token:
    pass
def remember():
    if not hasattr(local, "token"):
        local.token = Token()
        seen.append((threading.get_ident(), weakref.ref(local.token)))
class Remembers(Sum):
    def apply(self, entry):
        remember()
    query = apply
@dataclasses.dataclass
class Typed:
    @zmqnet.command
    def write(self) -> None:
        remember()
"""


@pytest.mark.parametrize(
    "node, call",
    [
        ("replica(state=Remembers())", "node.append('')"),
        ("replica(state=Remembers())", "node.read('')"),
        ("zmqnet.open(Typed, data_dir='typed', timeout=60)", "node.call(Typed.write)"),
    ],
)
def test_a_thread_keeps_its_state_until_the_replica_stops(node, call):
    """A new state for each callback took most of the time of an entry. threading.local shows the lifetime of a state."""
    alone(
        REMEMBERS + """
with eval(sys.argv[1]) as node:
    for _ in range(20):
        eval(sys.argv[2])
    [(thread, token)] = seen
    assert token()
assert not token()
until(lambda: thread not in sys._current_exceptions())""",
        node,
        call,
    )


HOLDS_THE_GIL = """
import ctypes
def hold_the_gil():
    print("holds", flush=True)
    ctypes.PyDLL(None).pause()
"""


def test_the_loop_of_a_service_never_takes_the_gil():
    """A long garbage collection would otherwise stop the heartbeats, and depose the leader."""
    with Mesh(2, run=0) as mesh:
        program = """
async def main():
    async with zmqnet.open(Typed, "peers.json", sys.argv[1], data_dir=sys.argv[1]) as service:
        if sys.argv[1] == "bravo":
            await asyncio.Event().wait()
        service._host.running.replica.status_async()  # the loop answers while Python is stopped
        hold_the_gil()
asyncio.run(main())"""
        alpha, bravo = (
            python.start(mesh, PREAMBLE + REMEMBERS + HOLDS_THE_GIL + program, name)
            for name in mesh.names
        )
        wait_until(lambda: alpha.out.matching("holds"), 60, "alpha holds the GIL")
        bravo.kill()
        passes(
            mesh,
            """
with replica("bravo") as bravo:
    until(lambda: bravo.status().peers["alpha"].state == "up")
    assert type(raised(bravo.ask, "alpha", "unhandled", channel=7)) is zmqnet.Refused
    assert client.reload("alpha").name == "alpha"
    until(lambda: client.status("alpha").peers["bravo"].state == "up")""",
        )


def test_the_loop_reports_events_and_progress_without_the_gil():
    with Mesh(2, run=0) as mesh:
        program = """
async def main():
    async with replica(on_event=print) as alpha:
        alpha.handler(lambda message: None)
        alpha.send_async("", progress=print)
        hold_the_gil()
asyncio.run(main())"""
        alpha = python.start(mesh, PREAMBLE + HOLDS_THE_GIL + program)
        wait_until(lambda: alpha.out.matching("holds"), 60, "alpha holds the GIL")
        program = """
with replica("bravo"):
    until(lambda: client.status("alpha").peers["bravo"].state == "up")
until(lambda: client.status("alpha").peers["bravo"].state != "up")"""
        passes(mesh, program)


def test_the_file_of_a_snapshot_fails_after_its_callback():
    """The library has closed the file by then."""
    alone("""
class Keeps(Sum):
    def load(self, file):
        Keeps.file = file.raw
        super().load(file)
for _ in range(2):
    with replica(state=Keeps()) as alpha:
        alpha.append("1")
assert "only until `save` or `load` returns" in str(raised(Keeps.file.read, 1))""")


def test_a_child_of_fork_leaves_the_thread_states_to_python():
    alone(REMEMBERS + """
with replica(state=Remembers()) as alpha:
    alpha.append("")
    if (child := os.fork()) == 0:
        alpha.stop()
        os._exit(0)
    assert os.waitpid(child, 0)[1] == 0
    alpha.append("")
    assert len(seen) == 1""")


def test_an_entry_does_not_inherit_context_variables():
    """A replica that was restarted between the two entries would diverge."""
    alone("""
import decimal
class Rounds(Sum):
    def apply(self, entry):
        before, decimal.getcontext().prec = decimal.getcontext().prec, 3
        return str(before)
with replica(state=Rounds()) as alpha:
    assert [alpha.append("").reply for _ in range(2)] == [b"28", b"28"]""")


def test_a_text_is_not_taken_for_a_flag():
    alone(
        """
with replica(state=Sum()) as alpha:
    for name, call, *args in [
        ("idempotent", client.send, "message"),
        ("wait_all", alpha.send, "message"),
        ("refusals", client.watch, "query"),
        ("force", client.update_peers, "peers.json"),
        ("force", client.reload, "alpha"),
        ("ready", alpha.set_ready),
        ("replace", zmqnet.Log, Sum(), "other"),
        ("clients", zmqnet.Log, Sum(), "other"),
    ]:
        assert f"`{name}` must be True or False" in str(raised(call, *args, **{name: "false"})), name"""
    )


def test_an_append_leaves_no_options_to_the_next():
    alone("""
with replica(state=Sum()) as alpha:
    assert raised(client.append, "1", shard_key="key").name == "ENOLOG"
    assert int(client.append("1").reply) == 1""")


# ---- gevent ----

PATCH = """
import gevent, gevent.monkey
gevent.monkey.patch_all()
"""
# As `gunicorn --preload -k gevent`: the master has used the client, and the worker patches.
FORK = """
client.status()
if pid := os.fork():
    sys.exit(os.waitpid(pid, 0)[1] != 0)
"""
BEGINNINGS = {
    "patch, import": PATCH + PREAMBLE,
    "import, patch": PREAMBLE + "client.status()" + PATCH,
    "patch, fork": PATCH + PREAMBLE + FORK,
    "fork, patch": PREAMBLE + FORK + PATCH + "gevent.reinit()",
}


def under_gevent(program, beginning="patch, import"):
    """The replica's callbacks are greenlets too, so a call that blocked the hub would never end."""
    with Mesh(1, run=0) as mesh:
        proc = python.start(mesh, BEGINNINGS[beginning] + program)
        assert proc.wait(60) == 0, proc.err.text()
        proc.err.finish()
        return proc.err.text()


@pytest.mark.parametrize("beginning", BEGINNINGS)
def test_gevent_runs_other_greenlets(beginning):
    assert "Traceback" not in under_gevent(
        POLLED + """
with replica(state=Polled()) as alpha:
    alpha.handler(lambda message: gevent.spawn(alpha.read, "").get().reply)
    assert client.ask("alpha", "").reply == b"0"
    reads = [gevent.spawn(client.read, "poll") for _ in range(1100)]
    until(lambda: len(polls) >= 1000)
    client.append("1")
    assert {read.get().reply for read in reads} == {b"changed"}
    assert client.reload("alpha").name == "alpha" and alpha.read_local(gevent.get_hub) is gevent.get_hub()
    assert gevent.get_hub().threadpool.apply(client.read, [""]).ok
replica().start()  # and the exit stops it""",
        beginning,
    )


@pytest.mark.parametrize("patch", ["patch_ssl()", "patch_all(thread=False, select=False)"])
def test_gevent_without_its_threads_leaves_the_callbacks_alone(patch):
    """Some libraries patch like this, in programs that never run the hub."""
    alone(f"""
import gevent.monkey
gevent.monkey.{patch}
leads = threading.Event()
with replica(state=Sum(), on_leadership=lambda _: leads.set()):
    leads.wait()
    client.append("1")""")


def test_gevent_says_that_its_hub_does_not_run():
    under_gevent("""
zmqnet._threads.REPOST_SECONDS = 0.01
readable, writable = os.pipe()
os.dup2(writable, 2)
with replica(state=Sum()):
    zmqnet._threads.Thread(lambda: raised(client.append, "no number"), may_wait=True)
    assert b"gevent hub is blocked" in os.read(readable, 1000)""")


def test_gevent_ends_waits():
    assert "Traceback" not in under_gevent("""
zmqnet._calls.OPEN_MAX = 1
bodies, goes_on, errors = [], threading.Event(), []
with replica() as alpha:
    alpha.handler(lambda message: bodies.append(message.body) or goes_on.wait() and None)
    sent, waiting = gevent.spawn(client.send, "sent"), gevent.spawn(client.send, "killed")
    until(lambda: bodies)
    with gevent.Timeout(0.01, False):
        client.send("timed out")
    gevent.killall([sent, waiting]), goes_on.set(), client.send("last")
    assert bodies == [b"sent", b"last"]

    gevent.get_hub().loop.run_callback(lambda: errors.append(raised(client.send, "in the hub")))
    assert until(lambda: errors)[0].name == "EDEADLK"

    goes_on.clear()
    calls = [gevent.spawn(raised, client.send, "closed") for _ in range(2)]
    until(lambda: b"closed" in bodies), client.close()
    assert [call.get().name for call in calls] == ["EUNKNOWN", "ENEVERSENT"]
    with gevent.Timeout(0.01, False):
        alpha.stop(0)
        assert False, "the handler still runs"
    gevent.spawn(goes_on.set)
with alpha:
    alpha.send("the port is free")""")


def test_gevent_runs_the_state():
    assert "Traceback" not in under_gevent("""
terms = queue.Queue()
class Green(Sum):
    def apply(self, entry):
        assert raised(client.read, "").name == "EDEADLK"
        return gevent.spawn(super().apply, entry).get()
    def save(self):
        return lambda file: file.write(b"%d" % (self.n * zmqnet.save_version()))
def lead(term):
    threading.Thread(target=terms.put, args=[term]).start()
with replica(state=Green(), version=3, on_leadership=lead) as alpha:
    assert terms.get() > 0
    alpha.append("2"), alpha.backup("copy")
assert terms.get() == 0
with replica(state=Green(), version=3, data_dir="new", restore="copy") as alpha:
    assert alpha.read("").reply == b"6"
""")


def test_gevent_passes_ctrl_c_in_apply_on():
    under_gevent("""
signal.signal(signal.SIGINT, signal.default_int_handler)
class Interrupted(Sum):
    def apply(self, entry):
        signal.raise_signal(signal.SIGINT)
try:
    with replica(state=Interrupted()) as alpha:
        alpha.append("1")
except KeyboardInterrupt:
    with replica(state=Sum()) as alpha:
        sys.exit(alpha.read("").reply != b"1")
assert False""")


# ---- the rest of the library ----


def test_deferred_answers_channels_and_progress_work():
    alone("""
pool = concurrent.futures.ThreadPoolExecutor()
def refuse():
    raise zmqnet.Refused(9, "later")
class Later(Sum):
    def query(self, query):
        return pool.submit(refuse if query == b"no" else lambda: f"version {query.version}")
    def apply(self, entry):
        return raised(alpha.append, "").name
alpha = replica(state=Later(), version=3, message_max=4 << 20)
alpha.handler(lambda m: pool.submit(refuse if m.body == b"no" else lambda: f"{m.id} {m.from_client}"))
alpha.channel(200)(lambda m: f"{m.origin} {m.from_client}")
with alpha:
    receipt = client.ask(None, "", attempts=1)
    assert receipt.reply.decode() == f"{receipt.id} True" and (receipt.of, receipt.attempts) == (1, 1)
    steps = client.trace("alpha", client.send("").id).steps
    assert ("receipt", "") in [(step.kind, step.peer) for step in steps], steps
    assert alpha.ask("alpha", "", channel=200).reply == b"alpha False"
    assert raised(client.ask, "alpha", "", channel=5).code == 65535
    assert raised(alpha.send, bytes(5 << 20)).name == "ETOOBIG"
    assert (raised(client.send, "no").code, raised(client.read, "no").text) == (9, "later")
    until(lambda: client.read("").reply == b"version 3")
    assert alpha.append("").reply == b"EDEADLK"
    seen = []
    alpha.send("", progress=seen.append)
    async def send():
        await alpha.send_async("", progress=seen.append)
    asyncio.run(send())
    assert [delivery.outcome for delivery in seen] == ["self"] * 2""")


def test_status_and_events_describe_a_log_with_a_witness():
    with Mesh(run=0) as mesh:
        mesh.edit_peers(lambda file: file["replicas"][2].update(log="witness"))
        passes(
            mesh,
            """
events, state = queue.Queue(), Sum()
with replica(state=state, program="sum", on_event=events.put) as alpha, replica("bravo", state=Sum(), program="sum"):
    with replica("charlie", state=Sum(), program="sum") as charlie:
        index = charlie.append("7").index
        assert charlie.read("").reply == b"7" and alpha.read_local(lambda: state.n) == 7
        assert isinstance(raised(alpha.read_local, lambda: 1 / 0), ZeroDivisionError)
        until(lambda: alpha.log_status().applied_index >= index and sum(alpha.timings().apply.counts))
        until(lambda: alpha.status().peers["charlie"].state == "up")
        log = client.status("alpha").logs[""]
        assert (log.program, log.members["charlie"].role) == ("sum", "witness"), log
        assert all(map(zmqnet.counter_text, alpha.status().counters))
        until(lambda: "charlie" in alpha.status().heard)
        assert list(alpha.status().heard["charlie"].connections) == ["alpha", "bravo", "charlie"]
    next(event for event in iter(events.get, None) if (event.peer, event.state) == ("charlie", "down"))
    assert isinstance(raised(client.status, "charlie", timeout=0.2), zmqnet.NeverSent)""",
        )


def test_a_state_on_disk_runs_beside_another_log():
    alone("""
import sqlite3
class Stored:
    def __init__(self):
        self.db, self.applied = sqlite3.connect("state.db", check_same_thread=False), 0
        self.db.execute("CREATE TABLE IF NOT EXISTS s AS SELECT '0' log, 0 position, 0 n")
    def apply(self, entry):
        self.applied += 1
        with self.db:
            self.db.execute("UPDATE s SET log = ?, position = ?, n = n + 1", (str(entry.log_id), entry.index))
    def sync(self):
        return tuple(map(int, self.db.execute("SELECT log, position FROM s").fetchone()))
    def query(self, query):
        return str(self.db.execute("SELECT n FROM s").fetchone()[0])
    save = load = sync  # never called here
for run in "12":
    stored = Stored()
    with replica(state=Sum(), log="sum", logs=[zmqnet.Log(stored, "data", "stored", clients=False)]) as alpha:
        alpha.append("", log="stored"), client.append("5", log="sum")
        assert (alpha.read("", log="stored").reply.decode(), stored.applied) == (run, 1)
        assert int(alpha.read("").reply) == 5 * int(run)
        assert raised(client.read, "", log="stored").name == raised(alpha.read, "", log="other").name == "ENOLOG"
""")


def test_peers_with_keys_can_be_updated_and_reloaded():
    """Regression: `key=` turns reloads off."""
    alone("""
zmqnet.init_keys("peers.json", "secrets")
text = open("peers.json").read()
peers = zmqnet.Peers.parse(text)
assert [(owner.name, owner.may) for owner in peers.owners] == [("alpha", ""), ("client", "operate")]
assert peers.security == "required" and peers.role("alpha") == peers.replicas["alpha"].role == "member"
assert len(zmqnet.new_key("other.key")) == 40 and raised(zmqnet.new_key, "other.key").name == "ESTATE"
assert raised(zmqnet.Peers.parse, "{").name == "ECONFIG"
client, path = zmqnet.Client(peers, key="secrets/client.key", timeout=60), os.path.abspath("peers.json")
file = json.loads(text)
file["replicas"][0]["lead"] = "first"
changed = zmqnet.Peers.parse(json.dumps(file))
assert changed.hash != peers.hash and changed.keys_hash == peers.keys_hash
with replica(key="secrets/alpha.key") as alpha:
    os.chdir("/")
    open(path, "w").write(json.dumps(file))
    assert client.reload("alpha").peers_hash == alpha.peers.hash == changed.hash
    open(path, "w").write("{")
    assert "peers.json" in str(raised(alpha.reload))
    alpha.update_peers(peers)
    assert alpha.peers.hash == peers.hash
with zmqnet.Replica(peers, "alpha", key=os.path.dirname(path) + "/secrets/alpha.key", on_reload=lambda: changed) as alpha:
    assert alpha.reload().peers_hash == changed.hash""")


def test_http_has_what_the_program_says():
    alone(
        """
import urllib.request
def get(path):
    return urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://{sys.argv[1]}/{path}")
with replica(http=sys.argv[1]) as alpha:
    alpha.set_ready(False)
    assert raised(get, "readyz").code == 503
    alpha.set_ready(True), get("readyz")
    events = get("events")
    alpha.log_line("job.done", "n=7")
    next(line for line in events if b"job.done" in line)""",
        f"localhost:{ports.take(1)[0]}",
    )


# ---- the README ----


def test_the_clients_of_the_readme_run():
    with Mesh(obedient=("alpha", "bravo", "charlie")) as mesh:
        for title, said in ("A client", "said yes"), ("asyncio", "5000 were acked"):
            proc = python.start(mesh, python.readme(title))
            assert proc.wait(60) == 0 and said in proc.out.text(), proc.err.text()


def test_the_job_of_the_readme_moves_with_a_higher_token():
    def tokens(names):
        return {
            int(line.split()[-1]): name for name in names for line in mesh.procs[name].out.all()
        }

    with Mesh(run=0) as mesh:
        for name in mesh.names:
            mesh.adopt(name, python.start(mesh, python.readme("A job that one replica runs"), name))
        token, first = max(wait_until(lambda: tokens(mesh.names), 30, "the job runs").items())
        others = [name for name in mesh.names if name != first]
        mesh.kill(first)
        wait_until(lambda: max(tokens(others), default=0) > token, 30, "another replica runs it")
        stale = mesh.zmqnet("send", "--ordered", "-t", "20s", f"{token} late report")
        assert stale.code != 0 and "with code 409" in stale.err, stale
        for name in others:
            mesh.kill(name)


# ---- the recipes of docs/guides/ ----

SERVICE = PREAMBLE + """
options = json.loads(sys.argv[2])
class Bank(Sum):
    def apply(self, entry):
        if entry.body == b"double" and entry.version >= 2:
            assert options["version"] >= 2
            return super().apply(zmqnet.Entry(**{**vars(entry), "body": str(self.n).encode()}))
        if entry.body == b"double":
            raise zmqnet.Refused(400, "not yet")
        return super().apply(entry)
    def load(self, file):
        assert file.tell() == 0 < file.seek(0, os.SEEK_END) < 9 and file.index > 0 and file.version <= options.get("version", 1)
        file.seek(0)
        super().load(file)
ends = queue.SimpleQueue()
signal.signal(signal.SIGTERM, lambda *_: ends.put(None))
with replica(sys.argv[1], state=Bank(), data_dir=sys.argv[1], program="bank", **options):
    print("ready", sys.argv[1])
    ends.get()
"""


@pytest.mark.limit(120)
def test_a_service_goes_through_the_recipes():
    def start(*names, **options):
        for name in names:
            mesh.adopt(name, python.start(mesh, SERVICE, name, json.dumps(options)))
        command(mesh, "wait", "--log", "-t", "60s")

    def restart(*names, **options):
        for name in names:
            mesh.end(name)
            start(name, **options)
            command(mesh, "wait", "-t", "60s")

    def check(program):
        passes(
            mesh,
            f"""
def sums():
    return [int(zmqnet.Client("peers.json", via=name, timeout=60).read("").reply) for name in client.peers.replicas]
{program}""",
        )

    with Mesh(run=0) as mesh:
        start(*mesh.names)
        check("client.append('7')")

        # Back up an ordered log; restore a backup.
        command(mesh, "backup", mesh.dir / "last.copy")
        check("client.append('100')")
        for name in mesh.names:
            mesh.kill(name)
            shutil.rmtree(mesh.dir / name)
        start(*mesh.names, restore="last.copy")
        check("assert sums() == [7] * 3; client.append('3')")

        # Replace a lost machine.
        mesh.kill("bravo")
        shutil.rmtree(mesh.dir / "bravo")
        start("bravo", replace=True)
        wait_until(
            lambda: "the data directory is new" in mesh.procs["bravo"].err.text(),
            20,
            "bravo says so",
        )
        command(mesh, "wait", "-t", "60s")
        check("assert sums() == [10] * 3")

        # Upgrade a program, with a rollback on the way.
        restart("alpha", version=2, announced_version=1)
        restart("alpha")
        restart("alpha", "bravo", version=2)
        restart("charlie", version=2, announced_version=1)
        check("assert raised(client.append, 'double').text == 'not yet'")
        restart("charlie", version=2)
        check("""
until(lambda: client.status("alpha").logs[""].version == 2)
client.append("double")
assert sums() == [20] * 3""")


def test_a_replacement_founds_no_log():
    alone(
        """
with replica(state=Sum(), replace=True) as alpha:
    assert isinstance(raised(alpha.append, "1", timeout=1), zmqnet.NoLeader) and alpha.log_status().term == 0"""
    )


# ---- backups ----


def test_a_program_backs_up_and_restores_its_log():
    """The log takes no clients, which must not keep its own program from a backup."""
    alone("""
async def back_up(node, path):
    return await node.backup_async(path, timeout=3600)
with replica(state=Sum(), data_dir="data", clients=False) as alpha:
    index = alpha.append("5").index
    assert alpha.backup("5") >= index
    alpha.append("1")
    assert asyncio.run(back_up(alpha, "6")) > index
    assert "No such file" in str(raised(asyncio.run, back_up(alpha, "no/file")))
    assert isinstance(raised(alpha.backup, "a\\0b"), ValueError)
with replica(state=Sum(), data_dir="second", restore="6") as alpha:
    alpha.append("1")
    client.backup("7")
    assert raised(client.backup, "7", log="other").name == "ENOLOG"
assert isinstance(raised(client.backup, "7", timeout=0.1), (zmqnet.NeverSent, zmqnet.Unknown))
for n in "57":
    with replica(state=Sum(), data_dir="from" + n, restore=n) as alpha:
        assert alpha.read("").reply == n.encode()
""")


def test_a_backup_has_the_name_of_its_log_and_the_version_of_its_state():
    alone("""
loaded = []
class Versioned(Sum):
    def save(self):
        held = zmqnet.save_version()
        return lambda file: file.write(b"%d %d" % (held, zmqnet.save_version()))
    def load(self, file):
        loaded.append((file.read(), file.version))
with replica(state=Versioned(), data_dir="data", log="jobs", version=3, announced_version=2) as alpha:
    alpha.append("1")
    alpha.backup("copy")
def restore(**options):
    with replica(state=Versioned(), version=3, **options) as alpha:
        alpha.append("1")
        alpha.backup("again")
assert 'of the log "jobs", but this is the unnamed log' in str(raised(restore, data_dir="a", restore="copy"))
restore(data_dir="a", restore="copy", restore_other_log=True)
assert loaded == [(b"2 2", 2)] and zmqnet.save_version() == 0
assert "of the unnamed log" in str(raised(restore, data_dir="b", restore="again", log="jobs"))
assert "of the unnamed program" in str(raised(restore, data_dir="b", restore="again", program="shop"))
assert "from after a restore" in str(raised(restore, data_dir="data", log="jobs")), "the old log must not replace the file"
""")


def test_a_cancelled_backup_ends():
    alone("""
saving, may_save = threading.Event(), threading.Event()
class Slow(Sum):
    def save(self):
        saving.set()
        may_save.wait()
        return "0"
async def main():
    backup = client.backup_async("copy")
    await asyncio.to_thread(saving.wait)
    backup.cancel()
    await asyncio.to_thread(until, lambda: not any(name.startswith(".zmqnet-backup") for name in os.listdir()))
with replica(state=Slow(), data_dir="data") as alpha:
    alpha.append("1")
    asyncio.run(main())
    may_save.set()
assert not os.path.exists("copy")
""")


def test_a_backup_ends_with_its_timeout_or_its_node():
    alone("""
saving, may_save = threading.Event(), threading.Event()
class Slow(Sum):
    def save(self):
        saving.set()
        may_save.wait()
        return "0"
async def main():
    backup = client.backup_async("copy")
    await asyncio.to_thread(saving.wait)
    assert isinstance(raised(alpha.backup, "copy", timeout=0.1), zmqnet.Error)
    client.close()
    await backup
with replica(state=Slow(), data_dir="data") as alpha:
    alpha.append("1")
    error = raised(asyncio.run, main())
    may_save.set()
assert error.name == "ECLOSED", error
assert not [name for name in os.listdir() if name == "copy" or name.startswith(".zmqnet-backup")]
""")


def test_a_disputed_state_gives_no_backup():
    with Mesh(2, run=0) as mesh:
        passes(
            mesh,
            """
wrong = Sum()
with replica(state=Sum(), data_dir="a") as alpha, replica("bravo", state=wrong, data_dir="b"):
    wrong.n = 100
    alpha.append("1")
    until(lambda: alpha.log_status().diverged_index)
    error = raised(alpha.backup, "copy")
assert error.name == "EDIVERGED" and "that you trust" in str(error) and not os.path.exists("copy"), error
""",
        )


def test_a_wait_ends_even_if_its_time_is_up_before_it_has_begun():
    """As when a busy machine preempts the thread. open() of a service then never returned."""
    program = """
import contextlib, queue
from zmqnet._threads import Mailbox
for _ in range(50_000):
    with contextlib.suppress(queue.Empty):
        Mailbox().get(1e-6)
"""
    with Mesh(run=0) as mesh:
        assert python.start(mesh, program).wait(25) == 0


def test_a_wait_does_not_depend_on_the_wall_clock():
    """The process sees a later time than the kernel, as if the clock were set back during each
    wait. Some builds of Python then wait for years."""
    program = """
import contextlib, queue
from zmqnet._threads import Mailbox
with contextlib.suppress(queue.Empty):
    Mailbox().get(0.01)
"""
    with Mesh(run=0) as mesh:
        recorded.set_clock(mesh, hours_later=50 * 365 * 24)
        assert python.start(mesh, program).wait(25) == 0


def test_a_replica_without_a_handler_refuses():
    alone("""
with replica() as alpha:
    error = raised(alpha.send, "x", 1)
    assert isinstance(error, zmqnet.Refused) and "no message handler" in str(error), error""")
