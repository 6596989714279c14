# SPDX-License-Identifier: MIT
"""A sharded log in Python and in Node.js, with the programs of docs/guides/sharding.md."""

import re

import pytest

from support import env, nodejs, python
from support.browser import Browser
from support.shards import LOG, ShardedMesh, holders, shard_of
from support.wait import wait_until
from support.web import Web

pytestmark = python.unsanitized

GUIDE = (env.ROOT / "docs/guides/sharding.md").read_text()
KEYS = [f"key{i}" for i in range(24)]


def of_guide(language, number):
    return re.findall(f"```{language}\n(.*?)```", GUIDE, re.S)[number].replace(
        '"users"', f'"{LOG}"'
    )


def start(mesh, language, text, *args):
    if language == "python":
        return python.start(mesh, text, *args)
    return nodejs.start_text(mesh, text, *args)


def output_of(program):
    assert program.wait(60) == 0, program.err.text()
    program.out.finish()
    return program.out.all()


def said(replica, verb):
    return {line.split()[1] for line in replica.out.matching(f"^{verb} ")}


@pytest.mark.parametrize("language", ["python", "js"])
def test_the_programs_of_the_guide_keep_their_data_when_a_machine_joins(language):
    with ShardedMesh(4, shards=8) as mesh:
        replicas = {
            name: start(mesh, language, of_guide(language, 0), name) for name in mesh.listed
        }
        mesh.settle()
        assert output_of(start(mesh, language, of_guide(language, 1))) == ["ada@example.org"]
        for key in KEYS:
            assert mesh.zmqnet("send", "--ordered", "--shard-key", key, f"{key}={key}!").code == 0

        mesh.list(*mesh.names)
        replicas["delta"] = start(mesh, language, of_guide(language, 0), "delta")
        mesh.reload()
        mesh.settle()
        shards = [mesh.shard_name(number) for number in range(mesh.shards)]
        for name, replica in replicas.items():
            kept = {shard for shard in shards if name in holders(shard, mesh.names)}
            wait_until(
                lambda: said(replica, "has") - said(replica, "drops") == kept,
                30,
                f"{name} has its shards",
            )
        assert said(replicas["delta"], "has") and not said(replicas["delta"], "drops")
        for key in KEYS:
            assert mesh.zmqnet("query", "-n", "delta", "--shard-key", key, key).out == f"{key}!\n"


def test_the_page_draws_the_shards_that_need_attention():
    with ShardedMesh(shards=8, replicas=1) as mesh:
        web = Web(mesh)
        program = of_guide("python", 0).replace("state=", "http=sys.argv[2], state=")
        replicas = {
            name: start(mesh, "python", program, name, f"localhost:{web.port[name]}")
            for name in mesh.listed
        }
        mesh.settle()
        lost = [
            number
            for number in range(8)
            if "charlie" in holders(mesh.shard_name(number), mesh.names, 1)
        ]
        with Browser(f"http://localhost:{web.port['alpha']}/") as page:

            def marked(state):
                return page.run(
                    "return [...document.querySelectorAll('.map .shard')].flatMap("
                    "(mark, i) => mark.dataset.shard === arguments[0] ? [i] : [])",
                    state,
                )

            wait_until(lambda: marked("o") == list(range(8)), 20, "all is well")
            replicas["charlie"].kill()
            wait_until(lambda: marked("u") == lost, 20, "the shards of charlie are marked")
            banner = "return document.querySelector('#problem').innerText"
            expected = f"Writes have stopped for {len(lost)} of the 8 parts of the data. charlie is"
            wait_until(lambda: page.run(banner).startswith(expected), 20, "the consequence first")
            assert page.complaints() == []


BREAKABLE = """
import signal, sys, threading, zmqnet

class Part:
    def __init__(self, shard): pass
    def apply(self, entry):
        if entry.body == f"hang {sys.argv[1]}".encode():
            threading.Event().wait()
    def save(self): return "state"
    def load(self, file):
        if sys.argv[2] == "broken":
            raise ValueError("this release cannot read the snapshot")

def tell(event):
    if event.log != "kv":
        print("event", event.log, flush=True)

with zmqnet.Replica("peers.json", sys.argv[1], log="kv", state=zmqnet.Shards(Part), on_log_event=tell):
    signal.pause()
"""


def test_a_release_that_stops_all_shards_is_not_ready_and_names_each_shard():
    with ShardedMesh(shards=24) as mesh:
        replicas = {name: start(mesh, "python", BREAKABLE, name, "sound") for name in mesh.listed}
        mesh.settle()
        shards = {mesh.shard_name(number) for number in range(mesh.shards)}
        for shard in shards:
            assert (
                mesh.zmqnet("backup", "-n", "alpha", "--log-name", shard, mesh.dir / shard).code
                == 0
            )  # for a snapshot
        replicas["alpha"].kill()
        replicas["alpha"].wait()
        broken = start(mesh, "python", BREAKABLE, "alpha", "broken")
        wait_until(lambda: said(broken, "event") == shards, 30, "the program hears of each shard")
        log = wait_until(
            lambda: (log := mesh.log("alpha"))["shard_map"] == "I" * 24
            and log["shards_stopped"] == 24
            and log,
            30,
            "the shards are impaired, and still available",
        )
        assert (log["ready"], log["shards_working"], log["stopped_shard"]) == (
            False,
            0,
            "kv.0-of-24",
        )
        status = mesh.zmqnet("status")
        assert status.code == 3 and re.search(
            r"alpha .* not ready; .* \(kv.0-of-24 and 23 more shards\)", status.out
        ), status

        # A shard that fails after startup is named, too, but its replica forwards the calls and stays ready.
        assert (
            mesh.zmqnet(
                "send", "--ordered", "-n", "charlie", "--log-name", "kv.7-of-24", "hang bravo"
            ).code
            == 0
        )
        wait_until(
            lambda: re.search(
                r"bravo .*  ready; stuck in `apply` for \d+ s \(kv.7-of-24\)",
                mesh.zmqnet("status").out,
            ),
            30,
            "the status names the stuck shard",
        )


PYTHON = """
import threading, zmqnet
dropped, led, free = [], [], threading.Event()

class Part:
    def __init__(self, shard): self.shard, self.last = shard, b""
    def apply(self, entry):
        if entry.body == b"block": free.wait()
        self.last = entry.body
        return str(self.shard.number)
    def query(self, query): return self.last
    def save(self): return self.last
    def load(self, file): self.last = file.read()
    def drop(self, has_left): dropped.append((self.shard.name, has_left))
    def on_leadership(self, term): led.append(self.shard.number)

def refusal(call):
    try: call()
    except (zmqnet.Error, TypeError) as error: return str(error)

assert "needs a class" in refusal(lambda: zmqnet.Shards(Part(None)))
assert "has no method `apply`" in refusal(lambda: zmqnet.Shards(dict))
assert "without `create_shard`" in refusal(zmqnet.Replica("peers.json", "alpha", state=Part(None), log="kv").start)
with zmqnet.Replica("peers.json", "alpha", state=zmqnet.Shards(Part), log="kv", timeout=60) as replica:
    assert replica.peers.shards("kv") == 4
    for key in "", "a", b"\\0b", "c":
        print(zmqnet.shard_of(key, 4), replica.append(key, shard_key=key).reply.decode())
    assert "Pass `shard_key`" in refusal(lambda: replica.append("x"))
    assert replica.log_status().shards == 4

    # One that blocks delays no other.
    other = next(key for key in map(str, range(99)) if zmqnet.shard_of(key, 4) != zmqnet.shard_of("a", 4))
    blocked = threading.Thread(target=lambda: replica.append("block", shard_key="a"))
    blocked.start()
    for _ in range(20):
        replica.append("goes on", shard_key=other)
    assert next(replica.watch("", shard_key=other)).reply == b"goes on"
    name = f"kv.{zmqnet.shard_of(other, 4)}-of-4"
    assert replica.read_local(lambda: 7, log=name) == 7 and replica.log_status(name).leader == "alpha"
    free.set()
    blocked.join()
assert sorted(dropped) == [(f"kv.{number}-of-4", False) for number in range(4)] and led
"""


@pytest.mark.parametrize(
    "launch, program",
    [(python.start, PYTHON), (nodejs.start, "life_of_a_shard.mjs")],
    ids=["python", "js"],
)
@pytest.mark.quick
def test_keys_reach_their_shards_and_close_drops_every_shard(launch, program):
    with ShardedMesh(1, listed=1, shards=4, replicas=1) as mesh:
        numbers = [shard_of(key, 4) for key in ("", "a", "\0b", "c")]
        assert output_of(launch(mesh, program)) == [f"{number} {number}" for number in numbers]
