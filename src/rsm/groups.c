/* SPDX-License-Identifier: MIT */
/* The logs of a node, in its loop: finds the log of a message, and gives each log its turn. */
#include <stdlib.h>

#include "rsm/group.h"

#define WRITES_MAX 8 /* at one time. Meanwhile the other logs gather more entries for theirs */

/* ---- for the node's loop ---- */

static void on_message(void *arg, int peer, uint64_t incarnation, const uint8_t *body, size_t bytes)
{
    const struct zn_logs *logs = arg;
    struct zn_reader in = {body, body + bytes};
    uint64_t number;
    if (bytes < ZN_ORDERED_HEAD_BYTES || !zn_get_all(&in, &number, 1))
        return;
    for (int i = 0; i < logs->n; i++)
        if (logs->at[i]->name_hash == number)
            zn_ordered_receive(logs->at[i], peer, incarnation, in);
}

static void on_event(void *arg, const struct zmqnet_event *event)
{
    const struct zn_logs *logs = arg;
    for (int i = 0; i < logs->n; i++)
        zn_ordered_see(logs->at[i], event);
}

static void on_file(void *arg)
{
    const struct zn_logs *logs = arg;
    for (int i = 0; i < logs->n; i++)
        zn_ordered_take_file(logs->at[i]);
}

/* A process that saves the state may have ended, and other threads may have given up calls that a wait counts. */
static bool is_due(const struct zmqnet_raft *r)
{
    return r->next_us <= r->now_us || atomic_load(&r->jobs_ended) || r->waits ||
           r->save.state == ZN_SAVE_WRITES;
}

static uint64_t turn(void *arg, uint64_t now_us)
{
    struct zn_logs *logs = arg;
    uint64_t next_us = UINT64_MAX;
    struct zmqnet_raft *writer;
    int result;
    while ((writer = zn_ring_take_ended(&logs->ring, &result)) != NULL)
        zn_write_ended(writer, result);
    for (int i = 0; i < logs->n; i++) {
        struct zmqnet_raft *r = logs->at[i];
        r->now_us = now_us; /* also for the next messages */
        if (is_due(r))
            zn_ordered_turn(r);
        next_us = zn_earlier(next_us, r->next_us);
    }
    return next_us;
}

/* A log that may not write now gets its turn later, since the end of the other writes wakes the loop. */
static void after_flush(void *arg)
{
    struct zn_logs *logs = arg;
    bool may_write = logs->ring.writes_n == 0;
    for (int k = 0, first = logs->writes_next; k < logs->n; k++) {
        int i = (first + k) % logs->n;
        unsigned writes_n = logs->ring.writes_n;
        if (may_write && writes_n < WRITES_MAX)
            zn_write_begin(logs->at[i]);
        if (logs->ring.writes_n > writes_n)
            logs->writes_next = i + 1;
        zn_ordered_look_at_lines(logs->at[i]);
    }
}

static size_t status(void *arg, struct zmqnet_raft_status *to, struct zmqnet_peer_status *peers,
                     size_t peers_n)
{
    const struct zn_logs *logs = arg;
    for (int i = logs->n - 1; i >= 0; i--)
        zn_ordered_status(logs->at[i], &to[i], peers, peers_n);
    return (size_t)logs->n;
}

static void end(void *arg)
{
    const struct zn_logs *logs = arg;
    for (int i = 0; i < logs->n; i++)
        zn_ordered_end(logs->at[i]);
}

/* ---- open ---- */

static struct zn_logs *logs_of(zmqnet_node *node)
{
    const struct zn_module **module = zn_node_module(node);
    struct zn_logs *logs = *module ? (*module)->arg : calloc(1, sizeof *logs);
    if (*module || !logs)
        return logs;
    logs->module = (struct zn_module){.arg = logs,
                                      .message = on_message,
                                      .event = on_event,
                                      .file = on_file,
                                      .turn = turn,
                                      .after_flush = after_flush,
                                      .status = status,
                                      .end = end};
    *module = &logs->module;
    return logs;
}

int zn_logs_add(struct zmqnet_raft *r)
{
    if (zn_node_runs(r->node))
        return ZMQNET_ESTATE;
    struct zn_logs *logs = logs_of(r->node);
    if (!logs)
        return ZMQNET_ENOMEM;
    r->name_hash = *r->options.name ? zn_name_hash(r->options.name, 0) : 0;
    for (int i = 0; i < logs->n; i++)
        if (logs->at[i]->name_hash == r->name_hash)
            return ZMQNET_ESTATE;
    if (logs->n == ZN_RAFT_LOGS_MAX)
        return ZMQNET_EFULL;
    r->logs = logs;
    logs->at[logs->n++] = r;
    logs->open_n++;
    return 0;
}
