# SPDX-License-Identifier: MIT
"""Timers and tasks in Python, without a log: the API in a sandbox, and the steps of the scheduler in random orders."""

import collections
import datetime
import json
import random
from dataclasses import dataclass, field
from typing import Annotated

import pydantic
import pytest

from support import python

zmqnet = python.import_package()

from zmqnet import Failed, Refused  # noqa: E402
from zmqnet.service import store as stores, work  # noqa: E402
from zmqnet.service.deadline import DeadlineExceeded  # noqa: E402
from zmqnet.service.executor import timer_outcome  # noqa: E402
from zmqnet.service.methods import Stamp  # noqa: E402
from zmqnet.service.testing import START  # noqa: E402
from zmqnet.testing import Sandbox  # noqa: E402

sent = []


def now():
    return (zmqnet.context().time - START).total_seconds()


@dataclass
class Bare:
    rung: list[tuple[str, float]] = field(default_factory=list)

    @zmqnet.command
    def run(self, code: str) -> None:
        exec(code, {**globals(), **vars(zmqnet.service), "self": self})

    @zmqnet.query
    def look(self, code: str = "") -> list[tuple[str, float]]:
        self.run(code)
        return self.rung


@dataclass
class Clock(Bare):
    @zmqnet.command
    def ring(self, name: Annotated[str, pydantic.Field(min_length=1)], code: str = "") -> None:
        self.rung.append((name, now()))
        self.run(code)

    @zmqnet.task(attempts=3)
    def send(task: zmqnet.Task, failures: int = 0) -> None:
        sent.append((task.id, task.attempt))
        assert task.attempt > failures

    @zmqnet.task()
    @staticmethod
    async def answer(task: zmqnet.Task) -> None:
        await task.call_async(Clock.ring, "answered")


def ticking(seconds):
    @dataclass
    class Ticking(Clock):
        @zmqnet.periodic(seconds)
        def tick(self) -> None:
            self.ring("tick")

    return Ticking


def after(code, cls=Clock):
    sent.clear()
    sandbox = Sandbox(cls)
    sandbox.call(cls.run, code)
    return sandbox


def rung(sandbox, seconds, **options):
    sandbox.advance(seconds, **options)
    return sandbox.call(Bare.look)


@pytest.mark.quick
def test_timers_fire_at_their_times_and_in_order():
    clock = after(
        """
set_timer(None, 2, Clock.ring, "b")
set_timer(None, START + datetime.timedelta(seconds=2), Clock.run, "self.ring('c')")
set_timer("k", datetime.timedelta(seconds=2), self.ring, name="d")
set_timer(None, -1e12, Clock.ring, "a")"""
    )
    assert rung(clock, 1.999999) == [("a", 0)]
    assert rung(clock, 100) == [("a", 0), ("b", 2), ("c", 2), ("d", 2)] and clock.work() == []


def test_a_key_replaces_or_cancels_a_timer_even_if_it_is_claimed():
    clock = after(
        """
set_timer("a", 1, Clock.ring, "a", "assert cancel_timer('b') and not cancel_timer('a'); set_timer('c', 5, Clock.ring, 'new c')")
set_timer("b", 1, Clock.ring, "b")
set_timer("c", 1, Clock.ring, "c")
set_timer("d", 1, Clock.ring, "d", "set_timer('d', 1, Clock.ring, 'd again')")"""
    )
    assert rung(clock, 10) == [("a", 1), ("d", 1), ("d again", 2), ("new c", 6)]


@pytest.mark.parametrize("end", ["1 / 0", "raise Refused(409)", "self.rung = None"])
def test_work_is_part_of_its_transaction(end):
    clock = after("set_timer('a', 1, Clock.ring, 'a')")
    with pytest.raises((Failed, Refused)):
        clock.using(key="k").call(
            Clock.run,
            f"cancel_timer('a'); set_timer('b', 0, Clock.ring, 'b'); enqueue(Clock.send); {end}",
        )
    assert rung(clock, 5) == [("a", 1)] and not sent


def test_a_refusal_ends_a_timer_and_a_failure_suspends_it():
    clock = after(
        """
set_timer("refuses", 0, Clock.ring, "a", "enqueue(Clock.send); raise Refused(400)")
set_timer("fails", 0, Clock.ring, "b", "sent.append(now()); 1 / 0")
set_timer("works", 0, Clock.ring, "c")"""
    )
    with pytest.raises(Failed) as failure:
        clock.advance(100)
    assert isinstance(failure.value.__cause__, ZeroDivisionError)
    assert rung(clock, 1000, ignore_failures=True) == [("c", 0)] and sent == [0, 1, 3, 7, 15]
    assert [(item["id"], item["state"]) for item in clock.work()] == [("timer:fails", "suspended")]


@pytest.mark.quick
def test_a_task_keeps_its_id_and_may_call_its_service():
    clock = after(
        "self.ring(enqueue(Clock.send, 2)); enqueue(Clock.send, 3); enqueue(Clock.answer)"
    )
    assert not sent
    (id, _), answered = rung(clock, 100, ignore_failures=True)
    [suspended] = clock.work()
    assert answered == ("answered", 0) and suspended["id"] != id
    assert sent == [(each, attempt) for attempt in (1, 2, 3) for each in (id, suspended["id"])]


def test_a_periodic_command_keeps_its_schedule_and_runs_once_after_an_outage():
    def times(seconds):
        return [time for _, time in rung(clock, seconds)]

    clock = Sandbox(ticking(10))
    assert times(25) == [10, 20]
    clock = clock.upgrade(ticking(10))
    assert times(5) == [10, 20, 30]
    clock._world.time += datetime.timedelta(seconds=1003)
    assert times(10)[3:] == [1033, 1043]
    clock = clock.upgrade(ticking(2))
    assert times(2)[5:] == [1045]
    clock = clock.upgrade(Clock)
    assert times(100)[6:] == [] and clock.work() == []


def test_work_waits_for_a_release_that_can_run_it():
    @dataclass
    class Earlier(Bare):
        @zmqnet.command
        def ring(self, name: str) -> None:
            self.rung.append((name, 0))

    clock = after(
        "set_timer(None, 1, Clock.ring, 'new', 'pass'); set_timer(None, 1, Clock.ring, 'default', ''); enqueue(Clock.send)"
    )
    assert rung(clock.upgrade(Bare), 1000) == []
    assert rung(clock.upgrade(Earlier), 1000) == [("default", 0)]
    assert [(item["state"], item["failures"]) for item in clock.work()] == [("pending", 0)] * 2
    assert [name for name, _ in rung(clock.upgrade(Clock), 10)] == ["default", "new"] and len(
        sent
    ) == 1


def test_a_timer_whose_arguments_no_longer_fit_is_kept_and_a_migration_may_set_timers():
    @dataclass
    class Later(Bare):
        @zmqnet.command
        def ring(self, name: int) -> None:
            self.rung.append((str(name), 0))

        @zmqnet.migration(2)
        def migrate(self) -> None:
            zmqnet.set_timer(None, 1, Later.ring, 7)

    clock = after("set_timer(None, 1, Clock.ring, 'text')").upgrade(Later)
    assert rung(clock, 100, ignore_failures=True) == [("7", 0)]
    assert [(item["state"], "ring.name must be int" in item["error"]) for item in clock.work()] == [
        ("suspended", True)
    ]


@pytest.mark.parametrize(
    "code, text",
    [
        ("set_timer('', 1, Clock.ring, 'a')", "1 to 255 characters"),
        ("set_timer(None, datetime.datetime(2031, 1, 1), Clock.ring, 'a')", "needs a time zone"),
        ("set_timer(None, float('nan'), Clock.ring, 'a')", "a number of seconds"),
        ("set_timer(None, START.timestamp(), Clock.ring, 'a')", "looks like a timestamp"),
        ("set_timer(None, START.replace(year=3000), Clock.ring, 'a')", "before the year 2255"),
        ("set_timer(None, 1, Clock.ring, '')", "ring.name is not valid"),
        ("set_timer(None, 1, Clock.ring, 'a' * 300000)", "limit is 256 KiB"),
        ("set_timer(None, 1, Clock.look)", "Bare.look is not a command"),
        ("enqueue(Clock.ring, 'a')", "Clock.ring is not a task"),
        ("enqueue(Clock.send, 'a')", "failures must be int"),
        ("self.send()", "write zmqnet.enqueue"),
    ],
)
def test_wrong_work_fails_the_command_that_adds_it(code, text):
    with pytest.raises(Failed, match=text):
        after(code)


def test_wrong_declarations_and_queries_are_refused():
    def method(self, n: int) -> None:
        ...

    for member, text in (zmqnet.task()(method), "has no `self`"), (
        zmqnet.periodic(1)(method),
        "`n` needs a default",
    ):
        with pytest.raises(TypeError, match=text):
            Sandbox(type("Wrong", (Bare,), {"method": member}))
    for wrong in (
        lambda: zmqnet.task(method),
        lambda: zmqnet.periodic(method),
        lambda: zmqnet.periodic(0),
        lambda: zmqnet.task(concurrency=0),
    ):
        with pytest.raises((TypeError, ValueError)):
            wrong()
    with pytest.raises(Failed, match="a query cannot"):
        after("").call(Clock.look, "enqueue(Clock.send)")


def test_a_client_cannot_send_the_steps_of_the_scheduler_or_retry_a_pending_timer():
    clock = after("set_timer('a', 1, Clock.ring, 'a')")
    assert clock._execute(b'{"step": "fire", "id": "timer:a", "serial": 1}')[0] == 400
    assert clock._execute(b'{"admin": "retry", "ids": ["timer:a"]}') == (0, b"0")
    assert rung(clock, 0.5) == []


class Leaders:
    """Runs steps in any term and at any time."""

    def __init__(self, code=""):
        self.sandbox, self.term = after(code), 1
        self.store = self.sandbox._world.store

    def step(self, kind, commits=True, **members):
        executor, stamp = self.sandbox._executor, Stamp(work.to_us(self.sandbox.time), self.term, 1)
        code, reply = executor.execute(
            executor.entry_of({"step": kind, **members}), self.store, stamp, 0
        )
        self.store.end(commits and code == 0)
        return code, reply

    def dispatch(self, outcomes=(), held=()):
        reply = self.step(
            "dispatch",
            outcomes=outcomes,
            held=[c["serial"] for c in held],
            slots={"send": 9},
            takes_suspect=not any(c["is_suspect"] for c in held),
        )
        return json.loads(reply[1])["claims"]

    def wait(self, seconds):
        self.sandbox._world.time += datetime.timedelta(seconds=seconds)


def test_only_the_task_that_crashes_is_suspended():
    leaders, crashes, outcomes = Leaders("for n in 0, 0, 666, 0, 0: enqueue(Clock.send, n)"), 0, []
    for _ in range(30):
        claims = leaders.dispatch(outcomes)
        claims += leaders.dispatch(held=claims)
        outcomes = [work.outcome_of(claim, work.DONE) for claim in claims]
        if any("666" in claim["call"] for claim in claims):
            leaders.term, crashes, outcomes = leaders.term + 1, crashes + 1, []
        leaders.wait(100)
    assert crashes == 5 and [(i["args"], i["state"]) for i in leaders.sandbox.work()] == [
        ({"failures": 666}, "suspended")
    ]


@pytest.mark.parametrize("seed", range(20))
def test_steps_may_be_lost_repeated_and_reordered(seed):
    """No timer fires early, twice or after its replacement, and no timer or task disappears without having run."""
    source, leaders = random.Random(seed), Leaders()
    sandbox, timers, due, tasks, succeeded, claims, outcomes = (
        leaders.sandbox,
        {},
        {},
        set(),
        set(),
        [],
        [],
    )
    for n in range(300):
        action, key = source.choice(
            "set set cancel enqueue dispatch dispatch run run run run wait elect".split()
        ), source.choice("abcde")
        if action in ("set", "cancel") and timers.get(key) not in dict(sandbox.call(Clock.look)):
            due.pop(timers.pop(key, None), None)
        if action == "set":
            sandbox.call(Clock.run, f"set_timer('{key}', {n % 3}, Clock.ring, '{n}')")
            timers[key], due[str(n)] = str(n), (sandbox.time - START).total_seconds() + n % 3
        elif action == "cancel":
            sandbox.call(Clock.run, f"cancel_timer('{key}')")
        elif action == "enqueue":
            sandbox.call(Clock.run, "sent.append(enqueue(Clock.send))")
            tasks.add(sent.pop())
        elif action == "dispatch":
            claims += leaders.dispatch(
                [o for o in outcomes if source.random() < 0.3],
                [c for c in claims[-9:] if source.random() < 0.5],
            )
        elif (
            action == "run" and claims and (claim := source.choice(claims[-20:]))["kind"] == "timer"
        ):
            assert not timer_outcome(
                claim,
                leaders.step("fire", source.random() < 0.8, id=claim["id"], serial=claim["serial"]),
            )
        elif action == "run" and claims:
            outcomes.append(
                work.outcome_of(claim, result := source.choice([work.DONE, work.FAILED]))
            )
            succeeded |= {claim["id"]} if result == work.DONE else set()
        leaders.wait(action == "wait")
        leaders.term += action == "elect"
    for _ in range(2):
        sandbox._execute(
            json.dumps({"admin": "retry", "ids": [item["id"] for item in sandbox.work()]}).encode()
        )
        fired = rung(sandbox, 100)
    assert collections.Counter(name for name, _ in fired) == dict.fromkeys(due, 1) and all(
        time >= due[name] for name, time in fired
    )
    assert (
        tasks == succeeded | {id for id, _ in sent}
        and leaders.store.count(b"q", b"r") == leaders.store.count(b"w", b"x") == 0
    )


def test_the_store_in_memory_agrees_with_a_sorted_list(monkeypatch):
    monkeypatch.setattr(stores, "CHUNK_MAX", 4)
    source, store, keys = random.Random(1), stores.MemoryStore(), set()
    for n in range(4000):
        key, low, high = (bytes([source.randrange(60)]) for _ in range(3))
        if source.random() < (0.9 if n // 200 % 2 else 0.1):
            store.put(key, b"")
            keys.add(key)
        else:
            store.delete(key)
            keys.discard(key)
        expected = [(key, b"") for key in sorted(keys) if low <= key < high]
        assert list(store.scan(low, high)) == expected == list(store.scan(low, high, True))[
            ::-1
        ] and store.count(low, high) == len(expected)


@pytest.mark.parametrize("is_timer", [True, False])
def test_a_deadline_while_a_refusal_is_being_stored_changes_nothing(monkeypatch, is_timer):
    def interrupted(write):
        def run(*arguments):
            write(*arguments)
            if store._commits_refusal:
                monkeypatch.undo()
                raise DeadlineExceeded

        return run

    leaders = Leaders("set_timer('a', 0, Clock.run, 'raise Refused(409)')")
    sandbox, store, [claim] = leaders.sandbox, leaders.store, leaders.dispatch()
    before = list(store.scan(b"", b"\xff"))
    for name in "put", "delete":
        monkeypatch.setattr(store, name, interrupted(getattr(store, name)))
    with pytest.raises(Failed, match="interrupted"):
        if is_timer:
            sandbox._step("fire", id=claim["id"], serial=claim["serial"])
        else:
            sandbox.using(key="k").call(Clock.run, "raise Refused(409)")
    assert list(store.scan(b"", b"\xff")) == before
