/* SPDX-License-Identifier: MIT */
/*
 * The data of the logs of a node. Only the files of this directory include this header.
 *
 * Each file calls only files further down; `make tidy` checks the order.
 *
 *   log.c                      opens and closes a log; the rest of log.h
 *   route.c                    which handle serves a request
 *   logs.c                     the logs of a node, as a module of its loop
 *   creation.c                 whether a log without data may start
 *   waiters.c                  the threads that wait for a leadership transfer, or for a close
 *   groups.c                   what is done to all groups of a log
 *   shards/shards.c            the actor of a sharded log: its roster, messages, turn and status
 *   shards/summary.c           sums up the statuses of the shards in that of their log
 *   shards/startup.c           the startup of a sharded log; its number of shards
 *   shards/bootstrap_driver.c  runs the bootstrap and identity protocols for the whole log
 *   shards/moves.c             which shards come to this replica, and which leave it
 *   shards/heartbeats.c        one heartbeat for all quiesced shards
 *   shards/shard.c             one shard: its group's options, and what the group asks of the log
 *   shards/generations.c       the latest generation of each shard
 *   shards/shard_map.c         which replicas hold and lead which shards
 *   blocker.c                  keeps the event that says why a log cannot run
 *
 * The files in shards/ are for sharded logs. A plain log uses only shards/startup.c, to check that
 * its directory and its peers file have no shards.
 */
#ifndef ZN_LOG_HOST_INTERNAL_H
#define ZN_LOG_HOST_INTERNAL_H

#include "base/limits.h"
#include "log/actor/runtime.h"
#include "log/apply/applier.h"
#include "log/backup/schedule.h"
#include "log/group/group.h"
#include "log/host/blocker.h"
#include "log/host/creation.h"
#include "log/host/limits.h"
#include "log/host/log.h"
#include "log/host/logs.h"
#include "log/protocols/health.h"
#include "log/protocols/identity.h"
#include "mesh/peers/bitmap.h"

/* The entries that a startup keeps in memory for each log. The amount must not vary between starts
 * (zn_raft_evict_replayed()), so it suits the smallest machine. */
#define ZN_LOG_REPLAY_ENTRIES 8192
#define ZN_LOG_REPLAY_BYTES (2u << 20)

/* The logs of one node. They share its connections, its disks and its limits. */
struct zn_logs {
    zmqnet_node *node;
    struct zn_module module;
    struct zn_runtime runtime;
    struct zn_shared_calls calls;
    struct zn_forker forker;      /* for the snapshots of all groups */
    uint64_t next_backup_tick_us; /* UINT64_MAX if no log has scheduled backups */
    /* All logs that the program has opened. A closed log is detached: it gets no more turns, and
     * has no threads or files. Its memory stays until the node is closed, because answers to its
     * forwarded requests may still arrive. */
    struct zn_log *at[ZN_RAFT_LOGS_MAX];
    int n;
    enum zn_suspension suspension;
    struct zn_stored_requests requests;
};

struct zn_log {
    struct zmqnet_raft handle;
    struct zn_logs *logs; /* NULL until the log is added to its node */
    struct zmqnet_raft_options options;
    char *option_strings;
    const char *absolute_dir;     /* options.data_dir, as it was resolved at the open */
    struct zn_runner_hook runner; /* shared by all groups */
    struct zn_events events;
    struct zn_shards *shards; /* NULL for a plain log */
    struct zn_records_quota records_quota;
    struct zn_backup_schedule *backups; /* NULL without the option `backups` */

    /* The problem that the program has reported. Any thread may write `problem`, under the lock.
     * The last status points to `shown_problem`, which belongs to the loop. */
    pthread_mutex_t problem_lock;
    char problem[ZN_NAME_LIST_MAX + 1], shown_problem[ZN_NAME_LIST_MAX + 1];
    enum zn_condition_cause problem_cause; /* under the lock, too */

    struct zn_blocker blocker;

    bool is_system;   /* the system log of a managed cluster, which no client may see */
    bool is_closing;  /* the program has closed the log while the loop runs */
    bool is_released; /* the log's threads are joined, and its files are closed */
    /* The reference count of this struct. The program's handle and the node each hold one
     * reference. */
    atomic_int owners_n;
    pthread_mutex_t release_lock; /* either owner may release the log */

    uint32_t groups_n;       /* constant: 1, or the number of shards */
    struct zn_bitmap hosted; /* the groups that this replica has */
    /* The handles of the groups, by shard number. A plain log's only element points to `handle`. */
    zmqnet_raft *groups[];
};

/* ---- shards ---- */

struct zn_shard {
    struct zmqnet_raft handle; /* must be the first member */
    /* The description of the shard that the program's `create_shard` and `drop_shard` receive. */
    struct zmqnet_shard shown;
    char name[ZN_NAME_MAX + 1];
    /* At startup, the shard's directory contained data, or showed signs of lost data. */
    bool had_data;
    /* The shard was opened to be restored from a backup, or to restart empty. */
    bool restores;
    /* When the shard was opened, its metadata said that the operator wants it to restart without
     * data (--restart-empty). */
    bool restarts_empty;
    enum zmqnet_role role; /* this replica's role, as of the last turn */
    /* The last value of `time_ahead_s` in the shard's status, and when that value last changed. */
    uint32_t time_ahead_s;
    uint64_t time_ahead_since_us;
};

struct zn_shard_sets {
    struct zn_bitmap of[ZN_SHARD_SETS];
};

struct zn_shard_map {
    /* The shards that this replica stores, leads, and so on (enum zn_shard_set). */
    struct zn_shard_sets own;
    /* The shards whose calls this replica serves itself, although it is not ready in them. */
    struct zn_bitmap behind;
    struct zn_bitmap notable; /* the shards whose status has a fault or a warning (summary.h) */
    /* `own` has changed since this replica last sent a ShardReport. */
    bool has_changed;

    /* What each peer has reported about its shards, indexed by the slots of the log's roster. */
    struct zn_shard_view {
        struct zn_shard_sets sets;
        /* The shards that any peers file has placed at the peer since this replica started. Until
         * the peer reports, it may hold any of these shards. */
        struct zn_bitmap ever_placed;
        uint64_t peers_hash, generations_hash; /* from the peer's last report */
        bool has_reported_on_connection;
        /* An event has reported this peer as a mismatch since the peer's last valid report. */
        bool was_named_as_mismatch;
        uint64_t reported_us; /* when the peer's last report arrived; 0: never */
        bool is_current;      /* the peer is up, and its last report is recent */
    } peers[ZN_REPLICAS_MAX];

    /* zn_shard_map_sum_up() computes the next five fields. */

    /* The union of the sets of this replica and of the current peers. */
    struct zn_shard_sets all;
    /* The shards in which no replica of the peers file is a confirmed voter. */
    struct zn_bitmap without_listed_voter;
    bool knows_all_holders; /* every replica of the peers file has reported */
    /* The shards that work at some replica of the peers file. */
    struct zn_bitmap working_at_listed;
    enum zn_condition_cause hindrance; /* why the replica is not ready, or NONE */
    /* Until this time, a starting replica does not conclude that a shard works at no member. */
    uint64_t grace_end_us;

    /* The storage for the strings of the last status. `lists` contains the numbers of the
     * leaderless, degraded and impaired shards. `without_room` and `unrelated` contain names of
     * replicas. `letters` shows the state of each shard as one letter. */
    char lists[3][ZN_NAME_LIST_MAX + 1];
    char without_room[ZN_NAME_LIST_MAX + 1];
    char unrelated[ZN_NAME_LIST_MAX + 1];
    char letters[ZN_SHARDS_MAX + 1];
};

struct zn_log_summary {
    /* The storage for the name lists and the member list that the last status points to. */
    char absent[ZN_NAME_LIST_MAX + 1], outdated[ZN_NAME_LIST_MAX + 1];
    struct zmqnet_raft_member members[ZN_RAFT_MEMBERS_MAX];

    /* The counts in the last "log.shards" log line, and the earliest time for the next such
     * line. */
    uint32_t unavailable_n, impaired_n, degraded_n;
    uint64_t next_line_us;

    uint64_t unavailable_since_us; /* since when some shard is unavailable; 0: none is */
};

struct zn_log_bootstrap {
    struct zn_bootstrap rules;
    struct zn_bootstrap_peer peers[ZN_REPLICAS_MAX];
    /* The bootstrap attempt for which all shards without data have been prepared, or 0. */
    uint64_t prepared_attempt;
    /* The shards may run, because the log id is durable and this copy of the log is not held
     * back. */
    bool may_run;
    /* The option `restore` names a directory of backups, rather than the backup of one shard. */
    bool restores_all;
    uint64_t next_restore_check_us;
};

struct zn_generations {
    uint64_t highest[ZN_SHARDS_MAX]; /* for each shard, the highest generation that is known here */
    uint64_t hash;                   /* the hash of `highest` */
    /* The value of `hash` when `highest` was last given to the log store to be saved. */
    uint64_t saved_hash;
};

struct zn_moves {
    struct zn_bitmap placed; /* the shards that the peers file places here */
    uint64_t placed_hash;    /* the hash of the peers file from which `placed` was computed */
    uint64_t next_removal_us;
    uint64_t copy_bytes[ZN_SHARDS_MAX]; /* the size of each shard, as last reported by a leader */
    /* Replicas that the file has dropped, and that may still hold shards. */
    struct zn_unlisted_holder {
        struct zn_contact contact;
        uint64_t advertised_until_us; /* this replica advertises the holder until this time */
        /* The holder is kept until this time, whichever replica has advertised it. */
        uint64_t until_us;
    } unlisted[ZN_SHARD_UNLISTED_MAX];
    int unlisted_n;
};

/* What a sharded log has in addition to its groups (shards.h). */
struct zn_shards {
    struct zn_actor actor; /* must be the first member */
    struct zn_log *log;
    struct zn_bitmap numbers;  /* the set of all shard numbers, 0..log->groups_n-1 */
    struct zn_roster roster;   /* all replicas, without roles */
    struct zn_logstore *store; /* locks the data directory, and stores the bootstrap record */
    /* The calls that are forwarded because this replica cannot serve their shard. */
    struct zn_calls calls;
    /* Delivers the log's events to the program. It applies no entries. */
    struct zn_applier applier;
    struct zn_board board;

    struct zn_log_bootstrap bootstrap;
    struct zn_generations generations;
    struct zn_moves moves;
    struct zn_shard_map map;
    struct zn_log_summary summary;
    struct zn_heartbeats heartbeats;

    atomic_bool wants_snapshot; /* the program has asked for a snapshot of each shard */
    bool is_stopping;           /* the log is being closed, or its node is being stopped */
    /* The hash of the last event with `is_about_log` that a shard has reported. The same event from
     * other shards is dropped until `until_us`. */
    struct {
        uint64_t hash, until_us;
    } repeated;
    uint64_t next_tick_us, next_report_us;
};

/* Returns the shard with this number. Returns NULL if this replica does not have the shard, or if
 * the number is out of range, as it may be in a message from a faulty peer. */
static inline struct zn_shard *zn_shards_at(const struct zn_shards *shards, int number)
{
    if ((uint32_t)number >= shards->log->groups_n)
        return NULL;
    return (struct zn_shard *)shards->log->groups[number];
}

/* Returns the shard of this handle, or NULL if it is the handle of a whole log. */
static inline struct zn_shard *zn_shard_of(zmqnet_raft *handle)
{
    return handle == &handle->log->handle ? NULL : (struct zn_shard *)handle;
}

/* Returns the bootstrap of the whole log. */
static inline struct zn_bootstrap *zn_log_bootstrap_of(const struct zn_log *log)
{
    return log->shards ? &log->shards->bootstrap.rules : zn_group_bootstrap(log->handle.group);
}

static inline bool zn_handle_is_stopped(const zmqnet_raft *handle)
{
    return handle->calls->view.is_stopped;
}

/* Makes the handle stand for this group. */
static inline void zn_handle_set_group(zmqnet_raft *handle, struct zn_group *group)
{
    handle->group = group;
    handle->actor = zn_group_actor(group);
    handle->calls = zn_group_calls(group);
    handle->board = zn_group_board(group);
}

#endif
