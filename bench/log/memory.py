# SPDX-License-Identifier: MIT
"""The resident memory of three replicas in MiB: at the peak of a burst, and ten seconds after it.

usage: PYTHONPATH=tests .venv/bin/python bench/log/memory.py [BURST]...
"""

import sys
import time

from support import bursts
from support.log import Log

IDLE_SECONDS = 10

for name in sys.argv[1:] or [burst.__name__ for burst in bursts.ALL]:
    with Log() as log:
        getattr(bursts, name)(log)
        time.sleep(IDLE_SECONDS)
        peak, idle = bursts.resident_mib(log, "VmHWM"), bursts.resident_mib(log)
        leader = log.view("alpha")["logs"][0]["leader"]
        figures = (f"{replica} {peak[replica]:3} -> {idle[replica]:3}" for replica in log.names)
        print(f"{name:16}", *figures, f"led by {leader}", sep="   ", flush=True)
