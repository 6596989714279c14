/* SPDX-License-Identifier: MIT */
/*
 * Streams a long WAL to the state machine, after startup.
 *
 * Recovery reads the whole WAL, but Raft keeps only its tail (zn_raft_replay()). The entries
 * between the snapshot and that tail are committed, so applying them needs no leader. The log store
 * reads them again, in parts, while the replica already votes and stores new entries.
 *
 * A failed read is retried. A damaged segment stops the log, because its entries are not in memory
 * and so cannot be written again. The next startup quarantines the segment.
 */
#ifndef ZN_LOG_GROUP_REPLAYER_H
#define ZN_LOG_GROUP_REPLAYER_H

#include "disk/driver/logstore.h"
#include "raft/raft.h"

struct zn_group;
struct zn_replayer;

/* Like zn_raft_next(), but returns only the APPLY actions for entries that are in the WAL and not
 * in memory. */
bool zn_replayer_next(struct zn_group *group, struct zn_raft_action *action);
/* Sets *entries to entries of the WAL from `index` on, which stay valid until the next call.
 * Returns their number. Returns 0 if the entries must first be read; ask again in the next turn. */
uint32_t zn_replayer_read(struct zn_group *group, uint64_t index,
                          const struct zn_raft_entry **entries);
/* Handles the completion ZN_LOGSTORE_ENTRIES_READ of a read for the replay. */
void zn_replayer_entries_read(struct zn_group *group, const struct zn_logstore_completion *read);
/* Frees the entries that were read. */
void zn_replayer_release(struct zn_replayer *replayer);

#endif
