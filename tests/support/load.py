# SPDX-License-Identifier: MIT
"""Clients that keep replicas busy: closed loops in threads, or many open messages at once."""

import collections
import threading
import time

from support.env import DEADLINE_SCALE
from support.wait import wait_until

MAJORITY = -1
REST_S = 0.001  # pause between messages, for a client that leaves time to others

# A coordinator retries a message after a third of its five seconds. A later answer was lost or had
# to wait; on a busy machine answers may be late without a fault.
FIRST_RETRY_SECONDS = 1.6

# answer: None if none came in time
Asked = collections.namedtuple("Asked", "via text answer seconds")


class Load:
    """A client at each of these replicas, which sends its next message after each answer.

    with Load(mesh, names) as load: the clients run. After the block load.asked() is complete. A client
    without an answer for timeout_s stops. All messages have these `fields`. A client pauses for rest_s
    after each message.
    """

    def __init__(self, mesh, names, rest_s=0, timeout_s=FIRST_RETRY_SECONDS, **fields):
        self._stop = False
        self._resting = threading.Event()
        self._rest_s = rest_s
        self._timeout_s = timeout_s
        self._asked = {name: [] for name in names}
        self._threads = [
            threading.Thread(target=self._run, args=(mesh, name, fields)) for name in names
        ]

    def _run(self, mesh, name, fields):
        to = fields.get("target", "all")
        with mesh.client(name, "dealer") as client:
            while not self._stop:
                message = client.submit_body(f"{name} to {to} {client.seq}", **fields)
                begin = time.monotonic()
                client.send(message)
                answer = client.recv(self._timeout_s)
                self._asked[name].append(
                    Asked(name, message.message.decode(), answer, time.monotonic() - begin)
                )
                if answer is None:
                    return
                if self._rest_s:
                    self._resting.wait(self._rest_s)

    def asked(self, *names):
        """The messages of these clients (default: of all), with their answers."""
        return [one for name in names or self._asked for one in self._asked[name]]

    def wait_for_more(self, count):
        before = len(self.asked())
        wait_until(lambda: len(self.asked()) - before >= count, count / 100 + 20, f"{count} calls")

    def __enter__(self):
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self._stop = True
        self._resting.set()
        for thread in self._threads:
            thread.join()


def take_answers(client, count, seconds=10):
    """The next `count` answers of a DEALER, by the seq of their requests."""
    answers = {}
    limit = time.monotonic() + seconds * DEADLINE_SCALE
    while len(answers) < count:
        answer = client.recv(max(0, limit - time.monotonic()))
        assert answer is not None, f"{len(answers)} of {count} answers in {seconds} s"
        answers[answer.seq] = answer
    return answers
