# SPDX-License-Identifier: MIT
"""The service that a subcommand names: its class, and its running replicas."""

import argparse
import contextlib
import dataclasses
import functools
import importlib
import os
import shlex
import sys
import typing

from .. import _native as lib
from ..node import Client
from ..results import Error, NeverSent
from ..service import opening, operators
from ..service.definition import Definition
from ..service.replica import Settings
from ..service.values import Json

QUERY_SECONDS = 10.0
COMMAND_SECONDS = 60.0  # an import should outlast a failover


def split_name(service: str) -> tuple[str, str]:
    module, _, name = service.partition(":")
    if not module or not name:
        raise Error(
            f"{service!r} does not name a class. Write MODULE:CLASS, as in app:Shop", lib.ECONFIG
        )
    return module, name


def find_class(service: str) -> type:
    module, name = split_name(service)
    try:
        found = getattr(importlib.import_module(module), name, None)
    except ModuleNotFoundError as error:
        if not f"{module}.".startswith(f"{error.name}."):  # the module's own mistake
            raise
        raise Error(f"{error}, in {os.getcwd()} or among the packages", lib.ECONFIG) from None
    if not isinstance(found, type):
        raise Error(f"the module {module} has no class {name}", lib.ECONFIG)
    return found


def options_of(arguments: argparse.Namespace) -> opening.Options:
    """The options of open() that the command line has given."""
    given = vars(arguments).items()
    return {name: value for name, value in given if name in opening.DEFAULTS and value is not None}


@contextlib.contextmanager
def as_usage_errors() -> typing.Iterator[None]:
    try:
        yield
    except (TypeError, ValueError) as error:
        raise Error(str(error), lib.ECONFIG) from None


class Target:
    """`arguments.service` is MODULE:CLASS. Without `needs_class`, it may also be the name of the
    service. If the module opens the service on import, that call supplies the default options."""

    cls: type

    def __init__(self, arguments: argparse.Namespace, needs_class: bool = False) -> None:
        self.options = opening.DEFAULTS | options_of(arguments)
        self.classes: tuple[type, ...] = ()  # that are opened together
        self.name: str = self.options["program"] or arguments.service
        self._names = [self.name]
        self._typed = options_of(arguments)
        if needs_class or ":" in arguments.service:
            self._load(arguments)

    def _load(self, arguments: argparse.Namespace) -> None:
        opening.launcher.intercepted = []
        with contextlib.redirect_stdout(sys.stderr):  # which may carry an export
            self.cls = find_class(arguments.service)
        calls = (call for call in opening.launcher.intercepted if self.cls in call[0])
        self.classes, options = next(calls, ((self.cls,), opening.DEFAULTS))
        self.options = options | options_of(arguments)
        if arguments.program:
            others = options["program"] if isinstance(options["program"], dict) else {}
            self.options["program"] = others | {self.cls: arguments.program}
        with as_usage_errors():
            hosted = [
                opening.hosted_of(Definition(c), self.classes, self.options) for c in self.classes
            ]
        self._names = [service.program for service in hosted]
        self.name = self._names[self.classes.index(self.cls)]

    @functools.cached_property
    def settings(self) -> Settings:
        with as_usage_errors():
            return opening.settings_of(self._names, self.options | {"replica": False})

    def _uses_only_socket(self) -> bool:
        """As in the command `zmqnet`: --data outranks the environment and the module, and otherwise
        any peers file or key outranks the data directory."""
        if "peers" in self._typed or "key_file" in self._typed:
            return False
        return "data_dir" in self._typed or self.settings.is_managed or self.settings.names_only_dir

    @functools.cached_property
    def route(self) -> Settings:
        settings = self.settings
        if not self._uses_only_socket():
            return settings
        return dataclasses.replace(settings, peers=settings.directory, asks_for_peers=True)

    @functools.cached_property
    def client(self) -> Client:
        route = self.route
        if (route.asks_for_peers or route.is_managed) and not route.directory.exists():
            raise Error(
                f"there is no service in {route.directory}. Give the peers file of {self.name} "
                "with -p, or the directory of a running replica with --data",
                lib.ECONFIG,
            )
        try:
            return route.connect(self.name)
        except NeverSent as error:
            raise self._not_running(error) from None

    def _not_running(self, error: Error) -> Error:
        text = f"{self.name} does not answer through {self.route.peers}"
        return Error(f"{text}, but this tool needs a running service: {error}", error.status)

    def query(self, request: Json) -> Json:
        return self._send(request, False, QUERY_SECONDS)

    def command(self, request: Json) -> Json:
        return self._send(request, True, COMMAND_SECONDS)

    def _send(self, request: Json, is_command: bool, seconds: float) -> Json:
        client = self.client
        try:
            return operators.send(client, request, is_command, seconds)
        except Error as error:
            if error.status == lib.ENOLOG:
                option = "--data" if self.route.asks_for_peers else "-p"
                raise Error(
                    f"the replicas run no service named {self.name}. A service is named after "
                    "its class. To list the services, run: "
                    f"zmqnet {option} {shlex.quote(str(self.route.peers))} status",
                    lib.ECONFIG,
                ) from None
            if operators.may_succeed_later(error, is_command):
                raise self._not_running(error) from None
            raise
