# SPDX-License-Identifier: MIT
"""A replica: a node that answers messages, and may keep replicated logs."""

import asyncio
import atexit
import contextlib
import functools
import logging
import math
import os
import queue
import re
import typing

from . import _native as lib
from . import _threads as threads
from ._answers import logger
from ._calls import Call, Calls, Kind, outcome_of
from ._handle import Handle
from ._inbox import Handler, Inbox
from ._threads import Dispatcher, Mailbox, Thread, locked
from .cluster import Cluster, check_token
from .log import BackupSchedule, Log
from .node import Node, in_range
from .peers import Peers
from .results import Error, Path, Refused, check, check_flags, failure
from .state import Shards, State
from .status import LogEvent, LogStatus, PeerEvent, Timings, read_log_status, read_timings

STOP_SNAPSHOT_MAX_S = 86400
GRACE_MAX_S = 60
CLUSTER_POLL_SECONDS = 0.05
REASON_BYTES_MAX = 500  # the library would cut a longer text in the middle of a character
NOT_STARTED = "the replica is not started. Call start(), or use `with replica:`"
SHARD_NAME = re.compile(r"(.+)\.\d+-of-\d+")


class Stopper:
    """The thread that ends one run of a replica. Any code can ask for that, and a caller that is
    interrupted leaves nothing half done."""

    def __init__(self, stop: typing.Callable[[int], None]) -> None:
        self.starter: int | None = threads.get_ident()  # while start() runs
        self.is_asked = False
        self._started = Mailbox()
        self._graces_ms = Mailbox()
        self.thread = Thread(lambda: self._run(stop))

    def _run(self, stop: typing.Callable[[int], None]) -> None:
        self._started.get()
        stop(self._graces_ms.get())

    def arm(self) -> None:
        self._started.put(None)
        self.starter = None

    def ask(self, grace_ms: int) -> None:
        self.is_asked = True
        self._graces_ms.put(grace_ms)


def refuse(has_log: bool, _message: object) -> None:
    """The default handler, as in the C library."""
    remedy = (
        "To call its replicated log, use `zmqnet send --ordered`, or ordered=1 over HTTP"
        if has_log
        else "Its program must set one, even if it only sends broadcasts"
    )
    raise Refused(1, f"this replica has no message handler. {remedy}")


def await_end(handle: Handle, report: typing.Callable[[Error], None]) -> None:
    """Polls, because a thread of the library must not wait for the GIL."""
    while not handle.is_stopping:
        status, text, _ = handle.node.check_cluster()
        if status != 0:
            report(failure(status, text))
            return
        with contextlib.suppress(queue.Empty):
            Mailbox().get(CLUSTER_POLL_SECONDS)


class Replica(Node):
    """A replica, which handles messages and can run hand-written state machines. To run a service,
    use open() instead.

    The replica runs for the duration of a `with` block, or from start() until stop().

        replica = Replica("peers.json", "alpha")

        @replica.handler
        def deliver(message):
            return b"got " + message.body

        with replica:
            replica.send("hello")

    peers                  The path of a peers file, a Peers object, or a Cluster.
    name                   This replica's name in the peers file.
    key                    The key file. The default is keys/NAME.key in the directory of the peers
                           file, if that key file exists.
    timeout                How many seconds a call may take (default: 6).
    listen                 Where to listen, as "ADDRESS[:PORT]". The default is the address in the
                           peers file.
    message_max            The size limit of a message or a reply in bytes, up to 1 GiB (default: 16
                           MiB).
    http                   Where to serve the status page, health checks and metrics, such as
                           "localhost:8080".
    http_token             The file with the token that may read the status and the metrics.
    http_write_token       The file with the token that may also use POST /send.
    on_event               Called with each PeerEvent, in a dedicated thread.
    on_log_event           Called with each LogEvent, in a dedicated thread. These events also go to
                           the logger "zmqnet".
    on_reload              Called for `zmqnet reload`, and returns the new Peers. It must not block,
                           because the replica waits for it. By default the peers file is read
                           again.
    stop_snapshot_timeout  How many seconds stop() may spend on the snapshots of all logs together.
                           These snapshots let a changed program start without replaying old
                           entries. With 0, stop() takes no snapshots.

    Pass `state` to give the replica a replicated log. `log` is the name of that log, and `data_dir`
    defaults to NAME.log, where NAME is the replica's name. See Log for the options from `program`
    to `on_leadership`. Pass any further logs in `logs`. A call that does not name a log uses the
    first log.

    With a Cluster, the replica is the machine of a managed cluster in that directory, which also
    contains its key and its logs. `name` defaults to the stored name, or else to the host name. The
    sole machine of a cluster can be reached from the network only if `listen` is set.

        replica = Replica(Cluster("machine.data"), await_set_up=True, listen="0.0.0.0")

    create                 Creates a cluster of one machine, unless the directory belongs to a
                           cluster, or `join` is set. With a peers file, it starts each log that no
                           replica has. Beyond loopback, a log otherwise waits for one
                           Cluster.create(), so that a missing disk starts nothing.
    await_set_up           Without `create` and `join`, opens a directory that belongs to no
                           cluster. Its logs then wait as they would with a peers file.
    join                   A token from Cluster.invite(). The machine joins after start(), and
                           refuses calls until then. The token is ignored once it has joined.
    set_aside              For `join`, as in Cluster.join().
    advertise              The "HOST[:PORT]" under which others reach this machine, if it is behind
                           NAT or has a name in DNS.
    on_end                 Called with an Error, in a dedicated thread, when the replica refuses all
                           further calls and must be stopped. If the Error's name is "EREOPEN", a
                           join or a recovery has replaced the machine's data. Start a new Replica
                           with a new state then. Any other Error says why `join` has failed."""

    def __init__(
        self,
        peers: Path | Peers | Cluster,
        name: str | None = None,
        *,
        key: Path | None = None,
        timeout: float | None = None,
        listen: str | None = None,
        message_max: int | None = None,
        http: str | None = None,
        http_token: Path | None = None,
        http_write_token: Path | None = None,
        on_event: typing.Callable[[PeerEvent], object] | None = None,
        on_log_event: typing.Callable[[LogEvent], object] | None = None,
        on_reload: typing.Callable[[], Peers] | None = None,
        stop_snapshot_timeout: float = 10,
        state: State | Shards | None = None,
        data_dir: Path | None = None,
        log: str = "",
        program: str = "",
        version: int = 1,
        announced_version: int | None = None,
        replace: bool = False,
        restore: Path | None = None,
        restore_as_copy: bool = False,
        restore_other_log: bool = False,
        backups: BackupSchedule | None = None,
        clients: bool = True,
        leases: bool = False,
        stop_on_divergence: bool = False,
        on_leadership: typing.Callable[[int], object] | None = None,
        logs: typing.Iterable[Log] = (),
        create: bool = False,
        await_set_up: bool = False,
        join: str | None = None,
        set_aside: bool = False,
        advertise: str | None = None,
        on_end: typing.Callable[[Error], object] | None = None,
    ) -> None:
        check_flags(create=create, await_set_up=await_set_up, set_aside=set_aside)
        check_token("join", join or "")
        self._machine: dict[str, object] = {}  # for Node.open()
        if isinstance(peers, Cluster):
            if key or on_reload or data_dir:
                raise TypeError(
                    "a machine of a managed cluster keeps its key, its peers and its logs in its "
                    "directory, so it cannot have the options `key`, `on_reload` and `data_dir`"
                )
            directory = os.fsencode(peers.data_dir)
            machine = directory, create, join or None, set_aside, advertise or None, await_set_up
            self._machine["machine"] = machine
        elif await_set_up or join or set_aside or advertise or on_end:
            raise TypeError(
                "options such as `join` and `advertise` configure a managed cluster. Pass "
                "zmqnet.Cluster(directory) instead of the peers file"
            )
        elif not name:
            raise ValueError(
                f"`name` must be the name of a replica in the peers file, not {name!r}"
            )
        if not 0 <= stop_snapshot_timeout <= STOP_SNAPSHOT_MAX_S:
            raise ValueError(
                f"`stop_snapshot_timeout` must be from 0 to {STOP_SNAPSHOT_MAX_S} seconds, "
                f"not {stop_snapshot_timeout!r}"
            )
        self._stop_snapshot_ms = math.ceil(1000 * stop_snapshot_timeout) or lib.NO_SNAPSHOT
        self.name = name or ""
        self._logs = list(logs)
        if state is not None:
            first = Log(
                state,
                None if self._machine else data_dir or f"{name}.log",
                log,
                program=program,
                version=version,
                announced_version=announced_version,
                replace=replace,
                restore=restore,
                restore_as_copy=restore_as_copy,
                restore_other_log=restore_other_log,
                backups=backups,
                clients=clients,
                leases=leases,
                stop_on_divergence=stop_on_divergence,
                on_leadership=on_leadership,
            )
            self._logs.insert(0, first)
        elif data_dir or log or program or replace or restore or backups or on_leadership:
            raise TypeError(
                "options such as `data_dir` and `log` configure a replicated log, so they also "
                "need state="
            )
        for one in self._logs:
            one._options["create"] = create and not self._machine
        self._listen = listen
        self._http = http
        self._http_token = http_token
        self._http_write_token = http_write_token
        self._on_event = on_event
        self._on_log_event = on_log_event
        self._on_reload = on_reload
        self._on_end = on_end
        self._handlers: dict[int, Handler] = {0: functools.partial(refuse, bool(self._logs))}
        self._has_opened = False  # afterwards a join may rename the machine
        self._inbox: Inbox | None = None
        self._stopper: Stopper | None = None
        super().__init__(peers, key, timeout, message_max)
        self._handle.why_closed = NOT_STARTED

    def handler[AnyHandler: Handler](self, function: AnyHandler) -> AnyHandler:
        """A decorator that registers the function to call with each Message on channel 0.

        The function returns the reply as bytes, str or None. To reply later, it can return a
        concurrent.futures.Future. To refuse the message, it raises Refused. Any other exception
        refuses the message with code 1.

        Without a handler, a replica refuses every message, including its own broadcasts.

        A plain function runs in a dedicated thread, handles one message at a time, and may block.
        An `async` function runs in the event loop that started the replica."""
        self._handlers[0] = function
        return function

    def channel[AnyHandler: Handler](
        self, number: int
    ) -> typing.Callable[[AnyHandler], AnyHandler]:
        """Return a decorator like handler() for another channel. For example, `@replica.channel(7)`
        handles the messages sent with `channel=7`.

        `number` must be from 1 to 254, except 127. Only replicas may send on 128 and above. Raises
        Error if the replica is already running."""
        in_range("number", number, 1, lib.CHANNEL_MAX)

        def register(function: AnyHandler) -> AnyHandler:
            if self._handle.node:
                raise Error(
                    f"the handler of channel {number} must be registered before the replica starts",
                    lib.ESTATE,
                )
            self._handlers[number] = function
            return function

        return register

    # ---- start and stop ----

    def start(self) -> None:
        """Open the port, read the data directories, and start serving.

        A replica with a state can be started only once. Raises Error on failure, with a message
        that describes the problem and its remedy."""
        if self._stopper and self._stopper.is_asked:
            self.stop()
        with locked():
            if self._handle.node or (self._stopper and self._stopper.thread.is_alive):
                raise Error(f"the replica {self.name} is already running", lib.ESTATE)
            for log in self._logs:
                log._check_unused()
            handle = Handle()
            handle.why_closed = NOT_STARTED
            inbox = self._inbox = Inbox(handle, self._handlers)
            handle.dispatcher = Dispatcher()
            self._handle, self._calls = handle, Calls(handle, inbox)
            stopper = self._stopper = Stopper(self._stop)
        try:
            self._start(handle, inbox)
            atexit.register(self.stop)
            stopper.arm()
        except BaseException:
            stopper.arm()
            self.stop(0)
            raise

    def _start(self, handle: Handle, inbox: Inbox) -> None:
        wants_debug = logger.isEnabledFor(logging.DEBUG)
        has_log_dir = self._logs and not self._machine  # a machine knows where its logs are
        inbox.on_event = inbox.listener("on_event", self._on_event)
        self._open(
            can_reload=not self._on_reload,
            name=None if self._machine and self._has_opened else self.name or None,
            listen=self._listen,
            data_dir=self._logs[0]._options["data_dir"] if has_log_dir else None,
            stop_snapshot_ms=self._stop_snapshot_ms,
            log_level=lib.LEVEL_DEBUG if wants_debug else lib.LEVEL_INFO,
            has_events=bool(self._on_event),
            reload=self._reload if self._on_reload else None,
            **self._machine,
        )
        self.name, self._has_opened = handle.node.name(), True
        report_end = inbox.listener("on_end", self._on_end)

        report_log_event = inbox.listener("on_log_event", self._on_log_event)
        for log in self._logs:
            log._open(handle, report_log_event)
        inbox.open_channels()
        if self._http:
            raft = next(iter(handle.rafts.values()), None)
            files = self._http_token, self._http_write_token
            tokens = [os.fsencode(file) if file else None for file in files]
            check(*handle.http.open(handle.node, raft, self._http, *tokens))

        for log in self._logs:
            log._mark_used()
        with locked():
            self._calls.start_collector()
            handle.why_closed = ""
            inbox.start()
            if self._on_end:
                handle.spawn(lambda: await_end(handle, report_end))

    def stop(self, grace: float = 1.0) -> None:
        """Shut the replica down cleanly.

        The replica transfers leadership, gives pending requests `grace` seconds (0 to 60) to
        finish, and takes a snapshot of each log. It waits for a running plain handler, and cancels
        async handlers. When called from a plain handler or a callback, stop() starts the shutdown
        and returns without waiting."""
        if not 0 <= grace <= GRACE_MAX_S:
            raise ValueError(f"`grace` must be from 0 to {GRACE_MAX_S} seconds, not {grace!r}")
        if stopper := self._stopper:
            stopper.ask(max(1, int(1000 * grace)))
            interrupts_start = stopper.starter == threads.get_ident()
            is_in_handler = threads.role() in self._handle.threads
            if not (interrupts_start or is_in_handler or threads.why_not_wait()):
                stopper.thread.join()
        elif self._handle.node:  # the copy in a child of fork()
            self._stop(0)

    close = stop

    def _stop(self, grace_ms: int) -> None:
        self._handle.stop(grace_ms)
        if self._inbox:
            self._inbox.close()
        self._handle.join()
        self._calls.abandon()
        self._handle.free()
        self._handle.dispatcher.close()
        atexit.unregister(self.stop)

    def __enter__(self) -> typing.Self:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    async def __aenter__(self) -> typing.Self:
        self.start()
        return self

    async def __aexit__(self, *_: object) -> None:
        await asyncio.to_thread(self.stop)
        if self._inbox and (others := self._inbox.tasks - {asyncio.current_task()}):
            await asyncio.wait(others)

    def _after_fork(self) -> None:
        """The child has none of the threads, so a call would wait for ever."""
        super()._after_fork()
        self._stopper = None
        self._inbox = None
        if self._handle.node:
            why = "a replica does not work in a child of fork(). Use a Client in the child"
            self._handle.why_closed = why

    def _reload(self, force: bool) -> tuple[int, str]:
        """Runs the program's `on_reload`, in the node's loop."""
        ask = self._handle.dispatcher.wrap(
            outcome_of, lambda: (None, Error("`on_reload` was interrupted"))
        )
        try:
            peers, error = ask(self._on_reload)
            if error:
                raise error
            if not isinstance(peers, Peers):
                raise TypeError(f"`on_reload` must return Peers, not {type(peers).__name__}")
            return self._handle.node.update_peers(peers._file, self._key_path(), force)
        except BaseException as error:
            text = str(error).partition("\n")[0].encode(errors="replace")
            return lib.ECONFIG, text[:REASON_BYTES_MAX].decode(errors="ignore")

    # ---- a managed cluster ----

    @property
    def cluster(self) -> Cluster:
        """The Cluster that the replica was created with. With a peers file, only its create()
        works, and a replica without a log raises Error."""
        if isinstance(self._source, Cluster):
            return self._source
        if not self._logs:
            raise Error(
                f"the replica {self.name} uses a peers file, so it belongs to no managed cluster",
                lib.ECONFIG,
            )
        return Cluster(os.fsdecode(self._logs[0]._options["data_dir"]))

    def cluster_state(self) -> str:
        """Return "not_set_up", "joining", "member" or "fenced", or "unmanaged" with a peers file.

        It does not block. Raises the Error that `on_end` gets, if there is one, and raises Error if
        the replica is not running."""
        with locked():
            self._handle.check()
            status, text, state = self._handle.node.check_cluster()
        check(status, text)
        return state

    # ---- the logs of this replica ----

    def read_local[T](
        self,
        function: typing.Callable[[], T],
        *,
        log: str | None = None,
        timeout: float | None = None,
    ) -> T:
        """Run `function` as a linearizable read of this replica's state, and return its result.

        The function runs between two entries, once this replica has applied everything that was
        acknowledged anywhere before the call. It must not change the state. For a sharded log,
        `log` must name a Shard at this replica. A replica that stores no state must use read()
        instead.

        Raises NoLeader, another Error, or the function's own exception. If the call times out, the
        function does not run."""
        return typing.cast(T, self._calls.wait(self._read_local(function, log, timeout)))

    def read_local_async[T](
        self,
        function: typing.Callable[[], T],
        *,
        log: str | None = None,
        timeout: float | None = None,
    ) -> asyncio.Future[T]:
        """The asyncio version of read_local()."""
        return self._calls.future(self._read_local(function, log, timeout))

    def log_status(self, log: str | None = None) -> LogStatus:
        """Return the status of a log at this replica. It does not block, so callbacks may call it.

        The fields `members`, `change`, `changing`, `absent`, `outdated`, `problem`, `shard_map`,
        `without_room` and `unrelated` are filled in only by status(). Raises Error if the replica
        is not running."""
        with locked():
            self._handle.check()
            return read_log_status(self._find(log)._raft.status())

    def snapshot(self, log: str | None = None) -> None:
        """Request a snapshot of everything that this replica has applied.

        It does not block, so callbacks may call it. `snapshot_index` in log_status() shows when the
        snapshot is durable. Raises Error if the replica is not running."""
        with locked():
            self._handle.check()
            self._find(log)._raft.snapshot()

    def set_problem(self, text: str, log: str | None = None) -> None:
        """Report a problem that an operator must solve.

        While the problem is set, health() and `zmqnet status` list it with the code "program", and
        `zmqnet wait --log` does not succeed. The replica continues to serve. An empty text or a
        restart clears the problem.

        Callbacks may call this method. Raises Error if the replica is not running."""
        with locked():
            self._handle.check()
            self._find(log)._raft.set_problem(text.encode())

    def timings(self, log: str | None = None) -> Timings:
        """Return histograms of how long commits, disk syncs, `apply` and snapshots took.

        Callbacks may call this method. Raises Error if the replica is not running."""
        name = self._find(log).name
        with locked():
            self._handle.check()
            status, timings = self._handle.node.timings(name)
        check(status)
        return read_timings(timings)

    def _find(self, name: str | None) -> Log:
        for log in self._logs:
            if name in (None, log.name):
                return log
        for log in self._logs:
            for shard in list(log._shards.values()):
                if name == shard.name:
                    return shard
        if self._logs:
            names = ", ".join(repr(log.name) for log in self._logs)
            raise failure(
                lib.ENOLOG,
                f"this replica has no replicated log or shard {name!r}. Set `log` to one of "
                f"{names}",
            )
        raise failure(
            lib.ENOLOG, "this replica has no replicated log. Create the Replica with state="
        )

    def _log_name(self, log: str | None) -> str:
        sharded = SHARD_NAME.fullmatch(log) if log else None
        found = self._find(sharded[1] if sharded else log)  # the shard may be elsewhere
        if found._why_ended:
            raise failure(
                lib.ECLOSED, f"the replicated log has stopped at this replica: {found._why_ended}"
            )
        return log or found.name

    def _read_local(
        self, function: typing.Callable[[], object], log: str | None, timeout: float | None
    ) -> Call:
        raft = self._find(self._log_name(log))._raft
        start = functools.partial(raft.read, self._calls.read)
        call = Call(self, Kind.READ_LOCAL, start, self._timeout_ms(timeout))
        call.reader, call.target = function, log
        return call

    # ---- HTTP; without `http` these do nothing ----

    def number(self, name: str, value: float, help: str = "") -> None:
        """Set a custom metric, which appears on the status page and in /metrics.

        `name` is a Prometheus metric name in lower case. A name that ends in "_total" is a counter,
        and any other name is a gauge. Raises Error for an invalid name, or for more than 64 names.
        Does nothing without the option `http`."""
        status = self._server().set_number(name, help.encode(), value)
        if status == lib.EFULL:
            raise failure(
                status,
                f'the metric "{name}" cannot be added, because the limit is 64 names. Use '
                "set_metrics() for more",
            )
        if status:
            raise failure(
                status,
                f'"{name}" is not a valid metric name. Use 1 to 63 characters of a-z0-9_, and do '
                'not start with a digit or "zmqnet_"',
            )

    def set_metrics(self, text: str) -> None:
        """Set a text to append to /metrics, for metrics that need labels.

        `text` is in the Prometheus text format, and replaces the previous text. Raises Error if it
        exceeds 16 MiB or does not end with a newline. Does nothing without the option `http`."""
        data = text.encode()
        if status := self._server().set_metrics(data):
            texts = {
                lib.EINVAL: "the metrics text must end with a newline",
                lib.ETOOBIG: f"the metrics text is {len(data)} bytes, but the limit is 16 MiB",
            }
            raise failure(status, texts.get(status, ""))

    def set_ready(self, ready: bool) -> None:
        """Allow or forbid /readyz to report the replica as ready. It is allowed initially.

        Raises Error if the replica is not running. Does nothing without the option `http`."""
        check_flags(ready=ready)
        self._server().set_ready(ready)

    def log_line(self, id: str, text: str, level: int = logging.INFO) -> None:
        """Publish a log line of your program at /events.

        id     The kind of event, such as "job.done".
        text   The details, in the form "key=value ...".
        level  A level from the `logging` module.

        Raises Error if the replica is not running. Does nothing without the option `http`."""
        native_level = min(max(level // 10 - 1, lib.LEVEL_DEBUG), lib.LEVEL_ERROR)
        self._server().log_line(native_level, id.encode(), text.encode())

    def _server(self) -> lib.Http:
        self._handle.check()
        return self._handle.http
