/* SPDX-License-Identifier: MIT */
#ifndef ZN_HTTP_SLOTS_H
#define ZN_HTTP_SLOTS_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/limits.h"
#include "os/address.h"

/* What the server knows of one connection. */
struct zn_http_slot {
    int fd;            /* -1: free */
    uint8_t network;   /* a hash of the address */
    bool is_needed;    /* a message was handed over, and its receipt is still to be sent */
    uint64_t since_us; /* the present request, or the wait for it */
    /* Any thread. */
    atomic_bool is_over; /* no request is carried out any more, though one may still be in a buffer */
    _Atomic uint64_t
        until_us; /* the next connection ends this one then; UINT64_MAX: its answer has no end */
};

struct zn_http_slots {
    unsigned most; /* 2..ZN_HTTP_CONNECTIONS_MAX; libmicrohttpd accepts so many connections */
    struct zn_http_slot at[ZN_HTTP_CONNECTIONS_MAX];
};

void zn_http_slots_init(struct zn_http_slots *p, unsigned most);
/* A connection was accepted. Closes those whose time is over. If there is hardly room for another one, the network with
 * the most connections loses its oldest one. */
struct zn_http_slot *zn_http_slots_acquire(struct zn_http_slots *p, int fd,
                                           const union zn_address *from, uint64_t now_us);
/* Until the next request the connection makes no room. False: its network has more such connections than others could
 * still have. */
bool zn_http_slot_pin(const struct zn_http_slots *p, struct zn_http_slot *place);
/* Wait for the next request. */
void zn_http_slot_reset(struct zn_http_slot *place, uint64_t now_us);

#endif
