# SPDX-License-Identifier: MIT
"""The README works to the letter, except for the port numbers. So do the commands of the legacy program's.

tests/install/test_readme_counters.py follows the sections that need the installed library."""

import json
import os
import re
import shlex
import sys

import pytest

from support import env, python
from support.mesh import Mesh
from support.proc import run
from support.wait import wait_until

README = (env.ROOT / "README.md").read_text()


def _path():
    """An environment in which `zmqnet` is the built command."""
    return {"PATH": f"{env.BUILD}{os.pathsep}{os.environ['PATH']}"}


def _session(word):
    """The commands of the README's terminal session that has this word, each with its output."""
    (block,) = (block for block in re.findall(r"```text\n(.*?)```", README, re.S) if word in block)
    return re.findall(r"^\$ (.*)\n((?:[^$\n].*\n)*)", block, re.M)


def _steady(output):
    """Without ids, times and ports."""
    return re.sub(r"[0-9a-f]{16}-\d+|[\d.]+ m?s\b|(?<=localhost:)\d+", "", output).split()


def _send(mesh, command, shown):
    sent = run(*shlex.split(command), cwd=mesh.dir, extra_env=_path())
    assert (sent.code, _steady(sent.out)) == (0, _steady(shown)), sent
    return sent.out.split()[1]


@pytest.mark.quick
def test_the_session_in_four_terminals_works_as_shown():
    listed = json.loads((env.ROOT / "peers.json").read_text())["replicas"]
    assert json.loads(re.search(r"```json\n(.*?)```", README, re.S)[1]) == {
        "replicas": [{"name": replica["name"], "address": replica["address"]} for replica in listed]
    }
    *serves, send = _session(" serve ")
    with Mesh(run=0, host="localhost") as mesh:
        for name, (command, shown) in zip(mesh.names, serves):
            mesh.procs[name] = mesh.spawn(*shlex.split(command), extra_env=_path())
            mesh.wait_ready(name)
            assert mesh.procs[name].out.all() == [
                re.sub(r":\d+", f":{mesh.port[name]}", shown.strip())
            ]
        mesh.linked()

        message_id = _send(mesh, *send)
        for name in mesh.names:
            assert mesh.wait_delivered(name, "this is a test message") == [
                ("bravo", message_id, "this is a test message")
            ]


def test_the_receipts_before_and_after_a_kill_are_as_shown():
    before, (after,) = _session(" serve ")[-1], _session("never sent")
    with Mesh(host="localhost") as mesh:
        mesh.linked()
        _send(mesh, *before)
        mesh.lose("charlie")
        _send(mesh, *after)


def test_the_figures_are_those_of_the_benchmarks():
    checked = run(sys.executable, env.ROOT / "scripts/generate/readme-figures", "--check")
    assert checked.code == 0, checked


@python.unsanitized
def test_the_counter_in_python_survives_kills():
    # The last line of the program makes the call. Here it runs once for each line of input.
    *opening, call = re.search(r"```python\n(.*?)```", README, re.S)[1].splitlines()
    program = "\n".join(["import sys", *opening, "    for _ in sys.stdin:", f"    {call}"])

    def count(replica):
        printed = len(replica.out.all())
        replica.write("\n")
        wait_until(lambda: len(replica.out.all()) > printed, 20, "the count")
        return int(replica.out.all()[-1])

    def start():
        replicas = [
            python.start(mesh, program, ZMQNET_NAME=name, ZMQNET_DATA=f"{name}.data")
            for name in mesh.names
        ]
        assert mesh.zmqnet("wait", "--log", "-t", "60s").code == 0
        return replicas

    with Mesh(run=0) as mesh:
        for expected in 1, 2:
            with python.start(mesh, program) as alone:
                assert count(alone) == expected
        alpha, bravo, charlie = start()
        assert (count(alpha), count(bravo)) == (1, 2)
        alpha.kill()
        assert count(charlie) == 3
        bravo.kill()
        charlie.kill()
        alpha, _, _ = start()
        assert count(alpha) == 4


def test_a_variable_names_the_peers_file():
    with Mesh() as mesh:
        sent = run(
            env.ZMQNET,
            "send",
            "-n",
            "bravo",
            "--json",
            "hello",
            cwd="/",
            extra_env={"PEERS_PATH": str(mesh.path)},
        )
        assert sent.code == 0, sent
        assert [row["name"] for row in sent.json["peers"]] == ["alpha", "bravo", "charlie"]


def test_the_peers_file_is_found_in_the_working_directory():
    with Mesh() as mesh:
        sent = run(env.ZMQNET, "send", "-n", "bravo", "hello", cwd=mesh.dir)
        assert sent.code == 0, sent


def test_an_option_wins_over_its_variable():
    with Mesh() as mesh:
        by_variable = {
            "PEERS_PATH": "/nowhere",
            "ZMQNET_PEERS": str(mesh.path),
            "ZMQNET_NAME": "bravo",
            "ZMQNET_JSON": "1",
        }
        sent = run(env.ZMQNET, "send", "hello", cwd="/", extra_env=by_variable)
        assert (sent.code, sent.json["via"]) == (0, "bravo"), sent
        sent = run(env.ZMQNET, "send", "--name", "alpha", "hello", cwd="/", extra_env=by_variable)
        assert (sent.code, sent.json["via"]) == (0, "alpha"), sent


def test_options_stand_before_or_after_the_verb():
    with Mesh() as mesh:
        for line in (
            "-n alpha --json -p peers.json send hello",
            "send hello -p peers.json -n alpha --json",
            "--peers=peers.json send --name=alpha --json -- hello",
        ):
            sent = run(env.ZMQNET, *shlex.split(line), cwd=mesh.dir)
            assert (sent.code, sent.json["via"]) == (0, "alpha"), sent


def test_uptime_stops_a_replica():
    with Mesh(run=0) as mesh:
        proc = mesh.spawn_zmqnet("serve", "-n", "alpha", "--uptime", "300ms")
        assert proc.wait(5) == 0
        assert proc.out.matching("^ready alpha ")


def test_quiet_prints_no_deliver_lines():
    with Mesh(run=0) as mesh:
        mesh.start("alpha", args=["--quiet"])
        mesh.start("bravo")
        mesh.linked()
        assert mesh.send("hello", "-q", "2").code == 0
        mesh.wait_delivered("bravo", "hello")
        assert mesh.end("alpha") == 0
        assert len(mesh.procs["alpha"].out.all()) == 1


def test_serve_prints_the_json_that_is_shown():
    with Mesh(run=0) as mesh:
        mesh.start("alpha", "bravo", "charlie", args=["--json"])
        mesh.linked()
        sent = mesh.send("this is a test message")
        assert sent.code == 0, sent
        out = mesh.procs["alpha"].out
        wait_until(lambda: len(out.all()) == 2, 5, "the deliver line")
        ready, deliver = out.all()
        assert ready == (
            '{"v":1,"event":"ready","name":"alpha","endpoint":"%s",'
            '"peers":2,"pid":%d}' % (mesh.endpoint("alpha"), mesh.procs["alpha"].pid)
        )
        assert deliver == (
            '{"v":1,"event":"deliver","from":"bravo","id":"%s","bytes":22,'
            '"message":"this is a test message"}' % sent.json["id"]
        )
