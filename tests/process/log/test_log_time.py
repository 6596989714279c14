# SPDX-License-Identifier: MIT
"""The time of entries, at replicas whose wall clocks are wrong, and are set while they run."""

import time

import pytest

from support import machine
from support.log import Tally
from support.wait import wait_until

RIGHT = 2030


def year_of(time_us):
    return time.gmtime(time_us // 1_000_000).tm_year


class Clocks(Tally):
    """The clock of each replica is in the middle of its year."""

    def __init__(self, *years):
        self._preload = machine.preloaded()[1].partition("=")[2]
        super().__init__(len(years))
        self._began = int(time.time())
        for name, year in zip(self.names, years):
            self.set_year(name, year)

    def set_year(self, name, year):
        link = self.dir / "next.clock"
        link.symlink_to(str(int((year - 1969.5) * 365.25 * 86400) - self._began))
        link.replace(self.dir / f"{name}.clock")

    def spawn_tally(self, name, **options):
        return super().spawn_tally(
            name,
            ld_preload=self._preload,
            clock_file=self.dir / f"{name}.clock",
            times=1,
            **options,
        )

    def time_at(self, name, index):
        return int(self.prints(name, f"^time {index} ")[0].split()[2])

    def stamp(self, *names, text="entry"):
        """The time of a new entry, on which these replicas agree."""
        self.last = wait_until(
            lambda: (done := self.append(text)).code == 0 and done.json, 30, "an append"
        )
        (time_us,) = {self.time_at(name, self.last["index"]) for name in names or self.running()}
        return time_us

    def wait_named(self, *names):
        def named():
            out = self.zmqnet("status").out
            return " leads " in out and tuple(
                name for name in self.names if f"The clock of {name} differs" in out
            )

        wait_until(lambda: named() == names, 20, f"status names the clocks {names}")
        for name in names:
            self.reports("clock_skew", name, needs_person=True)

    def own_status(self, name):
        return self.zmqnet("status", "-n", name, "--json").json["logs"][0]


@pytest.mark.parametrize("wrong", [1970, 2100])
def test_one_wrong_clock_changes_nothing(wrong):
    with Clocks(wrong, RIGHT, RIGHT) as log:
        log.run(*log.names)
        log.wait_complete()
        times = []
        for name in log.names:  # one of them leads
            log.set_year(name, wrong)
            log.wait_named(name)
            times.append(log.stamp())
            log.set_year(name, RIGHT)
            log.wait_named()

        log.set_year("alpha", wrong)
        for year in wrong, RIGHT:  # member ids come from the clock, so one of these goes back
            log.wipe("alpha")
            log.set_year("alpha", year)
            log.run("alpha")
            log.wait_complete()
            times.append(log.stamp())
        assert times == sorted(times) and {year_of(time_us) for time_us in times} == {RIGHT}
        assert times[0] < times[-1]


def test_the_clock_of_an_idle_witness_counts():
    with Clocks(RIGHT, RIGHT, 2100) as log:
        log.edit_peers(lambda file: file["replicas"][2].update(log="witness"))
        log.run(*log.names)
        log.wait_named("charlie")
        log.set_year("charlie", RIGHT)
        log.wait_named()
        log.set_year("alpha", 1970)
        log.wait_named("alpha")
        assert year_of(log.stamp("alpha", "bravo")) == RIGHT


def test_the_time_stands_still_until_a_restore():
    with Clocks(2100) as log:
        log.run("alpha")
        future_us = log.stamp(text="snapshot")
        assert year_of(future_us) == 2100
        wait_until(lambda: log.own_status("alpha").get("snapshot_index"), 20, "a snapshot")
        log.set_year("alpha", RIGHT)
        log.run("alpha")
        assert log.stamp() == future_us
        assert "70 years ahead" in log.reports("time_stopped", needs_person=True)["text"]
        assert log.zmqnet("status").code == 3
        assert log.own_status("alpha")["time_ahead_s"] > 0

        assert log.zmqnet("backup", log.dir / "copy").code == 0
        log.wipe("alpha")
        log.run("alpha", restore=log.dir / "copy")
        assert year_of(log.stamp()) == RIGHT


def test_the_tail_of_a_backup_keeps_its_times():
    with Clocks(2100, 2200) as log:
        log.run(*log.names)
        log.wait_named("alpha", "bravo")
        future_us, index = log.stamp(), log.last["index"]
        assert year_of(future_us) == 2100
        for name in log.names:
            log.kill(name)
            log.set_year(name, RIGHT)
        log.run("alpha")
        assert log.zmqnet("backup", "--survivors", log.dir / "copy").code == 0
        log.run("bravo")
        log.wipe(*log.names)
        log.run(*log.names, restore=log.dir / "copy")
        assert year_of(log.stamp()) == RIGHT
        assert [log.time_at(name, index) for name in log.names] == [future_us, future_us]
