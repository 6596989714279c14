/* SPDX-License-Identifier: MIT */
/* Holds what a leader says of a change of members, and which peers files a replica accepts. */
#include "unit.h"

#include <stdio.h>
#include <string.h>

#include "base/limits.h"
#include "base/units.h"
#include "log/protocols/contact.h"
#include "log/protocols/membership.h"
#include "raft/limits.h"

#define N 4

static struct zn_roster roster;

/* A letter for each replica, from a: Member, Observer, Witness, . for none, - for not listed. */
static zmqnet_peers *file_of(const char *roles)
{
    static const char letters[] = "MOW.";
    static const char *const names[] = {"member", "observer", "witness", "none"};
    char text[512];
    size_t n = 0;
    for (int i = 0; roles[i]; i++)
        if (roles[i] != '-')
            n += (size_t)snprintf(text + n, sizeof text - n,
                                  "%s{\"name\":\"%c\",\"address\":\"h:%d\",\"log\":\"%s\"}",
                                  n > 0 ? "," : "{\"replicas\":[", 'a' + i, 1 + i,
                                  names[strchr(letters, roles[i]) - letters]);
    snprintf(text + n, sizeof text - n, "]}");
    zmqnet_peers *file;
    assert_int_equal(zmqnet_peers_parse(text, strlen(text), &file, NULL, 0, NULL), 0);
    return file;
}

/* The configuration is that of the file. a leads, and all are up and have entry 10. */
static struct zn_membership_facts begin(const char *roles)
{
    struct zn_membership_facts facts = {.roster = &roster, .now_us = 100 * ZN_SECOND};
    struct zn_raft_configuration conf = {0};
    uint8_t contacts[N][ZN_CONTACT_BYTES_MAX];
    bool is_new[ZN_REPLICAS_MAX];
    static struct zn_replica replicas[2 * N];
    roster = (struct zn_roster){.replicas = replicas, .slots_max = 2 * N, .log_name = ""};
    zn_roster_set_file(&roster, file_of(roles), is_new);
    for (int slot = 0; slot < roster.n; slot++) {
        roster.replicas[slot].is_up = true;
        facts.has_same_file[slot] = true;
        facts.progress[slot] = (struct zn_raft_member_status){.match_index = 10, .is_active = true};
        if (roster.replicas[slot].wanted != ZMQNET_ROLE_NONE)
            conf.members[conf.n++] = (struct zn_raft_member){
                .id = 1 + (uint64_t)slot,
                .role = roster.replicas[slot].wanted,
                .context_bytes = zn_contact_encode(roster.file, slot, contacts[slot]),
                .context = contacts[slot],
            };
    }
    roster.replicas[0].member_id = 1;
    zn_roster_set_configuration(&roster, zn_raft_configuration_encode(&conf), is_new);
    return facts;
}

static void edit(const char *roles)
{
    bool is_new[ZN_REPLICAS_MAX];
    zn_roster_set_file(&roster, file_of(roles), is_new);
}

TEST(a_change_is_complete_when_it_is_committed)
{
    struct zn_membership_facts facts = begin("MWM");
    facts.uncommitted_index = 11;
    facts.progress[0].match_index = 11;
    struct zn_plan_step step = zn_membership_state(&facts);
    assert_int_equal(step.what, ZMQNET_CHANGE_UNCOMMITTED);
    assert_int_equal(step.slot, 2);

    facts.uncommitted_index = 0;
    assert_int_equal(zn_membership_state(&facts).what, ZMQNET_CHANGE_COMPLETE);
    zn_roster_close(&roster);
}

/* As begin(), and each member could take over. */
static struct zn_membership_facts begin_caught_up(bool is_only_log)
{
    struct zn_membership_facts facts = begin("MMM");
    facts.is_only_log = is_only_log;
    for (int slot = 0; slot < roster.n; slot++) {
        facts.progress[slot].caught_up = true;
        roster.replicas[slot].member_id = 1 + (uint64_t)slot;
    }
    return facts;
}

/* Returns in how many of several logs the leader a transfers its leadership. */
static int count_transfers(bool is_only_log)
{
    static const char *const names[] = {"kv", "locks", "jobs", "shop", "users", "orders"};
    int transfers_n = 0;
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        struct zn_membership_facts facts = begin_caught_up(is_only_log);
        roster.log_name = names[i];
        const struct zn_membership_actions actions =
            zn_membership_step(&(struct zn_membership){0}, &facts);
        assert_null(actions.configuration);
        transfers_n += actions.transfer_to != ZN_NO_SLOT;
        zn_roster_close(&roster);
    }
    return transfers_n;
}

TEST(only_several_logs_spread_their_leaders)
{
    assert_true(count_transfers(false) > 0);
    assert_int_equal(count_transfers(true), 0);
}

TEST(a_postponed_transfer_is_proposed_again_at_once)
{
    struct zn_membership membership = {0};
    struct zn_membership_facts facts = begin_caught_up(true);
    edit("-MM"); /* a leader that the file drops is a reason even in the only log */
    for (int round = 0; round < 3; round++) {
        if (round == 2)
            zn_membership_allow_transfer(&membership);
        struct zn_membership_actions actions = zn_membership_step(&membership, &facts);
        assert_int_equal(actions.transfer_to != ZN_NO_SLOT, round != 1);
        zn_raft_command_drop(&actions.configuration);
    }
    zn_roster_close(&roster);
}

/* The only member has this id, and the name of that slot. */
static void set_sole_member(int slot, uint64_t member_id)
{
    uint8_t contact[ZN_CONTACT_BYTES_MAX];
    bool is_new[ZN_REPLICAS_MAX];
    const struct zn_raft_configuration conf = {
        .n = 1,
        .members = {{member_id, ZMQNET_ROLE_MEMBER, zn_contact_encode(roster.file, slot, contact),
                     contact}},
    };
    zn_roster_set_configuration(&roster, zn_raft_configuration_encode(&conf), is_new);
}

TEST(a_renamed_member_takes_its_name_before_it_adds_anybody)
{
    struct zn_membership_facts facts = begin("MMM");
    roster.self = 2;
    set_sole_member(1, 3);
    assert_int_equal(roster.replicas[1].member.id, 0);
    assert_false(zn_roster_needs_unlisted(&roster));

    struct zn_raft_command *next =
        zn_membership_step(&(struct zn_membership){0}, &facts).configuration;
    struct zn_raft_configuration conf;
    zn_raft_configuration_decode(next, &conf);
    assert_true(zn_raft_is_sole_member(&conf, 3));
    assert_string_equal(zn_contact_of_member(&conf.members[0]).name, "c");
    zn_raft_command_drop(&next);
    zn_roster_close(&roster);
}

TEST(only_a_replica_that_joins_believes_in_a_rename)
{
    begin("MMM");
    assert_false(zn_roster_announce(&roster, 2, 2, 1));

    set_sole_member(1, 9); /* b, whose name is c by now */
    assert_true(zn_roster_announce(&roster, 2, 9, 1));
    assert_int_equal(zn_roster_find_id(&roster, 9), 2);
    set_sole_member(1, 9);
    assert_int_equal(zn_roster_find_id(&roster, 9), 2);
    assert_false(zn_roster_announce(&roster, 1, 9, 2));
    zn_roster_close(&roster);
}

TEST(only_voters_that_are_down_and_not_listed_are_absent)
{
    char names[ZN_NAME_LIST_MAX + 1];
    begin("MMWO");
    edit("M---");
    zn_roster_list_absent(&roster, names);
    assert_string_equal(names, "");

    for (int slot = 0; slot < N; slot++)
        roster.replicas[slot].is_up = false;
    zn_roster_list_absent(&roster, names);
    assert_string_equal(names, "b,c");

    edit("MM--");
    zn_roster_list_absent(&roster, names);
    assert_string_equal(names, "c");
    zn_roster_close(&roster);
}

TEST(a_demoted_replica_restarts_only_if_its_file_agrees)
{
    const struct zn_raft_status demoted = {.is_demoted = true}, member = {0};
    begin("MMM");
    assert_false(zn_membership_is_restart_due(&roster, &demoted));
    edit("OMM");
    assert_false(zn_membership_is_restart_due(&roster, &demoted));
    edit("WMM");
    assert_false(zn_membership_is_restart_due(&roster, &member));
    assert_true(zn_membership_is_restart_due(&roster, &demoted));
    edit(".MM");
    assert_true(zn_membership_is_restart_due(&roster, &demoted));
    zn_roster_close(&roster);
}

static bool has_same_file[ZN_REPLICAS_MAX], log_exists;

static bool accepts(const char *roles)
{
    zmqnet_peers *file = file_of(roles);
    bool is_accepted =
        zn_membership_check_file(&roster, file, has_same_file, log_exists) == ZN_NO_SLOT;
    zmqnet_peers_free(&file);
    return is_accepted;
}

TEST(a_new_file_keeps_a_member)
{
    begin("MMWO");
    assert_true(accepts("-M--"));
    assert_true(accepts(".M.M"));
    assert_false(accepts("--MM"));
    assert_false(accepts("OW.MM"));
    assert_false(accepts("...."));

    /* e has not joined yet. */
    edit("MMWOM");
    assert_false(accepts("----M"));

    /* a has left, and its configuration may be old. */
    edit(".M--");
    assert_true(accepts("...M"));
    zn_roster_close(&roster);
}

TEST(a_replica_outside_the_log_refuses_what_members_refuse)
{
    begin(".MM.");
    has_same_file[2] = true;
    assert_true(accepts("MM.."));
    assert_false(accepts("M..."));
    assert_false(accepts(".O-M"));

    /* a is to join. Before the bootstrap, any file will do. */
    edit("MMM.");
    assert_true(accepts("M..."));
    log_exists = true;
    assert_false(accepts("M..."));

    /* a has missed an edit, or the members are gone. */
    has_same_file[2] = false;
    assert_true(accepts("...M"));
    zn_roster_close(&roster);
}

TEST(the_last_healthy_member_stays)
{
    struct zn_membership_facts facts = begin("MMM");
    edit("MM.");
    facts.progress[0].is_impaired = true;
    assert_int_equal(zn_membership_state(&facts).what, ZMQNET_CHANGE_BEGUN);
    facts.progress[1].is_impaired = true;
    const struct zn_plan_step step = zn_membership_state(&facts);
    assert_int_equal(step.what, ZMQNET_CHANGE_LAST_HEALTHY);
    assert_int_equal(step.slot, 2);
    facts.progress[2].is_impaired = true;
    assert_int_equal(zn_membership_state(&facts).what, ZMQNET_CHANGE_BEGUN);
    zn_roster_close(&roster);
}

/* c leads with the first file, and a watches it with the second one for so many election timeouts. */
static bool ignores_leader(const char *roles, const char *edited, bool b_has_file,
                           unsigned timeouts)
{
    struct zn_membership membership = {0};
    struct zn_membership_facts facts = begin(roles);
    edit(edited);
    facts.has_same_file[1] = b_has_file;
    facts.has_same_file[2] = false;
    for (unsigned i = 0; i <= timeouts; i++) {
        facts.now_us += ZN_RAFT_ELECTION_US;
        zn_membership_watch_leader(&membership, &facts, 2);
    }
    zn_roster_close(&roster);
    assert_false(zn_membership_ignores(&membership, 1, facts.now_us));
    assert_false(zn_membership_ignores(&membership, 2, facts.now_us + 10 * ZN_RAFT_ELECTION_US));
    return zn_membership_ignores(&membership, 2, facts.now_us);
}

TEST(a_majority_ignores_a_leader_that_has_missed_its_removal)
{
    assert_true(ignores_leader("MMM", "MM-", true, 3));
    assert_false(ignores_leader("MMM", "MM-", true, 2));
    assert_false(ignores_leader("MMM", "MM-", false, 3));
    assert_false(ignores_leader("MMM", "MM.", true, 3));   /* its key is still good */
    assert_false(ignores_leader("MWMM", "MW-M", true, 3)); /* a witness does not count */
}

/* Its configuration is as old as its removal, and may have keys that were revoked since. */
TEST(a_former_member_accepts_no_unlisted_members_when_it_is_wanted_again)
{
    begin("MMM");
    edit(".MM");
    assert_true(zn_roster_needs_unlisted(&roster));
    zn_roster_set_own_id(&roster, 99);
    assert_false(zn_roster_needs_unlisted(&roster));
    edit("MMM");
    assert_false(zn_roster_needs_unlisted(&roster));
    zn_roster_close(&roster);

    begin(".MM");
    assert_false(zn_roster_needs_unlisted(&roster));
    edit("MMM");
    assert_true(zn_roster_needs_unlisted(&roster));
    zn_roster_close(&roster);
}

TEST(the_best_release_that_can_take_over_gets_the_leadership)
{
    struct zn_membership membership = {0};
    struct zn_membership_facts facts = begin_caught_up(true);
    facts.preference[1] = 1;
    facts.preference[2] = 2;
    assert_int_equal(zn_membership_step(&membership, &facts).transfer_to, 2);
    assert_int_equal(zn_membership_step(&membership, &facts).transfer_to, ZN_NO_SLOT);
    facts.now_us += 2 * ZN_RAFT_ELECTION_US;
    facts.progress[2].is_impaired = true;
    assert_int_equal(zn_membership_step(&membership, &facts).transfer_to, 1);
    facts.now_us += 2 * ZN_RAFT_ELECTION_US;
    roster.replicas[1].is_up = false;
    assert_int_equal(zn_membership_step(&membership, &facts).transfer_to, ZN_NO_SLOT);
    zn_roster_close(&roster);
}
