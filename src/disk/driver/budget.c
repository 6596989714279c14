/* SPDX-License-Identifier: MIT */
#include "disk/driver/budget.h"

#include "base/hook.h"
#include "base/limits.h"
#include "disk/driver/limits.h"

ZN_HOOKED(zn_disk_budget);

/* The slack also has two segments. One is preallocated ahead of its use, and the other takes the
 * entries of rule 2. This part is for the growth of the state by those entries. Growth counts
 * twice, because it is both in the latest snapshot and in the reserve for the next one. */
#define SLACK_BYTES_MIN (2u << 20)
/* A new log leaves this fraction of the directory's space as room, within these bounds. */
#define MARGIN_DIVISOR 8
#define MARGIN_BYTES_MIN (4 * ZN_RAFT_ENTRY_BYTES_MAX)
#define MARGIN_BYTES_MAX ZN_SHARDS_WAL_BYTES

static uint64_t larger(uint64_t a, uint64_t b) { return a > b ? a : b; }

static uint64_t smaller(uint64_t a, uint64_t b) { return a < b ? a : b; }

static uint64_t less(uint64_t bytes, uint64_t taken) { return bytes - smaller(bytes, taken); }

static uint64_t garbage_bytes_max(const struct zn_disk_facts *facts,
                                  const struct zn_disk_budget *budget, uint64_t margin_bytes)
{
    if (facts->wal.is_full)
        return 0;
    uint64_t compacted_room = budget->room_bytes + facts->wal.closed_bytes + facts->uncovered_bytes;
    bool lets_new_log_in = budget->new_logs_bytes < facts->wanted_bytes &&
                           facts->wanted_bytes <= less(compacted_room, margin_bytes);
    bool is_urgent = lets_new_log_in || budget->room_bytes < ZN_RAFT_ENTRY_BYTES_MAX;
    /* A few records, such as the no-ops of new leaders, are not worth a huge snapshot. */
    return larger(facts->wal.segment_bytes / 4, is_urgent ? 0 : budget->room_bytes);
}

struct zn_disk_budget zn_disk_budget(const struct zn_disk_facts *facts)
{
    const struct zn_wal_usage *wal = &facts->wal;
    uint64_t unused_bytes = less(facts->available_bytes, wal->used_bytes);
    /* New segments are shorter while a snapshot that is being written fills the disk. The slack
     * must not shrink with them, because they grow again when the old snapshot is deleted. */
    uint64_t segment_bytes =
        larger(wal->segment_bytes, zn_wal_segment_bytes(facts->available_bytes));
    uint64_t slack_bytes = larger(wal->next_bytes, segment_bytes) + segment_bytes + SLACK_BYTES_MIN;
    uint64_t margin_bytes = (facts->available_bytes + facts->all_snapshots_bytes) / MARGIN_DIVISOR;
    margin_bytes = smaller(larger(margin_bytes, MARGIN_BYTES_MIN), MARGIN_BYTES_MAX);

    struct zn_disk_budget budget = {0};
    budget.reserve_bytes =
        larger(facts->largest_snapshot_bytes + facts->uncovered_bytes, wal->move_reserve_bytes);
    budget.room_bytes = less(unused_bytes, budget.reserve_bytes + slack_bytes);
    budget.new_logs_bytes = less(budget.room_bytes, margin_bytes);
    budget.needed_bytes = budget.reserve_bytes + slack_bytes + margin_bytes;
    budget.snapshots_bytes_max = less(unused_bytes, wal->recyclable_bytes + slack_bytes);
    budget.garbage_bytes_max = garbage_bytes_max(facts, &budget, margin_bytes);
    if (!facts->may_spend_reserve)
        budget.wal_bytes_max = larger(less(facts->available_bytes, budget.reserve_bytes), 1);
    return budget;
}
