/* SPDX-License-Identifier: MIT */
/* Brings the catalog up to date with the disk, the program's handles and the other machines. */
#include "base/errors.h"
#include "cluster/internal.h"
#include "disk/driver/logstore.h"
#include "log/actor/actor.h"
#include "log/calls/reads.h"
#include "log/group/group.h"
#include "log/host/log.h"

struct inventory {
    struct zn_catalog *catalog;
    bool is_full;
};

/* If the thread is running, it waits meanwhile. */
static void add_open_logs(struct zn_cluster *cluster, void *arg)
{
    struct inventory *inventory = arg;
    const struct zn_logs *logs = zn_logs_of(cluster->node);
    zmqnet_raft *handles[ZN_RAFT_LOGS_MAX];
    const size_t n = logs ? zn_logs_list(logs, handles) : 0;
    for (size_t i = 0; i < n; i++) {
        auto row = zn_catalog_add(inventory->catalog, handles[i]->actor->options->name);
        inventory->is_full |= !row;
        if (row)
            row->open = handles[i];
        if (row && zn_log_identity(row->open).log_id != 0) /* also if it was lost, and is back */
            row->data = ZN_DATA_STORED;
        cluster->open_wal_id = zn_logstore_wal_id(handles[i]->actor->store);
    }
}

int zn_inventory_add_open_logs(struct zn_cluster *cluster, struct zmqnet_diag *diag)
{
    struct inventory inventory = {&cluster->state.catalog, false};
    assert(!zn_node_runs(cluster->node));
    add_open_logs(cluster, &inventory);
    return inventory.is_full ? zn_machine_fail_for_logs(cluster->dir, diag) : 0;
}

static void add_logs_of_others(struct inventory *inventory, const struct zn_cluster_view *view)
{
    for (const struct zn_log_view *log = view->logs; log < view->logs + view->logs_n; log++) {
        if (zn_name_is_system_log(log->name) || (log->term == 0 && !log->dormant))
            continue;
        auto row = zn_catalog_add(inventory->catalog, log->name);
        inventory->is_full |= !row;
        if (row)
            row->is_at_others = true;
    }
}

int zn_inventory_take(struct zn_cluster *cluster, struct zmqnet_diag *diag)
{
    struct zn_catalog next = {};
    struct inventory inventory = {&next, false};
    ZN_EACH_LOG (old, &cluster->state.catalog) {
        if (!old->is_known && old->data != ZN_DATA_LOST)
            continue;
        auto row = zn_catalog_add(&next, old->name);
        row->is_known = old->is_known;
        row->data = old->data == ZN_DATA_LOST ? ZN_DATA_LOST : ZN_DATA_NONE;
    }
    if (zn_machine_list_logs(cluster->log_dir.text, &next, diag) != 0 ||
        (cluster->state.restores &&
         zn_machine_list_backups(cluster->recovery_dir.text, &next, diag) != 0))
        return diag->code;
    if (zn_node_runs(cluster->node) && !zn_cluster_in_loop(cluster, add_open_logs, &inventory))
        return zn_error_set(diag, ZMQNET_ECLOSED, "the machine is stopping");
    add_logs_of_others(&inventory, &cluster->view);
    if (inventory.is_full)
        return zn_machine_fail_for_logs(cluster->dir, diag);
    cluster->state.catalog = next;
    return 0;
}

int zn_inventory_check(struct zn_cluster *cluster, enum zn_operation operation,
                       struct zmqnet_diag *diag)
{
    const int rc = zn_inventory_take(cluster, diag);
    return rc != 0 ? rc : zn_catalog_check(&cluster->state.catalog, operation, diag);
}

/* ---- whether the application has written data ---- */

static void on_read(int status, void *arg)
{
    struct zn_log_contents *log = arg;
    if (status == 0) {
        log->has_data = zn_group_has_data(log->raft->group);
        log->index = zn_group_applied(log->raft->group).index;
    }
    zn_waiter_end(&log->waiter, status, nullptr);
}

static void start_reads(struct zn_cluster *cluster, void *arg)
{
    struct zn_contents *contents = arg;
    ZN_EACH_LOG (row, &cluster->state.catalog) {
        if (!row->open || (!row->open->actor->is_detached && zn_log_awaits_creation(row->open)))
            continue;
        struct zn_log_contents *log = &contents->logs[contents->n++];
        *log = (struct zn_log_contents){.raft = row->open, .waiter = ZN_WAITER_INITIALIZER};
        int rc = ZMQNET_ECLOSED;
        if (!row->open->actor->is_detached)
            rc = zn_reads_start(row->open->calls, ZN_COMMIT_US / ZN_MS, on_read, log,
                                ZN_COMPLETION_DIRECT, ZN_NO_CHARGE);
        if (rc != 0)
            zn_waiter_end(&log->waiter, rc, nullptr);
    }
}

bool zn_inventory_read_contents(struct zn_cluster *cluster, struct zn_contents *contents)
{
    contents->n = 0;
    if (!zn_cluster_in_loop(cluster, start_reads, contents))
        return false;
    for (size_t i = 0; i < contents->n; i++)
        zn_latch_wait(&contents->logs[i].waiter.latch);
    return true;
}
