/* SPDX-License-Identifier: MIT */
/* Reports, the view that is built from them, and the meaning of another machine's lineage. */
#include "unit.h"

#include "cluster/core/view.h"
#include "cluster_driver.h"
#include "mesh/wire/condition.h"

static struct zn_document document;
static struct zn_cluster_view view;

static void begin(const char *roles)
{
    make_document(&document, roles);
    memset(&view, 0, sizeof view);
}

/* ---- news ---- */

static struct zn_lineage lineage(const char *epochs, uint64_t version)
{
    struct zn_lineage made = {.cluster_id = CLUSTER_ID, .version = version};
    for (; epochs[made.epochs_n]; made.epochs_n++)
        made.epochs[made.epochs_n] = (uint64_t)epochs[made.epochs_n];
    return made;
}

TEST(only_a_notice_from_a_later_version_or_a_descendant_fences)
{
    /* Each letter is an epoch. Our own lineage is "ab" at version 10. */
    static const struct {
        const char *epochs;
        uint64_t version;
        enum zn_kinship kinship;
        enum zn_news of_answer, of_notice;
    } rows[] = {
        {"ab", 10, ZN_KIN_SAME, ZN_NEWS_NONE, ZN_NEWS_NONE},
        {"ab", 9, ZN_KIN_OLDER, ZN_NEWS_NONE, ZN_NEWS_NONE},
        {"ab", 11, ZN_KIN_NEWER, ZN_NEWS_DOCUMENT, ZN_NEWS_REMOVED},
        {"a", 99, ZN_KIN_ANCESTOR, ZN_NEWS_NONE, ZN_NEWS_SPLIT},
        {"abc", 1, ZN_KIN_DESCENDANT, ZN_NEWS_NONE, ZN_NEWS_SUPERSEDED},
        {"bcd", 99, ZN_KIN_DESCENDANT, ZN_NEWS_NONE, ZN_NEWS_SUPERSEDED},
        {"ac", 99, ZN_KIN_SIBLING, ZN_NEWS_NONE, ZN_NEWS_SPLIT},
        {"acd", 99, ZN_KIN_SIBLING, ZN_NEWS_NONE, ZN_NEWS_SPLIT},
        {"", 99, ZN_KIN_UNRELATED, ZN_NEWS_NONE, ZN_NEWS_NONE},
    };
    const struct zn_lineage ours = lineage("ab", 10);
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct zn_lineage theirs = lineage(rows[i].epochs, rows[i].version);
        assert_int_equal(zn_lineage_compare(&theirs, &ours), rows[i].kinship);
        assert_int_equal(zn_view_judge(&theirs, &ours, false), rows[i].of_answer);
        assert_int_equal(zn_view_judge(&theirs, &ours, true), rows[i].of_notice);
        theirs.cluster_id++;
        assert_int_equal(zn_lineage_compare(&theirs, &ours), ZN_KIN_UNRELATED);
        assert_int_equal(zn_view_judge(&theirs, &ours, false), ZN_NEWS_NONE);
        assert_int_equal(zn_view_judge(&theirs, &ours, true), ZN_NEWS_NONE);
    }
}

/* ---- reports ---- */

static const struct zmqnet_raft_member members[] = {
    {.name = "m0", .role = ZMQNET_ROLE_MEMBER},  {.name = "m1", .role = ZMQNET_ROLE_MEMBER},
    {.name = "m2", .role = ZMQNET_ROLE_WITNESS}, {.name = "m3", .role = ZMQNET_ROLE_OBSERVER},
    {.name = "m4", .role = ZMQNET_ROLE_LEARNER},
};

/* The status of a healthy log that m0 leads. */
static struct zmqnet_raft_status healthy(void)
{
    return (struct zmqnet_raft_status){.name = "seats",
                                       .program = "licences",
                                       .leader = "m0",
                                       .can = ZN_CAN_ALL,
                                       .uses_core = true,
                                       .ready = true,
                                       .term = 5,
                                       .last_index = 10,
                                       .commit_index = 10,
                                       .applied_index = 10,
                                       .version = 2,
                                       .data_version = 3,
                                       .change = ZMQNET_CHANGE_COMPLETE,
                                       .members = members,
                                       .members_n = 5};
}

static void add(size_t machine, json_t *reports)
{
    zn_view_add(&view, &document, machine, &document.lineage, reports);
    json_decref(reports);
}

static void add_status(size_t machine, const struct zmqnet_raft_status *log)
{
    add(machine,
        json_pack("[o]", zn_view_write_report(document.machines[machine].name, log, 9, 0)));
}

/* Returns the view of a log for which only m0 has reported. */
static struct zn_log_view view_of(struct zmqnet_raft_status log)
{
    begin("ddwodd");
    add_status(0, &log);
    assert_int_equal(view.logs_n, 1);
    return view.logs[0];
}

TEST(the_report_of_a_leader_describes_its_log)
{
    const struct zn_log_view log = view_of(healthy());
    assert_ptr_equal(zn_view_find(&view, "seats"), &view.logs[0]);
    assert_null(zn_view_find(&view, "licences"));
    assert_string_equal(log.program, "licences");
    assert_true(log.leader == 0 && log.term == 5 && log.is_committed);
    assert_true(log.version == 2 && log.data_version == 3);
    assert_true(log.members == 0x1f && log.voters == 0x7);
    assert_true(log.caught_up == 1 && log.executing == 1 && log.intact == 1);
}

TEST(a_machine_that_is_not_ready_has_caught_up_only_if_nothing_is_wrong)
{
    static const enum zn_condition_cause causes[] = {
        ZN_CONDITION_RELEASE_REFUSED, ZN_CONDITION_NO_LEADER,    ZN_CONDITION_REJOINING,
        ZN_CONDITION_DISK_FAILED,     ZN_CONDITION_CANNOT_APPLY, ZN_CONDITION_DIVERGED,
        ZN_CONDITION_BEHIND};
    const struct zn_condition starting = {ZN_BECAUSE(RELEASE_STARTING),
                                          ZN_CAN_ALL & ~(uint32_t)ZMQNET_CAN_SERVE};
    struct zmqnet_raft_status log = healthy();
    zn_condition_put(&log, starting);
    assert_true(view_of(log).caught_up && !view_of(log).executing);
    for (size_t i = 0; i < sizeof causes / sizeof *causes; i++) {
        struct zn_condition condition = starting;
        zn_condition_add(&condition, causes[i]);
        zn_condition_put(&log, condition);
        log.recovering = causes[i] == ZN_CONDITION_REJOINING;
        assert_false(view_of(log).caught_up);
        assert_int_equal(view_of(log).intact, !log.recovering);
    }
}

TEST(only_a_leader_can_report_a_committed_configuration)
{
    struct zmqnet_raft_status log = healthy();
    log.last_index = 11;
    assert_true(view_of(log).is_committed);
    log.change = ZMQNET_CHANGE_AWAY; /* this reason may hide an uncommitted configuration */
    assert_false(view_of(log).is_committed);
    log.last_index = 10;
    assert_true(view_of(log).is_committed);
    log.change = ZMQNET_CHANGE_UNCOMMITTED;
    assert_false(view_of(log).is_committed);
    log.change = ZMQNET_CHANGE_UNKNOWN;
    assert_true(!view_of(log).is_committed && view_of(log).leader == -1);
    log = healthy();
    log.leader = "m1";
    assert_true(!view_of(log).is_committed && view_of(log).leader == -1);
}

/* ---- the view ---- */

TEST(only_a_machine_in_our_epoch_counts_as_having_answered)
{
    const struct zn_lineage theirs[] = {
        lineage("ab", 10),
        lineage("ab", 11),
        lineage("ab", 9),
        lineage("a", 10),
        lineage("abc", 10),
        lineage("ac", 10),
        {0},
    };
    json_t *reports = parse_json("[{'name': 'seats'}]");
    begin("ddddddd");
    document.lineage = theirs[0];
    for (size_t i = 0; i < 7; i++)
        zn_view_add(&view, &document, i, &theirs[i], reports);
    assert_int_equal(view.answered, 0x7);
    assert_int_equal(view.current, 0x3);
    assert_int_equal(view.logs[0].intact, 0x7);
    json_decref(reports);
}

/* Asserts that the report of m0 describes the log, whether it arrives before or after that of m1. */
static void assert_m0_wins(struct zmqnet_raft_status of_m0, struct zmqnet_raft_status of_m1)
{
    const struct zmqnet_raft_status *logs[] = {&of_m0, &of_m1};
    of_m0.version = 7;
    for (size_t first = 0; first < 2; first++) {
        begin("ddwod");
        add_status(first, logs[first]);
        add_status(1 - first, logs[1 - first]);
        assert_int_equal(view.logs[0].version, 7);
        assert_int_equal(view.logs[0].term, of_m0.term);
        assert_int_equal(view.logs[0].leader, of_m0.leader[0] ? 0 : -1);
        assert_int_equal(view.logs[0].caught_up, 0x3);
    }
}

TEST(the_leader_or_else_the_latest_term_describes_a_log)
{
    struct zmqnet_raft_status leader = healthy(), other = healthy(), leaderless = healthy();
    assert_m0_wins(leader, other);
    other.leader = "m1";
    other.term = 4;
    assert_m0_wins(leader, other);
    leaderless.leader = other.leader = "";
    assert_m0_wins(leaderless, other);
    other.term = 6;
    assert_m0_wins(leader, other);
    other.members_n = 0; /* it has left the log */
    assert_m0_wins(leaderless, other);
    other.term = 0;
    assert_m0_wins(leaderless, other);
}

TEST(invalid_reports_are_ignored)
{
    begin("dd");
    add(0, parse_json("[1, {}, {'name': 'a b'}, {'name': 'a', 'term': -1, 'leads': true},"
                      " {'name': 'b', 'term': 1, 'program': 'a b', 'members': {'m1': 1}}]"));
    add(1, parse_json("{'name': 'c'}"));
    assert_int_equal(view.answered, 0x3);
    assert_int_equal(view.logs_n, 2);
    assert_true(view.logs[0].term == 0 && view.logs[0].leader == -1);
    assert_true(view.logs[1].members == 0 && view.logs[1].program[0] == '\0');
}

/* The system log counts towards the limit of a node, and is reported last. */
TEST(the_view_holds_all_logs_of_a_node_and_ignores_further_logs)
{
    struct zmqnet_raft_status log = healthy();
    char name[ZN_NAME_MAX + 1];
    begin("d");
    log.name = name;
    for (size_t i = 0; i < 2 * ZN_RAFT_LOGS_MAX; i++) {
        write_longest_name(name, i);
        if (i == ZN_RAFT_LOGS_MAX - 1)
            stpcpy(name, ZN_SYSTEM_LOG);
        add_status(0, &log);
    }
    assert_non_null(zn_view_find(&view, ZN_SYSTEM_LOG));
    assert_int_equal(view.logs_n, ZN_RAFT_LOGS_MAX);
}

TEST(half_of_the_voters_are_no_majority)
{
    assert_false(zn_is_majority(0, 0));
    assert_true(zn_is_majority(0x1, 0x1));
    assert_false(zn_is_majority(0xfd, 0x3));
    assert_true(zn_is_majority(0x5, 0x7));
    assert_false(zn_is_majority(0x3, 0xf));
}

TEST(every_bootstrapped_log_needs_a_majority_and_a_leader)
{
    view = (struct zn_cluster_view){.answered = 0x3, .logs_n = 1, .logs = {{.leader = -1}}};
    assert_true(zn_view_has_majorities(&view) && !zn_view_has_leaders(&view));
    view.logs[view.logs_n++] = (struct zn_log_view){.term = 1, .voters = 0x7, .leader = 0};
    assert_true(zn_view_has_majorities(&view) && zn_view_has_leaders(&view));
    view.logs[view.logs_n++] = (struct zn_log_view){.term = 1, .voters = 0x7, .leader = -1};
    assert_true(zn_view_has_majorities(&view) && !zn_view_has_leaders(&view));
    view.logs[2] = (struct zn_log_view){.term = 1, .voters = 0xf, .leader = 1};
    assert_true(!zn_view_has_majorities(&view) && !zn_view_has_leaders(&view));
}

/* ---- what a recovery may lose ---- */

static bool has_all_writes(uint64_t voters, size_t self)
{
    const struct zn_log_view log = {.voters = voters, .intact = zn_machine_bit(self)};
    return zn_view_has_all_writes(&document, &log, self);
}

TEST(each_of_one_or_two_voters_has_all_writes)
{
    begin("d");
    assert_true(has_all_writes(0x1, 0));
    begin("ddon");
    assert_true(has_all_writes(0x3, 0) && has_all_writes(0x3, 1));
    assert_false(has_all_writes(0x3, 2) || has_all_writes(0x3, 3));
    assert_false(zn_view_has_all_writes(&document, &(struct zn_log_view){.voters = 0x3}, 0));
}

TEST(one_of_three_voters_may_lack_writes)
{
    begin("ddd");
    assert_false(has_all_writes(0x7, 0));
    begin("ddw");
    assert_false(has_all_writes(0x7, 0) || has_all_writes(0x7, 2));
}

TEST(voters_that_were_removed_while_the_log_did_not_run_count)
{
    struct zmqnet_raft_status log = healthy(); /* m0, m1 and m2 vote */
    log.members_n = 1;                         /* a status lists only the machines that remain */
    begin("d");
    add(0, json_pack("[o]", zn_view_write_report("m0", &log, 9, 1)));
    assert_true(zn_view_has_all_writes(&document, &view.logs[0], 0));
    add(0, json_pack("[o]", zn_view_write_report("m0", &log, 9, 3)));
    assert_false(zn_view_has_all_writes(&document, &view.logs[0], 0));
}

TEST(a_change_of_voters_that_the_survivor_may_have_missed_counts)
{
    begin("ddd");
    assert_false(has_all_writes(0x3, 0));
    document.machines[2].phase = ZN_MACHINE_JOINING;
    assert_true(has_all_writes(0x3, 0));
    document.machines[2].phase = ZN_MACHINE_LEAVING;
    assert_false(has_all_writes(0x3, 0));
    begin("ddw");
    assert_false(has_all_writes(0x3, 0));
    begin("dd");
    assert_false(has_all_writes(0x1, 1)); /* it has no vote yet */
    document.machines[1].phase = ZN_MACHINE_LEAVING;
    assert_true(has_all_writes(0x3, 0));
    assert_false(has_all_writes(0x3, 1));
}

/* ---- clones ---- */

TEST(every_combination_of_facts_about_a_notice_has_its_verdict)
{
    /* A letter for each combination of is_linked (1), is_rejected (2) and has_duplicate (4). */
    static const char *const verdicts[] = {
        [ZN_NEWS_NONE] = "iiiiiiii",    [ZN_NEWS_DOCUMENT] = "iiiiiiii",
        [ZN_NEWS_REMOVED] = "oooodddd", [ZN_NEWS_SUPERSEDED] = "odrrrrrr",
        [ZN_NEWS_SPLIT] = "iiiiiiii",
    };
    static const char letters[] = {[ZN_NOTICE_IGNORE] = 'i',
                                   [ZN_NOTICE_OBEY] = 'o',
                                   [ZN_NOTICE_DEFER] = 'd',
                                   [ZN_NOTICE_REJECT] = 'r'};
    for (enum zn_news news = ZN_NEWS_NONE; news <= ZN_NEWS_SPLIT; news++) {
        char found[9] = "";
        for (unsigned bits = 0; bits < 8; bits++)
            found[bits] = letters[zn_view_weigh_notice((struct zn_notice_facts){
                news, .is_linked = bits & 1, .is_rejected = bits & 2, .has_duplicate = bits & 4})];
        assert_string_equal(found, verdicts[news]);
    }
}

TEST(all_recoveries_of_a_clone_belong_to_one_branch)
{
    const struct zn_lineage ours = {7, {1, 2}, 2, 5}, once = {7, {1, 2, 3}, 3, 6};
    const struct zn_lineage twice = {7, {1, 2, 3, 4}, 4, 7}, sibling = {7, {1, 9}, 2, 5};
    assert_int_equal(zn_view_branch(&once, &ours), 3);
    assert_int_equal(zn_view_branch(&twice, &ours), 3);
    assert_int_equal(zn_view_branch(&twice, &once), 4); /* for a machine that joined the clone */
    assert_int_equal(zn_view_branch(&ours, &ours), 0);
    assert_int_equal(zn_view_branch(&ours, &once), 0);
    assert_int_equal(zn_view_branch(&sibling, &ours), 0);
}

TEST(a_full_list_of_rejected_epochs_takes_only_own_rejections)
{
    struct zn_rejected_epochs own = {}, other = {};
    assert_false(zn_rejected_add(&own, 0) || zn_rejected_merge(&own, nullptr));
    for (uint64_t epoch = 1; epoch <= ZN_REJECTED_EPOCHS_MAX + 1; epoch++)
        assert_true(zn_rejected_add(&own, epoch));
    assert_false(zn_rejected_has(&own, 1) || zn_rejected_add(&own, 2));
    assert_true(zn_rejected_has(&own, ZN_REJECTED_EPOCHS_MAX + 1));

    json_t *epochs = zn_rejected_to_json(&own);
    assert_true(zn_rejected_add(&other, 1) && zn_rejected_merge(&other, epochs));
    assert_true(zn_rejected_has(&other, 1) && zn_rejected_has(&other, ZN_REJECTED_EPOCHS_MAX));
    assert_false(zn_rejected_merge(&other, epochs));
    json_decref(epochs);
}
