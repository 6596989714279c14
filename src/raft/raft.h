/* SPDX-License-Identifier: MIT */
/*
 * Raft (Ongaro's dissertation) as one pure state machine: events and the time go in, actions come out.
 *
 * This layer knows no socket, disk, clock or thread, and all its memory but the commands is allocated by
 * zn_raft_open(). After each event, or after several, the driver carries out the actions:
 *
 *     while (zn_raft_next(r, now_us, &action))
 *         SEND      send over the network, which may lose, delay, repeat and reorder messages. But
 *                   messages of an earlier run of a process never arrive after those of a later run
 *         SEND_OLD  the same, with entries from the disk; then zn_raft_sent_from_wal()
 *         APPLY     hand the entries to the replicated state; then zn_raft_applied()
 *         READ      run the reads of these tickets when the state has applied up to this index
 *         SNAPSHOT  save the replicated state as of any applied entry; then zn_raft_snapshot_taken()
 *         INSTALL   sync the received parts of the snapshot, load the snapshot; then zn_raft_snapshot_installed()
 *     if (the disk is free && zn_raft_next_record(r, &save))
 *         write it, durably; then zn_raft_persisted()
 *
 * Messages with a promise become due only after zn_raft_persisted() for the promised entries, so the driver may reorder
 * actions, and a leader sends entries while its own disk writes them. There is one save at a time, and one APPLY: the next one
 * has all that has come meanwhile. The pointers in an action are valid until the next call.
 */
#ifndef ZN_RAFT_RAFT_H
#define ZN_RAFT_RAFT_H

#include <stdbool.h>

#include "raft/configuration.h"

struct zn_raft;

/*
 * Replicas are known by their numbers (raft/configuration.h), in messages, events and actions. 0 is nobody. The driver finds the
 * connection: the list of members says who has a number, and a replica that is not in the list yet has sent a message.
 */

/* ---- messages ---- */

/*
 * Fields not listed here are 0. `term` is the sender's term; in PREVOTE and PREVOTED, the term of the
 * planned election. `leases` is as in struct zn_raft_hard_state. A message for another number than the receiver's has no effect:
 * it was for the folder that this replica has lost.
 *
 * PREVOTE, VOTE       index, index_term: the last entry of the candidate
 * PREVOTED            refused; index: then the last entry that a witness has acknowledged
 * VOTED               refused; index, index_term: from the VOTE
 * APPEND              index, index_term: the entry before `entries`; commit; round; hint: the last entry on
 *                     the leader's disk
 * APPENDED            index: equal to the leader's log up to here, and synced; round.
 *                     refused: `index` is that of the APPEND, and the entry at `hint` has the term index_term; commit
 * SNAPSHOT            index, index_term: the last entry in the snapshot; offset, bytes: this part; total:
 *                     the size of the snapshot; round
 * SNAPSHOT_TAKEN      index; offset: where the next part begins; round
 * READ                ticket
 * READ_FROM           ticket; index: the commit index of the leader after READ came
 * RECALL              ticket: what has this replica promised, and who are the members?
 * RECALLED            ticket; round: the term of the promise; hint: the vote; index, index_term: an entry that it has;
 *                     commit; entries: the last list of members; total: its entry
 * WITNESS             index: an entry of this term that the leader's disk has, or 0; round; entries: the list of members
 *                     if the witness may not have it yet
 * WITNESSED           index: candidates must have this entry of this term; synced; round
 * TAKE_OVER           begin an election at once
 */
#define ZN_RAFT_MESSAGE_TYPES(X)                                                                           \
    X(PRE_VOTE, "prevote")                                                                          \
    X(PRE_VOTE_RESPONSE, "prevoted")                                                                        \
    X(REQUEST_VOTE, "vote")                                                                                \
    X(REQUEST_VOTE_RESPONSE, "voted")                                                                              \
    X(APPEND_ENTRIES, "append")                                                                            \
    X(APPEND_ENTRIES_RESPONSE, "appended")                                                                        \
    X(INSTALL_SNAPSHOT, "snapshot")                                                                        \
    X(INSTALL_SNAPSHOT_RESPONSE, "snapshot_taken")                                                            \
    X(READ_INDEX, "read")                                                                                \
    X(READ_INDEX_RESPONSE, "read_from")                                                                      \
    X(RECOVERY, "recall")                                                                            \
    X(RECOVERY_RESPONSE, "recalled")                                                                        \
    X(WITNESS, "witness")                                                                          \
    X(WITNESS_RESPONSE, "witnessed")                                                                      \
    X(TIMEOUT_NOW, "take_over")

enum zn_raft_message_type {
#define ZN_RAFT_KIND_ENUM(name, text) ZN_RAFT_MSG_##name,
    ZN_RAFT_MESSAGE_TYPES(ZN_RAFT_KIND_ENUM)
#undef ZN_RAFT_KIND_ENUM
};

struct zn_raft_message {
    enum zn_raft_message_type kind;
    bool refused, leases;
    union {
        struct {
            uint64_t from, to; /* numbers of replicas */
            uint64_t term;
            uint64_t index, index_term, hint;
            uint64_t commit;
            uint64_t round; /* of heartbeats: the answers prove that the leader still leads */
            uint64_t ticket;
            uint64_t offset, bytes, total;
        };
        uint64_t numbers[12]; /* the same, for the driver */
    };
    const struct zn_raft_entry *entries;
    uint32_t entries_n;
};

/*
 * Why a message is refused: name, text. No correct replica sends such a message, so its sender has a fault, or an
 * attacker has the sender's key. raft/validate.c has the rules.
 */
/* clang-format off */
#define ZN_RAFT_REFUSALS(X)                                                                        \
    X(TERM, "its term is higher than elections can explain")                                       \
    X(LEADER, "another replica leads in the same term")                                            \
    X(ORDER, "an entry has a later term than the next one, or than the message")                   \
    X(CONTRADICTION, "it contradicts an entry that is committed, or that the same leader has sent") \
    X(MEMBERS, "an entry is no list of members")                                                   \
    X(SNAPSHOT, "its numbers do not fit the snapshot")                                             \
    X(ANSWER, "it acknowledges what was never sent")
/* clang-format on */

enum zn_raft_refusal {
    ZN_RAFT_REFUSED_NOT,
#define ZN_RAFT_REFUSAL_ENUM(name, text) ZN_RAFT_REFUSED_##name,
    ZN_RAFT_REFUSALS(ZN_RAFT_REFUSAL_ENUM)
#undef ZN_RAFT_REFUSAL_ENUM
};

/* ---- the disk ---- */

struct zn_raft_snapshot {
    uint64_t index, term; /* the last covered entry; 0: there is no snapshot */
    uint64_t bytes;       /* > 0 */
};

/* The beginning of a snapshot that a leader was sending; index 0: none. */
struct zn_raft_partial_snapshot {
    struct zn_raft_snapshot of;
    uint64_t bytes;
};

struct zn_raft_hard_state {
    uint64_t term;
    uint64_t vote;   /* given in this term to this replica; 0: to none */
    uint64_t number; /* of this replica: a new one when promises were lost */
    uint64_t
        leases; /* 1: a leader may answer reads alone, and a new one has to wait before it commits */
    uint64_t loss;                      /* the last one that zn_raft_repair() was told; 0: none */
    uint64_t witnessed, witnessed_term; /* the last entry acknowledged as a witness; 0: none */
};

/* What another replica has promised last, as this one knows. */
struct zn_raft_promise {
    uint64_t number, term;      /* number 0: of nobody */
    uint64_t vote;              /* in this term; 0: not known */
    uint64_t index, index_term; /* an entry that was on its disk in this term; 0: not known */
};

struct zn_raft_record {
    struct zn_raft_hard_state state;
    const struct zn_raft_promise *promises; /* up to ZN_RAFT_PEERS_MAX */
    uint32_t promises_n;
    /* `entries` replace the log from index `first` on. There may be no entries.
     * before_term is the term of the entry at first - 1.
     * A witness has no log: its list of members takes the place of the last entry in the snapshot, or of entry 0. */
    uint64_t first, before_term;
    const struct zn_raft_entry *entries;
    uint32_t entries_n;
};

/* ---- actions ---- */

enum zn_raft_action_type {
    ZN_RAFT_ACT_SEND = 1, /* message */
    ZN_RAFT_ACT_SEND_FROM_WAL, /* message; without index_term and entries: the disk has them */
    /* entries, entries_n; index of the first entry; once, until zn_raft_applied(). A list of members is a part of the state */
    ZN_RAFT_ACT_APPLY,
    ZN_RAFT_ACT_READ, /* ticket: the last of the tickets; index */
    ZN_RAFT_ACT_TAKE_SNAPSHOT, /* index of the last entry that has to be in it; once, until zn_raft_snapshot_taken() */
    ZN_RAFT_ACT_INSTALL_SNAPSHOT, /* snapshot; once, until zn_raft_snapshot_installed() */
};

struct zn_raft_action {
    enum zn_raft_action_type type;
    uint64_t index, ticket;
    struct zn_raft_message message;
    struct zn_raft_snapshot snapshot;
    const struct zn_raft_entry *entries;
    uint32_t entries_n;
};

/* The next action; false: none until the next event. Events may carry an old time, as that of the driver's turn. But
 * now_us is read after all events so far, since a lease may have ended before a read came. */
bool zn_raft_next(struct zn_raft *r, uint64_t now_us, struct zn_raft_action *action);
/* All that the disk lacks; false: nothing, or the last save goes on. The later the driver asks, the fewer writes it needs. */
bool zn_raft_next_record(struct zn_raft *r, struct zn_raft_record *save);

/* ---- start and end ---- */

struct zn_raft_limits { /* 0: the limit of base/limits.h */
    uint32_t log_entries;
    uint64_t log_bytes;
    uint32_t message_entries;
    uint64_t message_bytes;
};

struct zn_raft_options {
    uint64_t seed; /* of time-outs and tickets; must differ between starts */
    uint64_t now_us;
    uint64_t unix_us; /* the time of day, since 1970; only limits what a false replica can claim */
    struct zn_raft_limits limits;
    bool leases; /* as a leader, answer reads without a message: docs/raft.md */
    /* From the disk. `state` is that before the first save: the term of the snapshot, and the number of the replica. */
    struct zn_raft_hard_state state;
    struct zn_raft_snapshot snapshot;
    struct zn_raft_command *members; /* the list in the snapshot; NULL: there is no snapshot */
    struct zn_raft_partial_snapshot begun;  /* before the last process ended */
};

/* Returns 0 or ZMQNET_ENOMEM. */
int zn_raft_open(struct zn_raft **r, const struct zn_raft_options *options);
/* Call after zn_raft_open() for each save on the disk, in order. Saves covered by the snapshot may be missing.
 * Returns 0 or ZMQNET_ENOMEM. */
int zn_raft_replay(struct zn_raft *r, const struct zn_raft_record *save);
/* After zn_raft_replay(): a log without any entry begins with this list of members, the same at each of them. A replica that
 * joins a log begins without one, and gets everything from the leader. */
void zn_raft_bootstrap(struct zn_raft *r, struct zn_raft_command *members);
/* After zn_raft_replay(): the folder has lost entries or votes. `loss` is a number for this loss, above the one that the
 * replica had; 0: there was none. The replica takes a number above it, and is no member until the leader has put the new
 * number in the place of the old one. Does nothing if the saves already know of this loss. */
void zn_raft_repair(struct zn_raft *r, uint64_t loss);
void zn_raft_close(struct zn_raft **r);

/* ---- events ---- */

/* The time of zn_raft_next_us() is over. */
void zn_raft_tick(struct zn_raft *r, uint64_t now_us);
uint64_t zn_raft_next_us(const struct zn_raft *r);

/* A message has arrived. Returns true if the driver has to write the bytes of a SNAPSHOT at their offset of
 * the incoming snapshot. Offset 0 begins a new snapshot. Takes references to commands in the log. A message that no
 * correct replica sends has no effect; zn_raft_refused() reports it. The driver has checked that m->from is the sender. */
bool zn_raft_receive(struct zn_raft *r, uint64_t now_us, const struct zn_raft_message *m);

struct zn_raft_refused {
    uint64_t count; /* of refused messages since the last report */
    uint64_t from;  /* the sender of the last one */
    enum zn_raft_refusal why;
};
/* Reports refused messages, at most once a second. Returns false if there is nothing to report. */
bool zn_raft_refused(struct zn_raft *r, struct zn_raft_refused *refused);

/* There is a new connection to a peer. Messages on the old connection may be lost. */
void zn_raft_connected(struct zn_raft *r, uint64_t now_us, uint64_t peer);
/* The round trip to a peer. Time-outs grow with it. */
void zn_raft_set_rtt(struct zn_raft *r, uint64_t peer, uint64_t rtt_us);
/* The connection to a peer was closed, or the peer said goodbye: its process has probably ended. A false alarm costs an
 * election at most. */
void zn_raft_disconnected(struct zn_raft *r, uint64_t now_us, uint64_t peer);

/* The line to a peer has not taken all messages yet, or has taken them. Meanwhile core sends no entries and no parts of a
 * snapshot there: they would only wait, and cannot be lost yet. */
void zn_raft_set_backpressure(struct zn_raft *r, uint64_t now_us, uint64_t peer, bool busy);

/* After zn_raft_next_record(): all of it is on disk. */
void zn_raft_persisted(struct zn_raft *r, uint64_t now_us);
/* After ACT_APPLY: the state has applied the entries. Only then a leader tells the others of the commit. Callers have often
 * appended more by then, and the new entries carry the commit index along. */
void zn_raft_applied(struct zn_raft *r);
/* After ACT_SEND_OLD: n entries behind this index have left. 0: the disk does not have them. */
void zn_raft_sent_from_wal(struct zn_raft *r, uint64_t now_us, uint64_t peer, uint64_t index,
                      uint32_t n);
/* After ACT_SNAPSHOT: a snapshot is on disk. index 0: the snapshot failed. Then the next ACT_SNAPSHOT follows at
 * once, so the driver should wait before it reports a failure. */
void zn_raft_snapshot_taken(struct zn_raft *r, const struct zn_raft_snapshot *saved);
/* The file of this snapshot has gone bad, and zn_raft_snapshot_taken() has told of another one,
 * perhaps with the same index. Followers that were being sent the bad one get that. */
void zn_raft_snapshot_replaced(struct zn_raft *r, uint64_t index);
/* Makes a save due although nothing has changed: the driver needs term and vote in a new file. */
void zn_raft_force_record(struct zn_raft *r);
/* Do the entries behind a snapshot need another one? */
bool zn_raft_is_snapshot_due(const struct zn_raft *r, uint64_t from);
/* After ACT_INSTALL: the snapshot is on disk and loaded, with this list of members; or NULL: the snapshot could not be
 * written or read, and the old state remains. Then the leader sends the snapshot again at once. */
void zn_raft_snapshot_installed(struct zn_raft *r, uint64_t now_us, struct zn_raft_command *members);

/* ---- requests ---- */

/* Append to the log, which takes a reference. The command is in the log for good when ACT_APPLY has it. Returns 0,
 * ZMQNET_ESTATE (this replica does not lead, or is handing over), ZMQNET_EFULL (until more is committed and applied). */
int zn_raft_propose(struct zn_raft *r, struct zn_raft_command *command);

/* Ask for a point in the log behind all entries acknowledged before this call, at any replica. Returns a
 * ticket; ACT_READ answers this ticket and all earlier tickets. */
uint64_t zn_raft_read_index(struct zn_raft *r, uint64_t now_us);

/*
 * Replace the list of members, at the leader. The log takes a reference, and the new list is in effect at once. One voter at
 * most may come or go with each change; learners and observers as the driver likes. A new voter was a learner before, and a
 * voter cannot become an observer, but has to leave before.
 * Returns 0, or:
 *   ZMQNET_ESTATE     not now: this replica does not lead, or has not committed an entry of its term; the last change is not
 *                     committed; the new voter has not caught up. Or never by this leader, which would lose its vote: it
 *                     hands over, and the next one goes on
 *   ZMQNET_ENOQUORUM  the leader does not hear a majority of the new voters: the log would stop
 *   ZMQNET_EINVAL     no list, or more than one voter differs
 *   ZMQNET_EFULL      as zn_raft_propose()
 */
int zn_raft_propose_configuration(struct zn_raft *r, uint64_t now_us, struct zn_raft_command *members);

/* Hand leadership over to a voter; 0: to the one with the longest log. The leader gives up after an election
 * time-out. Returns 0, ZMQNET_ESTATE (this replica does not lead), ZMQNET_ENOPEER (the other one cannot lead). */
int zn_raft_transfer_leadership(struct zn_raft *r, uint64_t now_us, uint64_t to);

/* ---- status ---- */

struct zn_raft_status {
    uint64_t number; /* of this replica; changes when the replica has lost promises, or was removed */
    uint64_t leader; /* 0: none is known */
    uint64_t term, last, committed;
    uint64_t
        needed; /* the last entry that is committed anywhere, as the leader says; or a later one if it does not know yet */
    uint64_t snapshot;
    uint64_t missing;      /* the witness waits for a member with this entry; 0: it does not */
    enum zmqnet_role role; /* of this replica */
    /* The list in effect, valid until the next event; NULL: none is known. */
    const struct zn_raft_command *members;
    uint64_t
        members_index; /* of its entry, or of a later snapshot: the change is committed when this is */
};
void zn_raft_status(const struct zn_raft *r, struct zn_raft_status *status);
/* The first command of a caller from the entry *index on that is still in memory; sets *index. NULL: there is none. */
struct zn_raft_command *zn_raft_next_command(const struct zn_raft *r, uint64_t *index);

struct zn_raft_member_status {
    uint64_t match;       /* so much of the log is on its disk */
    uint64_t part, whole; /* bytes that it has of a snapshot; 0: it needs none */
    bool is_heard;        /* within an election time-out */
    bool caught_up;       /* may become a voter */
};
/* Of a member, as its leader knows; all zero at the others. The own `match` is known everywhere. */
struct zn_raft_member_status zn_raft_member_status(const struct zn_raft *r, uint64_t member);
/* The last snapshot on disk comes first, then those that peers are being sent. The driver needs no other older one. */
void zn_raft_snapshots_in_use(const struct zn_raft *r, uint64_t used[ZN_RAFT_PEERS_MAX]);

#endif
