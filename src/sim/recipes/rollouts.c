/* SPDX-License-Identifier: MIT */
/* The recipes of docs/guides/changing-a-service.md. Unless the release goes to a single canary,
 * all hosts end up with the same release, and that release works. */
#include "sim/rollouts.h"
#include "sim/commands.h"
#include "sim/history.h"
#include "sim/nemesis.h"
#include "sim/recipes/common.h"
#include "sim/recipes/recipes.h"
#include "sim/service.h"
#include "sim/verdict.h"

#define WORKS (1u << ZN_STANDING_EXECUTING | 1u << ZN_STANDING_STATELESS)

/* The release that a new machine gets. */
static unsigned current;

struct rollout {
    struct sim_release *release;
    struct sim_host *first;  /* a member */
    struct sim_host *absent; /* is down until the others are done; may be NULL */
    bool is_at_once;
    bool is_fix; /* some hosts run a release that fails, and so are not ready */
};

static bool takes_part(const struct rollout *rollout, const struct sim_host *host)
{
    return host->listing.listed && host != rollout->absent;
}

static void stop(struct sim_host *host)
{
    if (sim_one_in(4))
        sim_service_kill(host);
    else
        sim_service_stop(host);
}

static void start_with(struct sim_host *host, const struct sim_release *release)
{
    sim_note(SIM_STORY, host->name, "gets release %u, of version %u", release->number,
             release->version);
    host->release = release->number;
    sim_service_start(host);
}

static void install(struct sim_host *host, const struct sim_release *release)
{
    stop(host);
    sim_take_break();
    start_with(host, release);
}

static void install_at_once(const struct rollout *rollout)
{
    SIM_EACH_REPLICA (host)
        if (takes_part(rollout, host))
            stop(host);
    SIM_EACH_REPLICA (host)
        if (takes_part(rollout, host))
            start_with(host, rollout->release);
}

/* The operator waits for up to three failures, and so sees that each back-off ends. */
static bool is_hopeless(const struct sim_release *release, uint32_t patience)
{
    if (release->flaw == SIM_FLAW_FORGETS_WORK)
        return release->has_failed;
    return release->was_refused || release->lacks_space ||
           (release->flawed_attempts_n == SIM_ALWAYS && release->strikes_n >= patience);
}

/* Returns false if the operator gives the release up. */
static bool await_start(const struct sim_host *host)
{
    const struct sim_release *release = sim_release_of(host->release);
    uint32_t patience = sim_one_in(2) ? 3 : 1 + sim_random_below(2);
    struct sim_wait wait = sim_wait_for(host);
    while (!sim_rollouts_stands(host, WORKS)) {
        if (is_hopeless(release, patience))
            return false;
        sim_keep_waiting(&wait, "release %u neither starts nor fails again", release->number);
    }
    return true;
}

static void await_append(const char *why)
{
    for (unsigned log = 0; sim_world.load == SIM_LOAD_FULL && log < sim_world.plan->logs; log++) {
        uint64_t length = sim_history_length(log);
        struct sim_wait wait = sim_wait_for(NULL);
        while (sim_history_length(log) == length)
            sim_keep_waiting(&wait, "log %u: applies no append, although %s", log, why);
    }
}

/* The only member with the new release loses it, or its data. Then only outdated replicas can lead,
 * and that member needs them to. */
static void perhaps_meet_mishap(const struct rollout *rollout, const struct sim_release *old)
{
    const struct sim_cluster cluster = sim_world_cluster();
    const struct sim_step loss = {.action = SIM_DO_LOSE_DISK};
    if (rollout->absent || rollout->release->version == old->version || sim_one_in(2))
        return;
    if (sim_one_in(2) && sim_rules_allow(&cluster, &loss, rollout->first->number)) {
        sim_lose_machine(rollout->first);
        sim_service_start(rollout->first);
    } else {
        install(rollout->first, old);
        sim_sleep(SIM_MISTAKE_US);
        install(rollout->first, rollout->release);
    }
    (void)await_start(rollout->first);
}

static bool roll_out_at_once(const struct rollout *rollout)
{
    install_at_once(rollout);
    SIM_EACH_REPLICA (host)
        if (takes_part(rollout, host) && !await_start(host))
            return false;
    return true;
}

/* An outdated replica is ready, so `zmqnet wait --log` lets the deploy continue. */
static bool roll_out_in_turn(const struct rollout *rollout, const struct sim_release *old)
{
    install(rollout->first, rollout->release);
    if (!await_start(rollout->first))
        return false;
    await_append("one member has the new release");
    if (!rollout->is_fix)
        perhaps_meet_mishap(rollout, old);
    SIM_EACH_REPLICA (host) {
        if (!takes_part(rollout, host) || host == rollout->first)
            continue;
        if (!rollout->absent && !rollout->is_fix && sim_one_in(2))
            sim_command_wait();
        install(host, rollout->release);
        if (!await_start(host))
            return false;
    }
    return true;
}

static bool roll_out(const struct rollout *rollout, const struct sim_release *old)
{
    return rollout->is_at_once ? roll_out_at_once(rollout) : roll_out_in_turn(rollout, old);
}

static bool does_member_run(const struct rollout *rollout, const struct sim_release *release)
{
    SIM_EACH_REPLICA (host)
        if (takes_part(rollout, host) && host->listing.role == ZMQNET_ROLE_MEMBER &&
            host->release == release->number)
            return true;
    return false;
}

static void roll_back(struct rollout *rollout, struct sim_release *old)
{
    sim_note(SIM_STORY, "OPERATOR", "rolls back to release %u", old->number);
    SIM_EACH_REPLICA (host)
        if (takes_part(rollout, host) && host->release == rollout->release->number)
            install(host, old);
    rollout->release = old;
}

static void recover(struct rollout *rollout, struct sim_release *old)
{
    const struct sim_release *bad = rollout->release;
    if (does_member_run(rollout, old))
        await_append("a member runs the old release");
    /* A release that may still succeed at any moment cannot be rolled back. */
    bool may_succeed = bad->flaw == SIM_FLAW_FORGETS_WORK || bad->lacks_space;
    if (bad->was_refused || (!may_succeed && sim_one_in(2))) {
        roll_back(rollout, old);
        return;
    }
    rollout->is_fix = true;
    do {
        bad = rollout->release;
        rollout->release = sim_release_fix(bad);
    } while (!roll_out(rollout, bad)); /* the first fix may have no room for its backup */
}

/* It returns with the release that it had, and must then be ready as long as another executes. */
static void bring_back(const struct rollout *rollout)
{
    sim_service_start(rollout->absent);
    sim_command_wait();
    if (rollout->absent->release != rollout->release->number)
        install(rollout->absent, rollout->release);
}

static void finish(const struct rollout *rollout)
{
    current = rollout->release->number;
    SIM_EACH_REPLICA (host) {
        if (host->release == current)
            continue;
        if (host->enabled && host->listing.listed) /* it was a canary */
            install(host, rollout->release);
        host->release = current;
    }
    sim_command_wait();
    sim_rollouts_await_tidy();
}

void sim_recipe_roll_out(struct sim_host *target, const struct sim_step *step)
{
    if (sim_releases_count() + 3 > SIM_RELEASES_MAX)
        return;
    struct sim_release *old = sim_release_of(current);
    enum sim_release_kind kind = step->amount;
    if (kind == SIM_RELEASE_ANY)
        kind = 1 + sim_random_below(SIM_RELEASE_KINDS - 1);
    struct rollout rollout = {.release = sim_release_new(old, kind), .first = target};
    rollout.is_at_once = step->action == SIM_DO_ROLL_OUT_AT_ONCE;
    if (step->action == SIM_DO_ROLL_OUT_WITHOUT) {
        rollout.first = sim_other_member(target);
        rollout.absent = target;
        rollout.is_at_once = sim_one_in(2);
        sim_wait_for_calm(); /* a witness must not be standing in for the other member */
        sim_service_kill(target);
        sim_nemesis_resume();
    }
    if (!roll_out(&rollout, old))
        recover(&rollout, old);
    else if (rollout.release->version == old->version && sim_one_in(3))
        roll_back(&rollout, old);
    if (rollout.absent)
        bring_back(&rollout);
    finish(&rollout);
}

void sim_recipe_start_canary(struct sim_host *host)
{
    if (sim_releases_count() < SIM_RELEASES_MAX)
        install(host, sim_release_new(sim_release_of(current), SIM_RELEASE_ADDS_INDEX));
}

/* Only this host gets a release with a migration. */
void sim_recipe_begin_rollout(struct sim_host *host)
{
    if (sim_releases_count() == SIM_RELEASES_MAX)
        return;
    struct sim_release *release = sim_release_new(sim_release_of(current), SIM_RELEASE_MIGRATES);
    release->skips_backup |= sim_world.plan->disk_fills != 0; /* which may not fit */
    current = release->number;
    install(host, release);
}

/* A host that is not listed stays stopped. */
void sim_recipe_install_newest_release(struct sim_host *host)
{
    if (host->enabled && host->release != current)
        install(host, sim_release_of(current));
    host->release = current;
}
