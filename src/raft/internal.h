/* SPDX-License-Identifier: MIT */
/*
 * The state of a replica, private to raft/.
 *
 * Each file calls only files further down; `make tidy` checks the order.
 *
 *   raft.c           startup, dispatch of events and messages, the order of actions, status
 *   persistence.c    what goes into a WAL record, and replay after a restart (3.8)
 *   quiesce.c        an idle replica that is not ticked (ours)
 *   election.c       PreVote and RequestVote (3.4, 9.6)
 *   confchange.c     membership changes (chapter 4)
 *   compaction.c     log compaction: what to discard after a snapshot (5.1)
 *   leader.c         heartbeats, CheckQuorum, the commit index (3.5, 6.2)
 *   replication.c    AppendEntries at the leader (3.5)
 *   follower.c       AppendEntries at the follower (3.5)
 *   snapshot.c       InstallSnapshot, at both ends (5.1)
 *   transfer.c       leadership transfer, TimeoutNow (3.10)
 *   read_index.c     linearizable reads: ReadIndex and leases (6.4)
 *   recovery.c       detects a stale data directory, or removal from the cluster (ours)
 *   witness.c        a voter without a log, at both ends (ours)
 *   validate.c       refuses messages that no correct replica sends (ours)
 *   capacity.c       bounds on the in-memory log and on uncommitted entries (ours)
 *   term.c           stepping down, election timeouts (3.3, 3.4)
 *   tracker.c        the known replicas, the configuration in effect, quorums
 *   progress.c       a leader's view of one follower
 *   clock.c          the time that a majority's clocks show (ours)
 *   log.c            the in-memory tail of the log
 *   codec.c          messages and WAL records <-> bytes
 *   configuration.c  configurations <-> bytes
 *   fields.c         the fields of each type of message, in their order on the wire
 *   sessions.c       client sessions, for the state machine and its snapshots (6.3)
 *   checksums.c      lists of checksums <-> bytes
 *   entry.c          reference-counted commands
 *
 * There is no message queue. The state records which messages are due, and zn_raft_next() builds
 * them on demand. So memory is bounded, and a message always reflects the latest state.
 */
#ifndef ZN_RAFT_INTERNAL_H
#define ZN_RAFT_INTERNAL_H

#include "base/limits.h"
#include "base/rand.h"
#include "base/simulation.h"
#include "raft/clock.h"
#include "raft/log.h"
#include "raft/progress.h"
#include "raft/raft.h"

/* Several limits are a quarter of the in-memory log's capacity, such as the limit on uncommitted
 * entries. See capacity.c. */
#define ZN_RAFT_LOG_QUARTERS 4

/* Each known replica has a slot in the tracker. A set of replicas is a bit mask of slots. */
#define ZN_RAFT_SELF 0
#define ZN_RAFT_NO_SLOT (-1)

/* The server states of figure 3.3, and that of PreVote (9.6). */
enum zn_raft_role {
    ZN_RAFT_ROLE_FOLLOWER,
    ZN_RAFT_ROLE_PRECANDIDATE,
    ZN_RAFT_ROLE_CANDIDATE,
    ZN_RAFT_ROLE_LEADER,
};

/* ---- the other replicas ---- */

/* A ReadIndex request at the leader. */
struct zn_raft_pending_read {
    uint64_t id;    /* 0: no request is pending */
    uint64_t index; /* the commit index when `round` began */
    uint64_t round; /* the heartbeat round that confirms the read; 0: not yet sent */
};

struct zn_raft_peer {
    int rank; /* the peer's position in the configuration, if it is a member */
    enum zmqnet_role role;

    bool disconnected;
    bool backpressure;
    struct zn_health_report health_report;
    uint64_t rtt_us;     /* 0: unknown */
    uint64_t contact_us; /* when the peer last sent a message as our leader or follower */

    /* The responses that this replica owes the peer. */
    struct {
        /* The term of the peer's PreVote request, or 0 if no response is due. */
        uint64_t term;
        bool granted;
        /* The term of the peer's PreVote request if the only possible reason to deny it was a live
         * leader, and otherwise 0. If that leader is lost, the pre-vote is granted then. */
        uint64_t eligible_term;
    } pre_vote;
    struct {
        bool due;
        /* The peer's term and log qualify it for this replica's vote. Whether the peer actually got
         * the vote is recorded in `voted_for` of the hard state. */
        bool eligible;
        struct zn_raft_request_vote request;
    } vote;
    uint64_t recovery_nonce; /* the nonce of the peer's Recovery request; 0: no response is due */
    bool clock_due;          /* this replica is a witness, and must send the peer a Clock message */

    /* The following fields are used while this replica leads. */
    struct zn_raft_progress progress;
    struct zn_raft_pending_read read;
    bool must_answer; /* the peer is a witness, and has not answered since it connected again */
};

/* The known replicas: this replica, the members, and any others that have sent a message. Members
 * keep their slots. */
struct zn_raft_tracker {
    /* The configuration in effect. It is the latest one in the log (4.1), or during recovery a
     * later one from a peer. */
    struct zn_raft_command *configuration;
    /* The log index of `configuration`, or 0 if the configuration came from a peer. */
    uint64_t configuration_index;
    /* Sets of slots. Every witness is also a voter, and every voter is also a member. */
    uint64_t members, voters, witnesses;

    int n; /* slots in use */
    struct zn_raft_peer peers[ZN_RAFT_PEERS_MAX];
    /* For each slot, the replica's member id and what that replica is known to have persisted. This
     * is the only part of a slot that is written to the WAL. */
    struct zn_raft_promise promises[ZN_RAFT_PEERS_MAX];
};

/* ---- the state of each role ---- */

/* The state of a follower. A new term resets all fields except leader_commit. */
struct zn_raft_follower {
    uint64_t leader_commit; /* the leader's commit index, as last received */
    uint64_t match_index;   /* the log matches the leader's up to here, persisted or not */
    uint64_t acked_index;   /* the index that was last acknowledged to the leader */
    uint64_t round;         /* the leader's latest heartbeat round */
    /* The index of the last entry from the leader that was dropped because the log was full, or 0.
     * The follower asks for the entry again once the log has room. */
    uint64_t dropped_index;
    bool ack_due; /* send an acknowledgement even if acked_index has not advanced */
    bool rejection_due;
    bool snapshot_response_due;
    bool witness_response_due;
    struct zn_raft_rejection rejection;
};

/* A candidate that times out asks for pre-votes for the next term, but may still win this one. */
struct zn_raft_candidate {
    /* The set of replicas that voted for us in this term. It is empty unless the election is
     * undecided. */
    uint64_t votes;
    /* The set of replicas that have granted us a pre-vote for the next term. */
    uint64_t pre_votes;
    /* The set of replicas to which a PreVote or RequestVote must still be sent. */
    uint64_t requests_due;
    /* This replica may campaign although it is not a voter, because a candidate with an older log
     * has asked for its vote. During a membership change, it may be the only replica that can
     * win. */
    bool drafted;
    /* The driver has forbidden this replica to start elections (zn_raft_hold_campaign()). */
    bool is_held;
    uint64_t missing_index; /* as in struct zn_raft_status */
};

/* Times how long one entry takes to reach the leader's disk and the followers'. */
struct zn_raft_disk_probe {
    uint64_t index;
    uint64_t start_us;
    uint64_t follower_took_us; /* the fastest follower's time; 0: no follower has the entry yet */
};

struct zn_raft_leader {
    uint64_t round;        /* the heartbeat round, counted from 1 in each term */
    uint64_t heartbeat_us; /* when the next round is due */
    /* The responsive full members are not a majority, so commits need a witness's
     * acknowledgement. */
    bool needs_witness;
    int transferee; /* the slot of the transfer's target, or ZN_RAFT_NO_SLOT */
    enum zn_raft_leader_change transfer_cause;
    uint64_t transfer_deadline_us;
    struct zn_raft_disk_probe disk_probe;
    bool has_unfinished_work; /* see zn_raft_set_unfinished_work() */
    /* The leader starts no leadership transfer on its own before this time, which limits their
     * rate. */
    uint64_t resign_after_us;
    uint64_t time_us; /* the time for new entries, as of the last zn_raft_set_clock() */
};

/* ---- in any role ---- */

/* Tracks the state, other than entries, that has yet to be written to the WAL. */
struct zn_raft_wal {
    /* The driver is writing a record, and has not yet called zn_raft_persisted(). */
    bool writing;
    bool state_dirty;     /* term, vote or member id have changed since the last record */
    bool state_writing;   /* a change of term, vote or member id is being written */
    bool witnessed_dirty; /* state.witnessed_index has changed since the last record */
    bool witnessed_writing;
    /* The next record rewrites the uncommitted entries (zn_raft_rewrite_uncommitted()). It must
     * contain all of them, whatever their size, because they may already have been acknowledged. */
    bool is_rewrite_due;
    /* The time at which a record is due even if there is no new entry, term or vote, or 0 if there
     * is no such deadline. It is set when a peer's promise changes, and by
     * zn_raft_force_record(). */
    uint64_t flush_us;
};

/* The snapshot that is being received from the leader. */
struct zn_raft_incoming {
    enum {
        ZN_RAFT_INCOMING_RECEIVING, /* also used while no transfer is in progress */
        ZN_RAFT_INCOMING_COMPLETE,
        ZN_RAFT_INCOMING_INSTALLING,
    } phase;
    struct zn_raft_snapshot snapshot;
    uint64_t received_bytes;
    /* The size of the received chunks that the driver has not written yet. The chunks may belong to
     * an earlier transfer. */
    uint64_t unwritten_bytes;
    uint32_t unwritten_n; /* the number of chunks that are not written yet */
    /* The transfer started in an earlier term or before a restart, so the current leader may offer
     * another snapshot instead. */
    bool inherited;
};

/* The linearizable reads that were started at this replica. They have ascending ids. last_id is the
 * newest read. The leader has confirmed the reads up to confirmed_id, which may be served once
 * confirmed_index is applied. One ReadIndex request covers all earlier reads. */
struct zn_raft_reads {
    uint64_t last_id;
    uint64_t requested_id; /* the id of the outstanding ReadIndex; 0: none */
    uint64_t retry_us;
    uint64_t confirmed_id;
    uint64_t confirmed_index;
    bool action_due;
};

/* Leader leases (6.4.1). */
struct zn_raft_lease {
    /* This replica takes leases when it leads. The setting never changes after startup. */
    bool enabled;
    uint64_t expires_us;
    /* The heartbeat round that extends the lease once a majority has answered it. 0 means that the
     * next round will be used. */
    uint64_t round;
    uint64_t round_start_us;
    /* The TimeoutNow that started this candidacy said that the previous leader released its
     * lease. */
    bool predecessor_released;
    /* A new leader commits nothing before this time, when the leases of earlier leaders have
     * expired. */
    uint64_t commit_after_us;
};

/* The state of recovery, which checks at startup that the data directory is as recent as the peers
 * remember. */
struct zn_raft_recovery_state {
    /* Identifies this recovery in requests and their responses. It is 0 once recovery is over. */
    uint64_t nonce;
    uint64_t requests_due; /* the set of peers to which a request must be sent */
    /* The set of replicas that have answered the Recovery request. It includes this replica. */
    uint64_t responded;
    uint64_t seen; /* the set of peers that have sent anything since startup */
    uint64_t retry_us;
    /* Until this time, recovery waits for responses from all peers. Afterwards, responses from a
     * majority suffice. 0 means that the deadline is not set yet. */
    uint64_t deadline_us;
    uint64_t adopted_index; /* the index reached by the peer whose configuration we adopted */
    uint64_t adopted_term;  /* the term of the entry at adopted_index */
    bool removed;           /* a peer says that this replica was removed */
    bool expects_removal;   /* see zn_raft_expect_removal() */
    bool demoted;           /* as is_demoted in struct zn_raft_status */
};

/*
 *     last_applied <= last_applied + applying <= commit_index <= log.last
 *
 * log.base is at most commit_index, and above last_applied only after the replay of a long WAL. The
 * role structs are not a union, because parts of each outlive a change of role.
 */
struct zn_raft {
    struct zn_raft_limits limits;
    struct zn_rand rand;
    uint64_t now_us;
    uint64_t unix_offset_us; /* wall-clock time minus now_us, at startup */
    bool replaces_log;       /* as in struct zn_raft_options */
    bool aligns_heartbeats;  /* as in struct zn_raft_options */
    bool has_state_on_disk;  /* as in struct zn_raft_options */

    /* Persistent state (figure 3.1). */
    struct zn_raft_hard_state state;
    struct zn_raft_log log;
    struct zn_raft_snapshot snapshot; /* the latest snapshot on disk */
    struct zn_raft_wal wal;
    /* The configuration of the snapshot from which replay started. */
    struct zn_raft_command *start_configuration;

    /* The state machine. */
    uint64_t commit_index;
    uint64_t last_applied;
    uint64_t applying; /* the number of entries in the outstanding APPLY */
    /* An APPLY is outstanding, but `applying` is 0 because a snapshot has overtaken that APPLY. */
    bool is_apply_covered;

    enum zn_raft_role role;
    int leader_slot;      /* the leader, while it is believed alive; or ZN_RAFT_NO_SLOT */
    int elected_slot;     /* Like leader_slot, but it stays set until the term ends. */
    uint64_t election_us; /* when the election timer fires */
    /* Why the last leader ceased to lead. It is used only for the status. */
    enum zn_raft_leader_change leader_change;
    struct zn_raft_follower follower;
    struct zn_raft_candidate candidate;
    struct zn_raft_leader leader;

    struct zn_raft_tracker tracker;
    struct zn_raft_clock clock;
    struct zn_raft_incoming incoming;
    struct zn_raft_reads reads;
    struct zn_raft_lease lease;
    struct zn_raft_recovery_state recovery;

    struct zn_raft_overruled overruled;
    uint64_t replayed_commit_index; /* the commit index after the replay of the WAL */
    uint64_t proven_term;           /* the latest term whose leader has shown a commit of its own */

    struct zn_raft_refused refusals;
    uint64_t refusals_reported_us;

    uint64_t backlog_bytes_max; /* see zn_raft_limit_backlog() */

    /* A buffer for the entries of the last action or record. It has room for at least log.allocated
     * entries. */
    struct zn_raft_entry *batch;
};

static inline uint64_t zn_raft_min(uint64_t a, uint64_t b) { return a < b ? a : b; }
static inline uint64_t zn_raft_max(uint64_t a, uint64_t b) { return a > b ? a : b; }

static inline uint64_t zn_raft_bit(int slot) { return 1ull << slot; }
static inline bool zn_raft_has(uint64_t set, int slot) { return set >> slot & 1; }

/* Whether the set has more than half of the voters. */
static inline bool zn_raft_majority(uint64_t voters, uint64_t set)
{
    return 2 * __builtin_popcountll(set & voters) > __builtin_popcountll(voters);
}

static inline uint64_t zn_raft_member_id(const struct zn_raft *r, int slot)
{
    return r->tracker.promises[slot].member_id;
}

static inline bool zn_raft_is_less_fit(const struct zn_raft *r, int slot, int than)
{
    return zn_health_report_is_worse(r->tracker.peers[slot].health_report,
                                     r->tracker.peers[than].health_report);
}

/* Whether the replica in this slot may campaign if the current leader fails. */
static inline bool zn_raft_may_succeed(const struct zn_raft *r, int slot)
{
    return zn_raft_has(r->tracker.voters & ~r->tracker.witnesses, slot) &&
           !r->tracker.peers[slot].disconnected && slot != r->leader_slot;
}

static inline bool zn_raft_is_recovering(const struct zn_raft *r) { return r->recovery.nonce != 0; }

/* Whether the current term, vote and member id are on disk. */
static inline bool zn_raft_state_is_persisted(const struct zn_raft *r)
{
    return !r->wal.state_dirty && !r->wal.state_writing;
}

/* Whether an entry of the current term is committed. Only then does the commit index cover
 * everything that earlier leaders have committed (6.4). */
static inline bool zn_raft_committed_in_term(const struct zn_raft *r)
{
    return zn_raft_log_term(&r->log, r->commit_index) == r->state.term;
}

static inline bool zn_raft_is_leader_request(const struct zn_raft_message *m)
{
    return m->type == ZN_RAFT_MSG_APPEND_ENTRIES || m->type == ZN_RAFT_MSG_INSTALL_SNAPSHOT ||
           m->type == ZN_RAFT_MSG_WITNESS || m->type == ZN_RAFT_MSG_TIMEOUT_NOW;
}

static inline bool zn_raft_is_response_to_leader(const struct zn_raft_message *m)
{
    return m->type == ZN_RAFT_MSG_APPEND_ENTRIES_RESPONSE ||
           m->type == ZN_RAFT_MSG_INSTALL_SNAPSHOT_RESPONSE ||
           m->type == ZN_RAFT_MSG_WITNESS_RESPONSE;
}

/*
 * Below, `from` and `to` are slots. A zn_raft_recv_*() handles a validated message. A
 * zn_raft_next_*() returns false if nothing is due; otherwise it fills in the type and arguments
 * of a zeroed message or action.
 */

/* election.c */

void zn_raft_election_timeout(struct zn_raft *r);
/* Starts an election without PreVote. */
void zn_raft_campaign(struct zn_raft *r);
void zn_raft_tally_votes(struct zn_raft *r);
/* Handles the closing of the connection to the leader. */
void zn_raft_leader_lost(struct zn_raft *r);
void zn_raft_recv_pre_vote(struct zn_raft *r, int from, const struct zn_raft_message *m);
void zn_raft_recv_pre_vote_response(struct zn_raft *r, int from, const struct zn_raft_message *m);
void zn_raft_recv_request_vote(struct zn_raft *r, int from, const struct zn_raft_message *m);
void zn_raft_recv_request_vote_response(struct zn_raft *r, int from,
                                        const struct zn_raft_message *m);
/* Tells a stale leader or candidate the current term. */
void zn_raft_reject_stale_term(struct zn_raft *r, int from);
bool zn_raft_next_election_message(struct zn_raft *r, int to, struct zn_raft_message *m);

/* leader.c */

void zn_raft_become_leader(struct zn_raft *r);
void zn_raft_init_follower(struct zn_raft *r, int slot);
void zn_raft_heartbeat(struct zn_raft *r);
/* Advances the commit index, the lease and pending reads. Does nothing unless leading. */
void zn_raft_leader_advance(struct zn_raft *r);
void zn_raft_recv_follower_response(struct zn_raft *r, int from, const struct zn_raft_message *m);
bool zn_raft_next_leader_message(struct zn_raft *r, int to, struct zn_raft_message *m);

/* replication.c */

/* Prepares to resend to this follower, because the messages in flight may have been lost. */
void zn_raft_retransmit(struct zn_raft *r, int slot);
void zn_raft_recv_append_entries_response(struct zn_raft *r, int from,
                                          const struct zn_raft_append_entries_response *response);
/* Builds an AppendEntries, or an InstallSnapshot if the entries were compacted. */
bool zn_raft_next_replication(struct zn_raft *r, int to, struct zn_raft_message *m);

/* follower.c */

void zn_raft_recv_append_entries(struct zn_raft *r, const struct zn_raft_append_entries *request);
bool zn_raft_next_follower_response(struct zn_raft *r, struct zn_raft_message *m);

/* snapshot.c */

bool zn_raft_next_install_snapshot(struct zn_raft *r, int to, struct zn_raft_message *m);
void zn_raft_recv_install_snapshot_response(
    struct zn_raft *r, int from, const struct zn_raft_install_snapshot_response *response);
/* Returns whether the driver has to write the chunk. */
bool zn_raft_recv_install_snapshot(struct zn_raft *r,
                                   const struct zn_raft_install_snapshot *request);
bool zn_raft_next_install_snapshot_response(struct zn_raft *r, struct zn_raft_message *m);
bool zn_raft_next_install_action(struct zn_raft *r, struct zn_raft_action *a);

/* transfer.c */

/* Transfers leadership to the best voter, if there is one. */
void zn_raft_resign(struct zn_raft *r, enum zn_raft_leader_change cause);
void zn_raft_resign_if_disk_is_slow(struct zn_raft *r);
void zn_raft_resign_if_unfit(struct zn_raft *r);
bool zn_raft_next_timeout_now(struct zn_raft *r, int to, struct zn_raft_message *m);

/* read_index.c */

void zn_raft_lease_on_elected(struct zn_raft *r);
/* Starts a new leader's wait for the leases of earlier leaders, if that wait is pending. Call it
 * when r->now_us has just been read from the clock, because a cached time would shorten the
 * wait. */
void zn_raft_lease_on_fresh_time(struct zn_raft *r);
void zn_raft_lease_on_heartbeat(struct zn_raft *r);
void zn_raft_lease_extend(struct zn_raft *r);
/* Releases the lease for the rest of the term. */
void zn_raft_lease_release(struct zn_raft *r);
/* Returns whether a leader may hold a lease, for the field `leases` of an outgoing message of this
 * type. */
bool zn_raft_lease_may_exist(const struct zn_raft *r, enum zn_raft_message_type type);
void zn_raft_recv_read_index(struct zn_raft *r, int from, const struct zn_raft_read_index *request);
/* Assigns waiting reads to the next heartbeat round. Returns whether there were any. */
bool zn_raft_schedule_reads(struct zn_raft *r);
bool zn_raft_next_read_index_response(struct zn_raft *r, int to, struct zn_raft_message *m);
void zn_raft_recv_read_index_response(struct zn_raft *r,
                                      const struct zn_raft_read_index_response *response);
/* Builds a READ action, or a SEND action with a ReadIndex message. */
bool zn_raft_next_read_action(struct zn_raft *r, struct zn_raft_action *a);

/* recovery.c */

/* Records what a message shows its sender to have persisted. Call it after handling a message of
 * the current term. */
void zn_raft_record_promise(struct zn_raft *r, int from, const struct zn_raft_message *m);
void zn_raft_recovery_start(struct zn_raft *r);
void zn_raft_recovery_tick(struct zn_raft *r);
void zn_raft_recovery_finish(struct zn_raft *r);
void zn_raft_recovery_ask_all(struct zn_raft *r);
/* Notes that this peer has sent a message. Call it for each valid message. */
void zn_raft_recovery_saw(struct zn_raft *r, int from);
void zn_raft_recv_recovery_response(struct zn_raft *r, int from,
                                    const struct zn_raft_recovery_response *response);
/* Handles a message that was addressed to another member id. If that id is higher than ours, this
 * replica may take a new id. */
void zn_raft_misaddressed(struct zn_raft *r, uint64_t member_id);
/* Notes that the leader replaces the uncommitted entry at `index`. */
void zn_raft_note_overruled(struct zn_raft *r, uint64_t index);
/* Call it for each message, with the verdict of zn_raft_validate(). Returns whether the message
 * shows that a majority has lost entries which this replica has committed. */
bool zn_raft_notice_abandonment(struct zn_raft *r, const struct zn_raft_message *m,
                                enum zn_raft_refusal why);
bool zn_raft_next_recovery_message(struct zn_raft *r, int to, struct zn_raft_message *m);

/* witness.c */

void zn_raft_update_needs_witness(struct zn_raft *r);
bool zn_raft_next_witness(struct zn_raft *r, int to, struct zn_raft_message *m);
/* Whether this replica is a witness with no entries left from an earlier role. */
bool zn_raft_is_empty_witness(const struct zn_raft *r);
/* Discards the log, but continues to deny votes to candidates that lack the discarded entries. */
void zn_raft_become_witness(struct zn_raft *r, struct zn_raft_command *configuration);
void zn_raft_recv_witness(struct zn_raft *r, const struct zn_raft_witness *request);
bool zn_raft_next_witness_response(struct zn_raft *r, struct zn_raft_message *m);
/* Makes a witness report its clock, and does nothing at other replicas. Call it at each election
 * timeout. */
void zn_raft_share_clock(struct zn_raft *r);
bool zn_raft_next_clock(struct zn_raft *r, int to, struct zn_raft_message *m);

/* validate.c */

enum zn_raft_refusal zn_raft_validate(const struct zn_raft *r, int from,
                                      const struct zn_raft_message *m);

/* capacity.c */

/* If memory is nearly full, drops the oldest entries that are both persisted and applied. */
void zn_raft_evict(struct zn_raft *r);
/* Whether the limits on the number of entries allow this entry to be appended. */
bool zn_raft_has_room(const struct zn_raft *r, const struct zn_raft_entry *entry);
/* Allocates memory for one more entry if necessary, even beyond the log's capacity. Returns false
 * if memory is short, or if the log has ZN_RAFT_LOG_CELLS_MAX entries. */
bool zn_raft_make_cell(struct zn_raft *r);
bool zn_raft_has_full_backlog(const struct zn_raft *r);
/* Evicts old entries, and returns whether a leader may append another command. */
bool zn_raft_reserve_entry(struct zn_raft *r);
/* During replay, drops the oldest entries up to `commit_index` from memory, although they have not
 * been applied. */
void zn_raft_evict_replayed(struct zn_raft *r, uint64_t commit_index);
/* Deletes all entries after the snapshot, including entries that replay has left in the WAL. */
void zn_raft_discard_log(struct zn_raft *r, struct zn_raft_command *configuration);
/* Copies n entries into r->batch. */
const struct zn_raft_entry *zn_raft_batch(struct zn_raft *r, uint64_t first_index, uint64_t n);

/* term.c */

/* Records why the current leader, if any, is being replaced. Call it before clearing
 * leader_slot. */
void zn_raft_note_leader_change(struct zn_raft *r, enum zn_raft_leader_change cause);
/* Becomes a follower in `term`, which is the current term or a later one. leader_slot may be
 * ZN_RAFT_NO_SLOT. */
void zn_raft_become_follower(struct zn_raft *r, uint64_t term, int leader_slot);
void zn_raft_reset_election_timer(struct zn_raft *r);
/* Returns the minimum election timeout, including an allowance for the round-trip time to this
 * peer. */
uint64_t zn_raft_timeout_us(const struct zn_raft *r, int slot);
/* Whether the last contact with this peer was less than zn_raft_timeout_us() ago. */
bool zn_raft_in_contact(const struct zn_raft *r, int slot);
bool zn_raft_has_caught_up(const struct zn_raft *r, int slot);

/* tracker.c */

/* Returns the slot of a replica, or ZN_RAFT_NO_SLOT if the replica is unknown. */
int zn_raft_find(const struct zn_raft *r, uint64_t member_id);
int zn_raft_find_or_add(struct zn_raft *r, uint64_t member_id);
void zn_raft_set_configuration(struct zn_raft *r, struct zn_raft_command *configuration,
                               uint64_t index);
/* Puts the log's latest configuration into effect. Call it after any change to the log. */
void zn_raft_refresh_configuration(struct zn_raft *r);
/* Updates the tracker after state.member_id has changed. */
void zn_raft_refresh_member_id(struct zn_raft *r);
/* Returns the last index that this leader or a voter has persisted. Returns 0 for any other
 * slot. */
uint64_t zn_raft_persisted_index(const struct zn_raft *r, int slot);
/* Returns the last index that a majority has persisted, assuming that the replicas in the set
 * `assumed` have persisted everything. The result is at least the commit index. */
uint64_t zn_raft_quorum_index(const struct zn_raft *r, uint64_t assumed);

#endif
