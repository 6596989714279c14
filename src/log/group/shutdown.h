/* SPDX-License-Identifier: MIT */
/*
 * A clean stop.
 *
 * A leader first transfers leadership, without waiting for the result.
 *
 * A stop ends with a snapshot, so that the next program starts from the state, and not from its
 * history. But a snapshot also makes a divergence final, so checksums are compared first. Nothing
 * else depends on it: after a kill, or at the time limit, the next startup checks its replay.
 */
#ifndef ZN_LOG_GROUP_SHUTDOWN_H
#define ZN_LOG_GROUP_SHUTDOWN_H

#include <stdbool.h>
#include <stdint.h>

struct zn_group;

/* In each turn, before the timers: moves a clean stop through its steps. */
void zn_shutdown_advance(struct zn_group *group);
/* When the present step is overdue; or UINT64_MAX. */
uint64_t zn_shutdown_next_us(const struct zn_group *group);

#endif
