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

TEST(a_key_is_revoked_from_when_it_loses_its_right_until_it_gets_it_back)
{
    reload(1, 2, 3, ZMQNET_RIGHT_SEND);
    reload(1, 3, 2, ZMQNET_RIGHT_SEND);
    assert_int_equal(revoked.n, 0);

    reload(5, 2, 4, ZMQNET_RIGHT_SEND);
    assert_true(zn_revoked_has(&revoked, 1, ZMQNET_RIGHT_READ));
    assert_true(zn_revoked_has(&revoked, 3, ZMQNET_RIGHT_READ));
    assert_false(zn_revoked_has(&revoked, 2, ZMQNET_RIGHT_READ));

    reload(5, 2, 4, ZMQNET_RIGHT_STATUS);
    reload(5, 2, 4, ZMQNET_RIGHT_STATUS);
    assert_int_equal(revoked.n, 4);

    reload(1, 2, 3, ZMQNET_RIGHT_SEND);
    assert_int_equal(revoked.n, 2);
    assert_true(zn_revoked_has(&revoked, 4, ZMQNET_RIGHT_READ));
    assert_true(zn_revoked_has(&revoked, 5, ZMQNET_RIGHT_READ));
}

TEST(a_key_with_a_lower_right_keeps_what_that_right_allows)
{
    reload(1, 6, 7, ZMQNET_RIGHT_OPERATE);
    for (enum zmqnet_right may = ZMQNET_RIGHT_SEND; may >= ZMQNET_RIGHT_STATUS; may--) {
        reload(1, 6, 7, may);
        assert_true(zn_revoked_has(&revoked, 6, may + 1));
        assert_false(zn_revoked_has(&revoked, 6, may));
    }
    reload(1, 6, 7, ZMQNET_RIGHT_READ);
    assert_false(zn_revoked_has(&revoked, 6, ZMQNET_RIGHT_READ));
    assert_true(zn_revoked_has(&revoked, 6, ZMQNET_RIGHT_SEND));
    reload(1, 6, 7, ZMQNET_RIGHT_OPERATE);
    assert_false(zn_revoked_has(&revoked, 6, ZMQNET_RIGHT_OPERATE));
}

TEST(a_removed_key_that_could_only_read_is_revoked)
{
    reload(1, 8, 9, ZMQNET_RIGHT_READ);
    /* Another replica may already have loaded a file that grants more. */
    assert_false(zn_revoked_has(&revoked, 8, ZMQNET_RIGHT_SEND));
    reload(1, 10, 9, ZMQNET_RIGHT_READ);
    assert_true(zn_revoked_has(&revoked, 8, ZMQNET_RIGHT_READ));
    assert_false(zn_revoked_has(&revoked, 9, ZMQNET_RIGHT_READ));
}
