# SPDX-License-Identifier: MIT
"""`service.cluster`, whose create(), join() and recover() also wait until the service runs."""

import time
import typing

from .. import _native as lib
from ..cluster import TIMEOUT_MAX_S, Cluster, Recovery
from ..results import Error, NeverSent, Path, Unknown, to_ms
from .host import Host

WAIT_SECONDS_MIN = 0.1
START_FACTOR = 20  # the start after a recovery may take this many times as long as the recovery


class ServiceCluster(Cluster):
    """The worker that runs the replica opens it again by itself."""

    def __init__(self, host: Host) -> None:
        super().__init__(host.settings.directory)
        self._host = host

    def create(self, *, timeout: float | None = None) -> None:
        since = time.monotonic()
        super().create(timeout=timeout)
        if self._host.settings.is_managed:
            self._await_service(
                "this machine is set up", since, timeout or lib.CLUSTER_TIMEOUT_MS / 1000
            )

    def join(
        self,
        token: str,
        name: str | None = None,
        *,
        set_aside: bool = False,
        timeout: float | None = None,
    ) -> None:
        since = time.monotonic()
        super().join(token, name, set_aside=set_aside, timeout=timeout)
        self._await_service(
            "this machine has joined", since, timeout or lib.CLUSTER_TIMEOUT_MS / 1000
        )

    def recover(
        self, backup: Path | None = None, *, set_aside: bool = False, timeout: float | None = None
    ) -> Recovery:
        since = time.monotonic()
        recovery = super().recover(backup, set_aside=set_aside, timeout=timeout)
        # The start takes longer the more data was copied.
        limit = lib.CLUSTER_TIMEOUT_MS / 1000 + START_FACTOR * (time.monotonic() - since)
        self._await_service(
            f"this machine has recovered ({recovery.text})", since, timeout or limit
        )
        return recovery

    def _run(
        self, function: typing.Callable[..., typing.Any], timeout: float | None, *arguments: object
    ) -> typing.Any:
        name, settings = self._host.name, self._host.settings
        is_at_replica = settings.is_candidate or settings.uses_socket or settings.asks_for_peers
        if not settings.is_managed and function is not lib.cluster_create:
            raise Error(
                f"{name} was opened with {settings.peers}, and not as a machine of a managed "
                "cluster. Use `cluster` in a process that opens the service on one of its "
                "machines, without a peers file",
                lib.ECONFIG,
            )
        if not (settings.is_managed or is_at_replica):
            raise Error(
                f"{name} was opened as a client, which has no data directory. Call create() at a "
                "replica",
                lib.ECONFIG,
            )
        to_ms(timeout, TIMEOUT_MAX_S)  # a wrong one fails before the wait
        self._host.await_start(timeout)
        return super()._run(function, timeout, *arguments)

    def _await_service(self, done: str, since: float, timeout: float) -> None:
        """`done` says what has succeeded, so that nobody takes an error for its failure."""
        left = max(since + timeout - time.monotonic(), WAIT_SECONDS_MIN)
        try:
            self.wait(timeout=min(left, TIMEOUT_MAX_S))
        except (Unknown, NeverSent) as error:
            raise Unknown(f"{done}, but it does not serve yet: {error}", lib.EUNKNOWN) from None
        except Error as error:
            raise Error(f"{done}, but it cannot serve: {error}", error.status) from None
