# SPDX-License-Identifier: MIT
"""The matrix of `status` from every node: partitions, a replica that dies, and a
false report."""

import pytest

from support import env, ports, wire
from support.fake import FakeReplica
from support.load import Load, REST_S
from support.mesh import Mesh, peers_text
from support.proxied import ProxiedMesh
from support.wait import wait_until

ONE_WAY = (
    "alpha cannot reach bravo (connection refused{})\n"
    "bravo cannot reach alpha (cannot connect back)\n"
)
MAJORITY = -1


def write_file(mesh, name, **elsewhere):
    """A peers file like that of the mesh, with other ports for some replicas."""
    path = mesh.dir / f"{name}.json"
    path.write_text(peers_text({**mesh.port, **elsewhere}))
    return path


def start_with(mesh, name, **elsewhere):
    path = write_file(mesh, name, **elsewhere)
    mesh.start(name, argv=[env.ZMQNET, "-p", path, "serve", "-n", name])
    return path


def status(mesh, path=None):
    """`status` with its own peers file; the last -p counts."""
    return mesh.zmqnet("status", "-p", path or mesh.path)


def wait_says(mesh, text, path=None):
    def says():
        done = status(mesh, path)
        return done if text in done.out else None

    return wait_until(says, 10, f"status says: {text}")


def wait_for_gossip(mesh, name, who):
    """Return when replica `who` has told `name` that it reaches all."""

    def told():
        rows = {row.name: row.connections for row in client.status().heard}
        return set(rows.get(who, b"")[::2]) == {2, 4}

    with mesh.client(name) as client:
        wait_until(told, 5, f"{name} is told by {who} that it reaches all")


@pytest.mark.quick
def test_one_way_partition_is_named_from_any_node():
    """alpha dials bravo at a port where nobody listens, so the pair has no connection. The answers
    of all replicas show the cause, and alpha's own answer shows the port."""
    with Mesh(run=0) as mesh:
        (nowhere,) = ports.take(1)
        start_with(mesh, "alpha", bravo=nowhere)
        mesh.start("bravo", "charlie")
        mesh.linked("bravo", "charlie")
        told_by_alpha = ONE_WAY.format(f", 127.0.0.1:{nowhere}")
        seen = wait_says(mesh, told_by_alpha)
        assert seen.code == 3, seen
        assert "largest fully connected group: 2/3, alpha, charlie\n" in seen.out, seen
        assert "fix first: alpha -> bravo (connection refused" in seen.out, seen
        assert "3/3 replicas answer\n" in seen.out, seen
        mesh.reports("link_down", "alpha", f"127.0.0.1:{nowhere}")
        mesh.reports("peers_file_differs", "alpha", needs_person=False)
        says = mesh.zmqnet("status", "--json").json
        assert says["broken_links"] == [
            {"from": "alpha", "to": "bravo", "cause": "connection refused"},
            {"from": "bravo", "to": "alpha", "cause": "cannot connect back"},
        ]
        assert says["fix_first"] == says["broken_links"][0]
        at_alpha = wait_says(mesh, told_by_alpha, mesh.dir / "alpha.json")
        assert at_alpha.code == 3 and "2/3 replicas answer\n" in at_alpha.out, at_alpha
        views = {
            "alpha": f"alpha cannot reach bravo (connection refused, 127.0.0.1:{nowhere})\n",
            "bravo": ONE_WAY.splitlines(True)[1],
            "charlie": ONE_WAY.format(""),
        }
        for only, says in views.items():
            others = dict(zip(mesh.names, ports.take(3)))
            del others[only]
            done = wait_says(mesh, says, write_file(mesh, f"only-{only}", **others))
            assert done.code == 3 and "1/3 replicas answer\n" in done.out, done


def test_link_that_falls_silent_and_heals_under_load():
    """No byte passes between alpha and bravo while bravo broadcasts; then the link heals."""
    with ProxiedMesh() as mesh:
        wait_says(mesh, "all replicas reach each other\n")
        only_charlie = write_file(
            mesh, "only-charlie", **dict(zip(("alpha", "bravo"), ports.take(2)))
        )
        with Load(mesh, ["bravo"], REST_S, quorum=MAJORITY) as load:
            for link in mesh.between("alpha", "bravo"):
                link.stall()
            wait_says(mesh, "alpha cannot reach bravo (")
            assert wait_says(mesh, "\nbravo cannot reach alpha").code == 3
            wait_says(mesh, "\nbravo cannot reach alpha", only_charlie)
            for link in mesh.between("alpha", "bravo"):
                link.heal()
            assert wait_says(mesh, "all replicas reach each other\n").code == 0
        assert all(one.answer and one.answer.code == 0 for one in load.asked())


def test_an_even_partition_has_no_majority():
    with Mesh(4, run=0) as mesh:
        nowhere = dict(zip(mesh.names, ports.take(4)))
        for name in mesh.names:
            side = mesh.names[:2] if name in mesh.names[:2] else mesh.names[2:]
            start_with(mesh, name, **{k: v for k, v in nowhere.items() if k not in side})
        for name, other in (("alpha", "bravo"), ("charlie", "delta")):
            mesh.wait_up(name, [other])
            mesh.wait_up(other, [name])
        done = wait_says(
            mesh,
            "alpha, bravo cannot reach charlie, delta (connection refused)\n"
            "charlie, delta cannot reach alpha, bravo (connection refused)\n",
        )
        assert done.code == 4, done
        assert "largest fully connected group: 2/4, alpha, bravo\n" in done.out, done
        assert "replicas that reach a majority (3/4): none\n" in done.out, done


def test_killed_replica_reaches_nobody():
    """Earlier reports of the dead replica do not count."""
    with Mesh() as mesh:
        wait_for_gossip(mesh, "alpha", "charlie")
        mesh.kill("charlie")

        def dead():
            done = status(mesh)
            assert "charlie reaches" not in done.out, done
            return "no replica reaches charlie (connection refused" in done.out and done

        done = wait_until(dead, 2, "status says that nobody reaches charlie")
        assert done.code == 3, done
        assert (
            "fix first: charlie: start charlie with its usual program and options\n" in done.out
        ), done


def test_a_lie_about_connections_misleads_only_its_reader():
    """The last report has the wrong length, so the one before counts."""
    with Mesh(run=2) as mesh, FakeReplica(mesh, "charlie") as fake:
        mesh.wait_up("bravo", mesh.names)
        names_hash = 0xCBF29CE484222325
        for byte in b"alpha\nbravo\ncharlie\n":
            names_hash = (names_hash ^ byte) * 0x100000001B3 % 2**64
        kinds = wire.proto()

        def is_heard(reports):
            """Reports expire, so all are sent again if the machine stalls meanwhile."""
            for connections in reports:
                pong = fake.ask(
                    "bravo",
                    wire.body(
                        type=kinds.BOUNCE,
                        kind=kinds.PING,
                        sender="charlie",
                        seq=9,
                        connections=connections,
                        names_hash=names_hash,
                    ),
                )
                assert pong.names_hash == names_hash
            with mesh.client("bravo") as client:
                view = client.status()
            rows = {row.name: row.connections for row in view.heard}
            return (
                pong.connections == bytes([2, 0, 4, 0, 2, 0])
                and rows.get("charlie") == reports[0]
                and [peer.state for peer in view.peers] == [2, 4, 2]
            )

        for reports in (
            [bytes([3, 9] * 3)],
            [bytes([200, 200] * 3)],
            [bytes([200, 200] * 3), bytes([2, 0] * 2)],
        ):
            wait_until(lambda reports=reports: is_heard(reports), 5, "bravo has heard the lie")
        assert mesh.send("hello").code == 0
        assert "from     alpha" in mesh.zmqnet("status").out
        fake.say(
            "bravo",
            wire.body(type=kinds.BOUNCE, kind=kinds.PING, sender="charlie", connections=b"odd"),
        )
        mesh.wait_counted("bravo", "over_limit")


def test_status_of_many_absent_replicas_has_short_lines():
    """Sixty-four replicas: each line is short, and each replica has a line."""
    with Mesh(run=2) as mesh:
        more = dict(zip((f"r{i}" for i in range(61)), ports.take(61)))
        done = mesh.zmqnet("status", "-p", write_file(mesh, "many", **more))
        assert done.code == 4, done
        lines = done.out.splitlines()
        assert max(map(len, lines)) < 100, done
        assert "\n  alpha  -udaaaa" in done.out, done
        assert "\nlargest fully connected group: 2/64, alpha, bravo\n" in done.out, done
        for name in more:
            assert f"\n{name} " in done.out, done
