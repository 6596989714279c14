# SPDX-License-Identifier: MIT
"""The mistakes of a program in C (support/careless.c) leak nothing, and open nothing."""

import pytest

from support import build
from support.errands import Errands
from support.wait import wait_until

pytestmark = pytest.mark.limit(120)


class Careless(Errands):
    def spawn_replica(self, name, **_):
        variables = {"zmqnet_name": name, "zmqnet_data": name, **self.variables}
        settings = (f"{key.upper()}={value}" for key, value in variables.items())
        return self.spawn("env", *settings, build.program("careless.c"))

    def writes(self):
        return self.count("")

    def lines(self, pattern):
        return wait_until(lambda: self.procs["alpha"].err.matching(pattern), 30, pattern)


@pytest.mark.quick
@pytest.mark.parametrize("settings", [{"kind": "plain", "in_loop": 1}, {"kind": "core"}], ids=str)
def test_a_reply_on_the_stack_fails_the_transaction(settings):
    with Careless(**settings) as log:
        log.run()
        lines = ["local", "deep", "refuse local", "insist refuse local"]
        if settings["kind"] == "core":  # twice, because a key must not store the reply either
            lines += 2 * ["keyed local", "keyed refuse local"]
        for line in lines:
            result = log.attempt(line)
            assert not result["ok"] and "zmqnet_raft_copy_reply()" in str(result), line
        assert log.writes() == 0
        assert log.do("a variable of main()") == "fine"


def test_a_timer_whose_reply_is_on_the_stack_fails():
    with Careless(kind="core") as log:
        log.run()
        log.do("later refuse local")
        (item,) = log.wait_items("suspended", 1)
        assert "zmqnet_raft_copy_reply()" in item["error"]


@pytest.mark.parametrize("kind", ["core", "hand"])
def test_a_query_gets_no_reply_from_the_stack(kind):
    with Careless(kind=kind) as log:
        log.run()
        for args in ["local"], ["deep"], ["--watch", "local"]:
            asked = log.zmqnet("query", *args, "-t", "15s")
            assert asked.code != 0 and "could not be produced" in asked.err, asked
        assert log.tool("query", "other").out.strip() == "fine"
        (line,) = log.lines("log.bad_reply")
        assert "callback=query" in line and "zmqnet_raft_copy_reply()" in line


def test_an_entry_is_applied_without_its_reply_from_the_stack():
    with Careless(kind="hand") as log:
        log.run()
        assert "could not be produced" in str(log.zmqnet("send", "--ordered", "local"))
        assert log.writes() == 1
        assert "callback=apply" in log.lines("log.bad_reply")[0]
        log.append("cannot local", "-t", "1s")
        assert "no reason" in log.lines("cannot_apply")[0]


@pytest.mark.parametrize("kind", ["core", "periodic"])
def test_an_internal_command_stays_closed(kind):
    with Careless(kind=kind) as log:
        log.run()
        for line in "forget expire", "forget keyed expire", "forget insist refuse expire":
            result = log.attempt(line)
            assert not result["ok"] and "zmqnet_txn_enter()" in str(result), line
        for line in "expire", "ignore expire", "ignore insist refuse expire":
            assert log.attempt(line)["code"] == 403, line
        assert log.attempt("forget refuse")["code"] == 409  # as for a malformed request
        assert log.writes() == 0
        log.do("later forget expire")
        log.wait_count("", 1)
