# SPDX-License-Identifier: MIT
"""Runs PostgreSQL with the durability of a log of three members: a commit waits for the disks of two of three servers."""

import contextlib
import importlib.util
import os
import pathlib
import pwd
import secrets
import shutil
import signal

from support import ports
from support.proc import Proc, run
from support.wait import wait_until

START_SECONDS = 60
SETTINGS = """
listen_addresses = '127.0.0.1'
unix_socket_directories = ''
synchronous_commit = on
synchronous_standby_names = 'ANY 1 (*)'
"""


def _programs():
    """Returns the directory of the server's programs, or None. Debian does not put them on the PATH."""
    if found := shutil.which("postgres"):
        return pathlib.Path(found).resolve().parent
    return max(
        (path.parent for path in pathlib.Path("/usr/lib/postgresql").glob("*/bin/postgres")),
        default=None,
    )


def _owner():
    """PostgreSQL refuses to run as root."""
    return pwd.getpwnam("nobody") if os.geteuid() == 0 else None


def _command(program, *arguments):
    prefix = []
    if owner := _owner():
        prefix = [
            "setpriv",
            "--reuid",
            owner.pw_uid,
            "--regid",
            owner.pw_gid,
            "--clear-groups",
            "--pdeathsig",
            "keep",
        ]
    return [*prefix, _programs() / program, *arguments]


def _run(program, *arguments):
    done = run(*_command(program, *arguments), cwd="/", seconds=START_SECONDS)
    assert done.code == 0, done
    return done.out.strip()


def missing():
    """Returns why PostgreSQL cannot be measured here, or None."""
    if not _programs():
        return "not measured: apt-get install postgresql"
    if not importlib.util.find_spec("asyncpg"):
        return "not measured: scripts/bootstrap bench"
    return None


def version():
    return _run("postgres", "--version").split()[2]


@contextlib.contextmanager
def _server(data, port, variables):
    with Proc(_command("postgres", "-D", data, "-p", port), cwd="/", extra_env=variables) as server:
        try:
            wait_until(
                lambda: server.err.matching("ready to accept"),
                START_SECONDS,
                f"PostgreSQL starts in {data}",
            )
            yield
        finally:
            server.signal(signal.SIGQUIT)  # SIGKILL would leave the server's shared memory behind
            server.wait(START_SECONDS)


@contextlib.contextmanager
def cluster(directory, variables):
    """Starts a primary and two standbys in a private directory. Yields the URL of the primary.
    The servers get these environment variables."""
    port, *standby_ports = ports.take(3)
    primary, password = directory / "primary", directory / "password"
    password.write_text(secrets.token_hex())
    if owner := _owner():
        for path in directory, password:
            os.chown(path, owner.pw_uid, owner.pw_gid)
    url = f"postgresql://bench:{password.read_text()}@127.0.0.1:{port}/postgres"

    _run(
        "initdb",
        "--username=bench",
        "--auth=scram-sha-256",
        "--pwfile",
        password,
        "--locale=C",
        primary,
    )
    with open(primary / "postgresql.conf", "a", encoding="ascii") as file:
        file.write(SETTINGS)
    with contextlib.ExitStack() as servers:
        servers.enter_context(_server(primary, port, variables))
        for standby_port in standby_ports:
            standby = directory / f"standby-{standby_port}"
            _run(
                "pg_basebackup",
                "--dbname",
                url,
                "--pgdata",
                standby,
                "--write-recovery-conf",
                "--checkpoint=fast",
            )
            servers.enter_context(_server(standby, standby_port, variables))
        query = "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming' AND sync_state = 'quorum'"
        wait_until(
            lambda: _run("psql", "-XAtc", query, url) == "2",
            START_SECONDS,
            "two synchronous standbys",
        )
        yield url
