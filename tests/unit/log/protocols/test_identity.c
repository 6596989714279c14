/* SPDX-License-Identifier: MIT */
/* The rules of log/protocols/identity.h at alpha, which is one of five members. foxtrot has no role. */
#include "unit.h"

#include <string.h>

#include "base/units.h"
#include "log/protocols/identity.h"
#include "raft/limits.h"

enum { ALPHA, BRAVO, CHARLIE, DELTA, ECHO, FOXTROT, N };
enum { SOURCE = 30, LOG, OTHER_LOG };
enum { LEADERLESS, LED };

static struct zn_replica slots[N];
static struct zn_bootstrap_peer peers[N];
static struct zn_roster roster;
static struct zn_bootstrap b;
static uint64_t now_us;
static enum zn_leadership leadership;

static const struct zn_identity own = {.log_id = LOG, .ancestors = {{SOURCE}}};
static const struct zn_identity unrelated = {.log_id = OTHER_LOG, .ancestors = {{SOURCE}}};
static const struct zn_identity restored = {.log_id = OTHER_LOG, .ancestors = {{LOG, SOURCE}}};

static void start(bool has_yielded)
{
    for (int slot = 0; slot < N; slot++) {
        enum zmqnet_role role = slot == FOXTROT ? ZMQNET_ROLE_NONE : ZMQNET_ROLE_MEMBER;
        slots[slot] = (struct zn_replica){
            .is_listed = true, .is_up = true, .wanted = role, .member.role = role};
    }
    memset(peers, 0, sizeof peers);
    roster = (struct zn_roster){.self = ALPHA, .n = N, .replicas = slots};
    now_us = 100 * ZN_SECOND;
    b.peers = peers;
    leadership = ZN_LEADERSHIP_ELECTED;
    zn_bootstrap_init(&b, &roster, &(struct zn_bootstrap_options){.storage_id = 1},
                      &(struct zn_bootstrap_record){.identity = own, .has_yielded = has_yielded});
}

static void hear(int from, struct zn_identity identity, bool has_leader)
{
    const struct zn_bootstrap_report report = {
        .identity = identity, .log_exists = true, .standing.has_leader = has_leader};
    zn_bootstrap_receive(&b, &roster, from, &report, now_us);
}

static void hear_from(int first, int last, struct zn_identity identity, bool has_leader)
{
    for (int from = first; from <= last; from++)
        hear(from, identity, has_leader);
}

static enum zn_yield_reason judge(void)
{
    zn_identity_update_hold(&b, &roster);
    zn_identity_judge(&b, &roster, leadership, now_us);
    return b.yield.reason;
}

static bool is_in_conflict(void)
{
    assert_int_equal(judge(), ZN_YIELD_NONE);
    return b.is_in_conflict;
}

static void write_record(bool succeeds)
{
    assert_true(zn_bootstrap_must_write(&b));
    zn_bootstrap_start_write(&b);
    assert_false(zn_identity_may_stop(&b));
    zn_bootstrap_written(&b, succeeds);
}

static void assert_held(enum zn_blocked_reason reason, int slot)
{
    const struct zn_blocked hold = zn_identity_update_hold(&b, &roster);
    assert_true(b.standing.is_held && hold.reason == reason && hold.slot == slot);
}

/* ---- which log continues ---- */

TEST(one_replica_of_a_restored_log_supersedes_its_serving_source)
{
    start(false);
    hear(ECHO, restored, LEADERLESS);
    assert_int_equal(judge(), ZN_YIELD_SUPERSEDED);
    assert_true(b.yield.slot == ECHO && zn_identity_has_yielded(&b));
}

TEST(a_restored_log_ignores_its_source)
{
    start(false);
    hear_from(BRAVO, ECHO, (struct zn_identity){.log_id = SOURCE}, LED);
    assert_false(is_in_conflict());
}

TEST(a_log_is_superseded_for_sixteen_restores_and_then_unrelated)
{
    struct zn_identity latest = own;
    for (uint64_t restores_n = 1; restores_n <= 17; restores_n++) {
        latest = (struct zn_identity){.log_id = 100 + restores_n,
                                      .ancestors = zn_ancestors_after_restore(&latest)};
        start(false);
        hear(ECHO, latest, LED);
        assert_int_equal(judge(), restores_n <= 16 ? ZN_YIELD_SUPERSEDED : ZN_YIELD_NONE);
        assert_int_equal(b.is_in_conflict, restores_n > 16);
    }
}

TEST(an_unrelated_log_causes_a_conflict_only_while_it_has_a_leader)
{
    start(false);
    hear_from(CHARLIE, ECHO, unrelated, LEADERLESS);
    assert_false(is_in_conflict());
    assert_true(b.standing.sees_unrelated);
    hear(ECHO, unrelated, LED);
    assert_true(is_in_conflict());
    assert_true(b.standing.has_leader && !zn_bootstrap_must_write(&b));
    hear(ECHO, unrelated, LEADERLESS);
    assert_false(is_in_conflict());
}

TEST(a_peer_without_a_role_causes_a_conflict_only_if_it_is_listed)
{
    start(false);
    hear(FOXTROT, unrelated, LED);
    assert_true(is_in_conflict());
    slots[FOXTROT].is_listed = false;
    assert_false(is_in_conflict());
}

TEST(a_conflict_ends_if_a_connected_peer_stops_reporting)
{
    start(false);
    hear(ECHO, unrelated, LED);
    now_us += 6 * ZN_SECOND;
    assert_true(is_in_conflict());
    now_us += 6 * ZN_SECOND;
    assert_false(is_in_conflict());
}

TEST(a_conflict_spreads_by_one_hop_within_its_log)
{
    start(false);
    hear(BRAVO, own, LED);
    peers[BRAVO].report.standing.sees_conflict = true;
    assert_true(is_in_conflict());
    assert_false(b.standing.sees_conflict);
    peers[BRAVO].report.identity = (struct zn_identity){.log_id = SOURCE};
    assert_false(is_in_conflict());
}

TEST(a_leader_is_reported_during_an_election_but_not_during_an_outage)
{
    start(false);
    judge();
    leadership = ZN_LEADERSHIP_NONE;
    now_us += 3 * ZN_SECOND;
    judge();
    assert_true(b.standing.has_leader);
    now_us += 3 * ZN_SECOND;
    judge();
    assert_false(b.standing.has_leader);
}

TEST(a_stray_sole_voter_pauses_only_itself)
{
    start(false);
    for (int slot = BRAVO; slot <= ECHO; slot++) {
        assert_false(zn_identity_is_stray(&roster));
        slots[slot].member.role = ZMQNET_ROLE_NONE;
    }
    assert_true(zn_identity_is_stray(&roster));
    leadership = ZN_LEADERSHIP_STRAY;
    assert_false(is_in_conflict());
    hear(BRAVO, unrelated, LEADERLESS);
    assert_true(is_in_conflict());
    assert_false(b.standing.has_leader);
    for (int slot = BRAVO; slot <= ECHO; slot++)
        slots[slot].wanted = ZMQNET_ROLE_OBSERVER;
    assert_false(zn_identity_is_stray(&roster));
}

static bool may_join(int slot) { return zn_identity_may_join(&b, &roster, slot, now_us); }

TEST(a_newcomer_joins_a_descendant_but_neither_of_two_unrelated_logs)
{
    start(false);
    hear_from(BRAVO, DELTA, own, LED);
    hear(ECHO, restored, LED);
    assert_true(may_join(ECHO) && !may_join(BRAVO));
    hear(ECHO, unrelated, LEADERLESS);
    assert_true(!may_join(ECHO) && !may_join(BRAVO));
}

TEST(a_newcomer_waits_for_a_silent_peer_and_believes_reports_of_a_second_log)
{
    start(false);
    zn_bootstrap_step(&b, &roster, now_us);
    hear_from(BRAVO, DELTA, own, LED);
    assert_false(may_join(BRAVO));
    now_us += ZN_RAFT_ELECTION_US;
    assert_true(may_join(BRAVO));
    peers[DELTA].report.standing.sees_unrelated = true;
    assert_false(may_join(BRAVO));
}

TEST(a_newcomer_joins_no_stray_or_leaderless_log_while_most_voters_are_silent)
{
    start(false);
    zn_bootstrap_step(&b, &roster, now_us);
    now_us += ZN_RAFT_ELECTION_US;
    hear(BRAVO, own, LEADERLESS);
    peers[BRAVO].report.standing.is_stray = true;
    assert_false(may_join(BRAVO));
    hear(CHARLIE, (struct zn_identity){0}, LEADERLESS);
    assert_true(may_join(BRAVO));

    hear_from(BRAVO, CHARLIE, own, LEADERLESS);
    assert_false(may_join(BRAVO));
    hear(DELTA, own, LEADERLESS);
    assert_true(may_join(BRAVO));
}

TEST(former_members_neither_prevail_nor_yield)
{
    start(false);
    hear(FOXTROT, restored, LED);
    assert_false(is_in_conflict());
    b.standing.is_removed = true;
    hear_from(BRAVO, ECHO, restored, LED);
    assert_false(is_in_conflict());
    b.standing.is_removed = false;
    assert_int_equal(judge(), ZN_YIELD_SUPERSEDED);
}

TEST(a_copy_stays_a_copy_through_any_number_of_restores)
{
    struct zn_identity copy = {.log_id = LOG, .ancestors = zn_ancestors_of_copy(LOG)};
    struct zn_identity original = {.log_id = SOURCE};
    assert_int_equal(zn_identity_real_ancestors_n(&copy), 0);
    for (uint64_t id = 1000; id < 1000 + 3 * ZN_ANCESTORS_MAX; id++) {
        assert_int_equal(zn_identity_copy_id(&copy), LOG);
        assert_int_equal(zn_identity_copy_id(&original), 0);
        assert_false(zn_identity_shares_history(&copy, &original));
        copy = (struct zn_identity){id, zn_ancestors_after_restore(&copy), 0};
        original = (struct zn_identity){1000 * id, zn_ancestors_after_restore(&original), 0};
    }
}

TEST(nobody_yields_to_a_copy_that_is_held_back)
{
    start(false);
    hear_from(BRAVO, ECHO, restored, LED);
    for (int slot = BRAVO; slot <= ECHO; slot++)
        peers[slot].report.standing.is_held = true;
    assert_false(is_in_conflict());
}

TEST(a_replica_stops_only_after_it_has_tried_to_record_that_it_yields)
{
    for (int succeeds = 0; succeeds <= 1; succeeds++) {
        start(false);
        hear(ECHO, restored, LEADERLESS);
        judge();
        assert_false(zn_identity_may_stop(&b));
        write_record(succeeds);
        assert_true(zn_identity_may_stop(&b) && b.durable.has_yielded == succeeds);
    }
}

/* ---- copies that are held back ---- */

TEST(a_copy_that_has_yielded_is_released_only_when_the_other_log_is_gone)
{
    start(true);
    hear_from(BRAVO, DELTA, own, LEADERLESS);
    assert_held(ZN_BLOCKED_PEER_SILENT, ECHO);
    hear(ECHO, unrelated, LEADERLESS);
    assert_held(ZN_BLOCKED_PEER_HAS_LOG, ECHO);
    hear(ECHO, (struct zn_identity){0}, LEADERLESS);
    zn_identity_update_hold(&b, &roster);
    assert_true(zn_identity_has_yielded(&b));
    write_record(true);
    zn_identity_update_hold(&b, &roster);
    assert_true(!zn_identity_has_yielded(&b) && !b.standing.is_held);
}

TEST(a_renamed_member_waits_for_all_participants)
{
    start(false);
    roster.has_former_name = true;
    assert_held(ZN_BLOCKED_PEER_SILENT, BRAVO);
    hear_from(BRAVO, DELTA, own, LEADERLESS);
    zn_bootstrap_receive(&b, &roster, ECHO, &(struct zn_bootstrap_report){0}, now_us);
    assert_held(ZN_BLOCKED_PEER_SILENT, ECHO); /* which has not heard of the log yet */
    hear(ECHO, (struct zn_identity){0}, LEADERLESS);
    zn_identity_update_hold(&b, &roster);
    assert_false(b.standing.is_held);
}

TEST(a_renamed_member_outlasts_other_logs)
{
    start(false);
    roster.has_former_name = true;
    hear_from(BRAVO, ECHO, unrelated, LED);
    assert_false(is_in_conflict());
    for (int slot = BRAVO; slot <= ECHO; slot++) {
        assert_held(ZN_BLOCKED_PEER_HAS_LOG, slot);
        hear(slot, (struct zn_identity){0}, LEADERLESS);
    }
    zn_identity_update_hold(&b, &roster);
    assert_false(b.standing.is_held);
}

TEST(a_generation_rises_whatever_is_forgotten)
{
    assert_int_equal(zn_identity_next_generation(0, 0, 500 * ZN_SECOND), 500);
    assert_int_equal(zn_identity_next_generation(700, 600, 500 * ZN_SECOND), 701);
    assert_int_equal(zn_identity_next_generation(0, 600, 500 * ZN_SECOND), 601);
}
