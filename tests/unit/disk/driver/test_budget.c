/* SPDX-License-Identifier: MIT */
#include "unit.h"

#include "disk/driver/budget.h"

#define MIB (UINT64_C(1) << 20)

/* The slack is two segments and 2 MiB, so 10 MiB. */
static const struct zn_disk_facts small_disk = {
    .available_bytes = 100 * MIB,
    .wal = {.used_bytes = 20 * MIB, .closed_bytes = 16 * MIB, .segment_bytes = 4 * MIB},
    .largest_snapshot_bytes = 5 * MIB,
    .all_snapshots_bytes = 60 * MIB,
    .uncovered_bytes = 18 * MIB,
};

TEST(the_reserve_has_the_largest_snapshot_and_the_growth_of_all_states)
{
    const struct zn_disk_budget budget = zn_disk_budget(&small_disk);
    assert_int_equal(budget.reserve_bytes, 23 * MIB);
    assert_int_equal(budget.room_bytes, (100 - 20 - 23 - 10) * MIB);
    assert_int_equal(budget.garbage_bytes_max, budget.room_bytes);
    assert_int_equal(budget.new_logs_bytes, budget.room_bytes - 20 * MIB);
}

TEST(the_wal_can_still_grow_when_the_room_has_just_run_out)
{
    struct zn_disk_facts facts = small_disk;
    facts.available_bytes -= zn_disk_budget(&facts).room_bytes;
    const struct zn_disk_budget budget = zn_disk_budget(&facts);
    assert_int_equal(budget.room_bytes, 0);
    assert_true(budget.wal_bytes_max >= facts.wal.used_bytes + 2 * facts.wal.segment_bytes);
    assert_true(budget.snapshots_bytes_max >= budget.reserve_bytes);
}

TEST(the_wal_takes_the_reserve_only_if_the_log_cannot_continue_otherwise)
{
    struct zn_disk_facts facts = small_disk;
    facts.available_bytes = facts.wal.used_bytes + MIB;
    assert_in_range(zn_disk_budget(&facts).wal_bytes_max, 1, facts.wal.used_bytes);
    facts.may_spend_reserve = true;
    assert_int_equal(zn_disk_budget(&facts).wal_bytes_max, 0);
    assert_int_equal(zn_disk_budget(&facts).room_bytes, 0);
}

TEST(a_few_records_are_worth_compacting_only_if_the_wal_is_full)
{
    struct zn_disk_facts facts = small_disk;
    facts.available_bytes = 30 * MIB;
    assert_int_equal(zn_disk_budget(&facts).garbage_bytes_max, MIB);
    facts.wal.is_full = true;
    assert_int_equal(zn_disk_budget(&facts).garbage_bytes_max, 0);
}

TEST(a_waiting_log_causes_compaction_only_if_it_then_fits)
{
    struct zn_disk_facts facts = small_disk;
    const struct zn_disk_budget idle = zn_disk_budget(&facts);
    facts.wanted_bytes = idle.new_logs_bytes + facts.wal.closed_bytes + facts.uncovered_bytes;
    assert_int_equal(zn_disk_budget(&facts).garbage_bytes_max, MIB);
    facts.wanted_bytes++;
    assert_int_equal(zn_disk_budget(&facts).garbage_bytes_max, idle.garbage_bytes_max);
}

TEST(short_segments_during_a_snapshot_make_no_room)
{
    struct zn_disk_facts facts = small_disk;
    facts.wal.segment_bytes = MIB / 4;
    assert_int_equal(zn_disk_budget(&facts).room_bytes, zn_disk_budget(&small_disk).room_bytes);
}
