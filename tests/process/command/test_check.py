# SPDX-License-Identifier: MIT
"""`check`: all errors of a peers file, each with its location."""

import copy
import json
import re

import pytest

from support.env import ROOT
from support.mesh import Mesh, peers_text
from support.proc import zmqnet
from support.wait import wait_until

GOOD = json.loads(peers_text({"alpha": 3264, "bravo": 3265, "charlie": 3266}))


def changed(path, value=None):
    """The good file with a changed value; None removes the value."""
    file = copy.deepcopy(GOOD)
    *way, last = path
    at = file
    for step in way:
        at = at[step]
    if value is None:
        del at[last]
    else:
        at[last] = value
    return json.dumps(file, indent=2)


def without_address(i, **values):
    file = copy.deepcopy(GOOD)
    replica = file["replicas"][i]
    for key in ("address", "ipaddr", "port"):
        del replica[key]
    replica.update(values)
    return json.dumps(file, indent=2)


# name: (content of the file, parts of the error in this order); tests/unit/mesh/peers/test_peers.c has all sentences
BAD = {
    "port above the range": (
        without_address(1, ipaddr="127.0.0.1", port=70000),
        ["replicas[1].port: 70000 is not a port (1..65535)"],
    ),
    "no replicas": (changed(("replicas",)), ["replicas", "missing"]),
    "truncated": (json.dumps(GOOD, indent=2)[:200], [":11:17:", "premature end of input"]),
    "not UTF-8": (b'{"replicas": [{"name": "al\xffpha"}]}', ["not valid UTF-8"]),
}


def warnings(path):
    """The output of `check` for a file without errors."""
    done = zmqnet("check", "-p", path)
    assert done.code == 0, done
    return [line for line in (done.out + done.err).splitlines() if ": warning: " in line]


@pytest.mark.parametrize("content, texts", BAD.values(), ids=BAD)
@pytest.mark.quick
def test_a_bad_file_is_refused_with_the_reason(tmp_path, content, texts):
    path = tmp_path / "peers.json"
    path.write_bytes(content if isinstance(content, bytes) else content.encode())
    done = zmqnet("check", "-p", path)
    assert done.code == 2, done
    said = done.out + done.err
    in_order = ".*".join(re.escape(text) for text in ["peers.json"] + texts)
    assert re.search(in_order, said), (in_order, said)


def test_all_errors_are_reported_at_once(tmp_path):
    file = copy.deepcopy(GOOD)
    file["replicas"][0]["name"] = ""
    file["replicas"][1]["port"] = 70000
    file["replicas"][2]["pid"] = 1000
    path = tmp_path / "peers.json"
    path.write_text(json.dumps(file))
    done = zmqnet("check", "-p", path)
    assert done.code == 2, done
    for text in ("replicas[0].name", "replicas[1].port", "replicas[2].pid"):
        assert len([line for line in (done.out + done.err).splitlines() if text in line]) == 1, done


def test_a_count_that_disagrees_is_a_warning(tmp_path):
    path = tmp_path / "peers.json"
    path.write_text(changed(("info", "num_replicas"), 4))
    done = zmqnet("check", "-p", path)
    assert done.code == 0, done
    assert "num_replicas" in done.out + done.err


@pytest.mark.parametrize("kind", ["missing", "directory", "huge"])
def test_an_unreadable_file_is_refused(tmp_path, kind):
    path = tmp_path / "peers.json"
    if kind == "directory":
        path.mkdir()
    elif kind == "huge":
        path.write_bytes(b" " * (2 << 20))
    done = zmqnet("check", "-p", path)
    assert done.code == 2, done
    assert "peers.json: " in done.out + done.err, done


def test_errors_are_reported_as_json(tmp_path):
    path = tmp_path / "peers.json"
    path.write_text("{}")
    done = zmqnet("check", "--json", "-p", path)
    assert done.code == 2, done
    assert done.json["ok"] is False and "replicas" in done.out


def test_every_command_shows_all_errors(tmp_path):
    path = tmp_path / "peers.json"
    path.write_text(json.dumps({"replicas": [{"name": "é" * 60} for _ in range(60)]}))
    found = [finding["text"] for finding in zmqnet("check", "--json", "-p", path).json["findings"]]
    done = zmqnet("status", "--json", "-p", path)
    assert done.code == 2, done
    assert done.json["error"]["message"] == found[0]
    assert len(found) >= 120 and done.err.splitlines() == [f"zmqnet: {text}" for text in found]


def test_terminal_escapes_in_a_path_are_not_printed(tmp_path):
    path = tmp_path / "peers\x1b[31m.json"
    for command in (
        ["check"],
        ["status", "-t", "50ms"],
        ["send", "-n", "alpha", "-t", "50ms", "hi"],
    ):
        for content in (None, "{}", json.dumps(GOOD)):
            if content is not None:
                path.write_text(content)
            done = zmqnet(*command, "-p", path)
            assert "\x1b" not in done.out + done.err, done
            path.unlink(missing_ok=True)


@pytest.mark.parametrize(
    "content",
    [
        json.dumps(GOOD),
        changed(("info",)),
        changed(("replicas", 0, "rack"), "b12"),
        changed(("replicas", 1) + ("ports",), {"pub": 4300, "rack": "b12"}),
        without_address(1, ipaddr="127.0.0.1", port=3265),
        without_address(1, address="[::1]:3265"),
    ],
    ids=["seed", "without info", "unknown key", "ports", "ipaddr and port", "IPv6"],
)
def test_a_good_file_is_accepted(tmp_path, content):
    path = tmp_path / "peers.json"
    path.write_text(content)
    done = zmqnet("check", "-p", path)
    assert done.code == 0, done


@pytest.mark.parametrize(
    "path, hint",
    [
        (("replicas", 2, "zones"), 'Did you mean "zone"?'),
        (("replicas", 2, "role"), "The known keys are name, address, "),
        (("replicas", 2, "may"), ""),  # is known elsewhere
    ],
)
def test_unknown_key_is_warned_of(tmp_path, path, hint):
    file = tmp_path / "peers.json"
    file.write_text(changed(path, "witness"))
    done = zmqnet("check", "--json", "-p", file)
    (finding,) = done.json["findings"]
    assert done.code == 0 and finding["level"] == "warning", done
    assert f"{path[-1]}: unknown key, ignored. {hint}" in finding["text"]


def test_unknown_variable_is_warned_of():
    known = {"ZMQNET_REPLACE": "1", "ZMQNET_HTTP_TOKEN": "file", "ZMQNETWORK": "1"}
    unknown = {"ZMQNET_LIBRARY": "secret", "ZMQNET_\x1b" + "X" * 500: "secret"}
    done = zmqnet("check", "-p", ROOT / "peers.json", extra_env=known | unknown)
    assert done.code == 0 and done.out.count("warning") == 1, done
    assert "unknown variables are ignored: ZMQNET_LIBRARY, ZMQNET_?XXX" in done.out
    assert "secret" not in done.out and "\x1b" not in done.out


def test_a_similar_key_beside_the_known_key_is_only_a_warning(tmp_path):
    def check(*replicas):
        path = tmp_path / "peers.json"
        path.write_text(json.dumps({"replicas": replicas}))
        return zmqnet("check", "-p", path)

    alpha = {"name": "alpha", "ipaddr": "127.0.0.1", "ipaddr6": "::1", "port": 3264}
    done = check(alpha)
    assert done.code == 0 and "ipaddr6: unknown key, ignored" in done.out, done
    assert check(alpha | {"Port": 3265}).code == 2
    assert check(alpha, {"name": "bravo", "address": "localhost:3265", "ipaddr6": "::1"}).code == 2


def test_a_near_miss_of_a_variable_is_an_error():
    done = zmqnet("check", "-p", ROOT / "peers.json", extra_env={"ZMQNET_REPLCE": "secret"})
    assert done.code == 2 and "Did you mean ZMQNET_REPLACE?" in done.err, done
    assert "secret" not in done.err


def test_start_warns_of_typos():
    with Mesh(1, run=0) as mesh:
        mesh.edit_peers(lambda file: file["replicas"][0].update(leader="first"))
        alpha = mesh.spawn_zmqnet("serve", "-n", "alpha", extra_env={"ZMQNET_PORT": "1"})
        mesh.adopt("alpha", alpha)
        mesh.wait_ready("alpha")  # the warnings come before it handles SIGTERM
        wait_until(
            lambda: alpha.err.matching("leader: unknown key") and alpha.err.matching("ZMQNET_PORT"),
            10,
            "both warnings",
        )


def test_the_shipped_file_has_no_warnings():
    done = zmqnet("check", "-p", ROOT / "peers.json")
    assert done.code == 0 and "warning" not in done.out + done.err, done


@pytest.mark.parametrize("count, text", [(1, ": 1 replica: alpha "), (2, ": 2 replicas: alpha ")])
def test_counts_have_the_right_noun(tmp_path, count, text):
    path = tmp_path / "peers.json"
    path.write_text(peers_text(dict([("alpha", 3264), ("bravo", 3265)][:count])))
    done = zmqnet("check", "-p", path)
    assert done.code == 0 and text in done.out, done


def test_port_in_the_ephemeral_range_is_warned_of(tmp_path):
    """A reconnecting loopback socket can connect to itself at such a port."""
    path = tmp_path / "peers.json"
    path.write_text(peers_text({"alpha": 40000, "bravo": 3265}))
    warned = warnings(path)
    assert len(warned) == 1 and "alpha: port 40000 is" in warned[0], warned


def test_a_witness_is_shown(tmp_path):
    (tmp_path / "peers.json").write_text(changed(["replicas", 2, "log"], "witness"))
    done = zmqnet("-p", tmp_path / "peers.json", "check")
    assert ":3265, charlie 127.0.0.1:3266 (witness);" in done.out, done
