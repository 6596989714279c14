# SPDX-License-Identifier: MIT
"""The shortest story that uses keys, the WAL, a forked snapshot and recovery."""

from support.log import Log, texts
from support.proc import run
from support.wait import wait_until


def smoke(*command):
    """command: zmqnet, behind whatever emulates or restricts it."""

    def zmqnet(*args):
        done = run(*command, "-p", log.path, *args, cwd=log.dir, seconds=90)
        assert done.code == 0, done

    def start():
        for name in log.names:
            log.start(name, argv=[*command, "-p", log.path, "serve", "-n", name, "--data", name])
        zmqnet("wait", "--log", "-t", "60s")

    def append(text):
        zmqnet("send", "--ordered", "-t", "60s", text)
        wait_until(
            lambda: all(text in texts(log.applied(name)) for name in log.names),
            20,
            f"all apply {text!r}",
        )

    def kill():
        for name in log.names:
            assert not log.procs[name].err.matching(" error ")
            log.kill(name)

    with Log() as log:
        zmqnet("keys", "init")
        start()
        append("in the snapshot")
        zmqnet("backup", "backup")
        append("in the WAL")
        kill()
        start()
        append("after the restart")
        replayed = [texts(log.applied(name)) for name in log.names]
        rest = ["in the WAL", "after the restart"]
        assert rest in replayed, "the replica that made the backup starts from its snapshot"
        assert all(entries in (rest, ["in the snapshot", *rest]) for entries in replayed), replayed
        zmqnet("bench", "--rate", "50", "--warmup", "1ms", "--duration", "200ms", "-t", "60s")
