/* SPDX-License-Identifier: MIT */
#include "log/host/shards/summary.h"

#include <string.h>

#include "base/limits.h"
#include "base/names.h"
#include "base/units.h"
#include "log/group/limits.h"
#include "log/host/internal.h"
#include "log/host/shards/shard_map.h"
#include "mesh/wire/status_fields.h"

/* ---- faults ---- */

/* The status may outlive the shard, so it must not point to the shard's strings. */
static const char *keep(struct zn_shards *shards, const char *name)
{
    return zn_board_intern(&shards->board, name);
}

/* Among equals, the shard with the lowest number is the worst. So all replicas tend to name the
 * same shard, and `zmqnet status` can combine what they say about it. */
static void add_divergence(struct zn_shards *shards, const struct zmqnet_raft_status *shard,
                           struct zmqnet_raft_status *sum)
{
    sum->shards.diverged_n += shard->diverged_index != 0;
    if (zn_status_divergence_rank(shard) <= zn_status_divergence_rank(sum))
        return;
    sum->shards.worst_diverged = keep(shards, shard->name);
    sum->diverged_index = shard->diverged_index;
    sum->diverged = shard->diverged;
    sum->replay_diverged_to = shard->replay_diverged_to;
}

static void add_stop(struct zn_shards *shards, const struct zmqnet_raft_status *shard,
                     struct zmqnet_raft_status *sum)
{
    bool is_first = sum->shards.stopped_n++ == 0;
    if (!is_first && (sum->stopped_index != 0 || shard->stopped_index == 0))
        return;
    sum->shards.worst_stopped = keep(shards, shard->name);
    sum->stopped_index = shard->stopped_index;
}

static void add_stuck_callback(struct zn_shards *shards, const struct zmqnet_raft_status *shard,
                               struct zmqnet_raft_status *sum)
{
    bool is_log_stuck = sum->stuck[0] != '\0' && sum->shards.worst_stuck[0] == '\0';
    sum->shards.stuck_n += shard->stuck[0] != '\0';
    if (shard->executing_s > sum->executing_s)
        sum->executing_s = shard->executing_s;
    if (is_log_stuck || shard->stuck_s <= sum->stuck_s)
        return;
    sum->shards.worst_stuck = keep(shards, shard->name);
    sum->stuck = shard->stuck;
    sum->stuck_s = shard->stuck_s;
}

static void add_snapshot_failures(struct zn_shards *shards, const struct zmqnet_raft_status *shard,
                                  struct zmqnet_raft_status *sum)
{
    sum->shards.unsaved_n += shard->snapshot_failures > 0;
    if (shard->snapshot_failures <= sum->snapshot_failures)
        return;
    sum->shards.worst_unsaved = keep(shards, shard->name);
    sum->snapshot_failures = shard->snapshot_failures;
    sum->snapshot_error = shard->snapshot_error;
    sum->snapshot_signal = shard->snapshot_signal;
}

static void add_warnings(struct zn_shards *shards, const struct zn_shard *of_log,
                         struct zmqnet_raft_status *sum)
{
    const struct zmqnet_raft_status *shard = &of_log->handle.board->status;
    sum->recovering |= shard->recovering;
    if (shard->lagging[0] != '\0' && !sum->throttled) {
        sum->lagging = keep(shards, shard->lagging);
        sum->throttled = shard->throttled;
    }
    /* A quiesced shard publishes nothing, but the clocks go on. */
    uint64_t ahead_until_us = of_log->time_ahead_since_us + shard->time_ahead_s * ZN_SECOND;
    uint64_t ahead_us = ahead_until_us - zn_earlier(ahead_until_us, shards->actor.now_us);
    if (ahead_us > ZN_RAFT_CLOCK_SKEW_US && ahead_us / ZN_SECOND > sum->time_ahead_s)
        sum->time_ahead_s = (uint32_t)(ahead_us / ZN_SECOND);
}

void zn_summary_add_faults(struct zn_shards *shards, struct zmqnet_raft_status *status)
{
    ZN_BITMAP_EACH (number, &shards->map.notable) {
        const zmqnet_raft *handle = shards->log->groups[number];
        const struct zmqnet_raft_status *shard = &handle->board->status;
        bool is_impaired = zn_bitmap_has(&shards->map.own.of[ZN_SHARDS_IMPAIRED], number);
        if (shard->stopped_index != 0 || (is_impaired && zn_handle_is_stopped(handle)))
            add_stop(shards, shard, status);
        add_divergence(shards, shard, status);
        add_stuck_callback(shards, shard, status);
        add_snapshot_failures(shards, shard, status);
        if (!zn_handle_is_stopped(handle))
            add_warnings(shards, zn_shards_at(shards, number), status);
    }
}

/* ---- details ---- */

static void add_progress(const zmqnet_raft *handle, struct zmqnet_raft_status *sum)
{
    const struct zmqnet_raft_status *shard = &handle->board->status;
    const struct zn_applied applied = zn_group_applied(handle->group);
    sum->last_index += shard->last_index;
    sum->commit_index += shard->commit_index;
    sum->applied_index += applied.index;
    sum->snapshot_index += shard->snapshot_index;
    sum->held_queries += atomic_load(&handle->calls->held_queries_n);
    if (shard->term > sum->term)
        sum->term = shard->term;
    if (applied.version != 0 && (sum->version == 0 || applied.version < sum->version))
        sum->version = applied.version;
}

static void add_clocks(struct zn_log_summary *summary, const struct zmqnet_raft_status *shard,
                       struct zmqnet_raft_status *sum)
{
    for (size_t i = 0; i < shard->members_n; i++) {
        const struct zmqnet_raft_member *member = &shard->members[i];
        if (member->clock_skew_s == 0)
            continue;
        size_t at = 0;
        while (at < sum->members_n && strcmp(summary->members[at].name, member->name) != 0)
            at++;
        if (at == ZN_RAFT_MEMBERS_MAX)
            continue;
        if (at == sum->members_n)
            summary->members[sum->members_n++] =
                (struct zmqnet_raft_member){.name = member->name, .role = member->role};
        if (member->clock_skew_s > summary->members[at].clock_skew_s)
            summary->members[at].clock_skew_s = member->clock_skew_s;
    }
}

/* A replica receives only a few shards at a time, so while it runs, the other shards merely wait
 * for their turn. And nobody knows which peers file a replica has while it does not run. */
static enum zmqnet_change change_of(const struct zn_shards *shards,
                                    const struct zmqnet_raft_status *shard)
{
    int slot = zn_roster_find_name(&shards->roster, shard->changing);
    bool runs = slot != ZN_NO_SLOT && shards->map.peers[slot].is_current;
    if (shard->change == ZMQNET_CHANGE_AWAY && (runs || slot == shards->roster.self))
        return ZMQNET_CHANGE_BEGUN;
    if (shard->change == ZMQNET_CHANGE_FILE_DIFFERS && !runs)
        return ZMQNET_CHANGE_UNKNOWN;
    return shard->change;
}

/* A change that needs the operator is worse than one that ends by itself. */
static int change_rank(enum zmqnet_change change)
{
    switch (change) {
    case ZMQNET_CHANGE_UNKNOWN: return 0;
    case ZMQNET_CHANGE_COMPLETE: return 1;
    default: return zn_change_is_blocked(change) ? 3 : 2;
    }
}

static void add_members(struct zn_shards *shards, const struct zmqnet_raft_status *shard,
                        struct zmqnet_raft_status *sum)
{
    zn_names_merge(shards->summary.absent, shard->absent);
    zn_names_merge(shards->summary.outdated, shard->outdated);
    add_clocks(&shards->summary, shard, sum);
    enum zmqnet_change change = change_of(shards, shard);
    if (change_rank(change) <= change_rank(sum->change))
        return;
    sum->change = change;
    sum->changing = shard->changing;
}

static void add_restore(const struct zn_shards *shards, struct zmqnet_raft_status *sum)
{
    const struct zn_bitmap restoring = zn_shard_map_restoring(shards);
    int number = zn_bitmap_next(&restoring, 0);
    const char *peer;
    if (number < 0 || zn_shard_map_allows_restore(zn_shards_at(shards, number), &peer))
        return;
    sum->change = ZMQNET_CHANGE_RESTORE;
    sum->changing = peer;
}

void zn_summary_add_details(struct zn_shards *shards, struct zmqnet_raft_status *status,
                            const struct zmqnet_peer_status *peers, size_t peers_n)
{
    struct zn_log_summary *summary = &shards->summary;
    summary->absent[0] = summary->outdated[0] = '\0';
    status->absent = summary->absent;
    status->outdated = summary->outdated;
    status->members = summary->members;
    ZN_BITMAP_EACH (number, &shards->map.own.of[ZN_SHARDS_HELD]) {
        const zmqnet_raft *handle = shards->log->groups[number];
        struct zmqnet_raft_status shard = handle->board->status;
        zn_group_describe_members(handle->group, &shard, peers, peers_n);
        add_progress(handle, status);
        add_members(shards, &shard, status);
    }
    ZN_BITMAP_EACH (number, &shards->log->hosted)
        status->disk_bytes +=
            zn_logstore_status(shards->log->groups[number]->actor->store).subdirectory_bytes;
    add_restore(shards, status);
}

/* ---- the log line ---- */

/* The counts are logged once they have differed from the last line for this long, because every
 * change of leader makes a shard unavailable for a moment. */
#define LINE_DELAY_US (3 * ZN_SECOND)

void zn_summary_log(struct zn_shards *shards, const struct zmqnet_raft_status *status)
{
    struct zn_log_summary *logged = &shards->summary;
    bool has_changed = status->shards.unavailable_n != logged->unavailable_n ||
                       status->shards.impaired_n != logged->impaired_n ||
                       status->shards.degraded_n != logged->degraded_n;
    if (!has_changed || !shards->board.was_ever_ready)
        logged->next_line_us = shards->actor.now_us + LINE_DELAY_US;
    if (shards->actor.now_us < logged->next_line_us)
        return;
    logged->unavailable_n = status->shards.unavailable_n;
    logged->impaired_n = status->shards.impaired_n;
    logged->degraded_n = status->shards.degraded_n;
    logged->next_line_us = shards->actor.now_us + LINE_DELAY_US;
    bool needs_attention = logged->unavailable_n + logged->impaired_n + logged->degraded_n > 0;
    zn_actor_log(&shards->actor, needs_attention ? ZMQNET_LEVEL_WARN : ZMQNET_LEVEL_INFO,
                 "log.shards", "unavailable=%u impaired=%u degraded=%u of=%u",
                 logged->unavailable_n, logged->impaired_n, logged->degraded_n,
                 status->shards.count);
}
