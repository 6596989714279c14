/* SPDX-License-Identifier: MIT */
/*
 * The connection slots of the HTTP server: deadlines and eviction.
 *
 * Slow clients (Slowloris) could hold every slot for ever, yet health checks must get through. So
 * each phase of a request has an absolute deadline, enforced when the next connection arrives. A
 * nearly full server also evicts the oldest request of the network that holds the most slots.
 *
 * A connection is closed by shutdown(): libmicrohttpd owns the descriptor, and sees the end of the
 * stream.
 */
#include "tools/http/slots.h"

#include <assert.h>
#include <sys/socket.h>

void zn_http_slots_init(struct zn_http_slots *slots, unsigned capacity)
{
    assert(capacity <= ZN_HTTP_CONNECTIONS_MAX);
    slots->capacity = capacity;
    for (size_t i = 0; i < ZN_HTTP_CONNECTIONS_MAX; i++)
        slots->at[i].fd = -1;
}

static bool is_open(const struct zn_http_slot *slot)
{
    return slot->fd >= 0 && !slot->is_shut_down;
}

static void shut_down(struct zn_http_slot *slot)
{
    assert(slot->fd >= 0);
    shutdown(slot->fd, SHUT_RDWR);
    slot->is_shut_down = true;
}

static void evict(struct zn_http_slots *slots)
{
    unsigned counts[UINT8_MAX + 1] = {0};
    unsigned highest = 0;
    struct zn_http_slot *oldest = NULL;
    for (size_t i = 0; i < ZN_HTTP_CONNECTIONS_MAX; i++) {
        const struct zn_http_slot *slot = &slots->at[i];
        if (!is_open(slot) || slot->is_pinned)
            continue;
        counts[slot->network]++;
        if (counts[slot->network] > highest)
            highest = counts[slot->network];
    }
    for (size_t i = 0; i < ZN_HTTP_CONNECTIONS_MAX; i++) {
        struct zn_http_slot *slot = &slots->at[i];
        if (is_open(slot) && !slot->is_pinned && counts[slot->network] == highest &&
            (oldest == NULL || slot->since_us < oldest->since_us))
            oldest = slot;
    }
    if (oldest != NULL)
        shut_down(oldest);
}

struct zn_http_slot *zn_http_slots_acquire(struct zn_http_slots *slots, int fd,
                                           const union zn_address *from, uint64_t now_us)
{
    struct zn_http_slot *slot = NULL;
    unsigned open = 1;
    /* Fibonacci hashing. */
    uint8_t network = (uint8_t)(zn_address_owner(from) * 0x9e3779b97f4a7c15u >> 56);
    for (size_t i = 0; i < ZN_HTTP_CONNECTIONS_MAX; i++) {
        if (is_open(&slots->at[i]) && slots->at[i].deadline_us <= now_us)
            shut_down(&slots->at[i]);
        open += is_open(&slots->at[i]);
        if (slots->at[i].fd < 0)
            slot = &slots->at[i];
    }
    assert(slot != NULL);
    *slot = (struct zn_http_slot){.fd = fd, .network = network};
    zn_http_slot_reset(slot, now_us);
    if (open > slots->capacity - slots->capacity / 8 - 1)
        evict(slots);
    return slot;
}

bool zn_http_slot_pin(const struct zn_http_slots *slots, struct zn_http_slot *slot)
{
    if (slot->is_pinned)
        return true;
    unsigned same_network = 0;
    unsigned unpinned = slots->capacity;
    for (size_t i = 0; i < ZN_HTTP_CONNECTIONS_MAX; i++) {
        if (!is_open(&slots->at[i]) || !slots->at[i].is_pinned)
            continue;
        unpinned--;
        if (slots->at[i].network == slot->network)
            same_network++;
    }
    slot->is_pinned = same_network < unpinned;
    return slot->is_pinned;
}

void zn_http_slot_reset(struct zn_http_slot *slot, uint64_t now_us)
{
    slot->is_pinned = false;
    slot->since_us = now_us;
    slot->deadline_us = now_us + ZN_HTTP_HEAD_US;
}
