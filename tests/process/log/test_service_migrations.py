# SPDX-License-Identifier: MIT
"""Upgrades of a service in C (support/purse.c), and what an operator sees of them."""

import concurrent.futures
import contextlib
import shutil

import pytest

from support import disks
from support.purse import NOT_YET, Purse
from support.wait import wait_until

pytestmark = pytest.mark.limit(180)

RESULT_GONE = 410
REASON = "the exchange rate is missing"


def purse_with_100_euros(purse, **variables):
    purse.deploy(1, **variables)
    assert purse.do("1 deposit 100") == "100 EUR"


# ---- upgrades that succeed ----


@pytest.mark.quick
def test_a_sole_replica_runs_the_migrations_of_a_skipped_release_once():
    with Purse() as purse:
        purse_with_100_euros(purse)
        purse.do("1 fill 3000")  # the difference needs several entries
        purse.deploy(3)
        assert purse.do("3 deposit 5") == "10005 ct"
        purse.kill("alpha")
        purse.deploy(3)
        assert purse.balance() == "10005 ct" and purse.migrations() == [2, 3]
        status = purse.status("alpha")
        assert (status["standing"], status["standing_reason"]) == ("executing", "")
        assert (status["data_version"], status["release_version"]) == (3, 3)
        assert purse.codes() == []


def test_a_new_installation_runs_no_migration():
    with Purse(3) as purse:
        purse.deploy(3)
        assert purse.do("3 deposit 5") == "5 ct" and purse.migrations() == []


def test_a_rolling_deploy_migrates_at_its_first_step():
    with Purse(3) as purse:
        purse_with_100_euros(purse)
        waited = purse.deploy(2, "charlie")
        assert "warning" in waited.err and "alpha" in waited.err and "bravo" in waited.err
        assert purse.do("2 deposit 1") == purse.balance() == "10001 ct"

        purse.reports("upgrade_pending", "alpha", "The data has version 2", needs_person=False)
        purse.wait_codes(("upgrade_pending", "alpha"), ("upgrade_pending", "bravo"))
        health, shown = purse.health(), purse.zmqnet("status")
        assert (health["verdict"], health["may_fail"], shown.code) == ("degraded", 0, 0)
        assert health["summary"].startswith("Writes continue, but another failure may stop them.")
        assert shown.out.count("ready, release: outdated") == 2
        assert purse.probes("alpha") == [200, 200]

        purse.deploy(1, "alpha")  # an outdated replica can be restarted
        assert purse.append("2 deposit 1", via="alpha").json["reply"] == "10002 ct"
        purse.deploy(2, "alpha")
        assert purse.deploy(2, "bravo").err == ""
        assert purse.codes() == [] and purse.health()["may_fail"] == 1
        purse.kill("charlie")
        assert purse.do("2 deposit 1") == "10003 ct" and purse.migrations() == [2]


def test_members_that_are_upgraded_together_migrate_once_although_one_is_down():
    with Purse(3) as purse:
        purse_with_100_euros(purse)
        purse.kill("bravo")
        purse.launch(3, "alpha", "charlie")
        for name in "alpha", "charlie":
            purse.wait_standing(name, "executing")
        assert purse.do("3 deposit 1") == "10001 ct"
        purse.deploy(2, "bravo")
        purse.wait_codes(("upgrade_pending", "bravo"))
        assert purse.migrations() == [2, 3]


def test_a_running_migration_shows_its_progress():
    with Purse(3) as purse:
        purse_with_100_euros(purse)
        purse.do("1 fill 500")
        purse.launch(3, "bravo", fault="hold")
        wait_until(lambda: purse.migrations() == [2, 3], 60, "the migration is held")
        problem = purse.reports("migrating", "bravo", "migration 3", needs_person=False)
        wait_until(lambda: purse.status("bravo")["migration_rows"] >= 500, 30, "rows are counted")
        status = purse.status("bravo")
        assert (status["migration"], status["migration_phase"]) == (3, "migrating")
        assert "migration 3" in problem["text"]
        assert f"{status['migration_rows']} records" in purse.health()["summary"]
        purse.wait_codes(("migrating", "bravo"))
        assert "not ready, release: migrating" in purse.zmqnet("status").out
        assert purse.probes("bravo") == [200, 503]
        metrics = purse.web.get("bravo", "/metrics").text
        assert 'zmqnet_service_standing{log="purse",standing="migrating"} 1\n' in metrics
        assert 'zmqnet_log_migration{log="purse"} 3\n' in metrics
        assert purse.zmqnet("wait", "--log", "-t", "1s").code != 0

        # A command waits for the migration, and learns the reason if its time runs out.
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            waiting = pool.submit(purse.append, "3 deposit 7", "-t", "60s")
            wait_until(
                lambda: purse.append("1 deposit 7", "-t", "2s").json.get("code") == NOT_YET,
                30,
                "a command is refused",
            )
            assert not waiting.done()
            purse.fix()
            assert waiting.result().json["reply"] == "10007 ct"


# ---- releases that do not fit the data ----


def test_a_release_without_the_core_never_runs_on_migrated_data():
    with Purse(3) as purse:
        purse.deploy(1, no_core=1)
        purse.do("1 deposit 100")
        purse.launch(2, "alpha")
        wait_until(purse.migrations, 60, "the migration has run")
        assert purse.do("2 deposit 5") == "10005 ct"
        for name in "bravo", "charlie":
            purse.reports("cannot_apply", name)
            assert purse.procs[name].err.matching("has been migrated to a later version")

        purse.launch(1, "alpha", no_core=1)  # which loads the snapshot of its clean stop
        purse.reports("cannot_apply", "alpha")
        assert not purse.append("1 deposit 1", "-t", "2s").json["ok"]
        assert purse.zmqnet("query", "balance", "-t", "2s").code != 0
        purse.deploy(2)
        assert purse.balance() == "10005 ct"


def test_a_rolling_deploy_continues_past_releases_without_the_core():
    """A product's first release often has no core, because it has no migration yet."""
    with Purse(3) as purse:
        purse.deploy(1, no_core=1)
        purse.do("1 deposit 100")
        purse.launch(2, "alpha")
        for name in "bravo", "charlie":
            purse.reports("cannot_apply", name, remedy="Install the new release")
        purse.wait_codes(("cannot_apply", "bravo"), ("cannot_apply", "charlie"))
        done = purse.zmqnet("wait", "--log", "-t", "60s", seconds=90)
        assert done.code == 0 and "bravo has not been upgraded yet" in done.err, done

        purse.kill("alpha")  # without a release that executes, the wait must fail
        purse.reports("no_release", remedy="Start a release that has the migrations")
        assert purse.zmqnet("wait", "--log", "-t", "1s").code != 0

        purse.deploy(2, "alpha")
        assert "charlie has not been upgraded yet" in purse.deploy(2, "bravo").err
        assert purse.do("2 deposit 5") == "10005 ct"
        assert "upgraded" not in purse.deploy(2, "charlie").err
        purse.wait_codes()


def test_writes_stop_while_only_outdated_releases_run():
    with Purse(3) as purse:
        purse_with_100_euros(purse)
        purse.deploy(2, "alpha")
        purse.kill("alpha")
        purse.reports("no_release", remedy="version 2", needs_person=True)
        purse.wait_codes(
            ("no_release", ""),
            ("machine_down", "alpha"),
            ("upgrade_pending", "bravo"),
            ("upgrade_pending", "charlie"),
        )
        wait_until(lambda: purse.probes("bravo") == [200, 503], 30, "bravo is not ready")
        assert not purse.append("1 deposit 1", "-t", "1s").json["ok"]
        purse.launch(2, "bravo")
        purse.wait_standing("bravo", "executing")
        assert purse.balance() == "10000 ct"


def test_a_sole_replica_refuses_data_of_a_later_version():
    with Purse() as purse:
        purse_with_100_euros(purse)
        purse.deploy(2)
        assert "version 2" in purse.refusal(1)
        purse.deploy(2)
        assert purse.balance() == "10000 ct"


def test_a_refused_release_keeps_voting_if_the_other_machine_needs_it():
    with Purse(2) as purse:
        purse_with_100_euros(purse)
        purse.launch(3, "alpha", forgotten=1)
        purse.reports("release_refused", "alpha", "version 1", needs_person=True)
        purse.wait_codes(("release_refused", "alpha"))
        assert purse.do("1 deposit 1") == "101 EUR" and purse.migrations() == []


# ---- migrations that fail ----


def test_a_sole_replica_exits_after_a_failure_and_can_go_back():
    with Purse() as purse:
        purse_with_100_euros(purse)
        error = purse.refusal(3, fault="fail", release="bad")
        assert REASON in error and "migration 3" in error
        purse.deploy(1)
        assert purse.do("1 deposit 20") == "120 EUR"
        purse.deploy(3, release="corrected")
        assert purse.do("3 deposit 300") == "12300 ct"


def test_the_old_release_takes_over_after_a_failure():
    with Purse(3) as purse:
        purse_with_100_euros(purse)
        purse.launch(2, "alpha", fault="fail", release="bad")
        problem = purse.reports("migration_failed", "alpha", REASON, needs_person=True)
        assert "zmqnet retry --log-name purse migration" in problem["remedy"]
        purse.wait_standing("alpha", "failed")
        assert purse.do("1 deposit 20") == "120 EUR"
        purse.wait_codes(("migration_failed", "alpha"))
        assert purse.health()["verdict"] == "degraded" and purse.zmqnet("status").code == 0
        assert purse.probes("alpha") == [200, 503]
        assert purse.status("alpha")["migration_retry_us"] > 0
        waited = purse.zmqnet("wait", "--log", "-t", "3s")
        assert waited.code != 0 and REASON in waited.err and "--timeout" not in waited.err

        assert REASON in purse.deploy(1, "bravo").err  # a deploy that goes back may begin anywhere
        purse.deploy(2, "charlie", release="corrected")
        assert purse.do("2 deposit 300") == "12300 ct" and purse.migrations() == [2, 2]


def test_a_failure_at_all_members_is_an_outage_until_it_is_retried():
    with Purse(3) as purse:
        purse_with_100_euros(purse)
        purse.launch(2, fault="fail")
        purse.reports("no_release", remedy="corrected release", needs_person=True)
        purse.wait_codes(("no_release", ""), *(("migration_failed", n) for n in purse.names))
        assert purse.migrations() == [2] and len(purse.running()) == 3
        purse.fix()
        retried = purse.zmqnet("retry", "migration")
        assert retried.code == 0, retried
        wait_until(lambda: purse.migrations() == [2, 2], 30, "the back-off of a minute has ended")
        purse.wait_complete()
        assert purse.balance() == "10000 ct"
        assert purse.zmqnet("retry", "migration").code != 0


def test_a_migration_that_kills_its_process_backs_off_after_two_attempts():
    with Purse(3) as purse:
        purse_with_100_euros(purse)
        for euros in 101, 102:
            purse.launch(2, "alpha", fault="crash")
            assert purse.procs["alpha"].wait(60) != 0
            assert purse.do("1 deposit 1") == f"{euros} EUR"
        purse.launch(2, "alpha", fault="crash")
        purse.reports("migration_failed", "alpha", needs_person=True)
        assert purse.do("1 deposit 1") == "103 EUR" and purse.migrations() == [2, 2]
        purse.fix()
        assert purse.zmqnet("retry", "migration").code == 0
        purse.wait_complete()
        assert purse.balance() == "10300 ct"


# ---- calls and work from before a migration ----


def test_calls_timers_and_keys_of_an_older_meaning_are_never_misread():
    with Purse() as purse:
        purse_with_100_euros(purse, zmqnet_paused=1)
        purse.do("1 later 3")
        assert purse.do("1 deposit 20 key") == "120 EUR"
        assert purse.attempt("2 deposit 5")["code"] == NOT_YET
        assert "deposit" in purse.refusal(2, fault="forget", release="bad")
        assert "local variable" in purse.refusal(2, fault="local", release="worse")

        purse.deploy(3)
        wait_until(lambda: purse.balance() == "12300 ct", 30, "the converted timer has fired")
        assert purse.attempt("1 deposit 5")["code"] == NOT_YET
        assert purse.attempt("0 deposit 5")["code"] == NOT_YET
        assert purse.attempt("3 deposit 2000 key")["code"] == RESULT_GONE
        assert purse.do("1 fill 0") == "12300 ct"  # its meaning has not changed
        assert purse.do("2 deposit 5 new") == purse.do("2 deposit 5 new") == "12305 ct"


# ---- space ----


def test_a_full_store_can_be_migrated_unless_it_grows():
    with Purse() as purse:
        purse.deploy(1)
        purse.do("1 deposit 0")  # in cents, any other balance would need more digits
        purse.do("1 fill 2000")
        purse.variables["bytes_max"] = 1 << 20
        purse.deploy(1, release="another")
        assert not purse.attempt("1 fill 1")["ok"]
        assert "limit" in purse.refusal(2, fault="grow", release="bad")
        purse.deploy(2)
        assert purse.do("2 purge") == "0 ct"


def test_the_last_two_backups_from_before_a_migration_are_kept_and_restore():
    with Purse() as purse:
        purse_with_100_euros(purse)
        purse.deploy(2)
        (first,) = purse.backups()
        saved = shutil.copy(first, purse.dir / "saved")
        purse.do("2 deposit 1")
        purse.deploy(3)
        assert len(purse.backups()) == 2 and first in purse.backups()
        purse.deploy(4)
        assert len(purse.backups()) == 2 and not first.exists()

        purse.deploy(1, zmqnet_data="back", zmqnet_restore=saved)
        assert purse.balance() == "100 EUR"
        purse.deploy(3, zmqnet_data="forward", zmqnet_restore=saved)
        assert purse.balance() == "10000 ct"


@pytest.mark.needs("loop devices")
def test_a_full_disk_fails_the_attempt_and_leaves_no_partial_backup():
    with Purse() as purse:
        purse_with_100_euros(purse)
        purse.do("1 fill 2000")
        with disks.file_system(purse.dir / "alpha", "upgrades") as disk:
            (disk / "lost+found").rmdir()
            with disks.nearly_full(disk):
                assert "No space left" in purse.refusal(2, release="first")
            assert purse.backups() == []
            purse.deploy(2, release="second")
            assert purse.balance() == "10000 ct" and len(purse.backups()) == 1


@pytest.mark.needs("loop devices")
@pytest.mark.parametrize("count, no_backup", [(1, 0), (1, 1), (3, 0)])
def test_a_result_that_the_disks_cannot_take_fails_the_attempt_before_it_is_written(
    count, no_backup
):
    with Purse(count) as purse, contextlib.ExitStack() as stack:
        upgraded = purse.names[-1]
        tight = [
            stack.enter_context(disks.file_system(purse.dir, name, mib=200))
            for name in purse.names[:2]
        ]
        for disk in tight:
            (disk / "lost+found").rmdir()
        purse_with_100_euros(purse)
        for _ in range(10):
            purse.do("1 fill 2000")
        purse.deploy(1)  # a clean stop compacts the log
        with contextlib.ExitStack() as filled:
            for disk in tight:
                filled.enter_context(disks.nearly_full(disk, free_mib=40))
            purse.deploy(1)  # each replica measures its disk at once
            assert purse.do("1 deposit 0") == "100 EUR"
            if count == 1:
                assert "more must be free" in purse.refusal(2, no_backup=no_backup)
                purse.deploy(1)
            else:
                purse.launch(2, upgraded)
                purse.reports("migration_failed", upgraded, "more must be free", needs_person=True)
            assert purse.do("1 deposit 1") == "101 EUR"
            assert not list(purse.dir.glob("*/upgrades/*"))
        purse.deploy(2, release="with room")
        assert purse.balance() == "10100 ct"


def test_a_backup_that_cannot_be_written_fails_the_attempt_unless_it_is_skipped():
    with Purse() as purse:
        purse_with_100_euros(purse)
        (purse.dir / "alpha/upgrades").touch()
        assert "upgrades" in purse.refusal(2, release="careful")
        purse.deploy(1)
        assert purse.do("1 deposit 1") == "101 EUR"
        purse.deploy(2, no_backup=1)
        assert purse.balance() == "10100 ct"
