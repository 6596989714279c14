/* SPDX-License-Identifier: MIT */
/*
 * Takes a snapshot. This module decides when, asks the log store to create the file, lets
 * log/apply/capture.h fill the file, and publishes it.
 */
#ifndef ZN_LOG_GROUP_SNAPSHOT_TAKE_H
#define ZN_LOG_GROUP_SNAPSHOT_TAKE_H

#include "disk/driver/logstore.h"

struct zn_group;

/* Takes a snapshot once `index` is applied. Does nothing if a snapshot is already in progress, so
 * the caller must ask again if that snapshot turns out to be too old. No snapshot begins while the
 * replayer is running. */
void zn_snapshot_take_request(struct zn_group *group, uint64_t index);
/* Like zn_snapshot_take_request(), but does nothing unless the snapshot can begin at once. */
void zn_snapshot_take_for_repair(struct zn_group *group, uint64_t index);
/* Returns whether the snapshot at `index`, which may be ZN_LEADERLESS_BACKUP_INDEX, can be sent. If
 * it cannot, this function starts a snapshot that can be sent, and the caller must ask again. */
bool zn_snapshot_take_ensure_full(struct zn_group *group, uint64_t index);

/* For the applier: returns whether the state should be captured now. */
bool zn_snapshot_take_is_due(const struct zn_group *group);
/* At the end of a full turn: tells the forker whether the group waits for a shared fork(). */
void zn_snapshot_take_tell_forker(struct zn_group *group);
/* These surround the applier's run that captures the state. Before the run,
 * zn_snapshot_take_prepare() determines the program version of the saved state. After the run,
 * zn_snapshot_take_captured() starts writing the file. */
void zn_snapshot_take_prepare(struct zn_group *group);
void zn_snapshot_take_captured(struct zn_group *group);

/* These handle the completions ZN_LOGSTORE_SNAPSHOT_CREATED and ZN_LOGSTORE_SNAPSHOT_PUBLISHED. */
void zn_snapshot_take_created(struct zn_group *group, const struct zn_logstore_completion *created);
void zn_snapshot_take_published(struct zn_group *group,
                                const struct zn_logstore_completion *published);

/* In each turn: copies more entries into a leaderless backup that is being taken, and publishes a
 * snapshot once its file is written. */
void zn_snapshot_take_poll(struct zn_group *group);
/* Begins a snapshot if the policy says so, and announces one that is under way. */
void zn_snapshot_take_tick(struct zn_group *group);
/* Returns whether a snapshot is wanted, or is being taken, loaded or kept for a backup. */
bool zn_snapshot_take_has_work(const struct zn_group *group);
/* Ends a snapshot that is in progress when the group closes. It waits for the writing thread and
 * starts to publish a finished file, or closes a file whose state was never captured. Call it after
 * zn_applier_join(), and before zn_logstore_drain(). */
void zn_snapshot_take_close(struct zn_group *group);

/* Returns whether the last attempt to take a snapshot has failed, and it is too early to retry. */
bool zn_snapshot_take_is_paused(const struct zn_group *group);

#endif
