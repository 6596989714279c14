/* SPDX-License-Identifier: MIT */
#include "sim/fit.h"

#include "sim/rules.h"

#define TRIES_MAX 64 /* of random targets and roles, for one step */

struct prediction {
    struct sim_cluster cluster;
    unsigned used_n; /* replicas that were ever listed */
    /* A recipe has changed hosts that only the run will know, such as the leader. The numbers of
     * the roles are still about right, but the only safe target is then `leader`. */
    bool are_names_unknown;
};

static void list(struct prediction *p, enum zmqnet_role role)
{
    p->cluster.hosts[p->used_n++] = (struct sim_cluster_host){true, true, role};
}

/* The order is that of sim_deploy_first(). */
static struct prediction predict_first(const struct sim_plan *plan)
{
    struct prediction p = {
        .cluster = {.plan = plan, .is_built_in = true, .releases = UINT32_MAX, .release = 1}};
    for (unsigned i = 0; i < plan->members; i++)
        list(&p, ZMQNET_ROLE_MEMBER);
    if (plan->witnesses)
        list(&p, ZMQNET_ROLE_WITNESS);
    if (plan->observers)
        list(&p, ZMQNET_ROLE_OBSERVER);
    if (plan->relays)
        list(&p, ZMQNET_ROLE_NONE);
    for (unsigned i = 0; i < plan->clients; i++)
        p.cluster.hosts[SIM_REPLICAS_MAX + i] =
            (struct sim_cluster_host){true, true, ZMQNET_ROLE_NONE};
    return p;
}

/* Any member stands in for the targets `leader` and `all`. */
static unsigned host_of(const struct prediction *p, const struct sim_step *step)
{
    if (step->target < SIM_HOSTS_MAX)
        return step->target;
    unsigned host = 0;
    while (!p->cluster.hosts[host].is_listed || p->cluster.hosts[host].role != ZMQNET_ROLE_MEMBER)
        host++;
    return host;
}

static bool will_run(const struct prediction *p, const struct sim_step *step)
{
    unsigned host = host_of(p, step);
    if (sim_actions[step->action].actor != SIM_OPERATOR)
        return p->cluster.hosts[host].was_listed;
    return sim_rules_allow(&p->cluster, step, host);
}

/* The step will run. */
static void predict_after(struct prediction *p, const struct sim_step *step)
{
    struct sim_cluster_host *host = &p->cluster.hosts[host_of(p, step)];
    switch (step->action) {
    case SIM_DO_ADD: list(p, step->role); return;
    case SIM_DO_SMALL_NEWCOMER:
    case SIM_DO_RESHUFFLE: p->are_names_unknown = true; return;
    case SIM_DO_UPGRADE: p->cluster.release++; return;
    case SIM_DO_REMOVE: host->is_listed = false; break;
    case SIM_DO_SET_ROLE: host->role = step->role; break;
    case SIM_DO_RETIRE: host->role = ZMQNET_ROLE_NONE; break;
    case SIM_DO_REPLACE:
    case SIM_DO_REPLACE_DEAD:
    case SIM_DO_REPLACE_STOLEN:
        host->is_listed = false;
        list(p, host->role);
        break;
    default: return;
    }
    p->are_names_unknown |= step->target >= SIM_HOSTS_MAX;
}

unsigned sim_fit_count_skipped(const struct sim_plan *plan)
{
    struct prediction p = predict_first(plan);
    unsigned skipped_n = 0;
    for (const struct sim_step *step = plan->steps; step < plan->steps + plan->steps_n; step++) {
        if (will_run(&p, step))
            predict_after(&p, step);
        else
            skipped_n++;
    }
    return skipped_n;
}

/* Returns false if the step fits nowhere. */
static bool fit_step(const struct prediction *p, struct sim_step *step, struct zn_rand *rand)
{
    static const enum zmqnet_role roles[] = {ZMQNET_ROLE_MEMBER, ZMQNET_ROLE_OBSERVER,
                                             ZMQNET_ROLE_WITNESS, ZMQNET_ROLE_NONE};
    bool needs_leader = p->are_names_unknown && sim_actions[step->action].actor == SIM_OPERATOR;
    for (unsigned tries = 0; tries < TRIES_MAX; tries++) {
        if (needs_leader)
            step->target = SIM_TARGET_LEADER;
        if (will_run(p, step))
            return true;
        step->target = (unsigned)zn_rand_below(rand, p->used_n);
        if (sim_action_has_role(step->action))
            step->role = roles[zn_rand_below(rand, sizeof roles / sizeof *roles)];
    }
    return false;
}

void sim_fit_steps(struct sim_plan *plan, struct zn_rand *rand)
{
    struct prediction p = predict_first(plan);
    size_t kept_n = 0;
    for (size_t i = 0; i < plan->steps_n; i++) {
        struct sim_step step = plan->steps[i];
        if (!fit_step(&p, &step, rand))
            continue;
        predict_after(&p, &step);
        plan->steps[kept_n++] = step;
    }
    plan->steps_n = kept_n;
}
