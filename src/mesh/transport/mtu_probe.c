/* SPDX-License-Identifier: MIT */
#include "mesh/transport/mtu_probe.h"

#include <errno.h>

#include "base/units.h"
#include "mesh/transport/internal.h"
#include "mesh/transport/limits.h"
#include "os/socket.h"

#define POLL_US (20 * ZN_MS)

enum result { PENDING, ARRIVED, FAILED };

void zn_mtu_probe_close(struct zn_mtu_probe *probe)
{
    if (probe->fd >= 0)
        zn_socket_close(probe->fd);
    probe->fd = -1;
}

void zn_mtu_probe_start(struct zn_transport *t, int peer, const union zn_address *address)
{
    struct zn_mtu_probe *probe = &t->dialers[peer].probe;
    zn_mtu_probe_close(probe);
    probe->address = *address;
    probe->has_moved = false;
    zn_timer_set(&t->timers, &probe->timer, t->now_us);
}

void zn_mtu_probe_stop(struct zn_transport *t, int peer)
{
    struct zn_mtu_probe *probe = &t->dialers[peer].probe;
    zn_mtu_probe_close(probe);
    zn_timer_clear(&t->timers, &probe->timer);
}

static enum result begin(const struct zn_transport *t, struct zn_mtu_probe *probe)
{
    probe->fd = zn_socket_open(probe->address.any.sa_family);
    if (probe->fd < 0)
        return FAILED;
    zn_conn_options(probe->fd);
    zn_socket_reset_on_close(probe->fd); /* a FIN would wait behind the lost segment */
    if (zn_socket_connect(probe->fd, &probe->address) != 0 && errno != EINPROGRESS)
        return FAILED;
    probe->sent_bytes = 0;
    probe->deadline_us = t->now_us + ZN_CONNECT_US;
    return PENDING;
}

static enum result send_segment(struct zn_transport *t, struct zn_mtu_probe *probe)
{
    size_t bytes = zn_socket_info(probe->fd).segment_bytes;
    if (bytes < ZN_GREETING_BYTES || bytes > sizeof t->buffer)
        bytes = sizeof t->buffer;
    zn_zmtp_write_mtu_probe(t->buffer, bytes);
    if (zn_socket_send(probe->fd, &(struct iovec){t->buffer, bytes}, 1, 0) != (ssize_t)bytes)
        return FAILED;
    probe->sent_bytes = bytes;
    probe->deadline_us = t->now_us + ZN_CONNECT_US;
    return PENDING;
}

static enum result advance(struct zn_transport *t, struct zn_mtu_probe *probe)
{
    union zn_address here, there;
    if (probe->fd < 0)
        return begin(t, probe);
    if (probe->sent_bytes == 0 && zn_socket_addresses(probe->fd, &here, &there) == 0)
        return send_segment(t, probe);
    if (probe->sent_bytes > 0 && zn_socket_info(probe->fd).acked_bytes >= probe->sent_bytes)
        return ARRIVED;
    return t->now_us < probe->deadline_us && zn_socket_error(probe->fd) == 0 ? PENDING : FAILED;
}

void zn_mtu_probe_timer(struct zn_transport *t, int peer)
{
    struct zn_mtu_probe *probe = &t->dialers[peer].probe;
    enum result result = probe->has_moved ? FAILED : advance(t, probe);
    if (result == PENDING) {
        zn_timer_set(&t->timers, &probe->timer, t->now_us + POLL_US);
        return;
    }
    zn_mtu_probe_close(probe);
    if (result == ARRIVED)
        zn_conn_forget_black_hole(t, &probe->address);
    if (result == ARRIVED || probe->has_moved)
        zn_sink_emit(t, (struct zn_event){.type = ZN_EV_MTU_OK, .peer = peer});
    else
        zn_timer_set(&t->timers, &probe->timer, t->now_us + ZN_MTU_PROBE_US);
}
