/* SPDX-License-Identifier: MIT */
/*
 * Detects that a suspected path is not, or is no longer, an MTU black hole (based on RFC 4821). A
 * short partition looks like a black hole, and once only small segments are sent, nothing else
 * would reveal the mistake.
 *
 * A probe is one segment of the full size, which the other side's TCP acknowledges or not. A probe
 * uses a separate connection, because a lost segment would block the link. Probes are rare, so a
 * timer polls that connection.
 */
#ifndef ZN_MESH_TRANSPORT_MTU_PROBE_H
#define ZN_MESH_TRANSPORT_MTU_PROBE_H

#include "mesh/transport/connection.h"

struct zn_mtu_probe {
    /* Drives the probes, and is set as long as the path is suspected to be a black hole. It has the
     * same tag as the dialer's timer. */
    struct zn_timer timer;
    union zn_address address;
    bool has_moved;    /* the peer is no longer at this address */
    int fd;            /* the socket of the current probe; -1: no probe is in progress */
    size_t sent_bytes; /* the length of the probe segment that was sent; 0: not connected yet */
    uint64_t deadline_us;
};

/* Probes the path to the peer's address repeatedly, until a full-size segment is acknowledged. Then
 * removes the address from the black holes, and emits ZN_EV_MTU_OK. */
void zn_mtu_probe_start(struct zn_transport *t, int peer, const union zn_address *address);
void zn_mtu_probe_stop(struct zn_transport *t, int peer);
void zn_mtu_probe_timer(struct zn_transport *t, int peer);
/* Closes the probe's socket, and changes no other state. */
void zn_mtu_probe_close(struct zn_mtu_probe *probe);

#endif
