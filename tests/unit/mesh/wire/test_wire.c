/* SPDX-License-Identifier: MIT */
/*
 * Message <-> bytes: golden bytes, and round trips of every kind with every field. Limits
 * and what decoding costs are test_wire_limits.c, bytes that are broken test_wire_bad.c.
 */
#include "unit.h"

#include <stdlib.h>
#include <string.h>

#include "fuzz/messages.h"
#include "wire_driver.h"

static void expect_msg(const struct buf *bytes, const struct zn_msg *wanted)
{
    struct zn_decoder *d = decoder();
    struct zn_msg msg;
    assert_int_equal(zn_wire_read(d, bytes->at, bytes->n, &msg), ZN_REFUSED_NOT);
    same_msg(wanted, &msg);
    zn_blob_drop(&msg.body);
    free(d);
}

/* ---- good messages ---- */

TEST(golden_bytes_are_made_and_read)
{
    for (size_t i = 0; i < GOLDENS; i++) {
        struct buf wanted = {0}, made = {0};
        struct zn_msg msg = golden_msg(i);
        put_hex(&wanted, goldens[i].hex);
        pack(&made, &msg);
        if (made.n != wanted.n || memcmp(made.at, wanted.at, made.n) != 0)
            fail_msg("message %zu is not %s: CONTRIBUTING.md, \"What a release promises\", says "
                     "what to do",
                     i, goldens[i].hex);
        expect_msg(&wanted, &msg);
        zn_blob_drop(&msg.body);
        free(wanted.at);
        free(made.at);
    }
}

TEST(every_kind_survives_with_every_field)
{
    struct zn_blob *body = blob("\xff\xfe a body is any bytes");
    for (int kind = 0; kind < ZN_KINDS; kind++) {
        struct buf b = {0};
        struct zn_msg msg;
        widest(&msg, (enum zn_type)(kind % 3), (enum zn_kind)kind, body);
        pack(&b, &msg);
        expect_msg(&b, &msg);
        free(b.at);
    }
    zn_blob_drop(&body);
}

/* Lengths of one byte, of two and of three, up to the largest body, in body and deliveries. */
TEST(bodies_of_all_sizes_survive)
{
    static const size_t sizes[] = {0, 1, 127, 128, 16383, 16384, BODY_MAX};
    for (size_t i = 0; i < sizeof sizes / sizeof sizes[0]; i++) {
        struct zn_blob *body = NULL;
        if (sizes[i] > 0) {
            assert_int_equal(zn_blob_make(sizes[i], &body), 0);
            memset(body->data, (int)i + 1, sizes[i]);
        }
        struct buf b = {0};
        struct zn_msg msg;
        widest(&msg, ZN_BOUNCE, ZN_REPLY, body);
        msg.status = NULL; /* a receipt and a status never travel together */
        pack(&b, &msg);
        expect_msg(&b, &msg);
        free(b.at);
        zn_blob_drop(&body);
    }
}

/* The bytes of one message and further fields behind it are one message: what a broadcast encodes
 * once can be completed for each peer. */
TEST(appended_fields_count)
{
    struct buf b = {0};
    struct zn_msg msg = golden_msg(GOLDEN_REQUEST);
    pack(&b, &msg);
    pack(&b, &(struct zn_msg){.type = ZN_BOUNCE, .to_incarnation = INCARNATION_C, .budget_ms = 7});
    msg.to_incarnation = INCARNATION_C;
    msg.budget_ms = 7;
    expect_msg(&b, &msg);
    zn_blob_drop(&msg.body);
    free(b.at);
}

/* The last of two bodies counts; two statuses are one. */
TEST(repeated_single_fields_are_merged)
{
    struct buf b = {0}, view = {0};
    put_letters(&b, 3, 5000);
    put_letters(&b, 2, 3);
    put_letters(&b, 3, 6000);
    put_letters(&b, 3, 10);
    put_letters(&b, 2, 4);
    put_letters(&view, 1, 2);
    put_number(&view, 3, 70);
    put_hex(&view, "2a020a002a021005");
    put_buf(&b, 23, &view);
    put_letters(&view, 1, 3);
    put_hex(&view, "2a021006");
    put_buf(&b, 23, &view);
    struct zn_blob *ten = blob("xxxxxxxxxx");
    struct zmqnet_counter all[] = {{"", 0}, {"", 5}, {"", 6}};
    zmqnet_status merged = {.name = "xxx", .uptime_us = 70, .counters_n = 3, .counters = all};
    expect_msg(&b, &(struct zn_msg){.sender = "xxxx", .body = ten, .status = &merged});
    zn_blob_drop(&ten);
    free(b.at);
}

TEST(unknown_fields_are_ignored)
{
    struct buf b = {0};
    struct zn_msg msg = golden_msg(GOLDEN_RECEIPT);
    pack(&b, &msg);
    put_number(&b, 90, 1);
    put_letters(&b, 99, 3000);
    put_hex(&b, "cd06"
                "01020304"
                "d106"
                "0102030405060708"); /* fields 105 and 106, fixed */
    for (unsigned field = 1000; field < 1200; field++)
        put_number(&b, field, field);
    expect_msg(&b, &msg);
    zn_blob_drop(&msg.body);
    free(b.at);
}

TEST(texts_are_utf8)
{
    struct buf b = {0};
    put_bytes(&b, 2, "z\xc3\xbcrich \xf0\x9f\xa6\x94", 12);
    expect_msg(&b, &(struct zn_msg){.sender = "z\xc3\xbcrich \xf0\x9f\xa6\x94"});
    free(b.at);
}
