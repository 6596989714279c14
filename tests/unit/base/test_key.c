/* SPDX-License-Identifier: MIT */
#include "unit.h"

#include <string.h>

#include "base/key.h"

/* From rfc.zeromq.org/spec/26: the test keys of libzmq. */
static const char text[] = "Yne@$w-vo<fVvi]a<NY6T1ed:M$fCG*[IaLV{hID";
static const uint8_t key[ZN_KEY_BYTES] = {
    0xBB, 0x88, 0x47, 0x1D, 0x65, 0xE2, 0x65, 0x9B, 0x30, 0xC5, 0x5A, 0x53, 0x21, 0xCE, 0xBB, 0x5A,
    0xAB, 0x2B, 0x70, 0xA3, 0x98, 0x64, 0x5C, 0x26, 0xDC, 0xA2, 0xB2, 0xFC, 0xB4, 0x3F, 0xC5, 0x18};

TEST(test_a_key_survives_writing_and_reading)
{
    uint8_t bytes[ZN_KEY_BYTES];
    char again[ZMQNET_KEY_TEXT_MAX];
    assert_true(zn_key_read(text, strlen(text), bytes));
    assert_memory_equal(bytes, key, sizeof key);
    zn_key_write(key, again);
    assert_string_equal(again, text);
    memset(bytes, 0xff, sizeof bytes);
    zn_key_write(bytes, again);
    assert_true(zn_key_read(again, strlen(again), bytes));
    assert_int_equal(bytes[0] & bytes[31], 0xff);
}

TEST(test_a_malformed_key_is_refused)
{
    static const char *const bad[] = {
        "",
        "Yne@$w-vo<fVvi]a<NY6T1ed:M$fCG*[IaLV{hI",   /* 39 */
        "Yne@$w-vo<fVvi]a<NY6T1ed:M$fCG*[IaLV{hID0", /* 41 */
        "Yne@$w-vo<fVvi]a<NY6T1ed:M$fCG*[IaLV{hI\"", /* no digit */
        "#####w-vo<fVvi]a<NY6T1ed:M$fCG*[IaLV{hID",  /* more than four bytes */
    };
    uint8_t bytes[ZN_KEY_BYTES];
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++)
        assert_false(zn_key_read(bad[i], strlen(bad[i]), bytes));
}
