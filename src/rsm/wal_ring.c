/* SPDX-License-Identifier: MIT */
#include "rsm/wal_ring.h"

#include "base/limits.h"
#include "node/module.h"
#include "os/clock.h"

bool zn_ring_write(struct zn_ring *r, zmqnet_node *node, zmqnet_raft *log,
                   const struct zn_wal_write *w)
{
    if (!r->is_probed) {
        r->is_probed = true;
        r->uring = zn_uring_open(ZN_RAFT_LOGS_MAX);
        if (r->uring && zn_node_watch(node, zn_uring_fd(r->uring)) != 0)
            zn_uring_close(&r->uring);
    }
    if (!r->uring)
        return false;
    if (!zn_uring_write(r->uring, w->fd, w->data, w->bytes, w->offset, log)) {
        zn_uring_close(&r->uring);
        return false;
    }
    r->writes_n++;
    r->begun_us = zn_clock_us();
    return true;
}

zmqnet_raft *zn_ring_take_ended(struct zn_ring *r, int *result)
{
    if (r->writes_n == 0)
        return NULL;
    zmqnet_raft *log = zn_uring_take(r->uring, result);
    if (log)
        r->writes_n--;
    return log;
}

void zn_ring_close(struct zn_ring *r) { zn_uring_close(&r->uring); }
