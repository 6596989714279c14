/* SPDX-License-Identifier: MIT */
/*
 * Raft as a pure state machine: events and the time go in, actions come out. Section numbers in
 * this directory refer to Ongaro's dissertation, "Consensus: Bridging Theory and Practice" (2014).
 * Rules that are not from there are marked "ours".
 *
 * This layer has no socket, disk, clock or thread. It allocates only when the log in memory grows,
 * and treats a lack of memory as a full log. After one event or several, the driver carries out the
 * actions:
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

#include "base/limits.h"
#include "raft/checksums.h"
#include "raft/configuration.h"
#include "raft/health_report.h"
#include "raft/message.h"

struct zn_raft;

/* ---- persistent state ---- */

struct zn_raft_snapshot {
    uint64_t index, term; /* the last included entry; index 0: there is no snapshot */
    uint64_t bytes;       /* the length of the file; always above 0 */
};

/* A snapshot whose transfer was interrupted. snapshot.index is 0 if there is none. */
struct zn_raft_partial_snapshot {
    struct zn_raft_snapshot snapshot;
    uint64_t received_bytes;
};

/* What a replica persists besides its log (3.8). All but the first two fields are ours. */
struct zn_raft_hard_state {
    uint64_t term;
    uint64_t voted_for; /* the vote in this term; 0: nobody */
    uint64_t member_id; /* this replica's id, which is replaced after data loss */
    uint64_t leases; /* 1: a leader may hold a lease, so its successor must wait for the expiry */
    /* Identifies the last loss of data that was passed to zn_raft_data_lost(), or is 0. It prevents
     * the same loss from replacing the member id twice. */
    uint64_t loss;
    /* The last entry that this replica acknowledged as a witness, or 0 if there is none. */
    uint64_t witnessed_index, witnessed_term;
};

/* What another replica is known to have persisted (ours, recovery.c). */
struct zn_raft_promise {
    uint64_t member_id; /* 0: unused */
    uint64_t term;
    uint64_t voted_for; /* the replica's vote in `term`; 0: unknown */
    /* An entry that is known to have been on the replica's disk during `term`. Both are 0 if no
     * such entry is known. */
    uint64_t log_index, log_term;
};

/* A value for prev_term that matches no entry. */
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
    uint64_t prev_term; /* the term of the entry at first_index - 1 */
    const struct zn_raft_entry *entries;
    uint32_t entries_n;
    /* The commit index when the record was written. A change of the commit index alone causes no
     * record. */
    uint64_t commit_index;
    /* The checksums of entries up to commit_index. They belong to the driver, so neither Raft nor
     * its codec reads them. */
    struct zn_checksum_list checksums;
};

/* ---- startup and shutdown ---- */

/* The limits of one replica. A field that is 0 gets the default from raft/limits.h. */
struct zn_raft_limits {
    uint32_t log_entries;
    uint64_t log_bytes;
    uint32_t message_entries;
    uint64_t message_bytes;
    uint32_t replay_entries; /* entries that replay keeps in memory; 0: a quarter of log_entries */
    uint64_t replay_bytes;   /* bytes that replay keeps in memory; 0: a quarter of log_bytes */
};

struct zn_raft_options {
    uint64_t seed; /* for timeouts, nonces and read ids; must differ between starts */
    uint64_t now_us;
    uint64_t unix_us; /* wall-clock time: bounds plausible terms, and orders new member ids */
    struct zn_raft_limits limits;
    bool leases; /* as a leader, serve reads under a lease (6.4.1) */
    /* This log replaces an earlier log, so zn_raft_bootstrap() acts as for a restore even without a
     * snapshot. */
    bool replaces_log;
    /* Heartbeats are due at multiples of their interval, so that all groups of a process send them
     * at the same moment. */
    bool aligns_heartbeats;
    bool has_state_on_disk; /* applied entries may survive a crash without a snapshot */

    /* The following fields come from the disk. `state` is the state before the first WAL record,
     * which consists of the snapshot's term and the member id. */
    struct zn_raft_hard_state state;
    struct zn_raft_snapshot snapshot;
    struct zn_raft_command *configuration; /* the snapshot's; NULL if there is no snapshot */
    struct zn_raft_partial_snapshot partial;
};

/* Creates the Raft state of one replica in *r. Returns 0 or ZMQNET_ENOMEM. */
int zn_raft_open(struct zn_raft **r, const struct zn_raft_options *options);

/* Replays one WAL record. Call it after zn_raft_open() for each record in order. Records that the
 * snapshot covers may be missing. If the WAL is long, only its tail stays in memory (see
 * zn_raft_replay_index()). Returns 0, ZMQNET_ENOMEM, or ZMQNET_EPROTO if there are more uncommitted
 * entries than a correct replica can have. */
int zn_raft_replay(struct zn_raft *r, const struct zn_raft_record *record);

/*
 * Makes this configuration the first entry of an empty log (4.4). Call it after replay. All initial
 * members must pass the same configuration. A replica that joins later starts empty, and gets the
 * configuration from the leader.
 *
 * If there is a snapshot, it is a restored backup, and the term is raised to at least the Unix time
 * in seconds (ours). The reason is that terms are fencing tokens, and the original log may have
 * reached later terms after the backup was taken.
 */
void zn_raft_bootstrap(struct zn_raft *r, struct zn_raft_command *configuration);

/* Reports that the data directory has lost entries or votes. Call it after replay. `loss`
 * identifies the incident, and is greater than the old member id. The replica takes an even higher
 * id, and is not a member until the leader has added the new id. Does nothing if `loss` is 0 or is
 * already recorded in the WAL. */
void zn_raft_data_lost(struct zn_raft *r, uint64_t loss);

void zn_raft_close(struct zn_raft **r);

/* ---- actions ---- */

enum zn_raft_action_type {
    /* Send `message`. The network may lose, delay, duplicate and reorder messages, but must not
     * deliver a message from an earlier incarnation of the sender after a message from a later
     * incarnation. */
    ZN_RAFT_ACT_SEND = 1,
    /* `message` is an AppendEntries whose entries are no longer in memory. Fill in prev_log_term
     * and entries from the WAL and send it, and then call zn_raft_sent_from_wal(). */
    ZN_RAFT_ACT_SEND_FROM_WAL,
    /* Apply `entries`, which start at `index`, and then call zn_raft_applied(). The state machine
     * keeps the last applied configuration for its snapshots. */
    ZN_RAFT_ACT_APPLY,
    /* Serve all reads up to `read_id` once the state machine has applied `index`. */
    ZN_RAFT_ACT_READ,
    /* Sync and validate the received chunks of `snapshot`, and then call
     * zn_raft_snapshot_installed(). */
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

/* Fills in the next action. Returns false if there is none until the next event. Events may carry a
 * cached time, but this now_us must be read after all of them, because a lease may have expired
 * before a read arrived. */
bool zn_raft_next(struct zn_raft *r, uint64_t now_us, struct zn_raft_action *action);

/* Fills in the next record to append to the WAL. Returns false if nothing needs writing, or if the
 * previous record is still being written. The later the driver asks, the larger the batch. New
 * entries beyond `bytes_max` are left for the next record, but the first entry is always
 * included. */
bool zn_raft_next_record(struct zn_raft *r, uint64_t bytes_max, struct zn_raft_record *record);
/* Whether zn_raft_next_record() would return true. */
bool zn_raft_has_record(const struct zn_raft *r);

/* Returns the last index of the committed entries that replay has left in the WAL, or 0 if no such
 * entry remains to be applied. zn_raft_next() returns no APPLY until the driver has fetched these
 * entries. */
uint64_t zn_raft_replay_index(const struct zn_raft *r);
/* Returns the first index of the next APPLY, or 0 if that APPLY must wait for an outstanding
 * action. */
uint64_t zn_raft_next_to_apply(const struct zn_raft *r);
/* Builds an APPLY action from entries that the driver has fetched from the WAL (see
 * zn_raft_replay_index()). The entries must start at zn_raft_next_to_apply(). */
void zn_raft_apply_from_wal(struct zn_raft *r, const struct zn_raft_entry *entries,
                            uint32_t entries_n, struct zn_raft_action *action);

/* ---- events: time and network ---- */

/* Returns the time at which zn_raft_tick() must be called next. */
uint64_t zn_raft_next_us(const struct zn_raft *r);
void zn_raft_tick(struct zn_raft *r, uint64_t now_us);

/* Sets the wall-clock time for the messages and proposals that follow. As for zn_raft_next(),
 * now_us must be read after all events. */
void zn_raft_set_clock(struct zn_raft *r, uint64_t now_us, uint64_t unix_us);

/* Handles a message. The driver must have checked that m->from sent it. The log takes its own
 * references to commands. Returns true if the driver has to write the chunk of an InstallSnapshot
 * at its offset; offset 0 starts a new file. */
bool zn_raft_receive(struct zn_raft *r, uint64_t now_us, const struct zn_raft_message *m);

/* Reports a new connection to a peer. Messages on the old connection may have been lost. */
void zn_raft_connected(struct zn_raft *r, uint64_t now_us, uint64_t member_id);

/* Reports that the connection to a peer was closed, so the peer has probably exited or crashed. A
 * false alarm costs at most one election. */
void zn_raft_disconnected(struct zn_raft *r, uint64_t now_us, uint64_t member_id);

/* Sets the round-trip time to a peer. Timeouts grow with the round-trip time. */
void zn_raft_set_rtt(struct zn_raft *r, uint64_t member_id, uint64_t rtt_us);

/* Sets whether messages are queued on the link to a peer. While they are, no entries or chunks are
 * sent to that peer, and none are presumed lost. */
void zn_raft_set_backpressure(struct zn_raft *r, uint64_t now_us, uint64_t member_id, bool on);

/* Whether only heartbeats are left to do, so that the driver may stop ticking (quiesce.c). A leader
 * can be quiet even if a minority of its followers is behind. */
bool zn_raft_is_quiet(const struct zn_raft *r);
/* Reports that our leader or follower `member_id` was alive at heard_us, and that its wall clock
 * had reached unix_us by then (0 if unknown). After a quiet period, call this before the next
 * event. */
void zn_raft_resume(struct zn_raft *r, uint64_t now_us, uint64_t member_id, uint64_t heard_us,
                    uint64_t unix_us);

/* While `on` is set, this replica starts no election. When the hold ends, the election timeout
 * expires immediately. */
void zn_raft_hold_campaign(struct zn_raft *r, uint64_t now_us, bool on);

/* Sets whether the leader has work that a leadership transfer would discard, such as part of a
 * large transaction. While it has, the leader resigns if its disk is stalled, but not if the disk
 * is merely slow. */
void zn_raft_set_unfinished_work(struct zn_raft *r, bool on);

/* Sets how well a member, which may be this replica, could lead. Health does not affect how the
 * member votes. */
void zn_raft_set_health(struct zn_raft *r, uint64_t member_id,
                        struct zn_health_report health_report);

/* ---- events: storage and state machine ---- */

/* Reports that the record from zn_raft_next_record() is durable. */
void zn_raft_persisted(struct zn_raft *r, uint64_t now_us);

/* Makes a record due although nothing has changed, because a new WAL segment needs the hard
 * state. */
void zn_raft_force_record(struct zn_raft *r);

/* Writes the uncommitted entries again in the next record, so that older records are needed only
 * for entries up to the commit index. Does nothing at a leader, or while a record is being
 * written. */
void zn_raft_rewrite_uncommitted(struct zn_raft *r);

/* Completes an APPLY action. A leader announces the commit index only now, because clients have
 * often proposed more entries by this time, and the messages with those entries also carry the
 * commit index. */
void zn_raft_applied(struct zn_raft *r);
/* Reports that the state machine has applied `applied_n` more entries of the outstanding APPLY, but
 * not yet its last entry. */
void zn_raft_applied_part(struct zn_raft *r, uint32_t applied_n);

/* Completes a SEND_FROM_WAL action. entries_n is 0 if the WAL no longer contains the entries. */
void zn_raft_sent_from_wal(struct zn_raft *r, uint64_t now_us, uint64_t member_id,
                           uint64_t prev_log_index, uint32_t entries_n);

/* Reports that a snapshot of applied entries is durable. The driver decides when to take
 * snapshots. */
void zn_raft_snapshot_taken(struct zn_raft *r, const struct zn_raft_snapshot *taken);

/* Evicts the entries that are applied and durable from memory, except for the latest `kept_bytes`,
 * and frees the room that they leave in the log. Returns the bytes evicted. */
uint64_t zn_raft_shrink(struct zn_raft *r, uint64_t kept_bytes);
/* Returns the size of the entries in memory. Like the sizes in zn_raft_shrink() and
 * zn_raft_limit_backlog(), it includes the overhead of each entry. */
uint64_t zn_raft_memory_bytes(const struct zn_raft *r);
/* Makes the log refuse new entries while `bytes_max` of committed entries wait for `apply` or for
 * the disk. With 0, the default, only struct zn_raft_limits applies. */
void zn_raft_limit_backlog(struct zn_raft *r, uint64_t bytes_max);

/* Reports that the driver did not send the first chunk of a snapshot to this member, and is taking
 * a new snapshot that it can send. The transfer restarts after the next
 * zn_raft_snapshot_taken(). */
void zn_raft_first_chunk_dropped(struct zn_raft *r, uint64_t member_id);

/* Reports that the snapshot at `index` is corrupt, and restarts its transfers.
 * zn_raft_snapshot_taken() must already have reported a replacement, which may have the same
 * index. */
void zn_raft_snapshot_replaced(struct zn_raft *r, uint64_t index);

/* Sets the number and size of the chunks that zn_raft_receive() has accepted, but that the driver
 * has not written yet. Only written chunks are acknowledged to the leader. Once
 * ZN_RAFT_UNWRITTEN_CHUNKS_MAX chunks are waiting, further chunks are dropped. */
void zn_raft_set_unwritten_chunks(struct zn_raft *r, uint32_t n, uint64_t bytes);

/* Completes an INSTALL_SNAPSHOT action, and passes the snapshot's configuration. The state machine
 * must load the snapshot before it applies the next APPLY. It may skip the entries of an
 * outstanding APPLY, but must still complete that action. Pass NULL if the snapshot could not be
 * written or is invalid, and the leader will send it again. */
void zn_raft_snapshot_installed(struct zn_raft *r, uint64_t now_us,
                                struct zn_raft_command *configuration);

/* ---- requests ---- */

/*
 * Appends a command to the leader's log, which takes a reference. It is committed when APPLY
 * delivers it. Returns 0, or:
 *   ZMQNET_ESTATE  this replica is not the leader, or is transferring leadership
 *   ZMQNET_EFULL   the log is full until more entries are committed and applied
 */
int zn_raft_propose(struct zn_raft *r, struct zn_raft_command *command);
/* Like zn_raft_propose(), for a command that was created earlier. `time_us` is the
 * zn_raft_time_us() of that moment, and becomes the time of the entry. */
int zn_raft_propose_at(struct zn_raft *r, struct zn_raft_command *command, uint64_t time_us);
/* Whether this replica is the leader and is not transferring leadership. Otherwise
 * zn_raft_propose() and zn_raft_propose_at() return ZMQNET_ESTATE. */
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
 * Runs recovery again, as after a restart of the process. A replica that has stored the log acts on
 * its removal, or becomes the witness, only during recovery. Returns 0, or ZMQNET_ESTATE if a real
 * restart would change the state. So everything must be in the WAL, and zn_raft_is_at_snapshot()
 * must be true.
 */
int zn_raft_restart(struct zn_raft *r, uint64_t now_us);
/* Whether no entry after the snapshot has been passed to the state machine, and zn_raft_next() has
 * none to pass. */
bool zn_raft_is_at_snapshot(const struct zn_raft *r);
/* Makes a witness forget the snapshot of an earlier role, so that its log starts at index 0. The
 * state machine must be empty. Returns false if this replica is not a witness, or if it is busy. A
 * replay needs the snapshot's file until zn_raft_is_all_on_disk() is true again. */
bool zn_raft_forget_snapshot(struct zn_raft *r);
/* Whether everything is on disk, so that a restart would recover exactly the current state. */
bool zn_raft_is_all_on_disk(const struct zn_raft *r);

/* Makes a witness ask at its next election timeout whether it was removed, as other replicas always
 * do. Otherwise a witness regards a silent leader as normal. */
void zn_raft_expect_removal(struct zn_raft *r);

/* An entry of this replica in whose place the leader has another entry. */
struct zn_raft_overruled {
    uint64_t index; /* 0: there is none */
    /* The entry was committed before this process began, so it stays, and the replica cannot follow
     * the leader. That happens only if a majority has lost entries (recovery.c). */
    bool is_committed;
};
/* Returns the earliest such entry since the last call. */
[[nodiscard]] struct zn_raft_overruled zn_raft_take_overruled(struct zn_raft *r);

/* Starts a linearizable read, at any replica (6.4). Returns its read id; ids ascend. */
uint64_t zn_raft_read_index(struct zn_raft *r, uint64_t now_us);

/* If this replica leads, it becomes a follower, so that an election starts a new term. */
void zn_raft_step_down(struct zn_raft *r, uint64_t now_us);

/* Transfers leadership to a voter (3.10). If member_id is 0, the target is the most up-to-date of
 * the healthiest voters. The transfer is aborted after an election timeout. Returns 0,
 * ZMQNET_ESTATE (not the leader) or ZMQNET_ENOPEER (no eligible target). */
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
    /* This replica has caught up once it has applied this index. It is the leader's commit index,
     * plus one while no entry of the current term is committed here. */
    uint64_t catch_up_index;
    uint64_t snapshot_index;
    /* The index of an entry that the witness has acknowledged, and for lack of which the witness
     * denies this replica its vote. It is 0 if there is no such entry. */
    uint64_t missing_index;
    enum zmqnet_role role;
    /* Set only at the leader. The responsive full members are not a majority, so commits need the
     * witness. */
    bool needs_witness;
    /* During recovery, `role` and `configuration` may briefly come from a peer. */
    bool is_recovering;
    /* A peer says that this replica was removed, or is the witness now. See zn_raft_restart(). */
    bool is_demoted;
    /* The configuration in effect, or NULL if unknown. The pointer is valid until the next
     * event. */
    const struct zn_raft_command *configuration;
    /* The index of the configuration's entry, or of a later snapshot. The configuration is
     * committed once this index is committed. */
    uint64_t configuration_index;
};
void zn_raft_status(const struct zn_raft *r, struct zn_raft_status *status);
/* These functions return single fields of the status, and are cheap enough to call for each
 * command. */
uint64_t zn_raft_commit_index(const struct zn_raft *r);
enum zmqnet_role zn_raft_own_role(const struct zn_raft *r);
/* Returns the term of the last entry. */
uint64_t zn_raft_last_term(const struct zn_raft *r);
/* Returns the total size of the entries after the commit index. */
uint64_t zn_raft_uncommitted_bytes(const struct zn_raft *r);
/* Returns the total size of the committed entries after `index` that the log still holds. */
uint64_t zn_raft_committed_bytes_after(const struct zn_raft *r, uint64_t index);
/* At a leader, these functions return the time for a new entry, and the skew of a member's clock
 * (clock.h). Both return 0 if the value is unknown. */
uint64_t zn_raft_time_us(const struct zn_raft *r);
uint64_t zn_raft_skew_us(const struct zn_raft *r, uint64_t member_id);

struct zn_raft_member_status {
    uint64_t match_index;
    /* The progress of a snapshot transfer to the member, or 0 if there is no transfer. */
    uint64_t snapshot_offset, snapshot_bytes;
    bool is_active; /* has responded within an election timeout */
    bool is_impaired;
    bool is_less_fit; /* the member is less fit to lead than the leader */
    /* The member's log is recent enough for the member to be promoted to voter. */
    bool caught_up;
};
/* Returns the leader's view of a member. Any other replica knows only its own status, and returns
 * zeros for other members. */
struct zn_raft_member_status zn_raft_member_status(const struct zn_raft *r, uint64_t member_id);

/* Returns an entry that has not been applied. `index` must be above both the snapshot and
 * zn_raft_replay_index(). */
struct zn_raft_entry zn_raft_unapplied_entry(const struct zn_raft *r, uint64_t index);
/* Returns the first client command in memory at or after *index, and sets *index to the command's
 * index. Returns NULL if there is none. */
struct zn_raft_command *zn_raft_next_command(const struct zn_raft *r, uint64_t *index);

/* Sets used[0] to the index of the latest snapshot, and the other elements to the indexes of
 * snapshots that are being sent to peers. The driver may delete any other older snapshot. */
void zn_raft_snapshots_in_use(const struct zn_raft *r, uint64_t used[ZN_RAFT_PEERS_MAX]);

/* Returns the highest term that a message may have at this wall-clock time. */
uint64_t zn_raft_term_max(uint64_t unix_us);

/* Why a message was refused as invalid (validate.c): name, text. No correct replica sends such a
 * message, so the sender is faulty or its key is compromised. */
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
    uint64_t count; /* messages refused since the last report */
    uint64_t from;  /* the sender of the last refused message */
    enum zn_raft_refusal why;
};
/* Reports refused messages, at most once a second. Returns false if there is nothing to report. */
bool zn_raft_refused(struct zn_raft *r, struct zn_raft_refused *refused);

#endif
