/* SPDX-License-Identifier: MIT */
/* When the leader of a shard, alpha, lets bravo delete it. */
#include "unit.h"

#include <string.h>

#include "log/protocols/contact.h"
#include "log/protocols/redundancy.h"

enum { LOG = 7, ALPHA = 1 };

static struct zn_raft_command *configuration;
static struct zn_raft_status raft;
static struct zn_removal theirs;

static int lead_alone(void **state)
{
    uint8_t bytes[ZN_CONTACT_BYTES_MAX];
    const struct zn_contact contact = {.name = "alpha", .host = "h", .port = 1};
    struct zn_raft_configuration conf = {.n = 1};
    (void)state;
    conf.members[0] = (struct zn_raft_member){.id = ALPHA,
                                              .role = ZMQNET_ROLE_MEMBER,
                                              .context = bytes,
                                              .context_bytes = zn_contact_write(&contact, bytes)};
    configuration = zn_raft_configuration_encode(&conf);
    raft = (struct zn_raft_status){
        .member_id = ALPHA,
        .leader_id = ALPHA,
        .term = 5,
        .commit_index = 40,
        .catch_up_index = 40,
        .configuration = configuration,
        .configuration_index = 30,
    };
    theirs = (struct zn_removal){.group_id = LOG, .term = 4, .last_index = 29};
    return 0;
}

static int end(void **state)
{
    (void)state;
    zn_raft_command_drop(&configuration);
    return 0;
}

#define CASE(name) TEST_WITH(name, lead_alone, end)

static bool may_delete(void) { return zn_redundancy_is_removed(&raft, LOG, "bravo", &theirs); }

CASE(a_committed_configuration_has_to_lack_it)
{
    assert_true(may_delete());
    assert_false(zn_redundancy_is_removed(&raft, LOG, "alpha", &theirs));
    raft.configuration_index = 41;
    assert_false(may_delete());
}

CASE(only_a_leader_that_has_committed_an_entry_knows)
{
    raft.catch_up_index = 41;
    assert_false(may_delete());
    raft.catch_up_index = 40;
    raft.leader_id = ALPHA + 1;
    assert_false(may_delete());
}

CASE(a_deposed_leader_does_not_know_that_it_has_come_back)
{
    theirs = (struct zn_removal){.group_id = LOG, .term = 6, .last_index = 41};
    assert_false(may_delete());
    theirs.last_index = 29; /* it has only campaigned */
    assert_true(may_delete());
}

CASE(the_shard_of_another_log_stays)
{
    theirs.group_id = LOG + 1;
    assert_false(may_delete());
    theirs = (struct zn_removal){0}; /* it has never joined */
    assert_true(may_delete());
}
