/* SPDX-License-Identifier: MIT */
/*
 * The scheduled backups of one log at one replica, in a directory that may contain anything else.
 * A file is named after the log, the replica, the log id, its last entry and the time (UTC):
 *
 *     Shop-alpha-bed3fcca86fdcf9f-000000004711-20270104T031500Z.backup
 *
 *   1. A file belongs to the rotation only if both its name and its header say so. All other files
 *      are left alone, including the backups of other replicas and of other log ids. So neither a
 *      restore nor a log that was started empty removes a backup of the former log.
 *   2. A file is removed only after a backup with at least the same index is durable. A file with a
 *      higher index is not even counted. Such files exist after all machines were reverted to
 *      snapshots, and they contain writes that the log has lost.
 *   3. A backup with the same last entry as the new one is always removed, so that an idle log
 *      keeps its older backups.
 *   4. Beyond that, the lowest indexes are removed until `keep` files remain. The times in the
 *      names do not decide the order, because the clock may be wrong.
 *   5. After a restart, only the clock can tell whether a backup is due. If the clock is wrong at
 *      each start, each start takes a backup. Such a backup therefore replaces a file from less
 *      than one interval before or after its own time, instead of the oldest file. If there is
 *      none, it replaces the latest file whose time contradicts the order of the indexes.
 *   6. A rotation that is cancelled removes no further file, because it may have been blocked for
 *      so long that its listing contains the files of a successor.
 *
 * The functions block. Those that return an int return 0, or -1 with errno.
 */
#ifndef ZN_LOG_BACKUP_ROTATION_H
#define ZN_LOG_BACKUP_ROTATION_H

#include <limits.h>
#include <stdatomic.h>
#include <stdint.h>

struct zn_rotation {
    int directory_fd;
    const char *log, *replica;
    uint64_t log_id;
    uint32_t interval_s, keep;
    atomic_bool is_cancelled;
};

struct zn_rotated_file {
    uint64_t index, term; /* of the backup's last entry */
    uint64_t time_s;      /* when the backup was written, in seconds since 1970 */
};

void zn_rotation_name(const struct zn_rotation *rotation, struct zn_rotated_file file,
                      char name[NAME_MAX + 1]);

/* Chooses a name for an unfinished backup that no other attempt uses. First removes a file that an
 * earlier attempt has left, so that crashes do not fill the directory. */
[[nodiscard]] int zn_rotation_begin(const struct zn_rotation *rotation,
                                    char temporary[NAME_MAX + 1]);

/* Finds the file with the highest index up to `index_max`. Its index is 0 if there is none. */
int zn_rotation_find_newest(const struct zn_rotation *rotation, uint64_t index_max,
                            struct zn_rotated_file *newest);

/* Removes the files that `added` makes unnecessary. The contents and the name of `added` must be
 * durable. `is_timed_by_clock` selects rule 5. */
int zn_rotation_prune(const struct zn_rotation *rotation, struct zn_rotated_file added,
                      bool is_timed_by_clock);

#endif
