# SPDX-License-Identifier: MIT
"""The edges of a clean stop and of a checked replay. test_scenarios.py has the recipes, in all languages."""

import signal

from test_python import PREAMBLE, alone, passes

from support import python
from support.mesh import Mesh
from support.wait import wait_until

pytestmark = python.unsanitized

CHANGED = """
class Doubling(Sum):
    def apply(self, entry):
        self.n += int(entry.body)
        return super().apply(entry)
def snapshots(directory="data"):
    return sorted(name for name in os.listdir(directory + "/raft") if name.startswith("snapshot-"))
"""


def is_killed(mesh, program):
    assert python.start(mesh, PREAMBLE + program).wait(60) == -signal.SIGKILL


def test_no_snapshot_is_taken_without_new_results():
    alone(CHANGED + """
with replica(state=Sum(), data_dir="data") as alpha:
    alpha.read("")
assert snapshots() == []
with replica(state=Sum(), data_dir="data") as alpha:
    index = alpha.append("1").index
assert snapshots() == [f"snapshot-{index}"]
with replica(state=Doubling(), data_dir="data") as alpha:
    assert alpha.read("").reply == b"1"
assert snapshots() == [f"snapshot-{index}"]
""")


def test_a_kill_in_the_last_snapshot_leaves_a_checked_replay():
    with Mesh(1, run=0) as mesh:
        is_killed(
            mesh,
            """
class Killed(Sum):
    def save(self):
        os.kill(os.getpid(), signal.SIGKILL)
with replica(state=Killed(), data_dir="data") as alpha:
    alpha.append("1")
""",
        )
        passes(
            mesh,
            CHANGED + """
for _ in range(2):
    with replica(state=Doubling(), data_dir="data") as alpha:
        alpha.snapshot()
        assert raised(alpha.append, "1").name == "EDIVERGED"
        assert raised(alpha.read_local, lambda: 0).name == "EDIVERGED"
        until(lambda: alpha.log_status().replay_diverged_to)
        assert not alpha.log_status().ready
    assert snapshots() == []
with replica(state=Sum(), data_dir="data") as alpha:
    assert alpha.append("1").reply == b"2"
""",
        )


def test_a_fix_ends_a_mark_that_stops_the_log():
    with Mesh(run=0) as mesh:
        passes(
            mesh,
            CHANGED + """
events = []
def charlie(state):
    return replica("charlie", state=state, data_dir="c", stop_on_divergence=True, on_log_event=events.append)
with replica(state=Sum(), data_dir="a") as alpha, replica("bravo", state=Sum(), data_dir="b"):
    for _ in range(2):
        with charlie(Doubling()):
            alpha.append("1")
            until(lambda: any(event.fatal for event in events))
        events.clear()
    with charlie(Sum()) as fixed:
        until(lambda: fixed.log_status().ready)
        assert fixed.read_local(lambda: True) and not any(event.fatal for event in events)
""",
        )


def test_a_survivor_gives_a_backup_before_its_replay_is_checked():
    with Mesh(2, run=0) as mesh:
        proc = python.start(
            mesh,
            PREAMBLE + """
with replica(state=Sum(), data_dir="a", stop_snapshot_timeout=0) as alpha, replica("bravo", state=Sum(), data_dir="b"):
    alpha.append("5")
with replica(state=Sum(), data_dir="a"):
    print("alone")
    sys.stdin.read()
""",
        )
        wait_until(lambda: proc.out.matching("alone"), 60, "alpha restarts")
        done = mesh.zmqnet("backup", "--survivors", "copy", seconds=60)
        assert done.code == 0, done
        proc.close_stdin()
        assert proc.wait(60) == 0
        passes(
            mesh,
            CHANGED + """
for program in Sum, Doubling:  # which must not get the entries of the backup
    with replica(state=program(), data_dir="a2", restore="copy") as alpha:
        with replica("bravo", state=program(), data_dir="b2", restore="copy") as bravo:
            assert alpha.read("").reply == bravo.read("").reply == b"5"
""",
        )
