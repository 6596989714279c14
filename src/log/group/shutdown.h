/* SPDX-License-Identifier: MIT */
/*
 * A clean stop.
 *
 * A leader first transfers leadership, without waiting for the result.
 *
 * A stop ends with a snapshot, so that the next process starts from the state instead of replaying
 * the log. But a snapshot also makes a divergence permanent, so checksums are compared first.
 * Nothing else depends on that snapshot: after a kill, or when the time limit is reached, the next
 * startup checks its replay.
 */
#ifndef ZN_LOG_GROUP_SHUTDOWN_H
#define ZN_LOG_GROUP_SHUTDOWN_H

#include <stdint.h>

struct zn_group;

/* In each turn, before the timers: moves a clean stop through its steps. */
void zn_shutdown_advance(struct zn_group *group);
/* Returns the time at which the current step of the clean stop times out, or UINT64_MAX. */
uint64_t zn_shutdown_next_us(const struct zn_group *group);

#endif
