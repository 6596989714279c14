/* SPDX-License-Identifier: MIT */
/*
 * Linearizable reads (ReadIndex, Raft dissertation, 6.4).
 *
 * Raft gives a read an id, and later a read index for it. The read runs when this replica has
 * applied that index. One round of messages serves all reads that have begun before it.
 */
#ifndef ZN_LOG_CALLS_READS_H
#define ZN_LOG_CALLS_READS_H

#include "log/calls/calls.h"

struct zn_read;

/* Implements zmqnet_raft_read_async(). Any thread may call it, but only the loop may pass a
 * charge. */
int zn_reads_start(struct zn_calls *calls, uint32_t timeout_ms, zmqnet_raft_reader *callback,
                   void *arg, enum zn_completion_kind kind, struct zn_charge charge);
/* Like zn_reads_start() with ZN_COMPLETION_DIRECT, for a `callback` that calls the program's
 * `query` if the read succeeds. */
int zn_reads_start_query(struct zn_calls *calls, uint32_t timeout_ms, zmqnet_raft_reader *callback,
                         void *arg, struct zn_charge charge);
/* Like zn_reads_start() with ZN_COMPLETION_DIRECT, for a `callback` that learns only the applied
 * index, which a backup must reach. */
int zn_reads_start_for_backup(struct zn_calls *calls, uint32_t timeout_ms,
                              zmqnet_raft_reader *callback, void *arg, struct zn_charge charge);
/* Gives `read_index` to each read that has none yet, and whose id is at most `read_id`.
 * zn_calls_confirm_reads() calls it. */
void zn_reads_confirm(struct zn_calls *calls, uint64_t read_id, uint64_t read_index);
/* Returns the earliest deadline of a read that lies in the future, or UINT64_MAX. */
uint64_t zn_reads_next_us(const struct zn_calls *calls);

/* Fails the overdue reads of the kind ZN_COMPLETION_DIRECT, including reads that belong to the
 * current run. If `is_stuck` says that a callback is stuck, the queries of clients fail too, so
 * that the clients try another replica. Call it in each turn. */
void zn_reads_expire(struct zn_calls *calls, bool is_stuck);
/* After a reload of the peers file: fails the reads whose key is revoked. */
void zn_reads_drop_revoked(struct zn_calls *calls);

/* For the applier, between runs. Frees the reads that have ended, and returns a chain of the reads
 * that can run or have failed. After a stop, the chain contains all reads. The reads stay open, so
 * a run need not complete all of them. No read can run unless `is_state_whole` is set. */
struct zn_read *zn_reads_gather(struct zn_calls *calls, uint64_t applied_index,
                                bool is_state_whole);
/* In the applier's run: removes the first read from the chain, and calls its callback. */
void zn_reads_complete_first(struct zn_read **chain);
/* Returns whether the first read of the chain may read the state. If not, its callback gets an
 * error. */
bool zn_reads_is_success(const struct zn_read *first);
/* Returns whether the first read of the chain, if it is a success, calls the program's `query`. */
bool zn_reads_calls_query(const struct zn_read *first);

#endif
