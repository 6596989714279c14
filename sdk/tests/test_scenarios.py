# SPDX-License-Identifier: MIT
"""One set of scenarios for C and each binding, among them the recipes of docs/guides/.

sum/ has the same service in each language: `sum NAME DATA_DIR`, beside peers.json, until its input ends. Its
state is a number. The entry "increment" adds 1, and from version 2 on "double" doubles it.

environment   KEY, VERSION, ANNOUNCED, REPLACE, RESTORE: the options of these names
              FAILS: "increment" fails for a reason of this replica; SKEW: it adds that much more
              REFUSES: it is refused; NO_SNAPSHOT: a clean stop takes none
input         append ENTRY | read QUERY | send MESSAGE | ask MESSAGE PEER | status
output        "= ..." for each line of input; "peer NAME STATE", "leads TERM", "event KIND TEXT"
"""

import contextlib
import pathlib
import shutil
import sys

from support import built
import pytest

from support import build, ports, python
from support.mesh import Mesh
from support.wait import wait_until

SOURCES = pathlib.Path(__file__).parent / "sum"
LANGUAGES = ("c", "python", "node")

pytestmark = pytest.mark.limit(60)


def command(language):
    if language == "c":
        return [build.program(SOURCES / "sum.c")]
    if language == "python":
        return [
            "env",
            *(f"{name}={value}" for name, value in python.ENVIRONMENT.items()),
            sys.executable,
            SOURCES / "sum.py",
        ]
    return ["node", shutil.copy(SOURCES / "sum.mjs", built.package_node().parents[1])]


class Service:
    """The replicas of a mesh, which take turns at the languages."""

    def __init__(self, mesh, languages):
        self.mesh = mesh
        self._commands = [command(language) for language in languages]

    def start(self, *names, data_dir="data", **environment):
        for name in names:
            argv = self._commands[self.mesh.names.index(name) % len(self._commands)]
            self.mesh.adopt(
                name, self.mesh.spawn(*argv, name, f"{name}.{data_dir}", extra_env=environment)
            )
        for name in names:
            self.mesh.wait_ready(name)

    def stop(self, *names):
        for name in names:
            self.mesh.procs[name].close_stdin()
        assert [self.mesh.procs[name].wait() for name in names] == [0] * len(names)

    def restart(self, name, **environment):
        self.stop(name)
        self.start(name, **environment)
        self.run("wait", "-t", "60s")

    def run(self, *args):
        done = self.mesh.zmqnet(*args)
        assert done.code == 0, done

    def say(self, name, line):
        proc = self.mesh.procs[name]
        before = len(proc.out.matching("^= "))
        proc.write(line + "\n")
        return wait_until(lambda: proc.out.matching("^= ")[before:], 20, f"{name} answers {line}")[
            0
        ][2:]

    def wait_answer(self, name, line, answer):
        wait_until(
            lambda: self.say(name, line) == answer, 20, f"{name} answers {line} with {answer}"
        )

    def wait_printed(self, name, pattern):
        return wait_until(
            lambda: self.mesh.procs[name].out.matching(pattern), 20, f"{name} prints {pattern}"
        )

    def append(self, name, entry):
        """Without a leader nothing is applied, so another try is safe."""

        def answered():
            answer = self.say(name, f"append {entry}")
            return answer != "ENOLEADER" and answer

        return wait_until(answered, 20, f"{name} appends {entry}")

    def increment(self, name):
        assert self.append(name, "increment") == "0 done"

    def terms(self, name):
        return [int(line.split()[1]) for line in self.mesh.procs[name].out.matching("^leads ")]

    def wait_leader(self, above=0):
        """The name and the term."""

        def leaders():
            return [
                (name, term)
                for name in self.mesh.running()
                for term in self.terms(name)[-1:]
                if term > above
            ]

        return wait_until(leaders, 20, "a replica leads")[0]


@contextlib.contextmanager
def service_in(languages, count=3):
    with Mesh(count, run=0) as mesh:
        service = Service(mesh, languages)
        yield service
        service.stop(*mesh.running())


each_language = pytest.mark.parametrize(
    "language",
    [
        pytest.param(language, marks=[] if language == "c" else [python.unsanitized])
        for language in LANGUAGES
    ],
)


@each_language
@pytest.mark.quick
def test_calls_have_the_same_outcomes_in_each_language(language):
    """With keys that do not lie beside the peers file, and a replica that keeps no state."""
    with service_in([language]) as service:
        mesh = service.mesh
        mesh.edit_peers(lambda file: file["replicas"][2].update(log="witness"))
        mesh.make_keys()
        for name in mesh.names:
            service.start(name, KEY=str(mesh.key_of(name).rename(mesh.dir / f"{name}.secret")))
        service.run("wait", "-t", "60s")
        service.run("reload")

        assert service.say("alpha", "send hello") == "3 of 3"
        assert service.say("alpha", "ask hello bravo") == "0 bravo"
        assert service.say("alpha", "ask refuse bravo") == "42 no thanks"
        assert service.say("alpha", "ask hello zulu") == "ENOPEER"
        for count, name in enumerate(mesh.names, 1):
            service.increment(name)
            assert service.append(name, "nonsense") == "404 no such entry"
            service.wait_answer(name, "read now", f"0 {count}")
            service.wait_answer(name, "read later", f"0 {count}")

        service.wait_printed("alpha", "^peer charlie up")
        mesh.lose("charlie")
        service.wait_printed("alpha", "^peer charlie down")
        assert service.say("alpha", "send hello") == "ENOQUORUM"
        assert service.say("alpha", "ask hello charlie") == "ENEVERSENT"


@each_language
def test_each_leader_has_a_higher_fencing_token(language):
    with service_in([language]) as service:
        service.start(*service.mesh.names)
        first, term = service.wait_leader()
        service.stop(first)
        assert service.terms(first)[-1] == 0
        service.wait_leader(above=term)


@each_language
def test_a_local_failure_stops_only_its_replica(language):
    with service_in([language]) as service:
        service.start("alpha", "bravo")
        service.start("charlie", FAILS="1")
        service.run("wait", "-t", "60s")
        service.increment("alpha")
        service.wait_printed("charlie", "^event cannot_apply .*the disk is full")
        service.wait_answer("charlie", "status", "version 1 stopped 1 diverged 0")
        service.wait_answer("bravo", "read now", "0 1")
        service.restart("charlie")
        service.wait_answer("charlie", "read now", "0 1")


@each_language
def test_the_digest_finds_a_divergence_that_no_reply_shows(language):
    with service_in([language]) as service:
        service.start("alpha", "bravo")
        service.start("charlie", SKEW="1")
        service.run("wait", "-t", "60s")
        service.increment("alpha")
        service.wait_printed("charlie", "^event diverged")
        service.wait_answer("charlie", "status", "version 1 stopped 0 diverged 1")
        assert service.append("charlie", "increment") == "EDIVERGED"

        service.restart("charlie")  # with the fix
        service.wait_answer("charlie", "read now", "0 1")
        service.run("wait", "--log", "-t", "60s")


def increment_everywhere(service, **environment):
    service.start(*service.mesh.names, **environment)
    service.run("wait", "-t", "60s")
    service.increment("alpha")
    for name in service.mesh.names:
        service.wait_answer(name, "read now", "0 1")


@each_language
def test_a_clean_redeploy_starts_from_the_state(language):
    with service_in([language]) as service:
        names = service.mesh.names
        increment_everywhere(service)
        service.stop(*names)
        service.start(*names, REFUSES="1")
        assert service.append("alpha", "increment") == "403 no more"
        for name in names:
            service.wait_answer(name, "read now", "0 1")
        service.run("wait", "--log", "-t", "60s")


@each_language
@pytest.mark.parametrize("remedy", ["rollback", "accept"])
def test_a_replay_with_other_results_serves_nobody(language, remedy):
    with service_in([language]) as service:
        names = service.mesh.names
        increment_everywhere(service, NO_SNAPSHOT="1")
        service.stop(*names)
        service.start(*names, REFUSES="1", VERSION="2")
        for name in names:
            assert service.append(name, "nonsense") == "EDIVERGED"
            event = service.wait_printed(
                name, "^event diverged .*Start the previous release of the program.* --accept "
            )[0]
            assert service.say(name, "read now") == "EDIVERGED"
            assert not service.terms(name)
        entries = event.split()[-1]
        status = service.mesh.zmqnet("status")
        assert status.code == 3 and f"zmqnet diff --accept {entries}" in status.out, status
        service.mesh.reports("replay_diverged", names[0], needs_person=True)

        if remedy == "accept":
            service.run("diff", "--accept", entries)
            service.wait_answer("alpha", "status", "version 2 stopped 0 diverged 0")
        else:
            service.stop(*names)
            service.start(*names)
        for name in names:
            service.wait_answer(name, "read now", "0 0" if remedy == "accept" else "0 1")
        service.run("wait", "--log", "-t", "60s")


def test_versions_that_differ_in_a_code_dispute_until_the_rollback():
    with service_in(["c"]) as service:
        increment_everywhere(service)
        service.restart("charlie", VERSION="2", REFUSES="1")
        service.increment("alpha")
        for name in service.mesh.names:
            service.wait_printed(name, "^event diverged .*another version")
            service.wait_answer(name, "status", "version 1 stopped 0 diverged 0")
        service.restart("charlie")
        service.run("wait", "--log", "-t", "60s")
        service.wait_answer("charlie", "read now", "0 2")


def start_dispute(service):
    """Alpha has the sum 1, and bravo the sum 2. No other member runs."""
    service.start("alpha")
    service.start("bravo", SKEW="1")
    service.increment("alpha")
    for name in ("alpha", "bravo"):
        service.wait_printed(name, "^event diverged")


def assert_refused(mesh, *args):
    """A call that waited for its timeout would exceed the limit of the test."""
    done = mesh.zmqnet(*args, "-t", "90s")
    assert (done.code, done.out) == (1, ""), done
    assert "earlier results" in done.err and "zmqnet status" in done.err, done


def test_a_dispute_stops_all_answers_until_it_is_accepted():
    with service_in(["python", "node"], 2) as service:
        mesh = service.mesh
        start_dispute(service)
        service.stop("alpha")
        service.start("alpha")
        for name in mesh.names:
            assert service.say(name, "read now") == "EDIVERGED"
            assert service.say(name, "append increment") == "EDIVERGED"
            assert_refused(mesh, "query", "-n", name, "now")
        assert_refused(mesh, "send", "--ordered", "increment")
        remedy = mesh.reports("disputed", needs_person=True)["remedy"]
        assert mesh.zmqnet("status").code == 3
        assert mesh.zmqnet("wait", "--log", "-t", "500ms").code != 0

        entries = remedy.split()[-1]
        assert "increment" in mesh.zmqnet("diff", entries).out
        service.run("backup", "-n", "alpha", "trusted.copy")
        service.run("diff", "--accept", entries)
        service.run("wait", "--log", "-t", "60s")
        assert service.say("alpha", "read now") == "0 1"


@pytest.mark.parametrize("remedy", ["third member", "replace", "remove"])
def test_a_witness_forwards_a_dispute_until_it_is_resolved(remedy):
    with service_in(["c"]) as service:
        mesh = service.mesh

        def set_role(i, role):
            mesh.edit_peers(lambda peers: peers["replicas"][i].update(log=role))

        set_role(2, "witness")
        service.start("charlie")
        start_dispute(service)
        assert service.say("charlie", "append increment") == "EDIVERGED"
        assert_refused(mesh, "query", "-n", "charlie", "now")

        if remedy == "third member":
            set_role(2, "member")
            service.run("reload")
            mesh.reports("diverged", "bravo", remedy="replace")
        elif remedy == "replace":
            service.stop("bravo")
            service.start("bravo", data_dir="empty", REPLACE="1")
        else:
            service.stop("bravo")
            assert_refused(mesh, "send", "--ordered", "increment")
            set_role(1, "none")
            set_role(2, "none")  # a witness needs two members
            mesh.zmqnet("reload")
        service.wait_answer("alpha", "append increment", "0 done")
        service.wait_answer("charlie", "read now", "0 2")


@pytest.mark.parametrize("lost_in", ["wal", "snapshot", "reused term"])
def test_a_majority_that_was_reverted_further_keeps_serving(lost_in):
    with service_in(["c"]) as service:
        mesh = service.mesh
        increment_everywhere(service, NO_SNAPSHOT="1")
        service.stop(*mesh.names)
        for name in ("alpha", "bravo"):
            shutil.copytree(mesh.dir / f"{name}.data", mesh.dir / f"{name}.image")
        service.start(*mesh.names, NO_SNAPSHOT=str(int(lost_in != "snapshot")))
        for _ in range(5):
            service.increment("charlie")
        lost_term = max(max(service.terms(name), default=0) for name in mesh.names)
        service.stop(*mesh.names)

        service.start("alpha", "bravo", data_dir="image")
        while service.wait_leader()[1] <= lost_term and lost_in != "reused term":
            service.stop("alpha", "bravo")
            service.start("alpha", "bravo", data_dir="image")
        for _ in range(8):
            service.increment("alpha")
        service.start("charlie")
        # An additional election keeps the term from being reused, and charlie then follows.
        if lost_in == "snapshot" or lost_term in service.terms("alpha") + service.terms("bravo"):
            service.wait_printed("charlie", "^event diverged")
            mesh.reports("diverged", "charlie", remedy="replace")
            service.stop("charlie")
            service.start("charlie", data_dir="empty", REPLACE="1")
        service.wait_answer("charlie", "read now", "0 9")
        service.run("wait", "--log", "-t", "60s")
        for name in mesh.names:
            assert not mesh.procs[name].out.matching("^event diverged")


def back_up_and_restore(service):
    """From the sum 1 to the sum 2."""
    names = service.mesh.names
    service.run("backup", "last.copy")
    service.increment("bravo")  # which the backup lacks
    service.stop(*names)
    service.start(*names, data_dir="restored", RESTORE="last.copy")
    service.run("wait", "--log", "-t", "60s")
    service.increment("charlie")
    for name in names:
        service.wait_answer(name, "read now", "0 2")


@each_language
def test_a_service_is_restored_from_its_backup(language):
    with service_in([language]) as service:
        service.start(*service.mesh.names)
        service.run("wait", "-t", "60s")
        service.increment("alpha")
        back_up_and_restore(service)


@each_language
def test_a_new_machine_replaces_a_lost_one(language):
    """The new one has another address, and an empty disk."""
    with service_in([language]) as service:
        mesh = service.mesh
        service.start(*mesh.names)
        service.run("wait", "-t", "60s")
        service.increment("alpha")
        mesh.lose("charlie")
        port = mesh.port["charlie"] = ports.take(1)[0]
        mesh.edit_peers(
            lambda file: file["replicas"][2].update(address=f"127.0.0.1:{port}", port=port)
        )
        service.start("charlie", data_dir="new", REPLACE="1")
        service.run("reload")
        service.run("wait", "-t", "60s")
        service.stop("alpha")  # the log now needs charlie
        service.increment("charlie")
        service.wait_answer("charlie", "read now", "0 2")

        # Were all disks missing, no new log would begin.
        service.stop("bravo", "charlie")
        service.start(*mesh.names, data_dir="missing", REPLACE="1")
        service.wait_printed("alpha", "^event waiting")
        assert not mesh.procs["alpha"].out.matching("^event bootstrapped")


@each_language
def test_upgrade_with_a_new_entry_type(language):
    with service_in([language]) as service:
        names = service.mesh.names
        service.start(*names)
        service.run("wait", "-t", "60s")
        service.increment("alpha")
        for name in names:
            service.restart(name, VERSION="2", ANNOUNCED="1")
        assert service.append("alpha", "double") == "404 no such entry"
        for name in names:
            service.restart(name, VERSION="2")
        service.wait_answer("alpha", "status", "version 2 stopped 0 diverged 0")
        assert service.append("alpha", "double") == "0 done"
        service.wait_answer("charlie", "read now", "0 2")  # the replay has refused the first again

        service.stop("charlie")
        service.start("charlie")  # the old program
        service.wait_printed("charlie", "^event cannot_apply .*needs version 2")


@python.unsanitized
def test_all_languages_in_one_log():
    """Their replies, digests and snapshots are the same."""
    with service_in(LANGUAGES) as service:
        service.start(*service.mesh.names)
        service.run("wait", "-t", "60s")
        service.increment("alpha")
        back_up_and_restore(service)
        service.run("diff", "1..100")
        service.run("status")
