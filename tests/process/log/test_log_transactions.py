# SPDX-License-Identifier: MIT
"""A transactional log, with the processes of support/records.c: docs/guides/transactions.md."""

import re
import resource
import shutil

import pytest

from support import build, env, kv, proc, wire
from support.mesh import Mesh
from support.shards import ShardedMesh
from support.shards import ShardedMesh
from support.wait import holds_for, wait_until

MIB = 1 << 20
ENOSPACE, EABORTED = -30, -31


def append_body(client, target, line, timeout_ms):
    return client.append_body(line, timeout_ms, target=target, budget_ms=timeout_ms)


class Records(Mesh):
    def __init__(self, count=3, **variables):
        super().__init__(count, run=0)
        kv.use_transactions(self, **variables)

    def begin(self, **kwargs):
        kv.start(self, *self.names, **kwargs)
        self.settle()

    def settle(self):
        done = self.zmqnet("wait", "--log", "-t", "60s", seconds=70)
        assert done.code == 0, done

    def append(self, line, timeout_ms=60000):
        """The response of the leader."""
        leader = kv.leader(self)
        with self.client(leader) as client:
            return wire.log_response(client.ask(append_body(client, leader, line, timeout_ms), 200))

    def commit(self, line):
        response = self.append(line)
        assert (response.status, response.code) == (0, 0), response

    def query(self, line, via=None):
        asked = self.zmqnet("query", "-t", "60s", *(["-n", via] if via else []), line, seconds=70)
        assert asked.code == 0, asked
        return asked.out.strip()

    def runs(self, line):
        """How often the present processes have run this line."""
        return sum(each.out.all().count(f"runs {line}") for each in self.procs.values())

    def log(self, name):
        return self.view(name)["logs"][0]

    def wipe(self):
        for name in self.names:
            self.kill(name)
            shutil.rmtree(self.dir / name)


def records_in(backup):
    done = proc.zmqnet("inspect", "--records", "--json", backup)
    assert done.code == 0, done
    return {line["key"]: line.get("value") for line in done.jsons[1:]}


# ---- transactions ----


@pytest.mark.parametrize("variables", [{}, {"IN_LOOP": 1}], ids=["thread", "loop"])
@pytest.mark.quick
def test_only_the_leader_executes_and_a_refusal_changes_nothing(variables):
    with Records(**variables) as mesh:
        mesh.begin()
        mesh.commit("put a 1")
        assert mesh.append("fail a").code == 9
        mesh.commit("read a")
        wait_until(
            lambda: any(each.out.matching("^read 0 1$") for each in mesh.procs.values()),
            30,
            "a local read",
        )
        assert wait_until(lambda: mesh.runs("fail a"), 30, "the leader's output") == 1

        for name in mesh.names:
            mesh.kill(name)
        mesh.begin()
        assert [mesh.query("get a", via=name) for name in mesh.names] == ["1", "1", "1"]
        assert mesh.runs("fail a") == 0, "a replay does not call the program"


def test_a_write_above_a_limit_aborts_the_transaction_and_says_why():
    with Records(1) as mesh:
        mesh.begin()
        mesh.commit(f"fill longest 1 {MIB}")
        response = mesh.append(f"fill long 2 {MIB + 1}")
        assert response.status == EABORTED and b"a value is 1048577 bytes" in response.reply
        sent = mesh.zmqnet("send", "--ordered", "-t", "30s", f"fill long 2 {MIB + 1}")
        assert (
            sent.code != 0 and "has changed nothing, because a value is 1048577 bytes" in sent.err
        ), sent
        assert mesh.query("count long") == "1"


@pytest.mark.limit(300)
def test_a_transaction_of_256_mib_is_all_or_nothing_when_its_leader_dies():
    with Records() as mesh:
        mesh.begin()
        leader = kv.leader(mesh)
        follower = next(name for name in mesh.names if name != leader)
        before = mesh.log(follower)["applied_index"]
        with mesh.client(leader) as client:
            client.send(append_body(client, leader, "fill big 4096 65536", 200000))
            wait_until(
                lambda: mesh.log(follower)["applied_index"] > before,
                120,
                "the first writes are staged",
            )
            mesh.kill(leader)
        assert mesh.query("count big", via=follower) in ("0", "4096")

        mesh.commit("fill big 4096 65536")
        kv.start(mesh, leader)
        assert [mesh.query("count big", via=name) for name in mesh.names] == ["4096"] * 3


@pytest.mark.limit(120)
def test_a_slow_transaction_commits_while_the_followers_answer_queries():
    with Records() as mesh:
        mesh.begin()
        leader = kv.leader(mesh)
        with mesh.client(leader) as client:
            client.send(append_body(client, leader, "sleep 8000", 100000))
            wait_until(lambda: mesh.runs("sleep 8000"), 30, "the transaction begins")
            assert mesh.query("get leader") == "asked"
            holds_for(lambda: not mesh.log(leader)["stuck"], 4, "the leader is not stuck")
            assert wire.log_response(client.recv(100)).status == 0
        assert mesh.query("get slept") == "8000"


@pytest.mark.limit(120)
def test_the_health_report_shows_that_writes_wait_for_a_slow_transaction():
    with Records() as mesh:
        mesh.begin()
        leader = kv.leader(mesh)
        with mesh.client(leader) as client:
            client.send(append_body(client, leader, "sleep 1000000", 100000))
            mesh.reports("not_serving", "", "one transaction at a time")
            mesh.reports("stuck", leader, "until its caller's timeout")
            assert mesh.health()["verdict"] == "unavailable"

            def wait_names_the_transaction():
                """On a busy machine, the replicas may answer too late for the last poll."""
                waited = mesh.zmqnet("wait", "--log", "-t", "1s")
                assert waited.code != 0, waited
                return waited.code == 3 and "writes wait for a transaction" in waited.err

            wait_until(wait_names_the_transaction, 30, "`wait --log` names the transaction")
        mesh.kill(leader)


@pytest.mark.limit(120)
def test_the_health_report_shows_a_slow_transaction_in_one_shard():
    with ShardedMesh(shards=4) as mesh:
        kv.use_transactions(mesh)
        kv.start(mesh, *mesh.names)
        mesh.settle()
        mesh.spawn_zmqnet(
            "send", "--ordered", "--log-name", mesh.shard_name(1), "-t", "100s", "sleep 1000000"
        )

        def verdict_if_stuck():
            health = mesh.health()
            is_stuck = any(problem["code"] == "stuck" for problem in health["problems"])
            return is_stuck and health["verdict"]

        # The other shards still accept writes.
        wait_until(lambda: verdict_if_stuck() == "degraded", 30, "the report has the transaction")
        for name in mesh.names:
            mesh.kill(name)


@pytest.mark.limit(120)
def test_a_leader_resigns_once_its_callback_has_outlasted_the_caller():
    with Records() as mesh:
        mesh.begin()
        leader = kv.leader(mesh)
        others = [name for name in mesh.names if name != leader]
        with mesh.client(leader) as client:

            def has_begun():
                """On a busy machine, the short timeout may pass before the request is executed."""
                client.send(append_body(client, leader, "sleep 1000000", 1500))
                client.recv(2)
                return mesh.runs("sleep 1000000")

            wait_until(has_begun, 60, "the transaction begins")
            wait_until(
                lambda: mesh.log(leader)["stuck"] == "execute", 60, "the callback counts as stuck"
            )
        wait_until(lambda: kv.leader(mesh, others) != leader, 60, "another replica leads")
        mesh.kill(leader)


def test_a_blocking_query_runs_again_only_for_what_it_has_read():
    with Records(1) as mesh:
        mesh.begin()
        mesh.commit("put watched 1")
        watch = mesh.spawn_zmqnet("query", "--watch", "get watched")
        wait_until(
            lambda: mesh.log("alpha")["held_queries"] == 1 and mesh.runs("get watched") == 2,
            30,
            "it is held",
        )
        for i in range(20):
            mesh.commit(f"put watchee {i}")
        assert mesh.runs("get watched") == 2
        mesh.commit("delete watched")
        mesh.commit("put watched 2")
        wait_until(lambda: watch.out.all()[-1] == "2", 30, "the change arrives")


# ---- the operator ----


def test_a_full_store_refuses_growth_and_allows_deletions():
    with Records(RECORDS_BYTES_MAX=MIB) as mesh:
        mesh.begin()
        mesh.commit("fill a 7 100000")
        assert "store_full" not in mesh.zmqnet("status").out
        mesh.commit("fill b 2 100000")
        assert "85% of its size limit" in mesh.reports("store_full", needs_person=True)["text"]

        response = mesh.append("fill c 2 100000")
        assert response.status == ENOSPACE and b"its limit is 1048576 bytes" in response.reply
        assert (
            mesh.append("fill c 100000000 1000").status == ENOSPACE
        ), "a runaway transaction is stopped early"
        assert mesh.query("count c") == "0"
        mesh.commit("fill a 7 100000")  # which replaces what is there

        for name in mesh.names:
            assert mesh.end(name) == 0
        kv.use_transactions(mesh, RECORDS_BYTES_MAX=1000)
        mesh.begin()
        mesh.commit("clear a")
        assert mesh.append("fill c 1 1").status == ENOSPACE


@pytest.mark.skipif(bool(env.sanitizers()), reason="a sanitizer needs terabytes of address space")
def test_the_default_limit_is_a_fifth_of_the_memory():
    with Records(1) as mesh:
        mesh.adopt(
            "alpha",
            mesh.spawn(
                build.program("records.c"),
                mesh.path,
                "alpha",
                mesh.dir / "alpha",
                limits=[(resource.RLIMIT_DATA, 1024 * MIB)],
            ),
        )
        mesh.settle()
        assert 0 < mesh.log("alpha")["records_bytes_max"] <= 1024 * MIB // 5


@pytest.mark.skipif(bool(env.sanitizers()), reason="a sanitizer needs terabytes of address space")
def test_a_leader_without_memory_for_the_entries_aborts_the_transaction():
    """The records and the encoded writes fit into the memory, but their copy in the entries does not."""
    with Records(1) as mesh:
        mesh.adopt(
            "alpha",
            mesh.spawn(
                build.program("records.c"),
                mesh.path,
                "alpha",
                mesh.dir / "alpha",
                extra_env={"RECORDS_BYTES_MAX": str(1024 * MIB)},
                limits=[(resource.RLIMIT_DATA, 720 * MIB)],
            ),
        )
        mesh.settle()
        response = mesh.append("fill big 250 1000000")
        assert response.status == EABORTED and b"out of memory" in response.reply
        mesh.commit("fill big 3 1000000")
        assert mesh.query("count big") == "3"


def test_a_former_member_does_not_warn_about_its_old_records():
    with Records(RECORDS_BYTES_MAX=MIB) as mesh:
        mesh.begin()
        mesh.commit("fill a 9 100000")
        wait_until(lambda: mesh.log("alpha")["records"] >= 9, 30, "alpha has the records")
        mesh.edit_peers(lambda file: file["replicas"][0].update(log="none"))
        assert mesh.zmqnet("reload").code == 0
        mesh.settle()
        wait_until(
            lambda: mesh.log("alpha")["records_bytes_max"] == 0, 30, "alpha reports no records"
        )


def test_a_problem_of_the_program_fails_status_and_wait():
    with Records() as mesh:
        mesh.begin()
        mesh.commit("problem migration 3 has failed")
        assert mesh.zmqnet("status").code != 0
        mesh.reports("program", remedy="reports: migration 3 has failed", needs_person=True)
        waited = mesh.zmqnet("wait", "--log", "-t", "2s")
        assert waited.code != 0 and "reports: migration 3 has failed" in waited.err, waited
        mesh.commit("problem")
        mesh.settle()


def test_a_backup_can_be_listed_and_restored():
    with Records() as mesh:
        mesh.begin()
        mesh.commit("put a 1")
        mesh.commit("fill big 3 1000000")
        backup = mesh.dir / "backup"
        assert mesh.zmqnet("backup", backup).code == 0
        assert {"a": "1", "leader": "asked"}.items() <= records_in(backup).items()
        assert re.search(r"^a\t1$", proc.zmqnet("inspect", "--records", backup).out, re.M)

        mesh.commit("put a 2")
        entries = proc.zmqnet("inspect", "--entries", "1..1000", mesh.dir / kv.leader(mesh))
        assert "kv (transactional)" in entries.out and "    put a = 2\n" in entries.out, entries
        refused = proc.zmqnet("inspect", "--records", mesh.dir / "alpha")
        assert refused.code == 2 and "--records needs a backup" in refused.err, refused

        mesh.wipe()
        mesh.begin(restore=[backup])
        assert (mesh.query("get a"), mesh.query("count big")) == ("1", "3")


def test_a_backup_of_a_survivor_lists_the_entries_that_it_has_not_applied():
    with Records() as mesh:
        mesh.begin()
        mesh.commit("put a 1")
        survivor = kv.leader(mesh)
        for name in mesh.names:
            mesh.kill(name)
        kv.start(mesh, survivor)
        backup = mesh.dir / "backup"
        wait_until(
            lambda: mesh.zmqnet("backup", "--survivors", backup, seconds=60).code == 0,
            60,
            "a backup",
        )
        assert records_in(backup)["a"] == "1"


def test_a_log_refuses_a_program_of_the_other_kind():
    def refusal(program, *backup):
        started = mesh.spawn(program, mesh.path, "alpha", mesh.dir / "alpha", *backup)
        assert started.wait(30) == 1
        return started.err.text()

    with Records(1) as mesh:
        mesh.begin()
        backup = mesh.dir / "backup"
        assert mesh.zmqnet("backup", backup).code == 0
        assert mesh.end("alpha") == 0
        assert (
            "the log belongs to the program kv (transactional), but this replica runs kv."
            in refusal(env.BUILD / "kv-replica")
        )
        shutil.rmtree(mesh.dir / "alpha")
        assert "a backup of a service, but this program is a hand-written" in refusal(
            env.BUILD / "kv-replica", backup
        )

        shutil.rmtree(mesh.dir / "alpha", ignore_errors=True)
        started = mesh.spawn(env.BUILD / "kv-replica", mesh.path, "alpha", mesh.dir / "alpha")
        mesh.settle()
        started.kill()
        assert (
            "the log belongs to the program kv, but this replica runs kv (transactional)."
            in refusal(build.program("records.c"))
        )


@pytest.mark.limit(180)
def test_shards_share_the_limit_and_move_with_their_records():
    with ShardedMesh(4, shards=4) as mesh:
        kv.use_transactions(mesh, RECORDS_BYTES_MAX=MIB)
        mesh.run()
        mesh.settle()

        def fill(number):
            return mesh.zmqnet(
                "send",
                "--ordered",
                "-t",
                "30s",
                "--log-name",
                mesh.shard_name(number),
                "fill a 3 100000",
            )

        for number in range(3):
            assert fill(number).code == 0
        wait_until(
            lambda: all(mesh.log(name)["records"] == 9 for name in mesh.listed),
            30,
            "all have applied",
        )
        assert "its limit is 1048576 bytes" in fill(3).err
        assert "85%" in mesh.reports("store_full")["text"]

        mesh.list(*mesh.names[1:])
        mesh.run("delta")
        mesh.reload()
        mesh.settle()
        wait_until(lambda: mesh.log("delta")["records"] == 9, 30, "the new machine has all records")
