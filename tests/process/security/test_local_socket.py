# SPDX-License-Identifier: MIT
"""The socket in a data directory, and the subcommands with --data."""

import os
import shutil
import stat

import pytest
import zmq

from support import env, proc, wire
from support.log import Log, Tally
from support.wait import wait_until

pytestmark = pytest.mark.limit(90)
as_root = pytest.mark.skipif(os.geteuid() != 0, reason="only root can run as other users")

SOCKET = "zmqnet.sock"
OWNER, OTHER, GROUP = 10001, 10002, 20000
CONNECT = "import socket, sys; socket.socket(socket.AF_UNIX).connect(sys.argv[1])"


def tool(data, *args, before=(), **more):
    """Runs where there is neither a peers file nor a key."""
    return proc.run(*before, env.ZMQNET, *args, "--data", data, cwd="/", seconds=70, **more)


def works(*args, **more):
    done = tool(*args, **more)
    assert done.code == 0, done
    return done


def is_healthy(data, **more):
    return works(data, "wait", "--log", "-t", "60s", **more)


def peers_in(status):
    return {replica["name"]: replica for replica in status.json["replicas"]}


# ---- an operator's rights ----


@pytest.mark.quick
@pytest.mark.parametrize("keyed", [False, True])
def test_the_subcommands_need_only_the_data_directory(keyed):
    with Log(keyed=keyed) as log:
        waiting = log.spawn(env.ZMQNET, "wait", "--log", "-t", "60s", "--data", "alpha")
        log.begin(*log.names)
        assert waiting.wait(70) == 0
        data = log.dir / "alpha"
        entry = works(data, "send", "--ordered", "--json", "-t", "20s", "tea").json
        sent = works(data, "send", "--json", "-t", "20s", "-n", "bravo", "rum").json
        assert sent["via"] == "bravo"
        assert "charlie" in works(data, "trace", sent["id"]).out
        assert "tea" in works(data, "diff", f"{entry['index']}..{entry['index']}").out
        works(data, "backup", log.dir / "copy")
        assert log.zmqnet("inspect", log.dir / "copy").code == 0
        wait_until(lambda: tool(data, "status").code == 0, 30, "a healthy status")


def test_a_tool_is_an_operator_at_every_replica_of_a_mesh_with_keys():
    """A log requires the right `operate` for all of this."""
    with Tally(keyed=True) as log:
        log.run(*log.names, no_clients=1)
        data = log.dir / "alpha"
        is_healthy(data)
        for name in log.names:
            works(data, "backup", "--force", "-n", name, log.dir / name / "copy")
            with_key = ("--key", log.key_of("alpha"))
            assert log.zmqnet("backup", *with_key, "-n", name, log.dir / f"{name}.copy").code == 0
        works(data, "backup", "--survivors", log.dir / "survivors")
        assert works(data, "diff", "--accept", "1..1").out.count("has no alarm now") == 3
        for name in log.names:
            log.kill(name)


def test_reload_compares_the_replicas_with_the_new_file_of_the_local_one():
    with Log(keyed=True) as log:
        log.begin(*log.names)
        data = log.dir / "bravo"
        is_healthy(data)
        before = log.view("alpha")["peers_hash"]
        log.edit_peers(lambda file: file["clients"][0].update(may="status"))
        assert works(data, "reload").out.count("loaded the peers file") == 3
        assert before not in {log.view(name)["peers_hash"] for name in log.names}
        assert log.zmqnet("reload").code == 7
        assert works(data, "reload", "-n", "bravo").out.count("loaded the peers file") == 1


@pytest.mark.needs("containers")
def test_status_shows_the_whole_mesh_in_a_container_without_a_network():
    with Log(keyed=True) as log:
        log.begin(*log.names)
        data, isolated = log.dir / "alpha", {"before": ("unshare", "--net")}
        is_healthy(data, **isolated)
        log.lose("charlie")
        done = tool(data, "status", "--json", **isolated)
        assert done.code == 3 and peers_in(done)["bravo"]["state"] == "up", done
        assert peers_in(done)["charlie"]["cause"] == "connection refused"

        log.lose("bravo")
        assert tool(data, "status", **isolated).code == 4
        works(data, "backup", "--survivors", log.dir / "copy", **isolated)
        waiting = log.spawn("unshare", "--net", env.ZMQNET, "wait", "-t", "60s", "--data", data)
        log.begin("bravo", "charlie")
        assert waiting.wait(70) == 0


def test_a_large_message_is_relayed():
    with Log(2, keyed=True) as log:
        log.begin(*log.names)
        is_healthy(log.dir / "alpha")
        for via in log.names:
            works(log.dir / "alpha", "send", "-t", "20s", "-n", via, "-", stdin=b"x" * (8 << 20))


def test_a_relay_leaves_no_descriptor_behind():
    with Log(keyed=True) as log:
        log.begin(*log.names)
        is_healthy(log.dir / "alpha")

        def sockets():
            directory = f"/proc/{log.procs['alpha'].pid}/fd"
            paths = (os.path.realpath(f"{directory}/{fd}") for fd in os.listdir(directory))
            return sum("socket:" in path for path in paths)

        tops = [log.spawn(env.ZMQNET, "top", "--data", "alpha") for _ in range(3)]
        wait_until(lambda: sockets() >= 4 + 3 * 5, 30, "each tool has its connections")
        for top in tops:
            top.kill()
        wait_until(lambda: sockets() == 4, 30, "only two listeners and two links remain")


@pytest.mark.parametrize("target", ["alpha", "bravo"])
def test_a_local_client_cannot_act_as_a_replica(target):
    with Log(keyed=True) as log, zmq.Context() as context, context.socket(zmq.DEALER) as client:
        log.begin("alpha", "bravo")
        log.linked()
        client.linger = 0
        client.connect(f"ipc://{log.dir / 'alpha' / SOCKET}")
        hello = {"kind": "HELLO", "version": 1, "incarnation": wire.new_origin(), "target": target}

        def ask(**fields):
            client.send(wire.body(**fields).SerializeToString())
            assert client.poll(20_000 * env.DEADLINE_SCALE)
            return wire.decode(client.recv())

        assert ask(**hello, sender="charlie").code != 0
        assert ask(**hello).sender == target
        for name in "alpha", "charlie":
            ask(**hello, sender=name)
            request = {"kind": "REQUEST", "origin": 7, "seq": 1, "message": b"forged"}
            assert ask(**request, sender=name).code != 0
        assert not log.deliveries("alpha") and not log.deliveries("bravo")


# ---- which option counts ----


def test_a_peers_file_or_a_key_outranks_the_variable_but_not_the_option():
    with Log(1, keyed=True) as here, Log(2) as other:
        here.edit_peers(lambda file: file["clients"][0].update(may="status"))
        here.begin("alpha")
        other.begin(*other.names)
        other.linked()
        data = str(here.dir / "alpha")

        def run(*args, cwd=other.dir, **variables):
            return proc.zmqnet(*args, cwd=cwd, extra_env={"ZMQNET_DATA": data, **variables})

        def replicas_n(*args, **more):
            return run("status", "--json", *args, **more).json["of"]

        assert replicas_n() == 1  # although there is a ./peers.json
        assert replicas_n("-p", other.path) == 2
        for variable in "ZMQNET_PEERS", "PEERS_PATH":
            assert replicas_n(**{variable: str(other.path)}) == 2
            assert replicas_n("--data", data, **{variable: str(other.path)}) == 1

        key = str(here.key_of("client"))
        assert run("reload", "--key", key, cwd=here.dir).code == 7
        assert run("reload", cwd=here.dir, ZMQNET_KEY=key).code == 7
        assert run("reload", "--data", data, ZMQNET_KEY=key).code == 0
        assert run("reload", "--data", data, "-p", here.path).code == 0
        both = run("reload", "--data", data, "--key", key)
        assert both.code == 2 and "cannot be combined" in both.err


# ---- the socket's file ----


def test_a_stale_socket_is_reported_and_replaced():
    with Log(1) as log:
        data = log.dir / "alpha"
        missing = tool(data, "status")
        assert missing.code == 2 and "no such directory" in missing.err
        log.begin("alpha")
        log.kill("alpha")
        assert (data / SOCKET).is_socket()
        stale = tool(data, "send", "tea")
        assert stale.code == 6 and "no replica is running" in stale.err
        assert tool(data, "wait", "-t", "50ms").code == 4
        assert log.zmqnet("inspect", data).code == 0

        log.begin("alpha")
        second = ("serve", "-n", "alpha", "--data", data, "--listen", "127.0.0.2")
        assert "another process is using" in log.zmqnet(*second).err
        is_healthy(data)
        assert log.end("alpha") == 0 and not (data / SOCKET).exists()


def test_a_deleted_socket_is_created_again():
    with Log(1) as log:
        data = log.dir / "alpha"
        log.begin("alpha")
        for _ in range(2):
            (data / SOCKET).unlink()
            wait_until((data / SOCKET).is_socket, 60, "the socket is back")
            is_healthy(data)
        assert log.end("alpha") == 0 and not (data / SOCKET).exists()


def test_a_replica_runs_without_a_socket_and_keeps_a_file_of_that_name():
    with Log(1) as log:
        (log.dir / "alpha").mkdir(0o700)
        (log.dir / "alpha" / SOCKET).write_text("mine")
        log.begin("alpha")
        assert log.append("tea").code == 0
        assert log.end("alpha") == 0
        assert log.procs["alpha"].err.matching("mesh.no_local_socket")
        assert (log.dir / "alpha" / SOCKET).read_text() == "mine"


def test_a_socket_that_could_not_be_created_at_first_is_created_later():
    with Log(1) as log:
        data = log.dir / "alpha"
        data.mkdir(0o700)
        (data / SOCKET).touch()
        log.begin("alpha")
        (data / SOCKET).unlink()
        wait_until((data / SOCKET).is_socket, 60, "the socket exists")
        is_healthy(data)
        assert log.end("alpha") == 0 and not (data / SOCKET).exists()


@pytest.mark.parametrize("length", [95, 96, 97, 1000])
def test_the_path_may_be_longer_than_a_socket_address(length):
    with Log(1) as log:
        data = log.dir
        while length - len(str(data)) > 200:
            data /= "d" * 100
        data /= "e" * (length - len(str(data)) - 1)
        data.parent.mkdir(parents=True, exist_ok=True)
        log.start("alpha", args=["--data", data])
        assert (data / SOCKET).is_socket()
        is_healthy(data)
        assert proc.zmqnet("backup", "--data", data.name, "copy", cwd=data.parent).code == 0


def test_the_socket_outlasts_a_move_to_another_port():
    with Log(2) as log:
        log.keep("alpha")
        log.begin("alpha")
        address = f"127.0.0.1:{log.port['bravo']}"
        log.edit_peers(lambda file: file["replicas"][0].update(address=address))
        works(log.dir / "alpha", "reload")
        # The status is degraded until the log has committed the new address.
        status = wait_until(
            lambda: (done := tool(log.dir / "alpha", "status", "--json")).code == 0 and done,
            30,
            "a healthy status",
        )
        assert peers_in(status)["alpha"]["endpoint"] == f"tcp://{address}"


@pytest.mark.parametrize("options", [{}, {"shared": 1}])
def test_each_data_directory_of_a_program_has_one_socket(options):
    with Tally(1) as log:
        log.run("alpha", log="first", second_log="second", **options)
        sockets = list(log.dir.rglob(SOCKET))
        assert len(sockets) == (1 if options else 2)
        for path in sockets:
            assert len(is_healthy(path.parent).out.splitlines()) == 1
        assert log.end("alpha") == 0 and not list(log.dir.rglob(SOCKET))


# ---- other users ----


def as_user(user, groups=()):
    listed = f"--groups={','.join(map(str, groups))}" if groups else "--clear-groups"
    return ["setpriv", f"--reuid={user}", f"--regid={user}", listed, "--pdeathsig=keep"]


@as_root
@pytest.mark.parametrize(
    "mode, group_may",
    [(0o700, False), (0o755, False), (0o2755, False), (0o775, True), (0o2775, True)],
)
def test_only_users_who_may_write_to_the_directory_can_connect(mode, group_may):
    with Log(1) as log:
        log.dir.chmod(0o755)
        for file in env.ZMQNET, *(env.BUILD / "src").glob("libzmqnet*.so.?"):
            shutil.copy(file, log.dir)  # other users may not reach the build
        command = ["env", f"LD_LIBRARY_PATH={log.dir}", log.dir / "zmqnet"]
        data = log.dir / "alpha"
        data.mkdir()
        os.chown(data, OWNER, GROUP)
        data.chmod(mode)
        without_umask = ["sh", "-c", 'umask 0; exec "$@"', "sh"]
        serve = [*command, "-p", log.path, "serve", "-n", "alpha", "--data", data]
        log.start("alpha", argv=[*as_user(OWNER, [GROUP]), *without_umask, *serve])
        assert stat.S_IMODE((data / SOCKET).stat().st_mode) == (0o660 if group_may else 0o600)

        for user, may in [
            ([], True),
            (as_user(OWNER), True),
            (as_user(OTHER, [GROUP]), group_may),
            (as_user(OTHER, [OWNER]), False),  # the replica's own group
            (as_user(OTHER), False),
        ]:
            done = proc.run(*user, *command, "send", "-t", "20s", "tea", "--data", data, cwd="/")
            assert done.code == (0 if may else 7), done
            assert may or "only users who may write to this directory" in done.err
            raw = proc.run(*user, "/usr/bin/python3", "-c", CONNECT, data / SOCKET, cwd="/")
            assert raw.code == 0 if may else "PermissionError" in raw.err, raw
