# SPDX-License-Identifier: MIT
"""Who may read and who may write over HTTP."""

import base64
from pathlib import Path

import pytest

from support import ports
from support.mesh import Mesh
from support.netns import NetnsMesh
from support.wait import wait_until
from support.web import Web

READS = "the-token-that-only-reads"
WRITES = "the-token-that-also-writes"
PRIVATE = "/", "/page.css", "/page.js", "/status", "/health", "/services", "/events", "/metrics"


def token_file(path: Path, text: str) -> Path:
    path.touch(0o600)
    path.write_bytes(text.encode())
    return path


def both_tokens(directory: Path) -> tuple[str | Path, ...]:
    """The files are as an editor on Windows saves them."""
    read = token_file(directory / "read", f"\ufeff{READS}\r\n")
    write = token_file(directory / "write", f"\r\n  {WRITES} \r\n")
    return "--http-token", read, "--http-write-token", write


def bearer(token: str) -> dict[str, str]:
    return {"Authorization": f"Bearer {token}"}


@pytest.mark.needs("network namespaces")
def test_another_host_needs_a_token_for_all_but_health_checks(tmp_path: Path) -> None:
    with NetnsMesh(2, run=0) as mesh:
        web = Web(mesh)
        mesh.start("alpha", args=("--http", f"0.0.0.0:{web.port['alpha']}"))
        mesh.start("bravo", args=("--http", f"[::]:{web.port['bravo']}", *both_tokens(tmp_path)))
        mesh.linked()

        web.host = mesh.address["alpha"]
        with mesh.at("bravo"):
            assert [web.get("alpha", path).code for path in ("/livez", "/readyz")] == [200, 200]
            assert {web.open("alpha", "GET", path).status for path in PRIVATE} == {401}
            refused = web.post("alpha", "/send", "stranger", X_Forwarded_For="127.0.0.1")
            assert refused.code == 401 and "http_write_token" in refused.text, refused
            assert web.post("alpha", "/send", "stranger").code == 401
        with mesh.at("alpha"):
            assert web.post("alpha", "/send", "local").code == 200
            web.host = mesh.address["bravo"]
            assert web.get("bravo", "/metrics", **bearer(READS)).code == 200
            assert web.post("bravo", "/send", "stranger", **bearer(READS)).code == 403
            assert web.post("bravo", "/send", "writer", **bearer(WRITES)).code == 200
        mesh.wait_delivered("alpha", "writer")
        assert not mesh.procs["alpha"].out.matching("stranger")


def test_a_request_through_a_proxy_is_not_local() -> None:
    with Mesh(1, run=0) as mesh:
        web = Web(mesh)
        web.start("alpha")
        for header in {"Forwarded": "for=192.0.2.1"}, {"x_forwarded_for": "::1"}, {"Via": "1.1 a"}:
            assert web.post("alpha", "/send", "hello", **header).code == 401
            assert web.get("alpha", "/status", **header).code == 401
            assert web.get("alpha", "/livez", **header).code == 200
        assert not mesh.deliveries("alpha")


@pytest.mark.quick
def test_the_token_for_reading_does_not_write_even_on_this_machine(tmp_path: Path) -> None:
    with Mesh(1, run=0) as mesh:
        web = Web(mesh)
        web.start("alpha", args=("--http-token", token_file(tmp_path / "read", READS)))
        for path in "/send", "/send?ordered=1", "/send?to=alpha":
            refused = web.post("alpha", path, "hello", **bearer(READS))
            assert refused.code == 403 and "http_write_token" in refused.text, refused
        assert not mesh.deliveries("alpha")


def test_up_passes_both_tokens_to_its_replicas(tmp_path: Path) -> None:
    def password(token: str) -> dict[str, str]:
        return {"Authorization": "Basic " + base64.b64encode(f":{token}".encode()).decode()}

    with Mesh(1, run=0, keyed=True) as mesh:
        web = Web(mesh)
        address = f"localhost:{web.port['alpha']}"
        up = mesh.spawn_zmqnet("up", "--http", address, *both_tokens(tmp_path))
        wait_until(lambda: up.err.matching("1/1 replicas ready"), 20, "the replica is ready")
        for token in READS, WRITES:
            assert web.get("alpha", "/status", **bearer(token)).code == 200
        assert web.post("alpha", "/send", "hello", **password(WRITES)).code == 200
        asks_again = web.post("alpha", "/send", "hello", **password(READS))
        assert asks_again.code == 401 and "WWW-Authenticate" in asks_again.headers


def test_the_same_token_in_both_files_is_refused(tmp_path: Path) -> None:
    with Mesh(1, run=0) as mesh:
        done = mesh.zmqnet(
            *("serve", "-n", "alpha", "--http", f"localhost:{ports.take(1)[0]}"),
            *("--http-token", token_file(tmp_path / "read", READS)),
            *("--http-write-token", token_file(tmp_path / "write", READS + "\r\n")),
        )
        assert done.code == 2 and "different tokens" in done.err and READS not in done.err, done
