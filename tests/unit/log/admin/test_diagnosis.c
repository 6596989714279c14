/* SPDX-License-Identifier: MIT */
/* The rules of the diagnosis that tests with real processes cannot check: those that depend on how
 * long something has lasted, or on a moment that passes. */
#include "unit.h"

#include <arpa/inet.h>
#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/units.h"
#include "log/admin/diagnosis.h"
#include "log/admin/findings.h"
#include "log/admin/limits.h"
#include "mesh/peers/peers.h"
#include "mesh/wire/status_fields.h"

#define MACHINES 5
#define LOGS ZN_RAFT_LOGS_MAX

enum { ALPHA, BRAVO, CHARLIE, DELTA, ECHO };
static const char *const names[MACHINES] = {"alpha", "bravo", "charlie", "delta", "echo"};

/* A cluster in which everything works, and alpha leads. A test then changes it. */
static struct {
    size_t n;
    zmqnet_peers *peers;
    struct zn_survey survey;
    zmqnet_status statuses[MACHINES];
    struct zmqnet_peer_status links[MACHINES][MACHINES];
    struct zmqnet_raft_status logs[MACHINES][LOGS];
    struct zmqnet_raft_member members[MACHINES];
    char log_names[LOGS][8];
    zmqnet_health *health;
} c;

static void end(void)
{
    zmqnet_health_free(&c.health);
    zmqnet_peers_free(&c.peers);
}

static void begin(size_t n, size_t logs_n)
{
    char text[512] = "{\"replicas\":[";
    end();
    memset(&c, 0, sizeof c);
    for (size_t i = 0; i < n; i++)
        snprintf(text + strlen(text), sizeof text - strlen(text),
                 "{\"name\":\"%s\",\"address\":\"127.0.0.1:%zu\"}%s", names[i], 3264 + i,
                 i + 1 < n ? "," : "]}");
    assert_int_equal(zmqnet_peers_parse(text, strlen(text), &c.peers, NULL, 0, NULL), 0);
    c.n = c.survey.n = n;
    c.survey.peers = c.peers;
    for (size_t i = 0; i < n; i++) {
        c.members[i] = (struct zmqnet_raft_member){.name = names[i], .role = ZMQNET_ROLE_MEMBER};
        for (size_t k = 0; k < n; k++)
            c.links[i][k] = (struct zmqnet_peer_status){
                .name = names[k],
                .endpoint = "tcp://127.0.0.1:1",
                .state = i == k ? ZMQNET_STATE_SELF : ZMQNET_STATE_UP,
            };
        for (size_t k = 0; k < logs_n; k++) {
            snprintf(c.log_names[k], sizeof c.log_names[k], "log%u", (uint8_t)k);
            c.logs[i][k] = (struct zmqnet_raft_status){.name = c.log_names[k],
                                                       .leader = "alpha",
                                                       .term = 1,
                                                       .ready = true,
                                                       .members = c.members,
                                                       .members_n = n};
            zn_status_default_strings(&c.logs[i][k]);
        }
        c.statuses[i] = (zmqnet_status){.name = names[i],
                                        .peers_hash = zmqnet_peers_hash(c.peers),
                                        .unlisted = "",
                                        .peers = c.links[i],
                                        .peers_n = n,
                                        .logs = c.logs[i],
                                        .logs_n = logs_n};
        c.survey.asked[i] = (struct zn_survey_answer){.name = names[i], .status = &c.statuses[i]};
    }
}

static void stop_machine(int machine, uint32_t seconds_ago)
{
    c.survey.asked[machine].status = NULL;
    c.survey.asked[machine].cause = ZMQNET_CAUSE_REFUSED;
    for (size_t i = 0; i < c.n; i++) {
        c.links[i][machine].state = ZMQNET_STATE_DOWN;
        c.links[i][machine].since_us = seconds_ago * ZN_SECOND;
    }
}

static void lose_leader(uint32_t seconds_ago)
{
    for (size_t i = 0; i < c.n; i++) {
        c.logs[i][0].leader = "";
        c.logs[i][0].ready = false;
        c.logs[i][0].waiting_s = seconds_ago;
    }
}

/* A replica to which a test gives no condition is treated as one of 0.5.0. */
static void derive_conditions(void)
{
    for (size_t i = 0; i < c.n; i++)
        zn_condition_derive(&c.statuses[i]);
}

static void clear_conditions(void)
{
    for (size_t i = 0; i < c.n; i++)
        for (size_t k = 0; k < LOGS; k++)
            c.logs[i][k].condition = c.logs[i][k].can = c.logs[i][k].condition_s = 0;
}

/* Lasts until the next diagnosis. */
static void give_cause(int machine, enum zn_condition_cause cause, uint32_t seconds_ago)
{
    struct zn_condition condition = {.can = ZN_CAN_ALL};
    zn_condition_add(&condition, cause);
    zn_condition_put(&c.logs[machine][0], condition);
    c.logs[machine][0].condition_s = seconds_ago;
}

/* Returns the codes of the report, each with a "!" if it needs a person. */
static const char *diagnose(const char *log)
{
    static char codes[ZN_HEALTH_PROBLEMS_MAX * 32];
    char *at = codes;
    *at = '\0';
    zmqnet_health_free(&c.health);
    derive_conditions();
    assert_int_equal(zn_diagnose(&c.survey, log, &c.health), 0);
    clear_conditions();
    for (size_t i = 0; i < c.health->problems_n; i++) {
        const struct zmqnet_problem *p = zmqnet_health_problem(c.health, i);
        at += snprintf(at, 32, "%s%s%s", i ? " " : "", zmqnet_problem_name(p->code),
                       p->needs_person ? "!" : "");
    }
    return codes;
}

TEST(a_machine_that_stays_down_needs_a_person)
{
    begin(3, 1);
    stop_machine(BRAVO, ZN_HEALTH_PATIENCE_S - 1);
    assert_string_equal(diagnose(NULL), "machine_down");
    assert_false(c.health->needs_person);
    stop_machine(BRAVO, ZN_HEALTH_PATIENCE_S);
    assert_string_equal(diagnose(NULL), "machine_down!");
    assert_true(c.health->needs_person);
    end();
}

TEST(a_cluster_without_logs_cannot_replace_a_voter_that_its_majority_needs)
{
    begin(4, 0);
    c.peers->managed.is_on = true;
    stop_machine(BRAVO, ZN_HEALTH_PATIENCE_S);
    assert_non_null(strstr(diagnose(NULL), "machine_down!"));
    assert_int_equal(zmqnet_health_problem(c.health, 0)->fallback, ZMQNET_ACTION_REPLACE);
    c.peers->replicas[CHARLIE].shown.role = ZMQNET_ROLE_OBSERVER;
    c.peers->replicas[DELTA].shown.role = ZMQNET_ROLE_OBSERVER;
    assert_non_null(strstr(diagnose(NULL), "machine_down!"));
    assert_int_equal(c.health->verdict, ZMQNET_VERDICT_DEGRADED);
    assert_int_equal(zmqnet_health_problem(c.health, 0)->fallback, ZMQNET_ACTION_RECOVER);
    end();
}

TEST(an_election_that_does_not_end_needs_a_person)
{
    begin(3, 1);
    lose_leader(ZN_HEALTH_PATIENCE_S - 1);
    assert_string_equal(diagnose(NULL), "no_leader");
    lose_leader(ZN_HEALTH_PATIENCE_S);
    assert_string_equal(diagnose(NULL), "no_leader!");
    end();
}

TEST(followers_that_name_a_dead_leader_have_none)
{
    begin(3, 1);
    stop_machine(ALPHA, 1);
    assert_string_equal(diagnose(NULL), "no_leader machine_down!");
    assert_false(zmqnet_health_member(c.health, ALPHA)->is_leader);
    end();
}

TEST(members_that_are_just_joining_have_lost_nothing)
{
    begin(3, 1);
    lose_leader(0);
    c.logs[BRAVO][0].recovering = c.logs[CHARLIE][0].recovering = true;
    assert_string_equal(diagnose(NULL), "no_leader");
    lose_leader(5);
    assert_string_equal(diagnose(NULL), "majority_lost!");
    end();
}

TEST(learners_are_no_lost_majority)
{
    begin(5, 1);
    lose_leader(5);
    for (int i = CHARLIE; i <= ECHO; i++) {
        c.members[i].role = ZMQNET_ROLE_LEARNER;
        c.logs[i][0].recovering = true;
    }
    assert_string_equal(diagnose(NULL), "no_leader");
    end();
}

static void set_functions(int machine, const struct zmqnet_function_status *functions, size_t n)
{
    c.logs[machine][0].uses_core = true;
    c.logs[machine][0].functions = functions;
    c.logs[machine][0].functions_n = n;
}

static const char *first_remedy(void) { return zmqnet_health_problem(c.health, 0)->remedy; }

TEST(failing_work_needs_a_person_if_it_is_suspended_or_periodic)
{
    struct zmqnet_function_status function = {.kind = "task", .name = "charge", .pending = 9};
    begin(3, 1);
    for (int i = ALPHA; i <= CHARLIE; i++)
        set_functions(i, &function, 1);
    assert_string_equal(diagnose(NULL), "");
    function.failing = 2;
    assert_string_equal(diagnose(NULL), "work_failing");
    assert_non_null(strstr(first_remedy(), "2 (task charge)"));
    function.kind = "periodic";
    assert_string_equal(diagnose(NULL), "work_failing!");
    function = (struct zmqnet_function_status){.kind = "timer", .name = "ring", .suspended = 1};
    assert_string_equal(diagnose(NULL), "work_failing!");
    assert_int_equal(c.health->verdict, ZMQNET_VERDICT_DEGRADED);
    assert_true(zn_findings_allow_deploy(c.health));
    stop_machine(CHARLIE, 1);
    assert_string_equal(diagnose(NULL), "machine_down work_failing!");
    assert_false(zn_findings_allow_deploy(c.health));
    end();
}

TEST(stored_work_is_judged_by_the_leader_and_attempts_by_each_machine)
{
    struct zmqnet_function_status function = {
        .kind = "task", .name = "charge", .failing = 1, .waiting = 1, .overdue = 1};
    begin(3, 1);
    set_functions(BRAVO, &function, 1);
    assert_string_equal(diagnose(NULL), "task_overdue");
    assert_string_equal(zmqnet_health_problem(c.health, 0)->machine, "bravo");
    function.late_us = 60 * ZN_SECOND;
    assert_string_equal(diagnose(NULL), "task_overdue!");
    function.late_us = 0;
    set_functions(ALPHA, &function, 1);
    assert_string_equal(diagnose(NULL), "work_failing task_overdue task_overdue work_waiting");
    assert_true(zn_findings_allow_deploy(c.health));
    function.failing = function.overdue = 0;
    assert_string_equal(diagnose(NULL), "work_waiting");
    assert_int_equal(c.health->verdict, ZMQNET_VERDICT_HEALTHY);

    function.failing = 1;
    stop_machine(ALPHA, 1);
    assert_string_equal(diagnose(NULL), "no_leader machine_down! work_failing");
    end();
}

/* ---- releases ---- */

static void set_standings(const char *alpha, const char *bravo, const char *charlie)
{
    const char *standings[] = {alpha, bravo, charlie};
    for (size_t i = 0; i < 3; i++) {
        struct zmqnet_raft_status *log = &c.logs[i][0];
        bool executes = strcmp(standings[i], "executing") == 0;
        log->uses_core = true;
        log->standing = standings[i];
        log->standing_reason = executes ? "" : "the reason";
        log->data_version = 1;
        log->change = ZMQNET_CHANGE_COMPLETE;
        log->ready = executes || (strcmp(standings[i], "outdated") == 0 && c.logs[ALPHA][0].ready &&
                                  i != ALPHA);
        log->waiting_s = log->ready ? 0 : ZN_HEALTH_PATIENCE_S;
    }
}

static bool is_deploy_step_complete(void)
{
    char why[ZN_SURVEY_TEXT_MAX];
    struct zn_fragile_log fragile;
    derive_conditions();
    bool is_complete =
        zn_survey_is_complete(&c.survey, why) && zn_survey_tolerates_failure(&c.survey, &fragile);
    clear_conditions();
    return is_complete;
}

TEST(a_long_migration_shows_its_progress_and_needs_no_person)
{
    begin(3, 1);
    set_standings("migrating", "executing", "executing");
    c.logs[ALPHA][0].migration = 7;
    c.logs[ALPHA][0].migration_rows = 1234;
    assert_string_equal(diagnose(NULL), "migrating");
    assert_int_equal(c.health->verdict, ZMQNET_VERDICT_UNAVAILABLE);
    assert_non_null(strstr(c.health->summary, "migration 7, 1234 records"));
    assert_false(is_deploy_step_complete());
    set_standings("migrating", "waiting", "waiting");
    assert_string_equal(diagnose(NULL), "migrating starting starting");
    end();
}

TEST(a_failed_release_stops_writes_only_if_no_member_executes)
{
    begin(3, 1);
    set_standings("executing", "failed", "executing");
    assert_string_equal(diagnose(NULL), "migration_failed!");
    assert_int_equal(c.health->verdict, ZMQNET_VERDICT_DEGRADED);
    assert_int_equal(c.health->may_fail_n, 1);
    assert_true(zn_findings_allow_deploy(c.health));
    assert_non_null(strstr(zmqnet_health_problem(c.health, 0)->remedy, "the reason"));
    set_standings("executing", "failed", "refused");
    assert_string_equal(diagnose(NULL), "migration_failed! release_refused!");
    assert_int_equal(c.health->may_fail_n, 0);
    set_standings("failed", "failed", "refused");
    assert_string_equal(diagnose(NULL),
                        "no_release! migration_failed! migration_failed! release_refused!");
    assert_false(zn_findings_allow_deploy(c.health));
    end();
}

TEST(a_failed_release_stops_its_own_deploy_but_not_the_next_one)
{
    begin(3, 1);
    set_standings("executing", "failed", "executing");
    c.statuses[ALPHA].uptime_us = c.statuses[CHARLIE].uptime_us = 100 * ZN_SECOND;
    c.statuses[BRAVO].uptime_us = 10 * ZN_SECOND;
    assert_false(is_deploy_step_complete());
    c.statuses[CHARLIE].uptime_us = ZN_SECOND;
    assert_true(is_deploy_step_complete());
    set_standings("executing", "failed", "failed");
    assert_false(is_deploy_step_complete());
    end();
}

TEST(an_outdated_release_degrades_but_blocks_no_deploy_while_the_leader_executes)
{
    begin(3, 1);
    set_standings("executing", "outdated", "outdated");
    assert_string_equal(diagnose(NULL), "upgrade_pending upgrade_pending");
    assert_int_equal(c.health->verdict, ZMQNET_VERDICT_DEGRADED);
    assert_int_equal(c.health->may_fail_n, 0);
    assert_true(is_deploy_step_complete() && zn_findings_allow_deploy(c.health));
    c.logs[BRAVO][0].ready = false;
    c.logs[BRAVO][0].commit_index = 9;
    assert_string_equal(diagnose(NULL), "upgrade_pending upgrade_pending catching_up");
    set_standings("outdated", "outdated", "outdated");
    stop_machine(CHARLIE, 1);
    assert_string_equal(diagnose(NULL),
                        "no_release! machine_down! upgrade_pending! upgrade_pending!");
    end();
}

TEST(a_release_that_is_not_accepted_yet_is_starting_once_it_has_caught_up)
{
    begin(3, 1);
    set_standings("executing", "indexing", "starting");
    assert_string_equal(diagnose(NULL), "starting starting");
    c.logs[CHARLIE][0].commit_index = 9;
    assert_string_equal(diagnose(NULL), "catching_up starting");
    set_standings("indexing", "indexing", "indexing");
    assert_string_equal(diagnose(NULL), "not_serving starting starting starting");
    set_standings("waiting", "waiting", "waiting");
    assert_string_equal(diagnose(NULL), "not_serving! starting starting starting");
    end();
}

TEST(an_election_needs_no_person_because_a_release_has_failed_long_ago)
{
    begin(3, 1);
    set_standings("executing", "failed", "executing");
    lose_leader(1);
    c.logs[BRAVO][0].waiting_s = 3600;
    assert_string_equal(diagnose(NULL), "no_leader migration_failed!");
    end();
}

TEST(long_names_of_functions_do_not_displace_the_remedy)
{
    static struct zmqnet_function_status functions[10];
    static char name[256], log[ZN_NAME_MAX + 1];
    memset(name, 'f', sizeof name - 1);
    memset(log, 'l', sizeof log - 1);
    for (size_t i = 0; i < 10; i++)
        functions[i] = (struct zmqnet_function_status){.kind = "periodic",
                                                       .name = name,
                                                       .failing = UINT64_MAX / 2 + 1,
                                                       .suspended = UINT64_MAX};
    begin(1, 1);
    c.logs[ALPHA][0].name = log;
    set_functions(ALPHA, functions, 10);
    assert_string_equal(diagnose(NULL), "work_failing!");
    assert_non_null(strstr(first_remedy(), " --all"));
    end();
}

TEST(the_time_of_a_service_is_reset_and_not_restored)
{
    begin(1, 1);
    c.logs[ALPHA][0].time_ahead_s = ZN_HEALTH_PATIENCE_S - 1;
    assert_string_equal(diagnose(NULL), "time_stopped");
    assert_null(strstr(first_remedy(), "reset-clock"));
    set_functions(ALPHA, NULL, 0);
    c.logs[ALPHA][0].time_ahead_s = ZN_HEALTH_PATIENCE_S;
    assert_string_equal(diagnose(NULL), "time_stopped!");
    assert_non_null(strstr(first_remedy(), "zmqnet reset-clock"));
    assert_null(strstr(first_remedy(), "backup"));
    end();
}

TEST(a_long_replay_needs_nobody)
{
    begin(1, 1);
    c.logs[ALPHA][0].ready = false;
    c.logs[ALPHA][0].waiting_s = 3600;
    c.logs[ALPHA][0].commit_index = 1000;
    assert_string_equal(diagnose(NULL), "not_serving");
    c.logs[ALPHA][0].applied_index = 1000;
    assert_string_equal(diagnose(NULL), "not_serving!");
    end();
}

TEST(only_ready_voters_with_room_may_fail)
{
    begin(5, 1);
    diagnose(NULL);
    assert_int_equal(c.health->may_fail_n, 2);
    c.logs[BRAVO][0].ready = false;
    assert_string_equal(diagnose(NULL), "catching_up");
    assert_int_equal(c.health->may_fail_n, 1);
    c.logs[DELTA][0].short_of_space = true;
    assert_string_equal(diagnose(NULL), "disk_full! catching_up");
    assert_int_equal(c.health->may_fail_n, 0);

    begin(5, 1);
    c.members[DELTA].role = c.members[ECHO].role = ZMQNET_ROLE_OBSERVER;
    c.members[CHARLIE].role = ZMQNET_ROLE_WITNESS;
    diagnose(NULL);
    assert_int_equal(c.health->may_fail_n, 1);
    c.logs[ALPHA][0].one_disk = true;
    assert_string_equal(diagnose(NULL), "one_copy");
    assert_int_equal(c.health->may_fail_n, 0);
    end();
}

TEST(a_replica_that_was_not_asked_is_judged_by_its_connections)
{
    begin(3, 1);
    c.survey.n = 1;
    assert_string_equal(diagnose(NULL), "");
    c.links[ALPHA][CHARLIE].state = ZMQNET_STATE_DOWN;
    assert_string_equal(diagnose(NULL), "machine_down");
    end();
}

TEST(a_report_can_be_about_one_log)
{
    begin(3, 2);
    lose_leader(0);
    assert_string_equal(diagnose(NULL), "no_leader");
    assert_string_equal(zmqnet_health_problem(c.health, 0)->log, "log0");
    assert_string_equal(diagnose("log1"), "");
    assert_string_equal(diagnose("other"),
                        "no_majority! log_not_open! log_not_open! log_not_open!");
    end();
}

TEST(a_disk_that_all_logs_share_is_one_problem)
{
    begin(3, LOGS);
    for (size_t k = 0; k < LOGS; k++)
        c.logs[BRAVO][k].disk_error = EIO;
    assert_string_equal(diagnose(NULL), "disk_failed!");
    assert_string_equal(zmqnet_health_problem(c.health, 0)->log, "");
    assert_string_equal(zmqnet_health_problem(c.health, 0)->machine, "bravo");
    end();
}

TEST(disks_that_have_overflowed_are_not_reported_as_lost_machines)
{
    begin(1, 1);
    c.logs[ALPHA][0].disk_error = ENOSPC;
    assert_string_equal(diagnose(NULL), "no_space! disk_failed!");
    c.logs[ALPHA][0].disk_error = EIO;
    assert_string_equal(diagnose(NULL), "no_majority! disk_failed!");
    assert_null(strstr(zmqnet_health_problem(c.health, 0)->remedy, "other machines"));

    begin(3, 1);
    c.logs[ALPHA][0].disk_error = c.logs[BRAVO][0].disk_error = ENOSPC;
    assert_string_equal(diagnose(NULL), "no_space! disk_failed! disk_failed!");
    stop_machine(CHARLIE, 1);
    assert_memory_equal(diagnose(NULL), "no_majority!", 12);
    end();
}

TEST(a_late_backup_is_blamed_on_the_disk_only_if_the_replica_is_ready)
{
    begin(1, 1);
    c.logs[ALPHA][0].backup_overdue = true;
    assert_string_equal(diagnose(NULL), "backup_overdue!");
    assert_non_null(strstr(zmqnet_health_problem(c.health, 0)->remedy, "disk"));
    lose_leader(1);
    assert_string_equal(diagnose(NULL), "no_leader backup_overdue!");
    assert_null(strstr(zmqnet_health_problem(c.health, 1)->remedy, "disk"));
    end();
}

TEST(a_full_report_keeps_the_most_important_problems)
{
    begin(5, LOGS);
    for (size_t i = 0; i < 5; i++)
        for (size_t k = 0; k < LOGS; k++)
            c.logs[i][k].problem = c.log_names[k];
    for (size_t i = 0; i < 5; i++)
        c.logs[i][LOGS - 1].short_of_space = true;
    assert_memory_equal(diagnose(NULL), "no_space! program!", 18);
    assert_int_equal(c.health->problems_n, ZN_HEALTH_PROBLEMS_MAX);
    assert_null(zmqnet_health_problem(c.health, ZN_HEALTH_PROBLEMS_MAX));
    end();
}

TEST(a_suspended_query_does_not_block_the_deploy_of_its_correction)
{
    begin(3, 1);
    c.logs[ALPHA][0].change = ZMQNET_CHANGE_COMPLETE;
    c.logs[BRAVO][0].problem = "the query is suspended";
    c.logs[BRAVO][0].problem_code = ZMQNET_PROBLEM_QUERY_SUSPENDED;
    assert_string_equal(diagnose(NULL), "query_suspended!");
    assert_true(is_deploy_step_complete());
    c.logs[BRAVO][0].problem_code = ZMQNET_PROBLEM_PROGRAM;
    assert_string_equal(diagnose(NULL), "program!");
    assert_false(is_deploy_step_complete());
    end();
}

TEST(a_half_finished_upgrade_needs_a_person_after_some_minutes)
{
    begin(3, 1);
    give_cause(BRAVO, ZN_CONDITION_OUTDATED, ZN_UPGRADE_PATIENCE_S - 1);
    assert_string_equal(diagnose(NULL), "upgrade_pending");
    give_cause(BRAVO, ZN_CONDITION_OUTDATED, ZN_UPGRADE_PATIENCE_S);
    assert_string_equal(diagnose(NULL), "upgrade_pending!");
    assert_int_equal(zmqnet_health_problem(c.health, 0)->action, ZMQNET_ACTION_UPGRADE);

    /* A hand-written state machine has no such cause, so the uptime of the new program counts. */
    c.logs[ALPHA][0].outdated = "bravo";
    c.logs[ALPHA][0].announced_version = 2;
    c.statuses[BRAVO].uptime_us = 1000 * ZN_SECOND;
    assert_string_equal(diagnose(NULL), "upgrade_pending");
    c.statuses[ALPHA].uptime_us = ZN_UPGRADE_PATIENCE_S * ZN_SECOND;
    assert_string_equal(diagnose(NULL), "upgrade_pending!");
    end();
}

TEST(an_upgrade_waits_for_the_machine_that_is_down)
{
    begin(3, 1);
    stop_machine(CHARLIE, 1);
    give_cause(BRAVO, ZN_CONDITION_OUTDATED, 1);
    assert_string_equal(diagnose(NULL), "machine_down upgrade_pending");
    assert_non_null(strstr(zmqnet_health_problem(c.health, 1)->remedy, "or replace charlie"));
    end();
}

TEST(writes_stop_during_an_import_although_every_replica_is_ready)
{
    begin(3, 1);
    give_cause(CHARLIE, ZN_CONDITION_IMPORTING, 0);
    assert_true(c.logs[CHARLIE][0].ready);
    assert_string_equal(diagnose(NULL), "not_serving! program!");
    assert_int_equal(zmqnet_health_problem(c.health, 1)->action, ZMQNET_ACTION_REPEAT_IMPORT);
    end();
}

TEST(a_halted_replica_is_no_part_of_a_majority)
{
    begin(3, 1);
    lose_leader(1);
    give_cause(BRAVO, ZN_CONDITION_HALTED, 1);
    give_cause(CHARLIE, ZN_CONDITION_HALTED, 1);
    assert_string_equal(diagnose(NULL), "no_majority! machine_blocked! machine_blocked!");
    end();
}

TEST(a_lost_machine_is_replaced_only_while_a_majority_works)
{
    begin(3, 1);
    stop_machine(BRAVO, 60);
    diagnose(NULL);
    assert_int_equal(zmqnet_health_problem(c.health, 0)->action, ZMQNET_ACTION_START);
    assert_int_equal(zmqnet_health_problem(c.health, 0)->fallback, ZMQNET_ACTION_REPLACE);
    stop_machine(CHARLIE, 60);
    assert_string_equal(diagnose(NULL), "no_majority! machine_down! machine_down!");
    assert_int_equal(zmqnet_health_problem(c.health, 0)->fallback, ZMQNET_ACTION_RECOVER);
    assert_int_equal(zmqnet_health_problem(c.health, 1)->fallback, ZMQNET_ACTION_NONE);
    end();
}

static void assert_lacks(const char *text, const char *const *words)
{
    for (; *words; words++)
        if (strstr(text, *words))
            fail_msg("\"%s\" is in: %s", *words, text);
}

static void assert_report_fits(bool is_managed)
{
    static const char *const technical[] = {"`", "zmqnet", "option", "entry", "director", NULL};
    static const char *const of_peers_file[] = {"peers file",    "`replace`",   "`restore`",
                                                "zmqnet reload", "zmqnet keys", NULL};
    static const char *const of_cluster[] = {"cluster remove", "cluster recover", "cluster meet",
                                             "cluster join",   "old-copies",      NULL};
    c.peers->managed.is_on = is_managed;
    diagnose(NULL);
    for (size_t i = 0; i < c.health->problems_n; i++) {
        const struct zmqnet_problem *problem = zmqnet_health_problem(c.health, i);
        assert_lacks(problem->text, technical);
        assert_lacks(problem->remedy, is_managed ? of_peers_file : of_cluster);
        assert_int_not_equal(problem->action,
                             is_managed ? ZMQNET_ACTION_RELOAD : ZMQNET_ACTION_MEET);
    }
}

TEST(every_remedy_fits_the_kind_of_cluster_and_every_text_fits_a_customer)
{
    for (int kind = 0; kind < 2; kind++) {
        for (int failed_n = 1; failed_n <= 3; failed_n++) {
            ZN_EACH_CAUSE (cause, ~zn_condition_causes_of(ZN_CLASS_MACHINE)) {
                begin(3, 1);
                for (int machine = CHARLIE; machine > CHARLIE - failed_n; machine--) {
                    give_cause(machine, cause, 600);
                    c.logs[machine][0].diverged_index = 7;
                }
                assert_report_fits(kind);
            }
            for (enum zmqnet_cause cause = 0; cause < 64; cause++) {
                if (kind && cause == ZMQNET_CAUSE_STRANGER) /* a managed cluster has keys */
                    continue;
                begin(3, 1);
                for (int machine = CHARLIE; machine > CHARLIE - failed_n; machine--) {
                    stop_machine(machine, 600);
                    c.survey.asked[machine].cause = cause;
                }
                assert_report_fits(kind);
            }
        }
    }
    end();
}

TEST(the_call_checks_its_arguments_and_needs_no_started_client)
{
    zmqnet_node *client;
    begin(1, 0);
    assert_int_equal(zmqnet_open(&client, c.peers, NULL, NULL), 0);
    assert_int_equal(zmqnet_health_get(client, NULL, 0, NULL), ZMQNET_EINVAL);
    assert_int_equal(zmqnet_health_get(client, "a b", 0, &c.health), ZMQNET_EINVAL);
    assert_int_equal(zmqnet_health_get(client, NULL, UINT32_MAX, &c.health), ZMQNET_EINVAL);
    assert_int_equal(zmqnet_health_get(client, NULL, 1, &c.health), 0);
    assert_int_equal(c.health->members_n, 1);
    zmqnet_health_free(&c.health);
    assert_int_equal(zmqnet_stop(client, 0), 0);
    assert_int_equal(zmqnet_health_get(client, NULL, 0, &c.health), ZMQNET_ECLOSED);
    zmqnet_close(&client);
    end();
}

struct call {
    zmqnet_node *client;
    int rc;
};

static void *get_health(void *arg)
{
    struct call *call = arg;
    call->rc = zmqnet_health_get(call->client, NULL, ZMQNET_TIMEOUT_MAX_MS, &c.health);
    return NULL;
}

TEST(closing_the_node_ends_a_call_that_waits_for_a_silent_replica)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t bytes = sizeof address;
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    assert_int_equal(bind(listener, (struct sockaddr *)&address, bytes), 0);
    assert_int_equal(listen(listener, 1), 0);
    assert_int_equal(getsockname(listener, (struct sockaddr *)&address, &bytes), 0);
    char text[128];
    snprintf(text, sizeof text,
             "{\"replicas\":[{\"name\":\"alpha\",\"address\":\"127.0.0.1:%u\"}]}",
             ntohs(address.sin_port));
    assert_int_equal(zmqnet_peers_parse(text, strlen(text), &c.peers, NULL, 0, NULL), 0);

    zmqnet_node *client;
    pthread_t thread;
    assert_int_equal(zmqnet_open(&client, c.peers, NULL, NULL), 0);
    struct call call = {.client = client};
    assert_int_equal(pthread_create(&thread, NULL, get_health, &call), 0);
    int connection = accept(listener, NULL, NULL);
    zmqnet_close(&client);
    pthread_join(thread, NULL);
    assert_int_equal(call.rc, ZMQNET_ECLOSED);
    assert_null(c.health);
    close(connection);
    close(listener);
    end();
}
