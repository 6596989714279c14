# SPDX-License-Identifier: MIT
"""`python -m zmqnet serve app:Shop`: the replica of a service, in a process of its own."""

from __future__ import annotations

import argparse
import importlib
import logging
import os
import signal
import sys
import typing

from . import _library as lib
from .results import Error
from .service import handle
from .service.host import POLL_SECONDS, Host, hosts

EXIT_FAILURE = 1
EXIT_USAGE = 2
SIGNALS = (signal.SIGTERM, signal.SIGINT)


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser("python -m zmqnet")
    serve = parser.add_subparsers(metavar="serve", required=True).add_parser(
        "serve",
        help="run the replica of a service until SIGTERM or SIGINT",
        description="Runs the replica of a service until SIGTERM or SIGINT. The options are those "
        "of zmqnet.open(), and may come from the same variables of the environment. If the module "
        "opens the service on import, the arguments of that call are their defaults.",
    )
    serve.add_argument("service", metavar="MODULE:CLASS")
    serve.add_argument("-p", "--peers", metavar="FILE")
    serve.add_argument("-n", "--name")
    serve.add_argument("--data", dest="data_dir", metavar="DIR")
    serve.add_argument("--key", dest="key_file", metavar="FILE")
    serve.add_argument("--program", metavar="NAME")
    serve.add_argument("--listen", metavar="ADDRESS[:PORT]")
    serve.add_argument("--http", metavar="ADDRESS:PORT")
    serve.add_argument("--http-token", metavar="FILE")
    serve.add_argument("--replace", action="store_true", default=None)
    serve.add_argument("--restore", metavar="FILE")
    serve.add_argument("--records-bytes-max", type=int, metavar="BYTES")
    serve.add_argument("--stop-snapshot-timeout", type=float, metavar="SECONDS")
    return parser.parse_args()


def find_class(module: str, name: str) -> typing.Any:
    try:
        found = getattr(importlib.import_module(module), name, None)
    except ModuleNotFoundError as error:
        if not f"{module}.".startswith(f"{error.name}."):  # the module's own mistake
            raise
        raise Error(f"{error}, in {os.getcwd()} or among the packages", lib.ECONFIG) from None
    if not isinstance(found, type):
        raise Error(f"the module {module} has no class {name}", lib.ECONFIG)
    return found


def start(service: str, options: dict[str, typing.Any]) -> Host:
    """Blocks until the replica is ready."""
    module, _, name = service.partition(":")
    if not module or not name:
        raise Error(f"{service!r} names no class: write MODULE:CLASS, as in app:Shop", lib.ECONFIG)
    handle.served[name] = options
    cls = find_class(module, name)
    for host in list(hosts):
        if host.settings.is_dedicated:
            return host
    handle.served[cls.__name__] = options
    try:
        return handle.open(cls)._host
    except (TypeError, ValueError) as error:
        raise Error(str(error), lib.ECONFIG) from None


def exit_once(_number: int, _frame: object) -> None:
    """The replica stops at exit, and a second signal must not cut that short."""
    for number in SIGNALS:
        signal.signal(number, signal.SIG_IGN)
    sys.exit()


def main() -> int:
    options = {key: value for key, value in vars(parse_arguments()).items() if value is not None}
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(message)s")
    for number in SIGNALS:
        signal.signal(number, exit_once)
    try:
        host = start(options.pop("service"), options)
        name = host.settings.name
        print("ready", name, host.client.peers.replicas[name].endpoint, flush=True)
        while not host.failure:
            handle.pause(POLL_SECONDS)
        raise host.failure
    except Error as error:
        print(f"zmqnet: {error}", file=sys.stderr)
        return EXIT_USAGE if error.status == lib.ECONFIG else EXIT_FAILURE


if __name__ == "__main__":
    sys.exit(main())
