/* SPDX-License-Identifier: MIT */
/* Gives Raft's records to the store, each with the checksums of the entries that were applied since
 * the last one (cluster/replay_check.h). */
#ifndef ZN_GROUP_WAL_WRITER_H
#define ZN_GROUP_WAL_WRITER_H

#include "store/store.h"

struct zmqnet_raft;

struct zn_wal_writer {
    bool has_checksums;        /* a record with checksums is not durable yet */
    uint64_t checksums_due_us; /* when waiting checksums get a record of their own; 0: none wait */
};

/* For zn_stores_write(): adds Raft's next record, if any, to the batch. */
void zn_wal_writer_gather(struct zmqnet_raft *group);
/* Tells Raft that the record is durable. */
void zn_wal_writer_appended(struct zmqnet_raft *group, const struct zn_appended *appended);
/* Whether checksums wait for the next record. */
bool zn_wal_writer_has_unrecorded(const struct zmqnet_raft *group);

#endif
