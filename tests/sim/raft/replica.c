/* SPDX-License-Identifier: MIT */
/*
 * A driver of src/raft. The disk is a list of WAL records. A crash keeps the synced ones, and
 * perhaps the last one.
 */
#include "sim.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/limits.h"
#include "base/units.h"
#include "log/host/limits.h"
#include "raft/internal.h"

/* ---- the disk ---- */

static void record_drop(struct sim_record *r)
{
    for (uint32_t i = 0; i < r->record.entries_n; i++)
        zn_raft_command_drop(&r->entries[i].command);
    free(r->entries);
}

static void disk_write(struct sim_node *n, const struct zn_raft_record *record)
{
    n->records = play_grow(n->records, n->records_n, sizeof *n->records);
    struct sim_record r = {.record = *record, .entries = NULL};
    r.record.entries = NULL;
    memcpy(r.promises, record->promises, record->promises_n * sizeof *record->promises);
    if (record->entries_n) {
        r.entries = calloc(record->entries_n, sizeof *r.entries);
        assert(r.entries);
    }
    for (uint32_t i = 0; i < record->entries_n; i++) {
        r.entries[i] = record->entries[i];
        zn_raft_command_ref(r.entries[i].command);
    }
    n->records[n->records_n++] = r;
}

static void disk_sync(struct sim *s, int node)
{
    struct sim_node *n = &s->nodes[node];
    if (n->syncing || n->hangs || n->synced_n == n->records_n)
        return;
    n->syncing = true;
    sim_later(s, n->sync_us / 2 + sim_jitter(s, n->sync_us),
              (struct sim_event){.what = SIM_SYNC, .node = node, .incarnation = n->incarnation});
}

static void disk_crash(struct sim *s, struct sim_node *n)
{
    if (n->synced_n < n->records_n && zn_rand_below(&s->rand, 2))
        record_drop(&n->records[--n->records_n]);
    n->synced_n = n->records_n;
    n->syncing = false;
}

/* Records that the snapshot covers are deleted, the oldest first, but some entries stay for lagging
 * followers. */
static void disk_prune(const struct sim *s, struct sim_node *n)
{
    uint64_t index = n->snapshots[0].at.index;
    index = index > s->old_entries ? index - s->old_entries : 0;
    uint32_t gone = 0;
    while (gone + 1 < n->synced_n && n->records[gone + 1].record.first_index <= index + 1 &&
           n->records[gone].record.first_index + n->records[gone].record.entries_n <= index + 1) {
        n->kept = n->records[gone].record.state;
        record_drop(&n->records[gone]);
        gone++;
    }
    n->records_n -= gone;
    n->synced_n -= gone;
    memmove(n->records, n->records + gone, n->records_n * sizeof *n->records);
}

/* The newest snapshot takes the first place; older ones stay while they are being sent. */
static void disk_add_snapshot(const struct sim *s, struct sim_node *n, struct sim_stored stored)
{
    struct sim_stored kept[SIM_SNAPSHOTS_MAX] = {stored};
    int kept_n = 1;
    uint64_t used[ZN_RAFT_PEERS_MAX] = {UINT64_MAX};
    if (n->up)
        zn_raft_snapshots_in_use(n->raft, used);
    for (int i = 0; i < SIM_SNAPSHOTS_MAX; i++) {
        struct sim_stored *old = &n->snapshots[i];
        bool is_used = old->at.index >= used[0];
        for (int peer = 0; peer < ZN_RAFT_PEERS_MAX; peer++)
            is_used |= old->at.index == used[peer];
        if (old->bytes && is_used && kept_n < SIM_SNAPSHOTS_MAX)
            kept[kept_n++] = *old;
        else
            sim_bytes_drop(&old->bytes);
    }
    memcpy(n->snapshots, kept, sizeof kept);
    disk_prune(s, n);
}

void sim_disk_free(struct sim_node *n)
{
    for (uint32_t i = 0; i < n->records_n; i++)
        record_drop(&n->records[i]);
    free(n->records);
    n->records = NULL;
    n->records_n = n->synced_n = 0;
    zn_raft_command_drop(&n->conf);
    sim_bytes_drop(&n->incoming);
    n->partial = (struct zn_raft_partial_snapshot){0};
    for (int i = 0; i < SIM_SNAPSHOTS_MAX; i++) {
        sim_bytes_drop(&n->snapshots[i].bytes);
        n->snapshots[i] = (struct sim_stored){0};
    }
}

/* ---- startup and shutdown ---- */

uint64_t log_clock(const struct sim *s, int node) { return s->now_us * s->nodes[node].speed / 2; }

uint64_t sim_turn_us(const struct sim *s, int node)
{
    uint64_t cached_us = s->nodes[node].cached_us;
    return cached_us ? cached_us : log_clock(s, node);
}

uint64_t sim_when(const struct sim *s, int node, uint64_t clock_us)
{
    uint64_t speed = s->nodes[node].speed;
    return clock_us > UINT64_MAX / 2 ? UINT64_MAX : (clock_us * 2 + speed - 1) / speed;
}

void log_start(struct sim *s, int node)
{
    struct sim_node *n = &s->nodes[node];
    if (n->up)
        return;
    n->up = true;
    n->incarnation++;
    n->paused_us = n->cached_us = 0;
    n->checked = n->snapshots[0].at.index;
    struct zn_raft_options o = {
        .seed = zn_rand_u64(&s->rand),
        .now_us = log_clock(s, node),
        .unix_us = s->now_us + (unsigned)node * ZN_SECOND, /* the clocks differ */
        .limits = s->limits,
        .leases = s->leases && zn_rand_below(&s->rand, 4), /* a new program may want none */
        .state = n->kept,
        .snapshot = n->snapshots[0].at,
        .configuration = sim_configuration_of(n->snapshots[0].bytes),
        .partial = n->partial,
    };
    n->is_taking_snapshot = false;
    int rc = zn_raft_open(&n->raft, &o);
    zn_raft_command_drop(&o.configuration);
    rc = rc ? rc
            : zn_sessions_open(&n->state.sessions, s->answers_max ? s->answers_max : 64,
                               ZN_RAFT_ANSWER_BYTES_MAX, o.seed);
    assert(rc == 0);
    n->state.applied = 0;
    n->state.hash = 0;
    if (o.snapshot.index)
        sim_load(s, node, &n->snapshots[0]);
    for (uint32_t i = 0; i < n->records_n; i++) {
        struct zn_raft_record record = n->records[i].record;
        record.entries = n->records[i].entries;
        record.promises = n->records[i].promises;
        if (zn_raft_replay(n->raft, &record) != 0)
            log_fail(s, "%s cannot read its log", sim_names[node]);
    }
    if (sim_has(s->founders, node) && n->loss == 0 && n->records_n == 0 && o.snapshot.index == 0)
        zn_raft_bootstrap(n->raft, s->first);
    n->stays = !n->was_stale && n->raft->state.member_id == n->member_id &&
               zn_raft_configuration_has(s->members, n->member_id);
    zn_raft_data_lost(n->raft, n->loss);
    n->watched = (struct sim_raft_replica){
        .checker = &s->checker,
        .raft = n->raft,
        .clock_permille = 500 * n->speed,
        .may_be_stale = n->was_stale,
    };
    sim_act(s, node);
}

static void stop(struct sim *s, int node)
{
    struct sim_node *n = &s->nodes[node];
    zn_raft_close(&n->raft);
    zn_sessions_close(&n->state.sessions);
    zn_raft_command_drop(&n->state.members);
    n->up = false;
    memset(n->reads, 0, sizeof n->reads);
    memset(n->heard, 0, sizeof n->heard);
}

void sim_crash(struct sim *s, int node)
{
    disk_crash(s, &s->nodes[node]);
    stop(s, node);
}

void sim_lose(struct sim *s, int node, bool all)
{
    struct sim_node *n = &s->nodes[node];
    if (n->up)
        stop(s, node);
    uint32_t left = all ? 0 : (uint32_t)zn_rand_below(&s->rand, 2 * n->synced_n + 1u);
    for (int i = 0; i < SIM_SNAPSHOTS_MAX && left > n->synced_n; i++) {
        sim_bytes_drop(&n->snapshots[i].bytes);
        n->snapshots[i] = (struct sim_stored){0};
    }
    n->synced_n = left < n->synced_n ? left : n->synced_n;
    while (n->records_n > n->synced_n)
        record_drop(&n->records[--n->records_n]);
    n->syncing = false;
    if (all) {
        sim_disk_free(n);
        n->kept = (struct zn_raft_hard_state){.member_id = n->kept.member_id};
    }
    n->member_id = 0;
    n->loss = sim_new_member_id(s, node);
}

void sim_copy(struct sim *s, int node, bool voteless)
{
    const struct sim_node *n = &s->nodes[node];
    struct sim_node *copy = &s->copies[node];
    sim_disk_free(copy);
    copy->kept = n->kept;
    copy->loss = n->loss;
    copy->snapshots[0] = n->snapshots[0];
    if (copy->snapshots[0].bytes)
        copy->snapshots[0].bytes->refs++;
    for (; copy->synced_n < n->synced_n; copy->synced_n++) {
        struct zn_raft_record record = n->records[copy->synced_n].record;
        record.entries = n->records[copy->synced_n].entries;
        record.promises = n->records[copy->synced_n].promises;
        record.state.voted_for = voteless ? 0 : record.state.voted_for;
        disk_write(copy, &record);
    }
}

void sim_restore(struct sim *s, int node)
{
    struct sim_node *n = &s->nodes[node], *copy = &s->copies[node];
    if (n->up)
        stop(s, node);
    sim_disk_free(n);
    n->syncing = false;
    n->was_stale = true;
    n->kept = copy->kept;
    n->loss = copy->loss;
    n->records = copy->records;
    n->records_n = n->synced_n = copy->records_n;
    n->snapshots[0] = copy->snapshots[0];
    *copy = (struct sim_node){0};
}

/* ---- events ---- */

static bool is_readable(struct sim_bytes *saved)
{
    struct zn_raft_command *members = sim_configuration_of(saved);
    bool readable = members != NULL;
    zn_raft_command_drop(&members);
    return readable;
}

void sim_receive(struct sim *s, int node, uint64_t now_us, const struct zn_raft_message *m,
                 const struct sim_bytes *chunk)
{
    struct sim_node *n = &s->nodes[node];
    struct sim_raft_replica *watched = sim_watched(s, node);
    if (watched)
        sim_raft_check_arrival(watched, m);
    bool must_store_chunk = zn_raft_receive(n->raft, now_us, m);
    if (watched)
        sim_raft_check_received(watched, m, s->now_us);
    if (!must_store_chunk)
        return;
    const struct zn_raft_install_snapshot *install = &m->install_snapshot;
    if (install->offset == 0) {
        sim_bytes_drop(&n->incoming);
        n->incoming = sim_bytes_new(NULL, (uint32_t)install->total_bytes);
    }
    n->partial = (struct zn_raft_partial_snapshot){
        {install->last_index, install->last_term, install->total_bytes},
        install->offset + chunk->n};
    assert(install->offset + chunk->n <= n->incoming->n);
    memcpy(n->incoming->data + install->offset, chunk->data, chunk->n);
}

static void read_begin(struct sim_node *n, uint64_t now_us, uint64_t floor)
{
    int i = 0;
    while (i < SIM_READS_MAX && n->reads[i].read_id)
        i++;
    if (i == SIM_READS_MAX)
        return;
    n->reads[i].read_id = zn_raft_read_index(n->raft, now_us);
    n->reads[i].floor = floor;
}

/* Without the state, a snapshot is short. */
static void snapshot_taken(struct sim *s, struct sim_node *n, const struct sim_event *e)
{
    struct zn_raft_snapshot *newest = &n->snapshots[0].at;
    struct zn_raft_snapshot at = {e->snapshot.index, e->snapshot.term,
                                  e->has_state ? e->bytes->n : 1};
    if (at.index > newest->index || (s->on_disk && e->has_state && at.index == newest->index)) {
        e->bytes->refs++;
        disk_add_snapshot(s, n, (struct sim_stored){at, e->bytes});
    }
    if (at.index >= newest->index)
        zn_raft_snapshot_taken(n->raft, newest);
}

void sim_happen(struct sim *s, const struct sim_event *e)
{
    struct sim_node *n = &s->nodes[e->node];
    uint64_t now_us = sim_turn_us(s, e->node);
    switch (e->what) {
    case SIM_MESSAGE:
        zn_raft_set_rtt(n->raft, e->message.from, s->far_us * n->speed); /* by its own clock */
        sim_receive(s, e->node, now_us, &e->message, e->bytes);
        break;
    case SIM_SYNC:
        n->syncing = false;
        if (n->hangs)
            break;
        n->synced_n = n->records_n;
        sim_raft_note_persisted(&n->watched);
        zn_raft_persisted(n->raft, now_us);
        break;
    case SIM_SNAPSHOT:
        n->is_taking_snapshot = false;
        if (n->hangs || zn_rand_below(&s->rand, 16) == 0)
            break; /* the disk was full */
        snapshot_taken(s, n, e);
        break;
    case SIM_INSTALL:
        if (n->hangs || zn_rand_below(&s->rand, 16) == 0 || !is_readable(n->incoming)) {
            zn_raft_snapshot_installed(n->raft, now_us, NULL);
            break;
        }
        disk_add_snapshot(s, n, (struct sim_stored){e->snapshot, n->incoming});
        n->incoming = NULL;
        n->partial = (struct zn_raft_partial_snapshot){0};
        sim_load(s, e->node, &n->snapshots[0]);
        zn_raft_snapshot_installed(n->raft, now_us, n->state.members);
        break;
    case SIM_CONNECTED: zn_raft_connected(n->raft, now_us, s->nodes[e->from].member_id); break;
    case SIM_DISCONNECTED:
        zn_raft_disconnected(n->raft, now_us, s->nodes[e->from].member_id);
        /* After a false alarm the others connect again. Only a witness is silent, and nothing else
         * shows that it is there. */
        if (s->nodes[e->from].up && sim_has(s->witnesses, e->from))
            sim_later(s, 10 * ZN_MS,
                      (struct sim_event){.what = SIM_CONNECTED,
                                         .node = e->node,
                                         .from = e->from,
                                         .incarnation = n->incarnation});
        break;
    case SIM_LINK_IDLE:
        if (s->link_us[e->node][e->number] <= s->now_us)
            zn_raft_set_backpressure(n->raft, now_us, s->nodes[e->number].member_id, false);
        break;
    case SIM_READ: read_begin(n, now_us, e->number); break;
    case SIM_TURN:
    case SIM_RETRY: break;
    }
    (void)sim_watched(s, e->node);
}

/* ---- actions ---- */

static void read_ready(struct sim *s, int node, uint64_t read_id, uint64_t index)
{
    struct sim_node *n = &s->nodes[node];
    for (int i = 0; i < SIM_READS_MAX; i++) {
        if (!n->reads[i].read_id || n->reads[i].read_id > read_id)
            continue;
        n->reads[i].read_id = 0;
        sim_trace(s, "%s reads after entry %lu", sim_names[node], (unsigned long)index);
        if (index < n->reads[i].floor)
            log_fail(s, "%s reads after entry %lu, but %lu was acknowledged before",
                     sim_names[node], (unsigned long)index, (unsigned long)n->reads[i].floor);
    }
}

static void take_snapshot(struct sim *s, int node, bool whole)
{
    struct sim_node *n = &s->nodes[node];
    struct sim_event later = {.node = node, .incarnation = n->incarnation, .what = SIM_SNAPSHOT};
    later.snapshot.index = n->state.applied;
    later.snapshot.term = zn_raft_log_term(&n->raft->log, n->state.applied);
    later.has_state = whole;
    later.bytes = sim_save(s, node);
    sim_later(s, s->save_hangs ? UINT64_MAX / 4 : sim_jitter(s, 20 * ZN_MS), later);
}

/* After a quarter of the log's capacity, and at other entries in each replica. */
static void take_snapshot_if_due(struct sim *s, int node)
{
    struct sim_node *n = &s->nodes[node];
    const struct zn_raft *r = n->raft;
    if (n->is_taking_snapshot || r->last_applied < r->commit_index || s->failed)
        return;
    if (zn_raft_is_recovering(r) || r->incoming.phase != ZN_RAFT_INCOMING_RECEIVING)
        return;
    if (zn_raft_replay_index(r) != 0)
        return;
    uint64_t interval = r->limits.log_entries / 4;
    int replicas = __builtin_popcountll(r->tracker.members | zn_raft_bit(ZN_RAFT_SELF));
    uint64_t phase = interval * (uint64_t)r->tracker.peers[ZN_RAFT_SELF].rank / (uint64_t)replicas;
    uint64_t from = zn_raft_max(r->snapshot.index, r->log.base);
    n->is_taking_snapshot =
        (r->last_applied + phase) / interval > (r->snapshot.index + phase) / interval ||
        zn_raft_log_bytes(&r->log, from, r->last_applied) >= r->limits.log_bytes / 4;
    if (n->is_taking_snapshot)
        take_snapshot(s, node, !s->on_disk);
}

/* The first chunk of a snapshot without the state. */
static bool needs_state(const struct sim_node *n, const struct zn_raft_message *m)
{
    const struct sim_stored *newest = &n->snapshots[0];
    const struct zn_raft_install_snapshot *install = &m->install_snapshot;
    return m->type == ZN_RAFT_MSG_INSTALL_SNAPSHOT && install->chunk_bytes > 0 &&
           install->offset == 0 &&
           (install->last_index != newest->at.index || newest->at.bytes != newest->bytes->n);
}

static struct sim_bytes *chunk_of(struct sim *s, int node, const struct zn_raft_message *m)
{
    const struct zn_raft_install_snapshot *install = &m->install_snapshot;
    if (m->type != ZN_RAFT_MSG_INSTALL_SNAPSHOT || install->chunk_bytes == 0)
        return NULL;
    const struct sim_stored *stored = s->nodes[node].snapshots;
    assert(install->offset <= install->total_bytes &&
           install->chunk_bytes <= install->total_bytes - install->offset);
    for (int i = 0; i < SIM_SNAPSHOTS_MAX; i++)
        if (stored[i].bytes && stored[i].at.index == install->last_index)
            return sim_bytes_new(stored[i].bytes->data + install->offset,
                                 (uint32_t)install->chunk_bytes);
    log_fail(s, "%s has no snapshot %lu to send", sim_names[node],
             (unsigned long)install->last_index);
    return NULL;
}

/* Later records replace earlier ones. */
static const struct sim_record *record_with(const struct sim_node *n, uint64_t index)
{
    for (uint32_t i = n->synced_n; i > 0; i--) {
        const struct zn_raft_record *record = &n->records[i - 1].record;
        if (record->first_index <= index && index < record->first_index + record->entries_n)
            return &n->records[i - 1];
    }
    return NULL;
}

/* The entries of a single record, or none. */
static void send_from_wal(struct sim *s, int node, struct zn_raft_message *m)
{
    struct zn_raft_append_entries *append = &m->append_entries;
    struct sim_node *n = &s->nodes[node];
    const struct sim_record *r = record_with(n, append->prev_log_index + 1);
    while (r && record_with(n, append->prev_log_index + append->entries_n + 1) == r)
        append->entries_n++;
    if (append->prev_log_index < n->snapshots[0].at.index && zn_rand_below(&s->rand, 4) == 0)
        append->entries_n = 0; /* as if the snapshot were shorter */
    if (append->entries_n > 0) {
        uint64_t skipped = append->prev_log_index + 1 - r->record.first_index;
        append->entries = r->entries + skipped;
        append->prev_log_term = skipped ? r->entries[skipped - 1].term : r->record.prev_term;
        log_send(s, node, log_find(s, m->to), m, NULL);
    }
    zn_raft_sent_from_wal(n->raft, log_clock(s, node), m->to, append->prev_log_index,
                          append->entries_n);
}

/* As if the disk took a moment: messages may come between a start and these entries. */
static bool next_from_wal(struct sim *s, struct sim_node *n, struct zn_raft_action *a)
{
    uint64_t index = zn_raft_next_to_apply(n->raft);
    if (index == 0 || index > zn_raft_replay_index(n->raft))
        return false;
    if (zn_raft_is_recovering(n->raft) && zn_rand_below(&s->rand, 8) != 0)
        return false;
    const struct sim_record *r = record_with(n, index);
    zn_raft_apply_from_wal(n->raft, &r->entries[index - r->record.first_index], 1, a);
    return true;
}

void sim_act(struct sim *s, int node)
{
    struct sim_node *n = &s->nodes[node];
    struct zn_raft_action a;
    struct zn_raft_record due;
    struct sim_event later = {.node = node, .incarnation = n->incarnation};
    n->cached_us = 0;
    sim_change(s, node);
    take_snapshot_if_due(s, node);
    while (!s->failed &&
           (next_from_wal(s, n, &a) || zn_raft_next(n->raft, log_clock(s, node), &a))) {
        struct sim_bytes *chunk;
        sim_note_member_id(s, node, n->raft->state.member_id);
        sim_check(s, node);
        if (!s->betrayed)
            sim_raft_check_action(&n->watched, &a);
        switch (a.type) {
        case ZN_RAFT_ACT_SEND:
            if (s->on_disk && needs_state(n, &a.message)) {
                take_snapshot(s, node, true);
                break;
            }
            chunk = chunk_of(s, node, &a.message);
            log_send(s, node, log_find(s, a.message.to), &a.message, chunk);
            sim_bytes_drop(&chunk);
            break;
        case ZN_RAFT_ACT_SEND_FROM_WAL: send_from_wal(s, node, &a.message); break;
        case ZN_RAFT_ACT_APPLY:
            for (uint32_t i = 0; i < a.entries_n && !s->failed; i++)
                sim_apply(s, node, a.index + i, a.entries[i].command);
            zn_raft_applied(n->raft);
            take_snapshot_if_due(s, node);
            break;
        case ZN_RAFT_ACT_READ: read_ready(s, node, a.read_id, a.index); break;
        case ZN_RAFT_ACT_INSTALL_SNAPSHOT:
            later.what = SIM_INSTALL;
            later.snapshot = a.snapshot;
            sim_later(s, sim_jitter(s, 100 * ZN_MS), later);
            break;
        }
    }
    sim_note_member_id(s, node, n->raft->state.member_id);
    if (s->shares_disk && zn_rand_below(&s->rand, 2))
        sim_later(
            s, sim_jitter(s, 20 * ZN_MS),
            (struct sim_event){.what = SIM_TURN, .node = node, .incarnation = n->incarnation});
    else if (zn_raft_next_record(n->raft, UINT64_MAX, &due)) {
        disk_write(n, &due);
        sim_check_record(s, node, &due);
    }
    disk_sync(s, node);
    if (!s->failed)
        sim_check(s, node);
    if (n->conf != n->raft->log.configuration) {
        zn_raft_command_drop(&n->conf);
        n->conf = zn_raft_command_ref(n->raft->log.configuration);
    }
}
