# SPDX-License-Identifier: MIT
"""The API of timers and tasks in Python, in a sandbox."""

import datetime
import random
from dataclasses import dataclass, field
from typing import Annotated

import pydantic
import pytest
from hypothesis import HealthCheck, given, settings, strategies as st

from support import python

zmqnet = python.import_package()

from zmqnet import Failed, Refused  # noqa: E402
from zmqnet._native import World  # noqa: E402
from zmqnet.service import executor, store as stores  # noqa: E402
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
    clock = after("""
set_timer(None, 2, Clock.ring, "b")
set_timer(None, START + datetime.timedelta(seconds=2), Clock.run, "self.ring('c')")
set_timer("k", datetime.timedelta(seconds=2), self.ring, name="d")
set_timer(None, -1e12, Clock.ring, "a")""")
    assert rung(clock, 1.999999) == [("a", 0)]
    assert rung(clock, 100) == [("a", 0), ("b", 2), ("c", 2), ("d", 2)] and clock.work() == []


def test_a_key_replaces_or_cancels_a_timer_even_if_it_is_claimed():
    clock = after("""
set_timer("a", 1, Clock.ring, "a", "assert cancel_timer('b') and not cancel_timer('a'); set_timer('c', 5, Clock.ring, 'new c')")
set_timer("b", 1, Clock.ring, "b")
set_timer("c", 1, Clock.ring, "c")
set_timer("d", 1, Clock.ring, "d", "set_timer('d', 1, Clock.ring, 'd again')")""")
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
    clock = after("""
set_timer("refuses", 0, Clock.ring, "a", "enqueue(Clock.send); raise Refused(400)")
set_timer("fails", 0, Clock.ring, "b", "sent.append(now()); 1 / 0")
set_timer("works", 0, Clock.ring, "c")""")
    with pytest.raises(Failed) as failure:
        clock.advance(100)
    assert isinstance(failure.value.__cause__, ZeroDivisionError)
    assert rung(clock, 1000, ignore_failures=True) == [("c", 0)]
    assert rung(clock, 5 * 86400, ignore_failures=True) == [("c", 0)] and len(sent) == 110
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
    for each in id, suspended["id"]:
        assert [attempt for other, attempt in sent if other == each] == [1, 2, 3]
    assert len(sent) == 6


def test_a_periodic_command_keeps_its_schedule_and_runs_once_after_an_outage():
    def times(seconds):
        return [time for _, time in rung(clock, seconds)]

    clock = Sandbox(ticking(10))
    assert times(25) == [10, 20]
    clock = clock.upgrade(ticking(10))
    assert times(5) == [10, 20, 30]
    later = World(clock._world.time_us() + 1003 * 10**6, clock._world.read())
    clock = Sandbox._on(later, ticking(10))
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


def test_a_timer_whose_arguments_no_longer_fit_is_kept():
    @dataclass
    class Later(Bare):
        @zmqnet.command
        def ring(self, name: int) -> None:
            self.rung.append((str(name), 0))

    clock = after("set_timer(None, 1, Clock.ring, 'text')").upgrade(Later)
    assert rung(clock, 100, ignore_failures=True) == []
    assert [(item["state"], "ring.name must be int" in item["error"]) for item in clock.work()] == [
        ("pending", True)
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
    def method(self, n: int) -> None: ...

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


def test_a_client_cannot_send_the_steps_of_the_scheduler_or_the_requests_of_the_tools():
    clock = after("set_timer('a', 1, Clock.ring, 'a')")
    assert clock._execute(b'{"step": "fire", "id": "timer:a", "serial": 1}')[0] == 400
    assert clock._execute(b'{"admin": "discard", "ids": ["timer:a"]}')[0] == 400
    assert rung(clock, 0.5) == [] and rung(clock, 0.5) == [("a", 1)]


def test_the_chunks_of_sorted_keys_agree_with_a_sorted_list(monkeypatch):
    monkeypatch.setattr(stores, "CHUNK_MAX", 4)
    source, chunks, keys = random.Random(1), stores.SortedKeys(), []
    for key in source.sample([bytes([n]) for n in range(200)], 150):
        chunks.add(key)
        keys.append(key)
        for bound in (bytes([n]) for n in range(201)):
            assert chunks.first_from(bound) == min((k for k in keys if k >= bound), default=None)
            assert chunks.last_below(bound) == max((k for k in keys if k < bound), default=None)


@settings(deadline=None, suppress_health_check=list(HealthCheck))
@given(st.dictionaries(st.text(), st.none() | st.booleans() | st.integers() | st.text()))
def test_both_encoders_spell_a_call_alike(args):
    assert executor.spelling_of("sell", args) == executor.canonical(["sell", args]).encode()
