# SPDX-License-Identifier: MIT
"""use: log_pysyncobj.py OPEN MS JOURNAL ADDRESS OTHERS... One of three replicas of PySyncObj. The leader keeps so many entries
open, and prints how many are committed in a second."""

import json
import os
import sys
import time

import pysyncobj

ENTRY, WARMUP_SECONDS = bytes(32), 0.2
TICK_SECONDS = 0.001  # a new entry waits so long at most; the default is 0.1


class Log(pysyncobj.SyncObj):
    @pysyncobj.replicated
    def append(self, entry):
        pass


def main(open_, ms, journal, *addresses):
    log = Log(
        addresses[0],
        list(addresses[1:]),
        pysyncobj.SyncObjConf(
            autoTick=False, journalFile=journal, appendEntriesPeriod=TICK_SECONDS
        ),
    )
    while not (log.isReady() and log._isLeader()):
        log.doTick(TICK_SECONDS)
    begin, commits = time.monotonic() + WARMUP_SECONDS, 0

    def committed(_, error):
        nonlocal commits
        now = time.monotonic()
        commits += not error and now >= begin
        if now >= begin + int(ms) / 1000:
            print(json.dumps({"rate": commits / (now - begin)}), flush=True)
            os._exit(0)
        log.append(ENTRY, callback=committed)

    for _ in range(int(open_)):
        log.append(ENTRY, callback=committed)
    while True:
        log.doTick(TICK_SECONDS)


main(*sys.argv[1:])
