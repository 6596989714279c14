/* SPDX-License-Identifier: MIT */
/* The recipes in which programs do not open their second log. sim_managed_settle() checks that no
 * recipe has silently lost an append to that log. */
#include <inttypes.h>

#include "base/units.h"
#include "sim/managed/ledger.h"
#include "sim/managed/operations.h"
#include "sim/managed/operator.h"
#include "sim/managed/recipes.h"
#include "sim/nemesis.h"
#include "sim/service.h"
#include "sim/verdict.h"

constexpr unsigned SECOND = 1;
/* Long enough for a machine to finish what a recovery has left to do. */
constexpr uint64_t LINGER_US = 3 * ZN_SECOND;

/* ---- releases with and without the log ---- */

static void deploy(struct sim_host *host, bool omits_log)
{
    if (sim_one_in(4))
        sim_service_kill(host);
    else
        sim_service_stop(host);
    sim_note(SIM_STORY, host->name, "gets a program %s the second log",
             omits_log ? "without" : "with");
    host->omits_log = omits_log;
    sim_site_of(host)->omits_log_after_reopen = false;
    sim_service_start(host);
}

static void close_everywhere()
{
    SIM_EACH_REPLICA (host)
        if (host->listing.listed)
            deploy(host, true);
}

static void open_everywhere()
{
    SIM_EACH_REPLICA (host) {
        if (host->omits_log && host->enabled)
            deploy(host, false);
        host->omits_log = false;
    }
}

static void await_machine(struct sim_host *host)
{
    sim_operation_finish(&(struct sim_operation){.kind = SIM_OPERATION_WAIT}, host);
}

/* Returns the path of a new backup at the host. */
static const char *back_up(struct sim_host *host, unsigned log)
{
    static char paths[SIM_MANAGED_LOGS_MAX][32];
    static unsigned backups_n;
    snprintf(paths[log], sizeof paths[log], "/data/closed%u", ++backups_n);
    sim_operation_finish(
        &(struct sim_operation){.kind = SIM_OPERATION_BACKUP, .log = log, .path = paths[log]},
        host);
    return paths[log];
}

/* Without a fault, so that no other error can come first. */
static void expect_refusal(struct sim_operation *op, struct sim_host *host, int code,
                           const char *what)
{
    if (sim_operation_try(op, host) != code)
        SIM_FAIL(CLUSTER, host, "%s would lose a log that is not open, but ends with %s: %s", what,
                 zmqnet_error_name(op->rc), op->diag.text);
}

/* ---- in the operator's cluster ---- */

static void close_at_one(struct sim_host *host)
{
    sim_managed_grow_to(3);
    deploy(host, true);
    sim_managed_settle();
    if (sim_one_in(2))
        sim_managed_rotate(host, false);
    sim_managed_take_break();
}

/* The newcomer may have used the second log in a cluster of its own. */
static void join_without_log(struct sim_host *host)
{
    struct sim_site *site = sim_site_of(host);
    sim_managed_wipe(host);
    if (!sim_one_in(4)) {
        sim_managed_start_new(host);
        await_machine(host);
        deploy(host, true);
        site->has_closed_data = true;
    }
    host->omits_log = true;
    sim_managed_join(host, ZMQNET_ROLE_MEMBER,
                     site->has_closed_data ? SIM_JOIN_RUNNING : SIM_JOIN_AT_OPEN);
    site->has_closed_data = false;
}

/* A closed log neither moves to a new machine nor changes its voters. */
static void try_removal(struct sim_host *host)
{
    close_everywhere();
    sim_managed_settle();
    if (sim_count_role(ZMQNET_ROLE_MEMBER) < 3 ||
        (sim_fleet_count_machines() < SIM_MANAGED_MACHINES_MAX && sim_one_in(2)))
        join_without_log(sim_managed_outsider(host));
    sim_nemesis_suspend();
    sim_managed_settle();
    struct sim_operation removal = {.kind = SIM_OPERATION_REMOVE, .name = host->name};
    expect_refusal(&removal, sim_fleet_any(nullptr), ZMQNET_ESTATE, "a removal");
    sim_nemesis_resume();
}

static void try_removal_of_last_copy(struct sim_host *host)
{
    sim_managed_shrink_to(host);
    deploy(host, true);
    while (sim_fleet_count_machines() < 3)
        join_without_log(sim_managed_outsider(host));
    sim_nemesis_suspend();
    sim_managed_settle();
    sim_service_kill(host);
    struct sim_operation removal = {.kind = SIM_OPERATION_REMOVE, .name = host->name};
    expect_refusal(&removal, sim_fleet_any(host), ZMQNET_ESTATE, "a removal");
    sim_service_start(host);
    sim_nemesis_resume();
}

/* The survivor misses appends, and a machine that has them is removed while the log is closed. Two
 * voters remain in the cluster, but the recovery must not conclude that it has all writes. */
static void recover_after_removal(struct sim_host *survivor)
{
    sim_managed_grow_to(3);
    sim_service_kill(survivor);
    sim_managed_await_appends(sim_fleet_any_member(survivor));
    close_everywhere();
    sim_managed_settle();
    sim_managed_remove(sim_fleet_any_member(survivor), SIM_REMOVAL_DEAD);
    deploy(survivor, false);
    sim_managed_recover(survivor, SIM_RECOVERY_AFTER_DEATHS);
}

/* The program that restarts after the recovery lacks the log, whose only copy is then a backup. */
static void close_in_recovery(struct sim_host *host)
{
    if (sim_one_in(2)) {
        struct sim_operation recovery = {.kind = SIM_OPERATION_RECOVER, .path = back_up(host, 0)};
        sim_nemesis_suspend();
        deploy(host, true);
        await_machine(host); /* the second log may have lost its majority */
        expect_refusal(&recovery, host, ZMQNET_ECONFIG, "a recovery");
        sim_nemesis_resume();
        deploy(host, false);
        sim_managed_settle();
    }
    sim_managed_grow_to(2);
    sim_site_of(host)->omits_log_after_reopen = true;
    sim_managed_recover(host, SIM_RECOVERY_AFTER_DEATHS);
    sim_sleep(LINGER_US);
    sim_site_of(host)->omits_log_after_reopen = false;
}

/* ---- at a machine with a cluster of its own ---- */

static void recover_outsider(struct sim_host *host)
{
    struct sim_operation recovery = {.kind = SIM_OPERATION_RECOVER, .path = back_up(host, 0)};
    sim_operation_finish(&recovery, host);
    await_machine(host);
}

/* The failed start leaves a subdirectory for the log, which must not count as its data. */
static void mistype_restore(struct sim_host *host)
{
    sim_service_stop(host);
    sim_site_of(host)->restore = "/etc/mistyped";
    sim_excuse(SIM_REASON_WRONG_START, host, SIM_UNTIL_ENDED);
    host->gave_up = 0;
    deploy(host, false);
    const struct sim_wait wait = sim_wait_for(host);
    while (host->gave_up != ZMQNET_ECONFIG)
        sim_keep_waiting(&wait, "starts although its backup is missing");
    sim_service_stop(host);
    sim_excuse_end(SIM_REASON_WRONG_START, host);
}

/* A machine that has recovered gets a further service, with the data of another installation. */
static void restore_new_service(struct sim_host *source)
{
    struct sim_host *host = sim_managed_outsider(source);
    struct sim_site *site = sim_site_of(host);
    const uint64_t floor = sim_ledger_floor(sim_fleet.second.log_id);
    sim_managed_copy_backup(source, back_up(source, SECOND), host);
    sim_managed_start_outsider(host, true);
    recover_outsider(host);
    if (!sim_one_in(4))
        mistype_restore(host);
    if (sim_one_in(3)) {
        deploy(host, true);
        recover_outsider(host);
    }
    site->restore = SIM_COPIED_BACKUP;
    deploy(host, false);
    /* The option alone restores nothing, and a restart cancels the request. */
    struct sim_operation creation = {.kind = SIM_OPERATION_CREATE};
    struct sim_operation wait = {.kind = SIM_OPERATION_WAIT};
    const uint64_t since_us = sim_now_us();
    for (sim_operation_finish(&creation, host); sim_operation_try(&wait, host) != 0;) {
        sim_operation_back_off(&wait, since_us);
        sim_operation_finish(&creation, host);
    }
    sim_managed_await_calls(host);
    const uint64_t lost_n = sim_ledger_count_lost(floor, site->appends[SECOND].link);
    if (lost_n > 0)
        SIM_FAIL(LINEARIZABLE, host, "log 1: lacks %" PRIu64 " appends of the backup to restore",
                 lost_n);
    sim_managed_wipe(host);
}

void sim_managed_close_log(struct sim_host *host, enum sim_closure how)
{
    if (host->listing.role != ZMQNET_ROLE_MEMBER)
        host = sim_fleet_any_member(nullptr);
    switch (how) {
    case SIM_CLOSURE_AT_ONE: close_at_one(host); break;
    case SIM_CLOSURE_IN_REMOVAL: try_removal(host); break;
    case SIM_CLOSURE_BEFORE_RECOVERY: recover_after_removal(host); break;
    case SIM_CLOSURE_IN_RECOVERY: close_in_recovery(host); break;
    case SIM_CLOSURE_BEFORE_RESTORE: restore_new_service(host); break;
    case SIM_CLOSURE_OF_LAST_COPY: try_removal_of_last_copy(host); break;
    }
    open_everywhere();
}
