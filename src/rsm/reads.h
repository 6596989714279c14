/* SPDX-License-Identifier: MIT */
/*
 * Linearizable reads (ReadIndex, Raft dissertation, 6.4).
 *
 * Raft gives a read an id, and later a read index for it. The read runs when this replica has
 * applied that index. One round of messages serves all reads that have begun before it.
 */
#ifndef ZN_RSM_READS_H
#define ZN_RSM_READS_H

#include "rsm/requests.h"

struct zn_reads {
    struct zn_read *open; /* a list, the newest first */
};

/* As zmqnet_raft_read_async(). Any thread, but only the loop may pass a charge. */
int zn_reads_start(struct zmqnet_raft *group, uint32_t timeout_ms, zmqnet_raft_reader *callback,
                   void *arg, struct zn_charge charge);
/* There is a Raft instance now, for the reads that have begun without one. */
void zn_reads_restart(struct zmqnet_raft *group);
/* For ZN_RAFT_ACT_READ. */
void zn_reads_confirm(struct zn_reads *reads, uint64_t read_id, uint64_t read_index);
/* When the first one times out. */
uint64_t zn_reads_next_us(const struct zn_reads *reads);

/* For the applier. Takes the list of those that can run or have timed out; after a stop, of all. */
struct zn_read *zn_reads_take_ended(struct zmqnet_raft *group);
/* In a run of the applier: calls the first one back, and takes it off the list. */
void zn_reads_complete_first(struct zn_read **ended);

#endif
