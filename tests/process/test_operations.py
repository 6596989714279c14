# SPDX-License-Identifier: MIT
"""The commands of docs/guides/operations.md, as they stand, on two hosts: network namespaces with a directory each."""

import os
import re
import shutil

import pytest

from support import env, netns
from support.proc import Proc, run
from support.wait import wait_until

pytestmark = pytest.mark.needs("network namespaces")

PAGE = (env.ROOT / "docs" / "guides" / "operations.md").read_text()


def commands(title):
    """The blocks of commands below this title."""
    section = re.search(rf"^## {title}\n(.*?)(?=^## |\Z)", PAGE, re.M | re.S)[1]
    return [re.sub("(?m)^    ", "", block).strip() for block in re.findall(r"(?m)(?:^    .*\n)+", section)]


class Host:
    def __init__(self, folder, address):
        self.folder, self.space = folder, f"zn{os.getpid()}-{address.rpartition('.')[2]}"
        folder.mkdir()
        netns.run("ip", "netns", "add", self.space)

    def argv(self, command):
        return ["ip", "netns", "exec", self.space, "env", f"PATH={env.BUILD}{os.pathsep}{os.environ['PATH']}",
                "bash", "-c", command]

    def run(self, command):
        done = run(*self.argv(command), cwd=self.folder, seconds=60)
        assert done.code == 0, done
        return done.out

    def start(self, command):
        proc = Proc(self.argv("exec " + command), cwd=self.folder)
        wait_until(lambda: proc.out.matching("^ready ") or proc.code is not None, 5, f"{proc} is ready")
        assert proc.code is None, proc.err.text()
        return proc


@pytest.fixture(name="hosts")
def _hosts(tmp_path):
    addresses = ["10.0.0.1", "10.0.0.2"]
    hosts = [Host(tmp_path / address, address) for address in addresses]
    try:
        netns.run("ip", "link", "add", "name", "eth0", "netns", hosts[0].space, "type", "veth", "peer", "name", "eth0",
                  "netns", hosts[1].space)
        for host, address in zip(hosts, addresses):
            netns.run("ip", "-n", host.space, "addr", "add", f"{address}/24", "dev", "eth0")
            for device in ("lo", "eth0"):
                netns.run("ip", "-n", host.space, "link", "set", device, "up")
        yield hosts
    finally:
        for host in hosts:
            netns.run("ip", "netns", "del", host.space)


def test_from_bare_hosts_to_alerts(hosts):
    first, second = hosts
    make, token, serve_alpha, serve_bravo, use = commands("Start")
    first.run(make)
    (second.folder / "keys").mkdir()
    for path in ("peers.json", "keys/bravo.key"):
        shutil.copy(first.folder / path, second.folder / path)
    for host in hosts:
        host.run(token)
    procs = [first.start(serve_alpha), second.start(serve_bravo)]
    try:
        assert "2/2" in first.run("set -e\n" + use)
        metrics = first.run(commands("Alerts")[0])
        for name in set(re.findall(r"\bzmqnet_(?!log_)\w+(?=[ {\[])", PAGE)):
            assert re.search(rf"^{name}\b", metrics, re.M), name
    finally:
        for proc in procs:
            proc.kill()
