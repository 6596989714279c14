# SPDX-License-Identifier: MIT
"""Unit tests for services and for hand-written state machines.

Sandbox runs the class of a service in the test's own thread:

    def test_shop():
        shop = zmqnet.testing.Sandbox(Shop)
        assert shop.call(Shop.sell, "tea", 2) == 8

check() finds out whether the replicas of a hand-written State stay equal:

    def test_colours():
        zmqnet.testing.check(Colours, lambda random: f"{random.choice('abc')}={random.random()}")

The state runs in zmqnet's simulator (docs/guides/testing.md), through crashes, partitions, lost
disks and snapshots, with another clock at each replica. All replicas there share one interpreter,
and so one order of each set. To find what depends on that, the entries are then replayed under
several hash seeds."""

from __future__ import annotations

import ctypes
import importlib
import os
import pathlib
import pickle
import random
import re
import subprocess
import sys
import tempfile
import typing

from . import _library as lib
from ._simulation import RAISED, Job, Observation, data_dir, difference
from .results import Body, Error, to_bytes
from .state import State

if typing.TYPE_CHECKING:
    from .service.testing import Sandbox
else:

    def __getattr__(name):
        """Only services need pydantic, whose import takes longer than all the rest."""
        if name != "Sandbox":
            raise AttributeError(f"module 'zmqnet.testing' has no attribute {name!r}")
        return importlib.import_module(".service.testing", __package__).Sandbox

    def __dir__():
        return [*globals(), "Sandbox"]


__all__ = ["Failure", "Sandbox", "check", "data_dir"]

Generator = typing.Callable[[random.Random], Body]

BODIES = 2000  # of each generator; the simulator draws from them
HASH_SEEDS = (1, 2, 3, 4, 5)
STDERR_SHOWN = 3000  # characters


class Failure(AssertionError):
    """Raised when check() finds a bug.

    If the replicas diverged, the message shows the entry, the difference and the likely cause. If a
    method of the state raised an exception, the message contains the traceback."""


def check(
    state: typing.Callable[[], State],
    entry: Generator | None = None,
    query: Generator | None = None,
    *,
    ignore: typing.Iterable[str] = (),
    version: int = 1,
    seeds: int = 10,
    seed: int = 1,
) -> None:
    """Test in the simulator that the replicas of a hand-written state machine stay identical.

    After each entry, check() compares the replies, the answers to a query, `digest`, and all
    attributes and items of the states. Any exception from a method of the state fails the test,
    except Refused from `apply` or `query`.

    state    Creates an empty state. Because other processes import it, it must be a top-level class
             or function, or a functools.partial of one.
    entry    Takes a random.Random, and returns a random entry of at most 64 KiB. Entries that often
             touch the same few keys find the most bugs.
    query    Generates queries in the same way. By default, queries are empty or look like entries.
    ignore   The names of attributes that may differ between replicas, such as a cache.
    version  The program version, as for Log.
    seeds    The number of runs. Each run injects different faults.
    seed     The seed of the first run. The same arguments always produce the same runs.

    Raises Failure if the test fails, and Error if the library zmqnet-test is missing."""
    __tracebackhide__ = True  # pytest shows the caller's line
    if seeds < 1:
        raise ValueError(f"`seeds` must be at least 1, not {seeds!r}")
    try:
        factory = pickle.dumps(state)
    except (pickle.PicklingError, AttributeError) as error:
        raise TypeError(
            "`state` must be defined at the top level of a module, because other processes "
            f"import it: {error}"
        ) from None
    if hasattr(state, "__zmqnet_code__"):
        raise TypeError(
            "the replicas of a service cannot diverge, so it needs no check(). "
            "Test it with zmqnet.testing.Sandbox"
        )
    if not entry:
        raise TypeError("check() needs `entry`, a function that returns a random entry")
    source = random.Random(seed)
    entries = generate(entry, source, "entry")
    queries = generate(query, source, "query") if query else []
    job = Job(
        factory=factory,
        path=[os.path.abspath(directory) for directory in sys.path],
        files={name: getattr(module, "__file__", None) for name, module in [*sys.modules.items()]},
        entries=entries,
        queries=queries,
        ignore=frozenset([ignore] if isinstance(ignore, str) else ignore),
        version=version,
    )
    if problem := simulate(job, seed, seeds) or compare_hash_seeds(job):
        raise Failure(problem)


def generate(generator: Generator, source: random.Random, name: str) -> list[bytes]:
    return [to_bytes(generator(source), f"the result of `{name}`") for _ in range(BODIES)]


def run(job: Job, arguments: list[str], **environment: str) -> subprocess.CompletedProcess[str]:
    if "ZMQNET_SIMULATION" in os.environ:
        raise RuntimeError(
            "check() was called while its module was being imported. Move the call into an `if "
            '__name__ == "__main__":` block'
        )
    root = str(pathlib.Path(__file__).parents[1])
    program = f"import sys; sys.path[:0] = [{root!r}]; import zmqnet._simulation as s; s.main()"
    with tempfile.TemporaryFile() as stdin:
        pickle.dump(job, stdin)
        stdin.seek(0)
        return subprocess.run(
            [sys.executable, "-c", program, *arguments],
            env={**os.environ, "ZMQNET_SIMULATION": "1", **environment},
            stdin=stdin,
            capture_output=True,
            text=True,
            errors="replace",
        )


def exception_in(stderr: str) -> str:
    """The report of the first one, or ""."""
    return stderr.split(RAISED)[1].strip() if RAISED in stderr else ""


def simulate(job: Job, seed: int, seeds: int) -> str:
    """What is wrong, or ""."""
    library = pathlib.Path(lib.path_of("zmqnet-test"))
    try:
        ctypes.CDLL(str(library))
    except OSError as error:
        raise Error(
            f"the simulator cannot be loaded ({error}). Install libzmqnet-test3, or install "
            "zmqnet with pip"
        ) from None
    # Only a preloaded library replaces the clocks of libc. LD_PRELOAD takes no path with a space.
    directories = [os.environ.get("LD_LIBRARY_PATH", "")]
    if library.is_absolute():
        directories.insert(0, str(library.parent))
    done = run(
        job,
        ["random", "--seed", str(seed), "--seeds", str(seeds), "--first"],
        LD_PRELOAD=" ".join([*own_libcrypto(), library.name]),
        LD_LIBRARY_PATH=":".join(filter(None, directories)),
        PYTHONHASHSEED=str(HASH_SEEDS[0]),
    )
    if raised := exception_in(done.stderr):
        return raised
    if done.returncode == 0:
        return ""
    found = [line for line in done.stdout.splitlines() if " FAILED: " in line]
    what = found[0] if found else f"the simulator exited with code {done.returncode}"
    return f"{what}\n{done.stderr[-STDERR_SHOWN:]}".strip()


def own_libcrypto() -> list[str]:
    """That of the interpreter, if it is shared. Whatever a preloaded library needs comes before all
    modules, so `ssl` would otherwise get the functions of ours."""
    maps = pathlib.Path("/proc/self/maps").read_text(errors="replace")
    return re.findall(r"\d +(/\S+/libcrypto\.so[.\d]*)$", maps, re.M)[:1]


def compare_hash_seeds(job: Job) -> str:
    """What is wrong, or ""."""
    first: list[Observation] = []
    for hash_seed in HASH_SEEDS:
        with tempfile.TemporaryDirectory() as scratch:
            done = run(job, ["replay", scratch], PYTHONHASHSEED=str(hash_seed))
            if raised := exception_in(done.stderr):
                return raised
            if done.returncode != 0:
                return f"the replay has failed:\n{done.stderr[-STDERR_SHOWN:]}"
            observations = pickle.loads(pathlib.Path(scratch, "observations").read_bytes())
        first = first or observations
        for number, (body, one, other) in enumerate(zip(job.entries, first, observations), 1):
            if one != other:
                return (
                    f"entry {number} {body[:80]!r}: {difference(one, other)}, with PYTHONHASHSEED "
                    f"{HASH_SEEDS[0]} and {hash_seed}. Likely cause: the order of a set, or hash()"
                )
    if all(observation["the code"] != "0" for observation in first):
        return f"`apply` refuses every entry, so nothing is tested: {first[0]['the reply']}"
    return ""
