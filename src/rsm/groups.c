/* SPDX-License-Identifier: MIT */
#include "rsm/groups.h"

#include <assert.h>
#include <stdlib.h>

#include "rsm/driver.h"
#include "rsm/group.h"

/* WAL writes in one batch. Meanwhile the other groups gather more entries for theirs. */
#define BATCH_WRITES_MAX 8

static void on_message(void *arg, int peer, uint64_t incarnation, const uint8_t *body, size_t bytes)
{
    const struct zn_groups *groups = arg;
    struct zn_reader in = {body, body + bytes};
    struct zn_cluster_header header;
    if (!zn_cluster_header_decode(&in, &header))
        return;
    for (int i = 0; i < groups->n; i++)
        if (groups->all[i]->name_hash == header.name_hash)
            zn_driver_receive(groups->all[i], peer, incarnation, &header, in);
}

static void on_event(void *arg, const struct zmqnet_event *event)
{
    const struct zn_groups *groups = arg;
    for (int i = 0; i < groups->n; i++)
        zn_driver_peer_changed(groups->all[i], event);
}

static int on_check_file(void *arg, const zmqnet_peers *file, struct zmqnet_diag *diag)
{
    const struct zn_groups *groups = arg;
    int rc = 0;
    for (int i = 0; i < groups->n && rc == 0; i++)
        rc = zn_membership_check_file(groups->all[i], file, diag);
    return rc;
}

static void on_file(void *arg)
{
    const struct zn_groups *groups = arg;
    for (int i = 0; i < groups->n; i++)
        zn_membership_file_changed(groups->all[i]);
}

static uint64_t on_turn(void *arg, uint64_t now_us)
{
    struct zn_groups *groups = arg;
    for (;;) {
        int result;
        struct zmqnet_raft *writer = zn_wal_ring_take_completed(&groups->wal_ring, &result);
        if (!writer)
            break;
        zn_wal_writer_completed(writer, result);
    }
    uint64_t next_us = UINT64_MAX;
    for (int i = 0; i < groups->n; i++) {
        struct zmqnet_raft *group = groups->all[i];
        group->now_us = now_us; /* also for the messages before the next turn */
        if (zn_driver_is_due(group))
            zn_driver_turn(group);
        next_us = zn_earlier(next_us, group->next_turn_us);
    }
    return next_us;
}

/* The leader's entries have left, so its followers write while it does (Raft dissertation, 10.2.1).
 * A group that misses this batch is not forgotten: the end of the batch wakes the loop. */
static void on_flushed(void *arg)
{
    struct zn_groups *groups = arg;
    const struct zn_wal_ring *ring = &groups->wal_ring;
    bool may_start_batch = ring->writes_n == 0;
    int first = groups->next_writer;
    for (int k = 0; k < groups->n; k++) {
        int i = (first + k) % groups->n;
        unsigned writes_n = ring->writes_n;
        if (may_start_batch && writes_n < BATCH_WRITES_MAX)
            zn_wal_writer_start(groups->all[i]);
        if (ring->writes_n > writes_n)
            groups->next_writer = i + 1;
        zn_outbox_poll_backlogs(groups->all[i]);
    }
}

/* What the peers' rows say is of the first log, which therefore comes last. */
static size_t on_status(void *arg, struct zmqnet_raft_status *logs,
                        struct zmqnet_peer_status *peers, size_t peers_n)
{
    const struct zn_groups *groups = arg;
    for (int i = groups->n - 1; i >= 0; i--) {
        zn_status_get(groups->all[i], &logs[i]);
        zn_membership_status(groups->all[i], &logs[i], peers, peers_n);
    }
    return (size_t)groups->n;
}

static void on_end(void *arg)
{
    const struct zn_groups *groups = arg;
    for (int i = 0; i < groups->n; i++)
        zn_driver_end(groups->all[i]);
}

/* NULL: out of memory. */
static struct zn_groups *groups_of(zmqnet_node *node)
{
    const struct zn_module **module = zn_node_module(node);
    if (*module)
        return (*module)->arg;
    struct zn_groups *groups = calloc(1, sizeof *groups);
    if (!groups)
        return NULL;
    groups->module = (struct zn_module){
        .arg = groups,
        .message = on_message,
        .event = on_event,
        .check_file = on_check_file,
        .file = on_file,
        .turn = on_turn,
        .after_flush = on_flushed,
        .status = on_status,
        .end = on_end,
    };
    *module = &groups->module;
    return groups;
}

int zn_groups_add(struct zmqnet_raft *group)
{
    assert(!group->groups);
    if (zn_node_runs(group->node))
        return ZMQNET_ESTATE;
    struct zn_groups *groups = groups_of(group->node);
    if (!groups)
        return ZMQNET_ENOMEM;
    for (int i = 0; i < groups->n; i++)
        if (groups->all[i]->name_hash == group->name_hash)
            return ZMQNET_ESTATE;
    if (groups->n == ZN_RAFT_LOGS_MAX)
        return ZMQNET_EFULL;
    group->groups = groups;
    groups->all[groups->n++] = group;
    groups->open_n++;
    return 0;
}
