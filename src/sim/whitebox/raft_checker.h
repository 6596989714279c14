/* SPDX-License-Identifier: MIT */
/*
 * The invariants of Raft, across all replicas of a log. Both the whole-system simulator and the
 * Raft simulator (tests/sim/raft) run this checker after each step, as TigerBeetle's VOPR runs its
 * checkers. A false promise therefore fails when it is made, and not only if later faults expose it
 * to a caller.
 *
 * The checker builds its own state from the messages and WAL records that it is shown, and calls no
 * function of src/raft that decides anything. Section numbers refer to Ongaro's dissertation.
 *
 *   1. Log matching. An index and a term identify one entry with one predecessor, in every log,
 *      record and message. A leader only appends, and a committed entry never changes (figure 3.2).
 *   2. Durability. A term, a vote or an entry is on disk before a message promises it (3.8). What
 *      another replica has counted is never forgotten under the same member id.
 *   3. Votes. A replica votes at most once in a term, and only for a log that is as up-to-date as
 *      its own. A term has at most one leader. That leader has the votes of a majority, and stores
 *      all committed entries (3.4, 3.6).
 *   4. Commitment. Only a leader commits, and only an entry of its own term that a majority has on
 *      disk.
 *   5. Reads. A read index covers all that was committed when the read began. A majority has
 *      answered a round of heartbeats that began no earlier, or a lease had not yet ended (6.4).
 *   6. Leases. A lease starts with a round of heartbeats that a majority has answered, and ends
 *      before a later leader may commit.
 *   7. Configurations. The latest configuration in the log is in effect. A new configuration
 *      differs from it in at most one voter. It is appended only after the previous configuration
 *      and an entry of the leader's term are committed (4.1).
 *   8. A state on disk gets ahead of the WAL only if the WAL has the current term, and no entries
 *      that have been truncated in memory.
 */
#ifndef ZN_SIM_WHITEBOX_RAFT_CHECKER_H
#define ZN_SIM_WHITEBOX_RAFT_CHECKER_H

#include <stddef.h>

#include "base/limits.h"
#include "raft/raft.h"

#define SIM_RAFT_READS_KEPT 16

/* Everything that has happened in one log. Initialise `reallocate`, and set all other fields to
 * zero. */
struct sim_raft_checker {
    void *(*reallocate)(void *block, size_t bytes); /* works like realloc(), and never fails */
    /* Set once forged messages have arrived. From then on, only the invariants that depend on no
     * message are checked. */
    bool has_forgeries;
    /* The first failure, which concerns the replica that was being checked, or "". */
    char failure[256];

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

/* The checker's view of one struct zn_raft, from the end of its replay until it is closed. */
struct sim_raft_replica {
    /* The simulator sets the fields of this first group. All other fields start as zero. */
    struct sim_raft_checker *checker;
    const struct zn_raft *raft;
    /* The replica's clock shows this offset plus the true time, scaled by clock_permille. */
    uint64_t clock_offset_us;
    uint64_t clock_permille;
    bool has_state_on_disk;
    /* The data directory may be an old copy, which the other replicas need not notice. The checker
     * then does not require the replica to remember its earlier promises. */
    bool may_be_stale;

    /* The replica's state after the last step. */
    bool was_seen, leads;
    /* The replica is replaying a long WAL, and has applied none of it yet. If it becomes a witness
     * now, it may discard entries, and so lower its commit index. */
    bool may_discard;
    struct zn_raft_hard_state state;
    uint64_t last_index, last_term, commit_index;
    uint64_t configuration_hash, configuration_index;
    struct sim_raft_voters voters;

    /* `durable` is what the WAL contains. `writing` is what it will contain after the write in
     * flight. */
    struct sim_raft_disk {
        struct zn_raft_hard_state state;
        uint64_t index; /* the WAL contains the in-memory log up to this index */
        bool has_truncated_entries;
    } durable, writing;

    /* The answers that the replica has received in this term, as a candidate and as the leader. */
    struct sim_raft_answers {
        uint64_t member_id;
        bool has_voted;
        uint64_t index, round;
        uint64_t round_us; /* when the round of heartbeats `round` began */
    } answers[2 * ZN_RAFT_PEERS_MAX];
    int answers_n;

    uint64_t last_read_id, confirmed_read_id;
    struct sim_raft_read {
        uint64_t id, begun_us, commit_index;
    } reads[SIM_RAFT_READS_KEPT]; /* the latest reads, indexed by id */
};

/* Checks the invariants. Call this after any call that may have changed the instance, and before
 * the first use of the functions below. All times are true times, not times on the replica's
 * clock. */
void sim_raft_check(struct sim_raft_replica *replica, uint64_t now_us);

/* Call sim_raft_check_arrival() before zn_raft_receive(). After zn_raft_receive(), call
 * sim_raft_check_received() instead of sim_raft_check(). */
void sim_raft_check_arrival(struct sim_raft_replica *replica, const struct zn_raft_message *m);
void sim_raft_check_received(struct sim_raft_replica *replica, const struct zn_raft_message *m,
                             uint64_t now_us);
/* These functions check what zn_raft_next() and zn_raft_next_record() have returned. */
void sim_raft_check_action(struct sim_raft_replica *replica, const struct zn_raft_action *action);
void sim_raft_check_record(struct sim_raft_replica *replica, const struct zn_raft_record *record);
/* Records that the WAL write in flight has become durable. Call this before zn_raft_persisted(). */
void sim_raft_note_persisted(struct sim_raft_replica *replica);

/* Releases the checker's tables with free(). */
void sim_raft_checker_close(struct sim_raft_checker *checker);
/* Makes `to` know exactly what `from` knows. */
void sim_raft_checker_copy(struct sim_raft_checker *to, const struct sim_raft_checker *from);

#endif
