/* SPDX-License-Identifier: MIT */
/*
 * How a data directory divides the space of its disk. The rules are ours, and are a pure function.
 *
 *     |<------------------------- available -------------------------->|
 *     | WAL in use | room | slack | reserve                            |
 *                         ^       ^
 *                         |       the WAL stops growing here
 *                         leaders stop appending commands here
 *
 *   1. The reserve is what compaction needs. A snapshot is written beside the one that it replaces,
 *      so the largest snapshot must fit a second time. The states may also have grown by as much as
 *      the entries that no snapshot covers yet, and no segment of a shared WAL is free before most
 *      logs have saved that growth.
 *   2. The slack takes the entries that are still on their way when the room runs out, and those
 *      that are appended without room: membership changes, votes and the no-ops of new leaders.
 *   3. Compaction starts when it could free more than the room that is left. So the fuller a disk
 *      is, the more snapshots it takes. Compaction also starts if the longest entry no longer fits,
 *      because that would soon be reported as a shortage.
 *   4. The reserve is given up for entries that cannot commit without this replica, because the
 *      log could otherwise neither elect a leader nor change its members. That happens only if
 *      something else has filled the disk, or a state has grown faster than its entries.
 *
 * All figures are for the whole directory, because its logs share one WAL and one disk.
 */
#ifndef ZN_DISK_DRIVER_BUDGET_H
#define ZN_DISK_DRIVER_BUDGET_H

#include "disk/files/wal.h"

struct zn_disk_facts {
    /* The free space of the disk, plus the files of the WAL. Snapshots that are being written count
     * as free, because the snapshots that they replace will be deleted. */
    uint64_t available_bytes;
    struct zn_wal_usage wal;
    /* largest_snapshot_bytes, all_snapshots_bytes and uncovered_bytes count only the running
     * logs. */
    uint64_t largest_snapshot_bytes;
    uint64_t all_snapshots_bytes;
    uint64_t uncovered_bytes; /* the size of the records that no snapshot covers */
    uint64_t wanted_bytes;    /* the room that a new log is waiting for; or 0 */
    bool may_spend_reserve;   /* the reserve may be used for entries (rule 4) */
};

struct zn_disk_budget {
    uint64_t room_bytes;
    /* The room for new logs. It is room_bytes minus a margin, without which the logs would have to
     * compact all the time. */
    uint64_t new_logs_bytes;
    uint64_t reserve_bytes;
    /* The reserve, the slack and the margin. Scheduled backups leave a multiple of this free. */
    uint64_t needed_bytes;
    uint64_t wal_bytes_max;       /* the limit on the segments in use; 0: there is no limit */
    uint64_t snapshots_bytes_max; /* the limit on all snapshots being written at one time */
    /* The limit on wasted space, which is the space that taking snapshots or moving records out of
     * the WAL could free. Above this limit, compaction starts (rule 3). */
    uint64_t garbage_bytes_max;
};

struct zn_disk_budget zn_disk_budget(const struct zn_disk_facts *facts);

#endif
