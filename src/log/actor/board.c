/* SPDX-License-Identifier: MIT */
#include "log/actor/board.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/limits.h"
#include "base/units.h"
#include "mesh/wire/status_fields.h"

struct zn_interned_name {
    struct zn_interned_name *next;
    char text[ZN_NAME_MAX + 1];
};

void zn_board_open(struct zn_board *board, const struct zmqnet_raft_options *options)
{
    pthread_mutex_init(&board->lock, NULL);
    board->status.name = options->name;
    board->status.program = options->program;
    board->status.announced_version = options->announced_version;
    zn_status_default_strings(&board->status);
}

void zn_board_close(struct zn_board *board)
{
    while (board->names) {
        struct zn_interned_name *name = board->names;
        board->names = name->next;
        free(name);
    }
    pthread_mutex_destroy(&board->lock);
}

/* ---- the status ---- */

const char *zn_board_intern(struct zn_board *board, const char *name)
{
    for (const struct zn_interned_name *known = board->names; known; known = known->next)
        if (strcmp(known->text, name) == 0)
            return known->text;

    struct zn_interned_name *added = malloc(sizeof *added);
    if (!added)
        return "";
    assert(strlen(name) < sizeof added->text);
    stpcpy(added->text, name);
    added->next = board->names;
    board->names = added;
    return added->text;
}

/* A replica that alternates between having no leader and catching up stays in one condition, or
 * else it would never need a person. */
static bool is_same_condition(struct zn_condition a, struct zn_condition b)
{
    constexpr uint32_t WORKS = ZMQNET_CAN_APPLY | ZMQNET_CAN_SERVE;
    const bool a_works = (a.can & WORKS) != 0, b_works = (b.can & WORKS) != 0;
    if (a.causes == b.causes || (!a_works && !b_works))
        return true;
    return a_works == b_works && (b.causes & ~a.causes) == 0; /* no cause is new */
}

void zn_board_publish(struct zn_board *board, const struct zmqnet_raft_status *status,
                      uint64_t now_us)
{
    if (memcmp(status, &board->status, sizeof *status) == 0)
        return;
    if (board->condition_since_us == 0 ||
        !is_same_condition(zn_condition_of(&board->status), zn_condition_of(status)))
        board->condition_since_us = now_us;
    zn_mutex_lock(&board->lock);
    board->status = *status;
    zn_mutex_unlock(&board->lock);
}

void zn_board_publish_indexes(struct zn_board *board, uint64_t last_index, uint64_t commit_index)
{
    if (last_index == board->status.last_index && commit_index == board->status.commit_index)
        return;
    zn_mutex_lock(&board->lock);
    board->status.last_index = last_index;
    board->status.commit_index = commit_index;
    zn_mutex_unlock(&board->lock);
}

const char *zn_board_leader_name(struct zn_board *board)
{
    zn_mutex_lock(&board->lock);
    const char *name = board->status.leader;
    zn_mutex_unlock(&board->lock);
    return name;
}

static int compare_u32(const void *a, const void *b)
{
    uint32_t x = *(const uint32_t *)a;
    uint32_t y = *(const uint32_t *)b;
    return (x > y) - (x < y);
}

void zn_board_get_status(struct zn_board *board, struct zmqnet_raft_status *status)
{
    uint32_t sync_us[ZN_RAFT_SYNCS_KEPT];
    zn_mutex_lock(&board->lock);
    *status = board->status;
    size_t n = board->syncs_n < ZN_RAFT_SYNCS_KEPT ? (size_t)board->syncs_n : ZN_RAFT_SYNCS_KEPT;
    memcpy(sync_us, board->sync_us, n * sizeof *sync_us);
    zn_mutex_unlock(&board->lock);

    qsort(sync_us, n, sizeof *sync_us, compare_u32);
    size_t rank = (n * 99 + 99) / 100; /* nearest rank, from 1 */
    status->sync_p99_us = n == 0 ? 0 : sync_us[rank - 1];
}

/* ---- log lines ---- */

void zn_board_log_stuck(const struct zn_board *board, const struct zn_actor *actor,
                        const struct zmqnet_raft_status *status)
{
    bool was_stuck = board->status.stuck[0] != '\0' && board->status.shards.worst_stuck[0] == '\0';
    if (status->stuck[0] != '\0' && !was_stuck)
        zn_actor_log(actor, ZMQNET_LEVEL_WARN, "log.stuck", "callback=%s for_s=%u", status->stuck,
                     status->stuck_s);
}

void zn_board_log_readiness(struct zn_board *board, const struct zn_actor *actor,
                            struct zn_condition condition)
{
    const bool is_ready = (condition.can & ZMQNET_CAN_SERVE) != 0;
    if (!is_ready && board->unready_since_us == 0) {
        board->unready_since_us = actor->now_us;
        board->unready_cause = zn_condition_main_cause(condition.causes);
        if (board->was_ever_ready)
            zn_actor_log(actor, ZMQNET_LEVEL_WARN, "log.unready", "cause=\"%s\"",
                         zn_condition_text(board->unready_cause, "this replica").text);
    } else if (is_ready && board->unready_since_us != 0) {
        const struct zn_condition_text was =
            zn_condition_text(board->unready_cause, "this replica");
        zn_actor_log(actor, ZMQNET_LEVEL_INFO, "log.ready", "after_ms=%" PRIu64 " was=\"%s\"",
                     (uint64_t)((actor->now_us - board->unready_since_us) / ZN_MS),
                     board->was_ever_ready ? was.text : "it was starting");
        board->unready_since_us = 0;
    }
    board->was_ever_ready = board->was_ever_ready || is_ready;
}

/* ---- timings ---- */

/* There is one writer, so this needs no locked instruction. */
static void add(atomic_ullong *counter, uint64_t n)
{
    uint64_t sum = atomic_load_explicit(counter, memory_order_relaxed) + n;
    atomic_store_explicit(counter, sum, memory_order_relaxed);
}

void zn_board_record_time(struct zn_board *board, enum zn_timing_kind kind, uint64_t duration_us)
{
    struct zn_timing *timing = &board->timings[kind];
    unsigned bucket = 0;
    while (bucket < ZMQNET_TIMING_BUCKETS - 1 && duration_us > ZMQNET_TIMING_BOUND_US(bucket))
        bucket++;
    add(&timing->counts[bucket], 1);
    add(&timing->sum_us, duration_us);
}

void zn_board_record_sync(struct zn_board *board, uint64_t duration_us)
{
    zn_board_record_time(board, ZN_TIMING_FSYNC, duration_us);
    uint32_t clamped_us = duration_us < UINT32_MAX ? (uint32_t)duration_us : UINT32_MAX;
    zn_mutex_lock(&board->lock);
    board->sync_us[board->syncs_n % ZN_RAFT_SYNCS_KEPT] = clamped_us;
    board->syncs_n++;
    zn_mutex_unlock(&board->lock);
}

static struct zmqnet_timing read_timing(const struct zn_timing *timing)
{
    struct zmqnet_timing copy = {.sum_us = atomic_load(&timing->sum_us)};
    for (unsigned i = 0; i < ZMQNET_TIMING_BUCKETS; i++)
        copy.counts[i] = atomic_load(&timing->counts[i]);
    return copy;
}

void zn_board_get_timings(const struct zn_board *board, struct zmqnet_raft_timings *timings)
{
    const struct zn_timing *all = board->timings;
    timings->commit = read_timing(&all[ZN_TIMING_COMMIT]);
    timings->fsync = read_timing(&all[ZN_TIMING_FSYNC]);
    timings->apply = read_timing(&all[ZN_TIMING_APPLY]);
    timings->snapshot = read_timing(&all[ZN_TIMING_SNAPSHOT]);
}
