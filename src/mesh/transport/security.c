/* SPDX-License-Identifier: MIT */
/*
 * Which connections use keys, and whose keys may connect.
 *
 * A peer that has keys is dialled with the first, and soon after with the second, in case it is
 * rotating its key. While the mesh does not require keys, it is dialled without one when all
 * attempts with keys have failed. An attacker on the network can force this downgrade, so only
 * "required" protects.
 *
 * A local socket uses no keys. The permissions of its file decide who may connect.
 */
#include "mesh/transport/security.h"

#include <assert.h>
#include <string.h>

#include "mesh/transport/connection.h"
#include "mesh/transport/internal.h"
#include "mesh/transport/limits.h"
#include "os/socket.h"

static bool is_keyed(const struct zn_conn *c) { return c->zmtp.mechanism == &zn_mechanism_curve; }

bool zn_security_dial_key(const struct zn_transport *t, int peer, int option, const uint8_t **key)
{
    const struct zn_keys *keys = &t->config.peers->replicas[peer].owner.keys;
    int keys_n = t->config.keys ? (int)keys->n : 0;
    assert(option >= 0);
    *key = option < keys_n ? keys->bytes[option] : NULL;
    return *key || (option == keys_n && t->config.peers->security != ZMQNET_SECURITY_REQUIRED);
}

void zn_security_begin(struct zn_transport *t, struct zn_conn *c, const uint8_t *their_key)
{
    bool dialer = c->peer >= 0;
    bool required = t->config.peers->security == ZMQNET_SECURITY_REQUIRED;
    bool keyed = dialer ? their_key != NULL : t->config.keys && !zn_address_is_local(&c->address);
    c->zmtp = (struct zn_zmtp){
        .dialer = dialer,
        .accepted = {keyed ? &zn_mechanism_curve : &zn_mechanism_null},
        .keys = &c->curve,
        .frame_max = t->config.frame_max,
    };
    if (keyed && !dialer && !required)
        c->zmtp.accepted[1] = &zn_mechanism_null;
    zn_curve_begin(&c->curve, t->config.keys, their_key);
    zn_zmtp_greet(&c->zmtp, &t->input);
    zn_conn_answer(t, c);
}

static bool has_dialled_former_key(const struct zn_transport *t, const struct zn_conn *c)
{
    const zmqnet_peers *peers = t->config.peers;
    return peers->managed.is_on && c->peer < 0 && is_keyed(c) &&
           !zn_keys_have(&peers->replicas[t->config.self].owner.keys, c->curve.listener_key);
}

static bool find_owner(const struct zn_transport *t, struct zn_conn *c)
{
    uint64_t origin = c->principal.origin;
    const uint8_t *key = is_keyed(c) ? c->curve.their_key : NULL;
    bool known = true;
    if (zn_address_is_local(&c->address))
        c->principal = (struct zn_principal){.proof = ZN_PROOF_LOCAL, .may = ZMQNET_RIGHT_OPERATE};
    else
        known = zn_peers_owner(t->config.peers, key, &c->principal);
    if (known && c->principal.proof < ZN_PROOF_INVITED && has_dialled_former_key(t, c))
        c->principal.proof = ZN_PROOF_OUTDATED;
    if (!is_keyed(c))
        c->principal.owner = zn_address_owner(&c->address);
    c->principal.origin = origin;
    return known;
}

static bool is_outsider(const struct zn_managed *managed)
{
    return managed->is_on && managed->lineage.cluster_id == 0;
}

static bool is_guest(const struct zn_managed *managed, const uint8_t key[ZN_KEY_BYTES])
{
    for (const struct zn_guest *g = managed->guests; g < managed->guests + managed->guests_n; g++)
        if (memcmp(g->key, key, ZN_KEY_BYTES) == 0)
            return true;
    return false;
}

/* For a key that the listener refuses. A revocation is final, so it needs no excuse. */
static enum zn_zmtp_excuse find_excuse(const struct zn_transport *t, const struct zn_conn *c)
{
    const struct zn_managed *managed = &t->config.peers->managed;
    if (is_outsider(managed))
        return ZN_EXCUSE_OUTSIDE;
    const bool may_be_new = managed->is_on && !is_guest(managed, c->curve.their_key);
    return may_be_new && t->config.may_be_behind && t->config.may_be_behind(t->config.sink.arg)
               ? ZN_EXCUSE_BEHIND
               : ZN_EXCUSE_NONE;
}

/* The guests of an outsider are the machines and the clients of its former cluster. */
bool zn_security_expects(const struct zn_transport *t, const struct zn_conn *c, enum zn_refusal why)
{
    const struct zn_managed *managed = &t->config.peers->managed;
    return why == ZN_REFUSED_unknown_key && is_outsider(managed) &&
           is_guest(managed, c->curve.their_key);
}

enum zn_refusal zn_security_admit(struct zn_transport *t, struct zn_conn *c)
{
    const struct zn_principal *who = &c->principal;
    bool known = find_owner(t, c);
    if (!is_keyed(c))
        return known ? ZN_REFUSED_NOT : ZN_REFUSED_other_mechanism;
    if (!known && c->peer < 0)
        c->zmtp.excuse = find_excuse(t, c);
    /* After the dial began, another peers file may have given the key to somebody else. */
    if (!known || (c->peer >= 0 && (who->proof != ZN_PROOF_REPLICA || who->index != c->peer)))
        return ZN_REFUSED_unknown_key;
    /* These stay unauthenticated connections, so they take nothing from the clients. */
    if (who->proof >= ZN_PROOF_INVITED) {
        c->zmtp.frame_max = ZN_CLUSTER_REQUEST_MAX;
        return ZN_REFUSED_NOT;
    }
    /* Beyond clients_max a client keeps its role, gets the answer to its first message, and is
     * closed. */
    c->bucket = zn_quota_bucket(&t->quota_hash, who->owner);
    /* Half of the replica slots are reserved for links and dial attempts. Beyond that, a replica
     * counts as a client until its HELLO. */
    bool fits = c->peer >= 0 || t->roles[ZN_ROLE_REPLICA] < ZN_REPLICA_CONNS_MAX / 2;
    if (who->proof == ZN_PROOF_REPLICA && fits)
        zn_conn_set_role(t, c, ZN_ROLE_REPLICA);
    else if (t->roles[ZN_ROLE_CLIENT] < t->config.clients_max)
        zn_conn_set_role(t, c, ZN_ROLE_CLIENT);
    return ZN_REFUSED_NOT;
}

/* The listener refuses the first command of the handshake if we have a wrong key for the listener,
 * and the second if the listener does not know ours. */
enum zmqnet_cause zn_security_cause(const struct zn_transport *t, const struct zn_conn *c)
{
    if (c->zmtp.error == ZN_REFUSED_other_mechanism)
        return ZMQNET_CAUSE_SECURITY;
    if (c->zmtp.excuse == ZN_EXCUSE_BEHIND && t->config.peers->managed.is_on)
        return ZMQNET_CAUSE_UNLISTED;
    if (c->zmtp.excuse == ZN_EXCUSE_OUTSIDE && t->config.peers->managed.is_on)
        return ZMQNET_CAUSE_REMOVED;
    if (c->zmtp.error != ZN_REFUSED_error_command || !is_keyed(c))
        return ZMQNET_CAUSE_HANDSHAKE;
    if (c->curve.commands > 0)
        return ZMQNET_CAUSE_OUR_KEY;
    /* A joiner takes up its new key only after the cluster has listed that key. */
    return t->config.peers->replicas[c->peer].is_joining ? ZMQNET_CAUSE_CONNECTING
                                                         : ZMQNET_CAUSE_ITS_KEY;
}

struct zn_principal zn_transport_principal(const struct zn_transport *t, zn_connection number)
{
    static const struct zn_principal nobody = {.proof = ZN_PROOF_CLIENT, .may = ZMQNET_RIGHT_NONE};
    const struct zn_conn *c = zn_conn_find(t, number);
    return c ? c->principal : nobody;
}

struct zn_remote zn_transport_remote(const struct zn_transport *t, zn_connection number)
{
    const struct zn_conn *c = zn_conn_find(t, number);
    struct zn_remote remote = {0};
    if (c && is_keyed(c)) {
        memcpy(remote.key, c->curve.their_key, ZN_KEY_BYTES);
        (void)zn_socket_addresses(c->fd, &remote.here, &remote.there);
    }
    return remote;
}

bool zn_security_reauthorize(const struct zn_transport *t, struct zn_conn *c)
{
    struct zn_principal before = c->principal;
    bool known = find_owner(t, c);
    if (!known || !is_keyed(c))
        return known;
    return c->principal.proof == before.proof &&
           (before.proof == ZN_PROOF_CLIENT || c->principal.index == before.index);
}
