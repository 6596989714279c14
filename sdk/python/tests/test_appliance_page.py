# SPDX-License-Identifier: MIT
"""The administrator's page of examples/appliance, in a browser, with machines on loopback."""

import contextlib
import http.client
import itertools
import json
import re
import shutil
import signal
import sys
import urllib.parse

import pytest

from support import env, ports, python
from support.browser import Browser
from support.mesh import Mesh
from support.pages import edited
from support.proc import zmqnet
from support.wait import wait_until
from support.web import Answer

pytestmark = [python.unsanitized, pytest.mark.limit(300)]

EXAMPLE = env.ROOT / "examples/appliance"
PASSWORD = "größer als 12"
PATIENCE_S = 30
PAUSE_S = 0.3  # between looks at the page, which polls only every 3 s
JARGON = re.compile(r"`|\(\)|set_aside|aside-|entry \d|revocation|zmqnet|fetch|\.data|\.backup")

# A new installation does not wait, so any wait that a test sees is that of a recovery.
CHANGE = """\
-LEASE_SECONDS = 30
+LEASE_SECONDS = {lease_seconds}
@@
-            zmqnet.set_timer("resume", LEASE_SECONDS, Licences.resume)
+            zmqnet.set_timer("resume", LEASE_SECONDS if self.last_event else 0, Licences.resume)
"""

# Runs in each page. It answers the questions, and records the notices, which vanish by themselves.
OBSERVER = """
    window.seen = { questions: [], notices: [], agrees: true };
    window.confirm = (question) => seen.questions.push(question) && seen.agrees;
    const notice = document.querySelector("#notice");
    new MutationObserver(() => seen.notices.push(notice.textContent))
        .observe(notice, { childList: true });"""


class Machine:
    def __init__(self, mesh, name, lease_seconds=3600):
        self.name = name
        self.dir = mesh.dir / name
        self._mesh = mesh
        self.port, self.cluster_port = ports.take(2)
        shutil.copytree(EXAMPLE, self.dir)
        rules = self.dir / "licences.py"
        change = CHANGE.format(lease_seconds=lease_seconds)
        rules.write_text(edited("change", rules.read_text(), change))
        self.start()

    def start(self, password=PASSWORD):
        settings = {
            "LICENCE_PASSWORD": password,
            "LICENCE_MACHINE": self.name,
            "LICENCE_LISTEN": f"0.0.0.0:{self.cluster_port}",
            "LICENCE_DATA": str(self.dir / "licences.data"),
            "LICENCE_BACKUPS": str(self.dir / "licences.backups"),
        }
        command = ("uvicorn", "server:app", "--app-dir", self.dir, "--port", self.port)
        self.proc = self._mesh.spawn(
            sys.executable, "-m", *command, extra_env=python.ENVIRONMENT | settings
        )
        wait_until(lambda: self.proc.err.matching("Uvicorn running"), PATIENCE_S, "the server")

    def ask(self, method, path, body=None, password=PASSWORD):
        headers = {
            "Content-Type": "application/json",
            "Authorization": f"Bearer {urllib.parse.quote(password, errors='surrogateescape')}",
        }
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port)) as connection:
            connection.request(method, path, json.dumps(body or {}), headers)
            return Answer(connection.getresponse())

    def get(self, path):
        answer = self.ask("GET", f"/admin/{path}")
        assert answer.code == 200, answer
        return answer.json

    def do(self, action, expected=200, **fields):
        answer = self.ask("POST", f"/admin/{action}", fields)
        assert answer.code == expected, answer
        return answer.json

    def reports(self, **fields):
        wait_until(lambda: fields.items() <= self.get("health").items(), PATIENCE_S, str(fields))

    def back_up(self):
        self.do("back-up")
        return self.get("backups")[0]["path"]


class Page(Browser):
    """What the administrator sees and does."""

    def __init__(self):
        super().__init__("about:blank")

    def open(self, machine):
        self._ask("POST", f"{self._session}/url", {"url": f"http://127.0.0.1:{machine.port}/"})
        self.run(OBSERVER)

    def log_in(self, machine):
        self.open(machine)
        self.type("#login input", PASSWORD + "\n")
        self.shows("h1", " on ")

    def text(self, selector):
        script = """const found = document.querySelector(arguments[0]);
            return found?.checkVisibility() ? found.innerText : ''"""
        return self.run(script, selector)

    def until(self, condition, what):
        try:
            return wait_until(condition, PATIENCE_S, what, PAUSE_S)
        except AssertionError as error:
            raise AssertionError(f"{error}\n{self.text('body')}\n{self.seen('notices')}") from None

    def shows(self, selector, text):
        self.until(lambda: text in self.text(selector), f"{selector} has {text}")
        assert not JARGON.search(self.text("body"))

    def seen(self, what):
        return self.run("return seen[arguments[0]]", what)

    def notifies(self, text):
        self.until(lambda: any(text in one for one in self.seen("notices")), f"the notice {text}")
        assert not JARGON.search(" ".join(self.run("return seen.notices.splice(0)")))

    def click(self, selector, label, agrees=True):
        """Clicks the last button with this label. Returns the questions that the page has asked."""
        script = """const [selector, label, agrees] = arguments;
            const found = [...document.querySelectorAll(`${selector} button`)]
                .findLast((button) => button.innerText === label && button.checkVisibility());
            if (!found || document.querySelector("#main").ariaBusy === "true") return null;
            Object.assign(seen, { agrees, questions: [] });
            found.click();
            return { questions: seen.questions };"""
        clicked = self.until(lambda: self.run(script, selector, label, agrees), f"{label} is there")
        return " ".join(clicked["questions"])

    def value(self, selector):
        return self.run("return document.querySelector(arguments[0]).value", selector)

    def colour(self):
        return self.run("return document.querySelector('#health').className")


@pytest.fixture
def mesh():
    with Mesh(1, run=0) as mesh:
        mesh.path.unlink()
        yield mesh


@pytest.fixture
def page():
    with Page() as page:
        yield page


def test_every_route_of_the_administrator_needs_the_password(mesh):
    routes = re.findall(r'@admin\.(\w+)\("([^"]+)"', (EXAMPLE / "server.py").read_text())
    assert len(routes) > 10
    alpha = Machine(mesh, "alpha")
    for (method, path), password in itertools.product(routes, ("", "wrong", "\udcff")):
        assert alpha.ask(method.upper(), f"/admin{path}", password=password).code == 401, path
    assert alpha.ask("POST", "/admin/join", {"token": "x" * 9000}, password="").code == 413
    alpha.do("restore", 404, path="licences.data/cluster.json")


def test_the_page_warns_of_its_own_hung_machine_and_of_a_dead_one(mesh, page):
    alpha, bravo, charlie = (Machine(mesh, name) for name in ("alpha", "bravo", "charlie"))
    alpha.do("create")
    bravo.do("join", token=alpha.do("invite"))
    page.log_in(alpha)
    page.click("#problems", "Add a machine")
    page.notifies("paste this token")
    charlie.do("join", token=page.value("#token"), name="delta")
    page.shows("#machines", "delta")
    assert page.value("#token") == ""
    addresses = ", ".join(f"127.0.0.1:{one.cluster_port}" for one in (bravo, charlie))
    alpha.do("meet", addresses=addresses)

    page.log_in(charlie)
    page.shows("h1", "on delta")
    page.shows("#summary", "Everything is working. The service survives the failure of 1")
    charlie.proc.pause()
    page.click("#back-up", "Back up now")
    page.shows("#summary", "This machine does not answer")
    page.notifies("may have been made")
    assert page.colour() == "unavailable" and "working" not in page.text("#machines")
    assert page.click("#recover", "Recover", agrees=False), "the controls still work"
    charlie.proc.signal(signal.SIGCONT)
    page.shows("#summary", "Everything is working")

    page.open(alpha)
    charlie.proc.kill()
    page.shows("#summary", "Writes continue, but another failure may stop them")
    page.shows("#problems", "Start delta")
    page.click("#machines tr[data-key=bravo]", "Remove")
    page.notifies("Too few working machines would remain")
    assert page.click("#problems", "Remove delta") == "Remove delta?"
    page.shows("#problems", "Add a third machine")

    charlie.start()
    page.open(charlie)
    page.shows("#summary", "delta has been removed")
    page.shows("#problems", "paste the token into “Join” at delta")


def test_the_page_tells_of_the_wait_after_a_recovery_and_of_a_foreign_backup(mesh, page):
    alpha, bravo, charlie = (Machine(mesh, name) for name in ("alpha", "bravo", "charlie"))
    for one, product in (alpha, "cad"), (bravo, "tried out"):
        one.do("create")
        one.do("set-licence", product=product, seats=1)
    bravo.do("back-up")
    page.log_in(bravo)
    page.type("#join [name=token]", alpha.do("invite") + "\n")
    page.notifies("tick “Set this machine's licences aside”")
    page.type("#join [name=set_aside]", " ")
    page.type("#join [name=name]", "alpha\n")
    page.notifies("enter a new name")
    page.run("document.querySelector('#join [name=name]').value = ''")
    page.click("#join", "Join")
    page.notifies("Done")
    assert page.value("#join [name=token]") == ""
    charlie.do("join", token=alpha.do("invite"))
    bravo.reports(may_fail=1, wait_seconds=0)
    bravo.do("back-up")

    alpha.proc.kill()
    charlie.proc.kill()
    page.shows("#summary", "Writes have stopped")
    page.shows("#backups tr:last-child", "of another installation")
    page.until(lambda: "another" not in page.text("#backups tr:first-child"), "its own backup")
    page.click("#problems", "Recover")
    page.notifies("lost")
    page.until(lambda: page.text("#summary").endswith("may still be in use."), "only the wait")
    assert re.match(r"Seats are refused for about 3\d\d\d more seconds", page.text("#summary"))
    assert page.colour() == "degraded" and bravo.ask("PUT", "/leases/cad/ada").code == 503

    newest, *_, oldest = bravo.get("backups")
    assert not newest["is_foreign"], "a recovery continues the installation"
    assert "another installation" in bravo.do("restore", 409, path=oldest["path"])["detail"]
    assert "ANOTHER INSTALLATION" in page.click("#backups", "Restore", agrees=False)
    assert [usage["product"] for usage in bravo.get("licences")] == ["cad"]
    page.click("#backups", "Restore")
    page.notifies("another installation")
    assert "cad" not in [usage["product"] for usage in bravo.get("licences")]


def test_the_wait_after_a_recovery_ends_without_a_request(mesh):
    alpha = Machine(mesh, "alpha", lease_seconds=1)
    alpha.do("create")
    alpha.do("set-licence", product="cad", seats=1)
    alpha.reports(wait_seconds=0)
    alpha.do("restore", path=alpha.back_up())
    alpha.reports(wait_seconds=0)
    assert alpha.ask("PUT", "/leases/cad/ada").code == 200


def test_a_recovery_with_the_command_starts_the_wait_too(mesh):
    alpha = Machine(mesh, "alpha")
    alpha.do("create")
    alpha.do("set-licence", product="cad", seats=1)
    alpha.reports(wait_seconds=0)
    data = alpha.dir / "licences.data"
    done = zmqnet("cluster", "recover", alpha.back_up(), "--data", data, seconds=PATIENCE_S)
    assert done.code == 0, done
    wait_until(lambda: alpha.get("health")["wait_seconds"], PATIENCE_S, "the wait starts")


def test_the_page_of_one_machine(mesh, page):
    alpha = Machine(mesh, "alpha")
    page.log_in(alpha)
    page.shows("#set-up", "its disk may be missing")
    page.shows("#first-backups", "There is no backup")
    assert page.text("#running") == ""
    page.click("#create", "Start")
    page.shows("#machines", "alpha (this machine)\tworking")
    page.shows("#backups", "Restore")  # the first scheduled backup

    page.type("#set-licence [name=product]", "<b>cad</b> ")
    page.type("#set-licence [name=seats]", "5\n")
    page.notifies("Done")
    assert [usage["product"] for usage in alpha.get("licences")] == ["<b>cad</b>"]
    assert "1 to 200" in alpha.do("set-licence", 422, product=" ", seats=1)["detail"]
    page.click("#back-up", "Back up now")
    page.shows("#backups tr:nth-child(2)", "Restore")
    page.click("#licences", "Delete")
    page.shows("#events", "deleted")
    page.click("#backups tr:first-child", "Bring back deleted licences")
    page.notifies("Brought back: <b>cad</b>")

    # A button keeps the focus while its row changes, and while a row is added above it.
    page.shows("#licences", "0 of 5")
    page.run("(window.focused = document.querySelector('#licences button')).focus()")
    alpha.do("set-licence", product="0" * 200, seats=1)
    alpha.do("set-licence", product="<b>cad</b>", seats=6)
    page.shows("#licences", "0 of 6")
    assert page.run("return document.activeElement === focused")
    phone = {"width": 360, "height": 700, "deviceScaleFactor": 1, "mobile": False}
    page.devtools("Emulation.setDeviceMetricsOverride", **phone)
    assert page.run("return document.documentElement.scrollWidth") <= phone["width"]

    page.type("#keep-events input", "500")
    assert "Delete all events" in page.click("#keep-events", "Shorten the audit trail", False)
    assert alpha.get("health")["audit_rows"] == 100_000
    alpha.do("keep-events", rows=700)
    (alpha.dir / "licences.backups/torn.backup").write_text("torn")
    page.shows("#audit-rows", "keeps 700 events")
    page.shows("#damaged-backups", "Damaged")
    assert len(alpha.get("damaged-backups")) == 1
    assert [line for line in page.complaints() if line["level"] != "DEBUG"] == []
    page.click("#recover", "Recover")
    page.notifies("needs no recovery")
    alpha.do("back-up")

    page.open(alpha)  # a reload keeps the login
    page.click("#back-up", "Back up now")
    page.notifies("Done")
    page.until(lambda: page.text("#notice") == "", "the notice vanishes")
    page.click("#logout", "Log out")
    page.shows("#login", "Password")
    page.log_in(alpha)

    alpha.proc.kill()
    page.click("#back-up", "Back up now")
    page.notifies("This machine does not answer. The change may have been made")
    shutil.rmtree(alpha.dir / "licences.data")
    alpha.start(password="another")
    page.shows("#notice", "The password has changed")
    page.type("#login input", "another\n")
    page.click("#first-backups tr:first-child", "Restore")
    page.shows("#licences", "<b>cad</b>")
