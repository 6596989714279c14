# SPDX-License-Identifier: MIT
"""Which clients a mesh without keys admits. Each host is a network namespace."""

import contextlib
import json
import socket
import sys
import threading
from collections.abc import Iterator

import pytest

from support import env, netns, nodejs, python, wire
from support.mesh import NEVER, Mesh
from support.wait import wait_until

hosts = pytest.mark.needs("network namespaces")
STRANGER = "charlie"
OPEN = {"ZMQNET_SECURITY": "none"}


class Hosts(netns.NetnsMesh):
    """The peers file lists alpha and bravo, but not the third host. No replica runs yet."""

    def __init__(self) -> None:
        super().__init__(3, run=0)
        self.edit_peers(lambda file: file["replicas"].pop())

    def locate(self, name: str, host: str) -> None:
        address = f"{host}:{netns.PORT}"
        self.edit_peers(
            lambda file: file["replicas"][self.names.index(name)].update(address=address)
        )

    def reload(self) -> None:
        done = self.zmqnet("reload", "-n", "alpha")
        assert done.code == 0, done

    def add_address(self, name: str, address: str, device: str = "eth0") -> None:
        options = ["nodad"] if ":" in address else []
        assert self.run_at(name, "ip", "addr", "add", address, "dev", device, *options).code == 0

    def plain(self, at: str, sort: str = "req", host: str = "") -> wire.Client:
        """A plain ZeroMQ client of alpha."""
        with self.at(at):
            return wire.Client(netns.PORT, sort, host or self.address["alpha"])

    def admits(self, at: str, host: str = "") -> bool:
        with self.plain(at, host=host) as client:
            return is_admitted(client)


def is_admitted(client: wire.Client) -> bool:
    answer = client.ask(wire.body(kind=wire.proto().STATUS, origin=client.origin, seq=1), 30)
    assert answer.HasField("status") or names_the_cures(answer.message.decode()), answer
    return answer.HasField("status")


def names_the_cures(text: str) -> bool:
    return "zmqnet keys init" in text and '"security": "none"' in text


def fields_of(message) -> set[str]:
    return {field.name for field, _ in message.ListFields()}


@pytest.mark.quick
@hosts
def test_only_the_hosts_of_the_peers_file_are_admitted():
    with Hosts() as mesh:
        mesh.start("alpha")
        assert mesh.admits("alpha")
        assert mesh.admits("bravo"), "although its replica is down"
        refused = mesh.zmqnet("send", "-t", NEVER, "foreign", at=STRANGER)
        assert refused.code == 7 and names_the_cures(refused.err), refused
        [line, *_] = wait_until(
            lambda: mesh.procs["alpha"].err.matching("client.refused"), 5, "alpha logs it"
        )
        assert mesh.address[STRANGER] in line and names_the_cures(line)
        mesh.finish()
        assert not mesh.deliveries("alpha") and not mesh.procs["alpha"].err.matching("mesh.open")


@hosts
def test_every_command_tells_a_stranger_the_cures():
    with Hosts() as mesh:
        for name in "alpha", "bravo":
            mesh.start(name, args=("--data", mesh.dir / name, "--create"))
        for command in (
            ("send", "--ordered", "text"),
            ("send", "-n", "bravo", "text"),
            ("query", "text"),
            ("query", "--watch", "text"),
            ("status",),
            ("status", "-n", "alpha"),
            ("wait", "-t", NEVER),
            ("wait", "--log", "-t", NEVER),
            ("reload",),
            ("backup", "copy.backup"),
            ("sql", "SELECT 1"),
            ("discard", "--all", "--state", "any"),
            ("trace", "8f3c21d09ab4e671-1"),
        ):
            done = mesh.zmqnet(*command, at=STRANGER)
            said = done.out + done.err
            assert done.code == 7, done
            assert names_the_cures(said) or "requires keys, or security set to none" in said, done


@hosts
def test_a_plain_client_of_a_stranger_gets_only_a_text():
    proto = wire.proto()
    with Hosts() as mesh:
        mesh.start("alpha")
        with mesh.plain(STRANGER) as client:
            for message in (
                wire.body(type=proto.SINGLE, message=b"from a legacy client"),
                wire.body(type=proto.BOUNCE, sender="bravo", message=b"from a legacy replica"),
                wire.body(kind=proto.HELLO, version=1, incarnation=client.origin),
                wire.body(kind=proto.PING, sender="bravo", seq=1),
                wire.body(kind=proto.STATUS, sender="bravo", origin=client.origin, seq=1),
                wire.body(kind=proto.LONG_POLL, seq=1),
                client.submit_body("submitted"),
            ):
                answer = client.ask(message)
                assert answer.type == proto.ERROR and names_the_cures(answer.message.decode())
                assert fields_of(answer) <= {"type", "kind", "origin", "seq", "code", "message"}
        mesh.finish()
        assert not mesh.deliveries("alpha")


@hosts
def test_the_name_of_a_replica_gains_a_stranger_nothing():
    proto = wire.proto()
    with Hosts() as mesh:
        mesh.start("alpha")
        with mesh.plain(STRANGER) as client:
            for name in "bravo", "alpha", "nobody":
                hello = wire.body(kind=proto.HELLO, sender=name, version=1, incarnation=7, seq=1)
                answer = client.ask(hello, 30)
                assert answer.type == proto.ERROR and b"alpha" not in answer.message
                assert fields_of(answer) == {"type", "kind", "code", "message"}
                assert not is_admitted(client)


@hosts
def test_replicas_link_whatever_their_source_addresses():
    """Each replica is listed at a second address, from which its connections do not come."""
    with Hosts() as mesh:
        for number, name in enumerate(("alpha", "bravo"), 101):
            mesh.address[name] = f"{netns.NETWORK}.{number}"
            mesh.add_address(name, f"{mesh.address[name]}/24")
            mesh.locate(name, mesh.address[name])
        mesh.start("alpha", "bravo")
        mesh.linked()
        assert mesh.zmqnet("send", "-n", "alpha", "-q", "all", "-t", "20s", "text").code == 0
        assert not mesh.admits("bravo")


@hosts
@pytest.mark.needs("IPv6")
def test_all_forms_of_addresses_are_recognised():
    with Hosts() as mesh:
        for number, name in enumerate(mesh.names, 1):
            mesh.add_address(name, f"fd00::{number}/64")
        mesh.add_address("alpha", "198.19.0.1/32", "lo")
        mesh.locate("bravo", f"[::ffff:{mesh.address['bravo']}]")
        mesh.start("alpha")
        assert mesh.admits("bravo")
        assert mesh.admits("alpha", f"198.19.0.1:0;{mesh.address['alpha']}"), "another interface"

        mesh.locate("alpha", "[fd00::1]")
        mesh.locate("bravo", "[fd00::2]")
        assert mesh.end("alpha") == 0
        mesh.start("alpha")
        assert [mesh.admits(at, "[fd00::1]") for at in mesh.names] == [True, True, False]


@hosts
def test_a_reload_changes_who_is_admitted_on_open_connections():
    with Hosts() as mesh:
        mesh.start("alpha")
        hash_before = mesh.zmqnet("check", "--json").json["peers_hash"]
        with mesh.plain(STRANGER) as client:
            assert not is_admitted(client)
            mesh.edit_peers(lambda file: file.update(security="none"))
            mesh.reload()
            assert is_admitted(client)
            assert mesh.zmqnet("check", "--json").json["peers_hash"] == hash_before
            wait_until(lambda: mesh.procs["alpha"].err.matching("mesh.open"), 5, "the warning")

            mesh.edit_peers(lambda file: file.pop("security"))
            with client.socket.get_monitor_socket(wire.zmq.EVENT_DISCONNECTED) as disconnects:
                mesh.reload()
                assert disconnects.poll(30_000)
            assert not mesh.admits(STRANGER)

        mesh.locate("bravo", mesh.address[STRANGER])
        mesh.reload()
        assert mesh.admits(STRANGER) and not mesh.admits("bravo")


# ---- names ----


class NameServer:
    """Gives every name the IPv4 address `address`. With None, no name exists."""

    def __init__(self, udp: socket.socket) -> None:
        self.address: str | None = None
        self.is_answering = threading.Event()
        self.is_answering.set()
        self.is_closed = False
        self._udp = udp

    def serve(self) -> None:
        while not self.is_closed:
            with contextlib.suppress(TimeoutError):
                query, asker = self._udp.recvfrom(512)
                self.is_answering.wait()
                self._udp.sendto(self._answer(query), asker)

    def _answer(self, query: bytes) -> bytes:
        """RFC 1035, section 4.1."""
        address = self.address
        question = query[12 : query.index(0, 12) + 5]
        record = b""
        if address and question.endswith(b"\0\1\0\1"):
            record = bytes.fromhex("c00c 0001 0001 00000000 0004") + socket.inet_aton(address)
        flags = b"\x81\x80" if address else b"\x81\x83"
        return query[:2] + flags + bytes([0, 1, 0, bool(record), 0, 0, 0, 0]) + question + record


@pytest.fixture(name="named")
def _named() -> Iterator[tuple[Hosts, NameServer]]:
    """Alpha runs, and knows bravo by a name that does not exist yet."""
    with Hosts() as mesh:
        with mesh.at("alpha"):
            udp = socket.socket(type=socket.SOCK_DGRAM)
        udp.bind(("127.0.0.1", 53))
        udp.settimeout(0.1)
        names = NameServer(udp)
        thread = threading.Thread(target=names.serve)
        thread.start()
        try:
            mesh.locate("bravo", "bravo.test")
            (mesh.dir / "resolv.conf").write_text("nameserver 127.0.0.1\noptions timeout:30\n")
            mount = 'mount --bind resolv.conf /etc/resolv.conf && exec "$@"'
            serve = [env.ZMQNET, "serve", "-n", "alpha"]
            mesh.start("alpha", argv=["unshare", "-m", "sh", "-c", mount, "sh", *serve])
            yield mesh, names
        finally:
            names.is_closed = True
            names.is_answering.set()
            thread.join()
            udp.close()


@hosts
@pytest.mark.needs("mounts")
def test_admission_follows_the_name_service(named):
    mesh, names = named
    assert not mesh.admits("bravo")
    names.address = mesh.address["bravo"]
    assert mesh.admits("bravo") and not mesh.admits(STRANGER)
    names.address = mesh.address[STRANGER]
    assert mesh.admits(STRANGER) and not mesh.admits("bravo")
    names.address = None
    wait_until(lambda: not mesh.admits(STRANGER), 30, "a deleted name admits nobody")


@hosts
@pytest.mark.needs("mounts")
def test_messages_wait_in_order_for_a_slow_lookup(named):
    mesh, names = named
    names.is_answering.clear()
    texts = [f"message {number}" for number in range(5)]

    def has_received() -> bool:
        listed = mesh.run_at("alpha", "ss", "-Htin", "dst", mesh.address["bravo"]).out
        received = [int(word[15:]) for word in listed.split() if word[:15] == "bytes_received:"]
        return sum(received) > 5000

    with mesh.plain("bravo", "dealer") as client:
        for text in texts:
            client.send(client.submit_body(text.ljust(1000), quorum=1))
        wait_until(has_received, 30, "the messages have arrived")
        assert mesh.admits("alpha") and not mesh.deliveries("alpha")
        names.address = mesh.address["bravo"]
        names.is_answering.set()
        assert [client.recv(30).code for _ in texts] == [0] * len(texts)
    mesh.finish()
    assert [delivery.text.strip() for delivery in mesh.deliveries("alpha")] == texts


# ---- the setting, and keys ----


@hosts
def test_introducing_keys_admits_no_stranger_without_one():
    with Hosts() as mesh:
        mesh.edit_peers(lambda file: file.update(security="moving"))
        mesh.make_keys()
        mesh.start("alpha")
        assert mesh.admits("bravo") and not mesh.admits(STRANGER)
        assert mesh.zmqnet("send", "-q", "1", "-t", "20s", "with a key", at=STRANGER).code == 0

        assert mesh.end("alpha") == 0
        mesh.environment = OPEN
        mesh.start("alpha")
        assert mesh.admits(STRANGER)
        mesh.edit_peers(lambda file: file.update(security="required"))
        refused = mesh.zmqnet("reload", "-n", "alpha")
        assert refused.code != 0 and "ZMQNET_SECURITY" in refused.out + refused.err, refused


def test_none_never_weakens_keys():
    with Mesh(1, run=0) as mesh:
        mesh.edit_peers(lambda file: file.update(security="none"))
        assert "anyone who can reach" in mesh.zmqnet("check").out
        mistyped = mesh.zmqnet("serve", "-n", "alpha", extra_env={"ZMQNET_SECURITY": "required"})
        assert mistyped.code == 2 and "ZMQNET_SECURITY" in mistyped.err, mistyped

        mesh.make_keys()
        assert "security" not in json.loads(mesh.path.read_text())
        assert "keys are required" in mesh.zmqnet("check").out
        refused = mesh.zmqnet("serve", "-n", "alpha", extra_env=OPEN)
        assert refused.code == 2 and "ZMQNET_SECURITY=none" in refused.err, refused

        mesh.edit_peers(lambda file: file.update(security="none"))
        checked = mesh.zmqnet("check")
        assert checked.code == 2 and "contradicts the keys" in checked.out, checked


def test_the_variable_never_opens_a_managed_cluster():
    with Mesh(1, run=0) as mesh:
        mesh.path.unlink()
        serve = [env.ZMQNET, "serve", "-n", "alpha", "--data", "alpha", "--create"]
        serve += ["--listen", f"127.0.0.1:{mesh.port['alpha']}"]
        refused = mesh.spawn(*serve, extra_env=OPEN)
        assert refused.wait() == 2 and "ZMQNET_SECURITY=none" in refused.err.text()
        mesh.start("alpha", argv=serve)


PYTHON = """
import signal, sys, zmqnet
if sys.argv[1] == "replica":
    replica = zmqnet.Replica("peers.json", "alpha")
    replica.handler(lambda message: None)
    with replica:
        print("ready alpha")
        signal.sigwait([signal.SIGINT])
with zmqnet.Client("peers.json") as client:
    client.send(b"text", quorum=1, timeout=100)
"""
NODE = """
import { Client, Replica } from "zmqnet";
if (process.argv[2] === "replica") {
    const replica = new Replica("peers.json", "alpha");
    console.log("ready alpha");
    for await (const message of replica) message.answer();
} else {
    const client = new Client("peers.json");
    await client.send("text", { quorum: 1, timeout: 100000 });
    await client.close();
}
"""


@hosts
@python.unsanitized
@pytest.mark.parametrize("language", ["python", "node"])
def test_the_packages_explain_a_refusal_and_obey_the_variable(language):
    with Hosts() as mesh:
        program = [sys.executable, "-c", PYTHON]
        if language == "node":
            nodejs.install(mesh)
            (mesh.dir / "program.mjs").write_text(NODE)
            program = ["node", "program.mjs"]
        for environment in {}, OPEN:
            mesh.environment = python.ENVIRONMENT | environment
            mesh.start("alpha", argv=[*program, "replica"])
            done = mesh.run_at(STRANGER, *program, "client", extra_env=python.ENVIRONMENT)
            assert done.code == 0 if environment else names_the_cures(done.err), done.err
            mesh.kill("alpha")


SERVICE_IN_PYTHON = """
import dataclasses, zmqnet
@dataclasses.dataclass
class Counter:
    total: int = 0
    @zmqnet.command
    def add(self) -> None:
        self.total += 1
zmqnet.open(Counter, peers="peers.json")
"""
SERVICE_IN_NODE = """
import { open, service } from "zmqnet";
const Counter = service({ name: "Counter", state: () => ({}), commands: { add() {} } });
await open(Counter, { peers: "peers.json" });
"""


@hosts
@python.unsanitized
def test_a_stranger_does_not_wait_for_a_service():
    with Hosts() as mesh:
        mesh.start("alpha")
        nodejs.install(mesh)
        (mesh.dir / "program.mjs").write_text(SERVICE_IN_NODE)
        for program in [sys.executable, "-c", SERVICE_IN_PYTHON], ["node", "program.mjs"]:
            done = mesh.run_at(STRANGER, *program, extra_env=python.ENVIRONMENT)
            assert done.code == 1 and names_the_cures(done.err), done.err
