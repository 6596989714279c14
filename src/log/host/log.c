/* SPDX-License-Identifier: MIT */
#include "log/host/log.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/errors.h"
#include "base/limits.h"
#include "base/names.h"
#include "disk/files/inspect.h"
#include "log/calls/respond.h"
#include "log/host/groups.h"
#include "log/host/internal.h"
#include "log/host/limits.h"
#include "log/host/logs.h"
#include "log/host/shards/shards.h"
#include "log/host/shards/startup.h"
#include "log/host/waiters.h"
#include "mesh/wire/limits.h"
#include "os/file.h"
#include "raft/limits.h"

/* ---- opening ---- */

static bool copy_options(struct zn_log *log, const struct zmqnet_raft_options *options)
{
    const char *name = options->name ? options->name : "";
    const char *program = options->program ? options->program : "";
    char absolute[PATH_MAX];
    if (zn_file_absolute(options->data_dir, absolute) != 0) /* opening the directory will fail */
        absolute[0] = '\0';
    if (asprintf(&log->option_strings, "%s%c%s%c%s%c%s", options->data_dir, 0, name, 0, program, 0,
                 absolute) < 0)
        return false;
    struct zmqnet_raft_options *own = &log->options;
    *own = *options;
    own->data_dir = log->option_strings;
    own->name = own->data_dir + strlen(own->data_dir) + 1;
    own->program = own->name + strlen(own->name) + 1;
    log->absolute_dir = own->program + strlen(own->program) + 1;
    if (own->version == 0)
        own->version = 1;
    if (own->announced_version == 0)
        own->announced_version = own->version;
    own->backups = (struct zmqnet_backup_schedule){0}; /* log->backups has a copy */
    own->restore = NULL; /* only groups are restored, and only while the log is being opened */
    return true;
}

/* NULL: out of memory. */
static struct zn_log *new_log(const struct zmqnet_raft_options *options, uint32_t groups_n)
{
    const size_t bytes = sizeof(struct zn_log) + groups_n * sizeof(zmqnet_raft *);
    const bool may_take_seat =
        groups_n == 1 && !(options->name && zn_name_is_system_log(options->name));
    struct zn_log *log =
        may_take_seat ? zn_seat_take(&zn_this_thread.log_seat, bytes) : calloc(1, bytes);
    if (!log || !copy_options(log, options)) {
        zn_seat_leave(&zn_this_thread.log_seat, log);
        return NULL;
    }
    log->handle.log = log;
    log->groups_n = groups_n;
    log->is_system = zn_name_is_system_log(log->options.name);
    log->events.on_event = options->on_event;
    log->events.arg = options->arg;
    log->events.log = log->options.name;
    log->owners_n = 2;
    log->records_quota.bytes_max = options->records_bytes_max;
    pthread_mutex_init(&log->problem_lock, NULL);
    pthread_mutex_init(&log->release_lock, NULL);
    return log;
}

static void report(zmqnet_raft *handle, const struct zn_raft_event *event)
{
    zn_blocker_report(handle->log, event);
}

/* The group of a plain log has the log's name, and its own threads. It also passes on the log's
 * events, so that `on_event` overlaps no other callback. */
static int open_only_group(struct zn_log *log, zmqnet_node *node, const char *restore,
                           const struct zn_logstores *others, struct zmqnet_diag *diag)
{
    struct zmqnet_raft_options program = log->options;
    program.restore = restore;
    const struct zn_group_options options = {
        .handle = &log->handle,
        .owner.report = report,
        .limits.answers_max = ZN_RAFT_ANSWERS_MAX,
        .limits.answer_bytes_max = ZN_RAFT_ANSWER_BYTES_MAX,
        .limits.held_queries_max = ZN_HELD_QUERIES_MAX,
        .limits.replay_entries = ZN_LOG_REPLAY_ENTRIES,
        .limits.replay_bytes = ZN_LOG_REPLAY_BYTES,
        .limits.records_quota = &log->records_quota,
        .runner = &log->runner,
        .events = &log->events,
    };
    struct zn_group *group = zn_group_new(node, &program, &options);
    if (!group)
        return zn_error_set(diag, ZMQNET_ENOMEM, "out of memory");
    zn_handle_set_group(&log->handle, group);
    log->groups[0] = &log->handle;
    zn_bitmap_put(&log->hosted, 0, true);

    int rc = zn_group_open_files(group, others, diag);
    if (rc == 0)
        rc = zn_shards_check_metadata(log, log->handle.actor->store, diag);
    if (rc != 0)
        return rc;
    const char *problem = zn_group_check_state(group);
    if (problem)
        return zn_error_set_for_path(diag, ZMQNET_ECONFIG, program.data_dir, ": %s", problem);
    rc = zn_group_rename(group, diag);
    if (rc == 0)
        zn_group_finish_opening(group);
    return rc;
}

/* After an error, the node is as before. */
static int add_to_node(struct zn_log *log, struct zn_log_server server, struct zmqnet_diag *diag)
{
    int rc = zn_logs_add(log, server);
    if (rc == 0)
        return 0;
    const char *path = log->options.data_dir;
    if (rc == ZMQNET_ESTATE)
        return zn_error_set_for_path(
            diag, rc, path,
            ": the log cannot be added to this replica. Each log must have a "
            "unique name, and must be opened before the replica starts. The "
            "program must not use channel %d, which is reserved for logs",
            ZMQNET_CHANNEL_LOG);
    if (rc == ZMQNET_EFULL)
        return zn_error_set_for_path(diag, rc, path, ": a replica can open at most %d logs",
                                     ZN_RAFT_LOGS_MAX);
    return zn_error_set_for_path(diag, rc, path, ": %s", zmqnet_error_text(rc));
}

/* Some file systems cannot hold a socket. The replica is useful without one, and keeps trying,
 * because the cause may also be a shortage that passes. */
static void open_local_socket(const struct zn_log *log, zmqnet_node *node)
{
    int fd;
    int error = zn_logstore_listen(log->handle.actor->store, &fd);
    if (fd >= 0 || error != 0)
        zn_node_add_local_socket(node, fd);
    if (error != 0)
        zn_logger_write(zn_node_logger(node), ZMQNET_LEVEL_WARN, "mesh.no_local_socket",
                        "cannot create the socket in the data directory (%s), so workers will use "
                        "the network, and tools need a peers file. Directory: %s",
                        strerror(error), log->options.data_dir);
}

int zn_log_open(zmqnet_raft **raft, zmqnet_node *node, const struct zmqnet_raft_options *options,
                uint32_t shards_n, struct zn_log_server server, struct zmqnet_diag *diag)
{
    struct zn_log *log = new_log(options, shards_n > 0 ? shards_n : 1);
    if (!log)
        return zn_error_set(diag, ZMQNET_ENOMEM, "out of memory");
    const struct zn_logs *logs = zn_logs_of(node);
    const struct zn_logstores *others = logs ? &logs->runtime.stores : NULL;
    const struct zmqnet_backup_schedule *backups = &options->backups;
    int rc = 0;
    if (backups->dir || backups->interval_s != 0 || backups->keep != 0)
        rc = zn_backup_schedule_open(&log->backups, node, options, diag);
    if (rc == 0)
        rc = shards_n > 0 ? zn_shards_open(log, node, options->restore != NULL, others, diag)
                          : open_only_group(log, node, options->restore, others, diag);
    if (rc == 0)
        rc = add_to_node(log, server, diag);
    if (rc != 0) {
        zn_groups_release(log);
        zn_groups_free(log);
        return rc;
    }
    rc = log->shards ? zn_shards_open_groups(log->shards, options->restore, diag) : 0;
    if (rc != 0) {
        log->events.on_event = NULL;
        zn_log_close(&log->handle);
        return rc;
    }
    open_local_socket(log, node);
    *raft = &log->handle;
    return 0;
}

void zn_log_set_runner(zmqnet_raft *raft, zn_runner runner, void *arg)
{
    assert(!zn_node_runs(raft->actor->node));
    raft->log->runner = (struct zn_runner_hook){runner, arg};
}

zmqnet_txn *zn_log_txn(zmqnet_raft *raft) { return raft->group ? zn_group_txn(raft->group) : NULL; }

uint64_t zn_log_needed_bytes(const zmqnet_raft *raft)
{
    return zn_logstore_needed_bytes(raft->actor->store);
}

struct zn_identity zn_log_identity(const zmqnet_raft *raft)
{
    return raft->group ? zn_group_identity(raft->group) : (struct zn_identity){0};
}

void zn_log_extend(zmqnet_raft *raft, const struct zn_extension *extension)
{
    assert(!zn_node_runs(raft->actor->node));
    assert(raft->group && raft->actor->options->execute);
    zn_group_extend(raft->group, extension);
}

void zn_log_set_event_arg(zmqnet_raft *raft, void *arg)
{
    assert(!zn_node_runs(raft->actor->node));
    raft->log->events.arg = arg;
}

static bool find_voter(const struct zn_inspected_log *log, const char *name,
                       struct zn_contact *contact)
{
    struct zn_raft_configuration conf;
    zn_raft_configuration_decode(log->members, &conf);
    int position = zn_contact_find(&conf, name);
    /* A learner may have missed its promotion. */
    bool may_vote = position >= 0 && conf.members[position].role != ZMQNET_ROLE_OBSERVER;
    if (!may_vote || strcmp(log->metadata.replica, name) != 0)
        return false;
    *contact = zn_contact_of_member(&conf.members[position]);
    return true;
}

bool zn_log_find_contact(const char *path, const char *name, struct zn_contact *contact)
{
    struct zn_inspection inspection = {0};
    struct zn_fault fault;
    bool is_found = false;
    if (*name && zn_inspect(&inspection, path, &fault) == 0)
        for (size_t i = 0; i < inspection.logs_n && !is_found; i++)
            is_found = find_voter(&inspection.logs[i], name, contact);
    zn_inspection_free(&inspection);
    return is_found;
}

/* ---- an open log ---- */

int zn_log_timings_get(zmqnet_node *node, const char *name, struct zmqnet_raft_timings *timings)
{
    const struct zn_logs *logs = zn_logs_of(node);
    /* Not zn_logs_find(), which belongs to the loop. The last log of a name is the open one. */
    for (int i = logs ? logs->n - 1 : -1; i >= 0; i--) {
        if (strcmp(logs->at[i]->options.name, name) == 0) {
            zn_board_get_timings(logs->at[i]->handle.board, timings);
            return 0;
        }
    }
    return ZMQNET_EINVAL;
}

void zmqnet_raft_snapshot(zmqnet_raft *raft)
{
    if (raft->group)
        zn_group_request_snapshot(raft->group);
    else /* only the loop knows which shards are here */
        atomic_store(&raft->log->shards->wants_snapshot, true);
}

/* The text goes to terminals and into JSON. So it gets no control characters, and is cut between
 * two characters of UTF-8. */
void zn_log_set_problem(zmqnet_raft *raft, enum zn_condition_cause cause, const char *text)
{
    struct zn_log *log = raft->log;
    size_t n = text ? strnlen(text, sizeof log->problem - 1) : 0;
    while (n > 0 && ((unsigned char)text[n] & 0xc0) == 0x80)
        n--;
    zn_mutex_lock(&log->problem_lock);
    for (size_t i = 0; i < n; i++)
        log->problem[i] = (unsigned char)text[i] < ' ' || text[i] == 0x7f ? ' ' : text[i];
    log->problem[n] = '\0';
    log->problem_cause = cause;
    zn_mutex_unlock(&log->problem_lock);
}

void zmqnet_raft_set_problem(zmqnet_raft *raft, const char *text)
{
    zn_log_set_problem(raft, ZN_CONDITION_PROGRAM, text);
}

/* A sharded log gets the requests for a shard that does not run here. It answers like a replica
 * that has never kept that shard. */
static int serve_absent_group(const zmqnet_raft *raft, uint64_t token,
                              enum zn_log_operation operation)
{
    zmqnet_node *node = raft->actor->node;
    if (operation == ZN_LOG_ACCEPT)
        return ZMQNET_CODE_TRY_ANOTHER;
    if (operation == ZN_LOG_POSITION)
        return zn_respond(
            node, token,
            &(struct zn_log_response){.operation = operation, .holds = ZN_LOG_HOLDS_NOTHING});
    if (zn_handle_is_stopped(raft))
        return zn_respond_failure(
            node, token, operation, ZMQNET_ESTATE,
            "the log has stopped at this replica. The replica's messages explain why");
    if (operation == ZN_LOG_BACKUP_CHUNK)
        return zn_respond_failure(
            node, token, operation, ZMQNET_ESTATE,
            "this replica has no copy of the log. Take the backup from another replica. The health "
            "report lists the role and the state of each replica");
    assert(operation == ZN_LOG_ENTRY);
    return zn_respond(node, token, &(struct zn_log_response){.operation = operation});
}

int zn_log_serve_operator(zmqnet_raft *raft, uint64_t token, const struct zn_log_request *request,
                          struct zn_charge charge)
{
    return raft->group ? zn_group_serve_operator(raft->group, token, request, charge)
                       : serve_absent_group(raft, token, request->operation);
}

/* ---- closing ---- */

/* Returns false if the loop still needs the log, for calls that it has yet to see. */
static bool detach(struct zn_log *log)
{
    zmqnet_raft *handle = &log->handle;
    zmqnet_node *node = handle->actor->node;
    zmqnet_raft_transfer_leadership(handle);
    zn_waiters_close(handle);
    if (handle->actor->is_detached)
        return true;
    if (zn_node_runs(node)) { /* and has been told to stop */
        (void)zmqnet_stop(node, 0);
        zn_node_finish(node);
        return true;
    }
    /* The loop has never run. Until then, only the group of a plain log admits calls. */
    if (atomic_load(&handle->calls->calls_n) > 0) {
        /* Their completions need no files, and no other callback may follow. */
        log->events.on_event = NULL;
        zn_group_close_files(handle->group);
        return false;
    }
    zn_logs_end_actor(handle);
    handle->actor->is_detached = true;
    return true;
}

void zn_log_close(zmqnet_raft *raft)
{
    struct zn_log *log = raft->log;
    if (zn_shard_of(raft))
        return; /* it is closed with its log */
    assert(log->logs);
    if (!log->is_released && zn_node_is_inherited(raft->actor->node))
        return; /* as in zmqnet_close() */
    if (!log->is_released && detach(log))
        zn_groups_release(log);
    if (atomic_fetch_sub(&log->owners_n, 1) == 1)
        zn_groups_free(log);
}
