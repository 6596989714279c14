/* SPDX-License-Identifier: MIT */
#include "rsm/wal_ring.h"

#include <assert.h>

#include "base/limits.h"
#include "base/simulation.h"
#include "node/module.h"
#include "os/clock.h"

static void probe(struct zn_wal_ring *ring, zmqnet_node *node)
{
    ring->is_probed = true;
    ring->uring = zn_uring_open(ZN_RAFT_LOGS_MAX);
    if (ring->uring && zn_node_watch(node, zn_uring_fd(ring->uring)) != 0)
        zn_uring_close(&ring->uring);
}

bool zn_wal_ring_write(struct zn_wal_ring *ring, zmqnet_node *node,
                       const struct zn_wal_write *write, void *tag)
{
    assert(write->is_direct);
    assert(ring->writes_n < ZN_RAFT_LOGS_MAX);
    if (!ring->is_probed)
        probe(ring, node);
    if (!ring->uring)
        return false;
    if (!zn_uring_write(ring->uring, write->fd, write->data, write->bytes, write->offset, tag)) {
        zn_uring_close(&ring->uring);
        return false;
    }
    ring->writes_n++;
    ring->last_write_us = zn_clock_us();
    return true;
}

void *zn_wal_ring_take_completed(struct zn_wal_ring *ring, int *result)
{
    if (ring->writes_n == 0)
        return NULL;
    void *tag = zn_uring_take(ring->uring, result);
    if (tag)
        ring->writes_n--;
    return tag;
}

void zn_wal_ring_drain(struct zn_wal_ring *ring)
{
    ZN_SOMETIMES(ring->writes_n > 0, "the loop ends during a write of the ring");
    if (ring->uring && zn_uring_wait(ring->uring))
        ring->writes_n = 0;
    zn_uring_close(&ring->uring);
}
