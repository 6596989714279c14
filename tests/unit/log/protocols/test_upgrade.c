/* SPDX-License-Identifier: MIT */
/* The rules of log/protocols/upgrade.h at the leader a. d is a learner, e an observer and f a witness. */
#include "unit.h"

#include <string.h>

#include "base/limits.h"
#include "log/protocols/upgrade.h"

#define N 6

static struct zn_roster roster;

/* Version 2 is in effect. A digit for each replica: what it announces; x: version 9 of another program. */
static void announce(const char *versions)
{
    static const enum zmqnet_role roles[N] = {ZMQNET_ROLE_MEMBER,   ZMQNET_ROLE_MEMBER,
                                              ZMQNET_ROLE_MEMBER,   ZMQNET_ROLE_LEARNER,
                                              ZMQNET_ROLE_OBSERVER, ZMQNET_ROLE_WITNESS};
    struct zn_raft_configuration conf = {.program = {.name = "kv", .version = 2}};
    zn_raft_command_drop(&roster.configuration);
    static struct zn_replica replicas[N];
    roster = (struct zn_roster){.n = N, .replicas = replicas, .program = conf.program};
    for (int slot = 0; slot < N; slot++) {
        const struct zn_program own = {.name = "kv", .version = (uint32_t)(versions[slot] - '0')};
        const struct zn_program other = {.name = "sql", .version = 9};
        conf.members[conf.n++] =
            (struct zn_raft_member){.id = 1 + (uint64_t)slot, .role = roles[slot]};
        roster.replicas[slot] =
            (struct zn_replica){.name = {(char)('a' + slot)},
                                .is_up = true,
                                .is_listed = true,
                                .member = conf.members[slot],
                                .announced = versions[slot] == 'x' ? other : own};
    }
    roster.configuration = zn_raft_configuration_encode(&conf);
}

/* 0: none is proposed. */
static uint32_t proposed_after(const char *versions)
{
    struct zn_raft_configuration conf = {0};
    announce(versions);
    struct zn_raft_command *next = zn_upgrade_next_configuration(&roster);
    if (next) {
        assert_true(zn_raft_configuration_decode(next, &conf));
        assert_int_equal(conf.n, N);
        assert_string_equal(conf.program.name, "kv");
    }
    zn_raft_command_drop(&next);
    zn_raft_command_drop(&roster.configuration);
    return conf.program.version;
}

static void assert_outdated(const char *versions, const char *expected)
{
    char names[ZN_NAME_LIST_MAX + 1] = "stale";
    announce(versions);
    zn_upgrade_list_outdated(&roster, names);
    zn_raft_command_drop(&roster.configuration);
    assert_string_equal(names, expected);
}

TEST(members_and_learners_have_to_announce_a_version)
{
    assert_int_equal(proposed_after("333311"), 3);
    assert_int_equal(proposed_after("5464x0"), 4);
    assert_int_equal(proposed_after("233333"), 0);
    assert_int_equal(proposed_after("332333"), 0);
    assert_int_equal(proposed_after("333233"), 0);
    assert_int_equal(proposed_after("330333"), 0);
    assert_int_equal(proposed_after("33x333"), 0);
}

TEST(the_version_never_goes_down)
{
    assert_int_equal(proposed_after("222222"), 0);
    assert_int_equal(proposed_after("111111"), 0);
}

TEST(those_that_hold_up_a_version_are_named)
{
    assert_outdated("222233", "");
    assert_outdated("202222", "");
    assert_outdated("232011", "a,c,d");
    assert_outdated("33x311", "c");
}

TEST(an_announcement_ends_with_the_process)
{
    announce("333300");
    for (int slot = 0; slot < N; slot++)
        assert_false(zn_upgrade_must_ask(&roster, slot));
    assert_true(zn_roster_accept_incarnation(&roster, 1, 77));
    assert_true(zn_upgrade_must_ask(&roster, 1));
    assert_null(zn_upgrade_next_configuration(&roster));
    roster.replicas[1].is_up = false;
    assert_false(zn_upgrade_must_ask(&roster, 1));
    zn_raft_command_drop(&roster.configuration);
}
