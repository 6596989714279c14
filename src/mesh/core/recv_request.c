/* SPDX-License-Identifier: MIT */
/*
 * Incoming requests: authorization, the handler, and its answers.
 *
 * A REQUEST comes from a peer on the link's connection; a SUBMIT from any client; a message without
 * a kind from the legacy program. Each that may run gets a slot of the dedup table. The handler's
 * result is stored there, whoever asked first, so an id in both a client's SUBMIT and another
 * coordinator's REQUEST runs once.
 *
 * Refusals are answered at once and leave no trace but a count. A refusal says nothing about an
 * earlier attempt of the same request. Answers are sent by the next flush.
 */
#include "mesh/core/recv_request.h"

#include <assert.h>
#include <string.h>

#include "base/id.h"
#include "base/simulation.h"
#include "base/units.h"
#include "mesh/core/actions.h"
#include "mesh/core/call.h"
#include "mesh/core/call_table.h"
#include "mesh/core/dedup.h"
#include "mesh/core/drain.h"
#include "mesh/core/handshake.h"
#include "mesh/core/internal.h"
#include "mesh/core/limits.h"
#include "mesh/core/link.h"
#include "mesh/core/reachability.h"
#include "mesh/core/trace.h"
#include "mesh/wire/log_protocol.h"

static uint64_t served_token(const struct zn_mesh *m, const struct zn_dedup_entry *s)
{
    return (uint64_t)(s->generation & 0x7fffffffu) << 32 | (uint32_t)(s - m->dedup.at);
}

static struct zn_dedup_entry *served_by_token(struct zn_mesh *m, uint64_t token)
{
    uint32_t slot = (uint32_t)token;
    if (slot >= m->dedup.fresh)
        return NULL;
    struct zn_dedup_entry *s = &m->dedup.at[slot];
    bool runs = s->used && s->handler == ZN_HANDLER_RUNS;
    return runs && served_token(m, s) == token ? s : NULL;
}

uint32_t zn_mesh_share(struct zn_mesh *m, uint64_t token)
{
    const struct zn_dedup_entry *s = served_by_token(m, token);
    return s ? s->bucket : (uint32_t)m->self; /* otherwise a call of our own user */
}

struct zn_caller zn_mesh_client(struct zn_mesh *m, uint64_t token)
{
    const struct zn_dedup_entry *s = served_by_token(m, token);
    return s ? s->client : (struct zn_caller){0};
}

uint32_t zn_mesh_owner_bucket(const struct zn_mesh *m, uint64_t owner)
{
    return zn_quota_bucket(&m->quota_hash, owner);
}

uint64_t zn_mesh_budget_us(struct zn_mesh *m, uint64_t token)
{
    const struct zn_dedup_entry *s = served_by_token(m, token);
    if (!s)
        return UINT64_MAX;
    return s->expires_us > m->now_us ? s->expires_us - m->now_us : 0;
}

bool zn_mesh_may_operate(struct zn_mesh *m, uint64_t token)
{
    const struct zn_dedup_entry *s = served_by_token(m, token);
    return s && s->may_operate;
}

bool zn_mesh_admit_query(struct zn_mesh *m, uint64_t token)
{
    const struct zn_dedup_entry *s = served_by_token(m, token);
    struct zn_call *c = s && s->call != ZN_NONE ? &m->calls.at[s->call] : NULL;
    if (!c || c->state != ZN_CALL_SELF)
        return true;
    assert(c->query_bytes == 0);
    uint32_t bytes_max = zn_scaled_bytes(m->limits.scale, ZN_SIZE_CLIENT_QUERIES);
    if (!zn_quota_allows(&m->calls.queries, c->bucket, bytes_max))
        return false;
    c->query_bytes = zn_scaled_bytes(m->limits.scale, ZN_SIZE_CLIENT_CALL_CHARGE) +
                     (uint32_t)zn_blob_bytes(c->spec.body);
    zn_quota_charge(&m->calls.queries, c->bucket, c->query_bytes);
    return true;
}

void zn_recv_request_refuse(struct zn_mesh *m, zn_return_address from, const struct zn_msg *msg,
                            int code)
{
    enum zn_kind kind = msg->kind == ZN_LEGACY ? ZN_LEGACY : ZN_REPLY;
    struct zn_msg *reply = &zn_actions_send(m, from, ZN_ERROR, kind)->msg;
    reply->id = msg->id;
    reply->code = code;
}

/* The origin under which all replicas know a client's request: the client's own, if its HELLO has
 * proved it. Otherwise it is mixed with the owner of the connection, so that others who use the
 * same id do no harm. */
static uint64_t origin_of(const struct zn_principal *who, uint64_t origin)
{
    return origin == who->origin ? origin : zn_id_unproved(who->owner, origin);
}

/* Assigns an id to a message that has none. It cannot be retried, so all earlier ones are
 * finished. */
static struct zmqnet_id id_make(struct zn_mesh *m, struct zn_msg *msg)
{
    msg->low_watermark = m->dedup.anonymous.seq++;
    return m->dedup.anonymous;
}

/* Runs the handler. `peer` is the requesting replica; -1: a client. */
static void run(struct zn_mesh *m, struct zn_dedup_entry *s, const char *from, int peer,
                const struct zn_msg *msg)
{
    bool own = peer >= 0 && s->id.origin == m->peers[peer].incarnation;
    zn_dedup_set_handler(m, s, ZN_HANDLER_RUNS);
    s->traced = msg->channel < ZMQNET_CHANNEL_REPLICAS;
    zn_actions_deliver(m, served_token(m, s), from,
                       own ? ZMQNET_SENDER_REPLICA : ZMQNET_SENDER_CLIENT, s->id, msg->channel,
                       msg->body);
}

static uint64_t budget_us(const struct zn_msg *msg)
{
    uint64_t ms = msg->budget_ms ? msg->budget_ms : ZMQNET_TIMEOUT_MS;
    return (ms < ZMQNET_TIMEOUT_MAX_MS ? ms : ZMQNET_TIMEOUT_MAX_MS) * ZN_MS;
}

static uint32_t attempts_of(const struct zn_msg *msg)
{
    uint32_t attempts = msg->attempts ? msg->attempts : ZMQNET_ATTEMPTS;
    return attempts < ZMQNET_ATTEMPTS_MAX ? attempts : ZMQNET_ATTEMPTS_MAX;
}

/* The slot for a request that may run or has run; NULL: the request was refused. */
static struct zn_dedup_entry *admit(struct zn_mesh *m, zn_return_address from,
                                    const struct zn_msg *msg, struct zmqnet_id id, uint32_t bucket)
{
    struct zn_dedup_entry *s = NULL;
    int rc = ZMQNET_EINCARNATION;
    if (msg->to_incarnation != 0 && msg->to_incarnation != m->incarnation) {
        zn_count(m, ZN_COUNT_wrong_incarnation);
    } else if (id.origin != msg->id.origin && zn_id_needs_proof(msg->id.origin)) {
        zn_count_bad(m, ZN_COUNT_no_hello, -1);
        rc = ZMQNET_EHELLO;
    } else {
        rc = zn_dedup_find(m, id, bucket, msg->low_watermark, &s);
    }
    if (rc == ZN_DEDUP_NEW && ZN_BUGGIFY(NEEDLESS_REFUSAL)) {
        zn_dedup_forget(m, s);
        rc = ZMQNET_EFULL;
    }
    if (rc == ZN_DEDUP_NEW && m->phase >= ZN_PHASE_DRAINING) {
        zn_dedup_forget(m, s);
        zn_count(m, ZN_COUNT_closing);
        rc = ZMQNET_ECLOSED;
    }
    ZN_SOMETIMES(rc == ZMQNET_ETOOOLD, "a request comes below the low watermark");
    if (rc < 0) {
        zn_recv_request_refuse(m, from, msg, rc);
        return NULL;
    }
    if (rc == ZN_DEDUP_NEW) {
        s->kind = msg->kind;
        s->type = msg->type;
        s->rerun = msg->rerun;
        s->expires_us = m->now_us + budget_us(msg);
    }
    return s;
}

static bool refuse_forged(struct zn_mesh *m, zn_return_address from, const struct zn_msg *msg,
                          uint64_t origin, int peer)
{
    uint64_t allowed = peer < 0 ? 0 : m->peers[peer].incarnation;
    if (origin == allowed || !zn_dedup_is_replica_origin(m, origin))
        return false;
    zn_count_bad(m, ZN_COUNT_forged_sender, peer);
    zn_recv_request_refuse(m, from, msg, ZMQNET_EHELLO);
    return true;
}

/* ---- a request to our handler ---- */

static void serve_run(struct zn_mesh *m, zn_return_address from, struct zn_msg *msg, int peer,
                      uint32_t bucket)
{
    struct zn_dedup_entry *s = admit(m, from, msg, msg->id, bucket);
    if (!s)
        return;
    ZN_SOMETIMES(s->handler == ZN_HANDLER_DONE, "a retried request gets the stored answer");
    s->client = (struct zn_caller){msg->owner, msg->key};
    s->from = peer;
    s->request_return = from;
    if (s->handler == ZN_HANDLER_NONE) {
        s->may_operate = peer >= 0; /* the peer has applied may_pass_on() */
        run(m, s, peer < 0 ? "unknown" : m->peers[peer].name, peer, msg);
    } else if (s->handler == ZN_HANDLER_DONE) {
        zn_dedup_queue_answer(m, s, ZN_ANSWER_REQUEST);
    }
}

void zn_recv_request(struct zn_mesh *m, int peer, zn_return_address from, struct zn_msg *msg)
{
    const struct zn_peer *p = &m->peers[peer];
    bool is_post = msg->id.seq == 0 && msg->id.origin == p->incarnation; /* without an answer */
    if (zn_is_unlisted(m, peer) && !(is_post && msg->channel == ZMQNET_CHANNEL_MAX)) {
        zn_count_bad(m, ZN_COUNT_no_right, peer);
        if (!is_post)
            zn_recv_request_refuse(m, from, msg, ZMQNET_ECONFIG);
        return;
    }
    if (is_post) {
        if (m->phase < ZN_PHASE_CLOSING) {
            struct zn_action *a = zn_actions_deliver(
                m, ZN_TOKEN_NONE, p->name, ZMQNET_SENDER_REPLICA, msg->id, msg->channel, msg->body);
            a->peer = peer;
        }
        return;
    }
    if (refuse_forged(m, from, msg, msg->id.origin, peer))
        return;
    bool own = msg->id.origin == p->incarnation;
    uint32_t bucket = own ? (uint32_t)peer : zn_quota_bucket(&m->quota_hash, msg->owner);
    serve_run(m, from, msg, peer, bucket);
}

/* ---- a client's message: we coordinate ---- */

static bool may_operate(const struct zn_principal *who)
{
    if (who->proof == ZN_PROOF_CLIENT || who->proof == ZN_PROOF_LOCAL)
        return who->may >= ZMQNET_RIGHT_OPERATE;
    return who->proof == ZN_PROOF_NONE || who->proof == ZN_PROOF_REPLICA;
}

/* Returns the right that a client needs for a SUBMIT. The coordinator must look into the body of a
 * request for a log, because the target does not learn the client's right. */
static enum zmqnet_right needed_right(const struct zn_msg *msg)
{
    struct zn_log_request request;
    if (msg->channel != ZMQNET_CHANNEL_LOG || !msg->body ||
        !zn_log_request_decode(msg->body->data, msg->body->bytes, &request))
        return ZMQNET_RIGHT_SEND;
    enum zmqnet_right needed = zn_log_needed_right(request.operation, request.authority);
    bool is_broadcast = *msg->target == '\0';
    return is_broadcast && needed < ZMQNET_RIGHT_SEND ? ZMQNET_RIGHT_SEND : needed;
}

/* As all replicas know it: other machines have clients at the same local address. */
static uint64_t owner_of(const struct zn_mesh *m, const struct zn_principal *who)
{
    return who->owner & ZN_OWNER_LOCAL ? who->owner ^ m->incarnation : who->owner;
}

static void coordinate(struct zn_mesh *m, zn_return_address from, struct zn_msg *msg,
                       struct zn_dedup_entry *s, int target, const struct zn_principal *who)
{
    struct zn_call_spec spec = {
        .ask = target < 0 ? ZN_ASK_ALL : ZN_ASK_ONE,
        .target = target,
        .body = msg->body,
        .timeout_us = budget_us(msg),
        .attempts = attempts_of(msg),
        .quorum = msg->quorum,
        .channel = msg->channel,
        .idempotent = msg->idempotent,
    };
    /* Opening may evict an entry together with its call; this entry has none, and so stays. */
    assert(s->call == ZN_NONE);
    struct zn_call *c = zn_call_open(m, &spec, s->id, s->bucket);
    if (!c) {
        if (s->handler == ZN_HANDLER_NONE)
            zn_dedup_forget(m, s);
        zn_recv_request_refuse(m, from, msg, ZMQNET_EFULL);
        return;
    }
    c->served = (uint32_t)(s - m->dedup.at);
    c->key = who->key;
    c->needed = target == m->self ? ZMQNET_RIGHT_NONE : needed_right(msg);
    c->owner = owner_of(m, who);
    c->low_watermark = zn_dedup_low_watermark(m, s, msg->low_watermark);
    s->client = (struct zn_caller){c->owner, who->key};
    s->call = c->slot;
    s->submit_return = from;
    s->may_operate = may_operate(who);
    if (target != m->self)
        m->origins.at[s->origin].broadcasts = true;
    s->client_origin = msg->id.origin ? msg->id.origin : s->id.origin;
    if (!zn_call_has_member(m, c, m->self))
        zn_call_run(m, c);
    else if (s->handler == ZN_HANDLER_NONE)
        run(m, s, m->self_name, -1, msg);
    else if (s->handler == ZN_HANDLER_DONE)
        zn_call_self_done(m, c, s->code, s->reply);
}

static void refuse_submit(struct zn_mesh *m, zn_return_address from, const struct zn_msg *msg,
                          bool known)
{
    zn_count_bad(m, ZN_COUNT_over_limit, -1);
    zn_recv_request_refuse(m, from, msg, known ? ZMQNET_EINVAL : ZMQNET_ENOPEER);
}

/* Is this replica missing from so many peers files that it cannot reach a majority? Then it was
 * just added, or removed. */
static bool is_unlisted(const struct zn_mesh *m)
{
    uint32_t rejecting_n = 0;
    for (int p = 0; p < (int)m->n; p++)
        if (zn_is_member(m, p) && m->peers[p].state == ZMQNET_STATE_DOWN &&
            m->peers[p].cause == ZMQNET_CAUSE_UNLISTED)
            rejecting_n++;
    return 2 * rejecting_n >= m->members_n || !zn_is_member(m, m->self);
}

/* The handler runs again only if it refused temporarily and the client has seen that refusal. A
 * mere duplicate must get the stored answer, which the client may treat as final. */
static bool runs_again(const struct zn_mesh *m, const struct zn_dedup_entry *s,
                       const struct zn_msg *msg)
{
    return msg->rerun > s->rerun && msg->idempotent && s->call != ZN_NONE &&
           m->calls.at[s->call].spec.ask == ZN_ASK_ONE && s->handler == ZN_HANDLER_DONE &&
           zn_dedup_is_done(m, s) &&
           (s->code == ZMQNET_CODE_TRY_ANOTHER || s->code == ZMQNET_CODE_MAYBE_DONE);
}

static void serve_submit(struct zn_mesh *m, zn_return_address from, struct zn_msg *msg,
                         const struct zn_principal *who)
{
    struct zmqnet_id id = {origin_of(who, msg->id.origin), msg->id.seq};
    int target = *msg->target ? zmqnet_peers_find(m->peer_file, msg->target) : -1;
    if (target >= 0 && target != m->self && zn_is_unlisted(m, target))
        target = -1;
    bool known = !*msg->target || target >= 0;
    bool possible = known && msg->quorum >= ZMQNET_QUORUM_MAJORITY &&
                    msg->quorum <= (int32_t)zn_broadcast_n(m) &&
                    msg->channel < ZMQNET_CHANNEL_REPLICAS;
    if (msg->id.origin == 0)
        id = id_make(m, msg);
    if (refuse_forged(m, from, msg, id.origin, -1))
        return;
    /* The first attempt may have begun under the previous peers file: "not run" would be wrong. */
    if (!possible && !zn_dedup_has_seen(m, id)) {
        refuse_submit(m, from, msg, known);
        return;
    }
    bool redirects = target != m->self && is_unlisted(m) && !zn_dedup_has_seen(m, id);
    uint32_t bucket = zn_quota_bucket(&m->quota_hash, who->owner);
    struct zn_dedup_entry *s = admit(m, from, msg, id, bucket);
    if (s && runs_again(m, s, msg)) {
        zn_dedup_forget(m, s);
        s = admit(m, from, msg, id, bucket);
    }
    if (!s)
        return;
    s->redirected |= redirects;
    /* A removed replica cannot broadcast, even a message that it has run for another
     * coordinator. */
    if (s->call == ZN_NONE && target < 0 && !zn_takes_broadcasts(m, m->self))
        s->redirected = true;
    if (s->redirected) {
        zn_recv_request_refuse(m, from, msg, ZMQNET_ECONFIG);
        return;
    }
    if (!possible && s->call == ZN_NONE) {
        refuse_submit(m, from, msg, known);
        return;
    }
    if (s->call == ZN_NONE && m->phase >= ZN_PHASE_DRAINING) {
        zn_count(m, ZN_COUNT_closing);
        zn_recv_request_refuse(m, from, msg, ZMQNET_ECLOSED);
        return;
    }
    if (s->call == ZN_NONE) {
        coordinate(m, from, msg, s, target, who);
        return;
    }
    s->submit_return = from;
    if (m->calls.at[s->call].state == ZN_CALL_REPORTED)
        zn_dedup_queue_answer(m, s, ZN_ANSWER_SUBMIT);
}

static void serve_status(struct zn_mesh *m, zn_return_address from, const struct zn_msg *msg)
{
    if (msg->reload) {
        struct zn_action *a = zn_actions_emit(m, ZN_ACT_RELOAD);
        a->to = from;
        a->reload.id = msg->id;
        a->reload.force = msg->reload == ZN_RELOAD_FORCED;
        return;
    }
    struct zn_msg *reply = &zn_actions_send(m, from, ZN_SINGLE, ZN_REPLY)->msg;
    struct zmqnet_id traced;
    reply->id = msg->id;
    reply->status = zn_mesh_status(m, m->now_us);
    if (zn_id_parse(zn_blob_data(msg->body), zn_blob_bytes(msg->body), &traced))
        zn_trace_report(m, traced);
}

/* The legacy program: a client's message is bounced to all, a bounce goes to the handler; neither
 * has an id. */
static void serve_legacy(struct zn_mesh *m, zn_return_address from, struct zn_msg *msg,
                         const struct zn_principal *who)
{
    msg->id = (struct zmqnet_id){0, 0};
    msg->channel = 0;
    if (msg->type == ZN_SINGLE) {
        msg->quorum = ZMQNET_QUORUM_ALL;
        msg->target = "";
        serve_submit(m, from, msg, who);
    } else if (msg->type == ZN_BOUNCE) {
        msg->id = id_make(m, msg);
        serve_run(m, from, msg, -1, zn_quota_bucket(&m->quota_hash, who->owner));
    } else {
        zn_count_bad(m, ZN_COUNT_unknown_type, -1);
        zn_recv_request_refuse(m, from, msg, ZMQNET_EPROTO);
    }
}

void zn_recv_request_ping(struct zn_mesh *m, int peer, zn_return_address from,
                          const struct zn_msg *msg)
{
    enum zn_type type = peer < 0 ? ZN_SINGLE : ZN_BOUNCE;
    struct zn_msg *pong = &zn_actions_send(m, from, type, ZN_PONG)->msg;
    pong->id = msg->id;
    pong->incarnation = m->incarnation;
    pong->closing = msg->closing;
    pong->peers_hash = m->peer_file->hash;
    if (peer >= 0)
        zn_reachability_attach(m, pong);
}

void zn_recv_request_long_poll(struct zn_mesh *m, int peer, zn_return_address from,
                               const struct zn_msg *msg, const struct zn_principal *who)
{
    if (peer >= 0 && zn_is_unlisted(m, peer)) {
        zn_recv_request_refuse(m, from, msg, ZMQNET_ECONFIG);
    } else if (m->phase >= ZN_PHASE_DRAINING) {
        zn_recv_request_refuse(m, from, msg, ZMQNET_ECLOSED);
    } else {
        struct zn_action *a = zn_actions_emit(m, ZN_ACT_LONG_POLL);
        a->peer = peer;
        a->to = from;
        a->long_poll.seq = msg->id.seq;
        a->long_poll.caller.owner = peer < 0 ? owner_of(m, who) : m->peers[peer].incarnation;
        a->long_poll.caller.key = who->key;
        a->long_poll.body = msg->body;
    }
}

/* ---- authorization ---- */

/* On connections outside of a link. A replica may send every message, but only in its own name. A
 * client never speaks as a replica. Without keys only the rules of link.c and of this file
 * apply. */
static bool client_may(enum zmqnet_right may, const struct zn_msg *msg)
{
    if (msg->sender[0] != '\0')
        return false;
    switch (msg->kind) {
    case ZN_LEGACY: return msg->type == ZN_SINGLE && may >= ZMQNET_RIGHT_SEND;
    case ZN_LONG_POLL: return may >= ZMQNET_RIGHT_READ;
    case ZN_SUBMIT:
        return may >= ZMQNET_RIGHT_SEND || (may == ZMQNET_RIGHT_READ && needed_right(msg) == may);
    case ZN_STATUS:
        if (msg->reload || msg->body)
            return may >= ZMQNET_RIGHT_OPERATE;
        return may >= ZMQNET_RIGHT_STATUS;
    case ZN_HELLO:
    case ZN_PING:
    case ZN_PONG:
    case ZN_BYE: return may >= ZMQNET_RIGHT_STATUS;
    default: return false;
    }
}

/* An unlisted member may open a link, and is no client. A REQUEST gets the usual refusal for lack
 * of a link. */
static bool unlisted_may(const struct zn_msg *msg)
{
    return msg->kind == ZN_HELLO || msg->kind == ZN_PING || msg->kind == ZN_PONG ||
           msg->kind == ZN_REQUEST || msg->kind == ZN_REPLY;
}

static bool is_authorized(const struct zn_mesh *m, const struct zn_principal *who,
                          const struct zn_msg *msg)
{
    switch (who->proof) {
    case ZN_PROOF_NONE: return true;
    case ZN_PROOF_MISSING: return !msg->reload;
    case ZN_PROOF_LOCAL:
    case ZN_PROOF_CLIENT: return client_may(who->may, msg);
    case ZN_PROOF_REPLICA:
        if (zn_is_unlisted(m, who->index) && !unlisted_may(msg))
            return false;
        return msg->kind == ZN_REQUEST || strcmp(msg->sender, m->peers[who->index].name) == 0;
    case ZN_PROOF_INVITED:
    case ZN_PROOF_RETIRED:
    case ZN_PROOF_OUTDATED: break;
    }
    return false;
}

/* Other replicas trust the coordinator to have checked the right `operate`. If this replica is the
 * target, its log checks that right, so that a direct request is decoded only once. */
static bool may_pass_on(const struct zn_mesh *m, const struct zn_principal *who,
                        const struct zn_msg *msg)
{
    return msg->kind != ZN_SUBMIT || may_operate(who) || strcmp(msg->target, m->self_name) == 0 ||
           needed_right(msg) < ZMQNET_RIGHT_OPERATE;
}

static void serve_hello(struct zn_mesh *m, zn_return_address from, const struct zn_msg *msg,
                        const struct zn_principal *who)
{
    bool client = msg->sender[0] == '\0';
    int peer = client ? -1 : zmqnet_peers_find(m->peer_file, msg->sender);
    enum zmqnet_cause fault = zn_handshake_check(m, peer, msg, false);
    if (fault != ZMQNET_CAUSE_NONE) {
        zn_handshake_refuse(m, from, msg->sender, peer, fault);
        return;
    }
    if (!client) {
        zn_link_hello(m, peer, from, msg, who->proof == ZN_PROOF_REPLICA);
        return;
    }
    zn_handshake_accept_client(m, from, who->proof == ZN_PROOF_LOCAL);
    if (msg->incarnation == zn_id_proved(msg->secret)) {
        struct zn_action *a = zn_actions_emit(m, ZN_ACT_PROVE);
        a->connection = zn_return_connection(from);
        a->origin = msg->incarnation;
    }
    if (msg->abilities & ZN_ABILITY_PINGED)
        zn_drain_add_client(m, zn_return_connection(from));
}

static void refuse_right(struct zn_mesh *m, zn_return_address from, const struct zn_msg *msg,
                         const struct zn_principal *who)
{
    int peer = who->proof == ZN_PROOF_REPLICA ? who->index : -1;
    zn_count_bad(m, ZN_COUNT_no_right, peer);
    if (msg->kind == ZN_HELLO)
        zn_handshake_refuse(m, from, msg->sender, peer, ZMQNET_CAUSE_OUR_KEY);
    else if (msg->kind != ZN_BYE)
        zn_recv_request_refuse(m, from, msg, ZMQNET_ESECURITY);
}

/* After a client's BYE all its ids are finished. */
static void serve_bye(struct zn_mesh *m, const struct zn_msg *msg, const struct zn_principal *who)
{
    if (msg->sender[0] != '\0')
        zn_count_bad(m, ZN_COUNT_no_hello, -1);
    else
        zn_dedup_bye(m, origin_of(who, msg->incarnation), msg->budget_ms);
}

/* A replica names itself in all but REQUEST and REPLY. So this message is from another process that
 * has its key, such as a worker of the same server. An unlisted member's key may be a stolen
 * one. */
static bool is_client_with_replica_key(const struct zn_mesh *m, const struct zn_principal *who,
                                       const struct zn_msg *msg)
{
    return who->proof == ZN_PROOF_REPLICA && !zn_is_unlisted(m, who->index) &&
           msg->sender[0] == '\0' && msg->kind != ZN_REQUEST && msg->kind != ZN_REPLY;
}

void zn_recv_request_unlinked(struct zn_mesh *m, zn_return_address from, struct zn_msg *msg,
                              const struct zn_principal *who)
{
    struct zn_principal client = *who;
    if (is_client_with_replica_key(m, who, msg)) {
        client.proof = ZN_PROOF_CLIENT;
        /* In a SUBMIT, `operate` allows backups and a task's calls. The key's owner has all of the
         * log's data anyway. */
        client.may = msg->kind == ZN_SUBMIT ? ZMQNET_RIGHT_OPERATE : ZMQNET_RIGHT_SEND;
        who = &client;
    }
    if (!is_authorized(m, who, msg) || !may_pass_on(m, who, msg)) {
        refuse_right(m, from, msg, who);
        return;
    }
    switch (msg->kind) {
    case ZN_HELLO: serve_hello(m, from, msg, who); return;
    case ZN_PING: zn_recv_request_ping(m, -1, from, msg); return;
    case ZN_PONG: zn_drain_remove_client(m, zn_return_connection(from)); return;
    case ZN_SUBMIT: serve_submit(m, from, msg, who); return;
    case ZN_LONG_POLL: zn_recv_request_long_poll(m, -1, from, msg, who); return;
    case ZN_STATUS: serve_status(m, from, msg); return;
    case ZN_BYE: serve_bye(m, msg, who); return;
    case ZN_LEGACY: serve_legacy(m, from, msg, who); return;
    case ZN_REQUEST:
        zn_count_bad(m, ZN_COUNT_no_hello, -1);
        zn_recv_request_refuse(m, from, msg, ZMQNET_EHELLO);
        return;
    case ZN_REPLY: zn_count_bad(m, ZN_COUNT_unasked_reply, -1); return;
    default: zn_count_bad(m, ZN_COUNT_unknown_kind, -1); return;
    }
}

/* ---- answers ---- */

void zn_recv_request_interim(struct zn_mesh *m, uint64_t token, struct zn_blob *reply)
{
    const struct zn_dedup_entry *s = served_by_token(m, token);
    if (!s || !s->submit_return || s->call == ZN_NONE || m->calls.at[s->call].state != ZN_CALL_SELF)
        return;
    if (ZN_BUGGIFY(LOST_MESSAGE))
        return;
    struct zn_msg *msg = &zn_actions_send(m, s->submit_return, ZN_SINGLE, ZN_REPLY)->msg;
    msg->id = (struct zmqnet_id){s->client_origin, s->id.seq};
    msg->interim = true;
    msg->body = reply;
}

void zn_recv_request_answer(struct zn_mesh *m, uint64_t token, int code, struct zn_blob *reply)
{
    struct zn_dedup_entry *s = served_by_token(m, token);
    struct zn_call *own = zn_call_table_find_token(m, token);
    if (own) {
        zn_call_self_done(m, own, code, reply);
        return;
    }
    if (!s) {
        zn_count(m, ZN_COUNT_answer_unasked);
        return;
    }
    zn_dedup_keep_reply(m, s, reply);
    s->code = code;
    zn_dedup_set_handler(m, s, ZN_HANDLER_DONE);
    if (s->request_return && s->traced)
        zn_trace_add(m, ZMQNET_STEP_HANDLED, s->id, s->from, code);
    if (s->request_return)
        zn_dedup_queue_answer(m, s, ZN_ANSWER_REQUEST);
    if (s->call == ZN_NONE)
        return;
    struct zn_call *c = &m->calls.at[s->call];
    if (c->state == ZN_CALL_SELF && zn_call_has_member(m, c, m->self))
        zn_call_self_done(m, c, code, reply);
}
