# SPDX-License-Identifier: MIT
"""What an operator sees of a stuck callback, and of entries on one disk. The simulator has the timing of overload."""

import concurrent.futures
import re

import pytest

from support import env, wire
from support.fake import FakeReplica
from support.log import Log, Tally
from support.mesh import Mesh
from support.wait import wait_until
from support.web import Web


def leader_of(log):
    return wait_until(
        lambda: re.search(r"(\w+) leads in term", log.zmqnet("status").out), 20, "a leader"
    )[1]


@pytest.mark.limit(60)
def test_a_leader_whose_apply_hangs_is_impaired():
    """Regression: the whole log stopped, and nothing said why."""
    with Tally() as log:
        log.run(*log.names)
        log.wait_complete()
        stuck = leader_of(log)
        hold = log.dir / f"{stuck}.apply"
        hold.touch()
        assert log.append("one", via=next(name for name in log.names if name != stuck)).code == 0
        done = log.status_says("stuck in `apply` for")
        assert done.code == 3 and re.search(f"{stuck} .*stuck in", done.out), done
        log.reports("stuck", stuck, "`apply`")
        wait_until(lambda: leader_of(log) != stuck, 20, "another leader")
        for _ in range(6):
            done = log.append("more")
            assert done.code == 0 and done.json["via"] != stuck, done
        hold.unlink()
        log.prints(stuck, "^apply 7 ")
        log.wait_complete()


@pytest.mark.quick
def test_diff_has_a_quota():
    """Regression: one owner's lookups could take all open calls of the log."""
    with Tally(1) as log:
        log.run("alpha")
        log.wait_complete()
        index = log.append("x" * 100_000).json["index"]
        (log.dir / "alpha.apply").touch()
        protocol = wire.proto("zmqnet_log")
        request = protocol.Request(operation=protocol.ENTRY, index=index).SerializeToString()
        with log.client("alpha", sort="dealer") as client:
            client.send(client.append_body("hangs", 60000, target="alpha"))
            wait_until(
                lambda: log.zmqnet("status", "-n", "alpha", "--json").json["logs"][0][
                    "commit_index"
                ]
                > index,
                20,
                "`apply`",
            )
            for _ in range(400):
                client.send(
                    client.submit_body(
                        "",
                        message=request,
                        channel=wire.LOG_CHANNEL,
                        target="alpha",
                        budget_ms=60000,
                    )
                )
            wait_until(
                lambda: (answer := client.recv(1))
                and (response := wire.log_response(answer)).status != 0
                and response.operation == protocol.ENTRY,
                10,
                "a refusal",
            )
        (log.dir / "alpha.apply").unlink()


def test_backup_gives_up_in_time_and_leaves_nothing():
    with Tally(1) as log:
        log.run("alpha")
        log.wait_complete()
        assert log.append("one").code == 0
        (log.dir / "alpha.save").touch()
        done = log.zmqnet("backup", "--json", "-t", "500ms", "copy")
        assert (
            done.code == 5 and "no backup was made within" in done.err and not done.json["ok"]
        ), done
        assert not [*log.dir.glob("copy"), *log.dir.glob(".zmqnet-backup-*")]
        (log.dir / "alpha.save").unlink()
        assert log.zmqnet("backup", "-t", "60s", "copy").code == 0


@pytest.mark.limit(90)
def test_a_save_that_hangs_is_reported():
    with Tally(1) as log:
        log.run("alpha")
        log.wait_complete()
        assert log.append("one").code == 0
        (log.dir / "alpha.save").touch()
        backup = log.spawn_zmqnet("backup", "copy")
        wait_until(
            lambda: "alpha has been taking a snapshot" in backup.err.text(),
            30,
            "backup shows its progress",
        )
        wait_until(lambda: "slow_callback" in log.procs["alpha"].err.text(), 60, "the event")
        assert log.status_says("stuck in `save` for").code == 3
        assert log.append("two").code == 0
        (log.dir / "alpha.save").unlink()
        assert backup.wait(30) == 0


@pytest.mark.limit(60)
def test_entries_on_one_disk_are_reported():
    with Log() as log:
        log.edit_peers(lambda file: file["replicas"][2].update(log="witness"))
        log.begin(*log.names)
        log.wait_complete()
        log.end("bravo")
        wait_until(lambda: log.append("one").code == 0, 30, "the witness stands in")
        log.reports("one_copy", "alpha")
        wait_until(lambda: " log.one_disk " in log.procs["alpha"].err.text(), 20, "the record")
        log.begin("bravo")
        wait_until(lambda: log.zmqnet("status").code == 0, 30, "two disks")
        assert "one_copy" not in log.zmqnet("status").out


def test_one_client_opens_thousands_of_appends():
    """Regression: beyond the queue of one peer, they ended as "never sent"."""
    with Log() as log:
        log.begin(*log.names, args=["--quiet"])
        log.wait_complete()
        clients = log.spawn(env.BUILD / "bench" / "log_several", log.path, 4000, 0, 1)
        wait_until(
            lambda: len(clients.out.all()) >= 2 or clients.code is not None,
            30,
            "two seconds of appends",
        )
        assert clients.code is None, clients.err.text()
        for name in log.running():
            log.kill(name)


@pytest.mark.limit(60)
def test_an_answer_that_trickles_moves_no_deadline():
    """Regression: each byte began the timeout anew, for a minute."""
    with (
        Mesh(2, run=0) as mesh,
        FakeReplica(mesh, "bravo") as fake,
        concurrent.futures.ThreadPoolExecutor() as pool,
    ):
        fake.on_request = lambda message: [fake.reply(message, body_bytes=10 << 20)]
        web = Web(mesh)
        web.start("alpha")
        wait_until(lambda: "peer.up" in mesh.procs["alpha"].err.text(), 20, "alpha sees the fake")
        posted = pool.submit(web.post, "alpha", "/send", "hello")
        wait_until(lambda: fake.requests, 20, "the request")

        def trickle():
            fake.say(
                "alpha", wire.body(type=wire.proto().BOUNCE, kind=wire.proto().PART, message=b"x")
            )
            return posted.done()

        wait_until(trickle, 40, "the response")
        assert posted.result().code != 200
