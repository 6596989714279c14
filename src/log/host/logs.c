/* SPDX-License-Identifier: MIT */
#include "log/host/logs.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/limits.h"
#include "base/simulation.h"
#include "log/calls/forward.h"
#include "log/host/groups.h"
#include "log/host/internal.h"
#include "log/host/limits.h"
#include "log/host/shards/moves.h"
#include "log/host/shards/shard.h"
#include "log/host/shards/shard_map.h"
#include "log/host/shards/shards.h"
#include "log/host/shards/startup.h"
#include "log/host/shards/summary.h"
#include "log/host/waiters.h"
#include "raft/limits.h"

/* An actor is that of a group, or that of a sharded log. */
static struct zn_group *group_of(const struct zn_actor *actor) { return actor->handle->group; }

static struct zn_shards *shards_of(const struct zn_actor *actor)
{
    return actor->handle->log->shards;
}

/* ---- messages and connections ---- */

static void dispatch(const struct zn_logs *logs, int peer, uint64_t incarnation,
                     const struct zn_protocol_header *header, struct zn_reader body)
{
    const struct zn_actor *actor = zn_schedule_find(&logs->runtime.schedule, header->name_hash);
    if (!actor)
        return;
    struct zn_shards *shards = shards_of(actor);
    if (!group_of(actor))
        zn_shards_receive(shards, peer, incarnation, header, body);
    else if (!shards || !zn_identity_has_yielded(&shards->bootstrap.rules))
        zn_group_receive(group_of(actor), peer, incarnation, header, body);
}

static void on_message(void *arg, int peer, uint64_t incarnation, const uint8_t *body, size_t bytes)
{
    const struct zn_logs *logs = arg;
    struct zn_reader in = {body, body + bytes};
    struct zn_protocol_header header;
    if (logs->suspension == ZN_SUSPEND_VOTING || !zn_protocol_header_decode(&in, &header))
        return;
    if (header.type != ZN_PROTOCOL_MSG_BUNDLE) {
        dispatch(logs, peer, incarnation, &header, in);
        return;
    }
    /* A Bundle inside a Bundle reaches its actor, which reports it as malformed. */
    for (struct zn_reader part; zn_protocol_bundle_take(&in, &part);)
        if (zn_protocol_header_decode(&part, &header))
            dispatch(logs, peer, incarnation, &header, part);
}

static void on_event(void *arg, const struct zmqnet_event *event)
{
    struct zn_logs *logs = arg;
    logs->calls.forwarder.next_us = 0;
    ZN_ACTORS_EACH(actor, &logs->runtime.schedule)
    {
        if (group_of(actor))
            zn_group_peer_changed(group_of(actor), event);
        else
            zn_shards_peer_changed(shards_of(actor), event);
    }
}

/* Any replica may be the last to hold a shard when the next file drops it. */
static void add_holders(struct zn_contacts *all, const struct zn_shards *shards)
{
    for (size_t i = 0; i < zmqnet_peers_count(shards->roster.file); i++) {
        const struct zn_contact contact = zn_contact_from_peers(shards->roster.file, (int)i);
        zn_contact_add(all, &contact);
    }
    for (int i = 0; i < shards->moves.unlisted_n; i++)
        zn_contact_add(all, &shards->moves.unlisted[i].contact);
}

/* Tells the node which peers the logs need connections to, besides those of its peers file. */
static void pin_peers(struct zn_logs *logs)
{
    zmqnet_node *node = logs->node;
    struct zn_contacts *all = malloc(sizeof *all);
    if (!all)
        return;
    bool is_needed = false;
    all->at[0] = zn_node_contact(node, zn_node_find(node, zmqnet_node_name(node)));
    all->n = 1;
    ZN_ACTORS_EACH(actor, &logs->runtime.schedule)
    {
        is_needed = is_needed || !group_of(actor) || actor->roster->configuration;
        if (!group_of(actor))
            add_holders(all, shards_of(actor));
        else if (zn_roster_needs_unlisted(actor->roster))
            zn_contact_merge(all, actor->roster->configuration);
    }
    zn_contact_sort(all); /* so that it changes only when a replica comes or goes */
    logs->runtime.must_pin = is_needed && zn_node_pin_peers(node, all->at, all->n) != 0;
    free(all);
}

/* ---- the peers file ---- */

static int check_file(const struct zn_log *log, const zmqnet_peers *file, bool is_forced,
                      struct zmqnet_diag *diag)
{
    int rc = zn_shards_check_count(log, file, diag);
    if (rc != 0 || is_forced)
        return rc;
    return log->shards ? zn_moves_check_file(log->shards, file, diag)
                       : zn_group_check_file(log->handle.group, file, diag);
}

static int on_check_file(void *arg, const zmqnet_peers *file, bool is_forced,
                         struct zmqnet_diag *diag)
{
    const struct zn_logs *logs = arg;
    int rc = 0;
    for (int i = 0; i < logs->n && rc == 0; i++)
        if (!logs->at[i]->handle.actor->is_detached)
            rc = check_file(logs->at[i], file, is_forced, diag);
    return rc;
}

/* A log in the peers file that is not open is probably a typo. It is only a warning, since the next
 * version of the program may open it. */
static void warn_of_unknown_logs(const struct zn_logs *logs)
{
    zmqnet_node *node = logs->node;
    zmqnet_peers *file = zmqnet_node_peers(node);
    for (size_t i = 0; i < file->logs_n; i++)
        if (!zn_logs_find(logs, file->logs[i].name))
            zn_logger_write(zn_node_logger(node), ZMQNET_LEVEL_WARN, "peers.unknown_log", "name=%s",
                            file->logs[i].name);
    zmqnet_peers_free(&file);
}

static void drop_revoked(struct zn_logs *logs)
{
    zn_forwarder_drop_revoked(&logs->calls.forwarder);
    ZN_ACTORS_EACH(actor, &logs->runtime.schedule)
    {
        if (zn_handle_is_stopped(actor->handle))
            continue;
        if (group_of(actor))
            zn_group_drop_revoked(group_of(actor));
        else
            zn_calls_drop_revoked(actor->handle->calls);
    }
}

static void on_file(void *arg)
{
    struct zn_logs *logs = arg;
    if (logs->n == 0)
        return;
    warn_of_unknown_logs(logs);
    zmqnet_peers *file = zmqnet_node_peers(logs->node);
    ZN_ACTORS_EACH(actor, &logs->runtime.schedule)
    {
        if (group_of(actor))
            zn_group_file_changed(group_of(actor), actor->roster->file != file);
        else
            zn_shards_file_changed(shards_of(actor));
    }
    zmqnet_peers_free(&file);
    drop_revoked(logs);
    /* This may happen after the turn, and before connections to removed replicas are closed. */
    zn_bundles_send(&logs->runtime.bundles, logs->node);
}

/* ---- turns ---- */

static void take_turn(zmqnet_raft *handle)
{
    struct zn_shard *shard = zn_shard_of(handle);
    bool is_routine = false;
    if (handle->group)
        is_routine = zn_group_turn(handle->group) == ZN_TURN_ROUTINE;
    else
        zn_shards_turn(handle->log->shards);
    zn_waiters_turn(handle); /* from here on, another thread may close a log */
    if (shard && !is_routine)
        zn_shard_follow_group(shard);
}

static void tick_backups(struct zn_logs *logs, uint64_t now_us)
{
    logs->next_backup_tick_us = UINT64_MAX;
    for (int i = 0; i < logs->n; i++) {
        struct zn_log *log = logs->at[i];
        if (!log->backups || log->is_closing || log->handle.actor->is_detached)
            continue;
        struct zmqnet_raft_status status;
        zn_log_status_get(&log->handle, &status);
        const struct zn_backup_facts facts = {
            .now_us = now_us,
            .keeps_state = log->handle.calls->view.keeps_state,
            .is_ready = status.ready,
            .log_id = zn_group_identity(log->handle.group).log_id,
            .applied_index = status.applied_index,
            .needed_bytes = zn_logstore_needed_bytes(log->handle.actor->store),
        };
        zn_backup_schedule_tick(log->backups, &facts);
        logs->next_backup_tick_us = now_us + ZN_RAFT_HEARTBEAT_US;
    }
}

/* Takes over the sockets that were created because their files had been deleted. */
static void renew_local_sockets(struct zn_logs *logs)
{
    for (int i = 0; i < logs->n; i++) {
        const struct zn_log *log = logs->at[i];
        if (log->is_closing || log->handle.actor->is_detached)
            continue;
        int old_fd;
        int fd = zn_logstore_take_renewed_socket(log->handle.actor->store, &old_fd);
        if (fd >= 0)
            zn_node_replace_local_socket(logs->node, old_fd, fd);
    }
}

static uint64_t on_turn(void *arg, uint64_t now_us)
{
    struct zn_logs *logs = arg;
    struct zn_runtime *runtime = &logs->runtime;
    uint64_t next_us = zn_logstores_turn(&runtime->stores, now_us);
    for (struct zn_actor *actor; (actor = zn_logstores_take_due(&runtime->stores));)
        zn_schedule_turn(actor);
    zn_forwarder_turn(&logs->calls.forwarder, now_us);
    const struct zn_bitmap due = zn_schedule_take_due(&runtime->schedule, now_us);
    zn_pool_begin_batch(&runtime->callback_pool);
    ZN_BITMAP_EACH (slot, &due) {
        struct zn_actor *actor = runtime->schedule.at[slot];
        if (!actor || actor->is_detached)
            continue;
        actor->now_us = now_us;
        take_turn(actor->handle);
    }
    if (runtime->groups_max > 1)
        zn_bundles_send(&runtime->bundles, logs->node);
    if (runtime->must_pin)
        pin_peers(logs);
    renew_local_sockets(logs);
    zn_stored_requests_turn(logs);
    if (now_us >= logs->next_backup_tick_us)
        tick_backups(logs, now_us);
    next_us = zn_earlier(next_us, logs->next_backup_tick_us);
    next_us = zn_earlier(next_us, zn_forker_turn(&logs->forker, now_us));
    next_us = zn_earlier(next_us, zn_pool_turn(&runtime->callback_pool, now_us));
    next_us = zn_earlier(next_us, zn_pool_turn(&runtime->file_pool, now_us));
    next_us = zn_earlier(next_us, zn_schedule_next_us(&runtime->schedule));
    return zn_earlier(next_us, logs->calls.forwarder.next_us);
}

/* Only groups append, and only groups have backlogs. */
static void gather(void *actor) { zn_group_gather_record(group_of(actor)); }

/* The leader's entries have left, so its followers write while it does (Raft dissertation,
 * 10.2.1). */
static void on_flushed(void *arg)
{
    struct zn_logs *logs = arg;
    zn_logstores_write(&logs->runtime.stores, gather);
    struct zn_schedule *schedule = &logs->runtime.schedule;
    if (zn_bitmap_is_empty(&schedule->backlogged))
        return;
    ZN_BITMAP_EACH (slot, &schedule->backlogged) {
        const struct zn_actor *actor = schedule->at[slot];
        zn_bitmap_put(&schedule->backlogged, slot,
                      !actor->is_detached && zn_group_poll_backlogs(group_of(actor)));
    }
}

static uint64_t on_shrink(void *arg)
{
    struct zn_runtime *runtime = &((struct zn_logs *)arg)->runtime;
    bool keeps_nothing = ZN_BUGGIFY(EARLY_EVICTION);
    uint64_t freed_bytes =
        zn_logstores_shrink(&runtime->stores, keeps_nothing ? 0 : ZN_IDLE_WAL_BUFFER_BYTES);
    freed_bytes += zn_bundles_shrink(&runtime->bundles);
    ZN_ACTORS_EACH(actor, &runtime->schedule)
    {
        size_t log_bytes = keeps_nothing ? 0 : ZN_IDLE_LOG_BYTES / runtime->groups_max;
        if (group_of(actor))
            freed_bytes += zn_group_shrink(group_of(actor), log_bytes);
    }
    return freed_bytes;
}

void zn_log_describe(zmqnet_raft *raft, struct zmqnet_raft_status *status,
                     const struct zmqnet_peer_status *peers, size_t peers_n)
{
    struct zn_log *log = raft->log;
    zn_log_status_get(raft, status);
    zn_mutex_lock(&log->problem_lock);
    status->problem = memcpy(log->shown_problem, log->problem, sizeof log->problem);
    const enum zn_condition_cause cause = log->problem_cause;
    zn_mutex_unlock(&log->problem_lock);
    if (status->problem[0] != '\0') {
        struct zn_condition condition = zn_condition_of(status);
        zn_condition_add(&condition, cause);
        zn_condition_put(status, condition);
        status->problem_code = zn_condition_row(cause)->code;
    }
    zn_blocker_describe(log, zn_node_now_us(log->logs->node), status);
    if (log->backups)
        status->backup_error = zn_backup_schedule_error(log->backups);
    /* A former member may still hold its records, but they do not change any more. */
    if (!log->shards && !raft->calls->view.keeps_state)
        status->records = status->records_bytes = status->records_bytes_max = 0;
    if (log->shards) {
        zn_shard_map_list(log->shards, status);
        zn_summary_add_details(log->shards, status, peers, peers_n);
    } else {
        zn_group_describe_members(raft->group, status, peers, peers_n);
    }
    const struct zn_extension *extension = raft->actor->extension;
    if (extension)
        extension->describe(status, extension->arg);
}

size_t zn_logs_list(const struct zn_logs *logs, zmqnet_raft *handles[ZN_RAFT_LOGS_MAX])
{
    size_t n = 0;
    for (int i = 0; i < logs->n; i++)
        if (!logs->at[i]->handle.actor->is_detached && !logs->at[i]->is_system)
            handles[n++] = &logs->at[i]->handle;
    return n;
}

static size_t on_status(void *logs, struct zmqnet_raft_status *statuses,
                        const struct zmqnet_peer_status *peers, size_t peers_n)
{
    zmqnet_raft *handles[ZN_RAFT_LOGS_MAX];
    size_t n = zn_logs_list(logs, handles);
    for (size_t i = 0; i < n; i++)
        zn_log_describe(handles[i], &statuses[i], peers, peers_n);
    return n;
}

void zn_logs_suspend(struct zn_logs *logs, enum zn_suspension suspension)
{
    zmqnet_raft *handles[ZN_RAFT_LOGS_MAX];
    size_t n = zn_logs_list(logs, handles);
    for (size_t i = 0; i < n && (suspension || logs->suspension); i++)
        zn_group_suspend(handles[i]->group, suspension != ZN_SUSPEND_NOTHING);
    logs->suspension = suspension;
}

/* ---- the end ---- */

static void on_begin_stop(void *arg)
{
    struct zn_logs *logs = arg;
    ZN_ACTORS_EACH(actor, &logs->runtime.schedule)
    {
        if (group_of(actor))
            zn_group_prepare_stop(group_of(actor));
    }
}

static bool on_stop(void *arg)
{
    struct zn_logs *logs = arg;
    bool is_done = true;
    ZN_ACTORS_EACH(actor, &logs->runtime.schedule)
    {
        if (!group_of(actor))
            shards_of(actor)->is_stopping = true;
        else if (!zn_group_stop_cleanly(group_of(actor)))
            is_done = false;
    }
    return is_done;
}

void zn_logs_end_actor(zmqnet_raft *handle)
{
    if (handle->group) {
        zn_group_end(handle->group);
    } else {
        zn_shards_stop(handle->log->shards);
        zn_applier_end(&handle->log->shards->applier);
    }
    zn_waiters_release_all(handle);
}

static void on_end(void *arg)
{
    struct zn_logs *logs = arg;
    zn_bundles_send(&logs->runtime.bundles, logs->node);
    zn_forwarder_end(&logs->calls.forwarder);
    zn_forker_end(&logs->forker);
    ZN_ACTORS_EACH(actor, &logs->runtime.schedule)
    zn_logs_end_actor(actor->handle);
}

/* The applier of a sharded log has nothing to drain, because it takes no snapshots. */
static void on_drain(void *arg)
{
    struct zn_logs *logs = arg;
    ZN_ACTORS_EACH(actor, &logs->runtime.schedule)
    if (group_of(actor))
        zn_group_drain(group_of(actor));
    zn_logstores_drain(&logs->runtime.stores);
}

static void on_close(void *arg)
{
    struct zn_logs *logs = arg;
    zn_stored_requests_close(logs);
    for (int i = 0; i < logs->n; i++)
        zn_groups_release(logs->at[i]);
}

static void free_module(struct zn_logs *logs)
{
    zn_forker_close(&logs->forker);
    zn_pool_close(&logs->runtime.callback_pool);
    zn_pool_close(&logs->runtime.file_pool);
    zn_bundles_close(&logs->runtime.bundles);
    zn_schedule_close(&logs->runtime.schedule);
    zn_shared_calls_close(&logs->calls);
    free(logs);
}

static void on_free(void *arg)
{
    struct zn_logs *logs = arg;
    for (int i = 0; i < logs->n; i++)
        if (atomic_fetch_sub(&logs->at[i]->owners_n, 1) == 1)
            zn_groups_free(logs->at[i]);
    free_module(logs);
}

/* ---- the beginning ---- */

static void on_close_on_fork(void *arg)
{
    const struct zn_logs *logs = arg;
    for (int i = 0; i < logs->n; i++)
        zn_logstore_set_clofork(logs->at[i]->handle.actor->store, true);
}

struct zn_logs *zn_logs_of(zmqnet_node *node)
{
    const struct zn_module *module = *zn_node_module(node);
    return module ? module->arg : NULL;
}

zmqnet_raft *zn_logs_find(const struct zn_logs *logs, const char *name)
{
    const struct zn_actor *actor =
        zn_schedule_find(&logs->runtime.schedule, zn_actor_name_hash(name));
    return actor && strcmp(actor->options->name, name) == 0 ? actor->handle : NULL;
}

static bool node_has_thread(void *node) { return zn_node_has_thread(node); }
static int watch_in_node(void *node, int fd) { return zn_node_watch(node, fd); }
static void wake_node(void *node) { zn_node_wake(node); }

static int open_module(zmqnet_node *node, struct zn_log_server server)
{
    struct zn_logs *logs = calloc(1, sizeof *logs);
    if (!logs)
        return ZMQNET_ENOMEM;
    logs->node = node;
    zn_pool_open(&logs->runtime.callback_pool, zn_node_signal_mask(node), 2 * ZN_SHARDS_MAX);
    zn_pool_open(&logs->runtime.file_pool, NULL, ZN_FILE_THREADS_MAX);
    zn_forker_open(&logs->forker, node, &logs->runtime.schedule, &logs->runtime.callback_pool);
    const struct zmqnet_channel_options channel = {.handler = server.on_request, .arg = logs};
    int rc = zn_shared_calls_open(&logs->calls);
    if (rc == 0)
        rc = zn_schedule_open(&logs->runtime.schedule);
    if (rc == 0)
        rc = zmqnet_open_channel(node, ZMQNET_CHANNEL_LOG, &channel);
    if (rc != 0) {
        free_module(logs);
        return rc;
    }
    zn_logstores_init(&logs->runtime.stores,
                      (struct zn_ring_loop){node_has_thread, watch_in_node, wake_node, node});
    zn_stored_requests_open(logs);
    logs->runtime.stop_left_us = zn_node_stop_snapshot_us(node);
    logs->module = (struct zn_module){
        .arg = logs,
        .message = on_message,
        .event = on_event,
        .long_poll = server.on_long_poll,
        .check_file = on_check_file,
        .file = on_file,
        .turn = on_turn,
        .after_flush = on_flushed,
        .shrink = on_shrink,
        .status = on_status,
        .create = zn_logs_serve_creation,
        .begin_stop = on_begin_stop,
        .stop = on_stop,
        .end = on_end,
        .drain = on_drain,
        .close = on_close,
        .free = on_free,
        .close_on_fork = on_close_on_fork,
    };
    *zn_node_module(node) = &logs->module;
    return 0;
}

static bool has_default_records_limit(const struct zn_log *log)
{
    return log->options.execute && log->options.records_bytes_max == 0 &&
           !log->handle.actor->is_detached;
}

/* All logs are added before the node runs, so no round has read a limit yet. */
static void divide_memory_for_records(struct zn_logs *logs)
{
    unsigned n = 0;
    for (int i = 0; i < logs->n; i++)
        n += has_default_records_limit(logs->at[i]);
    uint64_t bytes = n > 0 ? zn_node_memory_bytes(logs->node) / ZN_RECORDS_MEMORY_DIVISOR / n : 0;
    for (int i = 0; i < logs->n; i++)
        if (has_default_records_limit(logs->at[i]))
            logs->at[i]->records_quota.bytes_max = bytes;
}

/* By default, the records get one part of the memory, and everything else gets four parts. Smaller
 * record limits keep that ratio. Larger ones leave less for everything else. The state of a
 * hand-written state machine has no known size, and so says nothing about the memory. */
static void scale_buffers(struct zn_logs *logs)
{
    const uint64_t parts_n = ZN_RECORDS_MEMORY_DIVISOR;
    uint64_t memory_bytes = zn_node_memory_bytes(logs->node);
    uint64_t records_bytes = 0;
    bool are_all_limited = true;
    unsigned logs_n = 0;
    for (int i = 0; i < logs->n; i++) {
        const struct zn_log *log = logs->at[i];
        if (log->handle.actor->is_detached || log->is_system)
            continue;
        logs_n++;
        records_bytes += zn_earlier(log->records_quota.bytes_max, memory_bytes - records_bytes);
        are_all_limited = are_all_limited && log->options.records_bytes_max != 0;
    }
    are_all_limited = are_all_limited && logs_n > 0;
    uint64_t bytes =
        zn_earlier(memory_bytes, (memory_bytes - records_bytes) * parts_n / (parts_n - 1));
    if (are_all_limited) /* a limit that was computed as a fifth may have been rounded down */
        bytes = zn_earlier(bytes, (records_bytes + 1) * parts_n);
    if (bytes < ZN_SMALLEST_SCALE_BYTES)
        bytes = ZN_SMALLEST_SCALE_BYTES;
    logs->runtime.scale = zn_scale_for(bytes);
    logs->runtime.log_scale = zn_scale_for(logs_n > 0 ? bytes / logs_n : bytes);
    zn_node_set_scale(logs->node, logs->runtime.scale);
}

/* The system log is small and mostly idle, so it gets no share of its own in the node's limits. */
static unsigned count_groups(const struct zn_logs *logs)
{
    unsigned n = 0;
    for (int i = 0; i < logs->n; i++)
        n += logs->at[i]->is_system ? 0 : logs->at[i]->groups_n;
    return n > 0 ? n : 1;
}

int zn_logs_add(struct zn_log *log, struct zn_log_server server)
{
    assert(!log->logs);
    zmqnet_node *node = log->handle.actor->node;
    if (zn_node_runs(node))
        return ZMQNET_ESTATE;
    int rc = zn_logs_of(node) ? 0 : open_module(node, server);
    if (rc != 0)
        return rc;
    struct zn_logs *logs = zn_logs_of(node);
    if (zn_logs_find(logs, log->options.name))
        return ZMQNET_ESTATE;
    if (logs->n == ZN_RAFT_LOGS_MAX)
        return ZMQNET_EFULL;
    log->logs = logs;
    logs->at[logs->n++] = log;
    divide_memory_for_records(logs);
    scale_buffers(logs);
    logs->runtime.groups_max = count_groups(logs);
    if (!log->is_system)
        zn_node_note_log(node);
    logs->runtime.must_pin = true;
    if (log->shards) {
        log->shards->calls.shared = &logs->calls;
        zn_schedule_add(&log->shards->actor, &logs->runtime);
        zn_logstore_attach(log->shards->store, &logs->runtime.stores);
    } else {
        zn_group_attach(log->handle.group, &logs->runtime, &logs->calls, &logs->forker);
        zn_group_let_run(log->handle.group);
    }
    zn_logstore_set_clofork(log->handle.actor->store,
                            false); /* the program may yet become a daemon */
    return 0;
}
