# SPDX-License-Identifier: MIT
"""The harness for tests that run the built command as real processes.

env.py      paths, and the speed of this build
wait.py     wait_until(), the only way to wait
ports.py    free ports, each for a single worker
proc.py     a process, or a finished command
mesh.py     a peers file and its replicas
wire.py     clients that speak the wire format without our library
load.py     clients that keep replicas busy
ledger.py   checks: no lost message, no message run twice, no late client, bounded memory
proxy.py    a TCP proxy that fails on command
proxied.py  a mesh with such a proxy between its replicas
netns.py    a mesh with a network namespace and a firewall for each replica
wan.py      the same on emulated WAN links (wan_emulator.c), as between regions
fake.py     a replica in Python that can misbehave
attackers.py hostile, unauthenticated connections
build.py    C programs compiled against the built library
public.py   what the public headers declare, for the bindings
python.py   programs that use the package for Python
needs.py    what a machine may refuse, which skips a test
plugin.py   time limit and turns, for every test
"""
