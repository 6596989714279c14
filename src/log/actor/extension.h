/* SPDX-License-Identifier: MIT */
/*
 * How the service core (src/service) extends a transactional log without shards. The extension
 * stands between the log and the program's `execute` and `query`, and takes part in each turn of
 * the log. Extensions are not part of the public API.
 */
#ifndef ZN_LOG_ACTOR_EXTENSION_H
#define ZN_LOG_ACTOR_EXTENSION_H

#include "log/protocols/roster.h"
#include "zmqnet_raft.h"

#define ZN_NO_EXTENSION_TEXT                                                                       \
    "the log does not use the service core, so it has no timers, no tasks, and no clock that can " \
    "be reset"

/* Beside the data directory: the backups that a service takes before its migrations. */
#define ZN_UPGRADES_DIR "upgrades"

/* What the log knows at the end of a turn. */
struct zn_extension_facts {
    uint64_t now_us;
    uint64_t term; /* the term in which this replica leads; 0: it does not lead, or should not */
    uint64_t applied_index;
    /* At the leader: the clocks of the majority, and the time that a transaction would get now.
     * The log's time is later than the clocks only after the clocks have been set back. */
    uint64_t clock_us, time_us;
    bool keeps_state;
    bool is_stopping; /* a clean stop is announced, or the log has stopped */
    bool is_caught_up;
    bool does_leader_execute; /* another replica leads, and reports the preference 0 */
    uint64_t log_id;          /* 0 until the replica belongs to a log */
    uint64_t copy_id;         /* of the copy that the log is or descends from, or 0 */
    uint64_t records_bytes_max;
    /* At a leader that does not execute: the room for entries on its own disk, and on those of a
     * majority. */
    uint64_t room_bytes;
    const struct zn_roster *roster;
};

/* What the extension tells the log. It keeps its value between turns. */
struct zn_extension_state {
    int32_t preference; /* as in struct zn_health_report */
    bool is_ready;      /* otherwise the replica is not ready */
    uint64_t causes;    /* why the release does not execute (mesh/wire/condition.h) */
    /* The term in which this replica leads, and the program's code may run; or 0. The program
     * learns only of such a leadership. */
    uint64_t executing_term;
};

struct zn_extension {
    /* These are called instead of the program's callbacks of the same names. */
    int (*execute)(const struct zmqnet_request *request, zmqnet_txn *txn, const void **reply,
                   size_t *reply_bytes, void *arg);
    int (*query)(const struct zmqnet_query *query, const void **reply, size_t *reply_bytes,
                 void *arg);
    /* These run like the program's callbacks. `observe` is called after entries were applied, or a
     * snapshot was loaded. `admits` returns whether the program may read the records. */
    void (*observe)(zmqnet_txn *txn, uint64_t index, uint64_t term, void *arg);
    bool (*admits)(zmqnet_txn *txn, void *arg);

    /* Returns whether the program has stored anything. Runs like the program's callbacks. */
    bool (*has_data)(zmqnet_txn *txn, void *arg);
    /* Returns 0 if the program's release can run on the data of this backup, or has migrated a copy
     * of that data. Otherwise returns the code of `diag`, whose text for ZMQNET_ECONFIG is only the
     * reason. One thread at a time. Blocks until it is done, or until is_cancelled(cancel_arg) is
     * true. */
    int (*check_backup)(const char *path, bool (*is_cancelled)(void *arg), void *cancel_arg,
                        struct zmqnet_diag *diag, void *arg);

    /* The remaining functions run in the loop, and must not block. */

    /* Returns the time at which the extension needs its next turn, or UINT64_MAX. */
    uint64_t (*turn)(const struct zn_extension_facts *facts, struct zn_extension_state *state,
                     void *arg);
    /* The leader asks before a planned transfer, and repeats the question several times a second
     * until the answer is true. A transfer that a fault causes does not ask. */
    bool (*may_hand_over)(uint64_t now_us, void *arg);
    /* Adds to the log's status. What it points to must stay valid until the next call. */
    void (*describe)(struct zmqnet_raft_status *status, void *arg);

    void *arg;
};

#endif
