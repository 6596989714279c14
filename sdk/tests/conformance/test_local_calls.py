# SPDX-License-Identifier: MIT
"""Workers and tools reach their replica through the socket in its data directory."""

import json
import sys

import pytest

from support import env, nodejs, proc, python
from support.wait import holds_for, wait_until

from .harness import CallError, Driver, op

pytestmark = pytest.mark.limit(180)

TABLE = {"key": "str", "row": {"n": "int"}}
POLLS_SECONDS = 0.5  # in which a worker looks at the election several times


def release(number):
    tables = {f"table{i}": TABLE for i in range(number)}
    return {"name": "Shop", "tables": {"stock": TABLE, **tables}}


def add(worker, key):
    """Returns the number of rows."""
    return worker.command(op.set("stock", key, {"n": 1}), op.size("stock"))


def container(setup="ip link set lo up"):
    """The process has the pid 1, and a network of its own."""
    return ["unshare", "--net", "--pid", "--kill-child", "sh", "-ec", f'{setup}; exec "$@"', "sh"]


def zmqnet(mesh, *args):
    done = proc.zmqnet(*args, cwd=mesh.dir, seconds=70)
    assert done.code == 0, done
    return done


@pytest.fixture
def start(mesh, language):
    """Starts a process that opens a service. Does not wait."""

    def start(number=0, before=(), environment=None, **options):
        driver = Driver(mesh, language, before, **(environment or {}))
        return driver.start(release(number), **options)

    return start


@pytest.fixture
def tool(mesh, language):
    """Runs a tool of the package, in a directory without a peers file unless `cwd` is given."""
    if language == "python":
        argv = [sys.executable, "-m", "zmqnet"]
    else:
        argv = ["node", nodejs.tree() / "node_modules/zmqnet/tools/main.mjs"]
    path = {"PATH": f"{env.ZMQNET.parent}:{env.clean()['PATH']}"}

    def run(*args, before=(), cwd="/", **variables):
        variables = python.ENVIRONMENT | path | {k: str(v) for k, v in variables.items()}
        return proc.run(*before, *argv, *args, cwd=cwd, extra_env=variables, seconds=60)

    return run


def start_three(mesh, start):
    mesh.make_keys()
    replicas = {name: start(name=name, data_dir=name) for name in mesh.names}
    return {name: replica.ready() for name, replica in replicas.items()}


# ---- containers and addresses ----


@pytest.mark.needs("containers")
@pytest.mark.parametrize("second", [0, 1], ids=["same code", "new code"])
def test_two_containers_share_a_volume(mesh, start, second):
    old = start(before=container()).ready()
    assert add(old, "tea") == 1
    new = start(second, before=container()).ready()
    assert new.ask("is_replica") == bool(second)
    assert [add(new, "rum"), add(old, "gin")] == [2, 3]
    zmqnet(mesh, "wait", "--log", "-t", "60s", "--data", "shop.data")
    new.proc.kill()
    assert add(old, "ale") == 4 and old.ask("is_replica")


@pytest.mark.needs("containers")
def test_a_process_of_another_container_is_not_taken_for_a_child(start):
    first = start(before=container()).ready()
    with_parent_1 = start(before=[*container(), "sh", "-c", '"$@"; exit', "sh"]).ready()
    holds_for(lambda: first.ask("is_replica"), POLLS_SECONDS, "the replica stays")
    assert add(with_parent_1, "tea") == 1


@pytest.mark.needs("containers")
@pytest.mark.parametrize("address", ["192.0.2.1:3264", "gone.invalid:3264"])
def test_calls_work_although_the_replica_no_longer_has_its_address(mesh, start, address):
    mesh.path.write_text(json.dumps({"replicas": [{"name": "alpha", "address": address}]}))
    mesh.make_keys()
    mesh.environment["ZMQNET_CREATE"] = "1"
    elsewhere = container("ip link set lo up; ip address add 192.0.2.77/32 dev lo")
    first, second = (
        start(before=elsewhere, name="alpha", listen="0.0.0.0").ready() for _ in range(2)
    )
    assert [add(first, "tea"), add(second, "rum")] == [1, 2]
    first.proc.kill()
    assert add(second, "gin") == 3


@pytest.mark.needs("containers")
def test_calls_continue_when_the_network_goes_down(start):
    worker = start(before=container()).ready()
    [inside] = proc.children(worker.proc.pid)
    assert proc.run("nsenter", "-t", inside, "--net", "ip", "link", "set", "lo", "down").code == 0
    assert add(worker, "tea") == 1


@pytest.mark.needs("containers")
def test_the_directory_may_have_a_long_path(mesh, start, tool):
    (mesh.dir / ("d" * 200)).mkdir()
    directory = str(mesh.dir / ("d" * 200) / ("e" * 200))
    first, second = (start(before=container(), data_dir=directory).ready() for _ in range(2))
    assert [add(first, "tea"), add(second, "rum")] == [1, 2]
    assert tool("export", "Shop", "-", "--data", directory).code == 0
    zmqnet(mesh, "work", "--data", directory)


# ---- releases ----


# ---- several replicas ----


def test_a_worker_fails_over_to_the_other_replicas_and_comes_back(mesh, start):
    replicas = start_three(mesh, start)
    worker = start(name="alpha", data_dir="alpha", replica=False).ready()
    assert add(worker, "tea") == 1
    replicas["alpha"].proc.kill()
    assert add(worker, "rum") == 2
    start(name="alpha", data_dir="alpha").ready()
    replicas["bravo"].proc.kill()
    assert add(worker, "gin") == 3


def test_sql_fails_over_to_the_other_replicas(mesh, start):
    replicas = start_three(mesh, start)
    path = {"PATH": f"{env.ZMQNET.parent}:{env.clean()['PATH']}"}
    worker = start(environment=path, name="alpha", data_dir="alpha", replica=False).ready()
    assert add(worker, "tea") == 1
    assert worker.ask("sql", query="SELECT count(*) AS n FROM stock") == [{"n": 1}]
    replicas["alpha"].proc.kill()
    assert add(worker, "rum") == 2
    assert worker.ask("sql", query="SELECT count(*) AS n FROM stock") == [{"n": 2}]


@pytest.mark.quick
def test_a_script_and_the_tools_need_only_the_directory(mesh, start, tool):
    start_three(mesh, start)
    mesh.key_of("client").unlink()
    assert add(start(data_dir="alpha", replica=False).ready(), "tea") == 1
    assert not (mesh.dir / "alpha/peers.json").exists()
    for directory in "alpha", "alpha/log":
        zmqnet(mesh, "wait", "--log", "-t", "60s", "--data", directory)
    exported = tool("export", "Shop", "-", "--data", mesh.dir / "bravo")
    assert exported.code == 0 and '"tea"' in exported.out, exported
    assert tool("export", "Shop", "-", ZMQNET_DATA=mesh.dir / "charlie").code == 0
    listed = proc.zmqnet("work", cwd="/", extra_env={"ZMQNET_DATA": str(mesh.dir / "charlie")})
    assert listed.code == 0, listed


def test_a_peers_file_or_a_key_outranks_the_variable(mesh, start, tool):
    mesh.edit_peers(lambda file: file.update(info={}, replicas=file["replicas"][:1]))
    other = mesh.dir / "elsewhere/peers.json"
    other.parent.mkdir()
    other.write_text(mesh.path.read_text().replace(*map(str, list(mesh.port.values())[:2])))
    mesh.make_keys()
    mesh.edit_peers(lambda file: file["clients"][0].update(may="status"))
    add(start(name="alpha", data_dir="here").ready(), "tea")
    add(start(name="alpha", data_dir="there", peers=str(other)).ready(), "rum")
    here = {"ZMQNET_DATA": str(mesh.dir / "here"), "ZMQNET_NAME": "alpha"}

    def rows(**options):
        script = start(environment=here, replica=False, **options).ready()
        return script.query(op.keys(op.search("stock")))

    assert rows() == ["tea"] and rows(peers=str(other)) == ["rum"]
    with pytest.raises(CallError, match="key"):
        rows(key_file=str(mesh.key_of("client")), ready_timeout=3)

    def export(*args, **variables):
        return tool("export", "Shop", "-", *args, cwd=mesh.dir, **here, **variables)

    assert '"tea"' in export().out
    assert '"rum"' in export("-p", other).out and '"rum"' in export(ZMQNET_PEERS=other).out
    assert '"tea"' in export("--data", "here", ZMQNET_PEERS=other).out
    assert export("--key", mesh.key_of("client")).code != 0
