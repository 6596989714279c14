# SPDX-License-Identifier: MIT
"""examples/shop under uvicorn: in a browser, through the ordinary life of a service, and as its README says."""

import collections
import contextlib
import dataclasses
import http.client
import itertools
import json
import os
import pathlib
import random
import re
import shutil
import signal
import sys
import threading

import pytest

from support import env, ports, python
from support.browser import Browser
from support.mesh import Mesh
from support.pages import Reader, edited
from support.proc import children
from support.wait import wait_until
from support.web import Answer

pytestmark = python.unsanitized

EXAMPLE = env.ROOT / "examples/shop"
FILES = ("shop.py", "app.py", "index.html")
ITEMS = ("tea", "coffee", "honey", "chocolate")
# uvicorn kills a worker that does not answer its ping in 5 s, as on a busy machine.
ENVIRONMENT = python.ENVIRONMENT | {"UVICORN_TIMEOUT_WORKER_HEALTHCHECK": "30"}
BROKEN = (OSError, http.client.HTTPException)

# A new command, and a new field that an old command counts up.
VERSION_2 = {
    "shop.py": """\
     orders: zmqnet.Table[int, Order] = zmqnet.table()  # numbered from 0
+    revenue: int = 0
+
+    @zmqnet.migration(2)
+    def count_revenue(data: zmqnet.StoredData) -> None:
+        data.fields["revenue"] = sum(order["total"] for order in data.table("orders").values())
+
+    @zmqnet.command
+    def set_price(self, item: str, price: int) -> None:
+        self.products[item].price = price
+
+    @zmqnet.query
+    def takings(self) -> int:
+        return self.revenue
@@
         self.orders[len(self.orders)] = order
+        self.revenue += order.total
""",
    "app.py": """\
+@app.put("/prices/{item}")
+async def set_price(shop: OpenShop, item: str, price: int) -> None:
+    await shop.call(Shop.set_price, item, price)
+
+
 @app.get("/servers")
""",
}


def copy_example(directory, changes=None):
    directory.mkdir(exist_ok=True)
    for name in FILES:
        text = (EXAMPLE / name).read_text()
        (directory / name).write_text(
            edited("change", text, changes[name]) if name in (changes or ()) else text
        )
    return directory


@dataclasses.dataclass(eq=False)
class Server:
    """One run of uvicorn."""

    name: str
    port: int
    proc: object
    is_restored: bool  # its log began with the backup
    is_up: bool = False  # its workers have started, and the test has not begun to stop it

    @property
    def url(self):
        return f"http://127.0.0.1:{self.port}"

    def open(self, method, path, body=None, headers=None):
        connection = http.client.HTTPConnection(
            "127.0.0.1", self.port, timeout=20 * env.DEADLINE_SCALE
        )
        connection.request(
            method,
            path,
            body and json.dumps(body),
            {"Content-Type": "application/json", "Connection": "close", **(headers or {})},
        )
        return connection.getresponse()

    def ask(self, *request):
        with self.open(*request) as response:
            return Answer(response)

    def order(self, basket):
        """Each basket has a customer of its own, whose name is also the key."""
        return self.ask("POST", "/orders", basket, {"Idempotency-Key": basket["customer"]})

    def orders(self):
        found = []
        while page := self.ask("GET", f"/orders?start={len(found)}").json:
            found += page
        return found

    def wait_workers(self, count):
        """Until so many have started, those that were killed included."""

        def have_started():
            assert self.proc.code is None, f"{self.name} has exited"
            return len(self.proc.err.matching("Application startup complete")) >= count

        wait_until(have_started, 60, f"{count} workers of {self.name} have started")
        wait_until(self._listens, 10, f"{self.name} listens")
        self.is_up = True

    def _listens(self):
        with contextlib.suppress(ConnectionRefusedError):
            return self.ask("GET", "/servers").code == 200

    def kill(self):
        self.is_up = False
        workers = children(self.proc.pid)
        os.killpg(self.proc.pid, signal.SIGKILL)
        self.proc.wait()
        wait_until(
            lambda: not any(map(open_files, workers)), 10, f"the workers of {self.name} are gone"
        )

    def stop(self, number=signal.SIGTERM):
        """With a browser still connected, whose stream has to end in good order."""
        with self.open("GET", "/events") as events:
            assert events.readline().startswith(b"data: ")
            self.is_up = False
            self.proc.signal(number)
            self.proc.wait(20)
            events.read()


def open_files(pid):
    found = []
    with contextlib.suppress(OSError):
        for link in list(pathlib.Path(f"/proc/{pid}/fd").iterdir()):
            with contextlib.suppress(OSError):
                found.append(os.readlink(link))
    return found


class Shops(Mesh):
    """Three replicas with keys, each in a web server."""

    def __init__(self, workers):
        super().__init__(3, run=0, keyed=True)
        self.workers = workers
        self.code = copy_example(self.dir / "version-1")
        self.web_port = dict(zip(self.names, ports.take(3)))
        self.servers = {}
        self.all_servers = []
        self._restore = {}

    def launch(self, *names):
        urls = " ".join(f"http://127.0.0.1:{port}" for port in self.web_port.values())
        for name in names:
            settings = {
                "ZMQNET_NAME": name,
                "ZMQNET_DATA": f"{name}.data",
                "SHOP_SERVERS": urls,
                **self._restore,
            }
            # Should the tests be killed, SIGTERM has uvicorn take its workers along.
            proc = self.spawn(
                "setpriv",
                "--pdeathsig",
                "TERM",
                sys.executable,
                "-m",
                "uvicorn",
                "app:app",
                "--app-dir",
                self.code,
                "--port",
                self.web_port[name],
                "--workers",
                self.workers,
                "--no-access-log",
                extra_env=ENVIRONMENT | settings,
            )
            self.servers[name] = Server(name, self.web_port[name], proc, bool(self._restore))
            self.all_servers.append(self.servers[name])

    def serve(self, *names):
        self.launch(*names)
        for name in names:
            self.servers[name].wait_workers(self.workers)
        self.wait_healthy()

    def restore(self, backup):
        """On other web ports, so that it is certain from which log an answer has come."""
        for name in self.names:
            shutil.rmtree(self.dir / f"{name}.data")
        self.web_port = dict(zip(self.names, ports.take(3)))
        self._restore = {"ZMQNET_RESTORE": backup}
        self.serve(*self.names)

    def wait_healthy(self):
        """All have caught up, and no state differs."""
        done = self.zmqnet("wait", "--log", "-t", "60s")
        assert done.code == 0, done

    def leader_and_term(self):
        """Reads one status, because a busy machine can cause an election between two reads."""
        asked = next(name for name, server in self.servers.items() if server.is_up)

        def known():
            log = self.view(asked)["logs"][0]
            return log["leader"] and (log["leader"], log["term"])

        return wait_until(known, 10, "a leader")

    def leader(self):
        return self.leader_and_term()[0]

    def follower(self):
        leader = self.leader()
        return next(name for name in self.names if name != leader)

    def replica_worker(self, name):
        """The one that has the log open."""
        log = str((self.dir / f"{name}.data/log").resolve())
        workers = children(self.servers[name].proc.pid)
        (found,) = (pid for pid in workers if any(path.startswith(log) for path in open_files(pid)))
        return found

    def query(self, name, call):
        def answered():
            done = self.zmqnet("query", "-n", name, json.dumps({"call": call}))
            return done.code == 0 and done

        return wait_until(answered, 10, f"{name} answers {call}").json

    def assert_refuses(self, name, code, call, **args):
        done = self.send(
            "--ordered", "-t", "15s", json.dumps({"call": call, "args": args}), via=name
        )
        assert re.search(f"{name} refused entry .* with code {code}", done.err), done

    def assert_no_alarm(self):
        self.wait_healthy()
        wait_until(
            lambda: self.zmqnet("status").code == 0, 10, "`zmqnet status` finds nothing wrong"
        )
        for name in self.names:
            assert self.view(name)["logs"][0]["diverged_index"] == 0
        for server in self.all_servers:  # also none that has come and gone
            assert not server.proc.err.matching("Traceback|diverged|zmqnet diff")


@pytest.mark.parametrize("workers, number", [(1, signal.SIGINT), (2, signal.SIGTERM)])
def test_a_server_that_waits_for_the_others_can_be_stopped(workers, number):
    with Shops(workers) as shops:
        shops.launch("alpha")
        proc = shops.servers["alpha"].proc
        wait_until(lambda: len(proc.err.matching("Shop is not ready")) >= workers, 20, "it waits")
        proc.signal(number)
        assert proc.wait() == 0
        assert not proc.err.matching("Traceback")


# ---- in a browser ----


class Page(Browser):
    def text(self, selector):
        return self.run("return document.querySelector(arguments[0])?.textContent", selector)

    def shows(self, selector, text):
        wait_until(lambda: self.text(selector) == text, 20, f"{selector} shows {text!r}")

    def click(self, item, quantity):
        """As soon as the button is enabled."""
        click = "const button = document.querySelector(arguments[0]); return !button.disabled && !button.click()"
        wait_until(
            lambda: self.run(click, f"#item-{item} button[value='{quantity}']"),
            20,
            "the button is enabled",
        )

    def shows_outage(self):
        return self.run("return document.querySelector('#outage')?.hidden === false")


# The next order reaches its server, but the answer is lost.
LOSE_AN_ANSWER = """
    const real = window.fetch;
    window.tries = [];
    window.fetch = async (url, request) => {
        const response = await real(url, request);
        if (tries.push(new URL(url).origin) === 1) throw new TypeError("Failed to fetch");
        return response;
    };"""


@pytest.mark.limit(90)
def test_pages_stay_live_while_servers_are_killed():
    with Shops(workers=1) as shops:
        shops.serve(*shops.names)
        names = [shops.leader(), shops.follower()]
        with (
            Page(shops.servers[names[0]].url) as first,
            Page(shops.servers[names[1]].url) as second,
        ):

            def both_show(count, item, stock):
                for page in first, second:
                    page.shows("#count", str(count))
                    page.shows(f"#item-{item} .stock", str(stock))

            both_show(0, "tea", 50)
            first.type("#customer", " <b>L")
            first.click("tea", 10)
            both_show(1, "tea", 40)
            assert second.text("#orders td:nth-child(3)") == "Ada <b>L"
            assert not first.complaints()

            second.run(LOSE_AN_ANSWER)
            second.click("tea", 1)
            second.shows("#notice", "Ordered 1 × tea")
            assert len(set(second.run("return tries"))) > 1
            both_show(2, "tea", 39)

            # Each page loses the server that it came from; the first one is the leader.
            shops.servers[names[0]].kill()
            first.click("honey", 1)
            both_show(3, "honey", 49)
            assert first.text("#servers .live") != f"127.0.0.1:{shops.web_port[names[0]]}"
            shops.serve(names[0])
            shops.servers[names[1]].kill()
            for count in 4, 5, 6:
                second.click("tea", 10)
                second.shows("#count", str(count))
            both_show(6, "tea", 50)  # the new leader has restocked

        shops.servers[names[0]].stop(signal.SIGINT)


@pytest.mark.limit(120)
def test_a_page_shows_an_outage_and_places_an_impatient_order_once():
    with Shops(workers=1) as shops:
        shops.serve(*shops.names)
        with Page(shops.servers["alpha"].url) as page:
            page.shows("#item-tea .stock", "50")
            # The page cannot notice the outage before the clicks, however slow this machine is.
            page.run("window.setTimeout = () => 0")
            wait_until(lambda: not page.shows_outage(), 20, "the page is live")
            for name in "bravo", "charlie":
                shops.servers[name].kill()
            page.run(
                "for (const _ of [1, 2, 3]) document.querySelector('#item-tea button').click()"
            )
            page.shows("#pending td:nth-child(4)", "1 × tea")

            page.run("location.reload()")
            wait_until(page.shows_outage, 30, "the page shows the outage")
            assert (page.text("#item-tea .stock"), page.text("#pending td:nth-child(4)")) == (
                "50",
                "1 × tea",
            )

            shops.launch("bravo")
            wait_until(lambda: page.text("#notice") == "Ordered 1 × tea", 60, "the order is placed")
            wait_until(
                lambda: page.text("#count") == "1" and not page.shows_outage(),
                60,
                "the outage is over",
            )
            assert page.text("#pending") == "" and len(shops.servers["alpha"].orders()) == 1


# ---- under load ----


@dataclasses.dataclass
class Reply:
    server: Server
    received: int  # a tick of Load.now()
    code: int
    body: dict

    @property
    def outcome(self):
        return self.code, self.body


class Load(contextlib.AbstractContextManager):
    """Clients that do as the page does, and then repeat each order at another server."""

    CLIENTS = 4
    PAUSE_SECONDS = 0.02  # between two requests of a client: the servers need the CPU to start

    def __init__(self, shops):
        self.baskets = {}  # by key
        self.first_sent = {}  # by key
        self.replies = collections.defaultdict(list)  # by key; only 201 and 409
        self.failures = (
            []
        )  # all else: (server, whether it was up throughout, the exception or the answer)
        self.now = itertools.count().__next__
        self._shops = shops
        self._placed = [0] * self.CLIENTS
        self._is_over = threading.Event()
        self._threads = [
            threading.Thread(target=self._shop, args=(i,), daemon=True) for i in range(self.CLIENTS)
        ]
        for thread in self._threads:
            thread.start()

    def _shop(self, client):
        dice = random.Random(client)
        for number in itertools.count():
            key = f"customer-{client}-{number}"
            self.baskets[key] = {
                "customer": key,
                "item": dice.choice(ITEMS),
                "quantity": dice.randint(1, 2),
            }
            names = itertools.cycle(dice.sample(self._shops.names, 3))
            while len(self.replies[key]) < 2:
                if self._is_over.wait(self.PAUSE_SECONDS):
                    return
                self.send(key, self._shops.servers[next(names)])
            self._placed[client] += self.replies[key][0].code == 201

    def send(self, key, server):
        """The Reply, or None."""
        self.first_sent.setdefault(key, self.now())
        was_up = server.is_up
        try:
            answer = server.order(self.baskets[key])
        except BROKEN as error:
            answer = error
        if getattr(answer, "code", None) not in (201, 409):
            self.failures.append((server, was_up and server.is_up, answer))
            return None
        self.replies[key].append(reply := Reply(server, self.now(), answer.code, answer.json))
        return reply

    def goes_on(self):
        """Returns when each client has finished what it was doing, and has placed further orders."""
        before = list(self._placed)
        wait_until(
            lambda: all(now >= then + 3 for now, then in zip(self._placed, before)),
            30,
            "orders are placed",
        )

    def __exit__(self, *_):
        self._is_over.set()
        for thread in self._threads:
            thread.join()


def kill_workers_and_servers(shops, load):
    for pick in shops.leader, shops.follower:
        name = pick()
        server, killed = shops.servers[name], shops.replica_worker(name)
        started = len(server.proc.err.matching("Application startup complete"))
        os.kill(killed, signal.SIGKILL)
        load.goes_on()
        server.wait_workers(started + 1)
        shops.wait_healthy()
        assert shops.replica_worker(name) != killed

    name, token = shops.leader_and_term()
    shops.servers[name].kill()
    load.goes_on()
    shops.serve(name)
    load.goes_on()
    shops.assert_refuses(name, 409, "restock", token=token)


def deploy(shops, load):
    """Leaves the price of tea at 500."""
    shops.code = copy_example(shops.dir / "version-2", VERSION_2)
    earlier_failures = len(load.failures)
    for name in shops.names:
        shops.assert_refuses(name, 501, "set_price", item="tea", price=1)
    for name in shops.names:
        shops.servers[name].stop()
        load.goes_on()
        shops.serve(name)
        load.goes_on()
    for server in shops.servers.values():
        assert server.ask("PUT", "/prices/tea?price=500").code == 200
    load.goes_on()

    for server, was_up, failure in load.failures[earlier_failures:]:
        assert not was_up and isinstance(
            failure, BROKEN
        ), f"{server.name} has failed an order: {failure!r}"
    shops.assert_no_alarm()


def by_key(orders):
    found = {order["customer"]: order for order in orders}
    assert len(found) == len(orders), "an order is doubled"
    return found


def assert_agree(orders, replies):
    """All replies of one log to a key are the same, and the log has the order exactly if they say so."""
    orders = by_key(orders)
    for key, (first, *others) in replies.items():
        assert all(other.outcome == first.outcome for other in others), key
        assert orders.get(key) == (first.body if first.code == 201 else None), key


@pytest.mark.limit(240)
def test_no_order_is_lost_or_doubled():
    with Shops(workers=3) as shops:
        shops.serve(*shops.names)
        with Load(shops) as load:
            load.goes_on()
            kill_workers_and_servers(shops, load)
            deploy(shops, load)

            backup_began = load.now()
            done = shops.zmqnet("backup", "shop.backup")
            assert done.code == 0, done
            backup_ended = load.now()
            load.goes_on()
            listed_at = load.now()
            old_orders = shops.servers["alpha"].orders()
            for server in shops.servers.values():
                server.kill()
            shops.restore("shop.backup")
            load.goes_on()

        def replies(is_wanted):
            found = {key: list(filter(is_wanted, some)) for key, some in load.replies.items()}
            return {key: some for key, some in found.items() if some}

        # Up to the restore nothing is lost, and every failure is one that a client retries.
        assert_agree(old_orders, replies(lambda reply: reply.received < listed_at))
        for _, _, failure in load.failures:
            assert isinstance(failure, BROKEN) or failure.code in (501, 503, 504), failure

        # The restore keeps a prefix of the orders: all that were acknowledged before the backup began, and none
        # that was first sent after its end.
        orders = shops.servers["bravo"].orders()
        ids = {order["id"] for order in orders}
        kept = [order for order in old_orders if order["id"] in ids]
        assert kept == old_orders[: len(kept)] == orders[: len(kept)]
        safe = replies(lambda reply: reply.received < backup_began)
        assert_agree(kept, safe)
        late = {key for key, sent in load.first_sent.items() if sent > backup_ended}
        assert late & by_key(old_orders).keys() and not late & by_key(kept).keys()

        # Keys are kept and lost with their orders. So a retry gets the old answer, or places a lost order anew.
        kept = by_key(kept)
        for key in [*list(safe)[::10], *(load.baskets.keys() - safe.keys())]:
            reply = wait_until(
                lambda: load.send(key, shops.servers["charlie"]), 30, f"an answer to {key}"
            )
            assert key not in kept or reply.body == kept[key]
        orders = shops.servers["alpha"].orders()
        assert_agree(
            orders, replies(lambda reply: reply.received < backup_began or reply.server.is_restored)
        )
        assert by_key(orders).keys() <= load.baskets.keys()

        # The books add up at every replica.
        for name in shops.names:
            products = shops.query(name, "overview")["products"]
            for item, product in products.items():
                sold = sum(order["quantity"] for order in orders if order["item"] == item)
                assert 0 <= product["stock"] == product["delivered"] - sold, item
            assert products["tea"]["price"] == 500
            assert shops.query(name, "takings") == sum(order["total"] for order in orders)
        shops.assert_no_alarm()


# ---- the README ----


class ShopReader(Reader):
    def with_ports(self, text):
        """Also those without a host."""
        return super().with_ports(
            re.sub(r"(?<= )808\d\b", lambda port: str(self._ports[int(port[0])]), text)
        )


@pytest.mark.limit(120)
def test_the_commands_of_the_readme_work(tmp_path):
    path = os.pathsep.join(
        [os.path.dirname(sys.executable), str(env.ZMQNET.parent), os.environ["PATH"]]
    )
    with ShopReader(tmp_path, ENVIRONMENT | {"PATH": path}) as reader:
        copy_example(reader.dir)
        reader.run(
            "set -m; trap 'kill $(jobs -p)' EXIT"
        )  # as in a terminal, each job has a process group
        reader.follow(EXAMPLE / "README.md")
