# SPDX-License-Identifier: MIT
"""What an operator sees of a program on the log: the names of its logs, its version, an entry that it cannot apply."""

import re
import shutil
import time

import pytest

from support import env, python
from support.log import Log, Tally
from support.wait import wait_until


@pytest.mark.quick
def test_several_logs_need_a_name():
    with Tally(1) as log:
        log.run("alpha", log="users", second_log="paris")
        log.wait_complete()
        for command in ("send", "--ordered", "one"), ("backup", "copy"), ("diff", "1..9"):
            done = log.zmqnet(*command)
            assert done.code == 2 and re.search("users.*paris.*--log-name", done.err), done
            done = log.zmqnet(*command, "--log-name", "rome")
            assert done.code == 2 and re.search("rome.*users.*paris", done.err), done
        assert not (log.dir / "copy").exists() and not log.applied("alpha")

        assert log.append("bonjour", "--log-name", "paris").code == 0
        for name, count in ("users", 0), ("paris", 1):
            assert log.zmqnet("backup", "--log-name", name, f"{name}.backup").code == 0
            assert (
                f"{count} entries of <{name}>".encode() in (log.dir / f"{name}.backup").read_bytes()
            )
            done = log.zmqnet("diff", "--log-name", name, "1..9")
            assert ("bonjour" in done.out) == (name == "paris"), done
        mistaken = log.zmqnet("backup", "--log-name", "paris", "users.backup")
        assert mistaken.code == 1 and "an unrelated log" in mistaken.err, mistaken


def test_a_log_without_clients_serves_its_operator():
    with Tally(1, keyed=True) as log:
        key = log.zmqnet("keys", "new", "web", "--json").json["key"]
        log.edit_peers(
            lambda file: file["clients"].append({"name": "web", "key": key, "may": "send"})
        )
        log.run("alpha", no_clients=1)
        log.wait_complete()
        done = log.zmqnet("send", "--ordered", "one")
        assert done.code == 2 and "does not accept clients" in done.err, done
        for command in ("backup", "copy"), ("diff", "1..9"):
            done = log.zmqnet(*command, "--key", log.key_of("web"))
            assert done.code != 0 and "right" in done.err, done
        assert log.zmqnet("backup", "copy").code == 0
        assert "no replica remembers the entries" in log.zmqnet("diff", "1..9").err
        assert not log.applied("alpha")


def test_status_names_who_cannot_apply():
    with Tally() as log:
        log.run("alpha", "bravo")
        log.run("charlie", full=1)
        log.wait_complete()
        index = log.append("grow", via="alpha").json["index"]
        assert log.status_says(f"cannot apply entry {index}").code == 3
        log.reports("cannot_apply", "charlie", f"entry {index}", needs_person=True)
        done = log.zmqnet("send", "--ordered", "-n", "charlie", "-t", "1s", "two")
        assert done.code != 0 and "cannot apply" in done.err, done
        log.run("charlie")
        log.prints("charlie", "^apply 1 ")
        log.wait_complete()


@pytest.mark.limit(60)
def test_an_upgrade_takes_effect_and_its_backup_restores():
    with Tally() as log:
        log.run(*log.names)
        log.wait_complete()
        assert log.append("one").code == 0
        log.run("alpha", "bravo", version=2)
        log.reports("upgrade_pending", "charlie", "Version 1 of tally is in effect")
        log.run("charlie", version=2)
        wait_until(
            lambda: "tally, version 2" in log.zmqnet("inspect", "charlie").out,
            20,
            "the new version",
        )
        log.wait_complete()
        assert log.zmqnet("backup", "copy").code == 0
        assert "tally, version 2" in log.zmqnet("inspect", "copy").out

        log.wipe(*log.names)
        assert "written by version 2 of your program" in log.refusal("alpha", restore="copy")
        assert 'a backup of the program "tally"' in log.refusal(
            "alpha", restore="copy", program="other", version=2
        )
        begun = int(time.time())
        log.run(*log.names, restore="copy", version=2)
        log.wait_complete()
        assert log.append("two").code == 0
        log.prints("alpha", "^load 1 version=2")
        assert int(log.prints("alpha", "^apply 2 version=2")[0].split("term=")[1]) >= begun


def test_backup_without_a_leader_keeps_the_version_of_each_entry():
    """After its restart alpha has applied nothing, so the backup has all entries in its tail."""
    with Tally(2) as log:
        log.run(*log.names)
        log.wait_complete()
        assert log.append("one").code == 0
        log.kill("alpha")
        log.run(*log.names, version=2)
        wait_until(
            lambda: "tally, version 2" in log.zmqnet("inspect", "alpha").out, 20, "the new version"
        )
        log.wait_complete()
        assert log.append("two").code == 0
        log.kill("bravo")
        log.kill("alpha")
        log.run("alpha", version=2)
        wait_until(lambda: log.zmqnet("backup", "-n", "alpha", "copy").code == 0, 20, "a backup")
        log.wipe(*log.names)
        assert "written by version 2 of your program" in log.refusal("alpha", restore="copy")
        log.run(*log.names, restore="copy", version=2)
        log.prints("bravo", "^apply 2 ")
        assert [
            line.split(" term")[0] for line in log.procs["bravo"].out.matching("^(load|apply) ")
        ] == ["load 0 version=1", "apply 1 version=1", "apply 2 version=2"]


def test_serve_cannot_join_the_log_of_a_program():
    with Tally() as log:
        log.run(*log.names)
        log.wait_complete()
        log.wipe("charlie")
        serve = log.spawn_zmqnet("serve", "-n", "charlie", "--data", log.dir / "charlie")
        assert serve.wait(20) == 2 and "the log belongs to the program tally" in serve.err.text()


@pytest.mark.limit(60)
def test_a_leader_that_misses_its_removal_is_deposed():
    """Regression: it led for ever, and took the appends of clients whose keys were revoked."""
    with Log() as log:
        log.edit_peers(lambda file: file["replicas"][2].update(lead="first"))
        old = shutil.copy(log.path, log.dir / "old.json")
        log.begin("alpha", "bravo")
        log.adopt(
            "charlie",
            log.spawn(
                env.ZMQNET, "-p", old, "serve", "-n", "charlie", "--data", log.dir / "charlie"
            ),
        )
        wait_until(lambda: "charlie leads" in log.zmqnet("status").out, 30, "charlie leads")
        log.wait_complete()
        log.keep("alpha", "bravo")
        log.zmqnet("reload")
        log.wait_complete()
        assert re.search("(alpha|bravo) leads", log.zmqnet("status").out)


def test_a_witness_that_runs_serve_takes_part_in_a_restore():
    with Tally() as log:
        log.edit_peers(lambda file: file["replicas"][2].update(log="witness"))
        log.run("alpha", "bravo")
        log.begin("charlie")
        log.wait_complete()
        assert log.zmqnet("backup", "copy").code == 0
        log.wipe(*log.names)
        log.run("alpha", "bravo", restore="copy")
        log.begin("charlie", args=("--restore", "copy"))
        log.wait_complete()
        assert log.end("charlie") == 0
        log.begin("charlie")
        log.wait_complete()


def test_no_log_is_bootstrapped_while_peers_files_differ():
    with Log() as log:
        log.begin("alpha")
        log.edit_peers(lambda file: file["replicas"][0].update(log="none"))
        log.begin("bravo")
        wait_until(
            lambda: "bravo has a different peers file" in log.procs["alpha"].err.text(),
            20,
            "alpha says what it waits for",
        )
        log.begin("charlie")
        log.reload()
        assert not any("different log" in log.procs[name].err.text() for name in log.names)


def test_a_subdirectory_names_its_log():
    with Tally(1) as log:
        log.run("alpha", log="users")
        log.wait_complete()
        assert log.end("alpha") == 0
        assert log.zmqnet("inspect", "--json", "alphausers").json["logs"][0]["name"] == "users"
        (log.dir / "alphausers").rename(log.dir / "alphajobs")
        (log.dir / "alphajobs/raft-users").rename(log.dir / "alphajobs/raft-jobs")
        assert 'belongs to the log "users"' in log.refusal("alpha", log="jobs")


LONG_REPLIES = """
import signal, zmqnet

class Echo:
    def apply(self, entry): return 5 * entry.body
    def save(self): return b""
    def load(self, file): pass

with zmqnet.Replica("peers.json", "alpha", state=Echo(), data_dir="alpha"), zmqnet.Client("peers.json", timeout=60) as client:
    client.append("first")
    client.append("second")
    print("appended")
    signal.pause()
"""


@python.unsanitized
def test_diff_says_that_a_confirmed_reply_is_gone():
    with Log(1) as log:
        program = python.start(log, LONG_REPLIES)
        wait_until(program.out.all, 30, "both appends")
        done = log.zmqnet("diff", "1..99")
        assert (
            "first\n  alpha  (the reply is no longer stored)\n" in done.out
            and 5 * "second" in done.out
        ), done
