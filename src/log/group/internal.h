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
    bool is_busy;      /* the job of the current phase is running */
    int rc;            /* the result of the last job */
    uint64_t retry_us; /* when a failed job is retried; 0: none has started in this phase */

    /* What the owner has asked for. */
    const struct zn_logstore *neighbour;
    struct zn_group_origin origin;
    bool may_run;
    bool is_closing, is_deleting; /* the group ends before its node */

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
    uint32_t replay_entries, replay_bytes;  /* as in struct zn_raft_limits */
    uint64_t snapshot_index, cleared_index; /* checksums up to either index are ignored */
    struct zn_raft *raft;                   /* held here until zn_startup_start_raft() */
    struct zn_recorded recorded;            /* the WAL's checksums; handed over with `raft` */
};

struct zn_startup {
    struct zn_raft_loader loader;
    struct zn_log_origin origin; /* what the metadata contains, or is about to contain */
    struct zn_recovered found;   /* what the last recovery found */
    uint64_t next_quarantine_us; /* when to check whether quarantined files can be deleted */
};

/* The steps of a clean stop, in their order. Raft runs throughout. */
enum zn_shutdown_phase {
    ZN_SHUTDOWN_NONE,
    ZN_SHUTDOWN_COMMITTING,
    /* Applies committed entries, so that the next process need not replay them. */
    ZN_SHUTDOWN_CATCHING_UP,
    ZN_SHUTDOWN_FREEZING, /* the applier ends its run */
    ZN_SHUTDOWN_COMPARING,
    ZN_SHUTDOWN_RECORDING, /* writes the last checksums, and any alarm, to the disk */
    ZN_SHUTDOWN_SAVING,
    ZN_SHUTDOWN_DONE,
};

struct zn_shutdown {
    enum zn_shutdown_phase phase;
    uint64_t phase_end_us; /* when the current phase times out */
    uint64_t limit_us;     /* when the time for a snapshot is up */
    uint64_t catch_up_index;
    bool is_announced; /* since zn_group_prepare_stop(), which may precede the first phase */
    bool wants_snapshot;
    bool has_requested; /* the snapshot, or the final `sync`, has been requested */
};

struct zn_quiescence {
    bool is_quiesced;
    bool is_offered; /* the leader has sent Quiesce since the last turn */
    uint64_t term, last_index;
    uint64_t next_try_us; /* when a leader next tries to quiesce */
};

/* ---- the other replicas ---- */

struct zn_bootstrap_driver {
    uint64_t next_discover_us;
    uint64_t next_check_us;   /* when the rules of identity.h are next checked */
    uint64_t next_write_us;   /* when a failed write of the bootstrap record is retried */
    uint64_t ask_programs_us; /* when the leader next asks the members to announce their programs */
    bool has_failed;          /* a write has failed, which was reported */
    bool has_heard_foreign;   /* a message of another log has come since the last Discover */
    /* This replica is in the initial configuration. Valid once the bootstrap is decided. */
    bool is_initial_member;
    uint64_t member_id; /* this replica's id in the last turn, or 0 if it had none */
};

struct zn_membership_driver {
    char absent[ZN_NAME_LIST_MAX + 1]; /* the last status points into these arrays */
    char unrelated[ZN_NAME_LIST_MAX + 1];
    char outdated[ZN_NAME_LIST_MAX + 1];
    struct zmqnet_raft_member members[ZN_RAFT_MEMBERS_MAX];
};

struct zn_divergence_driver {
    bool is_saving; /* the log store is writing `to_save` */
    struct zn_alarm to_save;
    bool is_unsaved;                   /* `divergence.saved` has yet to reach the disk */
    uint64_t alarm_index;              /* the entry that the alarm was about in the last turn */
    enum zn_divergence_state reported; /* the state that was last reported to the operator */
    uint64_t report_us;                /* delays the report while a majority may end the alarm */
    /* The token of a client that waits until its `zmqnet diff --accept` is durable, or 0. */
    uint64_t accept_token;
    uint64_t next_transfer_us; /* see zn_divergence_driver_withheld() */
};

struct zn_admission_driver {
    struct zn_admission_queue queue;
    struct zn_throttle throttle;
    uint64_t scan_us; /* no queued command has a deadline before this time */
    /* Since when acknowledged entries have been stored on this disk alone, or 0 if they are not. */
    uint64_t one_disk_since_us;
};

struct zn_room {
    uint64_t uncommitted_bytes; /* this group's part of the sum in struct zn_room_ledger */
    bool is_waiting;            /* the last command of this turn was not admitted */
};

struct zn_round_driver {
    enum zn_round_state {
        ZN_ROUND_IDLE,
        ZN_ROUND_EXECUTING, /* the applier has the round */
        ZN_ROUND_APPENDING, /* some of its entries are not in the log yet */
    } state;
    bool is_cut; /* zn_round_cut() has been called */
    uint32_t appended_n;
    uint64_t executed_us; /* when the last round was executed; 0 once its entries are applied */
    uint64_t commit_us;   /* the last measured time from executing a round to applying it */
    struct zn_round round;
};

/* Only the leader knows each member's match index. It reports these indexes to the other replicas,
 * so that a replica whose disk fails can see that it is being left behind. */
struct zn_progress_reports {
    uint64_t next_us; /* when the leader sends its next report */
    int reporter;     /* the slot of the last report's sender; or ZN_NO_SLOT */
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
    bool has_checksums; /* a record with checksums is not durable yet */
    /* When the unrecorded checksums get a WAL record of their own, or 0 if there are none. */
    uint64_t checksums_due_us;
};

struct zn_catchup {
    struct zn_catchup_read *reads[ZN_REPLICAS_MAX]; /* by slot; NULL if nothing is cached */
};

struct zn_replayer {
    bool is_reading; /* while this is set, the log store owns `read` */
    struct zn_entries_read read;
};

struct zn_snapshots {
    struct zn_raft_snapshot full; /* the latest full snapshot */
    /* When `full` was made. It is kept for a while, so that its requester can read it. */
    uint64_t full_us;
    /* Identifies the leaderless backup by the log's last index and the current term at the time
     * when the backup was taken. The index is 0 if there is no such backup. */
    struct zn_raft_snapshot leaderless_backup;
    /* Until then the leaderless backup counts as current, even if the log has grown, so that the
     * client that has asked for it can begin to read it. */
    uint64_t leaderless_awaited_us;
    struct zn_pins pins;
    /* At the last compaction, the number of pins on snapshots older than the latest one. */
    size_t old_pins_n;
    uint64_t kept_bytes; /* how much of the WAL the last compaction was told to keep */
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
    enum zn_snapshot_cause cause; /* NONE: not requested by the policy */
    uint64_t copied_index;        /* the last entry copied to the backup's tail, while COPYING */
    uint64_t copied_term;         /* the term of the log's last entry when COPYING began */
    bool is_tail_stale;           /* a new leader may have overwritten the copied entries */
    bool was_too_slow;            /* a slow `save` has been reported */

    /* Describes the last attempt that has ended. All zero if that attempt succeeded. */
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
    /* The installation has failed. Raft is told after the log store's back-off. */
    bool has_failed;
    uint64_t unwritten_bytes; /* the size of the chunks that are not written yet */
    uint32_t unwritten_n;     /* the number of chunks that are not written yet */
};

/* ---- the program and the operator ---- */

struct zn_apply_driver {
    /* The index of the entry that the program cannot apply, or the last index of the snapshot that
     * it cannot load. If this is not 0, nothing is applied or loaded any more. */
    uint64_t stopped_index;
    enum zn_load_state {
        ZN_LOAD_IDLE,
        ZN_LOAD_OPENING, /* the log store opens `snapshot`, and owns the state machine meanwhile */
        ZN_LOAD_OPENED,  /* opening has succeeded or failed; ZN_RUN_LOAD_SNAPSHOT is due */
    } load_state;
    struct zn_raft_snapshot snapshot; /* the snapshot that is being loaded, or was loaded last */
    int open_rc;                      /* in ZN_LOAD_OPENED: the result of opening */
    struct zn_fault open_fault;
    /* The final `sync` of a state on disk, at a clean stop. A failure resets it to NONE. */
    enum { ZN_LAST_SYNC_NONE, ZN_LAST_SYNC_DUE, ZN_LAST_SYNC_DONE } last_sync;
};

/* A copy of the first divergent entry, which a busy log would evict within seconds. Like the client
 * sessions, it belongs to the applier's run. */
struct zn_diff {
    uint64_t kept_index;  /* 0: there is none */
    struct zn_bytes kept; /* an encoded response */
};

/* Measures the commit latency. The leader times only one entry at a time, which needs no extra
 * reading of the clock. */
struct zn_commit_probe {
    uint64_t term, index; /* index 0: there is none */
    uint64_t start_us;
};

/* What was last logged, for comparison with the current turn. */
struct zn_logging {
    uint64_t leader_term; /* 0: there was no leader yet */
    char leader[ZN_NAME_MAX + 1];
    uint64_t member_id; /* 0: there was no Raft instance yet */
    enum zmqnet_role role;
    struct zn_raft_command *configuration; /* a reference */
};

struct zn_housekeeping {
    uint64_t next_us; /* 0: the next turn does the housekeeping */
    /* The values that the last housekeeping saw. */
    uint64_t member_id, term, leader_id, configuration_index, snapshot_index;
};

/* ---- the group ---- */

struct zn_group_memory {
    uint64_t entry_bytes, waiting_bytes; /* this group's parts of the sums in struct zn_runtime */
    bool are_sessions_limited;
};

struct zn_group {
    struct zn_actor actor; /* must be the first member */
    struct zn_raft *raft;  /* NULL until bootstrap is done, and while a file cannot be read */
    int leader;            /* the leader's slot as of zn_calls_driver_turn(), or ZN_NO_SLOT */
    struct zn_group_memory memory;
    atomic_bool wants_snapshot; /* the program has asked for a snapshot */

    /* Constant, except that options.arg is set when the state is made. */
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

    /* These are large, and most turns read only a small piece of each. */
    struct zn_divergence divergence;
    struct zn_health health;
    struct zn_admission_driver admission_driver;
    struct zn_outbox outbox;
    struct zn_membership membership;

    /* Few turns use these. */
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

/* Returns whether the replay is unchecked, or has contradicted the recorded results. A rollback to
 * the earlier program would need the WAL, so the snapshot policy is suspended. */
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

/* Returns the value for `state_error` in struct zn_calls_view. */
static inline int zn_group_state_error(const struct zn_group *group)
{
    if (zn_group_is_diverged(group))
        return ZMQNET_EDIVERGED;
    if (group->apply_driver.stopped_index != 0)
        return ZMQNET_EAPPLY;
    if (group->bootstrap.is_in_conflict)
        return ZMQNET_ECONFLICT;
    return zn_group_is_frozen(group) ? ZMQNET_ECLOSED : 0;
}

static inline enum zn_gate zn_group_snapshot_gate(const struct zn_group *group)
{
    return group->applier.capture.forker ? ZN_GATE_FORK : ZN_GATE_SNAPSHOT;
}

#endif
