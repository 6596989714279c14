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
#include <stddef.h>

#include "mesh/loop/module.h"

#define ZN_QUEUES 2 /* one for each value of enum zmqnet_queue */

struct zn_queue {
    pthread_mutex_t lock;
    struct zn_completion *first, **end;
    unsigned log_lines; /* how many of the queued items are log lines */
    /* The size of the queued messages, as counted against ZN_QUEUED_BYTES_MAX. */
    atomic_size_t bytes;
    bool ended; /* the loop will add no more items */
    /* A pipe that is readable while an item is queued, and after the loop has ended. Both
     * descriptors are -1 until zn_queue_begin(). It is a pipe because the event loop of Node.js
     * cannot wait for an eventfd. */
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

/* Callbacks that queue their input as an item. */
int zn_queue_message(zmqnet_node *node, const struct zmqnet_message *message, void *unused);
void zn_queue_log_line(enum zmqnet_level level, const char *id, const char *text, void *queue);
void zn_queue_receipt(zmqnet_node *node, const zmqnet_receipt *receipt, void *completion);

#endif
