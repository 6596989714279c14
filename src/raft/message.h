/* SPDX-License-Identifier: MIT */
/*
 * The messages between replicas. Section and figure numbers refer to Ongaro's dissertation.
 *
 * A leader numbers its rounds of heartbeats. Its requests carry the current `round`, and responses
 * echo the highest one seen, which proves that the leader still led when that round began (6.4).
 */
#ifndef ZN_RAFT_MESSAGE_H
#define ZN_RAFT_MESSAGE_H

#include "raft/entry.h"

/* The message types: enum name and printed name. The position in this list is the value on the
 * wire. */
#define ZN_RAFT_MESSAGE_TYPES(X)                                                                   \
    X(PRE_VOTE, "PreVote")                                                                         \
    X(PRE_VOTE_RESPONSE, "PreVoteResponse")                                                        \
    X(REQUEST_VOTE, "RequestVote")                                                                 \
    X(REQUEST_VOTE_RESPONSE, "RequestVoteResponse")                                                \
    X(APPEND_ENTRIES, "AppendEntries")                                                             \
    X(APPEND_ENTRIES_RESPONSE, "AppendEntriesResponse")                                            \
    X(INSTALL_SNAPSHOT, "InstallSnapshot")                                                         \
    X(INSTALL_SNAPSHOT_RESPONSE, "InstallSnapshotResponse")                                        \
    X(READ_INDEX, "ReadIndex")                                                                     \
    X(READ_INDEX_RESPONSE, "ReadIndexResponse")                                                    \
    X(RECOVERY, "Recovery")                                                                        \
    X(RECOVERY_RESPONSE, "RecoveryResponse")                                                       \
    X(WITNESS, "Witness")                                                                          \
    X(WITNESS_RESPONSE, "WitnessResponse")                                                         \
    X(TIMEOUT_NOW, "TimeoutNow")                                                                   \
    X(CLOCK, "Clock")

enum zn_raft_message_type {
#define ZN_RAFT_MESSAGE_ENUM(name, text) ZN_RAFT_MSG_##name,
    ZN_RAFT_MESSAGE_TYPES(ZN_RAFT_MESSAGE_ENUM)
#undef ZN_RAFT_MESSAGE_ENUM
};

/* RequestVote (figure 3.1), and PreVote (9.6). */
struct zn_raft_request_vote {
    uint64_t last_log_index;
    uint64_t last_log_term;
};

struct zn_raft_pre_vote_response {
    bool vote_granted;
    /* If the vote is denied, the last entry that the sender has acknowledged as a witness, or 0. It
     * tells the candidate which entry it may be missing. */
    uint64_t witnessed_index;
};

struct zn_raft_request_vote_response {
    bool vote_granted;
    /* Echoes the request, because the vote is valid only for a candidate with that log. */
    struct zn_raft_request_vote request;
};

/* AppendEntries (figure 3.1). */
struct zn_raft_append_entries {
    uint64_t prev_log_index;
    uint64_t prev_log_term;
    const struct zn_raft_entry *entries;
    uint32_t entries_n;
    uint64_t leader_commit;
    uint64_t leader_persisted; /* the last entry on the leader's disk */
    uint64_t round;
};

/* Why AppendEntries failed the consistency check, and where the leader should probe next. */
struct zn_raft_rejection {
    uint64_t prev_log_index; /* copied from the rejected request */
    uint64_t hint_index;     /* the follower's last entry that may still match */
    uint64_t hint_term;
    uint64_t commit_index; /* the follower's commit index */
};

struct zn_raft_append_entries_response {
    bool success;
    /* The follower's log matches and is persisted up to this index. 0 on failure. */
    uint64_t match_index;
    struct zn_raft_rejection rejection; /* all 0 on success */
    uint64_t round;
};

/* InstallSnapshot (figure 5.3). The driver carries the chunk itself. */
struct zn_raft_install_snapshot {
    uint64_t last_index;
    uint64_t last_term;
    uint64_t offset;
    /* The length of the chunk. A request with length 0 is a heartbeat, which asks the follower at
     * which offset the transfer should resume. */
    uint64_t chunk_bytes;
    uint64_t total_bytes;
    uint64_t round;
};

struct zn_raft_install_snapshot_response {
    uint64_t last_index; /* identifies the snapshot that is being received */
    uint64_t next_offset;
    uint64_t round;
};

/* ReadIndex (6.4). */
struct zn_raft_read_index {
    uint64_t read_id;
};

struct zn_raft_read_index_response {
    uint64_t read_id;
    uint64_t index; /* the leader's commit index at some moment after the request arrived */
};

/* A replica sends a Recovery message (ours, recovery.c) at startup. It asks a peer which votes and
 * entries the peer remembers of the sender, and who the members are. The answer shows whether the
 * sender has lost data or was removed. */
struct zn_raft_recovery {
    uint64_t nonce;
};

struct zn_raft_recovery_response {
    uint64_t nonce;
    /* What the sender remembers of the receiver, as in struct zn_raft_promise. */
    uint64_t promised_term;
    uint64_t promised_vote;
    uint64_t promised_log_index;
    uint64_t promised_log_term;
    /* The sender's own state. */
    uint64_t commit_index;
    uint64_t configuration_index;
    /* The term of the entry at the higher of commit_index and configuration_index. */
    uint64_t log_term;
    const struct zn_raft_entry *configuration; /* NULL if the sender knows no configuration */
};

/* A Witness message (ours, witness.c). The leader sends it instead of AppendEntries to a witness,
 * which is a voter that stores no log. */
struct zn_raft_witness {
    /* The entry that the witness is asked to acknowledge, so that the witness counts towards the
     * majority for that entry. It is an entry of the current term that is already on the leader's
     * disk, so the leader can still get the witness's vote after a power failure. 0 means that
     * there is no such entry yet. */
    uint64_t index;
    /* The leader's current configuration, or NULL. It is sent only while the witness may lack
     * it. */
    const struct zn_raft_entry *configuration;
    uint64_t round;
};

struct zn_raft_witness_response {
    /* The last entry of the current term that the witness has durably acknowledged. The witness
     * denies its vote to candidates that lack this entry. 0 if there is no such entry, or if the
     * acknowledgement is still being written. */
    uint64_t match_index;
    uint64_t round;
};

struct zn_raft_message {
    enum zn_raft_message_type type;
    uint64_t from, to; /* member ids */
    /* The term that the message belongs to: the sender's current one, or that of the proposed
     * election in a PreVote and in the response that grants it. */
    uint64_t term;
    bool leases; /* as far as the sender knows, a leader may hold a lease */
    /* The sender's wall clock (clock.h); 0: unknown. On the wire only in votes, AppendEntries,
     * responses to a leader, and Clock. */
    uint64_t unix_us;
    /* TimeoutNow (3.10) and Clock (ours, witness.c) have no arguments. */
    union {
        struct zn_raft_request_vote pre_vote;
        struct zn_raft_pre_vote_response pre_vote_response;
        struct zn_raft_request_vote request_vote;
        struct zn_raft_request_vote_response request_vote_response;
        struct zn_raft_append_entries append_entries;
        struct zn_raft_append_entries_response append_entries_response;
        struct zn_raft_install_snapshot install_snapshot;
        struct zn_raft_install_snapshot_response install_snapshot_response;
        struct zn_raft_read_index read_index;
        struct zn_raft_read_index_response read_index_response;
        struct zn_raft_recovery recovery;
        struct zn_raft_recovery_response recovery_response;
        struct zn_raft_witness witness;
        struct zn_raft_witness_response witness_response;
    };
};

#endif
