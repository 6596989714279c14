# SPDX-License-Identifier: MIT
"""The command line of `python -m zmqnet`. The subcommands themselves are in tools/."""

import argparse
import logging
import os
import sys
import traceback
import typing

from . import _native as lib
from .results import Error
from .tools import data, serve

EXIT_FAILURE = 1
EXIT_USAGE = 2
EXIT_INTERRUPTED = 130
EPILOG = (
    "The options may also come from the environment variables of zmqnet.open(). If the module "
    "opens the service on import, the arguments of that call are their defaults. The exit code is "
    "0 for success, 2 for wrong usage or configuration, and 1 for any other failure."
)

Parser = argparse.ArgumentParser


def make_parser() -> Parser:
    parser = Parser(
        "python -m zmqnet",
        description="The tools for services in Python. For status, wait, backup and the other "
        "tools for replicas, see the separate command `zmqnet`.",
    )
    subcommands = parser.add_subparsers(metavar="SUBCOMMAND", required=True)

    def add(run: typing.Callable[[argparse.Namespace], None], text: str, more: str) -> Parser:
        description = f"{text[0].upper()}{text[1:]}. {more}"
        name = run.__name__.rstrip("_")
        subcommand = subcommands.add_parser(name, help=text, description=description, epilog=EPILOG)
        subcommand.set_defaults(run=run)
        return subcommand

    p = add(
        serve.serve,
        "run the replica of a service until SIGTERM or SIGINT",
        "Several services share one replica.",
    )
    p.add_argument("service", metavar="MODULE:CLASS", nargs="+")
    add_place(p)
    add_replica_options(p)

    p = add(
        data.export,
        "write a running service or a backup as JSON Lines",
        "The file includes timers, tasks, idempotency keys, the version and unused fields.",
    )
    add_target(p)
    p.add_argument("file", metavar="FILE", help="the file to write, or - for standard output")
    p.add_argument("--force", action="store_true", help="replace FILE even if it is not an export")
    add_backup(p)

    p = add(
        data.import_,
        "load a file of JSON Lines into an empty service",
        "The whole file is checked first. The service must be running, unless it is a new one "
        "without a peers file.",
    )
    p.add_argument("service", metavar="MODULE:CLASS")
    p.add_argument("file", metavar="FILE", help="the file to read, or - for standard input")
    add_place(p)

    p = add(
        data.shell,
        "open a Python prompt with a read-only copy of the state",
        "The copy is the variable `state`. Piped input runs as a script.",
    )
    p.add_argument("service", metavar="MODULE:CLASS")
    add_place(p)
    add_backup(p)

    p = add(
        data.rehearse,
        "try a release and its migrations on a copy of the data",
        "It works on a copy in memory, and exits with 1 if the release does not fit the data.",
    )
    p.add_argument("service", metavar="MODULE:CLASS")
    p.add_argument("source", metavar="SOURCE", help="a backup, an export or a data directory")
    add_program(p)
    add_size_limit(p)
    p.add_argument(
        "--unused",
        action="append",
        default=[],
        metavar="NAME",
        help="a table that may keep its rows although the release lacks it, such as Shop.coupons "
        "(may be repeated)",
    )
    return parser


def token(text: str) -> str:
    return sys.stdin.read() if text == "-" else text


def size(text: str) -> int:
    return lib.parse_size(text)


def duration(text: str) -> float:
    """In seconds, which is also the unit of a bare number."""
    try:
        return float(text)
    except ValueError:
        return lib.parse_duration_us(text) / 1e6


def add_program(p: Parser) -> None:
    p.add_argument(
        "--program", metavar="NAME", help="the name of the service (default: the name of the class)"
    )


def add_place(p: Parser) -> None:
    p.add_argument("-p", "--peers", metavar="FILE", help="the peers file")
    p.add_argument("-n", "--name", help="the name of this machine's replica")
    p.add_argument(
        "--data",
        dest="data_dir",
        metavar="DIR",
        help="the data directory, whose running replica a tool reaches without a peers file or key",
    )
    p.add_argument("--key", dest="key_file", metavar="FILE", help="the secret key file")
    add_program(p)


def add_replica_options(p: Parser) -> None:
    p.add_argument(
        "--listen",
        metavar="ADDRESS[:PORT]",
        help="the address to listen on (default: the address in the peers file)",
    )
    p.add_argument(
        "--join",
        type=token,
        metavar="TOKEN",
        help="join a managed cluster; - reads the token from standard input, where other users "
        "cannot see it",
    )
    p.add_argument(
        "--set-aside",
        action="store_true",
        default=None,
        help="join even if this machine has data, and move that data to a subdirectory",
    )
    p.add_argument(
        "--advertise",
        metavar="HOST[:PORT]",
        help="the address under which the others in a managed cluster reach this machine",
    )
    p.add_argument(
        "--http",
        metavar="ADDRESS:PORT",
        help="serve the status page, health checks and metrics at this address",
    )
    p.add_argument(
        "--http-token",
        metavar="FILE",
        help="the token in this file may read the status and the metrics",
    )
    p.add_argument(
        "--http-write-token", metavar="FILE", help="the token in this file may also use /send"
    )
    p.add_argument(
        "--replace",
        action="store_true",
        default=None,
        help="rejoin the existing service after this replica's data was lost",
    )
    p.add_argument(
        "--restore", metavar="PATH", help="restore from this backup file or directory of backups"
    )
    p.add_argument("--paused", action="store_true", default=None, help="run no timers or tasks")
    add_size_limit(p)
    p.add_argument(
        "--stop-snapshot-timeout",
        type=duration,
        metavar="DURATION",
        help="the time limit for the snapshot at shutdown",
    )


def add_size_limit(p: Parser) -> None:
    p.add_argument(
        "--records-bytes-max",
        type=size,
        metavar="BYTES",
        help="the size limit of the state (default: a fifth of the memory)",
    )


def add_target(p: Parser) -> None:
    p.add_argument("service", metavar="SERVICE", help="MODULE:CLASS, or the name of the service")
    add_place(p)


def add_backup(p: Parser) -> None:
    p.add_argument(
        "--backup", metavar="BACKUP", help="read this backup instead of the running service"
    )


def main() -> int:
    arguments = make_parser().parse_args()
    if arguments.run is serve.serve:
        logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(message)s")
    try:
        arguments.run(arguments)
        sys.stdout.flush()
    except KeyboardInterrupt:
        return EXIT_INTERRUPTED
    except BrokenPipeError:  # as with `| head`
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        return EXIT_FAILURE
    except (Error, OSError) as error:
        if cause := error.__cause__:  # the exception of a migration
            traceback.print_exception(type(cause), cause, cause.__traceback__)
        print(f"zmqnet: {error}", file=sys.stderr)
        return EXIT_USAGE if getattr(error, "status", 0) == lib.ECONFIG else EXIT_FAILURE
    return 0


if __name__ == "__main__":
    sys.exit(main())
