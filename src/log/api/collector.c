/* SPDX-License-Identifier: MIT */
#include "log/api/collector.h"

#include <assert.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "base/limits.h"
#include "log/api/limits.h"
#include "log/calls/proposals.h"
#include "log/calls/respond.h"
#include "log/host/log.h"
#include "mesh/wire/limits.h"

struct zn_collector {
    struct zn_task task;             /* first; runs flush_in_loop() */
    struct zn_delayed_task reminder; /* runs stop_holding() */
    zmqnet_node *node;
    struct zn_board *board; /* only while an append is open: a shard may be freed */
    uint64_t token;
    uint64_t first_seq;

    pthread_mutex_t lock; /* for these: the applier completes appends, and the loop fails them */
    uint32_t open_n;
    bool is_flush_due;
    bool is_holding;         /* the reminder has yet to run */
    bool is_answered;        /* the collector is freed when, besides, it is not holding */
    struct zn_bytes results; /* encoded, and not sent yet */
    /* As in the response. */
    uint64_t maybe_applied;
    int status;
    bool is_shed;
    struct zn_exposure crashed;
    char leader[ZN_NAME_MAX + 1]; /* of a member's response; or as this replica knows it */

    struct zn_proposal proposals[]; /* by position */
};

static void send_results(struct zn_collector *collector, bool is_answer)
{
    zmqnet_node *node = collector->node;
    struct zn_log_response response = {
        .operation = ZN_LOG_APPEND,
        .results = {collector->results.data, collector->results.n},
    };
    memcpy(response.leader, collector->leader, sizeof response.leader);
    if (is_answer) {
        response.status = collector->status;
        response.is_shed = collector->is_shed;
        response.crashed = collector->crashed;
        response.maybe_applied = collector->maybe_applied;
        zn_respond(node, collector->token, &response);
    } else if (collector->results.n > 0) {
        zn_respond_interim(node, collector->token, &response);
    }
    zn_bytes_free(&collector->results);
}

static void unlock_and_free_if_done(struct zn_collector *collector)
{
    bool is_done = collector->is_answered && !collector->is_holding;
    zn_mutex_unlock(&collector->lock);
    if (!is_done)
        return;
    pthread_mutex_destroy(&collector->lock);
    free(collector);
}

static void stop_holding(struct zn_task *task)
{
    struct zn_collector *collector =
        (struct zn_collector *)((char *)task - offsetof(struct zn_collector, reminder));
    zn_mutex_lock(&collector->lock);
    collector->is_holding = false;
    if (collector->open_n > 0) /* otherwise the answer has left, or is about to */
        send_results(collector, false);
    unlock_and_free_if_done(collector);
}

static void flush(struct zn_collector *collector, bool may_hold)
{
    zn_mutex_lock(&collector->lock);
    collector->is_flush_due = false;
    if (collector->open_n == 0) {
        send_results(collector, true);
        collector->is_answered = true;
    } else if (!may_hold) {
        send_results(collector, false);
    } else if (!collector->is_holding) {
        collector->is_holding = true;
        zn_node_run_later(collector->node, &collector->reminder);
    }
    unlock_and_free_if_done(collector);
}

static void flush_in_loop(struct zn_task *task) { flush((struct zn_collector *)task, true); }

struct zn_collector *zn_collector_new(zmqnet_raft *raft, uint64_t token,
                                      const struct zn_log_request *request)
{
    struct zn_collector *collector =
        malloc(sizeof *collector + request->batch_n * sizeof *collector->proposals);
    if (!collector)
        return NULL;
    *collector = (struct zn_collector){
        .task.run = flush_in_loop,
        .reminder.task.run = stop_holding,
        .node = raft->actor->node,
        .board = raft->board,
        .token = token,
        .first_seq = request->id.seq,
        .open_n = request->batch_n,
    };
    pthread_mutex_init(&collector->lock, NULL);
    return collector;
}

struct zn_proposal *zn_collector_proposal(struct zn_collector *collector, uint64_t seq)
{
    return &collector->proposals[seq - collector->first_seq];
}

/* Without memory the result is lost, as it may be on its way. The client then retries. */
static void keep_result(struct zn_collector *collector, uint32_t position,
                        const struct zn_log_response *response)
{
    if (collector->results.n >= ZN_BATCH_RESULT_BYTES)
        send_results(collector, false);
    if (*response->leader)
        memcpy(collector->leader, response->leader, sizeof collector->leader);
    size_t bytes_max = ZN_LOG_RESULT_OVERHEAD + response->reply_bytes;
    uint8_t *to = zn_bytes_add(&collector->results, bytes_max);
    if (to)
        collector->results.n -= bytes_max - zn_log_result_encode(position, response, to);
}

/* The answer has one status for all failures. A refusal outranks "unknown", which `maybe_applied`
 * tells anyway. Shedding outranks all: the batch is not to go round an overloaded log. */
static void keep_failure(struct zn_collector *collector, const struct zn_log_response *response)
{
    zn_exposure_merge(&collector->crashed, &response->crashed);
    if (collector->is_shed || (collector->status != 0 && response->status == ZMQNET_EUNKNOWN))
        return;
    collector->status = response->status;
    collector->is_shed = response->is_shed && response->status == ZMQNET_EFULL;
}

void zn_collector_add(struct zn_collector *collector, uint64_t seq,
                      const struct zn_log_response *response)
{
    assert(seq - collector->first_seq < ZN_BATCH_APPENDS_MAX);
    uint32_t position = (uint32_t)(seq - collector->first_seq);
    bool has_result = zn_log_is_done(response->status) || response->is_expired;

    zn_mutex_lock(&collector->lock);
    if (!*collector->leader)
        stpcpy(collector->leader, zn_board_leader_name(collector->board));
    if (has_result || response->status == ZMQNET_EUNKNOWN)
        collector->maybe_applied |= UINT64_C(1) << position;
    if (has_result)
        keep_result(collector, position, response);
    else
        keep_failure(collector, response);
    assert(collector->open_n > 0);
    collector->open_n--;
    bool needs_flush =
        !collector->is_flush_due && (!collector->is_holding || collector->open_n == 0);
    collector->is_flush_due |= needs_flush;
    zn_mutex_unlock(&collector->lock);

    /* A node that is full or stopping takes no task, but still an answer. */
    if (needs_flush && zn_node_run(collector->node, &collector->task) != 0)
        flush(collector, false);
}
