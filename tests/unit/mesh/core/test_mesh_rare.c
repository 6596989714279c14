/* SPDX-License-Identifier: MIT */
/*
 * What seldom comes: refusals of every kind, replies that fit nothing, one id that comes on two
 * ways, messages without an id, tokens of nobody, times of nothing. The mesh is stepped by hand;
 * see mesh_driver.h.
 */
#include "mesh_driver.h"
#include "unit.h"

#include "base/units.h"
#include "mesh/core/limits.h"

#define RETURN_B 11u     /* on which r1 says hello */
#define RETURN_CLIENT 5u /* of a client, which says none */
#define RETURN_LEGACY 6u
#define CLIENT 0xc1u
#define NEXT_INCARNATION 0x2001u /* of r1 */

static struct driver *open_greeted(int n)
{
    return drive_open_greeted(n, 0, (struct zn_mesh_config){.calls_max = 8, .served_max = 16});
}

static void assert_done(const struct driver *d, size_t dones, int status)
{
    assert_int_equal(d->dones, dones);
    assert_int_equal(d->done.status, status);
}

/* ---- replies ---- */

/* What a peer, not its handler, says of the only copy that was sent. */
TEST(refusals_say_what_is_known)
{
    static const struct {
        int code, status;
    } cases[] = {
        {ZMQNET_EINCARNATION, ZMQNET_EUNKNOWN},
        {ZMQNET_ETOOOLD, ZMQNET_EUNKNOWN},
        {ZMQNET_EPROTO, ZMQNET_ENEVERSENT},
        {ZMQNET_ETOOBIG, ZMQNET_ENEVERSENT},
    };
    struct driver *d = open_greeted(2);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        drive_ask(d, 1);
        drive_flush(d);
        drive_answer_from(d, 1, cases[i].code, NULL);
        assert_done(d, i + 1, cases[i].status);
    }
    drive_close(&d);
}

/* The delivery was settled when the incarnation that it was pinned to ended; no ack may change
 * that. */
TEST(reply_after_the_end_of_an_incarnation_counts_for_nothing)
{
    struct driver *d = open_greeted(3);
    drive_call(d, (struct zn_call_spec){.ask = ZN_ASK_ALL, .quorum = ZMQNET_QUORUM_ALL});
    drive_answer(d, 0, NULL);
    drive_flush(d);
    struct zmqnet_id id = d->to[1].id;
    drive_closed(d, 1);
    drive_greet(d, 1, NEXT_INCARNATION);
    drive_reply_from(d, 1, id, 0, NULL);
    assert_int_equal(counted(d, ZN_COUNT_stale_reply), 1);
    drive_answer_from(d, 2, 0, NULL);
    assert_done(d, 1, ZMQNET_ENOQUORUM);
    assert_int_equal(d->done.have, 2);
    assert_int_equal(d->done.deliveries[1].outcome, ZMQNET_OUTCOME_UNKNOWN);
    drive_close(&d);
}

/* A STATUS is answered by a status, and by nothing else. */
TEST(status_of_nothing_is_no_status)
{
    zmqnet_status view = {.name = "r0"};
    struct driver *d = drive_open(2, -1, (struct zn_mesh_config){.via = 0, .calls_max = 8});
    drive_greet(d, 0, incarnation_of(0));
    drive_call(d, (struct zn_call_spec){.ask = ZN_ASK_STATUS, .target = 0});
    drive_flush(d);
    struct zn_msg reply = drive_msg(ZN_SINGLE, ZN_REPLY, "r0");
    reply.id = d->to[0].id;
    drive_peer_msg(d, 0, reply);
    assert_int_equal(counted(d, ZN_COUNT_bad_protobuf), 1);
    reply.status = &view;
    drive_peer_msg(d, 0, reply);
    assert_done(d, 1, 0);
    drive_close(&d);
}

/* ---- requests ---- */

TEST(legacy_error_is_no_request)
{
    struct driver *d = open_greeted(2);
    drive_msg_from(d, RETURN_LEGACY, drive_msg(ZN_ERROR, ZN_LEGACY, "whoever"));
    assert_int_equal(counted(d, ZN_COUNT_unknown_type), 1);
    assert_int_equal(d->reply.status, ZMQNET_EPROTO);
    assert_int_equal(d->deliveries, 0);
    drive_close(&d);
}

TEST(legacy_is_refused_by_a_full_dedup_and_by_a_handler)
{
    struct driver *d = drive_open(2, 0, (struct zn_mesh_config){.calls_max = 1, .served_max = 4});
    drive_msg_from(d, RETURN_LEGACY, drive_msg(ZN_BOUNCE, ZN_LEGACY, "whoever"));
    drive_answer(d, 3, NULL);
    drive_flush(d);
    assert_int_equal(d->replies, 1);
    for (int i = 0; i < 2; i++)
        drive_msg_from(d, RETURN_LEGACY, drive_msg(ZN_BOUNCE, ZN_LEGACY, "whoever"));
    assert_int_equal(d->deliveries, 3);
    drive_msg_from(d, RETURN_LEGACY, drive_msg(ZN_BOUNCE, ZN_LEGACY, "whoever"));
    assert_int_equal(d->deliveries, 3);
    assert_int_equal(d->reply.status, ZMQNET_EFULL);
    drive_close(&d);
}

/* Nobody can ask for its receipt again, so the next one replaces the request once all have
 * answered. */
TEST(legacy_requests_are_forgotten_one_by_one)
{
    struct driver *d = open_greeted(3);
    drive_msg_from(d, RETURN_LEGACY, drive_msg(ZN_SINGLE, ZN_LEGACY, ""));
    drive_answer(d, 0, NULL);
    drive_flush(d);
    drive_answer_from(d, 1, 3, NULL);
    drive_for(d, ZN_STRAGGLER_WAIT_US);
    assert_int_equal(d->replies, 1);
    assert_int_equal(d->reply.status, ZMQNET_ENOQUORUM);
    drive_msg_from(d, RETURN_LEGACY, drive_msg(ZN_BOUNCE, ZN_LEGACY, ""));
    assert_int_equal(d->m->dedup.idle.total, 1);
    drive_answer_from(d, 2, 0, NULL);
    assert_int_equal(d->m->peers[2].counts.outcomes[ZMQNET_OUTCOME_ACKED], 1);
    drive_msg_from(d, RETURN_LEGACY, drive_msg(ZN_BOUNCE, ZN_LEGACY, ""));
    assert_int_equal(d->m->dedup.idle.total, 0);
    assert_int_equal(d->m->calls.at[0].state, ZN_CALL_FREE);
    drive_close(&d);
}

/* Without a budget it is the default; more than the maximum is the maximum. */
TEST(budgets_have_bounds)
{
    struct driver *d = open_greeted(2);
    struct zn_msg msg = drive_msg(ZN_SINGLE, ZN_SUBMIT, "");
    for (uint64_t i = 1; i <= 2; i++) {
        msg.id = (struct zmqnet_id){CLIENT, i};
        msg.budget_ms = i == 1 ? 0 : UINT32_MAX;
        drive_msg_from(d, RETURN_CLIENT, msg);
    }
    assert_int_equal(d->m->calls.at[0].clock.deadline_us, d->now_us + ZMQNET_TIMEOUT_MS * ZN_MS);
    assert_int_equal(d->m->calls.at[1].clock.deadline_us,
                     d->now_us + ZMQNET_TIMEOUT_MAX_MS * ZN_MS);
    drive_close(&d);
}

/* ---- our handler and our user ---- */

/* A share of the time too short for any back-off. */
TEST(shortest_time_has_all_its_attempts)
{
    struct driver *d = open_greeted(2);
    drive_call(
        d, (struct zn_call_spec){.ask = ZN_ASK_ONE, .target = 1, .timeout_us = 20, .attempts = 2});
    drive_flush(d);
    drive_for(d, 30);
    assert_int_equal(d->requests_to[1], 2);
    assert_done(d, 1, ZMQNET_EUNKNOWN);
    drive_close(&d);
}

/* ---- hello ---- */

/* Rule 7 of link.c. */
TEST(nobody_is_greeted_after_bye)
{
    struct driver *d = open_greeted(2);
    drive(d, (struct zn_event){.type = ZN_EV_BYE, .peer = -1});
    assert_int_equal(d->sent[ZN_BYE], 1);
    size_t hellos = d->sent[ZN_HELLO];
    drive_closed(d, 1);
    drive_hello_from(d, RETURN_B, 1, incarnation_of(1));
    drive_for(d, 10 * ZN_SECOND);
    assert_int_equal(d->sent[ZN_HELLO] + d->sent[ZN_PING], hellos);
    assert_int_equal(d->dials, 1);
    drive_submit(d, RETURN_CLIENT, (struct zmqnet_id){CLIENT, 1});
    assert_int_equal(d->reply.status, ZMQNET_ECLOSED);
    drive_close(&d);
}

/* A malicious replica may send any number as the reason; people and the mesh would take it for what
 * this replica has seen. */
TEST(a_refused_hello_has_no_cause_but_its_own)
{
    static const struct {
        int code;
        enum zmqnet_cause cause;
    } rows[] = {{ZMQNET_CAUSE_UNLISTED, ZMQNET_CAUSE_UNLISTED},
                {ZMQNET_CAUSE_REMOVED, ZMQNET_CAUSE_REJECTED},
                {256 + ZMQNET_CAUSE_LEFT, ZMQNET_CAUSE_REJECTED},
                {-1, ZMQNET_CAUSE_REJECTED}};
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct driver *d = drive_open(2, 0, (struct zn_mesh_config){.calls_max = 8});
        struct zn_msg refusal = drive_msg(ZN_ERROR, ZN_HELLO, "r1");
        refusal.code = rows[i].code;
        refusal.incarnation = incarnation_of(1);
        drive_dialled(d, 1);
        drive_peer_msg(d, 1, refusal);
        assert_int_equal(d->m->peers[1].cause, rows[i].cause);
        drive_close(&d);
    }
}

/* Two HELLOs wait for ours to be answered. Only the second name can get the connection. */
TEST(one_connection_is_that_of_one_replica)
{
    struct driver *d = drive_open(3, 0, (struct zn_mesh_config){.calls_max = 8});
    for (int p = 1; p <= 2; p++) {
        drive_dialled(d, p);
        drive_hello_from(d, RETURN_B, p, incarnation_of(p));
    }
    drive_closed(d, 1);
    drive_closed(d, 2);
    assert_int_not_equal(d->m->peers[1].state, ZMQNET_STATE_UP);
    assert_int_equal(d->m->peers[2].state, ZMQNET_STATE_UP);
    drive_close(&d);
}

/* The replica that a client asks may not ask it in turn. */
TEST(a_client_serves_no_requests)
{
    struct driver *d = drive_open(2, -1, (struct zn_mesh_config){.via = 0, .calls_max = 8});
    drive_greet(d, 0, incarnation_of(0));
    drive_request(d, 0, (struct zmqnet_id){incarnation_of(0), 1});
    assert_int_equal(d->deliveries, 0);
    assert_int_equal(counted(d, ZN_COUNT_unknown_kind), 1);
    drive_close(&d);
}

/* A dead peer under load does not fill the log: the notification of its return has the number of
 * failures. */
TEST(failures_while_a_peer_is_away_are_counted)
{
    struct driver *d = drive_open(2, 0, (struct zn_mesh_config){0});
    drive_tick(d);
    drive_dial_failed(d, 1);
    assert_int_equal(d->m->peers[1].state, ZMQNET_STATE_DOWN);
    size_t before = d->notifications;
    for (int i = 0; i < 7; i++)
        drive_ask(d, 1);
    assert_int_equal(d->notifications, before);
    assert_int_equal(d->m->peers[1].failed, 7);
    drive_greet(d, 1, incarnation_of(1));
    assert_int_equal(d->m->peers[1].failed, 0);
    drive_close(&d);
}

/* Nor does a peer with a full queue; the next notification says how many were left out. */
TEST(notes_of_failed_deliveries_are_few)
{
    struct driver *d = drive_open(2, 0, (struct zn_mesh_config){.queue_messages_max = 1});
    drive_greet(d, 1, incarnation_of(1));
    d->now_us += ZN_SECOND;
    drive_ask(d, 1);
    drive_flush(d);
    d->now_us += ZN_STALLED_US; /* else calls would wait for room */
    drive_ask(d, 1);
    size_t before = d->notifications;
    for (int i = 0; i < ZN_FAILED_NOTIFICATIONS + 7; i++)
        drive_ask(d, 1);
    assert_int_equal(d->notifications, before + ZN_FAILED_NOTIFICATIONS);
    assert_int_equal(d->m->failed_suppressed, 7);
    d->now_us += ZN_SECOND;
    drive_ask(d, 1);
    assert_int_equal(d->notifications, before + ZN_FAILED_NOTIFICATIONS + 1);
    assert_int_equal(d->m->failed_suppressed, 0);
    drive_close(&d);
}

static void dial_fails(struct driver *d, int peer, enum zmqnet_cause cause)
{
    drive(d, (struct zn_event){.type = ZN_EV_DIAL_FAILED, .peer = peer, .cause = cause});
}

/* A replica that is not there may be starting; a key that does not fit stays so. */
TEST(a_client_does_not_wait_for_a_refusal)
{
    struct driver *d = drive_open(2, -1, (struct zn_mesh_config){.via = -1});
    drive_tick(d);
    drive_call(d, (struct zn_call_spec){.ask = ZN_ASK_ALL, .target = -1});
    dial_fails(d, 0, ZMQNET_CAUSE_OUR_KEY);
    assert_int_equal(d->dones, 0); /* the other one may answer */
    dial_fails(d, 1, ZMQNET_CAUSE_REFUSED);
    assert_int_equal(d->dones, 1);
    assert_int_equal(d->done.status, ZMQNET_ENEVERSENT);
    assert_int_equal(d->done.cause, ZMQNET_CAUSE_OUR_KEY);
    dial_fails(d, 0, ZMQNET_CAUSE_REFUSED);
    drive_call(d, (struct zn_call_spec){.ask = ZN_ASK_ALL, .target = -1});
    assert_int_equal(d->dones, 1);
    drive_close(&d);
}

/* The ring of steps forgets the oldest, and says how far back it reaches. */
TEST(old_steps_are_forgotten)
{
    const struct zmqnet_id old = {CLIENT, 1}, next = {CLIENT, 2};
    struct driver *d = open_greeted(2);
    const zmqnet_status *status = zn_mesh_status(d->m, d->now_us);
    zn_trace_add(d->m, ZMQNET_STEP_RECEIPT, old, -1, 0);
    d->now_us += 5;
    drive_tick(d);
    while (d->m->trace.n < ZN_TRACE_MAX)
        zn_trace_add(d->m, ZMQNET_STEP_RECEIPT, next, -1, 0);
    zn_trace_report(d->m, old);
    assert_int_equal(status->steps_n, 1);
    assert_int_equal(status->steps_age_us, d->now_us - d->m->opened_us);
    zn_trace_add(d->m, ZMQNET_STEP_RECEIPT, next, -1, 0);
    zn_trace_report(d->m, old);
    assert_int_equal(status->steps_n, 0);
    assert_int_equal(status->steps_age_us, 0);
    drive_close(&d);
}
