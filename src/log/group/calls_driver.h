/* SPDX-License-Identifier: MIT */
/*
 * Runs the calls of a group (log/calls/calls.h). This module keeps the calls informed of the
 * replica's condition, and delivers their commands to the leader.
 */
#ifndef ZN_LOG_GROUP_CALLS_DRIVER_H
#define ZN_LOG_GROUP_CALLS_DRIVER_H

#include "log/calls/calls.h"

struct zn_group;

/* Returns 0 or ZMQNET_ENOMEM. */
int zn_calls_driver_open(struct zn_group *group);

/* Updates the struct zn_calls_view of the group. Call it after anything that may have changed the
 * view, and before any call can begin or end. It is cheap. */
void zn_calls_driver_tell(struct zn_group *group);
/* Requests a read index for the reads that began before the group had a Raft instance. */
void zn_calls_driver_restart_reads(struct zn_group *group);

/* In each turn: notes the leader, sends the proposals that are due, runs the leader's admission
 * control, and ends the overdue proposals. */
void zn_calls_driver_turn(struct zn_group *group);
/* Returns the time at which the calls next need a turn. The result does not include the deadlines
 * that zn_applier_next_us() reports. */
uint64_t zn_calls_driver_next_us(const struct zn_group *group);

#endif
