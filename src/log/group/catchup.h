/* SPDX-License-Identifier: MIT */
/*
 * Catch-up: AppendEntries for a lagging follower, with entries that Raft no longer has in memory.
 *
 * The log store reads many entries at a time. They are cached until all of them have been sent to
 * the follower, or until the next snapshot. Only committed entries are read, because the cache
 * outlives terms, and a later leader may overwrite uncommitted entries.
 */
#ifndef ZN_LOG_GROUP_CATCHUP_H
#define ZN_LOG_GROUP_CATCHUP_H

#include "disk/driver/logstore.h"
#include "raft/raft.h"

struct zn_group;

/* Carries out Raft's action ZN_RAFT_ACT_SEND_FROM_WAL. */
void zn_catchup_send(struct zn_group *group, const struct zn_raft_message *m);
/* Sends the entries that zn_catchup_send() has requested from the log store. It handles the
 * completion ZN_LOGSTORE_ENTRIES_READ. */
void zn_catchup_entries_read(struct zn_group *group, struct zn_entries_read *entries);
/* Frees the entries that were read. */
void zn_catchup_release(struct zn_group *group);
/* Frees the cached entries of each follower that has been sent none of them for
 * ZN_IDLE_PERIOD_US. */
void zn_catchup_shrink(struct zn_group *group);

#endif
