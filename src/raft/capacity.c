/* SPDX-License-Identifier: MIT */
/*
 * Bounds on the in-memory log (ours).
 *
 * Its capacity is budgeted in quarters: two for committed entries, which lagging followers may
 * need; one for uncommitted entries (the pipeline); and one for the no-ops of new leaders. So a
 * follower can always hold what its leader needs to commit. A full log needs no snapshot: the
 * oldest entries are evicted, and remain in the WAL.
 *
 * Uncommitted entries cannot be evicted, and they commit only after a new leader has appended its
 * no-op. So these no-ops may exceed the capacity. Otherwise a long series of leaders that commit
 * nothing would fill the log, and no replica could ever lead again.
 */
#include "raft/internal.h"

#include <assert.h>
#include <stdlib.h>

#include "base/array.h"
#include "raft/limits.h"

static_assert(ZN_RAFT_LOG_ENTRIES_MAX / ZN_RAFT_LOG_QUARTERS == 65536 &&
                  ZN_RAFT_LOG_BYTES_MAX == 256u << 20,
              "each version has to hold the uncommitted entries of any other: keep these");

/* The smallest follower must hold what the largest leader has not committed, so this limit does not
 * depend on the memory. A longer pipeline would only wait for the followers' windows. */
#define PIPELINE_BYTES_MAX (2 * ZN_RAFT_WINDOW_MESSAGES * ZN_RAFT_MESSAGE_BYTES_MAX)
/* The header of an entry's command, and its cells in arrays that may be half empty. */
#define ENTRY_OVERHEAD_BYTES 192

/* The memory that the entries in (after, last] take. */
static uint64_t footprint(const struct zn_raft_log *l, uint64_t after, uint64_t last)
{
    return zn_raft_log_bytes(l, after, last) + (last - after) * ENTRY_OVERHEAD_BYTES;
}

static bool is_memory_full(const struct zn_raft *r)
{
    const struct zn_raft_log *l = &r->log;
    return zn_raft_log_available(l) <= l->capacity / ZN_RAFT_LOG_QUARTERS ||
           zn_raft_log_bytes(l, l->base, l->last) >= r->limits.log_bytes;
}

static bool is_pipeline_full(const struct zn_raft *r)
{
    return r->log.last - r->commit_index >= r->limits.log_entries / ZN_RAFT_LOG_QUARTERS ||
           zn_raft_log_bytes(&r->log, r->commit_index, r->log.last) >=
               zn_raft_min(r->limits.log_bytes, PIPELINE_BYTES_MAX);
}

void zn_raft_evict(struct zn_raft *r)
{
    struct zn_raft_log *l = &r->log;
    uint64_t evictable = zn_raft_min(r->last_applied, l->persisted);
    if (ZN_BUGGIFY(EARLY_EVICTION))
        zn_raft_log_compact(l, evictable);
    while (l->base < evictable && is_memory_full(r))
        zn_raft_log_compact(l, l->base + 1 + (evictable - l->base) / ZN_RAFT_LOG_QUARTERS);
}

/* The new part is not zeroed, because a large batch is rare, and touching all of its pages would
 * stall the loop. */
static bool resize_batch(struct zn_raft *r, uint32_t n)
{
    struct zn_raft_entry *batch = realloc(r->batch, n * sizeof *batch);
    if (batch)
        r->batch = batch;
    return batch != NULL;
}

bool zn_raft_has_room(const struct zn_raft *r, const struct zn_raft_entry *entry)
{
    const struct zn_raft_log *l = &r->log;
    bool starts_term = !entry->command && entry->term > zn_raft_log_last_term(l);
    return l->last - l->base < (starts_term ? ZN_RAFT_LOG_CELLS_MAX : l->capacity);
}

/* The most cells that the log may have, if it must hold one more entry. */
static uint32_t cells_max(const struct zn_raft_log *l)
{
    return zn_raft_log_available(l) > 0 ? l->capacity : ZN_RAFT_LOG_CELLS_MAX;
}

bool zn_raft_make_cell(struct zn_raft *r)
{
    struct zn_raft_log *l = &r->log;
    if (zn_raft_log_has_cell(l))
        return true;
    ZN_SOMETIMES(zn_raft_log_available(l) == 0, "a no-op exceeds the capacity of the log");
    uint32_t allocated = zn_array_capacity(l->allocated, l->allocated + 1, cells_max(l));
    return allocated > l->allocated && resize_batch(r, allocated) &&
           zn_raft_log_resize(l, allocated);
}

/* A cell stays free: a candidate has made one for its no-op. */
static void free_cells(struct zn_raft *r)
{
    struct zn_raft_log *l = &r->log;
    uint32_t before = l->allocated;
    uint32_t allocated = zn_array_capacity(0, 2 * (uint32_t)(l->last - l->base) + 1, cells_max(l));
    if (allocated < before && zn_raft_log_resize(l, allocated))
        (void)resize_batch(r, allocated);
}

uint64_t zn_raft_shrink(struct zn_raft *r, uint64_t kept_bytes)
{
    struct zn_raft_log *l = &r->log;
    uint64_t last_evictable = zn_raft_min(r->last_applied, l->persisted);
    uint64_t base = l->base;
    while (base < last_evictable && footprint(l, base, last_evictable) > kept_bytes)
        base++;
    ZN_SOMETIMES(base > l->base, "an idle replica evicts entries");

    uint64_t freed_bytes = footprint(l, l->base, base);
    zn_raft_log_compact(l, base);
    free_cells(r);
    return freed_bytes;
}

uint64_t zn_raft_memory_bytes(const struct zn_raft *r)
{
    return footprint(&r->log, r->log.base, r->log.last);
}

uint64_t zn_raft_uncommitted_bytes(const struct zn_raft *r)
{
    return zn_raft_log_bytes(&r->log, r->commit_index, r->log.last);
}

uint64_t zn_raft_committed_bytes_after(const struct zn_raft *r, uint64_t index)
{
    uint64_t first = zn_raft_max(index, r->log.base);
    return first < r->commit_index ? zn_raft_log_bytes(&r->log, first, r->commit_index) : 0;
}

void zn_raft_limit_backlog(struct zn_raft *r, uint64_t bytes_max)
{
    r->backlog_bytes_max = bytes_max;
}

/* Room depends only on `apply` and on the disk, and never on a commit. */
bool zn_raft_has_full_backlog(const struct zn_raft *r)
{
    uint64_t first = zn_raft_max(zn_raft_min(r->last_applied, r->log.persisted), r->log.base);
    return r->backlog_bytes_max != 0 && first < r->commit_index &&
           footprint(&r->log, first, r->commit_index) >= r->backlog_bytes_max;
}

bool zn_raft_reserve_entry(struct zn_raft *r)
{
    assert(r->role == ZN_RAFT_ROLE_LEADER);
    zn_raft_evict(r);
    return !is_pipeline_full(r) && !is_memory_full(r) && !zn_raft_has_full_backlog(r) &&
           zn_raft_make_cell(r);
}

const struct zn_raft_entry *zn_raft_batch(struct zn_raft *r, uint64_t first_index, uint64_t n)
{
    assert(first_index > r->log.base);
    for (uint64_t i = 0; i < n; i++)
        r->batch[i] = zn_raft_log_entry(&r->log, first_index + i);
    return r->batch;
}

/* ---- a WAL that is longer than the log in memory ---- */

/* A short WAL stays in memory, and so is read only once. What stays counts as uncommitted, and has
 * to fit the pipeline. The amount must not vary between starts: after a lost snapshot, it decides
 * what a former witness has left. */
void zn_raft_evict_replayed(struct zn_raft *r, uint64_t commit_index)
{
    struct zn_raft_log *l = &r->log;
    uint64_t kept_n = r->limits.replay_entries;
    uint64_t kept_bytes = r->limits.replay_bytes;
    while (l->base < commit_index &&
           (l->last - l->base > kept_n || zn_raft_log_bytes(l, l->base, l->last) > kept_bytes))
        zn_raft_log_compact(l, l->base + 1);
    r->commit_index = l->base;
}

uint64_t zn_raft_replay_index(const struct zn_raft *r)
{
    return r->last_applied < r->log.base ? r->log.base : 0;
}

bool zn_raft_is_at_snapshot(const struct zn_raft *r)
{
    return r->last_applied + r->applying == r->snapshot.index &&
           r->commit_index == zn_raft_max(r->snapshot.index, r->log.base);
}

bool zn_raft_is_all_on_disk(const struct zn_raft *r)
{
    if (r->wal.writing || r->wal.state_dirty || r->wal.witnessed_dirty)
        return false;
    return r->log.persisted == r->log.last && zn_raft_is_at_snapshot(r) &&
           r->incoming.phase == ZN_RAFT_INCOMING_RECEIVING;
}

void zn_raft_discard_log(struct zn_raft *r, struct zn_raft_command *configuration)
{
    assert(zn_raft_is_at_snapshot(r));
    ZN_SOMETIMES(zn_raft_replay_index(r) != 0, "a witness discards a long WAL");
    zn_raft_log_reset(&r->log, r->snapshot.index, r->snapshot.term, configuration);
    r->commit_index = r->snapshot.index;
}
