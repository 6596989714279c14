# SPDX-License-Identifier: MIT
"""How a command sets timers and enqueues tasks."""

from __future__ import annotations

import datetime
import typing
import uuid

from . import work
from .definition import Signature
from .idempotency import check_key
from .methods import CommandMethod, Duration, P, TaskFunction, duration_us, running
from .state import Call

TIMESTAMP_MIN = 1.5e9  # as a delay, this would be 47 years


def set_timer(
    key: str | None,
    when: datetime.datetime | Duration,
    command: CommandMethod[typing.Any, P, typing.Any],
    /,
    *args: P.args,
    **kwargs: P.kwargs,
) -> None:
    """Schedules a command of the same service. Call it in a command or a migration:

        zmqnet.set_timer(f"order {id}", timedelta(minutes=15), Shop.expire, id)

    key   1 to 255 characters. The timer replaces any timer of the service that has the same key.
          With None, the timer cannot be replaced or cancelled.
    when  a datetime with a time zone, or a delay as a timedelta or in seconds.

    The timer exists only if the calling command commits. It never fires before its time, by the
    log's clock, and its command commits exactly once. That command may take 5 seconds. If it fails,
    it is retried, and after 5 attempts the timer is suspended. A refusal ends the timer.

    Raises TypeError or ValueError for wrong arguments, and RuntimeError outside of a command."""
    call, now_us = running_command("set_timer")
    if isinstance(when, (int, float)) and when >= TIMESTAMP_MIN:
        raise ValueError(
            f"{when} looks like a timestamp, but a number is a delay in seconds. Pass a datetime"
        )
    if not isinstance(when, datetime.datetime):
        due_us = now_us + duration_us(when, "the delay of a timer")
    elif when.utcoffset() is None:
        raise ValueError(f"the time {when} needs a time zone, such as tzinfo=timezone.utc")
    else:
        due_us = work.to_us(when)
    signature = find(call, command, call.definition.commands, "command")
    id = str(uuid.uuid4()) if key is None else f"{work.TIMER}:{check_key(key)}"
    text = signature.stored_call(signature.bind(args, kwargs))
    add(call, work.Item(id, work.TIMER, signature.name, text, due_us))


def cancel_timer(key: str) -> bool:
    """Deletes the timer with this key, and returns whether there was one. If the calling command
    commits, the timer never fires, even if it is already due."""
    store = running_command("cancel_timer")[0].store
    if item := work.find(store, f"{work.TIMER}:{check_key(key)}"):
        work.delete(store, item)
    return item is not None


def enqueue(task: TaskFunction[P], /, *args: P.args, **kwargs: P.kwargs) -> str:
    """Stores a task, which starts after the calling command has committed. Returns its Task.id.

        zmqnet.enqueue(Shop.send_receipt, order.email)

    Raises TypeError for wrong arguments, and RuntimeError outside of a command or a migration."""
    call, now_us = running_command("enqueue")
    signature = find(call, task, call.definition.tasks, "task")
    id = str(uuid.uuid4())  # a counter would start again from its old value after a restore
    text = signature.stored_call(signature.bind(args, kwargs))
    add(call, work.Item(id, work.TASK, signature.name, text, now_us))
    return id


def running_command(function: str) -> tuple[Call, int]:
    if not (call := running.get(None)):
        raise RuntimeError(
            f"only a command can call zmqnet.{function}(). From a task or a view, call a command "
            "that does it. In a test, make that call through zmqnet.testing.Sandbox"
        )
    if not call.stamp:
        raise RuntimeError(f"a query cannot call zmqnet.{function}(). Only a command can")
    return call, call.stamp.time_us


def find(
    call: Call, given: object, signatures: typing.Mapping[str, Signature], noun: str
) -> Signature:
    """By name, so that a base class can name a method that the service overrides."""
    function = getattr(given, "function", None) or getattr(given, "__func__", None)
    for name in call.definition.names_of.get(id(function), ()):
        if name in signatures:
            return signatures[name]
    shown = getattr(given, "__qualname__", None) or repr(given)
    text = f"{shown} is not a {noun} of {call.definition.name}"
    if noun == "command" and isinstance(given, TaskFunction):
        text += ". To start a task later, set a timer for a command that enqueues it"
    raise TypeError(text)


def add(call: Call, item: work.Item) -> None:
    work.add(call.store, item)
    if call.first_due_us is None or item.due_us < call.first_due_us:
        call.first_due_us = item.due_us
