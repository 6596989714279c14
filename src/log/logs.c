/* SPDX-License-Identifier: MIT */
#include "log/logs.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "os/entropy.h"
#include "os/thread.h"
#include "group/driver.h"
#include "group/internal.h"
#include "group/lifecycle.h"
#include "log/shards.h"

static void on_message(void *arg, int peer, uint64_t incarnation, const uint8_t *body, size_t bytes)
{
    const struct zn_groups *groups = arg;
    struct zn_reader in = {body, body + bytes};
    struct zn_cluster_header header;
    if (!zn_cluster_header_decode(&in, &header))
        return;
    struct zmqnet_raft *group = zn_schedule_find(&groups->schedule, header.name_hash);
    if (group && group->shards)
        zn_shards_receive(group, peer, incarnation, &header, in);
    else if (group && zn_group_is_driven(group))
        zn_driver_receive(group, peer, incarnation, &header, in);
}

static void on_event(void *arg, const struct zmqnet_event *event)
{
    struct zn_groups *groups = arg;
    groups->forwarder.next_us = 0;
    ZN_GROUPS_EACH (group, &groups->schedule)
        zn_driver_peer_changed(group, event);
}

static int on_check_file(void *arg, const zmqnet_peers *file, bool is_forced,
                         struct zmqnet_diag *diag)
{
    const struct zn_groups *groups = arg;
    int rc = 0;
    for (int i = 0; i < groups->n && rc == 0; i++) {
        const struct zmqnet_raft *group = groups->logs[i];
        if (!group->is_detached)
            rc = zn_shards_check_file(group, file, is_forced, diag);
        if (rc == 0 && !group->is_detached && !is_forced && !group->shards)
            rc = zn_membership_driver_check_file(group, file, diag);
    }
    return rc;
}

/* A log in the peers file that is not open is probably a typo. It is only a warning, since the next
 * version of the program may open it. */
static void warn_of_unknown_logs(const struct zn_groups *groups)
{
    zmqnet_node *node = groups->logs[0]->node;
    zmqnet_peers *file = zmqnet_node_peers(node);
    for (size_t i = 0; i < file->logs_n; i++)
        if (!zn_groups_find(groups, file->logs[i].name))
            zn_logger_write(zn_node_logger(node), ZMQNET_LEVEL_WARN, "peers.unknown_log", "name=%s",
                            file->logs[i].name);
    zmqnet_peers_free(&file);
}

static void drop_revoked(struct zn_groups *groups)
{
    zn_forwarder_drop_revoked(&groups->forwarder);
    ZN_GROUPS_EACH (group, &groups->schedule) {
        if (zn_group_is_stopped(group))
            continue;
        zn_proposals_drop_revoked(group);
        zn_reads_drop_revoked(group);
        zn_watches_prune(group);
        zn_snapshots_drop_revoked(group);
    }
}

static void on_file(void *arg)
{
    struct zn_groups *groups = arg;
    if (groups->n > 0)
        warn_of_unknown_logs(groups);
    zmqnet_peers *file = groups->n > 0 ? zmqnet_node_peers(groups->logs[0]->node) : NULL;
    ZN_GROUPS_EACH (group, &groups->schedule) {
        if (group->roster.file != file)
            zn_quiescence_resume(group);
        zn_membership_driver_file_changed(group);
    }
    zmqnet_peers_free(&file);
    drop_revoked(groups);
}

static uint64_t on_turn(void *arg, uint64_t now_us)
{
    struct zn_groups *groups = arg;
    uint64_t next_us = zn_stores_turn(&groups->stores, now_us);
    for (struct zmqnet_raft *group; (group = zn_stores_take_due(&groups->stores));)
        zn_schedule_turn(group);
    zn_forwarder_turn(&groups->forwarder, now_us);
    const struct zn_bitmap due = zn_schedule_take_due(&groups->schedule, now_us);
    ZN_BITMAP_EACH (slot, &due) {
        struct zmqnet_raft *group = groups->schedule.at[slot];
        if (!group || group->is_detached)
            continue;
        group->now_us = now_us;
        if (group->shards)
            zn_shards_turn(group);
        else if (group->shard.parent)
            zn_shard_turn(group);
        else
            zn_driver_turn(group);
    }
    if (groups->must_pin)
        zn_membership_driver_pin(groups);
    next_us = zn_earlier(next_us, zn_pool_turn(&groups->callback_pool, now_us));
    next_us = zn_earlier(next_us, zn_pool_turn(&groups->file_pool, now_us));
    next_us = zn_earlier(next_us, zn_schedule_next_us(&groups->schedule));
    return zn_earlier(next_us, groups->forwarder.next_us);
}

static void gather(void *group) { zn_wal_writer_gather(group); }

/* The leader's entries have left, so its followers write while it does (Raft dissertation,
 * 10.2.1). */
static void on_flushed(void *arg)
{
    struct zn_groups *groups = arg;
    zn_stores_write(&groups->stores, gather);
    struct zn_schedule *schedule = &groups->schedule;
    ZN_BITMAP_EACH (slot, &schedule->backlogged) {
        struct zmqnet_raft *group = schedule->at[slot];
        zn_bitmap_put(&schedule->backlogged, slot,
                      !group->is_detached && zn_outbox_poll_backlogs(group));
    }
}

static uint64_t on_shrink(void *arg)
{
    struct zn_groups *groups = arg;
    bool keeps_nothing = ZN_BUGGIFY(EARLY_EVICTION);
    uint64_t freed_bytes =
        zn_stores_shrink(&groups->stores, keeps_nothing ? 0 : ZN_IDLE_WAL_BUFFER_BYTES);
    ZN_GROUPS_EACH (group, &groups->schedule) {
        if (!zn_group_is_running(group) || group->quiescence.is_quiesced)
            continue;
        size_t log_bytes = keeps_nothing ? 0 : ZN_IDLE_LOG_BYTES / groups->sharers_n;
        freed_bytes += zn_driver_shrink(group, log_bytes);
    }
    return freed_bytes;
}

static size_t on_status(void *arg, struct zmqnet_raft_status *logs,
                        const struct zmqnet_peer_status *peers, size_t peers_n)
{
    const struct zn_groups *groups = arg;
    size_t logs_n = 0;
    for (int i = 0; i < groups->n; i++) {
        if (groups->logs[i]->is_detached)
            continue;
        struct zmqnet_raft_status *log = &logs[logs_n++];
        zn_status_get(groups->logs[i], log);
        zn_membership_driver_status(groups->logs[i], log, peers, peers_n);
        if (groups->logs[i]->shards)
            zn_shard_map_list(groups->logs[i], log);
    }
    return logs_n;
}

static bool on_stop(void *arg)
{
    struct zn_groups *groups = arg;
    bool is_done = true;
    ZN_GROUPS_EACH (group, &groups->schedule)
        if (!zn_shutdown_begin(group))
            is_done = false;
    return is_done;
}

static void on_end(void *arg)
{
    struct zn_groups *groups = arg;
    zn_forwarder_end(&groups->forwarder);
    ZN_GROUPS_EACH (group, &groups->schedule)
        zn_driver_end(group);
}

/* ---- the end ---- */

static void on_drain(void *arg)
{
    struct zn_groups *groups = arg;
    ZN_GROUPS_EACH (group, &groups->schedule)
        zn_applier_drain(group);
    zn_stores_drain(&groups->stores);
}

void zn_groups_release(struct zmqnet_raft *group)
{
    zn_mutex_lock(&group->release_lock);
    if (group->shards && !group->has_no_threads)
        zn_shards_release(group);
    zn_group_release(group);
    zn_mutex_unlock(&group->release_lock);
}

static void on_close(void *arg)
{
    struct zn_groups *groups = arg;
    for (int i = 0; i < groups->n; i++)
        zn_groups_release(groups->logs[i]);
}

static void free_module(struct zn_groups *groups)
{
    zn_pool_close(&groups->callback_pool);
    zn_pool_close(&groups->file_pool);
    zn_schedule_close(&groups->schedule);
    zn_pollers_close(&groups->pollers);
    zn_fair_queue_close(&groups->forwarder.calls);
    free(groups);
}

static void on_free(void *arg)
{
    struct zn_groups *groups = arg;
    for (int i = 0; i < groups->n; i++)
        if (atomic_fetch_sub(&groups->logs[i]->owners_n, 1) == 1)
            zn_group_free(groups->logs[i]);
    free_module(groups);
}

/* ---- the beginning ---- */

static void on_close_on_fork(void *arg)
{
    const struct zn_groups *groups = arg;
    for (int i = 0; i < groups->n; i++)
        zn_store_set_clofork(groups->logs[i]->store, true);
}

struct zn_groups *zn_groups_of(zmqnet_node *node)
{
    const struct zn_module *module = *zn_node_module(node);
    return module ? module->arg : NULL;
}

struct zmqnet_raft *zn_groups_find(const struct zn_groups *groups, const char *name)
{
    struct zmqnet_raft *group = zn_schedule_find(&groups->schedule, zn_group_name_hash(name));
    return group && strcmp(group->options.name, name) == 0 ? group : NULL;
}

static bool node_has_thread(void *node) { return zn_node_has_thread(node); }
static int watch_in_node(void *node, int fd) { return zn_node_watch(node, fd); }
static void wake_node(void *node) { zn_node_wake(node); }

static int open_module(zmqnet_node *node, zmqnet_handler on_request,
                       zn_long_poll_handler *on_long_poll)
{
    struct zn_groups *groups = calloc(1, sizeof *groups);
    if (!groups)
        return ZMQNET_ENOMEM;
    zn_pool_open(&groups->callback_pool, zn_node_signal_mask(node), 2 * ZN_SHARDS_MAX);
    zn_pool_open(&groups->file_pool, NULL, ZN_FILE_THREADS_MAX);
    const struct zmqnet_service service = {.handler = on_request, .arg = groups};
    int rc = zn_fair_queue_open(&groups->forwarder.calls, zn_rand_incarnation());
    if (rc == 0)
        rc = zn_schedule_open(&groups->schedule);
    if (rc == 0)
        rc = zmqnet_open_channel(node, ZMQNET_CHANNEL_LOG, &service);
    if (rc != 0) {
        free_module(groups);
        return rc;
    }
    zn_stores_init(&groups->stores,
                   (struct zn_ring_loop){node_has_thread, watch_in_node, wake_node, node});
    groups->stop_left_us = zn_node_stop_snapshot_us(node);
    groups->module = (struct zn_module){
        .arg = groups,
        .message = on_message,
        .event = on_event,
        .long_poll = on_long_poll,
        .check_file = on_check_file,
        .file = on_file,
        .turn = on_turn,
        .after_flush = on_flushed,
        .shrink = on_shrink,
        .status = on_status,
        .stop = on_stop,
        .end = on_end,
        .drain = on_drain,
        .close = on_close,
        .free = on_free,
        .close_on_fork = on_close_on_fork,
    };
    *zn_node_module(node) = &groups->module;
    return 0;
}

int zn_groups_add(struct zmqnet_raft *group, zmqnet_handler on_request,
                  zn_long_poll_handler *on_long_poll)
{
    assert(!group->groups);
    if (zn_node_runs(group->node))
        return ZMQNET_ESTATE;
    int rc = zn_groups_of(group->node) ? 0 : open_module(group->node, on_request, on_long_poll);
    if (rc != 0)
        return rc;
    struct zn_groups *groups = zn_groups_of(group->node);
    if (zn_groups_find(groups, group->options.name))
        return ZMQNET_ESTATE;
    if (groups->n == ZN_RAFT_LOGS_MAX)
        return ZMQNET_EFULL;
    group->groups = groups;
    groups->logs[groups->n++] = group;
    groups->sharers_n += group->shards ? group->shards->n : 1;
    groups->must_pin = true;
    zn_schedule_add(group);
    zn_store_attach(group->store, &groups->stores);
    zn_store_set_clofork(group->store, false); /* the program may yet become a daemon */
    return 0;
}
