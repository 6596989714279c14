# SPDX-License-Identifier: MIT
"""A backup that exits with 0 can be restored, and one that fails destroys nothing."""

import itertools
import os
import shutil
import signal
import subprocess
import time

import pytest

from support import build, env, python, wire
from support.disks import copy_data, flip
from support.fake import FakeReplica
from support.mesh import Mesh
from support.log import Log, Tally
from support.wait import wait_until

# The stamp of storage format 7. Nothing after the stamp of another format is read.
EARLIER_BACKUP = bytes.fromhex("7a6d716e6574534e0700000000000000dcded1d4026b6188") + bytes(1000)
TRUNCATED_BACKUP = EARLIER_BACKUP[:12]


@pytest.fixture(name="log")
def log_with_a_state():
    """One replica, whose state of 1 MiB takes several chunks."""
    with Log(1) as log:
        log.adopt(
            "alpha",
            log.spawn(
                env.BUILD / "bench" / "log_large", log.path, "alpha", log.dir / "alpha", 1, 0
            ),
        )
        wait_until(lambda: log.append("one").code == 0, 20, "the log works")
        yield log
        log.kill("alpha")


def is_sound(log, path):
    return log.zmqnet("inspect", path).code == 0


def shell(log, script):
    """The script has the command as "$@"."""
    process = log.spawn(
        "bash", "-o", "pipefail", "-c", script, "bash", env.ZMQNET, "-p", log.path, "backup"
    )
    return process.wait(20), process.err.text()


def test_each_call_fails_once(log):
    library, folder = log.dir / "failing.so", (log.dir / "to").resolve()
    subprocess.run(
        [
            "cc",
            "-std=gnu23",
            "-shared",
            "-fPIC",
            env.ROOT / "tests/support/failing_calls.c",
            "-o",
            library,
            "-ldl",
        ],
        check=True,
    )
    folder.mkdir()
    file = folder / "nightly"

    def backup(n, **more):
        file.write_bytes(TRUNCATED_BACKUP)
        asan = env.clean().get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"
        done = log.zmqnet(
            "backup",
            file,
            extra_env={
                "LD_PRELOAD": str(library),
                "ASAN_OPTIONS": asan,
                "FAIL_BELOW": str(folder),
                "FAIL_CALL": str(n),
                **more,
            },
        )
        assert list(folder.iterdir()) == [file], done
        return done, [line.split()[1] for line in done.err.splitlines() if line.startswith("call ")]

    done, calls = backup(-1)
    assert done.code == 0 and is_sound(log, file) and file.stat().st_mode & 0o777 == 0o600, done
    assert (
        [call for call, _ in itertools.groupby(calls)]
        == "open create open read write sync open read open read open read rename open sync".split()
    )
    for n, call in enumerate(calls):
        done, _ = backup(n)
        assert f"call {call} fails" in done.err
        is_check_of_kind = calls.index("create") < n < calls.index("write")
        is_retried = is_check_of_kind or calls.index("sync") < n < calls.index("rename")
        assert (
            done.code == 0 if is_retried else done.code == 1 and "Input/output error" in done.err
        ), done
        if is_retried or n > calls.index("rename"):
            assert is_sound(log, file)
        else:
            assert file.read_bytes() == TRUNCATED_BACKUP
    done, _ = backup(calls.index("write") + 1, FAIL_SILENTLY="1")
    assert (
        done.code == 1
        and "cannot be read back" in done.err
        and file.read_bytes() == TRUNCATED_BACKUP
    ), done


def test_a_silent_named_replica_is_asked_twice():
    """Regression: one late answer failed the backup, with the advice to use -n."""
    with Mesh(1, run=0) as mesh, FakeReplica(mesh, "alpha") as fake:
        fake.on_request = lambda _: []
        done = mesh.zmqnet("backup", "-n", "alpha", "copy")
        assert done.code == 5 and "did not answer in time" in done.err, done
        wait_until(
            lambda: len({request.seq for request in fake.requests}) == 2, 5, "it was asked twice"
        )


def test_a_corrupt_snapshot_does_not_reach_the_backup(log):
    """Regression: exit code 0, and the last good backup replaced by a corrupt one."""
    assert log.zmqnet("backup", "first").code == 0
    (snapshot,) = (log.dir / "alpha").glob("raft/snapshot-*")
    for offset in 33, 700_000:
        flip(snapshot, offset)
        done = log.zmqnet("backup", "second")
        assert done.code == 0, done
        assert (log.dir / "second").read_bytes() == (log.dir / "first").read_bytes()
    flip(snapshot, 700_000)
    code, said = shell(log, '"$@" - > streamed')
    assert code == 0, said  # the stream goes on where it was, since the repaired file is the same
    assert (log.dir / "streamed").read_bytes() == (log.dir / "first").read_bytes()


@pytest.mark.limit(90)
def test_an_equal_survivor_takes_over():
    with Log(4) as log:
        log.begin(*log.names)
        log.wait_complete()
        log.kill("charlie")
        log.kill("delta")
        wait_until(
            lambda: log.member("alpha", "alpha")["match_index"]
            == log.member("bravo", "bravo")["match_index"],
            20,
            "equal logs",
        )
        (log.dir / "alpha" / "raft/snapshot.new").mkdir()
        done = log.zmqnet("backup", "--survivors", "--json", "copy")
        assert done.code == 0 and done.json["via"] == "bravo" and is_sound(log, "copy"), done


def test_a_backup_from_before_a_restore_does_not_replace_a_later_one():
    with Log(1) as log:
        log.begin("alpha")
        assert log.append("one").code == 0 and log.zmqnet("backup", "first").code == 0
        log.kill("alpha")
        (log.dir / "alpha").rename(log.dir / "old")
        log.begin("alpha", args=["--restore", "first"])
        assert log.append("two").code == 0 and log.zmqnet("backup", "copy").code == 0
        log.kill("alpha")
        (log.dir / "alpha").rename(log.dir / "new")
        (log.dir / "old").rename(log.dir / "alpha")
        log.begin("alpha")
        assert log.append("three").code == 0
        later = (log.dir / "copy").read_bytes()
        kept = log.zmqnet("backup", "copy")
        assert (
            kept.code == 1
            and "from after a restore" in kept.err
            and (log.dir / "copy").read_bytes() == later
        ), kept
        (log.dir / "copy").write_bytes(later[:-1] + bytes([later[-1] ^ 1]))
        assert log.zmqnet("backup", "copy").code == 0, "a corrupt file is replaced"


def test_only_a_restored_log_replaces_the_backup_of_another_log():
    """Regression: a replica booted without its data disk, and the nightly backup of its empty log destroyed the last copy."""
    with Log(1) as log:

        def start_without_data(*args):
            log.kill("alpha")
            shutil.rmtree(log.dir / "alpha")
            log.begin("alpha", args=args)
            assert log.append("two").code == 0

        nightly = log.dir / "nightly"
        log.begin("alpha")
        assert log.append("one").code == 0 and log.zmqnet("backup", nightly).code == 0
        start_without_data("--restore", nightly)
        assert log.zmqnet("backup", nightly).code == 0
        before = nightly.read_bytes()

        start_without_data()
        kept = log.zmqnet("backup", nightly)
        assert kept.code == 1 and "an unrelated log" in kept.err and "--force" in kept.err, kept
        assert nightly.read_bytes() == before
        assert "move this file aside" in result_of(start_call(log, nightly))
        assert log.zmqnet("backup", "--force", nightly).code == 0 and nightly.read_bytes() != before


@pytest.mark.quick
def test_several_backups_to_one_file_all_succeed(log):
    backups = [log.spawn_zmqnet("backup", log.dir / "nightly") for _ in range(4)]
    assert [backup.wait(20) for backup in backups] == [0] * 4
    assert is_sound(log, "nightly")


@pytest.mark.parametrize("right", [None, "send"])
def test_a_revoked_key_keeps_no_snapshot(right):
    with Log(1, keyed=True) as log:
        key = log.zmqnet("keys", "new", "thief", "--json").json["key"]
        log.edit_peers(
            lambda file: file["clients"].append({"name": "thief", "key": key, "may": "operate"})
        )
        log.adopt(
            "alpha",
            log.spawn(
                "env",
                f"KEY={log.key_of('alpha')}",
                env.BUILD / "bench" / "log_large",
                log.path,
                "alpha",
                log.dir / "alpha",
                1,
                0,
            ),
        )
        wait_until(lambda: log.zmqnet("backup", "copy").code == 0, 20, "the log works")
        (pinned,) = (log.dir / "alpha").glob("raft/snapshot-*")
        protocol = wire.proto("zmqnet_log")
        request = protocol.Request(operation=protocol.BACKUP_CHUNK, index=1).SerializeToString()
        with log.client("alpha", key="thief") as thief:
            assert wire.log_response(
                thief.submit("", message=request, channel=wire.LOG_CHANNEL, target="alpha")
            ).reply
        for _ in range(2):
            assert log.append("more").code == 0 and log.zmqnet("backup", "copy").code == 0
        assert pinned.exists()
        log.edit_peers(
            lambda file: file["clients"][-1].update(may=right) if right else file["clients"].pop()
        )
        assert log.zmqnet("reload").code == 0
        assert (
            log.append("more").code == 0 and log.zmqnet("backup", "copy").code == 0
        )  # is read after a compaction
        assert not pinned.exists()
        log.kill("alpha")


def test_a_backup_can_be_written_to_pipes_and_devices(log):
    os.mkfifo(log.dir / "pipe")
    (log.dir / "stdout").symlink_to("/proc/self/fd/1")
    for script in (
        'cat pipe > got & "$@" pipe && wait',
        '"$@" --json stdout | cat > got',
        '"$@" stdout > got',
        '"$@" /proc/self/fd/7 7> got',
    ):
        assert shell(log, script) == (0, "")
        assert is_sound(log, "got"), script
    assert (log.dir / "pipe").is_fifo() and (log.dir / "stdout").is_symlink()
    assert shell(log, '"$@" - >> got')[0] == 1, "behind other bytes, it cannot be restored"
    assert shell(log, '"$@" - | head -c 1 > got')[0] == 1
    code, said = shell(log, '"$@" - > /dev/full')
    assert code == 1 and "No space left" in said


def test_a_backup_replaces_only_a_backup(log):
    (log.dir / "all").mkdir()
    (log.dir / "link").symlink_to("notes")
    notes, of_all = log.dir / "notes", log.dir / "all/raft.backup"
    for file in notes, of_all:
        file.write_text("mine")
    assert log.zmqnet("backup", "copy").code == 0
    snapshot = max((log.dir / "alpha/raft").glob("snapshot-*"))
    for args, why in [
        (["notes"], "it is not a backup"),
        (["link"], "it is not a backup"),
        (["--all", "all"], "it is not a backup"),
        ([snapshot], "it is a part of a data directory"),
        ([snapshot.parent.with_name("lock")], "it is a part of a data directory"),
    ]:
        done = log.zmqnet("backup", *args, extra_env={"ZMQNET_FORCE": "no"})
        assert done.code == 1 and f"was not replaced, because {why}" in done.err, done
        assert "--force" in done.err
    assert "notes was not replaced, because it is not a backup" in result_of(
        start_call(log, "notes")
    )
    assert notes.read_text() == of_all.read_text() == "mine" and not temporaries(log)

    assert log.zmqnet("backup", "--force", "link").code == 0 and is_sound(log, notes)
    assert log.zmqnet("backup", "--force", "--all", "all").code == 0 and is_sound(log, of_all)
    for bytes_n in 0, 4, 5000:
        os.truncate(notes, bytes_n)
        assert log.zmqnet("backup", "notes").code == 0 and is_sound(log, notes)


def test_a_file_that_appears_during_a_backup_is_kept(log):
    log.pause("alpha")
    backup = log.spawn_zmqnet("backup", "-n", "alpha", "-t", "60s", "notes")
    wait_until(lambda: temporaries(log), 30, "the backup has begun")
    (log.dir / "notes").write_text("mine")
    log.resume("alpha")
    assert backup.wait(60) == 1 and (log.dir / "notes").read_text() == "mine"


def test_a_backup_follows_only_the_link_that_it_was_given(log):
    precious = log.dir / "precious"
    precious.write_text("mine")
    (log.dir / "monday.new").symlink_to("precious")
    (log.dir / "latest").symlink_to("monday")
    assert log.zmqnet("backup", "latest").code == 0
    assert (
        (log.dir / "latest").is_symlink()
        and is_sound(log, "monday")
        and precious.read_text() == "mine"
    )


@pytest.mark.parametrize(
    "make", [os.mkfifo, lambda path: path.symlink_to("precious")], ids=["pipe", "link"]
)
def test_a_link_of_another_user_is_refused(log, make):
    make(log.dir / "planted")
    try:
        os.lchown(log.dir / "planted", 65533, 65533)
    except OSError:
        pytest.skip("only root can give a file away")
    done = log.zmqnet("backup", "planted")
    assert (
        done.code == 1
        and "belongs to another user" in done.err
        and not (log.dir / "precious").exists()
    ), done
    if (log.dir / "planted").is_symlink():
        (log.dir / "precious").mkdir()
        done = log.zmqnet("backup", "planted/nightly")
        assert (
            done.code == 1
            and "belongs to another user" in done.err
            and not list((log.dir / "precious").iterdir())
        ), done


@pytest.mark.quick
def test_a_file_to_restore_is_checked(log):
    def refusal(name):
        done = log.zmqnet("serve", "-n", "alpha", "--data", "new", "--restore", name)
        assert done.code == 2, done
        return done.err

    assert log.zmqnet("backup", "copy").code == 0
    log.kill("alpha")
    os.mkfifo(log.dir / "pipe")
    assert "not a regular file" in refusal("pipe")
    assert "No such file" in refusal("nothing")
    (log.dir / "copy").chmod(0o666)
    assert "other users can change this file" in refusal("copy")
    (log.dir / "copy").chmod(0o600)
    flip(log.dir / "copy", 33)
    assert "copy is corrupt" in refusal("copy")


def test_a_backup_of_an_earlier_format_is_refused_untouched():
    with Tally(1) as log:
        copy, old = log.dir / "copy", EARLIER_BACKUP
        copy.touch(0o600)
        copy.write_bytes(old)
        assert "it uses storage format 7" in log.refusal("alpha", restore=copy)
        assert not is_sound(log, copy) and copy.read_bytes() == old


def test_a_backup_of_an_earlier_format_is_not_overwritten(log):
    copy, old = log.dir / "copy", EARLIER_BACKUP
    copy.write_bytes(old)
    assert log.zmqnet("backup", copy).code != 0 and copy.read_bytes() == old
    assert log.zmqnet("backup", "--force", copy).code == 0 and is_sound(log, copy)


@pytest.mark.limit(60)
def test_state_on_disk_that_is_ahead_of_the_wal():
    """As after failed writes, or a quarantine. Regression: the restored log lacks the state, or skips entries."""
    program = env.BUILD / "sqlite-replica"
    if not program.exists():
        pytest.skip("needs SQLite")
    with Log(2) as log:
        os.mkfifo(log.dir / "input")

        def start(name, *args):
            log.adopt(
                name,
                log.spawn("sh", "-c", 'exec "$@" 0<> input', "sh", program, log.path, name, *args),
            )

        def run(*statements, args=lambda name: [name]):
            for name in log.names:
                start(name, *args(name))
            log.wait_complete()
            for statement in statements:
                done = log.append(statement, via="alpha")
                assert done.code == 0, done
            for name in log.names:
                log.kill(name)

        run()
        copy_data(log.dir / "alpha" / "log", log.dir / "early")
        run("CREATE TABLE t (n)", *[f"INSERT INTO t VALUES ({n})" for n in range(5)])
        shutil.rmtree(log.dir / "alpha" / "log")
        (log.dir / "early").rename(log.dir / "alpha" / "log")
        start("alpha", "alpha")
        wait_until(
            lambda: shell(log, '"$@" -n alpha - > copy 2>&1')[0] == 0,
            20,
            "a backup without a leader",
        )
        log.kill("alpha")
        (log.dir / "copy").chmod(0o600)
        run("INSERT INTO t VALUES (5)", args=lambda name: [f"new-{name}", "copy"])


# ---- zmqnet_raft_backup() ----


def start_call(log, name, key="", timeout_ms=0):
    return log.spawn(build.program("backup.c"), log.path, key, log.dir / name, timeout_ms)


def result_of(call):
    assert call.wait(30) == 0, call.err.text()
    return call.out.text()


def temporaries(log):
    return list(log.dir.glob(".zmqnet-backup-*"))


@pytest.mark.quick
def test_the_call_works_with_keys_and_fails_without_a_leader():
    with Log(keyed=True) as log:
        log.begin(*log.names)
        log.wait_complete()
        index = log.append("one").json["index"]
        key = log.key_of("client")
        code, last = result_of(start_call(log, "copy", key)).split()
        assert code == "OK" and int(last) >= index and is_sound(log, "copy")
        good = (log.dir / "copy").read_bytes()
        log.kill("bravo")
        log.kill("charlie")
        assert result_of(start_call(log, "copy", key)).startswith(("ENOLEADER", "EUNKNOWN"))
        assert (log.dir / "copy").read_bytes() == good and not temporaries(log)


def test_call_that_fails_keeps_the_last_backup(log):
    assert result_of(start_call(log, "copy")).startswith("OK") and is_sound(log, "copy")
    good = (log.dir / "copy").read_bytes()
    os.mkfifo(log.dir / "pipe")
    assert result_of(start_call(log, "pipe")).startswith("EINVAL")
    assert "Is a directory" in result_of(start_call(log, "alpha"))
    assert "no/copy: the backup failed: No such file" in result_of(start_call(log, "no/copy"))
    assert "no/last: the backup failed: No such file" in result_of(
        start_call(log, 200 * "no/" + "last")
    )

    log.pause("alpha")
    assert result_of(start_call(log, "copy", timeout_ms=100)).startswith(("ENEVERSENT", "EUNKNOWN"))
    call = start_call(log, "copy")
    wait_until(lambda: temporaries(log), 20, "the call has begun")
    os.kill(call.pid, signal.SIGUSR1)
    assert result_of(call).startswith("ECLOSED")
    assert (log.dir / "copy").read_bytes() == good and not temporaries(log)


# Appends the words of each line of its input. While the file NAME.hold exists, a change of leadership blocks its callbacks.
WORDS = """
import asyncio, os, sys, time, zmqnet

class Words(list):
    def apply(self, entry): self.append(entry.body)
    def save(self): return b" ".join(self)
    def load(self, file): self[:] = file.read().split()

def on_leadership(term):
    print("term", term)
    while os.path.exists(name + ".hold"):
        time.sleep(0.01)

async def append(words):
    appends = (replica.append_async(word, timeout=1) for word in words)
    await asyncio.gather(*appends, return_exceptions=True)

name = sys.argv[1]
with zmqnet.Replica("peers.json", name, state=Words(), data_dir=name, on_leadership=on_leadership) as replica:
    for line in sys.stdin:
        asyncio.run(append(line.split()))
"""


@python.unsanitized
@pytest.mark.limit(120)
def test_a_backup_does_not_mix_a_new_state_with_overwritten_entries():
    """A deposed leader copies its uncommitted entries for a backup. Before it saves its state, it gets the new leader's snapshot."""
    with Log() as log:

        def start(*names):
            for name in names:
                log.adopt(name, python.start(log, WORDS, name))

        def status(name):
            return log.view(name)["logs"][0]

        def take_snapshot(name):
            log.zmqnet("backup", "-n", name, f"{name}.backup")
            return status(name)["snapshot_index"] > 0

        start(*log.names)
        log.wait_complete()
        deposed = wait_until(lambda: status("alpha")["leader"], 30, "a leader")
        others = [name for name in log.names if name != deposed]
        wait_until(log.procs[deposed].out.all, 30, "the program knows that it leads")
        hold = log.dir / f"{deposed}.hold"
        hold.touch()
        for name in others:
            log.procs[name].pause()
        log.procs[deposed].write(50 * "overwritten " + "\n")
        wait_until(lambda: not status(deposed)["leader"], 30, "the leader steps down")
        backup = log.spawn_zmqnet("backup", "-n", deposed, "copy")
        wait_until(
            lambda: (log.dir / deposed / "raft/snapshot.new").exists() or backup.code is not None,
            30,
            "the backup starts",
        )
        backup.signal(signal.SIGSTOP)
        log.procs[deposed].pause()
        appends_expire = time.monotonic() + 1

        for name in others:
            log.kill(name)
        start(*others)
        wait_until(
            lambda: log.append("committed", via=others[0]).code == 0, 30, "a new leader commits"
        )
        for name in others:  # so that they have only a snapshot to send after their restart
            wait_until(lambda: take_snapshot(name), 30, f"{name} takes a snapshot")
        for name in others:
            log.kill(name)
        start(*others)
        # Otherwise the replica would retry them at the new leader, and they would rightly commit.
        wait_until(lambda: time.monotonic() > appends_expire, 30, "the appends have expired")
        log.procs[deposed].signal(signal.SIGCONT)
        wait_until(lambda: status(deposed)["snapshot_index"] > 0, 30, "the snapshot arrives")
        for name in others:
            log.kill(name)

        backup.signal(signal.SIGCONT)
        hold.unlink()
        if backup.wait(60) != 0:  # on a busy machine, its request expires during the pause
            assert log.zmqnet("backup", "-n", deposed, "copy").code == 0
        log.kill(deposed)
        contents = (log.dir / "copy").read_bytes()
        assert not (b"committed" in contents and b"overwritten" in contents)
