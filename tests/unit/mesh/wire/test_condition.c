/* SPDX-License-Identifier: MIT */
#include "unit.h"

#include <string.h>

#include "mesh/wire/status_fields.h"

TEST(every_cause_has_its_own_name_and_an_action)
{
    ZN_EACH_CAUSE (cause, UINT64_MAX) {
        const struct zn_condition_row *row = zn_condition_row(cause);
        assert_int_not_equal(row->action, ZMQNET_ACTION_NONE);
        assert_int_equal(row->action == ZMQNET_ACTION_WAIT, row->patience_s == UINT32_MAX);
        for (enum zn_condition_cause other = 0; other < cause; other++)
            assert_string_not_equal(zn_condition_row(other)->name, row->name);
    }
}

/* Replicas of different releases read each other's conditions. */
TEST(the_bits_of_the_causes_never_change)
{
    static const char recorded[] =
        "yielded halted conflict directory_removed disk_overflowed disk_failed blocked "
        "replay_diverged diverged disputed stopped_outdated cannot_apply stuck save_stuck stopping "
        "suspended not_set_up no_majority rejoining no_leader no_role shards_unavailable behind "
        "shards_behind migration_failed release_refused outdated migrating awaits_migration "
        "indexing starting importing slow_transaction short_of_space program query_suspended "
        "removed superseded machine_directory_removed machine_file_failed join_blocked must_reopen "
        "joining restore_blocked split cloned system_log_failed system_log_leaderless "
        "system_log_lost ";
    char names[2048] = "", *end = names;
    ZN_EACH_CAUSE (cause, UINT64_MAX)
        end = stpcpy(stpcpy(end, zn_condition_row(cause)->name), " ");
    assert_memory_equal(names, recorded, strlen(recorded));
}

TEST(each_cause_takes_abilities_away_and_the_first_is_the_main_one)
{
    struct zn_condition condition = {.can = ZN_CAN_ALL};
    assert_string_equal(zmqnet_condition_name(condition.causes), "fit");
    zn_condition_add(&condition, ZN_CONDITION_OUTDATED);
    zn_condition_add(&condition, ZN_CONDITION_NO_LEADER);
    assert_int_equal(condition.can, ZMQNET_CAN_VOTE | ZMQNET_CAN_STORE);
    assert_string_equal(zmqnet_condition_name(condition.causes), "no_leader");
}

TEST(a_cause_of_a_later_version_is_ignored)
{
    constexpr uint64_t LATER = UINT64_C(1) << 63U;
    assert_string_equal(zmqnet_condition_name(LATER), "?");
    assert_string_equal(zmqnet_condition_name(LATER | ZN_BECAUSE(STUCK)), "stuck");
    assert_string_equal(zn_condition_text(zn_condition_main_cause(LATER), "alpha").text,
                        "alpha is not ready");
}

TEST(only_a_status_without_a_condition_gets_a_derived_one)
{
    struct zmqnet_raft_status logs[2] = {
        {.leader = "alpha", .standing = "outdated", .ready = true}};
    zn_status_default_strings(&logs[0]);
    logs[1] = logs[0];
    logs[1].can = ZN_CAN_ALL;
    zmqnet_status status = {
        .logs = logs, .logs_n = 2, .cluster_problem_code = ZMQNET_PROBLEM_SUPERSEDED};
    zn_condition_derive(&status);
    assert_int_equal(logs[0].condition, ZN_BECAUSE(OUTDATED));
    assert_int_equal(logs[0].can, ZN_CAN_ALL & ~(uint32_t)ZMQNET_CAN_EXECUTE);
    assert_int_equal(logs[1].condition, 0);
    assert_int_equal(status.cluster_condition, ZN_BECAUSE(SUPERSEDED));
}
