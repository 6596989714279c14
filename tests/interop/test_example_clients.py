# SPDX-License-Identifier: MIT
"""The clients of examples/clients, each with each kind of socket."""

import re

from support import built
import pytest

from support import ports, wire
from support.fake import FakeReplica
from support.mesh import Mesh
from support.log import Log, texts
from support.proc import Proc, run
from support.wait import wait_until

LANGUAGES = ("python", "node", "c")
SORTS = ("req", "dealer")


# Built in fixtures, since the time that npm takes to install is not that of the test.


@pytest.fixture(name="language", params=LANGUAGES)
def _language(request):
    built.command(request.param)
    return request.param


def test_a_client_prints_the_outcome_of_each_replica(language):
    """Healthy, through a REQ and through a DEALER; then with one replica killed."""
    with Mesh() as mesh:
        for sort in SORTS:
            done = answered(lambda sort=sort: ask(mesh, language, sort, f"grüße from {sort}"))
            assert (done.code, deliveries(done)) == (
                0,
                {"alpha": "ACKED", "bravo": "SELF", "charlie": "ACKED"},
            ), done
            for name in mesh.names:
                mesh.wait_delivered(name, f"grüße from {sort}")
        mesh.lose("charlie")
        for sort in SORTS:
            done = answered(lambda sort=sort: ask(mesh, language, sort, "one is missing"))
            assert (done.code, deliveries(done)) == (
                4,
                {"alpha": "ACKED", "bravo": "SELF", "charlie": "NEVER_SENT"},
            ), done
            assert re.search(r"^charlie +NEVER_SENT +\w", done.out, re.M), f"no cause in {done}"
        mesh.finish()
        ids = [d.id for d in mesh.deliveries("bravo")]
        assert len(set(ids)) == len(ids) >= 4, "a new id each time"


def append(mesh, language, name):
    return run(
        "env",
        f"APPEND_TO={name}",
        *built.command(language, "dealer", mesh.endpoint("bravo"), "grüße"),
    )


def test_append_lets_the_replica_wait_for_a_leader(language):
    """Regression: a log that had just started refused at once, and the client asks no other replica."""
    with Mesh(run=2) as mesh, FakeReplica(mesh, "charlie") as fake:
        wait_until(lambda: append(mesh, language, "charlie") and fake.requests, 20, "a request")
        request = wire.proto("zmqnet_log").Request.FromString(fake.requests[0].message)
        assert request.leader_wait_ms == request.timeout_ms > 0


def test_a_client_appends_to_the_log(language):
    with Log() as log:
        log.begin(*log.names)
        # The first election may take longer than the client waits.
        done = wait_until(
            lambda: (done := append(log, language, "charlie")).code == 0 and done, 20, "an append"
        )
        assert deliveries(done) in ({"charlie": "ACKED"}, {"charlie": "SELF"}), done
        wait_until(lambda: set(texts(log.equal())) == {"grüße"}, 10, "all have the entry")


def test_a_client_is_served_only_with_its_key(language):
    """With its key a client is served, and without a key it hears nothing."""
    with Mesh(keyed=True) as mesh:
        keys = (mesh.key_of("client"), mesh.public_key("bravo"))
        for sort in SORTS:
            done = answered(lambda sort=sort: ask(mesh, language, sort, "with a key", *keys))
            assert done.code == 0, done
        done = ask(mesh, language, "req", "without one")
        assert done.code == 5, done
        assert not mesh.deliveries("bravo", "without one")


def answered(client):
    """The result of client(), which runs again if the machine stood still: until its time was over, or for the
    moment that a coordinator without a quorum waits for alpha's ack."""

    def in_time():
        done = client()
        return (
            done.code != 5 and (done.code, deliveries(done).get("alpha")) != (4, "UNKNOWN") and done
        )

    return wait_until(in_time, 5, "an answer in time")


def ask(mesh, language, sort, text, *keys):
    return run(*built.command(language, sort, mesh.endpoint("bravo"), text, *keys))


def deliveries(done):
    """{replica: outcome} of what a client has printed."""
    return dict(re.findall(r"^(\w+) +([A-Z_]+)", done.out, re.M))


def test_no_answer_is_unknown(language):
    """A message that nobody answers may have happened: said on stderr, with a code of its own."""
    (nobody,) = ports.take(1)
    procs = [
        Proc(built.command(language, sort, f"tcp://127.0.0.1:{nobody}", "hello")) for sort in SORTS
    ]
    try:
        for proc in procs:
            assert proc.wait() == 5, proc
            assert "unknown" in proc.err.text() and not proc.out.text(), proc.err.text()
    finally:
        for proc in procs:
            proc.kill()
