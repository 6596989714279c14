/* SPDX-License-Identifier: MIT */
/* Three new replicas, as bravo's and charlie's responses reach alpha. */
#include "unit.h"

#include "cluster/bootstrap.h"

enum { BRAVO, CHARLIE, ALPHA, REPLICAS_N };
enum { ALPHA_ID = 10, BRAVO_ID, CHARLIE_ID };

static struct zn_roster roster;
static struct zn_bootstrap bootstrap;

static int with_new_replicas(void **state)
{
    (void)state;
    roster = (struct zn_roster){
        .self = ALPHA,
        .n = REPLICAS_N,
        .replicas[ALPHA] = {.name = "alpha", .wanted = ZMQNET_ROLE_MEMBER},
        .replicas[BRAVO] = {.name = "bravo", .wanted = ZMQNET_ROLE_MEMBER},
        .replicas[CHARLIE] = {.name = "charlie", .wanted = ZMQNET_ROLE_MEMBER},
    };
    bootstrap = (struct zn_bootstrap){0};
    const struct zn_bootstrap_identity own = {.storage_id = ALPHA_ID};
    zn_bootstrap_init(&bootstrap, &roster, &own, true);
    return 0;
}

static enum zn_bootstrap_action respond(int from, uint64_t log_id, uint64_t storage_id)
{
    const struct zn_discover_response response = {.asker_id = ALPHA_ID, .storage_id = storage_id};
    return zn_bootstrap_receive(&bootstrap, &roster, from, log_id, &response, 1);
}

TEST_WITH(a_log_is_founded_when_all_are_new, with_new_replicas, NULL)
{
    assert_int_equal(respond(BRAVO, 0, BRAVO_ID), ZN_BOOTSTRAP_WAIT);
    assert_int_equal(respond(CHARLIE, 0, CHARLIE_ID), ZN_BOOTSTRAP_FOUND);
}

TEST_WITH(none_is_founded_beside_an_existing_log, with_new_replicas, NULL)
{
    assert_int_equal(respond(BRAVO, 0, BRAVO_ID), ZN_BOOTSTRAP_WAIT);
    assert_int_equal(respond(CHARLIE, 77, CHARLIE_ID), ZN_BOOTSTRAP_WAIT);
}

/* The founder would abort at its own first configuration. */
TEST_WITH(none_is_founded_with_an_id_twice, with_new_replicas, NULL)
{
    assert_int_equal(respond(BRAVO, 0, BRAVO_ID), ZN_BOOTSTRAP_WAIT);
    assert_int_equal(respond(CHARLIE, 0, ALPHA_ID), ZN_BOOTSTRAP_WAIT);
    assert_int_equal(respond(CHARLIE, 0, BRAVO_ID), ZN_BOOTSTRAP_WAIT);
    assert_int_equal(respond(CHARLIE, 0, CHARLIE_ID), ZN_BOOTSTRAP_FOUND);
}

TEST_WITH(a_peer_cannot_keep_our_id, with_new_replicas, NULL)
{
    assert_true(zn_roster_announce(&roster, BRAVO, ALPHA_ID, 1));
    zn_roster_set_own_id(&roster, ALPHA_ID);
    assert_int_equal(zn_roster_find_id(&roster, ALPHA_ID), ALPHA);
    assert_false(zn_roster_announce(&roster, BRAVO, ALPHA_ID, 2));
}
