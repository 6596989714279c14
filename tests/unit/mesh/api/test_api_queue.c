/* SPDX-License-Identifier: MIT */
/* zmqnet_take(): a replica and a client without callbacks. */
#include "unit.h"

#include <poll.h>
#include <pthread.h>
#include <string.h>

#include "api_driver.h"

static void queued_start(struct seat *s, const char *name)
{
    const struct zmqnet_options o = {.name = name, .queued = true, .log_level = ZMQNET_LEVEL_INFO};
    memset(s, 0, sizeof *s);
    assert_int_equal(zmqnet_open(&s->node, peers, &o, NULL), 0);
    assert_int_equal(zmqnet_start(s->node), 0);
}

/* The next message or result; log lines are dropped. */
static struct zmqnet_item take(zmqnet_node *node, enum zmqnet_queue queue)
{
    struct zmqnet_item item = {.kind = 0};
    int n;
    while ((n = zmqnet_take(node, queue, &item, 1, 1000 * DEADLINE_S)) == 1 &&
           item.kind == ZMQNET_ITEM_LOG_LINE)
        zmqnet_item_free(&item);
    assert_int_equal(n, 1);
    return item;
}

/* Alpha takes messages, and answers them; outsider takes receipts. */
ALONE(test_messages_and_receipts_can_be_taken_from_queues)
{
    struct zmqnet_item items[2];
    queued_start(&seats[ALPHA], "alpha");
    queued_start(&outsider, NULL);
    for (uintptr_t i = 1; i <= 2; i++)
        assert_int_equal(
            zmqnet_request_async(outsider.node, "alpha", "question", 8, NULL, NULL, (void *)i), 0);
    for (int i = 0; i < 2; i++) {
        struct zmqnet_item item = take(seats[ALPHA].node, ZMQNET_QUEUE_MESSAGES);
        const struct zmqnet_message *m = item.data;
        assert_string_equal(m->from, "alpha");
        assert_int_equal(m->body_bytes, 8);
        assert_memory_equal(m->body, "question", 8);
        assert_int_equal(zmqnet_answer(seats[ALPHA].node, m->token, 0, "yes", 3), 0);
        zmqnet_item_free(&item);
        assert_null(item.data);
    }
    uintptr_t sum = 0;
    for (int i = 0; i < 2; i++) {
        items[i] = take(outsider.node, ZMQNET_QUEUE_RESULTS);
        assert_int_equal(items[i].status, 0);
        assert_reply(&((const zmqnet_receipt *)items[i].data)->deliveries[0], "yes");
        sum += (uintptr_t)items[i].arg;
        zmqnet_item_free(&items[i]);
    }
    assert_int_equal(sum, 3);
}

/* The descriptor is readable exactly while something waits, and after the end. */
ALONE(test_the_descriptor_is_readable_while_an_item_waits)
{
    struct zmqnet_item item;
    queued_start(&seats[ALPHA], "alpha");
    zmqnet_node *node = seats[ALPHA].node;
    struct pollfd fd = {.fd = zmqnet_queue_fd(node, ZMQNET_QUEUE_RESULTS), .events = POLLIN};
    assert_int_equal(poll(&fd, 1, 0), 0);
    for (int i = 0; i < 2; i++) {
        assert_int_equal(zmqnet_request_async(node, "alpha", "x", 1, NULL, NULL, NULL), 0);
        item = take(node, ZMQNET_QUEUE_MESSAGES);
        const struct zmqnet_message *m = item.data;
        if (i == 0)
            assert_int_equal(zmqnet_answer(node, m->token, 0, NULL, 0), 0);
        else /* the call ends without an answer */
            assert_int_equal(zmqnet_stop(node, 0), 0);
        zmqnet_item_free(&item);
        assert_int_equal(poll(&fd, 1, 1000 * DEADLINE_S), 1);
        item = take(node, ZMQNET_QUEUE_RESULTS);
        assert_int_equal(item.status, i == 0 ? 0 : ZMQNET_EUNKNOWN);
        zmqnet_item_free(&item);
        assert_int_equal(poll(&fd, 1, 0), i);
    }
    assert_int_equal(zmqnet_take(node, ZMQNET_QUEUE_RESULTS, &item, 1, -1), ZMQNET_ECLOSED);
}

static void *take_end(void *node)
{
    struct zmqnet_item item;
    return (void *)(intptr_t)zmqnet_take(node, ZMQNET_QUEUE_RESULTS, &item, 1, -1);
}

/* A user would have seen: a thread that takes before the start hangs for ever; a slow program runs out of memory. */
ALONE(test_early_taker_and_full_queue)
{
    static char body[ZMQNET_MESSAGE_MAX];
    const struct zmqnet_options o = {.name = "alpha", .queued = true};
    const struct zmqnet_call call = {.timeout_ms = 1};
    struct zmqnet_item item;
    pthread_t thread;
    assert_int_equal(zmqnet_open(&seats[ALPHA].node, peers, &o, NULL), 0);
    zmqnet_node *node = seats[ALPHA].node;
    assert_int_equal(pthread_create(&thread, NULL, take_end, node), 0);
    assert_int_equal(zmqnet_take(node, ZMQNET_QUEUE_RESULTS, &item, 1, 50), 0);
    assert_int_equal(zmqnet_start(node), 0);
    for (int i = 0; i <= 16; i++) { /* 256 MiB, and one message more */
        zmqnet_receipt *r;
        (void)!zmqnet_request(node, "alpha", body, sizeof body, &call, &r);
        assert_int_equal(r->deliveries[0].code, i < 16 ? 0 : ZMQNET_CODE_TRY_ANOTHER);
        zmqnet_receipt_free(&r);
    }
    assert_int_equal(zmqnet_stop(node, 0), 0);
    pthread_join(thread, NULL);
}

ALONE(test_a_node_has_queues_only_if_it_asks_for_them)
{
    struct zmqnet_item item;
    client_start(NULL);
    assert_int_equal(zmqnet_broadcast_async(outsider.node, "x", 1, NULL, NULL, NULL),
                     ZMQNET_EINVAL);
    assert_int_equal(zmqnet_take(outsider.node, ZMQNET_QUEUE_RESULTS, &item, 1, 0), ZMQNET_EINVAL);
    assert_int_equal(zmqnet_queue_fd(outsider.node, ZMQNET_QUEUE_RESULTS), -1);
}

/* Without `queued` and without a handler, nothing would ever see the message. */
ALONE(test_a_replica_without_a_handler_refuses)
{
    zmqnet_receipt *r = nullptr;
    zmqnet_node *node = nullptr;
    assert_int_equal(zmqnet_open(&node, peers, &(struct zmqnet_options){.name = "alpha"}, nullptr),
                     0);
    assert_int_equal(zmqnet_start(node), 0);
    const struct zmqnet_call call = {.quorum = 1, .timeout_ms = 1000 * DEADLINE_S};
    assert_int_equal(zmqnet_broadcast(node, "x", 1, &call, &r), ZMQNET_EREFUSED);
    const struct zmqnet_delivery *own = &r->deliveries[ALPHA];
    assert_int_equal(r->have, 0);
    assert_int_equal(own->code, 1);
    assert_non_null(memmem(own->reply, own->reply_bytes, "no message handler", 18));
    zmqnet_receipt_free(&r);
    zmqnet_close(&node);
}
