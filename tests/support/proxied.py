# SPDX-License-Identifier: MIT
"""A mesh whose links all go through the fault proxy."""

import json

from support import ports, proxy
from support.mesh import Mesh


class ProxiedMesh(Mesh):
    """A mesh with a proxy between its replicas. Clients connect to the replicas directly.

    proxy.links["alpha>bravo"] has the connections dialled by alpha to bravo; `there` is the way from alpha to
    bravo, `back` the other way. Either replica may have dialled the connection of a pair, so a fault must be
    on both links of the pair.

    Each replica has its own peers file, with the ports of the proxy for the other replicas. So the files
    differ, and `status` says so.
    """

    def __init__(self, count=3, run=None, **kwargs):
        super().__init__(count, run, **kwargs)
        self.proxy = proxy.Proxy()
        self._paths = {name: self._write_peers_of(name) for name in self.names}

    def _write_peers_of(self, name):
        port = {name: self.port[name]}
        for other in self.names:
            if other != name:
                (port[other],) = ports.take(1)
                self.proxy.link(f"{name}>{other}", port[other], self.port[other])
        file = json.loads(self.path.read_text())
        for replica in file["replicas"]:
            replica["port"] = port[replica["name"]]
            replica["address"] = f"127.0.0.1:{replica['port']}"
        path = self.dir / f"peers.{name}.json"
        path.write_text(json.dumps(file))
        return path

    def path_of(self, name):
        return self._paths[name]

    def links(self, *patterns):
        return [link for pattern in patterns for link in self.proxy.matching(pattern)]

    def between(self, one, other):
        """Both links of a pair, which must have carried something."""
        links = self.links(f"{one}>{other}", f"{other}>{one}")
        assert any(
            link.passed["there"] for link in links
        ), f"{one} and {other} do not use the proxy"
        return links

    def one_way(self, source, target):
        """The directions from replicas to another replica: (link, way) pairs."""
        return list(zip(self.between(source, target), ("there", "back")))

    def _close(self, failed):
        super()._close(failed)
        self.proxy.close()
