/* SPDX-License-Identifier: MIT */
/* What the owner of a key may say, and what a handler learns of who has sent a message. */
#include "base/id.h"
#include "mesh/wire/log_protocol.h"
#include "mesh_driver.h"
#include "unit.h"

#define CONNECTION 666u /* belongs to no link */

static const struct zn_principal nobody, r1 = {.proof = ZN_PROOF_REPLICA, .index = 1},
                                         r2 = {.proof = ZN_PROOF_REPLICA, .index = 2};

static struct zn_principal client(enum zmqnet_right may)
{
    return (struct zn_principal){.proof = ZN_PROOF_CLIENT, .may = may};
}

static void says(struct driver *d, struct zn_principal who, struct zn_msg msg)
{
    drive(d, (struct zn_event){
                 .type = ZN_EV_MSG, .peer = -1, .from = CONNECTION, .msg = &msg, .principal = who});
}

static struct zn_msg submit(uint64_t seq)
{
    struct zn_msg msg = drive_msg(ZN_SINGLE, ZN_SUBMIT, "");
    msg.id = (struct zmqnet_id){INCARNATION_OF_CLIENT, seq};
    return msg;
}

static struct zn_msg hello(const char *sender, uint64_t incarnation)
{
    struct zn_msg msg = drive_msg(ZN_BOUNCE, ZN_HELLO, sender);
    msg.incarnation = incarnation;
    msg.id.seq = 1;
    msg.version = ZN_PROTOCOL_VERSION;
    return msg;
}

static void assert_refused(struct driver *d, struct zn_principal who, struct zn_msg msg)
{
    uint64_t before = d->m->counts.at[ZN_COUNT_no_right];
    size_t deliveries = d->deliveries;
    says(d, who, msg);
    assert_int_equal(d->m->counts.at[ZN_COUNT_no_right], before + 1);
    assert_int_equal(d->deliveries, deliveries);
}

TEST(clients_do_what_they_may)
{
    struct driver *d = drive_open_greeted(3, 0, (struct zn_mesh_config){0});
    assert_refused(d, client(ZMQNET_RIGHT_STATUS), submit(1));
    assert_int_equal(d->reply.status, ZMQNET_ESECURITY);
    assert_refused(d, client(ZMQNET_RIGHT_STATUS), drive_msg(ZN_SINGLE, ZN_LEGACY, ""));
    size_t replies = d->replies;
    says(d, client(ZMQNET_RIGHT_STATUS), drive_msg(ZN_BOUNCE, ZN_STATUS, ""));
    assert_int_equal(d->replies, replies + 1);
    says(d, client(ZMQNET_RIGHT_SEND), submit(2));
    assert_int_equal(d->deliveries, 1);
    assert_int_equal(d->sender, ZMQNET_SENDER_CLIENT);
    drive_close(&d);
}

/* The loop passes these connections to the cluster module, so this is a second barrier. */
TEST(the_guests_of_a_managed_cluster_may_do_nothing)
{
    static const enum zn_proof proofs[] = {ZN_PROOF_INVITED, ZN_PROOF_RETIRED, ZN_PROOF_OUTDATED};
    struct driver *d = drive_open_greeted(3, 0, (struct zn_mesh_config){0});
    for (size_t i = 0; i < sizeof proofs / sizeof *proofs; i++) {
        const struct zn_principal who = {
            .proof = proofs[i], .index = 1, .may = ZMQNET_RIGHT_OPERATE};
        assert_refused(d, who, submit(1));
        assert_refused(d, who, drive_msg(ZN_SINGLE, ZN_LEGACY, ""));
        assert_refused(d, who, drive_msg(ZN_BOUNCE, ZN_STATUS, ""));
        assert_refused(d, who, hello("r1", INCARNATION_OF_CLIENT));
    }
    drive_close(&d);
}

/* Returns whether the coordinator r0 accepts a SUBMIT that contains this request. */
static bool accepts(enum zmqnet_right may, const char *target, unsigned channel,
                    enum zn_log_operation operation, enum zmqnet_authority authority)
{
    const struct zn_log_request request = {
        .operation = operation, .timeout_ms = 1, .since = 1, .authority = authority};
    uint8_t bytes[ZN_LOG_REQUEST_HEAD_BYTES];
    struct driver *d = drive_open_greeted(3, 0, (struct zn_mesh_config){0});
    struct zn_blob body = {.refs = 1, .data = bytes};
    body.bytes = zn_log_request_encode(&request, bytes);
    struct zn_msg msg = submit(1);
    msg.target = target;
    msg.channel = channel;
    msg.body = &body;
    says(d, client(may), msg);
    bool is_accepted = d->m->counts.at[ZN_COUNT_no_right] == 0;
    drive_close(&d);
    return is_accepted;
}

TEST(the_right_to_read_allows_only_a_query_to_one_replica)
{
    const enum zmqnet_right may = ZMQNET_RIGHT_READ;
    const unsigned log = ZMQNET_CHANNEL_LOG;
    for (const char *const *to = (const char *const[]){"r0", "r1", NULL}; *to; to++) {
        for (enum zn_log_operation op = ZN_LOG_NONE; op <= ZN_LOG_POSITION; op++)
            assert_int_equal(accepts(may, *to, log, op, 0), op == ZN_LOG_QUERY);
        assert_false(accepts(may, *to, log, ZN_LOG_QUERY, ZMQNET_AUTHORITY_OPERATOR));
        assert_false(accepts(may, *to, 0, ZN_LOG_QUERY, 0));
        assert_false(accepts(may, *to, 1, ZN_LOG_QUERY, 0));
        assert_false(accepts(ZMQNET_RIGHT_STATUS, *to, log, ZN_LOG_QUERY, 0));
    }
    assert_false(accepts(may, "", log, ZN_LOG_QUERY, 0));
}

TEST(a_coordinator_checks_the_right_to_operate_for_other_replicas)
{
    const unsigned log = ZMQNET_CHANNEL_LOG;
    for (const char *const *to = (const char *const[]){"", "r1", NULL}; *to; to++) {
        for (enum zn_log_operation op = ZN_LOG_COMMIT_INDEX; op <= ZN_LOG_POSITION; op++) {
            assert_int_equal(accepts(ZMQNET_RIGHT_SEND, *to, log, op, 0), op <= ZN_LOG_QUERY);
            assert_true(accepts(ZMQNET_RIGHT_OPERATE, *to, log, op, 0));
        }
        for (enum zmqnet_authority a = ZMQNET_AUTHORITY_TASK; a <= ZMQNET_AUTHORITY_TIMER; a++)
            assert_false(accepts(ZMQNET_RIGHT_SEND, *to, log, ZN_LOG_APPEND, a));
    }
}

TEST(only_operators_may_reload)
{
    struct driver *d = drive_open(3, 0, (struct zn_mesh_config){0});
    struct zn_msg msg = drive_msg(ZN_BOUNCE, ZN_STATUS, "");
    msg.reload = true;
    assert_refused(d, client(ZMQNET_RIGHT_SEND), msg);
    says(d, client(ZMQNET_RIGHT_OPERATE), msg);
    assert_int_equal(d->reloads, 1);
    drive_close(&d);
}

/* A client that knows the incarnation of a replica can be faster than the replica. */
TEST(clients_use_up_no_ids_of_replicas)
{
    struct driver *d = drive_open(3, 0, (struct zn_mesh_config){0});
    drive_tick(d);
    struct zn_msg msg = submit(1);
    msg.id = (struct zmqnet_id){incarnation_of(1), 7};
    msg.low_watermark = UINT64_MAX - 1;
    says(d, client(ZMQNET_RIGHT_SEND), msg);
    msg.low_watermark = 0;
    says(d, client(ZMQNET_RIGHT_SEND), msg);
    drive_greet_all(d);
    size_t deliveries = d->deliveries;
    drive_request(d, 1, (struct zmqnet_id){incarnation_of(1), 7});
    assert_int_equal(d->deliveries, deliveries + 1);
    drive_close(&d);
}

/* The incarnation of a replica is no secret: a hostile replica can say HELLO with the same number,
 * and be faster. */
TEST(replicas_use_up_no_ids_of_each_other)
{
    struct driver *d = drive_open(3, 0, (struct zn_mesh_config){0});
    struct zn_msg msg = drive_msg(ZN_BOUNCE, ZN_REQUEST, "r2");
    msg.id = (struct zmqnet_id){incarnation_of(1), 7};
    drive_greet(d, 2, incarnation_of(1));
    drive_peer_msg(d, 2, msg);
    msg.id.seq = 9;
    msg.low_watermark = 8;
    drive_peer_msg(d, 2, msg);
    assert_int_equal(d->deliveries, 2);
    drive_greet(d, 1, incarnation_of(1));
    drive_request(d, 1, (struct zmqnet_id){incarnation_of(1), 7});
    assert_int_equal(d->deliveries, 3);
    drive_request(d, 1, (struct zmqnet_id){incarnation_of(1), 9});
    assert_int_equal(d->deliveries, 4);
    drive_close(&d);
}

TEST(clients_never_speak_as_replicas)
{
    static const enum zn_kind kinds[] = {ZN_HELLO, ZN_PING,   ZN_REQUEST, ZN_SUBMIT,
                                         ZN_BYE,   ZN_STATUS, ZN_LEGACY};
    struct driver *d = drive_open_greeted(3, 0, (struct zn_mesh_config){0});
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        struct zn_msg msg = drive_msg(ZN_BOUNCE, kinds[i], "r1");
        msg.incarnation = incarnation_of(1);
        assert_refused(d, client(ZMQNET_RIGHT_OPERATE), msg);
    }
    assert_refused(d, client(ZMQNET_RIGHT_OPERATE), drive_msg(ZN_BOUNCE, ZN_LEGACY, ""));
    assert_int_equal(d->m->peers[1].state, ZMQNET_STATE_UP);
    drive_close(&d);
}

/* With a key one side that can dial is enough, and no secret has to be repeated. */
TEST(replicas_speak_in_their_own_name)
{
    struct driver *d = drive_open(3, 0, (struct zn_mesh_config){0});
    drive_tick(d);
    assert_refused(d, r2, hello("r1", 99));
    assert_int_equal(d->m->peers[1].state, ZMQNET_STATE_CONNECTING);
    says(d, nobody, hello("r1", 99));
    assert_int_equal(d->m->peers[1].state, ZMQNET_STATE_CONNECTING);
    says(d, r1, hello("r1", 100));
    assert_int_equal(d->m->peers[1].state, ZMQNET_STATE_UP);
    drive_close(&d);
}

TEST(a_client_may_send_with_the_key_of_a_replica)
{
    struct driver *d = drive_open_greeted(3, 0, (struct zn_mesh_config){0});
    for (int owner = 0; owner < 2; owner++) { /* our own key, and a peer's */
        struct zn_principal who = {.proof = ZN_PROOF_REPLICA, .index = owner};
        struct zn_msg greeting = hello("", zn_id_proved(7 + (uint64_t)owner));
        greeting.secret = 7 + (uint64_t)owner;
        says(d, who, greeting);
        assert_true(d->proved == greeting.incarnation);

        struct zn_msg msg = submit(1);
        who.origin = msg.id.origin = greeting.incarnation;
        says(d, who, msg);
        assert_int_equal(d->deliveries, owner + 1);
        assert_int_equal(d->sender, ZMQNET_SENDER_CLIENT);

        msg = drive_msg(ZN_BOUNCE, ZN_STATUS, "");
        msg.reload = true;
        assert_refused(d, who, msg);
        assert_refused(d, who, drive_msg(ZN_BOUNCE, ZN_LEGACY, ""));
        says(d, who, drive_msg(ZN_BOUNCE, ZN_BYE, ""));
    }
    assert_int_equal(d->m->peers[1].state, ZMQNET_STATE_UP);
    assert_true(d->m->peers[1].incarnation == incarnation_of(1));
    drive_close(&d);
}

TEST(handlers_learn_who_has_asked)
{
    struct driver *d = drive_open_greeted(3, 0, (struct zn_mesh_config){0});
    drive_request(d, 1, (struct zmqnet_id){incarnation_of(1), 1});
    assert_int_equal(d->sender, ZMQNET_SENDER_REPLICA);
    drive_request(d, 1, (struct zmqnet_id){INCARNATION_OF_CLIENT, 1});
    assert_int_equal(d->sender, ZMQNET_SENDER_CLIENT);
    drive_ask(d, 0);
    assert_int_equal(d->sender, ZMQNET_SENDER_REPLICA);
    drive_close(&d);
}

/* The ids of a client stand in logs and receipts. Whoever has read them there has no power over
 * them. */
TEST(an_id_is_its_clients)
{
    struct driver *d = drive_open_greeted(3, 0, (struct zn_mesh_config){0});
    struct zn_msg greeting = hello("", zn_id_proved(7)), bye = drive_msg(ZN_BOUNCE, ZN_BYE, "");
    greeting.secret = 8;
    says(d, client(ZMQNET_RIGHT_SEND), greeting);
    assert_int_equal(d->proved, 0);
    greeting.secret = 7;
    says(d, client(ZMQNET_RIGHT_SEND), greeting);
    assert_true(d->proved == greeting.incarnation);

    struct zn_principal victim = client(ZMQNET_RIGHT_SEND), other = victim;
    victim.origin = bye.incarnation = greeting.incarnation;
    other.origin = zn_id_proved(8);
    struct zn_msg msg = submit(1);
    msg.id.origin = victim.origin;
    for (msg.id.seq = 1; msg.id.seq <= 3; msg.id.seq++) {
        says(d, other, msg);
        assert_int_equal(d->deliveries, msg.id.seq - 1);
        assert_int_equal(d->reply.status, ZMQNET_EHELLO);
        says(d, other, bye);
        says(d, victim, msg);
        assert_int_equal(d->deliveries, msg.id.seq);
    }
    drive_close(&d);
}

/* Without a proof an id belongs to the owner of the connection, who may ask again on another
 * one. */
TEST(an_id_without_proof_is_its_owners)
{
    struct driver *d = drive_open(3, 0, (struct zn_mesh_config){0});
    struct zn_principal owner = {.owner = 1}, other = {.owner = 2};
    says(d, owner, submit(1));
    says(d, owner, submit(1));
    assert_int_equal(d->deliveries, 1);
    says(d, other, submit(1));
    assert_int_equal(d->deliveries, 2);
    struct zn_msg bye = drive_msg(ZN_BOUNCE, ZN_BYE, "");
    bye.incarnation = INCARNATION_OF_CLIENT;
    says(d, other, bye);
    says(d, owner, submit(2));
    assert_int_equal(d->deliveries, 3);
    says(d, owner, bye);
    says(d, owner, submit(3));
    assert_int_equal(d->reply.status, ZMQNET_ETOOOLD);
    drive_close(&d);
}

/* The seed alone is not enough: a few secrets would tell the state of the generator, and so the
 * others. */
TEST(secrets_need_more_than_the_seed)
{
    struct driver *one = drive_open(3, 0, (struct zn_mesh_config){.seed = 1}),
                  *two = drive_open(3, 0, (struct zn_mesh_config){.seed = 1, .secrets = {0, 0, 8}});
    assert_true(one->m->peers[1].link.secret == two->m->peers[1].link.secret);
    assert_true(one->m->peers[2].link.secret != two->m->peers[2].link.secret);
    drive_close(&one);
    drive_close(&two);
}

/* ---- revoked keys ---- */

/* We coordinate one idempotent message of key 7, which our handler has not answered. */
static struct driver *open_with_call(const char *target)
{
    struct driver *d = drive_open_greeted(3, 0, (struct zn_mesh_config){0});
    struct zn_principal who = client(ZMQNET_RIGHT_SEND);
    who.key = 7;
    who.origin = INCARNATION_OF_CLIENT;
    struct zn_msg msg = submit(1);
    msg.target = target;
    msg.idempotent = true;
    says(d, who, msg);
    return d;
}

static void revoke_key(struct driver *d, uint64_t key)
{
    const struct zn_revoked revoked = {.keys = {{.key = key}}, .n = 1};
    drive(d, (struct zn_event){.type = ZN_EV_REVOKED, .peer = -1, .revoked = &revoked});
}

TEST(a_broadcast_ends_with_its_key_and_no_other)
{
    for (uint64_t key = 7; key <= 8; key++) {
        struct driver *d = open_with_call("");
        revoke_key(d, key);
        drive_answer(d, 0, NULL);
        drive_flush(d);
        assert_int_equal(d->requests_to[1], key == 7 ? 0 : 1);
        drive_close(&d);
    }
}

/* The request of a second coordinator has the same id, and names no key. */
TEST(a_second_coordinator_hides_no_revoked_key)
{
    struct driver *d = open_with_call("r1");
    drive_request(d, 2, submit(1).id);
    revoke_key(d, 7);
    drive_flush(d);
    assert_int_equal(d->requests_to[1], 0);
    drive_close(&d);
}

TEST(our_handler_decides_what_it_has_of_a_revoked_key)
{
    struct driver *d = open_with_call("r0");
    revoke_key(d, 7);
    drive_answer(d, 0, NULL);
    drive_flush(d);
    assert_int_equal(d->replies, 1);
    assert_int_equal(d->reply.have, 1);
    drive_close(&d);
}
