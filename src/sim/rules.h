/* SPDX-License-Identifier: MIT */
/*
 * The rules that say which recipes the guides allow in which cluster. The rules are pure, because
 * they have two users. The operator applies them to the real peers file before each recipe.
 * swarm.c applies them to a prediction of that file, so that it draws only steps that will run.
 */
#ifndef ZN_SIM_RULES_H
#define ZN_SIM_RULES_H

#include "sim/plan.h"

#define SIM_HUNG_SHARDS_MS 20000 /* the duration of the recipe hung-shards */

/* What the rules need to know about a cluster. */
struct sim_cluster {
    const struct sim_plan *plan;
    bool is_built_in;  /* the program is not that of a user (subject.h) */
    uint32_t releases; /* the number of releases of the program */
    uint32_t release;  /* the release that all members run */
    struct sim_cluster_host {
        bool is_listed;
        bool was_listed; /* the host is or was listed; a name is never used again */
        enum zmqnet_role role;
    } hosts[SIM_HOSTS_MAX];
};

/* Returns the number of listed replicas that have this role. */
unsigned sim_rules_count(const struct sim_cluster *cluster, enum zmqnet_role role);
/* Returns the number of full members that one plain log, or one shard, has. */
unsigned sim_rules_count_log_members(const struct sim_cluster *cluster);
/* Returns whether the operator may give this replica's data directory to a replica with another
 * name. */
bool sim_rules_can_be_renamed(const struct sim_cluster *cluster, unsigned host);
/* Returns whether the other members of a log that `host` keeps form a majority. */
bool sim_rules_can_be_outvoted(const struct sim_cluster *cluster, unsigned host);
/* Returns whether the operator may follow this step at `host`. The step's target is ignored. */
bool sim_rules_allow(const struct sim_cluster *cluster, const struct sim_step *step, unsigned host);

#endif
