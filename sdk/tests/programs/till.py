# SPDX-License-Identifier: MIT
"""till.py USER GROUP UMASK [OPTION=VALUE...]: makes one call as that user, and keeps running."""

import dataclasses
import os
import sys
import tempfile

import zmqnet


@dataclasses.dataclass
class Till:
    total: int = 0

    @zmqnet.command
    def ring(self) -> int:
        self.total += 1
        return self.total


user, group, umask = map(int, sys.argv[1:4])
given = dict(argument.split("=") for argument in sys.argv[4:])
if user != 0:
    # The user may be unable to read the modules that are imported on demand.
    with tempfile.TemporaryDirectory() as scratch, zmqnet.open(Till, data_dir=scratch) as till:
        till.call(Till.ring)
    os.setgroups([group])
    os.setgid(user)
    os.setuid(user)
os.umask(umask)
try:
    with zmqnet.open(
        Till,
        data_dir=given["dir"],
        peers=given.get("peers"),
        name=given.get("name"),
        restore=given.get("restore"),
        backups=zmqnet.BackupSchedule(given["backups"]) if "backups" in given else None,
        replica="replica" not in given,
        timeout=60,
    ) as till:
        print(till.call(Till.ring))
        sys.stdin.read()
except zmqnet.Error as error:
    print(error)
