# SPDX-License-Identifier: MIT
"""Replicas far from each other, on emulated WAN links (wan_emulator.c)."""

from support import build, netns
from support.wait import wait_until


class WanMesh(netns.NetnsMesh):
    """Each replica is on a link of its own, and so is a machine named "client". rtt_ms, jitter_ms: between any two; loss:
    the share of packets; mbit: what a machine can send."""

    BESIDE = "client"

    def __init__(self, rtt_ms, jitter_ms=0, loss=0.0, mbit=0, **kwargs):
        super().__init__(**kwargs)
        self.address["client"] = f"{netns.NETWORK}.100"
        self._link = (jitter_ms, loss, mbit)
        self._rtt_ms = rtt_ms
        self.environment["ZMQNET_SECURITY"] = "none"  # the client is not in the peers file

    def _build(self):
        for space in self._space.values():
            netns.run("ip", "netns", "add", space)
        self._links = self.spawn(
            build.program("wan_emulator.c"),
            *(f"{self._space[name]}={address}" for name, address in self.address.items()),
        )
        wait_until(
            lambda: self._links.out.matching("^ready") or self._links.code is not None,
            5,
            "the links are there",
        )
        for name, address in self.address.items():
            netns.run("ip", "-n", self._space[name], "addr", "add", f"{address}/24", "dev", "link0")
            for device in ("lo", "link0"):
                netns.run("ip", "-n", self._space[name], "link", "set", device, "up")
            self.place(name, self._rtt_ms / 2)

    def place(self, name, rtt_ms):
        """Set the way from this machine to the middle and back."""
        jitter_ms, loss, mbit = self._link
        self._links.write(
            f"{list(self.address).index(name)} {rtt_ms * 500:.0f} {jitter_ms * 500:.0f} {loss * 1e6:.0f} "
            f"{mbit * 1000}\n"
        )

    def inside(self, name):
        """Processes and threads that begin in this block begin on the machine `name`."""
        return netns.inside(self._space[name])
