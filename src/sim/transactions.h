/* SPDX-License-Identifier: MIT */
/*
 * The program of program.h as a transactional one, for plans with `transactions`. Its `execute` is
 * not deterministic. For each request it draws random writes, and one of these endings:
 *
 *   - It appends the request to the list, and commits.
 *   - It rolls back to a savepoint, appends the request, and commits together with a refusal.
 *   - It refuses, and replies with the state that it has read. The caller checks that as a read.
 *   - It exceeds a limit, so that the library aborts the transaction.
 *
 * The record "state" has the list's summary, and a sum over all other records before and after the
 * transaction that wrote it. After each entry, every replica compares those with its store. So each
 * entry must be applied to exactly the state on which it was executed, must have exactly the
 * effects that it had there, and must not show anything before its transaction is published.
 */
#ifndef ZN_SIM_TRANSACTIONS_H
#define ZN_SIM_TRANSACTIONS_H

#include "sim/record_hooks.h"

/* As sim_program_open(), for plans of either kind. */
struct zmqnet_raft_options sim_transactions_open(struct sim_host_log *log);

extern const struct sim_record_observer sim_transactions_observer;

#endif
