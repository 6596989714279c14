/* SPDX-License-Identifier: MIT */
/* Persistent state (3.8): WAL records out, and their replay after a restart. */
#include "raft/internal.h"

#include <assert.h>

/* ---- writing ---- */

static bool is_record_due(const struct zn_raft *r)
{
    if (r->wal.state_dirty || r->wal.witnessed_dirty || r->log.unstable <= r->log.last)
        return true;
    return r->wal.flush_us != 0 && r->now_us >= r->wal.flush_us;
}

/* The configuration goes in place of the snapshot's last entry. It must not pass for that entry:
 * neither for a lagging follower, nor in a replay after the snapshot was lost. */
static void store_witness_configuration(struct zn_raft *r, struct zn_raft_record *record)
{
    r->batch[0] = (struct zn_raft_entry){r->snapshot.term, r->log.configuration, 0};
    r->log.wal_base = r->snapshot.index;
    record->first_index = r->snapshot.index;
    record->prev_term = ZN_RAFT_NO_TERM;
    record->entries_n = 1;
}

/* A record truncates the WAL at its first entry, so a rewrite must have all the entries. */
static uint64_t count_entries(const struct zn_raft *r, uint64_t bytes_max)
{
    const struct zn_raft_log *l = &r->log;
    uint64_t before = l->unstable - 1;
    if (r->wal.is_rewrite_due || zn_raft_log_bytes(l, before, l->last) <= bytes_max)
        return l->last - before;
    uint64_t n = 1;
    while (before + n < l->last && zn_raft_log_bytes(l, before, before + n + 1) <= bytes_max)
        n++;
    ZN_SOMETIMES(before + n < l->last, "entries are too long for one record");
    return n;
}

bool zn_raft_has_record(const struct zn_raft *r)
{
    return !r->wal.writing && !zn_raft_is_recovering(r) && is_record_due(r);
}

bool zn_raft_next_record(struct zn_raft *r, uint64_t bytes_max, struct zn_raft_record *record)
{
    struct zn_raft_log *l = &r->log;
    if (!zn_raft_has_record(r))
        return false;
    assert(l->persisted < l->unstable);
    assert(l->unstable <= l->last + 1);
    uint64_t n = count_entries(r, bytes_max);
    *record = (struct zn_raft_record){
        .state = r->state,
        .promises = r->tracker.promises,
        .promises_n = (uint32_t)r->tracker.n,
        .first_index = l->unstable,
        .prev_term = zn_raft_log_term(l, l->unstable - 1),
        .entries = zn_raft_batch(r, l->unstable, n),
        .entries_n = (uint32_t)n,
        .commit_index = zn_raft_min(r->commit_index, l->unstable - 1 + n),
    };
    if (zn_raft_is_empty_witness(r))
        store_witness_configuration(r, record);
    l->unstable += n;
    r->wal = (struct zn_raft_wal){
        .writing = true,
        .state_writing = r->wal.state_dirty,
        .witnessed_writing = r->wal.witnessed_dirty,
    };
    return true;
}

void zn_raft_persisted(struct zn_raft *r, uint64_t now_us)
{
    r->now_us = now_us;
    /* Not the record's last index: some of its entries may have been truncated since. */
    r->log.persisted = r->log.unstable - 1;
    if (r->wal.witnessed_writing && !r->wal.witnessed_dirty)
        r->follower.witness_response_due = true;
    r->wal.writing = false;
    r->wal.state_writing = false;
    r->wal.witnessed_writing = false;
    zn_raft_leader_advance(r);
    zn_raft_tally_votes(r);
}

void zn_raft_force_record(struct zn_raft *r) { r->wal.flush_us = r->now_us; }

void zn_raft_rewrite_uncommitted(struct zn_raft *r)
{
    struct zn_raft_log *l = &r->log;
    if (r->role == ZN_RAFT_ROLE_LEADER || r->wal.writing)
        return;
    l->persisted = zn_raft_min(l->persisted, r->commit_index);
    l->unstable = l->persisted + 1;
    r->wal.is_rewrite_due = true;
}

/* ---- replay ---- */

static void replay_state(struct zn_raft *r, const struct zn_raft_record *record)
{
    r->state = record->state;
    r->wal.state_dirty = false;
    /* The first promise is this replica's own slot. */
    for (uint32_t i = 1; i < record->promises_n; i++) {
        const struct zn_raft_promise *promise = &record->promises[i];
        if (promise->member_id == 0)
            continue;
        int slot = zn_raft_find_or_add(r, promise->member_id);
        r->tracker.promises[slot] = *promise;
    }
    if (zn_raft_member_id(r, ZN_RAFT_SELF) != r->state.member_id)
        zn_raft_refresh_member_id(r);
}

/* They were committed, so only a replica that has become the witness writes such a record. */
static bool deletes_evicted(const struct zn_raft *r, const struct zn_raft_record *record)
{
    uint64_t base = r->log.base;
    if (base == r->snapshot.index || record->first_index > base)
        return false;
    uint64_t offset = base - record->first_index;
    return record->prev_term == ZN_RAFT_NO_TERM || offset >= record->entries_n ||
           !zn_raft_log_has(&r->log, base, record->entries[offset].term);
}

/*
 * Entries pass the same consistency check as in AppendEntries. Those that fail it belong to another
 * log: a leader's snapshot was installed in between, and may have been lost since.
 */
static int replay_entries(struct zn_raft *r, const struct zn_raft_record *record)
{
    struct zn_raft_log *l = &r->log;
    const struct zn_raft_entry *entries = record->entries;
    uint64_t first = record->first_index;
    uint64_t end = first + record->entries_n;
    if (deletes_evicted(r, record))
        zn_raft_discard_log(r, r->start_configuration);
    if (first > l->last + 1)
        return 0;
    ZN_SOMETIMES(first > l->base && first <= l->last, "a replayed record replaces entries");
    uint64_t first_uncovered = zn_raft_max(first, l->base + 1);
    zn_raft_log_truncate(l, first_uncovered);
    if (end <= l->base)
        return 0;
    uint64_t prev_term = record->prev_term;
    if (first <= l->base)
        prev_term = entries[l->base - first].term;
    if (prev_term != zn_raft_log_last_term(l))
        return 0;

    /* See store_witness_configuration(). */
    if (first == l->base && record->entries_n == 1 && zn_raft_is_configuration(entries[0].command))
        zn_raft_log_clear(l, entries[0].command);
    zn_raft_evict_replayed(r, record->commit_index);
    for (uint64_t index = first_uncovered; index < end; index++) {
        /* The record's writer had all uncommitted entries in memory. */
        if (!zn_raft_has_room(r, &entries[index - first]))
            return ZMQNET_EPROTO;
        ZN_SOMETIMES(zn_raft_log_available(l) == 0,
                     "a start replays more no-ops than the capacity of the log");
        if (!zn_raft_make_cell(r))
            return ZMQNET_ENOMEM;
        zn_raft_log_append(l, entries[index - first]);
        l->persisted = index;
        l->unstable = index + 1;
        zn_raft_evict_replayed(r, record->commit_index);
    }
    return 0;
}

int zn_raft_replay(struct zn_raft *r, const struct zn_raft_record *record)
{
    assert(r->role == ZN_RAFT_ROLE_FOLLOWER);
    assert(r->commit_index == r->log.base);
    replay_state(r, record);
    zn_raft_recovery_start(r);
    int rc = replay_entries(r, record);
    r->replayed_commit_index = r->commit_index;
    /* A leader's snapshot may have reached the disk before the record with its term. */
    uint64_t last_term = zn_raft_log_last_term(&r->log);
    if (r->state.term < last_term) {
        r->state.term = last_term;
        r->state.voted_for = 0;
        r->wal.state_dirty = true;
    }
    zn_raft_refresh_configuration(r);
    return rc;
}
