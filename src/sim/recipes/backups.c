/* SPDX-License-Identifier: MIT */
/* The recipes of docs/guides/backup.md. */
#include <string.h>

#include "base/units.h"
#include "sim/availability.h"
#include "sim/commands.h"
#include "sim/deployment.h"
#include "sim/history.h"
#include "sim/kernel/disk.h"
#include "sim/leadership.h"
#include "sim/nemesis.h"
#include "sim/recipes/common.h"
#include "sim/recipes/recipes.h"
#include "sim/service.h"
#include "sim/verdict.h"
#include "sim/work.h"

#define ABSENCE_MS 8000 /* long enough for an election, some appends and a backup */

void sim_recipe_back_up(const struct sim_host *host)
{
    for (unsigned log = 0; log < sim_world.plan->logs; log++) {
        sim_command_diff(sim_keeper_of(log, host), log);
        sim_command_backup(sim_keeper_of(log, host), log, true);
    }
}

static void start_from_backup(struct sim_host *host)
{
    sim_note_restored_backups();
    sim_deploy_empty_disk(host);
    for (unsigned log = 0; log < sim_world.plan->logs; log++) {
        const struct sim_path path = sim_path_of_backup(log);
        sim_deploy_copy(path.text, host->machine, path.text);
    }
    host->replace = false;
    host->restore = true;
    sim_service_start(host);
}

static bool has_begun_to_copy_backups(const struct sim_host *host)
{
    unsigned log = sim_world.plan->logs - 1;
    while (sim_is_sharded() && log > 0 && !host->logs[log].is_placed)
        log--;
    const struct sim_path path = sim_path_of_subdirectory(log);
    const struct sim_inode *directory = sim_disk_find(host->machine->disk, path.text);
    for (size_t i = 0; directory && i < directory->links.n; i++)
        if (strstr(directory->links.at[i].name, "snapshot"))
            return true;
    return false;
}

/* The restore is interrupted, and the next start lacks the option. */
static void start_from_backup_mistyped(struct sim_host *host)
{
    start_from_backup(host);
    uint64_t until_us = sim_now_us() + 100 * ZN_MS;
    while (sim_now_us() < until_us && !has_begun_to_copy_backups(host))
        sim_sleep(100);
    if (!has_begun_to_copy_backups(host))
        return;
    sim_service_kill(host);
    host->restore = false;
    sim_service_start(host);
    sim_sleep(sim_random_below(SIM_MISTAKE_US));
    sim_service_kill(host);
    host->restore = true;
    sim_service_start(host);
}

/* floors: how many appends the backup of each log must have. */
static void restore_backups(unsigned first_log, const uint64_t floors[SIM_LOGS_MAX],
                            void (*begin)(struct sim_host *host))
{
    sim_take_break();
    SIM_EACH_HOST (host)
        sim_service_kill(host);
    for (unsigned log = first_log; log < sim_world.plan->logs; log++) {
        sim_history_rewind(log, floors[log]);
        sim_leadership_restored(log);
        sim_world.log_ids[log] = 0;
        sim_world.voters[log] = (struct sim_voters){0};
    }
    SIM_EACH_HOST (host)
        if (!host->is_replica && host->listing.listed)
            sim_service_start(host);
    sim_for_each_replica(begin);
}

void sim_recipe_restore_backups(const uint64_t floors[SIM_LOGS_MAX])
{
    restore_backups(0, floors, start_from_backup);
}

struct survivors {
    struct sim_host *hosts[SIM_REPLICAS_MAX];
    int n;
};

static struct survivors find_keepers(unsigned log, const struct survivors *all)
{
    struct survivors keepers = {0};
    for (int i = 0; i < all->n; i++)
        if (sim_log_is_kept(&all->hosts[i]->logs[log]))
            keepers.hosts[keepers.n++] = all->hosts[i];
    return keepers;
}

static bool survives(const struct sim_host *host, const struct survivors *survivors)
{
    for (int i = 0; i < survivors->n; i++)
        if (survivors->hosts[i] == host)
            return true;
    return false;
}

/* Before the operator turns to a restore, the lost machines return with empty disks. All machines
 * then run and reach each other, and yet the log cannot continue. */
static void try_empty_disks(const struct survivors *survivors)
{
    SIM_EACH_REPLICA (host) {
        if (host->listing.listed && !survives(host, survivors)) {
            sim_deploy_empty_disk(host);
            sim_service_start(host);
        }
    }
    sim_sleep(SIM_SETTLE_US);
    sim_watch_health();
    SIM_EACH_REPLICA (host)
        if (!survives(host, survivors))
            sim_service_kill(host);
}

/* Kills the other replicas. If no survivor keeps a shard, one of its members survives, too. */
static void kill_all_but(struct survivors *survivors)
{
    for (unsigned log = 0; log < sim_world.plan->logs; log++)
        if (find_keepers(log, survivors).n == 0)
            survivors->hosts[survivors->n++] = sim_keeper_of(log, survivors->hosts[0]);
    SIM_EACH_REPLICA (host)
        if (!survives(host, survivors))
            sim_service_kill(host);
    sim_watch_health();
    if (sim_world.plan->checks_health && sim_world.recipe.amount == 2)
        try_empty_disks(survivors);
}

void sim_recipe_restore(const struct sim_host *source, enum sim_action how)
{
    bool has_leaders = how != SIM_DO_RESTORE_SURVIVOR;
    uint64_t floors[SIM_LOGS_MAX] = {0};
    struct survivors survivors = {{&sim_world.hosts[source->number]}, 1};
    if (!has_leaders)
        kill_all_but(&survivors);
    for (unsigned log = 0; log < sim_world.plan->logs; log++) {
        const struct sim_host *keeper =
            has_leaders ? sim_keeper_of(log, source) : find_keepers(log, &survivors).hosts[0];
        floors[log] = sim_command_backup(keeper, log, has_leaders);
    }
    if (sim_world.recipe.action == SIM_DO_RESTORE && sim_world.recipe.amount == 1 &&
        sim_uses_core()) {
        const struct sim_step upgrade = {.action = SIM_DO_ROLL_OUT, .amount = SIM_RELEASE_MIGRATES};
        sim_recipe_roll_out(sim_other_member(NULL), &upgrade);
    }
    restore_backups(
        0, floors, how == SIM_DO_RESTORE_MISTYPED ? start_from_backup_mistyped : start_from_backup);
}

/* The first log gets its regular backup while this replica is cut off. */
void sim_recipe_back_up_without(const struct sim_host *absent)
{
    const struct sim_step partition = {
        .action = SIM_DO_PARTITION, .target = absent->number, .for_ms = ABSENCE_MS};
    const struct sim_host *source = NULL;
    SIM_EACH_REPLICA (host)
        if (host != absent && sim_host_has_state(host) && sim_keeper_of(0, host) == host)
            source = host;
    if (!source)
        return;
    sim_nemesis_strike_now(&partition);
    sim_sleep(ABSENCE_MS / 2 * ZN_MS);
    sim_command_backup(source, 0, true);
}

static void start_last_log_from_backup(struct sim_host *host)
{
    unsigned log = sim_world.plan->logs - 1;
    const struct sim_path path = sim_path_of_backup(log);
    sim_deploy_remove_log(host, log, true);
    sim_deploy_copy(path.text, host->machine, path.text);
    /* The files of all shards are now another backup. If the option stayed after this recipe, it
     * would rightly keep this host from joining with an empty disk. */
    host->restore &= !sim_is_sharded();
    host->logs[log].restores = true;
    sim_service_start(host);
}

/* The others keep their records, which lie between those of the former log. */
void sim_recipe_restore_last_log(const struct sim_host *source)
{
    unsigned log = sim_world.plan->logs - 1;
    uint64_t floors[SIM_LOGS_MAX] = {0};
    floors[log] = sim_command_backup(sim_keeper_of(log, source), log, true);
    restore_backups(log, floors, start_last_log_from_backup);
}

static void start_last_shard_empty(struct sim_host *host)
{
    unsigned log = sim_world.plan->logs - 1;
    host->restore = false; /* left over from a restore of all shards, it would veto the restart */
    sim_deploy_restart_empty(host, log);
    sim_history_state(&host->logs[log], &(struct sim_state){0}); /* as if it had loaded a backup */
    sim_service_start(host);
}

/* docs/guides/sharding.md: a shard has no backup, and the operator gives up its data. */
void sim_recipe_restart_last_shard_empty(void)
{
    const uint64_t floors[SIM_LOGS_MAX] = {0};
    restore_backups(sim_world.plan->logs - 1, floors, start_last_shard_empty);
}

/* The backup must have all that any survivor has applied. Returns how many appends that is. */
static uint64_t back_up_best_survivor(unsigned log, const struct survivors *keepers)
{
    const struct sim_process *before[SIM_REPLICAS_MAX];
    uint64_t applied = 0;
    /* After a crash, a state may be ahead of its WAL. */
    bool is_certain = !sim_world.plan->state_on_disk;
    for (int i = 0; i < keepers->n; i++) {
        before[i] = keepers->hosts[i]->now.process;
        applied = sim_max(applied, keepers->hosts[i]->logs[log].state.length);
        is_certain &= sim_process_runs(before[i]);
    }
    const struct sim_host *source = sim_command_choose_survivor(keepers->hosts, keepers->n, log);
    uint64_t floor = sim_command_backup(source, log, false);
    for (int i = 0; i < keepers->n; i++)
        is_certain &= keepers->hosts[i]->now.process == before[i];
    return is_certain ? sim_max(floor, applied) : floor;
}

static void restore_best_survivors(const struct survivors *survivors)
{
    uint64_t floors[SIM_LOGS_MAX] = {0};
    for (unsigned log = 0; log < sim_world.plan->logs; log++) {
        const struct survivors keepers = find_keepers(log, survivors);
        if (keepers.n == 0)
            SIM_FAIL(HEALTH, NULL, "log %u: is to be recovered, but no machine has its data", log);
        floors[log] = back_up_best_survivor(log, &keepers);
    }
    sim_recipe_restore_backups(floors);
}

/* Continues with the data of the machines that are not lost. */
void sim_recipe_restore_remaining(void)
{
    struct survivors survivors = {0};
    SIM_EACH_REPLICA (host)
        if (host->listing.listed && !host->is_lost)
            survivors.hosts[survivors.n++] = host;
    restore_best_survivors(&survivors);
}

/* The replica with the longest log survives, too: it may be a deposed leader. */
void sim_recipe_restore_survivors(struct sim_host *first)
{
    struct sim_host *second = NULL;
    SIM_EACH_REPLICA (host) {
        bool is_longer = !second || host->logs[0].last_index > second->logs[0].last_index;
        if (host != first && sim_log_is_kept(&host->logs[0]) && is_longer)
            second = host;
    }
    struct survivors survivors = {{first, second}, second ? 2 : 1};
    kill_all_but(&survivors);
    restore_best_survivors(&survivors);
}

/* ---- machines that return after a restore ---- */

enum {
    AFTER_ONE_RESTORE,
    AFTER_SEVERAL_RESTORES,
    AFTER_RESTORE_OF_SHARD,
    ALREADY_RUNNING,       /* they can elect a leader before they meet the restored log */
    AFTER_RESTORE_AS_COPY, /* their log is unrelated to the restored log */
};

/* The backup is taken while nobody appends. So all that the old machines replay at startup is also
 * in the history of the restored log, and only what they do afterwards can be wrong. */
static void restore_without_old_machines(const struct sim_host *stays, bool is_of_shard)
{
    uint64_t floors[SIM_LOGS_MAX] = {0};
    sim_availability_set_load(SIM_LOAD_NO_CALLS);
    sim_wait_for_calm();
    for (unsigned log = 0; log < sim_world.plan->logs; log++)
        floors[log] = sim_command_backup(sim_keeper_of(log, stays), log, true);
    const struct sim_host *surely_old = sim_other_member(stays);
    SIM_EACH_REPLICA (host) {
        sim_service_kill(host);
        host->has_old_log = host->listing.listed && host->listing.role == ZMQNET_ROLE_MEMBER &&
                            host != stays && (host == surely_old || !sim_one_in(4));
    }
    /* The remaining members may be too few for a witness. */
    SIM_EACH_REPLICA (host) {
        host->has_old_log |= host->listing.listed && host->listing.role == ZMQNET_ROLE_WITNESS;
        host->listing.listed &= !host->has_old_log;
        if (host->has_old_log)
            sim_excuse(SIM_REASON_OLD_LOG, host, SIM_UNTIL_ENDED);
    }
    sim_for_each_replica(sim_copy_file);
    sim_nemesis_resume();
    sim_availability_set_load(SIM_LOAD_FULL);
    restore_backups(0, floors, is_of_shard ? start_last_log_from_backup : start_from_backup);
    sim_command_wait();
}

/* The restart ends all open calls, and makes the replicas read their ancestors from the disk. */
static void restart_without_calls(void)
{
    sim_availability_set_load(SIM_LOAD_NO_CALLS);
    sim_wait_for_calm();
    SIM_EACH_HOST (host)
        if (host->listing.listed)
            sim_restart(host);
}

/* Until the other replicas get the new peers file, the old machines run by themselves. */
static void start_old_machines(bool starts_early)
{
    SIM_EACH_REPLICA (host)
        host->listing.listed |= host->has_old_log;
    if (!starts_early)
        sim_publish_edit();
    SIM_EACH_REPLICA (host) {
        if (!host->has_old_log)
            continue;
        host->restore = false;
        host->gave_up = 0;
        sim_service_start(host);
    }
    if (starts_early) {
        sim_sleep(SIM_MISTAKE_US);
        sim_publish_edit();
    }
}

static void empty_old_machine(struct sim_host *host)
{
    sim_service_kill(host);
    sim_deploy_empty_disk(host);
    host->has_old_log = false;
    sim_excuse_end(SIM_REASON_OLD_LOG, host);
    host->replace = true;
}

static void check_old_machines(void)
{
    SIM_EACH_REPLICA (host) {
        for (unsigned log = 0; host->has_old_log && log < sim_world.plan->logs; log++) {
            const struct sim_host_log *at = &host->logs[log];
            bool has_files = sim_disk_find(host->machine->disk, sim_path_of_subdirectory(log).text);
            if (at->leads_term != 0 && sim_process_runs(host->now.process))
                SIM_FAIL(ONE_LOG, host, "log %u: leads a copy from before the restore", log);
            if (sim_log_is_kept(at) && !has_files)
                SIM_FAIL(ONE_LOG, host, "log %u: has deleted its copy from before the restore",
                         log);
        }
    }
}

static void check_superseded(void)
{
    check_old_machines();
    sim_availability_set_load(SIM_LOAD_FULL);
    sim_note(SIM_STORY, "OPERATOR", "leaves the old machines alone with the clients");
    SIM_EACH_REPLICA (host)
        if (!host->has_old_log)
            sim_service_kill(host);
    sim_sleep(2 * SIM_MISTAKE_US);
    check_old_machines();
}

/* Shards are in conflict together, so for a sharded log the leader of any shard counts. */
static bool has_old_leader(unsigned log)
{
    SIM_EACH_REPLICA (host)
        for (unsigned other = 0; host->has_old_log && other < sim_world.plan->logs; other++)
            if (host->logs[other].leads_term != 0 && (other == log || sim_is_sharded()))
                return true;
    return false;
}

/* Waits until exactly those members refuse calls that log/protocols/identity.h names. */
static void await_conflicts(bool is_restored_log_stray)
{
    SIM_EACH_REPLICA (host) {
        if (!host->listing.listed || host->listing.role != ZMQNET_ROLE_MEMBER)
            continue;
        struct sim_wait wait = sim_wait_for(host);
        for (unsigned log = 0; log < sim_world.plan->logs;) {
            const struct sim_host_log *at =
                &host->logs[sim_is_sharded() ? sim_world.plan->logs : log];
            bool is_due = host->has_old_log ? !is_restored_log_stray
                                            : is_restored_log_stray || has_old_leader(log);
            if (at->now.is_in_conflict == is_due)
                log++;
            else if (is_due)
                sim_keep_waiting(&wait, "accepts calls beside an unrelated log");
            else
                sim_keep_waiting(&wait, "refuses calls because of a log that cannot serve");
        }
    }
}

static void check_that_newcomer_waits(void)
{
    struct sim_host *newcomer = NULL;
    unsigned old_n = 0;
    SIM_EACH_REPLICA (host) {
        old_n += host->has_old_log;
        newcomer = host->has_old_log ? host : newcomer;
    }
    if (old_n < 2)
        return;
    empty_old_machine(newcomer);
    sim_service_start(newcomer);
    sim_sleep(SIM_MISTAKE_US);
    for (unsigned log = 0; log < sim_world.plan->logs; log++)
        if (newcomer->logs[log].now.polled_us != 0)
            SIM_FAIL(ONE_LOG, newcomer, "log %u: has joined one of two unrelated logs", log);
}

static void check_unrelated(bool is_restored_log_stray)
{
    await_conflicts(is_restored_log_stray);
    /* Any call that the old log now serves violates the history. But beside a stray log, the old
     * log is right to serve. */
    if (!is_restored_log_stray)
        sim_availability_set_load(SIM_LOAD_FULL);
    sim_sleep(3 * SIM_MISTAKE_US); /* longer than a report lasts */
    await_conflicts(is_restored_log_stray);
    check_that_newcomer_waits();
}

/* Some members are down for long, so the operator restores the log without them. Later they are
 * repaired and listed again, with the data directories that they had. They may be the majority. */
void sim_recipe_bring_back_old_machines(const struct sim_host *stays, uint32_t variant)
{
    /* Any other shard would lose its majority with the old machines. */
    bool is_of_shard =
        variant == AFTER_RESTORE_OF_SHARD && sim_is_sharded() && sim_world.plan->logs == 1;
    bool is_copy = variant == AFTER_RESTORE_AS_COPY;
    SIM_EACH_REPLICA (host)
        host->restore_as_copy = is_copy;
    if (is_copy)
        sim_work_expect_copies();
    restore_without_old_machines(stays, is_of_shard);
    SIM_EACH_REPLICA (host)
        host->restore_as_copy = false;
    if (variant == AFTER_SEVERAL_RESTORES)
        sim_recipe_restore(stays, SIM_DO_RESTORE);
    if (variant != AFTER_ONE_RESTORE && !is_of_shard && sim_one_in(3)) {
        sim_command_wait();
        sim_recipe_restore(stays, SIM_DO_RESTORE);
    }

    /* Machines that are cut off may serve the old log, so the faults must pause. The calls must
     * pause too, if the old log can get a leader. */
    bool starts_early = variant == ALREADY_RUNNING || (is_copy && sim_one_in(2));
    if (starts_early || is_copy || sim_one_in(2))
        restart_without_calls();
    sim_wait_for_calm();
    if (!starts_early && !is_copy)
        sim_availability_set_load(SIM_LOAD_FULL);
    bool has_sole_voter = sim_count_role(ZMQNET_ROLE_MEMBER) == 1;
    if (is_copy)
        sim_excuse(SIM_REASON_UNRELATED_LOGS, nullptr, SIM_UNTIL_ENDED);
    start_old_machines(starts_early);
    sim_sleep(SIM_MISTAKE_US);
    if (is_copy)
        check_unrelated(has_sole_voter);
    else
        check_superseded();

    SIM_EACH_REPLICA (host)
        if (host->has_old_log)
            empty_old_machine(host);
    sim_availability_set_load(SIM_LOAD_FULL);
    sim_nemesis_resume();
    sim_for_each_replica(sim_service_start);
    sim_command_wait();
    sim_excuse_end(SIM_REASON_UNRELATED_LOGS, nullptr);
    if (is_copy)
        sim_work_let_resume();
}
