/* SPDX-License-Identifier: MIT */
/* Who may connect when keys are used, and what happens to connections when keys change. */
#include "unit.h"

#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#include "mesh/transport/internal.h"
#include "mesh/transport/limits.h"
#include "transport_driver.h"

enum { SERVER, PEER, CLIENT, OUTSIDER, OWNERS };

static struct zn_key_pair keys[OWNERS];

static void add(struct zn_keys *to, int owner)
{
    memcpy(to->bytes[to->n++], keys[owner].public_key, ZN_KEY_BYTES);
}

/* Two replicas and a client, who all know each other's keys. */
static int setup(void **state)
{
    (void)state;
    peers_make(2);
    for (int i = 0; i < OWNERS; i++)
        crypto_box_keypair(keys[i].public_key, keys[i].secret_key);
    add(&peers.replicas[0].owner.keys, SERVER);
    add(&peers.replicas[1].owner.keys, PEER);
    peers.clients_n = 1;
    peers.clients[0] = (struct zn_owner){.name = "ops", .may = ZMQNET_RIGHT_SEND};
    add(&peers.clients[0].keys, CLIENT);
    peers.security = ZMQNET_SECURITY_REQUIRED;
    return 0;
}

#define CASE(name) TEST_WITH(name, setup, teardown)

static struct host *open_as(int self, int owner)
{
    own_keys = owner < 0 ? NULL : &keys[owner];
    return host_open(self);
}

static struct zn_principal principal_of_sender(struct host *server, struct host *sender)
{
    int before = server->messages;
    assert_true(say(sender, sender->last, "hello"));
    UNTIL(server->messages > before);
    return zn_transport_principal(server->t, server->last);
}

CASE(test_keys_authenticate)
{
    struct host *server = open_as(0, SERVER), *peer = open_as(1, PEER),
                *client = open_as(-1, CLIENT);
    zn_transport_dial(peer->t, 0, false);
    zn_transport_dial(client->t, 0, false);
    UNTIL(peer->dialled && client->dialled);
    struct zn_principal who = principal_of_sender(server, peer);
    assert_int_equal(who.proof, ZN_PROOF_REPLICA);
    assert_int_equal(who.index, 1);
    who = principal_of_sender(server, client);
    assert_int_equal(who.proof, ZN_PROOF_CLIENT);
    assert_int_equal(who.may, ZMQNET_RIGHT_SEND);
    /* A user would have seen: one replica's key opens connections until nobody else finds a
     * slot. */
    server->t->roles[ZN_ROLE_REPLICA] += ZN_REPLICA_CONNS_MAX / 2;
    zn_transport_dial(open_as(-1, PEER)->t, 0, false);
    UNTIL(server->t->roles[ZN_ROLE_CLIENT] == 2);
}

CASE(test_client_with_the_key_of_a_replica)
{
    struct host *server = open_as(0, SERVER), *client = open_as(-1, SERVER);
    zn_transport_dial(client->t, 0, false);
    UNTIL(client->dialled);
    principal_of_sender(server, client);
    assert_int_equal(server->t->roles[ZN_ROLE_REPLICA], 1);
    zn_transport_prove(server->t, -1, server->last, 7);
    assert_int_equal(server->t->roles[ZN_ROLE_REPLICA], 0);
    assert_int_equal(server->t->roles[ZN_ROLE_CLIENT], 1);
}

/* Dials replica 0, which refuses for that reason; the dialer understands it. */
static void assert_refused(struct host *dialer, enum zn_refusal why, enum zmqnet_cause cause)
{
    zn_transport_dial(dialer->t, 0, false);
    UNTIL(dialer->dial_failed > 0);
    assert_int_equal(dialer->cause, cause);
    assert_true(hosts[0].refused[why] > 0);
    assert_int_equal(dialer->dialled, 0);
}

CASE(test_an_unknown_key_is_refused)
{
    open_as(0, SERVER);
    assert_refused(open_as(-1, OUTSIDER), ZN_REFUSED_unknown_key, ZMQNET_CAUSE_OUR_KEY);
}

CASE(test_a_server_with_another_key_is_refused)
{
    open_as(0, OUTSIDER);
    assert_refused(open_as(-1, CLIENT), ZN_REFUSED_wrong_key, ZMQNET_CAUSE_ITS_KEY);
}

CASE(test_a_client_without_a_key_is_refused)
{
    static zmqnet_peers open;
    open_as(0, SERVER);
    struct host *client = open_as(-1, -1);
    open = peers;
    open.security = ZMQNET_SECURITY_NONE;
    zn_transport_update(client->t, &open, NULL);
    assert_refused(client, ZN_REFUSED_other_mechanism, ZMQNET_CAUSE_SECURITY);
}

/* One side has keys already. Both sides have to be able to dial. */
CASE(test_both_sides_can_dial_while_the_mesh_moves_to_keys)
{
    peers.security = ZMQNET_SECURITY_MOVING;
    struct host *server = open_as(0, SERVER), *plain = open_as(1, -1);
    zn_transport_dial(server->t, 1, false);
    zn_transport_dial(plain->t, 0, false);
    UNTIL(server->dialled && plain->dialled);
    assert_int_equal(principal_of_sender(server, plain).proof, ZN_PROOF_MISSING);
}

/* A replica that is slow to answer still gets a connection with keys. */
CASE(test_a_slow_replica_still_gets_a_connection_with_keys)
{
    peers.security = ZMQNET_SECURITY_MOVING;
    struct host *server = open_as(0, SERVER), *peer = open_as(1, PEER);
    struct zn_transport *slow = server->t;
    server->t = NULL;
    zn_transport_dial(peer->t, 0, false);
    for (; later_us < 3 * ZN_NEXT_ADDRESS_US; later_us += ZN_NEXT_ADDRESS_US)
        turn_all();
    server->t = slow;
    UNTIL(peer->dialled);
    assert_int_equal(principal_of_sender(server, peer).proof, ZN_PROOF_REPLICA);
}

/* The key has another owner by the end of the handshake. */
CASE(test_key_moves_while_dialling)
{
    static zmqnet_peers changed;
    open_as(0, SERVER);
    struct host *peer = open_as(1, PEER);
    zn_transport_dial(peer->t, 0, false);
    turn_all();
    changed = peers;
    changed.replicas[0].owner.keys = (struct zn_keys){0};
    add(&changed.replicas[0].owner.keys, OUTSIDER);
    changed.replicas[1].owner.keys = peers.replicas[0].owner.keys;
    zn_transport_update(peer->t, &changed, &keys[PEER]);
    UNTIL(peer->dialled + peer->dial_failed > 0);
    assert_int_equal(peer->dialled, 0);
}

/* A replica without capacity does not blame the key: with a wrong key, commands end at once. */
CASE(test_a_full_replica_does_not_blame_the_key)
{
    clients_max = 1;
    struct host *server = open_as(0, SERVER), *first = open_as(-1, CLIENT),
                *second = open_as(-1, CLIENT);
    zn_transport_dial(first->t, 0, false);
    UNTIL(first->dialled);
    zn_transport_dial(second->t, 0, false);
    UNTIL(second->dialled + second->dial_failed > 0);
    assert_int_equal(second->dialled, 1);
    server->echo = true;
    say(second, second->last, "hello");
    UNTIL(second->closed);
    assert_int_equal(second->messages, 1);
    assert_int_equal(server->refused[ZN_REFUSED_clients_full], 1);
}

CASE(test_a_replica_may_use_its_second_key)
{
    peers.replicas[0].owner.keys.n = 0;
    add(&peers.replicas[0].owner.keys, OUTSIDER);
    add(&peers.replicas[0].owner.keys, SERVER);
    open_as(0, SERVER);
    struct host *peer = open_as(1, PEER);
    zn_transport_dial(peer->t, 0, false);
    UNTIL(peer->dialled);
}

CASE(test_a_removed_key_loses_its_rights)
{
    static zmqnet_peers fewer;
    struct host *server = open_as(0, SERVER), *peer = open_as(1, PEER),
                *client = open_as(-1, CLIENT);
    zn_transport_dial(peer->t, 0, false);
    zn_transport_dial(client->t, 0, false);
    UNTIL(peer->dialled && client->dialled);
    struct zn_principal who = principal_of_sender(server, client);
    zn_connection removed = server->last;
    assert_int_equal(who.may, ZMQNET_RIGHT_SEND);
    principal_of_sender(server, peer);
    fewer = peers;
    fewer.clients_n = 0;
    zn_transport_update(server->t, &fewer, &keys[SERVER]);
    UNTIL(client->closed);
    assert_int_equal(server->closed, 1);
    who = zn_transport_principal(server->t, removed);
    assert_true(who.proof == ZN_PROOF_CLIENT && who.may == ZMQNET_RIGHT_NONE);
    assert_int_equal(principal_of_sender(server, peer).proof, ZN_PROOF_REPLICA);
    assert_int_equal(peer->closed, 0);
}

/* The listener changes its key during a handshake. The dialer's key is good, and is not blamed. */
CASE(test_a_change_of_the_listeners_key_does_not_blame_the_dialer)
{
    for (int turns = 1; turns < 10; turns++) {
        struct host *server = open_as(0, SERVER), *client = open_as(-1, CLIENT);
        zn_transport_dial(client->t, 0, false);
        for (int i = 0; i < turns; i++)
            turn_all();
        zn_transport_update(server->t, &peers, &keys[OUTSIDER]);
        UNTIL(client->dialled + client->dial_failed > 0);
        assert_int_not_equal(client->cause, ZMQNET_CAUSE_OUR_KEY);
        teardown(state);
    }
}

/* A user would have seen: while a long message moves, other messages of the same moment are lost
 * without a word. */
CASE(test_short_messages_beside_a_long_one)
{
    enum { LONG = 8 << 20, SHORT = 10000 };
    struct host *server = open_as(0, SERVER), *peer = open_as(1, PEER);
    zn_transport_dial(peer->t, 0, false);
    UNTIL(peer->dialled);
    assert_true(say(peer, peer->last, "replica"));
    UNTIL(server->messages == 1);
    server->echo = true;
    struct zn_msg msg = {.type = ZN_BOUNCE, .kind = ZN_REQUEST, .id = {1, 1}};
    assert_int_equal(zn_blob_make(LONG, &msg.body), 0);
    assert_int_equal(zn_decoder_new(LONG, &peer->decoder), 0);
    assert_true(zn_transport_send(server->t, server->last, &msg));
    zn_blob_drop(&msg.body);
    while (peer->joined == 0) {
        int came = peer->messages;
        for (int i = 0; i < 10; i++)
            assert_true(say_bytes(peer, peer->last, 's', SHORT));
        UNTIL(peer->messages == came + 10);
    }
    free(peer->decoder);
}
