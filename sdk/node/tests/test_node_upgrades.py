# SPDX-License-Identifier: MIT
"""Rollouts of new releases in real processes. upgrades.test.mjs has what needs no replica."""

import json

import pytest

from support import nodejs
from support.mesh import Mesh
from support.wait import holds_for, wait_until
from support.web import Web

pytestmark = [nodejs.unsanitized, pytest.mark.slow, pytest.mark.limit(180)]

ADA = "s.create({ name: 'ada', euros: '100' })"
BOB = "s.create({ name: 'bob', euros: 'n/a' })"  # at which the migration fails


def deposit(worker, euros):
    return worker(f"s.deposit({{ name: 'ada', euros: {euros} }})")


def attempts_n(mesh):
    path = mesh.dir / "attempts"
    return len(path.read_text().split()) if path.exists() else 0


def wait_for_line(worker, pattern):
    wait_until(lambda: worker.proc.err.matching(pattern), 60, pattern)


class Cluster(dict):
    """A worker for each replica, by its name."""

    def __init__(self, mesh, definition, **options):
        self.mesh, self.options = mesh, options
        for worker in [self.restart(name, definition) for name in mesh.names]:
            worker.opened()

    def restart(self, name, definition):
        """Does not wait for the new worker."""
        if name in self:
            self[name].proc.kill()
        self[name] = nodejs.Worker(self.mesh, definition, name=name, dataDir=name, **self.options)
        return self[name]


@pytest.fixture
def one():
    with Mesh(1, run=0) as mesh:
        yield mesh


@pytest.fixture
def three():
    with Mesh(3, run=0) as mesh:
        yield mesh


# ---- one replica ----


def test_a_full_store_accepts_the_release_that_purges_it(one):
    limit = {"recordsBytesMax": 2 << 20}
    old = nodejs.Worker(one, "orders()", **limit).opened()
    for size in 100000, 10000, 1000, 100, 0:
        while "error" not in (last := old.attempt(f"s.order({{ customer: 1, size: {size} }})")):
            pass
    assert "limit" in last["error"]
    old.stop()
    new = nodejs.Worker(one, "orders({ periodic: { purge: 100 } })", **limit).opened()
    new.wait("s.count().then((n) => n === 0)")


def test_a_migration_of_a_large_table_fits_into_a_small_heap(one):
    """The decoded rows would take several times this heap."""
    old = nodejs.Worker(one, "orders()").opened()
    for start in range(0, 100000, 2000):
        old(f"s.fill({{ start: {start} }})")
    old.stop()
    convert = "({ price, ...row }) => ({ ...row, cents: 100 * price })"
    definition = (
        f"orders({{ migrations: {{ 2: (data) => data.table('orders').update({convert}) }} }})"
    )
    heap = {"NODE_OPTIONS": "--max-old-space-size=22"}
    new = nodejs.Worker(one, definition, extra_env=heap).opened(120)
    assert new("s.last()") == {"customer": 996, "state": "paid", "cents": 1200}


def test_a_rehearsal_sees_the_last_commands_of_a_replica_that_was_killed(one):
    nodejs.Worker(one, "bank()", dataDir="data").opened().stop()
    killed = nodejs.Worker(one, "bank()", dataDir="data").opened()
    killed(BOB)
    killed.proc.kill()
    killed.proc.wait(30)
    installer = nodejs.Worker(one, "orders()").opened()
    assert "SyntaxError" in installer.attempt("zmqnet.rehearse(bank(2), 'data')")["error"]


def test_a_replica_is_not_ready_until_its_migration_has_committed(one):
    web = Web(one)
    nodejs.member(one, "alpha", "bank()").opened().stop()
    (one.dir / "hold").touch()
    held = "bank(2, { before: () => (countAttempt(), hold()) })"
    nodejs.Worker(one, held, name="alpha", dataDir="alpha", http=f"localhost:{web.port['alpha']}")
    wait_until(lambda: attempts_n(one), 30, "the migration runs")
    holds_for(lambda: web.get("alpha", "/readyz").code == 503, 0.5, "alpha is not ready")
    (one.dir / "hold").unlink()
    wait_until(lambda: web.get("alpha", "/readyz").code == 200, 30, "alpha is ready")


@pytest.mark.parametrize("has_backup", [True, False])
def test_the_old_data_is_backed_up_unless_the_program_opts_out(one, has_backup):
    old = nodejs.Worker(one, "bank()").opened()
    old(ADA), old.stop()
    new = nodejs.Worker(one, "bank(2)", upgradeBackup=has_backup).opened()
    backups = [str(path) for path in (one.dir / "bank.data").rglob("*.backup")]
    releases = [new(f"zmqnet.openBackup(bank(), {json.dumps(path)}).release()") for path in backups]
    assert releases == [1] * has_backup
    new.stop()
    assert "version 2" in nodejs.Worker(one, "bank()").refusal()


def test_a_migration_that_exits_changes_nothing(one):
    old = nodejs.Worker(one, "bank()").opened()
    old(ADA), old.stop()
    assert nodejs.Worker(one, "bank(2, { before: () => process.exit(7) })").proc.wait(60) == 7
    assert deposit(nodejs.Worker(one, "bank()").opened(), 1) == 101


def test_no_service_is_migrated_if_the_migration_of_another_one_fails(one):
    def start(release):
        return nodejs.Worker(one, f"[bank({release}), bank({release}, {{ name: 'Other' }})]")

    old = start(1).opened()
    old(ADA), old(BOB.replace("s.", "all[1].")), old.stop()
    assert "SyntaxError" in start(2).refusal()
    old = start(1).opened()
    assert deposit(old, 1) == 101
    old("all[1].remove({ name: 'bob' })"), old.stop()
    new = start(3).opened()
    assert deposit(new, 1) == 102 and new("all[1].release()") == 3


# ---- several workers ----


@pytest.mark.parametrize("replicas_n", [1, 3])
def test_an_older_worker_takes_the_replica_back_after_a_failed_migration(replicas_n):
    with Mesh(replicas_n, run=0) as mesh:
        old = Cluster(mesh, "bank()")["alpha"]
        old(ADA), old(BOB)
        for worker in [nodejs.member(mesh, "alpha", "bank(2)") for _ in range(2)]:
            assert "SyntaxError" in worker.refusal()
        old.wait("s.isReplica")
        assert deposit(old, 20) == 120

        old("s.remove({ name: 'bob' })")
        corrected = [nodejs.member(mesh, "alpha", "bank(3)") for _ in range(2)]
        assert [deposit(worker.opened(), 1) for worker in corrected] == [121, 122]
        assert deposit(old, 1) == 123 and old("s.release()") == 3
        assert "version 2" in nodejs.member(mesh, "alpha", "bank()").refusal()


# ---- three replicas ----


def test_a_rollback_after_a_failed_migration_loses_no_write(three):
    cluster = Cluster(three, "bank()")
    cluster["bravo"](ADA), cluster["bravo"](BOB)
    wait_for_line(cluster.restart("alpha", "bank(2)"), "SyntaxError.*accounts")
    assert deposit(cluster["bravo"], 20) == 120

    def is_reported():
        out = three.zmqnet("status").out
        return "migration_failed" in out and "SyntaxError" in out

    wait_until(is_reported, 60, "the failure is reported")
    cluster["charlie"].proc.kill()  # so alpha must still vote
    assert deposit(cluster["bravo"], 2) == 122
    assert deposit(cluster.restart("alpha", "bank()").opened(), 1) == 123
    cluster["alpha"]("s.remove({ name: 'bob' })")
    assert deposit(cluster.restart("alpha", "bank(3)").opened(), 0) == 123


def test_a_replica_whose_migration_has_failed_forwards_calls(three):
    cluster = Cluster(three, "bank()")
    cluster["bravo"](ADA), cluster["bravo"](BOB)
    cluster.options = {"wait": False}
    failed = cluster.restart("alpha", "bank(2)").opened()
    assert deposit(failed, 20) == 120
    assert failed("s.release()") == 1


def test_an_outdated_replica_restarts_and_votes_and_forwards_calls(three):
    cluster = Cluster(three, "bank()")
    cluster["bravo"](ADA)
    cluster.restart("alpha", "bank(2)").opened()
    assert deposit(cluster["bravo"], 1) == 101
    outdated = cluster.restart("bravo", "bank()").opened()
    cluster["charlie"].proc.kill()
    assert outdated("s.isReplica") and deposit(outdated, 1) == 102
    assert outdated("s.release()") == 2
    assert outdated.proc.err.matching("version 2")


def test_the_services_of_a_process_migrate_together_in_a_cluster(three):
    def both(release):
        return f"[bank({release}), bank({release}, {{ name: 'Other' }})]"

    cluster = Cluster(three, both(1))
    caller, releases = cluster["bravo"], "Promise.all(all.map((one) => one.release()))"
    caller(ADA), caller(BOB.replace("s.", "all[1]."))
    wait_for_line(cluster.restart("alpha", both(2)), "migration.failed log=Other")
    assert deposit(caller, 1) == 101 and caller(releases) == [1, 1]
    caller("all[1].remove({ name: 'bob' })")
    cluster.restart("alpha", both(3)).opened()
    assert deposit(caller, 1) == 102 and caller(releases) == [3, 3]


def test_a_migration_that_blocks_the_event_loop_keeps_its_leader(three):
    cluster = Cluster(three, "bank()")
    caller = cluster["bravo"]
    caller(ADA)
    (three.dir / "hold").touch()
    new = cluster.restart("alpha", "bank(2, { before: () => (countAttempt(), hold()) })")
    wait_until(lambda: attempts_n(three), 60, "the migration runs")
    caller("void (globalThis.waiting = s.deposit({ name: 'ada', euros: 1 }))")

    def still_leads():
        three.zmqnet("query", "-n", "alpha", "-t", "200ms", '{"schema": null}')
        return three.view("bravo")["logs"][0]["leader"] == "alpha"

    holds_for(still_leads, 8, "alpha leads")  # longer than a callback may be stuck
    (three.dir / "hold").unlink()
    new.opened()
    assert caller("waiting") == 101 and attempts_n(three) == 1


def test_an_endless_migration_is_interrupted_when_its_leadership_ends(three):
    cluster = Cluster(three, "bank()")
    endless = "bank(2, { before() { countAttempt(); for (;;); } })"
    cluster["alpha"].proc.kill()
    new = nodejs.Worker(three, endless, name="alpha", dataDir="alpha", wait=False).opened()
    wait_until(lambda: attempts_n(three), 60, "the migration runs")
    for name in "bravo", "charlie":
        cluster[name].proc.kill()
    assert new("s.isReplica")  # which needs the event loop


def test_a_migration_that_exhausts_the_heap_does_not_kill_every_leader(three):
    cluster = Cluster(three, "bank()", extra_env={"NODE_OPTIONS": "--max-old-space-size=22"})
    cluster["charlie"](ADA)
    greedy = "bank(2, { before() { countAttempt(); for (const all = []; ; ) all.push([0.5]); } })"
    for name in "alpha", "bravo":
        cluster.restart(name, greedy)

    def has_backed_off():
        for name in "alpha", "bravo":
            if cluster[name].proc.code is not None:
                cluster.restart(name, greedy)
        return all(
            cluster[name].proc.err.matching("2 attempts.*were lost") for name in ("alpha", "bravo")
        )

    wait_until(has_backed_off, 60, "the release backs off")
    assert deposit(cluster["charlie"], 1) == 101
    assert attempts_n(three) == 2


def test_the_unique_index_of_a_removed_member_is_dropped(three):
    cluster = Cluster(three, "orders({ unique: true })")
    order = "s.order({ customer: 'ada' })"
    assert cluster["alpha"](order) == 1
    for name in "alpha", "bravo":
        cluster.restart(name, "orders()").opened()
    assert cluster["alpha"].attempt(order)["error"].startswith("409")
    cluster["charlie"].proc.kill()
    peers = three.dir / "peers.json"
    listed = json.loads(peers.read_text())
    peers.write_text(json.dumps({**listed, "replicas": listed["replicas"][:2]}))
    assert three.zmqnet("reload").code == 0
    wait_until(lambda: cluster["alpha"].attempt(order) == {"value": 2}, 60, "a second order")
