/* SPDX-License-Identifier: MIT */
/*
 * Repairs the files that the store has found damaged while the replica runs.
 *
 * Its memory still has all that the files should have. So it needs no other replica and keeps its
 * member id: it writes the contents anew, and the damaged file stays until they are durable.
 *
 *   manifest   the store writes it again by itself.
 *   snapshot   is replaced by another one of the state. A witness that has not loaded the snapshot
 *              of its earlier role has no state, and discards the snapshot instead.
 *   segment    takes no more records. A record in a later one has term and vote, and a snapshot
 *              has the entries before that record, once they are committed. A replica that has
 *              left the log hears of no further commit, and writes those entries again instead.
 */
#ifndef ZN_LOG_GROUP_REPAIR_H
#define ZN_LOG_GROUP_REPAIR_H

#include "disk/driver/logstore.h"

struct zn_group;

/* For ZN_LOGSTORE_DAMAGED_FILE. */
void zn_repair_begin(struct zn_group *group, const struct zn_logstore_completion *notice);

/* After zn_logstore_tick(): takes the next step of each repair. */
void zn_repair_tick(struct zn_group *group);

/* While this is true, the replica must accept no entries and no snapshot, because its metadata
 * names a snapshot that Raft has forgotten. */
bool zn_repair_is_discarding(const struct zn_group *group);

#endif
