/* SPDX-License-Identifier: MIT */
/* Another peers file for a running node, from each place that may ask for one. */
#include "unit.h"

#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>

#include "api_driver.h"

static struct zmqnet_diag diag;

/* The mesh without the replicas from `n` on. */
static zmqnet_peers *first(int n)
{
    char text[1024] = "{\"replicas\": [";
    size_t end = strlen(text);
    zmqnet_peers *fewer;
    for (int i = 0; i < n; i++)
        end += (size_t)snprintf(text + end, sizeof text - end,
                                "%s{\"name\": \"%s\", \"address\": \"127.0.0.1:%u\"}",
                                i > 0 ? "," : "", names[i], ports[i]);
    end += (size_t)snprintf(text + end, sizeof text - end, "]}");
    assert_int_equal(zmqnet_peers_parse(text, end, &fewer, NULL, 0, NULL), 0);
    return fewer;
}

static int update(zmqnet_node *node, const zmqnet_peers *to)
{
    return zmqnet_peers_update(node, to, NULL, false, &diag);
}

static void assert_members(zmqnet_node *node, const zmqnet_peers *expected)
{
    zmqnet_receipt *r;
    const struct zmqnet_call call = {.quorum = 1};
    zmqnet_peers *now = zmqnet_node_peers(node);
    assert_ptr_equal(now, expected);
    zmqnet_peers_free(&now);
    assert_int_equal(zmqnet_broadcast(node, "x", 1, &call, &r), 0);
    assert_int_equal(r->deliveries_n, zmqnet_peers_count(expected));
    assert_int_equal(r->peers_hash, zmqnet_peers_hash(expected));
    zmqnet_receipt_free(&r);
}

MESH(test_a_replica_can_be_removed_and_added_again)
{
    zmqnet_peers *fewer = first(CHARLIE);
    for (int i = 0; i < 3; i++) {
        assert_int_equal(update(seats[ALPHA].node, fewer), 0);
        AWAIT(sees(&seats[ALPHA], CHARLIE, ZMQNET_STATE_DOWN));
        assert_int_equal(seats[ALPHA].causes[CHARLIE], ZMQNET_CAUSE_REMOVED);
        assert_members(seats[ALPHA].node, fewer);
        assert_int_equal(update(seats[ALPHA].node, peers), 0);
        AWAIT(sees(&seats[ALPHA], CHARLIE, ZMQNET_STATE_UP));
        assert_members(seats[ALPHA].node, peers);
    }
    zmqnet_peers_free(&fewer);
}

/* A client changes several replicas at once, and may keep the last one only. */
MESH(test_a_client_may_change_several_replicas_at_once)
{
    zmqnet_peers *fewer = first(BRAVO);
    zmqnet_receipt *r;
    client_start(NULL);
    assert_int_equal(update(outsider.node, fewer), 0);
    assert_int_equal(zmqnet_broadcast(outsider.node, "x", 1, NULL, &r), 0);
    assert_string_equal(r->via, "alpha");
    assert_int_equal(r->deliveries_n, SEATS);
    assert_true(r->config_differs);
    zmqnet_receipt_free(&r);
    assert_int_equal(zmqnet_request(outsider.node, "charlie", "x", 1, NULL, &r), ZMQNET_ENOPEER);
    zmqnet_receipt_free(&r);
    zmqnet_peers_free(&fewer);
}

ALONE(test_an_update_runs_the_turns_of_a_driven_node)
{
    zmqnet_peers *fewer = first(CHARLIE);
    seat_open(ALPHA);
    assert_int_equal(update(seats[ALPHA].node, fewer), ZMQNET_ESTATE);
    assert_int_equal(zmqnet_process(seats[ALPHA].node), 0);
    assert_int_equal(update(seats[ALPHA].node, fewer), 0);
    zmqnet_peers *now = zmqnet_node_peers(seats[ALPHA].node);
    assert_ptr_equal(now, fewer);
    zmqnet_peers_free(&now);
    zmqnet_peers_free(&fewer);
}

MESH(test_an_unacceptable_update_is_refused)
{
    zmqnet_peers *fewer = first(CHARLIE), *one = first(BRAVO);
    assert_int_equal(update(seats[CHARLIE].node, fewer), ZMQNET_ECONFIG);
    assert_non_null(
        strstr(diag.text, "does not list charlie itself. To remove this replica, stop"));
    assert_members(seats[CHARLIE].node, peers);
    assert_int_equal(update(seats[ALPHA].node, one), 0);
    assert_members(seats[ALPHA].node, one);
    assert_int_equal(zmqnet_peers_update(seats[ALPHA].node, one, "/nothing", false, &diag),
                     ZMQNET_ESECURITY);
    zmqnet_peers_free(&fewer);
    zmqnet_peers_free(&one);
}

/* A file is refused in the first turn of the loop. The client connects all the same. */
MESH(test_a_client_connects_after_an_update_is_refused_in_the_first_turn)
{
    zmqnet_peers *fewer = first(CHARLIE);
    struct zmqnet_options o = options_of(&outsider, NULL);
    o.via = "charlie";
    assert_int_equal(zmqnet_open(&outsider.node, peers, &o, NULL), 0);
    struct pollfd work = {.fd = zmqnet_fd(outsider.node), .events = POLLIN};
    assert_int_equal(update(outsider.node, fewer), ZMQNET_ECONFIG);
    assert_int_equal(zmqnet_broadcast_async(outsider.node, "x", 1, NULL, collect, &done), 0);
    while (done.times == 0 && poll(&work, 1, DEADLINE_S * 1000) == 1)
        assert_int_equal(zmqnet_process(outsider.node), 0);
    assert_int_equal(done.times, 1);
    assert_int_equal(done.statuses[0], 0);
    zmqnet_peers_free(&fewer);
}

MESH(test_log_names_the_removed)
{
    zmqnet_peers *fewer = first(CHARLIE);
    on_message(CHARLIE, never_answer);
    assert_int_equal(zmqnet_broadcast_async(seats[ALPHA].node, "x", 1, NULL, collect, &done), 0);
    AWAIT(seats[CHARLIE].handled == 1);
    assert_int_equal(update(seats[ALPHA].node, fewer), 0);
    AWAIT(strstr(seats[ALPHA].log, "delivery.failed"));
    assert_non_null(strstr(seats[ALPHA].log, "peer=charlie outcome=unknown"));
    zmqnet_peers_free(&fewer);
}

/* ---- callbacks ---- */

static int rc_in_handler;

static int update_in_handler(zmqnet_node *node, const struct zmqnet_message *message, void *arg)
{
    (void)message, (void)arg;
    rc_in_handler = update(node, peers);
    return 0;
}

static int read_again(zmqnet_node *node, bool force, struct zmqnet_diag *why, void *arg)
{
    return zmqnet_peers_update(node, *(zmqnet_peers **)arg, NULL, force, why);
}

ALONE(test_a_replica_that_cannot_reload_asks_for_a_restart)
{
    zmqnet_status *s;
    struct zmqnet_options o = options_of(&seats[ALPHA], "alpha");
    assert_int_equal(zmqnet_open(&seats[ALPHA].node, peers, &o, NULL), 0);
    assert_int_equal(zmqnet_start(seats[ALPHA].node), 0);
    assert_int_equal(zmqnet_reload(seats[ALPHA].node, NULL, false, 0, &s, NULL, &diag),
                     ZMQNET_ESTATE);
    assert_non_null(strstr(diag.text, "Restart the replica"));
}

ALONE(test_only_the_reload_callback_may_update_the_peers)
{
    static const char other[] = "{\"replicas\": [{\"name\": \"x\", \"address\": \"x:1\"}]}";
    zmqnet_peers *next;
    zmqnet_status *s;
    zmqnet_receipt *r;
    struct zmqnet_options o = options_of(&seats[ALPHA], "alpha");
    assert_int_equal(zmqnet_peers_parse(other, strlen(other), &next, NULL, 0, NULL), 0);
    o.on_reload = read_again;
    o.reload_arg = &next;
    assert_int_equal(zmqnet_open(&seats[ALPHA].node, peers, &o, NULL), 0);
    assert_int_equal(zmqnet_start(seats[ALPHA].node), 0);
    on_message(ALPHA, update_in_handler);
    assert_int_equal(zmqnet_request(seats[ALPHA].node, "alpha", "x", 1, NULL, &r), 0);
    assert_int_equal(rc_in_handler, ZMQNET_EDEADLK);
    zmqnet_receipt_free(&r);

    assert_int_equal(zmqnet_reload(seats[ALPHA].node, NULL, false, 0, &s, NULL, &diag),
                     ZMQNET_ECONFIG);
    assert_non_null(strstr(diag.text, "does not list alpha itself"));
    assert_null(s);
    zmqnet_peers_free(&next);
    next = first(BRAVO);
    assert_int_equal(zmqnet_reload(seats[ALPHA].node, NULL, false, 0, &s, NULL, &diag), 0);
    assert_int_equal(s->peers_n, 1);
    assert_int_equal(s->peers_hash, zmqnet_peers_hash(next));
    zmqnet_status_free(&s);

    client_start("alpha");
    zmqnet_peers *few = next;
    next = first(CHARLIE);
    assert_int_equal(zmqnet_reload(outsider.node, "alpha", false, 0, &s, NULL, &diag), 0);
    assert_int_equal(s->peers_n, 2);
    zmqnet_status_free(&s);
    zmqnet_peers_free(&next);
    zmqnet_peers_free(&few);
}

static void *stop_alpha(void *arg)
{
    (void)arg;
    zmqnet_stop(seats[ALPHA].node, DEADLINE_S * 1000);
    return NULL;
}

MESH(test_reload_of_a_replica_that_ends)
{
    zmqnet_status *s;
    enum zmqnet_cause cause;
    pthread_t thread;
    on_message(CHARLIE, never_answer);
    assert_int_equal(zmqnet_broadcast_async(seats[ALPHA].node, "x", 1, NULL, collect, &done), 0);
    AWAIT(seats[CHARLIE].handled == 1);
    client_start("alpha");
    assert_int_equal(pthread_create(&thread, NULL, stop_alpha, NULL), 0);
    AWAIT(seats[BRAVO].causes[ALPHA] == ZMQNET_CAUSE_CLOSING);
    assert_int_equal(zmqnet_reload(outsider.node, "alpha", false, 200, &s, &cause, &diag),
                     ZMQNET_ENEVERSENT);
    assert_int_equal(cause, ZMQNET_CAUSE_CLOSING);
    assert_in_range(counter(outsider.node, "messages_out"), 1, 20); /* no retry at once */
    assert_int_equal(zmqnet_answer(seats[CHARLIE].node, seats[CHARLIE].token, 0, NULL, 0), 0);
    pthread_join(thread, NULL);
}
