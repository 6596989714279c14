/* SPDX-License-Identifier: MIT */
/* Checks the promises of on_leadership, in zmqnet_raft.h. */
#ifndef ZN_SIM_LEADERSHIP_H
#define ZN_SIM_LEADERSHIP_H

#include "sim/world.h"

/* Checks and records a gain or a loss of leadership. Call this from on_leadership. */
void sim_leadership_told(struct sim_host_log *at, uint64_t term);
/* Checks an entry against what on_leadership has told the program so far. Call this from `apply`,
 * before the entry is applied. */
void sim_leadership_applying(struct sim_host_log *at, const struct zmqnet_entry *entry);
/* Checks that the program no longer believes that it leads. Call this when the log is closed, or
 * has reported that `apply` has stopped. */
void sim_leadership_must_be_over(const struct sim_host_log *at);
/* Returns whether some running replica has been told that it leads this log. */
bool sim_leadership_is_held(unsigned log);
/* Makes the checker forget which replica has led the log in each term. Call this when a backup is
 * restored, because terms may then be used again. */
void sim_leadership_restored(unsigned log);

#endif
