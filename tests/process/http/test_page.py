# SPDX-License-Identifier: MIT
"""The page of `serve --http`, in a real browser."""

import re

from support.browser import Browser
from support.chores import Chores
from support.mesh import Mesh
from support.log import Log
from support.services import WORKSHOP, Services
from support.wait import wait_until
from support.web import Web

NODE = """const node = document.querySelector("[data-replica=charlie] circle");
          return node && getComputedStyle(node).stroke"""


def hue(colour):
    """Which of red, green and blue is strongest in "rgb(1, 2, 3)"."""
    parts = [int(part) for part in re.findall(r"\d+", colour or "")[:3]]
    return ("red", "green", "blue")[parts.index(max(parts))] if parts else None


def test_the_page_shows_a_dead_replica_and_sends_a_message():
    """A dead replica is red until it is back; the form sends, by keyboard, and shows the receipt."""
    with Mesh(run=0) as mesh:
        web = Web(mesh)
        web.start("alpha")
        mesh.start("bravo", "charlie")
        mesh.linked()
        with Browser(f"http://localhost:{web.port['alpha']}/") as page:
            wait_until(lambda: hue(page.run(NODE)) == "green", 10, "charlie is green")
            mesh.kill("charlie")
            wait_until(lambda: hue(page.run(NODE)) == "red", 10, "charlie is red")
            assert page.run("return document.title") == "2/3 alpha"
            mesh.start("charlie")
            wait_until(lambda: hue(page.run(NODE)) == "green", 10, "charlie is green again")

            page.type("[name=message]", "<b>hello</b>\n")
            receipt = "return document.querySelector('#receipts').innerText"
            wait_until(lambda: "3/3 in" in page.run(receipt), 10, "the receipt is shown")
            assert "<b>hello</b>" in page.run(receipt) and "charlie acked" in page.run(receipt)
            mesh.wait_delivered("charlie", "<b>hello</b>")
            assert (
                page.run("return document.querySelector('#events').innerText").count("peer.up") >= 3
            )

            failed = '{"event": "log", "at_us": 1, "level": "warn", "id": "delivery.failed", "text": "id=%s peer=bravo"}'
            for number in range(200):
                page.run(
                    "return import('./page.js').then(m => m.events.onmessage({data: arguments[0]}))",
                    failed % number,
                )
            seen = page.run("return document.querySelector('#events').innerText")
            assert "× 200" in seen and "peer.down" in seen
            assert page.complaints() == []

            mesh.end("alpha")
            wait_until(
                lambda: page.run("return document.title") == "no answer", 10, "the loss is shown"
            )


def test_a_dead_replica_does_not_follow():
    """The page says of each replica what it does in the replicated log."""
    with Log() as log:
        web = Web(log)
        for name in log.names:
            log.begin(name, args=("--http", f"localhost:{web.port[name]}"))
        leader = log.append("one").json["leader"]
        dead, seen_by = sorted(set(log.names) - {leader})
        with Browser(f"http://localhost:{web.port[seen_by]}/") as page:

            def roles():
                rows = page.run(
                    "return [...document.querySelectorAll('#log-members-0 tbody tr')].map(r => r.innerText)"
                )
                return {name: role for name, role, *_ in map(str.split, rows)}

            wait_until(
                lambda: roles() == {leader: "leader", dead: "follower", seen_by: "follower"},
                20,
                "all have a role",
            )

            def text(selector):
                return page.run("return document.querySelector(arguments[0]).innerText", selector)

            wait_until(
                lambda: f"recent leaders: {leader} since" in text("#leaders"),
                20,
                "the leader is listed",
            )
            wait_until(lambda: "appends" in text("#rates"), 20, "the rates are shown")
            heads = page.run(
                "return [...document.querySelectorAll('#matrix th')].map(th => th.innerText)"
            )
            assert heads[1:4] == heads[4:], "columns and rows"
            wait_until(
                lambda: roles().get(text("#leader").partition(" leads in term ")[0]) == "leader",
                20,
                "the leader is at the top",
            )
            wait_until(
                lambda: text("#problem").startswith("Everything is working"), 20, "all is well"
            )
            log.kill(dead)
            wait_until(
                lambda: re.match(f"Writes continue.* {dead} is down", text("#problem")),
                20,
                "the problem is at the top",
            )
            wait_until(lambda: roles().get(dead) == "down", 20, "the dead one has none")
            log.kill(leader)
            wait_until(
                lambda: roles().get(seen_by) == "member", 20, "without a leader, nobody follows"
            )
            wait_until(lambda: text("#leader") == "no leader", 20, "the top says so")
            wait_until(
                lambda: re.match(r"Writes have stopped.* \w+ is down", text("#problem")),
                20,
                "the consequence comes before its cause",
            )
            assert text("#verdict") == "unavailable"
            assert re.search(
                "needs a person.*Start or repair", text("[data-code=no_majority]"), re.S
            )
            assert page.complaints() == []


def test_a_witness_misses_no_leader():
    """It never knows one, since the members call on it only when one of them is missing."""
    with Log() as log:
        web = Web(log)
        log.edit_peers(lambda file: file["replicas"][2].update(log="witness"))
        for name in log.names:
            log.begin(name, args=("--http", f"localhost:{web.port[name]}"))
        log.wait_complete()
        assert "no leader in term" not in log.zmqnet("status", "-n", "charlie").out
        with Browser(f"http://localhost:{web.port['charlie']}/") as page:
            wait_until(
                lambda: page.run(
                    "return document.getElementById('problem').textContent"
                ).startswith("Everything is working"),
                20,
                "all is well",
            )
            assert "no leader" not in page.run("return document.querySelector('header').innerText")
            assert page.complaints() == []


def test_a_service_refuses_a_message_and_answers_an_append():
    with Services(1, keyed=False) as mesh:
        address = f"localhost:{Web(mesh).port['alpha']}"
        mesh.write("workshop", WORKSHOP)
        mesh.serve("workshop:Workshop", "--http", address)
        with Browser(f"http://{address}/") as page:

            def send(message, expected):
                page.run("document.querySelector('[name=message]').value = ''")
                page.type("[name=message]", message + "\n")
                wait_until(
                    lambda: re.search(
                        expected,
                        page.run("return document.querySelector('.receipt')?.innerText ?? ''"),
                        re.S,
                    ),
                    20,
                    expected,
                )

            call = '{"call": "note", "args": {"name": "a"}}'
            send(call, "0/1 in .*alpha refused.*--ordered")
            wait_until(
                lambda: page.run(
                    "const to = document.querySelector('[name=to]'); to.value = '?ordered=1'; return to.value"
                ),
                10,
                "the form offers the log",
            )
            send(call, r"entry \d+ in .*: null")
            send("nonsense", r"nonsense alpha refused entry \d+ with code 400: ")
        assert mesh.notes() == {"a": 1}


def test_a_follower_shows_the_commands_and_the_backlog_of_the_service():
    """Commands run only at the leader, so the page must add up the replicas."""
    with Chores() as mesh:
        mesh.run(*mesh.names)
        mesh.wait_complete()
        leader = mesh.call("later").json["leader"]
        assert mesh.call("doomed").code == 0
        follower = min(set(mesh.names) - {leader})
        with Browser(f"http://localhost:{mesh.web.port[follower]}/") as page:

            def cell(table, function, column):
                heads, *rows = page.run(
                    "return [...document.getElementById(arguments[0])?.rows ?? []]"
                    ".map(row => [...row.cells].map(cell => cell.textContent.trim()))",
                    f"service-{table}-0",
                ) or [[]]
                return next((row[heads.index(column)] for row in rows if row[0] == function), None)

            wait_until(lambda: cell("runs", "later", "runs") == "1", 30, "the run is shown")
            wait_until(lambda: cell("backlog", "work", "pending") == "1", 30, "the timer is shown")
            wait_until(lambda: cell("backlog", "doomed", "suspended") == "1", 30, "and the task")
            assert cell("runs", "fail", "rate") == cell("runs", "fail", "failing now") == "0 /s"

            def shows_failures():
                mesh.call("fail")
                return all(cell("runs", "fail", c) != "0 /s" for c in ("rate", "failing now"))

            wait_until(shows_failures, 30, "the rates are shown")
            assert cell("runs", "fail", "failed") != "0" and cell("runs", "work", "failed") == "0"
            assert page.complaints() == []
