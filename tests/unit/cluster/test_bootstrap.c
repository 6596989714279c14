/* SPDX-License-Identifier: MIT */
/* The rules of cluster/bootstrap.h at alpha, which would found the log. delta is to keep none. */
#include "unit.h"

#include "cluster/bootstrap.h"

enum { ALPHA, BRAVO, CHARLIE, DELTA, N };
enum { OWN_ID = 10, BACKUP = 20, OTHER_BACKUP, LOG = 30, OTHER_LOG };

static struct zn_roster roster;
static struct zn_bootstrap b;
static uint64_t now_us;

static void start_as(struct zn_bootstrap_identity own, struct zn_bootstrap_options options)
{
    roster = (struct zn_roster){
        .self = ALPHA,
        .n = N,
        .replicas = {{.name = "alpha", .is_up = true, .wanted = ZMQNET_ROLE_MEMBER},
                     {.name = "bravo", .is_up = true, .wanted = ZMQNET_ROLE_MEMBER},
                     {.name = "charlie", .is_up = true, .wanted = ZMQNET_ROLE_MEMBER},
                     {.name = "delta", .is_up = true, .wanted = ZMQNET_ROLE_NONE}},
    };
    b = (struct zn_bootstrap){0};
    now_us = ZN_SECOND;
    own.storage_id = OWN_ID;
    zn_bootstrap_init(&b, &own, options);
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

static enum zn_bootstrap_action hear(int from, uint64_t log_id,
                                     struct zn_discover_response response)
{
    response.asker_id = OWN_ID;
    response.storage_id = OWN_ID + (uint64_t)from;
    zn_bootstrap_check_log_id(&b, &roster, from, log_id, false);
    return zn_bootstrap_receive(&b, &roster, from, log_id, &response, now_us);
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
    return zn_bootstrap_try_found(&b, &roster, now_us);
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
    const struct zn_raft_status none = {0};
    return zn_bootstrap_respond(&b, &none, false, &(struct zn_discover){1}).storage_id;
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
    const struct zn_discover_response response = {.asker_id = OWN_ID, .storage_id = storage_id};
    return zn_bootstrap_receive(&b, &roster, from, 0, &response, now_us);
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
    const struct zn_discover_response refusal = {.asker_id = OWN_ID, .backup_id = BACKUP};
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
