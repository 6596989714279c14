# SPDX-License-Identifier: MIT
"""Opens its service on import, and has work that is due before that import has finished."""

import dataclasses
import sys

import zmqnet


@dataclasses.dataclass
class Mailer:
    calls_n: int = 0

    @zmqnet.command
    def order(self) -> None:
        zmqnet.set_timer(None, 0, Mailer.ring)
        zmqnet.enqueue(Mailer.mail)

    @zmqnet.command
    def count(self) -> None:
        self.calls_n += 1

    @zmqnet.command
    def ring(self) -> None:
        sys.stdout.write("timer\n")

    @zmqnet.task()
    def mail(task: zmqnet.Task) -> None:
        sys.stdout.write("task\n")


mailer = zmqnet.open(Mailer, timeout=60)
mailer.call(Mailer.order)
for _ in range(20):  # a scheduler that had started would need only two entries
    mailer.call(Mailer.count)
print("imported")
