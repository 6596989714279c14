# SPDX-License-Identifier: MIT
"""examples/appliance through a customer's life, and as its README says.

The tests act as the customer does. They use only HTTP, and start and stop the processes."""

import collections
import contextlib
import dataclasses
import datetime
import http.client
import itertools
import json
import os
import shutil
import signal
import sys
import threading
import time
import urllib.parse

import pytest

from support import env, machine, python
from support.netns import NETWORK, NetnsMesh
from support.pages import Reader, edited
from support.wait import repeat_until, wait_until
from support.web import Answer

pytestmark = python.unsanitized

EXAMPLE = env.ROOT / "examples/appliance"
PASSWORD = "größer als 12"
LEASE_SECONDS = 2
SEATS = 5
YEARS_S = 5 * 365 * 86400
PATIENCE_S = 90
BROKEN = (OSError, http.client.HTTPException)

# Each change makes the next release. The second migration needs the result of the first one.
CHANGES = [
    f"""\
-LEASE_SECONDS = 30
+LEASE_SECONDS = {LEASE_SECONDS}
""",
    """\
 class Licence:
     seats: int
+    edition: str
@@
     # ---- leases ----
+
+    @zmqnet.migration(2)
+    def add_editions(data):
+        data.table("licences").update(lambda row: row | {"edition": "basic"})
@@
-        self.licences[product] = Licence(seats)
+        self.licences[product] = Licence(seats, "basic")
""",
    """\
-    edition: str
+    editions: list[str]
@@
     # ---- licences ----
+
+    @zmqnet.migration(3)
+    def allow_several_editions(data):
+        data.table("licences").update(lambda row: {"editions": [row.pop("edition")], **row})
@@
-        self.licences[product] = Licence(seats, "basic")
+        self.licences[product] = Licence(seats, ["basic"])
""",
    """\
     # ---- the audit table ----
+
+    @zmqnet.migration(4)
+    def parse_holders(data):
+        data.table("audit").update(lambda row: row | {"holder": row["holder"].split("@")[1]})
""",
]
FIRST, SKIPPED, THIRD, FAULTY = range(len(CHANGES))


def install(directory, release):
    shutil.copytree(EXAMPLE, directory, dirs_exist_ok=True)
    source = (EXAMPLE / "licences.py").read_text()
    for change in CHANGES[: release + 1]:
        source = edited("change", source, change)
    (directory / "licences.py").write_text(source)


def seconds_of(text):
    return datetime.datetime.fromisoformat(text).timestamp()


class Appliance:
    """One machine. Its web server listens only in the machine's own network namespace."""

    PORT = 8080

    def __init__(self, network, name):
        self.name = name
        self.is_on = False
        self._network = network
        self._dir = network.dir / name
        self._proc = None
        install(self._dir, FIRST)

    def start(self, **environment):
        settings = {"LICENCE_PASSWORD": PASSWORD, "LICENCE_MACHINE": self.name, **environment}
        self._proc = self._network.spawn_at(
            self.name,
            *machine.preloaded(),
            *(sys.executable, "-m", "uvicorn", "server:app", "--port", self.PORT),
            "--no-access-log",
            cwd=self._dir,
            extra_env=python.ENVIRONMENT | settings | {"CLOCK_FILE": str(self._dir / "clock")},
        )
        wait_until(lambda: self.ask("GET", "/"), PATIENCE_S, f"{self.name} shows its page")
        self.is_on = True
        return self

    def stop(self):
        self.is_on = False
        self._proc.signal(signal.SIGTERM)
        self._proc.wait(PATIENCE_S)

    def cut_power(self):
        self.is_on = False
        self._proc.kill()

    def upgrade(self, release):
        self.stop()
        install(self._dir, release)
        self.start()

    def set_clock(self, error_s):
        (self._dir / "clock.new").symlink_to(str(error_s))
        (self._dir / "clock.new").replace(self._dir / "clock")

    def damage_data(self):
        for path in self._dir.glob("licences.data/log/**/*"):
            if path.is_file():
                path.write_bytes(bytes(path.stat().st_size))

    def lose_disk(self):
        shutil.rmtree(self._dir / "licences.data")

    def ask(self, method, path, body=None, headers=()):
        """Returns None if the connection fails."""
        connection = http.client.HTTPConnection(
            "127.0.0.1", self.PORT, timeout=PATIENCE_S * env.DEADLINE_SCALE
        )
        with contextlib.suppress(*BROKEN), contextlib.closing(connection):
            with self._network.at(self.name):
                connection.connect()
            headers = {"Content-Type": "application/json", **dict(headers)}
            connection.request(method, path, body if body is None else json.dumps(body), headers)
            answer = Answer(connection.getresponse())
            assert "zmqnet" not in answer.text.replace(str(self._dir), "").lower(), answer
            return answer
        return None

    def as_admin(self, method, path, body=None):
        headers = {"Authorization": f"Bearer {urllib.parse.quote(PASSWORD)}"}
        return self.ask(method, f"/admin/{path}", body, headers)

    def get(self, path):
        answer = self.as_admin("GET", path)
        assert answer.code == 200, answer
        return answer.json

    def do(self, action, expected=200, **fields):
        answer = self.as_admin("POST", action, fields)
        assert answer.code == expected, answer
        return answer.json

    def repeat(self, action, **fields):
        """For an action that fails if a busy machine seems to be down for a moment."""
        what = f"{action} succeeds at {self.name}"
        wait_until(lambda: self.as_admin("POST", action, fields).code == 200, PATIENCE_S, what)

    def take(self, product, holder):
        return self.ask("PUT", f"/leases/{product}/{holder}")

    def reports(self, code, machine=None):
        def has_problem():
            problems = self.get("health")["problems"]
            return any(p["code"] == code and machine in (None, p["machine"]) for p in problems)

        wait_until(has_problem, PATIENCE_S, f"{self.name} reports {code}")

    def is_healthy_with(self, *others):
        names = {one.name for one in (self, *others)}

        def is_healthy():
            health = self.get("health")
            ready = {name for name, one in health["members"].items() if one["is_ready"]}
            spares = (len(names) - 1) // 2
            found = health["verdict"], set(health["members"]), ready, health["may_fail"]
            assert self._proc.code is None
            return found == ("healthy", names, names, spares)

        wait_until(is_healthy, PATIENCE_S, f"{sorted(names)} are healthy")

    def join(self, other):
        self.do("join", token=other.do("invite"))

    def events(self):
        found = []
        while page := self.get("events" + (f"?before={found[-1]['number']}" if found else "")):
            found += page
        return found

    def purges_before(self, number):
        wait_until(lambda: self.get(f"events?before={number}") == [], PATIENCE_S, "the purge")

    def products(self):
        return {usage["product"]: usage["seats"] for usage in self.get("licences")}


@dataclasses.dataclass
class Held:
    """A lease as its holder knows it. `start` and `end` are times of the log, and the other times
    are those of the test's monotonic clock."""

    holder: str
    seat: int
    start: float
    end: float
    received_at: float
    given_up_at: float = float("inf")  # the holder has stopped using the seat, to release it
    is_released: bool = False


class Users(contextlib.AbstractContextManager):
    """Programs that take a seat at any machine, renew it, and then release it or vanish."""

    def __init__(self, machines):
        self.machines = machines
        self.held = []
        self.refusals = collections.Counter()
        self.padding = ""  # of the holders' names, to fill the store faster
        self._errors = []
        self._numbers = itertools.count()
        self._stop = threading.Event()
        self._rounds = [0] * 3  # how many seats each user has finished with
        self._threads = [threading.Thread(target=self._run, args=(user,)) for user in range(3)]
        for thread in self._threads:
            thread.start()

    def __exit__(self, *_):
        self._stop.set()
        for one in self.machines:
            if one.is_on:
                one.cut_power()
        for thread in self._threads:
            thread.join()
        assert not self._errors

    def _run(self, user):
        try:
            while not self._stop.wait(0 if self.padding else 0.02):
                self._use_a_seat(next(self._numbers))
                self._rounds[user] += 1
        except BaseException as error:
            self._errors.append(error)

    def _ask(self, number, method, holder):
        running = [one for one in self.machines if one.is_on]
        answer = running and running[number % len(running)].ask(method, f"/leases/cad/{holder}")
        if answer and answer.code != 200:
            assert answer.code in (404, 409, 503, 504), answer
            self.refusals[answer.json["detail"]] += 1
        return answer if answer and answer.code == 200 else None

    def _use_a_seat(self, number):
        holder, held = f"user-{number}{self.padding}", None
        for turn in range(2):
            answer = self._ask(number + turn, "PUT", holder)
            if not answer:
                break
            seat, renewed = answer.json["seat"], seconds_of(answer.json["renewed"])
            if held and held.seat == seat and held.start <= renewed < held.end:
                held.end = renewed + LEASE_SECONDS
            else:
                held = Held(holder, seat, renewed, renewed + LEASE_SECONDS, time.monotonic())
                self.held.append(held)
        if held and (number % 25 != 0 or self.padding):
            held.given_up_at = time.monotonic()
            held.is_released = bool(self._ask(number, "DELETE", holder))

    def get_seats(self):
        """Waits for new leases, and for the answers to all requests that are in flight."""
        wanted, before = len(self.held) + 2 * SEATS, list(self._rounds)

        def is_done():
            have_finished = all(now > then for now, then in zip(self._rounds, before))
            return self._errors or (have_finished and len(self.held) >= wanted)

        wait_until(is_done, PATIENCE_S, "new leases")
        assert not self._errors

    def check_seats(self):
        """No seat was granted before its previous lease had ended or had been given up."""
        by_seat = collections.defaultdict(list)
        for held in sorted(self.held, key=lambda held: (held.start, held.received_at)):
            for earlier in by_seat[held.seat]:
                is_free = earlier.end <= held.start or earlier.given_up_at < held.received_at
                assert is_free or earlier.holder == held.holder, (earlier, held)
            by_seat[held.seat] = [one for one in by_seat[held.seat] if one.end > held.start]
            by_seat[held.seat].append(held)

    def acknowledged(self):
        """The events that the audit table must have by now."""
        held = list(self.held)
        grants = {("granted", one.holder) for one in held}
        return grants | {("ended", one.holder) for one in held if one.is_released}


class Customer:
    def __init__(self, users):
        self.users = users
        self.forgotten = set()  # the acknowledged events that were purged, or announced as lost

    def missing_events(self, at, acknowledged):
        stored = {
            ("ended" if event["action"] in ("released", "expired") else event["action"], holder)
            for event in at.events()
            if (holder := event["holder"])
        }
        return acknowledged - stored - self.forgotten

    def all_is_well(self, first, *others):
        first.is_healthy_with(*others)
        self.users.get_seats()
        self.has_lost_nothing(first)

    def has_lost_nothing(self, at):
        assert not self.missing_events(at, self.users.acknowledged())
        self.users.check_seats()

    def has_purged(self, at):
        at.do("keep-events", rows=1_000_000)  # or a test at 03:00 would lose more events
        assert self.may_have_lost(at, but_not=set())

    def may_have_lost(self, at, but_not):
        """After a purge or a recovery. Returns the acknowledged events that are now missing."""
        self.users.get_seats()
        missing = self.missing_events(at, self.users.acknowledged())
        assert not missing & but_not
        self.forgotten |= missing
        return missing


# ---- the chapters of a life ----


def grow(customer, alpha, bravo, charlie):
    installed_at = time.time()
    alpha.start().reports("not_set_up")
    alpha.do("create")
    alpha.do("set-licence", product="cad", seats=SEATS)
    customer.all_is_well(alpha)
    assert customer.users.held[0].start >= installed_at + LEASE_SECONDS
    assert bravo.start().ask("DELETE", "/leases/cad/somebody").code == 503, "it has not joined"
    bravo.join(alpha)
    bravo.reports("no_failover")
    charlie.start().do("create")
    assert charlie.ask("DELETE", "/leases/cad/somebody").code == 404, "it has not joined"
    charlie.do("set-licence", product="tried out", seats=1)
    token = bravo.do("invite")
    assert "already has data" in charlie.do("join", 503, token=token)["detail"]
    charlie.do("join", token=token, set_aside=True)
    customer.all_is_well(charlie, alpha, bravo)
    assert charlie.products() == {"cad": SEATS}


def replace(customer, dead, new, *others):
    dead.cut_power()
    customer.users.get_seats()
    others[0].reports("machine_down", dead.name)
    others[0].repeat("remove", name=dead.name)
    new.start().join(others[0])
    customer.all_is_well(new, *others)


def change_addresses(customer, network, *machines):
    network.move(machines[0].name, f"{NETWORK}.50")
    machines[0].repeat("set-licence", product="cad", seats=SEATS)  # through the new address
    customer.all_is_well(*machines)

    for one in machines:
        one.stop()
    for number, one in enumerate(machines, 100):
        network.move(one.name, f"{NETWORK}.{number}")
    for one in machines:
        one.start()
    machines[0].reports("no_majority")
    machines[0].do("meet", addresses=" ".join(network.address[one.name] for one in machines[1:]))
    customer.all_is_well(*machines)


def boot_one_in_the_future(customer, wrong, *others):
    wrong.cut_power()
    wrong.set_clock(YEARS_S)
    wrong.start().reports("clock_skew", wrong.name)
    customer.users.get_seats()
    assert max(held.start for held in customer.users.held) < time.time() + YEARS_S / 2
    wrong.set_clock(0)
    customer.all_is_well(wrong, *others)


def skip_a_release(customer, first, *others):
    first.upgrade(THIRD)
    first.reports("upgrade_pending", others[0].name)
    for one in others:
        customer.users.get_seats()
        one.upgrade(THIRD)
    customer.all_is_well(first, *others)
    assert first.products() == {"cad": SEATS}
    assert [backup["is_before_upgrade"] for backup in first.get("backups")].count(True) == 1


def fail_to_migrate(customer, first, *others):
    first.upgrade(FAULTY)
    first.reports("migration_failed", first.name)
    if others:
        customer.users.get_seats()  # the previous release takes over
    else:
        first.reports("no_release")
    first.upgrade(THIRD)
    customer.all_is_well(first, *others)


def delete_by_mistake(customer, first, *others):
    first.do("back-up")
    first.do("set-licence", product="viewer", seats=1)
    first.do("delete-licence", product="cad")
    assert others[0].take("cad", "somebody").code == 404
    assert first.do("undelete", path=first.get("backups")[0]["path"]) == ["cad"]
    assert others[0].products() == {"cad": SEATS, "viewer": 1}
    customer.all_is_well(first, *others)


def lose_two(customer, survivor, *lost):
    users = customer.users
    stored = users.acknowledged()
    survivor.do("back-up")  # which waits until the survivor has every acknowledged write
    users.get_seats()
    for one in lost:
        one.cut_power()
    survivor.reports("no_majority")
    survivor.do("remove", 503, name=lost[0].name)
    report = survivor.do("recover")
    assert report["may_have_lost_writes"] and report["dropped"] == 2
    customer.may_have_lost(survivor, but_not=stored)
    customer.all_is_well(survivor)

    for one in lost:
        one.start()
    for one in lost:
        one.reports("fenced")
        assert one.take("cad", "somebody").code == 503
        one.join(survivor)
    customer.all_is_well(survivor, *lost)


def shrink(customer, last, running, dead):
    last.repeat("remove", name=running.name)
    running.reports("fenced")
    running.stop()
    customer.all_is_well(last, dead)
    dead.cut_power()
    assert not last.do("recover")["may_have_lost_writes"]
    customer.all_is_well(last)


def fill_the_store(customer, sole):
    users = customer.users
    before = sole.get("events")[99]["number"]
    sole.do("keep-events", rows=100)
    sole.purges_before(before)
    customer.has_purged(sole)
    sole.stop()
    sole.start(LICENCE_STORE_MIB="1")
    users.padding = "x" * 180
    sole.reports("store_full")
    products = (f"{n:0200}" for n in itertools.count())
    repeat_until(
        lambda: sole.as_admin("POST", "set-licence", {"product": next(products), "seats": 1}).code
        == 503,
        PATIENCE_S,
        "a write fails",
    )
    customer.has_lost_nothing(sole)
    users.padding = ""
    latest = sole.get("events")[0]
    sole.do("keep-events", rows=500)
    sole.purges_before(latest["number"] - 499)
    assert latest in sole.events()
    customer.has_purged(sole)
    sole.stop()
    customer.all_is_well(sole.start())


def boot_all_in_the_future(customer, sole):
    users = customer.users
    sole.do("keep-events", rows=100)
    users.get_seats()
    before = sole.get("events")[99]["number"]
    sole.cut_power()
    users.check_seats()
    sole.set_clock(YEARS_S)
    sole.start()
    users.get_seats()
    sole.purges_before(before)  # a night has passed
    customer.has_purged(sole)
    sole.set_clock(0)
    sole.reports("time_stopped")
    customer.has_lost_nothing(sole)
    for held in users.held:  # by the log's time, the jump has ended them
        if held.start < time.time():
            held.end = held.start

    assert sole.take("viewer", "early").code == 200
    assert sole.take("viewer", "late").code == 409
    reset_at = time.time()
    sole.do("reset-clock")
    wait_until(lambda: sole.take("viewer", "late").code == 200, PATIENCE_S, "the lease ends")
    granted = next(event for event in sole.events() if event["holder"] == "late")
    assert seconds_of(granted["time"]) >= reset_at + LEASE_SECONDS
    customer.all_is_well(sole)


def return_to_a_backup(customer, sole):
    users = customer.users
    known, stored = sole.get("backups"), users.acknowledged()
    sole.do("back-up")
    [backup] = (backup for backup in sole.get("backups") if backup not in known)
    users.get_seats()
    users.refusals.clear()
    assert sole.do("restore", path=backup["path"])["may_have_lost_writes"]
    assert customer.may_have_lost(sole, but_not=stored)
    assert any("recovered" in detail for detail in users.refusals), "lost leases must end first"
    customer.all_is_well(sole)


def lose_the_only_copy(customer, sole, lose, problem):
    known, stored = sole.get("backups"), customer.users.acknowledged()
    sole.do("back-up")
    [backup] = (backup for backup in sole.get("backups") if backup not in known)
    sole.cut_power()
    lose()
    sole.start().reports(problem)
    assert sole.do("restore", path=backup["path"])["may_have_lost_writes"]
    customer.may_have_lost(sole, but_not=stored)
    customer.all_is_well(sole)


@pytest.mark.needs("network namespaces")
@pytest.mark.limit(600)
def test_the_life_of_an_installation():
    with NetnsMesh(4, run=0) as network:
        alpha, bravo, charlie, delta = machines = [Appliance(network, n) for n in network.names]
        with Users(machines) as users:
            customer = Customer(users)
            grow(customer, alpha, bravo, charlie)
            replace(customer, alpha, delta, bravo, charlie)
            change_addresses(customer, network, bravo, charlie, delta)
            boot_one_in_the_future(customer, charlie, bravo, delta)
            skip_a_release(customer, delta, bravo, charlie)
            fail_to_migrate(customer, bravo, charlie, delta)
            delete_by_mistake(customer, charlie, bravo, delta)
            lose_two(customer, delta, bravo, charlie)
            shrink(customer, bravo, charlie, delta)
            fail_to_migrate(customer, bravo)
            fill_the_store(customer, bravo)
            boot_all_in_the_future(customer, bravo)
            return_to_a_backup(customer, bravo)
            lose_the_only_copy(customer, bravo, bravo.damage_data, "data_lost")
            lose_the_only_copy(customer, bravo, bravo.lose_disk, "not_set_up")


@pytest.mark.limit(120)
def test_the_commands_of_the_readme_work(tmp_path):
    path = os.pathsep.join([os.path.dirname(sys.executable), os.environ["PATH"]])
    with Reader(tmp_path, python.ENVIRONMENT | {"PATH": path}) as reader:
        shutil.copytree(EXAMPLE, reader.dir, dirs_exist_ok=True)
        reader.follow(EXAMPLE / "README.md")
