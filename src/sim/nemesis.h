/* SPDX-License-Identifier: MIT */
/*
 * The nemesis injects the faults of a plan. None of these faults destroys synced data, and each
 * ends by itself, so the documentation promises that a log survives any number of them at once. A
 * log survives lost and corrupt disks only one at a time. Those faults are therefore in recipes/,
 * because the operator knows when the previous one has been repaired.
 */
#ifndef ZN_SIM_NEMESIS_H
#define ZN_SIM_NEMESIS_H

#include "sim/world.h"

/* All functions run at the console. */
void sim_nemesis_open(void);
void sim_nemesis_strike(const struct sim_step *step);
/* Returns when the last fault has ended. */
void sim_nemesis_finish(void);

/* Ends all faults now, and makes sim_nemesis_strike() wait until sim_nemesis_resume(). */
void sim_nemesis_suspend(void);
void sim_nemesis_resume(void);
/* Injects the fault at once, even while the nemesis is suspended. */
void sim_nemesis_strike_now(const struct sim_step *step);
/* Arranges a kill or a power loss of the host, which happens soon after the host has created,
 * renamed or removed `changes` more files. Works even while the nemesis is suspended. */
void sim_nemesis_ambush(struct sim_host *host, uint32_t changes);
/* Pauses the host without advancing its monotonic clocks, as when a virtual machine is frozen.
 * CheckQuorum therefore fires late, and leases would be unsafe. Until CheckQuorum has fired,
 * `reachable` is the only replica that the host can reach. */
void sim_nemesis_freeze(struct sim_host *host, uint64_t for_us, const struct sim_host *reachable);

#endif
