/* SPDX-License-Identifier: MIT */
/*
 * The fields of a replicated log's status: X(type, number, member, metric, help).
 *
 * The wire codec (which also copies a status), the JSON, the metrics and the Node.js addon expand
 * these tables. zmqnet.h documents each field. tests/install/test_status_fields.py fails if it, or
 * another declaration that is written by hand, disagrees with them.
 *
 * number   of the protobuf field: from 1, without gaps, in ascending order
 * member   of the C struct, and the key in JSON
 * metric   the name of its gauge after "zmqnet_", or NULL. A member in _us is exported in seconds.
 *
 * type     in C                      in JSON           as a gauge
 * NUMBER   uint32_t or uint64_t      a number          its value
 * BOOL     bool                      a boolean         0 or 1
 * ERRNO    uint32_t                  its text, or ""   1 unless it is 0
 * CHANGE   enum zmqnet_change        its text          1 if it is COMPLETE
 * ROLE     enum zmqnet_role          its name
 * NAME     up to ZN_NAME_MAX         a string
 * NAMES    up to ZN_NAME_LIST_MAX    a string          1 unless it is empty
 * MAP      up to ZN_SHARDS_MAX       a string
 * MEMBERS  an array, and `member`_n  an array
 */
#ifndef ZN_MESH_WIRE_STATUS_FIELDS_H
#define ZN_MESH_WIRE_STATUS_FIELDS_H

#include <stdio.h>

#include "base/limits.h"
#include "zmqnet.h"

/* struct zmqnet_raft_status */
#define ZN_LOG_FIELDS(X)                                                                           \
    X(NAME, 1, leader, NULL, NULL)                                                                 \
    X(NUMBER, 2, term, "log_term", "The current Raft term.")                                       \
    X(NUMBER, 3, last_index, "log_last_index", "The last entry in the log of this replica.")       \
    X(NUMBER, 4, commit_index, "log_commit_index",                                                 \
      "The last entry known to be durable on a majority.")                                         \
    X(NUMBER, 5, applied_index, "log_applied_index",                                               \
      "The last entry that this replica has applied.")                                             \
    X(NUMBER, 6, disk_bytes, "log_disk_bytes", "The size of the log's subdirectory plus the WAL.") \
    X(NUMBER, 7, sync_p99_us, "log_sync_p99_seconds",                                              \
      "99th percentile of recent disk sync latency.")                                              \
    X(BOOL, 8, ready, "log_ready", "Whether the replica can serve clients.")                       \
    X(BOOL, 9, recovering, NULL, NULL)                                                             \
    X(CHANGE, 10, change, "log_members_complete",                                                  \
      "Whether this replica leads, and the members match its peers file.")                         \
    X(NAME, 11, changing, NULL, NULL)                                                              \
    X(NAME, 12, name, NULL, NULL)                                                                  \
    X(NUMBER, 13, diverged_index, "log_diverged_index",                                            \
      "The entry at which states diverged, or 0.")                                                 \
    X(NUMBER, 14, witness_index, NULL, NULL)                                                       \
    X(ERRNO, 15, disk_error, "log_disk_failed", "Whether the replica cannot use its disk.")        \
    X(NAMES, 16, absent, NULL, NULL)                                                               \
    X(BOOL, 17, diverged, "log_diverged",                                                          \
      "Whether this replica's results differ from a majority's, or from its own earlier results.") \
    X(NAME, 18, program, NULL, NULL)                                                               \
    X(NUMBER, 19, version, "log_version", "The program version that is in effect.")                \
    X(NUMBER, 20, announced_version, NULL, NULL)                                                   \
    X(NAMES, 21, outdated, NULL, NULL)                                                             \
    X(NUMBER, 22, stopped_index, "log_stopped_index", "The entry that cannot be applied, or 0.")   \
    X(MEMBERS, 23, members, NULL, NULL)                                                            \
    X(NAME, 24, stuck, NULL, NULL)                                                                 \
    X(NUMBER, 25, stuck_s, "log_stuck_seconds", "How long a callback has been stuck, or 0.")       \
    X(NAME, 26, lagging, NULL, NULL)                                                               \
    X(BOOL, 27, throttled, "log_throttled", "Whether writers are slowed for a lagging follower.")  \
    X(BOOL, 28, one_disk, "log_one_disk", "Whether acknowledged entries are on this disk alone.")  \
    X(NUMBER, 29, snapshot_failures, "log_snapshot_failures", "Consecutive failed snapshots.")     \
    X(ERRNO, 30, snapshot_error, NULL, NULL)                                                       \
    X(NUMBER, 31, snapshot_signal, NULL, NULL)                                                     \
    X(NUMBER, 32, snapshot_index, "log_snapshot_index", "The last entry of the latest snapshot.")  \
    X(NUMBER, 33, held_queries, "log_held_queries", "Blocking queries waiting at this replica.")   \
    X(NUMBER, 34, time_ahead_s, "log_time_ahead_seconds",                                          \
      "At the leader: how long entry timestamps will stand still until its clock catches up.")     \
    X(NUMBER, 35, replay_diverged_to, NULL, NULL)                                                  \
    X(NUMBER, 36, shards, "log_shards", "The number of shards of the log.")                        \
    X(NUMBER, 37, shards_held, "log_shards_held", "Shards in which this replica votes.")           \
    X(NUMBER, 38, shards_led, "log_shards_led", "Shards that this replica leads.")                 \
    X(NUMBER, 39, shards_moving, "log_shards_moving",                                              \
      "Shards whose members do not match the peers file yet.")                                     \
    X(NUMBER, 40, shards_leaderless, "log_shards_leaderless", "Shards without a known leader.")    \
    X(NUMBER, 41, shards_degraded, "log_shards_degraded",                                          \
      "Shards with too few members that are up and listed.")                                       \
    X(NUMBER, 42, shards_impaired, "log_shards_impaired",                                          \
      "Shards that are impaired at some replica.")                                                 \
    X(NAMES, 43, leaderless, NULL, NULL)                                                           \
    X(NAMES, 44, degraded, NULL, NULL)                                                             \
    X(NAMES, 45, impaired, NULL, NULL)                                                             \
    X(BOOL, 46, yielded, NULL, NULL)                                                               \
    X(NUMBER, 47, records, "log_records", "Records in the record store.")                          \
    X(NUMBER, 48, records_bytes, "log_records_bytes", "The size of the record store.")             \
    X(NUMBER, 49, records_bytes_max, "log_records_max_bytes",                                      \
      "The size limit of the record store.")                                                       \
    X(NAMES, 50, problem, "log_problem", "Whether the program reports a problem.")                 \
    X(NUMBER, 51, shards_unavailable, "log_shards_unavailable", "Shards that accept no calls.")    \
    X(NUMBER, 52, shards_working, "log_shards_working", "Shards that work at this replica.")       \
    X(MAP, 53, shard_map, NULL, NULL)                                                              \
    X(NUMBER, 54, shards_diverged, "log_shards_diverged",                                          \
      "Shards at this replica whose states differ.")                                               \
    X(NAME, 55, diverged_shard, NULL, NULL)                                                        \
    X(NUMBER, 56, shards_stopped, "log_shards_stopped",                                            \
      "Shards that have stopped at this replica.")                                                 \
    X(NAME, 57, stopped_shard, NULL, NULL)                                                         \
    X(NUMBER, 58, shards_stuck, "log_shards_stuck",                                                \
      "Shards at this replica with a stuck callback.")                                             \
    X(NAME, 59, stuck_shard, NULL, NULL)                                                           \
    X(NUMBER, 60, shards_unsaved, "log_shards_unsaved",                                            \
      "Shards at this replica whose snapshots fail.")                                              \
    X(NAME, 61, unsaved_shard, NULL, NULL)                                                         \
    X(BOOL, 62, short_of_space, "log_short_of_space",                                              \
      "Whether the disk is full, apart from the space reserved for compaction.")                   \
    X(NUMBER, 63, shards_awaiting_space, "log_shards_awaiting_space",                              \
      "Shards that cannot move to a replica, because its disk has no room.")                       \
    X(NAMES, 64, without_room, NULL, NULL)                                                         \
    X(NAMES, 65, unrelated, "log_unrelated", "Whether a peer has an unrelated log of this name.")  \
    X(BOOL, 66, conflict, "log_conflict", "Whether calls are refused because of an unrelated log.")

/* struct zmqnet_raft_member */
#define ZN_MEMBER_FIELDS(X)                                                                        \
    X(NAME, 1, name, NULL, NULL)                                                                   \
    X(ROLE, 2, role, NULL, NULL)                                                                   \
    X(NUMBER, 3, match_index, "log_member_match_index",                                            \
      "The last entry on a member's disk, or 0 if unknown.")                                       \
    X(NUMBER, 4, catch_up_percent, NULL, NULL)                                                     \
    X(NUMBER, 5, catch_up_eta_s, NULL, NULL)                                                       \
    X(NUMBER, 6, clock_skew_s, "log_member_clock_skew_seconds",                                    \
      "At the leader: how far a member's clock is from the majority's, or 0 if it is close.")

static inline void zn_status_default_string(const char **field)
{
    if (field != NULL && *field == NULL)
        *field = "";
}

/* zmqnet.h promises that no string is NULL: this sets those that are to "". */
static inline void zn_status_default_strings(struct zmqnet_raft_status *log)
{
#define ZN_DEFAULT(type, number, member, ...)                                                      \
    zn_status_default_string(_Generic(&log->member, const char ** : &log->member, default : NULL));
    ZN_LOG_FIELDS(ZN_DEFAULT)
#undef ZN_DEFAULT
}

/* From 0 for none, over a dispute and a state that is outvoted, to a replay that differs. */
static inline int zn_status_divergence_rank(const struct zmqnet_raft_status *log)
{
    return (log->diverged_index != 0) + log->diverged + (log->replay_diverged_to != 0);
}

/* Whether a membership change waits for the operator, and does not just take its time. */
static inline bool zn_change_is_blocked(enum zmqnet_change change)
{
    return change >= ZMQNET_CHANGE_FILE_DIFFERS && change != ZMQNET_CHANGE_UNCOMMITTED;
}

/* For messages: " (kv.3-of-8 and 7 more shards)". It follows the wording for a plain log, and is
 * empty if `worst` is, as for such a log. */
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

/* `kind` is diverged, stopped, stuck or unsaved. */
#define ZN_SHARDS_PHRASE(log, kind) zn_shards_phrase((log)->kind##_shard, (log)->shards_##kind).text

#endif
