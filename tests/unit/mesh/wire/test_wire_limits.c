/* SPDX-License-Identifier: MIT */
/*
 * Every limit of a message at its edge and one above, and what messages cost in memory: those that
 * are small, those that are large, and those that somebody made to cost much.
 */
#include "unit.h"

#include <stdlib.h>

#include "allocs.h"
#include "wire_driver.h"

#include "base/limits.h"
#include "mesh/wire/limits.h"

/* ---- limits ---- */

TEST(texts_have_limits)
{
    static const struct {
        unsigned field;
        size_t max;
    } t[] = {
        {2, ZN_NAME_MAX},
        {16, ZN_NAME_MAX},
    };
    for (size_t i = 0; i < sizeof t / sizeof t[0]; i++) {
        struct buf b = {0};
        put_letters(&b, t[i].field, t[i].max);
        expect(&b, ZN_REFUSED_NOT);
        put_letters(&b, t[i].field, t[i].max + 1);
        expect(&b, ZN_REFUSED_over_limit);
        put_letters(&b, t[i].field, 1u << 20);
        expect(&b, ZN_REFUSED_over_limit);
    }
}

/* One text of one member of a repeated message: field `outer` of a Body, or of its status. */
TEST(nested_texts_have_limits)
{
    static const struct {
        unsigned in_status, outer, field;
        size_t max;
    } t[] = {
        {0, 14, 1, ZN_NAME_MAX},
        {1, 4, 1, ZN_NAME_MAX},
        {1, 4, 2, ZN_HOST_MAX + 15},
        {1, 5, 1, ZN_NAME_MAX},
    };
    for (size_t i = 0; i < sizeof t / sizeof t[0]; i++) {
        for (unsigned above = 0; above < 2; above++) {
            struct buf inner = {0}, view = {0}, b = {0};
            put_letters(&inner, t[i].field, t[i].max + above);
            put_number(&inner, t[i].in_status ? 3 : 2,
                       1); /* a state, an outcome; unknown: ignored */
            if (t[i].in_status) {
                put_buf(&view, t[i].outer, &inner);
                put_buf(&b, 23, &view);
            } else {
                put_buf(&b, t[i].outer, &inner);
            }
            expect(&b, above ? ZN_REFUSED_over_limit : ZN_REFUSED_NOT);
        }
    }
    for (unsigned above = 0; above < 2; above++) {
        struct buf view = {0}, b = {0};
        put_letters(&view, 1, ZN_NAME_MAX + above);
        put_buf(&b, 23, &view);
        expect(&b, above ? ZN_REFUSED_over_limit : ZN_REFUSED_NOT);
    }
}

TEST(lists_have_limits)
{
    static const struct {
        unsigned in_status, field;
        size_t max;
        const char *item;
    } t[] = {
        {0, 14, ZN_REPLICAS_MAX, "1001"},
        {1, 4, ZN_REPLICAS_MAX, "1801"},
        {1, 5, 256, "1001"},
        {1, 6, ZN_REPLICAS_MAX, "1001"},
    };
    for (size_t i = 0; i < sizeof t / sizeof t[0]; i++) {
        for (unsigned above = 0; above < 2; above++) {
            struct buf item = {0}, list = {0}, b = {0};
            put_hex(&item, t[i].item);
            for (size_t k = 0; k < t[i].max + above; k++)
                put_bytes(&list, t[i].field, item.at, item.n);
            if (t[i].in_status)
                put_bytes(&b, 23, list.at, list.n);
            else
                put(&b, list.at, list.n);
            free(list.at);
            free(item.at);
            expect(&b, above ? ZN_REFUSED_over_limit : ZN_REFUSED_NOT);
        }
    }
}

/* The limit is for all logs together. */
TEST(functions_have_a_limit)
{
    for (unsigned above = 0; above < 2; above++) {
        struct buf view = {0}, b = {0};
        for (unsigned i = 0; i < 2; i++) {
            struct buf log = {0};
            for (size_t k = 0; k < ZN_STATUS_FUNCTIONS_MAX / 2 + i * above; k++)
                put_hex(&log, "e204021801"); /* functions{calls:1} */
            put_buf(&view, 9, &log);
        }
        put_buf(&b, 23, &view);
        expect(&b, above ? ZN_REFUSED_over_limit : ZN_REFUSED_NOT);
    }
}

TEST(the_name_of_a_function_has_a_limit)
{
    for (unsigned above = 0; above < 2; above++) {
        struct buf function = {0}, log = {0}, view = {0}, b = {0};
        put_letters(&function, 2, 255 + above);
        put_buf(&log, 76, &function);
        put_buf(&view, 9, &log);
        put_buf(&b, 23, &view);
        expect(&b, above ? ZN_REFUSED_over_limit : ZN_REFUSED_NOT);
    }
}

TEST(a_status_with_too_many_functions_keeps_their_problems)
{
    enum { N = ZN_STATUS_FUNCTIONS_MAX + 10 };
    static struct zmqnet_function_status idle[N], failing[N];
    for (size_t i = 0; i < N; i++) {
        idle[i] = (struct zmqnet_function_status){.kind = "command", .name = "idle"};
        failing[i] = (struct zmqnet_function_status){.kind = "task", .name = "f", .failing = 1};
    }
    idle[N - 4].pending = idle[N - 3].waiting = idle[N - 2].overdue = idle[N - 1].failing = 1;
    failing[N - 1].suspended = 1;
    struct zmqnet_raft_status logs[] = {{.functions = idle, .functions_n = N},
                                        {.functions = failing, .functions_n = N}};

    zmqnet_status *copy = zn_status_copy(&(zmqnet_status){.logs = logs, .logs_n = 1});
    assert_int_equal(copy->logs[0].functions_n, ZN_STATUS_FUNCTIONS_MAX);
    const struct zmqnet_function_status *end = copy->logs[0].functions + ZN_STATUS_FUNCTIONS_MAX;
    assert_true(end[-4].pending && end[-3].waiting && end[-2].overdue && end[-1].failing);
    free(copy);

    /* Even a log that could fill the status with its problems leaves room for the other log's. */
    copy = zn_status_copy(&(zmqnet_status){.logs = logs, .logs_n = 2});
    assert_int_equal(copy->logs[0].functions_n, 2);
    assert_true(copy->logs[0].functions[0].overdue && copy->logs[0].functions[1].failing);
    assert_int_equal(copy->logs[1].functions_n, ZN_STATUS_FUNCTIONS_MAX - 2);
    assert_true(copy->logs[1].functions[ZN_STATUS_FUNCTIONS_MAX - 3].suspended);
    free(copy);
}

TEST(a_function_whose_name_is_not_text_does_not_spoil_the_status)
{
    struct zmqnet_function_status function = {.kind = "timer", .name = "caf\xe9", .waiting = 1};
    struct zmqnet_raft_status log = {.functions = &function, .functions_n = 1};
    zmqnet_status *copy = zn_status_copy(&(zmqnet_status){.logs = &log, .logs_n = 1});
    assert_string_equal(copy->logs[0].functions[0].name, "?");
    assert_int_equal(copy->logs[0].functions[0].waiting, 1);
    free(copy);
}

/* Two bytes for each replica; in a status for each of its peers. What a connection's numbers mean
 * is not looked at: a later version may know more of them. */
TEST(connections_are_pairs_of_bytes)
{
    static const struct {
        const char *hex;
        enum zn_refusal wanted;
    } t[] = {
        {"c20100", ZN_REFUSED_NOT},
        {"c20102ffff", ZN_REFUSED_NOT},
        {"c2010102", ZN_REFUSED_over_limit},
        {"c20103020002", ZN_REFUSED_over_limit},
        {"ba01082202180132021a00", ZN_REFUSED_over_limit}, /* one peer, no connection */
        {"ba010a2202180132041a020200", ZN_REFUSED_NOT},
        {"ba010a32041a02020022021801", ZN_REFUSED_NOT}, /* the delivery first, then the peer */
        {"ba010632041a020200", ZN_REFUSED_over_limit},  /* no peer, one connection */
        {"ba010c2202180132061a0402000200", ZN_REFUSED_over_limit},
    };
    struct buf longest = {0};
    for (size_t i = 0; i < sizeof t / sizeof t[0]; i++) {
        struct buf b = {0};
        put_hex(&b, t[i].hex);
        expect(&b, t[i].wanted);
    }
    for (unsigned above = 0; above < 2; above++) {
        struct buf delivery = {0}, view = {0}, b = {0};
        put_letters(&delivery, 1, ZN_NAME_MAX + above);
        put_buf(&view, 6, &delivery);
        put_buf(&b, 23, &view);
        expect(&b, above ? ZN_REFUSED_over_limit : ZN_REFUSED_NOT);
    }
    put_letters(&longest, 24, 2 * ZN_REPLICAS_MAX);
    expect(&longest, ZN_REFUSED_NOT);
    put_letters(&longest, 24, 2 * ZN_REPLICAS_MAX + 2);
    expect(&longest, ZN_REFUSED_over_limit);
    put_letters(&longest, 24, 1u << 20);
    expect(&longest, ZN_REFUSED_over_limit);
}

TEST(enums_have_ranges)
{
    static const struct {
        const char *hex;
        enum zn_refusal wanted;
    } t[] = {
        {"0802", ZN_REFUSED_NOT},
        {"0803", ZN_REFUSED_unknown_type},
        {"08ffffffffffffffffff01", ZN_REFUSED_unknown_type}, /* -1 */
        {"2009", ZN_REFUSED_NOT},
        {"200b", ZN_REFUSED_NOT},
        {"200c", ZN_REFUSED_unknown_kind},
        {"20ffffffffffffffffff01", ZN_REFUSED_unknown_kind},
        {"0803200c", ZN_REFUSED_unknown_type},
        {"72021001", ZN_REFUSED_NOT}, /* the outcome of a delivery */
        {"72021005", ZN_REFUSED_NOT},
        {"7200", ZN_REFUSED_over_limit},
        {"72021006", ZN_REFUSED_over_limit},
        {"720b10ffffffffffffffffff01", ZN_REFUSED_over_limit},
        {"ba01022200", ZN_REFUSED_NOT}, /* the state of a peer: later versions may add states */
        {"ba0104220218ff", ZN_REFUSED_bad_protobuf},
        {"ba01042202187f", ZN_REFUSED_NOT},
    };
    for (size_t i = 0; i < sizeof t / sizeof t[0]; i++) {
        struct buf b = {0};
        put_hex(&b, t[i].hex);
        expect(&b, t[i].wanted);
    }
}

static void put_times(struct buf *b, const char *hex, size_t times)
{
    for (; times > 0; times--)
        put_hex(b, hex);
}

/* Those inside of others count. What is behind them is not read: that it is broken is not seen. */
TEST(messages_have_a_limit_of_fields)
{
    static const struct {
        const char *bytes;
        size_t fields;
        enum zn_refusal many;
    } t[] = {{"7200", 1, ZN_REFUSED_over_limit},
             {"72021001", 2, ZN_REFUSED_over_limit},
             {"ba01042a021001", 3, ZN_REFUSED_over_limit}, /* a counter in a status */
             {"2002", 1, ZN_REFUSED_NOT},
             {"a00601", 1, ZN_REFUSED_NOT}}; /* a field of a later version */
    for (size_t i = 0; i < sizeof t / sizeof t[0]; i++) {
        const char *const tails[] = {"", "a00601", "ff"};
        size_t times = ZN_MESSAGE_FIELDS_MAX / t[i].fields;
        size_t rest = ZN_MESSAGE_FIELDS_MAX % t[i].fields;
        struct buf b = {0};
        for (size_t k = 0; k < 3; k++) {
            put_times(&b, t[i].bytes, times);
            put_times(&b, "a00601", rest);
            put_hex(&b, tails[k]);
            expect(&b, k == 0 ? t[i].many : ZN_REFUSED_over_limit);
        }
        put_times(&b, t[i].bytes, times - 1);
        put_hex(&b, "ff");
        expect(&b,
               t[i].many ? ZN_REFUSED_over_limit : ZN_REFUSED_bad_protobuf); /* the first error */
    }
}

TEST(bodies_and_replies_have_a_limit)
{
    struct buf b = {0}, delivery = {0};
    for (unsigned above = 0; above < 2; above++) {
        put_letters(&b, 3, BODY_MAX + above);
        expect(&b, above ? ZN_REFUSED_oversize : ZN_REFUSED_NOT);
        put_number(&delivery, 2, 1);
        put_letters(&delivery, 6, BODY_MAX + above);
        put_buf(&b, 14, &delivery);
        expect(&b, above ? ZN_REFUSED_oversize : ZN_REFUSED_NOT);
    }
}

/* ---- what it costs ---- */

static size_t mallocs_of(struct zn_decoder *d, const struct buf *b)
{
    struct zn_msg msg;
    size_t before = allocs_calls();
    assert_int_equal(zn_wire_read(d, b->at, b->n, &msg), ZN_REFUSED_NOT);
    size_t calls = allocs_calls() - before;
    zn_blob_drop(&msg.body);
    return calls;
}

TEST(small_messages_cost_a_malloc_for_the_body)
{
    struct zn_decoder *d = decoder();
    for (size_t i = 0; i < GOLDENS; i++) {
        struct buf b = {0};
        put_hex(&b, goldens[i].hex);
        bool copied = goldens[i].body[0] && goldens[i].msg.kind != ZN_REQUEST &&
                      goldens[i].msg.kind != ZN_PART && goldens[i].msg.kind != ZN_LONG_POLL;
        assert_int_equal(mallocs_of(d, &b), copied);
        free(b.at);
    }
    free(d);
}

TEST(a_large_body_is_copied_once)
{
    struct zn_decoder *d = decoder();
    struct buf b = {0};
    put_letters(&b, 3, BODY_MAX);
    size_t before = allocs_bytes();
    assert_int_equal(mallocs_of(d, &b), 1);
    assert_true(allocs_bytes() - before < BODY_MAX + 256);
    free(b.at);
    free(d);
}

TEST(packing_costs_no_malloc)
{
    static uint8_t out[4u << 20];
    struct zn_blob *body = blob("body");
    struct zn_msg msg;
    widest(&msg, ZN_SINGLE, ZN_REPLY, body);
    size_t before = allocs_calls();
    assert_true(zn_wire_size_max(&msg) <= sizeof out);
    zn_wire_write(&msg, out);
    assert_int_equal(allocs_calls(), before);
    zn_blob_drop(&body);
}

/* A megabyte of the shortest items of each kind: in memory each would be many times larger. */
TEST(hostile_frames_cost_no_more_than_their_size)
{
    static const char *const items[] = {"7200", "ba0100", "a00601",     "12016e",
                                        "1a00", "3a00",   "3d01020304", "390102030405060708",
                                        "0801"};
    struct zn_decoder *d = decoder();
    for (size_t i = 0; i < sizeof items / sizeof items[0]; i++) {
        struct buf item = {0}, b = {0}, view = {0};
        put_hex(&item, items[i]);
        while (b.n < 1u << 20)
            put(&b, item.at, item.n);
        put_bytes(&view, 23, b.at, b.n); /* the same inside of a status */
        size_t before = allocs_bytes();
        decode_all(d, b.at, b.n); /* makes one copy of the frame */
        decode_all(d, view.at, view.n);
        assert_true(allocs_bytes() - before <= 4 * b.n + (256u << 10));
        free(item.at);
        free(b.at);
        free(view.at);
    }
    free(d);
}

/* The error is reported, nothing leaks, and the decoder continues. */
TEST(no_memory_is_an_error_of_one_message)
{
    struct zn_decoder *d = decoder();
    struct zn_msg msg;
    struct buf b = {0};
    put_letters(&b, 3, 5000);
    assert_int_equal(mallocs_of(d, &b), 1);
    allocs_fail(0, ALLOCS_OF_THIS_THREAD);
    enum zn_refusal error = zn_wire_read(d, b.at, b.n, &msg);
    assert_true(allocs_end());
    assert_int_equal(error, ZN_REFUSED_over_limit);
    assert_null(msg.body);
    assert_int_equal(mallocs_of(d, &b), 1);
    allocs_fail(0, ALLOCS_OF_THIS_THREAD);
    struct zn_decoder *none;
    int rc = zn_decoder_new(1, &none);
    assert_true(allocs_end());
    assert_int_equal(rc, ZMQNET_ENOMEM);
    free(b.at);
    free(d);
}
