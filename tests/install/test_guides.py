# SPDX-License-Identifier: MIT
"""The tutorials and guides, followed to the letter with the installed library (support/pages.py)."""

import os
import re
import shutil
import signal
import sys

import pytest
from test_install import Installed, pytestmark, run  # noqa: F401 - the skip is ours too

from support import built
from support import env, netns
from support.chores import Chores
from support.pages import Reader, blocks
from support.wait import wait_until

C_SERVICE = (
    "guides/state-machine-c.md",
    "The state machine",
    "Snapshots",
    "The replica",
    "A client",
    "Run it",
)


@pytest.fixture(name="environment", scope="module")
def _environment(tmp_path_factory):
    installed = Installed(tmp_path_factory.mktemp("destdir"))
    for pc in installed.pc.parent.glob("*.pc"):
        pc.write_text(
            re.sub("^prefix=.*", f"prefix={installed.prefix}", pc.read_text(), flags=re.M)
        )
    programs = installed.prefix / "bin"
    (programs / "cc").write_text(
        f'#!/bin/sh\nexec {shutil.which("cc")} {" ".join(env.warnings())} "$@"\n'
    )
    (programs / "cc").chmod(0o755)
    return {
        "PATH": os.pathsep.join(
            [str(programs), os.path.dirname(sys.executable), os.environ["PATH"]]
        ),
        "PKG_CONFIG_PATH": str(installed.pc.parent),
        "LD_LIBRARY_PATH": str(installed.lib),
        "PYTHONPATH": str(env.ROOT / "sdk/python"),
        "PYTHONDONTWRITEBYTECODE": "1",
        "XDG_RUNTIME_DIR": str(tmp_path_factory.mktemp("run")),  # for gunicorn's control socket
        "ZMQNET_TIMEOUT": "60s",  # the machine may be busy
    }


@pytest.fixture(name="reader")
def _reader(environment, tmp_path):
    """Not yet entered, so that it sees the failure of its test."""
    return Reader(tmp_path, environment)


@pytest.mark.limit(120)
@pytest.mark.parametrize("tutorial", ["messages", "c", "python"])
def test_the_tutorial_works(reader, tutorial):
    with reader:
        reader.follow(f"tutorials/{tutorial}.md")


@pytest.mark.limit(120)
@pytest.mark.quick
def test_the_guide_to_state_machines_in_c_works(reader):
    with reader:
        reader.follow("guides/state-machine-c.md")


@pytest.mark.limit(120)
def test_the_guide_to_timers_in_c_works(reader):
    with reader:
        reader.follow("guides/timers-and-tasks-c.md")


@pytest.mark.limit(120)
def test_the_guide_to_state_machines_in_python_works(reader):
    with reader:
        reader.follow("guides/state-machine-python.md")


@pytest.mark.limit(120)
def test_the_guide_to_services_works(reader):
    with reader:
        reader.follow("guides/services.md")


@pytest.mark.limit(120)
def test_the_guide_to_health_works(reader):
    with reader:
        reader.follow("guides/health.md")


@pytest.mark.limit(120)
def test_the_guide_to_managed_clusters_works(reader):
    with reader:
        reader.follow("guides/cluster.md")


@pytest.mark.limit(120)
@pytest.mark.parametrize("page", ["timers-and-tasks", "service-data", "sql"])
def test_the_guides_to_work_and_data_of_a_service_work(reader, page):
    with reader:
        reader.follow(f"guides/{page}.md")


@pytest.mark.limit(120)
def test_the_guide_to_changing_a_service_works(reader):
    with reader:
        reader.follow("guides/changing-a-service.md")


@pytest.mark.limit(120)
def test_the_guide_to_workers_works(reader):
    with reader:
        reader.follow("guides/workers.md")


def test_the_replica_of_the_c_tutorial_survives_sigpipe(reader):
    with reader:
        reader.follow(*C_SERVICE)
        code, masks = reader.run(
            "for pid in $(jobs -rp); do grep SigIgn /proc/$pid/status | cut -f 2; done"
        )
        assert code == 0 and {
            int(mask, 16) >> (signal.SIGPIPE - 1) & 1 for mask in masks.split()
        } == {1}


def install_node_package(reader):
    package = reader.dir / "node_modules/zmqnet"
    shutil.copytree(env.ROOT / "sdk/node", package, ignore=shutil.ignore_patterns("node_modules"))
    shutil.copy(env.BUILD / "sdk/node/zmqnet.node", package)


@pytest.mark.limit(120)
def test_the_tutorial_in_node_works(reader):
    with reader:
        install_node_package(reader)
        (reader.dir / "node_modules/zod").symlink_to(built.node_types() / "zod")
        reader.follow("tutorials/node.md")


@pytest.mark.limit(120)
def test_the_guide_to_operating_a_service_in_node_works(reader):
    with reader:
        install_node_package(reader)
        reader.follow("guides/services-node.md", "Operation")


def test_the_guide_to_state_machines_in_node_works(reader):
    with reader:
        install_node_package(reader)
        reader.follow("guides/state-machine-node.md")


def test_the_guide_to_watching_works(reader):
    with reader:
        install_node_package(reader)
        reader.follow(
            "guides/state-machine-python.md", "The state machine", "The replica", "A client"
        )
        reader.follow("guides/watch.md")


MANAGED, PEERS_FILE = "A managed cluster", "With a peers file"


def start_sandbox(reader, kind):
    reader.follow("guides/sandbox.md", "", kind)


@pytest.mark.parametrize(
    "guide, kind, sections",
    [
        ("backup", MANAGED, ["Back up", "Restore"]),
        ("backup", PEERS_FILE, ["Back up", "Restore with a peers file"]),
        ("corruption", MANAGED, []),
        ("keys", MANAGED, ["In a managed cluster"]),
        ("keys", PEERS_FILE, ["With a peers file"]),
        ("members", MANAGED, ["In a managed cluster", "Two machines and a witness"]),
        ("members", PEERS_FILE, ["With a peers file"]),
        ("network", MANAGED, []),
        ("network", PEERS_FILE, []),
        ("replace", MANAGED, ["In a managed cluster"]),
        ("replace", PEERS_FILE, ["With a peers file"]),
    ],
)
def test_a_guide_works_in_the_sandbox(reader, guide, kind, sections):
    with reader:
        start_sandbox(reader, kind)
        reader.follow(f"guides/{guide}.md", *sections)


@pytest.mark.parametrize("kind", [MANAGED, PEERS_FILE])
def test_the_rolling_restart_restarts_each_replica_once(reader, kind):
    with reader:
        start_sandbox(reader, kind)
        reader.follow("guides/upgrades.md", "A rolling restart")
        wait_until(
            lambda: reader.run("grep -c ^ready *.log")
            == (0, "alpha.log:2\nbravo.log:2\ncharlie.log:2\n"),
            30,
            "a second `ready` line of each replica",
        )


@pytest.mark.parametrize("guide", ["production.md", "divergence.md"])
def test_a_guide_works_with_the_service_in_c(reader, guide):
    with reader:
        reader.follow(*C_SERVICE)
        reader.follow(f"guides/{guide}")


@pytest.mark.parametrize(
    "language, page",
    [
        ("C", "guides/state-machine-c.md"),
        ("Python", "guides/state-machine-python.md"),
        ("Node.js", "guides/state-machine-node.md"),
    ],
)
def test_the_guide_to_upgrading_a_program_works(reader, language, page):
    with reader:
        if language == "Node.js":
            install_node_package(reader)
        reader.follow(
            page, *(part for part in C_SERVICE[1:] if language == "C" or part != "Snapshots")
        )
        reader.follow("guides/upgrades.md", f"Version 2 in {language}", "Roll it out")


def test_the_guide_to_leader_jobs_works(reader):
    with reader:
        reader.follow("guides/state-machine-python.md", "The state machine", "The replica")
        reader.follow("guides/leader-jobs.md")


def test_monitoring_names_metrics_that_exist(reader):
    with reader:
        start_sandbox(reader, MANAGED)
        reader.follow("guides/monitoring.md")
        _, metrics = reader.run(
            reader.with_ports('curl -su ":$(cat http.token)" localhost:8080/metrics')
        )
    with Chores(1) as service:  # the guide's replicas run no service
        service.run("alpha")
        service.wait_complete()
        wait_until(lambda: "work_due" in str(service.metrics("alpha")), 30, "a task's metrics")
        metrics += service.web.get("alpha", "/metrics").text
    named = re.findall(r"\bzmqnet_\w+", (env.ROOT / "docs/guides/monitoring.md").read_text())
    assert set(named) <= set(re.findall(r"^\w+", metrics, re.M))


def test_runbook_has_an_entry_for_each_alert():
    alerts = re.findall(r"- alert: (\w+)", (env.ROOT / "deploy/alerts.yml").read_text())
    runbook = (env.ROOT / "docs/guides/runbook.md").read_text()
    assert sorted(re.findall(r"^(?:### |\| `)(Zmqnet\w+)", runbook, re.M)) == sorted(alerts)


@pytest.mark.limit(120)
def test_the_guide_to_testing_works(reader):
    """Also, a program that exits in a callback does not pass."""
    with reader:
        reader.follow("guides/testing.md", "A program on the log")
        code, said = reader.run("""sed -i 's|return 1; /. refused ./|exit(0);|' test.c &&
            cc test.c $(pkg-config --cflags --libs zmqnet-test) -o test && ./test""")
        assert code == 1 and re.search(r"exit code 0 while \w+ was applying entry ", said), said


def test_the_check_of_the_guide_is_that_of_the_example():
    (check,) = (
        block
        for block in blocks("guides/testing.md")
        if (block.section, block.language) == ("A program with a handler", "c")
    )
    assert check.text in (env.ROOT / "examples/tally.c").read_text()


# A program around the fragments of a guide, which take the places of {} in their order.
AROUND_FRAGMENTS = {
    "append-and-read": """
        void append(zmqnet_raft *raft, const void *body, size_t n) { {} }
        enum { DISK_FULL = 1 };
        int write_row(void *database, const struct zmqnet_entry *entry);
        int apply(void *database, const struct zmqnet_entry *entry) { {} return 0; }""",
    "large-state": """
        struct service { struct table *table, *frozen; };
        struct table *table_copy(const struct table *table);
        int table_write(const struct table *table, FILE *to);
        void table_free(struct table *table);
        {}
        const struct zmqnet_raft_options options = {.save_begin = save_begin, .save = save};""",
    "sharding": """
        #include <string.h>
        void *users_new(void);
        void users_free(void *users);
        int apply(const struct zmqnet_entry *entry, const void **reply, size_t *reply_bytes, void *arg);
        int query(const struct zmqnet_query *query, const void **reply, size_t *reply_bytes, void *arg);
        int save(FILE *to, void *arg);
        int load(FILE *from, const struct zmqnet_snapshot *snapshot, void *arg);
        {}
        int append(zmqnet_node *node, const char *entry, zmqnet_result *result) { int rc; {} return rc; }""",
    "transactions": """
        #include <string.h>
        #include <zmqnet_service.h>
        #include <zmqnet_test.h>
        enum { QUEUE_IS_EMPTY = 1 };
        #include <stdlib.h>
        zmqnet_raft *raft;
        int pay(zmqnet_txn *txn);
        int execute(const struct zmqnet_request *request, zmqnet_txn *txn, const void **reply, size_t *reply_bytes, void *arg);
        int query(const struct zmqnet_query *query, const void **reply, size_t *reply_bytes, void *arg);
        zmqnet_test_generator random_request;
        {} {} {} {} {} {}""",
    "several-logs": """
        struct { zmqnet_raft *raft; } users, paris;
        int apply(const struct zmqnet_entry *entry, const void **reply, size_t *reply_bytes, void *arg);
        int save(FILE *to, void *arg);
        int load(FILE *from, const struct zmqnet_snapshot *snapshot, void *arg);
        int open_logs(zmqnet_node *node, struct zmqnet_diag diag) { int rc; {} return rc; }""",
}


@pytest.mark.parametrize("guide", AROUND_FRAGMENTS)
def test_fragments_compile(guide):
    fragments = [block.text for block in blocks(f"guides/{guide}.md") if block.language == "c"]
    first, *others = AROUND_FRAGMENTS[guide].split("{}")
    program = first + "".join(
        fragment + text for fragment, text in zip(fragments, others, strict=True)
    )
    run(
        "cc",
        "-Werror=implicit-function-declaration",
        "-Werror=incompatible-pointer-types",
        "-Werror=int-conversion",
        "-fsyntax-only",
        "-I",
        env.ROOT / "include",
        "-include",
        "zmqnet_raft.h",
        "-xc",
        "-",
        input=program,
    )


@pytest.fixture(name="hosts")
def _hosts():
    """The commands that enter two network namespaces, with the addresses 10.0.0.1 and 10.0.0.2."""
    first, second = spaces = [f"zn{os.getpid()}-{number}" for number in (1, 2)]
    for space in spaces:
        netns.run("ip", "netns", "add", space)
    try:
        netns.run(
            "ip",
            "link",
            "add",
            "name",
            "eth0",
            "netns",
            first,
            "type",
            "veth",
            "peer",
            "name",
            "eth0",
            "netns",
            second,
        )
        for number, space in enumerate(spaces, 1):
            netns.run("ip", "-n", space, "addr", "add", f"10.0.0.{number}/24", "dev", "eth0")
            for device in ("lo", "eth0"):
                netns.run("ip", "-n", space, "link", "set", device, "up")
        yield [("ip", "netns", "exec", space) for space in spaces]
    finally:
        for space in spaces:
            netns.run("ip", "netns", "del", space)


@pytest.mark.needs("network namespaces")
@pytest.mark.parametrize(
    "at_first, copied, at_second",
    [
        ("Create the cluster", ["join.token"], "Join the second host"),
        (
            "With a peers file",
            ["peers.json", "keys/bravo.key", "keys/client.key"],
            "The second host with a peers file",
        ),
    ],
)
def test_the_guide_to_two_hosts_works(environment, hosts, tmp_path, at_first, copied, at_second):
    with (
        Reader(tmp_path / "first", environment, hosts[0]) as first,
        Reader(tmp_path / "second", environment, hosts[1]) as second,
    ):
        first.follow("guides/hosts.md", at_first)
        (second.dir / "keys").mkdir()
        for path in copied:
            shutil.copy(first.dir / path, second.dir / path)
        second.follow("guides/hosts.md", at_second)


AROUND_THE_LOOP = """\
#include <zmqnet_service.h>

static int execute(const struct zmqnet_request *request, zmqnet_txn *txn, const void **reply,
                   size_t *reply_bytes, void *arg)
{
    (void)request, (void)txn, (void)reply, (void)reply_bytes, (void)arg;
    return 0;
}

int main(void)
{
    const struct zmqnet_raft_options log = {.program = "product", .execute = execute};
    struct zmqnet_diag diag;
    int rc;
LOOP
    return rc != 0;
}
"""


@pytest.mark.limit(120)
def test_the_code_of_the_guide_to_shipping_works(reader):
    code = {block.language: block.text for block in blocks("guides/ship.md")}
    with reader:
        opening = re.sub(r"/var/(\w+)/", r"\1-", code["python"])
        inviting = "service.cluster.create(timeout=60)\nassert service.cluster.invite()\n"
        (reader.dir / "product.py").write_text(reader.with_ports(opening) + inviting)
        (reader.dir / "product.c").write_text(AROUND_THE_LOOP.replace("LOOP", code["c"]))
        for command in [
            "python3 product.py",
            "cc product.c $(pkg-config --cflags --libs zmqnet) -o product",
            "./product 2> product.log & product=$!",
            "zmqnet wait --log --data product.data",
            "zmqnet backup last.backup --data product.data",
            "zmqnet cluster recover last.backup --data product.data",
            "zmqnet wait --log --data product.data",
            "kill $product && wait $product",
        ]:
            status, output = reader.run(command)
            assert status == 0, (command, output)


def test_every_page_with_code_has_a_test():
    """tests/deploy has that of deploy.md."""
    tests = open(__file__).read()
    for path in [*env.ROOT.glob("docs/tutorials/*.md"), *env.ROOT.glob("docs/guides/*.md")]:
        if any(block.language in ("console", "c", "python", "js") for block in blocks(path)):
            assert re.search(rf'["/]{path.stem}(\.md)?"', tests), path
