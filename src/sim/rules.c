/* SPDX-License-Identifier: MIT */
#include "sim/rules.h"

unsigned sim_rules_count(const struct sim_cluster *cluster, enum zmqnet_role role)
{
    unsigned n = 0;
    for (unsigned host = 0; host < SIM_REPLICAS_MAX; host++)
        n += cluster->hosts[host].is_listed && cluster->hosts[host].role == role;
    return n;
}

static unsigned count_members(const struct sim_cluster *cluster)
{
    return sim_rules_count(cluster, ZMQNET_ROLE_MEMBER);
}

unsigned sim_rules_count_log_members(const struct sim_cluster *cluster)
{
    unsigned members = count_members(cluster);
    uint32_t shard_replicas = cluster->plan->shard_replicas;
    return shard_replicas != 0 && shard_replicas < members ? shard_replicas : members;
}

/* Of one plain log, or of one shard. */
static unsigned count_voters(const struct sim_cluster *cluster)
{
    return sim_rules_count_log_members(cluster) + sim_rules_count(cluster, ZMQNET_ROLE_WITNESS);
}

static bool has_spare_machine(const struct sim_cluster *cluster)
{
    return !cluster->hosts[SIM_REPLICAS_MAX - 1].was_listed; /* machines are used in order */
}

/* A log with three voters survives the loss of one data directory. A log with two does not. */
static bool can_be_lost(const struct sim_cluster *cluster, enum zmqnet_role role)
{
    if (role != ZMQNET_ROLE_MEMBER && role != ZMQNET_ROLE_WITNESS)
        return true;
    return count_voters(cluster) >= 3;
}

/* At least one member must stay. There may be one witness, and only beside two members or more. */
static bool may_exchange(const struct sim_cluster *cluster, enum zmqnet_role removed,
                         enum zmqnet_role added)
{
    unsigned staying = count_members(cluster) - (removed == ZMQNET_ROLE_MEMBER);
    unsigned members = staying + (added == ZMQNET_ROLE_MEMBER);
    unsigned witnesses = sim_rules_count(cluster, ZMQNET_ROLE_WITNESS) -
                         (removed == ZMQNET_ROLE_WITNESS) + (added == ZMQNET_ROLE_WITNESS);
    return staying >= 1 && (witnesses == 0 || (witnesses == 1 && members >= 2));
}

bool sim_rules_can_be_outvoted(const struct sim_cluster *cluster, unsigned host)
{
    unsigned members = sim_rules_count_log_members(cluster);
    return members - (cluster->hosts[host].role == ZMQNET_ROLE_MEMBER) > members / 2;
}

/* A host pauses for up to twice the mean time between its calls. */
static bool do_all_hosts_call_while_shards_hang(const struct sim_plan *plan)
{
    return 2000 * (plan->members + plan->clients) / plan->calls_per_s <= SIM_HUNG_SHARDS_MS / 4;
}

/* Every recipe runs with shards, except for the cases that are listed here. */
static bool is_meaningless_for_shards(const struct sim_step *step)
{
    /* A program opens a sharded log as a whole, and cannot leave out one shard. */
    if (step->action == SIM_DO_OMIT_LOG)
        return true;
    /* The checks can rewind only one log. */
    if (step->action == SIM_DO_REVERT_ALL)
        return true;
    /* A shard has only full members. An observer or a witness would be a replica without a role. */
    return sim_action_has_role(step->action) && step->role != ZMQNET_ROLE_MEMBER &&
           step->role != ZMQNET_ROLE_NONE;
}

bool sim_rules_can_be_renamed(const struct sim_cluster *cluster, unsigned host)
{
    unsigned spare_n = 0;
    for (unsigned other = 0; other < SIM_REPLICAS_MAX; other++) {
        if (other != host && cluster->hosts[other].is_listed)
            return false;
        spare_n += !cluster->hosts[other].was_listed;
    }
    /* The data directory of a sharded log cannot be renamed. Its shards move instead. */
    return spare_n >= 3 && cluster->is_built_in && cluster->plan->shard_replicas == 0;
}

/* The host has a state. */
static bool may_redeploy(const struct sim_cluster *cluster, uint32_t how, bool is_member)
{
    if (!cluster->is_built_in || cluster->plan->state_on_disk)
        return false;
    bool has_two_members = sim_rules_count_log_members(cluster) >= 2;
    switch (how) {
    case SIM_REDEPLOY_AFTER_ABSENCE: return count_voters(cluster) >= 3 || !is_member;
    case SIM_REDEPLOY_FIX:
    case SIM_REDEPLOY_UNCOMPARED: return has_two_members || !is_member;
    /* Other logs would put the next version in effect, and that would prevent the rollback. */
    case SIM_REDEPLOY_VERSION: return has_two_members && is_member && cluster->plan->logs == 1;
    default: return how < SIM_REDEPLOYS;
    }
}

bool sim_rules_allow(const struct sim_cluster *cluster, const struct sim_step *step, unsigned host)
{
    const struct sim_plan *plan = cluster->plan;
    enum zmqnet_role role = cluster->hosts[host].role;
    bool is_listed = cluster->hosts[host].is_listed;
    bool is_replica = is_listed && host < SIM_REPLICAS_MAX;
    bool is_member = is_replica && role == ZMQNET_ROLE_MEMBER;
    bool has_state = is_member || (is_replica && role == ZMQNET_ROLE_OBSERVER);
    bool is_expendable = is_replica && can_be_lost(cluster, role);
    bool is_sharded = plan->shard_replicas > 0;
    unsigned log_members_n = sim_rules_count_log_members(cluster);
    bool is_removable = is_replica && may_exchange(cluster, role, ZMQNET_ROLE_NONE);
    bool is_replaceable =
        is_replica && has_spare_machine(cluster) && may_exchange(cluster, role, role);
    if (sim_action_is_managed(step->action) || (is_sharded && is_meaningless_for_shards(step)))
        return false;

    if (sim_action_is_rollout(step->action) &&
        (!sim_plan_uses_core(plan) || !is_member || step->amount >= SIM_RELEASE_KINDS))
        return false;

    switch (step->action) {
    case SIM_DO_ROLL_OUT_WITHOUT: /* behind a full link, a witness stands in for the other member */
        return is_expendable &&
               (sim_rules_count(cluster, ZMQNET_ROLE_WITNESS) == 0 || !sim_plan_strains_link(plan));
    case SIM_DO_RESHUFFLE:
    case SIM_DO_NEWCOMERS: return is_sharded && is_replica;
    case SIM_DO_BREAK_SHARDS: /* a replay runs no `execute` */
        return is_sharded && is_replica && !plan->transactions;
    case SIM_DO_IDLE_FAILOVER: return is_sharded && is_replica && plan->watchers == 0;
    case SIM_DO_HUNG_SHARDS:
        return is_sharded && is_replica && !plan->apply_in_loop &&
               do_all_hosts_call_while_shards_hang(plan);
    case SIM_DO_SMALL_NEWCOMER: /* the size of a state on disk is unknown until it is sent */
        return is_sharded && has_spare_machine(cluster) && !plan->state_on_disk &&
               plan->idle_recipes == 0;
    case SIM_DO_ADD:
        return has_spare_machine(cluster) && may_exchange(cluster, ZMQNET_ROLE_NONE, step->role);
    case SIM_DO_REMOVE: return is_removable;
    case SIM_DO_REPLACE: return is_replaceable;
    case SIM_DO_REPLACE_STOLEN: return is_replaceable && plan->keys;
    case SIM_DO_REPLACE_DEAD: return is_replaceable && is_expendable;
    case SIM_DO_SET_ROLE:
    case SIM_DO_TAKE_BACK:
        return is_replica && role != step->role && may_exchange(cluster, role, step->role);
    case SIM_DO_MOVE: return is_replica;
    case SIM_DO_DNS_OUTAGE: return plan->dns && cluster->is_built_in;
    case SIM_DO_FLOOD:
    case SIM_DO_FLOOD_QUERIES:
    case SIM_DO_OVERLOAD: return is_replica && cluster->is_built_in && !plan->apply_in_loop;
    case SIM_DO_LONG_POLLS:
    case SIM_DO_CLAIM_ID: return is_replica && cluster->is_built_in;
    case SIM_DO_ROTATE_KEY:
    case SIM_DO_REVOKE_KEY: return is_listed && plan->keys;
    case SIM_DO_BACKUP_FAILOVER: return log_members_n >= 3;
    case SIM_DO_BACKUP:
    case SIM_DO_OVERLAPPING_BACKUPS:
    case SIM_DO_RESTORE:
    case SIM_DO_RESTORE_MISTYPED:
    case SIM_DO_RESTORE_SURVIVOR:
    case SIM_DO_RESTORE_SURVIVORS: return has_state;
    case SIM_DO_OLD_MACHINES:
        /* An old sole voter of a shard would lead before it could hear from anybody. */
        return is_member && cluster->is_built_in && log_members_n >= 3;
    case SIM_DO_DIVERGE: return has_state && log_members_n > (is_member ? 1 : 0);
    case SIM_DO_OUTVOTE: return has_state && sim_rules_can_be_outvoted(cluster, host);
    case SIM_DO_RETIRE: return is_removable && role != ZMQNET_ROLE_NONE;
    case SIM_DO_SOLE_MEMBER: return is_replica && role == ZMQNET_ROLE_NONE;
    case SIM_DO_UPGRADE: return cluster->release < cluster->releases;
    case SIM_DO_ROLL_BACK: return has_state && cluster->release > 1;
    case SIM_DO_REDEPLOY: return has_state && may_redeploy(cluster, step->amount, is_member);
    case SIM_DO_OTHER_PROGRAM: return has_state && is_expendable;
    case SIM_DO_FOREIGN_STATE: return has_state && is_expendable && plan->state_on_disk;
    case SIM_DO_RESTORE_ONE_LOG: return has_state && plan->logs > 1;
    case SIM_DO_OMIT_LOG:
        return is_replica && plan->logs > 1 && (step->amount < 2 || is_expendable);
    case SIM_DO_REVERT_ALL: /* the checks can rewind only one log, and no records or backups */
        return has_state && is_expendable && cluster->is_built_in && plan->logs == 1 &&
               !plan->transactions && plan->backups_s == 0;
    case SIM_DO_MISHAP: return is_replica && cluster->is_built_in;
    case SIM_DO_UNMOUNT_ALL: return cluster->is_built_in;
    case SIM_DO_LOSE_DISK:
    case SIM_DO_STALE_DISK:
    case SIM_DO_FLIP_BIT:
    case SIM_DO_LOSE_FILE: return is_expendable;
    default: return true;
    }
}
