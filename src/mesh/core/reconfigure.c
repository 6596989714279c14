/* SPDX-License-Identifier: MIT */
/*
 * Switches to a different peers file while calls are in progress.
 *
 * Throughout the mesh, the index of a replica is a slot, which it keeps while the peers file lists
 * its name. A new replica gets a slot in which no call has an open delivery, so an index never
 * changes its meaning for an open call. If there is no such slot, the rows of deliveries grow.
 * Receipts are kept for retries and refer to names, so the name of a removed replica is freed in a
 * later update, when no call refers to it.
 *
 * A broadcast takes its deliveries and quorum from the file in effect when it begins. Majorities of
 * different files need not intersect. So while a connected peer still has the previous file, a
 * majority is enlarged until it intersects every majority of that file, and a third file is
 * refused. The exception: if half of the replicas are removed at once, these alone could form a
 * majority. A removed replica cannot block the change, since its key may be stolen.
 *
 * Unlisted members are replicas outside the file that stay connected because a replicated log needs
 * them. They get no calls, not even open ones, and count towards no quorum. Their keys may be
 * revoked ones, so nothing that they send reaches a handler: only their posts to the log are
 * accepted (recv_request.c).
 */
#include "mesh/core/reconfigure.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "mesh/core/dedup.h"
#include "mesh/core/internal.h"
#include "mesh/core/link.h"
#include "mesh/core/peer.h"

void zn_reconfigure_dial(struct zn_mesh *m)
{
    for (int p = 0; p < (int)m->n; p++)
        if (p != m->self && m->peers[p].name && (m->via_only < 0 || m->via_only == p))
            zn_link_enable(m, p);
}

bool zn_mesh_is_up(const struct zn_mesh *m, int peer) { return zn_peer_is_up(&m->peers[peer]); }

uint64_t zn_mesh_peer_incarnation(const struct zn_mesh *m, int peer)
{
    return m->peers[peer].incarnation;
}

zn_connection zn_mesh_peer_connection(const struct zn_mesh *m, int peer)
{
    return m->link_connections[peer];
}

enum zmqnet_cause zn_mesh_peer_cause(const struct zn_mesh *m, int peer)
{
    return m->peers[peer].cause;
}

bool zn_mesh_agrees(const struct zn_mesh *m, int peer)
{
    return zn_peer_is_up(&m->peers[peer]) && m->peers[peer].peers_hash == m->peer_file->hash;
}

bool zn_mesh_awaits_config(const struct zn_mesh *m, int peer)
{
    return zn_peer_is_up(&m->peers[peer]) && m->peers[peer].peers_hash == 0;
}

/* ---- validation ---- */

static enum zn_update_fault refuse(struct zn_update *u, enum zn_update_fault fault,
                                   const char *name)
{
    u->name = name;
    return fault;
}

static bool has(const zmqnet_peers *peers, const char *name)
{
    return peers && zmqnet_peers_find(peers, name) >= 0;
}

static enum zn_update_fault check(const struct zn_mesh *m, struct zn_update *u)
{
    int fixed = zn_is_client(m) ? m->via_only : m->self;
    const char *name = fixed < 0 ? NULL : m->peers[fixed].name;
    if (name && !has(u->file, name) && !has(u->unlisted, name))
        return refuse(u, ZN_UPDATE_NOT_SELF, name);
    if (zn_is_client(m) || u->force || u->file->names_hash == m->peer_file->names_hash)
        return ZN_UPDATE_TAKEN;
    /* A connected peer with a third file could reach a quorum that intersects none of ours. Only
     * members of the new file count. */
    for (const struct zn_peer *p = m->peers; p < m->peers + m->n; p++)
        if (p->name && zn_peer_is_up(p) && p->names_hash != 0 &&
            p->names_hash != m->peer_file->names_hash && p->names_hash != u->file->names_hash &&
            has(u->file, p->name))
            return refuse(u, ZN_UPDATE_OTHER_FILE, p->name);
    return ZN_UPDATE_TAKEN;
}

/* ---- names ---- */

const char *zn_reconfigure_intern_name(struct zn_mesh *m, const char *text)
{
    for (struct zn_name *name = m->names; name; name = name->next)
        if (strcmp(name->text, text) == 0)
            return name->text;
    struct zn_name *name = calloc(1, sizeof *name);
    if (!name)
        return NULL;
    assert(strlen(text) < sizeof name->text);
    memcpy(name->text, text, strlen(text) + 1);
    name->next = m->names;
    m->names = name;
    return name->text;
}

bool zn_reconfigure_alloc_sendings(struct zn_mesh *m, uint32_t n)
{
    assert(n <= ZN_REPLICAS_MAX);
    for (struct zn_peer *p = m->peers; p < m->peers + n; p++) {
        if (!p->sendings)
            p->sendings = calloc(m->limits.calls_max, sizeof *p->sendings);
        if (!p->sendings)
            return false;
    }
    return true;
}

static void mark(const char *text)
{
    if (text)
        ((struct zn_name *)(uintptr_t)text)->used = true;
}

/* No action may point to a name that neither a member nor a call has. */
static void names_free_unused(struct zn_mesh *m)
{
    for (struct zn_name *name = m->names; name; name = name->next)
        name->used = false;
    for (uint32_t p = 0; p < m->n; p++)
        mark(m->peers[p].name);
    for (uint32_t i = 0; i < m->calls.fresh * m->n; i++)
        if (m->calls.at[i / m->n].state != ZN_CALL_FREE)
            mark(m->calls.deliveries[i].name);
    struct zn_name **at = &m->names;
    while (*at) {
        struct zn_name *name = *at;
        if (name->used) {
            at = &name->next;
        } else {
            *at = name->next;
            free(name);
        }
    }
}

void zn_reconfigure_close(struct zn_mesh *m)
{
    for (struct zn_peer *p = m->peers; p < m->peers + ZN_REPLICAS_MAX; p++) {
        free(p->sendings);
        p->name = NULL;
    }
    names_free_unused(m);
}

/* ---- slots ---- */

/* Does an open call have an unsettled delivery in this slot? */
static bool is_in_use(struct zn_mesh *m, int peer)
{
    for (uint32_t i = 0; i < m->calls.fresh; i++) {
        const struct zn_call *c = &m->calls.at[i];
        if (c->state != ZN_CALL_FREE && c->pending > 0 && zn_call_delivery(m, c, peer)->name &&
            zn_call_sending(m, c, peer)->state != ZN_DELIVERY_SETTLED)
            return true;
    }
    return false;
}

/* Prefers a free slot, then grows the rows, and only then reuses the slot of a replica that this
 * update removes. Returns -1 if calls are open in all slots. */
static int slot_alloc(struct zn_mesh *m, const struct zn_update *u, const struct zn_set *taken,
                      uint32_t *n)
{
    for (int p = 0; p < (int)m->n; p++)
        if (!zn_set_has(taken, p) && !m->peers[p].name && !is_in_use(m, p))
            return p;
    if (*n < ZN_REPLICAS_MAX)
        return (int)(*n)++;
    for (int p = 0; p < (int)m->n; p++)
        if (!zn_set_has(taken, p) && m->peers[p].name && !has(u->file, m->peers[p].name) &&
            !has(u->unlisted, m->peers[p].name) && !is_in_use(m, p))
            return p;
    return -1;
}

/* Chooses the slots for the replicas of the file, then for the unlisted members, and the length of
 * the rows. */
static enum zn_update_fault assign_slots(struct zn_mesh *m, struct zn_update *u, uint32_t *n)
{
    uint8_t slots[2 * ZN_REPLICAS_MAX];
    struct zn_set taken = {0};
    size_t all = u->file->n + (u->unlisted ? u->unlisted->n : 0);
    names_free_unused(m);
    for (size_t i = 0; i < all; i++) {
        bool is_unlisted = i >= u->file->n;
        const zmqnet_peers *list = is_unlisted ? u->unlisted : u->file;
        size_t index = is_unlisted ? i - u->file->n : i;
        const char *name = zn_peers_at(list, index)->name;
        int slot = zmqnet_peers_find(m->peer_file, name);
        int in_file = is_unlisted ? zmqnet_peers_find(u->file, name) : -1;
        if (in_file >= 0)
            slot = slots[in_file];
        else if (slot < 0)
            slot = slot_alloc(m, u, &taken, n);
        if (slot < 0)
            return refuse(u, ZN_UPDATE_FULL, name);
        if (!zn_reconfigure_intern_name(m, name))
            return refuse(u, ZN_UPDATE_NO_MEMORY, "");
        zn_set_add(&taken, slot);
        slots[i] = (uint8_t)slot;
    }
    u->placed = zn_peers_place(u->file, u->unlisted, slots);
    if (!u->placed)
        return refuse(u, ZN_UPDATE_NO_MEMORY, "");
    return ZN_UPDATE_TAKEN;
}

/* ---- longer rows ---- */

static bool rows_grow(struct zn_mesh *m, uint32_t n)
{
    assert(n > m->n);
    size_t calls = m->limits.calls_max;
    struct zmqnet_delivery *deliveries = calloc(calls * n, sizeof *deliveries);
    if (!deliveries || !zn_reconfigure_alloc_sendings(m, n)) {
        free(deliveries);
        return false;
    }
    for (uint32_t i = 0; i < m->calls.fresh; i++)
        memcpy(&deliveries[i * n], &m->calls.deliveries[i * m->n], m->n * sizeof *deliveries);
    free(m->calls.deliveries);
    m->calls.deliveries = deliveries;
    m->n = n;
    return true;
}

/* ---- the change ---- */

/* The next TICK gives up the deliveries, since TICK can spread many actions over several steps. */
static void member_remove(struct zn_mesh *m, int peer)
{
    struct zn_peer *p = &m->peers[peer];
    zn_link_disable(m, peer);
    zn_dedup_disown(m, peer);
    zn_peer_set_state(m, peer, ZMQNET_STATE_DOWN, ZMQNET_CAUSE_REMOVED);
    p->incarnation = 0;
    p->name = NULL;
    zn_timer_set(&m->heap, &p->timer, m->now_us);
}

/* How many replicas of the new file intersect every majority of the previous one. */
static uint32_t intersecting_n(const zmqnet_peers *last, const zmqnet_peers *placed)
{
    uint32_t in_both = 0;
    uint32_t last_n = (uint32_t)(last->members_n - last->joining_n);
    uint32_t n = (uint32_t)(placed->members_n - placed->joining_n);
    for (size_t i = 0; i < placed->members_n; i++) {
        const struct zn_peers_replica *replica = &placed->replicas[placed->sorted[i]];
        int p = zmqnet_peers_find(last, replica->owner.name);
        if (p >= 0 && !zn_set_has(&last->unlisted, p) && !last->replicas[p].is_joining &&
            !replica->is_joining)
            in_both++;
    }
    uint32_t need = n - in_both + last_n - last_n / 2;
    return need < n ? need : n;
}

/* In a managed cluster, a client may learn of a replica during a call, and may be left with no
 * other: at the first start of a service, and after a join. */
static void offer_as_coordinator(struct zn_mesh *m, int peer)
{
    for (uint32_t i = 0; i < m->calls.fresh; i++) {
        const struct zn_call *c = &m->calls.at[i];
        if (c->state != ZN_CALL_OPEN || zn_call_delivery(m, c, peer)->name)
            continue;
        *zn_call_sending(m, c, peer) = (struct zn_sending){.sent_us = m->now_us};
        *zn_call_delivery(m, c, peer) = (struct zmqnet_delivery){.name = m->peers[peer].name};
    }
}

static void change(struct zn_mesh *m, const zmqnet_peers *placed)
{
    const zmqnet_peers *before = m->peer_file;
    bool others = before->names_hash != placed->names_hash;
    if (others) {
        m->last_names_hash = before->names_hash;
        m->intersecting_n = intersecting_n(before, placed);
    }
    for (uint32_t p = 0; p < m->n; p++) {
        if (others) /* the rows are about other replicas */
            m->heard[p].at_us = 0;
        if (before->hash != placed->hash)
            m->peers[p].peers_hash = 0;
        if (!m->peers[p].name)
            continue;
        if (strcmp(placed->replicas[p].owner.name, m->peers[p].name) != 0)
            member_remove(m, (int)p);
        else if (strcmp(before->replicas[p].endpoint, placed->replicas[p].endpoint) != 0)
            zn_link_relocated(m, (int)p);
    }
    m->peer_file = placed;
    m->members_n = (uint32_t)placed->members_n;
    for (uint32_t p = 0; p < m->n; p++)
        if (!m->peers[p].name && placed->replicas[p].shown.name) {
            zn_peer_open(m, (int)p, zn_reconfigure_intern_name(m, placed->replicas[p].owner.name));
            if (zn_is_client(m) && placed->managed.is_on)
                offer_as_coordinator(m, (int)p);
        }
    zn_peers_drop(&before);
    zn_reconfigure_dial(m);
    if (!zn_is_client(m))
        zn_link_announce_config(m);
    for (uint32_t p = 0; p < m->n; p++) /* as in member_remove() */
        if (zn_is_unlisted(m, (int)p) && m->peers[p].deliveries.tail != ZN_NONE)
            zn_timer_set(&m->heap, &m->peers[p].timer, m->now_us);
}

enum zn_update_fault zn_reconfigure_apply(struct zn_mesh *m, struct zn_update *u)
{
    uint32_t n = m->n;
    enum zn_update_fault fault = check(m, u);
    if (fault == ZN_UPDATE_TAKEN)
        fault = assign_slots(m, u, &n);
    if (fault != ZN_UPDATE_TAKEN)
        return fault;
    if (n > m->n && !rows_grow(m, n)) {
        zn_peers_drop(&u->placed);
        return refuse(u, ZN_UPDATE_NO_MEMORY, "");
    }
    change(m, u->placed);
    return ZN_UPDATE_TAKEN;
}
