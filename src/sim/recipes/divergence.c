/* SPDX-License-Identifier: MIT */
/* The recipes of docs/guides/divergence.md: one replica applies an entry wrongly. */
#include "base/units.h"
#include "sim/availability.h"
#include "sim/commands.h"
#include "sim/deployment.h"
#include "sim/history.h"
#include "sim/nemesis.h"
#include "sim/recipes/common.h"
#include "sim/recipes/recipes.h"
#include "sim/service.h"
#include "sim/verdict.h"

/* Whether the replica is marked as diverged, once it has an alarm. */
static bool wait_for_alarm(const struct sim_host *host, bool must_be_marked)
{
    struct sim_wait wait = sim_wait_for(host);
    for (;;) {
        bool leads;
        const struct sim_alarm status = sim_command_status(host, &leads);
        if (status.diverged_index != 0 && (status.diverged || !must_be_marked) &&
            !(status.diverged && leads))
            return status.diverged;
        sim_keep_waiting(&wait, "has another state, and %s",
                         status.diverged ? "leads" : "no verdict");
    }
}

/* An alarm may end only with the state of another replica. */
static void check_that_alarm_lasts(struct sim_host *host)
{
    bool leads;
    sim_service_kill(host);
    sim_service_start(host);
    if (sim_command_status(host, &leads).diverged_index == 0 && !host->logs[0].now.has_loaded)
        SIM_FAIL(DIVERGENCE, host, "has no alarm after a restart");
}

/* Two members dispute, and no other replica has a state. */
static void check_that_nobody_answers(struct sim_host *host)
{
    wait_for_alarm(sim_other_log_member(host), false);
    sim_sleep(SIM_MISTAKE_US); /* until earlier answers have arrived */
    uint64_t answers_n = sim_history_answers_n(0);
    sim_sleep(SIM_SETTLE_US);
    if (sim_history_answers_n(0) != answers_n)
        SIM_FAIL(DIVERGENCE, host, "is disputed, and a caller gets an answer");
}

/* The diverged replica is the only one that can lead, and a member needs its snapshot. */
static void tempt_to_spread(struct sim_host *host)
{
    struct sim_host *lagging = sim_other_log_member(host);
    sim_service_stop(lagging);
    sim_sleep(SIM_SETTLE_US);
    sim_restart(host); /* which compacts its WAL */
    SIM_EACH_REPLICA (other)
        if (other != host && sim_host_is_log_member(other))
            sim_service_stop(other);
    sim_service_start(lagging);
    sim_sleep(2 * SIM_SETTLE_US);
    SIM_EACH_REPLICA (other)
        if (other->listing.listed)
            sim_service_start(other);
}

/* A new observer needs a snapshot during a dispute, and must get neither side's. */
static void tempt_to_outvote(struct sim_host *host, uint64_t spoiled_index)
{
    SIM_EACH_REPLICA (observer) {
        if (!observer->listing.listed || observer->listing.role != ZMQNET_ROLE_OBSERVER)
            continue;
        sim_service_kill(observer);
        sim_sleep(2 * SIM_SETTLE_US);
        sim_world.banned_index = spoiled_index;
        SIM_EACH_REPLICA (other)
            if (other != host && sim_host_is_log_member(other))
                sim_service_kill(other); /* so that the spoiled one leads next */
        sim_restart(host);
        SIM_EACH_REPLICA (other)
            if (other->listing.listed)
                sim_service_start(other);
        sim_sleep(2 * SIM_SETTLE_US);
        sim_world.banned_index = 0;
    }
}

/* If the others compact meanwhile, the leader's snapshot cures it before the operator does. */
static void let_fall_behind(struct sim_host *host)
{
    sim_service_stop(host);
    sim_sleep(3 * SIM_SETTLE_US);
    sim_service_start(host);
    sim_sleep(SIM_SETTLE_US);
}

void sim_recipe_diverge(struct sim_host *host)
{
    const struct sim_cluster cluster = sim_world_cluster();
    bool has_majority = sim_rules_can_be_outvoted(&cluster, host->number);
    struct sim_host_log *log = &host->logs[0];
    sim_wait_for_calm();
    sim_excuse(SIM_REASON_DIVERGENCE, nullptr, SIM_UNTIL_ENDED);
    sim_availability_set_load(SIM_LOAD_FULL);
    log->spoils_next = true;
    bool is_marked = wait_for_alarm(host, has_majority);
    uint64_t spoiled_index = log->state.spoiled_index;
    if (is_marked && !has_majority)
        SIM_FAIL(DIVERGENCE, host, "is marked as diverged without a majority");
    sim_sleep(SIM_SETTLE_US); /* until all know, and its open queries have ended */
    if (is_marked) {
        log->is_diverged = true;
        sim_world.banned_index = spoiled_index;
    }
    if (!is_marked && sim_command_is_complete())
        SIM_FAIL(DIVERGENCE, host, "is disputed, and `wait --log` returns");
    if (!is_marked && sim_command_gets_backup(host))
        SIM_FAIL(DIVERGENCE, host, "is disputed, and gives a backup without being named");
    check_that_alarm_lasts(host);
    if (!is_marked && sim_count_role(ZMQNET_ROLE_OBSERVER) == 0)
        check_that_nobody_answers(host);
    if (is_marked)
        tempt_to_spread(host);
    else if (host->listing.role == ZMQNET_ROLE_MEMBER)
        tempt_to_outvote(host, spoiled_index);

    /* A spoiled record store differs for good, so accepting the entry would not end the alarm. */
    if (spoiled_index % 2 == 0 && !sim_is_transactional() && sim_one_in(2)) {
        log->is_diverged = false;
        sim_world.banned_index = 0;
        sim_command_accept();
    } else if (is_marked) {
        if (sim_one_in(2))
            let_fall_behind(host);
        sim_service_kill(host);
        sim_deploy_empty_disk(host);
        sim_service_start(host);
    } else {
        sim_recipe_restore(sim_other_log_member(host), SIM_DO_RESTORE);
    }
    sim_command_wait();
    sim_excuse_end(SIM_REASON_DIVERGENCE, nullptr);
    sim_world.banned_index = 0;
    sim_nemesis_resume();
}

static void cure_when_outvoted(struct sim_host *host)
{
    wait_for_alarm(host, true);
    sim_service_kill(host);
    sim_deploy_empty_disk(host);
    sim_service_start(host);
    sim_command_wait();
    sim_excuse_end(SIM_REASON_DIVERGENCE, nullptr);
    sim_nemesis_resume();
}

/* A state on disk that has an entry without a record loses all earlier checksums. A
 * disputed replica accepts no append, so that entry must come just before the alarm. */
static void crash_before_record(struct sim_host *host)
{
    struct sim_host_log *log = &host->logs[0];
    const struct sim_plan *plan = sim_world.plan;
    /* No member could decide a dispute about an entry that both sides have compacted. */
    bool may_append = plan->state_on_disk && plan->log_entries == 0 && plan->snapshot_entries == 0;
    struct sim_wait wait = sim_wait_for(host);
    for (bool leads; sim_command_status(host, &leads).diverged_index == 0;) {
        if (sim_is_overdue(&wait))
            SIM_FAIL(LIVENESS, host, "has another state, and no verdict");
        host->now.burst = may_append;
        sim_sleep(200 * ZN_MS);
    }
    sim_service_kill(host);
    if (plan->state_on_disk)
        log->durable = log->state;
    sim_service_start(host);
}

/* A member that dies before its verdict must not keep the majority from serving. */
static void die_before_verdict(struct sim_host *host, const struct sim_host *opponent)
{
    sim_service_kill(host);
    SIM_EACH_REPLICA (other)
        other->refuses_until_us = 0;
    struct sim_wait wait = sim_wait_for(opponent);
    for (bool leads; sim_command_status(opponent, &leads).diverged_index != 0;)
        sim_keep_waiting(&wait, "stays disputed, although a majority has its result");
    sim_service_start(host);
}

/* One entry of an idle log is applied wrongly. At most one other member applies it then; the
 * rest store it, and apply it right after a restart. */
void sim_recipe_outvote(struct sim_host *host)
{
    /* Timers and tasks keep appending. If that overflows a short log, the other members need a
     * snapshot, which they do not get during a dispute (docs/guides/divergence.md). */
    bool may_dispute = !sim_uses_core() || sim_world.plan->log_entries == 0;
    struct sim_host *opponent = sim_one_in(2) && may_dispute ? sim_other_log_member(host) : NULL;
    sim_availability_set_load(SIM_LOAD_NO_APPENDS);
    sim_wait_for_calm();
    /* A part of a staged transaction cannot be spoiled. If all members refused that part, no member
     * could execute the next transaction. */
    bool may_refuse =
        sim_world.plan->staged_bytes == 0 || opponent || host->listing.role == ZMQNET_ROLE_MEMBER;
    SIM_EACH_REPLICA (other)
        if (other != host && other != opponent && sim_host_is_log_member(other) && may_refuse)
            other->refuses_until_us = SIM_NEVER;
    sim_excuse(SIM_REASON_DIVERGENCE, nullptr, SIM_UNTIL_ENDED);
    host->logs[0].spoils_next = true;
    struct sim_wait wait = sim_wait_for(host);
    while (host->logs[0].spoils_next) {
        host->now.burst = 1;
        sim_sleep(SIM_SETTLE_US);
        sim_keep_waiting(&wait, "applies no entry");
    }
    if (opponent) {
        if (sim_one_in(2)) {
            wait_for_alarm(host, false);
            sim_restart(host);
        } else {
            crash_before_record(host);
        }
        if (sim_one_in(2))
            sim_restart(opponent);
        if (sim_one_in(2))
            die_before_verdict(host, opponent);
    }
    SIM_EACH_REPLICA (other)
        other->refuses_until_us = 0;
    cure_when_outvoted(host);
}

/* The third member returns to a dispute, whose entries only the leader's disagreeing peer still
 * has. */
void sim_recipe_outvote_compacted_leader(struct sim_host *host)
{
    struct sim_host *absent = sim_other_log_member(host);
    sim_wait_for_calm();
    sim_service_kill(absent);
    sim_sleep(SIM_SETTLE_US);
    sim_excuse(SIM_REASON_DIVERGENCE, nullptr, SIM_UNTIL_ENDED);
    sim_availability_set_load(SIM_LOAD_FULL);
    host->logs[0].spoils_next = true;
    wait_for_alarm(host, false);
    sim_command_backup(host, 0, true); /* for a snapshot, with which its next start begins */
    for (bool leads = false; !leads; sim_command_status(host, &leads)) {
        sim_for_each_replica(sim_service_kill);
        /* After simultaneous starts, the fastest clock would win every election. The opponent
         * would then compact its WAL before `host` leads. */
        SIM_EACH_REPLICA (other) {
            if (other == absent || !other->listing.listed)
                continue;
            sim_sleep(sim_random_below(ZN_SECOND));
            sim_service_start(other);
        }
        sim_sleep(SIM_SETTLE_US);
    }
    sim_service_start(absent);
    cure_when_outvoted(host);
}
