# SPDX-License-Identifier: MIT
"""The installed package for Python, as its user has it. `scripts/check/platforms python` copies this file
into an empty project, so it has nothing of tests/support."""

import dataclasses
import importlib.metadata
import json
import pathlib
import re
import socket
import ssl
import subprocess
import sys
import urllib.request

import pytest
import zmqnet
import zmqnet.testing

PACKAGE = pathlib.Path(zmqnet.__file__).parent

HANDSHAKE = """
server, client = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), ssl.create_default_context(cafile="cert.pem")
server.load_cert_chain("cert.pem", "key.pem")
there, back = ssl.MemoryBIO(), ssl.MemoryBIO()
ends = client.wrap_bio(back, there, server_hostname="localhost"), server.wrap_bio(there, back, server_side=True)
for end in ends * 3:
    try:
        end.do_handshake()
    except ssl.SSLWantReadError:
        pass
ends[0].write(b"secret")
assert ends[1].read() == b"secret"
print(ssl.OPENSSL_VERSION)
"""


class Sum:
    def __init__(self):
        self.n = 0

    def apply(self, entry):
        self.n += int(entry.body)

    def query(self, query):
        return str(self.n)

    def save(self):
        return str(self.n)

    def load(self, file):
        self.n = int(file.read())


@dataclasses.dataclass
class Line:
    item: str
    n: int


@dataclasses.dataclass
class Shop:
    stock: dict[str, int] = dataclasses.field(default_factory=dict)

    @zmqnet.command
    def add(self, item: str, n: int) -> int:
        self.stock[item] = self.stock.get(item, 0) + n
        return self.stock[item]

    @zmqnet.query
    def left(self, item: str) -> int:
        return self.stock.get(item, 0)

    @zmqnet.query
    def doubled(self, line: Line) -> Line:
        return Line(line.item, 2 * line.n)


@pytest.fixture(autouse=True)
def certificate(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    subprocess.run(
        [
            pathlib.Path(sys.base_prefix, "bin/openssl"),
            *"""req -x509 -newkey ed25519 -nodes -subj /CN=localhost
                    -addext subjectAltName=DNS:localhost -keyout key.pem -out cert.pem""".split(),
        ],
        check=True,
    )


def free_ports(n):
    """Below the ephemeral range."""
    found = []
    for port in range(24000, 25000):
        with socket.socket() as probe:
            found += [port] if probe.connect_ex(("127.0.0.1", port)) != 0 else []
        if len(found) == n:
            return found


def test_tls_is_as_without_the_package():
    said = {
        subprocess.check_output([sys.executable, "-c", imports + HANDSHAKE])
        for imports in ("import ssl", "import ssl, zmqnet", "import zmqnet, ssl")
    }
    assert len(said) == 1


def test_a_mesh_with_keys_a_log_and_http():
    http, *ports = free_ports(3)
    replicas = [
        {"name": name, "address": f"127.0.0.1:{port}"}
        for name, port in zip(("alpha", "bravo"), ports)
    ]
    pathlib.Path("peers.json").write_text(json.dumps({"replicas": replicas}))
    zmqnet.init_keys("peers.json", "keys")
    with zmqnet.Replica("peers.json", "alpha", state=Sum(), http=f"127.0.0.1:{http}") as alpha:
        with (
            zmqnet.Replica("peers.json", "bravo", state=Sum()),
            zmqnet.Client("peers.json", timeout=60) as client,
        ):
            client.append("7")
            assert alpha.read("", timeout=60).reply == b"7"
            assert urllib.request.urlopen(f"http://127.0.0.1:{http}/livez").status == 200
            exec(HANDSHAKE, {"ssl": ssl})

    loaded = set(re.findall(r" (/.*\.so.*)", pathlib.Path("/proc/self/maps").read_text()))
    is_portable = "manylinux" in importlib.metadata.distribution("zmqnet").read_text("WHEEL")
    for name in (
        ("_native.abi3", "libjansson", "libsodium", "libmicrohttpd")
        if is_portable
        else ("_native.abi3",)
    ):
        paths = [path for path in loaded if name in path]
        assert paths and all(path.startswith(str(PACKAGE)) for path in paths), paths


def test_a_typed_service_keeps_its_data():
    with zmqnet.open(Shop, timeout=60) as shop:
        assert shop.call(Shop.add, "tea", 2) == 2
    with zmqnet.open(Shop, timeout=60) as shop:
        assert shop.call(Shop.left, "tea") == 2
        # The extension builds these objects, whose layout differs between versions of Python.
        assert shop.call(Shop.doubled, Line("tea", 2)) == Line("tea", 4)
        assert zmqnet.sql(shop, "SELECT count(*) AS n FROM _work") == [{"n": 0}]
    assert zmqnet.testing.Sandbox(Shop).call(Shop.add, "tea", 2) == 2


def test_the_command_runs_with_the_bundled_libraries():
    command = pathlib.Path(sys.prefix, "bin/zmqnet")
    assert zmqnet.library_version in subprocess.check_output(
        [command, "version"], env={}, text=True
    )
    loaded = subprocess.check_output(["ldd", PACKAGE / "bin/zmqnet"], text=True)
    if PACKAGE.with_suffix(".libs").exists():
        assert re.search(rf"libsodium\S* => {re.escape(str(PACKAGE))}", loaded), loaded


def test_the_package_contains_types_and_licences():
    files = [str(file) for file in importlib.metadata.files("zmqnet")]
    assert "zmqnet/py.typed" in files
    licensed = {match[1] for file in files if (match := re.search("/licenses/([^/]+)", file))}
    assert "LICENSE" in licensed
    if any(file.startswith("zmqnet.libs/") for file in files):
        assert {
            "THIRD-PARTY.txt",
            "openssl",
            "jansson",
            "libsodium",
            "libmicrohttpd",
            "xxhash",
        } <= licensed
