# SPDX-License-Identifier: MIT
"""The present version opens the data directories and restores the backups of every release, because
customers skip releases. scripts/generate/release-data shows how each item was written.

The programs of these tests may follow the API, but the expected data must not change. A test of an
item that only later releases have recorded names the first of those releases."""

import json

import pytest

from support import env, kv, nodejs, proc, python, recorded
from support.cluster import Counters
from support.log import Log, Tally, texts
from support.mesh import Mesh
from support.purse import Purse
from support.recorded import Service, ask
from support.shards import ShardedMesh
from support.wait import wait_until

pytestmark = pytest.mark.limit(90)
dated = pytest.mark.skipif(env.sanitizers() != "", reason="a sanitized process has the real date")


def cases(*items, since="0.4.0"):
    return [(release, item) for release in recorded.releases(since) for item in items]


def each(*items, since="0.4.0"):
    return pytest.mark.parametrize("release, item", cases(*items, since=since))


def take(mesh, release, item):
    """Unpacks a backup or another file, and returns its path."""
    recorded.set_clock(mesh, hours_later=1)
    recorded.unpack(release, mesh.dir, item)
    return mesh.dir / item


def take_directories(mesh, release, item):
    """Unpacks the directories of the replicas. Each is checked first, because a replica would
    repair some damage without failing."""
    root = take(mesh, release, item)
    for manifest in root.rglob("MANIFEST"):
        done = proc.zmqnet("inspect", manifest.parent)
        assert done.code == 0, done
    for directory in root.iterdir():
        directory.rename(mesh.dir / directory.name)


@pytest.mark.quick
def test_every_release_is_recorded():
    version = recorded.present_version()
    expected = {
        "0.4.0",
        "0.5.0",
        *recorded.tagged_releases(),
        *([] if "-" in version else [version]),
    }
    missing = expected - set(recorded.releases())
    assert not missing, f"run `make record-release` with the sources of {missing}"


# ---- the command ----


@each("serve-killed", "serve-stopped", since="0.5.0")
def test_a_witness_votes_and_a_follower_catches_up(release, item):
    with recorded.with_witness() as log:
        take_directories(log, release, item)
        log.begin("alpha", "charlie")
        assert log.append("five", "-t", "60s").code == 0
        log.begin("bravo")
        log.wait_complete()
        log.kill("alpha")
        assert log.append("six", "-t", "60s").code == 0
        log.finish()
        # `serve` has no state, so it shows only the entries that no snapshot covers.
        tail = ["three", "four"] if item == "serve-killed" else []
        assert texts(log.applied("alpha"))[: len(tail) + 1] == [*tail, "five"]
        assert texts(log.applied("bravo"))[-1] == "six"


@each("serve.backup", since="0.5.0")
def test_the_log_of_the_command_continues_after_its_backup(release, item):
    with Log(1) as log:
        backup = take(log, release, item)
        log.begin("alpha", args=["--restore", backup])
        assert log.append("three", "-t", "60s").code == 0
        # The new log descends from the old one, so its backup replaces the old file without --force.
        assert log.zmqnet("backup", backup).code == 0


@each("backup-disk", since="0.6.0")
def test_the_record_of_the_disk_of_the_backups_is_understood(release, item):
    with recorded.backups_on_another_disk() as args, Log(1) as log:
        take_directories(log, release, item)
        record = log.dir / "alpha/backup-disk"
        inode = record.stat().st_ino
        log.begin("alpha", args=args)
        wait_until(lambda: log.procs["alpha"].err.matching("backup.written"), 30, "a backup")
        assert record.stat().st_ino == inode  # a record that is not understood is replaced


# ---- hand-written state machines ----

# The numbers of entries in the snapshot and in the tail.
TALLIES = {
    "tally.backup": (3, 0),
    "tally-restored.backup": (5, 0),  # of a log that was restored from tally.backup
    "tally-survivors.backup": (3, 2),  # its tail was never committed
}


def loaded_and_applied(log):
    return [line.split(" term=")[0] for line in log.procs["alpha"].out.matching("^(load|apply) ")]


@each(*TALLIES)
@pytest.mark.quick
def test_a_hand_written_state_machine_is_restored(release, item):
    saved_n, tail_n = TALLIES[item]
    with Tally(1) as log:
        backup = take(log, release, item)
        assert log.zmqnet("inspect", "--json", backup).json["logs"][0]["name"] == "orders"
        log.run("alpha", restore=backup, log="orders", version=2)
        log.wait_complete()
        assert log.append("new").code == 0
        assert log.zmqnet("backup", backup).code == 0  # without --force, as above
        log.finish()
        assert loaded_and_applied(log) == [
            f"load {saved_n} version=2",
            *(f"apply {saved_n + 1 + i} version=2" for i in range(tail_n + 1)),
        ]


@each("logs-killed", "logs-stopped", "logs-all", since="0.5.0")
def test_two_state_machines_that_share_a_directory_keep_their_states(release, item):
    with Tally(1) as log:
        options = {"log": "orders", "second_log": "users", "shared": 1, "version": 2, "queries": 1}
        if item == "logs-all":
            options["restore"] = take(log, release, item)
        else:
            take_directories(log, release, item)
        log.run("alpha", **options)
        log.wait_complete()
        for name, count in ("orders", 6), ("users", 2):
            assert log.append("new", "--log-name", name).code == 0
            assert log.zmqnet("query", "--json", "--log-name", name, "n").json["code"] == count + 1
        log.finish()
        saved = (3, 1) if item == "logs-killed" else (6, 2)
        loads = {line for line in loaded_and_applied(log) if line.startswith("load")}
        assert loads == {f"load {count} version=2" for count in saved}


# ---- shards ----


def check_shards(mesh):
    assert ask(mesh, *(f"get key{i}" for i in range(16))) == [f"value{i}" for i in range(16)]
    assert ask(mesh, *(f"swap key{i} value{i} new" for i in range(16))) == ["ok"] * 16


@pytest.mark.parametrize(
    "release, item", cases("shards-killed") + cases("shards-stopped", since="0.5.0")
)
def test_a_sharded_log_keeps_its_contents(release, item):
    with ShardedMesh(1, shards=2, replicas=1) as mesh:
        take_directories(mesh, release, item)
        mesh.run()
        check_shards(mesh)


@each("kv-shards", "kv-shards-restored", "records-shards")
def test_a_sharded_log_is_restored(release, item):
    with ShardedMesh(1, shards=2, replicas=1) as mesh:
        if item == "records-shards":
            kv.use_transactions(mesh)
        mesh.run(restore=[take(mesh, release, item)])
        check_shards(mesh)


# ---- services in C ----


@each("records.backup", "records-survivors.backup")
def test_a_transactional_log_is_restored(release, item):
    """The tail of the survivors' backup is a staged transaction, which writes the large records."""
    with Mesh(1, run=0) as mesh:
        kv.use_transactions(mesh)
        kv.start(mesh, "alpha", restore=[take(mesh, release, item)])
        replies = ask(mesh, "get colour", "swap colour green red", "get colour")
        assert replies == ["green", "ok", "red"]
        counts = [
            mesh.zmqnet("query", "-t", "60s", f"count {prefix}").out
            for prefix in ("small", "deleted", "large")
        ]
        assert list(map(int, counts)) == [500, 0, 30 if "survivors" in item else 0]


def directories_of(*languages):
    return [
        f"{language}-{setup}-{end}"
        for language in languages
        for setup in ("peers", "managed")
        for end in ("killed", "stopped")
    ]


def service_for(item):
    language = item.replace(".", "-").split("-")[0]
    return Service(language, "managed" if "managed" in item else "peers")


def start_paused(service, release, item, **variables):
    """Opens, restores or imports the item, an hour after the recording."""
    if item.endswith(("-killed", "-stopped")):
        take_directories(service, release, item)
    elif item.endswith(".backup"):
        variables["ZMQNET_RESTORE"] = str(take(service, release, item))
    service.restart(hours_later=1, ZMQNET_PAUSED="1", **variables)
    if item.endswith(".jsonl"):
        service.import_file(take(service, release, item))


@dated
@each("c.backup", *directories_of("c"), since="0.5.0")
def test_a_service_in_c_keeps_its_records_work_and_idempotency_keys(release, item):
    def wait_for_counts(**expected):
        def counts():
            return {name: int(errands.tool("query", f"count {name}").out) for name in expected}

        wait_until(lambda: counts() == expected, 60, f"the counts are {expected}")

    with service_for(item) as errands:
        start_paused(errands, release, item)
        replies = [errands.do(f"once {key} note row") for key in ("first", "second", "third")]
        assert replies == ["1", "2", "3"]
        assert sorted((work["call"], work["state"]) for work in errands.items()) == [
            ("broken", "suspended"),
            ("chore", "pending"),
            ("chore", "suspended"),
            ("note", "pending"),
            ("note", "pending"),
        ]

        (errands.dir / "repaired").touch()
        errands.restart(hours_later=13)
        assert errands.tool("retry", "--json", "--all").json["changed"] == 2
        wait_for_counts(task=1, suspended=1, absolute=1, delayed=0)
        errands.restart(hours_later=24.5)
        wait_for_counts(task=1, suspended=1, absolute=1, delayed=1)
        wait_until(lambda: not errands.items(), 60, "all work is done")


@dated
@each("purse-killed", "purse-stopped", "purse-upgrade.backup", since="0.5.0")
def test_a_service_in_c_continues_its_migrations(release, item):
    """The directories have version 2, and the backup is from before that migration."""
    with Purse() as purse:
        if item.endswith(".backup"):
            purse.deploy(3, zmqnet_restore=take(purse, release, item))
        else:
            take_directories(purse, release, item)
            purse.deploy(3)
        wait_until(lambda: purse.balance() == "2300 ct", 60, "the timer deposits 3 euros")
        assert purse.attempt("3 deposit 2000 first")["code"] == 410
        assert purse.do("3 deposit 1") == "2301 ct"
        assert purse.migrations() == ([2, 3] if item.endswith(".backup") else [3])


# ---- managed clusters ----


def point_client_to(cluster, path, name):
    """A client cannot follow a change of all addresses, so its file gets one new address."""
    file = json.loads(path.read_text())
    [machine] = (machine for machine in file["replicas"] if machine["name"] == name)
    machine["address"] = cluster.listen(name)
    del file["zmqnet_cluster"]["checksum"]
    checksum = 0xCBF29CE484222325  # FNV-1a, as in src/mesh/peers/keyed.c
    for byte in json.dumps(file, separators=(",", ":")).encode():
        checksum = (checksum ^ byte) * 0x100000001B3 % 2**64
    file["zmqnet_cluster"]["checksum"] = f"{checksum:016x}"
    path.write_text(json.dumps(file))


@each("cluster-killed", "cluster-stopped", since="0.5.0")
def test_a_cluster_keeps_its_machines_keys_and_clients(release, item):
    def send_as(client):
        return proc.zmqnet("-p", client, "send", "--ordered", "--json", "-n", "bravo", "next")

    with Counters(4) as cluster:
        members = cluster.names[:3]
        take_directories(cluster, release, item)
        cluster.launch("delta")  # alone, so that no other machine can tell it
        cluster.reports("superseded", "delta", source=cluster.health_at("delta"))

        for name in members:
            cluster.begin(name)
        cluster.operate("meet", cluster.listen("bravo"), cluster.listen("charlie"))
        cluster.wait_members(*members)
        assert [cluster.count(name) for name in members] == [4, 5, 6]

        # Both files have the key that bravo had before its rotation.
        web, revoked = (take(cluster, release, name) for name in ("web.json", "revoked.json"))
        for client in web, revoked:
            point_client_to(cluster, client, "bravo")
        assert wait_until(lambda: send_as(web).json.get("reply"), 60, "web appends") == "7"
        assert send_as(revoked).code != 0
        assert [client["name"] for client in cluster.file("bravo")["clients"]] == ["web"]

        cluster.operate("join", cluster.invite(), at="delta")
        cluster.wait_members(*cluster.names)
        assert cluster.count("delta") == 8


@each("cluster-all", since="0.5.0")
def test_a_new_cluster_recovers_from_the_backup_of_a_cluster(release, item):
    with Counters(1) as cluster:
        backup = take(cluster, release, item)
        cluster.begin("alpha")
        assert cluster.count() == 1
        cluster.operate("recover", backup, "--set-aside")
        assert cluster.count() == 4


# ---- services in Python and Node.js ----

BACKUPS = cases("python.backup", "node.backup")
DIRECTORIES = cases(*directories_of("python", "node"), since="0.5.0")
SCHEDULED = cases("python-scheduled.backup", "node-scheduled.backup", since="0.5.0")
EXPORTS = cases("python.jsonl", "node.jsonl", since="0.5.0")
# These have the data of version 1, and no timers or tasks.
BEFORE_UPGRADE = cases("python-upgrade.backup", "node-upgrade.backup", since="0.5.0")


def check_tables_indexes_and_idempotency_keys(jobs):
    # The price shows that migration 2 has run exactly once.
    assert jobs.query("describe", id=1) == f"thé 2030 {2**70 + 1} 00ff a,b"
    assert jobs.query("indexed") == [[2, 3, 1], [3, 2, 1]]
    assert jobs.call("submit", title="cake", priority=1)[0] == 409

    assert jobs.call("submit", key="accepted", title="thé", priority=10) == 1
    assert jobs.call("submit", key="accepted", title="other", priority=10)[0] == 422
    refusal = jobs.call("submit", key="refused", title="soup", priority=-1)
    assert refusal == (403, "refused after job 1")

    # New index entries sort among the old ones, and a deletion finds the old ones.
    assert jobs.call("submit", title="jam", priority=20, year=2031) == 4
    assert jobs.query("indexed") == [[2, 4, 3, 1], [3, 4, 2, 1]]
    jobs.call("remove", id=1)
    assert jobs.query("indexed") == [[2, 4, 3], [3, 4, 2]]


def check_that_the_keys_expire(jobs):
    """A day after they were stored, although the restore was less than a day ago."""
    assert jobs.call("submit", key="accepted", title="thé", priority=10) == 5


def check_the_list_of_work(jobs, release, item):
    prefix = f"{jobs.language}-managed" if "managed" in item else jobs.language
    listed = json.loads(take(jobs, release, f"{prefix}-work.json").read_text())
    if item.endswith(".jsonl"):  # an export does not say which tasks have started
        listed["running task"]["state"] = "pending"
    assert {
        name: {field: work[field] for field in listed[name]} for name, work in jobs.work().items()
    } == listed


def check_that_the_work_runs(jobs):
    def wait_finished(names):
        wait_until(
            lambda: jobs.query("finished").keys() >= names
            and not jobs.work().keys() & (names - {"daily"}),
            60,
            f"{names} run",
        )
        assert jobs.query("finished") == dict.fromkeys(names, 1)

    assert jobs.call("cancel", name="cancelled timer") is True
    jobs.restart(hours_later=2)
    finished = {"due timer", "new task", "retried task", "running task"}
    wait_finished(finished)

    suspended = {"suspended timer", "suspended task"}
    work = jobs.work()
    retried = jobs.tool("retry", "--json", *(work[name]["id"] for name in suspended))
    assert retried.json["changed"] == 2
    wait_finished(finished | suspended)

    jobs.restart(hours_later=24.5)
    wait_finished(finished | suspended | {"delayed timer", "absolute timer", "daily"})
    due = {name: work["due"][:13] for name, work in jobs.work().items()}
    assert due == {"daily": "2026-01-03T00"}


@dated
@pytest.mark.parametrize("release, item", BACKUPS + DIRECTORIES + SCHEDULED + EXPORTS)
def test_a_service_keeps_its_tables_work_and_idempotency_keys(release, item):
    with service_for(item) as jobs:
        start_paused(jobs, release, item)
        check_the_list_of_work(jobs, release, item)
        check_tables_indexes_and_idempotency_keys(jobs)
        check_that_the_work_runs(jobs)
        check_that_the_keys_expire(jobs)


@dated
@pytest.mark.parametrize("release, item", BEFORE_UPGRADE)
def test_the_backup_from_before_an_upgrade_is_migrated_again(release, item):
    with service_for(item) as jobs:
        start_paused(jobs, release, item)
        check_tables_indexes_and_idempotency_keys(jobs)


@dated
@pytest.mark.parametrize("release, item", BACKUPS)
def test_a_later_release_of_a_service_migrates_the_backup(release, item):
    with service_for(item) as jobs:
        start_paused(jobs, release, item, JOBS_VERSION="3")
        assert jobs.query("describe", id=1) == f"THÉ 2030 {2**70 + 1} 00ff a,b"
        assert jobs.query("indexed") == [[2, 3, 1], [3, 2, 1]]
        assert {"DUE TIMER", "SUSPENDED TIMER", "new task"} <= jobs.work().keys()
        assert jobs.call("submit", key="accepted", version=3, title="thé", priority=10)[0] == 410
        assert jobs.call("submit", version=3, title="thé", priority=10) == 4


@dated
@pytest.mark.parametrize("as_copy", [False, True])
@pytest.mark.parametrize("item", ["python.backup", "node.backup"])
def test_a_service_has_ancestors_unless_it_is_restored_as_a_copy(item, as_copy):
    with service_for(item) as jobs:
        start_paused(jobs, "0.4.0", item, ZMQNET_RESTORE_AS_COPY=str(int(as_copy)))
        jobs.tool("backup", "new.backup")
        [log] = proc.zmqnet("inspect", "--json", jobs.dir / "new.backup").json["logs"]
        assert len(log["ancestors"]) == (0 if as_copy else 1)


# ---- the directory of a service of 0.4.0, which has other data ----

JOBS = """
import zmqnet
from dataclasses import dataclass

@dataclass
class Job:
    priority: int

@dataclass
class Jobs:
    last_id: int = 0
    jobs: zmqnet.Table[int, Job] = zmqnet.table()
    by_urgency = zmqnet.index(jobs, lambda job: -job.priority)

    @zmqnet.command
    def submit(self, priority: int) -> int:
        self.last_id += 1
        self.jobs[self.last_id] = Job(priority)
        return self.last_id

    @zmqnet.command
    def postpone(self, id: int) -> None:
        zmqnet.set_timer("later", 0, Jobs.submit, self.jobs.pop(id).priority)

    @zmqnet.query
    def queue(self) -> list[list[int]]:
        return [[id, self.jobs[id].priority] for id in self.by_urgency.range().keys()]

with zmqnet.open(Jobs, name="alpha", data_dir="alpha", timeout=60) as jobs:
    assert jobs.using(key="first").call(Jobs.submit, 10) == 1  # the key is dated in the year 2096
    after_timer = next(queue for queue in jobs.watch(Jobs.queue) if len(queue) != 2)
    assert after_timer == [[3, 30], [4, 20], [1, 10]], after_timer
"""


@dated
@pytest.mark.parametrize("language", ["python", "node"])
@pytest.mark.quick
def test_either_language_opens_the_directory_of_a_service_of_0_4_0(language):
    with Mesh(1, run=0) as mesh:
        take_directories(mesh, "0.4.0", "service-killed")
        recorded.set_clock(mesh, hours_later=2 * 365 * 24)  # it was recorded with the real date
        if language == "python":
            assert python.start(mesh, JOBS).wait(60) == 0
        else:
            nodejs.run(mesh, "recorded_service.mjs")
