# SPDX-License-Identifier: MIT
"""The subcommands that operate on a service, such as work and retry, with a service in C."""

import os
import re

import pytest

from support.errands import HOUR_MS, Errands
from support.proc import zmqnet
from support.wait import wait_until

pytestmark = pytest.mark.limit(120)

VERBS = ["work"], ["retry", "--all"], ["discard", "--all"], ["resume"], ["reset-clock"]
VERBS += (["shorten-keys", "off"],)


@pytest.mark.quick
def test_work_shows_counts_and_the_items_that_need_a_person():
    with Errands() as log:
        log.run()
        assert log.tool("work").out == "the service has no timers or tasks\n"
        log.do(f"after later {HOUR_MS} note it")
        log.do("after now 0 broken it")
        log.do("task chore 22 refuse no such user")
        log.wait_items("suspended", 23)

        out = log.tool("work").out
        assert [line.split() for line in out.split("\n\n")[0].splitlines()] == [
            "kind call pending due running failing suspended".split(),
            "task chore 0 0 0 0 22".split(),
            "timer broken 0 0 0 0 1".split(),
            "timer note 1 0 0 0 0".split(),
        ]
        assert out.count("suspended since") == 20 and "3 more are not shown" in out
        assert "\n  task chore refuse no such user\n  no such user\n" in out
        out = log.tool("work", "--call", "note", "--state", "pending").out
        assert "timer:later  pending, due at 2" in out and "chore" not in out

        (item,) = log.items("failing", "--call", "broken")
        assert re.fullmatch(r"\d{4}-\d\d-\d\dT[\d:.]+Z", item.pop("due"))
        assert "returned the error -1" in item.pop("error")
        assert item == dict(
            v=1,
            id="timer:now",
            kind="timer",
            call="broken",
            state="suspended",
            failures=1,
            body="broken it",
        )
        assert zmqnet("work", "--data", log.dir / "alpha").out == log.tool("work").out


def test_discard_names_the_failing_items_that_it_keeps():
    with Errands() as log:
        log.run()
        log.do("task chore 1 fail 1000000 20")
        log.wait_items("failing", 1)
        wait_until(
            lambda: "add --state failing" in log.tool("discard", "--all").err,
            60,
            "the hint appears",
        )
        assert len(log.items()) == 1


def test_untrusted_text_does_not_control_the_terminal():
    with Errands() as log:
        log.run()
        log.do("task chore 1 refuse \033[2J\x9b\nforged")
        log.wait_items("suspended", 1)
        log.run(zmqnet_paused=1)
        log.do(os.fsdecode(b"after \033\xff 0 note \xfe"))
        log.do('task chore 1 {"call": "chore", "args": {"to":\r"\x9b\x7f"}}')
        for flags in [], ["--json"]:
            out = log.tool("work", "--state", "any", *flags).out
            assert "forged" in out and not re.search("[\033\x9b\x7f\r]|\nforged", out)
        task, timer = log.items("pending")
        assert task["args"] == {"to": "\x9b\x7f"} and "body" not in task
        assert bytes.fromhex(timer["id_hex"]) == b"timer:\033\xff"
        assert bytes.fromhex(timer["body_hex"]) == b"note \xfe"


def test_work_says_what_the_items_wait_for():
    with Errands(3) as log:
        log.run(periodic=1)
        log.do(f"after later {HOUR_MS} tick")
        log.run()
        assert "tick waits for a release that has it\n" in log.tool("work").out
        log.run("alpha", "charlie", zmqnet_paused=1)
        assert "timers and tasks are paused at alpha, charlie\n" in log.tool("work").out


def test_work_gives_the_same_answer_at_replicas_with_different_releases():
    with Errands(3) as log:
        log.run(periodic=1)
        log.do(f"after later {HOUR_MS} tick")
        log.run("alpha")

        def answers():
            return {"tick waits" in log.tool("work", "-n", name).out for name in log.names}

        wait_until(lambda: len(answers()) == 1, 30, "all answer under one leader")


def test_retry_and_discard_select_by_id_function_and_state():
    with Errands() as log:
        log.run()
        log.do(f"after later {HOUR_MS} note it")
        log.do("after now 0 broken it")
        first, second = (log.do("task chore 1 refuse it") for _ in range(2))
        failing = log.do("task hasty 1 refuse it")
        log.wait_items("suspended", 4)
        log.repair()

        for args, text in [
            (["retry", "timer:later"], "timer:later is pending"),
            (["discard", first, "nothing"], 'no timer or task with the id "nothing"'),
            (["discard", "--call", "typo"], "no timers or tasks for a function typo"),
        ]:
            done = log.zmqnet(*args)
            assert done.code != 0 and text in done.err and done.out == "", done
        assert log.tool("discard", first, first).out == "1 discarded\n"
        assert log.tool("retry", "--call", "broken").out == "1 will be retried\n"
        log.wait_count("it", 1)
        assert log.tool("retry", second, "--json").json["changed"] == 1
        assert {item["id"] for item in log.wait_items("any", 2)} == {failing, "timer:later"}

        done = log.tool("discard", "--all")
        assert (done.out, done.err) == ("1 discarded\n", "")
        done = log.tool("discard", "--all")
        assert done.out == "0 discarded\n" and "no item is in the state suspended" in done.err
        done = log.tool("discard", "--call", "note", "--state", "any")
        assert (done.out, done.err) == ("1 discarded\n", "") and log.items() == []


def test_many_items_take_several_requests_and_an_election():
    with Errands(3) as log:
        log.run(zmqnet_paused=1)
        for _ in range(5):
            log.do("task chore 1000 succeed")
        ids = [item["id"] for item in log.items()]
        assert len(ids) == len(set(ids)) == 5000
        for n, name in enumerate(log.names):  # one of them leads
            log.kill(name)
            assert log.tool("discard", *ids[300 * n : 300 * n + 300]).out == "300 discarded\n"
            log.run(name, zmqnet_paused=1)
        assert log.tool("discard", "--all", "--state", "pending").out == "4,100 discarded\n"
        assert log.items() == []


def test_retry_includes_a_failing_item_that_is_not_suspended():
    with Errands() as log:
        log.run()
        log.do("task chore 1 fail 1000 20")
        log.wait_items("failing", 1)
        log.run(zmqnet_paused=1)
        assert log.tool("discard", "--all").out == "0 discarded\n"
        assert log.tool("retry", "--all").out == "1 will be retried\n"
        assert [item["failures"] for item in log.items()] == [0]


@pytest.mark.parametrize(
    "args, text",
    [
        (["retry"], "nothing is selected"),
        (["discard"], "nothing is selected"),
        (["discard", "--all", "id"], "more than one way"),
        (["work", "--state", "lost"], "future or any"),
    ],
)
def test_a_selection_must_be_clear_and_never_comes_from_the_environment(args, text):
    done = zmqnet(*args, extra_env={"ZMQNET_ALL": "1", "ZMQNET_CALL": "chore"})
    assert done.code == 2 and text in done.err, done


def test_reset_clock_leaves_a_right_time_alone():
    with Errands() as log:
        log.run()
        assert "was not ahead" in log.tool("reset-clock").out
        result = log.tool("reset-clock", "--json").json
        assert result["from_us"] == result["to_us"] > 0


def test_resume_starts_the_work_of_a_copy():
    with Errands() as log:
        log.run(zmqnet_paused=1)
        log.do("task chore 1 succeed")
        assert "not a paused copy" in log.tool("resume").out
        log.tool("backup", "original.backup")
        log.run(zmqnet_data="copy", zmqnet_restore="original.backup", zmqnet_restore_as_copy=1)
        wait_until(lambda: log.procs["alpha"].err.matching("work.paused.*zmqnet resume"), 30, "it")
        assert log.attempts() == []
        assert log.tool("resume", "--json").json == {"v": 1, "ok": True, "was_paused": True}
        log.wait_items("any", 0)
        assert log.attempts() == [1]


def test_shorten_keys_sets_a_lifetime_and_restores_it():
    with Errands() as log:
        log.run()
        assert log.tool("shorten-keys", "2h", "--json").json["lifetime_us"] == 7200 * 10**6
        assert "shorten-keys off" in log.tool("shorten-keys", "1h").out
        assert log.tool("shorten-keys", "off", "--json").json["lifetime_us"] == 86400 * 10**6
    for wrong in "0", "10", "1ms", "soon":
        done = zmqnet("shorten-keys", wrong)
        assert done.code == 2 and "is not a lifetime" in done.err, done


def test_a_key_needs_the_right_to_operate():
    with Errands(keyed=True) as log:
        log.run()
        log.edit_peers(lambda file: file["clients"][0].update(may="send"))
        log.run()
        for verb in VERBS:
            done = log.zmqnet(*verb)
            assert done.code == 7 and 'does not have the right "operate"' in done.err, done


def test_a_log_without_the_core_is_told_from_a_missing_log():
    with Errands(no_core=1) as log:
        log.run()
        for verb in VERBS:
            done = log.zmqnet(*verb)
            assert done.code == 2 and "errands does not use the service core" in done.err, done
        done = log.zmqnet("work", "--log-name", "other")
        assert done.code == 2 and "no log named other" in done.err, done
