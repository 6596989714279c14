# SPDX-License-Identifier: MIT
"""`python -m zmqnet serve app:Shop`: the replica of a service, in a process of its own."""

from __future__ import annotations

import argparse
import importlib
import logging
import os
import signal
import sys

from .results import Error
from .service.definition import Definition
from .service.handle import pause, settings_of
from .service.host import POLL_SECONDS, Host, Settings

EXIT_FAILURE = 1
EXIT_USAGE = 2


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser("python -m zmqnet")
    serve = parser.add_subparsers(metavar="serve", required=True).add_parser(
        "serve",
        help="run the replica of a service until SIGTERM or SIGINT",
        description="Runs the replica of a service until SIGTERM or SIGINT. The options are those "
        "of zmqnet.open(), and may come from the same variables of the environment.",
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
    serve.add_argument("--announced-version", type=int, metavar="N")
    serve.add_argument("--stop-snapshot-timeout", type=float, default=10, metavar="SECONDS")
    return parser.parse_args()


def find_class(name: str) -> object:
    module, _, attribute = name.partition(":")
    if not module or not attribute:
        raise TypeError(f"{name!r} names no class: write MODULE:CLASS, as in app:Shop")
    try:
        found = getattr(importlib.import_module(module), attribute, None)
    except ModuleNotFoundError as error:
        raise TypeError(f"{error}, in {os.getcwd()} or among the packages") from None
    if found is None:
        raise TypeError(f"the module {module} has no {attribute}")
    return found


def serve(host: Host, name: str) -> None:
    signals: list[int] = []
    for number in signal.SIGTERM, signal.SIGINT:
        signal.signal(number, lambda number, _frame: signals.append(number))
    has_said = False
    while not signals:
        if host.failure:
            raise host.failure
        if not has_said and host.tenure and host.tenure.announced:
            print("ready", name, host.client.peers.replicas[name].endpoint, flush=True)
            has_said = True
        pause(POLL_SECONDS)


def main() -> int:
    options = vars(parse_arguments())
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(message)s")
    Settings.is_served = True
    try:
        definition = Definition(find_class(options.pop("service")))
        settings = settings_of(definition, **options)
        if not settings.name:
            raise TypeError(f"which replica of {settings.peers} is this? Give -n NAME")
        settings.is_dedicated = True
        serve(Host(definition, settings), settings.name)
    except (TypeError, Error) as error:
        print(f"zmqnet: {error}", file=sys.stderr)
        return EXIT_USAGE if getattr(error, "name", "ECONFIG") == "ECONFIG" else EXIT_FAILURE
    return 0


if __name__ == "__main__":
    sys.exit(main())
