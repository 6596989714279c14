# SPDX-License-Identifier: MIT
"""The key-value store of examples/kv with a sharded log, on machines that come and go."""

import json

from support import kv
from support.mesh import Mesh
from support.wait import wait_until

LOG = "kv"
MOVE_SECONDS = 120


class ShardedMesh(Mesh):
    """`count` machines, of which the peers file lists the first `listed`; none runs yet."""

    def __init__(self, count=3, listed=3, shards=16, replicas=3, **kwargs):
        super().__init__(count, run=0, **kwargs)
        self.shards = shards
        self._log = {"name": LOG, "shards": shards, "replicas": replicas}
        self.rows = {row["name"]: row for row in json.loads(self.path.read_text())["replicas"]}
        self.list(*self.names[:listed])

    def list(self, *names, **log):
        """Write the peers file with these replicas. Those that run do not know yet."""

        def change(file):
            file.pop("info", None)
            file["replicas"] = [self.rows[name] for name in names]
            file["logs"] = [{**self._log, **log}]

        self.edit_peers(change)
        self.listed = names

    def run(self, *names, **kwargs):
        kv.start(self, *(names or self.listed), **kwargs)

    def reload(self):
        wait_until(lambda: self.zmqnet("reload").code == 0, 30, "all replicas take the peers file")

    def settle(self):
        """Return when all shards are where the peers file places them."""
        done = self.zmqnet(
            "wait", "--log", "--timeout", f"{MOVE_SECONDS}s", seconds=MOVE_SECONDS + 20
        )
        assert done.code == 0, done

    def log(self, name):
        """What this replica says of the sharded log."""
        return self.view(name)["logs"][0]

    def on_disk(self, name):
        """The numbers of the shards in its data directory."""
        return {
            int(path.name.split(".")[1].split("-")[0])
            for path in (self.dir / name).glob(f"*raft-{LOG}.*-of-*")
        }

    def shard_name(self, number):
        return f"{LOG}.{number}-of-{self.shards}"


# ---- placement, as docs/reference/wire.md specifies it ----


def hash_of(data):
    mask = (1 << 64) - 1
    h = 0xCBF29CE484222325
    for byte in data:
        h = ((h ^ byte) * 0x100000001B3) & mask
    h = ((h ^ (h >> 30)) * 0xBF58476D1CE4E5B9) & mask
    h = ((h ^ (h >> 27)) * 0x94D049BB133111EB) & mask
    return h ^ (h >> 31)


def shard_of(key, shards):
    return hash_of(key.encode()) % shards


def holders(shard, names, replicas=3):
    """Without zones. The first one should lead."""
    return sorted(names, key=lambda name: -hash_of(f"{shard}\0{name}".encode()))[:replicas]
