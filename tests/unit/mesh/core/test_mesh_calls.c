/* SPDX-License-Identifier: MIT */
/*
 * Calls whose peers are slow, silent, full, stopped or confused: what is sent, what is said of it,
 * and what it may cost. The mesh is stepped by hand; see mesh_driver.h.
 */
#include "unit.h"

#include "mesh_driver.h"

#include "base/units.h"
#include "mesh/core/limits.h"

#define KIB 1024u

/* ---- silence ---- */

/* All peers go silent in one tick, under a full table of broadcasts that ask each of them; later
 * all deadlines come in one tick. What one step cannot say, the next one does. */
static void full_table_of_broadcasts_check(int n, struct zn_mesh_config config)
{
    size_t calls = config.calls_max, in_flight = (config.inflight_messages_max + 3) / 4;
    config.queue_messages_max = config.calls_max;
    struct driver *d = drive_open_greeted(n, 0, config);
    d->alive = (struct zn_set){{0}};
    for (size_t i = 0; i < calls; i++) {
        drive_call(d, (struct zn_call_spec){.timeout_us = 60 * ZN_SECOND, .progress = true});
        drive_answer(d, 0, NULL);
    }
    drive_flush(d);
    drive_for(d, 2 * ZN_DOWN_US);
    for (int p = 1; p < n; p++)
        assert_int_equal(d->m->peers[p].state, ZMQNET_STATE_DOWN);
    assert_int_equal(d->dones, calls - in_flight);
    drive_for(d, 60 * ZN_SECOND);
    assert_int_equal(d->dones, calls);
    assert_int_equal(d->progresses, (size_t)n * calls);
    assert_int_equal(zn_mesh_open_count(d->m), 0);
    drive_close(&d);
}

TEST(tick_holds_what_4096_broadcasts_have_to_say)
{
    full_table_of_broadcasts_check(
        3, (struct zn_mesh_config){.calls_max = 4096, .inflight_messages_max = 1024});
}

TEST(tick_holds_what_many_peers_have_to_say)
{
    full_table_of_broadcasts_check(
        20, (struct zn_mesh_config){.calls_max = 256, .inflight_messages_max = 64});
    full_table_of_broadcasts_check(
        20, (struct zn_mesh_config){.calls_max = 256, .inflight_messages_max = 255});
}

/* A round trip of 150 ms leaves time for many messages, which would wait in the queue without
 * use. */
TEST(far_peer_has_more_in_flight)
{
    struct driver *d = drive_open_greeted(2, 0, (struct zn_mesh_config){0});
    d->alive = (struct zn_set){{0}};
    for (int i = 0; i < 2000; i++) {
        drive_call(d, (struct zn_call_spec){.timeout_us = 60 * ZN_SECOND});
        drive_answer(d, 0, NULL);
    }
    drive_flush(d);
    assert_int_equal(d->m->peers[1].inflight_n, ZN_INFLIGHT_MESSAGES_MAX / 4);
    drive(d, (struct zn_event){.type = ZN_EV_REACHED, .peer = 1, .rtt_us = 150 * ZN_MS});
    drive_flush(d);
    assert_int_equal(d->m->peers[1].inflight_n, 2000);
    drive_close(&d);
}

/* Majorities need r1 only; r2 answers pings and nothing else. */
TEST(stragglers_do_not_fill_the_table)
{
    struct driver *d = drive_open_greeted(3, 0, (struct zn_mesh_config){0});
    for (size_t i = 1; i <= 10000; i++) {
        drive_call(d, (struct zn_call_spec){.quorum = ZMQNET_QUORUM_MAJORITY,
                                            .timeout_us = 6 * ZN_SECOND});
        drive_answer(d, 0, NULL);
        drive_flush(d);
        drive_answer_from(d, 1, 0, NULL);
        assert_int_equal(d->dones, i);
        assert_int_equal(d->done.status, 0);
        drive_for(d, 100);
    }
    assert_int_equal(d->m->peers[2].state, ZMQNET_STATE_UP);
    assert_int_equal(counted(d, ZN_COUNT_calls_full), 0);
    drive_close(&d);
}

/* So do those of clients, whose receipts would else be kept. */
TEST(stragglers_of_clients_give_way_in_a_small_table)
{
    struct driver *d = drive_open_greeted(3, 0, (struct zn_mesh_config){.calls_max = 64});
    for (uint64_t seq = 1; seq <= 500; seq++) {
        struct zn_msg msg = drive_msg(ZN_SINGLE, ZN_SUBMIT, "");
        msg.id = (struct zmqnet_id){INCARNATION_OF_CLIENT, seq};
        msg.quorum = ZMQNET_QUORUM_MAJORITY;
        drive_msg_from(d, 5, msg);
        drive_answer(d, 0, NULL);
        drive_flush(d);
        drive_answer_from(d, 1, 0, NULL);
        drive_flush(d);
        assert_int_equal(d->replies, seq);
        assert_int_equal(d->reply.status, 0);
    }
    drive_close(&d);
}

static void ask_and_answer(struct driver *d)
{
    drive_ask(d, 1);
    drive_flush(d);
    drive_answer_from(d, 1, 0, NULL);
}

/* The id whose slot in the table is taken is left out. */
TEST(ids_pass_a_call_that_stays_open)
{
    struct driver *d = drive_open_greeted(2, 0, (struct zn_mesh_config){0});
    drive_ask(d, 1);
    drive_flush(d);
    const struct zmqnet_id first = d->to[1].id;
    for (int i = 0; i < ZN_CALLS_MAX; i++) {
        ask_and_answer(d);
        assert_int_equal(d->to[1].low_watermark, first.seq - 1);
    }
    assert_int_equal(d->to[1].id.seq, first.seq + ZN_CALLS_MAX + 1);
    drive_reply_from(d, 1, first, 0, NULL);
    assert_int_equal(d->dones, ZN_CALLS_MAX + 1);
    for (int i = 0; i < ZN_CALLS_MAX / (ZN_SEARCH_MAX - 1) + 2; i++)
        ask_and_answer(d);
    assert_int_equal(d->to[1].low_watermark, d->to[1].id.seq - 1);
    drive_close(&d);
}

/* ---- replies and receipts ---- */

static void submit_with_replies(struct driver *d, uint64_t seq, struct zn_blob *reply)
{
    drive_submit(d, 5, (struct zmqnet_id){INCARNATION_OF_CLIENT, seq});
    drive_answer(d, 0, NULL);
    drive_flush(d);
    drive_answer_from(d, 1, 0, reply);
    drive_answer_from(d, 2, 0, reply);
    drive_flush(d);
}

TEST(replies_are_counted_and_bounded)
{
    struct zn_blob *reply = drive_blob(4 * KIB);
    struct driver *d = drive_open_greeted(
        3, 0, (struct zn_mesh_config){.call_bytes_max = 64 * KIB, .served_bytes_max = 64 * KIB});
    for (uint64_t i = 1; i <= 300; i++) {
        submit_with_replies(d, i, reply);
        assert_int_equal(d->replies, i);
        assert_int_equal(d->reply.status, 0);
        assert_true(d->m->calls.bytes <= 64 * KIB);
        assert_true(reply->refs <= 1 + 64 / 4);
    }
    drive_close(&d);
    assert_int_equal(reply->refs, 1);
    zn_blob_drop(&reply);
}

/* Receipts that are kept for retries are evicted for replies that come now. */
TEST(new_replies_evict_kept_receipts)
{
    struct zn_blob *reply = drive_blob(4 * KIB);
    struct driver *d =
        drive_open_greeted(3, 0, (struct zn_mesh_config){.call_bytes_max = 64 * KIB});
    for (uint64_t i = 1; i <= 30; i++)
        submit_with_replies(d, i, reply);
    assert_int_equal(d->reply.reply_bytes, 8 * KIB);
    drive_close(&d);
    zn_blob_drop(&reply);
}

TEST(receipt_fits_one_message)
{
    struct zn_blob *reply = drive_blob(40 * KIB);
    struct driver *d =
        drive_open_greeted(3, 0, (struct zn_mesh_config){.calls_max = 8, .message_max = 64 * KIB});
    submit_with_replies(d, 1, reply);
    assert_int_equal(d->reply.deliveries_n, 3);
    assert_int_equal(d->reply.reply_bytes, 40 * KIB);
    assert_int_equal(d->reply.deliveries[2].outcome, ZMQNET_OUTCOME_UNKNOWN);
    assert_int_equal(d->reply.deliveries[2].cause, ZMQNET_CAUSE_REPLY_DROPPED);
    drive_close(&d);
    zn_blob_drop(&reply);
}

/* ---- clients ---- */

static struct driver *client_open(int n, struct zn_mesh_config config)
{
    struct driver *d = drive_open(n, -1, config);
    if (config.via < 0)
        drive_greet_all(d);
    else
        drive_greet(d, config.via, incarnation_of(config.via));
    return d;
}

/* What a coordinator says when all went well. */
static struct zn_msg receipt_for(const struct driver *d, int via,
                                 struct zmqnet_delivery *deliveries)
{
    struct zn_msg msg = drive_msg(ZN_SINGLE, ZN_REPLY, "");
    for (uint32_t p = 0; p < d->m->n; p++)
        deliveries[p] = (struct zmqnet_delivery){.name = zmqnet_peers_get(d->peers, p)->name,
                                                 .outcome = (int)p == via ? ZMQNET_OUTCOME_SELF
                                                                          : ZMQNET_OUTCOME_ACKED};
    msg.id = d->to[via].id;
    msg.deliveries = deliveries;
    msg.deliveries_n = d->m->n;
    msg.need = msg.have = d->m->n;
    msg.peers_hash = d->peers->hash;
    return msg;
}

static int coordinator_of_last(const struct driver *d)
{
    int last = 0;
    for (int p = 1; p < (int)d->m->n; p++)
        if (d->to[p].id.seq > d->to[last].id.seq)
            last = p;
    return last;
}

/* An idempotent call has left the first coordinator, which then refuses the call. */
TEST(refusal_of_an_earlier_coordinator_is_late)
{
    static const int codes[] = {ZMQNET_ETOOOLD, ZMQNET_ECLOSED, ZMQNET_EFULL};
    struct zmqnet_delivery deliveries[3];
    for (size_t i = 0; i < sizeof codes / sizeof codes[0]; i++) {
        struct driver *d = client_open(3, (struct zn_mesh_config){.via = -1, .calls_max = 8});
        drive_call(d, (struct zn_call_spec){.idempotent = true});
        drive_flush(d);
        int first = coordinator_of_last(d);
        drive_closed(d, first);
        drive_flush(d);
        int second = d->m->calls.at[0].via;
        assert_int_not_equal(second, first);
        drive_greet(d, first, incarnation_of(first));
        drive_answer_from(d, first, codes[i], NULL);
        assert_int_equal(d->dones, 0);
        assert_int_equal(counted(d, ZN_COUNT_late_reply), 1);
        assert_int_equal(d->m->calls.at[0].via, second);
        drive_peer_msg(d, second, receipt_for(d, second, deliveries));
        assert_int_equal(d->dones, 1);
        assert_int_equal(d->done.status, 0);
        drive_close(&d);
    }
}

/* The receipt names the replica that has sent it. */
TEST(receipt_of_an_earlier_coordinator_completes)
{
    struct zmqnet_delivery deliveries[3];
    struct driver *d = client_open(3, (struct zn_mesh_config){.via = -1, .calls_max = 8});
    drive_call(d, (struct zn_call_spec){.idempotent = true});
    drive_flush(d);
    int first = coordinator_of_last(d);
    drive_closed(d, first);
    drive_flush(d);
    drive_greet(d, first, incarnation_of(first));
    drive_peer_msg(d, first, receipt_for(d, first, deliveries));
    assert_int_equal(d->dones, 1);
    assert_int_equal(d->done.status, 0);
    assert_int_equal(d->m->calls.at[0].via, first);
    drive_close(&d);
}

TEST(nonsense_is_no_receipt)
{
    zmqnet_status view = {.name = ""};
    struct zmqnet_delivery deliveries[3];
    struct driver *d = client_open(3, (struct zn_mesh_config){.via = 0, .calls_max = 8});
    drive_call(d, (struct zn_call_spec){.quorum = ZMQNET_QUORUM_ALL});
    drive_flush(d);
    struct zn_msg good = receipt_for(d, 0, deliveries);
    struct zn_msg bad[] = {good, good};
    bad[0].deliveries_n = 0;
    bad[0].status = &view;
    bad[1].code = 12345;
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        drive_peer_msg(d, 0, bad[i]);
        assert_int_equal(d->dones, 0);
        assert_int_equal(counted(d, ZN_COUNT_bad_protobuf), i + 1);
    }
    drive_peer_msg(d, 0, good);
    assert_int_equal(d->dones, 1);
    assert_int_equal(d->done.status, 0);
    drive_close(&d);
}

TEST(the_preferred_replica_is_asked_even_if_another_answers_sooner)
{
    const struct zn_call_spec spec = {.ask = ZN_ASK_ONE, .target = -1, .preferred = 2};
    struct driver *d = client_open(3, (struct zn_mesh_config){.via = -1, .calls_max = 8});
    d->m->calls.seq = 1; /* each has answered a call */
    for (int p = 0; p < 3; p++)
        d->m->peers[p].routes[ZN_ASK_ONE] = (struct zn_route){.seq = 1, .took_us = ZN_MS};
    for (int calls = 0; calls < 3; calls++)
        drive_call(d, spec);
    drive_flush(d);
    assert_int_equal(d->requests_to[1], 3);

    d->m->peers[1].routes[ZN_ASK_ONE].took_us = 50 * ZN_MS;
    drive_call(d, spec);
    d->m->peers[0].routes[ZN_ASK_ONE].seq = 0; /* it would be due for a probe */
    drive_call(d, spec);
    drive_flush(d);
    assert_int_equal(d->requests_to[1], 5);
    assert_int_equal(d->requests_to[0] + d->requests_to[2], 0);
    drive_close(&d);
}

/* A user would have seen: every second, all appends wait for a leader whose program hangs. */
TEST(a_preferred_replica_that_hangs_is_left_and_then_gets_a_single_probe)
{
    struct zn_call_spec spec = {
        .ask = ZN_ASK_ONE,
        .target = -1,
        .timeout_us = 300 * ZN_MS,
        .attempts = 3,
        .idempotent = true,
        .preferred = 1,
    };
    struct driver *d = client_open(2, (struct zn_mesh_config){.via = -1, .calls_max = 16});
    drive_call(d, spec);
    drive_flush(d);
    d->now_us += 100 * ZN_MS;
    drive_tick(d);
    drive_call(d, spec);
    drive_flush(d);
    assert_int_equal(d->requests_to[0], 1);
    assert_int_equal(d->requests_to[1], 2);

    d->m->peers[1].routes[ZN_ASK_ONE].took_us = 5 * ZN_MS;
    d->now_us += ZN_AVOID_US;
    for (int calls = 0; calls < 4; calls++)
        drive_call(d, spec);
    drive_flush(d);
    assert_int_equal(d->requests_to[0], 2);

    d->m->peers[0].answered_us = d->now_us;
    for (int calls = 0; calls < 4; calls++)
        drive_call(d, spec);
    drive_flush(d);
    assert_int_equal(d->requests_to[0], 6);
    drive_close(&d);
}

/* A user would have seen: an overloaded log gets each append three times, and completes few. */
TEST(a_sticky_call_leaves_only_a_replica_that_answers_nothing)
{
    const struct zn_call_spec spec = {
        .ask = ZN_ASK_ONE,
        .target = -1,
        .timeout_us = 300 * ZN_MS,
        .attempts = 3,
        .idempotent = true,
        .preferred = 1,
        .is_sticky = true,
    };
    struct driver *d = client_open(2, (struct zn_mesh_config){.via = -1, .calls_max = 8});
    d->m->peers[0].routes[ZN_ASK_ONE] = (struct zn_route){.seq = 1, .took_us = 1};
    d->m->calls.seq = 1; /* it has answered a first call at once */
    drive_call(d, spec);
    drive_call(d, spec);
    drive_flush(d);
    assert_int_equal(d->requests_to[0], 2);
    d->now_us += 50 * ZN_MS;
    struct zmqnet_delivery deliveries[2];
    struct zn_msg receipt = receipt_for(d, 0, deliveries);
    receipt.deliveries_n = 1;
    drive_peer_msg(d, 0, receipt);
    assert_int_equal(d->dones, 1);

    d->now_us += 50 * ZN_MS;
    drive_tick(d);
    drive_flush(d);
    assert_int_equal(d->requests_to[1], 0);
    d->now_us += 100 * ZN_MS;
    drive_tick(d);
    drive_flush(d);
    assert_int_equal(d->requests_to[1], 1);
    drive_close(&d);
}

/* A user would have seen: a client that was paused for the time of several attempts aborts. */
TEST(attempts_that_are_due_together_fail_over_once)
{
    const struct zn_call_spec spec = {
        .ask = ZN_ASK_ONE,
        .target = -1,
        .idempotent = true,
        .attempts = 100,
        .timeout_us = 100 * ZN_AVOID_US,
    };
    for (int replicas = 2; replicas <= 3; replicas++) {
        struct driver *d =
            client_open(replicas, (struct zn_mesh_config){.via = -1, .calls_max = 8});
        for (int calls = 0; calls < 3; calls++)
            drive_call(d, spec);
        drive_for(d, 3 * ZN_AVOID_US + ZN_MS); /* each call has been at each replica */
        d->now_us += 3 * ZN_AVOID_US;
        drive_tick(d);
        drive_flush(d);
        assert_int_equal(d->dones, 0);
        drive_close(&d);
    }
}

/* A user would have seen: a client aborts when the replicas fall silent. An attempt times out, and
 * the next timer of the same tick finds the call's new coordinator down. */
TEST(a_coordinator_may_go_down_before_it_gets_the_call)
{
    const struct zn_call_spec spec = {
        .ask = ZN_ASK_ONE,
        .target = -1,
        .idempotent = true,
        .attempts = 100,
        .timeout_us = 100 * ZN_PING_US,
    };
    for (uint64_t tick_us = 50 * ZN_MS; tick_us <= 500 * ZN_MS; tick_us += 10 * ZN_MS) {
        struct driver *d = client_open(2, (struct zn_mesh_config){.via = -1, .calls_max = 512});
        zn_set_remove(&d->alive, 1);
        /* A suspect replica is chosen only if the other one is suspect, too. */
        drive_for(d, ZN_PING_US + ZN_PING_US / 2);
        zn_set_remove(&d->alive, 0);
        while (d->m->peers[1].state != ZMQNET_STATE_DOWN) {
            drive_call(d, spec);
            drive_flush(d);
            d->now_us += tick_us;
            drive_for(d, 0);
        }
        assert_int_equal(d->dones, 0);
        drive_close(&d);
    }
}
