/* SPDX-License-Identifier: MIT */
/*
 * What is seen through the public interface: by a client that is no replica, and in status, log and
 * events.
 */
#include "unit.h"

#include <stdio.h>
#include <string.h>

#include "api_driver.h"

/* ---- clients ---- */

static void client_asks(const char *via)
{
    zmqnet_receipt *r = NULL;
    client_start(via);
    assert_int_equal(zmqnet_broadcast(outsider.node, "x", 1, NULL, &r), 0);
    assert_int_equal(r->deliveries_n, SEATS);
    assert_int_equal(r->have, SEATS);
    if (via)
        assert_string_equal(r->via, via);
    for (int i = 0; i < SEATS; i++) {
        assert_int_equal(outcome_of(r, i), strcmp(r->via, names[i]) == 0 ? ZMQNET_OUTCOME_SELF
                                                                         : ZMQNET_OUTCOME_ACKED);
        assert_reply(&r->deliveries[i], names[i]);
    }
    zmqnet_receipt_free(&r);
    for (int i = 0; i < SEATS; i++) {
        assert_int_equal(zmqnet_request(outsider.node, names[i], "x", 1, NULL, &r), 0);
        assert_int_equal(r->deliveries_n, 1);
        assert_reply(&r->deliveries[0], names[i]);
        zmqnet_receipt_free(&r);
    }
    assert_int_equal(zmqnet_request(outsider.node, NULL, "x", 1, NULL, &r), 0);
    assert_int_equal(r->deliveries_n, 1);
    assert_string_equal(r->deliveries[0].name, r->via);
    zmqnet_receipt_free(&r);
    zmqnet_close(&outsider.node);
}

MESH(test_a_client_calls_through_any_or_a_named_replica)
{
    on_message_all(answer_name);
    client_asks(NULL);
    client_asks("charlie");
}

MESH(test_a_client_gets_no_progress)
{
    const struct zmqnet_call call = {.progress = see_progress, .progress_arg = &progress};
    client_start(NULL);
    assert_int_equal(zmqnet_broadcast_async(outsider.node, "x", 1, &call, progress_done, &progress),
                     0);
    AWAIT(progress.done == 1);
    zmqnet_close(&outsider.node);
    assert_int_equal(progress.n, 0);
}

MESH(test_a_client_gets_a_receipt_with_large_replies)
{
    zmqnet_receipt *r = NULL;
    const struct zmqnet_call long_call = {.timeout_ms = 15000, .attempts = 1};
    client_start("alpha");
    on_message_all(answer_large);
    assert_int_equal(zmqnet_broadcast(outsider.node, "x", 1, &long_call, &r), ZMQNET_ENOQUORUM);
    uint32_t whole_n = 0, dropped_n = 0;
    for (size_t i = 0; i < SEATS; i++) {
        const struct zmqnet_delivery *delivery = &r->deliveries[i];
        const bool is_whole = delivery->reply_bytes > 0;
        assert_int_equal(delivery->outcome == ZMQNET_OUTCOME_UNKNOWN, !is_whole);
        dropped_n += delivery->cause == ZMQNET_CAUSE_REPLY_DROPPED;
        whole_n += is_whole;
    }
    assert_true(whole_n > 0 && dropped_n > 0 && r->have == whole_n);
    zmqnet_receipt_free(&r);
}

ALONE(test_calls_of_a_client_without_replicas_are_never_sent)
{
    const struct zmqnet_call hasty = {.timeout_ms = 50};
    zmqnet_receipt *r = NULL;
    zmqnet_status *s = NULL;
    enum zmqnet_cause cause;
    client_start(NULL);
    assert_int_equal(zmqnet_broadcast(outsider.node, "x", 1, &hasty, &r), ZMQNET_ENEVERSENT);
    assert_int_equal(r->deliveries_n, SEATS);
    for (int i = 0; i < SEATS; i++)
        assert_int_equal(r->deliveries[i].outcome, ZMQNET_OUTCOME_NEVER_SENT);
    assert_string_equal(r->via, "");
    assert_int_equal(r->cause, ZMQNET_CAUSE_NO_REPLICA);
    zmqnet_receipt_free(&r);
    assert_int_equal(zmqnet_request(outsider.node, "bravo", "x", 1, &hasty, &r), ZMQNET_ENEVERSENT);
    zmqnet_receipt_free(&r);
    assert_int_equal(zmqnet_request(outsider.node, NULL, "x", 1, &hasty, &r), ZMQNET_ENEVERSENT);
    zmqnet_receipt_free(&r);
    assert_int_equal(zmqnet_status_get(outsider.node, "bravo", 50, &s, &cause), ZMQNET_ENEVERSENT);
    assert_null(s);
    assert_int_not_equal(cause, ZMQNET_CAUSE_NONE);
}

/* ---- status, log, events ---- */

MESH(test_status_describes_the_peers_and_has_counters)
{
    zmqnet_receipt *r = NULL;
    zmqnet_status *s = NULL;
    enum zmqnet_cause cause;
    char endpoint[64];
    assert_int_equal(zmqnet_broadcast(seats[ALPHA].node, "x", 1, NULL, &r), 0);
    zmqnet_receipt_free(&r);
    assert_int_equal(zmqnet_status_get(seats[ALPHA].node, NULL, 0, &s, &cause), 0);
    assert_int_equal(cause, ZMQNET_CAUSE_NONE);
    assert_string_equal(s->name, "alpha");
    assert_true(s->incarnation != 0 && s->uptime_us > 0);
    assert_int_equal(s->peers_n, SEATS);
    assert_int_equal(s->peers[ALPHA].state, ZMQNET_STATE_SELF);
    for (int i = BRAVO; i <= CHARLIE; i++) {
        const struct zmqnet_peer_status *p = &s->peers[i];
        snprintf(endpoint, sizeof endpoint, "tcp://127.0.0.1:%u", ports[i]);
        assert_string_equal(p->name, names[i]);
        assert_string_equal(p->endpoint, endpoint);
        assert_int_equal(p->state, ZMQNET_STATE_UP);
        assert_int_equal(p->cause, ZMQNET_CAUSE_NONE);
        assert_true(p->since_us <= s->uptime_us);
        assert_int_equal(p->sent, 1);
        assert_int_equal(p->acked, 1);
        assert_int_equal(p->queue_messages + p->queue_bytes + p->inflight, 0);
        assert_int_equal(p->refused + p->unknown + p->never_sent + p->retries + p->late, 0);
        assert_false(p->config_differs);
    }
    assert_true(s->counters_n > 10);
    zmqnet_status_free(&s);
    assert_null(s);
}

MESH(test_status_of_a_replica)
{
    zmqnet_status *s = NULL;
    client_start("alpha");
    for (int i = 0; i < SEATS; i++) {
        assert_int_equal(zmqnet_status_get(outsider.node, names[i], 3000, &s, NULL), 0);
        assert_string_equal(s->name, names[i]);
        assert_int_equal(s->peers_n, SEATS);
        assert_int_equal(s->peers[i].state, ZMQNET_STATE_SELF);
        assert_int_equal(s->peers[(i + 1) % SEATS].state, ZMQNET_STATE_UP);
        assert_true(s->counters_n > 10);
        zmqnet_status_free(&s);
    }
    assert_int_equal(zmqnet_status_get(outsider.node, NULL, 0, &s, NULL), 0);
    assert_string_equal(s->name, "");
    zmqnet_status_free(&s);
    assert_int_equal(zmqnet_status_get(outsider.node, "nobody", 0, &s, NULL), ZMQNET_ENOPEER);
}

MESH(test_a_peer_that_leaves_and_returns_is_reported)
{
    zmqnet_close(&seats[CHARLIE].node);
    AWAIT(sees(&seats[ALPHA], CHARLIE, ZMQNET_STATE_DOWN) &&
          sees(&seats[BRAVO], CHARLIE, ZMQNET_STATE_DOWN));
    assert_int_equal(seats[ALPHA].causes[CHARLIE], ZMQNET_CAUSE_LEFT);
    AWAIT(strstr(seats[ALPHA].log, "peer.up peer=charlie\n") &&
          strstr(seats[ALPHA].log, "peer.closing peer=charlie\n") &&
          strstr(seats[ALPHA].log, "peer.down peer=charlie cause=\"shut down\"\n"));
    seat_start(CHARLIE);
    AWAIT(all_up());
    AWAIT(strstr(seats[ALPHA].log, "peer.restarted peer=charlie\npeer.up peer=charlie\n"));
}

ALONE(test_event_of_a_peer_that_never_was)
{
    seat_start(ALPHA);
    seat_start(BRAVO);
    AWAIT(sees(&seats[ALPHA], BRAVO, ZMQNET_STATE_UP) &&
          sees(&seats[ALPHA], CHARLIE, ZMQNET_STATE_DOWN));
    assert_int_equal(seats[ALPHA].causes[CHARLIE], ZMQNET_CAUSE_REFUSED);
    assert_non_null(
        strstr(seats[ALPHA].log,
               "peer.down peer=charlie cause=\"connection refused\" address=127.0.0.1:"));
}

MESH(test_down_peer_is_never_sent_to)
{
    zmqnet_receipt *r = NULL;
    zmqnet_close(&seats[CHARLIE].node);
    AWAIT(sees(&seats[ALPHA], CHARLIE, ZMQNET_STATE_DOWN));
    uint64_t start_ms = now_ms();
    assert_int_equal(zmqnet_broadcast(seats[ALPHA].node, "x", 1, NULL, &r), ZMQNET_ENOQUORUM);
    assert_true(now_ms() - start_ms < ZMQNET_TIMEOUT_MS - 1000);
    assert_int_equal(outcome_of(r, CHARLIE), ZMQNET_OUTCOME_NEVER_SENT);
    assert_int_not_equal(r->deliveries[CHARLIE].cause, ZMQNET_CAUSE_NONE);
    zmqnet_receipt_free(&r);
    assert_int_equal(zmqnet_request(seats[ALPHA].node, "charlie", "x", 1, NULL, &r),
                     ZMQNET_ENEVERSENT);
    zmqnet_receipt_free(&r);
}

/* The coordinator's receipt holds one delivery, and nothing else says why the request failed. */
MESH(test_client_learns_why_a_request_failed)
{
    zmqnet_receipt *r = NULL;
    zmqnet_close(&seats[CHARLIE].node);
    AWAIT(sees(&seats[ALPHA], CHARLIE, ZMQNET_STATE_DOWN));
    client_start("alpha");
    assert_int_equal(zmqnet_request(outsider.node, "charlie", "x", 1, NULL, &r), ZMQNET_ENEVERSENT);
    assert_int_equal(r->deliveries_n, 1);
    assert_int_not_equal(r->cause, ZMQNET_CAUSE_NONE);
    assert_int_equal(r->cause, r->deliveries[0].cause);
    zmqnet_receipt_free(&r);
}
