# SPDX-License-Identifier: MIT
"""A restore ends well whatever options are left over, and whoever else runs. tests/sim/system has its interruptions."""

import shutil

from support import env, kv
from support.disks import contents
from support.log import Log
from support.mesh import Mesh
from support.wait import wait_until


def wipe(mesh, *names):
    for name in names:
        mesh.kill(name)
        shutil.rmtree(mesh.dir / name)


def says(mesh, name, text):
    wait_until(lambda: mesh.procs[name].err.matching(text), 20, f"{name} says: {text}")


def has(client, colour):
    wait_until(lambda: client.ask("get colour") == colour, 20, f"the log has {colour}")


def put(client, colour):
    wait_until(lambda: client.ask(f"put colour {colour}") == "ok", 20, f"the log takes {colour}")


def back_up(mesh, name):
    wait_until(lambda: mesh.zmqnet("backup", mesh.dir / name).code == 0, 20, "a backup")
    return mesh.dir / name


def refusal(mesh, name, copy):
    refused = mesh.spawn(env.BUILD / "kv-replica", mesh.path, name, mesh.dir / name, copy)
    assert refused.wait() == 1
    return refused.err.text()


def test_the_option_stays():
    """Regression: a replica that had joined without the option made one with it advise emptying all directories."""
    with Mesh(run=0) as mesh, kv.Client(mesh) as client:
        kv.start(mesh, *mesh.names)
        put(client, "red")
        copy = back_up(mesh, "copy")
        wipe(mesh, *mesh.names)
        kv.start(mesh, *mesh.names, restore=[copy])
        put(client, "green")
        other = back_up(mesh, "other")
        for name, restore in ("alpha", []), ("bravo", [copy]):
            assert mesh.zmqnet("wait", "--log", "-t", "20s").code == 0
            wipe(mesh, name)
            kv.start(mesh, name, restore=restore)
        says(mesh, "bravo", "was already started from the backup")
        assert mesh.zmqnet("wait", "--log", "-t", "20s").code == 0

        mesh.kill("alpha")
        files = contents(mesh.dir / "alpha")
        assert "was not restored from this backup" in refusal(mesh, "alpha", other)
        assert files == contents(mesh.dir / "alpha")
        shutil.rmtree(mesh.dir / "alpha")
        assert "To join that log, start without the option `restore`" in refusal(
            mesh, "alpha", other
        )
        kv.start(mesh, "alpha")
        with kv.Client(mesh, "alpha") as at_alpha:
            has(at_alpha, "green")
        mesh.kill("alpha")
        kv.start(mesh, "alpha", restore=[copy])
        says(mesh, "alpha", "was already started from the backup")


def test_replace_forbids_a_restore():
    with Mesh(1, run=0) as mesh:

        def serve(*more):
            mesh.adopt(
                "alpha",
                mesh.spawn_zmqnet("serve", "-n", "alpha", "--data", mesh.dir / "alpha", *more),
            )

        serve()
        copy = back_up(mesh, "copy")
        wipe(mesh, "alpha")
        serve("--restore", copy, "--replace")
        says(mesh, "alpha", "may only join one, because the option `replace` is set")
        mesh.kill("alpha")
        serve("--restore", copy)
        says(mesh, "alpha", "a new log begins with the state of the backup")


def test_the_survivor_that_knows_most_gives_the_backup():
    with Log(5) as log:
        log.begin(*log.names)
        log.wait_complete()
        log.kill("alpha")
        index = wait_until(
            lambda: (done := log.append("precious")).code == 0 and done.json["index"],
            20,
            "an append",
        )
        wait_until(lambda: log.member("bravo", "bravo")["match_index"] >= index, 20, "bravo has it")
        for name in log.names[1:]:
            log.kill(name)
        log.begin("alpha", "bravo")
        refused = log.zmqnet("backup", log.dir / "copy")
        assert refused.code == 4 and "--survivors" in refused.err, refused
        done = log.zmqnet("backup", "--survivors", "--json", log.dir / "copy")
        assert done.code == 0 and done.json["via"] == "bravo" and done.json["index"] >= index, done
        assert (
            "alpha is skipped: it is not ahead of the chosen replica" in done.err
            and "echo is skipped: it does not answer" in done.err
        )
