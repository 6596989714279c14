/* SPDX-License-Identifier: MIT */
/*
 * Passes appends to the node's loop in batches, and results back to JavaScript.
 *
 * The library puts appends into one message if they are submitted before its loop takes the first
 * of them. But a thread that is woken often preempts the thread that has woken it. The two threads
 * would then take turns for each append and each result, and every append would get a message of
 * its own. So each thread wakes the other one only when it has finished a batch.
 *
 * The public API cannot run a function in the loop. The addon contains the library, so it uses the
 * internal zn_node_run() for that.
 */
#ifndef ZN_ADDON_BATCHES_H
#define ZN_ADDON_BATCHES_H

#include "mailbox.h"

struct batches {
    zmqnet_node *node;       /* as in the handle, but zmqnet_close() does not clear it */
    struct appends *appends; /* only for the JavaScript thread; NULL: none are gathered */
    struct results *results; /* only for the loop; likewise */
};

/* In the JavaScript thread. Copies the arguments of zmqnet_raft_submit_async(). Returns 0 or
 * ZMQNET_ENOMEM. Any other error becomes the status of the completion. */
int batches_add_append(struct batches *batches, const char *log, struct js_span body,
                       const struct zmqnet_raft_call *options, struct event *completion);

/* In the JavaScript thread. Passes the gathered appends to the loop. Does not block. */
void batches_submit_appends(struct batches *batches);

/* Blocks until the loop has submitted them. A node that is stopping would refuse them. */
void batches_wait_for_appends(const struct batches *batches);

/* A zmqnet_raft_done for calls that complete in the loop. The results of one turn of the loop are
 * posted together. */
void batches_add_result(const zmqnet_result *result, void *completion);

#endif
