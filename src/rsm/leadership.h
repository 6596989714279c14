/* SPDX-License-Identifier: MIT */
/*
 * The program's on_leadership(). The loop publishes the term in which this replica leads, and goes
 * on. The applier compares that, between any two callbacks, with what the program has been told.
 *
 *   - A term is told once its first entry is applied. The state then has all that earlier leaders
 *     have committed (Raft dissertation, 6.4).
 *   - 0 is told as soon as that term is no longer the published one, or `apply` has stopped.
 */
#ifndef ZN_RSM_LEADERSHIP_H
#define ZN_RSM_LEADERSHIP_H

#include <stdbool.h>
#include <stdint.h>

struct zmqnet_raft;

/* Belongs to the applier's run. */
struct zn_leadership {
    uint64_t told_term;
};

/* In the loop, in each turn, before the applier's. */
void zn_leadership_publish(struct zmqnet_raft *group);
/* In the loop, while no run is under way: whether one is needed. */
bool zn_leadership_is_due(const struct zmqnet_raft *group);
/* In a run. */
void zn_leadership_tell(struct zmqnet_raft *group);

#endif
