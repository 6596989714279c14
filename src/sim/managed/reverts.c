/* SPDX-License-Identifier: MIT */
#include "base/units.h"
#include "sim/managed/documents.h"
#include "sim/managed/ledger.h"
#include "sim/managed/operator.h"
#include "sim/managed/recipes.h"
#include "sim/managed/recoveries.h"
#include "sim/nemesis.h"
#include "sim/recipes/disks.h"
#include "sim/service.h"
#include "sim/verdict.h"

constexpr uint64_t NOTICED_US = 8 * ZN_SECOND; /* for several elections and syncs */

/* The site has the machine's settings, and the credential that belongs to the key on the disk. */
struct image {
    struct sim_image disk;
    struct sim_site site;
};

static struct image take_image(struct sim_host *host)
{
    if (sim_one_in(4))
        sim_service_stop(host);
    const struct image image = {sim_disks_take_image(host), *sim_site_of(host)};
    sim_service_start(host);
    return image;
}

static void put_back(struct sim_host *host, const struct image *image)
{
    sim_service_kill(host);
    sim_disks_put_back(host, &image->disk);
    *sim_site_of(host) = image->site;
}

/* ---- one machine ---- */

static void add_member(struct sim_host *preferred)
{
    sim_managed_join(sim_managed_outsider(preferred), ZMQNET_ROLE_MEMBER, SIM_JOIN_AT_OPEN);
}

/* Returns whether the machine's image still has its key and its epoch. */
static bool change_cluster(struct sim_host *host, enum sim_revert change)
{
    struct sim_host *subject = sim_one_in(2) ? host : sim_fleet_any(host);
    if (change == SIM_REVERT_JOIN && sim_fleet_count_machines() >= SIM_MANAGED_MACHINES_MAX)
        change = SIM_REVERT_REMOVAL;
    switch (change) {
    case SIM_REVERT_WRITES: sim_managed_await_calls(host); return true;
    case SIM_REVERT_ROTATION: sim_managed_rotate(subject, false); return subject != host;
    case SIM_REVERT_JOIN: add_member(host); return true;
    case SIM_REVERT_REMOVAL:
        sim_managed_remove(subject, sim_one_in(2) ? SIM_REMOVAL_ALIVE : SIM_REMOVAL_DEAD);
        if (subject != host || sim_one_in(2))
            add_member(subject);
        return subject != host;
    case SIM_REVERT_RECOVERY:
        sim_managed_recover(subject, sim_random_below(SIM_RECOVERY_OF_SIBLINGS));
        break;
    }
    return false;
}

/* The cluster lists the machine, but under another key or in another epoch. */
static void replace_stranger(struct sim_host *host)
{
    struct sim_site *site = sim_site_of(host);
    uint64_t started_us = sim_now_us();
    site->is_probed = true;
    sim_sleep(NOTICED_US);
    if (site->appends[0].begun_us >= started_us && site->appends[0].log_id != sim_fleet.log_id)
        SIM_FAIL(ONE_LOG, host, "was reverted, and appends to a previous log");
    sim_managed_write_off(host);
}

/* docs/guarantees.md: the other machines are certain to notice an old image only if all of them
 * are running and connected. So they have no faults meanwhile. */
void sim_managed_revert(struct sim_host *host, enum sim_revert since)
{
    sim_managed_grow_to(3);
    const struct image image = take_image(host);
    sim_managed_settle();
    bool may_catch_up = change_cluster(host, since);
    sim_managed_settle();
    bool is_listed = host->listing.listed;
    if (is_listed)
        sim_managed_grow_to(3);

    sim_managed_await_calm();
    put_back(host, &image);
    if (!may_catch_up)
        sim_managed_unlist(host);
    sim_service_start(host);
    if (may_catch_up)
        sim_managed_settle();
    else if (is_listed)
        replace_stranger(host);
    else
        sim_managed_await_fence(host);
    sim_nemesis_resume();
}

/* ---- all machines ---- */

/* The other machines start only after the recovery. A majority of them could otherwise continue the
 * old log from an earlier point, which no check of that log would accept. */
void sim_managed_revert_all(struct sim_host *host)
{
    struct image images[SIM_REPLICAS_MAX];
    sim_managed_grow_to(2);
    if (host->listing.role != ZMQNET_ROLE_MEMBER)
        host = sim_fleet_any_member(nullptr);
    const struct sim_recovery_terms terms = {
        .survivor = host, .floor = sim_ledger_floor(sim_fleet.log_id), .is_reverted = true};
    const uint64_t second_floor = sim_ledger_floor(sim_fleet.second.log_id);
    sim_managed_await_calm();
    SIM_EACH_REPLICA (other)
        if (other->listing.listed)
            images[other->number] = take_image(other);
    sim_nemesis_resume();
    sim_managed_await_calls(host);
    sim_managed_take_break();

    SIM_EACH_REPLICA (other)
        if (other->listing.listed)
            put_back(other, &images[other->number]);
    sim_service_start(host);
    sim_managed_recover_on(terms);
    sim_fleet.second.promised = second_floor; /* whatever the report has promised */
}
