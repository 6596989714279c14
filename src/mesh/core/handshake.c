/* SPDX-License-Identifier: MIT */
/*
 * Writes and checks HELLOs: the sender's name, incarnation and version. link.c decides about the
 * connection.
 *
 * The dialling side asks, the other side answers. A refusal has the type ERROR, and the cause as
 * its code.
 */
#include "mesh/core/handshake.h"

#include <assert.h>
#include <string.h>

#include "mesh/core/actions.h"
#include "mesh/core/internal.h"
#include "mesh/core/reachability.h"

/* ---- sending ---- */

static struct zn_msg *hello(struct zn_mesh *m, zn_return_address to, enum zn_type type,
                            const char *name)
{
    struct zn_msg *msg = &zn_actions_send(m, to, type, ZN_HELLO)->msg;
    msg->target = name;
    msg->incarnation = m->incarnation;
    msg->id.seq = ++m->hello_number;
    msg->version = ZN_PROTOCOL_VERSION;
    msg->peers_hash = m->peer_file->hash;
    msg->mesh_hash = m->peer_file->mesh_hash;
    msg->abilities = ZN_ABILITIES;
    msg->closing = m->phase >= ZN_PHASE_DRAINING;
    return msg;
}

void zn_handshake_begin(struct zn_mesh *m, int peer)
{
    const struct zn_peer *p = &m->peers[peer];
    assert(p->link.state == ZN_LINK_HELLO_SENT);
    struct zn_msg *msg = hello(m, m->link_connections[peer], ZN_BOUNCE, p->name);
    if (zn_is_client(m)) {
        msg->secret = m->limits.secrets[0];
        return;
    }
    msg->secret = p->link.secret;
    msg->secret_heard = p->link.echoed_secret;
    zn_reachability_attach(m, msg);
}

void zn_handshake_accept(struct zn_mesh *m, zn_return_address to, int peer)
{
    zn_reachability_attach(m, hello(m, to, ZN_BOUNCE, m->peers[peer].name));
}

void zn_handshake_accept_client(struct zn_mesh *m, zn_return_address to, bool is_local)
{
    struct zn_msg *msg = hello(m, to, ZN_SINGLE, "");
    if (is_local)
        msg->abilities |= ZN_ABILITY_RELAYS;
}

void zn_handshake_refuse(struct zn_mesh *m, zn_return_address to, const char *name, int peer,
                         enum zmqnet_cause cause)
{
    struct zn_msg *msg = hello(m, to, ZN_ERROR, name);
    msg->code = (int)cause;
    zn_count(m, ZN_COUNT_hello_refused);
    if (cause == ZMQNET_CAUSE_CLASH)
        zn_count(m, ZN_COUNT_name_clash);
    if (cause == ZMQNET_CAUSE_ONE_WAY) { /* both sides have to know why we cannot connect */
        zn_reachability_attach(m, msg);
        cause = m->peers[peer].cause;
    }
    zn_actions_notify_hello(m, ZN_NOTIFICATION_HELLO_REFUSED, peer, cause);
}

/* ---- receiving ---- */

/* Why a peer has refused our HELLO. Other codes come from a later version or an impostor. */
static enum zmqnet_cause refusal_of(const struct zn_msg *msg)
{
    int code = msg->code;
    if (code == ZMQNET_CAUSE_OUR_KEY && msg->incarnation == 0) /* a stranger is told nothing */
        return ZMQNET_CAUSE_STRANGER;
    switch (code) {
    case ZMQNET_CAUSE_NAME:
    case ZMQNET_CAUSE_OURSELVES:
    case ZMQNET_CAUSE_UNLISTED:
    case ZMQNET_CAUSE_VERSION:
    case ZMQNET_CAUSE_ONE_WAY:
    case ZMQNET_CAUSE_CLASH:
    case ZMQNET_CAUSE_MESH:
    case ZMQNET_CAUSE_OUR_KEY: return (enum zmqnet_cause)code;
    default: return ZMQNET_CAUSE_REJECTED;
    }
}

/* A replica that relays for a client may report any cause. */
static bool is_relayed_cause(const struct zn_mesh *m, const struct zn_msg *msg)
{
    return zn_is_client(m) && (msg->abilities & ZN_ABILITY_RELAYS) && msg->code > 0 &&
           msg->code <= ZMQNET_CAUSE_LARGE_LOST;
}

enum zmqnet_cause zn_handshake_check(const struct zn_mesh *m, int peer, const struct zn_msg *msg,
                                     bool is_answer)
{
    uint64_t mesh = m->peer_file->mesh_hash; /* 0: an unnamed mesh matches any */
    if (msg->incarnation == m->incarnation)
        return ZMQNET_CAUSE_OURSELVES;
    if (mesh != 0 && msg->mesh_hash != 0 && msg->mesh_hash != mesh)
        return ZMQNET_CAUSE_MESH;
    if (is_answer && msg->code != 0)
        return is_relayed_cause(m, msg) ? (enum zmqnet_cause)msg->code : refusal_of(msg);
    if (is_answer && strcmp(msg->sender, m->peers[peer].name) != 0)
        return ZMQNET_CAUSE_NAME;
    if (!is_answer && msg->target[0] != '\0' && strcmp(msg->target, m->self_name) != 0)
        return ZMQNET_CAUSE_NAME;
    if (msg->version != ZN_PROTOCOL_VERSION || msg->incarnation == 0)
        return ZMQNET_CAUSE_VERSION;
    if (is_answer || msg->sender[0] == '\0')
        return ZMQNET_CAUSE_NONE;
    if (peer == m->self)
        return ZMQNET_CAUSE_CLASH;
    return peer < 0 ? ZMQNET_CAUSE_UNLISTED : ZMQNET_CAUSE_NONE;
}

void zn_handshake_record(struct zn_mesh *m, int peer, const struct zn_msg *msg, bool proven)
{
    struct zn_peer *p = &m->peers[peer];
    if (proven)
        zn_reachability_record(m, peer, msg);
    if (msg->peers_hash == 0 || msg->peers_hash == p->peers_hash) /* 0: a client's PONG */
        return;
    p->peers_hash = msg->peers_hash;
    if (p->peers_hash == m->peer_file->hash)
        return;
    zn_count(m, ZN_COUNT_config_differs);
    zn_actions_notify_hello(m, ZN_NOTIFICATION_CONFIG_DIFFERS, peer, ZMQNET_CAUSE_NONE);
}
