/* SPDX-License-Identifier: MIT */
/*
 * The data of a group. Each part is owned by one module, whose header describes the rules. Only the
 * files of this directory include this header. This header does not include the modules' headers,
 * so a change to a module's header recompiles only the files that use that module.
 *
 * Each file calls only files further down; `make tidy` checks the order.
 *
 *   group.c              the rest of group.h: what the log asks of a group
 *   lifecycle.c          the phases of a group, from its allocation to its end
 *   driver.c             a turn: takes messages, time and completions, and runs Raft's actions
 *   housekeeping.c       the work that most turns skip, and when it is due
 *   invariants.c         what holds after each turn
 *   shutdown.c           a clean stop, with its snapshot
 *   quiescence.c         an idle group that gets no turns
 *   backup.c             serves `zmqnet backup`
 *   bootstrap_driver.c   runs bootstrap.h, join.h and identity.h of src/log/protocols
 *   membership_driver.c  runs log/protocols/roster.h and log/protocols/membership.h
 *   divergence_driver.c  runs log/protocols/divergence.h
 *   diff.c               entries and their replies, for `zmqnet diff`
 *   startup.c            builds a Raft instance from the log store; begins and ends a quarantine
 *   repair.c             replaces damaged files from memory
 *   apply_driver.c       runs log/apply/applier.h: what the next run may do, and what follows a run
 *   calls_driver.c       runs log/calls/calls.h: updates their view, and delivers their commands
 *   round_driver.c       runs log/apply/round.h: the leader's rounds of transactions
 *   admission_driver.c   runs log/protocols/admission.h and log/protocols/throttle.h
 *   room.c               how much the disks of a majority can still take
 *   snapshot_take.c      runs log/protocols/snapshot_policy.h and log/apply/capture.h
 *   snapshot_transfer.c  InstallSnapshot: chunks from and to the disk
 *   snapshots.c          who needs which snapshot; when to compact
 *   pins.c               the snapshots that backups are reading
 *   catchup.c            entries from the WAL, for lagging followers
 *   replayer.c           entries from the WAL, for the state machine after startup
 *   wal_writer.c         gives Raft's records to the log store
 *   status.c             runs log/protocols/health.h, and publishes the status
 *   logging.c            what has happened, as log lines
 *   memory.c             the group's share of the node's buffers
 *   outbox.c             messages to other replicas; backpressure
 *
 * Threads. Everything belongs to the loop and needs no lock, with three exceptions. Any thread may
 * use the board and the atomic fields. The threads that run the program's callbacks own the data
 * that log/apply/applier.h and log/apply/capture.h assign to them. Any thread may read data that no
 * longer changes, such as the options and the log id. The log store's threads never access a group.
 */
#ifndef ZN_LOG_GROUP_INTERNAL_H
#define ZN_LOG_GROUP_INTERNAL_H

#include "base/limits.h"
#include "base/simulation.h"
#include "disk/driver/limits.h"
#include "disk/driver/logstore.h"
#include "log/actor/schedule.h"
#include "log/apply/applier.h"
#include "log/group/group.h"
#include "log/group/pins.h"
#include "log/protocols/admission.h"
#include "log/protocols/divergence.h"
#include "log/protocols/health.h"
#include "log/protocols/identity.h"
#include "log/protocols/membership.h"
#include "log/protocols/replay_check.h"
#include "log/protocols/snapshot_policy.h"
#include "log/protocols/throttle.h"

/* ---- from the beginning to the end ---- */

struct zn_lifecycle {
    enum zn_group_phase phase;
    /* A background job, such as making the program's state, is running for the current phase. */
    bool is_busy;
    int rc; /* the result of the last phase's job */
    /* When a failed job is retried. It is 0 until the first job of this phase starts. */
    uint64_t retry_us;

    /* What the group's owner has requested. `neighbour` and `origin` are the arguments of
     * zn_group_create(), and zn_group_let_run() sets `may_run`. */
    const struct zn_logstore *neighbour;
    struct zn_group_origin origin;
    bool may_run;
    /* Set by zn_group_close() and zn_group_delete(), which end the group while its node keeps
     * running. */
    bool is_closing, is_deleting;

    bool are_calls_ended;
    bool has_deleted_files;
    bool is_released;

    /* While `is_busy` is set, the following fields belong to the applier's thread. */
    struct zn_job job;
    bool has_state; /* owner.make_state has made `state` */
    void *state;
};

/* Builds a Raft instance from what the log store recovers. The log store owns this struct during a
 * recovery. */
struct zn_raft_loader {
    bool leases, aligns_heartbeats, has_state_on_disk;
    uint32_t replay_entries, replay_bytes; /* as in struct zn_raft_limits */
    /* The WAL's checksums are ignored for entries that the snapshot covers (`snapshot_index`), and
     * for entries that were excluded from comparisons when an alarm ended (`cleared_index`). */
    uint64_t snapshot_index, cleared_index;
    uint64_t commit_index; /* the highest one in any record */
    /* The new Raft instance, until zn_startup_start_raft() gives it to the group. */
    struct zn_raft *raft;
    /* The result checksums found in the WAL, against which the replay is checked. They are given to
     * the group together with `raft`. */
    struct zn_recorded recorded;
};

struct zn_startup {
    struct zn_raft_loader loader;
    /* How the log began at this replica, as stored in the metadata file or about to be stored
     * there. */
    struct zn_log_origin origin;
    /* What the log store found when it last recovered the group's files. */
    struct zn_recovered found;
    uint64_t next_quarantine_us; /* when to check whether quarantined files can be deleted */
};

/* The steps of a clean stop, in their order. Raft runs throughout. */
enum zn_shutdown_phase {
    ZN_SHUTDOWN_NONE,
    ZN_SHUTDOWN_COMMITTING,
    /* Applies committed entries, so that the next process need not replay them. */
    ZN_SHUTDOWN_CATCHING_UP,
    /* Waits for the applier's current run to end. No further entry is applied. */
    ZN_SHUTDOWN_FREEZING,
    ZN_SHUTDOWN_COMPARING,
    ZN_SHUTDOWN_RECORDING, /* writes the last checksums, and any alarm, to the disk */
    ZN_SHUTDOWN_SAVING,
    ZN_SHUTDOWN_DONE,
};

struct zn_shutdown {
    enum zn_shutdown_phase phase;
    uint64_t phase_end_us; /* when the current phase times out */
    /* The deadline of the whole clean stop. If it passes, the group stops without a snapshot. */
    uint64_t limit_us;
    /* The clean stop waits, for a limited time, until the entries up to this index are committed
     * and applied. */
    uint64_t catch_up_index;
    /* zn_group_prepare_stop() has been called. That may happen before the clean stop begins. */
    bool is_announced;
    bool wants_snapshot;
    bool has_requested; /* the snapshot, or the final `sync`, has been requested */
};

struct zn_quiescence {
    bool is_quiesced;
    /* At a follower: a Quiesce message has arrived since the last turn, so the group quiesces at
     * the end of this turn if it is idle. */
    bool is_offered;
    uint64_t term, last_index;
    uint64_t next_try_us; /* when a leader next tries to quiesce */
};

/* ---- the other replicas ---- */

struct zn_bootstrap_driver {
    uint64_t next_discover_us;
    uint64_t next_check_us;   /* when the rules of identity.h are next checked */
    uint64_t next_write_us;   /* when a failed write of the bootstrap record is retried */
    uint64_t ask_programs_us; /* when the leader next asks the members to announce their programs */
    /* A write of the bootstrap data has failed. It keeps the retries from reporting the fault
     * again. */
    bool has_failed;
    /* A message from another log of the same name has arrived since this replica last sent
     * Discover. It makes the replica send Discover again, so that the two logs are compared. */
    bool has_heard_foreign;
    /* This replica is in the initial configuration. Valid once the bootstrap is decided. */
    bool is_initial_member;
    /* This replica's member id in the last turn, or 0 if it had none. It is kept to detect a new
     * id, which must be announced. */
    uint64_t member_id;
};

struct zn_membership_driver {
    /* The published status points to the strings and the member list in this struct, which are the
     * storage for the status fields of the same names. */
    char absent[ZN_NAME_LIST_MAX + 1];
    char unrelated[ZN_NAME_LIST_MAX + 1];
    char outdated[ZN_NAME_LIST_MAX + 1];
    struct zmqnet_raft_member members[ZN_RAFT_MEMBERS_MAX];
};

struct zn_divergence_driver {
    uint64_t on_disk_index; /* the last entry of a state on disk when this process began, or 0 */
    bool is_saving;         /* the log store is writing `to_save` */
    struct zn_alarm to_save;
    bool is_unsaved;                   /* `divergence.saved` has yet to reach the disk */
    uint64_t alarm_index;              /* the entry that the alarm was about in the last turn */
    enum zn_divergence_state reported; /* the state that was last reported to the operator */
    /* The alarm is not reported to the operator before this time, because a majority may still end
     * it. */
    uint64_t report_us;
    /* The token of a client that waits until its `zmqnet diff --accept` is durable, or 0. */
    uint64_t accept_token;
    /* The earliest time at which zn_divergence_driver_withheld() may transfer leadership again. */
    uint64_t next_transfer_us;
};

struct zn_admission_driver {
    struct zn_admission_queue queue;
    struct zn_throttle throttle;
    uint64_t scan_us; /* no queued command has a deadline before this time */
    /* The time since which acknowledged entries have been stored only on this leader's disk, or 0
     * if they are also stored elsewhere. */
    uint64_t one_disk_since_us;
};

struct zn_room {
    /* The size of the group's uncommitted entries while it leads, and otherwise 0. struct
     * zn_room_ledger adds up this value for all groups on the disk. */
    uint64_t uncommitted_bytes;
    /* In this turn, a command had to wait for disk space. The group is then polled, because a
     * commit in another group may make room for the command. */
    bool is_waiting;
    /* The commit index, and the last time at which it advanced, or at which there was a leader and
     * all entries were committed. */
    uint64_t commit_index, committed_us;
};

struct zn_round_driver {
    enum zn_round_state {
        ZN_ROUND_IDLE,
        ZN_ROUND_EXECUTING, /* the applier is executing the round's requests */
        /* Some of the round's entries are not in the log yet. */
        ZN_ROUND_APPENDING,
    } state;
    /* zn_round_cut() has stopped further requests of this round from beginning. */
    bool is_cut;
    uint32_t appended_n;
    uint64_t progress_us; /* when the round was executed, or its last entry was appended */
    uint64_t executed_us; /* when the last round was executed; 0 once its entries are applied */
    uint64_t commit_us;   /* the last measured time from executing a round to applying it */
    /* If the last round was cut while it waited for the log's runner, and so executed nothing: the
     * duration of that wait. Otherwise 0. */
    uint64_t wasted_us;
    struct zn_round round;
};

/* Only the leader knows each member's match index. It reports these indexes to the other replicas,
 * so that a replica whose disk fails can see that it is being left behind. */
struct zn_progress_reports {
    uint64_t next_us; /* when the leader sends its next report */
    /* The roster slot of the leader that sent the last report, or ZN_NO_SLOT. */
    int reporter;
    uint64_t match_index[ZN_REPLICAS_MAX];
};

struct zn_outbox {
    struct zn_outbox_link {
        enum zn_outbox_link_state {
            ZN_OUTBOX_IDLE,
            ZN_OUTBOX_BACKLOG, /* messages are queued on `connection` */
            ZN_OUTBOX_READING, /* the log store is reading the next entries or chunk to send */
        } state;
        uint64_t connection;
    } links[ZN_REPLICAS_MAX];
    bool had_backlog[ZN_REPLICAS_MAX];
};

/* ---- the disk ---- */

struct zn_wal_writer {
    /* A WAL record that carries result checksums is not durable yet. */
    bool has_checksums;
    /* Result checksums normally go into the next WAL record with entries. If none is written by
     * this time, they get a record of their own. It is 0 if no checksums are waiting. */
    uint64_t checksums_due_us;
};

struct zn_catchup {
    /* The entries read from the WAL for each lagging follower, by roster slot. An element is NULL
     * if nothing is cached for that follower. */
    struct zn_catchup_read *reads[ZN_REPLICAS_MAX];
};

struct zn_replayer {
    bool is_reading; /* while this is set, the log store owns `read` */
    struct zn_entries_read read;
};

struct zn_snapshots {
    /* The latest snapshot that contains the program's state as well as the client sessions. */
    struct zn_raft_snapshot full;
    /* When the snapshot `full` was made. Its file is kept for a while after that, so that the
     * follower or backup that requested it can read it. */
    uint64_t full_us;
    /* Identifies the leaderless backup by the log's last index and the current term at the time
     * when the backup was taken. The index is 0 if there is no such backup. */
    struct zn_raft_snapshot leaderless_backup;
    /* Until this time, the leaderless backup counts as current even if the log has grown, so that
     * the client that requested the backup can begin to read it. */
    uint64_t leaderless_awaited_us;
    struct zn_pins pins;
    /* At the last compaction, the number of pins on snapshots older than the latest one. */
    size_t old_pins_n;
    uint64_t kept_bytes; /* how much of the WAL the last compaction was told to keep */
    /* The snapshot `to_load` is waiting to be loaded into the state machine. */
    bool is_load_due;
    struct zn_raft_snapshot to_load;
    uint64_t loading_index; /* the index of the snapshot that is being loaded, or 0 */
};

/* The states follow each other in this order, and then return to IDLE. The comment of each state
 * says who is working on the snapshot. */
enum zn_snapshot_take_state {
    ZN_TAKE_IDLE,
    ZN_TAKE_CREATING,   /* the log store creates the file */
    ZN_TAKE_COPYING,    /* the loop copies the unapplied entries into a leaderless backup */
    ZN_TAKE_DUE,        /* the applier captures the state, once it has applied `index` */
    ZN_TAKE_WRITING,    /* the child process or the thread of log/apply/capture.h writes the file */
    ZN_TAKE_PUBLISHING, /* the log store gives the file its final name */
};

struct zn_snapshot_take {
    enum zn_snapshot_take_state state;
    uint64_t index;      /* the snapshot must cover this entry */
    uint64_t started_us; /* when the snapshot was requested; later, when the state was captured */
    uint64_t next_check_us, next_announcement_us;
    /* Why the snapshot policy requested this snapshot, or ZN_SNAPSHOT_CAUSE_NONE if the request
     * came from elsewhere. */
    enum zn_snapshot_cause cause;
    /* In ZN_TAKE_COPYING: the last unapplied entry that has been copied into the leaderless
     * backup. */
    uint64_t copied_index;
    uint64_t copied_term; /* the term of the log's last entry when COPYING began */
    /* A new leader may have overwritten the entries that were copied into the leaderless backup. */
    bool is_tail_stale;
    bool was_too_slow; /* a slow `save` has been reported */

    /* How the last finished attempt to take a snapshot failed. All zero if that attempt
     * succeeded. */
    struct zn_snapshot_failure {
        bool is_reported;
        int error, signal;
    } failure;
};

/* Returns how long the current snapshot has been writing, if that is ZN_SNAPSHOT_SLOW_US or longer.
 * Otherwise returns 0. */
static inline uint64_t zn_snapshot_take_slow_us(const struct zn_snapshot_take *take,
                                                uint64_t now_us)
{
    bool is_slow =
        take->state == ZN_TAKE_WRITING && now_us >= take->started_us + ZN_SNAPSHOT_SLOW_US;
    return is_slow ? now_us - take->started_us : 0;
}

static inline bool zn_snapshot_take_has_captured(const struct zn_snapshot_take *take)
{
    return take->state == ZN_TAKE_WRITING || take->state == ZN_TAKE_PUBLISHING;
}

/* A follower's state while it receives a snapshot from the leader. */
struct zn_snapshot_transfer {
    struct zn_raft_snapshot snapshot; /* the snapshot that is being installed */
    /* Installing the snapshot has failed. Raft is told only when the log store's back-off has
     * ended, which delays the next attempt. */
    bool has_failed;
    uint64_t unwritten_bytes; /* the size of the chunks that are not written yet */
    uint32_t unwritten_n;     /* the number of chunks that are not written yet */
};

/* ---- the program and the operator ---- */

struct zn_apply_driver {
    /* The index of the entry that the program cannot apply, or the last index of the snapshot that
     * it cannot load. If this is not 0, nothing is applied or loaded any more. */
    uint64_t stopped_index;
    bool is_outdated; /* it has stopped because a later release has migrated the data */
    enum zn_load_state {
        ZN_LOAD_IDLE,
        ZN_LOAD_OPENING, /* the log store opens `snapshot`, and owns the state machine meanwhile */
        /* The attempt to open the snapshot has ended, with or without success. The applier's next
         * run is ZN_RUN_LOAD_SNAPSHOT. */
        ZN_LOAD_OPENED,
    } load_state;
    struct zn_raft_snapshot snapshot; /* the snapshot that is being loaded, or was loaded last */
    /* In ZN_LOAD_OPENED: 0, or the error from opening the snapshot file. */
    int open_rc;
    struct zn_fault open_fault;
    /* The final `sync` of a state on disk, at a clean stop. A failure resets it to NONE. */
    enum { ZN_LAST_SYNC_NONE, ZN_LAST_SYNC_DUE, ZN_LAST_SYNC_DONE } last_sync;
};

/* A copy of the first divergent entry, for `zmqnet diff`, because a busy log would evict that entry
 * within seconds. Like the client sessions, the copy belongs to the applier's run. */
struct zn_diff {
    uint64_t kept_index;  /* the index of the copied entry, or 0 if there is no copy */
    struct zn_bytes kept; /* the entry, encoded as the response to `zmqnet diff` */
};

/* Measures the commit latency. The leader times only one entry at a time, which needs no extra
 * reading of the clock. */
struct zn_commit_probe {
    uint64_t term, index; /* the entry being timed; `index` is 0 if there is none */
    uint64_t start_us;
};

/* What was last logged, for comparison with the current turn. */
struct zn_logging {
    uint64_t leader_term; /* the term of the last logged leader, or 0 if there was none */
    char leader[ZN_NAME_MAX + 1];
    /* This replica's last logged member id, or 0 if the group has had no Raft instance yet. */
    uint64_t member_id;
    enum zmqnet_role role;
    struct zn_raft_command *configuration; /* a reference to the last logged configuration */
    bool has_careless_callback;
};

struct zn_housekeeping {
    /* When the housekeeping is next due. 0 means in the next turn. */
    uint64_t next_us;
    /* Raft's state at the last housekeeping. A change in any of these values makes the housekeeping
     * due. */
    uint64_t member_id, term, leader_id, configuration_index, snapshot_index;
};

/* ---- the group ---- */

struct zn_group_memory {
    /* The size of this group's entries in memory, and of its commands that wait for admission.
     * struct zn_runtime adds up both values for all groups. */
    uint64_t entry_bytes, waiting_bytes;
    bool are_sessions_limited;
};

struct zn_group {
    struct zn_actor actor; /* must be the first member */
    struct zn_raft *raft;  /* NULL until bootstrap is done, and while a file cannot be read */
    int leader;            /* the leader's slot as of zn_calls_driver_turn(), or ZN_NO_SLOT */
    struct zn_group_memory memory;
    atomic_bool wants_snapshot; /* the program has asked for a snapshot */

    /* The group's settings. They are constant, except that options.arg is set when the program's
     * state is made. */
    struct zmqnet_raft_options options;
    struct zn_group_owner owner;
    struct zn_group_limits limits;
    struct zn_group_policy policy;
    struct zn_board *timings;
    struct zn_heartbeats *heartbeats;
    uint32_t number;

    /* The parts that every turn reads. They are next to each other because, on a node with hundreds
     * of groups, a turn finds none of them in the CPU cache or in the TLB. */
    struct zn_logstore *store;
    struct zn_roster roster;
    struct zn_bootstrap bootstrap;
    struct zn_snapshot_policy snapshot_policy;
    struct zn_housekeeping housekeeping;
    struct zn_lifecycle lifecycle;
    struct zn_startup startup;
    struct zn_shutdown shutdown;
    struct zn_quiescence quiescence;
    struct zn_bootstrap_driver bootstrap_driver;
    struct zn_room room;
    struct zn_round_driver round_driver;
    struct zn_wal_writer wal_writer;
    struct zn_commit_probe commit_probe;
    struct zn_snapshot_take snapshot_take;
    struct zn_snapshots snapshots;
    struct zn_apply_driver apply_driver;
    struct zn_calls calls;
    struct zn_applier applier;
    struct zn_board board;

    /* The following parts are large, and most turns read only a small piece of each. */
    struct zn_divergence divergence;
    struct zn_health health;
    struct zn_extension_state extension_state;
    bool is_suspended; /* see zn_group_suspend() */
    struct zn_admission_driver admission_driver;
    struct zn_outbox outbox;
    struct zn_membership membership;

    /* The remaining parts are used in few turns. */
    struct zn_membership_driver membership_driver;
    struct zn_divergence_driver divergence_driver;
    struct zn_progress_reports reports;
    struct zn_catchup catchup;
    struct zn_replayer replayer;
    struct zn_snapshot_transfer snapshot_transfer;
    struct zn_diff diff;
    struct zn_logging logging;
};

/* Makes the next turn do the housekeeping (housekeeping.h). Call it when something has happened
 * that a routine turn does not handle. */
static inline void zn_group_request_housekeeping(struct zn_group *group)
{
    group->housekeeping.next_us = 0;
}

/* Returns whether the group gets messages and calls. */
static inline bool zn_group_is_driven(const struct zn_group *group)
{
    return group->lifecycle.phase == ZN_GROUP_OPEN || group->lifecycle.phase == ZN_GROUP_STOPPING;
}

static inline bool zn_group_is_ending(const struct zn_group *group)
{
    return group->lifecycle.is_closing || group->lifecycle.is_deleting;
}

/* Returns whether the group is closed or has failed. Raft is then no longer driven, and the calls
 * end. */
static inline bool zn_group_is_stopped(const struct zn_group *group)
{
    return group->calls.view.is_stopped;
}

/* Returns the id for the header of the group's messages, or 0 until that id is durable. */
static inline uint64_t zn_group_id(const struct zn_group *group)
{
    return group->bootstrap.durable.identity.log_id != 0 ? group->startup.origin.group_id : 0;
}

/* Returns whether the group has a Raft instance that it drives. */
static inline bool zn_group_is_running(const struct zn_group *group)
{
    return group->raft && !zn_group_is_stopped(group);
}

/* Returns the index of the last applied entry. Any thread may call it. */
static inline uint64_t zn_group_applied_index(const struct zn_group *group)
{
    return zn_state_machine_applied_index(&group->applier.machine);
}

/* Returns Raft's status, or all zero if there is no Raft instance. A stopped group reports no
 * leader. A witness reports no leader either, because it neither appends nor reads. */
static inline struct zn_raft_status zn_group_raft_status(const struct zn_group *group)
{
    if (!group->raft)
        return (struct zn_raft_status){0};
    struct zn_raft_status status;
    zn_raft_status(group->raft, &status);
    if (zn_group_is_stopped(group) || status.role == ZMQNET_ROLE_WITNESS)
        status.leader_id = 0;
    return status;
}

/* Returns the slot of the leader, as Raft knows it now, or ZN_NO_SLOT. */
static inline int zn_group_find_leader(const struct zn_group *group)
{
    return zn_roster_find_id(&group->roster, zn_group_raft_status(group).leader_id);
}

static inline bool zn_group_is_leader(const struct zn_group *group)
{
    return zn_group_find_leader(group) == group->roster.self;
}

/* Fills in Raft's progress for each slot. It is all zero for a replica outside the
 * configuration. */
static inline void zn_group_progress(const struct zn_group *group,
                                     struct zn_raft_member_status progress[ZN_REPLICAS_MAX])
{
    for (int slot = 0; slot < group->roster.n; slot++) {
        uint64_t member_id = group->roster.replicas[slot].member.id;
        progress[slot] = (struct zn_raft_member_status){0};
        if (group->raft && member_id != 0)
            progress[slot] = zn_raft_member_status(group->raft, member_id);
    }
}

/* Returns whether the peers file gives this replica a role that keeps a state. A replica without
 * such a role forwards calls, whatever is left in its data directory. */
static inline bool zn_group_keeps_state(const struct zn_group *group)
{
    enum zmqnet_role role = zn_roster_self(&group->roster)->wanted;
    return group->policy.is_placed || (role != ZMQNET_ROLE_NONE && role != ZMQNET_ROLE_WITNESS);
}

/* Returns whether this replica is out of the log, both by the peers file and by its role in Raft.
 * What it knows of the log dates from its removal. */
static inline bool zn_group_has_left(const struct zn_group *group)
{
    return zn_roster_self(&group->roster)->wanted == ZMQNET_ROLE_NONE &&
           zn_group_raft_status(group).role == ZMQNET_ROLE_NONE;
}

/* Returns whether this replica has diverged. A diverged replica sends its state to no peer, and
 * gives no result to any caller. It counts as diverged as soon as the alarm is raised in memory,
 * and until the end of the alarm is durable. */
static inline bool zn_group_is_diverged(const struct zn_group *group)
{
    const struct zn_alarm *alarm = &group->divergence.alarm;
    const struct zn_alarm *saved = &group->divergence.saved;
    return alarm->is_diverged || alarm->replay.member_id != 0 || saved->is_diverged ||
           saved->replay.member_id != 0;
}

/* Returns whether this replica has any alarm, which includes a dispute. It then gives no result to
 * any caller. The alarm counts for as long as in zn_group_is_diverged(). */
static inline bool zn_group_has_alarm(const struct zn_group *group)
{
    return zn_alarm_index(&group->divergence.alarm) != 0 ||
           zn_alarm_index(&group->divergence.saved) != 0;
}

static inline bool zn_group_is_disputed(const struct zn_group *group)
{
    return zn_group_has_alarm(group) && !zn_group_is_diverged(group);
}

/* Returns how much this replica wants to lead. A disputed member executes no transactions, so any
 * other member that runs is a better leader. It is not impaired, because the remedies of a dispute
 * pass leadership between its two sides, and remove either side. */
static inline int32_t zn_group_preference(const struct zn_group *group)
{
    return zn_group_is_disputed(group) ? INT32_MIN + 1 : group->extension_state.preference;
}

/* Returns whether the replay of the WAL after startup has not been checked yet, or has contradicted
 * the results recorded in the WAL. A rollback to the earlier program would need the WAL, so the
 * snapshot policy is suspended meanwhile. */
static inline bool zn_group_has_unproven_replay(const struct zn_group *group)
{
    return zn_divergence_is_replaying(&group->divergence) ||
           group->divergence.alarm.replay.member_id != 0;
}

/* Returns whether a clean stop has reached the point from which no further entry is applied. */
static inline bool zn_group_is_frozen(const struct zn_group *group)
{
    return group->shutdown.phase > ZN_SHUTDOWN_CATCHING_UP;
}

/* Returns the error that explains why this replica cannot confirm the index for a backup, or 0 if
 * it can. This is the value of `backup_error` in struct zn_calls_view. */
static inline int zn_group_backup_error(const struct zn_group *group)
{
    if (zn_group_is_diverged(group))
        return ZMQNET_EDIVERGED;
    if (group->apply_driver.stopped_index != 0)
        return ZMQNET_EAPPLY;
    if (group->bootstrap.is_in_conflict)
        return ZMQNET_ECONFLICT;
    if (group->is_suspended || group->bootstrap.is_not_set_up)
        return ZMQNET_ECLUSTER;
    return zn_group_is_frozen(group) ? ZMQNET_ECLOSED : 0;
}

/* Returns the error that explains why the state cannot serve callers, or 0 if it can. This is the
 * value of `state_error` in struct zn_calls_view. */
static inline int zn_group_state_error(const struct zn_group *group)
{
    int error = zn_group_backup_error(group);
    return error == 0 && zn_group_has_alarm(group) ? ZMQNET_EDIVERGED : error;
}

static inline enum zn_gate zn_group_snapshot_gate(const struct zn_group *group)
{
    return group->applier.capture.forker ? ZN_GATE_FORK : ZN_GATE_SNAPSHOT;
}

#endif
