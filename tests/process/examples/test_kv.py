# SPDX-License-Identifier: MIT
"""examples/kv, and `make demo-kv`, which has to find a lost write."""

import os
import shutil
import signal
import subprocess

import pytest

from support import env, kv, proc
from support.mesh import Mesh
from support.wait import wait_until


@pytest.mark.quick
def test_a_change_is_seen_at_every_replica_and_after_a_crash():
    """A change at any replica is seen at all others, also after a crash."""
    with Mesh(run=0) as mesh:
        kv.start(mesh, *mesh.names)
        with kv.Client(mesh) as client, kv.Client(mesh, "charlie") as other:
            watcher = mesh.spawn(env.BUILD / "kv-client", mesh.path)
            watcher.write("watch colour\n")
            for ask, command, answer in (
                (client, "put colour red", "ok"),
                (other, "get colour", "red"),
                (client, "swap colour blue green", "refused"),
                (other, "swap colour red green", "ok"),
                (client, "get colour", "green"),
                (client, "put colour", "refused"),
            ):
                assert ask.ask(command) == answer, command
            assert client.ask("paint colour").startswith("usage: put NAME VALUE, ")
            wait_until(
                lambda: watcher.out.all()[-1:] == ["green"], 10, "the watcher sees the last value"
            )
            mesh.kill("alpha")
            assert other.ask("get colour") == "green"
            assert client.ask("delete colour") == "ok"
            assert other.ask("get colour") == "(none)"
            wait_until(lambda: watcher.out.all()[-1:] == ["(none)"], 10, "the watcher sees the end")


@pytest.mark.limit(120)
def test_watch_misses_no_change_or_says_so():
    with Mesh(1, run=0) as mesh, kv.Client(mesh) as client:
        kv.start(mesh, "alpha")
        watcher = mesh.spawn(env.BUILD / "kv-client", mesh.path)
        watcher.write("watch n\n")
        wait_until(lambda: watcher.out.all() == ["(none)"], 20, "the watch begins")

        def put_while_the_watcher_is_paused(values):
            watcher.pause()
            for value in values:
                assert client.ask(f"put n {value}") == "ok"
            os.kill(watcher.pid, signal.SIGCONT)
            wait_until(
                lambda: watcher.out.all()[-1] == values[-1], 30, "the watcher sees the last value"
            )

        few = ["a", "b", "a", "a", "c"]
        put_while_the_watcher_is_paused(few)
        assert watcher.out.all() == ["(none)", *few]
        put_while_the_watcher_is_paused(
            [str(n) for n in range(1100)]
        )  # more than the history holds
        assert watcher.out.all()[-2:] == ["compacted", "1099"]


def test_a_watch_of_a_quiet_name_only_renews_its_cursor():
    """Its answer stays the same while others change, until it needs a later cursor."""
    with Mesh(1, run=0) as mesh, kv.Client(mesh) as client:
        kv.start(mesh, "alpha")
        wait_until(lambda: client.ask("put quiet yes") == "ok", 20, "the first change")
        cursor = mesh.zmqnet("query", "watch quiet").out.split()[0]
        log_id, revision = cursor.split(":")
        for changes, reply in (511, ""), (1, f"{log_id}:{int(revision) + 512} "):
            for n in range(changes):
                assert client.ask(f"put other {n}") == "ok"
            assert mesh.zmqnet("query", "--json", f"watch quiet {cursor}").json["reply"] == reply


def test_the_backup_of_the_last_replica_starts_a_new_mesh():
    """Two of three machines burn down. The last replica gives its backup, without a leader, and a new mesh begins with it
    once all replicas have it. The data directory of the old log has no say there."""
    with Mesh(run=0) as mesh, kv.Client(mesh) as client:
        copy = mesh.dir / "copy"
        kv.start(mesh, *mesh.names)
        assert client.ask_until_done("put colour red") == "ok"
        assert "entry" in mesh.zmqnet("backup", copy).out
        saved = copy.read_bytes()
        assert client.ask("put colour green") == "ok"
        with kv.Client(mesh, "charlie") as survivor:
            wait_until(lambda: survivor.ask("get colour") == "green", 20, "charlie has it")
        mesh.kill("alpha")
        mesh.kill("bravo")
        lost = mesh.zmqnet("backup", "--json", copy)
        assert (lost.code, lost.json["error"]["code"]) == (4, "no_quorum")
        assert "no backup was made" in lost.json["error"]["message"]
        assert copy.read_bytes() == saved, "a backup that fails leaves the last one"
        last = mesh.zmqnet("backup", "--json", "-n", "charlie", copy)
        assert (last.code, last.json["complete"]) == (0, False) and "no leader" in last.err

        (mesh.dir / "alpha").rename(mesh.dir / "old")
        shutil.rmtree(mesh.dir / "bravo")
        refused = mesh.spawn(env.BUILD / "kv-replica", mesh.path, "alpha", "alpha", copy)
        assert refused.wait() == 1 and "still has a log" in refused.err.text()
        mesh.kill("charlie")
        shutil.rmtree(mesh.dir / "charlie")
        kv.start(mesh, "alpha", "bravo", restore=[copy])
        kv.start(mesh, "charlie")
        wait_until(
            lambda: mesh.procs["alpha"].err.matching("charlie has no backup to restore"),
            10,
            "no backup",
        )
        mesh.kill("charlie")
        kv.start(mesh, "charlie", restore=[copy])
        wait_until(lambda: client.ask("get colour") == "green", 20, "the new log has the old state")
        assert client.ask("put colour blue") == "ok"
        mesh.kill("alpha")
        kv.start(
            mesh, "alpha", restore=[copy]
        )  # as a service does, with the options of its first start
        mesh.kill("bravo")
        assert client.ask("get colour") == "blue"
        kv.start(mesh, "bravo")
        mesh.kill("alpha")
        shutil.rmtree(mesh.dir / "alpha")
        (mesh.dir / "old").rename(mesh.dir / "alpha")
        refused = mesh.spawn(env.BUILD / "kv-replica", mesh.path, "alpha", "alpha")
        assert refused.wait() == 1 and "belongs to a different log" in refused.err.text()
        assert client.ask("get colour") == "blue"


def test_a_backup_after_a_power_failure_has_every_write():
    """Regression: all machines lose their power, one comes back, and its backup lacks what was acknowledged
    since the last snapshot, or there is none: "the copy is gone: begin again"."""
    with Mesh(run=0) as mesh, kv.Client(mesh, "charlie") as client:
        copy = mesh.dir / "copy"
        kv.start(mesh, *mesh.names)
        for colour in ("red", "green"):  # without a snapshot, and with an older one
            assert client.ask(f"put colour {colour}") == "ok"
            index = mesh.view("charlie")["logs"][0][
                "commit_index"
            ]  # the disks of the other two were enough for the "ok"
            wait_until(
                lambda: mesh.member("charlie", "charlie")["match_index"] >= index,
                20,
                "it is on charlie's disk",
            )
            for name in mesh.names:
                mesh.kill(name)
            kv.start(mesh, "charlie")
            last = mesh.zmqnet("backup", "--json", "-n", "charlie", copy)
            assert (last.code, last.json["complete"]) == (0, False), last
            assert "may never have been acknowledged" in last.err
            assert mesh.zmqnet("backup", "-n", "charlie", copy).code == 0, "the same again"
            assert "a snapshot is taking longer" not in mesh.procs["charlie"].err.text()
            mesh.kill("charlie")
            for name in mesh.names:
                shutil.rmtree(mesh.dir / name)
            kv.start(mesh, *mesh.names, restore=[copy])
            wait_until(lambda: client.ask("get colour") == colour, 20, f"the new log has {colour}")
            assert client.ask("put shape round") == "ok"


def test_serve_refuses_the_state_of_another_program():
    """Regression: `zmqnet serve` takes the data directory, and later replaces the snapshot by nothing."""
    with Mesh(1, run=0) as mesh:
        kv.start(mesh, "alpha")
        with kv.Client(mesh) as client:
            assert client.ask_until_done("put colour red") == "ok"
            assert (
                mesh.zmqnet("backup", mesh.dir / "copy").code == 0
            )  # the replica has taken a snapshot
            mesh.kill("alpha")
            refused = mesh.spawn_zmqnet("serve", "-n", "alpha", "--data", mesh.dir / "alpha")
            assert refused.wait() == 2 and "the log belongs to the program kv" in refused.err.text()
            kv.start(mesh, "alpha")
            assert client.ask("get colour") == "red"


def demo(build):
    return proc.run(env.ROOT / "scripts/demo/kv", "--build", build, "--kills", "2", seconds=30)


def test_the_demo_loses_no_write():
    done = demo(env.BUILD)
    assert done.code == 0 and "none lost" in done.out, done


def test_demo_finds_a_lost_write(tmp_path):
    """A store that acknowledges the write of 70 and forgets it."""
    kv_dir = env.ROOT / "examples" / "kv"
    source = (kv_dir / "store.c").read_text()
    line = "set(s, i, name, b);"
    assert source.count(line) == 1
    (tmp_path / "store.c").write_text(
        source.replace(line, 'set(s, i, name, strcmp(b, "70") ? b : "69");')
    )
    flags = [f"-fsanitize={env.sanitizers()}"] if env.sanitizers() else []
    subprocess.run(
        [
            "cc",
            "-std=gnu23",
            *flags,
            f"-I{env.ROOT / 'include'}",
            f"-I{kv_dir}",
            tmp_path / "store.c",
            kv_dir / "replica.c",
            "-o",
            tmp_path / "kv-replica",
            f"-L{env.BUILD / 'src'}",
            f"-Wl,-rpath,{env.BUILD / 'src'}",
            "-lzmqnet",
        ],
        check=True,
    )
    os.symlink(env.BUILD / "kv-client", tmp_path / "kv-client")
    done = demo(tmp_path)
    assert done.code == 1 and " was 70 and is 69" in done.out, done
