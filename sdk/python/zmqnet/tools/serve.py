# SPDX-License-Identifier: MIT
"""`python -m zmqnet serve app:Shop`: the replica of a service, in a process of its own."""

import argparse
import contextlib
import signal
import sys

from .. import _native as lib
from ..results import Error
from ..service.retries import pause
from ..service.host import POLL_SECONDS, Host, hosts
from ..service.opening import Options, launcher, open_all
from .target import as_usage_errors, find_class, options_of, split_name

SIGNALS = (signal.SIGTERM, signal.SIGINT)


def start(services: list[str], options: Options) -> Host:
    """Blocks until the replica is ready."""
    launcher.served, launcher.options = {split_name(name)[1] for name in services}, options
    classes = [find_class(service) for service in services]
    for host in list(hosts):
        if host.settings.is_dedicated:
            for cls in set(classes) - {service.definition.cls for service in host.services}:
                text = f"the module opens {host.name} on import, but not {cls.__name__}"
                raise Error(f"{text}. Let it open all of them with zmqnet.open_all()", lib.ECONFIG)
            return host
    launcher.served = {cls.__name__ for cls in classes}
    with as_usage_errors():
        return open_all(*classes)[classes[0]]._host


def exit_once(_number: int, _frame: object) -> None:
    """The replica stops at exit, and a second signal must not cut that short."""
    for number in SIGNALS:
        signal.signal(number, signal.SIG_IGN)
    sys.exit()


def print_ready(host: Host) -> None:
    """The replica is absent while it is being opened again. A fenced machine may be unlisted."""
    if running := host.running:
        with contextlib.suppress(Error):
            name, listed = running.replica.name, running.replica.peers.replicas
            if running.state != "fenced" and name in listed:
                print("ready", name, listed[name].endpoint, flush=True)


def serve(arguments: argparse.Namespace) -> None:
    for number in SIGNALS:
        signal.signal(number, exit_once)
    host = start(arguments.service, options_of(arguments))
    print_ready(host)
    try:
        while not host.failure:
            pause(POLL_SECONDS)
        raise host.failure
    finally:
        host.close()  # before the interpreter shuts down, because running tasks may need threads
