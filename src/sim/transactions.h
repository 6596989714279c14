/* SPDX-License-Identifier: MIT */
/*
 * The transactional variant of program.h, for plans with `transactions`. Its `execute` is
 * not deterministic. For each request it draws random writes (model.h), and one of these endings:
 *
 *   - It appends the request to the list, and commits.
 *   - It rolls back to a savepoint, appends the request, and commits together with a refusal.
 *   - It refuses, and replies with the state that it has read. The caller checks that as a read.
 *   - It exceeds a limit or fails, so that the library aborts the transaction.
 *
 * The record "state" contains the list's summary, the summary before it, and the number of the
 * model of the other records. The store is compared with that model before each execution, after
 * each entry, and in each read. So each entry must be applied to exactly the state on which it was
 * executed, must have exactly the effects that it had there, and must not show anything before its
 * transaction is published.
 */
#ifndef ZN_SIM_TRANSACTIONS_H
#define ZN_SIM_TRANSACTIONS_H

#include "sim/record_hooks.h"

/* Opens the program like sim_program_open(), whether or not the plan is transactional. */
struct zmqnet_raft_options sim_transactions_open(struct sim_host_log *log);

/* Checks the `txn` that a query or a read has received. It must refuse writes, agree with the
 * model, and show only records that have been applied. */
void sim_transactions_check_reader(const struct sim_host_log *log, zmqnet_txn *txn);
/* Stops the hosts from appending, and waits until each replica's status reports the number of
 * records that its store contains. */
void sim_transactions_check_status(void);

struct sim_query_run {
    const struct sim_host_log *at;
    const struct sim_view *view; /* NULL if the query has asked for the list */
    uint64_t answer;
};

/* Returns the run of `query` that has finished last, at any replica. */
struct sim_query_run sim_transactions_last_query(void);

extern const struct sim_record_observer sim_transactions_observer;

#endif
