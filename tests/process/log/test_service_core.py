# SPDX-License-Identifier: MIT
"""Timers, tasks and idempotency keys of a service in C (support/errands.c)."""

import os
import signal
import time

import pytest

from support import machine
from support.errands import HOUR_MS, Errands
from support.wait import wait_until

pytestmark = pytest.mark.limit(120)

YEAR_S = 365 * 86400


def year_of(item):
    return int(item["due"][:4])


@pytest.mark.quick
def test_a_timer_fires_once_unless_it_is_cancelled_or_replaced():
    with Errands() as log:
        log.run(zmqnet_paused=1)
        log.do("after a 0 note cancelled")
        log.do("after b 0 note replaced")
        log.do(f"after c {HOUR_MS} note early")
        log.do("after - 0 note keyless")
        log.do("cancel a")
        log.do("after b 20 secret replacement")
        assert log.attempt("cancel a")["code"] == 400
        assert log.attempt("after d 0 undeclared")["ok"] is False
        log.run()
        assert [item["id"] for item in log.wait_items("any", 1)] == ["timer:c"]
        assert log.tool("query", "keys").out.split() == ["keyless", "replacement"]
        assert log.count("keyless") == log.count("replacement") == 1


def test_timers_and_a_periodic_command_outlive_the_leader():
    with Errands(3, periodic=1) as log:
        log.run()
        for n, name in enumerate(log.names, 1):  # one of them leads
            log.do("after - 300 note rung")
            log.kill(name)
            log.wait_count("rung", n)
            log.wait_count("tick", log.count("tick") + 3)
            log.run(name)
        assert [item["id"] for item in log.wait_items("any", 1)] == ["periodic:tick"]
        assert log.count("rung") == 3
        assert "403" in str(log.zmqnet("send", "--ordered", "tick"))


def test_only_a_task_or_a_timer_may_call_an_internal_command():
    with Errands() as log:
        log.run()
        assert log.attempt("secret it")["code"] == 403
        log.do("task chore 30 note it")
        log.wait_items("any", 0)
        assert log.count("it") == 30


def test_a_failed_task_is_retried_after_its_own_delay():
    with Errands() as log:
        log.run()
        soon = log.do("task chore 1 fail 30 1")  # with the back-off, this would take hours
        late = log.do(f"task chore 1 fail 1 {2 * YEAR_S * 1000}")
        backed_off = log.do("task chore 1 fail 1 0")
        (item,) = log.wait_items("any", 1)
        assert log.attempts(soon) == list(range(1, 32)) and log.attempts(backed_off) == [1, 2]
        assert (item["id"], item["state"], item["failures"]) == (late, "pending", 1)
        assert item["error"] == "its function returned 7" and log.attempts(late) == [1]


def test_a_permanent_failure_and_a_timeout_suspend_their_tasks():
    with Errands() as log:
        log.run()
        refused, hung = log.do("task chore 1 refuse no such user"), log.do("task hasty 1 hang")
        errors = {item["id"]: item["error"] for item in log.wait_items("suspended", 2)}
        assert errors[refused] == "no such user" and "timeout" in errors[hung]
        assert log.attempts() == [1, 1]
        wait_until(lambda: len(log.procs["alpha"].err.matching("work.suspended")) == 2, 20, "lines")


def test_the_rate_and_the_concurrency_hold_back_only_their_own_tasks():
    with Errands() as log:
        log.run()
        log.do("task rare 5 succeed")
        log.do("task chore 12 hang")
        log.wait_items("running", 10, "--call", "chore")
        log.do("after - 200 note later")
        log.wait_count("later", 1)
        assert len(log.wait_items("any", 4, "--call", "rare")) == 4
        assert len(log.items("pending", "--call", "chore")) == 2 and len(log.attempts()) == 11
        log.kill("alpha")  # a clean stop would wait for the tasks


def test_an_idempotency_key_outlives_the_process():
    with Errands() as log:
        log.run()
        assert [log.do(f"once {key} note n") for key in "aba"] == ["1", "2", "1"]
        log.kill("alpha")
        log.run()
        assert log.do("once b note n") == "2" and log.count("n") == 2
        assert log.attempt("once b note other")["code"] == 422

        assert log.attempt("once c broken m")["ok"] is False  # a failure is not stored
        log.repair()
        assert log.do("once c broken m") == "1"


def test_the_records_of_the_core_are_hidden_from_the_service():
    with Errands() as log:
        log.run()
        log.do(f"once key after later {HOUR_MS} note it")
        log.do("put mine 1")
        assert log.attempt(os.fsdecode(b"put \xffzmqnetw 1"))["ok"] is False
        assert log.tool("query", "keys").out.split() == ["mine"]


def test_rolling_restarts_with_a_plain_sigterm_count_no_loss():
    with Errands(3, plain=1) as log:
        log.run()
        id = log.do("task chore 1 hang")

        def runner():
            return next((name for name in log.names if log.procs[name].out.matching(id)), None)

        for _ in range(7):  # more than the losses that suspend a task
            name = wait_until(runner, 30, "a replica runs the task")
            assert log.end(name) == -signal.SIGTERM
            log.run(name)
        (item,) = log.wait_items("running", 1)
        assert (item["failures"], item["error"]) == (0, "")
        for name in log.names:
            log.kill(name)


def test_a_task_that_kills_its_process_is_suspended():
    with Errands() as log:
        log.run(zmqnet_paused=1)
        culprit = log.do("task chore 1 die")
        log.do("task chore 3 note bystander")
        assert log.end("alpha") == 0

        def suspended():
            if not log.running():
                log.adopt("alpha", log.spawn_replica("alpha"))
            done = log.zmqnet("work", "--json", "--state", "any", "-t", "500ms")
            return done.code == 0 and [i["state"] for i in done.jsons] == ["suspended"] and done

        item = wait_until(suspended, 90, "only the suspended task remains").json
        assert item["id"] == culprit and "process has died" in item["error"]
        assert log.count("bystander") == 3 and len(log.attempts(culprit)) <= 5


def test_a_sharded_log_is_refused():
    with Errands() as log:
        log.edit_peers(lambda file: file.update(logs=[{"name": "errands", "shards": 4}]))
        refused = log.spawn_replica("alpha")
        assert refused.wait(30) == 1 and "do not support shards" in refused.err.text()


def test_a_full_store_keeps_draining():
    with Errands(limit=1 << 20) as log:
        log.run(zmqnet_paused=1)
        log.do("note rung")
        log.do("after - 0 note rung")
        log.do("task chore 1 refuse for good")
        log.do("task chore 50 fail 2 1")
        for size in 60000, 4000, 200, 0:
            names = (f"{size}-{n}" for n in range(100))
            assert not all(log.attempt(f"put {name} {size}")["ok"] for name in names)
        assert "records_bytes_max" in str(log.attempt("task chore 1 succeed"))
        log.run()
        (item,) = log.wait_items("any", 1)
        assert item["state"] == "suspended" and log.count("rung") == 2
        assert log.tool("discard", "--all").out == "1 discarded\n"
        log.do("task chore 1 succeed")


def test_reset_clock_repairs_a_time_from_the_future():
    preload = machine.preloaded()[1].partition("=")[2]
    with Errands(3, ld_preload=preload, clock_file="clock", periodic=1) as log:
        (log.dir / "clock").symlink_to(str(50 * YEAR_S))
        log.run()
        log.do(f"after delay {HOUR_MS} note never")
        log.do(f"at absolute {int(time.time()) + 60 * YEAR_S} note never")
        log.do("once key note once")
        log.wait_count("tick", 1)
        (log.dir / "clock").unlink()
        for name in log.names:  # so that no replica remembers a reading of the wrong clocks
            log.kill(name)
        log.run()
        log.do("after stuck 100 note rung")
        years = {item["id"]: year_of(item) for item in log.items()}
        assert years["timer:stuck"] >= time.gmtime().tm_year + 49

        out = log.tool("reset-clock").out
        assert "went back by" in out and "are not restored" in out
        assert "timer:absolute" in out and "timer:delay" not in out
        log.wait_count("rung", 1)
        log.wait_count("tick", log.count("tick") + 3)
        after = {item["id"]: year_of(item) for item in log.items()}
        assert after["timer:delay"] <= years["timer:delay"] - 49
        assert after["timer:absolute"] == years["timer:absolute"]
        assert log.do("once key note once") == "1" and log.count("never") == 0
        assert [item["id"] for item in log.items("future")] == ["timer:absolute"]
