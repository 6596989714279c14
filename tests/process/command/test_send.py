# SPDX-License-Identifier: MIT
"""`send`: the receipt as text and as JSON, and all forms of messages."""

import json
import re
import signal

import pytest

from support import env, ports
from support.mesh import Mesh, peers_text
from support.proc import run
from support.wait import holds_for, wait_until

ID = r"[0-9a-f]{16}-[1-9][0-9]*"


def outcomes(receipt):
    return {row["name"]: row["outcome"] for row in receipt["peers"]}


@pytest.mark.quick
def test_the_json_receipt_keeps_its_shape():
    """Names, order and types of the fields are a contract."""
    with Mesh() as mesh:
        sent = mesh.send("this is a test message")
        assert sent.code == 0 and sent.err == "", sent
        assert re.fullmatch(
            r'\{"v":1,"ok":true,"id":"' + ID + r'","via":"bravo",'
            r'"quorum":\{"need":3,"have":3,"of":3\},"elapsed_us":\d+,"attempts":1,"peers":\['
            r'\{"name":"alpha","outcome":"acked","rtt_us":\d+\},'
            r'\{"name":"bravo","outcome":"self"(,"rtt_us":\d+)?\},'
            r'\{"name":"charlie","outcome":"acked","rtt_us":\d+\}\]\}\n',
            sent.out,
        ), sent


def test_replicas_unknown_to_the_coordinator_are_named():
    """A quorum of 3/3 is not everybody: the coordinator does not know two replicas of the client's file."""
    with Mesh() as mesh:
        more = dict(mesh.port)
        more["delta"], more["echo"] = ports.take(2)
        path = mesh.dir / "more.json"
        path.write_text(peers_text(more))
        said = "zmqnet: the message was not sent to delta, echo, because bravo has a different peers file\n"
        for args in [], ["--json"]:
            sent = run(env.ZMQNET, "-p", path, "send", "-n", "bravo", "hello", *args)
            assert sent.code == 0 and sent.err == said, sent
        one = run(env.ZMQNET, "-p", path, "send", "-n", "bravo", "--to", "alpha", "hello")
        assert one.code == 0 and one.err == "", one


@pytest.mark.quick
def test_the_quorum_decides_when_a_replica_is_dead():
    with Mesh() as mesh:
        mesh.lose("charlie")
        sent = mesh.send("hello")
        assert sent.code == 4, sent
        assert list(sent.json) == [
            "v",
            "ok",
            "id",
            "via",
            "quorum",
            "elapsed_us",
            "attempts",
            "peers",
            "error",
        ]
        assert sent.json["ok"] is False
        assert sent.json["quorum"]["need"] == sent.json["quorum"]["of"] == 3
        # Alpha is not waited for: all three had become impossible.
        assert outcomes(sent.json)["alpha"] in ("acked", "unknown")
        assert outcomes(sent.json)["bravo"] == "self"
        assert sent.json["peers"][2] == {
            "name": "charlie",
            "outcome": "never_sent",
            "why": "connection refused",
        }
        assert list(sent.json["error"]) == ["code", "exit", "message", "hint"]
        assert sent.json["error"]["code"] == "no_quorum" and sent.json["error"]["exit"] == 4
        assert len(sent.err.splitlines()) == 1, sent

        human = mesh.zmqnet("send", "-n", "bravo", "hello")
        assert human.code == 4, human
        assert re.search(r"^bravo  " + ID + r"  quorum [12]/3 in ", human.out), human
        assert re.search(r"^  charlie +never sent +connection refused", human.out, re.M), human
        assert len(human.err.splitlines()) == 1, human

        sent = mesh.send("hello", "--quorum", "majority")
        assert sent.code == 0, sent
        assert sent.json["ok"] and sent.json["quorum"] == {"need": 2, "have": 2, "of": 3}
        assert outcomes(sent.json)["charlie"] == "never_sent"
        assert mesh.send("hello", "-q", "2").code == 0
        assert mesh.send("hello", "-q", "3").code == 4


def test_a_message_to_one_replica_reaches_no_other():
    """Each outcome of --to, with its exit code. The other replicas never get the message."""
    with Mesh(obedient=["charlie"]) as mesh:
        acked = mesh.send("only alpha", "--to", "alpha")
        assert acked.code == 0 and outcomes(acked.json) == {"alpha": "acked"}, acked
        self = mesh.send("only bravo", "--to", "bravo")
        assert self.code == 0 and outcomes(self.json) == {"bravo": "self"}, self
        refused = mesh.send("refuse 42 not today", "--to", "charlie")
        assert refused.code == 8 and outcomes(refused.json) == {"charlie": "refused"}, refused
        unknown = mesh.send("hold", "--to", "charlie", "-t", "1s", "-r", "1")
        assert unknown.code == 5 and outcomes(unknown.json) == {"charlie": "unknown"}, unknown
        mesh.lose("charlie")
        never = mesh.send("are you there", "--to", "charlie")
        assert never.code == 6 and outcomes(never.json) == {"charlie": "never_sent"}, never
        mesh.finish()
        assert [d.text for d in mesh.deliveries("alpha")] == ["only alpha"]
        assert [d.text for d in mesh.deliveries("bravo")] == ["only bravo"]


def test_a_refusal_ends_the_broadcast_only_at_the_coordinator():
    """If the coordinator refuses, no message is sent on. If another replica refuses, the quorum
    decides."""
    with Mesh(obedient=["charlie"]) as mesh:
        text = "refuse 42 not today"
        sent = mesh.send(text, via="charlie")
        assert sent.code == 8, sent
        assert outcomes(sent.json) == {
            "alpha": "never_sent",
            "bravo": "never_sent",
            "charlie": "refused",
        }
        assert sent.json["peers"][2]["code"] == 42
        assert "not today" in sent.err and sent.json["error"]["code"] == "refused"

        sent = mesh.send(text, via="alpha")
        assert sent.code == 4, sent
        last = outcomes(sent.json)
        assert last.pop("bravo") in ("acked", "unknown")  # the refusal may come first, and decides
        assert last == {"alpha": "self", "charlie": "refused"}
        sent = mesh.send(text, "-q", "majority", via="alpha")
        assert sent.code == 0, sent
        mesh.finish()
        assert [d.origin for d in mesh.deliveries("bravo")] == ["alpha", "alpha"]


def test_several_messages_exit_with_the_worst_code():
    """An object for each message, in order; the worst exit code wins."""
    with Mesh(obedient=["charlie"]) as mesh:
        sent = mesh.send("one", "refuse 1 no", "three", via="charlie")
        assert sent.code == 8, sent
        assert [receipt["ok"] for receipt in sent.jsons] == [True, False, True]
        assert len({receipt["id"] for receipt in sent.jsons}) == 3
        mesh.finish()
        assert [d.text for d in mesh.deliveries("charlie")] == ["one", "refuse 1 no", "three"]


def test_interrupted_send_prints_what_is_known():
    with Mesh(obedient=["charlie"]) as mesh:
        send = mesh.spawn_zmqnet("send", "-n", "alpha", "--json", "hold", "not any more")
        mesh.wait_delivered("charlie", "hold")
        send.signal(signal.SIGINT)
        assert send.wait(2) == 130
        receipt, unsent = [json.loads(line) for line in send.out.all()]
        assert receipt["ok"] is False and receipt["via"] == "alpha"
        assert "interrupted" in receipt["error"]["message"]
        assert (receipt["error"]["code"], receipt["error"]["exit"]) == ("unknown", 130)
        assert (unsent["error"]["code"], unsent["error"]["exit"]) == ("never_sent", 130)
        assert "not sent: interrupted" in unsent["error"]["message"]
        assert [row["outcome"] for row in receipt["peers"]] == ["unknown"] * 3
        mesh.finish()
        assert not mesh.deliveries("alpha", "not any more")


@pytest.mark.parametrize("args", [["-"], []], ids=["dash", "no argument"])
def test_a_message_is_read_from_standard_input(args):
    with Mesh(2) as mesh:
        assert mesh.send(*args, stdin=b"from a pipe").code == 0
        assert mesh.wait_delivered("alpha", "from a pipe")


def test_a_message_may_look_like_an_option():
    with Mesh(2) as mesh:
        assert mesh.send("--", "--json").code == 0
        assert mesh.wait_delivered("alpha", "--json")


# ---- missing parts of a message ----


@pytest.mark.parametrize("reader", ["| head -1", ">/dev/full"])
def test_every_message_is_sent_whoever_reads(reader):
    """The messages are sent even if nobody reads the receipts."""
    with Mesh() as mesh:
        done = run(
            "bash",
            "-c",
            f'"$0" -p "$1" send -n bravo $(seq 40) {reader}; ' 'echo "codes ${PIPESTATUS[0]}"',
            env.ZMQNET,
            mesh.path,
        )
        assert done.out.splitlines()[-1] == ("codes 0" if "head" in reader else "codes 1"), done
        mesh.finish()
        assert [d.text for d in mesh.deliveries("alpha")] == [str(i) for i in range(1, 41)]


def test_to_a_dead_replica_names_it():
    with Mesh() as mesh:
        mesh.lose("charlie")
        sent = mesh.send("hello", "--to", "charlie")
        assert sent.code == 6, sent
        for text in (sent.json["error"]["message"] + sent.json["error"]["hint"], sent.err):
            assert "charlie never sent (connection refused" in text, sent
            assert "Start charlie" in text and "Start bravo" not in text, sent


def test_the_hint_for_a_stopped_coordinator_is_to_continue_it():
    """ "Start the replica" would be a wrong hint: a process holds the port."""
    with Mesh() as mesh:
        mesh.pause("bravo")
        sent = mesh.send("hello", "-t", "200ms", "-r", "1")
        mesh.resume("bravo")
        assert sent.code == 6, sent
        assert "kill -CONT" in sent.json["error"]["hint"], sent
        assert f"127.0.0.1:{mesh.port['bravo']}" in sent.json["error"]["message"], sent
        assert "zmqnet serve" not in sent.err, sent


def test_hint_for_a_name_that_does_not_resolve():
    """No name server is asked for a name with an empty label."""
    with Mesh(run=0, host="nowhere..invalid") as mesh:
        sent = mesh.send("hello", "-t", "300ms", "-r", "1")
        assert sent.code == 6, sent
        assert re.search(r"Check the address of \w+ in the peers file", sent.err), sent


@pytest.mark.parametrize("number, code", [(signal.SIGINT, 130), (signal.SIGTERM, 143)])
def test_an_early_interrupt_reports_each_message_as_never_sent(number, code):
    with Mesh(run=0) as mesh:
        send = mesh.spawn_zmqnet(
            "send", "-n", "alpha", "--json", "-t", "20s", "one", "two", "three"
        )
        holds_for(lambda: send.code is None, 0.3, "send tries")
        send.signal(number)
        assert send.wait(2) == code
        objects = [json.loads(line) for line in send.out.all()]
        assert [o["ok"] for o in objects] == [False] * 3
        assert [o["error"]["code"] for o in objects] == ["never_sent"] * 3
        assert [o["error"]["exit"] for o in objects] == [code] * 3
        assert "interrupted" in objects[0]["error"]["message"]
        assert all("not sent: interrupted" in o["error"]["message"] for o in objects[1:])


def test_quorum_does_not_go_with_to():
    with Mesh(run=0) as mesh:
        sent = mesh.send("hello", "--to", "alpha", "--quorum", "2")
        assert sent.code == 2, sent
        assert "--quorum" in sent.err and "--to" in sent.err, sent


# ---- without -n, and before a replica is reached ----


def test_any_replica_takes_the_message():
    with Mesh(run=0) as mesh:
        mesh.start("bravo", "charlie")
        mesh.linked()
        for args in (["-q", "majority", "to all"], ["--to", "charlie", "to charlie"]):
            sent = mesh.zmqnet("send", "--json", *args)
            assert sent.code == 0 and sent.err == "", sent
            assert sent.json["via"] in ("bravo", "charlie"), sent
        human = mesh.zmqnet("send", "-q", "majority", "hello")
        assert re.search(r"^(bravo|charlie)  " + ID + "  quorum 2/3 in ", human.out), human


def test_a_send_that_reaches_no_replica_exits_with_6():
    with Mesh(run=0) as mesh:
        sent = mesh.zmqnet("send", "--json", "-t", "500ms", "-r", "1", "hello")
        assert sent.code == 6 and sent.json["via"] == "", sent
        trying, failed = sent.err.splitlines()
        assert re.fullmatch(
            r"zmqnet: no replica can be reached \((alpha|bravo|charlie): connection refused, "
            r"127.0.0.1:\d+\)\. Trying for another \d+\.\d ms",
            trying,
        ), sent
        assert failed == (
            "zmqnet: never sent: no replica was reached. Nothing was delivered. "
            "To find the cause, run: zmqnet status"
        ), sent
        human = mesh.zmqnet("send", "-t", "500ms", "-r", "1", "hello")
        assert re.search("^no replica  " + ID + "  quorum 0/3 in ", human.out), human


@pytest.mark.parametrize("args", [[], ["--json"]], ids=["text", "json"])
def test_failure_of_the_first_attempt_is_reported_at_once(args):
    """Once for each message; the message still arrives when the replica is there in time."""
    with Mesh(1, run=0) as mesh:
        send = mesh.spawn_zmqnet("send", "-n", "alpha", "-t", "20s", *args, "one")
        said = r"^zmqnet: alpha: connection refused, 127.0.0.1:\d+\. Trying for another \d+\.\d s$"
        wait_until(lambda: send.err.matching(said), 5, "the cause is said while send tries")
        assert send.code is None and not send.out.all()
        mesh.start("alpha")
        assert send.wait() == 0
        assert len(send.err.all()) == 1


def test_each_message_says_that_it_is_tried():
    with Mesh(1, run=0) as mesh:
        sent = mesh.send("one", "two", "-t", "300ms", "-r", "1", via="alpha")
        assert sent.code == 6 and sent.err.count(". Trying for another ") == 2, sent
        quiet = mesh.send("one", "--quiet", "-t", "300ms", "-r", "1", via="alpha")
        assert quiet.code == 6 and len(quiet.err.splitlines()) == 1, quiet


@pytest.mark.parametrize("args", [["-"], [], ["one", "-", "two"]], ids=" ".join)
def test_empty_standard_input_sends_nothing(args):
    with Mesh(1) as mesh:
        sent = mesh.send(*args, via="alpha", stdin=b"")
        assert sent.code == 2 and sent.json["error"]["code"] == "usage", sent
        assert "standard input is empty" in sent.err, sent
        assert mesh.send("", via="alpha").code == 0
        mesh.finish()
        assert [d.text for d in mesh.deliveries("alpha")] == [""]


def test_sixteen_mebibytes_travel():
    """The largest message by default, to all. Its line is not cut."""
    with Mesh() as mesh:
        sent = mesh.send("-", "-t", "20s", stdin=b"x" * (16 << 20), seconds=25)
        assert sent.code == 0, sent.err
        for name in mesh.names:
            mesh.wait_delivered(name, "x" * (16 << 20), 20)
