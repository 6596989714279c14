/* SPDX-License-Identifier: MIT */
/*
 * Raft as a pure state machine: events and the time go in, actions come out. Section numbers in
 * this directory refer to Ongaro's dissertation, "Consensus: Bridging Theory and Practice" (2014).
 * Rules that are not from there are marked "ours".
 *
 * This layer has no socket, disk, clock or thread. It allocates only when the log in memory grows,
 * and takes a lack of memory for a full log. After one event or several, the driver carries out
 * the actions:
 *
 *     while (zn_raft_next(r, now_us, &action))
 *         see enum zn_raft_action_type
 *     if (the disk is idle && zn_raft_next_record(r, bytes_max, &record))
 *         append it to the WAL and sync; then zn_raft_persisted()
 *
 * A vote or acknowledgement becomes due only after zn_raft_persisted() for what it promises (3.8).
 * So the driver may reorder actions, and a leader replicates entries while its own disk writes
 * them (10.2.1). One record and one APPLY are outstanding at a time; the next one batches whatever
 * has accumulated.
 *
 * Replicas are identified by member id (configuration.h); 0 means none. The driver maps ids to
 * connections, from the configuration and from the messages that it receives.
 */
#ifndef ZN_RAFT_RAFT_H
#define ZN_RAFT_RAFT_H

#include <stdbool.h>

#include "base/limits.h"
#include "raft/checksums.h"
#include "raft/configuration.h"
#include "raft/health_report.h"
#include "raft/message.h"

struct zn_raft;

/* ---- persistent state ---- */

struct zn_raft_snapshot {
    uint64_t index, term; /* the last included entry; index 0: there is no snapshot */
    uint64_t bytes;       /* > 0 */
};

/* A snapshot whose transfer was interrupted; snapshot.index 0: none. */
struct zn_raft_partial_snapshot {
    struct zn_raft_snapshot snapshot;
    uint64_t received_bytes;
};

/* What a replica persists besides its log (3.8). All but the first two fields are ours. */
struct zn_raft_hard_state {
    uint64_t term;
    uint64_t voted_for; /* in this term; 0: nobody */
    uint64_t member_id; /* of this replica; replaced when it has lost data */
    uint64_t leases;    /* 1: a leader may hold a lease, which its successor has to wait out */
    uint64_t loss;      /* the last one passed to zn_raft_data_lost(); 0: none */
    /* The last entry acknowledged as a witness; 0: none. */
    uint64_t witnessed_index, witnessed_term;
};

/* What another replica is known to have persisted (ours, recovery.c). */
struct zn_raft_promise {
    uint64_t member_id; /* 0: unused */
    uint64_t term;
    uint64_t voted_for;           /* in that term; 0: unknown */
    uint64_t log_index, log_term; /* an entry that was on its disk in that term; 0: unknown */
};

/* As prev_term: matches no entry. */
#define ZN_RAFT_NO_TERM UINT64_MAX

/*
 * One WAL record. `entries`, possibly none, replace the log from first_index on, so truncation
 * needs no record of its own. A witness has no log: it stores its configuration at the index of its
 * snapshot, or at index 0.
 */
struct zn_raft_record {
    struct zn_raft_hard_state state;
    const struct zn_raft_promise *promises; /* up to ZN_RAFT_PEERS_MAX */
    uint32_t promises_n;
    uint64_t first_index;
    uint64_t prev_term; /* of the entry at first_index - 1 */
    const struct zn_raft_entry *entries;
    uint32_t entries_n;
    uint64_t commit_index; /* when it was written; no record is written for its sake */
    /* Of entries up to that index. The driver's: neither Raft nor its codec looks at them. */
    struct zn_checksum_list checksums;
};

/* ---- startup and shutdown ---- */

/* 0: the limit of base/limits.h. */
struct zn_raft_limits {
    uint32_t log_entries;
    uint64_t log_bytes;
    uint32_t message_entries;
    uint64_t message_bytes;
    uint32_t replay_entries; /* that replay keeps in memory; 0: a quarter of log_entries */
    uint64_t replay_bytes;   /* likewise; 0: a quarter of log_bytes */
};

struct zn_raft_options {
    uint64_t seed; /* for timeouts, nonces and read ids; must differ between starts */
    uint64_t now_us;
    uint64_t unix_us; /* wall-clock time: bounds plausible terms, and orders new member ids */
    struct zn_raft_limits limits;
    bool leases;       /* as a leader, serve reads under a lease (6.4.1) */
    bool replaces_log; /* though it has no snapshot: zn_raft_bootstrap() acts as for a restore */
    /* Heartbeats are due at multiples of their interval, so that all groups of a process send them
     * at the same moment. */
    bool aligns_heartbeats;
    bool has_state_on_disk; /* applied entries may survive a crash without a snapshot */

    /* From the disk. `state` precedes the first record: the snapshot's term, and the member id. */
    struct zn_raft_hard_state state;
    struct zn_raft_snapshot snapshot;
    struct zn_raft_command *configuration; /* of the snapshot; NULL without one */
    struct zn_raft_partial_snapshot partial;
};

/* Returns 0 or ZMQNET_ENOMEM. */
int zn_raft_open(struct zn_raft **r, const struct zn_raft_options *options);

/* After zn_raft_open(), for each record of the WAL in order. Records that the snapshot covers may
 * be missing. Of a long WAL only the tail stays in memory: see zn_raft_replay_index(). Returns 0,
 * ZMQNET_ENOMEM, or ZMQNET_EPROTO: no correct replica has so many uncommitted entries. */
int zn_raft_replay(struct zn_raft *r, const struct zn_raft_record *record);

/* After replay: makes this configuration the first entry of an empty log (4.4). All initial members
 * must pass the same one. A replica that joins later starts empty and gets it from the leader.
 * Behind a snapshot, which is then a backup, the term becomes at least the Unix time in seconds
 * (ours): terms are fencing tokens, and the log of the backup may have gone on to later ones. */
void zn_raft_bootstrap(struct zn_raft *r, struct zn_raft_command *configuration);

/* After replay: the data directory has lost entries or votes. `loss` identifies the incident and
 * exceeds the old member id. The replica takes a still higher id, and is no member until the leader
 * has added that. Does nothing if `loss` is 0 or already recorded in the WAL. */
void zn_raft_data_lost(struct zn_raft *r, uint64_t loss);

void zn_raft_close(struct zn_raft **r);

/* ---- actions ---- */

enum zn_raft_action_type {
    /* Send `message`. The network may lose, delay, duplicate and reorder messages, but must not
     * deliver one from an earlier incarnation of the sender after one from a later. */
    ZN_RAFT_ACT_SEND = 1,
    /* `message` is an AppendEntries whose entries have left memory. Fill in prev_log_term and
     * entries from the WAL and send it; then zn_raft_sent_from_wal(). */
    ZN_RAFT_ACT_SEND_FROM_WAL,
    /* Apply `entries`, of which the first has `index`; then zn_raft_applied(). The state machine
     * keeps the last applied configuration for its snapshots. */
    ZN_RAFT_ACT_APPLY,
    /* Serve all reads up to `read_id` once the state machine has applied `index`. */
    ZN_RAFT_ACT_READ,
    /* Sync and validate the received chunks of `snapshot`; then zn_raft_snapshot_installed(). */
    ZN_RAFT_ACT_INSTALL_SNAPSHOT,
};

/* Pointers in an action or record are valid until the next call. */
struct zn_raft_action {
    enum zn_raft_action_type type;
    uint64_t index;
    uint64_t read_id;
    struct zn_raft_message message;
    struct zn_raft_snapshot snapshot;
    const struct zn_raft_entry *entries;
    uint32_t entries_n;
};

/* The next action; false: none until the next event. Events may carry a cached time, but this
 * now_us must be read after all of them: a lease may have expired before a read arrived. */
bool zn_raft_next(struct zn_raft *r, uint64_t now_us, struct zn_raft_action *action);

/* What the WAL lacks; false: nothing, or the previous record is still being written. The later the
 * driver asks, the larger the batch. New entries beyond `bytes_max` are left for the next record,
 * but the first one always fits. */
bool zn_raft_next_record(struct zn_raft *r, uint64_t bytes_max, struct zn_raft_record *record);
/* Whether zn_raft_next_record() would return true. */
bool zn_raft_has_record(const struct zn_raft *r);

/* The entries up to this index are committed, but replay has left them in the WAL. zn_raft_next()
 * has no APPLY until the driver has fetched them. 0: none of them is left to apply. */
uint64_t zn_raft_replay_index(const struct zn_raft *r);
/* The first index of the next APPLY; 0: that has to wait for an outstanding action. */
uint64_t zn_raft_next_to_apply(const struct zn_raft *r);
/* Makes an APPLY of some of these entries, which begin at that index. */
void zn_raft_apply_from_wal(struct zn_raft *r, const struct zn_raft_entry *entries,
                            uint32_t entries_n, struct zn_raft_action *action);

/* ---- events: time and network ---- */

/* When zn_raft_tick() is due. */
uint64_t zn_raft_next_us(const struct zn_raft *r);
void zn_raft_tick(struct zn_raft *r, uint64_t now_us);

/* A reading of the wall clock, for the messages and proposals that follow. As for zn_raft_next(),
 * now_us must be read after all events. */
void zn_raft_set_clock(struct zn_raft *r, uint64_t now_us, uint64_t unix_us);

/* A message has arrived, and the driver has checked that m->from sent it. The log takes its own
 * references to commands. Returns true if the driver has to write the chunk of an InstallSnapshot
 * at its offset; offset 0 starts a new file. */
bool zn_raft_receive(struct zn_raft *r, uint64_t now_us, const struct zn_raft_message *m);

/* There is a new connection to a peer. Messages on the old one may be lost. */
void zn_raft_connected(struct zn_raft *r, uint64_t now_us, uint64_t member_id);

/* The connection to a peer was closed: it has probably exited or crashed. A false alarm costs an
 * election at most. */
void zn_raft_disconnected(struct zn_raft *r, uint64_t now_us, uint64_t member_id);

/* The round-trip time to a peer. Timeouts grow with it. */
void zn_raft_set_rtt(struct zn_raft *r, uint64_t member_id, uint64_t rtt_us);

/* Whether messages are queued on the link to a peer. While they are, no entries or chunks are sent
 * there, and none are presumed lost. */
void zn_raft_set_backpressure(struct zn_raft *r, uint64_t now_us, uint64_t member_id, bool on);

/* Whether only heartbeats are left to do, so that the driver may stop ticking (quiesce.c). A leader
 * may still have a minority that is behind. */
bool zn_raft_is_quiet(const struct zn_raft *r);
/* Before the next event: this leader or follower of ours was alive at heard_us, and its wall clock
 * had reached unix_us by then; 0: unknown. */
void zn_raft_resume(struct zn_raft *r, uint64_t now_us, uint64_t member_id, uint64_t heard_us,
                    uint64_t unix_us);

/* While on, this replica begins no election. Afterwards, its election timeout is due at once. */
void zn_raft_hold_campaign(struct zn_raft *r, uint64_t now_us, bool on);

/* While on, the leader has work that a transfer would discard, such as a part of a large
 * transaction. It then resigns for its disk only if that is stalled, not if it is merely slow. */
void zn_raft_set_unfinished_work(struct zn_raft *r, bool on);

/* How well a member, which may be this replica, could lead. It votes as before. */
void zn_raft_set_health(struct zn_raft *r, uint64_t member_id,
                        struct zn_health_report health_report);

/* ---- events: storage and state machine ---- */

/* The record from zn_raft_next_record() is durable. */
void zn_raft_persisted(struct zn_raft *r, uint64_t now_us);

/* Makes a record due although nothing has changed: a new WAL segment needs the hard state. */
void zn_raft_force_record(struct zn_raft *r);

/* Makes the uncommitted entries part of the next record once more, so that older records need only
 * reach the commit index. Does nothing at a leader, or while a record is being written. */
void zn_raft_rewrite_uncommitted(struct zn_raft *r);

/* Completes APPLY. Only now does a leader announce the commit index: clients have often proposed
 * more by then, and the new entries carry it along. */
void zn_raft_applied(struct zn_raft *r);
/* The state machine has applied so many more entries of APPLY, and not the last one. */
void zn_raft_applied_part(struct zn_raft *r, uint32_t applied_n);

/* Completes SEND_FROM_WAL. entries_n 0: the WAL no longer has them. */
void zn_raft_sent_from_wal(struct zn_raft *r, uint64_t now_us, uint64_t member_id,
                           uint64_t prev_log_index, uint32_t entries_n);

/* A snapshot of applied entries is durable. The driver takes one whenever it sees fit. */
void zn_raft_snapshot_taken(struct zn_raft *r, const struct zn_raft_snapshot *taken);

/* Evicts the entries that are applied and durable from memory, except for the latest `kept_bytes`,
 * and frees the room that they leave in the log. Returns the bytes evicted. */
uint64_t zn_raft_shrink(struct zn_raft *r, uint64_t kept_bytes);
/* Of the entries in memory. These three functions include the overhead of each entry. */
uint64_t zn_raft_memory_bytes(const struct zn_raft *r);
/* The log takes no further entry while committed entries of so many bytes wait for `apply` or for
 * the disk. 0, as at first: only struct zn_raft_limits holds. */
void zn_raft_limit_backlog(struct zn_raft *r, uint64_t bytes_max);

/* The driver has not sent the first chunk of a snapshot to this member, and takes one that it can
 * send. The transfer starts over after the next zn_raft_snapshot_taken(). */
void zn_raft_first_chunk_dropped(struct zn_raft *r, uint64_t member_id);

/* The snapshot at `index` is corrupt, and zn_raft_snapshot_taken() has reported a replacement,
 * perhaps at the same index. Transfers of the corrupt one start over. */
void zn_raft_snapshot_replaced(struct zn_raft *r, uint64_t index);

/* How much of the chunks that zn_raft_receive() has accepted is not written yet. The leader gets
 * credit only for the rest; and at ZN_RAFT_UNWRITTEN_CHUNKS_MAX, further chunks are dropped. */
void zn_raft_set_unwritten_chunks(struct zn_raft *r, uint32_t n, uint64_t bytes);

/* Completes INSTALL_SNAPSHOT, with the snapshot's configuration. The state machine has to load it
 * before the entries of the next APPLY, and may skip those of an outstanding one, which it still
 * completes. NULL: it could not be written or is invalid, and the leader sends it again. */
void zn_raft_snapshot_installed(struct zn_raft *r, uint64_t now_us,
                                struct zn_raft_command *configuration);

/* ---- requests ---- */

/*
 * Appends a command to the leader's log, which takes a reference. It is committed when APPLY
 * delivers it. Returns 0, or:
 *   ZMQNET_ESTATE  this replica is not the leader, or is transferring leadership
 *   ZMQNET_EFULL   until more entries are committed and applied
 */
int zn_raft_propose(struct zn_raft *r, struct zn_raft_command *command);
/* The same for a command that was made at an earlier zn_raft_time_us(), which its entry carries. */
int zn_raft_propose_at(struct zn_raft *r, struct zn_raft_command *command, uint64_t time_us);
/* Whether these two would return anything but ZMQNET_ESTATE. */
bool zn_raft_takes_proposals(const struct zn_raft *r);

/*
 * Appends a configuration to the leader's log, which takes a reference. It takes effect at once
 * (4.1). It may add or remove one voter, and any number of learners and observers. A full member
 * starts as a learner; a voter has to be removed before it takes another role. Returns 0, or:
 *   ZMQNET_ESTATE     not now: this replica is not the leader or has committed nothing in its term,
 *                     the previous change is uncommitted, or the new voter has not caught up. Or
 *                     the change removes the leader, which transfers leadership instead
 *   ZMQNET_ENOQUORUM  no majority of the new voters responds: the log would become unavailable
 *   ZMQNET_EINVAL     not a configuration, or not a permitted change
 *   ZMQNET_EFULL      as for zn_raft_propose()
 */
int zn_raft_propose_configuration(struct zn_raft *r, uint64_t now_us,
                                  struct zn_raft_command *configuration);

/*
 * Goes through recovery again, as after a restart of the process. Only there does a replica that
 * has kept the log act on its removal, or become the witness. Returns 0, or ZMQNET_ESTATE unless a
 * restart would find all as it is: the WAL lacks nothing, and zn_raft_is_at_snapshot().
 */
int zn_raft_restart(struct zn_raft *r, uint64_t now_us);
/* Whether the state machine has got no entry behind the snapshot, and zn_raft_next() has none. */
bool zn_raft_is_at_snapshot(const struct zn_raft *r);
/* Makes a witness forget the snapshot of an earlier role, so that its log starts at index 0. The
 * state machine must be empty. Returns false if this is no witness, or if it is busy. A replay
 * needs the snapshot's file until zn_raft_is_all_on_disk() is true again. */
bool zn_raft_forget_snapshot(struct zn_raft *r);
/* Whether a restart would find all as it is. */
bool zn_raft_is_all_on_disk(const struct zn_raft *r);

/* A witness takes its leader's silence for normal. After this call, it asks at its next election
 * timeout whether it was removed, as other replicas always do. */
void zn_raft_expect_removal(struct zn_raft *r);

/* Starts a linearizable read, at any replica (6.4). Returns its read id; ids ascend. */
uint64_t zn_raft_read_index(struct zn_raft *r, uint64_t now_us);

/* If this replica leads, it becomes a follower, so that an election starts a new term. */
void zn_raft_step_down(struct zn_raft *r, uint64_t now_us);

/* Transfers leadership to a voter (3.10); 0: to the most up-to-date one of the fittest. Aborted
 * after an election timeout. Returns 0, ZMQNET_ESTATE (not the leader) or ZMQNET_ENOPEER (no
 * eligible target). */
int zn_raft_transfer_leadership(struct zn_raft *r, uint64_t now_us, uint64_t member_id);

/* ---- status ---- */

/* Why the last leader ceased to lead, as this replica saw it: name, text. */
#define ZN_RAFT_LEADER_CHANGES(X)                                                                  \
    X(START, "this replica has started")                                                           \
    X(TIMEOUT, "the last leader was silent for an election timeout")                               \
    X(DISCONNECTED, "the connection to the last leader was closed")                                \
    X(NO_QUORUM, "this replica was the leader, and lost contact with the majority")                \
    X(HIGHER_TERM, "another replica started an election")                                          \
    X(STEP_DOWN, "this replica was the leader, and has stepped down")                              \
    X(TRANSFER, "leadership was transferred")                                                      \
    X(IMPAIRED, "this replica is impaired, and has transferred leadership")                        \
    X(BACKLOG, "this replica has a long apply backlog, and has transferred leadership")            \
    X(SLOW_DISK, "this replica has a slow disk, and has transferred leadership")                   \
    X(REMOVAL, "this replica is ceasing to be a voter, and has transferred leadership")

enum zn_raft_leader_change {
#define ZN_RAFT_LEADER_CHANGE_ENUM(name, text) ZN_RAFT_LEADER_CHANGE_##name,
    ZN_RAFT_LEADER_CHANGES(ZN_RAFT_LEADER_CHANGE_ENUM)
#undef ZN_RAFT_LEADER_CHANGE_ENUM
};

struct zn_raft_status {
    uint64_t member_id; /* changes when this replica has lost data or was removed */
    uint64_t leader_id; /* 0: unknown */
    enum zn_raft_leader_change leader_change;
    uint64_t term;
    uint64_t last_index;
    uint64_t witnessed_index, witnessed_term; /* as in the hard state */
    uint64_t commit_index;
    /* This replica has caught up once it has applied this: the leader's commit index, plus one
     * while no entry of the current term is committed here. */
    uint64_t catch_up_index;
    uint64_t snapshot_index;
    uint64_t missing_index; /* the witness denies its vote for lack of this entry; 0: it does not */
    enum zmqnet_role role;
    bool needs_witness; /* at the leader: the witness stands in for a member */
    bool is_recovering; /* then role and configuration may be a peer's, for a moment */
    /* A peer says that this replica was removed, or is the witness now. See zn_raft_restart(). */
    bool is_demoted;
    /* In effect, and valid until the next event; NULL: unknown. */
    const struct zn_raft_command *configuration;
    /* Of its entry or of a later snapshot: the configuration is committed when this index is. */
    uint64_t configuration_index;
};
void zn_raft_status(const struct zn_raft *r, struct zn_raft_status *status);
/* As in the status, but cheap enough for each command. */
uint64_t zn_raft_commit_index(const struct zn_raft *r);
enum zmqnet_role zn_raft_own_role(const struct zn_raft *r);
/* The term of the last entry. */
uint64_t zn_raft_last_term(const struct zn_raft *r);
/* The length of the entries behind the commit index. */
uint64_t zn_raft_uncommitted_bytes(const struct zn_raft *r);
/* At a leader: the time for a new entry, and a member's skew (clock.h). 0: unknown. */
uint64_t zn_raft_time_us(const struct zn_raft *r);
uint64_t zn_raft_skew_us(const struct zn_raft *r, uint64_t member_id);

struct zn_raft_member_status {
    uint64_t match_index;
    uint64_t snapshot_offset, snapshot_bytes; /* of a snapshot transfer; 0: there is none */
    bool is_active;                           /* has responded within an election timeout */
    bool is_impaired;
    bool is_less_fit; /* than the leader */
    bool caught_up;   /* may be promoted to voter */
};
/* The leader's view of a member. Other replicas know only themselves, and otherwise return 0s. */
struct zn_raft_member_status zn_raft_member_status(const struct zn_raft *r, uint64_t member_id);

/* An entry that has not been applied, behind both the snapshot and zn_raft_replay_index(). */
struct zn_raft_entry zn_raft_unapplied_entry(const struct zn_raft *r, uint64_t index);
/* The first client command in memory at or after *index, which is set to its index; or NULL. */
struct zn_raft_command *zn_raft_next_command(const struct zn_raft *r, uint64_t *index);

/* used[0] is the index of the latest snapshot; the rest are those being sent to peers. The driver
 * may delete any other older snapshot. */
void zn_raft_snapshots_in_use(const struct zn_raft *r, uint64_t used[ZN_RAFT_PEERS_MAX]);

/* The highest term that a message may have at this wall-clock time. */
uint64_t zn_raft_term_max(uint64_t unix_us);

/* Why a message was refused as invalid (validate.c): name, text. No correct replica sends one, so
 * the sender is faulty or its key is compromised. */
/* clang-format off */
#define ZN_RAFT_REFUSALS(X)                                                                        \
    X(TERM, "its term is higher than elections can explain")                                       \
    X(LEADER, "another replica is the leader in the same term")                                    \
    X(ORDER, "an entry has a later term than the next entry or the message")                       \
    X(CONTRADICTION,                                                                               \
      "it contradicts an entry that is committed, or that the same leader has sent")               \
    X(CONFIGURATION, "an entry is not a valid configuration")                                      \
    X(SNAPSHOT, "its fields do not match the snapshot")                                            \
    X(RESPONSE, "it acknowledges something that was never sent")
/* clang-format on */

enum zn_raft_refusal {
    ZN_RAFT_REFUSED_NOT,
#define ZN_RAFT_REFUSAL_ENUM(name, text) ZN_RAFT_REFUSED_##name,
    ZN_RAFT_REFUSALS(ZN_RAFT_REFUSAL_ENUM)
#undef ZN_RAFT_REFUSAL_ENUM
};

struct zn_raft_refused {
    uint64_t count; /* since the last report */
    uint64_t from;  /* the sender of the last one */
    enum zn_raft_refusal why;
};
/* Reports refused messages, at most once a second. Returns false if there is nothing to report. */
bool zn_raft_refused(struct zn_raft *r, struct zn_raft_refused *refused);

#endif
