# SPDX-License-Identifier: MIT
"""Which process runs the replica of a service: in web servers, beside process pools, and by `python -m zmqnet serve`."""

import concurrent.futures
import contextlib
import http.client
import json
import os
import pathlib
import re
import signal
import socket
import sys
import urllib.request

import pytest

from support import ports, proc, python
from support.mesh import Mesh
from support.wait import holds_for, wait_until

pytestmark = [python.unsanitized, pytest.mark.limit(60)]

POLLS_SECONDS = 0.7  # a process that wants the replica tries several times meanwhile, even one that was just forked

# Each order keeps the edition of the code that has run it.
SHOP = """
import dataclasses, os, signal, zmqnet

EDITION = {edition}

@dataclasses.dataclass
class Shop:
    orders: list[tuple[str, int]] = dataclasses.field(default_factory=list)

    @zmqnet.command
    def order(self, id: str) -> int:
        if os.path.exists("crash") and not id.startswith(f"{{os.getpid()}}-"):  # while another worker waits
            os.remove("crash")
            os.kill(os.getpid(), signal.SIGKILL)
        self.orders.append((id, EDITION))
        return EDITION

    @zmqnet.query
    def all(self) -> list[tuple[str, int]]:
        return self.orders

    @zmqnet.query
    def count(self) -> int:
        return len(self.orders)

    @zmqnet.query
    def where(self) -> tuple[int, int]:
        return os.getpid(), EDITION
{more}

def note(file, *words):
    with open(file, "a") as f:
        print(*words, file=f)

def lead(leadership):
    note("leaders", os.getpid(), leadership.token)
    leadership.wait()
    note("ended", os.getpid(), leadership.token)
"""

FLASK = """
import flask, os, zmqnet
from shop import Shop, lead

shop = zmqnet.open(Shop, timeout=60)
shop.while_leading(lead)
app = flask.Flask(__name__)

@app.get("/<method>")
def call(method):
    return flask.jsonify(shop.call(getattr(Shop, method), **flask.request.args))
"""

FASTAPI = """
import contextlib, fastapi, os, sys, uvicorn, zmqnet
from shop import Shop, note

async def lead(leadership):
    note("leaders", os.getpid(), leadership.token)

{top_level}

@contextlib.asynccontextmanager
async def lifespan(app):
    async with {opened} as app.state.shop:
        app.state.shop.while_leading(lead)
        yield

app = fastapi.FastAPI(lifespan=lifespan)

@app.get("/{{method}}")
async def call(method: str, request: fastapi.Request):
    return await app.state.shop.call(getattr(Shop, method), **request.query_params)

if __name__ == "__main__":
    uvicorn.run("app:app", port=int(sys.argv[1]), reload="--reload" in sys.argv)
"""
IN_LIFESPAN = FASTAPI.format(top_level="", opened="zmqnet.open(Shop, timeout=60)")
AT_TOP_LEVEL = FASTAPI.format(
    top_level="shop = zmqnet.open(Shop, timeout=60)", opened="contextlib.nullcontext(shop.aio)"
)

# Evaluates lines, and prints their values.
CONSOLE = """
import json, signal, sys, zmqnet
from shop import *

signal.signal(signal.SIGINT, signal.default_int_handler)  # a background job of a shell inherits SIG_IGN
shop = zmqnet.open(Shop, timeout=60, **json.loads(sys.argv[1]))
shop.while_leading(lead)
print("null")
for line in sys.stdin:
    print(json.dumps(eval(line)))
"""


class Console:
    def __init__(self, process):
        self.process = process
        self.pid = process.pid
        self._asked = 1

    def opened(self):
        self._answer()
        return self

    def __call__(self, expression):
        self.process.write(expression + "\n")
        self._asked += 1
        return self._answer()

    def _answer(self):
        wait_until(
            lambda: len(self.process.out.all()) == self._asked or self.process.code is not None,
            30,
            "an answer",
        )
        assert len(self.process.out.all()) == self._asked, self.process.err.text()
        return json.loads(self.process.out.all()[-1])

    def call(self, method, *args):
        return self(f"shop.call(Shop.{method}, *{args})")


class Project(contextlib.ExitStack):
    """A directory with shop.py, and the processes that run in it."""

    def __init__(self, directory):
        super().__init__()
        self.dir = directory
        (self.port,) = ports.take(1)
        self.edit(1)

    def write(self, file, text):
        (self.dir / "draft").write_text(text)
        (self.dir / "draft").replace(self.dir / file)

    def edit(self, edition, more=""):
        self.write("shop.py", SHOP.format(edition=edition, more=more))

    def notes(self, file):
        path = self.dir / file
        lines = path.read_text().split("\n")[:-1] if path.exists() else []
        return [[int(word) if word.isdigit() else word for word in line.split()] for line in lines]

    def python(self, *args, **environment):
        return self.start(sys.executable, *args, **environment)

    def start(self, *argv, **environment):
        process = proc.Proc(argv, cwd=self.dir, extra_env=python.ENVIRONMENT | environment)
        self.enter_context(process)
        self.callback(kill_group, process.pid)  # also orphans
        return process

    def start_console(self, **options):
        return Console(self.python("-c", CONSOLE, json.dumps(options)))

    def console(self, **options):
        return self.start_console(**options).opened()

    def gunicorn(self, app, *options, **environment):
        self.write("app.py", app)
        return self.python(
            "-m",
            "gunicorn",
            "-b",
            f"127.0.0.1:{self.port}",
            "--no-control-socket",
            "--timeout",
            "0",
            *options,
            "app:app",
            **environment,
        )

    def serve(self, *args):
        return self.python("-m", "zmqnet", "serve", *args)

    def get(self, path):
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(
            f"http://127.0.0.1:{self.port}/{path}"
        ) as answer:
            return json.load(answer)

    def get_when_up(self, path):
        def answered():
            with contextlib.suppress(OSError, http.client.HTTPException):
                return self.get(path)

        return wait_until(answered, 30, f"the web server answers /{path}")

    def wait_for_replica(self, edition, but=()):
        """Its process, by asking the web server."""

        def found():
            pid, its_edition = self.get_when_up("where")
            return its_edition == edition and pid not in but and pid

        return wait_until(found, 30, f"edition {edition} runs, and not in {but}")

    def wait_for_leader(self, is_wanted):
        """The process that has last begun the leader's job."""

        def found():
            leaders = self.notes("leaders")
            return leaders and is_wanted(leaders[-1][0]) and leaders[-1][0]

        return wait_until(found, 30, "the leader's job runs in the right process")


def kill_group(leader):
    with contextlib.suppress(ProcessLookupError):
        os.killpg(leader, signal.SIGKILL)


@pytest.fixture(name="project")
def _project(tmp_path):
    """Not yet entered, so that it sees the failure of its test."""
    return Project(tmp_path)


def is_ascending(values):
    return values == sorted(values)


def stop(server):
    server.signal(signal.SIGTERM)
    code = server.wait(30)
    assert not server.err.matching("Traceback"), server.err.text()
    return code


def check_clean_stop(project):
    """No process keeps the replica, and another edition finds the orders as they were."""
    project.edit(9)
    orders = project.console().call("all")
    assert orders and 9 not in [edition for _, edition in orders]


# ---- gunicorn ----

BUSY_WORKERS = FLASK + """
import itertools, threading
from shop import note

def keep_ordering():
    for n in itertools.count():
        if os.path.exists("enough"):
            return note("done", os.getpid())
        shop.call(Shop.order, id := f"{os.getpid()}-{n}")
        note("acked", os.getpid(), id)

def keep_watching():
    for count in shop.watch(Shop.count):
        note(f"seen-{os.getpid()}", count)

for work in keep_ordering, keep_watching:
    threading.Thread(target=work, daemon=True).start()
"""


def test_calls_and_watches_survive_kill_9_of_the_worker_with_the_replica(project):
    def wait_until_all_order(workers):
        before = len(project.notes("acked"))
        wait_until(
            lambda: {pid for pid, _ in project.notes("acked")[before:]} >= workers,
            30,
            "all workers order",
        )

    with project:
        master = project.gunicorn(BUSY_WORKERS, "-w", "3")
        first = project.wait_for_replica(1)
        wait_until(lambda: len(proc.children(master.pid)) == 3, 30, "three workers")
        others = set(proc.children(master.pid)) - {first}
        assert len(others) == 2
        wait_until_all_order(others)
        project.wait_for_leader(
            lambda pid: pid == first
        )  # a replica serves before its task has begun

        project.write("crash", "")
        second = project.wait_for_leader(lambda pid: pid != first)
        wait_until_all_order(others)
        project.write("enough", "")
        wait_until(lambda: len(project.notes("done")) == 3, 30, "the workers have ordered enough")

        orders = [id for id, _ in project.get("all")]
        assert len(orders) == len(set(orders))
        acked = {id for _, id in project.notes("acked")}
        assert acked <= set(orders) and all(
            id.startswith(f"{first}-") for id in set(orders) - acked
        )
        for pid in others:
            wait_until(
                lambda: project.notes(f"seen-{pid}")[-1:] == [[len(orders)]],
                30,
                "the watch has the last order",
            )
            assert is_ascending(project.notes(f"seen-{pid}"))
        (one, old_token), (other, new_token) = project.notes("leaders")
        assert (one, other) == (first, second) and old_token < new_token
        assert not master.err.matching("Traceback")


def test_sighup_brings_the_new_code_while_calls_go_on(project):
    acked, is_enough = [], False

    def keep_ordering():
        while not is_enough:
            acked.append([str(len(acked)), project.get(f"order?id={len(acked)}")])

    with project, concurrent.futures.ThreadPoolExecutor() as pool:
        master = project.gunicorn(FLASK, "-w", "2")
        project.wait_for_replica(1)
        ordering = pool.submit(keep_ordering)
        try:
            wait_until(lambda: acked or ordering.done(), 30, "an order")
            project.edit(2)
            master.signal(signal.SIGHUP)
            wait_until(lambda: ordering.done() or acked[-1][1] == 2, 30, "an order by the new code")
        finally:
            is_enough = True
        ordering.result()
        assert project.get("all") == acked and is_ascending([edition for _, edition in acked])
        assert stop(master) == 0
        check_clean_stop(project)


def test_a_preloading_master_leaves_the_replica_to_its_workers(project):
    with project:
        master = project.gunicorn(FLASK, "-w", "2", "--preload")
        first = project.wait_for_leader(
            lambda pid: pid in proc.children(master.pid)
        )  # without any request
        assert project.get("order?id=a") == 1
        os.kill(first, signal.SIGKILL)
        project.wait_for_replica(1, but=[master.pid, first])
        assert project.get("all") == [["a", 1]]
        assert stop(master) == 0
        check_clean_stop(project)


# A greenlet cannot be preempted. So if the call blocked the others, nobody would ever remove the file.
GEVENT = FLASK + """
@app.get("/beside")
def beside():
    import gevent
    open("hold", "w").close()
    calling = gevent.spawn(shop.call, Shop.held)
    while not os.path.exists("held"):
        gevent.sleep(0.01)
    os.remove("hold")
    return flask.jsonify(calling.get())
"""
HELD = """
    @zmqnet.query
    def held(self) -> bool:
        open("held", "w").close()
        while os.path.exists("hold"):
            os.sched_yield()
        return True
"""


@pytest.mark.parametrize("options", [(), ("--preload",)], ids=["plain", "preload"])
def test_gevent_workers_hand_over_the_replica_on_reload(project, options):
    with project:
        project.edit(1, HELD)
        master = project.gunicorn(GEVENT, "-k", "gevent", *options)
        first = project.wait_for_replica(1, but=[master.pid])
        assert project.get("beside") is True
        assert project.get("order?id=a") == 1
        project.wait_for_leader(lambda pid: pid == first)

        master.signal(signal.SIGHUP)
        project.wait_for_replica(1, but=[master.pid, first])
        assert project.get("order?id=b") == 1
        assert stop(master) == 0
        check_clean_stop(project)


# ---- uWSGI, which forks from C ----


def uwsgi(project, *options):
    project.write("app.py", FLASK)
    return project.start(
        pathlib.Path(sys.executable).with_name("pyuwsgi"),
        "--http-socket",
        f"127.0.0.1:{project.port}",
        "--module",
        "app:app",
        "--need-app",
        "--binary-path",  # a reload would otherwise leave the virtual environment
        sys.executable,
        "--die-on-term",
        "--master",
        "--processes",
        "2",
        *options,
    )


@pytest.mark.parametrize("options", [(), ("--lazy-apps",)], ids=["preload", "lazy"])
def test_uwsgi_workers_hand_over_the_replica_on_reload(project, options):
    def wait_until_accepting(count):
        """A worker of uWSGI loses any signal that arrives before it has imported the application."""
        wait_until(
            lambda: len(master.err.matching("^a worker is accepting")) == count,
            30,
            f"{count} workers have started",
        )

    with project:
        master = uwsgi(project, "--hook-accepting", "print:a worker is accepting", *options)
        first = project.wait_for_leader(
            lambda pid: pid in proc.children(master.pid)
        )  # without any request
        assert project.get_when_up("order?id=a") == 1
        wait_until_accepting(2)
        os.kill(first, signal.SIGKILL)
        project.wait_for_replica(1, but=[master.pid, first])
        wait_until_accepting(3)
        project.edit(2)
        master.signal(signal.SIGHUP)
        project.wait_for_replica(2)
        wait_until_accepting(5)
        assert stop(master) == 0 and not master.err.matching("NO MERCY")
        check_clean_stop(project)


# ---- uvicorn, and Flask's server ----


@pytest.mark.parametrize("app", [IN_LIFESPAN, AT_TOP_LEVEL], ids=["lifespan", "top_level"])
def test_another_uvicorn_worker_takes_over_the_replica(project, app):
    with project:
        project.write("app.py", app)
        server = project.python(
            "-m",
            "uvicorn",
            "app:app",
            "--port",
            project.port,
            "--workers",
            "2",
            "--timeout-worker-healthcheck",
            "60",
        )
        wait_until(
            lambda: len(server.err.matching("startup complete")) == 2,
            30,
            "both workers have started",
        )
        first = project.wait_for_replica(1)
        assert project.get("order?id=a") == 1
        os.kill(first, signal.SIGKILL)
        second = project.wait_for_replica(1, but=[first])
        project.wait_for_leader(lambda pid: pid == second)
        assert project.get("order?id=b") == 1
        wait_until(
            lambda: len(server.err.matching("startup complete")) == 3, 30, "the worker is replaced"
        )
        stop(server)
        check_clean_stop(project)


RELOADERS = {
    "uvicorn_lifespan": (IN_LIFESPAN, "-m uvicorn app:app --reload --port {}"),
    "uvicorn_top_level": (AT_TOP_LEVEL, "-m uvicorn app:app --reload --port {}"),
    "uvicorn_run": (AT_TOP_LEVEL, "app.py {} --reload"),
    "flask": (FLASK, "-m flask run --debug --port {}"),
}


@pytest.mark.parametrize("name", RELOADERS)
def test_a_reloader_runs_the_edited_class(project, name):
    app, command = RELOADERS[name]
    with project:
        project.write("app.py", app)
        parent = project.python(*command.format(project.port).split())
        first = project.wait_for_replica(1, but=[parent.pid])
        project.wait_for_leader(lambda pid: pid == first)
        assert project.get("order?id=a") == 1

        def has_noticed():
            os.utime(
                project.dir / "shop.py"
            )  # the reloader may not have had its first look at the files
            return parent.err.matching("(?i)detected change")

        project.edit(2, "    new_field: int = 0")
        wait_until(has_noticed, 30, "the reloader notices the edit")
        project.wait_for_replica(2, but=[parent.pid])
        assert project.get_when_up("all") == [
            ["a", 1]
        ]  # the last touch may have caused another reload


def test_uvicorn_run_in_a_script_that_it_imports_again(project):
    """The process opens twice, and the application has given its task to the second handle."""
    with project:
        project.write("app.py", AT_TOP_LEVEL)
        server = project.python("app.py", project.port)
        project.wait_for_leader(lambda pid: pid == server.pid)
        project.wait_for_replica(1)
        assert project.get("order?id=a") == 1
        stop(server)
        check_clean_stop(project)


@pytest.mark.quick
def test_open_leaves_no_signal_handler_and_sigterm_loses_nothing(project):
    with project:
        console = project.console()
        console.call("order", "a")
        assert console(
            "[signal.getsignal(signal.SIGTERM), signal.getsignal(signal.SIGINT) is signal.default_int_handler]"
        ) == [0, True]
        assert stop(console.process) == -signal.SIGTERM
        check_clean_stop(project)


# ---- new code and old code ----


def test_old_code_takes_the_replica_and_the_job_back(project):
    with project:
        old = project.console()
        old.call("order", "a")
        project.wait_for_leader(lambda pid: pid == old.pid)
        project.edit(2)
        new = project.console()
        wait_until(
            lambda: project.notes("ended") == project.notes("leaders")[:1],
            30,
            "the task of the old code ends",
        )
        assert old.call("where") == [new.pid, 2] and old.call("order", "b") == 2

        new.process.kill()
        project.wait_for_leader(lambda pid: pid == old.pid)
        assert old.call("where") == [old.pid, 1]
        assert project.console().call("all") == [["a", 1], ["b", 2]]


def test_a_program_is_known_by_its_main_script_or_module(project):
    show = "from zmqnet.service import process; print(process.program_name().decode())\n"

    def name_of(*args, stdin=""):
        process = project.python(*args)
        process.write(stdin)
        assert process.wait(30) == 0, process.err.text()
        return process.out.all()[0]

    with project:
        for package in "one", "two", "early":
            (project.dir / package).mkdir()
            project.write(f"{package}/server.py", show)
            project.write(f"{package}/__main__.py", show)
        project.write("early/__init__.py", show)
        assert name_of("one/server.py") == name_of("two/server.py", "-x") == "server"
        assert name_of("-m", "one.server") == "one.server"
        assert name_of("-m", "one", "-x") == "one"
        assert name_of("-m", "early.server", "-x") == "early.server"
        assert name_of("one") == name_of("two")
        assert name_of("-c", show, "-x") == "python -c"
        assert name_of("-i", stdin=show + "exit()\n") != name_of("-i", stdin=show + "exit()\n")


# ---- process pools ----

POOLS = """
import concurrent.futures, multiprocessing, os, sys, zmqnet
from shop import Shop, note

shop = zmqnet.open(Shop, timeout=60)  # a child inherits that, or does it again

def work(id):
    global own
    own = zmqnet.open(Shop, timeout=60)
    shop.call(Shop.order, id + " inherited")
    own.call(Shop.order, id + " own")

def stay():
    note("staying", os.getpid())
    import signal
    signal.pause()

if __name__ == "__main__":
    context = multiprocessing.get_context(sys.argv[1])
    context.set_forkserver_preload(["pools"])  # as Python does with the main module
    print("open")
    input()
    pool, executor = context.Pool(1), concurrent.futures.ProcessPoolExecutor(1, context)
    pool.apply(work, ["pool"])
    executor.submit(work, "executor").result()
    pool.apply_async(stay), executor.submit(stay)
    for line in sys.stdin:
        print(shop.is_replica)
"""


@pytest.mark.parametrize("method", ["fork", "spawn", "forkserver"])
def test_the_children_of_a_pool_never_get_the_replica(project, method):
    def is_replica():
        lines = len(parent.out.all())
        parent.write("\n")
        return wait_until(lambda: parent.out.all()[lines:], 30, "an answer") == ["True"]

    def is_served():
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", project.port)) == 0

    with project:
        project.write("pools.py", POOLS)
        parent = project.python("pools.py", method, ZMQNET_LISTEN=f"127.0.0.1:{project.port}")
        wait_until(parent.out.all, 30, "the parent has opened")
        if method == "spawn":
            project.edit(2)  # what its children import is newer, and must not displace it
        parent.write("\n")
        wait_until(
            lambda: len(project.notes("staying")) == 2, 30, "the children have made their calls"
        )
        holds_for(is_replica, POLLS_SECONDS, "the parent is the replica")

        os.kill(parent.pid, signal.SIGKILL)
        wait_until(lambda: not is_served(), 10, "the port is closed")
        holds_for(lambda: not is_served(), POLLS_SECONDS, "no child is the replica")
        project.edit(1)
        heir = project.console()
        assert heir.call("where") == [heir.pid, 1] and heir.call("count") == 4


# ---- python -m zmqnet serve ----


def test_serve_runs_the_replica_beside_workers(project):
    with project:
        worker, client = project.console(), project.console(replica=False)
        serve = project.serve("shop:Shop", "--listen", f"127.0.0.1:{project.port}")
        [line] = wait_until(serve.out.all, 30, "the ready line")
        assert re.fullmatch(rf"ready \S+ tcp://127.0.0.1:{project.port}", line)
        assert worker.call("where") == client.call("where") == [serve.pid, 1]
        client.call("order", "a")

        project.edit(2)
        newer = project.console()
        assert newer.call("where") == [serve.pid, 1]
        assert stop(serve) == 0
        assert client.call("where") == [newer.pid, 2] and client.call("all") == [["a", 1]]


def test_serve_takes_the_options_and_the_task_of_a_module_that_opens(project):
    with project:
        project.write(
            "app.py",
            "import zmqnet\nfrom shop import *\n"
            "shop = zmqnet.open(Shop, data_dir='elsewhere', replica=False)\n"
            "shop.call(Shop.order, 'on import')\nshop.while_leading(lead)\n",
        )
        serve = project.serve("app:Shop")
        wait_until(serve.out.all, 15, "the ready line")
        project.wait_for_leader(lambda pid: pid == serve.pid)
        assert project.console(data_dir="elsewhere", replica=False).call("all") == [
            ["on import", 1]
        ]
        serve.signal(signal.SIGINT)
        assert serve.wait() == 0 and not (project.dir / "shop.data").exists()


def test_serve_says_what_is_wrong(project):
    with project:
        project.write(
            "peers.json",
            json.dumps({"replicas": [{"name": "alpha", "address": f"127.0.0.1:{project.port}"}]}),
        )
        project.write("broken.py", "import missing_package")
        cases = [
            ("shop", 2, "Write MODULE:CLASS"),
            ("shoe:Shop", 2, "No module named 'shoe'"),
            ("shop:Shoe", 2, "the module shop has no class Shoe"),
            ("broken:Shop", 1, 'broken.py", line 1'),
            ("shop:Shop -p peers.json", 2, "with -n NAME"),
            ("shop:Shop -p none.json -n alpha", 2, "none.json"),
            ("shop:Shop -n bravo", 2, "has no replica 'bravo', only alpha"),
        ]
        for (_, code, text), serve in [(case, project.serve(*case[0].split())) for case in cases]:
            assert serve.wait(30) == code and text in serve.err.text() and not serve.out.all()
            assert code == 1 or len(serve.err.all()) == 1


def test_serve_that_fails_to_start_leaves_the_replica_to_the_workers(project):
    with project, socket.create_server(("127.0.0.1", project.port)):
        worker = project.console()
        serve = project.serve("shop:Shop", "--listen", f"127.0.0.1:{project.port}")
        assert serve.wait(15) == 1 and str(project.port) in serve.err.all()[-1]
        assert worker.call("where") == [worker.pid, 1]


# ---- three replicas ----


def test_three_replicas_whose_workers_have_only_their_own_key(project):
    def leader():
        """The console whose task runs."""
        running = [
            note
            for note in project.notes("leaders")
            if note not in project.notes("ended") and note[0] in alive
        ]
        return len(running) == 1 and alive[running[0][0]]

    with Mesh(run=0, keyed=True) as mesh, project:
        workers = {}
        for name in mesh.names:
            (project.dir / name / "keys").mkdir(parents=True)
            for file in "peers.json", f"keys/{name}.key":
                (project.dir / name / file).touch(0o600)
                (project.dir / name / file).write_bytes((mesh.dir / file).read_bytes())
            options = {"peers": f"{name}/peers.json", "name": name, "data_dir": f"{name}/data"}
            workers[name] = [project.start_console(**options) for _ in range(2)]
        alive = {worker.pid: worker.opened() for pair in workers.values() for worker in pair}
        for name, pair in workers.items():
            assert sorted(worker("shop.is_replica") for worker in pair) == [False, True]
            for number, worker in enumerate(pair):
                worker.call("order", f"{name} {number}")

        intruder = project.start_console(
            peers="bravo/peers.json", name="bravo", data_dir="alpha/data"
        ).process
        assert (
            intruder.wait(30) == 1
            and "Give each replica its own `data_dir`" in intruder.err.all()[-1]
        )

        first = wait_until(leader, 30, "the task runs in one process")
        assert first("shop.is_replica")
        alive.pop(first.pid).process.kill()
        assert {worker.call("count") for worker in alive.values()} == {6}
        second = wait_until(leader, 30, "the task runs in another process")
        assert second("shop.is_replica")
        assert is_ascending([token for _, token in project.notes("leaders")])

        for pair in workers.values():
            for worker in pair if second not in pair else ():
                alive.pop(worker.pid, worker).process.kill()
        wait_until(lambda: not leader(), 30, "without a majority the task ends")
        assert second("shop.is_replica")


# ---- the leader's job ----

SYNC_TASK = """
import queue, zmqnet
from shop import Shop

events = queue.Queue()
tokens = []

def task(leadership):
    tokens.append(leadership.token)
    if len(tokens) == 1:
        raise ValueError("the first try")
    events.put("runs")
    events.put(leadership.wait())

with zmqnet.open(Shop) as first, zmqnet.open(Shop) as second:
    first.while_leading(task), second.while_leading(task)
    assert events.get() == "runs"
    first.close()
    assert {events.get(), events.get()} == {True, "runs"}
assert events.get() is True
assert len(tokens) == 3 and tokens[0] == tokens[1] < tokens[2], tokens
"""

ASYNC_TASK = """
import asyncio, zmqnet
from shop import Shop

async def main():
    running, may_end = asyncio.Queue(), asyncio.Event()
    tokens, ended = [], []

    async def task(leadership):
        tokens.append(leadership.token)
        if len(tokens) == 1:
            raise ValueError("the first try")
        try:
            running.put_nowait(None)
            await asyncio.Future()
        finally:
            await may_end.wait()  # a second cancellation would cut that short
            ended.append(leadership.token)

    async with zmqnet.open(Shop) as first, zmqnet.open(Shop) as second:
        first.while_leading(task), second.while_leading(task)
        await running.get()
        closing = asyncio.create_task(first.close())
        await running.get()
        assert not closing.done()
        may_end.set()
        await closing
        assert ended == [tokens[1]]
    assert len(tokens) == 3 and tokens[0] == tokens[1] < tokens[2] and ended == tokens[1:], (tokens, ended)

asyncio.run(main())
"""


@pytest.mark.parametrize("program", [SYNC_TASK, ASYNC_TASK], ids=["sync", "async"])
def test_the_task_of_the_leader_runs_again_after_an_exception_and_ends_with_close(project, program):
    with project:
        process = project.python("-c", program)
        assert process.wait(30) == 0
        assert len(process.err.matching("ValueError: the first try")) == 1
