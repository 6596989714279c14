/* SPDX-License-Identifier: MIT */
/*
 * Each host watches each log with `watchers` blocking queries. Every second one has a query that
 * the program answers later. A transactional log has as many watchers again, which watch views of
 * its records (model.h).
 *
 *   - An answer is linearizable (history.h), so no older one follows a newer one. It is news.
 *   - "Unchanged" was true after the call began, and has not been false for long.
 *   - When the appends end, every watcher gets the last value.
 */
#ifndef ZN_SIM_WATCHERS_H
#define ZN_SIM_WATCHERS_H

#include "sim/world.h"

/* As sim_wait() for the host, in its workload's thread. Keeps its watchers going meanwhile. */
void sim_watchers_run(struct sim_host *host, uint64_t until_us);
/* Ends the appends, and returns when all watchers have caught up. */
void sim_watchers_await_last_value(void);
/* The process has closed its node, so no call may be open. */
void sim_watchers_check_closed(const struct sim_host *host);

#endif
