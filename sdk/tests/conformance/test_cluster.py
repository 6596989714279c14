# SPDX-License-Identifier: MIT
"""A service in a managed cluster: joining, leaving, keys and recovery, while its handles stay open."""

import http.client
import os
import shutil
import stat
import subprocess

import pytest

from support import ports
from support.wait import wait_until
from support.web import Web

from .harness import CallError, Driver, op

pytestmark = pytest.mark.limit(180)

TABLE = {"key": "str", "row": {"n": "int"}}
SHOP = {"name": "Shop", "tables": {"stock": TABLE}}
KEYS = op.keys(op.search("stock"))
REFUSAL_SECONDS = 0.5  # the timeout of a call that is expected to fail


def add(worker, key, **options):
    """Returns the number of rows."""
    return worker.command(op.set("stock", key, {"n": 1}), op.size("stock"), **options)


def fails(status, function, *args, **options):
    with pytest.raises(CallError) as raised:
        function(*args, **options)
    assert raised.value.status == status, raised.value
    return raised.value


def codes(worker):
    return [problem["code"] for problem in worker.ask("health")["problems"]]


def members(worker):
    return sorted(member["name"] for member in worker.ask("health")["members"])


def said(worker, pattern, times=1):
    wait_until(lambda: len(worker.proc.err.matching(pattern)) >= times, 60, pattern)


def is_fenced(worker):
    wait_until(lambda: "fenced" in codes(worker), 60, "the machine reports that it is fenced")
    assert worker.ask("health")["verdict"] == "unavailable"
    wait_until(lambda: status_of_write(worker) == "ECLUSTER", 60, "a call fails with ECLUSTER")
    return True


def status_of_write(worker):
    """On a busy machine, a call with a short timeout may also end with Unknown or NeverSent."""
    with pytest.raises(CallError) as raised:
        add(worker, "never", timeout=REFUSAL_SECONDS)
    return raised.value.status


class Machines:
    """Each machine has a name, a directory of that name, and a port."""

    def __init__(self, mesh, language):
        self._mesh, self._language = mesh, language
        self.drivers, self.tokens = [], []

    def address(self, name):
        return f"127.0.0.1:{self._mesh.port[name]}"

    def driver(self, **environment):
        self.drivers.append(Driver(self._mesh, self._language, **environment))
        return self.drivers[-1]

    def start(self, machine, service=SHOP, environment={}, **options):
        """Starts a worker of that machine. Does not wait."""
        place = {"name": machine, "data_dir": machine, "listen": self.address(machine)}
        return self.driver(**environment).start(service, **place | options)

    def open(self, machine, service=SHOP, **options):
        return self.start(machine, service, **options).ready()

    def invite(self, worker, **options):
        self.tokens.append(worker.cluster("invite", **options))
        return self.tokens[-1]

    def cluster_of(self, n):
        """Returns a worker of each machine. The service has one row."""
        first = self.open("alpha")
        assert add(first, "tea") == 1
        workers = [first, *(self.open(m, join=self.invite(first)) for m in self._mesh.names[1:n])]
        for worker in workers:
            worker.cluster("wait", timeout=60)
        return workers


@pytest.fixture
def machines(mesh, language):
    """Afterwards checks that no token was logged."""
    mesh.path.rename(mesh.dir / "unused.json")
    machines = Machines(mesh, language)
    yield machines
    for driver in machines.drivers:
        assert not any(token[-40:] in driver.proc.err.text() for token in machines.tokens)


# ---- setting up ----


def open_reachable(mesh, machines, machine, **options):
    """Opens a machine that other machines can reach, and checks that it waits to be set up."""
    worker = machines.open(machine, listen=f"0.0.0.0:{mesh.port[machine]}", wait=False, **options)
    wait_until(lambda: awaits_set_up(worker), 60, "the machine asks to be set up")
    return worker


def awaits_set_up(worker):
    problems = worker.ask("health")["problems"]
    return [(one["code"], one["needs_person"]) for one in problems] == [("not_set_up", True)]


def lose_disk(mesh, machine, worker):
    worker.proc.kill()
    shutil.rmtree(mesh.dir / machine)


@pytest.mark.quick
def test_a_reachable_machine_serves_nothing_until_it_is_created(mesh, machines):
    [port] = ports.take(1)
    (mesh.dir / "token").touch(0o600)
    (mesh.dir / "token").write_text("a-token-for-the-requests-of-HTTP")
    alpha = open_reachable(mesh, machines, "alpha", http=f"127.0.0.1:{port}", http_token="token")
    assert (readiness(port, "/livez"), readiness(port)) == (200, 503)

    def refusal():
        return fails("ENOLEADER", add, alpha, "early", timeout=REFUSAL_SECONDS).text

    wait_until(lambda: "not set up" in refusal(), 60, "a call fails, and says why")
    worker = open_reachable(mesh, machines, "alpha")
    worker.cluster("create", timeout=60)
    assert [add(worker, "tea"), add(alpha, "rum")] == [1, 2] and codes(alpha) == []
    wait_until(lambda: readiness(port) == 200, 60, "the machine is ready over HTTP")
    alpha.cluster("create", timeout=60)
    assert add(alpha, "gin") == 3, "a second call changes nothing"

    worker.close()
    lose_disk(mesh, "alpha", alpha)
    open_reachable(mesh, machines, "alpha")


def test_a_machine_that_is_not_set_up_joins(mesh, machines):
    [alpha], bravo = machines.cluster_of(1), open_reachable(mesh, machines, "bravo")
    bravo.cluster("join", machines.invite(alpha), timeout=60)
    assert add(bravo, "rum") == 2 and members(alpha) == ["alpha", "bravo"]
    lose_disk(mesh, "bravo", bravo)
    open_reachable(mesh, machines, "bravo")


def test_a_machine_that_is_not_set_up_recovers_from_a_backup(mesh, machines):
    [alpha], bravo = machines.cluster_of(1), open_reachable(mesh, machines, "bravo")
    assert alpha.ask("backup", path="last.backup")
    bravo.cluster("recover", backup="last.backup", timeout=120)
    assert add(bravo, "rum") == 2 and members(bravo) == ["bravo"]
    lose_disk(mesh, "bravo", bravo)
    open_reachable(mesh, machines, "bravo")


def test_one_replica_of_a_peers_file_creates_the_log_for_all(mesh, machines):
    (mesh.dir / "unused.json").rename(mesh.path)
    mesh.make_keys()
    workers = [
        machines.open(name, listen=f"0.0.0.0:{mesh.port[name]}", wait=False) for name in mesh.names
    ]
    wait_until(lambda: awaits_set_up(workers[0]), 60, "the replicas ask to be set up")
    client = machines.driver().start(SHOP, peers="peers.json", wait=False).ready()
    assert "at a replica" in fails("ECONFIG", client.cluster, "create").text
    assert not (mesh.dir / "shop.data").exists()

    workers[1].cluster("create", timeout=60)
    wait_until(lambda: codes(workers[0]) == [], 60, "the log has started")
    assert [add(worker, name) for worker, name in zip(workers, mesh.names)] == [1, 2, 3]


# ---- joining ----


@pytest.mark.quick
def test_a_machine_joins_when_it_opens_with_a_token(machines):
    alpha = machines.open("alpha")
    assert add(alpha, "tea") == 1
    token = machines.invite(alpha)
    bravo = machines.open("bravo", join=token)
    assert add(bravo, "rum") == 2 and members(alpha) == ["alpha", "bravo"]
    bravo.close()
    assert add(machines.open("bravo", join=token), "gin") == 3, "a used token is ignored"


def test_three_machines_outlast_the_loss_of_one(machines):
    alpha, bravo = machines.cluster_of(2)
    wait_until(lambda: codes(alpha) == ["no_failover"], 60, "two machines have no failover")
    charlie = machines.open("charlie", environment={"ZMQNET_JOIN": machines.invite(bravo)})
    wait_until(lambda: charlie.ask("health")["may_fail"] == 1, 60, "one machine may fail")
    alpha.proc.kill()
    assert [add(bravo, "rum"), add(charlie, "gin")] == [2, 3]


def test_an_invitation_may_name_a_role(machines):
    alpha = machines.open("alpha")
    bravo = machines.open("bravo", join=machines.invite(alpha, role="observer"))
    assert add(bravo, "tea") == 1
    assert [member["role"] for member in alpha.ask("health")["members"]] == ["member", "observer"]
    bravo.proc.kill()
    assert add(alpha, "rum") == 2


def test_a_machine_that_does_not_listen_cannot_invite(machines):
    alone = machines.driver().start(SHOP).ready()
    assert "listen" in fails("ESTATE", alone.cluster, "invite").text


def test_only_the_token_for_writing_calls_a_service_over_http(mesh, machines):
    tokens = {"http_token": "a-token-that-only-reads", "http_write_token": "a-token-that-writes"}
    for option, token in tokens.items():
        (mesh.dir / option).touch(0o600)
        (mesh.dir / option).write_text(token)
    web = Web(mesh)
    web.port = {"alpha": ports.take(1)[0]}
    files = {option: option for option in tokens}
    machines.open("alpha", http=f"127.0.0.1:{web.port['alpha']}", **files)
    reader, writer = (
        web.post("alpha", "/send?ordered=1", "no call", Authorization=f"Bearer {token}")
        for token in tokens.values()
    )
    assert (reader.code, writer.code) == (403, 422), (reader, writer)


def test_any_worker_can_join_and_all_handles_keep_working(mesh, machines):
    [alpha], [port] = machines.cluster_of(1), ports.take(1)
    (mesh.dir / "token").write_text("a-token-for-the-requests-of-HTTP")
    (mesh.dir / "token").chmod(0o600)
    options = {"http": f"127.0.0.1:{port}", "http_token": "token"}
    replica, worker = (machines.open("bravo", **options) for _ in range(2))
    script = machines.driver().start(SHOP, data_dir="bravo", replica=False).ready()
    for each in replica, worker:
        each.ask("follow", program=KEYS)
        said(each, r"^followed \[\]")
    replica.ask("lead")
    said(replica, "^leading")

    worker.cluster("join", machines.invite(alpha), timeout=60)
    assert replica.ask("is_replica") and not worker.ask("is_replica")
    assert [add(worker, "rum"), add(replica, "gin"), add(script, "ale")] == [2, 3, 4]
    for each in replica, worker:
        said(each, r'^followed \["ale", ?"gin", ?"rum", ?"tea"\]')
    wait_until(lambda: readiness(port) == 200, 60, "the machine is ready over HTTP")
    assert not replica.proc.err.matching("opened again"), "reopening is not a failure"

    alpha.cluster("remove", "alpha", timeout=60)
    said(replica, "^leading", times=2)


def readiness(port, path="/readyz"):
    connection = http.client.HTTPConnection("127.0.0.1", port)
    connection.request("GET", path)
    return connection.getresponse().status


def test_a_join_may_rename_the_machine(machines):
    [alpha] = machines.cluster_of(1)
    first, second = (machines.open("bravo", name="alpha") for _ in range(2))
    token = machines.invite(alpha)
    assert "alpha" in fails("ECONFIG", second.cluster, "join", token).text
    second.cluster("join", token, name="bravo", timeout=60)
    assert members(alpha) == ["alpha", "bravo"] and add(first, "rum") == 2
    first.close()
    assert add(second, "gin") == 3 and second.ask("is_replica")


def test_data_is_set_aside_only_on_request(mesh, machines):
    [alpha], bravo = machines.cluster_of(1), machines.open("bravo")
    assert add(bravo, "own") == 1
    token = machines.invite(alpha)
    assert fails("EHASDATA", bravo.cluster, "join", token).kind == "HasData"
    assert add(bravo, "more") == 2 and members(alpha) == ["alpha"]
    assert not list(mesh.dir.glob("bravo/aside-*"))

    bravo.cluster("join", token, set_aside=True, timeout=60)
    assert bravo.query(KEYS) == ["tea"]
    assert len(list(mesh.dir.glob("bravo/aside-*/raft-Shop"))) == 1


def test_old_copies_are_listed_and_deleted(mesh, machines):
    alpha = machines.open("alpha")
    assert add(alpha, "own") == 1 and alpha.ask("backup", path="own.backup")
    assert alpha.cluster("old_copies") == []
    alpha.cluster("recover", backup="own.backup")
    [copy], [path] = alpha.cluster("old_copies"), mesh.dir.glob("alpha/aside-*")
    assert path.samefile(copy["path"]) and copy["size"] > 0 and copy["time"]
    fails("ECONFIG", alpha.cluster, "old_copies", delete="log")
    assert alpha.cluster("old_copies", delete=copy["path"]) == [copy]
    assert not path.exists() and alpha.cluster("old_copies", delete="all") == []


def test_open_sets_data_aside_only_on_request(machines):
    [alpha], bravo = machines.cluster_of(1), machines.open("bravo")
    assert add(bravo, "own") == 1
    bravo.close()
    token = machines.invite(alpha)
    assert fails("EHASDATA", machines.open, "bravo", join=token).kind == "HasData"
    bravo = machines.open("bravo")
    assert bravo.query(KEYS) == ["own"]
    bravo.close()
    assert machines.open("bravo", join=token, set_aside=True).query(KEYS) == ["tea"]


def test_a_restored_machine_does_not_restore_again_after_a_join(machines):
    [alpha], charlie = machines.cluster_of(1), machines.open("charlie")
    assert add(charlie, "own") == 1 and charlie.ask("backup", path="own.backup")
    bravo = machines.open("bravo", restore="own.backup")
    bravo.cluster("join", machines.invite(alpha), set_aside=True, timeout=60)
    assert add(bravo, "rum") == 2 and bravo.query(KEYS) == ["rum", "tea"]


def test_a_bad_token_is_refused_and_changes_nothing(machines):
    [alpha] = machines.cluster_of(1)
    used = machines.invite(alpha)
    machines.open("bravo", join=used)
    mistyped = used[:-20] + ("a" if used[-20] != "a" else "b") + used[-19:]
    for token, status in (mistyped, "EINVAL"), (used[:-8], "EINVAL"), (used, "ESECURITY"):
        assert token[-40:] not in fails(status, machines.open, "charlie", join=token).text

    charlie = machines.open("charlie")
    for token, status in (mistyped, "EINVAL"), (used, "ESECURITY"):
        assert token[-40:] not in fails(status, charlie.cluster, "join", token).text
    assert add(charlie, "own") == 1 and members(alpha) == ["alpha", "bravo"]


def test_a_worker_with_a_bad_token_still_takes_the_replica_over(machines):
    [alpha], first = machines.cluster_of(1), machines.open("bravo")
    assert add(first, "own") == 1
    second = machines.open("bravo", join=machines.invite(alpha))
    first.close()
    assert add(second, "more") == 2 and members(alpha) == ["alpha"]


def test_a_member_of_a_larger_cluster_cannot_join_another(machines):
    _, bravo = machines.cluster_of(2)
    token = machines.invite(machines.open("charlie"))
    fails("ESTATE", bravo.cluster, "join", token, set_aside=True)
    assert add(bravo, "rum") == 2


def test_a_join_with_another_data_version_is_refused(machines):
    [alpha] = machines.cluster_of(1)
    token = machines.invite(alpha)
    error = fails("ECONFIG", machines.open, "bravo", SHOP | {"version": 2}, join=token)
    assert "Shop" in error.text and "version" in error.text
    assert members(alpha) == ["alpha"]
    assert add(machines.open("bravo", join=token), "rum") == 2, "the token is still valid"


# ---- leaving ----


@pytest.mark.parametrize("caller", [0, 1], ids=["by the remaining one", "by the leaving one"])
@pytest.mark.parametrize("leaving", [0, 1], ids=["founder", "joiner"])
def test_two_machines_shrink_to_one(machines, leaving, caller):
    """The removal needs the vote of the leaving machine, which may be switched off right after."""
    workers = machines.cluster_of(2)
    pair = workers[1 - leaving], workers[leaving]
    pair[caller].cluster("remove", ("alpha", "bravo")[leaving], timeout=60)
    pair[1].proc.kill()
    assert add(pair[0], "rum") == 2 and len(members(pair[0])) == 1


def test_a_dead_machine_is_replaced(mesh, machines):
    alpha, bravo, charlie = machines.cluster_of(3)
    charlie.proc.kill()
    shutil.rmtree(mesh.dir / "charlie")
    fails("ENOPEER", alpha.cluster, "remove", "zulu")
    bravo.cluster("remove", "charlie", timeout=60)
    charlie = machines.open("charlie", join=machines.invite(alpha))
    wait_until(lambda: charlie.ask("health")["may_fail"] == 1, 60, "one machine may fail")
    alpha.proc.kill()
    assert add(charlie, "rum") == 2


def test_a_removed_machine_opens_reports_it_and_joins_again(machines):
    alpha, bravo = machines.cluster_of(2)
    alpha.cluster("remove", "bravo", timeout=60)
    assert is_fenced(bravo) and add(alpha, "rum") == 2
    bravo.close()

    old_token = machines.tokens[0]
    replica, worker = (machines.open("bravo", join=old_token) for _ in range(2))
    script = machines.driver().start(SHOP, data_dir="bravo", replica=False).ready()
    assert is_fenced(replica) and is_fenced(worker) and is_fenced(script)
    for caller in replica, worker, script:  # a call that waited would outlast the test
        for error in (
            fails("ECLUSTER", add, caller, "never", timeout=300),
            fails("ECLUSTER", caller.query, KEYS, timeout=300),
        ):
            assert "no longer belongs to its cluster" in error.text
    worker.cluster("join", machines.invite(alpha), timeout=60)
    assert [add(worker, "gin"), add(replica, "ale")] == [3, 4]
    assert "fenced" not in codes(worker)


def test_a_removed_machine_joins_again_when_it_opens_with_a_new_token(machines):
    alpha, bravo = machines.cluster_of(2)
    alpha.cluster("remove", "bravo", timeout=60)
    assert is_fenced(bravo)
    bravo.close()
    bravo = machines.open("bravo", join=machines.invite(alpha))
    assert "fenced" not in codes(bravo) and add(bravo, "rum") == 2


# ---- keys and addresses ----


def test_a_granted_client_follows_the_cluster_until_it_is_revoked(mesh, machines):
    [alpha] = machines.cluster_of(1)
    alpha.cluster("grant", "app", "send", "app.json")
    assert stat.S_IMODE((mesh.dir / "app.json").stat().st_mode) == 0o600
    fails("ESTATE", alpha.cluster, "grant", "other", "send", "app.json")
    client = machines.driver().start(SHOP, peers="app.json").ready()
    assert add(client, "rum") == 2 and not (mesh.dir / "shop.data").exists()
    fails("ECONFIG", client.cluster, "invite")

    bravo = machines.open("bravo", join=machines.invite(alpha))
    wait_until(lambda: "bravo" in (mesh.dir / "app.json").read_text(), 60, "the file lists bravo")
    bravo.cluster("remove", "alpha", timeout=60)
    alpha.proc.kill()
    assert add(client, "gin") == 3
    assert add(machines.driver().start(SHOP, peers="app.json").ready(), "ale") == 4

    bravo.cluster("revoke", "app", timeout=60)
    status_of_write(client)
    assert bravo.query(op.size("stock")) == 4
    fails("ENOPEER", bravo.cluster, "revoke", "nobody")


def test_a_grant_has_only_its_right(machines):
    [alpha] = machines.cluster_of(1)
    alpha.cluster("grant", "report", "read", "report.json")
    client = machines.driver().start(SHOP, peers="report.json").ready()
    assert client.query(KEYS) == ["tea"]
    with pytest.raises(CallError, match="key"):
        add(client, "rum")
    with pytest.raises(CallError, match="`right` must be"):
        alpha.cluster("grant", "other", "write", "other.json")


def test_workers_keep_working_after_a_rotation(machines):
    alpha, bravo, charlie = machines.cluster_of(3)
    script = machines.driver().start(SHOP, data_dir="alpha", replica=False).ready()
    for worker in script, bravo:
        worker.cluster("rotate", timeout=60)
    assert [add(script, "rum"), add(bravo, "gin")] == [2, 3]
    alpha.proc.kill()
    assert add(script, "ale") == 4, "the script reaches the others with the new key"


def test_one_call_repairs_a_cluster_whose_addresses_have_all_changed(mesh, machines):
    for worker in machines.cluster_of(2):
        worker.close()
    mesh.port.update(zip(mesh.names, ports.take(len(mesh.names))))
    alpha, bravo = (machines.open(name, wait=False) for name in ("alpha", "bravo"))
    wait_until(lambda: bravo.ask("is_replica"), 60, "the replica runs")
    alpha.cluster("meet", machines.address("bravo"), timeout=60)
    assert [add(alpha, "rum"), add(bravo, "gin")] == [2, 3]


# ---- recovery ----


def test_the_survivor_of_two_recovers_and_its_handles_keep_working(machines):
    alpha, bravo = machines.cluster_of(2)
    worker = machines.open("bravo", join=machines.tokens[0])
    worker.ask("follow", program=KEYS)
    said(worker, "^followed")
    fails("ESTATE", worker.cluster, "recover")
    assert add(alpha, "rum") == 2
    alpha.proc.kill()
    wait_until(lambda: "machine_down" in codes(worker), 60, "alpha is down")
    assert "recover" in fails("ENOQUORUM", worker.cluster, "remove", "alpha").text

    report = worker.cluster("recover", timeout=120)
    assert (report["may_have_lost_writes"], report["dropped"]) == (False, 1)
    assert "alpha" in report["text"]
    assert [add(worker, "gin"), add(bravo, "ale")] == [3, 4] and members(worker) == ["bravo"]
    said(worker, r'^followed \["ale", ?"gin", ?"rum", ?"tea"\]')


def test_machines_that_return_after_a_recovery_are_fenced(machines):
    """The two old machines are a majority of the old cluster, and could otherwise acknowledge
    writes beside the survivor."""
    alpha, *lost = machines.cluster_of(3)
    for worker in lost:
        worker.proc.kill()
    wait_until(lambda: codes(alpha).count("machine_down") == 2, 60, "two machines are down")
    report = alpha.cluster("recover", timeout=120)
    assert (report["may_have_lost_writes"], report["dropped"]) == (True, 2)
    assert add(alpha, "rum") == 2

    returned = [machines.start(name) for name in ("bravo", "charlie")]
    for worker in returned:
        status_of_write(worker.ready())
        assert is_fenced(worker)
    returned[0].cluster("join", machines.invite(alpha), timeout=60)
    assert returned[0].query(KEYS) == ["rum", "tea"]


def test_a_machine_recovers_while_open_still_waits_for_a_majority(machines):
    for worker in machines.cluster_of(2):
        worker.proc.kill()
    alpha = machines.open("alpha", wait=False)
    alpha.cluster("recover", timeout=120)
    assert add(alpha, "rum") == 2


def test_a_recovery_ends_the_threads_of_the_replica_that_it_replaces(machines):
    [alpha] = machines.cluster_of(1)
    alpha.ask("backup", path="last.backup")

    def threads_n():
        return len(os.listdir(f"/proc/{alpha.proc.pid}/task"))

    counts = []
    for _ in range(5):
        alpha.cluster("recover", backup="last.backup", timeout=120)
        assert add(alpha, "rum") == 2
        counts.append(threads_n())
    wait_until(lambda: threads_n() < counts[0] + 3, 30, f"the threads do not grow: {counts}")


def test_a_recovery_from_a_backup_keeps_the_clients(machines):
    [alpha] = machines.cluster_of(1)
    assert alpha.ask("backup", path="last.backup")
    alpha.cluster("grant", "app", "send", "app.json")
    client = machines.driver().start(SHOP, peers="app.json").ready()
    assert add(client, "rum") == 2
    client.ask("follow", program=KEYS)
    said(client, "^followed")

    report = alpha.cluster("recover", backup="last.backup", timeout=120)
    assert (report["may_have_lost_writes"], report["dropped"]) == (True, 0)
    assert alpha.query(KEYS) == client.query(KEYS) == ["tea"]
    said(client, r'^followed \["tea"\]')
    assert add(client, "gin") == 2


def test_a_command_can_tell_that_the_log_was_recovered(machines):
    [alpha] = machines.cluster_of(1)
    before = alpha.command(op.log_id())
    bravo = machines.open("bravo", join=machines.invite(alpha))
    assert bravo.command(op.log_id()) == before and int(before, 16) != 0
    alpha.proc.kill()
    bravo.cluster("recover", timeout=120)
    assert bravo.command(op.log_id()) != before


def test_a_leader_that_has_just_lost_its_majority_can_recover(machines):
    """Regression: the recovery claimed that the cluster still had a majority."""
    alpha, bravo = machines.cluster_of(2)
    bravo.proc.kill()
    assert not alpha.cluster("recover", timeout=120)["may_have_lost_writes"]


def test_a_cluster_refuses_a_backup_from_before_a_join(machines):
    """Regression: a product offered that backup, and restoring it emptied the installation."""
    [alpha] = machines.cluster_of(1)
    assert alpha.ask("backup", path="first.backup")
    alpha.cluster("recover", backup="first.backup", timeout=120)
    assert add(alpha, "rum") == 2 and alpha.ask("backup", path="sibling.backup")
    alpha.cluster("recover", backup="first.backup", timeout=120)
    bravo = machines.open("bravo")
    assert bravo.ask("backup", path="empty.backup")
    bravo.cluster("join", machines.invite(alpha), timeout=60)

    error = fails("ECONFIG", bravo.cluster, "recover", backup="empty.backup", timeout=120)
    assert "another installation" in error.text and members(alpha) == ["alpha", "bravo"]
    report = bravo.cluster("recover", backup="sibling.backup", timeout=120)
    assert "another installation" not in report["text"] and bravo.query(KEYS) == ["rum", "tea"]
    error = fails("EHASDATA", bravo.cluster, "recover", backup="empty.backup", timeout=120)
    assert "another installation" in error.text and bravo.query(KEYS) == ["rum", "tea"]
    report = bravo.cluster("recover", backup="empty.backup", set_aside=True, timeout=120)
    assert "another installation" in report["text"]


@pytest.mark.parametrize("files", ["wal-*", "**/METADATA", "MANIFEST"])
def test_a_sole_machine_with_corrupt_data_recovers_from_a_backup(machines, mesh, files):
    [alpha] = machines.cluster_of(1)
    assert alpha.ask("backup", path="last.backup") and add(alpha, "rum") == 2
    alpha.proc.kill()
    for path in (mesh.dir / "alpha/log").glob(files):
        path.write_bytes(b"x" * path.stat().st_size)

    alpha = machines.open("alpha", wait=False)
    wait_until(lambda: codes(alpha)[:1] == ["data_lost"], 60, "the machine reports the loss")
    assert alpha.cluster("recover", backup="last.backup", timeout=120)["may_have_lost_writes"]
    assert add(alpha, "gin") == 2


@pytest.mark.parametrize("lost", ["log", "log/raft-Shop", "log/wal-1"])
def test_a_forgotten_restore_does_not_hide_a_loss(machines, mesh, lost):
    [alpha] = machines.cluster_of(1)
    assert alpha.ask("backup", path="old.backup")
    forgotten = {"ZMQNET_RESTORE": str(mesh.dir / "old.backup")}
    bravo = machines.open("bravo", environment=forgotten)
    assert add(bravo, "rum") == 2
    bravo.proc.kill()
    (mesh.dir / "bravo" / lost).rename(mesh.dir / "lost")

    bravo = machines.open("bravo", environment=forgotten, wait=False)
    wait_until(lambda: codes(bravo)[:1] == ["data_lost"], 60, "the machine reports the loss")
    error = fails("ESTATE", bravo.cluster, "join", machines.invite(alpha), timeout=10)
    assert "aside" in error.text.lower()


# ---- a release that does not fit the data ----

SHOP_2 = SHOP | {"version": 2}
UNIQUE = SHOP | {"indexes": {"by_n": {"table": "stock", "fields": ["n"], "unique": True}}}


def test_a_backup_whose_migration_fails_is_refused(machines, mesh):
    """Regression: the recovery replaced the data, and the replica then restarted for ever."""
    [alpha] = machines.cluster_of(1)
    assert alpha.ask("backup", path="old.backup")
    alpha.close()
    alpha = machines.open("alpha", SHOP_2)
    bravo = machines.open("bravo", SHOP_2, join=machines.invite(alpha))
    assert add(alpha, "rum") == 2

    (mesh.dir / "broken-migration").touch()
    error = fails("ECONFIG", alpha.cluster, "recover", backup="old.backup", timeout=120)
    assert "the migration is broken" in error.text and "Nothing was changed" in error.text
    assert add(bravo, "gin") == 3 and members(alpha) == ["alpha", "bravo"]

    (mesh.dir / "broken-migration").unlink()
    alpha.cluster("recover", backup="old.backup", timeout=120)
    assert alpha.query(KEYS) == ["tea"]


def test_a_release_that_is_refused_after_a_recovery_can_recover_again(machines):
    [alpha] = machines.cluster_of(1)
    assert add(alpha, "rum") == 2 and alpha.ask("backup", path="duplicates.backup")
    alpha.command(op.delete("stock", "rum"))
    alpha.close()
    alpha = machines.open("alpha", UNIQUE)
    assert alpha.ask("backup", path="good.backup")

    error = fails("ECONFIG", alpha.cluster, "recover", backup="duplicates.backup", timeout=120)
    assert "has recovered" in error.text and "an index cannot be built" in error.text
    assert codes(alpha) == ["no_release", "release_refused"]
    alpha.cluster("recover", backup="good.backup", timeout=120)
    assert alpha.query(KEYS) == ["tea"]


def test_a_half_finished_upgrade_is_degraded_and_ends_the_wait_of_an_outdated_machine(machines):
    alpha, _, charlie = machines.cluster_of(3)
    charlie.close()
    assert add(machines.open("charlie", SHOP_2), "rum") == 2
    wait_until(lambda: codes(alpha) == ["upgrade_pending"] * 2, 60, "two machines are outdated")
    health = alpha.ask("health")
    assert health["verdict"] == "degraded"
    assert {(p["action"], p["fallback"]) for p in health["problems"]} == {("upgrade", "none")}
    assert "does not have migration 2" in fails("ECONFIG", alpha.cluster, "wait").text


def test_a_backup_with_another_schema_is_refused(machines):
    other = machines.open("bravo", SHOP | {"tables": {}, "fields": {"stock": ["int", 0]}})
    assert other.ask("backup", path="other.backup")
    [alpha] = machines.cluster_of(1)
    error = fails(
        "ECONFIG", alpha.cluster, "recover", backup="other.backup", set_aside=True, timeout=120
    )
    assert "Nothing was changed" in error.text and alpha.query(KEYS) == ["tea"]


def test_a_refused_release_that_does_not_wait_forwards_its_calls(machines):
    alpha, bravo = machines.cluster_of(2)
    assert add(alpha, "rum") == 2
    bravo.close()
    bravo = machines.open("bravo", UNIQUE, wait=False)
    wait_until(lambda: "release_refused" in codes(bravo), 60, "the release is refused")
    assert add(bravo, "gin", timeout=60) == 3


def test_a_sole_machine_that_does_not_wait_reports_its_failed_migration(machines, mesh):
    machines.cluster_of(1)[0].close()
    (mesh.dir / "broken-migration").touch()
    alpha = machines.open("alpha", SHOP_2, wait=False)
    wanted = ["no_release", "migration_failed"]
    wait_until(lambda: codes(alpha) == wanted, 60, "the machine reports the failure")
    assert status_of_write(alpha) == "ENOLEADER"
    alpha.close()
    assert add(machines.open("alpha"), "rum") == 2


def test_the_previous_release_returns_to_the_backup_from_before_the_upgrade(machines):
    machines.cluster_of(1)[0].close()
    alpha = machines.open("alpha", SHOP_2)
    assert add(alpha, "rum") == 2
    alpha.close()

    alpha = machines.open("alpha", wait=False)
    wait_until(lambda: "no_release" in codes(alpha), 60, "the release is too old for the data")
    [backup] = alpha.operator("backups")
    assert backup["is_before_upgrade"]
    alpha.cluster("recover", backup=backup["path"], timeout=120)
    assert alpha.query(KEYS) == ["tea"]


def test_the_operator_lists_only_the_backups_of_the_service(machines, mesh):
    directory = mesh.dir / "backups"
    alpha = machines.open("alpha", environment={"ZMQNET_BACKUPS": str(directory)})
    [scheduled] = wait_until(lambda: alpha.operator("backups"), 60, "a scheduled backup")
    assert add(alpha, "tea") == 1
    index = alpha.ask("backup", path="backups/by-hand.backup")
    other = machines.open("bravo", SHOP | {"name": "Rota"})
    assert other.ask("backup", path="backups/other.backup")
    shutil.copy(directory / "by-hand.backup", directory / "by-hand.txt")
    (directory / "empty.backup").touch()
    (directory / "directory.backup").mkdir()
    os.mkfifo(directory / "pipe.backup")

    latest, earlier = alpha.operator("backups")
    assert latest["time"] > earlier["time"] > "2020"
    path = directory / "by-hand.backup"
    assert earlier == scheduled and not latest["is_before_upgrade"]
    assert [latest[name] for name in ("path", "index", "size")] == [
        str(path),
        index,
        path.stat().st_size,
    ]


def test_a_backup_of_a_restored_log_is_listed_with_a_recent_time(machines, mesh):
    """Such a log has no time until its first write."""
    alpha = machines.open("alpha", environment={"ZMQNET_BACKUPS": str(mesh.dir / "backups")})
    assert add(alpha, "tea") == 1 and alpha.ask("backup", path="first.backup")
    alpha.cluster("recover", backup="first.backup", timeout=120)
    wait_until((mesh.dir / "backups").is_dir, 60, "the directory of the backups")
    assert alpha.ask("backup", path="backups/restored.backup")
    times = {os.path.basename(one["path"]): one["time"] for one in alpha.operator("backups")}
    assert times["restored.backup"] > "2020"


def test_a_staging_machine_that_recovers_from_a_backup_is_a_paused_copy(machines):
    alpha = machines.open("alpha")
    assert add(alpha, "tea") == 1 and alpha.ask("backup", path="production.backup")
    staging = machines.open("bravo", environment={"ZMQNET_RESTORE_AS_COPY": "1"})
    assert staging.operator("resume") is False
    for _ in "with the variable", "a refresh without it":
        staging.cluster("recover", backup="production.backup", set_aside=True, timeout=120)
        assert staging.query(KEYS) == ["tea"] and staging.operator("resume") is True
        staging.close()
        staging = machines.open("bravo")


def test_backups_that_cannot_be_listed_are_an_error(machines, mesh):
    alpha = machines.open("alpha")
    assert alpha.operator("backups") == []
    (mesh.dir / "alpha/upgrades").touch()
    assert "Not a directory" in fails("ESYSTEM", alpha.operator, "backups").text


# ---- a peers file ----


def test_a_cluster_of_one_continues_under_a_peers_file(mesh, machines):
    [alpha] = machines.cluster_of(1)
    alpha.close()
    (mesh.dir / "unused.json").rename(mesh.path)
    mesh.make_keys()
    workers = [machines.start(name) for name in mesh.names]
    alpha, bravo, _ = (worker.ready() for worker in workers)
    assert add(bravo, "rum") == 2 and members(alpha) == list(mesh.names)
    assert "peers.json" in fails("ECONFIG", alpha.cluster, "invite").text


# ---- a full disk ----


@pytest.mark.needs("mounts")
def test_a_machine_with_a_full_disk_restarts_and_reports_the_disk(machines, mesh):
    disk = mesh.dir / "alpha"
    disk.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=64m,mode=700", "none", disk], check=True)
    try:
        first = machines.open("alpha")
        assert add(first, "tea") == 1
        machines.drivers[0].proc.kill()
        with pytest.raises(OSError, match="No space"), open(disk / "filler", "wb", 0) as filler:
            while True:
                filler.write(bytes(1 << 16))

        second = machines.start("alpha", wait=False).ready()
        wanted = {"disk_full", "disk_failed", "no_space"}
        wait_until(lambda: wanted & set(codes(second)), 60, "the machine reports its disk")
        (disk / "filler").unlink()
        assert add(second, "jam", timeout=60) == 2
    finally:
        subprocess.run(["umount", "--lazy", disk], check=True)


def test_workers_follow_a_directory_that_was_deleted_and_created_again(mesh, machines):
    alpha, bravo, _ = machines.cluster_of(3)
    waiting = machines.open("bravo")
    directory = mesh.dir / "bravo"
    directory.rename(mesh.dir / "deleted")
    shutil.rmtree(mesh.dir / "deleted")
    wait_until(lambda: "disk_failed" in codes(alpha), 60, "the deletion is reported")
    directory.mkdir(mode=0o700)
    wait_until(lambda: codes(alpha) == [], 60, "the machine has written its files again")
    wait_until((directory / "replica.json").exists, 60, "so has its worker")

    new = machines.open("bravo")
    assert [add(new, "rum"), add(waiting, "gin")] == [2, 3]
    assert [worker.ask("is_replica") for worker in (bravo, waiting, new)] == [True, False, False]
    bravo.close()
    wait_until(lambda: waiting.ask("is_replica") or new.ask("is_replica"), 60, "one takes over")
    assert [add(new, "ale"), add(waiting, "cola")] == [4, 5]
    assert waiting.ask("is_replica") != new.ask("is_replica")
