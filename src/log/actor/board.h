/* SPDX-License-Identifier: MIT */
/*
 * An actor publishes its status and its timings on a board, where any thread may read them. Only
 * the loop writes to a board.
 */
#ifndef ZN_LOG_ACTOR_BOARD_H
#define ZN_LOG_ACTOR_BOARD_H

#include <pthread.h>
#include <stdatomic.h>

#include "log/actor/actor.h"
#include "log/actor/limits.h"
#include "log/protocols/health.h"

enum zn_timing_kind {
    ZN_TIMING_COMMIT,
    ZN_TIMING_FSYNC,
    ZN_TIMING_APPLY,
    ZN_TIMING_SNAPSHOT,
    ZN_TIMINGS,
};

struct zn_board {
    /* A struct zmqnet_timing for each kind. */
    struct zn_timing {
        atomic_ullong counts[ZMQNET_TIMING_BUCKETS];
        atomic_ullong sum_us;
    } timings[ZN_TIMINGS];

    /* Guards `status`, `sync_us` and `syncs_n`. The loop may read them without the lock. */
    pthread_mutex_t lock;
    struct zmqnet_raft_status status;
    uint32_t sync_us[ZN_RAFT_SYNCS_KEPT]; /* a ring: how long the last WAL writes took */
    uint64_t syncs_n;

    /* The rest belongs to the loop. */
    struct zn_interned_name *names; /* the status points into these */
    bool was_ever_ready;
    enum zn_condition_cause unready_cause; /* with which the actor last became unready */
    uint64_t unready_since_us;             /* when the actor became unready; 0 while it is ready */
    uint64_t condition_since_us;
};

/* Initializes a board, which must be zeroed. The status keeps pointers to the strings of
 * `options`. */
void zn_board_open(struct zn_board *board, const struct zmqnet_raft_options *options);
void zn_board_close(struct zn_board *board);

/* ---- in the loop ---- */

/* Returns a copy of the name that stays valid until the board is closed. The copy is needed because
 * other threads may keep a status for that long, while the roster reuses its slots. Returns "" if
 * memory is short. */
const char *zn_board_intern(struct zn_board *board, const char *name);
/* Replaces the status. It takes the lock only if the status has changed. */
void zn_board_publish(struct zn_board *board, const struct zmqnet_raft_status *status,
                      uint64_t now_us);
/* Updates only the indexes of the status. Use it instead of zn_board_publish() if nothing else has
 * changed. */
void zn_board_publish_indexes(struct zn_board *board, uint64_t last_index, uint64_t commit_index);
/* Logs a stuck callback, if `status` shows one and the published status does not. Call it before
 * zn_board_publish(). */
void zn_board_log_stuck(const struct zn_board *board, const struct zn_actor *actor,
                        const struct zmqnet_raft_status *status);
/* Logs the beginning and the end of each period in which the actor is not ready. Call it with each
 * new status. */
void zn_board_log_readiness(struct zn_board *board, const struct zn_actor *actor,
                            struct zn_condition condition);

void zn_board_record_time(struct zn_board *board, enum zn_timing_kind kind, uint64_t duration_us);
/* Records how long a WAL record took to become durable. */
void zn_board_record_sync(struct zn_board *board, uint64_t duration_us);

/* ---- any thread ---- */

void zn_board_get_timings(const struct zn_board *board, struct zmqnet_raft_timings *timings);
/* Copies the status. zn_board_leader_name() is cheaper if only the leader is needed. */
void zn_board_get_status(struct zn_board *board, struct zmqnet_raft_status *status);
const char *zn_board_leader_name(struct zn_board *board);

#endif
