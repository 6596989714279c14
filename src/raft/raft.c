/* SPDX-License-Identifier: MIT */
#include "raft/raft.h"

#include <assert.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/hook.h"
#include "base/units.h"
#include "raft/internal.h"
#include "raft/limits.h"

ZN_HOOKED(zn_raft_open);

/* ---- startup and shutdown ---- */

static struct zn_raft_limits with_defaults(struct zn_raft_limits limits)
{
    if (limits.log_entries == 0)
        limits.log_entries = ZN_RAFT_LOG_ENTRIES_MAX;
    if (limits.log_bytes == 0)
        limits.log_bytes = ZN_RAFT_LOG_BYTES_MAX;
    if (limits.message_entries == 0)
        limits.message_entries = ZN_RAFT_MESSAGE_ENTRIES_MAX;
    if (limits.message_bytes == 0)
        limits.message_bytes = ZN_RAFT_MESSAGE_BYTES_MAX;
    if (limits.replay_entries == 0)
        limits.replay_entries = limits.log_entries / ZN_RAFT_LOG_QUARTERS;
    if (limits.replay_bytes == 0)
        limits.replay_bytes = limits.log_bytes / ZN_RAFT_LOG_QUARTERS;
    assert(limits.log_entries >= ZN_RAFT_LOG_QUARTERS);
    return limits;
}

int zn_raft_open(struct zn_raft **out, const struct zn_raft_options *o)
{
    assert(o->state.member_id != 0);
    assert((o->snapshot.index == 0) == (o->configuration == NULL));
    struct zn_raft *r = calloc(1, sizeof *r);
    if (!r)
        return ZMQNET_ENOMEM;
    r->limits = with_defaults(o->limits);
    r->batch = calloc(ZN_ARRAY_FIRST_N, sizeof *r->batch);
    if (!r->batch || zn_raft_log_init(&r->log, r->limits.log_entries) != 0) {
        zn_raft_close(&r);
        return ZMQNET_ENOMEM;
    }
    r->now_us = o->now_us;
    r->unix_offset_us = o->unix_us - o->now_us;
    r->replaces_log = o->replaces_log;
    r->aligns_heartbeats = o->aligns_heartbeats;
    r->has_state_on_disk = o->has_state_on_disk;
    r->lease.enabled = o->leases;
    zn_rand_seed(&r->rand, o->seed);
    /* Random, so that responses to an earlier incarnation do not match. */
    r->reads.last_id = zn_rand_u64(&r->rand) >> 1 | 1;
    r->reads.confirmed_id = r->reads.last_id;

    r->state = o->state;
    r->wal.state_dirty = true;
    r->snapshot = o->snapshot;
    r->start_configuration = zn_raft_command_ref(o->configuration);
    r->commit_index = o->snapshot.index;
    r->last_applied = o->snapshot.index;
    zn_raft_log_restore(&r->log, o->snapshot.index, o->snapshot.term, o->configuration);
    r->incoming.snapshot = o->partial.snapshot;
    r->incoming.received_bytes = o->partial.received_bytes;
    r->incoming.inherited = true;

    r->role = ZN_RAFT_ROLE_FOLLOWER;
    r->leader_slot = ZN_RAFT_NO_SLOT;
    r->elected_slot = ZN_RAFT_NO_SLOT;
    r->tracker.n = 1;
    r->tracker.promises[ZN_RAFT_SELF].member_id = o->state.member_id;
    zn_raft_refresh_configuration(r);
    /* Without a WAL record to replay, there is nothing to recover. */
    r->recovery.responded = zn_raft_bit(ZN_RAFT_SELF);
    zn_raft_recovery_finish(r);
    *out = r;
    return 0;
}

void zn_raft_bootstrap(struct zn_raft *r, struct zn_raft_command *configuration)
{
    assert(r->log.last == r->snapshot.index);
    assert(zn_raft_is_configuration(configuration));
    if (r->snapshot.index > 0 || r->replaces_log) {
        uint64_t unix_s = (r->unix_offset_us + r->now_us) / ZN_SECOND;
        r->state.term = zn_raft_max(r->state.term, unix_s);
    }
    zn_raft_log_append(&r->log, (struct zn_raft_entry){r->state.term, configuration, 0});
    zn_raft_refresh_configuration(r);
}

void zn_raft_close(struct zn_raft **r)
{
    if (!*r)
        return;
    zn_raft_log_free(&(*r)->log);
    zn_raft_command_drop(&(*r)->tracker.configuration);
    zn_raft_command_drop(&(*r)->start_configuration);
    free((*r)->batch);
    free(*r);
    *r = NULL;
}

/* ---- time ---- */

void zn_raft_tick(struct zn_raft *r, uint64_t now_us)
{
    r->now_us = now_us;
    if (zn_raft_is_recovering(r)) {
        zn_raft_recovery_tick(r);
    } else if (r->role == ZN_RAFT_ROLE_LEADER) {
        if (now_us >= r->leader.heartbeat_us)
            zn_raft_heartbeat(r);
    } else if (now_us >= r->election_us) {
        zn_raft_election_timeout(r);
    }
}

void zn_raft_set_clock(struct zn_raft *r, uint64_t now_us, uint64_t unix_us)
{
    zn_raft_clock_report(&r->clock, ZN_RAFT_SELF, unix_us);
    zn_raft_clock_advance(&r->clock, now_us);
    r->leader.time_us = 0;
    if (r->role == ZN_RAFT_ROLE_LEADER)
        r->leader.time_us = zn_raft_clock_majority_us(&r->clock, r->tracker.voters);
}

uint64_t zn_raft_next_us(const struct zn_raft *r)
{
    if (zn_raft_is_recovering(r))
        return r->recovery.retry_us;
    uint64_t next_us = r->election_us;
    if (r->role == ZN_RAFT_ROLE_LEADER)
        next_us = r->leader.heartbeat_us;
    if (r->reads.requested_id != 0)
        next_us = zn_raft_min(next_us, r->reads.retry_us);
    return next_us;
}

/* ---- incoming messages ---- */

/* Handles the messages to which the term rules of 3.3 do not apply. Returns false for others. */
static bool step_any_term(struct zn_raft *r, int from, const struct zn_raft_message *m)
{
    switch (m->type) {
    case ZN_RAFT_MSG_RECOVERY: r->tracker.peers[from].recovery_nonce = m->recovery.nonce; break;
    case ZN_RAFT_MSG_RECOVERY_RESPONSE:
        zn_raft_recv_recovery_response(r, from, &m->recovery_response);
        break;
    case ZN_RAFT_MSG_PRE_VOTE: zn_raft_recv_pre_vote(r, from, m); break;
    case ZN_RAFT_MSG_PRE_VOTE_RESPONSE:
        if (!zn_raft_is_recovering(r))
            zn_raft_recv_pre_vote_response(r, from, m);
        break;
    default: return false;
    }
    return true;
}

/* A request from the leader ends any candidacy, and resets the election timer (3.4). */
static void recognize_leader(struct zn_raft *r, int from, const struct zn_raft_message *m)
{
    zn_raft_become_follower(r, m->term, from);
    zn_raft_reset_election_timer(r);
    r->tracker.peers[from].contact_us = r->now_us;
    r->recovery.removed = false;
    if (m->type != ZN_RAFT_MSG_WITNESS)
        r->recovery.demoted = false;
    r->candidate.drafted = false;
    r->candidate.missing_index = 0;
    /* Persisted with the next entries; responses to heartbeats need not wait for it. */
    r->state.leases = m->leases;
}

/* Returns as zn_raft_receive(). */
static bool step_current_term(struct zn_raft *r, int from, const struct zn_raft_message *m)
{
    assert(m->term == r->state.term);
    if (zn_raft_is_leader_request(m))
        recognize_leader(r, from, m);
    switch (m->type) {
    case ZN_RAFT_MSG_REQUEST_VOTE: zn_raft_recv_request_vote(r, from, m); break;
    case ZN_RAFT_MSG_REQUEST_VOTE_RESPONSE: zn_raft_recv_request_vote_response(r, from, m); break;
    case ZN_RAFT_MSG_APPEND_ENTRIES: zn_raft_recv_append_entries(r, &m->append_entries); break;
    case ZN_RAFT_MSG_INSTALL_SNAPSHOT:
        return zn_raft_recv_install_snapshot(r, &m->install_snapshot);
    case ZN_RAFT_MSG_WITNESS: zn_raft_recv_witness(r, &m->witness); break;
    case ZN_RAFT_MSG_APPEND_ENTRIES_RESPONSE:
    case ZN_RAFT_MSG_INSTALL_SNAPSHOT_RESPONSE:
    case ZN_RAFT_MSG_WITNESS_RESPONSE:
        if (r->role == ZN_RAFT_ROLE_LEADER)
            zn_raft_recv_follower_response(r, from, m);
        break;
    case ZN_RAFT_MSG_READ_INDEX:
        if (r->role == ZN_RAFT_ROLE_LEADER) {
            zn_raft_recv_read_index(r, from, &m->read_index);
            zn_raft_leader_advance(r);
        }
        break;
    case ZN_RAFT_MSG_READ_INDEX_RESPONSE:
        zn_raft_recv_read_index_response(r, &m->read_index_response);
        break;
    case ZN_RAFT_MSG_TIMEOUT_NOW:
        /* Without PreVote, which the others would deny: they have a leader (3.10, 4.2.3). */
        zn_raft_campaign(r);
        r->leader_change = ZN_RAFT_LEADER_CHANGE_TRANSFER;
        r->lease.predecessor_released = !m->leases;
        break;
    default: assert(false); /* step_any_term() has handled the rest */
    }
    return false;
}

static void note_clock(struct zn_raft *r, int from, const struct zn_raft_message *m)
{
    if (from != ZN_RAFT_NO_SLOT && from != ZN_RAFT_SELF && m->unix_us != 0)
        zn_raft_clock_report(&r->clock, from, m->unix_us);
}

bool zn_raft_receive(struct zn_raft *r, uint64_t now_us, const struct zn_raft_message *m)
{
    r->now_us = now_us;
    if (m->type == ZN_RAFT_MSG_CLOCK) { /* no part of consensus */
        note_clock(r, zn_raft_find(r, m->from), m);
        return false;
    }
    if (m->to != r->state.member_id || m->from == 0) {
        zn_raft_misaddressed(r, m->to);
        return false;
    }
    int from = zn_raft_find_or_add(r, m->from);
    enum zn_raft_refusal why = zn_raft_validate(r, from, m);
    if (zn_raft_notice_abandonment(r, m, why))
        return false;
    if (why != ZN_RAFT_REFUSED_NOT) {
        r->refusals.count++;
        r->refusals.from = m->from;
        r->refusals.why = why;
        return false;
    }
    note_clock(r, from, m);
    r->tracker.peers[from].disconnected = false;
    zn_raft_recovery_saw(r, from);
    if (step_any_term(r, from, m) || zn_raft_is_recovering(r))
        return false;

    ZN_SOMETIMES(m->term < r->state.term && r->role == ZN_RAFT_ROLE_LEADER &&
                     zn_raft_is_response_to_leader(m),
                 "a leader gets a response from its earlier term");
    /* A request of an earlier term is rejected; a later term is adopted (3.3). */
    if (m->term < r->state.term) {
        if (m->type == ZN_RAFT_MSG_REQUEST_VOTE || zn_raft_is_leader_request(m))
            zn_raft_reject_stale_term(r, from);
        return false;
    }
    if (m->term > r->state.term)
        zn_raft_become_follower(r, m->term, ZN_RAFT_NO_SLOT);
    bool write_chunk = step_current_term(r, from, m);
    zn_raft_record_promise(r, from, m);
    /* As if the pre-votes of an earlier timeout had come late. */
    if (m->type == ZN_RAFT_MSG_APPEND_ENTRIES && ZN_BUGGIFY(NEEDLESS_ELECTION))
        zn_raft_campaign(r);
    return write_chunk;
}

/* ---- links ---- */

void zn_raft_connected(struct zn_raft *r, uint64_t now_us, uint64_t member_id)
{
    r->now_us = now_us;
    int slot = zn_raft_find(r, member_id);
    if (slot == ZN_RAFT_NO_SLOT)
        return;
    r->tracker.peers[slot].disconnected = false;
    if (zn_raft_is_recovering(r))
        r->recovery.retry_us = now_us;
    if (r->role != ZN_RAFT_ROLE_LEADER)
        return;
    zn_raft_retransmit(r, slot);
    r->tracker.peers[slot].must_answer = zn_raft_has(r->tracker.witnesses, slot);
}

void zn_raft_disconnected(struct zn_raft *r, uint64_t now_us, uint64_t member_id)
{
    r->now_us = now_us;
    int slot = zn_raft_find(r, member_id);
    if (slot == ZN_RAFT_NO_SLOT)
        return;
    r->tracker.peers[slot].disconnected = true;
    if (r->role == ZN_RAFT_ROLE_LEADER && r->tracker.witnesses != 0)
        zn_raft_heartbeat(r); /* the witness may be needed now */
    if (slot == r->leader_slot)
        zn_raft_leader_lost(r);
}

void zn_raft_set_backpressure(struct zn_raft *r, uint64_t now_us, uint64_t member_id, bool on)
{
    int slot = zn_raft_find(r, member_id);
    if (slot == ZN_RAFT_NO_SLOT)
        return;
    struct zn_raft_peer *peer = &r->tracker.peers[slot];
    /* Time in the queue does not count towards retransmission. */
    if (peer->backpressure)
        peer->progress.advanced_us = now_us;
    peer->backpressure = on;
}

void zn_raft_set_rtt(struct zn_raft *r, uint64_t member_id, uint64_t rtt_us)
{
    int slot = zn_raft_find(r, member_id);
    if (slot != ZN_RAFT_NO_SLOT)
        r->tracker.peers[slot].rtt_us = zn_raft_min(rtt_us, ZN_RAFT_ELECTION_US);
}

/* ---- actions ---- */

uint64_t zn_raft_next_to_apply(const struct zn_raft *r)
{
    if (r->applying > 0 || r->is_apply_covered || r->incoming.phase == ZN_RAFT_INCOMING_INSTALLING)
        return 0;
    return r->last_applied + 1;
}

static void start_apply(struct zn_raft *r, uint64_t last_index, struct zn_raft_action *a)
{
    r->applying = zn_raft_min(last_index - r->last_applied, r->limits.message_entries);
    if (ZN_BUGGIFY(SMALLEST_BATCH))
        r->applying = 1;
    a->type = ZN_RAFT_ACT_APPLY;
    a->index = r->last_applied + 1;
    a->entries_n = (uint32_t)r->applying;
}

/* Ours: a state on disk may get ahead of the WAL only after an entry of the current term is
 * durable. Until then, the WAL may still contain entries that the leader has overwritten. After a
 * crash, a backup without a leader would append those entries to a state with another history. */
static uint64_t last_to_apply(const struct zn_raft *r)
{
    if (r->has_state_on_disk && zn_raft_log_term(&r->log, r->log.persisted) < r->state.term)
        return zn_raft_min(r->commit_index, r->log.persisted);
    return r->commit_index;
}

/* Committed entries are applied in log order (3.5). */
static bool next_apply(struct zn_raft *r, struct zn_raft_action *a)
{
    uint64_t index = zn_raft_next_to_apply(r);
    uint64_t last_index = last_to_apply(r);
    if (index <= r->log.base || index > last_index)
        return false;
    start_apply(r, last_index, a);
    a->entries = zn_raft_batch(r, a->index, r->applying);
    return true;
}

void zn_raft_apply_from_wal(struct zn_raft *r, const struct zn_raft_entry *entries,
                            uint32_t entries_n, struct zn_raft_action *a)
{
    assert(zn_raft_next_to_apply(r) != 0);
    assert(entries_n > 0 && r->last_applied + entries_n <= r->log.base);
    ZN_SOMETIMES(true, "entries are applied from the WAL");
    ZN_SOMETIMES(r->role == ZN_RAFT_ROLE_LEADER, "a leader applies entries from the WAL");
    *a = (struct zn_raft_action){.entries = entries};
    start_apply(r, r->last_applied + entries_n, a);
}

void zn_raft_applied(struct zn_raft *r)
{
    r->last_applied += r->applying;
    r->applying = 0;
    r->is_apply_covered = false;
}

void zn_raft_applied_part(struct zn_raft *r, uint32_t applied_n)
{
    if (r->is_apply_covered)
        return;
    assert(applied_n < r->applying);
    r->last_applied += applied_n;
    r->applying -= applied_n;
}

static bool next_message_to(struct zn_raft *r, int to, struct zn_raft_message *m)
{
    if (to != ZN_RAFT_SELF && zn_raft_next_recovery_message(r, to, m))
        return true;
    if (zn_raft_is_recovering(r))
        return false;
    if (to != ZN_RAFT_SELF && zn_raft_next_election_message(r, to, m))
        return true;
    if (zn_raft_next_clock(r, to, m))
        return true;
    if (r->role == ZN_RAFT_ROLE_LEADER)
        return zn_raft_next_leader_message(r, to, m);
    return to == r->leader_slot && zn_raft_next_follower_response(r, m);
}

static bool next_send(struct zn_raft *r, struct zn_raft_action *a)
{
    struct zn_raft_message *m = &a->message;
    for (int slot = 0; slot < r->tracker.n; slot++) {
        if (!next_message_to(r, slot, m))
            continue;
        m->to = zn_raft_member_id(r, slot);
        if (m->type == ZN_RAFT_MSG_APPEND_ENTRIES && m->append_entries.prev_log_index < r->log.base)
            a->type = ZN_RAFT_ACT_SEND_FROM_WAL;
        else
            a->type = ZN_RAFT_ACT_SEND;
        return true;
    }
    return false;
}

static bool next_action(struct zn_raft *r, struct zn_raft_action *a)
{
    *a = (struct zn_raft_action){0};
    if (zn_raft_is_recovering(r))
        return next_send(r, a);
    return next_apply(r, a) || zn_raft_next_install_action(r, a) ||
           zn_raft_next_read_action(r, a) || next_send(r, a);
}

static void assert_invariants(const struct zn_raft *r)
{
    assert(r->log.base <= r->commit_index);
    assert(r->snapshot.index <= r->last_applied);
    assert(r->last_applied + r->applying <= r->commit_index);
    assert(r->commit_index <= r->log.last);
    assert(r->log.base <= r->log.persisted);
    assert(r->log.persisted <= r->log.last);
}

bool zn_raft_next(struct zn_raft *r, uint64_t now_us, struct zn_raft_action *a)
{
    assert_invariants(r);
    r->now_us = now_us;
    zn_raft_lease_on_fresh_time(r);
    while (next_action(r, a)) {
        if (a->type != ZN_RAFT_ACT_SEND && a->type != ZN_RAFT_ACT_SEND_FROM_WAL)
            return true;
        struct zn_raft_message *m = &a->message;
        m->from = r->state.member_id;
        m->unix_us = zn_raft_clock_read_us(&r->clock, ZN_RAFT_SELF);
        m->leases = zn_raft_lease_may_exist(r, m->type);
        if (m->term == 0) /* PreVote and its response set their own */
            m->term = r->state.term;
        if (m->to != m->from)
            return true;
        /* A leader sends ReadIndex and the response to itself. */
        zn_raft_receive(r, r->now_us, m);
    }
    return false;
}

/* ---- status ---- */

static uint64_t catch_up_index(const struct zn_raft *r)
{
    uint64_t index = r->commit_index;
    if (r->role == ZN_RAFT_ROLE_FOLLOWER)
        index = zn_raft_max(index, r->follower.leader_commit);
    if (!zn_raft_committed_in_term(r))
        index++;
    return index;
}

void zn_raft_status(const struct zn_raft *r, struct zn_raft_status *status)
{
    *status = (struct zn_raft_status){
        .member_id = r->state.member_id,
        .leader_change = r->leader_change,
        .term = r->state.term,
        .last_index = r->log.last,
        .witnessed_index = r->state.witnessed_index,
        .witnessed_term = r->state.witnessed_term,
        .commit_index = r->commit_index,
        .catch_up_index = catch_up_index(r),
        .snapshot_index = r->snapshot.index,
        .role = zn_raft_own_role(r),
        .needs_witness =
            r->role == ZN_RAFT_ROLE_LEADER && r->leader.needs_witness && r->tracker.witnesses != 0,
        .is_recovering = zn_raft_is_recovering(r),
        .is_demoted = r->recovery.demoted,
        .configuration = r->tracker.configuration,
        .configuration_index = r->tracker.configuration_index,
    };
    if (r->leader_slot != ZN_RAFT_NO_SLOT)
        status->leader_id = zn_raft_member_id(r, r->leader_slot);
    if (r->candidate.missing_index > r->log.last)
        status->missing_index = r->candidate.missing_index;
}

enum zmqnet_role zn_raft_own_role(const struct zn_raft *r)
{
    bool is_member = zn_raft_has(r->tracker.members, ZN_RAFT_SELF);
    return is_member ? r->tracker.peers[ZN_RAFT_SELF].role : ZMQNET_ROLE_NONE;
}

uint64_t zn_raft_last_term(const struct zn_raft *r) { return zn_raft_log_last_term(&r->log); }

uint64_t zn_raft_commit_index(const struct zn_raft *r) { return r->commit_index; }

uint64_t zn_raft_time_us(const struct zn_raft *r) { return r->leader.time_us; }

uint64_t zn_raft_skew_us(const struct zn_raft *r, uint64_t member_id)
{
    int slot = zn_raft_find(r, member_id);
    if (r->role != ZN_RAFT_ROLE_LEADER || slot == ZN_RAFT_NO_SLOT)
        return 0;
    return zn_raft_clock_skew_us(&r->clock, r->tracker.voters, slot);
}

struct zn_raft_entry zn_raft_unapplied_entry(const struct zn_raft *r, uint64_t index)
{
    assert(r->log.base < index && index <= r->log.last);
    return zn_raft_log_entry(&r->log, index);
}

struct zn_raft_command *zn_raft_next_command(const struct zn_raft *r, uint64_t *index)
{
    for (*index = zn_raft_max(*index, r->log.base + 1); *index <= r->log.last; ++*index) {
        struct zn_raft_command *command = zn_raft_log_entry(&r->log, *index).command;
        if (command && !zn_raft_is_configuration(command))
            return command;
    }
    return NULL;
}

bool zn_raft_refused(struct zn_raft *r, struct zn_raft_refused *refused)
{
    if (r->refusals.count == 0 || r->now_us < r->refusals_reported_us + ZN_SECOND)
        return false;
    *refused = r->refusals;
    r->refusals.count = 0;
    r->refusals_reported_us = r->now_us;
    return true;
}
