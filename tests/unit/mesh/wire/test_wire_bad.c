/* SPDX-License-Identifier: MIT */
/*
 * Bytes that are no messages: by hand, and golden ones that were truncated or flipped. fuzz_wire
 * makes up others.
 */
#include "unit.h"

#include <stdlib.h>

#include "wire_driver.h"

/* ---- bad bytes ---- */

TEST(bad_texts_are_malformed)
{
    static const struct {
        const char *bytes;
        size_t n;
    } bad[] = {
        {"", 1},       {"a\0b", 3},     {"ab\0", 3},         {"\0b", 2},
        {"\xff", 1},   {"\xc0\x80", 2}, {"\xed\xa0\x80", 3}, {"\xf4\x90\x80\x80", 4},
        {"ab\xc3", 3},
    };
    static const unsigned fields[] = {2, 16};
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        struct buf b = {0}, delivery = {0}, view = {0};
        for (size_t k = 0; k < 2; k++) {
            put_bytes(&b, fields[k], bad[i].bytes, bad[i].n);
            expect(&b, ZN_REFUSED_bad_protobuf);
        }
        put_bytes(&delivery, 5, bad[i].bytes, bad[i].n);
        put_buf(&b, 14, &delivery);
        expect(&b, ZN_REFUSED_bad_protobuf);
        put_bytes(&delivery, 1, bad[i].bytes, bad[i].n);
        put_buf(&view, 5, &delivery);
        put_buf(&b, 23, &view);
        expect(&b, ZN_REFUSED_bad_protobuf);
    }
    struct buf b = {0};
    expect(&b, ZN_REFUSED_empty_message);
    uint8_t *zeros = calloc(1, 5000); /* a text that begins like an empty one, and is too long */
    assert_non_null(zeros);
    put_bytes(&b, 2, zeros, 5000);
    expect(&b, ZN_REFUSED_over_limit);
    free(zeros);
}

TEST(bad_protobuf_is_malformed)
{
    static const char *const bad[] = {
        "00",                     /* field 0 */
        "808000",                 /* the same in a longer form */
        "0f",                     /* wire type 7 */
        "0b0c",                   /* a group */
        "08",                     /* no value */
        "08ffffffffffffffffffff", /* a varint without an end */
        "12ff",                   /* no length */
        "12ffffffff0f",           /* 4 GiB of text */
        "1affffffff07",           /* 2 GiB of body */
        "1affffffffffffffffff01", /* 2^64-1 bytes of body */
        "72ffffffff07",           /* a delivery of 2 GiB */
        "72021aff",               /* a delivery that ends in a field */
        "ba01ffffffff07",
        "0a0161",             /* the type as a text */
        "1001",               /* the sender as a number */
        "2901",               /* half an origin */
        "3a0701020304050607", /* the incarnation as bytes */
    };
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        struct buf b = {0};
        put_hex(&b, bad[i]);
        expect(&b, ZN_REFUSED_bad_protobuf);
    }
}

/* A truncated message is bad unless the cut falls between two fields; in no case is there a wrong
 * read, which is the sanitizers' to see. */
TEST(truncated_messages_do_no_harm)
{
    struct zn_decoder *d = decoder();
    for (size_t i = 0; i < GOLDENS; i++) {
        struct buf b = {0};
        size_t good = 0;
        put_hex(&b, goldens[i].hex);
        for (size_t n = 0; n < b.n; n++)
            good += decode_all(d, b.at, n) == ZN_REFUSED_NOT;
        assert_true(good < 12);
        free(b.at);
    }
    free(d);
}

TEST(flipped_bits_do_no_harm)
{
    struct zn_decoder *d = decoder();
    for (size_t i = 0; i < GOLDENS; i++) {
        struct buf b = {0};
        put_hex(&b, goldens[i].hex);
        for (size_t bit = 0; bit < 8 * b.n; bit++) {
            b.at[bit / 8] ^= (uint8_t)(1u << bit % 8);
            decode_all(d, b.at, b.n);
            b.at[bit / 8] ^= (uint8_t)(1u << bit % 8);
        }
        assert_int_equal(decode_all(d, b.at, b.n), ZN_REFUSED_NOT); /* and nothing stays behind */
        free(b.at);
    }
    free(d);
}
