/* SPDX-License-Identifier: MIT */
#ifndef ZN_TOOLS_HTTP_SLOTS_H
#define ZN_TOOLS_HTTP_SLOTS_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "os/address.h"
#include "tools/http/limits.h"

/* What the server knows of one connection. */
struct zn_http_slot {
    int fd;            /* -1: free */
    uint8_t network;   /* a hash of the address */
    bool is_pinned;    /* exempt from eviction: it waits for the receipt of a message */
    uint64_t since_us; /* when the wait for the current request began */

    /* Any thread may access these. */
    atomic_bool is_shut_down;     /* buffered requests must not be executed */
    _Atomic uint64_t deadline_us; /* UINT64_MAX: a streaming response */
};

struct zn_http_slots {
    unsigned capacity; /* 2..ZN_HTTP_CONNECTIONS_MAX; libmicrohttpd accepts so many connections */
    struct zn_http_slot at[ZN_HTTP_CONNECTIONS_MAX];
};

void zn_http_slots_init(struct zn_http_slots *slots, unsigned capacity);
/* Assign a slot to an accepted connection. Closes connections past their deadline, and evicts one
 * if the server is nearly full. */
struct zn_http_slot *zn_http_slots_acquire(struct zn_http_slots *slots, int fd,
                                           const union zn_address *from, uint64_t now_us);
/* Exempt the connection from eviction until its next request. False: its network is over quota,
 * having pinned at least as many slots as remain unpinned. */
bool zn_http_slot_pin(const struct zn_http_slots *slots, struct zn_http_slot *slot);
/* Unpin the slot, and start the deadline for the headers of the next request. */
void zn_http_slot_reset(struct zn_http_slot *slot, uint64_t now_us);

#endif
