# SPDX-License-Identifier: MIT
"""`serve --http` and `up --http`: what programs, health checks and web pages get."""

import base64
import contextlib
import http.client
import json
import os
import re
import resource
import signal
import socket

import pytest

from support import attackers, env, ports
from support.mesh import Mesh
from support.log import Log
from support.proc import zmqnet
from support.wait import wait_until
from support.web import Web

TOKEN = "0123456789abcdef0123456789abcdef"


@pytest.fixture(name="token")
def _token(tmp_path):
    """A file that nobody else can read."""
    path = tmp_path / "token"
    path.touch(0o600)
    path.write_text(TOKEN + "\n")
    return path


@contextlib.contextmanager
def mesh_with_web(*served, obedient=(), args=(), count=3):
    """A mesh in which the replicas `served` answer HTTP; the others run without."""
    with Mesh(count, run=0) as mesh:
        web = Web(mesh)
        web.start(*served, args=args)
        mesh.start_obedient(*obedient)
        mesh.start(*(name for name in mesh.names if name not in served + tuple(obedient)))
        mesh.linked()
        yield mesh, web


@pytest.mark.quick
def test_send_returns_the_receipt():
    with mesh_with_web("alpha") as (mesh, web):
        answer = web.post("alpha", "/send", "hello")
        assert answer.code == 200, answer
        receipt = answer.json
        assert (receipt["ok"], receipt["via"]) == (True, "alpha")
        assert receipt["quorum"] == {"need": 3, "have": 3, "of": 3}
        assert {peer["name"]: peer["outcome"] for peer in receipt["peers"]} == {
            "alpha": "self",
            "bravo": "acked",
            "charlie": "acked",
        }
        for name in mesh.names:
            mesh.wait_delivered(name, "hello")
        assert list(receipt) == list(mesh.send("again", via="alpha").json)

        one = web.post("alpha", "/send?to=bravo", "only bravo")
        assert (one.code, [peer["name"] for peer in one.json["peers"]]) == (200, ["bravo"])
        mesh.wait_delivered("bravo", "only bravo")
        assert web.post("alpha", "/send", "").code == 200


def test_each_failure_of_send_has_its_status():
    """Each outcome has its own status, and the body says what `send --json` says."""
    with mesh_with_web("alpha", obedient=("bravo",)) as (mesh, web):
        refused = web.post("alpha", "/send?to=bravo", "refuse 42 no thanks")
        assert (refused.code, refused.json["error"]["code"]) == (422, "refused"), refused
        assert refused.json["peers"][0]["reply"] == "no thanks"

        mesh.lose("charlie")
        degraded = web.post("alpha", "/send", "hello")
        assert (degraded.code, degraded.json["error"]["code"]) == (503, "no_quorum"), degraded
        assert web.post("alpha", "/send?quorum=majority", "hello").code == 200
        never = web.post("alpha", "/send?to=charlie", "hello")
        assert (never.code, never.json["error"]["code"]) == (503, "never_sent"), never

        response = web.open(
            "alpha", "POST", "/send?to=bravo", "hold", {"Accept": "application/x-ndjson"}
        )
        mesh.wait_delivered("bravo", "hold")
        mesh.kill("bravo")
        assert json.loads(response.read())["error"]["code"] == "unknown"


def test_an_ordered_send_appends_to_the_replicated_log():
    """The answer is that of `send --ordered --json`."""
    with Mesh(run=0) as mesh:
        port = ports.take(1, above=(1, 2))[0]
        up = mesh.spawn_zmqnet(
            "up", "--json", "--data", mesh.dir / "data", "--http", f"localhost:{port}"
        )
        wait_until(lambda: up.err.matching("3/3 replicas ready"), 10, "all replicas are ready")
        by_command = mesh.send("--ordered", "first")
        assert by_command.code == 0, by_command
        web = Web(mesh)
        web.port = {"alpha": port}
        appended = web.post("alpha", "/send?ordered=1", "second")
        assert appended.code == 200 and list(appended.json) == list(by_command.json), appended
        assert appended.json["index"] > by_command.json["index"], appended
        wait_until(
            lambda: all(
                up.out.matching(f'"apply","name":"{name}",.*second') for name in mesh.names
            ),
            5,
            "each replica applies it, and its line has its name",
        )
        large = web.post("alpha", "/send?ordered=1", b"x" * 1500000)
        assert (
            large.code == 413 and "is 1500000 bytes, but the limit is 1048576 bytes" in large.text
        )
        both = web.post("alpha", "/send?ordered=1&quorum=all", "third")
        assert (both.code, both.json["error"]["code"]) == (400, "usage"), both
        # Regression: a removed replica crashes while its page is open.
        mesh.edit_peers(lambda file: file["replicas"].pop(0))
        up.signal(signal.SIGHUP)
        wait_until(
            lambda: len(web.get("alpha", "/status").json["peers"]) == 2,
            10,
            "alpha tells the new file",
        )
        up.signal(signal.SIGTERM)
        assert up.wait() == 0


def test_send_with_wrong_arguments_is_refused():
    with mesh_with_web("alpha") as (mesh, web):
        for path in (
            "/send?to=nobody",
            "/send?quorum=0",
            "/send?quorum=9",
            "/send?ordered=1",
            "/send?ordered=2",
            "/send?quorum",
            "/send?channel=127",  # which would reach the log with the rights of the replica
            "/send?authority=2",
        ):
            answer = web.post("alpha", path, "hello")
            assert (answer.code, answer.json["ok"]) == (400, False), (path, answer)
        too_many = web.post("alpha", "/send?quorum=9", "hello").json["error"]
        assert too_many["message"] == "quorum is 9, but the number of replicas is only 3", too_many
        for many in 17, 1000:  # a thousand are more than the memory of libmicrohttpd takes
            assert web.post("alpha", "/send?" + "&".join(["to=alpha"] * many), "hello").code == 414
        assert web.get("alpha", "/send").code == 405
        assert web.post("alpha", "/status", "x").code == 405
        assert web.get("alpha", "/nothing").code == 404
        assert not mesh.deliveries("alpha")


def test_health_checks_of_haproxy_are_answered(token):
    """`option httpchk [PATH]` sends OPTIONS in HTTP/1.0, without a header."""

    def check(path):
        with socket.create_connection(("localhost", web.port["alpha"])) as connection:
            connection.sendall(f"OPTIONS {path} HTTP/1.0\r\n\r\n".encode())
            return int(connection.makefile().read().split()[1])

    with Mesh(2, run=0) as mesh:
        web = Web(mesh)
        web.start("alpha", args=("--http-token", token))
        assert [check(path) for path in ("/livez", "/readyz", "/", "*")] == [200, 503, 503, 503]
        mesh.start("bravo")
        wait_until(
            lambda: {check(path) for path in ("/readyz", "/", "*")} == {200}, 20, "alpha is ready"
        )
        assert [check(path) for path in ("/send", "/status", "/nothing")] == [401, 401, 404]
        assert (
            web.open(
                "alpha", "OPTIONS", "/send", headers={"Authorization": f"Bearer {TOKEN}"}
            ).status
            == 405
        )
        assert web.post("alpha", "/readyz", "").headers["Allow"] == "GET, HEAD, OPTIONS"


def test_a_streamed_receipt_has_a_line_for_each_delivery():
    """With this Accept there is a line for each delivery as soon as it is settled."""
    with mesh_with_web("alpha", obedient=("bravo",)) as (mesh, web):
        response = web.open("alpha", "POST", "/send", "hold", {"Accept": "application/x-ndjson"})
        early = [json.loads(response.readline()) for _ in range(2)]
        assert {line["name"] for line in early} == {"alpha", "charlie"}
        mesh.wait_delivered("bravo", "hold")
        mesh.procs["bravo"].write("go\n")
        assert json.loads(response.readline())["name"] == "bravo"
        assert json.loads(response.readline())["ok"] is True
        assert response.read() == b""


def test_status_shows_the_peers_and_the_matrix():
    with mesh_with_web("alpha") as (mesh, web):
        told = {row["from"]: row["to"] for row in web.get("alpha", "/status").json["matrix"]}
        assert told["alpha"] == {"alpha": "self", "bravo": "up", "charlie": "up"}
        assert set(mesh.view("alpha")) - {"health"} < set(web.get("alpha", "/status").json)
        mesh.lose("charlie")
        status = web.get("alpha", "/status").json
        peers = {peer["name"]: peer for peer in status["peers"]}
        assert (peers["charlie"]["state"], peers["charlie"]["cause"]) == (
            "down",
            "connection refused",
        )


def test_a_replica_without_a_majority_is_live_but_not_ready():
    with mesh_with_web("alpha") as (mesh, web):
        assert (web.get("alpha", "/livez").code, web.get("alpha", "/readyz").code) == (200, 200)
        assert web.open("alpha", "HEAD", "/livez").status == 200
        assert web.get("alpha", "/readyz", Host="balancer.example").code == 200
        mesh.lose("bravo")
        mesh.lose("charlie")
        ready = web.get("alpha", "/readyz")
        assert (ready.code, ready.text) == (503, "not ready: 1/3 replicas are reachable\n")
        assert web.get("alpha", "/livez").code == 200


def readiness_during_shutdown():
    """What /readyz says while a replica transfers leadership; "" if the replica was gone too soon."""
    with Log() as log:
        web = Web(log)
        for name in log.names:
            log.begin(name, args=("--http", f"localhost:{web.port[name]}"))
        leader = log.append("one").json["leader"]
        wait_until(lambda: web.get(leader, "/readyz").code == 200, 20, "the leader is ready")
        for name in set(log.names) - {leader}:
            log.pause(name)  # nobody takes over
        log.procs[leader].signal(signal.SIGTERM)
        heard = ""
        with contextlib.suppress(OSError, http.client.HTTPException):
            while (answer := web.get(leader, "/readyz")).code != 503:
                pass
            heard = answer.text
        assert log.procs[leader].wait() == 0  # a second signal would end it with 143
    return heard


def test_not_ready_during_shutdown():
    """A load balancer sees the shutdown. It takes a second, which a busy machine may miss a few times."""
    heard = next(filter(None, (readiness_during_shutdown() for _ in range(5))), "")
    assert heard == "not ready: the replica is starting or stopping\n"


def test_a_reader_of_events_misses_nothing():
    """State changes come as they happen; a reader that comes back misses nothing."""
    with mesh_with_web("alpha") as (mesh, web):
        response = web.open("alpha", "GET", "/events")
        assert response.headers["Content-Type"] == "text/event-stream"

        def next_event():
            fields = {}
            while "data" not in fields:
                key, _, value = response.readline().decode().rstrip("\n").partition(": ")
                fields[key] = value
            return fields["id"], json.loads(fields["data"])

        def read_until(state):
            read = [next_event()]
            while (read[-1][1].get("peer"), read[-1][1].get("state")) != ("charlie", state):
                read.append(next_event())
            return read

        seen = read_until("up")
        mesh.kill("charlie")
        seen += read_until("down")
        last, event = seen[-1]
        assert event["cause"] and event["at_us"] == int(last)
        assert any(e["event"] == "log" and e["id"] == "peer.up" for _, e in seen)

        response = web.open("alpha", "GET", "/events", headers={"Last-Event-ID": seen[0][0]})
        assert next_event() == seen[1]

        stored = web.get("alpha", "/events?follow=0", Last_Event_ID=seen[0][0]).text
        assert re.findall("^id: (.*)", stored, re.M)[: len(seen) - 1] == [i for i, _ in seen[1:]]


def test_quiet_replica_has_events():
    with mesh_with_web("alpha", args=("--quiet",)) as (mesh, web):
        response = web.open("alpha", "GET", "/events")
        while b"peer.up" not in response.readline():
            pass
        assert not mesh.procs["alpha"].err.all()


def test_cross_site_requests_are_refused():
    with mesh_with_web("alpha") as (mesh, web):
        own = f"http://localhost:{web.port['alpha']}"
        foreign = [
            {"Origin": "http://evil.example"},
            {"Host": "evil.example"},
            {"Sec_Fetch_Site": "cross-site"},
            {"Origin": "null"},
        ]
        for headers in foreign:
            assert web.post("alpha", "/send", "hello", **headers).code == 403, headers
            for path in ("/", "/page.css", "/page.js", "/status", "/events", "/metrics"):
                assert web.get("alpha", path, **headers).code == 403, (path, headers)
        assert not mesh.deliveries("alpha")
        answer = web.post("alpha", "/send", "hello", Origin=own, Sec_Fetch_Site="same-origin")
        assert answer.code == 200
        assert "Access-Control-Allow-Origin" not in answer.headers


def test_a_mesh_with_keys_answers_only_health_without_a_token(token):
    """Nothing but health is answered without a token, also when a running mesh gets its keys."""
    with Mesh(2, run=0, keyed=True) as mesh:
        web = Web(mesh)
        web.start("alpha", args=("--http-token", token))
        web.start("bravo")
        mesh.linked()
        for name in mesh.names:
            assert {
                web.get(name, path).code
                for path in ("/", "/page.css", "/page.js", "/status", "/events", "/metrics")
            } == {401}
            assert web.post(name, "/send", "hello").code == 401
            assert (web.get(name, "/livez").code, web.get(name, "/readyz").code) == (200, 200)
            assert not mesh.deliveries(name)
        assert web.get("alpha", "/status", Authorization="Bearer wrong").code == 401
        assert web.get("alpha", "/status", Authorization=f"Bearer {TOKEN}").code == 200
        for password, code in (TOKEN, 200), ("wrong", 401):
            pair = base64.b64encode(f"ops:{password}".encode()).decode()
            assert web.get("alpha", "/status", Authorization=f"Basic {pair}").code == code
        assert web.get("bravo", "/status", Authorization=f"Bearer {TOKEN}").code == 401
    with Mesh(run=0) as mesh:
        web = Web(mesh)
        web.start("alpha")
        assert web.get("alpha", "/status").code == 200
        mesh.make_keys()
        mesh.procs["alpha"].signal(signal.SIGHUP)
        wait_until(lambda: web.get("alpha", "/status").code == 401, 10, "the token is needed")
        assert web.get("alpha", "/livez").code == 200


def test_a_body_above_the_limit_is_refused():
    with mesh_with_web("alpha") as (mesh, web):
        assert web.post("alpha", "/send?to=alpha", b"x" * (16 << 20)).code == 200

        def pieces():
            for _ in range(17):
                yield b"x" * (1 << 20)

        refused = web.post("alpha", "/send", pieces())
        assert (
            refused.code == 413
            and f"is {17 << 20} bytes, but the limit is {16 << 20} bytes" in refused.text
        )
        with socket.create_connection(("localhost", web.port["alpha"])) as declared:
            declared.sendall(
                b"POST /send HTTP/1.1\r\nHost: localhost\r\n" b"Content-Length: 99999999999\r\n\r\n"
            )
            assert b" 413 " in declared.recv(4096)
        assert mesh.counters("alpha")["delivered"] == 1


def test_slow_requests_keep_nobody_out():
    """From two machines, more than there are slots. The replica has a key, and the attackers have no token."""
    with Mesh(1, run=0, keyed=True) as mesh, contextlib.ExitStack() as connections:
        web = Web(mesh)
        web.start("alpha")
        for i in range(300):
            slow = connections.enter_context(
                socket.create_connection(
                    ("127.0.0.1", web.port["alpha"]), 5, source_address=(f"127.0.0.{2 + i % 2}", 0)
                )
            )
            slow.sendall(b"GET /livez HTTP/1.1\r\nX-Slow: ")
        for _ in range(20):
            assert web.get("alpha", "/livez").code == 200


def test_slow_headers_have_a_deadline():
    """Though the server has free slots, and the client goes on sending. The next health check takes its slot."""
    with Mesh(1, run=0) as mesh:
        web = Web(mesh)
        web.start("alpha")
        with socket.create_connection(("localhost", web.port["alpha"])) as slow:
            slow.sendall(b"GET /livez HTTP/1.1\r\nX-Slow: ")

            def is_closed():
                assert web.get("alpha", "/livez").code == 200
                try:
                    slow.sendall(b"x")
                    return slow.recv(1, socket.MSG_DONTWAIT) == b""
                except BlockingIOError:
                    return False
                except OSError:
                    return True

            wait_until(is_closed, 30, "the connection is closed")


def test_silent_readers_leave_descriptors():
    """More HTTP connections come than the replica may have descriptors. Clients still reach the replica."""
    with Mesh(run=2) as mesh:
        web = Web(mesh)
        charlie = mesh.spawn_zmqnet(
            "serve",
            "-n",
            "charlie",
            "--http",
            f"localhost:{web.port['charlie']}",
            limits=[(resource.RLIMIT_NOFILE, 100)],
        )
        mesh.adopt("charlie", charlie)
        mesh.wait_ready("charlie")
        mesh.linked()

        def open_files():
            return len(os.listdir(f"/proc/{charlie.pid}/fd"))

        before = open_files()
        with attackers.crowd(web.port["charlie"], 150, words=b"GET /"):
            wait_until(
                lambda: open_files() >= before + 5, 5, "the replica has accepted connections"
            )
            sent = mesh.send("hello", via="charlie")
            assert sent.code == 0, sent


def test_shutdown_answers_open_requests():
    """A reader of events does not keep a replica from exiting, and an open send gets its receipt."""
    with mesh_with_web("alpha", obedient=("bravo",)) as (mesh, web):
        events = web.open("alpha", "GET", "/events")
        send = web.open("alpha", "POST", "/send", "hold", {"Accept": "application/x-ndjson"})
        mesh.wait_delivered("bravo", "hold")
        assert mesh.end("alpha") == 0
        events.read()
        receipt = json.loads(send.read().splitlines()[-1])
        assert {peer["name"]: peer["outcome"] for peer in receipt["peers"]} == {
            "alpha": "self",
            "bravo": "unknown",
            "charlie": "acked",
        }


def test_metrics_parse():
    with mesh_with_web("alpha") as (mesh, web):
        assert web.post("alpha", "/send", "hello").code == 200
        mesh.lose("charlie")
        answer = web.get("alpha", "/metrics")
        assert answer.headers["Content-Type"].startswith("text/plain; version=0.0.4")
        values = parse_metrics(answer.text)
        assert values['zmqnet_peer_up{peer="bravo"}'] == 1
        assert values['zmqnet_peer_up{peer="charlie"}'] == 0
        assert values['zmqnet_peer_deliveries_total{peer="bravo",outcome="acked"}'] == 1
        assert values["zmqnet_broadcasts_total"] == 1
        counters = mesh.view("alpha")["counters"]
        assert {f"zmqnet_{name}_total" for name in counters} < set(values)


def parse_metrics(text):
    """Holds the text to the rules of Prometheus' text format and of `promtool check metrics`."""
    values, kinds, family = {}, {}, None
    for line in text.splitlines():
        comment = re.fullmatch(r"# (HELP|TYPE) ([a-z_]+) (.+)", line)
        if comment and comment[1] == "HELP":
            family = comment[2]
            assert family not in kinds, f"{family} stands twice"
        elif comment:
            assert comment[2] == family and comment[3] in ("counter", "gauge"), line
            kinds[family] = comment[3]
            assert family.endswith("_total") == (comment[3] == "counter"), line
        else:
            sample = re.fullmatch(r'([a-z_]+)(\{(?:[a-z_]+="[^"\\\n]*",?)+\})? (\S+)', line)
            assert sample and sample[1] == family and family in kinds, line
            assert sample[1] + (sample[2] or "") not in values, line
            values[sample[1] + (sample[2] or "")] = float(sample[3])
    assert text.endswith("\n")
    return values


def test_a_port_in_use_is_reported():
    with Mesh(run=0) as mesh, socket.create_server(("127.0.0.1", ports.take(1)[0])) as other:
        address = f"localhost:{other.getsockname()[1]}"
        done = mesh.zmqnet("serve", "-n", "alpha", "--http", address)
        assert done.code == 1 and f"{address}: Address already in use" in done.err, done


@pytest.mark.parametrize(
    "address",
    ["8080", "localhost", "localhost:0", "example.com:80", "localhost:99999", "[::1:80"],
)
def test_a_bad_address_is_a_usage_error(address):
    with Mesh(run=0) as mesh:
        done = mesh.zmqnet("serve", "-n", "alpha", "--http", address)
        assert done.code == 2 and "--http" in done.err and "localhost:8080" in done.err, done


def test_a_bad_token_file_is_refused(token):
    with Mesh(run=0) as mesh:

        def refused(path, code, why):
            done = mesh.zmqnet(
                "serve",
                "-n",
                "alpha",
                "--http",
                f"localhost:{ports.take(1)[0]}",
                "--http-token",
                path,
            )
            # A path that does not exist may be the token itself.
            assert done.code == code and why in done.err, done
            assert (f"{path}" in done.err) == path.exists(), done

        refused(token.with_name("missing"), 2, "the file of the token does not exist")
        token.chmod(0o644)
        refused(token, 7, ": other users can read this secret. Restrict its permissions: chmod 600")
        token.chmod(0o600)
        token.write_text("secret\n")
        refused(token, 2, " must contain a token")
        token.write_text("x" * 257)
        refused(token, 2, " must contain a token of 16 to 256")
        token.write_text(TOKEN, encoding="utf-16")
        refused(token, 2, " is UTF-16")


def test_up_gives_the_replicas_consecutive_ports():
    """The first replica answers at the port that is given, the others at the next ones."""
    first = ports.take(1, above=(1, 2))[0]
    with Mesh(run=0) as mesh:
        up = mesh.spawn_zmqnet("up", "--http", f"localhost:{first}")
        wait_until(lambda: up.err.matching("3/3 replicas ready"), 10, "all replicas are ready")
        web = Web(mesh)
        web.port = {name: first + i for i, name in enumerate(mesh.names)}
        for name in mesh.names:
            assert web.get(name, "/status").json["name"] == name
        up.signal(signal.SIGTERM)
        assert up.wait() == 0
    done = zmqnet("-p", env.ROOT / "peers.json", "up", "--http", "localhost:65535")
    assert done.code == 2 and "--http" in done.err, done
