# SPDX-License-Identifier: MIT
"""Corrupt files below real replicas: scrubbing, repair and quarantine, and what `zmqnet inspect` says."""

import json
import shutil

import pytest

from support import build
from support.disks import contents, file_system, flip, full
from support.log import Log, log_with, texts
from support.wait import wait_until

FIRST_RECORD = 4096 + 60


def says(log, name, pattern):
    wait_until(lambda: log.procs[name].err.matching(pattern), 60, f"{name} says: {pattern}")


def request_scrub(log, *names):
    """The pass that follows a start may be over."""
    for name in names:
        (log.dir / name / "lock").touch()


def quarantined(folder):
    return sorted(path.name.split("-", 2)[2] for path in folder.glob("quarantine-*"))


def verdicts(log, path):
    done = log.zmqnet("inspect", "--json", path)
    assert done.code == (0 if done.json["ok"] else 1), done
    return {file["name"]: file["verdict"] for file in done.json["files"]}


@pytest.mark.quick
def test_inspect_lists_entries_and_reports_corruption():
    long = "two\n" + "x" * 50_000
    with Log(1) as log:
        log.begin("alpha")
        assert log.append("one").code == 0 and log.zmqnet("backup", "copy").code == 0
        last = log.append(long).json
        assert log.append("three").code == 0
        log.kill("alpha")  # so that the backup stays its last snapshot
        log.path.unlink()
        before = contents(log.dir / "alpha")
        done = log.zmqnet("inspect", "--json", "--entries", "1..99", "alpha")
        summary, *entries = map(json.loads, done.out.splitlines())
        assert done.code == 0 and contents(log.dir / "alpha") == before
        assert list(summary) == "v ok kind logs files".split()
        [summary] = summary["logs"]
        assert (
            list(summary)
            == "replica log_id name ancestors members program version term snapshot_index first_index last_index storage_id".split()
        )
        assert summary["members"] == entries[0]["members"] == [{"name": "alpha", "role": "member"}]
        assert (summary["first_index"], summary["last_index"], summary["term"]) == (
            1,
            entries[-1]["index"],
            entries[-1]["term"],
        )
        entry = entries[last["index"] - 1]
        assert (entry["id"], entry["message"]) == (last["id"], long)
        assert (
            long.replace("\n", "\\n")
            in log.zmqnet("inspect", "--entries", "1..99", "alpha/wal-1").out
        )
        backup = log.zmqnet("inspect", "--json", "copy").json
        assert (backup["kind"], backup["logs"][0]["log_id"], backup["logs"][0]["last_index"]) == (
            "backup",
            summary["log_id"],
            summary["snapshot_index"],
        )

        flip(log.dir / "alpha" / "wal-1", before["wal-1"].index(b"xxxx"))
        assert verdicts(log, "alpha").items() >= {("MANIFEST", "valid"), ("wal-1", "corrupt")}
        done = log.zmqnet("inspect", "--entries", "1..99", "alpha")
        assert (
            done.code == 1
            and " one\n" in done.out
            and " three\n" in done.out
            and "xxxx" not in done.out
        ), done
        for args in (
            ["nothing"],
            ["."],
            ["/dev/null"],
            ["alpha", "--entries", "3..2"],
            ["alpha", "--entries=1..-1"],
        ):
            assert log.zmqnet("inspect", *args).code == 2, args


def test_the_only_member_changes_nothing():
    """Regression: an empty log, without a word."""
    with Log(2) as log:
        log.edit_peers(lambda file: file["replicas"][1].update(log="none"))
        log.begin("alpha")
        assert log.append("one", via="alpha").code == 0
        log.end("alpha")
        segment = log.dir / "alpha" / "wal-1"
        segment.write_bytes(bytes(segment.stat().st_size))
        before = contents(log.dir / "alpha")
        done = log.zmqnet("serve", "-n", "alpha", "--data", "alpha")
        assert (
            done.code == 2 and "wal-1 is corrupt" in done.err and "keep this directory" in done.err
        ), done
        assert contents(log.dir / "alpha") == before


def test_quarantine_lasts_until_the_replica_has_caught_up():
    with log_with("one") as log:
        log.wait_complete()
        for name in log.names:  # a clean stop would leave no entry to send
            log.kill(name)
        flip(log.dir / "bravo" / "wal-1", FIRST_RECORD)
        for _ in range(2):
            log.begin("bravo")
            assert log.append("nothing", "-t", "1s", "-r", "1").code != 0
            log.kill("bravo")
            assert quarantined(log.dir / "bravo") == ["wal-1"]
        assert "quarantined" in verdicts(log, "bravo").values()
        log.begin(*log.names)
        says(log, "bravo", "quarantined files are no longer needed")
        assert not quarantined(log.dir / "bravo") and texts(log.applied("bravo")) == ["one"]


@pytest.mark.limit(60)
@pytest.mark.needs("loop devices")
def test_quarantine_gives_way_on_a_full_disk():
    """But only while the others have everything."""
    with Log() as log, file_system(log.dir, "bravo") as disk:
        log.begin(*log.names)
        for segment in "wal-1", "wal-2":  # which is more than it takes to catch up
            assert log.append("one").code == 0
            log.wait_complete()
            wait_until((disk / segment).exists, 30, f"bravo has {segment}")
            log.kill("bravo")
            log.begin("bravo")
        for name in log.names:
            log.kill(name)
        (disk / "wal.new").unlink(
            missing_ok=True
        )  # or the start would, and have room for a segment
        flip(disk / "wal-1", FIRST_RECORD)
        with full(disk):
            log.begin("alpha", "bravo")
            says(log, "bravo", "No space left")
            assert log.append("nothing", "-t", "2s", "-r", "1").code != 0
            assert "wal-1" in quarantined(disk)
            log.begin("charlie")
            says(log, "bravo", "quarantined files are no longer needed")
            log.wait_complete()
        log.finish()


@pytest.mark.limit(90)
def test_scrubbing_repairs_every_file_of_every_replica():
    """Regression: nothing, until all replicas restart together, and the log is gone."""
    with Log() as log:
        log.edit_peers(lambda file: file["replicas"][2].update(log="witness"))
        log.begin(*log.names)
        assert log.append("one").code == 0
        log.wait_complete()
        assert log.zmqnet("backup", "-n", "alpha", "copy").code == 0
        index = log.append("two").json["index"]
        (snapshot,) = (log.dir / "alpha").glob("raft/snapshot-*")
        flip(snapshot, 100)
        flip(log.dir / "alpha" / "MANIFEST", 100)
        flip(log.dir / "alpha" / "raft/METADATA", 100)
        flip(log.dir / "alpha" / "wal-1", FIRST_RECORD)
        (log.dir / "bravo" / "MANIFEST").unlink()
        (log.dir / "bravo" / "wal-1").unlink()
        flip(log.dir / "charlie" / "wal-1", FIRST_RECORD)
        request_scrub(log, "alpha", "charlie")
        for name in log.names:
            says(log, name, "warn +log.corruption .*wal-1 is corrupt")
            says(log, name, "info +log.recovered .*wal-1 is repaired")
            wait_until(lambda n=name: log.zmqnet("inspect", n).code == 0, 30, f"{name} is valid")
        for name in log.names:
            log.kill(name)
        log.begin(*log.names)
        assert log.append("three").json["index"] > index
        assert not any(log.procs[name].err.matching("quarantined|is stale") for name in log.names)


@pytest.mark.limit(90)
@pytest.mark.parametrize("found_by", ["start", "scrubbing"])
def test_a_former_member_gets_rid_of_a_corrupt_segment(found_by):
    """Regression: it waited for commits of which it no longer hears."""
    with log_with("one") as log:
        log.wait_equal(1)
        log.kill("charlie")
        log.edit_peers(lambda file: file["replicas"][2].update(log="none"))
        for name in "alpha", "bravo":
            assert log.zmqnet("reload", "-n", name).code == 0
        wait_until(
            lambda: log.member("alpha", of="charlie")["role"] == "none", 30, "charlie is removed"
        )
        if found_by == "scrubbing":
            log.begin("charlie")
        flip(log.dir / "charlie" / "wal-1", FIRST_RECORD)
        request_scrub(log, "charlie")
        if found_by == "start":
            log.begin("charlie")
        says(
            log,
            "charlie",
            (
                "quarantined files are no longer needed"
                if found_by == "start"
                else "wal-1 is repaired"
            ),
        )
        log.end("charlie")
        done = log.zmqnet("inspect", "--entries", "1..99", "charlie")
        assert done.code == 0 and (found_by == "start" or " one\n" in done.out), done


def test_a_leader_verifies_the_snapshot_that_it_sends():
    """Regression: the snapshot is sent for ever, and the new replica blames its own disk."""
    with log_with("one") as log:
        for _ in range(2):  # until no WAL has the first entries
            log.finish()
            log.begin("alpha", "bravo")
            assert log.append("two").code == 0
            for name in "alpha", "bravo":
                wait_until(
                    lambda n=name: log.zmqnet("backup", "--json", "-n", n, "copy").json.get(
                        "complete"
                    ),
                    20,
                    "a backup",
                )
        log.finish()
        log.begin("alpha", "bravo")
        for name in "alpha", "bravo":
            assert log.append("three", via=name).code == 0
            flip(next((log.dir / name).glob("raft/snapshot-*")), 100)
        shutil.rmtree(log.dir / "charlie")
        log.begin("charlie")
        log.wait_complete()
        assert list((log.dir / "charlie").glob("raft/snapshot-*"))
        assert not log.procs["charlie"].err.matching("did not arrive intact")
        assert any(log.procs[name].err.matching("snapshot-.* is corrupt") for name in log.names)


@pytest.mark.limit(60)
@pytest.mark.parametrize("index", ["same", "later"])
def test_a_snapshot_is_replaced_in_the_middle_of_its_transfer(index):
    with Log() as log:

        def start(*names):
            for name in names:
                log.adopt(
                    name, log.spawn(build.program("slow_log.c"), log.path, name, log.dir / name)
                )
                log.wait_ready(name)

        start(*log.names)
        log.wait_complete()
        for _ in range(3):  # until no WAL has the entries that charlie lacks
            log.finish()
            start("alpha", "bravo")
            wait_until(lambda: log.append("one").code == 0, 20, "a leader")
            for name in "alpha", "bravo":
                wait_until(
                    lambda n=name: log.zmqnet("backup", "--json", "-n", n, "copy").json.get(
                        "complete"
                    ),
                    20,
                    "a backup",
                )
        if index == "later":
            assert log.append("two").code == 0
        for name in "alpha", "bravo":
            flip(
                max((log.dir / name).glob("raft/snapshot-*"), key=lambda path: int(path.name[9:])),
                700_000,
            )
        start("charlie")
        wait_until(
            lambda: list((log.dir / "charlie").glob("raft/snapshot-*")),
            20,
            "charlie has a snapshot",
        )
        log.wait_complete()


@pytest.mark.limit(90)
def test_a_replica_without_a_log_scrubs_too():
    """Regression: `inspect` said for ever that the replica repairs its manifest."""
    with Log(2) as log:
        log.edit_peers(lambda file: file["replicas"][1].update(log="none"))
        log.begin("alpha")
        assert log.append("one").code == 0 and log.zmqnet("backup", "-n", "alpha", "copy").code == 0
        log.kill("alpha")
        log.begin("bravo", args=("--restore", log.dir / "copy"))
        (snapshot,) = (log.dir / "bravo").glob("raft/snapshot-*")
        flip(snapshot, 100)
        flip(log.dir / "bravo" / "MANIFEST", 100)
        request_scrub(log, "bravo")
        says(log, "bravo", f"{snapshot.name} is corrupt.*restart the replica")
        wait_until(
            lambda: verdicts(log, "bravo")["MANIFEST"] == "valid", 30, "the manifest is repaired"
        )
        log.kill("bravo")
        log.begin("bravo")
        assert verdicts(log, "bravo") == {"MANIFEST": "valid", "raft/METADATA": "valid"}


def test_a_requested_scrub_of_sound_files_says_when_it_is_done():
    with Log(1) as log:
        log.begin("alpha")
        log.wait_complete()

        def is_done():
            request_scrub(log, "alpha")
            return log.procs["alpha"].err.matching(r" log.scrubbed took_ms=\d+")

        wait_until(is_done, 120, "the end of a pass")
