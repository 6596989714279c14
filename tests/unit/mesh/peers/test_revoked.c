/* SPDX-License-Identifier: MIT */
#include "unit.h"

#include "mesh/peers/revoked.h"

static struct zn_revoked revoked;
static zmqnet_peers last, now;

/* A file with one replica, and a client with two keys. */
static void reload(uint8_t replica_key, uint8_t first, uint8_t second, enum zmqnet_right may)
{
    last = now;
    now.n = 1;
    now.clients_n = 1;
    now.security = ZMQNET_SECURITY_REQUIRED;
    now.replicas[0].owner.keys = (struct zn_keys){.n = 1, .bytes = {{replica_key}}};
    now.clients[0] = (struct zn_owner){.may = may, .keys = {.n = 2, .bytes = {{first}, {second}}}};
    zn_revoked_update(&revoked, &last, &now);
}

TEST(a_key_is_revoked_from_when_it_can_no_longer_send_until_it_can_again)
{
    reload(1, 2, 3, ZMQNET_RIGHT_OPERATE);
    reload(1, 3, 2, ZMQNET_RIGHT_SEND);
    assert_int_equal(revoked.n, 0);

    reload(5, 2, 4, ZMQNET_RIGHT_SEND);
    assert_true(zn_revoked_has(&revoked, 1));
    assert_true(zn_revoked_has(&revoked, 3));
    assert_false(zn_revoked_has(&revoked, 2));

    reload(5, 2, 4, ZMQNET_RIGHT_STATUS);
    reload(5, 2, 4, ZMQNET_RIGHT_STATUS);
    assert_int_equal(revoked.n, 4);

    reload(1, 2, 3, ZMQNET_RIGHT_SEND);
    assert_int_equal(revoked.n, 2);
    assert_true(zn_revoked_has(&revoked, 4));
    assert_true(zn_revoked_has(&revoked, 5));
}
