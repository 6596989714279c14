/* SPDX-License-Identifier: MIT */
#include "mesh/loop/queue.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "mesh/loop/limits.h"
#include "mesh/loop/node.h"
#include "os/poller.h"
#include "os/thread.h"

struct zn_completion {
    struct zn_queue *queue;
    struct zn_completion *next;
    struct zmqnet_item item;
    size_t bytes; /* counted in queue->bytes */
};

void zn_queue_open(struct zn_queue *q)
{
    *q = (struct zn_queue){.end = &q->first, .fds = {-1, -1}};
    pthread_mutex_init(&q->lock, NULL);
}

/* The caller holds the lock. */
static void wake(struct zn_queue *q)
{
    if (q->fds[1] < 0)
        return;
    ssize_t n = zn_pipe_write(q->fds[1], "", 1);
    assert(n == 1 || errno == EAGAIN);
}

int zn_queue_begin(struct zn_queue *q)
{
    zn_mutex_lock(&q->lock);
    int rc = zn_pipe_open(q->fds);
    if (rc == 0 && q->first)
        wake(q);
    zn_mutex_unlock(&q->lock);
    return rc == 0 ? 0 : ZMQNET_ESYSTEM;
}

void zn_queue_close_pipe(struct zn_queue *q)
{
    zn_fd_close(&q->fds[0]);
    zn_fd_close(&q->fds[1]);
}

void zn_queue_end(struct zn_queue *q)
{
    zn_mutex_lock(&q->lock);
    q->ended = true;
    wake(q);
    zn_mutex_unlock(&q->lock);
}

void zn_queue_close(struct zn_queue *q)
{
    while (q->first) {
        struct zn_completion *next = q->first->next;
        free(q->first->item.data);
        free(q->first);
        q->first = next;
    }
    pthread_mutex_destroy(&q->lock);
}

/* ---- putting ---- */

struct zn_completion *zn_completion_new(struct zn_queue *q, void *arg)
{
    struct zn_completion *p = malloc(sizeof *p);
    if (p)
        *p = (struct zn_completion){.queue = q, .item.arg = arg};
    return p;
}

void zn_completion_post(struct zn_completion *p, enum zmqnet_item_kind kind, int status, void *data)
{
    struct zn_queue *q = p->queue;
    p->item.kind = kind;
    p->item.status = status;
    p->item.data = data;
    zn_mutex_lock(&q->lock);
    assert(*q->end == NULL);
    if (!q->first)
        wake(q);
    *q->end = p;
    q->end = &p->next;
    if (kind == ZMQNET_ITEM_LOG_LINE)
        q->log_lines++;
    zn_mutex_unlock(&q->lock);
}

/* The reserved completion is kept for the call's last receipt. */
void zn_queue_receipt(zmqnet_node *node, const zmqnet_receipt *receipt, void *completion)
{
    struct zn_completion *p = completion;
    (void)node;
    if (receipt->follows)
        p = zn_completion_new(p->queue, p->item.arg);
    if (!p)
        return;
    zmqnet_receipt *copy = zmqnet_receipt_copy(receipt);
    zn_completion_post(p, ZMQNET_ITEM_RECEIPT, copy ? receipt->status : ZMQNET_ENOMEM, copy);
}

int zn_node_queue_message(zmqnet_node *node, enum zmqnet_queue queue,
                          const struct zmqnet_message *m, void *arg)
{
    struct zn_queue *q = &node->queues[queue];
    size_t from_bytes = strlen(m->from) + 1;
    if (q->bytes >= zn_scaled_bytes(node->scale, ZN_SIZE_QUEUED_MESSAGES))
        return ZMQNET_CODE_TRY_ANOTHER;
    struct zn_completion *p = zn_completion_new(q, arg);
    if (!p)
        return ZMQNET_CODE_TRY_ANOTHER;
    struct zmqnet_message *copy = malloc(sizeof *copy + m->body_bytes + from_bytes);
    if (!copy) {
        free(p);
        return ZMQNET_CODE_TRY_ANOTHER;
    }
    char *body = (char *)(copy + 1);
    *copy = *m;
    copy->from = memcpy(body + m->body_bytes, m->from, from_bytes);
    if (m->body_bytes > 0)
        copy->body = memcpy(body, m->body, m->body_bytes);
    p->bytes = ZN_QUEUED_MESSAGE_BYTES + m->body_bytes;
    q->bytes += p->bytes;
    zn_completion_post(p, ZMQNET_ITEM_MESSAGE, 0, copy);
    return ZMQNET_LATER;
}

int zn_queue_message(zmqnet_node *node, const struct zmqnet_message *message, void *unused)
{
    (void)unused;
    return zn_node_queue_message(node, ZMQNET_QUEUE_MESSAGES, message, NULL);
}

/* Drops the log line if the queue is full or memory is short. */
void zn_queue_log_line(enum zmqnet_level level, const char *id, const char *text, void *queue)
{
    struct zn_queue *q = queue;
    size_t bytes = strlen(id) + strlen(text) + 2;
    zn_mutex_lock(&q->lock);
    bool fits = q->log_lines < ZN_QUEUED_LOG_LINES_MAX;
    zn_mutex_unlock(&q->lock);
    if (!fits)
        return;
    struct zn_completion *p = zn_completion_new(q, NULL);
    if (!p)
        return;
    char *copy = malloc(bytes);
    if (!copy) {
        free(p);
        return;
    }
    snprintf(copy, bytes, "%s %s", id, text);
    zn_completion_post(p, ZMQNET_ITEM_LOG_LINE, (int)level, copy);
}

/* ---- taking ---- */

int zn_queue_take(struct zn_queue *q, struct zmqnet_item *items, size_t max)
{
    char byte;
    size_t n = 0;
    zn_mutex_lock(&q->lock);
    for (; n < max && q->first; n++) {
        struct zn_completion *p = q->first;
        items[n] = p->item;
        if (p->item.kind == ZMQNET_ITEM_LOG_LINE) {
            assert(q->log_lines > 0);
            q->log_lines--;
        }
        q->bytes -= p->bytes;
        q->first = p->next;
        free(p);
    }
    bool ended = n == 0 && q->ended;
    if (!q->first) {
        q->end = &q->first;
        if (!q->ended && n > 0 && q->fds[0] >= 0)
            (void)zn_pipe_read(q->fds[0], &byte, 1);
    }
    zn_mutex_unlock(&q->lock);
    return ended ? ZMQNET_ECLOSED : (int)n;
}
