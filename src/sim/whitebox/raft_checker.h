/* SPDX-License-Identifier: MIT */
/*
 * The invariants of Raft, across all replicas of a log. Both the whole-system simulator and that of
 * Raft alone (tests/sim/raft) run this after each step, as TigerBeetle's VOPR does its checkers. So
 * a false promise fails when it is made, and not only if later faults expose it to a caller.
 *
 * The checker keeps its own books, from the messages and WAL records that it is shown, and calls no
 * function of src/raft that decides anything. Sections are those of Ongaro's dissertation.
 *
 *   1. Log matching. An index and a term name one entry, with one predecessor: in each log, record
 *      and message. A leader only appends, and a committed entry never changes (figure 3.2).
 *   2. Durability. A term, a vote or an entry is on disk before a message promises it (3.8). What
 *      another replica has counted is never forgotten under the same member id.
 *   3. Votes. A replica has one in each term, for a log that is as up-to-date as its own. A term
 *      has one leader, with the votes of a majority and with all that is committed (3.4, 3.6).
 *   4. Commitment. Only a leader commits, an entry of its own term that a majority has on disk.
 *   5. Reads. A read index covers all that was committed when the read began. A majority has
 *      answered a round of heartbeats that began no earlier, or a lease had not yet ended (6.4).
 *   6. Leases. One runs from the start of such a round, and ends before a later leader may commit.
 *   7. Configurations. The latest one in the log is in effect. The next one differs in one voter at
 *      most, and waits until that one and an entry of the leader's term are committed (4.1).
 *   8. A state on disk gets ahead of the WAL only if the WAL has the current term, and no entries
 *      that have been truncated in memory.
 */
#ifndef ZN_SIM_WHITEBOX_RAFT_CHECKER_H
#define ZN_SIM_WHITEBOX_RAFT_CHECKER_H

#include <stddef.h>

#include "base/limits.h"
#include "raft/raft.h"

#define SIM_RAFT_READS_KEPT 16

/* All that has happened in one log. All zero but `reallocate` at first. */
struct sim_raft_checker {
    void *(*reallocate)(void *block, size_t bytes); /* as realloc(), and never fails */
    /* Forged messages have come. From then on, only what rests on no message is checked. */
    bool has_forgeries;
    char failure[256]; /* the first one, of the replica that was being checked; or "" */

    uint64_t commit_index;
    struct sim_raft_table {
        void *at;
        size_t n, capacity;
    } indexes, entries, terms, rounds, promises;
};

struct sim_raft_voters {
    int n;
    uint64_t ids[ZN_RAFT_MEMBERS_MAX];
};

/* One struct zn_raft, from the end of its replay until it is closed. */
struct sim_raft_replica {
    /* From the simulator; the rest is all zero at first. */
    struct sim_raft_checker *checker;
    const struct zn_raft *raft;
    uint64_t clock_offset_us; /* its clock shows this, plus the true time at its speed */
    uint64_t clock_permille;
    bool has_state_on_disk;
    bool may_be_stale; /* its data directory, and in a way that the others need not notice */

    /* As of the last step. */
    bool was_seen, leads;
    bool may_discard; /* it has applied nothing of a long WAL */
    struct zn_raft_hard_state state;
    uint64_t last_index, last_term, commit_index;
    uint64_t configuration_hash, configuration_index;
    struct sim_raft_voters voters;

    /* What its WAL has, and will have after the write in flight. */
    struct sim_raft_disk {
        struct zn_raft_hard_state state;
        uint64_t index; /* the log in memory, up to here */
        bool has_truncated_entries;
    } durable, writing;

    /* What it has received in this term, as candidate and leader. */
    struct sim_raft_answers {
        uint64_t member_id;
        bool has_voted;
        uint64_t index, round;
        uint64_t round_us; /* when that round began */
    } answers[2 * ZN_RAFT_PEERS_MAX];
    int answers_n;

    uint64_t last_read_id, confirmed_read_id;
    struct sim_raft_read {
        uint64_t id, begun_us, commit_index;
    } reads[SIM_RAFT_READS_KEPT]; /* the latest ones, by id */
};

/* After any call that may have changed the instance, and before the first of those below. Times are
 * true ones. */
void sim_raft_check(struct sim_raft_replica *replica, uint64_t now_us);

/* Before zn_raft_receive(), and in the place of sim_raft_check() after it. */
void sim_raft_check_arrival(struct sim_raft_replica *replica, const struct zn_raft_message *m);
void sim_raft_check_received(struct sim_raft_replica *replica, const struct zn_raft_message *m,
                             uint64_t now_us);
/* What zn_raft_next() and zn_raft_next_record() have returned. */
void sim_raft_check_action(struct sim_raft_replica *replica, const struct zn_raft_action *action);
void sim_raft_check_record(struct sim_raft_replica *replica, const struct zn_raft_record *record);
/* Before zn_raft_persisted(). */
void sim_raft_note_persisted(struct sim_raft_replica *replica);

/* Calls free(). */
void sim_raft_checker_close(struct sim_raft_checker *checker);

#endif
