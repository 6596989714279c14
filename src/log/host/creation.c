/* SPDX-License-Identifier: MIT */
#include "log/host/creation.h"

#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "base/errors.h"
#include "disk/files/creation.h"
#include "log/backup/search.h"
#include "log/host/internal.h"
#include "mesh/peers/managed.h"

static bool may_create(const zmqnet_raft *raft)
{
    return zn_bootstrap_may_create(zn_log_bootstrap_of(raft->log), raft->actor->roster);
}

bool zn_log_awaits_creation(const zmqnet_raft *raft)
{
    return zn_bootstrap_awaits_request(zn_log_bootstrap_of(raft->log), raft->actor->roster);
}

void zn_log_request_creation(zmqnet_raft *raft)
{
    if (!may_create(raft))
        return;
    zn_log_bootstrap_of(raft->log)->stance = ZN_STANCE_REQUESTED;
    if (raft->group)
        zn_group_owner_changed(raft->group);
    else
        zn_schedule_turn(raft->actor);
}

/* ---- the stored request ---- */

/* The data directory of a service is a subdirectory of the directory that its operator names.
 * Returns false if this log's data directory is not of that form. */
static bool find_service_directory(const struct zn_log *log, char dir[PATH_MAX])
{
    snprintf(dir, PATH_MAX, "%s", log->absolute_dir);
    for (size_t n = strlen(dir); n > 1 && dir[n - 1] == '/'; n--)
        dir[n - 1] = '\0';
    char *slash = strrchr(dir, '/');
    if (!slash || strcmp(slash + 1, ZN_MACHINE_LOGS) != 0)
        return false;
    slash[1] = '\0';
    return true;
}

static bool has_stored_request(const struct zn_log *log)
{
    char dir[PATH_MAX];
    return zn_creation_is_requested(log->absolute_dir) ||
           (find_service_directory(log, dir) && zn_creation_is_requested(dir));
}

/* In the worker. The list of logs and their paths are constant while the node runs. */
static void withdraw(void *arg)
{
    struct zn_logs *logs = arg;
    int error = 0;
    for (int i = 0; i < logs->n && error == 0; i++) {
        char dir[PATH_MAX];
        error = zn_creation_withdraw(logs->at[i]->absolute_dir);
        if (error == 0 && find_service_directory(logs->at[i], dir))
            error = zn_creation_withdraw(dir);
    }
    logs->requests.error = error;
}

/* A log that was closed before it could start needs the request at the next start. */
static bool is_request_pending(const struct zn_logs *logs)
{
    for (int i = 0; i < logs->n; i++) {
        const zmqnet_raft *raft = &logs->at[i]->handle;
        const struct zn_bootstrap *bootstrap = zn_log_bootstrap_of(raft->log);
        bool is_starting = zn_bootstrap_is_decided(bootstrap)
                               ? bootstrap->durable.identity.log_id == 0
                               : may_create(raft);
        if (bootstrap->stance == ZN_STANCE_REQUESTED && is_starting)
            return true;
    }
    return false;
}

static void wake_node(void *node) { zn_node_wake(node); }

void zn_stored_requests_open(struct zn_logs *logs)
{
    zn_worker_open_in(&logs->requests.worker, &logs->runtime.file_pool, wake_node, logs->node);
}

void zn_stored_requests_turn(struct zn_logs *logs)
{
    struct zn_stored_requests *requests = &logs->requests;
    if (!zn_worker_is_idle(&requests->worker)) {
        if (zn_worker_take(&requests->worker) && requests->error != 0)
            zn_logger_write(zn_node_logger(logs->node), ZMQNET_LEVEL_WARN, "log.request_left",
                            "the file " ZN_CREATE_NAME " cannot be deleted (%s). Delete it, "
                            "because it would start a new log if the data is ever missing",
                            strerror(requests->error));
    } else if (requests->may_exist && !is_request_pending(logs)) {
        requests->may_exist = false;
        zn_worker_submit(&requests->worker, &requests->job, withdraw, logs);
    }
}

void zn_stored_requests_close(struct zn_logs *logs)
{
    zn_worker_join(&logs->requests.worker);
    (void)zn_worker_take(&logs->requests.worker);
    zn_worker_close(&logs->requests.worker);
}

/* ---- the stance ---- */

void zn_log_take_stance(zmqnet_raft *raft, const struct zmqnet_raft_options *options,
                        enum zn_log_past past)
{
    const struct zn_log *log = raft->log;
    zmqnet_node *node = raft->actor->node;
    struct zn_bootstrap *bootstrap = zn_log_bootstrap_of(raft->log);
    const bool is_stored = !zn_node_is_managed(node) && has_stored_request(log);
    log->logs->requests.may_exist |= is_stored;
    if (zn_bootstrap_is_decided(bootstrap))
        return;
    struct zn_creation_facts facts = {
        .is_requested = options->create || (is_stored && may_create(raft)),
        .is_reachable = zn_node_is_reachable(node),
        .restores = bootstrap->options.restores,
        .has_other_log = zn_creation_finds_log(options->data_dir, log->options.name, false),
        .past = past,
    };
    /* The search may be slow, so it is left out if it cannot matter. */
    if (options->backups.dir && !facts.is_requested && !options->replace)
        facts.has_backups = zn_backup_search(options->backups.dir, log->options.name);
    bootstrap->stance = zn_creation_stance(&facts);
}

/* ---- a request at a running replica ---- */

static int refuse(const zmqnet_raft *raft, struct zmqnet_diag *diag)
{
    const struct zn_roster *roster = raft->actor->roster;
    const char *name = zn_roster_self(roster)->name;
    if (!zn_bootstrap_is_participant(zn_log_bootstrap_of(raft->log), roster, roster->self))
        return zn_error_set(diag, ZMQNET_ECONFIG,
                            "%s stores no log, so it cannot create one. Repeat this at a member",
                            name);
    if (raft->log->options.replace)
        return zn_error_set(diag, ZMQNET_ECONFIG,
                            "%s may only join an existing log, because the option `replace` is "
                            "set. Start every replica without that option, and repeat this",
                            name);
    return zn_error_set(diag, ZMQNET_ESTATE,
                        "nothing was created, because %s knows that the log exists or has existed. "
                        "Start the replicas that have its data, or restore a backup",
                        name);
}

int zn_logs_serve_creation(void *arg, bool *is_pending, struct zmqnet_diag *diag)
{
    struct zn_logs *logs = arg;
    const zmqnet_raft *unable = nullptr;
    bool is_served = false;
    for (int i = 0; i < logs->n; i++) {
        zmqnet_raft *raft = &logs->at[i]->handle;
        if (raft->actor->is_detached)
            continue;
        if (may_create(raft) || zn_bootstrap_is_decided(zn_log_bootstrap_of(raft->log)))
            is_served = true;
        else
            unable = raft;
        zn_log_request_creation(raft);
    }
    *is_pending = is_request_pending(logs);
    logs->requests.may_exist |= *is_pending;
    return is_served || !unable ? 0 : refuse(unable, diag);
}
