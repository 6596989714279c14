/* SPDX-License-Identifier: MIT */
/* What a TCP address says about its host. */
#include "os/address.h"
#include "unit.h"

static uint64_t owner(const char *text)
{
    union zn_address found[ZN_ADDRESSES_MAX];
    assert_int_equal(zn_address_find(text, 1, true, found), 1);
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
