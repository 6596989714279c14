/* SPDX-License-Identifier: MIT */
/*
 * Takes a snapshot: decides when, has the store create the file, lets log/apply/capture.h fill it, and
 * publishes it.
 */
#ifndef ZN_LOG_GROUP_SNAPSHOT_TAKE_H
#define ZN_LOG_GROUP_SNAPSHOT_TAKE_H

#include "disk/driver/logstore.h"

struct zn_group;

/* Takes a snapshot once this index is applied. One that is under way will do: the caller asks
 * again if that is too old. None begins while the replayer is at work. */
void zn_snapshot_take_request(struct zn_group *group, uint64_t index);
/* Like zn_snapshot_take_request(), but does nothing unless the snapshot can begin at once. */
void zn_snapshot_take_for_repair(struct zn_group *group, uint64_t index);
/* Whether the snapshot at this index, or ZN_LEADERLESS_BACKUP_INDEX, can be sent. If not, one that
 * can is taken: ask again. */
bool zn_snapshot_take_ensure_full(struct zn_group *group, uint64_t index);

/* For the applier: whether the state should be captured now. */
bool zn_snapshot_take_is_due(const struct zn_group *group);
/* At the end of a full turn: says whether the group waits for a shared fork(). */
void zn_snapshot_take_tell_forker(struct zn_group *group);
/* Before and after the applier's run that captures the state. */
void zn_snapshot_take_prepare(struct zn_group *group);
void zn_snapshot_take_captured(struct zn_group *group);

/* For ZN_LOGSTORE_SNAPSHOT_CREATED and ZN_LOGSTORE_SNAPSHOT_PUBLISHED. */
void zn_snapshot_take_created(struct zn_group *group, const struct zn_logstore_completion *created);
void zn_snapshot_take_published(struct zn_group *group,
                                const struct zn_logstore_completion *published);

/* In each turn: continues COPYING, and publishes the snapshot once it is written. */
void zn_snapshot_take_poll(struct zn_group *group);
/* Begins a snapshot if the policy says so, and announces one that is under way. */
void zn_snapshot_take_tick(struct zn_group *group);
/* Whether a snapshot is wanted, or is being taken, loaded or kept for a backup. */
bool zn_snapshot_take_has_work(const struct zn_group *group);
/* After zn_applier_join(), and before zn_logstore_drain(). */
void zn_snapshot_take_close(struct zn_group *group);

/* Whether the last try has failed, and it is too early for another. */
bool zn_snapshot_take_is_paused(const struct zn_group *group);

#endif
