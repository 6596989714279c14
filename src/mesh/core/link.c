/* SPDX-License-Identifier: MIT */
/*
 * The single connection between two replicas.
 *
 * Both sides dial until there is a connection. The dialling side sends a HELLO, and the HELLO of
 * the other side is the answer that opens the link. Each HELLO has a number that grows within an
 * incarnation, and a secret sent only to the address in the peers file.
 *
 *  1. A HELLO is old if its number is not above the last number of the incarnation. An old HELLO is
 *     ignored.
 *  2. Not connected, and our own HELLO is not sent: accept, and stop dialling.
 *  3. Our own HELLO is sent: the connection dialled by the first name in the alphabet stays. The
 *     second name accepts, and closes the other connection. The first name keeps the other HELLO
 *     waiting, and accepts if our own HELLO fails or takes a second.
 *  4. Connected with the same incarnation: the peer has lost the connection, so the new connection
 *     replaces the old.
 *  5. Connected with another incarnation: the new HELLO waits, and a ping is sent on the present
 *     connection. A pong means that two processes use one name, so the new HELLO is refused. If the
 *     present connection is lost or silent, the new HELLO is accepted.
 *  6. A HELLO is accepted if a key proves the peer's name. Without keys, a HELLO is accepted only
 *     if it echoes our secret: only a process that listens at the peer's address can know it. Any
 *     other HELLO waits. We dial the peer's address and send our own HELLO there, with our secret
 *     and the secret of the waiting HELLO. If the dial fails, the waiting HELLO is refused, so that
 *     both sides know why the link is down.
 *  7. After BYE no HELLO is answered.
 *  8. After many HELLOs of a peer in one second, the next one waits for the end of our own dial. So
 *     a peer that connects repeatedly does not fill the log.
 *
 * A client dials its links. The legacy program knows no HELLO: each side dials for its own requests
 * (legacy.c).
 */
#include "mesh/core/link.h"

#include <assert.h>
#include <string.h>

#include "base/units.h"
#include "mesh/core/actions.h"
#include "mesh/core/crashes.h"
#include "mesh/core/delivery.h"
#include "mesh/core/failure_detector.h"
#include "mesh/core/handshake.h"
#include "mesh/core/internal.h"
#include "mesh/core/limits.h"
#include "mesh/core/peer.h"
#include "mesh/core/reachability.h"

/* Per peer and second: dials and HELLOs triggered by unproven HELLOs. */
#define DIAL_BACKS_MAX 10
/* Per peer and second: HELLOs accepted immediately, each of which is logged. */
#define ACCEPTED_MAX 10

#define NEVER_US (UINT64_MAX / 2)

#define TO(state) (1u << ZN_LINK_##state)
static const unsigned transitions[ZN_LINK_STATES] = {
    [ZN_LINK_IDLE] = TO(DIALLING),
    [ZN_LINK_DIALLING] = TO(HELLO_SENT) | TO(OPEN) | TO(IDLE),
    [ZN_LINK_HELLO_SENT] = TO(DIALLING) | TO(OPEN) | TO(IDLE),
    [ZN_LINK_OPEN] = TO(DIALLING) | TO(OPEN) | TO(IDLE),
};

/* ---- the failure detector of a large mesh ---- */

/* If all replicas pinged each other often, pings would grow quadratically. So a replica of a large
 * mesh pings most peers rarely, and only ZN_WATCHED of them often. One that finds a peer silent
 * asks all others to probe it, as in SWIM (Das, Gupta and Motivala, 2002). Each trusts only its own
 * pings.
 *
 * Replicas with similar names often share a failure domain. So the first watched peers are about a
 * third of the way forward and back in the ring of sorted names. They watch this replica too. */
static bool watch_is_needed(const struct zn_mesh *m)
{
    return !zn_is_client(m) && zn_idle_us(m->n) > ZN_WATCH_US;
}

/* The connected peers to ping often. Empty in a small mesh, where all are. */
static struct zn_set watch_choose(const struct zn_mesh *m)
{
    const uint8_t *sorted = m->peer_file->sorted;
    uint32_t n = m->members_n;
    uint32_t at = 0;
    struct zn_set watched = {0};
    if (!watch_is_needed(m))
        return watched;
    while (at + 1 < n && sorted[at] != m->self) /* an unlisted member is not in the ring */
        at++;
    const uint32_t offsets[] = {0, n / 3 + 1, n - n / 3 - 1};
    for (uint32_t i = 1; i < n + 3 && zn_set_count(&watched) < ZN_WATCHED; i++) {
        int peer = sorted[(at + offsets[i % 3] + i / 3) % n];
        const struct zn_link *link = &m->peers[peer].link;
        if (link->state == ZN_LINK_OPEN && !link->legacy)
            zn_set_add(&watched, peer);
    }
    return watched;
}

/* ---- the ping timer ---- */

static bool is_answer_due(const struct zn_peer *p)
{
    return p->link.legacy ? p->link.legacy_inflight > 0 : p->inflight_n + p->queue.n > 0;
}

/* The legacy program knows no ping. */
static uint64_t idle_us(const struct zn_mesh *m, const struct zn_peer *p)
{
    if (p->link.legacy)
        return NEVER_US;
    if (m->now_us < p->polled_until_us)
        return ZN_PING_US;
    return zn_set_has(&m->watched, (int)(p - m->peers)) ? ZN_WATCH_US : zn_idle_us(m->n);
}

/* Only then does the failure detector run. */
static bool is_connected(const struct zn_peer *p)
{
    return p->link.state == ZN_LINK_HELLO_SENT || p->link.state == ZN_LINK_OPEN;
}

static void arm(struct zn_mesh *m, int peer)
{
    struct zn_peer *p = &m->peers[peer];
    uint64_t at_us = zn_failure_detector_next_us(&p->detector, is_answer_due(p), idle_us(m, p));
    if (is_connected(p) && at_us < NEVER_US)
        zn_timer_set(&m->heap, &p->timer, at_us);
    else
        zn_timer_clear(&m->heap, &p->timer);
}

/* A peer that we watch from now on may have been pinged long ago. */
static void watch(struct zn_mesh *m)
{
    const struct zn_set watched = watch_choose(m);
    const struct zn_set more = zn_set_minus(watched, m->watched);
    m->watched = watched;
    ZN_SET_EACH (peer, &more)
        arm(m, peer);
}

/* ---- states ---- */

/* Closes the old connection, unless `connection` is the same. */
static void set_state(struct zn_mesh *m, int peer, enum zn_link_state to, zn_connection connection)
{
    struct zn_peer *p = &m->peers[peer];
    zn_connection before = m->link_connections[peer];
    assert(transitions[p->link.state] & (1u << to));
    if (p->link.state == ZN_LINK_DIALLING && to != ZN_LINK_HELLO_SENT)
        zn_actions_emit(m, ZN_ACT_UNDIAL)->peer = peer;
    if (before != 0 && before != connection)
        zn_actions_emit(m, ZN_ACT_DROP)->connection = before;
    m->link_connections[peer] = connection;
    p->link.state = to;
    p->link.drain_ping_seq = 0; /* our next HELLO says so again */
    zn_set_remove(&m->silent, peer);
    watch(m);
}

static void dial(struct zn_mesh *m, int peer, bool at_once)
{
    struct zn_action *a = zn_actions_emit(m, ZN_ACT_DIAL);
    a->peer = peer;
    a->at_once = at_once;
}

/* ---- pings ---- */

void zn_link_expect_answer(struct zn_mesh *m, int peer)
{
    struct zn_peer *p = &m->peers[peer];
    zn_failure_detector_asked(&p->detector, m->now_us);
    if (!zn_timer_is_set(&p->timer) || p->timer.at_us > m->now_us + ZN_PING_US)
        arm(m, peer);
}

void zn_mesh_await_answer(struct zn_mesh *m, int peer, uint64_t until_us)
{
    struct zn_peer *p = &m->peers[peer];
    zn_count(m, ZN_COUNT_messages_out);
    if (until_us <= p->polled_until_us)
        return;
    p->polled_until_us = until_us;
    if (p->timer.at_us > m->now_us + ZN_PING_US)
        arm(m, peer);
}

static struct zn_msg *ping(struct zn_mesh *m, int peer)
{
    struct zn_peer *p = &m->peers[peer];
    struct zn_msg *msg = &zn_actions_send(m, m->link_connections[peer], ZN_BOUNCE, ZN_PING)->msg;
    msg->incarnation = m->incarnation;
    msg->id.seq = ++p->ping_seq;
    msg->closing = m->phase >= ZN_PHASE_DRAINING;
    p->ping_us = m->now_us;
    zn_reachability_attach(m, msg);
    return msg;
}

/* Pings without waiting for the failure detector. */
static struct zn_msg *ping_now(struct zn_mesh *m, int peer)
{
    struct zn_msg *msg = ping(m, peer);
    zn_failure_detector_pinged(&m->peers[peer].detector, m->now_us);
    arm(m, peer);
    return msg;
}

/* A name in `silent` asks the receivers to probe that peer and all that are down for us; "": no
 * probes. */
static void ping_all(struct zn_mesh *m, const char *silent)
{
    for (int p = 0; p < (int)m->n; p++) {
        if (m->peers[p].link.state != ZN_LINK_OPEN || m->peers[p].link.legacy)
            continue;
        struct zn_msg *msg = ping_now(m, p);
        msg->target = silent;
    }
}

void zn_link_announce_drain(struct zn_mesh *m, int peer)
{
    struct zn_peer *p = &m->peers[peer];
    if (p->link.state == ZN_LINK_HELLO_SENT) {
        p->link.drain_ping_seq = p->ping_seq + 1; /* sent after the answer to our HELLO */
    } else if (p->link.state == ZN_LINK_OPEN && !p->link.legacy) {
        ping_now(m, peer);
        p->link.drain_ping_seq = p->ping_seq;
    }
}

/* ---- the rules ---- */

static void open_on(struct zn_mesh *m, int peer, zn_connection connection, uint64_t incarnation,
                    uint64_t number, bool closing)
{
    struct zn_peer *p = &m->peers[peer];
    assert(connection != 0);
    set_state(m, peer, ZN_LINK_OPEN, connection);
    p->link.number = number;
    p->link.waiting.from = 0;
    struct zn_action *a = zn_actions_emit(m, ZN_ACT_PROVE);
    a->peer = peer;
    a->connection = connection;
    zn_failure_detector_start(&p->detector, m->now_us, false);
    arm(m, peer);
    zn_peer_up(m, peer, incarnation, closing);
}

static void accept_waiting(struct zn_mesh *m, int peer)
{
    struct zn_hello w = m->peers[peer].link.waiting;
    assert(w.from != 0);
    m->peers[peer].abilities = w.abilities;
    m->peers[peer].link.legacy = 0;
    m->peers[peer].link.echoed_secret = w.secret; /* for our next HELLO, after a disconnect */
    open_on(m, peer, zn_return_connection(w.from), w.incarnation, w.number, w.closing);
    zn_handshake_accept(m, w.from, peer);
}

/* The HELLO has waited up to a second. Does the peer still answer? */
static void accept_late(struct zn_mesh *m, int peer)
{
    accept_waiting(m, peer);
    ping_now(m, peer);
}

static void refuse_waiting(struct zn_mesh *m, int peer, enum zmqnet_cause cause)
{
    struct zn_peer *p = &m->peers[peer];
    assert(p->link.waiting.from != 0);
    zn_handshake_refuse(m, p->link.waiting.from, p->name, peer, cause);
    p->link.waiting.from = 0;
}

/* Rate-limited, since anybody can send unproven HELLOs. */
static bool may_dial_back(struct zn_mesh *m, struct zn_link *link)
{
    return zn_rate_limit_allow(m, &link->dial_backs, DIAL_BACKS_MAX);
}

/* Rule 6: our own HELLO has to echo the peer's secret. */
static void send_hello_with_secret(struct zn_mesh *m, int peer)
{
    struct zn_link *link = &m->peers[peer].link;
    if (link->echoed_secret == link->waiting.secret)
        return;
    if (!link->waiting.proven && !may_dial_back(m, link))
        return;
    link->echoed_secret = link->waiting.secret;
    zn_handshake_begin(m, peer);
}

/* Decides about the waiting HELLO, on arrival and when the state of the link changes. */
static void consider_waiting(struct zn_mesh *m, int peer)
{
    struct zn_peer *p = &m->peers[peer];
    struct zn_hello *w = &p->link.waiting;
    if (w->from == 0)
        return;
    switch (p->link.state) {
    case ZN_LINK_DIALLING:
        if (w->proven && zn_rate_limit_allow(m, &p->link.accepted, ACCEPTED_MAX)) /* rule 8 */
            accept_waiting(m, peer);                                              /* rule 2 */
        else if (!w->proven && may_dial_back(m, &p->link))
            dial(m, peer, true); /* rule 6 */
        return;
    case ZN_LINK_HELLO_SENT:
        if (w->proven && strcmp(p->name, m->self_name) < 0)
            accept_waiting(m, peer); /* rule 3 */
        else
            send_hello_with_secret(m, peer);
        return;
    case ZN_LINK_OPEN:
        if (w->incarnation != p->incarnation) {
            ping_now(m, peer); /* rule 5 */
        } else if (w->proven) {
            accept_waiting(m, peer); /* rule 4 */
        } else {
            w->from = 0; /* a connected incarnation knows our secret */
        }
        return;
    case ZN_LINK_IDLE:
    case ZN_LINK_STATES: assert(false);
    }
}

static void forget_waiting(struct zn_mesh *m, zn_connection connection)
{
    for (uint32_t p = 0; p < m->n; p++)
        if (zn_return_connection(m->peers[p].link.waiting.from) == connection)
            m->peers[p].link.waiting.from = 0;
}

void zn_link_hello(struct zn_mesh *m, int peer, zn_return_address from, const struct zn_msg *msg,
                   bool proven)
{
    struct zn_peer *p = &m->peers[peer];
    struct zn_hello *w = &p->link.waiting;
    proven = proven || msg->secret_heard == p->link.secret;
    bool waits = w->from != 0 && w->proven; /* only a proven HELLO replaces a proven HELLO */
    if ((msg->incarnation == p->incarnation && msg->id.seq <= p->link.number) ||
        (waits && msg->incarnation == w->incarnation && msg->id.seq <= w->number))
        return; /* rule 1 */
    if (waits && !proven)
        return;
    zn_handshake_record(m, peer, msg, proven);
    forget_waiting(m, zn_return_connection(from)); /* under another name */
    *w = (struct zn_hello){
        .from = from,
        .incarnation = msg->incarnation,
        .number = msg->id.seq,
        .secret = msg->secret,
        .abilities = msg->abilities,
        .proven = proven,
        .closing = msg->closing,
        .ping_seq = p->ping_seq + 1,
    };
    consider_waiting(m, peer);
}

/* ---- our dial ---- */

/* Without a connection both sides dial. */
static void dial_again(struct zn_mesh *m, int peer)
{
    set_state(m, peer, ZN_LINK_DIALLING, 0);
    arm(m, peer);
    dial(m, peer, false);
}

void zn_link_enable(struct zn_mesh *m, int peer)
{
    if (m->peers[peer].link.state == ZN_LINK_IDLE)
        dial_again(m, peer);
}

void zn_link_disable(struct zn_mesh *m, int peer)
{
    if (m->peers[peer].link.waiting.from != 0)
        refuse_waiting(m, peer, ZMQNET_CAUSE_UNLISTED);
    if (m->peers[peer].link.state != ZN_LINK_IDLE)
        set_state(m, peer, ZN_LINK_IDLE, 0);
}

void zn_link_relocated(struct zn_mesh *m, int peer)
{
    if (m->peers[peer].link.state == ZN_LINK_DIALLING)
        dial(m, peer, true);
}

void zn_link_announce_config(struct zn_mesh *m)
{
    watch(m);
    ping_all(m, "");
}

void zn_link_dialled(struct zn_mesh *m, int peer, zn_connection connection)
{
    struct zn_peer *p = &m->peers[peer];
    if (p->link.state != ZN_LINK_DIALLING) {
        zn_actions_emit(m, ZN_ACT_DROP)->connection = connection;
        return;
    }
    set_state(m, peer, ZN_LINK_HELLO_SENT, connection);
    zn_failure_detector_start(&p->detector, m->now_us, true);
    arm(m, peer);
    if (p->link.waiting.from != 0)
        p->link.echoed_secret = p->link.waiting.secret;
    p->link.legacy = 0;
    zn_handshake_begin(m, peer);
}

/* The dial has failed. Cause NONE: the peer keeps its state. */
static void dial_failed(struct zn_mesh *m, int peer, enum zmqnet_cause cause)
{
    struct zn_peer *p = &m->peers[peer];
    struct zn_hello *w = &p->link.waiting;
    if (w->from != 0 && w->proven) {
        accept_late(m, peer); /* rule 3 */
        return;
    }
    if (cause == ZMQNET_CAUSE_REFUSED)
        zn_crashes_refused(m, peer, p->link.state == ZN_LINK_HELLO_SENT);
    if (p->link.state == ZN_LINK_HELLO_SENT)
        dial_again(m, peer);
    if (cause != ZMQNET_CAUSE_NONE)
        zn_peer_change(m, peer, ZMQNET_STATE_DOWN, cause);
    if (w->from == 0)
        return;
    /* The first attempt may have begun before the peer was reachable. */
    w->failed_dials++;
    if (w->failed_dials > 1)
        refuse_waiting(m, peer, ZMQNET_CAUSE_ONE_WAY); /* rule 6 */
    else if (may_dial_back(m, &p->link))
        dial(m, peer, true);
}

void zn_link_dial_failed(struct zn_mesh *m, int peer, enum zmqnet_cause cause)
{
    if (m->peers[peer].link.state == ZN_LINK_DIALLING)
        dial_failed(m, peer, cause);
}

void zn_link_answered(struct zn_mesh *m, int peer, const struct zn_msg *msg)
{
    const struct zn_peer *p = &m->peers[peer];
    assert(p->link.state == ZN_LINK_HELLO_SENT);
    enum zmqnet_cause fault = zn_handshake_check(m, peer, msg, true);
    if (fault == ZMQNET_CAUSE_NONE || fault == ZMQNET_CAUSE_ONE_WAY)
        zn_handshake_record(m, peer, msg, true);
    if (fault == ZMQNET_CAUSE_NONE) {
        bool hello_predates_drain = p->link.drain_ping_seq != 0; /* and so did not say `closing` */
        open_on(m, peer, m->link_connections[peer], msg->incarnation, msg->id.seq, msg->closing);
        if (m->limits.is_relayed && (msg->abilities & ZN_ABILITY_RELAYS))
            m->crashes.relay = msg->incarnation;
        if (hello_predates_drain)
            zn_link_announce_drain(m, peer);
        return;
    }
    zn_count(m, ZN_COUNT_hello_refused);
    if (fault == ZMQNET_CAUSE_CLASH)
        zn_actions_notify_peer(m, ZN_NOTIFICATION_NAME_CLASH, peer, fault)->state =
            ZMQNET_STATE_DOWN;
    else if (p->state != ZMQNET_STATE_DOWN || p->cause != fault)
        zn_actions_notify_peer(m, ZN_NOTIFICATION_HELLO_REFUSED, peer, fault);
    dial_failed(m, peer, fault);
}

void zn_link_legacy(struct zn_mesh *m, int peer, zn_return_address from)
{
    if (zn_is_client(m)) { /* the program would take a SUBMIT for a message of its own clients */
        dial_failed(m, peer, ZMQNET_CAUSE_LEGACY);
        return;
    }
    m->peers[peer].link.legacy = from;
    m->peers[peer].link.legacy_inflight = 0;
    open_on(m, peer, m->link_connections[peer], zn_rand_u64(&m->rand) | 1, 0, false);
}

/* ---- disconnects ---- */

int zn_link_find(const struct zn_mesh *m, zn_connection connection)
{
    for (uint32_t p = 0; p < m->n; p++)
        if (m->link_connections[p] == connection)
            return (int)p;
    return -1;
}

void zn_link_closed(struct zn_mesh *m, zn_connection connection)
{
    int peer = zn_link_find(m, connection);
    if (peer < 0) {
        forget_waiting(m, connection);
        return;
    }
    m->link_connections[peer] = 0;
    if (m->peers[peer].link.state == ZN_LINK_HELLO_SENT) {
        dial_failed(m, peer, ZMQNET_CAUSE_NONE);
        return;
    }
    dial_again(m, peer);
    if (zn_peer_answers(&m->peers[peer]))
        zn_peer_change(m, peer, ZMQNET_STATE_CONNECTING, ZMQNET_CAUSE_RESET);
    consider_waiting(m, peer);
}

void zn_link_bye(struct zn_mesh *m, int peer)
{
    m->peers[peer].left = true;
    dial_again(m, peer);
    zn_peer_change(m, peer, ZMQNET_STATE_DOWN, ZMQNET_CAUSE_LEFT);
    consider_waiting(m, peer);
}

/* A client says BYE to each coordinator that it has used. One of them would then refuse as too old
 * a message that another is still passing on, so the BYE says how long that may go on. */
void zn_link_send_byes(struct zn_mesh *m)
{
    uint64_t linger_us = 0;
    if (zn_set_count(&m->submitted) > 1 && m->now_us < m->stragglers_until_us)
        linger_us = m->stragglers_until_us - m->now_us;
    for (int p = 0; p < (int)m->n; p++) {
        const struct zn_link *link = &m->peers[p].link;
        zn_timer_clear(&m->heap, &m->peers[p].timer);
        if (link->state == ZN_LINK_OPEN && !link->legacy &&
            (!zn_is_client(m) || zn_set_has(&m->submitted, p))) {
            struct zn_action *bye = zn_actions_send(m, m->link_connections[p], ZN_BOUNCE, ZN_BYE);
            bye->msg.incarnation = m->incarnation;
            bye->msg.budget_ms = (uint32_t)((linger_us + ZN_MS - 1) / ZN_MS);
        }
    }
}

/* ---- failure detection ---- */

void zn_link_heard(struct zn_mesh *m, int peer)
{
    struct zn_peer *p = &m->peers[peer];
    zn_failure_detector_heard(&p->detector, m->now_us);
    if (p->state != ZMQNET_STATE_UP && p->state != ZMQNET_STATE_CLOSING)
        zn_peer_set_state(m, peer, ZMQNET_STATE_UP, p->path);
}

/* Progress counts as a sign of life, since a PING or PONG may be queued behind a long message. That
 * includes the PONG that confirms our shutdown. */
void zn_link_progress(struct zn_mesh *m, zn_connection connection)
{
    int peer = zn_link_find(m, connection);
    if (peer < 0 || m->peers[peer].link.state != ZN_LINK_OPEN)
        return;
    zn_link_heard(m, peer);
    if (m->peers[peer].link.drain_ping_seq != 0)
        zn_timer_set(&m->heap, &m->drain.timer, m->now_us + ZN_SHUTDOWN_ACK_US);
}

/* In a large mesh the two sides alternate: after the peer's ping, ours is due slightly before its
 * next. */
void zn_link_pinged(struct zn_mesh *m, int peer)
{
    struct zn_peer *p = &m->peers[peer];
    if (watch_is_needed(m))
        p->detector.pinged_us = m->now_us - idle_us(m, p) / 8;
    arm(m, peer);
}

static void probe(struct zn_mesh *m, int peer)
{
    struct zn_peer *p = &m->peers[peer];
    if (p->link.state != ZN_LINK_OPEN || p->link.legacy)
        return;
    p->suspected_us = m->now_us;
    if (p->detector.unanswered == 0)
        ping_now(m, peer);
}

void zn_link_probe_suspects(struct zn_mesh *m, int from, const char *silent)
{
    int named = zmqnet_peers_find(m->peer_file, silent);
    for (int p = 0; p < (int)m->n; p++)
        if (p == named || m->heard[from].connections[p].state == ZMQNET_STATE_DOWN)
            probe(m, p);
}

/* At most once a second, since an overloaded mesh has many silent peers. */
static void report_silent(struct zn_mesh *m)
{
    int peer = zn_set_next(&m->silent, 0);
    if (peer < 0 || !zn_rate_limit_allow(m, &m->silent_reports, 1))
        return;
    ping_all(m, m->peers[peer].name);
    m->silent = (struct zn_set){0};
}

void zn_link_pong(struct zn_mesh *m, int peer, const struct zn_msg *msg)
{
    struct zn_peer *p = &m->peers[peer];
    const struct zn_hello *w = &p->link.waiting;
    if (msg->id.seq > p->ping_seq) {
        zn_count_bad(m, ZN_COUNT_unasked_reply, peer);
        return;
    }
    if (msg->id.seq == p->ping_seq) {
        uint32_t us = (uint32_t)(m->now_us - p->ping_us);
        p->rtt_us = p->rtt_us ? p->rtt_us - p->rtt_us / 8 + us / 8 : us;
    }
    if (msg->id.seq >= p->link.drain_ping_seq)
        p->link.drain_ping_seq = 0;
    if (w->from != 0 && msg->id.seq >= w->ping_seq)
        refuse_waiting(m, peer, ZMQNET_CAUSE_CLASH); /* rule 5 */
}

/* Our HELLO, which counts as a ping, has no answer yet. */
static void hello_overdue(struct zn_mesh *m, int peer, enum zn_verdict verdict)
{
    const struct zn_hello *w = &m->peers[peer].link.waiting;
    if (verdict == ZN_VERDICT_DOWN)
        dial_failed(m, peer, ZMQNET_CAUSE_NO_HELLO);
    else if (verdict == ZN_VERDICT_SUSPECT && w->from != 0 && w->proven)
        accept_late(m, peer); /* rule 3 */
}

static void handle_silence(struct zn_mesh *m, int peer, enum zn_verdict verdict)
{
    struct zn_peer *p = &m->peers[peer];
    if (verdict == ZN_VERDICT_DOWN && p->link.legacy) {
        /* A busy legacy program would be as busy on a new connection, so the old connection
         * stays. */
        zn_failure_detector_start(&p->detector, m->now_us, true);
        zn_peer_change(m, peer, ZMQNET_STATE_DOWN, ZMQNET_CAUSE_SILENT);
        return;
    }
    if (verdict == ZN_VERDICT_DOWN) {
        bool others_know = p->suspected_us > p->detector.quiet_us;
        dial_again(m, peer);
        zn_peer_change(m, peer, ZMQNET_STATE_DOWN, ZMQNET_CAUSE_SILENT);
        if (!others_know && watch_is_needed(m))
            zn_set_add(&m->silent, peer);
        consider_waiting(m, peer);
        return;
    }
    if (verdict == ZN_VERDICT_SUSPECT && p->state == ZMQNET_STATE_UP)
        zn_peer_set_state(m, peer, ZMQNET_STATE_SUSPECT, ZMQNET_CAUSE_SILENT);
    if (!p->link.legacy) /* which knows no ping */
        ping(m, peer);
}

void zn_link_tick(struct zn_mesh *m, int peer)
{
    struct zn_peer *p = &m->peers[peer];
    if (!p->name) { /* removed from the peers file */
        zn_delivery_peer_changed(m, peer);
        return;
    }
    if (zn_is_unlisted(m, peer))
        zn_delivery_peer_changed(m, peer);
    if (!is_connected(p)) /* the timer was set for those deliveries alone */
        return;
    enum zn_verdict verdict =
        zn_failure_detector_check(&p->detector, m->now_us, is_answer_due(p), idle_us(m, p));
    if (verdict != ZN_VERDICT_NONE && p->link.state == ZN_LINK_HELLO_SENT)
        hello_overdue(m, peer, verdict);
    else if (verdict != ZN_VERDICT_NONE)
        handle_silence(m, peer, verdict);
    arm(m, peer);
    report_silent(m);
}
