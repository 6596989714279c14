/* SPDX-License-Identifier: MIT */
/* What a program adds to a node beside its options: channels with handlers of their own, some of them closed to clients, and
 * a second set of callbacks. */
#include "unit.h"

#include <string.h>

#include "api_driver.h"

#define OPEN 7
#define CLOSED (ZMQNET_CHANNEL_REPLICAS + 7)

static bool down_reported, down_logged, close_reported;

static int answer_channel(zmqnet_node *node, const struct zmqnet_message *message, void *arg)
{
    return zmqnet_answer(node, message->token, 0, arg, strlen(arg)) == 0 ? ZMQNET_LATER : 1;
}

static void on_event(zmqnet_node *node, const struct zmqnet_event *event, void *arg)
{
    (void)node, (void)arg;
    enter();
    down_reported =
        down_reported || (strcmp(event->peer, "alpha") == 0 && event->state == ZMQNET_STATE_DOWN);
    leave();
}

static void on_log(enum zmqnet_level level, const char *id, const char *text, void *arg)
{
    (void)text, (void)arg;
    enter();
    down_logged = down_logged || (level >= ZMQNET_LEVEL_INFO && strcmp(id, "peer.down") == 0);
    leave();
}

static void on_close(void *arg) { *(bool *)arg = true; }

static void start(void)
{
    static char open[] = "open", closed[] = "closed";
    const struct zmqnet_channel_options channels[] = {
        {.handler = answer_channel, .arg = open},
        {.handler = answer_channel, .arg = closed},
    };
    const struct zmqnet_callbacks callbacks = {.logger = on_log,
                                               .log_level = ZMQNET_LEVEL_INFO,
                                               .on_event = on_event,
                                               .on_close = on_close,
                                               .arg = &close_reported};
    down_reported = down_logged = close_reported = false;
    seat_open(BRAVO);
    assert_int_equal(zmqnet_observe(seats[BRAVO].node, &callbacks), 0);
    assert_int_equal(zmqnet_observe(seats[BRAVO].node, &callbacks), ZMQNET_ESTATE);
    assert_int_equal(zmqnet_open_channel(seats[BRAVO].node, OPEN, &channels[0]), 0);
    assert_int_equal(zmqnet_open_channel(seats[BRAVO].node, CLOSED, &channels[1]), 0);
    assert_int_equal(zmqnet_open_channel(seats[BRAVO].node, OPEN, &channels[0]), ZMQNET_ESTATE);
    assert_int_equal(zmqnet_open_channel(seats[BRAVO].node, 0, &channels[0]), ZMQNET_EINVAL);
    assert_int_equal(zmqnet_start(seats[BRAVO].node), 0);
    seat_start(ALPHA);
    on_message(BRAVO, answer_name);
}

static void assert_answer(zmqnet_node *node, unsigned channel, const char *text)
{
    const struct zmqnet_call call = {.channel = channel};
    zmqnet_receipt *r = NULL;
    assert_int_equal(zmqnet_request(node, "bravo", "hello", 5, &call, &r), 0);
    assert_reply(&r->deliveries[0], text);
    zmqnet_receipt_free(&r);
}

ALONE(test_each_channel_has_its_handler)
{
    start();
    assert_answer(seats[ALPHA].node, 0, "bravo");
    assert_answer(seats[ALPHA].node, OPEN, "open");
    assert_answer(seats[ALPHA].node, CLOSED, "closed");
    assert_answer(seats[BRAVO].node, OPEN, "open");
    const struct zmqnet_call call = {.channel = OPEN + 1};
    zmqnet_receipt *r = NULL;
    assert_int_equal(zmqnet_request(seats[ALPHA].node, "bravo", "x", 1, &call, &r),
                     ZMQNET_EREFUSED);
    assert_int_equal(r->deliveries[0].code, ZMQNET_CODE_MAX);
    zmqnet_receipt_free(&r);
}

ALONE(test_clients_reach_open_channels_only)
{
    const struct zmqnet_call call = {.channel = CLOSED};
    zmqnet_receipt *r = NULL;
    start();
    client_start("alpha");
    assert_answer(outsider.node, OPEN, "open");
    assert_int_equal(zmqnet_request(outsider.node, "bravo", "x", 1, &call, &r), ZMQNET_EINVAL);
    assert_null(r);
}

ALONE(test_added_callbacks_hear_it_all)
{
    start();
    assert_answer(seats[ALPHA].node, OPEN, "open");
    zmqnet_close(&seats[ALPHA].node);
    AWAIT(down_reported && down_logged);
    assert_int_equal(zmqnet_observe(seats[BRAVO].node, NULL), ZMQNET_ESTATE);
    assert_false(close_reported);
    zmqnet_close(&seats[BRAVO].node);
    assert_true(close_reported);
}
