# SPDX-License-Identifier: MIT
"""`serve --data` and `send --ordered`: the same lines in the same order at every replica."""

import json
import os
import re
import shutil
import signal
import threading

import pytest
from support import attackers, env, ports
from support import public
from support.browser import Browser
from support.disks import copy_data
from support.mesh import Mesh, peers_text
from support.log import Log, log_with, texts
from support.proc import children
from support.wait import wait_until
from support.web import Web

ID = r"[0-9a-f]{16}-[1-9][0-9]*"


@pytest.mark.parametrize("command", [("send", "--ordered"), ("query",)], ids=" ".join)
@pytest.mark.parametrize(
    "size, said", [(1500000, "1500000"), ((16 << 20) + 1, "at least 16777217")]
)
def test_a_message_that_is_too_large_is_reported_with_its_size(command, size, said):
    with Log() as log:
        done = log.zmqnet(*command, "-", stdin=b"x" * size)
        assert (
            done.code == 2
            and f"is {said} bytes, but the limit is 1048576 bytes (1 MiB). Split" in done.err
        ), done


@pytest.mark.quick
def test_an_append_prints_its_receipt_and_is_applied():
    with Log() as log:
        log.begin(*log.names)
        sent = log.append("one", via="bravo")
        assert sent.code == 0 and sent.err == "", sent
        assert re.fullmatch(
            r'\{"v":1,"ok":true,"id":"' + ID + r'","via":"bravo","leader":"(alpha|bravo|charlie)",'
            r'"index":\d+,"elapsed_us":\d+\}\n',
            sent.out,
        ), sent
        human = log.zmqnet("send", "--ordered", "-n", "alpha", "two", "three")
        assert human.code == 0, human
        assert re.fullmatch(r"(alpha  " + ID + r"  entry \d+ in [\d.]+ \w+\n){2}", human.out), human
        lines = log.wait_equal(3)
        assert texts(lines) == ["one", "two", "three"]
        assert re.fullmatch(f"apply {sent.json['index']} {sent.json['id']} one", lines[0])


def views_at_rest(log, web):
    """(every replica's status, and the texts of `status` and /metrics) while all replicas have applied the same
    last entry, else none. On a busy machine an election may come at any time, and adds an entry."""

    def at_rest():
        replicas = log.zmqnet("status", "--json").json["replicas"]
        logs = [seen for replica in replicas for seen in replica.get("logs", [])]
        if len(logs) < len(replicas):  # on a busy machine an answer may be late
            return None
        entries = {
            seen[entry]
            for seen in logs
            for entry in ("last_index", "commit_index", "applied_index")
        }
        entries |= {member["match_index"] for seen in logs for member in seen["members"]}
        state = {(seen["leader"], seen["term"], seen["last_index"]) for seen in logs}
        return (state, replicas) if len(entries) == len(state) == 1 else None

    before, human, metrics = at_rest(), log.zmqnet("status"), web.get("alpha", "/metrics").text
    after = before and human.code == 0 and at_rest()
    return (after[1], human.out, metrics) if after and before[0] == after[0] else None


def test_status_shows_the_leader_and_the_progress_of_each_replica():
    """Every view has the leader and how far each replica is; a mesh without a log has none of it."""
    with Log() as log:
        web = Web(log)
        log.begin("alpha", args=("--http", f"localhost:{web.port['alpha']}"))
        log.begin("bravo", "charlie")
        appended = log.append("one").json["index"]
        log.wait_equal(1)
        replicas, human, metrics = wait_until(
            lambda: views_at_rest(log, web), 20, "all have applied the last entry"
        )
        seen = replicas[0]["logs"][0]
        index = seen["last_index"]
        assert seen["leader"] in log.names and seen["term"] > 0 and index >= appended
        assert all(
            replica["logs"][0]["disk_bytes"] > 0 and replica["logs"][0]["sync_p99_us"] > 0
            for replica in replicas
        )
        assert (
            f"replicated log: {seen['leader']} leads in term {seen['term']}, entry {index}\n"
            in human
        )
        assert (
            len(
                re.findall(
                    rf"^  (alpha|bravo|charlie) +{index} +{index} +[\d.]+ \w+ +[\d.]+ \w+ +ready$",
                    human,
                    re.M,
                )
            )
            == 3
        )
        assert f"\nzmqnet_log_applied_index {index}\n" in metrics
        assert list(seen) == [*public.status_fields()["zmqnet_raft_status"], "members_complete"]
        assert float(re.search(r"^zmqnet_log_sync_p99_seconds (.*)", metrics, re.M)[1]) > 0
        assert f'\nzmqnet_log_member_match_index{{member="charlie"}} {index}\n' in metrics
        with Browser(f"http://localhost:{web.port['alpha']}/") as page:

            def shows_all():
                last = web.get("alpha", "/status").json["logs"][0]["last_index"]
                rows = page.run("return document.querySelector('#log-members-0')?.innerText")
                # The table does not exist until the page has received its first status.
                return rows is not None and rows.count(f"\t{last}\t0") == 3

            wait_until(shows_all, 20, "the page shows all three")
            assert page.complaints() == []
        top = log.spawn_zmqnet("top")
        wait_until(
            lambda: any(
                sum(replica.get("leads", False) for replica in json.loads(look)["replicas"]) == 1
                for look in top.out.all()
            ),
            10,
            "top shows one leader",
        )
    with Mesh() as mesh:
        assert mesh.view("alpha")["logs"] == [] and "log" not in mesh.zmqnet("status").out


def test_raft_messages_do_not_count_as_delivered():
    """The status page and `top` showed an idle log as handling messages."""
    with Log() as log:
        log.begin(*log.names)
        wait_until(lambda: log.view("alpha")["logs"][0]["ready"], 20, "alpha is ready")
        assert log.counters("alpha")["delivered"] == 0


def applied_under(up, names):
    """The apply lines of each replica under `up`, if all have printed the same, else none."""
    lines = [
        [line.partition("| ")[2] for line in up.out.matching(rf"^{name} *\| apply ")]
        for name in names
    ]
    return lines[0] if lines.count(lines[0]) == len(lines) else []


def test_acknowledged_entries_survive_a_kill_of_all_replicas():
    """What was acknowledged is there after a new start, in the same order everywhere."""
    with Log() as log:
        up = log.spawn_zmqnet("up", "--data", log.dir / "data")
        assert log.append("first").code == 0
        acknowledged = ["first"]

        def append_some(client):
            for i in range(10):
                if log.append(f"{client}-{i}").code == 0:
                    acknowledged.append(f"{client}-{i}")

        clients = [threading.Thread(target=append_some, args=(name,)) for name in "xyz"]
        for client in clients:
            client.start()
        wait_until(lambda: len(acknowledged) > 5, 20, "some are acknowledged")
        for pid in children(up.pid):
            os.kill(pid, signal.SIGKILL)
        assert up.wait() == 1
        up = log.spawn_zmqnet("up", "--data", log.dir / "data")
        for client in clients:
            client.join()
        assert log.append("last").code == 0
        applied = wait_until(
            lambda: "last" in (seen := texts(applied_under(up, log.names))) and seen,
            20,
            "all replicas apply the last entry",
        )
        assert sorted(set(applied)) == sorted(applied), "an entry was applied twice"
        assert set(acknowledged) <= set(applied)
        up.signal(signal.SIGTERM)
        assert up.wait() == 0


@pytest.mark.quick
def test_an_append_fails_without_a_majority():
    with log_with("one") as log:
        log.lose("bravo")
        log.lose("charlie")
        assert (
            "fix first: bravo: start it with its program and data directory."
            in log.zmqnet("status").out
        )
        sent = log.zmqnet(
            "send", "--ordered", "--json", "-n", "alpha", "-t", "500ms", "-r", "2", "two"
        )
        assert sent.code in (4, 5), sent  # 5: alpha was the leader, and has the entry
        assert sent.json["ok"] is False and len(sent.err.splitlines()) == 1, sent


def test_flood_of_appends_starves_nobody():
    """While there is no majority, one client has thousands of appends wait whose answers it does not want. The append of
    another one waits too, and is applied when there is a majority."""
    with log_with("first") as log:
        log.lose("bravo")
        log.lose("charlie")
        with (
            attackers.connect(log.port["alpha"], "127.0.0.5") as crowd,
            log.client("alpha") as client,
        ):
            attackers.shake_hands(crowd)
            for seq in range(1, 20000):
                crowd.sendall(
                    attackers.frame(
                        0,
                        client.append_body(
                            "x", 100_000, target="alpha", origin=5, seq=seq, budget_ms=1
                        ).SerializeToString(),
                    )
                )
            client.send(client.append_body("mine", 100_000, target="alpha", budget_ms=100_000))
            log.begin("bravo")
            answer = client.recv(20)
        assert answer.code == 0, answer


def test_appends_avoid_a_partitioned_replica():
    """bravo has other ports for the others, and they have another one for bravo. Clients reach all three."""
    with log_with("first") as log:
        log.end("bravo")
        cut = log.dir / "cut.json"
        log.port["bravo"], *elsewhere = ports.take(3)
        cut.write_text(
            peers_text(dict(zip(("bravo", "alpha", "charlie"), (log.port["bravo"], *elsewhere))))
        )
        log.adopt(
            "bravo",
            log.spawn_zmqnet("-p", cut, "serve", "-n", "bravo", "--data", log.dir / "bravo"),
        )
        log.wait_ready("bravo")
        log.path.write_text(peers_text(log.port))
        alone = log.append("alone", "-t", "200ms", "-r", "1", via="bravo")
        assert alone.code == 4, alone
        sent = log.zmqnet("send", "--ordered", "-t", "20s", "-r", "1", *"1234")
        assert sent.code == 0 and len(sent.out.splitlines()) == 4, sent
        assert "bravo" not in sent.out
        wait_until(
            lambda: texts(log.applied("alpha")) == ["first", *"1234"], 20, "alpha has applied all"
        )


def test_a_replica_is_ready_only_while_the_log_has_a_leader():
    """`wait` returns when any one replica may fail. A replica that has caught up stays ready while the log
    has a leader: alone it can serve nobody."""

    def waits(seconds):
        return log.zmqnet("wait", "-q", "majority", "-t", seconds)

    with Log() as log:
        web = Web(log)
        for name in log.names[:2]:
            log.begin(name, args=("--http", f"localhost:{web.port[name]}"))
        assert web.get("alpha", "/readyz").code == 503  # there is no log yet
        assert "cannot yet tolerate the loss of a member: 0 of 3 replicas are ready" in wait_until(
            lambda: (done := waits("500ms")).code == 3 and done.err, 20, "both answer"
        )
        advice = log.reports("not_set_up", remedy="Start every member with a data directory")
        assert "--data" not in advice["remedy"]  # only `serve` has it
        log.begin("charlie")
        assert waits("20s").code == 0
        log.lose("charlie")
        assert log.append("one").code == 0
        assert waits("500ms").code != 0
        assert web.get("alpha", "/readyz").code == 200
        log.lose("bravo")
        wait_until(
            lambda: "no contact with the leading machine" in web.get("alpha", "/readyz").text,
            20,
            "alpha is not ready alone",
        )
        log.reports("machine_down", "charlie", "start charlie", needs_person=True)


@pytest.mark.parametrize("old_copy", [False, True])
def test_a_replica_that_lost_its_data_dir_catches_up(old_copy):
    """With a stale data directory from before the log began, a user would have seen: bravo votes without its entries, and never gets them."""
    with Log() as log:
        log.begin("bravo")
        copy_data(log.dir / "bravo", log.dir / "copy")
        log.begin("alpha", "charlie")
        assert log.append("one").code == log.zmqnet("wait", "-t", "20s").code == 0
        log.end("bravo")
        shutil.rmtree(log.dir / "bravo")
        if old_copy:
            (log.dir / "copy").rename(log.dir / "bravo")
        log.begin("bravo")
        assert log.append("two", via="bravo").code == 0
        assert texts(log.wait_equal(2)) == ["one", "two"]
        assert old_copy or log.procs["bravo"].err.matching(
            "log.joining .*the data directory is new, and the other replicas already have a log"
        )
        assert log.zmqnet("wait", "-t", "20s").code == 0
        log.end("charlie")  # the new data directory counts like the others
        assert log.append("three", "-t", "20s").code == 0


def test_status_explains_two_lost_data_dirs():
    """Regression: no leader for ever, and no reason."""
    with log_with("one") as log:
        for name in log.names[1:]:
            log.end(name)
            (log.dir / name).rename(log.dir / f"{name}.volume")
        log.begin(*log.names[1:])
        problem = log.reports("majority_lost", remedy="bravo,charlie", needs_person=True)
        assert "2 of 3 machines have lost data" in problem["text"]
        assert "zmqnet backup --survivors" in problem["remedy"], "how to get the newest state"
        log.end("bravo")
        shutil.rmtree(log.dir / "bravo")
        (log.dir / "bravo.volume").rename(log.dir / "bravo")
        log.begin("bravo")
        assert log.append("two", "-t", "20s").code == 0


def test_a_corrupt_file_is_quarantined_and_the_data_is_sent_again():
    """Regression: the replica does not start, and asks for a new data directory. Nobody takes an emptied log for the
    work of a crash, since acknowledged entries would be missing."""
    with log_with("one") as log:
        log.lose("bravo")
        (log.dir / "bravo" / "wal-1").write_bytes(b"")
        log.begin("bravo")
        assert log.append("two", via="bravo").code == 0
        assert texts(log.wait_equal(2)) == ["one", "two"]
        assert log.procs["bravo"].err.matching(
            "wal-1 is corrupt: .* quarantined. .* will send the missing data"
        )


def wait_for_conflict(log, name):
    wait_until(
        lambda: log.procs[name].err.matching("refuses all calls, because .* unrelated log"),
        30,
        "a conflict",
    )


def test_a_log_returns_with_its_missing_volumes():
    """Regression: an empty log after a power cut, without a word, and then the advice to remove the volumes."""
    with log_with("one") as log:
        for name in log.names:
            log.end(name)
            (log.dir / name).rename(log.dir / f"{name}.volume")
        log.begin(*log.names)
        assert log.append("two").code == 0
        assert log.procs["alpha"].err.matching("log.bootstrapped .*a new log begins")
        log.end("alpha")
        (log.dir / "alpha").rename(log.dir / "empty")
        (log.dir / "alpha.volume").rename(log.dir / "alpha")
        log.adopt("alpha", log.spawn_zmqnet("serve", "-n", "alpha", "--data", log.dir / "alpha"))
        wait_for_conflict(log, "alpha")
        for name in "bravo", "charlie":
            log.end(name)
            shutil.rmtree(log.dir / name)
            (log.dir / f"{name}.volume").rename(log.dir / name)
        log.begin("bravo", "charlie")
        log.wait_ready("alpha")
        log.wait_complete()


def test_a_copy_for_staging_never_supersedes_its_original():
    with log_with("one") as log:

        def serve(name, *options):
            log.adopt(
                name,
                log.spawn_zmqnet(
                    "serve", "-n", name, "--data", f"{name}.copy", "--restore", "backup", *options
                ),
            )

        assert log.zmqnet("backup", "backup").code == 0
        for name in log.names:
            log.end(name)
        serve("alpha")
        serve("bravo", "--restore-as-copy")
        serve("charlie", "--restore-as-copy")
        wait_until(
            lambda: log.procs["alpha"].err.matching("`restore_as_copy` differs"),
            30,
            "the restore waits",
        )
        log.end("alpha")
        serve("alpha", "--restore-as-copy")
        log.wait_complete()
        assert "unrelated log" in log.zmqnet("backup", "backup").err
        log.end("bravo")
        log.end("charlie")
        for name in "bravo", "charlie":
            log.adopt(name, log.spawn_zmqnet("serve", "-n", name, "--data", log.dir / name))
        wait_for_conflict(log, "alpha")
        wait_until(lambda: log.append("two", via="bravo").code == 0, 30, "the original serves")
        log.reports("unrelated_data", needs_person=True)


def test_the_entries_of_another_log_never_mix_in(tmp_path):
    """Two meshes may have the same names. Their entries never mix."""
    with log_with("other") as other:
        other.end("alpha")
        shutil.copytree(other.dir / "alpha", tmp_path / "alpha")
    with log_with("one") as log:
        log.kill("alpha")
        (log.dir / "alpha").rename(log.dir / "own")
        shutil.copytree(tmp_path / "alpha", log.dir / "alpha")
        log.adopt("alpha", log.spawn_zmqnet("serve", "-n", "alpha", "--data", log.dir / "alpha"))
        wait_for_conflict(log, "alpha")
        assert log.append("two", via="bravo").code == 0
        log.end("alpha")
        assert log.procs["alpha"].out.all() == []
        shutil.rmtree(log.dir / "alpha")
        (log.dir / "own").rename(log.dir / "alpha")
        log.begin("alpha")
        assert texts(log.wait_equal(2)) == ["one", "two"]


def test_appends_avoid_a_replica_started_without_its_log():
    """Regression: most messages fail, though a majority keeps the log."""
    with log_with("one") as log:
        log.end("alpha")
        log.start("alpha")
        for _ in range(6):
            assert log.append("two").code == 0


def test_an_append_to_a_replica_without_a_log_is_refused():
    with Mesh() as mesh:
        sent = mesh.zmqnet("send", "--ordered", "-n", "bravo", "one")
        assert sent.code == 2 and sent.out == "", sent
        assert sent.err == (
            "zmqnet: bravo keeps no replicated log. Check that the replica's program opens a log that "
            "accepts clients. If that program is `zmqnet serve`, it needs --data\n"
        ), sent
