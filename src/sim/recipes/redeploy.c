/* SPDX-License-Identifier: MIT */
/* The operator deploys a program that gives one entry of log 0 another result. */
#include "base/units.h"
#include "sim/availability.h"
#include "sim/commands.h"
#include "sim/nemesis.h"
#include "sim/recipes/recipes.h"
#include "sim/service.h"
#include "sim/verdict.h"

#define RECORD_US (1600 * ZN_MS) /* "within a second", by the slowest clock */
#define MISTAKE_US (6 * ZN_SECOND)

#define EACH_WITH_STATE(host)                                                                      \
    SIM_EACH_REPLICA (host)                                                                        \
        for (bool once = sim_log_is_kept(&host->logs[0]); once; once = false)

/* ---- parts ---- */

static void stop_or_kill(struct sim_host *host)
{
    if (sim_one_in(2))
        sim_service_stop(host);
    else
        sim_service_kill(host);
}

/* In one instant, so that no old program runs beside a new one. */
static void kill_all(void)
{
    EACH_WITH_STATE (host)
        sim_service_kill(host);
}

static void stop_all(void)
{
    bool is_at_once = sim_one_in(2);
    EACH_WITH_STATE (host) {
        if (!is_at_once)
            continue;
        host->enabled = false;
        sim_service_terminate(host);
    }
    EACH_WITH_STATE (host)
        sim_service_stop(host);
}

static void install(struct sim_host *host, struct sim_change change, uint32_t version)
{
    host->logs[0].change = change;
    host->version = version;
    host->announced_version = version;
    sim_service_start(host);
}

static void install_everywhere(struct sim_change change, uint32_t version)
{
    EACH_WITH_STATE (host)
        install(host, change, version);
}

static bool can_replay(const struct sim_host *host, uint64_t index)
{
    return sim_verdict_replica(&host->logs[0])->snapshot_index < index;
}

/* Returns the moment that the host has applied another entry. */
static uint64_t append_at(struct sim_host *host)
{
    const struct sim_state *state = &host->logs[0].state;
    uint64_t before = state->index;
    struct sim_wait wait = sim_wait_for(host);
    for (;;) {
        host->now.burst = 1;
        for (unsigned ms = 0; ms < 2000 && state->index == before; ms++)
            sim_sleep(ZN_MS);
        if (state->index != before)
            return state->index;
        sim_keep_waiting(&wait, "applies no entry");
    }
}

/* An entry that all running replicas have recorded, and that no snapshot covers. */
static uint64_t append_to_all_wals(struct sim_host *at)
{
    for (;;) {
        uint64_t index = append_at(at);
        struct sim_wait wait = sim_wait_for(at);
        EACH_WITH_STATE (host)
            while (host->enabled && host->logs[0].state.index < index)
                sim_keep_waiting(&wait, "has an entry that %s lacks", host->name);
        sim_sleep(RECORD_US);
        bool is_in_all = true;
        EACH_WITH_STATE (host)
            is_in_all = is_in_all && can_replay(host, index);
        if (is_in_all)
            return index;
    }
}

static struct sim_alarm wait_for_alarm(const struct sim_host *host)
{
    struct sim_wait wait = sim_wait_for(host);
    for (;;) {
        bool leads;
        const struct sim_alarm status = sim_command_status(host, &leads);
        if (status.diverged_index != 0)
            return status;
        sim_keep_waiting(&wait, "has another result, and no alarm");
    }
}

/* An ordinary snapshot may have come between the entry and its fix. */
static void accept_unless_replayed(const struct sim_host *host, uint64_t index)
{
    sim_sleep(MISTAKE_US);
    if (host->logs[0].state.changed_index != index)
        return;
    wait_for_alarm(host);
    sim_command_accept();
}

/* ---- docs/guides/upgrades.md ---- */

/* The others may have yet to apply the entry. */
static void redeploy_cleanly(struct sim_host *host)
{
    bool has_backlog = sim_one_in(2);
    EACH_WITH_STATE (other)
        if (other != host && has_backlog)
            sim_nemesis_strike_now(&(struct sim_step){.action = SIM_DO_SLOW_CALLBACKS,
                                                      .target = other->number,
                                                      .for_ms = 3000,
                                                      .amount = 400});
    append_at(host);
    append_at(host);
    const struct sim_change change = {append_at(host), sim_one_in(2), true};
    struct sim_wait wait = sim_wait_for(host);
    EACH_WITH_STATE (other)
        while (sim_verdict_replica(&other->logs[0])->commit_index < change.index)
            sim_keep_waiting(&wait, "has an entry that %s lacks", other->name);
    stop_all();
    install_everywhere(change, sim_world.version_max);
}

/* The other logs would put the next version in effect, and so prevent the rollback. */
static bool may_raise_version(void) { return sim_world.plan->logs == 1; }

/* `absent` may be NULL. */
static void redeploy_after_crash(struct sim_host *at, struct sim_host *absent)
{
    if (absent)
        sim_service_kill(absent);
    bool is_accepted = sim_one_in(3);
    const struct sim_change change = {
        .index = append_to_all_wals(at),
        .is_of_code = sim_one_in(2),
        .is_forbidden = !is_accepted && !absent,
    };
    bool is_upgrade = change.is_of_code && !is_accepted && may_raise_version() && sim_one_in(2);
    kill_all();
    sim_excuse(SIM_REASON_DIVERGENCE, nullptr, SIM_UNTIL_ENDED);
    sim_availability_set_load(change.is_forbidden ? SIM_LOAD_FULL : SIM_LOAD_NO_APPENDS);
    install_everywhere(change, sim_world.version_max + is_upgrade);

    for (unsigned starts_n = 0; starts_n < 2; starts_n++) {
        sim_sleep(MISTAKE_US);
        EACH_WITH_STATE (host) {
            const struct sim_alarm status = wait_for_alarm(host);
            if (!status.diverged || status.diverged_index != change.index ||
                status.replay_diverged_to != (host == absent ? 0 : change.index))
                SIM_FAIL(DIVERGENCE, host, "has the wrong verdict on its replay");
        }
        stop_or_kill(at);
        sim_service_start(at);
    }
    if (is_accepted) {
        sim_command_accept();
        kill_all();
        install_everywhere(change, sim_world.version_max);
        return;
    }
    EACH_WITH_STATE (host)
        stop_or_kill(host);
    install_everywhere((struct sim_change){0}, sim_world.version_max);
    if (absent)
        accept_unless_replayed(absent, change.index);
}

/* Returns the entry, the moment that the host has applied it. */
static uint64_t hit_bug(struct sim_host *host, bool is_of_code)
{
    struct sim_change *change = &host->logs[0].change;
    sim_excuse(SIM_REASON_DIVERGENCE, nullptr, SIM_UNTIL_ENDED);
    *change = (struct sim_change){.index = SIM_NEXT_ENTRY, .is_of_code = is_of_code};
    append_at(host);
    return change->index;
}

static void redeploy_fix(struct sim_host *host)
{
    uint64_t index = hit_bug(host, sim_one_in(2));
    if (sim_one_in(2))
        wait_for_alarm(host);
    sim_service_stop(host);
    if (host->now.has_stop_snapshot)
        SIM_FAIL(DIVERGENCE, host, "stops with a snapshot of a state that differs");
    install(host, (struct sim_change){0}, sim_world.version_max);
    accept_unless_replayed(host, index);
}

static void redeploy_uncompared(struct sim_host *host)
{
    uint64_t index = hit_bug(host, sim_one_in(2));
    EACH_WITH_STATE (other)
        if (other != host)
            sim_service_kill(other);
    sim_service_stop(host);
    /* A member that lacks the entry might get the snapshot instead, and then all are equal. */
    bool is_in_all = true;
    EACH_WITH_STATE (other)
        is_in_all = is_in_all && sim_verdict_replica(&other->logs[0])->persisted_index >= index;
    install_everywhere((struct sim_change){0}, sim_world.version_max);
    if (is_in_all) {
        accept_unless_replayed(host, index);
    } else {
        sim_sleep(MISTAKE_US);
        sim_command_accept();
    }
}

/* The host is the last one with the old version. program.c fails if the new one takes effect. */
static void redeploy_version(struct sim_host *host)
{
    EACH_WITH_STATE (other) {
        if (other == host)
            continue;
        stop_or_kill(other);
        install(other, (struct sim_change){0}, sim_world.version_max + 1);
        sim_command_wait();
    }
    uint64_t index = hit_bug(host, true);
    wait_for_alarm(host);
    sim_sleep(MISTAKE_US);
    if (wait_for_alarm(host).diverged)
        SIM_FAIL(DIVERGENCE, host, "is marked for a difference between versions");

    stop_or_kill(host);
    install(host, host->logs[0].change, sim_world.version_max + 1);
    sim_sleep(MISTAKE_US);
    kill_all();
    install_everywhere((struct sim_change){0}, sim_world.version_max);
    accept_unless_replayed(host, index);
}

/* A transactional program gives other results at each run anyway. However it is stopped, its next
 * release must start without an alarm. */
static void redeploy_transactions(struct sim_host *host)
{
    /* A log with timers is never idle, so a snapshot may soon cover any entry. */
    if (sim_uses_core())
        append_at(host);
    else
        append_to_all_wals(host);
    if (sim_one_in(2))
        kill_all();
    else
        stop_all();
    install_everywhere((struct sim_change){0}, sim_world.version_max);
}

/* ---- the recipe ---- */

static bool is_possible(const struct sim_host *host, enum sim_redeploy how)
{
    const struct sim_cluster cluster = sim_world_cluster();
    const struct sim_step step = {.action = SIM_DO_REDEPLOY, .amount = how};
    return sim_rules_allow(&cluster, &step, host->number);
}

static struct sim_host *other_with_state(const struct sim_host *than)
{
    struct sim_host *host = sim_world.hosts;
    while (host == than || !sim_log_is_kept(&host->logs[0]))
        host++;
    return host;
}

void sim_recipe_redeploy(struct sim_host *host, enum sim_redeploy how)
{
    while (how == SIM_REDEPLOY_ANY || !is_possible(host, how))
        how = sim_random_below(SIM_REDEPLOYS);
    sim_note(SIM_STORY, "OPERATOR", "redeploys as with amount=%d", (int)how);
    sim_nemesis_suspend();
    sim_availability_set_load(SIM_LOAD_NO_APPENDS);
    sim_world.needs_stop_snapshots = true;
    sim_world.omits_backups = true;
    EACH_WITH_STATE (each) {
        sim_command_wait();
        /* The options of the process depend on these two flags. */
        if (each->now.stop_snapshot_ms != ZMQNET_STOP_SNAPSHOT_MS || sim_is_sharded() ||
            sim_world.plan->backups_s > 0)
            sim_service_stop(each);
        sim_service_start(each);
    }
    sim_sleep(MISTAKE_US); /* until open appends have ended */
    sim_command_wait();
    sim_world.omits_backups = false; /* the changed program has the schedule again */

    switch (sim_is_transactional() ? SIM_REDEPLOY_ANY : how) {
    case SIM_REDEPLOY_ANY: redeploy_transactions(host); break;
    case SIM_REDEPLOY_CLEANLY: redeploy_cleanly(host); break;
    case SIM_REDEPLOY_AFTER_CRASH: redeploy_after_crash(host, NULL); break;
    case SIM_REDEPLOY_AFTER_ABSENCE: redeploy_after_crash(other_with_state(host), host); break;
    case SIM_REDEPLOY_FIX: redeploy_fix(host); break;
    case SIM_REDEPLOY_UNCOMPARED: redeploy_uncompared(host); break;
    default: redeploy_version(host);
    }
    sim_command_wait();
    sim_sleep(MISTAKE_US); /* for a dispute that was under way to come and go */
    sim_command_wait();

    /* Whatever has ended must not come back. */
    sim_excuse_end(SIM_REASON_DIVERGENCE, nullptr);
    sim_world.needs_stop_snapshots = false;
    stop_or_kill(host);
    sim_service_start(host);
    sim_command_wait();
    EACH_WITH_STATE (each)
        each->logs[0].change = (struct sim_change){0};
    sim_nemesis_resume();
}
