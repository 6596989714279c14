/* SPDX-License-Identifier: MIT */
#include "sim/managed/operator.h"

#include <inttypes.h>

#include "base/units.h"
#include "sim/kernel/memory.h"
#include "sim/managed/documents.h"
#include "sim/managed/ledger.h"
#include "sim/managed/operations.h"
#include "sim/nemesis.h"
#include "sim/service.h"
#include "sim/verdict.h"

void sim_managed_take_break(void)
{
    if (sim_one_in(2))
        sim_sleep(sim_random_below(sim_world.recipe.for_ms + 1) * ZN_MS);
}

void sim_managed_aim_fault(struct sim_host *host)
{
    static const enum sim_action at_disk[] = {
        SIM_DO_POWER_LOSS_AT_DISK, SIM_DO_POWER_LOSS_AT_DISK, SIM_DO_POWER_LOSS_IN_WRITE,
        SIM_DO_KILL_AT_DISK,       SIM_DO_KILL_IN_WRITE,      SIM_DO_KILL_AFTER_FAILED_SYNC,
    };
    static const enum sim_action timed[] = {
        SIM_DO_POWER_LOSS, SIM_DO_PARTITION,   SIM_DO_MUTE,           SIM_DO_PAUSE,
        SIM_DO_NO_MEMORY,  SIM_DO_FULL_DISK,   SIM_DO_NO_DESCRIPTORS, SIM_DO_WRITE_ERRORS,
        SIM_DO_HUNG_DISK,  SIM_DO_READ_ERRORS,
    };
    const struct sim_plan *plan = sim_world.plan;
    if (!sim_world.in_recipe || sim_fleet.faults_aimed == plan->operation_faults || sim_one_in(4))
        return;
    sim_fleet.faults_aimed++;
    struct sim_step fault = {.target = host->number, .role = ZMQNET_ROLE_MEMBER};
    if (sim_one_in(3))
        fault.target = sim_one_in(4) ? SIM_TARGET_ALL : sim_host_of_target(SIM_TARGET_ALL)->number;
    uint32_t magnitude = 4u << sim_random_below(5);
    fault.amount = 1 + sim_random_below(magnitude);
    if (sim_one_in(2)) {
        fault.action = at_disk[sim_random_below(SIM_COUNT(at_disk))];
        fault.for_ms = sim_one_in(4) ? sim_random_below(5000) : 0;
        sim_nemesis_strike_now(&fault);
        return;
    }
    fault.action = timed[sim_random_below(SIM_COUNT(timed))];
    fault.for_ms = sim_random_below(sim_one_in(2) ? 500 : 8000);
    uint32_t step_us = 500 + plan->sync_us + plan->latency_us;
    sim_aim_fault(&fault, sim_random_below(step_us << sim_random_below(7)));
}

/* ---- waiting ---- */

static void await_appends_since(struct sim_host *host, uint64_t since_us)
{
    struct sim_site *site = sim_site_of(host);
    const struct sim_wait wait = {host, since_us};
    site->is_probed = true;
    for (unsigned log = 0; log < sim_fleet_count_served_logs(host); log++)
        while (site->appends[log].begun_us < since_us)
            sim_keep_waiting(&wait, "log %u: no append succeeds", log);
    site->is_probed = false;
}

void sim_managed_await_appends(struct sim_host *host) { await_appends_since(host, sim_now_us()); }

static void await_calls_since(struct sim_host *host, uint64_t since_us)
{
    struct sim_site *site = sim_site_of(host);
    const struct sim_wait wait = {host, since_us};
    await_appends_since(host, since_us);
    site->is_probed = true;
    while (site->broadcast.begun_us < since_us)
        sim_keep_waiting(&wait, "no broadcast succeeds");
    site->is_probed = false;
}

void sim_managed_await_calls(struct sim_host *host) { await_calls_since(host, sim_now_us()); }

static bool takes_part(const struct sim_host *host)
{
    return host->listing.listed && sim_site_of(host)->credential->revoked_us == 0;
}

static bool has_stale_address(const struct sim_document *document)
{
    SIM_EACH_REPLICA (host) {
        uint32_t address = document->addresses[host->number];
        if (address != 0 && address != host->machine->address)
            return true;
    }
    return false;
}

/* Returns a host whose document is not the final one yet, or NULL. */
static const struct sim_host *find_laggard(void)
{
    struct sim_document newest = {0};
    uint32_t machines = 0;
    SIM_EACH_REPLICA (host) {
        if (!host->listing.listed)
            continue;
        const struct sim_document document = sim_documents_at(host);
        machines |= 1u << host->number;
        if (document.version > newest.version)
            newest = document;
    }
    SIM_EACH_HOST (host) {
        if (!takes_part(host))
            continue;
        const struct sim_document document = sim_documents_at(host);
        if (document.epoch != newest.epoch || document.version != newest.version ||
            document.machines != machines || has_stale_address(&document))
            return host;
    }
    return NULL;
}

/* The recipes judge the first log themselves. */
static void check_second_log(const struct sim_host *host)
{
    const struct sim_last_append *append = &sim_site_of(host)->appends[1];
    auto second = &sim_fleet.second;
    if (append->log_id != second->log_id && second->log_id != 0 && !second->may_be_recovered)
        SIM_FAIL(ONE_LOG, host, "log 1: appends to another log, although nobody has recovered");
    const uint64_t lost_n = sim_ledger_count_lost(second->promised, append->link);
    if (lost_n > 0)
        SIM_FAIL(LINEARIZABLE, host, "log 1: a recovery has silently lost %" PRIu64 " appends",
                 lost_n);
    *second = (typeof(*second)){.log_id = append->log_id};
}

static void check_calls(struct sim_host *host, uint64_t since_us)
{
    struct sim_site *site = sim_site_of(host);
    const struct sim_wait wait = sim_wait_for(host);
    await_calls_since(host, since_us);
    while (site->broadcast.acks_needed != sim_fleet_count_machines()) {
        sim_keep_waiting(&wait, "a broadcast to all needs %u acks", site->broadcast.acks_needed);
        sim_managed_await_calls(host);
    }
    if (sim_fleet.log_id == 0)
        sim_fleet.log_id = site->appends[0].log_id;
    if (site->appends[0].log_id != sim_fleet.log_id)
        SIM_FAIL(ONE_LOG, host, "appends to another log than the rest of its cluster");
    if (sim_fleet_count_served_logs(host) > 1)
        check_second_log(host);
}

void sim_managed_settle(void)
{
    SIM_EACH_REPLICA (host)
        if (host->listing.listed)
            sim_operation_finish(&(struct sim_operation){.kind = SIM_OPERATION_WAIT}, host);
    struct sim_wait wait = sim_wait_for(NULL);
    while ((wait.host = find_laggard()) != NULL)
        sim_keep_waiting(&wait, "keeps version %" PRIu64 " of the document, or a stale address",
                         sim_documents_at(wait.host).version);
    uint64_t since_us = sim_now_us();
    SIM_EACH_HOST (host)
        sim_site_of(host)->is_probed = takes_part(host);
    SIM_EACH_HOST (host)
        if (takes_part(host))
            check_calls(host, since_us);
    sim_note(SIM_STORY, "OPERATOR", "sees that all is well");
}

void sim_managed_await_calm(void)
{
    sim_nemesis_suspend();
    sim_managed_settle();
    sim_sleep(3 * ZN_SECOND); /* the replicas record each other's progress within a second */
}

void sim_managed_await_fence(struct sim_host *host)
{
    const struct sim_wait wait = sim_wait_for(host);
    while (sim_site_of(host)->fenced_us == 0)
        sim_keep_waiting(&wait, "has left its cluster, but is not fenced");
    while (!sim_site_of(host)->has_stored_fence)
        sim_keep_waiting(&wait, "does not store that it is fenced");
}

/* ---- machines ---- */

void sim_managed_leave_foreign_file(const struct sim_host *host)
{
    struct sim_disk *disk = host->machine->disk;
    if (!host->is_replica || !sim_one_in(2))
        return;
    sim_disk_replace(disk, SIM_MACHINE_DIR, true);
    sim_disk_replace(disk, SIM_MACHINE_DIR "/log", true);
    sim_disk_replace(disk, SIM_MACHINE_DIR "/log/" SIM_FOREIGN_FILE, false);
}

void sim_managed_wipe(struct sim_host *host)
{
    if (sim_one_in(2))
        sim_service_stop(host);
    sim_service_kill(host);
    sim_note(SIM_STORY, host->name, "has an empty disk");
    sim_disk_replace(host->machine->disk, "/data", true);
    sim_managed_leave_foreign_file(host);
    host->disks_lost++;
    host->omits_log = false;
    host->is_lost = false;
    *sim_site_of(host) = (struct sim_site){.credential = sim_credential_new(host->name)};
}

void sim_managed_start_new(struct sim_host *host)
{
    struct sim_site *site = sim_site_of(host);
    struct sim_operation creation = {.kind = SIM_OPERATION_CREATE};
    const uint64_t since_us = sim_now_us();
    site->creates = !sim_fleet_has_log() || sim_one_in(3);
    const bool creates_later = !site->creates && sim_one_in(2);
    if (!site->creates && !creates_later)
        sim_operation_finish(&creation, host);
    sim_service_start(host);
    if (!creates_later)
        return;
    sim_sleep(sim_random_below(3 * ZN_SECOND));
    if (site->polled_us > since_us && site->state != ZMQNET_CLUSTER_NOT_SET_UP)
        SIM_FAIL(ONE_LOG, host, "is set up, although nobody has created its logs");
    sim_operation_finish(&creation, host);
}

void sim_managed_start_outsider(struct sim_host *host, bool omits_log)
{
    sim_managed_wipe(host);
    host->omits_log = omits_log;
    sim_site_of(host)->makes_calls = true;
    sim_managed_start_new(host);
    sim_managed_await_calls(host);
}

void sim_managed_copy_backup(const struct sim_host *from, const char *path,
                             const struct sim_host *to)
{
    const struct sim_inode *original = sim_disk_find(from->machine->disk, path);
    void *data = sim_alloc((size_t)original->bytes);
    size_t bytes = sim_file_read(original, data, (size_t)original->bytes, 0);
    sim_file_write(sim_disk_replace(to->machine->disk, SIM_COPIED_BACKUP, false), data, bytes, 0);
    sim_free(data);
}

void sim_managed_isolate(const struct sim_host *host, uint64_t until_us)
{
    sim_note(SIM_STORY, host->name, until_us == 0 ? "is connected again" : "is cut off");
    SIM_EACH_REPLICA (other) {
        if (other == host)
            continue;
        host->machine->faults.partitioned_until_us[other->number] = until_us;
        other->machine->faults.partitioned_until_us[host->number] = until_us;
    }
}

void sim_managed_unlist(struct sim_host *host)
{
    host->listing.listed = false;
    host->logs[0].leads_term = 0;
    sim_site_of(host)->may_be_fenced = true;
}

void sim_managed_write_off(struct sim_host *host)
{
    sim_managed_unlist(host);
    sim_managed_wipe(host);
    struct sim_operation removal = {
        .kind = SIM_OPERATION_REMOVE, .name = host->name, .is_stolen = sim_one_in(2)};
    sim_operation_finish(&removal, nullptr);
}
