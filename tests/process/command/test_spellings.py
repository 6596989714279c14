# SPDX-License-Identifier: MIT
"""Addresses and peers files as people write them give the clean result, or a precise error."""

from pathlib import Path

import pytest

from support import env, ports
from support.mesh import Mesh
from support.proc import zmqnet
from support.wait import wait_until
from support.web import Web

CLEAN = '{"replicas": [\n{"name": "alpha", "address": "localhost:3264"}\n]}\n'


def check(directory: Path, text: str, encoding: str = "utf-8"):
    (directory / "peers.json").write_text(text, encoding=encoding)
    return zmqnet("check", "-p", directory / "peers.json")


@pytest.mark.parametrize("address", [" localhost:3264 ", "tcp://LOCALHOST:3264"])
def test_a_respelt_address_keeps_the_hash(tmp_path: Path, address: str) -> None:
    clean = check(tmp_path, CLEAN)
    respelt = check(tmp_path, CLEAN.replace("localhost:3264", address))
    assert (respelt.code, respelt.out) == (0, clean.out), respelt
    assert check(tmp_path, CLEAN.replace("3264", "3265")).out != clean.out


@pytest.mark.parametrize(
    "old, new, cause",
    [
        ("[\n", "[ // ours\n", "comments"),
        ("]}\n", "]}\n# the end", "comments"),
        ('"}\n', '"},\n', "trailing comma"),
        ('3264"', '3264",', "trailing comma"),
        ('"alpha",', '"al\\"pha"', "a comma is missing"),
        ('"}\n', '"} {}', "a comma is missing"),
        ('"name":', '"name"', "a colon or a comma is missing"),
        ('"alpha"', "'alpha'", "single quotes"),
        ('"name"', "\u201cname\u201d", "typographic quotes"),
        ('3264"', "3264", "no closing double quote"),
        ('"name"', "name", "not in quotes"),
        (": [", ":\u00a0[", "no-break space"),
        ("]}", "]", "missing closing bracket"),
        ('"alpha"', "NaN", "NaN or Infinity"),
        ("alpha", "\\u0000", "NUL character"),
        ("]}", "]}}", "more text follows"),
        ('"alpha"', '" alpha"', "white space"),
        ("localhost", "127.0.0.010", "octal"),
        ('"replicas"', '"Security": "required", "replicas"', 'Did you mean "security"?'),
        ('"name"', '"keys": [], "name"', 'Did you mean "key"?'),
    ],
)
def test_an_error_names_its_cause(tmp_path: Path, old: str, new: str, cause: str) -> None:
    done = check(tmp_path, CLEAN.replace(old, new))
    assert done.code == 2 and cause in done.out + done.err, done


@pytest.mark.parametrize("encoding", ["utf-16", "utf-16-le", "utf-16-be", "utf-32", "latin-1"])
def test_another_encoding_is_named(tmp_path: Path, encoding: str) -> None:
    done = check(tmp_path, CLEAN.replace("alpha", "\u00e4lpha"), encoding)
    assert done.code == 2 and "Save it as UTF-8" in done.out + done.err, done


def test_the_keys_of_other_programs_are_only_warned_of(tmp_path: Path) -> None:
    keys = "id", "hostname", "description", "comment", "zones", "tags", "ports", "ip", "addresses"
    extra = "".join(f'"{key}": 1, ' for key in keys)
    done = check(tmp_path, CLEAN.replace('"name"', extra + '"name"'))
    assert done.code == 0 and done.out.count("unknown key, ignored") == len(keys), done


def test_the_options_of_a_managed_machine_take_urls() -> None:
    with Mesh(1, run=0) as mesh:
        web = Web(mesh)
        [port] = ports.take(1)
        mesh.path.unlink()
        serve = "serve", "-n", "alpha", "--data", mesh.dir / "data", "--create"
        for option in "--listen", "--advertise":
            done = zmqnet(*serve, option, "127.0.0.010", cwd=mesh.dir)
            assert done.code == 2 and "octal" in done.err, done
        alpha = mesh.spawn(
            *(env.ZMQNET, *serve, "--listen", f" tcp://LOCALHOST:{port}"),
            *(
                "--advertise",
                "tcp://127.0.0.1 ",
                "--http",
                f"http://localhost:{web.port['alpha']}/",
            ),
        )
        wait_until(lambda: alpha.out.matching(f"^ready alpha .*:{port} "), 20, "alpha is ready")
        assert web.get("alpha", "/livez").code == 200
