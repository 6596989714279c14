/* SPDX-License-Identifier: MIT */
#ifndef ZN_TOOLS_HTTP_SLOTS_H
#define ZN_TOOLS_HTTP_SLOTS_H

#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include "os/address.h"
#include "tools/http/limits.h"

/* What the server knows of one connection. */
struct zn_http_slot {
    int fd; /* -1: the slot is free */
    /* A hash of the client's network address. A nearly full server evicts a connection of the
     * network that holds the most slots. */
    uint8_t network;
    bool is_from_this_machine;
    /* Exempt from eviction, because the connection waits for the receipt of a message. */
    bool is_pinned;
    uint64_t since_us; /* when the wait for the current request began */

    /* Any thread may access the following fields. */
    /* The server has shut the connection down, so requests that are still buffered must not be
     * executed. */
    atomic_bool is_shut_down;
    /* The time after which the connection may be closed, or UINT64_MAX while a response is being
     * streamed. */
    _Atomic uint64_t deadline_us;
};

struct zn_http_slots {
    /* The number of connections that libmicrohttpd accepts, from 2 to ZN_HTTP_CONNECTIONS_MAX. */
    unsigned capacity;
    struct zn_http_slot at[ZN_HTTP_CONNECTIONS_MAX];
};

void zn_http_slots_init(struct zn_http_slots *slots, unsigned capacity);
/* Assign a slot to an accepted connection. Closes connections past their deadline, and evicts one
 * if the server is nearly full. */
struct zn_http_slot *zn_http_slots_acquire(struct zn_http_slots *slots, int fd,
                                           const union zn_address *from, uint64_t now_us);
/* Exempts the connection from eviction until its next request. Returns false if the client's
 * network has already pinned at least as many slots as remain unpinned. */
bool zn_http_slot_pin(const struct zn_http_slots *slots, struct zn_http_slot *slot);
/* Unpin the slot, and start the deadline for the headers of the next request. */
void zn_http_slot_reset(struct zn_http_slot *slot, uint64_t now_us);

#endif
