# SPDX-License-Identifier: MIT
"""open() and open_all(), and how their options and the environment become settings."""

import dataclasses
import inspect
import os
import pathlib
import re
import typing

from .. import _native as lib
from .._answers import logger
from ..cluster import check_token
from ..log import BackupSchedule, check_backups
from ..results import Error, Path, check, check_flags, to_ms
from . import process
from .definition import Definition
from .handle import AsyncService, Service
from .host import Host
from .replica import Hosted, Settings

Options = dict[str, typing.Any]

TIMEOUT_SECONDS = 10.0
RUN_TIMEOUT_SECONDS = 10.0
NAME_MAX = 64
OF_CLUSTER = ("join", "set_aside", "advertise")
NO_NAME = (
    "%s is starting as a new service in %s, and ignores ./peers.json. To run one of the replicas "
    "in that file, set `name` or ZMQNET_NAME. To be their client, pass replica=False"
)


@dataclasses.dataclass
class Launcher:
    """`python -m zmqnet` imports the program's module, which may open its services on import."""

    # For `serve`: the first call that opens one of these classes runs the dedicated replica, and
    # takes these options.
    served: set[str] = dataclasses.field(default_factory=set)
    options: Options = dataclasses.field(default_factory=dict)
    # For the other tools: nothing is opened, and this collects the arguments of each call.
    intercepted: list[tuple[tuple[type, ...], Options]] | None = None


launcher = Launcher()


def open[S](
    service: type[S],
    peers: Path | None = None,
    name: str | None = None,
    *,
    data_dir: Path | None = None,
    key_file: Path | None = None,
    replica: bool = True,
    timeout: float = TIMEOUT_SECONDS,
    wait: bool = True,
    ready_timeout: float | None = None,
    run_timeout: float | None = None,
    program: str | None = None,
    listen: str | None = None,
    join: str | None = None,
    set_aside: bool = False,
    advertise: str | None = None,
    http: str | None = None,
    http_token: Path | None = None,
    http_write_token: Path | None = None,
    replace: bool | None = None,
    restore: Path | None = None,
    restore_as_copy: bool | None = None,
    backups: BackupSchedule | None = None,
    records_bytes_max: int | None = None,
    paused: bool | None = None,
    upgrade_backup: bool = True,
    stop_snapshot_timeout: float = 10,
) -> Service[S]:
    """Open the service that a class defines, and return a Service for calling it.

    All processes that open the same data directory elect one process to run the replica, and each
    of them can make calls. A process is only a client if its main script or module has another name
    than that of the running replica. The service stays open until close(), the end of a `with`
    block, or the exit of the program. With `async with` or `await`, the result is an AsyncService.

    service            A dataclass whose methods are marked with @command and @query.
    peers              The peers file, or a file from Cluster.grant(). If `name` is set, the default
                       is ./peers.json, provided that it exists. Without a peers file, this is a
                       machine of a managed cluster. See Service.cluster.
    name               This replica's name. With `peers` but no `name`, this process is only a
                       client. In a managed cluster, the default is the stored name, or else the
                       host name.
    data_dir           The data directory, which no other replica may use. For a service named Shop,
                       the default is ./shop.data.
    key_file           The key file. The default is keys/NAME.key in the directory of the peers
                       file, if that key file exists.
    replica            If False, this process is only a client, for example of a replica that
                       `python -m zmqnet serve` runs. With `data_dir`, it needs neither a peers file
                       nor a key.
    timeout            How many seconds a call may take, including its retries. The maximum is 300.
    wait               If False, open(), `with` and `await` return at once. Calls then wait for the
                       service within their `timeout`, and Service.health() says what it lacks.
                       A release that cannot run on the data is then a problem in that report.
    ready_timeout      How many seconds to wait for the service to become ready. By default there is
                       no limit.
    run_timeout        How many seconds a command or query may run at this replica, whatever its
                       caller's timeout. It is then interrupted, and fails. The default is 10, and
                       the maximum is 300.
    program            The name of the service and of its log. The default is the name of the class.
                       If you rename the class, pass its old name here.
    listen             Where to listen, as "ADDRESS[:PORT]". The sole machine of a managed cluster
                       needs it to invite other machines.
    join               A token from Cluster.invite(), with which this machine joins that cluster. It
                       is ignored once the machine has joined. Without a token, a new machine
                       creates a cluster of one if it listens only on loopback, and otherwise waits
                       to be set up. With an empty token, it refuses to start.
    set_aside          If True, the machine joins even if it has data. See Cluster.join().
    backups            A BackupSchedule, for regular backups. By default there are none.
    records_bytes_max  The size limit of the state. The default is a fifth of the memory.
    paused             If True, this replica runs no timers and no tasks. Set it at every replica,
                       because any member can become the leader.
    upgrade_backup     If False, the old data is not backed up before a migration takes effect.

    See Replica for the other options. An option that is None is taken from its environment
    variable, if that is set: ZMQNET_PEERS, ZMQNET_NAME, ZMQNET_DATA, ZMQNET_KEY, ZMQNET_LISTEN,
    ZMQNET_HTTP, ZMQNET_HTTP_TOKEN, ZMQNET_HTTP_WRITE_TOKEN, ZMQNET_REPLACE, ZMQNET_RESTORE,
    ZMQNET_RESTORE_AS_COPY, ZMQNET_BACKUPS, ZMQNET_PAUSED, ZMQNET_JOIN or ZMQNET_ADVERTISE.
    ZMQNET_SET_ASIDE=1 sets `set_aside`, and ZMQNET_JOIN_FILE names a file with the token. A
    misspelt variable is an Error.

    open() blocks until the service is ready, and reports what it is waiting for to the logger
    "zmqnet". Inside a running event loop it returns immediately, and `with`, `async with`, `await`
    or the first call waits instead. A SIGINT or SIGTERM that the program handles ends the wait
    early, so that a server can shut down. The process may be killed at any time without harm to the
    data. On a machine that its cluster has fenced, open() returns although all calls fail, so that
    the program can show Service.health(), and can join again.

    Commands and queries see the context variables as they were when open() was called, including
    the `decimal` context.

    Raises TypeError if the class cannot be a service. Raises Error if the replica cannot start, or
    if `ready_timeout` expires. It also raises Error if the class does not fit the stored data, or
    if its migration fails, unless other replicas need this one's vote. Such a replica keeps
    voting, and open() keeps waiting. A worker always raises that Error if a worker with other code
    can take the replica back. If `join` fails, open() raises the errors of Cluster.join()."""
    options = dict(locals())
    return open_all(options.pop("service"), **options)[service]


DEFAULTS = {name: p.default for name, p in list(inspect.signature(open).parameters.items())[1:]}


def open_all(*services: type, **options: typing.Any) -> Services:
    """Opens several services with one replica, so they share the peers file, the port, the keys and
    the data directory. Each service has its own log, and no transaction spans two of them.

        jobs, rota = zmqnet.open_all(Jobs, Rota)

    The options, the waiting and the errors are those of open(). `program`, `replace`, `restore`,
    `records_bytes_max`, `run_timeout` and `paused` may also be dicts with a value for some of the
    classes, as in `restore={Rota: "rota.backup"}`. The default `data_dir` is named after the first
    service, unless the directory of another one exists. Closing one of the services closes all of
    them."""
    for name in options.keys() - DEFAULTS.keys():
        raise TypeError(f"open_all() has no option {name!r}. Its options are those of open()")
    if not services:
        raise TypeError("open_all() needs at least one class")
    definitions = [Definition(cls) for cls in services]
    options = DEFAULTS | options
    to_ms(options["timeout"])
    check_flags(
        replica=options["replica"], wait=options["wait"], upgrade_backup=options["upgrade_backup"]
    )
    check_flags(set_aside=options["set_aside"])
    check_token("join", options["join"] or "")
    limit = options["ready_timeout"]
    if limit is not None and not (isinstance(limit, (int, float)) and limit >= 0):
        raise ValueError(f"`ready_timeout` must be a number of seconds or None, not {limit!r}")
    if launcher.intercepted is not None:
        launcher.intercepted.append((services, options))
        return Services({cls: Unopened() for cls in services})
    if is_dedicated := any(definition.name in launcher.served for definition in definitions):
        options |= launcher.options | {"replica": True}
        launcher.served = set()

    hosted = [hosted_of(definition, services, options) for definition in definitions]
    settings = settings_of([service.program for service in hosted], options, is_dedicated)
    if is_dedicated and not settings.is_candidate:
        raise Error(
            f"the replica's name is missing. Select a replica of {settings.peers} with -n NAME",
            lib.ECONFIG,
        )
    settings.waits = options["wait"] or is_dedicated
    settings.is_candidate &= is_dedicated or not process.is_in_pool()
    host = Host(hosted, settings)
    of_calls = None, options["timeout"], options["ready_timeout"]
    for service in hosted:
        service.caller = Service(host, service, *of_calls, lib.AUTHORITY_TASK)
    opened = Services({one.definition.cls: Service(host, one, *of_calls) for one in hosted})
    host.open()
    if not (process.is_unborn() or process.is_uwsgi_master() or process.running_loop()):
        opened.__enter__()
    return opened


class Services:
    """The result of open_all(). Unpack it, or write `services[Jobs]`, which a type checker can
    follow. `with` closes the services at its end. `async with` and `await` give AsyncServices."""

    def __init__(self, handles: dict[type, typing.Any]) -> None:
        self._handles: dict[type, Service[typing.Any]] = handles
        self._first = next(iter(self))  # which stands for the replica that all of them share

    def __getitem__[S](self, service: type[S]) -> Service[S]:
        return self._handles[service]

    def __iter__(self) -> typing.Iterator[Service[typing.Any]]:
        return iter(self._handles.values())

    def close(self) -> None:
        """Close all of the services. See Service.close()."""
        self._first.close()

    def __enter__(self) -> Services:
        self._first.__enter__()
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __await__(self) -> typing.Generator[typing.Any, None, AsyncServices]:
        return self.__aenter__().__await__()

    async def __aenter__(self) -> AsyncServices:
        await self._first
        return AsyncServices(self)

    async def __aexit__(self, *_: object) -> None:
        await self._first.aio.close()


class AsyncServices:
    """The asyncio version of Services. It contains an AsyncService for each class."""

    def __init__(self, services: Services) -> None:
        self._services = services

    def __getitem__[S](self, service: type[S]) -> AsyncService[S]:
        return self._services[service].aio

    def __iter__(self) -> typing.Iterator[AsyncService[typing.Any]]:
        return (service.aio for service in self._services)

    async def close(self) -> None:
        """Close all of the services. See AsyncService.close()."""
        await self._services.__aexit__()


class Unopened:
    """What a module gets from open() while a tool imports it. A tool must not start the replica,
    because that would deploy the module's release and run its timers and tasks."""

    is_replica = False

    def _ignore(self, *_args: object, **_kwargs: object) -> Unopened:
        return self

    def _refuse(self, *_args: object, **_kwargs: object) -> typing.NoReturn:
        raise Error(
            "the module uses its service on import, but this tool does not open the service. Pass "
            "the module that defines the class, or move that code into "
            'an `if __name__ == "__main__":` block',
            lib.ECONFIG,
        )

    using = while_leading = close = _ignore
    call = watch = health = __enter__ = __exit__ = __aenter__ = __aexit__ = __await__ = _refuse
    aio = property(_ignore)
    client = cluster = operator = property(_refuse)


# ---- settings ----


def program_of(definition: Definition, given: str | None) -> str:
    return given or re.sub(r"[^\w.-]", "_", definition.name, flags=re.ASCII)[:NAME_MAX]


def hosted_of(definition: Definition, services: tuple[type, ...], options: Options) -> Hosted:
    def own(name: str) -> typing.Any:
        if not isinstance(options[name], dict):
            return options[name]
        for key in options[name].keys() - set(services):
            raise TypeError(f"`{name}` has the key {key!r}, which is not one of the classes")
        return options[name].get(definition.cls)

    def flag(name: str, given: bool | None) -> bool:
        if given is None:
            return bool(defaults[name])
        check_flags(**{name: given})
        return given

    records_bytes_max = own("records_bytes_max") or 0
    if not isinstance(records_bytes_max, int) or records_bytes_max < 0:
        raise ValueError("`records_bytes_max` must be a positive number of bytes")
    to_ms(own("run_timeout"), name="run_timeout")
    check_backups(options["backups"])
    status, text, defaults = lib.find_log_defaults()
    check(status, text)
    # Absolute paths, because the replica may start long after the program has changed directory.
    restore = own("restore") or defaults["restore"]
    backups = options["backups"] or schedule_of(*defaults["backups"])
    if backups:
        backups = dataclasses.replace(backups, directory=pathlib.Path(backups.directory).absolute())
    return Hosted(
        definition,
        program_of(definition, own("program")),
        replace=flag("replace", own("replace")),
        restore=pathlib.Path(restore).absolute() if restore else None,
        restore_as_copy=flag("restore_as_copy", options["restore_as_copy"]),
        backups=backups,
        records_bytes_max=records_bytes_max,
        run_timeout=own("run_timeout") or RUN_TIMEOUT_SECONDS,
        is_paused=flag("paused", own("paused")),
        upgrade_backup=options["upgrade_backup"],
    )


def schedule_of(directory: str | None, seconds: int, keep: int) -> BackupSchedule | None:
    """From the library's struct, in which 0 selects the default."""
    if not directory:
        return None
    return BackupSchedule(directory, seconds or BackupSchedule.every, keep or BackupSchedule.keep)


def settings_of(programs: list[str], options: Options, is_dedicated: bool = False) -> Settings:
    """The defaults and the environment variables are in src/service/settings.c."""
    for program in programs:
        if not re.fullmatch(rf"[\w.-]{{1,{NAME_MAX}}}", program, flags=re.ASCII):
            raise ValueError(f"`program` must be 1 to {NAME_MAX} of A-Za-z0-9._-, not {program!r}")
        if programs.count(program) > 1:
            raise ValueError(
                f"two services are both named {program}. Give one of them another name, as in "
                "program={Jobs: 'OtherJobs'}"
            )
    given = {name: options[name] for name in ("name", "listen", "http", *OF_CLUSTER)}
    given["is_dedicated"] = is_dedicated
    for name in "peers", "data_dir", "key_file", "http_token", "http_write_token":
        given[name] = os.fsencode(options[name]) if options[name] else None
    status, text, found = lib.find_settings(programs, not options["replica"], **given)
    check(status, text)
    if found["warning"]:
        logger.warning("%s", found["warning"])
    if found["ignores_peers"]:
        logger.warning(NO_NAME, ", ".join(programs), found["directory"])
    of_replica = {
        name: found[name] for name in ("listen", "http", "http_token", "http_write_token", "create")
    }
    if found["is_managed"]:
        of_replica |= {name: found[name] for name in (*OF_CLUSTER, "await_set_up")}
    return Settings(
        peers=pathlib.Path(found["peers"]),
        name=found["name"],
        key_file=pathlib.Path(found["key_file"]) if found["key_file"] else None,
        directory=pathlib.Path(found["directory"]),
        is_managed=found["is_managed"],
        is_candidate=not found["is_client"] and bool(found["name"] or found["is_managed"]),
        is_dedicated=is_dedicated,
        options=of_replica | {"stop_snapshot_timeout": options["stop_snapshot_timeout"]},
        uses_socket=found["uses_socket"],
        asks_for_peers=found["asks_for_peers"],
        names_only_dir=found["names_only_dir"],
    )
