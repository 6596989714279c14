# SPDX-License-Identifier: MIT
"""sdk/node/service: typed services, in real processes.

service.test.mjs has what needs only one process, sandbox.test.mjs what needs no log,
test_node_upgrades.py the migrations, and test_node_types.py the types.
"""

import pytest

from support import env, nodejs, proc, python
from support.mesh import Mesh
from support.wait import holds_for, wait_until

pytestmark = nodejs.unsanitized


def bundle_shop(mesh):
    """Gives the worker threads a file of their own, which zmqnet counts as different code."""
    nodejs.install(mesh)
    text = (nodejs.PACKAGE / "tests/support/shop.mjs").read_text()
    (mesh.dir / "bundled_shop.mjs").write_text(text + "// bundled\n")


def assert_once_each(results, total):
    """Each add() of 1 gives another number, and they leave no gap."""
    assert sorted(results) == list(range(1, total + 1))


# ---- one process ----


@pytest.mark.parametrize(
    "end",
    [
        "process.kill(process.pid, 'SIGKILL')",
        "process.kill(process.pid, 'SIGUSR2')",
        "process.exit()",
    ],
)
def test_changed_code_starts_however_the_old_process_has_ended(end):
    with Mesh(1, run=0) as mesh:
        first = nodejs.Worker(mesh).opened()
        first.proc.write(f"s.add(oneTea).then(() => {end})\n")
        first.proc.wait(30)
        assert (
            nodejs.Worker(mesh, "shop(1, { commands: { add: () => 7 } })").opened()("s.left(tea)")
            == 1
        )


def test_a_process_that_exits_inside_a_command_commits_none_of_it():
    with Mesh(1, run=0) as mesh:
        first = nodejs.Worker(
            mesh,
            "shop(1, { commands: { quit() { this.stock.set('tea', this.stock.size + 9).size; process.exit(3); } } })",
        ).opened()
        first.proc.write("s.quit()\n")
        assert first.proc.wait(30) == 3
        assert nodejs.Worker(mesh).opened()("s.left(tea)") == 0


def test_an_exit_in_a_round_keeps_its_code_and_commits_no_half_of_a_command():
    with Mesh(1, run=0) as mesh:
        nodejs.run(mesh, "end_in_round.mjs", "exit", "main", code=7)
        nodejs.run(mesh, "end_in_round.mjs")


@pytest.mark.parametrize("how", ["throws", "hangs"])
def test_no_process_outlives_the_replica_that_its_exit_has_stopped(how):
    with Mesh(1, run=0) as mesh:
        nodejs.run(mesh, "exit_is_cancelled.mjs", how, code=7)


@pytest.mark.parametrize("how", ["exit", "terminate"])
def test_a_worker_thread_that_ends_in_a_round_commits_no_half_of_a_command(how):
    """The main thread then opens the service, so the worker must have released the replica."""
    nodejs.run_alone("end_in_round.mjs", how, "worker")


# ---- workers ----


@pytest.mark.slow
@pytest.mark.limit(120)
@pytest.mark.parametrize("first", ["main", "thread"])
def test_a_worker_thread_with_later_code_of_its_own_yields_to_a_main_thread(first):
    """As when a bundler makes one file for the main thread and another one for the workers."""

    def open_in_main():
        main("open(defined, { timeout: 120000 }).then((opened) => void (s = opened))")

    with Mesh(1, run=0) as mesh:
        bundle_shop(mesh)
        main = nodejs.Worker(mesh, dataDir="unused").opened()
        main("s.close().then(() => void (globalThis.defined = shop()))")
        if first == "main":
            open_in_main()
        script = mesh.dir / "evaluator.mjs"  # the name of `main`, so that both are one program
        script.symlink_to(nodejs.program("thread_pool.mjs"))
        pool = mesh.spawn("node", script)
        wait_until(pool.out.all, 30, "the thread has made a call")
        if first == "thread":
            open_in_main()
        wait_until(lambda: main("s.isReplica"), 30, "the main thread is the replica")
        holds_for(lambda: main("s.isReplica"), 1, "the main thread keeps the replica")
        assert main("s.add(oneTea)") == 2
        main.stop()
        wait_until(
            lambda: pool.out.matching("the thread is the replica"), 30, "the thread takes over"
        )


@pytest.mark.slow
def test_a_worker_thread_runs_the_replica_unless_a_main_thread_does():
    with Mesh(1, run=0) as mesh:
        bundle_shop(mesh)
        nodejs.run(
            mesh,
            "threads_and_main.mjs",
        )


@pytest.mark.slow
def test_calls_watches_and_the_leaders_task_survive_a_takeover():
    with Mesh(1, run=0) as mesh:
        first = nodejs.Worker(mesh).opened()
        second = nodejs.Worker(mesh).opened()
        lead = "s.whileLeading((leading) => void leaderships.push(leading))"
        first(lead), second(lead)
        first.wait("leaderships.length === 1")
        assert second("[s.isReplica, leaderships]") == [False, []]
        token = first("leaderships[0].token")
        second("watchTea(), startLoad()")
        second.wait_for_load()
        first.proc.kill()
        second.wait(f"s.isReplica && leaderships[0]?.token > {token}")
        second.wait_for_load()
        results = second("stopLoad()")
        assert_once_each(results, second("s.left(tea)"))
        second.wait(f"watched.at(-1) === {len(results)}")
        assert second("watched") == sorted(set(second("watched")))
        assert second("s.close().then(() => leaderships.map(({ signal }) => signal.aborted))") == [
            True
        ]


@pytest.mark.slow
@pytest.mark.limit(120)
def test_calls_apply_once_while_cluster_workers_are_killed():
    """The primary opens first, and calls throughout. Each worker that becomes the replica is killed."""
    nodejs.run_alone("cluster.mjs")


# ---- three replicas ----


def log_of(mesh, name):
    return mesh.view(name)["logs"][0]


@pytest.mark.slow
@pytest.mark.limit(180)
def test_a_rolling_deploy_migrates_once_and_loses_no_call():
    with Mesh(3, run=0, keyed=True) as mesh:
        workers = {name: nodejs.member(mesh, name) for name in mesh.names}
        everyone = [worker.opened() for worker in workers.values()]
        caller = nodejs.Worker(mesh, "shop(2)", peers="peers.json").opened()
        caller("startLoad()")

        misreading = "service({ name: 'Shop', state: () => ({ stock: new Map() }) })"
        assert (
            "Shop.stock is stored as a table" in nodejs.member(mesh, "alpha", misreading).refusal()
        )
        assert workers["alpha"]("s.isReplica")
        assert (
            "with code 501"
            in mesh.zmqnet("send", "--ordered", "-t", "60s", '{"call": "clear"}').err
        )

        for name in mesh.names:
            workers[name].stop()
            workers[name] = nodejs.member(mesh, name, "shop(2)").opened()
            everyone.append(workers[name])
            caller.wait_for_load()
            assert caller("s.news()")[1] is not None  # the first replica has migrated the data
        caller.wait_for_load()
        results = caller("stopLoad()")
        assert_once_each(results, caller("s.left(tea)"))

        # At each replica, the new field has counted from the same entry on.
        news = [mesh.zmqnet("query", "-n", name, '{"call": "news"}').json for name in mesh.names]
        calls, opened = news[0]
        assert news == [news[0]] * 3 and calls > 0 and opened + calls == len(results)
        assert caller("s.clear()") is None
        assert not any(log_of(mesh, name)["diverged_index"] for name in mesh.names)
        assert not [
            line
            for worker in everyone
            for line in worker.proc.err.matching("differ|diverg|has failed")
        ]


# ---- other languages ----

PYTHON_SHOP = """
import dataclasses, sys, zmqnet

@dataclasses.dataclass
class Shop:
    stock: dict[str, int] = dataclasses.field(default_factory=dict)

    @zmqnet.command
    def add(self, item: str, n: int) -> int:
        if self.stock.get(item, 0) + n < 0:
            raise zmqnet.Refused(409, "sold out")
        self.stock[item] = self.stock.get(item, 0) + n
        return self.stock[item]

    @zmqnet.command
    def crash(self) -> None:
        raise KeyError

    @zmqnet.query
    def left(self, item: str) -> int:
        return self.stock.get(item, 0)

with zmqnet.open(Shop, "peers.json", *sys.argv[1:], timeout=120) as shop:
    assert shop.using(key="first").call(Shop.add, "té", 3) == 3
    assert next(iter(shop.watch(Shop.left, "té"))) == 3
    for call, expected in ((Shop.add, "té", -4), zmqnet.Refused), ((Shop.crash,), zmqnet.Failed):
        try:
            shop.call(*call)
            sys.exit(f"no {expected}")
        except expected:
            pass
    print("called")
    sys.stdin.read()
"""


@pytest.mark.slow
@pytest.mark.parametrize("server", ["node", "python"])
def test_python_and_node_call_each_others_services(server):
    with Mesh(1, run=0, keyed=True) as mesh:
        definition = "shop(1, { commands: { crash() { null.x; } } })"
        node = nodejs.Worker(
            mesh, definition, peers="peers.json", **({"name": "alpha"} if server == "node" else {})
        )
        other = python.start(mesh, PYTHON_SHOP, *(["alpha"] if server == "python" else []))
        node.opened()
        wait_until(lambda: other.out.all() or other.code is not None, 30, "Python has called")
        assert other.out.all() == ["called"]

        assert node("s.using({ key: 'first' }).add({ n: 3, item: 'té' })") == 3
        assert node.attempt("s.add({ item: 'té', n: -4 })") == {"error": "409: sold out"}
        assert node.attempt("s.crash()")["error"].startswith(
            "Failed: crash has failed, and nothing was changed"
        )
        assert (
            mesh.zmqnet("send", "--ordered", '{"call": "add", "args": {"item": "té", "n": 2}}').code
            == 0
        )
        assert mesh.zmqnet("query", '{"call": "left", "args": {"item": "té"}}').json == 5
        assert node("s.watch.left({ item: 'té' }).next()")["value"] == 5


PYTHON_JOBS = """
import dataclasses, sys, zmqnet

@dataclasses.dataclass
class Job:
    state: str
    priority: int = 5

@dataclasses.dataclass
class Jobs:
    last_id: int = 0
    jobs: zmqnet.Table[tuple[str, int], Job] = zmqnet.table()
    by_urgency = zmqnet.index(jobs, lambda job: (job.state, -job.priority))

    @zmqnet.command
    def submit(self, priority: int) -> list[int]:
        self.last_id += 1
        self.jobs["é", self.last_id] = Job("ready", priority)
        return [id for _, id in self.by_urgency.range("ready").keys()]

with zmqnet.open(Jobs, timeout=120) as jobs:
    print(jobs.using(key="k").call(Jobs.submit, 10), jobs.call(Jobs.submit, int(sys.argv[1])))
"""


@pytest.mark.slow
def test_both_languages_have_the_same_records():
    with Mesh(1, run=0) as mesh:

        def run_python(priority):
            program = python.start(mesh, PYTHON_JOBS, priority)
            assert program.wait(60) == 0, program.err.text()
            return program.out.all()

        assert run_python("-3") == ["[1] [1, 2]"]
        nodejs.run(
            mesh,
            "jobs_after_python.mjs",
        )
        assert run_python("0") == ["[1] [1, 3, 4, 2]"]


@pytest.mark.limit(90)
def test_an_interruption_leaves_nothing_behind_in_any_thread():
    nodejs.run_alone("interrupted.mjs")


def test_no_call_is_interrupted_under_a_debugger():
    with Mesh(1, run=0) as mesh:
        assert mesh.spawn("node", "--inspect=0", nodejs.program("debugged.mjs")).wait(60) == 0


def test_a_program_has_the_same_name_in_each_directory_of_a_release(tmp_path):
    module = (env.ROOT / "sdk/node/service/program.js").as_uri()
    (tmp_path / "package.json").write_text('{"main": "server.mjs"}')
    (tmp_path / "server.mjs").write_text(f'console.log((await import("{module}")).programName());')
    for script in ".", "server.mjs":
        assert proc.run("node", script, cwd=tmp_path, seconds=60).out == "server\n"
