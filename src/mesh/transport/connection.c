/* SPDX-License-Identifier: MIT */
/* The life cycle, role and memory of a connection, whoever is on the other side. */
#include "mesh/transport/connection.h"

#include <assert.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>

#include "mesh/core/limits.h"
#include "mesh/transport/chunks.h"
#include "mesh/transport/internal.h"
#include "mesh/transport/limits.h"
#include "mesh/transport/output.h"
#include "os/poller.h"
#include "os/socket.h"

static_assert(ZN_CONNECTION_BITS + ZN_ENVELOPE_BITS == 64, "a return address is full");
static_assert(ZN_CLIENTS_MAX + ZN_UNAUTHENTICATED_MAX + ZN_REPLICA_CONNS_MAX < 1 << ZN_SLOT_BITS,
              "slots fit");

/* ---- path MTU black holes ---- */

#define HEARD_MS 1000u
#define FAR_US 100000u /* a longer round trip leaves time for one retransmission less */

uint64_t *zn_conn_find_black_hole(struct zn_transport *t, const union zn_address *to)
{
    uint64_t owner = zn_address_owner(to);
    for (size_t i = 0; i < ZN_SMALL_PATHS_MAX; i++)
        if (t->black_holes[i] == owner)
            return &t->black_holes[i];
    return NULL;
}

void zn_conn_forget_black_hole(struct zn_transport *t, const union zn_address *to)
{
    uint64_t *entry = zn_conn_find_black_hole(t, to);
    if (entry)
        *entry = 0;
    for (uint32_t i = 0; i < t->slots_used; i++)
        if (zn_address_owner(&t->conns[i].address) == zn_address_owner(to))
            t->conns[i].output.small = false;
}

/* A tunnel or firewall may silently drop large packets (a path MTU black hole, RFC 2923). TCP then
 * retransmits the first large segment forever, while small ones arrive, or at least the other side
 * is heard. A partition may look the same: the next dial, or mtu_probe.h, then shows the
 * difference. Returns whether this connection is affected, and remembers the path.
 * `closing`: the connection is being closed anyway. */
static bool detect_black_hole(struct zn_transport *t, const struct zn_conn *c, bool closing)
{
    const struct zn_tcp_info info = zn_socket_info(c->fd);
    uint32_t retransmits = info.retransmits + (info.rtt_us > FAR_US);
    if (retransmits < (closing ? 2u : 3u))
        return false;
    uint64_t small_bytes = (uint64_t)info.unacked_segments * ZN_SMALL_SEGMENT_BYTES;
    bool large = zn_socket_unacked_bytes(c->fd) > info.unsent_bytes + small_bytes;
    bool heard = info.last_data_ms < HEARD_MS || info.last_ack_ms < HEARD_MS;
    bool dials_again = closing && c->peer >= 0;
    if (info.sacked_segments == 0 && !(large && (heard || dials_again)))
        return false;
    uint64_t owner = zn_address_owner(&c->address);
    if (!zn_conn_find_black_hole(t, &c->address))
        t->black_holes[t->black_holes_n++ % ZN_SMALL_PATHS_MAX] = owner;
    for (uint32_t i = 0; i < t->slots_used; i++) /* the other side may have dialled again already */
        t->conns[i].output.small |= zn_address_owner(&t->conns[i].address) == owner;
    return true;
}

/* The large segments stay lost, so the connection must be replaced. RST tells the peer at once. */
void zn_conn_check_black_hole(struct zn_transport *t, struct zn_conn *c)
{
    if (!detect_black_hole(t, c, false))
        return;
    zn_socket_reset_on_close(c->fd);
    zn_socket_shutdown(c->fd, SHUT_RDWR);
}

/* ---- open and close ---- */

void zn_conn_options(int fd)
{
    static const struct {
        int level, name, value;
    } options[] = {
        {SOL_SOCKET, SO_REUSEADDR, 1},          {SOL_SOCKET, SO_KEEPALIVE, 1},
        {IPPROTO_TCP, TCP_NODELAY, 1},          {IPPROTO_TCP, TCP_KEEPIDLE, 15},
        {IPPROTO_TCP, TCP_KEEPINTVL, 5},        {IPPROTO_TCP, TCP_KEEPCNT, 3},
        {IPPROTO_TCP, TCP_USER_TIMEOUT, 30000},
    };
    for (size_t i = 0; i < sizeof options / sizeof options[0]; i++)
        zn_socket_option(fd, options[i].level, options[i].name, options[i].value);
}

void zn_conn_set_role(struct zn_transport *t, struct zn_conn *c, enum zn_role role)
{
    struct zn_chain chain = ZN_CHAIN(t->conns, links);
    if (c->role == role)
        return;
    if (c->role == ZN_ROLE_UNAUTHENTICATED)
        zn_list_remove(&t->unauthenticated, chain, zn_conn_slot(c->number));
    if (role == ZN_ROLE_UNAUTHENTICATED)
        zn_list_append(&t->unauthenticated, chain, zn_conn_slot(c->number));
    if (c->role == ZN_ROLE_CLIENT)
        zn_quota_release(&t->clients, c->bucket, 1);
    if (role == ZN_ROLE_CLIENT)
        zn_quota_charge(&t->clients, c->bucket, 1);
    t->roles[c->role]--;
    t->roles[role]++;
    c->role = role;
    zn_conn_charge(t, c);
}

static uint32_t slot_alloc(struct zn_transport *t)
{
    uint32_t slot = t->free.head;
    if (slot != ZN_LIST_NONE)
        zn_list_remove(&t->free, ZN_CHAIN(t->conns, links), slot);
    else if (t->slots_used < t->slots_max)
        slot = t->slots_used++;
    return slot;
}

struct zn_conn *zn_conn_open(struct zn_transport *t, int fd, int peer,
                             const union zn_address *address)
{
    uint32_t slot = slot_alloc(t);
    if (slot == ZN_LIST_NONE) {
        zn_socket_close(fd);
        return NULL;
    }
    bool dialled = peer >= 0;
    struct zn_conn *c = &t->conns[slot];
    assert(c->state == ZN_CONN_FREE);
    uint64_t generation = (c->number >> ZN_SLOT_BITS) + 1;
    if (generation >> (ZN_CONNECTION_BITS - ZN_SLOT_BITS))
        generation = 1;
    *c = (struct zn_conn){
        .state = dialled ? ZN_CONN_CONNECTING : ZN_CONN_HANDSHAKE,
        .number = generation << ZN_SLOT_BITS | slot,
        .fd = fd,
        .peer = peer,
        .delimit = dialled,
        .dirty = c->dirty, /* the slot may still be in that list */
        .address = *address,
        .bucket = zn_quota_bucket(&t->quota_hash, zn_address_owner(address)),
    };
    c->output.small = !dialled && zn_conn_find_black_hole(t, address);
    zn_conn_set_role(t, c, dialled ? ZN_ROLE_REPLICA : ZN_ROLE_UNAUTHENTICATED);
    zn_timer_init(&c->timer, slot);
    uint64_t timeout_us = dialled ? ZN_CONNECT_US : ZN_HANDSHAKE_US;
    zn_timer_set(&t->timers, &c->timer, t->now_us + timeout_us);

    struct epoll_event event = {.events = dialled ? EPOLLOUT : EPOLLIN, .data.u64 = slot};
    c->events = event.events;
    if (zn_poller_control(t->epoll_fd, EPOLL_CTL_ADD, fd, &event) == 0)
        return c;
    zn_conn_close(t, c);
    return NULL;
}

void zn_conn_clear_readable(struct zn_transport *t, struct zn_conn *c)
{
    struct zn_receiver *r = &t->readers[c->bucket];
    if (!c->readable)
        return;
    c->readable = false;
    zn_list_remove(&r->conns, ZN_CHAIN(t->conns, reading), zn_conn_slot(c->number));
    if (r->conns.head == ZN_LIST_NONE)
        zn_list_remove(&t->reading, ZN_CHAIN(t->readers, links), c->bucket);
}

static void discard_deferred(struct zn_deferred *deferred)
{
    for (struct zn_deferred_message *m = deferred->first, *next; m; m = next) {
        next = m->next;
        free(m);
    }
    *deferred = (struct zn_deferred){};
}

void zn_conn_close(struct zn_transport *t, struct zn_conn *c)
{
    assert(c->state != ZN_CONN_FREE);
    /* close() is not enough: a child that has just been forked may still hold the connection. */
    zn_poller_control(t->epoll_fd, EPOLL_CTL_DEL, c->fd, NULL);
    zn_socket_close(c->fd);
    zn_timer_clear(&t->timers, &c->timer);
    zn_curve_end(&c->curve);
    t->load_bytes += c->charged;
    free(c->held);
    discard_deferred(&c->deferred);
    zn_envelopes_free(&c->envelopes);
    zn_chunks_free(&c->chunks);
    zn_output_clear(&c->output);
    zn_conn_set_role(t, c, ZN_ROLE_NONE);
    zn_conn_clear_readable(t, c);
    c->state = ZN_CONN_FREE;
    zn_list_insert(&t->free, ZN_CHAIN(t->conns, links), zn_conn_slot(c->number), t->free.head);
}

void zn_conn_lost(struct zn_transport *t, struct zn_conn *c)
{
    bool open = c->state == ZN_CONN_OPEN;
    assert(!zn_conn_is_dial_attempt(c));
    (void)detect_black_hole(t, c, true);
    zn_conn_close(t, c);
    if (open)
        zn_sink_emit(t, (struct zn_event){.type = ZN_EV_CLOSED, .connection = c->number});
}

void zn_conn_linger(struct zn_transport *t, struct zn_conn *c, bool silent)
{
    (void)detect_black_hole(t, c, true);
    c->state = ZN_CONN_LINGERING;
    c->silent = silent;
    free(c->held);
    c->held = NULL;
    c->held_bytes = 0;
    c->held_capacity = 0;
    discard_deferred(&c->deferred);
    zn_envelopes_free(&c->envelopes);
    zn_chunks_free(&c->chunks);
    if (silent)
        zn_output_clear(&c->output);
    zn_timer_set(&t->timers, &c->timer, t->now_us + ZN_CONN_LINGER_US);
    zn_conn_dirty(t, c);
}

/* A sign of life: the other side is sending a long message, or reading one. */
static void emit_progress(struct zn_transport *t, const struct zn_conn *c)
{
    if (c->role == ZN_ROLE_REPLICA && c->state == ZN_CONN_OPEN)
        zn_sink_emit(t, (struct zn_event){.type = ZN_EV_PROGRESS, .connection = c->number});
}

/* A proxy may have buffered the whole message, so that without our PINGs the sender would see no
 * progress until we have read it all. */
void zn_conn_report_progress(struct zn_transport *t, struct zn_conn *c)
{
    if (c->state == ZN_CONN_OPEN && c->zmtp.knows_ping && t->now_us - c->pinged_us >= ZN_PING_US) {
        c->pinged_us = t->now_us;
        zn_zmtp_ping(&c->zmtp, &t->input);
        zn_conn_answer(t, c);
    }
    emit_progress(t, c);
}

void zn_conn_refused(struct zn_transport *t, const struct zn_conn *c, enum zn_refusal why)
{
    char text[ZN_ADDRESS_TEXT_MAX];
    zn_sink_emit(t, (struct zn_event){.type = ZN_EV_COUNT,
                                      .counter = zn_counter_of(why),
                                      .address = zn_address_text(&c->address, text)});
}

/* ---- memory ---- */

bool zn_conn_charge(struct zn_transport *t, struct zn_conn *c)
{
    size_t bytes = c->held_capacity + c->output.memory + zn_envelopes_memory(&c->envelopes);
    bytes += c->deferred.memory;
    if (c->role == ZN_ROLE_NONE || c->role == ZN_ROLE_REPLICA)
        bytes = 0;
    assert(t->client_bytes >= c->charged);
    t->client_bytes += bytes - c->charged;
    c->charged = bytes;
    size_t bytes_max = t->client_bytes_max;
    if (bytes <= ZN_CLIENT_QUOTA_BYTES)
        bytes_max += zn_scaled_bytes(t->scale, ZN_SIZE_CLIENT_ALLOWANCES);
    return bytes == 0 || t->client_bytes <= bytes_max;
}

struct zn_chunks *zn_conn_chunks(struct zn_conn *c)
{
    if (!c->chunks)
        c->chunks = zn_chunks_new();
    return c->chunks;
}

/* ---- output ---- */

void zn_conn_abort(struct zn_conn *c)
{
    zn_output_clear(&c->output);
    zn_socket_shutdown(c->fd, SHUT_RDWR);
}

void zn_conn_dirty(struct zn_transport *t, struct zn_conn *c)
{
    if (c->role != ZN_ROLE_REPLICA)
        zn_conn_charge(t, c);
    if (c->dirty)
        return;
    assert(t->dirty_n < t->slots_max);
    t->dirty[t->dirty_n++] = zn_conn_slot(c->number);
    c->dirty = true;
}

void zn_conn_answer(struct zn_transport *t, struct zn_conn *c)
{
    uint8_t *out = zn_output_reserve(&c->output, t->input.bytes);
    if (!out) { /* the other side would wait for the answer, or see a gap in the nonces */
        zn_conn_abort(c);
        return;
    }
    memcpy(out, t->input.data, t->input.bytes);
    zn_output_add(&c->output, t->input.bytes);
    zn_conn_dirty(t, c);
    emit_progress(t, c); /* a PING says that a long frame is arriving */
}
