/* SPDX-License-Identifier: MIT */
/* The rules of cluster/identity.h at alpha, which is one of five members. foxtrot has no role. */
#include "unit.h"

#include <string.h>

#include "cluster/identity.h"

enum { ALPHA, BRAVO, CHARLIE, DELTA, ECHO, FOXTROT, N };
enum { SOURCE = 30, LOG, OTHER_LOG };

static struct zn_replica slots[N];
static struct zn_bootstrap_peer peers[N];
static struct zn_roster roster;
static struct zn_bootstrap b;
static uint64_t now_us, last_index = 7;

static const struct zn_identity own = {.log_id = LOG, .source_id = SOURCE};
static const struct zn_identity unrelated = {.log_id = OTHER_LOG};
static const struct zn_identity restored = {.log_id = OTHER_LOG, .source_id = LOG};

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
    zn_bootstrap_init(&b, &roster, &(struct zn_bootstrap_options){.storage_id = 1},
                      &(struct zn_bootstrap_record){.identity = own, .has_yielded = has_yielded});
}

static void hear(int from, struct zn_identity identity, uint64_t serving_us)
{
    const struct zn_bootstrap_report report = {
        .identity = identity, .log_exists = true, .standing.serving_us = serving_us};
    zn_bootstrap_receive(&b, &roster, from, &report, now_us);
}

static void hear_from(int first, int last, struct zn_identity identity, uint64_t serving_us)
{
    for (int from = first; from <= last; from++)
        hear(from, identity, serving_us);
}

static void pass_time(uint64_t us, bool is_serving)
{
    for (uint64_t end_us = now_us + us; now_us < end_us; now_us += ZN_RAFT_HEARTBEAT_US)
        zn_identity_track_serving(&b, &roster, is_serving, last_index, now_us);
}

static enum zn_yield_reason judge(void)
{
    zn_identity_update_hold(&b, &roster);
    zn_identity_judge(&b, &roster, now_us);
    return b.yield.reason;
}

static enum zn_yield_reason judge_after_waiting(void)
{
    judge();
    now_us += ZN_RAFT_ELECTION_US;
    return judge();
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
    pass_time(ZN_SECOND, true);
    hear(ECHO, restored, 0);
    assert_int_equal(judge(), ZN_YIELD_SUPERSEDED);
    assert_true(b.yield.slot == ECHO && zn_identity_has_yielded(&b));
}

TEST(a_restored_log_never_yields_to_its_source)
{
    start(false);
    hear_from(BRAVO, ECHO, (struct zn_identity){.log_id = SOURCE}, 60 * ZN_SECOND);
    assert_int_equal(judge_after_waiting(), ZN_YIELD_NONE);
}

TEST(a_serving_log_does_not_yield_to_a_returning_majority)
{
    start(false);
    pass_time(ZN_SECOND, true);
    hear(BRAVO, own, 0);
    hear_from(CHARLIE, ECHO, unrelated, ZN_SECOND / 2); /* which has the higher id */
    assert_int_equal(judge_after_waiting(), ZN_YIELD_NONE);
}

TEST(a_returning_majority_yields_to_a_serving_log)
{
    start(false);
    hear_from(BRAVO, DELTA, own, 0);
    hear(ECHO, unrelated, ZN_SECOND);
    assert_int_equal(judge(), ZN_YIELD_OTHER_SERVES);
}

/* Regression: the own time overtook that of the last report, so both logs kept serving. */
TEST(a_small_lead_wins_although_the_reports_age)
{
    start(false);
    pass_time(ZN_SECOND, true);
    hear(ECHO, unrelated, ZN_SECOND + 150 * ZN_MS);
    for (int i = 0; i <= 10; i++) {
        judge();
        pass_time(ZN_RAFT_HEARTBEAT_US, true);
    }
    assert_int_equal(b.yield.reason, ZN_YIELD_OTHER_SERVES);
}

TEST(the_higher_id_yields_if_both_logs_think_that_they_are_ahead)
{
    const uint64_t other_ids[] = {1, 2 * LOG}; /* one lower and one higher than the own id */
    for (int i = 0; i < 2; i++) {
        uint64_t log_id = other_ids[i];
        start(false);
        pass_time(ZN_SECOND, true);
        for (int second = 0; second <= 3; second++) {
            assert_int_equal(b.yield.reason, ZN_YIELD_NONE);
            hear(ECHO, (struct zn_identity){.log_id = log_id}, b.standing.serving_us);
            judge();
            pass_time(ZN_SECOND, true);
        }
        assert_int_equal(b.yield.reason, log_id < LOG ? ZN_YIELD_TIE : ZN_YIELD_NONE);
    }
}

TEST(a_restarted_replica_first_hears_how_long_its_own_log_has_served)
{
    start(false);
    hear_from(CHARLIE, ECHO, unrelated, ZN_SECOND);
    assert_int_equal(judge(), ZN_YIELD_NONE);
    assert_true(zn_identity_is_suspended(&b));
    hear(BRAVO, own, 60 * ZN_SECOND);
    assert_int_equal(judge_after_waiting(), ZN_YIELD_NONE);
    assert_false(zn_identity_is_suspended(&b));
    pass_time(ZN_SECOND, true);
    assert_true(b.standing.serving_us > 60 * ZN_SECOND);
}

TEST(the_majority_decides_if_no_log_is_serving)
{
    start(false);
    hear_from(DELTA, FOXTROT, unrelated, 0);
    assert_int_equal(judge_after_waiting(), ZN_YIELD_NONE);
    hear(CHARLIE, unrelated, 0);
    assert_int_equal(judge_after_waiting(), ZN_YIELD_OUTVOTED);
}

TEST(an_election_does_not_end_the_serving_time_but_an_outage_does)
{
    start(false);
    pass_time(10 * ZN_SECOND, true);
    pass_time(3 * ZN_SECOND, false);
    assert_true(b.standing.serving_us > 9 * ZN_SECOND);
    pass_time(3 * ZN_SECOND, false);
    assert_int_equal(b.standing.serving_us, 0);
}

TEST(a_sole_voter_that_once_ran_alone_serves_only_from_its_first_new_entry)
{
    start(false);
    for (int slot = BRAVO; slot < N; slot++)
        slots[slot].member.role = ZMQNET_ROLE_NONE;
    pass_time(ZN_SECOND, true);
    assert_int_equal(b.standing.serving_us, 0);
    last_index++;
    pass_time(ZN_SECOND, true);
    assert_int_not_equal(b.standing.serving_us, 0);
}

TEST(former_members_neither_prevail_nor_yield)
{
    start(false);
    hear(FOXTROT, restored, ZN_SECOND);
    assert_int_equal(judge_after_waiting(), ZN_YIELD_NONE);
    b.standing.is_removed = true;
    hear_from(BRAVO, ECHO, restored, ZN_SECOND);
    assert_int_equal(judge_after_waiting(), ZN_YIELD_NONE);
    b.standing.is_removed = false;
    assert_int_equal(judge(), ZN_YIELD_SUPERSEDED);
}

TEST(nobody_yields_to_a_copy_that_is_held_back)
{
    start(false);
    hear_from(BRAVO, ECHO, restored, ZN_SECOND);
    for (int slot = BRAVO; slot <= ECHO; slot++)
        peers[slot].report.standing.is_held = true;
    assert_int_equal(judge_after_waiting(), ZN_YIELD_NONE);
}

TEST(a_replica_stops_only_after_it_has_tried_to_record_that_it_yields)
{
    for (int succeeds = 0; succeeds <= 1; succeeds++) {
        start(false);
        hear(ECHO, restored, 0);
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
    hear_from(BRAVO, DELTA, own, 0);
    assert_held(ZN_BLOCKED_PEER_SILENT, ECHO);
    hear(ECHO, unrelated, 0);
    assert_held(ZN_BLOCKED_PEER_HAS_LOG, ECHO);
    hear(ECHO, (struct zn_identity){0}, 0);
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
    hear_from(BRAVO, DELTA, own, 0);
    zn_bootstrap_receive(&b, &roster, ECHO, &(struct zn_bootstrap_report){0}, now_us);
    assert_held(ZN_BLOCKED_PEER_SILENT, ECHO); /* which has not heard of the log yet */
    hear(ECHO, (struct zn_identity){0}, 0);
    zn_identity_update_hold(&b, &roster);
    assert_false(b.standing.is_held);
}

TEST(a_renamed_member_outlasts_other_logs)
{
    start(false);
    roster.has_former_name = true;
    hear_from(BRAVO, ECHO, unrelated, ZN_SECOND);
    assert_int_equal(judge_after_waiting(), ZN_YIELD_NONE);
    for (int slot = BRAVO; slot <= ECHO; slot++) {
        assert_held(ZN_BLOCKED_PEER_HAS_LOG, slot);
        hear(slot, (struct zn_identity){0}, 0);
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
