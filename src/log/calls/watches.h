/* SPDX-License-Identifier: MIT */
/*
 * Blocking queries, at the replica that holds them; mesh/loop/long_polls.h is the caller's side.
 *
 * A *watcher* is one blocking query. Watchers with equal bodies share a *watch*, and the program's
 * `query` runs once for the watch.
 *
 *   1. Each watcher has a ReadIndex of its own, and a run on an earlier state does not count for
 *      that watcher. So its answer is linearizable. The answer "unchanged" is linearizable too,
 *      because it also requires such a run.
 *   2. A watch runs when a watcher has passed its ReadIndex, as an ordinary query would. It runs
 *      again when the state has changed. In a transactional log, it runs again only if the records
 *      that it has read may have changed (records/read_set.h). A watch has at most one run at a
 *      time, even with ZMQNET_LATER.
 *   3. Reruns get 1/ZN_RERUN_SHARE of the applier's time (a token bucket). Owners take turns.
 *   4. A replica that may be missing changes refuses watchers, including those that it already
 *      holds.
 *   5. No answer is stored. If a caller is too slow to receive a long answer, the watch runs again.
 *   6. A replica without a state has no watches. It makes a long poll for each watcher.
 *
 * Everything belongs to the loop, except that a run of the applier reads the bodies of its watches
 * and writes their results.
 */
#ifndef ZN_LOG_CALLS_WATCHES_H
#define ZN_LOG_CALLS_WATCHES_H

#include "log/calls/calls.h"

struct zn_watch;

/* Marks the token of a watch's run. The mesh's tokens never have this bit: their low half is a slot
 * number, which is smaller. */
#define ZN_WATCH_TOKEN (UINT64_C(1) << 31)

void zn_pollers_close(struct zn_pollers *pollers);

/* Adds a watcher. The request must be authorized, and have its `caller` and `response_max`. Returns
 * 0, or the status with which to refuse it. */
int zn_watches_add(struct zn_calls *calls, struct zn_poller from,
                   const struct zn_log_request *request);
/* Drops this watcher without an answer, if there is one. */
void zn_watches_cancel(const struct zn_pollers *pollers, struct zn_poller from);
/* Gives `read_index` to each watcher that has none yet, and whose ReadIndex id is at most
 * `read_id`. zn_calls_confirm_reads() calls it. */
void zn_watches_confirm(struct zn_calls *calls, uint64_t read_id, uint64_t read_index);
/* Implements zmqnet_raft_answer(). Any thread may call it. */
void zn_watches_answer(struct zn_calls *calls, uint64_t token, int code, const void *reply,
                       size_t reply_bytes);

/* In each turn, and after zn_calls_stop(): ends the overdue watchers, and applies rule 4. */
void zn_watches_turn(struct zn_calls *calls);
uint64_t zn_watches_next_us(const struct zn_calls *calls, uint64_t applied_index);
/* Drops the watchers whose caller has disconnected, or whose key is revoked. zn_watches_turn() also
 * does this periodically. */
void zn_watches_prune(struct zn_calls *calls);

/* Returns a chain of the watches that are due, or NULL. The applier calls it between runs, while
 * the state is fully loaded. */
struct zn_watch *zn_watches_gather(struct zn_calls *calls, uint64_t applied_index);
/* In the applier's run: returns whether zn_watches_run() would call `query` for any watch of the
 * chain, which may be NULL. */
bool zn_watches_calls_query(const struct zn_watch *chain, uint32_t version, const zmqnet_txn *txn);
/* In the applier's run: calls `query` for the first watch of the chain, and returns the next one;
 * NULL if there is none, or time is up. The state has the entries up to `applied_index`, and this
 * `version` of the program is in effect. `txn` reads the records of a transactional log, or is
 * NULL. */
struct zn_watch *zn_watches_run(struct zn_calls *calls, struct zn_watch *first,
                                uint64_t applied_index, uint32_t version, zmqnet_txn *txn);
/* After the run, with the whole chain: answers the watchers. */
void zn_watches_end_run(struct zn_calls *calls, struct zn_watch *chain);

void zn_watches_close(struct zn_calls *calls);

#endif
