# SPDX-License-Identifier: MIT
"""The operations of a managed cluster. The library contains all of their rules."""

import asyncio
import dataclasses
import datetime
import os
import pathlib
import typing

from . import _native as lib
from ._calls import outcome_of
from ._threads import Mailbox, Thread, why_not_wait
from .results import Path, check, check_flags, failure, to_ms

Role = typing.Literal["member", "observer", "witness", "none"]
Right = typing.Literal["status", "read", "send", "operate"]

TIMEOUT_MAX_S = (1 << 32) // 1000


@dataclasses.dataclass
class Recovery:
    """What Cluster.recover() has done."""

    # False only if the surviving machines had stored every acknowledged write, and no backup was
    # used.
    may_have_lost_writes: bool
    dropped: int  # the number of machines that were dropped. Each is fenced when it returns
    text: str  # for the users of a product: the source of the data, and what may be lost
    details: str = ""  # the same for the operator, with entries, files and further steps


@dataclasses.dataclass
class OldCopy:
    """Data that a join, a recovery, a repair or `zmqnet remove` has set aside."""

    path: pathlib.Path
    size: int  # in bytes
    time: datetime.datetime  # when it was set aside, in UTC


def check_token(name: str, token: object) -> None:
    """The message must not contain the token."""
    if not isinstance(token, str):
        raise TypeError(f"`{name}` must be a str from invite(), not {type(token).__name__}")
    if "\0" in token:
        raise ValueError(f"`{name}` must be a token from invite(), but it contains NUL")


class Cluster:
    """A managed cluster, as reached through the directory of one of its machines.

        token = shop.cluster.invite()        # on a machine of the cluster
        shop.cluster.join(token)             # on the new machine

    Get it from `service.cluster`, or create it from the directory. Pass it to Replica instead of a
    peers file to run the machine, or to Client to make calls from a process beside the machine.

    Any thread of any process that may write to the directory can call the methods, while the
    machine is running. They block for at most `timeout` seconds (default: 30), and raise:

    NeverSent  No replica is running in the directory.
    NoQuorum   Too few machines are running for this change. Nothing was changed.
    Unknown    The operation did not finish in time. It may still finish, and is safe to repeat.
    Error      The operation was refused. The message gives the reason and the remedy.

    include/zmqnet_cluster.h lists the errors of each operation."""

    def __init__(self, data_dir: Path) -> None:
        self.data_dir = pathlib.Path(data_dir).absolute()  #: The machine's directory.

    def __repr__(self) -> str:
        return f"Cluster({str(self.data_dir)!r})"

    @property
    def aio(self) -> AsyncCluster:
        """The same operations for asyncio."""
        return AsyncCluster(self)

    # ---- machines ----

    def create(self, *, timeout: float | None = None) -> None:
        """Start a new installation. Call it once, at one machine, when a person asks for it. If a
        program called it at every start, a boot without the disk would start again from nothing.

        A replica that other machines can reach and that has no data reports `not_set_up` until this
        call, a join or a recovery. The call never changes existing data, so it is safe to repeat.

        Unlike the other methods, it also works before the first start, and in the data directory of
        a replica with a peers file. On `service.cluster` of a managed cluster, the call returns
        when the service runs. With a peers file, it does not wait for the other replicas."""
        self._run(lib.cluster_create, timeout)

    def invite(self, role: Role | None = None, *, timeout: float | None = None) -> str:
        """Return a token with which one machine can join within an hour. Keep it secret, because it
        is as valuable as a machine's key until it is used.

        This machine must listen on the network (the option `listen`). Without a `role`, the new
        machine votes if it is among the first seven."""
        return str(self._run(lib.cluster_invite, timeout, role))

    def join(
        self,
        token: str,
        name: str | None = None,
        *,
        set_aside: bool = False,
        timeout: float | None = None,
    ) -> None:
        """Make this machine join the cluster that has issued `token`.

        The machine must be not set up, alone in its own cluster, or fenced. It refuses calls during
        the join, and continues as before if the join fails.

        name       The machine's name in that cluster. By default it keeps its name.
        set_aside  Joins even if the application has written data here. That data is then moved to
                   a subdirectory. Without this option, the call raises HasData.

        On `service.cluster`, the call returns when the service runs in the new cluster, and all
        handles keep working. A Replica must instead be opened again. See its option `on_end`."""
        check_token("token", token)
        check_flags(set_aside=set_aside)
        self._run(lib.cluster_join, timeout, token, name, set_aside)

    def wait(self, *, timeout: float | None = None) -> None:
        """Wait until this machine is running, is a member, and is ready in all of its logs."""
        self._run(lib.cluster_wait, timeout)

    def remove(self, name: str, *, stolen: bool = False, timeout: float | None = None) -> None:
        """Remove the machine `name`, which may be dead, or may be this machine.

        Set `stolen` if somebody else may have the machine's key. The key is then retired at once,
        and all invitations are cancelled. Raises NoQuorum if no majority would remain, in which
        case you need recover()."""
        check_flags(stolen=stolen)
        self._run(lib.cluster_remove, timeout, name, stolen)

    def meet(self, *addresses: str, timeout: float | None = None) -> None:
        """Tell this machine where the other machines are, after all addresses have changed. Each
        address has the form "HOST[:PORT]". The call needs no majority."""
        self._run(lib.cluster_meet, timeout, addresses)

    # ---- keys ----

    def rotate(self, *, timeout: float | None = None) -> None:
        """Give this machine a new key, and retire its old key."""
        self._run(lib.cluster_rotate, timeout)

    def grant(self, name: str, right: Right, path: Path, *, timeout: float | None = None) -> None:
        """Give the client `name` access, and write the one file that it needs to `path`.

        The client uses that file as its peers file, without a key file, and follows later changes
        of the cluster. The file contains a secret key, and must not exist yet."""
        self._run(lib.cluster_grant, timeout, name, right, os.fsencode(path))

    def revoke(self, name: str, *, timeout: float | None = None) -> None:
        """End the access of the client `name`.

        The call succeeds when every machine has stored the revocation. While a machine is down, it
        raises Unknown, and names that machine."""
        self._run(lib.cluster_revoke, timeout, name)

    # ---- recovery ----

    def recover(
        self, backup: Path | None = None, *, set_aside: bool = False, timeout: float | None = None
    ) -> Recovery:
        """Continue with this machine alone, after a majority was lost, or from a backup.

        Without a `backup`, the call takes the latest data from the machines that still answer, and
        is refused while the cluster works. Clients keep their access, and the other machines need
        new tokens. By default there is no `timeout`, because a large log takes long to copy.

        backup     A backup file, or a directory of backups. From a directory, each log takes its
                   newest backup that this release can run.
        set_aside  Lets a sole machine that has data take the backup of another installation.
                   Without it, the call raises HasData.

        Afterwards the machine is opened again, as after join()."""
        check_flags(set_aside=set_aside)
        path = os.fsencode(os.path.abspath(backup)) if backup else None
        return Recovery(*self._run(lib.cluster_recover, timeout, path, set_aside))

    def old_copies(self, *, delete: Path | None = None) -> list[OldCopy]:
        """List the data that was set aside on this machine. Nothing deletes it by itself.

        With `delete`, which is "all" or the path of a copy, delete those copies and return them.
        The replica need not be running, and may use a peers file."""
        found = self._run(
            lib.cluster_old_copies, None, None if delete is None else os.fsencode(delete)
        )
        return [
            OldCopy(
                pathlib.Path(path), size, datetime.datetime.fromtimestamp(us / 1e6, datetime.UTC)
            )
            for path, size, us in found
        ]

    def _run(
        self, function: typing.Callable[..., typing.Any], timeout: float | None, *arguments: object
    ) -> typing.Any:
        """Blocks in another thread, so that Ctrl-C and gevent keep working in this one."""
        common, outcomes = (os.fsencode(self.data_dir), to_ms(timeout, TIMEOUT_MAX_S)), Mailbox()
        if why := why_not_wait():
            raise failure(lib.EDEADLK, why)
        Thread(lambda: outcomes.put(outcome_of(lambda: function(*common, *arguments))))
        outcome, exception = outcomes.get()
        if exception:
            raise exception
        status, text, *results = outcome
        check(status, text)
        return results[0] if results else None


class AsyncCluster:
    """The asyncio version of Cluster. An operation may still finish after a cancellation."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster

    async def create(self, *, timeout: float | None = None) -> None:
        """See Cluster.create()."""
        await asyncio.to_thread(self._cluster.create, timeout=timeout)

    async def invite(self, role: Role | None = None, *, timeout: float | None = None) -> str:
        """See Cluster.invite()."""
        return await asyncio.to_thread(self._cluster.invite, role, timeout=timeout)

    async def join(
        self,
        token: str,
        name: str | None = None,
        *,
        set_aside: bool = False,
        timeout: float | None = None,
    ) -> None:
        """See Cluster.join()."""
        join = self._cluster.join
        await asyncio.to_thread(join, token, name, set_aside=set_aside, timeout=timeout)

    async def wait(self, *, timeout: float | None = None) -> None:
        """See Cluster.wait()."""
        await asyncio.to_thread(self._cluster.wait, timeout=timeout)

    async def remove(
        self, name: str, *, stolen: bool = False, timeout: float | None = None
    ) -> None:
        """See Cluster.remove()."""
        await asyncio.to_thread(self._cluster.remove, name, stolen=stolen, timeout=timeout)

    async def meet(self, *addresses: str, timeout: float | None = None) -> None:
        """See Cluster.meet()."""
        await asyncio.to_thread(self._cluster.meet, *addresses, timeout=timeout)

    async def rotate(self, *, timeout: float | None = None) -> None:
        """See Cluster.rotate()."""
        await asyncio.to_thread(self._cluster.rotate, timeout=timeout)

    async def grant(
        self, name: str, right: Right, path: Path, *, timeout: float | None = None
    ) -> None:
        """See Cluster.grant()."""
        await asyncio.to_thread(self._cluster.grant, name, right, path, timeout=timeout)

    async def revoke(self, name: str, *, timeout: float | None = None) -> None:
        """See Cluster.revoke()."""
        await asyncio.to_thread(self._cluster.revoke, name, timeout=timeout)

    async def recover(
        self, backup: Path | None = None, *, set_aside: bool = False, timeout: float | None = None
    ) -> Recovery:
        """See Cluster.recover()."""
        return await asyncio.to_thread(
            self._cluster.recover, backup, set_aside=set_aside, timeout=timeout
        )

    async def old_copies(self, *, delete: Path | None = None) -> list[OldCopy]:
        """See Cluster.old_copies()."""
        return await asyncio.to_thread(self._cluster.old_copies, delete=delete)
