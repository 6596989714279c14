/* SPDX-License-Identifier: MIT */
/*
 * The faults of a plan. None of them destroys what was synced, and each ends by itself, so the docs
 * promise to survive any number at once. Lost and corrupt disks are survived only one at a time:
 * those are in recipes/, since the operator knows when the last one has been repaired.
 */
#ifndef ZN_SIM_NEMESIS_H
#define ZN_SIM_NEMESIS_H

#include "sim/world.h"

/* All functions run at the console. */
void sim_nemesis_open(void);
void sim_nemesis_strike(const struct sim_step *step);
/* Returns when the last fault has ended. */
void sim_nemesis_finish(void);

/* Ends all faults now, and has sim_nemesis_strike() wait until sim_nemesis_resume(). */
void sim_nemesis_suspend(void);
void sim_nemesis_resume(void);
/* Also while suspended. */
void sim_nemesis_strike_now(const struct sim_step *step);
/* Also while suspended: a short crash after so many more changes to the host's directories. */
void sim_nemesis_ambush(struct sim_host *host, uint32_t changes);

/* A pause that no monotonic clock counts, as of a virtual machine: so CheckQuorum comes late, and
 * leases would be unsafe. Until that has come, the host reaches only one other replica. */
void sim_nemesis_freeze(struct sim_host *host, uint64_t for_us, const struct sim_host *reachable);

#endif
