/* SPDX-License-Identifier: MIT */
/*
 * Linearizable reads (ReadIndex, Raft dissertation, 6.4).
 *
 * Raft gives a read an id, and later a read index for it. The read runs when this replica has
 * applied that index. One round of messages serves all reads that have begun before it.
 */
#ifndef ZN_CALLS_READS_H
#define ZN_CALLS_READS_H

#include "base/fair_queue.h"
#include "calls/requests.h"

struct zn_read;

struct zn_reads {
    struct zn_fair_queue open; /* in the order in which they run */
};

/* As zmqnet_raft_read_async(). Any thread, but only the loop may pass a charge. */
int zn_reads_start(struct zmqnet_raft *group, uint32_t timeout_ms, zmqnet_raft_reader *callback,
                   void *arg, enum zn_completion_kind kind, struct zn_charge charge);
/* Requests a read index for the reads that began before the group had a Raft instance. */
void zn_reads_restart(struct zmqnet_raft *group);
/* For ZN_RAFT_ACT_READ. */
void zn_reads_confirm(struct zn_reads *reads, uint64_t read_id, uint64_t read_index);
/* The earliest deadline of a read that lies after `now_us`; or UINT64_MAX. */
uint64_t zn_reads_next_us(const struct zn_reads *reads, uint64_t now_us);

/* In each turn: fails the direct reads that are overdue, also those of a running run. */
void zn_reads_expire(struct zmqnet_raft *group);
/* After a reload of the peers file: fails the reads whose key is revoked. */
void zn_reads_drop_revoked(struct zmqnet_raft *group);

/* For the applier, between runs. Frees the reads that have ended, and chains up those that can run
 * or have failed; after a stop, all. They stay open, so a run need not get to all of them. None
 * can run unless `is_state_whole`. */
struct zn_read *zn_reads_gather(struct zmqnet_raft *group, bool is_state_whole);
/* In the applier's run: removes the first read from the chain, and calls its callback. */
void zn_reads_complete_first(struct zn_read **chain);
/* Whether the first read of the chain may read the state. If not, its callback gets an error. */
bool zn_reads_is_success(const struct zn_read *first);

#endif
