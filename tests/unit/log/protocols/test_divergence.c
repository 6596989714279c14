/* SPDX-License-Identifier: MIT */
/* The rules of log/protocols/divergence.h, among three members with a perfect network and disk. */
#include "unit.h"

#include <stdlib.h>
#include <string.h>

#include "base/units.h"
#include "disk/files/limits.h"
#include "log/protocols/divergence.h"

enum { ALPHA, BRAVO, CHARLIE, N };

#define IN_CODE UINT64_C(1)
#define IN_REPLY (UINT64_C(1) << 32)

static struct replica {
    struct zn_roster roster;
    struct zn_replica slots[N];
    struct zn_divergence divergence;
    struct zn_divergence_peer peers[N];
    bool is_down;
    uint32_t version;
    struct zn_recorded wal; /* as far as record() was called */
} replicas[N];
static uint64_t now_us, last_chain_id, messages_n;
static bool is_loaded; /* all apply an entry while a message is on its way */

/* With a state that has all up to this index, and without its checksums. */
static void restart(int i, uint64_t index)
{
    struct replica *r = &replicas[i];
    const struct zn_alarm saved = r->divergence.saved;
    zn_divergence_close(&r->divergence);
    memset(r->peers, 0, sizeof r->peers);
    r->divergence = (struct zn_divergence){.peers = r->peers, .peers_n = N};
    r->is_down = false;
    (void)zn_divergence_init(&r->divergence, r->version, &saved, index);
    if (r->wal.n > 0) {
        size_t bytes = r->wal.n * sizeof *r->wal.ranges;
        r->divergence.replay.recorded = r->wal;
        r->divergence.replay.recorded.ranges = memcpy(malloc(bytes), r->wal.ranges, bytes);
    }
    zn_chain_reset(&r->divergence.chain, index);
    zn_divergence_begin(&r->divergence, ++last_chain_id, 0);
    for (int k = 0; k < N; k++)
        replicas[k].roster.replicas[i].incarnation = last_chain_id;
}

static void begin(void)
{
    for (int i = 0; i < N; i++) {
        zn_divergence_close(&replicas[i].divergence);
        zn_recorded_free(&replicas[i].wal);
    }
    memset(replicas, 0, sizeof replicas);
    is_loaded = false;
    for (int i = 0; i < N; i++)
        replicas[i].roster.replicas = replicas[i].slots;
    for (int i = 0; i < N; i++) {
        replicas[i].roster.self = i;
        replicas[i].version = 1;
        replicas[i].roster.n = N;
        for (int k = 0; k < N; k++)
            replicas[i].roster.replicas[k] = (struct zn_replica){
                .member = {.id = 1 + (uint64_t)k, .role = ZMQNET_ROLE_MEMBER},
                .member_id = 1 + (uint64_t)k,
                .is_up = true,
            };
        restart(i, 0);
    }
}

/* The hash of each entry from `first_wrong` to `last_wrong` is off by `error`. */
static void apply_wrongly(int i, uint64_t last, uint64_t first_wrong, uint64_t last_wrong,
                          uint64_t error)
{
    struct replica *r = &replicas[i];
    for (uint64_t index = r->divergence.chain.last_index + 1; index <= last; index++) {
        bool is_wrong = first_wrong <= index && index <= last_wrong;
        uint64_t wording = r->version * IN_REPLY * 1000;
        zn_divergence_applied(&r->divergence, index * index + wording + (is_wrong ? error : 0));
    }
}

static void apply(int i, uint64_t last) { apply_wrongly(i, last, 0, 0, 0); }

static bool deliver(int from, int to)
{
    struct replica *r = &replicas[to];
    struct zn_protocol_message m;
    if (replicas[from].is_down ||
        !zn_divergence_next_message(&replicas[from].divergence, &replicas[from].roster, to, &m))
        return false;
    messages_n++;
    for (int i = 0; i < N && is_loaded; i++)
        apply(i, replicas[i].divergence.chain.last_index + 1);
    if (!r->is_down && m.type == ZN_PROTOCOL_MSG_CHECKSUM)
        zn_divergence_receive_request(&r->divergence, &r->roster, from, &m.checksum, now_us);
    else if (!r->is_down)
        zn_divergence_receive_response(&r->divergence, &r->roster, from, &m.checksum_response,
                                       now_us);
    return true;
}

static void run(unsigned seconds)
{
    for (unsigned tick = 0; tick < 2 * seconds; tick++) {
        now_us += ZN_SECOND / 2;
        for (struct replica *r = replicas; r < replicas + N; r++) {
            if (r->is_down)
                continue;
            if (zn_divergence_must_save(&r->divergence))
                zn_divergence_saved(&r->divergence, &r->divergence.alarm);
            zn_divergence_tick(&r->divergence, &r->roster, now_us);
        }
        for (bool is_busy = true; is_busy;) {
            is_busy = false;
            for (int pair = 0; pair < N * N; pair++)
                is_busy = deliver(pair / N, pair % N) || is_busy;
        }
    }
}

/* A letter for each replica: . consistent, ? disputed, ! diverged, R contradicted by its record. */
static void assert_states(const char *expected)
{
    char states[N + 1] = "";
    for (int i = 0; i < N; i++)
        states[i] = ".?!R"[zn_alarm_state(&replicas[i].divergence.saved)];
    assert_string_equal(states, expected);
}

TEST(restarts_raise_no_alarm_and_an_idle_log_is_silent)
{
    begin();
    for (uint64_t round = 1; round <= 12; round++) {
        restart((int)(round % N), round > 1 ? 100 * round - 150 : 0);
        for (int i = 0; i < N; i++)
            apply(i, 100 * round);
        run(2);
    }
    assert_states("...");
    messages_n = 0;
    run(5);
    assert_int_equal(messages_n, 0);
}

TEST(the_majority_marks_one_replica_at_the_right_entry)
{
    begin();
    apply_wrongly(ALPHA, 1000, 617, 617, 1);
    apply(BRAVO, 1000);
    apply(CHARLIE, 1000);
    run(10);
    assert_states("!..");
    assert_int_equal(replicas[ALPHA].divergence.saved.index, 617);
    assert_int_equal(zn_divergence_take_keep_index(&replicas[BRAVO].divergence), 617);

    restart(ALPHA, 1000);
    run(10);
    assert_states("!..");
    zn_divergence_clear(&replicas[ALPHA].divergence, ++last_chain_id, ZN_ALARM_END_STATE_REPLACED);
    run(10);
    assert_states("...");
}

TEST(an_entry_that_the_ring_has_dropped_is_still_noticed)
{
    begin();
    run(1);
    apply_wrongly(ALPHA, 3 * ZN_RAFT_CHECKSUMS_KEPT, 5, 5, 1);
    apply(BRAVO, 3 * ZN_RAFT_CHECKSUMS_KEPT);
    apply(CHARLIE, 3 * ZN_RAFT_CHECKSUMS_KEPT);
    run(10);
    assert_states("!..");
}

TEST(three_different_states_mark_nobody)
{
    begin();
    for (int i = 0; i < N; i++)
        apply_wrongly(i, 10, 5, 5, (uint64_t)i);
    run(10);
    assert_states("???");
}

static void dispute(uint64_t last_wrong)
{
    begin();
    replicas[CHARLIE].is_down = true;
    apply_wrongly(ALPHA, 10, 5, last_wrong, 1);
    apply(BRAVO, 10);
    run(10);
    assert_states("??.");
}

TEST(a_dispute_survives_restarts_and_ends_with_the_opponent)
{
    dispute(5);
    restart(ALPHA, 10);
    restart(BRAVO, 10);
    run(10);
    assert_states("??.");
    replicas[BRAVO].roster.replicas[ALPHA].member.id = 99;
    run(2);
    assert_states("?..");
}

TEST(a_majority_is_not_disputed_by_a_member_that_dies_before_its_verdict)
{
    dispute(5);
    replicas[ALPHA].is_down = true;
    restart(CHARLIE, 0);
    apply(CHARLIE, 10);
    run(10);
    assert_states("?..");
    assert_true(zn_divergence_may_share(&replicas[BRAVO].divergence, &replicas[BRAVO].roster, 10));

    restart(BRAVO, 10);
    restart(CHARLIE, 10);
    run(10);
    assert_states("?..");
    restart(ALPHA, 10);
    run(10);
    assert_int_equal(zn_alarm_state(&replicas[BRAVO].divergence.saved), ZN_DIVERGENCE_CONSISTENT);
    assert_int_not_equal(replicas[ALPHA].divergence.saved.index, 0);
}

TEST(a_member_that_applies_the_entry_later_settles_it)
{
    dispute(5);
    restart(CHARLIE, 0);
    apply(CHARLIE, 10);
    run(10);
    assert_states("!..");
}

TEST(so_does_one_that_began_later_if_entries_go_on_diverging)
{
    dispute(UINT64_MAX);
    restart(CHARLIE, 10);
    run(5);
    assert_states("??.");
    apply_wrongly(ALPHA, 20, 5, UINT64_MAX, 1);
    apply(BRAVO, 20);
    apply(CHARLIE, 20);
    run(10);
    assert_states("!..");
    assert_int_equal(replicas[ALPHA].divergence.saved.index, 5);
}

TEST(a_diverged_member_marks_no_other)
{
    begin();
    apply_wrongly(ALPHA, 10, 5, 5, 1);
    apply(BRAVO, 10);
    apply(CHARLIE, 10);
    run(10);
    apply(ALPHA, 20);
    apply_wrongly(BRAVO, 20, 15, 15, 1);
    apply(CHARLIE, 20);
    run(10);
    assert_states("!??");
}

static bool may_share(int i, uint64_t index)
{
    return zn_divergence_may_share(&replicas[i].divergence, &replicas[i].roster, index);
}

TEST(a_contradicted_state_goes_to_nobody)
{
    begin();
    replicas[CHARLIE].is_down = true;
    apply_wrongly(ALPHA, 100, 50, 50, 1);
    apply(BRAVO, 100);
    assert_true(may_share(ALPHA, 100));
    run(20);
    assert_states("??.");
    for (int i = ALPHA; i <= BRAVO; i++)
        assert_true(may_share(i, 49) && !may_share(i, 50));

    restart(CHARLIE, 0);
    apply(CHARLIE, 100);
    run(20);
    assert_states("!..");
    assert_false(may_share(ALPHA, 49));
    assert_true(may_share(BRAVO, 100) && may_share(CHARLIE, 100));
}

static void assert_alpha_marked_at(uint64_t index)
{
    run(10);
    assert_states("!..");
    assert_int_equal(replicas[ALPHA].divergence.saved.index, index);
}

/* The replica starts no round for so long, and only responds. */
static void delay_round(int i, unsigned seconds)
{
    replicas[i].divergence.next_round_us = now_us + seconds * ZN_SECOND;
}

TEST(entries_before_the_first_exchange_are_compared)
{
    begin();
    run(2);
    apply_wrongly(ALPHA, 10, 5, 5, 1);
    for (int i = BRAVO; i <= CHARLIE; i++) {
        restart(i, 0);
        apply(i, 10);
        delay_round(i, 100);
    }
    assert_alpha_marked_at(5);
}

TEST(so_is_the_oldest_entry_of_the_ring)
{
    begin();
    for (int i = 0; i < N; i++)
        apply_wrongly(i, 100 + ZN_RAFT_CHECKSUMS_KEPT, 101, 101, i == ALPHA);
    assert_alpha_marked_at(101);
}

TEST(full_rings_that_keep_moving_are_compared)
{
    begin();
    for (int i = 0; i < N; i++)
        apply_wrongly(i, 100 + ZN_RAFT_CHECKSUMS_KEPT, 2000, 2000, i == ALPHA);
    is_loaded = true;
    assert_alpha_marked_at(2000);
}

TEST(chains_that_begin_at_different_entries_decide_on_an_idle_log)
{
    begin();
    restart(CHARLIE, 10);
    for (int i = 0; i < N; i++)
        apply_wrongly(i, 20, 5, UINT64_MAX, i == ALPHA);
    assert_alpha_marked_at(5);
}

TEST(a_dispute_is_decided_after_both_sides_have_lost_their_chains)
{
    dispute(5);
    restart(ALPHA, 10);
    restart(BRAVO, 10);
    restart(CHARLIE, 0);
    apply(CHARLIE, 10);
    assert_alpha_marked_at(5);
}

static void all_but_alpha_notice(void)
{
    begin();
    delay_round(ALPHA, 100);
    for (int i = 0; i < N; i++)
        apply_wrongly(i, 10, 5, 5, i == ALPHA);
    run(10);
    assert_states("...");
    for (int i = BRAVO; i <= CHARLIE; i++)
        assert_int_equal(replicas[i].divergence.saved.mismatches_n, 1);
}

TEST(a_replica_that_restarts_before_it_notices_is_told)
{
    all_but_alpha_notice();
    restart(ALPHA, 10);
    assert_alpha_marked_at(5);
}

TEST(unless_it_replays_the_entry_as_the_others_did)
{
    all_but_alpha_notice();
    restart(ALPHA, 0);
    apply(ALPHA, 10);
    run(10);
    assert_states("...");
    assert_int_equal(replicas[BRAVO].divergence.saved.mismatches_n, 0);
}

TEST(or_gets_another_state)
{
    all_but_alpha_notice();
    restart(ALPHA, 10);
    zn_divergence_clear(&replicas[ALPHA].divergence, ++last_chain_id, ZN_ALARM_END_STATE_REPLACED);
    run(10);
    assert_states("...");
    assert_int_equal(replicas[BRAVO].divergence.saved.mismatches_n, 0);
}

TEST(without_a_majority_a_new_state_of_the_opponent_proves_nothing)
{
    dispute(5);
    zn_divergence_clear(&replicas[BRAVO].divergence, ++last_chain_id, ZN_ALARM_END_STATE_REPLACED);
    run(10);
    assert_states("?..");
}

TEST(members_that_differ_from_each_other_are_no_majority)
{
    begin();
    apply_wrongly(ALPHA, 20, 5, 5, 1);
    apply_wrongly(BRAVO, 20, 15, 15, 2);
    apply(CHARLIE, 20);
    delay_round(ALPHA, 10);
    run(20);
    assert_states("!??");
}

TEST(an_observer_of_an_idle_log_notices_a_different_replay)
{
    begin();
    for (int i = 0; i < N; i++) {
        replicas[i].roster.replicas[ALPHA].member.role = ZMQNET_ROLE_OBSERVER;
        apply_wrongly(i, 10, 5, 5, 1);
    }
    run(5);
    for (int i = BRAVO; i <= CHARLIE; i++) {
        restart(i, 0);
        apply(i, 10);
    }
    assert_alpha_marked_at(5);
}

TEST(a_member_that_never_catches_up_counts)
{
    begin();
    apply_wrongly(ALPHA, 20, 5, 5, 1);
    apply(BRAVO, 20);
    apply(CHARLIE, 10);
    assert_alpha_marked_at(5);
}

TEST(an_accepted_difference_stays_accepted_when_it_is_replayed)
{
    begin();
    for (int i = 0; i < N; i++)
        apply_wrongly(i, 100, 50, 50, i == ALPHA);
    run(10);
    assert_states("!..");
    for (int i = 0; i < N; i++)
        zn_divergence_clear(&replicas[i].divergence, ++last_chain_id, ZN_ALARM_END_ACCEPTED);
    run(1);
    for (int i = 0; i < N; i++) {
        restart(i, 0);
        apply_wrongly(i, 100, 50, 50, i == ALPHA);
        run(10);
    }
    assert_states("...");
    for (int i = 0; i < N; i++)
        apply_wrongly(i, 101, 101, 101, i == BRAVO);
    run(10);
    assert_states(".!.");
}

/* ---- redeploys ---- */

static void record(int i)
{
    struct zn_divergence *d = &replicas[i].divergence;
    uint8_t words[8 * ZN_RECORD_CHECKSUMS_MAX];
    if (!zn_replay_check_has_unrecorded(&d->replay, &d->chain) || d->alarm.replay.member_id != 0)
        return;
    const struct zn_checksum_list list = zn_replay_check_record(&d->replay, &d->chain, words);
    assert_int_equal(zn_recorded_add(&replicas[i].wal, &list, 0, 0), 0);
}

/* After a crash: replays all, and entry 5 with this error. */
static void redeploy(int i, uint32_t version, uint64_t error)
{
    uint64_t last = replicas[i].divergence.chain.last_index;
    record(i);
    replicas[i].version = version;
    restart(i, 0);
    apply_wrongly(i, last > 10 ? last : 10, 5, 5, error);
}

static void redeploy_from_snapshot(int i, uint32_t version)
{
    static uint8_t words[8 * ZN_RAFT_CHECKSUMS_KEPT];
    struct zn_divergence *d = &replicas[i].divergence;
    const struct zn_checksum_list list =
        zn_chain_list(&d->chain, zn_chain_length(&d->chain), words);
    uint64_t version_index = d->chain.version_index;
    replicas[i].version = version;
    restart(i, list.last_index);
    zn_chain_restore(&d->chain, &list, version_index);
    zn_divergence_begin(d, ++last_chain_id, 0);
}

static void begin_with_errors(uint64_t alpha, uint64_t bravo, uint64_t charlie)
{
    begin();
    apply_wrongly(ALPHA, 10, 5, 5, alpha);
    apply_wrongly(BRAVO, 10, 5, 5, bravo);
    apply_wrongly(CHARLIE, 10, 5, 5, charlie);
}

static void assert_settles_as(const char *expected)
{
    run(10);
    for (int i = 0; i < 10; i++) {
        assert_states(expected);
        run(1);
    }
}

static bool is_unanimous(int i)
{
    return zn_divergence_is_unanimous(&replicas[i].divergence, &replicas[i].roster);
}

TEST(checksums_outlive_snapshots_and_restarts)
{
    begin_with_errors(IN_REPLY, 0, 0);
    for (int i = 0; i < 2 * N; i++)
        redeploy_from_snapshot(i % N, 1);
    assert_alpha_marked_at(5);
}

TEST(versions_are_free_in_all_but_the_codes)
{
    begin_with_errors(0, 0, 0);
    for (int i = 0; i < N; i++) {
        if (i == BRAVO)
            redeploy(i, 2, IN_REPLY);
        else
            redeploy_from_snapshot(i, 2);
        assert_false(is_unanimous(ALPHA));
        for (int k = 0; k < N; k++)
            apply(k, 20 + 10 * (uint64_t)i);
        assert_settles_as("...");
        assert_true(is_unanimous(ALPHA));
    }
}

TEST(the_first_entry_after_an_upgrade_is_compared_whole)
{
    begin_with_errors(0, 0, 0);
    for (int i = 0; i < N; i++) {
        redeploy_from_snapshot(i, 2);
        apply_wrongly(i, 20, 11, 11, i == ALPHA ? IN_REPLY : 0);
    }
    assert_alpha_marked_at(11);
}

TEST(another_code_of_another_version_is_disputed_until_the_rollback)
{
    for (int upgraded_n = 1; upgraded_n < N; upgraded_n++) {
        begin();
        for (int i = 0; i < N; i++)
            redeploy(i, i < upgraded_n ? 2 : 1, i < upgraded_n ? IN_CODE : 0);
        run(2);
        assert_states("???");
        assert_settles_as("???");
        for (int i = 0; i < upgraded_n; i++) {
            assert_false(is_unanimous(CHARLIE));
            redeploy(i, 1, 0);
            run(10);
        }
        assert_settles_as("...");
        assert_true(is_unanimous(CHARLIE));
    }
}

TEST(a_changed_program_does_not_confirm_itself)
{
    begin_with_errors(0, 0, 0);
    for (int i = 0; i < 2 * N; i++) {
        redeploy(i % N, 1, IN_REPLY);
        run(10);
    }
    assert_settles_as("RRR");
    assert_true(may_share(ALPHA, 4) && !may_share(ALPHA, 5));
    for (int i = 0; i < N; i++)
        redeploy(i, 1, 0);
    assert_settles_as("...");
}

TEST(nor_does_a_member_that_has_no_record)
{
    begin();
    apply(ALPHA, 10);
    apply(BRAVO, 10);
    for (int i = 0; i < N; i++)
        redeploy(i, 1, IN_CODE);
    assert_settles_as("RR!");
    for (int i = 0; i < N; i++)
        redeploy(i, 1, 0);
    assert_settles_as("...");
}

TEST(a_mismatch_that_cannot_be_replayed_stays)
{
    begin_with_errors(0, 0, 0);
    redeploy(ALPHA, 1, IN_CODE);
    assert_settles_as("R..");
    restart(ALPHA, 10);
    assert_settles_as("R..");
}

TEST(a_fix_ends_a_mark_of_any_age_under_any_version)
{
    for (unsigned variant = 0; variant < 4; variant++) {
        uint32_t version = 1 + variant % 2;
        begin_with_errors(IN_CODE, 0, 0);
        assert_alpha_marked_at(5);
        record(ALPHA);
        for (int i = 0; i < N && variant >= 2; i++)
            apply(i, 2 * ZN_RAFT_CHECKSUMS_KEPT);
        redeploy(ALPHA, 1, IN_CODE);
        assert_settles_as("!..");
        redeploy(ALPHA, version, 2 * IN_CODE);
        assert_settles_as("R..");
        redeploy(ALPHA, version, 0);
        assert_settles_as("...");
        redeploy(ALPHA, version, 0); /* the record has given way */
        assert_int_equal(zn_alarm_index(&replicas[ALPHA].divergence.alarm), 0);
    }
}

TEST(an_upgrade_of_the_others_ends_no_mark)
{
    begin_with_errors(IN_REPLY, 0, 0);
    assert_alpha_marked_at(5);
    redeploy_from_snapshot(BRAVO, 2);
    redeploy(CHARLIE, 2, 0);
    redeploy(ALPHA, 1, IN_REPLY);
    assert_settles_as("!..");
    redeploy_from_snapshot(ALPHA, 2);
    assert_settles_as("!..");
}

TEST(a_fix_ends_a_dispute_of_two)
{
    dispute(5);
    redeploy(ALPHA, 1, 0);
    assert_settles_as("...");
}

TEST(a_fix_ends_a_dispute_in_which_all_were_wrong)
{
    for (unsigned variant = 0; variant < 4; variant++) {
        begin_with_errors(IN_REPLY, 2 * IN_REPLY, 3 * IN_REPLY);
        assert_settles_as("???");
        for (int i = 0; i < N && variant >= 2; i++) {
            record(i);
            apply(i, 2 * ZN_RAFT_CHECKSUMS_KEPT);
        }
        for (int i = 0; i < N; i++) {
            redeploy(i, 1, 0);
            run(10 * (variant % 2));
        }
        assert_settles_as("...");
    }
}

TEST(a_wrong_record_gives_way_to_all_others)
{
    begin_with_errors(IN_CODE, 0, 0);
    redeploy(ALPHA, 1, 0);
    replicas[CHARLIE].is_down = true;
    assert_settles_as("R..");
    replicas[CHARLIE].is_down = false;
    assert_settles_as("...");
}

TEST(one_record_outweighs_any_members_that_have_none)
{
    begin();
    apply(ALPHA, 10);
    for (int i = 0; i < N; i++) {
        redeploy(i, 1, IN_CODE);
        replicas[i].divergence.unproven.last = 10;
    }
    assert_settles_as("R!!");
    for (int i = 0; i < N; i++)
        redeploy(i, 1, 0);
    assert_settles_as("...");
}

TEST(the_fix_of_a_reply_does_not_change_a_code_that_all_agreed_in)
{
    begin_with_errors(0, IN_REPLY, 2 * IN_REPLY);
    assert_settles_as("???");
    for (int i = 0; i < N; i++) {
        record(i);
        restart(i, 0);
        apply_wrongly(i, 10, 6, 6, IN_CODE);
    }
    assert_settles_as("RRR");
    for (int i = 0; i < N; i++)
        redeploy(i, 1, 0);
    assert_settles_as("...");
}

TEST(a_majority_is_suspect_while_the_outvoted_member_runs)
{
    begin_with_errors(IN_CODE, 0, 0);
    assert_alpha_marked_at(5);
    struct replica *bravo = &replicas[BRAVO];
    assert_true(zn_divergence_is_suspect(&bravo->divergence, &bravo->roster));
    bravo->roster.replicas[ALPHA].is_up = false;
    bravo->roster.replicas[ALPHA].is_closing = true;
    assert_true(zn_divergence_is_suspect(&bravo->divergence, &bravo->roster));
    bravo->roster.replicas[ALPHA].is_closing = false;
    assert_false(zn_divergence_is_suspect(&bravo->divergence, &bravo->roster));
}
