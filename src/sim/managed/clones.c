/* SPDX-License-Identifier: MIT */
/* The operator never allows a fence in these recipes, so process.c fails the run if one happens. */
#include "base/units.h"
#include "mesh/peers/managed.h"
#include "sim/managed/documents.h"
#include "sim/managed/operations.h"
#include "sim/managed/operator.h"
#include "sim/managed/recipes.h"
#include "sim/managed/recoveries.h"
#include "sim/nemesis.h"
#include "sim/recipes/disks.h"
#include "sim/service.h"
#include "sim/verdict.h"

constexpr uint64_t PROBES_US = 15 * ZN_SECOND; /* a recovered machine probes the others meanwhile */
constexpr uint64_t KNOCK_US = 2 * ZN_SECOND; /* a new process has synced with the others by then */

/* The clone does not run yet. */
static struct sim_host *make_clone(struct sim_host *original)
{
    struct sim_host *clone = sim_managed_outsider(original);
    sim_managed_wipe(clone);
    const struct sim_image image = sim_disks_take_image(original);
    sim_disks_put_back(clone, &image);
    clone->omits_log = original->omits_log;
    sim_site_of(clone)->original = original;
    return clone;
}

static void check_refusal(struct sim_host *host, const char *backup)
{
    struct sim_operation op = {.kind = SIM_OPERATION_RECOVER, .path = backup};
    const uint64_t epoch = sim_documents_at(host).epoch;
    if (sim_operation_try(&op, host) == 0 || sim_documents_at(host).epoch != epoch)
        SIM_FAIL(CLUSTER, host, "recovers during a clash of names");
}

static void check_hints(const struct sim_host *original)
{
    SIM_EACH_REPLICA (host) {
        const uint32_t hint = sim_documents_at(host).addresses[original->number];
        if (host->listing.listed && hint != 0 && hint != original->machine->address)
            SIM_FAIL(CLUSTER, host, "looks for %s at its clone", original->name);
    }
}

static void recover_in_clash(struct sim_host *original)
{
    struct sim_backup backup;
    const char *path = nullptr;
    if (sim_fleet_has_log()) {
        backup = sim_managed_back_up(original, true);
        path = backup.path;
    }
    sim_managed_await_calm();
    struct sim_host *clone = make_clone(original);
    sim_excuse(SIM_REASON_WRONG_START, clone, SIM_UNTIL_ENDED); /* a service exits at a clash */
    sim_service_start(clone);
    check_refusal(clone, path);
    sim_sleep(KNOCK_US);
    if (!sim_world.plan->service_open)
        check_refusal(original, path);
    sim_sleep(PROBES_US);
    check_hints(original);
    sim_managed_wipe(clone);
    sim_excuse_end(SIM_REASON_WRONG_START, clone);
    sim_nemesis_resume();
}

static bool has_stored_rejection(const struct sim_host *host, uint64_t epoch)
{
    json_t *root = sim_documents_read(host);
    const json_t *state = json_object_get(json_object_get(root, ZN_MANAGED_MEMBER), "state");
    const json_t *epochs = json_object_get(state, "rejected_epochs");
    uint64_t last = 0;
    (void)zn_json_read_id(json_array_get(epochs, json_array_size(epochs) - 1), &last);
    json_decref(root);
    return last == epoch;
}

static void await_rejections(uint64_t epoch)
{
    SIM_EACH_REPLICA (host) {
        const struct sim_wait wait = sim_wait_for(host);
        while (host->listing.listed && host->enabled && !has_stored_rejection(host, epoch))
            sim_keep_waiting(&wait, "does not reject the epoch of a clone");
    }
}

/* The cluster has no faults until it has rejected the epoch, because a machine that cannot reach
 * the original cannot tell the clone's recovery from a genuine one. */
static void recover_in_isolation(struct sim_host *original, bool has_absentee)
{
    sim_managed_await_calm();
    struct sim_host *clone = make_clone(original);
    struct sim_host *absentee = has_absentee ? sim_fleet_any(original) : nullptr;
    const uint64_t epoch = sim_documents_at(original).epoch;
    sim_managed_isolate(clone, SIM_NEVER);
    sim_service_start(clone);
    struct sim_operation op = {.kind = SIM_OPERATION_RECOVER};
    for (const uint64_t since_us = sim_now_us(); sim_documents_at(clone).epoch == epoch;)
        if (sim_operation_try(&op, clone) != 0)
            sim_operation_back_off(&op, since_us);
    sim_operation_finish(&(struct sim_operation){.kind = SIM_OPERATION_WAIT}, clone);
    const uint64_t rejected = sim_documents_at(clone).epoch;
    if (absentee)
        sim_service_kill(absentee);
    sim_managed_isolate(clone, 0);
    await_rejections(rejected);
    if (absentee) {
        sim_service_kill(clone);
        sim_service_start(absentee);
        await_rejections(rejected);
        sim_service_start(clone);
    }
    check_hints(original);

    sim_nemesis_resume();
    SIM_EACH_REPLICA (host)
        if (host->listing.listed)
            sim_service_kill(host);
    SIM_EACH_REPLICA (host)
        if (host->listing.listed && host != original)
            sim_service_start(host);
    sim_sleep(PROBES_US);
    sim_service_start(original);
    sim_managed_settle();
    sim_managed_wipe(clone);
}

void sim_managed_clone(struct sim_host *host, enum sim_clone how)
{
    sim_managed_grow_to(how == SIM_CLONE_WITH_ABSENTEE ? 3 : 2);
    if (host->listing.role != ZMQNET_ROLE_MEMBER)
        host = sim_fleet_any_member(nullptr);
    if (how == SIM_CLONE_IN_CLASH)
        recover_in_clash(host);
    else
        recover_in_isolation(host, how == SIM_CLONE_WITH_ABSENTEE);
}
