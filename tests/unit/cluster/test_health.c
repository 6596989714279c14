/* SPDX-License-Identifier: MIT */
/* When a member is ready, serves, and is impaired. */
#include "unit.h"

#include "cluster/health.h"

static struct zn_roster roster = {.n = 1, .replicas = {{.wanted = ZMQNET_ROLE_MEMBER}}};
static struct zn_health health;
static struct zn_health_facts facts;

static void after(uint64_t us, uint64_t leader_id, uint64_t committed, uint64_t applied)
{
    const struct zn_raft_status raft = {.leader_id = leader_id, .catch_up_index = committed};
    facts.now_us += us;
    zn_health_update(&health, &raft, applied, facts.now_us);
}

static void begin(void)
{
    zn_health_init(&health);
    facts = (struct zn_health_facts){.now_us = 100 * ZN_SECOND, .role = ZMQNET_ROLE_MEMBER};
    assert_false(zn_health_is_serving(&health, &facts));
    after(0, 1, 10, 10);
}

static void assert_health(enum zn_unready readiness, bool is_serving)
{
    assert_int_equal(zn_health_readiness(&health, &roster, &facts), readiness);
    assert_int_equal(zn_health_is_serving(&health, &facts), is_serving);
}

TEST(an_election_alone_changes_nothing)
{
    begin();
    after(ZN_RAFT_ELECTION_US, 0, 10, 10);
    assert_health(ZN_READY, true);
    after(ZN_RAFT_ELECTION_US, 0, 10, 10);
    assert_health(ZN_UNREADY_NO_LEADER, false);
}

TEST(a_slow_replica_is_not_ready_but_serves)
{
    begin();
    after(2 * ZN_RAFT_ELECTION_US, 1, 20, 11);
    assert_health(ZN_READY, true);
    after(2 * ZN_RAFT_ELECTION_US, 1, 30, 12);
    assert_health(ZN_UNREADY_BEHIND, true);
}

TEST(a_diverged_replica_keeps_saying_that_it_is_impaired)
{
    begin();
    assert_false(zn_health_is_impaired_due(&health, &facts));
    facts.is_diverged = true;
    assert_health(ZN_UNREADY_DIVERGED, false);
    assert_true(zn_health_is_impaired_due(&health, &facts));
    assert_false(zn_health_is_impaired_due(&health, &facts));
    facts.now_us += ZN_RAFT_REPORT_US;
    assert_true(zn_health_is_impaired_due(&health, &facts));

    zn_health_receive_impaired(&health, 1, facts.now_us);
    assert_true(zn_health_is_peer_impaired(&health, 1, facts.now_us + ZN_RAFT_REPORT_US));
    assert_false(zn_health_is_peer_impaired(&health, 1, facts.now_us + 2 * ZN_RAFT_ELECTION_US));
}

TEST(a_slow_disk_impairs_nobody)
{
    begin();
    facts.is_disk_failing = true;
    assert_true(zn_health_is_impaired(&facts));
    facts.is_disk_slow = true;
    assert_false(zn_health_is_impaired(&facts));
}

TEST(a_replica_is_impaired_while_a_callback_is_stuck)
{
    begin();
    facts.is_stuck = true;
    assert_health(ZN_UNREADY_STUCK, false);
    assert_true(zn_health_is_impaired(&facts));
    facts.is_stuck = false;
    assert_health(ZN_READY, true);
    assert_false(zn_health_is_impaired(&facts));
}
