/* SPDX-License-Identifier: MIT */
/*
 * A client without a key is admitted from this machine, and from the present addresses of the hosts
 * in the peers file. Any other client without a key is a stranger.
 *
 * The transport cannot tell a client from a replica, whose source address does not matter. So it
 * only classifies the connection, and the sink refuses the messages (mesh/loop/inbound.c).
 *
 * The addresses of a name are those that its dialer has found. A message is refused only after
 * lookups that began after its arrival, so a client never suffers from an outdated or unfinished
 * lookup. A stranger's connection stays open, and each of its messages is decided anew, because a
 * plain ZeroMQ socket would lose messages on a connection that closes.
 *
 * The dialer keeps its addresses while a name does not resolve. They admit nobody, because the
 * address of a deleted container soon belongs to another one. The exception is an address at which
 * a replica is connected, so that a running mesh survives an outage of the name service.
 */
#include "mesh/transport/admission.h"

#include <assert.h>

#include "mesh/transport/dialer.h"
#include "mesh/transport/internal.h"
#include "mesh/transport/limits.h"
#include "os/socket.h"

static bool needs_known_host(const struct zn_transport *t, const struct zn_conn *c)
{
    bool has_proof = c->principal.proof != ZN_PROOF_NONE && c->principal.proof != ZN_PROOF_MISSING;
    bool admits_all = t->config.admits_all || t->config.peers->admits_all;
    return c->peer < 0 && !c->is_link && !has_proof && !admits_all;
}

/* The first two tests cover nearly all local clients, and work even where a sandbox forbids listing
 * the interfaces. */
static bool is_from_this_machine(const struct zn_conn *c)
{
    union zn_address here, there;
    if (zn_address_is_loopback(&c->address))
        return true;
    if (zn_socket_addresses(c->fd, &here, &there) == 0 && zn_address_same_host(&here, &there))
        return true;
    return zn_address_is_own(&c->address);
}

static bool is_listed(const zmqnet_peers *peers, int peer)
{
    return peers->replicas[peer].shown.name && !zn_set_has(&peers->unlisted, peer);
}

static bool has_address(const struct zn_dialer *d, const union zn_address *address)
{
    for (int i = 0; i < d->addresses_n; i++)
        if (zn_address_same_host(&d->addresses[i], address))
            return true;
    return false;
}

static bool has_link_at(const struct zn_transport *t, const union zn_address *address)
{
    for (const struct zn_conn *c = t->conns; c < t->conns + t->slots_used; c++)
        if (c->state == ZN_CONN_OPEN && c->is_link && zn_address_same_host(&c->address, address))
            return true;
    return false;
}

static bool is_recent(const struct zn_lookups *lookups, uint64_t at_us)
{
    return lookups->has_succeeded && lookups->answered_us + ZN_ADDRESS_TRUSTED_US >= at_us;
}

void zn_admission_begin(struct zn_transport *t, struct zn_conn *c)
{
    bool is_admitted = !needs_known_host(t, c) || is_from_this_machine(c);
    c->admission = is_admitted ? ZN_ADMISSION_GRANTED : ZN_ADMISSION_PENDING;
}

/* Compares the address with what is known of the hosts. A match that is no longer recent starts a
 * lookup, so that a change of the name is noticed even while a replica stays connected. */
static bool is_known_host(struct zn_transport *t, const union zn_address *address, uint64_t at_us)
{
    for (int peer = 0; peer < (int)t->config.peers->n; peer++) {
        const struct zn_dialer *d = &t->dialers[peer];
        if (!is_listed(t->config.peers, peer) || !has_address(d, address))
            continue;
        if (d->is_numeric || is_recent(&d->lookups, at_us))
            return true;
        zn_dialer_refresh(t, peer);
        if (has_link_at(t, address))
            return true;
    }
    return false;
}

/* Returns whether every name has been looked up since `since_us`, and starts the missing
 * lookups. */
static bool are_names_resolved(struct zn_transport *t, uint64_t since_us)
{
    bool are_resolved = true;
    for (int peer = 0; peer < (int)t->config.peers->n; peer++) {
        const struct zn_dialer *d = &t->dialers[peer];
        if (!is_listed(t->config.peers, peer) || d->is_numeric ||
            d->lookups.answered_us >= since_us)
            continue;
        zn_dialer_refresh(t, peer);
        are_resolved = false;
    }
    return are_resolved;
}

void zn_admission_decide(struct zn_transport *t, struct zn_conn *c, uint64_t arrived_us)
{
    assert(c->admission != ZN_ADMISSION_GRANTED && c->role == ZN_ROLE_UNAUTHENTICATED);
    if (!needs_known_host(t, c) || is_known_host(t, &c->address, arrived_us)) {
        c->admission = ZN_ADMISSION_GRANTED;
    } else if (are_names_resolved(t, arrived_us)) {
        c->admission = ZN_ADMISSION_REFUSED;
    } else {
        c->admission = ZN_ADMISSION_PENDING;
        zn_timer_set(&t->timers, &c->timer, t->now_us + ZN_REFRESH_US);
    }
}

void zn_admission_wake(struct zn_transport *t)
{
    for (uint32_t i = t->unauthenticated.head; i != ZN_LIST_NONE; i = t->conns[i].links.next)
        if (t->conns[i].deferred.first)
            zn_timer_set(&t->timers, &t->conns[i].timer, t->now_us);
}

/* The age of a lookup does not matter here, because the host had the address when it connected. */
bool zn_admission_is_withdrawn(const struct zn_transport *t, const struct zn_conn *c)
{
    if (c->admission != ZN_ADMISSION_GRANTED || !needs_known_host(t, c))
        return false;
    for (int peer = 0; peer < (int)t->config.peers->n; peer++)
        if (is_listed(t->config.peers, peer) && has_address(&t->dialers[peer], &c->address))
            return false;
    return !is_from_this_machine(c);
}
