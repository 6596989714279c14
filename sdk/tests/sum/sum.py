# SPDX-License-Identifier: MIT
"""The service of test_scenarios.py, which describes it, in Python."""

import concurrent.futures
import os
import sys

import zmqnet

POOL = concurrent.futures.ThreadPoolExecutor(1)


def number_of(variable, default=None):
    return int(os.environ[variable]) if variable in os.environ else default


def say(*words):
    """In one piece, since several threads print."""
    os.write(1, (" ".join(map(str, words)) + "\n").encode())


class Sum:
    sum = 0

    def apply(self, entry):
        if entry.body == b"increment":
            if number_of("FAILS"):
                raise zmqnet.Stop("the disk is full")
            if number_of("REFUSES"):
                raise zmqnet.Refused(403, "no more")
            self.sum += 1 + number_of("SKEW", 0)
        elif entry.body == b"double" and entry.version >= 2:
            self.sum *= 2
        else:
            raise zmqnet.Refused(404, "no such entry")
        return "done"

    def query(self, body):
        return POOL.submit(str, self.sum) if body == b"later" else str(self.sum)

    def save(self):
        return str(self.sum)

    def load(self, file):
        self.sum = int(file.read())

    def digest(self):
        return self.sum


name, data_dir = sys.argv[1:]
replica = zmqnet.Replica(
    "peers.json",
    name,
    state=Sum(),
    data_dir=data_dir,
    key=os.environ.get("KEY"),
    program="sum",
    version=number_of("VERSION", 1),
    announced_version=number_of("ANNOUNCED"),
    replace=bool(number_of("REPLACE")),
    restore=os.environ.get("RESTORE"),
    stop_snapshot_timeout=0 if number_of("NO_SNAPSHOT") else 10,
    on_event=lambda event: say("peer", event.peer, event.state),
    on_log_event=lambda event: say("event", event.kind, event.text),
    on_leadership=lambda term: say("leads", term),
)


@replica.handler
def answer(message):
    if message.body == b"refuse":
        raise zmqnet.Refused(42, "no thanks")
    return name


def run(verb, body="", peer=""):
    if verb == "append":
        return f"0 {replica.append(body, timeout=60).reply.decode()}"
    if verb == "read":
        return f"0 {replica.read(body).reply.decode()}"
    if verb == "ask":
        return f"0 {replica.ask(peer, body).reply.decode()}"
    if verb == "send":
        receipt = replica.send(body)
        return f"{receipt.have} of {receipt.of}"
    status = replica.log_status()
    return f"version {status.version} stopped {status.stopped_index != 0:d} diverged {status.diverged:d}"


with replica:
    say("ready", name)
    for line in sys.stdin:
        try:
            say("=", run(*line.split()))
        except zmqnet.Refused as error:
            say("=", error.code, error.text)
        except zmqnet.Error as error:
            say("=", error.name)
