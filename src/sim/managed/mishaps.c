/* SPDX-License-Identifier: MIT */
/* Damage that no recipe repairs, and the actions of the health report in a managed cluster. */
#include "sim/managed/mishaps.h"

#include "sim/availability.h"
#include "sim/managed/operations.h"
#include "sim/managed/operator.h"
#include "sim/managed/recipes.h"
#include "sim/nemesis.h"
#include "sim/recipes/mishaps.h"
#include "sim/report.h"
#include "sim/service.h"
#include "sim/verdict.h"

static struct sim_host *desk; /* the machine at which the operator reads the report */
static struct sim_recovery_terms terms;
static bool has_recovered;

/* ---- the actions ---- */

static bool read_at_desk(struct sim_reading *reading)
{
    struct sim_operation op = {.kind = SIM_OPERATION_HEALTH, .reading = reading};
    return sim_operation_try(&op, desk) == 0;
}

static void join(struct sim_host *host)
{
    sim_managed_join(host, host->listing.role, sim_one_in(2) ? SIM_JOIN_AT_OPEN : SIM_JOIN_RUNNING);
}

static void replace(struct sim_host *host)
{
    sim_managed_write_off(host);
    sim_excuse_end(SIM_REASON_WRONG_START, host);
    join(host);
}

static void meet()
{
    sim_operation_finish(&(struct sim_operation){.kind = SIM_OPERATION_MEET}, desk);
}

static void recover_from(const struct sim_backup *backup)
{
    const uint64_t log_ids[SIM_MANAGED_LOGS_MAX] = {sim_fleet.log_id, sim_fleet.second.log_id};
    for (unsigned log = 0; log < sim_fleet_count_served_logs(desk); log++)
        if (sim_site_of(desk)->appends[log].log_id != log_ids[log])
            SIM_FAIL(ONE_LOG, desk, "log %u: is lost, but acknowledges an append", log);
    struct sim_recovery_terms chosen = terms;
    chosen.backup = backup;
    sim_managed_recover_on(chosen);
    desk = terms.survivor;
    has_recovered = true;
}

static void recover() { recover_from(nullptr); }

static void restore() { recover_from(terms.backup); }

bool sim_managed_follow_report(struct sim_host *host, const struct sim_recovery_terms *if_lost)
{
    desk = host;
    terms = if_lost ? *if_lost : (struct sim_recovery_terms){};
    has_recovered = false;
    sim_report_follow(&(struct sim_remedies){
        .read = read_at_desk,
        .replace = replace,
        .join = join,
        .meet = meet,
        .recover = recover,
        .restore = restore,
        .may_lose_writes = if_lost != nullptr,
        .has_backup = terms.backup != nullptr,
    });
    return has_recovered;
}

/* ---- the recipe ---- */

void sim_managed_mishap(struct sim_host *host, enum sim_mishap wanted)
{
    sim_managed_grow_to(2); /* the operator needs a machine that is spared */
    sim_managed_await_calm();
    const enum sim_mishap mishap = sim_mishaps_choose(wanted, host);
    struct sim_host *spared = sim_fleet_any_member(host);
    const struct sim_recovery_terms if_lost = {.survivor = spared};
    if (mishap == SIM_MISHAP_REMOVED) {
        sim_managed_remove(host, SIM_REMOVAL_ALIVE);
        spared = host; /* no other machine reports it */
    } else if (mishap == SIM_MISHAP_MOVED) {
        sim_managed_move_all(true);
    } else if (mishap == SIM_MISHAP_EMPTY) {
        sim_site_of(host)->creates = false;
        sim_site_of(host)->is_joining = true; /* if it still has its token, which it has used */
        sim_managed_unlist(host);
        sim_excuse(SIM_REASON_WRONG_START, host, SIM_UNTIL_ENDED);
    }
    sim_mishaps_strike(mishap, host, spared);
    sim_mishaps_linger(mishap);
    (void)sim_managed_follow_report(spared, sim_mishap_loses_writes(mishap) ? &if_lost : nullptr);
    sim_excuse_end(SIM_REASON_LOST_FILES, host);
    if (mishap == SIM_MISHAP_MOVED)
        sim_managed_grant_all();
    sim_nemesis_resume();
}
