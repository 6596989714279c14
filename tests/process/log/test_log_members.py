# SPDX-License-Identifier: MIT
"""The members of a replicated log follow the peers file, and no append fails meanwhile."""

import concurrent.futures
import re
import threading

import pytest

from support import env, wire
from support.fake import FakeReplica
from support.mesh import Mesh
from support.log import BusyLog, Log, Tally, grow_and_shrink, replace_each_machine
from support.survive import FULL
from support.wait import wait_until


def append_until(ends, log, number):
    """One entry after the other, through any replica. Returns their ids."""
    ids = []
    while not ends.is_set():
        done = log.zmqnet("send", "--ordered", "--json", "-t", "20s", f"{number}-{len(ids)}")
        assert done.code == 0, done
        ids.append(done.json["id"])
    return ids


def members(log):
    """As the leader says."""
    views = log.zmqnet("status", "--json").json["replicas"]
    leader = next(view["logs"][0]["leader"] for view in views if view.get("logs"))
    view = next(view for view in views if view["name"] == leader)
    return [member["name"] for member in view["logs"][0]["members"] if member["role"] == "member"]


def test_each_entry_is_applied_once():
    """While three replicas become five with one edit, and three again."""
    ends = threading.Event()
    with Log(5) as log, concurrent.futures.ThreadPoolExecutor() as pool:
        log.keep(*log.names[:3])
        log.begin(*log.names[:3])
        writers = [pool.submit(append_until, ends, log, number) for number in range(2)]
        try:
            grow_and_shrink(log)
        finally:
            ends.set()
        ids = sorted(one for writer in writers for one in writer.result())
        assert members(log) == list(log.names[:3])
        applied = wait_until(
            lambda: len(lines := log.applied("alpha")) >= len(ids) and lines,
            20,
            "alpha applies all",
        )
        assert sorted(line.split()[2] for line in applied) == ids


def test_whatever_blocks_a_configuration_change_is_named():
    """A file on one machine alone changes nothing, nor does a new replica that does not run, or runs without a log. All
    are named."""
    with Log(4) as log:
        log.keep("alpha", "bravo", "charlie")
        log.begin("alpha", "bravo", "charlie")
        assert log.append("one").code == 0
        leader = log.append("two").json["leader"]
        log.keep(*log.names)
        assert log.zmqnet("reload", "-n", leader, "--force").code == 0
        log.reports("change_blocked", remedy="has a different peers file than the leader")
        done = log.zmqnet("reload")
        assert "replicated log: delta must be running before it can join" in done.out, done
        log.start("delta")
        assert (
            "delta is running without this log. Start a program there that opens the log"
            in log.zmqnet("reload").out
        )
        assert log.end("delta") == 0
        assert members(log) == ["alpha", "bravo", "charlie"]
        log.keep("alpha", "bravo", "charlie")
        log.reload()
        assert log.append("three").code == 0


def test_roles_and_leadership_follow_the_peers_file():
    """Two replicas vote, one only observes, and one keeps no log. alpha leads first, and transfers leadership, as the file wishes.
    An operator saw the observer refuse all clients, `wait --log` wait for it in vain, and /readyz fail at both for ever.
    """
    with Log(4) as log:
        parts = {
            "alpha": {"lead": "last"},
            "bravo": {},
            "charlie": {"log": "observer"},
            "delta": {"log": "none"},
        }
        log.edit_peers(
            lambda file: file.update(replicas=[r | parts[r["name"]] for r in file["replicas"]])
        )
        log.begin(*log.names)
        assert log.append("one").code == 0
        wait_until(lambda: log.applied("charlie"), 20, "the observer applies")
        assert members(log) == ["alpha", "bravo"] and not log.applied("delta")
        log.wait_complete()
        for name in "charlie", "delta":
            assert log.append(f"through {name}", via=name).code == 0
            assert log.zmqnet("status", "-n", name).code == 0
        assert "replicated log: kept by other replicas" in log.zmqnet("status", "-n", "delta").out
        wait_until(lambda: log.append("two").json["leader"] == "bravo", 40, "bravo leads")
        parts["charlie"] = {"log": "member"}
        log.edit_peers(
            lambda file: file.update(
                replicas=[
                    {key: r[key] for key in ("name", "address")} | parts[r["name"]]
                    for r in file["replicas"]
                ]
            )
        )
        log.reload()
        assert members(log) == ["alpha", "bravo", "charlie"]


def test_members_can_be_added_and_removed_with_keys():
    """The list of members has their keys, so that they connect to a new one whose key their own files lack."""
    with Log(4, keyed=True) as log:
        whole = log.path.read_text()
        log.edit_peers(lambda file: file["replicas"].pop())
        log.begin(*log.names[:3])
        assert log.append("one").code == 0
        log.path.write_text(whole)
        log.begin("delta")
        log.reload()
        assert members(log) == list(log.names)
        log.edit_peers(lambda file: file["replicas"].pop(0))
        log.reload()
        assert members(log) == list(log.names[1:])
        assert log.append("two").code == 0


@pytest.mark.parametrize("change", [grow_and_shrink, replace_each_machine])
def test_no_append_fails(change):
    """Of 16 clients, while the members change."""
    with BusyLog(1024 if FULL else 1) as log:
        for _ in range(5 if FULL and change is grow_and_shrink else 1):
            change(log)


def test_sixteen_logs_share_a_mesh():
    """64 clients append to 16 logs. No append fails when a replica is killed."""
    program = env.BUILD / "bench" / "log_several"
    with Log() as log:
        replicas = [log.spawn(program, log.path, name, log.dir / name, 16) for name in log.names]
        clients = log.spawn(program, log.path, 64, 0, 16)
        wait_until(
            lambda: len(clients.out.all()) > 1 or clients.code is not None, 60, "appends go on"
        )
        replicas[0].kill()
        end = (
            len(clients.out.all()) + 11
        )  # a line a second; an append that gets no answer fails after 10 s
        wait_until(
            lambda: len(clients.out.all()) > end or clients.code is not None, 60, "appends go on"
        )
        assert clients.code is None, clients.err.text()


@pytest.mark.parametrize("ready", [True, False])
def test_wait_checks_every_log(ready):
    """Regression: a rolling restart goes on, while a replica that is only in the second log still recovers."""
    peers = [{"name": name, "state": 2} for name in ("alpha", "bravo")]
    members = [
        {"name": "alpha", "role": 1, "match_index": 7},
        {"name": "bravo", "role": 1, "match_index": 5},
    ]
    log = {"leader": "alpha", "term": 1, "change": 1, "ready": True, "members": members[:1]}
    paris = {**log, "name": "paris", "members": members}
    with (
        Mesh(2, run=0) as mesh,
        FakeReplica(mesh, "alpha") as alpha,
        FakeReplica(mesh, "bravo") as bravo,
    ):
        alpha.status = wire.proto().StatusView(name="alpha", peers=peers, logs=[log, paris])
        bravo.status = wire.proto().StatusView(
            name="bravo", peers=peers, logs=[log, {**paris, "ready": ready}]
        )
        for verb in ["wait", "-t", "20s" if ready else "1s"], ["status", "-n", "bravo"]:
            assert (mesh.zmqnet(*verb).code == 0) == ready
        first, second = mesh.zmqnet("status").out.split("replicated log")[1:]
        assert "bravo" not in first
        assert re.search(
            rf"^ paris: .*\n  bravo +5 [^\n]* {'ready' if ready else 'catching up'}\n", second, re.S
        ), second
        shown = mesh.zmqnet("status", "--json", "-n", "bravo").json["logs"]
        assert [each["name"] for each in shown] == ["", "paris"]
        assert [(m["name"], m["match_index"], m["role"]) for m in shown[1]["members"]] == [
            ("alpha", 7, "member"),
            ("bravo", 5, "member"),
        ]


@pytest.mark.parametrize(
    "change, other_file, why",
    [
        (1, False, ""),
        (3, False, "in log paris, alpha is catching up"),
        (1, True, "in log paris, the leader bravo uses a different peers file"),
    ],
)
def test_wait_for_the_members_of_every_log(change, other_file, why):
    """Regression: `wait --log` allows stopping an old machine, which a second log still needs."""
    peers = [{"name": name, "state": 2} for name in ("alpha", "bravo")]
    first = {
        "leader": "alpha",
        "term": 1,
        "ready": True,
        "members": [{"name": p["name"], "role": 1} for p in peers],
    }
    paris = {**first, "name": "paris", "leader": "bravo"}
    with (
        Mesh(2, run=0) as mesh,
        FakeReplica(mesh, "alpha") as alpha,
        FakeReplica(mesh, "bravo") as bravo,
    ):
        alpha.status = wire.proto().StatusView(
            name="alpha", peers=peers, logs=[{**first, "change": 1}, paris]
        )
        bravo.status = wire.proto().StatusView(
            name="bravo",
            peers=peers,
            peers_hash=int(other_file),
            logs=[first, {**paris, "change": change, "changing": "alpha"}],
        )
        wait_until(
            lambda: (done := mesh.zmqnet("wait", "--log", "-t", "1s")).code == (3 if why else 0)
            and why in done.err,
            20,
            why or "wait returns",
        )


def test_status_names_voters_outside_the_file():
    """Regression: the log waits for a majority of four, and status shows two replicas that run."""
    with Log(4) as log:
        log.begin(*log.names)
        log.wait_complete()
        for name in log.names:
            log.kill(name)
        log.keep("alpha", "bravo")
        log.begin("alpha", "bravo")
        for name in "charlie", "delta":
            log.reports("unlisted_voter_down", name, needs_person=True)
        wait_until(
            lambda: "are down: charlie,delta" in log.zmqnet("wait", "--log", "-t", "1s").err,
            20,
            "so does wait",
        )
        assert (
            log.zmqnet("status", "-n", "alpha", "--json").json["logs"][0]["absent"]
            == "charlie,delta"
        )


def test_reload_refuses_a_file_that_keeps_no_member():
    """Regression: the new members began an empty log beside the first."""
    with Log(3) as log:

        def give(*roles):
            log.edit_peers(
                lambda file: [
                    replica.update(log=role) for replica, role in zip(file["replicas"], roles)
                ]
            )

        give("member", "observer", "none")
        log.begin(*log.names)
        log.wait_complete()
        before = log.path.read_text()
        give("none", "member", "member")
        done = log.zmqnet("reload")
        assert (
            done.code != 0
            and done.err.count("removes every current member of the log. Keep alpha as a member")
            == 3
        ), done
        log.path.write_text(before)
        log.wait_complete()


def test_a_renamed_member_keeps_its_key():
    """Regression: the others took the key for that of the former name, and the new one never joined."""
    with Log(4, keyed=True) as log:
        log.edit_peers(lambda file: file["replicas"].pop())
        log.begin(*log.names[:3])
        log.wait_complete()
        log.kill("charlie")
        log.edit_peers(lambda file: file["replicas"][2].update(name="delta"))
        log.key_of("charlie").replace(log.key_of("delta"))
        log.begin("delta", args=["--replace"])
        log.reload()
        assert members(log) == ["alpha", "bravo", "delta"]


@pytest.mark.parametrize("keyed", [False, True])
def test_a_member_starts_with_the_file_that_removes_it(keyed):
    """Regression: after a power loss it refused to, though its removal needed its vote."""
    with Log(4, keyed=keyed) as log:
        log.begin(*log.names)
        log.wait_complete()
        for name in log.names:
            log.kill(name)
        log.edit_peers(lambda file: file.update(info={}, replicas=file["replicas"][:2]))
        for data in "charlie", "new":
            done = log.zmqnet("serve", "-n", "charly", "--data", log.dir / data)
            assert done.code == 2 and "contains no replica named charly" in done.err, done
        assert not (log.dir / "new").exists()
        log.begin(*log.names)
        log.wait_complete()
        assert members(log) == ["alpha", "bravo"]


def test_a_former_member_has_no_unlisted_members():
    """delta hears of no change after it has left. It would accept the key of echo for good, and forward its appends."""
    with Log(5, keyed=True) as log:
        log.begin(*log.names)
        log.wait_complete()
        log.edit_peers(lambda file: file["replicas"][3].update(log="none"))
        log.reload()
        log.kill("echo")
        log.edit_peers(lambda file: (file["replicas"].pop(), file.pop("info", None)))
        log.reload()
        assert "unlisted" not in log.view("delta")
        log.kill("delta")
        log.begin("delta")
        log.wait_complete()
        assert "unlisted" not in log.view("delta")


@pytest.mark.quick
def test_an_unlisted_member_is_named():
    """The log cannot remove bravo without its vote, and so accepts its key."""
    with Log(2, keyed=True) as log:
        log.begin(*log.names)
        log.wait_complete()
        log.kill("bravo")
        log.edit_peers(lambda file: (file["replicas"].pop(), file.pop("info", None)))
        assert log.zmqnet("reload").code == 0
        assert log.zmqnet("status").code == 3
        log.reports("keys_differ", "alpha", "alpha still accepts the key of bravo")


def test_only_an_operator_ends_an_alarm():
    with Log(1, keyed=True) as log:
        key = log.zmqnet("keys", "new", "sender", "--json").json["key"]
        log.edit_peers(
            lambda file: file["clients"].append({"name": "sender", "key": key, "may": "send"})
        )
        log.begin("alpha")
        log.wait_complete()
        assert log.zmqnet("diff", "--accept", "1..9", "--key", log.key_of("sender")).code == 7
        assert log.zmqnet("diff", "--accept", "1..9").code == 0


def test_reload_warns_of_a_log_that_is_not_open():
    with Log(1) as log:
        log.begin("alpha")
        log.edit_peers(lambda file: file.update(logs=[{"name": "pairs", "members": ["alpha"]}]))
        log.reload()
        wait_until(
            lambda: log.procs["alpha"].err.matching("warn +peers.unknown_log name=pairs"),
            5,
            "the warning",
        )


@pytest.mark.limit(90)
def test_the_only_log_of_a_node_keeps_its_leader():
    """A reload lets a leader transfer its leadership at once, if it prefers another member.
    The leader is replaced first, so that at least one of the two is not the hash's favourite."""

    def leadership():
        status = log.view(log.running()[0])["logs"][0]
        return status["leader"], status["term"]

    def change_members(role):
        """The leader decides on a transfer in the step that finds the change complete."""
        log.edit_peers(lambda file: file["replicas"][3].update(log=role))
        log.reload()
        assert log.append(role).code == 0

    with Tally(4) as log:
        log.edit_peers(lambda file: file["replicas"][3].update(log="none"))
        log.run(*log.names, log="orders")
        for _ in range(2):
            log.wait_complete()
            before = leadership()
            for role in 3 * ("observer", "none"):
                change_members(role)
            assert leadership() == before
            log.run(before[0], log="orders")
