/* SPDX-License-Identifier: MIT */
/*
 * Requests that arrive: what unauthenticated connections may say, what a full dedup table or table
 * costs, which answers travel together, and what is remembered of whom. The mesh is stepped by
 * hand; see mesh_driver.h.
 */
#include "mesh_driver.h"
#include "unit.h"

#include "base/units.h"
#include "mesh/core/limits.h"

#define OUTSIDER 666u /* a connection on which nobody says HELLO */
#define INCARNATION_B 0x1001u
#define CLIENTS 0x100000u /* origins of clients count up from here */
#define ORIGINS_MAX 128u

/* Replica 0 of three, connected to all. */
static struct driver *server_open(struct zn_mesh_config config)
{
    return drive_open_greeted(3, 0, config);
}

static void request_of_b(struct driver *d, uint64_t seq)
{
    drive_request(d, 1, (struct zmqnet_id){INCARNATION_B, seq});
}

/* A request of r1 is run, and answered with success. */
static void request_runs(struct driver *d, uint64_t seq)
{
    size_t deliveries = d->deliveries, replies = d->replies;
    request_of_b(d, seq);
    assert_int_equal(d->deliveries, deliveries + 1);
    drive_answer(d, 0, NULL);
    drive_flush(d);
    assert_int_equal(d->replies, replies + 1);
    assert_int_equal(d->reply.return_address, d->m->link_connections[1]);
    assert_int_equal(d->reply.status, 0);
}

/* A client's request is run by us, whatever becomes of it elsewhere. The owner of a connection has
 * its number. */
static bool submit_runs_from(struct driver *d, zn_connection from, uint64_t origin, uint64_t seq)
{
    size_t before = d->deliveries;
    drive_submit(d, from, (struct zmqnet_id){origin, seq});
    if (d->deliveries == before)
        return false;
    drive_answer(d, 1, NULL);
    drive_flush(d);
    return true;
}

static bool submit_runs(struct driver *d, uint64_t origin, uint64_t seq)
{
    return submit_runs_from(d, 5, origin, seq);
}

/* ---- forged origins ---- */

TEST(unauthenticated_bye_forgets_no_replica)
{
    struct driver *d = server_open((struct zn_mesh_config){.calls_max = 8});
    request_runs(d, 1);
    drive_bye_from(d, OUTSIDER, "", INCARNATION_B);
    request_runs(d, 2);
    drive_close(&d);
}

TEST(our_own_ids_are_for_nobody_else)
{
    struct driver *d = server_open((struct zn_mesh_config){.calls_max = 8});
    drive_submit(d, OUTSIDER, (struct zmqnet_id){incarnation_of(0), UINT64_MAX});
    assert_int_equal(d->deliveries, 0);
    assert_int_equal(d->reply.status, ZMQNET_EHELLO);
    drive_ask(d, 1);
    drive_flush(d);
    assert_int_equal(d->to[1].id.seq, 1);
    assert_int_equal(d->to[1].low_watermark, 0);
    drive_close(&d);
}

/* What has no kind is the legacy program's and has no id, whatever it says. */
TEST(message_without_a_kind_has_no_id)
{
    struct driver *d = server_open((struct zn_mesh_config){.calls_max = 8});
    struct zn_msg msg = drive_msg(ZN_BOUNCE, ZN_LEGACY, "whoever");
    msg.id = (struct zmqnet_id){INCARNATION_B, 1};
    drive_msg_from(d, OUTSIDER, msg);
    assert_int_equal(d->deliveries, 1);
    drive_answer(d, 0, NULL);
    drive_flush(d);
    request_runs(d, 1);
    drive_close(&d);
}

TEST(channels_of_replicas_are_closed_to_others)
{
    struct driver *d = server_open((struct zn_mesh_config){.calls_max = 8});
    struct zn_msg msg = drive_msg(ZN_SINGLE, ZN_SUBMIT, "");
    msg.id = (struct zmqnet_id){CLIENTS, 1};
    msg.channel = ZMQNET_CHANNEL_REPLICAS;
    drive_msg_from(d, OUTSIDER, msg);
    assert_int_equal(d->deliveries, 0);
    assert_int_equal(d->reply.status, ZMQNET_EINVAL);
    msg = drive_msg(ZN_BOUNCE, ZN_LEGACY, "whoever");
    msg.channel = ZMQNET_CHANNEL_REPLICAS;
    drive_msg_from(d, OUTSIDER, msg);
    assert_int_equal(d->deliveries, 1);
    assert_int_equal(d->channel, 0);
    drive_close(&d);
}

/* ---- callers that are remembered ---- */

/* The first client's handler never answers; then others of the same owner come until it has as many
 * as are free. */
TEST(a_crowd_of_callers_keeps_no_other_owner_out)
{
    struct driver *d = server_open((struct zn_mesh_config){.origins_max = ORIGINS_MAX});
    drive_submit(d, 5, (struct zmqnet_id){CLIENTS, 1});
    uint64_t next = CLIENTS + 1;
    while (submit_runs(d, next, 1))
        next++;
    assert_int_equal(next - CLIENTS, (ORIGINS_MAX - 3 + 1) / 2);
    assert_int_equal(d->reply.status, ZMQNET_EFULL);
    assert_int_equal(counted(d, ZN_COUNT_dedup_full), 1);

    for (zn_connection other = 6; other < 10; other++)
        assert_true(submit_runs_from(d, other, 2 * CLIENTS + other, 1));
    /* The replicas' own slots are free too. */
    request_runs(d, 1);

    drive_for(d, ZN_ORIGIN_KEEP_US - 1);
    assert_false(submit_runs(d, next, 1));
    drive_for(d, 1);
    assert_true(submit_runs(d, next, 1));
    drive_close(&d);
}

TEST(a_silent_client_holds_no_bodies_and_at_last_no_replies)
{
    struct driver *d = drive_open(1, 0, (struct zn_mesh_config){0});
    struct zn_blob *body = drive_blob(100);
    struct zn_blob *reply = drive_blob(100);
    for (uint64_t seq = 1; seq <= 3 * ZN_SEARCH_MAX; seq++) {
        struct zn_msg msg = drive_msg(ZN_SINGLE, ZN_SUBMIT, "");
        msg.id = (struct zmqnet_id){CLIENTS, seq};
        msg.body = body;
        drive_msg_from(d, 5, msg);
        drive_answer(d, 0, reply);
        drive_flush(d);
    }
    uint32_t reply_refs = reply->refs;
    assert_true(reply_refs > 3 * ZN_SEARCH_MAX);
    zn_mesh_shrink(d->m, d->now_us + ZN_ORIGIN_KEEP_US - 1);
    assert_int_equal(body->refs, 1);
    assert_int_equal(reply->refs, reply_refs);
    zn_mesh_shrink(d->m, d->now_us + ZN_ORIGIN_KEEP_US);
    assert_int_equal(reply->refs, 1);
    zn_blob_drop(&body);
    zn_blob_drop(&reply);
    drive_close(&d);
}

/* At the coordinator, and at the replicas that hear of the end from the coordinator. */
TEST(bye_frees_the_slot_of_an_origin)
{
    struct driver *d =
        drive_open_greeted(2, 0, (struct zn_mesh_config){.origins_max = ORIGINS_MAX});
    for (uint64_t i = 0; i < 3 * ORIGINS_MAX; i++) {
        assert_true(submit_runs(d, CLIENTS + i, 1));
        drive_bye_from(d, 5, "", CLIENTS + i);
    }
    assert_int_equal(d->sent[ZN_BYE], 3 * ORIGINS_MAX);
    for (uint64_t i = 0; i < 3 * ORIGINS_MAX; i++) {
        size_t deliveries = d->deliveries;
        drive_request(d, 1, (struct zmqnet_id){2 * CLIENTS + i, 1});
        assert_int_equal(d->deliveries, deliveries + 1);
        drive_answer(d, 0, NULL);
        drive_flush(d);
        struct zn_msg bye = drive_msg(ZN_BOUNCE, ZN_BYE, "r1");
        bye.id.origin = 2 * CLIENTS + i;
        drive_peer_msg(d, 1, bye);
        assert_int_equal(d->m->peers[1].state, ZMQNET_STATE_UP);
    }
    /* What comes late is still too old. */
    drive_request(d, 1, (struct zmqnet_id){2 * CLIENTS + 3 * ORIGINS_MAX - 1, 1});
    assert_int_equal(d->reply.status, ZMQNET_ETOOOLD);
    drive_close(&d);
}

/* One client was killed and never said bye. A thousand come after it, one at a time. */
TEST(caller_that_vanished_keeps_nobody_out)
{
    struct driver *d = drive_open(1, 0, (struct zn_mesh_config){.origins_max = ORIGINS_MAX});
    assert_true(submit_runs(d, INCARNATION_OF_CLIENT, 1));
    for (uint64_t i = 0; i < 1000; i++) {
        drive_for(d, 10 * ZN_SECOND);
        assert_true(submit_runs(d, CLIENTS + i, 1));
        drive_bye_from(d, 5, "", CLIENTS + i);
    }
    assert_true(d->m->dedup.idle.total <= 2);
    drive_close(&d);
}

TEST(id_zero_takes_no_slot)
{
    struct driver *d = drive_open(1, 0, (struct zn_mesh_config){.origins_max = ORIGINS_MAX});
    for (uint64_t i = 0; i < 2 * ORIGINS_MAX; i++)
        drive_submit(d, 5, (struct zmqnet_id){CLIENTS + i, 0});
    assert_int_equal(d->reply.status, ZMQNET_ETOOOLD);
    assert_int_equal(d->deliveries, 0);
    assert_true(submit_runs(d, CLIENTS, 1));
    drive_close(&d);
}

/* ---- the dedup table ---- */

TEST(stored_answers_are_bounded_in_bytes)
{
    struct zn_blob *reply = drive_blob(400);
    struct driver *d =
        server_open((struct zn_mesh_config){.calls_max = 4, .served_bytes_max = 1000});
    for (uint64_t seq = 1; seq <= 10; seq++) {
        request_of_b(d, seq);
        drive_answer(d, 0, reply);
        drive_flush(d);
        assert_true(d->m->dedup.bytes.total <= 1000);
    }
    request_of_b(d, 8);
    assert_int_equal(d->reply.status, ZMQNET_ETOOOLD);
    request_of_b(d, 9);
    drive_flush(d);
    assert_int_equal(d->reply.reply_bytes, 400);
    assert_int_equal(d->deliveries, 10);
    drive_close(&d);
    zn_blob_drop(&reply);
}

TEST(low_watermark_gives_back_what_is_finished)
{
    struct driver *d = server_open((struct zn_mesh_config){.calls_max = 4});
    for (uint64_t seq = 1; seq <= 5; seq++)
        request_runs(d, seq);
    assert_int_equal(d->m->dedup.idle.total, 5);
    struct zn_msg msg = drive_msg(ZN_BOUNCE, ZN_REQUEST, "r1");
    msg.id = (struct zmqnet_id){INCARNATION_B, 6};
    msg.low_watermark = 4;
    drive_peer_msg(d, 1, msg);
    assert_int_equal(d->m->dedup.idle.total + d->m->dedup.running.total, 2);
    request_of_b(d, 4);
    assert_int_equal(d->reply.status, ZMQNET_ETOOOLD);
    drive_close(&d);
}

/* Each owner gives up its own answers and receipts, and runs handlers in a part of the table. */
TEST(a_flood_of_one_owner_costs_others_nothing)
{
    struct driver *d = server_open((struct zn_mesh_config){.calls_max = 16, .served_max = 32});
    for (uint64_t seq = 1; seq <= 3; seq++)
        assert_true(submit_runs_from(d, 6, CLIENTS, seq));
    for (uint64_t i = 0; i < 200; i++)
        assert_true(submit_runs(d, 2 * CLIENTS + i, 1));
    for (uint64_t i = 0; i < 200; i++) /* whose handlers do not answer */
        drive_submit(d, 5, (struct zmqnet_id){3 * CLIENTS + i, 1});
    assert_int_equal(d->reply.status, ZMQNET_EFULL);
    for (uint64_t seq = 1; seq <= 3; seq++) {
        assert_false(submit_runs_from(d, 6, CLIENTS, seq));
        drive_flush(d);
        assert_int_equal(d->reply.status, ZMQNET_EREFUSED); /* the receipt, not "too old" */
    }
    assert_true(submit_runs_from(d, 6, CLIENTS, 4));
    drive_close(&d);
}

/* One owner sends long messages to handlers that do not answer. The long message of another owner
 * still finds capacity. */
TEST(long_messages_of_one_owner_keep_nobody_out)
{
    struct driver *d = server_open((struct zn_mesh_config){.call_bytes_max = 1000});
    struct zn_msg msg = drive_msg(ZN_SINGLE, ZN_SUBMIT, "");
    msg.body = drive_blob(100);
    for (msg.id = (struct zmqnet_id){CLIENTS, 1}; msg.id.seq <= 20; msg.id.seq++)
        drive_msg_from(d, 5, msg);
    assert_int_equal(d->deliveries, 5);
    assert_int_equal(d->reply.status, ZMQNET_EFULL);
    drive_msg_from(d, 6, msg);
    assert_int_equal(d->deliveries, 6);
    drive_close(&d);
    zn_blob_drop(&msg.body);
}

/* ---- handlers that never answer ---- */

/* As many as are searched for one to give back stand in front of every list. */
static struct driver *open_with_hung_handlers(void)
{
    struct driver *d = server_open((struct zn_mesh_config){.calls_max = 256, .served_max = 512});
    for (uint64_t i = 0; i < ZN_SEARCH_MAX; i++)
        drive_submit(d, 5, (struct zmqnet_id){INCARNATION_OF_CLIENT + i, 1});
    drive_for(d, 10 * ZN_SECOND);
    assert_int_equal(d->deliveries, ZN_SEARCH_MAX);
    assert_int_equal(zn_mesh_open_count(d->m), 0);
    return d;
}

TEST(hung_handlers_do_not_shut_the_request_table)
{
    struct driver *d = open_with_hung_handlers();
    for (uint64_t i = 0; i < 2000; i++)
        assert_true(submit_runs(d, CLIENTS + i, 1));
    drive_ask(d, 0);
    drive_answer(d, 0, NULL);
    assert_int_equal(d->dones, 1);
    assert_int_equal(d->done.status, 0);
    drive_close(&d);
}

TEST(hung_handlers_do_not_shut_the_dedup)
{
    struct driver *d = open_with_hung_handlers();
    for (uint64_t seq = 1; seq <= 2000; seq++)
        request_runs(d, seq);
    drive_close(&d);
}

/* Slow handlers stand in front; the answers of those behind them are stored all the same. */
TEST(stored_answers_are_bounded_behind_hung_handlers)
{
    struct zn_blob *reply = drive_blob(400);
    struct driver *d = server_open((struct zn_mesh_config){.served_bytes_max = 1000});
    for (uint64_t i = 0; i < ZN_SEARCH_MAX; i++)
        drive_submit(d, 5, (struct zmqnet_id){INCARNATION_OF_CLIENT + i, 1});
    for (uint64_t seq = 1; seq <= 100; seq++) {
        request_of_b(d, seq);
        drive_answer(d, 0, reply);
        drive_flush(d);
        assert_int_equal(d->reply.status, 0);
    }
    assert_true(d->m->dedup.bytes.total <= 1000);
    drive_close(&d);
    zn_blob_drop(&reply);
}

/* While a peer does not answer nothing is given up: who comes then is refused before it runs. */
TEST(stored_answers_of_open_broadcasts_are_bounded)
{
    struct zn_blob *reply = drive_blob(500);
    struct driver *d = drive_open_greeted(2, 0, (struct zn_mesh_config){.served_bytes_max = 1000});
    for (uint64_t seq = 1; seq <= 20; seq++) {
        uint64_t deliveries = d->deliveries;
        drive_submit(d, 5, (struct zmqnet_id){INCARNATION_OF_CLIENT, seq});
        if (d->deliveries > deliveries)
            drive_answer(d, 0, reply);
        drive_flush(d);
    }
    assert_int_equal(d->deliveries, 3);
    assert_int_equal(d->m->dedup.bytes.total, 1500);
    assert_int_equal(d->reply.status, ZMQNET_EFULL);
    assert_int_equal(counted(d, ZN_COUNT_dedup_full), 17);
    drive_for(d, 10 * ZN_SECOND);
    drive_submit(d, 5, (struct zmqnet_id){INCARNATION_OF_CLIENT, 21});
    assert_int_equal(d->deliveries, 4);
    drive_close(&d);
    zn_blob_drop(&reply);
}

/* A body that no table can hold costs only its own caller. */
TEST(oversized_body_evicts_nothing)
{
    struct zn_blob *body = drive_blob(2000);
    struct driver *d = drive_open(1, 0, (struct zn_mesh_config){.call_bytes_max = 1000});
    assert_true(submit_runs(d, INCARNATION_OF_CLIENT, 1));
    drive_call(d, (struct zn_call_spec){.body = body});
    assert_int_equal(d->dones, 1);
    assert_int_equal(d->done.status, ZMQNET_EFULL);
    drive_submit(d, 5, (struct zmqnet_id){INCARNATION_OF_CLIENT, 1});
    drive_flush(d);
    assert_int_not_equal(d->reply.status, ZMQNET_ETOOOLD);
    drive_close(&d);
    zn_blob_drop(&body);
}

/* Receipts for clients of the legacy program wait for the flush and fill the table till then. */
TEST(receipts_that_are_due_can_fill_the_table)
{
    struct driver *d = drive_open(1, 0, (struct zn_mesh_config){.calls_max = 4});
    for (int i = 0; i < 4; i++) {
        drive_msg_from(d, 5, drive_msg(ZN_SINGLE, ZN_LEGACY, ""));
        drive_answer(d, 0, NULL);
    }
    drive_call(d, (struct zn_call_spec){.quorum = ZMQNET_QUORUM_ALL});
    assert_int_equal(d->dones, 1);
    assert_int_equal(d->done.status, ZMQNET_EFULL);
    drive_flush(d);
    assert_int_equal(d->replies, 4);
    drive_call(d, (struct zn_call_spec){.quorum = ZMQNET_QUORUM_ALL});
    drive_answer(d, 0, NULL);
    assert_int_equal(d->done.status, 0);
    drive_close(&d);
}

/* ---- answers ---- */

/* The one who asks again while we drain has asked before: it gets its receipt, where it is now. */
TEST(drain_answers_retries)
{
    struct driver *d = drive_open_greeted(2, 0, (struct zn_mesh_config){.calls_max = 4});
    drive_submit(d, 5, (struct zmqnet_id){INCARNATION_OF_CLIENT, 1});
    drive_answer(d, 0, NULL);
    drive_flush(d);
    drive(d, (struct zn_event){.type = ZN_EV_DRAIN, .peer = -1});
    drive_submit(d, 5, (struct zmqnet_id){INCARNATION_OF_CLIENT, 2});
    assert_int_equal(d->reply.status, ZMQNET_ECLOSED);
    drive_submit(d, 6, (struct zmqnet_id){INCARNATION_OF_CLIENT, 1});
    assert_int_equal(d->replies, 1);
    drive_answer_from(d, 1, 0, NULL);
    drive_flush(d);
    assert_int_equal(d->replies, 2);
    assert_int_equal(d->reply.return_address, 6);
    assert_int_equal(d->reply.status, 0);
    assert_int_equal(d->deliveries, 1);
    /* The peer has not confirmed, but chunks of its last requests arrive; then it stays silent. */
    d->alive = (struct zn_set){{0}};
    for (int i = 0; i < 3; i++) {
        drive_for(d, ZN_SHUTDOWN_ACK_US / 2);
        drive(d, (struct zn_event){
                     .type = ZN_EV_PROGRESS, .peer = -1, .connection = d->m->link_connections[1]});
        assert_int_equal(zn_mesh_open_count(d->m), 1);
    }
    drive_for(d, ZN_SHUTDOWN_ACK_US);
    assert_int_equal(zn_mesh_open_count(d->m), 0);
    drive_close(&d);
}

/* It has run what another coordinator bounced, and is asked for the receipt: nothing begins any
 * more. */
TEST(nothing_is_opened_while_draining)
{
    struct driver *d = server_open((struct zn_mesh_config){0});
    drive_request(d, 1, (struct zmqnet_id){CLIENTS, 1});
    drive_answer(d, 0, NULL);
    drive_flush(d);
    drive(d, (struct zn_event){.type = ZN_EV_DRAIN, .peer = -1});
    drive_submit(d, 5, (struct zmqnet_id){CLIENTS, 1});
    assert_int_equal(d->reply.status, ZMQNET_ECLOSED);
    drive_for(d, ZN_SHUTDOWN_ACK_US);
    assert_int_equal(zn_mesh_open_count(d->m), 0);
    drive_close(&d);
}

/* r1 has more answers here than are given back at once, and says nothing for long. Then the table
 * of callers is full, and a new one has to make space. What r1 asks later is new, and runs. */
TEST(a_caller_that_was_quiet_for_long_is_heard)
{
    struct driver *d = server_open((struct zn_mesh_config){.origins_max = 4});
    uint64_t seq = 1;
    for (; seq <= 2 * ZN_SEARCH_MAX; seq++)
        request_runs(d, seq);
    drive_for(d, ZN_ORIGIN_KEEP_US);
    drive_submit(d, 5, (struct zmqnet_id){CLIENTS, 1});
    for (int i = 0; i < 20; i++, drive_for(d, ZN_SECOND))
        request_runs(d, seq++);
    drive_close(&d);
}

static void submit(struct driver *d, uint64_t seq, uint64_t low_watermark)
{
    struct zn_msg msg = drive_msg(ZN_SINGLE, ZN_SUBMIT, "");
    msg.id = (struct zmqnet_id){CLIENTS, seq};
    msg.quorum = 1;
    msg.low_watermark = low_watermark;
    drive_msg_from(d, 5, msg);
    drive_answer(d, 0, NULL);
    drive_flush(d);
}

/* A client had many messages open, and has all receipts; one is still on its way to r1, which would
 * refuse it below the low watermark. In whatever order they came. */
TEST(a_low_watermark_spares_what_is_under_way)
{
    for (int out_of_order = 0; out_of_order < 2; out_of_order++) {
        struct driver *d = drive_open_greeted(2, 0, (struct zn_mesh_config){0});
        for (uint64_t i = 1; i <= 200; i++) {
            uint64_t seq = out_of_order ? 201 - i : i;
            submit(d, seq, 0);
            if (seq != 150)
                drive_reply_from(d, 1, (struct zmqnet_id){CLIENTS, seq}, 0, NULL);
        }
        submit(d, 201, 200);
        assert_int_equal(d->to[1].id.seq, 201);
        assert_true(d->to[1].low_watermark < 150);
        drive_close(&d);
    }
}

/* Nor is it kept from saying that all is finished by what came later. */
TEST(a_low_watermark_is_passed_on_while_much_is_open)
{
    struct driver *d = drive_open_greeted(2, 0, (struct zn_mesh_config){0});
    submit(d, 1, 0);
    drive_reply_from(d, 1, (struct zmqnet_id){CLIENTS, 1}, 0, NULL);
    for (uint64_t seq = 2; seq <= 200; seq++)
        submit(d, seq, 1);
    assert_int_equal(d->to[1].low_watermark, 1);
    drive_close(&d);
}
