# SPDX-License-Identifier: MIT
"""Timers, tasks, metrics and several services in Python, in real processes."""

import re
import signal
import sys

import pytest

from support import ports, python
from support.services import ENVIRONMENT, WORKSHOP, Services
from support.wait import holds_for, wait_until
from support.web import Web

zmqnet = python.import_package()
pytestmark = [pytest.mark.limit(180)]

BLOCK = "threading.Event().wait()"
ROTA = WORKSHOP + """
@dataclass
class Rota(Workshop):
    pass
"""


def workshop(count=1, keyed=True):
    mesh = Services(count, keyed)
    mesh.write("app", ROTA)
    return mesh


def test_failing_and_hanging_tasks_are_suspended_and_delay_no_others():
    with workshop(keyed=False) as mesh:
        web = Web(mesh)
        mesh.serve("app:Workshop", "--http", f"localhost:{web.port['alpha']}")
        mesh.add(
            *[("patient", f"slow{n}", "until('go')") for n in range(3)],
            ("hasty", "spins", "while True: pass"),
            ("hasty", "spins-too", "while True: pass"),
            ("patient_async", "exits", "sys.exit(3)"),
        )
        wait_until(
            lambda: "exits" in mesh.items("suspended"), 60, "no task needs the event loop any more"
        )
        mesh.add(("hasty_async", "awaits", BLOCK))
        wait_until(
            lambda: len(mesh.items("suspended")) == 4 and "awaits" in mesh.attempts(),
            60,
            "four tasks are suspended",
        )
        mesh.add(("patient_async", "after-the-blocked-loop", ""), ("ring", "timer", ""))
        wait_until(
            lambda: mesh.notes() == {"after-the-blocked-loop": 1, "timer": 1}, 30, "other work runs"
        )
        assert list(mesh.items("pending")) == ["slow2"] and "slow2" not in mesh.attempts()

        for code in "1 / 0", "raise zmqnet.Refused(409)":
            with pytest.raises(zmqnet.Refused):
                mesh.append({"call": "ring", "args": {"name": "x", "code": code}})
        expected = {
            f'zmqnet_service_{metric}{{log="Workshop",kind="{kind}",call="{call}"}} {value}'
            for metric, kind, call, value in [
                ("calls_total", "command", "ring", 3),
                ("refusals_total", "command", "ring", 1),
                ("failures_total", "command", "ring", 1),
                ("failures_total", "task", "hasty", 4),
                ("work_suspended", "task", "hasty", 2),
                ("work_running", "task", "patient", 2),
                ("work_due", "task", "patient", 1),
            ]
        }
        wait_until(
            lambda: expected <= set(web.get("alpha", "/metrics").text.splitlines()),
            30,
            "the metrics",
        )
        assert re.search(r'seconds_total\{.*"ring"\} [0.]*[1-9]', web.get("alpha", "/metrics").text)
        shown = mesh.zmqnet("work").out
        assert (
            "SystemExit: 3" in shown
            and "timeout of 0.5 s" in shown
            and mesh.servers["alpha"].err.matching("hasty .* is suspended")
        )
        assert mesh.zmqnet("wait", "--log", "-t", "15s").code == 0  # so that a fix can be deployed

        assert (
            mesh.zmqnet("retry", mesh.items("pending")["slow2"]["id"]).code
            == mesh.zmqnet("discard", "typo").code
            == 8
        )
        assert mesh.zmqnet("discard").code == 2
        assert mesh.zmqnet("discard", "--call", "hasty").out == "2 discarded\n"
        assert (
            mesh.zmqnet("discard", mesh.items("suspended")["awaits"]["id"]).out == "1 discarded\n"
        )
        for name in "fixed", "go":
            (mesh.dir / name).touch()
        assert mesh.zmqnet("retry", "--all").out == "1 will be retried\n"
        mesh.wait_drained()
        assert {"exits", "slow0", "slow1", "slow2"} < set(mesh.notes())


def test_a_timer_that_is_blocked_in_c_is_abandoned_and_changes_nothing():
    with workshop() as mesh:
        mesh.serve("app:Workshop")
        late = "try: open('fifo').read()\nexcept BaseException: pass\nopen('woken', 'w')"  # it then tries to commit
        mesh.add(
            ("ring", "hangs", f"open('fixed', 'w'); os.mkfifo('fifo')\n{late}"),
            ("ring", "next", ""),
        )
        mesh.wait_drained()
        assert mesh.servers["alpha"].err.matching("DeadlineExceeded")
        (mesh.dir / "fifo").write_text("")
        wait_until((mesh.dir / "woken").exists, 30, "the abandoned thread continues")
        holds_for(
            lambda: mesh.notes() == {"hangs": 1, "next": 1}, 0.3, "each timer has committed once"
        )


@pytest.mark.parametrize("function", ["ring", "patient"])
def test_work_that_kills_its_process_is_suspended(function):
    def supervise():
        if mesh.servers["alpha"].code is not None:
            mesh.launch("alpha", "app:Workshop")
        return mesh.servers["alpha"].err.matching("is suspended: its process has died")

    with workshop() as mesh:
        mesh.serve("app:Workshop", "--paused")
        mesh.add(("ring", "before", ""), (function, "killer", "os._exit(1)"), ("ring", "after", ""))
        mesh.launch("alpha", "app:Workshop")
        wait_until(supervise, 150, "the killer is suspended")
        wait_until(lambda: mesh.notes() == {"before": 1, "after": 1}, 30, "the other timers fire")
        assert list(mesh.items("suspended")) == ["killer"] and mesh.attempts().count("killer") == 5


def test_a_stop_lets_tasks_finish_and_does_not_blame_the_others():
    with workshop() as mesh:
        mesh.serve("app:Workshop")
        mesh.add(("patient", "short", "until('go')"), ("patient", "long", "until('never')"))
        wait_until(lambda: len(mesh.attempts()) == 2, 30, "both tasks run")
        mesh.servers["alpha"].signal(signal.SIGTERM)
        holds_for(
            lambda: mesh.servers["alpha"].code is None, 0.3, "the replica waits for its tasks"
        )
        (mesh.dir / "go").touch()
        assert mesh.servers["alpha"].wait(60) == 0
        mesh.serve("app:Workshop", "--paused")
        assert mesh.notes() == {"short": 1} and {
            name: i["error"] for name, i in mesh.items("pending").items()
        } == {"long": ""}


def test_a_restored_service_can_be_paused_and_reuses_no_id():
    def new_id():
        mesh.add(("patient", "new", ""))
        return mesh.items("pending")["new"]["id"]

    with workshop() as mesh:
        mesh.serve("app:Workshop", "--paused")
        mesh.add(("ring", "timer", ""), ("patient", "task", ""))
        before = mesh.items("pending")
        assert mesh.zmqnet("backup", "backup").code == 0
        used = new_id()
        mesh.serve("app:Workshop", "--paused", "--restore", "backup", data="2")
        assert "paused at alpha" in mesh.zmqnet("work").out
        assert mesh.items("pending") == before and new_id() != used and not mesh.attempts()
        mesh.serve("app:Workshop", data="2")
        mesh.wait_drained()
        assert mesh.notes() == {"timer": 1, "task": 1, "new": 1}


def test_work_drains_from_a_store_that_is_above_its_limit():
    with workshop() as mesh:
        mesh.serve("app:Workshop", "--paused")
        mesh.add(("hasty", "fails", "1 / 0"), *[("ring", str(n), "") for n in range(600)])
        for n in range(3):  # so that the store also exceeds its reserve for the texts of errors
            mesh.add(("ring", f"later{n}", "#" * 100_000), delay=3600)
        mesh.serve("app:Workshop", "--records-bytes-max", "1000")
        wait_until(
            lambda: len(mesh.notes()) == 600 and mesh.items("suspended"),
            60,
            "the timers fire, and the task is suspended",
        )
        assert "the store was full" in mesh.items("suspended")["fails"]["error"]
        assert mesh.zmqnet("discard", "--all", "--state", "any").code == 0
        mesh.wait_drained()


def test_pending_timers_cause_no_entries_and_an_async_task_uses_the_loop_of_the_program():
    program = WORKSHOP + """
async def main():
    global loop
    loop = asyncio.get_running_loop()
    async with zmqnet.open_all(Workshop, timeout=60) as services:
        shop = services[Workshop]
        await shop.call(Workshop.add, [("ring", "later", "")], 3600)
        assert [item["id"] for item in await shop.operator.work("any")] == ["timer:later"]
        assert await shop.operator.discard(all=True) == await shop.operator.retry(all=True) == 0
        await shop.call(Workshop.add, [("patient_async", "task", "assert asyncio.get_running_loop() is loop")])
        async for notes in shop.watch(Workshop.notes):
            print(notes)
asyncio.run(main())
"""
    with workshop() as mesh:
        server = python.start(mesh, program, ZMQNET_NAME="alpha")
        wait_until(
            lambda: server.out.matching("'task': 1") and not mesh.items("running"),
            60,
            "the task is done",
        )
        with zmqnet.Client(mesh.path, timeout=60) as client:
            index = client.status("alpha").logs["Workshop"].last_index
            holds_for(
                lambda: client.status("alpha").logs["Workshop"].last_index <= index + 1,
                3,
                "the log is idle",
            )


def test_a_task_can_call_an_internal_command_with_a_key():
    program = WORKSHOP.replace(
        "command\n    def note", "command(internal=True)\n    def note"
    ).replace(
        "task.call(Workshop.note, name)",
        "task.using(key=task.id).call(Workshop.note, name); assert task.attempt > 1",
    )
    with workshop() as mesh:
        mesh.write("app", program)
        mesh.serve("app:Workshop")
        mesh.add(("patient", "task", ""))
        mesh.wait_drained()
        assert mesh.attempts() == ["task", "task"] and mesh.notes() == {"task": 1}


def test_a_timer_that_is_due_sooner_wakes_the_scheduler():
    with workshop() as mesh:
        mesh.serve("app:Workshop")
        mesh.add(("ring", "later", ""), delay=3600)
        for n in range(3):
            mesh.add(("ring", "sooner", ""), delay=0.1)
            wait_until(lambda: mesh.notes() == {"sooner": n + 1}, 60, "the timer fires")


# ---- the start and the end of a process ----


@pytest.mark.parametrize("host", ["idle", "busy"])
def test_the_exit_of_a_program_fails_no_task(host):
    """The host's thread stops the replica. If that thread is busy, it learns of the exit late."""
    program = WORKSHOP.replace("timeout=3,", "timeout=600,") + """
def closing():
    while not shop._host.is_closed:
        threading.Event().wait(0.01)

def occupy(host):
    is_busy = threading.Event()
    def turn():
        is_busy.set()
        closing()
        # The task fails meanwhile. If the task is slower than this, the test still passes.
        threading.Event().wait(1)
    host._turn = turn
    is_busy.wait()

async def main():
    global shop
    shop = await zmqnet.open(Workshop, timeout=60)
    await shop.call(Workshop.add, [("hasty_async", "cancelled", ""), ("patient", "calls", "closing()"), ("patient", "fails", "closing(); 1 / 0")])
    while len(asyncio.all_tasks()) < 2 or not os.path.exists("attempts") or len(open("attempts").readlines()) < 2:
        await asyncio.sleep(0.01)
    if os.environ["HOST"] == "busy":
        occupy(shop._host)
asyncio.run(main())
"""
    with workshop() as mesh:
        exits = python.start(
            mesh, program, ZMQNET_NAME="alpha", ZMQNET_DATA="alpha.data", HOST=host
        )
        assert exits.wait(60) == 0
        mesh.serve("app:Workshop", "--paused")
        assert mesh.notes() == {"calls": 1} and {
            name: i["failures"] for name, i in mesh.items("pending").items()
        } == {"cancelled": 0, "fails": 0}


@pytest.mark.parametrize("options", [[], ["--preload"]])
def test_no_work_runs_during_the_import_or_in_the_master_of_gunicorn(options):
    with workshop() as mesh:
        mesh.serve("app:Workshop", "--paused")
        mesh.add(("patient", "task", "print('ran', os.getppid(), 'app' in globals())"))
        mesh.servers["alpha"].kill()
        mesh.write(
            "web",
            WORKSHOP
            + "\nzmqnet.open(Workshop, name='alpha', data_dir='alpha.data')\nthreading.Event().wait(0.5)\napp = print\n",
        )
        master = mesh.spawn(
            sys.executable,
            "-m",
            "gunicorn",
            "web:app",
            "--bind",
            f"127.0.0.1:{ports.take(1)[0]}",
            *options,
            extra_env=ENVIRONMENT | {"XDG_RUNTIME_DIR": str(mesh.dir)},
        )
        assert wait_until(master.out.all, 60, "the task runs")[0] == f"ran {master.pid} True"


def test_tasks_leak_no_descriptors_under_gevent():
    program = "import gevent.monkey; gevent.monkey.patch_all()" + WORKSHOP + """
with zmqnet.open(Workshop, timeout=60) as shop:
    shop.call(Workshop.add, [("patient", "task", "threading.Event().wait(0.001)")] * 200)
    any(notes.get("task", 0) >= 200 for notes in shop.watch(Workshop.notes))
    assert len(os.listdir("/proc/self/fd")) < 200
"""
    with workshop() as mesh:
        assert python.start(mesh, program, ZMQNET_NAME="alpha").wait(120) == 0


def test_all_work_of_a_paused_service_can_be_discarded():
    with workshop() as mesh:
        mesh.serve("app:Workshop")
        mesh.add(("patient", "task", BLOCK), ("ring", "timer", ""), delay=3600)
        wait_until(mesh.attempts, 30, "the task runs")
        mesh.serve("app:Workshop", "--paused")
        assert "no item is in the state suspended" in mesh.zmqnet("discard", "--all").err
        assert mesh.zmqnet("retry", "--call", "typo").code == 1
        assert "no log named workshop" in mesh.zmqnet("work", "--log-name", "workshop").err
        assert mesh.zmqnet("discard", "--all", "--state", "any").out == "2 discarded\n"


# ---- several services ----


def test_two_services_share_one_replica_and_a_second_open_names_the_remedy():
    program = ROTA + """
import subprocess

def refusal(*classes, **options):
    try:
        zmqnet.open_all(*classes, **options)
    except (zmqnet.Error, ValueError) as error:
        return str(error)

with zmqnet.open(Workshop):
    for directory in "workshop.data", "other.data":
        assert "one peers file, open them in one call" in refusal(Rota, data_dir=directory)
for n, classes in enumerate([(Workshop, Rota), (Rota, Workshop)], 1):
    with zmqnet.open_all(*classes, timeout=60) as services:
        for cls in classes:
            services[cls].call(cls.note, cls.__name__)
            assert services[cls].call(cls.notes) == {cls.__name__: n}
with zmqnet.open_all(Workshop, Rota, timeout=60) as (workshop, _):
    # A script finds the shared directory, and gives the replica back when it exits.
    script = "from app import *; assert zmqnet.open(Rota, timeout=60).call(Rota.notes) == {'Rota': 2}"
    subprocess.run([sys.executable, "-c", script], check=True)
    assert workshop.call(Workshop.notes) == {"Workshop": 2}

Renamed = type("Renamed", (Rota,), {})
assert '`program` to "Rota"' in refusal(Workshop, Renamed) and "both named" in refusal(Workshop, Rota, program="X")
_, renamed = zmqnet.open_all(Workshop, Renamed, program={Renamed: "Rota"}, timeout=60)
assert renamed.call(Renamed.notes) == {"Rota": 2}
"""
    with workshop() as mesh:
        assert python.start(mesh, program, ZMQNET_NAME="alpha").wait(120) == 0


def test_a_service_is_added_by_a_rolling_deploy_and_both_are_restored():
    both = "app:Workshop", "app:Rota"
    with workshop(3) as mesh:
        mesh.serve("app:Workshop")
        for name in mesh.names:
            mesh.serve(*both, names=[name])
            mesh.add(("ring", name, ""))
        assert mesh.zmqnet("wait", "--log", "-t", "60s", seconds=70).code == 0
        mesh.append({"call": "add", "args": {"work": [("ring", "rota", "")], "delay": 1}}, "Rota")
        assert mesh.zmqnet("backup", "--all", "backups").code == 0
        mesh.serve(*both, "--restore", "backups", data="2")
        mesh.wait_drained()
        wait_until(
            lambda: mesh.read({"call": "notes"}, "Rota") == {"rota": 1},
            60,
            "the timer of the second service",
        )
        assert mesh.notes() == dict.fromkeys(mesh.names, 1)


def test_work_continues_with_a_witness_when_the_leader_freezes():
    with workshop(3) as mesh:
        mesh.edit_peers(lambda file: file["replicas"][2].update(log="witness"))
        mesh.serve("app:Workshop")
        assert mesh.zmqnet("wait", "--log", "-t", "60s", seconds=70).code == 0
        mesh.add(("patient", "task", "until('go')"), ("ring", "timer", ""), delay=2)
        wait_until(mesh.attempts, 30, "the task runs")
        assert mesh.zmqnet("wait", "--log", "-t", "60s", seconds=70).code == 0
        leader = mesh.servers[mesh.leader()]
        leader.pause()
        wait_until(
            lambda: mesh.attempts().count("task") >= 2 and "timer" in mesh.attempts(),
            60,
            "the new leader runs the work",
        )
        leader.signal(signal.SIGCONT)
        (mesh.dir / "go").touch()
        mesh.wait_drained()
        assert mesh.notes()["timer"] == 1
