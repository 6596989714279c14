/* SPDX-License-Identifier: MIT */
/*
 * The replicated state machine: one replica of one log (a Raft group), run in the node's loop.
 * src/raft and src/cluster decide, and src/store has the disk. This layer connects them with each
 * other and with the network, and calls the program.
 *
 * Each file calls only files further down; `make tidy` checks the order.
 *
 *   group.c              opens and closes a group
 *   groups.c             the groups of a node, as a module of its loop
 *   shards.c             a sharded log: runs cluster/founding.h; which shards come and go
 *   shard.c              one shard, from its creation to its deletion
 *   lifecycle.c          makes and frees a group
 *   driver.c             a turn: messages, time and the store's completions in, Raft's actions out
 *   invariants.c         what holds after each turn
 *   shutdown.c           a clean stop, with its snapshot; the threads that wait for it
 *   quiescence.c         idle shards, and the heartbeats that cover them
 *   bootstrap_driver.c   runs cluster/bootstrap.h
 *   membership_driver.c  runs cluster/roster.h and cluster/membership.h
 *   divergence_driver.c  runs cluster/divergence.h
 *   diff.c               entries and their replies, for `zmqnet diff`
 *   startup.c            from the store to a Raft instance; when a quarantine may begin and end
 *   repair.c             replaces bad files from memory
 *   applier.c            schedules the program's callbacks
 *   leadership.c         tells the program when this replica leads
 *   proposals.c          appends, from the call until their entry is applied
 *   admission_driver.c   runs cluster/admission.h and cluster/throttle.h
 *   forward.c            forwards calls to a member, at a replica without a state
 *   watches.c            blocking queries
 *   reads.c              linearizable reads (ReadIndex)
 *   snapshot_take.c      runs cluster/snapshot_policy.h; takes a snapshot beside `apply`
 *   snapshot_transfer.c  InstallSnapshot: chunks from and to the disk
 *   snapshots.c          who needs which snapshot; when to compact
 *   pins.c               the snapshots that backups are reading
 *   catchup.c            entries from the WAL, for lagging followers
 *   replayer.c           entries from the WAL, for the state machine after a start
 *   wal_writer.c         gives Raft's records to the store
 *   state_machine.c      applies an entry once; loads a snapshot
 *   requests.c           what appends and reads have in common
 *   respond.c            answers a request of a client
 *   status.c             runs cluster/health.h, and publishes the status
 *   shard_map.c          which replicas hold and lead which shards
 *   logging.c            what has happened, as log lines
 *   events.c             events for the operator
 *   outbox.c             messages to other replicas; backpressure
 *   schedule.c           which groups get a turn
 *
 * Threads. Everything belongs to the loop and needs no lock, with three exceptions: struct
 * zn_shared is for any thread; the threads that run the program's callbacks own what applier.h and
 * snapshot_take.h say; and any thread may read what no longer changes, such as the options and the
 * log id. No thread of the store gets a group.
 */
#ifndef ZN_GROUP_INTERNAL_H
#define ZN_GROUP_INTERNAL_H

#include <pthread.h>
#include <stdatomic.h>

#include "base/quota.h"
#include "base/simulation.h"
#include "cluster/bootstrap.h"
#include "cluster/divergence.h"
#include "cluster/health.h"
#include "cluster/membership.h"
#include "cluster/roster.h"
#include "node/module.h"
#include "os/thread.h"
#include "group/admission_driver.h"
#include "apply/applier.h"
#include "group/bootstrap_driver.h"
#include "group/catchup.h"
#include "group/diff.h"
#include "group/divergence_driver.h"
#include "runtime/events.h"
#include "calls/forward.h"
#include "group/leadership.h"
#include "group/logging.h"
#include "group/membership_driver.h"
#include "group/outbox.h"
#include "calls/proposals.h"
#include "group/quiescence.h"
#include "calls/reads.h"
#include "group/repair.h"
#include "group/replayer.h"
#include "runtime/schedule.h"
#include "log/shard.h"
#include "group/shutdown.h"
#include "group/snapshot_take.h"
#include "group/snapshot_transfer.h"
#include "group/snapshots.h"
#include "group/startup.h"
#include "apply/state_machine.h"
#include "group/status.h"
#include "group/wal_writer.h"
#include "calls/watches.h"
#include "store/store.h"
#include "zmqnet_raft.h"

/* A group only moves down this list. */
enum zn_group_state {
    /* No Raft instance yet: bootstrap is not done, or a file cannot be read (startup.h). */
    ZN_GROUP_STARTING,
    ZN_GROUP_RUNNING,
    /* Closed, or failed. Raft is no longer driven, and the open calls end. */
    ZN_GROUP_STOPPED,
};

/* The part of a group that other threads may access while the loop runs. */
struct zn_shared {
    atomic_bool is_closed;    /* takes no more calls */
    atomic_uint calls_n;      /* open appends and reads */
    atomic_ullong call_bytes; /* of their bodies */
    atomic_ullong applied_index;
    atomic_bool wants_snapshot; /* the program has asked for one */
    atomic_bool cancels_save;   /* the writes of a snapshot in a thread are to fail */
    atomic_uint held_queries_n;
    atomic_ullong leader_term; /* leadership.h; 0: this replica does not lead, or should not */
    /* The name and start time of the callback that runs in the applier's thread. That thread writes
     * them; in a batched run (applier.h) the loop does, too. */
    _Atomic(const char *) callback;
    atomic_ullong callback_us; /* 0: no callback is running */
    struct zn_timing timings[ZN_TIMINGS];

    pthread_mutex_t lock; /* guards the fields below, which only the loop writes */
    struct zmqnet_raft_status status;
    struct zn_interned_name *names;       /* the status points into these; they never change */
    uint32_t sync_us[ZN_RAFT_SYNCS_KEPT]; /* a ring: how long the last WAL writes took */
    uint64_t syncs_n;
};

/* Each part has one module as its owner, whose header says what its fields mean. */
struct zmqnet_raft {
    enum zn_group_state state;
    uint64_t now_us;            /* of this turn */
    struct zn_timer timer;      /* for the next turn; its tag is the slot (schedule.h) */
    struct zn_raft *raft;       /* NULL until RUNNING */
    int leader;                 /* its slot, as of zn_proposals_turn(); or ZN_NO_SLOT */
    uint64_t next_malformed_us; /* when another malformed message may be reported */
    struct zn_shared shared;

    /* Closing (group.c). */
    bool is_detached;             /* the loop no longer uses the group */
    bool has_no_threads;          /* they are joined, and the data directory is released */
    atomic_int owners_n;          /* of its memory: the program's handle, and the node */
    pthread_mutex_t release_lock; /* either owner may join the threads */

    /* Constant after zn_group_open(). */
    struct zmqnet_raft_options options;
    char *option_strings;
    uint64_t name_hash; /* 0: the log has no name */
    zmqnet_node *node;
    struct zn_groups *groups;

    /* A group is an ordinary log, the parent of a sharded one, or a shard (shards.h). */
    struct zn_shards *shards; /* constant; NULL: it is no parent */
    struct zn_shard shard;
    struct zn_quiescence quiescence;

    /* The other replicas. */
    struct zn_roster roster;
    struct zn_bootstrap bootstrap;
    struct zn_membership membership;
    struct zn_divergence divergence;
    struct zn_health health;
    struct zn_bootstrap_driver bootstrap_driver;
    struct zn_membership_driver membership_driver;
    struct zn_divergence_driver divergence_driver;
    struct zn_progress_reports reports;
    struct zn_commit_probe commit_probe;
    struct zn_outbox outbox;

    /* The disk. */
    struct zn_store *store;
    struct zn_wal_writer wal_writer;
    struct zn_catchup catchup;
    struct zn_replayer replayer;
    struct zn_snapshots snapshots;
    struct zn_snapshot_policy snapshot_policy;
    struct zn_snapshot_take snapshot_take;
    struct zn_snapshot_transfer snapshot_transfer;
    struct zn_startup startup;

    /* The program and its clients. */
    struct zn_state_machine state_machine;
    struct zn_applier applier;
    struct zn_leadership leadership;
    struct zn_proposals proposals;
    struct zn_admission_driver admission_driver;
    struct zn_reads reads;
    struct zn_watches *watches; /* NULL until the first blocking query */
    struct zn_forward_routes routes;
    uint64_t client_bytes; /* its part of groups->client_quotas */
    uint64_t entry_bytes;  /* its part of groups->entry_bytes */
    struct zn_diff diff;
    struct zn_events events;
    struct zn_logging logging;
    struct zn_shutdown shutdown;
};

/* Opens the data directory. The options are valid, and are copied. Blocks. Returns 0, or the code
 * of `diag`. The loop knows nothing of the group until zn_groups_add(). */
int zn_group_open(struct zmqnet_raft **group, zmqnet_node *node,
                  const struct zmqnet_raft_options *options, struct zmqnet_diag *diag);
/* Frees a group that was never added. */
void zn_group_discard(struct zmqnet_raft *group);
/* As zmqnet_raft_close(). */
void zn_group_close(struct zmqnet_raft *group);

static inline uint64_t zn_earlier(uint64_t a_us, uint64_t b_us)
{
    return a_us < b_us ? a_us : b_us;
}

/* The hash that names a log in message headers; 0 for the log without a name. */
static inline uint64_t zn_group_name_hash(const char *name)
{
    return *name ? zn_name_hash(name, 0) : 0;
}

/* Whether the group gets messages and calls: a shard does not before it runs, nor once it has
 * stopped. */
static inline bool zn_group_is_driven(const struct zmqnet_raft *group)
{
    enum zn_shard_phase phase = group->shard.phase;
    return !group->shard.parent || phase == ZN_SHARD_RUNNING || phase == ZN_SHARD_STOPPING;
}

static inline bool zn_group_is_in_loop(const struct zmqnet_raft *group)
{
    return zn_this_thread.node == group->node;
}

/* Whether the loop has ended, and the applier's thread runs the loop's code to finish the group.
 * The threads of other groups do so concurrently, so state that groups share must not be
 * touched. */
static inline bool zn_group_is_draining(const struct zmqnet_raft *group)
{
    return zn_worker_is_this_thread(&group->applier.worker);
}

/* Whether the caller is in a run of the applier, be that in the loop or in the applier's thread. */
static inline bool zn_group_is_in_applier(const struct zmqnet_raft *group)
{
    const struct zn_callback_frame *frame = zn_this_thread.log;
    return frame && frame->group == group && zn_this_thread.worker != &group->snapshot_take.worker;
}

static inline bool zn_group_is_running(const struct zmqnet_raft *group)
{
    return group->state == ZN_GROUP_RUNNING;
}

static inline bool zn_group_is_stopped(const struct zmqnet_raft *group)
{
    return group->state == ZN_GROUP_STOPPED;
}

/* The open calls end with the applier's next run. */
static inline void zn_group_stop(struct zmqnet_raft *group)
{
    group->state = ZN_GROUP_STOPPED;
    zn_store_stop(group->store);
    atomic_store(&group->shared.is_closed, true);
    atomic_store(&group->shared.cancels_save, true);
    atomic_store(&group->shared.leader_term, 0);
}

/* Any thread. */
static inline uint64_t zn_group_applied_index(const struct zmqnet_raft *group)
{
    return atomic_load(&group->shared.applied_index);
}

/* All zero without a Raft instance. A stopped group has no leader; nor has a witness, which neither
 * appends nor reads. */
static inline struct zn_raft_status zn_group_raft_status(const struct zmqnet_raft *group)
{
    struct zn_raft_status status = {0};
    if (group->raft)
        zn_raft_status(group->raft, &status);
    if (zn_group_is_stopped(group) || status.role == ZMQNET_ROLE_WITNESS)
        status.leader_id = 0;
    return status;
}

/* The slot of the leader, as Raft knows it now; or ZN_NO_SLOT. */
static inline int zn_group_find_leader(const struct zmqnet_raft *group)
{
    return zn_roster_find_id(&group->roster, zn_group_raft_status(group).leader_id);
}

static inline bool zn_group_is_leader(const struct zmqnet_raft *group)
{
    return zn_group_find_leader(group) == group->roster.self;
}

/* What Raft knows of each slot; all zero for a replica outside the configuration. */
static inline void zn_group_progress(const struct zmqnet_raft *group,
                                     struct zn_raft_member_status progress[ZN_REPLICAS_MAX])
{
    for (int slot = 0; slot < group->roster.n; slot++) {
        uint64_t member_id = group->roster.replicas[slot].member.id;
        progress[slot] = (struct zn_raft_member_status){0};
        if (group->raft && member_id != 0)
            progress[slot] = zn_raft_member_status(group->raft, member_id);
    }
}

/* Whether the peers file gives this replica a role with a state. If not, it forwards calls,
 * whatever is left in its data directory. A shard keeps its state until it is deleted, since the
 * file may have dropped all its members. */
static inline bool zn_group_keeps_state(const struct zmqnet_raft *group)
{
    enum zmqnet_role role = zn_roster_self(&group->roster)->wanted;
    return group->shard.parent || (role != ZMQNET_ROLE_NONE && role != ZMQNET_ROLE_WITNESS);
}

/* Whether this replica is out of the log, both by the peers file and by its role in Raft. What it
 * knows of the log dates from its removal. */
static inline bool zn_group_has_left(const struct zmqnet_raft *group)
{
    return zn_roster_self(&group->roster)->wanted == ZMQNET_ROLE_NONE &&
           zn_group_raft_status(group).role == ZMQNET_ROLE_NONE;
}

/* A diverged replica sends its state to no peer, and gives no result to any caller. That holds from
 * before the alarm is durable until the end of the alarm is durable. */
static inline bool zn_group_is_diverged(const struct zmqnet_raft *group)
{
    const struct zn_alarm *alarm = &group->divergence.alarm;
    const struct zn_alarm *saved = &group->divergence.saved;
    return alarm->is_diverged || alarm->replay.member_id != 0 || saved->is_diverged ||
           saved->replay.member_id != 0;
}

/* Whether the replay is unchecked, or has contradicted the recorded results. A rollback to the
 * earlier program would need the WAL, so the snapshot policy is suspended. */
static inline bool zn_group_has_unproven_replay(const struct zmqnet_raft *group)
{
    return zn_divergence_is_replaying(&group->divergence) ||
           group->divergence.alarm.replay.member_id != 0;
}

/* Whether a clean stop has reached the point from which no further entry is applied. */
static inline bool zn_group_is_frozen(const struct zmqnet_raft *group)
{
    return group->shutdown.phase > ZN_SHUTDOWN_CATCHING_UP;
}

/* Why the state serves no caller: ZMQNET_EDIVERGED, ZMQNET_EAPPLY or ZMQNET_ECLOSED; or 0. */
static inline int zn_group_state_error(const struct zmqnet_raft *group)
{
    if (zn_group_is_diverged(group))
        return ZMQNET_EDIVERGED;
    if (group->applier.stopped_index != 0)
        return ZMQNET_EAPPLY;
    return zn_group_is_frozen(group) ? ZMQNET_ECLOSED : 0;
}

/* How long the running callback has taken, if that is too long; else 0. */
static inline uint64_t zn_group_stuck_us(const struct zmqnet_raft *group)
{
    uint64_t since_us = atomic_load(&group->shared.callback_us);
    bool is_stuck = since_us != 0 && group->now_us >= since_us + ZN_CALLBACK_STUCK_US;
    return is_stuck ? group->now_us - since_us : 0;
}

/* A committed index, for the `since` of a command. Never 0, which means "not set". 1 is safe even
 * before any commit: the first entry is a configuration, so every command comes after it. */
static inline uint64_t zn_group_committed_index(const struct zmqnet_raft *group)
{
    uint64_t index = group->raft ? zn_raft_commit_index(group->raft) : 0;
    return index > 0 ? index : 1;
}

#endif
