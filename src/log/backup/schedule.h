/* SPDX-License-Identifier: MIT */
/*
 * The scheduled backups of one log at one replica (the option `backups` of zmqnet_raft.h). The loop
 * decides when a backup is due, and starts a thread that takes it. Between two backups on a disk of
 * their own, the loop starts such a thread regularly to check that the disk is still mounted.
 *
 * Each file of this layer calls only files further down:
 *
 *   choice.c       which backup of a directory a recovery takes
 *   schedule.c     when a backup is due, and whether it leaves the log enough disk space
 *   search.c       whether a directory has any backup of a log
 *   mount.c        whether the disk of the backups is still mounted
 *   rotation.c     the names of the scheduled backups, and which of them are removed
 *   client.c       fetches and verifies one backup, also for `zmqnet backup`
 *   overwrite.c    which existing file a backup or an export may replace
 *   destination.c  replaces a file atomically, or writes a stream
 *
 * A running replica measures the interval with its monotonic clock. The wall clock is needed only
 * after a start, to find the age of the newest backup.
 *
 * The directory may be on a share that hangs in any call, for any time. Only the backup's thread
 * accesses the directory, and nobody waits for that thread without a deadline. The thread holds the
 * replica while it uses the node or writes to the data directory, and never accesses the directory
 * of the backups meanwhile. So the schedule can be stopped whenever the replica is not held. A
 * thread that outlives its schedule only removes its own unfinished file, and frees the schedule.
 */
#ifndef ZN_LOG_BACKUP_SCHEDULE_H
#define ZN_LOG_BACKUP_SCHEDULE_H

#include <limits.h>

#include "zmqnet_raft.h"

struct zn_backup_schedule;

/* Parses "DIR[,every=DURATION][,keep=N]". White space around each part, and the case of the names,
 * do not matter. Copies DIR to `dir`, and points schedule->dir to it. Returns 0, or ZMQNET_EINVAL
 * with `diag`. */
int zn_backup_schedule_parse(const char *text, char dir[PATH_MAX],
                             struct zmqnet_backup_schedule *schedule, struct zmqnet_diag *diag);

/* Checks and copies options->backups, options->data_dir and options->name. Does not access the
 * backup directory, because a missing volume must not keep the replica from starting. Returns 0, or
 * the code of `diag`. */
int zn_backup_schedule_open(struct zn_backup_schedule **schedule, zmqnet_node *node,
                            const struct zmqnet_raft_options *options, struct zmqnet_diag *diag);

/* What the loop knows about the log at this replica. */
struct zn_backup_facts {
    uint64_t now_us;
    bool keeps_state;
    bool is_ready;
    uint64_t log_id; /* 0 until the replica belongs to a log */
    uint64_t applied_index;
    uint64_t needed_bytes; /* the free space that the data directory needs on its disk */
};

/* Starts a backup if one is due. Call it in the loop, every ZN_RAFT_HEARTBEAT_US. */
void zn_backup_schedule_tick(struct zn_backup_schedule *schedule,
                             const struct zn_backup_facts *facts);

/* Takes one backup in the calling thread, and removes the files that it makes unnecessary. It is
 * for a schedule that gets no ticks. Blocks. Returns 0 once the backup is durable, or else the code
 * of `diag`. */
int zn_backup_schedule_take(struct zn_backup_schedule *schedule,
                            const struct zn_backup_facts *facts, struct zmqnet_diag *diag);

/* Sets `backup_index` and `backup_overdue`. Any thread. */
void zn_backup_schedule_describe(const struct zn_backup_schedule *schedule,
                                 struct zmqnet_raft_status *status);
/* Returns why the last backup has failed, or "". Only the loop may call this function. */
const char *zn_backup_schedule_error(const struct zn_backup_schedule *schedule);

/* Cancels a backup in progress. Waits for the directory for at most ZN_BACKUP_CLEANUP_US. Call it
 * after the last tick, and before the node is freed or the data directory is unlocked. */
void zn_backup_schedule_stop(struct zn_backup_schedule *schedule);
/* Frees a schedule that has been stopped. */
void zn_backup_schedule_free(struct zn_backup_schedule *schedule);

#endif
