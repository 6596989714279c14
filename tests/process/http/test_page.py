# SPDX-License-Identifier: MIT
"""The page of `serve --http`, in a real browser."""

import re

import pytest

from support.browser import Browser
from support.chores import Chores
from support.cluster import Cluster
from support.mesh import Mesh, peers_text
from support.log import Log
from support.services import WORKSHOP, Services
from support.wait import wait_until
from support.web import Web

ORDERED = "to the log (ordered)"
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
                    "return import('./page.js').then(m => m.drawEvent(JSON.parse(arguments[0])))",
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
                lambda: roles() == {leader: "leader", dead: "member", seen_by: "member"},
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
            wait_until(lambda: "leader" not in roles().values(), 20, "nobody leads")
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

            def sends(message, expected):
                send(page, message)
                shows(page, ".receipt", expected)

            call = '{"call": "note", "args": {"name": "a"}}'
            sends(call, "0/1 in .*alpha refused.*--ordered")
            wait_until(
                lambda: page.run(
                    "const to = document.querySelector('[name=to]'); to.value = '?ordered=1'; return to.value"
                ),
                10,
                "the form offers the log",
            )
            sends(call, r"entry \d+ in .*: null")
            sends("nonsense", r"nonsense alpha refused entry \d+ with code 400: ")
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


# ---- a page that stays open while things change ----


def text_of(page, selector):
    return page.run("return document.querySelector(arguments[0])?.innerText ?? ''", selector)


def shows(page, selector, pattern):
    try:
        wait_until(lambda: re.search(pattern, text_of(page, selector), re.S), 20, pattern)
    except AssertionError as error:
        raise AssertionError(f"{error}\n{selector} says: {text_of(page, selector)}") from None


def recipients(page):
    return page.run("return [...document.querySelector('#to').options].map(o => o.text)")


def send(page, message):
    page.run("document.querySelector('#message').value = ''")
    page.type("#message", message + "\n")


def shows_three_replicas(page):
    shows(page, "#health", "3/3 replicas reached")
    shows(page, "#peers", r"charlie\s+up")
    shows(page, "#problem", "Everything is working")
    assert recipients(page) == ["to all", "to alpha", "to bravo", "to charlie", ORDERED]
    assert text_of(page, "#fault") == ""


def test_the_page_follows_a_reload_that_adds_or_removes_a_replica():
    with Log() as log:
        web = Web(log)
        log.keep("alpha", "bravo")
        log.begin("alpha", args=("--http", f"localhost:{web.port['alpha']}"))
        log.begin("bravo")
        log.wait_complete()
        with Browser(f"http://localhost:{web.port['alpha']}/") as page:
            shows(page, "#health", "2/2 replicas reached")
            page.run("document.querySelector('#to').value = 'bravo'")
            log.keep(*log.names)
            log.begin("charlie")
            log.reload()
            shows_three_replicas(page)
            assert page.run("return document.querySelector('#to').value") == "bravo"

            log.keep("alpha", "charlie")
            log.reload()
            shows(page, "#health", "2/2 replicas reached")
            assert recipients(page) == ["to all", "to alpha", "to charlie", ORDERED]
            send(page, "only for bravo")
            assert text_of(page, "#receipts") == "", "the message must not go to all instead"
            assert page.complaints() == []


def test_the_page_follows_the_joins_of_a_managed_cluster(tmp_path):
    token = tmp_path / "token"
    token.touch(0o600)
    token.write_text("the-token-that-only-reads")
    with Cluster() as cluster:
        address = f"localhost:{Web(cluster).port['alpha']}"
        cluster.begin("alpha", "--create", "-n", "alpha", "--http", address, "--http-token", token)
        with Browser(f"http://:{token.read_text()}@{address}/") as page:
            shows(page, "#health", "1/1 replicas reached")
            cluster.add("bravo")
            cluster.add("charlie")
            cluster.wait_members(*cluster.names)
            shows_three_replicas(page)
            assert page.complaints() == []


@pytest.fixture
def watched():
    """Three replicas without a log, and the page of alpha."""
    with Mesh(run=0) as mesh:
        web = Web(mesh)
        web.start("alpha")
        mesh.start("bravo", "charlie")
        mesh.linked()
        with Browser(f"http://localhost:{web.port['alpha']}/") as page:
            shows(page, "#health", "3/3 replicas reached")
            shows(page, "#problem", "Everything is working")
            yield mesh, page


def test_the_page_warns_while_its_replica_hangs(watched):
    mesh, page = watched
    mesh.pause("alpha")
    shows(page, "#health", "no answer since")
    assert "Everything is working" not in text_of(page, "header")
    assert page.run("return document.title") == "no answer"
    mesh.resume("alpha")
    shows(page, "header", "3/3 replicas reached.*Everything is working")
    assert text_of(page, "#fault") == ""


def test_the_page_tells_its_own_error_and_a_refusal_from_no_answer(watched):
    _, page = watched
    answer = """const [path, body, status] = arguments;
        window.realFetch ??= fetch;
        window.fetch = async (url, options) =>
            `${url}`.endsWith(path) ? new Response(body, {status}) : realFetch(url, options)"""
    page.run(answer, "status", "the node is closed", 503)
    shows(page, "#health", "error 503 .*the node is closed")
    page.run(answer, "health", "out of memory", 503)
    shows(page, "#report", "no health report.*out of memory")
    assert text_of(page, "#fault") == ""

    page.run(answer, "status", "{}", 200)
    shows(page, "#fault", "script.*TypeError")
    shows(page, "#problem", "Everything is working")
    assert "no answer" not in text_of(page, "header") + page.run("return document.title")


def test_more_tabs_than_the_browser_has_connections(watched):
    """A browser makes six connections to a host, for all of its tabs together."""
    mesh, page = watched
    page.run("window.tabs = [window, ...Array.from({length: 6}, () => open(location.href))]")

    def all_tabs_show(selector, text):
        script = "return tabs.map(tab => tab.document.querySelector(arguments[0])?.textContent)"
        return all(text in (shown or "") for shown in page.run(script, selector))

    wait_until(lambda: all_tabs_show("#events", "peer.up"), 20, "all tabs show events")
    mesh.pause("charlie")  # each health report now occupies a connection for two seconds
    wait_until(lambda: all_tabs_show("#health", "2/3"), 20, "all tabs show the status")
    wait_until(lambda: all_tabs_show("#problems", "charlie"), 20, "all tabs show the report")


def test_a_failed_send_has_a_reason_and_leaves_nothing_pending(watched):
    mesh, page = watched
    # As if the replica had been removed since the last poll.
    page.run("""const to = document.querySelector('#to');
                to.add(new Option('to delta', 'delta', true, true))""")
    send(page, "one")
    shows(page, ".receipt", "one delta is not in the peers file of alpha")
    assert "0/0" not in text_of(page, ".receipt")

    page.run("document.querySelector('#to').selectedIndex = 0")
    mesh.pause("alpha")
    send(page, "two")
    shows(page, ".receipt", "two .*charlie …")
    mesh.kill("alpha")
    shows(page, ".receipt", "outcome is unknown.*alpha unknown.*bravo unknown.*charlie unknown")
    assert "…" not in text_of(page, "#receipts")


def test_the_page_shows_the_condition_that_the_replica_reports():
    """No other field of the status reveals a cause that only the replica knows."""
    with Log(1) as log:
        web = Web(log)
        log.begin("alpha", args=("--http", f"localhost:{web.port['alpha']}"))
        with Browser(f"http://localhost:{web.port['alpha']}/") as page:
            shows(page, "#log-title-0", "fit.*can vote, store, apply, execute, serve")
            page.run("""const real = fetch;
                window.fetch = async (url, options) => {
                    const response = await real(url, options);
                    if (!`${url}`.endsWith("status")) return response;
                    const status = await response.json();
                    Object.assign(status.logs[0], {condition: "cannot_apply", can: 3});
                    return Response.json(status);
                }""")
            shows(page, "#leader [data-state=error]", "^cannot apply$")
            shows(page, "#log-title-0", "cannot apply.*can vote, store$")


# ---- legibility ----

# Returns the texts that are outside of their drawing or of the visible part of their table.
CUT_OFF = """return [...document.querySelectorAll("#graph text, #matrix .tag, #peers .tag, #to")]
    .filter((element) => {
        const inner = element.getBoundingClientRect();
        const outer = element.closest("svg, .scroll, section").getBoundingClientRect();
        return inner.left < outer.left || inner.right > Math.min(outer.right + 1, innerWidth)
            || inner.top < outer.top || inner.bottom > outer.bottom;
    }).map((element) => element.textContent)"""

# Returns the lowest contrast (WCAG 2.2) of the banner's texts, for each colour of the banner.
CONTRASTS = """const pixel = new OffscreenCanvas(1, 1).getContext("2d");
    const luminance = (colours) => {
        for (pixel.fillStyle of colours) pixel.fillRect(0, 0, 1, 1);
        const [r, g, b] = [...pixel.getImageData(0, 0, 1, 1).data].map((byte) =>
            byte <= 10 ? byte / 255 / 12.92 : ((byte / 255 + 0.055) / 1.055) ** 2.4);
        return 0.2126 * r + 0.7152 * g + 0.0722 * b + 0.05;
    };
    const behind = (element) =>
        element ? [...behind(element.parentElement), getComputedStyle(element).backgroundColor] : [];
    const banner = document.querySelector("#report");
    return ["ok", "warn", "error"].map((state) => {
        banner.dataset.state = state;
        return Math.min(...[...banner.querySelectorAll("*")].map((element) => {
            const ratio = luminance([getComputedStyle(element).color]) / luminance(behind(element));
            return Math.max(ratio, 1 / ratio);
        }));
    })"""


@pytest.mark.parametrize("count", [3, 7])
def test_long_names_and_the_banner_are_legible(count):
    with Mesh(count, run=0) as mesh:
        mesh.names = [f"licence-server-frankfurt-{i:02}" for i in range(count)]
        mesh.port = dict(zip(mesh.names, mesh.port.values(), strict=True))
        mesh.path.write_text(peers_text(mesh.port))
        web = Web(mesh)
        web.start(*mesh.names[:-1])
        with Browser(f"http://localhost:{web.port[mesh.names[0]]}/") as page:
            shows(page, "#health", f"{count - 1}/{count}")
            shows(page, "#problems", mesh.names[-1])
            for width in 1280, 390:
                screen = {"width": width, "height": 900, "deviceScaleFactor": 1, "mobile": False}
                page.devtools("Emulation.setDeviceMetricsOverride", **screen)
                assert page.run(CUT_OFF) == [], width
            for scheme in "light", "dark":
                features = [{"name": "prefers-color-scheme", "value": scheme}]
                page.devtools("Emulation.setEmulatedMedia", features=features)
                assert min(page.run(CONTRASTS)) >= 4.5, scheme
