/* SPDX-License-Identifier: MIT */
#include "sim/product.h"

#include <limits.h>

#include "service/pool.h"
#include "sim/work.h"
#include "zmqnet_service.h"

static bool has_core(const struct zmqnet_raft_options *log)
{
    return log->execute && sim_uses_core();
}

static void move_to_environment(struct zmqnet_raft_options *log)
{
    char backups[PATH_MAX];
    sim_set_variable("ZMQNET_DATA", SIM_MACHINE_DIR);
    sim_set_variable("ZMQNET_REPLACE", log->replace ? "1" : nullptr);
    sim_set_variable("ZMQNET_RESTORE", log->restore);
    sim_set_variable("ZMQNET_RESTORE_AS_COPY", log->restore_as_copy ? "1" : nullptr);
    if (log->backups.dir) {
        snprintf(backups, sizeof backups, "%s,every=%us,keep=%u", log->backups.dir,
                 log->backups.interval_s, log->backups.keep);
        sim_set_variable("ZMQNET_BACKUPS", backups);
    }
    log->data_dir = log->restore = nullptr;
    log->replace = log->restore_as_copy = false;
    log->backups = (struct zmqnet_backup_schedule){};
}

int sim_product_open(struct sim_host *host, struct zmqnet_service_options options,
                     struct zmqnet_raft_options log, struct zmqnet_diag *diag)
{
    struct zmqnet_core_options core = {};
    if (has_core(&log))
        core = sim_work_begin(&host->logs[0]);
    options.core = has_core(&log) ? &core : nullptr;
    move_to_environment(&log);
    const int rc = zmqnet_service_open(&host->now.service, &log, &options, diag);
    if (rc != 0) {
        host->logs[0].now.pool = nullptr;
        return rc;
    }
    host->now.node = host->now.service->node;
    host->logs[0].raft = host->now.service->raft;
    return 0;
}

int sim_product_open_log(struct sim_host_log *log, const struct zmqnet_raft_options *options,
                         struct zmqnet_diag *diag)
{
    int rc = zmqnet_raft_open(&log->raft, log->host->now.node, options, diag);
    if (rc != 0 || !has_core(options))
        return rc;
    const struct zmqnet_core_options core = sim_work_begin(log);
    rc = zn_task_pool_open(&log->now.pool, &core, diag);
    return rc != 0 ? rc : zn_task_pool_attach(log->now.pool, log->raft, false, diag);
}

/* Returns the first log that the program has to close itself. */
static unsigned first_own_log(const struct sim_host *host) { return host->now.service ? 1 : 0; }

void sim_product_drain(struct sim_host *host)
{
    sim_work_note_stop(host);
    for (unsigned log = first_own_log(host); log < host->now.logs_n; log++) {
        if (!host->logs[log].now.pool)
            continue;
        zn_task_pool_stop(host->logs[log].now.pool);
        /* The drain may have taken seconds. */
        sim_excuse(SIM_REASON_RESTART, nullptr, sim_now_us());
    }
}

void sim_product_close_logs(struct sim_host *host)
{
    if (sim_is_sharded())
        zmqnet_raft_close(&host->logs[sim_world.plan->logs].raft);
    for (unsigned log = first_own_log(host); !sim_is_sharded() && log < host->now.logs_n; log++)
        zmqnet_raft_close(&host->logs[log].raft);
}

void sim_product_free_logs(struct sim_host *host)
{
    for (unsigned log = first_own_log(host); log < host->now.logs_n; log++)
        zn_task_pool_close(&host->logs[log].now.pool);
}

void sim_product_close(struct sim_host *host)
{
    if (!host->now.service && sim_one_in(8))
        zmqnet_close(&host->now.node); /* either order works */
    sim_product_close_logs(host);
    if (host->now.service) {
        zmqnet_service_close(&host->now.service);
        host->now.node = nullptr;
        host->logs[0].raft = nullptr;
        host->logs[0].now.pool = nullptr;
        sim_excuse(SIM_REASON_RESTART, nullptr, sim_now_us());
    }
    zmqnet_close(&host->now.node);
    sim_product_free_logs(host);
}
