/* SPDX-License-Identifier: MIT */
/* When a member is ready, serves, and is impaired. */
#include "unit.h"

#include "base/units.h"
#include "log/protocols/health.h"
#include "log/protocols/limits.h"
#include "raft/limits.h"

static struct zn_roster roster = {
    .n = 2,
    .replicas = (struct zn_replica[]){{.wanted = ZMQNET_ROLE_MEMBER},
                                      {.is_up = true, .member.role = ZMQNET_ROLE_MEMBER}},
};
static struct zn_health health;
static struct zn_health_facts facts;

static void after(uint64_t us, uint64_t leader_id, uint64_t committed, uint64_t applied)
{
    const struct zn_raft_status raft = {
        .leader_id = leader_id, .commit_index = committed, .catch_up_index = committed};
    facts.now_us += us;
    zn_health_update(&health, &roster, &raft, applied, facts.now_us);
}

static void begin(void)
{
    zn_health_init(&health);
    facts = (struct zn_health_facts){.now_us = 100 * ZN_SECOND, .role = ZMQNET_ROLE_MEMBER};
    assert_false(zn_health_is_serving(&health, &facts));
    after(0, 1, 10, 10);
}

static void assert_health(uint64_t causes, bool is_serving)
{
    const struct zn_condition condition = zn_health_classify(&health, &roster, &facts);
    assert_int_equal(condition.causes, causes);
    assert_int_equal((condition.can & ZMQNET_CAN_SERVE) != 0, causes == 0);
    assert_int_equal(zn_health_is_serving(&health, &facts), is_serving);
}

static struct zn_health_report health_report(void) { return zn_health_own_report(&health, &facts); }

static bool is_report_due(void)
{
    return zn_health_is_report_due(&health, health_report(), facts.now_us);
}

TEST(an_election_alone_changes_nothing)
{
    begin();
    after(ZN_RAFT_ELECTION_US, 0, 10, 10);
    assert_health(0, true);
    after(ZN_RAFT_ELECTION_US, 0, 10, 10);
    assert_health(ZN_BECAUSE(NO_LEADER), false);
}

TEST(a_slow_replica_is_not_ready_but_serves)
{
    begin();
    after(2 * ZN_RAFT_ELECTION_US, 1, 20, 11);
    assert_health(0, true);
    after(2 * ZN_RAFT_ELECTION_US, 1, 30, 12);
    assert_health(ZN_BECAUSE(BEHIND), true);
}

TEST(a_diverged_replica_keeps_saying_that_it_is_impaired)
{
    begin();
    assert_false(is_report_due());
    facts.is_diverged = true;
    facts.causes = ZN_BECAUSE(DIVERGED);
    assert_health(ZN_BECAUSE(DIVERGED), false);
    assert_true(is_report_due());
    assert_false(is_report_due());
    facts.now_us += ZN_RAFT_REPORT_US;
    assert_true(is_report_due());

    zn_health_receive(&health, 1, health_report(), facts.now_us);
    assert_true(
        zn_health_peer_report(&health, &roster, 1, facts.now_us + ZN_RAFT_REPORT_US).is_impaired);
    assert_false(zn_health_peer_report(&health, &roster, 1, facts.now_us + 2 * ZN_RAFT_ELECTION_US)
                     .is_impaired);
}

TEST(a_slow_disk_impairs_nobody)
{
    begin();
    facts.is_disk_failing = true;
    assert_true(health_report().is_impaired);
    facts.is_disk_slow = true;
    assert_false(health_report().is_impaired);
}

TEST(a_replica_is_impaired_while_a_callback_is_stuck)
{
    begin();
    facts.is_stuck = true;
    facts.causes = ZN_BECAUSE(STUCK);
    assert_health(ZN_BECAUSE(STUCK), false);
    assert_true(health_report().is_impaired);
    facts.is_stuck = false;
    facts.causes = 0;
    assert_health(0, true);
    assert_false(health_report().is_impaired);
}

TEST(a_backlog_counts_only_against_a_member_that_is_far_less_behind)
{
    begin();
    after(2 * ZN_RAFT_ELECTION_US, 1, 20, 11);
    zn_health_receive(&health, 1, (struct zn_health_report){.backlog_us = 5 * ZN_SECOND},
                      facts.now_us + ZN_SECOND);
    after(2 * ZN_RAFT_ELECTION_US, 1, 30, 12);
    assert_health(0, true);
    after(2 * ZN_RAFT_ELECTION_US, 1, 40, 13);
    assert_health(ZN_BECAUSE(BEHIND), true);
}

TEST(a_replay_is_reported_until_it_ends)
{
    begin();
    zn_health_init(&health);
    assert_true(zn_health_report_is_worse(health_report(), (struct zn_health_report){0}));
    after(0, 1, 1, 0); /* a new leader does not know the commit index */
    for (uint64_t applied = 0; applied <= 3000; applied += 100) {
        after(ZN_SECOND, 1, 5000, applied);
        assert_health(ZN_BECAUSE(BEHIND), false);
        assert_true(is_report_due());
    }
    assert_in_range(health_report().backlog_us, 19 * ZN_SECOND, 21 * ZN_SECOND);
    after(1, 1, 5000, 5000);
    assert_true(is_report_due());
    after(ZN_SECOND, 1, 5000, 5000);
    assert_false(is_report_due());
}

/* Regression: members that stopped soon after their start passed leadership back and forth, until
 * their next periodic reports. */
TEST(a_replica_that_already_reports_a_backlog_reports_its_stop_at_once)
{
    begin();
    zn_health_init(&health);
    assert_true(is_report_due());
    assert_false(is_report_due());
    facts.is_stopping = true;
    assert_true(is_report_due());
    assert_false(is_report_due());
    facts.is_stopping = false;
    assert_true(is_report_due());
}

TEST(a_hiccup_is_no_backlog)
{
    begin();
    after(0, 1, 50000, 10);
    after(20 * ZN_MS, 1, 50000, 11);
    assert_false(is_report_due());
}

TEST(a_release_that_cannot_execute_is_not_ready_but_serves_and_reports_each_preference)
{
    begin();
    facts.is_release_unready = true;
    facts.causes = ZN_BECAUSE(OUTDATED);
    assert_health(ZN_BECAUSE(OUTDATED), true);
    for (facts.preference = -2; facts.preference <= 1; facts.preference++) {
        assert_false(health_report().is_impaired);
        assert_true(is_report_due());
        assert_false(is_report_due());
    }
}
