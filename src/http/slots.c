/* SPDX-License-Identifier: MIT */
/*
 * The connections of the HTTP server: how long each may take, and which one makes room for others.
 *
 * Somebody who sends a byte now and then, or reads one, could keep a place for ever, and all places from a few machines. A
 * health check has to get an answer nevertheless. So each step of a request has an absolute end, at which the next connection
 * takes its place, and a server that is nearly full closes more: of the network that holds most, the one whose request began first.
 *
 * A connection is closed by shutdown(): libmicrohttpd owns the descriptor, and sees the end of the stream.
 */
#include "http/slots.h"

#include <assert.h>
#include <sys/socket.h>

void zn_http_slots_init(struct zn_http_slots *p, unsigned most)
{
    p->most = most;
    for (size_t i = 0; i < ZN_HTTP_CONNECTIONS_MAX; i++)
        p->at[i].fd = -1;
}

static bool is_open(const struct zn_http_slot *place) { return place->fd >= 0 && !place->is_over; }

static void end(struct zn_http_slot *place)
{
    shutdown(place->fd, SHUT_RDWR);
    place->is_over = true;
}

static void make_room(struct zn_http_slots *p)
{
    unsigned counts[UINT8_MAX + 1] = {0}, most = 0;
    struct zn_http_slot *oldest = NULL;
    for (size_t i = 0; i < ZN_HTTP_CONNECTIONS_MAX; i++)
        if (is_open(&p->at[i]) && !p->at[i].is_needed && ++counts[p->at[i].network] > most)
            most = counts[p->at[i].network];
    for (size_t i = 0; i < ZN_HTTP_CONNECTIONS_MAX; i++) {
        struct zn_http_slot *place = &p->at[i];
        if (is_open(place) && !place->is_needed && counts[place->network] == most &&
            (oldest == NULL || place->since_us < oldest->since_us))
            oldest = place;
    }
    if (oldest != NULL)
        end(oldest);
}

struct zn_http_slot *zn_http_slots_acquire(struct zn_http_slots *p, int fd,
                                           const union zn_address *from, uint64_t now_us)
{
    struct zn_http_slot *place = NULL;
    unsigned open = 1;
    /* 2^64 divided by the golden ratio. */
    uint8_t network = (uint8_t)(zn_address_owner(from) * 0x9e3779b97f4a7c15u >> 56);
    for (size_t i = 0; i < ZN_HTTP_CONNECTIONS_MAX; i++) {
        if (is_open(&p->at[i]) && p->at[i].until_us <= now_us)
            end(&p->at[i]);
        open += is_open(&p->at[i]);
        if (p->at[i].fd < 0)
            place = &p->at[i];
    }
    assert(place != NULL);
    *place = (struct zn_http_slot){.fd = fd, .network = network};
    zn_http_slot_reset(place, now_us);
    if (open > p->most - p->most / 8 - 1)
        make_room(p);
    return place;
}

bool zn_http_slot_pin(const struct zn_http_slots *p, struct zn_http_slot *place)
{
    unsigned theirs = 0, left = p->most;
    for (size_t i = 0; i < ZN_HTTP_CONNECTIONS_MAX && !place->is_needed; i++)
        if (is_open(&p->at[i]) && p->at[i].is_needed) {
            theirs += p->at[i].network == place->network;
            left--;
        }
    place->is_needed |= theirs < left;
    return place->is_needed;
}

void zn_http_slot_reset(struct zn_http_slot *place, uint64_t now_us)
{
    place->is_needed = false;
    place->since_us = now_us;
    place->until_us = now_us + ZN_HTTP_HEAD_US;
}
