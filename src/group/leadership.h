/* SPDX-License-Identifier: MIT */
/*
 * The program's on_leadership(). The loop publishes the term in which this replica leads, and goes
 * on. The applier compares that, between any two callbacks, with what the program has been told.
 *
 *   - A term is told once its first entry is applied. The state then has all that earlier leaders
 *     have committed (Raft dissertation, 6.4).
 *   - 0 is told as soon as that term is no longer the published one, or `apply` has stopped.
 */
#ifndef ZN_GROUP_LEADERSHIP_H
#define ZN_GROUP_LEADERSHIP_H

#include <stdbool.h>
#include <stdint.h>

struct zmqnet_raft;

/* Belongs to the applier's run. */
struct zn_leadership {
    uint64_t told_term;
};

/* Updates shared.leader_term. The loop calls it in each turn, before zn_applier_turn(). */
void zn_leadership_publish(struct zmqnet_raft *group);
/* Whether on_leadership() has to be called. The loop may ask only while no run is under way. */
bool zn_leadership_is_due(const struct zmqnet_raft *group);
/* In a run of the applier: calls on_leadership() until the program is up to date. */
void zn_leadership_tell(struct zmqnet_raft *group);

#endif
