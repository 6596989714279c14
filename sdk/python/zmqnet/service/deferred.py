# SPDX-License-Identifier: MIT
"""How a command sets timers and enqueues tasks."""

import datetime
import typing

from .definition import Signature
from .methods import CommandMethod, Duration, TaskFunction, check_key, running, times_us
from .state import Call


def set_timer[**P](
    key: str | None,
    when: datetime.datetime | Duration,
    command: CommandMethod[typing.Any, P, typing.Any],
    /,
    *args: P.args,
    **kwargs: P.kwargs,
) -> None:
    """Schedules a command of the same service. Call it in a command:

        zmqnet.set_timer(f"order {id}", timedelta(minutes=15), Shop.expire, id)

    key   1 to 255 characters. The timer replaces any timer of the service that has the same key.
          With None, the timer cannot be replaced or cancelled.
    when  a datetime with a time zone, or a delay as a timedelta or in seconds.

    The timer exists only if the calling command commits. It never fires before its time, by the
    log's clock, and its command commits exactly once. That command may take 5 seconds. If it fails,
    it is retried for about three days, and then the timer is suspended. A refusal ends the timer.

    Raises TypeError or ValueError for wrong arguments, and RuntimeError outside of a command."""
    call = running_command("set_timer")
    delay_us, time_us = times_us(when, "the delay of a timer")
    signature = find(call, command, call.definition.commands, "command")
    key = None if key is None else check_key(key)
    text = signature.stored_call(signature.bind(args, kwargs))
    call.store.set_timer(key, delay_us, time_us, signature.name, text)


def cancel_timer(key: str) -> bool:
    """Deletes the timer with this key, and returns whether there was one. If the calling command
    commits, the timer never fires, even if it is already due."""
    return running_command("cancel_timer").store.cancel_timer(check_key(key))


def enqueue[**P](task: TaskFunction[P], /, *args: P.args, **kwargs: P.kwargs) -> str:
    """Stores a task, which starts after the calling command has committed. Returns its Task.id.

        zmqnet.enqueue(Shop.send_receipt, order.email)

    Raises TypeError for wrong arguments, and RuntimeError outside of a command."""
    call = running_command("enqueue")
    signature = find(call, task, call.definition.tasks, "task")
    return call.store.enqueue(signature.name, signature.stored_call(signature.bind(args, kwargs)))


def running_command(function: str) -> Call:
    call: Call | None = running.get(None)
    if not call:
        raise RuntimeError(
            f"only a command can call zmqnet.{function}(). From a task or a view, call a command "
            "that does it. In a test, make that call through zmqnet.testing.Sandbox"
        )
    if not call.stamp:
        raise RuntimeError(f"a query cannot call zmqnet.{function}(). Only a command can")
    return call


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
