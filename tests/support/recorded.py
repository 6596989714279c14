# SPDX-License-Identifier: MIT
"""The data directories and backups that releases have written, and the programs that use them.

scripts/generate/release-data writes an archive, and sdk/tests/test_recorded.py opens all archives.
Both set the clocks of their replicas relative to RECORDED_AT, because timers, idempotency keys and
the log's time depend on the date."""

import contextlib
import datetime
import json
import re
import shutil
import sys
import time

from support import build, env, kv, nodejs, proc, python
from support.log import Log
from support.wait import wait_until

RECORDED_AT = datetime.datetime(2026, 1, 1, tzinfo=datetime.UTC)
DIRECTORY = env.ROOT / "tests/recorded"


def archive_of(release):
    return DIRECTORY / f"release-{release}.tar.xz"


def releases(since="0.0.0"):
    """The recorded releases, from the oldest to the latest."""

    def numbers(release):
        return [int(number) for number in release.split(".")]

    found = (re.fullmatch(r"release-(.+)\.tar\.xz", path.name) for path in DIRECTORY.iterdir())
    return sorted((m[1] for m in found if m and numbers(m[1]) >= numbers(since)), key=numbers)


@contextlib.contextmanager
def backups_on_another_disk():
    """Yields the arguments for `serve`. The path is fixed, because the data directory records it."""
    directory = "/dev/shm/zmqnet-recorded-backups"
    try:
        yield "--backups", f"{directory},every=1s"
    finally:
        shutil.rmtree(directory, ignore_errors=True)


def present_version():
    return re.search(r"^  version: '(.+)',$", (env.ROOT / "meson.build").read_text(), re.M)[1]


def tagged_releases():
    """Those of the present commit and its ancestors. A tarball of the sources has no tags."""
    if not (env.ROOT / ".git").exists():
        return []
    tags = proc.run("git", "tag", "--merged", cwd=env.ROOT)
    assert tags.code == 0, tags
    return re.findall(r"^v?(\d+\.\d+\.\d+)$", tags.out, re.M)


def unpack(release, directory, *arguments):
    """`arguments` are those of tar, usually the names of items. The default is all items."""
    done = proc.run(
        "tar", "xf", archive_of(release), "--no-same-owner", *arguments, cwd=directory, seconds=60
    )
    assert done.code == 0, done


def set_clock(mesh, hours_later):
    """For the processes that the mesh starts. A sanitized process keeps the real date, because
    sanitizers intercept the same functions."""
    if env.sanitizers():
        return
    clock = mesh.dir / "clock"
    clock.unlink(missing_ok=True)
    clock.symlink_to(str(round(RECORDED_AT.timestamp() + 3600 * hours_later - time.time())))
    mesh.environment |= {"LD_PRELOAD": str(build.preload("machine.c")), "CLOCK_FILE": str(clock)}


def ask(mesh, *requests):
    """The replies of examples/kv, or of support/records.c."""
    with kv.Client(mesh) as client:
        return [
            wait_until(lambda: (reply := client.ask(request)) != "not done" and reply, 30, request)
            for request in requests
        ]


def with_witness():
    """alpha and bravo keep the log, and charlie only votes."""
    log = Log()
    log.edit_peers(lambda file: file["replicas"][2].update(log="witness"))
    return log


class Service(Log):
    """The only replica of a service. `setup` is "peers" for a replica of a peers file, or "managed"
    for a managed cluster. `language` is "c" for support/errands.c, or else selects one of
    sdk/tests/programs/recorded_jobs.*."""

    def __init__(self, language, setup="peers"):
        super().__init__(1)
        self.language = language
        self.environment = python.ENVIRONMENT | {
            "ZMQNET_NAME": "alpha",
            "ZMQNET_DATA": "alpha",
            "JOBS_VERSION": "2",
        }
        if setup == "managed":
            self.path.unlink()

    def _command(self):
        if self.language == "python":
            return sys.executable, env.ROOT / "sdk/tests/programs/recorded_jobs.py"
        if self.language == "node":
            return "node", nodejs.program("recorded_jobs.mjs")
        return (build.program("errands.c"),)

    def launch(self, hours_later, **variables):
        """Kills the replica if it runs, and starts it."""
        if self.running():
            self.kill("alpha")
        set_clock(self, hours_later)
        self.adopt("alpha", self.spawn(*self._command(), extra_env=variables))
        return self.procs["alpha"]

    def restart(self, hours_later, **variables):
        replica = self.launch(hours_later, **variables)

        def is_ready():
            assert replica.code is None, f"{replica} ended"
            if self.language == "c":  # which prints nothing
                return self.zmqnet("wait", "--log", "-t", "1s").code == 0
            return replica.out.matching("^ready")

        wait_until(is_ready, 60, "the replica is ready")

    def zmqnet(self, *args):
        """Through the local socket, which a replica has in both setups."""
        return proc.zmqnet("--data", "alpha", *args, cwd=self.dir, seconds=70)

    def tool(self, *args):
        done = self.zmqnet(*args, "-t", "60s")
        assert done.code == 0, done
        return done

    def do(self, line):
        """Returns the reply, or the code and the text of a refusal."""
        result = self.zmqnet("send", "--ordered", "--json", "-t", "60s", line).json
        assert result["ok"] or result.get("code"), result
        return result.get("reply") if result["ok"] else (result["code"], result.get("reply"))

    def items(self):
        """The stored timers and tasks."""
        return self.tool("work", "--json", "--state", "any").jsons

    # ---- of recorded_jobs.* ----

    def call(self, command, key=None, version=None, **args):
        request = {"call": command, "args": args} | ({"key": key} if key else {})
        reply = self.do(json.dumps(request | ({"version": version} if version else {})))
        return json.loads(reply) if isinstance(reply, str) else reply

    def query(self, name, **args):
        return json.loads(self.tool("query", json.dumps({"call": name, "args": args})).out)

    def work(self):
        """By the argument `name`, or else by the function."""
        return {item["args"].get("name", item["call"]): item for item in self.items()}

    def import_file(self, path):
        if self.language == "python":
            tool = sys.executable, "-m", "zmqnet", "import", "recorded_jobs:Jobs"
        else:
            main = nodejs.tree() / "node_modules/zmqnet/tools/main.mjs"
            tool = "node", main, "import", f"{nodejs.program('recorded_jobs.mjs')}:Jobs"
        modules = f"{python.PACKAGE}:{env.ROOT / 'sdk/tests/programs'}"
        importer = self.spawn(*tool, path, extra_env={"PYTHONPATH": modules})
        assert importer.wait(60) == 0
