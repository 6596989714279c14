# SPDX-License-Identifier: MIT
"""Services whose directory is used by several users: the pods of a group's volume, and root."""

import os
import stat

import pytest

from support import env, nodejs, proc, python
from support.mesh import Mesh
from support.wait import wait_until

pytestmark = [
    python.unsanitized,
    pytest.mark.limit(120),
    pytest.mark.skipif(os.geteuid() != 0, reason="only root can run as other users"),
]

GROUP = 20000
ROOT, FIRST, SECOND = 0, 10001, 10002
PROGRAMS = env.ROOT / "sdk/tests/programs"

each_language = pytest.mark.parametrize("language", ["python", "node"])


class Till:
    """A process of programs/till.py or till.mjs. Its first line is a total or an error."""

    def __init__(self, mesh: Mesh, language: str, user: int, umask: int = 0o022, **options: str):
        arguments = [user, GROUP, umask, *(f"{name}={value}" for name, value in options.items())]
        if language == "python":
            program = (PROGRAMS / "till.py").read_text()
            self.proc = python.start(mesh, program, *map(str, arguments))
        else:
            self.proc = nodejs.start(mesh, "till.mjs", *map(str, arguments))
        self.said = wait_until(self.proc.out.all, 60, "the first call")[0]

    def end(self) -> str:
        self.proc.kill()
        return self.said


def make_directory(mesh: Mesh, name: str, owner: int, group: int, mode: int):
    mesh.dir.chmod(0o755)
    path = mesh.dir / name
    path.mkdir()
    os.chown(path, owner, group)
    path.chmod(mode)
    return path


def modes(top) -> set[int]:
    return {stat.S_IMODE(path.stat().st_mode) for path in top.rglob("*")}


def owners(top) -> set[int]:
    return {path.stat().st_uid for path in top.rglob("*")}


@each_language
def test_the_next_pod_continues_with_the_data_and_the_backups(language):
    umask = 0o277
    with Mesh(1, run=0) as mesh:
        volume = make_directory(mesh, "volume", ROOT, GROUP, 0o2770)
        (mesh.dir / "peers.json").unlink()
        place = {"dir": "volume/apps/till", "backups": "volume/backups"}
        first = Till(mesh, language, FIRST, umask, **place)
        assert first.said == "1"
        (backup,) = wait_until(lambda: list(volume.glob("backups/*.backup")), 60, "a backup")
        assert modes(volume / "apps") == {0o2770, 0o660}
        assert modes(volume) == {0o2770, 0o660, 0o640}
        first.end()
        (volume / "apps/till/claim.json.new").touch(0o600)  # as if a crash had left it
        assert Till(mesh, language, SECOND, umask, **place).end() == "2"
        restored = Till(mesh, language, SECOND, umask, dir="volume/restored", restore=str(backup))
        assert restored.end() in ("1", "2")  # the backup may be older than the first call


def test_a_directory_that_the_program_has_made_is_shared():
    with Mesh(1, run=0) as mesh:
        make_directory(mesh, "volume", ROOT, GROUP, 0o2770)
        make_directory(mesh, "volume/till", FIRST, GROUP, 0o2755)
        assert Till(mesh, "node", FIRST, dir="volume/till").end() == "1"
        assert Till(mesh, "node", SECOND, dir="volume/till").end() == "2"


@pytest.mark.parametrize("language, umask", [("python", 0), ("node", 0o277)])
def test_outside_a_volume_everything_is_private(language, umask):
    with Mesh(1, run=0) as mesh:
        home = make_directory(mesh, "home", FIRST, FIRST, 0o755)
        assert Till(mesh, language, FIRST, umask, dir="home/apps/till").end() == "1"
        assert modes(home) == {0o700, 0o600}


@each_language
@pytest.mark.parametrize("kind", ["managed", "peers", "keys"])
def test_a_script_of_root_calls_the_service_and_leaves_no_file(language, kind):
    with Mesh(1, run=0, keyed=kind == "keys") as mesh:
        for path in mesh.dir.rglob("*"):
            os.chown(path, FIRST, FIRST)
        home = make_directory(mesh, "home", FIRST, FIRST, 0o700)
        place = {"dir": "home"} | (
            {} if kind == "managed" else {"peers": "peers.json", "name": "alpha"}
        )

        def is_refused() -> bool:
            said = Till(mesh, language, ROOT, **place).end()
            return f"belongs to another user (uid {FIRST})" in said and "chown" not in said

        service = Till(mesh, language, FIRST, **place)
        assert service.said == "1"
        assert Till(mesh, language, ROOT, **place).end() == "2"
        assert Till(mesh, language, ROOT, replica="no", **place).end() == "3"
        assert Till(mesh, language, ROOT, replica="no", dir="home").end() == "4"
        done = proc.run(
            env.ZMQNET, "--data", home, "send", "--ordered", "-t", "20s", '{"call": "ring"}'
        )
        assert done.code == 0, done
        service.end()
        assert is_refused() and owners(home) == {FIRST}
        assert Till(mesh, language, FIRST, **place).end() == "6"


def test_the_library_and_the_command_respect_the_machine_of_another_user():
    """Client(Cluster()) is zmqnet_cluster_connect(), and `serve` is zmqnet_cluster_open()."""
    with Mesh(1, run=0) as mesh:
        home = make_directory(mesh, "home", FIRST, FIRST, 0o700)
        service = Till(mesh, "python", FIRST, dir="home")
        client = python.start(
            mesh,
            """
import zmqnet
with zmqnet.Client(zmqnet.Cluster("home"), timeout=60) as client:
    print(client.append('{"call": "ring"}').reply.decode())
""",
        )
        assert client.wait(90) == 0 and client.out.all() == ["2"], client.err.all()
        service.end()
        done = proc.run(env.ZMQNET, "serve", "--data", home, "-u", "1ms", cwd="/")
        assert done.code == 2 and "Start the replica as that user" in done.err, done
        assert owners(home) == {FIRST}


def test_root_does_not_call_a_service_of_another_mesh():
    with Mesh(1, run=0, keyed=True) as mesh, Mesh(1, run=0, keyed=True) as other:
        for path in *mesh.dir.rglob("*"), *other.dir.rglob("*"):
            os.chown(path, FIRST, FIRST)
        make_directory(mesh, "home", FIRST, FIRST, 0o700)
        assert Till(mesh, "python", FIRST, dir="home", name="alpha").said == "1"
        script = Till(mesh, "python", ROOT, dir="home", peers=str(other.path), replica="no")
        assert "belongs to another user" in script.end()


def test_root_keeps_its_own_service_in_the_directory_of_a_user():
    """As in a container, with a bind mount."""
    with Mesh(1, run=0) as mesh:
        make_directory(mesh, "mount", FIRST, FIRST, 0o755)
        assert Till(mesh, "python", ROOT, dir="mount").end() == "1"
        assert Till(mesh, "python", ROOT, dir="mount").end() == "2"
