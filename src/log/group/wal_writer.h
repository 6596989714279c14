/* SPDX-License-Identifier: MIT */
/* Passes Raft's WAL records to the log store. Each record carries the checksums of the entries that
 * were applied since the previous record (log/protocols/replay_check.h). */
#ifndef ZN_LOG_GROUP_WAL_WRITER_H
#define ZN_LOG_GROUP_WAL_WRITER_H

#include "disk/driver/logstore.h"

struct zn_group;

/* Asks the log store to call zn_group_gather_record() when it gathers its next batch. */
void zn_wal_writer_end_turn(struct zn_group *group, bool is_routine);
/* Tells Raft that a WAL record, which the log store has appended, is durable. */
void zn_wal_writer_appended(struct zn_group *group, const struct zn_appended *appended);
/* Returns whether the result checksums of some applied entries are waiting to be written with the
 * next WAL record. */
bool zn_wal_writer_has_unrecorded(const struct zn_group *group);

#endif
