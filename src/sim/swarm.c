/* SPDX-License-Identifier: MIT */
#include "sim/swarm.h"

#include <assert.h>
#include <stddef.h>

#include "base/rand.h"
#include "sim/fit.h"

#define FAULTS_MS 30000 /* steps begin within this time */
#define USER_FAULTS_MS 5000
#define SYNC_US_MAX 8000      /* that a seed draws; a hand-written plan may have slower disks */
#define MANY_SHARDS_ONE_IN 20 /* of the plans that have shards, and few steps */
#define MANY_SHARDS_STEPS_MAX 16
#define MANY_SHARDS_RECIPES_MAX 2
#define MISHAP_ONE_IN 4
#define RESTART_MS 1500 /* about what one replica takes in a rolling restart */

static uint32_t below(struct zn_rand *r, size_t n) { return (uint32_t)zn_rand_below(r, n); }

static bool one_in(struct zn_rand *r, uint32_t n) { return below(r, n) == 0; }

/* One of the values; a repeated one is more likely. */
#define PICK(r, ...)                                                                               \
    ((const uint32_t[]){                                                                           \
        __VA_ARGS__}[below(r, sizeof((uint32_t[]){__VA_ARGS__}) / sizeof(uint32_t))])

/* From 1 to `most`, with small values about as likely as large ones. */
static uint32_t any_magnitude(struct zn_rand *r, uint32_t most)
{
    uint32_t limit = most >> below(r, 5);
    return 1 + below(r, limit > 0 ? limit : 1);
}

static void draw_cluster(struct sim_plan *plan, struct zn_rand *r)
{
    plan->members = PICK(r, 1, 1, 2, 2, 2, 3, 3, 3, 3, 3, 3, 3, 4, 4, 5, 5, 6, 7);
    plan->witnesses = plan->members % 2 == 0 && !one_in(r, 3);
    plan->observers = plan->members <= 5 && one_in(r, 5);
    plan->relays = plan->members <= 5 && one_in(r, 6);
    plan->preferred_leader = one_in(r, 5);
    plan->keys = one_in(r, 3);
    plan->dns = one_in(r, 5);
}

static void draw_program(struct sim_plan *plan, struct zn_rand *r)
{
    plan->logs = PICK(r, 1, 1, 1, 1, 1, 1, 2, 3);
    plan->sharing = PICK(r, 0, 2, plan->logs, plan->logs);
    plan->leases = one_in(r, 3);
    plan->apply_in_loop = one_in(r, 3);
    plan->state_on_disk = one_in(r, 4);
    plan->state_bytes = PICK(r, 0, 0, 0, 0, 700, 700, 9000, 9000, 70000, 1200000);
    if (plan->state_bytes < 1000000) {
        plan->log_entries = PICK(r, 0, 32, 64, 128, 256, 1024);
        plan->message_bytes = PICK(r, 0, 0, 2048, 32768);
    }
    plan->message_entries = PICK(r, 0, 0, 2, 16);
    plan->sessions = PICK(r, 0, 0, 0, 0, 0, 4, 64);
    plan->session_reply_bytes = PICK(r, 0, 0, 0, 0, 0, 0, 100, 1000);
    plan->replay_entries = PICK(r, 0, 0, 1, 4); /* so that any WAL is a long one */
    plan->watchers = PICK(r, 0, 0, 0, 1, 2, SIM_WATCHERS_MAX);
    plan->idle_recipes = PICK(r, SIM_LOAD_FULL, SIM_LOAD_FULL, SIM_LOAD_FULL, SIM_LOAD_FULL,
                              SIM_LOAD_NO_APPENDS, SIM_LOAD_NO_CALLS);
    plan->clients = PICK(r, 0, 1, 1, 2);
    plan->calls_per_s = PICK(r, 2, 10, 20, 20, 50);
    plan->body_bytes = PICK(r, 64, 64, 64, 2000, 2000, 60000);
}

static void draw_hardware(struct sim_plan *plan, struct zn_rand *r)
{
    plan->drift_percent = PICK(r, 0, 0, 1, 30);
    plan->preempt_one_in = PICK(r, 0, 4, 30);
    plan->latency_us = PICK(r, 30, 200, 200, 2000, 20000);
    plan->link_kib_s = PICK(r, 100000, 100000, 5000);
    if (plan->latency_us <= 2000)
        plan->socket_bytes = PICK(r, 4096, 65536, 1 << 20);
    plan->short_io = one_in(r, 2);
    plan->sync_us = PICK(r, 50, 500, 500, SYNC_US_MAX);
    plan->disk_mib = PICK(r, 4, 4, 16, 16, 64);
    plan->small_machines = one_in(r, 2) ? below(r, 1u << SIM_HOSTS_MAX) : 0;
    plan->direct_io = one_in(r, 2);
    plan->uring = plan->direct_io && one_in(r, 2);
    plan->direct_io_fails = plan->direct_io && one_in(r, 8);
}

static unsigned draw_target(const struct sim_plan *plan, struct zn_rand *r, enum sim_actor actor)
{
    uint32_t replicas = plan->members + plan->witnesses + plan->observers + plan->relays;
    if (one_in(r, 4))
        return SIM_TARGET_LEADER;
    if (actor == SIM_NEMESIS && one_in(r, 5))
        return SIM_TARGET_ALL;
    if (plan->clients > 0 && one_in(r, 12))
        return SIM_REPLICAS_MAX + below(r, plan->clients);
    if (one_in(r, 12))
        return replicas; /* the first one to be added */
    return below(r, replicas);
}

static enum sim_action draw_action(struct zn_rand *r, enum sim_actor actor)
{
    for (;;) {
        enum sim_action action = below(r, sim_actions_n);
        bool is_for_shards = action >= SIM_DO_RESHUFFLE && action <= SIM_DO_HUNG_SHARDS;
        bool is_for_plans = action == SIM_DO_REVERT_ALL; /* few random clusters allow it */
        bool is_last = action == SIM_DO_MISHAP;          /* sim_swarm_draw_mishap() */
        if (sim_actions[action].actor == actor && !is_for_shards && !is_for_plans && !is_last &&
            !sim_action_is_rollout(action) && !sim_action_is_managed(action))
            return action;
    }
}

static struct sim_step draw_step(const struct sim_plan *plan, struct zn_rand *r,
                                 enum sim_action action)
{
    const struct sim_action_info *info = &sim_actions[action];
    struct sim_step step = {.action = action, .role = ZMQNET_ROLE_MEMBER};
    step.at_ms = one_in(r, 20) ? below(r, 300) : below(r, FAULTS_MS);
    step.target = draw_target(plan, r, info->actor);
    /* Faults come in bunches: one step strikes while another is being dealt with. */
    if (plan->steps_n > 0 && one_in(r, 2)) {
        const struct sim_step *other = &plan->steps[below(r, plan->steps_n)];
        step.at_ms = other->at_ms + any_magnitude(r, other->for_ms + 1500);
        bool may_share = other->target != SIM_TARGET_ALL || info->actor == SIM_NEMESIS;
        if (may_share && one_in(r, 2))
            step.target = other->target;
    }
    step.for_ms = any_magnitude(r, info->actor == SIM_NEMESIS ? 12000 : 5000);
    if (info->amount_max > 0)
        step.amount = any_magnitude(r, info->amount_max);
    if (sim_action_has_role(action))
        step.role = PICK(r, ZMQNET_ROLE_MEMBER, ZMQNET_ROLE_MEMBER, ZMQNET_ROLE_OBSERVER,
                         ZMQNET_ROLE_WITNESS, ZMQNET_ROLE_NONE, ZMQNET_ROLE_NONE);
    return step;
}

static void add_exact(struct sim_plan *plan, enum sim_action action, unsigned target,
                      uint32_t at_ms, uint32_t for_ms, uint32_t amount)
{
    sim_plan_add(plan,
                 &(struct sim_step){at_ms, action, target, for_ms, amount, ZMQNET_ROLE_MEMBER});
}

/* Draws only the amount. */
static void add_step(struct sim_plan *plan, struct zn_rand *r, enum sim_action action,
                     unsigned target, uint32_t at_ms, uint32_t for_ms)
{
    struct sim_step step = draw_step(plan, r, action);
    step.target = target;
    step.at_ms = at_ms;
    step.for_ms = for_ms;
    sim_plan_add(plan, &step);
}

static bool destroys_data(enum sim_action action)
{
    switch (action) {
    case SIM_DO_REPLACE_DEAD:
    case SIM_DO_OTHER_PROGRAM:
    case SIM_DO_FOREIGN_STATE:
    case SIM_DO_OLD_MACHINES:
    case SIM_DO_LOSE_DISK:
    case SIM_DO_OMIT_LOG:
    case SIM_DO_STALE_DISK:
    case SIM_DO_LOSE_FILE:
    case SIM_DO_FLIP_BIT: return true;
    default: return false;
    }
}

/* The operator would skip most of these recipes in a cluster that was not drawn for them. */
static void make_possible(struct sim_plan *plan, struct sim_step *step)
{
    if (step->action == SIM_DO_OMIT_LOG && plan->shard_replicas > 0)
        step->action = SIM_DO_LOSE_FILE; /* the most similar recipe that rules.c allows */
    if (destroys_data(step->action) && plan->members + plan->witnesses < 3)
        plan->members = 3;
    if (destroys_data(step->action) && plan->shard_replicas > 0 && plan->shard_replicas < 3)
        plan->shard_replicas = 3;
    switch (step->action) {
    case SIM_DO_ROTATE_KEY:
    case SIM_DO_REVOKE_KEY:
    case SIM_DO_REPLACE_STOLEN: plan->keys = 1; break;
    case SIM_DO_DNS_OUTAGE: plan->dns = 1; break;
    case SIM_DO_FOREIGN_STATE: plan->state_on_disk = 1; break;
    case SIM_DO_OVERLAPPING_BACKUPS:
    case SIM_DO_BACKUP_FAILOVER:
        if (plan->log_entries == 0 && plan->message_bytes == 0)
            plan->state_bytes = 600000; /* several chunks */
        break;
    case SIM_DO_FLOOD:
    case SIM_DO_FLOOD_QUERIES:
    case SIM_DO_OVERLOAD: plan->apply_in_loop = 0; break;
    case SIM_DO_HUNG_SHARDS:
        plan->apply_in_loop = 0;
        plan->calls_per_s = plan->calls_per_s < 5 ? 5 : plan->calls_per_s;
        break;
    case SIM_DO_IDLE_FAILOVER: plan->watchers = 0; break;
    case SIM_DO_OMIT_LOG:
    case SIM_DO_RESTORE_ONE_LOG:
        plan->logs = plan->logs < 2 ? 2 : plan->logs;
        plan->sharing = plan->logs;
        break;
    case SIM_DO_SOLE_MEMBER:
        plan->relays = 1;
        step->target = plan->members + plan->witnesses + plan->observers;
        break;
    default: break;
    }
}

static void draw_steps(struct sim_plan *plan, struct zn_rand *r, enum sim_actor actor, uint32_t n)
{
    enum sim_action enabled[8];
    uint32_t enabled_n = PICK(r, 1, 2, 3, 4, 8);
    for (uint32_t i = 0; i < enabled_n; i++)
        enabled[i] = draw_action(r, actor);
    /* Much that goes wrong shows only at the next start. */
    if (actor == SIM_NEMESIS && one_in(r, 2))
        enabled[0] = PICK(r, SIM_DO_KILL, SIM_DO_POWER_LOSS);
    /* And what a change of role leaves behind, at the next membership change. */
    if (actor == SIM_OPERATOR && enabled_n >= 2 && one_in(r, 5)) {
        enabled[0] = SIM_DO_SET_ROLE;
        enabled[1] = PICK(r, SIM_DO_REMOVE, SIM_DO_REPLACE, SIM_DO_REPLACE_DEAD);
    }
    for (uint32_t i = 0; i < n; i++) {
        struct sim_step step = draw_step(plan, r, enabled[below(r, enabled_n)]);
        make_possible(plan, &step);
        sim_plan_add(plan, &step);
    }
}

/* Ten times the usual load, or more, while one part is slow. */
static void draw_overload(struct sim_plan *plan, struct zn_rand *r)
{
    plan->calls_per_s = PICK(r, 200, 200, 400);
    plan->body_bytes = PICK(r, 64, 2000);
    for (uint32_t i = PICK(r, 1, 2, 3); i > 0; i--) {
        enum sim_action action = PICK(r, SIM_DO_SLOW_CALLBACKS, SIM_DO_HUNG_CALLBACKS,
                                      SIM_DO_SLOW_DISK, SIM_DO_SLOW_LINK, SIM_DO_BURST);
        const struct sim_step step = draw_step(plan, r, action);
        sim_plan_add(plan, &step);
    }
}

/* A crash that is aimed at the disk is about what the next start finds, which mostly comes at once.
 * A power loss after that start shows whether it has trusted the page cache. */
static void draw_crashes_in_writes(struct sim_plan *plan, struct zn_rand *r)
{
    add_step(plan, r, SIM_DO_SHORT_WRITES, SIM_TARGET_ALL, below(r, FAULTS_MS), 4000);
    for (uint32_t n = PICK(r, 2, 4, 8); n > 0; n--) {
        struct sim_step step = draw_step(plan, r,
                                         PICK(r, SIM_DO_KILL_IN_WRITE, SIM_DO_POWER_LOSS_IN_WRITE,
                                              SIM_DO_KILL_AFTER_FAILED_SYNC));
        step.for_ms = any_magnitude(r, 100);
        sim_plan_add(plan, &step);
        step.at_ms += any_magnitude(r, 4000);
        step.action = PICK(r, SIM_DO_POWER_LOSS, SIM_DO_POWER_LOSS_IN_WRITE);
        if (one_in(r, 2))
            sim_plan_add(plan, &step);
    }
}

/* A few kinds, each at all replicas and for long: it is together with faults that they matter. */
static void draw_buggify(struct sim_plan *plan, struct zn_rand *r)
{
    uint32_t kinds_one_in = PICK(r, 2, 3, 6);
    for (enum sim_action action = SIM_DO_BUGGIFY; action < sim_actions_n; action++) {
        if (!one_in(r, kinds_one_in))
            continue;
        uint32_t at_ms = below(r, FAULTS_MS / 2);
        add_step(plan, r, action, SIM_TARGET_ALL, at_ms, 1 + below(r, FAULTS_MS - at_ms));
    }
}

/* Leaders come and go, and leave entries behind that others replace. Followers then catch up from
 * WALs that have both versions, unless a snapshot has covered them. */
static void draw_churn(struct sim_plan *plan, struct zn_rand *r)
{
    uint32_t at_ms = below(r, FAULTS_MS / 2);
    uint32_t for_ms = FAULTS_MS / 3 + below(r, FAULTS_MS / 6);
    if (!one_in(r, 4))
        plan->log_entries = PICK(r, 0, 1024);
    const enum sim_action actions[] = {
        PICK(r, SIM_DO_BUGGIFY_KIND(STEP_DOWN_AFTER_APPEND),
             SIM_DO_BUGGIFY_KIND(STEP_DOWN_AFTER_CHANGE), SIM_DO_BUGGIFY_KIND(LOST_MESSAGE)),
        SIM_DO_BUGGIFY_KIND(NEEDLESS_CHANGE),
        SIM_DO_BUGGIFY_KIND(NEEDLESS_ELECTION),
        SIM_DO_BUGGIFY_KIND(EARLY_EVICTION),
        SIM_DO_BUGGIFY_KIND(DEEP_PROBE),
    };
    for (size_t i = 0; i < sizeof actions / sizeof *actions; i++)
        add_step(plan, r, actions[i], SIM_TARGET_ALL, at_ms, for_ms);
    for (uint32_t n = PICK(r, 1, 2); n > 0; n--)
        add_step(plan, r, SIM_DO_PARTITION, SIM_TARGET_LEADER, at_ms + below(r, for_ms / 2), 2000);
}

/* A replica comes back too late for the WAL, and its snapshot is still on its way when it or the
 * leader has the next fault. */
static void draw_interrupted_transfer(struct sim_plan *plan, struct zn_rand *r)
{
    plan->log_entries = 32;
    plan->state_bytes = PICK(r, 9000, 70000);
    plan->message_bytes = 2048;
    unsigned host = below(r, plan->members);
    uint32_t away_ms = FAULTS_MS / 4;
    uint32_t back_ms = away_ms + below(r, FAULTS_MS / 2);
    add_step(plan, r, SIM_DO_KILL, host, back_ms - away_ms, away_ms);
    add_step(plan, r, SIM_DO_BUGGIFY_KIND(SHORT_SEGMENT), SIM_TARGET_ALL, 0, back_ms);
    add_step(plan, r,
             PICK(r, SIM_DO_SLOW_LINK, SIM_DO_DELAY, SIM_DO_SLOW_CALLBACKS, SIM_DO_HUNG_CALLBACKS),
             host, back_ms, 3000);
    add_step(plan, r, SIM_DO_BUGGIFY_KIND(NEEDLESS_ELECTION), SIM_TARGET_ALL, back_ms, 3000);
    add_step(plan, r, SIM_DO_BUGGIFY_KIND(DEEP_PROBE), SIM_TARGET_ALL, 0, FAULTS_MS);
    enum sim_action crash = PICK(r, SIM_DO_KILL_IN_WRITE, SIM_DO_POWER_LOSS_IN_WRITE,
                                 SIM_DO_KILL_AT_DISK, SIM_DO_KILL_AFTER_FAILED_SYNC);
    add_step(plan, r, crash, host, back_ms + any_magnitude(r, 1000), 0);
}

/* A replica falls behind the WAL of the others while its own snapshot is still being saved. */
static void draw_overtaken_snapshot(struct sim_plan *plan, struct zn_rand *r)
{
    plan->log_entries = 32;
    plan->state_bytes %= 100000;
    unsigned host = below(r, plan->members);
    uint32_t at_ms = 3000 + below(r, FAULTS_MS / 4);
    uint32_t away_ms = 3000 + below(r, 3000);
    add_exact(plan, SIM_DO_BUGGIFY_KIND(SHORT_SEGMENT), SIM_TARGET_ALL, 0, at_ms + away_ms, 1);
    add_exact(plan, SIM_DO_BUGGIFY_KIND(EARLY_EVICTION), SIM_TARGET_ALL, at_ms, away_ms, 1);
    add_exact(plan, SIM_DO_HUNG_SAVES, host, at_ms - 1000, away_ms + 4000 + below(r, 3000), 0);
    add_exact(plan, SIM_DO_BUGGIFY_KIND(NEEDLESS_SNAPSHOT), host, at_ms - 1000, 1000, 1);
    add_exact(plan, SIM_DO_PAUSE, host, at_ms, away_ms, 0);
    for (uint32_t ms = 1500; ms < away_ms; ms += 1000)
        add_exact(plan, SIM_DO_BURST, (host + 1) % plan->members, at_ms + ms, 0, 20);
}

/* A member still replays its WAL when the leader goes. */
static void draw_slow_replay(struct sim_plan *plan, struct zn_rand *r)
{
    unsigned host = below(r, plan->members);
    uint32_t at_ms = FAULTS_MS / 3 + below(r, FAULTS_MS / 3);
    add_step(plan, r, SIM_DO_KILL, host, at_ms, 100);
    add_step(plan, r, SIM_DO_SLOW_CALLBACKS, host, at_ms, FAULTS_MS / 3);
    add_step(plan, r, PICK(r, SIM_DO_KILL, SIM_DO_TERMINATE, SIM_DO_PARTITION), SIM_TARGET_LEADER,
             at_ms + any_magnitude(r, 3000), 3000);
}

/* Short segments, out of which records move all the time; also under crashes and corruption. */
static void draw_moves(struct sim_plan *plan, struct zn_rand *r)
{
    add_step(plan, r, SIM_DO_BUGGIFY_KIND(SHORT_SEGMENT), SIM_TARGET_ALL, 0, FAULTS_MS);
    add_step(plan, r, SIM_DO_BUGGIFY_KIND(NEEDLESS_MOVE), SIM_TARGET_ALL, 0, FAULTS_MS);
    struct sim_step step = draw_step(plan, r,
                                     PICK(r, SIM_DO_OMIT_LOG, SIM_DO_OMIT_LOG, SIM_DO_FLIP_BIT,
                                          SIM_DO_LOSE_FILE, SIM_DO_RESTORE_ONE_LOG));
    make_possible(plan, &step);
    sim_plan_add(plan, &step);
}

/* One clock jumps between 1970, 2100 and about the right time, often from the start. */
static void draw_wrong_clock(struct sim_plan *plan, struct zn_rand *r)
{
    struct sim_step step = draw_step(plan, r, SIM_DO_CLOCK_YEAR);
    step.at_ms = one_in(r, 2) ? 0 : step.at_ms;
    for (uint32_t n = PICK(r, 1, 1, 2, 4); n > 0; n--) {
        step.amount = PICK(r, 0, 0, 57, 130, 130);
        sim_plan_add(plan, &step);
        step.at_ms = below(r, FAULTS_MS);
    }
}

/* Each of two coordinators may have asked the others before they hear of its log. */
static void draw_rival_coordinators(struct sim_plan *plan, struct zn_rand *r)
{
    plan->rival_file = 1;
    add_step(plan, r, PICK(r, SIM_DO_SLOW_DISK, SIM_DO_DELAY, SIM_DO_WRITE_ERRORS), 0, 0, 5000);
    add_step(plan, r, PICK(r, SIM_DO_PARTITION, SIM_DO_KILL, SIM_DO_POWER_LOSS_IN_WRITE), 0,
             any_magnitude(r, 4000), 6000);
}

/* Keeps each entry of a recipe uncommitted for long enough that other messages arrive meanwhile. */
static void draw_slow_commits(struct sim_plan *plan, struct zn_rand *r, uint32_t at_ms)
{
    enum sim_action action = PICK(r, SIM_DO_SLOW_DISK, SIM_DO_DELAY);
    uint32_t for_ms = 10000 + below(r, 10000);
    add_exact(plan, action, SIM_TARGET_ALL, at_ms, for_ms, 100 + below(r, 300));
}

/* A membership change is over in a moment, and an upgrade outlasts most plans. Steps at random
 * times would miss the one, and the end of the other. */
static void draw_faults_in_recipe(struct sim_plan *plan, struct zn_rand *r, struct sim_step recipe)
{
    bool is_upgrade = recipe.action == SIM_DO_UPGRADE;
    uint32_t span_ms = is_upgrade ? 2 * plan->members * (RESTART_MS + recipe.for_ms / 3)
                                  : recipe.for_ms + RESTART_MS;
    for (uint32_t n = is_upgrade ? 2 * plan->members : 1; n > 0; n--) {
        struct sim_step fault = draw_step(
            plan, r, PICK(r, SIM_DO_KILL, SIM_DO_POWER_LOSS, SIM_DO_PARTITION, SIM_DO_RESET));
        fault.at_ms = recipe.at_ms + below(r, span_ms);
        fault.for_ms = any_magnitude(r, 3000);
        sim_plan_add(plan, &fault);
    }
    add_step(plan, r, SIM_DO_BUGGIFY_KIND(STEP_DOWN_AFTER_CHANGE), SIM_TARGET_ALL, recipe.at_ms,
             span_ms);
    if (one_in(r, 2))
        draw_slow_commits(plan, r, recipe.at_ms);
    /* Until its replay, the survivor's state is a version ahead. */
    if (is_upgrade && plan->state_on_disk && one_in(r, 2)) {
        uint32_t end_ms = recipe.at_ms + span_ms;
        add_step(plan, r, SIM_DO_KILL, SIM_TARGET_ALL, end_ms, 1000);
        add_step(plan, r, SIM_DO_RESTORE_SURVIVOR, 0, end_ms + 100, 0);
    }
}

/* Few calls for each shard, so that shards quiesce. */
static void draw_sharded_cluster(struct sim_plan *plan, struct zn_rand *r)
{
    plan->shard_replicas = PICK(r, 1, 2, 3, 3, 3, 3, 3, 5);
    plan->logs = PICK(r, 1, 2, 4, 4, 7);
    plan->zones = PICK(r, 0, 0, 2, 3);
    plan->members = PICK(r, 1, 2, 3, 3, 3, 4, 4, 5, 6);
    plan->witnesses = 0;
    plan->observers = 0;
    plan->calls_per_s = PICK(r, 1, 2, 5, 10, 20);
    plan->disk_mib = 64;
    plan->state_bytes %= 100000;
    if (one_in(r, 3))
        plan->idle_recipes = SIM_LOAD_NO_CALLS;
}

/* Half of the recipes are about moves and idle shards. The others are any that a plain log has. */
static void draw_sharded_recipes(struct sim_plan *plan, struct zn_rand *r, uint32_t recipes_n)
{
    for (uint32_t n = recipes_n; n > 0; n--) {
        enum sim_action action =
            PICK(r, SIM_DO_RESHUFFLE, SIM_DO_RESHUFFLE, SIM_DO_RESHUFFLE, SIM_DO_RESHUFFLE,
                 SIM_DO_NEWCOMERS, SIM_DO_ADD, SIM_DO_REMOVE, SIM_DO_REPLACE, SIM_DO_REPLACE_DEAD,
                 SIM_DO_SET_ROLE, SIM_DO_TAKE_BACK, SIM_DO_IDLE_FAILOVER, SIM_DO_IDLE_FAILOVER,
                 SIM_DO_HUNG_SHARDS, SIM_DO_BREAK_SHARDS, SIM_DO_OLD_MACHINES, SIM_DO_LOSE_FILE);
        if (one_in(r, 2))
            action = draw_action(r, SIM_OPERATOR);
        struct sim_step step = draw_step(plan, r, action);
        if (step.role != ZMQNET_ROLE_NONE)
            step.role = ZMQNET_ROLE_MEMBER;
        make_possible(plan, &step);
        sim_plan_add(plan, &step);
    }
}

/* Takes the candidate unless it would make the operator skip a step. */
static void take_if_steps_fit(struct sim_plan *plan, const struct sim_plan *candidate)
{
    if (sim_fit_count_skipped(candidate) <= sim_fit_count_skipped(plan))
        *plan = *candidate;
}

/* Turns the logs of a plan into shards. */
static void make_sharded(struct sim_plan *plan, uint32_t shards_n)
{
    plan->shard_replicas = 3;
    plan->logs = shards_n;
    plan->disk_mib = 64;
}

/* Many shards reach the limits on concurrent joins and snapshots, and make long batches. Such a run
 * costs several times as much CPU time, so it is rare, and only a plan with few steps gets them. */
static void perhaps_draw_many_shards(struct sim_plan *plan, struct zn_rand *r)
{
    unsigned recipes_n = 0;
    for (size_t i = 0; i < plan->steps_n; i++) {
        if (plan->steps[i].action == SIM_DO_SMALL_NEWCOMER)
            return; /* that recipe needs the large states of its plan, or all shards would fit */
        recipes_n += sim_actions[plan->steps[i].action].actor == SIM_OPERATOR;
    }
    if (plan->shard_replicas == 0 || plan->disk_fills || plan->steps_n > MANY_SHARDS_STEPS_MAX ||
        recipes_n > MANY_SHARDS_RECIPES_MAX || !one_in(r, MANY_SHARDS_ONE_IN))
        return;
    if (plan->sync_us > SYNC_US_MAX)
        return; /* their bootstrap alone would outlast the check of liveness */
    struct sim_plan candidate = *plan;
    candidate.logs = PICK(r, 64, 64, 64, 64, 67, SIM_SHARDS_MAX);
    candidate.state_bytes %= 10000;
    candidate.watchers = 0;
    take_if_steps_fit(plan, &candidate);
}

/* Avoids settings that cost much CPU time together, and find no more than a cheaper seed. */
static void limit_cost(struct sim_plan *plan)
{
    /* Every entry wakes each watcher of its log at each host. */
    if (plan->watchers * plan->logs > SIM_WATCHERS_MAX)
        plan->watchers = 1;
    /* Each snapshot has all results so far: thousands of both would take minutes. */
    if (plan->calls_per_s >= 200 && plan->log_entries != 0 && plan->sessions == 0)
        plan->sessions = 512;
}

/* Any plan may have states that grow, and the real budget on a disk that is just large enough for
 * a newcomer. Each data directory counts on all free space, so that needs a single directory. */
static void perhaps_draw_real_disks(struct sim_plan *plan, struct zn_rand *r)
{
    if (plan->disk_fills || plan->logs > SIM_PLAIN_LOGS_MAX || one_in(r, 2))
        return;
    plan->growth_bytes = PICK(r, 10000, 10000, 100000);
    if (plan->shard_replicas == 0 && plan->logs > 1 && plan->sharing < plan->logs)
        return;
    plan->disk_fills = 1;
    plan->disk_mib = 14 + (4 * plan->logs * plan->state_bytes >> 20);
}

/* Sets what depends on all other settings, and fits the steps to the final cluster. */
static void finish_plan(struct sim_plan *plan, struct zn_rand *r)
{
    perhaps_draw_many_shards(plan, r);
    limit_cost(plan);
    /* As in production, the WAL then has many more entries than the memory. */
    if (one_in(r, 4) && plan->log_entries <= 64)
        plan->snapshot_entries = 3 * plan->log_entries;
    /* With a large log in memory, a run would end before its first snapshot. */
    if (plan->disk_fills)
        plan->snapshot_entries = 0; /* only the disk calls for snapshots */
    else if (plan->log_entries == 0 || plan->log_entries > 256)
        plan->snapshot_entries = 16 + 3 * plan->calls_per_s;
    perhaps_draw_real_disks(plan, r);
    sim_fit_steps(plan, r);
}

void sim_swarm_draw(struct sim_plan *plan, uint32_t seed)
{
    struct zn_rand r;
    zn_rand_seed(&r, ~(uint64_t)seed); /* the run has other numbers than its plan */
    sim_plan_init(plan);
    plan->seed = seed;
    draw_cluster(plan, &r);
    draw_program(plan, &r);
    draw_hardware(plan, &r);
    if (one_in(&r, 5) || seed >= SIM_SHARDED_SEEDS) {
        draw_sharded_cluster(plan, &r);
        draw_sharded_recipes(plan, &r, PICK(&r, 1, 2, 3, 5));
    } else {
        draw_steps(plan, &r, SIM_OPERATOR, PICK(&r, 0, 0, 1, 2, 4, 6));
    }
    if (one_in(&r, 6)) { /* the recipe that is followed daily, and the one with the most cases */
        const struct sim_step step =
            draw_step(plan, &r, PICK(&r, SIM_DO_UPGRADE, SIM_DO_UPGRADE, SIM_DO_FLIP_BIT));
        sim_plan_add(plan, &step);
    }
    if (!plan->state_on_disk && one_in(&r, 8)) {
        const struct sim_step step = draw_step(plan, &r, SIM_DO_REDEPLOY);
        sim_plan_add(plan, &step);
    }
    const struct sim_plan recipes = *plan;
    for (size_t i = 0; i < recipes.steps_n; i++)
        if (one_in(&r, 2))
            draw_faults_in_recipe(plan, &r, recipes.steps[i]);
    draw_steps(plan, &r, SIM_NEMESIS, PICK(&r, 2, 6, 12, 12, 24, 40));
    if (recipes.steps_n <= 1 && one_in(&r, 8)) /* more recipes would take minutes of CPU time */
        draw_overload(plan, &r);
    if (one_in(&r, 4))
        draw_crashes_in_writes(plan, &r);
    if (one_in(&r, 4))
        draw_churn(plan, &r);
    else if (one_in(&r, 6))
        draw_interrupted_transfer(plan, &r);
    else if (one_in(&r, 8))
        draw_overtaken_snapshot(plan, &r);
    if (one_in(&r, 2))
        draw_buggify(plan, &r);
    if (one_in(&r, 8))
        draw_rival_coordinators(plan, &r);
    if (one_in(&r, 10))
        draw_slow_replay(plan, &r);
    if (plan->leases && one_in(&r, 4)) /* for long enough that a successor commits */
        add_step(plan, &r, SIM_DO_SUSPEND, SIM_TARGET_LEADER, below(&r, FAULTS_MS), 5000);
    if (one_in(&r, 5))
        draw_wrong_clock(plan, &r);
    if (one_in(&r, plan->logs > 1 ? 3 : 16))
        draw_moves(plan, &r);
    finish_plan(plan, &r);
}

/* ---- one scenario in a small cluster ---- */

/* Many faults would prevent the state that a plan is aimed at, so this adds only a few. Each fault
 * comes shortly before or after one of the plan's own steps. */
static void draw_few_faults(struct sim_plan *plan, struct zn_rand *r, uint32_t faults_n)
{
    const struct sim_plan before = *plan;
    for (uint32_t n = faults_n; n > 0; n--) {
        enum sim_actor actor = one_in(r, 3) ? SIM_BUGGIFY : SIM_NEMESIS;
        enum sim_action action = draw_action(r, actor);
        if (one_in(r, 4))
            action = PICK(r, SIM_DO_KILL, SIM_DO_POWER_LOSS);
        struct sim_step fault = draw_step(plan, r, action);
        struct sim_step near = {0};
        if (before.steps_n > 0)
            near = before.steps[below(r, before.steps_n)];
        fault.at_ms = (near.at_ms < 1000 ? 0 : near.at_ms - 1000) + below(r, near.for_ms + 4000);
        fault.for_ms = any_magnitude(r, 5000);
        if (action >= SIM_DO_BUGGIFY)
            fault.target = SIM_TARGET_ALL;
        sim_plan_add(plan, &fault);
    }
}

/* Shards leave one machine, or come to a new one. */
static void draw_shard_move(struct sim_plan *plan, struct zn_rand *r)
{
    draw_sharded_cluster(plan, r);
    plan->members = PICK(r, 2, 2, 3, 3, 4);
    plan->shard_replicas = 3;
    plan->logs = PICK(r, 4, 7);
    plan->calls_per_s = PICK(r, 1, 2, 5);
    plan->watchers = 0;
    enum sim_action action = PICK(r, SIM_DO_SET_ROLE, SIM_DO_SET_ROLE, SIM_DO_SET_ROLE, SIM_DO_MOVE,
                                  SIM_DO_ADD, SIM_DO_REMOVE, SIM_DO_REPLACE);
    struct sim_step step = draw_step(plan, r, action);
    step.at_ms = 2000;
    step.role = action == SIM_DO_SET_ROLE ? ZMQNET_ROLE_NONE : ZMQNET_ROLE_MEMBER;
    sim_plan_add(plan, &step);
}

/* Only the library itself can wake a shard. */
static void draw_idle_shard_move(struct sim_plan *plan, struct zn_rand *r)
{
    draw_shard_move(plan, r);
    plan->idle_recipes = SIM_LOAD_NO_CALLS;
    if (!one_in(r, 4)) /* so that messages cross each other */
        add_exact(plan, SIM_DO_DELAY, SIM_TARGET_ALL, 2000, 20000, 20 + below(r, 100));
}

static void draw_slow_shard_move(struct sim_plan *plan, struct zn_rand *r)
{
    draw_shard_move(plan, r);
    plan->idle_recipes = SIM_LOAD_FULL;
    draw_slow_commits(plan, r, 2000);
}

/* The disks are real, and the load writes several times as much as they hold. */
static void draw_small_disks(struct sim_plan *plan, struct zn_rand *r)
{
    if (one_in(r, 2)) {
        plan->shard_replicas = 3;
        plan->logs = PICK(r, 4, 16, 16, 64);
    } else {
        plan->shard_replicas = 0;
        plan->logs = PICK(r, 1, 2, 3);
        plan->sharing = plan->logs;
    }
    plan->disk_fills = 1;
    plan->disk_mib = 8 + plan->logs / 4;
    plan->state_bytes %= 20000;
    plan->body_bytes = PICK(r, 20000, 60000);
    plan->calls_per_s = 40;
    plan->watchers = 0;
    plan->log_entries = 0;
    add_exact(plan, SIM_DO_BURST, SIM_TARGET_LEADER, 2000, 0, 200);
    if (one_in(r, 2))
        add_exact(plan, SIM_DO_HUNG_SAVES, one_in(r, 2) ? SIM_TARGET_ALL : 1, 1000, 15000, 0);
}

/* The states grow to nearly the size that their disks allow, often while no snapshot can end. */
static void draw_growing_state(struct sim_plan *plan, struct zn_rand *r)
{
    plan->sharing = plan->logs;
    plan->disk_fills = 1;
    plan->disk_mib = 16;
    plan->growth_bytes = (plan->logs == 1 ? 4500u : 6000u) << 10;
    plan->state_bytes %= 20000;
    plan->body_bytes = 400000;
    plan->calls_per_s = 2;
    plan->clients = 0;
    plan->watchers = 0;
    plan->log_entries = 0;
    plan->message_bytes = 0;
    plan->socket_bytes = 1 << 20;
    plan->link_kib_s = 100000;
    for (uint32_t at_ms = 2000; at_ms <= 8000; at_ms += 2000)
        add_exact(plan, SIM_DO_BURST, SIM_TARGET_LEADER, at_ms, 0, 150);
    unsigned host = below(r, plan->members);
    uint32_t at_ms = PICK(r, 1000, 1000, 1000, 5000);
    uint32_t hung_n = PICK(r, 0, 1, 1, 2, 2, 3, 3);
    if (hung_n == 0)
        add_exact(plan, SIM_DO_KILL, host, at_ms, 6000, 0);
    for (uint32_t i = 0; i < hung_n; i++)
        add_exact(plan, SIM_DO_HUNG_SAVES, (host + i) % plan->members, at_ms, 12000 - at_ms, 0);
}

/* A restored log meets its running source, which is unrelated after a restore as a copy. */
static void draw_running_source(struct sim_plan *plan, struct zn_rand *r)
{
    plan->calls_per_s = 5;
    unsigned stays = below(r, plan->members);
    add_exact(plan, SIM_DO_OLD_MACHINES, stays, 2000, 0, PICK(r, 3, 3, 4));
}

static void draw_sharded_recipe(struct sim_plan *plan, struct zn_rand *r)
{
    draw_sharded_cluster(plan, r);
    plan->members = PICK(r, 3, 3, 4);
    if (one_in(r, 3)) {
        plan->shard_replicas = 3;
        plan->watchers = 0;
        add_exact(plan, SIM_DO_IDLE_FAILOVER, SIM_TARGET_LEADER, 2000, 0, 0);
    } else {
        draw_sharded_recipes(plan, r, 1);
        assert(plan->steps_n == 1);
        plan->steps[0].at_ms = 2000;
    }
}

/* Bursts at a follower and at the leader overfill bundles, or queue several long messages. */
static void draw_crowded_links(struct sim_plan *plan, struct zn_rand *r)
{
    plan->logs = 2;
    plan->body_bytes = PICK(r, 4000, 60000);
    plan->ack_delay_ms = PICK(r, 0, 40);
    plan->disk_mib = 64;
    plan->log_entries = 0;
    plan->preempt_one_in = 0; /* so that a whole burst reaches one turn of the loop */
    add_exact(plan, SIM_DO_BURST, 0, 2000, 0, 100);
    add_exact(plan, SIM_DO_SLOW_LINK, SIM_TARGET_ALL, 3000, 1000, 1000);
    add_exact(plan, SIM_DO_BURST, 1, 3000, 0, 100);
}

/* Several logs share a WAL, and one of its files is damaged. */
static void draw_damaged_shared_wal(struct sim_plan *plan, struct zn_rand *r)
{
    plan->logs = PICK(r, 2, 2, 3);
    plan->sharing = plan->logs;
    bool omits_log = plan->shard_replicas == 0 && !one_in(r, 4);
    enum sim_action action = omits_log ? SIM_DO_OMIT_LOG : SIM_DO_LOSE_FILE;
    unsigned host = below(r, plan->members);
    add_exact(plan, action, host, 3000, 0, PICK(r, 2, 3, 3, 3, 3, 4));
}

/* Retries and batches meet a small table of client sessions, which snapshots carry along. */
static void draw_retries(struct sim_plan *plan, struct zn_rand *r)
{
    plan->clients = SIM_CLIENTS_MAX;
    plan->calls_per_s = 50;
    plan->sessions = PICK(r, 2, 4, 8, 64);
    plan->log_entries = PICK(r, 32, 64);
    add_step(plan, r, SIM_DO_BUGGIFY_KIND(NEEDLESS_RETRY), SIM_TARGET_ALL, 1000, 8000);
    for (uint32_t n = PICK(r, 2, 4); n > 0; n--) {
        struct sim_step fault = draw_step(
            plan, r, PICK(r, SIM_DO_DELAY, SIM_DO_DEAF, SIM_DO_MUTE, SIM_DO_RESET, SIM_DO_KILL));
        fault.at_ms = 2000 + below(r, 5000);
        fault.for_ms = any_magnitude(r, 3000);
        sim_plan_add(plan, &fault);
        unsigned caller = PICK(r, 0, 1, SIM_REPLICAS_MAX, SIM_REPLICAS_MAX + 1);
        add_exact(plan, SIM_DO_BURST, caller, fault.at_ms, 0, 10 + below(r, 50));
    }
}

/* Bursts make rounds of many transactions, of which some run out of memory. */
static void draw_scarce_memory(struct sim_plan *plan, struct zn_rand *r)
{
    uint32_t at_ms = 2000 + below(r, 2000);
    add_step(plan, r, SIM_DO_SCARCE_MEMORY, SIM_TARGET_ALL, at_ms, 2000);
    for (uint32_t ms = 0; ms < 2000; ms += 1000)
        add_exact(plan, SIM_DO_BURST, SIM_TARGET_LEADER, at_ms + ms, 0, 5 + below(r, 20));
}

static void make_transactional(struct sim_plan *plan)
{
    plan->transactions = 1;
    plan->state_on_disk = 0;
    plan->state_bytes %= 10000;
}

/* A tall tree grows and shrinks, while queries watch it and slow snapshots hold clones of it. */
static void draw_many_records(struct sim_plan *plan, struct zn_rand *r)
{
    make_transactional(plan);
    plan->record_keys = PICK(r, 200, SIM_RECORD_KEYS_MAX);
    plan->fills_records = 1;
    plan->staged_bytes = PICK(r, 0, 2000, 20000);
    plan->log_entries = PICK(r, 0, 256);
    plan->watchers = 2;
    draw_scarce_memory(plan, r);
    add_step(plan, r, SIM_DO_BUGGIFY_KIND(NEEDLESS_SNAPSHOT), SIM_TARGET_ALL, 1000, 6000);
    add_exact(plan, SIM_DO_SLOW_DISK, SIM_TARGET_ALL, 2000, 4000, 20);
    enum sim_action fault = PICK(r, SIM_DO_KILL, SIM_DO_PARTITION, SIM_DO_NO_MEMORY);
    add_step(plan, r, fault, SIM_TARGET_LEADER, 5000, 2000);
}

/* Commits are slow and the leader is never idle, so most snapshots end in the middle of a
 * transaction. Replicas are cut off in the middle of one too, until they need such a snapshot. */
static void draw_snapshots_in_transactions(struct sim_plan *plan, struct zn_rand *r)
{
    const uint32_t begin_ms = 2000;
    const uint32_t end_ms = 12000;
    make_transactional(plan);
    plan->staged_bytes = PICK(r, 1, 1, 100);
    plan->log_entries = 32;
    plan->calls_per_s = 2;
    plan->logs = 1; /* an idle log would keep the old segments of a shared WAL */
    add_exact(plan, SIM_DO_BUGGIFY_KIND(SHORT_SEGMENT), SIM_TARGET_ALL, 0, end_ms, 1);
    add_exact(plan, SIM_DO_BUGGIFY_KIND(EARLY_EVICTION), SIM_TARGET_ALL, 0, end_ms, 1);
    add_exact(plan, SIM_DO_DELAY, SIM_TARGET_ALL, begin_ms, end_ms - begin_ms, 40);
    for (uint32_t ms = begin_ms; ms < end_ms; ms += 1000)
        add_exact(plan, SIM_DO_BURST, SIM_TARGET_LEADER, ms, 0, 20);
    for (uint32_t ms = begin_ms + 300; ms + 3000 < end_ms; ms += 3000) {
        unsigned host = 1 + below(r, 2); /* the first member usually leads */
        add_exact(plan, SIM_DO_PARTITION, host, ms + below(r, 300), 2000, 0);
    }
}

/* Files of every kind are damaged in turn: segments, moved records, snapshots and metadata. */
static void draw_damaged_files(struct sim_plan *plan, struct zn_rand *r)
{
    unsigned host = below(r, plan->members);
    plan->calls_per_s = 5;
    plan->watchers = 0;
    plan->log_entries = 32;
    /* Under load, most files are replaced before anybody notices their damage. */
    plan->idle_recipes = one_in(r, 4) ? SIM_LOAD_FULL : SIM_LOAD_NO_APPENDS;
    add_exact(plan, SIM_DO_BURST, host, 2000, 0, 20);
    add_exact(plan, SIM_DO_BUGGIFY_KIND(SHORT_SEGMENT), host, 0, 4000, 1);
    add_exact(plan, SIM_DO_BUGGIFY_KIND(NEEDLESS_MOVE), host, 0, 4000, 1);
    add_exact(plan, SIM_DO_FLIP_BIT, host, 4000 + below(r, 100), 0, 6);
    add_exact(plan, SIM_DO_LOSE_FILE, host, 4000 + below(r, 100), 0, 16);
}

/* A backup or the cure of a divergence needs snapshots, while the disks fail to write or read them.
 * A replica that has been away needs one too. */
static void draw_failing_snapshots(struct sim_plan *plan, struct zn_rand *r)
{
    unsigned host = below(r, plan->members);
    plan->log_entries = 32;
    plan->state_bytes = 9000;
    add_exact(plan, SIM_DO_BUGGIFY_KIND(SHORT_SEGMENT), SIM_TARGET_ALL, 0, 6000, 1);
    add_exact(plan, SIM_DO_BUGGIFY_KIND(EARLY_EVICTION), SIM_TARGET_ALL, 0, 6000, 1);
    add_exact(plan, SIM_DO_PARTITION, host, 2000, 4000, 0);
    add_exact(plan, SIM_DO_BURST, (host + 1) % plan->members, 4000, 0, 40);
    add_exact(plan, SIM_DO_WRITE_ERRORS, host, 6000, 5000, PICK(r, 3, 6));
    enum sim_action fault = PICK(r, SIM_DO_READ_ERRORS, SIM_DO_WRITE_ERRORS, SIM_DO_CANNOT_APPLY);
    add_exact(plan, fault, SIM_TARGET_LEADER, 7000, 4000, 3);
    add_step(plan, r, SIM_DO_BACKUP, SIM_TARGET_LEADER, 7500, 0);
    enum sim_action recipe = PICK(r, SIM_DO_DIVERGE, SIM_DO_OUTVOTE, SIM_DO_RESTORE_SURVIVOR);
    add_step(plan, r, recipe, below(r, plan->members), 9000, 0);
}

/* The faults that the rules of the core are about. */
static void draw_faults_for_core(struct sim_plan *plan, struct zn_rand *r, uint32_t at_ms)
{
    switch (below(r, 6)) {
    case 0: /* all clocks visit the future */
        add_exact(plan, SIM_DO_CLOCK_AHEAD, SIM_TARGET_ALL, at_ms - 2000, 0, PICK(r, 5, 100000));
        add_exact(plan, SIM_DO_CLOCK_AHEAD, SIM_TARGET_ALL, at_ms + below(r, 1000), 0, 0);
        break;
    case 1: /* Steps fail until the last task has ended, and nothing else wakes the scheduler. */
        add_exact(plan, SIM_DO_SCARCE_MEMORY, SIM_TARGET_ALL, at_ms, 12000, PICK(r, 8, 16, 32));
        plan->quiet_from_ms = at_ms;
        plan->periodic_ms = 0;
        break;
    case 2:
    case 3: {
        enum sim_action action =
            PICK(r, SIM_DO_TERMINATE, SIM_DO_TERMINATE, SIM_DO_KILL, SIM_DO_PARTITION);
        for (uint32_t i = 0; i < 3; i++)
            add_step(plan, r, action, SIM_TARGET_LEADER, at_ms + 3500 * i, below(r, 2000));
        break;
    }
    case 4: /* The timers that are claimed together become suspects. */
        plan->deadly_timers = 2 + below(r, 8);
        plan->quiet_from_ms = at_ms;
        break;
    default: break;
    }
}

static void draw_rollouts(struct sim_plan *plan, struct zn_rand *r, uint32_t n)
{
    plan->rollout_faults = PICK(r, 0, 1, 2, 4);
    for (; n > 0; n--) {
        enum sim_action action = PICK(r, SIM_DO_ROLL_OUT, SIM_DO_ROLL_OUT, SIM_DO_ROLL_OUT_AT_ONCE,
                                      SIM_DO_ROLL_OUT_WITHOUT, SIM_DO_CANARY);
        if (action == SIM_DO_ROLL_OUT_WITHOUT && plan->members + plan->witnesses < 3)
            action = SIM_DO_ROLL_OUT_AT_ONCE;
        struct sim_step step = {
            .at_ms = 1000 + below(r, 6000),
            .action = action,
            .target = below(r, plan->members),
            .for_ms = any_magnitude(r, 3000),
            .role = ZMQNET_ROLE_MEMBER,
        };
        if (action != SIM_DO_CANARY)
            step.amount = 1 + below(r, SIM_RELEASE_KINDS - 1);
        struct sim_plan candidate = *plan;
        sim_plan_add(&candidate, &step);
        take_if_steps_fit(plan, &candidate);
    }
}

void sim_swarm_draw_work(struct sim_plan *plan, struct zn_rand *r)
{
    plan->work_batch = PICK(r, 0, 1, 1, 2, 3);
    plan->keys_max = PICK(r, 0, 0, 2, 4);
    plan->task_keys = plan->keys_max != 2; /* the keys of tasks would fill so small a share */
    plan->periodic_ms = PICK(r, 0, 0, 0, 300, 2000); /* it wakes the scheduler too */
}

static void use_core(struct sim_plan *plan, struct zn_rand *r)
{
    plan->core = 1;
    sim_swarm_draw_work(plan, r);
    uint32_t at_ms = 3000 + below(r, 4000);
    if (one_in(r, 2))
        plan->quiet_from_ms = at_ms;
    draw_faults_for_core(plan, r, at_ms);
}

static void draw_timers_and_tasks(struct sim_plan *plan, struct zn_rand *r)
{
    make_transactional(plan);
    plan->shard_replicas = 0;
    plan->logs = 1;
    use_core(plan, r);
}

static void draw_service_upgrades(struct sim_plan *plan, struct zn_rand *r)
{
    make_transactional(plan);
    plan->shard_replicas = 0;
    plan->logs = PICK(r, 1, 1, 2);
    plan->members = PICK(r, 1, 2, 2, 3, 3);
    plan->witnesses = plan->members == 2 && one_in(r, 2);
    plan->observers = one_in(r, 6);
    plan->staged_bytes = PICK(r, 0, 100, 300);
    plan->calls_per_s = 10;
    use_core(plan, r);
    draw_rollouts(plan, r, PICK(r, 1, 2, 3));
    const struct sim_plan recipes = *plan;
    for (size_t i = 0; i < recipes.steps_n; i++)
        if (sim_action_is_rollout(recipes.steps[i].action) && one_in(r, 3))
            draw_faults_in_recipe(plan, r, recipes.steps[i]);
    unsigned host = below(r, plan->members);
    if (one_in(r, 4))
        add_step(plan, r, PICK(r, SIM_DO_REMOVE, SIM_DO_REPLACE, SIM_DO_SET_ROLE), host, 7000,
                 1000);
    else if (one_in(r, 4))
        add_exact(plan, SIM_DO_RESTORE, host, 7000, 1000, 1);
}

void sim_swarm_draw_scenario(struct sim_plan *plan, uint32_t seed, uint32_t turn)
{
    static void (*const scenarios[])(struct sim_plan *, struct zn_rand *) = {
        draw_idle_shard_move,
        draw_overtaken_snapshot,
        draw_churn,
        draw_timers_and_tasks,
        draw_growing_state,
        draw_snapshots_in_transactions,
        draw_service_upgrades,
        draw_slow_shard_move,
        draw_damaged_shared_wal,
        draw_running_source,
        draw_crashes_in_writes,
        draw_many_records,
        draw_timers_and_tasks,
        draw_sharded_recipe,
        draw_crowded_links,
        draw_retries,
        draw_growing_state,
        draw_damaged_files,
        draw_snapshots_in_transactions, /* twice, because other seeds rarely get there */
        draw_service_upgrades,
        draw_small_disks,
        draw_timers_and_tasks,
        draw_failing_snapshots,
        draw_interrupted_transfer,
        draw_running_source,
    };
    struct zn_rand r;
    zn_rand_seed(&r, ~(uint64_t)seed);
    sim_plan_init(plan);
    plan->seed = seed;
    draw_program(plan, &r);
    draw_hardware(plan, &r);
    plan->logs = PICK(&r, 1, 1, 1, 2);
    plan->calls_per_s = PICK(&r, 10, 20);
    plan->state_bytes %= 100000;
    plan->body_bytes = PICK(&r, 64, 2000);
    plan->watchers = PICK(&r, 0, 0, 0, 1);
    plan->keys = one_in(&r, 8);
    if (one_in(&r, 4)) /* some scenarios have shards in any case */
        make_sharded(plan, PICK(&r, 2, 4));
    scenarios[turn % (sizeof scenarios / sizeof *scenarios)](plan, &r);
    draw_few_faults(plan, &r, PICK(&r, 0, 1, 2));
    finish_plan(plan, &r);
}

/* ---- variations of hand-written plans ---- */

/* These settings do not change the shape of the cluster or the size of the load. */
static bool may_vary(const struct sim_setting *setting)
{
#define IS(name) (setting->offset == offsetof(struct sim_plan, name))
    return IS(preferred_leader) || IS(keys) || IS(dns) || IS(leases) || IS(apply_in_loop) ||
           IS(state_on_disk) || IS(log_entries) || IS(replay_entries) || IS(message_entries) ||
           IS(sessions) || IS(session_reply_bytes) || IS(watchers) || IS(idle_recipes) ||
           IS(drift_percent) || IS(preempt_one_in) || IS(short_io) || IS(sync_us) ||
           IS(direct_io) || IS(uring) || IS(small_machines);
#undef IS
}

/* A plan for plain logs also runs with shards, and a plan for one log with two that share a WAL. */
static void vary_logs(struct sim_plan *plan, struct zn_rand *r)
{
    struct sim_plan candidate = *plan;
    if (plan->shard_replicas > 0 || one_in(r, 2))
        return;
    if (sim_plan_strains_link(plan))
        return; /* several leaders would overload each other's links for good */
    if (plan->witnesses + plan->observers == 0 && !one_in(r, 3)) {
        make_sharded(&candidate, plan->logs);
        take_if_steps_fit(plan, &candidate);
        candidate.logs = PICK(r, 2, 4); /* a few recipes need exactly one log */
        take_if_steps_fit(plan, &candidate);
    }
    if (plan->shard_replicas == 0 && plan->logs == 1) {
        plan->logs = 2;
        plan->sharing = 2;
    }
}

/* Changes only settings that the plan has left at their defaults. */
static void vary_settings(struct sim_plan *plan, struct zn_rand *r)
{
    struct sim_plan drawn;
    sim_plan_init(&drawn);
    draw_cluster(&drawn, r);
    draw_program(&drawn, r);
    draw_hardware(&drawn, r);
    if (plan->shard_replicas > 0 && one_in(r, 2))
        drawn.idle_recipes = SIM_LOAD_NO_CALLS;
    for (const struct sim_setting *s = sim_settings; s < sim_settings + sim_settings_n; s++) {
        if (!may_vary(s) || sim_plan_get(plan, s) != s->standard || one_in(r, 3))
            continue;
        struct sim_plan candidate = *plan;
        sim_plan_set(&candidate, s, sim_plan_get(&drawn, s));
        take_if_steps_fit(plan, &candidate);
    }
}

void sim_swarm_vary(struct sim_plan *plan, uint32_t seed)
{
    struct zn_rand r;
    zn_rand_seed(&r, ~(uint64_t)seed);
    plan->seed = seed;
    /* The checks of reruns, of costs and of deadly calls hold only without faults. */
    plan->deadly_calls = 0;
    plan->rerun_ms = 0;
    plan->checks_costs = 0;
    const struct sim_plan written = *plan;
    vary_logs(plan, &r);
    vary_settings(plan, &r);
    /* A burst that is larger than any drawn one keeps a shrunk log full for seconds. Its callers
     * then rightly repeat it, which would fail the check of amplification. */
    for (size_t i = 0; i < plan->steps_n; i++)
        if (plan->steps[i].action == SIM_DO_BURST &&
            plan->steps[i].amount > sim_actions[SIM_DO_BURST].amount_max)
            plan->log_entries = written.log_entries;
    /* With a shrunk log, such a disk takes fewer entries than the load, so no follower catches
     * up. */
    if (plan->sync_us > SYNC_US_MAX)
        plan->log_entries = written.log_entries;
    perhaps_draw_many_shards(plan, &r);
    limit_cost(plan);

    draw_few_faults(plan, &r, PICK(&r, 1, 1, 2, 4));
    for (const struct sim_step *step = written.steps; step < written.steps + written.steps_n;
         step++)
        if (sim_actions[step->action].actor == SIM_OPERATOR && one_in(&r, 4))
            draw_slow_commits(plan, &r, step->at_ms);
    sim_fit_steps(plan, &r);
}

/* ---- the kind of program ---- */

void sim_swarm_draw_program_kind(struct sim_plan *plan)
{
    struct zn_rand r;
    zn_rand_seed(&r, (uint64_t)plan->seed << 32);
    if (plan->transactions || plan->state_on_disk || !one_in(&r, 3))
        return;
    struct sim_plan candidate = *plan;
    candidate.transactions = 1;
    candidate.staged_bytes = PICK(&r, 0, 300, 300, 2000);
    if (one_in(&r, 2))
        draw_scarce_memory(&candidate, &r);
    /* Watchers would keep idle shards awake. */
    if (plan->watchers == 0 && plan->shard_replicas == 0 && one_in(&r, 3))
        candidate.watchers = 1;
    take_if_steps_fit(plan, &candidate);
}

void sim_swarm_draw_core(struct sim_plan *plan)
{
    struct zn_rand r;
    zn_rand_seed(&r, ((uint64_t)plan->seed << 32) + 4);
    if (plan->core || !sim_plan_is_transactional(plan) || plan->shard_replicas > 0 ||
        plan->fills_records || one_in(&r, 4))
        return;
    use_core(plan, &r);
    if (one_in(&r, 3))
        draw_rollouts(plan, &r, 1);
}

void sim_swarm_draw_opening(struct sim_plan *plan)
{
    struct zn_rand r;
    zn_rand_seed(&r, ((uint64_t)plan->seed << 32) + 5);
    /* The logs beside a service share its directory, which some recipes do not allow. */
    bool has_one_directory = plan->logs == 1 || plan->sharing >= plan->logs;
    if (has_one_directory && plan->shard_replicas == 0 && one_in(&r, 2))
        plan->service_open = 1;
    if (plan->checks_costs == 0 && one_in(&r, 3))
        plan->creates_by_request = 1;
}

void sim_swarm_draw_runner(struct sim_plan *plan)
{
    struct zn_rand r;
    zn_rand_seed(&r, ((uint64_t)plan->seed << 32) + 1);
    if (plan->runner_ms == 0 && plan->checks_costs == 0 && one_in(&r, 4))
        plan->runner_ms = PICK(&r, 1, 1, 10);
}

void sim_swarm_draw_health(struct sim_plan *plan)
{
    struct zn_rand r;
    zn_rand_seed(&r, ((uint64_t)plan->seed << 32) + 2);
    if (plan->checks_costs == 0 && one_in(&r, 4))
        plan->checks_health = 1;
}

void sim_swarm_draw_mishap(struct sim_plan *plan)
{
    struct zn_rand r;
    zn_rand_seed(&r, ((uint64_t)plan->seed << 32) + 6);
    if (!one_in(&r, MISHAP_ONE_IN) || plan->logs > SIM_PLAIN_LOGS_MAX)
        return;
    struct sim_step step = {.at_ms = 2000, .action = SIM_DO_MISHAP, .role = ZMQNET_ROLE_MEMBER};
    for (size_t i = 0; i < plan->steps_n; i++)
        if (sim_actions[plan->steps[i].action].actor == SIM_OPERATOR)
            step.at_ms = plan->steps[i].at_ms;
    step.target = one_in(&r, 3) ? SIM_TARGET_LEADER : SIM_TARGET_ALL;
    step.for_ms = any_magnitude(&r, 8000);
    sim_plan_add(plan, &step);
}

void sim_swarm_draw_backups(struct sim_plan *plan)
{
    struct zn_rand r;
    zn_rand_seed(&r, ((uint64_t)plan->seed << 32) + 3);
    if (plan->backups_s == 0 && plan->checks_costs == 0 && one_in(&r, 8)) {
        plan->backups_s = PICK(&r, 1, 3, 10);
        plan->hangs_backups = one_in(&r, 2);
    }
}

/* ---- for the programs of users ---- */

void sim_swarm_draw_for_user(struct sim_plan *plan, uint32_t seed, struct sim_traits traits)
{
    struct zn_rand r;
    zn_rand_seed(&r, ~(uint64_t)seed);
    sim_plan_init(plan);
    plan->seed = seed;
    plan->members = PICK(&r, 3, 3, 3, 3, 3, 5);
    plan->clients = PICK(&r, 1, 1, 2);
    plan->calls_per_s = PICK(&r, 10, 20, 40);
    plan->latency_us = PICK(&r, 200, 200, 5000);
    plan->drift_percent = PICK(&r, 0, 1);
    plan->disk_mib = 4;
    if (traits.has_log)
        plan->log_entries = PICK(&r, 32, 32, 64, 256);

    for (uint32_t n = PICK(&r, 3, 6, 12); n > 0; n--) {
        enum sim_action action =
            PICK(&r, SIM_DO_KILL, SIM_DO_KILL, SIM_DO_KILL, SIM_DO_TERMINATE, SIM_DO_POWER_LOSS,
                 SIM_DO_PAUSE, SIM_DO_PARTITION, SIM_DO_PARTITION, SIM_DO_SPLIT, SIM_DO_MUTE,
                 SIM_DO_RESET, SIM_DO_SLOW_CALLBACKS, SIM_DO_BURST, SIM_DO_LOSE_DISK);
        struct sim_step step = draw_step(plan, &r, action);
        step.at_ms %= USER_FAULTS_MS;
        step.for_ms = any_magnitude(&r, USER_FAULTS_MS);
        step.amount = (step.amount + 3) / 4;
        sim_plan_add(plan, &step);
    }
    if (traits.has_upgrade) {
        struct sim_step step = draw_step(plan, &r, SIM_DO_UPGRADE);
        step.at_ms %= USER_FAULTS_MS;
        sim_plan_add(plan, &step);
    }
    /* `load` meets an old state only at a replica that runs on while it misses a whole log. */
    uint32_t log_ms = 1000 * plan->log_entries / plan->calls_per_s;
    if (traits.has_log && 2 * log_ms <= USER_FAULTS_MS)
        add_step(plan, &r, SIM_DO_PARTITION, SIM_TARGET_LEADER, USER_FAULTS_MS / 2,
                 1000 + 2 * log_ms);
}
