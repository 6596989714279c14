/* SPDX-License-Identifier: MIT */
/* The rules of cluster/bootstrap.h at alpha, which would found the log. delta is to keep none. */
#include "unit.h"

#include <string.h>

#include "cluster/bootstrap.h"

enum { ALPHA, BRAVO, CHARLIE, DELTA, N };
enum { OWN_ID = 10, BACKUP = 20, OTHER_BACKUP, LOG = 30, OTHER_LOG };

static struct zn_roster roster;
static struct zn_bootstrap b;
static uint64_t now_us;
static bool do_peers_pledge; /* at once */

static void start_as(struct zn_bootstrap_identity own, struct zn_bootstrap_options options)
{
    static const struct zn_replica first[N] = {
        {.name = "alpha", .is_up = true, .wanted = ZMQNET_ROLE_MEMBER},
        {.name = "bravo", .is_up = true, .wanted = ZMQNET_ROLE_MEMBER},
        {.name = "charlie", .is_up = true, .wanted = ZMQNET_ROLE_MEMBER},
        {.name = "delta", .is_up = true, .wanted = ZMQNET_ROLE_NONE},
    };
    static struct zn_replica replicas[N];
    static struct zn_discovered discovered[N];
    roster = (struct zn_roster){.self = ALPHA, .n = N, .replicas = replicas};
    memcpy(replicas, first, sizeof replicas);
    memset(discovered, 0, sizeof discovered);
    for (int slot = 0; slot < N; slot++)
        roster.replicas[slot].is_listed = true;
    do_peers_pledge = true;
    b = (struct zn_bootstrap){.replicas = discovered};
    now_us = ZN_SECOND;
    own.storage_id = OWN_ID;
    zn_bootstrap_init(&b, &own, options);
    zn_bootstrap_follow_file(&b, &roster, now_us);
    zn_bootstrap_is_discover_due(&b, &roster, false, now_us);
}

static void start_new(void)
{
    start_as((struct zn_bootstrap_identity){0}, (struct zn_bootstrap_options){0});
}

static void start_restore(bool only_joins)
{
    start_as((struct zn_bootstrap_identity){.backup_id = BACKUP, .knows_of_log = true},
             (struct zn_bootstrap_options){.restores = true, .only_joins = only_joins});
}

static struct zn_discover_response hear_pledge(int from, struct zn_pledge pledge)
{
    const struct zn_discover request = {b.replicas[from].storage_id, b.members_hash, pledge};
    return zn_bootstrap_respond(&b, &roster, from, &(struct zn_raft_status){0}, false, &request);
}

static enum zn_bootstrap_action after_pledges(enum zn_bootstrap_action action)
{
    if (action != ZN_BOOTSTRAP_WAIT || !do_peers_pledge)
        return action;
    zn_bootstrap_recorded(&b, b.own.pledge);
    hear_pledge(BRAVO, b.own.pledge);
    hear_pledge(CHARLIE, b.own.pledge);
    return zn_bootstrap_try_found(&b, &roster, now_us);
}

static enum zn_bootstrap_action hear(int from, uint64_t log_id,
                                     struct zn_discover_response response)
{
    response.asker_id = OWN_ID;
    response.members_hash = b.members_hash;
    response.storage_id = OWN_ID + (uint64_t)from;
    zn_bootstrap_check_log_id(&b, &roster, from, log_id, false);
    return after_pledges(zn_bootstrap_receive(&b, &roster, from, log_id, &response, now_us));
}

static enum zn_bootstrap_action hear_of(int from, uint64_t log_id, uint64_t backup_id)
{
    return hear(from, log_id, (struct zn_discover_response){.backup_id = backup_id});
}

static enum zn_bootstrap_action hear_new_members(uint64_t backup_id)
{
    assert_int_equal(hear_of(BRAVO, 0, backup_id), ZN_BOOTSTRAP_WAIT);
    return hear_of(CHARLIE, 0, backup_id);
}

static enum zn_bootstrap_action wait_a_while(void)
{
    now_us += 2 * ZN_RAFT_ELECTION_US;
    return after_pledges(zn_bootstrap_try_found(&b, &roster, now_us));
}

static void assert_obstacle(enum zn_obstacle_kind kind, int slot)
{
    assert_int_equal(wait_a_while(), ZN_BOOTSTRAP_WAIT);
    const struct zn_obstacle obstacle = zn_bootstrap_take_obstacle(&b, &roster, now_us);
    assert_int_equal(obstacle.kind, kind);
    assert_int_equal(obstacle.slot, slot);
    assert_int_equal(zn_bootstrap_take_obstacle(&b, &roster, now_us).kind, ZN_OBSTACLE_NONE);
}

static uint64_t offered_storage_id(void)
{
    return hear_pledge(DELTA, (struct zn_pledge){0}).storage_id;
}

TEST(a_replica_without_a_role_gets_time_to_respond)
{
    start_new();
    assert_int_equal(hear_new_members(0), ZN_BOOTSTRAP_WAIT);
    assert_int_equal(hear_of(DELTA, 0, 0), ZN_BOOTSTRAP_FOUND);
    start_new();
    assert_int_equal(hear_new_members(0), ZN_BOOTSTRAP_WAIT);
    assert_int_equal(wait_a_while(), ZN_BOOTSTRAP_FOUND);
}

TEST(no_log_is_founded_beside_an_existing_one)
{
    start_new();
    hear_of(BRAVO, 0, 0);
    hear_of(CHARLIE, LOG, 0);
    assert_int_equal(wait_a_while(), ZN_BOOTSTRAP_WAIT);
}

static enum zn_bootstrap_action hear_storage_id(int from, uint64_t storage_id)
{
    const struct zn_discover_response response = {
        .asker_id = OWN_ID, .members_hash = b.members_hash, .storage_id = storage_id};
    return after_pledges(zn_bootstrap_receive(&b, &roster, from, 0, &response, now_us));
}

/* The founder would abort at its own first configuration. */
TEST(no_log_is_founded_with_an_id_twice)
{
    start_new();
    hear_of(DELTA, 0, 0);
    assert_int_equal(hear_storage_id(BRAVO, 1), ZN_BOOTSTRAP_WAIT);
    assert_int_equal(hear_storage_id(CHARLIE, OWN_ID), ZN_BOOTSTRAP_WAIT);
    assert_int_equal(hear_storage_id(CHARLIE, 1), ZN_BOOTSTRAP_WAIT);
    assert_int_equal(hear_storage_id(CHARLIE, 2), ZN_BOOTSTRAP_FOUND);
}

TEST(a_peer_cannot_keep_our_id)
{
    start_new();
    assert_true(zn_roster_announce(&roster, BRAVO, OWN_ID, 1));
    zn_roster_set_own_id(&roster, OWN_ID);
    assert_int_equal(zn_roster_find_id(&roster, OWN_ID), ALPHA);
    assert_false(zn_roster_announce(&roster, BRAVO, OWN_ID, 2));
}

TEST(no_log_is_founded_with_a_replica_that_has_heard_of_one)
{
    start_new();
    assert_int_equal(offered_storage_id(), OWN_ID);
    zn_bootstrap_check_log_id(&b, &roster, DELTA, LOG, false);
    assert_true(b.own.knows_of_log);
    assert_int_equal(offered_storage_id(), 0);
    hear_new_members(0);
    assert_obstacle(ZN_OBSTACLE_KNOWS_OF_LOG, ZN_NO_SLOT);
}

TEST(a_restore_founds_unless_it_only_joins)
{
    start_restore(false);
    hear_of(DELTA, 0, 0);
    assert_int_equal(hear_new_members(BACKUP), ZN_BOOTSTRAP_FOUND);

    start_restore(true);
    assert_int_equal(offered_storage_id(), 0);
    hear_new_members(BACKUP);
    assert_obstacle(ZN_OBSTACLE_ONLY_JOINS, ZN_NO_SLOT);
    hear_of(BRAVO, LOG, BACKUP);
    assert_int_equal(hear_of(CHARLIE, LOG, BACKUP), ZN_BOOTSTRAP_JOIN);
}

TEST(a_restore_stops_at_a_log_that_began_otherwise)
{
    start_restore(false);
    assert_int_equal(hear_of(BRAVO, LOG, OTHER_BACKUP), ZN_BOOTSTRAP_STOP_LOG_EXISTS);
    start_restore(false);
    assert_int_equal(hear_of(DELTA, LOG, 0), ZN_BOOTSTRAP_STOP_LOG_EXISTS);
}

TEST(without_the_option_a_backup_in_the_directory_has_no_say)
{
    start_as((struct zn_bootstrap_identity){.backup_id = BACKUP, .knows_of_log = true},
             (struct zn_bootstrap_options){0});
    hear_new_members(BACKUP);
    assert_obstacle(ZN_OBSTACLE_KNOWS_OF_LOG, ZN_NO_SLOT);
    hear_of(BRAVO, LOG, OTHER_BACKUP);
    assert_int_equal(hear_of(CHARLIE, LOG, OTHER_BACKUP), ZN_BOOTSTRAP_JOIN);
    assert_int_equal(b.own.backup_id, OTHER_BACKUP);
}

TEST(whoever_holds_up_a_restore_is_named)
{
    start_restore(false);
    hear_of(BRAVO, 0, 0);
    assert_obstacle(ZN_OBSTACLE_PEER_SILENT, CHARLIE);
    hear_of(CHARLIE, 0, BACKUP);
    assert_obstacle(ZN_OBSTACLE_PEER_OTHER_BACKUP, BRAVO);
    const struct zn_discover_response refusal = {
        .asker_id = OWN_ID, .members_hash = b.members_hash, .backup_id = BACKUP};
    zn_bootstrap_receive(&b, &roster, BRAVO, 0, &refusal, now_us);
    assert_obstacle(ZN_OBSTACLE_PEER_REFUSES, BRAVO);
    hear_of(DELTA, LOG, BACKUP);
    hear_of(BRAVO, 0, BACKUP);
    assert_obstacle(ZN_OBSTACLE_PEER_HAS_LOG, DELTA);
    roster.replicas[DELTA].is_up = false;
    assert_int_equal(wait_a_while(), ZN_BOOTSTRAP_FOUND);
}

TEST(a_former_member_holds_up_no_restore)
{
    const struct zn_discover_response removed = {.is_removed = true};
    start_restore(false);
    assert_int_equal(hear(DELTA, LOG, removed), ZN_BOOTSTRAP_WAIT);
    assert_int_equal(hear_new_members(BACKUP), ZN_BOOTSTRAP_FOUND);

    /* It proves that there was a log, though; and it cannot be a founder with that directory. */
    start_new();
    hear(DELTA, LOG, removed);
    assert_int_equal(hear_new_members(0), ZN_BOOTSTRAP_WAIT);
    start_restore(false);
    assert_int_equal(hear(BRAVO, LOG, removed), ZN_BOOTSTRAP_STOP_LOG_EXISTS);
}

static enum zn_log_id_verdict hear_other_log(int from, bool is_removed)
{
    return zn_bootstrap_check_log_id(&b, &roster, from, OTHER_LOG, is_removed);
}

TEST(former_members_neither_outvote_nor_are_outvoted)
{
    start_as((struct zn_bootstrap_identity){.log_id = LOG}, (struct zn_bootstrap_options){0});
    roster.replicas[BRAVO].wanted = ZMQNET_ROLE_NONE;
    roster.replicas[CHARLIE].wanted = ZMQNET_ROLE_NONE;
    for (int from = BRAVO; from < N; from++)
        assert_int_equal(hear_other_log(from, false), ZN_LOG_ID_NEWLY_WRONG);

    roster.replicas[ALPHA].wanted = ZMQNET_ROLE_NONE;
    roster.replicas[BRAVO].wanted = ZMQNET_ROLE_MEMBER;
    assert_int_equal(hear_other_log(BRAVO, true), ZN_LOG_ID_WRONG);
    assert_int_equal(hear_other_log(BRAVO, false), ZN_LOG_ID_OUTVOTED);
}

/* ---- rules 7 and 8 ---- */

static void set_role(int slot, enum zmqnet_role role)
{
    roster.replicas[slot].wanted = role;
    zn_bootstrap_follow_file(&b, &roster, now_us);
}

static enum zn_bootstrap_action hear_agreement(int from, enum zn_agreement agreement)
{
    return hear(from, 0, (struct zn_discover_response){.agreement = agreement});
}

TEST(only_replicas_that_agree_on_the_members_found_a_log)
{
    start_new();
    hear_agreement(BRAVO, ZN_AGREEMENT_SAME);
    hear_agreement(CHARLIE, ZN_AGREEMENT_OTHER);
    assert_obstacle(ZN_OBSTACLE_PEER_OTHER_MEMBERS, CHARLIE);
    hear_agreement(DELTA, ZN_AGREEMENT_RIVAL);
    hear_agreement(CHARLIE, ZN_AGREEMENT_SAME);
    assert_obstacle(ZN_OBSTACLE_PEER_OTHER_MEMBERS, DELTA);
    assert_int_equal(hear_agreement(DELTA, ZN_AGREEMENT_OTHER), ZN_BOOTSTRAP_FOUND);
}

TEST(a_role_is_part_of_the_agreement)
{
    const struct zn_raft_status none = {0};
    start_new();
    const struct zn_discover request = {.members_hash = b.members_hash};
    set_role(CHARLIE, ZMQNET_ROLE_WITNESS);
    assert_int_equal(zn_bootstrap_respond(&b, &roster, BRAVO, &none, false, &request).agreement,
                     ZN_AGREEMENT_OTHER);
    assert_int_equal(zn_bootstrap_respond(&b, &roster, DELTA, &none, false, &request).agreement,
                     ZN_AGREEMENT_RIVAL);
}

TEST(responses_to_an_earlier_file_do_not_count)
{
    start_new();
    hear_new_members(0);
    const struct zn_discover_response late = {
        .asker_id = OWN_ID, .storage_id = 1, .members_hash = b.members_hash};
    set_role(CHARLIE, ZMQNET_ROLE_NONE);
    zn_bootstrap_receive(&b, &roster, BRAVO, 0, &late, now_us);
    assert_int_equal(wait_a_while(), ZN_BOOTSTRAP_WAIT);
    assert_int_equal(hear_of(BRAVO, 0, 0), ZN_BOOTSTRAP_FOUND);
}

static struct zn_pledge begin_attempt(void)
{
    do_peers_pledge = false;
    hear_new_members(0);
    assert_int_equal(wait_a_while(), ZN_BOOTSTRAP_WAIT);
    assert_int_not_equal(b.own.pledge.attempt, 0);
    zn_bootstrap_recorded(&b, b.own.pledge);
    return b.own.pledge;
}

TEST(the_founder_needs_the_pledge_of_each_data_directory)
{
    start_new();
    const struct zn_pledge pledge = begin_attempt();
    hear_pledge(BRAVO, pledge);
    assert_int_equal(hear_storage_id(BRAVO, 1), ZN_BOOTSTRAP_WAIT);
    hear_pledge(CHARLIE, pledge);
    assert_int_equal(wait_a_while(), ZN_BOOTSTRAP_WAIT);
    hear_pledge(BRAVO, pledge);
    assert_int_equal(wait_a_while(), ZN_BOOTSTRAP_FOUND);
}

TEST(an_attempt_is_aborted_once_the_disk_says_so)
{
    start_new();
    const struct zn_pledge pledge = begin_attempt();
    roster.replicas[CHARLIE].is_up = false;
    wait_a_while();
    assert_int_equal(hear_pledge(BRAVO, pledge).aborted_attempt, 0);
    zn_bootstrap_recorded(&b, b.own.pledge);
    assert_int_equal(hear_pledge(BRAVO, pledge).aborted_attempt, pledge.attempt);

    roster.replicas[CHARLIE].is_up = true;
    begin_attempt();
    hear_pledge(CHARLIE, pledge);
    assert_int_equal(wait_a_while(), ZN_BOOTSTRAP_WAIT);
}

TEST(only_its_founder_releases_a_replica_from_a_pledge)
{
    const struct zn_pledge to_delta = {zn_name_hash("delta", 0), 7};
    const struct zn_discover_response release = {.aborted_attempt = 7};
    start_as((struct zn_bootstrap_identity){.pledge = to_delta}, (struct zn_bootstrap_options){0});
    roster.replicas[DELTA].is_up = false;
    hear_new_members(0);
    hear_pledge(BRAVO, (struct zn_pledge){zn_name_hash("bravo", 0), 9});
    hear(BRAVO, 0, release);
    assert_obstacle(ZN_OBSTACLE_PLEDGED, DELTA);
    assert_int_equal(hear(DELTA, 0, (struct zn_discover_response){.aborted_attempt = 5}),
                     ZN_BOOTSTRAP_WAIT);
    assert_int_equal(hear(DELTA, 0, release), ZN_BOOTSTRAP_FOUND);
}

static void start_renamed(void)
{
    start_as((struct zn_bootstrap_identity){.log_id = LOG}, (struct zn_bootstrap_options){0});
    roster.has_former_name = true;
    roster.replicas[ALPHA].member_id = OWN_ID;
}

TEST(a_renamed_member_waits_for_all_that_are_to_keep_the_log)
{
    start_renamed();
    assert_obstacle(ZN_OBSTACLE_RENAME_SILENT, BRAVO);
    hear_of(BRAVO, LOG, 0);
    assert_obstacle(ZN_OBSTACLE_RENAME_SILENT, CHARLIE);
    const struct zn_discover_response for_another_directory = {.asker_id = OWN_ID + 1};
    zn_bootstrap_receive(&b, &roster, CHARLIE, 0, &for_another_directory, now_us);
    assert_true(zn_bootstrap_is_held(&b, &roster));
    assert_true(zn_bootstrap_is_discover_due(&b, &roster, false, now_us));
    hear_of(CHARLIE, 0, 0);
    assert_false(zn_bootstrap_is_held(&b, &roster));
}

TEST(a_renamed_member_outlasts_other_logs)
{
    start_renamed();
    for (int slot = BRAVO; slot <= CHARLIE; slot++)
        assert_int_equal(zn_bootstrap_check_log_id(&b, &roster, slot, OTHER_LOG, false),
                         ZN_LOG_ID_WRONG);
    for (int slot = BRAVO; slot <= CHARLIE; slot++) {
        assert_obstacle(ZN_OBSTACLE_RENAME_OTHER_LOG, slot);
        hear_of(slot, 0, 0);
    }
    assert_false(zn_bootstrap_is_held(&b, &roster));
}
