/* SPDX-License-Identifier: MIT */
/*
 * Bootstrap: how replicas with new data directories agree to start a log. Raft leaves this open
 * (dissertation, section 4.4), so the rules are ours. Plain and sharded logs use the same protocol,
 * and differ only in their participants. join.h covers a replica that finds an existing log.
 *
 * The protocol is a two-phase commit, because a peers file can change right after its replica has
 * agreed. Each message contains the sender's whole state, so messages may be lost or repeated.
 *
 *     coordinator    starts an attempt --------> (rule 3) ...  all have voted: commits (rule 4)
 *     participants                     prepare, then vote -----^
 *
 *   1. The coordinator is the first member by name. It starts an attempt only if all participants
 *      are connected, consent, and have no log. A majority is not enough, because the others might
 *      have a log. All participants must have the same members in their peers files, the same
 *      backup or none, and different storage ids. Those that keep a state must run the same
 *      program. Either all participants restore their backup as a copy, or none does.
 *   2. A replica that is not a participant might also have a log, or a peers file by which it would
 *      start a log without the coordinator. Either blocks the bootstrap. Such a replica need not
 *      run, but it gets one election timeout to report.
 *   3. A participant votes for one attempt at a time. Its vote counts once it is durable. The
 *      driver of a sharded log first stores the initial configuration of each shard.
 *   4. The coordinator commits when all participants have voted. The attempt becomes the log id.
 *   5. The coordinator aborts the attempt if rule 1 or 2 stops holding, if a participant comes back
 *      with another data directory or an older program, and when the coordinator restarts.
 *   6. A vote binds the participant, even across restarts, until it learns the id of a log or the
 *      coordinator reports that the attempt was aborted.
 *   7. A replica that has heard of a log, or has started to restore a backup, records that a log
 *      exists. From then on it consents only to a restore. With the option `replace`, it never
 *      consents.
 *   8. A replica that restores a backup stops if a peer has a log that did not start from this
 *      backup. One of the two is a mistake, and only the operator knows which.
 *   9. A former member does not block a restore, if it knows that its removal is committed.
 *  10. The coordinator starts an attempt only if the log is wanted: a participant has a request, or
 *      one is willing and none objects (creation.h). A replica reports only its own stance, so a
 *      request ends with the replica that has it. A participant that objects checks this rule
 *      itself, because a coordinator of 0.5.0 does not know it.
 */
#ifndef ZN_LOG_PROTOCOLS_BOOTSTRAP_H
#define ZN_LOG_PROTOCOLS_BOOTSTRAP_H

#include "base/rand.h"
#include "log/protocols/message.h"
#include "log/protocols/roster.h"

enum zn_participants {
    /* For a plain log: the replicas to which the peers file gives a role in the log. */
    ZN_PARTICIPANTS_WITH_ROLE,
    /* For a sharded log: all replicas of the peers file, and each counts as a member. The members
     * of one shard cannot decide alone, because after an edit all of them may be new machines. */
    ZN_PARTICIPANTS_ALL,
};

struct zn_bootstrap_options {
    enum zn_participants participants;
    uint64_t storage_id;
    struct zn_program program; /* the program that this replica announces */
    /* The option `replace` is set: this replica may join a log, but never starts one. */
    bool only_joins;
    /* The option `restore` is set: the new log is to start from a backup. */
    bool restores;
    uint64_t backup_id;        /* the id of the backup that this replica has, or 0 */
    struct zn_identity source; /* the log from which this replica's backup was taken */
    /* The restored log is an independent copy. It does not descend from the source, so it does not
     * supersede the source. */
    bool restores_as_copy;
    uint64_t seed; /* the seed for attempt ids; must differ between restarts */
};

/* Why a replica can neither start a log nor join one, or why identity.h holds its copy back. */
enum zn_blocked_reason {
    ZN_BLOCKED_NONE,          /* not blocked, or blocked only for a moment */
    ZN_BLOCKED_LOST_MAJORITY, /* some replicas have a log, but too few to continue it */
    ZN_BLOCKED_SEVERAL_LOGS,  /* the peers have different logs */
    ZN_BLOCKED_ONLY_JOINS,    /* nobody has a log, and the options forbid starting one */
    ZN_BLOCKED_LOG_EXISTS,    /* nobody has a log, and rule 7 forbids starting one */
    /* This replica has voted, and the coordinator is down (`slot`) or is not listed. */
    ZN_BLOCKED_IN_DOUBT,
    ZN_BLOCKED_NOT_SET_UP, /* nobody has a log, and nobody has asked for one (rule 10) */
    /* The other reasons are about the peer in `slot`. */
    ZN_BLOCKED_PEER_SILENT,
    ZN_BLOCKED_PEER_HAS_LOG,
    ZN_BLOCKED_PEER_OTHER_FILE,
    /* The peer has a different backup, or only one of the two replicas has a backup. */
    ZN_BLOCKED_PEER_OTHER_BACKUP,
    ZN_BLOCKED_PEER_OTHER_ANCESTORS, /* only one side restores as a copy */
    ZN_BLOCKED_PEER_OTHER_PROGRAM,
    ZN_BLOCKED_PEER_REFUSES,
};

struct zn_blocked {
    enum zn_blocked_reason reason;
    int slot;
};

/* Why a copy yields. The rules are those of identity.h. */
struct zn_yield {
    enum zn_yield_reason {
        ZN_YIELD_NONE,
        ZN_YIELD_SUPERSEDED, /* a log that was restored from this log exists (rule 1) */
        ZN_YIELD_GENERATION, /* a shard has a newer generation; the other fields are unused */
    } reason;
    int slot;        /* the slot of a peer that has the other log */
    uint64_t log_id; /* the id of the other log */
};

struct zn_bootstrap_peer {
    bool has_reported; /* the peer has reported on its current connection */
    struct zn_bootstrap_report report;
    uint64_t reported_us;
    /* At the coordinator: the peer's storage id when the attempt started. */
    uint64_t asked_storage_id;
    /* The operator has been told that this peer has another log (identity.h). */
    bool was_named_as_foreign;
};

struct zn_bootstrap {
    struct zn_bootstrap_options options;
    struct zn_bootstrap_peer *peers; /* by slot; the driver owns the memory */
    uint64_t peers_hash;             /* the hash of what the participants' files must agree on */
    struct zn_rand rand;

    /* Three versions of the bootstrap record. The protocol changes `wanted`, the driver is writing
     * `writing`, and `durable` is on the disk. */
    struct zn_bootstrap_record wanted, writing, durable;
    enum { ZN_RECORD_IDLE, ZN_RECORD_WRITING, ZN_RECORD_FAILED } write;

    bool is_coordinating; /* the attempt in wanted.vote is this replica's, and is undecided */
    /* While `is_coordinating` is set: the program version for the new log's initial
     * configuration. */
    uint32_t version;

    enum zn_stance stance; /* the log's owner sets it, and may raise it to a request */
    /* zn_bootstrap_awaits_request() holds, and the peers have had time to report a log. The replica
     * then refuses calls. zn_bootstrap_step() maintains this field. */
    bool is_not_set_up;

    /* The driver sets these before it calls zn_bootstrap_step() or zn_bootstrap_receive(). */
    /* The group's owner does not allow a restore yet, so this replica must not start an attempt. */
    bool is_vetoed;
    /* Shards that were prepared for an earlier attempt have not been deleted yet. */
    bool has_leftovers;

    /* The functions of identity.h maintain the next five fields. */
    struct zn_standing standing;
    struct zn_yield yield;
    uint64_t leader_until_us; /* when standing.has_leader ends, unless a leader is seen again */
    bool is_in_conflict;      /* this replica must refuse calls */
    int conflict_slot;        /* during a conflict: the peer whose report causes it */

    /* When this replica began to ask its peers under the current peers file, or 0 before the first
     * step. */
    uint64_t asking_since_us;
    uint64_t news_us; /* when a report last contained anything new */
    /* The reason for being blocked that was last reported to the operator. */
    struct zn_blocked told;
};

/* Initializes the protocol. `bootstrap->peers` must already be set. */
void zn_bootstrap_init(struct zn_bootstrap *bootstrap, const struct zn_roster *roster,
                       const struct zn_bootstrap_options *options,
                       const struct zn_bootstrap_record *durable);
/* Handles a change of the peers file. If the change concerns a bootstrap that is still undecided,
 * this replica aborts its attempt and waits for new reports from its peers. */
void zn_bootstrap_follow_file(struct zn_bootstrap *bootstrap, const struct zn_roster *roster);

/* Clears a slot that the roster has given to another replica. */
static inline void zn_bootstrap_forget(struct zn_bootstrap *bootstrap, int slot)
{
    bootstrap->peers[slot] = (struct zn_bootstrap_peer){0};
}

bool zn_bootstrap_is_participant(const struct zn_bootstrap *bootstrap,
                                 const struct zn_roster *roster, int slot);

/* Returns whether this replica knows the id of its log. The id may not be durable yet. */
static inline bool zn_bootstrap_is_decided(const struct zn_bootstrap *bootstrap)
{
    return bootstrap->wanted.identity.log_id != 0;
}

static inline bool zn_bootstrap_log_exists(const struct zn_bootstrap *bootstrap)
{
    return bootstrap->wanted.log_exists || bootstrap->durable.identity.log_id != 0;
}

/* Returns whether a vote binds this replica. A vote binds until its release is durable. */
static inline bool zn_bootstrap_has_voted(const struct zn_bootstrap *bootstrap)
{
    return bootstrap->wanted.vote.attempt != 0 || bootstrap->durable.vote.attempt != 0;
}

/* Returns whether this replica would take part in starting a log, if the log were wanted. */
bool zn_bootstrap_may_create(const struct zn_bootstrap *bootstrap, const struct zn_roster *roster);
/* Returns whether, as far as this replica knows, no log exists and none is wanted (rule 10). */
bool zn_bootstrap_awaits_request(const struct zn_bootstrap *bootstrap,
                                 const struct zn_roster *roster);

/* ---- the protocol ---- */

/* Starts, aborts or commits this replica's attempt. Call it regularly, and after each report.
 * Returns true if it has committed: `wanted` then has the identity of the new log. */
bool zn_bootstrap_step(struct zn_bootstrap *bootstrap, const struct zn_roster *roster,
                       uint64_t now_us);

struct zn_bootstrap_report zn_bootstrap_report_for(const struct zn_bootstrap *bootstrap,
                                                   const struct zn_roster *roster, int to);
/* Stores the report, and applies rules 3, 6 and 7. */
void zn_bootstrap_receive(struct zn_bootstrap *bootstrap, const struct zn_roster *roster, int from,
                          const struct zn_bootstrap_report *report, uint64_t now_us);
/* Records that a log exists (rule 7), when the evidence does not come from a peer's report. */
void zn_bootstrap_note_log(struct zn_bootstrap *bootstrap);

/* Returns the id of the log that the peer last reported. Returns 0 if the peer has no log, or if
 * rule 9 applies. */
uint64_t zn_bootstrap_log_of(const struct zn_bootstrap *bootstrap, const struct zn_roster *roster,
                             int slot);
/* Returns whether the log of this peer must stop the restore (rule 8). */
bool zn_bootstrap_stops_restore(const struct zn_bootstrap *bootstrap,
                                const struct zn_roster *roster, int slot);
/* Makes this replica part of a log that has already been committed. */
void zn_bootstrap_adopt(struct zn_bootstrap *bootstrap, struct zn_identity identity,
                        uint64_t backup_id);

/* ---- the record on disk ---- */

/* Returns whether the driver must write `wanted`. A failed write may have changed the disk, so it
 * is always repeated. */
bool zn_bootstrap_must_write(const struct zn_bootstrap *bootstrap);
/* Returns the record that the driver must write. The driver then calls zn_bootstrap_written(). */
const struct zn_bootstrap_record *zn_bootstrap_start_write(struct zn_bootstrap *bootstrap);
void zn_bootstrap_written(struct zn_bootstrap *bootstrap, bool has_succeeded);

/* ---- for the operator ---- */

/* Returns why this replica has no log yet. */
struct zn_blocked zn_bootstrap_find_blocked(const struct zn_bootstrap *bootstrap,
                                            const struct zn_roster *roster);
/* Returns whether to tell the operator this reason now. Each reason is told once, and only when the
 * reports have settled, because a normal bootstrap looks blocked for a moment. */
bool zn_bootstrap_should_tell(struct zn_bootstrap *bootstrap, struct zn_blocked blocked,
                              uint64_t now_us);

#endif
