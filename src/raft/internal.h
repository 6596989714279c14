/* SPDX-License-Identifier: MIT */
/*
 * The state of a replica, shared by the files of raft/ and seen by no other folder.
 *
 * Each file calls only files further down; `make tidy` holds the order.
 *
 *   raft.c     start and end, events, the order of actions, snapshots of the own state
 *   election.c    candidates and votes
 *   confchange.c   changes of the members
 *   replication.c     a leader: entries and snapshots for each peer, commits, reads
 *   follower.c   a follower: entries and snapshots from the leader, and the answers
 *   validate.c    what every message has to fulfil
 *   recovery.c   the promises of the others; whether the own folder is an old copy, or this replica was removed
 *   term.c    terms, and whether they are on disk
 *   tracker.c    the members, and other replicas that core has heard of
 *   log.c      the newest entries in memory
 *   callers.c  the callers and their last answers
 *   configuration.c  a list of members as a command
 *   codec.c    messages and WAL records <-> bytes
 *   entry.c  a user's command
 *
 * There is no queue of messages. The state says which messages are due, and zn_raft_next() builds the next
 * message from the state. So memory is bounded, and messages always carry the newest state.
 */
#ifndef ZN_RAFT_INTERNAL_H
#define ZN_RAFT_INTERNAL_H

#include "base/limits.h"
#include "base/rand.h"
#include "raft/log.h"
#include "raft/raft.h"

/* The log in memory has four quarters: old entries for late followers, entries since the last snapshot, uncommitted
 * entries, and the first entries of new leaders. So a follower always has room for the entries that its leader has to
 * commit. While a snapshot takes long, the oldest entries make room, and stay on the disk. */
#define ZN_RAFT_LOG_PARTS 4

enum zn_raft_role {
    ZN_RAFT_ROLE_FOLLOWER,
    ZN_RAFT_ROLE_PRECANDIDATE, /* asks for support before a real election */
    ZN_RAFT_ROLE_CANDIDATE,
    ZN_RAFT_ROLE_LEADER,
};

/* How a leader sends to a peer. */
enum zn_raft_flow {
    ZN_RAFT_FLOW_PROBE,    /* looks for the last equal entry: a message, then its answer */
    ZN_RAFT_FLOW_STREAM,   /* as much as the window allows */
    ZN_RAFT_FLOW_SNAPSHOT, /* the peer needs deleted entries */
};

/* The replicas that core knows have places in its arrays: this one the first, then members and others that have sent
 * something. A replica keeps its place while it is a member. Sets have a bit for each place. */
#define ZN_RAFT_SELF 0

struct zn_raft_peer {
    int rank; /* of a member: in the list */
    enum zmqnet_role role;

    /* as a voter: answers that are due */
    uint64_t prevoted_term; /* of the answer to PREVOTE; 0: none is due */
    bool prevote_refused;
    uint64_t prevote_later; /* the term of a PREVOTE refused only because of the present leader */
    bool voted_due, vote_refused;         /* of the answer to VOTE */
    uint64_t vote_index, vote_index_term; /* from there */
    bool gone;                            /* the process has ended */
    uint64_t rtt_us;                      /* 0: not known */

    /* as its leader; set anew by each election */
    enum zn_raft_flow flow;
    uint64_t match; /* the logs are equal up to here, and the peer has synced it */
    uint64_t next; /* the first entry to send; of a witness: behind the one that it was asked for */
    uint64_t told; /* of the commit index */
    bool waiting; /* for the answer to a PROBE, or to the question how much of a snapshot the peer has */
    bool busy; /* its line has not taken the last message yet */
    uint64_t heard_us, moved_us;
    uint64_t round; /* the last answered heartbeat */
    bool beat_due, take_over_due;

    uint64_t goal,
        goal_us;     /* the last entry when a round of catching up began, and when that was */
    uint64_t lag_us; /* how long that round, or the one before, has taken */

    struct zn_raft_snapshot snapshot; /* SNAPSHOT */
    uint64_t offset, sent;            /* the peer has this much of it, and got as much */

    uint64_t recall_ticket; /* of the answer to RECALL; 0: none is due */

    uint64_t read_ticket, read_index, read_round; /* a read for the peer; ticket 0: none */
};

struct zn_raft {
    int n; /* places in use */
    uint64_t now_us;
    uint64_t unix_us; /* the time of day is that much later than now_us */
    struct zn_rand rand;
    struct zn_raft_limits limits;

    struct zn_raft_hard_state state;
    bool state_changed;        /* since the last save */
    bool saving, state_saving; /* a save is on its way to the disk; with a changed state */

    struct zn_raft_log log;
    uint64_t commit, applied;
    uint64_t applying;                /* so many entries behind `applied` were given to the state */
    struct zn_raft_snapshot snapshot; /* the last snapshot on disk */
    bool snapshot_asked;

    /* The list of members in effect: that of the log, or a later one that others know to be committed. */
    struct zn_raft_command *list;
    uint64_t list_index;                 /* its entry; 0: another replica has told it */
    uint64_t members, voters, witnesses; /* sets; witnesses are voters */

    /* Of each place: who has it, and what that replica has promised. */
    struct zn_raft_promise promises[ZN_RAFT_PEERS_MAX];
    uint64_t remember_us; /* when they have to go to the disk without entries; 0: they are there */

    /* a start: what has this folder promised? */
    uint64_t recall;          /* the ticket of the question; 0: this replica takes part */
    uint64_t recalled;        /* a set: this replica, and those that have answered */
    uint64_t recall_us;       /* when to ask again */
    uint64_t recall_until_us; /* then the answers of a majority suffice */
    uint64_t recall_ask;      /* a set: have not been asked yet */
    uint64_t called;          /* a set: have sent something since the start */
    uint64_t told;            /* how much the replica has known that has told `list` */
    bool removed;             /* another replica says so */

    enum zn_raft_role role;
    int leader;  /* -1: none is known */
    int elected; /* the same, but until the term ends */
    uint64_t election_us;
    bool is_needed; /* stands for election without a vote of its own: election.c */
    /* Sets of replicas. A candidate may ask for consent to the next term, and still get the votes of this one. */
    uint64_t votes;    /* of this term, with the own one; 0: has not asked for any, or has won */
    uint64_t consents; /* to the next term */
    uint64_t ask;      /* have not been asked yet */

    uint64_t leader_commit; /* as a follower has heard last */

    /* a follower: answers that are due to the leader; set anew by each term */
    uint64_t matched;  /* equal to the leader's log up to here */
    uint64_t answered; /* the last synced entry told to the leader */
    bool answer_due, refuse_due;
    uint64_t refused, hint, hint_term;
    uint64_t round;
    bool witness_due;
    enum { ZN_RAFT_WITNESS_SAVED, ZN_RAFT_WITNESS_NEW, ZN_RAFT_WITNESS_SAVING } witness;
    uint64_t missing; /* as in struct zn_raft_status */
    struct zn_raft_snapshot incoming;
    uint64_t incoming_bytes;
    bool incoming_is_old; /* from an earlier leader, or from before the start */
    bool taken_due;
    enum { ZN_RAFT_INSTALL_NOT, ZN_RAFT_INSTALL_DUE, ZN_RAFT_INSTALL_RUNS } install;

    /* a leader; `round` counts its heartbeats */
    uint64_t beat_us;
    int transfer;                         /* -1: none */
    bool leases;                          /* constant: leases are wanted */
    uint64_t leased_us;                   /* until then reads need no message */
    uint64_t lease_round, lease_begun_us; /* the round that prolongs the lease; 0: none */
    bool lease_given_up;                  /* by the leader that has handed over to this candidate */
    uint64_t commits_us; /* nothing is committed before; UINT64_MAX: the time has to be chosen */
    uint64_t transfer_us;
    struct { /* one entry after the other shows how fast the disks are */
        uint64_t index, begun_us;
        uint64_t others_us; /* until the first of them had it on disk; 0: not yet */
    } timed;
    uint64_t resign_us; /* not before this time again because of the disk */
    bool needs_witness; /* the others are no majority that answers in time */
    struct zn_raft_peer peers[ZN_RAFT_PEERS_MAX];

    /* reads of this replica */
    uint64_t ticket;      /* the last one given out */
    uint64_t ticket_done; /* all up to here are answered */
    uint64_t ticket_sent; /* asked from the leader; 0: none */
    uint64_t ticket_us;
    uint64_t ticket_index; /* ACT_READ is due for ticket_done */
    bool ticket_due;

    struct zn_raft_refused refusals;
    uint64_t refusals_us; /* the last report */

    struct zn_raft_entry *entries; /* of the last action */
};

static inline uint64_t zn_raft_bit(int place) { return 1ull << place; }
static inline bool zn_raft_has(uint64_t set, int place) { return set >> place & 1; }
/* Whether the set has more than half of the voters. */
static inline bool zn_raft_majority(uint64_t voters, uint64_t set)
{
    return 2 * __builtin_popcountll(set & voters) > __builtin_popcountll(voters);
}

static inline bool zn_raft_is_from_leader(const struct zn_raft_message *m)
{
    return m->kind == ZN_RAFT_MSG_APPEND_ENTRIES || m->kind == ZN_RAFT_MSG_INSTALL_SNAPSHOT ||
           m->kind == ZN_RAFT_MSG_WITNESS || m->kind == ZN_RAFT_MSG_TIMEOUT_NOW;
}

/* An answer of a follower or a witness. */
static inline bool zn_raft_is_to_leader(const struct zn_raft_message *m)
{
    return m->kind == ZN_RAFT_MSG_APPEND_ENTRIES_RESPONSE || m->kind == ZN_RAFT_MSG_INSTALL_SNAPSHOT_RESPONSE ||
           m->kind == ZN_RAFT_MSG_WITNESS_RESPONSE;
}

/* tracker.c */

/* The place of this replica; -1: it has none. */
int zn_raft_find(const struct zn_raft *r, uint64_t number);
/* The same, but a new replica gets a place. */
int zn_raft_meet(struct zn_raft *r, uint64_t number);
/* Another list of members is in effect. index: as list_index. */
void zn_raft_use_list(struct zn_raft *r, struct zn_raft_command *list, uint64_t index);
/* After a change of the log: if the last list is another one now, it is in effect. */
void zn_raft_use_log(struct zn_raft *r);

/* term.c */

/* Term, vote and folder are on disk as they are. */
bool zn_raft_state_is_saved(const struct zn_raft *r);
/* Whether this replica has no log, but the list of members. */
bool zn_raft_is_empty_witness(const struct zn_raft *r);
/* A former member becomes a witness with this list. It forgets its entries, but still refuses candidates that lack them. */
void zn_raft_become_witness(struct zn_raft *r, struct zn_raft_command *list);
/* If the log is nearly full, drops the oldest entries from memory: they are on disk, and applied. */
void zn_raft_make_room(struct zn_raft *r);
/* Whether a leader takes another command. */
bool zn_raft_has_room(struct zn_raft *r);
/* The commit index is not on disk. But whoever appended the last command had room for it, and so had committed all but one
 * pipeline of the entries before. A new leader needs that: a follower cannot hold much more than a pipeline uncommitted. */
void zn_raft_infer_commit(struct zn_raft *r);
/* At most n entries from `first` on, as the next action carries them. */
const struct zn_raft_entry *zn_raft_copy(struct zn_raft *r, uint64_t first, uint64_t n);

/* The replica follows, in this term or a later one; leader -1: none is known yet. */
void zn_raft_follow(struct zn_raft *r, uint64_t term, int leader);
void zn_raft_defer_election(struct zn_raft *r);
/* The silence after which a replica counts as lost: TCP repeats a packet several times before that, on any line. */
uint64_t zn_raft_patience_us(const struct zn_raft *r, int peer);

/* recovery.c */

/* The message of another replica has been handled. */
void zn_raft_note_promise(struct zn_raft *r, int from, const struct zn_raft_message *m);
/* No leader was heard: perhaps this replica was removed. */
void zn_raft_ask_for_members(struct zn_raft *r);
/* The replica knows what it has promised. */
void zn_raft_take_part(struct zn_raft *r);
/* While this replica starts. */
void zn_raft_recall(struct zn_raft *r);
void zn_raft_recalled(struct zn_raft *r, int from, const struct zn_raft_message *m);
/* The message was for another number of this replica. */
void zn_raft_misaddressed(struct zn_raft *r, const struct zn_raft_message *m);
bool zn_raft_next_recall(struct zn_raft *r, int to, struct zn_raft_message *m);

/* election.c */

/* The leader may have ended: consent to the election of another. */
void zn_raft_doubt_leader(struct zn_raft *r);
void zn_raft_ask_first(struct zn_raft *r); /* the election time-out */
void zn_raft_campaign(struct zn_raft *r);  /* without asking first */
void zn_raft_count_votes(struct zn_raft *r);
void zn_raft_prevote(struct zn_raft *r, int from, const struct zn_raft_message *m);
void zn_raft_vote(struct zn_raft *r, int from, const struct zn_raft_message *m);
void zn_raft_voted(struct zn_raft *r, int from, const struct zn_raft_message *m);
bool zn_raft_next_vote(struct zn_raft *r, int to, struct zn_raft_message *m);

/* follower.c */

void zn_raft_take_entries(struct zn_raft *r, const struct zn_raft_message *m);
bool zn_raft_take_snapshot(struct zn_raft *r, const struct zn_raft_message *m);
void zn_raft_witness(struct zn_raft *r, const struct zn_raft_message *m);
bool zn_raft_next_answer(struct zn_raft *r, struct zn_raft_message *m);

/* validate.c */

enum zn_raft_refusal zn_raft_validate(const struct zn_raft *r, int from,
                                   const struct zn_raft_message *m);

/* replication.c */

void zn_raft_lead(struct zn_raft *r);
void zn_raft_beat(struct zn_raft *r);
void zn_raft_begin_peer(struct zn_raft *r, int peer);
void zn_raft_rewind(struct zn_raft *r, int peer);
void zn_raft_advance(struct zn_raft *r); /* the commit index, and what depends on it */
void zn_raft_answered(struct zn_raft *r, int from, const struct zn_raft_message *m);
void zn_raft_read_for(struct zn_raft *r, int peer, uint64_t ticket);
bool zn_raft_next_leading(struct zn_raft *r, int to, struct zn_raft_message *m);

#endif
