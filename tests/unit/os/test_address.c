/* SPDX-License-Identifier: MIT */
/* Addresses as people write them. */
#include "os/address.h"
#include "unit.h"

/* The first address of `text`, as text again; "": none. */
static const char *parsed(const char *text, uint16_t port)
{
    static char out[ZN_ADDRESS_TEXT_MAX];
    union zn_address found[ZN_ADDRESSES_MAX];
    return zn_address_parse(text, port, found) > 0 ? zn_address_text(found, out) : "";
}

TEST(test_addresses_are_parsed_with_a_default_port)
{
    assert_string_equal(parsed("192.0.2.1", 3264), "192.0.2.1:3264");
    assert_string_equal(parsed("192.0.2.1:80", 3264), "192.0.2.1:80");
    assert_string_equal(parsed("::1", 3264), "[::1]:3264");
    assert_string_equal(parsed("[::1]", 3264), "[::1]:3264");
    assert_string_equal(parsed("[::1]:80", 3264), "[::1]:80");
    assert_string_equal(parsed("192.0.2.1:80", 0), "192.0.2.1:80");
}

TEST(test_malformed_addresses_are_refused)
{
    static const char *const texts[] = {"",       ":",          ":80",       "[]:80",        "[:80",
                                        "[::1",   "192.0.2.1:", "::1]:80",   "192.0.2:x",    "name",
                                        "name:1", "1.2.3.4:0",  "[::1]:+80", "1.2.3.4:65536"};
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++)
        assert_string_equal(parsed(texts[i], 3264), "");
    assert_string_equal(parsed("192.0.2.1", 0), ""); /* the port is missing */
    assert_string_equal(parsed("::1", 0), "");
}

static uint64_t owner(const char *text)
{
    union zn_address found[ZN_ADDRESSES_MAX];
    assert_int_equal(zn_address_parse(text, 1, found), 1);
    return zn_address_owner(found);
}

TEST(test_addresses_of_one_host_have_one_owner)
{
    const uint64_t local = 1ull << 63;
    assert_true(owner("192.0.2.1") == 0xc0000201);
    assert_true(owner("127.0.0.1") == (local | 0x7f000001));
    assert_true(owner("::1") == owner("127.0.0.1"));
    assert_true(owner("2001:db8::1") == 0x20010db800000000);
    assert_true(owner("2001:db8::1") == owner("2001:db8::ffff:1"));
    assert_true(owner("2001:db8::1") != owner("2001:db8:0:1::1"));
    assert_true((owner("fe80::1") & local) != 0);
}
