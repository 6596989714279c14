/* SPDX-License-Identifier: MIT */
/* What a sharded log promises beyond other logs (docs/guides/sharding.md). At the console. */
#ifndef ZN_SIM_RECIPES_IDLE_SHARDS_H
#define ZN_SIM_RECIPES_IDLE_SHARDS_H

#include "sim/world.h"

/* Whether this step of the operator fits a sharded log. */
bool sim_sharding_allows(const struct sim_step *step);

/* These two need a suspended nemesis. Shards without calls take no steps, and fail over in time
 * when this replica is cut off. And one shard serves while the callbacks of all others hang. */
void sim_sharding_idle_failover(const struct sim_host *host);
void sim_sharding_hang_others(void);

#endif
