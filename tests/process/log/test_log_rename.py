# SPDX-License-Identifier: MIT
"""The sole member of a log can be renamed, and then grows like any other."""

import shutil

import pytest

from support.log import Log, Tally, texts
from support.wait import wait_until


def keep_only(log, name):
    log.edit_peers(
        lambda file: file.update(
            info={}, replicas=[r for r in file["replicas"] if r["name"] == name]
        )
    )


def append(log, text):
    done = log.append(text, "-t", "60s")
    assert done.code == 0, done


def contents(directory):
    return {
        file: (file.stat().st_mtime_ns, file.read_bytes())
        for file in directory.rglob("*")
        if file.is_file()
    }


def wait_renamed(log, name, was):
    wait_until(
        lambda: log.procs[name].err.matching(f"log.renamed replica={name} was={was} "),
        20,
        "it says so",
    )


@pytest.mark.parametrize(
    "former, order",
    [("delta", ("alpha", "bravo", "charlie")), ("alpha", ("charlie", "alpha", "bravo"))],
)
def test_a_renamed_member_grows_to_three(former, order):
    """The others get the snapshot of its clean stop, whose configuration has the former name, and no entry before it."""
    with Tally(4, keyed=True) as solo, Tally(3, keyed=True) as log:
        keep_only(solo, former)
        solo.edit_peers(lambda file: file.update(mesh="solo"))
        solo.run(former)
        append(solo, "one")
        append(solo, "two")
        assert solo.end(former) == 0

        shutil.move(solo.dir / former, log.dir / "charlie")
        log.run(*order)
        log.wait_complete()
        log.kill("charlie")
        append(log, "three")
        for name in "alpha", "bravo":
            log.prints(name, "^apply 3 ")
            assert [
                line.split()[:2] for line in log.procs[name].out.matching("^(load|apply) ")
            ] == [["load", "2"], ["apply", "3"]]


def test_a_sole_member_changes_its_name_and_port_after_crashes():
    with Log(3) as log:
        last = None
        for count, (name, port_of) in enumerate(
            [("alpha", "alpha"), ("bravo", "bravo"), ("alpha", "alpha"), ("alpha", "charlie")], 1
        ):
            log.port[name] = log.port[port_of]
            log.keep(name)
            if last:
                (log.dir / last).rename(log.dir / name)
            log.begin(name)
            log.wait_complete()
            if last not in (None, name):
                wait_renamed(log, name, last)
            append(log, "entry")
            wait_until(lambda: len(log.applied(name)) == count, 20, "it has all entries")
            log.kill(name)
            last = name


def run_alone(log, directory, text):
    """The directory gets a log of its own, whose sole member is delta."""
    log.keep("delta")
    log.begin("delta")
    append(log, text)
    log.kill("delta")
    (log.dir / "delta").rename(log.dir / directory)


def wait_says(log, name, text):
    wait_until(lambda: log.procs[name].err.matching(text), 20, f"{name} says: {text}")


def assert_nobody_has_led(log):
    assert not [
        line for name in log.running() for line in log.procs[name].err.matching("log.leader ")
    ]


@pytest.mark.parametrize("strays", [("bravo",), ("bravo", "charlie")], ids=len)
def test_only_one_replica_may_bring_a_directory(strays):
    """A stray one neither leads its own log, nor recruits the empty replica, nor makes the right one stop."""
    with Log(4) as log:
        run_alone(log, "alpha", "real")
        for name in strays:
            run_alone(log, name, "stray")
        log.keep("alpha", "bravo", "charlie")
        log.begin("bravo", "charlie")
        wait_says(
            log,
            "bravo",
            "charlie has a different log" if "charlie" in strays else "is waiting for alpha",
        )
        assert_nobody_has_led(log)
        log.begin("alpha")
        wait_says(log, "bravo", "alpha has a different log. Only one of the logs can be kept")
        if "charlie" not in strays:
            wait_says(log, "charlie", "the other replicas have different logs")

        for name in strays:
            wait_says(log, "alpha", f"{name} has a different log. Only one of the logs can be kept")
            assert_nobody_has_led(log)
            log.kill(name)
            (log.dir / name).rename(log.dir / f"{name}.stray")
            log.begin(name)
        log.wait_complete()
        append(log, "more")
        for name in "alpha", "bravo", "charlie":
            wait_until(
                lambda: texts(log.applied(name)) == ["real", "more"], 20, f"{name} has both entries"
            )
        log.finish()

        (log.dir / "bravo.stray").rename(log.dir / "delta")
        log.keep("delta")
        log.begin("delta")
        wait_until(
            lambda: texts(log.applied("delta")) == ["stray"],
            20,
            "the stray log goes on under its former name",
        )


@pytest.mark.parametrize("role", ["member", "observer"])
def test_no_other_directory_is_renamed(role):
    with Tally(3) as log:
        log.keep("alpha", "bravo")
        log.edit_peers(lambda file: file["replicas"][1].update(log=role))
        log.run("alpha", "bravo")
        log.wait_complete()
        log.finish()
        log.keep("charlie")
        for name in "alpha", "bravo":
            (log.dir / name).rename(log.dir / "charlie")
            before = contents(log.dir / "charlie")
            assert f"belongs to the replica {name}" in log.refusal("charlie")
            assert contents(log.dir / "charlie") == before
            shutil.rmtree(log.dir / "charlie")


@pytest.mark.quick
def test_a_sole_member_is_renamed_only_to_a_member_of_the_same_program():
    with Tally(2) as log:
        log.keep("alpha")
        log.run("alpha")
        append(log, "one")
        log.finish()
        (log.dir / "alpha").rename(log.dir / "bravo")
        log.keep("alpha", "bravo")
        assert "other" in log.refusal("bravo", program="other")
        log.edit_peers(lambda file: file["replicas"][1].update(log="observer"))
        assert "belongs to the replica alpha" in log.refusal("bravo")


def test_copies_of_a_sole_member_do_not_run_side_by_side():
    """Each of them would lead, and commit entries of its own."""
    with Log(2) as log:
        log.keep("alpha")
        log.begin("alpha")
        append(log, "one")
        log.finish()
        shutil.copytree(log.dir / "alpha", log.dir / "bravo")
        log.keep("alpha", "bravo")
        copies = [
            log.spawn_zmqnet("serve", "-n", name, "--data", log.dir / name) for name in log.names
        ]
        stopped = wait_until(
            lambda: [copy for copy in copies if copy.code is not None], 20, "one stops"
        )[0]
        assert stopped.code != 0
        wait_until(
            lambda: stopped.err.matching("runs on a copy of this data directory"), 20, "it says why"
        )
