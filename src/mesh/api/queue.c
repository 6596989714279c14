/* SPDX-License-Identifier: MIT */
/* Messages and results without callbacks: the program takes them from the queues of the node. */
#include <stdlib.h>

#include "base/units.h"
#include "mesh/loop/node.h"
#include "os/clock.h"
#include "os/poller.h"

int zmqnet_queue_fd(zmqnet_node *node, enum zmqnet_queue queue)
{
    bool has_begun = zn_node_enter(node) == 0 && atomic_load(&node->owner) != 0;
    return has_begun && queue < ZN_QUEUES ? node->queues[queue].fds[0] : -1;
}

int zmqnet_take(zmqnet_node *node, enum zmqnet_queue queue, struct zmqnet_item *items, size_t max,
                int timeout_ms)
{
    int rc = zn_node_enter(node);
    if (rc == 0 && (!node->options.queued || queue >= ZN_QUEUES || max == 0))
        rc = ZMQNET_EINVAL;
    if (rc != 0)
        return rc;
    if (timeout_ms == 0)
        return zn_queue_take(&node->queues[queue], items, max);
    rc = zn_node_hold(node);
    if (rc != 0)
        return rc;
    uint64_t end_us = timeout_ms > 0 ? zn_clock_us() + (unsigned)timeout_ms * ZN_MS : 0;
    /* Another thread may take the item first. Before the start there is no pipe: we poll every
     * millisecond. */
    for (;;) {
        rc = zn_queue_take(&node->queues[queue], items, max);
        if (rc != 0 || timeout_ms == 0)
            break;
        int fd = zmqnet_queue_fd(node, queue);
        if (zn_poll_readable(fd, fd < 0 ? 1 : timeout_ms) < 0)
            break;
        if (timeout_ms > 0)
            timeout_ms = zn_clock_left_ms(end_us);
    }
    zn_node_release(node);
    return rc;
}

void zmqnet_item_free(struct zmqnet_item *item)
{
    free(item->data);
    item->data = NULL;
}
