# SPDX-License-Identifier: MIT
"""A start with a WAL that no snapshot has shortened."""

import sys

from support import python
from support.log import Log
from support.wait import wait_until

pytestmark = python.unsanitized

PROGRAM = """
import os, re, sys, threading, zmqnet
def peak_mib():
    return int(re.search(r"VmHWM:\\s*(\\d+)", open("/proc/self/status").read())[1]) >> 10
class State:
    n = 0
    def apply(self, entry):
        if self.n == 0 and sys.argv[1] == "spoil":
            os.truncate(sys.argv[2], 0)
        self.n += 1
    def query(self, query): return b"%d" % self.n
    def save(self): raise OSError("cannot save")
    def load(self, file): pass
stopped = threading.Event()
def on_event(event):
    if event.fatal:
        print(event.text, flush=True)
        stopped.set()
before = peak_mib()
with zmqnet.Replica("peers.json", "alpha", state=State(), timeout=60, on_log_event=on_event) as replica:
    if sys.argv[1] == "spoil":
        stopped.wait()
        os._exit(0)
    for _ in range(int(sys.argv[1])):
        replica.append(bytes(1 << 20))
    print(replica.read("").reply.decode(), peak_mib() - before)
"""


def run(log, *args):
    proc = log.spawn(sys.executable, "-c", PROGRAM, *map(str, args), extra_env=python.ENVIRONMENT)
    assert proc.wait(120) == 0
    return wait_until(proc.out.all, 30, "its output")[0]


def test_a_start_streams_the_wal():
    with Log(1) as log:
        run(log, 300)
        applied, grown_mib = map(int, run(log, 0).split())
        assert applied == 300
        assert grown_mib < 200


def test_a_segment_that_goes_bad_before_it_is_applied_stops_the_log():
    with Log(1) as log:
        run(log, 120)
        segment = log.dir / "alpha.log" / "wal-6"
        text = run(log, "spoil", segment)
        assert segment.name in text and "the entries in this file have not been applied yet" in text
