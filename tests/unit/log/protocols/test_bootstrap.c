/* SPDX-License-Identifier: MIT */
/*
 * The rules of log/protocols/bootstrap.h and log/protocols/join.h, among four replicas whose disks and messages
 * the test moves. alpha coordinates. delta has no role, so it participates only in a sharded log.
 */
#include "unit.h"

#include <string.h>

#include "base/units.h"
#include "log/protocols/join.h"
#include "raft/limits.h"

enum { ALPHA, BRAVO, CHARLIE, DELTA, N };
enum { BACKUP = 20, OTHER_BACKUP, SOURCE, LOG = 30, OTHER_LOG };

#define FILE_TEXT(shards)                                                                          \
    "{\"replicas\": [{\"name\": \"alpha\", \"address\": \"h:1\"}], "                               \
    "\"logs\": [{\"name\": \"a\", \"shards\": " #shards "}]}"

static zmqnet_peers *file, *other_file;
static enum zn_participants participants;
static uint64_t now_us;

static struct replica {
    struct zn_replica slots[N];
    struct zn_roster roster;
    struct zn_bootstrap_peer peers[N];
    struct zn_bootstrap b;
    enum zn_join offer; /* to replicas that have not voted for its log */
    bool is_down, has_slow_disk;
} all[N];

/* ---- the replicas ---- */

static void start_as(int i, struct zn_bootstrap_record on_disk, struct zn_bootstrap_options options)
{
    static const char *const names[N] = {"alpha", "bravo", "charlie", "delta"};
    static uint64_t starts_n;
    struct replica *r = &all[i];
    memset(r, 0, sizeof *r);
    for (int slot = 0; slot < N; slot++) {
        r->slots[slot].is_listed = true;
        r->slots[slot].wanted = slot == DELTA ? ZMQNET_ROLE_NONE : ZMQNET_ROLE_MEMBER;
        stpcpy(r->slots[slot].name, names[slot]);
    }
    r->roster = (struct zn_roster){.self = i, .n = N, .replicas = r->slots, .file = file};
    options.participants = participants;
    options.seed = ++starts_n;
    options.storage_id = options.storage_id != 0 ? options.storage_id : 100 + starts_n;
    options.program.version = options.program.version != 0 ? options.program.version : 1;
    r->b.peers = r->peers;
    zn_bootstrap_init(&r->b, &r->roster, &options, &on_disk);
}

static void start_with(int i, struct zn_bootstrap_options options)
{
    start_as(i, (struct zn_bootstrap_record){0}, options);
}

static void start_empty(int i) { start_with(i, (struct zn_bootstrap_options){0}); }
static void restart(int i) { start_as(i, all[i].b.durable, all[i].b.options); }

static void start_restore(int i, uint64_t backup_id)
{
    start_with(i, (struct zn_bootstrap_options){
                      .restores = true, .backup_id = backup_id, .source.log_id = SOURCE});
}

static void start_with_log(int i, uint64_t log_id, uint64_t backup_id)
{
    start_as(i, (struct zn_bootstrap_record){.identity.log_id = log_id, .backup_id = backup_id},
             (struct zn_bootstrap_options){0});
}

static void restore_at_members(void)
{
    for (int i = ALPHA; i <= CHARLIE; i++)
        start_restore(i, BACKUP);
}

static void set_role(int at, int slot, enum zmqnet_role role)
{
    all[at].slots[slot].wanted = role;
    zn_bootstrap_follow_file(&all[at].b, &all[at].roster);
}

static void send_report(int from, int to)
{
    struct replica *r = &all[to];
    const struct zn_bootstrap_report report =
        zn_bootstrap_report_for(&all[from].b, &all[from].roster, to);
    zn_bootstrap_receive(&r->b, &r->roster, from, &report, now_us);
    bool has_voted = report.identity.log_id == r->b.durable.vote.attempt;
    if (participants == ZN_PARTICIPANTS_ALL)
        zn_join_sharded_log(&r->b, &r->roster, now_us);
    else
        zn_join_group(&r->b, &r->roster, from,
                      has_voted ? ZN_JOIN_AS_INITIAL_MEMBER : all[from].offer, now_us);
}

/* Takes no time. */
static void run(void)
{
    for (int round = 0; round < 8; round++) {
        for (int i = 0; i < N; i++)
            for (int slot = 0; slot < N; slot++)
                all[i].slots[slot].is_up = !all[slot].is_down;
        for (int i = 0; i < N; i++) {
            struct replica *r = &all[i];
            if (r->is_down)
                continue;
            zn_bootstrap_step(&r->b, &r->roster, now_us);
            if (!r->has_slow_disk && zn_bootstrap_must_write(&r->b)) {
                zn_bootstrap_start_write(&r->b);
                zn_bootstrap_written(&r->b, true);
            }
            for (int to = 0; to < N; to++)
                if (to != i && !all[to].is_down)
                    send_report(i, to);
        }
    }
}

static void run_a_while(void)
{
    run();
    now_us += 2 * ZN_RAFT_ELECTION_US;
    run();
}

static uint64_t log_at(int i) { return all[i].b.durable.identity.log_id; }
static uint64_t vote_at(int i) { return all[i].b.durable.vote.attempt; }

static bool is_bootstrapped(void)
{
    for (int i = 0; i < N; i++)
        if (zn_bootstrap_is_participant(&all[ALPHA].b, &all[ALPHA].roster, i) &&
            (log_at(i) == 0 || log_at(i) != log_at(ALPHA)))
            return false;
    return true;
}

static void assert_blocked(int at, enum zn_blocked_reason reason, int slot)
{
    struct replica *r = &all[at];
    run_a_while();
    assert_int_equal(log_at(at), 0);
    const struct zn_blocked blocked = zn_bootstrap_find_blocked(&r->b, &r->roster);
    assert_int_equal(blocked.reason, reason);
    assert_int_equal(blocked.slot, slot);
    assert_true(zn_bootstrap_should_tell(&r->b, blocked, now_us));
    assert_false(zn_bootstrap_should_tell(&r->b, blocked, now_us));
}

/* Leaves an attempt undecided: all have voted for it except charlie. Returns the attempt. */
static uint64_t stall_attempt(void)
{
    all[CHARLIE].has_slow_disk = true;
    run();
    assert_true(log_at(ALPHA) == 0 && vote_at(ALPHA) != 0 && vote_at(BRAVO) == vote_at(ALPHA));
    return vote_at(ALPHA);
}

static int set_up(enum zn_participants chosen)
{
    int rc = zmqnet_peers_parse(FILE_TEXT(4), strlen(FILE_TEXT(4)), &file, NULL, 0, NULL) |
             zmqnet_peers_parse(FILE_TEXT(8), strlen(FILE_TEXT(8)), &other_file, NULL, 0, NULL);
    participants = chosen;
    now_us = ZN_SECOND;
    for (int i = 0; i < N; i++)
        start_empty(i);
    return rc;
}

static int set_up_plain(__attribute__((unused)) void **state)
{
    return set_up(ZN_PARTICIPANTS_WITH_ROLE);
}
static int set_up_sharded(__attribute__((unused)) void **state)
{
    return set_up(ZN_PARTICIPANTS_ALL);
}

static int tear_down(__attribute__((unused)) void **state)
{
    zmqnet_peers_free(&file);
    zmqnet_peers_free(&other_file);
    return 0;
}

#define PLAIN(name) TEST_WITH(name, set_up_plain, tear_down)
#define SHARDED(name) TEST_WITH(name, set_up_sharded, tear_down)
#define BOTH(name)                                                                                 \
    static void name(void);                                                                        \
    PLAIN(name##_plain) { name(); }                                                                \
    SHARDED(name##_sharded) { name(); }                                                            \
    static void name(void)

/* ---- who must agree: rules 1 and 2 ---- */

BOTH(a_majority_is_not_enough)
{
    all[CHARLIE].is_down = true;
    run_a_while();
    assert_true(log_at(ALPHA) == 0 && vote_at(ALPHA) == 0);
    all[CHARLIE].is_down = false;
    run();
    assert_true(is_bootstrapped());
}

PLAIN(a_replica_without_a_role_gets_time_to_report)
{
    all[DELTA].is_down = true;
    run();
    assert_int_equal(vote_at(ALPHA), 0);
    run_a_while();
    assert_true(is_bootstrapped());
}

SHARDED(a_replica_without_a_role_participates_in_a_sharded_log)
{
    all[DELTA].is_down = true;
    assert_blocked(ALPHA, ZN_BLOCKED_PEER_SILENT, DELTA);
}

PLAIN(no_log_is_bootstrapped_beside_an_existing_one)
{
    start_with_log(CHARLIE, LOG, 0);
    assert_blocked(ALPHA, ZN_BLOCKED_LOST_MAJORITY, ZN_NO_SLOT);
}

/* The coordinator would fail an assertion at its own initial configuration. */
BOTH(no_log_is_bootstrapped_with_a_storage_id_twice)
{
    for (int other = ALPHA; other <= BRAVO; other++) {
        start_with(CHARLIE,
                   (struct zn_bootstrap_options){.storage_id = all[other].b.options.storage_id});
        run_a_while();
        assert_int_equal(vote_at(ALPHA), 0);
    }
    start_empty(CHARLIE);
    run();
    assert_true(is_bootstrapped());
}

PLAIN(a_peer_cannot_keep_our_id)
{
    struct zn_roster *roster = &all[ALPHA].roster;
    assert_true(zn_roster_announce(roster, BRAVO, 10, 1));
    zn_roster_set_own_id(roster, 10);
    assert_int_equal(zn_roster_find_id(roster, 10), ALPHA);
    assert_false(zn_roster_announce(roster, BRAVO, 10, 2));
}

PLAIN(all_participants_need_the_same_members_and_roles)
{
    set_role(CHARLIE, BRAVO, ZMQNET_ROLE_WITNESS);
    assert_blocked(ALPHA, ZN_BLOCKED_PEER_OTHER_FILE, CHARLIE);
    set_role(CHARLIE, BRAVO, ZMQNET_ROLE_MEMBER);
    run();
    assert_true(is_bootstrapped());
}

SHARDED(all_participants_need_the_same_file)
{
    all[CHARLIE].roster.file = other_file;
    zn_bootstrap_follow_file(&all[CHARLIE].b, &all[CHARLIE].roster);
    assert_blocked(ALPHA, ZN_BLOCKED_PEER_OTHER_FILE, CHARLIE);
    assert_int_equal(vote_at(BRAVO), 0);
}

PLAIN(a_replica_that_would_bootstrap_without_the_coordinator_blocks_it)
{
    set_role(DELTA, DELTA, ZMQNET_ROLE_MEMBER);
    set_role(DELTA, ALPHA, ZMQNET_ROLE_NONE);
    assert_blocked(ALPHA, ZN_BLOCKED_PEER_OTHER_FILE, DELTA);
    set_role(DELTA, ALPHA, ZMQNET_ROLE_MEMBER); /* its file still differs, but does no harm */
    run();
    assert_true(is_bootstrapped());
}

PLAIN(reports_about_an_earlier_file_do_not_count)
{
    all[ALPHA].b.is_vetoed = true;
    run();
    all[ALPHA].b.is_vetoed = false;
    set_role(ALPHA, CHARLIE, ZMQNET_ROLE_NONE);
    run_a_while();
    assert_int_equal(vote_at(ALPHA), 0);
    set_role(BRAVO, CHARLIE, ZMQNET_ROLE_NONE);
    run();
    assert_true(is_bootstrapped());
}

BOTH(all_that_keep_a_state_need_the_same_program)
{
    start_with(CHARLIE, (struct zn_bootstrap_options){.program.name = "other"});
    assert_blocked(ALPHA, ZN_BLOCKED_PEER_OTHER_PROGRAM, CHARLIE);
}

PLAIN(a_witness_may_run_another_program)
{
    start_with(CHARLIE, (struct zn_bootstrap_options){.program.name = "other"});
    for (int i = 0; i < N; i++)
        set_role(i, CHARLIE, ZMQNET_ROLE_WITNESS);
    run();
    assert_true(is_bootstrapped());
}

/* ---- the two-phase commit: rules 3 to 6 ---- */

BOTH(each_vote_must_be_durable)
{
    uint64_t attempt = stall_attempt();
    all[CHARLIE].has_slow_disk = false;
    run();
    assert_true(is_bootstrapped() && log_at(ALPHA) == attempt);
}

BOTH(a_coordinator_that_restarts_makes_another_attempt)
{
    uint64_t first = stall_attempt();
    restart(ALPHA);
    restart(CHARLIE);
    run();
    assert_true(is_bootstrapped() && log_at(ALPHA) != first);
}

BOTH(another_data_directory_needs_another_attempt)
{
    uint64_t first = stall_attempt();
    start_empty(BRAVO);
    all[CHARLIE].has_slow_disk = false;
    run();
    assert_true(is_bootstrapped() && log_at(ALPHA) != first);
}

BOTH(an_older_program_needs_another_attempt)
{
    for (int i = 0; i < N; i++)
        start_with(i, (struct zn_bootstrap_options){.program.version = 3});
    stall_attempt();
    all[CHARLIE].b.options.program.version = 2;
    restart(CHARLIE);
    run();
    assert_true(is_bootstrapped() && all[ALPHA].b.version == 2 && all[BRAVO].b.version == 2);
}

BOTH(an_abort_is_reported_only_when_it_is_durable)
{
    uint64_t first = stall_attempt();
    all[ALPHA].has_slow_disk = true;
    all[CHARLIE].is_down = true;
    run();
    assert_int_equal(vote_at(BRAVO), first);
    all[ALPHA].has_slow_disk = false;
    run();
    assert_int_equal(vote_at(BRAVO), 0);
}

BOTH(a_commit_whose_write_fails_is_never_reported_as_aborted)
{
    uint64_t attempt = stall_attempt();
    all[ALPHA].has_slow_disk = true;
    all[CHARLIE].has_slow_disk = false;
    run();
    zn_bootstrap_start_write(&all[ALPHA].b);
    zn_bootstrap_written(&all[ALPHA].b, false);
    all[CHARLIE].is_down = true;
    run();
    assert_true(vote_at(BRAVO) == attempt && !all[BRAVO].b.wanted.log_exists);
    all[ALPHA].has_slow_disk = false;
    run();
    assert_int_equal(log_at(BRAVO), attempt);
}

PLAIN(only_its_coordinator_releases_a_replica_from_a_vote)
{
    const struct zn_bootstrap_record voted = {.vote = {zn_name_hash("delta", 0), 7}};
    start_as(BRAVO, voted, (struct zn_bootstrap_options){0});
    all[DELTA].is_down = true;
    assert_blocked(BRAVO, ZN_BLOCKED_IN_DOUBT, DELTA);
    struct zn_bootstrap_report forged =
        zn_bootstrap_report_for(&all[ALPHA].b, &all[ALPHA].roster, BRAVO);
    forged.aborted_attempt = 7;
    zn_bootstrap_receive(&all[BRAVO].b, &all[BRAVO].roster, ALPHA, &forged, now_us);
    forged.aborted_attempt = 5;
    zn_bootstrap_receive(&all[BRAVO].b, &all[BRAVO].roster, DELTA, &forged, now_us);
    assert_int_equal(all[BRAVO].b.wanted.vote.attempt, 7);
    all[DELTA].is_down = false;
    run();
    assert_true(is_bootstrapped());
}

BOTH(a_coordinator_that_has_lost_its_record_releases_nobody)
{
    uint64_t attempt = stall_attempt();
    start_as(ALPHA, (struct zn_bootstrap_record){.log_exists = true},
             (struct zn_bootstrap_options){0});
    run();
    assert_int_equal(vote_at(BRAVO), attempt);
}

SHARDED(no_vote_is_cast_until_the_shards_of_an_earlier_attempt_are_deleted)
{
    all[BRAVO].b.has_leftovers = true;
    run();
    assert_true(vote_at(ALPHA) != 0 && vote_at(BRAVO) == 0);
}

/* ---- existing logs and restores: rules 7 to 9 ---- */

PLAIN(a_replica_that_has_heard_of_a_log_bootstraps_no_empty_one)
{
    start_with_log(DELTA, LOG, 0);
    all[BRAVO].is_down = all[CHARLIE].is_down = true;
    run();
    all[DELTA].is_down = true;
    all[BRAVO].is_down = all[CHARLIE].is_down = false;
    restart(ALPHA);
    assert_blocked(ALPHA, ZN_BLOCKED_LOG_EXISTS, ZN_NO_SLOT);
    assert_blocked(BRAVO, ZN_BLOCKED_PEER_REFUSES, ALPHA);
}

BOTH(a_restored_log_names_its_source)
{
    restore_at_members();
    start_restore(DELTA, BACKUP);
    run();
    assert_true(is_bootstrapped());
    assert_int_equal(all[BRAVO].b.durable.identity.ancestors.ids[0], SOURCE);
    assert_int_equal(all[BRAVO].b.durable.backup_id, BACKUP);
}

PLAIN(a_restore_with_the_option_replace_only_joins)
{
    restore_at_members();
    all[ALPHA].b.options.only_joins = true;
    assert_blocked(ALPHA, ZN_BLOCKED_ONLY_JOINS, ZN_NO_SLOT);
    start_with_log(BRAVO, LOG, BACKUP);
    start_with_log(CHARLIE, LOG, BACKUP);
    run();
    assert_int_equal(log_at(ALPHA), LOG);
}

PLAIN(a_restore_stops_at_a_log_that_started_otherwise)
{
    restore_at_members();
    start_with_log(BRAVO, LOG, OTHER_BACKUP);
    start_with_log(CHARLIE, LOG, OTHER_BACKUP);
    start_with_log(DELTA, LOG, 0);
    run();
    assert_true(zn_bootstrap_stops_restore(&all[ALPHA].b, &all[ALPHA].roster, BRAVO));
    assert_true(zn_bootstrap_stops_restore(&all[ALPHA].b, &all[ALPHA].roster, DELTA));
    assert_int_equal(log_at(ALPHA), 0);
}

PLAIN(without_the_option_a_backup_in_the_directory_has_no_effect)
{
    start_as(ALPHA, (struct zn_bootstrap_record){.log_exists = true},
             (struct zn_bootstrap_options){.backup_id = BACKUP});
    start_restore(BRAVO, BACKUP);
    start_restore(CHARLIE, BACKUP);
    assert_blocked(ALPHA, ZN_BLOCKED_LOG_EXISTS, ZN_NO_SLOT);
    start_with_log(BRAVO, LOG, OTHER_BACKUP);
    start_with_log(CHARLIE, LOG, OTHER_BACKUP);
    run();
    assert_true(log_at(ALPHA) == LOG && all[ALPHA].b.durable.backup_id == OTHER_BACKUP);
}

PLAIN(whoever_blocks_a_restore_is_named)
{
    start_restore(ALPHA, BACKUP);
    all[CHARLIE].is_down = true;
    assert_blocked(ALPHA, ZN_BLOCKED_PEER_SILENT, CHARLIE);
    start_restore(CHARLIE, BACKUP);
    assert_blocked(ALPHA, ZN_BLOCKED_PEER_OTHER_BACKUP, BRAVO);
    start_restore(BRAVO, BACKUP);
    all[BRAVO].b.options.only_joins = true;
    assert_blocked(ALPHA, ZN_BLOCKED_PEER_REFUSES, BRAVO);
    start_with_log(DELTA, LOG, BACKUP);
    run();
    start_restore(BRAVO, BACKUP);
    assert_blocked(ALPHA, ZN_BLOCKED_PEER_HAS_LOG, DELTA);
    all[DELTA].is_down = true;
    run();
    assert_true(is_bootstrapped());
}

PLAIN(a_former_member_blocks_no_restore)
{
    start_with_log(DELTA, LOG, 0);
    all[DELTA].b.standing.is_removed = true;
    assert_blocked(ALPHA, ZN_BLOCKED_LOST_MAJORITY,
                   ZN_NO_SLOT); /* it proves that there was a log */
    restore_at_members();
    run();
    assert_true(is_bootstrapped() && log_at(ALPHA) != LOG);

    /* It cannot be a participant with that data directory, though. */
    restore_at_members();
    start_with_log(BRAVO, LOG, 0);
    all[BRAVO].b.standing.is_removed = true;
    run();
    assert_true(zn_bootstrap_stops_restore(&all[ALPHA].b, &all[ALPHA].roster, BRAVO));
}

/* ---- joining ---- */

PLAIN(a_leader_without_a_majority_is_joined_only_after_check_quorum)
{
    start_with_log(BRAVO, LOG, 0);
    all[BRAVO].offer = ZN_JOIN_BY_LEADER;
    run();
    assert_int_equal(log_at(ALPHA), 0);
    run_a_while();
    assert_true(log_at(ALPHA) == LOG && log_at(DELTA) == 0);
}

BOTH(nobody_joins_a_copy_that_is_held_back)
{
    for (int i = BRAVO; i <= CHARLIE; i++) {
        start_with_log(i, LOG, 0);
        all[i].b.standing.is_held = true;
    }
    run_a_while();
    assert_true(log_at(ALPHA) == 0 && all[ALPHA].b.durable.log_exists);
}

SHARDED(a_coordinator_without_its_disk_learns_of_its_own_commit)
{
    run();
    uint64_t log_id = log_at(BRAVO);
    all[BRAVO].b.wanted.has_run = true;
    start_empty(ALPHA);
    start_empty(CHARLIE);
    start_empty(DELTA);
    all[BRAVO].is_down = true;
    run_a_while();
    assert_int_equal(vote_at(ALPHA), 0);
    all[BRAVO].is_down = false;
    run();
    assert_true(is_bootstrapped() && log_at(ALPHA) == log_id && all[ALPHA].b.durable.has_run);
}

static void take_stances(enum zn_stance of_most, int other, enum zn_stance of_other)
{
    for (int i = 0; i < N; i++) {
        start_empty(i);
        all[i].b.stance = i == other ? of_other : of_most;
    }
    run_a_while();
}

static void assert_all_wait(void)
{
    for (int i = ALPHA; i <= CHARLIE; i++) {
        assert_true(all[i].b.is_not_set_up && vote_at(i) == 0);
        assert_blocked(i, ZN_BLOCKED_NOT_SET_UP, ZN_NO_SLOT);
    }
}

BOTH(a_request_at_any_participant_starts_the_log)
{
    for (int i = ALPHA; i <= CHARLIE; i++) {
        take_stances(ZN_STANCE_OBJECTS, i, ZN_STANCE_PASSIVE);
        assert_all_wait();
        all[i].b.stance = ZN_STANCE_REQUESTED;
        run_a_while();
        assert_true(is_bootstrapped() && !all[ALPHA].b.is_not_set_up);
    }
}

BOTH(a_willing_participant_suffices_unless_one_objects)
{
    take_stances(ZN_STANCE_PASSIVE, ALPHA, ZN_STANCE_PASSIVE);
    assert_all_wait();
    take_stances(ZN_STANCE_WILLING, CHARLIE, ZN_STANCE_OBJECTS);
    assert_all_wait();
    take_stances(ZN_STANCE_PASSIVE, CHARLIE, ZN_STANCE_WILLING);
    assert_true(is_bootstrapped());
}

PLAIN(a_request_at_a_replica_without_a_role_counts_for_nothing)
{
    take_stances(ZN_STANCE_PASSIVE, DELTA, ZN_STANCE_REQUESTED);
    assert_all_wait();
}

BOTH(a_request_ends_with_the_replica_that_has_it)
{
    take_stances(ZN_STANCE_PASSIVE, ALPHA, ZN_STANCE_PASSIVE);
    all[CHARLIE].is_down = true;
    all[BRAVO].b.stance = ZN_STANCE_REQUESTED;
    run_a_while();
    restart(BRAVO);
    all[BRAVO].b.stance = ZN_STANCE_PASSIVE;
    run_a_while();
    all[CHARLIE].is_down = false;
    run_a_while();
    assert_all_wait();
}

PLAIN(an_objection_holds_against_a_coordinator_that_ignores_it)
{
    take_stances(ZN_STANCE_WILLING, BRAVO, ZN_STANCE_OBJECTS);
    struct replica *bravo = &all[BRAVO];
    struct zn_bootstrap_report asks =
        zn_bootstrap_report_for(&all[ALPHA].b, &all[ALPHA].roster, BRAVO);
    asks.asked_attempt = LOG;
    asks.asked_storage_id = bravo->b.options.storage_id;
    asks.asked_version = 1;
    zn_bootstrap_receive(&bravo->b, &bravo->roster, ALPHA, &asks, now_us);
    assert_false(zn_bootstrap_has_voted(&bravo->b));
    bravo->b.stance = ZN_STANCE_PASSIVE;
    zn_bootstrap_receive(&bravo->b, &bravo->roster, ALPHA, &asks, now_us);
    assert_true(zn_bootstrap_has_voted(&bravo->b));
}

PLAIN(a_replica_whose_peers_have_the_log_awaits_no_request)
{
    start_with_log(ALPHA, LOG, BACKUP);
    start_restore(BRAVO, BACKUP);
    start_empty(CHARLIE);
    all[BRAVO].b.stance = ZN_STANCE_OBJECTS;
    all[CHARLIE].b.stance = ZN_STANCE_PASSIVE;
    zn_bootstrap_step(&all[CHARLIE].b, &all[CHARLIE].roster, now_us);
    assert_false(all[CHARLIE].b.is_not_set_up); /* its peers have had no time to report */
    run_a_while();
    assert_false(all[BRAVO].b.is_not_set_up || all[CHARLIE].b.is_not_set_up);
}

SHARDED(hearsay_of_a_sharded_log_prevents_another_bootstrap)
{
    start_as(DELTA, (struct zn_bootstrap_record){.log_exists = true},
             (struct zn_bootstrap_options){0});
    run();
    start_empty(DELTA);
    assert_blocked(ALPHA, ZN_BLOCKED_LOG_EXISTS, ZN_NO_SLOT);
}

SHARDED(no_identity_is_adopted_while_the_peers_disagree)
{
    struct replica *alpha = &all[ALPHA];
    for (int i = BRAVO; i < N; i++) {
        const struct zn_bootstrap_report report = {.identity.log_id = (uint64_t)(LOG + i)};
        zn_bootstrap_receive(&alpha->b, &alpha->roster, i, &report, now_us);
    }
    zn_join_sharded_log(&alpha->b, &alpha->roster, now_us);
    assert_false(zn_bootstrap_is_decided(&alpha->b));
}
