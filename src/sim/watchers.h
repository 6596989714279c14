/* SPDX-License-Identifier: MIT */
/*
 * Each host watches each log with `watchers` blocking queries. Half of the watchers use a query
 * that the program answers later. A transactional log has the same number of additional watchers,
 * which watch views of its records (model.h). The checks are:
 *
 *   - An answer is linearizable (history.h), so an older answer never follows a newer one.
 *   - An answer differs from the answer that the watcher already knows.
 *   - "Unchanged" was true after the call began, and has not been false for long.
 *   - When the appends end, every watcher gets the last value.
 */
#ifndef ZN_SIM_WATCHERS_H
#define ZN_SIM_WATCHERS_H

#include "sim/world.h"

/* Waits like sim_wait() on the host, and keeps the host's watchers running meanwhile. Call this in
 * the thread of the host's workload. */
void sim_watchers_run(struct sim_host *host, uint64_t until_us);
/* Stops the hosts from appending, and waits until every watcher has received the last value. */
void sim_watchers_await_last_value(void);
/* Checks that no watcher's call is open. Call this after the process has closed its node. */
void sim_watchers_check_closed(const struct sim_host *host);

#endif
