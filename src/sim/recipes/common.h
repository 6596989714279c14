/* SPDX-License-Identifier: MIT */
/* The parts that several recipes share. All functions run at the console. */
#ifndef ZN_SIM_RECIPES_COMMON_H
#define ZN_SIM_RECIPES_COMMON_H

#include "sim/world.h"

#define SIM_SETTLE_US (3 * ZN_SECOND)  /* replicas record each other's progress within a second */
#define SIM_MISTAKE_US (4 * ZN_SECOND) /* until the operator notices a mistake */

bool sim_can_be_lost(const struct sim_host *host);
struct sim_host *sim_spare_machine(void);
struct sim_host *sim_other_member(const struct sim_host *than);
bool sim_can_be_outvoted(const struct sim_host *host);
bool sim_is_one_of_three_members(const struct sim_host *host);
void sim_take_break(void);
void sim_for_each_replica(void (*act)(struct sim_host *host));
void sim_copy_file(struct sim_host *host);
void sim_reload(struct sim_host *host);
void sim_reload_all(void);
void sim_publish_edit(void);
void sim_restart(struct sim_host *host);
void sim_restart_and_wait(struct sim_host *host);
void sim_wait_for_calm(void);
void sim_lose_machine(struct sim_host *host);
void sim_copy_data(const struct sim_host *from, struct sim_host *to);
void *sim_finish_recipe(void *unused);

#endif
