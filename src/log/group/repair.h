/* SPDX-License-Identifier: MIT */
/*
 * Repairs the files that the log store finds damaged while the replica runs.
 *
 * The replica's memory still holds everything that the files should contain. So the replica needs
 * no other replica, and keeps its member id. It writes the contents again, and keeps the damaged
 * file until the new copy is durable.
 *
 *   manifest   The log store rewrites it by itself.
 *   snapshot   It is replaced by a new snapshot of the state. A witness that has not loaded the
 *              snapshot of its earlier role has no state, and discards the snapshot instead.
 *   segment    No more records are written to it. A record in a later segment stores the term and
 *              the vote. A snapshot covers the entries before that record, once they are committed.
 *              A replica that has left the log learns of no further commit, so it writes those
 *              entries again instead.
 */
#ifndef ZN_LOG_GROUP_REPAIR_H
#define ZN_LOG_GROUP_REPAIR_H

#include "disk/driver/logstore.h"

struct zn_group;

/* Starts a repair, in response to the log store's notice ZN_LOGSTORE_DAMAGED_FILE. */
void zn_repair_begin(struct zn_group *group, const struct zn_logstore_completion *notice);

/* After zn_logstore_tick(): takes the next step of each repair. */
void zn_repair_tick(struct zn_group *group);

/* While this is true, the replica must accept no entries and no snapshot, because its metadata
 * names a snapshot that Raft has forgotten. */
bool zn_repair_is_discarding(const struct zn_group *group);

#endif
