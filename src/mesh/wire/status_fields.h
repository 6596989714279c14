/* SPDX-License-Identifier: MIT */
/*
 * The fields of a replicated log's status, as X(type, number, member, key, metric, help).
 *
 * The wire codec, the JSON, the metrics and the Node.js addon expand these tables.
 * scripts/generate/status-fields writes the declarations for Python and TypeScript from them.
 *
 * number   the number of the protobuf field. Numbers start at 1, and ascend without gaps.
 * member   the member of the C struct
 * key      the field's name in JSON, protobuf and Python. Node.js converts it to camel case.
 * metric   the name of its gauge after "zmqnet_", or NULL. A key in _us is exported in seconds.
 * help     the description of the gauge, or NULL
 *
 * The comment above a row documents the field for users of Python and Node.js. A row without a
 * comment is documented by its `help`.
 *
 * To add a field:
 * 1. Add a documented member at the end of the struct in include/zmqnet.h. This also applies to a
 *    field about shards, because struct zmqnet_raft_shards never grows.
 * 2. Add a row with the next number at the end of the table below.
 * 3. Add the field to LogView, LogMember or LogFunction in proto/zmqnet.proto.
 * 4. Set the member in src/log/group/status.c, and for a sharded log in src/log/host/shards/.
 * 5. If the field has a metric, list the metric in docs/reference/metrics.md.
 * 6. Add the field to wire_driver.c and test_wire_random.c in tests/unit/mesh/wire/.
 * 7. Run `make record`, which updates the packages and tests/recorded/, and review the diff.
 *
 * tests/install/test_status_fields.py fails if the header, the .proto file or a package disagrees
 * with the tables.
 *
 * type     in C                      in JSON           as a gauge
 * NUMBER   uint32_t or uint64_t      a number          its value
 * BOOL     bool                      a boolean         0 or 1
 * ERRNO    uint32_t                  its text, or ""   1 unless it is 0
 * CHANGE   enum zmqnet_change        its text          1 if it is COMPLETE
 * CONDITION  uint64_t                its main cause
 * ROLE     enum zmqnet_role          its name
 * NAME     up to ZN_NAME_MAX         a string
 * NAMES    up to ZN_NAME_LIST_MAX    a string          1 unless it is empty
 * LONG_TEXT up to ZN_SHARDS_MAX      a string
 * MEMBERS  an array, and `member`_n  an array
 * FUNCTIONS  likewise
 */
#ifndef ZN_MESH_WIRE_STATUS_FIELDS_H
#define ZN_MESH_WIRE_STATUS_FIELDS_H

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/limits.h"
#include "mesh/wire/condition.h"
#include "zmqnet.h"

/* struct zmqnet_raft_status */
#define ZN_LOG_FIELDS(X)                                                                           \
    /* The name of the leader, or "" while no leader is known. */                                  \
    X(NAME, 1, leader, "leader", NULL, NULL)                                                       \
    X(NUMBER, 2, term, "term", "log_term", "The current Raft term.")                               \
    X(NUMBER, 3, last_index, "last_index", "log_last_index",                                       \
      "The last entry in the log of this replica.")                                                \
    X(NUMBER, 4, commit_index, "commit_index", "log_commit_index",                                 \
      "The last entry known to be durable on a majority.")                                         \
    X(NUMBER, 5, applied_index, "applied_index", "log_applied_index",                              \
      "The last entry that this replica has applied.")                                             \
    X(NUMBER, 6, disk_bytes, "disk_bytes", "log_disk_bytes",                                       \
      "The size of the log's subdirectory plus the WAL.")                                          \
    X(NUMBER, 7, sync_p99_us, "sync_p99_us", "log_sync_p99_seconds",                               \
      "99th percentile of recent disk sync latency.")                                              \
    X(BOOL, 8, ready, "ready", "log_ready", "Whether the replica can serve clients.")              \
    /* The replica has lost data, and does not count towards a quorum until it has caught up. */   \
    X(BOOL, 9, recovering, "recovering", NULL, NULL)                                               \
    /* The state of a membership change, which tells why the configuration does not match the */   \
    /* peers file yet (see ZMQNET_CHANGES in zmqnet.h). */                                         \
    X(CHANGE, 10, change, "change", "log_members_complete",                                        \
      "Whether this replica leads, and the members match its peers file.")                         \
    /* The replica that the membership change waits for, or "". */                                 \
    X(NAME, 11, changing, "changing", NULL, NULL)                                                  \
    /* The name of the log, or "" for an unnamed log. */                                           \
    X(NAME, 12, name, "name", NULL, NULL)                                                          \
    /* The first entry at which the states diverged, or 0. */                                      \
    X(NUMBER, 13, diverged_index, "diverged_index", "log_diverged_index",                          \
      "The entry at which states diverged, or 0.")                                                 \
    /* The index that this replica must reach to get the witness's vote, or 0. */                  \
    X(NUMBER, 14, witness_index, "witness_index", NULL, NULL)                                      \
    /* The errno of a failing disk, or 0. */                                                       \
    X(ERRNO, 15, disk_error, "disk_error", "log_disk_failed",                                      \
      "Whether the replica cannot use its disk.")                                                  \
    /* The voters that are down and no longer in the peers file. */                                \
    X(NAMES, 16, absent, "absent", NULL, NULL)                                                     \
    X(BOOL, 17, diverged, "diverged", "log_diverged",                                              \
      "Whether this replica's results differ from a majority's, or from its own earlier results.") \
    /* The name of the program, from the options of this replica. */                               \
    X(NAME, 18, program, "program", NULL, NULL)                                                    \
    X(NUMBER, 19, version, "version", "log_version", "The program version that is in effect.")     \
    /* The program version that this replica announces. */                                         \
    X(NUMBER, 20, announced_version, "announced_version", NULL, NULL)                              \
    /* Leader only: the members whose lower version blocks an upgrade. */                          \
    X(NAMES, 21, outdated, "outdated", NULL, NULL)                                                 \
    X(NUMBER, 22, stopped_index, "stopped_index", "log_stopped_index",                             \
      "The entry that cannot be applied, or 0.")                                                   \
    /* The replicas that are both in the peers file and in the configuration. */                   \
    X(MEMBERS, 23, members, "members", NULL, NULL)                                                 \
    /* The name of a callback that has been running for too long, or "". */                        \
    X(NAME, 24, stuck, "stuck", NULL, NULL)                                                        \
    X(NUMBER, 25, stuck_s, "stuck_s", "log_stuck_seconds",                                         \
      "How long a callback has been stuck, or 0.")                                                 \
    /* Leader only: a follower whose lag is not shrinking, or "". */                               \
    X(NAME, 26, lagging, "lagging", NULL, NULL)                                                    \
    /* Whether writers are being slowed so that `lagging` can catch up. */                         \
    X(BOOL, 27, throttled, "throttled", "log_throttled",                                           \
      "Whether writers are slowed for a lagging follower.")                                        \
    /* Leader only: the latest acknowledged entries are only on the leader's disk. */              \
    X(BOOL, 28, one_disk, "one_disk", "log_one_disk",                                              \
      "Whether acknowledged entries are on this disk alone.")                                      \
    /* The number of consecutive failed snapshots. */                                              \
    X(NUMBER, 29, snapshot_failures, "snapshot_failures", "log_snapshot_failures",                 \
      "Consecutive failed snapshots.")                                                             \
    /* The errno of the last failed snapshot, or 0. */                                             \
    X(ERRNO, 30, snapshot_error, "snapshot_error", NULL, NULL)                                     \
    /* The signal that killed the snapshot process, or 0. */                                       \
    X(NUMBER, 31, snapshot_signal, "snapshot_signal", NULL, NULL)                                  \
    X(NUMBER, 32, snapshot_index, "snapshot_index", "log_snapshot_index",                          \
      "The last entry of the latest snapshot.")                                                    \
    X(NUMBER, 33, held_queries, "held_queries", "log_held_queries",                                \
      "Blocking queries waiting at this replica.")                                                 \
    /* Leader only: how far the log's time is ahead of the majority's clocks. */                   \
    X(NUMBER, 34, time_ahead_s, "time_ahead_s", "log_time_ahead_seconds",                          \
      "At the leader: how long entry timestamps will stand still until its clock catches up.")     \
    /* If not 0, replaying the entries from `diverged_index` to this index did not reproduce */    \
    /* the results that this replica had recorded. */                                              \
    X(NUMBER, 35, replay_diverged_to, "replay_diverged_to", NULL, NULL)                            \
    /* The number of shards, or 0 if the log is not sharded. */                                    \
    X(NUMBER, 36, shards.count, "shards", "log_shards", "The number of shards of the log.")        \
    /* The number of shards in which this replica votes. */                                        \
    X(NUMBER, 37, shards.held_n, "shards_held", "log_shards_held",                                 \
      "Shards in which this replica votes.")                                                       \
    /* The number of shards that this replica leads. */                                            \
    X(NUMBER, 38, shards.led_n, "shards_led", "log_shards_led", "Shards that this replica leads.") \
    /* How many of the log's shards have members that do not match the peers file yet. */          \
    X(NUMBER, 39, shards.moving_n, "shards_moving", "log_shards_moving",                           \
      "Shards whose members do not match the peers file yet.")                                     \
    /* How many of the log's shards have no known leader. */                                       \
    X(NUMBER, 40, shards.leaderless_n, "shards_leaderless", "log_shards_leaderless",               \
      "Shards without a known leader.")                                                            \
    /* How many of the log's shards have too few members that are up and in the peers file. */     \
    X(NUMBER, 41, shards.degraded_n, "shards_degraded", "log_shards_degraded",                     \
      "Shards with too few members that are up and listed.")                                       \
    /* How many of the log's shards are stopped, diverged or impaired at some replica. */          \
    X(NUMBER, 42, shards.impaired_n, "shards_impaired", "log_shards_impaired",                     \
      "Shards that are impaired at some replica.")                                                 \
    /* The leaderless shards, as in "3,17,200-255". A long list is cut off. */                     \
    X(NAMES, 43, shards.leaderless, "leaderless", NULL, NULL)                                      \
    /* The degraded shards, in the same format as `leaderless`. */                                 \
    X(NAMES, 44, shards.degraded, "degraded", NULL, NULL)                                          \
    /* The impaired shards, in the same format as `leaderless`. */                                 \
    X(NAMES, 45, shards.impaired, "impaired", NULL, NULL)                                          \
    /* Another log of the same name has replaced this copy, which neither serves nor votes. */     \
    X(BOOL, 46, yielded, "yielded", NULL, NULL)                                                    \
    /* The number of records in a service's record store. */                                       \
    X(NUMBER, 47, records, "records", "log_records", "Records in the record store.")               \
    X(NUMBER, 48, records_bytes, "records_bytes", "log_records_bytes",                             \
      "The size of the record store.")                                                             \
    X(NUMBER, 49, records_bytes_max, "records_bytes_max", "log_records_max_bytes",                 \
      "The size limit of the record store.")                                                       \
    /* What the program has reported to the operator, or "". */                                    \
    X(NAMES, 50, problem, "problem", "log_problem", "Whether the program reports a problem.")      \
    /* The number of shards that have no leader, or that work at no replica in the peers file. */  \
    X(NUMBER, 51, shards.unavailable_n, "shards_unavailable", "log_shards_unavailable",            \
      "Shards that accept no calls.")                                                              \
    /* The number of shards that this replica holds, and for which it is ready. */                 \
    X(NUMBER, 52, shards.working_n, "shards_working", "log_shards_working",                        \
      "Shards that work at this replica.")                                                         \
    /* A letter for each shard, as described at struct zmqnet_raft_shards in zmqnet.h. */          \
    X(LONG_TEXT, 53, shards.map, "shard_map", NULL, NULL)                                          \
    /* The number of shards that have diverged at this replica. */                                 \
    X(NUMBER, 54, shards.diverged_n, "shards_diverged", "log_shards_diverged",                     \
      "Shards at this replica whose states differ.")                                               \
    /* The shard that `diverged_index` is about. */                                                \
    X(NAME, 55, shards.worst_diverged, "diverged_shard", NULL, NULL)                               \
    /* The number of shards that have stopped at this replica. */                                  \
    X(NUMBER, 56, shards.stopped_n, "shards_stopped", "log_shards_stopped",                        \
      "Shards that have stopped at this replica.")                                                 \
    /* The shard that `stopped_index` is about. */                                                 \
    X(NAME, 57, shards.worst_stopped, "stopped_shard", NULL, NULL)                                 \
    /* The number of shards with a stuck callback at this replica. */                              \
    X(NUMBER, 58, shards.stuck_n, "shards_stuck", "log_shards_stuck",                              \
      "Shards at this replica with a stuck callback.")                                             \
    /* The shard that `stuck` is about. */                                                         \
    X(NAME, 59, shards.worst_stuck, "stuck_shard", NULL, NULL)                                     \
    /* The number of shards whose snapshots are failing at this replica. */                        \
    X(NUMBER, 60, shards.unsaved_n, "shards_unsaved", "log_shards_unsaved",                        \
      "Shards at this replica whose snapshots fail.")                                              \
    /* The shard that `snapshot_failures` is about. */                                             \
    X(NAME, 61, shards.worst_unsaved, "unsaved_shard", NULL, NULL)                                 \
    /* The disk has no room for new entries, apart from the space that compaction needs. */        \
    X(BOOL, 62, short_of_space, "short_of_space", "log_short_of_space",                            \
      "Whether the disk is full, apart from the space reserved for compaction.")                   \
    /* The number of shards that cannot move because a disk has no room for them. */               \
    X(NUMBER, 63, shards.awaiting_space_n, "shards_awaiting_space", "log_shards_awaiting_space",   \
      "Shards that cannot move to a replica, because its disk has no room.")                       \
    /* The replicas that lack the space for `shards_awaiting_space`, separated by commas. */       \
    X(NAMES, 64, shards.without_room, "without_room", NULL, NULL)                                  \
    /* The peers that have an unrelated log of the same name. */                                   \
    X(NAMES, 65, unrelated, "unrelated", "log_unrelated",                                          \
      "Whether a peer has an unrelated log of this name.")                                         \
    /* Calls fail with ECONFLICT until the replicas of one of two unrelated logs stop. */          \
    X(BOOL, 66, conflict, "conflict", "log_conflict",                                              \
      "Whether calls are refused because of an unrelated log.")                                    \
    /* The value of the code under which a health report lists `problem`, or 0. */                 \
    X(NUMBER, 67, problem_code, "problem_code", NULL, NULL)                                        \
    /* How long the replica has not been ready, or has known of an unavailable shard. */           \
    X(NUMBER, 68, waiting_s, "waiting_s", NULL, NULL)                                              \
    /* Why the log waits for an operator or has stopped at this replica, or "". */                 \
    X(LONG_TEXT, 69, blocker, "blocker", NULL, NULL)                                               \
    X(NUMBER, 70, backup_index, "backup_index", "log_backup_index",                                \
      "The last entry of this replica's newest scheduled backup, or 0.")                           \
    X(BOOL, 71, backup_overdue, "backup_overdue", "log_backup_overdue",                            \
      "Whether a scheduled backup of this replica is overdue.")                                    \
    /* Why the last scheduled backup has failed, or "". */                                         \
    X(NAMES, 72, backup_error, "backup_error", NULL, NULL)                                         \
    /* The seconds for which a slow transaction has been running, until it counts as stuck. */     \
    X(NUMBER, 73, executing_s, "executing_s", NULL, NULL)                                          \
    /* The log uses the service core, which provides timers, tasks and idempotency keys. */        \
    X(BOOL, 74, uses_core, "uses_core", NULL, NULL)                                                \
    /* This replica of the service runs no timers and no tasks. */                                 \
    X(BOOL, 75, paused, "paused", NULL, NULL)                                                      \
    /* The service's commands, queries and tasks, and its stored work. */                          \
    X(FUNCTIONS, 76, functions, "functions", NULL, NULL)                                           \
    /* How the service's release at this replica stands to the data: "executing", "starting", */   \
    /* "indexing", "waiting", "migrating", "failed", "outdated", "refused" or "stateless". */      \
    /* It is "" or "outdated" without the service core. */                                         \
    X(NAME, 77, standing, "standing", NULL, NULL)                                                  \
    /* Why the release does not execute and what to do, or "". */                                  \
    X(LONG_TEXT, 78, standing_reason, "standing_reason", NULL, NULL)                               \
    X(NUMBER, 79, data_version, "data_version", "log_data_version",                                \
      "The version of a service's data at this replica, or 0 if it is unknown.")                   \
    X(NUMBER, 80, release_version, "release_version", "log_release_version",                       \
      "The version of the data on which the release at this replica runs.")                        \
    /* While this replica migrates: "migrating", "validating", "indexing", "backing_up" or */      \
    /* "publishing". Otherwise "". */                                                              \
    X(NAME, 81, migration_phase, "migration_phase", NULL, NULL)                                    \
    X(NUMBER, 82, migration, "migration", "log_migration",                                         \
      "The number of the migration that this replica is running, or 0.")                           \
    X(NUMBER, 83, migration_rows, "migration_rows", "log_migration_rows",                          \
      "The records that the running migration has handled in its present phase.")                  \
    X(NUMBER, 84, migration_retry_us, "migration_retry_us", "log_migration_retry_seconds",         \
      "The time until a failed migration is tried again.")                                         \
    X(NUMBER, 85, keys_bytes, "keys_bytes", "log_keys_bytes",                                      \
      "The size of a service's idempotency keys. They may take half of the size limit.")           \
    X(NUMBER, 86, key_lifetime_us, "key_lifetime_us", "log_key_lifetime_seconds",                  \
      "The lifetime of a new idempotency key.")                                                    \
    /* 0 while the idempotency keys have enough room. Otherwise a lifetime that would fit. */      \
    X(NUMBER, 87, fitting_key_lifetime_us, "fitting_key_lifetime_us", NULL, NULL)                  \
    /* The kind and the name of the function that was running when the previous process ended, */  \
    /* such as "command sell". It is "" if there was none, and after 24 hours. */                  \
    X(NAMES, 88, crash_suspect, "crash_suspect", "log_crash_suspected",                            \
      "1 if a function was running when the previous process of this replica ended.")              \
    /* The replica has no data, and refuses calls until somebody creates, joins or restores. */    \
    X(BOOL, 89, awaits_set_up, "awaits_set_up", NULL, NULL)                                        \
    /* What the replica can do, as a sum: 1 vote, 2 store, 4 apply, 8 execute and 16 serve. */     \
    X(NUMBER, 90, can, "can", NULL, NULL)                                                          \
    /* The main cause that hinders the replica, such as "no_leader", or "fit". */                  \
    X(CONDITION, 91, condition, "condition", NULL, NULL)                                           \
    /* How long the condition has lasted. */                                                       \
    X(NUMBER, 92, condition_s, "condition_s", NULL, NULL)

/* struct zmqnet_raft_member */
#define ZN_MEMBER_FIELDS(X)                                                                        \
    /* The name of the replica. */                                                                 \
    X(NAME, 1, name, "name", NULL, NULL)                                                           \
    /* The role in the configuration: "member", "learner", "observer" or "witness". */             \
    X(ROLE, 2, role, "role", NULL, NULL)                                                           \
    X(NUMBER, 3, match_index, "match_index", "log_member_match_index",                             \
      "The last entry on a member's disk, or 0 if unknown.")                                       \
    /* Leader only: how much of the log a learner has received, or 0 if unknown. */                \
    X(NUMBER, 4, catch_up_percent, "catch_up_percent", NULL, NULL)                                 \
    /* Leader only: the estimated time until a learner has caught up, or 0 if unknown. */          \
    X(NUMBER, 5, catch_up_eta_s, "catch_up_eta_s", NULL, NULL)                                     \
    /* Leader only: the offset of the member's clock if it is above 5 s, otherwise 0. */           \
    X(NUMBER, 6, clock_skew_s, "clock_skew_s", "log_member_clock_skew_seconds",                    \
      "At the leader: how far a member's clock is from the majority's, or 0 if it is close.")

/* struct zmqnet_function_status */
#define ZN_FUNCTION_FIELDS(X)                                                                      \
    /* One of "command", "query", "timer", "periodic" and "task". */                               \
    X(NAME, 1, kind, "kind", NULL, NULL)                                                           \
    /* The name of the function. */                                                                \
    X(NAMES, 2, name, "name", NULL, NULL)                                                          \
    X(NUMBER, 3, calls, "calls", "service_calls_total",                                            \
      "Runs of a command, a query or a task at this replica.")                                     \
    X(NUMBER, 4, refusals, "refusals", "service_refusals_total",                                   \
      "Runs that ended with a refusal.")                                                           \
    X(NUMBER, 5, failures, "failures", "service_failures_total", "Runs that failed.")              \
    X(NUMBER, 6, duration_us, "duration_us", "service_seconds_total",                              \
      "Time that the runs have taken.")                                                            \
    X(NUMBER, 7, pending, "pending", "service_work_pending",                                       \
      "Timers or tasks that wait for their next attempt.")                                         \
    X(NUMBER, 8, due, "due", "service_work_due", "Pending timers or tasks whose time has come.")   \
    X(NUMBER, 9, running, "running", "service_work_running", "Timers or tasks that are running.")  \
    X(NUMBER, 10, failing, "failing", "service_work_failing",                                      \
      "Timers or tasks that keep failing, and are still retried.")                                 \
    X(NUMBER, 11, waiting, "waiting", "service_work_waiting",                                      \
      "Pending timers or tasks that this release cannot read or run.")                             \
    X(NUMBER, 12, suspended, "suspended", "service_work_suspended",                                \
      "Timers or tasks that wait for an operator.")                                                \
    X(NUMBER, 13, late_us, "late_us", "service_work_late_seconds",                                 \
      "For how long the oldest pending timer or task has been due.")                               \
    X(NUMBER, 14, overdue, "overdue", "service_work_overdue",                                      \
      "Attempts of a task at this replica that are still alive after their timeout.")

/* Whether the function's stored work fails, and will keep failing until somebody acts. A periodic
 * command is never suspended, so nothing else would call for a person. */
static inline bool zn_function_needs_person(const struct zmqnet_function_status *function)
{
    return function->suspended > 0 ||
           (function->failing > 0 && strcmp(function->kind, "periodic") == 0);
}

static inline void zn_status_default_string(const char **field)
{
    if (field != NULL && *field == NULL)
        *field = "";
}

/* Replaces each NULL string with "", because zmqnet.h promises that no string is NULL. */
static inline void zn_status_default_strings(struct zmqnet_raft_status *log)
{
#define ZN_DEFAULT(type, number, member, ...)                                                      \
    zn_status_default_string(_Generic(&log->member, const char ** : &log->member, default : NULL));
    ZN_LOG_FIELDS(ZN_DEFAULT)
#undef ZN_DEFAULT
}

/* Returns the severity of a divergence: 0 if there is none, 1 if neither result has a majority, 2
 * if a majority contradicts this replica, and 3 if a replay did not reproduce its own results. */
static inline int zn_status_divergence_rank(const struct zmqnet_raft_status *log)
{
    return (log->diverged_index != 0) + log->diverged + (log->replay_diverged_to != 0);
}

/* Returns true if a membership change cannot finish until the operator acts. */
static inline bool zn_change_is_blocked(enum zmqnet_change change)
{
    return change >= ZMQNET_CHANGE_FILE_DIFFERS && change != ZMQNET_CHANGE_UNCOMMITTED;
}

/* A suffix that names the affected shards in a message, as in " (kv.3-of-8 and 7 more shards)". The
 * suffix is empty if `worst` is empty, so the same message also works for a log without shards. */
struct zn_shards_phrase {
    char text[ZN_NAME_MAX + 32];
};

static inline struct zn_shards_phrase zn_shards_phrase(const char *worst, uint32_t shards_n)
{
    struct zn_shards_phrase phrase = {""};
    if (worst[0] != '\0' && shards_n > 1)
        snprintf(phrase.text, sizeof phrase.text, " (%s and %u more shard%s)", worst, shards_n - 1,
                 shards_n > 2 ? "s" : "");
    else if (worst[0] != '\0')
        snprintf(phrase.text, sizeof phrase.text, " (%s)", worst);
    return phrase;
}

/* Returns the suffix for one kind of fault. `kind` is diverged, stopped, stuck or unsaved. */
#define ZN_SHARDS_PHRASE(log, kind)                                                                \
    zn_shards_phrase((log)->shards.worst_##kind, (log)->shards.kind##_n).text

/* The worst fault of a log at one replica, as in "cannot apply entry 17", or "" if it has none. */
struct zn_fault_phrase {
    char text[2 * ZN_NAME_MAX + 128];
};

static inline struct zn_fault_phrase zn_fault_phrase(const struct zmqnet_raft_status *log)
{
    struct zn_fault_phrase phrase = {""};
    char *text = phrase.text;
    size_t max = sizeof phrase.text;
    const enum zn_condition_cause cause = zn_condition_find(log, ZN_CLASS_FAULT);
    switch (cause) {
    case ZN_CONDITION_NONE: break;
    case ZN_CONDITION_CONFLICT:
        snprintf(text, max, "refuses calls because of an unrelated log");
        break;
    case ZN_CONDITION_YIELDED: snprintf(text, max, "has yielded to another log"); break;
    case ZN_CONDITION_DIRECTORY_REMOVED:
    case ZN_CONDITION_DISK_OVERFLOWED:
    case ZN_CONDITION_DISK_FAILED:
        snprintf(text, max, "disk error: %s", strerror((int)log->disk_error));
        break;
    case ZN_CONDITION_REPLAY_DIVERGED:
        snprintf(text, max, "replay diverged in entries %" PRIu64 "..%" PRIu64 "%s",
                 log->diverged_index, log->replay_diverged_to, ZN_SHARDS_PHRASE(log, diverged));
        break;
    case ZN_CONDITION_DIVERGED:
    case ZN_CONDITION_DISPUTED:
        snprintf(text, max, "diverged at entry %" PRIu64 "%s%s", log->diverged_index,
                 cause == ZN_CONDITION_DISPUTED ? ", disputed" : "",
                 ZN_SHARDS_PHRASE(log, diverged));
        break;
    case ZN_CONDITION_STOPPED_OUTDATED:
    case ZN_CONDITION_CANNOT_APPLY:
        if (log->stopped_index != 0)
            snprintf(text, max, "cannot apply entry %" PRIu64 "%s", log->stopped_index,
                     ZN_SHARDS_PHRASE(log, stopped));
        else
            snprintf(text, max, "stopped%s", ZN_SHARDS_PHRASE(log, stopped));
        break;
    case ZN_CONDITION_STUCK:
    case ZN_CONDITION_SAVE_STUCK:
        snprintf(text, max, "stuck in `%s` for %" PRIu32 " s%s", log->stuck, log->stuck_s,
                 ZN_SHARDS_PHRASE(log, stuck));
        break;
    default: snprintf(text, max, "%s", zn_condition_row(cause)->name); break;
    }
    return phrase;
}

/* Returns the log's member with this name. The role is NONE if the replica is not a member. */
static inline struct zmqnet_raft_member zn_status_member(const struct zmqnet_raft_status *log,
                                                         const char *name)
{
    for (size_t i = 0; i < log->members_n; i++)
        if (strcmp(log->members[i].name, name) == 0)
            return log->members[i];
    return (struct zmqnet_raft_member){.name = name, .role = ZMQNET_ROLE_NONE};
}

/* Whether requests to a peer in this state are answered. */
static inline bool zn_status_is_up(enum zmqnet_state state)
{
    return state == ZMQNET_STATE_UP || state == ZMQNET_STATE_SELF;
}

/* Returns how many replicas the reporting replica can reach, including itself. */
static inline size_t zn_status_reached(const zmqnet_status *status)
{
    size_t n = 0;
    for (size_t i = 0; i < status->peers_n; i++)
        n += zn_status_is_up(status->peers[i].state);
    return n;
}

#endif
