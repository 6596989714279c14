/* SPDX-License-Identifier: MIT */
/*
 * The queue of items that wait for zmqnet_take(): messages, results and log lines. Any thread may
 * put and take.
 *
 * A call allocates its completion before it starts, so posting a result cannot fail. Results are
 * bounded by the calls of the program, log lines by ZN_QUEUED_LOG_LINES_MAX, and messages, which
 * may outlive their calls, by ZN_QUEUED_BYTES_MAX.
 */
#ifndef ZN_MESH_LOOP_QUEUE_H
#define ZN_MESH_LOOP_QUEUE_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>

#include "mesh/loop/module.h"

#define ZN_QUEUES 2 /* one for each value of enum zmqnet_queue */

struct zn_queue {
    pthread_mutex_t lock;
    struct zn_completion *first, **end;
    unsigned log_lines;  /* how many of the queued items are log lines */
    atomic_size_t bytes; /* bytes charged for the queued messages */
    bool ended;          /* the loop will add no more items */
    /* A pipe, readable while there is an item, or after the end; -1: the node has not begun. The
     * event loop of Node.js can wait for a pipe, but not for an eventfd. */
    int fds[2];
};

void zn_queue_open(struct zn_queue *q);
/* Makes the pipe, in the process that runs the loop. Returns 0, ZMQNET_ESYSTEM. */
int zn_queue_begin(struct zn_queue *q);
void zn_queue_end(struct zn_queue *q);
void zn_queue_close_pipe(struct zn_queue *q);
/* Frees the items that were never taken. */
void zn_queue_close(struct zn_queue *q);

/* Moves the oldest items, at most `max`, to `items`. Returns how many, or ZMQNET_ECLOSED after the
 * last one. */
int zn_queue_take(struct zn_queue *q, struct zmqnet_item *items, size_t max);

/* Allocates a completion for this queue. Returns NULL if out of memory. */
struct zn_completion *zn_completion_new(struct zn_queue *q, void *arg);

/* Callbacks that queue their input as an item. The last argument is the queue, or for
 * zn_queue_receipt() a completion. */
int zn_queue_message(zmqnet_node *node, const struct zmqnet_message *message, void *queue);
void zn_queue_log_line(enum zmqnet_level level, const char *id, const char *text, void *queue);
void zn_queue_receipt(zmqnet_node *node, const zmqnet_receipt *receipt, void *completion);

#endif
